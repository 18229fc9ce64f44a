"""An orderly restart keeps unlogged tables, as it does without repld (R58)."""
import os
import signal
import time

import pytest

import archived
from conftest import MODES, SETTINGS, Shelf, needs_product
from lab import settings
from lab.lab import wait_for
from lab.manual import example

ROWS = 5000


@pytest.fixture(scope="module", name="shelf")
def pair_shelf():
    needs_product()
    shelf = Shelf(lambda lab: lab.build(data=2, settings_=SETTINGS))
    yield shelf
    shelf.drop()


@pytest.fixture(name="lab")
def with_unlogged_rows(shelf, request):
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    lab = shelf.take()
    lab.wait_healthy(60).sql(f"drop table if exists carts; create unlogged table carts as select generate_series(1, {ROWS}) n")
    return lab


def pair(lab):
    primary = lab.primary()
    return primary, next(host for host in lab.data_hosts() if host is not primary)


def shut_down(host):
    assert host.stop_daemon(signal.SIGPWR, limit=90) == 0
    host.power_off()


def rows(lab):
    return lab.wait_healthy(90).value("select count(*) from carts")


def start_check(host):
    return host.replctl("node", "start-check", "-D", host.data, check=False).code


def is_waiting(host):
    return "primary_wait" in host.replctl("cluster", "explain", check=False).out


def states_outage(host):
    found = host.replctl("cluster", "whatif", form="json").json["rows"]
    return any("primary_wait" in line for row in found for line in row["details"])


@pytest.mark.parametrize("mode", MODES)
def test_a_reboot(lab, mode):
    lab.set_synchronous(MODES[mode])
    primary, standby = pair(lab)
    timeline = primary.value("select left(pg_walfile_name(pg_current_wal_lsn()), 8)")
    shut_down(primary)
    wait_for(lambda: is_waiting(standby), 30, "the standby waits")
    # The unit's start is refused, and any other start finds standby.signal.
    assert start_check(primary) != 0 and os.path.exists(os.path.join(primary.data, "standby.signal"))
    lab.start_daemon(primary)
    assert rows(lab) == ROWS and lab.primary() is primary
    assert primary.value("select left(pg_walfile_name(pg_current_wal_lsn()), 8)") == timeline


def test_without_a_majority_the_server_stays_down(lab):
    primary, standby = pair(lab)
    for host in (lab["w"], standby):
        shut_down(host)
    wait_for(lambda: "stays down" in primary.replctl("daemon", "status", check=False).out, 30, "the primary is fenced")
    shut_down(primary)
    lab.start_daemon(primary)
    assert start_check(primary) != 0
    assert primary.replctl("node", "service", "--action", "start", check=False).code == 2
    assert not lab.primaries()
    for host in (standby, lab["w"]):
        lab.start_daemon(host)
    assert rows(lab) == ROWS


def test_the_others_wait_for_primary_wait_at_most(lab):
    old, new = pair(lab)
    old.replctl("cluster", "settings", "primary_wait", "8s")
    began = time.monotonic()
    shut_down(old)
    wait_for(lambda: lab.primaries([new]), 60, "the standby is promoted")
    assert time.monotonic() - began > 8
    new.sql("set synchronous_commit = local; insert into carts values (1)")
    lab.start_daemon(old)
    assert rows(lab) == 1 and lab.primary() is new
    new.replctl("cluster", "settings", "primary_wait", "5min")


def test_an_operator_ends_the_wait(lab):
    old, new = pair(lab)
    shut_down(old)
    wait_for(lambda: is_waiting(new), 30, "the standby waits")
    new.replctl("standby", "promote")
    lab.start_daemon(old)
    assert rows(lab) == 0 and lab.primary() is new


def in_pause(primary):
    primary.replctl("cluster", "pause")
    shut_down(primary)
    assert start_check(primary) != 0
    primary.lab.start_daemon(primary)
    wait_for(primary.lab.primaries, 60, "the primary is back")
    wait_for(lambda: primary.replctl("cluster", "resume", check=False).code == 0, 60, "the cluster is resumed")


