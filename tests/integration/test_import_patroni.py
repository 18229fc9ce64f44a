"""`import patroni`: the plan from Patroni's files, and a real Patroni on one host. tests/hosts moves a whole cluster."""
import json
import os
import shutil
import subprocess

import pytest
import yaml

from conftest import needs_product
from lab import settings
from lab.lab import wait_for

FILE = """\
scope: shop
name: {name}
restapi: {{listen: '0.0.0.0:8008', authentication: {{username: api, password: hush}}}}
postgresql:
  listen: 0.0.0.0:5433
  connect_address: 127.0.0.{number}:1
  data_dir: {data}
  authentication: {{superuser: {{username: postgres, password: hush}}}}
  callbacks: {{on_role_change: /usr/local/bin/vip --load 5%}}
tags: {{{tags}}}
"""


@pytest.fixture(name="host")
def host_fixture(new_lab):
    needs_product()
    return new_lab().add("n1", 1)


def plan(host, dynamic, *tags, more=""):
    os.makedirs(host.data, exist_ok=True)
    settings.write_file(os.path.join(host.data, "patroni.dynamic.json"), json.dumps(dynamic))
    files = [os.path.join(host.dir, f"{number}.yml") for number in range(len(tags))]
    for number, (path, own) in enumerate(zip(files, tags)):
        settings.write_file(path, FILE.format(name=f"db{number}", number=number + 1, data=host.data, tags=own) + more)
    return host.replctl("import", "patroni", *files, form="json", check=False)


def test_the_plan_carries_settings_tags_and_callbacks(host):
    dynamic = {"ttl": 20, "synchronous_mode": True, "synchronous_mode_strict": True, "postgresql": {"use_pg_rewind": True}, "novel": 1}
    made = plan(host, dynamic, "", "nofailover: true, nosync: true", "noloadbalance: true, replicatefrom: db1")
    assert made.code == 0 and "hush" not in made.out + made.err, made
    assert {each["key"]: each["value"] for each in made.json["settings"]} == {"lease_duration": "20s", "synchronous": "1", "strict": "on"}
    files = [node["yaml"] for node in made.json["nodes"]]
    assert ["priority: 0\n" in text for text in files] == [False, True, False]
    assert "0.0.0.0:8008" in files[0] and "vip --load 5%% on_role_change replica shop" in files[0]
    assert {"key": "lease_duration", "value": "60s"}.items() <= plan(host, {"ttl": 90}, "").json["settings"][0].items()
    commands = commands_of(made)
    for wanted in ("node set db1 synchronous=off", "node set db2 reads=off", "standby follow --upstream db1"):
        assert f"replctl {wanted}" in commands
    assert {each["key"]: each["becomes"] for each in made.json["options"]}["novel"] == "none"


@pytest.mark.parametrize("dynamic, options", [
    ({}, "synchronous=0 --set strict=off"),
    ({"synchronous_mode": True}, "synchronous=1 --set strict=off"),
    ({"postgresql": {"parameters": {"synchronous_standby_names": "ANY 2 (db1, db2)"}}}, "synchronous=2 --set strict=on")])
def test_the_cluster_is_created_in_patronis_mode(host, dynamic, options):
    creates = [command for command in commands_of(plan(host, dynamic, "", "", "")) if "cluster create" in command]
    assert creates and all(options in command for command in creates)


def test_the_hba_lines_require_tls_where_the_servers_have_it(host):
    made = plan(host, {"postgresql": {"parameters": {"ssl": "on"}}}, "", "")
    assert {command.split()[1] for command in commands_of(made) if command.startswith("# host")} == {"hostssl"}
    assert all("channel_binding=require" in file["postgres"]["conninfo"] for file in files_of(made))


def files_of(made):
    return [yaml.safe_load(node["yaml"]) for node in made.json["nodes"]]


def commands_of(made):
    return [command for step in made.json["steps"] for command in step["commands"]]


def test_priorities_keep_their_order_and_every_members_losses_are_listed(host):
    made = plan(host, {}, "failover_priority: 300", "failover_priority: 200, sync_priority: 0",
                "failover_priority: 0, nofailover: false, sync_priority: 5", "failover_priority: -1, rack: b", more="ttl: 50\n")
    first, second, last, never = (file["node"]["priority"] for file in files_of(made))
    assert first > second > last > never == 0
    assert [command for command in commands_of(made) if "node set" in command] == ["replctl node set db1 synchronous=off"]
    assert {"tags.sync_priority", "tags.rack", "ttl"} <= {each["key"] for each in made.json["options"] if each["becomes"] == "none"}


@pytest.mark.parametrize("more", [f"a: &a {'x' * 500_000}\nb: [{'*a,' * 100_000}]", "a: &a {<<: *a}", "a: &a [*a]"],
                         ids=["wide", "merge", "list"])
def test_aliases_cannot_exhaust_memory(host, more):
    settings.write_file(os.path.join(host.dir, "0.yml"), more)
    made = host.run("prlimit", "--as=500000000", host.binary("replctl"), "import", "patroni", "0.yml", check=False)
    assert made.code == 1 and "0.yml:1" in made.err, made


