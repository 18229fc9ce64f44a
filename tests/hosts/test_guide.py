"""The guide and the recipes as written, judged by the application."""
import http.client
import json
import pathlib
import re

from booted import wait_for
from cluster import CONFIG, UNIT
from conftest import with_all
from lab.manual import examples
from reader import Reader
from shop import Application, orders_on, query, run_job

pytestmark = with_all
RESTORED = "-h /run/repld -p 7433 shop"


def alerts(shop, states=("firing",)):
    link = http.client.HTTPConnection(shop.mon.ip, 9090, timeout=20)
    link.request("GET", "/api/v1/alerts")
    return {each["labels"]["alertname"] for each in json.load(link.getresponse())["data"]["alerts"] if each["state"] in states}


def check_restore(shop):
    acknowledged = shop.application.wait_for_order()
    restore, end = examples("guide.md#10-test-a-restore")
    shop.type(restore)
    restored = orders_on(shop.n2, RESTORED)
    shop.type(end)
    assert acknowledged <= restored
    return restored


def test_guide(shop):
    application = shop.application
    shop.follow("guide.md#8-rehearse-a-switchover", compare=True)
    assert application.wait_for_order() <= orders_on(shop.n2)
    assert application.errors == []
    before = len(shop.backups())
    for host in (shop.n1, shop.n2):
        run_job(host, "pgbackrest")
    assert len(shop.backups()) == before + 1

    shop.wait_healthy()
    wait_for(lambda: not alerts(shop, ("pending", "firing")), "no alert")
    shop.n2.pull_plug()
    assert application.wait_for_order() <= orders_on(shop.n1)
    shop.follow("guide.md#9-pull-the-plug", compare=True)
    wait_for(lambda: "RepldFailover" in alerts(shop), "the alert", 120)
    shop.n2.boot()
    shop.wait_healthy()
    check_restore(shop)


def test_the_application_leaves_a_dead_pooler(shop):
    shop.n1.pull_plug()
    assert shop.application.wait_for_order() <= orders_on(shop.n2)
    shop.n1.boot()


def test_the_address_without_a_pooler(shop):
    application = shop.start_application("guide.md#4-route-the-clients")
    try:
        shop.n1.run("systemctl restart repld")
        shop.wait_healthy()
        application.wait_for_order()
        assert application.errors == []
        shop.n2.run("replctl standby switchover")
        assert application.wait_for_order() <= orders_on(shop.n2)
        shop.wait_healthy()
        shop.n2.pull_plug()
        assert application.wait_for_order() <= orders_on(shop.n1)
        shop.n2.boot()
    finally:
        application.stopped.set()


