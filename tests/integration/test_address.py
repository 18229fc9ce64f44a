"""Every port of config/haproxy.cfg, the PgBouncer settings of the manual and the strings of `cluster dsn` follow the primary, and cut
no healthy session."""
import contextlib
import io
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg2
import pytest

from conftest import PATIENT_LEASE, Shelf, needs_product
from hosts import events
from lab import drivers, http, outage, pooler, processes
from lab.lab import holds_for, wait_for
from lab.proxy import POOLERS, READS, WRITES
from lab.sql import Connection, TimedOut

# Longer than a lease, and than every timeout in the examples except the keepalives.
STALL = 2 * PATIENT_LEASE + 1
ROWS = 150_000


@pytest.fixture(scope="module")
def routed():
    needs_product()
    shelf = Shelf(lambda _: None)
    with outage.routed(shelf.take()) as made:
        yield made
    shelf.drop()


@pytest.fixture
def lab(routed):
    """n1 is the primary, and n2 gets the reads."""
    outage.lead_with(routed, "n1")
    for port, name in ((WRITES, "n1"), (READS, "n2"), (POOLERS, "n1")):
        wait_for(lambda port=port, name=name: servers_behind(port) == {routed[name].address}, 30, f"port {port} leads only to {name}")
    yield routed
    routed.network.heal()


def through(port):
    return f"host=127.0.0.1 port={port} user=postgres dbname=postgres"


def pooler_on(host):
    return f"host={host.address} port={pooler.PORT} user=postgres dbname=postgres"


def server_of(session):
    return session.execute("select host(inet_server_addr())")[0][0]


def reached(string, statement="select host(inet_server_addr())"):
    """libpq applies connect_timeout only if it may block."""
    with contextlib.closing(psycopg2.connect(f"connect_timeout=10 {string}")) as session, session, session.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchone()[0]


def is_closed(session):
    """Without sending anything."""
    if session.is_fresh():
        return False
    with pytest.raises(psycopg2.Error):
        server_of(session)
    return True


@contextlib.contextmanager
def sessions(*strings):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(contextlib.closing(Connection(each, 10))) for each in strings]


def servers_behind(port):
    """Concurrent sessions spread over every server that HAProxy counts as up. A promoted standby is one until two checks have failed."""
    with sessions(*[through(port)] * 4) as opened:
        return {server_of(each) for each in opened}


class StallingReader(io.TextIOBase):
    rows = 0

    def write(self, _):
        self.rows += 1
        if self.rows == 100:
            time.sleep(STALL)


def dump(string):
    with contextlib.closing(psycopg2.connect(string)) as session:
        reader = StallingReader()
        session.cursor().copy_expert(f"copy (select n, repeat('x', 200) from generate_series(1, {ROWS}) n) to stdout", reader)
        return reader.rows


def load(string):
    with contextlib.closing(psycopg2.connect(string)) as session, session.cursor() as cursor:
        cursor.copy_expert("copy stalled from stdin", io.StringIO(f"{'x' * 200}\n" * ROWS))
        return cursor.rowcount


def test_a_stalled_copy_and_a_slow_reader_survive(lab):
    """TCP_USER_TIMEOUT also ends a connection whose peer keeps a zero window."""
    primary = lab["n1"]
    primary.sql("""create table stalled (body text);
        create function discard() returns trigger language plpgsql as 'begin
            if current_setting(''test.waited'', true) is distinct from ''yes'' then
                perform pg_advisory_xact_lock_shared(1), set_config(''test.waited'', ''yes'', true);
            end if;
            new.body = null; return new; end';
        create trigger discard before insert on stalled for each row execute function discard()""")
    printed = drivers.dsn(lab)
    writes = [printed["writes"]["libpq"], printed["pooled"]["libpq"],
              *(drivers.dsn(lab, "--proxy", f"127.0.0.1:{port}")["writes"]["libpq"] for port in (WRITES, POOLERS))]
    with ThreadPoolExecutor(16) as threads, sessions(primary.dsn) as (holder,):
        holder.execute("select pg_advisory_lock(1)")
        loads = [threads.submit(load, each) for each in writes]
        dumps = [threads.submit(dump, each) for each in (through(WRITES), through(READS), through(POOLERS))]
        wait_for(lambda: primary.value("select count(*) from pg_locks where not granted") == len(loads), 30, "each COPY waits")
        holds_for(STALL, lambda: not any(each.done() for each in loads), "each COPY keeps waiting")
        holder.close()
        assert [each.result() for each in loads + dumps] == [ROWS] * 7
    shown = primary.replctl("doctor", check=False, form="json").out
    assert "tcp_user_timeout" not in shown and "tcp_keepidle" not in shown


