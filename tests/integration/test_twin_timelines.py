"""Another server takes the timeline number that the cluster would assign next, with the same archive (R26).

n1, n2 and the witness vote. n3 is promoted by hand, and n4 streams from it.
"""
import os
import pathlib
import shutil
import signal

import pytest

import archived
from archived import Archive, history_is_archived, timeline_of
from conftest import Shelf, needs_product
from lab import processes, sandbox
from lab.lab import wait_for
from lab.settings import write_file


def build(lab):
    archived.build(lab, data=4)
    for name in ("n3", "n4"):
        lab["n1"].replctl("node", "voter", name, "off")
    lab["n4"].replctl("standby", "follow", "--upstream", "n3")


@pytest.fixture(scope="module")
def shelf():
    needs_product()
    held = Shelf(build)
    yield held
    held.drop()


def is_whole(lab):
    """n1 or n2 is the primary, and every node replays what it writes."""
    primary = lab.primary()
    primary.sql("select pg_logical_emit_message(true, 'lab', '')")
    end = primary.value("select pg_current_wal_lsn()")
    wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [end])
                         for host in lab.data_hosts() if host is not primary), 90, "every node replays")
    wait_for(lambda: lab["n3"].value("select array_agg(application_name) from pg_stat_replication") == ["n4"], 60, "the cascade")
    lab.wait_synchronous()


@pytest.fixture
def lab(shelf, request):
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    taken = shelf.take()
    Archive(taken).add_row()
    is_whole(taken)
    return taken


def rows_of(host):
    return [n for n, in host.sql("select n from kept order by n")]


def check_rows_and_restore(lab):
    archive = Archive(lab)
    archive.add_row(wait=False)
    is_whole(lab)
    rows = rows_of(lab.primary())
    assert -1 not in rows and all(rows_of(host) == rows for host in lab.data_hosts())

    def unsafe():
        return [each for each in lab.show()["warnings"] if each["check"] in ("archive", "archive contents")]
    wait_for(lambda: unsafe() or not lab.primary().value(
        "select count(*) from pg_ls_archive_statusdir() where name like '%.ready'") and archived.unarchived_history(lab) == 0,
        90, "everything is archived, or reported")
    assert unsafe() or archive.restored_rows() == rows


def kill_daemons(lab):
    """Neither that of n3 nor that of n4 sees what follows."""
    for name in ("n3", "n4"):
        lab[name].stop_daemon(signal.SIGKILL)


def promote_n3(lab):
    lab["n3"].promote_by_hand()
    wait_for(lambda: lab["n3"].sql("set synchronous_commit = local; insert into kept values (-1) returning n"), 30, "n3 accepts writes")
    wait_for(lambda: -1 in rows_of(lab["n4"]), 30, "n4 has followed it")


def history_of(host, timeline):
    with open(os.path.join(host.data, "pg_wal", f"{timeline:08X}.history"), encoding="utf-8") as file:
        return file.read()


def switch_over(lab):
    lab.primary().replctl("standby", "switchover", "--to", "n2" if lab.primary() is lab["n1"] else "n1", limit=90)


def test_a_test_restore_that_archives(lab):
    before = timeline_of(lab.primary())
    archive = Archive(lab)
    archive.restored_rows(archives=True)
    assert os.path.exists(os.path.join(archive.path, f"{before + 1:08X}.history"))
    switch_over(lab)
    assert timeline_of(lab.primary()) == before + 2
    check_rows_and_restore(lab)


def test_a_failover_that_skips_a_timeline_has_its_summary(lab):
    old = lab.primary()
    before = timeline_of(old)
    Archive(lab).restored_rows(archives=True)
    old.kill_postmaster()
    new, = wait_for(lambda: lab.primaries([host for host in lab.data_hosts() if host is not old]), 60, "a failover")
    is_whole(lab)
    assert timeline_of(new) == before + 2
    for host in (new, old):
        wait_for(lambda host=host: (host.replctl("cluster", "explain", form="json").json["last_failover"] or {}).get("timeline") == before + 2,
                 20, f"{host.name} has the summary")


def test_a_promotion_by_hand_long_before_an_election(lab):
    before = timeline_of(lab.primary())
    kill_daemons(lab)
    promote_n3(lab)
    for name in ("n3", "n4"):
        lab.start_daemon(lab[name])
    wait_for(lambda: all(-1 not in rows_of(lab[name]) for name in ("n3", "n4")), 90, "both are rewound")
    is_whole(lab)
    switch_over(lab)
    assert timeline_of(lab.primary()) == before + 2
    check_rows_and_restore(lab)


