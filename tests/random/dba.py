"""What a DBA does to hosts without repld. Most functions are the command "!NAME" of the plan."""
import contextlib
import os
import pathlib
import signal
import subprocess

import psycopg2

import oracles
from lab import processes, settings
from lab.lab import NotInTime, wait_for

# The drill's clients use another port, so production's stay out.
DRILL_PORT = 5433
DRILL = f"port = {DRILL_PORT}\narchive_mode = off\nsynchronous_standby_names = ''\n"
FOREIGN_ROWS = f"insert into lab_written select '{oracles.FOREIGN}', generate_series(-3000, -1) on conflict do nothing"


def drill(stage, host):
    """On a node that has left. It ends stopped, with its former configuration."""
    path = pathlib.Path(host.data, "postgresql.auto.conf")
    before = path.read_text(encoding="utf-8")
    host.stop_server(check=False)
    # Without the gate, PostgreSQL never finishes starting if the archive returns a page for every history file.
    path.write_text(before + DRILL + "restore_command = ''\n" * stage.has_outage, encoding="utf-8")
    host.start_server(300)
    # A recovery conflict can cancel pg_promote() while the remaining WAL is replayed.
    host.pg("pg_ctl", "promote", "-w", "-t", "110", "-D", host.data, limit=120)
    host.pg("psql", "-X", "-d", f"{host.local_dsn} port={DRILL_PORT}", "-v", "ON_ERROR_STOP=1",
            "-c", FOREIGN_ROWS, "-c", "select pg_logical_emit_message(true, 'ballast', repeat('x', 10000000))", limit=120)
    host.stop_server()
    path.write_text(before, encoding="utf-8")


def test_restore(stage, _):
    """On a host outside the cluster, with archiving left on."""
    store = f"{stage.tool.store} && echo %f >> {stage.foreign_files}"
    with stage.restore("base", stage.tool.fetch, f"archive_mode = on\narchive_command = '{store}'\n") as copy:
        copy.sql(FOREIGN_ROWS, deadline=60)
        segment = copy.value("select pg_walfile_name(pg_switch_wal())")
        with contextlib.suppress(NotInTime):   # the archive may have that name already
            wait_for(lambda: stage.tool.has(copy, segment), 10, "the copy has archived")


def clean_archive(stage, timeline):
    """As `cluster show` advises once a test restore has taken the cluster's own timeline ID."""
    names = stage.foreign_files.read_text(encoding="ascii").split()
    foreign = {name for name in names if name.startswith(f"{timeline:08X}")}
    for name in foreign:
        stage.app.run("find", stage.archive, "-type", "f", "-name", f"{name}*", "-delete")
    stage.foreign_files.write_text("".join(f"{name}\n" for name in names if name not in foreign), encoding="ascii")
    if foreign:
        stage.take_backup("base")


def promote(stage, host, daemon):
    """Clients are not kept out. Their writes are excused until the fence, which has to come within a lease."""
    with stage.rogue(host):
        if daemon == "down":   # a running one mostly fences before the promotion has ended
            stage.stopped.add(host)
            stage.signal_daemon(host, signal.SIGKILL)
        with contextlib.suppress(psycopg2.OperationalError):   # the fence may come before the answer
            host.sql("select pg_promote()", deadline=70)
        stage.stopped.discard(host)
        try:
            wait_for(lambda: not stage.lab.primaries([host]), stage.lease, f"{host.name} is fenced")
        except NotInTime as error:
            stage.complain("one writer", [str(error)])


def burst(_, host):
    """Six more segments, unless the disk is full."""
    with contextlib.suppress(psycopg2.OperationalError):
        for _ in range(6):
            host.sql("select pg_logical_emit_message(true, 'ballast', ''), pg_switch_wal()", database="ballast", deadline=30)


def wipe(_, host):
    host.wipe_data()
    host.run("sh", "-c", f"rm -rf state {host.key_file} && mkdir -m 700 state")


def _resize(host, size):
    subprocess.run(["mount", "-o", f"remount,size={size}", host.dir], check=True, timeout=20)


def _fill(host):
    host.run("sh", "-c", "cat /dev/zero >> filler", check=False)


def fill_disk(_, host):
    disk = os.statvfs(host.dir)
    _resize(host, (disk.f_blocks - disk.f_bfree) * disk.f_frsize + (32 << 20))
    _fill(host)


def free_disk(stage, host):
    _resize(host, stage.DISK)
    host.run("rm", "-f", "filler")


def break_start(_, host):
    """PostgreSQL refuses a data directory that others may write to."""
    os.chmod(host.data, 0o777)
    if pid := host.postmaster():
        processes.send(pid, signal.SIGKILL)


def allow_start(_, host):
    os.chmod(host.data, 0o700)


def unmount_data(_, host):
    os.rename(host.data, host.data + ".unmounted")


def mount_data(_, host):
    with contextlib.suppress(FileNotFoundError):
        os.rename(host.data + ".unmounted", host.data)


def damage_wal(_, host):
    """One byte, halfway through what a paused standby has received and not replayed."""
    replayed, received, size, timeline = host.sql(
        "select pg_last_wal_replay_lsn() - '0/0', pg_last_wal_receive_lsn() - '0/0', bytes_per_wal_segment, "
        "(select received_tli from pg_stat_wal_receiver) from pg_control_init()")[0]
    segment, offset = divmod(int(replayed + received) // 2, size)
    if timeline and received - replayed > 2:
        name = "{:08X}{:08X}{:08X}".format(timeline, *divmod(segment, (1 << 32) // size))
        with open(os.path.join(host.data, "pg_wal", name), "r+b") as file:
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 0xFF]), offset)


def remove_program(_, host):
    host.run("rm", "archiver")


def install_program(_, host):
    settings.write_file(os.path.join(host.dir, "archiver"), "#!/bin/sh\n", 0o755)


def remove_certificate(stage, host):
    """A new Debian host has a self-signed one."""
    host.run("openssl", "req", "-x509", "-key", f"{stage.app.dir}/node.key", "-subj", "/CN=snakeoil", "-out", "snakeoil.crt")
    _alter_system(host, f"set ssl_cert_file = '{host.dir}/snakeoil.crt'")


def install_certificate(_, host):
    _alter_system(host, "reset ssl_cert_file")


def _alter_system(host, words):
    wait_for(lambda: [host.sql(f"alter system {words}"), host.sql("select pg_reload_conf()")], 100, f"{host.name} is reconfigured")


def expect(stage, host, pattern, sustain=lambda _: None):
    """Runs `doctor` until it reports what is wrong with the host."""
    def complaints():
        sustain(host)
        return list(oracles.doctor(host.replctl("doctor", form="json", check=False, limit=120).json["findings"], host.name, pattern))
    try:
        wait_for(lambda: not complaints(), 30, "doctor reports it")
    except NotInTime:
        stage.complain("doctor", complaints())


def expect_full(stage, host):
    """A checkpoint or a restartpoint may free space, so the disk is filled up before each look."""
    expect(stage, host, "full|space", _fill)
