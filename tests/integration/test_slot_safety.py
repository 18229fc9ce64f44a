"""Copies of slots cost no more than their originals (R50), and no consumer skips changes unnoticed (R48)."""
import json
import os
import pathlib
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg2
from psycopg2.extras import LogicalReplicationConnection, PhysicalReplicationConnection

import slotted
from conftest import PATIENT, needs_postgres
from hosts import folder
from lab import processes, slow_disk
from lab.consumers import (
    SERVER, Archiver, Decoder, Load, OffsetConsumer, consume_until, copies, failover_reports, items, primary_of, slot_names,
    wait_for_copies)
from lab.host import Host
from lab.lab import holds_for, wait_for
from slotted import (
    USABLE, acknowledge, all_intact, at_risk, build, changes, drop_everywhere, promoted, standbys, switch_over, watch)

invariants, lab_fixture, shelf_fixture = slotted.invariants, slotted.lab_fixture, slotted.shelf_fixture

LEFT_THE_FORK = r"""
select pg_walfile_name(substring(pg_read_file('pg_wal/' || left(file, 8) || '.history') from '(\S+/\S+)\t[^\t]*$')::pg_lsn) < file
from pg_walfile_name(pg_current_wal_insert_lsn()) file"""


class PromptConsumer(OffsetConsumer):
    """Reconnects as soon as the new primary has copied its slot, and so races with the swap."""
    first_server, admitted = None, False

    def _read(self, link):
        server, cursor = link.info.dsn_parameters["host"], link.cursor()
        self.first_server = self.first_server or server
        if server != self.first_server and not self.admitted:
            cursor.execute("select from pg_replication_slots where slot_name ~ '_held$' and confirmed_flush_lsn is not null")
            self.admitted = cursor.rowcount > 0
        else:
            super()._read(link)


def slot_warnings(lab):
    return [each for each in lab.glance(lab["w"])["warnings"] if each["check"] == "slots" and "--acknowledge" in each["hint"]]


def write_segment(lab):
    lab.primary().sql("select pg_logical_emit_message(true, 'lab', ''), pg_switch_wal()")


def oldest_held(host):
    """How many transactions ago, by any of its slots."""
    return host.value("select coalesce(max(greatest(age(xmin), age(catalog_xmin))), 0) from pg_replication_slots")


def lose_what_the_consumer_has(lab, consumer, number):
    def fault(old):
        for (pid,) in old.sql("select pid from pg_stat_replication where application_name ~ '^n[0-9]'"):
            processes.send(pid, signal.SIGSTOP)
        old.stop_daemon(signal.SIGKILL)  # or it would tell the standbys how far the consumer is
        old.sql("set synchronous_commit = local;"
                "select pg_logical_emit_message(false, 'lab', repeat('x', 1000000)); insert into items values (%s)", (number,))
        wait_for(lambda: number in consumer.items, 10, "the consumer is ahead")
        old.power_off()
    return promoted(lab, fault)[0]


def test_a_consumer_that_may_be_ahead_is_locked_out_until_an_operator_has_looked(lab):
    lab.primary().sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    with PromptConsumer(lab.data_hosts(), "cdc") as consumer:
        wait_for_copies(lab.primary(), *USABLE)
        new = lose_what_the_consumer_has(lab, consumer, -10)
        new.sql("insert into items values (-11)")
        wait_for(lambda: consumer.refusals and slot_warnings(lab), 20, "the consumer fails, and the cluster warns")
        assert new.replctl("cluster", "show", check=False).code == 25 and -11 not in consumer.items
        assert new.replctl("cluster", "slots", "--acknowledge", "other", check=False).code == 2
        high, low = at_risk(new)["cdc"]["fork"].split("/")
        fork = int(high, 16) << 32 | int(low, 16)
        assert consumer.offset > fork
        consumer.offset = fork
        acknowledge(lab["w"], "cdc")
        wait_for(lambda: -11 in consumer.items and not slot_warnings(lab), 20, "the held slot had every change")
    drop_everywhere(lab, "cdc")
    wait_for(lambda: not any("cdc_held" in slot_names(host) for host in lab.data_hosts()), 20, "nothing is left")


