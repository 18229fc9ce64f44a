#!/usr/bin/python3
"""The default pair beside one with synchronous 0, on booted hosts with the packages, under pgbench. As root.

Prints how long commits stop in each event, and what a commit costs. A missed target does not change the exit code.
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

PARTS = ("crash", "lost_host", "cut", "switchover", "lost_standby", "throughput")


def run(arguments):
    # They read the images, which exist only now.
    from bench import pair_outages, pair_throughput
    from cluster import Cluster

    parts, report, site = arguments.parts or PARTS, Report(), booted.Site()
    try:
        cluster = Cluster(site).install()
        if events := [part for part in parts if part != "throughput"]:
            pair_outages.measure(cluster, report, events, arguments.runs)
        cluster.close()
        if "throughput" in parts:
            pair_throughput.measure(site, cluster, report, arguments.runs)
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
    parser.add_argument("parts", nargs="*", help=f"{' '.join(PARTS)} (all)")
    parser.add_argument("--runs", type=int, default=5, help="of each part in each mode (5)")
    parser.add_argument("--json", metavar="FILE", help="also write every value")
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - set(PARTS):
        parser.error(f"no part {unknown.pop()!r}; there are {' '.join(PARTS)}")
    if arguments.runs < 1:
        parser.error("--runs must be at least 1")
    if not sandbox.mode():
        sys.exit(launch.run([sys.executable, "-B", os.path.abspath(__file__), *sys.argv[1:]]))
    run(arguments)


if __name__ == "__main__":
    main()
