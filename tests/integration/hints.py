"""The common part of the tests that follow hints: a cluster, reading and running a hint, and building blocks of causes.

A cause is a context manager: it brings the cluster into a state, and afterwards undoes what the hint has left.
"""
import contextlib
import os
import pathlib
import re
import shlex
import subprocess

import pytest

from conftest import SETTINGS, Shelf, needs_product
from lab import consumers, settings, versions
from lab.lab import wait_for

OPTIONS = {"hba": "host all,replication repld {net} scram-sha-256\n",
           "postgres": {**consumers.SERVER, "archive_mode": "on", "archive_command": "'test ! -e ../archive.broken'"}}
DEFAULTS = {"synchronous": "1", "strict": "off", "degrade_delay": "5s", "failover": "automatic", "failover_limit": "off",
            "slot_retention": "10GB", "slot_failover": "on", "survive": "host", "lease_duration": SETTINGS["lease_duration"]}
cause = contextlib.contextmanager


@pytest.fixture(scope="module", name="shelf")
def shelf_fixture():
    needs_product()
    standing = Shelf(lambda lab: lab.build(data=2, settings_=SETTINGS, options=OPTIONS))
    yield standing
    standing.drop()


@pytest.fixture(name="lab")
def lab_fixture(shelf, request):
    """The primary n1, its standby n2 and the witness w, without a warning."""
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    lab = shelf.take()
    if lab.wait_healthy(90).name != "n1":
        wait_for(lambda: lab["n1"].replctl("standby", "switchover", check=False).code == 0, 60, "n1 is the primary again")
        lab.wait_healthy(60)
    wait_for(lambda: not any(lab.glance(host)["warnings"] for host in lab.hosts.values()), 40, "no warning is left")
    return lab


# ---- reading and following hints ------------------------------------------------------------------------

def warnings(host, check, node):
    return [each for each in host.lab.glance(host)["warnings"] if (each["check"], each["node"]) == (check, node)]


def hint_of(host, check, node, holding=""):
    """Waits for the warning. `holding` tells the causes of one check apart."""
    def found():
        return next((each["hint"] for each in warnings(host, check, node) if holding in each["hint"]), None)
    return wait_for(found, 40, f"{host.name} warns of {check} on {node}, with {holding!r} in the hint")


def wait_gone(host, check, node):
    wait_for(lambda: not warnings(host, check, node), 40, f"the warning of {check} on {node} is gone")


def run(host, text, verb, *more, check=True):
    """Runs the command in `text` that begins with `verb`, with all of its arguments."""
    quoted = re.search(f'"replctl ({verb}[^"]*)"', text)
    assert quoted, f"no replctl {verb} in: {text}"
    return host.replctl(*shlex.split(quoted[1]), *more, limit=120, check=check)


def follow(host, text, verb):
    """Runs the command, and confirms it if it would ask on a terminal."""
    done = run(host, text, verb, check=False)
    if done.code != 0:
        assert "--yes" in done.err, done
        run(host, text, verb, "--yes")


def problems(host, hint):
    """Runs the doctor of the hint. Returns its problems as (check, node)."""
    found = run(host, hint, "doctor", "--format", "json", check=False).json
    return {(row["check"], row["node"]) for row in found["findings"] if row["verdict"] == "problem"}


def follow_explain(host, action, hint='"replctl cluster explain"'):
    """Waits until `action` is recommended, then runs the command from the text that an operator reads."""
    def found():
        advised = host.replctl("cluster", "explain", form="json").json["recommendation"]
        return advised if advised and advised["action"] == action else None
    advised = wait_for(found, 30, f"{host.name} recommends {action}")
    follow(host.lab[advised["node"]], run(host, hint, "cluster explain").out, advised["command"].removeprefix("replctl "))


# ---- causes ---------------------------------------------------------------------------------------------

def write_wal(host):
    host.sql("select pg_logical_emit_message(true, 'test', ''), pg_switch_wal()", deadline=30)


def set_delay(host, delay):
    text = settings.repld_text(host).replace("postgres:\n", f"postgres:\n  standby: {{recovery_min_apply_delay: {delay}}}\n")
    settings.write_file(host.config, text)
    host.stop_daemon()
    host.lab.start_daemon(host)
    wait_for(lambda: host.value("show recovery_min_apply_delay") == delay, 30, "the delay is in effect")


def reconnect(lab):
    lab["n1"].sql("select pg_terminate_backend(pid) from pg_stat_activity where client_addr = %s", (lab["n2"].address,))


@cause
def edited(path, change):
    before = pathlib.Path(path).read_text(encoding="utf-8")
    settings.write_file(path, change(before))
    yield
    settings.write_file(path, before)


@cause
def server_file(host, name, first="", last=""):
    with edited(os.path.join(host.data, name), lambda text: first + text + last):
        host.sql("select pg_reload_conf()")
        yield
    host.sql("select pg_reload_conf()")


@cause
def cluster_settings(lab, **values):
    for key, value in values.items():
        lab.primary().replctl("cluster", "settings", key, value)
    yield
    for key in reversed(values):
        lab.primary().replctl("cluster", "settings", key, DEFAULTS[key])


@cause
def powered_off(host):
    host.power_off()
    yield
    host.lab.start_daemon(host)


def create_logical_slot(host, from_files=False):
    """With `from_files`, a standby loads the copy at a restart. From PostgreSQL 16 on, that takes a two-phase slot."""
    two_phase = ", twophase => true" if from_files and versions.under_test() >= 16 else ""
    host.sql(f"select pg_create_logical_replication_slot('cdc', 'test_decoding'{two_phase})")


@cause
def logical_slot(lab, from_files=False):
    create_logical_slot(lab["n1"], from_files)
    yield
    lab["n1"].sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = 'cdc'")


def case(name, *values):
    return pytest.param(*values, id=name)


@cause
def full_tablespace(host):
    disk = pathlib.Path(host.dir, "disk")
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", disk], check=True, timeout=20)
    link = pathlib.Path(host.data, "pg_tblspc/99999")
    try:
        link.symlink_to(disk)
        yield
    finally:
        link.unlink(missing_ok=True)
        subprocess.run(["umount", "-l", disk], check=True, timeout=20)
