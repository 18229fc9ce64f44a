"""What the operator intends raises no alarm: a delayed standby, a report, a switchover, a rolling restart, reboots."""
import contextlib
import os
import signal
import threading
import time

import pytest

from conftest import PATIENT
from hints import edited, set_delay, wait_gone, warnings, write_wal
from hosts import events
from lab import manual, prometheus
from lab.lab import wait_for
from lab.sql import Connection


def with_delayed(new_lab, data, **values):
    """n3 is delayed by four hours, and the table t exists everywhere."""
    lab = new_lab().build(data=data, settings_={**PATIENT, **values}, options={"postgres": {"min_wal_size": "32MB"}})
    lab["n1"].sql("create table t as select 1 as n")
    lab.wait_replicated(lab["n1"])
    set_delay(lab["n3"], "4h")
    return lab


def settled(lab):
    """Every node but the delayed one streams, and no planned work is left. Returns the primary."""
    def is_settled():
        primary = lab.primary()
        shown = [lab.glance(host) for host in lab.hosts.values()]
        notices = {(each["node"], each["check"], each["severity"]) for one in shown for each in one["warnings"]}
        streams = all(lab.streaming(host, primary) for host in lab.data_hosts() if host not in (primary, lab["n3"]))
        return streams and notices <= {("n3", "replay", "notice"), ("n4", "replay", "notice")} and primary
    return wait_for(is_settled, 90, "the cluster has settled")


@contextlib.contextmanager
def no_critical(hosts):
    """Polls `node check` on these hosts, as a monitoring system would."""
    critical, done, rounds = [], threading.Event(), []

    def poll():
        while not done.is_set():
            for host in hosts:
                found = host.replctl("node", "check", "--nagios", check=False).out
                critical.extend(f"{host.name}: {line}" for line in found.splitlines() if "CRITICAL" in line)
                rounds.append(found)
    thread = threading.Thread(target=poll)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert rounds and all(rounds)
    assert not critical, "\n".join(critical)


@contextlib.contextmanager
def report(lab):
    """A query on n4 holds up replay."""
    with contextlib.closing(Connection(lab["n4"].local_dsn)) as session:
        session.execute("begin; select from t")
        lab.primary().sql("begin; lock t; insert into t values (2); commit")
        yield wait_for(lambda: warnings(lab["w"], "replay", "n4"), 60, "the report is noticed")[0]


def test_everyday_work_raises_no_alarm(new_lab):
    if prometheus.program() is None:
        pytest.skip("prometheus is not installed")
    lab = with_delayed(new_lab, 4)
    n1, n2, n3, n4, w = hosts = list(lab.hosts.values())
    n1.replctl("node", "set", "n4", "priority=0")
    n4.sql("alter system set max_standby_streaming_delay = '15min'")
    n4.sql("select pg_reload_conf()")
    with contextlib.closing(prometheus.Prometheus(lab)) as watcher:
        begin = time.monotonic()
        with no_critical(hosts), report(lab) as noticed:
            assert noticed["severity"] == "notice"
            write_wal(n1)
            write_wal(n1)
            wait_for(lambda: watcher.ask("min_over_time(repld_replay_held[25s]) == 1 and repld_replay_held offset 25s")[1:], 90,
                     "both standbys have held replay for longer than any rule waits")
            assert [host.replctl("cluster", "show", check=False).code for host in hosts] == [0] * 5
            assert w.replctl("doctor", check=False, limit=60).code == 0
        wait_gone(w, "replay", "n4")
        with no_critical(hosts):
            assert "n3" in n2.replctl("standby", "switchover", "--wait", "10min", limit=60).err
            assert settled(lab) is n2
            assert "nothing to do" in n3.replctl("node", "rejoin", "--dry-run").out
            n2.replctl("cluster", "restart", limit=180)
            assert settled(lab) is n1
        for host in (n3, n4, w, n2, n1):
            with no_critical([each for each in hosts if each is not host]):
                assert host.stop_daemon(signal.SIGPWR, limit=60) == 0
                host.power_off()
                other = n4 if host is w else w
                away = wait_for(lambda host=host, other=other: warnings(other, "daemon", host.name), 30, "it is missed")[0]
                # Without n1 or n2, no standby could take over.
                assert away["severity"] == ("problem" if host in (n1, n2) else "notice")
                lab.start_daemon(host)
                settled(lab)
        fired = watcher.ask(f'count_over_time(ALERTS{{alertstate="firing",severity!="info"}}[{time.monotonic() - begin:.0f}s])')
        assert not fired
    assert len(events(lab.primary(), "commits_resumed")) == 3


def segments(primary, count):
    for _ in range(count):
        primary.sql("insert into t values (2)")
        write_wal(primary)
        primary.sql("checkpoint", deadline=60)


def test_a_delayed_standby_keeps_its_wal_within_slot_retention(new_lab):
    lab = with_delayed(new_lab, 3, slot_retention="96MB")
    n1, n2, n3, w = lab.hosts.values()
    segments(n1, 8)
    received = n1.value("select pg_current_wal_flush_lsn()")
    wait_for(lambda: n3.value("select pg_last_wal_receive_lsn() >= %s", (received,)), 60, "n3 has received everything")
    n2.replctl("standby", "switchover")
    wait_for(lambda: n2.value("select restart_lsn >= %s from pg_replication_slots where slot_name = 'repld_3'", (received,)), 30,
             "its slot is at what it has received")
    segments(n2, 2)
    set_delay(n3, "1s")
    wait_for(lambda: n3.value("select count(*) from t") == 11, 90, "n3 follows without a clone")
    assert not [each for each in events(n2, "slot_dropped") if each["node_id"] == 3 or "repld_3" in each["details"]]

    set_delay(n3, "4h")
    segments(n2, 1)
    n1.replctl("standby", "switchover")
    wait_for(lambda: warnings(w, "replay", "n3"), 30, "n3 waits for its delay")
    segments(n1, 8)
    assert wait_for(lambda: warnings(w, "slots", "n1"), 60, "the limit still protects the disk")[0]["severity"] == "problem"
    n1.stop_daemon()
    lab.start_daemon(n1)
    wait_for(lambda: warnings(n1, "slots", "n1"), 60, "a new daemon reports it too")


def test_a_warning_is_accepted_by_name(new_lab):
    n1 = new_lab().build(data=1, witness=False)["n1"]
    place = os.path.join(n1.dir, "space")
    n1.run("mkdir", place)
    n1.sql(f"create tablespace space location '{place}'")

    def finding():
        return next(each for each in n1.replctl("doctor", form="json", check=False).json["findings"] if each["check"] == "clone")
    assert finding()["verdict"] == "warning"
    example = manual.example("monitoring.md#what-you-intend-is-not-a-fault")
    with edited(n1.config, lambda text: text.replace("node:\n", example.rstrip() + "\n", 1)):
        n1.daemon.send_signal(signal.SIGHUP)
        wait_for(lambda: finding().get("accepted"), 30, "the warning is accepted")
        assert finding()["verdict"] == "ok"
        assert "| accepted" in n1.replctl("doctor", check=False).out
