"""States of PostgreSQL itself in which the primary fails, or that keep a planned handover waiting."""
import contextlib
import os
import signal
import subprocess
import threading
import time

from lab import processes
from lab.lab import wait_for

from faults.catalogue import scenario
from faults.stage import LEASE
from faults.trial import set_values

SEGMENT = 16 << 20


def node(trial, host, via=None):
    """The answer of `cluster show` about a host."""
    shown = trial.lab.show(via or trial.old)
    return next(each for each in shown["nodes"] if each["name"] == host.node_name)


def startup_process(host):
    return next((pid for pid in host.backends() if " startup " in " ".join(processes.arguments(pid)) + " "), None)


@contextlib.contextmanager
def slow_recovery(host):
    """While it lasts the startup process of its server runs for a fiftieth of the time: it gets on, and takes long."""
    over = threading.Event()

    def hold():
        while not over.is_set():
            pid = startup_process(host)
            if pid is None:
                time.sleep(0.01)
                continue
            processes.send(pid, signal.SIGSTOP)
            over.wait(0.1)
            processes.send(pid, signal.SIGCONT)
            time.sleep(0.002)
    thread = threading.Thread(target=hold, name="slow recovery", daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def _crash_with_much_to_recover(trial):
    old = trial.old
    old.sql("checkpoint", deadline=60)
    old.sql("create table if not exists lab_wal as select i, repeat(md5(i::text), 30) t from generate_series(1, 60000) i",
            deadline=60)
    victim = old.value("select pid from pg_stat_activity where application_name like %s limit 1", (old.name + r"\_%",))
    trial.fault(old, "SIGKILL of a backend, a long recovery", "crash")
    os.kill(victim, signal.SIGKILL)


@scenario("D1", failover="yes")
def recovery_takes_too_long(trial):
    """Recovery from a crash takes longer than recovery_limit: another takes over, and the old one is stopped first."""
    trial.old.replctl("cluster", "settings", "recovery_limit", "4s")
    with slow_recovery(trial.old):
        _crash_with_much_to_recover(trial)
        trial.await_successor()
    trial.must_tell("recovery_limit", trial.old)
    trial.new.replctl("cluster", "settings", "recovery_limit", "1min")


@scenario("D1.patient")
def recovery_takes_a_while(trial):
    """Recovery from a crash takes several leases, and less than recovery_limit: nobody takes over."""
    with slow_recovery(trial.old):
        _crash_with_much_to_recover(trial)
        trial.stand_still(4)
    trial.await_writes(60, "writes again on the same server")


@scenario("D3", failover="yes")
def replay_is_paused(trial):
    """Replay is paused on the standby when the primary's host loses power: it is promoted with all that it has received."""
    standby = trial.standbys[0]
    standby.sql("select pg_wal_replay_pause()")
    trial.wait(lambda: standby.value("select pg_wal_lsn_diff(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) > 100000"),
               20, f"{standby.name} has received more than it has replayed")
    trial.power_off(trial.old)
    trial.await_successor()
    trial.power_on(trial.old)


@scenario("D4", topology="trio", failover="yes")
def one_is_delayed(trial):
    """Replay of one of two standbys is delayed by minutes: the other one is promoted, with any priorities."""
    delayed, other = trial.standbys
    set_values(delayed, {"recovery_min_apply_delay": "10min"})
    trial.wait(lambda: "delayed" in delayed.replctl("cluster", "explain", check=False).out, 20, "its delay is known")
    trial.power_off(trial.old)
    trial.await_successor()
    trial.check(trial.new is other, f"{trial.new.name} leads, {delayed.name} is delayed")
    trial.power_on(trial.old)
    set_values(delayed, {"recovery_min_apply_delay": None})


@scenario("D4.only", failover="yes")
def the_only_one_is_delayed(trial):
    """The only standby is delayed: it is not promoted by itself, and with all that it has received when a person asks."""
    standby = trial.standbys[0]
    set_values(standby, {"recovery_min_apply_delay": "10min"})
    trial.wait(lambda: standby.value("select pg_wal_lsn_diff(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) > 100000"),
               20, f"{standby.name} has received more than it has replayed")
    trial.power_off(trial.old)
    trial.stand_still(4)
    trial.check(not trial.lab.primaries([standby]), f"{standby.name} is not promoted by itself")
    promoted = standby.replctl("standby", "promote", check=False, limit=90)
    trial.check(promoted.code == 0, f"`standby promote` ends with {promoted.code}: {promoted.err.strip()[:200]}")
    trial.await_successor()
    set_values(standby, {"recovery_min_apply_delay": None})
    trial.power_on(trial.old)


@scenario("D5", topology="trio", failover="any")
def missed_a_failover(trial):
    """A standby is cut off while another becomes the primary; then that one dies, and the cut heals: it is not elected."""
    stale, other = trial.standbys
    trial.cut(stale)
    trial.kill_postmaster(trial.old)
    trial.await_writes(20, "writes on whichever server leads now")
    rest = [trial.old, other]
    wait_for(lambda: trial.lab.primary(rest) and all(
        trial.lab.streaming(host, trial.lab.primary(rest)) for host in rest if host is not trial.lab.primary(rest)),
        60, "the other two are whole")
    second = trial.lab.primary(rest)
    third = next(host for host in rest if host is not second)
    # More than may be lost by itself, so that nobody can take the stale one for whole.
    second.sql("create table if not exists lab_more as select repeat(md5(i::text), 30) from generate_series(1, 20000) i",
               deadline=30)
    trial.power_off(second)
    trial.heal()
    # At that moment, not after the healing: the stale one must not have had its chance before.
    trial.wait(lambda: trial.record.first(third.name, after=trial.faults[-1].begin), 40,
               f"{third.name} leads, which has all of it")
    trial.power_on(second)
    trial.whole()
    led = {reign.node for reign in trial.record.reigns(since=trial.begin)}
    trial.check(stale.name not in led, f"{stale.name} never led: {sorted(led)}", "I2")


def _fall_off(trial, standby):
    """The standby is away until the WAL that it needs is gone on the primary."""
    trial.old.replctl("cluster", "settings", "slot_retention", "64MB")
    trial.power_off(standby)
    slot = f"repld_{standby.node_id}"
    before = trial.old.value("select restart_lsn from pg_replication_slots where slot_name = %s", (slot,))
    largest = 0
    for _ in range(8):
        trial.old.sql("select pg_switch_wal()")
        trial.old.sql("create table lab_bulk as select repeat(md5(i::text), 30) from generate_series(1, 12000) i",
                      deadline=60)
        trial.old.sql("drop table lab_bulk")
        largest = max(largest, trial.old.value("select sum(size)::bigint from pg_ls_waldir()"))
    trial.wait(lambda: trial.told("dropped slot", [trial.old]), 30, "its slot is dropped")
    trial.old.sql("checkpoint", deadline=60)
    trial.old.sql("select pg_switch_wal()")
    trial.old.sql("checkpoint", deadline=60)
    name = trial.old.value("select pg_walfile_name(%s)", (before,))

    def gone():
        trial.old.sql("checkpoint", deadline=60)
        return trial.old.value("select count(*) from pg_ls_waldir() where name = %s", (name,)) == 0
    trial.wait(gone, 30, "the WAL that it needs is gone")
    return largest


@scenario("S9", topology="trio", fresh=True)
def slot_of_a_dead_standby(trial):
    """A standby is away for longer than slot_retention: its slot goes, and it is cloned again once it is back."""
    standby = trial.standbys[0]
    trial.old.replctl("cluster", "settings", "rejoin", "clone")
    largest = _fall_off(trial, standby)
    # slot_retention, the WAL between two checkpoints (max_wal_size 256MB), and the WAL between two looks.
    trial.check(largest < (64 << 20) + (256 << 20) + 8 * SEGMENT, f"pg_wal had {largest >> 20} MB at most")
    trial.power_on(standby)
    trial.whole(what=f"{standby.name} is a standby again, by itself")
    trial.must_tell("was re-cloned", standby)


@scenario("D6", failover="any", fresh=True)
def fell_off(trial):
    """The standby needs WAL that is gone: nowhere is it called healthy, and nobody promotes it when the primary dies."""
    standby = trial.standbys[0]
    old = trial.old
    _fall_off(trial, standby)
    trial.power_on(standby)
    trial.wait(lambda: "clone" in str(trial.lab.show(old)["warnings"]), 30,
               f"`cluster show` says that {standby.name} must be cloned")
    shown = old.replctl("cluster", "show", check=False)
    row = next(line for line in shown.out.splitlines() if f"| {standby.node_name} " in line)
    trial.check(shown.code == 25 and "! running" in row, f"it is not shown as healthy: {row}", "I7")
    trial.power_off(old)
    trial.stand_still(4)
    trial.check(not trial.lab.primaries([standby]), f"{standby.name} is not promoted", "I2")
    explained = standby.replctl("cluster", "explain", check=False)
    trial.check("max_lag" in explained.out or "not a synchronous standby" in explained.out,
                f"`cluster explain` says why: {explained.out[-300:].strip()}", "I7")
    trial.power_on(old)
    trial.await_writes(40, f"writes on {old.name} again")
    old.replctl("cluster", "settings", "rejoin", "clone")


def switchover(host, *words):
    return host.replctl("standby", "switchover", *words, check=False, limit=120)


@scenario("D7", failover="yes", fresh=True)
def archiving_fails(trial):
    """archive_command fails: a switchover is refused and says why; a failover does not wait for the archive."""
    trial.restart_servers({"archive_mode": "on", "archive_command": "/bin/false"})
    old, standby = trial.old, trial.standbys[0]
    old.sql("select pg_switch_wal()")
    trial.wait(lambda: old.value("select failed_count > 0 from pg_stat_archiver"), 30, "the archiver has failed")
    refused = trial.wait(lambda: (lambda done: done if done.code == 2 else None)(switchover(standby)), 20,
                         "a switchover is refused")
    trial.check("archiv" in refused.err + refused.out, f"it says why: {refused.err.strip()[:200]}", "I7")
    trial.check(trial.lab.primary() is old, f"{old.name} is the primary still", "I4")
    trial.kill_postmaster(old)
    trial.wait(lambda: trial.record.first(standby.name, after=trial.faults[-1].begin), 10 + LEASE, f"{standby.name} acknowledges")
    for host in trial.lab.data_hosts():
        wait_for(lambda host=host: set_values(host, {"archive_command": "/bin/true"}) or True, 60, "the archive works again")


@scenario("D8", topology="trio", failover="any", fresh=True)
def stop_is_blocked(trial):
    """A receiver of WAL that has stopped keeps the old primary from stopping: its walsender is terminated in time."""
    old, target = trial.old, trial.standbys[0]
    words = [os.path.join(trial.lab.bin_dir, "pg_receivewal"), "-D", os.path.join(old.dir, "log"), "-h", old.run_dir,
             "-p", str(old.port), "-U", "postgres", "--no-loop"]
    with open(os.path.join(old.dir, "log", "receiver"), "w", encoding="utf-8") as log:
        receiver = subprocess.Popen(old.words(words), cwd=old.dir, env=old.environment(), stdin=subprocess.DEVNULL,
                                    stdout=log, stderr=log)
    try:
        pid = trial.wait(lambda: old.value("select max(pid) from pg_stat_replication where state = 'streaming'"
                                           " and application_name = 'pg_receivewal'"), 20, "a receiver streams")
        client = next(each for each in processes.all_pids()
                      if os.path.basename((processes.arguments(each) or [""])[0]) == "pg_receivewal")
        processes.send(client, signal.SIGSTOP)
        number = trial.fault(old, "a receiver of WAL hangs", lasting=True)
        # Enough that the sockets between them do not hold it.
        old.sql("create table lab_bulk as select repeat(md5(i::text), 30) from generate_series(1, 30000) i", deadline=60)
        begin = time.monotonic()
        done = switchover(target)
        seconds = time.monotonic() - begin
        trial.check(done.code == 0, f"the switchover ends with {done.code} after {seconds:.1f} s: "
                    f"{(done.err or done.out).strip()[:300]}", "I5")
        trial.check(seconds < 60, f"within {seconds:.1f} s", "I5")
        trial.check(f"terminating process {pid}" in old.log_text(), "the log names who kept the server", "I7")
        processes.send(client, signal.SIGCONT)
        trial.end(number)
    finally:
        receiver.kill()
        receiver.wait()
    trial.await_writes()


@scenario("D9", topology="trio", failover="any", fresh=True)
def promotion_hangs(trial):
    """restore_command hangs on both standbys, and one of them is promoted all the same."""
    holds = {host: os.path.join(host.dir, "hold") for host in trial.standbys}
    for host, hold in holds.items():
        with open(hold, "w", encoding="utf-8"):
            pass
        set_values(host, {"restore_command": f"while test -e {hold}; do sleep 0.1; done; false"})
    trial.kill_and_await_restart(trial.old)
    trial.await_writes(60, "writes on a server that could be promoted")
    for host, hold in holds.items():
        os.unlink(hold)
        wait_for(lambda host=host: set_values(host, {"restore_command": None}) or True, 60, "its archive answers again")


@scenario("D14", failover="no", fresh=True)
def primary_allows_more(trial):
    """max_connections of the primary is raised above the standby's: the standby is raised as well and replays on."""
    old, standby = trial.old, trial.standbys[0]
    old.replctl("cluster", "pause", "--reason", "settings")
    set_values(old, {"max_connections": "90"})
    old.pg("pg_ctl", "restart", "-D", old.data, "-w", "-s", "-m", "fast", "-l", os.path.join(old.dir, "log", "start.log"))
    wait_for(lambda: old.replctl("cluster", "resume", check=False).code == 0, 30, "the cluster is resumed")
    trial.wait(lambda: standby.value("show max_connections") == "90", 60, f"{standby.name} allows as many")
    trial.restart_clock()
    trial.must_tell("max_connections", standby)
