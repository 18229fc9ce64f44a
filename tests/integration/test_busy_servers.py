"""What only a busy server shows: much WAL, long checkpoints, and long queries on standbys."""
import contextlib
import os
import pathlib
import re
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from conftest import PATIENT, SETTINGS
from hints import server_file
from lab import sandbox, settings, slow_disk
from lab.lab import holds_for, wait_for
from lab.sql import Connection

MEGABYTE = 1 << 20
RARE_CHECKPOINTS = {"postgres": {"max_wal_size": "4GB", "checkpoint_timeout": "1h"}}
SLOT_ROUND = 10   # seconds


def write_wal(primary, megabytes):
    primary.sql("select count(pg_logical_emit_message(true, 'lab', repeat('x', %s))) from generate_series(1, %s)",
                [MEGABYTE, megabytes], deadline=120)


def events(host, name):
    return host.replctl("cluster", "event", "--event", name, form="json").json["events"]


def test_no_slot_is_dropped_for_wal_since_the_last_checkpoint(new_lab):
    lab = new_lab().build(data=2, settings_={**PATIENT, "slot_retention": "64MB"}, options=RARE_CHECKPOINTS)
    primary = lab.primary()
    write_wal(primary, 100)
    holds_for(2 * SLOT_ROUND + 2, lambda: not events(primary, "slot_dropped"), "healthy nodes keep their slots")


def test_a_blocked_login_does_not_make_repld_read_all_wal(new_lab):
    lab = new_lab().build(data=1, witness=False, settings_=PATIENT, options=RARE_CHECKPOINTS)
    primary = lab.primary()

    def read_by_daemon():
        return int(re.search(r"rchar: (\d+)", pathlib.Path(f"/proc/{primary.daemon.pid}/io").read_text(encoding="ascii"))[1])

    write_wal(primary, 100)
    end = primary.value("select pg_current_wal_flush_lsn()")
    wait_for(lambda: primary.value("select %s::pg_lsn >= %s::pg_lsn", [lab.show()["nodes"][0]["replay_lsn"], end]), 20, "repld has seen it")
    before = read_by_daemon()
    with contextlib.closing(Connection(primary.local_dsn)) as session:
        session.execute("begin; lock table pg_authid")
        session.execute("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'repld'")
        wait_for(lambda: any("pg_authid" in each["hint"] for each in lab.glance(primary)["warnings"]), 60, "repld reads the files instead")
    assert lab.wait_healthy(30) is primary
    assert read_by_daemon() - before < 50 * MEGABYTE


def test_a_query_does_not_keep_a_candidate_from_fetching_wal(new_lab):
    lab = new_lab().build(data=3, settings_=PATIENT, options={"postgres": {"max_standby_streaming_delay": -1}})
    primary, candidate, ahead = lab.data_hosts()
    primary.replctl("node", "set", ahead.node_name, "priority=0")
    primary.sql("create table report ()")
    wait_for(lambda: candidate.value("select to_regclass('report')"), 20, "the table is replicated")
    session = Connection(candidate.local_dsn)
    session.execute("begin; table report")
    primary.sql("truncate report")
    wait_for(lambda: candidate.sql("select 1 from pg_locks where not granted"), 20, "replay waits")
    lab.network.cut_port(primary.name, candidate.name, primary.port)
    primary.sql("create table latest ()")
    wait_for(lambda: ahead.value("select to_regclass('latest')"), 20, "the other standby is ahead")
    primary.power_off()
    wait_for(lambda: lab.primaries([candidate]), 60, "the candidate takes over")
    session.close()
    assert candidate.value("select to_regclass('latest')")


def behind_the_archive(lab, megabytes):
    """A primary, and a host whose copy of it restores one megabyte of WAL per second."""
    archive = pathlib.Path(lab.dir, "archive")
    archive.mkdir()
    sandbox.give(str(archive))
    server = {"archive_mode": "on", "archive_command": f"'cp %p {archive}/%f'"}
    lab.build(data=1, witness=False, settings_=PATIENT, options={"postgres": server, "initdb": ["--wal-segsize=1"]})
    primary, copy = lab["n1"], lab.add("n2", 2, postgres={"restore_command": f"'test -f {archive}/%f && sleep 1 && cp {archive}/%f %p'"})
    copy.pg("pg_basebackup", "-d", primary.dsn, "-D", copy.data, "-c", "fast")
    settings.write_postgres(copy)
    copy.run("touch", os.path.join(copy.data, "standby.signal"))
    write_wal(primary, megabytes)
    primary.sql("checkpoint", deadline=60)
    for name, in primary.sql("select name from pg_ls_waldir(), pg_control_checkpoint() where name ~ '^[0-9A-F]{24}$' and name < redo_wal_file"):
        wait_for(lambda name=name: not pathlib.Path(primary.data, "pg_wal", "archive_status", name + ".ready").exists(), 60, "it is archived")
        pathlib.Path(primary.data, "pg_wal", name).unlink(missing_ok=True)   # or the copy would stream instead
    lab.start_daemon(copy)
    return primary, copy


