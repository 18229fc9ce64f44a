"""A crash, a lost host and a switchover: on long links and slow disks beside their floors, and on a local network beside another build."""
import itertools
import os
import shutil
import statistics
import time

from bench import floor
from lab import backups, sandbox, slow_disk, slow_link
from lab.lab import Lab, build_directory, wait_for
from lab.network import Skipped

LEASE = 6.0
EVENTS = ("crash", "switchover", "lost_host")
# Name: round trip, packet loss, and seconds per fsync on the deciding voter.
CONDITIONS = {f"{ms}ms{'_loss' if loss else ''}": (ms / 1e3, loss, 0) for ms in (1, 80, 320) for loss in (0, 0.01)}
CONDITIONS["slow_disk"] = (0.001, 0, 0.5)
SETUPS = ("no_archive", "cp_sync", "pgbackrest")   # of side_by_side
PATIENCE = 300


def _first_commit(lab, hosts):
    while not (found := lab.primaries(hosts)):
        time.sleep(0.01)
    found[0].sql("select pg_current_xact_id(), pg_logical_emit_message(true, 'lab', '')", deadline=PATIENCE)


def outage(lab, event, pace):
    """Seconds between two acknowledged writes. The primary alternates between n1 and n2."""
    old = lab.wait_healthy(PATIENCE)
    wait_for(lambda: old.replctl("cluster", "whatif", "--lose", old.name, form="json", check=False).json["rows"][0]["verdict"] == "automatic"
             and lab.show(old)["quorum"]["reached"] == 3, PATIENCE, "a failover is possible")
    with lab.writers(pace=pace) as record:
        wait_for(lambda: len(record.acknowledged()) > 5, PATIENCE, "writes")
        time.sleep(1)   # the last event is over
        moment = time.monotonic_ns()
        if event == "switchover":
            lab["n2" if old.name == "n1" else "n1"].replctl("standby", "switchover", limit=PATIENCE)
        elif event == "crash":
            old.kill_postmaster()
        elif event == "lost_host":
            old.power_off()
        else:
            lab.each(lambda host: host.power_off(), lab.hosts.values())
            for host in lab.hosts.values():
                host.start_daemon()
        wait_for(lambda: record.acknowledged()[-1].timeline > record.acknowledged()[0].timeline, PATIENCE, "writes on a new timeline")
    if event == "lost_host":
        lab.start_daemon(old)
    return record.longest_gap(since=moment).seconds


def _plain_servers(lab, first_number, synchronous):
    """A primary and two standbys without repld."""
    server = {**floor.RETRY, "wal_keep_size": "'128MB'", "synchronous_standby_names": "'ANY 1 (*)'" if synchronous else "''"}
    hosts = [lab.add(f"p{number}", number, postgres=server) for number in range(first_number, first_number + 3)]
    hosts[0].initdb()
    for host in hosts:
        if host is not hosts[0]:
            host.pg("pg_basebackup", "-d", hosts[0].dsn, "-D", host.data, "-R", "-c", "fast", "--no-sync")
        host.start_server()
    wait_for(lambda: all(lab.streaming(host, hosts[0]) for host in hosts[1:]), PATIENCE, "both stream")
    return hosts


def _by_hand(lab, hosts, synchronous, planned):
    old, new, other = hosts
    begin = time.monotonic()
    if planned:
        old.stop_server()
    else:
        old.kill_postmaster()
    new.pg("pg_ctl", "promote", "-D", new.data, "-W", "-s")
    if synchronous:
        other.sql(f"alter system set primary_conninfo = '{new.dsn}'", deadline=PATIENCE)
        other.sql("select pg_reload_conf()")
    _first_commit(lab, [new])
    return time.monotonic() - begin


def _floors(synchronous, round_trip, loss, fsync):
    with Lab("floor") as lab:
        slow_disk.install(lab)
        groups = [_plain_servers(lab, number, synchronous) for number in (10, 20)]
        slow_link.set_distance(lab, round_trip, loss)
        for hosts in groups:
            slow_disk.slow_fsync(hosts[2], fsync * synchronous)
        crash, switchover = (_by_hand(lab, hosts, synchronous, planned) for planned, hosts in enumerate(groups))
    return {"crash": crash, "switchover": switchover, "lost_host": LEASE + crash}


