"""Into repld from a real Patroni cluster, by the steps that `import patroni` prints; and out again by `cluster dissolve`."""
import contextlib
import json
import re
import shutil
import subprocess
import threading
import time

import psycopg2
import pytest

from booted import wait_for
from cluster import CONFIG, PG, UNIT, in_parallel, postmaster, sql
from conftest import with_all
from lab.manual import example

PATRONI_DATA = "/var/lib/postgresql/patroni"
PROXY = shutil.which("haproxy", path="/usr/sbin:/usr/bin")
# As in Patroni's example, but with more frequent checks.
PROXY_FILE = """defaults
    mode tcp
    timeout connect 4s
    timeout client 30m
    timeout server 30m
listen primary
    bind 127.0.0.1:5000
    option httpchk
    http-check expect status 200
    default-server inter 1s fall 3 rise 2 on-marked-down shutdown-sessions
"""


def start_patroni(cluster, host, layout="plain"):
    """Layouts: "debian" is that of pg_createconfig_patroni; "custom" has its own unit file, a relative socket and an unused Debian cluster."""
    own = {
        "scope": "shop", "name": host.name, "restapi": {"listen": "0.0.0.0:8008", "connect_address": f"{host.ip}:8008"},
        "raft": {"data_dir": "/var/lib/postgresql/raft", "self_addr": f"{host.ip}:2222",
                 "partner_addrs": [f"{other.ip}:2222" for other in cluster.data if other is not host]},
        "postgresql": {"listen": "0.0.0.0:5432", "connect_address": f"{host.ip}:5432", "data_dir": PATRONI_DATA,
                       "bin_dir": f"/usr/lib/postgresql/{PG}/bin", "basebackup": {"checkpoint": "fast"},
                       "authentication": {"superuser": {"username": "postgres", "password": "one"},
                                          "replication": {"username": "replicator", "password": "two"}}},
        "tags": {"noloadbalance": host.name == "n3"}}
    if host is cluster.n1:
        own["bootstrap"] = {"initdb": ["data-checksums", "no-sync"], "dcs": {
            "loop_wait": 2, "synchronous_mode": True,
            "postgresql": {"use_pg_rewind": True, "parameters": {"wal_level": "logical", "max_connections": 150}, "pg_hba": [
                "local all postgres peer", "host all postgres 10.0.0.1/32 trust", "host all postgres all scram-sha-256",
                "host replication replicator all scram-sha-256"]}}}
    host.run(f"pg_dropcluster --stop {PG} main; apt-get install patroni python3-pysyncobj /srv/repld*.deb")
    unit, file = "patroni", "config"
    if layout == "debian":
        unit, file = f"patroni@{PG}-main", f"{PG}-main"
        own["scope"] = file
        own["postgresql"].update(config_dir=CONFIG, create_replica_methods=["debian"],
                                 debian={"command": "/usr/share/patroni/pg_clonecluster_patroni"})
        own.get("bootstrap", {}).update(method="debian", debian={"command": "/usr/share/patroni/pg_createcluster_patroni"})
    if layout == "custom":
        own["postgresql"]["parameters"] = {"unix_socket_directories": "."}
        host.run(f"pg_createcluster --start-conf manual -d {PATRONI_DATA} {PG} main -- --no-sync; rm -r {PATRONI_DATA}")
        host.run("cp /lib/systemd/system/patroni.service /etc/systemd/system; systemctl reenable patroni")
    host.write(f"/etc/patroni/{file}.yml", json.dumps(own))
    host.run(f"systemctl enable --now {unit}")
    return unit, f"/etc/patroni/{file}.yml"


@contextlib.contextmanager
def proxy_for(cluster, tmp_path):
    (tmp_path / "haproxy.cfg").write_text(
        PROXY_FILE + "".join(f"    server {host.name} {host.ip}:5432 check port 8008\n" for host in cluster.data))
    with subprocess.Popen([PROXY, "-db", "-f", str(tmp_path / "haproxy.cfg")]) as process:
        try:
            yield
        finally:
            process.kill()


def through_proxy(statement):
    try:
        with contextlib.closing(psycopg2.connect(host="127.0.0.1", port=5000, user="postgres", connect_timeout=5)) as link:
            link.autocommit = True
            cursor = link.cursor()
            cursor.execute(statement)
            return cursor.fetchone()
    except psycopg2.Error:
        return None


