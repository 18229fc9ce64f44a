"""A real cluster of repmgr moves to repld with the output of `replctl import repmgr`: nothing is cloned, no server is
restarted, and afterwards a failover works. Needs repmgr for the PostgreSQL under test (Debian: postgresql-15-repmgr)."""
import os
import pwd
import shlex
import shutil
import subprocess

import psycopg2
import pytest

from conftest import Shelf, needs_product
from lab import sandbox, settings
from lab.lab import REPOSITORY, find_bin_dir, wait_for
from lab.manual import example
from lab.overlay import memory, over

SERVER = {"shared_preload_libraries": "'repmgr'"}


def repmgr_text(host, primary):
    return f"""# node {host.name}
node_id = {host.node_id}
node_name = '{host.node_name}'
conninfo = 'host={host.address} port={host.port} user=repmgr dbname=repmgr connect_timeout=2'
data_directory = '{host.data}'
pg_bindir = '{host.lab.bin_dir}'
include 'more.conf'
priority = {100 if host is primary else 60}
location = 'here'
failover = automatic
reconnect_attempts = 3
reconnect_interval = 2
promote_command = 'repmgr standby promote'
follow_command = 'repmgr standby follow --upstream-node-id=%n'
"""


def repmgr(host, *words, limit=120):
    return host.pg("repmgr", "-f", os.path.join(host.dir, "repmgr.conf"), *words, limit=limit)


def build_repmgr(lab):
    """n1 and n2 under repmgr, w an empty host."""
    hosts = [lab.add("n1", 1, postgres=SERVER), lab.add("n2", 2, postgres=SERVER)]
    lab.add("w", 9, role="witness")
    one, two = hosts
    for host in hosts:
        settings.write_file(os.path.join(host.dir, "repmgr.conf"), repmgr_text(host, one))
        settings.write_file(os.path.join(host.dir, "more.conf"), "use_replication_slots=yes\nssh_options='-q'\n")
    one.initdb()
    one.start_server()
    one.sql("create role repmgr superuser login replication")
    one.sql("create database repmgr owner repmgr")
    repmgr(one, "primary", "register")
    repmgr(two, "-h", one.address, "-p", str(one.port), "-U", "repmgr", "-d", "repmgr", "standby", "clone",
           "--fast-checkpoint")
    settings.write_postgres(two)
    two.start_server()
    repmgr(two, "standby", "register", "--wait-sync=60")


@pytest.fixture(scope="module")
def shelf():
    needs_product()
    if not os.access(os.path.join(find_bin_dir(), "repmgr"), os.X_OK):
        pytest.skip("repmgr is not installed for this PostgreSQL (Debian: postgresql-15-repmgr)")
    held = Shelf(build_repmgr)
    yield held
    held.drop()


@pytest.fixture
def lab(shelf):
    try:
        return shelf.take()
    except BaseException:
        shelf.drop()   # half a cluster serves nobody
        raise


def imported(host, *words, check=True, form=None, conf="repmgr.conf", root=False):
    flags = ["--format", form] if form else []
    return host.run(host.lab.binary("replctl"), *flags, "import", "repmgr", "--config",
                    os.path.join(host.dir, conf), *words, check=check, unprivileged=not root)


def use_printed_file(host, text):
    """The printed file as it is, but for the places: hosts of a lab share /etc, /var and maybe port 7432."""
    lines = text.replace(f"  advertise: {host.peer}\n",
                         f"  advertise: {host.peer}\n  listen: {host.peer}\n  key_file: {host.key_file}\n")
    assert lines != text, "the address is the one of the host"
    lines += f"paths: {{state: {host.dir}/state, run: {host.run_dir}}}\n"
    # The socket directory of a lab's server is relative, and its OS user not always called like the superuser.
    lines = lines.replace("postgres:\n", "postgres:\n  local_conninfo: "
                          f"host={host.run_dir} port={host.port} user=postgres dbname=postgres\n")
    settings.write_file(host.config, lines)


def test_the_plan_tells_of_every_node(lab):
    one, two = lab["n1"], lab["n2"]
    plan = imported(one, form="json").json
    nodes = {node["name"]: node for node in plan["nodes"]}
    assert nodes["n1"]["role"] == "primary" and nodes["n2"]["role"] == "standby"
    assert f"data_directory: {two.data}\n" in nodes["n2"]["yaml"], "asked from the server"
    assert {"failover": "automatic", "lease_duration": "6s"}.items() <= {
        each["key"]: each["value"] for each in plan["settings"]}.items()
    told = {each["key"]: each["becomes"] for each in plan["options"]}
    assert told["ssh_options"] == "none" and told["priority"] == "repld.yaml"
    assert any("without a witness" in warning for warning in plan["warnings"])
    # The standby's own file and its own connection say the same of the nodes, but for the parameters of a host.
    other = imported(two, "--connection", f"host={one.address} port={one.port} user=repmgr dbname=repmgr",
                     form="json").json
    assert [node["id"] for node in other["nodes"]] == [node["id"] for node in plan["nodes"]]
    if sandbox.mode() == "root":
        assert imported(one, form="json", root=True).json == plan, "the same for root"


