"""A promotion replays all the WAL that the archive delivers, however slowly, and records what it leaves behind (R26)."""
import os

import archived
from archived import Archive
from lab import bad_archive
from lab.lab import wait_for


def commands_of(lab):
    return bad_archive.BadArchive(os.path.join(lab.dir, "fetch"))


def standby_behind_the_archive(lab, rows, behaviour, **settings):
    """The primary and the witness are lost. Only the archive has the rows, and nobody has told the standby of them."""
    archived.build(lab, data=2, wrap=commands_of(lab).install().wrap, **settings)
    old, standby = lab.data_hosts()
    lab.wait_replicated(old)
    old.replctl("cluster", "settings", "synchronous", "0")
    standby.power_off()
    for _ in range(rows):
        Archive(lab).add_row()
    old.power_off()
    lab["w"].power_off()
    commands_of(lab).behave(behaviour)
    return standby


def force(host):
    host.replctl("cluster", "force-quorum", "--lost", "n1", "--lost", "w", "--yes", limit=180)


def left_behind(lab, host):
    return [each for each in lab.glance(host)["warnings"] if each["check"] == "archive contents" and "--timeline" in each["hint"]]


def test_a_forced_quorum_replays_a_slow_archive_for_longer_than_primary_wait(new_lab):
    lab = new_lab()
    standby = standby_behind_the_archive(lab, 5, "slow=2.2", primary_wait="4s")
    lab.start_daemon(standby)
    wait_for(lambda: standby.value("select count(*) from kept"), 60, "it has restored a row")
    force(standby)
    assert standby.value("select count(*) from kept") == 5 and not left_behind(lab, standby)


def test_archived_commits_that_a_promotion_could_not_fetch_are_recorded(new_lab):
    lab = new_lab()
    standby = standby_behind_the_archive(lab, 2, "exit_255")
    lab.start_daemon(standby)
    wait_for(lambda: standby.replctl("daemon", "status", form="json", check=False).json["postgres"]["position"], 60,
             "it has replayed its own WAL")
    force(standby)
    assert standby.value("select count(*) from kept") == 0
    commands_of(lab).behave("")
    wait_for(lambda: left_behind(lab, standby), 150, "the commits are found once the archive is back")
    assert standby.replctl("cluster", "show", check=False).code == 25
    standby.replctl("cluster", "settings", "gap_acknowledged", str(archived.timeline_of(standby)))
    wait_for(lambda: not left_behind(lab, standby), 30, "it is acknowledged")


def test_a_promotion_by_hand_replays_a_slow_archive(new_lab):
    """Recovery is waiting for a stream when it is asked, and removes the signal file before it calls the gate."""
    lab = new_lab()
    standby = standby_behind_the_archive(lab, 3, "slow=3")
    lab.network.cut_port(standby.name, "n1", lab["n1"].port)
    standby.start_server()
    wait_for(lambda: standby.sql("select 1 from pg_stat_activity where backend_type = 'walreceiver'"), 30, "it tries to stream")
    assert standby.value("select pg_promote(wait_seconds => 120)", deadline=130)
    assert standby.value("select count(*) from kept") == 3
