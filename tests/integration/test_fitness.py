"""A standby that would lock the application out: who is promoted, and what monitoring says."""
import os
import signal

import pytest

from conftest import SETTINGS, needs_product
from lab import settings
from lab.lab import Lab, wait_for

RULE = "host shop app 192.0.2.0/24 scram-sha-256\n"


@pytest.fixture(name="lab")
def cluster():
    needs_product()
    with Lab("fitness") as lab:
        lab.build(data=3, witness=False, settings_=SETTINGS)
        yield lab


def admit(*hosts):
    for host in hosts:
        path = os.path.join(host.data, "pg_hba.conf")
        with open(path, encoding="utf-8") as file:
            rules = file.read()
        settings.write_file(path, RULE + rules)
        host.sql("select pg_reload_conf()")


def admits(host):
    return host.value("select count(*) from pg_hba_file_rules where 'app' = any(user_name)") == 1


def wait_unfit(host, names):
    def reported():
        shown = host.replctl("cluster", "show", check=False, form="json")
        return shown.json and sorted(w["node"] for w in shown.json["warnings"] if w["check"] == "fitness") == names
    wait_for(reported, 30, f"the unfit nodes are {names}")


def prefer(lab, name):
    lab["n1"].replctl("node", "set", name, "priority=200")


def test_a_failover_goes_to_the_fit_standby_with_the_wal_of_the_unfit_one(lab):
    primary, unfit, fit = lab["n1"], lab["n2"], lab["n3"]
    prefer(lab, "n2")
    admit(primary, fit)
    wait_unfit(primary, ["n2"])
    assert primary.replctl("cluster", "show", check=False).code == 25
    assert unfit.replctl("node", "check", check=False).code != 0
    assert primary.replctl("cluster", "diff", check=False, form="json").json["fitness"] == {"n2": "unfit", "n3": "fit"}

    sender = primary.value("select pid from pg_stat_replication where application_name = 'n3'")
    process = next(pid for pid in primary.pids() if namespace_pid(pid) == sender)
    os.kill(process, signal.SIGSTOP)
    primary.sql("create table orders as select generate_series(1, 1000)")
    wait_for(lambda: unfit.value("select to_regclass('orders') is not null"), 20, "n2 has the table")
    assert fit.value("select to_regclass('orders') is null")
    primary.power_off()
    wait_for(lambda: lab.primaries([unfit, fit]), 60, "a failover")
    assert lab.primary([unfit, fit]) is fit and fit.value("select count(*) from orders") == 1000


def namespace_pid(pid):
    try:
        with open(f"/proc/{pid}/status", encoding="utf-8") as status:
            return next(int(line.split()[-1]) for line in status if line.startswith("NSpid:"))
    except OSError:  # it has ended
        return None


def test_a_host_that_shuts_down_hands_over_to_the_fit_standby(lab):
    prefer(lab, "n2")
    admit(lab["n1"], lab["n3"])
    wait_unfit(lab["n1"], ["n2"])
    lab["n1"].stop_daemon(signal.SIGPWR, limit=60)
    wait_for(lambda: lab.primaries([lab["n2"], lab["n3"]]), 30, "a new primary")
    assert admits(lab.primary([lab["n2"], lab["n3"]]))


def test_without_a_fit_standby_a_restart_keeps_the_primary(lab):
    primary = lab["n1"]
    primary.sql("create unlogged table carts (n int)")   # with rows it would keep the primary by itself
    differences = primary.replctl("cluster", "diff", form="json").json
    assert {d["kind"] for d in differences["differences"]} == {"unlogged"} and differences["fitness"]["n2"] == "drawback"
    admit(primary)
    assert primary.replctl("cluster", "restart", check=False).code == 2
    assert primary.replctl("cluster", "restart", "--force", "--dry-run", check=False).code == 0

    started = primary.value("select pg_postmaster_start_time()")
    primary.replctl("node", "prepare-stop", "--pid", str(primary.postmaster()))
    wait_for(lambda: lab.primaries(), 30, "a primary")
    assert lab.primary() is primary and primary.value("select pg_postmaster_start_time()") != started
    assert primary.value("select timeline_id from pg_control_checkpoint()") == 1


def test_the_alarm_outlasts_a_promotion_until_the_cause_is_fixed(lab):
    old, new, other = lab["n1"], lab["n2"], lab["n3"]
    admit(old)
    wait_unfit(old, ["n2", "n3"])
    old.replctl("node", "set", "n3", "priority=0")
    wait_unfit(old, ["n2"])
    new.replctl("standby", "switchover", "--force")
    new.stop_daemon()
    lab.start_daemon(new)
    wait_for(lambda: lab.streaming(old, new) and lab.streaming(other, new), 60, "both follow")
    wait_for(lambda: new.replctl("node", "set", "n3", "priority=100", check=False).code == 0, 30, "n2 leads again")
    wait_unfit(old, ["n2", "n3"])
    assert new.replctl("doctor", check=False).code == 25
    admit(new, other)
    wait_unfit(old, [])
    lab.wait_healthy()


def test_a_syntax_error_in_the_parameters_hides_no_lockout(lab):
    primary, broken, other = lab["n1"], lab["n2"], lab["n3"]
    for host in (broken, other):
        with open(os.path.join(host.data, "postgresql.conf"), "a", encoding="utf-8") as file:
            file.write("work_mem = 'unclosed\n")
    admit(primary, other)
    assert primary.replctl("cluster", "diff", check=False, form="json").json["fitness"] == {"n2": "unfit", "n3": "unknown"}
    assert broken.replctl("standby", "switchover", "--dry-run", check=False).code == 2
    assert primary.replctl("node", "sync", "--from", "n3", "--dry-run", check=False).code == 2


def test_a_standby_that_nobody_could_follow_is_unfit_until_that_is_repaired(lab):
    primary, closed = lab["n1"], lab["n2"]
    path = os.path.join(closed.data, "pg_hba.conf")
    with open(path, encoding="utf-8") as file:
        rules = file.read()
    settings.write_file(path, "host replication repld all reject\n" + rules)
    closed.sql("select pg_reload_conf()")
    primary.replctl("cluster", "settings", "max_lag", "17MB")  # a change of settings makes every node try again
    wait_unfit(primary, ["n2"])
    assert primary.replctl("cluster", "diff", check=False, form="json").json["fitness"] == {"n2": "unfit", "n3": "fit"}
    settings.write_file(path, rules)
    closed.sql("select pg_reload_conf()")
    wait_unfit(primary, [])
