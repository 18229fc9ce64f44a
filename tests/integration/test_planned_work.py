"""Planned work in the default pair needs no options, stops no commit for degrade_delay, and ends with a healthy cluster."""
import contextlib
import signal
import time

import pytest

import hints
import restorable
from conftest import PATIENT
from hosts import events
from lab import http, slow_link
from lab.lab import wait_for
from paired import roles
from upgraded import Cluster

# So long that a command which makes commits wait for it cannot pass.
DEFAULT_MODE = {**PATIENT, "synchronous": "1", "degrade_delay": "60s"}


def codes(host):
    return [host.replctl(*words, check=False, limit=60).code for words in (("cluster", "show"), ("node", "check"))]


def assert_protected(lab):
    """At once: a script does not wait either."""
    for host in lab.hosts.values():
        shown = host.replctl("cluster", "show", form="json").json
        assert shown["synchronous"]["required"] == 1, shown


def metric(host, name):
    return float(next(line for line in http.ask(host, "/metrics").text.splitlines() if line.startswith(name + "{")).split()[-1])


@contextlib.contextmanager
def commits_continue(lab):
    with lab.writers() as record:
        wait_for(record.acknowledged, 20, "writes")
        yield record
        done = time.monotonic_ns()
        wait_for(lambda: record.acknowledged(since=done), 20, "writes afterwards")
    assert record.longest_gap().seconds < 20
    assert not record.lost(lab.primary())


@pytest.fixture
def pair(new_lab):
    return new_lab().build(data=2, settings_=DEFAULT_MODE)


def test_from_a_single_node_to_a_pair_and_back(new_lab):
    lab = new_lab().build(data=1, witness=False, settings_=DEFAULT_MODE)
    n1 = lab["n1"]
    n1.sql("create table t (n int)")
    assert codes(n1) == [0, 0]
    assert "synchronous" not in {each["check"] for each in n1.replctl("doctor", form="json").json["findings"]}
    assert (metric(n1, "repld_synchronous_degraded"), metric(n1, "repld_troubles")) == (0, 0)
    n1.replctl("cluster", "restart", limit=120)
    for host in (lab.add("w", 9, role="witness"), lab.add("n2", 2)):
        lab.start_daemon(host)
        lab.join(host, n1)
    n2 = lab["n2"]
    assert_protected(lab)
    for host in (n2, n1, n2, n1):
        host.replctl("standby", "switchover", limit=90)
        assert_protected(lab)
    n2.replctl("node", "leave", limit=90)
    assert codes(n1) == [0, 0]
    lab["w"].replctl("node", "leave", limit=90)
    n1.replctl("node", "leave", limit=90)
    assert n1.value("show synchronous_standby_names") == ""
    n1.sql("insert into t values (1)")


def test_work_on_the_only_standby(pair):
    n1, n2, w = pair.hosts.values()
    with commits_continue(pair):
        for words in (("standby", "clone", "--yes"), ("node", "service", "--action", "restart"), ("node", "rejoin")):
            n2.replctl(*words, limit=120)
            assert_protected(pair)

        w.replctl("node", "drain", "n2")
        n2.replctl("node", "service", "--action", "stop")
        assert codes(n1) == [0, 0] and codes(w) == [0, 0]
        assert (metric(n1, "repld_synchronous_degraded"), metric(n1, "repld_troubles")) == (0, 0)
        w.replctl("node", "undrain", "n2")
        assert_protected(pair)

        w.replctl("cluster", "pause")
        n2.replctl("node", "service", "--action", "stop")
        n1.sql("create table alone (n int)")
        n2.replctl("node", "service", "--action", "start")
        w.replctl("cluster", "resume")
        assert_protected(pair)

        w.replctl("cluster", "restart", limit=180)
        assert_protected(pair)
        w.replctl("node", "drain", "n2", limit=120)
        w.replctl("node", "undrain", "n2")
        assert_protected(pair)
    assert roles(pair)[0] is n1


def test_strict_still_needs_consent(pair):
    n1, n2, _ = pair.hosts.values()
    n1.replctl("cluster", "settings", "strict", "on")
    for words in (("standby", "clone", "--yes"), ("cluster", "restart"), ("node", "drain", "n2")):
        assert n2.replctl(*words, check=False).code == 2, words


def test_the_only_standby_has_priority_0(pair):
    n1, n2, w = pair.hosts.values()
    w.replctl("node", "set", "n2", "priority=0")
    with commits_continue(pair):
        w.replctl("cluster", "restart", limit=180)
        assert_protected(pair)
        n2.replctl("standby", "clone", "--yes", limit=120)
        assert_protected(pair)
    assert pair.primary() is n1


def test_the_only_standby_is_delayed(pair):
    n1, n2, w = pair.hosts.values()
    hints.set_delay(n2, "4h")
    with commits_continue(pair):
        wait_for(lambda: metric(n2, "repld_replay_held") == 1, 30, "replay waits for the delay")
        assert_protected(pair)
        w.replctl("cluster", "restart", limit=180)
        wait_for(lambda: codes(n1) == [0, 0] and codes(w) == [0, 0], 20, "the delay is no fault")
        assert metric(n1, "repld_synchronous_degraded") == 0


def test_restore(new_lab):
    lab = new_lab()
    lab.build(data=2, settings_=DEFAULT_MODE, options=restorable.options(lab))
    restorable.back_up(lab, "first")
    n1 = lab["n1"]
    moment = restorable.mistake(n1)
    restorable.archive_everything(n1)
    n1.replctl("cluster", "restore", "--to", moment, "--yes", limit=180)
    n1.sql("insert into precious values (0)")
    wait_for(lambda: codes(lab["w"]) == [0, 0], 120, "the standby is back")
    assert_protected(lab)


