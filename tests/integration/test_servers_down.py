"""Members whose PostgreSQL is down, hangs or has a full disk: their votes and their WAL (R14, R15, R35)."""
import os
import signal
import subprocess

import pytest

from conftest import ASYNCHRONOUS, SETTINGS
from hints import full_tablespace
from hosts import events
from lab.lab import holds_for, wait_for

MODES = {"sync": {**SETTINGS, "synchronous": "1", "strict": "on"}, "async": ASYNCHRONOUS}


def build(new_lab, mode):
    return new_lab().build(data=3, witness=False, settings_=MODES[mode])


def commit_only_on(lab, holder, other):
    primary = lab["n1"]
    lab.network.cut_port(primary.name, other.name, primary.port)
    primary.sql("create table kept as select generate_series(1, 1000) n")
    wait_for(lambda: holder.value("select to_regclass('kept') is not null"), 20, f"{holder.name} has the table")


@pytest.mark.parametrize("daemon", ["runs", "restarted"])
@pytest.mark.parametrize("mode", MODES)
def test_the_daemon_supplies_the_wal_of_a_server_that_cannot_start(new_lab, mode, daemon):
    lab = build(new_lab, mode)
    n1, n2, n3 = lab.data_hosts()
    commit_only_on(lab, n3, n2)
    os.chmod(n3.data, 0o777)
    n3.kill_postmaster()
    if daemon == "restarted":
        n3.stop_daemon(signal.SIGKILL)
        lab.start_daemon(n3)
    n1.power_off()
    wait_for(lambda: lab.primaries([n2]), 60, "n2 is promoted")
    assert n2.value("select count(*) from kept") == 1000
    os.chmod(n3.data, 0o700)
    lab.wait_healthy(90, members=[n2, n3])
    wait_for(lambda: events(n2, "salvaged"), 30, "the event is stored")


@pytest.mark.parametrize("mode", MODES)
def test_the_daemon_supplies_the_wal_of_a_timeline_that_the_candidate_has_not_seen(new_lab, mode):
    lab = build(new_lab, mode)
    n1, n2, n3 = lab.data_hosts()
    n1.replctl("cluster", "settings", "degrade_delay", "5min")
    n1.replctl("node", "set", n2.name, "priority=200")
    n1.sql("create table kept (n int)")
    lab.wait_replicated(n1)
    lab.network.cut_port(n2.name, n3.name, n2.port)
    n1.replctl("standby", "switchover", "--to", n2.name, "--force", "--wait", "5s", check=False, limit=90)
    wait_for(lambda: lab.primaries([n2]), 60, "n2 is promoted")
    n2.sql("insert into kept select generate_series(1, 1000)", deadline=30)
    n1.power_off()
    os.chmod(n2.data, 0o777)
    n2.kill_postmaster()
    wait_for(lambda: lab.primaries([n3]), 60, "n3 is promoted")
    assert n3.value("select count(*) from kept") == 1000
    os.chmod(n2.data, 0o700)
    lab.network.heal()
    lab.wait_healthy(90, members=[n2, n3])
    wait_for(lambda: events(n3, "salvaged"), 30, "the event is stored")


def test_a_server_that_hangs_in_its_start_costs_no_vote(new_lab):
    lab = new_lab().build(data=3, witness=False, settings_=SETTINGS)
    n1, n2, n3 = lab.data_hosts()
    n3.stop_daemon()
    n3.stop_server()
    # The startup process blocks when it opens this file.
    n3.run("mkfifo", os.path.join(n3.data, "backup_label"))
    lab.start_daemon(n3)
    wait_for(n3.postmaster, 30, "PostgreSQL is being started")
    n1.power_off()
    wait_for(lambda: lab.primaries([n2]), 30, "n2 is promoted")


def test_the_commits_of_a_server_count_throughout_its_restart(new_lab):
    lab = new_lab().build(data=3, witness=False, settings_={**SETTINGS, "failover": "manual", "file_edits": "off"})
    n1, n2, n3 = lab.data_hosts()
    commit_only_on(lab, n3, n2)
    n1.power_off()

    def advised():
        found = n2.replctl("cluster", "explain", form="json", check=False).json["recommendation"] or {}
        return "standby promote" in (found.get("command") or "") and found["node"]
    wait_for(lambda: advised() == n3.name, 30, "n3 is the best standby")
    # The startup process blocks when it opens this file, so the start takes a while.
    n3.run("mkfifo", os.path.join(n3.data, "backup_label"))
    n3.kill_postmaster()
    holds_for(5, lambda: advised() != n2.name, "n2 is never advised")


