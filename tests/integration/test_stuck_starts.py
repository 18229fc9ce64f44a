"""Servers that do not come up by themselves. Two data nodes and a witness."""
import contextlib
import os
import pathlib
import signal
import subprocess

import psycopg2
import pytest

import hints
import paired
from conftest import PATIENT, SETTINGS, Shelf, needs_postgres, needs_product
from lab import consumers, http, processes, settings
from lab.lab import wait_for
from lab.loss import Loss, forget_reports


@pytest.fixture(scope="module", name="shelf")
def shelf_fixture():
    needs_product()
    standing = Shelf(lambda lab: lab.build(data=2, settings_={**SETTINGS, "max_lag": "10GB"}, options={"postgres": consumers.SERVER}))
    yield standing
    standing.drop()


@pytest.fixture(name="lab")
def lab_fixture(shelf, request):
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    cluster = shelf.take()
    forget_reports(cluster)
    cluster.primary().sql("drop table if exists batch, orders; create table batch (id int); create table orders (id int)")
    return cluster


def roles(lab):
    primary = lab.primary()
    return primary, next(host for host in lab.data_hosts() if host is not primary)


@contextlib.contextmanager
def batch_job(primary):
    """A transaction with more subtransactions than a standby's snapshot holds, open across a checkpoint."""
    with contextlib.closing(psycopg2.connect(primary.local_dsn)) as job:
        for row in range(80):
            job.cursor().execute("savepoint s; insert into batch values (%s); release s", (row,))
        primary.sql("checkpoint")
        yield job


def admits_logins(host):
    with contextlib.suppress(psycopg2.OperationalError):
        psycopg2.connect(host.local_dsn, connect_timeout=2).close()
        return True
    return False


def assert_same_orders(lab):
    primary, standby = roles(lab)
    primary.sql("insert into orders values (-1)")
    rows = "select array_agg(id order by id) from orders"
    wait_for(lambda: standby.value(rows) == primary.value(rows), 30, "the rows are equal")


def test_a_former_primary_that_does_not_open_is_rewound(lab):
    with batch_job(lab.primary()):
        loss = Loss(lab)
        loss.old.sql("insert into orders select generate_series(1, 10)")
        loss.fail_over(power_off=True)
    loss.rejoin()
    assert_same_orders(lab)
    incident = loss.incident()
    assert incident["transactions"] == 1
    assert incident["omissions"], "the rows that could not be read are declared"


@pytest.mark.parametrize("diverges", [False, True])
def test_a_former_primary_that_replays_its_own_catalog_lock_rejoins(lab, diverges):
    with contextlib.closing(psycopg2.connect(lab.primary().local_dsn)) as job:
        loss = Loss(lab) if diverges else None
        old, new = roles(lab)
        job.cursor().execute("lock table pg_authid, pg_database in access exclusive mode; select pg_switch_wal()")
        if loss:
            loss.fail_over(power_off=True)
        else:
            wait_for(lambda: not admits_logins(new), 30, "the standby has replayed the lock")
            old.power_off()
            wait_for(lambda: admits_logins(new) and lab.primaries([new]), 30, "the standby is promoted")
            lab.start_daemon(old)
    lab.network.heal()
    assert lab.wait_healthy(30) is new
    assert_same_orders(lab)


