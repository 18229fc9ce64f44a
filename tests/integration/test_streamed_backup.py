"""A base backup and the WAL that a backup tool has streamed restore every row, with PostgreSQL's defaults."""
import os
import re
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from archived import build, standby_of, start_restored, switch_over, timeline_of
from hosts import events, folder, lose_and_return, others
from lab import consumers
from lab.lab import holds_for, wait_for


def add_row(lab, receiver):
    """Returns the row once the receiver has completed its segment."""
    primary = lab.primary()
    wait_for(lambda: receiver.keep_running() or primary.value(
        "select count(*) from pg_stat_replication where replay_lsn is null and state = 'streaming'"), 60, "the receiver streams")
    row = primary.value("insert into kept select coalesce(max(n), 0) + 1 from kept returning n")
    position, segment = primary.sql("select lsn, pg_walfile_name(lsn) from pg_switch_wal() lsn")[0]
    wait_for(lambda: receiver.has_everything_up_to(segment), 60, f"the receiver has {segment}")
    wait_for(lambda: primary.value("select restart_lsn >= %s::pg_lsn from pg_replication_slots where slot_name !~ 'repld'",
                                   [position]), 60, "the segment is flushed")
    # pg_receivewal cannot resume on a timeline that ends exactly at a segment boundary, and a rewind
    # compares at least one page before the fork.
    end = primary.value("select pg_logical_emit_message(true, 'lab', repeat('x', 16384))::text")
    wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [end])
                         for host in lab.data_hosts() if host is not primary), 60, "the standbys are in the next segment")
    consumers.wait_for_copies(primary, "ready")
    return row


def move_primary_twice(lab, receiver):
    """A switchover and a failover, with a row before and after each. Returns the rows."""
    first = timeline_of(lab.primary())
    add_row(lab, receiver)
    switch_over(lab, standby_of(lab))
    add_row(lab, receiver)
    lab.primary().kill_postmaster()
    lab.wait_healthy(90)
    assert timeline_of(lab.primary()) == first + 2
    return list(range(1, add_row(lab, receiver) + 1))


def strand_and_repair(lab, receiver, directory):
    """The receiver gets segments that no standby has, and the primary's host is lost. Returns the rows after the repair."""
    old = lab.primary()
    lab.set_synchronous(0)
    old.replctl("cluster", "settings", "max_lag", "128MB")
    for host in others(lab, old):
        os.kill(old.value("select pid from pg_stat_replication where application_name = %s", [host.name]), signal.SIGSTOP)
    for _ in range(2):
        old.sql("insert into kept values (-1)")
        segment = old.switch_wal()
    wait_for(lambda: receiver.has_everything_up_to(segment), 60, "the receiver is ahead")
    lose_and_return(lab, old).replctl("cluster", "settings", "max_lag", "16MB")

    def stranded():
        return [each for each in lab.show()["warnings"] if each["check"] == "archive"]
    warning, = wait_for(lambda: receiver.keep_running() or stranded(), 60, "the receiver is reported")
    wait_for(lambda: lab.primary().sql("select pg_replication_slot_advance('barman', pg_current_wal_lsn())"), 20, "as if it were created anew")
    holds_for(7, lambda: receiver.keep_running() or lab.primaries(), "the receiver keeps trying")
    assert wait_for(lambda: receiver.keep_running() or stranded(), 60, "it is still reported") == [warning]
    first, command = re.findall(r'"([^"]+)"', warning["hint"])
    for name in os.listdir(directory):
        if name[:24] >= first and not name.endswith(".history"):
            os.unlink(os.path.join(directory, name))
    old.run("sh", "-c", f"cd {directory} && {command}")
    rows = list(range(1, add_row(lab, receiver) + 1))
    wait_for(lambda: not stranded(), 20, "the warning ends")
    return rows


def gap_warnings(lab):
    return [each for each in lab.show()["warnings"] if "gap_acknowledged" in each["hint"]]


