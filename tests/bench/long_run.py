#!/usr/bin/python3
"""An hour on booted hosts with the packages and default settings: 10 GB, pgbench, a pooled client, and a fault or a maintenance step
every few minutes. As root.

Prints the lost commits, the outages, the time without a standby, and the daemons' memory and descriptors. None changes the exit code.
"""
import argparse
import functools
import os
import sys

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:1] = [TESTS, os.path.join(TESTS, "hosts")]

from bench import on_hosts  # noqa: E402


def measure(arguments, site, report):
    # They read the images, which exist only now.
    from bench import long_run_steps
    from cluster import Cluster

    long_run_steps.measure(Cluster(site), report, arguments.gigabytes, 60 * arguments.minutes)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--gigabytes", type=float, default=10, help="of pgbench's tables (10); the disk needs four times that")
    parser.add_argument("--minutes", type=float, default=60, help="over which the steps are spread (60)")
    parser.add_argument("--json", metavar="FILE", help="also write every value")
    arguments = parser.parse_args()
    on_hosts.run(functools.partial(measure, arguments), arguments.json)


if __name__ == "__main__":
    main()