def test_drill(shop):
    def timelines():
        return {path.name[:8] for path in pathlib.Path(shop.site.dir, "backup/archive").rglob("0000*")}
    leave, come_back = examples("recipes.md#run-a-disaster-drill")
    wait_for(lambda: query(shop.n1, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)") in timelines(), "the archiver")
    before, errors = timelines(), len(shop.application.errors)
    shop.type(leave)
    assert query(shop.n2, "insert into orders values (-1); select pg_switch_wal()")
    shop.type(come_back)
    shop.wait_healthy()
    assert -1 not in check_restore(shop) | orders_on(shop.n2)
    assert timelines() == before
    assert shop.application.errors[errors:] == []
    shop.n2.run("replctl standby switchover; sudo -iu postgres pgbackrest --stanza=main check")


def test_warm_cache(shop):
    record, load, analyze = examples("recipes.md#warm-the-cache-before-a-switchover")
    assert query(shop.n1, """create table items with (autovacuum_enabled = off) as select generate_series(1, 200000) as id;
        delete from items where id % 10 = 0; checkpoint; select 1""")
    wait_for(lambda: query(shop.n2, "select count(*) from items") == "180000", "n2 has the table")
    shop.n2.run(f"systemctl restart {UNIT}")
    shop.wait_healthy()
    shop.type(record)
    shop.n2.write("/srv/warm.sql", shop.n1.read("/srv/warm.sql"))
    shop.type(load)
    shop.n2.run("replctl standby switchover")
    plan = json.loads(query(shop.n2, "explain (analyze, buffers, format json) table items"))[0]["Plan"]
    assert plan["Shared Hit Blocks"] > 800
    assert plan["Shared Read Blocks"] == 0
    dead = "select n_dead_tup from pg_stat_user_tables where relname = 'items'"
    assert query(shop.n2, dead) == "0"
    shop.type(analyze)
    assert query(shop.n2, dead) == "20000"


def test_backups_from_the_standby(shop):
    shop.follow("recipes.md#back-up-from-the-standby")
    before = shop.backups()[-1]["label"]
    run_job(shop.n1, "pgbackrest")
    assert shop.backups()[-1]["label"] == before
    run_job(shop.n2, "pgbackrest")
    assert shop.backups()[-1]["label"] != before
    check_restore(shop)


def test_alert_on_the_age_of_backups(shop):
    def is_raised():
        return "BackupTooOld" in alerts(shop, ("pending", "firing"))
    shop.follow("recipes.md#alert-on-the-age-of-backups")
    file = "/var/lib/prometheus/node-exporter/backup.prom"
    for host in (shop.n1, shop.n2):
        host.run(f"systemctl stop cron; : > {file}")
    wait_for(is_raised, "the alert without a report")
    run_job(shop.n2, "backup-age")
    wait_for(lambda: not is_raised(), "the end of the alert")
    metric, stopped = shop.n2.read(file).split()
    shop.n2.write(file, f"{metric} {int(stopped) - 27 * 3600}\n")
    wait_for(is_raised, "the alert for an old backup")


def test_start_over(shop):
    """Last on this cluster, which it replaces."""
    n1, n2 = shop.n1, shop.n2
    kept = shop.application.wait_for_order() | {-2}
    n2.run("systemctl stop repld")
    query(n2, "select pg_promote(); set synchronous_commit = local; insert into orders values (-2)")
    query(n1, "set synchronous_commit = local; insert into orders values (-3)")
    assert -3 in orders_on(n1)
    n2.run(f"systemctl restart {UNIT}")
    assert query(n2, "select pg_is_in_recovery()") == "t"

    shop.follow("recover.md#start-over-from-one-node")
    shop.follow("recover.md#a-lost-host-returns")
    shop.type(examples("guide.md#3-add-the-witness")[0].replace("on n1", "on n2").replace(n1.ip, n2.ip))
    shop.wait_healthy()
    n1.run("replctl standby switchover")
    shop.application.stopped.set()
    shop.application = shop.start_application("guide.md#optional-pgbouncer")
    for orders in (check_restore(shop), orders_on(n1), orders_on(n2)):
        assert kept <= orders and -3 not in orders


def test_move_in(new_cluster):
    n1, old = new_cluster(["n1", "n3"]).hosts
    reader = Reader([n1])
    reader.hosts["old"] = old
    old.run(f"""echo 'host replication replicator samenet scram-sha-256' >> {CONFIG}/pg_hba.conf
        echo "listen_addresses = '*'" >> {CONFIG}/postgresql.conf; systemctl restart {UNIT}""")
    query(old, "create role replicator login replication password 'secret'; create table orders (id bigint)", "postgres")
    n1.run("umask 077; echo '*:*:*:replicator:secret' > ~/.pgpass", "postgres")
    application = Application(f"host={old.ip},{n1.ip} user=postgres target_session_attrs=read-write connect_timeout=2")
    try:
        copy, stop, promote = examples("recipes.md#move-in-from-a-server-without-repld")
        reader.type(copy)
        reader.values["LSN"] = re.search(r"location: +(\S+)", reader.type(stop))[1]
        reader.type(promote)
        reader.type(examples("guide.md#1-prepare-the-primary")[-1])
        assert application.wait_for_order() <= orders_on(n1, "postgres")
    finally:
        application.stopped.set()
    old.reboot()
    wait_for(lambda: query(old, "select pg_is_in_recovery()", "postgres") == "t", "the old server is read-only")
