#!/usr/bin/python3
"""An hour on booted hosts with the packages and default settings: 10 GB, pgbench, a pooled client, and a fault or a maintenance step
every few minutes. As root.

Prints the lost commits, the outages, the time without a standby, and the daemons' memory and descriptors. None changes the exit code.
"""
import argparse
import json
import os
import sys

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:1] = [TESTS, os.path.join(TESTS, "hosts")]

import booted  # noqa: E402
import launch  # noqa: E402
from bench.report import Report  # noqa: E402
from lab import sandbox  # noqa: E402


def run(arguments):
    # They read the images, which exist only now.
    from bench import long_run_steps
    from cluster import Cluster

    report, site = Report(), booted.Site()
    try:
        long_run_steps.measure(Cluster(site), report, arguments.gigabytes, 60 * arguments.minutes)
    except Exception:
        for host in site.hosts:
            print(f"\njournal of {host.name}\n{host.journal()}", file=sys.stderr)
        raise
    finally:
        site.close()
        if arguments.json:
            with open(arguments.json, "w", encoding="utf-8") as file:
                json.dump(report.values, file, indent=2)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--gigabytes", type=float, default=10, help="of pgbench's tables (10); the disk needs four times that")
    parser.add_argument("--minutes", type=float, default=60, help="over which the steps are spread (60)")
    parser.add_argument("--json", metavar="FILE", help="also write every value")
    arguments = parser.parse_args()
    if not sandbox.mode():
        sys.exit(launch.run([sys.executable, "-B", os.path.abspath(__file__), *sys.argv[1:]]))
    run(arguments)


if __name__ == "__main__":
    main()
