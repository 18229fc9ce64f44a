"""Failures during promotions, recoveries and rewinds, and the state reported meanwhile. Two witnesses, so that one data node has a majority."""
import os
import signal

import pytest

import archived
from conftest import PATIENT, PATIENT_LEASE, Shelf, needs_product
from hosts import others
from lab import http, processes, settings, slow_disk
from lab.lab import holds_for, wait_for, writes_continue
from test_failover import _streams_refused
from test_progress import child
from test_stuck_starts import admits_logins

TIMELINE = "select ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int"


def build(lab):
    slow_disk.install(lab)
    for number in (1, 2, 3):
        host = lab.add(f"n{number}", number, postgres=slow_disk.SERVER)
        settings.write_file(host.config, settings.repld_text(host) + f"hooks: {{demotion: touch {host.dir}/demoted}}\n")
    for number in (8, 9):
        lab.add(f"w{number}", number, role="witness")
    lab.start(PATIENT)


@pytest.fixture(scope="module", name="trio_shelf")
def slow_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


@pytest.fixture(name="hosts")
def hosts_fixture(trio):
    """The primary, the standby that a failover prefers, and the other one."""
    primary = trio.primary()
    primary.sql("drop table if exists orders; create table orders (id int)")
    primary.sql("checkpoint", deadline=30)
    assert_same_orders(trio, [])
    yield primary, *others(trio, primary)
    slow_disk.restore(trio)


def assert_same_orders(lab, rows):
    slow_disk.restore(lab)
    lab.wait_healthy(90).sql("insert into orders values (0)")
    wait_for(lambda: all([row for row, in host.sql("select id from orders order by 1") if row] == rows for host in lab.data_hosts()),
             30, f"every node has {rows}")


def wait_primary(host):
    wait_for(lambda: host.lab.primaries([host]), 60, f"{host.name} is the primary")


def write_without(primary, standbys):
    for host in standbys:
        primary.lab.network.cut_port(primary.name, host.name, primary.port)
    primary.sql("set synchronous_commit = local; insert into orders values (1)")


def isolate_ahead(primary, successor, ahead):
    """`ahead` is cut off with a row that `successor` lacks, and the primary is lost."""
    write_without(primary, [successor])
    wait_for(lambda: ahead.sql("select 1 from orders where id = 1"), 20, "the row is replayed")
    # The cable first: the kernel goes on sending what a dead walsender has written.
    primary.lab.network.cut(primary.name)
    primary.lab.network.cut(ahead.name, "drop")
    primary.power_off()


def test_a_slow_health_query_costs_no_primary_its_role(trio, hosts):
    primary = hosts[0]
    term = trio.show(primary)["term"]
    primary.sql("alter function pg_control_system rename to quick_control_system;"
                "create function pg_catalog.pg_control_system(out system_identifier bigint) language sql as"
                " 'select system_identifier from quick_control_system(), pg_sleep(30 * (not pg_is_in_recovery())::int)'")
    # Its session has prepared the query with the old function.
    primary.sql("select pg_terminate_backend(pid) from pg_stat_activity where client_port = -1 and pid <> pg_backend_pid()")
    wait_for(lambda: primary.sql("select 1 from pg_stat_activity where wait_event = 'PgSleep'"), 10, "the health query is slow")
    with trio.writers([primary]) as record:
        writes_continue(record, 4 * PATIENT_LEASE)
    primary.sql("drop function pg_control_system; alter function quick_control_system rename to pg_control_system")
    assert trio.wait_healthy(60) is primary and trio.show(primary)["term"] == term


def test_an_isolated_standby_is_rewound_although_its_primary_is_the_same_again(trio, hosts):
    trio.set_synchronous(0)
    primary, successor, ahead = hosts
    isolate_ahead(*hosts)
    wait_primary(successor)
    trio.network.heal(primary.name)
    trio.network.cut(ahead.name, "drop")
    trio.start_daemon(primary)
    trio.wait_healthy(90, [host for host in trio.hosts.values() if host is not ahead])
    primary.replctl("standby", "switchover")
    primary.sql("insert into orders values (2)")
    assert primary.address in ahead.value("show primary_conninfo")
    trio.network.heal()
    assert_same_orders(trio, [2])


def test_a_standby_that_is_ahead_returns_during_a_promotion(trio, hosts):
    trio.set_synchronous(0)
    primary, successor, ahead = hosts
    # Otherwise the promotion would yield to it.
    primary.replctl("node", "set", ahead.name, "priority=0")
    logged = len(successor.log_text())
    slow_disk.make_backlog(primary, [successor], 30)
    isolate_ahead(*hosts)
    wait_for(lambda: "promoting PostgreSQL" in successor.log_text()[logged:], 30, "the promotion begins")
    trio.network.heal(ahead.name)
    wait_for(lambda: trio.glance(ahead)["leader"] == successor.name, 20, "the standby knows the new leader")
    assert successor.value("select pg_is_in_recovery()")
    wait_primary(successor)
    successor.sql("insert into orders values (2)")
    trio.network.heal()
    trio.start_daemon(primary)
    assert_same_orders(trio, [2])
    successor.replctl("node", "set", ahead.name, "priority=100")


