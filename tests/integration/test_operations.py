"""Requests of operators: switchover, members, explanations."""
import contextlib
import os
import pathlib
import subprocess
import threading
import time

import pytest

from conftest import LEASE
from hosts import others
from lab import processes, settings
from lab.lab import holds_for, wait_for

# ---- switchover -------------------------------------------------------------------------------------------


def checks(outcome):
    return {row["check"]: row["verdict"] for row in outcome.json["checks"]}


def test_switchover_checks(trio):
    primary = trio.primary()
    target = others(trio, primary)[0]
    would = target.replctl("standby", "switchover", "--dry-run", form="json")
    assert would.json["to"] == target.node_name and len(would.json["checks"]) > 12, would
    assert {"warning", "ok"} >= set(checks(would).values()), would
    assert trio.primary() is primary
    refused = trio["w"].replctl("standby", "switchover", check=False)
    assert refused.code == 1 and "--to" in refused.err, refused
    refused = target.replctl("standby", "switchover", "--to", "nobody", check=False)
    assert refused.code == 1 and target.node_name in refused.err, refused
    refused = target.replctl("standby", "switchover", "--to", primary.node_name, check=False)
    assert refused.code == 2 and "already" in refused.err, refused
    refused = target.replctl("standby", "switchover", "--to", "w", check=False)
    assert refused.code == 2 and "witness" in refused.err, refused
    # All obstacles are found beforehand, and at once.
    primary.replctl("cluster", "settings", "slot_exclude", "consumer")
    primary.sql("select pg_create_physical_replication_slot('consumer')")
    target.sql("select pg_wal_replay_pause()")
    refused = target.replctl("standby", "switchover", form="json", check=False)
    assert refused.code == 2 and checks(refused)["slots"] == "warning", refused
    assert checks(refused)["replay"] == "refused" and trio.primary() is primary, refused
    target.sql("select pg_wal_replay_resume()")
    primary.sql("select pg_drop_replication_slot('consumer')")


@pytest.mark.usefixtures("default_timings")
def test_a_wrong_bin_directory_blocks_a_switchover(trio):
    """Debian's /usr/bin has wrappers for the clients only. The running server does not notice."""
    primary = trio.primary()
    target = others(trio, primary)[0]

    def restart_with(directory):
        settings.write_file(primary.config, settings.repld_text(primary).replace(trio.bin_dir, directory))
        primary.stop_daemon()
        trio.start_daemon(primary)
        assert trio.wait_healthy() is primary

    def named():
        return [each for each in trio.show(target)["warnings"] if each["check"] == "programs" and trio.dir in each["text"]]
    restart_with(trio.dir)
    for words in (["--dry-run"], []):
        refused = target.replctl("standby", "switchover", *words, form="json", check=False)
        assert refused.code == 2 and checks(refused)["programs"] == "blocked", refused
    wait_for(named, 30, "the directory is named")
    restart_with(trio.bin_dir)
    wait_for(lambda: target.replctl("standby", "switchover", "--dry-run") and not named(), 30, "nothing blocks it")


@pytest.mark.main
def test_switchover(trio):
    for _ in range(3):
        primary = trio.primary()
        target = others(trio, primary)[0]
        with trio.writers() as record:
            wait_for(lambda: len(record.acknowledged()) > 50, 20, "writes")
            moment = time.monotonic_ns()
            done = target.replctl("standby", "switchover", form="json")
            wait_for(lambda: len(record.acknowledged(node=target.name)) > 50, 20, "writes on the new primary")
        assert trio.primary() is target and done.json["to"] == target.node_name, done
        assert [reign.node for reign in record.reigns(since=moment)][-1] == target.name
        assert not record.lost(target)
        trio.wait_healthy(60)


@pytest.mark.usefixtures("default_timings")
def test_switchover_right_after_the_start_of_the_primarys_daemon(trio):
    """The standby is away for a moment, too: the command waits for it."""
    primary = trio.primary()
    target = others(trio, primary)[0]
    assert primary.stop_daemon() == 0
    target.kill_postmaster()
    trio.start_daemon(primary)
    target.replctl("standby", "switchover")
    assert trio.primary() is target
    trio.wait_healthy(60)


