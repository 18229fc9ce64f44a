"""Hosts lose power, one or all, and come back: in any order there is one primary, and the right one.

Servers are started by the machine, after `replctl node start-check` as the drop-ins have it, or by their daemons.
"""
import itertools
import signal
import time

import pytest

from conftest import PATIENT, WITH_PASSWORD
from lab.lab import NotInTime, wait_for
from test_rogue import boot


def all_off(lab):
    """At once, as near as it goes. Returns ns of just after."""
    lab.each(lambda host: host.power_off(), lab.hosts.values())
    return time.monotonic_ns()


def back(lab, hosts, autostart, pause=0.3):
    """In this order. `autostart`: the machine starts PostgreSQL, before the daemon is there."""
    for host in hosts:
        if autostart and host.role == "data":
            boot(host)
        lab.start_daemon(host)
        time.sleep(pause)   # the order is under test


def settled(lab, record):
    """Whole, and the primary acknowledges writes."""
    new = lab.wait_healthy(90)
    again = time.monotonic_ns()
    wait_for(lambda: record.first(new.name, after=again), 30, f"{new.name} acknowledges writes")
    return new


def one_at_a_time(record, since):
    """The nodes that acknowledged since then, one after the other: nobody comes twice."""
    names = [reign.node for reign in record.reigns(since=since)]
    assert len(names) == len(set(names)), names
    return names


@pytest.mark.parametrize("order", list(itertools.permutations(["n1", "n2", "n3"])), ids="-".join)
@pytest.mark.usefixtures("mode")
def test_all_hosts_in_every_order(trio, order):
    """Fault B3: nothing is lost but, in asynchronous mode, WAL that had not been sent."""
    turn = list(itertools.permutations(["n1", "n2", "n3"])).index(order)
    hosts = [trio[name] for name in order]
    hosts.insert(turn % 4, trio["w"])
    before = trio.primary()
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(before.name)) > 200, 30, "writes")
        replicated = trio.wait_replicated(before)
        off = all_off(trio)
        back(trio, hosts, autostart=turn % 2 == 0)
        new = settled(trio, record)
    print(f"{before.name} was the primary; order {' '.join(host.name for host in hosts)}: {new.name}, "
          f"lost {len(record.lost(new))}")
    # All clients were cut off when the power went, so the writes after it are one reign.
    assert {write.node for write in record.begun_after(None, off)} == {new.name}
    assert record.wrongly_lost(new, lambda write: write.node == before.name and replicated < write.end and write.start < off) == []


@pytest.mark.usefixtures("mode")
def test_quick_reboot_of_the_primary(trio):
    """Fault B1: the machine is back before its lease has run out; its server is not writable before it is elected anew."""
    old = trio.primary()
    term = trio.show(old)["term"]
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(old.name)) > 100, 30, "writes")
        replicated = trio.wait_replicated(old)
        old.power_off()
        off = time.monotonic_ns()
        boot(old)
        assert old.value("select pg_is_in_recovery()") is True
        trio.start_daemon(old)
        new = settled(trio, record)
    assert trio.show(new)["term"] > term
    one_at_a_time(record, replicated)
    assert record.wrongly_lost(new, lambda write: write.node == old.name and replicated < write.end and write.start < off) == []


@pytest.mark.parametrize("autostart", [False, True], ids=["daemons", "machine"])
def test_stale_host_comes_first(trio, autostart):
    """Fault B3, synchronous: a node without the last writes may not lead, although a majority is there; nothing is lost."""
    primary = trio.primary()
    stale = next(host for host in trio.data_hosts() if host is not primary)
    third = next(host for host in trio.data_hosts() if host not in (primary, stale))
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 100, 30, "writes")
        stale.power_off()
        missed = time.monotonic_ns()
        wait_for(lambda: len(record.acknowledged(primary.name, since=missed)) > 200, 60, "writes that it misses")
        off = all_off(trio)
        back(trio, [stale, trio["w"]], autostart)
        with pytest.raises(NotInTime):
            wait_for(lambda: trio.primaries([stale]), 6, "the stale host leads")
        back(trio, [third, primary], autostart)
        new = settled(trio, record)
    assert {write.node for write in record.begun_after(None, off)} == {new.name}
    assert record.lost(new) == []


def test_a_cold_start_prefers_the_former_primary_to_a_standby_without_its_slots(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT, options=WITH_PASSWORD)
    standby, primary = lab["n1"], lab["n2"]  # a tie goes to the lower id
    primary.replctl("standby", "switchover", limit=120)
    assert lab.wait_healthy(60) is primary
    standby.stop_daemon(signal.SIGKILL)
    primary.sql("select pg_create_physical_replication_slot('backup', true)")
    wait_for(lambda: "backup" in primary.replctl("cluster", "slots", check=False).out, 20, "repld knows the slot")
    lab["w"].stop_daemon()
    primary.stop_daemon(signal.SIGKILL)
    for host in (primary, standby):
        host.stop_server()  # a clean shutdown leaves both with the same WAL
    for host in (primary, standby):
        lab.start_daemon(host)
    assert lab.wait_healthy(60, lab.data_hosts()) is primary
    assert primary.value("select count(*) from pg_replication_slots where slot_name = 'backup'") == 1
