"""The verdict on the archive agrees with a restore, and a new primary fills what its predecessor left unarchived."""
import json
import os
import pathlib
import shutil
import signal

import pytest

from archived import Archive, start_restored, switch_over
from conftest import SETTINGS, needs_postgres
from hosts import folder
from lab.lab import holds_for, wait_for


def build(lab, data=2, **server):
    """An archive that overwrites. Each host first runs its own file `hook`, if it has one."""
    path = folder(lab, "archive")
    command = f"test ! -f ../hook || . ../hook; cp %p {path}/tmp$$ && mv {path}/tmp$$ {path}/%f && echo %f >> {path}.log"
    lab.build(data=data, settings_={**SETTINGS, "degrade_delay": "1s"}, options={"initdb": ["--wal-segsize=1"], "postgres": {
        "archive_mode": "on", "archive_command": f"'{command}'", "restore_command": f"'cp {path}/%f %p'",
        "min_wal_size": "2MB", **server}})
    primary = lab["n1"]
    primary.sql("create table kept (n int)")
    back_up(primary)
    if not server:
        await_verdict(primary, "yes")
    return lab


def back_up(primary):
    """Replaces the base backup. Returns the first segment that it needs."""
    backup = pathlib.Path(primary.lab.dir, "backup")
    shutil.rmtree(backup, ignore_errors=True)
    primary.pg("pg_basebackup", "-d", primary.local_dsn, "-D", str(backup), "-c", "fast")
    return (backup / "backup_label").read_text(encoding="utf-8").split("(file ")[1][:24]


def back_up_and_expire(primary, spared=()):
    first = back_up(primary)
    for file in pathlib.Path(Archive(primary.lab).path).glob("?" * 24):
        if file.name[8:] < first[8:] and file.name not in spared:
            file.unlink()


def hook(host, text):
    pathlib.Path(host.dir, "hook").write_text(text, encoding="utf-8")


def verdict(host):
    return host.replctl("node", "status", form="json", check=False).json["server"].get("archive_path", {})


def await_verdict(host, answer, limit=60):
    return wait_for(lambda: (found := verdict(host)).get("answer") == answer and found, limit, f"the verdict is {answer}")


def warnings(host):
    return [each for each in host.lab.show(host)["warnings"] if each["check"].startswith("archiv")]


def backlog(lab, count, how="exit 1"):
    hook(lab["n1"], how)
    return [Archive(lab).add_row(wait=False)[1] for _ in range(count)]


def lose_primary(lab):
    lab["n1"].sql("select pg_logical_emit_message(true, 'lab', '')")
    lab["n1"].power_off()
    return wait_for(lambda: lab.primaries(lab.data_hosts()[1:]), 60, "a new primary")[0]


def bring_back(lab):
    old = lab["n1"]
    hook(old, "")
    lab.start_daemon(old)
    lab.wait_healthy(90)
    wait_for(lambda: not old.sql("select name from pg_ls_archive_statusdir() where name ~ 'ready'"), 60, "nothing is left over")


def restores_everything(primary):
    archive, target = Archive(primary.lab), os.path.join(primary.lab.dir, "restored")
    last, segment = archive.add_row(wait=False)
    wait_for(lambda: os.path.exists(os.path.join(archive.path, segment)), 60, "the last row is archived")
    primary.run("sh", "-c", f"cp -a {primary.lab.dir}/backup {target} && touch {target}/recovery.signal")
    return start_restored(primary, target, f"restore_command = 'cp {archive.path}/%f %p'") == list(range(1, last + 1))


def archived_twice(lab):
    names = pathlib.Path(Archive(lab).path + ".log").read_text(encoding="utf-8").split()
    return {name for name in names if names.count(name) > 1}


def damage_standbys_copies(lab, name):
    end = lab["n1"].value("select pg_logical_emit_message(true, 'lab', '')::text")
    for host in lab.data_hosts()[1:]:
        wait_for(lambda host=host: host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [end]), 30, "it is replayed")
        with open(os.path.join(host.data, "pg_wal", name), "r+b") as file:
            file.seek(70)
            file.write(b"damage")


