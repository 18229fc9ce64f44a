"""How long clients wait after a killed postmaster."""
import time

from bench import floor, phases
from lab.lab import wait_for
from lab.sql import Connection

SESSIONS = 10
PAGES = 300000   # of 8 kB: 2.3 GB
PATIENCE = 300   # seconds


def _one_kill(lab):
    """The longest gap, the lost writes, the time until all stream again, and the phases."""
    old = lab.primary()
    with lab.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 200, 30, "writers write")
        moment = old.kill_postmaster()
        wait_for(lambda: record.reigns()[-1].node != old.name, 60, "another host acknowledges")
        new = lab.wait_healthy(90)
        back = (time.monotonic_ns() - moment) / 1e6
    first = next(write for write in record.acknowledged(since=moment) if write.node != old.name)
    logs = {"old": phases.log_of(old), "new": phases.log_of(lab[first.node])}
    return (record.longest_gap(since=moment).seconds * 1e3, len(record.lost(new)), back,
            phases.times(phases.CRASH, logs, moment, first))


def kill_large(lab, report, arguments):
    """The kernel needs long to take apart sessions that have read gigabytes of shared buffers."""
    lab.build(data=3, witness=True, settings_={"failover_limit": "off", "synchronous": "0"},
              options={"log": phases.LOG, "postgres": {"shared_buffers": "3GB", "huge_pages": "off",
                                                       "max_parallel_workers_per_gather": 0}})
    for statement in ("create extension pg_prewarm", "create table large (n int, wide char(800)) with (fillfactor = 10)",
                      f"insert into large select n, '' from generate_series(1, {PAGES}) n", "checkpoint"):
        lab.primary().sql(statement, deadline=PATIENCE)
    runs = []
    for _ in range(arguments.runs):
        old = lab.primary()
        old.sql("select pg_prewarm('large')", deadline=PATIENCE)
        sessions = [Connection(old.local_dsn, PATIENCE) for _ in range(SESSIONS)]
        try:
            for session in sessions:
                session.execute("select count(*) from large", deadline=PATIENCE)
            runs.append(_one_kill(lab))
        finally:
            for session in sessions:
                session.close()
    gaps, _, _, ways = map(list, zip(*runs))
    report.title(f"kill_large: as kill, with {SESSIONS} sessions that have read 2.3 GB of shared buffers each")
    report.distribution("kill_large_gap", "longest gap between acknowledged writes", gaps)
    phases.table(report, "kill_large", ways, {})


def kill(lab, report, arguments):
    runs, floors = [], []
    for _ in range(arguments.runs):
        floors.append(floor.one_crash(lab))
        runs.append(_one_kill(lab))
    gaps, lost, back, ways = map(list, zip(*runs))
    floor.tell_crashes(report, floors)
    report.title("kill: SIGKILL of the primary's postmaster, a writer on every host")
    report.distribution("kill_gap", "longest gap between acknowledged writes", gaps)
    report.distribution("kill_lost", "acknowledged writes lost", lost, "writes")
    report.distribution("kill_back", "all standbys streaming again", back)
    phases.table(report, "kill", ways, phases.FLOOR)
