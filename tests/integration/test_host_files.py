"""A clone or rewind yields the server that the operator expects, and a member finds its way back. One cluster serves all
tests. Its hosts have a second network for clients. Before the join, n2 had a configured server and n3 an untouched initdb."""
import glob
import os
import pathlib
import select
import shutil
import signal
import socket
import subprocess

import pytest

from conftest import SETTINGS, Shelf, needs_product
from hosts import lose_and_return, others
from lab import sandbox, settings
from lab.lab import wait_for
from lab.network import Skipped

HBA = "host all repld {net} scram-sha-256\nhost replication repld {net} scram-sha-256\n"


def ip(words):
    subprocess.run(["ip", *words.split()], check=True, timeout=20)


def client_address(host):
    return f"10.213.78.{host.number}"


def add_client_network(lab, host):
    if not lab.network.can_cut:
        raise Skipped("needs network namespaces")
    ip(f"link add front-{host.name} type veth peer name eth1 netns {host.name}")
    ip(f"link set front-{host.name} up")
    ip(f"-n {host.name} address add {client_address(host)}/24 dev eth1")
    ip(f"-n {host.name} link set eth1 up")
    host.options["postgres"] = {"listen_addresses": f"'{host.address},{client_address(host)}'"}


def build(lab):
    n1, n2, n3 = hosts = [lab.add(f"n{number}", number, hba=HBA) for number in (1, 2, 3)]
    for host in hosts:
        add_client_network(lab, host)
    n1.options["postgres"].update(maintenance_work_mem="33MB", temp_buffers="9MB")
    n2.options["postgres"].update(temp_buffers="10MB")
    lab.each(lambda host: host.initdb(), (n1, n2))
    n3.pg("initdb", "--no-sync", "-D", n3.data, limit=180)
    append(n1, "postgresql.auto.conf", "archive_mode = on\narchive_command = 'true'\nwork_mem = '64MB'\n")
    append(n2, "postgresql.auto.conf", "work_mem = '1MB'\nrandom_page_cost = 2\n")
    n1.start_server()
    for host in hosts:
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    for host in (n2, n3):
        lab.join(host, n1, replace=True)
    lab.wait_healthy()


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


def read(host, name):
    with open(os.path.join(host.data, name), encoding="utf-8") as file:
        return file.read()


def append(host, name, text):
    with open(os.path.join(host.data, name), "a", encoding="utf-8") as file:
        file.write(text)


def put(host, name, text, mode=0o600):
    """Creates a file below the data directory."""
    host.run("mkdir", "-p", os.path.dirname(os.path.join(host.data, name)))
    settings.write_file(os.path.join(host.data, name), text, mode)


def show(host, *names):
    return [host.value(f"show {name}") for name in names]


def restart(lab, standby):
    standby.replctl("node", "service", "--action", "restart", limit=120)
    lab.wait_healthy(60)


def test_replacing_an_unrelated_cluster_keeps_the_settings_of_the_primary(trio):
    for host in trio.data_hosts():
        assert show(host, "archive_mode", "work_mem", "maintenance_work_mem") == ["on", "64MB", "33MB"], host.name
    assert show(trio["n2"], "temp_buffers", "random_page_cost") == ["10MB", "2"], "what the host had set stays"
    assert "# host n2" in read(trio["n2"], "pg_hba.conf")
    assert "# host n1" in read(trio["n3"], "pg_hba.conf"), "initdb's defaults do not replace the primary's files"


def test_clients_have_a_network_of_their_own(trio):
    assert show(trio["n3"], "listen_addresses") == [f"localhost,{trio['n3'].address},{client_address(trio['n3'])}"]
    old = trio.primary()
    dsn = old.replctl("cluster", "dsn").out
    assert all(client_address(host) in dsn and host.address not in dsn for host in trio.data_hosts()), dsn
    ip(f"link set front-{old.name} down")
    wait_for(lambda: "interface eth1 is down" in str(trio.show(others(trio, old)[0])["warnings"]), 30, "it is reported")
    wait_for(lambda: trio.primary() is not old, 90, "a node that clients can reach takes over")
    trio.wait_healthy(60)
    ip(f"link set front-{old.name} up")
    wait_for(lambda: "eth1" not in str(trio.show(old)["warnings"]), 30, "the warning ends")


def test_a_dropped_database_is_created_again(trio):
    """The rewind in the next test needs it."""
    primary = trio.primary()
    primary.sql("drop database repld with (force)", deadline=60)
    wait_for(lambda: primary.value("select count(*) from repld.nodes", database="repld") == 3, 60, "it is back")
    assert primary.value("select has_function_privilege('repld', 'pg_read_binary_file(text)', 'execute')", database="repld")


