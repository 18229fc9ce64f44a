"""create, join, show, events, metadata; daemons and servers that restart."""
import time

import psycopg2
import pytest

from compat import answers
from hosts import events
from lab import http, versions
from lab.lab import holds_for, wait_for, writes_continue
from paired import roles

NODE_KEYS = {"id", "name", "role", "state", "reachable", "upstream", "timeline", "receive_lsn", "replay_lsn",
             "lag_bytes", "lag_seconds", "location", "priority", "voter", "last_seen_seconds", "conninfo"}


@pytest.mark.main
def test_create_and_join(trio, pytestconfig):
    """Each standby is a copy of the primary, on the version that was asked for."""
    version = pytestconfig.option.postgres or versions.under_test()
    identifier = trio.primary().value("select system_identifier from pg_control_system()")
    for host in trio.data_hosts():
        assert host.sql("select current_setting('server_version_num')::int / 10000, system_identifier "
                        "from pg_control_system()") == [(version, identifier)]


def test_show_json(trio):
    for host in trio.hosts.values():
        outcome = host.replctl("cluster", "show", form="json", check=False)
        shown = outcome.json
        assert outcome.code == 0, outcome
        assert {"cluster", "term", "leader", "quorum", "paused", "nodes", "warnings"} <= set(shown)
        assert {"voters", "reached", "has_quorum"} <= set(shown["quorum"])
        nodes = {node["name"]: node for node in shown["nodes"]}
        assert set(nodes) == {"n1", "n2", "n3", "w"}
        for node in nodes.values():
            assert NODE_KEYS <= set(node), node
        leader = shown["leader"]
        assert nodes[leader]["role"] == "primary" and nodes[leader]["upstream"] is None
        for name in {"n1", "n2", "n3"} - {leader}:
            assert nodes[name]["role"] == "standby" and nodes[name]["upstream"] == leader
        assert nodes["w"]["role"] == "witness"
        assert shown["quorum"]["voters"] == sum(node["voter"] for node in nodes.values())
        assert shown["quorum"]["voters"] % 2 == 1 and not shown["paused"]


def test_answers_have_every_field_of_the_released_commit(trio):
    """See tests/compat/README.md."""
    primary = trio.primary()
    hosts = [primary, *(host for host in trio.hosts.values() if host is not primary)]
    assert answers.problems(hosts) == []
    trio.set_synchronous(0)   # the mode in which the codes were recorded
    assert answers.http_problems(hosts, http.ask) == []


def test_show_table_and_csv(trio):
    table = trio["n2"].replctl("cluster", "show").out
    for word in ("ID", "Name", "Role", "Status", "Upstream", "Location", "Priority", "Timeline", "Lag",
                 "Connection string", "n1", "n2", "n3", "w", "* running"):
        assert word in table, table
    csv = trio["n2"].replctl("cluster", "show", form="csv").out.strip().splitlines()
    assert len(csv) >= 4 and all("," in line for line in csv[-4:])


def test_daemon_status_and_settings(trio):
    assert trio["w"].replctl("daemon", "status", form="json").json
    listed = trio["n1"].replctl("cluster", "settings").out
    assert "lease_duration" in listed and "2s" in listed
    assert "2s" in trio["n2"].replctl("cluster", "settings", "lease_duration").out
    refused = trio["n1"].replctl("cluster", "settings", "heartbeat_interval", "5s", check=False)
    assert refused.code in (1, 2) and "heartbeat_interval" in refused.err, refused
    refused = trio["n1"].replctl("cluster", "settings", "no_such_setting", "1", check=False)
    assert refused.code in (1, 2) and "no_such_setting" in refused.err, refused


def test_events(trio):
    events = trio["n3"].replctl("cluster", "event", form="json").json
    assert events


def test_ten_thousand_events(trio):
    """None is left out, and the newest comes first, whichever node told of it first."""
    primary = trio.primary()
    primary.sql("insert into repld.events (event_time, node_id, event, successful, details)"
                " select now() - make_interval(secs => i * 37 % 10000), 1 + i % 3, 'made', true, i::text"
                " from generate_series(1, 10000) i returning 1", database="repld", deadline=30)
    try:
        for words, number in ((["--all"], 10000), (["--limit", "2500"], 2500)):
            shown = primary.replctl("cluster", "event", "--event", "made", *words, form="json").json["events"]
            assert len({event["id"] for event in shown}) == number == len(shown)
            times = [event["time"] for event in shown]
            assert times == sorted(times, reverse=True)
        assert len(primary.replctl("cluster", "event", "--all").out.splitlines()) > 10000
    finally:
        primary.sql("delete from repld.events where event = 'made' returning 1", database="repld", deadline=30)


