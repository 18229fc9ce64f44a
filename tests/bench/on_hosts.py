"""Runs a benchmark on booted hosts."""
import json
import os
import sys

import booted
import launch
from bench.report import Report
from lab import sandbox


def run(measure, json_path):
    """Starts this program again in the hosts' namespaces, and calls measure(site, report) there."""
    if not sandbox.mode():
        sys.exit(launch.run([sys.executable, "-B", os.path.abspath(sys.argv[0]), *sys.argv[1:]]))
    report, site = Report(), booted.Site()
    try:
        measure(site, report)
    except Exception:
        for host in site.hosts:
            print(f"\njournal of {host.name}\n{host.journal()}", file=sys.stderr)
        raise
    finally:
        site.close()
        if json_path:
            with open(json_path, "w", encoding="utf-8") as file:
                json.dump(report.values, file, indent=2)
