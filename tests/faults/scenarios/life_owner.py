"""Ordinary life: the arrangements of a server's owner stay as they were when repld copies, rewinds or moves that server.
These are played in the default mode only: the rule for commits has no part in them."""
import os
import shutil
import subprocess

from lab import sandbox, settings
from lab.lab import copy_key

from faults.catalogue import DEFAULT_MODE, scenario
from faults.scenarios.space import small_wal_disk
from faults.trial import CONFIGURATION, set_values

MEGABYTE = 1 << 20


def rewind(trial):
    """The primary is cut off while clients write to it, so that it has to be rewound."""
    old = trial.old
    trial.cut(old)
    trial.await_successor()
    trial.stand_still(1)
    trial.heal()
    trial.whole()
    trial.must_tell("rewound to", old)


def write_wal(host, megabytes):
    for _ in range(megabytes // 10):
        host.sql("create table lab_bulk as select repeat(md5(i::text), 30) from generate_series(1, 10000) i", deadline=60)
        host.sql("drop table lab_bulk")


@scenario("L.B3", modes=DEFAULT_MODE, failover="yes", fresh=True)
def wal_has_a_disk_of_its_own(trial):
    """pg_wal of the primary has a disk of its own when the host is cut off: it is there still after the rewind."""
    host = trial.standbys[0]
    small_wal_disk(trial, host)
    host.replctl("standby", "switchover", limit=60)
    trial.restart_clock()
    link = os.path.join(host.data, "pg_wal")
    place, disk = os.readlink(link), os.stat(link).st_dev
    rewind(trial)
    trial.check(os.path.islink(link) and os.readlink(link) == place and os.stat(link).st_dev == disk,
                f"pg_wal is a link to {place} still")


@scenario("L.B4", modes=DEFAULT_MODE, fresh=True)
def joins_in_a_mount_point(trial):
    """A host joins whose data directory is a mount point that its group may read, with pg_wal elsewhere: all of it stays."""
    host = trial.lab.add("n4", 4)
    owner = os.stat(host.run_dir)
    os.mkdir(host.data)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size=1g,mode=0750,uid={owner.st_uid},gid={owner.st_gid}", "tmpfs",
                    host.data], check=True, timeout=20)
    wal = os.path.join(host.dir, "wal")
    host.pg("initdb", "-D", host.data, "-U", "postgres", "-A", "trust", "--no-sync", "--allow-group-access", "-X", wal)
    settings.write_postgres(host)
    found = os.path.join(host.data, "lost+found")   # initdb refuses a folder that has it
    os.mkdir(found, 0o700)
    sandbox.give(found)
    inode = os.stat(found).st_ino
    copy_key(trial.old, host)
    trial.lab.start_daemon(host)
    joined = trial.lab.join(host, trial.old, token=False, replace=True, check=False)
    trial.check(joined.code == 0, f"`node join` ends with {joined.code}: {joined.err.strip()[-300:]}")
    trial.whole()
    trial.check(os.path.ismount(host.data), "its data directory is the mount point still")
    mode = os.stat(host.data).st_mode & 0o777
    trial.check(mode == 0o750, f"its mode is {mode:o}, it was 750")
    trial.check(os.stat(found).st_ino == inode, "lost+found is there still")
    trial.check(os.readlink(os.path.join(host.data, "pg_wal")) == wal, f"pg_wal is a link to {wal} still")


@scenario("L.B6", modes=DEFAULT_MODE, failover="yes", fresh=True)
def configuration_is_elsewhere(trial):
    """The primary's configuration lies outside of its data directory, as on Debian: it is back after a rewind and a clone."""
    host = trial.old
    place = os.path.join(host.dir, "etc")
    os.mkdir(place)
    sandbox.give(place)
    conf, hba = (os.path.join(place, name) for name in CONFIGURATION)
    for name in CONFIGURATION:
        shutil.copy(os.path.join(host.data, name), place)
        sandbox.give(os.path.join(place, name))
    with open(conf, "a", encoding="utf-8") as file:
        file.write(f"hba_file = '{hba}'\n")
    host.replctl("cluster", "pause", "--reason", "its configuration moves")
    host.pg("pg_ctl", "restart", "-D", host.data, "-w", "-s", "-m", "fast", "-l", os.path.join(host.dir, "log", "start.log"),
            "-o", f"-c config_file={conf}")
    for name in CONFIGURATION:
        os.unlink(os.path.join(host.data, name))
    trial.owner_changed_files(host)
    trial.resume()
    rewind(trial)
    trial.check(host.value("show config_file") == conf, f"after a rewind it has {host.value('show config_file')}")
    host.replctl("standby", "clone", "--yes", limit=120)
    trial.whole()
    trial.check(host.value("show config_file") == conf, f"after a clone it has {host.value('show config_file')}")


