"""A configured guarantee is in force or reported as broken, by every report and on every node."""
import concurrent.futures
import contextlib
import os
import signal

import pytest

from conftest import SETTINGS
from lab import http
from lab.host import Host
from lab.lab import wait_for


def standbys(lab):
    primary = lab.primary()
    return [host for host in lab.data_hosts() if host is not primary]


def settings(lab, **values):
    for key, value in values.items():
        lab.primary().replctl("cluster", "settings", key, str(value))


def metric(host, name):
    return [line for line in http.ask(host, "/metrics").text.splitlines() if line.startswith(name + "{")]


def expect_problem(lab, host, cause, asked=None):
    """Every report names the cause; `asked` is the node that is asked about `host`."""
    asked = asked or lab["w"]
    wait_for(lambda: cause in str(lab.glance(asked)["warnings"]), 40, f"cluster show reports {cause}")
    assert asked.replctl("cluster", "show", check=False).code == 25
    for asking, command in ((asked, ["doctor"]), (host, ["node", "check"])):
        report = asking.replctl(*command, check=False, form="json")
        assert report.code == 25 and cause in report.out, report
    assert any(cause in line and f'member="{host.name}"' in line for line in metric(asked, "repld_member_problem"))
    assert metric(asked, "repld_healthy")[0].endswith(" 0")
    wait_for(lambda: cause in lab.primary().value("select reason from repld.status where node_id = %s", (host.node_id,),
                                                  database="repld"), 20, "repld.status has the cause")


def expect_no_problem(lab):
    wait_for(lambda: not any(lab.glance(host)["warnings"] for host in lab.hosts.values()), 40, "no node reports a problem")
    assert metric(lab["w"], "repld_healthy")[0].endswith(" 1")


def wait_synchronous(lab, host):
    """An election could choose `host`."""
    wait_for(lambda: any(line.endswith(" 1") for line in metric(host, "repld_synchronous")) and
             host.name in lab.primary().value("show synchronous_standby_names") and
             host.replctl("standby", "switchover", "--dry-run", check=False).code == 0, 40, f"{host.name} is synchronous")


@contextlib.contextmanager
def appended(host, text):
    path = os.path.join(host.data, "postgresql.conf")
    with open(path, encoding="utf-8") as file:
        before = file.read()
    with open(path, "a", encoding="utf-8") as file:
        file.write(text)
    try:
        yield path
    finally:
        os.chmod(path, 0o600)
        with open(path, "w", encoding="utf-8") as file:
            file.write(before)


@pytest.fixture
def synchronous_trio(trio):
    for host in standbys(trio):
        wait_synchronous(trio, host)
    yield trio
    trio.network.heal()
    trio.wait_healthy(90)
    settings(trio, degrade_delay="5s")
    expect_no_problem(trio)


def test_created_strict(new_lab):
    lab = new_lab()
    primary, second, third = (lab.add(f"n{number}", number) for number in (1, 2, 3))
    lab.each(Host.initdb, lab.data_hosts())
    primary.start_server()
    for host in lab.data_hosts():
        lab.start_daemon(host)
    values = {**SETTINGS, "synchronous": 2, "strict": "on"}
    created = primary.replctl("cluster", "create", *(word for item in values.items() for word in ("--set", "%s=%s" % item)))
    assert "commits will wait until 2 standbys have joined" in created.out + created.err
    with concurrent.futures.ThreadPoolExecutor() as pool:
        commit = pool.submit(primary.sql, "set synchronous_commit = on; create table first()", deadline=120)
        settings(lab, max_lag="32MB")
        lab.join(second, primary, replace=True)
        expect_problem(lab, primary, "1 of the 2 required standbys", asked=second)
        assert not commit.done()
        lab.join(third, primary, replace=True)
        commit.result()
    wait_for(lambda: primary.replctl("cluster", "show", check=False).code == 0, 30, "the guarantee is in force")
    wait_synchronous(lab, third)
    primary.power_off()
    new = wait_for(lambda: lab.primary([second, third]), 40, "a standby takes over")
    assert new.value("select count(*) from first") == 0

    def rule():
        names = new.value("show synchronous_standby_names")
        return "_repld_hold" not in names and [names]
    assert wait_for(rule, 10, "the commit hold of the promotion has ended")[0].startswith("ANY 2 (")


