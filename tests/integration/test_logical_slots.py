"""Replication slots follow the primary. Judged by what real consumers receive. The witness's host runs the consumers."""
import concurrent.futures
import contextlib
import glob
import json
import os
import shutil
import signal
import time

import psycopg2
import pytest
import slotted
from conftest import SETTINGS, needs_debian_postgres, needs_postgres
from lab import consumers, processes, sandbox
from lab.consumers import Archiver, Decoder, Load, copies, failover_reports, items, primary_of, slot_names, wait_for_copies
from lab.host import Host
from lab.lab import NotInTime, holds_for, wait_for
from slotted import (
    USABLE, VERSION, acknowledge, all_intact, at_risk, build, changes, consume_until_ready, drop_everywhere, promoted, standbys,
    start_subscriber, switch_over, watch)

invariants, lab_fixture, shelf_fixture = slotted.invariants, slotted.lab_fixture, slotted.shelf_fixture


@pytest.mark.main
def test_three_consumers_get_everything_through_a_switchover_and_a_crash(lab):
    primary, source = lab.primary(), primary_of(lab.data_hosts())
    assert not copies(primary) and not os.path.exists(os.path.join(primary.dir, "state", "slot-copies"))
    servers = [host.postmaster() for host in lab.data_hosts()]
    subscriber = start_subscriber(lab)
    plugin = "wal2json" if consumers.has_library(primary, "wal2json") else "test_decoding"
    primary.sql("select pg_create_logical_replication_slot('cdc', %s)", (plugin,))
    primary.sql("select pg_create_physical_replication_slot('barman', true)")
    consumers.subscribe(subscriber, lab.data_hosts(), "reports")
    with Decoder(subscriber, source, "cdc") as decoder, Archiver(subscriber, source, "barman") as archiver:
        with Load(lab.data_hosts()):
            seen = wait_for_copies(primary, *USABLE)
            assert len(seen) == 6 and ("restart_required" in seen.values()) == (VERSION < 16), seen
            assert [host.postmaster() for host in lab.data_hosts()] == servers, "no restart without a command"
            assert "reports (" in primary.replctl("cluster", "slots").out
            primary, report = switch_over(lab)
            assert report.startswith('"barman", "cdc", "reports": intact'), report
            wait_for(lambda: decoder.items() and archiver.keep_running() is None and set(copies(primary).values()) <= set(USABLE),
                     90, "the standbys of the new primary have copies")
            primary, report = promoted(lab, Host.kill_postmaster)
            assert all_intact(report), report
        wait_for(lambda: items(subscriber) == items(primary), 30, "the subscriber has exactly the primary's rows")
        wait_for(lambda: decoder.items() == items(primary), 30, "pg_recvlogical has every row")
        segment = primary.value("select pg_walfile_name(pg_current_wal_flush_lsn())")
        wait_for(lambda: archiver.has_everything_up_to(segment), 30, "pg_receivewal has every segment")
    subscriber.sql("drop subscription reports", deadline=30)
    subscriber.stop_server()
    drop_everywhere(lab, "cdc", "barman")


def test_a_transaction_that_was_open_when_the_slot_was_copied_arrives(lab):
    """Decoding from restart_lsn needs the snapshot that the primary has stored there. Without it the commit is skipped."""
    primary = lab.primary()
    primary.sql("select pg_create_logical_replication_slot('slow', 'test_decoding')")
    wait_for(lambda: changes(primary, "slow") is not None and set(copies(primary).values()) <= set(USABLE), 60, "copies")
    with contextlib.closing(psycopg2.connect(primary.local_dsn)) as first, \
            contextlib.closing(psycopg2.connect(primary.local_dsn)) as second:
        first.cursor().execute("insert into items values (-1)")
        primary.sql("checkpoint")
        second.cursor().execute("insert into items values (-2)")
        first.commit()
        primary.sql("checkpoint")
        assert changes(primary, "slow") | changes(primary, "slow") == {-1}
        second.commit()
    server = primary.postmaster()
    restarted = primary.replctl("cluster", "restart", "--pending", limit=120)
    assert ("nothing to do" in restarted.out) == (VERSION >= 16) and primary.postmaster() == server, restarted
    wait_for_copies(primary, "ready")
    primary, report = switch_over(lab)
    assert report.startswith('"slow": intact'), report
    assert -2 in changes(primary, "slow")
    drop_everywhere(lab, "slow")


