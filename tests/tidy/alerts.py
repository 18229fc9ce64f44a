#!/usr/bin/python3
"""Judges config/prometheus with promtool: the rules' form, and the cases of alerts.yml. Usage: alerts.py [root]

Without promtool (Debian's package prometheus) the exit code is 77, which ctest shows as skipped.
"""
import pathlib
import shutil
import subprocess
import sys

from tree import skipped

RULES = "config/prometheus/repld.rules.yml"
CASES = "tests/tidy/alerts.yml"


def main(arguments):
    root = pathlib.Path(arguments[0] if arguments else pathlib.Path(__file__).resolve().parents[2])
    if not shutil.which("promtool"):
        return skipped("promtool is not installed")
    failed = 0
    for kind, path in (("check", RULES), ("test", CASES)):
        failed |= subprocess.run(["promtool", kind, "rules", str(root / path)], timeout=240, check=False).returncode
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
