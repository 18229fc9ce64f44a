"""Signals, processes and PostgreSQL's programs. Two data nodes and a witness."""
import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import psycopg2
import pytest

from conftest import PATIENT, Shelf, needs_debian_postgres, needs_postgres, needs_product
from hosts import folder, others
from lab import http, processes, sandbox, settings, slow_disk
from lab.lab import find_bin_dir, holds_for, wait_for
from lab.loss import Loss
from test_data_directory import disk, reconfigured, roles

pytestmark = pytest.mark.skipif(sandbox.mode() == "loopback", reason="needs namespaces")
PROGRAMS = find_bin_dir()


def build(lab):
    """The programs are links, which a test can replace."""
    slow_disk.install(lab)
    lab.bin_dir = folder(lab, "programs")
    for name in os.listdir(PROGRAMS):
        os.symlink(f"{PROGRAMS}/{name}", f"{lab.bin_dir}/{name}")
    lab.build(data=2, settings_=dict(PATIENT, max_lag="10GB"))


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


@contextlib.contextmanager
def program(lab, name, script, mode=0o755):
    """A shell script in place of one of PostgreSQL's programs."""
    path = f"{lab.bin_dir}/{name}"
    settings.write_file(path + ".new", f"#!/bin/sh\n{script}\n", mode)
    os.rename(path + ".new", path)
    yield
    os.symlink(f"{PROGRAMS}/{name}", path + ".new")
    os.rename(path + ".new", path)


def events(host, name):
    return host.replctl("cluster", "event", "--event", name, "--limit", "50", form="json").json["events"]


def problems(host):
    return str([row for row in host.replctl("doctor", form="json", check=False).json["findings"] if row["verdict"] == "problem"])


def zombies(parent):
    found = []
    for path in pathlib.Path(f"/proc/{parent}/task").glob("*/children"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
            found += [pid for pid in map(int, path.read_text().split()) if processes.state(pid) == "Z"]
    return found


def diverge(lab, power_off=False):
    """A failover after which the former primary needs a rewind."""
    loss = Loss(lab)
    loss.old.sql("create table lost ()")
    loss.fail_over(power_off)
    return loss


def assert_rewound(loss):
    inode = os.stat(loss.old.data).st_ino
    loss.rejoin()
    assert loss.old.value("select to_regclass('lost') is null") and os.stat(loss.old.data).st_ino == inode


def test_a_reload_signal_during_the_start_does_not_end_the_daemon(trio):
    _, standby = roles(trio)
    guard = standby.guard_pid()
    standby.stop_daemon()
    os.kill(guard, signal.SIGSTOP)  # the start waits for it
    standby.start_daemon()
    with socket.socket(socket.AF_UNIX) as early:
        wait_for(lambda: early.connect_ex(f"{standby.run_dir}/repld.sock") == 0, 10, "the daemon is starting")
    standby.daemon.send_signal(signal.SIGHUP)
    os.kill(guard, signal.SIGCONT)
    trio.wait_daemon(standby)


def test_a_stop_right_after_the_start_is_orderly(new_lab):
    """A race, so it is repeated. On one CPU, the log line wakes the test before the daemon continues."""
    needs_product()
    witness = new_lab().add("w", 9, role="witness")
    words = witness.words([witness.binary("repld"), "--config", witness.config])
    allowed = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(allowed)})
    try:
        for _ in range(30):
            with subprocess.Popen(words, cwd=witness.dir, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, env=witness.environment()) as daemon:
                assert any(b"is ready" in line for line in daemon.stderr)
                daemon.terminate()
                assert daemon.wait(15) == 0
    finally:
        os.sched_setaffinity(0, allowed)


def test_systemd_learns_of_the_shutdown(trio):
    _, standby = roles(trio)
    standby.stop_daemon()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(f"{standby.dir}/notify")
        systemd.settimeout(30)
        sandbox.give(systemd.getsockname())
        standby.daemon_prefix = ["env", f"NOTIFY_SOCKET={systemd.getsockname()}"]
        standby.start_daemon()
        states = (line for line in iter(lambda: systemd.recv(4096), b"") if not line.startswith(b"STATUS="))
        assert next(states) == b"READY=1"
        trio.wait_daemon(standby)
        standby.daemon.terminate()
        assert next(states) == b"STOPPING=1"
        assert standby.daemon.wait(15) == 0
    standby.daemon_prefix = []
    trio.start_daemon(standby)


