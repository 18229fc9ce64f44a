"""Every command agrees on why clients cannot commit or a standby cannot take over, and its advice works as typed."""
import os
import pathlib
import re
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import ASYNCHRONOUS, PATIENT
from hints import case, cause, edited, follow, full_tablespace, hint_of, server_file, warnings
from hosts import events
from lab import processes, slow_disk
from lab.http import ask
from lab.lab import holds_for, wait_for
from paired import roles


def pair(new_lab, **values):
    lab = new_lab().build(data=2, settings_={**PATIENT, **values})
    lab["n1"].sql("create table kept as select 1 as n")
    wait_for(lambda: lab["n2"].sql("table kept"), 30, "n2 has the row")
    return lab


def obstacle(lab, name, wanted):
    def found():
        node = next(each for each in lab.glance(lab["w"])["nodes"] if each["name"] == name)
        return [each for each in node.get("commit_obstacles", []) + node.get("takeover_obstacles", []) if each["cause"] == wanted]
    return wait_for(found, 60, f"{name} reports {wanted}")[0]


def metric(host, name):
    return re.findall(f"^{name}{{.*", ask(host, "/metrics").text, re.MULTILINE)


def shut_out(host, action):
    """Ends repld's sessions after `action`, so that it has to log in again."""
    pids = host.sql("select pid from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()")
    action()
    for (pid,) in pids:
        processes.send(pid, signal.SIGTERM)


def damage(host):
    shut_out(host, lambda: pathlib.Path(host.data, "global/pg_filenode.map").write_bytes(b"x" * 524))


# ---- causes ---------------------------------------------------------------------------------------------

@cause
def damaged(host):
    damage(host)
    yield


@cause
def guardless(host):
    with edited(host.config, lambda text: text + "guard: {program: /bin/false}\n"):
        host.power_off()
        host.lab.start_daemon(host)
        wait_for(lambda: host.lab.streaming(host, host.lab["n1"]), 30, "it streams")
        yield


@cause
def strict_alone(host):
    host.replctl("cluster", "settings", "strict", "on")
    host.lab["n2"].power_off()
    yield


@cause
def stopped_in_pause(host):
    host.replctl("cluster", "pause")
    host.stop_server()
    yield


@cause
def priority_zero(host):
    host.replctl("node", "set", host.name, "priority=0")
    yield


def parameter(line):
    return lambda host: server_file(host, "postgresql.conf", last=line + "\n")


@pytest.mark.parametrize(("state", "name", "wanted"), [
    case("read_only", parameter("default_transaction_read_only = on"), "n1", "read_only"),
    case("damaged_primary", damaged, "n1", "damaged"),
    case("full_primary", full_tablespace, "n1", "disk_full"),
    case("strict", strict_alone, "n1", "too_few_standbys"),
    case("stopped", stopped_in_pause, "n1", "server_down"),
    case("guard", guardless, "n2", "guard"),
    case("damaged_standby", damaged, "n2", "damaged"),
    case("full_standby", full_tablespace, "n2", "disk_full"),
    case("priority", priority_zero, "n2", "priority"),
])
def test_every_reader_gives_the_same_answer(new_lab, state, name, wanted):
    lab = pair(new_lab)
    host, w = lab[name], lab["w"]
    with state(host):
        found = obstacle(lab, name, wanted)
        clause = found["text"].split(":")[0]
        postmaster = lab["n1"].postmaster()
        for command in ("cluster explain", "node check", "cluster whatif --lose n1", "standby switchover --to n2 --dry-run"):
            told = host.replctl(*command.split(), check=False, limit=60)
            assert clause in told.out + told.err, told
        assert clause in ask(w, "/cluster").text
        assert metric(host, "repld_commits_possible" if name == "n1" else "repld_candidate")[0].endswith(f'reason="{wanted}"}} 0')
        if "check" in found:
            assert (name, found["check"]) in [(each["node"], each["check"]) for each in lab.glance(w)["warnings"]]
        findings = w.replctl("doctor", form="json", check=False, limit=60).json["findings"]
        assert [each for each in findings if each["verdict"] != "ok" and each["check"] == found.get("check", "whatif")], findings
        if name == "n2":
            assert w.replctl("standby", "switchover", "--to", "n2", check=False, limit=60).code == 2
        assert lab["n1"].postmaster() == postmaster
        assert ask(lab["n1"], "/primary").code == (503 if wanted == "server_down" else 200)


