"""Which standbys count in synchronous mode. Four data nodes, so that one standby is asynchronous."""
import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg2.extras
import pytest

import hints
from conftest import PATIENT, PATIENT_LEASE, Shelf, needs_product
from hosts import folder, others
from lab import consumers, settings
from lab.lab import holds_for, wait_for, writes_continue
from test_synchronous import events, names

LARGE_COMMIT = "select pg_logical_emit_message(true, 'lab', repeat('x', 50000000))"


def build(lab):
    for number, name in enumerate(("n1", "any", "first", "n4"), 1):
        lab.add(f"n{number}", number, name=name)
    lab.add("w", 9, role="witness")
    lab.start(dict(PATIENT, degrade_delay="10s"))   # time for the steps that follow stop_streams()


@pytest.fixture(scope="module", name="trio_shelf")
def synchronous_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


def counted(lab, primary):
    """The standbys that the cluster and PostgreSQL both count as synchronous."""
    agreed = lab.glance(primary)["synchronous"]
    listed = [host for host in others(lab, primary) if f'"{host.node_name}"' in names(primary)]
    return listed if agreed["required"] == 1 and {host.node_name for host in listed} == set(agreed["standbys"]) else []


@pytest.fixture(name="hosts")
def hosts_fixture(trio):
    """The primary, its two synchronous standbys and the asynchronous one."""
    primary = trio.primary()
    pair = wait_for(lambda: len(found := counted(trio, primary)) == 2 and found, 60, "two synchronous standbys")
    primary.sql("drop table if exists orders; create table orders (id int)", deadline=20)
    return primary, *pair, *(host for host in others(trio, primary) if host not in pair)


def change(host, attribute):
    host.lab.primary().replctl("node", "set", host.node_name, attribute)


def stop_streams(primary, standbys):
    for host in standbys:
        primary.lab.network.cut_port(primary.name, host.name, primary.port)


def throttle(primary, slow):
    for rule in ("-m limit --limit 40/s -j ACCEPT", "-j DROP"):
        slow.run(*f"iptables -w -A LAB -p tcp -s {primary.address} --sport {primary.port} {rule}".split(), unprivileged=False)


def is_waiting(primary):
    return primary.sql("select 1 from pg_stat_activity where wait_event = 'SyncRep' and application_name = 'lab'")


def test_standbys_named_any_and_first_confirm_commits(trio):
    primary = trio.primary()
    rest = [host for host in others(trio, primary) if host.node_name not in ("any", "first")]
    for host in rest:
        change(host, "synchronous=off")
    confirming = "select application_name from pg_stat_replication where sync_state = 'quorum' order by 1"
    wait_for(lambda: primary.sql(confirming) == [("any",), ("first",)], 30, "PostgreSQL counts both")
    with trio.writers() as record:
        _, new, _ = trio.crash_primary(record)
    assert record.lost(new) == []
    for host in rest:
        change(host, "synchronous=on")


def test_a_client_with_the_name_of_the_primary_confirms_nothing(trio, hosts):
    primary, target, *_ = hosts
    words = [f"{trio.bin_dir}/pg_receivewal", "--no-loop", "--synchronous", "-D", folder(trio, "received"),
             "-d", f"{primary.dsn} application_name={primary.node_name}"]
    state = "select sync_state from pg_stat_replication where application_name = %s and flush_lsn is not null"
    with consumers.Program(trio["w"], words), ThreadPoolExecutor() as pool:
        wait_for(lambda: primary.sql(state, [primary.node_name]), 20, "the client confirms WAL")
        stop_streams(primary, hosts[1:])
        commit = pool.submit(primary.sql, "insert into orders values (1)", deadline=60)
        wait_for(lambda: is_waiting(primary), 10, "the commit waits")
        holds_for(3, lambda: not commit.done() and primary.value(state, [primary.node_name]) == "async", "the client does not count")
        trio.network.heal()
        commit.result()
        wait_for(lambda: target.sql("select 1 from orders"), 30, "the target has caught up")
        target.replctl("standby", "switchover")
    assert trio.wait_healthy() is target


