"""Lost rows cost what their rows cost, and no command collects without need. The tests count the server's work, not time."""
import contextlib
import json
import re
import subprocess

import psycopg2
import pytest

from conftest import Shelf, needs_product
from lab.lab import wait_for
from lab.loss import SETTINGS, Loss, forget_reports, omissions

PATIENCE = 180   # seconds


@pytest.fixture(scope="module")
def shelf():
    needs_product()
    standing = Shelf(lambda lab: lab.build(data=2, settings_={**SETTINGS, "lost_rows_timeout": "5min"}))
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


def noise(kilobytes, seed="0"):
    """SQL for a text that hardly compresses."""
    return f"(select string_agg(encode(sha512((n || '/' || {seed})::bytea), 'base64'), 'é') from generate_series(1, {kilobytes * 11}) n)"


def counter(host, query):
    """A statistic, once the sessions that have read the table have ended and reported."""
    wait_for(lambda: host.value("select count(*) = 0 from pg_stat_activity where backend_type = 'client backend'"
                                " and datname = 'counted' and pid <> pg_backend_pid()"), 30, "the sessions have ended")
    return int(host.value(query, database="counted"))


@pytest.fixture
def counted(lab):
    """A database of its own, whose DDL is logged."""
    lab.primary().sql("create database counted", deadline=60)
    lab.primary().sql("alter database counted set log_statement = ddl")
    yield
    lab.primary().sql("drop database counted with (force)", deadline=60)


def resident_megabytes(host):
    with open(f"/proc/{host.daemon.pid}/status", encoding="utf-8") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("RssAnon")) / 1024


def test_a_large_value_is_read_once_and_its_memory_is_returned(lab, counted):
    lab.primary().sql(f"create table uploads (id int primary key, body text); insert into uploads values (1, {noise(7000)})",
                      database="counted", deadline=60)
    loss = Loss(lab, PATIENCE)
    before = resident_megabytes(loss.old)
    loss.old.sql(f"update uploads set body = {noise(5000, '1')}", database="counted", deadline=60)
    digest = loss.old.value("select md5(body) from uploads", database="counted")
    loss.fail_over()
    loss.rejoin()
    pages = loss.new.value("select pg_table_size('uploads') / 8192", database="counted")
    assert counter(loss.new, "select toast_blks_read + toast_blks_hit from pg_statio_user_tables") < 2 * pages
    wait_for(lambda: resident_megabytes(loss.old) < before + 5, 30, "the daemon has returned the memory")
    assert loss.apply(loss.script()).err == ""
    assert loss.new.value("select md5(body) from uploads", database="counted") == digest


def test_small_rows_are_saved_before_large_ones(lab):
    primary = lab.primary()
    primary.sql("create table early (id int primary key, body text); create table late (like early including all);"
                f"insert into early select -id, {noise(20, 'id')} from generate_series(1, 10) id")
    primary.replctl("cluster", "settings", "lost_rows_max_size", "100kB")
    loss = Loss(lab, PATIENCE)
    # As many tuples as repld keeps track of. Like TOAST chunks, they are not the application's rows.
    loss.old.sql("insert into repld.monitoring_history select 1, 2, '2000-01-01', now(), '0/1', '0/1', 0, 0"
                 " from generate_series(1, 100000)", database="repld", deadline=60)
    for statement in ("delete from early", "insert into early select id, repeat('x', 40000) from generate_series(1, 10) id",
                      f"insert into early values (11, {noise(1500)}), (12, 'small')",
                      "insert into late select id, repeat('y', 1000) from generate_series(1, 20) id",
                      "insert into late select generate_series(21, 120)"):
        loss.old.sql(statement, deadline=30)
    loss.fail_over()
    loss.rejoin()
    loss.new.replctl("cluster", "settings", "lost_rows_max_size", "100MB")
    incident = loss.incident()
    assert [row["new"]["id"] for row in incident["rows"] if row["table"] == "late"] == [str(n) for n in range(1, 121)]
    early = [row for row in incident["rows"] if row["table"] == "early"]
    assert {"id": "12", "body": "small"} in [row["new"] for row in early]
    assert omissions(incident) == {("size_limit", "early"): 22 - len(early)}
    assert {table["table"]: table["inserted"] + table["deleted"] for table in incident["tables"]} == {"early": len(early), "late": 120}


def test_small_rows_are_kept_when_large_ones_run_out_of_time(lab):
    primary = lab.primary()
    primary.sql("create table slow (id int primary key, body numeric[]); alter table slow alter body set storage external;"
                "create table swift (id int primary key)")
    primary.replctl("cluster", "settings", "lost_rows_timeout", "15s")
    loss = Loss(lab, PATIENCE)
    # Each takes 4 kB on disk, and 39 MB as text.
    loss.old.sql("insert into slow select generate_series(1, 1000), array_fill(1e131000, array[300])", deadline=60)
    loss.old.sql("insert into swift select generate_series(1, 100)")
    loss.fail_over()
    loss.rejoin()
    loss.new.replctl("cluster", "settings", "lost_rows_timeout", "5min")
    listed = loss.new.replctl("cluster", "lost").out
    assert re.search(r"public\.swift +\| 100 ", listed) and "not read within lost_rows_timeout" in listed, listed
    assert "interrupted" not in listed


