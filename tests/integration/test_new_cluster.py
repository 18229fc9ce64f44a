"""`cluster restore --new-cluster`: a backup of one cluster begins another (docs/restore.md)."""
import os
import signal
import subprocess

import pytest

import restorable
from archived import outside_server
from conftest import PATIENT
from hosts import folder
from restorable import archive_everything, mistake, note_of
from lab import manual, processes
from lab.lab import wait_for

archived = restorable.archived


def fresh(lab, name, number, **options):
    """A host in no cluster, with a server that was made and never started."""
    host = lab.add(name, number, **options)
    host.initdb()
    lab.start_daemon(host)
    return host


def words(moment, *more):
    return ["cluster", "restore", "--new-cluster", "second", "--to", moment, *more]


def is_restored(host):
    return host.sql("select to_regclass('precious') is not null, (select count(*) from later)") == [(True, 0)]


def test_a_backup_begins_another_cluster(archived):
    """The first one, its archive and its slots stay as they are, although the new host's configuration names that archive."""
    primary, old = archived["n1"], [archived[name] for name in ("n1", "n2", "w")]
    primary.sql("create subscription feed connection 'host=%s port=%s dbname=postgres user=postgres' publication feed"
                " with (connect = false)" % (primary.run_dir, primary.port))
    primary.sql("alter subscription feed enable")
    # A cluster that came from repmgr: the new one does not ask the servers in its table whether it may be created.
    primary.sql("create schema repmgr")
    primary.sql("create table repmgr.nodes as select 1 as node_id, null::int as upstream_node_id, true as active, 'lost' as node_name,"
                " 'standby' as type, 'default' as location, 100 as priority, %s as conninfo, null::text as slot_name",
                [f"host={primary.run_dir}/none"])
    moment = mistake(primary)
    archive_everything(primary)
    slots = "select slot_name from pg_replication_slots order by 1"
    before = primary.sql(slots)

    archive, own = os.path.join(archived.dir, "archive"), folder(archived, "archive-of-second")
    new = fresh(archived, "n3", 3, **primary.options)
    foreign = new.replctl(*words(moment, "--replace", "--archive-command", f"cp %p {archive}/%f"), check=False)
    assert foreign.code == 2 and "its own WAL archive" in foreign.err, foreign
    occupied = new.replctl(*words(moment), check=False)
    assert occupied.code == 2 and "--replace" in occupied.err, occupied
    plan = new.replctl(*words(moment, "--replace", "--dry-run"), form="json").json
    assert plan["backup"].endswith("/first") and note_of(new) is None, plan

    command = f"test ! -f {own}/%f && cp %p {own}/%f"
    begun = new.replctl(*words(moment, "--replace", "--archive-command", command), limit=240, form="json").json
    assert begun["cluster"] == "second" and os.path.exists(os.path.join(begun["old_data"], "global", "pg_control")), begun
    assert any("postgres.feed" in step for step in begun["steps"]), begun
    assert is_restored(new) and new.sql("select subenabled from pg_subscription") == [(False,)]
    assert archived.show(new)["cluster"] == "second" and archived.show(primary)["cluster"] != "second"
    with open(new.key_file, encoding="utf-8") as one, open(primary.key_file, encoding="utf-8") as other:
        assert one.read() != other.read()
    assert note_of(new) is None and not os.path.exists(new.data + ".repld-restore")

    second = fresh(archived, "n4", 4)
    archived.join(second, new, replace=True)
    assert archived.wait_healthy(60, members=[new, second]) is new
    wait_for(lambda: is_restored(second), 20, "the standby has the restored data")

    archive_everything(new)
    assert [name for name in os.listdir(own) if name.startswith("00000002")]
    assert not [name for name in os.listdir(archive) if not name.startswith("00000001")]
    assert archived.wait_healthy(30, members=old) is primary
    assert primary.sql(slots) == before and primary.value("select count(*) from later") == 1000
    assert primary.sql("select subenabled from pg_subscription") == [(True,)]


@pytest.mark.parametrize("step", ["replacing", "following"])
def test_the_daemon_dies_in_the_middle(archived, step):
    """Before the restored data serve, and when they do and the cluster is being made."""
    primary = archived["n1"]
    moment = mistake(primary)
    archive_everything(primary)
    new = fresh(archived, "n3", 3, backup=primary.options["backup"])
    line = new.words([new.binary("replctl"), "--config", new.config, *words(moment, "--replace")])
    with subprocess.Popen(line, cwd=new.dir, env=new.environment(), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL) as command:
        wait_for(lambda: (note_of(new) or {}).get("step") == step, 120, "the restored data are " + step)
        new.stop_daemon(signal.SIGKILL)
        command.wait(30)
    assert note_of(new), "the daemon died too late for this test"
    archived.start_daemon(new)
    if step == "replacing":
        refused = new.replctl("cluster", "restore", "--inspect", "--end", check=False)
        assert refused.code == 2 and "--finish" in refused.err, refused
    new.replctl("cluster", "restore", "--finish", limit=120)
    assert archived.wait_healthy(30, members=[new]) is new and is_restored(new)
    assert archived.show(new)["cluster"] == "second" and new.value("show archive_mode") == "off"
    # The cluster may have been there before the daemon died: then the next one removes them.
    wait_for(lambda: note_of(new) is None and not os.path.exists(new.data + ".repld-restore"), 30, "no files are left")
    assert archived.wait_healthy(30, members=[archived[name] for name in ("n1", "n2", "w")]) is primary