def test_advice_does_not_count_on_wal_that_could_not_be_copied(new_lab):
    lab = build(new_lab, "sync")
    n1, n2, n3 = lab.data_hosts()
    n2.sql("select pg_wal_replay_pause()")
    n1.sql("create table earlier ()")
    commit_only_on(lab, n3, n2)
    os.chmod(n3.data, 0o777)
    n3.kill_postmaster()
    n1.power_off()

    def stranded():
        return (n2.replctl("cluster", "explain", form="json", check=False).json["recommendation"] or {}).get("stranded")
    assert wait_for(stranded, 60, "explain names the holder") == [n3.name]
    n2.sql("select pg_wal_replay_resume()")
    wait_for(lambda: lab.primaries([n2]), 60, "n2 is promoted")
    assert n2.value("select count(*) from kept") == 1000


@pytest.mark.parametrize("primary", ["is lost", "is elected again"])
def test_a_standby_with_a_full_disk_vouches_for_the_commits(new_lab, primary):
    lab = build(new_lab, "sync")
    n1, n2, n3 = lab.data_hosts()
    n3.power_off()
    os.rename(n3.data, n3.data + ".moved")
    os.mkdir(n3.data)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256m", "tmpfs", n3.data], check=True, timeout=20)
    try:
        subprocess.run(["cp", "-a", n3.data + ".moved/.", n3.data], check=True, timeout=60)
        lab.start_daemon(n3)
        lab.wait_healthy(60)
        n1.replctl("node", "set", n3.name, "priority=200")
        n1.sql("create table kept ()")
        wait_for(lambda: n3.value("select to_regclass('kept') is not null"), 20, "n3 has the table")
        n3.run("dd", "if=/dev/zero", f"of={n3.data}/filler", "bs=4k", check=False)
        if primary == "is lost":
            n1.power_off()
        else:
            n2.power_off()
            n1.kill_postmaster()
            wait_for(lambda: "promoting PostgreSQL" in n1.log_text(), 30, "n1 is elected again")
        new, = wait_for(lambda: lab.primaries([n1, n2]), 30, "a promotion")
        assert new.value("select to_regclass('kept') is not null")
        if new is n1:
            wait_for(lambda: n1.address in n3.value("show primary_conninfo"), 30, "n3 has its upstream back")
        os.unlink(f"{n3.data}/filler")
        new.sql("drop table kept", deadline=60)
    finally:
        n3.power_off()
        subprocess.run(["umount", "--lazy", n3.data], check=True, timeout=20)


@pytest.mark.parametrize("synchronous", ["0", "1"])
def test_no_promotion_is_advised_on_a_full_disk_while_a_stopped_server_has_more_wal(new_lab, synchronous):
    lab = new_lab().build(data=3, witness=False, settings_={**SETTINGS, "failover": "manual", "synchronous": synchronous})
    n1, n2, n3 = lab.data_hosts()
    commit_only_on(lab, n3, n2)
    os.chmod(n3.data, 0o777)
    n3.kill_postmaster()
    n1.power_off()

    def advised(action):
        found = n2.replctl("cluster", "explain", form="json", check=False).json["recommendation"] or {}
        return found.get("action") == action and found
    with full_tablespace(n2):
        wait_for(lambda: [each for each in lab.glance(n2)["warnings"] if each["check"] == "disk"], 60, "the full disk is noticed")
        assert wait_for(lambda: advised("wait"), 30, "explain advises waiting")["stranded"] == [n3.name]
    # In synchronous mode, n2 and n3 together have every acknowledged commit.
    may_have_more = [n1.name] if synchronous == "0" else []
    assert wait_for(lambda: advised("promote"), 60, "n2 can fetch the WAL")["may_have_more"] == may_have_more
    n2.replctl("standby", "promote", limit=90)
    assert n2.value("select count(*) from kept") == 1000


def test_a_postmaster_that_exits_at_once_is_noticed_at_once(new_lab):
    standby = new_lab().build(data=2)["n2"]
    standby.stop_daemon()
    standby.stop_server()
    os.chmod(standby.data, 0o777)
    told = len(standby.log_text())
    standby.lab.start_daemon(standby)
    wait_for(lambda: "starting it as a standby" in standby.log_text()[told:], 30, "the start begins")
    wait_for(lambda: "invalid permissions" in standby.log_text()[told:], 3, "the failure is reported")


@pytest.mark.parametrize("verbosity", ["default", "verbose"])
def test_a_start_that_keeps_failing_is_reported_with_its_last_error_only(new_lab, verbosity):
    lab = new_lab().build(data=2)
    primary, standby, _ = lab.hosts.values()
    standby.sql(f"alter system set log_error_verbosity = '{verbosity}'")
    standby.sql("alter system set shared_preload_libraries = 'absent_library'")
    standby.kill_postmaster()
    wait_for(lambda: standby.log_text().count("absent_library") >= 3, 60, "several attempts")
    wait_for(lambda: [each for each in lab.show(primary)["warnings"] if each["text"].count("absent_library") == 1], 30, "the cause, once")