def test_many_tables_share_their_queries(lab, counted):
    tables = [f"t{number}" for number in range(150)]
    lab.primary().sql("create role tenant;" + "".join(f"create table {name} (id int primary key, n text);"
                                                      f"insert into {name} values (1, '{name}');" for name in tables)
                      + "alter table t70 owner to tenant", database="counted", deadline=60)
    loss = Loss(lab, PATIENCE)
    loss.old.sql("".join(f"begin; update {name} set n = n || '!'; commit;" for name in tables), database="counted", deadline=60)
    loss.fail_over()
    with contextlib.closing(psycopg2.connect(f"{loss.new.local_dsn} dbname=counted")) as link:
        link.cursor().execute("lock t140")
        loss.rejoin()
    incident = loss.incident()
    assert omissions(incident) == {("overwritten_version", "t140"): 1}
    assert {row["table"]: (row["old"] or {}).get("n") for row in incident["rows"]} == {**{name: name for name in tables}, "t140": None}
    loss.new.sql("update t3 set n = 'newer'; drop table t100", database="counted")
    script = loss.script()
    views = [view for view in loss.new.server_log_text().split("CREATE TEMP VIEW")[1:] if '"public"."t' in view]
    assert 2 < len(views) < len(tables) / 2
    assert all(len(set(re.findall(r'ONLY "public"."(t\d+)"', view.split("GRANT")[0]))) == 1
               for view in views if '"t70"' in view.split("GRANT")[0]), "another owner's table is read alone"
    assert loss.apply(script).err == ""
    assert [name for name in tables if name != "t100" and loss.new.value(f"select n from {name}", database="counted") != f"{name}!"] == [
        "t3", "t140"]


def test_conflicts_are_found_among_many_odd_keys(lab):
    """The keys take several requests, and travel in array literals."""
    names = ["NULL", "", " a ", "a,b", "{c}", 'd"e', "f\\", "g'h", "é\n"]
    rows = "select name, id, %s from unnest(%s) name, generate_series(1, 600) id"
    lab.primary().sql("create table odd (name text, id int, side text, primary key (name, id))")
    loss = Loss(lab, PATIENCE)
    loss.old.sql(f"insert into odd {rows}", ("old", names), deadline=60)
    loss.fail_over()
    loss.new.sql(f"insert into odd {rows} where id %% 100 = 0", ("new", names))
    loss.rejoin()
    lines = loss.script().splitlines()
    conflicts = [lines[number + 1] for number, line in enumerate(lines) if line.startswith("-- CONFLICT")]
    assert sorted(int(re.search(r"'(\d+)', 'old'", line)[1]) for line in conflicts) == sorted([*range(100, 601, 100)] * len(names))


KEY_TYPES = {"region": "eu", "over_region": "eu", "region[]": "{eu}", "pair": "(1,eu)", "span": "[1,2)", "over_positive": "1"}
ROWS = 20000


def test_keys_of_every_kind_use_their_index(lab, counted):
    lab.primary().sql("create type region as enum ('eu'); create domain over_region as region; create domain positive as int check (value > 0);"
                      "create domain over_positive as positive; create type pair as (a positive, b region);"
                      "create type span as range (subtype = float8); create cast (region as varchar) with inout as implicit;"
                      "create cast (varchar as region) with inout as implicit", database="counted")
    tables = {f"keyed{number}": each for number, each in enumerate(KEY_TYPES.items())}
    for table, (kind, value) in tables.items():
        lab.primary().sql(f"create table {table} (k {kind} default '{value}', id int, n int) with (autovacuum_enabled = off);"
                          f"insert into {table} (id) select generate_series(1, {ROWS}); alter table {table} add primary key (k, id);"
                          f"analyze {table}", database="counted", deadline=60)
    lab.primary().sql("create table labelled (k region primary key, n int); create table numbered (k int, id serial, primary key (k, id))",
                      database="counted")
    loss = Loss(lab, PATIENCE)
    for table in tables:
        loss.old.sql(f"update {table} set n = 1 where id <= 20", database="counted", deadline=30)
    for statement in ("alter type region add value 'us'", "insert into labelled values ('us')", "insert into labelled values ('eu')",
                      "insert into numbered values (1, 1)", "insert into numbered values (1, 2)"):
        loss.old.sql(statement, database="counted")
    loss.fail_over()
    loss.rejoin()
    loss.new.sql("insert into labelled values ('eu', 1); insert into numbered values (2, 2)", database="counted")
    script = loss.script()
    assert re.findall(r"-- (?:WARNING|CONFLICT): .* (\w+) now", script) == ["key", "id"] and "WARNING" not in script.split("\\.")[0]
    assert loss.apply(script).err.count("skipped group") == 1, "the label that was lost"
    for table in tables:
        read = counter(loss.new, "select seq_tup_read + (select sum(idx_tup_read) from pg_stat_user_indexes i where i.relid = t.relid)"
                                 f" from pg_stat_user_tables t where relname = '{table}'")
        assert read < ROWS / 10, table
        assert loss.new.value(f"select count(n) from {table}", database="counted") == 20


