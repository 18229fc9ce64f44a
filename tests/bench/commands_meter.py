"""The sizes of commands.py, and its stopwatch."""
import contextlib
import json
import os
import shlex
import statistics
import subprocess
import sys
import time
from typing import NamedTuple

GNU_TIME = "/usr/bin/time"
PATIENCE = 600   # seconds


class Size(NamedTuple):
    tables: int
    databases: int
    rules: int        # of pg_hba.conf; also the lines of the files to import
    events: int       # also the rows of the monitoring history
    megabytes: int
    lost_rows: int
    lost_value: int   # kB
    repeats: int      # of a command that changes nothing
    is_large: bool = False

    def tenfold(self):
        return self._replace(is_large=True, **{name: 10 * getattr(self, name) for name in self._fields[:-2]})


USUAL = Size(tables=100, databases=3, rules=50, events=10_000, megabytes=40, lost_rows=5000, lost_value=4000, repeats=3)
TINY = Size(tables=3, databases=1, rules=3, events=150, megabytes=1, lost_rows=20, lost_value=150, repeats=1)


def psql(host, *statements, database="postgres"):
    """Seconds for one session."""
    words = [word for statement in statements for word in ("-c", statement)]
    return host.pg("psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-d", f"{host.local_dsn} dbname={database}", *words, limit=PATIENCE).seconds


def seconds_of(action):
    begin = time.monotonic()
    action()
    return time.monotonic() - begin


def _peak_megabytes(pid):
    with contextlib.suppress(OSError), open(f"/proc/{pid}/status", encoding="utf-8") as file:
        return next((int(line.split()[1]) / 1024 for line in file if line.startswith("VmHWM")), 0)
    return 0


class Meter:
    """Appends each figure to a file, which outlasts the sandbox. Set `lab` and `size` first."""

    def __init__(self, path):
        self.path, self.lab, self.size = path, None, USUAL

    def note(self, text):
        self._append({"note": text})

    def record(self, name, tool, seconds=None, floor=None, **more):
        print(f"{name}: {more['failure'] if seconds is None else f'{seconds:.2f} s'}", file=sys.stderr, flush=True)
        self._append({"name": name, "tool": tool, "large": self.size.is_large, "seconds": seconds, "floor": floor, **more})

    def _append(self, row):
        with open(self.path, "a", encoding="utf-8") as file:
            print(json.dumps(row), file=file)

    def median(self, seconds):
        return statistics.median(seconds() for _ in range(self.size.repeats))

    @contextlib.contextmanager
    def daemons(self):
        """Yields a function: the peak of the largest daemon since the block began, in MB."""
        def pids():
            return [host.daemon.pid for host in self.lab.hosts.values() if host.daemon_runs()]
        for pid in pids():
            with contextlib.suppress(OSError), open(f"/proc/{pid}/clear_refs", "w", encoding="ascii") as file:
                file.write("5")
        yield lambda: max(map(_peak_megabytes, pids()), default=0)

    def command(self, host, line, floor, name=None, reads=False):
        """Runs `replctl line`. `floor` is the plain tool's name and seconds. Returns the outcome, or None after a failure."""
        usage = os.path.join(host.dir, "usage")
        words = [*([GNU_TIME, "-qf", "%M", "-o", usage] if os.path.exists(GNU_TIME) else []), host.binary("replctl"), *shlex.split(line)]
        name, runs = name or f"`{line}`", []
        with self.daemons() as peak:
            for _ in range(self.size.repeats if reads else 1):
                try:
                    runs.append(host.run(*words, limit=PATIENCE, check=False, environment={"REPLD_CONFIG": host.config}))
                except subprocess.TimeoutExpired:
                    return self.record(name, floor[0], failure="timed out")
                if runs[-1].code not in (0, 25):   # 25: it has found problems
                    print(runs[-1].out, runs[-1].err, file=sys.stderr)
                    return self.record(name, floor[0], failure=f"exit code {runs[-1].code}")
            own = None
            if os.path.exists(usage):
                with open(usage, encoding="ascii") as file:
                    own = int(file.read().split()[-1]) / 1024
            self.record(name, floor[0], statistics.median(run.seconds for run in runs), floor[1], own=own, daemon=peak())
        return runs[-1]
