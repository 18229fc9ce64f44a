"""Ordinary life that keeps repld from seeing its server: a refused login, a lock, a report, a wrong file, a full disk, a size
that takes long to find. The server is not dead for that."""
import contextlib
import os
import shutil
import threading

import psycopg2

from lab import sandbox, settings
from lab.lab import wait_for
from lab.sql import Connection, TimedOut

from faults.catalogue import DEFAULT_MODE, scenario
from faults.scenarios.life import changed, everywhere, problems, restart_daemons
from faults.scenarios.storage import fill, small_disk
from faults.trial import set_values

LOCKED = 12.0   # seconds for which a catalogue stays locked: more than anything waits for an answer


def in_background(link, statement):
    """The thread that runs it. The end of the session also ends the thread."""
    def run():
        with contextlib.suppress(psycopg2.Error):
            link.execute(statement, deadline=70)
    thread = threading.Thread(target=run, name=statement, daemon=True)
    thread.start()
    return thread


@scenario("L.A1", failover="back")
def superuser_needs_a_password(trial):
    """pg_hba.conf asks the local superuser for a password: that is told, and when the daemons restart the primary goes on."""
    refused = "cannot log in to PostgreSQL"
    with contextlib.ExitStack() as all_hosts:
        for host in trial.lab.data_hosts():
            path = os.path.join(host.data, "pg_hba.conf")
            all_hosts.enter_context(changed(host, path, "local all all trust", "local all all scram-sha-256"))
        trial.wait(lambda: refused in problems(trial.old), 60, "`cluster show` tells of the refused login")
        trial.check(refused in trial.old.replctl("doctor", check=False).out, "`doctor` tells of it", "I7")
        restart_daemons(trial, [*trial.standbys, trial.old])
        trial.stand_still(4)
        trial.check("password" in problems(trial.old) + trial.log_of(trial.old), "the daemon says what it lacks", "I7")
    trial.undisturbed()


@contextlib.contextmanager
def every_connection(host):
    """An application takes each one that becomes free, those that are kept for superusers too."""
    links, over = [], threading.Event()

    def take():
        while not over.is_set():
            try:
                links.append(Connection(host.local_dsn + " application_name=hoard"))
            except psycopg2.Error:
                over.wait(0.01)
    thread = threading.Thread(target=take, name="hoard", daemon=True)
    thread.start()
    try:
        wait_for(lambda: len(links) > 30, 20, "the connections are taken")
        yield
    finally:
        over.set()
        thread.join()
        for link in links:
            link.close()


@scenario("L.A2", failover="back")
def no_connection_left(trial):
    """An application holds every connection while the daemon is restarted: the primary goes on."""
    with every_connection(trial.old):
        restart_daemons(trial, [trial.old])
        trial.stand_still(4)
    trial.undisturbed()


@contextlib.contextmanager
def catalogue_locked(host):
    """Nobody can log in; sessions that are there go on. Standbys replay the lock."""
    link = Connection(host.local_dsn + " application_name=maintenance")
    try:
        link.execute("begin")
        link.execute("lock table pg_authid, pg_database in access exclusive mode")
        link.execute("select pg_switch_wal()")   # a standby hears of a lock with the next WAL
        yield
    finally:
        link.close()


@scenario("L.A3")
def catalogue_is_locked(trial):
    """A catalogue that every login reads is locked for longer than a lease: sessions write on, nobody takes over."""
    trial.fault(trial.old, "pg_authid is locked")
    with catalogue_locked(trial.old):
        trial.stand_still(LOCKED / 2)
    trial.undisturbed()


@contextlib.contextmanager
def vacuum_that_waits(host):
    """Its lock waits for a transaction that somebody has forgotten, and every login waits for its lock."""
    forgotten = Connection(host.local_dsn + " application_name=forgotten")
    link = Connection(host.local_dsn + " application_name=maintenance")
    try:
        forgotten.execute("begin")
        forgotten.execute("select count(*) from pg_authid")
        thread = in_background(link, "vacuum full pg_authid")
        waits = "select count(*) from pg_locks where mode = 'AccessExclusiveLock' and not granted"
        wait_for(lambda: forgotten.execute(waits)[0][0] == 1, 20, "the vacuum waits for its lock")
        yield
    finally:
        forgotten.close()
        thread.join()
        link.close()


