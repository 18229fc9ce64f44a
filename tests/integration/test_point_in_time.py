"""`cluster restore`: a moment in the past beside the cluster, and in its place (docs/restore.md)."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import time

import pytest

import restorable
from hosts import lose_and_return
from restorable import back_up, has_data, mistake, note_of, side_query
from lab import sandbox
from lab.lab import holds_for, wait_for

archived = restorable.archived


def test_a_dropped_table_is_fetched_beside_a_busy_cluster(archived):
    primary, standby = archived["n1"], archived["n2"]
    with archived.writers() as record:
        wait_for(lambda: record.acknowledged("n1")[100:], 20, "writes")
        moment = mistake(primary)
        begun = time.monotonic_ns()
        plan = standby.replctl("cluster", "restore", "--inspect", "--to", moment, "--dry-run", form="json").json
        assert plan["backup"].endswith("/first") and plan["free_bytes"] > 0 and note_of(standby) is None, plan
        shown = standby.replctl("cluster", "restore", "--inspect", "--to", moment, limit=120, form="json").json
        assert shown["ready"], shown
        assert side_query(standby, shown, "select count(*) from precious").out == "500\n"
        assert side_query(standby, shown, "select count(*) from later").out == "0\n"

        # It is nobody's standby, nobody's primary, and reached by its socket alone.
        refused = side_query(standby, shown, "insert into later values (1)", check=False)
        assert refused.code != 0 and "read-only" in refused.err, refused
        assert side_query(standby, shown, "select count(*) from pg_stat_replication").out == "0\n"
        assert primary.sql("select application_name from pg_stat_replication where state <> 'startup'") == [("n2",)]
        assert not side_query(standby, shown, "show listen_addresses").out.strip()
        assert side_query(standby, shown, "show archive_mode").out == "off\n"
        nodes = archived.show(primary)["nodes"]
        assert [(node["name"], node["state"]) for node in nodes] == [("n1", "running"), ("n2", "running"), ("w", "running")]

        dump = standby.pg("pg_dump", "-d", shown["conninfo"], "-t", "precious").out
        path = os.path.join(archived.dir, "precious.sql")
        with open(path, "w", encoding="utf-8") as file:
            file.write(dump)
        sandbox.give(path)
        primary.pg("psql", "-XAtq", primary.local_dsn, "-v", "ON_ERROR_STOP=1", "-f", path)
        ended = time.monotonic_ns()
        standby.replctl("cluster", "restore", "--inspect", "--end")
    assert primary.value("select count(*) from precious") == 500 and primary.value("select count(*) from later") == 1000
    assert not os.path.exists(shown["directory"]) and note_of(standby) is None
    assert record.first("n1", after=begun) and record.first("n1", after=ended) and archived.primary() is primary
    assert not [name for name in os.listdir(standby.run_dir) if "7433" in name]


def test_an_archive_that_began_after_a_switchover_is_restored(archived):
    """It has no history file for the timeline of its backups."""
    primary = archived["n2"]
    primary.sql("alter system set archive_command = 'cd .'")
    primary.sql("select pg_reload_conf()")
    primary.replctl("standby", "switchover", "--force")
    archived.wait_healthy(60)
    wait_for(lambda: os.path.exists(f"{primary.data}/pg_wal/archive_status/00000002.history.done"), 30, "the history file is discarded")
    primary.sql("alter system reset archive_command")
    primary.sql("select pg_reload_conf()")
    back_up(archived, "second")
    primary.replctl("cluster", "restore", "--to", mistake(primary), "--yes", limit=180)
    archived.wait_healthy(90)
    has_data(archived, restored=True)


def test_what_cannot_be_restored_is_told(archived):
    primary = archived["n1"]
    for to, code, words in (("2020-01-01 00:00Z", 2, "no backup is old enough to reach 2020-01-01 00:00:00+00"),
                            ("2099-01-01 00:00Z", 1, "is in the future"), ("2026-02-30 14:05", 1, "That date does not exist"),
                            ("nobody made this", 2, "from this backup")):
        refused = primary.replctl("cluster", "restore", "--inspect", "--to", to, check=False, limit=90)
        assert refused.code == code and words in refused.err, refused
    assert note_of(primary) is None and not os.path.exists(primary.data + ".repld-restore")


def test_a_named_point_before_the_newest_backup(archived):
    """The newest backup is tried first, then the one before it."""
    primary = archived["n1"]
    primary.sql("create table precious as select 1 as n")
    primary.sql("select pg_create_restore_point('before release')")
    primary.sql("drop table precious")
    back_up(archived, "second")
    shown = primary.replctl("cluster", "restore", "--inspect", "--to", "before release", limit=180, form="json").json
    assert shown["backup"].endswith("/first") and side_query(primary, shown, "select n from precious").out == "1\n"
    primary.replctl("cluster", "restore", "--inspect", "--end")


def test_the_restored_history_outlives_three_failovers(archived):
    primary, standby = archived["n1"], archived["n2"]
    moment = mistake(primary)
    wait_for(lambda: standby.value("select count(*) from later") == 1000, 20, "the standby has later data")
    done = standby.replctl("cluster", "restore", "--to", moment, "--yes", limit=240, form="json").json
    assert archived.primary() is primary and primary.value("select count(*) from precious") == 500
    assert os.path.exists(done["old_data"])
    archived.wait_healthy(90)
    for _ in range(3):
        now = lose_and_return(archived, archived.primary())
        assert now.value("select count(*) from precious") == 500 and now.value("select count(*) from later") == 0
        now.sql("insert into later select max(n) from precious")
        now.sql("truncate later")
    wait_for(lambda: note_of(primary) is None, 30, "nothing of the restore is left")
    assert not os.path.exists(primary.data + ".repld-restore")


def begin(host, moment):
    """The command alone, to be killed."""
    words = host.words([host.binary("replctl"), "--config", host.config, "cluster", "restore", "--to", moment, "--yes"])
    return subprocess.Popen(words, cwd=host.dir, env=host.environment(), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                            stderr=subprocess.DEVNULL)


def at_step(host, moment):
    """`exchanged`: the old data are aside; the others are steps of the note."""
    if moment == "exchanged":
        return os.path.exists(host.data + ".repld-old-1")
    return (note_of(host) or {}).get("step") == moment


def test_it_goes_on_without_its_command(archived):
    primary, standby = archived["n1"], archived["n2"]
    moment = mistake(primary)
    with begin(standby, moment) as command:
        wait_for(lambda: note_of(primary), 60, "the restore has begun")
        command.kill()
    wait_for(lambda: at_step(primary, "following") or note_of(primary) is None, 120, "the restored data serve")
    archived.wait_healthy(90)
    assert archived.primary() is primary
    has_data(archived, restored=True)


def test_a_restore_is_shown_and_aborted_from_any_node(archived):
    primary, standby = archived["n1"], archived["n2"]
    moment = mistake(primary)

    def operation():
        return standby.replctl("cluster", "status", "--operation", form="json").json["operation"] or {}

    # Holds the restore in its step "checkpoint", with the cluster paused.
    checkpointer = primary.value("select pid from pg_stat_activity where backend_type = 'checkpointer'")
    os.kill(checkpointer, signal.SIGSTOP)
    with begin(primary, moment) as command, concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            wait_for(lambda: operation().get("step") == "checkpoint", 120, "the restore waits for the checkpoint")
            assert [operation()[key] for key in ("kind", "node", "phase", "abortable")] == ["restore", "n1", "replacing", True]
            aborted = pool.submit(standby.replctl, "cluster", "abort", limit=90)
            wait_for(lambda: operation()["abort_requested"], 30, "the abort has arrived")
        finally:
            os.kill(checkpointer, signal.SIGCONT)
        assert "undid the restore" in aborted.result().out
        assert command.wait(30) != 0
    assert operation() == {} and note_of(primary) is None
    assert archived.wait_healthy(60) is primary and archived.show(primary)["paused"] is False
    has_data(archived, restored=False)


@contextlib.contextmanager
def begin_held(host, moment):
    """Like begin(), but the restored server cannot finish its start within the block: a file that it reads is a FIFO."""
    name = "replorigin_checkpoint"
    checkpointer = host.value("select pid from pg_stat_activity where backend_type = 'checkpointer'")
    os.kill(checkpointer, signal.SIGSTOP)
    with begin(host, moment) as command:
        try:
            wait_for(lambda: at_step(host, "replacing"), 120, "the staging server is stopped")
            path = pathlib.Path(note_of(host)["place"], "data", "pg_logical", name)
            content = path.read_bytes()
            path.rename(f"{path}.saved")
            host.run("mkfifo", str(path))
            pipe = os.open(path, os.O_RDWR)
            directory = os.open(path.parent, os.O_RDONLY)   # stays valid when the data is moved
        finally:
            os.kill(checkpointer, signal.SIGCONT)
        try:
            yield command
        finally:
            os.replace(f"{name}.saved", name, src_dir_fd=directory, dst_dir_fd=directory)
            os.write(pipe, content)   # for a server that outlived its daemon
            os.close(pipe)
            os.close(directory)


@pytest.mark.parametrize("dies, moment", [
    ("daemon", "serving"), ("host", "exchanged"),
    ("daemon", "replacing"), ("host", "serving"),
    ("host that starts its server", "exchanged"),
    ("host that starts its server", "serving")])
def test_death_in_the_middle(archived, dies, moment):
    """Before the restored data are to serve the old ones do so again, from then on the restored ones."""
    primary = archived["n1"]
    with begin_held(primary, mistake(primary)) as command:
        wait_for(lambda: at_step(primary, moment), 120, f"the restore is at \"{moment}\"")
        if dies == "daemon":
            primary.stop_daemon(signal.SIGKILL)
        else:
            primary.power_off()
        command.wait(30)
    left = note_of(primary)["step"]
    if dies == "host that starts its server" and os.path.exists(primary.data):
        primary.start_server()
        # Nobody writes into data that are taken away again.
        assert left != "replacing" or not at_step(primary, "exchanged") or primary.value("select pg_is_in_recovery()")
    archived.start_daemon(primary)
    archived.wait_healthy(120)
    assert archived.primary() is primary
    has_data(archived, restored=left != "replacing")
    # The majority may have agreed on the pause after its restore was taken back.
    wait_for(lambda: archived.show(primary)["paused"] is False, 10, "no pause is left")
    wait_for(lambda: note_of(primary) is None, 60, "nothing of the restore is left")


def test_a_pause_that_is_agreed_on_late(archived):
    """A majority is away for longer than the restore's pause is waited for, and back within the lease: the pause, which
    waits behind another change, does not outlast its restore."""
    primary = archived["n1"]
    primary.replctl("cluster", "settings", "lease_duration", "60s")
    with begin(primary, mistake(primary)) as command:
        wait_for(lambda: (note_of(primary) or {}).get("ready") is False, 60, "the restore has begun")
        archived.network.cut(primary.name, "drop")
        changed = primary.replctl("cluster", "settings", "max_lag", "99MB", check=False)
        assert changed.code != 0, changed
        wait_for(lambda: at_step(primary, "replacing"), 30, "it pauses the cluster")
        time.sleep(11)   # a change of the register is waited for 10 s
        archived.network.heal()
        command.wait(90)
    archived.wait_healthy(60)
    assert archived.show(primary)["paused"] is False
    assert archived.primary() is primary


def test_another_node_is_promoted_in_the_middle(archived):
    """The old primary's disk still says that the cluster is paused for it. Nothing changes places there any more."""
    primary, standby = archived["n1"], archived["n2"]
    moment = mistake(primary)
    wait_for(lambda: standby.value("select count(*) from later") == 1000, 20, "the standby has later data")
    with begin_held(primary, moment) as command:
        wait_for(lambda: at_step(primary, "exchanged"), 120, "the old data are aside")
        primary.power_off()
        command.wait(30)
    assert archived.show(standby)["paused"]
    holds_for(4, lambda: not archived.primaries([standby]), "the standby is not elected in two leases")
    standby.replctl("cluster", "resume", "--force", "--yes")
    archived.wait_healthy(60, members=[standby, archived["w"]])
    has_data(archived, restored=False)
    archived.start_daemon(primary)
    wait_for(lambda: "Another node was promoted during the restore" in primary.log_text(), 60, "it is told")
    assert os.path.exists(primary.data + ".repld-old-1/global/pg_control")
    assert archived.primary() is standby
    primary.replctl("cluster", "restore", "--inspect", "--end")
    assert note_of(primary) is None and os.path.exists(primary.data + ".repld-old-1/global/pg_control")


