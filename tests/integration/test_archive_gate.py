"""The archive can add WAL to a member, and do nothing else to it (R26)."""
import os
import pathlib
import signal
import time

import pytest

import archived
from archived import Archive, break_stream, history_is_archived, standby_of
from conftest import DEFAULT_TIER, MODES, Shelf, needs_postgres, needs_product
from hosts import events, others
from lab import bad_archive, pairwise, processes
from lab.lab import PATIENCE, holds_for, wait_for


def commands_of(lab):
    return bad_archive.BadArchive(os.path.join(lab.dir, "fetch"))


def build(lab):
    archived.build(lab, wrap=commands_of(lab).install().wrap)
    lab.primary().sql("create table padding (t text) with (autovacuum_enabled = off)")


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


@pytest.fixture
def behave(trio):
    yield commands_of(trio).behave
    commands_of(trio).behave("")


def crash(_, old):
    old.kill_postmaster()


def lost_host(_, old):
    old.power_off()


def switchover(lab, old):
    old.replctl("standby", "switchover", "--to", others(lab, old)[0].name, limit=90)


def cold_start(lab, _):
    lab.each(lambda host: host.power_off(), lab.hosts.values())
    for host in lab.hosts.values():
        host.start_daemon()


EVENTS = (crash, lost_host, switchover, cold_start)
TABLE = [(behaviour, event, mode) for behaviour in bad_archive.BEHAVIOURS for event in EVENTS for mode in MODES]
IN_DEFAULT_TIER = [(behaviour, event, mode) for behaviour, event, mode in TABLE
                   if any(test.endswith(f"[{behaviour}-{event.__name__}-{mode}]") for test in DEFAULT_TIER["archive_gate"])]


def test_the_members_hear_of_an_archived_segment_although_a_history_file_followed_it(trio):
    """Before the table, which leaves over a hundred history files to settle."""
    archived.switch_over(trio, standby_of(trio))
    history_is_archived(trio)
    primary = trio.primary()
    history = f"{archived.timeline_of(primary):08X}.history"
    status = os.path.join(primary.data, "pg_wal", "archive_status", history)
    # Neither file must be archived while the daemon watches pg_stat_archiver.
    primary.daemon.send_signal(signal.SIGSTOP)
    try:
        _, segment = Archive(trio).add_row()
        os.unlink(os.path.join(Archive(trio).path, history))
        os.rename(status + ".done", status + ".ready")
        primary.sql("select pg_reload_conf()")
        wait_for(lambda: primary.value("select last_archived_wal from pg_stat_archiver") == history, 30, "the history file is archived last")
    finally:
        primary.daemon.send_signal(signal.SIGCONT)
    wait_for(lambda: all(archived.register_has(host, segment) for host in others(trio, primary)), 30, "the standbys have heard of it")


@pytest.mark.parametrize("behaviour, event, mode", pairwise.sample(TABLE, keep=IN_DEFAULT_TIER))
def test_no_failover_depends_on_the_archive(trio, behave, behaviour, event, mode):
    trio.set_synchronous(MODES[mode])
    Archive(trio).add_row()
    old = trio.primary()
    if event is switchover:
        archived.backlog_is_settled(old)
    term, timeline = trio.show(old)["term"], archived.timeline_of(old)
    # The commit comes last: a read may write WAL for hint bits, and a standby with half a record needs a restart.
    rows = old.value("select count(*) from padding") + 3000
    old.sql("insert into padding select md5(n::text) from generate_series(1, 3000) n")
    trio.wait_replicated(old)
    postmasters = {host: host.postmaster() for host in others(trio, old)}
    behave(behaviour)
    begun = time.monotonic()
    event(trio, old)

    def elected():
        new = trio.primary([host for host in trio.data_hosts() if host.daemon_runs()])
        return trio.glance(new)["term"] > term and new
    new = wait_for(elected, 60, "a new primary")
    new.sql("insert into padding values ('after')", deadline=30)
    # The benchmark bad_archive measures the delay. One call of the slowest command would exceed this.
    assert time.monotonic() - begun < 20 * PATIENCE
    assert archived.timeline_of(new) <= timeline + 2 * (trio.show(new)["term"] - term), "an election skips one number at most"
    if event is lost_host:
        trio.start_daemon(old)
    trio.wait_healthy(90)
    for host in trio.data_hosts():
        wait_for(lambda host=host: host.value("select count(*) from padding") == rows + 1, 30, f"{host.name} has every row")
    if event is not cold_start:
        assert {host: host.postmaster() for host in postmasters} == postmasters, "the standbys have stayed up"


