"""What lost rows cost: saving them, listing them and restoring them, for three shapes of a loss."""
import os

from bench.commands_cluster import create_tables
from bench.commands_meter import PATIENCE, seconds_of
from lab import settings
from lab.lab import Lab
from lab.loss import SETTINGS, Loss, forget_reports


def _script(host, text):
    """Seconds for psql to run it."""
    path = os.path.join(host.dir, "plain.sql")
    settings.write_file(path, text)
    return host.pg("psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-d", host.local_dsn, "-f", path, limit=PATIENCE).seconds


# Each shape creates its tables, and returns the lost statements, the queries for their rows, and plain statements that write the same.
def _transactions(primary, size):
    primary.sql("create type region as enum ('eu', 'us'); create table orders (region region, id int, item text, primary key (region, id));"
                "create table twin (like orders including all); insert into orders select 'eu', -generate_series(1, %s)",
                (10 * size.lost_rows,), deadline=PATIENCE)
    primary.sql("analyze orders")

    def inserts(table):
        return "".join(f"insert into {table} values ('eu', {n}, '{n:032x}');\n" for n in range(1, size.lost_rows + 1))
    keys = f"select * from orders where region = 'eu' and id = any ('{{{','.join(map(str, range(1, size.lost_rows + 1)))}}}');"
    return "set synchronous_commit = off;\n" + inserts("orders"), keys, inserts("twin")


def _tables(primary, size):
    create_tables(primary, size.tables, "create table t%s (id int primary key, n int); insert into t%1$s values (1, 0), (2, 0)")

    def each(statement):
        return "".join(statement.format(f"t{number + 1}") + ";\n" for number in range(size.tables))
    return each("update {} set n = 1 where id = 1"), each("select * from {} where id = 1"), each("update {} set n = 1 where id = 2")


def _value(primary, size):
    primary.sql("create table uploads (id int primary key, body bytea)")
    value = os.urandom(size.lost_value * 1000).hex()
    return f"insert into uploads values (1, '\\x{value}');", "select u from uploads u;", f"insert into uploads values (2, '\\x{value}');"


def _lose(meter, lab, statements, queries):
    """Returns the loss, the seconds to read its rows with psql, those of the extraction, and the daemons' peak."""
    forget_reports(lab)
    lab.primary().sql("checkpoint", deadline=PATIENCE)
    loss = Loss(lab, PATIENCE)
    _script(loss.old, statements + "\nset synchronous_commit = on; select pg_logical_emit_message(true, 'flush', '');")
    floor = meter.median(lambda: _script(loss.old, queries))
    loss.fail_over()
    with meter.daemons() as peak:
        loss.rejoin()
        megabytes = peak()
    incident = loss.incident()
    if incident["status"] != "complete":
        raise RuntimeError(f"the report is {incident['status']}: {incident['omissions'][:3]}")
    return loss, floor, incident["seconds"], megabytes


def measure(meter, sizes):
    with Lab("lost") as meter.lab:
        lab = meter.lab.build(data=2, settings_={**SETTINGS, "lost_rows_max_size": "500MB", "lost_rows_timeout": "5min"})
        lab.primary().sql("create table one (id int primary key)")
        _, _, start, _ = _lose(meter, lab, "insert into one values (1);", "table one;")
        meter.note(f"Saving one lost row takes {start:.2f} s, nearly all for the temporary server; that is subtracted from *saving*.")
        for meter.size in sizes:
            lab.primary().sql("drop schema public cascade; create schema public", deadline=PATIENCE)
            for label, shape in (("transactions", _transactions), ("tables", _tables), ("large value", _value)):
                statements, queries, plain = shape(lab.primary(), meter.size)
                loss, floor, seconds, peak = _lose(meter, lab, statements, queries)
                reading = "`psql` reads the rows", floor
                meter.record(f"lost {label}: saving", reading[0], max(0.01, seconds - start), floor, daemon=peak)
                meter.command(loss.new, "cluster lost --format json", reading, f"lost {label}: `cluster lost --format json`", reads=True)
                script = meter.command(loss.new, "cluster lost --sql", reading, f"lost {label}: `cluster lost --sql`", reads=True)
                if script:
                    meter.record(f"lost {label}: the script", "the plain statements", seconds_of(lambda: loss.apply(script.out)),
                                 _script(loss.new, plain))
            meter.command(loss.new, "cluster lost --acknowledge", ("`psql`: one query", _script(loss.new, "select 1;")))
