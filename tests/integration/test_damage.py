"""The record of damage (R59): a loss stays until it is acknowledged, "none" needs proof, and a quiet cluster has no record."""
import contextlib
import glob
import json
import os
import threading
import time

import psycopg2
import pytest

import archived
import restorable
from hosts import events
from lab import http
from lab.lab import wait_for
from lab.loss import SETTINGS, Loss
from paired import roles
from test_archive_tools import set_up_pgbackrest

SYNCHRONOUS = {**SETTINGS, "synchronous": "1", "degrade_delay": "1min"}


def pair(new_lab, settings, **server):
    lab = new_lab().build(data=2, settings_=settings, options={"postgres": server})
    lab["n1"].sql("create table orders (n int primary key)", deadline=30)
    return lab


def losses(host):
    shown = host.replctl("cluster", "show", form="json", check=False)
    found = [each for each in shown.json["warnings"] if each["check"] == "lost commits"]
    assert not found or shown.code == 25
    return found


def wait_green(lab):
    for host in lab.hosts.values():
        wait_for(lambda host=host: host.replctl("cluster", "show", check=False).code == 0, 40, f"{host.name} shows no problem")


def verdict(host):
    return (host.replctl("cluster", "explain", form="json", check=False).json.get("last_failover") or {}).get("loss")


def incidents(host):
    return host.replctl("cluster", "lost", form="json", check=False).json["incidents"]


def loss_metrics(lab):
    return {line.split("{")[0] for host in lab.data_hosts() if host.daemon_runs() for line in http.ask(host, "/metrics").text.splitlines()
            if line.startswith(("repld_lost_transactions", "repld_member_lost_bytes"))}


def age_reports(host):
    then = time.time() - 8 * 24 * 3600
    for path in glob.glob(os.path.join(host.dir, "state", "lost", "*")):
        os.utime(path, (then, then))


def restart_daemons(lab):
    for host in lab.hosts.values():
        host.stop_daemon()
    for host in lab.hosts.values():
        lab.start_daemon(host)
    return lab.wait_healthy(90)


@contextlib.contextmanager
def waiting_commit(host):
    """Yields the connection of an insert that waits for a standby, and a list that gets True if it succeeds."""
    link, told = psycopg2.connect(host.local_dsn), []
    link.autocommit = True

    def insert():
        with contextlib.suppress(psycopg2.Error):
            link.cursor().execute("insert into orders values (1)")
            told.append(True)
    client = threading.Thread(target=insert, daemon=True)
    client.start()
    wait_for(lambda: host.sql("select 1 from pg_stat_activity where wait_event = 'SyncRep' and query like 'insert into orders%'"),
             20, "the commit waits")
    yield link, told
    client.join(30)
    link.close()


def test_lost_commits_stay_until_they_are_acknowledged(new_lab):
    lab = pair(new_lab, SETTINGS)
    loss = Loss(lab)
    loss.old.sql("insert into orders values (1)")
    loss.fail_over()
    assert [each["severity"] for each in wait_for(lambda: losses(loss.new), 20, "the loss is possible")] == ["unknown"]
    # That covers nothing that is found later.
    loss.new.replctl("cluster", "lost", "--acknowledge")
    assert not losses(loss.new)
    loss.rejoin()
    found, = wait_for(lambda: losses(lab["w"]), 20, "the loss is known")
    assert "replctl cluster lost --acknowledge" in found["hint"] and verdict(loss.new) == "known"
    age_reports(loss.old)
    assert [(each["loss"], each["acknowledged"], len(each["rows"])) for each in incidents(loss.new)] == [("known", False, 1)]
    assert loss_metrics(lab) == {"repld_lost_transactions"}
    lab["w"].replctl("cluster", "lost", "--acknowledge")
    wait_green(lab)
    assert not incidents(loss.new) and not loss_metrics(lab)


def test_the_record_outlives_restarts_failovers_and_the_node_that_lost(new_lab):
    lab = pair(new_lab, {**SETTINGS, "lost_rows": "off"})
    loss = Loss(lab)
    loss.old.sql("insert into orders values (1)")
    loss.fail_over()
    loss.rejoin()
    wait_for(lambda: [each["severity"] for each in losses(loss.new)] == ["critical"], 20, "the loss is known")
    for host in lab.data_hosts():
        wait_for(lambda host=host: os.path.exists(os.path.join(host.dir, "state", "damage.json")), 10, "it is saved")
        os.unlink(os.path.join(host.dir, "state", "damage.json"))
    primary = restart_daemons(lab)
    wait_for(lambda: losses(primary), 20, "the witness has kept it")
    primary, standby = roles(lab)
    standby.replctl("standby", "switchover", limit=90)
    wait_for(lambda: losses(standby), 20, "the next primary reports it")
    standby.replctl("cluster", "lost", "--acknowledge")
    primary = restart_daemons(lab)
    wait_green(lab)
    assert len(wait_for(lambda: events(primary, "loss_acknowledged"), 20, "the event is written")) == 1


