"""The cluster as a subscriber: its subscriptions survive a failover whole."""
import pytest

from conftest import SETTINGS, needs_product
from lab.lab import wait_for
from lab.manual import example

DECLINE = example("logical-slots.md#the-cluster-as-a-subscriber").replace("shop", "postgres").replace("audit_", "fe")


@pytest.fixture(name="lab")
def subscribing_pair(new_lab):
    """The host "pub" is no member."""
    needs_product()
    lab = new_lab().build(data=2, settings_=SETTINGS)
    publisher = lab.add("pub", 7, role="witness", postgres={"wal_level": "logical", "wal_sender_timeout": "'10s'"})
    lab.members = [host for host in lab.hosts.values() if host is not publisher]
    publisher.initdb()
    publisher.start_server()
    publisher.sql("create table feed (n serial primary key); create publication p for table feed")
    lab["n1"].sql("create table feed (n int primary key)")
    lab["n1"].sql(f"create subscription feed connection '{publisher.dsn}' publication p", deadline=30)
    wait_value(lab["n1"], "on")
    wait_for(lambda: lab["n1"].value("select srsubstate from pg_subscription_rel") == "r", 30, "the table is copied")
    return lab


def values(host):
    return dict(host.sql("select subname::text, subsynccommit from pg_subscription"))


def wait_value(host, value):
    wait_for(lambda: values(host)["feed"] == value, 40, f"synchronous_commit is {value}")


def records(host):
    return host.value("select count(*) from pg_db_role_setting where setconfig::text like '%%repld.raised%%'")


def publish(lab, transactions):
    lab["pub"].sql("do $$ begin set synchronous_commit = off; for i in 1..%s loop insert into feed default values; commit; end loop; end $$",
                   (transactions,), deadline=60)


def test_a_partition_loses_no_row(lab):
    old, new = lab["n1"], lab["n2"]
    for other in ("n2", "w"):
        lab.network.cut_pair("n1", other)

    def is_replaced():
        publish(lab, 5)
        return lab.primaries([new])
    wait_for(is_replaced, 60, "a failover")
    lab.network.heal()
    wait_for(lambda: lab.streaming(old, new), 90, "the former primary is back")
    last = lab["pub"].value("insert into feed default values returning n")
    wait_for(lambda: new.value("select max(n) from feed") == last, 90, "the subscription continues")
    assert new.value("select count(*) from feed") == last


def test_the_raise_is_recorded_declined_and_undone(lab):
    old, primary = lab["n1"], lab["n2"]
    wait_for(lambda: "feed" in old.replctl("cluster", "event", "--event", "subscription_raised").out, 30, "the event")
    old.sql(f"create subscription own connection '{lab['pub'].dsn}' publication p with (connect = false, synchronous_commit = on)")
    primary.replctl("standby", "switchover")
    lab.wait_healthy(60, lab.members)

    primary.sql(DECLINE)
    wait_value(primary, "off")
    assert primary.replctl("node", "check", "--health", check=False).code == 0
    primary.sql("alter database postgres reset repld.asynchronous_subscriptions")
    wait_value(primary, "on")

    lab.set_synchronous(0, lab.members)
    wait_value(primary, "off")
    assert records(primary) == 0
    lab.set_synchronous(1, lab.members)
    wait_value(primary, "on")
    assert records(primary) == 1

    primary.replctl("cluster", "dissolve", "--yes", limit=120)
    assert values(primary) == {"feed": "off", "own": "on"} and records(primary) == 0


def test_a_growing_lag_is_reported_until_the_raise_is_declined(lab):
    primary, standby = lab["n1"], lab["n2"]

    def lags():
        return [each for each in lab.glance(lab["w"])["warnings"] if each["check"] == "subscription lag"]
    # Each commit waits this long for the standby.
    standby.run("tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "64kbit", "burst", "1600", "limit", "100000", unprivileged=False)
    publish(lab, 30000)
    assert "repld.asynchronous_subscriptions" in wait_for(lags, 90, "the lag is reported")[0]["hint"]
    standby.run("tc", "qdisc", "del", "dev", "eth0", "root", unprivileged=False)
    primary.sql(DECLINE)
    wait_for(lambda: primary.value("select count(*) from feed") == 30000 and not lags(), 120, "it has caught up")
