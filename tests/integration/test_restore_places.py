"""`cluster restore` where data have places of their own, and with pgBackRest and Barman."""
import concurrent.futures
import os
import shutil
import time

import pytest

from archived import has_segment
from restorable import back_up, has_data, mistake, note_of, options, side_query
from conftest import SETTINGS, needs_product
from hosts import copy_whole, folder
from lab import sandbox
from lab.lab import wait_for
from lab.overlay import memory, run


def test_a_mount_point_and_wal_on_its_own_disk(new_lab):
    """Both stay where they are. The old contents are set aside on the same disks."""
    needs_product()
    if sandbox.mode() == "loopback":
        pytest.skip("this machine allows no mounts")
    lab = new_lab("point")
    how = options(lab)
    primary, standby = lab.add("n1", 1, **how), lab.add("n2", 2, **how)
    lab.add("w", 9, role="witness")
    with memory(primary.data), memory(os.path.join(lab.dir, "disk")) as disk:
        for place in (primary.data, disk):
            os.chmod(place, 0o700)
            sandbox.give(place)
        lab.start(SETTINGS)
        primary.replctl("cluster", "pause", "--reason", "a disk for pg_wal")
        primary.replctl("node", "service", "--action", "stop")
        primary.run("mv", f"{primary.data}/pg_wal", f"{disk}/wal")
        primary.run("ln", "-s", f"{disk}/wal", f"{primary.data}/pg_wal")
        primary.replctl("node", "service", "--action", "start")
        primary.replctl("cluster", "resume")
        lab.wait_healthy(60)
        back_up(lab, "first")

        moment = mistake(primary)
        wait_for(lambda: standby.value("select count(*) from later") == 1000, 20, "the standby has later data")
        done = primary.replctl("cluster", "restore", "--to", moment, "--yes", limit=240, form="json").json
        has_data(lab, restored=True)
        assert os.path.ismount(primary.data) and os.readlink(f"{primary.data}/pg_wal") == f"{disk}/wal"
        assert os.path.dirname(done["old_data"]) == primary.data
        assert os.readlink(os.path.join(done["old_data"], "pg_wal")) == f"{disk}/wal.repld-old-1"
        assert os.listdir(f"{disk}/wal.repld-old-1")
        lab.wait_healthy(120)
        wait_for(lambda: note_of(primary) is None, 30, "nothing of the restore is left")
        assert not [name for name in os.listdir(primary.data) + os.listdir(disk) if "repld-restore" in name]
        # The next one that leads has the restored history, too.
        standby.replctl("standby", "switchover", limit=60)
        lab.wait_healthy(60)
        has_data(lab, restored=True)


def test_a_restore_does_not_fill_the_disk_of_the_primary(new_lab):
    if sandbox.mode() == "loopback":
        pytest.skip("this machine allows no mounts")
    lab = new_lab("point")
    how = options(lab)
    how["backup"]["restore"] = "cp -a %b/. %d; for i in $(seq 200); do head -c 5M /dev/zero >> %d/more; sleep 0.02; done"
    primary = lab.add("n1", 1, **how)
    with memory(primary.data):
        run("mount", "-o", "remount,size=600m", primary.data)
        os.chmod(primary.data, 0o700)
        sandbox.give(primary.data)
        lab.start(SETTINGS)
        back_up(lab, "first")
        moment = mistake(primary)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            command = pool.submit(primary.replctl, "cluster", "restore", "--inspect", "--to", moment, check=False, limit=120)
            while not command.done():
                assert shutil.disk_usage(primary.data).free > 16 << 20
                primary.sql("insert into later values (0)")
        assert command.result().code == 2 and note_of(primary) is None, command.result()
        # The kernel frees a removed file when the killed writer has closed it.
        wait_for(lambda: shutil.disk_usage(primary.data).free > 300 << 20, 10, "the space is free again")


# ---- tools ---------------------------------------------------------------------------------------------

