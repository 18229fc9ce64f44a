"""The manual's recipes that change data, typed into a shell and judged by the rows that the user ends up with."""
import os
import re
import signal

import pytest

import restorable
from archived import start_restored
from conftest import ASYNCHRONOUS, PATIENT, SETTINGS
from hosts import events, lose_and_return
from lab import consumers, processes, settings
from lab.lab import wait_for
from lab.manual import example, examples
from slotted import USABLE, VERSION, at_risk, start_subscriber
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
    restore, copy = example("restore.md#recover-a-dropped-table").splitlines()
    end = examples("restore.md#undo-a-delete")[1].splitlines()[0]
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


def test_deleted_rows_come_back_from_a_delayed_standby(new_lab):
    lab = new_lab().build(data=3, witness=False, settings_=SETTINGS)
    shop, delayed = Shop(lab), lab["n3"]
    original = shop.orders()
    wait_for(lambda: delayed.value("select count(*) from orders", database="shop") == 100, 30, "n3 has the orders")
    delayed.stop_daemon()
    delay = "postgres:\n  standby: {recovery_min_apply_delay: 1h}\n"
    settings.write_file(delayed.config, settings.repld_text(delayed).replace("postgres:\n", delay))
    lab.start_daemon(delayed)
    wait_for(lambda: delayed.value("show recovery_min_apply_delay") == "1h", 30, "the delay is in effect")
    shop.sql("delete from orders where customer = 42")
    later = shop.order()

    shell(delayed, example("nodes.md#delay-pause-or-cascade-a-standby").splitlines()[-1])
    copy = examples("restore.md#undo-a-delete")[0].split("\n", 1)[1]
    shop.type(copy.replace("-h /run/repld -p 7433", f"-h {delayed.address} -p {delayed.port}"))
    assert shop.orders() == original | {later}


def stop_sending_to(standby, primary):
    processes.send(primary.value("select pid from pg_stat_replication where application_name = %s", [standby.name]), signal.SIGSTOP)


@pytest.mark.parametrize(("state", "slots"), [("held", "16"), ("held_in_place", "4"), ("ahead", "16"), ("lost", "16")])
def test_a_resynchronized_subscriber_has_the_rows_of_the_new_primary(new_lab, state, slots):
    lab = new_lab().build(data=2, settings_=SETTINGS, options={"postgres": {**consumers.SERVER, "max_replication_slots": slots}})
    shop, (old, new), subscriber = Shop(lab), lab.data_hosts(), start_subscriber(lab)
    shop.sql("create publication everything for table orders")
    subscriber.sql("create database shop", deadline=60)
    subscriber.sql("create table orders (id int primary key, customer int, item text)", database="shop")

    def psql(statements):
        shell(subscriber, f"psql -X -v ON_ERROR_STOP=1 shop <<'EOF'\n{statements}\nEOF")

    def received():
        return set(subscriber.sql("table orders", database="shop"))
    # Without its last line: the consumer of a failover slot cannot get ahead.
    subscribe = example("logical-slots.md#a-subscription").partition("WITH")[0].replace("user=reports", "user=postgres")
    subscribe = subscribe.replace("n1,n2,n3", f"{old.address},{new.address} port={old.port},{new.port}")
    if state == "lost":   # a two-phase slot needs files on every version
        old.replctl("cluster", "settings", "file_edits", "off")
    psql(subscribe + (" WITH (two_phase)" if state == "lost" and VERSION >= 16 else ""))
    wait_for(lambda: received() == shop.orders(), 60, "the subscriber has the orders")
    settled = ("file_edits_off",) if state == "lost" else USABLE
    wait_for(lambda: shop.order() and consumers.copies(old)["reports", new.name] in settled, 90, "the slot's copy has settled")

    if state != "ahead":
        old.stop_daemon(signal.SIGKILL)   # or it would tell the standby how far the subscriber is
    stop_sending_to(new, old)
    (gone,) = shop.sql("set synchronous_commit = local; insert into orders values (-1, 42, 'gone') returning *")
    wait_for(lambda: gone in received(), 30, "the subscriber is ahead")
    if state == "ahead":
        position = subscriber.value("select max(remote_lsn)::text from pg_replication_origin_status")
        wait_for(lambda: old.value("select confirmed_flush_lsn >= %s from pg_replication_slots where slot_name = 'reports'", [position]),
                 30, "it has confirmed that")
        consumers.copies(old)   # sends the position to the standby
    assert lose_and_return(lab, old) is new
    shop.host = new
    fork = wait_for(lambda: at_risk(new), 30, "the slot is reported")["reports"]["fork"]
    outcome = wait_for(lambda: events(new, "slot_failover"), 30, "its outcome is stored")[-1]["evidence"]["reports"]
    assert ("unknown" if state.startswith("held") else state) in outcome.split()
    wait_for(lambda: ("reports_held" in consumers.slot_names(new)) == (state == "held"), 30, "the subscriber is locked out")
    (_, _, position), = subscriber.sql(example("logical-slots.md#a-consumer-that-may-be-ahead"), database="shop")
    assert new.value("select %s::pg_lsn > %s::pg_lsn", [position, fork])
    missed = shop.order()

    empty, drop = examples("logical-slots.md#resynchronize-a-consumer")
    before = shop.orders()
    shell(new, f"psql -X shop <<'EOF'\n{empty}\nEOF")
    assert shop.orders() == before, "typed on the publisher by mistake, it changes nothing"
    psql(empty)
    shell(new, drop)
    psql(subscribe)
    later = shop.order()
    wait_for(lambda: received() == shop.orders(), 60, "the subscriber has exactly the primary's rows")
    assert {missed, later} <= received() and gone not in received()
    assert not at_risk(new) and "reports_held" not in consumers.slot_names(new)