def test_sessions_survive_without_repld(lab):
    lab["n1"].replctl("cluster", "pause")
    with sessions(through(WRITES), through(READS), through(POOLERS), pooler_on(lab["n2"])) as opened:
        before = [server_of(each) for each in opened]
        for name in ("n1", "n2"):
            lab[name].stop_daemon()
            holds_for(STALL, lambda: [server_of(each) for each in opened] == before, f"sessions work without repld on {name}")
        for name in ("n1", "n2"):
            lab.start_daemon(lab[name])
        wait_for(lambda: lab["n1"].replctl("cluster", "resume"), 30, "the pause ends")
        assert [server_of(each) for each in opened] == before


def test_a_slow_login_on_a_primary_without_repld_disconnects_nobody(lab):
    """The standby knows no leader, and logs in there once per lease."""
    primary, standby = lab["n1"], lab["n2"]
    primary.replctl("cluster", "pause")
    with sessions(pooler_on(standby)) as (session,):
        primary.stop_daemon()
        try:
            holds_for(STALL, lambda: server_of(session) == primary.address, "the session works without repld")
            postmaster = primary.postmaster()
            # Each stall is too short for two of those logins, and together they cover a whole interval.
            for _ in range(2):
                processes.send(postmaster, signal.SIGSTOP)
                try:
                    holds_for(PATIENT_LEASE - 1, lambda: server_of(session) == primary.address, "the session outlasts a stall of logins")
                finally:
                    processes.send(postmaster, signal.SIGCONT)
                holds_for(PATIENT_LEASE + 4, lambda: server_of(session) == primary.address, "the session works afterwards")
        finally:
            lab.start_daemon(primary)
            wait_for(lambda: primary.replctl("cluster", "resume"), 30, "the pause ends")


def test_sessions_survive_a_reload_of_haproxy(lab):
    """As after adding a node."""
    with sessions(through(WRITES), through(READS), through(POOLERS)) as opened:
        before = [server_of(each) for each in opened]
        lab.proxy.reload()
        holds_for(STALL, lambda: [server_of(each) for each in opened] == before, "the sessions work")
        assert [reached(through(port)) for port in (WRITES, READS, POOLERS)] == before


def test_a_write_session_survives_a_gap_in_the_clients_network(lab):
    rule = ["INPUT", "-s", lab["n1"].address, "-j", "DROP"]
    with sessions(through(WRITES)) as (session,), ThreadPoolExecutor() as threads:
        subprocess.run(["iptables", "-w", "-A", *rule], check=True)
        try:
            answer = threads.submit(session.execute, "select 1", deadline=60)
            holds_for(PATIENT_LEASE + 2, lambda: not answer.done(), "the statement waits")
        finally:
            subprocess.run(["iptables", "-w", "-D", *rule], check=True)
        assert answer.result() == [(1,)]


