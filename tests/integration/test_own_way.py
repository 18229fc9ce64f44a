"""Ordinary days of a cluster's servers: one leaves and goes its own way, one was copied by hand, one is closed to the others
by its pg_hba.conf, hosts are shut down, and the owner has synchronous names of his own."""
import os
import signal
import time

import pytest

from conftest import LEASE
from hosts import events, others
from lab.lab import holds_for, wait_for


def test_a_server_that_left_goes_its_own_way(trio):
    """Promoted, restarted, a cluster of its own, and back: nobody stops it or makes it read-only."""
    primary = trio.primary()
    leaving = others(trio, primary)[0]
    said = leaving.replctl("node", "leave", limit=90)
    assert "replication to this host has ended" in said.err + said.out, said
    assert not os.path.exists(os.path.join(leaving.data, "repld.member"))
    assert leaving.sql("select slot_name from pg_replication_slots") == [], "it keeps WAL for nobody"
    leaving.pg("pg_ctl", "promote", "-D", leaving.data, "-w", "-s")
    leaving.sql("set synchronous_commit = local; create table own_way (i int)")
    postmaster = leaving.postmaster()
    holds_for(2 * LEASE, lambda: leaving.postmaster() == postmaster and not leaving.value("select pg_is_in_recovery()"), "it is left alone")
    for daemon in (True, False):
        if not daemon:
            leaving.stop_daemon()
        leaving.stop_server()
        outcome = leaving.run(trio.binary("replctl"), "--config", leaving.config, "node", "start-check", "-D", leaving.data)
        assert "left alone" in outcome.out or "has left" in outcome.out, outcome
        leaving.start_server()
        assert not leaving.value("select pg_is_in_recovery()"), "a primary after each start"
    trio.start_daemon(leaving)
    refused = leaving.replctl("cluster", "create", check=False)
    assert refused.code == 2 and "--name" in refused.err, refused
    leaving.sql("alter system set synchronous_standby_names = 'backup_server'")   # which is not connected
    leaving.sql("select pg_reload_conf()")
    leaving.replctl("cluster", "create", "--name", "second")
    assert trio.show(leaving)["cluster"] == "second"
    holds_for(LEASE, lambda: leaving.value("show synchronous_standby_names") == "backup_server", "the name stays")
    leaving.sql("alter system reset synchronous_standby_names")
    leaving.sql("select pg_reload_conf()")
    leaving.sql("insert into own_way values (1)")
    assert leaving.postmaster() and not leaving.value("select pg_is_in_recovery()")

    # Back where it came from, as a new installation.
    leaving.power_off()
    leaving.wipe_data()
    for name in os.listdir(os.path.join(leaving.dir, "state")):
        os.unlink(os.path.join(leaving.dir, "state", name))
    trio.start_daemon(leaving)
    trio.join(leaving, primary, replace=True)
    assert trio.wait_healthy(60) is primary


def test_a_standby_copied_by_hand_streams_under_its_own_name(trio):
    """pg_basebackup -R of a former standby brings that one's slot and application_name along."""
    primary = trio.primary()
    source, made = others(trio, primary)
    made.stop_daemon()
    made.stop_server()
    made.wipe_data()
    made.pg("pg_basebackup", "-d", source.dsn, "-D", made.data, "-c", "fast", "-X", "stream")
    # The hosts share one file system here: without this it would take the socket of the other one.
    with open(os.path.join(made.data, "postgresql.auto.conf"), "a", encoding="utf-8") as file:
        file.write(f"port = {made.port}\nunix_socket_directories = '{made.run_dir}'\n")
    with open(os.path.join(made.data, "standby.signal"), "w", encoding="utf-8"):
        pass
    made.run("true")
    os.chown(os.path.join(made.data, "standby.signal"), os.stat(made.data).st_uid, os.stat(made.data).st_gid)
    made.start_server()
    trio.start_daemon(made)
    assert trio.wait_healthy(30) is primary
    assert made.value("show primary_slot_name") == f"repld_{made.node_id}"
    assert f'was streaming as "{source.node_name}" through slot "repld_{source.node_id}"' in made.log_text()
    wait_for(lambda: {row[0] for row in primary.sql("select application_name from pg_stat_replication")}
             == {host.node_name for host in others(trio, primary)}, 20, "each streams under its own name")


