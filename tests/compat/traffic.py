"""Reads the records of tap.c: one example of each kind and shape of message, and the files that were written."""
import glob
import json
import os
from collections.abc import Iterator

from . import scrub
from .shapes import merge, shape_of


def _frames(path):
    """(direction, connection, frame) of one process, in order; and the packets to and from its guard."""
    rest, packets = {}, []
    with open(path, encoding="ascii") as file:
        for line in file:
            kind, where, data = (line.rstrip("\n").split(" ") + [""])[:3]
            if kind == "file":
                continue
            if kind == "guard":
                packets.append(data)
                continue
            if kind == "end":
                rest.pop(("in", where), None)
                rest.pop(("out", where), None)
                yield "end", where, None
                continue
            buffer = rest.get((kind, where), b"") + bytes.fromhex(data)
            while len(buffer) >= 4 and len(buffer) >= 4 + int.from_bytes(buffer[:4], "big"):
                size = int.from_bytes(buffer[:4], "big")
                yield kind, where, json.loads(buffer[4:4 + size])
                buffer = buffer[4 + size:]
            rest[(kind, where)] = buffer
    for packet in packets:
        yield "guard", "", packet


def _words(value, key=""):
    """Texts that are one of a few, by the names of their fields; they count as a part of the shape."""
    if isinstance(value, dict):
        return "".join(_words(each, name) for name, each in sorted(value.items()))
    if isinstance(value, list):
        return "".join(sorted({_words(each, key) for each in value}))
    return f" {key}={value}" if key in ("kind", "phase", "role", "votes") else ""


def _keep_shortest(kept, name, value):
    value = scrub.values(value)
    mark = name + json.dumps(shape_of(value), sort_keys=True) + _words(value)
    size = len(json.dumps(value))
    if mark not in kept or size < len(json.dumps(kept[mark])):
        kept[mark] = value


def files(folder: str) -> Iterator[tuple[str, bytes]]:
    """(path, content) of each version of each file; in order for one process. The daemons may still be writing."""
    for name in sorted(os.listdir(folder), key=int):
        with open(os.path.join(folder, name), encoding="ascii") as file:
            for line in file:
                if line.startswith("file ") and line.endswith("\n"):
                    path, _, content = bytes.fromhex(line.split(" ")[2]).partition(b"\0")
                    yield path.decode(), content


def read(folder):
    """(messages, requests with the shapes of their answers, packets between daemon and guard), of the parts in `folder`"""
    messages, requests, packets = {}, {}, {}
    for name in sorted(glob.glob("*/*", root_dir=folder)):
        asked = {}
        for kind, where, frame in _frames(os.path.join(folder, name)):
            if kind == "guard":
                packets.setdefault(frame[12:16], frame)
            elif kind == "end":
                asked = {key: value for key, value in asked.items() if key[0] != where}
            elif frame["t"] == "request" and kind == "out":
                asked[(where, frame["id"])] = frame["b"]["command"]
                entry = requests.setdefault(frame["b"]["command"], {"args": {}, "answer": "null"})
                entry["args"] = max(entry["args"], scrub.values(frame["b"].get("args") or {}), key=len)
            elif frame["t"] == "response" and kind == "in" and (where, frame["id"]) in asked:
                entry = requests[asked[(where, frame["id"])]]
                result = (frame["b"].get("value") or {}).get("result")
                entry["answer"] = merge(entry["answer"], shape_of(result))
            elif frame["t"] not in ("request", "response", "progress") and kind == "out":
                _keep_shortest(messages, frame["t"], frame)
    return ([messages[key] for key in sorted(messages)], requests, [packets[key] for key in sorted(packets)])
