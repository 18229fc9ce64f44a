"""The manual's examples for routine work, on the guide's cluster with a third data node."""
import json
import re

import pytest
from booted import wait_for
from cluster import CONFIG, DATA, PG, UNIT
from conftest import with_all
from lab.manual import example, examples
from reader import YAML, configured
from shop import orders_on, query, run_job

pytestmark = with_all
WARNINGS = 25


@pytest.fixture
def trio(shop):
    if "n3" not in shop.hosts:
        shop.n1.run("replctl cluster settings failover_limit off")
        shop.n3 = shop.hosts["n3"] = shop.new_host("n3")
        shop.add_third_node()
        shop.wait_healthy()
    return shop


def join_again(trio, host):
    trio.type("replctl cluster token")
    trio.type(f"replctl {'witness' if host is trio.w else 'node'} join {trio.n1.ip}:7432 --token-file - <<< TOKEN", on=host.name)
    trio.wait_healthy()


def every_node_has_every_order(trio):
    acknowledged = trio.application.wait_for_order()
    wait_for(lambda: all(acknowledged <= orders_on(host) for host in (trio.n1, trio.n2, trio.n3)), "every order on every node")


def test_an_added_node_serves_as_the_primary(trio):
    wait_for(lambda: trio.scraped() == {f"{host.ip}:8432" for host in (trio.n1, trio.n2, trio.n3, trio.w)}, "Prometheus scrapes n3")
    direct = trio.start_application("guide.md#4-route-the-clients")
    try:
        trio.n3.run("replctl standby switchover")
        assert trio.application.wait_for_order() | direct.wait_for_order() <= orders_on(trio.n3)
    finally:
        direct.stopped.set()
    before = len(trio.backups())
    run_job(trio.n3, "pgbackrest")
    assert len(trio.backups()) == before + 1


@pytest.mark.parametrize(("section", "host"), [
    ("backup.md#clone-from-a-backup", "n2"),
    ("nodes.md#take-a-host-out-of-service", "n1"),
    ("security.md#change-the-password", "n1"),
    ("maintenance.md#move-the-primary", "n1"),
    ("maintenance.md#pause-for-maintenance", "n1"),
    ("nodes.md#re-clone-a-standby", "n2"),
    ("monitoring.md#watch-a-cluster", "n1"),
    ("recover.md#a-node-does-not-come-back", "n2"),
    ("recover.md#recover", "w"),
    ("recover.md#repair-a-large-node", "n2"),
    ("recover.md#the-daemon-does-not-start", "n2"),
    ("recover.md#why-did-it-not-fail-over", "n2"),
    ("maintenance.md#rolling-restart", "n1"),
    ("parameters.md#change-a-parameter-on-all-nodes", "n1"),
    ("security.md#rotate-the-cluster-key", "n1"),
    ("maintenance.md#minor-upgrade-of-postgresql", "n2"),
    ("upgrade.md#node-by-node", "n1"),
])
def test_commands_that_leave_a_healthy_cluster(trio, section, host):
    trio.n1.write("/srv/FILE", "another password\n")
    trio.follow(section, on=host)
    trio.wait_healthy()
    every_node_has_every_order(trio)


def test_restarts(trio):
    for host, block in zip((trio.n2, trio.n1), examples("maintenance.md#restart-postgresql-or-a-host"), strict=True):
        before = query(host, "select pg_postmaster_start_time()")
        trio.type(block, on=host.name)
        assert query(host, "select pg_postmaster_start_time()") > before


def test_patching(trio):
    ask_and_upgrade = example("maintenance.md#patch-all-hosts").removesuffix(" && reboot\n")
    for host in (trio.w, trio.n3, trio.n2, trio.n1):
        trio.type(ask_and_upgrade, on=host.name)
        host.reboot()
    trio.wait_healthy()
    every_node_has_every_order(trio)