def test_a_held_slot_that_blocks_a_switchover_names_the_acknowledgement(new_lab):
    lab = build(new_lab())
    old = lab.primary()
    old.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    with PromptConsumer(lab.data_hosts(), "cdc") as consumer:
        wait_for_copies(old, *USABLE)
        new = promoted(lab, Host.power_off)[0]
        wait_for(lambda: consumer.refusals and slot_warnings(lab), 20, "the consumer is locked out")
        lab.wait_healthy(90)
        told = old.replctl("standby", "switchover", "--dry-run", check=False, limit=60)
        assert told.code == 0 or "cluster slots --acknowledge cdc" in told.out + told.err, told
        acknowledge(new, "cdc")
        with Load(lab.data_hosts()):
            old.replctl("standby", "switchover", limit=120)


def test_the_first_copy_of_a_slot_is_held_although_it_is_slow(new_lab):
    lab = new_lab()
    slow_disk.install(lab)
    build(lab)
    lab.primary().sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    with PromptConsumer(lab.data_hosts(), "cdc", retry=0.002) as consumer:
        wait_for_copies(lab.primary(), *USABLE)
        for host in standbys(lab):
            slow_disk.slow_fsync(host, 0.03)
        new = lose_what_the_consumer_has(lab, consumer, -13)
        wait_for(lambda: consumer.refusals and slot_warnings(lab), 20, "the consumer is locked out")
        assert "cdc_held" in slot_names(new)


def test_a_consumer_cannot_take_the_name_while_its_slot_is_swapped(new_lab):
    """On a slow disk its attempt to create the slot waits for the drop of the old one, and on one core it then runs first."""
    lab = new_lab()
    slow_disk.install(lab)
    build(lab)
    lab.primary().sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    with PromptConsumer(lab.data_hosts(), "cdc", retry=0.002) as consumer:
        wait_for_copies(lab.primary(), *USABLE)
        new = promoted(lab, Host.power_off)[0]
        new.sql("insert into items values (-12)")
        wait_for(lambda: consumer.refusals and slot_warnings(lab), 20, "the consumer is locked out")
        slow_disk.slow_fsync(new, 0.05)
        os.sched_setaffinity(new.postmaster(), [max(os.sched_getaffinity(0))])
        acknowledge(new, "cdc")
        wait_for(lambda: -12 in consumer.items, 20, "the consumer resumes where it was")


def test_a_held_slot_is_restored_even_if_its_lock_is_gone(lab):
    lab.primary().sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    wait_for(lambda: changes(lab.primary(), "cdc") is not None and set(copies(lab.primary()).values()) <= set(USABLE), 60, "copies")
    new = promoted(lab, Host.power_off)[0]
    new.sql("insert into items values (-14)")
    new.sql("select pg_drop_replication_slot('cdc')")
    acknowledge(new, "cdc")
    assert -14 in changes(new, "cdc")
    drop_everywhere(lab, "cdc")


def test_a_held_slot_is_recorded_before_it_exists(lab):
    """A primary that fails right after its promotion must still drop that slot as a standby."""
    def record_at_creation(hosts):
        end = time.monotonic() + 120
        while time.monotonic() < end:
            for host in hosts:
                if pathlib.Path(host.data, "pg_replslot", "cdc_held").exists():
                    return json.loads(pathlib.Path(host.dir, "state", "slot-copies").read_text(encoding="utf-8"))
            time.sleep(0.001)
        raise AssertionError("no slot was held")

    lab.primary().sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    wait_for(lambda: changes(lab.primary(), "cdc") is not None and set(copies(lab.primary()).values()) <= set(USABLE), 60, "copies")
    with ThreadPoolExecutor(1) as background:
        record = background.submit(record_at_creation, standbys(lab))
        new = promoted(lab, Host.power_off)[0]
        assert "cdc_held" in record.result().get("left", [])
    acknowledge(new, "cdc")
    drop_everywhere(lab, "cdc")


