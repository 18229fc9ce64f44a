"""Wall clocks that jump. Only CLOCK_REALTIME is moved (libfaketime); durations run on. Daemons keep the library, and
their children inherit it: the next scenario gets another cluster."""
import glob
import os
import time

from lab.network import Skipped

from faults.catalogue import scenario
from faults.stage import LEASE

LIBRARY = "/usr/lib/*/faketime/libfaketimeMT.so.1"


def with_clocks(trial):
    """Every daemon runs with a wall clock that clock() moves. The cluster is whole again before the trial goes on."""
    found = glob.glob(LIBRARY)
    if not found:
        raise Skipped("libfaketime is not installed (Debian's package of that name)")
    for host in trial.lab.hosts.values():
        clock(host, "+0")
        # By env: a wrapper that enters namespaces as root before it must not make files that belong to root.
        host.daemon_prefix = ["env", f"LD_PRELOAD={found[0]}", f"FAKETIME_TIMESTAMP_FILE={os.path.join(host.dir, 'clock')}",
                              "FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1"]
    restart_daemons(trial)


def restart_daemons(trial):
    for host in trial.lab.hosts.values():
        host.stop_daemon()
        trial.lab.start_daemon(host, limit=30)
        trial.lab.wait_healthy(60)
    trial.restart_clock()


def clock(host, offset):
    """`offset` as libfaketime reads it: +1h, -5m, +10y."""
    path = os.path.join(host.dir, "clock")
    with open(path + ".new", "w", encoding="ascii") as file:
        file.write(offset + "\n")
    os.chmod(path + ".new", 0o644)
    os.replace(path + ".new", path)


def _jump(trial, steps):
    """(host, offset) one after the other; then the true time again everywhere."""
    with_clocks(trial)
    for host, offset in steps:
        trial.fault(host, f"wall clock {offset}")
        clock(host, offset)
        time.sleep(1.5 * LEASE)
    moved = trial.old.replctl("daemon", "status", check=False)
    trial.check(moved.code == 0, "the primary's daemon answers", "I5")
    for host in trial.lab.hosts.values():
        clock(host, "+0")
    time.sleep(LEASE)
    trial.undisturbed()
    trial.must_tell("the system clock jumped", trial.old)


@scenario("T1", fresh=True)
def clocks_jump_ahead(trial):
    """The wall clock of primary, standby and witness jumps by an hour, then by ten years."""
    hosts = [trial.old, trial.standbys[0], trial.witness]
    _jump(trial, [(host, offset) for offset in ("+1h", "+10y") for host in hosts])


@scenario("T2", fresh=True)
def clocks_jump_back(trial):
    """The wall clock of the primary is stepped back five minutes, and forth, again and again."""
    _jump(trial, [(trial.old, offset) for offset in ("-5m", "-10m", "+0", "-5m", "+0")])
