"""A standby that streams from another standby: n4 behind n3, while n3, the primary and others fail.

Judged by the walreceivers and by the rows that arrive, not by the nodes' word about themselves.
"""
import time

import pytest
from conftest import SETTINGS, Shelf, needs_product
from lab.host import Host
from lab.lab import wait_for

# The node that is elected when nobody is behind.
PRIORITIES = {"n1": 100, "n2": 90, "n3": 80, "n4": 70}


def build(lab):
    for number, (name, priority) in enumerate(PRIORITIES.items(), 1):
        lab.add(name, number, priority=priority)
    lab.add("w", 9, role="witness")
    lab.each(Host.initdb, lab.data_hosts())
    lab["n1"].start_server()
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    for name in ("n2", "n3", "w"):
        lab.join(lab[name], lab["n1"], replace=True)
    token = lab["n1"].replctl("cluster", "token").out.strip()
    joined = lab["n4"].replctl("node", "join", lab["n1"].peer, "--token", token, "--replace", "--upstream", "n3", limit=120)
    assert "n3" in joined.out, joined


@pytest.fixture(scope="module")
def shelf():
    needs_product()
    kept = Shelf(build)
    yield kept
    kept.drop()


@pytest.fixture
def four(shelf, request):
    """n1 is the primary, n2 and n3 stream from it, n4 from n3."""
    session = request.session
    if getattr(session, "broken", False):
        session.broken = False
        shelf.drop()
    lab = shelf.take()
    try:
        whole(lab, {"n2": "n1", "n3": "n1", "n4": "n3"}, 90)
    except BaseException:
        session.broken = True
        raise
    yield lab
    for host in lab.hosts.values():
        if not host.daemon_runs():
            lab.start_daemon(host)
    try:
        wait_for(lambda: lab.primary(), 60, "a primary")
        if lab.primary().name != "n1":
            wait_for(lambda: lab["n1"].replctl("standby", "switchover", check=False).code == 0, 90, "n1 leads again")
    except BaseException:
        session.broken = True
        raise


def upstream(lab, name):
    """Whose WAL the server of `name` receives; None: nobody's."""
    rows = lab[name].sql("select status, sender_host, sender_port from pg_stat_wal_receiver")
    if len(rows) != 1 or rows[0][0] != "streaming":
        return None
    found = [host.name for host in lab.data_hosts() if (host.address, host.port) == rows[0][1:]]
    return found[0] if found else None


def whole(lab, expected, limit):
    """Everybody streams from the right upstream, and a fresh row gets everywhere."""
    wait_for(lambda: {name: upstream(lab, name) for name in expected} == expected, limit, f"streaming {expected}")
    arrives(lab, expected)
    lab.wait_synchronous(members=[host for host in lab.hosts.values() if host.daemon_runs()])


def arrives(lab, names, limit=20):
    primary = lab.primary()
    primary.sql("create table if not exists fresh (at bigint)")
    mark = time.monotonic_ns()
    primary.sql("insert into fresh values (%s)", [mark])
    for name in names:
        wait_for(lambda: lab[name].sql("select 1 from fresh where at = %s", [mark]), limit, f"a new row on {name}")


def row_of(lab, name):
    lines = lab[name].replctl("cluster", "show", check=False).out.splitlines()
    return next(line for line in lines if line.count("|") > 5 and line.split("|")[1].strip() == name)


def test_chosen_and_shown(four):
    shown = {node["name"]: node for node in four.show(four["n1"])["nodes"]}
    assert shown["n4"]["upstream"] == "n3" and shown["n4"]["upstream_wished"] == "n3", shown["n4"]
    refused = four["n3"].replctl("standby", "follow", "--upstream", "n4", check=False)
    assert refused.code == 2 and "loop" in refused.err, refused
    refused = four["n4"].replctl("standby", "follow", "--upstream", "w", check=False)
    assert refused.code == 2 and "witness" in refused.err, refused
    refused = four["n4"].replctl("standby", "follow", "--upstream", "n77", check=False)
    assert refused.code == 1 and "n3" in refused.err, refused
    four["n4"].replctl("standby", "follow", "--upstream", "primary", "--dry-run")
    assert upstream(four, "n4") == "n3"
    told = four["n4"].replctl("standby", "follow", "--upstream", "primary")
    assert upstream(four, "n4") == "n1" and '"n1"' in told.out, told
    told = four["n4"].replctl("standby", "follow", "--upstream-node-id", "3")
    assert upstream(four, "n4") == "n3" and '"n3"' in told.out, told
    assert 'is streaming from "n3"' in four["n4"].replctl("standby", "follow").out
    checked = four["n1"].replctl("node", "check", check=False)
    assert checked.code == 0, checked


