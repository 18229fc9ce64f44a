#!/usr/bin/python3
"""Runs clang-tidy on the C++ lines that are new since a commit, tests included, unless they have passed before.

Exit code 1: findings, or a file was not checked. Exit code 77: the tool, the build directory or the commit is missing.
"""
import argparse
import concurrent.futures
import contextlib
import functools
import hashlib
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

from tree import CPP, skipped

BASE = "e932b505"
MAJOR = 22
SECONDS = 1800
# The analyzer doubles the time; whole builds run it. A batch includes .cpp files.
# Findings are warnings here, so that an exit code other than 0 means that the files were not checked.
OPTIONS = ["--quiet", "--checks=-clang-analyzer-*,-bugprone-suspicious-include", "--header-filter=.*", "--warnings-as-errors=-*"]
WHOLE_FILE = [[1, 1_000_000]]
HUNK = re.compile(r"@@ -\S+ \+(\d+)(?:,(\d+))? @@")
INCLUDE = re.compile(r'^[ \t]*#\s*include(?:_next)?\s*([<"])([^">\n]+)', re.MULTILINE)
WARNING = re.compile(r"^(?=.+:\d+:\d+: warning: )", re.MULTILINE)
LOCATION = re.compile(r"^(.+?):(\d+):\d+: (?:warning|note): ", re.MULTILINE)
# Options that only the build needs: precompiled headers, the output, the compiler's own warnings as errors.
WITH_VALUE = {"-include", "-o", "-c", "-Xclang"}
WITHOUT_VALUE = ("-Winvalid-pch", "-Werror", "--param=")


def run(*command, timeout=60, check=True):
    return subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=timeout, check=check)


def program():
    for name in (f"clang-tidy-{MAJOR}", "clang-tidy"):
        path = shutil.which(name)
        if path and f"version {MAJOR}." in run(path, "--version").stdout:
            return path
    return None


def changed(root, base):
    """path -> ranges of new lines, for C++ files; None when the history does not have the base."""
    git = ["git", "-c", f"safe.directory={root}", "-c", "core.quotePath=off", "-C", root]
    if not shutil.which("git") or run(*git, "cat-file", "-e", f"{base}^{{commit}}", check=False).returncode:
        return None
    files = ["--", *(f"*{suffix}" for suffix in CPP)]
    diff = run(*git, "diff", "--no-color", "--no-ext-diff", "--text", "--unified=0", "--find-renames", "-l0", "--no-prefix", base, *files)
    found, path = {}, None
    for line in diff.stdout.splitlines():
        if line.startswith("+++ "):
            path = line[4:].rstrip("\t")
        elif (hunk := HUNK.match(line)) and hunk[2] != "0":
            found.setdefault(path, []).append([int(hunk[1]), int(hunk[1]) + int(hunk[2] or 1) - 1])
    return found | dict.fromkeys(run(*git, "ls-files", "--others", "--exclude-standard", *files).stdout.splitlines(), WHOLE_FILE)


def commands(build):
    """source -> (the unit in which the build compiles it, the options for clang)."""
    found = {}
    for entry in json.loads((build / "compile_commands.json").read_text(encoding="utf-8")):
        unit = pathlib.Path(entry["directory"], entry["file"])
        sources = [unit]
        if unit.parent.name == "Unity":
            sources = [name for _, name in INCLUDE.findall(unit.read_text(encoding="utf-8"))]
        words = shlex.split(entry["command"])
        options = iter(words[next(i for i, word in enumerate(words) if word.startswith("-")):])
        kept = []
        for word in options:
            if word in WITH_VALUE:
                next(options)
            elif not word.startswith(WITHOUT_VALUE):
                kept.append(word)
        for source in map(os.path.realpath, sources):
            if source.endswith(CPP):
                found.setdefault(source, (str(unit), tuple(kept)))
    return found