def test_the_new_primary_fills_the_gap_and_nothing_is_archived_twice(new_lab):
    lab = build(new_lab())
    backlog(lab, 5)
    new = lose_primary(lab)
    await_verdict(new, "yes")
    assert restores_everything(new)
    bring_back(lab)
    assert not archived_twice(lab) and not warnings(new)


def test_a_shutdown_by_the_guard_leaves_its_last_segment_to_the_new_primary(new_lab):
    """A primary without a lease archives nothing more: it cannot know whether a standby has that WAL."""
    lab = build(new_lab())
    old = lab["n1"]
    Archive(lab).add_row(wait=False)
    wait_for(lambda: not old.sql("select name from pg_ls_archive_statusdir() where name ~ 'ready'"), 60, "the archiver is idle")
    old.replctl("cluster", "settings", "demote_margin", "50%")
    old.sql("insert into kept values (2)")
    hook(old, "touch ../archived")
    old.stop_daemon()
    new = wait_for(lambda: lab.primaries(lab.data_hosts()[1:]), 60, "a new primary")[0]
    assert not os.path.exists(os.path.join(old.dir, "archived"))
    await_verdict(new, "yes")
    assert restores_everything(new)


@pytest.mark.parametrize("way_out", ["repair", "acknowledge"])
def test_a_gap_is_reported_across_restarts_and_promotions(new_lab, way_out):
    lab = build(new_lab(), data=3)
    lost = backlog(lab, 4)[1]
    damage_standbys_copies(lab, lost)
    new = lose_primary(lab)
    assert await_verdict(new, "no")["file"] == lost and not restores_everything(new)
    other = next(host for host in lab.data_hosts()[1:] if host is not new)
    other.replctl("standby", "switchover", "--force", limit=90)
    assert await_verdict(other, "no")["file"] == lost
    lab.each(lambda host: host.stop_daemon(), [new, other])
    lab.each(lab.start_daemon, [new, other])
    warning, = wait_for(lambda: [each for host in lab.primaries() for each in warnings(host)], 90, "the warning is back")
    assert lost in warning["text"] and not warning.get("advisory")
    if way_out == "repair":
        bring_back(lab)
    else:
        lab.primary().replctl(*warning["hint"].split('"')[1].split()[1:])
    await_verdict(lab.primary(), "yes")
    assert restores_everything(lab.primary()) == (way_out == "repair")


def forget_the_ledger(lab, hosts):
    """As for a server that repld adopts, or after an upgrade from 0.4. Returns the primary."""
    lab.each(lambda host: host.stop_daemon(), hosts)
    for host in hosts:
        os.unlink(os.path.join(host.dir, "state", "archive.json"))
    lab.each(lab.start_daemon, hosts)
    return lab.wait_healthy(90, members=[*hosts, lab["w"]])


def test_an_empty_ledger_finds_the_gap_of_an_earlier_failover_until_it_expires(new_lab):
    lab = build(new_lab(), data=3)
    lost = backlog(lab, 2)[-1]
    damage_standbys_copies(lab, lost)
    new = lose_primary(lab)
    await_verdict(new, "no")
    assert not restores_everything(new)
    other = next(host for host in lab.data_hosts()[1:] if host is not new)
    other.replctl("standby", "switchover", "--force", limit=90)
    other.sql("checkpoint", deadline=30)   # a crash recovery would need the damaged segment
    primary = forget_the_ledger(lab, [new, other])
    assert await_verdict(primary, "no")["file"] == lost and not restores_everything(primary)
    back_up_and_expire(primary)
    await_verdict(primary, "yes", 90)
    assert restores_everything(primary)


def test_an_empty_ledger_takes_expired_wal_for_no_gap(new_lab):
    """One old segment stays, as pgBackRest keeps those that make an older backup consistent."""
    lab = build(new_lab())
    spared = [Archive(lab).add_row(wait=False)[1] for _ in range(3)][:1]
    for target in ("n2", "n1"):
        switch_over(lab, lab[target])
    await_verdict(lab["n1"], "yes")
    back_up_and_expire(lab["n1"], spared)
    primary = forget_the_ledger(lab, lab.data_hosts())
    assert wait_for(lambda: {verdict(primary).get("answer")} & {"yes", "no"}, 60, "a verdict") == {"yes"}
    assert restores_everything(primary)