@pytest.mark.parametrize("ending", ["commit", "failover", "delayed"])
def test_a_standby_that_does_not_open_streams_and_can_take_over(lab, ending):
    primary, standby = roles(lab)
    with batch_job(primary) as job:
        end = primary.value("select pg_current_wal_flush_lsn()")
        wait_for(lambda: standby.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", (end,)), 30, "it is replayed")
        standby.sql("checkpoint")
        if ending == "delayed":
            standby.sql("alter system set recovery_min_apply_delay = '50ms'")
        standby.power_off()
        wait_for(lambda: not primary.value("select count(*) from pg_stat_replication"), 30, "its walsender has ended")
        lab.start_daemon(standby)
        primary.sql("insert into orders values (1)", deadline=30)
        flushed = "select count(*) from pg_stat_replication where flush_lsn >= %s::pg_lsn"
        end = primary.value("select pg_current_wal_flush_lsn()")
        wait_for(lambda: primary.value(flushed, (end,)), 30, "it streams")
        assert http.ask(standby, "/replica").code == 503
        wait_for(lambda: "subtransactions" in primary.replctl("cluster", "show", form="json", check=False).out, 30, "it is shown")
        assert primary.replctl("cluster", "show", check=False).code == 25
        assert primary.replctl("doctor", check=False).code != 0
        standby.replctl("node", "rejoin", limit=30)
        if ending == "delayed":
            assert "recovery_min_apply_delay" in standby.replctl("cluster", "explain", form="json", check=False).out
        if ending != "failover":
            job.commit()
            primary.sql("checkpoint")
        else:
            lab.wait_synchronous()
            primary.power_off()
            wait_for(lambda: lab.primaries([standby]), 30, "it is promoted")
            assert standby.value("select count(*) from orders") == 1
            lab.start_daemon(primary)
    lab.wait_healthy(60)
    assert_same_orders(lab)
    standby.sql("alter system reset recovery_min_apply_delay")
    standby.sql("select pg_reload_conf()")


def test_a_standby_without_hot_standby_comes_back_by_a_restart(lab):
    _, standby = roles(lab)
    standby.sql("alter system set hot_standby = off")
    standby.power_off()
    lab.start_daemon(standby)
    wait_for(lambda: "hot_standby" in standby.replctl("daemon", "status", form="json", check=False).out, 30, "the cause is named")
    with open(os.path.join(standby.data, "postgresql.auto.conf"), "a", encoding="utf-8") as file:
        file.write("hot_standby = on\n")
    # It is refused while the daemon itself is restarting the server, to give it an upstream.
    wait_for(lambda: standby.replctl("node", "service", "--action", "restart", check=False).code == 0, 60, "the restart is accepted")
    lab.wait_healthy(60)
    assert_same_orders(lab)


def test_a_half_rewound_directory_is_not_started_on_request(lab):
    primary, standby = roles(lab)
    primary.replctl("cluster", "pause")
    standby.replctl("node", "service", "--action", "stop")
    primary.replctl("node", "service", "--action", "stop")
    marker = os.path.join(standby.dir, "state", "rewind-under-way")
    lab.network.cut(primary.name)
    standby.stop_daemon()
    settings.write_file(marker, "")
    lab.start_daemon(standby)
    started = standby.replctl("node", "service", "--action", "start", check=False)
    assert started.code == standby.replctl("node", "start-check", check=False).code != 0
    assert not standby.backends()
    os.unlink(marker)
    lab.network.heal()
    primary.replctl("node", "service", "--action", "start")
    primary.replctl("cluster", "resume")
    lab.wait_healthy(60)


@pytest.mark.parametrize(("command", "starter"), [
    ("node rejoin", "repld"), ("standby clone --yes", "repld"),
    ("node rejoin", "boot"), ("standby clone --yes", "boot")])
def test_an_operator_interrupts_a_start_that_hangs(lab, command, starter):
    """`boot`: a former primary that has missed the failover, and whose server is started before its daemon."""
    primary, standby = roles(lab)
    stuck = primary if starter == "boot" else standby
    if starter == "boot":
        primary.power_off()
        wait_for(lambda: lab.primaries([standby]), 30, "the standby is promoted")
        stuck.replctl("node", "start-check")
    else:
        standby.stop_daemon()
        standby.stop_server()
    origins = os.path.join(stuck.data, "pg_logical", "replorigin_checkpoint")
    os.rename(origins, origins + ".away")
    stuck.run("mkfifo", origins)   # the startup process blocks on it
    if starter == "boot":
        stuck.pg("pg_ctl", "start", "-D", stuck.data, "-W", "-s", "-l", os.path.join(stuck.dir, "log", "start.log"))
    else:
        lab.start_daemon(stuck)
    startup, = wait_for(lambda: [pid for pid in stuck.backends() if ": startup" in "".join(processes.arguments(pid))], 30, "it starts")
    os.kill(startup, signal.SIGSTOP)
    os.rename(origins + ".away", origins)
    if starter == "boot":
        lab.start_daemon(stuck)
    stuck.replctl(*command.split(), limit=50)
    lab.wait_healthy(60)
    assert_same_orders(lab)


def test_a_slot_copy_that_the_configuration_rejects_is_removed_but_not_the_original(lab):
    primary, standby = roles(lab)
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")

    def is_copied():
        primary.sql("select pg_log_standby_snapshot()" if primary.value("select current_setting('server_version_num')::int >= 160000")
                    else "checkpoint")
        primary.sql("select pg_replication_slot_advance('cdc', pg_current_wal_lsn())")
        if consumers.copies(primary).get(("cdc", standby.name)) == "restart_required":
            standby.replctl("node", "service", "--action", "restart")
        return standby.value("select count(*) from pg_replication_slots where slot_name = 'cdc' and not temporary")
    wait_for(is_copied, 60, "the standby has a copy")
    for host in (primary, standby):
        host.sql("alter system set wal_level = replica")
    for host in (standby, primary):
        host.power_off()
    lab.start_daemon(standby)
    wait_for(lambda: standby.value("select count(*) = 0 from pg_replication_slots where slot_name = 'cdc'"), 30,
             "it starts without a primary")
    told = len(primary.log_text())
    lab.start_daemon(primary)
    wait_for(lambda: primary.log_text()[told:].count("error: could not start PostgreSQL") >= 2, 30, "the former primary fails twice")
    assert os.path.isdir(os.path.join(primary.data, "pg_replslot", "cdc"))
    with open(os.path.join(primary.data, "postgresql.auto.conf"), "a", encoding="utf-8") as file:
        file.write("wal_level = logical\n")
    lab.wait_healthy(60)
    assert_same_orders(lab)


def reboot_with_reused_pid(lab, node, pid):
    node.power_off()
    lock = pathlib.Path(node.data, "postmaster.pid")
    lock.write_text("\n".join([str(pid), *lock.read_text(encoding="utf-8").split("\n")[1:]]), encoding="utf-8")
    lab.start_daemon(node)
    return lock


def test_a_reused_pid_is_named_as_the_reason_for_a_failed_start(duo):
    primary, standby = paired.roles(duo)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=os.stat(standby.data).st_uid) as other:
        lock = reboot_with_reused_pid(duo, standby, other.pid)
        hints.hint_of(primary, "start", standby.name, str(lock))
        lock.unlink()
        assert duo.wait_healthy(90) is primary


