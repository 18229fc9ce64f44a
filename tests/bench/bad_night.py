"""Failovers and switchovers with slow disks and absent nodes. Each runs once, beside its floor."""
import contextlib
import os
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor

from bench import floor
from lab import processes, settings, slow_disk, versions
from lab.lab import Lab, wait_for
from lab.network import Skipped
from lab.sql import Connection, TimedOut

LEASE = 6.0
DEGRADE_DELAY = 5.0
SETTINGS = {"failover_limit": "off", "synchronous": 0}
# Seconds of work for a slow disk.
LONG_REPLAY = 70
BACKLOG = 15
SLOW_STOP = 12
LONG_RECOVERY = 8
LAG_MEGABYTES = 96
# Shorter than in the field, to keep these situations short.
SLOW_START = 4
RECOVERY_LIMIT = 4
SHORT_DEGRADE_DELAY = 3
# Of the writers. At their usual pace a slow disk would never catch up.
PACE = 0.01
PLAIN_HOST = 250


def _tell(report, name, label, seconds, least, target):
    cells = [("seconds", seconds, "s"), ("floor", least, "s"), ("ratio", seconds / least, ""), ("target", target, "s")]
    report.row(f"bad_night_{name}", name, cells, digits=2, remark=label + ("" if seconds <= target else "   MISSED"))


def _writing(record, host):
    moment = time.monotonic_ns()
    wait_for(lambda: len(record.acknowledged(host.name, since=moment)) > 50, 60, f"{host.name} acknowledges writes")


def _roles(lab):
    """The standby that a failover prefers comes first."""
    primary = lab.wait_healthy(90)
    return primary, *(host for host in lab.data_hosts() if host is not primary)


def _plain_standby(lab, primary):
    """One that repld does not know."""
    number = sum(name.startswith("plain") for name in os.listdir(lab.dir))
    host = lab.add(f"plain{number}", PLAIN_HOST + number)
    del lab.hosts[host.name]
    host.pg("pg_basebackup", "-d", primary.dsn, "-D", host.data, "-R", "-c", "fast", "-X", "stream")
    host.pg("pg_ctl", "start", "-D", host.data, "-w", "-s", "-l", f"{host.dir}/log/start.log", "-o",
            "-c wal_retrieve_retry_interval=20ms")
    return host


def _promote_by_hand(host):
    """Seconds until it is writable."""
    begin = time.monotonic()
    host.pg("pg_ctl", "promote", "-D", host.data, "-W", "-s")
    wait_for(lambda: not host.value("select pg_is_in_recovery()"), 3 * LONG_REPLAY, "the plain standby is promoted")
    return time.monotonic() - begin


def _switch_off(lab, host, primary):
    host.power_off()
    wait_for(lambda: not next(n for n in lab.show(primary)["nodes"] if n["name"] == host.name)["reachable"], 30,
             "it is known to be down")


def _lose_host(lab, slow, seconds, plain_is_slow):
    """(the outage, the promotion of a plain standby that begins at the moment of the loss)"""
    primary, *standbys = _roles(lab)
    plain = _plain_standby(lab, primary)
    try:
        with lab.writers(pace=PACE) as record:
            slow_disk.make_backlog(primary, standbys[:slow] + [plain] * plain_is_slow, seconds)
            time.sleep(2)   # the backlog is not news
            moment = time.monotonic_ns()
            primary.power_off()
            with ThreadPoolExecutor(1) as pool:
                by_hand = pool.submit(_promote_by_hand, plain)
                wait_for(lambda: record.reigns()[-1].node != primary.name, 8 * seconds, "another host acknowledges")
    finally:
        plain.close()
    slow_disk.restore(lab)
    lab.start_daemon(primary)
    return record.longest_gap(since=moment).seconds, by_hand.result()


def _switchover(lab, primary, target, prepare):
    """(the outage, the time of the command)"""
    with lab.writers(pace=PACE) as record:
        _writing(record, primary)
        prepare()
        moment = time.monotonic_ns()
        done = target.replctl("standby", "switchover", limit=300)
        _writing(record, target)
    slow_disk.restore(lab)
    return record.longest_gap(since=moment).seconds, done.seconds


def long_replay(lab, report):
    outage, replay = _lose_host(lab, 2, LONG_REPLAY, True)
    _tell(report, "long_replay", f"a host is lost; every standby needs {replay:.0f} s to replay", outage, replay,
          LEASE + 1.15 * replay)


def ready_standby(lab, report):
    outage, promotion = _lose_host(lab, 1, 50, False)
    _tell(report, "ready_standby", "a host is lost; the preferred standby is 50 s behind in replay", outage, promotion,
          LEASE + 1)


def backlog(lab, report):
    primary, target, _ = _roles(lab)
    outage, _ = _switchover(lab, primary, target, lambda: slow_disk.make_backlog(primary, [target], BACKLOG))
    way = floor.one_by_hand(lab)
    _tell(report, "backlog", f"a switchover to a standby that is {BACKLOG} s behind in replay", outage,
          (way.first - way.begin) / 1e9, 1)


