"""A seeded random workload around one cut-off, and what `cluster lost` must say about it.

The expectation is the difference between two snapshots: the former primary at its end, and the new one at its beginning.
A row keeps its `uid` for life. Each session has its own lane of rows, so that open transactions never wait for each other.
"""
import io
import itertools
import random

import psycopg2

from lab.loss import Loss, forget_reports, omissions

DATABASES = ("oracle_a", "oracle_b")
TABLES = ("plain", "parts", "keyless")
COLUMNS = ("id", "uid", "lane", "part", "version", "body")
LANES = 4
SCHEMA = """
create table plain (id bigint primary key, uid bigint, lane int, part int, version int, body text) with (fillfactor = 70);
create table parts (like plain, primary key (id, part)) partition by range (part);
create table parts_low partition of parts for values from (0) to (2);
create table parts_high partition of parts for values from (2) to (maxvalue);
create table keyless (like plain);
"""
_numbers = itertools.count(1)


def create(lab):
    for database in DATABASES:
        lab.primary().sql(f"create database {database}", deadline=60)
        lab.primary().sql(SCHEMA, database=database, deadline=60)


class Session:
    def __init__(self, host, database, lane, dice, moves=True):
        self.link = psycopg2.connect(f"{host.local_dsn} dbname={database}")
        self.link.autocommit = True
        self.cursor = self.link.cursor()
        self.run = self.cursor.execute
        self.database, self.lane, self.dice = database, lane, dice
        self.moves = moves

    def body(self):
        """NULL, short, compressed or stored out of line."""
        return self.dice.choices([None, "", "it's \"a\", (b)\\\n\té", "x" * 9000, self.dice.randbytes(5000).hex()],
                                 [2, 1, 12, 1, 1])[0]

    def row(self):
        number = next(_numbers)
        return number, number, self.lane, self.dice.randrange(3), 0, self.body()

    def change(self):
        dice = self.dice
        table = dice.choice(TABLES)
        some = f"lane = {self.lane} and uid %% 7 = {dice.randrange(7)}"
        kind = dice.choice(["insert", "insert", "copy", "hot", "hot", "body", "key", "move", "delete", "upsert", "lock"])
        if kind == "move" and not self.moves:
            kind = "hot"
        if kind == "insert":
            self.run(f"insert into {table} values %s, %s", (self.row(), self.row()))
        elif kind == "copy":
            rows = "".join("{}\t{}\t{}\t{}\t0\tcopied\n".format(*self.row()) for _ in range(dice.choice([3, 150])))
            self.cursor.copy_expert(f"copy {table} from stdin", io.StringIO(rows))
        elif kind == "upsert":
            self.run(f"insert into plain select * from plain where {some} union all values %s"
                     " on conflict (id) do update set version = plain.version + 1", (self.row(),))
        elif kind == "delete":
            self.run(f"delete from {table} where {some}", ())
        elif kind == "lock":
            self.run(f"select from {table} where {some} for key share", ())
        else:
            more = {"hot": "", "body": ", body = %(body)s", "key": ", id = id + 1000000000", "move": ", part = part + 1"}[kind]
            self.run(f"update {table} set version = version + 1 {more} where {some}", {"body": self.body()})

    def work(self):
        for _ in range(self.dice.randint(1, 4)):
            nested = self.dice.random() < 0.3
            if nested:
                self.run("savepoint s")
            self.change()
            if nested:
                self.run(self.dice.choice(["release s", "rollback to s"]))

    def transaction(self):
        self.run("begin")
        self.work()
        end = self.dice.choice(["commit"] * 4 + ["rollback", "commit prepared", "rollback prepared"])
        if "prepared" in end:
            self.run("prepare transaction 'short'")
            end += " 'short'"
        self.run(end)

    def snapshot(self):
        rows = {}
        for table in TABLES:
            self.run(f"select tableoid::regclass::text, {', '.join(f'{name}::text' for name in COLUMNS)} from {table}")
            for leaf, *values in self.cursor.fetchall():
                rows[self.database, leaf, values[1]] = dict(zip(COLUMNS, values))
        return rows


def snapshot(sessions):
    return {key: row for session in sessions for key, row in session.snapshot().items()}


def busy(sessions, dice, count):
    for _ in range(count):
        session = dice.choice(sessions)
        session.transaction()
        if dice.random() < 0.15:
            session.run(dice.choice(["vacuum plain, parts, keyless", "vacuum freeze plain", "analyze parts"]))


