"""Two data nodes in each of two locations and a witness in a third: `survive = location`, `node set` and `node drain`.

The tests share one cluster and run in this order. The last one destroys it.
"""
import re
import signal
import time
from collections.abc import Iterator

import pytest

from conftest import LEASE, PATIENT, SETTINGS, Shelf, needs_product
from guarded import elsewhere, wait_writes
from lab import http, settings
from lab.host import Host
from lab.lab import Lab, holds_for, wait_for
from paired import roles

LOCATIONS = {"n1": "east", "n2": "east", "n3": "west", "n4": "west", "w": "third"}


@pytest.fixture(scope="module")
def shelf() -> Iterator[Shelf]:
    needs_product()

    def build(lab: Lab) -> None:
        lab.build(data=4, settings_=dict(SETTINGS, degrade_delay="3s"))
        for name, location in LOCATIONS.items():
            lab["n1"].replctl("node", "set", name, f"location={location}")
        lab["n1"].replctl("cluster", "settings", "survive", "location")
    held = Shelf(build)
    yield held
    held.drop()


@pytest.fixture
def sites(shelf: Shelf) -> Lab:
    lab = shelf.take()
    wait_protected(lab)
    return lab


def near(lab: Lab, host: Host) -> list[Host]:
    return [each for each in lab.hosts.values() if LOCATIONS[each.name] == LOCATIONS[host.name]]


def remote(lab: Lab, host: Host) -> list[Host]:
    return [each for each in lab.data_hosts() if LOCATIONS[each.name] != LOCATIONS[host.name]]


def synchronous_names(primary: Host) -> set[str]:
    return set(re.findall(r'"([^"]+)"', primary.value("show synchronous_standby_names"))) - {"_repld_rule"}


def warnings(lab: Lab, host: Host) -> str:
    return "\n".join(warning["text"] for warning in lab.show(host)["warnings"])


def wait_protected(lab: Lab) -> Host:
    """Commits wait for the other location only, all five vote, and nothing is reported."""
    primary = lab.wait_healthy(60)
    expected = {host.node_name for host in remote(lab, primary)}
    wait_for(lambda: synchronous_names(primary) == expected and lab.show(primary)["quorum"]["voters"] == 5
             and not warnings(lab, primary), 30, f"commits wait for one of {expected}")
    return primary


def power_on(lab: Lab, hosts: list[Host]) -> None:
    lab.network.heal()
    for host in hosts:
        lab.start_daemon(host, limit=30)


def test_losing_the_location_of_the_primary_loses_no_commit(sites: Lab) -> None:
    old = sites.primary()
    lost = near(sites, old)
    with sites.writers() as record:
        wait_writes(record, old)
        # The location keeps running, so a local confirmation would acknowledge a commit that is then lost.
        for host in lost:
            for other in sites.hosts.values():
                if other not in lost:
                    sites.network.cut_pair(host.name, other.name)
        new = sites[elsewhere(record, old)]
    assert new in remote(sites, old)
    assert record.lost(new) == []
    wait_for(lambda: "synchronous replication is degraded" in warnings(sites, new), 20, "the degraded state is shown")
    sites.network.heal()
    assert wait_protected(sites) is new


def test_losing_the_other_location_degrades_to_a_local_standby(sites: Lab) -> None:
    primary = sites.primary()
    lost = remote(sites, primary)
    neighbor = next(host for host in near(sites, primary) if host is not primary)
    with sites.writers([primary]) as record:
        wait_writes(record, primary)
        for host in lost:
            host.power_off()
        wait_for(lambda: synchronous_names(primary) == {neighbor.node_name}, 30, "the local standby takes over")
        wait_writes(record, primary)
        wait_for(lambda: "synchronous replication is degraded" in warnings(sites, primary), 10, "it is shown")
        power_on(sites, lost)
        assert wait_protected(sites) is primary
    assert record.lost(primary) == []


def test_losing_the_witness_changes_nothing(sites: Lab) -> None:
    primary = sites.primary()
    with sites.writers([primary]) as record:
        sites["w"].power_off()
        holds_for(2 * LEASE, lambda: sites.primaries() == [primary], "the primary stays")
        wait_writes(record, primary)
    assert record.refused() == []
    power_on(sites, [sites["w"]])


