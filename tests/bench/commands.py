#!/usr/bin/python3
"""Times every command and HTTP route at a usual size and at ten times that, beside the plain tool that does the same work.

Prints a Markdown table from one run. Neither a missed target nor a failed command changes the exit code.
"""
import argparse
import os
import sys
import tempfile
import traceback

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:1] = [TESTS, os.path.join(TESTS, "hosts")]

import launch  # noqa: E402
from bench import commands_cluster, commands_data, commands_install, commands_lost  # noqa: E402
from bench.commands_meter import TINY, USUAL, Meter  # noqa: E402
from bench.commands_table import markdown, read_rows  # noqa: E402
from lab import sandbox  # noqa: E402
from lab.lab import find_program  # noqa: E402

PARTS = {"cluster": commands_cluster.measure, "data": commands_data.measure, "upgrade": commands_data.upgrade,
         "lost": commands_lost.measure, "imports": commands_install.imports, "setup": commands_install.setup}


def run_part(part, size, rows):
    """Inside the sandbox. Each part measures both sizes."""
    meter = Meter(rows)
    try:
        PARTS[part](meter, (size, size.tenfold()))
    except Exception as error:
        traceback.print_exc()
        meter.note(f"The part `{part}` did not finish: {str(error).splitlines()[0] if str(error) else type(error).__name__}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", help=f"{' '.join(PARTS)} (all)")
    parser.add_argument("--tiny", action="store_true", help="tiny sizes and no repetitions, to try the benchmark itself")
    parser.add_argument("--rows", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - set(PARTS):
        parser.error(f"no part {unknown.pop()!r}; there are {' '.join(PARTS)}")
    size = TINY if arguments.tiny else USUAL
    if sandbox.mode():
        run_part(arguments.parts[0], size, arguments.rows)
        return
    if find_program("repld") is None:
        sys.exit("repld is not built: build the release preset, or set REPLD_BUILD")
    with tempfile.NamedTemporaryFile(prefix="repld-bench-") as rows:
        for part in arguments.parts or PARTS:
            command = [sys.executable, "-B", os.path.abspath(__file__), part, "--rows", rows.name, *["--tiny"] * arguments.tiny]
            if code := (launch.run if part == "setup" else sandbox.run)(command):
                Meter(rows.name).note(f"The part `{part}` could not run here (exit code {code}).")
        print(markdown(read_rows(rows.name), size, whole=not arguments.parts))


if __name__ == "__main__":
    main()
