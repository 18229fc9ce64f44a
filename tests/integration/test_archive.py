"""An archive as PostgreSQL's manual makes it: a restore to its end finds every archived row, after every fate of the
primaries meanwhile, and archiving never gets stuck."""
import os
import re
import shutil
import signal
import time

import archived
from archived import (fail_a_promotion, history_is_archived, promote_by_hand, standby_of, switch_over,
                      unarchived_history)
from hosts import lose_and_return, others
from lab import processes, sandbox
from lab.lab import wait_for

archive = archived.archive
trio_shelf = archived.trio_shelf


def test_a_restore_follows_switchovers(trio, archive):
    archive.add_row()
    for _ in range(2):
        switch_over(trio, standby_of(trio))
        last, _ = archive.add_row()
    wait_for(archive.whole, 30, "every timeline number has a history file in the archive")
    assert archive.restored_rows() == list(range(1, last + 1))


def test_a_restore_finds_every_archived_row(trio, archive):
    """Switchovers, a crash, a promotion by hand, a primary that dies before it has archived its history file."""
    archive.add_row()
    switch_over(trio, standby_of(trio))
    archive.add_row()

    promote_by_hand(trio)
    archive.add_row()

    archive.stop()
    old = trio.primary()
    old.power_off()
    rest = [host for host in trio.hosts.values() if host is not old]
    trio.wait_healthy(60, members=rest)
    second = trio.primary([host for host in rest if host.role == "data"])
    trio.start_daemon(old)
    trio.wait_healthy(90)
    second.power_off()
    trio.wait_healthy(60, members=[host for host in trio.hosts.values() if host is not second])
    archive.go_on()
    archive.add_row()
    wait_for(archive.whole, 60, "every timeline number has a history file in the archive")
    trio.start_daemon(second)
    trio.wait_healthy(90)

    last, _ = archive.add_row()
    assert archive.restored_rows() == list(range(1, last + 1))


def test_a_former_primary_archives_what_it_had_not(trio, archive):
    """Segments that wait for a broken archive when the primary dies. The last of them nobody else has, and the failover
    discards them."""
    trio.set_synchronous(0)
    archive.add_row()
    archive.stop()
    old = trio.primary()
    # The two files that the standbys lack count whole, if the old primary still tells of them.
    old.replctl("cluster", "settings", "max_lag", "64MB")
    missing = [archive.add_row(wait=False)[1] for _ in range(3)]
    trio.wait_replicated(old)
    for (pid,) in old.sql("select pid from pg_stat_replication"):
        processes.send(pid, signal.SIGSTOP)
    discarded = []
    for number in range(2):
        old.sql(f"create table unsent{number} as select 1")
        discarded.append(old.switch_wal())
    told = len(old.log_text())
    lose_and_return(trio, old, archive.go_on_with_a_row)
    wait_for(lambda: all(archived.has_segment(archive.path, name) for name in missing), 60, "archived after all")
    assert not any(os.path.exists(os.path.join(archive.path, name)) for name in discarded)
    assert "rewound to" in old.log_text()[told:]
    trio.primary().replctl("cluster", "settings", "max_lag", "16MB")
    last, _ = archive.add_row()
    assert archive.restored_rows() == list(range(1, last + 1))


