"""A logical consumer gets every row or an error, also without room for a held slot, and if its slot is lost (R48)."""
import signal
from contextlib import ExitStack

import slotted
from conftest import PATIENT, needs_postgres
from lab import processes
from lab.consumers import Load, OffsetConsumer, consume_until, copies, slot_names, wait_for_copies
from lab.host import Host
from lab.lab import holds_for, wait_for
from slotted import USABLE, acknowledge, all_intact, at_risk, build, changes, promoted, standbys

invariants = slotted.invariants


def lose_the_primary_after(lab, consumers, number):
    """The consumers have a row that no standby has, and the standbys do not know that."""
    def fault(old):
        for (pid,) in old.sql("select pid from pg_stat_replication where application_name ~ '^n[0-9]'"):
            processes.send(pid, signal.SIGSTOP)
        old.stop_daemon(signal.SIGKILL)
        old.sql("set synchronous_commit = local;"
                "select pg_logical_emit_message(false, 'lab', repeat('x', 100000)); insert into items values (%s)", (number,))
        wait_for(lambda: all(number in each.items for each in consumers), 10, "the consumers are ahead")
        old.power_off()
    return promoted(lab, fault)[0]


def write_past_the_consumers(host, number):
    host.sql("select pg_logical_emit_message(false, 'lab', repeat('x', 200000)); insert into items values (%s)", (number,), deadline=30)


def build_without_copies(lab):
    """A two-phase slot needs files on every version."""
    build(lab, file_edits="off")
    two_phase = ", true" if slotted.VERSION >= 14 else ""
    lab.primary().sql(f"select pg_create_logical_replication_slot('cdc', 'test_decoding', false{two_phase})")
    wait_for_copies(lab.primary(), "file_edits_off")
    return lab


def test_consumers_are_locked_out_without_room_for_held_slots(new_lab):
    lab = build(new_lab(), {"max_replication_slots": "8"})
    names = [f"cdc{number}" for number in range(4)]
    for name in names:
        lab.primary().sql("select pg_create_logical_replication_slot(%s, 'test_decoding')", (name,))
    with ExitStack() as stack:
        consumers = [stack.enter_context(OffsetConsumer(lab.data_hosts(), name, retry=0.1)) for name in names]
        wait_for_copies(lab.primary(), *USABLE)
        new = lose_the_primary_after(lab, consumers, -1)
        new.sql("insert into items values (-2)", deadline=30)
        write_past_the_consumers(new, -3)
        risks = at_risk(new)
        assert {name for name, risk in risks.items() if risk["held"]} == set(names)
        assert new.replctl("cluster", "show", check=False).code == 25

        def locked_out():
            return not any(each.items & {-2, -3} for each in consumers)
        new.replctl("cluster", "pause")
        new.stop_daemon(signal.SIGKILL)
        holds_for(2, locked_out, "the lock needs no daemon")
        lab.start_daemon(new)
        wait_for(lambda: new.replctl("cluster", "resume", check=False).code == 0, 30, "the pause is over")
        lab.wait_healthy(60)
        assert locked_out()

        high, low = risks[names[0]]["fork"].split("/")
        for each in consumers:
            each.offset = int(high, 16) << 32 | int(low, 16)
        wait_for(lambda: new.replctl("cluster", "slots", "--acknowledge", *names, check=False).code == 0, 20, "it is acknowledged")
        wait_for(lambda: all({-2, -3} <= each.items for each in consumers), 30, "the slots had every change")
    assert not new.value("select count(*) from pg_stat_activity where application_name ~ '^repld_hold'")


@needs_postgres(14)
def test_a_two_phase_slot_is_held_through_a_switchover_and_keeps_its_transactions(new_lab):
    lab = build(new_lab(), {"max_prepared_transactions": "2"})
    old = lab.primary()
    old.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding', false, true)")
    consume_until(old, "cdc", *USABLE)
    new = promoted(lab, Host.power_off)[0]
    new.sql("begin; insert into items values (-1); prepare transaction 'open'", deadline=30)

    def is_locked(host):
        return at_risk(host)["cdc"]["held"] and host.value("select active from pg_replication_slots where slot_name = 'cdc'")
    assert is_locked(new)
    target = next(host for host in standbys(lab) if host is not old)
    new = promoted(lab, lambda _: target.replctl("standby", "switchover", "--force", limit=120))[0]
    assert is_locked(new)
    acknowledge(new, "cdc")
    assert ("PREPARE TRANSACTION 'open'",) in new.sql("select data from pg_logical_slot_get_changes('cdc', null, null, 'include-xids', '0')")


def test_a_consumer_cannot_replace_its_lost_slot_unnoticed(new_lab):
    lab = build_without_copies(new_lab())
    old = lab.primary()
    with OffsetConsumer(lab.data_hosts(), "cdc") as consumer:
        new, report = promoted(lab, lambda _: standbys(lab)[0].replctl("standby", "switchover", "--force", limit=120))
        assert '"cdc": lost' in report and at_risk(new)["cdc"]["lost"]
        new.sql("insert into items values (-1)", deadline=30)
        assert new.replctl("cluster", "show", check=False).code == 25
        holds_for(3, lambda: -1 not in consumer.items, "the consumer gets nothing")
        assert old.value("select slot_type from pg_replication_slots where slot_name = 'cdc'") == "logical"
        old.replctl("standby", "switchover", limit=120)
        lab.wait_healthy(60)
        wait_for(lambda: "lost" not in at_risk(old)["cdc"], 20, "the slot is found again")
        acknowledge(old, "cdc")
        wait_for(lambda: -1 in consumer.items, 30, "the node that kept the slot has every change")


