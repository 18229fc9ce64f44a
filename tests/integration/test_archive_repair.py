"""WAL that an archiver has reported is in the archive: repld checks that, and archives what a member still has."""
import json
import os
import pathlib

import pytest

from archived import Archive, recorded_damage, switch_over
from conftest import needs_postgres
from hosts import copy_whole, events
from lab.lab import holds_for, wait_for
from test_archive_gaps import (await_verdict, back_up_and_expire, backlog, build, damage_standbys_copies, hook, lose_primary,
                               restores_everything, verdict, warnings)


def configure(host, name, value):
    """None: back to the value in postgresql.conf."""
    host.sql(f"alter system reset {name}" if value is None else f"alter system set {name} = $${value}$$")
    host.sql("select pg_reload_conf()")


def exit_code(host):
    return host.replctl("cluster", "show", check=False).code


def add_unchecked_rows(lab, count):
    """Returns their segments, once the archiver has reported them."""
    names = [Archive(lab).add_row(wait=False)[1] for _ in range(count)]
    done = "select count(*) from pg_ls_archive_statusdir() where name = %s"
    wait_for(lambda: lab.primary().value(done, [names[-1] + ".done"]), 30, "they are reported as archived")
    return names


def promote_a_standby_that_stores_nothing(lab):
    new = lab["n2"]
    configure(new, "archive_command", "/bin/true")
    new.replctl("standby", "switchover", "--force", limit=90)
    lab.wait_healthy(60)
    add_unchecked_rows(lab, 2)
    await_verdict(new, "no")
    return new


@pytest.mark.parametrize("way_out, server", [("correct", {}), ("correct", {"restore_command": "''"}), ("switch back", {})],
                         ids=["correct", "correct-without-restore_command", "switch-back"])
def test_wal_that_went_to_a_placeholder_is_archived_afterwards(new_lab, way_out, server):
    lab = build(new_lab(), **server)
    primary = promote_a_standby_that_stores_nothing(lab)
    for _ in range(2):
        primary.sql("checkpoint", deadline=30)
    if way_out == "switch back":
        switch_over(lab, lab["n1"])
        primary = lab["n1"]
    configure(lab["n2"], "archive_command", None)
    wait_for(lambda: exit_code(primary) == 0 and not verdict(primary)["file"], 90, "the gap is closed")
    assert events(primary, "archived") and restores_everything(primary)
    assert all(each.get("repaired") for each in recorded_damage(primary))


def test_segments_from_the_moment_of_the_correction_need_no_restore_command(new_lab):
    """The daemon does not see which command has taken which. The new one refuses duplicates."""
    lab = build(new_lab(), restore_command="''")
    primary, path = promote_a_standby_that_stores_nothing(lab), Archive(lab).path
    primary.replctl("cluster", "pause")
    primary.stop_daemon()
    add_unchecked_rows(lab, 1)
    configure(primary, "archive_command", f"test ! -f {path}/%f && {copy_whole(path)}")
    add_unchecked_rows(lab, 1)
    lab.start_daemon(primary)
    wait_for(lambda: primary.replctl("cluster", "resume", check=False).code == 0, 30, "the pause has ended")
    wait_for(lambda: exit_code(primary) == 0 and not verdict(primary)["file"], 90, "the gap is closed")
    assert restores_everything(primary)


def test_wal_that_no_member_has_stays_a_gap_after_the_correction(new_lab):
    lab = build(new_lab(), restore_command="''")
    primary = promote_a_standby_that_stores_nothing(lab)
    lost = add_unchecked_rows(lab, 2)[0]
    record = pathlib.Path(primary.dir, "state", "archive.json")
    wait_for(lambda: json.loads(record.read_bytes())["ledger"]["dropped"][-1]["end"] > int(lost[-8:], 16), 30, "it is listed")
    lab.wait_replicated(primary)
    for host in lab.data_hosts():
        host.sql("checkpoint", deadline=30)
        pathlib.Path(host.data, "pg_wal", lost).unlink(missing_ok=True)
    configure(primary, "archive_command", None)
    wait_for(lambda: verdict(primary)["file"] == lost and verdict(primary)["answer"] == "no", 60, "the gap is named")
    assert not restores_everything(primary)
    switch_over(lab, lab["n1"])
    primary = lab["n1"]
    holds_for(10, lambda: exit_code(primary) == 25, "the gap stays")
    primary.replctl("cluster", "settings", "gap_acknowledged", "3")
    wait_for(lambda: exit_code(primary) == 0, 30, "it is acknowledged")


def test_an_archive_can_be_given_up(new_lab):
    lab = build(new_lab())
    configure(lab["n1"], "archive_command", "/bin/true")
    promote_a_standby_that_stores_nothing(lab)
    switch_over(lab, lab["n1"])
    lab["n1"].replctl("cluster", "settings", "gap_acknowledged", "3")
    wait_for(lambda: exit_code(lab["n1"]) == 0, 30, "it is acknowledged")
    add_unchecked_rows(lab, 2)
    holds_for(8, lambda: exit_code(lab["n1"]) == 0, "no new gap is reported")