def test_a_pid_reused_by_a_thread_of_repld_does_not_prevent_a_start(duo):
    primary, standby = paired.roles(duo)
    daemon = duo["w"].daemon.pid
    thread = next(int(name) for name in os.listdir(f"/proc/{daemon}/task") if int(name) != daemon)
    reboot_with_reused_pid(duo, standby, thread)
    assert duo.wait_healthy(90) is primary


def test_a_rewind_that_never_began_does_not_keep_the_server_down(new_lab):
    lab = new_lab()
    # A synchronous promotion would need the checkpointer.
    lab.build(data=2, settings_={**PATIENT, "max_lag": "10GB", "synchronous": "0", "failover": "manual"})
    old, new = paired.roles(lab)
    lab.network.cut_port(old.name, new.name, old.port)
    old.sql("set synchronous_commit = local; create table lost ()")
    old.power_off()
    wait_for(lambda: lab.glance(new)["leader"] is None, 30, "the lease has expired")
    # Without a checkpoint on the new timeline, the rewind waits. Stopped any earlier, the standby would count as hung.
    os.kill(new.value("select pid from pg_stat_activity where backend_type = 'checkpointer'"), signal.SIGSTOP)
    new.replctl("standby", "promote", limit=60)
    lab.network.heal()   # any earlier, the kernel would still deliver the WAL
    lab.start_daemon(old, limit=30)
    wait_for(lambda: new.sql("select 1 from pg_stat_activity where client_addr = %s and query ~* 'checkpoint'", [old.address]),
             90, "the rewind waits")
    for host in (old, new):
        host.power_off()
    lab.start_daemon(old, limit=30)
    wait_for(lambda: old.value("select to_regclass('lost')::text"), 30, "its data can be read")