def test_many_groups_share_commits_and_are_restored_once(lab):
    groups = 4500   # more than the script records in one piece
    lab.primary().sql("create table many (id int)")
    loss = Loss(lab, PATIENCE)
    loss.old.sql(f"do $$ begin for i in 1..{groups} loop set local synchronous_commit = off; insert into many values (i); commit; end loop;"
                 "perform pg_logical_emit_message(true, 'flush', ''); end $$", deadline=PATIENCE)
    loss.fail_over()
    loss.rejoin()
    script = loss.script()
    broken = loss.apply(script.replace("BEGIN; -- group 4400\n", ""), check=False)
    assert broken.code == 3 and 4300 < loss.new.value("select count(*) from many") < 4400
    loss.new.sql("delete from many where id in (1, 4200)")
    loss.new.sql("checkpoint", deadline=60)   # after which pg_control names the timeline
    start = loss.new.value("select pg_current_wal_lsn()")
    assert loss.apply(script).out.splitlines()[-1] == f"Lost transactions: {groups} restored, 0 left"
    assert loss.new.sql("select count(*), count(distinct id) from many") == [(groups - 2, groups - 2)]
    assert loss.new.value("select count(*) from pg_db_role_setting where setconfig::text ~ '_recent'") == 0
    commits = loss.new.pg("pg_waldump", "-p", loss.new.data, "-t", str(loss.new.value("select timeline_id from pg_control_checkpoint()")),
                          "-r", "Transaction", "-s", start, check=False).out
    assert 0 < commits.count("subxacts") < 50


def test_doctor_names_a_database_that_it_could_not_check(lab, counted):
    primary = lab.primary()
    primary.sql("create table keyless (n int); insert into keyless values (1); delete from keyless")

    def findings():
        found = primary.replctl("doctor", form="json", check=False).json["findings"]
        return json.dumps([each for each in found if each["check"] == "lost rows"])
    wait_for(lambda: "keyless" in findings(), 30, "doctor names the table without a key")
    with contextlib.closing(psycopg2.connect(f"{primary.local_dsn} dbname=counted")) as link:
        link.cursor().execute("lock pg_statistic_ext")
        seen = findings()
    assert "keyless" in seen and "counted" in seen and '"ok"' not in seen
    assert "counted" not in findings()


def test_events_are_printed_as_they_are_read(lab):
    primary = lab.primary()
    primary.sql("insert into repld.events (event_time, node_id, event, successful, details, evidence)"
                " select now() - n * interval '1 s', 1, 'paged', n % 7 > 0, lpad(n::text, 200, '0'),"
                " case when n % 3 = 0 then jsonb_build_object('n', n, 'text', E'a\\n\"b') end from generate_series(1, 12500) n", database="repld")
    command = "cluster", "event", "--all", "--event", "paged"
    listed = primary.replctl(*command, form="json")
    assert [(int(each["details"]), each["successful"], each["evidence"], each["node_name"]) for each in listed.json["events"]] == [
        (n, n % 7 > 0, None if n % 3 else {"n": n, "text": 'a\n"b'}, "n1") for n in range(1, 12501)]
    assert listed.out == json.dumps(listed.json, indent=2) + "\n"
    assert len(primary.replctl(*command, form="csv").out.splitlines()) == 1 + 12500
    for limit in (1000, 1001, 6000, 6001):
        limited = primary.replctl("cluster", "event", "--limit", str(limit), "--event", "paged", form="json")
        assert limited.json["events"] == listed.json["events"][:limit]
    with subprocess.Popen(primary.words([primary.binary("replctl"), "--config", primary.config, *command]), stdout=subprocess.PIPE,
                          cwd=primary.dir, text=True) as printing:
        printing.stdout.readline()   # the rest of the first page does not fit into the pipe
        primary.sql("delete from repld.events where event = 'paged' and details::int > 10000", database="repld")
        lines = printing.stdout.readlines()
    assert len(lines) == 1 + 10000 and len(set(map(len, lines[1:]))) == 1


def test_long_events_are_all_listed(lab):
    primary = lab.primary()
    primary.sql("insert into repld.events (event_time, node_id, event, successful, details) select now() - n * interval '1 s', 1, 'long', true,"
                " n || repeat(case when n between 1001 and 2000 then chr(1) else 'x' end, 7000) from generate_series(1, 6100) n",
                database="repld", deadline=60)
    listed = primary.replctl("cluster", "event", "--all", "--event", "long", form="json", limit=PATIENCE, check=False)
    primary.sql("delete from repld.events where event = 'long'", database="repld", deadline=60)
    assert (listed.code, listed.err) == (0, "")
    assert [int(each["details"][:-7000]) for each in listed.json["events"]] == list(range(1, 6101))