def lose(lab, dice):
    """Runs the workload on the primary across a fork. Returns the loss, the last snapshot and the prepared transactions."""
    old = lab.primary()
    short = [Session(old, database, 0, dice) for database in DATABASES]
    spanning = [Session(old, dice.choice(DATABASES), lane, dice) for lane in range(1, LANES)]
    for session in short:
        # A move between partitions whose delete was omitted has left the row in both.
        session.run("delete from parts where uid in (select uid from parts group by uid having count(*) > 1)")
        for table in TABLES:
            session.run(f"delete from {table} where uid not in (select uid from {table} order by uid desc limit 300)")
    busy(short + spanning, dice, 25)
    prepared = {}
    for session in spanning:
        session.run("begin")
        session.work()
        if dice.random() < 0.4:
            prepared[f"lane{session.lane}"] = session.database, "open"
            session.run(f"prepare transaction 'lane{session.lane}'")
    busy(short, dice, 3)
    if dice.random() < 0.3:
        short[0].run("checkpoint")

    loss = Loss(lab)
    busy(short, dice, 8)
    for session in spanning:
        if f"lane{session.lane}" in prepared:
            end = dice.choice(["commit"] * 3 + ["rollback"])
            session.run(f"{end} prepared 'lane{session.lane}'")
            prepared[f"lane{session.lane}"] = session.database, end
            continue
        if dice.random() < 0.6:
            session.work()
        session.run(dice.choice(["commit"] * 3 + ["rollback"]))
    if dice.random() < 0.3:
        short[0].run("checkpoint")
    busy(short, dice, 8)
    busy(short + spanning, dice, 8)
    short[0].run("insert into plain values %s", (short[0].row(),))
    last = snapshot(short)
    short[1].run("begin")
    short[1].work()
    loss.fail_over(power_off=dice.random() < 0.25)
    for session in short + spanning:
        session.link.close()
    return loss, last, prepared


def expectation(first, last, overwritten):
    rows, omitted = {}, {}
    for key in first.keys() | last.keys():
        old, new = first.get(key), last.get(key)
        if old == new:
            continue
        reason = "no_key" if old and key[1] == "keyless" else "overwritten_version" if key in overwritten else None
        if reason:
            omitted[reason, key[1]] = omitted.get((reason, key[1]), 0) + 1
        if reason is None:
            rows[key] = "insert" if not old else "update" if new else "delete", old, new
        elif reason == "overwritten_version" and new:
            rows[key] = "update", None, new
    return rows, omitted


def cut_off(lab, seed):
    """Returns the number of rows that were compared."""
    dice = random.Random(seed)
    forget_reports(lab)
    loss, last, prepared = lose(lab, dice)
    here = {database: Session(loss.new, database, 0, dice, moves=False) for database in DATABASES}
    pending = []
    for name, (database, outcome) in prepared.items():
        end = dice.choice([outcome, "rollback", None])
        if end:
            here[database].run(f"{end} prepared '{name}'")
        else:
            pending.append((name, database))
    first = snapshot(here.values())

    # The new primary uses the same transaction IDs, line pointers and some of the same keys.
    busy(list(here.values()), dice, 8)
    for session in here.values():
        session.run("vacuum")
        session.run("insert into plain select n, n, 0, 0, 0, 'filler' from unnest(%s) n", ([next(_numbers) for _ in range(60)],))
    taken = {key for key in sorted(last.keys() - first.keys())
             if key[1] == "plain" and last[key]["lane"] == "0" and dice.random() < 0.1}
    for key in taken:
        here[key[0]].run("insert into plain values (%s, %s, 0, 0, 0, 'reused')", (last[key]["id"], next(_numbers)))
    present = snapshot(here.values())
    overwritten = {key for key in first if present.get(key) != first[key]}

    loss.rejoin()
    incident = loss.incident(dice.choice(lab.data_hosts()))
    rows, omitted = expectation(first, last, overwritten)
    reported = {(row["database"], row["table"], (row["new"] or row["old"])["uid"]): (row["operation"], row["old"], row["new"])
                for row in incident["rows"]}
    assert len(reported) == len(incident["rows"]), f"seed {seed}: a row is reported twice"
    assert reported == rows, f"seed {seed}: {incident['omissions']} {incident['failure']}"
    assert omissions(incident) == omitted, f"seed {seed}: {incident['omissions']} instead of {omitted}"
    assert incident["status"] == ("partial" if omitted else "complete")
    assert sum(table[count] for table in incident["tables"] for count in ("inserted", "updated", "deleted")) == len(rows)

    for name, database in pending:
        here[database].run(f"rollback prepared '{name}'")
    script = loss.script("--partial")
    assert loss.apply(script).err == ""
    conflicts = taken | (overwritten & rows.keys())
    assert script.count("\n-- CONFLICT") == len(conflicts), f"seed {seed}"
    restored = present | {key: new for key, (_, _, new) in rows.items() if key not in conflicts}
    assert snapshot(here.values()) == {key: row for key, row in restored.items() if row}, f"seed {seed}"
    for session in here.values():
        session.link.close()
    return len(rows)
