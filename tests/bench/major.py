"""How long nobody can write while PostgreSQL is upgraded: by `cluster upgrade`, and by pg_upgrade alone on a copy of the same
data."""
import os
import time

from lab import versions
from lab.host import Host
from lab.lab import wait_for
from lab.network import Skipped

TABLES = 1000
BATCH = 100   # tables of one transaction: each takes four locks
CHUNK = 64    # MB of one statement
ROW = 100     # bytes, about


def _fill(host, megabytes):
    for first in range(0, TABLES, BATCH):
        host.sql(f"do $$ begin for i in {first}..{first + BATCH - 1} loop"
                 " execute format('create table small_%s (id bigint primary key, word text)', i); end loop; end $$", deadline=120)
    rows = CHUNK * 1024 * 1024 // ROW
    for number in range(-(-megabytes // CHUNK)):
        host.sql(f"create table large_{number} as select n, repeat(md5(n::text), 2) as words"
                 f" from generate_series(1, {rows}) n", deadline=600)
    host.sql("checkpoint", deadline=600)


def pg_upgrade_alone(host, folder, version):
    """Seconds of pg_upgrade --link, with both servers stopped. The data are a copy."""
    old, new = os.path.join(host.dir, "copy"), os.path.join(host.dir, "copy-new")
    host.run("cp", "-a", host.data, old, limit=1200)
    checksums = ["--no-data-checksums"] if version >= 18 else []
    host.run(os.path.join(folder, "initdb"), "-D", new, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C.UTF-8",
             *checksums, limit=120)
    begin = time.monotonic()
    host.run(os.path.join(folder, "pg_upgrade"), "--link", "-b", host.lab.bin_dir, "-B", folder, "-d", old, "-D", new, "-U",
             "postgres", "-s", host.run_dir, "-j", str(os.cpu_count()), limit=1200)
    seconds = time.monotonic() - begin
    host.run("rm", "-rf", old, new, limit=600)
    return seconds


def upgrade(lab, report, arguments):
    version, folder = versions.programs(arguments.to)
    for number in (1, 2, 3):
        sockets = os.path.join(lab.dir, f"n{number}", "run")
        lab.add(f"n{number}", number, postgres={"unix_socket_directories": f"'{sockets}'"})
    lab.each(Host.initdb, lab.data_hosts())
    primary = lab["n1"]
    primary.start_server()
    before = primary.value("select current_setting('server_version_num')::int / 10000")
    if before >= version:
        raise Skipped(f"the servers are of PostgreSQL {before}, not older than {version}")
    _fill(primary, arguments.megabytes)
    report.title(f"major upgrade: PostgreSQL {before} to {version}, {TABLES} tables, {arguments.megabytes} MB")
    primary.stop_server()
    alone = pg_upgrade_alone(primary, folder, version)
    primary.start_server()
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1")
    standbys = [lab["n2"], lab["n3"]]
    for host in standbys:
        lab.join(host, primary, replace=True)
    lab.wait_healthy(120)
    with lab.writers([primary]) as record:
        wait_for(lambda: len(record.acknowledged()) > 200, 30, "writers write")
        begin = time.monotonic_ns()
        done = primary.replctl("cluster", "upgrade", "--to", str(version), "--bin-directory", folder, form="json", limit=1800)
        moment = time.monotonic_ns()
        wait_for(lambda: record.first("n1", after=moment), 60, "writes to the new server")
        gap = record.longest_gap(since=begin).seconds
        wait_for(lambda: any(lab.streaming(host, primary) for host in standbys), 1800, "a standby streams")
        first = (time.monotonic_ns() - moment) / 1e9
        lab.wait_healthy(1800)
        whole = (time.monotonic_ns() - moment) / 1e9
    report.value("major_alone", "pg_upgrade --link alone", alone, "s")
    report.value("major_gap", "cluster upgrade: longest gap between acknowledged writes", gap, "s")
    report.value("major_told", "what the command says of it", done.json["interrupted_ms"] / 1e3, "s")
    report.value("major_ratio", "the gap, in times of pg_upgrade alone", gap / alone, "")
    report.value("major_standby", "then a standby streams after", first, "s")
    report.value("major_whole", "and the cluster is whole after", whole, "s")
    report.value("major_lost", "acknowledged writes lost", len(record.lost(primary)), "writes")