def drop_in_an_outage(lab):
    """As pgBackRest does when its queue is full. Returns the segments; the archive works again."""
    primary, dropped = lab["n1"], backlog(lab, 3)
    wait_for(lambda: reports_archiving(primary), 30, "the outage is reported")
    hook(primary, "exit 0")
    dropped.append(Archive(lab).add_row(wait=False)[1])
    wait_for(lambda: primary.value("select last_archived_wal from pg_stat_archiver") == dropped[-1], 90, "the queue is dropped")
    hook(primary, "")
    return dropped


def test_segments_that_were_dropped_in_an_outage_are_archived_afterwards(new_lab):
    lab = build(new_lab(), data=1)
    drop_in_an_outage(lab)
    Archive(lab).add_row(wait=False)
    await_verdict(lab["n1"], "yes")
    assert restores_everything(lab["n1"]) and not archived_twice(lab)


@pytest.mark.parametrize("way_out", ["expire", "acknowledge"])
def test_a_segment_that_was_dropped_for_good_is_a_gap_until_the_next_backup(new_lab, way_out):
    lab = build(new_lab())
    primary, lost = lab["n1"], drop_in_an_outage(lab)[1]
    damage_standbys_copies(lab, lost)
    os.unlink(os.path.join(primary.data, "pg_wal", lost))
    Archive(lab).add_row(wait=False)
    found = await_verdict(primary, "no")
    assert found["file"] == lost and not restores_everything(primary)
    record = pathlib.Path(primary.dir, "state", "archive.json")
    wait_for(lambda: [each["end"] - each["begin"] for each in json.loads(record.read_bytes())["ledger"]["unverified"]] == [1],
             60, "the other segments are verified")
    if way_out == "expire":
        back_up_and_expire(primary)
    else:
        acknowledge, switchover = (command.split()[1:] for command in found["hint"].split('"')[1::2])
        lab["n2"].replctl(*switchover, limit=90)
        primary = lab.wait_healthy(60)
        assert await_verdict(primary, "no")["file"] == lost
        back_up(primary)
        primary.replctl(*acknowledge)
    await_verdict(primary, "yes", 90)
    assert restores_everything(primary)


def test_a_truncated_segment_is_replaced_only_after_its_removal(new_lab):
    lab = build(new_lab())
    half = pathlib.Path(Archive(lab).path, backlog(lab, 3)[0])
    half.write_bytes(pathlib.Path(lab["n1"].data, "pg_wal", half.name).read_bytes()[:50000])
    new = lose_primary(lab)
    assert await_verdict(new, "no")["file"] == half.name and half.stat().st_size == 50000
    half.unlink()
    await_verdict(new, "yes")
    assert restores_everything(new)


def test_an_unreadable_archive_is_unknown_and_not_filled(new_lab):
    lab = build(new_lab())
    first = pathlib.Path(Archive(lab).path, backlog(lab, 3)[0])
    lab["n2"].sql("alter system set restore_command = 'exit 1'")
    lab["n2"].sql("select pg_reload_conf()")
    new = lose_primary(lab)
    assert [each["advisory"] for each in wait_for(lambda: warnings(new), 60, "a warning")] == [True]
    assert verdict(new)["answer"] == "unknown" and not first.exists()
    new.sql("alter system reset restore_command")
    new.sql("select pg_reload_conf()")
    await_verdict(new, "yes", 90)
    assert restores_everything(new)


def test_without_restore_command_the_last_report_counts(new_lab):
    lab = build(new_lab(), restore_command="''")
    for target in ("n2", "n1"):
        switch_over(lab, lab[target])
    holds_for(20, lambda: not warnings(lab["n1"]), "switchovers leave no doubt")
    waiting = backlog(lab, 3)
    wait_for(lambda: "behind" in pathlib.Path(lab["n2"].dir, "state", "archive.json").read_text(encoding="utf-8"), 30, "it is reported")
    new = lose_primary(lab)
    assert await_verdict(new, "no")["file"] in waiting
    bring_back(lab)
    wait_for(lambda: not warnings(new), 60, "the warning ends")
    assert restores_everything(new)