def test_a_standby_that_only_a_person_may_clone(archived):
    primary, standby = archived["n1"], archived["n2"]
    moment = mistake(primary)
    wait_for(lambda: standby.value("select count(*) from later") == 1000, 20, "the standby has later data")

    def planned():
        return primary.replctl("cluster", "restore", "--to", moment, "--dry-run", limit=60, form="json").json

    def outcomes():
        return planned()["standbys"]

    assert outcomes() == [{"node": "n2", "outcome": "cloned"}]
    primary.sql("select pg_create_physical_replication_slot('barman')")
    wait_for(lambda: any('other tools: "barman"' in step for step in planned()["steps"]), 20, "the plan names a slot that is lost")
    primary.replctl("cluster", "settings", "rejoin", "follow")
    assert outcomes() == [{"node": "n2", "outcome": "left to a person"}]
    done = primary.replctl("cluster", "restore", "--to", moment, "--yes", limit=240, form="json").json
    assert "standby clone" in done["steps"][0], done
    wait_for(lambda: note_of(primary) is None, 60, "nothing of the restore is left")
    wait_for(lambda: "must be re-cloned" in standby.replctl("node", "rejoin", "--dry-run", check=False).err, 30,
             "it says what it needs")
    assert standby.value("select count(*) from later") == 1000
    standby.replctl("standby", "clone", "--yes", limit=120)
    archived.wait_healthy(60)
    assert standby.value("select count(*) from later") == 0


