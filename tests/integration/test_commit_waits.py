"""Who commits wait for in the default pair (R56), and a server's own list while it is adopted (R57)."""
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import hints
from conftest import DEGRADE_DELAY, PATIENT
from hosts import events
from lab import settings
from lab.lab import holds_for, wait_for, writes_continue
from paired import roles

# So long that a test cannot pass by waiting for it.
NO_TIMEOUT = {**PATIENT, "degrade_delay": "120s"}


def limit_link(host, rate):
    subprocess.run(["tc", "qdisc", "replace", "dev", f"to-{host.name}", "root", "tbf", "rate", rate, "burst", "32k", "latency", "50ms"],
                   check=True)


def write_megabytes(primary, count):
    primary.sql("select count(pg_logical_emit_message(true, '', repeat('x', 1 << 20))) from generate_series(1, %s)", [count], deadline=90)


def sync_states(primary):
    """repld's own login checks appear briefly as walsenders that never start to send."""
    return [state for state, in primary.sql("select sync_state from pg_stat_replication where state <> 'startup'")]


def test_a_standby_with_a_backlog_is_admitted_once_it_has_caught_up(new_lab):
    lab = new_lab().build(data=2, settings_=NO_TIMEOUT)
    primary, standby = roles(lab)
    with lab.writers([primary]) as record:
        primary.replctl("node", "drain", standby.name)
        standby.replctl("node", "service", "--action", "stop")
        write_megabytes(primary, 30)
        limit_link(standby, "24mbit")
        moment = time.monotonic_ns()
        primary.replctl("node", "undrain", standby.name)
        lab.wait_synchronous(90)
        writes_continue(record, 1)
        assert record.longest_gap(since=moment).seconds < 3
        primary.power_off()
        wait_for(lambda: lab.primaries([standby]), 60, "a failover")
    assert record.lost(standby) == []


def test_a_slow_standby_stays_synchronous_and_a_silent_one_does_not(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT)
    primary, standby = roles(lab)
    degradations = len(events(primary, "synchronous_degraded"))
    limit_link(standby, "16mbit")
    with ThreadPoolExecutor() as pool:
        commit = pool.submit(write_megabytes, primary, 24)
        holds_for(1.5 * DEGRADE_DELAY, lambda: sync_states(primary) == ["quorum"] and not commit.done(), "the commit waits for the standby")
        commit.result()
    assert len(events(primary, "synchronous_degraded")) == degradations
    with lab.writers([primary]) as record:
        wait_for(record.acknowledged, 20, "writes")
        standby.power_off()
        lab.network.cut(standby.name, "drop")
        wait_for(lambda: primary.value("show synchronous_standby_names") == "", 30, "the primary continues alone")
        writes_continue(record, 1)
    assert primary.replctl("cluster", "show", check=False).code == 25


def test_a_standby_that_returns_briefly_and_is_lost_again_is_not_waited_for(new_lab):
    """After https://github.com/patroni/patroni/issues/3468."""
    lab = new_lab().build(data=3, settings_=PATIENT)
    lab.set_synchronous(2)
    primary, flapping = lab["n1"], lab["n3"]
    with lab.writers([primary]) as record:
        for _ in range(2):
            flapping.power_off()
            primary.sql("select pg_logical_emit_message(true, 'lab', '')", deadline=DEGRADE_DELAY + 5)
            lab.start_daemon(flapping)
            wait_for(lambda: len(sync_states(primary)) == 2, 30, "it is connected")
        flapping.power_off()
        primary.sql("select pg_logical_emit_message(true, 'lab', '')", deadline=DEGRADE_DELAY + 5)
        assert sync_states(primary) == ["quorum"]
    lab.start_daemon(flapping)
    lab.wait_healthy(60)
    assert record.lost(lab["n2"]) == []