@needs_postgres(16, most=16)
def test_without_slot_hold_the_warning_outlasts_restarts_and_switchovers(new_lab):
    lab = build(new_lab(), slot_hold="off")
    lab.primary().sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    with OffsetConsumer(lab.data_hosts(), "cdc") as consumer:
        with Load(lab.data_hosts()):
            wait_for_copies(lab.primary(), "ready")
        new = lose_what_the_consumer_has(lab, consumer, -10)
        assert "cdc_held" not in slot_names(new)
    new.stop_daemon()
    lab.start_daemon(new)
    wait_for(lambda: slot_warnings(lab), 20, "the warning is back")
    new = lab.wait_healthy(60)
    drop_everywhere(lab, "cdc")
    target = standbys(lab)[0]
    target.replctl("standby", "switchover", limit=120)
    wait_for(lambda: [each["node"] for each in slot_warnings(lab)] == [target.name], 20, "the next primary warns")
    acknowledge(new, "cdc")
    wait_for(lambda: not slot_warnings(lab), 20, "the warning is gone")


def test_the_copies_of_an_abandoned_slot_give_way(lab):
    primary = lab.primary()
    primary.sql("select pg_create_logical_replication_slot('forgotten', 'test_decoding')")
    primary.sql("select pg_create_physical_replication_slot('retired', true)")
    # From 16 on a copy starts at the present, and is not ready until the consumer has read that far.
    wait_for(lambda: changes(primary, "forgotten") is not None and copies(primary) and set(copies(primary).values()) <= set(USABLE),
             90, "the copies are ready")
    primary.replctl("cluster", "settings", "slot_retention", "64MB")
    watch(lab.data_hosts()).retention = 64 * 1024 ** 2
    for _ in range(6):
        write_segment(lab)
    wait_for_copies(primary, "over_retention")
    wait_for(lambda: not any(name in ("forgotten", "retired") or name.startswith("repld_s")
                             for host in standbys(lab) for name in slot_names(host)), 20, "the standbys retain nothing")
    assert {"forgotten", "retired"} <= slot_names(primary)
    primary.replctl("cluster", "settings", "slot_retention", "10GB")
    drop_everywhere(lab, "forgotten", "retired")


@needs_postgres(16)
def test_replay_goes_on_while_a_copy_is_created_without_feedback(new_lab):
    lab = build(new_lab(), {"hot_standby_feedback": "off"})
    primary, standby = lab.primary(), standbys(lab)[0]
    primary.sql("create table counter as select 0 as n, repeat('x', 1000) as filler")
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    blocker = psycopg2.connect(primary.local_dsn)
    blocker.cursor().execute("select pg_current_xact_id()")  # the seed has to wait
    wait_for(lambda: any(name.startswith("repld_seed") for name in slot_names(standby)), 20, "the seed is being created")
    blocker.close()
    for _ in range(300):
        count = primary.value("update counter set n = n + 1 returning n")
    wait_for(lambda: standby.value("select n from counter") == count, 5, "replay keeps up")
    wait_for(lambda: changes(primary, "cdc") is not None and set(copies(primary).values()) == {"feedback_off"}, 60, "copies")


