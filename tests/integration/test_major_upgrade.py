"""The cluster goes on with a later major version of PostgreSQL, and with the old one where a step fails."""
import glob
import json
import os
import signal
import time

import pytest

from conftest import LEASE, PATIENT, SETTINGS, needs_product
from lab import settings
from lab.lab import holds_for, wait_for
from upgraded import Cluster, begin_upgrade, programs_of, refuses_columns


def test_upgrade(new_lab):
    """15 to 17: told before, carried out, followed by the standby; then a switchover and a failover on the new data."""
    cluster = Cluster(new_lab, postgres={"old_snapshot_threshold": "1h"}, settings=PATIENT)
    lab, primary, standby = cluster.lab, cluster.primary, cluster.standby
    primary.sql("create extension pg_stat_statements")
    primary.sql('create database "Shop=1"')
    primary.sql('create table "Orders" (n int) partition by list (n); create table rest partition of "Orders" default; '
                'insert into "Orders" values (1)', database="'Shop=1'")
    told = cluster.upgrade("--dry-run")
    assert "old_snapshot_threshold" in told.out and "pg_upgrade --check passed" in told.out, told
    assert "pg_stat_statements (1.11)" in told.out and "repld_rewind" not in told.out, told
    assert not os.path.exists(primary.data + ".repld-upgrade") and lab.wait_healthy() is primary

    with lab.writers() as record:
        wait_for(lambda: record.acknowledged("n1")[-10:-9], 20, "writes")
        done = cluster.upgrade()
        assert "upgraded to PostgreSQL 17" in done.out, done
        moment = time.monotonic_ns()
        wait_for(lambda: record.first("n1", after=moment), 20, "writes to the new server")
        assert cluster.serves(17) is primary
    assert not record.lost(primary)
    assert primary.value("select count(*) from pg_stats where tablename = 'kept'") == 1
    assert primary.value("select count(*) from pg_stats where tablename = 'Orders'", database="'Shop=1'") == 1
    cluster.leaves_nothing()
    assert os.path.exists(os.path.join(primary.data + ".repld-old-pg15", "global", "pg_control.old"))

    # Daemons that start again find the right programs, also with an old repld.yaml.
    for host in (standby, primary):
        host.stop_daemon()
        lab.start_daemon(host)
    lab.wait_healthy()
    standby.replctl("node", "service", "--action", "restart", limit=120)
    lab.wait_healthy()
    standby.replctl("standby", "switchover", limit=60)
    assert cluster.serves(17) is standby
    standby.power_off()
    wait_for(lambda: lab.primary() is primary, 30, "a failover")
    lab.start_daemon(standby)
    cluster.serves(17)


def test_measured_on_a_copy(new_lab):
    """--measure tries it beside the standby. Nothing is left, also where it is called off or the daemon dies."""
    cluster = Cluster(new_lab)
    lab, primary, standby = cluster.lab, cluster.primary, cluster.standby
    trial = standby.data + ".repld-trial"

    def begin():
        command = begin_upgrade(primary, cluster.to, cluster.bin, "--dry-run", "--measure")
        wait_for(lambda: os.path.exists(os.path.join(trial, "old", "PG_VERSION")), 90, "the standby is copied")
        return command

    told = cluster.upgrade("--dry-run", "--measure", "--format", "json", host=primary)
    measured = json.loads(told.out)["measured"]
    assert measured["node"] == "n2" and measured["interrupted_ms"] >= measured["upgrade_ms"] > 0, told
    assert not os.path.exists(trial)

    command = begin()
    called_off = standby.replctl("cluster", "abort", limit=60)
    assert "cancelled the trial" in called_off.out, called_off
    assert command.wait(60) == 0
    assert not os.path.exists(trial)

    command = begin()
    standby.stop_daemon(signal.SIGKILL)
    command.wait(60)
    lab.start_daemon(standby)
    wait_for(lambda: not os.path.exists(trial), 60, "the copy is removed")
    assert not [name for name in os.listdir(standby.run_dir) if "50433" in name]
    assert cluster.serves(15) is primary
    cluster.leaves_nothing()


