"""Another server writes to the archive of a synchronous cluster. No acknowledged commit may be lost to its files (R26)."""
import os
import pathlib

import pytest

import archived
from archived import Archive, register_has, timeline_of
from hosts import lose_and_return, others
from lab.lab import holds_for, wait_for


@pytest.fixture
def lab(new_lab):
    made = new_lab()
    archived.build(made, data=2)
    Archive(made).add_row()
    return made


def archive_foreign_wal(lab, recovers=True):
    """A test restore, or else a plain copy of the primary, archives three segments. Returns their paths."""
    host, target, archive = lab.primary(), os.path.join(lab.dir, "outside"), Archive(lab)
    host.pg("pg_basebackup", "-d", host.local_dsn, "-D", target, "-c", "fast")
    if recovers:
        host.run("touch", os.path.join(target, "recovery.signal"))
    names = []
    with archived.outside_server(host, target, f"archive_command = 'cp -n %p {archive.path}/%f; true'", archives=True) as ask:
        for _ in range(3):
            ask("insert into kept values (-1)")
            names += ask("select pg_walfile_name(pg_switch_wal())")
        wait_for(lambda: archived.has_segment(archive.path, names[-1]), 60, "they are archived")
    return [pathlib.Path(archive.path, name) for name in names]


def survives_a_power_cut(lab):
    lab.primary().sql("insert into kept values (2)")
    lab.each(lambda host: host.power_off(), lab.hosts.values())
    lab.each(lab.start_daemon, lab.hosts.values())
    lab.wait_healthy(90)
    for host in lab.data_hosts():
        wait_for(lambda host=host: host.sql("select n from kept order by n") == [(1,), (2,)], 30, f"{host.name} has the rows")


def audit_now(lab):
    """A new restore_command is audited at once, and otherwise every two minutes."""
    lab.primary().sql("alter system set restore_command = %s", [f"cp -- {Archive(lab).path}/%f %p"])
    lab.primary().sql("select pg_reload_conf()")


def restores_foreign_rows(lab):
    """Whether the standby replays the archive's next segments when its stream breaks."""
    standby = lab["n2"]
    for _ in range(2):
        archived.break_stream(standby)
    return standby.value("select count(*) from kept where n < 0") > 0


def test_the_archive_is_unreachable_during_a_failover(lab):
    path = Archive(lab).path
    wait_for(lambda: register_has(lab["n2"], "archived"), 60, "the standby knows of an archived file")
    archive_foreign_wal(lab)
    os.rename(path, path + ".away")
    new = lose_and_return(lab, lab["n1"], lambda: os.rename(path + ".away", path))
    assert timeline_of(new) == 3
    survives_a_power_cut(lab)


def test_segments_outlive_their_history_file(lab):
    archive_foreign_wal(lab)
    os.unlink(os.path.join(Archive(lab).path, "00000002.history"))
    assert timeline_of(lose_and_return(lab, lab["n1"])) == 3
    survives_a_power_cut(lab)


def test_a_number_that_a_member_has_seen_stays_reserved(lab):
    files = archive_foreign_wal(lab)
    lab["n1"].replctl("cluster", "settings", "lease_duration", "6s")
    lab["n1"].stop_daemon()
    lab.start_daemon(lab["n1"])   # it asks the archive after its start, and then every two minutes
    wait_for(lambda: any(each["check"] == "archive" for each in lab.show()["warnings"]), 60, "the primary has seen it")
    lab.wait_healthy(60)
    for file in (*files, files[0].with_name("00000002.history")):
        file.unlink()
    archived.switch_over(lab, lab["n2"])
    assert timeline_of(lab["n2"]) == 3


def test_a_standby_does_not_head_for_a_foreign_timeline(lab):
    history = pathlib.Path(Archive(lab).path, "00000002.history")
    history.write_text("1\t1/0\tno recovery target specified\n", encoding="utf-8")
    lab["n1"].kill_postmaster()
    lab["n1"].power_off()
    new, = wait_for(lambda: lab.primaries([lab["n2"]]), 90, "a new primary")
    lines = pathlib.Path(new.data, "pg_wal", f"{timeline_of(new):08X}.history").read_text(encoding="utf-8").splitlines()
    assert [line.split()[0] for line in lines if line] == ["1"]
    lab.start_daemon(lab["n1"])
    lab.wait_healthy(90)