@pytest.mark.usefixtures("default_timings")
def test_the_owners_synchronous_names_stay(trio):
    """pg_receivewal or Barman must have a commit before it counts; repld holds commits for a while and gives the name back."""
    trio.set_synchronous(0)
    primary = trio.primary()
    # A member stands for it: its name is as good as any other.
    name = others(trio, primary)[0].node_name
    primary.sql(f"alter system set synchronous_standby_names = 'FIRST 1 ({name})'")
    primary.sql("select pg_reload_conf()")
    try:
        holds_for(2 * LEASE, lambda: primary.value("show synchronous_standby_names") == f"FIRST 1 ({name})", "the name stays")
        trio.network.cut(primary.name, "link")
        wait_for(lambda: "_repld_hold" in primary.value("show synchronous_standby_names"), 20, "commits are held")
        trio.network.heal()
        wait_for(lambda: primary.value("show synchronous_standby_names") == f"FIRST 1 ({name})", 30, "the name is back")
    finally:
        trio.network.heal()
        primary.sql("alter system reset synchronous_standby_names")
        primary.sql("select pg_reload_conf()")
    trio.wait_healthy(60)


def kill_with_equal_standbys(lab, primary):
    """Nothing is written while its daemon is stopped, for less than a lease: both standbys have the same WAL."""
    primary.daemon.send_signal(signal.SIGSTOP)
    try:
        end = primary.value("select pg_current_wal_lsn()")
        wait_for(lambda: all(host.value("select pg_last_wal_receive_lsn() >= %s::pg_lsn", (end,))
                             for host in others(lab, primary)), 1, "both standbys have all WAL")
        primary.kill_postmaster()
    finally:
        primary.daemon.send_signal(signal.SIGCONT)


def test_the_standby_that_others_can_follow_is_elected(trio):
    """The one that comes first by its id has no line for them in pg_hba.conf."""
    primary = trio.primary()
    closed, open_one = sorted(others(trio, primary), key=lambda host: host.node_id)
    path = os.path.join(closed.data, "pg_hba.conf")
    with open(path, encoding="utf-8") as file:
        whole = file.read()
    lines = "".join(f"host {what} repld {host.address}/32 reject\n"
                    for host in others(trio, closed) for what in ("replication", "all"))
    with open(path, "w", encoding="utf-8") as file:
        file.write(lines + whole)
    closed.sql("select pg_reload_conf()")
    try:
        # They look again when something changes.
        primary.replctl("cluster", "settings", "history_retention", "8d")
        wait_for(lambda: all(f'could not stream from "{closed.node_name}"' in host.log_text()
                             for host in others(trio, closed)), 30, "the others know")
        kill_with_equal_standbys(trio, primary)
        assert trio.wait_healthy(60) is open_one
    finally:
        with open(path, "w", encoding="utf-8") as file:
            file.write(whole)
        closed.sql("select pg_reload_conf()")


def test_a_host_that_is_shut_down_hands_over(trio):
    """The signal of systemd's unit and of the container image at the end of a host: SIGPWR."""
    old = trio.primary()
    elections = events(old, "elected")
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(old.name)) > 100, 20, "writes")
        moment = time.monotonic_ns()
        assert old.stop_daemon(signal.SIGPWR, limit=30) == 0
        assert old.postmaster() is None
        shown = trio.show(others(trio, old)[0])
        assert [node["role"] for node in shown["nodes"] if node["name"] == old.node_name] == ["standby"], shown
        wait_for(lambda: record.reigns(since=moment)[-1:] and record.reigns(since=moment)[-1].node != old.name, 30,
                 "another one acknowledges writes")
        new = trio.primary(others(trio, old))
        elected, = wait_for(lambda: [event for event in events(new, "elected") if event not in elections], 20, "the event")
        assert "handed over" in elected["details"], "nobody waited for the end of a lease"
        control = old.pg("pg_controldata", "-D", old.data).out
        assert "shut down" in control, control
        assert "host is shutting down or rebooting" in old.log_text(), "the event of the switchover names its cause"
        assert record.lost(new) == []
        # A standby's host: its server is stopped too.
        other = next(host for host in others(trio, old) if host is not new)
        assert other.stop_daemon(signal.SIGPWR, limit=30) == 0
        assert other.postmaster() is None
        assert "shut down in recovery" in other.pg("pg_controldata", "-D", other.data).out
        trio.start_daemon(old)
        trio.start_daemon(other)
        assert trio.wait_healthy(60) is new
