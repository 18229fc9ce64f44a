"""The primary's postmaster dies; the old primary comes back by itself."""
import contextlib
import os
import time

import psycopg2
import pytest

from conftest import PATIENT, SETTINGS
from hosts import lose_and_return, others
from lab.lab import PATIENCE, holds_for, wait_for
from lab.settings import repld_text, write_file, write_repld


def judge(record, kills, new):
    """No overlap, and nothing lost."""
    chain = [kills[0][0].name]
    for old, elected, _ in kills:
        if elected is not old:
            chain.append(elected.name)
    assert [reign.node for reign in record.reigns()] == chain
    assert record.lost(new) == []


@pytest.mark.main
def test_crash_failover(trio):
    term = trio.show()["term"]
    with trio.writers() as record:
        kills = [trio.crash_primary(record)]
    old, new, moment = kills[0]
    judge(record, kills, new)
    print(f"{old.name} to {new.name}: longest gap {record.longest_gap(since=moment).seconds * 1000:.0f} ms, "
          f"lost {len(record.lost(new))}")
    shown = trio.show(old)
    assert shown["leader"] == new.name and shown["term"] > term
    explained = trio["w"].replctl("cluster", "explain").out
    assert f'because "{old.name}" released its lease' in explained, f"the lease was waited out: {explained}"


def test_a_large_demote_margin_allows_a_promotion(new_lab):
    lab = new_lab().build(data=2, settings_={**PATIENT, "demote_margin": "50%"})
    lab["n1"].power_off()
    wait_for(lambda: lab.primaries([lab["n2"]]), 30, "n2 takes over")


def test_three_in_a_row(trio):
    with trio.writers() as record:
        kills = [trio.crash_primary(record) for _ in range(3)]
    judge(record, kills, kills[-1][1])
    # The servers themselves were judged above; the view of them is up to an interval older.
    wait_for(lambda: len({node["timeline"] for node in trio.show()["nodes"]
                          if node["role"] in ("primary", "standby")}) == 1, 5, "one timeline shown")


def test_rejoin_needs_no_rewind_when_nothing_diverged(trio):
    """The standbys have all WAL of the old primary, which therefore starts as it is."""
    old = trio.primary()
    # pg_rewind removes files that the source lacks, and so does a clone.
    marker = os.path.join(old.data, "only_here")
    write_file(marker, "")
    # A backend that outlives the postmaster must have nothing to write.
    for _ in range(3):   # the old server may be back first
        old.sql("checkpoint")
        wait_for(lambda: old.value("select bool_and(flush_lsn = pg_current_wal_insert_lsn()) from pg_stat_replication"), 30,
                 "the standbys have all WAL")
        old.kill_postmaster()
        if (new := trio.wait_healthy(60)) is not old:
            break
    assert new is not old
    assert os.path.exists(marker), "it was rewound or cloned"
    os.unlink(marker)


@pytest.mark.main
def test_a_primary_that_is_lost_with_unsent_wal_is_rewound(trio):
    old = trio.primary()
    standbys = others(trio, old)
    old.sql("create table rewound as select 1 as n")
    wait_for(lambda: all(host.sql("select n from rewound") for host in standbys), 30, "the standbys have the first row")
    for host in standbys:
        trio.network.cut_port(old.name, host.name, old.port)
    old.sql("set synchronous_commit = local; insert into rewound values (2)")
    # pg_rewind changes files in place; a clone makes new ones.
    path = os.path.join(old.data, old.value("select pg_relation_filepath('rewound')"))
    with open(path, "rb") as table:
        new = lose_and_return(trio, old, trio.network.heal)
        assert os.path.samestat(os.fstat(table.fileno()), os.stat(path)), "it was cloned"
    assert new is not old
    new.sql("insert into rewound values (3)")
    wait_for(lambda: old.sql("select n from rewound order by n") == [(1,), (3,)], 30, "it has exactly the new primary's rows")


def test_a_backend_that_dies_is_no_failover(trio):
    import signal
    primary = trio.primary()
    term = trio.show(primary)["term"]
    with trio.writers([primary]) as record:
        wait_for(lambda: len(record.acknowledged()) > 50, 20, "writes")
        victim = primary.value("select pid from pg_stat_activity where application_name like 'n%%\\_%%' limit 1")
        os.kill(victim, signal.SIGKILL)
        moment = time.monotonic_ns()
        wait_for(lambda: record.first(primary.name, after=moment + 10**8), 20, "writes again on the same server")
    assert trio.wait_healthy() is primary
    assert [reign.node for reign in record.reigns()] == [primary.name] and record.lost(primary) == []
    assert trio.show(primary)["term"] == term


