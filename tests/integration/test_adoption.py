"""After a failover by repmgr: the replaced primary is not adopted, the plan names the right one, and a standby that was left
with WAL of its own is told so and comes back by itself. repmgr itself is not needed, its table is."""
import os

import pytest

from conftest import Shelf, needs_product
from lab import settings
from lab.lab import wait_for

TABLE = """
create schema repmgr;
create table repmgr.nodes (node_id int primary key, upstream_node_id int, active bool not null default true,
  node_name text, type text, location text default 'default', priority int default 100, conninfo text, repluser text,
  slot_name text, config_file text)"""


def conninfo(host):
    return f"host={host.address} port={host.port} user=postgres dbname=postgres connect_timeout=2"


def copy(host, source):
    host.pg("pg_basebackup", "-d", conninfo(source), "-D", host.data, "-c", "fast", "-R", "-X", "stream")
    settings.write_postgres(host)
    host.start_server()


def build(lab):
    """n2 has taken over from n1, which runs again as it was; n3 has WAL of n1 that n2 never had."""
    one, two, three = (lab.add(f"n{number}", number, postgres={"wal_keep_size": "256MB"}) for number in (1, 2, 3))
    one.initdb()
    one.start_server()
    for statement in TABLE.split(";"):
        one.sql(statement)
    for host in (one, two, three):
        one.sql("insert into repmgr.nodes (node_id, upstream_node_id, node_name, type, conninfo) values (%s, %s, %s, %s, %s)",
                (host.node_id, None if host is one else 1, host.name, "primary" if host is one else "standby", conninfo(host)))
        settings.write_file(os.path.join(host.dir, "repmgr.conf"),
                            f"node_id={host.node_id}\nnode_name='{host.name}'\nconninfo='{conninfo(host)}'\n"
                            f"data_directory='{host.data}'\nfailover=automatic\n")
    copy(two, one)
    copy(three, one)
    # Buffers to write: the first checkpoint of a new primary takes its time.
    one.sql("create table filled as select n, repeat('x', 500) as text from generate_series(1, 30000) n", deadline=30)
    wait_for(lambda: two.value("select count(*) from filled") == 30000, 30, "n2 has it")
    two.sql("alter system set primary_conninfo = ''")
    two.sql("select pg_reload_conf()")
    wait_for(lambda: not two.sql("select 1 from pg_stat_wal_receiver"), 20, "n2 receives nothing more")
    one.sql("create table only_here as select 1 as x")
    wait_for(lambda: three.sql("select x from only_here"), 20, "n3 has it")
    one.stop_server("immediate")
    two.sql("select pg_promote()", deadline=60)
    two.sql("update repmgr.nodes set active = node_id <> 1, type = case when node_id = 3 then 'standby' else 'primary' end")
    one.start_server()


@pytest.fixture(scope="module")
def lab():
    needs_product()
    shelf = Shelf(build)
    yield shelf.take()
    shelf.drop()


def test_the_replaced_primary_is_not_adopted(lab):
    one = lab["n1"]
    lab.start_daemon(one)
    for words in (["--dry-run"], [], ["--lost", "n2"]):   # n2 answers any command
        refused = one.replctl("cluster", "create", *words, check=False)
        assert refused.code == 2 and '"n2"' in refused.err and "newer timeline" in refused.err, refused
    # While it is silent: n3 has never heard of its timeline.
    lab["n2"].stop_server()
    refused = one.replctl("cluster", "create", check=False)
    assert refused.code == 2 and "are unreachable" in refused.err and "--lost n2" in refused.err, refused
    lab["n2"].start_server()
    assert not one.value("select pg_is_in_recovery()") and not one.sql("select 1 from pg_roles where rolname = 'repld'")
    one.stop_daemon()


def test_the_plan_creates_the_cluster_where_clients_write(lab):
    for host in lab.data_hosts():
        plan = host.run(lab.binary("replctl"), "--format", "json", "import", "repmgr", "-f",
                        os.path.join(host.dir, "repmgr.conf")).json
        steps = {command: step["where"] for step in plan["steps"] for command in step["commands"]}
        assert [where for command, where in steps.items() if command.startswith("replctl cluster create")] == ["n2"] * 2
        assert any("--replace" in command.split() and where.endswith("n1") for command, where in steps.items())
        assert any("n1" in text and "still writable" in text for text in plan["warnings"])


def test_a_diverged_standby_is_told_at_once_and_comes_back(lab):
    one, two, three = (lab[name] for name in ("n1", "n2", "n3"))
    for host in (one, two, three):
        if not host.daemon_runs():
            lab.start_daemon(host)
    two.replctl("cluster", "create", "--set", "failover_limit=off", limit=90)
    joined = lab.join(three, two)
    assert "has diverged" in joined.out and "automatically" in joined.out, joined
    # PostgreSQL's own first checkpoint after the promotion takes minutes: repld asks for one.
    wait_for(lambda: lab.streaming(three, two), 40, "n3 streams from n2")
    assert not three.sql("select 1 from pg_class where relname = 'only_here'")
    lab.join(one, two, replace=True)
    lab.wait_healthy(60)
