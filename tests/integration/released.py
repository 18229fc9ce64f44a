"""The common part of the tests that upgrade repld: a used cluster of the release whose programs are in REPLD_RELEASED
(tests/compat/build_released.sh makes them)."""
import functools
import os
import pathlib
import shutil
import signal
import subprocess

import pytest

from archived import Archive, archiving, take_backup, timeline_of
from guarded import wait_writes
from hosts import others
from lab import consumers, sandbox
from lab.lab import REPOSITORY, find_program, wait_for
from lab.loss import Loss
from slotted import USABLE, acknowledge, at_risk

PROGRAMS = ("repld", "replctl", "repld-gate", "repld-guard")
OLD, NEW = "released", "bin"   # the sandbox's folders with the programs
# With the default timings. The last three are stored in another way than the first release's settings.
SETTINGS = {"failover_limit": "off", "max_lag": "10GB", "synchronous": "0", "slot_retention": "5GB",
            "slot_failover": "on", "slot_exclude": "scratch", "lost_rows_retention": "90d"}

needs_released = pytest.mark.skipif("REPLD_RELEASED" not in os.environ, reason="REPLD_RELEASED names no programs of a release")


def programs(lab, release):
    folder = pathlib.Path(lab.binary("repld")).parent.with_name(release)
    if not folder.exists():
        folder.mkdir(0o755)
        for name in PROGRAMS:
            if found := find_program(name, os.environ["REPLD_RELEASED"]):
                shutil.copy(found, folder)
    return folder


def install(host, release):
    """Replaces the programs in place, as a package does."""
    host.programs = os.path.join(host.dir, "usr", "bin")
    os.makedirs(host.programs, 0o755, exist_ok=True)
    for program in programs(host.lab, release).iterdir():
        os.link(program, host.binary("unpacked"))
        os.replace(host.binary("unpacked"), host.binary(program.name))


def installed(host):
    return NEW if os.path.samefile(host.binary("repld"), host.lab.binary("repld")) else OLD


def version(host):
    return host.replctl("--version").out.split()[1]


def restart_with(host, release):
    """Other programs, then a restart of the daemon and of its guard."""
    install(host, release)
    host.stop_daemon()
    host.lab.start_daemon(host)
    if guard := host.guard_pid():
        os.kill(guard, signal.SIGKILL)
        wait_for(lambda: host.guard_pid() not in (None, guard), 20, f"a new guard on {host.name}")


def add_host(lab, number, release):
    """A data host whose daemon runs, outside of the cluster."""
    host = lab.add(f"n{number}", number, **lab["n1"].options)
    install(host, release)
    host.initdb()
    lab.start_daemon(host)
    return host


def build(lab):
    """n1, n2, the drained n3 and the witness w, in synchronous mode, with an archive, slots, and the rows that a failover has lost."""
    server = {**consumers.SERVER, **archiving(lab)}
    for host in (lab.add("n1", 1, postgres=server), lab.add("n2", 2, postgres=server), lab.add("w", 9, role="witness")):
        install(host, OLD)
    lab.start(SETTINGS)
    take_backup(lab)
    lab["n1"].sql("insert into kept select generate_series(1, 1000)")

    archive = Archive(lab)
    archive.stop()   # or it would save the rows
    loss = Loss(lab, keep_mode=True)
    loss.old.sql("insert into kept values (-1), (-2)")
    loss.fail_over()
    loss.rejoin()
    archive.go_on()
    assert loss.incident()["transactions"] == 1

    primary = loss.new
    lab.join(add_host(lab, 3, OLD), primary, replace=True)
    lab.wait_healthy(90)
    primary.replctl("node", "set", "n3", "reads=off")
    primary.replctl("node", "drain", "n3")
    primary.replctl("cluster", "settings", "synchronous", "1")
    wait_for(lambda: "_repld_rule" in primary.value("show synchronous_standby_names"), 30, "commits wait for a standby")
    primary.sql("select pg_create_physical_replication_slot('backup', true)")
    primary.sql("select pg_create_logical_replication_slot('feed', 'test_decoding')", deadline=30)
    lab.consumed = set()
    consume(lab)
    lab.wait_healthy(90)
    archive.add_row()


