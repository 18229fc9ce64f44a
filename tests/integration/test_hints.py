"""The command in the hint of a warning removes the warning, or its output leads to the next step."""
import contextlib
import os
import re
import shutil

import pytest

import hints
from conftest import SETTINGS
from archived import timeline_of
from hints import (case, cause, cluster_settings, edited, follow, follow_explain, hint_of, logical_slot, powered_off, reconnect, run,
                   server_file, wait_gone, write_wal)
from lab import consumers, settings, versions
from lab.lab import wait_for
from lab.sql import Connection

lab_fixture, shelf_fixture = hints.lab_fixture, hints.shelf_fixture


# ---- causes ---------------------------------------------------------------------------------------------

def after(name, command):
    """The state that an operator's command leaves."""
    @cause
    def typed(lab):
        lab[name].replctl(*command.split())
        yield
    return typed


def stated(line):
    """repld.yaml of n2 gets an attribute that the cluster does not have."""
    @cause
    def differs(lab):
        before = lab.glance(lab["w"])["nodes"][1]
        key = line.split(":")[0]
        with edited(lab["n2"].config, lambda text: text.replace("  role:", f"  {line}\n  role:")):
            yield
        lab["n1"].replctl("node", "set", "n2", f"{key}={before[key]}")
    return differs


@cause
def renamed(lab):
    with edited(lab["n2"].config, lambda text: text.replace("name: n2", "name: second")):
        yield
    lab["n1"].replctl("node", "set", "second", "name=n2")


def gone_for_good(name):
    @cause
    def gone(lab):
        host = lab[name]
        with powered_off(host):
            rest = [each for each in lab.hosts.values() if each is not host]
            primary = lab.wait_healthy(members=rest)
            yield
        lab.join(host, primary, replace=True)
        # Without a restore_command, a primary's last segment is in doubt if the host was lost before it reported that.
        primary.replctl("cluster", "settings", "gap_acknowledged", str(timeline_of(primary)))
    return gone


def without_synchronous_standby(**values):
    @cause
    def lost(lab):
        # The hint changes "synchronous", which is then restored too.
        with cluster_settings(lab, degrade_delay="1s", synchronous="1", **values), powered_off(lab["n2"]):
            yield
    return lost


@cause
def changed_password(lab):
    lab["n1"].sql("alter role repld password 'typed by hand'")
    reconnect(lab)
    yield


@cause
def failover_limit_reached(lab):
    lab["w"].replctl("cluster", "resume", "--acknowledge")  # the failovers of earlier cases
    with cluster_settings(lab, failover_limit="1/1h"):
        with powered_off(lab["n1"]):
            wait_for(lambda: lab.primaries([lab["n2"]]), 30, "n2 takes over")
        lab.wait_healthy(60)
        yield


@cause
def similar_locations(lab):
    before = lab.glance(lab["w"])["nodes"][0]["location"]
    lab["n1"].replctl("node", "set", "n2", f"location={before.upper()}")
    yield


@cause
def damaged_standby(lab):
    with powered_off(lab["n2"]):
        os.rmdir(os.path.join(lab["n2"].data, "pg_notify"))
    yield


@cause
def foreign_data_directory(lab):
    with powered_off(lab["n2"]):
        lab["n2"].wipe_data()
        lab["n2"].pg("initdb", "-D", lab["n2"].data, "-U", "postgres", "--no-sync")
        settings.write_postgres(lab["n2"])
        lab["n2"].start_server()
    yield


@cause
def abandoned_slot(lab):
    with logical_slot(lab), cluster_settings(lab, slot_retention="64MB"):
        for _ in range(6):
            write_wal(lab["n1"])
        yield


@cause
def blocked_replay(lab):
    n1, n2 = lab.data_hosts()
    n1.sql("create table report()")
    wait_for(lambda: n2.value("select to_regclass('report')"), 20, "the standby has the table")
    with server_file(n2, "postgresql.conf", last="max_standby_streaming_delay = -1\n"), \
            contextlib.closing(Connection(n2.local_dsn)) as session:
        session.execute("begin; select from report")
        n1.sql("drop table report")
        yield


