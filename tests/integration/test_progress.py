"""Work that advances is not killed, and nobody waits for what is known not to come (R42)."""
import os
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg2
import psycopg2.extras
import pytest
from conftest import SETTINGS, Shelf, needs_postgres, needs_product

from lab import processes, settings, slow_disk
from lab.lab import holds_for, wait_for

# Longer than the fixed limits of earlier releases: 10 s for the stop of a switchover, 60 s for a promotion.
SLOW_STOP = 12
LONG_REPLAY = 70


def build(lab):
    slow_disk.install(lab)
    lab.build(data=3, witness=True, settings_=SETTINGS, options={"postgres": dict(slow_disk.SERVER, wal_level="logical")})


@pytest.fixture(scope="module", name="trio_shelf")
def slow_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


@pytest.fixture(name="hosts")
def primary_and_standbys(trio):
    """The standby that a failover prefers comes first."""
    primary = trio.primary()
    primary.sql("drop table if exists lab_dirty")   # its rows would keep the primary across a stop
    yield primary, *(host for host in trio.data_hosts() if host is not primary)
    slow_disk.restore(trio)


def is_stopping(host):
    with open(os.path.join(host.data, "postmaster.pid"), encoding="utf-8") as file:
        return "stopping" in file.read()


def child(host, title):
    return next((pid for pid in host.backends() if title in " ".join(processes.arguments(pid))), None)


def replay_for_a_while(standby):
    """Its daemon needs a second to measure the rate."""
    left = slow_disk.backlog_bytes(standby) - 3 / slow_disk.DELAY * slow_disk.PAGE
    wait_for(lambda: slow_disk.backlog_bytes(standby) < left, 30, "three seconds of replay")


def test_of_equal_standbys_the_one_without_a_backlog_is_elected(trio, hosts):
    primary, slow, ready = hosts
    slow_disk.make_backlog(primary, [slow], 40)
    replay_for_a_while(slow)
    primary.power_off()
    assert wait_for(lambda: trio.primaries([slow, ready]), 60, "a new primary") == [ready]
    trio.start_daemon(primary)


def test_a_long_promotion_is_not_interrupted(trio, hosts):
    primary, *standbys = hosts
    logged = [len(host.log_text()) for host in standbys]
    slow_disk.make_backlog(primary, standbys, LONG_REPLAY)
    primary.power_off()
    wait_for(lambda: trio.primaries(standbys), 2 * LONG_REPLAY, "a new primary")
    for host, begin in zip(standbys, logged):
        assert "fencing the primary" not in host.log_text()[begin:]
    trio.start_daemon(primary)


@pytest.mark.parametrize("hangs", [False, True])
def test_crash_recovery_is_abandoned_for_a_slower_standby_only_when_it_hangs(trio, hosts, hangs):
    primary, *standbys = hosts
    primary.replctl("cluster", "settings", "recovery_limit", "3s")
    slow_disk.make_backlog(primary, standbys, 90)
    replay_for_a_while(standbys[0])
    primary.sql("checkpoint", deadline=60)
    slow_disk.write_wal(primary, 10)
    slow_disk.slow_down(primary, "read")
    logged = len(primary.log_text())
    processes.send(child(primary, "walwriter"), signal.SIGKILL)
    if hangs:
        processes.send(wait_for(lambda: child(primary, "startup"), 20, "recovery begins"), signal.SIGSTOP)
        wait_for(lambda: "recovery_limit" in primary.log_text()[logged:], 20, "recovery is abandoned")
        slow_disk.restore(trio)
    else:
        wait_for(lambda: child(primary, "startup"), 20, "recovery begins")
        wait_for(lambda: trio.primaries([primary]), 60, "recovery ends")
        assert "fencing the primary" not in primary.log_text()[logged:]
        slow_disk.restore(trio)
    trio.wait_healthy(90).replctl("cluster", "settings", "recovery_limit", "1min")


