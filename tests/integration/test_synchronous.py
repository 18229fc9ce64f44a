"""Synchronous mode and commit hold on real servers: nothing acknowledged is lost, whichever node dies."""
import contextlib
import re
import signal
import time

import psycopg2
import pytest

from conftest import DEGRADE_DELAY, LEASE, PATIENT, PATIENT_LEASE, SETTINGS
from hosts import lose_and_return, others
from lab import processes
from lab.lab import holds_for, wait_for, writes_continue


def names(host):
    return host.value("show synchronous_standby_names")


def synchronous(lab, needed):
    """The primary's commits wait for `needed` standbys."""
    primary = lab.primary()
    return primary is not None and names(primary).startswith(f"ANY {needed} (")


@pytest.fixture
def synchronous_trio(trio):
    trio.primary().replctl("cluster", "settings", "degrade_delay", "2s")
    yield trio
    trio.wait_healthy(90).replctl("cluster", "settings", "degrade_delay", f"{DEGRADE_DELAY:g}s")


@pytest.mark.main
def test_crash_loses_nothing(synchronous_trio):
    lab = synchronous_trio
    with lab.writers() as record:
        for _ in range(2):
            _, new, _ = lab.crash_primary(record)
            wait_for(lambda: synchronous(lab, 1), 15, "commits wait for one standby again")
    assert record.lost(new) == []


def test_cut_off_primary_loses_nothing(synchronous_trio):
    lab = synchronous_trio
    old = lab.primary()
    with lab.writers() as record:
        wait_for(lambda: len(record.acknowledged(old.name)) > 100, 20, "writes")
        lab.network.cut(old.name, "drop")
        moment = time.monotonic_ns()
        wait_for(lambda: record.reigns()[-1].node != old.name, 20, "another host acknowledges writes")
        writes_continue(record, LEASE)
        lab.network.heal(old.name)
        new = lab.wait_healthy(90)
    assert new is not old
    assert record.lost(new) == []
    assert record.begun_after(old.name, moment) == [], "cut off, nobody confirms its commits"


def test_goes_on_with_fewer_and_comes_back(synchronous_trio):
    lab = synchronous_trio
    primary = lab.primary()
    standbys = [host for host in lab.data_hosts() if host is not primary]
    with lab.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 100, 20, "writes")
        for host in standbys:
            lab.network.cut_pair(primary.name, host.name)
        time.sleep(LEASE)
        lab.network.heal()
        assert lab.wait_healthy(60) in lab.data_hosts()
        wait_for(lambda: synchronous(lab, 1), 30, "commits wait for one standby again")
    assert record.lost(lab.primary()) == []


def events(host, name):
    return host.replctl("cluster", "event", "--event", name, "--limit", "50", form="json").json["events"]


def test_a_clone_never_empties_the_list(synchronous_trio):
    lab, primary = synchronous_trio, synchronous_trio.primary()
    wait_for(lambda: names(primary).count('"n') == 2, 15, "both standbys are listed")
    logged = len(primary.server_log_text())
    others(lab, primary)[0].replctl("standby", "clone", "--yes", limit=120)
    lab.wait_healthy(60)
    wait_for(lambda: events(primary, "synchronous_readmit"), 20, "it is readmitted")
    wait_for(lambda: names(primary).count('"n') == 2 and not lab.show()["warnings"], 30, "both count again")
    changes = [line for line in primary.server_log_text()[logged:].splitlines() if '"synchronous_standby_names"' in line]
    assert all('changed to "ANY 1 (' in line for line in changes), changes


def test_an_edited_list_is_restored_and_reported(synchronous_trio):
    primary = synchronous_trio.primary()

    def edit(old, new):
        wait_for(lambda: names(primary).count('"n') == 2, 15, "both standbys are listed")
        agreed, reported = names(primary), len(events(primary, "synchronous_names_changed"))
        primary.sql("alter system set synchronous_standby_names = %s", [agreed.replace(old, new)])
        primary.sql("select pg_reload_conf()")
        wait_for(lambda: len(events(primary, "synchronous_names_changed")) > reported, 10, "the edit is reported")
        wait_for(lambda: names(primary) == agreed, 5, "the edit is undone")
    edit("(", '("barman",')
    edit(',"_repld_rule"', "")