@cause
def asynchronous_subscription(lab):
    n1 = lab["n1"]
    n1.sql(f"create subscription feed connection 'host={n1.dir}/none' publication p with (connect = false, synchronous_commit = local)")
    n1.sql("alter subscription feed enable")
    yield
    for statement in ("alter subscription feed disable", "alter subscription feed set (slot_name = none)", "drop subscription feed"):
        n1.sql(statement)


# ---- hints whose command is the remedy ------------------------------------------------------------------

@pytest.mark.parametrize(("state", "check", "node", "verb", "where"), [
    case("pause", after("n1", "cluster pause"), "pause", None, "cluster resume", "w"),
    case("drain", after("n1", "node drain n2"), "drain", "n2", "node undrain", "w"),
    case("replay_paused", after("n2", "standby replay pause"), "replay", "n2", "standby replay resume", "n2"),
    case("similar_locations", similar_locations, "survive", None, "node set", "w"),
    case("priority_in_file", stated("priority: 7"), "attributes", "n2", "node set", "w"),
    case("location_in_file", stated("location: east"), "attributes", "n2", "node set", "w"),
    case("password", changed_password, "connections", "n2", "cluster password", "n2"),
    case("degraded", without_synchronous_standby(), "synchronous", "n1", "cluster settings synchronous", "w"),
    case("failover_limit", failover_limit_reached, "failover", None, "cluster resume", "w"),
    case("name_in_file", renamed, "attributes", "n2", "node set", "w"),
    case("lost_standby", gone_for_good("n2"), "daemon", "n2", "standby unregister", "w"),
    case("lost_former_primary", gone_for_good("n1"), "daemon", "n1", "standby unregister", "w"),
    case("lost_witness", gone_for_good("w"), "daemon", "w", "witness unregister", "n2"),
    case("damaged_standby", damaged_standby, "start", "n2", "standby clone", "n2"),
    case("foreign_data", foreign_data_directory, "data", "n2", "standby clone", "n2"),
    case("slot_restart", lambda lab: logical_slot(lab, from_files=True), "slots", "n1", "cluster restart", "n1"),
])
def test_the_command_removes_the_warning(lab, state, check, node, verb, where):
    """`where` is the node that the hint names, if it names one."""
    host = lab[where]
    with state(lab):
        follow(host, hint_of(host, check, node, f'"replctl {verb}'), verb)
        wait_gone(host, check, node)
    lab.wait_healthy(60)


def test_explain_names_the_host_on_which_to_resume_replay(lab):
    lab["n2"].replctl("standby", "replay", "pause")
    wait_for(lambda: '"replctl standby replay resume" on "n2"' in " ".join(lab["n1"].replctl("cluster", "explain").out.split()), 40, "the advice")
    lab["n2"].replctl("standby", "replay", "resume")


@pytest.mark.parametrize(("state", "check", "node", "statement"), [
    case("blocked_replay", blocked_replay, "replay", "n2", "SELECT pg_terminate_backend"),
    case("abandoned_slot", abandoned_slot, "slots", "n1", "SELECT pg_drop_replication_slot"),
    case("subscription", asynchronous_subscription, "durability", "n1", "ALTER SUBSCRIPTION"),
])
def test_the_statement_removes_the_warning(lab, state, check, node, statement):
    with state(lab):
        hint = hint_of(lab["w"], check, node, statement)
        lab[node].sql(re.search(statement + r".*?\)", hint)[0])
        wait_gone(lab["w"], check, node)


# ---- hints that ask for an edit -------------------------------------------------------------------------

def test_the_lines_for_pg_hba_let_the_standby_in(lab):
    n1, n2, w = lab.hosts.values()
    with server_file(n1, "pg_hba.conf", first=f"host all,replication all {n2.address}/32 reject\n"):
        wait_for(lambda: reconnect(lab) or not lab.streaming(n2, n1), 20, "n2 is locked out")
        hint = hint_of(w, "connections", "n2", "pg_hba.conf")
        lines = "".join(f"{line}\n" for line in re.findall(r'"(host[^"]+)"', hint))
        with edited(os.path.join(n1.data, "pg_hba.conf"), lambda text: lines + text):
            run(n1, hint, "node service")
            lab.wait_healthy()
            wait_gone(w, "connections", "n2")