def test_a_topology_that_cannot_survive_is_reported(sites: Lab) -> None:
    host = sites["n2"]
    moved = host.replctl("node", "set", "w", "location=east")
    assert "needs members in 3 locations" in moved.err, moved
    wait_for(lambda: 'losing location "east" would leave no majority' in warnings(sites, host), 10, "show warns")
    assert "third location" in host.replctl("doctor", check=False).out
    host.replctl("node", "set", "w", "location=third")


@pytest.mark.parametrize("typed", ["East", "east "])
def test_a_misspelled_location_is_reported(sites: Lab, typed: str) -> None:
    host = sites["n1"]
    assert '"east"' in host.replctl("node", "set", "w", f"location={typed}").err
    wait_for(lambda: any(warning["check"] == "survive" and f'"{typed}"' in warning["text"] and not warning.get("advisory")
                         for warning in sites.show(host)["warnings"]), 10, "show warns")
    assert f'"{typed}"' in host.replctl("cluster", "whatif", check=False).err
    host.replctl("node", "set", "w", "location=third")


def test_cluster_show_names_the_synchronous_standbys(sites: Lab) -> None:
    primary = sites.primary()
    shown = sites.show(primary)["synchronous"]
    assert shown["required"] == 1 and set(shown["standbys"]) == synchronous_names(primary)
    assert ", ".join(shown["standbys"]) in primary.replctl("cluster", "show").out


@pytest.mark.parametrize("words, complaint", [
    (["n2", "priority=-1"], 'invalid value for "priority"'),
    (["n2", "priority="], 'invalid value for "priority"'),
    (["n2", "colour=red"], 'unknown node attribute "colour"'),
    (["n2", "priority"], "expected KEY=VALUE"),
    (["n2", "name=n3"], "is used by node 3"),
    (["n2", "name=3"], '"n3"'),
    (["n2", 'name=a"b'], 'invalid value for "name"'),
    (["w", "priority=5"], "It is a witness"),
    (["n7", "priority=5"], '"n7"'),
])
def test_node_set_rejects_bad_input(shelf: Shelf, words: list[str], complaint: str) -> None:
    outcome = shelf.take()["n1"].replctl("node", "set", *words, check=False)
    assert outcome.code != 0 and complaint in outcome.err, outcome


def test_synchronous_and_reads_can_be_turned_off(sites: Lab) -> None:
    primary = sites.primary()
    standby, other = remote(sites, primary)
    standby.replctl("node", "set", standby.name, "synchronous=off", "reads=OFF", "--dry-run")
    assert http.ask(standby, "/replica").code == 200
    standby.replctl("node", "set", standby.name, "synchronous=off", "reads=off")
    assert synchronous_names(primary) == {other.name}
    wait_for(lambda: http.ask(standby, "/replica").code == 503, 10, "it serves no reads")
    assert http.ask(standby, "/health").code == 200
    standby.replctl("node", "set", standby.name, "synchronous=on", "reads=on")


def test_a_synchronous_standby_is_renamed_under_load(sites: Lab) -> None:
    primary = sites.primary()
    standby, other = remote(sites, primary)
    with sites.writers([primary]) as record:
        for name in ("renamed", standby.name):
            primary.replctl("node", "set", str(standby.node_id), f"name={name}")
            wait_for(lambda name=name: synchronous_names(primary) == {name, other.name} and primary.sql(
                "select 1 from pg_stat_replication where application_name = %s and sync_state = 'quorum'", [name]),
                20, f"it confirms commits as {name}")
            if name != standby.name:
                wait_for(lambda: "in repld.yaml, but the cluster uses" in warnings(sites, primary), 10, "it is shown")
            wait_writes(record, primary)
    assert record.refused() == []
    assert "manual copy" not in standby.log_text()