def test_a_primary_whose_disk_stalls_is_replaced(trio, hosts):
    primary, *standbys = hosts
    primary.replctl("cluster", "settings", "recovery_limit", "30s")
    with trio.writers(pace=0.05) as record:
        wait_for(record.acknowledged, 30, "a write")
        slow_disk.slow_down(primary, "sync")
        wait_for(lambda: any((each["node"], each["check"]) == (primary.name, "WAL writes")
                             for each in trio.show(standbys[0])["warnings"]), 25, "the stall is reported")
        wait_for(lambda: any(record.acknowledged(host.name) for host in standbys), 60, "writes on a new primary")
        slow_disk.restore(trio)
    trio.wait_healthy(90).replctl("cluster", "settings", "recovery_limit", "1min")


def test_crash_recovery_is_not_abandoned_for_standbys_beyond_max_lag(trio, hosts):
    trio.set_synchronous(0)
    primary, *standbys = hosts
    if not trio.network.can_cut:
        pytest.skip("on loopback addresses WAL cannot be kept from arriving")
    primary.replctl("cluster", "settings", "recovery_limit", "3s")
    for host in standbys:
        trio.network.cut_port(primary.name, host.name, primary.port)
    primary.sql("select pg_logical_emit_message(true, 'lab', repeat('x', 20000000))", deadline=60)

    def lag():
        return all((node["lag_bytes"] or 0) > 20000000 for node in trio.show(primary)["nodes"] if node["role"] == "standby")
    wait_for(lag, 20, "repld has seen the lag")
    holds_for(1, lag, "heartbeats have carried the position")
    primary.sql("checkpoint", deadline=60)
    slow_disk.write_wal(primary, 10)
    slow_disk.slow_down(primary, "read")
    server = primary.postmaster()
    processes.send(child(primary, "walwriter"), signal.SIGKILL)
    wait_for(lambda: child(primary, "startup"), 20, "recovery begins")
    assert wait_for(trio.primary, 60, "recovery ends") is primary and primary.postmaster() == server
    slow_disk.restore(trio)
    primary.replctl("cluster", "settings", "recovery_limit", "1min")
    trio.network.heal()
    end = primary.value("select pg_current_wal_flush_lsn()::text")
    wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s", (end,)) for host in standbys), 60,
             "the next test inherits no backlog")


def test_a_slow_recovery_shows_the_segment_that_it_replays(trio, hosts):
    primary = hosts[0]
    primary.sql("checkpoint", deadline=60)
    slow_disk.write_wal(primary, 10)
    slow_disk.slow_down(primary, "read")
    processes.send(child(primary, "walwriter"), signal.SIGKILL)

    def is_shown():
        nodes = primary.replctl("cluster", "show", form="json", check=False).json["nodes"]
        return any(re.search(r"\b[0-9A-F]{24}\b", node["reason"]) for node in nodes if node["name"] == primary.name)
    wait_for(is_shown, 20, "cluster show names a segment")
    slow_disk.restore(trio)
    trio.wait_healthy(90)


def test_a_switchover_lets_its_target_catch_up_first(trio, hosts):
    primary, target, _ = hosts
    with trio.writers() as record:
        slow_disk.make_backlog(primary, [target], 12)
        refused = target.replctl("standby", "switchover", "--wait", "1s", check=False)
        assert refused.code == 2 and "has not caught up within --wait" in refused.out + refused.err, refused
        halfway = target.value("select (pg_last_wal_replay_lsn() + %s)::text", (int(5 / slow_disk.DELAY) * slow_disk.PAGE,))
        behind = [time.monotonic_ns()]

        def has_passed():
            moment = time.monotonic_ns()
            passed = target.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", (halfway,))
            if not passed:
                behind.append(moment)
            return passed
        with ThreadPoolExecutor(1) as pool:
            switchover = pool.submit(target.replctl, "standby", "switchover", limit=120)
            wait_for(has_passed, 60, "half of the backlog is replayed")
            switchover.result()
        wait_for(lambda: record.first(target.name), 20, "writes on the new primary")
    assert record.begun_after(primary.name, behind[-1]), "the old primary took writes while its target replayed"
    assert not record.lost(target)


