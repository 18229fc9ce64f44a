"""Real consumers of replication slots that find the primary by their connection string, and a light load for them."""
import itertools
import os
import re
import select
import subprocess
import threading

import psycopg2
import psycopg2.extras

from . import processes, sandbox
from .lab import NotInTime, wait_for
from .versions import version_of

SERVER = {"wal_level": "logical", "hot_standby_feedback": "on", "wal_receiver_status_interval": "1s",
          "wal_retrieve_retry_interval": "300ms", "max_replication_slots": "16"}
TABLE = "create table items (id bigint primary key)"


def has_library(host, name):
    directory = os.path.join(os.path.dirname(host.lab.bin_dir), "lib")
    return os.path.exists(os.path.join(directory, f"{name}.so"))


def primary_of(hosts):
    return (f"host={','.join(host.address for host in hosts)} port={','.join(str(host.port) for host in hosts)} user=postgres "
            "dbname=postgres target_session_attrs=read-write connect_timeout=2 tcp_user_timeout=2000")


def items(host):
    return {row[0] for row in host.sql("select id from items")}


def slot_names(host):
    return {row[0] for row in host.sql("select slot_name from pg_replication_slots")}


def copies(host):
    """{(slot, standby): state}, as `cluster slots` lists them."""
    listed = host.replctl("cluster", "slots", form="json").json["slots"]
    return {(slot["name"], copy["node"]): copy["state"] for slot in listed for copy in slot["standbys"]}


def wait_for_copies(host, *states, limit=90):
    def settled():
        seen = copies(host)
        if not seen or set(seen.values()) - set(states):
            raise RuntimeError(seen)
        return seen
    try:
        return wait_for(settled, limit, f"every copy is {' or '.join(states)}")
    except NotInTime:
        for each in host.lab.data_hosts():
            if each.postmaster():
                print(each.name, each.sql("select s::text from pg_replication_slots s"))
        raise


def consume_until(host, slot, *states, limit=90):
    """Reads the slot whenever a copy waits for that, as a new one does from PostgreSQL 16 on. Returns the states of the copies.
    Feedback never lowers the primary's catalog_xmin, so a copy that begins with a lower one has to advance as well."""
    def settled():
        seen = set(copies(host).values())
        if seen & {"waiting_for_consumer", "waiting_for_feedback"} and version_of(host.lab.bin_dir) >= 16:
            host.sql("select pg_logical_slot_get_changes(slot_name, null, null) from pg_replication_slots where slot_name = %s", (slot,))
        if not seen or seen - set(states):
            raise RuntimeError(seen)
        return seen
    return wait_for(settled, limit, f"every copy is {' or '.join(states)}")


def failover_reports(host):
    return re.findall(r"replication slots after the promotion: (.*)", host.log_text())


class Load:
    """Inserts rows on whichever host is writable, and now and then changes and vacuums the catalog."""

    def __init__(self, hosts, first=1):
        self._hosts, self._ids = hosts, itertools.count(first)
        self._ended, self.paused = threading.Event(), threading.Lock()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._ended.set()
        self._thread.join()

    def _run(self):
        for host in itertools.cycle(self._hosts):
            if self._ended.wait(0.1):
                return
            try:
                self._write(host)
            except psycopg2.Error:
                pass

    def _write(self, host):
        connection = psycopg2.connect(host.local_dsn + " connect_timeout=2")
        try:
            connection.autocommit = True
            cursor = connection.cursor()
            while not self._ended.wait(0.1):
                with self.paused:
                    number = next(self._ids)
                    cursor.execute("insert into items values (%s)", (number,))
                    if number % 30 == 0:
                        cursor.execute(f"alter table items alter id set statistics {number % 1000}")
                        cursor.execute("vacuum pg_attribute")
        finally:
            connection.close()


