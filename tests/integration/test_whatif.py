"""`cluster whatif` predicts a failure, and then that failure happens; the summary of the failover."""
import os
import subprocess
import time
from typing import NamedTuple

import pytest

from conftest import LEASE, SETTINGS, needs_product
from hints import powered_off
from lab import http
from lab.lab import holds_for, wait_for

DEGRADE_DELAY = 2


def whatif(host, *words):
    return host.replctl("cluster", "whatif", *words, form="json").json


def summary(host):
    return host.replctl("cluster", "explain", form="json").json["last_failover"]


def if_lost(primary):
    return dict(primary.sql("select node_name, if_lost from repld.status join repld.nodes using (node_id)", database="repld"))


def test_every_report_has_the_verdict(trio):
    primary = trio.primary()
    expected = {name: "automatic" if host is primary else "not_needed" for name, host in trio.hosts.items()}

    def verdicts(rows):
        return {row["name"]: row["verdict"] for row in rows if row["scope"] == "host"}
    for host in trio.hosts.values():
        wait_for(lambda: verdicts(whatif(host)["rows"]) == expected, 20, f"the verdicts of {host.name}")
    location = whatif(primary)["rows"][-1]
    assert (location["scope"], location["verdict"], location["data_loss"]) == ("location", "manual", "everything"), location
    wait_for(lambda: if_lost(primary) == expected, 20, "repld.status has the verdicts")
    wait_for(lambda: verdicts(http.ask(trio["w"], "/failover").json["whatif"]) == expected, 20, "the page has them")
    assert f'name="{primary.name}",verdict="automatic"}} 1' in http.ask(primary, "/metrics").text
    findings = primary.replctl("doctor", form="json", check=False).json["findings"]
    assert [each["verdict"] for each in findings if each["check"] == "whatif"] == ["ok"], findings

    primary.replctl("cluster", "pause")
    wait_for(lambda: if_lost(primary)[primary.name] == "manual", 20, "the column follows the pause")
    assert "cluster resume --force" in trio["w"].replctl("cluster", "whatif", "--lose", primary.name).out
    primary.replctl("cluster", "resume")

    for words, cause in ((("--lose", "n7"), 'no node "n7"'), (("--lose-location", "moon"), 'no location "moon"')):
        refused = primary.replctl("cluster", "whatif", *words, check=False)
        assert refused.code == 1 and cause in refused.err, refused


def test_a_list_of_synchronous_standbys_that_repld_does_not_manage(trio):
    trio.set_synchronous(0)
    primary = trio.primary()
    one, two = (host.name for host in trio.data_hosts() if host is not primary)

    def blocking():
        return {row["name"] for row in whatif(trio["w"])["rows"] if row["verdict"] == "blocked"}
    for names, expected in ((f"gone, {one}", {one}), (f"{one}, {two}", set()), (f"ANY 2 ({one}, {two})", {one, two}),
                            (f"ANY 1 ({one}, {two})", set()), (f"FIRST 2 ({one}, {two})", {one, two})):
        primary.sql(f"alter system set synchronous_standby_names = '{names}'")
        primary.sql("select pg_reload_conf()")
        wait_for(lambda expected=expected: blocking() == expected, 20, names)
    primary.sql("alter system reset synchronous_standby_names")
    primary.sql("select pg_reload_conf()")
    wait_for(lambda: not blocking(), 20, "no list")


def test_one_summary_on_every_node(trio):
    trio.set_synchronous(0)   # so that the loss is unknown until the former primary returns
    old = trio.primary()
    rest = [host for host in trio.hosts.values() if host is not old]
    wait_for(lambda: whatif(trio["w"], "--lose", old.name)["rows"][0]["verdict"] == "automatic", 20, "a failover is possible")
    old.power_off()
    new = trio.wait_healthy(30, members=rest)
    for host in rest:
        found = wait_for(lambda: summary(host), 10, f"{host.name} has the summary")
        assert (found["failed"], found["promoted"], found["loss"], found["resolved"]) == (old.name, new.name, "unknown", False)
        assert found["outage_seconds"] >= LEASE * 0.9, found
    text = trio["w"].replctl("cluster", "explain").out
    assert text.index(f'"{old.name}" is not reachable') < text.index("Last failover"), "the present comes first"
    assert f'unknown until "{old.name}" returns: at most' in text, text
    assert text.count(f"unregister --node {old.name}") == 1, text
    assert http.ask(trio["w"], "/failover").json["summary"]["promoted"] == new.name
    assert whatif(new)["unreachable"] == [old.name]

    trio.start_daemon(old)
    trio.wait_healthy(90)
    for host in (old, new):
        wait_for(lambda: (summary(host) or {}).get("resolved"), 20, f"{host.name} knows that it is over")
    old.replctl("standby", "switchover", limit=90)
    trio.wait_healthy(60)
    assert summary(old)["promoted"] == new.name, "a switchover is no failover"
    events = old.replctl("cluster", "event", "--event", "failover_summary", form="json").json["events"]
    assert len(events) == 1 and f'"{new.name}" took over from "{old.name}"' in events[0]["details"], events
    resumed = old.replctl("cluster", "event", "--event", "commits_resumed", form="json").json["events"]
    assert [each["node_id"] for each in resumed[:2]] == [old.node_id, new.node_id]


