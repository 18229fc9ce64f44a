"""Writes that a killed primary has acknowledged and not sent are fetched from its host: asynchronous mode loses nothing."""
import re
import time

import pytest

from lab.lab import PATIENCE, wait_for

CRASHES = 10
ROWS = 20000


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