def test_a_copy_of_the_primary_archives(lab):
    """Before the audit has noticed it."""
    archive_foreign_wal(lab, recovers=False)
    survives_a_power_cut(lab)


def test_foreign_wal_that_continues_the_standbys_own_is_not_read_once_it_is_known(lab):
    archive_foreign_wal(lab, recovers=False)
    audit_now(lab)
    wait_for(lambda: register_has(lab["n2"], "tainted"), 60, "the standby knows of the foreign files")
    assert not restores_foreign_rows(lab)
    survives_a_power_cut(lab)


def test_foreign_wal_stays_reported_after_a_change_of_primary(lab):
    archive_foreign_wal(lab, recovers=False)
    audit_now(lab)
    wait_for(lambda: register_has(lab["n2"], "tainted"), 60, "the standby knows of the foreign files")
    lab["n1"].replctl("standby", "switchover", "--to", "n2", "--force", limit=90)
    step = f"gap_acknowledged {timeline_of(lab['n2'])}"

    def reports():
        return [each for each in lab.show()["warnings"] if each["check"] == "archive contents" and step in each["hint"]]
    wait_for(reports, 60, "the new primary reports the foreign files")
    assert lab["n2"].replctl("cluster", "show", check=False).code == 25
    lab["n2"].replctl("cluster", "settings", *step.split())
    wait_for(lambda: not reports(), 30, "the acknowledgement ends the report")


def test_standbys_read_the_archive_again_once_it_is_clean(lab):
    first, *rest = archive_foreign_wal(lab, recovers=False)
    audit_now(lab)
    wait_for(lambda: archived.unsafe(lab, first.name), 60, "a warning")
    first.unlink()
    wait_for(lambda: archived.unsafe(lab, rest[0].name), 60, "a warning of the next file")
    assert register_has(lab["n2"], "tainted")
    for file in rest:
        file.unlink()
    wait_for(lambda: not register_has(lab["n2"], "tainted"), 90, "the archive is clean")
    lab.set_synchronous(0)
    lab.network.cut_port("n2", "n1", lab["n1"].port)
    archived.break_stream(lab["n2"])
    row, _ = Archive(lab).add_row()
    wait_for(lambda: lab["n2"].value("select max(n) from kept") == row, 90, "the standby reads the archive")
    assert Archive(lab).restored_rows() == [1, 2]


def test_a_former_primary_boots_with_its_own_wal(lab):
    old = lab["n1"]
    foreign = archive_foreign_wal(lab, recovers=False)[0]
    old.sql("insert into kept values (2)")
    lab.each(lambda host: host.power_off(), lab.hosts.values())
    segment = pathlib.Path(old.data, "pg_wal", foreign.name)
    written = segment.read_bytes()
    old.replctl("node", "start-check", "-D", old.data)
    old.start_server()
    holds_for(2, lambda: segment.read_bytes() == written, "its WAL is untouched")
    assert old.sql("select n from kept order by n") == [(1,), (2,)]


def test_an_archive_command_that_stores_nothing_costs_no_number(new_lab):
    lab = new_lab()
    lab.build(data=2, options={"postgres": {"archive_mode": "on", "archive_command": "'true'", "restore_command": "'cp /none/%f %p'"}})
    for timeline in (2, 3):
        target, = others(lab, lab.primary())
        holds_for(7, lambda target=target: not register_has(target, "archived"), "no file is known to be archived")
        archived.switch_over(lab, target)
        assert timeline_of(target) == timeline


def test_a_restore_command_on_the_command_line_is_left_alone(lab):
    standby = lab["n2"]
    standby.stop_daemon()
    standby.pg("pg_ctl", "restart", "-D", standby.data, "-l", os.devnull, "-o", "-c restore_command=/bin/false")
    lab.start_daemon(standby)
    lab.wait_healthy(60)
    loaded = standby.value("select pg_conf_load_time()")
    archive_foreign_wal(lab, recovers=False)
    audit_now(lab)
    wait_for(lambda: register_has(standby, "tainted"), 60, "the standby knows of the foreign files")
    holds_for(3, lambda: standby.value("select pg_conf_load_time()") == loaded, "neither a reload nor a restart")