def test_a_forced_switchover_to_a_backlog_is_completed(trio, hosts):
    """The old primary would be writable sooner, but the operator has chosen."""
    primary, target, _ = hosts
    slow_disk.make_backlog(primary, [target], 15)
    target.replctl("standby", "switchover", "--force", "--wait", "1s", check=False)
    assert wait_for(lambda: [host for host in trio.primaries() if host is not primary], 60, "a new primary") == [target]


def test_a_switchover_outlasts_a_slow_shutdown_checkpoint(trio, hosts):
    primary, target, _ = hosts
    slow_disk.make_shutdown_slow(primary, SLOW_STOP)
    target.replctl("standby", "switchover", limit=120)
    assert trio.primary() is target


def test_an_explicit_timeout_holds_although_the_shutdown_advances(trio, hosts):
    primary, target, _ = hosts
    slow_disk.make_shutdown_slow(primary, SLOW_STOP)
    undone = target.replctl("standby", "switchover", "--timeout", "1s", check=False, limit=120)
    assert undone.code == 5 and "--timeout has expired" in undone.err, undone
    assert trio.primary() is primary


def test_a_shutdown_that_hangs_undoes_the_switchover(trio, hosts):
    primary, target, _ = hosts
    slow_disk.make_shutdown_slow(primary, SLOW_STOP)
    checkpointer = child(primary, "checkpointer")
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(target.replctl, "standby", "switchover", check=False, limit=120)
        wait_for(lambda: is_stopping(primary), 60, "the shutdown begins")
        processes.send(checkpointer, signal.SIGSTOP)
        undone = running.result()
    assert undone.code == 5 and "is not finishing" in undone.err, undone
    assert trio.primary() is primary


def test_an_abort_ends_a_slow_shutdown(trio, hosts):
    primary, target, _ = hosts
    slow_disk.make_shutdown_slow(primary, 40)
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(target.replctl, "standby", "switchover", check=False, limit=120)
        wait_for(lambda: is_stopping(primary), 60, "the shutdown begins")
        primary.replctl("cluster", "abort")
        undone = running.result()
    assert undone.code == 5 and "aborted" in undone.err and undone.seconds < 30, undone
    assert trio.primary() is primary


def test_a_switchover_does_not_wait_for_a_host_that_is_down(trio, hosts):
    primary, target, away = hosts
    away.power_off()
    wait_for(lambda: not next(n for n in trio.show(primary)["nodes"] if n["name"] == away.name)["reachable"], 30,
             "it is known to be down")
    done = target.replctl("standby", "switchover", limit=120)
    assert done.seconds < 30 and f'"{away.name}" is not streaming' in done.err, done
    trio.start_daemon(away)


@pytest.mark.parametrize("action", ["restart", "start"])
def test_a_consumer_that_confirms_nothing_does_not_block_a_restart(trio, hosts, action):
    """With "start" the shutdown was begun outside repld, and is stuck."""
    primary = hosts[0]
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')", deadline=30)
    consumer = psycopg2.connect(primary.local_dsn, connection_factory=psycopg2.extras.LogicalReplicationConnection)
    try:
        cursor = consumer.cursor()
        cursor.start_replication("cdc", decode=True, status_interval=1)
        slow_disk.write_wal(primary, 0.1)
        message = wait_for(cursor.read_message, 20, "a change arrives")
        cursor.send_feedback(flush_lsn=message.data_start - 1, force=True)
        primary.replctl("cluster", "pause")
        if action == "start":
            primary.kill_postmaster(signal.SIGINT)
            wait_for(lambda: is_stopping(primary), 20, "the shutdown begins")
        done = primary.replctl("node", "service", "--action", action, limit=120)
        assert done.seconds < 30, done
    finally:
        consumer.close()
    primary.replctl("cluster", "resume")
    assert trio.primary() is primary
    primary.sql("select pg_drop_replication_slot('cdc')")


