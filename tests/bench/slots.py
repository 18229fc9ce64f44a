"""What 100 logical slots add to an idle daemon and to a switchover. The floor is the same cluster without them."""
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


def hundred(lab, report, arguments):
    floor_gaps = [switchover._one(lab)["gap"] for _ in range(arguments.runs)]
    floor_cpu = _cpu(lab, arguments.seconds)
    primary = lab.primary()
    primary.sql(f"select pg_create_logical_replication_slot('s' || n, 'pgoutput') from generate_series(1, {COUNT}) n", deadline=120)

    def advance():
        lab.primary().sql("select pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) from pg_replication_slots "
                          "where slot_type = 'logical'", deadline=120)
    consumers.wait_for(lambda: advance() or set(consumers.copies(primary).values()) <= {"ready", "restart_required"}, 120, "copies")
    for host in lab.data_hosts():
        if "restart_required" in (state for (_, node), state in consumers.copies(primary).items() if node == host.name):
            host.replctl("node", "service", "--action", "restart", limit=90)
    consumers.wait_for_copies(primary, "ready")
    cpu = _cpu(lab, arguments.seconds)
    gaps = [switchover._one(lab)["gap"] for _ in range(arguments.runs)]
    report.title(f"{COUNT} logical slots")
    for label, share in cpu.items():
        report.value(f"slots_cpu_floor_{label}", f"{label}: idle CPU without slots", floor_cpu[label], "% of a core")
        report.value(f"slots_cpu_{label}", f"{label}: added by the slots", share - floor_cpu[label], "% of a core")
    report.heads()
    report.beside("slots_gap", "gap in a switchover", gaps, floor_gaps)