def test_a_report_of_the_previous_release_is_entered(new_lab):
    lab = pair(new_lab, SETTINGS)
    loss = Loss(lab)
    loss.old.sql("insert into orders values (1)")
    loss.fail_over()
    loss.rejoin()
    for host in lab.hosts.values():
        host.stop_daemon()
    for host in lab.hosts.values():
        os.unlink(os.path.join(host.dir, "state", "damage.json"))
        lab.start_daemon(host)
    primary = lab.wait_healthy(90)
    age_reports(loss.old)
    assert len(incidents(primary)) == 1
    wait_for(lambda: losses(primary), 20, "the loss is reported")


@pytest.mark.parametrize("how", ["cancel", "cancel and power off", "set local", "collector"])
def test_a_commit_that_returned_early_is_lost(new_lab, how):
    lab = pair(new_lab, SYNCHRONOUS, **({"logging_collector": "on"} if how == "collector" else {}))
    loss = Loss(lab, keep_mode=True)
    if how == "set local":
        loss.old.sql("set synchronous_commit = local; insert into orders values (1)")
    else:
        with waiting_commit(loss.old) as (link, told):
            link.cancel()
        assert told
    loss.fail_over(power_off="power" in how)
    assert wait_for(lambda: verdict(loss.new), 20, "the summary") == "unknown"
    assert not losses(loss.new) and not loss_metrics(lab)
    loss.rejoin()
    wait_for(lambda: losses(loss.new), 20, "the loss is reported")
    assert verdict(loss.new) == "known" and [each["loss"] for each in incidents(loss.new)] == ["known"]
    assert [each["evidence"]["loss"] for each in wait_for(lambda: events(loss.new, "failover_loss"), 20, "the event")] == ["known"]


@pytest.mark.parametrize("power_off, server, expected", [
    (False, {}, "none"), (True, {"logging_collector": "on"}, "none"), (True, {"log_min_messages": "error"}, "unknown")])
def test_a_commit_that_still_waited_is_no_loss(new_lab, power_off, server, expected):
    """Without warnings in the log nothing proves that, so its row is kept."""
    lab = pair(new_lab, SYNCHRONOUS, **server)
    loss = Loss(lab, keep_mode=True)
    with waiting_commit(loss.old) as (_, told):
        loss.fail_over(power_off)
    assert not told
    loss.rejoin()
    assert wait_for(lambda: events(loss.new, "failover_loss"), 20, "it is settled")[0]["evidence"]["loss"] == expected
    wait_green(lab)
    assert verdict(loss.new) == expected and [each["loss"] for each in incidents(loss.new)] == [expected] and not loss_metrics(lab)
    age_reports(loss.old)
    assert len(incidents(loss.new)) == (expected != "none")


def test_a_commit_that_was_held_is_no_loss(new_lab):
    lab = pair(new_lab, {**SETTINGS, "lease_duration": "8s"})
    old, new = roles(lab)
    lab.wait_replicated(old)
    lab.network.cut(old.name)
    wait_for(lambda: old.value("show synchronous_standby_names"), 20, "commits are held")
    with waiting_commit(old) as (_, told):
        wait_for(lambda: lab.primaries([new]), 60, "a failover")
    assert not told
    lab.network.heal()
    lab.wait_healthy(90)
    wait_green(lab)
    assert [each["loss"] for each in incidents(new)] == ["none"]


def test_a_restore_is_no_damage(new_lab):
    lab = restorable.build(new_lab())
    lab.set_synchronous(0)
    primary, _ = roles(lab)
    moment = restorable.mistake(primary)
    lab.wait_replicated(primary)
    primary.replctl("cluster", "restore", "--to", moment, "--yes", limit=240)
    lab.wait_healthy(120)
    wait_green(lab)
    assert not incidents(primary) and not loss_metrics(lab)
    assert not any("repld_given_up" in http.ask(host, "/metrics").text for host in lab.data_hosts())


@pytest.mark.parametrize("synchronous, tool", [("1", "pgbackrest"), ("0", "cp")])
def test_a_quiet_cluster_has_no_damage(new_lab, synchronous, tool):
    """Ten changes of primary, with an archive."""
    lab = new_lab()
    archived.build(lab, data=2, synchronous=synchronous)
    if tool == "pgbackrest":
        set_up_pgbackrest(lab)
    for number, how in enumerate(["power", "switchover", "crash", "cut", "switchover"] * 2):
        old, new = roles(lab)
        old.sql("insert into kept values (%s)", [number], deadline=30)
        lab.wait_replicated(old)
        if how == "switchover":
            archived.backlog_is_settled(old)
            new.replctl("standby", "switchover", limit=90)
        else:
            wait_for(lambda old=old: old.replctl("cluster", "whatif", "--lose", old.name, form="json", check=False)
                     .json["rows"][0]["verdict"] == "automatic", 40, "a failover is possible")
            {"power": old.power_off, "crash": old.kill_postmaster, "cut": lambda old=old: lab.network.cut(old.name)}[how]()
            wait_for(lambda new=new: lab.primaries([new]), 60, "a failover")
            if how == "power":
                lab.start_daemon(old)
            lab.network.heal()
        assert lab.wait_healthy(90) is new
        wait_for(lambda new=new: verdict(new) == "none", 20, f"no loss is proved after change {number} ({how})")
        wait_green(lab)
        assert not loss_metrics(lab)
    with open(os.path.join(lab["w"].dir, "state", "damage.json"), encoding="utf-8") as file:
        assert {each["kind"] for each in json.load(file)["entries"]} == {"failover", "tail"}
