"""How long clients wait after a killed postmaster."""
import time

from bench import floor, phases
from lab.lab import wait_for


def kill(lab, report, arguments):
    gaps, lost, back, ways, floors = [], [], [], [], []
    for _ in range(arguments.runs):
        floors.append(floor.one_crash(lab))
        old = lab.primary()
        with lab.writers() as record:
            wait_for(lambda: len(record.acknowledged()) > 200, 30, "writers write")
            moment = old.kill_postmaster()
            wait_for(lambda: record.reigns()[-1].node != old.name, 60, "another host acknowledges")
            new = lab.wait_healthy(90)
            back.append((time.monotonic_ns() - moment) / 1e6)
        gaps.append(record.longest_gap(since=moment).seconds * 1e3)
        lost.append(len(record.lost(new)))
        first = next(write for write in record.acknowledged(since=moment) if write.node != old.name)
        logs = {"old": phases.log_of(old), "new": phases.log_of(lab[first.node])}
        ways.append(phases.times(phases.CRASH, logs, moment, first))
    floor.tell_crashes(report, floors)
    report.title("kill: SIGKILL of the primary's postmaster, a writer on every host")
    report.distribution("kill_gap", "longest gap between acknowledged writes", gaps)
    report.distribution("kill_lost", "acknowledged writes lost", lost, "writes")
    report.distribution("kill_back", "all standbys streaming again", back)
    phases.table(report, "kill", ways, phases.FLOOR)
