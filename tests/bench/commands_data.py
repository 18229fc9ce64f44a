"""The commands that copy the data: joining, cloning, restoring with pgBackRest, and a major upgrade."""
import os
import shutil

from bench import major
from bench.commands_cluster import create_tables
from bench.commands_meter import PATIENCE, psql, seconds_of
from lab import settings, versions
from lab.lab import Lab, wait_for

ROWS_PER_MB = 1000


def _archiving(lab):
    """The options of a data host, and the words before a pgBackRest command. One file serves both hosts."""
    config = os.path.join(lab.dir, "pgbackrest.conf")
    tool = ["pgbackrest", f"--config={config}", "--stanza=main"]
    return {"postgres": {"archive_mode": "on", "archive_command": f"'{' '.join(tool)} archive-push %p'"},
            "backup": {"tool": "pgbackrest", "options": f"--config={config}"}}, tool


def _start_primary(lab, size, tool):
    primary = lab["n1"]
    primary.initdb()
    if tool:
        settings.write_file(os.path.join(lab.dir, "pgbackrest.conf"),
                            f"[global]\nrepo1-path={primary.dir}/repository\nlog-level-file=off\nlock-path={primary.dir}/lock\nstart-fast=y\n"
                            f"compress-type=lz4\n[main]\npg1-path={primary.data}\npg1-socket-path={primary.run_dir}\n"
                            f"pg1-port={primary.port}\npg1-user=postgres\n")
    primary.start_server()
    if tool:
        primary.run(*tool, "stanza-create")
    primary.sql("create table orders as select n, repeat(md5(n::text), 30) from generate_series(1, %s) n", (size.megabytes * ROWS_PER_MB,),
                deadline=PATIENCE)
    primary.sql("vacuum freeze orders", deadline=PATIENCE)
    primary.sql("checkpoint", deadline=PATIENCE)


def _copy_by_hand(host, copy, is_ready):
    """Seconds for `copy(directory)`, and a start until the query `is_ready` is true."""
    directory = os.path.join(host.dir, "plain")

    def by_hand():
        copy(directory)
        host.pg("pg_ctl", "start", "-D", directory, "-s", "-l", os.path.join(host.dir, "log", "plain.log"), "-t", str(PATIENCE),
                "-o", "-p 7001 -c archive_mode=off -c listen_addresses= -c logging_collector=off", limit=PATIENCE)
        wait_for(lambda: host.pg("psql", "-XAt", "-d", f"{host.local_dsn} port=7001", "-c", is_ready).out == "t\n", PATIENCE, is_ready)
    seconds = seconds_of(by_hand)
    host.pg("pg_ctl", "stop", "-D", directory, "-m", "immediate", "-s")
    shutil.rmtree(directory)
    return seconds


def _join(meter, lab):
    primary, standby, witness = lab["n1"], lab["n2"], lab["w"]
    for host in lab.hosts.values():
        lab.start_daemon(host)
    query = "`psql`: one query", psql(primary, "select 1")
    meter.command(primary, "cluster create", ("`psql`: a role and a database", psql(primary, "create role plain", "create database plain")))
    copy = "`pg_basebackup` and a start", _copy_by_hand(
        standby, lambda to: standby.pg("pg_basebackup", "-d", primary.dsn, "-D", to, "-R", "-c", "fast", limit=PATIENCE),
        "select count(*) = 1 from pg_stat_wal_receiver where status = 'streaming'")
    for host, command, floor in ((standby, "node join", copy), (witness, "witness join", query)):
        token = primary.replctl("cluster", "token").out.strip()
        meter.command(host, f"{command} {primary.peer} --token {token}", floor, name=f"`{command}`")
    lab.wait_healthy(PATIENCE)
    meter.command(standby, "standby clone --yes", copy)
    lab.wait_healthy(PATIENCE)
    return query


def _restore(meter, lab, tool):
    primary = lab["n1"]
    primary.run(*tool, "--type=full", "backup", limit=PATIENCE)
    primary.sql("select pg_create_restore_point('before')")
    primary.sql("drop table orders")
    segment = primary.value("select pg_walfile_name(pg_switch_wal())")
    wait_for(lambda: primary.value("select last_archived_wal >= %s from pg_stat_archiver", (segment,)), PATIENCE, "it is archived")
    target = "--type=name", "--target=before", "--target-action=promote"
    floor = "`pgbackrest restore` and a start", _copy_by_hand(
        primary, lambda to: primary.run(*tool, f"--pg1-path={to}", *target, "restore", limit=PATIENCE), "select not pg_is_in_recovery()")
    meter.command(primary, "cluster restore --to before --dry-run", ("`pgbackrest info`", primary.run(*tool, "info").seconds), reads=True)
    meter.command(primary, "cluster restore --inspect --to before", floor)
    primary.replctl("cluster", "restore", "--inspect", "--end", check=False)
    meter.command(primary, "cluster restore --to before --yes", floor)
    lab.wait_healthy(PATIENCE)


def _shrink(meter, lab, query):
    """The standby is removed at the usual size. At the other, it is lost with the witness."""
    primary, standby = lab["n1"], lab["n2"]
    if not meter.size.is_large:
        meter.command(primary, "standby unregister --node n2", query)
        meter.command(lab["w"], "node leave", query)
        return
    standby.power_off()
    lab["w"].power_off()
    force = "cluster force-quorum --lost n2 --lost w"
    wait_for(lambda: primary.value("select pg_is_in_recovery()") and primary.replctl(*force.split(), "--dry-run"), 60, "the primary is fenced")
    meter.command(primary, f"{force} --yes", query)


def measure(meter, sizes):
    restores = shutil.which("pgbackrest") is not None
    if not restores:
        meter.note("pgBackRest is not installed, so no restore was timed.")
    for meter.size in sizes:
        with Lab("data") as meter.lab:
            lab = meter.lab
            options, tool = _archiving(lab) if restores else ({}, None)
            for number in (1, 2):
                lab.add(f"n{number}", number, **options)
            lab.add("w", 9, role="witness")
            _start_primary(lab, meter.size, tool)
            query = _join(meter, lab)
            if restores:
                _restore(meter, lab, tool)
            _shrink(meter, lab, query)


def upgrade(meter, sizes):
    version, folder = versions.programs(least=versions.under_test() + 1)
    for meter.size in sizes:
        with Lab("upgrade") as meter.lab:
            lab = meter.lab
            for number in (1, 2):
                lab.add(f"n{number}", number, postgres={"unix_socket_directories": f"'{os.path.join(lab.dir, f'n{number}', 'run')}'"})
            lab.add("w", 9, role="witness")
            primary = lab["n1"]
            _start_primary(lab, meter.size, None)
            create_tables(primary, meter.size.tables)
            primary.stop_server()
            floor = "`pg_upgrade --link`", major.pg_upgrade_alone(primary, folder, version)
            primary.start_server()
            for host in lab.hosts.values():
                lab.start_daemon(host)
            lab.create("n1")
            for name in ("n2", "w"):
                lab.join(lab[name], primary)
            lab.wait_healthy(PATIENCE)
            for option in (" --dry-run", ""):
                meter.command(primary, f"cluster upgrade --to {version} --bin-directory {folder}{option}", floor, name=f"`cluster upgrade{option}`")
