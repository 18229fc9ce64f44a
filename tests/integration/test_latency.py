"""Slow disks and long links delay a change of primary, and never prevent it (R53). The timings are the defaults."""
import itertools
import re

import pytest
from conftest import MODES, PATIENT
from hosts import events

from lab import pairwise, slow_disk, slow_link
from lab.lab import holds_for, wait_for


def build(new_lab, data=2, **values):
    lab = new_lab()
    slow_disk.install(lab)
    lab.build(data=data, witness=data == 2, settings_={**PATIENT, **values}, options={"postgres": slow_disk.SERVER})
    lab["n1"].sql("create table kept as select 1 as n; checkpoint; select pg_switch_wal()", deadline=60)
    for host in lab.data_hosts():
        wait_for(lambda host=host: host.sql("table kept"), 30, f"{host.name} has the row")
    return lab


def takes_over(lab, host, limit=90):
    wait_for(lambda: lab.primaries([host]), limit, f"{host.name} is the primary")
    host.sql("insert into kept values (2)", deadline=limit)
    assert host.sql("select distinct n from kept order by n") == [(1,), (2,)]


def findings(host, *verdicts):
    found = host.replctl("doctor", form="json", check=False).json["findings"]
    return {(each["node"], each["check"]) for each in found if each["verdict"] in verdicts}


def measured_warning(lab, fsync):
    """About the witness. doctor also reports a write that is still in progress, so this waits for the time of a whole one."""
    def warning():
        found, = (each for each in lab["n1"].replctl("doctor", form="json", check=False).json["findings"]
                  if (each["node"], each["check"], each["verdict"]) == ("w", "latency", "warning"))
        return int(re.findall(r"(\d+) ms", found["finding"])[0]) >= int(2000 * fsync) and found
    return wait_for(warning, 40, "doctor warns, and has measured the witness's disk")


def downtime(host):
    return host.replctl("cluster", "whatif", "--lose", host.name, form="json", check=False).json["rows"][0]["downtime_seconds"] or 0


def awaited(host):
    nodes = host.replctl("cluster", "explain", form="json", check=False).json["nodes"]
    return next(node for node in nodes if node["name"] == host.name).get("election_awaits", [])


def test_the_deciding_voter_has_a_slow_disk(new_lab):
    lab = build(new_lab)
    old, new = lab.data_hosts()
    slow_disk.slow_fsync(lab["w"], 2)
    wait_for(lambda: downtime(old) > 14, 40, "whatif counts the witness's writes")
    assert ("w", "latency") in findings(old, "warning")
    old.power_off()
    wait_for(lambda: lab["w"].number in awaited(new), 60, "explain names the witness")
    takes_over(lab, new)
    server = new.postmaster()
    new.replctl("cluster", "settings", "max_lag", "32MB")
    assert new.postmaster() == server and not events(new, "commits_held")


def test_the_suggested_lease_ends_the_latency_warning(new_lab):
    lab = build(new_lab)
    slow_disk.slow_fsync(lab["w"], 1)
    lease = re.search(r"lease_duration to (\w+)", str(measured_warning(lab, 1))).group(1)
    lab["n1"].replctl("cluster", "settings", "lease_duration", lease)
    wait_for(lambda: ("w", "latency") in findings(lab["n1"], "ok"), 40, "the warning ends")


def test_a_node_joins_while_the_deciding_voter_has_a_slow_disk(new_lab):
    lab = build(new_lab)
    server = lab["n1"].postmaster()
    slow_disk.slow_fsync(lab["w"], 2)
    lab["n2"].power_off()
    joiner = lab.add("n3", 3)
    lab.start_daemon(joiner)
    lab.join(joiner, lab["n1"])
    assert joiner.sql("table kept") and lab["n1"].postmaster() == server


def test_a_node_joins_a_slow_primary_and_becomes_synchronous(new_lab):
    lab = build(new_lab, synchronous="0")
    primary, joiner = lab["n1"], lab.add("n3", 3)
    server = primary.postmaster()
    slow_disk.slow_fsync(primary, 2)
    lab.start_daemon(joiner)
    joiner.replctl("node", "join", primary.peer, "--token", primary.replctl("cluster", "token").out.strip(), limit=600)
    primary.replctl("cluster", "pause")
    primary.replctl("cluster", "resume")
    primary.replctl("cluster", "settings", "synchronous", "1")
    wait_for(lambda: primary.value("select count(*) from pg_stat_replication where sync_state = 'quorum'") == 2, 180, "both confirm")
    wait_for(lambda: primary.value("select count(*) from repld.nodes", database="repld") == 4, 60, "the schema is up to date")
    assert primary.postmaster() == server


def test_the_key_is_changed_beside_a_slow_disk(new_lab):
    lab = build(new_lab)
    slow_disk.slow_fsync(lab["w"], 2.2)
    lab["n1"].replctl("cluster", "settings", "max_lag", "32MB")
    measured_warning(lab, 2.2)
    lab["n1"].replctl("cluster", "key", limit=60)


def test_a_witness_with_a_slow_disk_joins(new_lab):
    lab = build(new_lab)
    joiner = lab.add("w2", 8, role="witness")
    lab.start_daemon(joiner)
    slow_disk.slow_fsync(joiner, 2)
    lab.join(joiner, lab["n1"])
    lab.wait_healthy(60)


def test_a_failover_is_possible_as_soon_as_a_slow_witness_has_joined(new_lab):
    lab = new_lab()
    slow_disk.install(lab)
    old, new = lab.build(data=2, witness=False, settings_=PATIENT).data_hosts()
    witness = lab.add("w", 9, role="witness")
    lab.start_daemon(witness)
    slow_disk.slow_fsync(witness, 1)
    lab.join(witness, old)
    old.power_off()
    wait_for(lambda: lab.primaries([new]), 60, "n2 takes over")


