"""Ordinary life: data that are copied, rewound or have to be, by servers that go on writing and recycling WAL."""
import contextlib
import os
import signal
import subprocess
import time

import psycopg2

from lab import processes
from lab.lab import wait_for
from lab.sql import Connection

from faults.catalogue import DEFAULT_MODE, scenario
from faults.scenarios.life import changed

# Seconds for which the next primary refuses the one before.
REFUSED = 30
# Enough for a copy to be caught at it.
ROWS = 150_000


def write_segments(link):
    for _ in range(4):
        link.execute("insert into lab_alone select generate_series(1, 1000)")
        link.execute("select pg_switch_wal()")


def recycle(link):
    """Segments, and a checkpoint that lets those before it go."""
    write_segments(link)
    link.execute("checkpoint", deadline=20)


def recycle_on(host):
    link = Connection(host.local_dsn)
    try:
        recycle(link)
    finally:
        link.close()


def write_alone(host):
    """A primary that is cut off writes on until its lease ends. Nobody ever gets it, and PostgreSQL needs no WAL from
    before it any more."""
    link = Connection(host.local_dsn + " application_name=alone")
    try:
        link.execute("set synchronous_commit = off")
        with contextlib.suppress(psycopg2.Error):   # the end of its lease may cut it short
            recycle(link)
    finally:
        link.close()


def prepare(trial):
    trial.old.sql("create table if not exists lab_alone (n int)")
    end = trial.old.value("select pg_current_wal_lsn()")
    for host in trial.standbys:
        wait_for(lambda host=host: host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", (end,)), 30,
                 f"{host.name} has the table")


def rewound(trial, host):
    trial.must_tell("rewound to", host)
    trial.check(not trial.told("was re-cloned", [host]), f"{host.name} was rewound, not cloned")


@contextlib.contextmanager
def copy_held(trial, host):
    """`standby clone` on a host whose server cannot start. The copy's connection for WAL lives on while the rest of it stands still."""
    trial.wait(lambda: trial.lab.show(host)["leader"], 20, f"{host.name} knows the leader")
    words = [host.binary("replctl"), "--config", host.config, "standby", "clone", "--yes", "--force"]
    command = subprocess.Popen(host.words(words), cwd=host.dir, env=host.environment(), stdin=subprocess.DEVNULL,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def copying():
        if command.poll() is not None:
            return "none"
        found = [pid for pid in host.pids() if (processes.arguments(pid) or [""])[0].endswith("pg_basebackup")]
        return next((pid for pid in found if set(processes.children(pid)) & set(found)), None)
    pid = trial.wait(copying, 60, "pg_basebackup copies and streams")
    if pid == "none":
        raise RuntimeError(f"`standby clone` has ended with {command.returncode}: {command.stdout.read()}")
    processes.send(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        processes.send(pid, signal.SIGCONT)
        told, _ = command.communicate(timeout=120)
        trial.check(command.returncode == 0, f"`standby clone` ends with {command.returncode}: {told.strip()[-300:]}")


@scenario("L.C5", modes=("sync",))
def copy_confirms_nothing(trial):
    """Synchronous and strict, the only standby is copied afresh: commits wait until the copy is a standby."""
    primary, standby = trial.old, trial.standbys[0]
    primary.sql("create table if not exists lab_copied as select i, repeat(md5(i::text), 40) t from generate_series(1, %s) i",
                (ROWS,), deadline=120)
    primary.replctl("cluster", "settings", "strict", "on")
    try:
        trial.power_off(standby)
        os.unlink(os.path.join(standby.data, "global", "pg_control"))
        trial.power_on(standby)
        with copy_held(trial, standby):
            streams = "select count(*) from pg_stat_replication where state = 'streaming' and flush_lsn is not null"
            trial.wait(lambda: primary.value(streams) > 0, 20, "the copy streams")
            since = time.monotonic_ns()
            trial.stand_still(3)
            trial.check(primary.value(streams) > 0, "the copy streams still")
            confirmed = [write for write in trial.record.acknowledged(since=since) if write.start > since]
            trial.check(not confirmed, f"{len(confirmed)} commits were acknowledged while only the copy had them", "I2")
        trial.await_writes(60)
    finally:
        primary.replctl("cluster", "settings", "strict", "off")


@scenario("L.C7", modes=DEFAULT_MODE, failover="yes")
def rewind_is_refused_at_first(trial):
    """The next primary's pg_hba.conf lacks the old one's lines for half a minute, and both recycle WAL: then it is rewound."""
    prepare(trial)
    old = trial.old
    trial.cut(old)
    write_alone(old)
    new = trial.await_successor()
    net = trial.lab.network.net
    with changed(new, os.path.join(new.data, "pg_hba.conf"),
                 f"host all all {net} trust\nhost replication all {net} trust\n", f"host all all {new.address}/32 trust\n"):
        trial.heal()
        trial.wait(lambda: trial.told("pg_hba.conf", [old]), 30, f"{old.name} says why it does not come back")
        end = time.monotonic() + REFUSED
        while time.monotonic() < end:
            recycle_on(new)
            time.sleep(5)
    trial.whole()
    rewound(trial, old)


@scenario("L.C8", topology="trio", modes=DEFAULT_MODE, failover="any")
def second_failover_before_a_checkpoint(trial):
    """A busy primary dies, and the next one's host is cut off before it has completed a checkpoint: it is rewound."""
    prepare(trial)
    bench = ["-h", trial.old.run_dir, "-p", str(trial.old.port), "-U", "postgres", "postgres"]
    trial.old.pg("pgbench", "-i", "-q", "-s", "5", *bench, limit=120)
    trial.old.sql("checkpoint", deadline=30)
    trial.old.pg("pgbench", "-N", "-c", "4", "-T", "5", *bench)
    link = Connection(trial.old.local_dsn)
    write_segments(link)
    link.close()
    trial.kill_postmaster(trial.old)
    second = trial.await_successor()
    number = trial.cut(second)
    write_alone(second)
    cut = trial.faults[number].begin
    third = trial.lab[trial.wait(lambda: next((reign.node for reign in trial.record.reigns(since=cut) if reign.node != second.name),
                                              None), 30, f"another host than {second.name} acknowledges")]
    recycle_on(third)
    trial.heal()
    trial.whole()
    rewound(trial, second)
