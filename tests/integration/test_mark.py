"""The mark of membership in the data directory (repld.member): a state directory that is lost, a standby that somebody
starts as a primary without promoting it, copies by pg_basebackup and pg_rewind. Judged by acknowledgements and by the
rows of the tables."""
import os
import pathlib
import re
import shutil
import time

import pytest

from conftest import PATIENT, PATIENT_LEASE, WITH_PASSWORD, Shelf, needs_product
from guarded import unaided, wait_fenced
from lab import sandbox
from lab.lab import holds_for, wait_for, writes_continue

SETTINGS = {"lease_duration": "3s", "heartbeat_interval": "1s", "failover_limit": "off"}


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(lambda lab: lab.build(data=3, witness=True, settings_=SETTINGS))
    yield shelf
    shelf.drop()


def mark(host):
    """The lines of the file as a dictionary; None when there is none."""
    try:
        with open(os.path.join(host.data, "repld.member"), encoding="utf-8") as file:
            lines = [line.rstrip("\n").split(" ", 1) for line in file if not line.startswith("#")]
    except FileNotFoundError:
        return None
    return {key: value for key, value in lines}


def recorded_end(host):
    """The primary's last position, as the state directory has it."""
    state = pathlib.Path(host.dir, "state", "register.json").read_text(encoding="utf-8")
    return int(re.search(r'"written":.*?"end":\[\d+,(\d+)', state)[1])


def wait_mark(host, **wanted):
    def says():
        found = mark(host)
        return found is not None and all(found[key] == value for key, value in wanted.items())
    wait_for(says, 20, f"the mark of {host.name} says {wanted}")


def content(host):
    """Everything in the writers' table, as one sum."""
    return host.value("select count(*) || ' ' || coalesce(md5(string_agg(w::text, ',' order by w::text)), '')"
                      " from lab_written w", deadline=30)


def same_content(primary, standbys):
    wanted = content(primary)
    for host in standbys:
        wait_for(lambda host=host: content(host) == wanted, 30, f"{host.name} holds what the primary does")


def start_check(host, *more):
    words = [host.lab.binary("replctl"), "--config", host.config, "node", "start-check", "-D", host.data, *more]
    outcome = host.run(*words, unprivileged=sandbox.mode() != "root")
    print(outcome.out)
    return outcome.out


def made_primary(rogue):
    """Without a promotion; it writes on the cluster's own timeline."""
    rogue.stop_daemon()
    rogue.stop_server()
    os.unlink(os.path.join(rogue.data, "standby.signal"))
    rogue.empty_synchronous_list()
    rogue.start_server()
    rogue.sql("create table stray as select generate_series(1, 20000) as i")
    assert rogue.value("select timeline_id from pg_control_checkpoint()") >= 1


def wait_writes(record, host, number=50):
    before = len(record.acknowledged(host.name))
    wait_for(lambda: len(record.acknowledged(host.name)) > before + number, 30, f"writes on {host.name}")


def test_marks_say_who_and_what(trio):
    primary = trio.primary()
    for host in trio.data_hosts():
        wait_mark(host, node=str(host.node_id), cluster="main",
                  allowed="primary" if host is primary else "standby", strayed="0")
    # A switchover changes them.
    other = next(host for host in trio.data_hosts() if host is not primary)
    other.replctl("standby", "switchover", limit=60)
    assert trio.wait_healthy(60) is other
    wait_mark(other, allowed="primary")
    wait_mark(primary, allowed="standby")


