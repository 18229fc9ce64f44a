"""Replication slots that are missing, made by hand, slow to advance or invalidated."""
import contextlib
import time

import psycopg2
import pytest

from conftest import PATIENT, PATIENT_LEASE, Shelf, needs_postgres, needs_product
from lab import consumers, settings, slow_disk
from lab.consumers import Archiver, Decoder, Load, copies, items, primary_of, wait_for_copies
from lab.lab import holds_for, wait_for, writes_continue
from slotted import USABLE, all_intact, changes, drop_everywhere, standbys, switch_over

# The name is in the title of every process, so that a slow disk delays all reads and not only those of replay.
SERVER = {**consumers.SERVER, "cluster_name": "startup", "autovacuum": "off"}


def build(lab):
    """n3 is never promoted, and no postgres.conninfo names a database."""
    slow_disk.install(lab)
    for number in (1, 2, 3):
        host = lab.add(f"n{number}", number, postgres=SERVER, priority=0 if number == 3 else 100)
        settings.write_file(host.config, settings.repld_text(host).replace(" dbname=repld", ""))
    lab.add("w", 9, role="witness")
    lab.start(PATIENT)
    lab["n1"].sql(consumers.TABLE)


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


def slot(host, name, expression, *values):
    """None if there is no such slot."""
    return host.value(f"select (select {expression} from pg_replication_slots where slot_name = %s)", (*values, name))


def configure(host, name, value):
    host.sql(f"alter system set {name} = {value}")
    host.sql("select pg_reload_conf()")


def insert(primary, number, *readers):
    """Returns the end of the WAL, once the readers have the row."""
    primary.sql("insert into items values (%s)", (number,))
    wait_for(lambda: all(number in items(host) for host in readers), 30, "the row is replayed")
    return primary.value("select pg_current_wal_flush_lsn()")


def create_copied(lab, *names):
    """Logical slots whose copies are loaded on every standby."""
    primary = lab.primary()
    for name in names:
        primary.sql("select pg_create_logical_replication_slot(%s, 'test_decoding')", (name,), deadline=30)
    consume_until_usable(primary, *names)
    primary.replctl("cluster", "restart", "--pending", limit=120)
    wait_for_copies(primary, "ready")


def consume_until_usable(primary, *names):
    def usable():
        for name in names:
            changes(primary, name)
        seen = copies(primary)
        return {name for name, _ in seen} == set(names) and set(seen.values()) <= set(USABLE)
    wait_for(usable, 90, "the copies are usable")


def make_advances_slow(lab, names, seconds, hosts):
    """The consumers confirm so much at once that these hosts need about that long for each copy. Returns their position."""
    primary = lab.primary()
    end = slow_disk.write_wal(primary, seconds)
    for host in hosts:
        wait_for(lambda host=host: host.value("select pg_last_wal_replay_lsn() >= %s", (end,)), 30, "the WAL is replayed")
        slow_disk.slow_down(host, "read")
    primary.sql("select pg_replication_slot_advance(name, %s) from unnest(%s) name", (end, names), deadline=30)
    advancing = "select count(*) from pg_stat_activity where state = 'active' and query ~ '^SELECT pg_replication_slot_adv' " \
                "and now() - query_start > '1 s'"
    wait_for(lambda: all(host.value(advancing) for host in hosts), 30, "the copies are being advanced")
    return end


@pytest.mark.parametrize("name", ["repld_3", "repld_rewind"])
def test_a_slot_of_repld_that_was_recreated_by_hand_reserves_wal_again(trio, name):
    standby = standbys(trio)[0]
    wait_for(lambda: standby.sql("select pg_drop_replication_slot(%s); select pg_create_physical_replication_slot(%s)", (name, name)),
             20, "the slot has no position")
    wait_for(lambda: slot(standby, name, "restart_lsn"), 30, "it retains WAL for the time after a promotion")