@pytest.mark.parametrize(("name", "line"), [case("parameter", "postgresql.conf", "shared_bufers = 1GB\n"),
                                            case("rule", "pg_hba.conf", "host all all nonsense\n")])
def test_a_reload_follows_the_repair_of_a_file(lab, name, line):
    n2, w = lab["n2"], lab["w"]
    with edited(os.path.join(n2.data, name), lambda text: text + line):
        n2.replctl("node", "check", check=False)  # checks the files now
        hint = hint_of(w, "files", "n2")
    run(n2, hint, "node service")
    wait_gone(w, "files", "n2")


def test_the_log_has_the_output_of_a_failing_archive_command(lab):
    n1, w = lab["n1"], lab["w"]
    with server_file(n1, "postgresql.conf", last="archive_command = 'ls no-such-archive'\n"):
        write_wal(n1)
        hint_of(w, "archiving", "n1", "archive_command")
        assert re.search("^ls: .*no-such-archive", n1.server_log_text(), re.MULTILINE)
    write_wal(n1)
    wait_gone(w, "archiving", "n1")


def test_a_disabled_guard_is_enabled_in_the_file(lab):
    n2, w = lab["n2"], lab["w"]

    def restart(value):
        n2.stop_daemon()
        settings.write_file(n2.config, settings.repld_text(n2) + f"guard: {{enabled: {value}}}\n")
        lab.start_daemon(n2)
    restart("off")
    hint_of(w, "guard", "n2", "guard.enabled")
    restart("on")
    lab.wait_healthy()
    wait_gone(w, "guard", "n2")
    settings.write_repld(n2)


def test_a_run_directory_is_closed_with_chmod(lab):
    n2, w = lab["n2"], lab["w"]
    os.chmod(n2.run_dir, 0o702)
    n2.run(*re.search(r"chmod \S+", hint_of(w, "configuration", "n2", "chmod"))[0].split(), n2.run_dir)
    wait_gone(w, "configuration", "n2")


def test_a_lone_primary_gets_a_standby(lab):
    n1, n2, w = lab.hosts.values()
    n2.replctl("node", "leave")
    n2.stop_server(check=False)
    hint = hint_of(w, "redundancy", None)
    token = run(w, hint, "cluster token").out.strip()
    run(n2, hint.replace("ADDRESS", w.peer), "node join", "--token", token, "--replace")
    lab.wait_healthy()
    wait_gone(w, "redundancy", None)


# ---- hints whose command leads to the next step ---------------------------------------------------------

def test_commits_proceed_without_strict(lab):
    """The next warning is that of the degraded mode, and its command ends it."""
    n1, w = lab["n1"], lab["w"]
    with without_synchronous_standby(strict="on")(lab):
        run(w, hint_of(w, "synchronous", "n1", "strict off"), "cluster settings")
        n1.sql("set synchronous_commit = on; select pg_logical_emit_message(true, 'test', '')", deadline=30)
        run(w, hint_of(w, "synchronous", "n1", "synchronous 0"), "cluster settings")
        wait_gone(w, "synchronous", "n1")


def test_a_slot_copy_gets_feedback_and_then_a_restart(lab):
    n1, w = lab["n1"], lab["w"]
    n1.replctl("cluster", "parameter", "hot_standby_feedback", "off")
    with logical_slot(lab):
        consumers.consume_until(n1, "cdc", "feedback_off", limit=40)
        run(n1, hint_of(w, "slots", "n1", "hot_standby_feedback"), "cluster parameter")
        if "restart_required" in consumers.consume_until(n1, "cdc", "ready", "restart_required", limit=60):  # before PostgreSQL 16
            run(n1, hint_of(w, "slots", "n1", "cluster restart"), "cluster restart")
        consumers.wait_for_copies(n1, "ready")
        wait_gone(w, "slots", "n1")