def test_the_outage_includes_the_wait_for_a_synchronous_standby(new_lab):
    """The other standby cannot reach the new primary's server."""
    lab = new_lab().build(data=3, settings_={**SETTINGS, "degrade_delay": "6s"})
    n1, n2, n3, w = lab.hosts.values()
    n1.replctl("node", "set", n3.name, "priority=0")
    wait_for(lambda: whatif(w, "--lose", "n1")["rows"][0]["verdict"] == "automatic", 30, "a failover is possible")
    with lab.writers() as record:
        wait_for(lambda: record.acknowledged("n1"), 20, "writes")
        for host in (n1, n2):   # n3 must not be ahead of n2, which could not fetch its WAL
            lab.network.cut_port(host.name, n3.name, host.port)
        n1.sql("select pg_logical_emit_message(true, 'lab', '')")
        n1.power_off()
        lost = time.monotonic()
        wait_for(lambda: summary(w), 30, "the witness has the summary")
        wait_for(lambda: record.acknowledged("n2"), 60, "commits resume")
        waited = time.monotonic() - lost
    for host in (n2, w):
        reported = wait_for(lambda host=host: summary(host).get("commit_outage_seconds"), 20, f"{host.name} knows the outage")
        assert abs(reported - waited) < 2 and reported > summary(host)["promotion_seconds"] + 1
        assert summary(host)["outage_seconds"] == reported


def test_explain_does_not_call_blocked_commits_writable(trio):
    primary = trio.primary()
    standby = next(host for host in trio.data_hosts() if host is not primary)
    primary.replctl("cluster", "settings", "synchronous", "2")
    primary.replctl("cluster", "settings", "strict", "on")
    wait_for(lambda: whatif(primary, "--lose", standby.name)["rows"][0]["verdict"] == "blocked", 20, "whatif predicts it")
    assert "is the primary and accepts writes" in trio["w"].replctl("cluster", "explain").out
    standby.power_off()
    wait_for(lambda: "does not accept writes: commits are blocked" in trio["w"].replctl("cluster", "explain").out, 20,
             "explain reports it")
    trio.start_daemon(standby)
    primary.replctl("cluster", "settings", "strict", "off")
    primary.replctl("cluster", "settings", "synchronous", "1")


@pytest.mark.parametrize("synchronous, predicted", [("0", "automatic"), ("1", "manual")])
def test_a_standby_with_a_full_data_disk_votes(new_lab, synchronous, predicted):
    """To vouch for commits it has to change a file in place, which a copy-on-write disk refuses. So that is not predicted."""
    lab = new_lab().build(data=3, witness=False, settings_={**SETTINGS, "synchronous": synchronous})
    n1, n2, n3 = lab.hosts.values()
    with powered_off(n3):
        os.rename(n3.data, n3.data + ".moved")
        os.mkdir(n3.data)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256m", "tmpfs", n3.data], check=True, timeout=20)
        subprocess.run(["cp", "-a", n3.data + ".moved/.", n3.data], check=True, timeout=60)

    def verdict(lost):
        return whatif(n1, "--lose", lost.name)["rows"][0]["verdict"]
    try:
        lab.wait_healthy()
        wait_for(lambda: verdict(n1) == "automatic", 30, "a failover is predicted")
        n3.run("dd", "if=/dev/zero", f"of={n3.data}/filler", "bs=1M", check=False)
        wait_for(lambda: any(each["check"] == "disk" for each in lab.show(n1)["warnings"]), 60, "the full disk is known")
        assert (verdict(n1), verdict(n2)) == (predicted, "not_needed")
        n1.power_off()
        wait_for(lambda: lab.primaries([n2]), 30, "n2 is promoted")
        holds_for(3 * LEASE, lambda: lab.primaries([n2]), "n3 renews its lease")
        os.unlink(f"{n3.data}/filler")
        lab.wait_healthy(90, members=[n2, n3])
    finally:
        n3.power_off()
        subprocess.run(["umount", "-l", n3.data], check=True, timeout=20)


def degrade(lab):
    lab.network.cut_port("n1", "n2", lab["n1"].port)
    wait_for(lambda: any("degraded" in note for note in whatif(lab["n1"])["notes"]), 30, "synchronous mode degrades")


def fall_behind(lab):
    lab.network.cut_port("n1", "n2", lab["n1"].port)
    lab["n1"].sql("create table bulk as select n, repeat('x', 500) from generate_series(1, 6000) n")
    # The election judges by the position in the last heartbeat.
    wait_for(lambda: "max_lag" in lab["n2"].replctl("cluster", "explain").out, 20, "n2 knows how far it is behind")


def cascade(lab):
    lab["n3"].replctl("standby", "follow", "--upstream", "n2")


def lose_witness(lab):
    lab["w"].power_off()


class Topology(NamedTuple):
    hosts: dict     # name: options; "w" is a witness
    settings: dict
    lose: list      # arguments of `cluster whatif`
    expected: tuple  # verdict, obstacle, data_loss
    prepare: object = None