def test_the_slot_of_an_outside_standby_does_not_hold_back_vacuum_after_a_switchover(lab):
    outside, source = lab["w"], primary_of(lab.data_hosts())
    data = os.path.join(folder(lab, "outside"), "data")
    outside.pg("pg_basebackup", "-d", source, "-D", data, "-c", "fast", "-N", "-C", "-S", "reports", limit=120)
    with open(os.path.join(data, "postgresql.auto.conf"), "w", encoding="utf-8") as file:
        file.write(f"primary_conninfo = '{source}'\nprimary_slot_name = 'reports'\nlisten_addresses = ''\n"
                   f"unix_socket_directories = '{data}'\nlogging_collector = off\n")
    outside.run("touch", os.path.join(data, "standby.signal"))
    outside.pg("pg_ctl", "start", "-D", data, "-w", "-s", "-l", f"{data}.log", limit=60)
    try:
        wait_for(lambda: lab.primary().value("select xmin is not null from pg_replication_slots where slot_name = 'reports'"), 30,
                 "its feedback arrives")
        wait_for_copies(lab.primary(), "ready")
        new, report = switch_over(lab)
        assert all_intact(report), report
        for _ in range(200):
            new.sql("select pg_current_xact_id()")
        wait_for(lambda: oldest_held(new) < 100, 60, "the horizon moves on")
        wait_for_copies(new, "ready")
    finally:
        outside.pg("pg_ctl", "stop", "-D", data, "-m", "immediate", "-w", "-s")
    drop_everywhere(lab, "reports")


def test_a_copy_that_a_receiver_has_used_advances_again(lab):
    primary, standby = lab.primary(), standbys(lab)[0]
    primary.sql("select pg_create_physical_replication_slot('stray', true)")
    wait_for(lambda: "stray" in slot_names(standby), 30, "the copy exists")
    with closing(psycopg2.connect(standby.local_dsn, connection_factory=PhysicalReplicationConnection)) as stray:
        cursor = stray.cursor()
        cursor.execute("IDENTIFY_SYSTEM")
        cursor.start_replication("stray", start_lsn=cursor.fetchone()[2])
        primary.sql("select pg_create_physical_replication_slot('later', true), pg_logical_emit_message(true, 'lab', '')")
        wait_for(lambda: "later" in slot_names(standby), 30, "the standby has read its slots again")
    end = primary.value("select end_lsn from pg_replication_slot_advance('stray', pg_current_wal_flush_lsn())")
    wait_for(lambda: standby.value("select restart_lsn from pg_replication_slots where slot_name = 'stray'") == end, 30, "it advances")
    drop_everywhere(lab, "stray", "later")


@needs_postgres(16)
def test_a_stalled_consumer_of_a_copy_does_not_hold_back_vacuum(lab):
    """The other copy is ahead of its original at first, as in https://github.com/patroni/patroni/issues/3386."""
    primary, (stalled, ahead) = lab.primary(), standbys(lab)
    primary.sql("select pg_create_logical_replication_slot('stray', 'test_decoding')")
    slotted.consume_until_ready(primary, "stray")
    primary.sql("insert into items values (-63)")
    wait_for(lambda: changes(ahead, "stray"), 30, "the copy is read")
    wait_for(lambda: copies(primary)["stray", ahead.name] == "waiting_for_consumer", 30, "it would skip a change")
    with closing(psycopg2.connect(stalled.local_dsn, options="-c wal_sender_timeout=0",
                                  connection_factory=LogicalReplicationConnection)) as stray:
        wait_for(lambda: stray.cursor().start_replication("stray") is None, 30, "the consumer has the copy")
        wait_for(lambda: copies(primary)["stray", stalled.name] == "name_conflict", 30, "it is reported")
        for _ in range(200):
            primary.sql("select pg_current_xact_id()")
        newest = primary.value("select pg_current_xact_id()::xid")

        def released():
            primary.sql("select pg_current_xact_id(); checkpoint")
            changes(primary, "stray")
            return oldest_held(primary) < primary.value("select age(%s::xid)", (newest,))
        wait_for(released, 90, "the horizon moves on")
        slotted.consume_until_ready(primary, "stray")
    drop_everywhere(lab, "stray")


def test_a_copy_is_still_dropped_after_repld_has_used_it(lab):
    """It does for a moment, when it clears the slot's xmin."""
    primary, standby = lab.primary(), standbys(lab)[0]
    primary.sql("select pg_create_physical_replication_slot('used', true)")
    wait_for_copies(primary, "ready")
    with closing(psycopg2.connect(standby.local_dsn, application_name="repld", connection_factory=PhysicalReplicationConnection)) as own:
        cursor = own.cursor()
        cursor.execute("IDENTIFY_SYSTEM")
        cursor.start_replication("used", start_lsn=cursor.fetchone()[2])
        primary.sql("select pg_create_physical_replication_slot('later', true)")
        wait_for(lambda: "later" in slot_names(standby), 30, "the standby has read its slots again")
    drop_everywhere(lab, "used", "later")