def test_what_cannot_be_had_is_told(lab):
    one = lab["n1"]
    away = imported(one, "--connection", f"host={one.address} port=1 user=repmgr dbname=repmgr", check=False)
    assert away.code == 3 and "ERROR:" in away.err and away.out == "", away
    wrong = imported(one, "--connection", f"host={one.address} port={one.port} user=repmgr dbname=postgres",
                     check=False)
    assert wrong.code == 1 and "repmgr.nodes" in wrong.err, wrong


def test_nothing_is_overwritten(lab):
    one = lab["n1"]
    folder = os.path.join(one.dir, "kept")
    os.mkdir(folder)
    sandbox.give(folder)
    settings.write_file(os.path.join(folder, "n2.repld.yaml"), "mine\n")
    refused = imported(one, "--output", folder, check=False)
    assert refused.code == 2 and "n2.repld.yaml" in refused.err, refused
    assert os.listdir(folder) == ["n2.repld.yaml"], "all files or none"
    with open(os.path.join(folder, "n2.repld.yaml"), encoding="utf-8") as file:
        assert file.read() == "mine\n"


def type_as_root(plan, folder, *starts):
    """The printed lines that begin so, in their order, as a shell takes them."""
    lines = [line for step in plan["steps"] for line in step["commands"] if line.startswith(starts)]
    for line in lines:
        done = subprocess.run(["sh", "-c", line], cwd=folder, capture_output=True, text=True, timeout=60)
        assert done.returncode == 0, (line, done.stderr)
    return lines


def test_printed_files_and_owners(lab):
    """Files, drop-in and user are there afterwards, and belong to the user of repld's units."""
    if sandbox.mode() != "root":
        pytest.skip("it takes root to give files away")
    one = lab["n1"]
    with open(os.path.join(one.dir, "repmgr.conf"), encoding="utf-8") as file:
        text = file.read()
    settings.write_file(os.path.join(one.dir, "debian.conf"), text.replace(one.data, "/var/lib/postgresql/15/main"))
    one.sql("insert into repmgr.nodes (node_id, upstream_node_id, node_name, type, conninfo, repluser, priority, config_file)"
            " values (9, 1, 'w', 'witness', %s, 'repmgr', 0, '')", (f"host={lab['w'].address} dbname=repmgr",),
            database="repmgr")
    files = os.path.join(one.dir, "printed")
    try:
        imported(one, "--output", files, conf="debian.conf")
        plan = imported(one, form="json", conf="debian.conf").json
    finally:
        one.sql("delete from repmgr.nodes where node_id = 9", database="repmgr")
    with (memory(os.path.join(sandbox.directory(), "printed")) as place, over("/etc", os.path.join(place, "etc")),
          over("/usr", os.path.join(place, "usr"))):
        packaged = "/usr/share/doc/repld/systemd"
        shutil.copytree(os.path.join(REPOSITORY, "systemd"), packaged)
        assert type_as_root(plan, files, "install -D -m 0600 n1.repld.yaml", "chown postgres:")
        assert os.stat("/etc/repld").st_uid == pwd.getpwnam("postgres").pw_uid
        with open("/etc/repld/repld.yaml", encoding="utf-8") as file:
            assert "name: n1\n" in file.read()
        assert type_as_root(plan, files, f"install -D -m 0644 {packaged}")
        assert os.path.exists("/etc/systemd/system/postgresql@.service.d/repld.conf")
        assert len(type_as_root(plan, files, "adduser", "chown repld:")) == 2
        assert os.stat("/etc/repld").st_uid == pwd.getpwnam("repld").pw_uid, "the user of repld-witness.service"


def let_in_as_printed(host, plan):
    """Nothing else in pg_hba.conf lets repld's role in."""
    path = os.path.join(host.data, "pg_hba.conf")
    with open(path, encoding="utf-8") as file:
        others = file.read().replace("host all all", "host all postgres,repmgr")
    others = others.replace("host replication all", "host replication postgres,repmgr")
    step = next(step for step in plan["steps"] if "pg_hba.conf" in step["title"])
    lines = [line[2:] for line in step["commands"] if line.startswith("# host")]
    assert len(lines) >= 4, step
    settings.write_file(path, "\n".join(lines) + "\n" + others)
    type_in_psql(host, step["commands"][-1])


def type_in_psql(host, line):
    return host.pg("psql", "-X", "-h", host.run_dir, "-p", str(host.port), "-U", "postgres", *shlex.split(line)[1:])