def test_a_rewind_keeps_what_the_configuration_refers_to(trio):
    old = trio.primary()
    for host in trio.data_hosts():
        put(host, "site/host.conf", f"cluster_name = '{host.name}'\nssl_key_file = 'tls/key'\n")
        put(host, "tls/key", host.name, 0o400)
        put(host, "rules/readers", f"reader_of_{host.name}\n")
        append(host, "pg_hba.conf", "local all @rules/readers reject\n")
        append(host, "postgresql.conf", f"include_dir '{host.data}/site'\ninclude_if_exists 'extra/more.cfg'\n")
        if host is not old:
            put(host, "site/zz.conf", "cluster_name = 'another host'\n")
            put(host, "extra/more.cfg", "cluster_name = 'another host'\n")
    old.run("mkdir", os.path.join(old.data, "empty"))
    append(old, "postgresql.conf", "include_dir 'empty'\n")
    # As if recycled: future names, old content.
    current = old.value("select pg_walfile_name(pg_current_wal_lsn())")
    for ahead in (3, 4, 5):
        spare = os.path.join(old.data, "pg_wal", f"{current[:16]}{int(current[16:], 16) + ahead:08X}")
        old.run("cp", os.path.join(old.data, "pg_wal", current), spare)
    divergent = os.path.join(old.dir, "state", "divergent")
    for number in range(12):
        old.run("mkdir", "-p", os.path.join(divergent, f"timeline-0-from-0-{number:X}"))
    for sender in old.walsenders():
        old.run("kill", "-STOP", str(sender))
    old.sql("set synchronous_commit = local; create table lost as select 1")
    written = old.value("select pg_current_wal_lsn() - '0/0'") % (16 << 20)
    lose_and_return(trio, old)
    assert "rewound to" in old.log_text()
    assert show(old, "cluster_name") == [old.name]
    assert (read(old, "tls/key"), read(old, "rules/readers")) == (old.name, f"reader_of_{old.name}\n")
    assert os.stat(os.path.join(old.data, "tls/key")).st_mode & 0o777 == 0o400
    assert len(os.listdir(divergent)) == 10
    kept = glob.glob(os.path.join(divergent, "*", "*"))
    assert sum(os.stat(path).st_blocks * 512 for path in kept) < written + (2 << 20), kept
    assert "COMMIT" in old.pg("pg_waldump", min(kept), check=False).out


def test_a_raised_limit_is_taken_back(trio):
    standby = others(trio, trio.primary())[0]
    standby.sql("alter system set max_connections = 40")
    restart(trio, standby)
    assert show(standby, "max_connections") == ["60"], "the primary's, or it could not replay"
    standby.sql("alter system reset max_connections")
    append(standby, "postgresql.conf", "max_connections = 50\n")
    restart(trio, standby)
    assert show(standby, "max_connections") == ["60"]
    differences = standby.replctl("cluster", "diff", form="json", check=False).json["differences"]
    assert [(each["node"], each["impact"]) for each in differences if each["name"] == "max_connections"] == [(standby.name, "warning")]
    append(standby, "postgresql.conf", "max_connections = 70\n")
    wait_for(lambda: "max_connections" not in read(standby, "postgresql.auto.conf"), 30, "the override goes without a restart")
    restart(trio, standby)
    assert show(standby, "max_connections") == ["70"]
    append(standby, "postgresql.conf", "max_connections = 60\n")
    restart(trio, standby)


def test_a_password_that_is_rotated_in_the_operators_passfiles(trio):
    primary = trio.primary()
    for host in trio.data_hosts():
        settings.write_file(os.path.join(host.dir, ".pgpass"), "elsewhere:*:*:*:wrong\n*:*:*:repld:ro\\:tated\n")
    primary.sql("alter role repld password 'ro:tated'")
    senders = [row[0] for row in primary.sql("select pid, pg_terminate_backend(pid) from pg_stat_replication")]
    wait_for(lambda: primary.value("select count(*) from pg_stat_replication where pid <> all(%s)", (senders,)) == 2, 60,
             "both standbys have logged in again")


def test_a_rewind_that_cannot_be_finished_ends_in_a_clone(trio):
    """The setting `rejoin` is `rewind`. pg_rewind has truncated the configuration, and nothing was kept to undo it."""
    standby = others(trio, trio.primary())[0]
    put(standby, "postgresql.conf", read(standby, "postgresql.conf").replace("include_dir 'empty'", ""))
    before = read(standby, "postgresql.conf")
    standby.power_off()
    saved = os.path.join(standby.dir, "state", "rewind-config")
    os.mkdir(saved, 0o700)
    sandbox.give(saved)
    standby.run("sh", "-c", f"cd {standby.data} && cp -r *.conf site rules {saved}; : > postgresql.conf")
    settings.write_file(os.path.join(standby.dir, "state", "rewind-under-way"), "")
    trio.start_daemon(standby)
    trio.wait_healthy(90)
    assert "was re-cloned" in standby.log_text()
    assert read(standby, "postgresql.conf") == before


def test_a_connection_made_during_the_start_of_the_daemon_stays_open(trio):
    standby = others(trio, trio.primary())[0]
    guard = standby.guard_pid()
    if guard is None:
        raise Skipped("needs a guard")
    standby.stop_daemon()
    os.kill(guard, signal.SIGSTOP)  # the start waits for it
    with socket.socket(socket.AF_UNIX) as early:
        try:
            standby.start_daemon()
            wait_for(lambda: early.connect_ex(os.path.join(standby.run_dir, "repld.sock")) == 0, 10, "the socket exists")
        finally:
            os.kill(guard, signal.SIGCONT)
        trio.wait_daemon(standby)
        closed = select.poll()
        closed.register(early, select.POLLRDHUP)
        assert not closed.poll(0), "the daemon has closed the connection"


def test_clone_of_a_missing_data_directory_right_after_the_daemon_starts(trio):
    standby = others(trio, trio.primary())[0]
    standby.power_off()
    shutil.rmtree(standby.data)
    standby.start_daemon()
    wait_for(lambda: pathlib.Path(f"/proc/{standby.daemon.pid}/comm").read_text() == "repld\n", 10, "the process exists")
    assert "would clone" in standby.replctl("standby", "clone", "--dry-run").out
    assert not os.path.exists(standby.data)
    standby.replctl("standby", "clone", "--yes", limit=180)