def slow_stop(lab, report):
    primary, target, _ = _roles(lab)
    outage, _ = _switchover(lab, primary, target, lambda: slow_disk.make_shutdown_slow(primary, SLOW_STOP))
    checkpoint = float(re.findall(r"checkpoint starting: shutdown.*?checkpoint complete.*?total=([0-9.]+) s",
                                  primary.server_log_text(), re.DOTALL)[-1])
    _tell(report, "slow_stop", "a switchover with a slow shutdown checkpoint", outage, checkpoint, 1.2 * checkpoint)


def node_away(lab, report):
    """Commands, not outages. It leaves the cluster without a majority."""
    primary, target, away = _roles(lab)
    whole = target.replctl("standby", "switchover", limit=300).seconds
    primary, target = target, primary
    lab.wait_healthy(90)
    _switch_off(lab, away, primary)
    took = target.replctl("standby", "switchover", limit=300).seconds
    _tell(report, "node_away", "the command for a switchover while a third host is down", took, whole, whole + 1)
    for host in (target, lab["w"]):
        host.power_off()
    wait_for(lambda: lab.show(primary)["leader"] is None, 30, "the lease has run out")
    shown = primary.replctl("cluster", "show", check=False).seconds
    took = primary.replctl("standby", "promote", check=False, limit=300).seconds
    _tell(report, "no_majority", "the refusal of standby promote without a majority", took, shown, shown + 1)


def _start_takes(host, seconds):
    settings.write_file(f"{host.dir}/start", f"#!/bin/sh\nsleep {seconds}\n"
                        f"exec {host.lab.bin_dir}/pg_ctl start -D {host.data} -w -s -l {host.dir}/log/start.log\n", 0o755)


def witness_down(lab, report):
    """The old primary's vote is needed, and its server is slow to come back."""
    for host in lab.data_hosts():
        _start_takes(host, SLOW_START)
    primary, target = _roles(lab)
    with_witness, _ = _switchover(lab, primary, target, lambda: None)
    primary, target = _roles(lab)
    _switch_off(lab, lab["w"], primary)
    outage, _ = _switchover(lab, primary, target, lambda: None)
    _tell(report, "witness_down", f"a switchover of a pair without its witness; a start takes {SLOW_START} s", outage,
          with_witness, 0.5)


def _crash_far_ahead(lab, limit):
    """The outage after the crash of a backend, while the standby lacks more WAL than max_lag allows."""
    primary, standby = _roles(lab)
    primary.replctl("cluster", "settings", "recovery_limit", limit)
    with lab.writers(pace=PACE) as record:
        lab.network.cut_port(primary.name, standby.name, primary.port)
        # More than a failover fetches from a dead primary. Recovery begins after it.
        primary.sql("select count(pg_logical_emit_message(true, 'lab', repeat('x', 1 << 20))) from generate_series(1, %s)",
                    (LAG_MEGABYTES,), deadline=60)
        primary.sql("checkpoint", deadline=60)
        slow_disk.write_wal(primary, LONG_RECOVERY)
        time.sleep(2)   # the lag is not news
        slow_disk.slow_down(primary, "read")
        backend = primary.value("select pid from pg_stat_activity where backend_type = 'walwriter'")
        moment = time.monotonic_ns()
        processes.send(backend, signal.SIGKILL)
        wait_for(lambda: record.acknowledged(since=moment + 10**9), 20 * LONG_RECOVERY, "writes are acknowledged again")
    slow_disk.restore(lab)
    lab.network.heal()
    return record.longest_gap(since=moment).seconds


def long_recovery(lab, report):
    recovery = _crash_far_ahead(lab, "off")
    outage = _crash_far_ahead(lab, f"{RECOVERY_LIMIT}s")
    _tell(report, "long_recovery", f"crash recovery exceeds recovery_limit ({RECOVERY_LIMIT} s), and no standby may take over",
          outage, recovery, 1.15 * recovery)


def _synchronous_roles(lab):
    primary, standby = _roles(lab)
    wait_for(lambda: primary.value("select count(*) from pg_stat_replication where sync_state <> 'async'") == 1, 60,
             "the standby is synchronous")
    return primary, standby


def _without_standby(lab, event):
    """(the outage, the longest gap before the event)"""
    primary, standby = _synchronous_roles(lab)
    with lab.writers([primary]) as record:
        _writing(record, primary)
        time.sleep(1)
        moment = time.monotonic_ns()
        usual = record.longest_gap().seconds
        event(standby)
        wait_for(lambda: primary.value("select count(*) from pg_stat_replication where sync_state <> 'async'") == 0, 60,
                 "the standby is not synchronous any more")
        _writing(record, primary)
    return record.longest_gap(since=moment).seconds, usual


