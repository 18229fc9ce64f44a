"""What misleads recovery: timelines that the cluster does not go on with, and half a file in the archive."""
import os
import pathlib
import shutil
import signal

import pytest

import archived
from archived import history_is_archived, standby_of, switch_over, timeline_of, unsafe
from hosts import others
from lab import processes, sandbox
from lab.lab import wait_for

archive = archived.archive
trio_shelf = archived.trio_shelf


def archive_a_fork(archive, primary, fork):
    """The history file of a standby that was promoted by hand at that position."""
    living, earlier = timeline_of(primary), ""
    if living > 1:
        with open(os.path.join(primary.data, "pg_wal", f"{living:08X}.history"), encoding="utf-8") as file:
            earlier = file.read()
    with open(os.path.join(archive.path, f"{living + 1:08X}.history"), "w", encoding="utf-8") as file:
        file.write(f"{earlier}{living}\t{fork}\tno recovery target specified\n")


def test_a_standby_that_aims_at_a_dead_end_streams_again(trio, archive):
    """It hears of that timeline when its stream breaks, and PostgreSQL never goes back on it."""
    archive.add_row()
    history_is_archived(trio)
    primary = trio.primary()
    standby, other = [host for host in trio.data_hosts() if host is not primary]
    told = len(standby.log_text())
    archive_a_fork(archive, primary, "F/0")   # ahead of the standby, whatever is written meanwhile
    standby.stop_daemon()   # or the gate would know better
    primary.sql("select pg_terminate_backend(pid) from pg_stat_replication where application_name = %s", [standby.name])
    heard = os.path.join(standby.data, "pg_wal", f"{timeline_of(primary) + 1:08X}.history")
    wait_for(lambda: os.path.exists(heard), 30, "it has heard of that timeline")
    trio.start_daemon(standby)
    trio.wait_healthy(60)
    os.unlink(os.path.join(archive.path, os.path.basename(heard)))   # as if a primary had told this one alone, and was lost
    switch_over(trio, other)
    assert "may be waiting for abandoned timeline" in standby.log_text()[told:]
    last, _ = archive.add_row()
    history_is_archived(trio)
    assert archive.restored_rows() == list(range(1, last + 1))


def test_half_of_the_last_segment_in_the_archive_prevents_no_failover(trio, archive):
    """The primary's host dies while `cp` copies it. At the end of recovery PostgreSQL would take the archive's, and exit."""
    archive.add_row()
    old = trio.primary()
    standbys = [host for host in trio.data_hosts() if host is not old]
    archive.stop()
    old.sql("create table in_the_last_segment ()")
    end, segment = old.sql("select pg_current_wal_lsn(), pg_walfile_name(pg_current_wal_lsn())")[0]
    wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [end]) for host in standbys), 30, "replayed")
    half = os.path.join(archive.path, segment)
    with open(half, "xb") as file:
        file.write(bytes(5376304))
    sandbox.give(half)
    before = {host: host.postmaster() for host in standbys}
    old.power_off()
    new = trio.wait_healthy(90, members=[host for host in trio.hosts.values() if host is not old])
    assert new.postmaster() == before[new], "the first promotion succeeds"
    archive.go_on()
    wait_for(lambda: unsafe(trio, segment, new), 60, "the new primary names the file")
    os.unlink(half)
    trio.start_daemon(old)
    trio.wait_healthy(90)
    wait_for(lambda: not unsafe(trio, segment), 60, "the warning ends")


def set_parameter(host, name, value):
    host.sql(f"alter system set {name} = %s", [value])
    host.sql("select pg_reload_conf()")


def test_a_diverged_standby_starts_although_the_archive_has_other_wal_at_its_checkpoint(trio, archive):
    """As after a reboot, or a failover, before its rewind."""
    rogue = standby_of(trio)
    rest = others(trio, rogue)
    archived.expect_a_dead_end(trio)
    # A rewind compares at least a page before the fork, and the checkpoints below remove the earlier segments.
    end = trio.primary().value("select pg_logical_emit_message(true, 'lab', repeat('x', 10000))")
    wait_for(lambda: rogue.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [end]), 30, "a page of the segment is shared")
    rogue.stop_daemon()
    rogue.value("select pg_promote()")
    rogue.sql("set synchronous_commit = local; select pg_logical_emit_message(true, 'lab', repeat('x', 100000)); checkpoint")
    rogue.stop_server("immediate")   # a shutdown checkpoint would begin a segment, where every timeline has a record
    rogue.run("touch", os.path.join(rogue.data, "standby.signal"))
    rogue.start_server(60)
    rogue.stop_server("fast")
    archive.add_row()
    old = trio.primary()
    old.replctl("standby", "switchover", "--to", next(host.name for host in trio.data_hosts() if host not in (old, rogue)), limit=90)
    trio.wait_healthy(60, members=rest)
    history_is_archived(trio)
    row, _ = archive.add_row()
    trio.start_daemon(rogue)
    trio.wait_healthy(180)
    wait_for(lambda: rogue.value("select max(n) from kept") == row, 30, "it has the cluster's rows")


