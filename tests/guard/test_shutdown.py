"""No daemon runs: a fast shutdown comes before the deadline, and never in its place."""
import os
import pathlib
import signal

import pytest

from lab.lab import holds_for, wait_for
from rig import boot_ns

MARGIN_NS = 2 * 10**9


def armed(rig, margin=MARGIN_NS, writer=None):
    """A guard, its daemon, and the earliest time for a shutdown."""
    guard = rig.guard()
    daemon, _ = rig.daemon()
    pathlib.Path(rig.run, "guard.margin").write_text(f"{margin} {writer or daemon.pid}\n", encoding="ascii")
    stop_time = boot_ns() + 4 * 10**9 - MARGIN_NS
    daemon.tell("arm 4000 77")
    assert daemon.expect("done", number=1)["ok"]
    return guard, daemon, stop_time


def is_open(rig):
    """By the status line of postmaster.pid."""
    try:
        return pathlib.Path(rig.path("postmaster.pid")).read_text(encoding="utf-8").split()[-1] == "ready"
    except FileNotFoundError:
        return False


def killed_at_deadline(rig):
    rig.fenced(int(wait_for(rig.note, 10, "a note")["deadline_ns"]))
    return int(rig.note()["killed"])


@pytest.mark.parametrize("guard_is", ["left alone", "told to end", "replaced", "killed"])
def test_the_server_is_shut_down_at_the_stop_time(rig, guard_is):
    guard, daemon, stop_time = armed(rig)
    daemon.end()
    if guard_is == "told to end":
        guard.send(signal.SIGTERM)
    elif guard_is != "left alone":
        if guard_is == "killed":
            guard.end()
        rig.guard("--replace")
    wait_for(lambda: not is_open(rig), 10, "a shutdown")
    assert boot_ns() >= stop_time
    wait_for(lambda: os.path.exists(rig.path("standby.signal")), 10, "standby.signal")
    assert rig.note() is None
    assert killed_at_deadline(rig) == 0
    assert not os.path.exists(rig.path("postmaster.pid")), "the shutdown was clean"


def test_a_shutdown_that_hangs_is_killed_at_the_deadline(rig):
    rig.links.append((rig.connect(), None))
    os.kill(rig.links[0][0].info.backend_pid, signal.SIGSTOP)
    _, daemon, _ = armed(rig)
    daemon.end()
    assert killed_at_deadline(rig) > 0
    assert not is_open(rig)


@pytest.mark.parametrize("margin", ["", "soon", "-5"])
def test_without_a_margin_the_server_is_only_killed(rig, margin):
    _, daemon, _ = armed(rig, margin)
    daemon.end()
    assert killed_at_deadline(rig) > 0
    assert is_open(rig)


def test_the_margin_of_another_daemon_is_ignored(rig):
    _, daemon, _ = armed(rig, writer=os.getpid())
    daemon.end()
    assert killed_at_deadline(rig) > 0
    assert is_open(rig)


@pytest.mark.parametrize("order", ["renew 1000 100 77", "pause 77"])
def test_a_daemon_that_returns_keeps_the_server(rig, order):
    _, daemon, _ = armed(rig)
    daemon.end()
    holds_for(0.6, lambda: is_open(rig), "the server runs without a daemon")
    daemon, _ = rig.daemon()
    daemon.tell(order)
    assert daemon.expect("done", number=1)["ok"]
    if order.startswith("pause"):
        daemon.end()
    holds_for(4, lambda: is_open(rig), "the server runs")
    assert not os.path.exists(rig.path("standby.signal"))