PAIR = {"n1": {}, "n2": {}, "w": {}}
THREE = {"n1": {}, "n2": {}, "n3": {}}
SYNC = {"synchronous": 1, "degrade_delay": f"{DEGRADE_DELAY}s"}
ASYNC = {"synchronous": 0}
PRIMARY = ["--lose", "n1"]
EAST = ["--lose-location", "east"]


def sites(**locations):
    return {name: {"location": location} for name, location in locations.items()}


TOPOLOGIES = {
    "two in the east": Topology(sites(n1="east", n2="east", n3="west", w="third"), SYNC, EAST,
                                ("manual", "no_majority", "possible")),
    "three sites": Topology(sites(n1="east", n2="west", w="third"), SYNC, EAST, ("automatic", "none", "none")),
    "two hosts": Topology({"n1": {}, "n2": {}}, ASYNC, PRIMARY, ("manual", "no_majority", "possible")),
    "two hosts, standby lost": Topology({"n1": {}, "n2": {}}, SYNC, ["--lose", "n2"], ("not_needed", "none", "none")),
    "degraded": Topology(PAIR, SYNC, PRIMARY, ("manual", "synchronous_set", "possible"), degrade),
    "strict": Topology(PAIR, {**SYNC, "strict": "on"}, PRIMARY, ("blocked", "too_few_standbys", "none")),
    "max_lag": Topology(PAIR, {**ASYNC, "max_lag": "1MB"}, PRIMARY, ("manual", "no_candidate", "possible"), fall_behind),
    "manual": Topology(PAIR, {**SYNC, "failover": "manual"}, PRIMARY, ("manual", "no_candidate", "none")),
    "manual, asynchronous": Topology(PAIR, {**ASYNC, "failover": "manual"}, PRIMARY, ("manual", "no_candidate", "possible")),
    "witness down": Topology(PAIR, ASYNC, ["--lose", "n2"], ("manual", "no_majority", "none"), lose_witness),
    "priority 0": Topology({**THREE, "n2": {"priority": 0}}, SYNC, PRIMARY, ("automatic", "none", "none")),
    "cascade": Topology(THREE, SYNC, PRIMARY, ("automatic", "none", "none"), cascade),
    "cascade, asynchronous": Topology(THREE, ASYNC, PRIMARY, ("automatic", "none", "possible"), cascade),
}


@pytest.mark.parametrize("name", TOPOLOGIES)
def test_the_prediction_comes_true(new_lab, name):
    needs_product()
    topology = TOPOLOGIES[name]
    lab = new_lab()
    for number, (host, options) in enumerate(topology.hosts.items(), 1):
        lab.add(host, number, role="witness" if host == "w" else "data", **options)
    lab.start({**SETTINGS, **topology.settings})
    if topology.settings["synchronous"]:
        wait_for(lambda: not whatif(lab["n1"])["notes"], 30, "commits are synchronous")

    def predicted():
        row = whatif(lab["n2"], *topology.lose)["rows"][0]
        if (row["verdict"], row["obstacle"], row["data_loss"]) != topology.expected:
            raise ValueError(row)
        return row
    with lab.writers() as record:
        wait_for(lambda: record.acknowledged("n1"), 20, "writes")
        if topology.prepare:
            topology.prepare(lab)
        row = wait_for(predicted, 30, "the expected prediction")
        print(lab["n2"].replctl("cluster", "whatif").out)
        if topology.lose == EAST:
            findings = lab["n1"].replctl("doctor", form="json", check=False).json["findings"]
            warned = any(each["check"] == "whatif" and each["verdict"] == "warning" and "east" in each["finding"] for each in findings)
            assert warned == (row["verdict"] != "automatic"), findings
        lab.each(lambda lost: lab[lost].power_off(), row["lost"])
        # A primary that has lost its majority writes until its lease ends.
        after = time.monotonic_ns() + int(LEASE * 1e9)
        left = [host for host in lab.data_hosts() if host.name not in row["lost"]]
        if row["verdict"] in ("manual", "blocked"):
            holds_for(2 * LEASE + DEGRADE_DELAY, lambda: not record.acknowledged(since=after), "no writes without an operator")
            if row["verdict"] == "blocked":
                wait_for(lambda: lab.primaries(left), 30, "the promotion")
            lab[row["successor"]].replctl(*operator_command(row), limit=90)
        wait_for(lambda: record.acknowledged(since=after), 30, "writes resume")
    new = lab.primary(left)
    assert new.name in [row["successor"] or "n1", *row["alternatives"]], row
    if row["data_loss"] == "none":
        assert record.lost(new) == []
    if new.name != "n1":
        found = wait_for(lambda: summary(new), 10, "the summary")
        assert (found["loss"] == "none" or found.get("synchronous", False)) == (row["data_loss"] == "none")


def operator_command(row):
    if row["verdict"] == "blocked":
        return ["cluster", "settings", "strict", "off"]
    words = row["command"].split()[1:]
    return words + ["--yes"] if "force-quorum" in words or "--accept-data-loss" in words else words
