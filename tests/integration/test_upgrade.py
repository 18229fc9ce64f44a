"""A cluster of a released commit is upgraded node by node, and works in between. REPLD_RELEASED names the folder with
that commit's programs (tests/compat/build_released.sh makes them)."""
import os
import shutil
import signal

import pytest

from conftest import needs_product
from guarded import wait_writes
from lab import sandbox
from lab.lab import Lab, find_program, wait_for

SETTINGS = {"failover_limit": "off"}


def released_programs():
    """Where the servers' user may run them."""
    build = os.environ.get("REPLD_RELEASED")
    if not build:
        pytest.skip("REPLD_RELEASED names no programs of the released commit")
    folder = os.path.join(sandbox.directory(), "released")
    os.makedirs(folder, 0o755, exist_ok=True)
    for name in ("repld", "replctl", "repld-guard"):
        shutil.copy(find_program(name, build), folder)
    return folder


@pytest.fixture(scope="module")
def lab():
    needs_product()
    released = released_programs()
    with Lab("upgrade") as made:
        for number in (1, 2, 3):
            made.add(f"n{number}", number)
        made.add("w", 9, role="witness")
        for host in made.hosts.values():
            host.programs = released
        made.start(SETTINGS)
        yield made


def upgrade(lab, host):
    """As a package does it: other files, then a restart of both units, the daemon's first."""
    host.stop_daemon()
    host.programs = None
    lab.start_daemon(host)
    guard = host.guard_pid()
    if guard is None:
        return
    os.kill(guard, signal.SIGKILL)
    wait_for(lambda: host.guard_pid() not in (None, guard), 20, f"a new guard on {host.name}")


def in_order(lab):
    """Standbys, the witness, the primary."""
    primary = lab.primary()
    return [*(host for host in lab.hosts.values() if host is not primary), primary]


def switch_to(lab, host):
    host.replctl("standby", "switchover", limit=90)
    assert lab.wait_healthy(90) is host


def test_node_by_node_without_a_failed_write(lab):
    hosts = in_order(lab)
    primary = hosts[-1]
    first = hosts[0]
    with lab.writers([primary]) as record:
        for host in (first, lab["w"]):
            upgrade(lab, host)
            lab.wait_healthy(60)
            wait_writes(record, primary)
    assert record.refused() == [] and record.lost(primary) == []

    # The older daemons would ignore these, whichever version leads.
    for words in (["cluster", "settings", "survive", "location"], ["node", "drain", first.name],
                  ["node", "set", first.name, "synchronous=off"]):
        refused = first.replctl(*words, check=False)
        assert refused.code == 2 and "not supported by the older version of repld" in refused.err, refused

    # Half old, half new: each leads the other, and carries out the other's decisions.
    old = next(host for host in lab.data_hosts() if host.programs and host is not primary)
    old.replctl("cluster", "settings", "max_lag", "32MB")
    for host in (first, old, first, primary):
        switch_to(lab, host)
    for host in (primary, first):
        with lab.writers() as record:
            lab.crash_primary(record)   # test_salvage.py judges the losses of a crash
        if lab.primary() is not host:
            switch_to(lab, host)
    assert "32MB" in first.replctl("cluster", "settings", "max_lag").out

    hosts = in_order(lab)
    primary = hosts[-1]
    with lab.writers([primary]) as record:
        for host in [host for host in hosts if host.programs]:
            upgrade(lab, host)
            lab.wait_healthy(60)
            wait_writes(record, primary)
    assert record.refused() == [] and record.lost(primary) == []


def test_a_new_node_joins_an_old_cluster_and_leaves(lab):
    """The same the other way round: `join.begin` and `join.finish` between versions."""
    primary = lab.primary()
    guest = next(host for host in lab.data_hosts() if host is not primary)
    guest.replctl("node", "leave", limit=90)
    guest.stop_daemon(limit=40)
    guest.programs = os.path.join(sandbox.directory(), "released")
    lab.start_daemon(guest)
    lab.join(guest, primary)
    lab.wait_healthy(90)
