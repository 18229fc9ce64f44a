#!/usr/bin/python3
"""Runs tiers of CTest entries, records those that pass, and summarizes the result. Other arguments go to ctest."""
import argparse
import collections
import contextlib
import dataclasses
import hashlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from typing import Any, Iterable

PRODUCT = ("CMakeLists.txt", "CMakePresets.json", "cli", "config", "daemon", "docker", "lib", "systemd", ":!*.md")
PASSED, FAILED, SKIPPED, NOT_RUN = "passed", "failed", "skipped", "not run"
# The lines of `ctest --verbose`.
OUTPUT = re.compile(r"(\d+): ?(.*)")
RESULT = re.compile(r" *(?:\d+/\d+ +)?Test +#(\d+): (\S+) \.*[ *]*(\S.*?) +([\d.]+) sec")
# How our own programs, Catch2 and unittest report a test that did not run.
SKIP = re.compile(r"^\s*skipped: (.+)|^\s*(.+): skipped$|^(No tests ran|Ran 0 tests.*)$|^OK \((skipped=\d+)\)$")
EMPTY = re.compile(r"No tests ran$|Ran 0 tests")
ASSERTION = re.compile(r"^E   \S|: FAILED:$|^(FAILED|ERROR) \S+::")


@dataclasses.dataclass
class Result:
    state: str = NOT_RUN
    seconds: float = 0
    skips: list[str] = dataclasses.field(default_factory=list)
    commit: str = ""


def digest(paths: Iterable[pathlib.Path], *texts: str) -> str:
    total = hashlib.sha256("\0".join(texts).encode())
    for path in paths:
        if os.path.isfile(path):
            total.update(bytes(path) + b"\0" + path.read_bytes())
    return total.hexdigest()


def source_digest(root: pathlib.Path, patterns: Iterable[str], build_start: float) -> str:
    listing = subprocess.run(["git", "-c", f"safe.directory={root}", "ls-files", "-z", "--cached", "--others", "--exclude-standard",
                              "--", *patterns], cwd=root, capture_output=True, text=True, check=False)
    paths = [root / name for name in sorted(listing.stdout.split("\0")) if os.path.isfile(root / name)]
    # Without git, or after an edit during the build, the code under test is unknown, and its passes never count again.
    if listing.returncode or any(path.stat().st_mtime > build_start for path in paths):
        return os.urandom(16).hex()
    return digest(paths)


def commit_of(root: pathlib.Path) -> str:
    """With the suffix -dirty if a tracked file differs from it."""
    described = subprocess.run(["git", "-c", f"safe.directory={root}", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"],
                               cwd=root, capture_output=True, text=True, check=False)
    return described.stdout.strip() or "unknown"


def property_of(entry: dict[str, Any], name: str) -> Any:
    return next((each["value"] for each in entry["properties"] if each["name"] == name), [])


def tier_of(entry: dict[str, Any]) -> int:
    return next((tier for tier in (2, 3) if f"tier{tier}" in property_of(entry, "LABELS")), 1)


def fingerprints(root: pathlib.Path, entries: list[dict[str, Any]], build_start: float) -> dict[str, str]:
    """What a pass is valid for: the product code, the variables of the lab, the entry's command and the files that it names."""
    product, everything = source_digest(root, PRODUCT, build_start), source_digest(root, ["."], build_start)
    variables = sorted(f"{name}={value}" for name, value in os.environ.items() if name.startswith(("LAB_", "REPLD_")))
    found = {}
    for entry in entries:
        command = entry.get("command", [])
        words = [word.partition("::")[0] for word in command]
        directory = pathlib.Path(property_of(entry, "WORKING_DIRECTORY"))
        files = [directory / word for word in words]
        if "pytest" in words and not any(word.startswith("test_") for word in words):   # It selects its tests by a group or a mark.
            files += sorted([*directory.glob("test_*.py"), *directory.glob("*.yaml")])
        sources = everything if {"tidy", "docs"} & set(property_of(entry, "LABELS")) else product
        found[entry["name"]] = digest(files, sources, *command, *variables, *property_of(entry, "ENVIRONMENT"))
    return found


def judge(status: str, seconds: float, output: list[str]) -> Result:
    skips = [match[match.lastindex or 0] for match in map(SKIP.match, output) if match]
    if status == "Skipped" or (status == "Passed" and any(map(EMPTY.match, output))):
        return Result(SKIPPED, seconds, skips or ["no reason was given"])
    return Result({"Passed": PASSED, "Not Run": NOT_RUN}.get(status, FAILED), seconds, skips)


def terminate(pid: int) -> None:
    """Ends a process and its descendants, since ctest leaves its tests running."""
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, check=False).stdout.split()
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGTERM)
    for child in children:
        terminate(int(child))