@contextlib.contextmanager
def writing():
    """Yields, for each write, the commit rule that it had; None if it failed."""
    rules, ended = [], threading.Event()

    def write():
        while not ended.wait(0.02):
            rules.append(through_proxy("insert into orders default values returning current_setting('synchronous_standby_names')"))
    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield rules
    finally:
        ended.set()
        thread.join()


def go_back(cluster, primary):
    """As in docs/patroni.md."""
    def patronictl(words):
        primary.run(f"patronictl -c /etc/patroni/config.yml {words} shop")

    def list_in_file():
        return "synchronous_standby_names" in primary.read(f"{PATRONI_DATA}/postgresql.conf")
    primary.run("replctl cluster dissolve --yes")
    in_parallel(cluster.data, lambda host: host.run("systemctl disable --now repld repld-guard"))
    for host in sorted(cluster.data, key=lambda host: host is not primary):
        host.run("systemctl unmask patroni; systemctl enable --now patroni")
    wait_for(lambda: primary.name in primary.run("patronictl -c /etc/patroni/config.yml list | grep Leader", check=False).stdout, "a leader", 120)
    patronictl("edit-config --force -s synchronous_mode=false")
    wait_for(lambda: "synchronous_mode\": false" in primary.read(f"{PATRONI_DATA}/patroni.dynamic.json") and not list_in_file(), "no list")
    patronictl("edit-config --force -s synchronous_mode=true")
    wait_for(list_in_file, "Patroni's list")
    sql(primary, "alter system reset synchronous_standby_names")
    sql(primary, "select pg_reload_conf()")
    patronictl("resume --wait")


def printed_steps(cluster, command):
    """(where, commands) of each step."""
    text = cluster.n1.run(f"cd /srv; {command}").stdout
    print(text)
    return [(where, [line.strip() for line in commands.splitlines()])
            for where, commands in re.findall(r"^\d+\. .*  \[(.*)\]\n((?: {5}.*\n)+)", text, re.M)]


def follow_steps(cluster, steps):
    places = {"every data host": cluster.data, "here": [cluster.n1], "one host": [cluster.n1], "the witness": cluster.hosts[-1:],
              **{host.name: [host] for host in cluster.data}}
    token = ""
    for where, commands in steps:
        names = where.split(", then ")
        for host, command in ((host, command) for host in places[names[-1]] for command in commands):
            if command == "replctl cluster token":
                token = places[names[0]][0].run(command + " 2>/dev/null").stdout.split()[-1]
            elif command.startswith("# "):
                host.run(f"sed -i '1i {command[2:]}' {sql(host, 'show hba_file')[0][0]}")
            elif copy := re.fullmatch(r"scp -p (.*) root@(.*):(.*)", command):  # The hosts have no SSH.
                shutil.copy(host.path(f"/srv/{copy[1]}"), next(each for each in cluster.data if each.ip == copy[2]).path(copy[3]))
            else:
                host.run("cd /srv; " + command.replace("TOKEN", token))


@with_all
@pytest.mark.parametrize("layout", ["plain", "custom", "debian"])
def test_the_printed_plan_ends_with_an_ordinary_cluster(new_cluster, layout):
    cluster = new_cluster()
    (patroni, file), _ = in_parallel(cluster.data, lambda host: start_patroni(cluster, host, layout))
    cluster.w.run("apt-get install /srv/repld*.deb")
    wait_for(lambda: sql(cluster.n1, "select sync_state from pg_stat_replication") == [("sync",)], "Patroni", 240)
    cluster.start_clients()
    began = time.monotonic()
    follow_steps(cluster, printed_steps(cluster, f"replctl import patroni {file} --output repld"))
    for host in cluster.data:
        assert host.run(f"systemctl restart {patroni}", check=False).returncode != 0
        assert sql(host, "select 1 from pg_file_settings where name = 'primary_conninfo' and setting ~ 'replicator'") == []
    for maintain in (lambda host: host.run(f"apt-get install --reinstall postgresql-{PG}"), lambda host: host.reboot()):
        old = cluster.wait_healthy()
        maintain(old)
        assert cluster.wait_healthy() is not old
        for host in cluster.data:
            host.run(f"grep postgresql@ /proc/$(head -n 1 {PATRONI_DATA}/postmaster.pid)/cgroup")
            assert sql(host, "show max_connections") == [("150",)]
    cluster.primary().pull_plug()
    assert cluster.outcome_since(began).lost == 0