def test_the_host_dies_before_the_cluster_is_touched(archived):
    """Another node is elected. The restored files can be removed, and a note that cannot be read hides nothing."""
    primary, standby = archived["n1"], archived["n2"]
    with begin(primary, mistake(primary)) as command:
        wait_for(lambda: (note_of(primary) or {}).get("ready") is False, 60, "the restore has begun")
        primary.power_off()
        command.wait(30)
    archived.wait_healthy(60, members=[standby, archived["w"]])
    archived.start_daemon(primary)
    archived.wait_healthy(90)
    assert archived.primary() is standby
    has_data(archived, restored=False)
    primary.replctl("cluster", "restore", "--inspect", "--end")
    assert note_of(primary) is None and not os.path.exists(primary.data + ".repld-restore")

    with open(os.path.join(primary.dir, "state", "restored.json"), "w", encoding="utf-8") as file:
        file.write("{")
    sandbox.give(file.name)
    told = len(primary.log_text())
    primary.stop_daemon()
    archived.start_daemon(primary)
    wait_for(lambda: "could not check for an interrupted restore" in primary.log_text()[told:], 30, "it is told")
    assert "could not complete an interrupted restore" not in primary.log_text()[told:]
    os.unlink(file.name)


def corrected(primary):
    """A person has corrected the restored data on the server beside the cluster. Returns the moment and that server."""
    moment = mistake(primary)
    shown = primary.replctl("cluster", "restore", "--inspect", "--to", moment, limit=120, form="json").json
    side_query(primary, shown, "begin read write; update precious set n = -n; commit")
    return moment, shown


