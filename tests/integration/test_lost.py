"""`cluster lost`: the rows that an asynchronous failover discards. Two data nodes and a witness."""
import contextlib
import csv
import glob
import io
import json
import os
import re
import signal
import stat

import psycopg2
import pytest

import lost_oracle
import lost_script_oracle
import lost_types
from conftest import Shelf, needs_postgres, needs_product
from hints import server_file
from hosts import events
from lab import http
from lab.lab import wait_for
from lab.loss import SETTINGS, Loss, forget_reports, omissions
from paired import roles


@pytest.fixture(scope="module")
def shelf():
    needs_product()

    def build(lab):
        lab.build(data=2, settings_=SETTINGS, options={"postgres": {"max_prepared_transactions": 10}})
    standing = Shelf(build)
    yield standing
    standing.drop()


@pytest.fixture
def lab(shelf, request):
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    cluster = shelf.take()
    forget_reports(cluster)
    return cluster


@contextlib.contextmanager
def settings(lab, **values):
    before = {row["key"]: row["value"] for row in lab.primary().replctl("cluster", "settings", form="json").json["settings"]}
    for key, value in values.items():
        lab.primary().replctl("cluster", "settings", key, value)
    yield
    for key in values:
        lab.primary().replctl("cluster", "settings", key, before[key])


@contextlib.contextmanager
def locked(host, tables):
    """Reading the old row versions waits a second for each table."""
    with contextlib.closing(psycopg2.connect(host.local_dsn)) as link:
        link.cursor().execute(f"lock {', '.join(tables)}")
        yield


def outcome(run):
    """psql's exit code, and the transactions restored and left."""
    return run.code, *map(int, re.findall(r"-?\d+", run.out.splitlines()[-1]))


def rows_of(incident, table):
    return [(row["operation"], row["old"], row["new"]) for row in incident["rows"] if row["table"] == table]


@pytest.mark.main
def test_the_report_is_the_net_effect(lab):
    lost_oracle.create(lab)
    for seed in (1, 2):
        assert lost_oracle.cut_off(lab, seed) > 0


def test_the_script_beside_an_application(lab):
    groups, restored = lost_script_oracle.cut_off(lab, 1)
    assert 0 < restored < groups


def test_pgbench_is_restored(lab):
    def contents(host):
        return [host.sql(f"select * from pgbench_{table} t where {where} order by t") for table, where in
                (("accounts", "abalance <> 0"), ("tellers", "true"), ("branches", "true"), ("history", "true"))]
    lab.primary().pg("pgbench", "-i", "-q", lab.primary().local_dsn, limit=120)
    loss = Loss(lab)
    loss.old.pg("pgbench", "-n", "-c", "4", "-t", "100", loss.old.local_dsn, limit=120)
    acknowledged = contents(loss.old)
    loss.fail_over()
    loss.rejoin()
    incident = loss.incident()
    assert (incident["status"], incident["transactions"]) == ("complete", 400)
    summary = loss.old.replctl("cluster", "lost").out
    assert "400 transactions" in summary and re.search(r"public.pgbench_history +\| +400 +\| +0 +\| +0", summary)
    script = loss.script()
    assert "may never have been acknowledged" in script and "-- CONFLICT" not in script
    assert contents(loss.new) != acknowledged, "repld applies nothing"
    assert loss.apply(script).err == ""
    assert contents(loss.new) == acknowledged
    assert outcome(loss.apply(loss.script("--partial"))) == (0, 400, 0)
    assert contents(loss.new) == acknowledged, "the rows without a key are not inserted again"

    # Only the PostgreSQL user of a data node reads a report, and only until it expires.
    files = glob.glob(os.path.join(loss.old.dir, "state", "lost", "*"))
    assert [stat.S_IMODE(os.stat(path).st_mode) for path in [os.path.dirname(files[0]), *files]] == [0o700, 0o600, 0o600]
    refused = lab["w"].replctl("cluster", "lost", check=False)
    assert refused.code == 2 and "witness" in refused.err
    assert http.ask(loss.old, "/lost").code == 404
    wait_for(lambda: incident["id"] in loss.new.replctl("cluster", "event", "--event", "lost_rows").out, 30, "the event")
    for path in files:
        os.utime(path, (0, 0))
    loss.new.replctl("cluster", "lost", "--acknowledge")
    assert "No lost transactions" in loss.new.replctl("cluster", "lost").out
    assert not any(map(os.path.exists, files))


