"""Nobody is promoted without the confirmed commits, and the evidence of a loss is kept (R54, R55)."""
import json
import os
import shlex
import signal

import pytest

from conftest import ASYNCHRONOUS, SETTINGS
from hosts import events
from lab.lab import holds_for, wait_for
from lab.manual import example

STRICT = {**SETTINGS, "strict": "on"}
ORDERS = 60


def build(new_lab, data, settings=None):
    lab = new_lab().build(data=data, witness=data == 2, settings_=settings or STRICT)
    if settings is None:
        wait_for(lambda: lab["n1"].value("select count(*) from pg_stat_replication where sync_state = 'quorum'") == data - 1, 30, "standbys confirm")
    lab["n1"].sql("create table orders (n int, at pg_lsn)")
    lab.wait_replicated(lab["n1"])
    return lab


def place_orders(primary):
    """Returns the WAL file and the offset of a byte that lies after the tenth."""
    for number in range(ORDERS):
        primary.sql("insert into orders values (%s, pg_logical_emit_message(true, 'lab', repeat('x', 20000)))", [number])
    return primary.sql("select (pg_walfile_name_offset(at - 10000)).* from orders where n = 10")[0]


def damage(host, place):
    with open(os.path.join(host.data, "pg_wal", place[0]), "r+b") as file:
        file.seek(place[1] // 8192 * 8192 + 4000)
        file.write(b"\xff")


def orders(host):
    return host.value("select count(*) from orders")


def wait_received(primary, standbys):
    end = primary.value("select pg_current_wal_flush_lsn()")
    wait_for(lambda: all(host.value("select pg_last_wal_receive_lsn() >= %s::pg_lsn", [end]) for host in standbys), 30, "the standbys have the WAL")


def wait_stored(host, primary):
    """Until `host` would remember the last confirmation after a power cut."""
    end = primary.value("select pg_current_wal_flush_lsn() - '0/0'")

    def stored():
        with open(os.path.join(host.dir, "state", "register.json"), encoding="utf-8") as file:
            return json.loads(file.read().partition("\n")[2]).get("confirmed", [0, 0])[1]
    wait_for(lambda: stored() >= end, 30, f"{host.name} has stored the confirmed position")


def advice(host, action):
    def recommended():
        found = host.replctl("cluster", "explain", form="json", check=False).json["recommendation"]
        return found if found and found["action"] == action else None
    return wait_for(recommended, 60, f"explain recommends {action}")


def follow_advice(lab, host):
    """A delayed standby fetches nothing, so the intact copy has to be promoted. No loss has to be accepted for that."""
    found = host.replctl("cluster", "explain", form="json", check=False).json["recommendation"]
    if found and found["action"] in ("promote", "promote_force"):
        lab[found["node"]].replctl(*found["command"].split()[1:], check=False, limit=90)


@pytest.mark.parametrize("replay", ["paused", "delayed"])
@pytest.mark.parametrize("data, settings", [(3, None), (2, None), (3, ASYNCHRONOUS)], ids=["three", "pair", "asynchronous"])
def test_a_winner_with_damaged_wal_gives_way_to_an_intact_copy(new_lab, data, settings, replay):
    lab = build(new_lab, data, settings)
    old, damaged, *intact = lab.data_hosts()
    for host in intact:
        old.replctl("node", "set", host.name, "priority=0")
    old.replctl("cluster", "settings", "failover", "manual" if replay == "delayed" else "automatic")
    if replay == "paused":
        damaged.sql("select pg_wal_replay_pause()")
    else:
        damaged.sql("alter system set recovery_min_apply_delay = '1h'")
        damaged.sql("select pg_reload_conf()")
        wait_for(lambda: damaged.value("show recovery_min_apply_delay") == "1h", 10, "replay is delayed")
    place = place_orders(old)
    wait_received(old, [damaged, *intact])
    damage(damaged, place)
    if intact:
        old.power_off()
    else:   # The former primary has more than the winner, and cannot stand until that one has failed.
        lab.network.cut_port(old.name, damaged.name, old.port)
        old.sql("set synchronous_commit = local; create table unconfirmed ()")
        os.chmod(old.data, 0o777)
        old.kill_postmaster()
    if replay == "delayed":
        advice(damaged, "promote")
        damaged.replctl("standby", "promote", "--wait", "1s", check=False)
    wait_for(lambda: "replay ends at" in damaged.log_text(), 60, "the promotion is called off")
    assert not lab.primaries([damaged]) or orders(damaged) == ORDERS
    os.chmod(old.data, 0o700)
    lab.network.heal()
    if replay == "delayed":
        wait_for(lambda: lab.primaries() or follow_advice(lab, damaged), 90, "a promotion")
    new, = wait_for(lab.primaries, 90, "a failover")
    assert orders(new) == ORDERS
    wait_for(lambda: events(new, "wal_not_replayed"), 60, "the damage is reported")


def test_a_standby_whose_wal_has_shrunk_waits_for_a_holder_or_an_operator(new_lab):
    lab = build(new_lab, 2)
    old, new, witness = lab.hosts.values()
    place = place_orders(old)
    wait_stored(new, old)
    for host in lab.hosts.values():
        host.power_off()
    damage(new, place)
    for host in (new, witness):
        lab.start_daemon(host)
    advised = advice(new, "accept_data_loss")
    assert advised["may_have_more"] == [old.name] and advised["known_loss_bytes"] > 900000
    holds_for(5, lambda: not lab.primaries([new]), "the standby is not promoted")
    for options in ([], ["--force"]):
        assert new.replctl("standby", "promote", *options, check=False).code == 2
    new.replctl("standby", "promote", "--accept-data-loss", "--yes", limit=90)
    assert orders(new) < ORDERS
    lab.start_daemon(old)
    assert lab.wait_healthy(90) is new   # that loss was accepted, so nothing holds the rewind back
    evidence = wait_for(lambda: events(new, "failover_summary"), 30, "the summary")[-1]["evidence"]
    assert evidence["loss"] != "none" and evidence["synchronous"] == "false"


def test_a_former_primary_with_damaged_wal_fetches_it_from_a_standby(new_lab):
    lab = build(new_lab, 2)
    old, standby, _ = lab.hosts.values()
    old.replctl("node", "set", standby.name, "priority=0")
    place = place_orders(old)
    wait_stored(old, old)
    old.power_off()
    damage(old, place)
    lab.start_daemon(old)
    assert lab.wait_healthy(90) is old
    assert orders(old) == orders(standby) == ORDERS


def test_a_member_with_lost_commits_is_not_rewound_until_an_operator_decides(new_lab):
    """The voters hear nothing of the last confirmations, so the election cannot know of them."""
    lab = build(new_lab, 2, {**STRICT, "lease_duration": "30s", "heartbeat_interval": "400ms"})
    old, new, witness = lab.hosts.values()
    wait_for(lambda: old.value("select sync_state from pg_stat_replication") == "quorum", 30, "the standby confirms")
    witness.daemon.send_signal(signal.SIGSTOP)
    new.daemon.send_signal(signal.SIGSTOP)
    place = place_orders(old)
    wait_stored(old, old)
    for host in lab.hosts.values():
        host.power_off()
    damage(new, place)
    for host in (new, witness):
        lab.start_daemon(host)
    wait_for(lambda: lab.primaries([new]), 90, "a failover")
    assert orders(new) < ORDERS
    lab.start_daemon(old)
    wait_for(lambda: [each for each in lab.glance(witness)["warnings"] if each["check"] == "confirmed WAL"], 60, "the loss is reported")
    assert witness.replctl("cluster", "show", check=False).code == 25
    for words in (["node", "rejoin"], ["standby", "clone", "--yes"]):
        assert old.replctl(*words, check=False, limit=120).code == 2
    witness.replctl("cluster", "resume", "--accept-data-loss", "--dry-run")
    holds_for(3, lambda: orders(old) == ORDERS, "the former primary keeps its commits")
    summary = new.replctl("cluster", "explain", form="json", check=False).json["last_failover"]
    assert summary["loss"] != "none" and not summary.get("synchronous")
    witness.replctl(*shlex.split(example("design/recovery.md#a-failover-has-lost-confirmed-commits"), comments=True)[1:])
    assert lab.wait_healthy(90) is new
    wait_for(lambda: events(new, "confirmed_wal_lost"), 30, "the event is stored")
    incident, = new.replctl("cluster", "lost", form="json").json["incidents"]
    assert len(incident["rows"]) == ORDERS - orders(new)


def test_a_standby_receives_a_damaged_record_again(new_lab):
    lab = build(new_lab, 2)
    primary, standby, _ = lab.hosts.values()
    standby.sql("select pg_wal_replay_pause()")
    place = place_orders(primary)
    wait_received(primary, [standby])
    damage(standby, place)
    standby.sql("select pg_wal_replay_resume()")
    wait_for(lambda: orders(standby) == ORDERS, 60, "the standby has replayed every order")
    assert lab.wait_healthy(60) is primary


def test_a_standby_receives_its_last_page_again(new_lab):
    lab = build(new_lab, 2)
    primary, standby, _ = lab.hosts.values()
    primary.switch_wal()
    lab.wait_replicated(primary)
    standby.sql("select pg_wal_replay_pause()")
    primary.sql("insert into orders values (0)")   # replay pauses only after the next record
    primary.sql("insert into orders values (1, pg_logical_emit_message(true, 'lab', repeat('x', 200)))")
    wait_received(primary, [standby])
    name, offset = primary.sql("select (pg_walfile_name_offset(at - 100)).* from orders where n = 1")[0]
    with open(os.path.join(standby.data, "pg_wal", name), "r+b") as file:
        file.seek(offset)
        file.write(b"\xff")
    server = standby.postmaster()
    standby.sql("select pg_wal_replay_resume()")
    wait_for(lambda: orders(standby) == 2, 60, "the standby has replayed both orders")
    assert lab.wait_healthy(60) is primary and standby.postmaster() != server


def test_a_standby_whose_start_waits_for_missing_wal_does_not_prevent_a_failover(new_lab):
    """In synchronous mode it does, because the missing WAL may have been the only copy of a commit."""
    lab = build(new_lab, 3, {**SETTINGS, "synchronous": "0"})
    old, new, short = lab.hosts.values()
    old.sql("checkpoint")
    old.sql("select pg_switch_wal()")
    place = place_orders(old)
    lab.wait_replicated(old)
    short.sql("checkpoint")   # a restartpoint, after which consistency needs the last segment
    short.sql("checkpoint")
    for host in lab.hosts.values():
        host.power_off()
    os.remove(os.path.join(short.data, "pg_wal", place[0]))
    for host in (new, short):
        lab.start_daemon(host)
    assert wait_for(lambda: lab.primaries([new, short]), 45, "a failover") == [new]
    assert orders(new) == ORDERS
    short.replctl("standby", "clone", "--yes", limit=120)   # as advised: no server streams before its WAL has been verified
    assert orders(short) == ORDERS