def test_pgbackrest_with_a_tablespace(new_lab):
    needs_product()
    if shutil.which("pgbackrest") is None:
        pytest.skip("pgbackrest is not installed")
    lab = new_lab("point")
    repository = folder(lab, "repository")
    config = os.path.join(lab.dir, "pgbackrest.conf")
    lab.build(data=1, witness=False, settings_=SETTINGS, options={
        "postgres": {"archive_mode": "on",
                     "archive_command": f"'pgbackrest --config={config} --stanza=main archive-push %p'"},
        "backup": {"tool": "pgbackrest", "options": f"--config={config}"}})
    primary = lab["n1"]
    with open(config, "w", encoding="utf-8") as file:
        file.write(f"[global]\nrepo1-path={repository}\nlog-level-file=off\nlock-path={lab.dir}/n1/lock\nstart-fast=y\n"
                   f"[main]\npg1-path={primary.data}\npg1-socket-path={primary.run_dir}\npg1-port={primary.port}\n"
                   "pg1-user=postgres\n")
    slow = folder(lab, "slow")
    primary.sql(f"create tablespace slow location '{slow}'")
    primary.sql("create table kept tablespace slow as select generate_series(1, 500) as n")
    tool = ["pgbackrest", f"--config={config}", "--stanza=main"]
    made = primary.run(*tool, "stanza-create", check=False)
    if "VersionNotSupportedError" in made.err + made.out:
        pytest.skip("this pgBackRest does not know this version of PostgreSQL")
    primary.run(*tool, "--type=full", "backup", limit=180)
    time.sleep(1.1)
    moment = primary.value("select clock_timestamp()::text")
    primary.sql("delete from kept")
    shown = primary.replctl("cluster", "restore", "--inspect", "--to", moment, limit=180, form="json").json
    assert side_query(primary, shown, "select count(*) from kept").out == "500\n"
    assert primary.value("select count(*) from kept") == 0
    primary.replctl("cluster", "restore", "--inspect", "--end")
    assert primary.value("select count(*) from kept") == 0 and len(os.listdir(slow)) == 1

    # In place: the old files are set aside on the same disk.
    primary.replctl("cluster", "restore", "--to", moment, "--yes", limit=180)
    lab.wait_healthy(60)
    assert primary.value("select count(*) from kept") == 500
    assert primary.value("select pg_tablespace_location(oid) from pg_tablespace where spcname = 'slow'") == slow
    wait_for(lambda: note_of(primary) is None, 30, "nothing of the restore is left")
    assert sorted(name.split("_")[0] for name in os.listdir(slow)) == ["PG", "repld-old-1.DS"]


def test_barman(new_lab):
    needs_product()
    if shutil.which("barman") is None:
        pytest.skip("barman is not installed")
    lab = new_lab("point")
    home = folder(lab, "barman")
    folder(lab, "barman/main")
    incoming, config = folder(lab, "barman/main/incoming"), os.path.join(lab.dir, "barman.conf")
    lab.build(data=1, witness=False, settings_=SETTINGS, options={
        "postgres": {"archive_mode": "on", "archive_command": f"'test ! -f {incoming}/%f && {copy_whole(incoming)}'"},
        "backup": {"tool": "barman", "options": f"-c {config}"}})
    primary = lab["n1"]
    dsn = f"host={primary.run_dir} port={primary.port} user=postgres dbname=postgres"
    with open(config, "w", encoding="utf-8") as file:
        file.write(f"[barman]\nbarman_home = {home}\nbarman_user = {primary.run('id', '-un').out.strip()}\n"
                   f"log_file = {home}/log\n[main]\ndescription = main\nconninfo = {dsn}\nstreaming_conninfo = {dsn}\n"
                   f"backup_method = postgres\narchiver = on\npath_prefix = {lab.bin_dir}\n")

    def barman(*command):
        return primary.run("barman", "-c", config, *command, limit=240, check=command[0] != "check").out

    barman("check", "main")
    segment = primary.switch_wal()
    wait_for(lambda: has_segment(incoming, segment), 60, "WAL is archived")
    barman("archive-wal", "main")
    print(barman("check", "main"))
    barman("backup", "--wait", "main")
    time.sleep(1.1)
    position = primary.value("select pg_current_wal_lsn()::text")
    moment = mistake(primary)
    for to in (position, moment):
        plan = primary.replctl("cluster", "restore", "--to", to, "--dry-run", limit=120, form="json").json
        assert plan["backup"] in barman("list-backups", "--minimal", "main"), plan
    primary.replctl("cluster", "restore", "--to", moment, "--yes", limit=240)
    lab.wait_healthy(60)
    has_data(lab, restored=True)