def consume(lab):
    """Acts as the slots' consumers and their operator until every copy is usable. The rows from `feed` go into lab.consumed."""
    primary = lab.primary()

    def usable():
        if "feed" in at_risk(primary):
            acknowledge(primary, "feed")
        # Only these let a slot's catalog_xmin advance.
        primary.sql("select pg_current_xact_id()")
        primary.sql("checkpoint", deadline=30)
        changes = primary.sql("select data from pg_logical_slot_get_changes('feed', null, null) where data like 'table public.kept:%'", deadline=30)
        lab.consumed |= {int(data.rpartition(":")[2]) for data, in changes}
        primary.sql("select pg_replication_slot_advance('backup', pg_current_wal_flush_lsn())")
        copies = consumers.copies(primary)
        if {name for name, _ in copies} != {"backup", "feed"} or set(copies.values()) - set(USABLE):
            raise RuntimeError(copies)
        return True
    wait_for(usable, 60, "every copy is usable")


def stored(lab):
    """What the cluster has stored, as its users see it."""
    primary = lab.primary()

    def ask(host, *words):
        return host.replctl("cluster", *words, form="json", check=False).json
    return {
        "rows": primary.sql("select n from kept order by n"),
        "settings": {host.name: {row["key"]: row["value"] for row in ask(host, "settings")["settings"]} for host in lab.hosts.values()},
        "members": [[node.get(key) for key in ("id", "name", "priority", "location", "drained", "no_reads")]
                    for node in ask(primary, "show")["nodes"]],
        # A failover under the lab's writers may add a report of a commit that was still waiting.
        "lost rows": [(each["id"], each["status"], each["rows"]) for each in ask(primary, "lost")["incidents"]
                      if {row["table"] for row in each["rows"]} != {"lab_written"}],
        "slots and their copies": set(consumers.copies(primary)) | {(name, primary.name) for name, _ in consumers.copies(primary)},
        "events": set(primary.sql("select e::text from repld.events e", database="repld")),
        "keys": [pathlib.Path(host.key_file).read_bytes() for host in lab.hosts.values()],
    }


def check_kept(lab, before):
    """`before` is an earlier result of stored(). Adds a row."""
    primary = lab.primary()
    consume(lab)
    for name, now in stored(lab).items():
        assert before[name] and (before[name] <= now if name == "events" else before[name] == now), (name, before[name], now)

    archive = Archive(lab)
    archive.add_row()
    rows = [n for n, in primary.sql("select n from kept order by n")]
    assert archive.restored_rows() == rows and not archive.offered_twice()
    consume(lab)
    assert lab.consumed == set(rows[1000:]), (lab.consumed, rows[1000:])


def check_gate(lab):
    for host in lab.data_hosts():
        wait_for(lambda host=host: host.binary("repld-gate") in host.value("show restore_command"), 30, f"{host.name} has the gate")


def successor(lab):
    """The standby that is not drained."""
    found, = (host for host in others(lab, lab.primary()) if host.name != "n3")
    return found


def switch_over(lab):
    consume(lab)
    old, new = lab.primary(), successor(lab)
    before = timeline_of(old)
    with lab.writers() as record:
        wait_writes(record, old)
        new.replctl("standby", "switchover", limit=90)
        assert lab.wait_healthy(90) is new
        wait_writes(record, new)
    assert record.lost(new) == [] and timeline_of(new) == before + 1


def fail_over(lab):
    """The primary's host loses power, and returns."""
    consume(lab)
    old, new = lab.primary(), successor(lab)
    before = timeline_of(old)
    with lab.writers() as record:
        wait_writes(record, old)
        old.power_off()
        wait_for(lambda: lab.primaries([new]), 60, f"{new.name} is promoted")
        lab.start_daemon(old)
        assert lab.wait_healthy(90) is new
        wait_writes(record, new)
    assert [reign.node for reign in record.reigns()] == [old.name, new.name]
    assert record.lost(new) == [] and timeline_of(new) == before + 1


@functools.cache
def package_script():
    path = os.path.join(sandbox.directory(), "before-upgrade")
    with open(path, "w", encoding="utf-8") as file:
        subprocess.run([f"{REPOSITORY}/config/packages/complete-before-upgrade.sh", find_program("replctl")], stdout=file, check=True)
    return path


def before_upgrade(host, action="upgrade", script=None):
    """Runs the new package's check as root, with the host's folder as the root directory."""
    root = pathlib.Path(host.dir)
    for folder in ("etc/repld", "usr/lib"):
        (root / folder).mkdir(parents=True, exist_ok=True)
    shutil.copy(host.config, root / "etc/repld")
    done = host.run("env", f"DPKG_ROOT={root}", "sh", script or package_script(), action, check=False, unprivileged=False)
    assert not list((root / "usr/lib").iterdir())
    return done
