"""Other major versions of PostgreSQL, as tests/tools/postgres_versions.sh has fetched them."""
import os
import subprocess

from .network import Skipped

LISTER = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tools", "postgres_versions.sh")


def programs(wanted=None, least=0):
    """(version, directory of its programs) of the wanted version, else of the latest one that is here."""
    listed = subprocess.run([LISTER, "--list"], check=False, timeout=60, capture_output=True, text=True).stdout
    found = [(int(version), directory) for version, directory in (line.split() for line in listed.splitlines())
             if wanted in (None, int(version)) and int(version) >= least]
    if not found:
        raise Skipped("no such version of PostgreSQL; tests/tools/postgres_versions.sh fetches them")
    return max(found)
