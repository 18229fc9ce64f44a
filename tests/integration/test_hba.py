"""`cluster hba` on one cluster. n1 is the primary, and each test starts with nodes that are alike."""
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import PATIENT, needs_product
from lab import network
from lab.lab import Lab, wait_for
from lab.manual import example, missing_lines
from test_parameters import configure
from test_sync import app_logs_in, read

FILES = ("pg_hba.conf", "pg_ident.conf")
APP = b"host postgres app all password\n"
NET = f"{network.PREFIX}0/24"


def write(host, name, content):
    """Without a reload, as an editor does."""
    path = os.path.join(host.data, name)
    with open(path, "wb") as file:
        file.write(content)
    owner = os.stat(host.data)
    os.chown(path, owner.st_uid, owner.st_gid)


def prepend(host, content, name="pg_hba.conf"):
    write(host, name, content + read(host, name))


def files(lab):
    return {(host.name, name): read(host, name) for host in lab.data_hosts() for name in FILES}


def admitting(lab):
    return [host.name for host in lab.data_hosts() if app_logs_in(host)]


def hba(host, *words):
    return host.replctl("cluster", "hba", *words, check=False, form="json", limit=180)


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    needs_product()
    with Lab("hba") as lab:
        lab.build(data=3, witness=True, settings_=PATIENT)
        lab["n1"].sql("create role app login password 'secret'")
        lab.wait_replicated(lab["n1"])
        yield lab


@pytest.fixture(name="lab")
def lab_fixture(cluster):
    before = files(cluster)
    for host in cluster.data_hosts():
        prepend(host, b"host all app all reject\n")
        host.sql("select pg_reload_conf()")
    wait_for(lambda: not admitting(cluster), 20, "the reloads")
    yield cluster
    for (host, name), content in before.items():
        write(cluster[host], name, content)
        os.kill(cluster[host].postmaster(), signal.SIGHUP)
    cluster.wait_healthy()


def test_a_rule_reaches_every_data_node_from_any_of_them(lab):
    source = lab["n3"]
    write(source, "apps", b"app\n")
    prepend(source, b"host postgres @apps all password\n")
    prepend(source, b"staff alice app\n", "pg_ident.conf")
    before = files(lab)
    shown = source.replctl("cluster", "hba", "--dry-run")
    assert shown.out.count("host postgres @apps all password") == 2 and shown.out.count("staff alice app") == 2, shown
    assert files(lab) == before and not admitting(lab)

    done = hba(source)
    assert done.code == 0 and done.json["changed"] and [node["node"] for node in done.json["nodes"]] == ["n1", "n2"], done
    assert admitting(lab) == ["n1", "n2", "n3"]
    assert all(content == before["n3", name] for (_, name), content in files(lab).items())
    assert lab["w"].replctl("cluster", "diff", form="json").json["differences"] == []
    wait_for(lambda: "@n3" in lab["n1"].replctl("cluster", "event", "--event", "hba_applied").out, 30, "the event names the operator")
    again = hba(source)
    assert again.code == 0 and not again.json["changed"], again


def test_the_manuals_example(lab):
    command, shown = example("parameters.md#change-pg_hbaconf-on-all-nodes").split("\n", 1)
    prepend(lab["n1"], b"hostssl shop app 10.1.0.0/16 scram-sha-256\n")
    assert not missing_lines(shown, lab["n1"].replctl(*command.split()[2:]).out)