def test_the_name_of_a_lost_slot_stays_taken(new_lab):
    lab = build_without_copies(new_lab())
    old = lab.primary()
    with OffsetConsumer(lab.data_hosts(), "cdc") as consumer:
        new, report = promoted(lab, Host.power_off)
        assert '"cdc": lost' in report
        wait_for(lambda: consumer.refusals, 20, "the consumer cannot create a new slot")
        new = next(host for host in standbys(lab) if host is not old)
        new.replctl("standby", "switchover", limit=120)
        assert new.value("select slot_type from pg_replication_slots where slot_name = 'cdc'") == "physical"
        wait_for(lambda: new.replctl("cluster", "slots", "--acknowledge", "cdc", check=False).code == 2, 20, "it is refused")
    new.sql("select pg_drop_replication_slot('cdc')")
    acknowledge(new, "cdc")
    assert not at_risk(new) and "cdc" not in slot_names(new)


def test_a_crash_in_synchronous_mode_leaves_no_consumer_ahead(new_lab):
    """A logical walsender does not wait for the standbys, so the new primary has to fetch what the consumer has read (R35)."""
    lab = build(new_lab())
    lab.primary().sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    with OffsetConsumer(lab.data_hosts(), "cdc") as consumer:
        wait_for_copies(lab.primary(), *USABLE)

        def crash_with_unsent_wal(old):
            senders = [pid for (pid,) in old.sql("select pid from pg_stat_replication where application_name ~ '^n[0-9]'")]
            for pid in senders:
                processes.send(pid, signal.SIGSTOP)
            old.sql("set synchronous_commit = local; insert into items values (-1)")
            wait_for(lambda: -1 in consumer.items, 10, "the consumer is ahead of the standbys")
            old.kill_postmaster()
        new, report = promoted(lab, crash_with_unsent_wal)
        assert new.value("select count(*) from items where id = -1") == 1 and all_intact(report) and not at_risk(new), report
        new.sql("insert into items values (-2)", deadline=30)
        wait_for(lambda: -2 in consumer.items, 30, "the consumer resumes by itself")


@needs_postgres(17)
def test_a_failover_slot_is_held_and_stays_one(new_lab):
    lab = build(new_lab(), synchronous="0")
    primary = lab.primary()
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding', failover => true)")
    with OffsetConsumer(lab.data_hosts(), "cdc"), Load(lab.data_hosts()):
        wait_for_copies(primary, "ready")

    def lose_unsent_wal(old):
        for (pid,) in old.sql("select pid from pg_stat_replication where application_name ~ '^n[0-9]'"):
            processes.send(pid, signal.SIGSTOP)
        old.sql("select pg_logical_emit_message(true, 'lab', repeat('x', 100000))")
        copies(old)  # tells the standbys how far its WAL goes
        old.power_off()
    new = promoted(lab, lose_unsent_wal)[0]
    assert at_risk(new)["cdc"]["held"] and new.value("select active from pg_replication_slots where slot_name = 'cdc'")
    new.sql("insert into items values (-1)")
    acknowledge(new, "cdc")
    assert new.value("select failover from pg_replication_slots where slot_name = 'cdc'") and -1 in changes(new, "cdc")


@needs_postgres(17)
def test_the_consumer_of_a_failover_slot_resumes_after_a_lost_host_with_default_timings(new_lab):
    lab = build(new_lab(), **PATIENT)
    primary = lab.primary()
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding', failover => true)")
    with OffsetConsumer(lab.data_hosts(), "cdc"), Load(lab.data_hosts()):
        wait_for_copies(primary, "ready")
    new, report = promoted(lab, lambda old: old.power_off())
    new.sql("insert into items values (-1)")
    assert all_intact(report) and "cdc" not in at_risk(new) and -1 in changes(new, "cdc"), report


@needs_postgres(17)
def test_a_seed_takes_the_place_of_the_placeholder(new_lab):
    """PostgreSQL has not synchronized the slot yet, so its name is reserved until the promotion can copy the seed."""
    lab = build(new_lab())
    primary, others = lab.primary(), standbys(lab)
    create = "select pg_create_logical_replication_slot(%s, 'test_decoding', failover => true)"
    primary.sql(create, ("first",))
    workers = [wait_for(lambda: host.value("select max(pid) from pg_stat_activity where backend_type = 'slotsync worker'"), 60, "a worker")
               for host in others]
    for pid in workers:
        processes.send(pid, signal.SIGSTOP)
    primary.sql(create, ("cdc",))

    def is_seeded():
        primary.sql("select pg_log_standby_snapshot()")
        changes(primary, "cdc")
        seeds = "select count(confirmed_flush_lsn) from pg_replication_slots where slot_name ~ '^repld_seed'"
        return all(host.value(seeds) for host in others) and all(copies(primary)["cdc", host.name] == "syncing" for host in others)
    wait_for(is_seeded, 60, "the consumer has passed the seeds")
    primary.sql("insert into items values (-1)")

    def crash(old):
        old.kill_postmaster()
        for pid in workers:
            processes.send(pid, signal.SIGCONT)
    new, report = promoted(lab, crash)
    assert "cdc" not in at_risk(new) and -1 in changes(new, "cdc"), report
    assert new.value("select failover from pg_replication_slots where slot_name = 'cdc'")
