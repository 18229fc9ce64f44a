"""Copies of a server made beside it, and planned switchovers."""
import contextlib
import os
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
import hints
from conftest import PATIENT, SETTINGS, needs_product
from hosts import folder, others
from lab import processes, sandbox, settings
from lab.lab import holds_for, wait_for
from paired import follow_clone_hint, roles


def events(host, name):
    rows = host.replctl("cluster", "event", "--event", name, "--limit", "50", form="json").json["events"]
    return [row["details"] for row in rows]


def sent_base_backups(host):
    with open(host.server_log, encoding="utf-8", errors="replace") as file:
        return file.read().count("received replication command: BASE_BACKUP")


# ---- a switchover at its hour -----------------------------------------------------------------------------


def operation(host):
    return host.replctl("cluster", "status", "--operation", form="json").json["operation"]


@pytest.mark.usefixtures("default_timings")
def test_planned_switchover(trio):
    """It outlives the command, a second one and the leader's daemon; every node tells of it."""
    primary = trio.primary()
    target, third = others(trio, primary)
    planned = target.replctl("standby", "switchover", "--at", "+40s", form="json").json
    assert planned["operation"]["phase"] == "planned", planned
    for host in trio.hosts.values():
        wait_for(lambda: (operation(host) or {}).get("to") == target.name, 10, f"{host.name} knows of it")
    for words in (["--at", "+1h"], []):
        refused = third.replctl("standby", "switchover", *words, check=False)
        assert refused.code == 2 and planned["operation"]["id"] in refused.err, refused
    assert primary.stop_daemon() == 0
    trio.start_daemon(primary)
    assert trio.primary() is primary
    wait_for(lambda: trio.primary() is target, 70, "it is begun at its time")
    trio.wait_healthy(60)
    assert operation(target) is None


def test_planned_switchover_that_is_not_possible_then(trio):
    primary = trio.primary()
    target = others(trio, primary)[0]
    target.replctl("standby", "switchover", "--at", "+10s")
    target.replctl("standby", "replay", "pause")
    told = wait_for(lambda: [text for text in events(primary, "switchover_dropped") if "replay is paused" in text], 40,
                    "an event says why it was not begun")
    assert target.name in told[0] and trio.primary() is primary and operation(primary) is None
    target.replctl("standby", "replay", "resume")
    target.replctl("standby", "switchover", "--at", "23:59")
    cancelled = trio["w"].replctl("cluster", "abort")
    assert "cancelled" in cancelled.out and operation(primary) is None


# ---- copies -----------------------------------------------------------------------------------------------


def test_clone_from_a_standby_that_spares_the_primary(trio):
    """The node serves while it is copied, and is away for as long as it takes to exchange two folders."""
    primary = trio.primary()
    standby, source = others(trio, primary)
    for host in (primary, source):
        host.sql("alter system set log_replication_commands = on")
        host.sql("select pg_reload_conf()")
    primary.sql("create table if not exists kept as select generate_series(1, 300000) n")
    before = [sent_base_backups(host) for host in (primary, source)]
    inode = os.stat(standby.data).st_ino
    refused = standby.replctl("standby", "clone", "--from", standby.name, "--yes", check=False)
    assert refused.code == 1 and "itself" in refused.err, refused
    with trio.writers() as record:
        done = standby.replctl("standby", "clone", "--from", source.name, "--verify", "--yes", form="json", limit=180)
        wait_for(lambda: len(record.acknowledged()) > 50, 20, "writes go on")
    assert "re-cloned" in done.json["done"] and os.stat(standby.data).st_ino != inode, done
    assert sent_base_backups(primary) == before[0] and sent_base_backups(source) > before[1]
    trio.wait_healthy(60)
    wait_for(lambda: standby.value("select count(*) from kept") == 300000, 20, "it has the cluster's data")
    assert not record.lost(standby)
    log = standby.log_text()
    assert "PostgreSQL is not running; starting" not in log[log.rfind("requested \"standby clone\""):], "the core was surprised"


def copying_process(host):
    for pid in host.pids():
        with contextlib.suppress(OSError), open(f"/proc/{pid}/comm", encoding="utf-8") as file:  # it may have ended
            if file.read().strip() == "pg_basebackup":
                return pid
    return None


