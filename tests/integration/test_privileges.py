"""The role with which nodes reach each other's servers: its rights, and their limits."""
import psycopg2
import pytest

from lab.lab import wait_for
from lab.sql import Connection


def ask(host, statement, database="repld"):
    link = Connection(f"host={host.address} port={host.port} user=repld dbname={database}")
    try:
        return link.execute(statement)
    finally:
        link.close()


CAN = {
    "the metadata": "select count(*) > 0 from repld.nodes",
    "other nodes' replication": "select bool_and(flush_lsn is not null) from pg_stat_replication where state <> 'startup'",
    "every setting": "select setting <> '' from pg_settings where name = 'data_directory'",
    "names of WAL files": "select count(*) > 0 from pg_ls_waldir()",
    "pg_rewind: directories": "select count(*) > 3 from pg_ls_dir('.', true, false)",
    "pg_rewind: sizes": "select size > 0 from pg_stat_file('PG_VERSION', true)",
    "pg_rewind: files": "select length(pg_read_binary_file('global/pg_control')) > 0",
    "pg_rewind: parts of files": "select length(pg_read_binary_file('PG_VERSION', 0, 2, true)) = 2",
}

CANNOT = {
    "read the rows of others": ("select * from lab_private", "postgres"),
    "read passwords": ("select rolpassword from pg_authid", "repld"),
    "change the metadata": ("delete from repld.nodes", "repld"),
    "leave traps in public": ("create table public.trap(i int)", "repld"),
    "leave traps in the schema": ("create table repld.trap(i int)", "repld"),
    "change settings": ("alter system set work_mem = '4MB'", "repld"),
    "have them read again": ("select pg_reload_conf()", "repld"),
    "promote": ("select pg_promote(false)", "repld"),
    "end sessions of superusers": ("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'postgres'"
                                   " and backend_type = 'client backend'", "repld"),
    "run programs": ("copy (select 1) to program 'true'", "repld"),
    "write files": ("copy (select 1) to '/tmp/repld-trap'", "repld"),
    "read files of the host": ("select pg_read_binary_file('/etc/passwd')", "repld"),
    "list folders of the host": ("select pg_ls_dir('/etc', true, false)", "repld"),
    "make roles": ("create role trap", "repld"),
    "make databases": ("create database trap", "repld"),
    "become a superuser": ("set role postgres", "repld"),
}


@pytest.mark.parametrize("what", CAN)
def test_can(trio, what):
    assert ask(trio.primary(), CAN[what]) == [(True,)]


@pytest.mark.parametrize("what", CANNOT)
def test_cannot(trio, what):
    primary = trio.primary()
    primary.sql("create table if not exists lab_private as select 1 as secret")
    statement, database = CANNOT[what]
    with pytest.raises(psycopg2.Error) as refused:
        ask(primary, statement, database)
    # insufficient_privilege; "must be a superuser" has it too.
    assert refused.value.pgcode == "42501", refused.value


def test_replicates(trio):
    primary = trio.primary()
    standby = next(host for host in trio.data_hosts() if host is not primary)
    words = f"host={primary.address} port={primary.port} user=repld replication=true"
    told = standby.pg("psql", "-XAt", "-d", words, "-c", "IDENTIFY_SYSTEM").out
    assert told.split("|")[0] == str(primary.value("select system_identifier from pg_control_system()"))
    assert standby.value("select conninfo like '%%user=repld%%' from pg_stat_wal_receiver")


def role_findings(lab):
    rows = lab["w"].replctl("doctor", form="json", check=False).json["findings"]
    return {row["node"]: (row["verdict"], row["finding"]) for row in rows if row["check"] == "role"}


def test_doctor_knows_what_it_needs(trio):
    assert {verdict for verdict, _ in role_findings(trio).values()} == {"ok"}
    primary = trio.primary()
    primary.sql("grant pg_read_all_data to repld")
    try:
        found = wait_for(lambda: (lambda row: row if row[0] == "warning" else None)(role_findings(trio)[primary.node_name]),
                         20, "the doctor sees that the role has more than it needs")
        assert "pg_read_all_data" in found[1]
    finally:
        primary.sql("revoke pg_read_all_data from repld")