def test_a_failing_task_is_reported(trio):
    """repld may not edit the file, so the commit rule cannot be set."""
    trio.set_synchronous(0)
    primary = trio.primary()
    with appended(primary, "wal_keep_segments = 8\n") as path:
        os.chmod(path, 0o400)
        refused = primary.replctl("node", "service", "--action", "reload", check=False)
        assert refused.code != 0 and "wal_keep_segments" in refused.err, refused
        settings(trio, synchronous=1)
        expect_problem(trio, primary, "could not change synchronous_standby_names: PostgreSQL cannot reload its configuration")
    expect_no_problem(trio)
    assert primary.value("show synchronous_standby_names").startswith("ANY 1 (")


def test_subscription_and_local_commits_are_reported(synchronous_trio):
    lab = synchronous_trio
    primary, standby = lab.primary(), standbys(lab)[0]
    # The publisher need not exist for this: the address is a socket directory of the lab that nothing listens in.
    primary.sql(f"create subscription feed connection 'host={primary.dir}/none' publication p"
                " with (connect = false, synchronous_commit = local)")
    primary.sql("alter subscription feed enable")
    with appended(standby, "synchronous_commit = local\n"):
        expect_problem(lab, primary, "subscription feed")
        wait_for(lambda: "synchronous_commit is off or local" in str(lab.glance(primary)["warnings"]), 30, "the setting is reported")
    primary.sql("alter subscription feed set (synchronous_commit = on)")
    assert primary.replctl("node", "check", "--health", check=False).code == 0
    for change in ("disable", "set (slot_name = none)"):
        primary.sql(f"alter subscription feed {change}")
    primary.sql("drop subscription feed")


def test_failover_despite_invalid_lines(synchronous_trio):
    lab = synchronous_trio
    old = lab.primary()
    first, second = standbys(lab)
    with appended(first, "work_mem = 7MB\n"):
        first.sql("select pg_reload_conf()")
        wait_for(lambda: first.value("show work_mem") == "7MB", 10, "the good line is in force")
        # An idle session reads the file at its next statement.
        wait_for(lambda: first.value("select bool_and(query_start > pg_conf_load_time()) from pg_stat_activity"
                                     " where starts_with(application_name, 'repld') and backend_type = 'client backend'"),
                 30, "the daemon's sessions have read it")
    with appended(first, "wrok_mem = 8MB\ninclude 'missing.conf'\n"), appended(second, "log_connections"):
        wait_for(lambda: "syntax error" in str(lab.glance(old)["warnings"]), 30, "the line is reported")
        old.power_off()
        new = wait_for(lambda: lab.primary([first, second]), 40, "a standby takes over")
        wait_for(lambda: lab.streaming(second if new is first else first, new), 40, "the other standby follows")
        assert first.value("show work_mem") == "7MB"
        wait_for(lambda: all(word in str(lab.glance(new)["warnings"]) for word in ("commented out", "wrok_mem", "log_connections")),
                 30, "the disabled lines are reported")
    lab.start_daemon(old)


def test_commits_do_not_wait_for_a_standby_that_shuts_down(synchronous_trio):
    lab = synchronous_trio
    primary, both = lab.primary(), standbys(lab)
    settings(lab, degrade_delay="10min")
    for host in both:
        assert host.stop_daemon(signal.SIGPWR, limit=30) == 0
    primary.sql("set synchronous_commit = on; select pg_logical_emit_message(true, 'test', '')", deadline=20)
    for host in both:
        lab.start_daemon(host)
    for host in both:
        wait_synchronous(lab, host)