def test_a_bug_report_has_no_password(trio):
    trio.n1.run("replctl cluster password --generate")
    (newest,) = json.loads(trio.n1.run("replctl cluster event --limit 1 --format json").stdout)["events"]
    trio.follow("recover.md#report-a-bug", tolerated=WARNINGS)
    report = trio.n1.read("/srv/report-n1.txt")
    assert re.search(rf"\| {newest['event']} +\|", report)
    assert trio.n1.read("/var/lib/repld/pgpass").strip().split(":")[-1] not in report


def test_differences(trio):
    query(trio.n2, "alter system set work_mem = '1MB'; select pg_reload_conf()")
    assert "work_mem" in trio.follow("parameters.md#find-differences", tolerated=WARNINGS)
    trio.follow("parameters.md#copy-another-nodes-configuration", on="n2")
    assert query(trio.n2, "show work_mem") == "16MB"


def test_an_allowed_parameter_and_an_accepted_difference(trio):
    query(trio.n2, "alter system set archive_command = '/bin/true'; select pg_reload_conf()")
    wait_for(lambda: trio.n1.run("replctl cluster diff", check=False).returncode == WARNINGS, "the difference")
    with configured(trio.n2, example("parameters.md#accept-a-difference")):
        wait_for(lambda: trio.n1.run("replctl cluster diff", check=False).returncode == 0, "it is accepted")
    with configured(trio.n2, example("parameters.md#parameters-that-run-code")):
        wait_for(lambda: trio.n2.run("replctl node sync", check=False).returncode == 0, "it is copied")
    assert query(trio.n2, "show archive_command") == query(trio.n1, "show archive_command")


def test_cascade(trio):
    trio.follow("nodes.md#delay-pause-or-cascade-a-standby", on="n3")
    assert query(trio.n3, "select pg_is_wal_replay_paused(), sender_host from pg_stat_wal_receiver") == f"t|{trio.n2.ip}"
    trio.n3.run("replctl standby replay resume; replctl standby follow --upstream primary")


def test_synchronous_mode_and_sites(trio):
    trio.follow("nodes.md#change-a-node")
    trio.n1.run("replctl node set n3 priority=100; replctl node set n1 location=east; replctl node set n2 location=east")
    trio.follow("guarantees.md#synchronous-mode")
    trio.follow("sites.md#three-sites")
    wait_for(lambda: re.findall(r"n\d", query(trio.n1, "show synchronous_standby_names")) == ["n3"], "commits wait for the other site")
    trio.follow("monitoring.md#would-the-next-failure-be-survived", tolerated=WARNINGS)
    trio.n1.run("""for each in 'survive host' 'strict off' 'synchronous 1'; do replctl cluster settings $each; done
        for each in n1 n2 n3; do replctl node set $each location=default; done""")


def test_connection_strings(trio):
    libpq, _ = examples("clients.md#several-hosts-in-the-connection-string")
    pooled, _ = examples("clients.md#connection-strings")
    for command in (libpq, pooled):
        command = command.strip().replace("dbname=app", "dbname=shop user=app password=secret")
        assert trio.n3.run(f"{command} -Atc 'select pg_is_in_recovery()'").stdout == "f\n"
    trio.n1.run("apt-get install curl")
    assert re.findall(r"HTTP/1.1 (\d+)", trio.follow("clients.md#haproxy")) == ["200", "503"]


def test_a_new_pooler(trio):
    file = "/etc/pgbouncer/pgbouncer.ini"
    before = trio.n3.read(file)
    trio.n3.write(file, example("clients.md#set-it-up") + "auth_type = scram-sha-256\n"
                  "auth_file = /etc/pgbouncer/userlist.txt\nserver_tls_sslmode = require\n")
    trio.n3.run("systemctl restart pgbouncer")
    trio.n2.run("replctl standby switchover")
    assert query(trio.n2, "select inet_server_addr()", f"postgresql://app:secret@{trio.n3.ip}:6432/shop") == trio.n2.ip
    trio.n3.write(file, before)
    trio.n3.run("systemctl restart pgbouncer")