def test_a_standby_that_once_crashed_as_the_primary_knows_where_it_is_consistent(new_lab):
    """A restartpoint that is requested during crash recovery stops minRecoveryPoint from advancing."""
    lab = new_lab()
    lab.build(data=2, settings_={**PATIENT, "max_lag": "10GB"}, options={"postgres": {"max_wal_size": "32MB"}})
    old, new = paired.roles(lab)
    os.kill(old.value("select pid from pg_stat_activity where backend_type = 'checkpointer'"), signal.SIGSTOP)
    old.sql("create table filler as select generate_series(1, 700000)", deadline=60)
    old.sql("select pg_switch_wal()")
    old.kill_postmaster()
    wait_for(lambda: lab.primaries([new]), 60, "a failover")
    assert lab.wait_healthy(90) is new
    new.sql("checkpoint", deadline=60)
    new.sql("create table later ()")
    end = new.value("select pg_current_wal_flush_lsn()::text")
    wait_for(lambda: old.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [end]), 60, "it is replayed")
    old.sql("checkpoint", deadline=60)
    assert old.value("select min_recovery_end_lsn >= %s::pg_lsn from pg_control_recovery()", [end])


@needs_postgres(13, most=14)
def test_statistics_work_after_a_reboot_has_removed_their_directory(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT)
    primary, standby = paired.roles(lab)
    standby.power_off()
    with open(os.path.join(standby.data, "postgresql.conf"), "a", encoding="utf-8") as file:
        file.write(f"stats_temp_directory = '{standby.dir}/run/main.pg_stat_tmp'\n")
    lab.start_daemon(standby)
    assert lab.wait_healthy(60) is primary
    standby.replctl("standby", "switchover", limit=120)
    standby.sql("create table counted as select 1")
    wait_for(lambda: standby.value("select n_tup_ins from pg_stat_user_tables where relname = 'counted'"), 30, "autovacuum sees the row")


def test_a_start_gives_the_server_what_pg_ctlcluster_would(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT)
    primary, standby = paired.roles(lab)
    etc, sockets = os.path.join(standby.dir, "etc"), os.path.join(standby.run_dir, "shop")
    standby.run("mkdir", etc, sockets)
    settings.write_file(f"{etc}/postgresql.conf", f"include '{standby.data}/postgresql.conf'\nunix_socket_directories = '{sockets}, ../run'\n")
    settings.write_file(f"{etc}/environment", "# for archive_command\n  Archive_Key = 'a b'\n")
    primary.replctl("cluster", "pause")
    standby.stop_server()
    standby.pg("pg_ctl", "start", "-w", "-D", standby.data, "-l", f"{etc}/start.log", "-o", f"-c config_file={etc}/postgresql.conf")
    primary.replctl("cluster", "resume")
    standby.power_off()
    lab.start_daemon(standby)
    assert lab.wait_healthy(60) is primary
    standby.sql("""copy (select where false) to program 'test "$Archive_Key" = "a b"'""")
    assert os.stat(sockets).st_mode & 0o777 == 0o775


def test_a_restore_command_that_outlives_the_server_does_not_block_its_start(new_lab):
    """It holds the log pipe, so the logging collector stays too. pgBackRest can deadlock on SIGTERM."""
    lab = new_lab().build(data=2, settings_=PATIENT)
    primary, standby = paired.roles(lab)
    hung = os.path.join(standby.dir, "log", "hung")
    command = f"if [ $(basename %p | tail -c 13) = RECOVERYXLOG -a ! -e {hung} ]; then (trap '' TERM; exec sleep 600) & echo $! > {hung}; fi; false"
    standby.sql("alter system set restore_command = %s", [command])
    for _ in range(2):
        standby.replctl("node", "service", "--action", "restart", limit=45)
        assert lab.wait_healthy(30) is primary
    os.kill(int(pathlib.Path(hung).read_text(encoding="ascii")), signal.SIGKILL)
