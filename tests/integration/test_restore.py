"""A primary that is restored to a point in time: its history wins, and the old one never comes back (docs/restore.md)."""
import os
import shutil

import pytest

from conftest import SETTINGS, needs_product
from hosts import copy_whole
from restorable import archive_everything
from lab import sandbox, settings
from lab.lab import holds_for, wait_for


@pytest.fixture
def archived(new_lab):
    """n1, n2 and a witness; both servers archive into one folder."""
    needs_product()
    lab = new_lab("restore")
    lab.archive = os.path.join(lab.dir, "archive")
    os.mkdir(lab.archive)
    sandbox.give(lab.archive)
    command = f"'test -f {lab.archive}/%f || ({copy_whole(lab.archive)})'"
    lab.build(data=2, settings_=SETTINGS, options={"postgres": {"archive_mode": "on", "archive_command": command}})
    return lab


def restore(lab, host, backup, target):
    """As a backup tool does it."""
    host.run("rm", "-rf", host.data)
    host.run("cp", "-a", backup, host.data)
    with open(os.path.join(host.data, "postgresql.auto.conf"), "a", encoding="utf-8") as file:
        file.write(f"restore_command = 'cp {lab.archive}/%f %p'\nrecovery_target_name = '{target}'\n")
    host.run("touch", os.path.join(host.data, "recovery.signal"))


def test_restored_history_wins(archived):
    primary, standby = archived["n1"], archived["n2"]
    backup = os.path.join(primary.dir, "backup")
    primary.pg("pg_basebackup", "-D", backup, "-d", primary.local_dsn, "-c", "fast", "-X", "none")
    primary.sql("create table kept as select 1 as n")
    primary.sql("select pg_create_restore_point('before')")
    primary.sql("create table mistake as select generate_series(1, 1000) as n")
    archive_everything(primary)
    primary.replctl("cluster", "pause", "--reason", "restore")
    primary.replctl("node", "service", "--action", "stop")
    restore(archived, primary, backup, "before")
    primary.replctl("node", "service", "--action", "start")
    wait_for(lambda: primary.value("select pg_is_wal_replay_paused()"), 30, "the recovery stands at its target")
    assert primary.value("select count(*) from kept") == 1
    holds_for(7, lambda: "recovery target" not in [each["check"] for each in archived.glance(primary)["warnings"]], "the target is no fault")
    early = primary.replctl("cluster", "resume", check=False)
    assert early.code == 2 and "still in recovery" in early.err, early
    primary.sql("select pg_wal_replay_resume()")
    wait_for(lambda: not primary.value("select pg_is_in_recovery()"), 20, "the recovery ends")
    primary.replctl("cluster", "resume")

    # Nothing is given up by itself, and the price is named.
    told = wait_for(lambda: "was restored to" in (out := standby.replctl("node", "rejoin", "--dry-run", check=False).err) and out,
                    20, "the standby knows of it")
    assert "cloned" in told, told
    primary.power_off()
    wait_for(lambda: archived.show(standby)["leader"] is None, 20, "the lease is over")
    wait_for(lambda: "has diverged from the cluster" in standby.replctl("cluster", "explain", check=False).out, 20,
             "it says why it is not elected")
    assert standby.value("select pg_is_in_recovery()") and standby.value("select count(*) from mistake") == 1000
    archived.start_daemon(primary)
    wait_for(lambda: archived.show(standby)["leader"] == "n1" and archived.primary() is primary, 30, "the restored one leads")

    standby.replctl("standby", "clone", "--yes", limit=120)
    archived.wait_healthy(60)
    standby.replctl("standby", "switchover", limit=60)
    assert archived.wait_healthy(60) is standby
    assert standby.sql("select to_regclass('kept') is null, to_regclass('mistake') is null") == [(False, True)]


def test_restore_to_a_moment_before_a_switchover(archived):
    """Along the newest timeline, as PostgreSQL does it by default: its history file then goes back."""
    primary, standby = archived["n1"], archived["n2"]
    backup = os.path.join(primary.dir, "backup")
    primary.pg("pg_basebackup", "-D", backup, "-d", primary.local_dsn, "-c", "fast", "-X", "none")
    primary.sql("create table kept as select 1 as n")
    primary.sql("select pg_create_restore_point('before')")
    for next_one in (standby, primary):
        next_one.replctl("standby", "switchover", limit=60)
        archived.wait_healthy(60)
    archive_everything(primary)
    primary.replctl("cluster", "pause", "--reason", "restore")
    primary.replctl("node", "service", "--action", "stop")
    restore(archived, primary, backup, "before")
    primary.replctl("node", "service", "--action", "start")
    wait_for(lambda: primary.value("select pg_is_wal_replay_paused()"), 30, "the recovery stands at its target")
    primary.sql("select pg_wal_replay_resume()")
    wait_for(lambda: not primary.value("select pg_is_in_recovery()"), 20, "the recovery ends")
    primary.replctl("cluster", "resume")
    standby.replctl("standby", "clone", "--yes", limit=120)
    archived.wait_healthy(60)
    standby.replctl("standby", "switchover", limit=60)
    assert archived.wait_healthy(60) is standby
    assert standby.value("select count(*) from kept") == 1


def test_restore_on_a_new_machine(archived):
    """The old hosts are lost. Later a standby of theirs, which has more than the restored primary, joins that one."""
    primary, standby, witness = archived["n1"], archived["n2"], archived["w"]
    backup = os.path.join(archived.dir, "backup")
    primary.pg("pg_basebackup", "-D", backup, "-d", primary.local_dsn, "-c", "fast", "-X", "none")
    primary.sql("create table kept as select 1 as n")
    primary.sql("select pg_create_restore_point('before')")
    primary.sql("create table mistake as select generate_series(1, 1000) as n")
    archive_everything(primary)
    wait_for(lambda: standby.value("select count(*) from mistake") == 1000, 20, "the standby has later data")
    # Its control file is behind its WAL then.
    for host in (primary, standby, witness):
        host.power_off()

    new = archived.add("n3", 3)
    restore(archived, new, backup, "before")
    settings.write_postgres(new)
    with open(os.path.join(new.data, "postgresql.auto.conf"), "a", encoding="utf-8") as file:
        file.write("recovery_target_action = 'promote'\n")
    os.unlink(os.path.join(new.data, "repld.member"))
    new.start_server()
    wait_for(lambda: not new.value("select pg_is_in_recovery()"), 30, "the recovery ends")
    archived.start_daemon(new)
    archived.create("n3", **SETTINGS)

    # It forgets its cluster, as docs/restore.md says.
    os.unlink(standby.key_file)
    shutil.rmtree(os.path.join(standby.dir, "state"))
    os.mkdir(os.path.join(standby.dir, "state"), 0o700)
    sandbox.give(os.path.join(standby.dir, "state"))
    archived.start_daemon(standby)
    refused = archived.join(standby, new, check=False)
    assert refused.code == 2 and "--replace" in refused.err, refused
    archived.join(standby, new, replace=True)
    archived.wait_healthy(60, members=[new, standby])
    assert standby.sql("select to_regclass('kept') is null, to_regclass('mistake') is null") == [(False, True)]
