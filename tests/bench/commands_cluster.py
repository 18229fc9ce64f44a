"""The commands that read or change a running cluster, and the HTTP routes. Two data nodes and a witness."""
import os

from bench.commands_meter import PATIENCE, psql, seconds_of
from lab import http
from lab.lab import Lab, wait_for

REPLICATION = "select * from pg_stat_replication"
FILES = ("select * from pg_settings", "select * from pg_hba_file_rules")
STATUS = ("cluster show", "cluster status", "cluster explain", "cluster whatif", "cluster watch --count 1", "cluster dsn", "cluster slots",
          "cluster settings", "cluster event", "cluster lost", "node status", "node status --node n2", "node check", "node check --node n2",
          "node ok-to-stop --node n2 --dry-run", "daemon status", "config check", "node start-check --dry-run", "cluster token")
ROUTES = ("/primary", "/replica", "/read-only", "/leader", "/synchronous", "/asynchronous", "/health", "/liveness", "/readiness", "/cluster",
          "/events", "/failover", "/metrics", "/patroni", "/config", "/history", "/v2/keys/service/main/leader")
# Each changes one small value on all members.
CHANGES = ("cluster pause", "cluster resume", "cluster settings failover_limit off", "node set n2 priority=90", "node voter n2 on",
           "node drain n2", "node undrain n2", "node ok-to-stop --node n2", "node ok-to-stop --node n2 --release", "primary register",
           "standby switchover --to n2 --at +1h", "cluster abort", "node adopt --yes")


def create_tables(host, count, statements="create table t%s (id int primary key, n int)"):
    """`statements` is a format() string for the table's number."""
    for first in range(0, count, 100):
        host.sql(f"do $$ begin for i in {first + 1}..{min(first + 100, count)} loop execute format('{statements}', i); end loop; end $$",
                 deadline=PATIENCE)


def _rules(count):
    return "".join(f"host db{i} app{i},ro{i} 10.{20 + i // 250}.{i % 250}.0/24 scram-sha-256\n" for i in range(count))


def _fill(lab, size):
    primary = lab["n1"]
    create_tables(primary, size.tables)
    for number in range(size.databases):
        primary.sql(f"create database tenant{number}", deadline=PATIENCE)
    primary.sql("insert into repld.events (event_time, node_id, event, successful, details) select now() - n * interval '1 s', 1,"
                " 'node_rejoin', true, repeat(md5(n::text), 3) from generate_series(1, %(count)s) n;"
                "insert into repld.monitoring_history select 1, 2, now() - n * interval '1 s', now(), '0/1', '0/1', 0, 0"
                " from generate_series(1, %(count)s) n; analyze", {"count": size.events}, database="repld", deadline=PATIENCE)
    primary.sql("checkpoint", deadline=PATIENCE)
    lab.wait_replicated(primary)


def _on_both(lab, *statements):
    return sum(psql(host, *statements) for host in lab.data_hosts())


def _reading(meter, lab):
    primary = lab["n1"]
    status = "`psql`: `pg_stat_replication`", meter.median(lambda: psql(primary, REPLICATION))
    for line in STATUS:
        meter.command(primary, line, status, reads=True)
    meter.command(lab["n2"], "standby replay status", status, reads=True)
    logins = "`psql` to each server, from each", 2 * meter.median(lambda: _on_both(lab, "select 1"))
    for line in ("cluster matrix", "cluster crosscheck"):
        meter.command(primary, line, logins, reads=True)
    files = "`psql`: settings and rules of each server", meter.median(lambda: _on_both(lab, *FILES))
    for line in ("cluster diff", "standby switchover --to n2 --dry-run", "cluster restart --dry-run"):
        meter.command(primary, line, files, reads=True)
    databases = [name for name, in primary.sql("select datname from pg_database where datallowconn")]
    catalogs = sum(psql(primary, "select count(*) from pg_class join pg_index on indrelid = oid", database=name) for name in databases)
    lab.set_synchronous(0)   # only then does it look into the databases
    meter.command(primary, "doctor", ("the same, and each database's catalog", files[1] + catalogs), reads=True)
    lab.set_synchronous(1)
    events = "`psql`: the table", meter.median(lambda: psql(primary, "select * from repld.events order by event_time desc", database="repld"))
    for form in ("", " --format json", " --format csv"):
        meter.command(primary, f"cluster event --all{form}", events, reads=True)