def test_barman(trio):
    if shutil.which("barman") is None:
        pytest.skip("barman is not installed")
    host, home, source = trio["n1"], folder(trio, "barman"), consumers.primary_of(trio.data_hosts())
    config = os.path.join(home, "barman.conf")
    with open(config, "w", encoding="utf-8") as file:
        file.write(f"[barman]\nbarman_home = {home}\nbarman_user = {host.run('id', '-un').out.strip()}\nlog_file = {home}/log\n"
                   f"[main]\ndescription = main\nconninfo = {source}\nstreaming_conninfo = {source}\nbackup_method = postgres\n"
                   f"streaming_archiver = on\nslot_name = barman\npath_prefix = {trio.bin_dir}\n")

    def barman(*command):
        return host.run("barman", "-c", config, *command, limit=240)
    trio.primary().sql("create table if not exists kept (n int)")
    barman("receive-wal", "--create-slot", "main")
    with consumers.Barman(host, config, os.path.join(home, "main", "streaming")) as receiver:
        add_row(trio, receiver)
        barman("archive-wal", "main")
        barman("backup", "main")
        move_primary_twice(trio, receiver)
        barman("archive-wal", "main")
        rows = strand_and_repair(trio, receiver, os.path.join(home, "main", "streaming"))
    barman("archive-wal", "main")
    target = folder(trio, "recovered")
    barman("recover", "--target-tli", "latest", "main", "latest", target)
    assert start_restored(host, target) == rows
    wait_for(lambda: trio.primary().sql("select pg_drop_replication_slot('barman')"), 20, "the slot is dropped")


def test_pg_receivewal(trio):
    host, source, base = trio["n1"], consumers.primary_of(trio.data_hosts()), os.path.join(trio.dir, "base")
    trio.primary().sql("create table if not exists kept (n int)")
    trio.primary().sql("select pg_create_physical_replication_slot('backup', true)")
    with consumers.Archiver(host, source, "backup") as receiver:
        host.pg("pg_basebackup", "-d", source, "-D", base, "-c", "fast")
        rows = move_primary_twice(trio, receiver)
        assert not gap_warnings(trio)
        host.run("touch", os.path.join(base, "recovery.signal"))
        assert start_restored(host, base, f"restore_command = 'cp {host.dir}/log/backup.wal/%f %p'") == rows

        # The number of a promotion by hand is skipped.
        before, rogue = timeline_of(trio.primary()), standby_of(trio)
        rogue.stop_daemon()
        rogue.value("select pg_promote()")
        trio.start_daemon(rogue)
        wait_for(lambda: rogue.value("select pg_is_in_recovery()"), 60, "it is fenced")
        trio.wait_healthy(90)
        switch_over(trio, standby_of(trio))
        assert timeline_of(trio.primary()) == before + 2
        warning = wait_for(lambda: receiver.keep_running() or gap_warnings(trio), 60, "the gap is reported")[0]
        assert trio.primary().replctl("cluster", "show", check=False).code == 25
        assert trio.primary().replctl("cluster", "settings", "gap_acknowledged", str(before + 3), check=False).code == 2
        trio.primary().replctl(*warning["hint"].split('"')[1].split()[1:])
        wait_for(lambda: not gap_warnings(trio), 20, "the warning is acknowledged")
    wait_for(lambda: trio.primary().sql("select pg_drop_replication_slot('backup')"), 20, "the slot is dropped")