def test_a_rule_is_added_to_a_long_file(lab):
    rules = b"".join(b"host db%d user%d 10.%d.%d.0/24 md5\n" % (i, i, i // 250, i % 250) for i in range(2000))
    for host in lab.data_hosts():
        prepend(host, rules)
    prepend(lab["n1"], APP)
    done = hba(lab["n1"])
    assert done.code == 0 and admitting(lab) == ["n1", "n2", "n3"], done


def test_a_rule_is_removed_only_with_consent(lab):
    prepend(lab["n2"], APP)
    lab["n2"].sql("select pg_reload_conf()")
    wait_for(lambda: admitting(lab), 20, "the reload")
    assert hba(lab["n1"]).code == 1 and admitting(lab) == ["n2"]
    assert hba(lab["n1"], "--yes").code == 0 and not admitting(lab)


@pytest.mark.parametrize(("name", "edit", "named"), [
    ("pg_hba.conf", lambda text: b"host all app nonsense\n" + text, "line 2"),
    ("pg_hba.conf", lambda text: b"host all @missing all md5\n" + text, "line 2"),
    ("pg_ident.conf", lambda text: b"staff alice\n" + text, "line 1"),
    ("pg_hba.conf", lambda text: f"host replication all {network.PREFIX}2/32 reject\n".encode() + text, '"n2"'),
    ("pg_hba.conf", lambda text: b"host replication all samenet reject\n" + text, '"n2"'),
    ("pg_hba.conf", lambda text: b"host replication +repld all reject\n" + text, "lock out"),
    ("pg_hba.conf", lambda text: text.replace(b"host replication", b"#"), '"n1"'),
    ("pg_hba.conf", lambda text: text.replace(b"local all", b"#"), "local"),
    ("pg_hba.conf", lambda text: b"", '"n1"'),
], ids=["syntax", "missing list", "ident", "rejected member", "samenet", "group", "no replication", "no local login", "only the new rule"])
def test_a_bad_file_is_refused_before_any_server_loads_it(lab, name, edit, named):
    write(lab["n1"], name, edit(read(lab["n1"], name)))
    prepend(lab["n1"], APP)
    before = files(lab)
    for words in (["--dry-run"], ["--yes"]):
        refused = hba(lab["n1"], *words)
        assert refused.code == 2 and named in refused.err, refused
    assert files(lab) == before and not admitting(lab)


@pytest.mark.parametrize("rule", [b"host replication all all ident\n", b"local all all scram-sha-256\n"], ids=["member", "local"])
def test_a_lockout_that_only_a_login_shows_is_undone(lab, rule):
    prepend(lab["n1"], APP + rule)
    before = files(lab)
    undone = hba(lab["n1"])
    assert undone.code == 5, undone
    assert files(lab) == before and not admitting(lab)
    assert all(host.value("select 1") == 1 for host in lab.data_hosts())


def test_a_failure_on_the_last_node_undoes_the_first(lab):
    for host in (lab["n2"], lab["n3"]):
        write(host, "../outside", b"app\n")
    prepend(lab["n3"], b"host postgres @../outside all password\n")
    before = files(lab)
    undone = hba(lab["n3"])
    assert undone.code == 5 and '"n1"' in undone.json["error"]["message"] and "undo n2" in undone.err, undone
    assert files(lab) == before and not admitting(lab)


def test_a_file_that_another_tool_manages_stops_all_nodes(lab):
    prepend(lab["n1"], APP)
    before = files(lab)
    managed = os.path.join(lab["n3"].data, "pg_hba.conf")
    os.chmod(managed, 0o400)
    try:
        refused = hba(lab["n1"])
    finally:
        os.chmod(managed, 0o600)
    assert refused.code == 2 and '"n3"' in refused.err and files(lab) == before and not admitting(lab), refused


def test_a_node_that_is_away_is_reported_and_not_locked_out(lab):
    lab["n3"].stop_daemon()
    try:
        rules = read(lab["n1"], "pg_hba.conf")
        prepend(lab["n1"], f"host all all {lab['n3'].address}/32 reject\n".encode())
        refused = hba(lab["n1"])
        assert refused.code == 2 and '"n3"' in refused.err, refused
        write(lab["n1"], "pg_hba.conf", b"host replication all db3.invalid reject\n" + rules)
        assert 'may lock out member "n3"' in lab["n1"].replctl("cluster", "hba", "--dry-run", check=False).err
        write(lab["n1"], "pg_hba.conf", APP + rules)
        partly = hba(lab["n1"])
        assert partly.code == 25 and [node["node"] for node in partly.json["nodes"] if node["problem"]] == ["n3"], partly
        assert admitting(lab) == ["n1", "n2"] and "may lock out" not in partly.err
    finally:
        lab.start_daemon(lab["n3"])
    lab.wait_healthy()
    assert hba(lab["n1"]).code == 0 and admitting(lab) == ["n1", "n2", "n3"]


def test_nodes_undo_the_change_if_the_source_dies(lab):
    source = lab["n3"]
    prepend(source, APP)
    before = files(lab)
    with ThreadPoolExecutor() as pool:
        command = pool.submit(hba, source)
        # n1 and n3 are still to come.
        while APP not in read(lab["n2"], "pg_hba.conf") and not command.done():
            time.sleep(0.001)
        source.stop_daemon(signal.SIGKILL)
    try:
        assert command.result().code == 3, command.result()
        wait_for(lambda: "did not finish" in lab["n2"].log_text() and files(lab) == before and not admitting(lab), 60, "n2 has its old rules")
    finally:
        lab.start_daemon(source)
    lab.wait_healthy()
    assert hba(source).code == 0 and admitting(lab) == ["n1", "n2", "n3"]


def test_a_node_that_dies_before_the_commit_undoes_the_change_when_it_is_back(lab):
    source, victim = lab["n3"], lab["n2"]
    prepend(source, APP)
    before = files(lab)
    with ThreadPoolExecutor() as pool:
        command = pool.submit(hba, source)
        while APP not in read(victim, "pg_hba.conf") and not command.done():
            time.sleep(0.001)
        victim.stop_daemon(signal.SIGKILL)
    os.kill(victim.postmaster(), signal.SIGHUP)
    try:
        assert command.result().code in (6, 25), command.result()
        wait_for(lambda: app_logs_in(victim), 20, "n2 has loaded the new rules")
    finally:
        lab.start_daemon(victim)
    wait_for(lambda: not app_logs_in(victim), 60, "n2 has its old rules")
    assert read(victim, "pg_hba.conf") == before["n2", "pg_hba.conf"]
    lab.wait_healthy()
    assert hba(source).code == 0
    assert not os.path.exists(os.path.join(victim.dir, "state", "hba.json")), "a restart must not undo a committed change"


def test_accepted_differences_stay_while_the_new_rule_arrives(lab):
    own, sources = b"host shop report 10.9.0.0/16 md5\n", b"host shop etl 10.8.0.0/16 md5\n"
    prepend(lab["n2"], own)
    prepend(lab["n2"], b"staff bob report\n", "pg_ident.conf")
    prepend(lab["n1"], APP + sources)
    configure([lab["n2"]], 'accept_differences: ["host shop report 10.9.0.0/16", "staff bob report"]')
    configure([lab["n1"]], 'accept_differences: ["host shop etl *"]')
    configure([lab["n3"]], "accept_differences: [pg_hba.conf]")
    untouched = read(lab["n3"], "pg_hba.conf")
    try:
        done = hba(lab["n1"])
        assert done.code == 0 and [len(node["kept"]) for node in done.json["nodes"]] == [3, 1], done
        assert admitting(lab) == ["n1", "n2"] and read(lab["n3"], "pg_hba.conf") == untouched
        rules = read(lab["n2"], "pg_hba.conf")
        assert own in rules and sources not in rules and b"staff bob" in read(lab["n2"], "pg_ident.conf")
    finally:
        configure(lab.data_hosts(), "accept_differences: []")


def test_repld_keeps_the_rules_that_members_need_and_no_others(lab):
    """Each host lists only the other members, and n2 also a host that has left."""
    for host in lab.data_hosts():
        others = [other.address for other in lab.data_hosts() if other is not host] + ["10.7.7.7"] * (host.name == "n2")
        lines = "".join(f"host all,replication repld {address}/32 trust\n" for address in others)
        write(host, "pg_hba.conf", f"host all app all reject\n{lines}local all all trust\nhost all postgres {NET} trust\n".encode())
        host.sql("select pg_reload_conf()")
    prepend(lab["n1"], APP)
    done = hba(lab["n1"], "--yes")
    assert done.code == 0 and admitting(lab) == ["n1", "n2", "n3"], done
    rules = read(lab["n2"], "pg_hba.conf").decode()
    assert f"{lab['n1'].address}/32" in rules and "10.7.7.7" not in rules


def test_a_witness_neither_sends_nor_receives(lab):
    prepend(lab["n1"], b"host postgres app 10.6.0.0/16 ldap ldapserver=x ldapbasedn=y ldapbindpasswd=hunter2\n")
    assert hba(lab["w"]).code == 2 and hba(lab["w"], "--dry-run").code == 2
    done = hba(lab["n1"])
    assert done.code == 0 and "hunter2" not in done.out + done.err and b"hunter2" in read(lab["n2"], "pg_hba.conf"), done
    assert lab["w"].run("grep", "-r", "hunter2", lab["w"].dir, check=False, unprivileged=False).out == ""