def test_a_running_standby_keeps_its_command_line_across_a_restart(trio):
    _, standby = roles(trio)
    for options, expected in (("-c max_connections=77 --work_mem=7MB -c cluster_name='a b'", ("77", "7MB", "a b")), ("", ("60", "4MB", ""))):
        standby.stop_daemon()
        standby.stop_server()
        standby.pg("pg_ctl", "start", "-D", standby.data, "-l", f"{standby.dir}/log/start.log", "-o", f"-p {standby.port} {options}")
        found = standby.postmaster()
        trio.start_daemon(standby)
        roles(trio)
        assert standby.postmaster() == found
        standby.replctl("node", "service", "--action", "restart", limit=120)
        roles(trio)
        assert standby.postmaster() != found
        assert tuple(standby.value(f"show {name}") for name in ("max_connections", "work_mem", "cluster_name")) == expected


@pytest.mark.parametrize("name", ["wal_log_hints", "hot_standby"])
def test_a_change_that_is_taken_back_leaves_no_pending_restart(trio, name):
    """postgresql.conf sets the first parameter, and no file sets the second."""
    primary, standby = roles(trio)
    for change, pending in ((f"set {name} = off", True), (f"reset {name}", False)):
        standby.sql(f"alter system {change}")
        standby.sql("select pg_reload_conf()")
        wait_for(lambda: ("pending_restart" in http.ask(standby, "/patroni").json) == pending, 30, f"pending: {pending}")
    assert primary.replctl("cluster", "diff", form="json", check=False).json["pending_restart"] == {}
    server = standby.postmaster()
    primary.replctl("cluster", "restart", "--pending")
    assert standby.postmaster() == server


def test_hooks_leave_no_zombies(trio):
    """One hook succeeds, one leaves a child behind, and one is killed at its limit."""
    primary, standby = roles(trio)
    hooks = "hooks: {shell: on, limit: 1s, event: 'true', promotion: 'sleep 0.5 &', demotion: 'sleep 60'}\n"
    with reconfigured(standby, lambda text: text + hooks):
        for host in (standby, primary):
            roles(trio)
            host.replctl("standby", "switchover")
        wait_for(lambda: events(primary, "hook") and events(primary, "hook_failed"), 30, "the hooks have ended")
        wait_for(lambda: not zombies(standby.daemon.pid), 5, "the daemon has reaped them")


def test_a_primary_with_a_zombie_child_is_fenced(trio):
    primary, standby = roles(trio)
    postmaster = primary.postmaster()
    with contextlib.closing(psycopg2.connect(primary.local_dsn)):
        children = primary.backends()
        os.kill(postmaster, signal.SIGSTOP)  # it reaps nobody
    wait_for(lambda: zombies(postmaster), 10, "the backend is a zombie")
    trio.network.cut(primary.name)
    wait_for(lambda: trio.primaries([standby]), 60, "the standby is promoted")
    assert not any(map(processes.alive, [postmaster, *children]))
    trio.network.heal()
    assert trio.wait_healthy(60) is standby
    assert events(standby, "fence_failed") == []


def test_pg_controldata_cannot_be_executed(trio):
    """The failover succeeds, and the rewind waits for the program."""
    with program(trio, "pg_controldata", "", mode=0o644):
        loss = diverge(trio)
        trio.network.heal()
        wait_for(lambda: "pg_controldata" in loss.new.replctl("cluster", "show", check=False).out
                 + loss.old.replctl("cluster", "explain", check=False).out, 60, "the cause is named")
        assert "pg_controldata" in problems(loss.old)
    assert_rewound(loss)


@needs_debian_postgres
@pytest.mark.skipif(not PROGRAMS.startswith("/usr/lib/postgresql/"), reason="a copy of this server does not find its files")
def test_programs_with_other_names(trio):
    """repld has no setting for the names. It reports a missing program, and works through wrappers with the usual names."""
    primary, standby = roles(trio)
    os.rename(f"{trio.bin_dir}/pg_rewind", f"{trio.bin_dir}/acme-rewind")
    assert "pg_rewind" in problems(standby)
    shutil.copy(f"{PROGRAMS}/postgres", f"{trio.bin_dir}/acme-postgres")
    shutil.copy(f"{PROGRAMS}/pg_ctl", f"{trio.bin_dir}/acme-ctl")
    with (program(trio, "postgres", f'exec {trio.bin_dir}/acme-postgres "$@"'), program(trio, "pg_ctl", f'exec {trio.bin_dir}/acme-ctl "$@"'),
          program(trio, "pg_rewind", f'exec {trio.bin_dir}/acme-rewind "$@"')):
        primary.replctl("cluster", "restart", limit=180)
        primary, _ = roles(trio)
        postmaster = primary.postmaster()
        assert pathlib.Path(f"/proc/{postmaster}/comm").read_text() == "acme-postgres\n"
        primary.daemon.send_signal(signal.SIGSTOP)
        wait_for(lambda: trio.primaries(others(trio, primary)), 60, "the standby is promoted")
        assert not processes.alive(postmaster), "the guard has recognised the server"
        primary.daemon.send_signal(signal.SIGCONT)
        roles(trio)
        assert_rewound(diverge(trio))


