"""WAL that a failover has discarded misleads no restore."""
import os
import pathlib
import signal

import archived
from archived import Archive, has_segment
from hosts import events
from lab import processes, sandbox
from lab.lab import wait_for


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