def test_primary_host_loses_power(trio):
    old = trio.primary()
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(old.name)) > 100, 20, "writes")
        moment = time.monotonic_ns()
        old.power_off()
        wait_for(lambda: record.reigns()[-1].node != old.name, 20, "another host acknowledges writes")
        trio.start_daemon(old)
        new = trio.wait_healthy(60)
    assert new is not old
    assert [reign.node for reign in record.reigns()] == [old.name, new.name]
    assert record.lost(new) == []
    print(f"longest gap {record.longest_gap(since=moment).seconds:.2f} s")


def test_a_standby_that_missed_three_failovers_streams_soon(trio):
    """PostgreSQL by itself mostly rests for five seconds at the end of each timeline on the way, and the new primary is alone."""
    away = next(host for host in trio.data_hosts() if host is not trio.primary())
    present = [host for host in trio.hosts.values() if host is not away]
    with trio.writers():
        away.power_off()
        for _ in range(3):
            primary = _next_primary(trio, present)
        trio.start_daemon(away)
        wait_for(lambda: away.sql("select 1 from pg_stat_wal_receiver"), 30, "it asks for WAL")
        begin = time.monotonic()
        wait_for(lambda: trio.streaming(away, primary), 30, "it streams the newest timeline")
        seconds = time.monotonic() - begin
    print(f"over the timelines in {seconds:.2f} s")
    assert seconds < 3 * PATIENCE
    trio.wait_healthy(60)


def _next_primary(lab, members):
    old = lab.wait_healthy(60, members)
    term = lab.show(old)["term"]
    old.kill_postmaster()

    def elected():
        new = lab.wait_healthy(60, members)
        return new if lab.show(new)["term"] > term else None
    return wait_for(elected, 60, "a leader of a later term")


def test_the_source_of_a_rewind_is_lost(trio):
    """The old primary was rewound and waits for WAL that its source has written meanwhile. Then that host dies, and the next
    primary never had this WAL: no start and no second rewind brings the old one back, a clone does."""
    trio.set_synchronous(0)
    old = trio.primary()
    old.replctl("cluster", "settings", "rejoin", "clone")
    told = len(old.log_text())
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(old.name)) > 100, 20, "writes")
        trio.network.cut(old.name, "drop")
        wait_for(lambda: record.reigns()[-1].node != old.name, 20, "another host acknowledges writes")
        source = trio[record.reigns()[-1].node]
        third = next(host for host in trio.data_hosts() if host not in (old, source))
        with _streams_refused(source):
            before = len(record.acknowledged(source.name))
            wait_for(lambda: len(record.acknowledged(source.name)) > before + 200, 20, "writes that nobody else has")
            history = source.value("select left(pg_walfile_name(pg_current_wal_lsn()), 8)") + ".history"
            trio.network.heal(old.name)
            wait_for(lambda: _rewound_and_down(old, history), 60, "the old primary is rewound, and not up")
            holds_for(1, lambda: _rewound_and_down(old, history), "the rewound server lacks WAL; otherwise this test shows nothing")
            source.power_off()
            wait_for(lambda: record.reigns()[-1].node == third.name, 60, "the third host acknowledges writes")
            wait_for(lambda: "was re-cloned" in old.log_text()[told:], 120, "the old primary is cloned")
            wait_for(lambda: trio.streaming(old, third), 60, "it streams from the new one")
        trio.start_daemon(source)
        assert trio.wait_healthy(120) is third
    third.replctl("cluster", "settings", "rejoin", "rewind")


@contextlib.contextmanager
def _streams_refused(source):
    """No standby gets WAL from it; pg_rewind, which needs no replication connection, still copies."""
    path = os.path.join(source.data, "pg_hba.conf")
    with open(path, encoding="utf-8") as file:
        text = file.read()
    write_file(path, "host replication all all reject\n" + text)
    source.sql("select pg_reload_conf()")
    source.sql("select pg_terminate_backend(pid) from pg_stat_replication")
    yield
    write_file(path, text)


def _rewound_and_down(host, history):
    """`history` came with the rewind."""
    return (os.path.exists(os.path.join(host.data, "pg_wal", history))
            and not os.path.exists(os.path.join(host.dir, "state", "rewind-under-way"))
            and host.postmaster() is not None and not _answers(host))


def _answers(host):
    try:
        return bool(host.sql("select 1"))
    except psycopg2.Error:
        return False


def test_a_conninfo_without_a_database_allows_a_rewind(new_lab):
    lab = new_lab()
    for number in (1, 2, 3):
        host = lab.add(f"n{number}", number)
        host.options["yaml"] = repld_text(host).replace(" dbname=repld", "")
        write_repld(host)
    test_a_primary_that_is_lost_with_unsent_wal_is_rewound(lab.start(SETTINGS))
