"""Cheap repairs: a rewind with WAL of the archive, `standby clone --discard` and `--in-place`, a limited clone."""
import glob
import os
import pty
import shutil
import signal
import subprocess
import threading

import pytest

import restorable
from conftest import SETTINGS, Shelf, needs_product
from hosts import folder
from lab import backups, crash_points, settings
from lab.lab import wait_for
from lab.loss import Loss

RESTORE = "rm -rf %d/base %d/global && cp -a {backup}/. %d"


def build(lab):
    crash_points.install(lab)
    options = restorable.options(lab)
    options["postgres"] |= {"log_directory": "'logs'", "wal_retrieve_retry_interval": "200ms"}
    lab.build(data=2, settings_=dict(SETTINGS, max_lag="10GB"), options=options)
    lab.primary().sql("create table kept as select generate_series(1, 1000) n")
    restorable.back_up(lab, "first")


@pytest.fixture(scope="module", name="shelf")
def shelf_fixture():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


@pytest.fixture(name="lab")
def lab_fixture(shelf, request):
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    return shelf.take()


def pair(lab):
    primary = lab.wait_healthy(60)
    standby, = (host for host in lab.data_hosts() if host is not primary)
    return primary, standby


def in_place(lab, command=RESTORE):
    return ["--in-place", "--command", command.replace("{backup}", os.path.join(lab.dir, "backups", "first"))]


def method(lab, name):
    return ["--discard"] if name == "discard" else in_place(lab)


def clone(host, *words, check=True):
    return host.replctl("standby", "clone", "--yes", *words, check=check, limit=120, form="json")


def marker(host):
    return os.path.join(host.dir, "state", "repair.json")


def personalize(standby):
    standby.sql("alter system set work_mem = '7MB'")
    settings.write_file(os.path.join(standby.data, "logs", "own.log"), "history")


def assert_repaired(lab, standby):
    primary = lab.wait_healthy(90)
    assert primary is not standby
    rows = primary.value("with added as (insert into kept values (0)) select count(*) + 1 from kept")
    wait_for(lambda: standby.value("select count(*) from kept") == rows, 30, "the standby has every row")
    assert standby.value("show work_mem") == "7MB"
    assert os.path.exists(os.path.join(standby.data, "logs", "own.log"))
    assert not os.path.exists(marker(standby)) and not glob.glob(os.path.join(standby.dir, "state", "repair-*"))


@pytest.mark.parametrize("name", ["discard", "in_place"])
def test_the_node_keeps_its_configuration_and_no_old_data(lab, name):
    _, standby = pair(lab)
    personalize(standby)
    before = set(glob.glob(standby.data + ".repld-*"))
    server = standby.postmaster()
    plan = standby.replctl("standby", "clone", "--dry-run", *method(lab, name), form="json").json
    assert plan["dry_run"] and standby.postmaster() == server
    assert standby.replctl("standby", "clone", *method(lab, name), check=False).code == 1, "nobody has confirmed"
    clone(standby, *method(lab, name))
    assert_repaired(lab, standby)
    assert set(glob.glob(standby.data + ".repld-*")) == before


@pytest.mark.parametrize("name", ["discard", "in_place"])
def test_a_crash_at_any_step_is_resumed(lab, name):
    _, standby = pair(lab)
    personalize(standby)
    unfinished = 0
    for point in crash_points.points(stride=17):
        if not crash_points.crashes_at(standby, point, lambda: clone(standby, *method(lab, name), check=False)):
            break
        if os.path.exists(marker(standby)):
            unfinished += 1
            # Between the two renames of the swap there is nothing to start.
            if os.path.exists(os.path.join(standby.data, "PG_VERSION")):
                assert standby.replctl("node", "start-check", check=False).code != 0, point
        lab.start_daemon(standby)
        assert_repaired(lab, standby)
    assert unfinished > 0
    assert_repaired(lab, standby)


