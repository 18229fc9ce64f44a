#!/usr/bin/python3
"""Runs the tests that ask something of PostgreSQL against the server programs of one other version.

Usage: versions.py VERSION BUILD_DIRECTORY

The programs are those that postgres_versions.sh has fetched; nothing is fetched here. Exit code 77, which CTest
takes for "skipped", when the version is not there.
"""
import os
import re
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
TESTS = os.path.dirname(HERE)
SKIPPED = 77
# Seconds: a program that hangs must not use up the time of those after it.
LIMIT = 900


def fetched():
    """{version: bin directory}"""
    said = subprocess.run([os.path.join(HERE, "postgres_versions.sh"), "--list"], check=True, timeout=60,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
    return dict(line.split(" ", 1) for line in said.stdout.splitlines())


def suites(build):
    """(name, command, folder) of each; those of one part link nothing that a user runs."""
    for part, program in (("postgres", "unit_postgres"), ("postgres", "unit_postgres_server"),
                          ("schema", "unit_schema")):
        yield program, [os.path.join(build, "tests/unit", part, program)], build
    for topic, words in (("failover", []), ("synchronous", []), ("operations", ["-k", "switchover"]), ("rogue", []),
                         ("logical_slots", ["-k", "not endurance"]), ("archive", []), ("dead_ends", []), ("archive_tools", []),
                         ("slips", ["-k", "create"])):
        yield (f"integration.{topic}",
               [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "--tb=short",
                f"test_{topic}.py", *words], os.path.join(TESTS, "integration"))


def run(name, command, folder, environment):
    begun = time.monotonic()
    try:
        status = subprocess.run(command, cwd=folder, env=environment, timeout=LIMIT,
                                stdin=subprocess.DEVNULL, check=False).returncode
    except subprocess.TimeoutExpired:
        status = f"no end within {LIMIT} s"
    word = {0: "passed", SKIPPED: "skipped: this machine cannot"}.get(status, f"FAILED ({status})")
    print(f"== {name}: {word}, {time.monotonic() - begun:.0f} s", flush=True)
    return status in (0, SKIPPED)


def main(arguments):
    if len(arguments) != 2 or not re.fullmatch(r"[0-9]+", arguments[0]):
        sys.exit(__doc__)
    version, build = arguments[0], os.path.abspath(arguments[1])
    there = fetched()
    if version not in there:
        print(f"skipped: no programs of PostgreSQL {version}; tests/tools/postgres_versions.sh {version} fetches "
              "them")
        return SKIPPED
    programs = there[version]
    environment = dict(os.environ, REPLD_TEST_PG_BIN=programs, LAB_PG_BIN=programs, REPLD_BUILD=build)
    said = subprocess.run([os.path.join(programs, "postgres"), "--version"], check=True, timeout=60,
                          stdout=subprocess.PIPE, text=True)
    print(said.stdout.strip(), flush=True)
    done = [run(name, command, folder, environment) for name, command, folder in suites(build)]
    return 0 if all(done) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