def test_an_emptied_list_lets_no_standby_without_the_commit_take_over(trio, hosts):
    primary, *standbys = hosts
    agreed = names(primary)
    stop_streams(primary, standbys)
    with ThreadPoolExecutor() as pool:
        commit = pool.submit(primary.sql, "insert into orders values (1)", deadline=20)
        wait_for(lambda: is_waiting(primary), 10, "the commit waits")
        primary.sql("alter system set synchronous_standby_names = ''")
        primary.sql("select pg_reload_conf()")
        commit.result()
    wait_for(lambda: names(primary) == agreed and events(primary, "synchronous_names_emptied"), 10, "it is reported and undone")
    primary.power_off()
    trio.network.heal()
    holds_for(3 * PATIENT_LEASE, lambda: not trio.primaries(standbys), "no standby is promoted")
    trio.start_daemon(primary)
    assert trio.wait_healthy(90).sql("select id from orders") == [(1,)]


def test_a_newly_listed_standby_is_not_trusted_with_earlier_commits(trio, hosts):
    primary, holder, leaving, newcomer = hosts
    primary.replctl("cluster", "settings", "strict", "on")   # otherwise a standby that lacks commits is not listed at all
    stop_streams(primary, [leaving, newcomer])
    primary.sql("insert into orders values (1)")
    # Nobody confirms anything from now on, so the change of the list cannot complete.
    stop_streams(primary, [holder])
    with ThreadPoolExecutor() as pool:
        pool.submit(change, holder, "synchronous=off")
        wait_for(lambda: f'"{newcomer.node_name}"' in names(primary), 20, "the newcomer is listed")
        for host in (primary, holder):
            host.power_off()
    trio.network.heal()
    holds_for(3 * PATIENT_LEASE, lambda: not trio.primaries([leaving, newcomer]), "no standby without the commit is promoted")
    for host in (holder, primary):
        trio.start_daemon(host)
    assert trio.wait_healthy(90).sql("select id from orders") == [(1,)]
    change(holder, "synchronous=on")
    trio.primary().replctl("cluster", "settings", "strict", "off")


def test_a_switchover_to_an_asynchronous_standby_loses_no_commit(trio, hosts):
    primary, *_, spare = hosts
    with trio.writers() as record:
        writes_continue(record, 1)
        assert spare not in counted(trio, primary)
        primary.replctl("standby", "switchover", "--to", spare.node_name)
        writes_continue(record, 1)
    assert trio.wait_healthy() is spare
    assert record.lost(spare) == []
    wait_for(lambda: len(counted(trio, spare)) == 2, 30, "two standbys are synchronous again")


def test_a_switchover_to_an_asynchronous_standby_that_lacks_a_commit_is_rolled_back(trio, hosts):
    primary, *_, spare = hosts
    stop_streams(primary, [spare])
    primary.sql("insert into orders values (1)")
    assert primary.replctl("standby", "switchover", "--to", spare.node_name, "--force", check=False, limit=120).code == 5
    trio.network.heal()
    assert trio.wait_healthy(90) is primary
    wait_for(lambda: spare.sql("select id from orders") == [(1,)], 30, "the standby receives the commit")
    wait_for(lambda: len(counted(trio, primary)) == 2, 30, "two standbys are synchronous")


def test_a_switchover_goes_to_an_asynchronous_standby_only_on_request(trio, hosts):
    primary, *pair, spare = hosts
    change(spare, "synchronous=off")
    postmaster = primary.postmaster()
    for host, words in ((spare, []), (primary, ["--to", spare.node_name]), (primary, ["--to", spare.node_name, "--force"])):
        assert host.replctl("standby", "switchover", *words, check=False).code == 2
    assert primary.postmaster() == postmaster
    change(spare, "synchronous=on")
    change(spare, "priority=200")
    assert spare not in counted(trio, primary)
    # A drain chooses the target itself.
    primary.replctl("node", "drain", primary.node_name)
    primary.replctl("node", "undrain", primary.node_name)
    assert trio.wait_healthy() in pair
    change(spare, "priority=100")


def test_standbys_that_may_not_be_promoted_make_room_for_one_that_may(trio, hosts):
    primary, *pair, spare = hosts
    for host in pair:
        change(host, "priority=0")
    wait_for(lambda: len(found := counted(trio, primary)) == 2 and spare in found, 30, "the electable standby is synchronous")
    with trio.writers([primary]) as record:
        writes_continue(record, 1)
        primary.power_off()
        wait_for(lambda: trio.primaries([spare]), 60, "it is promoted")
    assert record.lost(spare) == []
    trio.start_daemon(primary)
    for host in pair:
        change(host, "priority=100")