def test_upstream_dies_and_returns(four):
    moment = time.monotonic()
    four["n3"].power_off()
    wait_for(lambda: upstream(four, "n4") == "n1", 30, "n4 streams from the primary")
    print(f"streams from the primary after {time.monotonic() - moment:.1f} s")
    arrives(four, ["n2", "n4"])
    wait_for(lambda: "! n1" in row_of(four, "n4"), 10, "the upstream is marked")
    assert "it is unreachable" in four["n1"].replctl("cluster", "show", check=False).out
    four.start_daemon(four["n3"])
    moment = time.monotonic()
    whole(four, {"n2": "n1", "n3": "n1", "n4": "n3"}, 90)
    print(f"back after {time.monotonic() - moment:.1f} s")


def test_primary_dies(four):
    """n2 is elected; n3 follows it, and n4 stays with n3."""
    with four.writers() as record:
        wait_for(lambda: len(record.acknowledged("n1")) > 100, 20, "writes")
        four["n1"].power_off()
        wait_for(lambda: record.reigns()[-1].node != "n1", 30, "another node acknowledges writes")
        new = record.reigns()[-1].node
        followers = {"n2": new, "n3": new, "n4": "n3"}
        followers.pop(new)
        whole(four, followers, 30)
    assert not record.lost(four[new])
    four.start_daemon(four["n1"])
    whole(four, {"n1": new, **followers}, 90)


def test_upstream_becomes_the_primary(four):
    with four.writers() as record:
        wait_for(lambda: len(record.acknowledged("n1")) > 100, 20, "writes")
        receiver = four["n4"].value("select pid from pg_stat_wal_receiver")
        four["n3"].replctl("standby", "switchover")
        whole(four, {"n1": "n3", "n2": "n3", "n4": "n3"}, 60)
    print("the same walreceiver" if four["n4"].value("select pid from pg_stat_wal_receiver") == receiver
          else "another walreceiver")
    assert not record.lost(four["n3"])


def test_helps_in_synchronous_mode(four):
    """Two standbys are to confirm: with n2 gone n4 is needed at the primary, and leaves it when n2 is back."""
    four["n1"].replctl("cluster", "settings", "synchronous", "2")
    try:
        def names():
            return four["n1"].value("show synchronous_standby_names")
        wait_for(lambda: "n2" in names() and "n3" in names() and "n4" not in names(), 30, "n2 and n3 confirm")
        assert upstream(four, "n4") == "n3"
        four["n2"].power_off()
        wait_for(lambda: "n4" in names() and upstream(four, "n4") == "n1", 60, "n4 confirms")
        arrives(four, ["n3", "n4"])
        four.start_daemon(four["n2"])
        wait_for(lambda: "n2" in names() and "n4" not in names(), 90, "n2 confirms again")
        whole(four, {"n2": "n1", "n3": "n1", "n4": "n3"}, 60)
    finally:
        four.primary().replctl("cluster", "settings", "synchronous", "1")


def test_a_standby_that_synchronous_mode_needs_is_not_cascaded(new_lab):
    n3 = new_lab().build(data=3, witness=False, settings_={**SETTINGS, "synchronous": "2"})["n3"]
    for options in (["--dry-run"], []):
        assert n3.replctl("standby", "follow", "--upstream", "n2", *options, check=False).code == 2
    n3.replctl("cluster", "settings", "synchronous", "1")
    wait_for(lambda: n3.replctl("standby", "follow", "--upstream", "n2", check=False, limit=90).code == 0, 90, "n3 streams from n2")
