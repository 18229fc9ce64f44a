"""Where the time goes between two primaries, by the logs of their daemons. One machine carries all hosts, so one clock
serves all."""
import json
import time
from datetime import datetime
from typing import NamedTuple

# For the hosts whose daemons are read: JSON has microseconds, and some borders are told at this level only.
LOG = "level: debug, format: json"


class Border(NamedTuple):
    """The end of a part of a phase: a line of the daemon of the `old` or the `new` primary contains `text`."""
    phase: str
    part: str
    by: str
    text: str


_ELECTION = (
    Border("elect", "asks, is frozen", "new", "requesting votes for term "),
    Border("elect", "is promised", "new", "was elected primary for term "),
    Border("elect", "is accepted", "new", " of the cluster state in term "),
    Border("elect", "guard, commit rule", "new", "promoting PostgreSQL to timeline "),
)
CRASH = (
    Border("detect", "", "old", "fencing the primary: "),
    Border("fence", "nothing runs", "old", "PostgreSQL is fenced: no server processes remain"),
    Border("fence", "end of its WAL", "old", "released the lease of term "),
    Border("release", "", "new", " released its lease"),
    *_ELECTION,
)
SWITCHOVER = (
    Border("fence", "", "old", "shutdown checkpoint complete"),
    Border("release", "is received", "old", " has received the shutdown checkpoint"),
    Border("release", "sealed and agreed", "old", "released the lease of term "),
    Border("release", "is heard", "new", " handed over to "),
    *_ELECTION,
)
# The same parts of the floor, by the names of its values.
FLOOR = {"promote": "floor_writable", "first write": "floor_write", "all": "floor_total"}
BY_HAND = {"fence": "by_hand_stop", "promote": "by_hand_writable", "first write": "by_hand_write", "all": "by_hand_total"}


def log_of(host):
    """(moment, text) of each line of its daemon, the moment in ns of CLOCK_MONOTONIC as writers have it."""
    apart = time.monotonic_ns() - time.time_ns()
    told = [json.loads(line) for line in host.log_text().split("\n")[:-1] if line.startswith("{")]
    return [(round(datetime.fromisoformat(line["ts"]).timestamp() * 1e6) * 1000 + apart, line["msg"]) for line in told]


def times(borders, logs, begin, first):
    """Milliseconds by (phase, part) from `begin` to the acknowledgement of the write `first`; None where a border is
    missing. They are looked for backwards, so that an attempt that failed counts for the part in which it began."""
    ends = [first.start, first.end]
    for border in reversed(borders):
        told = [moment for moment, text in logs[border.by] if begin <= moment <= ends[0] and border.text in text]
        if not told:
            return None
        ends.insert(0, max(told))
    names = [*((border.phase, border.part) for border in borders), ("promote", ""), ("first write", "")]
    return {name: (end - start) / 1e6 for name, start, end in zip(names, [begin, *ends], ends)}


def table(report, name, ways, floor):
    """`ways` are those of times(); `floor` names values that the same run has measured before."""
    known = [way for way in ways if way is not None]
    if len(known) < len(ways):
        report.value(f"{name}_phases_unknown", "took another way, and are not in the table", len(ways) - len(known), "runs")
    if not known:
        return
    report.heads()

    def line(label, key, belongs, best=()):
        values = [sum(ms for part, ms in way.items() if belongs(part)) for way in known]
        report.beside(f"{name}_phase_{key}".replace(" ", "_").replace(",", ""), label, values, best)
    for phase in dict.fromkeys(phase for phase, _ in known[0]):
        parts = [part for part in known[0] if part[0] == phase]
        line(phase, phase, lambda part, phase=phase: part[0] == phase, report.taken(floor.get(phase)))
        for each in parts if len(parts) > 1 else []:
            line(f"   {each[1]}", " ".join(each), lambda part, each=each: part == each)
    line("all", "all", lambda part: True, report.taken(floor.get("all")))