def test_switchover_to_a_node_whose_daemon_starts(trio):
    """The command waits for it. It promises nobody anything for a lease, but the old primary's release ends that."""
    primary = trio.primary()
    target = others(trio, primary)[0]
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 50, 20, "writes")
        assert target.stop_daemon() == 0
        starts = threading.Thread(target=trio.start_daemon, args=(target,))
        starts.start()
        moment = time.monotonic_ns()
        primary.replctl("standby", "switchover", "--to", target.node_name)
        wait_for(lambda: len(record.acknowledged(node=target.name)) > 50, 20, "writes on the new primary")
        gap = record.longest_gap(since=moment).seconds
        starts.join()
    assert trio.primary() is target
    assert gap < 1, gap
    trio.wait_healthy(60)


HOOKS = """hooks:
  shell: on
  promotion: echo "%e %n %p" >> {folder}/%e
  demotion: echo "%e %n %p" >> {folder}/%e
  event: echo "%e %n %t" >> {folder}/%e
  events: promoted
"""


def written_by_hooks(folder):
    """The lines of each command."""
    lines = {}
    for name in os.listdir(folder):
        with open(os.path.join(folder, name), encoding="utf-8") as file:
            lines[name] = [tuple(line.split()) for line in file]
    return lines


def test_hooks(trio):
    """The owner's commands run on promotion and demotion, once: on the node that it happens to, and on one that wants
    to hear of all. They do not wait until the event is stored."""
    old = trio.primary()
    new, listener = others(trio, old)
    folders = {host: os.path.join(trio.dir, f"hooks.{host.name}") for host in (listener, new, old)}
    for host, folder in folders.items():
        os.mkdir(folder)
        os.chmod(folder, 0o777)
        scope = "  scope: cluster\n" if host is listener else ""
        settings.write_file(host.config, settings.repld_text(host) + HOOKS.format(folder=folder) + scope)
        host.stop_daemon()
        trio.start_daemon(host)
        settings.write_repld(host)   # for the next start
        trio.wait_healthy(60)
    old.sql("create function withhold() returns trigger language plpgsql as 'begin return null; end';"
            "create trigger withhold before insert on repld.events for each row when (new.event = 'promoted') execute function withhold()",
            database="repld")
    new.replctl("standby", "switchover", limit=60)

    expected = {old: {"demotion"}, new: {"promoted", "promotion"}, listener: {"demotion", "promoted", "promotion"}}

    def all_lines():
        return {host: written_by_hooks(folder) for host, folder in folders.items()}
    wait_for(lambda: all(set(its) >= expected[host] and all(its.values()) for host, its in all_lines().items()), 20,
             "every hook has run")
    new.sql("drop function withhold cascade", database="repld")
    lines = all_lines()
    assert {host: set(its) for host, its in lines.items()} == expected
    for its in lines.values():
        for name, rows in its.items():
            (row,) = rows
            assert row[:2] == (name, str((old if name == "demotion" else new).node_id))
    assert lines[new]["promotion"][0][2] == str(old.node_id)
    wait_for(lambda: new.replctl("cluster", "event", "--event", "hook", form="json").json["events"], 30, "their outcome is an event")


def test_event_of_a_witness(trio):
    """It has no database: the primary writes it. The outcome of a hook is an event of the node that ran it."""
    primary, witness = trio.primary(), trio["w"]
    hooks = "hooks: {event: /bin/true, events: paused, scope: cluster}\n"
    settings.write_file(witness.config, settings.repld_text(witness) + hooks)
    witness.stop_daemon()
    trio.start_daemon(witness)
    settings.write_repld(witness)   # for the next start
    trio.wait_healthy(60)
    primary.replctl("cluster", "pause", "--reason", "an event")
    primary.replctl("cluster", "resume")
    wait_for(lambda: primary.value(f"select count(*) from repld.events where node_id = {witness.node_id}"
                                   " and event = 'hook'", database="repld") > 0, 20, "the table has it")


