"""A major upgrade finds its problems before writes stop, explains a failure, and never succeeds with wrong data. The tests share
one synchronous cluster; the last one upgrades it."""
import os
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import PATIENT
from lab import sandbox, settings
from lab.lab import Lab, wait_for
from lab.sql import ask
from upgraded import Cluster


@pytest.fixture(scope="module")
def cluster():
    made = Cluster(Lab, start=False)
    try:
        # Like pg_ctlcluster, this command fails for a server that is already stopped.
        standby = made.standby
        stop = f"{made.lab.bin_dir}/pg_ctl stop -s -D {standby.data}"
        service = (f"  service: {{stop: '{stop}; {stop}'}}\n"
                   f"  upgrade: {{to: 17, data_directory: '{standby.data}', stop: '{stop}; {stop}'}}\n")
        standby.options["yaml"] = settings.repld_text(standby).replace("postgres:\n", "postgres:\n" + service, 1)
        settings.write_repld(standby)
        made.lab.start({**PATIENT, "degrade_delay": "1s"})
        made.fill()
        yield made
    except BaseException:
        print(made.lab.diagnosis())
        raise
    finally:
        made.lab.close()


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def write_program(path, text):
    with open(path, "w", encoding="utf-8") as file:
        file.write("#!/bin/sh\n" + text + "\n")
    os.chmod(path, 0o755)


def upgrade_with(host, programs, *words):
    return host.replctl("cluster", "upgrade", "--to", "17", "--bin-directory", programs, *words, check=False, limit=240)


@pytest.mark.parametrize("asker, fault", [("n2", "is writable by other users"), ("w", "is owned by uid")])
def test_programs_that_others_can_change_are_not_run(cluster, asker, fault):
    if asker == "w" and sandbox.mode() != "root":
        pytest.skip("needs files of two users")
    programs = os.path.join(cluster.lab.dir, f"programs-{asker}")
    marker = os.path.join(cluster.primary.run_dir, "ran")
    os.mkdir(programs)
    write_program(os.path.join(programs, "postgres"), f"touch {marker}")
    if asker == "w":
        sandbox.give(os.path.join(programs, "postgres"))
    else:
        os.chmod(programs, 0o1777)
    refused = upgrade_with(cluster.lab[asker], programs, "--dry-run")
    assert refused.code == 2 and fault in refused.err, refused
    assert not os.path.exists(marker)
    for host in cluster.lab.data_hosts():
        assert re.search(f'refusing to run programs in "{programs}" at the request of \\S+@{asker}', host.log_text())


def test_the_witness_has_no_password(cluster):
    witness = cluster.lab["w"]
    passfile = os.path.join(witness.dir, "state", "pgpass")
    assert os.path.exists(os.path.join(cluster.standby.dir, "state", "pgpass")) and not os.path.exists(passfile)
    witness.stop_daemon()
    settings.write_file(passfile, "*:*:*:repld:from-an-earlier-release\n")
    cluster.lab.start_daemon(witness)
    assert not os.path.exists(passfile)
    cluster.lab.wait_healthy()


def test_the_dry_run_tries_the_real_files_and_the_schema(cluster):
    primary = cluster.primary
    hba = os.path.join(cluster.standby.data, "pg_hba.conf")
    before = read(hba)
    settings.write_file(hba, before + "hostssl all partner 192.0.2.0/24 md5 clientcert=1\n")
    primary.sql("create view checkpoints as select checkpoints_timed from pg_stat_bgwriter")
    refused = cluster.upgrade("--dry-run", check=False)
    settings.write_file(hba, before)
    primary.sql("drop view checkpoints")
    assert refused.code == 2 and 'does not start with the configuration of "n2"' in refused.err, refused
    assert "clientcert" in refused.err and f'"{hba}"' in refused.err and "checkpoints_timed" in refused.err, refused
    cluster.leaves_nothing()
    assert not any(os.path.exists(host.data + ".repld-trial") for host in cluster.lab.data_hosts())


def test_a_failure_names_its_cause_and_keeps_its_log(cluster):
    primary = cluster.primary
    primary.sql("create role report")
    primary.sql("alter role report set force_parallel_mode = off")
    failed = cluster.upgrade("--force", check=False)
    assert failed.code == 5 and re.search("Cause: .*force_parallel_mode", failed.err), failed
    assert "force_parallel_mode" in read(re.search(r'lines of "([^"]+)"', failed.err)[1])
    assert cluster.serves(15) is primary
    primary.sql("drop role report")