def test_the_status_names_what_is_wrong_with_the_guard(lab):
    n2, w = lab["n2"], lab["w"]
    program = os.path.join(n2.dir, "no-such-guard")
    with edited(n2.config, lambda text: text + f"guard: {{program: {program}}}\n"):
        n2.power_off()
        lab.start_daemon(n2)
        assert program in run(n2, hint_of(w, "guard", "n2"), "daemon status", check=False).out
        n2.stop_daemon()
    lab.start_daemon(n2)
    lab.wait_healthy()
    wait_gone(w, "guard", "n2")


def test_the_crosscheck_finds_a_broken_link(lab):
    n2 = lab["n2"]
    lab.network.cut_pair("n1", "n2")
    found = run(n2, hint_of(n2, "daemon", "n1", "crosscheck"), "cluster crosscheck", "--format", "json", check=False)
    lab.network.heal()
    failed = {(each["from_name"], each["to_name"]) for each in found.json["connections"] if each["state"] == "failed"}
    assert found.code == 25 and failed == {("n1", "n2"), ("n2", "n1")}


def test_explain_ends_a_pause_whose_primary_is_down(lab):
    lab["n1"].replctl("cluster", "pause")
    lab["n1"].stop_server()
    follow_explain(lab["w"], "resume")
    lab.wait_healthy(60)
    wait_gone(lab["w"], "pause", None)


@cause
def manual_failover(lab):
    with cluster_settings(lab, failover="manual"), powered_off(lab["n1"]):
        yield


@cause
def standby_with_priority_0(lab):
    lab["n1"].replctl("node", "set", "n2", "priority=0")
    with powered_off(lab["n1"]):
        yield
    lab["n2"].replctl("node", "set", "n2", "priority=100")


@cause
def failover_beyond_the_limit(lab):
    with failover_limit_reached(lab), powered_off(lab["n2"]):
        yield


@cause
def lost_majority(lab):
    lost = [lab["n1"], lab["w"]]
    with powered_off(lab["n1"]), powered_off(lab["w"]):
        yield
    for host in lost:
        follow_explain(host, "join")


@pytest.mark.parametrize(("state", "check", "node", "action"), [
    case("manual_failover", manual_failover, "primary", None, "promote"),
    case("priority_0", standby_with_priority_0, "primary", None, "promote_force"),
    case("failover_limit", failover_beyond_the_limit, "primary", None, "promote"),
    case("no_quorum", lost_majority, "voters", None, "force_quorum"),
])
def test_explain_leads_to_a_primary(lab, state, check, node, action):
    with state(lab):
        host = next(each for each in reversed(lab.hosts.values()) if each.daemon_runs())
        follow_explain(host, action, hint_of(host, check, node, "cluster explain"))
        wait_for(lambda: lab.primary().value("select pg_logical_emit_message(true, 'test', '')"), 40, "a primary writes")
        wait_gone(host, check, node)
    lab.wait_healthy(60)


def test_a_restart_loads_a_replaced_binary(new_lab):
    lab = new_lab()
    lab.bin_dir = versions.copy_programs(lab.bin_dir, os.path.join(lab.dir, "programs"))
    w = lab.build(data=2, settings_=SETTINGS)["w"]
    program = os.path.join(lab.bin_dir, "postgres")
    standby = lab["n2"].postmaster()
    os.replace(shutil.copy(program, f"{program}.new"), program)
    wait_for(lambda: lab["n2"].postmaster() not in (None, standby), 40, "repld restarts the standby by itself")
    lab.wait_healthy(60)
    follow(w, hint_of(w, "binary", "n1", "replctl cluster restart"), "cluster restart")
    lab.wait_healthy(60)
    wait_gone(w, "binary", "n1")


@cause
def missing_wal(lab):
    n1, n2 = lab.data_hosts()
    with powered_off(n2):
        wait_for(lambda: not n1.value("select count(*) from pg_stat_replication"), 30, "its walsender has ended")
        needed = n1.value("select pg_walfile_name(pg_current_wal_insert_lsn())")
        with cluster_settings(lab, slot_retention="64MB"):
            def is_removed():
                write_wal(n1)
                n1.sql("checkpoint")
                return not os.path.exists(os.path.join(n1.data, "pg_wal", needed))
            wait_for(is_removed, 60, "the primary has removed the WAL that n2 needs")
    yield


