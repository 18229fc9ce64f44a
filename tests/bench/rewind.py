"""A crashed primary's rejoin, beside crash recovery, pg_rewind and a start by hand on a copy of its data directory."""
import os
import time

from lab import settings
from lab.lab import wait_for
from lab.loss import SETTINGS, Loss

PATIENCE = 1800      # seconds
FILES = 200_000
WAL_MB = 400
ROWS_PER_MB = 6200   # of WAL
# No checkpoint shortens the recovery, and the one after a recovery by hand leaves the WAL for pg_rewind.
SERVER = {"max_wal_size": "4GB", "checkpoint_timeout": "1h", "wal_keep_size": "1GB", "autovacuum": "off"}


def _add_files(host):
    """They pass for empty tables, which would take minutes to create."""
    for number in range(FILES):
        settings.write_file(os.path.join(host.data, "base", "1", str(10**9 + number)), "")


def _until_streaming(lab, standby, primary, start):
    os.sync()
    begin = time.monotonic()
    start()
    wait_for(lambda: lab.streaming(standby, primary), PATIENCE, f"{standby.name} streams")
    return time.monotonic() - begin


def _by_hand(host, primary):
    host.pg("postgres", "--single", "-D", host.data, "template1", limit=PATIENCE)
    host.pg("pg_rewind", "-D", host.data, "--source-server", primary.dsn, limit=PATIENCE)
    settings.write_file(os.path.join(host.data, "standby.signal"), "")
    settings.write_file(os.path.join(host.data, "postgresql.auto.conf"), f"primary_conninfo = '{primary.dsn}'\n")
    host.start_server(PATIENCE)


def _measure(lab, report, name, rows):
    lab.primary().sql("create table lost (n int, body text)")
    lab.primary().sql("checkpoint")
    loss = Loss(lab, PATIENCE)
    loss.old.sql("insert into lost select n, repeat('x', 100) from generate_series(1, %s) n", (rows,), deadline=PATIENCE)
    loss.old.power_off()
    loss.fail_over()
    lab.network.heal()
    loss.new.sql("checkpoint", deadline=PATIENCE)
    plain = lab.add("plain", 3)
    plain.run("cp", "-a", loss.old.data, plain.data, limit=PATIENCE)
    floor = _until_streaming(lab, plain, loss.new, lambda: _by_hand(plain, loss.new))
    plain.stop_server()
    seconds = _until_streaming(lab, loss.old, loss.new, loss.old.start_daemon)
    report.value(f"{name}_floor", "by hand, until it streams", floor, "s")
    report.value(f"{name}_rejoin", "repld, from its start", seconds, "s")
    report.value(f"{name}_ratio", "repld / floor", seconds / floor, "")


def _build(lab):
    lab.build(data=2, settings_=dict(SETTINGS, synchronous=0, lost_rows="off"), options={"postgres": SERVER})


def many_files(lab, report, _):
    report.title(f"rewind_files: rejoin with {FILES} files")
    _build(lab)
    for host in lab.data_hosts():
        _add_files(host)
    _measure(lab, report, "rewind_files", 1)


def much_wal(lab, report, _):
    report.title(f"rewind_wal: rejoin after {WAL_MB} MB of diverged WAL")
    _build(lab)
    _measure(lab, report, "rewind_wal", WAL_MB * ROWS_PER_MB)
