"""The traces of repld in a server: docs/design/audit.md lists them, and is read here. A server before `cluster create`, after
`node leave`, and after the lines for a server that has left, typed as they stand there."""
import fnmatch
import os
import re
import subprocess

import pytest

from conftest import SETTINGS, needs_product
from lab.lab import REPOSITORY, wait_for
from lab.manual import example

PAGE = os.path.join(REPOSITORY, "docs", "design", "audit.md")
# Files that PostgreSQL writes by itself while it runs.
OF_POSTGRES = {"postmaster.pid", "postmaster.opts", "current_logfiles", "pg_internal.init", "postgresql.auto.conf",
               "backup_label.old", "tablespace_map.old", "backup_manifest"}


def page():
    with open(PAGE, encoding="utf-8") as file:
        return file.read()


def named():
    """The patterns in the first column of the table."""
    rows = [line.split("|")[1] for line in page().split("## What repld adds")[1].splitlines()
            if line.startswith("| ") and line.count("|") == 5]
    names = [name for row in rows for name in re.findall(r"`([^`]+)`", row)]
    assert len(rows) > 10 and len(names) > len(rows)
    return names


def steps():
    return example("uninstall.md#a-server-that-has-left")


def files_of(host):
    """Mode, and target of a link, of the files in the data directory, of history files in pg_wal, and of those beside."""
    found = {}
    places = [(host.data, ""), (os.path.join(host.data, "pg_wal"), "pg_wal/")]
    for folder, prefix in places:
        for name in os.listdir(folder):
            path = os.path.join(folder, name)
            if name in OF_POSTGRES or (prefix and not name.endswith(".history")):
                continue
            if prefix and b"repld" not in open(path, "rb").read():
                continue
            status = os.lstat(path)
            found[prefix + name] = (oct(status.st_mode), os.readlink(path) if os.path.islink(path) else "")
    found["the data directory"] = (oct(os.stat(host.data).st_mode), "")
    for name in os.listdir(host.dir):
        if name.startswith("pgdata") and name != "pgdata":
            found[name] = ("beside", "")
    return found


def picture(host):
    """Everything of a server that repld could have changed, as name -> value."""
    rows = host.sql("select name, setting, source || coalesce(sourcefile, '') from pg_settings"
                    " where source in ('configuration file', 'command line', 'environment variable')")
    seen = {name: (setting, source) for name, setting, source in rows}
    seen.update(files_of(host))
    for table, column in (("pg_replication_slots", "slot_name"), ("pg_roles", "rolname"), ("pg_database", "datname"),
                          ("pg_namespace", "nspname"), ("pg_extension", "extname")):
        for (name,) in host.sql(f"select {column}::text from {table} where {column} !~ '^pg_(toast_)?temp'"):
            seen[name] = seen.get(name, ()) + (table,)
    return seen


def differences(before, after):
    return sorted(name for name in before.keys() | after.keys() if before.get(name) != after.get(name))


def take_off(host):
    """The lines of the page, as somebody would paste them into a shell."""
    environment = dict(host.environment(), PGDATA=host.data, PGHOST=host.run_dir, PGPORT=str(host.port), PGUSER="postgres",
                       PATH=host.lab.bin_dir + ":" + os.environ["PATH"])
    done = subprocess.run(host.words(["bash", "-eu"]), input=steps(), env=environment, cwd=host.dir,
                          capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0 and "ERROR" not in done.stderr, done.stdout + done.stderr


@pytest.fixture
def lab(new_lab):
    needs_product()
    lab = new_lab()
    for number in (1, 2):
        lab.add(f"n{number}", number, postgres={"synchronous_standby_names": "''"})
    lab.add("w", 9, role="witness")
    lab.each(type(lab["n1"]).initdb, lab.data_hosts())
    lab["n1"].start_server()
    return lab


def test_only_what_the_page_names_stays_and_nothing_after_its_steps(lab):
    n1, n2 = lab["n1"], lab["n2"]
    before = picture(n1)
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    lab.join(n2, n1, replace=True)
    lab.join(lab["w"], n1)
    lab.wait_healthy()
    # It is a standby, a primary and a standby again, and is started by repld.
    n2.replctl("standby", "switchover", limit=60)
    lab.wait_healthy(60)
    n1.replctl("standby", "switchover", limit=60)
    lab.wait_healthy(60)
    n2.replctl("standby", "switchover", limit=60)
    assert lab.wait_healthy(60) is n2
    n1.replctl("node", "leave", limit=90)
    left = differences(before, picture(n1))
    unnamed = [name for name in left if not any(fnmatch.fnmatch(name, pattern) for pattern in named())]
    assert not unnamed, f"docs/design/audit.md does not name {unnamed}"
    for name in ("repld.member", "repld.standby.signal.spare", "repld_2", "primary_conninfo", "primary_slot_name"):
        assert name not in left, "goes with node leave"

    n1.pg("pg_ctl", "promote", "-D", n1.data, "-w", "-s")
    wait_for(lambda: not n1.value("select pg_is_in_recovery()"), 20, "it is promoted")
    n1.stop_daemon()
    take_off(n1)
    assert differences(before, picture(n1)) == []

    # The last one, a primary. It can move to a new timeline without a standby, as the warning about the archive says.
    timeline = "select ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int"
    earlier = n2.value(timeline)
    n2.replctl("node", "service", "--action", "restart", "--failover", limit=90)
    assert lab.wait_healthy(60, members=[n2, lab["w"]]) is n2
    assert n2.value(timeline) == earlier + 1
    lab["w"].replctl("witness", "unregister", "--node", "w", check=False, limit=60)
    n2.replctl("node", "leave", limit=90)
    n2.stop_daemon()
    lab["w"].stop_daemon()
    take_off(n2)
    assert not n2.value("select pg_is_in_recovery()")
    gone = picture(n2)
    assert not [name for name in gone if "repld" in name and ".repld-old-" not in name]