def test_clone_whose_daemon_dies(trio):
    """The server never notices, and nothing of the half copy is left."""
    primary = trio.primary()
    standby = others(trio, primary)[0]
    postmaster = standby.postmaster()
    primary.sql("create table if not exists bulk as select generate_series(1, 3000000) n", deadline=60)
    words = standby.words([trio.binary("replctl"), "--config", standby.config, "standby", "clone", "--yes"])
    command = subprocess.Popen(words, cwd=standby.dir, env=standby.environment(), stdin=subprocess.DEVNULL,
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    pid = wait_for(lambda: copying_process(standby), 30, "it copies")
    os.kill(pid, signal.SIGSTOP)
    second = standby.replctl("standby", "clone", "--yes", check=False)
    assert second.code == 2 and "already" in second.err, second
    standby.stop_daemon(signal.SIGKILL)
    command.wait(30)
    wait_for(lambda: copying_process(standby) is None, 10, "it does not outlive its daemon, though it was stopped")
    trio.start_daemon(standby)
    half = standby.data + ".repld-clone"
    wait_for(lambda: not os.path.exists(half), 30, "the half copy is gone")
    trio.wait_healthy(60)
    assert standby.postmaster() == postmaster
    primary.sql("drop table bulk")


def test_clone_is_shown_and_aborted_like_other_operations(trio):
    primary = trio.wait_healthy()
    standby = others(trio, primary)[0]
    postmaster = standby.postmaster()
    with ThreadPoolExecutor() as pool:
        clone = pool.submit(standby.replctl, "standby", "clone", "--yes", "--command", "sleep 600 # %d", check=False)
        shown = wait_for(lambda: operation(standby), 30, "the clone is shown")
        assert shown["kind"] == "clone", shown
        assert standby.replctl("cluster", "abort", form="json").json["aborted"]
        assert clone.result().code == 2
    assert operation(standby) is None
    assert standby.postmaster() == postmaster
    standby.replctl("standby", "clone", "--yes")
    trio.wait_healthy(60)


# A restore goes on with the files of the attempt before. pg_basebackup cannot.
SLOW_COPY = """echo begun >>runs
while [ ! -e go-on-$(wc -l <runs) ]; do sleep 0.1; done
find "$1" -mindepth 1 -delete
exec {programs}/pg_basebackup -D "$1" -d "{dsn}" -c fast
"""


def test_another_node_is_promoted_while_it_is_copied(trio):
    """The copy, which may have taken hours, is made again. Meanwhile the server goes on as a standby."""
    primary = trio.primary()
    standby, new = others(trio, primary)
    script = os.path.join(folder(trio, "slow"), "copy.sh")
    settings.write_file(script, SLOW_COPY.format(programs=trio.bin_dir, dsn=new.dsn))
    command = f"cd {os.path.dirname(script)} && sh copy.sh %d"

    def begins(number):
        wait_for(lambda: os.path.exists(runs) and os.path.getsize(runs) == 6 * number, 40, f"copy {number} begins")

    def go_on(number):
        settings.write_file(os.path.join(os.path.dirname(script), f"go-on-{number}"), "")

    runs = os.path.join(os.path.dirname(script), "runs")
    with ThreadPoolExecutor(1) as pool:
        done = pool.submit(standby.replctl, "standby", "clone", "--command", command, "--yes", limit=120)
        begins(1)
        new.replctl("standby", "switchover", limit=60)
        go_on(1)
        begins(2)
        wait_for(lambda: standby.sql("select 1 from pg_stat_wal_receiver where status = 'streaming'"), 20, "it streams")
        go_on(2)
        assert "clone command" in done.result().out
    assert trio.wait_healthy(60) is new


def test_a_join_outlasts_a_restart_of_the_primarys_daemon(new_lab):
    lab = new_lab().build(data=1, witness=False, settings_=PATIENT)
    primary, joiner = lab["n1"], lab.add("n2", 2)
    joiner.initdb()
    lab.start_daemon(joiner)
    place = folder(lab, "slow")
    # The copy is made first, so that the WAL written afterwards depends on the slot.
    command = (f'find %d -mindepth 1 -delete && {lab.bin_dir}/pg_basebackup -D %d -d "{primary.dsn}" -c fast && touch {place}/copied && '
               f"while [ ! -e {place}/go-on ]; do sleep 0.1; done")
    token = primary.replctl("cluster", "token").out.strip()
    with ThreadPoolExecutor(1) as pool:
        done = pool.submit(joiner.replctl, "node", "join", primary.peer, "--token", token, "--replace", "--command", command, limit=120)
        try:
            wait_for(lambda: os.path.exists(f"{place}/copied"), 60, "the copy is made")
            primary.stop_daemon()
            lab.start_daemon(primary)
            primary.sql("select pg_terminate_backend(active_pid) from pg_replication_slots")
            holds_for(3, lambda: primary.sql("select 1 from pg_replication_slots where slot_name = 'repld_2'"), "the slot stays")
            primary.sql("create table later as select 1 as n")
        finally:
            settings.write_file(f"{place}/go-on", "")
        done.result()
    wait_for(lambda: joiner.sql("table later"), 30, "it streams")


def test_clone_by_a_command_that_fails(trio):
    """The copy cannot be made: the old server runs on, and was never stopped."""
    primary = trio.primary()
    standby = others(trio, primary)[0]
    postmaster = standby.postmaster()
    wrong = standby.replctl("standby", "clone", "--command", "restore", "--yes", check=False)
    assert wrong.code == 1 and "%d" in wrong.err, wrong
    failed = standby.replctl("standby", "clone", "--command", "echo no such stanza; false %d", "--yes", check=False,
                             limit=60)
    assert failed.code == 5 and "no such stanza" in failed.err, failed
    assert standby.postmaster() == postmaster
    trio.wait_healthy(30)


PGBACKREST = """[global]
repo1-path={repo}
lock-path={repo}/lock
log-level-file=off
log-level-console=info
start-fast=y
archive-async=n
[main]
pg1-path={data}
pg1-socket-path={run}
pg1-port={port}
pg1-user=postgres
"""


def write_pgbackrest(host, repo):
    path = os.path.join(host.dir, "pgbackrest.conf")
    with open(path, "w", encoding="utf-8") as file:
        file.write(PGBACKREST.format(repo=repo, data=host.data, run=host.run_dir, port=host.port))
    sandbox.give(path)
    return path


@pytest.mark.skipif(shutil.which("pgbackrest") is None, reason="pgbackrest is not installed")
def test_clone_from_pgbackrest(new_lab):
    """A new standby out of the archive: no member is copied, and the archive brings it up to date."""
    needs_product()
    lab = new_lab("archive")
    for number in (1, 2):
        lab.add(f"n{number}", number)
    first, second = lab["n1"], lab["n2"]
    repo = os.path.join(lab.dir, "repo")
    os.mkdir(repo)
    sandbox.give(repo)
    tool = f"pgbackrest --config={write_pgbackrest(first, repo)} --stanza=main"
    first.options["postgres"] = {"archive_mode": "on", "archive_command": f"'{tool} archive-push %p'"}
    lab.each(lambda host: host.initdb(), [first, second])
    first.start_server()
    first.run("/bin/sh", "-c", f"{tool} stanza-create && {tool} backup", limit=120)
    for host in (first, second):
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    first.sql("create table later as select generate_series(1, 100000) n")
    first.sql("select pg_switch_wal()")
    token = first.replctl("cluster", "token").out.strip()
    theirs = f"pgbackrest --config={write_pgbackrest(second, repo)} --stanza=main"
    joined = second.replctl("node", "join", first.peer, "--token", token, "--replace", "--command",
                            f"{theirs} --delta --pg1-path=%d restore", limit=180)
    assert "backup" in joined.err, joined
    lab.wait_healthy(60)
    wait_for(lambda: second.value("select count(*) from later") == 100000, 30, "it has what came after the backup")
    assert "archive-get" in second.value("show restore_command")
    again = second.replctl("standby", "clone", "--command", f"{theirs} --delta --pg1-path=%d restore", "--yes",
                           form="json", limit=180)
    assert "with the clone command" in again.json["done"], again
    lab.wait_healthy(60)


def test_a_dry_run_refuses_a_tablespace_mapping_as_the_clone_does(trio):
    standby = others(trio, trio.primary())[0]
    for option in ("--dry-run", "--yes"):
        refused = standby.replctl("standby", "clone", "--tablespace-mapping", "/no/such=/place", option, check=False)
        assert refused.code != 0 and "/no/such" in refused.err, refused
    standby.replctl("standby", "clone", "--dry-run")


def test_tablespaces_have_a_place_of_their_own(new_lab):
    needs_product()
    lab = new_lab("spaces")
    for number in (1, 2):
        lab.add(f"n{number}", number)
    first, second = lab["n1"], lab["n2"]
    places = [os.path.join(host.dir, "space") for host in (first, second)]
    first.run("mkdir", places[0])
    lab.each(lambda host: host.initdb(), [first, second])
    first.start_server()
    first.sql(f"create tablespace extra location '{places[0]}'")
    first.sql("create table far tablespace extra as select generate_series(1, 1000) n")
    for host in (first, second):
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    token = first.replctl("cluster", "token").out.strip()
    words = ["node", "join", first.peer, "--token", token, "--replace"]
    # All hosts of the lab share the disk: where the source has it somebody's files are.
    refused = second.replctl(*words, check=False, limit=120)
    assert refused.code == 2 and "--tablespace-mapping" in refused.err, refused
    second.replctl("node", "join", first.peer, "--replace", "--tablespace-mapping", f"{places[0]}={places[1]}", limit=120)
    lab.wait_healthy(60)
    assert second.value("select count(*) from far") == 1000
    second.replctl("standby", "clone", "--yes", limit=120)
    lab.wait_healthy(60)
    assert second.value("select pg_tablespace_location(oid) from pg_tablespace where spcname = 'extra'") == places[1]
    assert "repld-old-1.DS_Store" in os.listdir(places[1]) and first.value("select count(*) from far") == 1000


def test_a_folder_that_postgres_may_not_read(new_lab):
    """The folder that mkfs leaves in a mount point: neither pg_basebackup nor pg_rewind gets past it."""
    needs_product()
    if sandbox.mode() != "root":
        pytest.skip("only root makes such a folder")
    lab = new_lab("closed").build(data=1, witness=False, settings_=SETTINGS)
    first, second = lab["n1"], lab.add("n2", 2)
    closed = os.path.join(first.data, "lost+found")
    os.mkdir(closed, 0o700)
    remedy = f"chown --reference={first.data} {closed}"
    findings = first.replctl("doctor", form="json", check=False).json["findings"]
    assert any(row["verdict"] == "problem" and remedy in row["hint"] for row in findings), findings
    lab.start_daemon(second)
    for dry_run in (["--dry-run"], []):
        refused = second.replctl("node", "join", first.peer, "--token", first.replctl("cluster", "token").out.strip(),
                                 *dry_run, check=False, limit=60)
        assert refused.code == 2 and remedy in refused.err, refused
    sandbox.give(closed)
    lab.join(second, first)
    lab.wait_healthy(60)


def test_a_host_that_waits_for_its_first_copy_raises_no_alarm(new_lab):
    needs_product()
    lab = new_lab("waits")
    host = lab.add("n1", 1)
    lab.start_daemon(host)
    holds_for(5, lambda: "cannot determine whether the local PostgreSQL server is writable" not in host.log_text(), "no warning, which a member gives after 3 s")


def test_a_wiped_primary_is_reported_as_empty_and_cloned(duo):
    old, new = roles(duo)
    postmaster = old.postmaster()
    old.run("sh", "-c", "rm -rf pgdata/*", check=False)
    processes.send(postmaster, signal.SIGKILL)
    wait_for(lambda: duo.primaries([new]), 30, "the standby is promoted")
    follow_clone_hint(new, old, f'{old.data}" is empty')


def test_removed_wal_is_recognised_less_than_a_segment_behind(duo):
    primary, standby = roles(duo)
    primary.sql("select pg_switch_wal()")
    end = primary.value("select pg_logical_emit_message(true, 'lab', repeat('x', 4000000))")
    wait_for(lambda: standby.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", (end,)), 30, "the standby has all")
    standby.stop_daemon()
    standby.stop_server(check=False)
    standby.power_off()
    needed = primary.switch_wal()

    def is_removed():
        primary.sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots where not active")
        primary.sql("checkpoint")
        return not primary.value("select count(*) from pg_ls_waldir() where name = %s", (needed,))
    wait_for(is_removed, 60, "its WAL is removed")
    duo.start_daemon(standby)
    follow_clone_hint(primary, standby, "WAL")


def test_the_only_standby_is_cloned_while_commits_wait_for_it(new_lab):
    lab = new_lab().build(data=2, settings_={**PATIENT, "strict": "on"})
    primary, standby = roles(lab)
    standby.stop_daemon()
    standby.stop_server()
    standby.run("sh", "-c", "rm -rf pgdata/*")
    lab.start_daemon(standby)
    hints.hint_of(primary, "start", standby.name, "standby clone")
    standby.replctl("standby", "clone", "--yes", limit=120)
    primary.sql("create table confirmed ()", deadline=30)