def test_a_partition_that_clients_do_not_share(lab):
    old, new = lab["n1"], lab["n2"]
    printed = drivers.dsn(lab)
    with sessions(through(WRITES), through(POOLERS), through(READS), pooler_on(new)) as (direct, pooled, reader, idle):
        assert [server_of(each) for each in (direct, pooled, idle)] == [old.address] * 3
        for other in ("n2", "w"):
            lab.network.cut_pair("n1", other)
        wait_for(lambda: reached(through(WRITES), drivers.INSERT) == new.address, 60, "a failover")
        wait_for(lambda: is_closed(direct), 30, "the session on the former primary is closed")
        wait_for(lambda: is_closed(pooled), 30, "the session on its PgBouncer is closed")
        wait_for(lambda: http.ask(old, "/replica").code == 200, 60, "the former primary is up again, read-only")
        for string in (through(WRITES), through(POOLERS), printed["writes"]["libpq"], printed["pooled"]["libpq"]):
            assert {reached(string, drivers.INSERT) for _ in range(4)} == {new.address}, string
        assert reached(through(READS)) == server_of(reader) == server_of(idle) == new.address
    lab.network.heal()
    wait_for(lambda: reached(pooler_on(old), drivers.INSERT) == new.address, 60, "its PgBouncer is resumed")


def test_a_pool_that_waits_for_a_silent_host_is_freed(lab):
    """PgBouncer issue 138."""
    old, new = lab["n1"], lab["n2"]
    before = len(events(old, "pooler_clients_dropped"))
    with sessions(*[pooler_on(new)] * 20) as busy:   # the whole pool
        for each in busy:
            each.execute("begin; select 1")
        with outage.silent(lab, "n1"):
            for each in busy:
                with pytest.raises(TimedOut):
                    each.execute("select 1", deadline=0.01)
            wait_for(lambda: reached(pooler_on(new), drivers.INSERT) == new.address, 30, "its clients write again")
            assert not any(each.is_fresh() for each in busy)
            wait_for(lambda: len(events(new, "pooler_clients_dropped")) > before, 30, "the event")


def test_sessions_leave_a_frozen_host_whose_kernel_answers(lab):
    with sessions(through(WRITES)) as (session,):
        frozen = lab["n1"].pids()
        for pid in frozen:
            processes.send(pid, signal.SIGSTOP)
        try:
            wait_for(lambda: is_closed(session), 60, "HAProxy closes the session")
            assert reached(through(WRITES), drivers.INSERT) == lab["n2"].address
        finally:
            for pid in frozen:
                processes.send(pid, signal.SIGCONT)


@contextlib.contextmanager
def delayed(_, standby):
    standby.sql("alter system set recovery_min_apply_delay = '1h'")
    standby.sql("select pg_reload_conf()")
    yield
    standby.sql("alter system reset recovery_min_apply_delay")
    standby.sql("select pg_reload_conf()")


@contextlib.contextmanager
def paused(_, standby):
    standby.replctl("standby", "replay", "pause")
    yield
    standby.replctl("standby", "replay", "resume")


@contextlib.contextmanager
def drained(lab, standby):
    lab["n1"].replctl("node", "drain", standby.name, "--force")
    yield
    lab["n1"].replctl("node", "undrain", standby.name)


@contextlib.contextmanager
def stream_is_silent(lab, standby):
    """Its walreceiver reports "streaming" until wal_receiver_timeout."""
    lab.network.cut_port("n1", standby.name, lab["n1"].port)
    lab["n1"].sql(drivers.INSERT, deadline=30)
    yield
    lab.network.heal()


@contextlib.contextmanager
def stream_has_ended(lab, standby):
    lab.network.cut_port("n1", standby.name, lab["n1"].port)
    standby.sql("select pg_terminate_backend(pid) from pg_stat_wal_receiver")
    yield
    lab.network.heal()


@pytest.mark.parametrize("trouble", [delayed, paused, drained, stream_is_silent, stream_has_ended])
def test_reads_fall_back_to_the_primary(lab, trouble):
    """On a quiet database, where the lag in bytes stays small. Patroni issues 119 and 3491."""
    primary, standby = lab["n1"], lab["n2"]
    with sessions(through(READS)) as (earlier,):
        with trouble(lab, standby):
            wait_for(lambda: reached(through(READS)) == primary.address, 15, "new readers avoid the standby")
            later = Connection(through(READS))
            holds_for(4, lambda: server_of(earlier) == standby.address, "the standby keeps its session")
        with contextlib.closing(later):
            wait_for(lambda: reached(through(READS)) == standby.address, 60, "new readers return to the standby")
            assert server_of(later) == primary.address