def join(copy, primary):
    return copy.replctl("node", "join", primary.peer, "--token", primary.replctl("cluster", "token").out.strip(), limit=240, check=False)


def test_a_join_waits_while_the_archive_is_replayed(new_lab):
    lab = new_lab()
    primary, copy = behind_the_archive(lab, 50)
    with ThreadPoolExecutor() as pool:
        joining = pool.submit(join, copy, primary)
        # A burst of writes leaves the primary further ahead than it was at first.
        wait_for(lambda: copy.value("select pg_last_wal_replay_lsn() > '0/2000000'"), 90, "half of the backlog is replayed")
        write_wal(primary, 80)
    assert joining.result().code == 0
    assert lab.wait_healthy(30) is primary


def test_a_join_that_cannot_stream_ends_although_the_archive_feeds_it(new_lab):
    lab = new_lab()
    primary, copy = behind_the_archive(lab, 20)
    with ThreadPoolExecutor() as pool:
        joining = pool.submit(join, copy, primary)
        wait_for(lambda: copy.value("show primary_slot_name"), 60, "the join has begun")
        with server_file(primary, "pg_hba.conf", first=f"host replication all {copy.address}/32 reject\n"):
            while not wait([joining], 3).done:
                primary.sql("select pg_logical_emit_message(true, 'lab', ''), pg_switch_wal()")
    assert joining.result().code == 5
    assert join(copy, primary).code == 0
    assert lab.wait_healthy(30) is primary


@pytest.mark.parametrize("page_seconds", [slow_disk.DELAY, 1])
def test_the_checkpoint_after_a_promotion_does_not_delay_degrading(new_lab, page_seconds):
    """With a second for each page, repld's checkpoint is due before the checkpointer has read the empty list."""
    lab = new_lab()
    slow_disk.install(lab)
    # PostgreSQL's own checkpoint after the promotion must stay on schedule, or it reads no configuration either.
    server = {**slow_disk.SERVER, "checkpoint_timeout": "1d"}
    lab.build(data=2, settings_={**SETTINGS, "degrade_delay": "3s"}, options={"postgres": server})
    old, new = lab.data_hosts()
    wait_for(lambda: old.value("show synchronous_standby_names").startswith('ANY 1 ("n2"'), 30, "commits wait for the standby")
    # Its pages take at least a minute to write.
    old.sql("create table dirty with (fillfactor = 10) as select generate_series(1, 66000) n", deadline=60)
    slow_disk.slow_down(new, "write", page_seconds)
    old.power_off()
    wait_for(lambda: lab.primaries([new]), 30, "the standby takes over")
    new.sql("insert into dirty values (0)", deadline=15)
    slow_disk.restore(lab)
    wait_for(lambda: new.value("select timeline_id from pg_control_checkpoint()") > 1, 30, "the checkpoint follows")


def test_a_former_primary_is_not_rewound_once_the_wal_after_the_fork_is_gone(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT, options={"initdb": ["--wal-segsize=1"]})
    old, new = lab.data_hosts()
    old.sql("checkpoint")
    lab.network.cut_port(old.name, new.name, old.port)
    old.sql("set synchronous_commit = local; create table diverged ()")
    old.power_off()
    wait_for(lambda: lab.primaries([new]), 60, "the standby takes over")
    first = new.value("select pg_walfile_name(pg_current_wal_lsn())")

    def is_removed():
        write_wal(new, 2)
        new.sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots where not active")
        new.sql("checkpoint")
        return not new.value("select count(*) from pg_ls_waldir() where name = %s", [first])
    wait_for(is_removed, 60, "the WAL is removed")
    lab.network.kill_connections(old.name, new.name)
    lab.network.heal()
    lab.start_daemon(old)
    wait_for(lambda: events(new, "rejoin_failed"), 60, "the rewind is refused")
    wait_for(lambda: old.value("select to_regclass('diverged')"), 60, "its data is still readable")
    postmaster = old.postmaster()
    holds_for(8, lambda: old.postmaster() == postmaster, "the retries do not restart it")
    new.replctl("cluster", "settings", "rejoin", "clone")
    assert lab.wait_healthy(120) is new