def is_corrected(primary, shown):
    return side_query(primary, shown, "select max(n) from precious").out == "-1\n"


def test_corrected_data_outlive_a_refusal(archived):
    primary = archived["n1"]
    moment, shown = corrected(primary)
    for to, words in ((moment, "including all changes made there"), ("another point", 'already exists on "n1"')):
        plan = primary.replctl("cluster", "restore", "--to", to, "--dry-run", limit=60, form="json").json
        assert words in plan["steps"][0], plan
    wait_for(lambda: side_query(primary, shown, "show wal_keep_size").out == "1TB\n", 10, "it keeps what people write")
    first = side_query(primary, shown, "select pg_walfile_name(pg_current_wal_lsn())").out.strip()
    side_query(primary, shown, "select pg_switch_wal()")
    side_query(primary, shown, "checkpoint")
    primary.run("rm", os.path.join(shown["directory"], "data", "pg_wal", first))
    refused = primary.replctl("cluster", "restore", "--to", moment, "--yes", check=False, limit=120)
    assert refused.code != 0 and "first WAL segments of the restored timeline have been removed" in refused.err, refused
    assert archived.show(primary)["paused"] is False
    has_data(archived, restored=False)
    wait_for(lambda: is_corrected(primary, shown), 30, "the corrected data are shown again")
    primary.replctl("cluster", "restore", "--inspect", "--end")