def test_nothing_is_destroyed_unless_the_repair_can_work(lab):
    primary, standby = pair(lab)
    inode = os.stat(os.path.join(standby.data, "base", "1", "1259")).st_ino
    assert clone(standby, "--in-place", check=False).code == 1
    assert clone(standby, "--discard", *in_place(lab), check=False).code == 1
    assert clone(primary, "--discard", check=False).code == 2
    primary.replctl("cluster", "pause")
    wait_for(lambda: lab.show(standby)["paused"], 10, "the standby knows of the pause")
    assert clone(standby, "--discard", check=False).code == 2
    primary.replctl("cluster", "resume")
    wait_for(lambda: not lab.show(standby)["paused"], 10, "the standby knows that it has ended")
    primary.sql("alter role repld noreplication")
    assert clone(standby, "--discard", check=False).code == 2
    primary.sql("alter role repld replication")
    for harmless in ("no-such-tool %d", "true %d"):
        assert clone(standby, *in_place(lab, harmless), check=False).code != 0
        assert not os.path.exists(marker(standby))
        pair(lab)
    assert os.stat(os.path.join(standby.data, "base", "1", "1259")).st_ino == inode


def test_another_clusters_backup_is_never_started_and_discard_is_the_way_out(lab):
    _, standby = pair(lab)
    personalize(standby)
    other = os.path.join(lab.dir, "backups", "other")
    standby.pg("initdb", "-D", other, "--no-sync")
    assert clone(standby, *in_place(lab, f"rm -rf %d/* && cp -a {other}/. %d"), check=False).code != 0
    standby.stop_daemon()
    lab.start_daemon(standby)
    wait_for(lambda: "--discard" in standby.replctl("cluster", "explain", check=False).out, 20, "explain names the way out")
    assert standby.postmaster() is None and os.path.exists(marker(standby))
    clone(standby, "--discard")
    assert_repaired(lab, standby)


def test_a_command_that_outlives_its_daemon_is_waited_for(lab):
    _, standby = pair(lab)
    personalize(standby)
    gate = os.path.join(standby.dir, "gate")
    words = in_place(lab, f"exec >/dev/null 2>&1; touch {gate}.waits; until test -e {gate}; do sleep 0.1; done; " + RESTORE)
    command = threading.Thread(target=clone, args=(standby, *words), kwargs={"check": False})
    command.start()
    wait_for(lambda: os.path.exists(gate + ".waits"), 30, "the command runs")
    standby.stop_daemon(signal.SIGKILL)
    command.join()
    told = len(standby.log_text())
    lab.start_daemon(standby)
    wait_for(lambda: "resuming" in standby.log_text()[told:], 30, "an attempt to resume")
    settings.write_file(gate, "")
    assert_repaired(lab, standby)


def test_data_that_an_operator_has_put_there_is_not_destroyed_by_resuming(lab):
    _, standby = pair(lab)
    personalize(standby)
    words = in_place(lab, f"rm -rf %d/base; kill -9 {standby.daemon.pid}")
    clone(standby, *words, check=False)
    standby.daemon.wait(10)
    assert os.path.exists(marker(standby))
    standby.run("sh", "-c", f"mv {standby.data} {standby.data}.broken")
    standby.pg("initdb", "-D", standby.data, "--no-sync")
    lab.start_daemon(standby)
    wait_for(lambda: "repair.json" in standby.replctl("node", "rejoin", check=False).err, 30, "it is left to the operator")
    assert os.path.exists(os.path.join(standby.data, "base", "1"))
    standby.run("sh", "-c", f"rm -rf {standby.data}; mv {standby.data}.broken {standby.data}")
    wait_for(lambda: clone(standby, "--discard"), 60, "it is repaired")
    assert_repaired(lab, standby)


def test_a_linked_pg_wal_stays_on_its_disk(lab):
    _, standby = pair(lab)
    personalize(standby)
    link, disk = os.path.join(standby.data, "pg_wal"), os.path.join(standby.dir, "wal-disk")
    standby.stop_daemon()
    standby.stop_server()
    standby.run("sh", "-c", f"mv {link} {disk} && ln -s {disk} {link}")
    lab.start_daemon(standby)
    for words in (in_place(lab, "rm %d/pg_wal && " + RESTORE), ["--discard"]):
        pair(lab)
        clone(standby, *words)
        assert_repaired(lab, standby)
        assert os.path.realpath(link) == disk


