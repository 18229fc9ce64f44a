"""Rules about the samples for Prometheus and Grafana: their names are in the programs and in the manual."""
import json
import posixpath
import re

from rules_docs import anchors
from rules_reference import metrics, sources
from tree import Finding

CASES = "tests/tidy/alerts.yml"
METRIC = re.compile(r"\brepld_[a-z_]+")
# Slots are named alike.
SLOT = re.compile(r'\bslot *!?= *"[^"]*"')
PAGE = re.compile(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?")
# Where PromQL, an alert's text and a dashboard's legend name labels.
LABELS = (r'(\w+) *(?:=~|!=|!~|=) *"', r"\b(?:by|without|on|ignoring|group_left|group_right) *\(([^)]*)\)",
          r"\$labels\.(\w+)", r"\{\{ *(\w+) *\}\}", r"label_values\([^()]*, *(\w+)\)")


def samples(tree):
    """Path, line and text without comments and without the escapes of JSON."""
    for path in tree.having([".yml", ".json"], ("config/prometheus/", "config/grafana/", CASES)):
        for line, text in tree.lines(path):
            if not text.lstrip().startswith("#"):
                yield path, line, text.replace('\\"', '"')


def labels_in(text):
    for pattern in LABELS:
        for names in re.findall(pattern, text):
            yield from re.findall(r"\w+", names)


def names_are_known(tree):
    known = set(metrics(tree))
    # Prometheus adds two of these to the alerts that it remembers; the third ends a loop in a text.
    labels = {"alertname", "alertstate", "end"}
    for text in sources(tree, ".cpp", "daemon/report/status/metrics"):
        labels.update(re.findall(r'\{"([a-z_]+)",', text))
    for path, line, text in samples(tree):
        for name in METRIC.findall(SLOT.sub("slot", text)):
            if name not in known:
                yield Finding(path, line, "monitoring", f"there is no metric {name}")
        for name in labels_in(text):
            if name not in labels:
                yield Finding(path, line, "monitoring", f"no metric has the label {name}")


def pages_are_there(tree):
    for path, line, text in samples(tree):
        for page, anchor in PAGE.findall(text):
            if not tree.exists(page) or anchor and anchor not in anchors(tree, page):
                yield Finding(path, line, "monitoring", f'"{page}#{anchor}" leads nowhere')


def alerts_have_cases(tree):
    tested = set(re.findall(r"alertname: (\w+)", tree.text(CASES))) if CASES in tree.paths else set()
    for path, line, text in samples(tree):
        for name in re.findall(r"- alert: (\w+)", text):
            if name not in tested:
                yield Finding(path, line, "monitoring", f"{CASES} has no case for {name}")


def dashboards_are_json(tree):
    for path in tree.having([".json"], ["config/"]):
        try:
            json.loads(tree.text(path))
        except ValueError as failure:
            yield Finding(path, getattr(failure, "lineno", 1), "monitoring", f"{posixpath.basename(path)}: {failure}")


RULES = [names_are_known, pages_are_there, alerts_have_cases, dashboards_are_json]