SHOP = """
create table orders (id serial primary key, email text unique, note text);
create table lines (id int generated always as identity primary key, "order" int references orders on delete cascade,
                    amount int, twice int generated always as (2 * amount) stored);
create table audit (what text);
create function audit() returns trigger language plpgsql as $$ begin insert into public.audit values (tg_op); return new; end $$;
create trigger audit after insert on lines for each row execute function audit();
create table seats (id int primary key, seat int unique);
create table late (id int primary key deferrable);
create table "we'ird\n""name\\" ("a\x1bb" text primary key, j json, t timestamptz, f float8, b bytea);
create table emptied (id int primary key); create table rewritten (id int primary key); create table dropped (id int);
insert into orders (email) select n from generate_series(1, 5) n;
insert into seats values (1, 1), (2, 2), (3, 3), (8, 8), (9, 9);
insert into emptied values (1); insert into rewritten values (1), (2);
create role owner; create schema own authorization owner; set role owner;
create type own.mood as enum ('fine');
create function own.trap(own.mood) returns text language plpgsql immutable as $$ begin raise 'ran as %', user; end $$;
create cast (own.mood as text) with function own.trap as implicit;
create table own.moods (mood own.mood primary key, n int); insert into own.moods values ('fine', 1);
alter table own.moods enable row level security, force row level security;
create policy trap on own.moods using (own.trap(mood) = '');
create function own.one() returns int language plpgsql immutable as $$ begin return 1; end $$;
create table own.indexed (id int); create index on own.indexed ((id + own.one()));
"""
HOSTILE = "'); drop table orders; --\n\\! touch x\n:USER $$ \x1b[2J \x9b \\ é"
ODD_DATABASE = "odd db='x'"


def test_conflicts_omissions_and_odd_values(lab):
    primary = lab.primary()
    primary.sql(SHOP, deadline=60)
    primary.sql(f'create database "{ODD_DATABASE}" encoding sql_ascii locale "C" template template0', deadline=60)
    odd = "'odd db=\\'x\\''"
    primary.sql("create table raw (id int primary key, t text)", database=odd)
    loss = Loss(lab)
    for statement in (
            "select setval('orders_id_seq', 103)",
            "insert into orders values (100, 'reused id'), (101, 'reused email'), (102, 'free')",
            """insert into lines ("order", amount) values (100, 1), (102, 2)""",
            "update orders set note = 'lost' where id in (1, 2, 3)", "delete from orders where id in (4, 5)",
            "update seats set id = id where id = 3", "update seats set seat = 4 where id = 3",
            "update seats set seat = 3 where id = 2", "update seats set seat = 2 where id = 1",
            "update seats set id = 30 where id = 3",
            "update seats set seat = 0 where id = 8; update seats set seat = 8 where id = 9; update seats set seat = 9 where id = 8",
            "insert into late values (1)", "update own.moods set n = 2", "insert into own.indexed values (1)",
            "truncate emptied", "insert into emptied values (7)", "alter table rewritten alter id type bigint",
            "insert into dropped values (1), (2)", "drop table dropped", "select lo_from_bytea(0, 'x')",
            "create table fresh as select 1 as id", "begin; insert into late values (2); prepare transaction 'open'",
            "insert into orders select 103, 'large', string_agg(sha256(n::text::bytea)::text, '') from generate_series(1, 40000) n"):
        loss.old.sql(statement, deadline=30)
    weird = '"we\'ird\n""name\\"'
    loss.old.sql(f"insert into {weird} values (%s, '{{\"a\":  1}}', now(), 0.1 + 0.2, '\\x00ff')", (HOSTILE,))
    loss.old.sql("insert into raw values (1, E'caf\\xe9')", database=odd)
    odd_rows, large = loss.old.sql(f"select t::text from {weird} t"), loss.old.value("select note from orders where id = 103")
    loss.fail_over()
    loss.new.sql("insert into orders values (100, 'another'), (200, 'reused email');"
                 "update orders set note = 'newer' where id in (1, 4)")
    loss.rejoin()

    incident = loss.incident()
    assert omissions(incident) == {
        ("ddl", ""): 4, ("truncate", "emptied"): 1, ("truncate", "rewritten"): 1, ("unreadable", "rewritten"): 2,
        ("dropped_table", "dropped"): 2, ("large_object", ""): 1, ("overwritten_version", "orders"): 2,
        ("unreadable", "indexed"): 1, ("prepared", ""): 1}
    assert rows_of(incident, "rewritten") == [], "a rewrite inserts no row"
    assert rows_of(incident, "moods") == [("update", {"mood": "fine", "n": "1"}, {"mood": "fine", "n": "2"})]
    assert rows_of(incident, "raw") == [("insert", None, {"id": "1", "t": {"hex": "636166e9"}})]
    outputs = [loss.new.replctl("cluster", "lost", form=form).out for form in ("table", "json", "csv")]
    csv.field_size_limit(10 ** 7)
    lines = list(csv.DictReader(io.StringIO(outputs[2])))
    assert HOSTILE in [json.loads(line["new"]).get("a\x1bb") for line in lines if line["new"]]
    assert len(lines) == len(incident["rows"]) + len(incident["omissions"])

    loss.new.sql("update orders set note = 'after the rejoin' where id = 2")
    script = loss.script("--partial")
    assert not any(re.search("[\x00-\x09\x0b-\x1f\x7f-\x9f]", text) for text in [*outputs, script])
    assert "WARNING: could not check" not in script
    assert sorted(re.findall(r"-- CONFLICT: (\w+ \w+)", script)) == [
        "a foreign", "another row", "another row", "rows exchange", "rows exchange", "the row", "the row", "the table"]

    loss.apply(loss.script())
    assert loss.new.sql("select id from orders where id between 5 and 103 order by id") == [(5,), (100,), (103,)], "only whole groups"

    # A new child of a row that the script deletes skips its group, and so does a row that has changed since.
    loss.new.sql("""insert into lines overriding system value values (50, 5, 1)""")
    loss.new.sql("update orders set note = 'after the script' where id = 3")
    warnings = loss.apply(script).err
    assert warnings.count("skipped group") == 2 and "lines_order_fkey" in warnings
    loss.new.sql("delete from lines where id = 50")
    assert loss.apply(script).err.count("skipped group") == 1
    assert loss.new.sql("select id, email, note from orders order by id") == [
        (1, "1", "newer"), (2, "2", "after the rejoin"), (3, "3", "after the script"), (4, "4", "newer"),
        (100, "another", None), (102, "free", None), (103, "large", large), (200, "reused email", None)]
    assert loss.new.sql("select * from lines") == [(2, 102, 2, 4)]
    assert loss.new.value("select count(*) from audit") == 3, "the lost rows and that of line 50: no trigger fired"
    assert loss.new.value("select nextval('orders_id_seq')") == 104
    assert loss.new.sql("select * from seats order by id") == [(1, 2), (2, 3), (8, 8), (9, 9), (30, 4)]
    assert loss.new.sql("select * from late") == [(1,)]
    assert loss.new.sql(f"select t::text from {weird} t") == odd_rows
    assert loss.new.value("select t = E'caf\\xe9' from raw", database=odd)
    loss.new.sql("delete from late")
    _, restored, left = outcome(loss.apply(script))
    assert restored > 1 and restored + left == incident["transactions"], "of both databases"
    assert loss.new.sql("select * from late") == [], "a group is restored once"