@needs_postgres(13, 15)
def test_the_error_of_a_single_user_run_is_logged(trio):
    """A primary that is lost before its first checkpoint needs that run before its rewind."""
    primary, standby = roles(trio)
    trio.set_synchronous(0)
    # A former primary may still have its commit hold, and only the checkpointer can lift that.
    standby.sql("alter system reset synchronous_standby_names")
    standby.sql("select pg_reload_conf()")
    wait_for(lambda: standby.value("show synchronous_standby_names") == "", 10, "no hold is left")
    standby.sql("checkpoint")
    os.kill(standby.value("select pid from pg_stat_activity where backend_type = 'checkpointer'"), signal.SIGSTOP)
    primary.stop_server()
    wait_for(lambda: trio.primaries([standby]), 60, "the standby is promoted")
    roles(trio)
    with program(trio, "postgres", f'[ "$1" = --single ] && shift && set -- --single -c min_wal_size=2MB "$@"\n'
                                   f'exec {PROGRAMS}/postgres "$@"'):
        loss = diverge(trio, power_off=True)
        trio.network.heal()
        wait_for(lambda: '"min_wal_size" must be at least' in standby.log_text(), 60, "PostgreSQL's error is in the log")
        assert os.path.exists(f"{standby.data}/standby.signal")
    assert_rewound(loss)


def test_a_clone_that_needs_over_a_minute_to_open(trio):
    primary, standby = roles(trio)
    with ThreadPoolExecutor() as pool:
        clone = pool.submit(standby.replctl, "standby", "clone", "--yes", "--max-rate", "4MB", limit=400)
        wait_for(lambda: primary.value("select count(*) from pg_stat_progress_basebackup where backup_streamed > 0"), 60, "it copies")
        slow_disk.write_wal(primary, 70)
        inode = os.stat(standby.data).st_ino
        slow_disk.slow_down(standby, "read")
        server = wait_for(lambda: os.stat(standby.data).st_ino != inode and standby.postmaster(), 120, "the copy is started")
        holds_for(61, lambda: standby.postmaster() == server and http.ask(standby, "/replica").code != 200, "it recovers")
        slow_disk.restore(trio)
        clone.result()
    roles(trio)
    assert standby.postmaster() == server


def test_an_unusable_watchdog_is_reported(trio):
    primary, standby = roles(trio)
    device = f"{standby.dir}/no-watchdog"
    with reconfigured(standby, lambda text: text + f"guard: {{watchdog: {device}}}\n"):
        wait_for(lambda: "watchdog" in str(trio.show(primary)["warnings"]), 30, "cluster show names the cause")
        assert "watchdog" in problems(standby)


def test_the_watchdog_stays_armed_while_a_backend_survives_the_fence(trio):
    """A FIFO stands in for the device: "k" feeds it and "V" disarms it. A write to a frozen disk cannot be killed."""
    primary, standby = roles(trio)
    path = f"{standby.dir}/watchdog"
    standby.run("mkfifo", path)
    with (open(os.open(path, os.O_RDWR | os.O_NONBLOCK), "rb", buffering=0) as device, disk(trio, "frozen") as place,
          reconfigured(standby, lambda text: text + f"guard: {{watchdog: {path}}}\n"), ThreadPoolExecutor() as pool):
        roles(trio)
        standby.replctl("standby", "switchover")
        roles(trio)
        assert set(device.read()) == set(b"k")
        standby.run("fsfreeze", "-f", place, unprivileged=False)
        try:
            pool.submit(standby.sql, f"copy (select) to '{place}/file'")
            backend = wait_for(lambda: standby.value("select max(pid) from pg_stat_activity where query like 'copy%'"), 10, "it writes")
            trio.network.cut(standby.name)
            wait_for(lambda: trio.primaries([primary]), 60, "the standby is promoted")
            holds_for(3, lambda: processes.alive(backend), "the backend outlives the guard's patience")
            assert b"V" not in device.read()
            holds_for(3, lambda: device.read() is None, "the watchdog is left to expire")
        finally:
            standby.run("fsfreeze", "-u", place, unprivileged=False)
        wait_for(device.read, 20, "it is fed again")
        trio.network.heal()
        roles(trio)