@pytest.mark.parametrize("how", ["running", "stopped_again", "killed"])
def test_standby_made_primary_without_a_promotion(trio, how):
    """In every state in which its daemon finds it, it ends as a fresh clone, and is never elected."""
    primary = trio.primary()
    rogue = next(host for host in trio.data_hosts() if host is not primary)
    primary.replctl("cluster", "settings", "rejoin", "clone")
    term = trio.show(primary)["term"]
    told = len(rogue.log_text())
    with trio.writers() as record:
        wait_writes(record, primary)
        made_primary(rogue)
        wait_writes(record, rogue)
        if how == "stopped_again":
            rogue.stop_server()
            assert "must be re-cloned" in start_check(rogue)
            rogue.start_server()
        elif how == "killed":
            rogue.kill_postmaster()
            wait_for(lambda: rogue.postmaster() is None, 20, "it is dead")
        trio.start_daemon(rogue)
        # By now the primary is far beyond the rogue's writes on the same timeline.
        wait_for(lambda: "was re-cloned" in rogue.log_text()[told:], 120, "it is cloned")
        assert trio.wait_healthy(90) is primary
        wait_writes(record, primary)
    assert trio.show(primary)["term"] == term, "no election"
    same_content(primary, [host for host in trio.data_hosts() if host is not primary])
    assert rogue.value("select to_regclass('stray') is null")
    wait_mark(rogue, strayed="0", allowed="standby")
    assert all(write.node == rogue.name for write in record.lost(primary))
    aside = [name for name in os.listdir(rogue.dir) if ".repld-old-" in name]
    assert aside, "what was there is kept"
    for name in aside:
        shutil.rmtree(os.path.join(rogue.dir, name))
    primary.replctl("cluster", "settings", "rejoin", "rewind")


def test_a_stray_is_never_elected_and_keeps_nobody_from_it(trio):
    """Setting `rejoin` forbids the clone, so it stays out; the primary's host dies; the third one leads."""
    primary = trio.primary()
    rogue, third = [host for host in trio.data_hosts() if host is not primary]
    primary.replctl("cluster", "settings", "rejoin", "rewind")
    with trio.writers() as record:
        wait_writes(record, primary)
        made_primary(rogue)
        wait_writes(record, rogue, 500)
        trio.start_daemon(rogue)
        wait_for(lambda: "rejoin clone" in rogue.replctl("node", "status", check=False).out
                 or "rejoin clone" in trio.show(rogue)["nodes"].__str__()
                 or "must be re-cloned" in rogue.replctl("cluster", "explain", check=False).out, 60, "it says what to do")
        wait_for(lambda: rogue.value("select pg_is_in_recovery()"), 60, "it has been restarted as a standby")
        assert rogue.value("select count(*) from pg_stat_wal_receiver") == 0
        wait_mark(rogue, allowed="standby")
        assert mark(rogue)["strayed"] != "0"
        wait_for(lambda: trio.glance(third)["synchronous"]["standbys"] == [third.name], 30, "no commit depends on the stray")
        fenced = time.monotonic_ns()
        primary.power_off()
        wait_for(lambda: record.reigns(since=fenced)[-1:] and record.reigns(since=fenced)[-1].node == third.name, 60,
                 "the third one acknowledges writes")
        assert record.acknowledged(rogue.name, since=fenced) == []
        trio.start_daemon(primary)
        third.replctl("cluster", "settings", "rejoin", "clone")
        assert trio.wait_healthy(180) is third
    same_content(third, [primary, rogue])
    assert rogue.value("select to_regclass('stray') is null")
    third.replctl("cluster", "settings", "rejoin", "rewind")


def lose_state(host):
    for name in os.listdir(os.path.join(host.dir, "state")):
        path = os.path.join(host.dir, "state", name)
        shutil.rmtree(path) if os.path.isdir(path) else os.unlink(path)


