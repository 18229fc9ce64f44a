"""Answers of `replctl`, the local socket and HTTP as shapes, and the fields that a reader of the old ones would miss."""
import glob
import json
import os
import re
import socket
import struct

from .shapes import merge, missing, shape_of

# A directory for each released commit.
RELEASES = sorted(glob.glob(os.path.join(os.path.dirname(os.path.abspath(__file__)), "released", "*")))
# Everything that reads, and dry runs: nothing here changes a cluster.
READING = ["cluster show", "cluster status", "cluster event", "cluster matrix", "cluster crosscheck", "cluster explain",
           "cluster settings", "cluster cleanup --dry-run", "cluster pause --dry-run", "daemon status", "node status",
           "node check", "node leave --dry-run", "node service --list-actions", "config check", "doctor",
           "standby switchover --to {standby} --dry-run", "primary register", "standby register", "cluster diff",
           "cluster whatif", "cluster slots", "cluster lost", "cluster restart --dry-run", "node drain {standby} --dry-run"]
# Requests among daemons, which the local socket takes as well.
BETWEEN = ["server facts", "node explanation", "node connections", "node doctor", "node clock"]
PATHS = ["/", "/primary", "/read-write", "/master", "/leader", "/standby-leader", "/standby_leader", "/replica", "/standby",
         "/read-only", "/synchronous", "/sync", "/quorum", "/read-only-sync", "/read-only-synchronous", "/read-only-quorum",
         "/asynchronous", "/async", "/health", "/liveness", "/readiness", "/cluster", "/metrics"]


def text(value):
    """JSON for readers of a diff: a line for each member."""
    def line(each):
        return json.dumps(each, sort_keys=True, ensure_ascii=False)
    if isinstance(value, dict):
        return "{\n" + ",\n".join(f"{line(key)}: {line(value[key])}" for key in sorted(value)) + "\n}\n"
    return "[\n" + ",\n".join(map(line, value)) + "\n]\n"


def load(release, name):
    with open(os.path.join(release, name), encoding="utf-8") as file:
        return json.load(file)


def recorded(name):
    """(commit, content) of that file, for each release that has it."""
    return [(os.path.basename(each), load(each, name)) for each in RELEASES if os.path.exists(os.path.join(each, name))]


def ask(host, command, args=None):
    """One question to the local socket of a host's daemon."""
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(20)
        link.connect(os.path.join(host.run_dir, "repld.sock"))
        body = json.dumps({"v": 1, "t": "request", "id": 1, "b": {"command": command, "args": args or {}}}).encode()
        link.sendall(struct.pack(">I", len(body)) + body)
        with link.makefile("rb") as stream:
            while True:
                frame = json.loads(stream.read(int.from_bytes(stream.read(4), "big")))
                if frame["t"] == "response":
                    return frame["b"]["value"].get("result")


def _answers(hosts):
    """(command, host's role, its answer) of each question at each of the hosts."""
    standby = next(host.node_name for host in hosts[1:] if host.role == "data")
    for host in hosts:
        for command in READING:
            outcome = host.replctl(*command.format(standby=standby).split(), form="json", check=False)
            if outcome.out.strip():
                yield command, host, outcome.json
        for command in BETWEEN:
            yield command, host, ask(host, command)


def record(hosts):
    """By command; the first host is the primary."""
    found = {}
    for command, _, answer in _answers(hosts):
        found[command] = merge(found.get(command, "null"), shape_of(answer))
    return found


def problems(hosts):
    """Fields that are gone from the answers since a recorded commit."""
    releases = recorded("answers.json")
    return sorted({f"{commit}: {command}: {line}" for command, _, answer in _answers(hosts) for commit, known in releases
                   for line in missing(known.get(command, "null"), answer)})


def operation_problems(command, answer):
    """The same for the answer of a command that operations.py has recorded."""
    return [f"{commit}: {line}" for commit, known in recorded("operations.json") for line in missing(known[command], answer)]


def _metrics(answer):
    return sorted({line.split("{")[0].split(" ")[0] for line in answer.text.splitlines() if not line.startswith("#")})


def record_http(hosts, get):
    found = {}
    for path in PATHS:
        told = [get(host, path) for host in hosts]
        found[path] = {"codes": [answer.code for answer in told],
                       "answer": _metrics(told[0]) if path == "/metrics" else shape_of([answer.json for answer in told])[0]}
    return found


def http_problems(hosts, get):
    """`hosts`: as recorded, the primary, two standbys, a witness."""
    found = []
    for path, known in (each for _, paths in recorded("http.json") for each in paths.items()):
        told = [get(host, path) for host in hosts]
        if [answer.code for answer in told] != known["codes"]:
            found.append(f"{path}: codes were {known['codes']}")
        if path == "/metrics":
            found += [f"{path}: {name} is gone" for name in set(known["answer"]) - set(_metrics(told[0]))]
        else:
            found += [f"{path}: {line}" for answer in told for line in missing(known["answer"], answer.json)]
    return found


def options_of(help_text):
    """Each spelling of an option, and whether it takes a value."""
    found = {}
    for line in help_text.splitlines():
        match = re.match(r"  ((?:-\w|--[\w-]+)(?:,(?:-\w|--[\w-]+))*)( (?!Needs:|Excludes:)[A-Z]\S*)?(?: |$)", line)
        for name in match[1].split(",") if match else []:
            found[name] = bool(match[2])
    return found


def _listed(help_text):
    """The commands of a group."""
    sections = dict(re.findall(r"(?m)^([A-Z][^:\n]*):\n((?:  .*\n)+)", help_text))
    headings = ["Commands"] if "Commands" in sections else [each for each in sections if each not in ("Options", "Arguments", "Example")]
    return [name for heading in headings for name in re.findall(r"(?m)^  (\w\S*)", sections[heading])]


def record_commands(host):
    """{"cluster show": {"--config": true, ...}, ...} by their own help."""
    def told(*words):
        return host.replctl(*words, "--help").out
    found = {"": options_of(told())}
    for group in _listed(told()):
        for command in _listed(told(group)) or [""]:
            words = [group, command] if command else [group]
            found[" ".join(words)] = options_of(told(*words))
    return found


def record_settings(host):
    """Keys and defaults."""
    rows = host.replctl("cluster", "settings", form="json").json["settings"]
    return {row["key"]: row["default"] for row in rows}
