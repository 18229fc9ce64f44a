"""The answers that writers got, and their meaning: gaps, overlaps, losses.

Labels ("n2 is the primary") are no evidence here. All times are ns of CLOCK_MONOTONIC, which every host of a
lab shares with us; repld itself never sees that they do.
"""
import os
from typing import NamedTuple

from .sql import Connection


class Write(NamedTuple):
    writer: str
    number: int
    start: int
    end: int
    node: str
    reason: str   # empty when acknowledged
    timeline: int  # of the server when it acknowledged; 0 when it did not


class Gap(NamedTuple):
    """Between two acknowledged writes that follow each other."""
    seconds: float
    at: int            # when the first of the two was acknowledged
    before: str        # node that acknowledged it
    after: str


class Reign(NamedTuple):
    """Consecutive acknowledgements of one node, to all writers."""
    node: str
    first: int
    last: int
    writes: int


def prepare(primary):
    """The table that writers write to; empty."""
    link = Connection(primary.local_dsn)
    try:
        link.execute("create table if not exists lab_written (writer text, number bigint,"
                     " primary key (writer, number))")
        link.execute("truncate lab_written")
    finally:
        link.close()


class Record:
    def __init__(self, synchronous=False):
        self.synchronous = synchronous   # commits waited for a standby when the writers started
        self._clients = []
        self._read = {}
        self._acknowledged = []
        self._refused = []
        self._log_starts = {}

    def watch(self, host):
        """Before the writers start: commit_rules() reads this host's server log from here on."""
        self._log_starts[host.name] = len(host.server_log_text())

    def follow(self, client):
        self._clients.append(client)
        self._read[client.name] = [0, b""]

    def writers(self):
        return list(self._read)

    def refresh(self):
        """Reads the writers' new notes."""
        fresh = False
        for client in self._clients:
            if not os.path.exists(client.path):
                continue
            place = self._read[client.name]
            with open(client.path, "rb") as file:
                file.seek(place[0])
                text = file.read()
            place[0] += len(text)
            lines = (place[1] + text).split(b"\n")
            place[1] = lines.pop()
            for line in lines:
                fresh |= self._take(client, line.decode("ascii").split(" "))
        if fresh:
            self._acknowledged.sort(key=lambda write: write.end)

    def _take(self, client, words):
        if words[0] == "C":
            return False
        node = client.host_names.get(words[4], words[4])
        done = words[0] == "A"
        write = Write(client.name, int(words[1]), int(words[2]), int(words[3]), node,
                      "" if done else " ".join(words[5:]), int(words[5]) if done else 0)
        (self._acknowledged if done else self._refused).append(write)
        return done

    def acknowledged(self, node=None, since=0, writer=None):
        """In the order of their acknowledgement."""
        self.refresh()
        return [write for write in self._acknowledged
                if write.end >= since and (node is None or write.node == node)
                and (writer is None or write.writer.startswith(writer))]

    def refused(self, node=None, since=0):
        self.refresh()
        return [write for write in self._refused if write.end >= since and (node is None or write.node == node)]

    def commit_rules(self, host):
        """The server's log lines about changes of synchronous_standby_names, by which repld makes commits wait."""
        lines = host.server_log_text()[self._log_starts[host.name]:].splitlines()
        return [line for line in lines if 'parameter "synchronous_standby_names" changed' in line]

    def failed(self, host, since=0):
        """Refused writes, except those that only a busy machine made late: they timed out, but commits waited for no standby."""
        refused = self.refused(host.name, since)
        if refused and not self.commit_rules(host) and not host.value("show synchronous_standby_names"):
            return [write for write in refused if write.reason != "timed_out"]
        return refused

    def interruptions(self, host, since=0):
        """Empty if the primary has neither held a commit nor failed a write, nor gone on without a synchronous standby."""
        rules = [line for line in self.commit_rules(host) if not self.synchronous or "_repld_rule" not in line or "_repld_hold" in line]
        return rules + self.failed(host, since)

    def begun_after(self, node, moment):
        """Acknowledged writes that were sent after `moment`. Unlike the time of an answer, that does not depend on a slow client."""
        return [write for write in self.acknowledged(node, since=moment) if write.start > moment]

    def longest_gap(self, since=0, until=None, writer=None):
        """The longest time between two acknowledgements of anybody (or one writer) of which the second came
        after `since`; `until` closes an interval in which nothing more was acknowledged."""
        writes = self.acknowledged(writer=writer)
        longest = Gap(0.0, 0, "", "")
        for first, second in zip(writes, writes[1:]):
            if second.end < since or (until is not None and first.end > until):
                continue
            seconds = (second.end - first.end) / 1e9
            if seconds > longest.seconds:
                longest = Gap(seconds, first.end, first.node, second.node)
        if until is not None and writes and (until - writes[-1].end) / 1e9 > longest.seconds:
            longest = Gap((until - writes[-1].end) / 1e9, writes[-1].end, writes[-1].node, "")
        return longest

    def reigns(self, since=0):
        """The nodes that acknowledged, in turn. Two servers that acknowledge at the same time show as A B A B."""
        found = []
        for write in self.acknowledged(since=since):
            if found and found[-1].node == write.node:
                found[-1] = found[-1]._replace(last=write.end, writes=found[-1].writes + 1)
            else:
                found.append(Reign(write.node, write.end, write.end, 1))
        return found

    def last(self, node):
        writes = self.acknowledged(node)
        return writes[-1].end if writes else None

    def first(self, node, after=0):
        return next((write.end for write in self.acknowledged(node) if write.end > after), None)

    def lost(self, host):
        """Acknowledged writes that are not on this server (the primary). Writers may still run: only writes that were
        acknowledged before the server is read count."""
        acknowledged = self.acknowledged()
        present = {tuple(row) for row in host.sql("select writer, number from lab_written", deadline=30)}
        return [write for write in acknowledged if (write.writer, write.number) not in present]

    def wrongly_lost(self, host, may_be_unsent):
        """The part of lost() that breaks the promise of the cluster's mode. Only asynchronous mode excuses the writes for which
        may_be_unsent(write) is true."""
        return [write for write in self.lost(host) if self.synchronous or not may_be_unsent(write)]
