"""What a commit costs in both modes, beside two hosts without repld that replicate in the same way."""
import collections
import re
import statistics

from bench import pair_load
from booted import wait_for
from cluster import CONFIG, DATA, PG, UNIT, in_parallel, sql
from images import run

SECONDS = 8


def _plain_pair(site):
    """With the parameters that `replctl setup` changes, and a slot. Returns the primary."""
    primary, standby = site.add("p1", 31), site.add("p2", 32)
    in_parallel([primary, standby], lambda host: host.boot().run(f"""pg_createcluster {PG} main -- --no-sync
        printf "listen_addresses = '*'\\nwal_log_hints = on\\n" > {CONFIG}/conf.d/plain.conf
        sed -i '1i host all,replication postgres 10.0.0.0/24 trust' {CONFIG}/pg_hba.conf; systemctl daemon-reload"""))
    primary.run(f"systemctl start {UNIT}")
    standby.run(f"rm -r {DATA}; pg_basebackup -d 'host={primary.ip} application_name=p2' -D {DATA} -R -C -S p2 -c fast", user="postgres")
    standby.run(f"systemctl start {UNIT}")
    return primary


def _enter_plain(primary, mode):
    synchronous, state = pair_load.MODES[mode]
    sql(primary, f"alter system set synchronous_standby_names = '{'ANY 1 (p2)' if synchronous else ''}'")
    sql(primary, "select pg_reload_conf()")
    wait_for(lambda: sql(primary, "select sync_state from pg_stat_replication") == [(state,)], f"plain PostgreSQL in {mode} mode")
    return primary


def _sample(primary):
    """Transactions a second, and their mean latency in milliseconds."""
    sql(primary, "checkpoint")
    out = run(*pair_load.workload(primary, SECONDS))
    wait_for(lambda: sql(primary, "select pg_current_wal_lsn() - replay_lsn < 1e5 from pg_stat_replication") == [(True,)], "replay")
    return [float(re.search(rf"^{name} = ([0-9.]+)", out, re.MULTILINE)[1]) for name in ("tps", "latency average")]


def measure(site, cluster, report, runs):
    plain = _plain_pair(site)
    for primary in (plain, cluster.primary()):
        pair_load.fill(primary)
    samples = collections.defaultdict(list)
    for _ in range(runs):
        for mode in pair_load.MODES:
            samples[mode, "repld"].append(_sample(pair_load.enter(cluster, mode)))
            samples[mode, "plain"].append(_sample(_enter_plain(plain, mode)))
    report.title(f"pgbench, {pair_load.CLIENTS} clients, scale {pair_load.SCALE}, {SECONDS} s a run, medians")
    report.columns(["tps", "plain tps", "ratio", "latency, ms", "plain, ms"])
    medians = {key: [statistics.median(column) for column in zip(*values)] for key, values in samples.items()}
    for mode in pair_load.MODES:
        (rate, latency), (plain_rate, plain_latency) = medians[mode, "repld"], medians[mode, "plain"]
        report.row(f"pair_{mode}", mode, [("tps", rate, "tps"), ("plain_tps", plain_rate, "tps"), ("ratio", rate / plain_rate, ""),
                                          ("latency", latency, "ms"), ("plain_latency", plain_latency, "ms")], digits=2)
    for who in ("repld", "plain"):
        report.value(f"pair_{who}_mode_ratio", f"{who}: synchronous tps / asynchronous tps",
                     medians["default", who][0] / medians["asynchronous", who][0], "")