@pytest.mark.parametrize("how", ["exit 127", "kill -9 $$", "while test -s ../hook; do sleep 1; done"])
def test_an_archiver_is_judged_by_its_result(new_lab, how):
    lab = build(new_lab(), data=1)
    primary, (name,) = lab["n1"], backlog(lab, 1, how)
    assert await_verdict(primary, "no", 90)["file"] == name
    wait_for(lambda: warnings(primary), 30, "cluster show reports it")
    assert primary.replctl("doctor", check=False).code == 25
    hook(primary, "")
    await_verdict(primary, "yes", 90)


def reports_archiving(host):
    return any(each["check"] == "archiving" for each in warnings(host))


def fail_over_in_an_outage(lab, switches=False):
    """A slow standby can delay the new primary's segment switch. Here the switch fails instead."""
    if not switches:
        lab["n1"].sql("alter function pg_switch_wal() rename to switch_by_hand")
    hook(lab["n2"], "exit 1")
    primary = lose_primary(lab)
    waiting = "select name from pg_ls_archive_statusdir() where name ~ 'ready'"
    if switches:
        wait_for(lambda: primary.sql(waiting + " and name ~ '^00000002[0-9A-F]'"), 30, "the first segment waits")
    else:
        wait_for(lambda: not primary.sql(waiting), 90, "every file is withdrawn")
    wait_for(lambda: reports_archiving(primary), 30, "the outage is reported")
    return primary


@pytest.mark.parametrize("switches", [False, True])
def test_an_outage_at_a_failover_is_reported_until_it_ends_in_a_quiet_cluster(new_lab, switches):
    primary = fail_over_in_an_outage(build(new_lab()), switches)
    holds_for(6, lambda: reports_archiving(primary), "the outage stays reported")
    hook(primary, "")
    await_verdict(primary, "yes", 120)
    wait_for(lambda: not reports_archiving(primary), 30, "the warning ends")


def test_withdrawn_files_are_no_failure_while_the_archiver_works_on_another(new_lab):
    primary = fail_over_in_an_outage(build(new_lab()))
    gate = pathlib.Path(primary.dir, "gate")
    hook(primary, f"until test -e {gate}; do sleep 0.1; done")
    primary.sql("insert into kept values (0)")
    primary.sql("select switch_by_hand()")
    wait_for(lambda: not reports_archiving(primary), 15, "the warning ends while the segment is being archived")
    gate.touch()
    await_verdict(primary, "yes", 120)


def test_a_slow_archive_that_advances_is_no_failure(new_lab):
    lab = build(new_lab(), data=1)
    backlog(lab, 8, "sleep 12")
    holds_for(55, lambda: not warnings(lab["n1"]), "there is no warning")


def test_a_standby_without_the_program_is_reported(new_lab):
    lab = new_lab()
    lab.build(data=1, settings_=SETTINGS, options={"postgres": {"archive_mode": "on", "archive_command": "'../push %p'"}})
    install = ("ln", "-s", "/bin/true", "push")
    lab["n1"].run(*install)
    standby = lab.add("n2", 2, **lab["n1"].options)
    lab.start_daemon(standby)
    token = lab["n1"].replctl("cluster", "token").out.strip()
    joined = standby.replctl("node", "join", lab["n1"].peer, "--token", token, limit=120)
    assert "../push" in joined.out + joined.err and "../push" in lab["n1"].replctl("doctor", check=False).out
    assert standby.replctl("standby", "switchover", check=False).code == 2
    standby.run(*install)
    wait_for(lambda: standby.replctl("standby", "switchover", check=False).code == 0, 90, "a switchover")


@pytest.mark.parametrize("reboots", [False, True])
def test_a_handover_leaves_the_backlog_for_later(new_lab, reboots):
    """Only the former primary can archive it, and checkpoints must not recycle it."""
    lab = build(new_lab(), restore_command="''")
    old, new = lab["n1"], lab["n2"]
    last = pathlib.Path(Archive(lab).path, backlog(lab, 40, "sleep 2")[-1])
    if reboots:
        old.daemon.send_signal(signal.SIGPWR)
        wait_for(lambda: not old.daemon_runs(), 90, "the host is down")
        lab.start_daemon(old)
    else:
        new.replctl("standby", "switchover", "--force", limit=90)
    assert lab.wait_healthy(90) is new and not last.exists()
    wait_for(lambda: warnings(new), 30, "cluster show says so")

    def checkpoints():
        for host in (new, old):
            host.sql("checkpoint", deadline=30)
        return os.path.exists(os.path.join(old.data, "pg_wal", last.name))
    holds_for(25, checkpoints, "the backlog is kept")
    hook(old, "")
    wait_for(lambda: not warnings(new), 60, "the warning ends")
    assert restores_everything(new) and not archived_twice(lab)


