"""PostgreSQL's reports of confirmed WAL and of waiting commits, in cases where they differ from the facts (R20)."""
import os

import pytest

from conftest import PATIENT, SETTINGS
from hosts import events
from lab import slow_link
from lab.consumers import Archiver
from lab.lab import wait_for
from lab.sql import TimedOut

STRICT = {**SETTINGS, "strict": "on"}


def wait_for_quorum(primary, standbys):
    wait_for(lambda: primary.value("select count(*) from pg_stat_replication where sync_state = 'quorum'") == standbys, 30, "standbys confirm")


def wait_for_replay(primary, standbys):
    end = primary.value("select pg_current_wal_flush_lsn()")
    wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [end]) for host in standbys), 30, "replay")


def test_a_former_primary_with_a_leftover_conninfo_confirms_nothing_at_its_boot(new_lab):
    lab = new_lab()
    old, new, other = lab.add("n1", 1), lab.add("n2", 2, priority=200), lab.add("n3", 3)
    old.options["postgres"] = {"primary_conninfo": f"'{new.dsn} application_name=n1'"}
    lab.start(STRICT)
    wait_for_quorum(old, 2)
    for statement in ("create table kept (n int)", "select pg_switch_wal()", "checkpoint"):
        old.sql(statement)
    wait_for_replay(old, [new, other])
    for host in (other, new):
        lab.network.cut_port("n1", host.name, old.port)
    old.sql("set synchronous_commit = local; select pg_logical_emit_message(true, 'lab', repeat('x', 4 << 20))")
    old.power_off()
    assert wait_for(lambda: lab.primary([new, other]), 60, "a failover") is new
    lab.network.heal()
    wait_for(lambda: lab.streaming(other, new), 30, "n3 follows")
    old.replctl("node", "start-check", "--data-directory", old.data)
    old.start_server()
    lab.start_daemon(old)
    lab.wait_healthy(90)
    for host in (old, other):
        lab.network.cut_port("n2", host.name, new.port)
    with pytest.raises(TimedOut):
        new.sql("insert into kept values (1)", deadline=3)


@pytest.mark.parametrize("archive_mode, misses_once", [("off", False), ("off", True), ("on", False)])
def test_a_restore_command_that_returns_unfinished_segments_is_reported(new_lab, archive_mode, misses_once):
    """Only where some member is without the archive gate. `misses_once`: the first attempt finds no file."""
    lab = new_lab()
    server = {"archive_mode": archive_mode, "archive_command": "true"}
    primary = lab.build(data=2, settings_=SETTINGS, options={"postgres": server})["n1"]
    primary.sql("select pg_create_physical_replication_slot('stream', true)")
    standby = lab["n2"]
    standby.stop_daemon()
    standby.pg("pg_ctl", "restart", "-D", standby.data, "-l", os.devnull, "-o", "-c restore_command=/bin/false")
    lab.start_daemon(standby)

    def restore_with(command):
        primary.sql("alter system set restore_command = %s", [command])
        primary.sql("select pg_reload_conf()")

    def warned():
        return any(each["check"] == "archive contents" and "%f.partial" in each["hint"] for each in lab.glance(lab["w"])["warnings"])
    with Archiver(lab["w"], primary.dsn, "stream"):
        directory = os.path.join(lab["w"].dir, "log", "stream.wal")
        wait_for(lambda: os.listdir(directory), 30, "pg_receivewal streams")
        command = f"cp {directory}/%f %p || cp {directory}/%f.partial %p"
        tried = os.path.join(primary.dir, "log", "tried")
        restore_with(f"test -e {tried} || {{ : > {tried}; exit 1; }}; {command}" if misses_once else command)
        wait_for(warned, 60, "the warning")
        assert primary.replctl("cluster", "show", check=False).code == 25
        restore_with(f"cp {directory}/%f %p")
        wait_for(lambda: not warned(), 60, "the warning is gone")


def test_many_commits_of_one_statement_are_not_one_long_wait(new_lab):
    lab = new_lab()
    primary, standby = lab.build(data=2, settings_={**PATIENT, "degrade_delay": "3s"}).data_hosts()
    wait_for_quorum(primary, 1)
    slow_link.set_distance(lab, 0.02)
    standby.sql("select pg_wal_replay_pause()")
    primary.sql("create table kept (n int)")
    primary.sql("do $$ declare until timestamptz := now() + '12s'; begin while clock_timestamp() < until loop "
                "insert into kept values (1); commit; end loop; end $$", deadline=60)
    assert not events(primary, "synchronous_degraded")