def test_a_slot_without_a_position_is_copied(trio):
    """On one standby the operator has created it too."""
    primary, (free, taken) = trio.primary(), standbys(trio)
    for host in (taken, primary):
        host.sql("select pg_create_physical_replication_slot('barman')")
    wait_for_copies(primary, "ready")
    end = insert(primary, -1)
    wait_for(lambda: slot(free, "barman", "restart_lsn >= %s", end), 30, "the copy of an unused slot retains no old WAL")
    with Archiver(trio["w"], primary_of([primary]), "barman"):
        wait_for(lambda: copies(primary) == {("barman", free.name): "ready", ("barman", taken.name): "name_conflict"}, 30,
                 "the slot that protects nothing is reported")
        taken.sql("select pg_drop_replication_slot('barman')")
        wait_for_copies(primary, "ready")
    drop_everywhere(trio, "barman")


def test_a_copy_stops_at_the_replay_position(trio):
    primary, standby = trio.primary(), standbys(trio)[0]
    create_copied(trio, "cdc")
    replayed = insert(primary, -2, standby)
    standby.replctl("standby", "replay", "pause")
    received = insert(primary, -3)
    assert changes(primary, "cdc") == {-2, -3}
    wait_for(lambda: slot(standby, "cdc", "confirmed_flush_lsn >= %s", replayed), 30, "the copy advances as far as it can")
    holds_for(5, lambda: slot(standby, "cdc", "confirmed_flush_lsn <= pg_last_wal_replay_lsn()"), "and no further")
    assert copies(primary)["cdc", standby.name] == "ready"
    standby.replctl("standby", "replay", "resume")
    wait_for(lambda: slot(standby, "cdc", "confirmed_flush_lsn >= %s", received), 30, "the copy catches up")
    drop_everywhere(trio, "cdc")


def test_slow_advances_of_many_copies_do_not_cost_the_lease(trio):
    primary, names = trio.primary(), [f"cdc{number}" for number in range(5)]
    create_copied(trio, *names)
    term = trio.show(primary)["term"]
    with trio.writers([primary], pace=0.1) as record:
        end = make_advances_slow(trio, names, PATIENT_LEASE + 1, standbys(trio))
        wait_for(lambda: all(slot(host, name, "confirmed_flush_lsn >= %s", end) for host in standbys(trio) for name in names), 120,
                 "every copy has advanced")
        writes_continue(record, 0)
    slow_disk.restore(trio)
    assert trio.show(primary)["term"] == term and not record.refused()
    drop_everywhere(trio, *names)


def test_a_copy_whose_advance_takes_over_a_minute_does_not_stay_behind(trio):
    primary, standby = trio.primary(), standbys(trio)[0]
    create_copied(trio, "cdc")
    end = make_advances_slow(trio, ["cdc"], 70, [standby])
    with Load([primary], first=1000):
        wait_for(lambda: not slot(standby, "cdc", "confirmed_flush_lsn < %s", end), 150, "the copy has advanced or given way")
    slow_disk.restore(trio)
    consume_until_usable(primary, "cdc")
    drop_everywhere(trio, "cdc")


@needs_postgres(16)
def test_a_copy_that_is_invalidated_while_it_advances_is_replaced_without_a_restart(trio):
    primary, standby = trio.primary(), standbys(trio)[0]
    create_copied(trio, "cdc")
    server, logged = standby.postmaster(), len(standby.server_log_text())
    configure(standby, "hot_standby_feedback", "off")
    make_advances_slow(trio, ["cdc"], 40, [standby])

    def invalidations():
        return standby.server_log_text()[logged:].count('invalidating obsolete replication slot "cdc"')

    def conflict():
        primary.sql("create table churn ()")
        primary.sql("drop table churn; select pg_log_standby_snapshot()")
        changes(primary, "cdc")
        primary.sql("vacuum pg_class")
        time.sleep(0.5)  # no faster than the slow disk replays
        return invalidations()
    wait_for(conflict, 60, "VACUUM removes catalog rows that the copy needs")
    slow_disk.restore(trio)
    configure(standby, "hot_standby_feedback", "on")
    wait_for(lambda: changes(primary, "cdc") is not None and slot(standby, "cdc", "not conflicting"), 60, "a new copy")
    consume_until_usable(primary, "cdc")
    assert standby.postmaster() == server and invalidations() == 1
    insert(primary, -4)
    new, report = switch_over(trio, standby)
    assert all_intact(report) and -4 in changes(new, "cdc"), report
    drop_everywhere(trio, "cdc")


