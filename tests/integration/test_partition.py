"""Cut cables. Clients sit on every host, so a primary that is cut off is written to all the time."""
import os
import time

import pytest

from conftest import LEASE
from hosts import events
from lab.lab import wait_for, writes_continue


def read(host, name):
    with open(os.path.join(host.data, name), encoding="utf-8") as file:
        return file.read()


@pytest.mark.parametrize("how", ["link", "drop"])
@pytest.mark.usefixtures("mode")
def test_primary_is_cut_off_and_comes_back(trio, how):
    old = trio.primary()
    old.sql("alter system set work_mem = '5432kB'")
    elections = events(old, "elected")
    kept = {name: read(old, name) for name in ("postgresql.conf", "pg_hba.conf")}
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(old.name)) > 100, 20, "writes")
        replicated = trio.wait_replicated(old)
        trio.network.cut(old.name, how)
        moment = time.monotonic_ns()
        wait_for(lambda: record.reigns()[-1].node != old.name, 20, "another host acknowledges writes")
        writes_continue(record, 2 * LEASE)   # a cut-off primary that still accepts writes would show
        assert wait_for(lambda: [old.postmaster() is None or old.value("select pg_is_in_recovery()")], 20,
                        "it is stopped, or answers")[0]
        trio.network.heal(old.name)
        new = trio.wait_healthy(90)
    assert new is not old
    assert [reign.node for reign in record.reigns()] == [old.name, new.name]
    assert record.last(old.name) < record.first(new.name)
    assert record.last(old.name) < moment + LEASE * 1e9
    gap = record.longest_gap(since=moment)
    print(f"longest gap {gap.seconds:.2f} s, last of the old one {(record.last(old.name) - moment) / 1e9:+.2f} s, "
          f"acknowledged and lost {len(record.lost(new))}")
    assert [event["node_name"] for event in events(new, "elected") if event not in elections] == [new.name], "one election"
    assert record.wrongly_lost(new, lambda write: write.node == old.name and write.end > replicated) == []
    for name, text in kept.items():
        assert read(old, name) == text, f"{name} is the host's own"
    assert "work_mem = '5432kB'" in read(old, "postgresql.auto.conf")
    wait_for(lambda: _rows(old) == _rows(new), 20, "the rewound server has the new primary's rows")


def _rows(host):
    return host.value("select count(*) from lab_written")


@pytest.mark.usefixtures("mode")
def test_standby_is_cut_off(trio):
    primary = trio.primary()
    standby = next(host for host in trio.data_hosts() if host is not primary)
    term = trio.show(primary)["term"]
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 100, 20, "writes")
        moment = time.monotonic_ns()
        trio.network.cut(standby.name)

        def noticed():
            nodes = {node["name"]: node for node in trio.show(primary)["nodes"]}
            return not nodes[standby.name]["reachable"]
        wait_for(noticed, 15, "cluster show says that it is unreachable")
        # If the daemon waited for the absent node, replctl would warn on stderr and ask the other members instead.
        outcome = primary.replctl("cluster", "show", check=False)
        assert outcome.code == 25 and not outcome.err and "?" in outcome.out, outcome
        # Each side notices by itself; neither is always the first.
        wait_for(lambda: not trio.show(standby)["quorum"]["has_quorum"], 15, "the standby sees no quorum")
        alone = standby.replctl("cluster", "show", form="json", check=False)
        assert alone.code == 25 and not alone.err and not alone.json["quorum"]["has_quorum"], alone
        writes_continue(record, 0)
        trio.network.heal(standby.name)
        assert trio.wait_healthy() is primary
    assert record.interruptions(primary, moment) == []
    assert trio.show(primary)["term"] == term, "who comes back from a partition disturbs nobody (R19)"


@pytest.fixture
def lasting_list(trio):
    """A silent standby stays in the list: every change of the list holds commits for some milliseconds."""
    trio.primary().replctl("cluster", "settings", "degrade_delay", "30s")
    yield
    trio.primary().replctl("cluster", "settings", "degrade_delay", "5s")