def await_election(host):
    def elections():
        nodes = host.replctl("cluster", "explain", form="json", check=False).json["nodes"]
        return {each["text"] for node in nodes for each in node["decisions"] if each["event"] == "elected"}
    before = elections()
    wait_for(lambda: elections() - before, 60, "another election")


def test_wal_that_is_archived_after_an_election_reaches_the_next_promotion(trio, archive):
    """No promotion starts while the guards hang. Meanwhile the last segment of the lost primary reaches the archive."""
    trio.set_synchronous(0)
    old = trio.primary()
    standbys = [host for host in trio.data_hosts() if host is not old]
    archive.add_row()
    archive.stop()
    guards = [host.guard_pid() for host in standbys]
    senders = old.walsenders()
    for pid in guards + senders:
        os.kill(pid, signal.SIGSTOP)
    row, segment = archive.add_row(wait=False)
    old.power_off()
    await_election(standbys[0])
    late = shutil.copy(os.path.join(old.data, "pg_wal", segment), trio.dir)
    os.chmod(late, 0o644)
    os.rename(late, os.path.join(archive.path, segment))
    archive.go_on()
    await_election(standbys[0])
    assert not trio.primaries(standbys)
    assert all(host.value("select max(n) from kept") < row for host in standbys), "no voter has raced ahead"
    for pid in guards:
        os.kill(pid, signal.SIGCONT)
    wait_for(lambda: trio.primaries(standbys), 60, "a new primary")
    trio.start_daemon(old)
    assert trio.wait_healthy(90).value("select max(n) from kept") == row


@pytest.mark.usefixtures("default_timings")
def test_a_fence_starts_no_archiving(trio, archive):
    """A fast shutdown completes the last segment, whose end the failover discards. Only the new primary's copy is archived."""
    old, callers = trio.primary(), os.path.join(trio.dir, "callers")
    old.replctl("cluster", "settings", "demote_margin", "50%")   # so that the fence does not cut the shutdown short
    before = old.value("show archive_command")
    set_parameter(old, "archive_command", f"echo %f $(cat /proc/$PPID/comm) >> {callers}; {before}")
    archive.add_row()
    _, segment = old.sql("insert into kept select max(n) + 1 from kept returning n, pg_walfile_name(pg_current_wal_insert_lsn())")[0]
    trio.network.cut(old.name)
    wait_for(lambda: trio.primaries(others(trio, old)), 60, "a new primary")
    trio.network.heal()
    trio.wait_healthy(90)
    row, _ = archive.add_row()
    old.replctl("cluster", "settings", "demote_margin", "20%")
    set_parameter(old, "archive_command", before)
    with open(callers, encoding="utf-8") as file:
        assert not [line for line in file if line.startswith(segment)]
    assert archive.restored_rows() == list(range(1, row + 1))


@pytest.mark.parametrize("fence, hangs", [("daemon", False), ("daemon", True), ("guard", False)])
def test_a_fence_during_a_copy(trio, archive, fence, hangs):
    """The copy stands still after 8 MB, until the server is gone or for ever."""
    old, gate = trio.primary(), os.path.join(trio.dir, "gate")
    archive.add_row()
    before, postmaster = old.value("show archive_command"), old.postmaster()
    segment = old.value("select pg_walfile_name(pg_current_wal_insert_lsn())")
    there = os.path.join(archive.path, segment)
    set_parameter(old, "archive_command", f"if test %f = {segment} -a ! -f {there}; then (head -c 8M %p; echo $$ > {gate}; "
                  f"while test -f {gate}; do sleep 0.1; done; tail -c +8388609 %p) > {there}; else {before}; fi")
    archive.add_row(wait=False)
    copy = wait_for(lambda: int(pathlib.Path(gate).read_text(encoding="utf-8")), 30, "the copy has begun")
    if fence == "guard":
        old.stop_daemon(signal.SIGKILL)
    else:
        trio.network.cut(old.name)
    assert processes.wait_gone([postmaster], 30) and processes.alive(copy), "the copy outlives the server"
    if not hangs:
        os.unlink(gate)
        wait_for(lambda: archived.has_segment(archive.path, segment), 30, "the copy is complete")
    wait_for(lambda: trio.primaries(others(trio, old)), 60, "a new primary")
    trio.network.heal()
    if fence == "guard":
        trio.start_daemon(old)
    wait_for(old.postmaster, 60, "the former primary is started")
    assert not processes.alive(copy)
    trio.wait_healthy(90)
    set_parameter(old, "archive_command", before)
    if hangs:
        os.unlink(gate)
        kept = os.path.join(old.dir, "state", "unarchived", segment)
        wait_for(lambda: any(kept in each["hint"] for each in unsafe(trio, segment)), 60, "the file and its repair are named")
        archive.mend()
        wait_for(lambda: not unsafe(trio, segment), 60, "the warning ends")
    last, _ = archive.add_row()
    history_is_archived(trio)
    assert archive.restored_rows() == list(range(1, last + 1))