@needs_postgres(17)
def test_slot_synchronization_gets_a_database_and_does_not_delay_a_shutdown(trio):
    primary, standby = trio.primary(), standbys(trio)[0]
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding', failover => true)")
    worker = "select count(*) from pg_stat_activity where backend_type = 'slotsync worker'"
    with Decoder(trio["w"], primary_of(trio.data_hosts()), "cdc") as decoder:
        primary.sql("truncate items")
        with Load(trio.data_hosts(), first=100000):
            wait_for(lambda: slot(standby, "cdc", "synced and not temporary") and standby.value(worker), 90, "PostgreSQL synchronizes")
            server, logged = standby.postmaster(), len(standby.server_log_text())
            standby.replctl("node", "service", "--action", "restart")
            assert standby.postmaster() != server and "immediate shutdown" not in standby.server_log_text()[logged:]
            wait_for(lambda: standby.value(worker), 60, "the worker is back")
            wait_for_copies(primary, "ready")
            new, report = switch_over(trio, standby)
        assert all_intact(report), report
        wait_for(lambda: decoder.items() == items(new), 30, "the consumer has every row")
    drop_everywhere(trio, "cdc")


def test_a_slot_protects_the_rows_of_a_cascading_standby_throughout_a_failover(trio):
    old, (middle, last) = trio.primary(), standbys(trio)
    last.replctl("standby", "follow", "--upstream", middle.name)
    insert(old, -5, last)
    with contextlib.closing(psycopg2.connect(last.local_dsn)) as reader:
        cursor = reader.cursor()
        cursor.execute("set transaction isolation level repeatable read; select count(*) from items")
        rows = cursor.fetchall()
        wait_for(lambda: slot(middle, "repld_3", "xmin"), 30, "the feedback arrives")
        for other in (last, trio["w"]):
            trio.network.cut_port(middle.name, other.name, 7432)
        old.power_off()
        holds_for(25, lambda: not trio.primaries() and slot(middle, "repld_3", "xmin"), "no primary, and the rows are protected")
        trio.network.heal()
        wait_for(lambda: trio.primaries() == [middle], 60, "the upstream is promoted")
        middle.sql("delete from items")
        middle.sql("vacuum (truncate off) items")
        insert(middle, -6, last)
        cursor.execute("select count(*) from items")
        assert cursor.fetchall() == rows
    trio.start_daemon(old)
    last.replctl("standby", "follow", "--upstream", "primary")


@contextlib.contextmanager
def no_slot_for(member, upstream):
    """Slots of other tools take the place of the member's, and every other that is free or could be freed."""
    fill = """select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name in (%s, 'repld_rewind');
              select pg_create_physical_replication_slot('tool_' || n) from
                generate_series(1, current_setting('max_replication_slots')::int - (select count(*) from pg_replication_slots)) n"""
    upstream.replctl("cluster", "settings", "slot_exclude", "tool_*")
    wait_for(lambda: upstream.sql(fill, (f"repld_{member.node_id}",)), 20, "no slot is free")
    yield
    upstream.sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name ~ '^tool_'")


def fails(host, *words):
    """The command does not report success. Returns what it says."""
    told = host.replctl(*words, "--wait", "15s", check=False)
    assert told.code not in (0, 1), told
    return told.out + told.err