@needs_postgres(15)
def test_a_switchover_waits_for_an_archive_library(new_lab):
    lab = new_lab()
    build(lab, archive_command="''", archive_library="basic_archive", **{"basic_archive.archive_directory": f"'{lab.dir}/archive'"})
    old = lab["n1"]
    archiver = old.value("select pid from pg_stat_activity where backend_type = 'archiver'")
    os.kill(archiver, signal.SIGSTOP)
    backlog(lab, 6)
    assert lab["n2"].replctl("standby", "switchover", "--force", check=False, limit=120).code == 5
    assert lab.wait_healthy(60) is old and restores_everything(old)


def test_a_copy_that_differs_after_its_last_record_is_the_same(new_lab):
    lab = build(new_lab())
    copy = pathlib.Path(Archive(lab).path, backlog(lab, 2)[0])
    copy.write_bytes(pathlib.Path(lab["n1"].data, "pg_wal", copy.name).read_bytes()[:-5] + b"stale")
    new = lose_primary(lab)
    await_verdict(new, "yes")
    assert restores_everything(new) and copy.read_bytes().endswith(b"stale")


def test_a_dropped_segment_stays_a_gap_while_the_archive_is_unreadable(new_lab):
    """As pgBackRest does when its queue is full, the former primary reports success for a segment that it has not stored."""
    lab = build(new_lab())
    lost = backlog(lab, 2)[0]
    damage_standbys_copies(lab, lost)
    new = lose_primary(lab)
    await_verdict(new, "no")
    new.sql("alter system set archive_command = 'true'")
    new.sql("select pg_reload_conf()")
    wait_for(lambda: Archive(lab).add_row(wait=False), 30, "a write")
    holds_for(8, lambda: verdict(new)["file"] == lost, "a placeholder hides no gap")
    hook(lab["n1"], "exit 0")
    lab.start_daemon(lab["n1"])
    lab.wait_healthy(90)
    holds_for(15, lambda: verdict(lab.primary())["answer"] == "no", "the gap is still reported")


def test_a_removed_foreign_history_file_is_replaced(new_lab):
    lab = build(new_lab())
    switch_over(lab, lab["n2"])
    await_verdict(lab["n2"], "yes")
    history = pathlib.Path(Archive(lab).path, "00000002.history")
    history.write_text("1\t0/100000\tdrill\n", encoding="utf-8")
    assert await_verdict(lab["n2"], "no", 180)["file"] == history.name
    wait_for(lambda: history.name in pathlib.Path(lab["n2"].dir, "state", "archive.json").read_text(encoding="utf-8"), 30, "it is recorded")
    history.unlink()
    Archive(lab).add_row(wait=False)
    wait_for(history.exists, 90, "the cluster's file is archived again")
    await_verdict(lab["n2"], "yes")
    assert restores_everything(lab["n2"])


def test_the_verdict_outlives_a_dissolved_cluster(new_lab):
    """The daemon keeps running, and for a moment leads a cluster that has no state yet."""
    primary = build(new_lab())["n1"]
    primary.replctl("cluster", "dissolve", "--yes", limit=120)
    primary.replctl("cluster", "create", "--name", "second")
    await_verdict(primary, "yes")


def test_a_member_on_a_timeline_of_its_own_makes_the_primary_ask_the_archive(new_lab):
    """Without waiting for the next periodic check, which is two minutes away. The archive serves the file late."""
    lab = build(new_lab(), data=3)
    rogue = lab["n3"]
    rogue.stop_daemon()
    rogue.value("select pg_promote()")
    history = pathlib.Path(Archive(lab).path, "00000002.history")
    wait_for(history.exists, 30, "it has archived its timeline")
    late = history.rename(history.with_suffix(".late"))
    lab.start_daemon(rogue)
    lab.wait_healthy(90)
    holds_for(6, lambda: verdict(lab["n1"])["answer"] != "no", "the first check finds nothing")
    late.rename(history)
    assert await_verdict(lab["n1"], "no")["file"] == history.name
