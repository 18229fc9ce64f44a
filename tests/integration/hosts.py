"""Shared steps of tests on the hosts of a lab."""
import os

from lab import sandbox


def others(lab, host):
    """The data hosts besides this one."""
    return [each for each in lab.data_hosts() if each is not host]


def folder(lab, name):
    """A new one that the servers' user may use."""
    path = os.path.join(lab.dir, name)
    os.mkdir(path, 0o700)
    sandbox.give(path)
    return path


def copy_whole(archive):
    """The end of an archive_command. A restore that finds a segment while `cp` is writing it fails."""
    part = f"{archive}.$PPID.part"
    return f"cp %p {part} && mv {part} {archive}/%f"


def lose_and_return(lab, old, meanwhile=lambda: None):
    """The host loses power; `meanwhile` is called while the others go on, then it is back. Returns the primary."""
    old.power_off()
    lab.wait_healthy(60, members=[host for host in lab.hosts.values() if host is not old])
    meanwhile()
    lab.start_daemon(old)
    return lab.wait_healthy(90)


def events(host, name):
    return host.replctl("cluster", "event", "--event", name, form="json").json["events"]
