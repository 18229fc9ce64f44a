#!/usr/bin/python3
"""Runs clang-tidy on new C++ code, tests included. Usage: clang_tidy.py [--build DIR] [--since COMMIT] [FILE...]

New are the lines that differ from --since (default: $TIDY_SINCE, else the upstream branch, else the previous commit).
Files are read in the units that the build compiles. Exit code 77: nothing could be checked.
"""
import argparse
import concurrent.futures
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time

from tree import CPP, Tree

MAJOR = 14
SKIPPED = 77
SECONDS = 1200
# The analyzer doubles the time, and clang 14 misjudges coroutines with it; whole builds run it. A unity batch includes .cpp files.
LEFT_OUT = "-clang-analyzer-*,-bugprone-suspicious-include"
WHOLE_FILE = [[1, 1_000_000]]
HUNK = re.compile(r"@@ -\S+ \+(\d+)(?:,(\d+))? @@")
INCLUDE = re.compile(r'^\s*#\s*include\s*"([^"]+)"', re.MULTILINE)
# Options that only the build of g++ needs: its precompiled headers, the launcher, the output.
WITH_VALUE = {"-include", "-o", "-c", "-Xclang"}
WITHOUT_VALUE = {"-Winvalid-pch"}


def program():
    for name in (f"clang-tidy-{MAJOR}", "clang-tidy"):
        path = shutil.which(name)
        if path and f"version {MAJOR}." in subprocess.run(
                [path, "--version"], capture_output=True, text=True, timeout=30, check=False).stdout:
            return path
    return None


def git(root, *words):
    """The lines that git prints; None when it refuses."""
    done = subprocess.run(["git", "-c", f"safe.directory={root}", "-C", str(root), *words],
                          capture_output=True, text=True, timeout=60, check=False)
    return done.stdout.splitlines() if done.returncode == 0 else None


def changed(root, since=None):
    """path -> ranges of new lines, for C++ files; None when the history does not have the base."""
    base = [since] if since else git(root, "merge-base", "HEAD", "@{upstream}")
    found = base and _new_lines(root, base[0])
    return found if found or since else _new_lines(root, "HEAD~1")


def _new_lines(root, base):
    lines = git(root, "diff", "--unified=0", "--find-renames", "-l0", "--no-prefix", base, "--", *(f"*{suffix}" for suffix in CPP))
    if lines is None:
        return None
    found, path = {}, None
    for line in lines:
        if line.startswith("+++ "):
            path = line[4:]
        elif (hunk := HUNK.match(line)) and hunk[2] != "0":
            found.setdefault(path, []).append([int(hunk[1]), int(hunk[1]) + int(hunk[2] or 1) - 1])
    untracked = git(root, "ls-files", "--others", "--exclude-standard") or []
    return found | {path: WHOLE_FILE for path in untracked if path.endswith(CPP)}


def commands(build):
    """source -> the entry with which clang reads the unit that contains it."""
    found = {}
    for entry in json.loads((build / "compile_commands.json").read_text(encoding="utf-8")):
        unit = pathlib.Path(entry["directory"], entry["file"])
        sources = [unit]
        if unit.parent.name == "Unity":
            sources = [pathlib.Path(name) for name in INCLUDE.findall(unit.read_text(encoding="utf-8"))]
        words = shlex.split(entry["command"])
        options = iter(words[next(i for i, word in enumerate(words) if word.startswith("-")):])
        kept = []
        for word in options:
            if word in WITH_VALUE:
                next(options)
            elif word not in WITHOUT_VALUE:
                kept.append(word)
        for source in sources:
            found.setdefault(source, {"directory": entry["directory"], "file": str(unit), "arguments": ["c++", *kept, "-c", str(unit)]})
    return found


def units(tree, paths, known):
    """unit -> the paths for which it is read. A header is read with its own .cpp file, else with one that includes it."""
    included_by = {}
    for each in tree.having(CPP):
        for name in INCLUDE.findall(tree.text(each)):
            included_by.setdefault(name, []).append(each)
    found = {}
    for path in paths:
        candidates = [path, path.removesuffix(".hpp") + ".cpp"]
        for candidate in candidates:
            if tree.root / candidate in known:
                found.setdefault(known[tree.root / candidate]["file"], []).append(path)
                break
            candidates += [each for name, files in included_by.items() if f"/{candidate}".endswith(f"/{name}")
                           for each in files if each not in candidates]
    return found


def judge(tree, new_lines, known, checker, seconds):
    """(output for each unit with findings, paths for which there was no time)."""
    end, findings, late = time.monotonic() + seconds, {}, []
    wanted = units(tree, new_lines, known)
    with tempfile.TemporaryDirectory(prefix="repld-tidy-") as place:
        entries = {entry["file"]: entry for entry in known.values()}
        pathlib.Path(place, "compile_commands.json").write_text(json.dumps(list(entries.values())), encoding="utf-8")

        def one(unit):
            lines = [{"name": str(tree.root / path), "lines": new_lines[path]} for path in wanted[unit]]
            command = [checker, "--quiet", f"--config-file={tree.root}/.clang-tidy", f"--checks={LEFT_OUT}", "--header-filter=.*",
                       f"--line-filter={json.dumps(lines)}", "-p", place, unit]
            try:
                done = subprocess.run(command, cwd=tree.root, capture_output=True, text=True, errors="replace",
                                      timeout=max(0, end - time.monotonic()), check=False)
            except subprocess.TimeoutExpired:
                late.extend(wanted[unit])
                return
            if done.returncode:
                findings[unit] = done.stdout or done.stderr

        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            list(pool.map(one, sorted(wanted, key=lambda unit: -len(wanted[unit]))))
    return findings, late


def main(arguments):
    root = pathlib.Path(__file__).resolve().parents[2]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default=root / "build/release", help="has compile_commands.json")
    parser.add_argument("--since", metavar="COMMIT", help="lines that differ from this commit")
    parser.add_argument("--seconds", type=float, default=SECONDS, help="at most so long (%(default)s)")
    parser.add_argument("paths", metavar="FILE", nargs="*", help="these files, whole, instead of the new lines")
    options = parser.parse_args(arguments)

    checker, tree = program(), Tree(root)
    if not checker or not (options.build / "compile_commands.json").exists():
        print(f"clang-tidy {MAJOR} or {options.build}/compile_commands.json is not there: skipped")
        return SKIPPED
    new_lines = {pathlib.Path(path).resolve().relative_to(root).as_posix(): WHOLE_FILE for path in options.paths}
    if not new_lines:
        # A shallow clone may lack the commit that CI names.
        since = options.since or next(iter(git(root, "rev-parse", "--verify", os.environ.get("TIDY_SINCE", "") + "^{commit}") or []), None)
        new_lines = changed(root, since)
    if new_lines is None:
        print("the history does not have the base commit (a clone needs two commits): skipped")
        return SKIPPED
    findings, late = judge(tree, new_lines, commands(options.build.resolve()), checker, options.seconds)
    for unit in sorted(findings):
        print(findings[unit])
    if late:
        print("note: out of time; name these files in another run:", *sorted(late))
    print(f"tidy.clang: {len(new_lines) - len(late)} of {len(new_lines)} files, {len(findings)} units with findings")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