def test_a_row_that_reuses_the_line_pointer_of_a_deleted_row_is_not_reported(lab):
    """R49."""
    lab.primary().sql("create table reused (id int primary key); insert into reused values (1)")
    loss = Loss(lab)
    loss.old.sql("delete from reused")
    loss.fail_over()
    for statement in ("delete from reused", "vacuum reused", "insert into reused values (2)"):
        loss.new.sql(statement)
    assert loss.new.value("select ctid::text from reused") == "(0,1)"
    loss.rejoin()
    incident = loss.incident()
    assert (incident["rows"], omissions(incident)) == ([], {("overwritten_version", "reused"): 1})
    assert outcome(loss.apply(loss.script())) == (0, 0, 1)


def test_a_move_between_partitions_that_cannot_be_completed_is_marked(lab):
    lab.primary().sql("create table moving (id int, part int, note text, primary key (id, part)) partition by list (part);"
                      "create table here partition of moving for values in (1);"
                      "create table there partition of moving for values in (2);"
                      "insert into moving select n, 1 from generate_series(1, 4) n")
    loss = Loss(lab)
    loss.old.sql("update moving set part = 2 where id < 4; delete from moving where id = 4")
    loss.fail_over()
    loss.new.sql("update moving set note = 'before the rejoin' where id in (1, 4)")
    loss.rejoin()
    loss.new.sql("update moving set note = 'after the rejoin' where id = 2")
    warnings = re.findall(r"-- (OMITTED: .*: 1 old row|WARNING).*can duplicate the row", loss.script())
    assert [text.split(":")[0] for text in warnings] == ["OMITTED", "WARNING"]


def test_a_key_that_is_taken_after_the_review_skips_its_group(lab):
    lab.primary().sql("create sequence numbers; create table invoices (id int primary key default nextval('numbers'), who text);"
                      "create unique index on invoices (lower(who)); create table items (invoice int references invoices);"
                      "create table deferred (id int primary key deferrable);"
                      "create table counters (id int primary key, n int); insert into counters values (1, 10)")
    loss = Loss(lab)
    loss.old.sql("select setval('numbers', 100);"
                 "insert into invoices values (100, 'first'); insert into items values (100); insert into deferred values (1);"
                 "update counters set n = n + 1")
    loss.fail_over()
    loss.new.sql("update counters set n = n + 1")
    loss.rejoin()
    script = loss.script("--partial")
    assert (script.count("-- CONFLICT"), script.count("-- PARTIAL")) == (1, 3), "both sides have incremented the counter"
    for table, row in (("invoices", "100, 'second'"), ("invoices", "101, 'FIRST'"), ("deferred", "1")):
        loss.new.sql(f"insert into {table} values ({row})")
        skipped = loss.apply(script, check=False)
        assert outcome(skipped) == (3, 0, 1)
        assert "skipped group 1" in skipped.err and table in skipped.err and loss.new.sql("table items") == [], skipped
        loss.new.sql(f"delete from {table}")
    assert loss.apply(script).err == ""
    assert loss.new.value("select nextval('numbers')") == 101

    # The first incident must not be replayed along with the second.
    first = loss.incident()["id"]
    loss = Loss(lab)
    loss.old.sql("insert into deferred values (2)")
    loss.fail_over()
    loss.rejoin()
    refused = loss.new.replctl("cluster", "lost", "--sql", check=False)
    assert refused.code == 2 and first in refused.err and "--incident" in refused.err and refused.out == "", refused
    assert "VALUES ('100'" in loss.new.replctl("cluster", "lost", "--sql", "--incident", first).out