@needs_postgres(16, most=16)
def test_copies_that_cannot_advance_do_not_hold_back_vacuum(new_lab):
    """One standby is down. The other streams, but its daemon hears nothing from the primary's."""
    lab = build(new_lab(), {"max_slot_wal_keep_size": "1GB"})
    primary, (down, deaf) = lab.primary(), standbys(lab)
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    with Decoder(lab["w"], primary_of([primary]), "cdc"), Load([primary], first=1000):
        wait_for_copies(primary, "ready")
        primary.replctl("node", "voter", down.name, "off")
        wait_for(lambda: lab.glance(primary)["nodes"][3]["voter"], 30, "the witness votes instead")
        down.power_off()
        lab.network.cut_port(primary.name, deaf.name, int(primary.peer.rsplit(":", 1)[1]))
        wait_for(lambda: "cdc" not in slot_names(deaf), 60, "the copy gives way")
        held = "select count(*) from pg_replication_slots where slot_name ~ '^repld_' and greatest(age(xmin), age(catalog_xmin)) > 100"
        wait_for(lambda: primary.value(held) == 0, 10, "only the slot itself holds rows")
        lab.network.heal()
        lab.start_daemon(down)
        lab.wait_healthy(60)
        wait_for_copies(primary, "ready")


def test_a_copy_is_not_ready_without_its_plugin(lab):
    primary, standby = lab.primary(), standbys(lab)[0]
    library = os.path.join(os.path.dirname(lab.bin_dir), "lib", "test_decoding.so")

    def install(host):
        os.makedirs(os.path.join(host.dir, "lib"), exist_ok=True)
        shutil.copy(library, os.path.join(host.dir, "lib", "orders.so"))
    for host in lab.data_hosts():
        host.sql(f"alter system set dynamic_library_path = '$libdir:{host.dir}/lib'")
        if host.value("select count(*) from pg_settings where name = 'output_plugin_libraries'"):
            host.sql("alter system set output_plugin_libraries = pgoutput, test_decoding, orders")
        host.sql("select pg_reload_conf()")
    install(primary)
    wait_for(lambda: primary.sql("select pg_create_logical_replication_slot('cdc', 'orders')"), 10, "the slot is created")
    wait_for_copies(primary, "plugin_missing", "failed")
    assert standby.replctl("standby", "switchover", "--dry-run", check=False).code == 2
    for host in standbys(lab):
        install(host)
    wait_for(lambda: changes(primary, "cdc") is not None and set(copies(primary).values()) <= set(USABLE), 60, "copies")
    primary.sql("insert into items values (-12)")
    assert -12 in changes(switch_over(lab, standby)[0], "cdc")
    drop_everywhere(lab, "cdc")


def test_a_receiver_resumes_after_two_promotions_of_a_cluster_that_archives(new_lab):
    lab = build(new_lab(), {"archive_mode": "on", "archive_command": "'true'"})
    lab.primary().sql("select pg_create_physical_replication_slot('barman', true)")
    archiver = Archiver(lab["w"], primary_of(lab.data_hosts()), "barman")

    def receive():
        lab.primary().sql("select pg_logical_emit_message(true, 'lab', '')")
        segment = lab.primary().switch_wal()
        wait_for(lambda: archiver.has_everything_up_to(segment), 30, "pg_receivewal has every segment")
    with archiver:
        wait_for(lambda: lab.primary().value("select active from pg_replication_slots where slot_name = 'barman'"), 20, "streaming")
        receive()
        end = lab.primary().value("select pg_logical_emit_message(true, 'lab', '')")
        wait_for(lambda: lab.primary().value("select restart_lsn >= %s from pg_replication_slots where slot_name = 'barman'", (end,)),
                 20, "it has begun the next segment")
        wait_for_copies(lab.primary(), "ready")
    for _ in range(2):
        primary, report = promoted(lab, Host.kill_postmaster)
        assert all_intact(report), report
        wait_for(lambda: lab.primary().value(LEFT_THE_FORK), 10, "the primary has begun a new segment")
        primary.sql("select pg_logical_emit_message(true, 'lab', '')")   # a fork at the very start of a segment is reported as unknown
        lab.wait_replicated(primary)
        wait_for_copies(primary, "ready")
    with archiver:
        receive()