def test_a_script_that_stores_nothing_is_found_and_its_wal_archived(new_lab):
    """It is corrected in place, and no client writes afterwards."""
    lab = build(new_lab(), data=1)
    primary = lab["n1"]
    hook(primary, "exit 0")
    first = add_unchecked_rows(lab, 2)[0]
    assert await_verdict(primary, "no", 200)["file"] == first
    assert exit_code(primary) == 25
    hook(primary, "")
    await_verdict(primary, "yes", 200)
    assert exit_code(primary) == 0 and restores_everything(primary)


def test_a_segment_that_repld_adds_before_a_new_archive_causes_no_gap(new_lab):
    """The new archive begins after two segments that it lacks, and only the first is still in pg_wal."""
    lab = build(new_lab(), data=1)
    primary, archive = lab["n1"], pathlib.Path(Archive(lab).path)
    hook(primary, "exit 0")
    kept, gone = add_unchecked_rows(lab, 2)
    await_verdict(primary, "no", 200)
    for file in [*archive.iterdir(), pathlib.Path(primary.data, "pg_wal", gone)]:
        file.unlink()
    hook(primary, "")
    add_unchecked_rows(lab, 2)
    wait_for((archive / kept).exists, 90, "repld has archived the first")
    wait_for(lambda: exit_code(primary) == 0 and not verdict(primary)["file"], 90, "no gap is reported")


@needs_postgres(14)
def test_a_restore_command_that_stops_working_is_a_finding(new_lab):
    primary = build(new_lab(), data=1)["n1"]
    configure(primary, "restore_command", "cp /none/%f %p")

    def found():
        findings = primary.replctl("doctor", form="json", check=False).json["findings"]
        return [each for each in findings if each["check"] == "archive contents" and each.get("hint")]
    wait_for(found, 60, "doctor reports it")
    configure(primary, "restore_command", None)
    await_verdict(primary, "yes")
    assert not found() and not recorded_damage(primary)


def test_a_segment_that_only_another_standby_has_is_archived(new_lab):
    lab = build(new_lab(), data=3)
    lost = backlog(lab, 3)[1]
    intact = {}
    lab.wait_replicated(lab["n1"])
    for host in lab.data_hosts()[1:]:
        intact[host] = pathlib.Path(host.data, "pg_wal", lost).read_bytes()
    damage_standbys_copies(lab, lost)
    new = lose_primary(lab)
    assert await_verdict(new, "no")["file"] == lost
    other, = (host for host in intact if host is not new)
    pathlib.Path(other.data, "pg_wal", lost).write_bytes(intact[other])
    await_verdict(new, "yes", 90)
    assert restores_everything(new)


def test_commands_run_as_postgresql_runs_them(new_lab):
    """As with WAL-G's daemon, %p counts from the data directory. Only the server's environment names the archive."""
    lab = build(new_lab())
    for host in lab.data_hosts():
        host.sql('alter system set restore_command = $$cp "$WAL_STORE/%f" "$PWD/%p"$$')
    standby = lab["n2"]
    standby.stop_daemon()
    standby.stop_server()
    standby.run("env", f"WAL_STORE={Archive(lab).path}", os.path.join(lab.bin_dir, "pg_ctl"), "start", "-D", standby.data, "-w",
                "-l", os.devnull)
    lab.start_daemon(standby)
    lab.wait_healthy(60)
    backlog(lab, 3)
    new = lose_primary(lab)
    await_verdict(new, "yes")
    assert restores_everything(new)


@pytest.mark.parametrize("keeps_older_backup", [False, True])
def test_wal_that_expires_before_it_is_verified_is_no_gap(new_lab, keeps_older_backup):
    lab = build(new_lab())
    spared = [Archive(lab).add_row(wait=False)[1] for _ in range(3)][:keeps_older_backup]
    record = pathlib.Path(lab["n2"].dir, "state", "archive.json")
    last = add_unchecked_rows(lab, 1)[0]
    wait_for(lambda: last in record.read_text(encoding="utf-8"), 30, "the standby knows the last archived segment")
    configure(lab["n2"], "restore_command", "exit 1")
    switch_over(lab, lab["n2"])
    primary = lab["n2"]
    add_unchecked_rows(lab, 1)
    back_up_and_expire(primary, spared)
    configure(primary, "restore_command", None)
    # Beside an older backup's segments it looks like a gap, and is filled once it has had 90 s to appear.
    await_verdict(primary, "yes", 200 if keeps_older_backup else 60)
    assert not recorded_damage(primary) and not warnings(primary) and restores_everything(primary)
