"""The cost of synchronous mode for a subscription: how fast the default pair applies a backlog."""
import time

from lab.lab import Lab, wait_for

# By synchronous_commit: rows in a transaction, and transactions.
BACKLOGS = {"on": ((1, 1500), (1000, 50)), "off": ((1, 20000), (1000, 50))}


def _rate(primary, publisher, rows, transactions):
    """Rows a second, from the first that arrives to the last."""
    def applied():
        return primary.value("select max(n) from feed") or 0
    primary.sql("alter subscription feed disable")
    wait_for(lambda: not publisher.value("select active from pg_replication_slots"), 30, "the worker has ended")
    before = applied()
    publisher.sql(f"do $$ begin set synchronous_commit = off; for i in 1..{transactions} loop"
                  f" insert into feed select from generate_series(1, {rows}); commit; end loop; end $$", deadline=120)
    publisher.sql("checkpoint", deadline=120)
    primary.sql("alter subscription feed enable")
    first = wait_for(lambda: (now := applied()) > before and now, 60, "the first rows")
    began, last = time.monotonic(), before + rows * transactions
    wait_for(lambda: applied() == last, 600, "the last rows")
    return (last - first) / (time.monotonic() - began)


def cost(report, arguments):
    with Lab("feed") as lab:
        primary = lab.build(data=2).primary()
        publisher = lab.add("pub", 7, role="witness", postgres={"wal_level": "logical"})
        publisher.initdb()
        publisher.start_server()
        publisher.sql("create table feed (n serial primary key); create publication p for table feed")
        primary.sql("create table feed (n int primary key)")
        primary.sql(f"create subscription feed connection '{publisher.dsn}' publication p with (copy_data = false)", deadline=30)
        report.title("A subscription applies a backlog")
        for value, declined in (("on", ""), ("off", "feed")):
            primary.sql(f"alter database postgres set repld.asynchronous_subscriptions = '{declined}'")
            wait_for(lambda value=value: primary.value("select subsynccommit from pg_subscription") == value, 30, f"it is {value}")
            for rows, transactions in BACKLOGS[value]:
                rates = [_rate(primary, publisher, rows, transactions) for _ in range(arguments.runs)]
                report.distribution(f"subscription_{value}_{rows}", f"synchronous_commit {value}, {rows} rows at a time", rates, "rows/s")