def test_a_read_only_target_blocks_a_switchover(new_lab):
    lab = pair(new_lab)
    with parameter("default_transaction_read_only = on")(lab["n2"]):
        refused = lab["n2"].replctl("standby", "switchover", check=False, limit=60)
        assert refused.code == 2
        assert "default_transaction_read_only" in refused.out + refused.err
        assert lab.primaries([lab["n1"]])


def test_stalled_replay_is_reported(new_lab):
    lab = pair(new_lab)
    lab["n1"].replctl("cluster", "pause")   # or the hung standby is restarted
    startup = lab["n2"].value("select pid from pg_stat_activity where backend_type = 'startup'")
    processes.send(startup, signal.SIGSTOP)
    lab["n1"].sql("insert into kept values (2)")
    wait_for(lambda: [each for each in lab.glance(lab["w"])["warnings"] if each["check"] == "replay"], 120, "a warning")
    processes.send(startup, signal.SIGCONT)
    lab["n1"].replctl("cluster", "resume")
    lab.wait_healthy(60)


def test_explain_names_the_command_that_resumes_replay(new_lab):
    n2 = pair(new_lab)["n2"]
    n2.replctl("standby", "replay", "pause")
    wait_for(lambda: "replay resume" in n2.replctl("cluster", "explain", check=False).out, 20, "explain mentions the pause")


# ---- the ways out ---------------------------------------------------------------------------------------

def test_a_damaged_synchronous_standby_is_cloned_as_advised(new_lab):
    lab = pair(new_lab)
    n2 = lab["n2"]
    damage(n2)
    hint = hint_of(lab["w"], "configuration", "n2", "standby clone")
    assert ask(n2, "/replica").code == 503
    follow(n2, hint, "standby clone")
    assert n2.sql("table kept") == [(1,)]
    assert ask(n2, "/replica").code == 200


def test_a_hung_standby_is_cloned(new_lab):
    lab = pair(new_lab)
    processes.send(lab["n2"].postmaster(), signal.SIGSTOP)
    obstacle(lab, "n2", "server_down")
    lab["n2"].replctl("standby", "clone", "--yes", limit=120)
    assert lab["n2"].sql("table kept") == [(1,)]


def test_other_causes_are_not_taken_for_damage(new_lab):
    lab = pair(new_lab)
    n2, w = lab["n2"], lab["w"]
    with edited(os.path.join(n2.data, "pg_hba.conf"), lambda text: "local all all reject\n" + text):
        shut_out(n2, lambda: n2.sql("select pg_reload_conf()"))
        assert "clone" not in hint_of(w, "configuration", "n2")
        assert ask(n2, "/replica").code == 200
    with edited(os.path.join(n2.data, "postgresql.auto.conf"), lambda text: text + "shared_preload_libraries = 'absent'\n"):
        n2.kill_postmaster()
        assert "clone" not in wait_for(lambda: warnings(w, "start", "n2"), 40, "the failed start is reported")[0]["hint"]


def switch_over_during_a_crash(primary, target):
    """The switchover's checkpoint crashes the server, and the shutdown is requested before redo begins."""
    checkpointer = primary.value("select pid from pg_stat_activity where backend_type = 'checkpointer'")
    processes.send(checkpointer, signal.SIGSTOP)
    origins = pathlib.Path(primary.data, "pg_logical/replorigin_checkpoint")
    saved = origins.rename(origins.with_suffix(".saved"))
    primary.run("mkfifo", str(origins))   # the restart waits here
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(target.replctl, "standby", "switchover", "--force", limit=90)
        wait_for(lambda: primary.sql("select 1 from pg_stat_activity where wait_event = 'CheckpointStart'"), 30, "a checkpoint is due")
        primary.daemon.send_signal(signal.SIGSTOP)
        try:
            processes.send(checkpointer, signal.SIGKILL)
            wait_for(lambda: "was interrupted" in primary.server_log_text(), 30, "the restart has begun")
        finally:
            primary.daemon.send_signal(signal.SIGCONT)
        wait_for(lambda: "stopping" in pathlib.Path(primary.data, "postmaster.pid").read_text("utf-8"), 30, "the shutdown is requested")
        primary.run("cp", str(saved), str(origins))
        saved.replace(origins)
        command.result()