def test_what_stands_in_the_way(new_lab):
    """Each finding with a remedy, and nothing changed."""
    cluster = Cluster(new_lab, postgres={"wal_level": "logical"})
    primary = cluster.primary
    primary.sql("select pg_create_logical_replication_slot('feed', 'pgoutput')")
    told = cluster.upgrade(check=False)
    assert told.code == 2 and "feed" in told.out and "HINT" in told.err, told
    primary.sql("select pg_drop_replication_slot('feed')")
    os.chmod(primary.data, 0o2770)
    unstartable = cluster.upgrade("--dry-run", check=False)
    assert unstartable.code == 2 and "2770" in unstartable.out, unstartable
    restart = primary.replctl("cluster", "restart", "--dry-run", check=False)
    assert restart.code == 2 and "2770" in restart.out + restart.err, restart
    os.chmod(primary.data, 0o700)
    missing = primary.replctl("cluster", "upgrade", "--to", "16", check=False)
    assert missing.code == 2 and "could not find the binaries of PostgreSQL 16" in missing.out, missing
    earlier = primary.replctl("cluster", "upgrade", "--to", "14", check=False)
    assert earlier.code == 2 and "must be later" in earlier.err, earlier
    cluster.leaves_nothing()
    assert cluster.serves(15) is primary


def test_an_undo_that_fails_is_shown_and_resumed(new_lab):
    cluster = Cluster(new_lab)
    primary = cluster.primary
    command = cluster.begin()
    pid = wait_for(cluster.pg_upgrade, 90, "pg_upgrade works")
    os.kill(pid, signal.SIGSTOP)
    (old,) = glob.glob(primary.data + ".repld-old-*")
    os.chmod(old, 0o770)
    os.kill(pid, signal.SIGKILL)
    assert command.wait(120) == 6
    wait_for(lambda: (primary.name, "upgrade") in [(each["node"], each["check"]) for each in cluster.lab.show(primary)["warnings"]], 30, "it is shown")
    os.chmod(primary.data, 0o700)
    primary.stop_daemon()
    cluster.lab.start_daemon(primary)
    assert cluster.serves(15) is primary


def test_a_step_that_fails_is_undone(new_lab):
    """pg_upgrade is killed while it works: the old data serve again, and the next attempt succeeds. Nobody can remove
    them meanwhile."""
    cluster = Cluster(new_lab)
    primary = cluster.primary
    command = cluster.begin()
    pid = wait_for(cluster.pg_upgrade, 90, "pg_upgrade works")
    os.kill(pid, signal.SIGSTOP)
    refused = primary.replctl("cluster", "upgrade", "--drop-old", "--yes", check=False)
    assert refused.code == 2 and "upgrade is in progress" in refused.err, refused
    os.kill(pid, signal.SIGKILL)
    assert command.wait(120) == 5
    assert cluster.serves(15) is primary
    cluster.leaves_nothing()
    assert not cluster.lab.show(primary)["paused"]
    cluster.upgrade()
    cluster.serves(17)


def test_a_person_calls_it_off(new_lab):
    """Until the new data have won one command brings the old server back; afterwards it is refused."""
    cluster = Cluster(new_lab)
    primary, standby = cluster.primary, cluster.standby
    command = cluster.begin()
    pid = wait_for(cluster.pg_upgrade, 90, "pg_upgrade works")
    os.kill(pid, signal.SIGSTOP)
    for host in (primary, standby):
        shown = host.replctl("cluster", "status", "--operation", form="json").json["operation"]
        assert [shown[key] for key in ("kind", "node", "phase", "step", "abortable")] == ["upgrade", "n1", "replacing", "pg_upgrade", True]
    os.kill(pid, signal.SIGCONT)
    cluster.wait_linking()
    told = standby.replctl("cluster", "abort", limit=90)
    assert "the old server is running" in told.out, told
    assert command.wait(30) == 5
    assert cluster.serves(15) is primary and not cluster.lab.show(primary)["paused"]
    cluster.leaves_nothing()
    assert "no operation" in standby.replctl("cluster", "abort").out


