"""How long a primary that lost its quorum, or its daemon, still acknowledges."""
import os
import signal
import time

from lab import processes
from lab.lab import wait_for

# Heartbeats as the defaults relate them to a lease.
LEASES = {"1s": "200ms", "2s": "400ms", "6s": "1s"}


def settings(lease):
    """Asynchronous, as the floors are."""
    return {"lease_duration": lease, "heartbeat_interval": LEASES[lease], "failover_limit": "off", "synchronous": "0"}


def cut(lease, how):
    """The measure for one lease and one kind of cut: "drop" loses packets silently, "link" takes the carrier."""
    def measure(lab, report, arguments):
        gaps, last, first, lost = [], [], [], []
        for _ in range(arguments.runs):
            old = lab.primary()
            with lab.writers() as record:
                wait_for(lambda: len(record.acknowledged(old.name)) > 200, 30, "writers write")
                moment = time.monotonic_ns()
                lab.network.cut(old.name, how)
                wait_for(lambda name=old.name: record.reigns()[-1].node != name, 60, "another host acknowledges")
                new = lab[record.reigns()[-1].node]
                time.sleep(0.5)
                lab.network.heal(old.name)
                lab.wait_healthy(90)
            gaps.append(record.longest_gap(since=moment).seconds * 1e3)
            last.append((record.last(old.name) - moment) / 1e6)
            first.append((record.first(new.name) - moment) / 1e6)
            lost.append(len(record.lost(new)))
        label = f"cut_{lease}_{how}"
        report.title(f"cut: the primary's host cut off ({how}), lease_duration {lease}, "
                     f"heartbeat_interval {LEASES[lease]}, a writer on every host")
        report.distribution(f"{label}_gap", "longest gap between acknowledged writes", gaps)
        report.distribution(f"{label}_last", "last acknowledgement of the cut-off primary", last)
        report.distribution(f"{label}_first", "first acknowledgement of the new primary", first)
        report.distribution(f"{label}_lost", "acknowledged writes lost", lost, "writes")
    return measure


def fence(lab, report, arguments):
    """SIGKILL of the primary's daemon, which nobody starts again: how long its server lives and acknowledges, and
    when another one takes over."""
    dead, last, first, late = [], [], [], []
    for _ in range(arguments.runs):
        old = lab.primary()
        with lab.writers() as record:
            wait_for(lambda: len(record.acknowledged(old.name)) > 200, 30, "writers write")
            postmaster = old.postmaster()
            moment = time.monotonic_ns()
            os.kill(_daemon(old), signal.SIGKILL)
            if not processes.wait_gone([postmaster], 30):
                raise RuntimeError(f"{old.name}: nobody ended the server of a dead daemon")
            dead.append((time.monotonic_ns() - moment) / 1e6)
            wait_for(lambda name=old.name: record.reigns()[-1].node != name, 60, "another host acknowledges")
            new = lab[record.reigns()[-1].node]
            last.append((record.last(old.name) - moment) / 1e6)
            first.append((record.first(new.name) - moment) / 1e6)
            note = wait_for(lambda host=old: _note(host), 30, "the guard's note")
            late.append((int(note["ended_ns"]) - int(note["deadline_ns"])) / 1e6)
            old.daemon.wait()
            old.start_daemon()
            lab.wait_healthy(90)
    report.title("fence: SIGKILL of the primary's daemon, lease_duration 2 s; the guard ends the server")
    report.distribution("fence_last", "last acknowledgement of the old primary", last)
    report.distribution("fence_dead", "the old primary's postmaster is gone", dead)
    report.distribution("fence_late", "guard's deadline to the last process gone", late)
    report.distribution("fence_first", "first acknowledgement of the new primary", first)


def _note(host):
    with open(os.path.join(host.run_dir, "guard.note"), encoding="utf-8") as file:
        return dict(line.rstrip("\n").split(" ", 1) for line in file)


def _daemon(host):
    """The daemon itself: the lab may have started a wrapper that entered the host first."""
    wanted = host.lab.binary("repld")
    for pid in [host.daemon.pid, *host.pids()]:
        try:
            if os.path.realpath(f"/proc/{pid}/exe") == os.path.realpath(wanted):
                return pid
        except OSError:
            continue
    raise RuntimeError(f"{host.name}: no daemon to kill")
