"""A server that hangs is told from one that waits, and a hung standby is restarted in every layout (R15, R42)."""
import contextlib
import os
import signal

import pytest

from conftest import SETTINGS
from hints import edited
from hosts import events
from lab import processes, slow_disk
from lab.lab import holds_for, wait_for
from lab.sql import Connection, TimedOut

SYNCHRONOUS = {**SETTINGS, "synchronous": "1", "degrade_delay": "1min"}


def confirms(lab):
    return lab["n1"].value("select count(*) from pg_stat_replication where sync_state = 'quorum'")


def pair(lab, **settings):
    lab.build(data=2, witness=True, settings_={**SYNCHRONOUS, **settings})
    wait_for(lambda: confirms(lab), 30, "n2 confirms commits")
    lab["n1"].sql("create table kept as select 1 as n")
    return lab


def process(host, kind):
    return host.value("select pid from pg_stat_activity where backend_type = %s", [kind])


def stop_postmaster(host):
    processes.send(host.postmaster(), signal.SIGSTOP)


def stop_walreceiver(host):
    processes.send(process(host, "walreceiver"), signal.SIGSTOP)


def stop_checkpointer(host):
    processes.send(process(host, "checkpointer"), signal.SIGSTOP)


def hang_in_shutdown(host):
    processes.send(process(host, "checkpointer"), signal.SIGSTOP)
    processes.send(host.postmaster(), signal.SIGINT)


def terminate_every_process(host):
    """As systemd does to a unit that is still starting. The session orders the race that the postmaster then loses."""
    postmaster, startup, writer = host.postmaster(), process(host, "startup"), process(host, "background writer")
    with contextlib.closing(Connection(host.local_dsn)) as session:
        processes.send(postmaster, signal.SIGTERM)
        processes.send(writer, signal.SIGTERM)
        wait_for(lambda: session.execute(f"select 1 from pg_stat_activity where backend_type = 'background writer' and pid <> {writer}"),
                 10, "the background writer is replaced")
        clients = session.execute("select pid from pg_stat_activity where backend_type = 'client backend'")
        processes.send(startup, signal.SIGTERM)
        wait_for(lambda: not processes.alive(startup), 10, "the startup process has exited")
    for pid, in clients:
        processes.send(pid, signal.SIGTERM)


def hang_before_listening(host):
    """The postmaster blocks when it opens a library, once."""
    library = os.path.join(host.dir, "blocks.so")
    host.stop_daemon()
    host.stop_server()
    host.run("mkfifo", library)
    with edited(os.path.join(host.data, "postgresql.auto.conf"), lambda text: f"{text}shared_preload_libraries = '{library}'\n"):
        host.pg("pg_ctl", "start", "-D", host.data, "-W", "-s", "-l", os.path.join(host.dir, "log", "start.log"))
        wait_for(host.postmaster, 30, "the postmaster has read its configuration")
    host.lab.start_daemon(host)


HANGS = [stop_postmaster, stop_walreceiver, stop_checkpointer, hang_in_shutdown, terminate_every_process, hang_before_listening]


@pytest.mark.parametrize("hang", HANGS)
def test_the_hung_standby_of_a_pair_takes_over(new_lab, hang):
    lab = pair(new_lab())
    hang(lab["n2"])
    lab["n1"].power_off()
    wait_for(lambda: lab.primaries([lab["n2"]]), 45, "n2 is promoted")
    assert lab["n2"].sql("table kept") == [(1,)]


@pytest.mark.parametrize("hang", HANGS)
def test_a_hung_standby_is_restarted_under_a_healthy_primary(new_lab, hang):
    lab = pair(new_lab(), degrade_delay="2s")
    primary, standby = lab["n1"], lab["n2"]
    hang(standby)
    hung = standby.postmaster()
    wait_for(lambda: not processes.alive(hung), 55, "it is killed")
    assert lab.wait_healthy(60) is primary
    wait_for(lambda: confirms(lab), 30, "n2 confirms commits again")
    assert wait_for(lambda: events(primary, "server_stop"), 30, "the event is stored")


def test_a_stopped_backend_of_repld_is_no_failover(new_lab):
    lab = pair(new_lab())
    primary = lab["n1"]
    postmaster = primary.postmaster()
    for pid, in primary.sql("select pid from pg_stat_activity where application_name = 'repld'"):
        processes.send(pid, signal.SIGSTOP)
    holds_for(10, lambda: processes.alive(postmaster), "the primary runs")
    assert lab.wait_healthy(30) is primary


@pytest.mark.parametrize("daemon", ["runs", "restarted"])
def test_a_disk_that_stalls_under_the_control_file_lock_gets_all_of_recovery_limit(new_lab, daemon):
    lab = new_lab()
    slow_disk.install(lab)
    pair(lab, lease_duration="6s", heartbeat_interval="1s")
    primary = lab["n1"]
    postmaster = primary.postmaster()
    with contextlib.closing(Connection(primary.local_dsn)) as watcher:
        slow_disk.slow_down(primary, "control")
        with contextlib.suppress(TimedOut):
            primary.sql("checkpoint", deadline=0.5)
        wait_for(lambda: watcher.execute("select 1 from pg_stat_activity where wait_event = 'ControlFileSyncUpdate'"), 20, "the lock is held")
        if daemon == "restarted":
            primary.stop_daemon(signal.SIGKILL)
            lab.start_daemon(primary)
        else:
            watcher.execute("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'repld'")
        holds_for(20, lambda: watcher.execute("select 1") and processes.alive(postmaster), "the primary runs")
    slow_disk.restore(lab)
    assert lab.wait_healthy(60) is primary
    assert primary.postmaster() == postmaster