def test_an_excluded_slot_and_a_slot_of_the_standby_are_left_alone(lab):
    primary, standby = lab.primary(), standbys(lab)[0]
    refused = primary.replctl("cluster", "settings", "slot_exclude", "it's", check=False)
    assert refused.code == 1 and "slot_exclude" in refused.err, refused
    primary.replctl("cluster", "settings", "slot_exclude", "scratch_*")
    standby.sql("select pg_create_physical_replication_slot('local', true)")
    for name in ("scratch_1", "kept"):
        primary.sql("select pg_create_physical_replication_slot(%s, true)", (name,))
    wait_for(lambda: copies(primary)["kept", standby.name] == "ready", 20, "the other slot is copied")
    assert copies(primary)["scratch_1", standby.name] == "excluded" and "scratch_1" not in slot_names(standby)
    primary.replctl("cluster", "settings", "slot_failover", "off")
    wait_for(lambda: "kept" not in slot_names(standby), 20, "the copy is dropped")
    assert "slot_failover on" in primary.replctl("doctor", check=False).out
    primary.replctl("cluster", "settings", "slot_failover", "on")
    primary.replctl("cluster", "settings", "slot_exclude", "")
    drop_everywhere(lab, "scratch_1", "kept")
    standby.sql("select pg_drop_replication_slot('local')")


def test_a_slot_that_was_dropped_while_a_node_was_away_is_dropped_after_a_promotion(lab):
    old, (successor, away) = lab.primary(), standbys(lab)

    def remembered(host):
        with open(os.path.join(host.dir, "state", "slot-copies"), encoding="utf-8") as file:
            return json.load(file)["dropped"]
    old.sql("select pg_create_physical_replication_slot('retired', true)")
    wait_for_copies(old, "ready")
    away.stop_daemon(signal.SIGTERM)
    old.sql("select pg_drop_replication_slot('retired')")
    wait_for(lambda: "retired" not in slot_names(successor), 20, "the other standby drops its copy")
    successor.replctl("standby", "switchover", limit=120)
    reports = failover_reports(away)
    lab.start_daemon(away)
    lab.wait_healthy(90)
    wait_for(lambda: "retired" not in slot_names(away), 20, "the node that was away drops its copy")
    assert failover_reports(away) == reports, "the slot is not reported as lost"
    wait_for(lambda: not any(map(remembered, lab.data_hosts())), 30, "the name is forgotten")


