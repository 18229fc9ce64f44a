"""WAL that a failover has discarded misleads no restore."""
import os
import pathlib
import signal
import subprocess

import pytest

import archived
from archived import Archive, has_segment
from conftest import ASYNCHRONOUS
from hosts import events, folder
from lab import processes, sandbox
from lab.lab import holds_for, wait_for


def archive_with(host, command):
    host.sql(f"alter system set archive_command = $${command}$$")
    host.sql("select pg_reload_conf()")


def lose_row_2(lab):
    """n1's host is lost with an unarchived segment whose end n2 lacks. Returns its name. n1 can archive again after its boot."""
    archive, old = Archive(lab), lab["n1"]
    archive.add_row()
    old.replctl("cluster", "settings", "max_lag", "64MB")
    archive_with(old, "false")
    old.sql("create table in_the_segment_of_the_fork ()")
    lab.wait_replicated(old)
    for pid in old.walsenders():
        processes.send(pid, signal.SIGSTOP)
    _, discarded = archive.add_row(wait=False)
    old.sql("alter system reset archive_command")
    old.power_off()
    lab.wait_healthy(60, members=[lab["n2"], lab["w"]])
    return discarded


def test_a_restore_ends_on_the_new_timeline_of_a_quiet_cluster(new_lab):
    """The former primary is cut off, but still reaches the archive."""
    lab = new_lab()
    archived.build(lab, data=2, synchronous=0)
    archive, discarded = Archive(lab), lose_row_2(lab)
    late = pathlib.Path(archive.path, discarded)
    late.write_bytes(pathlib.Path(lab["n1"].data, "pg_wal", discarded).read_bytes())
    sandbox.give(str(late))
    wait_for(lambda: has_segment(archive.path, "00000002" + discarded[8:]), 30, "the new timeline's first segment is archived")
    assert archive.restored_rows() == [1]
    assert lab["n2"].value("select pg_walfile_name(pg_current_wal_insert_lsn())") == f"00000002{int(discarded[8:], 16) + 1:016X}"


def test_a_former_primary_withholds_discarded_wal_and_rejoins(new_lab):
    lab = new_lab()
    archived.build(lab, data=2, synchronous=0)
    archive_with(lab["n2"], "false")
    archive, discarded = Archive(lab), lose_row_2(lab)
    lab.start_daemon(lab["n1"])
    wait_for(lambda: lab.streaming(lab["n1"], lab["n2"]), 90, "the former primary has rejoined")
    assert archive.restored_rows() == [1] and not os.path.exists(os.path.join(archive.path, discarded))
    assert not events(lab["n1"], "not_archived")


def build_with_look_ahead(lab, mode):
    """Like pgBackRest and WAL-G, the command archives every file that waits. It fails on a host with the file `offline`."""
    path = folder(lab, "archive")
    command = ("test ! -f ../offline && for f in $(ls pg_wal/archive_status | sed -n \"s/.ready$//p\"); do "
               f"cp pg_wal/$f {path}.$$ && mv {path}.$$ {path}/$f; done")
    lab.build(data=2, settings_={**ASYNCHRONOUS, "rejoin": "follow", "max_lag": "64MB"}, options={
        "initdb": ["--wal-segsize=1"],
        "postgres": {"archive_mode": mode, "archive_command": f"'{command}'", "restore_command": f"'cp {path}/%f %p'"}})
    archived.take_backup(lab)
    return Archive(lab)


def write_a_backlog(lab):
    """Returns a segment that n2 has, and two that it lacks."""
    archive, old = Archive(lab), lab["n1"]
    for host in lab.data_hosts():
        host.run("touch", "offline")
    _, kept = archive.add_row(wait=False)
    old.sql("create table in_the_segment_of_the_fork ()")
    lab.wait_replicated(old)
    for pid in old.walsenders():
        processes.send(pid, signal.SIGSTOP)
    return kept, [archive.add_row(wait=False)[1] for _ in range(2)]


def is_archived(lab, *names):
    return any(os.path.exists(os.path.join(Archive(lab).path, name)) for name in names)


@pytest.mark.parametrize("mode", ["on", "always"])
def test_no_discarded_wal_is_archived_after_a_boot_by_a_tool_that_looks_ahead(new_lab, mode):
    """The former primary reaches the archive before it reaches the other members."""
    lab = new_lab()
    archive, old = build_with_look_ahead(lab, mode), lab["n1"]
    kept, discarded = write_a_backlog(lab)
    old.power_off()
    lab.wait_healthy(60, members=[lab["n2"], lab["w"]])
    old.run("rm", "offline")
    lab.network.cut("n1")
    lab.start_daemon(old)
    wait_for(lambda: old.value("select pg_is_in_recovery()"), 60, "it runs as a standby")
    holds_for(7, lambda: not is_archived(lab, *discarded), "it waits until it knows more")
    lab.network.heal("n1")
    wait_for(lambda: is_archived(lab, kept), 60, "the WAL from before the fork is archived")
    assert archive.restored_rows() == [1]
    lab["n2"].run("rm", "offline")
    _, later = archive.add_row(wait=False)
    wait_for(lambda: is_archived(lab, later), 90, "the new timeline is archived")
    holds_for(7, lambda: not is_archived(lab, *discarded), "nor is it archived afterwards")


@pytest.mark.parametrize("finds_new_timeline", [False, True])
def test_a_former_primary_that_stays_cut_off_asks_the_archive(new_lab, finds_new_timeline):
    """Without any sign of a failover, its WAL may be all that is left."""
    lab = new_lab()
    build_with_look_ahead(lab, "on")
    old = lab["n1"]
    old.replctl("cluster", "settings", "primary_wait", "5s")
    _, discarded = write_a_backlog(lab)
    old.power_off()
    if finds_new_timeline:
        lab["n2"].run("rm", "offline")
        wait_for(lambda: is_archived(lab, "00000002.history"), 90, "the new timeline is archived")
    old.run("rm", "offline")
    lab.network.cut("n1")
    lab.start_daemon(old)
    wait_for(lambda: old.value("select pg_is_in_recovery()"), 60, "it runs as a standby")
    if finds_new_timeline:
        holds_for(20, lambda: not is_archived(lab, *discarded), "it withholds its WAL")
    else:
        wait_for(lambda: is_archived(lab, discarded[-1]), 60, "it archives its WAL")


def test_a_push_that_outlives_the_fenced_server_is_ended(new_lab):
    """pgBackRest's asynchronous process has read the list of files before the failover."""
    lab = new_lab()
    build_with_look_ahead(lab, "on")
    old = lab["n1"]
    write_a_backlog(lab)
    words = ["sh", "-c", "while sleep 1; do :; done", "archive-push:async", os.path.join(old.data, "pg_wal")]
    with subprocess.Popen(old.words(words), cwd="/") as push:
        try:
            lab.network.cut("n1")
            wait_for(lambda: push.poll() is not None, 60, "it has ended")
        finally:
            push.kill()