def test_a_file_that_disagrees_is_reported(sites: Lab) -> None:
    host = remote(sites, sites.primary())[0]
    with open(host.config, encoding="utf-8") as file:
        text = file.read()
    settings.write_file(host.config, text.replace("node:\n", "node:\n  priority: 7\n"))
    host.daemon.send_signal(signal.SIGHUP)
    wait_for(lambda: 'node.priority is "7" in repld.yaml' in warnings(sites, sites["w"]), 20, "another node shows it")
    assert host.replctl("cluster", "show", check=False).code == 0
    assert host.log_text().count("configuration reloaded") == 1
    assert f"replctl node set {host.name} priority=" in host.replctl("doctor", check=False).out
    assert "would set priority=7" in host.replctl("standby", "register", "--force", "--dry-run").out
    host.replctl("standby", "register", "--force")
    wait_for(lambda: not warnings(sites, sites["w"]), 20, "the warning is gone")


def test_a_drained_primary_hands_over_and_keeps_its_vote(sites: Lab) -> None:
    drained = sites.primary()
    assert "would switch over" in drained.replctl("node", "drain", drained.name, "--dry-run").out
    sites["w"].replctl("node", "drain", drained.name, limit=120)
    primary = sites.primary()
    assert primary is not drained and drained.name not in synchronous_names(primary)
    wait_for(lambda: http.ask(drained, "/replica").code == 503, 10, "it serves no reads")
    refused = drained.replctl("standby", "switchover", check=False)
    assert refused.code != 0 and "drained" in refused.out + refused.err, refused

    drained.stop_server()
    holds_for(LEASE, lambda: drained.postmaster() is None, "repld leaves the server stopped")
    for command in (["cluster", "show"], ["doctor"]):
        outcome = primary.replctl(*command, check=False)
        assert outcome.code == 0 and "is drained" in outcome.out, outcome.out
    assert primary.sql("select 1 from pg_replication_slots where slot_name = %s", [f"repld_{drained.node_id}"])

    # Without the witness and the primary, the majority needs the vote of the drained node.
    with sites.writers([host for host in sites.data_hosts() if host is not drained]) as record:
        wait_writes(record, primary)
        moment = time.monotonic_ns()
        sites["w"].power_off()
        primary.power_off()
        new = sites[elsewhere(record, primary, after=moment)]
    assert record.lost(new) == []
    assert drained.postmaster() is None
    power_on(sites, [sites["w"], primary])
    drained.replctl("node", "undrain", drained.name)
    wait_protected(sites)
    assert http.ask(drained, "/replica").code == 200


def test_force_quorum_names_whole_locations(sites: Lab) -> None:
    primary = sites.primary()
    left = remote(sites, primary)
    with sites.writers([primary]) as record:
        wait_writes(record, primary)
    for host in [sites["w"], *near(sites, primary)]:
        host.power_off()
    wait_for(lambda: sites.show(left[0])["leader"] is None, 20, "the lease has expired")
    unknown = left[0].replctl("cluster", "force-quorum", "--lost-location", "north", "--yes", check=False)
    assert unknown.code != 0 and 'no node in location "north"' in unknown.err, unknown
    ahead = max(left, key=lambda host: host.value("select pg_last_wal_receive_lsn() - '0/0'"))
    ahead.replctl("cluster", "force-quorum", "--lost-location", LOCATIONS[primary.name], "--lost-location", "third",
                  "--yes", limit=90)
    assert sites.wait_healthy(60, members=left) is ahead
    assert record.lost(ahead) == []


def test_a_drained_node_is_told_to_restart_after_its_crash_recovery(new_lab):
    lab = new_lab()
    lab.build(data=2, settings_=PATIENT)
    old, new = roles(lab)
    old.power_off()
    wait_for(lambda: lab.primaries([new]), 60, "a failover")
    new.replctl("node", "drain", old.node_name, "--force")
    lab.start_daemon(old, limit=30)
    wait_for(lambda: new.replctl("cluster", "event", "--event", "follow_failed", form="json").json["events"], 40, "the refusal")
    old.replctl("node", "service", "--action", "restart")
    wait_for(lambda: new.value("select count(*) from pg_stat_replication"), 40, "it streams")
