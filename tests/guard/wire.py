"""The guard's protocol, written a second time from lib/guard/README.md: packets as dictionaries."""
import struct

MAGIC, VERSION = 0x44524752, 1
ATTACH, HANDOVER, ORDER, DONE, REFUSED, FIRED, LEAVING, REPLACE_REQUEST, GUARD_STATE = range(1, 10)


def _head(kind, version=VERSION):
    return struct.pack("<IHH", MAGIC, version, kind)


def _text(value):
    raw = value.encode()
    return struct.pack("<H", len(raw)) + raw


def attach(directory, grace_ns, postmaster=0, version=VERSION):
    return _head(ATTACH, version) + struct.pack("<qi", grace_ns, postmaster) + _text(directory)


def order(number, armed_until_ns, token, sent_at_ns, paused=False):
    armed = armed_until_ns is not None
    return _head(ORDER) + struct.pack("<QBqQBq", number, armed, armed_until_ns or 0, token, paused, sent_at_ns)


def replace_request():
    return _head(REPLACE_REQUEST)


def decode(packet):
    """A message of a guard; anything else raises ValueError or struct.error."""
    magic, _, kind = struct.unpack_from("<IHH", packet)
    body = packet[8:]
    if magic != MAGIC:
        raise ValueError("no packet of a guard")
    if kind == HANDOVER:
        token, armed, until, paused, guard, fires = struct.unpack("<QBqBiI", body)
        return {"is": "handover", "token": token, "armed_until": until if armed else None, "paused": bool(paused),
                "guard": guard, "fires": fires}
    if kind == DONE:
        number, ok, size = struct.unpack_from("<QBH", body)
        return {"is": "done", "number": number, "ok": bool(ok), "reason": body[11:11 + size].decode()}
    if kind == REFUSED:
        return {"is": "refused", "reason": body[2:].decode()}
    if kind == FIRED:
        return {"is": "fired", "deadline": struct.unpack("<q", body)[0]}
    if kind == LEAVING:
        return {"is": "leaving"}
    if kind == GUARD_STATE:
        return {"is": "state", "token": struct.unpack("<QIqq", body)[0]}
    raise ValueError(f"packet of kind {kind}")
