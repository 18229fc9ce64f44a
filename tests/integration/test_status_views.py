"""The views of schema repld as docs/schema.md describes them, read by a monitoring role and by postgres_exporter."""
import contextlib
import glob
import math
import os
import re
import shlex
import shutil
import subprocess
import urllib.request

import pytest

from conftest import LEASE, SETTINGS, needs_debian_postgres
from hosts import others
from lab import settings
from lab.lab import REPOSITORY, holds_for, wait_for
from lab.manual import DOCS, example, examples
from lab.network import Skipped
from lab.sql import ask

HEALTH = example("monitoring.md#from-sql")
ATTENTION, FAILOVERS = examples("schema.md#queries")
LAGS = "select active, replication_lag, replication_time_lag, apply_lag from repld.replication_status"


def grant(lab):
    if not lab.primary().sql("select 1 from pg_roles where rolname = 'monitor'"):
        lab.primary().sql(example("schema.md#grant-access"))


def read(host, statement, user="monitor"):
    return ask(f"{host.local_dsn} user={user} dbname=repld", statement)


def is_healthy(host):
    return read(host, HEALTH)[0][0]


def cluster(host, columns):
    (row,) = read(host, f"select {columns} from repld.cluster_status")
    return row


def assert_nothing_looks_healthy(host):
    assert is_healthy(host) is False
    assert cluster(host, "stale, paused, commits_possible, failover_possible") == (True, None, None, None)
    assert set(read(host, "select state, active, lag_bytes, lag_seconds from repld.member_status")) == {("stale", False, None, None)}
    assert set(read(host, LAGS)) == {(False, None, None, None)}


@pytest.fixture
def lab(trio):
    grant(trio)
    for host in trio.data_hosts():
        wait_for(lambda host=host: is_healthy(host) and not read(host, ATTENTION), 30, f"{host.name} shows a healthy cluster")
    return trio


@contextlib.contextmanager
def exporter(host, port):
    """Yields a function that scrapes it: the samples of repld's queries, by name and member."""
    variable, program, option = shlex.split(example("schema.md#scrape-the-views").replace("\\\n", ""))
    if shutil.which(program) is None:
        raise Skipped("postgres_exporter is not installed")
    name, dsn = variable.replace("127.0.0.1", f"{host.address} port={host.port}").split("=", 1)
    words = [program, option.replace("/usr/share/doc/repld", REPOSITORY), f"--web.listen-address=127.0.0.1:{port}"]

    def scrape():
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=20) as answer:
            found = re.findall(r'^pg_repld_(\w+)\{(?:member="(\w+)")?.*\} (\S+)$', answer.read().decode(), re.MULTILINE)
        return {f"{metric} {member}".strip(): float(value) for metric, member, value in found}
    with subprocess.Popen(words, env={**os.environ, name: dsn}, stderr=subprocess.DEVNULL) as process:
        try:
            yield scrape
        finally:
            process.kill()


def test_the_manual_names_every_column(lab):
    page = (DOCS / "schema.md").read_text(encoding="utf-8")
    for table, column in read(lab.primary(), "select table_name, column_name from information_schema.columns where table_schema = 'repld'"):
        section = re.search(rf"^### `{table}`\n(.*?)^##", page, re.MULTILINE | re.DOTALL)
        assert f"`{column}`" in (page if table == "version" else section[1]), (table, column)


def test_pause_failover_and_commits(lab):
    primary = lab.primary()
    standbys = others(lab, primary)

    def shows(host, expected):
        wait_for(lambda: cluster(host, "paused, commits_possible, commit_obstacle, failover_possible") == expected, 40, str(expected))
    primary.replctl("cluster", "pause")
    shows(standbys[0], (True, True, None, False))
    primary.replctl("cluster", "resume")
    primary.replctl("cluster", "settings", "failover", "manual")
    shows(standbys[0], (False, True, None, False))
    for key, value in (("failover", "automatic"), ("strict", "on")):
        primary.replctl("cluster", "settings", key, value)
    shows(standbys[0], (False, True, None, True))
    for standby in standbys:
        lab.network.cut_port(primary.name, standby.name, 5432)
    primary.sql("select pg_terminate_backend(pid) from pg_stat_replication")
    wait_for(lambda: cluster(primary, "commits_possible, commit_obstacle") == (False, "too_few_standbys"), 40, "commits are blocked")
    lab.network.heal()
    primary.replctl("cluster", "settings", "strict", "off")


def test_a_standby_behind_a_firewall_does_not_show_a_lag_of_zero(lab):
    """postgres_exporter pull request 977. The walreceiver still counts as streaming."""
    primary = lab.primary()
    standby = others(lab, primary)[0]
    lab.network.cut_port(primary.name, standby.name, 5432)
    wait_for(lambda: cluster(standby, "stale") == (True,), 20, "its rows are stale")
    assert_nothing_looks_healthy(standby)
    wait_for(lambda: read(primary, f"select lag_seconds > 0 from repld.member_status where node_id = {standby.node_id}") == [(True,)],
             20, "the primary shows its lag")


def test_a_delayed_standby_shows_its_delay(lab):
    standby = others(lab, lab.primary())[0]
    standby.sql("alter system set recovery_min_apply_delay = '8s'")
    standby.sql("select pg_reload_conf()")
    wait_for(lambda: cluster(standby, "age > '7 s'") == (True,), 30, "the age includes the delay")
    assert_nothing_looks_healthy(standby)
    standby.sql("alter system reset recovery_min_apply_delay")
    standby.sql("select pg_reload_conf()")


