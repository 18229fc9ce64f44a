#!/usr/bin/python3
"""The phases of a failover and of a switchover, from made-up logs and writes."""
import contextlib
import io
import json
import os
import pathlib
import sys
import time
import unittest
from datetime import datetime, timezone
from types import SimpleNamespace

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from bench import phases  # noqa: E402
from bench.report import Report  # noqa: E402

MS = 1_000_000
SOURCES = pathlib.Path(__file__).resolve().parents[2] / "lib"


def logs_of(borders, first, step):
    """Each border is told `step` ms after the one before it, in a line with further words."""
    logs = {"old": [], "new": []}
    for number, border in enumerate(borders):
        logs[border.by].append(((first + number * step) * MS, f"n1{border.text}7/2"))
    return logs


def write(start, end):
    return SimpleNamespace(start=start * MS, end=end * MS)


def printed(action):
    out = io.StringIO()
    with contextlib.redirect_stdout(out):
        action()
    return out.getvalue()


class Times(unittest.TestCase):
    def test_each_part_ends_with_its_border(self):
        for borders in (phases.CRASH, phases.SWITCHOVER):
            logs = logs_of(borders, 103, 10)
            last = 103 + 10 * (len(borders) - 1)
            way = phases.times(borders, logs, 100 * MS, write(last + 40, last + 42))
            self.assertEqual(list(way.values()), [3.0, *[10.0] * (len(borders) - 1), 40.0, 2.0])
            self.assertEqual(list(way)[-2:], [("promote", ""), ("first write", "")])
            self.assertEqual(sum(way.values()), last + 42 - 100)

    def test_a_failed_attempt_counts_where_it_began(self):
        logs = logs_of(phases.CRASH, 103, 10)
        logs["new"] += [(135 * MS, "requesting votes for term 6/2")]
        way = phases.times(phases.CRASH, logs, 100 * MS, write(220, 221))
        self.assertEqual((way[("elect", "asks, is frozen")], way[("elect", "is promised")]), (10.0, 10.0))

    def test_earlier_and_later_lines_do_not_count(self):
        logs = logs_of(phases.CRASH, 103, 10)
        expected = phases.times(phases.CRASH, logs, 100 * MS, write(220, 221))
        for lines in logs.values():
            lines += [(moment + shift * MS, text) for shift in (-1000, 1000) for moment, text in list(lines)]
        self.assertEqual(phases.times(phases.CRASH, logs, 100 * MS, write(220, 221)), expected)

    def test_no_figures_without_a_border(self):
        for missing in phases.CRASH:
            logs = logs_of([border for border in phases.CRASH if border is not missing], 103, 10)
            self.assertIsNone(phases.times(phases.CRASH, logs, 100 * MS, write(220, 221)), missing)

    def test_the_daemons_say_these_words(self):
        told = "".join(path.read_text(encoding="utf-8") for path in SOURCES.rglob("*.cpp"))
        for border in {*phases.CRASH, *phases.SWITCHOVER}:
            self.assertIn(border.text, told)


class Log(unittest.TestCase):
    def test_moments_are_on_the_clock_of_the_writers(self):
        wall, now = time.time(), time.monotonic_ns()
        stamp = datetime.fromtimestamp(wall - 2, timezone.utc).isoformat(timespec="microseconds")
        told = json.dumps({"ts": stamp, "level": "info", "pid": 1, "msg": "released"})
        lines = ["a line of another program", told, '{"ts":"20']
        (moment, text), = phases.log_of(SimpleNamespace(log_text=lambda: "\n".join(lines)))
        self.assertEqual(text, "released")
        self.assertAlmostEqual((now - moment) / 1e9, 2, delta=0.1)


class Table(unittest.TestCase):
    def setUp(self):
        self.report = Report()
        self.ways = [{("detect", ""): 1.0, ("fence", "a"): 10.0 * run, ("fence", "b"): 5.0, ("promote", ""): 60.0}
                     for run in (1, 2, 3)]
        printed(lambda: self.report.distribution("floor_total", "", [40.0, 50.0, 90.0]))

    def table(self, ways):
        return printed(lambda: phases.table(self.report, "kill", ways, {"all": "floor_total"}))

    def test_medians_percentiles_and_ratios(self):
        lines = [line.split() for line in self.table(self.ways).splitlines()]
        self.assertEqual(lines[1:], [
            ["detect", "1.0", "1.0"], ["fence", "25.0", "35.0"], ["a", "20.0", "30.0"], ["b", "5.0", "5.0"],
            ["promote", "60.0", "60.0"], ["all", "86.0", "96.0", "50.0", "1.72", "1.92"]])
        kept = self.report.values["kill_phase_all"]
        self.assertEqual((kept["values"], kept["floor"]), ([76.0, 86.0, 96.0], 50.0))

    def test_runs_that_took_another_way_are_counted(self):
        text = self.table([*self.ways, None])
        self.assertIn("took another way", text.splitlines()[0])
        self.assertEqual(self.report.values["kill_phases_unknown"]["value"], 1)
        self.assertEqual(len(self.report.values["kill_phase_all"]["values"]), 3)

    def test_no_table_without_runs(self):
        self.assertNotIn("median", self.table([None]))


if __name__ == "__main__":
    unittest.main()
