"""What `cluster show` says in an incident: the cause, once, and the next command, on every node.

The expected output is in incidents/. With REPLD_REWRITE=1 the tests write it; read the diff as a DBA would.
"""
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess

import pytest

from conftest import SETTINGS, Shelf, needs_product
from lab import settings
from lab.lab import NotInTime, holds_for, wait_for
from lab.pooler import known_to_repld
from lab.sql import Connection
from upgraded import Cluster

GOLDEN = pathlib.Path(__file__).parent / "incidents"
REWRITE = os.environ.get("REPLD_REWRITE") == "1"
MASKS = [
    (r"(Last error for \"\w+\": ).*?\.(?= [A-Z]|$)", r"\1<error>."),
    (r"No response from (\"\w+\") at \S+\.(?= |$)", r"Last error for \1: <error>."),
    (r"\b\d+\.\d+\.\d+\.\d+\b", "<address>"),
    (r"\b(pid |process |pg_terminate_backend\()\d+", r"\1<pid>"),
    (r"\b[0-9A-F]+/[0-9A-F]+\b", "<lsn>"),
    (r"\b[0-9A-F]{24}\b", "<segment>"),
    (r"\b(timeline |term |port[ =]|\.conf:)\d+", r"\1<n>"),
    (r"/pooler\w+", "/pooler"),
]


@pytest.fixture(scope="module")
def shelf():
    needs_product()
    archiving = {"archive_mode": "on", "archive_command": "'test ! -e ../archive.broken'"}
    standing = Shelf(lambda lab: lab.build(data=2, settings_=SETTINGS, options={"postgres": archiving}))
    yield standing
    standing.drop()


def knows_what_is_archived(standby, primary):
    """Without a restore_command, the primary's last report is the only evidence after a failover."""
    ledger = json.loads(pathlib.Path(standby.dir, "state", "archive.json").read_bytes())["ledger"]
    return ledger["waiting"]["begin"] == int(primary.value("select pg_walfile_name(pg_current_wal_lsn() + 1)")[-8:], 16)


@pytest.fixture
def lab(shelf, request):
    """The primary n1, its standby n2 and the witness w, without a warning."""
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    cluster = shelf.take()
    if cluster.wait_healthy(90).name != "n1":
        wait_for(lambda: cluster["n1"].replctl("standby", "switchover", check=False).code == 0, 60, "n1 is the primary again")
        cluster.wait_healthy(60)
    wait_for(lambda: not any(cluster.glance(host)["warnings"] for host in cluster.hosts.values()), 40, "no warning is left")
    wait_for(lambda: knows_what_is_archived(cluster["n2"], cluster["n1"]), 40, "the standby has the archiver's last report")
    return cluster


def shown(host):
    """The output without what differs from run to run: all but the first columns, the footer, and figures."""
    outcome = host.replctl("cluster", "show", check=False)
    lines = []
    for line in outcome.out.replace(host.lab.dir, "<dir>").splitlines():
        if " | " in line:
            lines.append(" | ".join(f"{cell.strip():{width}}" for cell, width in zip(line.split("|"), (2, 4, 14, 13))).rstrip())
        elif line and not line.startswith(("--", "Cluster:", "Quorum:", "Last seen by", "Paused:")):
            for pattern, mask in MASKS:
                line = re.sub(pattern, mask, line)
            lines.append(line)
    return "\n".join([*lines, f"exit code {outcome.code}", ""])


def expect(name, hosts, *words, limit=60):
    """All of `hosts` show the golden output. `words` must be in it, also when it is rewritten."""
    path, seen = GOLDEN / f"{name}.txt", {}

    def matches():
        if not all(word in str(hosts[0].lab.show(hosts[0])["warnings"]) for word in words):
            return False
        seen.update({host.name: shown(host) for host in hosts})
        if REWRITE:
            path.write_text(seen[hosts[0].name], encoding="utf-8")
        return set(seen.values()) == {path.read_text(encoding="utf-8")}
    with contextlib.suppress(NotInTime):
        wait_for(matches, limit, name)
        return
    pytest.fail(f"not as in {path}:\n" + "".join(f"-- on {host.name}\n{shown(host)}" for host in hosts))


