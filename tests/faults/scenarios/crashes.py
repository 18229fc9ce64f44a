"""Processes and hosts that die."""
import os
import signal
import time

from lab.lab import wait_for
from lab.sql import Connection

from faults.catalogue import scenario
from faults.stage import DEGRADE_DELAY, LEASE
from faults.trial import Measure


@scenario("K1", failover="any")
def postmaster_killed(trial):
    """SIGKILL of the primary's postmaster; its host and daemon live."""
    trial.kill_postmaster(trial.old)
    # Normally another server leads within 0.3 s. Where it was refused at first the old one, which has all of the WAL,
    # may be back sooner.
    trial.await_writes(20, "writes on whichever server leads now")
    trial.must_tell("the postmaster exited", trial.old)


@scenario("K1.host", topology="trio", failover="yes")
def host_loses_power(trial):
    """The primary's host loses power."""
    trial.power_off(trial.old)
    trial.await_successor()
    trial.must_tell(r"was elected primary", *trial.standbys)
    trial.power_on(trial.old)


@scenario("K2")
def backend_killed(trial):
    """SIGKILL of one backend: PostgreSQL restarts its own processes, nobody is elected."""
    victim = trial.old.value("select pid from pg_stat_activity where application_name like %s limit 1",
                             (trial.old.name + r"\_%",))
    trial.fault(trial.old, "SIGKILL of a backend", "crash")
    os.kill(victim, signal.SIGKILL)
    # Its recovery writes every file of the data directory to disk first; how long that takes is the disk's matter.
    trial.await_writes(60, "writes again on the same server")


@scenario("K9", topology="trio")
def daemon_starts_beside_nothing(trial):
    """The daemon of a standby starts while its server is down, and while its data directory is away."""
    standby = trial.standbys[0]
    trial.kill_daemon(standby)
    standby.stop_server("immediate")
    trial.lab.start_daemon(standby)
    trial.wait(lambda: trial.lab.streaming(standby, trial.old), 30, f"{standby.name} streams again")
    trial.kill_daemon(standby)
    standby.stop_server("immediate")
    os.rename(standby.data, standby.data + ".away")
    number = trial.fault(standby, "data directory is away", lasting=True)
    try:
        trial.lab.start_daemon(standby)
        trial.wait(lambda: _votes(trial, standby), 20, f"{standby.name}'s daemon answers and votes")
        trial.stand_still(1)
        trial.check(standby.daemon_runs(), f"the daemon of {standby.name} lives on without a data directory", "I5")
        trial.check(not os.path.exists(standby.data), "nothing made a data directory by itself", "I6")
        begin = time.monotonic()
        # Up to 25 s: as long as nothing is certain about its server it had rather stay.
        standby.stop_daemon(limit=30)
        trial.measures.append(Measure("its daemon ends", time.monotonic() - begin, 30, True))
    finally:
        if standby.daemon_runs():
            standby.stop_daemon(signal.SIGKILL)
        os.rename(standby.data + ".away", standby.data)
        trial.end(number)
    trial.lab.start_daemon(standby)
    trial.undisturbed()
    trial.must_tell('data directory ".*" does not exist', standby)


def _votes(trial, host):
    nodes = {node["name"]: node for node in trial.lab.show(trial.old)["nodes"]}
    return nodes[host.name]["reachable"]


@scenario("D12", modes=("sync",))
def synchronous_standby_dies(trial):
    """The only synchronous standby loses power under load: commits wait, then go on alone, loudly."""
    standby = trial.standbys[0]
    trial.power_off(standby)
    trial.await_writes(20, "writes go on with fewer")
    gap = trial.record.longest_gap(since=trial.faults[0].begin).seconds
    trial.check(gap >= DEGRADE_DELAY * 0.5, f"commits waited for {gap:.2f} s before that", "I2")
    trial.must_tell(r"no synchronous standby is available|only \d+ of \d+ synchronous standbys", trial.old)
    trial.power_on(standby)


@scenario("D12.strict", modes=("sync",))
def strict_waits(trial):
    """The only synchronous standby loses power and `strict` is on: commits wait until it is back."""
    standby = trial.standbys[0]
    trial.old.replctl("cluster", "settings", "strict", "on")
    try:
        trial.power_off(standby)
        moment = trial.faults[-1].begin
        trial.stand_still(1 + 2 * DEGRADE_DELAY / LEASE)
        read_by = moment + (0.5 + trial.observer.stall) * 1e9
        late = [write for write in trial.record.acknowledged(since=moment) if write.end > read_by]
        trial.check(not late, f"{len(late)} writes were acknowledged without their standby", "I2")
        trial.power_on(standby)
        trial.await_writes(30, "writes go on once the standby is back")
    finally:
        trial.lab.primary().replctl("cluster", "settings", "strict", "off")


@scenario("C1", topology="trio", failover="any")
def two_equal_candidates(trial):
    """Two standbys with the same WAL want the lead at once: one wins soon, the other follows."""
    old = trial.old
    others = [host for host in trial.standbys]

    def equal():
        positions = [host.value("select pg_last_wal_receive_lsn()") for host in others]
        return len(set(positions)) == 1
    number = trial.fault(old, "SIGSTOP server", "crash", lasting=True)
    old.freeze_server()   # so that both have received the same
    wait_for(equal, 10, "both standbys have received the same WAL")
    trial.end(number)
    trial.kill_postmaster(old)
    trial.await_writes(20, "writes on whichever server leads now")
    asked = trial.logs().count("requesting votes for term")
    trial.check(asked <= 6, f"{asked} times somebody asked for the lead", "I5")


@scenario("K1.three", topology="three", failover="any")
def three_in_a_row(trial):
    """Three postmasters die, one after the other, each as soon as the cluster is whole."""
    for turn in range(3):
        primary = trial.lab.wait_healthy(60) if turn else trial.old
        trial.kill_postmaster(primary)
        trial.await_writes(15, f"writes after kill {turn + 1}")
        trial.whole(what=f"whole after kill {turn + 1}")


@scenario("K1.again", failover="any")
def elected_again_while_one_is_away(trial):
    """The standby is away while the primary's postmaster dies twice and it is elected again: the standby follows it."""
    standby = trial.standbys[0]
    trial.power_off(standby)
    for turn in range(2):
        trial.kill_and_await_restart(trial.old)
        trial.await_writes(30, f"writes after kill {turn + 1}")
    trial.power_on(standby)
    trial.whole(what=f"{standby.name} follows over all timelines that it missed")


@scenario("K1.both", topology="trio", failover="any")
def server_and_standby_die(trial):
    """The postmasters of the primary and of one standby die at the same moment."""
    standby = trial.standbys[0]
    trial.kill_postmaster(trial.old)
    trial.kill_postmaster(standby)
    trial.await_writes(30, "writes on whichever server leads now")
    trial.wait(lambda: all(host.postmaster() for host in (trial.old, standby)), 60, "both servers run again")


@scenario("D2", topology="trio")
def connections_exhausted(trial):
    """Clients take every connection: that is load, not death."""
    number = trial.fault(trial.old, "all connections taken", lasting=True)
    held = []
    try:
        for _ in range(70):
            try:
                held.append(Connection(trial.old.dsn + " application_name=hog", 1.0))
            except Exception:   # 53300 from here on
                break
        trial.stand_still(3)
    finally:
        for link in held:
            link.close()
        trial.end(number)
    trial.check(len(held) > 30, f"{len(held)} connections were taken")
    trial.await_writes(10)