@needs_postgres(14)
def test_a_command_that_began_without_the_gate_does_not_hold_up_a_failover(trio, behave):
    old = trio.primary()
    trio.wait_replicated(old)
    behave("hang")
    for standby in (host for host in trio.data_hosts() if host is not old):
        standby.stop_daemon()
        standby.sql("alter system reset restore_command")
        standby.sql("select pg_reload_conf()")
        wait_for(lambda host=standby: "repld-gate" not in host.value("show restore_command"), 30, "the gate is gone")
        break_stream(standby)
        startup = standby.value("select pid from pg_stat_activity where backend_type = 'startup'")
        wait_for(pathlib.Path(f"/proc/{startup}/task/{startup}/children").read_text, 30, "recovery runs the command")
        trio.start_daemon(standby)
        wait_for(lambda host=standby: "repld-gate" in host.value("show restore_command"), 30, "the gate is back")
    old.power_off()
    wait_for(trio.primaries, 40, "a standby is promoted before the 60 s of a stalled promotion have passed")
    behave("")
    trio.start_daemon(old)
    trio.wait_healthy(90)


def archive_warnings(lab, text):
    return [each for each in lab.show()["warnings"] if each["check"] == "archive" and text in each["text"]]


def test_a_failure_is_shown_with_its_message_until_the_command_works(trio, behave):
    standby = standby_of(trio)
    behave("exit_255")
    break_stream(standby)
    wait_for(lambda: archive_warnings(trio, bad_archive.MESSAGE), 30, "a warning")
    trio.wait_healthy(30)
    behave("")
    wait_for(lambda: not archive_warnings(trio, bad_archive.MESSAGE), 150, "the warning ends")


def running_commands(lab, host):
    """Those of recovery, for a segment."""
    words = {pid: " ".join(processes.arguments(pid)) for pid in host.pids()}
    found = {pid for pid, line in words.items() if line.startswith(f"/bin/sh {commands_of(lab).script}") and "RECOVERYXLOG" in line}
    return list(found.difference(*map(processes.children, found)))


def test_abandoned_commands_do_not_pile_up(trio, behave):
    standby = standby_of(trio)
    behave("hang")
    for _ in range(4):
        Archive(trio).add_row()
        break_stream(standby)
        trio.wait_healthy(30)
        trio.wait_replicated(trio.primary())
        wait_for(lambda: len(running_commands(trio, standby)) <= 1, 10, "one command at most")
    standby.replctl("node", "service", "--action", "restart")
    left = running_commands(trio, standby)
    standby.stop_daemon()
    standby.stop_server()
    assert processes.wait_gone(left, 10), "they end with the server"
    trio.start_daemon(standby)


@pytest.mark.parametrize("seconds, segments", [(1, 3), (60, 1)])
def test_a_standby_gets_wal_from_a_slow_command_while_its_daemon_is_down(trio, behave, seconds, segments):
    trio.set_synchronous(0)
    standby = standby_of(trio)
    standby.stop_daemon()
    behave(f"slow={seconds}")
    standby.sql("alter system set primary_conninfo = ''")
    standby.sql("select pg_reload_conf()")
    wait_for(lambda: not standby.sql("select 1 from pg_stat_wal_receiver"), 30, "it no longer streams")
    for _ in range(segments):
        row, _ = Archive(trio).add_row()
    wait_for(lambda: standby.value("select max(n) from kept") == row, 30 + 3 * seconds * segments, "it has restored the rows")
    trio.start_daemon(standby)


@pytest.mark.parametrize("behaviour", ["", "slow=4"], ids=["healthy", "slow"])
def test_an_asynchronous_failover_uses_wal_that_only_the_archive_has(trio, behave, behaviour):
    trio.set_synchronous(0)
    old = trio.primary()
    old.replctl("cluster", "settings", "max_lag", "1GB")
    for pid in old.walsenders():
        os.kill(pid, signal.SIGSTOP)
    for _ in range(2):
        row, segment = Archive(trio).add_row()
    wait_for(lambda: all(archived.register_has(host, segment) for host in others(trio, old)), 60, "the standbys have heard of it")
    behave(behaviour)
    old.power_off()
    new = trio.wait_healthy(90, members=[host for host in trio.hosts.values() if host is not old])
    assert new.value("select max(n) from kept") == row
    behave("")
    trio.start_daemon(old)


@pytest.mark.parametrize("first, behaviour", [("daemon", ""), ("server", ""), ("server", "slow=1")])
def test_a_standby_that_missed_a_failover_does_not_replay_the_discarded_wal(new_lab, first, behaviour):
    """The old primary's last segment reaches the archive after the failover. `first` starts first on the standby's host."""
    lab = new_lab()
    archived.build(lab, data=4, wrap=commands_of(lab).install().wrap, synchronous=0)
    archive, old, away = Archive(lab), lab["n1"], lab["n4"]
    away.power_off()
    archive.add_row()
    wait_for(lambda: all(lab[name].sql("select n from kept") for name in ("n2", "n3")), 30, "the row is replicated")
    archive.stop()
    for pid in old.walsenders():
        processes.send(pid, signal.SIGSTOP)
    old.sql("insert into kept values (-1)")
    segment = old.value("select pg_walfile_name(pg_current_wal_insert_lsn())")
    old.replctl("cluster", "settings", "max_lag", "1GB")
    old.sql("select pg_switch_wal()")
    old.power_off()
    wait_for(lambda: lab.primaries([lab["n2"], lab["n3"]]), 60, "a new primary")
    archive.go_on()
    history_is_archived(lab)
    archive.stop()
    old.run("cp", os.path.join(old.data, "pg_wal", segment), archive.path)
    commands_of(lab).behave(behaviour)
    if first == "server":
        away.start_server()
        wait_for(lambda: away.sql("select n from kept"), 60, "it has restored the row")
        holds_for(5, lambda: away.sql("select n from kept") == [(1,)], "it replays no discarded row")
    lab.start_daemon(away)
    lab.wait_healthy(60, members=[host for host in lab.hosts.values() if host is not old])
    assert away.sql("select n from kept") == [(1,)] and not events(lab.primary(), "node_rejoin")
    assert f'"{segment}" from archive' not in away.server_log_text()


