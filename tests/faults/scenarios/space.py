"""Disks of PostgreSQL that are full."""
import contextlib
import os
import subprocess

from lab import sandbox

from faults.catalogue import scenario
from faults.stage import DEGRADE_DELAY, LEASE


def _own_disk(host, folder, room):
    """`folder` of a stopped server, with its content, on a file system of its own with so many bytes left. Outside of
    the data directory, as people have it: a rewind removes files in there that the source has not."""
    size = room + sum(os.path.getsize(os.path.join(top, name)) for top, _, names in os.walk(folder) for name in names)
    place = os.path.join(host.dir, "wal.disk")
    os.mkdir(place)
    owner = os.stat(host.data)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size},mode=0700,uid={owner.st_uid},gid={owner.st_gid}", "tmpfs",
                    place], check=True, timeout=20)
    inside = os.path.join(place, "pg_wal")
    subprocess.run(["cp", "-a", folder, inside], check=True, timeout=60)
    subprocess.run(["rm", "-r", folder], check=True, timeout=60)
    os.symlink(inside, folder)
    os.lchown(folder, owner.st_uid, owner.st_gid)
    return place


def small_wal_disk(trial, host, room=512 << 20):
    """pg_wal of a standby lies on a small disk of its own from now on; returns its folder. It has room for all WAL of a
    trial: PostgreSQL removes none before its next checkpoint, which may be minutes away."""
    trial.old.replctl("cluster", "pause", "--reason", "another disk")
    host.stop_server()
    place = _own_disk(host, os.path.join(host.data, "pg_wal"), room)
    host.start_server()
    trial.resume()
    return place


@contextlib.contextmanager
def full(place):
    """Not a byte is left in that folder's file system while it lasts."""
    path = os.path.join(place, "filler")
    try:
        with contextlib.suppress(OSError), open(path, "wb", buffering=0) as file:
            while True:
                file.write(b"x" * 65536)
        yield
    finally:
        os.unlink(path)


def _bulk(host):
    """WAL for two segments and more; refused where there is no room for it."""
    with contextlib.suppress(Exception):
        host.sql("create table lab_bulk as select repeat(md5(i::text), 30) from generate_series(1, 40000) i", deadline=60)
    with contextlib.suppress(Exception):
        host.sql("drop table if exists lab_bulk", deadline=10)


@scenario("S1", failover="yes", fresh=True)
def wal_disk_full_on_the_primary(trial):
    """The disk of the primary's pg_wal is full: it hands over once, waits, and is back when there is room."""
    host = trial.standbys[0]
    place = small_wal_disk(trial, host)
    host.replctl("standby", "switchover", limit=60)
    trial.restart_clock()
    with full(place):
        number = trial.fault(host, "pg_wal is full", "crash", lasting=True)
        for _ in range(5):   # segments that were there before are used again
            _bulk(host)
        trial.await_successor()
        trial.stand_still(5)
        starts = trial.log_of(host).count("starting it as a standby")
        trial.check(starts <= 6, f"its server was started {starts} times within {5 * LEASE:g} s", "I5")
    trial.end(number)
    # The server dies of it, or, started again, lacks the room for its first segment.
    trial.must_tell("No space left|pg_wal is full|exited unexpectedly", host)


@scenario("S2", topology="trio", failover="yes", fresh=True)
def wal_disk_full_on_a_candidate(trial):
    """The disk of a standby's pg_wal is full when the primary dies: the other standby is promoted."""
    host, other = trial.standbys
    place = small_wal_disk(trial, host)
    host, other = (host, other) if host is not trial.old else (other, host)
    with full(place):
        number = trial.fault(host, "pg_wal is full", lasting=True)
        # Segments that were there before are used again.
        for _ in range(5):
            _bulk(trial.old)
        trial.wait(lambda: not trial.lab.streaming(host, trial.old), 30, f"{host.name} does not stream any more")
        trial.kill_postmaster(trial.old)
        trial.await_successor()
        trial.check(trial.new is other, f"{trial.new.name} leads, not {host.name}")
    trial.end(number)


@scenario("S3", fresh=True)
def data_disk_full(trial):
    """A tablespace of the primary is full, its WAL is not: writes there are refused, nobody is elected."""
    old = trial.old
    # In a folder of its own on each of the servers, which share this machine.
    old.pg("psql", "-X", "-d", old.local_dsn, "-c", "set allow_in_place_tablespaces = on",
           "-c", "create tablespace lab_space location ''")
    place = os.path.join(old.data, "pg_tblspc", str(old.value("select oid from pg_tablespace where spcname = 'lab_space'")))
    owner = os.stat(old.data)
    inside = os.listdir(place)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size=1m,mode=0700,uid={owner.st_uid},gid={owner.st_gid}", "tmpfs",
                    place], check=True, timeout=20)
    for name in inside:
        os.mkdir(os.path.join(place, name), 0o700)
        sandbox.give(os.path.join(place, name))
    try:
        number = trial.fault(old, "a tablespace is full", lasting=True)
        refused = ""
        try:
            old.sql("create table lab_full tablespace lab_space as select repeat(md5(i::text), 30)"
                    " from generate_series(1, 4000) i", deadline=30)
        except Exception as error:   # expected here
            refused = str(error)
        trial.check("No space left" in refused, f"who writes there is refused: {refused.strip()[:100]}")
        told = old.replctl("cluster", "explain").out
        trial.check("so there is no failover" in told, "explain says why the primary is kept")
        trial.stand_still(3)
        trial.end(number)
        trial.undisturbed()
    finally:
        subprocess.run(["umount", "-l", place], check=True, timeout=20)
        old.sql("drop tablespace lab_space")


@scenario("S1.data", failover="any", fresh=True)
def standby_disk_full(trial):
    """The disk of the standby's pg_wal is full: the primary goes on, and the standby is back when there is room."""
    host = trial.standbys[0]
    place = small_wal_disk(trial, host)
    with full(place):
        number = trial.fault(host, "pg_wal is full", lasting=True)
        _bulk(trial.old)
        trial.stand_still(3 + (DEGRADE_DELAY / LEASE if trial.mode == "sync" else 0))
        trial.end(number)
        trial.undisturbed(2.0)