def test_restored_data_outlives_an_archive_that_falls_behind(archived):
    primary = archived["n1"]
    primary.replctl("cluster", "settings", "strict", "on")
    moment = mistake(primary)
    copy = primary.value("show archive_command")
    primary.sql("alter system set archive_command = %s", [f"! grep -qs replacing {primary.dir}/state/restored.json && {copy}"])
    primary.sql("select pg_reload_conf()")
    failed = primary.replctl("cluster", "restore", "--to", moment, "--yes", check=False, limit=240)
    assert failed.code == 5 and note_of(primary), failed
    has_data(archived, restored=False)
    primary.sql("alter system reset archive_command")
    primary.sql("select pg_reload_conf()")
    wait_for(lambda: primary.replctl("cluster", "restore", "--inspect", form="json").json["ready"], 30, "it is served again")
    done = primary.replctl("cluster", "restore", "--to", moment, "--yes", limit=240, form="json").json
    assert "strict off" in str(done["steps"]), done
    has_data(archived, restored=True)


def test_a_note_that_came_late_does_not_touch_a_pause_of_the_owner(archived):
    """A slow disk has taken the note of a restore that was refused before it began."""
    primary = archived["n1"]
    moment, shown = corrected(primary)
    primary.replctl("cluster", "pause", "--reason", "a new disk")
    primary.replctl("node", "service", "--action", "stop")
    primary.stop_daemon()
    note = {**note_of(primary), "step": "replacing", "inspected": True, "pause": f"restore to {moment}",
            "old_data": primary.data + ".repld-old-1"}
    with open(os.path.join(primary.dir, "state", "restored.json"), "w", encoding="utf-8") as file:
        json.dump(note, file)
    sandbox.give(file.name)
    archived.start_daemon(primary)
    wait_for(lambda: "an interrupted restore is waiting" in primary.log_text(), 60, "it is told")
    assert archived.show(primary)["paused"] and not os.path.exists(os.path.join(primary.data, "postmaster.pid"))
    assert os.path.exists(os.path.join(shown["directory"], "data", "global", "pg_control"))
    primary.replctl("node", "service", "--action", "start")
    primary.replctl("cluster", "resume")
    archived.wait_healthy(60)
    primary.replctl("cluster", "restore", "--finish", limit=90)
    assert note_of(primary)["step"] == "beside"
    wait_for(lambda: is_corrected(primary, shown), 30, "the corrected data are shown again")
    primary.replctl("cluster", "restore", "--inspect", "--end")


@pytest.mark.parametrize("fault", ["discards", "fails", "no_primary"])
def test_latest_has_the_last_commit_or_has_to_be_told(archived, fault):
    primary, standby = archived.data_hosts()
    restorable.archive_everything(primary)
    if fault != "no_primary":
        primary.sql("alter system set archive_command = %s", ["true" if fault == "discards" else "false"])
        primary.sql("select pg_reload_conf()")
    primary.sql("create table orders ()")
    if fault == "no_primary":
        archived["w"].power_off()
        primary.power_off()
        wait_for(lambda: archived.glance(standby)["leader"] is None, 30, "the lease is over")
    words = ["cluster", "restore", "--inspect", "--to", "latest"]
    refused = standby.replctl(*words, limit=240, check=False)
    assert refused.code == 2 and "--accept-incomplete" in refused.err and note_of(standby) is None, refused
    assert standby.replctl(*words, "--accept-incomplete", limit=240, form="json").json["ready"] and note_of(standby)["incomplete"]
    standby.replctl("cluster", "restore", "--inspect", "--end")