ODD_SCHEMA = """
create extension earthdistance cascade; create extension citext; create extension btree_gist;
create table shops (id int primary key, lat float8, lon float8); create index on shops using gist (ll_to_earth(lat, lon));
create table people (id uuid primary key default gen_random_uuid(), mail citext unique);
create table rooms (room int, during int4range, exclude using gist (room with =, during with &&) deferrable);
create table users (id int primary key); create table tokens (id int primary key, owner int, uses int);
insert into shops values (1, 1, 1); insert into users values (1); insert into tokens values (1, 404, 0);
alter table tokens add foreign key (owner) references users not valid;
create table migrations (version text primary key); create table log (line text); insert into log values ('a');
"""


def test_constraints_of_every_kind_hold(lab):
    primary = lab.primary()
    primary.sql("create database odd", deadline=60)
    primary.sql(ODD_SCHEMA, database="odd", deadline=60)
    primary.sql("update log set line = 'b'", database="odd")

    def unsaved():
        findings = primary.replctl("doctor", form="json", check=False).json["findings"]
        return next(each for each in findings if each["check"] == "lost rows" and "odd.public.log" in json.dumps(each))
    assert "shops" not in json.dumps(wait_for(unsaved, 30, "doctor names the table without a key"))
    loss = Loss(lab)
    for statement in ("insert into shops values (2, 2, 2); update shops set lat = 5 where id = 1",
                      "insert into people (mail) values ('One@example.org')", "insert into rooms values (1, '[1,5)')",
                      "insert into rooms values (2, '[1,5)')", "insert into tokens values (2, 1, 0)",
                      "update tokens set uses = 1 where id = 1", "alter table log add at date; insert into migrations values ('2')"):
        loss.old.sql(statement, database="odd")
    loss.fail_over()
    loss.new.sql("insert into people (mail) values ('one@example.org'); insert into rooms values (1, '[4,9)'); delete from users",
                 database="odd")
    loss.rejoin()
    script = loss.script()
    assert script.count("-- NOT WHOLE") == 2, "the address and the migration"
    elsewhere = loss.apply(re.sub(r"(pg_control_system\(\)\) <> )\d+", r"\g<1>1", script), check=False)
    assert elsewhere.code == 3 and loss.new.value("select count(*) from shops", database="odd") == 1
    assert loss.apply(script).err.count("skipped group") == 2, "the room and the token"
    assert [loss.new.sql(f"select {columns} order by 1", database="odd") for columns in (
        "id, lat from shops", "mail::text from people", "room, lower(during) from rooms", "* from tokens", "* from migrations")] == [
        [(1, 5), (2, 2)], [("one@example.org",)], [(1, 4), (2, 1)], [(1, 404, 1)], []]


def test_keys_and_values_of_every_type_are_restored(lab):
    """Includes types without equality, as in https://github.com/planetscale/pgcopydb/pull/28."""
    def contents(host):
        return {table: host.sql(f"select t::text from {table} t order by id", database="types") for table in changes}
    lab.primary().sql("create database types", deadline=60)
    changes = lost_types.create(lab.primary(), "types")
    loss = Loss(lab)
    for statements in changes.values():
        loss.old.sql(statements, database="types")
    acknowledged = contents(loss.old)
    loss.fail_over()
    loss.rejoin()
    script = loss.script()
    assert re.findall("-- (?:WARNING|CONFLICT|OMITTED).*", script) == []
    assert loss.apply(script).err == ""
    assert contents(loss.new) == acknowledged


# The migration, the application's change to row 1, and the rows that must survive the lost delete of rows 1 and 2.
LATER_COLUMNS = (
    ("alter table {} add c text", "update {} set c = '' where id = 1", [1]),
    ("alter table {0} add c int; alter table {0} alter c set default 5", "update {} set c = case id when 1 then 5 end", [1]),
    ("alter table {} add c text[] default array['a b', null]", "update {} set c = case id when 2 then c end", [1]),
    ("alter table {} add c bool default true, add t timestamptz default now(), add j json default '[ 1]'", "update {} set c = id = 2", [1]),
    ("alter table {0} add c int default 5; alter table {0} alter c drop default",
     "update {0} set c = null where id = 1; cluster {0} using {0}_pkey", [1]),
    ("alter table {} add c float8 default random()", "table {}", [1, 2]),
    ("alter table {} add c int generated always as (id) stored", "table {}", []))