@needs_postgres(18)
def test_the_idle_timeout_does_not_invalidate_the_copy_of_a_slot_in_use(new_lab):
    lab = build(new_lab(), {"idle_replication_slot_timeout": "30s", "autovacuum": "off"})
    primary, standby = lab.primary(), standbys(lab)[0]
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    with Decoder(lab["w"], primary_of(lab.data_hosts()), "cdc") as decoder:
        with Load([primary]):
            wait_for_copies(primary, "ready")
        idle = "select extract(epoch from now() - inactive_since) < 30 from pg_replication_slots where slot_name = 'cdc'"
        holds_for(60, lambda: standby.value(f"select coalesce(({idle}), true)"), "the copy is never idle for that long")
        primary, report = switch_over(lab, standby)
        assert all_intact(report), report
        primary.sql("insert into items values (-13)")
        wait_for(lambda: decoder.items() == items(primary), 30, "the consumer has every row")


def test_too_few_slots_cost_copies_but_no_standby(new_lab):
    lab = build(new_lab(), {"max_replication_slots": "5"})
    primary, standby = lab.primary(), standbys(lab)[0]
    standby.sql("select pg_create_physical_replication_slot('local', true)")
    for name in ("first", "second"):
        primary.sql("select pg_create_physical_replication_slot(%s, true)", (name,))
    wait_for(lambda: sorted(state for (_, node), state in copies(primary).items() if node == standby.name) == ["no_free_slot", "ready"],
             30, "one copy has no room")
    standby.replctl("standby", "switchover", limit=120)
    assert lab.wait_healthy(60) is standby and slot_names(standby) >= {f"repld_{host.node_id}" for host in standbys(lab)}


@needs_postgres(13, most=15)   # Later, the standby creates this copy without a start.
def test_a_copy_that_a_start_loads_goes_although_its_slot_is_dropped_meanwhile(new_lab):
    lab = build(new_lab(), lease_duration="6s", heartbeat_interval="1s")
    primary, standby = lab.primary(), standbys(lab)[0]
    primary.sql("select pg_create_logical_replication_slot('lasting', 'test_decoding')")
    wait_for_copies(primary, *USABLE)
    primary.replctl("cluster", "pause")
    standby.replctl("node", "service", "--action", "stop")
    primary.sql("select pg_create_logical_replication_slot('brief', 'test_decoding')")
    record = pathlib.Path(standby.dir, "state", "slot-copies")
    wait_for(lambda: record.exists() and "brief" in record.read_text(), 30, "the staged copy is recorded")
    primary.daemon.send_signal(signal.SIGSTOP)
    try:
        standby.replctl("node", "service", "--action", "start")
        assert "brief" in slot_names(standby)
        primary.sql("select pg_drop_replication_slot('brief')")
    finally:
        primary.daemon.send_signal(signal.SIGCONT)
    wait_for(lambda: "brief" not in slot_names(standby), 30, "the copy is dropped")


def hold_reports(primary):
    primary.sql("create function public.refuse() returns trigger language plpgsql as $$ begin raise 'not yet'; end $$; "
                "create trigger held before insert on repld.events for each row when (new.event = 'slot_failover') "
                "execute function public.refuse()", database="repld")