def test_a_write_during_pg_upgrade_undoes_the_upgrade(cluster):
    programs = os.path.join(cluster.lab.dir, "programs-that-write")
    os.mkdir(programs)
    for name in set(os.listdir(cluster.bin)) - {"pg_dumpall"}:
        os.symlink(os.path.join(cluster.bin, name), os.path.join(programs, name))
    write_program(os.path.join(programs, "pg_dumpall"),
                  f'case "$*" in *50432*) {cluster.bin}/psql -h {cluster.primary.run_dir} -p 50432 -U postgres '
                  f'-c "insert into kept values (-1)";; esac\nexec {cluster.bin}/pg_dumpall "$@"')
    failed = upgrade_with(cluster.primary, programs)
    assert failed.code == 5 and "was written to while pg_upgrade was running" in failed.err, failed
    assert cluster.serves(15) is cluster.primary
    assert cluster.primary.value("select count(*) from kept where n = -1") == 1
    cluster.leaves_nothing()


def start_publisher(host):
    data = os.path.join(host.dir, "publisher")
    host.pg("initdb", "-D", data, "-A", "trust", "-N", "-U", "postgres")
    settings.write_file(os.path.join(data, "pg_hba.conf"), f"local all all trust\nhost all all {host.lab.network.net} trust\n")
    host.pg("pg_ctl", "start", "-D", data, "-w", "-s", "-l", os.path.join(host.dir, "log", "publisher.log"), "-o",
            f"-p {host.port} -k {host.run_dir} -c listen_addresses={host.address} -c wal_level=logical -c fsync=off")
    host.sql("create table orders (n int)")   # without a key, so that a row that is applied twice shows
    host.sql("create publication everything for all tables")


def use_tls_from_a_subdirectory(host):
    os.mkdir(os.path.join(host.data, "tls"), 0o700)
    sandbox.give(os.path.join(host.data, "tls"))
    host.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=db", "-keyout",
             f"{host.data}/tls/server.key", "-out", f"{host.data}/tls/server.crt")
    for setting in ("ssl_key_file = 'tls/server.key'", "ssl_cert_file = 'tls/server.crt'", "ssl = on"):
        host.sql(f"alter system set {setting}")


def test_upgrade_of_a_busy_subscriber(cluster):
    primary, publisher = cluster.primary, cluster.lab["w"]
    start_publisher(publisher)
    for host in (primary, cluster.standby):
        use_tls_from_a_subdirectory(host)
    primary.sql("create extension pg_stat_statements")
    primary.sql("create database payments", deadline=30)
    for statement in ("create table orders (n int)",
                      f"create subscription feed connection '{publisher.dsn}' publication everything",
                      f"create subscription idle connection '{publisher.dsn}' publication everything with (connect = false)",
                      "select pg_replication_origin_create('tool')", "select pg_replication_origin_advance('tool', '5/7')",
                      "alter database payments set synchronous_commit = on",
                      "alter database payments set idle_in_transaction_session_timeout = 1"):
        primary.sql(statement, database="payments", deadline=30)

    def applied():
        return primary.sql("select count(*), count(distinct n) from orders", database="payments")[0]

    def publish():
        count = 0
        while not enough.wait(0.01):
            count += 1
            ask(publisher.local_dsn, f"insert into orders values ({count})", deadline=30)
        return count

    wait_for(lambda: primary.value("select count(*) from pg_subscription_rel where srsubstate = 'r'", database="payments"), 30,
             "the initial copy")
    enough = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        published = pool.submit(publish)
        try:
            done = cluster.upgrade()
        finally:
            enough.set()
    assert "extensions that should be updated" in done.err, done
    assert "pg_stat_statements" in read(re.search(r"\S+/update_extensions.sql", done.err)[0])
    assert cluster.serves(17) is primary
    assert "reusing the existing data files" in cluster.standby.log_text(), cluster.lab.diagnosis()
    wait_for(lambda: tuple(applied()) == (published.result(),) * 2, 60, "every row is applied once")
    assert dict(primary.sql("select subname::text, subenabled from pg_subscription")) == {"feed": True, "idle": False}
    assert primary.value("select pg_replication_origin_progress('tool', false)::text") == "5/7"
    assert primary.value("show ssl") == "on"
    # Barman wants an entry of three fields in every history file.
    wal = os.path.join(primary.data, "pg_wal")
    for name in [name for name in os.listdir(wal) if name.endswith(".history")]:
        assert re.search(r"^\d+\t\w+/\w+\t.+$", read(os.path.join(wal, name)), re.MULTILINE), name
    wait_for(lambda: cluster.standby.replctl("standby", "switchover", "--dry-run", check=False).code == 0, 60,
             "the standby is synchronous again")
    cluster.standby.replctl("standby", "switchover", limit=90)
    publisher.sql("insert into orders values (0)")
    wait_for(lambda: cluster.standby.value("select count(*) from orders", database="payments") == published.result() + 1, 60,
             "the subscription continues on the former standby")
