"""A new daemon takes the guard: the old one and its children are dead before it learns the token."""
import os
import signal
import time

import pytest

from lab import processes
from lab.lab import NotInTime, wait_for

TOKEN = 4711


def dead(pid):
    return not processes.alive(pid)


def test_token_and_deadline_are_handed_over(rig):
    rig.guard()
    first, given = rig.daemon()
    assert (given["token"], given["armed_until"], given["fires"]) == (0, None, 0)
    first.tell(f"arm 60000 {TOKEN}")
    first.expect("done", number=1)
    second, given = rig.daemon()
    assert given["token"] == TOKEN
    assert given["armed_until"] is not None
    assert dead(first.pid), "before the token was handed out"
    second.tell("arm 60000 5")
    assert second.expect("done", number=1)["ok"]
    assert rig.value("SELECT 1") == 1


@pytest.mark.parametrize("before", [None, signal.SIGSTOP, signal.SIGKILL])
def test_children_of_the_old_daemon_die_with_it(rig, before):
    """Also those in a session of their own, whose parent is dead already."""
    rig.guard()
    first, _ = rig.daemon()
    first.tell("child 100")
    child = first.expect("child")["pid"]
    if before:
        first.send(before)
    if before == signal.SIGKILL:
        first.popen.wait(5)
        assert processes.alive(child)
    _, given = rig.daemon()
    assert dead(first.pid) and dead(child)
    assert given["token"] == 0


def test_a_server_that_the_old_daemon_started_lives_on(rig):
    """It bears the old daemon's mark, and so do its children."""
    rig.stop()
    os.environ["REPLD_DAEMON"] = "placeholder"
    rig.guard()
    first, _ = rig.daemon()
    with open(f"/proc/{first.pid}/stat", encoding="ascii") as file:
        ticks = file.read().rsplit(")", 1)[1].split()[19]
    os.environ["REPLD_DAEMON"] = f"{first.pid}.{ticks}"
    try:
        rig.start()
    finally:
        del os.environ["REPLD_DAEMON"]
    link = rig.connect()
    postmaster = rig.postmaster()
    with open(f"/proc/{postmaster}/environ", "rb") as file:
        assert f"REPLD_DAEMON={first.pid}.{ticks}\0".encode() in file.read()
    rig.daemon()
    assert dead(first.pid)
    cursor = link.cursor()
    cursor.execute("SELECT 1")
    assert cursor.fetchone() == (1,)
    assert rig.postmaster() == postmaster
    link.close()


def test_an_old_daemon_that_was_stopped_never_wakes_up(rig):
    rig.guard()
    first, _ = rig.daemon()
    first.tell(f"arm 60000 {TOKEN}")
    first.expect("done", number=1)
    first.send(signal.SIGSTOP)
    # Its orders, written before and read after: none of them may count.
    rig.daemon()
    first.send(signal.SIGCONT)
    assert dead(first.pid)


def test_after_a_restart_of_the_guard_the_old_daemon_is_killed_too(rig):
    guard = rig.guard()
    first, _ = rig.daemon()
    first.tell(f"arm 60000 {TOKEN}")
    first.expect("done", number=1)
    first.send(signal.SIGSTOP)
    guard.end()
    rig.guard()
    _, given = rig.daemon()
    assert dead(first.pid)
    assert given["token"] == 0, "the token is in no file"
    assert given["armed_until"] is not None


def test_the_same_daemon_attaches_again(rig):
    rig.guard()
    first, _ = rig.daemon()
    first.tell(f"arm 60000 {TOKEN}")
    first.expect("done", number=1)
    first.tell(f"attach {rig.data} 200")
    assert first.expect("handover")["token"] == TOKEN
    assert first.runs()


def test_two_newcomers_at_once(rig):
    rig.guard()
    rig.daemon()
    newcomers = [rig.raw_daemon() for _ in range(2)]
    for newcomer in newcomers:
        newcomer.tell(f"attach {rig.data} 200")

    def settled():
        return sum(newcomer.runs() for newcomer in newcomers) == 1
    wait_for(settled, 5, "one of them has replaced the other")
    time.sleep(0.2)
    assert settled()


def test_only_the_attached_connection_is_obeyed(rig):
    rig.guard()
    daemon, _ = rig.daemon()
    daemon.tell(f"arm 60000 {TOKEN}")
    daemon.expect("done", number=1)
    stranger = rig.raw_daemon()
    stranger.tell("arm 10 1")
    assert "not attached" in stranger.expect("refused")["reason"]
    assert rig.value("SELECT 1") == 1
    assert daemon.runs()


def test_many_silent_connections_do_not_keep_a_daemon_out(rig):
    rig.guard()
    daemon, _ = rig.daemon()
    idle = [rig.raw_daemon() for _ in range(12)]
    time.sleep(0.3)
    daemon.tell(f"arm 60000 {TOKEN}")
    assert daemon.expect("done", number=1)["ok"], "the attached one is not pushed out"
    rig.daemon()
    assert dead(daemon.pid)
    assert len(idle) == 12


def test_what_is_refused(rig):
    rig.guard()
    for words, reason in ((f"{rig.data} 200 2", "version 1"), ("data 200", "absolute"), (f"{rig.data} 0", "grace")):
        daemon = rig.raw_daemon()
        daemon.tell(f"attach {words}")
        assert reason in daemon.expect("refused")["reason"]
    daemon = rig.raw_daemon()
    daemon.tell("attach / 200")
    assert "not owned by" in daemon.expect("refused")["reason"]
    _, given = rig.daemon(directory=os.path.join(rig.dir, "not_there_yet"))
    assert given["token"] == 0, "before the first clone there is no data directory"


def test_an_armed_guard_keeps_its_data_directory(rig):
    rig.guard()
    daemon, _ = rig.daemon()
    daemon.tell(f"arm 60000 {TOKEN}")
    daemon.expect("done", number=1)
    other = rig.raw_daemon()
    other.tell(f"attach {rig.dir} 200")
    assert "armed for another" in other.expect("refused")["reason"]
    assert daemon.runs()
    with pytest.raises(NotInTime):
        daemon.expect("closed", limit=0.2)