def test_a_rejoin_fails_visibly_while_the_primary_has_no_free_slot(trio):
    old, new = trio.primary(), standbys(trio)[0]
    old.power_off()
    trio.wait_healthy(60, members=[host for host in trio.hosts.values() if host is not old])
    with no_slot_for(old, new):
        trio.start_daemon(old)
        wait_for(lambda: "repld_" in old.value("show primary_slot_name"), 60, "it tries to stream")
        said = fails(old, "node", "rejoin")
        wait_for(lambda: "max_replication_slots" in new.replctl("cluster", "show", check=False).out, 30, "the cause is reported")
        assert "slot" in said, said
    old.replctl("node", "rejoin", limit=120)
    assert trio.streaming(old, new)


def test_following_an_upstream_without_a_free_slot_fails_visibly(trio):
    primary, (middle, last) = trio.primary(), standbys(trio)
    with no_slot_for(last, middle):
        said = fails(last, "standby", "follow", "--upstream", middle.name)
        insert(primary, -7, last)
        assert "slot" in said, said
    last.replctl("standby", "follow", "--upstream", "primary")


def test_a_rejoin_that_connects_but_receives_no_wal_is_no_success(trio):
    """The primary admits the walreceiver again and again, and then finds that the WAL has been removed."""
    primary, standby = trio.primary(), standbys(trio)[1]
    standby.power_off()
    wait_for(lambda: primary.sql("select pg_drop_replication_slot('repld_3')"), 20, "nothing retains its WAL")
    needed = primary.value("select pg_walfile_name(pg_current_wal_lsn())")

    def is_removed():
        primary.sql("select pg_logical_emit_message(true, 'lab', ''), pg_switch_wal()")
        primary.sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots where not active")
        primary.sql("checkpoint")
        return not primary.value("select count(*) from pg_ls_waldir() where name = %s", (needed,))
    wait_for(is_removed, 60, "its WAL is removed")
    wait_for(lambda: slot(primary, "repld_3", "restart_lsn"), 30, "its slot is back")
    trio.start_daemon(standby)
    for words in (["node", "rejoin"], ["standby", "follow"]):
        fails(standby, *words)
    assert "has already been removed" in standby.server_log_text()
    # The refusal may also be late, as from a busy primary.
    standby.run(*"iptables -w -A LAB -p tcp -m string --algo bm --string".split(), "has already been removed", "-j", "DROP", unprivileged=False)
    wait_for(lambda: standby.sql("select 1 from pg_stat_wal_receiver join pg_stat_activity using (pid) "
                                 "where status = 'streaming' and backend_start < now() - interval '1s'"), 30, "a walreceiver waits for WAL")
    fails(standby, "node", "rejoin")
    trio.network.heal()
    standby.replctl("standby", "clone", "--yes", limit=120)
    assert trio.streaming(standby, primary)


def test_slots_are_judged_when_a_former_primary_takes_over_from_its_successor(new_lab):
    """The successor has never reported to it, and the consumer may have read on there. In synchronous mode the successor soon removes it
    from the set, and it could not be elected."""
    lab = new_lab().build(data=3, witness=False, settings_={**PATIENT, "synchronous": "0"}, options={"postgres": {"wal_level": "logical"}})
    first, second, third = lab.data_hosts()
    first.replctl("node", "set", third.node_name, "priority=0")
    first.sql("select pg_create_logical_replication_slot('cdc', 'pgoutput')")
    wait_for(lambda: "cdc" in str(first.replctl("cluster", "slots", check=False)), 30, "repld knows the slot")
    wait_for_copies(first, "feedback_off", "waiting_for_consumer", limit=60)  # the standbys know it
    first.power_off()
    wait_for(lambda: lab.primaries([second]) and lab.streaming(third, second), 60, "the successor leads")
    second.power_off()
    lab.start_daemon(first)
    wait_for(lambda: lab.primaries([first]), 60, "the former primary takes over")
    wait_for(lambda: [each["evidence"] for each in first.replctl("cluster", "event", "--event", "slot_failover", form="json").json["events"]
                      if each["node_name"] == first.node_name] == [{"cdc": "unknown"}], 30, "the slot is judged")
