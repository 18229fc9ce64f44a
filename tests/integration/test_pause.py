"""A pause: its effects, and its end."""
import os
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import hints
from compat.answers import ask
from conftest import DEGRADE_DELAY, LEASE
from hosts import others
from lab import processes
from lab.lab import holds_for, wait_for, writes_continue
from paired import roles
from test_progress import child, is_stopping

# The daemon maintains its slots every 10 s.
UPKEEP = 12


def paused(host):
    return host.replctl("cluster", "show", form="json", check=False).json["paused"]


def resume(host, *words):
    return host.replctl("cluster", "resume", *words, limit=60)


def test_pause_is_told_everywhere(trio):
    primary = trio.primary()
    typed_on = others(trio, primary)[0]
    would = typed_on.replctl("cluster", "pause", "--reason", "upgrade", "--dry-run", form="json").json
    assert would["dry_run"] and not paused(primary)
    done = typed_on.replctl("cluster", "pause", "--reason", "upgrade", "--for", "2h", form="json").json
    assert done["paused"] and done["by"].endswith("@" + typed_on.node_name), done
    for host in trio.hosts.values():
        wait_for(lambda: paused(host), 10, f"{host.name} knows of the pause")
        shown = host.replctl("cluster", "show", form="json", check=False)
        assert shown.code == 25, shown
        assert shown.json["pause"]["reason"] == "upgrade" and shown.json["pause"]["by"] == done["by"]
        text = host.replctl("cluster", "show", check=False).out
        assert "Paused:" in text and "upgrade" in text and done["by"] in text, text
        assert host.replctl("daemon", "status", form="json").json["paused"]
    assert "resumed" in resume(trio["w"]).out
    wait_for(lambda: not any(paused(host) for host in trio.hosts.values()), 10, "resumed everywhere")
    assert "not paused" in resume(primary).out


def test_paused_nobody_is_elected_until_resumed(trio):
    primary = trio.primary()
    others(trio, primary)[0].replctl("cluster", "pause", "--reason", "test")
    primary.kill_postmaster()
    holds_for(4 * LEASE, lambda: not trio.primaries(), "no node is elected")
    resume(others(trio, primary)[1])
    wait_for(lambda: len(trio.primaries()) == 1, 40, "a primary is elected after the pause")
    trio.wait_healthy(60)


def test_paused_nothing_is_fenced(trio, mode):
    primary = trio.primary()
    postmaster = primary.postmaster()
    primary.replctl("cluster", "pause")
    with trio.writers([primary]) as record:
        wait_for(lambda: len(record.acknowledged()) > 50, 20, "writes")
        moment = time.monotonic_ns()
        trio.network.cut(primary.name, "link")
        holds_for(3 * LEASE, lambda: primary.postmaster() == postmaster and trio.primaries() == [primary], "the primary stays")
        writes_continue(record, 0)
        if mode == "sync":
            assert record.longest_gap(since=moment).seconds < DEGRADE_DELAY + 2
            moment = time.monotonic_ns()
        trio.network.heal()
        assert primary.stop_daemon() == 0
        holds_for(2 * LEASE, lambda: primary.postmaster() == postmaster and trio.primaries() == [primary], "the primary stays")
        writes_continue(record, 0)
        assert (record.failed if mode == "sync" else record.interruptions)(primary, moment) == []
    trio.start_daemon(primary)
    wait_for(lambda: trio.show(primary)["leader"] == primary.node_name, 30, "the paused primary leads again")
    assert paused(primary)
    wait_for(lambda: resume(primary).code == 0, 30, "resumed")
    trio.wait_healthy(60)
    assert trio.primary() is primary and primary.postmaster() == postmaster


def test_a_pause_does_not_end_on_another_database(trio):
    primary = trio.primary()
    primary.replctl("cluster", "pause")
    primary.stop_server()
    os.rename(primary.data, primary.data + ".real")
    primary.initdb()
    primary.start_server()
    wait_for(lambda: any(each["check"] == "data" for each in trio.show()["warnings"]), 20, "it is reported")
    assert primary.replctl("cluster", "resume", check=False).code == 2
    primary.stop_server()
    primary.wipe_data()
    os.rename(primary.data + ".real", primary.data)
    primary.start_server()
    resume(primary)
    assert trio.wait_healthy(60) is primary


def test_pause_with_an_end(trio):
    primary = trio.primary()
    primary.replctl("cluster", "pause", "--for", "3s")
    assert paused(primary)
    wait_for(lambda: not paused(primary), 20, "the pause ends by itself")
    refused = primary.replctl("cluster", "pause", "--for", "sometime", check=False)
    assert refused.code == 1 and "--for" in refused.err, refused


