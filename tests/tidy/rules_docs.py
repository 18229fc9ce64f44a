"""Rules about documentation: a README per folder that names its files, and everything that one names is there."""
import fnmatch
import posixpath
import re

from tree import CPP, SOURCES, Finding

FENCE = re.compile(r"^\s*(```|~~~)")
LINK = re.compile(r"\[[^\]]*\]\((?P<target>[^)\s]+)\)")
CODE = re.compile(r"`([^`]+)`")
OURS = re.compile(r"^(?:\.\./|lib/|daemon/|cli/|tests/|docs/|docker/|config/|systemd/)[\w./*-]+$")
FILE_COLUMNS = {"file", "files", "folder"}
NAME = re.compile(r"[\w./*-]+")
PRINTED = re.compile(r'(?:"(?P<heading>[^"\n]+)" in )?(?P<page>docs/[\w/-]+\.md)')
PROGRAMS = ("lib/", "daemon/", "cli/")


def folders_have_readme(tree):
    folders = {}
    for path in tree.having(SOURCES + ("Dockerfile",)):
        folders.setdefault(posixpath.dirname(path), path)
    for folder, path in sorted(folders.items()):
        if not tree.exists(posixpath.join(folder, "README.md")):
            yield Finding(posixpath.join(folder, "README.md"), 1, "readme-missing", f"{path} has none beside it")


def prose(tree, path):
    """Lines outside of code fences."""
    fenced = False
    for line, text in tree.lines(path):
        if FENCE.match(text):
            fenced = not fenced
        elif not fenced:
            yield line, text


def anchors(tree, path):
    for _, text in prose(tree, path):
        if text.startswith("#"):
            title = text.lstrip("#").strip().lower()
            yield re.sub(r"[^\w\- ]", "", title).replace(" ", "-")


def links_lead_somewhere(tree):
    for path in tree.having([".md"]):
        for line, text in prose(tree, path):
            for match in LINK.finditer(text):
                name, _, anchor = match["target"].partition("#")
                if re.match(r"[a-z]+:", name):
                    continue
                target = posixpath.normpath(posixpath.join(posixpath.dirname(path), name)) if name else path
                if not tree.exists(target):
                    yield Finding(path, line, "dead-link", f'"{match["target"]}"')
                elif anchor and target.endswith(".md") and anchor not in anchors(tree, target):
                    yield Finding(path, line, "dead-link", f'"{match["target"]}": no such heading')


def is_there(tree, folder, name):
    """A file or folder of that name, with any suffix; `*` stands for anything."""
    where, last = posixpath.split(posixpath.normpath(posixpath.join(folder, name)))
    place = tree.root / where
    return place.is_dir() and (any(place.glob(last)) or any(place.glob(last + ".*")))


def listed(tree, path):
    """Line and first column of each row of the tables whose heading says that they list files."""
    before, listing = "", False
    for line, text in prose(tree, path):
        if not text.startswith("|"):
            listing = False
        elif re.fullmatch(r"[|\s:-]+", text) and before.startswith("|"):
            listing = before.split("|")[1].strip().lower() in FILE_COLUMNS
        elif listing:
            yield line, text.split("|")[1]
        before = text


def tables_name_what_exists(tree):
    for path in tree.having(["README.md"]):
        for line, cell in listed(tree, path):
            for name in CODE.findall(cell):
                if not is_there(tree, posixpath.dirname(path), name):
                    yield Finding(path, line, "dead-name", f'"{name}" is not in this folder')


def sources_have_a_row(tree):
    """Where a README of the programs has a table of files, it names each source beside it, with or without suffix."""
    named = {}
    for path in tree.having(["README.md"], PROGRAMS):
        named[posixpath.dirname(path)] = {name for _, cell in listed(tree, path) for name in NAME.findall(cell)}
    for path in tree.having(SOURCES, PROGRAMS):
        folder, file = posixpath.split(path)
        names = named.get(folder)
        if names and not any(fnmatch.fnmatch(form, name) for form in (file, file.partition(".")[0]) for name in names):
            yield Finding(path, 1, "no-row", f"{folder}/README.md has no row for it")


def paths_in_prose_exist(tree):
    """A path in backquotes that begins with a folder of ours."""
    for path in tree.having([".md"]):
        for line, text in prose(tree, path):
            for code in CODE.findall(text):
                name = (code.split() or [""])[0]
                if OURS.match(name) and not any(
                        is_there(tree, base, name) for base in (posixpath.dirname(path), "", "lib", "tests")):
                    yield Finding(path, line, "dead-name", f'"{name}" does not exist')


def printed_pages_exist(tree):
    """A page that a program names exists, and has the heading that is quoted before it."""
    for path in tree.having(CPP, PROGRAMS):
        source = tree.text(path)
        joined = re.sub(r'"\s+"(?=[^;,)])', "", source).replace('\\"', '"')
        for match in PRINTED.finditer(joined):
            page, heading = match["page"], match["heading"]
            line = source.count("\n", 0, source.find(page)) + 1
            if not tree.exists(page):
                yield Finding(path, line, "dead-page", f'"{page}" does not exist')
            elif heading and heading not in (text.lstrip("# ") for _, text in prose(tree, page) if text.startswith("#")):
                yield Finding(path, line, "dead-page", f'"{page}" has no heading "{heading}"')


def examples_are_run(tree):
    """A test names the section of each code block in the manual (tests/lab/manual.py), unless it is marked as text."""
    tests = "\n".join(text for path in tree.having([".py"], ["tests/"]) for _, text in tree.lines(path))
    for path in tree.having([".md"], ["docs/"]):
        if posixpath.dirname(path) != "docs":
            continue
        titles, section, fenced = anchors(tree, path), "", False
        for line, text in tree.lines(path):
            if FENCE.match(text):
                fenced = not fenced
                if fenced and not text.endswith("text") and f'"{section}"' not in tests:
                    yield Finding(path, line, "example-not-run", f'no test names "{section}"')
            elif text.startswith("#") and not fenced:
                section = f"{posixpath.basename(path)}#{next(titles)}"


RULES = [folders_have_readme, links_lead_somewhere, tables_name_what_exists, sources_have_a_row, paths_in_prose_exist,
         printed_pages_exist, examples_are_run]