def test_a_clone_can_be_limited_and_compressed(lab):
    _, standby = pair(lab)
    assert clone(standby, "--max-rate", "1kB", check=False).code == 1
    assert clone(standby, "--compress", "zip", check=False).code == 1
    megabytes = standby.value("select sum(pg_database_size(oid))::bigint from pg_database") / 2**20
    assert clone(standby, "--max-rate", "10MB").seconds > megabytes / 10 * 0.8
    pair(lab)
    # The limit applies to the compressed stream, a small fraction of these files.
    assert clone(standby, "--max-rate", "1MB", "--compress", "gzip:1").seconds < megabytes / 2
    pair(lab)


def test_lost_rows_are_saved_before_the_question(lab):
    primary, standby = pair(lab)
    primary.sql("create table orders (id int primary key)")
    primary.replctl("cluster", "settings", "rejoin", "follow")
    # Otherwise the row may reach the standby through the archive, just before the promotion.
    standby.sql("alter system set restore_command = 'false'")
    standby.sql("select pg_reload_conf()")
    loss = Loss(lab)
    loss.old.sql("insert into orders values (7)")
    loss.fail_over()
    standby.sql("alter system reset restore_command")
    standby.sql("select pg_reload_conf()")
    lab.network.heal()
    wait_for(lambda: "--allow rewind" in loss.old.replctl("cluster", "explain", check=False).out, 40, "explain advises a rewind")
    wait_for(lambda: clone(loss.old, "--discard", "--dry-run", check=False).code == 0, 20, "it has heard that the primary is healthy")
    personalize(loss.old)
    typist, terminal = pty.openpty()
    os.write(typist, b"no\n")
    words = loss.old.words([loss.old.binary("replctl"), "--config", loss.old.config, "standby", "clone", "--discard"])
    assert subprocess.run(words, stdin=terminal, stderr=terminal, timeout=120, check=False).returncode == 2
    incident = loss.incident()
    assert incident["id"] in os.read(typist, 65536).decode()
    os.close(typist)
    os.close(terminal)
    clone(loss.old, "--discard")
    loss.new.replctl("cluster", "settings", "rejoin", "rewind")
    assert_repaired(lab, loss.old)
    loss.apply(loss.script())
    assert loss.new.sql("select id from orders") == [(7,)]


def test_a_rewind_takes_missing_wal_from_the_archive(lab):
    pair(lab)[1].replctl("standby", "switchover")  # the number of a later timeline proves nothing by itself
    primary, standby = pair(lab)
    primary.sql("checkpoint")
    for _ in range(4):
        primary.sql("insert into kept values (1)")
        restorable.archive_everything(primary)
    standby.sql("alter system set restore_command = 'false'")
    standby.sql("select pg_reload_conf()")
    loss = Loss(lab)
    primary.sql("create table alone (n int)")
    restorable.archive_everything(primary)
    primary.sql("checkpoint")
    needed = primary.value("select redo_wal_file from pg_control_checkpoint()")
    primary.power_off()
    loss.fail_over()
    # As after checkpoints beyond max_slot_wal_keep_size, on both sides of the fork.
    standby.sql("alter system reset restore_command")
    standby.sql("select pg_reload_conf()")
    standby.sql("checkpoint")
    fork = standby.value("select pg_walfile_name(pg_last_wal_replay_lsn())")
    for host, first in ((primary, needed), (standby, fork)):
        for name in os.listdir(os.path.join(host.data, "pg_wal")):
            if len(name) == 24 and name[8:] < first[8:]:
                os.unlink(os.path.join(host.data, "pg_wal", name))
    lab.network.heal()
    copies = glob.glob(primary.data + ".repld-old-*")
    lab.start_daemon(primary)
    assert lab.wait_healthy(90) is standby
    wait_for(lambda: primary.value("select to_regclass('alone') is null"), 20, "it is rewound")
    assert glob.glob(primary.data + ".repld-old-*") == copies


def test_data_from_before_a_restore_needs_its_own_consent(new_lab):
    lab = restorable.build(new_lab("point"))
    primary, standby = pair(lab)
    primary.replctl("cluster", "settings", "rejoin", "follow")
    moment = restorable.mistake(primary)
    wait_for(lambda: standby.value("select count(*) from later") == 1000, 20, "the standby has the later rows")
    primary.replctl("cluster", "restore", "--to", moment, "--yes", limit=240, check=False)
    restorable.has_data(lab, restored=True)
    wait_for(lambda: "--accept-data-loss" in clone(standby, "--discard", check=False).out, 30, "it asks for consent")
    assert standby.value("select count(*) from later") == 1000
    standby.replctl("node", "drain", standby.name)
    standby.replctl("node", "service", "--action", "stop")
    assert "--accept-data-loss" in clone(standby, "--discard", check=False).out
    standby.replctl("node", "undrain", standby.name, check=False)
    clone(standby, "--discard", "--accept-data-loss")
    lab.wait_healthy(60)