@pytest.mark.parametrize("synchrony, slow, event",
                         pairwise.sample([*itertools.product(MODES, ["n1", "n2", "n3"], ["lost_host", "crash", "switchover"])]))
def test_a_data_node_has_a_slow_disk(new_lab, synchrony, slow, event):
    lab = build(new_lab, data=3, synchronous=str(MODES[synchrony]))
    old, new, _ = lab.data_hosts()
    old.replctl("node", "set", "n3", "priority=0")
    slow_disk.slow_fsync(lab[slow], 2)
    if event == "switchover":
        new.replctl("standby", "switchover", limit=400)
        assert "fencing the primary" not in old.log_text()
    elif event == "crash":
        old.kill_postmaster()
        new, = wait_for(lab.primaries, 240, "a primary")
    else:
        old.power_off()
    takes_over(lab, new, 240)
    server = new.postmaster()
    holds_for(20, lambda: new.postmaster() == server, "it stays the primary")


@pytest.mark.parametrize("values", [{"synchronous": "0"}, {"synchronous": "1"}], ids=["async", "sync"])
def test_hosts_are_half_a_second_apart(new_lab, values):
    lab = build(new_lab, data=3, **values)
    first, second, third = lab.data_hosts()
    first.replctl("node", "set", "n1", "priority=1")
    slow_link.set_distance(lab, 0.5)
    wait_for(lambda: downtime(first) > 7, 30, "whatif counts the round trips")
    assert not findings(first, "problem", "unknown")
    second.replctl("standby", "switchover", limit=120)
    takes_over(lab, second)
    second.power_off()
    takes_over(lab, wait_for(lambda: lab.primaries([first, third]), 90, "a new primary")[0])


def test_a_join_and_a_forced_promotion_over_long_links(new_lab):
    lab = build(new_lab, failover="manual")
    old, joiner = lab["n1"], lab.add("n3", 3)
    lab.start_daemon(joiner)
    slow_link.set_distance(lab, 0.5)
    lab.join(joiner, old)
    lab.wait_healthy(60)
    old.power_off()
    wait_for(lambda: not lab.show(joiner)["leader"], 30, "the lease has ended")
    joiner.replctl("standby", "promote", "--force", limit=120)
    takes_over(lab, joiner)


def test_a_candidate_catches_up_over_a_long_link(new_lab):
    lab = build(new_lab, data=3)
    old, new, _ = lab.data_hosts()
    old.replctl("node", "set", "n3", "priority=0")
    old.sql("insert into kept select 1 from generate_series(1, 50000)")
    lab.network.cut_port("n1", "n2", old.port)
    old.sql("create table last as select 1")
    slow_link.set_distance(lab, 0.5)
    old.power_off()
    takes_over(lab, new, 120)
    assert new.sql("table last")


def test_a_standby_that_gives_no_wal_does_not_block_an_asynchronous_failover(new_lab):
    lab = build(new_lab, data=3, synchronous="0")
    old, new, ahead = lab.data_hosts()
    old.replctl("node", "set", "n3", "priority=0")
    for source in (old, ahead):
        lab.network.cut_port(source.name, "n2", source.port)
    old.sql("create table last as select 1")
    wait_for(lambda: ahead.sql("table last"), 30, "it is ahead")
    old.power_off()
    takes_over(lab, new)
    wait_for(lambda: events(new, "salvage_failed"), 30, "the loss is reported")


def test_unsent_wal_arrives_over_a_lossy_link(new_lab):
    lab = build(new_lab, synchronous="0")
    old, new = lab.data_hosts()
    slow_link.set_distance(lab, 0.3, 0.01)
    lab.network.cut_port("n1", "n2", old.port)
    old.sql("insert into kept select 1 from generate_series(1, 15000)")
    old.sql("alter system set shared_preload_libraries = 'missing'")   # so that it cannot take over again
    old.kill_postmaster()
    takes_over(lab, new, 180)
    assert new.value("select count(*) from kept") == 15002


@pytest.mark.parametrize(("values", "can_fetch"), [({"synchronous": "1"}, True), ({"synchronous": "0"}, True), ({"synchronous": "0"}, False)],
                         ids=["sync", "async", "fetch_fails"])
def test_a_ready_standby_fetches_the_lead_of_a_slow_one(new_lab, values, can_fetch):
    lab = build(new_lab, data=3, **values)
    old, slow, ready = lab.data_hosts()
    slow_disk.make_backlog(old, [slow], 40)
    for source in [old] if can_fetch else [old, slow]:
        lab.network.cut_port(source.name, ready.name, source.port)
    old.sql("create table last as select 1")
    end = old.value("select pg_current_wal_flush_lsn()")
    wait_for(lambda: slow.value("select pg_last_wal_receive_lsn() >= %s", (end,)), 30, "it is ahead")
    old.power_off()
    assert wait_for(lambda: lab.primaries([slow, ready]), 120, "a new primary") == [ready if can_fetch else slow]
    assert lab.primary([slow, ready]).sql("table last")


def test_a_former_primary_streams_before_it_may_vote(new_lab):
    lab = build(new_lab, lease_duration="20s")
    old, new = lab.data_hosts()
    old.power_off()
    takes_over(lab, new)
    lab.start_daemon(old)
    wait_for(lambda: lab.streaming(old, new), 60, "it streams")
    assert lab.show(new)["quorum"]["reached"] == 2
    old.replctl("standby", "switchover")
    takes_over(lab, old)