@pytest.mark.main
@needs_postgres(17)
def test_a_promotion_wakes_the_wal_summarizer(new_lab):
    """It sleeps twice as long each time that it finds no WAL, and the end of recovery waits for it."""
    needs_product()
    lab = new_lab()
    lab.build(data=2, witness=True, settings_=SETTINGS,
              options={"postgres": {"summarize_wal": "on", "archive_mode": "on", "archive_command": "'true'"}})
    primary, standby = lab["n1"], lab["n2"]
    summarizer = child(standby, "walsummarizer")
    # Each wake-up without new WAL doubles the sleep, up to 30 s.
    for _ in range(20):
        processes.send(summarizer, signal.SIGUSR1)
        standby.sql("select pg_sleep(0.01)")
    primary.power_off()
    wait_for(lambda: lab.primaries([standby]), 10, "the standby is promoted")


def test_a_promotion_yields_to_a_ready_standby_that_was_away(new_lab):
    """Two witnesses and asynchronous commits, so that either standby can be elected without the other."""
    needs_product()
    lab = new_lab()
    slow_disk.install(lab)
    primary, slow, ready = (lab.add(f"n{number}", number, postgres=slow_disk.SERVER) for number in (1, 2, 3))
    for number in (8, 9):
        lab.add(f"w{number}", number, role="witness")
    lab.start({**SETTINGS, "synchronous": "0"})
    slow_disk.make_backlog(primary, [slow], 60)
    replay_for_a_while(slow)
    assert ready.stop_daemon() == 0
    primary.power_off()
    wait_for(lambda: "promoting PostgreSQL" in slow.log_text(), 30, "the slow standby is elected")
    lab.start_daemon(ready)
    assert wait_for(lambda: lab.primaries([slow, ready]), 90, "a new primary") == [ready]


def test_a_restart_outlasts_service_commands_that_give_up(new_lab):
    needs_product()
    lab = new_lab()
    slow_disk.install(lab)
    host = lab.add("n1", 1, postgres=slow_disk.SERVER)
    pg_ctl = f"{lab.bin_dir}/pg_ctl -D {host.data} -s -t 1"
    service = f"  service: {{start: '{pg_ctl} -l {host.dir}/log/start.log start', stop: '{pg_ctl} stop'}}\n"
    settings.write_file(host.config, settings.repld_text(host).replace("postgres:\n", "postgres:\n" + service))
    lab.start(dict(SETTINGS, on_crash="restart"))
    slow_disk.make_shutdown_slow(host, 4)
    host.replctl("cluster", "pause")
    host.replctl("node", "service", "--action", "restart")
    host.replctl("cluster", "resume")
    slow_disk.write_wal(host, 4)
    slow_disk.slow_down(host, "read")
    host.kill_postmaster()
    wait_for(lambda: "restarting it in place" in host.log_text(), 20, "it is restarted")
    lab.wait_healthy(60)
    assert "fencing the primary" not in host.log_text()


def test_a_switchover_does_not_wait_for_a_long_archive_backlog(new_lab):
    needs_product()
    lab = new_lab()
    lab.build(data=2, witness=True, settings_=SETTINGS, options={"postgres": {"archive_mode": "on", "archive_command": "'true'"}})
    primary, target = lab["n1"], lab["n2"]
    primary.sql("alter system set archive_command = 'sleep 4'")
    primary.sql("select pg_reload_conf()")
    for _ in range(12):
        primary.sql("select pg_logical_emit_message(true, 'lab', ''), pg_switch_wal()", deadline=30)
    slow_disk.make_backlog(primary, [target], 0.1)
    done = target.replctl("standby", "switchover", "--force", limit=120)
    assert done.seconds < 30, done
    assert lab.primary() is target
