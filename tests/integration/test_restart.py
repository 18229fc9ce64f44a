"""A daemon that is restarted, killed or started twice, and a guard that is killed: with the guard beside it nobody
notices. Judged by acknowledgements, as everywhere."""
import os
import signal
import time

import pytest

from conftest import PATIENT, Shelf, needs_product
from guarded import guard_of, undisturbed, wait_reign, wait_writes
from hosts import events
from lab.lab import wait_for, writes_continue


@pytest.fixture(scope="module")
def patient_shelf():
    needs_product()
    shelf = Shelf(lambda lab: lab.build(data=2, witness=True, settings_=PATIENT))
    yield shelf
    shelf.drop()


@pytest.fixture
def patient(patient_shelf, request):
    """n1, n2 and the witness w, whole, with the default lease_duration of 6 s."""
    session = request.session
    if getattr(session, "broken", False):
        session.broken = False
        patient_shelf.drop()
    lab = patient_shelf.take()
    yield lab
    lab.wait_healthy(180)


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_daemon_restarts_within_the_lease(patient, number):
    primary = patient.primary()
    server, guard = primary.postmaster(), primary.guard_pid()
    assert guard is not None and guard_of(primary)["pid"] == guard
    with patient.writers() as record:
        wait_writes(record, primary)
        moment = time.monotonic_ns()
        for _ in range(3):
            term = patient.show(primary)["term"]
            primary.stop_daemon(number)
            assert primary.postmaster() == server, "repld's end is not PostgreSQL's"
            patient.start_daemon(primary)
            wait_reign(patient, primary, term)
            wait_writes(record, primary)
        assert patient.wait_healthy() is primary
    undisturbed(record, primary, moment)
    assert primary.postmaster() == server and primary.guard_pid() == guard
    print(f"\nlongest gap {record.longest_gap(since=moment).seconds * 1000:.0f} ms")


def test_guard_alone_is_killed(patient):
    primary = patient.primary()
    term = patient.show(primary)["term"]
    with patient.writers() as record:
        wait_writes(record, primary)
        moment = time.monotonic_ns()
        for _ in range(3):
            before = primary.guard_pid()
            os.kill(before, signal.SIGKILL)

            def replaced():
                now = guard_of(primary)
                return now["pid"] not in (None, before) and now["armed"] and now["trouble"] == ""
            wait_for(replaced, 20, "another guard is armed")
            assert primary.guard_pid() == guard_of(primary)["pid"]
        writes_continue(record, 7)   # longer than the lease
        wait_writes(record, primary)
        assert patient.wait_healthy() is primary
    undisturbed(record, primary, moment)
    assert patient.show(primary)["term"] == term


def test_second_daemon_by_mistake(patient):
    primary = patient.primary()
    term, server, guard = patient.show(primary)["term"], primary.postmaster(), primary.guard_pid()
    daemon = primary.daemon.pid
    with patient.writers() as record:
        wait_writes(record, primary)
        moment = time.monotonic_ns()
        outcome = primary.run(patient.binary("repld"), "--config", primary.config, check=False, limit=30)
        assert outcome.code == 2 and "another repld" in outcome.err and f"Process {daemon} " in outcome.err
        writes_continue(record, 2)
    undisturbed(record, primary, moment)
    assert primary.daemon_runs() and primary.daemon.pid == daemon
    assert (primary.postmaster(), primary.guard_pid()) == (server, guard)
    assert patient.show(primary)["term"] == term and guard_of(primary)["armed"]


@pytest.mark.parametrize("which", ["primary", "standby"])
def test_second_daemon_while_the_socket_is_gone(patient, which):
    """Nobody can ask the first one; its guard's deadline moves, or its loop turns, all the same."""
    primary = patient.primary()
    host = primary if which == "primary" else next(h for h in patient.data_hosts() if h is not primary)
    term, daemon = patient.show(primary)["term"], host.daemon.pid
    path = os.path.join(host.run_dir, "repld.sock")
    os.rename(path, path + ".away")
    try:
        with patient.writers([primary]) as record:
            wait_writes(record, primary)
            moment = time.monotonic_ns()
            outcome = host.run(patient.binary("repld"), "--config", host.config, check=False, limit=60)
            assert outcome.code == 2 and f"Process {daemon} is running, but not responding" in outcome.err
            writes_continue(record, 2)
        undisturbed(record, primary, moment)
    finally:
        os.rename(path + ".away", path)
    assert host.daemon_runs() and host.daemon.pid == daemon
    assert patient.show(primary)["term"] == term and guard_of(primary)["armed"]


def test_daemon_that_hangs_is_ended_by_the_next_one(patient):
    primary = patient.primary()
    standby = next(host for host in patient.data_hosts() if host is not primary)
    hung, server = standby.daemon, standby.postmaster()
    with patient.writers([primary]) as record:
        wait_writes(record, primary)
        moment = time.monotonic_ns()
        os.kill(hung.pid, signal.SIGSTOP)
        standby.daemon = None   # it is on its own: the next one has to end it
        patient.start_daemon(standby, limit=30)
        assert hung.wait(10) == -signal.SIGKILL
        assert patient.wait_healthy() is primary
    undisturbed(record, primary, moment)
    assert standby.postmaster() == server


def test_a_requested_restart_of_a_standby_is_no_crash(patient):
    standby = next(host for host in patient.data_hosts() if host is not patient.primary())
    told = len(standby.log_text())
    for _ in range(30):
        standby.replctl("node", "service", "--action", "restart")
    assert "fencing PostgreSQL" not in standby.log_text()[told:]


def test_standby_restarted_by_a_person(patient):
    """It is neither killed while it starts, nor started by the daemon at the same moment."""
    standby = next(host for host in patient.data_hosts() if host is not patient.primary())
    told = len(standby.log_text())
    for _ in range(5):
        standby.pg("pg_ctl", "restart", "-D", standby.data, "-w", "-s", "-m", "fast", "-l",
                   os.path.join(standby.dir, "log", "start.log"))
        patient.wait_healthy(60)
    said = standby.log_text()[told:]
    assert "fencing PostgreSQL" not in said and "starting it as a standby" not in said


def test_unwritten_events_outlast_a_restart_of_the_primarys_daemon(patient):
    primary = patient.primary()
    before = len(events(primary, "settings_changed"))
    primary.sql("create function public.refuse() returns trigger language plpgsql as $$ begin raise 'not yet'; end $$; "
                "create trigger held before insert on repld.events for each row execute function public.refuse()", database="repld")
    try:
        primary.replctl("cluster", "settings", "max_lag", "33MB")
        primary.stop_daemon()
        patient.start_daemon(primary)
    finally:
        primary.sql("drop function public.refuse() cascade", database="repld")
    wait_for(lambda: len(events(primary, "settings_changed")) > before, 20, "the event is written")
    wait_for(lambda: not os.path.exists(os.path.join(primary.dir, "state", "events.json")), 20, "the saved copy is removed")
    assert len(events(primary, "settings_changed")) == before + 1