def test_the_report_of_a_failover_outlasts_power_cuts_before_it_is_in_the_table(new_lab):
    """The slow disk makes the report come well after the promotion, and the trigger keeps it out of repld.events. The first
    attempts to save it fail."""
    lab = new_lab()
    slow_disk.install(lab)
    lab.build(data=2, settings_=dict(PATIENT, on_crash="promote"), options={"postgres": SERVER})
    old, new = lab.data_hosts()
    old.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    consume_until(old, "cdc", *USABLE)
    hold_reports(old)
    saved = pathlib.Path(new.dir, "state", "events.json")
    saved.mkdir()
    slow_disk.slow_fsync(new, 0.1)
    slow_disk.slow_down(old, "control", 5)   # or it may recover first, and be elected again
    old.kill_postmaster()
    wait_for(lambda: str(saved) in new.log_text(), 60, "the failure is logged")
    saved.rmdir()
    wait_for(lambda: "slot_failover" in saved.read_text(encoding="utf-8"), 60, "the report is saved")
    report, = (each for each in json.loads(saved.read_text(encoding="utf-8"))["events"] if each["event"] == "slot_failover")
    slow_disk.restore(lab)
    old.power_off()
    for _ in range(2):
        new.power_off()
        lab.start_daemon(new)
        wait_for(lambda: new.value("select true"), 60, "its server is up")
    wait_for(lambda: lab.primaries() == [new], 90, "it is the primary again")
    new.sql("drop trigger held on repld.events", database="repld")
    wait_for(lambda: not saved.exists(), 60, "the report is delivered")
    # A promotion that was cut short is judged again, so there may be a later report too.
    assert new.value("select count(*) from repld.events where event = 'slot_failover' and event_time = %s",
                     [report["time"]], database="repld") == 1


def test_the_report_of_a_standby_outlasts_a_power_cut_of_the_primary(new_lab):
    lab = new_lab()
    lab.build(data=2, settings_=PATIENT)
    primary, standby = lab.data_hosts()
    hold_reports(primary)
    report = {"event": "slot_failover", "successful": False, "evidence": json.dumps({"cdc": "lost"})}
    sent, received = (pathlib.Path(host.dir, "state", "events.json") for host in (standby, primary))
    standby.power_off()
    sent.write_text(json.dumps({"version": 1, "events": [report]}), encoding="utf-8")
    lab.start_daemon(standby)
    wait_for(lambda: not sent.exists() and received.exists(), 60, "the primary has taken over the report")
    for host in (standby, primary):
        host.power_off()
    for host in (primary, standby):
        lab.start_daemon(host)
    wait_for(lab.primaries, 90, "there is a primary again")[0].sql("drop trigger held on repld.events", database="repld")
    wait_for(lambda: not sent.exists() and not received.exists(), 60, "the report is delivered")
    query = "select node_name from repld.events join repld.nodes using (node_id) where evidence->>'cdc' = 'lost'"
    wait_for(lambda: standby.value(query, database="repld") == standby.name, 30, "it is the standby's event")


def test_a_slot_is_not_intact_after_a_primary_that_never_reported(new_lab):
    """n1 can still tell where its WAL ends, but the consumer may have read more from n2."""
    lab = build(new_lab(), max_lag="1GB", synchronous=0)
    n1, n2, n3 = lab.data_hosts()
    n1.sql("select pg_create_logical_replication_slot('changes', 'test_decoding')", deadline=30)
    consume_until(n1, "changes", *USABLE)
    lab.wait_replicated(n1)
    lab.network.cut_pair("n2", "n3")
    os.chmod(n1.data, 0o777)   # so that it does not start again
    n1.kill_postmaster()
    first, = wait_for(lambda: lab.primaries([n2, n3]), 60, "a standby is promoted")
    second = n3 if first is n2 else n2
    first.sql("create table only_here ()")
    first.power_off()
    lab.network.heal()
    report, = wait_for(lambda: failover_reports(second), 90, "the other standby is promoted, and reports on the slots")
    assert "changes=unknown" in report, report
