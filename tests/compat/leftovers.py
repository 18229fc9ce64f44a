"""For record.py: the files of a rewind, of archiving and the gate, of clones by a command, and keys and certificates."""
from __future__ import annotations

import os
import shutil
import sys
from typing import TYPE_CHECKING

sys.path.append(os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "integration"))

import restorable  # noqa: E402
from lab import loss  # noqa: E402
from lab.host import Host  # noqa: E402
from lab.lab import wait_for  # noqa: E402
from lab.pki import Site  # noqa: E402

if TYPE_CHECKING:
    from .record import Recorder

# Without the lab's path: the gate's prefix has a checksum of it, which scrubbing would break.
RESTORE_COMMAND = "cp ../../archive/%f %p"


def rewind(r: Recorder) -> Host:
    """Of a primary with WAL that is not archived. Returns that host."""
    old = r.lab.primary()
    with open(os.path.join(old.dir, "stall"), "w", encoding="ascii"):
        pass
    old.run("sh", "-c", f"touch {old.dir}/linked.conf && ln -s {old.dir}/linked.conf {old.data}")
    for _ in range(2):
        old.sql("select pg_logical_emit_message(true, 'lab', ''), pg_switch_wal()")
    failover = loss.Loss(r.lab)
    old.sql("create table discarded (n int)")
    failover.fail_over()
    failover.rejoin()
    for pattern in ("rewind-under-way", "rewind-config/.+", "rewind-undo/.+", "rewind-unarchived", "rewound",
                    "archiving/[^/]+"):
        r.keep_written("state", pattern)
    r.keep_written("data", "pgdata.repld-links/.+")
    r.keep("state/divergent", old.dir, "state", "divergent")
    copies = os.path.join(old.dir, "state", "unarchived")
    wait_for(lambda: any("." not in name for name in os.listdir(copies)) if os.path.isdir(copies) else False, 60, "WAL is copied")
    r.keep("state/unarchived", copies)
    return old


def gate(r: Recorder, standby: Host) -> None:
    r.keep_state(standby, "archive-gate", containing="fork_")
    r.keep("gate/record", standby.data, "base/pgsql_tmp/pgsql_tmp.repld/segment/record")
    r.keep("gate/auto.conf.copied", standby.data, "postgresql.auto.conf")
    standby.sql("alter system set restore_command = %s", (RESTORE_COMMAND,))
    standby.sql("select pg_reload_conf()")
    wait_for(lambda: standby.value("show restore_command").startswith(": repld gate; "), 60, "the command has the prefix")
    r.keep("gate/auto.conf.own", standby.data, "postgresql.auto.conf")


def clones_by_command(r: Recorder, standby: Host) -> None:
    """In place, with a linked pg_wal, and then beside. The first command copies repld's files while they exist."""
    standby.stop_daemon()
    standby.stop_server()
    wal = os.path.join(standby.data, "pg_wal")
    os.symlink(shutil.move(wal, os.path.join(standby.dir, "wal")), wal)
    r.lab.start_daemon(standby)
    r.lab.wait_healthy(90)
    restorable.back_up(r.lab, "first")
    standby.run("sh", "-c", f"mkdir -p {standby.data}/log && echo line > {standby.data}/log/server")
    state, data = restorable.folder(r.lab, "state"), restorable.folder(r.lab, "data")
    restore = f"cp -a {r.lab.dir}/backups/first/. %d"
    command = (f"touch work && cp -a {standby.dir}/state/repair-* {state} && cp -a {standby.data}.repld-logs {data} && "
               f"rm -rf %d/base %d/global %d/pg_wal && {restore}")
    standby.replctl("standby", "clone", "--yes", "--in-place", "--command", command, limit=240)
    r.keep("state", state)
    r.keep("data", data)
    r.lab.wait_healthy(90)
    standby.replctl("standby", "clone", "--yes", "--command", restore, limit=240)
    r.keep_written("data", "pgdata.repld-clone-by")


def archiving(r: Recorder) -> None:
    """`r`: a Recorder with an empty lab, as for the other parts."""
    options = restorable.options(r.lab)
    # repld keeps a copy of a file whose command was killed, and takes a refused partial segment from the archiver.
    faults = "test ! -e ../stall || kill -9 $$; case %f in *.partial) exit 1;; esac"
    archive_command = f"'{faults}; {options['postgres']['archive_command'][1:]}"
    options["postgres"].update(archive_command=archive_command, restore_command=f"'{RESTORE_COMMAND}'")
    for number in (1, 2):
        r.add(f"n{number}", number, **options)
    r.add("w", 9, role="witness")
    r.lab.start(loss.SETTINGS)
    old = rewind(r)
    gate(r, old)
    r.keep_written("state", "taken-from-archiver/.+")
    os.unlink(os.path.join(old.dir, "stall"))
    r.lab.wait_healthy(90)
    clones_by_command(r, old)


def keys(r: Recorder) -> None:
    primary, standby = r.add("n1", 1), r.add("n2", 2)
    r.lab.start()
    primary.replctl("cluster", "key")
    r.keep_written("state", "other-keys")
    primary.replctl("cluster", "password", "--generate")
    r.keep_written("state", "pgpass.other")
    r.lab.wait_healthy(90)
    primary.replctl("cluster", "dissolve", "--yes", limit=120)
    r.keep("data/standby.pgpass", standby.data, "standby.pgpass")


def certificates(r: Recorder) -> None:
    site = Site(os.path.join(r.lab.dir, "site"))
    primary = r.add("n1", 1, site=site)
    r.add("n2", 2, site=site)
    r.lab.start()
    r.keep_state(primary, "certificates.members", containing="sha256")
    r.keep("state/certificates.accepted", primary.dir, "state", "certificates.accepted")
