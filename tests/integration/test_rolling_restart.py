"""`cluster restart`: the order of the nodes, and what clients notice of it (docs/maintenance.md)."""
import concurrent.futures
import contextlib
import os
import signal

import pytest

import hints
from conftest import PATIENT
from lab.lab import wait_for
from lab.pooler import Load, fill, known_to_repld
from paired import roles

REFUSED, STOPPED, NEEDS_OPERATOR = 2, 5, 6


def restart(host, *options, check=True):
    return host.replctl("cluster", "restart", *options, form="json", check=check, limit=300)


def start_times(lab):
    return {host.name: host.value("select pg_postmaster_start_time()") for host in lab.data_hosts()}


def values(lab, name):
    return {int(host.value(f"show {name}")) for host in lab.data_hosts()}


@contextlib.contextmanager
def configured(host, name, value):
    """Without a reload, so that repld has to find it in the file."""
    path = os.path.join(host.data, "postgresql.conf")
    with open(path, "a", encoding="utf-8") as file:
        size = file.tell()
        file.write(f"\n{name} = '{value}'\n")
    try:
        yield
    finally:
        os.truncate(path, size)


@contextlib.contextmanager
def held_restart(lab):
    """A restart whose first standby cannot shut down until the block ends. Yields the command's future, and that standby."""
    primary = lab.primary()
    first = lab[restart(primary, "--dry-run").json["nodes"][0]]
    writer = first.value("select pid from pg_stat_activity where backend_type = 'background writer'")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        os.kill(writer, signal.SIGSTOP)
        try:
            command = pool.submit(restart, primary, check=False)
            wait_for(lambda: "restarting standby" in lab["w"].replctl("cluster", "status", "--operation").out, 30, "it is shown")
            yield command, first, pool
        finally:
            os.kill(writer, signal.SIGCONT)


def test_raising_and_lowering_max_connections_fails_no_transaction(trio):
    fill(trio)
    old = trio.primary()
    (usual,) = values(trio, "max_connections")
    with known_to_repld(trio, old) as pooler, Load(trio, pooler) as load:
        old.replctl("cluster", "parameter", "max_connections", str(usual + 20))
        raised = restart(old, "--pending").json
        assert values(trio, "max_connections") == {usual + 20}
        new = trio.primary()
        assert new is not old and raised["primary"] == new.name and raised["nodes"][-1] == old.name, raised

        old.replctl("cluster", "parameter", "max_connections", str(usual))
        lowered = restart(old, "--pending").json
        assert values(trio, "max_connections") == {usual}
        assert trio.primary() is new and lowered["nodes"][0] == new.name and len(lowered["nodes"]) == 3, lowered
    assert load.failed == 0 and load.done > 50, load.output
    assert restart(old, "--pending").json["nodes"] == []
    assert "rolling restart requested by" in old.replctl("cluster", "event", "--event", "switchover").out


def test_a_primary_that_would_not_start_is_not_stopped(trio):
    primary = trio.primary()
    before = start_times(trio)
    with configured(primary, "shared_preload_libraries", "no_such_library"):
        refused = primary.replctl("cluster", "restart", check=False)
        assert refused.code == REFUSED and "no_such_library" in refused.err, refused
        refused = primary.replctl("node", "service", "--action", "restart", "--failover", check=False)
        assert refused.code == REFUSED and "no_such_library" in refused.err, refused
    assert start_times(trio) == before


def test_it_excludes_other_operations_and_can_be_aborted(trio):
    primary = trio.primary()
    before = start_times(trio)
    with held_restart(trio) as (command, first, pool):
        other = next(host for host in trio.data_hosts() if host not in (primary, first))
        for words in (("standby", "switchover"), ("cluster", "restart"), ("cluster", "upgrade", "--to", "18")):
            refused = other.replctl(*words, check=False)
            assert refused.code == REFUSED and "rolling restart is in progress" in refused.err, refused
        aborting = pool.submit(other.replctl, "cluster", "abort")
        wait_for(lambda: other.replctl("cluster", "status", form="json").json["operation"]["abort_requested"], 20, "the abort arrives")
    assert "stopped the rolling restart" in aborting.result().out and command.result().code == STOPPED
    trio.wait_healthy(60)
    assert [name for name, time in start_times(trio).items() if time != before[name]] == [first.name]


@pytest.mark.usefixtures("default_timings")
def test_it_continues_after_a_crash_of_the_daemon(trio):
    primary = trio.primary()
    before = start_times(trio)
    logged = len(primary.log_text())
    with held_restart(trio):
        primary.stop_daemon(signal.SIGKILL)
        primary.start_daemon()
    wait_for(lambda: "completed the rolling restart" in primary.log_text()[logged:].partition("resuming an interrupted")[2],
             120, "it is completed")
    assert trio.wait_healthy(60) is not primary
    assert all(time != before[name] for name, time in start_times(trio).items())