@pytest.mark.parametrize("checked", [True, False], ids=["start_check", "by_hand"])
def test_state_directory_of_a_former_primary_is_lost(trio, checked):
    old = trio.primary()
    with trio.writers() as record:
        wait_writes(record, old)
        old.power_off()
        wait_for(lambda: record.reigns()[-1].node != old.name, 60, "another host acknowledges writes")
        rest = [host for host in trio.hosts.values() if host is not old]
        primary = trio.wait_healthy(60, members=rest)
        lose_state(old)
        moment = time.monotonic_ns()
        if checked:
            assert f"belongs to node {old.node_id} of cluster \"main\"" in start_check(old)
            old.start_server()
            assert old.value("select pg_is_in_recovery()")
        else:
            old.empty_synchronous_list()
            old.start_server()
            wait_writes(record, old)
        told, server = len(old.log_text()), old.postmaster()
        with unaided(old):
            trio.start_daemon(old)
            if not checked:
                wait_for(lambda: "fencing PostgreSQL" in old.log_text()[told:], 20, "its daemon fences it")
                moment = wait_fenced(old, server)
        writes_continue(record, 1)
        assert record.begun_after(old.name, moment) == []
        said = old.replctl("daemon", "status", check=False).out + old.replctl("cluster", "show", check=False).err
        assert "--adopt-marked" in said + old.log_text()[told:]
        refused = old.replctl("cluster", "create", check=False)
        assert refused.code == 2 and (not checked or "is marked as belonging" in refused.err), refused
        # Back as a new installation of the same node.
        primary.replctl("standby", "unregister", "--node", old.node_name, "--force", limit=90)
        trio.join(old, primary, replace=True)
        assert trio.wait_healthy(90) is primary
    wait_mark(old, node=str(old.node_id), allowed="standby", strayed="0")
    same_content(primary, [host for host in trio.data_hosts() if host is not primary])
    for name in os.listdir(old.dir):
        if ".repld-old-" in name:
            shutil.rmtree(os.path.join(old.dir, name))


def swap_data(host):
    host.stop_server()
    host.run("sh", "-c", "mv pgdata swapped && mv snapshot pgdata && mv swapped snapshot")


def pause_with_snapshot(lab):
    """The snapshot of the primary lacks the table `kept`."""
    primary = lab.build(data=2, settings_=PATIENT)["n1"]
    primary.replctl("cluster", "pause")
    primary.stop_server()
    primary.run("cp", "-a", "pgdata", "snapshot")
    primary.start_server()
    primary.sql("create table kept as select generate_series(1, 5000)", deadline=30)
    end = primary.value("select (pg_current_wal_flush_lsn() - '0/0')::bigint")
    wait_for(lambda: recorded_end(primary) >= end, 30, "the position is in the state directory")
    return primary, lab["n2"]


def resume_and_clone(lab, winner, loser):
    wait_for(lambda: lab["n1"].replctl("cluster", "resume", check=False).code == 0, 60, "the pause ends")
    if winner is not lab["n1"]:   # The primary may have continued alone in the pause, and its WAL is gone.
        holds_for(PATIENT_LEASE, lambda: not lab.primaries(), "nobody is elected")
        wait_for(lambda: winner.replctl("standby", "promote", "--accept-data-loss", "--yes"), 60, "an operator promotes the standby")
    wait_for(lambda: lab.primaries() == [winner], 60, "one primary")
    loser.replctl("standby", "clone", "--yes", limit=120)
    assert lab.wait_healthy(60) is winner
    return [host.value("select to_regclass('kept') is not null") for host in lab.data_hosts()]


def test_an_older_snapshot_does_not_become_the_primary(new_lab):
    lab = new_lab()
    primary, standby = pause_with_snapshot(lab)
    primary.stop_daemon()
    swap_data(primary)
    primary.start_server()
    lab.start_daemon(primary)
    wait_for(lambda: "outdated" in mark(primary) and not primary.postmaster(), 30, "the snapshot is fenced")
    assert resume_and_clone(lab, standby, primary) == [True, True]


@pytest.mark.parametrize("keep", [False, True])
def test_an_older_snapshot_in_a_pause_is_put_back_or_promoted(new_lab, keep):
    lab = new_lab()
    primary, standby = pause_with_snapshot(lab)
    swap_data(primary)
    primary.start_server()
    wait_for(lambda: any(each["check"] == "data" for each in lab.show(standby)["warnings"]), 30, "a warning")
    primary.sql("select pg_logical_emit_message(false, 'lab', repeat('x', 5000000)), pg_switch_wal()")
    holds_for(3, lambda: primary.replctl("cluster", "resume", check=False).code == 2, "resume is refused beyond the former end")
    if keep:
        primary.stop_server()
        primary.run("touch", "pgdata/standby.signal")
        primary.start_server()
        primary.sql("select pg_promote()", deadline=60)
    else:
        swap_data(primary)
        primary.start_server()
        wait_for(lambda: lab.streaming(standby, primary), 30, "the standby's WAL is intact")
    assert resume_and_clone(lab, primary, standby) == [not keep] * 2


