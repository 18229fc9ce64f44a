"""Servers that become writable without anybody's leave: promoted by hand, started by hand, restored from a backup.

The daemon that sees one fences it at once, without asking anybody; where `replctl node start-check` runs before the server starts, as
the drop-ins for PostgreSQL's units do, it never becomes writable at all.
"""
import contextlib
import json
import os
import re
import shutil
import signal
import time

import pytest

from conftest import Shelf, needs_product
from guarded import unaided, wait_fenced
from lab import sandbox
from lab.lab import REPOSITORY, NotInTime, wait_for

# The default interval between two looks at the server.
SETTINGS = {"lease_duration": "3s", "heartbeat_interval": "1s", "failover_limit": "off"}
DROP_IN = os.path.join(REPOSITORY, "systemd", "postgresql-NN.service.d", "repld.conf")


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(lambda lab: lab.build(data=3, witness=True, settings_=SETTINGS))
    yield shelf
    shelf.drop()


def start_check(host, *more, check=True):
    """ExecStartPre= of the drop-in, as systemd runs it: with `+` as root, where this sandbox has one."""
    with open(DROP_IN, encoding="utf-8") as file:
        line = re.search(r"^ExecStartPre=\+/usr/bin/(replctl .*)$", file.read(), re.MULTILINE)[1]
    words = line.replace("${PGDATA}", host.data).split()
    words[0] = host.lab.binary(words[0])
    outcome = host.run("env", f"REPLD_CONFIG={host.config}", *words, *more, check=check,
                       unprivileged=sandbox.mode() != "root")
    print(f"{host.name}: {outcome.out.strip()} {outcome.err.strip()}")
    return outcome


def boot(host):
    """The effect of the drop-in on `systemctl start postgresql`."""
    start_check(host)
    host.start_server()


def in_recovery(host):
    return host.value("select pg_is_in_recovery()")


@contextlib.contextmanager
def judged(lab, rogues, prefix=""):
    """Writers on every node. Afterwards: one primary, the same as before, that never stopped; every write that it lacks
    was sent to a rogue before the moment `fenced` (ns) that the test has noted."""
    primary = lab.primary()
    term = lab.show(primary)["term"]
    notes = {}
    with lab.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 100, 30, "writes on the primary")
        start = time.monotonic_ns()
        yield record, notes
        assert lab.wait_healthy(90) is primary
        now = time.monotonic_ns()
        wait_for(lambda: record.first(primary.name, after=now), 20, "writes on the primary still")
    assert lab.show(primary)["term"] == term, "no election"
    print(f"{prefix}the primary's longest gap: "
          f"{record.longest_gap(since=start, writer=primary.name + '_').seconds * 1000:.0f} ms")
    for write in record.lost(primary):
        assert write.node in rogues, write
    for name in rogues:
        assert record.begun_after(name, notes["fenced"]) == []


def fenced_lately(host, since):
    return "writable without a lease" in host.log_text()[since:]


@pytest.mark.parametrize("how", ["pg_promote", "pg_ctl"])
def test_promoted_by_hand(trio, how):
    """Fault O8, three times in a row."""
    for turn in range(3):
        primary = trio.primary()
        rogue = next(host for host in trio.data_hosts() if host is not primary)
        told = len(rogue.log_text())
        with judged(trio, [rogue.name], f"{how} {turn + 1}: ") as (_, notes):
            server = rogue.postmaster()
            with unaided(rogue) if turn == 0 else contextlib.nullcontext():
                if how == "pg_promote":
                    rogue.promote_by_hand()
                else:
                    rogue.pg("pg_ctl", "promote", "-D", rogue.data, "-W", "-s")
                notes["fenced"] = wait_fenced(rogue, server)
            assert fenced_lately(rogue, told)
        # The primary writes events in the background.
        wait_for(lambda: any(event["event"] == "fence" and event["node_name"] == rogue.name
                             for event in primary.replctl("cluster", "event", "--all", form="json").json["events"]),
                 10, "the fence is in the event log")


def old_primary_lies(trio):
    """A failover; the host of the old primary is dead and its server would start as the primary it was."""
    old = trio.primary()
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(old.name)) > 100, 30, "writes")
        old.power_off()
        wait_for(lambda: record.reigns()[-1].node != old.name, 60, "another host acknowledges writes")
    rest = [host for host in trio.hosts.values() if host is not old]
    trio.wait_healthy(60, members=rest)
    assert not os.path.exists(os.path.join(old.data, "standby.signal"))
    return old, rest