def test_a_receiver_at_a_timeline_that_ends_with_its_segment_is_reported_and_can_resume(trio):
    old, host = trio.primary(), trio["n1"]
    old.sql("create table if not exists kept (n int)")
    old.sql("select pg_create_physical_replication_slot('edge', true)")
    with consumers.Archiver(host, consumers.primary_of(trio.data_hosts()), "edge") as receiver:
        add_row(trio, receiver)
        old.stop_daemon(signal.SIGKILL)   # or it would write its status
        for (pid,) in old.sql("select pid from pg_stat_activity where backend_type = 'background writer'"):
            os.kill(pid, signal.SIGSTOP)
        last = old.switch_wal()
        end = old.value("select pg_current_wal_flush_lsn()")
        wait_for(lambda: os.path.exists(f"{host.dir}/log/edge.wal/{last}"), 30, "the receiver has completed the segment")
        for standby in set(trio.data_hosts()) - {old}:
            wait_for(lambda standby=standby: standby.value("select pg_last_wal_receive_lsn() >= %s::pg_lsn", [end]), 30, "a standby has it")
        new = lose_and_return(trio, old)
        warning, = wait_for(lambda: receiver.keep_running() or [each for each in trio.show()["warnings"] if last in each["hint"]],
                            60, "the receiver is reported")
        assert events(new, "slot_failover")[0]["evidence"]["edge"] == "unknown"
        host.run("sh", "-c", f"cd {host.dir}/log/edge.wal && " + warning["hint"].split('"')[3])
        add_row(trio, receiver)
        wait_for(lambda: warning not in trio.show()["warnings"], 20, "the warning ends")
    wait_for(lambda: trio.primary().sql("select pg_drop_replication_slot('edge')"), 20, "the slot is dropped")


def test_a_slot_is_not_called_intact_after_a_torn_record_that_crosses_segments(new_lab):
    lab = new_lab()
    build(lab, data=2)
    old, new = lab.data_hosts()
    old.sql("select pg_create_physical_replication_slot('backup', true)")
    consumers.wait_for_copies(old, "ready")
    beyond = old.value("select pg_current_wal_lsn() + (20 << 20)")
    writer = "select pid from pg_stat_activity where query ~ '^select pg_logical_emit_message'"
    with ThreadPoolExecutor() as pool:
        pool.submit(old.sql, "select pg_logical_emit_message(true, 'lab', repeat('x', 250 << 20))", deadline=120)
        pid = wait_for(lambda: old.value(writer), 30, "the record is being prepared")
        old.sql(f"do $$ begin while pg_current_wal_flush_lsn() < '{beyond}' loop perform pg_sleep(0.001); end loop; "
                f"copy (select where false) to program 'kill -STOP {pid}'; end $$", deadline=90)
        wait_for(lambda: new.value("select pg_last_wal_receive_lsn() >= %s::pg_lsn", [beyond]), 60, "the standby has a part of it")
        old.kill_postmaster()
    assert wait_for(lambda: events(new, "slot_failover"), 90, "the slots are reported")[0]["evidence"] == {"backup": "unknown"}


def test_a_receiver_with_part_of_a_torn_record_is_reported_and_can_resume(new_lab):
    lab = new_lab()
    build(lab, data=1)
    primary, witness = lab.primary(), lab["w"]
    primary.sql("select pg_create_physical_replication_slot('backup', true)")
    with consumers.Archiver(witness, consumers.primary_of([primary]), "backup") as receiver:
        wait_for(lambda: primary.value("select count(*) from pg_stat_replication"), 60, "the receiver streams")
        primary.sql("checkpoint")   # which writes the slot to disk
        primary.sql("select pg_switch_wal()")
        first = primary.value("insert into kept values (1) returning pg_walfile_name(pg_current_wal_insert_lsn())")
        rest = primary.value("select pg_walfile_name(pg_logical_emit_message(true, 'lab', repeat('x', 16 << 20)))", deadline=60)
        wait_for(lambda: receiver.has_everything_up_to(rest), 60, "the receiver has the record")
        primary.power_off()
        os.unlink(os.path.join(primary.data, "pg_wal", rest))
        lab.start_daemon(primary)
        wait_for(lambda: lab.primaries() == [primary], 60, "it is promoted again")

        def outcomes():
            receiver.keep_running()
            return primary.replctl("cluster", "event", "--event", "slot_failover", form="json").json["events"]
        assert [each["evidence"] for each in wait_for(outcomes, 40, "the slot is reported")] == [{"backup": "unknown"}]
        directory = os.path.join(witness.dir, "log", "backup.wal")
        for name in os.listdir(directory):
            if name[:24] >= first and not name.endswith(".history"):
                os.unlink(os.path.join(directory, name))
        last = primary.switch_wal()
        wait_for(lambda: receiver.has_everything_up_to(last), 60, "the receiver resumes")
