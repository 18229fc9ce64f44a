"""Ordinary life: deliberate acts of people, or settings that their servers have had for years. Nothing of it may take a
healthy primary from its users, or keep a cluster from having one."""
import contextlib
import os
import signal

from lab import settings
from lab.lab import wait_for
from lab.sql import Connection

from faults.catalogue import scenario
from faults.trial import set_values


@contextlib.contextmanager
def changed(host, path, old, new):
    """The file says something else for a while; its server reads it again each time."""
    with open(path, encoding="utf-8") as file:
        before = file.read()
    if old not in before:
        raise RuntimeError(f"{path} has no {old!r}")
    try:
        settings.write_file(path, before.replace(old, new))
        _reload(host)
        yield
    finally:
        settings.write_file(path, before)
        _reload(host)


def _reload(host):
    """By signal: nobody may be able to log in."""
    pid = host.postmaster()
    if pid:
        os.kill(pid, signal.SIGHUP)


def restart_daemons(trial, hosts):
    """As an upgrade does it, one after the other."""
    for host in hosts:
        trial.fault(host, "repld is restarted")
        host.stop_daemon()
        trial.lab.start_daemon(host, limit=30)


def problems(host):
    """Complaints of `cluster show` about this host."""
    return str(host.replctl("cluster", "show", form="json", check=False).json["warnings"])


@contextlib.contextmanager
def everywhere(trial, values):
    """Settings of the whole server, on every host."""
    for host in trial.lab.data_hosts():
        set_values(host, values)
    try:
        yield
    finally:
        for host in trial.lab.data_hosts():
            set_values(host, dict.fromkeys(values))


@scenario("L.A13", failover="back")
def all_daemons_restart_at_once(trial):
    """An upgrade restarts every daemon within a lease, the primary's too: nobody notices."""
    for host in trial.lab.hosts.values():
        trial.fault(host, "repld is restarted")
        host.stop_daemon()
        host.start_daemon()
    for host in trial.lab.hosts.values():
        trial.lab.wait_daemon(host, 30)
    trial.stand_still(3)
    trial.undisturbed(interrupts=True)   # commits are held while no majority answers


@scenario("L.B1", topology="trio", failover="any")
def every_host_reboots(trial):
    """An ordinary reboot of every host: the settings of every server stay the same."""
    before = {host: own_settings(host) for host in trial.lab.data_hosts()}
    for host in trial.lab.data_hosts():
        trial.power_off(host)
    for host in trial.lab.data_hosts():
        trial.power_on(host)
    trial.whole()
    for host, values in before.items():
        after = own_settings(host)
        other = {name: (values.get(name), after.get(name)) for name in values.keys() | after.keys()
                 if values.get(name) != after.get(name)}
        trial.check(not other, f"the settings of {host.name} are what they were: {other or 'all'}")


def own_settings(host):
    """The settings in its files, but for its upstream and the standbys that confirm its commits."""
    rows = host.sql("select name, setting from pg_settings where sourcefile is not null")
    moving = ("primary_conninfo", "primary_slot_name", "synchronous_standby_names")
    return {name: value for name, value in rows if name not in moving}


@contextlib.contextmanager
def same_wal(trial):
    """The writers wait for a lock, and every standby has received all WAL."""
    link = Connection(trial.old.local_dsn)
    try:
        link.execute("begin")
        link.execute("lock table lab_written in share mode")
        wait_for(lambda: {host.value("select pg_last_wal_receive_lsn()") for host in trial.standbys}
                 == {trial.old.value("select pg_current_wal_flush_lsn()")}, 10, "the standbys have the same WAL")
        yield
    finally:
        link.close()


@scenario("L.D5", topology="trio", failover="yes")
def successor_lets_nobody_in(trial):
    """One standby lacks the pg_hba.conf lines for other hosts when the primary dies: the other one is promoted."""
    closed, good = trial.standbys
    net = trial.lab.network.net
    path = os.path.join(closed.data, "pg_hba.conf")
    with changed(closed, path, f"host all all {net} trust\nhost replication all {net} trust\n",
                 f"host all all {closed.address}/32 trust\n"):
        # The daemons try each other's servers within 5 s when they find other settings, else every two minutes.
        trial.old.replctl("cluster", "settings", "history_retention", "8d")
        trial.stand_still(7)
        with same_wal(trial):   # more WAL goes first all the same (R37)
            trial.kill_postmaster(trial.old)
            new = trial.await_successor()
        trial.check(new is good, f"{good.name} is promoted, not {closed.name}, to which nobody can connect")
        new.replctl("cluster", "settings", "history_retention", "7d")