def test_old_primary_started_before_its_daemon(trio):
    """Faults O7 and R2 without the drop-in: writable until its daemon comes, which fences it without asking anybody."""
    old, rest = old_primary_lies(trio)
    primary = trio.primary([host for host in rest if host.role == "data"])
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 100, 30, "writes on the new primary")
        old.empty_synchronous_list()
        old.start_server()
        wait_for(lambda: len(record.acknowledged(old.name)) > 50, 30, "writes on the rogue")
        server = old.postmaster()
        with unaided(old):
            trio.start_daemon(old)
            fenced = wait_fenced(old, server)
        assert trio.wait_healthy(90) is primary
    assert record.begun_after(old.name, fenced) == []
    assert record.first(primary.name, after=fenced)
    assert all(write.node == old.name for write in record.lost(primary))


@pytest.mark.parametrize("daemon", ["down", "up"])
def test_old_primary_boots_with_start_check(trio, daemon):
    """Faults O7 and R2 with the drop-in: nothing is acknowledged, whether the daemon is there or comes later."""
    old, rest = old_primary_lies(trio)
    primary = trio.primary([host for host in rest if host.role == "data"])
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 100, 30, "writes on the new primary")
        if daemon == "up":
            # It would start the server itself; so it is held at its first step, hung.
            old.start_daemon()
            old.daemon.send_signal(signal.SIGSTOP)
        boot(old)
        wait_for(lambda: in_recovery(old) is True, 30, "it is up, read-only")
        time.sleep(1.0)   # in which nothing may be acknowledged
        if daemon == "up":
            old.daemon.send_signal(signal.SIGCONT)
            trio.wait_daemon(old)
        else:
            trio.start_daemon(old)
        assert trio.wait_healthy(90) is primary
    assert record.acknowledged(old.name) == []
    assert record.lost(primary) == []


def take_backup(host, primary):
    """Returns how many bytes of WAL it spans."""
    shutil.rmtree(host.data, ignore_errors=True)
    host.pg("pg_basebackup", "-d", primary.dsn, "-D", host.data, "-c", "fast", "-X", "stream")
    with open(os.path.join(host.data, "backup_manifest"), encoding="utf-8") as file:
        span = json.load(file)["WAL-Ranges"][0]
    return primary.value("select %s::pg_lsn - %s::pg_lsn", (span["End-LSN"], span["Start-LSN"]))


def restore(host, primary):
    """A base backup, restored to its end and no further, as a manual tells: a primary on a timeline of its own."""
    host.stop_daemon()
    host.stop_server()
    os.rename(host.data, host.data + ".before")
    # Less does not prove a shared history, and such a server is cloned instead of rewound.
    wait_for(lambda: take_backup(host, primary) >= 8192, 60, "a backup with a page of WAL")
    shutil.copy(os.path.join(host.data + ".before", "postgresql.conf"), host.data)
    with open(os.path.join(host.data, "postgresql.auto.conf"), "w", encoding="utf-8") as file:
        file.write("restore_command = 'false'\nrecovery_target = 'immediate'\nrecovery_target_action = 'promote'\n")
    with open(os.path.join(host.data, "recovery.signal"), "w", encoding="utf-8"):
        pass
    shutil.rmtree(host.data + ".before")


@pytest.mark.parametrize("checked", [False, True], ids=["by_hand", "start_check"])
def test_backup_restored_beside_the_cluster(trio, checked):
    """The same configuration, the same system identifier, another history."""
    primary = trio.primary()
    rogue = next(host for host in trio.data_hosts() if host is not primary)
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 100, 30, "writes")
        restore(rogue, primary)
        if checked:
            start_check(rogue)
            rogue.start_server()
            time.sleep(1.0)   # in which nothing may be acknowledged
        else:
            rogue.start_server()
            wait_for(lambda: len(record.acknowledged(rogue.name)) > 50, 30, "writes on the rogue")
        server = rogue.postmaster()
        with unaided(rogue):
            trio.start_daemon(rogue)
            fenced = 0 if checked else wait_fenced(rogue, server)
        assert trio.wait_healthy(90) is primary
    assert record.begun_after(rogue.name, fenced) == []
    assert all(write.node == rogue.name for write in record.lost(primary))


