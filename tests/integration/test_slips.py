"""Slips of people on a cluster of one: a typo, a mode bit, a full disk of repld's own, a folder that was removed. The
daemon is restarted with each of them, as an upgrade does it, and the server's clients notice nothing. Judged by
acknowledgements, as everywhere."""
import contextlib
import os
import shutil
import signal
import subprocess
import time

import pytest

from conftest import PATIENT, Shelf, needs_product
from guarded import guard_of, undisturbed, wait_reign, wait_writes
from lab import sandbox, settings
from lab.lab import holds_for, wait_for, writes_continue


@pytest.fixture(scope="module")
def lone():
    """One server with data, no cluster yet; the tests run in the order of this file."""
    needs_product()

    def build(lab):
        host = lab.add("n1", 1)
        host.initdb()
        host.start_server()
    shelf = Shelf(build)
    yield shelf.take()
    shelf.drop()


@pytest.fixture
def host(lone):
    """n1 as the primary of its own cluster, after any test."""
    host = lone["n1"]
    settings.write_repld(host)
    os.chmod(os.path.join(host.dir, "state"), 0o700)
    if os.path.exists(host.key_file):
        os.chmod(host.key_file, 0o600)
    if not host.daemon_runs():
        lone.start_daemon(host)
    if "not in a cluster" in shown(host).err:
        lone.create("n1", **PATIENT)
    wait_for(lambda: guard_of(host)["armed"] and host.value("select pg_is_in_recovery()") is False, 60, "n1 leads")
    return host


def test_no_cluster_without_a_guard(lone):
    """Refused before anything is changed; the server would be fenced two seconds later."""
    host = lone["n1"]
    wrong = settings.repld_text(host) + "guard: {program: /nonexistent/repld-guard}\n"
    settings.write_file(host.config, wrong)
    lone.start_daemon(host)
    refused = host.replctl("cluster", "create", check=False)
    assert refused.code == 2 and "guard" in refused.err and "Nothing was changed" in refused.err
    assert "guard.program" in refused.err, "says how to mend it"
    assert host.value("select count(*) from pg_roles where rolname = 'repld'") == 0
    holds_for(3, lambda: host.value("select pg_is_in_recovery()") is False, "the server stays writable")
    host.stop_daemon()
    settings.write_repld(host)


@contextlib.contextmanager
def strict_for_everybody(host):
    """Sessions may neither take their time nor write unless they ask for it. From PostgreSQL 17 on each login is written
    down, which keeps out the sessions that do not ask."""
    strict = {"statement_timeout": "50ms", "lock_timeout": "50ms", "default_transaction_read_only": "on"}
    triggers = int(host.value("show server_version_num")) >= 170000
    if triggers:
        host.sql("create table logins (who name)")
        host.sql("create function note_login() returns event_trigger language plpgsql"
                 " as 'begin insert into logins values (session_user); end'")
        host.sql("create event trigger note_login on login execute function note_login()")
    for name, value in strict.items():
        host.sql(f"alter system set {name} = '{value}'")
    host.sql("select pg_reload_conf()")
    plain = ("psql", "-X", "-d", host.local_dsn, "-c", "create temporary table refused ()")
    wait_for(lambda: "read-only transaction" in host.pg(*plain, check=False).err, 10, "a plain session may not write")
    yield
    for name in strict:
        host.sql(f"alter system reset {name}")
    host.sql("select pg_reload_conf()")
    if triggers:
        host.sql("drop event trigger note_login")


def test_create_right_after_the_start(lone):
    """In a script nobody waits between the two."""
    host = lone["n1"]
    with strict_for_everybody(host):
        host.start_daemon()
        lone.create("n1", **PATIENT)
        wait_for(lambda: guard_of(host)["armed"], 20, "the guard is armed")
        assert host.value("select pg_is_in_recovery()") is False


def shown(host):
    return host.replctl("cluster", "show", check=False)