def test_a_backup_restores_after_the_repair_of_streamed_wal(new_lab):
    lab = new_lab().build(data=2, settings_={**ASYNCHRONOUS, "max_lag": "128MB"})
    old, new, host = lab.hosts.values()
    source, base, directory = consumers.primary_of([old, new]), os.path.join(host.dir, "base"), os.path.join(host.dir, "log", "backup.wal")
    old.sql("create table kept (n int)")
    old.sql("select pg_create_physical_replication_slot('backup', true)")

    def stream(receiver, primary, row):
        primary.sql("insert into kept values (%s)", [row])
        segment = primary.switch_wal()
        wait_for(lambda: receiver.has_everything_up_to(segment) and os.path.exists(os.path.join(directory, segment)), 60, f"row {row} is streamed")

    def hints():
        return [each["hint"] for each in lab.show(new)["warnings"] if each["check"] == "archive"]
    receiver = consumers.Archiver(host, source, "backup")
    with receiver:
        wait_for(lambda: old.value("select active from pg_replication_slots where slot_name = 'backup'"), 60, "the tool streams")
        host.pg("pg_basebackup", "-d", source, "-D", base, "-c", "fast")
        stream(receiver, old, 1)
        # The fork is to lie inside a segment.
        old.sql("insert into kept values (2); select pg_logical_emit_message(true, 'lab', repeat('x', 16384))")
        wait_for(lambda: new.value("select max(n) from kept") == 2, 30, "the standby has the row")
        consumers.wait_for_copies(old, "ready")
        stop_sending_to(new, old)
        for row in (-1, -2):
            stream(receiver, old, row)
        assert lose_and_return(lab, old) is new
        hint, = wait_for(lambda: receiver.keep_running() or hints(), 60, "the tool is reported")
    new.sql("insert into kept values (3)")

    first, second = re.findall(r"[0-9A-F]{24}", hint)
    shell(host, example("backup.md#streamed-wal").replace("DIRECTORY", directory).replace("OLD", first).replace("NEW", second))
    with receiver:
        stream(receiver, new, 4)
        wait_for(lambda: not hints(), 30, "the warning ends")
    host.run("touch", os.path.join(base, "recovery.signal"))
    assert start_restored(host, base, f"restore_command = 'cp {directory}/%f %p'") == [1, 2, 3, 4]


def test_a_pair_restarts_for_a_parameter(new_lab):
    lab = new_lab().build(data=2, witness=True, settings_=PATIENT)
    with lab.writers() as record:
        wait_for(lambda: record.acknowledged("n1"), 20, "writes")
        shell(lab["n1"], example("maintenance.md#rolling-restart"))
        primary = lab.wait_healthy()
        wait_for(lambda: record.acknowledged(primary.name), 20, "writes on the new primary")
    assert not record.lost(primary) and [reign.node for reign in record.reigns()] == ["n1", "n2"]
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