@pytest.mark.parametrize("moment", ["stopped", "linking", "serving"])
def test_the_daemon_dies(new_lab, moment):
    """At any moment: the next one ends the upgrade in one way or the other, never with both."""
    cluster = Cluster(new_lab)
    primary = cluster.primary
    journal = os.path.join(primary.dir, "state", "upgrade.json")

    def step():
        with open(journal, encoding="utf-8") as file:
            text = file.read()
        if moment == "stopped":
            return '"replacing"' in text
        return '"serving"' in text

    command = cluster.begin()
    if moment == "linking":
        cluster.wait_linking()
    else:
        wait_for(step, 90, f"the upgrade is {moment}")
    primary.stop_daemon(signal.SIGKILL)
    command.wait(30)
    cluster.lab.start_daemon(primary)
    cluster.serves(17 if moment == "serving" else 15)
    wait_for(lambda: not os.path.exists(journal), 60, "the journal is gone")
    cluster.leaves_nothing()


@pytest.mark.parametrize("dies, moment", [
    ("n1", "linking"),
    ("n1", "preparing"), ("n1", "serving"), ("n2", "linking"), ("n2", "following")])
def test_a_host_dies(new_lab, dies, moment):
    """The old cluster serves again, or the new one does: never both, and nothing acknowledged is lost."""
    cluster = Cluster(new_lab)
    lab, primary, host = cluster.lab, cluster.primary, cluster.lab[dies]
    journal = os.path.join(primary.dir, "state", "upgrade.json")

    def reached():
        if moment == "preparing":
            return os.path.exists(primary.data + ".repld-upgrade/PG_VERSION")
        if moment == "following":
            return "getting the upgraded data from" in host.log_text()
        with open(journal, encoding="utf-8") as file:
            return '"serving"' in file.read()

    with lab.writers() as record:
        wait_for(lambda: len(record.acknowledged("n1")) > 100, 20, "writes")
        command = cluster.begin()
        if moment == "linking":
            cluster.wait_linking()
        else:
            wait_for(reached, 120, f"the upgrade is {moment}")
        host.power_off()
        if host is primary:
            command.wait(30)
        else:
            assert command.wait(120) == 0
        time.sleep(2 * LEASE)   # in which another node may be elected, unless the cluster is paused
        lab.start_daemon(host)
        now = cluster.serves(15 if dies == "n1" and moment != "serving" else 17)
        assert now is primary or moment == "preparing"
        back = time.monotonic_ns()
        wait_for(lambda: record.first(now.name, after=back), 30, "writes go on")
    assert [reign.node for reign in record.reigns()] == (["n1"] if now is primary else ["n1", "n2"])
    assert not record.lost(now)
    wait_for(lambda: not os.path.exists(journal), 60, "the journal is gone")
    cluster.leaves_nothing()


def test_a_service_that_asks(new_lab):
    """It asks repld before each start, as systemd's drop-in does. A daemon that does not lead yet starts the old
    server."""
    cluster = Cluster(new_lab, start=False)
    lab, primary = cluster.lab, cluster.primary

    def start(folder):
        return (f"{lab.binary('replctl')} --config {primary.config} node start-check -D {primary.data} && "
                f"{folder}/pg_ctl start -D {primary.data} -w -s -l {primary.dir}/log/start.log")

    service = (f"  service: {{start: '{start(lab.bin_dir)}'}}\n"
               f"  upgrade: {{to: 17, data_directory: '{primary.data}', start: '{start(cluster.bin)}'}}\n")
    primary.options["yaml"] = settings.repld_text(primary).replace("postgres:\n", "postgres:\n" + service, 1)
    settings.write_repld(primary)
    lab.start(SETTINGS)
    cluster.fill()
    command = cluster.begin()
    cluster.wait_linking()
    primary.stop_daemon(signal.SIGKILL)
    command.wait(30)
    lab.start_daemon(primary)
    assert cluster.serves(15) is primary
    assert "being started by a major upgrade" in primary.log_text()
    wait_for(lambda: not os.path.exists(os.path.join(primary.dir, "state", "upgrade.json")), 10, "the undo has ended")
    cluster.leaves_nothing()