def test_credentials_in_commands_stay_private(host):
    plan(host, {"postgresql": {"recovery_conf": {"restore_command": "AWS_SECRET_ACCESS_KEY=hush wal-g wal-fetch %f %p"}}}, "")
    assert "hush" not in host.replctl("import", "patroni", "0.yml").out
    made = host.replctl("import", "patroni", "0.yml", "--output", "new files", form="json")
    host.run("sh", "-c", made.json["steps"][0]["commands"][0].replace("/etc/repld/", "installed/"))
    for file in ("new files/db0.repld.yaml", "installed/repld.yaml"):
        assert "hush" in host.run("cat", file).out and os.stat(os.path.join(host.dir, file)).st_mode & 0o077 == 0


def test_what_has_no_counterpart_is_refused(host):
    assert plan(host, {"standby_cluster": {"host": "far"}}, "").code == 2
    assert plan(host, {}, "", "nostream: true").code == 2
    assert plan(host, {}, "", more="citus: {group: 0, database: shop}\n").code == 2
    broken = plan(host, {}, "", more="log: [\n")
    assert broken.code == 1 and "0.yml:" in broken.out, broken


def write_real_config(host, tags=None, **restapi):
    config = os.path.join(host.dir, "patroni.yml")
    settings.write_file(config, json.dumps({
        "scope": "shop", "name": "n1", "restapi": {"listen": f"{host.address}:8008", **restapi}, "tags": tags,
        "raft": {"data_dir": os.path.join(host.dir, "raft"), "self_addr": f"{host.address}:2222"},
        "bootstrap": {"initdb": ["no-sync"], "dcs": {"loop_wait": 1, "postgresql": {
            "parameters": {"max_connections": 50, "shared_buffers": "16MB", "unix_socket_directories": host.run_dir},
            "pg_hba": ["local all all trust", "host all all all trust", "host replication all all trust"]}}},
        "postgresql": {"listen": f"{host.address}:{host.port}", "data_dir": host.data, "bin_dir": host.lab.bin_dir,
                       "pgpass": os.path.join(host.dir, "patroni.pgpass"),
                       "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}}}}))
    return config


@pytest.mark.skipif(not shutil.which("patroni"), reason="Patroni is not installed")
@pytest.mark.parametrize("tls", [{}, {"certfile": "api.crt", "keyfile": "api.key"}], ids=["http", "https"])
def test_the_running_patroni_wins_over_its_files(host, tls):
    host.run(*"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -out api.crt -keyout api.key".split())
    config, cached = write_real_config(host, {"nosync": True}, **tls), os.path.join(host.data, "patroni.dynamic.json")

    def imported():
        return host.replctl("import", "patroni", config, form="json")
    with subprocess.Popen(host.words(["env", "PATRONI_NAME=live", "patroni", config]), cwd=host.dir, env=host.environment()) as patroni:
        try:
            wait_for(lambda: os.path.exists(cached) and "Leader" in host.run("patronictl", "-c", config, "list").out, 90, "it leads")
            before = imported()
            write_real_config(host, **tls)
            settings.write_file(cached, '{"synchronous_mode": true}')
            after = imported()
        finally:
            patroni.kill()
    assert "replctl node set live synchronous=off" in commands_of(after) and after.json["settings"] == before.json["settings"]
    assert len(after.json["warnings"]) == len(before.json["warnings"]) + 2, after.json["warnings"]


@pytest.mark.skipif(not shutil.which("patroni"), reason="Patroni is not installed")
def test_a_real_patroni_is_taken_over_only_when_it_has_gone(host):
    config = write_real_config(host)
    with subprocess.Popen(host.words(["patroni", config]), cwd=host.dir, env=host.environment()) as patroni:
        try:
            wait_for(lambda: os.path.exists(os.path.join(host.data, "patroni.dynamic.json")) and host.value("select true"), 90, "it runs")
            host.lab.start_daemon(host)
            assert host.replctl("import", "patroni", config, form="json").json["nodes"][0]["role"] == "primary"
            assert host.replctl("cluster", "create", check=False).code == 2
            host.replctl("cluster", "create", "--dry-run")
            host.sql("alter system set max_connections = 30")
            assert host.replctl("cluster", "create", "--dry-run", check=False).code == 2
        finally:
            patroni.kill()
    assert host.replctl("cluster", "create", check=False).code == 2, "a restart would lower it unasked"
    host.sql("alter system reset max_connections")
    host.lab.create("n1")
    host.sql("select pg_create_physical_replication_slot(name, true) from unnest('{n1,barman}'::name[]) name")
    wait_for(lambda: "--finish" in json.dumps(host.lab.show(host)), 30, "the unused slot is reported")
    host.replctl("import", "patroni", "--finish")
    assert host.sql("select slot_name from pg_replication_slots where slot_name !~ '^repld'") == [("barman",)]
    host.sql("alter system set max_connections = 70")
    host.replctl("node", "service", "--action", "restart", "--failover", limit=90)
    assert wait_for(lambda: host.sql("select current_setting('max_connections'), current_setting('cluster_name')"), 30,
                    "it is back") == [("70", "shop")]