@scenario("L.A3.vacuum")
def vacuum_of_a_catalogue_waits(trial):
    """VACUUM FULL pg_authid waits behind a forgotten transaction: sessions write on, nobody takes over."""
    trial.fault(trial.old, "VACUUM FULL pg_authid waits")
    with vacuum_that_waits(trial.old):
        trial.stand_still(LOCKED / 2)
    trial.undisturbed()


def lets_nobody_in(host):
    try:
        Connection(host.local_dsn, 0.5).close()
    except TimedOut:
        return True
    return False


@scenario("L.A3.crash", topology="three", failover="yes")
def crash_with_catalogue_locked(trial):
    """The primary's host is lost while the standbys have replayed such a lock: one is promoted, by the vote of the other."""
    with catalogue_locked(trial.old):
        trial.wait(lambda: all(lets_nobody_in(host) for host in trial.standbys), 20, "the standbys have replayed the lock")
        trial.power_off(trial.old)
        trial.await_successor()


@scenario("L.A4", topology="trio", failover="yes")
def serializable_servers(trial):
    """Transactions are serializable for the whole server, which a standby refuses: it is promoted all the same."""
    with everywhere(trial, {"default_transaction_isolation": "serializable"}):
        trial.stand_still(1)
        trial.kill_postmaster(trial.old)
        trial.await_successor()
        trial.whole()


SHORT = {"statement_timeout": "50ms", "lock_timeout": "50ms"}


@scenario("L.A5", topology="trio", failover="yes")
def short_timeouts(trial):
    """Statements and locks end after 50 ms for the whole server: a switchover and the steps after it work as ever."""
    with everywhere(trial, SHORT):
        trial.stand_still(1)
        trial.fault(trial.old, "switchover", "fence")
        trial.standbys[0].replctl("standby", "switchover")
        trial.await_successor()
        trial.whole()


@scenario("L.A5.join", topology="trio", modes=DEFAULT_MODE)
def join_with_short_timeouts(trial):
    """Statements end after 50 ms, and sessions may not write, unless they ask for it: a node leaves and joins again."""
    guest = trial.standbys[0]
    with everywhere(trial, dict(SHORT, default_transaction_read_only="on")):
        guest.replctl("node", "leave", limit=90)
        trial.lab.join(guest, trial.old, replace=True)
        trial.whole()


@scenario("L.A6", failover="back")
def wrong_files_at_a_restart(trial):
    """repld.yaml has an unknown key and the key file is readable for all when the daemons are restarted: they lead on."""
    texts = {}
    for host in trial.lab.hosts.values():
        with open(host.config, encoding="utf-8") as file:
            texts[host] = file.read()
        settings.write_file(host.config, texts[host] + "colour: green\n")
        os.chmod(host.key_file, 0o644)
    try:
        restart_daemons(trial, trial.lab.hosts.values())
        trial.stand_still(4)
        trial.must_tell("colour", trial.old)
        trial.check("colour" in problems(trial.old), "`cluster show` names the key", "I7")
    finally:
        for host, text in texts.items():
            settings.write_file(host.config, text)
            os.chmod(host.key_file, 0o600)
    trial.undisturbed(interrupts=True)   # commits are held while no majority answers


@contextlib.contextmanager
def moved_to_small_disk(trial, host):
    """Its state directory, in pauses: moving it takes longer than a lease."""
    host.replctl("cluster", "pause", "--reason", "another disk")
    host.stop_daemon()
    with small_disk(host) as state:
        trial.lab.start_daemon(host)
        trial.resume()
        yield state
        host.replctl("cluster", "pause", "--reason", "the old disk")
        host.stop_daemon()
    trial.lab.start_daemon(host)
    wait_for(lambda: host.replctl("cluster", "resume", check=False).code == 0, 30, "the cluster is resumed")


@scenario("L.A6.full", failover="back")
def no_room_for_the_primarys_state(trial):
    """The state directory of the primary is full when its daemon is restarted: it leads on, and says so."""
    with moved_to_small_disk(trial, trial.old) as state:
        number = trial.fault(trial.old, "state directory full", lasting=True)
        fill(state)
        restart_daemons(trial, [trial.old])
        trial.stand_still(4)
        trial.check("No space left" in problems(trial.old), "`cluster show` says that there is no space left", "I7")
        trial.undisturbed()
        os.unlink(os.path.join(state, "filler"))
        trial.end(number)