def _routes(meter, primary):
    floor = meter.median(lambda: seconds_of(lambda: primary.sql(REPLICATION)))
    for path, accept in [*((path, "*/*") for path in ROUTES), ("/", "text/html")]:
        name, tool, codes = f"`GET {path}`", "a login and one query", []
        with meter.daemons() as peak:
            seconds = meter.median(lambda: seconds_of(lambda: codes.append(http.ask(primary, path, timeout=30, accept=accept).code)))
            if 0 in codes:
                meter.record(name, tool, failure="no answer")
            else:
                meter.record(name, tool, seconds, floor, daemon=peak())


def _changing(meter, lab):
    primary, standby = lab["n1"], lab["n2"]
    reload = "`psql`: `ALTER SYSTEM` and a reload on each", _on_both(lab, "alter system set work_mem = '5MB'", "select pg_reload_conf()")
    for line in CHANGES:
        meter.command(primary, line, reload)
        lab.wait_healthy()
    for line in ("standby register", "standby replay pause", "standby replay resume", "standby follow --upstream primary"):
        meter.command(standby, line, reload)
    for line in ("cluster parameter work_mem 6MB", "cluster parameter work_mem=7MB temp_buffers=9MB", "node service --action reload",
                 "cluster password --generate", "cluster key"):
        meter.command(primary, line, reload)
    for number, (host, line) in enumerate(((standby, "node sync --yes"), (primary, "cluster hba --yes"))):
        with open(os.path.join(primary.data, "pg_hba.conf"), "a", encoding="utf-8") as file:
            file.write(f"host shop web{number} 172.16.0.0/16 scram-sha-256\n")
        primary.sql("select pg_reload_conf()")
        meter.command(host, line, reload)
    delete = psql(primary, "begin", "delete from repld.events", "delete from repld.monitoring_history", "rollback", database="repld")
    meter.command(primary, "cluster cleanup --keep-history 0 --events", ("`psql`: `DELETE`", delete))


def _plain_server(lab):
    """Seconds of a restart, and of a promotion, of a server that repld does not manage."""
    plain = lab.add("plain", 5)
    plain.initdb()
    plain.start_server()
    restart = seconds_of(lambda: (plain.stop_server(), plain.start_server()))
    plain.stop_server()
    plain.run("touch", os.path.join(plain.data, "standby.signal"))
    plain.start_server()
    promotion = plain.pg("pg_ctl", "promote", "-D", plain.data).seconds
    plain.stop_server()
    del lab.hosts["plain"]
    return restart, promotion


def _roles(meter, lab):
    n1, n2, witness = lab["n1"], lab["n2"], lab["w"]
    restart, promotion = _plain_server(lab)
    switch = restart + promotion
    for host, line, floor in ((n2, "node service --action restart", ("`pg_ctl`: a restart", restart)),
                              (n1, "cluster restart", ("two restarts and a promotion", restart + switch))):
        meter.command(host, line, floor)
        primary = lab.wait_healthy(120)
    standby = n2 if primary is n1 else n1
    meter.command(standby, "standby switchover", ("a restart and a promotion", switch))
    primary = lab.wait_healthy(120)
    meter.command(primary, f"node prepare-stop --pid {primary.postmaster()}", ("a restart and a promotion", switch), name="`node prepare-stop`")
    old = lab.wait_healthy(120)
    new = n2 if old is n1 else n1
    query = "`psql`: one query", psql(old, "select 1")
    meter.command(new, "node rejoin --dry-run", query)
    old.replctl("cluster", "settings", "failover", "manual")
    old.power_off()
    wait_for(lambda: not lab.show(new)["leader"], 60, "the lease has ended")
    meter.command(new, "standby promote", ("`pg_ctl promote`", promotion))
    meter.command(new, f"primary unregister --node {old.name} --force", query, name="`primary unregister`")
    meter.command(new, "witness unregister --node w", query, name="`witness unregister`")
    witness.power_off()
    meter.command(new, "cluster dissolve --yes", query)


def measure(meter, sizes):
    for meter.size in sizes:
        with Lab("commands") as meter.lab:
            lab = meter.lab.build(data=2, options={"hba": _rules(meter.size.rules)})
            _fill(lab, meter.size)
            _reading(meter, lab)
            _routes(meter, lab["n1"])
            _changing(meter, lab)
            _roles(meter, lab)
