"""Takes secrets and names of the recording machine out of recorded texts."""
import hashlib
import json
import re
import socket

SECRET = {"key", "password", "token"}
# What replaces the last field of each line.
SECRET_FILES = {"cluster.key.accepted": ["1" * 64], "other-keys": ["2" * 64, "3" * 64], "pgpass": ["secret"],
                "pgpass.other": ["other"]}
MACHINE = "0" * 32


def _machine_id():
    try:
        with open("/etc/machine-id", encoding="ascii") as file:
            return file.read().strip()
    except OSError:
        return ""


def text(value):
    for name, instead in ((_machine_id(), MACHINE), (socket.gethostname(), "host")):
        if name:
            value = re.sub(rf"\b{re.escape(name)}\b", instead, value)
    value = re.sub(r"/[\w./-]*/repld-lab-\w+", "/lab", value)
    # This set stays sorted, as repld writes it.
    return re.sub(r'(?<="own_names":\[)[^]]+', lambda names: ",".join(sorted(set(names[0].split(",")))), value)


def stored(name: str, content: bytes) -> str:
    """Any stored file. Of WAL only the name counts, and of PostgreSQL's configuration no comment."""
    if name.endswith("pg_control"):
        return hex_lines(content)
    if re.search(r"/[0-9A-F]{24}(\.partial)?$", name):
        return ""
    value = text(content.decode())
    if re.search(r"/(postgresql|pg_hba|pg_ident)\.conf$", name):
        return re.sub(r"(?m)^\s*(#.*)?\n", "", value)
    for file, instead in SECRET_FILES.items():
        if name.endswith(file):
            return "".join(re.sub(r"[^:\n]+$", instead[at], line) for at, line in enumerate(value.splitlines(keepends=True)))
    return re.sub(r"(?s)-----BEGIN ([A-Z ]+)-----.*?-----END \1-----", r"<\1>", value)


def values(value):
    """A JSON value without them."""
    if isinstance(value, dict):
        return {key: "secret" if key in SECRET and isinstance(each, str) and each else MACHINE if key == "machine_id"
                else values(each) for key, each in value.items()}
    if isinstance(value, list):
        return [values(each) for each in value]
    return text(value) if isinstance(value, str) else value


def register(content):
    """A register file is only read with the right length and sum in its first line."""
    head, _, payload = content.partition("\n")
    payload = json.dumps(values(json.loads(payload)), separators=(",", ":"), ensure_ascii=False)
    name, version, _, _ = head.split(" ")
    raw = payload.encode()
    return f"{name} {version} {len(raw)} {hashlib.sha256(raw).hexdigest()}\n{payload}"


def dump(sql):
    """Without psql's own commands, comments and most of the events."""
    lines, events, skipping = [], 0, False
    for line in text(sql).splitlines():
        if line.startswith("INSERT INTO repld.events "):
            events += 1
            skipping = events > 5
        if line and not line.startswith(("--", "\\")) and not skipping:
            lines.append(line)
        skipping = skipping and not line.endswith(");")   # an event may span lines
    return "\n".join(lines) + "\n"


def hex_lines(content):
    """Bytes as lines of 64; a row of zeros is one "*", as often as it comes."""
    rows = [content[at:at + 64].hex() for at in range(0, len(content), 64)]
    return "".join(("*" if set(row) == {"0"} else row) + "\n" for row in rows)
