"""The steps of the long run, and its report."""
import collections
import time

from bench import pair_load, pair_outages
from bench.long_run_watch import Watch
from booted import wait_for
from cluster import UNIT, connect, sql
from lab.manual import example

MEGABYTES_PER_SCALE = 15
PATIENCE = 1800   # seconds for a step that copies or replays much of the database
AWAY = 30         # seconds for which a lost standby stays off
PERIODS = 6       # of the table of resources


def _lost_standby(_cluster, _primary, standby):
    standby.pull_plug()
    time.sleep(AWAY)
    standby.boot()


def _rolling_restart(_cluster, primary, _standby):
    primary.run("replctl cluster restart", timeout=PATIENCE)


# Each takes the cluster, the primary and the standby. No daemon is restarted in the first half, so that a leak has time to show.
STEPS = (
    ("crash", pair_outages.EVENTS["crash"]),
    ("switchover", pair_outages.EVENTS["switchover"]),
    ("cut", pair_outages.EVENTS["cut"]),
    ("cluster restart", _rolling_restart),
    ("standby clone", lambda _cluster, _primary, standby: standby.run("replctl standby clone --yes", timeout=PATIENCE)),
    ("restart server", lambda _cluster, primary, _standby: primary.run(f"systemctl restart {UNIT}", timeout=PATIENCE)),
    ("crash", pair_outages.EVENTS["crash"]),
    ("switchover", pair_outages.EVENTS["switchover"]),
    ("restart repld", lambda _cluster, primary, _standby: primary.run("systemctl restart repld")),
    ("lost host", pair_outages.EVENTS["lost_host"]),
    ("lost standby", _lost_standby),
    ("reboot primary", lambda _cluster, primary, _standby: primary.reboot()),
    ("reboot standby", lambda _cluster, _primary, standby: standby.reboot()),
    ("lost host", pair_outages.EVENTS["lost_host"]),
    ("reboot witness", lambda cluster, _primary, _standby: cluster.w.reboot()),
)


def _prepare(cluster, gigabytes):
    scale = max(1, round(gigabytes * 1024 / MEGABYTES_PER_SCALE))
    cluster.n1.run(f"pgbench --initialize --quiet --scale={scale}", "postgres", timeout=2 * PATIENCE)
    cluster.install(join_seconds=PATIENCE, failover_limit=None)
    cluster.add_poolers(example("clients.md#set-it-up"))
    pair_load.settle(cluster, "default")


def _play(cluster, watch, report, seconds):
    report.title(f"seconds without a commit, under pgbench with {pair_load.CLIENTS} clients")
    report.columns(["at minute", "database", "PgBouncer", "its errors", "no standby", "lost commits"])
    start = time.monotonic()
    for number, (name, step) in enumerate(STEPS):
        time.sleep(max(pair_outages.WARM_UP, start + (number + 0.5) * seconds / len(STEPS) - time.monotonic()))
        began = time.monotonic()
        step(cluster, cluster.primary(), cluster.standby())
        pair_load.settle(cluster, "default", PATIENCE)
        settled = time.monotonic()
        wait_for(lambda settled=settled: watch.commits[-1][0] > settled, "a commit through PgBouncer", 120)
        outcome, (pooled, errors) = cluster.outcome_since(began), watch.pooled_since(began)
        report.row(f"long_{number + 1}", name,
                   [("minute", (began - start) / 60, "min"), ("outage", outcome.pause, "s"), ("pooled", pooled, "s"), ("errors", errors, ""),
                    ("unprotected", watch.unprotected_since(began), "s"), ("lost", outcome.lost, "")], remark=" > ".join(outcome.primaries))
    time.sleep(max(0, start + seconds - time.monotonic()))


def _report_totals(cluster, watch, report, start):
    lost = cluster.outcome_since(start).lost
    acknowledged = {number for _, number in list(watch.commits)}
    with connect(cluster.primary()) as connection:
        cursor = connection.cursor()
        cursor.execute("select id from pooled")
        lost += len(acknowledged - {number for (number,) in cursor})
    report.title("the whole run")
    report.value("long_lost", "acknowledged commits that were lost", lost, "")
    report.value("long_unprotected", "time without a synchronous standby", watch.unprotected_since(start), "s")
    report.value("long_pooled", "commits through PgBouncer", len(acknowledged), "")
    report.value("long_pgbench", "transactions of pgbench", sql(cluster.primary(), "select count(*) from pgbench_history")[0][0], "")


def _report_resources(watch, report, start):
    span = (time.monotonic() - start) / PERIODS
    samples, processes = collections.defaultdict(list), collections.defaultdict(set)
    for moment, host, program, process, *usage in watch.resources:
        samples[host, program, min(PERIODS - 1, int((moment - start) / span))].append(usage)
        processes[host, program].add(process)
    for column, (key, title, unit) in enumerate((("memory", "resident megabytes", "MB"), ("descriptors", "open descriptors", ""))):
        report.title(f"{title}: the peak in the period up to each minute")
        report.columns([f"{(period + 1) * span / 60:.0f}" for period in range(PERIODS)])
        for host, program in sorted(processes):
            peaks = [max((usage[column] for usage in samples[host, program, period]), default=None) for period in range(PERIODS)]
            report.row(f"long_{key}_{host}_{program}", f"{host} {program}", [(period, peak, unit) for period, peak in enumerate(peaks)],
                       remark=f"processes: {len(processes[host, program])}")


def measure(cluster, report, gigabytes, seconds):
    _prepare(cluster, gigabytes)
    start = time.monotonic()
    with Watch(cluster) as watch:
        try:
            with pair_load.following_primary(cluster):
                _play(cluster, watch, report, seconds)
            _report_totals(cluster, watch, report, start)
        finally:
            _report_resources(watch, report, start)
            cluster.close()
