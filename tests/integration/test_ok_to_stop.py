"""`node ok-to-stop`, and the same answer in `node drain` and `doctor`; a standby that load balancers would not find."""
import re
import signal

import pytest

import hints
from conftest import PATIENT
from hosts import events
from lab.lab import wait_for
from paired import roles


def ask(host, *options):
    return host.replctl("node", "ok-to-stop", *options, form="json", check=False, limit=120)


def reasons(host, *options):
    """Empty: yes."""
    answer = ask(host, "--dry-run", *options)
    assert answer.code == (0 if answer.json["ok"] else 2), answer
    return {(each["cause"], each["node"]) for each in answer.json["reasons"]}


def settle(lab):
    for host in lab.hosts.values():
        host.replctl("node", "ok-to-stop", "--release")
    for host in lab.hosts.values():
        host.replctl("node", "ok-to-stop", "--dry-run", "--wait", "1min", limit=90)


@pytest.fixture
def pair(duo):
    settle(duo)
    return (duo, *roles(duo), duo["w"])


def test_no_second_host_while_the_witness_reboots(pair):
    lab, primary, standby, w = pair
    assert ask(w).code == 0
    assert reasons(standby) == {("reserved", "w")}
    w.stop_daemon(signal.SIGPWR)
    w.power_off()
    for host in (primary, standby):
        assert reasons(host) == {("no_majority", None), ("away", "w")}
        assert host.replctl("node", "drain", host.name, check=False).code == 2
    wait_for(lambda: not all(node["reachable"] for node in lab.glance(standby)["nodes"]), 20, "the absence counts as planned")
    doctor = standby.replctl("doctor", form="json", check=False)
    assert doctor.code == 25 and [each["check"] for each in doctor.json["findings"] if each["verdict"] == "problem"] == ["voters"]
    assert ask(standby, "--wait", "2s").code == 2
    assert reasons(standby, "--node", "w") == {("unreachable", None)}

    w.start_daemon()
    assert ask(standby, "--wait", "1min").code == 0
    with lab.writers() as record:
        standby.power_off()
        before = len(record.acknowledged())
        wait_for(lambda: len(record.acknowledged()) > before + 10, 30, "writes continue")
    lab.start_daemon(standby)
    assert ask(primary, "--wait", "1min", "--dry-run").json["successor"] == standby.name
    assert lab.primary() is primary and not events(primary, "fence")


def test_of_hosts_that_ask_at_once_one_gets_the_turn(pair):
    lab, *hosts = pair
    for _ in range(5):
        answers = lab.each(ask, hosts)
        assert sorted(answer.code for answer in answers) == [0, 2, 2], answers
        settle(lab)


def test_the_life_of_a_reservation(pair):
    lab, primary, standby, w = pair
    assert ask(standby, "--dry-run").json["reserved_seconds"] is None
    assert not reasons(w)
    assert ask(primary, "--node", standby.name).json["reserved_seconds"] == 900
    assert ask(standby).code == 0, "its holder may ask again"
    assert any(f"@{primary.name}" in str(each) for each in wait_for(lambda: events(primary, "node_reserved"), 20, "the event"))
    shown = w.replctl("cluster", "show", form="json").json
    assert [(each["check"], each["node"]) for each in shown["warnings"]] == [("reservation", standby.name)]
    assert w.replctl("node", "drain", primary.name, check=False).code == 2

    standby.stop_daemon()
    lab.start_daemon(standby)
    lab.wait_healthy()
    standby.replctl("standby", "switchover", limit=90)
    wait_for(lambda: reasons(w) == {("reserved", standby.name)}, 30, "it outlasts a restart of repld and a switchover")
    w.replctl("node", "ok-to-stop", "--release", "--node", standby.name)

    assert ask(w, "--for", "3s", "--wait", "1min").code == 0
    assert ask(primary, "--dry-run", "--wait", "1min").code == 0
    wait_for(lambda: not lab.glance(primary)["warnings"], 20, "the notice ends")
    for options in (("--for", "2d"), ("--node", "nobody"), ("--wait", "soon"), ("--release", "--for", "1min")):
        assert ask(w, *options).code in (1, 2), options
    assert not reasons(primary)


def test_no_while_writes_would_stop(pair):
    lab, primary, standby, w = pair
    w.replctl("cluster", "settings", "strict", "on")
    wait_for(lambda: [reasons(host) for host in (primary, standby, w)] == [{("commits_block", None)}] * 2 + [set()], 20, "strict")
    w.replctl("cluster", "settings", "strict", "off")

    w.replctl("cluster", "pause")
    wait_for(lambda: reasons(primary) == {("paused", None)}, 20, "the pause")
    wait_for(lambda: not reasons(standby), 20, "a standby may go down in a pause")
    w.replctl("cluster", "resume")

    w.replctl("cluster", "settings", "failover", "manual")
    wait_for(lambda: not reasons(primary), 20, "a reboot is a switchover even so")
    w.replctl("cluster", "settings", "failover", "automatic")

    primary.sql("create unlogged table cache as select 1")
    wait_for(lambda: reasons(primary) == {("unlogged_tables", None)}, 90, "the unlogged rows")
    primary.sql("drop table cache")
    lab.wait_healthy()


def test_a_drained_member_does_not_block(trio):
    primary = trio.wait_healthy()
    spare = next(trio[node["name"]] for node in trio.glance(primary)["nodes"] if not node["voter"])
    if spare.role == "witness":
        primary.replctl("node", "voter", "w", "on")
        spare = next(host for host in trio.data_hosts() if host is not primary)
        primary.replctl("node", "voter", spare.name, "off")
    other = next(host for host in trio.data_hosts() if host not in (primary, spare))
    settle(trio)
    spare.power_off()
    wait_for(lambda: reasons(other) == {("away", spare.name)}, 30, "the spare is away")
    assert other.replctl("node", "drain", other.name, check=False).code == 2
    hints.follow(other, ask(other, "--dry-run").json["reasons"][0]["hint"], "node drain")
    wait_for(lambda: not reasons(other) and not reasons(primary), 30, "the others may go down")
    trio.start_daemon(spare)
    primary.replctl("node", "undrain", spare.name)


def test_two_hosts_without_a_witness(new_lab):
    lab = new_lab().build(data=2, witness=False, settings_=PATIENT)
    settle(lab)
    lab["n2"].replctl("node", "leave", limit=90)
    assert reasons(lab["n1"]) == {("no_successor", None)}


def test_a_standby_without_http_is_no_silent_successor(pair):
    _, primary, standby, w = pair

    def differences():
        return [(each["name"], each["impact"]) for each in w.replctl("cluster", "diff", form="json", check=False).json["differences"]
                if each["kind"] == "repld.yaml"]
    assert not differences()
    with hints.edited(standby.config, lambda text: re.sub(r"(?m)^http:.*\n", "", text)):
        standby.daemon.send_signal(signal.SIGHUP)
        wait_for(lambda: differences() == [("http.listen", "blocking")], 20, "the difference")
        assert w.replctl("doctor", check=False).code == 25
        assert standby.replctl("standby", "switchover", "--dry-run", check=False).code == 2
        hints.hint_of(w, "fitness", standby.name)
        assert reasons(primary) == {("no_successor", standby.name)}
        with hints.edited(standby.config, lambda text: text.replace("postgres:\n", "postgres:\n  accept_differences: [http.listen]\n")):
            standby.daemon.send_signal(signal.SIGHUP)
            wait_for(lambda: not reasons(primary), 30, "the difference is accepted")
    standby.daemon.send_signal(signal.SIGHUP)
    wait_for(lambda: not differences(), 20, "the difference is gone")