def test_a_standby_has_received_a_timeline_that_it_has_not_replayed(trio, hosts):
    """The cluster then abandons that timeline."""
    trio.set_synchronous(0)
    primary, successor, late = hosts
    primary.replctl("cluster", "settings", "primary_wait", "1s")
    late.power_off()
    primary.power_off()
    wait_primary(successor)
    successor.sql("insert into orders values (1)")
    timeline = successor.value(TIMELINE)
    trio.network.cut_port(late.name, successor.name, successor.port)
    trio.start_daemon(late)
    wait_for(lambda: admits_logins(late), 60, "the standby is open")
    settings.write_file(os.path.join(late.dir, "slow.read"), " " * 2_000_000, 0o644)
    trio.network.heal()
    wait_for(lambda: late.value("select coalesce(max(received_tli), 0) from pg_stat_wal_receiver where status = 'streaming'") == timeline,
             90, "it receives the new timeline")
    startup = child(late, "startup")
    processes.send(startup, signal.SIGSTOP)
    fork = http.ask(successor, "/history").json[-1][1]
    assert late.value("select pg_last_wal_replay_lsn() - '0/0'") <= fork
    wait_for(lambda: late.value("select pg_last_wal_receive_lsn() - '0/0'") > fork, 20, "it has WAL of the new timeline")
    trio.network.cut(late.name, "drop")
    trio.network.cut_port(primary.name, successor.name, successor.port)
    trio.start_daemon(primary)
    wait_for(lambda: admits_logins(primary) and trio.glance(primary)["leader"] == successor.name, 60, "the former primary is a standby")
    successor.power_off()
    wait_primary(primary)
    primary.sql("insert into orders values (2)")
    trio.network.heal()
    wait_for(lambda: trio.glance(late)["leader"] == primary.name, 30, "it knows the new primary")
    slow_disk.restore(trio)
    processes.send(startup, signal.SIGCONT)
    trio.start_daemon(successor)
    assert_same_orders(trio, [2])
    trio.primary().replctl("cluster", "settings", "primary_wait", "5min")


def test_a_second_promotion_gets_its_checkpoint_although_the_first_did_not(trio, hosts):
    primary, *standbys = hosts
    checkpointed = "select timeline_id from pg_control_checkpoint()"
    # Dirty buffers make the first checkpoint last half a minute.
    primary.sql("create table wide with (fillfactor = 10) as select ''::char(900) from generate_series(1, 1500)", deadline=30)
    wait_for(lambda: all(host.sql("select 1 from wide limit 1") for host in standbys), 30, "it is replayed")
    for host in standbys:
        slow_disk.slow_down(host, "write")
    write_without(primary, standbys)
    primary.power_off()
    twice, = wait_for(lambda: trio.primaries(standbys), 60, "a new primary")
    between, = set(standbys) - {twice}
    wait_for(lambda: trio.streaming(between, twice), 20, "the standby follows")
    wait_for(lambda: twice.replctl("cluster", "whatif", "--lose", twice.name, form="json", check=False).json["rows"][0]["verdict"] == "automatic",
             40, "an election no longer needs the lost primary")
    assert twice.value(checkpointed) < twice.value(TIMELINE)
    trio.network.cut(twice.name, "drop")
    wait_primary(between)
    slow_disk.restore(trio)
    trio.network.heal()
    trio.wait_healthy(90, [host for host in trio.hosts.values() if host is not primary])
    between.sql("update wide set bpchar = 'x'", deadline=30)
    twice.replctl("standby", "switchover")
    wait_for(lambda: twice.value(checkpointed) == twice.value(TIMELINE), 20, "a checkpoint on the new timeline")
    trio.start_daemon(primary)
    assert_same_orders(trio, [])
    twice.sql("drop table wide")


def test_no_checkpoint_is_forced_on_a_timeline_that_has_one(trio, hosts):
    primary = hosts[0]
    latest = "select checkpoint_lsn from pg_control_checkpoint()"
    before = primary.value(latest)
    primary.stop_daemon()
    trio.start_daemon(primary)
    assert trio.wait_healthy() is primary
    holds_for(12, lambda: primary.value(latest) == before, "no checkpoint in a round of the daemon's upkeep")