def test_a_journal_that_cannot_be_read(new_lab):
    """It alone says which data may serve: no server starts, people are told, and it is read again."""
    needs_product()
    lab = new_lab("journal")
    lab.build(data=2, witness=True, settings_=SETTINGS)
    host = lab["n2"]
    journal = os.path.join(host.dir, "state", "upgrade.json")
    host.power_off()
    settings.write_file(journal, "{")
    lab.start_daemon(host)
    wait_for(lambda: "not starting PostgreSQL because an upgrade" in host.log_text(), 20, "people are told")
    holds_for(2 * LEASE, lambda: host.postmaster() is None, "nothing starts")
    os.unlink(journal)
    lab.wait_healthy()


def test_columns_that_the_new_version_refuses(new_lab):
    """pg_upgrade --check does not see them, and pg_upgrade fails. repld tells it before anything is stopped."""
    if not refuses_columns(programs_of(17), programs_of(18)):
        pytest.skip("these releases of 17 and 18 agree on the options of columns")
    cluster = Cluster(new_lab, to=18, old=17)
    told = cluster.upgrade("--dry-run", check=False)
    assert told.code == 2 and "pg_attver" in told.err and "later minor release" in told.err, told
    cluster.leaves_nothing()
    assert cluster.serves(17) is cluster.primary


@pytest.mark.parametrize("old, to", [(13, 15), (13, 18), (15, 18), (17, 18), (15, 19), (18, 19)])
def test_other_versions(new_lab, old, to):
    """From 18 on initdb switches checksums on unless it is told otherwise, and pg_upgrade wants both alike."""
    if refuses_columns(programs_of(old), programs_of(to)):
        pytest.skip("pg_upgrade cannot: the new version refuses the column option \"pg_attver\" of the old one")
    cluster = Cluster(new_lab, to=to, old=old, checksums=old == 15, data=3)
    cluster.upgrade()
    assert cluster.serves(to, limit=180) is cluster.primary
    for host in cluster.lab.data_hosts():
        assert host.value("show data_checksums") == ("on" if old in (15, 18) else "off")
        assert host is cluster.primary or "reusing the existing data files" in host.log_text()


def test_data_that_was_upgraded_in_a_pause_is_kept(new_lab):
    """By the steps of "Start over from one node". pg_upgrade changes the system identifier within a version too."""
    lab = new_lab().build(data=2, settings_=PATIENT)
    primary, standby = lab.data_hosts()
    primary.sql("create table kept as select 1 as n")
    primary.replctl("cluster", "pause")
    for host in lab.data_hosts():
        host.stop_daemon()
        host.stop_server()
    primary.run("mv", "pgdata", "old")
    primary.initdb()
    primary.pg("pg_upgrade", "--link", "--no-sync", "-U", "postgres", "-b", lab.bin_dir, "-B", lab.bin_dir, "-d", "old", "-D", "pgdata",
               "-o", "-c unix_socket_directories=.", "-O", "-c unix_socket_directories=.", limit=180)
    primary.start_server()
    lab.each(lab.start_daemon, lab.data_hosts())

    def hints():
        return [each["hint"] for each in lab.show(standby)["warnings"] if each["node"] == primary.name and each["check"] in ("server", "data")]
    wait_for(lambda: not primary.postmaster() and (found := hints()) and all("docs/recover.md" in hint for hint in found), 60, "the way out is named")

    for host in lab.hosts.values():
        host.power_off()
        host.run("sh", "-c", "rm -rf state/* pgdata/repld.member")
    primary.start_server()
    primary.sql("select pg_promote() where pg_is_in_recovery()", deadline=60)
    lab.each(lab.start_daemon, lab.hosts.values())
    assert "cluster password --generate" in primary.replctl("cluster", "create", "--name", "second").err
    primary.replctl("cluster", "password", "--generate")
    for name in ("n2", "w"):
        lab.join(lab[name], primary, replace=True)
    assert lab.wait_healthy(60) is primary and standby.value("select n from kept") == 1