def test_other_configuration_and_a_way_out(new_lab, trio_shelf):
    """A backup on a host whose repld is in no cluster: left alone without the mark, a standby with it; a person makes a
    new cluster of it."""
    needs_product()
    trio_shelf.drop()   # one lab at a time has these addresses
    lab = new_lab().build(data=1, witness=False, settings_=SETTINGS)
    source = lab["n1"]
    wait_mark(source, allowed="primary")
    other = lab.add("n2", 2)
    other.pg("pg_basebackup", "-d", source.dsn, "-D", other.data, "-c", "fast", "-X", "stream")
    assert mark(other)["node"] == "1", "pg_basebackup takes it along"
    with open(os.path.join(other.data, "postgresql.conf"), "a", encoding="utf-8") as file:
        file.write(f"port = {other.port}\nlisten_addresses = '{other.address}'\n"
                   f"unix_socket_directories = '{other.run_dir}'\n")
    assert "belongs to node 1" in start_check(other)
    other.start_server()
    assert other.value("select pg_is_in_recovery()")
    lab.start_daemon(other)
    source.stop_daemon()
    refused = other.replctl("cluster", "create", check=False)
    assert refused.code == 2 and "--adopt-marked" in refused.err
    other.replctl("cluster", "create", "--adopt-marked", "--accept-data-loss", "--dry-run")
    assert other.value("select pg_is_in_recovery()"), "a dry run changes nothing"
    other.replctl("cluster", "create", "--adopt-marked", "--accept-data-loss", "--name", "second")
    assert other.value("select pg_is_in_recovery()") is False
    wait_mark(other, node="2", cluster="second", allowed="primary")
    source.start_daemon()


@pytest.mark.parametrize("options", [{}, WITH_PASSWORD], ids=["trusted", "password_lost"])
def test_a_stale_standby_is_not_adopted_unasked(new_lab, trio_shelf, options):
    trio_shelf.drop()
    lab = new_lab().build(data=2, settings_={**SETTINGS, "degrade_delay": "1s"}, options=options)
    old, stale = lab.data_hosts()
    wait_for(lambda: stale.value("select count(*) from repld.nodes", database="repld") == 3, 20, "the standby knows the members")
    stale.power_off()
    old.sql("create table kept as select 1 as id", deadline=30)
    lab.each(lambda host: host.power_off(), [old, lab["w"]])
    with open(os.path.join(stale.data, "postgresql.auto.conf"), "a", encoding="utf-8") as file:
        file.write("primary_conninfo = ''\n")   # or it would catch up
    for host in (old, stale):
        lose_state(host)
        start_check(host)
        host.start_server()
        lab.start_daemon(host)

    def adopt(host, *more):
        return host.replctl("cluster", "create", "--adopt-marked", *more, check=False)
    refused = wait_for(lambda: "--accept-data-loss" in (run := adopt(stale, "--dry-run")).err and run, 20, "a refusal")
    assert (f'"{old.name}" was' if options else f'"{old.name}" holds at least') in refused.err
    assert adopt(stale).code == 2 and stale.value("select pg_is_in_recovery()") and mark(stale)
    assert adopt(stale, "--accept-data-loss", "--dry-run").code == 0
    made = adopt(old)
    assert made.code == 0 and "synchronous=1" in made.err, made
    old.sql("insert into kept values (2)", deadline=30)


def test_left_nodes_lose_the_mark(new_lab, trio_shelf):
    needs_product()
    trio_shelf.drop()
    lab = new_lab().build(data=2, witness=True, settings_=SETTINGS)
    leaving = lab["n2"]
    wait_mark(leaving, node="2")
    leaving.replctl("node", "leave", limit=90)
    wait_for(lambda: mark(leaving) is None, 20, "the server is let go")
    # New files of its owner there stay the owner's, also under such a name.
    leaving.sql("select pg_create_physical_replication_slot('repld_backup', true)")
    holds_for(12, lambda: leaving.value("select count(*) from pg_replication_slots where slot_name = 'repld_backup'") == 1,
              "the slot survives a check of the slots")
    leaving.stop_daemon()
    assert leaving.value("select count(*) from pg_replication_slots where slot_name = 'repld_backup'") == 1
