"""The manual's recipes that change data, typed into a shell and judged by the rows that the user ends up with."""
import os
import re

import pytest

import restorable
from conftest import PATIENT
from lab import settings
from lab.lab import wait_for
from lab.manual import example, examples
from upgraded import Cluster

archived = restorable.archived
MOMENT = "2026-03-01 14:05"


def shell(host, script, check=True):
    """As the servers' OS user, whose programs find this host's server and repld without options."""
    path = os.pathsep.join([os.path.dirname(host.binary("replctl")), host.lab.bin_dir, os.environ["PATH"]])
    return host.run("env", f"PATH={path}", f"REPLD_CONFIG={host.config}", f"PGHOST={host.run_dir}", f"PGPORT={host.port}", "PGUSER=postgres",
                    "bash", "-ec", script.replace("/run/repld", host.run_dir), limit=240, check=check)


class Shop:
    """The database `shop`, with 100 orders. Every tenth is of customer 42."""

    def __init__(self, lab, key="serial primary key"):
        self.host = lab.primary()
        self.host.sql("create database shop", deadline=60)
        self.sql(f"create table orders (id {key}, customer int, item text)")
        self.sql(r"insert into orders (customer, item) select 42 + n % 10, nullif(E'lamp\t\\.\n' || n % 20, E'lamp\t\\.\n0') from generate_series(1, 100) n")
        self.moment = self.host.value("select clock_timestamp()::text")

    def sql(self, statement):
        return self.host.sql(statement, database="shop", deadline=30)

    def orders(self):
        return set(self.sql("table orders"))

    def order(self):
        return self.sql("insert into orders (customer, item) values (42, 'desk') returning *")[0]

    def type(self, script, check=True):
        return shell(self.host, script.replace(MOMENT, self.moment), check)


@pytest.mark.parametrize("key", ["serial primary key", "int generated always as identity primary key"], ids=["serial", "identity"])
def test_deleted_rows_come_back(archived, key):
    shop = Shop(archived, key)
    deleted = set(shop.sql("delete from orders where customer = 42 and id > 10 returning *"))
    # Business goes on, far beyond the sequence's value in the backup.
    shop.sql("update orders set item = 'chair' where id = 10; delete from orders where id = 1")
    last = [shop.order() for _ in range(50)][-1]
    before = shop.orders()

    undo, end = examples("restore.md#undo-a-delete")
    assert f"INSERT 0 {len(deleted)}\n" in shop.type(undo).out
    assert len(deleted) == 9 and shop.orders() == before | deleted
    assert "INSERT 0 0\n" in shop.type(undo.split("\n", 1)[1]).out
    assert shop.order()[0] == last[0] + 1
    shop.type(end)
    assert restorable.note_of(shop.host) is None and not os.path.exists(os.path.join(shop.host.dir, "deleted.copy"))


def test_deleted_rows_that_conflict_change_nothing(archived):
    shop = Shop(archived)
    shop.sql("delete from orders where customer = 42; alter table orders add check (id <> 100)")
    before = shop.orders()
    assert shop.type(examples("restore.md#undo-a-delete")[0], check=False).code == 3
    assert shop.orders() == before


def test_a_dropped_table_comes_back_and_a_live_one_is_left_alone(archived):
    shop = Shop(archived)
    original = shop.orders()
    last = [shop.order() for _ in range(50)][-1]
    restore, copy, end = example("restore.md#recover-a-dropped-table").splitlines()
    output = shop.type(restore)
    printed = re.search(r"pg_dump .*", output.out + output.err)[0]
    printed = printed.replace("TABLE", "orders").replace("DATABASE", "shop").replace("PRIMARY", shop.host.run_dir)

    before = shop.orders()
    for command in (copy, printed):
        assert shop.type(command, check=False).code != 0
        assert shop.orders() == before and shop.sql("select last_value from orders_id_seq") == [last[:1]]
    for command in (copy, printed):
        shop.sql("drop table orders")
        shop.type(command)
        assert shop.orders() == original and shop.order()[0] > 100
    shop.type(end)


def test_a_pair_restarts_for_a_parameter(new_lab):
    lab = new_lab().build(data=2, witness=True, settings_=PATIENT)
    with lab.writers() as record:
        wait_for(lambda: record.acknowledged("n1"), 20, "writes")
        shell(lab["n1"], example("maintenance.md#rolling-restart"))
        primary = lab.wait_healthy()
        wait_for(lambda: record.acknowledged(primary.name), 20, "writes on the new primary")
    assert not record.lost(primary)
    assert [host.value("show max_connections") for host in lab.data_hosts()] == ["200", "200"]


def test_a_major_upgrade_by_hand(new_lab):
    cluster = Cluster(new_lab, settings=PATIENT)
    lab, primary = cluster.lab, cluster.primary
    dissolve, create = examples("upgrade.md#major-version-by-hand")
    shell(primary, dissolve.replace("dissolve", "dissolve --yes"))
    for host in lab.hosts.values():
        host.stop_daemon()
    lab.each(lambda host: host.stop_server(), lab.data_hosts())

    old, lab.bin_dir = lab.bin_dir, cluster.bin
    primary.run("mv", "pgdata", "old")
    primary.initdb()
    primary.pg("pg_upgrade", "--link", "--no-sync", "-U", "postgres", "-b", old, "-B", cluster.bin, "-d", "old", "-D", "pgdata", limit=240)
    primary.start_server()
    for host in lab.hosts.values():
        settings.write_repld(host)
        lab.start_daemon(host)

    token = ""
    for line in create.splitlines():
        done = shell(lab[line.rpartition("# on ")[2]], line.replace("10.0.0.11:7432", primary.peer).replace("TOKEN", token))
        token = done.out.strip()
    assert cluster.serves(cluster.to) is primary
    cluster.standby.replctl("standby", "switchover")
    assert cluster.serves(cluster.to) is cluster.standby
