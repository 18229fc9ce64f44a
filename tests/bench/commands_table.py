"""The table of commands.py, as Markdown."""
import json
import os
import re

RATIO_MAX = 3
SECONDS_ENOUGH = 0.5
GROWTH_MAX = 10
MANUAL = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs", "commands.md")


def read_rows(path):
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]


def _cells(row):
    if row is None or row["seconds"] is None:
        return [row["failure"] if row else "-", "-"]
    return [f"{row['seconds']:.3f}", f"{row['seconds'] / row['floor']:.1f}" if row["floor"] else "-"]


def misses(usual, large):
    """The targets that one command has missed."""
    taken = [row for row in (usual, large) if row and row["seconds"] is not None]
    found = ["failed"] if len(taken) < sum(row is not None for row in (usual, large)) else []
    if any(row["floor"] and row["seconds"] > max(SECONDS_ENOUGH, RATIO_MAX * row["floor"]) for row in taken):
        found.append("ratio")
    if len(taken) == 2 and large["seconds"] > max(SECONDS_ENOUGH, GROWTH_MAX * usual["seconds"]):
        found.append("growth")
    return found


def _line(name, usual, large):
    last = large or usual
    both = usual and large and usual["seconds"] and large["seconds"]
    memory = " / ".join(f"{last[key]:.0f}" if last.get(key) else "-" for key in ("own", "daemon"))
    cells = [name, last["tool"], *_cells(usual), *_cells(large), f"{large['seconds'] / usual['seconds']:.1f}" if both else "-", memory,
             ", ".join(misses(usual, large))]
    return f"| {' | '.join(cells)} |"


def untimed(names):
    with open(MANUAL, encoding="utf-8") as file:
        commands = re.findall(r"^### (.+)", file.read(), re.MULTILINE)
    return [command for command in commands if not any(re.search(f"`{command}[ `]", name) for name in names)]


def markdown(rows, size, whole):
    """`whole`: every part has run."""
    by_name: dict[str, list] = {}
    for row in rows:
        if "name" in row:
            by_name.setdefault(row["name"], [None, None])[row["large"]] = row
    lines = [f"The usual size is {size.tables:,} tables, {size.databases} further databases, {size.megabytes} MB of data, "
             f"{size.rules} rules in `pg_hba.conf` and {size.events:,} events;",
             f"a failover loses {size.lost_rows:,} transactions, a row in each table, or a value of {size.lost_value:,} kB. "
             "The ratio is to the plain tool, and memory is the peak at the tenfold size.", "",
             "| command | plain tool | usual, s | ratio | tenfold, s | ratio | growth | `replctl` / daemon, MB | missed |",
             "|---|---|---|---|---|---|---|---|---|", *(_line(name, *pair) for name, pair in by_name.items()), "",
             *dict.fromkeys(row["note"] for row in rows if "note" in row)]
    if whole and (left := untimed(by_name)):
        lines.append(f"Not timed: {', '.join(f'`{command}`' for command in left)}.")
    return "\n".join(lines)
