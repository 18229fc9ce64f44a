"""What grows with the cluster, and with its data: the cost of idling, `cluster show`, `doctor`, a failover."""
import os
import re
import statistics
import time

import psycopg2

from bench.cost import _ticks
from lab import judge
from lab.host import Host
from lab.lab import wait_for
from lab.sql import Connection

FEWEST = 3           # data nodes; tables are added to a cluster of so many
MOST = 100           # addresses of a lab go further, a machine does not
PATIENCE = 600       # seconds for any step of a whole cluster on a slow machine
SETTLE = 10          # seconds after a change, before idling counts
JOINS_AT_ONCE = 3
BATCH = 100          # tables of one transaction: each takes four locks
DATABASE = "many"    # of the tables, which are dropped with it
FAILOVER_LIMIT = 60  # seconds
LOOK_AGAIN = 0.01    # seconds between two looks for the next primary: a client on each host would need more than two cores
DOCTOR_LIMIT = 90    # seconds; the command gives up before
ANSWERED = (0, 25)   # exit codes: nothing wrong, or problems that it lists

# Key, head and unit of each column.
COLUMNS = (("cpu_primary", "primary CPU", "% of a core"), ("cpu_standby", "standby CPU", "% of a core"),
           ("sent", "sent", "B/s"), ("wal", "WAL", "B/s"),
           ("show", "show", "ms"), ("doctor", "doctor", "ms"), ("doctor_work", "its CPU", "s"),
           ("failover", "failover", "ms"), ("failover_work", "its CPU", "s"))


def _postgres(most):
    """Settings of servers that fit beside `most` - 1 others, and have room for them as standbys."""
    return {"shared_buffers": "16MB", "max_connections": 60 + 2 * most, "max_wal_senders": most + 10,
            "max_replication_slots": most + 10, "min_wal_size": "32MB", "max_wal_size": "64MB"}


def _grow(lab, size, options):
    """Further data nodes join, a few at a time."""
    primary = lab.primary()
    fresh = [lab.add(f"n{number}", number, **options) for number in range(len(lab.data_hosts()) + 1, size + 1)]
    for first in range(0, len(fresh), JOINS_AT_ONCE):
        some = fresh[first:first + JOINS_AT_ONCE]
        lab.each(Host.initdb, some)
        for host in some:
            lab.start_daemon(host, PATIENCE)
        lab.each(lambda host: lab.join(host, primary, replace=True), some)
    lab.wait_healthy(PATIENCE)


def _fill(lab, first, last):
    """Tables `first` to `last` - 1, on all servers."""
    primary = lab.primary()
    for begin in range(first, last, BATCH):
        primary.sql(f"do $$ begin for i in {begin}..{min(begin + BATCH, last) - 1} loop"
                    " execute format('create table t_%s (id bigint primary key, word text)', i); end loop; end $$",
                    database=DATABASE, deadline=PATIENCE)
    primary.sql("checkpoint", deadline=PATIENCE)
    end = primary.value("select pg_current_wal_lsn()")
    wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", (end,))
                         for host in lab.data_hosts() if host is not primary), PATIENCE, "all standbys have the tables")


def _sent(lab, host):
    """Bytes that its daemon has sent over its present links to other daemons; None where hosts share one network."""
    if not lab.network.can_cut:
        return None
    told = host.run("ss", "-tinH", "state", "established", "( sport = :7432 or dport = :7432 )", unprivileged=False).out
    return sum(map(int, re.findall(r"\bbytes_sent:(\d+)", told)))


def _idle(lab, seconds):
    primary = lab.primary()
    standby = next(host for host in lab.data_hosts() if host is not primary)
    time.sleep(SETTLE)
    sent, wal = _sent(lab, primary), primary.value("select pg_current_wal_lsn()")
    before, begin = [_ticks(host.daemon.pid) for host in (primary, standby)], time.monotonic()
    time.sleep(seconds)
    after, span = [_ticks(host.daemon.pid) for host in (primary, standby)], time.monotonic() - begin
    written = float(primary.value("select pg_current_wal_lsn() - %s::pg_lsn", (wal,)))
    cpu = [(new - old) / os.sysconf("SC_CLK_TCK") / span * 100 for old, new in zip(before, after)]
    return {"cpu_primary": cpu[0], "cpu_standby": cpu[1], "wal": written / span,
            "sent": None if sent is None else (_sent(lab, primary) - sent) / span}