def test_a_standby_that_lacks_wal_is_cloned(lab):
    n2, w = lab["n2"], lab["w"]
    with missing_wal(lab):
        follow(n2, hint_of(w, "streaming", "n2", "standby clone"), "standby clone")
        lab.wait_healthy(60)
        wait_gone(w, "streaming", "n2")


def test_a_standby_that_was_stopped_in_a_pause_is_started(lab):
    n2, w = lab["n2"], lab["w"]
    w.replctl("cluster", "pause")
    n2.stop_server()
    follow(n2, hint_of(w, "streaming", "n2", "node service"), "node service")
    lab.wait_healthy()
    wait_gone(w, "streaming", "n2")
    w.replctl("cluster", "resume")


def test_a_primary_that_was_stopped_in_a_pause_is_reported(lab):
    lab["n1"].replctl("cluster", "pause")
    lab["n1"].stop_server()
    follow(lab["n1"], hint_of(lab["w"], "lease", "n1", "--action start"), "node service")
    lab["w"].replctl("cluster", "resume")
    lab.wait_healthy(60)


def test_doctor_names_the_rule_that_replication_lacks(lab):
    n1, n2, w = lab.hosts.values()
    with server_file(n1, "pg_hba.conf", first=f"host replication all {n2.address}/32 reject\n"):
        wait_for(lambda: reconnect(lab) or not lab.streaming(n2, n1), 20, "n2 is locked out")
        found = run(n2, hint_of(w, "streaming", "n2", "replctl doctor"), "doctor", "--format", "json", check=False).json
        assert [row["check"] for row in found["findings"] if row["verdict"] == "problem"] == ["replication connections"]


# ---- from a broken state to a healthy one, by hints alone -----------------------------------------------

@cause
def missing_data_directory(lab):
    with powered_off(lab["n2"]):
        os.rename(lab["n2"].data, f"{lab['n2'].data}.renamed")
    yield
    shutil.rmtree(f"{lab['n2'].data}.renamed")


@cause
def stopped_in_a_pause(lab):
    lab["w"].replctl("cluster", "pause")
    lab["n2"].stop_server()
    yield


@cause
def pending_restart(lab):
    value = str(int(lab["n1"].value("show max_files_per_process")) - 1)
    lab["n1"].replctl("cluster", "parameter", "max_files_per_process", value)
    yield
    assert {host.value("show max_files_per_process") for host in lab.data_hosts()} == {value}


def next_command(lab):
    """The first command that `doctor` advises, as (host, words); True if it finds nothing."""
    findings = lab["w"].replctl("doctor", form="json", check=False, limit=60).json["findings"]
    # The lab cannot give the guard real-time priority.
    found = [each for each in findings if each["verdict"] != "ok" and (each["check"], each["verdict"]) != ("guard", "warning")]
    for each in found:
        action = each.get("action", {})
        if step := action.get("first") if "waits_for" in action else action:
            words = [*step["command"].split(), *step["options"]]
            assert f'"replctl {" ".join(words)}"' in each["hint"]
            return lab[step.get("node", "w")], tuple(words)
    return not found


@pytest.mark.parametrize("states", [
    case("restart_with_paused_replay", [pending_restart, after("n2", "standby replay pause")]),
    case("restart_in_a_pause", [pending_restart, after("n2", "standby replay pause"), after("n1", "cluster pause")]),
    case("restart_with_a_drained_standby", [pending_restart, after("n1", "node drain n2")]),
    case("restart_with_a_stopped_standby", [pending_restart, stopped_in_a_pause]),
    case("missing_directory", [missing_data_directory]),
    case("missing_wal", [pending_restart, missing_wal]),
])
def test_hints_lead_to_a_healthy_cluster(lab, states):
    """Each command is accepted as printed, and none is advised again: that would be a circle."""
    with contextlib.ExitStack() as stack:
        for state in states:
            stack.enter_context(state(lab))
        typed = []
        while (step := wait_for(lambda: next_command(lab), 60, f"a hint, or none to give, after {typed}")) is not True:
            assert step not in typed, typed
            typed.append(step)
            host, words = step
            host.replctl(*words, *["--yes"] * ("clone" in words), limit=120)
        assert typed
    lab.wait_healthy(60)