class OffsetConsumer:
    """As Debezium: starts from the position that it has stored, confirms it at once and then seldom, and creates a missing slot."""

    def __init__(self, hosts, slot, retry=0.02):
        self.offset, self.items, self.refusals = 0, set(), 0
        self._hosts, self._slot, self._retry, self._ended = hosts, slot, retry, threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._ended.set()
        self._thread.join()

    def _run(self):
        for host in itertools.cycle(self._hosts):
            if self._ended.wait(self._retry):
                return
            try:
                link = psycopg2.connect(f"{host.local_dsn} connect_timeout=2 target_session_attrs=read-write",
                                        connection_factory=psycopg2.extras.LogicalReplicationConnection)
            except psycopg2.Error:
                continue
            try:
                self._read(link)
            except psycopg2.errors.DuplicateObject:
                self.refusals += 1
            except psycopg2.Error:
                pass
            link.close()

    def _read(self, link):
        cursor, rows = link.cursor(), set()
        cursor.execute(f"select from pg_replication_slots where slot_name = '{self._slot}' and plugin = 'test_decoding'")
        if not cursor.rowcount:
            cursor.create_replication_slot(self._slot, output_plugin="test_decoding")
        cursor.start_replication(self._slot, decode=True, start_lsn=self.offset, status_interval=5)
        cursor.send_feedback(flush_lsn=self.offset, force=True)
        while not self._ended.is_set():
            message = cursor.read_message()
            if message is None:
                select.select([link], [], [], 0.2)
            elif message.payload.startswith("COMMIT"):
                self.items, self.offset, rows = self.items | rows, message.data_start, set()
                cursor.send_feedback(flush_lsn=self.offset)
            else:
                rows |= {int(number) for number in re.findall(r"items: INSERT: id\[bigint\]:(-?\d+)", message.payload)}


class Program:
    """pg_recvlogical and pg_receivewal reconnect by themselves, but only every five seconds."""
    messages = None   # a file for its standard error

    def __init__(self, host, words):
        self._host, self._words = host, words
        self._process = None

    def __enter__(self):
        self.keep_running()
        return self

    def __exit__(self, *_):
        processes.stop(self._process)

    def keep_running(self):
        if self._process is None or self._process.poll() is not None:
            self._process = subprocess.Popen(self._host.words(self._words), cwd=self._host.dir, env=self._host.environment(),
                                             stdin=subprocess.DEVNULL, stderr=self.messages)


class Decoder(Program):
    """pg_recvlogical."""

    def __init__(self, host, source, slot):
        self._path = os.path.join(host.dir, "log", f"{slot}.changes")
        super().__init__(host, [os.path.join(host.lab.bin_dir, "pg_recvlogical"), "--no-loop", "--start", "--slot", slot,
                                "--file", self._path, "--dbname", source, "--status-interval", "1", "--fsync-interval", "1"])

    def items(self):
        """In the output of test_decoding or of wal2json."""
        self.keep_running()
        with open(self._path, encoding="utf-8") as file:
            return {int(number) for number in re.findall(r'(?:id\[bigint\]:|"columnvalues":\[)(-?\d+)', file.read())}


class WalReceiver(Program):
    def __init__(self, host, words, directory):
        super().__init__(host, words)
        self._directory = directory

    def has_everything_up_to(self, segment):
        """No segment is missing between its first and that one."""
        self.keep_running()
        names = [name[:24] for name in os.listdir(self._directory) if not name.endswith(".history")]
        numbers = {int(name[16:], 16) for name in names}
        return segment in names and numbers == set(range(min(numbers), max(numbers) + 1))


class Archiver(WalReceiver):
    """pg_receivewal."""

    def __init__(self, host, source, slot):
        directory = os.path.join(host.dir, "log", f"{slot}.wal")
        os.mkdir(directory)
        sandbox.give(directory)
        super().__init__(host, [os.path.join(host.lab.bin_dir, "pg_receivewal"), "--no-loop", "--slot", slot,
                                "--directory", directory, "--dbname", source, "--synchronous"], directory)


class Barman(WalReceiver):
    def __init__(self, host, config, directory):
        super().__init__(host, ["barman", "-c", config, "receive-wal", "main"], directory)


def subscribe(subscriber, publishers, name, options=""):
    """Failover slots where the version has them."""
    failover = ", failover = true" if version_of(subscriber.lab.bin_dir) >= 17 else ""
    subscriber.sql(f"create subscription {name} connection '{primary_of(publishers)}' publication everything "
                   f"with (synchronous_commit = on{failover}{options})", deadline=60)