def test_a_member_begins_no_cluster(archived):
    """Neither does a host whose data bear the mark of one."""
    primary, standby = archived["n1"], archived["n2"]
    refused = primary.replctl(*words("2020-01-01 00:00Z"), check=False)
    assert refused.code == 2 and "already a member of cluster" in refused.err, refused
    standby.power_off()
    state = os.path.join(standby.dir, "state")
    for name in os.listdir(state):
        standby.run("rm", "-r", os.path.join(state, name))
    os.unlink(standby.key_file)
    archived.start_daemon(standby)
    refused = standby.replctl(*words("2020-01-01 00:00Z", "--replace"), check=False)
    assert refused.code == 2 and "is marked as belonging" in refused.err, refused
    assert primary.value("select not pg_is_in_recovery()")


def test_latest_restores_the_whole_archive_or_names_its_gap(archived):
    primary, archive = archived["n1"], os.path.join(archived.dir, "archive")
    primary.sql("create table orders (n int)")
    for n in range(3):
        primary.sql("insert into orders values (%s)", [n])
        archive_everything(primary)
    new = fresh(archived, "n3", 3, **primary.options)
    middle = os.path.join(archive, sorted(name for name in os.listdir(archive) if len(name) == 24)[-2])
    os.rename(middle, middle + ".away")
    assert new.replctl(*words("latest", "--replace"), limit=240, check=False).code != 0 and note_of(new) is None
    os.rename(middle + ".away", middle)
    begun = new.replctl(*words("latest", "--replace"), limit=240, form="json").json
    assert begun["last_commit"] and new.sql("select count(*) from orders") == [(3,)]
    primary.sql("insert into orders values (3)")
    assert primary.replctl("cluster", "restore", "--to", "latest", "--yes", limit=240, form="json").json["last_commit"]
    assert primary.sql("select count(*) from orders") == [(4,)]


def add_orders(primary, count):
    primary.sql("create table if not exists orders (n int)")
    for _ in range(count):
        primary.sql("insert into orders values (1)")
        archive_everything(primary)


def orders_at_latest(new, *more):
    """None: the restore was refused, and the hint offers a timeline."""
    done = new.replctl(*words("latest", "--replace", *more), limit=240, check=False)
    assert done.code == 0 or "--timeline 1" in done.err, done
    return None if done.code else new.value("select count(*) from orders")


def test_latest_does_not_follow_a_test_restore(archived):
    primary, target = archived["n1"], os.path.join(archived.dir, "outside")
    add_orders(primary, 1)
    primary.run("sh", "-c", f"cp -a {archived.dir}/backups/first {target} && touch {target}/recovery.signal")
    with outside_server(primary, target, archives=True) as ask:
        ask("delete from orders")
        name, = ask("select pg_walfile_name(pg_switch_wal())")
        wait_for(lambda: ask("select last_archived_wal from pg_stat_archiver") == [name], 60, "the test has archived")
    add_orders(primary, 2)
    new = fresh(archived, "n3", 3, **primary.options)
    assert orders_at_latest(new) is None
    assert orders_at_latest(new, "--timeline", "1") == 3


def test_latest_ignores_a_diverged_tail_but_not_a_timeline_beyond_a_gap(archived):
    archived.set_synchronous(0)
    old, successor, archive = archived["n1"], archived["n2"], os.path.join(archived.dir, "archive")
    old.replctl("cluster", "settings", "max_lag", "128MB")
    successor.sql("alter system set restore_command = ''")
    successor.sql("select pg_reload_conf()")
    add_orders(old, 2)
    before_fork = old.value("select last_archived_wal from pg_stat_archiver")
    old.sql("insert into orders values (1)")
    wait_for(lambda: successor.value("select count(*) from orders") == 3, 30, "the standby has the rows")
    os.kill(old.walsenders()[0], signal.SIGSTOP)
    add_orders(old, 4)
    old.power_off()
    wait_for(lambda: successor.sql("select timeline from repld.status where role = 'primary'", database="repld") == [(2,)], 60, "a failover")
    add_orders(successor, 1)
    new = fresh(archived, "n3", 3, **old.options)
    for name in (before_fork, "00000002.history"):
        os.rename(os.path.join(archive, name), os.path.join(archive, "away"))
        assert orders_at_latest(new) is None
        os.rename(os.path.join(archive, "away"), os.path.join(archive, name))
    assert orders_at_latest(new) == 4


def test_a_snapshot_of_a_synchronous_primary_becomes_a_separate_cluster(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT)
    primary, copy = lab["n1"], lab.add("n4", 4)
    primary.sql("create table before ()")
    frozen = primary.freeze_server()
    copy.run("cp", "-a", primary.data, copy.data)
    for pid in filter(None, frozen):
        processes.send(pid, signal.SIGCONT)
    copy.run("rm", "pgdata/repld.member", "pgdata/postmaster.pid")
    lab.start_daemon(copy)
    copy.start_server()
    for line in manual.example("design/restore.md#from-a-snapshot").splitlines():
        done = copy.replctl(*line.split()[1:])
        assert "n2" not in done.err, done
    copy.sql("create table separate () inherits (before)")
    primary.sql("create table separate ()")
    assert [node["name"] for node in lab.show(copy)["nodes"]] == ["n4"]
