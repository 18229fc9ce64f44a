"""The paused primary comes back with older data on its own timeline. No standby streams over its WAL, and the pause does not end on it (R26, R34)."""
import re
import signal

import pytest

from conftest import PATIENT
from lab import http
from lab.lab import holds_for, wait_for


def pause_with_older_copy(lab, *statements, unseen=False, **settings):
    """The copy lacks the row 2, and less than a page of WAL. `unseen`: the primary's daemon is frozen before the server starts again."""
    lab.build(data=2, settings_={**PATIENT, **settings})
    primary, standby = lab.data_hosts()
    for statement in ("create table kept as select 1 as n", *statements):
        primary.sql(statement)
    primary.replctl("cluster", "pause")
    primary.stop_server()
    primary.run("cp", "-a", "pgdata", "older")
    if unseen:
        primary.daemon.send_signal(signal.SIGSTOP)
    primary.start_server()
    wait_for(lambda: lab.streaming(standby, primary), 30, "the standby streams from the restarted primary")
    return primary, standby


def commit(primary, standby):
    primary.sql("insert into kept values (2)", deadline=30)
    wait_for(lambda: standby.value("select max(n) from kept") == 2, 30, "the row is replicated")


def wait_until_observed(primary, code):
    wait_for(lambda: http.ask(primary, "/primary").code == code, 30, f"/primary returns {code}")


def is_detached(standby):
    return standby.value("show primary_conninfo") == ""


def start_older_copy(primary):
    """Its WAL passes the former end at once."""
    primary.run("sh", "-c", "mv pgdata newer && mv older pgdata")
    primary.start_server()
    primary.sql("select pg_logical_emit_message(false, 'lab', repeat('x', 100000)), pg_switch_wal()")


def refuses_to_resume(lab, primary, standby):
    wait_for(lambda: any(each["check"] == "data" for each in lab.show(standby)["warnings"]), 30, "a warning")
    assert primary.replctl("cluster", "resume", check=False).code == 2
    assert is_detached(standby)


@pytest.mark.parametrize("synchronous, on_crash", [(0, "promote"), (1, "promote"), (0, "restart")])
def test_the_failover_after_a_refused_copy_has_every_row(new_lab, synchronous, on_crash):
    lab = new_lab()
    primary, standby = pause_with_older_copy(lab, synchronous=synchronous, on_crash=on_crash)
    commit(primary, standby)
    primary.stop_server()
    start_older_copy(primary)
    refuses_to_resume(lab, primary, standby)
    primary.replctl("node", "service", "--action", "stop")
    starts = primary.server_log_text().count("starting PostgreSQL")
    primary.replctl("cluster", "resume")
    wait_for(lambda: lab.primaries() == [standby], 60, "the standby is promoted")
    assert standby.value("select max(n) from kept") == 2
    assert primary.server_log_text().count("starting PostgreSQL") == starts


@pytest.mark.parametrize("unseen", [False, True])
def test_a_standby_that_was_stopped_first_is_not_overwritten(new_lab, unseen):
    """Only one of the two daemons knows the last record. Afterwards the newer data is put back."""
    lab = new_lab()
    primary, standby = pause_with_older_copy(lab, unseen=unseen)
    commit(primary, standby)
    if not unseen:
        wait_until_observed(primary, 200)
    standby.stop_server()
    primary.stop_server()
    wait_for(lambda: "primary_conninfo = ''" in standby.run("cat", "pgdata/postgresql.auto.conf").out, 30, "it is detached")
    if not unseen:
        standby.stop_daemon()
        lab.start_daemon(standby)
    start_older_copy(primary)
    primary.daemon.send_signal(signal.SIGCONT)
    standby.start_server()
    refuses_to_resume(lab, primary, standby)
    primary.stop_server()
    primary.run("sh", "-c", "mv pgdata older && mv newer pgdata")
    primary.start_server()
    wait_for(lambda: lab.streaming(standby, primary), 30, "it streams again in the pause")
    primary.replctl("cluster", "resume")
    assert lab.wait_healthy(60) is primary and standby.value("select max(n) from kept") == 2


def test_the_last_record_of_a_short_run_is_stored(new_lab):
    """A run can fall between two of the daemon's regular updates of the record."""
    lab = new_lab()
    lab.build(data=2, settings_=PATIENT)
    primary, standby = lab.data_hosts()
    primary.replctl("cluster", "pause")
    standby.stop_server()

    def has_stored_shutdown_checkpoint():
        high, low = re.search(r"Latest checkpoint location: +(\w+)/(\w+)", primary.pg("pg_controldata", primary.data).out).groups()
        return primary.run("cat", "state/paused-wal", check=False).out.startswith(f"1 {high}/{int(low, 16):X} ")

    for _ in range(8):
        primary.stop_server()
        wait_until_observed(primary, 503)
        wait_for(has_stored_shutdown_checkpoint, 10, "the shutdown checkpoint is stored")
        primary.start_server()
        wait_until_observed(primary, 200)


