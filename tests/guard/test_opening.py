"""Orders that come while the data directory is still being opened."""
import signal

from rig import wait_gone

TOKEN = 99


def tell_at_once(guard, daemon, *lines):
    """The guard reads all of these orders before it hears from the disk."""
    guard.send(signal.SIGSTOP)
    try:
        for line in lines:
            daemon.tell(line)
        daemon.tell("child 0")  # its answer shows that the orders are sent
        daemon.expect("child")
    finally:
        guard.send(signal.SIGCONT)


def test_a_primary_is_not_disarmed_while_its_directory_is_being_opened(rig):
    guard = rig.guard()
    daemon, _ = rig.daemon()
    tell_at_once(guard, daemon, f"arm 60000 {TOKEN}", "disarm 0")
    answer = daemon.expect("done", number=2)
    assert not answer["ok"] and "not a standby" in answer["reason"]
    _, given = rig.daemon()
    assert given["armed_until"] is not None


def test_armed_again_while_the_directory_is_being_opened(rig):
    """An order to disarm came between: the last order is answered, and the server is guarded."""
    guard = rig.guard()
    daemon, _ = rig.daemon()
    for _ in range(11):  # each asks the disk's thread for a look, so that looks have higher numbers than openings
        daemon.tell(f"arm 60000 {TOKEN}")
    daemon.tell(f"pause {TOKEN}")
    assert daemon.expect("done", number=12)["ok"]
    tell_at_once(guard, daemon, f"arm 60000 {TOKEN}", f"disarm {TOKEN}", f"arm 60000 {TOKEN}")
    assert daemon.expect("done", number=15)["ok"]
    daemon.tell(f"arm 100 {TOKEN}")
    daemon.expect("fired")
    wait_gone(rig.data, 5)
