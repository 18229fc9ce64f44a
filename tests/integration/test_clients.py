"""Applications with the settings of `replctl cluster dsn`, on each route of docs/clients.md. Skipped without the drivers, which
tests/tools/deps.sh --neighbours installs. tests/bench/run.py clients measures how long they wait."""
import pathlib
import time

import pytest

from conftest import DEGRADE_DELAY, Shelf, needs_product
from lab import drivers, network, outage
from lab.lab import wait_for
from lab.manual import example, examples, missing_lines

# psycopg 3.1.7 does not try the next host.
WITH_SEVERAL_HOSTS = ("libpq", "jdbc", "go")
PROXIED, DIRECT = ["haproxy", "haproxy+pgbouncer"], ["hosts", "pgbouncers"]


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    folder = str(tmp_path_factory.mktemp("drivers"))
    return {driver: make(folder) for driver, make in drivers.DRIVERS.items()}


@pytest.fixture(scope="module")
def lab():
    needs_product()
    shelf = Shelf(lambda _: None)
    with outage.routed(shelf.take()) as made:
        yield made
        made.wait_healthy(90)
    shelf.drop()


def some(programs):
    return {driver: programs[driver] for driver in WITH_SEVERAL_HOSTS}


@pytest.mark.parametrize("event", outage.EVENTS)
def test_every_application_recovers(lab, programs, event):
    """Without the settings they wait for minutes (Patroni issue 421), keep sessions on the former primary (HikariCP issue 1802,
    Patroni issue 1235), or crash (node-postgres issue 3202)."""
    outage.lead_with(lab, outage.EVENTS[event][0])
    with outage.applications(lab, programs, PROXIED) as proxied, outage.applications(lab, some(programs), DIRECT) as direct:
        running = proxied | direct
        _, waits = outage.play(lab, event, running)
    assert [name for name, wait in waits.items() if wait is None] == []
    if event == "switchover":
        assert {name: each.errors for name, each in running.items() if "pgbouncer" in name[0] and each.errors} == {}


def test_a_restart_of_repld_closes_no_session(lab, programs):
    """Patroni issues 2263 and 2478."""
    outage.lead_with(lab, "n1")
    with outage.applications(lab, programs, ["haproxy"]) as running:
        lab["n1"].stop_daemon()
        stopped = time.monotonic()
        wait_for(lambda: all(each.commits_on(lab["n1"], stopped + 1.5) for each in running.values()), 3, "they commit without repld")
        lab.start_daemon(lab["n1"])
        assert lab.wait_healthy(60) is lab["n1"]
        assert {name: each.errors for name, each in running.items() if each.errors} == {}


def test_a_long_query_is_not_cut_off(lab, programs):
    """Longer than every timeout. JDBC without HAProxy is the documented exception."""
    outage.lead_with(lab, "n1")
    slow = "select host(inet_server_addr()) from pg_sleep(30)"
    with outage.applications(lab, programs, ["haproxy"], slow) as proxied:
        assert {name: each.errors for name, each in proxied.items() if each.errors} == {}
    with outage.applications(lab, {driver: programs[driver] for driver in ("libpq", "python", "go")}, DIRECT, slow) as direct:
        assert {name: each.errors for name, each in direct.items() if each.errors} == {}


def test_a_commit_that_waits_for_degrade_delay_succeeds(lab, programs):
    outage.lead_with(lab, "n1")
    wait_for(lambda: lab["n1"].sql("select 1 from pg_stat_replication where sync_state <> 'async'"), 30, "commits wait for n2")
    with outage.applications(lab, programs, ["haproxy", *DIRECT]) as running:
        _, waits = outage.play(lab, "lost_standby", running)
        assert {name: each.errors for name, each in running.items() if each.errors} == {}
    assert min(waits.values()) > DEGRADE_DELAY - 1


def test_the_timeouts_follow_the_cluster(lab):
    primary = lab.wait_healthy(90)
    for key, value in (("lease_duration", "12s"), ("degrade_delay", "30s")):
        primary.replctl("cluster", "settings", key, value)
    printed = drivers.dsn(lab)
    for key, value in (("lease_duration", "6s"), ("degrade_delay", "5s")):
        primary.replctl("cluster", "settings", key, value)
    assert {"connect_timeout=4", "tcp_user_timeout=54000"} <= set(printed["writes"]["libpq"].split())
    assert "socketTimeout=54&" in printed["writes"]["jdbc"] and "socketTimeout=59&" in printed["pooled"]["jdbc"]


def test_the_manual_shows_what_is_tested(lab):
    lab.wait_healthy(90)
    printed = drivers.dsn(lab)
    for use, section in (("writes", "clients.md#several-hosts-in-the-connection-string"), ("pooled", "clients.md#connection-strings")):
        for driver, shown in zip(("libpq", "jdbc"), examples(section)):
            ours = printed[use][driver].replace(network.PREFIX, "10.0.0.1").replace("postgres?user=postgres&", "app?")
            assert " ".join(shown.removeprefix("psql").replace('"', "").split()) == ours.replace("postgres user=postgres", "app")
    for file, section in (("client.go", "clients.md#go"), ("client.js", "clients.md#nodejs")):
        assert not missing_lines(example(section), pathlib.Path(drivers.__file__).with_name(file).read_text(encoding="utf-8"))