def restarts_unnoticed(lab, host, words, between=lambda: None, watched=0):
    """The daemon is killed and started with the fault; it says `words` where people look. `watched`: seconds
    more, where a lease that is not renewed would show only at its end."""
    with lab.writers([host]) as record:
        wait_writes(record, host)
        moment, term, server = time.monotonic_ns(), lab.show(host)["term"], host.postmaster()
        host.stop_daemon(signal.SIGKILL)
        between()
        lab.start_daemon(host)
        wait_reign(lab, host, term)
        writes_continue(record, watched)
    undisturbed(record, host, moment)
    assert host.postmaster() == server
    wait_for(lambda: words in shown(host).out, 20, f"cluster show says: {words}")
    assert shown(host).code == 25
    assert words in host.replctl("doctor", check=False).out
    assert words in host.log_text()


def mended(host, words):
    wait_for(lambda: words not in shown(host).out, 20, f"cluster show has forgotten: {words}")


@pytest.mark.parametrize("found, replacement, words, checked", [
    ("  role: data", "  role: data\n  prioritty: 100", "prioritty", 1),
    ("peer:", "peer: [", "YAML syntax error", 1),
    ("  id: 1", "  id: 7", "a member's id cannot change", 1),
    # Where a clone may yet go: the file alone is not wrong.
    ("/pgdata\n", "/pgdta\n", "postgres.data_directory in", 0)])
def test_restart_with_a_wrong_file(lone, host, found, replacement, words, checked):
    text = settings.repld_text(host)
    assert found in text
    restarts_unnoticed(lone, host, words,
                       between=lambda: settings.write_file(host.config, text.replace(found, replacement)))
    assert host.replctl("config", "check", check=False).code == checked
    settings.write_repld(host)
    mended(host, words)


def test_file_of_another_node_is_told_before_a_restart(lone, host):
    """With it the daemon would refuse to start."""
    words = "is the configuration of node 7"
    text = settings.repld_text(host).replace("  id: 1", "  id: 7").replace(f"  name: {host.node_name}", "  name: n7")
    settings.write_file(host.config, text)
    wait_for(lambda: words in shown(host).out, 20, f"cluster show says: {words}")
    assert lone.show(host)["leader"] == "n1"
    # Nor does a reload make it the file that the next start falls back on.
    host.daemon.send_signal(signal.SIGHUP)
    wait_for(lambda: "configuration was not reloaded" in host.log_text(), 10, "the reload is refused")
    time.sleep(11)   # repld looks at its files every 10 s
    with open(os.path.join(host.dir, "state", "repld.yaml.accepted"), encoding="utf-8") as file:
        assert "id: 7" not in file.read()
    settings.write_repld(host)
    mended(host, words)


def test_restart_with_a_key_that_others_may_read(lone, host):
    os.chmod(host.key_file, 0o644)
    os.chmod(os.path.join(host.dir, "state"), 0o755)   # and a folder
    restarts_unnoticed(lone, host, "group or world access")
    assert host.replctl("config", "check", check=False).code == 1
    os.chmod(host.key_file, 0o600)
    mended(host, "group or world access")


def test_restart_while_the_port_is_taken(lone, host):
    other = subprocess.Popen(host.words(["/usr/bin/python3", "-c", "import socket, time\n"
                                         "s = socket.socket()\n"
                                         "s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)\n"
                                         f"while s.connect_ex(('{host.address}', 7432)) == 0:\n"
                                         "    s.close(); s = socket.socket(); time.sleep(0.01)\n"
                                         "s.close(); s = socket.socket()\n"
                                         "s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)\n"
                                         f"s.bind(('{host.address}', 7432)); s.listen(); print('taken', flush=True)\n"
                                         "time.sleep(600)"]), stdout=subprocess.PIPE, text=True)
    try:
        restarts_unnoticed(lone, host, "could not listen on", between=other.stdout.readline)
    finally:
        other.kill()
        other.wait()
        other.stdout.close()
    mended(host, "could not listen on")


@contextlib.contextmanager
def small_disk(host):
    """The state directory of a stopped daemon on a small file system of its own; undone with the block."""
    state = os.path.join(host.dir, "state")
    copy, owner = state + ".before", os.stat(state)
    subprocess.run(["cp", "-a", state, copy], check=True, timeout=20)
    options = f"size=1m,mode=0700,uid={owner.st_uid},gid={owner.st_gid}"
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", state], check=True, timeout=20)
    try:
        subprocess.run(["cp", "-a", copy + "/.", state], check=True, timeout=20)
        yield os.path.join(state, "filler")
        host.stop_daemon(signal.SIGKILL)
        shutil.rmtree(copy)
        subprocess.run(["cp", "-a", state, copy], check=True, timeout=20)
    finally:
        subprocess.run(["umount", "-l", state], check=True, timeout=20)
        shutil.rmtree(state)
        os.rename(copy, state)


