"""The common part of the guard's tests."""
import contextlib
import os
import time

from lab import processes
from lab.lab import wait_for


@contextlib.contextmanager
def unaided(host):
    """The other daemons cannot be reached, so a fence that waited for any of them would never come."""
    if host.lab.network.can_cut:
        host.lab.network.cut(host.name)
    yield
    host.lab.network.heal()


def wait_fenced(host, postmaster):
    """Returns a moment (ns) after the end of that postmaster and its backends."""
    pids = [postmaster, *processes.children(postmaster)]
    wait_for(lambda: not any(map(processes.alive, pids)), 30, f"{host.name} is fenced")
    return time.monotonic_ns()


def guard_of(host):
    """The answer of `daemon status` about it."""
    return host.replctl("daemon", "status", form="json").json["guard"]


def grant_real_time(host):
    """Gives its guard the priority of the systemd unit. False if this machine does not allow it."""
    try:
        os.sched_setscheduler(guard_of(host)["pid"], os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(1))
    except PermissionError:
        return False
    return True


def wait_writes(record, host, number=50):
    before = len(record.acknowledged(host.name))
    wait_for(lambda: len(record.acknowledged(host.name)) > before + number, 20, f"writes on {host.name}")


def wait_reign(lab, host, after):
    """Its daemon leads, under a later ballot than that, and its guard is armed for it."""
    def leads():
        shown = lab.show(host)
        return (shown["leader"] == host.name and shown["term"] > after and shown["quorum"]["has_quorum"]
                and guard_of(host)["armed"])
    wait_for(leads, 30, f"{host.name} leads on")


def undisturbed(record, host, since):
    """Not one write failed on it, none was lost, nobody else acknowledged any."""
    assert [reign.node for reign in record.reigns()] == [host.name]
    assert record.failed(host, since) == []
    assert record.lost(host) == []


def elsewhere(record, old, after=0):
    """Waits for acknowledgements of another host than `old`; the name of that one."""
    wait_for(lambda: record.reigns(since=after)[-1:] and record.reigns(since=after)[-1].node != old.name, 120,
             "another host acknowledges writes")
    return record.reigns()[-1].node


def no_overlap(record, old, new):
    """The old primary's last acknowledgement came before the new one's first, and synchronous mode has lost nothing."""
    assert [reign.node for reign in record.reigns()] == [old.name, new.name]
    assert record.last(old.name) < record.first(new.name)
    assert record.wrongly_lost(new, lambda write: write.node == old.name) == []
    print(f"\nlongest gap {record.longest_gap().seconds:.2f} s, lost {len(record.lost(new))}")