def test_metadata_schema(trio):
    primary = trio.primary()
    nodes = dict(primary.sql("select node_id, node_name from repld.nodes", database="repld")
                 if _has_column(primary, "nodes", "node_id") else
                 primary.sql("select id, name from repld.nodes", database="repld"))
    assert set(nodes.values()) == {"n1", "n2", "n3", "w"}
    assert primary.value("select count(*) from repld.status", database="repld") == 4
    assert primary.value("select count(*) from repld.events", database="repld") > 0
    standby = next(host for host in trio.data_hosts() if host is not primary)
    with pytest.raises(psycopg2.Error):
        standby.sql("delete from repld.nodes", database="repld")


def test_monitoring_history(trio):
    """One row per standby and interval while the setting is on; rows older than the limit go."""
    primary = trio.primary()

    def rows(condition="true"):
        return primary.value(f"select count(*) from repld.monitoring_history where {condition}", database="repld")
    primary.sql("insert into repld.monitoring_history select 1, 2, now() - interval '9 days', null, '0/1', '0/1', 0, 0"
                " from generate_series(1, 1500) returning 1", database="repld")
    primary.replctl("cluster", "settings", "history", "on")
    try:
        wait_for(lambda: rows("last_monitor_time > now() - interval '1 day'") >= 6, 20, "rows arrive")
        wait_for(lambda: rows("last_monitor_time < now() - interval '8 days'") == 0, 20, "old ones are removed")
        standbys = {host.node_id for host in trio.data_hosts() if host is not primary}
        found = primary.sql("select standby_node_id, count(*), bool_and(replication_lag >= 0 and apply_lag >= 0),"
                            " min(primary_node_id), max(extract(epoch from last_monitor_time - last_apply_time)) >= 0"
                            " from repld.monitoring_history group by 1", database="repld")
        assert {row[0] for row in found} == standbys
        assert all(row[2] and row[3] == primary.node_id for row in found), found
    finally:
        primary.replctl("cluster", "settings", "history", "off")
    time.sleep(1)
    before = rows()
    holds_for(2, lambda: rows() == before, "no more rows")
    primary.sql("delete from repld.monitoring_history returning 1", database="repld")


def _has_column(host, table, column):
    return host.value("select count(*) from information_schema.columns where table_schema = 'repld'"
                      " and table_name = %s and column_name = %s", (table, column), database="repld") == 1


def test_slots_for_every_other_data_node(trio):
    def slots():
        return all(host.value("select count(*) from pg_replication_slots where slot_type = 'physical'") >= 2
                   for host in trio.data_hosts())
    wait_for(slots, 20, "physical slots for both other data nodes on each")


def test_standby_daemon_stops_and_starts(trio):
    standby = next(host for host in trio.data_hosts() if host is not trio.primary())
    postmaster = standby.postmaster()
    term = trio.show(trio.primary())["term"]
    assert standby.stop_daemon() == 0
    assert standby.postmaster() == postmaster, "PostgreSQL lives on without its daemon"
    trio.start_daemon(standby)
    assert standby.postmaster() == postmaster
    standby.stop_daemon(number=9)
    trio.start_daemon(standby)
    trio.wait_healthy()
    assert standby.postmaster() == postmaster and trio.show(standby)["term"] == term


def test_standby_server_restarts(trio):
    primary = trio.primary()
    standby = next(host for host in trio.data_hosts() if host is not primary)
    with trio.writers([primary]) as record:
        wait_for(lambda: len(record.acknowledged()) > 50, 20, "writes")
        moment = time.monotonic_ns()
        standby.kill_postmaster()
        trio.wait_healthy()
        writes_continue(record, 0)
    assert trio.primary() is primary
    assert record.interruptions(primary, moment) == [], "a standby's death is nothing to writers"


def test_server_down_at_daemon_start(trio):
    standby = next(host for host in trio.data_hosts() if host is not trio.primary())
    standby.stop_daemon()
    standby.stop_server()
    trio.start_daemon(standby)   # answers although its server is down
    trio.wait_healthy()


def test_server_down_and_no_cluster(new_lab, trio_shelf):
    # Its own lab would need the bridge that the standing cluster has.
    trio_shelf.drop()
    host = new_lab("alone").add("n1", 1)
    host.initdb()
    host.lab.start_daemon(host)
    refused = host.replctl("cluster", "create", check=False)
    assert refused.code in (2, 3) and refused.err.startswith("ERROR:"), refused
    assert host.daemon_runs()
    host.start_server()
    wait_for(lambda: host.replctl("cluster", "create", check=False).code == 0, 20, "created once the server runs")
    assert host.lab.show(host)["leader"] == "n1"
    again = host.replctl("cluster", "create", check=False)
    assert again.code == 2, again


def test_events_outlast_a_restart_without_a_primary(duo):
    primary, standby = roles(duo)
    before = len(events(primary, "server_start"))
    duo["w"].power_off()
    standby.power_off()
    wait_for(lambda: primary.value("select pg_is_in_recovery()"), 60, "the primary is fenced and started as a standby")
    primary.stop_daemon()
    for host in duo.hosts.values():
        duo.start_daemon(host)
    leader = duo.wait_healthy(90)
    wait_for(lambda: any(each["node_name"] == primary.name for each in events(leader, "server_start")[:-before or None]), 20, "the event")