def test_major_upgrade(new_lab):
    cluster = Cluster(new_lab, settings=DEFAULT_MODE)
    with commits_continue(cluster.lab) as record:
        reported = cluster.upgrade("--format", "json").json["interrupted_ms"] / 1000
        cluster.serves(cluster.to)
    assert abs(record.longest_gap().seconds - reported) < 1.5


def test_a_join_over_a_long_link_states_its_cost(new_lab):
    lab = new_lab().build(data=1, settings_=DEFAULT_MODE)
    joiner = lab.add("n2", 2)
    lab.start_daemon(joiner)
    slow_link.set_distance(lab, 0.1)
    notice, = (line for line in lab.join(joiner, lab["n1"]).err.splitlines() if " ms " in line)
    words = notice.split()
    assert 90 <= int(words[words.index("ms") - 1]) < 300, notice


def test_no_grace_once_the_cluster_has_degraded(new_lab):
    lab = new_lab().build(data=2, settings_={**DEFAULT_MODE, "degrade_delay": "2s"})
    n1, n2, w = lab.hosts.values()
    n1.sql("create table t (n int)")
    lab.network.cut_port("n1", "n2", n1.port)
    n1.sql("insert into t values (1)", deadline=30)
    assert [host.replctl("cluster", "show", check=False).code for host in (n1, n2, w)] == [25] * 3
    assert metric(n1, "repld_synchronous_degraded") == 1


def test_a_pause_is_no_degradation_until_the_primary_continues_alone(new_lab):
    lab = new_lab().build(data=2, settings_={**DEFAULT_MODE, "degrade_delay": "2s"})
    n1, n2, w = lab.hosts.values()
    n1.sql("create table t (n int)")
    assert "--accept-data-loss" in w.replctl("cluster", "pause").out

    def degraded(host):
        shown = lab.glance(host)
        return "synchronous" in {each["check"] for each in shown["warnings"]}, shown["synchronous"]["required"]
    assert [degraded(host) for host in (n1, n2, w)] == [(False, 1)] * 3
    assert http.ask(n2, "/sync").code == 200 and metric(n1, "repld_synchronous_degraded") == 0
    lab.network.cut("n1", "drop")
    n1.sql("insert into t values (1)", deadline=30)
    wait_for(lambda: n1.replctl("cluster", "show", form="json", check=False).json["synchronous"]["required"] == 0, 5, "n1 says so")
    assert "synchronous" in {each["check"] for each in n1.replctl("cluster", "show", form="json", check=False).json["warnings"]}

    n1.power_off()
    lab.network.heal()
    wait_for(lambda: not lab.glance(n2)["leader"], 30, "the lease has ended")
    assert "--accept-data-loss" in n2.replctl("cluster", "explain").out
    hints.follow(n2, n2.replctl("cluster", "resume", "--force", "--yes").out, "standby promote --accept-data-loss")
    n2.sql("insert into t values (2)", deadline=30)


def test_the_outage_ends_with_the_first_acknowledged_commit(new_lab):
    """With strict, commits wait for the former primary: not until it connects, but until it has confirmed them."""
    lab = new_lab().build(data=2, settings_={**DEFAULT_MODE, "strict": "on"})
    n1, n2, w = lab.hosts.values()
    with lab.writers() as record:
        wait_for(lambda: record.acknowledged("n1"), 20, "writes")
        lab.network.cut("n1")
        wait_for(lambda: not n2.value("select pg_is_in_recovery()"), 30, "n2 is promoted")
        lab.network.heal()
        wait_for(lambda: record.acknowledged("n2"), 90, "commits resume")
        gap = record.longest_gap().seconds
        summary = wait_for(lambda: (found := w.replctl("cluster", "explain", form="json").json["last_failover"])
                           and "commit_outage_seconds" in found and found, 20, "the witness knows the outage")
        # It is counted from the last heartbeat, which came up to a second before the cut.
        assert -0.5 < summary["outage_seconds"] - gap < 1.5, (summary, gap)
        assert summary["commit_outage_seconds"] == summary["outage_seconds"] > summary["promotion_seconds"]
        event, = wait_for(lambda: events(n2, "failover_summary"), 20, "the event")
        assert f"{summary['outage_seconds']:.1f} s" in event["details"]

        begun = time.monotonic_ns()
        reported = n1.replctl("standby", "switchover", form="json", limit=90).json["interrupted_ms"] / 1000
        done = time.monotonic_ns()
        wait_for(lambda: record.acknowledged("n1", since=done), 20, "commits on n1")
        assert abs(record.longest_gap(since=begun).seconds - reported) < 0.5


def test_doctor_advises_an_asynchronous_cluster(new_lab):
    lab = new_lab().build(data=2, settings_={**PATIENT, "synchronous": "0"})
    n1, _, w = lab.hosts.values()

    def advice():
        return [each for each in w.replctl("doctor", form="json").json["findings"] if each["check"] == "asynchronous"]
    found, = advice()
    assert found["verdict"] == "warning"
    with hints.edited(w.config, lambda text: text.replace("node:\n", "node:\n  accept_warnings: [asynchronous]\n", 1)):
        w.daemon.send_signal(signal.SIGHUP)
        wait_for(lambda: advice()[0].get("accepted"), 30, "the warning is accepted")
    with hints.server_file(n1, "postgresql.conf", last="synchronous_standby_names = 'n2'\n"):
        wait_for(lambda: not advice(), 30, "the server's own list is no reason to warn")
    hints.follow(w, found["hint"], "cluster settings")
    assert_protected(lab)
    assert not advice()