def test_resume_by_force(trio, mode):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    primary.replctl("cluster", "pause")
    wait_for(lambda: paused(standby), 10, "the standby knows of the pause")
    refused = standby.replctl("cluster", "resume", "--force", "--yes", check=False)
    assert refused.code == 2 and "is reachable" in refused.err, refused
    primary.power_off()
    holds_for(2 * LEASE, lambda: not trio.primaries([standby]), "the standby is not elected")
    refused = standby.replctl("cluster", "resume", check=False)
    assert refused.code == 3 and "--force" in refused.err, refused
    refused = standby.replctl("cluster", "resume", "--force", check=False)
    assert refused.code == 1 and "--yes" in refused.err, refused
    # Another primary than the one that was confirmed: the question had stood open for long.
    assert ask(standby, "cluster resume", {"force": True, "primary": standby.node_name}) is None
    told = standby.replctl("cluster", "resume", "--force", "--dry-run")
    assert "lost" in told.err + told.out, told
    assert trio.primaries([standby]) == []
    standby.replctl("cluster", "resume", "--force", "--yes")
    rest = others(trio, primary)
    if mode == "sync":
        holds_for(2 * LEASE, lambda: not trio.primaries(rest), "nobody is elected: the primary may have continued alone")
        standby.replctl("standby", "promote", "--accept-data-loss", "--yes")
    wait_for(lambda: len(trio.primaries(rest)) == 1, 40, "a primary without the old one")
    trio.start_daemon(primary)
    trio.wait_healthy(90)


def test_acknowledge(trio):
    told = trio["w"].replctl("cluster", "resume", "--acknowledge", form="json").json
    assert {row["node"] for row in told["acknowledged"] if row["acknowledged"]} == {"n1", "n2", "n3", "w"}


@pytest.mark.parametrize("on_primary, knows_repld", [(True, True), (False, False)])
def test_no_pause_ends_while_another_database_has_a_members_address(trio, on_primary, knows_repld):
    primary = trio.primary()
    host = primary if on_primary else others(trio, primary)[0]
    other = os.path.join(host.dir, "other")
    host.pg("initdb", "-D", other, "-U", "postgres", "-A", "trust", "--no-sync")
    shutil.copy(os.path.join(host.data, "pg_hba.conf"), other)
    primary.replctl("cluster", "pause")
    host.replctl("node", "service", "--action", "stop")
    host.pg("pg_ctl", "start", "-D", other, "-w", "-l", other + ".log", "-o", f"-h {host.address} -p {host.port} -k {other}")
    try:
        if knows_repld:
            host.pg("psql", host.dsn, "-c", "create user repld", "-c", "create database repld")
        wait_for(lambda: trio["w"].replctl("cluster", "resume", "--dry-run", check=False).code == 2, 10, "the dry run fails")
        refused = trio["w"].replctl("cluster", "resume", check=False)
        assert refused.code == 2 and host.name in refused.err
        if on_primary:
            wait_for(lambda: "data" in [each["check"] for each in trio.show()["warnings"]], 20, "cluster show reports it")
        primary.replctl("cluster", "pause", "--for", "4s")
        holds_for(6, lambda: paused(primary), "a timed pause waits too")
        primary.replctl("cluster", "pause")
    finally:
        host.pg("pg_ctl", "stop", "-D", other, "-m", "immediate")   # fails if repld has stopped it
        shutil.rmtree(other)
    host.replctl("node", "service", "--action", "start")
    resume(primary)


@pytest.fixture(name="hosts")
def paused_hosts(trio):
    """The primary and its standbys."""
    primary = trio.primary()
    primary.sql("drop table if exists orders; create table orders (id int)")
    primary.replctl("cluster", "pause")
    wait_for(lambda: all(paused(host) and host.sql("select 1 from orders") == [] for host in trio.data_hosts()), 20, "all know of it")
    return primary, *others(trio, primary)


def test_a_stopped_standby_with_priority_0_stays_down(trio, hosts):
    primary, standby, _ = hosts
    primary.replctl("node", "set", standby.name, "priority=0")
    standby.stop_server()
    holds_for(3 * LEASE, lambda: not standby.postmaster(), "it stays down")
    standby.stop_daemon()
    trio.start_daemon(standby)
    holds_for(3 * LEASE, lambda: not standby.postmaster(), "a new daemon leaves it down")
    resume(primary)
    trio.wait_healthy(60).replctl("node", "set", standby.name, "priority=100")