def test_hooks(trio):
    trio.n2.run("""cd /usr/local/bin; printf '#!/bin/sh\\necho "$0 $*" >> /var/lib/postgresql/called\\n' > notify-team
        chmod +x notify-team; cp notify-team may-promote; install -o postgres /dev/null /var/lib/postgresql/called
        replctl node set n3 priority=0""")
    with configured(trio.n2, example("hooks.md#run-commands-on-events")), configured(trio.n2, example("hooks.md#refuse-a-promotion")):
        trio.wait_healthy()
        trio.n1.pull_plug()
        wait_for(lambda: re.search(r"(?s)may-promote.*notify-team \d+ promoted", trio.n2.read("/var/lib/postgresql/called")), "both hooks")
        trio.n1.boot()
        trio.wait_healthy()
    trio.n2.run("replctl node set n3 priority=100")


def test_removal(trio):
    leave, unregister, witness = example("nodes.md#remove-a-node").splitlines()
    for command in (leave, unregister):
        trio.type(command)
        wait_for(lambda: query(trio.n1, "select count(*) from pg_stat_replication") == "1", "n3 has left")
        join_again(trio, trio.n3)
    trio.type(witness)
    join_again(trio, trio.w)


def test_a_replaced_host(trio):
    settings = trio.n3.read(YAML)
    trio.n3.run(f"systemctl stop repld; pg_dropcluster --stop {PG} main; rm -r /var/lib/repld /etc/repld/*; replctl setup")
    trio.n3.write(YAML, settings)
    trio.n3.run("systemctl restart repld")
    trio.n3.write(f"{CONFIG}/conf.d/certificate.conf", trio.n2.read(f"{CONFIG}/conf.d/certificate.conf"))
    trio.follow("nodes.md#replace-a-broken-host")
    trio.wait_healthy()
    every_node_has_every_order(trio)


def test_consumers(trio):
    n1, n3 = trio.n1, trio.n3
    n1.run("replctl cluster parameter wal_level logical; replctl cluster restart --pending")
    trio.lead_with_n1()
    trio.follow("logical-slots.md#set-it-up")
    trio.values[r"\$DSN"] = "dbname=shop"
    n1.run("install -d -o postgres /srv/wal")
    trio.follow("logical-slots.md#pg_recvlogical-wal2json-and-other-change-data-capture", user="postgres")
    assert "public.orders: INSERT" in n1.read("/var/lib/postgresql/changes.txt")
    trio.follow("logical-slots.md#barman-and-pg_receivewal", user="postgres")
    n1.run("ls /srv/wal/*.partial")

    query(n1, "create role reports login superuser; create publication everything for table orders")
    n1.run(f"echo 'host shop reports samenet trust' >> {CONFIG}/pg_hba.conf; systemctl reload {UNIT}")
    n3.run(f"echo {n1.ip} n1 >> /etc/hosts; pg_createcluster {PG} reports -p 5440 --start")
    subscribe = example("logical-slots.md#a-subscription")
    query(n3, "create table orders (id bigint);" + (subscribe if int(PG) >= 17 else subscribe.split("WITH")[0]), "-p 5440")
    position = example("logical-slots.md#a-consumer-that-may-be-ahead")
    release = example("design/slots.md#how-a-consumer-is-locked-out")
    wait_for(lambda: query(n3, "table orders", "-p 5440") and "reports|" in query(n3, position, "-p 5440"), "the subscriber has rows")
    assert "cdc" in query(n1, "select from pg_copy_logical_replication_slot('cdc', 'cdc_held');" + release)
    query(n3, "drop subscription reports", "-p 5440")
    query(n1, "select pg_drop_replication_slot('cdc'), pg_drop_replication_slot('barman')")
    n1.run(f"sed -i /reports/d {CONFIG}/pg_hba.conf; systemctl reload {UNIT}")