@pytest.mark.parametrize("restarted", [False, True])
def test_a_node_votes_during_a_long_repair(new_lab, restarted):
    lab = new_lab()
    lab.build(data=3, witness=False, settings_=SETTINGS, options=restorable.options(lab))
    restorable.back_up(lab, "first")
    slow, gate = lab["n3"], os.path.join(folder(lab, "gate"), "open")
    words = in_place(lab, f"touch {gate}.waits; until test -e {gate}; do sleep 0.1; done; " + RESTORE)
    command = threading.Thread(target=clone, args=(slow, *words), kwargs={"check": False})
    command.start()
    wait_for(lambda: os.path.exists(gate + ".waits"), 30, "the command runs")
    if restarted:
        slow.power_off()
        os.unlink(gate + ".waits")
        lab.start_daemon(slow)
        wait_for(lambda: os.path.exists(gate + ".waits"), 30, "the command runs again")
    wait_for(lambda: lab.glance(lab["n2"])["synchronous"]["standbys"] == ["n2"], 30, "n2 has the commits that n3 has given up")
    lab["n1"].power_off()
    wait_for(lambda: lab.primaries([lab["n2"]]), 30, "a failover")
    settings.write_file(gate, "")
    command.join()
    lab.wait_healthy(90, members=[lab["n2"], slow])


@pytest.mark.skipif(not shutil.which("pgbackrest"), reason="pgBackRest is not installed")
def test_pgbackrest_repairs_a_tablespace_and_keeps_the_other_files(new_lab):
    lab = new_lab()
    tool = backups.pgbackrest_cluster(lab, SETTINGS)
    primary, standby = pair(lab)
    theirs, ours = folder(lab, "space1"), folder(lab, "space2")
    # On one machine the standby cannot replay the creation: its location is taken.
    standby.stop_daemon()
    standby.stop_server()
    primary.sql(f"create tablespace fast location '{theirs}'", deadline=30)
    for table in ("whole", "damaged"):
        primary.sql(f"create table {table} tablespace fast as select generate_series(1, 10000) n")
    standby.wipe_data()
    lab.start_daemon(standby)
    clone(standby, "--tablespace-mapping", f"{theirs}={ours}")
    primary.run(*tool(primary), "backup", limit=120)
    command = " ".join(tool(standby)) + f" --pg1-path=%d --tablespace-map=fast={ours} --delta restore"
    clone(standby, "--in-place", "--command", command)
    whole, damaged = (os.path.join(standby.data, primary.value("select pg_relation_filepath(%s)", [table]))
                      for table in ("whole", "damaged"))
    inode = os.stat(whole).st_ino
    os.truncate(damaged, 0)
    pair(lab)
    clone(standby, "--in-place", "--command", command)
    assert standby.value("select count(*) from damaged") == 10000 and os.stat(whole).st_ino == inode
    pair(lab)
    tar = folder(lab, "tar")
    primary.pg("pg_basebackup", "-d", primary.dsn, "-D", tar, "-Ft", "-c", "fast", "-X", "none", "--no-sync")
    clone(standby, "--in-place", "--command", f"rm -r %d/* {ours}/* && tar -xf {tar}/base.tar -C %d && tar -xf {tar}/[0-9]*.tar -C {ours}"
          f" && sed -i 's|{theirs}|{ours}|' %d/tablespace_map")
    assert standby.value("select count(*) from whole") == 10000
    pair(lab)
    incomplete = standby.replctl("standby", "clone", "--yes", "--in-place", "--command", f"{command} && rm -r {ours}/PG_*", check=False, limit=180)
    assert incomplete.code == 6 and ours in incomplete.err and not standby.postmaster()
    clone(standby, "--discard")
    assert standby.value("select count(*) from whole") == 10000
    assert [name[:3] for name in os.listdir(ours)] == ["PG_"]
