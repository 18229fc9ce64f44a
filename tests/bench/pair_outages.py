"""How long commits stop in the default pair and with synchronous 0."""
import collections
import concurrent.futures
import statistics
import subprocess
import time

from bench import pair_load
from booted import wait_for
from cluster import DATA, sql

CUT = 6
BACKLOG_MEGABYTES = 64
BACKLOG_LINK = "100mbit"
# Under load, before each event.
WARM_UP = 2
# By name: the target in seconds, and whether it is on top of the asynchronous figure.
TARGETS = {"crash": (0.5, True), "lost_host": (0.5, True), "cut": (0.5, True), "switchover": (1, True),
           "lost_standby": (5.5, False), "standby_back": (1.5, False)}


def _after_heartbeat(cluster):
    """The rest of the lease is most of an outage, and would vary by a heartbeat interval between two runs."""
    def received():
        with open("/proc/net/dev", encoding="ascii") as file:
            return next(int(line.split()[10]) for line in file if line.split()[0] == f"v{cluster.w.name}:")
    seen, since = received(), time.monotonic()
    deadline = since + 5
    while (now := time.monotonic()) < deadline:
        if (count := received()) != seen:
            if now - since > 0.5:
                break
            seen, since = count, now
        time.sleep(0.005)
    time.sleep(0.1)


def _await_failover(cluster, standby):
    wait_for(lambda: sql(standby, "select pg_is_in_recovery()") == [(False,)], "a failover")
    cluster.outcome_since(time.monotonic())


def _crash(cluster, primary, standby):
    primary.run(f"kill -KILL $(head -n 1 {DATA}/postmaster.pid)")
    _await_failover(cluster, standby)


def _lost_host(cluster, primary, standby):
    _after_heartbeat(cluster)
    primary.pull_plug()
    _await_failover(cluster, standby)
    primary.boot()


def _cut(cluster, primary, _):
    _after_heartbeat(cluster)
    primary.connect(False)
    time.sleep(CUT)
    primary.connect(True)
    cluster.outcome_since(time.monotonic())


def _switchover(_cluster, _primary, standby):
    standby.run("replctl standby switchover")


EVENTS = {"crash": _crash, "lost_host": _lost_host, "cut": _cut, "switchover": _switchover}


def _return_with_backlog(cluster, primary, standby, mode):
    sql(primary, f"select count(pg_logical_emit_message(true, '', repeat('x', 1 << 20))) from generate_series(1, {BACKLOG_MEGABYTES})")
    link = ["dev", f"v{standby.name}", "root"]
    limit = ["tc", "qdisc", "add", *link, "tbf", "rate", BACKLOG_LINK, "burst", "128k", "latency", "50ms"]
    end = sql(primary, "select pg_current_wal_lsn()")[0][0]
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        booting = pool.submit(standby.boot)
        # The link exists from the start of the boot.
        wait_for(lambda: subprocess.run(limit, capture_output=True, check=False).returncode == 0, "a slow link")
        booting.result()
    wait_for(lambda: sql(primary, f"select flush_lsn >= '{end}' from pg_stat_replication") == [(True,)], "the backlog is sent", 180)
    pair_load.settle(cluster, mode)
    outcome = cluster.outcome_since(began)
    subprocess.run(["tc", "qdisc", "del", *link], check=True)
    return outcome


def _play(cluster, event, mode):
    """The outcomes by name. Each lasts until the pair is whole again, so that it includes the return of a standby."""
    primary, standby = cluster.primary(), cluster.standby()
    time.sleep(WARM_UP)
    began = time.monotonic()
    if event == "lost_standby":
        standby.pull_plug()
        time.sleep(1)
        away = cluster.outcome_since(began)
        return {event: away, "standby_back": _return_with_backlog(cluster, primary, standby, mode)}
    EVENTS[event](cluster, primary, standby)
    pair_load.settle(cluster, mode)
    return {event: cluster.outcome_since(began)}


def _summarize(report, outcomes):
    report.title("seconds without a commit, medians")
    report.columns(["default", "synchronous 0", "ratio", "target"])
    for event, (allowed, is_relative) in TARGETS.items():
        both = [outcomes[event, mode] for mode in pair_load.MODES]
        if not all(both):
            continue
        default, asynchronous = (statistics.median(each.pause for each in runs) for runs in both)
        target = allowed + asynchronous * is_relative
        lost = [sum(each.lost for each in runs) for runs in both]
        cells = [("default", default, "s"), ("asynchronous", asynchronous, "s"), ("ratio", default / asynchronous, ""), ("target", target, "s")]
        report.row(f"pair_{event}", event, cells, digits=2,
                   remark=f"lost: {lost[0]} and {lost[1]}" + ("   MISSED" if default > target or lost[0] else ""))
        for mode, runs in zip(pair_load.MODES, both):
            report.values[f"pair_{event}_{mode}"] |= {"values": [each.pause for each in runs], "lost": [each.lost for each in runs]}


def measure(cluster, report, events, runs):
    pair_load.fill(cluster.primary())
    outcomes = collections.defaultdict(list)
    report.title(f"outages under pgbench, {pair_load.CLIENTS} clients, scale {pair_load.SCALE}")
    try:
        with pair_load.following_primary(cluster):
            for number in range(1, runs + 1):
                for mode in pair_load.MODES:
                    pair_load.enter(cluster, mode)
                    for event in events:
                        for name, outcome in _play(cluster, event, mode).items():
                            outcomes[name, mode].append(outcome)
                            print(f"   run {number}  {mode:<13} {name:<13} {outcome.pause:6.2f} s   lost {outcome.lost}   "
                                  f"{' > '.join(outcome.primaries)}", flush=True)
    finally:
        _summarize(report, outcomes)
