"""The common part of the tests of the archive: a cluster that archives, and restores from it."""
import contextlib
import json
import os
import pathlib
import shutil
import signal

import pytest

from conftest import SETTINGS, Shelf, needs_product
from hosts import copy_whole, folder
from lab import processes
from lab.lab import wait_for

PORT = 6599
SEGMENT_BYTES = 16 * 1024 * 1024


def has_segment(path, name):
    """All of it: the name is there as soon as `cp` begins, and a host that loses its power then leaves half a file."""
    file = os.path.join(path, name)
    return os.path.exists(file) and os.path.getsize(file) == SEGMENT_BYTES


def archiving(lab, wrap=str):
    """Server settings with the manual's archive_command, on a folder that all hosts share; it fails while the file `down` is there.
    The folder `offered` has the checksums of all that it was called for. `wrap` changes restore_command."""
    archive, offered = folder(lab, "archive"), folder(lab, "offered")
    command = (f"test ! -f {lab.dir}/down && echo $(sha256sum < %p) $PWD >> {offered}/%f && "
               f"test ! -f {archive}/%f && {copy_whole(archive)}")
    return {"archive_mode": "on", "archive_command": f"'{command}'", "restore_command": f"'{wrap(f'cp {archive}/%f %p')}'"}


def build(lab, data=3, wrap=str, **settings):
    lab.build(data=data, witness=True, settings_={**SETTINGS, **settings}, options={"postgres": archiving(lab, wrap)})
    take_backup(lab)


def take_backup(lab):
    primary = lab.primary()
    primary.sql("create table kept (n int)")
    primary.pg("pg_basebackup", "-d", primary.local_dsn, "-D", os.path.join(lab.dir, "backup"), "-c", "fast", "-X", "fetch")


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


@contextlib.contextmanager
def outside_server(host, target, settings="", archives=False):
    """Runs a restored data directory, and removes it afterwards. Yields a function that runs a statement there."""
    with open(os.path.join(target, "postgresql.auto.conf"), "a", encoding="utf-8") as file:
        file.write(f"{settings}\nprimary_conninfo = ''\narchive_mode = {archives}\nport = {PORT}\nlisten_addresses = ''\n"
                   f"unix_socket_directories = '{target}'\nlogging_collector = off\nsynchronous_standby_names = ''\n")
    log = target + ".log"

    def ask(statement):
        return host.pg("psql", "-XAtq", "-h", target, "-p", str(PORT), "-U", "postgres", "-c", statement).out.split()
    try:
        host.pg("pg_ctl", "start", "-D", target, "-w", "-s", "-t", "120", "-l", log, limit=130)
        wait_for(lambda: ask("select pg_is_in_recovery()") == ["f"], 60, "the restore has ended")
        yield ask
    finally:
        host.pg("pg_ctl", "stop", "-D", target, "-m", "immediate", "-w", "-s", check=False)
        with open(log, encoding="utf-8", errors="replace") as file:
            print(file.read()[-2500:])
        shutil.rmtree(target)
        os.unlink(log)


def start_restored(host, target, settings="", archives=False):
    """The rows of a restored data directory when its recovery has ended."""
    with outside_server(host, target, settings, archives) as ask:
        if archives:
            wait_for(lambda: ask("select archived_count > 0 from pg_stat_archiver") == ["t"], 60, "it has archived its history")
        return [int(n) for n in ask("select n from kept order by n")]


class Archive:
    """Rows that are in the archive for certain."""

    def __init__(self, lab):
        self.lab = lab
        self.path = os.path.join(lab.dir, "archive")
        self.down = os.path.join(lab.dir, "down")

    def add_row(self, wait=True):
        """The segment that it is in is archived when this returns."""
        primary = self.lab.primary()
        row = primary.value("insert into kept select coalesce(max(n), 0) + 1 from kept returning n")
        segment = primary.switch_wal()
        if wait:
            wait_for(lambda: has_segment(self.path, segment), 60, f"row {row} is archived ({segment})")
        return row, segment

    def stop(self):
        with open(self.down, "w", encoding="utf-8"):
            pass

    def go_on(self):
        os.unlink(self.down)

    def go_on_with_a_row(self):
        self.go_on()
        self.add_row()

    def offered_twice(self):
        """Names that came with more than one content, with the nodes that offered them. Not the history file of a dead
        end: its server may archive it before the next primary offers a placeholder. Nor a partial segment: PostgreSQL gives
        it the same name in every promotion from that segment, and no restore reads it."""
        folder_, found = os.path.join(self.lab.dir, "offered"), {}
        for name in sorted(os.listdir(folder_)):
            with open(os.path.join(folder_, name), encoding="utf-8") as file:
                lines = set(file.read().splitlines())
            exempt = name in getattr(self.lab, "dead_ends", ()) or name.endswith(".partial")
            if len({line.split()[0] for line in lines}) > 1 and not exempt:
                found[name] = sorted(lines)
        return found

    def whole(self):
        """Every number up to the living timeline has its history file."""
        living = self.lab.primary().value("select timeline_id from pg_control_checkpoint()")
        return all(os.path.exists(os.path.join(self.path, f"{number:08X}.history")) for number in range(2, living + 1))

    def mend(self):
        """As the event `archive_refused` asks for: `cp` leaves half of a file when its host loses power."""
        for host in self.lab.data_hosts():
            kept = os.path.join(host.dir, "state", "unarchived")
            for name in os.listdir(kept) if os.path.isdir(kept) else []:
                if not name.endswith(".new"):   # repld is still writing it
                    with contextlib.suppress(FileNotFoundError):   # repld has removed it meanwhile
                        os.replace(os.path.join(kept, name), os.path.join(self.path, name))

    def restored_rows(self, archives=False):
        """An ordinary restore of the base backup to the end of the archive."""
        self.mend()
        host, target = self.lab["n1"], os.path.join(self.lab.dir, "restored")
        host.run("cp", "-a", os.path.join(self.lab.dir, "backup"), target)
        host.run("touch", os.path.join(target, "recovery.signal"))
        return start_restored(host, target, f"restore_command = 'cp {self.path}/%f %p'", archives)


