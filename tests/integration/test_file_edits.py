"""With `file_edits` off the files stay untouched, the state is reported, and the printed command repairs it (R52)."""
import os
import pathlib
import re
import shutil

import pytest

import archived
import slotted
from conftest import SETTINGS, Shelf, needs_product
from hints import hint_of
from hosts import others
from lab import consumers, settings, versions
from lab.consumers import copies, slot_names, wait_for_copies
from lab.lab import wait_for

CLONE = "replctl standby clone"
ALLOW = "replctl cluster settings file_edits on"


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(lambda lab: lab.build(data=3, witness=True, settings_=SETTINGS, options={"postgres": consumers.SERVER}))
    yield shelf
    shelf.drop()


@pytest.fixture
def lab(trio):
    configure(trio, file_edits="off")
    return trio


def configure(lab, **values):
    for key, value in values.items():
        lab.primary().replctl("cluster", "settings", key, value)
        wait_for(lambda key=key, value=value: all(
            host.replctl("cluster", "settings", key, form="json").json["settings"][0]["value"] == value
            for host in lab.data_hosts()), 20, f"every node has {key} = {value}")


def commands_in(text):
    return re.findall(r'"(replctl [^"]+)"', text)


def advice_for(lab, host):
    """Waits until `cluster show` names the setting for this node; the commands that it prints."""
    def printed():
        texts = [f"{each['text']} {each['hint']}" for each in lab.show(lab["w"])["warnings"]]
        return [command for text in texts if f'"{host.name}"' in text and ALLOW in text for command in commands_in(text)]
    return wait_for(printed, 60, f"{host.name} is reported")


def run(host, command):
    host.replctl(*command.split()[1:], *(["--yes"] if command == CLONE else []), limit=120)


def whatif_details(lab):
    primary = lab.primary()
    row, = primary.replctl("cluster", "whatif", "--lose", primary.name, form="json").json["rows"]
    return row, " ".join(row["details"] + row["stops_working"])


def crash_with_unsent_rows(lab, rows):
    """The number of these acknowledged rows on the next primary."""
    if not lab.network.can_cut:
        pytest.skip("on loopback addresses WAL cannot be kept from arriving")
    old = lab.primary()
    old.sql("drop table if exists burst; create table burst (n int)")
    wait_for(lambda: all(host.value("select count(*) = 0 from burst") for host in others(lab, old)), 20, "it is replayed")
    term = lab.show(old)["term"]
    for host in others(lab, old):
        lab.network.cut_port(old.name, host.name, old.port)
    old.sql(f"insert into burst select generate_series(1, {rows})", deadline=20)
    old.kill_postmaster()
    wait_for(lambda: lab.show(lab["w"])["term"] > term and lab.primaries(), 60, "a primary of a later term")
    lab.network.heal()
    new = lab.wait_healthy(60)
    assert not new.replctl("cluster", "event", "--event", "salvaged", form="json").json["events"]
    return new.value("select count(*) from burst")


def test_unsent_wal_is_lost_as_predicted_but_never_more_than_max_lag(lab):
    lab.set_synchronous(0)
    row, details = whatif_details(lab)
    assert row["data_loss"] == "possible" and "file_edits" in details
    old = lab.primary()
    for _ in range(3):   # the old server may be back first (R16)
        kept = crash_with_unsent_rows(lab, 1000)
        if lab.primary() is not old:
            break
    assert kept == 0
    incident, = lab.primary().replctl("cluster", "lost", form="json", check=False).json["incidents"]
    assert incident["transactions"] == 1
    configure(lab, max_lag="1MB")
    assert crash_with_unsent_rows(lab, 50000) == 50000
    configure(lab, max_lag="16MB")


def test_synchronous_mode_loses_nothing(lab):
    wait_for(lambda: whatif_details(lab)[0]["data_loss"] == "none", 30, "a standby is synchronous")
    assert "file_edits" not in whatif_details(lab)[1]
    with lab.writers(pace=0) as record:
        lab.crash_primary(record)
    assert record.lost(lab.wait_healthy(60)) == []