def test_a_standby_that_cannot_start_is_not_waited_for(new_lab):
    lab = new_lab().build(data=2, settings_=NO_TIMEOUT)
    primary, standby = roles(lab)
    with hints.edited(os.path.join(standby.data, "postgresql.conf"), lambda text: text + "shared_preload_libraries = 'missing'\n"):
        standby.kill_postmaster()
        primary.sql("create table alone (n int)", deadline=20)
    lab.wait_synchronous(90)


@pytest.mark.parametrize("failure", ["crash", "lost_host"])
def test_a_failed_primary_is_not_waited_for(new_lab, failure):
    lab = new_lab().build(data=2, settings_=NO_TIMEOUT)
    old, new = roles(lab)
    with lab.writers() as record:
        wait_for(record.acknowledged, 20, "writes")
        if failure == "crash":
            old.kill_postmaster()
        else:
            lab.network.cut(old.name, "drop")
        wait_for(lambda: record.acknowledged(new.name), 30, "the new primary commits")
        lab.network.heal()
        assert lab.wait_healthy(90) is new
    assert record.lost(new) == []


def test_commits_do_not_wait_for_the_standbys_next_attempt_after_a_restart_in_place(new_lab):
    lab = new_lab().build(data=2, settings_=NO_TIMEOUT, options={"postgres": {"wal_retrieve_retry_interval": "100s"}})
    primary, _ = roles(lab)
    primary.replctl("cluster", "pause")
    primary.replctl("node", "service", "--action", "restart", limit=120)
    primary.sql("create table confirmed (n int)", deadline=20)
    assert sync_states(primary) == ["quorum"]


def test_a_primary_that_continued_alone_is_not_replaced(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT)
    primary, standby = roles(lab)
    lab.network.cut_port(primary.name, standby.name, primary.port)
    primary.sql("create table alone as select 1 as n", deadline=30)
    primary.power_off()
    holds_for(15, lambda: not lab.primaries([standby]), "the standby lacks that commit")
    lab.network.heal()
    lab.start_daemon(primary)
    assert lab.wait_healthy(90).sql("select n from alone") == [(1,)]


def server_with_its_own_list(lab):
    primary, standby = (lab.add(f"n{number}", number) for number in (1, 2))
    primary.initdb()
    primary.start_server()
    standby.pg("pg_basebackup", "-d", f"{primary.dsn} application_name=n2", "-D", standby.data, "-c", "fast", "-R")
    settings.write_postgres(standby)
    standby.start_server()
    primary.sql("alter system set synchronous_standby_names = 'n2'")
    primary.sql("select pg_reload_conf()")
    wait_for(lambda: sync_states(primary) == ["sync"], 20, "commits wait for n2")
    for host in (primary, standby):
        lab.start_daemon(host)
    return primary, standby


def test_a_plain_create_leaves_the_servers_own_list_alone(new_lab):
    lab = new_lab()
    primary, standby = server_with_its_own_list(lab)
    created = primary.replctl("cluster", "create")
    assert "synchronous_standby_names" in created.out + created.err
    lab.join(standby, primary)
    wait_for(lambda: sync_states(primary) == ["sync"], 20, "commits wait for n2")
    assert primary.value("show synchronous_standby_names") == "n2"
    assert '"_repld' not in primary.server_log_text()


def test_the_servers_own_list_stays_until_a_member_confirms_commits(new_lab):
    lab = new_lab()
    primary, standby = server_with_its_own_list(lab)
    lab.create("n1", synchronous=1, degrade_delay="1s")
    wait_for(lambda: lab.glance(primary)["synchronous"].get("own_list"), 20, "the status names the list")
    assert lab.glance(primary)["synchronous"]["required"] == 0
    lab.network.cut_port(primary.name, standby.name, primary.port)
    with ThreadPoolExecutor() as pool:
        commit = pool.submit(primary.sql, "create table kept (n int)", deadline=90)
        holds_for(4, lambda: not commit.done(), "the commit waits for n2")
        lab.network.heal()
        commit.result()
    lab.join(standby, primary)
    lab.wait_synchronous(60)
    assert 'synchronous_standby_names" changed to ""' not in primary.server_log_text()
