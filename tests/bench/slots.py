"""What 100 logical slots add to an idle daemon and to a switchover, and how soon a consumer resumes.

The floors are the same cluster without slots, and a reconnect without a promotion.
"""
import os
import time

from bench import cost, phases, switchover
from lab import consumers

COUNT = 100
OPTIONS = {"log": phases.LOG, "postgres": {**consumers.SERVER, "max_replication_slots": str(COUNT + 10)}}


def _cpu(lab, seconds):
    primary = lab.primary()
    hosts = {"primary": primary, "standby": next(host for host in lab.data_hosts() if host is not primary)}
    before = {label: cost._ticks(host.daemon.pid) for label, host in hosts.items()}
    time.sleep(seconds)
    return {label: (cost._ticks(host.daemon.pid) - before[label]) / os.sysconf("SC_CLK_TCK") / seconds * 100
            for label, host in hosts.items()}


def _resume(lab):
    """Milliseconds from the start of pg_recvlogical until it has a row that was committed before."""
    number = lab.primary().value("insert into items select count(*) from items returning id")
    begun = time.monotonic()
    with consumers.Decoder(lab["w"], consumers.primary_of(lab.data_hosts()), "s1") as decoder:
        consumers.wait_for(lambda: number in decoder.items(), 60, "the row arrives")
        return (time.monotonic() - begun) * 1000


def hundred(lab, report, arguments):
    floor_gaps = [switchover._one(lab)["gap"] for _ in range(arguments.runs)]
    floor_cpu = _cpu(lab, arguments.seconds)
    primary = lab.primary()
    primary.sql(consumers.TABLE)
    primary.sql(f"select pg_create_logical_replication_slot('s' || n, 'test_decoding') from generate_series(1, {COUNT}) n",
                deadline=120)

    def advance():
        lab.primary().sql("select pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) from pg_replication_slots "
                          "where slot_type = 'logical'", deadline=120)
    consumers.wait_for(lambda: advance() or set(consumers.copies(primary).values()) <= {"ready", "restart_required"}, 120, "copies")
    for host in lab.data_hosts():
        if "restart_required" in (state for (_, node), state in consumers.copies(primary).items() if node == host.name):
            host.replctl("node", "service", "--action", "restart", limit=90)
    consumers.wait_for_copies(primary, "ready")
    cpu = _cpu(lab, arguments.seconds)
    gaps, resumes, floor_resumes = [], [], []
    for _ in range(arguments.runs):
        floor_resumes.append(_resume(lab))
        gaps.append(switchover._one(lab)["gap"])
        resumes.append(_resume(lab))
    report.title(f"{COUNT} logical slots")
    for label, share in cpu.items():
        report.value(f"slots_cpu_floor_{label}", f"{label}: idle CPU without slots", floor_cpu[label], "% of a core")
        report.value(f"slots_cpu_{label}", f"{label}: added by the slots", share - floor_cpu[label], "% of a core")
    report.heads()
    report.beside("slots_gap", "gap in a switchover", gaps, floor_gaps)
    report.beside("slots_resume", "consumer resumes", resumes, floor_resumes)