def test_a_promotion_survives_one_bad_copy_of_a_segment_that_was_reported(new_lab):
    lab, spoiled = new_lab(), "$PWD/../spoiled"
    once = f'case %p in *RECOVERY*) test -e {spoiled}.armed || exit 1; mkdir {spoiled} && truncate -s 1M %p;; esac; true'
    archived.build(lab, data=2, wrap=lambda command: f"{command} && {{ {once}; }}", synchronous=0)
    old, new = lab.data_hosts()
    old.replctl("cluster", "settings", "max_lag", "1GB")
    processes.send(old.walsenders()[0], signal.SIGSTOP)
    row, segment = Archive(lab).add_row()
    wait_for(lambda: archived.register_has(new, segment), 60, "the standby has heard of it")
    old.power_off()
    wait_for(lambda: "promoting PostgreSQL" in new.log_text(), 60, "the promotion")
    new.run("touch", "spoiled.armed")
    wait_for(lambda: lab.primaries([new]), 60, "a new primary")
    assert os.path.exists(os.path.join(new.dir, "spoiled")) and new.value("select max(n) from kept") == row


@needs_postgres(14)
def test_a_standby_that_has_not_loaded_the_gate_is_named(trio):
    """A syntax error keeps PostgreSQL from applying any change."""
    standby = standby_of(trio)
    configuration = pathlib.Path(standby.data, "postgresql.conf")
    sound = configuration.read_text(encoding="utf-8")
    standby.stop_daemon()
    standby.sql("alter system reset restore_command")
    standby.sql("select pg_reload_conf()")
    wait_for(lambda: "repld-gate" not in standby.value("show restore_command"), 30, "the gate is gone")
    configuration.write_text(sound + "no_such_parameter = 1\n", encoding="utf-8")
    trio.start_daemon(standby)
    wait_for(lambda: archived.unprotected(trio) == {standby.name}, 30, "doctor names it")
    configuration.write_text(sound, encoding="utf-8")
    standby.sql("select pg_reload_conf()")
    wait_for(lambda: not archived.unprotected(trio), 30, "it is protected")


def test_a_start_waits_for_a_slow_file_that_the_server_needs(new_lab):
    lab = new_lab()
    archived.build(lab, data=2, wrap=commands_of(lab).install().wrap)
    primary, standby = lab.data_hosts()
    (_, _), (row, segment) = Archive(lab).add_row(), Archive(lab).add_row()
    wait_for(lambda: standby.value("select max(n) from kept") == row, 30, "it is replayed")
    standby.stop_daemon()
    standby.stop_server()
    os.unlink(os.path.join(standby.data, "pg_wal", segment))
    lab.network.cut_port(standby.name, primary.name, primary.port)
    commands_of(lab).behave("slow=70")
    lab.start_daemon(standby)
    first = wait_for(standby.postmaster, 30, "it starts")
    wait_for(lambda: standby.value("select max(n) from kept") == row, 200, "it has the file, and knows that none follows")
    assert standby.postmaster() == first


def test_an_idle_synchronous_cluster_does_not_poll_the_archive(new_lab):
    lab = new_lab()
    calls = os.path.join(lab.dir, "calls")
    archived.build(lab, data=2, wrap=lambda command: f"echo %f >> {calls}; {command}")
    Archive(lab).add_row()
    wait_for(lambda: time.time() - os.path.getmtime(calls) > 30, 100, "half a minute without a call")
    size = os.path.getsize(calls)
    holds_for(10, lambda: os.path.getsize(calls) == size, "it stays quiet")


def test_the_standbys_of_a_dissolved_cluster_stream_although_the_archive_answers_every_name(new_lab):
    """Dissolving makes them reconnect, and recovery asks the archive first."""
    lab = new_lab()
    archived.build(lab, data=2, wrap=commands_of(lab).install().wrap)
    primary, standby = lab.data_hosts()
    commands_of(lab).behave("error_page")
    primary.replctl("cluster", "dissolve", "--yes", limit=60)
    primary.sql("insert into kept values (1)", deadline=10)
    wait_for(lambda: standby.value("select count(*) from kept") == 1, 30, "the standby streams")
    assert not any("repld-gate" in host.value("show restore_command") for host in (primary, standby))