@pytest.mark.parametrize("stop", ["clean", "unclean", "crash"])
def test_a_forced_switchover_leaves_a_broken_primary(new_lab, stop):
    lab = pair(new_lab)
    n1, n2, w = lab.hosts.values()
    n1.sql("insert into kept values (2)")
    if stop == "clean":
        damage(n1)
        follow(w, hint_of(w, "commits", "n1"), "standby switchover")
    elif stop == "crash":
        switch_over_during_a_crash(n1, n2)
    else:
        os.chmod(os.path.join(n1.data, "pg_logical/snapshots"), 0)   # every checkpoint fails
        assert n2.replctl("standby", "switchover", check=False, limit=60).code != 0
        assert lab.primaries([n1])
        n2.replctl("standby", "switchover", "--force", "--wait", "10s", limit=90)
        wait_for(lambda: events(n2, "fence"), 30, "the old primary reports its fence")
    n2.sql("insert into kept values (3)")
    assert n2.sql("select n from kept order by n") == [(1,), (2,), (3,)]


def test_a_synchronous_pair_is_restarted_as_advised(new_lab):
    lab = pair(new_lab)
    n1 = lab["n1"]
    refusal = n1.replctl("node", "service", "--action", "restart", check=False).err
    follow(n1, refusal, "standby switchover")
    lab.wait_healthy(60)
    follow(n1, n1.replctl("cluster", "parameter", "max_files_per_process", "999").err, "cluster restart")
    assert {host.value("show max_files_per_process") for host in lab.data_hosts()} == {"999"}


def test_the_metrics_of_a_loss_outlive_a_restart(new_lab):
    lab = pair(new_lab, **ASYNCHRONOUS)
    n1, n2 = lab.data_hosts()
    processes.send(n1.walsenders()[0], signal.SIGSTOP)
    n1.sql("insert into kept values (2)")
    n1.power_off()
    wait_for(lambda: lab.primaries([n2]), 30, "n2 takes over")
    lab.start_daemon(n1)
    lab.wait_healthy(90)
    before = metric(n1, "repld_given_up_[a-z_]+")
    assert not before[0].endswith(" 0")
    n1.stop_daemon()
    lab.start_daemon(n1)
    wait_for(lambda: metric(n1, "repld_given_up_[a-z_]+") == before, 20, "the loss is still reported")
    wait_for(lambda: metric(n1, "repld_failover_timestamp_seconds"), 20, "so is the failover")


def test_a_read_only_default_is_explained(duo):
    primary, standby = roles(duo)

    def explained():
        return any("default_transaction_read_only" in line for line in standby.replctl("cluster", "explain", form="json").json["sentences"])
    for value in ("on", "off"):
        primary.sql(f"alter system set default_transaction_read_only = {value}")
        primary.sql("select pg_reload_conf()")
        wait_for(lambda value=value: explained() == (value == "on"), 20, f"the explanation follows {value}")


def test_a_primary_in_crash_recovery_is_the_only_warning(new_lab):
    lab = new_lab()
    slow_disk.install(lab)
    lab.build(data=2, settings_=PATIENT)
    primary, standby = roles(lab)
    primary.sql("checkpoint", deadline=60)
    slow_disk.write_wal(primary, 40)
    slow_disk.slow_down(primary, "read")
    os.kill(primary.value("select pid from pg_stat_activity where backend_type = 'checkpointer'"), signal.SIGKILL)

    def checks():
        return [(each["node"], each["check"]) for each in lab.show(standby)["warnings"]]
    wait_for(lambda: checks() == [(primary.name, "lease")], 20, "the recovery is reported")
    holds_for(12, lambda: checks() == [(primary.name, "lease")], "its effects are not")
    slow_disk.restore(lab)
    assert lab.wait_healthy(60) is primary
