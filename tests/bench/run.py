#!/usr/bin/python3
"""Measures delays that users feel, and prints distributions: tests/bench/run.py [names] [--runs N] [--json FILE]

    bad_night   slow disks, replay backlogs and absent nodes, each beside its floor and its target; five minutes
    distance   a crash, a switchover and a lost host on long or lossy links and with a slow disk; twenty minutes
    side_by_side   the same three and a cold start on a local network, with and without an archive, beside the build in --against
    bad_archive   what each misbehaviour of restore_command adds to those four
    archive_replay   the speed of replay from the archive, beside the build in --against
    floor   plain PostgreSQL, two servers, no repld: SIGKILL, then pg_ctl promote to the first write
    kill    failover after SIGKILL of the postmaster, and where its time goes
    kill_large   the same with gigabytes of shared buffers in use; needs 10 GB of memory and of disk
    cut     failover after the primary's host is cut off, lease_duration 1 s, 2 s and 6 s, link down and silent loss
    fence   the primary's daemon is killed and stays dead: how long its server lives
    reactions   gaps when a standby fails or a host shuts down; fencing a standby promoted by hand; hooks; health checks
    sync    pgbench in synchronous mode beside the same names set by hand
    subscription   how fast the cluster applies a backlog as a subscriber, with synchronous_commit raised and declined
    by_hand   as floor, for a switchover: a fast stop, then pg_ctl promote to the first write
    switchover, pgbench   a planned switchover, with one writer alone and under pgbench
    pooler  the same through PgBouncer, by repld and by hand: longest latency, failed transactions
    proxy   the same through HAProxy and PgBouncer; for every fourth run also a killed primary
    clients the outage as five drivers and their pools see it, on each route, in the default mode and with synchronous 0; ten minutes
    show    replctl cluster show, everything up and one host cut off
    idle    the cost of a data node's daemon when nothing happens
    slots   what 100 logical slots add to an idle daemon and to a switchover; how soon a consumer resumes
    witness one process as the witness of --clusters clusters: its cost, and a failover of all of them at once
    growth  idling, `cluster show`, `doctor` and a failover at 3, 10 and 30 data nodes, and with 10 times the tables
    lost    how long saving 10,000 and 100,000 lost rows delays a rejoin, in a database of --megabytes
    rewind_files, rewind_wal   a rejoin with 200,000 files, and after 400 MB of diverged WAL, beside one by hand
    repair  `standby clone --in-place` beside a delta restore by hand, with --megabytes of data
    major_upgrade   how long nobody can write during `cluster upgrade`, beside pg_upgrade alone on the same data

pair.py compares the default mode with synchronous 0 on booted hosts.
No name: all of them. Nothing here fails for being slow; a measure that this machine cannot take says so.
"""
import argparse
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from bench import (  # noqa: E402
    archive_gate, bad_night, clients, cost, distance, failover, fencing, floor, growth, latency, lost, major, phases, poolers, reactions,
    repair, rewind, slots, subscription, switchover, synchronous, witness)
from bench.report import Report  # noqa: E402
from lab import sandbox  # noqa: E402
from lab.lab import Lab, find_program  # noqa: E402
from lab.network import Skipped  # noqa: E402

# Each builds several labs.
WITH_OWN_LABS = {"distance": distance.distance, "side_by_side": distance.side_by_side, "bad_archive": archive_gate.bad_archives,
                 "archive_replay": archive_gate.replay, "clients": clients.outages, "subscription": subscription.cost}
MEASURES = {"floor": floor.crash, "by_hand": floor.by_hand, "kill": failover.kill, "cut": None, "fence": fencing.fence,
            "kill_large": failover.kill_large, "sync": synchronous.overhead, "reactions": reactions.measure,
            "switchover": switchover.idle, "pgbench": switchover.loaded, "pooler": poolers.switchover,
            "proxy": poolers.behind_haproxy,
            "show": latency.show, "idle": cost.idle, "witness": witness.many, "growth": growth.growth,
            "major_upgrade": major.upgrade, "slots": slots.hundred, "lost": lost.delay, "repair": repair.in_place,
            "rewind_files": rewind.many_files, "rewind_wal": rewind.much_wal, "bad_night": None, **dict.fromkeys(WITH_OWN_LABS)}
# They make their own servers.
WITHOUT_CLUSTER = {"floor", "by_hand", "kill_large", "witness", "growth", "major_upgrade", "lost", "repair",
                   "rewind_files", "rewind_wal"}
# These measure their floor themselves, in turn with each run: a machine's speed changes from minute to minute.
FLOORS = {"kill": "floor", "switchover": "by_hand"}
SETTINGS = fencing.settings("2s")
SHORT = {"kill", "fence", "reactions", "sync", "switchover", "pgbench", "pooler", "proxy", "show"}