@contextlib.contextmanager
def report_on(standby, primary):
    """A query on the standby reads rows that the primary vacuums away: replay waits for it without end."""
    set_values(standby, {"max_standby_streaming_delay": "-1"})
    primary.sql("drop table if exists lab_report")
    primary.sql("create table lab_report as select generate_series(1, 1000) i")
    wait_for(lambda: standby.value("select count(*) from lab_report") == 1000, 20, "the standby has the table")
    link = Connection(standby.local_dsn + " application_name=report")
    try:
        link.execute("begin isolation level repeatable read")
        link.execute("select count(*) from lab_report")
        thread = in_background(link, "select pg_sleep(60)")
        primary.sql("delete from lab_report")

        def replay_waits():   # a vacuum removes nothing while a writer's snapshot is older than the deletion
            primary.sql("vacuum lab_report")
            return standby.value("select count(*) from pg_stat_activity where wait_event = 'RecoveryConflictSnapshot'")
        wait_for(replay_waits, 20, "replay waits for the report")
        yield
    finally:
        thread.join()
        link.close()
        set_values(standby, {"max_standby_streaming_delay": None})


@scenario("L.A9", failover="yes")
def report_holds_replay_up(trial):
    """A report on the standby holds replay up without end when the primary dies: it is ended, and the standby promoted."""
    standby = trial.standbys[0]
    with report_on(standby, trial.old):
        trial.stand_still(1)
        trial.kill_postmaster(trial.old)
        trial.await_successor()


@scenario("L.A9.switchover", failover="yes")
def switchover_during_a_report(trial):
    """The same report, and a switchover: its dry run names the session, the switchover ends it."""
    standby = trial.standbys[0]
    with report_on(standby, trial.old):
        trial.stand_still(1)
        said = standby.replctl("standby", "switchover", "--dry-run", check=False)
        trial.check(said.code == 0 and '("report"' in said.out, f"the dry run names the report: {said.out}{said.err}")
        trial.fault(trial.old, "switchover", "fence")
        standby.replctl("standby", "switchover")
        trial.await_successor()
    trial.undisturbed(5.0, interrupts=True)


@contextlib.contextmanager
def a_million_files(hosts):
    """Twenty tablespaces with 50,000 files each: the same ones, since making that many would take minutes."""
    place = os.path.join(hosts[0].lab.dir, "tablespace")
    catalogue, database = hosts[0].sql("select format('PG_%s_%s', current_setting('server_version_num')::int / 10000,"
                                       " catalog_version_no), (select oid from pg_database where datname = 'postgres')"
                                       " from pg_control_system()")[0]
    folder = os.path.join(place, catalogue, str(database))
    os.makedirs(folder)
    links = [os.path.join(host.data, "pg_tblspc", str(number)) for host in hosts for number in range(900000, 900020)]
    try:
        for number in range(50000):
            os.close(os.open(os.path.join(folder, str(number)), os.O_CREAT | os.O_WRONLY, 0o600))
        for name in (place, os.path.dirname(folder), folder):
            sandbox.give(name)
        for link in links:
            os.symlink(place, link)
        yield
    finally:
        for link in links:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(link)
        shutil.rmtree(place)


def complaints(host):
    """Problems that `doctor` and `node check` find: names of checks."""
    found = host.replctl("doctor", form="json", check=False).json["findings"]
    rows = host.replctl("node", "check", form="json", check=False).json["checks"]
    return ({(each["node"], each["check"]) for each in found if each["verdict"] in ("problem", "unknown")}
            | {each["check"] for each in rows if each["status"] != "OK"})


def database_size(host):
    return host.replctl("node", "status", form="json").json["server"]["database_size"]


@scenario("L.A10", modes=DEFAULT_MODE, failover="yes")
def size_takes_long_to_find(trial):
    """The databases have so many files that their size takes long to find: checks and a switchover do without it."""
    standby = trial.standbys[0]
    before = complaints(trial.old)
    with a_million_files([trial.old, standby]):
        sizes = [database_size(host) for host in (trial.old, standby)]
        trial.check(sizes == [None, None], f"the size is not known yet: {sizes}")
        more = complaints(trial.old) - before
        trial.check(not more, f"`doctor` and `node check` find nothing else than before: {more or 'nothing'}")
        trial.fault(trial.old, "switchover", "fence")
        standby.replctl("standby", "switchover")
        trial.await_successor()
        trial.wait(lambda: database_size(standby) is not None, 120, "the size is known in the end")