def _worked():
    """Seconds that the processors of this machine have spent in programs and in the kernel since it was started."""
    with open("/proc/stat", encoding="ascii") as file:
        user, nice, system = map(int, file.readline().split()[1:4])
    return (user + nice + system) / os.sysconf("SC_CLK_TCK")


def _commands(lab, runs):
    primary = lab.primary()
    shows = [primary.replctl("cluster", "show", check=False, limit=DOCTOR_LIMIT) for _ in range(2 * runs)]
    before = _worked()
    doctors = [primary.replctl("doctor", check=False, limit=DOCTOR_LIMIT) for _ in range(runs)]
    work = (_worked() - before) / runs
    return {name: _median([one.seconds * 1e3 for one in done if one.code in ANSWERED])
            for name, done in (("show", shows), ("doctor", doctors))} | {"doctor_work": work}


def _median(values):
    return statistics.median(values) if values else None


def _failover(lab):
    """Milliseconds from SIGKILL of the primary's postmaster to the first write that another server acknowledges; None: no
    other one took over."""
    old = lab.primary()
    judge.prepare(old)
    links = [Connection(host.local_dsn, PATIENCE) for host in lab.data_hosts() if host is not old]
    try:
        begin = old.kill_postmaster()
        while time.monotonic_ns() < begin + FAILOVER_LIMIT * 1e9:
            for link in list(links):
                try:
                    if not link.execute("select pg_is_in_recovery()", deadline=FAILOVER_LIMIT)[0][0]:
                        link.execute("insert into lab_written values ('growth', %s)", (begin,), FAILOVER_LIMIT)
                        return (time.monotonic_ns() - begin) / 1e6
                except psycopg2.Error:   # a standby that was started anew is not the next primary
                    links.remove(link)
                    link.close()
            time.sleep(LOOK_AGAIN)
        return None
    finally:
        for link in links:
            link.close()


def _row(lab, report, arguments, name, label):
    found = _idle(lab, arguments.seconds) | _commands(lab, arguments.runs)
    time.sleep(SETTLE)   # `doctor` tries each way between all nodes: the servers are still busy with it
    times, work = [], []
    for _ in range(arguments.runs):
        before = _worked()
        times.append(_failover(lab))
        work.append(_worked() - before)
        lab.wait_healthy(PATIENCE)
    found["failover"] = _median([ms for ms in times if ms is not None])
    found["failover_work"] = _median(work)
    report.row(name, label, [(key, found[key], unit) for key, _, unit in COLUMNS])


def growth(lab, report, arguments):
    sizes = sorted(set(arguments.nodes))
    options = {"postgres": _postgres(sizes[-1])}
    lab.build(data=FEWEST, witness=False, settings_={"failover_limit": "off"}, options=options)
    heads = [f"{head} {unit.split()[0]}" for _, head, unit in COLUMNS]
    report.title(f"growth: tables, with {FEWEST} data nodes at default settings; medians")
    report.columns(heads)
    lab.primary().sql(f"create database {DATABASE}", deadline=PATIENCE)
    tables = 0
    for wanted in (arguments.tables, 10 * arguments.tables):
        _fill(lab, tables, wanted)
        tables = wanted
        _row(lab, report, arguments, f"growth_tables_{tables}", f"{tables} tables")
    lab.primary().sql(f"drop database {DATABASE} with (force)", deadline=PATIENCE)
    report.title("growth: data nodes, with hardly any table")
    report.columns(heads)
    for size in sizes:
        _grow(lab, size, options)
        _row(lab, report, arguments, f"growth_nodes_{size}", f"{size} data nodes")