def test_what_left_the_history_is_no_candidate(new_lab, trio_shelf):
    """R26: it holds the only other data, a majority is there, and nobody may be elected."""
    needs_product()
    trio_shelf.drop()   # one lab at a time has these addresses
    lab = new_lab().build(data=2, witness=True, settings_=dict(SETTINGS, lease_duration="2s", heartbeat_interval="400ms",
                                                              rejoin="follow"))
    primary, rogue = lab["n1"], lab["n2"]
    assert lab.primary() is primary
    with lab.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 50, 30, "writes")
        told = len(rogue.log_text())
        # A daemon that looks on ends the server before it has left the history.
        rogue.stop_daemon()
        rogue.value("select pg_promote()", deadline=30)
        lab.start_daemon(rogue)
        wait_for(lambda: fenced_lately(rogue, told) and in_recovery(rogue), 30, "fenced, and up read-only")
        promoted = time.monotonic_ns()
        primary.power_off()
        with pytest.raises(NotInTime):
            wait_for(lambda: lab.primaries([rogue]), 8, "it leads")
        assert record.acknowledged(rogue.name, since=promoted + 10**9) == []
        # The election must hear of the rogue's timeline: one of the same number cannot be rewound.
        lab["w"].stop_daemon()
        lab.start_daemon(primary)
        wait_for(lambda: lab.primaries([primary]), 60, "the old primary leads again")
        lab.start_daemon(lab["w"])
        primary.replctl("cluster", "settings", "rejoin", "rewind")
        assert lab.wait_healthy(90) is primary
    assert all(write.node == rogue.name for write in record.lost(primary))


def test_restart_under_the_lease_starts_as_it_is(trio):
    """The check itself, asked of each node while all is well: the holder alone may start as it is."""
    primary = trio.primary()
    for host in trio.data_hosts():
        asked = start_check(host, "--dry-run", "--format", "json").json
        holds = host is primary
        assert asked["outcome"] == ("as_it_is" if holds else "standby"), asked
        assert os.path.exists(os.path.join(host.data, "standby.signal")) is not holds
        assert asked["data_directory"] == host.data


def test_another_server_of_the_host_is_left_alone(trio):
    """The drop-in of postgresql@.service runs for every cluster of a host."""
    host = trio.primary()
    other = os.path.join(host.dir, "other")
    host.pg("initdb", "-D", other, "-U", "postgres", "-A", "trust", "--no-sync")
    before = sorted(os.listdir(other))
    asked = start_check(host, "--data-directory", other, "--format", "json", check=False)
    assert asked.code == 1, "given twice"
    asked = host.replctl("node", "start-check", "-D", other, form="json").json
    assert asked["outcome"] == "left_alone" and sorted(os.listdir(other)) == before
    # A link to ours is ours.
    link = os.path.join(host.dir, "link")
    os.symlink(host.data, link)
    assert host.replctl("node", "start-check", "-D", link, form="json").json["outcome"] == "as_it_is"
    os.unlink(link)
    shutil.rmtree(other)


def test_file_belongs_to_the_owner_and_a_hung_daemon_holds_nothing_up(trio):
    """Asked by root, of a daemon that does not answer: standby.signal is the server's own, mode 0600."""
    primary = trio.primary()
    standby = next(host for host in trio.data_hosts() if host is not primary)
    standby.stop_daemon()
    standby.stop_server()
    signal_file = os.path.join(standby.data, "standby.signal")
    os.unlink(signal_file)
    standby.start_daemon()
    standby.daemon.send_signal(signal.SIGSTOP)
    if os.path.exists(signal_file):
        os.unlink(signal_file)   # the daemon was quick
    asked = start_check(standby, "--timeout", "500ms")
    assert asked.seconds < 10
    seen, owner = os.stat(signal_file), os.stat(standby.data)
    assert (seen.st_uid, seen.st_gid, seen.st_mode & 0o777) == (owner.st_uid, owner.st_gid, 0o600)
    standby.daemon.send_signal(signal.SIGCONT)
    assert trio.wait_healthy(60) is primary
