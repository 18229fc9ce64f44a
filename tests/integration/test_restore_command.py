"""restore_command stays the user's, although members run it through the archive gate."""
import os
import pathlib

import pytest

import archived
from archived import Archive, standby_of, unprotected
from conftest import needs_postgres
from lab import http
from lab.lab import wait_for


@pytest.fixture
def lab(new_lab):
    made = new_lab()
    archived.build(made, data=2)
    wait_for(lambda: all(map(is_gated, made.data_hosts())) or not reloads(made["n1"]), 30, "the gate is installed")
    return made


def reloads(host):
    return host.value("select current_setting('server_version_num')::int >= 140000")


def is_gated(host):
    return "repld-gate" in host.value("show restore_command")


def marking(lab, mark):
    """A command that leaves a file of that name."""
    return f"touch {lab.dir}/{mark}; cp {Archive(lab).path}/%f %p"


def runs(lab, standby, mark):
    def asked():
        archived.break_stream(standby)
        return os.path.exists(os.path.join(lab.dir, mark))
    wait_for(asked, 30, f"recovery runs the command {mark}")
    wait_for(lambda: is_gated(standby), 30, "through the gate")


def shown(host):
    return host.replctl("cluster", "parameter", "restore_command", check=False).out


@needs_postgres(14)
def test_a_change_takes_effect_wherever_it_is_made(lab):
    standby = lab["n2"]
    with open(os.path.join(standby.data, "postgresql.conf"), "a", encoding="utf-8") as file:
        file.write(f"restore_command = '{marking(lab, 'conf')}'\n")
    standby.sql("select pg_reload_conf()")
    runs(lab, standby, "conf")
    assert marking(lab, "conf") in shown(standby) and "repld-gate" not in shown(standby)

    for mark in ("system", "extended"):
        value = marking(lab, mark) if mark == "system" else f"touch {lab.dir}/{mark}; " + standby.value("show restore_command")
        standby.sql("alter system set restore_command = %s", [value])
        standby.sql("select pg_reload_conf()")
        runs(lab, standby, mark)
    assert "repld-gate" not in shown(standby)

    os.unlink(os.path.join(lab.dir, "conf"))
    standby.sql("alter system reset restore_command")
    standby.sql("select pg_reload_conf()")
    runs(lab, standby, "conf")
    auto = pathlib.Path(standby.data, "postgresql.auto.conf")
    auto.write_text(auto.read_text(encoding="utf-8").replace(f"{lab.dir}/conf;", f"{lab.dir}/edited;"), encoding="utf-8")
    standby.sql("select pg_reload_conf()")
    runs(lab, standby, "edited")

    standby.sql("alter system set restore_command = ''")
    standby.sql("select pg_reload_conf()")
    wait_for(lambda: standby.value("show restore_command") == "", 30, "there is no command")


@pytest.mark.parametrize("program", ["installed", "absent"])
@pytest.mark.parametrize("source", ["postgresql.conf", "postgresql.auto.conf"])
def test_a_base_backup_restores_elsewhere(lab, source, program):
    """With the command that it brings along. An outage of the archive fails the recovery instead of ending it early."""
    host, target, down = lab["n2"], pathlib.Path(lab.dir, "restored"), pathlib.Path(lab.dir, "outage")
    with open(os.path.join(host.data, source), "a", encoding="utf-8") as file:
        file.write(f"restore_command = 'test -e {down} && exit 255; test $(printf %%fx 1 | wc -c) = 9 && cp {Archive(lab).path}/%f \"%p\" # a'\n")
    host.replctl("node", "service", "--action", "restart")
    assert is_gated(host)
    host.pg("pg_basebackup", "-d", host.local_dsn, "-D", str(target), "-c", "fast")
    rows = [Archive(lab).add_row()[0] for _ in range(2)]
    if program == "absent":
        auto = target / "postgresql.auto.conf"
        auto.write_text(auto.read_text(encoding="utf-8").replace("/repld-gate", "/not-there"), encoding="utf-8")
    (target / "standby.signal").unlink()
    host.run("touch", str(target / "recovery.signal"))
    down.touch()
    options = f"-c port={archived.PORT} -c listen_addresses= -c unix_socket_directories={target} -c logging_collector=off"
    assert host.pg("pg_ctl", "start", "-D", str(target), "-w", "-l", os.devnull, "-o", options, check=False).code != 0
    down.unlink()
    assert archived.start_restored(host, str(target)) == rows


@needs_postgres(14)
def test_its_message_does_not_break_the_metrics(lab):
    """Latin-1, followed by so much Cyrillic that the message is cut, at an odd byte."""
    standby, message = lab["n2"], pathlib.Path(lab.dir, "message")
    message.write_bytes("ERROR: Men\u00fc ?".encode("latin-1") + "\u044f".encode() * 300)
    standby.sql("alter system set restore_command = %s", [f"cat {message} >&2; exit 255"])
    standby.sql("select pg_reload_conf()")

    def reported():
        archived.break_stream(standby)
        return next((each["text"] for each in lab.show(standby)["warnings"] if "ERROR: Men" in each["text"]), None)
    text = wait_for(reported, 60, "replctl quotes the message")
    assert "Men\ufffd ?\u044f" in text and text.count("\ufffd") == 1
    metrics = http.ask(standby, "/metrics").text
    assert "restore_command" in metrics and "ERROR: Men" not in metrics and "\ufffd" not in metrics


def test_dissolve_leaves_the_users_command(lab):
    lab["n2"].sql("alter system set restore_command = %s", [marking(lab, "own")])
    lab["n2"].replctl("node", "service", "--action", "restart")
    lab.wait_healthy(60)
    lab["n1"].replctl("cluster", "dissolve", "--yes")
    query = "select setting from pg_file_settings where name = 'restore_command' order by seqno desc limit 1"
    assert lab["n1"].value(query) == f"cp {Archive(lab).path}/%f %p"
    assert lab["n2"].value(query) == marking(lab, "own")


def test_a_member_without_the_gate_is_named(lab):
    standby = standby_of(lab)
    assert not unprotected(lab)
    standby.stop_daemon()
    standby.pg("pg_ctl", "restart", "-D", standby.data, "-l", os.devnull, "-o", "-c restore_command=/bin/false")
    lab.start_daemon(standby)
    wait_for(lambda: unprotected(lab) == {standby.name}, 30, "doctor names it")
    assert "unprotected" in lab["n1"].replctl("cluster", "whatif", check=False).err


@needs_postgres(13, 13)
def test_postgresql_13_gets_the_gate_with_a_restart(lab):
    standby, primary = standby_of(lab), lab.primary().postmaster()
    standby.stop_daemon()
    standby.sql("alter system reset restore_command")
    standby.pg("pg_ctl", "restart", "-D", standby.data, "-l", os.devnull)
    lab.start_daemon(standby)
    wait_for(lambda: unprotected(lab) == {standby.name}, 30, "doctor names it")
    standby.replctl("node", "service", "--action", "restart")
    wait_for(lambda: not unprotected(lab), 30, "it is protected")
    assert is_gated(standby) and lab.primary().postmaster() == primary