def silent_standby(lab, report):
    outage, _ = _without_standby(lab, lambda standby: lab.network.cut(standby.name, "drop"))
    lab.network.heal()
    _tell(report, "silent_standby", "the only synchronous standby goes silent", outage, DEGRADE_DELAY, DEGRADE_DELAY + 0.5)


def standby_ends(lab, report):
    outage, usual = _without_standby(lab, lambda standby: standby.stop_daemon(signal.SIGPWR, limit=90))
    _tell(report, "standby_ends", "that standby's host shuts down", outage, usual, 0.5)


def apply_stuck(lab, report):
    """A query on the standby holds a lock that replay needs. The standby still flushes."""
    primary, standby = _synchronous_roles(lab)
    primary.sql("create table reported (n int); create table written (n int)")
    patience = 4 * SHORT_DEGRADE_DELAY
    with contextlib.closing(Connection(standby.local_dsn)) as query:
        query.execute("begin; select * from reported")
        primary.sql("set synchronous_commit = local; truncate reported")
        begin = time.monotonic()
        with contextlib.suppress(TimedOut):
            primary.sql("insert into written values (1)", deadline=patience)
        waited = time.monotonic() - begin
    silent, _ = _without_standby(lab, lambda standby: lab.network.cut(standby.name, "drop"))
    _tell(report, "apply_stuck", f"remote_apply, and replay is blocked on the only standby; degrade_delay is {SHORT_DEGRADE_DELAY} s"
          + ("; the commit was still waiting" if waited >= patience else ""), waited, silent, SHORT_DEGRADE_DELAY + 0.5)


def summarizer(lab, report):
    """The summarizer sleeps longest after a quiet time, so the writers begin just before the crash."""
    outages = {}
    for setting in ("off", "on"):
        for host in lab.data_hosts():
            host.sql(f"alter system set summarize_wal = {setting}")
            host.sql("select pg_reload_conf()")
        lab.wait_healthy(90)
        time.sleep(4)
        with lab.writers() as record:
            _, _, moment = lab.crash_primary(record)
        outages[setting] = record.longest_gap(since=moment).seconds
    _tell(report, "summarizer", "a crash with summarize_wal and archiving", outages["on"], outages["off"],
          outages["off"] + 0.1)


def _slow_cluster(lab):
    slow_disk.install(lab)
    lab.build(data=3, witness=True, settings_=SETTINGS, options={"postgres": slow_disk.SERVER})


def _synchronous_pair(lab):
    lab.build(data=2, witness=True, settings_=dict(SETTINGS, synchronous=1))


def _remote_apply_pair(lab):
    lab.build(data=2, witness=True, settings_=dict(SETTINGS, synchronous=1, degrade_delay=f"{SHORT_DEGRADE_DELAY}s"),
              options={"postgres": {"synchronous_commit": "remote_apply", "max_standby_streaming_delay": -1}})


def _lagging_pair(lab):
    slow_disk.install(lab)
    lab.build(data=2, witness=True, settings_=SETTINGS, options={"postgres": {**slow_disk.SERVER, **floor.RETRY}})


def _service_pair(lab):
    for number in (1, 2):
        host = lab.add(f"n{number}", number)
        _start_takes(host, 0)
        host.options["yaml"] = settings.repld_text(host).replace(
            "postgres:\n", f"postgres:\n  service: {{start: {host.dir}/start}}\n", 1)
        settings.write_repld(host)
    lab.add("w", 9, role="witness")
    lab.start(SETTINGS)


def _archiving_pair(lab):
    lab.bin_dir = versions.programs(least=17)[1]
    lab.build(data=2, witness=True, settings_=SETTINGS,
              options={"postgres": {"archive_mode": "on", "archive_command": "'true'"}})


CLUSTERS = ((_slow_cluster, (long_replay, ready_standby, backlog, slow_stop, node_away)),
            (_synchronous_pair, (silent_standby, standby_ends)),
            (_service_pair, (witness_down,)),
            (_lagging_pair, (long_recovery,)),
            (_remote_apply_pair, (apply_stuck,)),
            (_archiving_pair, (summarizer,)))
SITUATIONS = [situation.__name__ for _, situations in CLUSTERS for situation in situations]


def run(report, arguments):
    report.title("bad_night: seconds without writes, with synchronous 0 and the default timings unless a row says otherwise")
    report.columns(["repld", "floor", "repld/floor", "target"])
    for build, situations in CLUSTERS:
        wanted = [each for each in situations if each.__name__ in (arguments.situation or SITUATIONS)]
        if not wanted:
            continue
        with Lab(build.__name__.strip("_")[:4]) as lab:
            try:
                if not lab.network.can_cut:
                    raise Skipped("it needs network namespaces")
                build(lab)
                for situation in wanted:
                    situation(lab, report)
            except Skipped as reason:
                report.skipped("bad_night" + build.__name__, str(reason))