def commands(plan, start):
    return [shlex.split(command) for step in plan["steps"] for command in step["commands"]
            if command.startswith(start)]


def test_the_move_and_a_failover_afterwards(lab):
    one, two, witness = lab["n1"], lab["n2"], lab["w"]
    one.sql("create table kept as select 1 as x", database="postgres")
    session = psycopg2.connect(one.local_dsn)
    servers = [one.postmaster(), two.postmaster()]
    marks = [os.stat(os.path.join(host.data, "PG_VERSION")).st_ino for host in (one, two)]
    folder = os.path.join(one.dir, "files")
    here = {"replctl": one.lab.binary("replctl"), "/etc/repmgr.conf": os.path.join(one.dir, "repmgr.conf"), "repld": folder}
    one.run(*(here.get(word, word) for word in example("repmgr.md#migrate-from-repmgr").split()), unprivileged=True)
    plan = imported(one, form="json").json
    for host in (one, two):
        with open(os.path.join(folder, f"{host.name}.repld.yaml"), encoding="utf-8") as file:
            use_printed_file(host, file.read())
        assert host.replctl("config", "check").code == 0
        let_in_as_printed(host, plan)
    lab.each(lab.start_daemon, [one, two, witness])
    create = commands(plan, "replctl cluster create")[-1]
    assert "--dry-run" not in create
    one.replctl(*create[1:], limit=120)
    join = commands(plan, "replctl node join")
    assert [words[3] for words in join] == [one.peer] and "--replace" not in join[0]
    lab.join(two, one)
    lab.join(witness, one)
    lab.wait_healthy(60)
    assert [one.postmaster(), two.postmaster()] == servers, "no server was restarted"
    assert [os.stat(os.path.join(host.data, "PG_VERSION")).st_ino for host in (one, two)] == marks, "nor cloned"
    with session.cursor() as cursor:
        cursor.execute("select x from kept")
        assert cursor.fetchall() == [(1,)], "a session of before the move goes on"
    session.close()

    # The slots of repmgr are left over and go with the printed command.
    assert one.value("select count(*) from pg_replication_slots where slot_name = 'repmgr_slot_2'") == 1
    drop = commands(plan, "psql -d postgres -c \"SELECT pg_drop_replication_slot")[0]
    wait_for(lambda: not one.value("select active from pg_replication_slots where slot_name = 'repmgr_slot_2'"),
             30, "repmgr's slot is free")
    type_in_psql(one, shlex.join(drop))
    assert one.value("select count(*) from pg_replication_slots where slot_name like 'repmgr%'") == 0

    one.power_off()
    wait_for(lambda: lab.primaries([two]) == [two], 90, "n2 is promoted")
    assert two.value("select x from kept", database="postgres") == 1
    lab.start_daemon(one)
    lab.wait_healthy(120)
    assert one.value("select pg_is_in_recovery()")

    # Its role is gone with the last lines, and `doctor` tells of it no longer.
    assert "superuser login role (repmgr)" in two.replctl("doctor", check=False).out
    for line in plan["steps"][-1]["commands"]:
        type_in_psql(two, line)
    wait_for(lambda: "superuser login role (repmgr)" not in two.replctl("doctor", check=False).out, 20, "doctor is content")


@pytest.mark.usefixtures("shelf")
def test_a_synchronous_standby_that_is_renamed_confirms_every_commit(new_lab):
    lab = new_lab()
    build_repmgr(lab)
    one, two = lab["n1"], lab["n2"]
    one.sql("update repmgr.nodes set node_name = 'db.two' where node_id = 2", database="repmgr")
    upstream = two.value("show primary_conninfo")
    two.sql("alter system set primary_conninfo = %s", (f"{upstream} application_name=db.two",))
    one.sql("""alter system set synchronous_standby_names = '"db.two"'""")
    for host in (one, two):
        host.sql("select pg_reload_conf()")
    wait_for(lambda: one.sql("select sync_state from pg_stat_replication") == [("sync",)], 30, "the standby is synchronous")
    plan = imported(one, form="json").json
    for host, node in zip((one, two), plan["nodes"]):
        use_printed_file(host, node["yaml"])
    lab.each(lab.start_daemon, [one, two])
    type_in_psql(one, shlex.join(*commands(plan, "psql -d postgres -c 'ALTER SYSTEM")))
    one.replctl(*commands(plan, "replctl cluster create")[-1][1:], limit=120)
    assert "db.two" in one.value("show synchronous_standby_names")
    lab.join(two, one)

    def is_replaced():
        names = one.value("show synchronous_standby_names")
        assert "db-two" in names, "commits wait for the standby at every moment"
        return "db.two" not in names
    wait_for(is_replaced, 30, "repld's rule replaces the list")
    one.sql("create table confirmed ()")
