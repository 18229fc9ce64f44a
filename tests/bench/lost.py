"""How long `cluster lost` delays a rejoin, and the daemon's memory, beside the same rejoin with lost_rows off."""
import time

from lab.loss import SETTINGS, Loss, forget_reports

PATIENCE = 1800      # seconds
ROWS = 10_000
PAGES_PER_MB = 128
BATCH_MB = 256


def _fill(host, megabytes):
    """A page for each row, and little WAL: the fill factor leaves the rest of each page empty."""
    host.sql("create table orders (id int primary key, version int, body text) with (fillfactor = 10);"
             "alter table orders alter body set storage plain")
    for first in range(0, megabytes, BATCH_MB):
        last = min(first + BATCH_MB, megabytes)
        host.sql("insert into orders select n, 0, repeat('x', 420) from generate_series(%s, %s) n",
                 (first * PAGES_PER_MB + 1, last * PAGES_PER_MB), deadline=PATIENCE)
    host.sql("create table news (id bigserial primary key, body text)")
    host.sql("vacuum orders", deadline=PATIENCE)


def _peak_megabytes(host):
    with open(f"/proc/{host.daemon.pid}/status", encoding="utf-8") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("VmHWM")) / 1024


def _rejoin(lab, rows, megabytes):
    """Half of the rows are updates all over the large table, the others inserts. Returns the loss and its rejoin's seconds."""
    forget_reports(lab)
    lab.primary().sql("checkpoint", deadline=PATIENCE)
    loss = Loss(lab, PATIENCE)
    updates = min(rows // 2, ROWS // 2, megabytes * PAGES_PER_MB)
    loss.old.sql("update orders set version = version + 1 where id in (select n * %s from generate_series(1, %s) n)",
                 (megabytes * PAGES_PER_MB // updates, updates), deadline=PATIENCE)
    loss.old.sql("insert into news (body) select repeat('y', 100) from generate_series(1, %s)", (rows - updates,),
                 deadline=PATIENCE)
    loss.fail_over()
    begin = time.monotonic()
    loss.rejoin()
    return loss, time.monotonic() - begin


def delay(lab, report, arguments):
    report.title(f"lost: rejoin after losing rows of a database of {arguments.megabytes} MB")
    lab.build(data=2, settings_=dict(SETTINGS, synchronous=0))
    _fill(lab.primary(), arguments.megabytes)
    lab.primary().replctl("cluster", "settings", "lost_rows", "off")
    _, floor = _rejoin(lab, ROWS, arguments.megabytes)
    report.value("lost_floor", f"{ROWS} rows, lost_rows off: rejoin", floor, "s")
    lab.primary().replctl("cluster", "settings", "lost_rows", "on")
    for rows in (ROWS, 10 * ROWS):
        before = _peak_megabytes(lab.primary())
        loss, seconds = _rejoin(lab, rows, arguments.megabytes)
        incident = loss.incident()
        report.value(f"lost_{rows}_rows", f"{rows} rows: reported", len(incident["rows"]), "rows")
        report.value(f"lost_{rows}_extraction", f"{rows} rows: extraction", incident["seconds"], "s")
        report.value(f"lost_{rows}_ratio", f"{rows} rows: rejoin / floor", seconds / floor, "")
        report.value(f"lost_{rows}_memory", f"{rows} rows: growth of the daemon's peak", _peak_megabytes(loss.old) - before, "MB")
