"""Commits that wait for a standby use up connections. The node that would end the wait gets in all the same."""
import contextlib
import os
import signal
import threading

import psycopg2
import psycopg2.extras
import pytest

from conftest import SETTINGS
from hosts import events
from lab.lab import wait_for

STRICT = {**SETTINGS, "synchronous": "1", "strict": "on"}
ROWS = 200000   # enough for pg_rewind to need several requests


def pair(new_lab, settings, **server):
    options = {"postgres": {"max_connections": "25", **server}, "hba": "local all app trust\n"}
    lab = new_lab().build(data=2, witness=True, settings_=settings, options=options)
    primary = lab["n1"]
    wait_for(lambda: primary.value("select count(*) from pg_stat_replication where sync_state = 'quorum'"), 30, "n2 confirms commits")
    primary.sql("create role app login; create table visits (n int); grant all on visits to app")
    return lab


@contextlib.contextmanager
def application(host, user):
    """Takes every connection that becomes free, and commits once on it. Yields the commits' outcomes and the refusals."""
    outcomes, refusals, sessions, done = [], [], [], threading.Event()

    def commit(session):
        try:
            session.cursor().execute("insert into visits values (1)")
            outcomes.append(not session.notices)   # a cancelled wait succeeds with a warning
        except psycopg2.Error:
            outcomes.append(False)

    def connect():
        while not done.is_set():
            try:
                session = psycopg2.connect(host.local_dsn, user=user, connect_timeout=5)
            except psycopg2.OperationalError as refusal:
                refusals.append(refusal)
                done.wait(0.02)
                continue
            session.autocommit = True
            sessions.append(session)
            threading.Thread(target=commit, args=(session,), daemon=True).start()

    thread = threading.Thread(target=connect, daemon=True)
    thread.start()
    try:
        wait_for(lambda: refusals, 30, "no connection is free")
        yield outcomes, sessions
    finally:
        done.set()
        thread.join()
        for session in sessions:
            threading.Thread(target=session.close, daemon=True).start()


def diverge(lab):
    """n1 is lost with changes that n2 does not have."""
    old, new = lab["n1"], lab["n2"]
    old.sql("create table orders as select n, repeat('x', 100) as note from generate_series(1, %s) n", [ROWS], deadline=60)
    old.sql("create table lost (id int primary key)")
    lab.wait_replicated(old)
    lab.network.cut_port(old.name, new.name, old.port)
    old.sql("set synchronous_commit = local; insert into lost values (1); commit; begin; delete from orders; rollback; checkpoint",
            deadline=60)
    old.power_off()
    wait_for(lambda: lab.primaries([new]), 60, "n2 is promoted")
    lab.network.heal()   # not earlier: the kernel still has the unsent WAL
    return old, new


def all_acknowledged(outcomes, sessions):
    wait_for(lambda: len(outcomes) >= len(sessions), 90, "the commits have ended")
    return all(outcomes)


@pytest.mark.main
@pytest.mark.parametrize("user", ["app", "postgres"])
def test_a_former_primary_is_rewound_while_waiting_commits_hold_every_connection(new_lab, user):
    lab = pair(new_lab, STRICT)
    path = os.path.join(lab["n1"].data, lab["n1"].value("select pg_relation_filepath('visits')"))
    old, new = diverge(lab)
    with open(path, "rb") as table, application(new, user) as (outcomes, sessions):
        assert not outcomes
        lab.start_daemon(old)
        assert all_acknowledged(outcomes, sessions)
        assert os.path.samestat(os.fstat(table.fileno()), os.stat(path)), "it was cloned"
    lab.wait_healthy(60)
    lab.wait_replicated(new)
    assert old.value("select count(*) from orders", deadline=30) == ROWS
    assert old.value("select count(*) from lost") == 0
    assert old.value("select count(*) from visits") == len(outcomes)
    assert wait_for(lambda: events(new, "lost_rows"), 30, "the lost row is reported")
    assert [each["status"] for each in old.replctl("cluster", "lost", form="json").json["incidents"]] == ["complete"]


def test_a_standby_is_cloned_while_waiting_commits_hold_every_connection(new_lab):
    lab = pair(new_lab, STRICT)
    primary, standby = lab["n1"], lab["n2"]
    standby.stop_daemon()
    standby.stop_server()
    os.unlink(os.path.join(standby.data, "global", "pg_control"))
    with application(primary, "app") as (outcomes, sessions):
        lab.start_daemon(standby)
        standby.replctl("standby", "clone", "--yes", limit=120)
        assert all_acknowledged(outcomes, sessions)


def test_a_primary_continues_alone_while_superusers_hold_every_connection(new_lab):
    lab = pair(new_lab, {**SETTINGS, "synchronous": "1", "degrade_delay": "10s"})
    primary = lab["n1"]
    own = [pid for pid, in primary.sql("select pid from pg_stat_activity where application_name = 'repld'")]
    lab["n2"].power_off()
    with application(primary, "postgres") as (outcomes, sessions):
        # The application takes their places.
        primary.daemon.send_signal(signal.SIGSTOP)
        before = len(sessions)
        for pid in own:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
        wait_for(lambda: len(sessions) > before, 1, "repld's connections are taken")
        primary.daemon.send_signal(signal.SIGCONT)
        assert all_acknowledged(outcomes, sessions)


def test_idle_replication_clients_give_way_to_the_standby(new_lab):
    lab = pair(new_lab, STRICT)
    old, new = diverge(lab)
    with contextlib.ExitStack() as clients:
        with contextlib.suppress(psycopg2.OperationalError):
            while True:
                clients.enter_context(contextlib.closing(psycopg2.connect(
                    new.local_dsn, connection_factory=psycopg2.extras.LogicalReplicationConnection)))
        with application(new, "app") as (outcomes, sessions):
            lab.start_daemon(old)
            assert all_acknowledged(outcomes, sessions)