def test_a_standby_without_positions_is_replaced(trio, hosts):
    """A client that never replies stands in for the standby's walreceiver."""
    primary, silent, _, spare = hosts
    term = trio.show(primary)["term"]
    stop_streams(primary, [silent])
    sender = "from pg_stat_replication where application_name = %s"
    primary.sql(f"select pg_terminate_backend(pid) {sender}", [silent.node_name])
    wait_for(lambda: not primary.sql(f"select 1 {sender}", [silent.node_name]), 10, "its walsender has ended")
    with contextlib.closing(psycopg2.connect(primary.local_dsn, application_name=silent.node_name,
                                             connection_factory=psycopg2.extras.PhysicalReplicationConnection)) as link:
        link.cursor().start_replication(start_lsn=primary.value("select pg_current_wal_flush_lsn()"))
        wait_for(lambda: primary.sql(f"select state, flush_lsn, replay_lsn {sender}", [silent.node_name]) == [("streaming", None, None)],
                 10, "it is listed without positions")
        primary.sql("insert into orders values (1)")
        assert silent.replctl("standby", "switchover", "--wait", "2s", check=False).code == 2
        wait_for(lambda: spare in (found := counted(trio, primary)) and silent not in found, 40, "it is replaced")
    assert trio.show(primary)["term"] == term


def test_a_slow_synchronous_standby_delays_no_commit_and_loses_none(trio, hosts):
    """A commit needs any one of two."""
    primary, slow, *_ = hosts
    throttle(primary, slow)
    flushed = "select pg_last_wal_receive_lsn()"
    with trio.writers([primary]) as record:
        moment = time.monotonic_ns()
        primary.sql(LARGE_COMMIT, deadline=60)
        writes_continue(record, 15)   # longer than degrade_delay
        before = slow.value(flushed)
        wait_for(lambda: slow.value(flushed) != before, 20, "it advances")
        assert primary.value("select pg_current_wal_lsn() - %s", [slow.value(flushed)]) > 16 * 2**20
        assert record.longest_gap(since=moment).seconds < 5
        primary.power_off()
        new, = wait_for(lambda: trio.primaries(hosts[1:]), 60, "a new primary")
    assert record.lost(new) == []
    trio.start_daemon(primary)


def test_slow_synchronous_standbys_are_reported_and_the_hint_replaces_one(trio, hosts):
    """Unlike Patroni, repld does not replace a standby that advances."""
    primary, *pair, spare = hosts
    for host in pair:
        throttle(primary, host)
    with ThreadPoolExecutor() as pool:
        commit = pool.submit(primary.sql, LARGE_COMMIT, deadline=90)
        hint = hints.hint_of(primary, "commits", primary.node_name)
        hints.run(primary, hint.replace("NODE", pair[0].node_name), "node set")
        commit.result(20)
    wait_for(lambda: spare in counted(trio, primary), 10, "the fast standby is synchronous")
    hints.wait_gone(primary, "commits", primary.node_name)
    change(pair[0], "synchronous=on")


def test_the_primary_is_renamed_and_its_daemon_restarted_in_a_pause(trio, hosts):
    primary = hosts[0]
    agreed, postmaster, logged = names(primary), primary.postmaster(), len(primary.server_log_text())
    primary.replctl("cluster", "settings", "failover", "manual")
    primary.replctl("cluster", "pause")
    change(primary, "name=renamed")
    primary.node_name = "renamed"
    settings.write_repld(primary)
    primary.stop_daemon()
    trio.start_daemon(primary)
    assert trio.wait_healthy() is primary and primary.postmaster() == postmaster
    holds_for(PATIENT_LEASE, lambda: names(primary) == agreed, "the list stays")
    assert 'synchronous_standby_names" changed to ""' not in primary.server_log_text()[logged:]
    primary.replctl("cluster", "resume")
    primary.power_off()
    trio.start_daemon(primary)
    assert trio.wait_healthy(60) is primary
    primary.sql("insert into orders values (1)", deadline=20)
    primary.replctl("cluster", "settings", "failover", "automatic")