@with_all
@pytest.mark.skipif(not PROXY, reason="HAProxy is not installed")
def test_a_patroni_cluster_is_taken_over_under_load(new_cluster, tmp_path):
    cluster = new_cluster(["n1", "n2", "n3"])
    n1 = cluster.n1
    in_parallel(cluster.hosts, lambda host: start_patroni(cluster, host))
    wait_for(lambda: sql(n1, "select count(*), count(*) filter (where sync_state = 'sync') from pg_stat_replication") == [(2, 1)],
             "Patroni", 240)
    # After the clones, which would lack the slot's WAL.
    n1.run("patronictl -c /etc/patroni/config.yml edit-config --force -s slots.feed.type=logical -s slots.feed.database=postgres "
           "-s slots.feed.plugin=test_decoding shop")
    wait_for(lambda: all(sql(host, "select 1 from pg_replication_slots where slot_name = 'feed'") for host in cluster.data)
             and sql(n1, "select count(*), count(*) filter (where sync_state = 'sync') from pg_stat_replication") == [(2, 1)], "its slot", 240)
    sql(n1, "create table orders (id serial primary key)")
    for host in (cluster.n2, cluster.n3):
        n1.write(f"/srv/{host.name}.yml", host.read("/etc/patroni/config.yml"))
    steps = printed_steps(cluster, example("patroni.md#migrate-from-patroni"))
    takeover = steps[:steps.index(("n1", ["replctl import patroni --finish"])) + 1]
    started = [sql(host, "select pg_postmaster_start_time()") for host in cluster.data]
    with proxy_for(cluster, tmp_path):
        wait_for(lambda: all(through_proxy("select pg_is_in_recovery()") == (False,) for _ in range(6)), "HAProxy finds the primary")
        with writing() as rules:
            follow_steps(cluster, takeover)
            wait_for(lambda: "_repld_rule" in rules[-1][0], "repld's commit rule")
        assert None not in rules and ("",) not in rules
        assert [sql(host, "select pg_postmaster_start_time()") for host in cluster.data] == started
        with contextlib.suppress(AssertionError):
            wait_for(lambda: n1.run("replctl doctor", check=False).returncode == 0, "a clean report")
        n1.run("replctl doctor")
        for host in cluster.data:
            assert sql(host, "select slot_name from pg_replication_slots where slot_name in ('n1', 'n2', 'n3')") == []
        n1.pull_plug()
        (rows,) = wait_for(lambda: through_proxy("select count(*) from orders where not pg_is_in_recovery()"), "a failover", 90)
        assert rows == len(rules)
    new = cluster.primary()
    wait_for(lambda: new.run("replctl cluster slots --acknowledge feed", check=False).returncode == 0, "the slot is released")
    assert sql(new, "select count(*) from pg_logical_slot_get_changes('feed', null, null) where data like 'table public.orders%'") == [(rows,)]
    n1.boot()
    wait_for(lambda: new.run("replctl cluster dissolve --dry-run", check=False).returncode == 0, "n1 has rejoined", 120)
    go_back(cluster, new)
    wait_for(lambda: sql(new, "select count(*), count(*) filter (where sync_state = 'sync') from pg_stat_replication") == [(2, 1)]
             and sql(new, "select 1 from pg_replication_slots where slot_name ~ '^repld'") == [], "Patroni manages the cluster", 120)


@with_all
def test_replication_survives_dissolve_purge_and_reboot(new_cluster):
    cluster = new_cluster(["n1", "n2", "n3", "w"]).install()
    began, servers = time.monotonic(), [postmaster(host) for host in cluster.data]
    cluster.n2.run("replctl cluster dissolve --yes")
    in_parallel(cluster.hosts, lambda host: host.run("apt-get purge " + ("repld" if host in cluster.data else "repld-witness")))
    assert [postmaster(host) for host in cluster.data] == servers
    in_parallel(cluster.hosts, lambda host: host.reboot())
    wait_for(lambda: sql(cluster.n1, "select count(*) from pg_stat_replication where sync_state = 'quorum'") == [(2,)], "both stream")
    outcome = cluster.outcome_since(began)
    assert (outcome.primaries, outcome.lost) == (["n1"], 0)
    for host in cluster.data:
        host.run(f"systemctl is-active {UNIT}")