def test_blocked_replay_holds_up_remote_apply_for_degrade_delay(synchronous_trio):
    lab, primary = synchronous_trio, synchronous_trio.primary()
    primary.sql("create table if not exists applied (n int)")
    for host in others(lab, primary):
        host.sql("select pg_wal_replay_pause()")
    primary.sql("insert into applied select 1 from pg_sleep(3)", deadline=10)
    assert synchronous(lab, 1), "no commit has waited for replay"
    begin = time.monotonic()
    primary.sql("set local synchronous_commit = remote_apply; insert into applied values (2)", deadline=10)
    assert 1.5 < time.monotonic() - begin < 3
    for host in others(lab, primary):
        host.sql("select pg_wal_replay_resume()")
    wait_for(lambda: synchronous(lab, 1), 15, "commits wait for one standby again")


@pytest.mark.usefixtures("default_timings")
def test_commit_hold(trio):
    """Asynchronous: a cut-off primary holds its commits before it is fenced, and acknowledges none after that."""
    trio.set_synchronous(0)
    old = trio.primary()
    assert names(old) == ""
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(old.name)) > 100, 20, "writes")
        moment = time.monotonic_ns()
        trio.network.cut(old.name, "drop")
        wait_for(lambda: old.sql("select 1 from pg_stat_activity where wait_event = 'SyncRep' and starts_with(application_name, %s)",
                                 (old.name,)), 20, "the writer's commit is held")
        held = time.monotonic_ns()
        wait_for(lambda: record.reigns()[-1].node != old.name, 20, "another host acknowledges writes")
        trio.network.heal(old.name)
        new = trio.wait_healthy(90)
    last = (record.last(old.name) - moment) / 1e9
    print(f"last acknowledgement of the cut-off primary {last:+.3f} s, lost {len(record.lost(new))}")
    assert record.begun_after(old.name, held) == []
    assert "_repld_hold" in record.commit_rules(old)[0]
    assert record.last(old.name) < record.first(new.name)
    assert names(trio.primary()) == "", "the new primary does not hold its commits"


@pytest.mark.usefixtures("default_timings")
def test_a_blink_of_the_network_fails_no_commit(trio):
    """A lease outlives a blink only if it is long beside two heartbeats and TCP's next attempt."""
    trio.set_synchronous(0)
    primary = trio.primary()
    term = trio.show(primary)["term"]
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 100, 20, "writes")
        moment = time.monotonic_ns()
        trio.network.cut(primary.name, "drop")
        time.sleep(2 * 1.0 + 0.2)   # the hold is on, the lease is not over
        trio.network.heal(primary.name)
        wait_for(lambda: record.last(primary.name) > moment + 5_000_000_000, 20, "writes go on")
    assert trio.wait_healthy() is primary
    assert trio.show(primary)["term"] == term
    assert record.lost(primary) == []
    assert names(primary) == ""
    print(f"longest gap {record.longest_gap(since=moment).seconds * 1000:.0f} ms")


def test_a_standby_with_a_recovery_target_is_promoted_with_all_commits(new_lab):
    lab = new_lab()
    lab.build(data=2, settings_=SETTINGS)
    primary = lab.primary()
    standby, = others(lab, primary)
    primary.replctl("cluster", "pause")
    standby.stop_server()
    with open(f"{standby.data}/postgresql.auto.conf", "a", encoding="utf-8") as file:
        file.write("recovery_target_name = 'drill'\n")
    standby.start_server()
    primary.replctl("cluster", "resume")
    wait_for(lambda: synchronous(lab, 1), 30, "commits wait for the standby")
    primary.sql("select pg_create_restore_point('drill')")
    primary.sql("set synchronous_commit = on; create table after_the_target as select 1", deadline=30)
    wait_for(lambda: standby.value("select pg_is_wal_replay_paused()"), 30, "replay has reached the target")
    wait_for(lambda: "recovery target" in [each["check"] for each in lab.show()["warnings"]], 30, "a warning")
    assert standby.replctl("standby", "replay", "resume", check=False).code == 2
    checks = standby.replctl("standby", "switchover", "--dry-run", form="json", check=False).json["checks"]
    assert "refused" in [row["verdict"] for row in checks if row["check"] == "takeover"], checks
    primary.power_off()
    wait_for(lambda: lab.primaries([standby]), 60, "the standby takes over")
    assert standby.value("select count(*) from after_the_target") == 1