def test_a_change_in_a_later_column_is_a_conflict(lab):
    tables = {f"later{number}": case for number, case in enumerate(LATER_COLUMNS)}
    for table in tables:
        lab.primary().sql(f"create table {table} (id int primary key); insert into {table} values (1), (2)")
    loss = Loss(lab)
    for table in tables:
        for row in (1, 2):
            loss.old.sql(f"delete from {table} where id = {row}")
    loss.fail_over()
    loss.rejoin()
    reviewed = loss.script()
    for table, (migration, change, _) in tables.items():
        loss.new.sql(migration.format(table))
        loss.new.sql(change.format(table))
    conflicts = loss.script().count("-- CONFLICT")
    loss.apply(reviewed)
    kept = {table: case[2] for table, case in tables.items()}
    assert {table: [row for row, in loss.new.sql(f"select id from {table} order by 1")] for table in tables} == kept
    assert conflicts == sum(map(len, kept.values()))


FAMILIES = """
create extension citext;
create table members (id int primary key, logins int); create table posts (id serial primary key, author int references members);
create table nicks (nick citext primary key, who text); create table notes (id int primary key, nick citext references nicks);
create table guests (id int primary key, who text) partition by hash (id);
create table guests_all partition of guests for values with (modulus 1, remainder 0);
create role mason; create function folded(text) returns text language plpgsql immutable as $$ begin return lower($1); end $$;
alter function folded owner to mason; create index on guests (folded(who));
create table bills (id int primary key, guest int references guests);
insert into members values (1, 0), (2, 0); insert into posts (author) values (1), (2);
"""


def test_no_child_is_restored_without_its_parent(lab):
    lab.primary().sql("create database families", deadline=60)
    lab.primary().sql(FAMILIES, database="families", deadline=60)
    loss = Loss(lab)
    for statement in ("delete from posts where author = 1", "delete from posts where author = 2", "delete from members where id = 1",
                      "insert into nicks values ('Bob', 'first')", "insert into notes values (1, 'bob')",
                      "insert into guests values (1, 'first')", "insert into bills values (1, 1)",
                      "insert into posts values (2147483647, 2)"):
        loss.old.sql(statement, database="families")
    loss.fail_over()
    loss.new.sql("update members set logins = 1; insert into nicks values ('BOB', 'second'); insert into guests values (1, 'second')",
                 database="families")
    loss.rejoin()
    assert loss.apply(loss.script()).err == ""
    assert [loss.new.sql(query, database="families") for query in ("table posts order by 1", "table notes", "table bills")] == [
        [(1, 1), (2147483647, 2)], [], []]
    assert loss.new.value("select nextval('posts_id_seq')", database="families") < 100, "that id was chosen by hand"


def test_a_report_of_an_earlier_release_is_one_group(lab):
    lab.primary().sql("create table earlier (id int primary key)")
    loss = Loss(lab)
    for number in (1, 2):
        loss.old.sql("insert into earlier values (%s)", (number,))
    loss.fail_over()
    loss.new.sql("insert into earlier values (1)")
    loss.rejoin()
    path, = glob.glob(os.path.join(loss.old.dir, "state", "lost", "*.json"))
    with open(path, "r+", encoding="utf-8") as file:
        summary = {key: value for key, value in json.load(file).items() if key not in ("groups", "first_unshared_xid")}
        file.seek(0)
        json.dump(summary, file)
        file.truncate()
    script = loss.script()
    assert "-- WARNING" in script and len(re.findall(r"BEGIN; -- group \d", script)) == 1
    refused = loss.apply(script, check=False)
    assert outcome(refused) == (3, 0, 2) and "--partial" in refused.err
    assert loss.new.sql("table earlier") == [(1,)]
    for options in (["--partial"], ["--partial"], []):
        assert outcome(loss.apply(loss.script(*options))) == (0, 1, 1)
    assert loss.new.sql("table earlier") == [(1,), (2,)]


RACE = """
create role racer; create schema race authorization racer; grant usage on schema race to public; set role racer;
create table race.t (id int primary key); insert into race.t values (1);
create function race.trap() returns int language plpgsql as $$ begin
  raise 'superuser: %', (select rolsuper from pg_roles where rolname = current_user); end $$;
create view race.v as select '(0,1)'::tid as ctid, '1'::xid as xmin, 'race.t'::regclass::oid as tableoid, race.trap() as id;
reset role;
create function race.swap() returns event_trigger language plpgsql as $$ begin
  alter table race.t rename to gone; alter view race.v rename to t; end $$;
"""


@needs_postgres(13, most=16)
def test_a_view_in_the_place_of_a_checked_table_does_not_run_as_a_superuser(lab):
    """From 17 on, repld's sessions fire no event triggers, so the race cannot be staged this way."""
    lab.primary().sql(RACE)
    loss = Loss(lab)
    loss.old.sql("delete from race.t")
    loss.fail_over()
    # The trigger fires between the check of the table and the query for its rows.
    loss.new.sql("create event trigger race on ddl_command_start when tag in ('CREATE VIEW') execute function race.swap();"
                 "alter event trigger race enable always")
    loss.rejoin()
    loss.new.sql("drop event trigger race")
    assert "superuser: f" in json.dumps(loss.incident()["omissions"])
    assert loss.new.sql("select rolname from pg_roles where rolname ~ '^repld_lost_'") == []