def everywhere(lab):
    return list(lab.hosts.values())


def findings(host):
    """The problems of `doctor`, as (node, check)."""
    found = host.replctl("doctor", form="json", check=False).json["findings"]
    return [(row["node"], row["check"]) for row in found if row["verdict"] in ("problem", "unknown")]


def reachability_events(host, member):
    rows = host.sql("select event from repld.events where event in ('node_unreachable', 'node_reachable') and details like %s"
                    " order by id", (f'%"{member}"%',), database="repld")
    return [event for (event,) in rows]


@contextlib.contextmanager
def edited(host, name, change):
    """A file of the data directory is changed for the time of the block."""
    path = pathlib.Path(host.data, name)
    before = path.read_text(encoding="utf-8")
    settings.write_file(path, change(before))
    host.sql("select pg_reload_conf()")
    try:
        yield
    finally:
        settings.write_file(path, before)
        host.sql("select pg_reload_conf()")


def test_lost_host(lab):
    n1, n2, w = everywhere(lab)
    n1.power_off()
    expect("lost_host", [n2, w], "failed over", "no synchronous standby")
    assert findings(w) == [("n2", "synchronous"), ("n1", "daemon")]
    wait_for(lambda: reachability_events(n2, "n1") == ["node_unreachable"], 40, "the loss is an event")
    lab.start_daemon(n1)
    wait_for(lambda: reachability_events(n2, "n1") == ["node_unreachable", "node_reachable"], 40, "so is the return")


def test_degraded_synchronous_mode(lab):
    n1, n2, w = everywhere(lab)
    n2.power_off()
    expect("degraded_synchronous_mode", [n1, w], "no synchronous standby", "one more voter")
    wait_for(lambda: n1.value("select replication_time_lag > '5 s' from repld.replication_status where standby_name = 'n2'",
                              database="repld"), 20, "the lag of the dead standby grows")
    lab.start_daemon(n2)


def test_refused_login(lab):
    n1, n2, w = everywhere(lab)
    with edited(n1, "pg_hba.conf", lambda text: f"host all,replication all {n2.address}/32 reject\n{text}"):
        n1.sql("select pg_terminate_backend(pid) from pg_stat_activity where client_addr = %s", (n2.address,))
        expect("refused_login", [n1, n2, w], "could not log in")
        assert findings(w) == [("n1", "synchronous"), ("n2", "connections")]


def test_blocked_replay(lab):
    n1, n2, w = everywhere(lab)
    n1.sql("create table report()")
    wait_for(lambda: n2.value("select to_regclass('report')"), 20, "the standby has the table")
    with edited(n2, "postgresql.conf", lambda text: text + "max_standby_streaming_delay = -1\n"), \
            contextlib.closing(Connection(n2.local_dsn + " application_name=monthly_report")) as session:
        session.execute("begin; select from report")
        n1.sql("drop table report")
        expect("blocked_replay", [n1, n2, w], f"pg_terminate_backend({session.execute('select pg_backend_pid()')[0][0]})")


def test_configuration_typo(lab):
    with edited(lab["n1"], "postgresql.conf", lambda text: text + "shared_bufers = 1GB\n"):
        lab["n1"].replctl("node", "check", check=False)  # checks the files now
        expect("configuration_typo", everywhere(lab), "shared_bufers")
    lab["n1"].replctl("node", "check", check=False)


def test_lost_majority(lab):
    n1, n2, w = everywhere(lab)
    for host in (n2, w):
        host.power_off()
    wait_for(lambda: [row["state"] for row in lab.glance(n1)["nodes"]][0] == "fenced", 30, "n1 is fenced")
    expect("lost_majority", [n1], "no quorum")
    for host in (n2, w):
        lab.start_daemon(host)


def test_dead_pooler(lab):
    with known_to_repld(lab, lab["n2"]) as pooler:
        wait_for(lambda: "RELOAD" in pathlib.Path(pooler.log).read_text(encoding="utf-8"), 30, "repld has routed it")
        pooler.signal(signal.SIGKILL)
        expect("dead_pooler", everywhere(lab), "pgbouncer")


