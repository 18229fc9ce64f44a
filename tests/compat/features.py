"""For record.py: slot copies, a rolling restart, raised limits, a paused primary, lost rows, a clone and an unfit node, with their files."""
import glob
import os
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

from lab import consumers, loss
from lab.lab import wait_for

from . import scrub


def _read(*path):
    with open(os.path.join(*path), encoding="utf-8") as file:
        return file.read()


def _roles(r):
    primary = r.lab.wait_healthy(90)
    return primary, next(host for host in r.lab.data_hosts() if host is not primary)


def slots_and_restart(r):
    """The restart ends with a switchover, which takes the slots along."""
    primary, standby = _roles(r)
    primary.sql("select pg_create_physical_replication_slot('barman', true)")
    primary.sql("select pg_create_logical_replication_slot('debezium', 'pgoutput')", deadline=30)
    consumers.wait_for_copies(primary, "ready", "restart_required")
    r.keep("state/slot-copies.standby", standby.dir, "state", "slot-copies")
    r.keep("state/slot-copies.primary", primary.dir, "state", "slot-copies")
    with ThreadPoolExecutor(1) as pool:
        restart = pool.submit(primary.replctl, "cluster", "restart", limit=300)
        r.write("state/restart.json", scrub.text(wait_for(lambda: _read(primary.dir, "state", "restart.json"), 60, "its journal")))
        restart.result()
    primary, standby = _roles(r)
    for slot in ("barman", "debezium"):
        primary.sql("select pg_drop_replication_slot(%s)", (slot,))
    wait_for(lambda: not {"barman", "debezium"} & consumers.slot_names(standby), 60, "the copies are dropped")


def paused_reboot(r):
    """The primary comes back with a higher max_connections than its standby's."""
    primary, standby = _roles(r)
    standby.sql("alter system set max_connections = 70")
    primary.sql("alter system set max_connections = 90")
    primary.replctl("cluster", "pause")
    primary.stop_daemon(signal.SIGPWR, limit=60)
    r.keep("state/paused-primary", primary.dir, "state", "paused-primary")
    r.keep("data/pg_control", primary.data, "global", "pg_control")
    r.lab.start_daemon(primary)
    wait_for(lambda: r.lab.primaries([primary]), 60, "it is the primary again")
    wait_for(lambda: primary.replctl("cluster", "resume", check=False).code == 0, 30, "the cluster is resumed")
    wait_for(lambda: standby.value("show max_connections") == "90", 90, "the standby's limit is raised")
    r.keep("data/repld.limits", standby.data, "repld.limits")
    r.keep("data/postgresql.auto.conf", standby.data, "postgresql.auto.conf")
    standby.sql("alter system set max_connections = 90")


def lost_rows(r):
    primary, _ = _roles(r)
    primary.sql("create table customer (id serial primary key, name text unique);"
                "create table invoice (id int primary key, customer int references customer, total numeric);"
                "insert into customer (name) values ('Ada'), ('Bo'); insert into invoice values (1, 1, 10), (2, 2, 20)")
    failover = loss.Loss(r.lab)
    primary.sql("insert into customer (name) values ('Zoë \"Z\"'); update invoice set total = 11 where id = 1;"
                "delete from invoice where id = 2")
    primary.sql("create table omitted (n int)")
    failover.fail_over()
    failover.rejoin()
    failover.script()
    for name, pattern in (("summary", "*.json"), ("rows", "*.rows")):
        r.keep(f"state/lost/{name}", *glob.glob(os.path.join(primary.dir, "state", "lost", pattern)))
    wait_for(lambda: '"origin"' in _read(primary.dir, "state", "register.json"), 30, "the origin of its WAL is recorded")
    r.keep_register(primary, "rewound")


def clone(r):
    """Of a standby whose pg_wal is a link, so that the journal has a linked directory."""
    _, standby = _roles(r)
    standby.stop_daemon()
    standby.stop_server()
    wal = os.path.join(standby.data, "pg_wal")
    os.symlink(shutil.move(wal, os.path.join(standby.dir, "wal")), wal)
    r.lab.start_daemon(standby)
    r.lab.wait_healthy(90)
    standby.replctl("standby", "clone", "--yes", limit=120)
    r.lab.wait_healthy(90)
    r.keep_written("data", r"pgdata\.repld-clone-swap")


def unfit(r):
    primary, standby = _roles(r)
    with open(os.path.join(primary.data, "pg_hba.conf"), "r+", encoding="utf-8") as file:
        rules = file.read()
        file.seek(0)
        file.write("host shop app 203.0.113.0/24 scram-sha-256\n" + rules)
    primary.sql("select pg_reload_conf()")
    r.keep_state(standby, "fitness.json")


def unsent_events(r):
    """A standby that cannot reach the primary has an event to report when its daemon stops."""
    primary, standby = _roles(r)
    r.lab["w"].stop_daemon()
    primary.power_off()
    told = len(standby.log_text())
    standby.kill_postmaster()
    wait_for(lambda: standby.value("select true"), 60, "its server is started again")
    wait_for(lambda: "start" in standby.log_text()[told:], 30, "that is logged")
    standby.stop_daemon(limit=40)
    r.keep_state(standby, "events.json")


def routine_work(r):
    primary, standby = _roles(r)
    standby.replctl("node", "ok-to-stop", "--wait", "1min", limit=90)
    r.keep("run/reservation.json", standby.run_dir, "reservation.json")
    standby.replctl("node", "ok-to-stop", "--release")
    with open(os.path.join(primary.data, "pg_ident.conf"), "a", encoding="utf-8") as file:
        file.write("staff alice app\n")
    primary.replctl("cluster", "hba", "--yes", limit=120)
    r.keep_written("state", "hba.json")


def record(r):
    """`r`: a Recorder with an empty lab."""
    for number in (1, 2):
        r.add(f"n{number}", number, postgres=consumers.SERVER)
    r.add("w", 9, role="witness")
    r.lab.start({**loss.SETTINGS, "slot_failover": "on"})
    for step in (slots_and_restart, routine_work, paused_reboot, lost_rows, clone, unfit, unsent_events):
        step(r)