@pytest.mark.usefixtures("default_timings")
def test_another_server_has_archived_under_the_current_timeline(trio, archive):
    if timeline_of(trio.primary()) == 1:
        switch_over(trio, standby_of(trio))
    _, earlier = archive.add_row()
    history_is_archived(trio)
    primary = trio.primary()
    history = f"{timeline_of(primary):08X}.history"
    segment = primary.value("select pg_walfile_name(pg_current_wal_insert_lsn())")
    primary.sql("select pg_logical_emit_message(true, 'lab', '')")
    shutil.copy(os.path.join(archive.path, earlier), os.path.join(archive.path, segment))
    sandbox.give(os.path.join(archive.path, segment))
    with open(os.path.join(archive.path, history), "a", encoding="utf-8") as file:
        file.write("# of another server\n")
    primary.stop_daemon()
    trio.start_daemon(primary)   # it asks the archive after its start, and then every two minutes
    wait_for(lambda: unsafe(trio, history) and unsafe(trio, segment), 60, "both are named")
    os.unlink(os.path.join(archive.path, segment))

    fetch = primary.value("show restore_command")
    if primary.value("select current_setting('server_version_num')::int >= 140000"):
        set_parameter(primary, "restore_command", "")
        wait_for(lambda: not unsafe(trio, history), 60, "nothing can be compared")
        os.unlink(os.path.join(primary.data, "pg_wal", "archive_status", history + ".done"))
        wait_for(lambda: unsafe(trio, history), 60, "the rejected file is named")

        def settled():
            archive.add_row()
            return archived.unarchived_history(trio) == 0
        wait_for(settled, 120, "it no longer waits for the archiver")
        kept = os.path.join(primary.dir, "state", "unarchived", history)
        wait_for(lambda: any(kept in each["hint"] for each in unsafe(trio, history)), 60, "the warning stays")
        set_parameter(primary, "restore_command", fetch)
    shutil.copyfile(os.path.join(primary.data, "pg_wal", history), os.path.join(archive.path, history))
    wait_for(lambda: not unsafe(trio, history) and not unsafe(trio, segment), 60, "the warnings end")


@pytest.mark.usefixtures("default_timings")
def test_a_timeline_of_a_server_that_was_promoted_without_repld(trio, archive):
    """It is in the archive under the number after the cluster's: a restore would follow it, and so would standbys."""
    archive.add_row()
    switch_over(trio, standby_of(trio))
    history_is_archived(trio)
    primary = trio.primary()

    def all_have_a_new_row():
        archive.add_row()
        end = primary.value("select pg_current_wal_lsn()")
        standbys = [host for host in trio.data_hosts() if host is not primary]
        wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [end]) for host in standbys), 30, "replayed")
    all_have_a_new_row()
    living = timeline_of(primary)
    archive_a_fork(archive, primary, primary.value("select pg_current_wal_lsn()"))

    all_have_a_new_row()

    def told():
        return [each for each in trio.show()["warnings"] if "promoted outside repld" in each["text"]]
    fetch = f"cp {archive.path}/%f %p"
    primary.sql(f"alter system set restore_command = $$sleep 3; {fetch}$$")   # as through SSH, or from a cloud
    primary.sql("select pg_reload_conf()")
    primary.stop_daemon()
    trio.start_daemon(primary)   # it asks the archive after its start, and then every two minutes
    found = wait_for(told, 30, "it is told")
    primary.sql(f"alter system set restore_command = $${fetch}$$")
    primary.sql("select pg_reload_conf()")
    assert f"timeline {living + 1}" in found[0]["text"] and f"recovery_target_timeline = {living}" in found[0]["hint"], found
    standby = standby_of(trio)
    standby.sql("alter system set max_locks_per_transaction = 10")   # its start needs repld's help twice
    standby.kill_postmaster()
    trio.wait_healthy(60)

    def archiver_is_idle():
        archive.add_row()   # a rejected file from an earlier test is settled once the archive accepts others
        return primary.value("select not exists (select from pg_ls_archive_statusdir() where name like '%.ready')")
    wait_for(archiver_is_idle, 60, "no file waits for the archiver")
    switch_over(trio, standby)
    wait_for(lambda: not told(), 30, "the cluster's timeline is newer")
    history_is_archived(trio)   # in a quiet cluster, though the archive has other contents under one name
    last, _ = archive.add_row()
    wait_for(archive.whole, 60, "every timeline number has a history file in the archive")
    assert archive.restored_rows() == list(range(1, last + 1))


