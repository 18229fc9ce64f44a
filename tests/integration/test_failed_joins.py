"""After a join has failed, the hint or the obvious correction leads to a streaming standby."""
import os
import re

import pytest

from lab import settings
from lab.lab import wait_for


def join(lab, host, *more):
    token = lab["n1"].replctl("cluster", "token").out.strip()
    return host.replctl("node", "join", lab["n1"].peer, "--token", token, *more, limit=300, check=False)


def with_clone_command(lab, command):
    host = lab.add("n2", 2)
    settings.write_file(host.config, settings.repld_text(host).replace("postgres:\n", f"postgres:\n  clone_command: {command}\n"))
    lab.start_daemon(host)
    return host


def follow_hint(lab, host, failed):
    assert failed.code != 0
    options = re.search(r"(--replace\s+)?--from\s+n1", failed.err)
    assert options, failed
    done = join(lab, host, *options[0].split())
    assert done.code == 0, done
    assert lab.streaming(host, lab["n1"])


def test_a_backup_whose_wal_has_expired(new_lab):
    lab = new_lab().build(data=1, witness=False, options={"postgres": {"wal_keep_size": "0"}})
    primary, backup = lab["n1"], os.path.join(lab["n1"].dir, "backup")
    primary.pg("pg_basebackup", "-d", primary.local_dsn, "-D", backup, "-c", "fast")
    needed = primary.value("select pg_walfile_name(pg_current_wal_insert_lsn() + 1)")

    def is_recycled():
        primary.sql("create table churn (); drop table churn")
        primary.switch_wal()
        primary.sql("checkpoint", deadline=30)
        return not os.path.exists(os.path.join(primary.data, "pg_wal", needed))
    wait_for(is_recycled, 120, "the WAL after the backup is gone")
    host = with_clone_command(lab, f"cp -a {backup}/. %d")
    follow_hint(lab, host, join(lab, host))


def test_a_clone_command_without_a_backup(new_lab):
    lab = new_lab().build(data=1, witness=False)
    host = with_clone_command(lab, "cp -a /no/such/backup/. %d")
    follow_hint(lab, host, join(lab, host))


def start_unrelated_server(host, port):
    """Without a socket in the directory of the host's own server."""
    data = os.path.join(host.dir, "unrelated")
    host.pg("initdb", "-D", data, "-U", "postgres", "-A", "trust", "--no-sync")
    host.pg("pg_ctl", "start", "-w", "-D", data, "-l", os.path.join(data, "log"), "-o", f"-p {port} -h '*' -k {data}")
    return data


@pytest.mark.parametrize("edits_postgresql_conf", [False, True])
def test_a_corrected_port_takes_effect(new_lab, edits_postgresql_conf):
    lab = new_lab().build(data=1, witness=False)
    host = lab.add("n2", 2)
    start_unrelated_server(host, 5433)

    def join_on(port):
        host.port = port
        settings.write_repld(host)
        lab.start_daemon(host)
        return join(lab, host)
    assert join_on(5433).code != 0
    host.stop_daemon()
    if edits_postgresql_conf:
        with open(os.path.join(host.data, "postgresql.conf"), "a", encoding="utf-8") as file:
            file.write("port = 5434\n")
    done = join_on(5434)
    assert done.code == 0, done
    assert host.value("show port") == "5434" and lab.streaming(host, lab["n1"])


def test_the_daemon_does_not_watch_an_unrelated_server(new_lab):
    lab = new_lab().build(data=2)
    host = lab["n2"]
    data = start_unrelated_server(host, 5433)
    host.stop_daemon()
    settings.write_file(host.config, settings.repld_text(host).replace(f"host={host.run_dir} port={host.port}", f"host={data} port=5433"))
    lab.start_daemon(host)

    def state():
        return host.replctl("node", "status", form="json", check=False)
    wait_for(lambda: "Another PostgreSQL server" in lab["n1"].replctl("cluster", "show", form="json", check=False).out, 60, "it is reported")
    assert state().json["role"] == "standby" and lab.streaming(host, lab["n1"])