def restore_target(trio, table):
    """Creates a table, drops it, and lets the examples restore to the moment in between."""
    for host in (trio.n1, trio.n3):   # Earlier examples may have raised it since the backup.
        host.write(f"{CONFIG}/conf.d/limits.conf", f"max_connections = {query(trio.n1, 'show max_connections')}\n")
    moment = query(trio.n1, f"create table {table} as select 1; select clock_timestamp()")
    trio.values[r"2026-03-01 14:05(:00)?"] = moment
    query(trio.n1, f"drop table {table}")
    trio.n1.run("pgbackrest --stanza=main check", "postgres")


def test_deleted_rows(trio):
    query(trio.n1, "create table sales (id serial primary key, customer int); insert into sales (customer) values (42), (7)")
    restore_target(trio, "with_sales")
    query(trio.n1, "delete from sales where customer = 42; insert into sales (customer) select 7 from generate_series(3, 100)")
    for block in examples("restore.md#undo-a-delete"):
        trio.type(block.replace("orders", "sales"), user="postgres")
    assert query(trio.n1, "select count(*), sum(id), nextval('sales_id_seq') from sales") == "100|5050|101"


def test_a_dropped_table(trio):
    restore_target(trio, "dropped")
    trio.type(example("restore.md#recover-a-dropped-table").replace("orders", "dropped"), user="postgres")
    assert query(trio.n1, "table dropped") == "1"
    trio.n1.run("replctl cluster restore --inspect --end")
    timeline = query(trio.n1, "checkpoint; select timeline_id from pg_control_checkpoint()")
    with configured(trio.n3, examples("restore.md#restore-from-a-backup")[0]):
        trio.type(example("design/restore.md#before-a-major-upgrade").replace("--timeline 1", f"--timeline {timeline}"), on="n3")
        assert query(trio.n3, "table dropped", "-h /run/repld -p 7433 shop") == "1"
        trio.n3.run("replctl cluster restore --inspect --end")


def test_a_restore_in_place(trio):
    restore_target(trio, "in_place")
    trio.follow("restore.md#restore-the-cluster-in-place")
    trio.wait_healthy()
    assert query(trio.n3, "table in_place") == "1"


def test_a_manual_restore(trio):
    restore_target(trio, "by_hand")
    restore, resume = examples("restore.md#restore-manually")
    trio.type(restore, user="postgres")
    wait_for(lambda: query(trio.n1, "select pg_is_wal_replay_paused() from by_hand") == "t", "recovery reaches its target", 120)
    trio.type(resume, user="postgres")
    trio.wait_healthy()
    assert query(trio.n3, "table by_hand") == "1"


def test_a_moved_data_directory(trio):
    trio.n2.run("install -d -o postgres /srv/postgresql")
    trio.follow("nodes.md#move-a-data-directory", on="n2")
    trio.n2.run(f"sed -i s,{DATA},/srv/postgresql/main, /etc/pgbackrest.conf")
    trio.wait_healthy()
    assert query(trio.n2, "show data_directory") == "/srv/postgresql/main"


def test_new_clusters_from_the_backup(trio):
    n3 = trio.n3
    restore_target(trio, "elsewhere")
    restore, create, forget = examples("design/restore.md#on-new-machines")
    n3.run("replctl node leave")
    trio.type(forget, on="n3")
    trio.type(restore, on="n3")
    wait_for(lambda: query(n3, "select pg_is_in_recovery()") == "f", "the end of recovery", 120)
    trio.type(create, on="n3")
    assert query(n3, "delete from elsewhere returning current_setting('archive_mode')") == "off"
    n3.run("replctl node leave")
    trio.type(forget, on="n3")
    with configured(n3, examples("restore.md#restore-from-a-backup")[0]):
        trio.follow("restore.md#create-a-new-cluster", on="n3")
        assert query(n3, "delete from elsewhere returning 1") == "1"