def test_a_slot_without_a_copy_is_not_ready_and_an_existing_copy_stays_ready(lab):
    primary = lab.primary()
    standby = others(lab, primary)[0]
    # From PostgreSQL 16 on, only the copy of a two-phase slot is made from files.
    primary.sql(f"select pg_create_logical_replication_slot('cdc', 'test_decoding'{', false, true' * (slotted.VERSION >= 16)})")

    def all_are(*states):
        primary.sql("checkpoint")
        primary.sql("select pg_replication_slot_advance('cdc', pg_current_wal_lsn())")
        return set(copies(primary).values()) == set(states)
    configure(lab, file_edits="on")
    wait_for(lambda: all_are("restart_required"), 60, "the standbys have the files in memory")
    configure(lab, file_edits="off")
    wait_for_copies(primary, "file_edits_off")
    standby.replctl("node", "service", "--action", "restart")
    lab.wait_healthy(60)
    assert not os.path.exists(os.path.join(standby.data, "pg_replslot", "cdc"))
    wait_for(lambda: "repld_staged" not in slot_names(standby), 30, "no WAL is kept for it")
    wait_for_copies(primary, "file_edits_off")
    assert '"cdc"' in whatif_details(lab)[1]
    assert standby.replctl("standby", "switchover", "--dry-run", check=False).code != 0
    allow, = advice_for(lab, standby)
    run(primary, allow)
    wait_for(lambda: all_are("restart_required"), 60, "the standbys have the files again")
    restart, = commands_in(hint_of(lab["w"], "slots", primary.name, '"replctl cluster restart'))
    run(primary, restart)
    wait_for(lambda: all_are("ready"), 60, "the copies are loaded")

    configure(lab, file_edits="off")
    primary.sql("create table after_the_copy ()")
    assert wait_for(lambda: all_are("ready"), 30, "the copies are still ready")
    confirmed = "select confirmed_flush_lsn from pg_replication_slots where slot_name = 'cdc'"
    wait_for(lambda: standby.value(confirmed) == primary.value(confirmed), 30, "the copy follows its slot")

    standby.sql("alter system set wal_level = replica")
    standby.power_off()
    lab.start_daemon(standby)
    command, = set(advice_for(lab, standby))
    assert os.path.isdir(os.path.join(standby.data, "pg_replslot", "cdc"))
    run(primary, command)
    lab.wait_healthy(60)
    standby.sql("alter system reset wal_level")
    standby.replctl("node", "service", "--action", "restart")
    slotted.drop_everywhere(lab, "cdc")


def test_the_history_file_of_another_server_stays(lab):
    primary = lab.primary()
    standby = others(lab, primary)[0]
    timeline, fork = archived.timeline_of(primary), primary.value("select pg_current_wal_lsn()")
    primary.sql("checkpoint; create table after_the_fork ()")
    wait_for(lambda: standby.value("select to_regclass('after_the_fork')"), 20, "it is replayed")
    standby.sql("checkpoint")
    standby.power_off()
    wal = pathlib.Path(standby.data, "pg_wal")
    history, segment = wal / f"{timeline + 1:08X}.history", wal / f"{timeline + 1:08X}{0xFF:016X}"
    earlier = (wal / f"{timeline:08X}.history").read_text() if timeline > 1 else ""
    settings.write_file(str(history), f"{earlier}{timeline}\t{fork}\tno recovery target specified\n")
    settings.write_file(str(segment), "")
    os.truncate(segment, archived.SEGMENT_BYTES)
    lab.start_daemon(standby)
    assert CLONE in advice_for(lab, standby) and history.exists()
    run(standby, CLONE)
    lab.wait_healthy(60)


def test_an_interrupted_rewind_ends_with_a_clone(lab):
    standby = others(lab, lab.primary())[0]
    standby.power_off()
    settings.write_file(os.path.join(standby.dir, "state", "rewind-under-way"), "")
    told = len(standby.log_text())
    lab.start_daemon(standby)
    lab.wait_healthy(60)
    assert re.search("re-cloned.*file_edits", standby.log_text()[told:])