RESTARTS = {
    "unit": lambda primary: primary.replctl("node", "prepare-stop", "--pid", str(primary.postmaster())),
    "pg_ctl_restart": lambda primary: primary.pg("pg_ctl", "restart", "-D", primary.data, "-m", "fast", "-w", "-s", "-l",
                                                 os.path.join(primary.dir, "log", "start.log")),
    "pg_ctl_stop": lambda primary: primary.stop_server(),
    "rolling": lambda primary: primary.replctl("cluster", "restart", limit=180),
    "reboot_in_pause": in_pause,
}


@pytest.mark.parametrize("how", RESTARTS)
def test_a_restart(lab, how):
    primary = lab.primary()
    started = primary.postmaster()
    RESTARTS[how](primary)
    assert rows(lab) == ROWS and lab.primary() is primary and primary.postmaster() != started


def test_a_requested_failover_happens(lab):
    old, new = pair(lab)
    old.replctl("node", "service", "--action", "stop", "--failover")
    assert lab.wait_healthy(90) is new


@pytest.mark.parametrize("why", ["no_rows", "accepted_on_primary", "accepted_on_standby"])
def test_a_reboot_switches_over_if_nothing_has_to_be_kept(lab, why):
    old, new = pair(lab)
    wait_for(lambda: states_outage(lab["w"]), 90, "whatif states the outage")
    assert "accept_differences" in lab["w"].replctl("doctor", check=False).out
    accepting = old if why == "accepted_on_primary" else new
    if why == "no_rows":
        old.sql("delete from carts")
    else:
        section = example("maintenance.md#unlogged-tables").strip() + "\n"
        settings.write_file(accepting.config, settings.repld_text(accepting).replace("postgres:\n", section))
        accepting.daemon.send_signal(signal.SIGHUP)
        wait_for(lambda: not states_outage(lab["w"]), 40, "whatif no longer states it")
    shut_down(old)
    assert lab.primaries() == [new]
    settings.write_repld(accepting)
    new.daemon.send_signal(signal.SIGHUP)
    lab.start_daemon(old)
    assert lab.wait_healthy(90) is new


def test_a_primary_that_cannot_start_again_is_replaced(lab):
    old, new = pair(lab)
    shut_down(old)
    rules = os.path.join(old.data, "pg_hba.conf")
    os.rename(rules, rules + ".away")
    lab.start_daemon(old)
    wait_for(lambda: lab.primaries([new]), 60, "the standby takes over before primary_wait")
    os.rename(rules + ".away", rules)
    assert lab.wait_healthy(90) is new


def test_a_reboot_with_a_start_check_a_tablespace_and_an_archive(new_lab):
    needs_product()
    lab = new_lab()
    archived.build(lab, data=2)
    primary = lab["n1"]
    primary.pg("psql", "-d", primary.local_dsn, "-c", "set allow_in_place_tablespaces = on", "-c", "create tablespace fast location ''")
    primary.sql(f"create unlogged table carts tablespace fast as select generate_series(1, {ROWS}) n")
    shut_down(primary)
    # As PostgreSQL's unit does it.
    unit = os.path.join(primary.dir, "unit")
    settings.write_file(unit, f"#!/bin/sh -e\n{primary.binary('replctl')} --config {primary.config} node start-check -D {primary.data}\n"
                              f"{lab.bin_dir}/pg_ctl -D {primary.data} -s -w -l {primary.dir}/log/start.log start\n", 0o755)
    with open(primary.config, encoding="utf-8") as file:
        text = file.read()
    settings.write_file(primary.config, text.replace("postgres:\n", f"postgres:\n  service: {{start: {unit}}}\n"))
    lab.start_daemon(primary)
    primary.run(unit, check=False)
    assert rows(lab) == ROWS and lab.primary() is primary
    primary.sql("create table logged ()")
    segment = primary.switch_wal()
    wait_for(lambda: primary.value("select last_archived_wal from pg_stat_archiver") == segment, 60, "it archives again")


def test_a_drain_of_the_primary_has_to_be_forced(lab):
    primary, _ = pair(lab)
    wait_for(lambda: states_outage(primary), 60, "repld knows of the rows")
    assert primary.replctl("node", "drain", primary.name, check=False).code == 2
    assert lab.primary() is primary and rows(lab) == ROWS