def run(command: list[str], logs: pathlib.Path) -> Iterable[tuple[str, Result]]:
    """Yields each entry as it ends, and saves its output. Ctrl-C ends ctest, and with it this loop."""
    outputs = collections.defaultdict(list)
    with subprocess.Popen([*command, "--verbose"], stdout=subprocess.PIPE, text=True, errors="replace") as ctest:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: terminate(ctest.pid))
        for line in ctest.stdout or []:
            if match := OUTPUT.match(line):
                outputs[match[1]].append(match[2])
            elif match := RESULT.match(line):
                output = outputs.pop(match[1], [])
                result = judge(match[3], float(match[4]), output)
                (logs / f"{match[2]}.log").write_text("\n".join(output) + "\n", encoding="utf-8")
                print(*(output if result.state == FAILED else []), line.rstrip(), sep="\n", flush=True)
                yield match[2], result


def summarize(results: dict[str, Result], logs: pathlib.Path, whole_table: bool) -> None:
    print()
    for state in (PASSED, SKIPPED, NOT_RUN, FAILED):
        for name, result in sorted(results.items()):
            if result.state != state or not (whole_table or state != PASSED or result.skips):
                continue
            print(f"{state:8} {result.seconds:5.0f} s  {name}" + (f" at {result.commit}" if result.commit else ""))
            details = [f"skipped: {reason}" for reason in dict.fromkeys(result.skips)]
            if state == FAILED:
                log = logs / f"{name}.log"
                details += [*filter(ASSERTION.search, log.read_text(encoding="utf-8").splitlines())][:8] + [f"see {log}"]
            for detail in details:
                print(f"{'':20}{detail[:300]}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--build", type=pathlib.Path, required=True)
    parser.add_argument("--build-start", type=float, default=time.time(), help="when the build began, in seconds since the epoch")
    parser.add_argument("--tier", type=int, choices=(1, 2, 3), action="append", required=True)
    parser.add_argument("--also", metavar="LABEL", help="add the entries of other tiers that have this label")
    parser.add_argument("--resume", action="store_true", help="leave out the entries that have passed for this code")
    parser.add_argument("--strict", action="store_true", help="list every entry, and fail if one was skipped")
    options, others = parser.parse_known_args()

    ctest = ["ctest", "--test-dir", str(options.build), *others]
    listing = subprocess.run([*ctest, "--show-only=json-v1", "--fixture-exclude-any", ".*"], stdout=subprocess.PIPE, check=False)
    if listing.returncode:
        return listing.returncode
    listed = json.loads(listing.stdout)["tests"]
    entries = [entry for entry in listed if tier_of(entry) in options.tier or options.also in property_of(entry, "LABELS")]
    if not entries:
        print(f"No entry of this tier matches; {len(listed)} of other tiers do.", file=sys.stderr)
        return 1

    logs, record = options.build / "test-logs", options.build / "test-record.json"
    logs.mkdir(exist_ok=True)
    passes = json.loads(record.read_text(encoding="utf-8")) if record.exists() else {}
    root = pathlib.Path(__file__).resolve().parents[2]
    commit, current = commit_of(root), fingerprints(root, entries, options.build_start)
    results = {name: Result() for name in current}
    for name, (fingerprint, *recorded) in passes.items():
        if options.resume and current.get(name) == fingerprint:
            results[name] = Result(PASSED, *recorded)
    numbers = [str(number) for number, entry in enumerate(listed, 1) if results.get(entry["name"]) == Result()]
    print(f"Running {len(numbers)} of {len(results)} entries at {commit}; their output goes to {logs}", flush=True)

    started = time.monotonic()
    for name, result in run([*ctest, "-I", ",".join(["0,0,0", *numbers])], logs) if numbers else []:
        results[name] = result
        passes.pop(name, None)
        if result.state == PASSED and name in current:
            result.commit = commit
            passes[name] = [current[name], result.seconds, result.skips, commit]
        record.with_suffix(".new").write_text(json.dumps(passes, indent=1), encoding="utf-8")
        record.with_suffix(".new").replace(record)

    summarize(results, logs, options.strict)
    count = collections.Counter(result.state for result in results.values())
    print(f"\n{(time.monotonic() - started) / 60:.1f} minutes; {count[NOT_RUN]} entries not run")
    print(f"{count[PASSED]} passed, {count[FAILED]} failed, {count[SKIPPED]} skipped")
    return int(bool(count[FAILED] or count[NOT_RUN] or not count[PASSED] or (options.strict and count[SKIPPED])))


if __name__ == "__main__":
    sys.exit(main())