def test_wal_that_a_standby_took_from_the_copy_does_not_count_against_the_newer_data(new_lab):
    lab = new_lab()
    primary, standby = pause_with_older_copy(lab, unseen=True, synchronous=0)
    commit(primary, standby)
    standby.daemon.send_signal(signal.SIGSTOP)
    primary.stop_server()
    start_older_copy(primary)
    search = ("grep", "-rqF", "x" * 1000, "pgdata/pg_wal")
    wait_for(lambda: standby.run(*search, check=False).code == 0, 30, "the standby has received the copy's WAL")
    standby.stop_server()
    primary.stop_server()
    primary.run("sh", "-c", "mv pgdata older && mv newer pgdata")
    for host in (primary, standby):
        host.daemon.send_signal(signal.SIGCONT)
    wait_for(lambda: "primary_conninfo = ''" in standby.run("cat", "pgdata/postgresql.auto.conf").out, 30, "it is detached")
    primary.start_server()
    wait_for(lambda: lab.glance(primary)["quorum"]["has_quorum"], 30, "the primary's daemon has a majority")
    holds_for(6, lambda: "outdated" not in primary.run("cat", "pgdata/repld.member").out, "the newer data is accepted")
    primary.replctl("cluster", "resume")
    assert lab.primaries() == [primary] and primary.value("select max(n) from kept") == 2


def test_without_the_primarys_daemon_the_standby_tells_the_copies_apart(new_lab):
    lab = new_lab()
    primary, standby = pause_with_older_copy(lab)
    primary.stop_daemon()
    primary.stop_server()
    wait_for(lambda: is_detached(standby), 30, "the standby is detached")
    primary.start_server()
    commit(primary, standby)
    primary.stop_server()
    streams = standby.server_log_text().count("started streaming")
    start_older_copy(primary)
    wait_for(lambda: is_detached(standby), 30, "the standby is detached again")
    holds_for(6, lambda: is_detached(standby), "it stays detached")
    assert standby.server_log_text().count("started streaming") == streams
    lab.start_daemon(primary)
    wait_for(lambda: not primary.postmaster() or primary.replctl("cluster", "resume", check=False).code == 2, 30, "the copy is refused")
    assert "outdated" in primary.run("cat", "pgdata/repld.member").out and standby.value("select max(n) from kept") == 2


@pytest.mark.parametrize("has_newer_data", [False, True])
def test_a_fenced_copy_stays_down_and_resume_names_the_way_out(new_lab, has_newer_data):
    lab = new_lab()
    primary, standby = pause_with_older_copy(lab)
    commit(primary, standby)
    primary.stop_daemon()
    primary.stop_server()
    wait_for(lambda: is_detached(standby), 30, "the standby is detached")
    start_older_copy(primary)
    lab.start_daemon(primary)
    wait_for(lambda: not primary.postmaster(), 30, "the copy is fenced")
    resumed = primary.replctl("cluster", "resume")
    assert f'"replctl standby promote --accept-data-loss" on "{standby.name}"' in " ".join((resumed.out + resumed.err).split())
    if has_newer_data:
        primary.run("sh", "-c", "mv pgdata older && mv newer pgdata")
        assert lab.wait_healthy(60).value("select max(n) from kept") == 2
        return
    standby.replctl("standby", "promote", "--accept-data-loss", "--yes")
    wait_for(lambda: lab.primaries() == [standby], 60, "the standby is promoted")
    assert standby.value("select max(n) from kept") == 2
    assert not primary.postmaster()
    primary.stop_daemon()
    lab.start_daemon(primary)
    primary.replctl("standby", "clone", "--yes")
    assert lab.wait_healthy(60) is standby


@pytest.mark.parametrize("unseen", [False, True])
def test_an_older_copy_is_not_started_for_its_unlogged_rows(new_lab, unseen):
    """R58 restarts a primary that was shut down cleanly, and so was the copy. Only the standby knows of a run between two observations."""
    lab = new_lab()
    primary, standby = pause_with_older_copy(lab, "create unlogged table cache as select 1 as n", unseen=unseen)
    commit(primary, standby)
    primary.stop_server()
    primary.run("sh", "-c", "mv pgdata newer && mv older pgdata")
    primary.daemon.send_signal(signal.SIGCONT)
    wait_for(lambda: lab.glance(primary)["quorum"]["has_quorum"], 30, "the primary's daemon has a majority")
    primary.replctl("cluster", "resume")
    wait_for(lambda: lab.primaries() == [standby], 60, "the standby is promoted")
    assert standby.value("select max(n) from kept") == 2