def test_a_former_primary_keeps_its_backlog_while_its_daemon_is_stopped(trio, archive):
    """A restartpoint removes WAL whether it is archived or not, unless a slot retains it."""
    old = trio.primary()
    old.sql("checkpoint")
    archive.add_row()
    archive.stop()
    _, name = archive.add_row(wait=False)
    trio.wait_replicated(old)
    new = lose_and_return(trio, old)
    caught_up = """select bool_and(restart_lsn >= redo_lsn) from pg_replication_slots, pg_control_checkpoint()
                   where starts_with(slot_name, 'repld_')"""
    wait_for(lambda: old.value(caught_up), 30, "no slot retains WAL from before the last checkpoint")
    old.stop_daemon()
    archive.add_row(wait=False)
    new.sql("checkpoint")
    end = new.value("select pg_current_wal_flush_lsn()")
    wait_for(lambda: old.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", (end,)), 30, "the checkpoint is replayed")
    old.sql("checkpoint")
    assert os.path.exists(os.path.join(old.data, "pg_wal", name))
    trio.start_daemon(old)
    archive.go_on()
    trio.wait_healthy(90)
    last, _ = archive.add_row()
    wait_for(lambda: archived.has_segment(archive.path, name), 60, "the backlog is archived")
    assert archive.restored_rows() == list(range(1, last + 1))

    old.sql("checkpoint")
    wait_for(lambda: old.value(caught_up), 60, "the slots have followed")
    old.stop_daemon()
    assert old.sql("select slot_name from pg_replication_slots") == []
    trio.start_daemon(old)
    trio.wait_healthy(90)


def test_a_restore_after_a_promotion_that_fails(trio, archive):
    archive.add_row()
    fail_a_promotion(trio)
    last, _ = archive.add_row()
    wait_for(archive.whole, 60, "every timeline number has a history file in the archive")
    assert archive.restored_rows() == list(range(1, last + 1))


def test_a_slow_archive_gets_the_backlog_before_the_rewind(trio, archive):
    trio.set_synchronous(0)
    archive.add_row()
    archive.stop()
    old = trio.primary()
    command = old.value("show archive_command")
    old.replctl("cluster", "settings", "max_lag", "128MB")
    missing = [archive.add_row(wait=False)[1] for _ in range(4)]
    old.sql("create table after_the_backlog ()")
    trio.wait_replicated(old)
    for (pid,) in old.sql("select pid from pg_stat_replication"):
        processes.send(pid, signal.SIGSTOP)
    archive.add_row(wait=False)
    old.sql(f"alter system set archive_command = 'sleep 1.5; {command}'")
    for host in others(trio, old):   # or the new primary fills the gap
        host.sql("alter system set restore_command = ''")
        host.sql("select pg_reload_conf()")
    lose_and_return(trio, old, archive.go_on_with_a_row)
    for host in others(trio, old):
        host.sql("alter system reset restore_command")
        host.sql("select pg_reload_conf()")
    old.sql("alter system reset archive_command")
    old.sql("select pg_reload_conf()")
    trio.primary().replctl("cluster", "settings", "max_lag", "16MB")
    assert [name for name in missing if not archived.has_segment(archive.path, name)] == []
    archive.add_row()
    archived.history_is_archived(trio)   # the archive may have refused it as a duplicate


def told_of_half(host, since, name, there):
    wait_for(lambda: f'"{name}" is truncated' in host.log_text()[since:], 60, "it is told")
    kept = re.search(rf'"([^"]*/unarchived/{name})"', host.log_text()[since:]).group(1)
    assert os.path.getsize(there) == 100000 and os.path.getsize(kept) == 16 * 1024 * 1024


def test_half_a_file_of_a_killed_archiver(trio, archive):
    """PostgreSQL's own archiver has died in the middle of `cp`, or the archive was full. Its whole file waits in pg_wal."""
    archive.add_row()
    archive.stop()
    primary, told = trio.primary(), len(trio.primary().log_text())
    _, cut = archive.add_row(wait=False)
    _, later = archive.add_row(wait=False)
    there = os.path.join(archive.path, cut)
    with open(os.path.join(primary.data, "pg_wal", cut), "rb") as whole, open(there, "wb") as half:
        half.write(whole.read(100000))
    sandbox.give(there)
    archive.go_on()
    wait_for(lambda: f'"{cut}" is truncated' in primary.log_text()[told:], 60, "it is told")
    wait_for(lambda: archived.unsafe(trio, cut), 60, "the health verdict names it")
    assert not os.path.exists(os.path.join(archive.path, later)), "nothing counts as archived that is not"
    os.unlink(there)
    last, _ = archive.add_row()
    assert os.path.getsize(there) == 16 * 1024 * 1024
    assert archive.restored_rows() == list(range(1, last + 1))


def test_half_a_file_does_not_count_as_archived(trio, archive):
    """A former primary's archive_command hangs with half of the file written, and ends with the daemon."""
    archive.add_row()
    archive.stop()
    old = trio.primary()
    before = old.value("show archive_command")
    _, cut = archive.add_row(wait=False)
    archive.add_row(wait=False)
    trio.wait_replicated(old)
    old.power_off()
    trio.wait_healthy(60, members=[host for host in trio.hosts.values() if host is not old])
    hangs, there = os.path.join(trio.dir, "hangs"), os.path.join(archive.path, cut)
    with open(hangs, "w", encoding="utf-8"):
        pass
    slow = f"test %f = {cut} && test -f {hangs} && head -c 100000 %p > {archive.path}/%f && sleep 60; {before}"
    with open(os.path.join(old.data, "postgresql.auto.conf"), "a", encoding="utf-8") as file:
        file.write(f"archive_command = '{slow}'\n")
    trio["w"].replctl("cluster", "settings", "rejoin", "follow")   # a stop would wait for a rewind, and that for the command
    trio.start_daemon(old)
    wait_for(lambda: os.path.getsize(there) == 100000, 60, "the command hangs")
    archive.go_on()   # any earlier, the new primary could archive the segment first
    old.stop_daemon()
    trio["w"].replctl("cluster", "settings", "rejoin", "rewind")
    os.unlink(hangs)
    told = len(old.log_text())
    trio.start_daemon(old)
    trio.wait_healthy(90)
    told_of_half(old, told, cut, there)
    old.sql(f"alter system set archive_command = $${before}$$")
    old.sql("select pg_reload_conf()")
    last, _ = archive.add_row()
    assert archive.restored_rows() == list(range(1, last + 1))


def die_after_cp(archive, primary, name):
    """The file that `cp` leaves when its server dies before PostgreSQL has marked the file as archived."""
    there = os.path.join(archive.path, name)
    shutil.copyfile(os.path.join(primary.data, "pg_wal", name), there)
    sandbox.give(there)


def test_a_segment_archived_before_a_crash_holds_up_no_others(trio, archive):
    """`test ! -f` refuses it for ever, and the archiver takes nothing else before it."""
    archive.add_row()
    archive.stop()
    primary, told = trio.primary(), len(trio.primary().log_text())
    there = [archive.add_row(wait=False)[1] for _ in range(3)][:2]
    for name in there:
        die_after_cp(archive, primary, name)
    primary.value("select pg_stat_reset_shared('archiver')")   # as a crash does
    archive.go_on()
    # PostgreSQL's archiver rests for a minute after three refusals.
    _, third = archive.add_row(wait=False)
    wait_for(lambda: archived.has_segment(archive.path, third), 120, "the archive takes others again")

    def settled():
        archive.add_row()
        log = primary.log_text()[told:]
        return all(f'rejects "{name}" but already has an identical file' in log for name in there)
    wait_for(settled, 120, "both count as archived")
    waiting = "select count(*) from pg_ls_archive_statusdir() where name in (%s, %s)"
    assert primary.value(waiting, [name + ".ready" for name in there]) == 0
    last, _ = archive.add_row()
    assert archive.restored_rows() == list(range(1, last + 1))


def test_the_last_segment_of_a_former_primary_was_archived_before_its_crash(trio, archive):
    """It is refused, and nothing else waits there that could show whether the archive works."""
    archive.add_row()
    archive.stop()
    old = trio.primary()
    _, name = archive.add_row(wait=False)
    wait_for(lambda: all(trio.streaming(host, old) for host in trio.data_hosts() if host is not old), 30, "streaming")
    die_after_cp(archive, old, name)
    told = len(old.log_text())
    lose_and_return(trio, old, archive.go_on_with_a_row)
    ready = os.path.join(old.data, "pg_wal", "archive_status", name + ".ready")
    archive.add_row()   # the new primary's archiver has to work before anything is judged here
    wait_for(lambda: not os.path.exists(ready), 120, "it counts as archived")
    assert f'could not archive "{name}"' not in old.log_text()[told:]


def after_promotions(lab):
    """The primary's timeline has two earlier ones with history files, or more, and all are archived."""
    while lab.primary().value("select timeline_id from pg_control_checkpoint()") < 4:
        switch_over(lab, standby_of(lab))
    history_is_archived(lab)
    return lab.primary()


def test_history_is_not_archived_again_after_a_power_cut_of_all_hosts(trio, archive):
    archive.add_row()
    after_promotions(trio)
    for host in trio.hosts.values():
        host.power_off()
    for host in trio.hosts.values():
        trio.start_daemon(host)
    primary = trio.wait_healthy(90)
    history_is_archived(trio)
    assert not (primary.value("select last_failed_wal from pg_stat_archiver") or "").endswith(".history")
    switch_over(trio, standby_of(trio))
    last, _ = archive.add_row()
    assert archive.restored_rows() == list(range(1, last + 1))


def test_a_segment_that_an_earlier_primary_archived_blocks_no_switchover_in_a_quiet_cluster(trio, archive):
    _, name = archive.add_row()
    switch_over(trio, standby_of(trio))
    archive.add_row()
    primary = trio.primary()
    archived.backlog_is_settled(primary)
    mark = os.path.join(primary.data, "pg_wal", "archive_status", name)
    os.rename(f"{mark}.done", f"{mark}.ready")
    primary.sql("select pg_reload_conf()")
    wait_for(lambda: primary.value("select last_failed_wal from pg_stat_archiver") == name, 20, "the archive rejects it")
    switch_over(trio, standby_of(trio))
    last, _ = archive.add_row()
    assert archive.restored_rows() == list(range(1, last + 1))


def test_a_forced_switchover_does_not_wait_for_an_archive_that_is_down(trio, archive):
    _, name = archive.add_row()
    switch_over(trio, standby_of(trio))
    archive.add_row()
    primary, successor = trio.primary(), standby_of(trio)
    archived.backlog_is_settled(primary)
    archive.stop()
    mark = os.path.join(primary.data, "pg_wal", "archive_status", name)
    os.rename(f"{mark}.done", f"{mark}.ready")
    _, waiting = archive.add_row(wait=False)
    wait_for(lambda: primary.value("select last_failed_wal from pg_stat_archiver") == name, 20, "the archiver is stuck on it")
    began = time.monotonic()
    successor.replctl("standby", "switchover", "--force", limit=90)
    took = time.monotonic() - began
    archive.go_on()
    assert trio.wait_healthy(90) is successor
    assert took < 15, "the time that a switchover without --force gives an inherited segment"
    last, _ = archive.add_row()
    wait_for(lambda: archived.has_segment(archive.path, waiting), 60, "the backlog is archived")
    assert archive.restored_rows() == list(range(1, last + 1))


def offer_history_again(primary):
    """As after a promotion, when the last primary had archived these files and died before it told so."""
    marks = os.path.join(primary.data, "pg_wal", "archive_status")
    for name in sorted(name for name in os.listdir(marks) if name.endswith(".history.done"))[-4:-1]:
        os.unlink(os.path.join(marks, name))


def test_history_that_the_archive_has_is_settled_in_a_quiet_cluster(trio, archive):
    """`test ! -f` refuses several files, and nothing else is archived meanwhile."""
    archive.add_row()
    offer_history_again(after_promotions(trio))
    history_is_archived(trio)
    archive.add_row()


def test_history_that_the_archive_has_holds_up_no_segments(trio, archive):
    """Nobody knows that it is the same: there is no restore_command."""
    archive.add_row()
    primary = after_promotions(trio)
    before, refused = primary.value("show restore_command"), set()
    primary.sql("alter system set restore_command = ''")
    primary.sql("select pg_reload_conf()")
    primary.sql("select pg_stat_reset_shared('archiver')")
    offer_history_again(primary)

    def refuses_several():
        refused.add(primary.value("select last_failed_wal from pg_stat_archiver"))
        return len(refused - {None}) > 1
    wait_for(refuses_several, 60, "the archive refuses them")

    def settled():
        archive.add_row()
        return unarchived_history(trio) == 0
    wait_for(settled, 120, "they count as archived")
    primary.sql(f"alter system set restore_command = $${before}$$")
    primary.sql("select pg_reload_conf()")


def test_archiving_never_gets_stuck(trio, archive):
    """Copies and former standbys are promoted, and remove old WAL, which asks whether it was archived."""
    for host in trio.data_hosts():
        if host is not trio.primary():
            switch_over(trio, host)
        for _ in range(4):
            archive.add_row()
            host.sql("checkpoint", deadline=30)
    primary = trio.primary()
    waiting = "select name from pg_ls_archive_statusdir() where name like '%.ready'"
    wait_for(lambda: primary.sql(waiting) == [], 20, "nothing waits for the archiver")