def test_a_torn_record_stays_until_a_printed_command_is_run(lab):
    """Every host has the segment with the first part of the record, and nobody has the rest."""
    lab.set_synchronous(0)
    old = lab.primary()
    standbys = others(lab, old)
    configure(lab, max_lag="1GB", primary_wait="0s")
    old.sql("checkpoint", deadline=60)   # none must fall into the segment that is removed
    for host in standbys:
        host.sql("select pg_wal_replay_pause()")
    old.sql("select pg_switch_wal()")
    first = old.value("select pg_walfile_name(pg_current_wal_insert_lsn())")
    end = old.value("select pg_logical_emit_message(true, 'lab', repeat('x', 16 << 20))", deadline=60)
    rest = old.value("select pg_walfile_name(%s)", (end,))
    wait_for(lambda: old.value("select count(*) = 2 from pg_stat_replication where flush_lsn >= %s", (end,)), 30, "it is sent")
    lab.each(lambda host: host.power_off(), lab.data_hosts())
    for host in lab.data_hosts():
        os.unlink(os.path.join(host.data, "pg_wal", rest))
    torn = {host: pathlib.Path(host.data, "pg_wal", first).read_bytes() for host in lab.data_hosts()}
    for host in standbys:
        lab.start_daemon(host)
    new, = wait_for(lambda: lab.primaries(standbys), 60, "a new primary")
    lab.start_daemon(old)
    new.sql("create table after_the_record ()")
    stuck = others(lab, new)
    for host in stuck:
        assert set(advice_for(lab, host)) == {CLONE, ALLOW}
        untouched = pathlib.Path(host.data, "pg_wal", first).read_bytes() == torn[host]
        assert untouched, host.name
    for host, command in zip(stuck, (CLONE, ALLOW)):
        run(host, command)
        wait_for(lambda host=host: host.value("select to_regclass('after_the_record')"), 60, f"{host.name} replays again")
    configure(lab, max_lag="16MB", primary_wait="5min")


def test_postgresql_16_needs_no_file_edit_for_a_copy(new_lab):
    lab = new_lab()
    lab.bin_dir = versions.programs(16)[1]
    lab.build(data=2, witness=True, settings_={**SETTINGS, "file_edits": "off"}, options={"postgres": consumers.SERVER})
    primary = lab.primary()
    primary.sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")

    def is_ready():
        primary.sql("select pg_log_standby_snapshot(), pg_replication_slot_advance('cdc', pg_current_wal_lsn())")
        return set(copies(primary).values()) == {"ready"}
    wait_for(is_ready, 60, "the copy is ready")
    assert slotted.all_intact(slotted.switch_over(lab)[1])


def test_a_segment_that_the_archive_already_has_is_left_to_the_operator(new_lab):
    lab = new_lab()
    archived.build(lab, data=2)
    configure(lab, file_edits="off")
    archive, primary = archived.Archive(lab), lab.primary()
    archive.add_row()
    archive.stop()
    name, _ = [archive.add_row(wait=False)[1] for _ in range(2)]
    shutil.copy(os.path.join(primary.data, "pg_wal", name), archive.path)
    os.chmod(os.path.join(archive.path, name), 0o644)
    primary.value("select pg_stat_reset_shared('archiver')")   # as a crash does
    archive.go_on()
    archive.add_row(wait=False)
    wait_for(lambda: primary.replctl("cluster", "event", "--event", "archive_refused", form="json").json["events"], 120,
             "repld has compared the files")
    wait_for(lambda: any("file_edits" in each["text"] for each in archived.unsafe(lab, name)), 30, "it is reported")
    assert os.path.exists(os.path.join(primary.data, "pg_wal", "archive_status", name + ".ready"))
    os.unlink(os.path.join(archive.path, name))
    last, _ = archive.add_row()
    assert archive.restored_rows() == list(range(1, last + 1))
