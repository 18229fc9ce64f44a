"""Patroni's HTTP interface as its tools use it: the fields that they read, and the real check_patroni.

check_patroni is no package of Debian 12. The tests run the one on the PATH, or the source in the folder CHECK_PATRONI
(with Debian's python3-nagiosplugin and python3-requests); otherwise they are skipped.
"""
import os
import shutil
import sys
import time

import pytest

from lab import http, settings
from lab.lab import wait_for

OK, WARNING, CRITICAL = 0, 1, 2
STARTED = "select (pg_postmaster_start_time() at time zone 'UTC')::text || '+00:00'"
# Of a primary. pg_control_checkpoint() has it only after the first checkpoint.
TIMELINE = "select ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int"


def others(lab, host):
    return [each for each in lab.data_hosts() if each is not host]


# ---- fields -----------------------------------------------------------------------------------------------------


def test_node_document(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    begin = int(time.time())
    wait_for(lambda: "postmaster_start_time" in http.ask(primary, "/patroni").json, 20, "the server was asked")
    wait_for(lambda: http.ask(primary, "/patroni").json["dcs_last_seen"] >= begin, 20, "a majority was heard again")
    told = http.ask(primary, "/patroni").json
    assert (told["state"], told["role"]) == ("running", "primary"), told
    assert told["patroni"] == {"version": "4.0.0", "scope": trio.show()["cluster"], "name": primary.node_name}
    assert told["timeline"] == primary.value(TIMELINE)
    assert told["database_system_identifier"] == str(primary.value("select system_identifier from pg_control_system()"))
    assert told["postmaster_start_time"] == primary.value(STARTED)
    wait_for(lambda: {(each["application_name"], each["state"]) for each in http.ask(primary, "/patroni").json["replication"]}
             == {(host.node_name, "streaming") for host in others(trio, primary)}, 20, "both standbys are listed")
    assert begin - 1 <= told["dcs_last_seen"] <= time.time(), (told, begin)
    here, there = primary.value("select pg_current_wal_lsn() - '0/0'"), told["xlog"]["location"]
    assert 0 < there <= here
    told = http.ask(standby, "/patroni").json
    assert (told["role"], told["replication_state"], told["xlog"]["paused"]) == ("replica", "streaming", False), told
    assert http.ask(trio["w"], "/patroni").json["role"] == "witness"


def test_pending_restart(trio):
    standby = others(trio, trio.primary())[0]
    standby.sql("alter system set max_connections = 70")
    standby.sql("select pg_reload_conf()")
    try:
        told = wait_for(lambda: http.ask(standby, "/patroni").json.get("pending_restart_reason"), 30, "it is told")
        assert told == {"max_connections": {"old_value": "60", "new_value": "70"}}
    finally:
        standby.sql("alter system reset max_connections")
        standby.sql("select pg_reload_conf()")
    wait_for(lambda: "pending_restart" not in http.ask(standby, "/patroni").json, 30, "no restart is needed any more")


def test_nothing_is_told_of_a_server_that_has_ended(trio):
    """Who restarts a server because of pending_restart must not be told to do it again."""
    standby = others(trio, trio.primary())[0]
    for change in ("set max_connections = 70", "reset max_connections"):
        standby.sql(f"alter system {change}")
        standby.sql("select pg_reload_conf()")
        wait_for(lambda: "pending_restart" in http.ask(standby, "/patroni").json, 30, "a restart is needed")
        standby.replctl("node", "service", "--action", "restart")
        told = wait_for(lambda: (now := http.ask(standby, "/patroni").json).get("postmaster_start_time") and now,
                        20, "the server was asked")
        assert told["postmaster_start_time"] == standby.value(STARTED)
        assert "pending_restart" not in told
    trio.wait_healthy(60)


def test_configuration_is_the_same_everywhere_and_follows_the_settings(trio):
    def told():
        return {http.ask(host, "/config").text for host in trio.hosts.values()}
    (before,) = told()
    assert http.ask(trio["w"], "/config").json["ttl"] == 2
    trio.primary().replctl("cluster", "settings", "max_lag", "32MB")
    wait_for(lambda: len(told()) == 1 and before not in told(), 10, "changed at every node")
    assert http.ask(trio["w"], "/config").json["maximum_lag_on_failover"] == 32 * 1024 * 1024
    trio.primary().replctl("cluster", "settings", "max_lag", "16MB")
    wait_for(lambda: told() == {before}, 10, "as it was")


def test_history(trio):
    old = trio.primary()
    new = others(trio, old)[0]
    left = old.value(TIMELINE)
    old.replctl("standby", "switchover", "--to", new.node_name)
    trio.wait_healthy(60)
    for host in trio.data_hosts():
        told = wait_for(lambda: [line for line in http.ask(host, "/history").json if line[0] == left and line[3]],
                        40, f"{host.name} knows when")
        ((_, place, reason, when, who),) = told
        assert who == new.node_name and reason == "no recovery target specified", told
        assert abs(new.value("select extract(epoch from now() - %s::timestamptz)::int", (when,))) < 60, told
        timeline = new.value(TIMELINE)
        file = os.path.join(new.data, "pg_wal", f"{timeline:08X}.history")
        with open(file, encoding="utf-8") as history:
            high, low = history.read().strip().splitlines()[-1].split("\t")[1].split("/")
        assert place == (int(high, 16) << 32) + int(low, 16), told


# ---- check_patroni ----------------------------------------------------------------------------------------------


@pytest.fixture
def check():
    """check(host, "node_is_alive", ...): exit code and output of check_patroni."""
    source = os.environ.get("CHECK_PATRONI")
    program = shutil.which("check_patroni")
    if not source and not program:
        pytest.skip("check_patroni is not installed, and CHECK_PATRONI names no folder with its source")

    def run(host, *words):
        start = ["env", f"PYTHONPATH={source}", sys.executable, "-B", "-m", "check_patroni"] if source else [program]
        return host.run(*start, "-e", f"http://{host.address}:{settings.HTTP_PORT}", *words, check=False)
    return run


def expect(outcome, code):
    assert outcome.code == code, outcome


def test_checks_of_a_node(trio, check):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    for host in trio.hosts.values():
        expect(check(host, "node_is_alive"), OK)
        expect(check(host, "node_patroni_version", "--patroni-version", "4.0.0"), OK)
        expect(check(host, "node_is_primary"), OK if host is primary else CRITICAL)
        expect(check(host, "node_is_leader"), OK if host is primary else CRITICAL)
        expect(check(host, "node_is_leader", "--is-standby-leader"), CRITICAL)
        expect(check(host, "node_is_pending_restart"), OK)
    for words in ([], ["--max-lag", "10MB"], ["--max-lag", "1048576"], ["--is-sync"]):
        expect(check(standby, "node_is_replica", *words), OK)
        expect(check(primary, "node_is_replica", *words), CRITICAL)
    timeline = str(http.ask(primary, "/patroni").json["timeline"])
    expect(check(standby, "node_tl_has_changed", "--timeline", timeline), OK)
    expect(check(standby, "node_tl_has_changed", "--timeline", "999"), CRITICAL)


def test_checks_of_a_cluster(trio, check):
    primary = trio.primary()
    state = os.path.join(primary.dir, "check_patroni.state")
    for host in trio.hosts.values():
        expect(check(host, "cluster_has_leader"), OK)
        expect(check(host, "cluster_has_replica", "--warning", "2:", "--critical", "1:", "--max-lag", "10MB"), OK)
        expect(check(host, "cluster_node_count", "--warning", "3:", "--healthy-warning", "3:", "--healthy-critical", "2:"), OK)
        expect(check(host, "cluster_has_scheduled_action"), OK)
        expect(check(host, "cluster_is_in_maintenance"), OK)
    # The first call knows no hash to compare with.
    expect(check(primary, "cluster_config_has_changed", "--state-file", state, "--save"), CRITICAL)
    expect(check(primary, "cluster_config_has_changed", "--state-file", state), OK)
    primary.replctl("cluster", "settings", "max_lag", "32MB")
    expect(check(primary, "cluster_config_has_changed", "--state-file", state), CRITICAL)
    primary.replctl("cluster", "settings", "max_lag", "16MB")
    expect(check(primary, "cluster_config_has_changed", "--state-file", state), OK)


def test_checks_of_synchronous_and_asynchronous_standbys(trio, check):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    expect(check(primary, "cluster_has_replica", "--sync-warning", "2:"), OK)
    expect(check(primary, "cluster_has_replica", "--sync-type", "quorum", "--sync-critical", "2:"), OK)
    expect(check(standby, "node_is_replica", "--is-sync"), OK)
    expect(check(standby, "node_is_replica", "--is-sync", "--sync-type", "quorum"), OK)
    expect(check(standby, "node_is_replica", "--is-async"), CRITICAL)
    trio.set_synchronous(0)
    expect(check(standby, "node_is_replica", "--is-async"), OK)
    expect(check(standby, "node_is_replica", "--is-sync"), CRITICAL)


def test_checks_tell_of_a_pause_a_plan_and_a_lost_node(trio, check):
    primary = trio.primary()
    standby, away = others(trio, primary)
    primary.replctl("standby", "switchover", "--to", standby.node_name, "--at", "+1h")
    wait_for(lambda: check(primary, "cluster_has_scheduled_action").code == CRITICAL, 10, "the plan is told")
    primary.replctl("cluster", "abort")
    primary.replctl("cluster", "pause")
    wait_for(lambda: check(standby, "cluster_is_in_maintenance").code == CRITICAL, 10, "the pause is told")
    primary.replctl("cluster", "resume")
    trio.network.cut(away.name)
    wait_for(lambda: check(primary, "cluster_has_replica", "--critical", "2:").code == CRITICAL, 30, "one is away")
    expect(check(primary, "cluster_node_count", "--healthy-critical", "3:"), CRITICAL)
    expect(check(primary, "cluster_has_leader"), OK)