def test_raised_and_lowered_at_once_with_strict_synchronous_commits(trio):
    fill(trio)
    primary = trio.primary()
    (connections,), (locks,) = values(trio, "max_connections"), values(trio, "max_locks_per_transaction")
    primary.replctl("cluster", "settings", "synchronous", "2")
    try:
        primary.replctl("cluster", "settings", "strict", "on")
        wait_for(lambda: "synchronous" in primary.replctl("cluster", "restart", "--dry-run", check=False).err, 30, "it is refused")
        primary.replctl("cluster", "settings", "synchronous", "1")
        primary.replctl("cluster", "parameter", "max_connections", str(connections + 5))
        primary.replctl("cluster", "parameter", "max_locks_per_transaction", str(locks - 5))
        with known_to_repld(trio, primary) as pooler, Load(trio, pooler) as load:
            assert len(restart(primary, "--pending").json["nodes"]) == 5
            assert restart(primary).json["primary"] != primary.name
        assert load.failed == 0, load.output
        assert (values(trio, "max_connections"), values(trio, "max_locks_per_transaction")) == ({connections + 5}, {locks - 5})
    finally:
        primary.replctl("cluster", "settings", "strict", "off")
        primary.replctl("cluster", "settings", "synchronous", "1")


def test_a_cascaded_standby_is_restarted_before_its_upstream(trio):
    old = trio.primary()
    middle, leaf = (host for host in trio.data_hosts() if host is not old)
    leaf.replctl("standby", "follow", "--upstream", middle.name)
    try:
        done = restart(old).json
        assert done["nodes"] == [leaf.name, middle.name, old.name] and trio.primary() is middle, done
    finally:
        leaf.replctl("standby", "follow", "--upstream", "primary")


def test_it_stops_when_the_first_standby_does_not_come_back(trio):
    primary = trio.primary()
    before = start_times(trio)
    first = trio[restart(primary, "--dry-run").json["nodes"][0]]
    with configured(first, "shared_preload_libraries", "no_such_library"):
        stopped = primary.replctl("cluster", "restart", "--force", check=False, limit=300)
        assert stopped.code == NEEDS_OPERATOR and f'could not restart "{first.name}"' in stopped.err, stopped
        assert "no_such_library" in stopped.err, "PostgreSQL's reason is quoted"
    trio.wait_healthy(120)
    assert [name for name, time in start_times(trio).items() if time != before[name]] == [first.name]


def test_a_single_node_is_restarted_in_place_also_if_its_daemon_dies(new_lab):
    lab = new_lab()
    lab.build(data=1, witness=False)
    host = lab.primary()
    before = start_times(lab)
    assert "in place" in restart(host).json["steps"][0]
    assert lab.primary() is host and start_times(lab) != before

    writer = host.value("select pid from pg_stat_activity where backend_type = 'background writer'")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        os.kill(writer, signal.SIGSTOP)
        try:
            pool.submit(restart, host, check=False)
            wait_for(lambda: "stopping" in open(os.path.join(host.data, "postmaster.pid"), encoding="utf-8").read(), 30, "the shutdown begins")
            host.stop_daemon(signal.SIGKILL)
        finally:
            os.kill(writer, signal.SIGCONT)
    host.start_daemon()
    wait_for(lambda: "completed the rolling restart" in host.log_text().rpartition("resuming an interrupted")[2]
             and "resuming an interrupted" in host.log_text(), 120, "it is completed")
    assert lab.wait_healthy(60) is host and not lab.show(host)["paused"]


def test_a_restart_of_more_standbys_than_are_synchronous(new_lab):
    lab = new_lab()
    lab.build(data=4, settings_=PATIENT)
    old = lab.primary()
    wait_for(lambda: old.value("select count(*) = 2 from pg_stat_replication where sync_state = 'quorum'"), 30, "the set is full")
    before = {host.name: host.postmaster() for host in lab.data_hosts()}
    old.replctl("cluster", "restart", limit=180)
    assert lab.wait_healthy(60) is not old
    assert all(host.postmaster() != before[host.name] for host in lab.data_hosts())


def test_the_advice_of_doctor_applies_a_lowered_limit(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT)
    primary, _ = roles(lab)
    primary.replctl("cluster", "parameter", "max_prepared_transactions", "5")
    primary.replctl("cluster", "restart", "--pending", limit=120)
    primary, _ = roles(lab)
    primary.replctl("cluster", "parameter", "max_prepared_transactions", "2")
    found = primary.replctl("doctor", form="json", check=False).json["findings"]
    hint, = {each["hint"] for each in found if each["check"] == "settings" and each["hint"]}
    hints.follow(primary, hint, "(?:cluster|node)")
    lab.wait_healthy(60)
    assert [host.value("show max_prepared_transactions") for host in lab.data_hosts()] == ["2", "2"]
