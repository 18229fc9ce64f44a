"""One guard replaces another (R30). REPLD_RELEASED names the programs of the previous release."""
import os
import re
import shutil
import signal
import subprocess
import time

import pytest

from lab import processes, sandbox
from lab.lab import find_program, wait_for
from rig import Process, boot_ns, wait_gone

TOKEN = 4711


def arm(rig, ms=60000, grace_ms=200):
    """An attached daemon, and the deadline that it has set."""
    daemon, _ = rig.daemon(grace_ms)
    daemon.tell(f"arm {ms} {TOKEN}")
    assert daemon.expect("done", number=1)["ok"]
    daemon.tell(f"attach {rig.data} {grace_ms}")
    return daemon, daemon.expect("handover")["armed_until"]


def replace(rig, *flags, program="repld-guard"):
    started = rig.guard_log().count("running in")
    successor = rig.guard("--replace", *flags, wait=False, program=program)
    wait_for(lambda: rig.guard_log().count("running in") > started, 10, "the successor runs")
    return successor


def guards(rig):
    """The pids of all guards of this rig, detached ones included."""
    found = subprocess.run(["pgrep", "-f", f"^[^ ]*repld-guard[^ ]* --run {rig.run}"], capture_output=True, check=False).stdout
    return [int(pid) for pid in found.split()]


@pytest.fixture(autouse=True)
def end_detached_guards(rig):
    yield
    left = guards(rig)
    for pid in left:
        os.kill(pid, signal.SIGKILL)
    processes.wait_gone(left, 5)
    for name in ("guard.watchdog", "guard.log"):
        if os.path.exists(os.path.join(rig.run, name)):
            os.unlink(os.path.join(rig.run, name))


class Watchdog:
    """A FIFO in place of the device."""

    def __init__(self, rig):
        self.path, self.received = os.path.join(rig.dir, "watchdog"), ""
        os.mkfifo(self.path)
        os.chmod(self.path, 0o666)
        self.reader = os.open(self.path, os.O_RDWR | os.O_NONBLOCK)

    def read(self):
        try:
            self.received += os.read(self.reader, 4096).decode()
        except BlockingIOError:
            pass
        return self.received

    def wait_fed(self):
        before = len(self.read())
        wait_for(lambda: self.read()[before:].endswith("kk"), 5, "the watchdog is fed")

    def timeouts(self):
        return [int(seconds) for seconds in re.findall(r"\d+", self.read())]


@pytest.fixture
def watchdog(rig):
    device = Watchdog(rig)
    yield device
    os.close(device.reader)
    os.unlink(device.path)


def test_the_successor_has_token_and_deadline(rig):
    old = rig.guard()
    daemon, deadline = arm(rig)
    daemon.end()
    new = replace(rig)
    assert old.popen.wait(5) == 0
    _, given = rig.daemon()
    assert (given["guard"], given["token"], given["armed_until"]) == (new.pid, TOKEN, deadline)
    assert rig.value("SELECT 1") == 1


def test_the_deadline_holds_while_guards_replace_each_other(rig):
    rig.guard()
    _, deadline = arm(rig, 2500)
    while boot_ns() < deadline:
        # A takeover that is under way at the deadline is refused.
        started = rig.guard_log().count("running in")
        rig.guard("--replace", wait=False)
        wait_for(lambda before=started: rig.guard_log().count("running in") > before or boot_ns() >= deadline, 10, "the successor runs")
    assert rig.guard_log().count("took over from") > 1
    assert rig.fenced(deadline) > 0
    assert "did not respond" not in rig.guard_log(), "no handover ended by a timeout"


def test_a_hung_predecessor_is_killed(rig):
    old = rig.guard()
    _, deadline = arm(rig)
    old.send(signal.SIGSTOP)
    replace(rig)
    assert old.popen.wait(5) == -signal.SIGKILL
    assert rig.daemon()[1]["armed_until"] == deadline


def test_no_order_is_confirmed_while_a_stalled_successor_has_the_token(rig):
    guard = rig.guard()
    daemon, _ = arm(rig)
    stalled = rig.raw_daemon()
    stalled.tell("replace")
    assert stalled.expect("state")["token"] == TOKEN
    daemon.tell("arm 60000 0")
    assert daemon.expect("done", number=2)["ok"]
    assert stalled.popen.wait(5) == -signal.SIGKILL
    assert "did not complete its takeover" in rig.guard_log()
    _, given = rig.daemon()
    assert (given["guard"], given["token"]) == (guard.pid, 0)


