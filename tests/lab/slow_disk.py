"""Slow disks: a replay backlog or a shutdown checkpoint that takes a chosen time on any machine."""
import os
import shutil
import subprocess

from . import settings
from .lab import wait_for
from .network import Skipped

PAGE = 8192
DELAY = 0.02   # seconds for each page
# Only the checkpointer writes, and nothing else adds to the WAL.
SERVER = {"bgwriter_lru_maxpages": 0, "autovacuum": "off", "log_checkpoints": "on"}


def install(lab):
    """Before any server or daemon of the lab is started."""
    preload(lab, os.path.splitext(__file__)[0] + ".c")


def preload(lab, source):
    if shutil.which("cc") is None:
        raise Skipped("a C compiler is needed")
    library = os.path.join(lab.dir, "preloaded.so")
    subprocess.run(["cc", "-O1", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True, timeout=120)
    os.chmod(library, 0o755)
    lab.environment = dict(lab.environment, LD_PRELOAD=library)


def slow_down(host, kind, seconds=DELAY):
    """`kind`: "read" for replay and recovery, "write" for checkpoints, "sync" to block WAL flushes,
    "control" to block updates of the control file."""
    settings.write_file(os.path.join(host.dir, f"slow.{kind}"), " " * int(seconds * 1e6), 0o644)


def slow_fsync(host, seconds):
    """For every process on that host."""
    settings.write_file(os.path.join(host.dir, "slow.fsync"), " " * int(seconds * 1e6), 0o644)


def restore(lab):
    """Every disk is fast again."""
    for host in lab.hosts.values():
        for kind in ("read", "write", "sync", "control", "fsync"):
            path = os.path.join(host.dir, f"slow.{kind}")
            if os.path.exists(path):
                os.unlink(path)


def backlog_bytes(standby):
    return standby.value("select (pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn())::bigint")


def write_wal(primary, seconds):
    """WAL that a slow disk replays in about that time. Returns its end."""
    primary.sql("select count(pg_logical_emit_message(true, 'lab', repeat('x', %s))) from generate_series(1, %s)",
                (PAGE - 80, int(seconds / DELAY)), deadline=60)
    return primary.value("select pg_current_wal_flush_lsn()::text")


def make_backlog(primary, standbys, seconds):
    """The standbys have received WAL that they need about so many seconds to replay."""
    for host in standbys:
        slow_down(host, "read")
    end = write_wal(primary, seconds)
    for host in standbys:
        wait_for(lambda host=host: host.value("select pg_last_wal_receive_lsn() >= %s", (end,)), 60,
                 f"{host.name} has received the WAL")


def make_shutdown_slow(primary, seconds):
    """Only a shutdown checkpoint writes the pages of an unlogged table, so no checkpoint before it helps."""
    primary.sql("drop table if exists lab_dirty")
    primary.sql("create unlogged table lab_dirty (wide char(900)) with (fillfactor = 10)")
    primary.sql("insert into lab_dirty select '' from generate_series(1, %s)", (int(seconds / DELAY),), deadline=60)
    primary.sql("checkpoint", deadline=60)
    slow_down(primary, "write")