@pytest.fixture
def archive(trio):
    """No name is offered with two contents, after anything that a test does to the primaries."""
    found = Archive(trio)
    yield found
    twice = found.offered_twice()
    assert not twice, twice


def break_stream(standby):
    """Its recovery then asks the archive."""
    receiver = wait_for(lambda: standby.value("select pid from pg_stat_wal_receiver where status = 'streaming'"), 30, "it streams")
    processes.send(receiver, signal.SIGTERM)
    assert processes.wait_gone([receiver], 30)


def register_has(host, key):
    return json.dumps(key) in pathlib.Path(host.dir, "state", "register.json").read_text(encoding="utf-8")


def recorded_damage(host):
    """The archive's entries in this member's record of damage, also those that were repaired."""
    record = pathlib.Path(host.dir, "state", "damage.json")
    entries = json.loads(record.read_bytes())["entries"] if record.exists() else []
    return [each for each in entries if each["kind"].startswith("archive")]


def unprotected(lab):
    findings = lab.primary().replctl("doctor", form="json", check=False).json["findings"]
    return {each["node"] for each in findings if each["check"] == "archive gate"}


def unsafe(lab, name, host=None):
    """The warnings of `cluster show` that this file of the archive endangers a restore."""
    return [each for each in lab.show(host)["warnings"]
            if each["check"] in ("archive", "archive contents") and name in each["text"] and each["hint"]]


def unarchived_history(lab):
    """How many history files in the primary's pg_wal do not count as archived."""
    return lab.primary().value("select count(*) from pg_ls_waldir() where name like '%.history' and name || '.done' not in"
                               " (select name from pg_ls_archive_statusdir())")


def history_is_archived(lab):
    """Nothing is left to be told to the archiver, and no other WAL is needed for that."""
    wait_for(lambda: unarchived_history(lab) == 0, 60, "all history files are archived")


def backlog_is_settled(primary):
    """An earlier change of primary can leave a file that the archive already has, and rejects. A switchover is refused until repld
    has settled that, for which it needs a working restore_command."""
    def waiting():
        return [*pathlib.Path(primary.dir).glob("state/taken-from-archiver/*"), *pathlib.Path(primary.data).glob("pg_wal/archive_status/*.ready")]
    wait_for(lambda: not waiting() and not unarchived_history(primary.lab), 120, "no file waits for the archiver")


def switch_over(lab, to):
    lab.primary().replctl("standby", "switchover", "--to", to.name, limit=90)
    lab.wait_healthy(60)


def standby_of(lab):
    primary = lab.primary()
    return next(host for host in lab.data_hosts() if host is not primary)


def timeline_of(primary):
    return int(primary.value("select pg_walfile_name(pg_current_wal_lsn())")[:8], 16)


def expect_a_dead_end(lab):
    """The cluster may not continue from the next timeline."""
    lab.dead_ends = {*getattr(lab, "dead_ends", ()), f"{timeline_of(lab.primary()) + 1:08X}.history"}


def promote_by_hand(lab):
    """Somebody promotes a standby; it archives the history file of a timeline that nobody gave out, and is fenced."""
    rogue = standby_of(lab)
    told = len(rogue.log_text())
    expect_a_dead_end(lab)
    rogue.promote_by_hand()
    wait_for(lambda: "writable without a lease" in rogue.log_text()[told:], 30, "fenced")
    lab.wait_healthy(90)


def fail_a_promotion(lab):
    """The primary's host is lost. The next one's server is killed when it has written its timeline's history file, and lets
    nobody in yet."""
    half_way = os.path.join(lab.dir, "half-way")
    for host in lab.data_hosts():   # only the first promotion stands still
        host.sql(f"alter system set recovery_end_command = 'mkdir {half_way} && pwd > {half_way}/where && sleep 60; true'")
        host.sql("select pg_reload_conf()")
    old = lab.primary()
    old.power_off()
    where = wait_for(lambda: open(os.path.join(half_way, "where"), encoding="utf-8").read().strip(), 60, "a promotion")
    failed = next(host for host in lab.data_hosts() if os.path.samefile(host.data, where))
    failed.kill_postmaster()
    lab.wait_healthy(60, members=[host for host in lab.hosts.values() if host is not old])
    lab.start_daemon(old)
    lab.wait_healthy(90)
    for host in lab.data_hosts():
        host.sql("alter system reset recovery_end_command")
        host.sql("select pg_reload_conf()")
    shutil.rmtree(half_way)