def test_the_predecessor_fences_until_its_successor_confirms(rig):
    rig.guard()
    stalled = rig.raw_daemon()
    daemon, deadline = arm(rig, 1500)
    time.sleep(max(0, (deadline - boot_ns()) / 1e9 - 0.3))
    stalled.tell("replace")
    daemon.expect("fired")
    assert rig.fenced(deadline) > 0


def test_the_cap_after_a_clock_jump_is_handed_over(rig, monkeypatch):
    """The daemon sends its newest order again to the successor, with the time when it was first sent."""
    rig.guard_with_settable_clock(monkeypatch)
    daemon = Process([find_program("repld-guard-client"), rig.run, rig.data])
    rig.started.append(daemon)
    daemon.tell(f"arm 60000 {TOKEN}")
    daemon.expect("done", number=1)
    rig.set_wall_ahead(5000)
    replace(rig)
    wait_gone(rig.data, 10)


def test_an_interim_guard_fences_and_exits(rig):
    old = rig.guard()
    daemon, deadline = arm(rig, 2500)
    daemon.end()
    assert rig.guard("--interim", wait=False).popen.wait(5) == 0
    assert old.popen.wait(5) == 0
    assert rig.fenced(deadline) > 0
    wait_for(lambda: not guards(rig), 5, "the interim guard has exited")


@pytest.mark.parametrize("armed", [False, True])
def test_no_interim_guard_without_a_guarded_server(rig, armed):
    """It would keep the data directory's file system busy while the host shuts down."""
    guard = rig.guard()
    if armed:
        arm(rig)
        rig.stop()
    assert rig.guard("--interim", wait=False).popen.wait(5) == 0
    assert guards(rig) == [guard.pid]


def test_a_successor_without_its_watchdog_replaces_nobody(rig):
    guard = rig.guard()
    arm(rig)
    assert rig.guard("--replace", "--watchdog", f"{rig.dir}/missing", wait=False).popen.wait(5) == 2
    assert rig.daemon()[1]["guard"] == guard.pid


def test_a_replacement_keeps_the_watchdog(rig, watchdog):
    rig.guard("--watchdog", watchdog.path)
    watchdog.wait_fed()
    rig.started[-1].end()
    assert rig.guard("--detach", wait=False).popen.wait(5) == 0
    watchdog.wait_fed()


def test_the_watchdog_of_a_killed_guard_is_stopped_when_the_option_is_gone(rig, watchdog):
    rig.guard("--watchdog", watchdog.path)
    watchdog.wait_fed()
    rig.started[-1].end()
    rig.guard()
    wait_for(lambda: watchdog.read().endswith("V"), 5, "the magic close")


def test_the_watchdog_timeout_fits_the_lease(rig, watchdog):
    rig.guard("--watchdog", watchdog.path, program="repld-guard-jump")
    watchdog.wait_fed()
    assert watchdog.timeouts() == []
    daemon, _ = arm(rig, 3900)
    daemon.expect("fired", limit=10)
    wait_for(lambda: watchdog.timeouts()[-1] == 60, 5, "the device's own timeout is back")
    assert watchdog.timeouts() in ([3, 2, 60], [2, 60])
    assert rig.guard_log().count("the watchdog rejects a timeout of 1 s and uses 2 s") == 1


@pytest.mark.skipif("REPLD_RELEASED" not in os.environ, reason="REPLD_RELEASED names no programs of the previous release")
@pytest.mark.parametrize("daemon_runs", [False, True])
def test_a_guard_of_the_previous_release_is_replaced(rig, watchdog, daemon_runs):
    program = shutil.copy(find_program("repld-guard", os.environ["REPLD_RELEASED"]), sandbox.directory())
    old = Process([program, "--run", rig.run, "--watchdog", watchdog.path], log=rig.log)
    rig.started.append(old)
    rig.wait_socket()
    daemon, deadline = arm(rig)
    if not daemon_runs:
        daemon.end()
    assert rig.guard("--interim", wait=False).popen.wait(10) == 0
    assert old.popen.wait(5) == 0
    if daemon_runs:
        assert daemon.popen.wait(5) == 0, "it was not killed, and ends with its connection"
    watchdog.wait_fed()
    _, given = rig.daemon()
    assert (given["token"], given["armed_until"]) == (TOKEN, deadline)
