"""Data that reaches a member by a join, by hand or from a backup counts only if it is the cluster's (R25, R26)."""
import os
import shutil

import pytest

import archived
from conftest import SETTINGS
from hosts import events, others
from lab import settings
from lab.lab import holds_for, wait_for


def has_table(host, name):
    return host.value("select to_regclass(%s) is not null", [name])


def drill(lab):
    """A standby leaves, is promoted, takes more writes than production, and is stopped."""
    primary = lab.primary()
    host = others(lab, primary)[-1]
    for each in lab.data_hosts():
        each.sql("alter system set wal_keep_size = '256MB'")
        each.sql("select pg_reload_conf()")
    host.replctl("node", "leave")
    host.sql("select pg_promote()", deadline=60)
    host.sql("set synchronous_commit = local; create table drill as select generate_series(1, 50000)", deadline=60)
    host.stop_server()
    return host


def serves_production(lab, host):
    lab.wait_healthy(90)
    archived.switch_over(lab, host)
    assert not has_table(host, "drill")


@pytest.mark.parametrize("started", [False, True])
def test_data_fresh_from_pg_rewind_joins(trio, started):
    host = drill(trio)
    primary = trio.primary()
    with trio.writers([primary]):   # so that it needs WAL which the rewind has not copied
        host.pg("pg_rewind", "-D", host.data, "--source-server", primary.dsn)
    settings.write_postgres(host)
    if started:
        host.run("touch", os.path.join(host.data, "standby.signal"))
        host.pg("pg_ctl", "start", "-D", host.data, "-W", "-l", os.path.join(host.dir, "log", "start.log"))
        wait_for(lambda: not os.path.exists(os.path.join(host.data, "backup_label")), 30, "recovery has begun")
    trio.join(host, primary)
    serves_production(trio, host)


def test_a_drill_on_the_timeline_number_of_production_is_refused(new_lab):
    lab = new_lab().build(settings_=SETTINGS)
    host = drill(lab)
    lab["n1"].replctl("standby", "switchover", "--to", "n2")
    assert archived.timeline_of(lab["n2"]) == 2
    assert lab.join(host, lab["n2"], check=False).code == 2
    host.replctl("node", "join", lab["n2"].peer, "--replace", "--from", "n2", limit=120)
    serves_production(lab, host)


@pytest.mark.parametrize("streams_first", [False, True])
def test_an_exchanged_data_directory_is_found(trio, streams_first):
    """A copy that has run as a primary on the cluster's timeline takes a standby's place."""
    primary = trio.primary()
    host = others(trio, primary)[0]
    earlier = len(events(primary, "strayed"))
    host.power_off()
    shutil.rmtree(host.data)
    host.pg("pg_basebackup", "-d", primary.dsn, "-D", host.data, "-c", "fast", "-R")
    settings.write_postgres(host)
    for name in ("repld.member", "standby.signal"):
        os.unlink(os.path.join(host.data, name))
    host.start_server()
    host.sql("set synchronous_commit = local; create table drill ()")
    host.stop_server()
    host.run("touch", os.path.join(host.data, "standby.signal"))
    end = primary.value("select max(pg_logical_emit_message(true, 'lab', repeat('x', 100000))) from generate_series(1, 20)")
    if streams_first:   # which overwrites the copy's own WAL
        host.start_server()
        wait_for(lambda: host.value("select pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn()"), 30, f"it receives up to {end}")
    trio.start_daemon(host)
    wait_for(lambda: len(events(primary, "strayed")) > earlier, 60, "it is found out")
    assert primary.replctl("standby", "switchover", "--to", host.name, "--dry-run", check=False).code == 2
    host.replctl("standby", "clone", "--yes", limit=120)
    serves_production(trio, host)


def test_a_backup_that_leads_to_foreign_wal_is_not_restored_twice(new_lab):
    lab = new_lab()
    lab.build(data=2, settings_={**SETTINGS, "rejoin": "clone"}, options={"postgres": {"wal_keep_size": "256MB"}})
    primary, host = lab["n1"], lab["n2"]
    backup, copy = (os.path.join(lab.dir, name) for name in ("backup", "copy"))
    primary.sql("create table kept (n int)")
    primary.pg("pg_basebackup", "-d", primary.local_dsn, "-D", backup, "-c", "fast")
    primary.run("cp", "-a", backup, copy)
    with archived.outside_server(primary, copy) as ask:
        ask("insert into kept values (-1)")
        ask("select pg_switch_wal()")
        primary.run("cp", "-a", os.path.join(copy, "pg_wal"), backup)
    host.stop_daemon()
    settings.write_file(host.config, settings.repld_text(host).replace("postgres:\n", f"postgres:\n  clone_command: cp -a {backup}/. %d\n"))
    lab.start_daemon(host)
    lab.wait_healthy()

    def copies():
        return sum("repld-old" in name for name in os.listdir(host.dir))
    before = copies()
    host.replctl("standby", "clone", "--yes", limit=120, check=False)
    primary.sql("insert into kept values (1)")
    wait_for(lambda: host.sql("select n from kept") == [(1,)], 90, "it has the primary's rows")
    holds_for(2, lambda: copies() == before + 2, "one clone from the backup, and one from the primary")