@pytest.mark.skipif(VERSION < 17, reason="PostgreSQL synchronizes slots from 17 on")
def test_a_dropped_failover_slot_does_not_return_with_a_promotion(lab):
    """PostgreSQL's worker sleeps for up to 30 s. Here it is stopped until the primary is down."""
    old, successor = lab.primary(), standbys(lab)[0]
    for name in ("retired", "current"):
        old.sql("select pg_create_logical_replication_slot(%s, 'test_decoding', failover => true)", (name,))
    wait_for(lambda: changes(old, "retired") | changes(old, "current") == set() and set(copies(old).values()) == {"ready"},
             90, "the copies are ready")
    server = old.postmaster()
    worker = successor.value("select pid from pg_stat_activity where backend_type = 'slotsync worker'")
    os.kill(worker, signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            old.sql("select pg_drop_replication_slot('retired')")
            wait_for(lambda: ("retired", successor.name) not in copies(old), 20, "repld notices")
            for value in ("off", "on"):
                old.replctl("cluster", "settings", "slot_failover", value)
                holds_for(2, lambda: "retired" in slot_names(successor), "the copy outlasts several reports")
            switchover = pool.submit(successor.replctl, "standby", "switchover", limit=120)
            wait_for(lambda: old.postmaster() != server, 60, "the primary is down")
        finally:
            os.kill(worker, signal.SIGCONT)
        switchover.result()
    assert lab.wait_healthy(90) is successor
    wait_for(lambda: not any("retired" in slot_names(host) for host in lab.data_hosts()), 60, "no node has the slot")
    drop_everywhere(lab, "current")


def slot_warnings(primary, host):
    found = primary.replctl("doctor", form="json", check=False).json["findings"]
    return [row["finding"] for row in found if (row["node"], row["check"], row["verdict"]) == (host.name, "slots", "warning")]


def create_failover_slot(primary, name):
    primary.sql("select pg_create_logical_replication_slot(%s, 'test_decoding', failover => true)", (name,))
    consume_until_ready(primary, name)


def test_a_slot_that_is_polled_is_not_reported_as_inactive(lab):
    primary = lab.primary()
    primary.sql("select pg_create_logical_replication_slot(name, 'test_decoding') from unnest(array['polled', 'unused']) name")

    def reported_after_a_poll():
        primary.sql("select pg_logical_emit_message(true, 'lab', '')")
        changes(primary, "polled")
        return primary.replctl("node", "check", "--slots", "--nagios", check=False)
    wait_for(lambda: "polled" not in reported_after_a_poll().out, 20, "the consumer is noticed")
    assert reported_after_a_poll().code == 2
    findings = primary.replctl("doctor", form="json", check=False).json["findings"]
    advised_to_drop = str([each for each in findings if "pg_drop_replication_slot" in (each["hint"] or "")])
    assert "unused" in advised_to_drop and "polled" not in advised_to_drop
    primary.sql("select pg_drop_replication_slot('unused')")
    assert reported_after_a_poll().code == 0
    drop_everywhere(lab, "polled")


@needs_postgres(17)
def test_a_sync_worker_that_keeps_failing_is_reported(lab):
    primary, others = lab.primary(), standbys(lab)
    create_failover_slot(primary, "cdc")
    wait_for_copies(primary, "ready")

    def warned_of():
        changes(primary, "cdc")
        return {each["node"] for each in lab.glance(lab["w"])["warnings"] if each["check"] == "slots" and "cdc" in each["text"]}
    primary.sql("revoke select on pg_replication_slots from public", database="repld")
    wait_for(lambda: warned_of() == {host.name for host in others}, 120, "each standby reports its worker")
    # The primary answers from the last statuses that it has received.
    wait_for(lambda: primary.replctl("cluster", "show", check=False).code == 25, 3, "the primary has heard of it")
    primary.sql("grant select on pg_replication_slots to public", database="repld")
    wait_for(lambda: not warned_of(), 60, "the copies advance again")
    drop_everywhere(lab, "cdc")


@pytest.mark.skipif(VERSION < 17, reason="PostgreSQL synchronizes slots from 17 on")
def test_switching_slot_failover_off_strands_no_synchronized_copy(lab):
    """Only PostgreSQL's worker can advance or drop such a copy."""
    primary, others = lab.primary(), standbys(lab)
    create_failover_slot(primary, "cdc")
    primary.sql("select pg_create_physical_replication_slot('barman', true)")
    wait_for_copies(primary, "ready")
    primary.replctl("cluster", "settings", "slot_failover", "off")
    wait_for(lambda: not any("barman" in slot_names(host) for host in others), 20, "the standbys know the setting")
    assert not slot_warnings(primary, others[0])
    others[0].sql("alter system set hot_standby_feedback = off")
    others[0].sql("select pg_reload_conf()")
    wait_for(lambda: others[0].value("show sync_replication_slots") == "off", 20, "the worker cannot run without feedback")
    assert any("cdc" in each for each in slot_warnings(primary, others[0]))
    assert others[0].replctl("node", "check", "--slots", "--nagios", check=False).code == 1
    checks = others[0].replctl("standby", "switchover", "--dry-run", form="json").json["checks"]
    assert [row["verdict"] for row in checks if row["check"] == "slots" and "cdc" in str(row)] == ["warning"], checks
    others[0].sql("alter system set hot_standby_feedback = on")
    others[0].sql("select pg_reload_conf()")
    wait_for(lambda: not slot_warnings(primary, others[0]), 20, "the worker is started again")
    xid = primary.value("select txid_current()")

    def vacuum_is_free():
        primary.sql("checkpoint")
        changes(primary, "cdc")
        return primary.value("select bool_and(catalog_xmin::text::bigint > %s) from pg_replication_slots", (xid,))
    wait_for(vacuum_is_free, 60, "no slot holds back VACUUM")
    drop_everywhere(lab, "cdc", "barman")
    wait_for(lambda: all(host.value("show sync_replication_slots") == "off" for host in others), 20, "the workers are stopped")
    primary.replctl("cluster", "settings", "slot_failover", "on")


@pytest.mark.skipif(VERSION < 17, reason="PostgreSQL synchronizes slots from 17 on")
def test_dissolving_names_the_way_to_remove_a_synchronized_copy(new_lab):
    lab = new_lab().build(data=2, settings_=SETTINGS, options={"postgres": consumers.SERVER})
    primary, standby = lab.primary(), standbys(lab)[0]
    create_failover_slot(primary, "cdc")
    dissolved = primary.replctl("cluster", "dissolve", "--yes", limit=120)
    assert "pg_replslot/cdc" in dissolved.out + dissolved.err, dissolved
    standby.stop_server()
    shutil.rmtree(os.path.join(standby.data, "pg_replslot", "cdc"))
    standby.start_server()
    wait_for(lambda: primary.value("select active and catalog_xmin is null from pg_replication_slots where slot_name ~ '^repld_'"),
             30, "the standby streams, and no longer holds back VACUUM")


def test_an_invalidated_slot_is_reported(lab):
    """Patroni issue 3641."""
    old = lab.primary()
    old.sql("select pg_create_physical_replication_slot('dead', true)")
    wait_for_copies(old, "ready")
    old.sql("alter system set max_slot_wal_keep_size = '64MB'")
    old.sql("select pg_reload_conf()")

    def is_invalidated():
        old.sql("select pg_logical_emit_message(true, 'lab', ''), pg_switch_wal()")
        lab.wait_healthy(60)
        old.sql("checkpoint")
        return old.value("select wal_status = 'lost' from pg_replication_slots where slot_name = 'dead'")
    wait_for(is_invalidated, 90, "PostgreSQL invalidates the slot")
    old.sql("alter system reset max_slot_wal_keep_size")
    old.sql("select pg_reload_conf()")
    wait_for_copies(old, "invalidated")
    wait_for(lambda: '"dead" has been invalidated' in old.replctl("cluster", "show", check=False).out, 20, "a warning")
    assert "has invalidated the slot" in standbys(lab)[0].replctl("standby", "switchover", "--dry-run").out
    assert switch_over(lab)[1].startswith('"dead": lost')
    wait_for(lambda: not any("dead" in slot_names(host) for host in lab.data_hosts()), 30, "it is dropped everywhere")


def test_a_copy_without_the_mapping_files_of_a_catalog_rewrite_is_not_ready(lab):
    primary, standby = lab.primary(), standbys(lab)[0]
    primary.sql("select pg_create_logical_replication_slot('mapped', 'test_decoding')")
    wait_for(lambda: changes(primary, "mapped") is not None and set(copies(primary).values()) <= set(USABLE), 60, "copies")
    primary.replctl("cluster", "restart", "--pending", limit=120)
    consume_until_ready(primary, "mapped")
    primary.sql("create table rewritten (id int)")
    primary.sql("vacuum full pg_class")
    end = primary.value("select pg_current_wal_flush_lsn()")
    wait_for(lambda: standby.value("select pg_last_wal_replay_lsn() >= %s", (end,)), 20, "the rewrite is replayed")
    wait_for_copies(primary, "ready")
    for path in glob.glob(os.path.join(standby.data, "pg_logical", "mappings", "*")):
        os.remove(path)
    wait_for(lambda: copies(primary)["mapped", standby.name] == "waiting_for_consumer", 20, "the copy is not ready")

    def consumed_and_ready():
        primary.sql("drop table if exists rewritten; checkpoint")
        changes(primary, "mapped")
        return set(copies(primary).values()) == {"ready"}
    wait_for(consumed_and_ready, 60, "it is ready once the consumer has passed the rewrite")
    drop_everywhere(lab, "mapped")


@needs_postgres(13, most=15)   # Later, the standby creates the copy itself.
def test_a_copy_that_is_older_than_the_feedback_needs_its_consumer(lab):
    """The primary ignores feedback that would move catalog_xmin back (PhysicalReplicationSlotNewXmin() in walsender.c)."""
    primary = lab.primary()
    primary.replctl("cluster", "settings", "slot_exclude", "idle")
    primary.sql("select pg_switch_wal()")  # so that the standbys keep the segment that "idle" needs
    for name in ("idle", "busy"):
        primary.sql("select pg_create_logical_replication_slot(%s, 'test_decoding')", (name,))
    wait_for(lambda: changes(primary, "busy") is not None and set(copies(primary).values()) == {"excluded", "restart_required"},
             60, "the copies are staged")
    primary.replctl("cluster", "restart", "--pending", limit=120)

    def feedback_has_passed_idle():
        primary.sql("select txid_current()")
        consume_until_ready(primary, "busy")
        return primary.value("select bool_and(age(p.catalog_xmin) < age(i.catalog_xmin)) "
                             "from pg_replication_slots p, pg_replication_slots i where p.active and i.slot_name = 'idle'")
    wait_for(feedback_has_passed_idle, 60, "the feedback is newer than the idle slot")
    primary.replctl("cluster", "settings", "slot_exclude", "")
    wait_for_copies(primary, *USABLE)
    primary.replctl("cluster", "restart", "--pending", limit=120)

    def idle_is_waiting():
        return all(copies(primary)["idle", host.name] == "waiting_for_feedback" for host in standbys(lab))
    wait_for(idle_is_waiting, 30, "the copies are loaded")
    holds_for(3, idle_is_waiting, "feedback alone does not help")
    idle, = (slot for slot in primary.replctl("cluster", "slots", form="json").json["slots"] if slot["name"] == "idle")
    assert all("consumer" in copy["hint"] for copy in idle["standbys"]), idle
    consume_until_ready(primary, "idle", "busy")
    primary.sql("insert into items values (-6)")
    primary, report = switch_over(lab)
    assert all_intact(report) and changes(primary, "idle") == {-6}, report
    drop_everywhere(lab, "idle", "busy")


def test_barman_receives_every_segment_through_a_switchover_and_a_crash(lab):
    if shutil.which("barman") is None:
        pytest.skip("barman is not installed")
    host, source = lab["w"], primary_of(lab.data_hosts())
    home = os.path.join(host.dir, "log", "barman")
    os.mkdir(home)
    sandbox.give(home)
    config = os.path.join(home, "barman.conf")
    with open(config, "w", encoding="utf-8") as file:
        file.write(f"[barman]\nbarman_home = {home}\nbarman_user = {host.run('id', '-un').out.strip()}\nlog_file = {home}/log\n"
                   f"[main]\nconninfo = {source}\nstreaming_conninfo = {source}\nbackup_method = postgres\n"
                   f"streaming_archiver = on\nslot_name = backup\npath_prefix = {lab.bin_dir}\n")
    host.run("barman", "-c", config, "receive-wal", "--create-slot", "main", limit=60)

    def received(barman, primary):
        """Without a gap. `barman cron` restarts receive-wal in the same way."""
        primary.sql("insert into items select min(id) - 1 from (table items union select -100) t")
        segment = primary.switch_wal()
        wait_for(lambda: barman.has_everything_up_to(segment), 60, f"Barman has every segment up to {segment}")
    with consumers.Barman(host, config, os.path.join(home, "main", "streaming")) as barman:
        wait_for(lambda: lab.primary().value("select active from pg_replication_slots where slot_name = 'backup'"), 60, "streaming")
        for promote in (switch_over, lambda cluster: promoted(cluster, Host.kill_postmaster)):
            received(barman, lab.primary())
            wait_for_copies(lab.primary(), "ready")
            primary, report = promote(lab)
            assert all_intact(report), report
        received(barman, primary)
    drop_everywhere(lab, "backup")


@needs_postgres(13, most=15)
def test_a_switchover_loads_a_copy_that_is_staged_after_its_first_restart(lab):
    old, target = lab.primary(), standbys(lab)[0]
    old.replctl("cluster", "settings", "slot_exclude", "late")
    old.sql("select pg_create_logical_replication_slot('late', 'test_decoding')")
    old.sql("select pg_switch_wal()")
    old.sql("checkpoint")
    redo = old.value("select redo_lsn from pg_control_checkpoint()")
    wait_for(lambda: target.value("checkpoint; select redo_lsn >= %s from pg_control_checkpoint()", (redo,)), 20, "a restartpoint")
    old.sql("select pg_create_logical_replication_slot('early', 'test_decoding')")
    old.replctl("cluster", "settings", "slot_exclude", "")
    wait_for(lambda: (copies(old)["early", target.name], copies(old)["late", target.name]) == ("restart_required", "waiting_for_consumer"),
             60, "only one copy is staged")

    def catch_up():
        with contextlib.suppress(psycopg2.Error):
            old.sql("checkpoint")
            changes(old, "late")
        return switchover.done()
    with concurrent.futures.ThreadPoolExecutor(1) as background:
        switchover = background.submit(target.replctl, "standby", "switchover", limit=120)
        wait_for(lambda: "early" in slot_names(target), 30, "the first restart")
        wait_for(catch_up, 60, "the switchover ends")
        switchover.result()
    assert lab.wait_healthy(60) is target
    target.sql("insert into items values (-15)")
    assert all(-15 in changes(target, name) for name in ("early", "late"))
    drop_everywhere(lab, "early", "late")


def test_a_slot_whose_wal_no_standby_has_is_reported_lost_and_not_offered(lab):
    """The consumer is stopped and far behind: a slot that is created now would skip its changes (Patroni issues 1056 and 1749)."""
    old = lab.primary()
    old.replctl("cluster", "settings", "slot_exclude", "late")
    old.sql("select pg_create_logical_replication_slot('late', 'test_decoding')")
    old.sql("insert into items values (-3)")
    old.sql("select pg_switch_wal()")
    old.sql("checkpoint")
    position = old.value("select pg_current_wal_lsn()")
    for host in standbys(lab):
        wait_for(lambda: host.value("select pg_last_wal_replay_lsn() >= %s", (position,)), 20, "the checkpoint is replayed")
        host.sql("checkpoint")
    old.replctl("cluster", "settings", "slot_exclude", "")
    wait_for_copies(old, "waiting_for_consumer")
    refused = standbys(lab)[0].replctl("standby", "switchover", "--dry-run", check=False)
    assert refused.code == 2 and "late" in refused.out + refused.err, refused
    assert "late" in old.replctl("cluster", "whatif", check=False).out
    new, report = promoted(lab, Host.kill_postmaster)
    if new is not old:
        assert report.startswith('"late": lost'), report
        assert new.sql("select slot_type from pg_replication_slots where slot_name = 'late'") == [("physical",)]
        new.sql("select pg_drop_replication_slot('late')")
        acknowledge(new, "late")
        wait_for(lambda: 'slot "late" has no consumer' in new.replctl("cluster", "show", check=False).out, 20, "a warning")
    assert -3 in changes(old, "late") if new is old else "late" in slot_names(old)
    old.sql("select pg_drop_replication_slot('late')")
    drop_everywhere(lab)


def test_a_consumer_that_is_ahead_of_the_new_primary_loses_its_slot(lab):
    old = lab.primary()
    old.sql("select pg_create_logical_replication_slot('eager', 'test_decoding')")
    wait_for(lambda: changes(old, "eager") is not None and set(copies(old).values()) <= set(USABLE), 60, "copies")

    def lose_unsent_wal(host):
        for (pid,) in host.sql("select pid from pg_stat_replication"):
            processes.send(pid, signal.SIGSTOP)
        host.sql("set synchronous_commit = local; insert into items values (-4)")
        assert changes(host, "eager") == {-4}
        copies(host)  # sends the position to the standbys
        host.power_off()
    new, report = promoted(lab, lose_unsent_wal)
    assert report.startswith('"eager": consumer ahead by '), report
    assert new.sql("select slot_name, slot_type from pg_replication_slots where slot_name ~ '^eager'") == [("eager", "physical")]
    assert new.replctl("cluster", "slots", "--acknowledge", "eager", check=False).code == 2, "the consumer cannot resume"
    new.sql("select pg_drop_replication_slot('eager')")
    acknowledge(new, "eager")
    wait_for(lambda: not any("eager" in slot_names(host) for host in lab.data_hosts()), 30, "it is dropped everywhere")


def test_a_ready_standby_wins_a_tie_and_a_cascade_has_copies(lab):
    primary = lab.primary()
    upstream, cascaded = standbys(lab)
    cascaded.replctl("standby", "follow", "--upstream", upstream.name, limit=60)
    primary.sql("select pg_create_logical_replication_slot('deep', 'test_decoding')")
    with Load([primary], first=1_000_000):
        wait_for(lambda: changes(primary, "deep") is not None and set(copies(primary).values()) <= set(USABLE), 60, "copies")
        cascaded.replctl("node", "service", "--action", "restart", limit=90)
        wait_for(lambda: changes(primary, "deep") is not None and copies(primary)["deep", cascaded.name] == "ready", 60, "ready")
    cascaded.replctl("standby", "follow", "--upstream", primary.name, limit=60)
    lab.wait_healthy(60)
    # The node with the lower id would win otherwise.
    upstream.sql("alter system set hot_standby_feedback = off")
    upstream.sql("select pg_reload_conf()")
    wait_for(lambda: changes(primary, "deep") is not None and copies(primary) == {
        ("deep", upstream.name): "feedback_off", ("deep", cascaded.name): "ready"}, 60, "only one standby is ready")
    wait_for(lambda: "hot_standby_feedback" in primary.replctl("cluster", "show", check=False).out, 20, "a warning")
    primary.sql("insert into items values (-5)")

    def crash_in_a_tie(_):
        """The primary writes WAL of its own at any moment, which must not reach one standby alone."""
        def tie():
            for pid in senders:
                processes.send(pid, signal.SIGCONT)
            lab.wait_replicated(primary)
            for pid in senders:
                processes.send(pid, signal.SIGSTOP)
            sent = {lsn for lsn, in primary.sql("select sent_lsn from pg_stat_replication where pid = any(%s)", (senders,))}
            return len(sent) == 1 and sent == {host.value("select pg_last_wal_replay_lsn()") for host in (upstream, cascaded)}
        senders = primary.walsenders()
        wait_for(tie, 20, "a tie")
        primary.kill_postmaster()
        for pid in senders:
            processes.send(pid, signal.SIGKILL)
    new, report = promoted(lab, crash_in_a_tie)
    assert new is cascaded and all_intact(report) and -5 in changes(new, "deep"), report
    upstream.sql("alter system reset hot_standby_feedback")
    upstream.sql("select pg_reload_conf()")
    drop_everywhere(lab, "deep")


@needs_debian_postgres
def test_pglogical_gets_every_row(new_lab):
    server = {"shared_preload_libraries": "'pglogical'", "track_commit_timestamp": "on"}
    lab = new_lab()
    if not os.path.exists(os.path.join(os.path.dirname(lab.bin_dir), "lib", "pglogical.so")):
        pytest.skip("pglogical is not installed for this version")
    primary = build(lab, server).primary()
    subscriber, source = start_subscriber(lab, server), primary_of(lab.data_hosts())
    for host, dsn in ((primary, source), (subscriber, primary_of([subscriber]))):
        host.sql("create extension pglogical")
        host.sql("select pglogical.create_node(%s, %s)", (host.name, dsn))
    primary.sql("select pglogical.replication_set_add_table('default', 'items')")
    subscriber.sql("select pglogical.create_subscription('reports', %s)", (source,), deadline=60)
    with Load(lab.data_hosts()):
        wait_for(lambda: items(subscriber), 60, "the first rows arrive")
        wait_for_copies(primary, *USABLE)
        primary, report = promoted(lab, Host.kill_postmaster)
        assert all_intact(report), report
    wait_for(lambda: items(subscriber) == items(primary), 60, "the subscriber has exactly the primary's rows")


@needs_postgres(16)
def test_two_clusters_subscribe_to_each_other(new_lab):
    """Each is a publisher and a subscriber, and each fails over."""
    lab = new_lab()
    sides = []
    for letter, base in (("a", 0), ("b", 3)):
        data = [lab.add(f"{letter}{number}", base + number, postgres=consumers.SERVER) for number in (1, 2)]
        members = [*data, lab.add(f"{letter}w", base + 3, role="witness")]
        lab.each(Host.initdb, data)
        data[0].start_server()
        for host in members:
            lab.start_daemon(host)
        lab.create(data[0].name, **SETTINGS)
        for host in members[1:]:
            lab.join(host, data[0], replace=True)
        lab.wait_healthy(60, members)
        data[0].sql(consumers.TABLE)
        data[0].sql("create publication everything for table items")
        sides.append((data, members))
        watch(data)
    (a, _), (b, _) = sides
    consumers.subscribe(a[0], b, "from_b", ", origin = none, copy_data = false")
    consumers.subscribe(b[0], a, "from_a", ", origin = none, copy_data = false")
    with Load(a), Load(b, first=1_000_000):
        for data, members in sides:
            wait_for_copies(data[0], "ready")
            data[0].kill_postmaster()
            wait_for(lambda: data[1].value("select not pg_is_in_recovery()"), 60, "the standby is promoted")
            lab.wait_healthy(90, members)
            assert all_intact(wait_for(lambda: failover_reports(data[1]), 20, "the slot is reported")[0])
        before = items(a[1]) | items(b[1])
        wait_for(lambda: {number > 1_000_000 for number in items(a[1]) - before} == {True, False}, 60, "both sides write")
    wait_for(lambda: items(a[1]) == items(b[1]), 60, "both clusters have the same rows")


@needs_postgres(17)
def test_consumers_wait_for_the_standbys_but_not_for_long(new_lab):
    """Nobody may use ALTER SYSTEM. In the end a standby leaves and becomes a subscriber."""
    lab = new_lab()
    primary = build(lab, {"allow_alter_system": "off"}, degrade_delay="4s").primary()
    slow, leaving = standbys(lab)
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding', false, false, true)")

    def listed():
        return set(primary.value("show synchronized_standby_slots").split(",")) - {""}

    def stalled_row(number):
        wait_for(lambda: len(listed()) == 2, 30, "both standbys are listed")
        receiver = slow.value("select pid from pg_stat_wal_receiver")
        processes.send(receiver, signal.SIGSTOP)
        primary.sql("insert into items values (%s)", (number,))
        return receiver
    with Decoder(lab["w"], primary_of(lab.data_hosts()), "cdc") as decoder:
        with Load([primary]):
            wait_for_copies(primary, "ready")
        assert slow.value("select synced from pg_replication_slots where slot_name = 'cdc'")
        receiver = stalled_row(-1)
        holds_for(1, lambda: -1 not in decoder.items(), "the consumer does not get ahead of the standby")
        wait_for(lambda: -1 in decoder.items(), 10, "the consumer resumes without it")
        processes.send(receiver, signal.SIGCONT)
        primary.replctl("cluster", "settings", "strict", "on")
        receiver = stalled_row(-2)
        holds_for(10, lambda: -2 not in decoder.items(), "in strict mode it waits")
        processes.send(receiver, signal.SIGCONT)
        wait_for(lambda: -2 in decoder.items(), 20, "the consumer resumes with the standby")
    told = leaving.replctl("node", "leave", limit=90)
    assert "synchronized_standby_slots" in told.out and listed() == {f"repld_{slow.node_id}"}, told
    leaving.stop_server()
    leaving.pg("pg_createsubscriber", "-D", leaving.data, "-P", f"{primary.dsn} dbname=postgres", "-d", "postgres", "-s",
               leaving.run_dir, limit=120)
    leaving.start_server()
    primary.sql("insert into items values (-3)")
    wait_for(lambda: items(leaving) == items(primary), 30, "it is subscribed")


def test_endurance(new_lab):
    """10 switchovers, 5 crashes and 3 lost hosts in synchronous mode. Only a consumer that may be ahead needs an operator."""
    lab = new_lab()
    primary = build(lab).primary()
    subscriber = start_subscriber(lab)
    consumers.subscribe(subscriber, lab.data_hosts(), "reports")
    with Load(lab.data_hosts()) as load:
        for number, fault in enumerate("sscsshsscsshscshcc"):
            wait_for_copies(primary, *USABLE)
            if fault != "s" and VERSION >= 17:
                # Until the primary has listed the standbys and told them so, unsent WAL is reported as unknown.
                wait_for(lambda: primary.value("show synchronized_standby_slots").count("repld_") == 2, 30, "both are listed")
                wait_for_copies(primary, *USABLE)
            unsent_wal = f"{primary.dir}/state/divergent/timeline-*"
            saved_before = set(glob.glob(unsent_wal))
            if fault == "s":
                primary, report = switch_over(lab, standbys(lab)[number % 2])
            else:
                primary, report = promoted(lab, Host.kill_postmaster if fault == "c" else Host.power_off)
            print(f"{time.strftime('%T')} {fault} -> {primary.name}: {report[:70]}")
            # Before 17 nothing keeps the consumer behind the standbys. A lost host cannot tell, and a crash may leave WAL that they lack.
            left_wal = fault == "c" and bool(set(glob.glob(unsent_wal)) - saved_before)
            may_differ = (fault == "h" or left_wal) and VERSION < 17
            assert all_intact(report) != may_differ or not report, report
            assert bool(at_risk(primary)) == bool(may_differ and report)
            if "ahead" in report:
                resynchronize(subscriber, lab)
            if at_risk(primary):
                acknowledge(primary, "reports")
            with load.paused:
                try:
                    wait_for(lambda: items(subscriber) == items(primary), 30, "the subscriber has exactly the primary's rows")
                except NotInTime:
                    if not may_differ:
                        raise
                    resynchronize(subscriber, lab)


def resynchronize(subscriber, lab):
    """What an operator does after "unknown" or "consumer ahead", if the data differs."""
    for statement in ("alter subscription reports disable", "alter subscription reports set (slot_name = none)",
                      "drop subscription reports", "truncate items"):
        subscriber.sql(statement, deadline=30)
    if "reports" in slot_names(lab.primary()):
        drop_everywhere(lab, "reports")
    consumers.subscribe(subscriber, lab.data_hosts(), "reports")