@pytest.mark.usefixtures("mode", "lasting_list")
def test_bridge_partition(trio):
    """Primary and one standby do not see each other, all others see both: nothing must happen."""
    primary = trio.primary()
    standby = next(host for host in trio.data_hosts() if host is not primary)
    term = trio.show(primary)["term"]
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 100, 20, "writes")
        moment = time.monotonic_ns()
        trio.network.cut_pair(primary.name, standby.name)
        writes_continue(record, 3 * LEASE)
        trio.network.heal()
        assert trio.wait_healthy() is primary
    assert [reign.node for reign in record.reigns()] == [primary.name]
    assert record.interruptions(primary, moment) == []
    assert trio.show(primary)["term"] == term


@pytest.mark.usefixtures("mode")
def test_one_way_cut(trio):
    """Nothing the primary sends arrives: it must not go on because it still hears the others."""
    old = trio.primary()
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(old.name)) > 100, 20, "writes")
        for host in trio.hosts.values():
            if host is not old:
                trio.network.cut_one_way(old.name, host.name)
        moment = time.monotonic_ns()
        wait_for(lambda: record.reigns()[-1].node != old.name, 20, "another host acknowledges writes")
        trio.network.heal()
        new = trio.wait_healthy(90)
    assert [reign.node for reign in record.reigns()] == [old.name, new.name]
    assert record.last(old.name) < moment + LEASE * 1e9
    assert record.wrongly_lost(new, lambda write: write.node == old.name) == []


def test_lost_quorum(trio):
    """All other daemons stop: the primary takes no writes when its lease ends, says why, and goes on by itself
    when one voter is back."""
    primary = trio.primary()
    others = [host for host in trio.hosts.values() if host is not primary]
    voters = {node["name"] for node in trio.show(primary)["nodes"] if node["voter"]}
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 100, 20, "writes")
        moment = time.monotonic_ns()
        trio.each(lambda host: host.stop_daemon(), others)
        stopped = time.monotonic_ns()
        time.sleep(2 * LEASE)
        seen = time.monotonic_ns()
        assert record.last(primary.name) < stopped + LEASE * 1e9
        outcome = primary.replctl("cluster", "show", form="json", check=False)
        assert outcome.code == 25 and not outcome.json["quorum"]["has_quorum"] and outcome.json["warnings"]
        assert "lease" in primary.log_text() or "quorum" in primary.log_text()
        back = next(host for host in others if host.name in voters)
        trio.start_daemon(back)
        wait_for(lambda: record.acknowledged(since=seen), 30, "writes again with two of three voters")
        again = record.acknowledged(since=seen)[0].end
        for host in others:
            if host is not back:
                trio.start_daemon(host)
        trio.wait_healthy()
    held = [write for write in record.acknowledged() if stopped + LEASE * 1e9 <= write.end < seen]
    assert held == [], "no write between the end of the lease and the voter's return"
    before = max(write.end for write in record.acknowledged() if write.end < seen)
    print(f"last write {(before - moment) / 1e9:+.2f} s, again {(again - seen) / 1e9:.2f} s after the voter's start")


def test_a_dead_voter_lends_its_vote(trio):
    def voters():
        return {node["name"] for node in trio.show(primary)["nodes"] if node["voter"]}
    primary = trio.primary()
    before = voters()
    dead, second = [trio[name] for name in sorted(before - {primary.name})][:2]
    dead.power_off()
    wait_for(lambda: dead.name not in voters(), 75, "its vote is lent")
    second.power_off()
    primary.sql("select pg_logical_emit_message(true, 'test', '')", deadline=30)   # this commit waits out degrade_delay
    with trio.writers([primary]) as record:
        writes_continue(record, 3 * LEASE)
    for host in (dead, second):
        trio.start_daemon(host)
    wait_for(lambda: voters() == before, 90, "it has its vote back")