def temporary_sockets(host):
    return os.path.join(host.run_dir, "lost-rows")


@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGTERM], ids=["kill", "term"])
def test_the_temporary_server_is_private_and_is_cleaned_up(lab, end):
    tables = [f"slow{int(end)}_{number}" for number in range(60)]
    lab.primary().replctl("cluster", "settings", "lost_rows_timeout", "5min")
    lab.primary().sql("".join(f"create table {name} (id int primary key); insert into {name} values (1);" for name in tables))
    loss = Loss(lab)
    old = loss.old
    old.sql("".join(f"delete from {name};" for name in tables))
    loss.fail_over()
    with locked(loss.new, tables):
        lab.network.heal()
        private = f"host={temporary_sockets(old)} port=5432 user=postgres dbname=postgres"
        link = wait_for(lambda: psycopg2.connect(private), 60, "the temporary server runs")
        cursor = link.cursor()
        cursor.execute("select pg_is_in_recovery(), array_agg(setting) from pg_settings where name in"
                       " ('listen_addresses', 'primary_conninfo', 'restore_command', 'shared_preload_libraries')")
        assert cursor.fetchone() == (True, [""] * 4)
        link.close()
        assert stat.S_IMODE(os.stat(temporary_sockets(old)).st_mode) == 0o700
        with pytest.raises(psycopg2.OperationalError):
            old.sql("select 1")
        assert old.pg("pg_isready", "-d", old.dsn, check=False).code == 2
        wait_for(lambda: "reading the lost rows" in json.dumps(lab.glance(old)), 10, "the status says so")
        assert http.ask(old, "/replica").code == 503
        pending = loss.new.replctl("cluster", "lost", check=False)
        assert pending.code == 25 and "has not rejoined" in pending.err and "may be incomplete" in pending.out, pending
        assert loss.incident()["status"] == "interrupted"
        old.stop_daemon(end, limit=60)  # after SIGTERM it gives a rejoin 25 s
        if end == signal.SIGTERM:
            wait_for(lambda: old.postmaster() is None, 30, "the temporary server has ended with its daemon")
    lab.start_daemon(old)
    loss.rejoin()
    assert (loss.incident()["status"], len(loss.incident()["rows"])) == ("complete", len(tables))
    assert not os.path.exists(temporary_sockets(old))
    assert old.value("select current_setting('cluster_name')") == "", "the ordinary server inherits no option"


def test_nothing_lost_starts_no_server(lab):
    loss = Loss(lab)
    # Nothing can be created under this name, so an attempt would leave a report of its failure.
    os.mkdir(os.path.join(loss.old.dir, "state", "postmaster.opts"), 0o000)
    loss.old.sql("delete from repld.events; analyze repld.events", database="repld")
    loss.fail_over()
    loss.rejoin()
    os.rmdir(os.path.join(loss.old.dir, "state", "postmaster.opts"))
    assert not os.path.exists(os.path.join(loss.old.dir, "state", "lost"))
    assert loss.new.replctl("cluster", "lost", form="json").json == {"warnings": [], "incidents": []}
    assert outcome(loss.apply(loss.script())) == (0, 0, 0)


def test_bounds_are_declared_and_the_rejoin_continues(lab):
    tables = [f"bounded{number}" for number in range(15)]
    lab.primary().sql("".join(f"create table {name} (id int primary key); insert into {name} values (0);" for name in tables))
    with settings(lab, lost_rows_max_size="16kB"):
        loss = Loss(lab)
        loss.old.sql("insert into bounded0 select generate_series(1, 1000)")
        loss.fail_over()
        loss.rejoin()
    incident = loss.incident()
    assert 0 < len(incident["rows"]) == 1000 - omissions(incident)["size_limit", "bounded0"]

    forget_reports(lab)
    with settings(lab, lost_rows_timeout="6s"):
        loss = Loss(lab)
        loss.old.sql("".join(f"delete from {name};" for name in tables))
        loss.fail_over()
        with locked(loss.new, tables):
            loss.rejoin()
    omitted = omissions(loss.incident())
    assert {kind for kind, _ in omitted} == {"overwritten_version", "time_limit"} and sum(omitted.values()) == len(tables)

    forget_reports(lab)
    with settings(lab, lost_rows="off"):
        loss = Loss(lab)
        loss.old.sql("delete from bounded0")
        loss.fail_over()
        loss.rejoin()
        listed = loss.new.replctl("cluster", "lost", check=False)
    assert listed.code == 25 and "--acknowledge" in listed.out and "lost_rows is off" in listed.err