def test_an_absent_member_keeps_its_slot(trio, hosts):
    primary, absent, _ = hosts
    slot = absent.value("show primary_slot_name")
    absent.power_off()
    position = "select restart_lsn from pg_replication_slots where slot_name = %s and not active and wal_status <> 'lost'"
    kept = wait_for(lambda: primary.sql(position, [slot]), 30, "its slot is unused")
    for row in range(3):
        primary.sql("insert into orders values (%s); select pg_switch_wal()", [row])
        primary.sql("checkpoint", deadline=30)
    holds_for(UPKEEP, lambda: primary.sql(position, [slot]) == kept, "the slot stays where it was")
    trio.start_daemon(absent)
    absent.replctl("node", "service", "--action", "start")
    wait_for(lambda: absent.value("select count(*) from orders") == 3, 30, "it catches up during the pause")
    resume(primary)


def test_a_second_primary_is_rewound_when_the_pause_ends(trio, hosts):
    primary, rogue, _ = hosts
    rogue.stop_daemon()
    rogue.value("select pg_promote()", deadline=30)
    rogue.sql("set synchronous_commit = local; insert into orders values (1)")
    primary.sql("insert into orders values (2)")
    trio.start_daemon(rogue)
    wait_for(lambda: not rogue.postmaster(), 20, "it is fenced")
    holds_for(2 * LEASE, lambda: trio.primaries() == [primary], "one primary")
    resume(primary)
    trio.wait_healthy(90)
    wait_for(lambda: rogue.sql("select id from orders") == [(2,)], 30, "it has the rows of the primary")


def test_a_restart_of_the_primary_outlasts_its_lease(trio, hosts):
    primary = hosts[0]
    postmaster, checkpointer = primary.postmaster(), child(primary, "checkpointer")
    processes.send(checkpointer, signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        restart = pool.submit(primary.replctl, "node", "service", "--action", "restart", check=False)
        wait_for(lambda: is_stopping(primary), 20, "the shutdown begins")
        for host in trio.hosts.values():
            if host is not primary:
                trio.network.cut_port(primary.name, host.name, 7432)
        holds_for(2 * LEASE, lambda: primary.postmaster() == postmaster, "the shutdown is not interrupted")
        processes.send(checkpointer, signal.SIGCONT)
        assert restart.result().code == 0, restart.result()
    assert primary.postmaster() != postmaster
    primary.sql("insert into orders values (1)")
    trio.network.heal()
    assert trio.wait_healthy(60) is primary
    resume(primary)


def test_standbys_without_a_primary_are_left_alone(trio, hosts):
    primary, *standbys = hosts

    def states():
        return [(host.postmaster(), host.sql("select pg_is_in_recovery(), current_setting('primary_conninfo')")) for host in standbys]
    before = [(host.postmaster(), [(True, "")]) for host in standbys]
    primary.stop_server()
    primary.stop_daemon()
    wait_for(lambda: states() == before, 20, "they are detached, since the primary may come back with other data")
    standbys[0].stop_daemon()
    trio.start_daemon(standbys[0])
    holds_for(UPKEEP, lambda: states() == before, "they keep running")
    trio.start_daemon(primary)
    wait_for(lambda: resume(primary).code == 0, 30, "resumed")


def test_a_stopped_primary_is_read_only_under_a_new_daemon_until_the_pause_ends(trio, hosts):
    primary = hosts[0]
    primary.stop_server()
    primary.stop_daemon()
    trio.start_daemon(primary)
    wait_for(lambda: all(node["reachable"] for node in trio.glance(primary)["nodes"]), 20, "it reaches the others")
    primary.replctl("node", "service", "--action", "start")
    assert primary.value("select pg_is_in_recovery()")
    wait_for(lambda: resume(primary).code == 0, 30, "resumed")
    trio.wait_healthy(60).sql("insert into orders values (1)")


def test_a_stalled_shutdown_in_a_pause_is_reported(duo):
    primary, standby = roles(duo)
    primary.replctl("cluster", "pause")
    processes.send(primary.value("select pid from pg_stat_activity where backend_type = 'background writer'"), signal.SIGSTOP)
    processes.send(primary.postmaster(), signal.SIGINT)
    hints.run(primary, hints.hint_of(standby, "lease", primary.name, "--force"), "node service")
    wait_for(lambda: primary.replctl("cluster", "resume", check=False).code == 0, 30, "the pause ends")
    assert duo.wait_healthy(60) is primary
