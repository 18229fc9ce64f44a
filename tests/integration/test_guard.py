"""The guard beside the daemon, when the daemon does not come back in time: PostgreSQL is fenced before another primary
acknowledges anything. Judged by acknowledgements, as everywhere."""
import contextlib
import os
import pathlib
import signal
import time

import pytest

from conftest import LEASE, PATIENT
from guarded import elsewhere, grant_real_time, guard_of, no_overlap, wait_writes
from lab import processes
from lab.lab import wait_for, writes_continue


def test_doctor_warns_of_a_guard_at_normal_priority(trio):
    host = trio.primary()

    def verdicts(asked):
        report = asked.replctl("doctor", form="json", check=False)
        assert report.code == 0, report
        return [row["verdict"] for row in report.json["findings"] if (row["node"], row["check"]) == (host.name, "guard")]
    if grant_real_time(host):
        assert verdicts(trio["w"]) == ["ok"]
    os.sched_setscheduler(guard_of(host)["pid"], os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))
    assert verdicts(host) == verdicts(trio["w"]) == ["warning"]


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_daemon_does_not_come_back(trio, number):
    old = trio.primary()
    with trio.writers() as record:
        wait_writes(record, old)
        old.stop_daemon(number)
        ended = time.monotonic_ns()
        new = trio[elsewhere(record, old)]
        assert old.postmaster() is None, "the guard has fenced it"
        assert record.last(old.name) < ended + LEASE * 1e9
        writes_continue(record, LEASE)
        trio.start_daemon(old)
        assert trio.wait_healthy(180) is new
    no_overlap(record, old, new)
    assert "the guard fenced PostgreSQL" in old.log_text()
    # Told once: the guard's note is gone, and the event is in the metadata schema.
    wait_for(lambda: new.value("select count(*) from repld.events where event = 'guard_fenced'",
                               database="repld") > 0, 20, "an event tells of it")


def test_an_orderly_stop_loses_no_commit(new_lab):
    """The walsender is held up until the server stops accepting connections, so there is always unsent WAL."""
    lab = new_lab().build(data=2, settings_={**PATIENT, "demote_margin": "50%", "synchronous": "0"})
    old = lab.primary()
    with lab.writers() as record:
        wait_writes(record, old)
        postmaster, sender = old.postmaster(), old.value("select pid from pg_stat_replication where state <> 'startup'")
        assert old.stop_daemon() == 0
        os.kill(sender, signal.SIGSTOP)
        wait_writes(record, old, 5)
        wait_for(lambda: not processes.alive(postmaster) or "stopping" in pathlib.Path(old.data, "postmaster.pid").read_text("utf-8"),
                 30, "the server stops")
        with contextlib.suppress(ProcessLookupError):
            os.kill(sender, signal.SIGCONT)
        new = lab[elsewhere(record, old)]
        assert old.postmaster() is None and os.path.exists(os.path.join(old.data, "standby.signal"))
        lab.start_daemon(old)
        assert lab.wait_healthy(180) is new
    no_overlap(record, old, new)
    assert record.lost(new) == []


def test_daemon_is_stopped_and_goes_on(trio):
    """Fault K4: its first act on waking up is to look at its lease."""
    old = trio.primary()
    with trio.writers() as record:
        wait_writes(record, old)
        os.kill(old.daemon.pid, signal.SIGSTOP)
        new = trio[elsewhere(record, old)]
        writes_continue(record, 3 * LEASE)
        os.kill(old.daemon.pid, signal.SIGCONT)
        assert trio.wait_healthy(180) is new
        writes_continue(record, LEASE)
    no_overlap(record, old, new)


def test_daemon_is_stopped_and_its_guard_killed(trio):
    """The next guard, which is systemd's to start, goes on where the last one ended."""
    old = trio.primary()
    with trio.writers() as record:
        wait_writes(record, old)
        os.kill(old.daemon.pid, signal.SIGSTOP)
        guard = old.guard_pid()
        os.kill(guard, signal.SIGKILL)
        assert processes.wait_gone([guard], 10)
        old.start_guard()
        new = trio[elsewhere(record, old)]
        assert old.postmaster() is None
        os.kill(old.daemon.pid, signal.SIGCONT)
        assert trio.wait_healthy(180) is new
    no_overlap(record, old, new)


def test_daemon_and_guard_are_killed(trio):
    """The token was in the guard's memory only: nothing proves to the new daemon that nobody else was elected, so it
    fences, and leads again only when it is elected."""
    old = trio.primary()
    with trio.writers() as record:
        wait_writes(record, old)
        term = trio.show(old)["term"]
        guard = old.guard_pid()
        old.stop_daemon(signal.SIGKILL)
        os.kill(guard, signal.SIGKILL)
        assert processes.wait_gone([guard], 10)
        trio.start_daemon(old)
        moment = time.monotonic_ns()
        new = trio.wait_healthy(180)
        assert trio.show(new)["term"] > term
        wait_for(lambda: record.first(new.name, after=moment), 20, "writes again")
        wait_writes(record, new)
    expected = [old.name, new.name] if new is not old else [old.name]
    assert [reign.node for reign in record.reigns()] == expected
    assert "writable without a lease" in old.log_text()
    print(f"\nlongest gap {record.longest_gap().seconds:.2f} s")


# ---- switched off -------------------------------------------------------------------------------------

def test_switched_off_guard_is_told_of_in_every_status(trio):
    primary = trio.primary()
    standby = next(host for host in trio.data_hosts() if host is not primary)
    with open(standby.config, encoding="utf-8") as file:
        usual = file.read()
    with open(standby.config, "w", encoding="utf-8") as file:
        file.write(usual + "guard: {enabled: off}\n")
    try:
        standby.stop_daemon()
        trio.start_daemon(standby)
        assert guard_of(standby) == {"enabled": False}
        assert "disabled" in standby.replctl("daemon", "status").out
        assert "guard is disabled" in standby.log_text()

        def warned(host):
            shown = trio.show(host)
            return any("guard" in warning["text"] and standby.name in warning["text"] for warning in shown["warnings"])
        for host in trio.hosts.values():
            wait_for(lambda host=host: warned(host), 20, f"{host.name} warns of it")
        trio.wait_healthy(180)
        assert primary.replctl("cluster", "show", check=False).code == 0, "a choice, not a problem"
    finally:
        with open(standby.config, "w", encoding="utf-8") as file:
            file.write(usual)
        standby.stop_daemon()
        trio.start_daemon(standby)
    assert guard_of(standby)["enabled"]