def promote_twins(lab, archives=True):
    """Both take the same number at the same position, and the archive learns of either only afterwards."""
    old, archive = lab.primary(), Archive(lab)
    new = lab["n2"] if old is lab["n1"] else lab["n1"]
    twin = timeline_of(old) + 1
    history_is_archived(lab)
    archive.stop()
    old.replctl("cluster", "pause")
    kill_daemons(lab)
    old.stop_server()   # every standby receives its shutdown checkpoint
    promote_n3(lab)
    old.replctl("cluster", "resume")
    wait_for(lambda: lab.primaries([old, new]), 30, "another primary")
    primary = lab.primary([old, new])
    assert timeline_of(primary) == twin and history_of(primary, twin) == history_of(lab["n3"], twin)
    if archives:
        archive.go_on()
    return primary


def test_a_promotion_by_hand_during_an_election(lab):
    primary = promote_twins(lab)
    for name in ("n4", "n3"):
        lab.start_daemon(lab[name])
        wait_for(lambda: [each for each in primary.replctl("cluster", "event", "--event", "strayed", form="json").json["events"]
                          if each["node_id"] == int(name[1])], 60, f"{name} is found out")
    for name in ("n3", "n4"):
        lab[name].replctl("standby", "clone", "--yes", limit=120)
    check_rows_and_restore(lab)


def test_files_that_the_archive_already_has_are_settled_in_a_quiet_cluster(lab, request):
    """It rejects three files of the new primary, so slowly that the daemon polls before each answer. One segment follows."""
    request.session.broken = True
    archive = Archive(lab)
    _, earlier = archive.add_row()
    primary = promote_twins(lab, archives=False)
    twins_wal = pathlib.Path(lab["n3"].data, "pg_wal")
    for file in (twins_wal / f"{timeline_of(primary):08X}.history", max(twins_wal.glob("*.partial"))):
        sandbox.give(shutil.copy(file, archive.path))
    # As when this server was the primary before, and its last archive_command outlived the archiver.
    status = pathlib.Path(primary.data, "pg_wal", "archive_status", earlier + ".done")
    status.rename(status.with_suffix(".ready"))
    primary.sql("alter system set archive_command = %s", [primary.value("show archive_command") + " || { sleep 1; false; }"])
    primary.sql("select pg_reload_conf()")
    primary.sql("insert into kept values (0)")
    last = primary.switch_wal()
    archive.go_on()
    wait_for(lambda: archived.has_segment(archive.path, last), 150, "the archive accepts the new segment")
    wait_for(lambda: status.exists() and os.path.exists(status.with_name(f"{timeline_of(primary):08X}.history.done")),
             60, "the identical files count as archived")


def test_a_twin_of_a_dead_end_is_rewound(lab, request):
    """The elected twin is lost before any standby follows it, so the cluster continues from the timeline before."""
    request.session.broken = True
    lab.set_synchronous(0)   # or the twin may have continued alone, and nobody could succeed it
    pair = [lab["n1"], lab["n2"]]
    accepting = {}
    for host in pair:
        path = pathlib.Path(host.data, "pg_hba.conf")
        accepting[path] = path.read_text(encoding="utf-8")
        write_file(str(path), "host replication all all reject\n" + accepting[path])
        host.sql("select pg_reload_conf()")
    lost = promote_twins(lab, archives=False)
    lab.start_daemon(lab["n3"])
    wait_for(lambda: lost.replctl("cluster", "event", "--event", "strayed", form="json").json["events"], 60, "n3 is found out")
    pair.remove(lost)
    lost.power_off()
    primary = wait_for(lambda: lab.primaries(pair), 60, "another primary")[0]
    for path, text in accepting.items():
        write_file(str(path), text)
    primary.sql("select pg_reload_conf()")
    primary.sql("insert into kept values (-2)")
    wait_for(lambda: rows_of(lab["n3"]) == rows_of(primary), 120, "n3 has the primary's rows")
    assert -1 not in rows_of(lab["n3"])


def test_the_last_data_node_has_strayed(lab, request):
    """It cannot lead this cluster, but the manual's steps make it the primary of a new one."""
    request.session.broken = True
    n3 = lab["n3"]
    promote_twins(lab)
    lab.start_daemon(n3)
    wait_for(lambda: n3.value("select pg_is_in_recovery()"), 60, "n3 is a standby again")
    for host in lab.hosts.values():
        if host is not n3:
            host.power_off()
    n3.stop_daemon()
    processes.send(n3.guard_pid(), signal.SIGTERM)
    n3.run("find", Archive(lab).path, "-type", "f", "-delete")   # the new cluster needs an empty archive
    shutil.rmtree(os.path.join(n3.dir, "state"))
    os.unlink(os.path.join(n3.data, "repld.member"))
    n3.promote_by_hand()
    lab.start_daemon(n3)
    lab.create("n3")
    n3.sql("insert into kept values (-2)")
    assert rows_of(n3)[:2] == [-2, -1]