def test_switchover_goes_on_without_its_command(trio):
    primary = trio.primary()
    target = others(trio, primary)[1]
    words = target.words([trio.binary("replctl"), "--config", target.config, "standby", "switchover"])
    command = subprocess.Popen(words, cwd=target.dir, env=target.environment(), stdout=subprocess.DEVNULL,
                               stderr=subprocess.PIPE, stdin=subprocess.DEVNULL)
    command.stderr.readline()   # the first report of progress
    command.kill()
    command.wait()
    wait_for(lambda: trio.primary() is target, 30, "the switchover ends without its command")
    trio.wait_healthy(60)


@pytest.mark.usefixtures("default_timings")
def test_abort_of_a_switchover_that_has_not_begun(trio):
    """It waits for a target whose daemon is away. The abort is typed on a third node."""
    primary = trio.primary()
    target, third = others(trio, primary)
    assert target.stop_daemon() == 0
    assert primary.stop_daemon() == 0
    trio.start_daemon(primary)
    words = primary.words([trio.binary("replctl"), "--config", primary.config, "standby", "switchover", "--to",
                           target.node_name])
    command = subprocess.Popen(words, cwd=primary.dir, env=primary.environment(), stdin=subprocess.DEVNULL,
                               stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    told = command.stderr.readline()
    assert "waiting until" in told, told

    def shown():
        waiting = third.replctl("cluster", "status", "--operation", form="json").json["waiting_operations"]
        return any(one["to"] == target.node_name and "can take over" in one["waits_until"] for one in waiting)
    wait_for(shown, 8, "the third node tells of it")
    aborts = []

    def answered():
        aborts.append(third.replctl("cluster", "abort", form="json", check=False))
        return aborts[-1].code == 0
    wait_for(answered, 8, "the third node reaches the leader, which was restarted")
    abort = aborts[-1].json
    assert abort["aborted"] and target.node_name in abort["text"], abort
    assert command.wait(10) == 5
    told = command.stderr.read()
    assert "was aborted by" in told, told
    wait_for(lambda: not trio.show(third)["waiting_operations"], 5, "nobody tells of it any more")
    assert "no operation" in third.replctl("cluster", "abort").out
    trio.start_daemon(target)
    trio.wait_healthy(60)
    assert trio.primary() is primary


def test_second_switchover_is_refused(trio):
    primary = trio.primary()
    first, second = others(trio, primary)
    def switch(host):
        return host.replctl("standby", "switchover", check=False)
    outcomes = trio.each(switch, [first, second])
    assert sorted(outcome.code for outcome in outcomes)[0] == 0, outcomes
    # The later one was refused, or came after the first and found another primary.
    trio.wait_healthy(60)
    assert trio.primary() in (first, second)


# ---- members ----------------------------------------------------------------------------------------------


def names(lab, host):
    return {node["name"] for node in lab.show(host)["nodes"]}


def slots(host):
    return {row[0] for row in host.sql("select slot_name from pg_replication_slots")}


def test_node_leaves_and_joins_again(trio):
    primary = trio.primary()
    leaving = others(trio, primary)[0]
    refused = primary.replctl("node", "leave", check=False)
    assert refused.code == 2 and "primary" in refused.err, refused
    refused = primary.replctl("witness", "unregister", "--node", leaving.node_name, check=False)
    assert refused.code == 2 and "data node" in refused.err, refused
    would = leaving.replctl("node", "leave", "--dry-run", form="json").json
    assert would["dry_run"] and leaving.node_name in names(trio, primary)
    leaving.replctl("node", "leave")
    wait_for(lambda: leaving.node_name not in names(trio, primary), 20, "it is no member")
    rest = others(trio, leaving)
    wait_for(lambda: all(f"repld_{leaving.node_id}" not in slots(host) for host in rest), 30, "its slots are gone")
    wait_for(lambda: leaving.value("select count(*) from pg_stat_wal_receiver") == 0, 20, "it streams no more")
    wait_for(lambda: not slots(leaving), 30, "nothing keeps WAL on the server that left")
    trio.join(leaving, primary, replace=True)
    trio.wait_healthy(60)


@contextlib.contextmanager
def receives(host, slot):
    """pg_receivewal reads there."""
    folder = os.path.join(host.dir, "log", "received")
    os.makedirs(folder, exist_ok=True)
    os.chmod(folder, 0o777)
    reader = subprocess.Popen(
        host.words([os.path.join(host.lab.bin_dir, "pg_receivewal"), "--slot", slot, "--directory", folder,
                    "--host", host.run_dir, "--port", str(host.port), "--username", "postgres"]),
        cwd=host.dir, env=host.environment(), stdin=subprocess.DEVNULL)
    try:
        yield
    finally:
        processes.stop(reader)


@pytest.fixture
def without_slot_failover(trio):
    trio.primary().replctl("cluster", "settings", "slot_failover", "off")
    yield
    trio.primary().replctl("cluster", "settings", "slot_failover", "on")


def test_the_slot_of_another_tool_after_a_switchover(trio, without_slot_failover):
    """The former primary has it still, and keeps WAL for it until its consumer reads from the new one."""
    old = trio.primary()
    new = others(trio, old)[0]
    old.sql("select pg_create_physical_replication_slot('barman', true)")
    place = "select restart_lsn from pg_replication_slots where slot_name = 'barman'"
    left_at = old.value(place)
    new.replctl("standby", "switchover", limit=60)
    trio.wait_healthy(60)

    def told():
        findings = new.replctl("doctor", form="json", check=False).json["findings"]
        return any(row["node"] == old.name and row["check"] == "slots" and "barman" in row["finding"] for row in findings)
    wait_for(told, 20, "doctor names the slot")
    assert old.value(place) == left_at

    new.sql("select pg_create_physical_replication_slot('barman', true)")
    with receives(new, "barman"):
        new.sql("select pg_switch_wal()")
        wait_for(lambda: old.value(place) != left_at, 40, "the slot on the former primary follows")
    for host in (old, new):
        host.sql("select pg_drop_replication_slot('barman')")


def test_the_slot_of_another_tool_that_reads_from_a_standby(trio):
    """Its reader is down while repld restarts there: the WAL that it has not read stays."""
    primary = trio.primary()
    standby = others(trio, primary)[0]
    for host in (standby, primary):  # or repld would copy the primary's
        host.sql("select pg_create_physical_replication_slot('reader', true)")
    place = "select restart_lsn from pg_replication_slots where slot_name = 'reader'"
    with receives(primary, "reader"):
        with receives(standby, "reader"):
            wait_for(lambda: standby.value("select active from pg_replication_slots where slot_name = 'reader'"), 20, "read")
            record = pathlib.Path(standby.dir, "state", "other-slots")
            wait_for(lambda: record.exists() and "reader" in record.read_text(encoding="utf-8"), 30, "repld has seen the reader")
        standby.stop_daemon()
        trio.start_daemon(standby)
        left_at, there = standby.value(place), primary.value(place)
        primary.sql("select pg_switch_wal()")
        wait_for(lambda: primary.value(place) != there, 40, "the primary's slot has moved")
        holds_for(12, lambda: standby.value(place) == left_at, "the slot stays through a check of such slots")
    for host in (primary, standby):
        host.sql("select pg_drop_replication_slot('reader')")


def test_unregister_a_node_that_is_away(trio):
    primary = trio.primary()
    away = others(trio, primary)[1]
    away.power_off()
    trio["w"].replctl("standby", "unregister", "--node", away.node_name, limit=90)
    assert away.node_name not in names(trio, primary)
    wait_for(lambda: f"repld_{away.node_id}" not in slots(primary), 30, "its slot is gone")
    away.wipe_data()
    trio.start_daemon(away)
    trio.join(away, primary, replace=True)
    trio.wait_healthy(60)


def test_voters(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]

    def voters():
        return {node["name"] for node in trio.show(primary)["nodes"] if node["voter"]}
    wait_for(lambda: len(voters()) == 3, 30, "three voters")
    before = voters()
    standby.replctl("node", "voter", standby.node_name, "off")
    wait_for(lambda: standby.node_name not in voters(), 20, "it does not vote")
    refused = standby.replctl("node", "voter", standby.node_name, "maybe", check=False)
    assert refused.code == 1 and "maybe" in refused.err, refused
    standby.replctl("node", "voter", standby.node_name, "auto")
    wait_for(lambda: len(voters()) == 3, 20, "three voters again")
    assert len(before) == 3
    assert "already" in standby.replctl("node", "adopt", "--yes").out


# ---- one node, and why ------------------------------------------------------------------------------------


def test_node_status_and_check(trio):
    primary = trio.primary()
    for host in trio.data_hosts():
        status = host.replctl("node", "status", form="json").json
        assert status["role"] == ("primary" if host is primary else "standby"), status
        assert status["server"]["server_version"] > 130000 and status["server"]["free_bytes"] > 0, status
        wait_for(lambda: host.replctl("node", "check", check=False).code == 0, 30, f"{host.name} is in order")
    assert trio["w"].replctl("node", "check").code == 0
    standby = others(trio, primary)[0]
    no_lag = "REPLD_REPLICATION_LAG OK: 0 seconds | lag=0s;300;600"
    wait_for(lambda: standby.replctl("node", "check", "--replication-lag", "--nagios").out.startswith(no_lag), 10, no_lag)
    standby.stop_daemon()
    standby.stop_server()
    wait_for(lambda: primary.replctl("node", "check", "--downstream", check=False).code == 2, 20, "a standby is missing")
    assert primary.replctl("node", "check", check=False).code == 25
    trio.start_daemon(standby)
    trio.wait_healthy(60)


def test_explain(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    told = standby.replctl("cluster", "explain", form="json").json
    assert f'"{primary.node_name}" is the primary and accepts writes' in told["sentences"][0], told
    nodes = {node["name"]: node for node in told["nodes"]}
    assert set(nodes) == {"n1", "n2", "n3", "w"} and all(node["reachable"] for node in nodes.values()), told
    assert "held the lease for" in nodes[primary.node_name]["sentences"][0], told
    text = trio["w"].replctl("cluster", "explain").out
    assert told["sentences"][0] in text and "Recent events" not in text and "promised" not in text, text
    text = trio["w"].replctl("cluster", "explain", "--verbose").out
    assert "Recent events" in text and "held the lease" in text and "promised ballot" in text, text


def told_events(host, event, written):
    """Node and time of each, of those that are in the table, or still in the daemons."""
    events = host.replctl("cluster", "event", "--event", event, form="json").json["events"]
    return [(row["node_name"], row["time"]) for row in events if (row["id"] is not None) == written]


def test_manual_failover(trio):
    """failover = manual: nobody is promoted before a person says so, and `explain` gives the reason."""
    primary = trio.primary()
    standby = others(trio, primary)[0]
    refused = standby.replctl("standby", "promote", check=False)
    assert refused.code == 2 and "still running" in refused.err and "switchover" in refused.err, refused
    primary.replctl("cluster", "settings", "failover", "manual")
    primary.power_off()
    holds_for(4 * LEASE, lambda: not trio.primaries(others(trio, primary)), "no node is elected")
    rest = others(trio, primary)
    assert trio.primaries(rest) == []
    told = standby.replctl("cluster", "explain").out
    assert "manual" in told and "no primary" in told, told
    waiting = told_events(standby, "not_a_candidate", written=False)
    assert {name for name, _ in waiting} == {host.node_name for host in rest} and len(waiting) == len(set(waiting)), waiting
    wait_for(lambda: standby.replctl("standby", "promote", check=False).code == 0, 60, "promoted by hand")
    assert trio.primaries(rest) == [standby]
    wait_for(lambda: set(waiting) <= set(told_events(standby, "not_a_candidate", written=True)), 20, "they are written")
    standby.replctl("cluster", "settings", "failover", "automatic")
    trio.start_daemon(primary)
    trio.wait_healthy(90)