def test_a_crash_during_crash_recovery_fails_over_and_loses_nothing(trio, hosts):
    """Unlike Patroni, repld restarts a primary in place only once."""
    primary, *standbys = hosts
    primary.replctl("cluster", "settings", "on_crash", "restart")
    slow_disk.write_wal(primary, 10)
    primary.sql("insert into orders values (1)")
    slow_disk.slow_down(primary, "read")
    logged = len(primary.server_log_text())
    primary.kill_postmaster()
    wait_for(lambda: "redo starts" in primary.server_log_text()[logged:], 30, "recovery begins")
    assert not admits_logins(primary) and not trio.primaries(standbys)
    primary.kill_postmaster()
    wait_for(lambda: trio.primaries(standbys), 60, "a new primary")
    assert_same_orders(trio, [1])
    trio.primary().replctl("cluster", "settings", "on_crash", "promote")


@pytest.mark.parametrize("on_crash", ["restart", "promote"])
def test_the_demotion_hook_runs_for_a_primary_that_cannot_start_again(trio, hosts, on_crash):
    primary, *standbys = hosts
    demoted = os.path.join(primary.dir, "demoted")
    primary.run("rm", "-f", demoted)
    primary.replctl("cluster", "settings", "on_crash", on_crash)
    primary.sql("alter system set shared_preload_libraries = missing")
    primary.kill_postmaster()
    wait_for(lambda: trio.primaries(standbys) and os.path.exists(demoted), 60, "a new primary, and the hook has run")
    assert not admits_logins(primary)
    primary.run("sed", "-i", "/shared_preload_libraries/d", os.path.join(primary.data, "postgresql.auto.conf"))
    assert_same_orders(trio, [])


def test_a_standby_that_is_still_starting_follows_a_new_primary(trio, hosts):
    primary, successor, starting = hosts
    end = slow_disk.write_wal(primary, 25)
    primary.sql("insert into orders values (1)")
    wait_for(lambda: starting.value("select pg_last_wal_replay_lsn() > %s", [end]), 30, "it is replayed")
    starting.stop_daemon()
    starting.stop_server()
    slow_disk.slow_down(starting, "read")
    trio.start_daemon(starting)
    wait_for(lambda: child(starting, "startup"), 30, "it starts")
    successor.replctl("standby", "switchover")
    primary.power_off()
    assert not admits_logins(starting)
    wait_for(lambda: trio.streaming(starting, successor), 90, "it streams from the new primary")
    trio.start_daemon(primary)
    assert_same_orders(trio, [1])


def test_every_node_reports_the_true_lag(trio, hosts):
    """One standby receives WAL without replaying it, and the other receives none."""
    primary, paused, cut = hosts

    def is_reported():
        end = primary.value("select pg_current_wal_lsn()")
        true = {host.name: host.value("select %s - pg_last_wal_replay_lsn()", [end]) for host in (paused, cut)}
        shown = [node for host in trio.hosts.values() for node in trio.glance(host)["nodes"] if node["name"] in true]
        return all(abs(node["lag_bytes"] - true[node["name"]]) < 100_000 for node in shown) and true
    paused.replctl("standby", "replay", "pause")
    write_without(primary, [cut])
    slow_disk.write_wal(primary, 10)
    assert min(wait_for(is_reported, 5, "the lag is reported").values()) > 4_000_000
    paused.replctl("standby", "replay", "resume")
    trio.network.heal()
    assert_same_orders(trio, [1])
    assert max(wait_for(is_reported, 5, "its end is reported").values()) < 100_000


def test_with_an_archive_a_switchover_needs_no_rewind_and_a_standby_fed_by_it_is_shown(new_lab):
    needs_product()
    lab = new_lab()
    slow_disk.install(lab)
    archived.build(lab, data=2)
    old, new = lab["n1"], lab["n2"]
    # The shutdown switches the WAL segment, and writes its checkpoint record seconds later. 2 ms for a page, since it also fills the segment.
    slow_disk.make_shutdown_slow(old, 20)
    settings.write_file(os.path.join(old.dir, "slow.write"), " " * 2000, 0o644)
    # pg_rewind removes files that the source lacks, and so does a clone.
    marker = os.path.join(old.data, "only_here")
    settings.write_file(marker, "")
    with lab.writers() as record:
        writes_continue(record, 1)
        new.replctl("standby", "switchover")
        slow_disk.restore(lab)
        assert lab.wait_healthy(60) is new
    assert os.path.exists(marker) and record.lost(new) == []

    def state():
        streams = next(node["streaming"] for node in lab.glance(new)["nodes"] if node["name"] == old.name)
        return streams, http.ask(old, "/patroni").json.get("replication_state"), http.ask(old, "/replica?replication_state=streaming").code
    wait_for(lambda: state() == (True, "streaming", 200), 20, "it is shown as streaming")
    with _streams_refused(new):
        new.sql("insert into kept values (1)", deadline=30)
        new.sql("select pg_switch_wal()")
        wait_for(lambda: old.sql("select 1 from kept"), 60, "the row arrives through the archive")
        wait_for(lambda: state() == (False, "in archive recovery", 503), 20, "it is shown as fed by the archive")
        assert new.replctl("cluster", "show", check=False).code == 25
