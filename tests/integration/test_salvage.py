"""Writes that a killed primary has acknowledged and not sent are fetched from its host: asynchronous mode loses nothing."""
import re
import signal
import time

import pytest

from conftest import ASYNCHRONOUS, LEASE, Shelf, needs_product
from hosts import others
from lab import slow_disk
from lab.lab import PATIENCE, holds_for, wait_for

CRASHES = 10
ROWS = 20000


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(lambda lab: lab.build(data=3, witness=True, settings_=ASYNCHRONOUS))
    yield shelf
    shelf.drop()


def test_no_crash_loses_a_write(trio):
    """Writers at full speed on every host; the primary's postmaster is killed ten times."""
    with trio.writers(pace=0) as record:
        kills = [trio.crash_primary(record) for _ in range(CRASHES)]
    gaps = [record.longest_gap(since=moment, until=moment + 10**10).seconds * 1000 for _, _, moment in kills]
    salvaged = sum(host.log_text().count(" had not sent (bytes=") for host in trio.data_hosts())
    print(f"longest gaps {sorted(round(gap) for gap in gaps)} ms, salvaged {salvaged} times")
    assert record.lost(trio.primary()) == []


def keep_wal_from_arriving(lab, old):
    for host in lab.data_hosts():
        if host is not old:
            lab.network.cut_port(old.name, host.name, old.port)


@pytest.fixture
def burst(trio):
    """(old primary, new primary's host, seconds): rows that no standby has received, then the kill."""
    if not trio.network.can_cut:
        pytest.skip("on loopback addresses WAL cannot be kept from arriving")

    def crash(before_kill):
        old = trio.primary()
        old.sql("create table if not exists burst (n int)")
        old.sql("truncate burst")
        # By the first standbys to have it, or only the truncation would be missing.
        end = old.value("select pg_current_wal_flush_lsn()")
        wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s", [end])
                             for host in trio.data_hosts() if host is not old), 20, "the standbys are there")
        keep_wal_from_arriving(trio, old)
        old.sql(f"insert into burst select generate_series(1, {ROWS})", deadline=20)
        before_kill(old)
        begin = old.kill_postmaster()
        others = [host for host in trio.data_hosts() if host is not old]
        wait_for(lambda: trio.primaries(others), 30, "another primary")
        seconds = (time.monotonic_ns() - begin) / 1e9
        trio.network.heal()
        return old, trio.primary(others), seconds
    return crash


def test_a_burst_that_was_never_sent_is_salvaged(trio, burst):
    _, new, seconds = burst(lambda old: None)
    print(f"another primary after {seconds * 1000:.0f} ms")
    assert new.value("select count(*) from burst") == ROWS
    assert re.search(r"recovered \S+ of WAL that .* had not sent", new.log_text())
    trio.wait_healthy(60)


def test_a_host_that_does_not_answer_holds_up_nobody_for_long(trio, burst):
    """Its release arrives, and no request reaches it any more."""
    def deaf(old):
        for host in trio.data_hosts():
            if host is not old:
                trio.network.cut_one_way(host.name, old.name)

    _, new, seconds = burst(deaf)
    print(f"another primary after {seconds * 1000:.0f} ms")
    assert seconds < 3 * PATIENCE
    assert new.value("select count(*) from burst") == 0
    assert "could not recover" in new.log_text()
    trio.wait_healthy(90)


def write_unsent(lab, old):
    if not lab.network.can_cut:
        pytest.skip("on loopback addresses WAL cannot be kept from arriving")
    old.sql("create table if not exists burst (n int)")
    old.sql("truncate burst")
    keep_wal_from_arriving(lab, old)
    old.sql(f"insert into burst select generate_series(1, {ROWS})", deadline=20)


def test_a_resume_after_a_crash_keeps_the_writes_of_the_pause(trio):
    old = trio.primary()
    old.replctl("cluster", "pause")
    write_unsent(trio, old)
    old.power_off()
    trio.start_daemon(old)
    holds_for(2 * LEASE, lambda: not trio.primaries(), "nobody is elected")
    others(trio, old)[0].replctl("cluster", "resume")
    assert wait_for(trio.primary, 30, "a primary").value("select count(*) from burst") == ROWS


def test_an_election_that_begins_late_still_salvages(trio):
    """The old primary's server stays down, so the election needs the voters that are away."""
    old = trio.primary()
    write_unsent(trio, old)
    with open(f"{old.data}/postgresql.conf", "r+", encoding="utf-8") as file:
        size = len(file.read().encode())
        file.write("\nshared_preload_libraries = 'missing'\n")
        file.flush()
        away = [host for host in trio.hosts.values() if host is not old][1:]
        for host in away:
            host.stop_daemon()
        old.kill_postmaster()
        holds_for(2, lambda: not trio.primaries(), "there is no majority")
        for host in away:
            trio.start_daemon(host)
        new = wait_for(trio.primary, 30, "a primary")
        file.truncate(size)
    assert new.value("select count(*) from burst") == ROWS


def test_a_standby_on_an_earlier_timeline_waits_for_a_slow_recovery(new_lab):
    """The new primary crashes before any standby follows it, and its daemon misses some requests for votes."""
    lab = new_lab()
    slow_disk.install(lab)
    lab.build(data=2, witness=True, settings_=ASYNCHRONOUS)
    first, second = lab.data_hosts()
    write_unsent(lab, first)
    first.kill_postmaster()
    wait_for(lambda: lab.primaries([second]), 30, "a failover")
    wait_for(lambda: first.value("select pg_is_in_recovery()"), 60, "the old primary is a standby")
    second.sql("insert into burst values (0)")
    slow_disk.slow_fsync(second, 0.01)
    second.kill_postmaster()
    wait_for(lambda: "waiting for the WAL of" in first.log_text(), 30, "the standby waits")
    second.daemon.send_signal(signal.SIGSTOP)
    try:
        holds_for(0.6, lambda: not lab.primaries([first]), "the standby is not promoted")
    finally:
        second.daemon.send_signal(signal.SIGCONT)
    assert wait_for(lab.primary, 90, "a primary").value("select count(*) from burst") == ROWS + 1


def test_standbys_that_were_shut_down_first_wait_for_the_primary(trio):
    old = trio.primary()
    rest = [host for host in trio.hosts.values() if host is not old]
    with trio.writers([old]) as record:
        wait_for(lambda: len(record.acknowledged()) > 20, 20, "writes")
        for host in (*rest, old):
            host.stop_daemon(signal.SIGPWR, limit=60)
            host.power_off()
    for host in rest:
        trio.start_daemon(host)
    holds_for(3 * LEASE, lambda: not trio.primaries(), "no standby is promoted")
    trio.start_daemon(old)
    assert record.lost(trio.wait_healthy(60)) == []