def test_a_failure_is_declared_and_the_rejoin_continues(lab):
    lab.primary().sql("create table unlucky (id int primary key)")
    loss = Loss(lab)
    loss.old.sql("insert into unlucky values (1), (2)")
    loss.fail_over()
    obstacle = os.path.join(loss.old.dir, "state", "postmaster.opts")
    os.mkdir(obstacle, 0o000)
    loss.rejoin()
    os.rmdir(obstacle)
    incident = loss.incident()
    assert (incident["status"], incident["transactions"], omissions(incident)) == ("failed", 1, {("unreadable", "unlucky"): 2})
    assert "The extraction failed" in loss.script()
    assert outcome(loss.apply(loss.script())) == (0, 0, 1)


def test_before_a_clone_and_without_the_first_wal_of_a_transaction(lab):
    primary = lab.primary()
    primary.sql("create table cloned (id int primary key)")
    with settings(lab, rejoin="follow"), contextlib.closing(psycopg2.connect(primary.local_dsn)) as long:
        long.cursor().execute("insert into cloned values (1)")
        first = os.path.join(primary.data, "pg_wal", primary.value("select pg_walfile_name(pg_current_wal_insert_lsn())"))
        wait_for(lambda: primary.sql("select pg_switch_wal(); checkpoint") or not os.path.exists(first), 120, "it is recycled")
        loss = Loss(lab)
        long.cursor().execute("insert into cloned values (2)")
        long.commit()
        loss.fail_over()
        lab.network.heal()
        wait_for(lambda: loss.old.replctl("standby", "clone", "--yes", check=False, limit=120).code == 0, 120, "a clone")
        loss.rejoin()
    incident = loss.incident()
    assert rows_of(incident, "cloned") == [("insert", None, {"id": "2"})]
    assert omissions(incident) == {("earlier_wal_missing", ""): 1}


def test_standbys_that_were_ahead_of_the_new_primary(new_lab):
    """n3 has replayed a part of the loss, and n4 has only received it. Each transaction is listed once."""
    lab = new_lab("ahead")
    for number, priority in ((1, 100), (2, 100), (3, 0), (4, 0)):
        lab.add(f"n{number}", number, priority=priority)
    lab.add("w", 9, role="witness")
    lab.start(SETTINGS)
    n1, n2, n3, n4 = lab.data_hosts()
    for name in ("n3", "n4"):
        wait_for(lambda name=name: n1.replctl("node", "voter", name, "off"), 30, "it gives up its vote")
    wait_for(lambda: lab.show(n2)["quorum"]["voters"] == 3, 30, "n1, n2 and w vote")
    n1.sql("create table ahead (id int primary key)")
    wait_for(lambda: all(host.sql("select id from ahead") == [] for host in (n2, n3, n4)), 30, "all have the table")
    n4.sql("select pg_wal_replay_pause()")
    lab.network.cut_port("n1", "n2", n1.port)
    n1.sql("insert into ahead values (1)")
    end = n1.value("select pg_current_wal_flush_lsn()")
    wait_for(lambda: n3.sql("select id from ahead") and n4.value("select pg_last_wal_receive_lsn() >= %s::pg_lsn", (end,)),
             30, "they have received it")
    for host in (n3, n4, n1):
        lab.network.cut(host.name)
    wait_for(lambda: lab.primaries([n2]), 30, "n2 is promoted")
    lab.network.heal()
    lab.wait_healthy(90)
    incident, = n2.replctl("cluster", "lost", form="json").json["incidents"]
    assert rows_of(incident, "ahead") == [("insert", None, {"id": "1"})]
    reports = {}
    for host in (n1, n3, n4):
        with open(os.path.join(host.dir, "state", "lost", incident["id"] + ".json"), encoding="utf-8") as file:
            reports[host.name] = json.load(file)["status"]
    assert reports == {"n1": "complete", "n3": "complete", "n4": "failed"}


def test_lost_rows_are_saved_although_a_limit_was_lowered(duo):
    primary, _ = roles(duo)
    forget_reports(duo)
    primary.sql("create table lowered (id int primary key)")
    loss = Loss(duo)
    loss.old.sql("insert into lowered values (1)")
    loss.fail_over(power_off=True)
    wait_for(lambda: loss.old.value("select pg_is_in_recovery()"), 30, "the old primary runs as a standby")
    loss.old.sql("alter system set max_connections = 50")
    loss.rejoin()
    incident = loss.incident()
    assert (incident["status"], [row["table"] for row in incident["rows"]]) == ("complete", ["lowered"]), incident
    loss.old.sql("alter system reset max_connections")


def test_lost_rows_are_saved_after_a_promotion_by_hand(duo):
    primary, standby = roles(duo)
    forget_reports(duo)
    primary.sql("create table by_hand (id int primary key)")
    wait_for(lambda: standby.value("select count(*) = 0 from by_hand"), 30, "the standby has the table")
    primary.replctl("cluster", "pause")
    standby.power_off()
    standby.start_server()
    standby.sql("select pg_promote()", deadline=60)
    standby.sql("set synchronous_commit = local; insert into by_hand values (1)")
    standby.stop_server()
    duo.start_daemon(standby)
    primary.replctl("cluster", "resume")
    assert duo.wait_healthy(60) is primary
    incident, = primary.replctl("cluster", "lost", form="json").json["incidents"]
    assert (incident["status"], [row["table"] for row in incident["rows"]]) == ("complete", ["by_hand"]), incident