@scenario("L.B7", topology="trio", modes=DEFAULT_MODE, failover="yes", fresh=True)
def standbys_keep_their_timeline(trial):
    """A restore has left recovery_target_timeline = current on all servers when the primary dies: the others follow the next."""
    trial.restart_servers({"recovery_target_timeline": "current"})
    kept = [host.value("show recovery_target_timeline") for host in trial.standbys]
    trial.check(kept == ["current", "current"], f"the standbys have {kept}")
    trial.kill_postmaster(trial.old)
    new = trial.await_successor()
    trial.whole()
    trial.must_tell("recovery_target_timeline keeps", *(host for host in trial.standbys if host is not new))


@scenario("L.B8", modes=DEFAULT_MODE, fresh=True)
def settings_of_another_role(trial):
    """hot_standby is off on the primary, full_page_writes on the standby: `doctor`, a dry run and a join know it beforehand."""
    old, standby = trial.old, trial.standbys[0]
    set_values(old, {"hot_standby": "off"})
    set_values(standby, {"full_page_writes": "off"})
    wrong = ((old, "hot_standby is off"), (standby, "full_page_writes is off"))

    def findings():
        rows = old.replctl("doctor", form="json", check=False).json["findings"]
        return all(any(row["node"] == host.node_name and text in row["finding"] for row in rows) for host, text in wrong)
    trial.wait(findings, 20, "`doctor` names both")
    told = standby.replctl("standby", "switchover", "--dry-run", check=False)
    for host, text in wrong:
        trial.check(f'on "{host.node_name}" {text}' in told.out + told.err, f"the dry run of a switchover says: {text}", "I7")
    trial.check(told.code == 2, f"it ends with {told.code}")
    host = trial.lab.add("n4", 4)
    copy_key(old, host)
    trial.lab.start_daemon(host)
    refused = trial.lab.join(host, old, token=False, check=False)
    trial.check(refused.code == 2 and "hot_standby is off" in refused.err,
                f"`node join` ends with {refused.code}: {refused.err.strip()[:300]}", "I7")
    trial.check(not os.path.exists(host.data), "nothing was copied", "I6")
    host.close()
    trial.lab.hosts.pop(host.name)
    set_values(old, {"hot_standby": None})
    set_values(standby, {"full_page_writes": None})


@scenario("L.B9", modes=DEFAULT_MODE, fresh=True)
def slot_has_lost_its_wal(trial):
    """max_slot_wal_keep_size takes the WAL of a standby that is away: its slot is made anew, and it is cloned through that."""
    old, standby = trial.old, trial.standbys[0]
    old.replctl("cluster", "settings", "rejoin", "clone")
    set_values(old, {"max_slot_wal_keep_size": "16MB"})
    slot = f"repld_{standby.node_id}"
    trial.power_off(standby)
    write_wal(old, 60)
    old.sql("checkpoint", deadline=60)
    trial.wait(lambda: trial.told(f'recreated slot "{slot}" because it had lost its WAL', [old]), 30, "the loss is told")
    trial.wait(lambda: old.value("select wal_status from pg_replication_slots where slot_name = %s", (slot,)) != "lost", 20,
               "the slot is made anew")
    trial.power_on(standby)
    trial.whole()
    trial.must_tell("was re-cloned", standby)
    trial.check(standby.value("select slot_name from pg_stat_wal_receiver") == slot, f"it streams through {slot}")


@scenario("L.B10", modes=DEFAULT_MODE, fresh=True)
def slot_of_another_tool_fills_the_disk(trial):
    """The standby keeps WAL for a slot that nobody reads until its disk is nearly full: the slot gives way, and it is told."""
    standby = trial.standbys[0]
    trial.old.replctl("cluster", "settings", "slot_retention", "64MB")
    disk = small_wal_disk(trial, standby, room=400 * MEGABYTE)
    standby.sql("select pg_create_physical_replication_slot('barman', true)")
    place = "select restart_lsn from pg_replication_slots where slot_name = 'barman'"
    left_at = standby.value(place)
    write_wal(trial.old, 100)
    trial.wait(lambda: standby.value("select pg_last_wal_replay_lsn() - %s::pg_lsn > %s", (left_at, 80 * MEGABYTE)), 30,
               "the standby has the WAL")
    trial.check(standby.value(place) == left_at, "the slot keeps it while there is room")
    number = trial.fault(standby, "pg_wal is nearly full", lasting=True)
    space = os.statvfs(disk)
    with open(os.path.join(disk, "filler"), "wb") as file:
        os.posix_fallocate(file.fileno(), 0, (space.f_bavail - space.f_blocks * 8 // 100) * space.f_frsize)
    trial.wait(lambda: standby.value(place) != left_at, 30, "the slot gives way")
    trial.must_tell('advanced inactive slot "barman" and released .* of WAL', standby)
    os.unlink(os.path.join(disk, "filler"))
    trial.end(number)
    trial.check(standby.value("select wal_status from pg_replication_slots where slot_name = 'barman'") == "reserved",
                "the slot itself stays")