def test_restart_with_a_full_state_directory(lone, host):
    if sandbox.mode() == "loopback":
        pytest.skip("this machine allows no mounts")
    host.stop_daemon(signal.SIGKILL)   # the next steps take less than the lease
    with small_disk(host) as filler:
        lone.start_daemon(host)
        wait_for(lambda: guard_of(host)["armed"], 20, "the guard is armed")
        with contextlib.suppress(OSError), open(filler, "wb", buffering=0) as file:
            while True:
                file.write(b"x" * 512)
        assert os.statvfs(os.path.dirname(filler)).f_bfree == 0
        restarts_unnoticed(lone, host, "No space left", watched=7)
        host.replctl("cluster", "settings", "history_retention", "8d")   # it can still promise
        os.unlink(filler)
        mended(host, "No space left")
    lone.start_daemon(host)
    wait_for(lambda: guard_of(host)["armed"], 20, "the guard is armed")


def test_run_directory_is_removed_and_made_again(lone, host):
    """Its guard has the lease, and is found in the new one."""
    guard = host.guard_pid()
    assert guard is not None

    def removed():
        for name in os.listdir(host.run_dir):
            if name.startswith(("repld", "guard")):
                os.unlink(os.path.join(host.run_dir, name))
        os.rename(host.run_dir, host.run_dir + ".gone")   # PostgreSQL's socket is in it, too
        os.mkdir(host.run_dir, 0o700)
        sandbox.give(host.run_dir)
        for name in os.listdir(host.run_dir + ".gone"):
            os.rename(os.path.join(host.run_dir + ".gone", name), os.path.join(host.run_dir, name))
        os.rmdir(host.run_dir + ".gone")

    with lone.writers([host]) as record:
        wait_writes(record, host)
        moment, term = time.monotonic_ns(), lone.show(host)["term"]
        removed()
        wait_for(lambda: host.replctl("daemon", "status", check=False).code == 0, 20, "replctl finds the daemon again")
        removed()
        host.stop_daemon(signal.SIGKILL)
        lone.start_daemon(host)
        wait_reign(lone, host, term)
        wait_writes(record, host)
    undisturbed(record, host, moment)
    assert host.guard_pid() == guard


def test_run_directory_is_open_to_all(lone, host):
    """A stranger could put a socket of his own there: that is told, with the command to type, and all goes on."""
    before = os.stat(host.run_dir).st_mode & 0o7777
    restarts_unnoticed(lone, host, "any user can remove the sockets", between=lambda: os.chmod(host.run_dir, 0o777))
    assert "chmod o-w" in shown(host).err + shown(host).out
    os.chmod(host.run_dir, before)
    mended(host, "any user can remove the sockets")


def test_the_last_member_leaves(lone, host):
    """By the same command as any other: its cluster ends, and its clients notice nothing."""
    postmaster, term = host.postmaster(), lone.show(host)["term"]
    with lone.writers([host]) as record:
        wait_writes(record, host)
        moment = time.monotonic_ns()
        assert "would end cluster" in host.replctl("node", "leave", "--dry-run").out
        left = host.replctl("node", "leave", limit=90)
        assert "ended cluster" in left.out and host.key_file in left.out + left.err, left
        assert not os.path.exists(os.path.join(host.data, "repld.member"))
        assert host.sql("select slot_name from pg_replication_slots") == []
        writes_continue(record, 7)   # longer than a lease: the guard must not stop the server
        host.stop_daemon()
        lone.start_daemon(host)
        wait_writes(record, host)
    undisturbed(record, host, moment)
    assert host.postmaster() == postmaster
    # R51: the name is free again, and the new cluster outranks the old one.
    host.replctl("cluster", "create")
    assert lone.show(host)["leader"] == host.name and lone.show(host)["term"] > term