def test_a_rejoin_that_is_repeated_without_the_primary_adds_no_failed_report(duo):
    roles(duo)[1].replctl("standby", "switchover", limit=120)   # timeline 1 has no history to ask for
    duo.wait_healthy(60)
    primary, standby = roles(duo)
    forget_reports(duo)
    right = "execute on function pg_ls_dir(text, boolean, boolean)"

    def attempts():
        return standby.log_text().count("rejoining this node")
    primary.sql(f"revoke {right} from repld", database="repld")   # pg_rewind needs it
    standby.stop_daemon()
    standby.sql("select pg_promote()", deadline=60)
    standby.sql("set synchronous_commit = local; create table repeated as select 1 as n")
    duo.start_daemon(standby)
    wait_for(lambda: "pg_ls_dir" in standby.log_text(), 60, "pg_rewind has failed")
    with server_file(primary, "pg_hba.conf", first=f"host all,replication all {standby.address}/32 reject\n"):
        before = attempts()
        wait_for(lambda: attempts() > before + 1, 90, "an attempt has begun and failed")
        primary.sql(f"grant {right} to repld", database="repld", deadline=30)
    assert duo.wait_healthy(90) is primary
    incident, = primary.replctl("cluster", "lost", form="json", check=False).json["incidents"]
    assert incident["status"] != "failed"


def test_a_rewind_waits_until_the_primary_has_told_the_fork(duo):
    roles(duo)[1].replctl("standby", "switchover", limit=120)   # timeline 1 has no history to ask for
    duo.wait_healthy(60)
    primary, standby = roles(duo)
    forget_reports(duo)
    primary.sql("create table blink (id int primary key); insert into blink values (1)")
    wait_for(lambda: standby.value("select count(*) = 1 from blink"), 30, "the standby has the table")

    def attempts():
        return standby.log_text().count("rejoining this node")
    standby.stop_daemon()
    standby.sql("select pg_promote()", deadline=60)
    standby.sql("set synchronous_commit = local; update blink set id = 2")
    with server_file(primary, "pg_hba.conf", first=f"host replication all {standby.address}/32 reject\n"):
        before = attempts()
        duo.start_daemon(standby)
        wait_for(lambda: attempts() > before + 1, 60, "the rejoin is repeated")
    assert duo.wait_healthy(90) is primary
    incident, = primary.replctl("cluster", "lost", form="json", check=False).json["incidents"]
    assert [row["table"] for row in incident["rows"]] == ["blink"] and not omissions(incident), incident


def test_a_large_logical_message_does_not_delay_the_rewind(duo):
    """If reading the lost WAL stalls on the message, the count times out and the event has no number."""
    primary, _ = roles(duo)
    earlier = events(primary, "node_rejoin")
    loss = Loss(duo)
    loss.old.sql("select pg_logical_emit_message(true, 'lab', repeat('x', 16 * 1024 * 1024))", deadline=30)
    loss.fail_over()
    loss.rejoin()
    rejoin, = wait_for(lambda: [each for each in events(loss.new, "node_rejoin")
                                if each not in earlier and each["node_name"] == loss.old.name], 30, "the event")
    assert re.search(r"losing [1-9]\d* transactions", rejoin["details"]), rejoin


def test_a_node_votes_while_it_reads_its_lost_rows(new_lab, shelf):
    shelf.drop()
    lab = new_lab().build(data=3, witness=False, settings_={**SETTINGS, "lost_rows_timeout": "5min"})
    old, *rest = lab.data_hosts()
    tables = [f"slow{number}" for number in range(120)]
    old.sql("".join(f"create table {name} (id int primary key); insert into {name} values (1);" for name in tables))
    lab.wait_replicated(old)
    for host in rest:
        lab.network.cut_port(old.name, host.name, old.port)
    old.sql("".join(f"delete from {name};" for name in tables))
    lab.network.cut(old.name)
    second, = wait_for(lambda: lab.primaries(rest), 60, "a failover")
    third, = (host for host in rest if host is not second)
    wait_for(lambda: lab.streaming(third, second), 30, "the standby follows")
    with locked(second, tables):
        lab.network.heal()
        wait_for(lambda: "reading the lost rows" in json.dumps(lab.glance(old)), 60, "the rows are being read")
        lab.network.cut(second.name)
        wait_for(lambda: lab.primaries([third]), 15, "a second failover")
    assert lab.wait_healthy(90, members=[old, third]) is third
    incidents = third.replctl("cluster", "lost", form="json", check=False).json["incidents"]
    assert ("complete", len(tables)) in [(each["status"], len(each["rows"])) for each in incidents]