def groups(names):
    """Measures that share a cluster: (name of the lab, settings, measures by name). Idle cost is told at default settings,
    everything else where waiting is short."""
    short = [name for name in names if name in SHORT]
    if short:
        yield "short", SETTINGS, {name: MEASURES[name] for name in short}
    if "cut" in names:
        for lease in fencing.LEASES:
            yield (f"cut{lease}", fencing.settings(lease),
                   {f"cut_{lease}_{how}": fencing.cut(lease, how) for how in ("link", "drop")})
    if "idle" in names:
        yield "idle", {}, {"idle": cost.idle}
    if "slots" in names:
        yield "slots", {}, {"slots": slots.hundred}


def run(arguments):
    names = arguments.names or list(MEASURES)
    names = [name for name in names if name not in map(FLOORS.get, names)]
    report = Report()
    if "bad_night" in names:
        bad_night.run(report, arguments)
    for name in [each for each in names if each in WITH_OWN_LABS]:
        try:
            WITH_OWN_LABS[name](report, arguments)
        except Skipped as reason:
            report.skipped(name, str(reason))
    for name in [each for each in names if each in WITHOUT_CLUSTER]:
        with Lab(name) as lab:
            try:
                MEASURES[name](lab, report, arguments)
            except Skipped as reason:
                report.skipped(name, str(reason))
    for group, settings, measures in groups(names):
        with Lab(group) as lab:
            options = {"log": phases.LOG} if {"kill", "switchover", "pgbench"} & set(measures) else {}
            lab.build(data=3, witness=True, settings_=settings, options=slots.OPTIONS if "slots" in measures else options)
            for name, measure in measures.items():
                try:
                    measure(lab, report, arguments)
                except Skipped as reason:
                    report.skipped(name, str(reason))
    if arguments.json:
        with sys.stdout if arguments.json == "-" else open(arguments.json, "w", encoding="utf-8") as file:
            json.dump(report.values, file, indent=2)
    return 0


def _sizes(text):
    sizes = [int(word) for word in text.split(",")]
    if not growth.FEWEST <= min(sizes) <= max(sizes) <= growth.MOST:
        raise argparse.ArgumentTypeError(f"{text}: from {growth.FEWEST} to {growth.MOST} data nodes")
    return sizes


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", help=" ".join(MEASURES))
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=60, help="how long idle cost is watched (60)")
    parser.add_argument("--megabytes", type=int, default=1024, help="data of major_upgrade, lost and repair (1024)")
    parser.add_argument("--to", type=int, metavar="VERSION", help="of major_upgrade (default: the latest that is here)")
    parser.add_argument("--clusters", type=int, default=1000, help="of the measure witness (1000)")
    parser.add_argument("--nodes", type=_sizes, default="3,10,30", help="numbers of data nodes of growth (3,10,30)")
    parser.add_argument("--tables", type=int, default=1000, help="of growth, and then ten times as many (1000)")
    parser.add_argument("--situation", action="append", choices=bad_night.SITUATIONS, help="only this one of bad_night")
    parser.add_argument("--condition", action="append", choices=distance.CONDITIONS, help="only this one of distance")
    parser.add_argument("--setup", action="append", choices=distance.SETUPS, help="only this one of side_by_side")
    parser.add_argument("--against", metavar="BUILD", help="the other build of side_by_side, as an absolute path")
    parser.add_argument("--json", metavar="FILE", help="also write every value; - is standard output")
    arguments = parser.parse_args()
    for name in arguments.names:
        if name not in MEASURES:
            parser.error(f"no measure {name!r}; there are {' '.join(MEASURES)}")
    floors = len(set(arguments.names or MEASURES) & set(FLOORS)) or bool(set(arguments.names) & set(FLOORS.values()))
    if floors * arguments.runs > floor.RUNS_MAX:
        parser.error(f"--runs {arguments.runs}: a lab has addresses for {floor.RUNS_MAX} runs of the floors together")
    if not sandbox.mode():
        if not set(arguments.names or MEASURES) <= set(FLOORS.values()) and find_program("repld") is None:
            sys.exit("repld is not built: build the release preset, or set REPLD_BUILD")
        if arguments.json and arguments.json != "-":
            sys.argv[sys.argv.index(arguments.json)] = os.path.abspath(arguments.json)
        sys.exit(sandbox.run([sys.executable, "-B", os.path.abspath(__file__), *sys.argv[1:]]))
    sys.exit(run(arguments))


if __name__ == "__main__":
    main()