class Linter:
    """Paths are absolute."""

    def __init__(self, root, build, checker):
        self.root, self.build, self.known = str(root), str(build), commands(build)
        self.command = [checker, f"--config-file={root}/.clang-tidy", *OPTIONS]
        # The rest of the output names the host's processor.
        self.version = re.findall(r"version \S+", run(checker, "--version").stdout)
        search = run(*self.command, os.devnull, "--", "-xc++", "-v").stderr.partition("<...> search starts here:")[2]
        self.system = [os.path.realpath(line) for line in re.findall(r"^ (/.*)", search, re.MULTILINE)]
        self.passes = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "repld", "clang-tidy")

    def digest(self, text):
        return hashlib.sha256(text.replace(self.build, "BUILD").replace(self.root, "ROOT").encode()).hexdigest()

    @functools.lru_cache(maxsize=None)
    def scan(self, path):
        """(digest, include directives) of a file."""
        text = pathlib.Path(path).read_text(encoding="utf-8", errors="replace")
        return self.digest(text), INCLUDE.findall(text)

    @functools.lru_cache(maxsize=None)
    def includes(self, path, directories):
        """Every file that a directive may name, under any condition. The preprocessor would take a second per source."""
        names = (os.path.join(directory, name) for mark, name in self.scan(path)[1]
                 for directory in (*directories, *([os.path.dirname(path)] if mark == '"' else [])))
        return {os.path.normpath(name) for name in names if os.path.isfile(name)}

    def inputs(self, source, options, system=()):
        named = re.findall(r"\0(?:-I|-isystem\0)([^\0]+)", "\0" + "\0".join(options))
        directories, found = (*map(os.path.realpath, named), *system), [source]
        seen = {source}
        for path in found:
            found += self.includes(path, directories) - seen
            seen |= self.includes(path, directories)
        return seen

    def reader(self, path):
        """(source, unit, options) for reading a file. A header is read with the nearest source that includes it.

        A file that the build does not compile is read alone, with the options of the nearest source.
        """
        if path in self.known:
            return path, *self.known[path]
        own = os.path.splitext(path)[0] + ".cpp"
        nearest = sorted(self.known, key=lambda source: (-len(os.path.commonpath([source, own])), source))
        for source in nearest if path != own else []:
            if os.path.exists(source) and path in self.inputs(source, self.known[source][1]):
                return source, *self.known[source]
        return path, path, self.known[nearest[0]][1]

    def pass_file(self, path, lines, source, options):
        """The file that exists if exactly this input has passed, in any clone."""
        contents = sorted(self.scan(each)[0] for each in {f"{self.root}/.clang-tidy", *self.inputs(source, options, self.system)})
        return self.passes / self.digest(json.dumps([path, lines, contents, options, OPTIONS, self.version], ensure_ascii=False))

    def read(self, sources, options, new_lines, end):
        """path -> what fails it. Library headers take most of the time, so the sources are read as one unit."""
        with tempfile.NamedTemporaryFile("w", prefix="repld-tidy-", suffix=".cpp", encoding="utf-8") as unit:
            print(*(f'#include "{source}"' for source in sorted(sources)), sep="\n", file=unit, flush=True)
            try:
                done = run(*self.command, unit.name, "--", *options, timeout=max(0, end - time.monotonic()), check=False)
            except subprocess.TimeoutExpired:
                return {path: [f"{path}: not checked: out of time; the next run continues here"] for path in new_lines}
        if done.returncode:
            return {path: [done.stdout + done.stderr, f"{path}: not checked: clang-tidy ended with status {done.returncode}"]
                    for path in new_lines}
        # --line-filter would miss a header that is included as "../name".
        found = {}
        for warning in WARNING.split(done.stdout):
            for name, line in LOCATION.findall(warning):
                path = os.path.realpath(name)
                if any(first <= int(line) <= last for first, last in new_lines.get(path, [])):
                    found.setdefault(path, []).append(warning)
        return found

    def check(self, new_lines, seconds, jobs):
        """Prints the findings. Returns (paths that have passed before, paths that fail)."""
        end, before, batches = time.monotonic() + seconds, [], {}
        for path, lines in new_lines.items():
            source, unit, options = self.reader(path)
            pass_file = self.pass_file(path, lines, source, options)
            if pass_file.exists():
                before.append(path)
            else:
                batches.setdefault((unit, options), {})[path] = source, pass_file

        def one(key):
            batch = batches[key]
            found = self.read({source for source, _ in batch.values()}, key[1], {path: new_lines[path] for path in batch}, end)
            for text in dict.fromkeys(text for texts in found.values() for text in texts):
                print(text.rstrip(), flush=True)
            self.remember({path: each for path, each in batch.items() if path not in found}, key[1])
            return found

        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            return before, [path for found in pool.map(one, batches) for path in found]

    def remember(self, passed, options):
        """Not if an input was edited during the run: clang-tidy may have read other text than the key describes."""
        for source, pass_file in passed.values():
            with contextlib.suppress(OSError):
                own = (path for path in self.inputs(source, options) if path.startswith(self.root))
                if all(self.scan(path) == Linter.scan.__wrapped__(self, path) for path in own):
                    self.passes.mkdir(parents=True, exist_ok=True)
                    pass_file.touch()


def main(arguments, root=pathlib.Path(__file__).resolve().parents[2]):
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default=root / "build/release", help="has compile_commands.json")
    parser.add_argument("--since", metavar="COMMIT", default=BASE, help="check lines that differ from this commit (%(default)s)")
    parser.add_argument("--seconds", type=float, default=SECONDS, help="fail after this time (%(default)s)")
    parser.add_argument("--jobs", type=int, default=1, help="parallel clang-tidy processes (%(default)s)")
    parser.add_argument("paths", metavar="FILE", nargs="*", help="check these files, whole, instead of the new lines")
    options = parser.parse_args(arguments)

    new_lines = dict.fromkeys(map(os.path.abspath, options.paths), WHOLE_FILE) or changed(root, options.since)
    if new_lines is None:
        return skipped(f"commit {options.since} is not in this copy's history (git fetch --unshallow)")
    if not new_lines:
        print(f"tidy.clang: no C++ file has new lines since {options.since}")
        return 0
    if not (checker := program()):
        return skipped(f"clang-tidy {MAJOR} is not installed")
    if not (options.build / "compile_commands.json").exists():
        return skipped(f"{options.build} is not a configured build directory")
    new_lines = {os.path.realpath(root / path): lines for path, lines in new_lines.items()}
    before, failed = Linter(root, options.build.resolve(), checker).check(new_lines, options.seconds, options.jobs)
    print(f"tidy.clang: {len(new_lines)} files, {len(before)} passed before, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    os.nice(19)
    sys.exit(main(sys.argv[1:]))