def test_a_role_with_only_select_sees_the_same(lab):
    primary = lab.primary()
    primary.sql("create role plain login; grant usage on schema repld to plain; grant select on repld.replication_status to plain",
                database="repld")
    wait_for(lambda: {row[0] for row in read(others(lab, primary)[0], LAGS, "plain")} == {True}, 20, "all members are active")


def test_rows_of_a_dump_are_removed(lab):
    primary = lab.primary()
    members = "select n.node_id, node_name, s.role, if_lost is null from repld.nodes n full join repld.status s using (node_id) order by 1"
    before = read(primary, members)
    foreign = """insert into repld.nodes select 77, 'other', 'primary', true, true, '', 1, null, '', '';
        insert into repld.status (node_id, role, state, term, last_seen, reason) values (77, 'primary', 'running', 99, now() - interval '1 h', '');"""
    seen = primary.sql(foreign + "select node_id from repld.member_status where stale", database="repld")
    assert seen == [(77,)]
    wait_for(lambda: read(primary, members) == before, 10, "the other cluster's node is gone")
    primary.sql("update repld.nodes set node_name = 'other' || node_id", database="repld")
    wait_for(lambda: read(primary, members) == before, 10, "nodes with the same ids have their names again")


def test_the_exporter_through_an_outage(lab):
    """All other hosts are lost."""
    old = lab.primary()
    standby, other = others(lab, old)
    with exporter(standby, 9187) as scrape:
        def is_well(samples):
            return (samples["cluster_commits_possible"], samples["cluster_failover_possible"], samples["member_running w"]) == (1, 1, 1)
        wait_for(lambda: is_well(scrape()), 30, "a healthy cluster")
        for host in (other, lab["w"], old):
            lab.network.cut(host.name, "drop")
        wait_for(lambda: scrape()["cluster_age_seconds"] > 2 * LEASE, 30, "the age grows")
        samples = scrape()
        assert samples.pop("cluster_stale") == 1
        assert len(samples) > 20 and all(math.isnan(value) for name, value in samples.items() if "age_seconds" not in name)
        assert_nothing_looks_healthy(standby)
        old.power_off()
        lab.network.heal()
        wait_for(lambda: (now := scrape())["cluster_commits_possible"] == 1 and now[f"member_running {old.name}"] == 0, 60, "a failover")
        assert old.name in [row[0] for row in read(standby, ATTENTION)]
        wait_for(lambda: read(standby, FAILOVERS)[-1][1] == old.name, 20, "the failover is listed")
        lab.start_daemon(old)
        wait_for(lambda: is_well(scrape()), 90, "a healthy cluster again")


@pytest.mark.parametrize("offset", ["+1h", "-1h"])
def test_clocks_that_differ(new_lab, offset):
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not library:
        pytest.skip("libfaketime is not installed")
    lab = new_lab().build(data=2, settings_=SETTINGS)
    grant(lab)
    n1, n2 = lab.data_hosts()
    n1.replctl("cluster", "pause")
    # The primary's clock moves, because libfaketime misses a walreceiver that is forked in a signal handler.
    n1.stop_server()
    n1.run("env", f"LD_PRELOAD={library[0]}", f"FAKETIME={offset}", "FAKETIME_DONT_FAKE_MONOTONIC=1", os.path.join(lab.bin_dir, "pg_ctl"),
           "start", "-D", n1.data, "-W", "-l", os.path.join(n1.dir, "log", "start.log"))
    wait_for(lambda: lab.streaming(n2, n1) and cluster(n2, "abs(extract(epoch from now() - updated_at)) > 3000") == (True,), 30,
             "n2 has rows with the other clock's time")
    wait_for(lambda: cluster(n2, "stale, age < '2 s'") == (False, True), 30, "its rows are fresh")
    n1.stop_daemon()
    wait_for(lambda: cluster(n2, "stale, age between '2 s' and '1 min'") == (True, True), 30, "they are stale, and seconds old")
    n1.stop_server()
    holds_for(1, lambda: cluster(n2, "stale") == (True,), "also without a walreceiver")


@needs_debian_postgres
def test_repld_can_be_kept_out_of_the_logs(new_lab):
    lab = new_lab()
    if not os.path.exists(os.path.join(lab.bin_dir, "..", "lib", "pgaudit.so")):
        pytest.skip("pgaudit is not installed")
    logged = {"log_statement": "all", "log_min_duration_statement": "0", "shared_preload_libraries": "pgaudit", "pgaudit.log": "'all'"}
    lab.build(data=2, settings_=SETTINGS, options={"postgres": logged})
    options = re.search(r"options='.*'", (DOCS / "footprint.md").read_text(encoding="utf-8"))[0]
    lab["n1"].sql(example("footprint.md#keep-repld-out-of-the-statement-log"))
    lab["n1"].replctl("cluster", "pause")
    for host in lab.data_hosts():
        assert "AUDIT" in host.server_log_text()
        settings.write_file(host.config, settings.repld_text(host).replace("dbname=postgres", f"dbname=postgres {options}"))
        host.stop_daemon()
        lab.start_daemon(host)
    lab.wait_healthy(60).replctl("cluster", "resume")
    lab.wait_healthy(60).sql("select 'a user of postgres'")
    wait_for(lambda: "a user of postgres" in lab["n1"].server_log_text(), 10, "other sessions are logged")
    sizes = {host: len(host.server_log_text()) for host in lab.data_hosts()}

    def statements():
        return [line for host, size in sizes.items() for line in host.server_log_text()[size:].splitlines()
                if re.search(r"AUDIT|statement:|execute ", line) and "a user of postgres" not in line]
    lab["n1"].replctl("doctor", check=False)
    # Longer than the slowest periodic check.
    holds_for(12, lambda: not statements(), "no statement is logged")
