"""`cluster restore` when the archive holds more than one history. The tests share a cluster that was restored once."""
import glob
import os
import re
import types

import pytest

import restorable
from compat import answers
from conftest import needs_product
from lab.lab import Lab, wait_for
from restorable import back_up, note_of, side_query

STEPS = "select string_agg(step, ' ' order by n) from steps"


def step(primary, name):
    """Commits a row, and returns a time after it."""
    primary.sql("insert into steps (step) values (%s)", [name])
    return primary.value("select clock_timestamp()::text")


def fill_segments(primary, count):
    for _ in range(count):
        primary.sql("select pg_logical_emit_message(false, 'filler', repeat('x', 100000))")
        restorable.archive_everything(primary)


def restore(lab, moment):
    primary = lab.primary()
    done = primary.replctl("cluster", "restore", "--to", moment, "--yes", limit=240, form="json").json
    assert answers.operation_problems("cluster restore --yes", done) == []
    lab.wait_healthy(120)
    wait_for(lambda: note_of(primary) is None, 60, "the standby is back")
    return done


def inspect(host, moment):
    """The steps that are there at that time, and the answer."""
    shown = host.replctl("cluster", "restore", "--inspect", "--to", moment, limit=240, form="json").json
    try:
        assert answers.operation_problems("cluster restore --inspect", shown) == []
        return side_query(host, shown, STEPS).out.strip(), shown
    finally:
        host.replctl("cluster", "restore", "--inspect", "--end")


@pytest.fixture(scope="module")
def story():
    """Steps a and b, a backup, c; a restore to a; step d."""
    needs_product()
    with Lab("timelines") as lab:
        primary = restorable.build(lab).primary()
        primary.sql("create table steps (n serial, step text)")
        at = {name: step(primary, name) for name in "ab"}
        # Backup times are whole seconds.
        wait_for(lambda: primary.value("select now() > %s::timestamptz + '1s'", [at["b"]]), 5, "the next second")
        fill_segments(primary, 4)
        back_up(lab, "abandoned")
        primary.sql("select pg_create_restore_point('after b')")
        step(primary, "c")
        restore(lab, at["a"])
        assert primary.value(STEPS) == "a"
        at["d"] = step(primary, "d")
        yield types.SimpleNamespace(lab=lab, primary=primary, standby=lab["n2"], at=at)


def test_a_time_in_the_replaced_history(story):
    plan = story.primary.replctl("cluster", "restore", "--to", story.at["b"], "--dry-run", form="json").json
    assert plan["target_timeline"] == 1 and answers.operation_problems("cluster restore --dry-run", plan) == []
    steps, shown = inspect(story.standby, story.at["b"])
    assert steps == "a b" and shown["reached_timeline"] == 1


def test_the_same_on_a_host_in_no_cluster(story):
    """It has no history files before it has followed the newest timeline once."""
    spare = story.lab.add("spare", 5, backup=story.primary.options["backup"])
    try:
        spare.initdb()
        story.lab.start_daemon(spare)
        assert inspect(spare, story.at["b"])[0] == "a b"
    finally:
        spare.close()
        del story.lab.hosts["spare"]


@pytest.mark.parametrize("outgrown", [False, True])
def test_a_backup_of_the_replaced_history_is_passed_over(story, outgrown):
    """Once the new timeline has a segment with the number of that backup's first, PostgreSQL seeks the checkpoint there."""
    fill_segments(story.primary, 6 if outgrown else 0)
    steps, shown = inspect(story.standby, story.at["d"])
    assert steps == "a d" and shown["backup"].endswith("/first")


@pytest.mark.parametrize("target, words", [
    (["--to", "9/FF000000", "--dry-run"], "--timeline 1"), (["--to", "after b"], "--timeline 1"),
    (["--to", "0/3000000", "--timeline", "99", "--dry-run"], "timeline 99 does not exist")])
def test_an_unreachable_target_is_refused(story, target, words):
    refused = story.primary.replctl("cluster", "restore", "--inspect", *target, check=False, limit=240)
    assert refused.code == 2 and words in refused.err, refused
    if "--dry-run" not in target:
        with open(re.search(r'The log is in "(.*?)"', refused.err)[1], encoding="utf-8") as log:
            assert "recovery ended before configured recovery target was reached" in log.read()


def test_a_backup_from_after_the_target_is_refused(story):
    """Nothing was committed during that backup, so PostgreSQL would stop after it and report success."""
    backup = os.path.join(story.lab.dir, "backups", "abandoned")
    refused = story.primary.replctl("cluster", "restore", "--inspect", "--to", story.at["a"], "--backup", backup,
                                    check=False, limit=240)
    assert refused.code == 2 and "too recent" in refused.err, refused


def test_data_without_the_replication_role_stays_beside_the_cluster(story):
    primary, started = story.primary, story.primary.postmaster()
    shown = primary.replctl("cluster", "restore", "--inspect", "--to", story.at["b"], limit=240, form="json").json
    side_query(primary, shown, "begin read write; alter role repld rename to other; commit")
    refused = primary.replctl("cluster", "restore", "--to", story.at["b"], "--yes", check=False, limit=240)
    primary.replctl("cluster", "restore", "--inspect", "--end")
    assert refused.code == 2 and 'role "repld" does not exist' in refused.err, refused
    assert primary.postmaster() == started


def test_a_second_restore_to_a_later_time(story):
    """The standby is on the branch that this restore replaces, and is cloned again."""
    done = restore(story.lab, story.at["b"])
    assert done["reached_timeline"] == 1 and done["last_commit"]
    assert story.primary.value(STEPS) == story.standby.value(STEPS) == "a b"
    # That branch is no ancestor of the present timeline.
    assert inspect(story.standby, story.at["d"])[0] == "a d"


def test_a_restore_that_recorded_no_takeover(story):
    """As one by hand or by an earlier release: only the recovery shows that the newest timeline was not current yet."""
    before = step(story.primary, "e")
    kept = story.primary.value(STEPS)
    later = step(story.primary, "f")
    restore(story.lab, before)
    for directory in (os.path.join(story.lab.dir, "archive"), os.path.join(story.primary.data, "pg_wal")):
        for path in glob.glob(os.path.join(directory, "*.history")):
            with open(path, "r+", encoding="utf-8") as file:
                text = re.sub("; replaced timeline .*", "", file.read())
                file.seek(0)
                file.write(text)
                file.truncate()
    assert inspect(story.primary, later)[0] == f"{kept} f"
    assert inspect(story.primary, step(story.primary, "g"))[0] == f"{kept} g"
