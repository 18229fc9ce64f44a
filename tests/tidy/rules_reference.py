"""Rules about docs/reference.md: its tables have all names of the programs, and no others."""
import re

from tree import Finding

PAGE = "docs/reference.md"
CODE = re.compile(r"`([^`]+)`")
COMMENT = re.compile(r"//.*")


def rows(tree, heading):
    """The line of each name in backquotes in the first column of the tables below a heading."""
    found, inside = {}, False
    for line, text in tree.lines(PAGE):
        if text.startswith("## "):
            inside = text == f"## {heading}"
        elif inside and text.startswith("| "):
            found.update({name: line for name in CODE.findall(text.split("|")[1])})
    return found


def sources(tree, suffix, *below):
    return [COMMENT.sub("", tree.text(path)) for path in tree.having([suffix], below)]


def events(tree):
    """The name behind each severity, or given to a note by itself. One that ends with "_" goes on at run time."""
    for text in sources(tree, ".cpp", "daemon/", "lib/core/"):
        yield from re.findall(r'severity::\w+,\s*"([a-z_]+)"', text)
        for value in re.findall(r"\bn\.name = ([^;]*);", text):
            yield from re.findall(r'"([a-z_]+)"', value)


def metrics(tree):
    for text in sources(tree, ".cpp", "daemon/report/status/metrics"):
        yield from re.findall(r'"(repld_[a-z_]+)"', text)


def paths(tree):
    for text in sources(tree, ".cpp", "daemon/report/status/http"):
        yield from re.findall(r'(?:\{|request\.path == )"(/[a-z_-]*)"', text)


def exit_codes(tree):
    for text in sources(tree, ".hpp", "cli/exit_codes"):
        yield from re.findall(r"^ +\w+ = (\d+)", text, re.M)


def settings(tree):
    for text in sources(tree, ".cpp", "lib/core/settings"):
        yield from re.findall(r'\{"([a-z_]+)",\s*"', text)


TABLES = {"Exit codes": exit_codes, "Cluster settings": settings, "Events": events, "HTTP": paths, "Metrics": metrics}


def reference_is_complete(tree):
    if PAGE not in tree.paths:
        return
    for heading, known_to in TABLES.items():
        told, known = rows(tree, heading), set(known_to(tree))
        begun = tuple(name for name in known if name.endswith("_"))
        for name in sorted(known - told.keys()):
            if name not in begun or not any(row.startswith(name) for row in told):
                yield Finding(PAGE, 1, "reference", f'"{heading}" lacks `{name}`')
        for name in sorted(told.keys() - known):
            if not (begun and name.startswith(begun)):
                yield Finding(PAGE, told[name], "reference", f"no program knows `{name}`")


def hooks_know_all_events(tree):
    """The names that hooks.events is checked against."""
    path = "lib/config/event_names.hpp"
    if PAGE not in tree.paths or path not in tree.paths:
        return
    listed = set(" ".join(re.findall(r'"([a-z_ ]+)"', tree.text(path))).split())
    for name in sorted(listed ^ rows(tree, "Events").keys()):
        yield Finding(path, 1, "reference", f"`{name}` must be both here and in {PAGE}")


RULES = [reference_is_complete, hooks_know_all_events]
