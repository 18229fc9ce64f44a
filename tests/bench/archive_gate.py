"""What a misbehaving archive adds to each kind of outage, and how fast a standby replays from a healthy one."""
import os
import statistics
import time

from bench import distance
from lab import bad_archive, sandbox
from lab.lab import Lab, build_directory, wait_for

EVENTS = (*distance.EVENTS, "cold_start")
TIMINGS = {"lease_duration": "2s", "heartbeat_interval": "400ms", "failover_limit": "off"}
SEGMENTS = 24


def _archive(lab, wrap=str):
    path = os.path.join(lab.dir, "archive")
    os.mkdir(path)
    sandbox.give(path)
    return {"archive_mode": "on", "restore_command": f"'{wrap(f'cp {path}/%f %p')}'",
            "archive_command": f"'cp %p {path}/%f.$$ && mv {path}/%f.$$ {path}/%f'"}


def _outages(lab, behave, behaviour):
    taken = {}
    for event in EVENTS:
        lab.wait_healthy(distance.PATIENCE).sql("select pg_switch_wal()")
        behave(behaviour)
        taken[event] = distance.outage(lab, event, 0.004)
        lab.wait_healthy(distance.PATIENCE)
        behave("")
    return taken


def bad_archives(report, _):
    report.title("bad_archive: seconds without writes, and beyond those of a cluster without an archive")
    report.columns([head for event in EVENTS for head in (event, "added")])
    for synchronous in (0, 1):
        mode = "sync" if synchronous else "async"
        with Lab("plain") as lab:
            distance.build(lab, synchronous, TIMINGS)
            floors = _outages(lab, str, "")
        with Lab("bad") as lab:
            commands = bad_archive.BadArchive(os.path.join(lab.dir, "fetch")).install()
            distance.build(lab, synchronous, TIMINGS, _archive(lab, commands.wrap))
            for behaviour in ("", *bad_archive.BEHAVIOURS):
                taken = _outages(lab, commands.behave, behaviour)
                cells = [cell for event in EVENTS
                         for cell in ((event, taken[event], "s"), (f"{event}_added", taken[event] - floors[event], "s"))]
                report.row(f"bad_archive_{behaviour or 'healthy'}_{mode}", behaviour or "healthy", cells, digits=2, remark=mode)


def _replay(lab):
    """Seconds from the start of a standby until it has restored the rows. Its daemon is down, so it cannot stream."""
    primary, standby = lab.data_hosts()
    standby.stop_daemon()
    standby.sql("alter system set primary_conninfo = ''")
    standby.stop_server()
    primary.sql(f"create table loaded as select n, md5(n::text) from generate_series(1, {SEGMENTS * 170000}) n", deadline=600)
    end, last = primary.sql("select at, pg_walfile_name(at) from pg_switch_wal() at")[0]
    wait_for(lambda: os.path.exists(os.path.join(lab.dir, "archive", last)), distance.PATIENCE, "it is archived")
    begun = time.monotonic()
    standby.start_server()
    wait_for(lambda: standby.value("select pg_last_wal_replay_lsn() >= %s", [end]), distance.PATIENCE, "it is replayed")
    return time.monotonic() - begun


def replay(report, arguments):
    own = build_directory()
    taken = {own: [], arguments.against: []}
    for build in distance.builds_in_turn(arguments):
        with Lab("replay") as lab:
            distance.build(lab, 0, TIMINGS, {**_archive(lab), "max_wal_size": "'2GB'"})
            taken[build].append(_replay(lab))
    report.title(f"archive_replay: median seconds for about {SEGMENTS} segments, beside {arguments.against}")
    ours, theirs = (statistics.median(taken[build]) for build in (own, arguments.against))
    report.columns(["this build", "other build", "speed"])
    report.row("archive_replay", "cp", [("own", ours, "s"), ("other", theirs, "s"), ("speed", theirs / ours, "")], digits=2)
