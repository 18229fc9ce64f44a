"""The primary fails inside a record that crosses a segment boundary. A standby with its first part requests the new timeline one
segment too late, and must confirm nothing until it has closed that gap (R20)."""
import os
import signal

import pytest

from conftest import SETTINGS
from hosts import events, folder
from lab.lab import holds_for, wait_for

FILL_SEGMENT = "set synchronous_commit = local; select pg_current_wal_insert_lsn(), pg_logical_emit_message(true, 'lab', repeat('x', 1 << 20))"


def write_unsent_record(primary, standbys):
    """Returns the names of the record's two segments, or None if other unsent WAL, such as a status update, precedes it."""
    primary.sql("select pg_switch_wal()")
    mark = primary.value("select pg_logical_emit_message(true, 'lab', '')")
    wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s", [mark]) for host in standbys), 30, "both are in the new segment")
    senders = primary.walsenders()
    for pid in senders:
        os.kill(pid, signal.SIGSTOP)
    (start, end), = primary.sql(FILL_SEGMENT)
    if all(host.value("select pg_last_wal_receive_lsn()") == start for host in standbys):
        return primary.sql("select pg_walfile_name(%s), pg_walfile_name(%s)", [start, end])[0]
    for pid in senders:
        os.kill(pid, signal.SIGCONT)
    return None


def fail_inside_a_record(lab, from_archive=False):
    """n2 takes over from n1 and fills its first segment, and n3 cannot stream. Returns the name of the torn segment."""
    archive = folder(lab, "archive")
    server = {"log_replication_commands": "on", "log_line_prefix": "'%m [%p] <%a> '", "autovacuum": "off"}
    if from_archive:
        server["restore_command"] = f"'cp {archive}/%f %p'"
    lab.build(data=3, settings_={**SETTINGS, "strict": "on"}, options={"initdb": ["--wal-segsize=1"], "postgres": server})
    old, new, other = lab.data_hosts()
    old.replctl("node", "set", "n3", "priority=0")
    old.sql("create table kept (n int)")
    first, rest = wait_for(lambda: write_unsent_record(old, [new, other]), 90, "one record is all that is unsent")
    lab.network.cut_port("n3", "n2", new.port)
    old.power_off()
    os.unlink(os.path.join(old.data, "pg_wal", rest))
    wait_for(lambda: lab.primaries([new]), 60, "a new primary")
    new.sql("set synchronous_commit = local; insert into kept values (1)")
    new.sql(FILL_SEGMENT)
    return first


@pytest.mark.parametrize("from_archive", [False, True])
def test_a_standby_confirms_nothing_across_the_gap(new_lab, from_archive):
    lab = new_lab()
    first = fail_inside_a_record(lab, from_archive)
    old, new, other = lab.data_hosts()
    victim = other if from_archive else old
    if from_archive:   # as late as a former primary's archiver may deliver it
        old.run("cp", os.path.join(old.data, "pg_wal", first), os.path.join(lab.dir, "archive"))
        other.sql("select pg_reload_conf()")   # recovery asks the archive again
        holds_for(6, lambda: f'"{first}" from archive' not in other.server_log_text(), "the archive supplies nothing past the fork")
        lab.network.heal()
    else:
        lab.start_daemon(old)
    new.sql("insert into kept values (2)", deadline=90)

    def request(line):
        high, low = line.split()[-3].split("/")
        return f"<{victim.name}>" in line, ((int(high, 16) << 32) + int(low, 16)) >> 20
    requests = [request(line) for line in new.server_log_text().splitlines() if "command: START_REPL" in line and line.endswith("TIMELINE 2")]
    fork = int(first[16:], 16)
    before_the_fork = requests[:[segment for _, segment in requests].index(fork)]
    assert set(before_the_fork) == (set() if from_archive else {(False, fork + 1)})
    wait_for(lambda: victim.sql("select n from kept order by n") == [(1,), (2,)], 30, "it has both rows")
    assert not events(new, "synchronous_degraded")


def test_a_gap_that_was_passed_without_the_daemon_prevents_the_election(new_lab):
    lab = new_lab()
    first = fail_inside_a_record(lab)
    old, new, other = lab.data_hosts()
    old.replctl("node", "start-check", "-D", old.data)
    old.start_server()
    old.sql(f"alter system set primary_conninfo = '{new.dsn} application_name=n1'")
    old.sql("select pg_reload_conf()")
    beyond = os.path.join(old.data, "pg_wal", f"00000002{int(first[8:], 16) + 1:016X}")
    wait_for(lambda: os.path.exists(beyond), 60, "it has WAL beyond the gap")
    lab.each(lambda host: host.power_off(), (old, new))
    lab.network.heal()
    if not os.path.exists(os.path.join(old.data, "pg_wal", "00000002" + first[8:])):   # unless PostgreSQL has closed it
        lab.start_daemon(old)
        holds_for(10, lambda: not lab.primaries([old, other]), "nobody is promoted without the row")
    lab.each(lab.start_daemon, [host for host in (old, new) if not host.daemon_runs()])
    assert lab.wait_healthy(120).sql("select n from kept") == [(1,)]


def test_a_standby_that_cannot_be_checked_for_a_gap_is_not_elected(new_lab):
    lab = new_lab().build(data=2, settings_=SETTINGS)
    old, standby = lab.data_hosts()
    term = lab.show(standby)["term"]
    unreadable = os.path.join(standby.data, "pg_wal", "00000009.history")
    standby.run("install", "-m", "0", "/dev/null", unreadable)
    old.power_off()
    holds_for(5, lambda: lab.show(standby)["term"] == term, "no election")
    os.unlink(unreadable)
    wait_for(lambda: lab.primaries([standby]), 60, "a new primary")