def test_a_stale_connection_of_a_member_is_no_namesake(synchronous_trio):
    """A network fault can leave a walsender that does not stream."""
    primary = synchronous_trio.primary()
    name = others(synchronous_trio, primary)[0].node_name
    with contextlib.closing(psycopg2.connect(f"{primary.local_dsn} replication=true application_name={name}")) as stale:
        pid = stale.get_backend_pid()
        wait_for(lambda: not primary.sql("select 1 from pg_stat_activity where pid = %s", [pid]), 20, "it is terminated")
    holds_for(3, lambda: not events(primary, "namesake"), "nobody is accused")


def spread_checkpoint(primary, host):
    """Leaves the checkpointer of `host` with a checkpoint or restartpoint that takes minutes. Returns a check that it goes on."""
    def last_word():
        return re.findall(r"point (starting: wal|starting|complete)", host.server_log_text())[-1:]

    primary.sql("checkpoint", deadline=60)
    primary.sql("drop table if exists dirty; create table dirty with (fillfactor = 10) as select generate_series(1, 40000)", deadline=60)
    if host is not primary:
        primary.sql("checkpoint", deadline=60)
    for _ in range(20):
        position = primary.sql("select pg_logical_emit_message(true, '', ''), pg_switch_wal()", deadline=60)[0][1]
        wait_for(lambda: host is primary or host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [position]), 30, "it is replayed")
        if last_word() == ["starting: wal"]:
            return lambda: last_word() == ["starting: wal"]
    raise AssertionError("no checkpoint was started")


def test_a_spread_checkpoint_delays_neither_a_failover_nor_a_new_list(new_lab):
    lab = new_lab()
    server = {"log_checkpoints": "on", "checkpoint_timeout": "1h", "max_wal_size": "192MB"}
    lab.build(data=2, settings_={**SETTINGS, "degrade_delay": "2s"}, options={"postgres": server})
    old = lab.primary()
    new, = others(lab, old)
    wait_for(lambda: synchronous(lab, 1), 30, "commits wait for the standby")
    goes_on = spread_checkpoint(old, new)
    assert goes_on()
    term = lab.show(old)["term"]
    old.power_off()
    wait_for(lambda: lab.primaries([new]), 30, "the standby takes over")
    assert lab.show(new)["term"] == term + 1, "its first election is enough"
    assert new.value("select count(*) from dirty") == 40000

    lab.start_daemon(old)
    assert lab.wait_healthy(90) is new
    wait_for(lambda: synchronous(lab, 1), 30, "commits wait for the former primary")
    goes_on = spread_checkpoint(new, new)
    old.power_off()
    new.sql("insert into dirty values (0)", deadline=30)
    lab.start_daemon(old)
    wait_for(lambda: synchronous(lab, 1), 30, "commits wait for the standby again")
    assert goes_on()
    assert events(new, "synchronous_change_failed") == []


def test_a_failover_does_not_wait_for_the_lost_primary(new_lab):
    delay = 30
    lab = new_lab().build(data=2, settings_={**PATIENT, "degrade_delay": f"{delay}s"})
    old = lab.primary()
    new, = others(lab, old)

    def predicted():
        return new.replctl("cluster", "whatif", "--lose", old.name, form="json").json["rows"][0]
    wait_for(lambda: predicted()["data_loss"] == "none", 30, "commits wait for the standby")
    downtime = predicted()["downtime_seconds"]
    with lab.writers() as record:
        wait_for(lambda: record.acknowledged(old.name), 20, "writes")
        old.power_off()
        wait_for(lambda: record.acknowledged(new.name), 60, "writes resume")
    assert record.longest_gap().seconds < 1.5 * PATIENT_LEASE
    assert PATIENT_LEASE <= downtime < 1.5 * PATIENT_LEASE
    assert record.lost(new) == []
    wait_for(lambda: events(new, "synchronous_degraded"), 20, "the event")


def test_a_rewound_standby_takes_over_soon_after_its_start(new_lab):
    """With `strict` it stays in the synchronous set, and is readmitted within one lease of its start, while it may not vote yet."""
    lab = new_lab().build(data=2, settings_={**PATIENT, "lease_duration": "15s", "strict": "on"})
    first = lab.primary()
    second, = others(lab, first)
    processes.send(first.value("select pid from pg_stat_replication"), signal.SIGSTOP)
    first.sql("set local synchronous_commit = local; create table unsent ()")
    assert lose_and_return(lab, first) is second
    assert "rewound to" in first.log_text()
    second.sql("create table confirmed as select 1 as n")
    second.power_off()
    wait_for(lambda: lab.primaries([first]), 60, "the rewound standby is promoted")
    assert first.value("select n from confirmed") == 1
