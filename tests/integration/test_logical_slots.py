"""Logical slots that outlive a switchover: made with failover = true, PostgreSQL 17 and later."""
import os
import subprocess

import pytest
from conftest import SETTINGS, needs_product
from lab import processes
from lab.lab import find_bin_dir, wait_for

# Nobody may use ALTER SYSTEM there: repld has other ways to point a standby at its primary.
OPTIONS = {"postgres": {"wal_level": "logical", "sync_replication_slots": "on", "hot_standby_feedback": "on",
                        "allow_alter_system": "off"}}
COPY = "select synced and not temporary from pg_replication_slots where slot_name = 'consumer'"


def major_version():
    said = subprocess.run([os.path.join(find_bin_dir(), "postgres"), "--version"], check=True, capture_output=True, text=True)
    return int(said.stdout.split()[2].split(".")[0])


class Consumer:
    """Reads the slot on whichever host it is told to, and keeps everything in one file."""

    def __init__(self, host):
        self.path = os.path.join(host.dir, "log", "consumed")
        self._process = None

    def read_from(self, host):
        self.end()
        self._process = subprocess.Popen(
            host.words([os.path.join(host.lab.bin_dir, "pg_recvlogical"), "--start", "--slot", "consumer", "--file", self.path,
                        "--host", host.run_dir, "--port", str(host.port), "--username", "postgres", "--dbname", "app",
                        "--status-interval", "1", "--fsync-interval", "1", "--option", "skip-empty-xacts=1"]),
            cwd=host.dir, env=host.environment(), stdin=subprocess.DEVNULL)

    def end(self):
        if self._process is not None:
            processes.stop(self._process)
            self._process = None

    def rows(self):
        if not os.path.exists(self.path):
            return set()
        with open(self.path, encoding="utf-8") as file:
            return {int(line.rsplit(":", 1)[1]) for line in file if line.startswith("table public.told: INSERT")}


def host_is_lost(lab, old, new):
    """A standby is promoted, and the other one follows it, where nobody may use ALTER SYSTEM."""
    old.power_off()
    wait_for(lambda: new.value("select pg_is_in_recovery()") is False, 30, f"{new.name} is promoted")
    lab.start_daemon(old)
    assert lab.wait_healthy(60) is new


def leaves_and_subscribes(primary, leaving, rows):
    """Logical consumers do not wait for the slot of a node that is gone, and pg_createsubscriber makes a subscriber of it."""
    path = os.path.join(primary.data, "postgresql.conf")
    with open(path, "a", encoding="utf-8") as file:
        file.write(f"synchronized_standby_slots = 'repld_{leaving.node_id}'\n")
    primary.sql("select pg_reload_conf()")
    wait_for(lambda: primary.value("show synchronized_standby_slots"), 10, "the setting is read")
    told = leaving.replctl("node", "leave", limit=90)
    assert "synchronized_standby_slots" in told.out, told
    assert primary.value("show synchronized_standby_slots") == ""
    leaving.stop_server()
    leaving.pg("pg_createsubscriber", "-D", leaving.data, "-P", f"{primary.dsn} dbname=app", "-d", "app", "-s", leaving.run_dir,
               limit=120)
    leaving.start_server()
    primary.sql("insert into told values (0)", database="app")
    wait_for(lambda: leaving.value("select count(*) from told", database="app") == rows + 1, 30, "it is subscribed")


@pytest.mark.skipif(major_version() < 17, reason="slots do not outlive a failover before PostgreSQL 17")
def test_a_consumer_goes_on_after_each_of_two_switchovers(new_lab):
    """The slot that the former primary has left behind makes room for a copy, once its consumer has moved."""
    needs_product()
    lab = new_lab()
    lab.build(data=2, witness=True, settings_=SETTINGS, options=OPTIONS)
    lab.wait_healthy(60)
    old, new = lab["n1"], lab["n2"]
    old.sql("create database app")
    old.sql("create table told (n int)", database="app")
    old.sql("select pg_create_logical_replication_slot('consumer', 'test_decoding', false, false, true)", database="app")
    consumer = Consumer(old)
    written = 0

    def write():
        nonlocal written
        lab.primary().sql(f"insert into told select generate_series({written + 1}, {written + 10})", database="app")
        written += 10

    def copied(host):
        write()  # a copy is whole when its consumer has gone beyond where it began
        return host.sql(COPY) == [(True,)]
    try:
        refused = new.replctl("standby", "switchover", "--dry-run", check=False)
        assert refused.code == 2 and "consumer" in refused.out + refused.err, refused
        for _ in range(2):
            consumer.read_from(old)
            wait_for(lambda: copied(new), 90, f"{new.name} has a copy of the slot")
            new.replctl("standby", "switchover", limit=60)
            consumer.read_from(new)
            write()
            wait_for(lambda: len(consumer.rows()) == written, 30, "the consumer has read every row")
            lab.wait_healthy(60)
            old, new = new, old
    finally:
        consumer.end()
    assert "dropped logical slot" in lab["n1"].log_text()
    host_is_lost(lab, old, new)
    leaves_and_subscribes(new, old, written)