def build(lab, synchronous, values, server=None):
    """The third voter is a witness, or in synchronous mode a standby with priority 0. Returns it."""
    lab.build(data=2 + synchronous, witness=not synchronous, options={"postgres": server or {}},
              settings_={"failover_limit": "off", "synchronous": str(synchronous), **values})
    if synchronous:
        lab["n1"].replctl("node", "set", "n3", "priority=0")
    return lab["n3" if synchronous else "w"]


def distance(report, arguments):
    report.title("distance: seconds without writes")
    report.columns([head for event in EVENTS for head in (event, "floor", "ratio")])
    for name, synchronous in itertools.product(arguments.condition or CONDITIONS, (0, 1)):
        round_trip, loss, fsync = CONDITIONS[name]
        floors, cells = _floors(synchronous, round_trip, loss, fsync), []
        with Lab("distance") as lab:
            slow_disk.install(lab)
            slow_disk.slow_fsync(build(lab, synchronous, {}), fsync)
            slow_link.set_distance(lab, round_trip, loss)
            time.sleep(5)   # the distance is not news
            for event in EVENTS:
                seconds = outage(lab, event, 0.02)
                cells += [(event, seconds, "s"), (f"{event}_floor", floors[event], "s"), (f"{event}_ratio", seconds / floors[event], "")]
        mode = "sync" if synchronous else "async"
        report.row(f"distance_{name}_{mode}", name, cells, digits=2, remark=mode)


def _archiving(lab, setup):
    values = {"lease_duration": "2s", "heartbeat_interval": "400ms", "failover_limit": "off"}
    if setup == "pgbackrest":
        tool = backups.pgbackrest_cluster(lab, values)
        for host in lab.data_hosts():
            host.sql("alter system set restore_command = %s", (" ".join(tool(host)) + " archive-get %f %p",))
            host.sql("select pg_reload_conf()")
    elif setup == "cp_sync":
        archive = os.path.join(lab.dir, "archive")
        os.mkdir(archive)
        sandbox.give(archive)
        build(lab, 1, values, {"archive_mode": "on", "restore_command": f"'cp {archive}/%f %p'",
                                "archive_command": f"'cp %p {archive}/%f.$$ && mv {archive}/%f.$$ {archive}/%f'"})
    else:
        build(lab, 0, values)
    lab["n1"].sql("select pg_switch_wal()")


def builds_in_turn(arguments):
    """Two clusters of one build can differ by a quarter, so each sample has its own cluster. The builds take turns as A B B A."""
    if not arguments.against:
        raise Skipped("--against names no other build")
    own = build_directory()
    for each in ((own, arguments.against, arguments.against, own) * arguments.runs)[:2 * arguments.runs]:
        os.environ["REPLD_BUILD"] = each
        shutil.rmtree(os.path.join(sandbox.directory(), "bin"), ignore_errors=True)   # the copies of the other build
        yield each
    os.environ["REPLD_BUILD"] = own
    shutil.rmtree(os.path.join(sandbox.directory(), "bin"), ignore_errors=True)


def side_by_side(report, arguments):
    own, events = build_directory(), (*EVENTS, "cold_start")
    report.title(f"side_by_side: median ms without writes, beside {arguments.against}")
    report.columns([head for event in events for head in (event, "other build", "ratio")])
    for setup in arguments.setup or SETUPS:
        taken = {(each, event): [] for each in (own, arguments.against) for event in events}
        for each in builds_in_turn(arguments):
            with Lab("side") as lab:
                _archiving(lab, setup)
                for event in events:
                    taken[each, event].append(outage(lab, event, 0.004) * 1e3)
        cells = []
        for event in events:
            ours, theirs = (statistics.median(taken[each, event]) for each in (own, arguments.against))
            cells += [(event, ours, "ms"), (f"{event}_other", theirs, "ms"), (f"{event}_ratio", ours / theirs, "")]
        report.row(f"side_by_side_{setup}", setup, cells, digits=2)
