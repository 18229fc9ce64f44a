"""The same archive kept by pgBackRest and by Barman."""
import os
import shutil

import pytest

import archived
from archived import (fail_a_promotion, history_is_archived, promote_by_hand, recorded_damage, standby_of,
                      start_restored, switch_over, timeline_of)
from conftest import PATIENT
from hosts import copy_whole, folder, lose_and_return
from lab.lab import wait_for
from lab.versions import fetched

trio_shelf = archived.trio_shelf


def archive_by(lab, store, fetch):
    """The archive_command and the restore_command of each host."""
    for host in lab.data_hosts():
        for setting, command in (("archive_command", store(host)), ("restore_command", fetch(host))):
            host.sql(f"alter system set {setting} = $${command}$$")
        host.sql("select pg_reload_conf()")


def archived_by_tool(lab):
    """A row, and the statistics say that its segment is archived."""
    primary = lab.primary()
    row = primary.value("insert into kept select coalesce(max(n), 0) + 1 from kept returning n")
    segment = primary.switch_wal()
    # The last thing archived may be a history file.
    waiting = "select count(*) from pg_ls_archive_statusdir() where name = %s"
    wait_for(lambda: primary.value(waiting, [segment + ".ready"]) == 0, 60,
             f"{segment} is archived")
    return row


def last_after_all(lab):
    """The last row that is archived after a switchover, a lost host, a promotion by hand and one that fails."""
    archived_by_tool(lab)
    switch_over(lab, standby_of(lab))
    archived_by_tool(lab)
    lose_and_return(lab, lab.primary())
    archived_by_tool(lab)
    promote_by_hand(lab)
    archived_by_tool(lab)
    fail_a_promotion(lab)
    history_is_archived(lab)
    return archived_by_tool(lab)


def pgbackrests():
    """That of this machine, then the newer one that came with other versions of PostgreSQL."""
    found = [shutil.which("pgbackrest", path=place) for place in (None, *fetched().values())]
    return [program for program in found if program]


def set_up_pgbackrest(lab, options=""):
    """Takes a backup too. Returns a function that gives a host's command."""
    repository = folder(lab, "pgbackrest")

    def tool(host):
        path = os.path.join(host.dir, "pgbackrest.conf")
        with open(path, "w", encoding="utf-8") as file:
            file.write(f"[global]\nrepo1-path={repository}\nlog-level-file=off\nlock-path={host.dir}/lock\nstart-fast=y\n"
                       f"spool-path={host.dir}/spool\n{options}"
                       f"[main]\npg1-path={host.data}\npg1-socket-path={host.run_dir}\npg1-port={host.port}\n"
                       "pg1-user=postgres\n")
        return [program, f"--config={path}", "--stanza=main"]

    primary = lab.primary()
    for program in pgbackrests():
        made = primary.run(*tool(primary), "stanza-create", check=False)
        if "VersionNotSupportedError" not in made.err + made.out:
            break
    else:
        pytest.skip("no pgBackRest that knows this version of PostgreSQL is installed")
    assert made.code == 0, made
    commands = {host: tool(host) for host in lab.data_hosts()}
    archive_by(lab, lambda host: " ".join([*commands[host], "archive-push", "%p"]),
               lambda host: " ".join([*commands[host], "archive-get", "%f", "%p"]))
    primary.run(*commands[primary], "--type=full", "backup", limit=180)
    return commands.get


@pytest.mark.parametrize("asynchronous", ["n", "y"])
def test_a_quiet_cluster_records_no_damage_in_ten_changes_of_primary(new_lab, asynchronous):
    """Some follow each other before the archive is verified, and a backup expires the older WAL on the way."""
    lab = new_lab()
    lab.build(data=2, settings_=PATIENT, options={"initdb": ["--wal-segsize=1"], "postgres": {"archive_mode": "on"}})
    lab["n1"].sql("create table kept (n int)")
    tool = set_up_pgbackrest(lab, f"repo1-retention-full=1\ncompress-type=lz4\narchive-async={asynchronous}\n")

    def is_sound():
        primary = lab.primary()
        answer = primary.replctl("node", "status", form="json", check=False).json["server"]["archive_path"]["answer"]
        return answer == "yes" and primary.replctl("cluster", "show", check=False).code == 0

    changes = ("switchover", "lost host", "crash", "switchover", "switchover", "lost host", "lost host", "switchover", "crash",
               "switchover")
    for number, change in enumerate(changes):
        old = lab.primary()
        old.sql("insert into kept values (%s)", [number + 1])
        if change == "switchover":
            switch_over(lab, standby_of(lab))
        elif change == "lost host":
            lose_and_return(lab, old)
        else:
            timeline = timeline_of(old)
            old.kill_postmaster()
            wait_for(lambda timeline=timeline: timeline_of(lab.primary()) > timeline, 60, "a promotion")
        primary = lab.wait_healthy(90)
        if number == 4:
            primary.run(*tool(primary), "--type=full", "backup", limit=180)
        if number % 3 == 2:
            wait_for(is_sound, 120, "the archive is verified")
    last = archived_by_tool(lab)
    wait_for(is_sound, 120, "the archive is verified")
    for host in lab.hosts.values():
        assert recorded_damage(host) == []
        assert host.replctl("cluster", "show", check=False).code == 0
    target = folder(lab, "restored")
    primary.run(*tool(primary), f"--pg1-path={target}", "restore", limit=180)
    assert start_restored(primary, target) == list(range(1, last + 1))


def test_pgbackrest(trio):
    tool, primary = set_up_pgbackrest(trio), trio.primary()
    last = last_after_all(trio)

    target = folder(trio, "restored")
    primary.run(*tool(primary), f"--pg1-path={target}", "restore", limit=180)
    assert start_restored(primary, target) == list(range(1, last + 1))


def test_barman(trio):
    if shutil.which("barman") is None:
        pytest.skip("barman is not installed")
    home, primary = folder(trio, "barman"), trio.primary()
    incoming, config = os.path.join(home, "main", "incoming"), os.path.join(home, "barman.conf")

    def barman(*command):
        server = trio.primary()
        dsn = f"host={server.run_dir} port={server.port} user=postgres dbname=postgres"
        with open(config, "w", encoding="utf-8") as file:
            file.write(f"[barman]\nbarman_home = {home}\nbarman_user = {primary.run('id', '-un').out.strip()}\n"
                       f"log_file = {home}/log\n[main]\ndescription = main\nconninfo = {dsn}\nstreaming_conninfo = {dsn}\n"
                       f"backup_method = postgres\narchiver = on\npath_prefix = {trio.bin_dir}\n")
        return primary.run("barman", "-c", config, *command, limit=240, check=command[0] != "check").out

    barman("check", "main")
    # `barman get-wal` does the same, but a standby asks for many files, and each starts Python.
    archive_by(trio, lambda host: f"test ! -f {incoming}/%f && {copy_whole(incoming)}",
               lambda host: f"cp $(find {home}/main -name %f | head -n 1) %p")
    archived_by_tool(trio)
    barman("archive-wal", "main")
    print(barman("check", "main"))
    barman("backup", "--wait", "main")
    last = last_after_all(trio)
    barman("archive-wal", "main")

    target = folder(trio, "restored")
    print(barman("recover", "--target-tli", "latest", "main", "latest", target))
    assert start_restored(primary, target) == list(range(1, last + 1))
