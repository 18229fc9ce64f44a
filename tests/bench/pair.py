#!/usr/bin/python3
"""The default pair beside one with synchronous 0, on booted hosts with the packages, under pgbench. As root.

Prints how long commits stop in each event, and what a commit costs. A missed target does not change the exit code.
"""
import argparse
import functools
import os
import sys

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:1] = [TESTS, os.path.join(TESTS, "hosts")]

from bench import on_hosts  # noqa: E402

PARTS = ("crash", "lost_host", "cut", "switchover", "lost_standby", "throughput")


def measure(arguments, site, report):
    # They read the images, which exist only now.
    from bench import pair_outages, pair_throughput
    from cluster import Cluster

    parts, cluster = arguments.parts or PARTS, Cluster(site).install()
    if events := [part for part in parts if part != "throughput"]:
        pair_outages.measure(cluster, report, events, arguments.runs)
    cluster.close()
    if "throughput" in parts:
        pair_throughput.measure(site, cluster, report, arguments.runs)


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
    on_hosts.run(functools.partial(measure, arguments), arguments.json)


if __name__ == "__main__":
    main()