def test_a_standby_that_misses_two_promotions_in_one_segment_catches_up_in_a_quiet_cluster(trio, archive):
    archive.add_row()
    standby, other = others(trio, trio.primary())[:2]
    startup, receiver = (standby.value("select pid from pg_stat_activity where backend_type = %s", [kind])
                         for kind in ("startup", "walreceiver"))
    processes.send(startup, signal.SIGSTOP)   # so that it starts no other walreceiver
    try:
        processes.send(receiver, signal.SIGTERM)
        wait_for(lambda: not processes.alive(receiver), 10, "it no longer streams")
        trio.primary().sql("create table missed ()")
        wait_for(lambda: other.value("select to_regclass('missed') is not null"), 10, "the other standby is ahead")
        archived.expect_a_dead_end(trio)   # the second crash may come before any standby follows
        for _ in range(2):
            before = timeline_of(trio.primary())
            trio.primary().kill_postmaster()
            wait_for(lambda before=before: timeline_of(trio.primary()) > before, 60, "a promotion")
    finally:
        processes.send(startup, signal.SIGCONT)
    trio.wait_healthy(60).sql("drop table missed")


def test_what_a_server_promoted_without_repld_has_left_is_not_archived(trio, archive):
    """It was fenced before its archiver had stored the history file of a timeline that nobody gave out."""
    switch_over(trio, standby_of(trio))
    archive.add_row()
    living = timeline_of(trio.primary())
    name = f"{living + 1:08X}.history"
    wal = os.path.join(standby_of(trio).data, "pg_wal")
    done = os.path.join(wal, "archive_status", f"{name}.done")
    with open(os.path.join(wal, name), "w", encoding="utf-8") as file:
        file.write(f"{living}\t0/1000028\tno recovery target specified\n")
    with open(os.path.join(wal, "archive_status", f"{name}.ready"), "w", encoding="utf-8"):
        pass
    wait_for(lambda: os.path.exists(done), 30, "it counts as archived")
    assert not os.path.exists(os.path.join(archive.path, name))
    wait_for(lambda: f"not archiving {name}" in standby_of(trio).log_text(), 30, "it is told")
    os.unlink(os.path.join(wal, name))
    os.unlink(done)


def test_a_node_that_leaves_is_told_of_the_archive(trio):
    """Its server keeps its archive_command, and would bring its own timeline there."""
    told = standby_of(trio).replctl("node", "leave", "--dry-run")
    assert "give it its own archive" in told.err, told
    told = trio["w"].replctl("node", "leave", "--dry-run")
    assert "archive" not in told.err, told


@pytest.mark.parametrize("archive_works", [True, False])
def test_the_primary_fails_in_the_middle_of_a_record(trio, archive, archive_works):
    """Every host has the segment with the first part of the record, and nobody has the rest."""
    trio.set_synchronous(0)
    old = trio.primary()
    standbys = [host for host in trio.data_hosts() if host is not old]
    old.replctl("cluster", "settings", "max_lag", "1GB")
    old.replctl("cluster", "settings", "primary_wait", "0s")
    old.sql("checkpoint", deadline=60)   # none must fall into the segment that is removed
    for host in standbys:
        host.sql("select pg_wal_replay_pause()")
    if not archive_works:
        archive.stop()
    old.sql("select pg_switch_wal()")
    first = old.value("select pg_walfile_name(pg_current_wal_insert_lsn())")
    end = old.value("select pg_logical_emit_message(true, 'lab', repeat('x', 16 << 20))", deadline=60)
    rest = old.value("select pg_walfile_name(%s)", (end,))
    wait_for(lambda: old.value("select count(*) = 2 from pg_stat_replication where flush_lsn >= %s", (end,)), 30, "it is sent")
    status = os.path.join(old.data, "pg_wal", "archive_status", first + (".done" if archive_works else ".ready"))
    wait_for(lambda: os.path.exists(status), 30, status)
    trio.each(lambda host: host.power_off(), trio.data_hosts())
    for host in trio.data_hosts():
        os.unlink(os.path.join(host.data, "pg_wal", rest))
    for host in standbys:
        trio.start_daemon(host)
    new, = wait_for(lambda: trio.primaries(standbys), 60, "a new primary")
    trio.start_daemon(old)
    table = f"after_{first}"
    new.sql(f"create table {table} ()")
    for host in trio.data_hosts():
        wait_for(lambda host=host: host.value("select to_regclass(%s)", (table,)), 60, f"{host.name} replays again")
        assert "PANIC" not in host.server_log_text()
    assert new.value("select pg_walfile_name(pg_current_wal_lsn())")[8:] == first[8:], "the new primary has not passed the record"