def test_failing_archive_command(lab):
    broken = pathlib.Path(lab["n1"].dir, "archive.broken")
    broken.touch()
    lab["n1"].sql("select pg_logical_emit_message(true, 'test', ''), pg_switch_wal()")
    expect("failing_archive_command", everywhere(lab), "exit code 1")
    assert findings(lab["w"]) == [("n1", "archive")]
    broken.unlink()
    lab["n1"].sql("select pg_logical_emit_message(true, 'test', ''), pg_switch_wal()")


def test_a_standby_is_cut_off_from_the_primary(lab):
    n1, n2, _ = everywhere(lab)
    lab.network.cut_pair("n1", "n2")
    expect("cut_off_standby", [n2], "still reaches")
    lab.network.heal()
    lab.wait_healthy()
    lab.network.cut_port("n1", "n2", n1.port)
    wait_for(lambda: lab.glance(n1)["nodes"][1]["lag_seconds"] > 5, 30, "the lag grows while no WAL arrives")
    lab.network.heal()


def test_a_loss_is_reported_once_across_a_switchover(lab):
    n1, n2, w = everywhere(lab)
    before = reachability_events(n1, "w")
    w.stop_daemon()
    lab.start_daemon(w)
    holds_for(12, lambda: reachability_events(n1, "w") == before, "a restart is no event")
    w.power_off()
    lost = [*before, "node_unreachable"]
    wait_for(lambda: reachability_events(n1, "w") == lost, 40, "the loss is an event")
    n2.replctl("standby", "switchover", "--force")
    holds_for(12, lambda: reachability_events(n2, "w") == lost, "the new primary does not repeat it")
    lab.start_daemon(w)
    wait_for(lambda: reachability_events(n2, "w") == [*lost, "node_reachable"], 40, "the new primary reports the return")


def test_failed_rewind(lab):
    n1, n2, w = everywhere(lab)
    lab.network.cut_port("n1", "n2", n1.port)
    for statement in ("set synchronous_commit = local; create table diverged()", "select pg_switch_wal()", "checkpoint"):
        n1.sql(statement, deadline=30)
    needed_for_recovery = n1.value("select redo_wal_file from pg_control_checkpoint()")
    n1.power_off()
    lab.network.heal()
    wait_for(lambda: lab.primary([n2]), 40, "n2 takes over")
    for segment in pathlib.Path(n1.data, "pg_wal").glob("0*"):
        if len(segment.name) == 24 and segment.name < needed_for_recovery:
            segment.unlink()
    lab.start_daemon(n1)
    expect("failed_rewind", [n2, n1, w], "could not rejoin", limit=30)
    n1.replctl("standby", "clone", "--yes", limit=120)


def test_full_disk(new_lab):
    """The standby's pg_wal is on a small disk that fills up."""
    lab = new_lab()
    n1, n2, w = lab.add("n1", 1), lab.add("n2", 2), lab.add("w", 9, role="witness")
    lab.start(SETTINGS)
    disk, wal, owner = pathlib.Path(n2.dir, "wal.disk"), pathlib.Path(n2.data, "pg_wal"), os.stat(n2.data)
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size=128m,uid={owner.st_uid}", "tmpfs", disk], check=True, timeout=20)
    try:
        n2.power_off()
        subprocess.run(["mv", wal, disk], check=True, timeout=60)
        wal.symlink_to(disk / "pg_wal")
        lab.start_daemon(n2)
        lab.wait_healthy()
        subprocess.run(["dd", "if=/dev/zero", f"of={disk}/filler", "bs=1M"], check=False, capture_output=True, timeout=60)
        for _ in range(8):
            n1.sql("select pg_logical_emit_message(true, 'test', ''), pg_switch_wal()", deadline=30)
        expect("full_disk", [n1, n2, w], "is full", "no synchronous standby")
    finally:
        n2.power_off()
        subprocess.run(["umount", "-l", disk], check=True, timeout=20)


def test_upgrade_in_progress(new_lab):
    cluster = Cluster(new_lab)
    command = cluster.begin()
    pid = wait_for(cluster.pg_upgrade, 180, "pg_upgrade runs")
    os.kill(pid, signal.SIGSTOP)
    try:
        expect("upgrade_in_progress", everywhere(cluster.lab), "upgrade of PostgreSQL")
    finally:
        command.kill()
        command.wait()
