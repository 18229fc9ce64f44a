"""`node sync` on one cluster. Each test starts with nodes that are alike."""
import os
import re

import psycopg2
import pytest

from conftest import SETTINGS, needs_product
from lab import network
from lab.lab import Lab, wait_for

FILES = ("pg_hba.conf", "pg_ident.conf", "postgresql.conf")
APP_RULE = b"# caf\xe9\r\nhost postgres @apps all password\n"


def read(host, name):
    with open(os.path.join(host.data, name), "rb") as file:
        return file.read()


def write(host, name, content):
    path = os.path.join(host.data, name)
    with open(path, "wb") as file:
        file.write(content)
    owner = os.stat(host.data)
    os.chown(path, owner.st_uid, owner.st_gid)
    host.sql("select pg_reload_conf()")


def prepend(host, name, content):
    write(host, name, content + read(host, name))


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    needs_product()
    with Lab("sync") as lab:
        lab.build(data=2, witness=True, settings_=SETTINGS)
        lab["n1"].sql("create role app login password 'secret'")
        yield lab


@pytest.fixture(name="lab")
def lab_fixture(cluster):
    before = {(host, name): read(host, name) for host in cluster.data_hosts() for name in FILES}
    for host in cluster.data_hosts():
        prepend(host, "pg_hba.conf", b"host all app all reject\n")
    yield cluster
    for (host, name), content in before.items():
        write(host, name, content)
    for host in cluster.data_hosts():
        for name in ("work_mem", "jit", "search_path"):
            host.sql(f"alter system reset {name}")
        host.sql("select pg_reload_conf()")


def sync(host, *words):
    return host.replctl("node", "sync", *words, check=False, form="json", limit=120)


def app_logs_in(host):
    try:
        psycopg2.connect(host=host.address, port=host.port, user="app", password="secret", dbname="postgres").close()
    except psycopg2.OperationalError:
        return False
    return True


def test_the_hint_for_an_unfit_standby_lets_the_application_in(lab):
    primary, standby = lab["n1"], lab["n2"]
    write(primary, "apps", b"app\n")
    prepend(primary, "pg_hba.conf", APP_RULE)
    prepend(primary, "pg_ident.conf", b"staff alice app\n")
    write(primary, "postgresql.conf", read(primary, "postgresql.conf") + b"work_mem = 16MB\nsearch_path = '\"Shop\", public'\n")
    write(standby, "postgresql.conf", read(standby, "postgresql.conf") + b"jit = off\ncluster_name = 'mine'\n")

    def hint():
        warnings = primary.replctl("cluster", "show", check=False, form="json").json["warnings"]
        return next((w["hint"] for w in warnings if w["check"] == "fitness"), None)
    command = re.search(r'"replctl ([^"]+)"', wait_for(hint, 30, "the standby is unfit"))[1].split()
    rules = read(standby, "pg_hba.conf")
    write(standby, "pg_hba.conf.new", b"a draft")
    assert standby.replctl(*command, "--dry-run", form="json").json["changes"]
    assert read(standby, "pg_hba.conf") == rules and not app_logs_in(standby)

    standby.replctl(*command)
    assert app_logs_in(standby)
    assert read(standby, "pg_hba.conf.new") == b"a draft"
    assert read(standby, "pg_hba.conf") == read(primary, "pg_hba.conf") and read(standby, "pg_hba.conf.repld-old") == rules
    for name in ("work_mem", "jit", "search_path"):
        assert standby.value(f"show {name}") == primary.value(f"show {name}")
    assert primary.replctl("cluster", "diff", form="json").json["differences"] == []
    assert sync(standby).json["changes"] == []
    wait_for(lambda: not hint(), 30, "the problem is gone")


def test_a_rule_that_only_this_node_has_is_removed_only_with_consent(lab):
    primary = lab["n1"]
    prepend(primary, "pg_hba.conf", b"host postgres app all password\n")
    assert sync(primary).code == 2 and sync(primary, "--from", "w").code == 2 and sync(lab["w"]).code == 2
    assert sync(primary, "--from", "n2").code == 1 and app_logs_in(primary)
    assert sync(primary, "--from", "n2", "--yes").code == 0 and not app_logs_in(primary)


def test_a_change_that_breaks_a_login_is_undone(lab):
    rule = f"host replication all {network.PREFIX}1/32 reject"
    primary, standby = lab["n1"], lab["n2"]
    primary.sql("alter system set work_mem = '32MB'")
    primary.sql("select pg_reload_conf()")
    before = [read(standby, name) for name in ("pg_hba.conf", "postgresql.auto.conf")]
    prepend(primary, "pg_hba.conf", f"{rule}\nhost postgres app all password\n".encode())
    assert sync(standby).code == 5
    assert [read(standby, name) for name in ("pg_hba.conf", "postgresql.auto.conf")] == before
    assert not app_logs_in(standby) and standby.value("show work_mem") != "32MB"


def test_a_parameter_that_runs_code_needs_the_opt_in(lab):
    primary, standby = lab["n1"], lab["n2"]
    write(primary, "postgresql.conf", read(primary, "postgresql.conf") + b"archive_mode = on\narchive_command = 'cp %p /tmp'\nwork_mem = 24MB\n")
    done = sync(standby)
    assert done.code == 25
    assert {c["name"]: c["action"] for c in done.json["changes"]} == {"archive_command": "skip", "archive_mode": "skip", "work_mem": "change"}
    assert b"cp %p" not in read(standby, "postgresql.auto.conf") and standby.value("show work_mem") == "24MB"


@pytest.mark.parametrize(("name", "line"), [("postgresql.conf", b"work_mem = 64 MB\n"), ("pg_hba.conf", b"host all app nonsense\n")])
def test_a_source_with_a_broken_file_is_refused(lab, name, line):
    prepend(lab["n1"], name, line)
    assert sync(lab["n2"], "--yes").code == 2


def test_a_standby_with_a_broken_or_missing_file_is_repaired(lab):
    primary, standby = lab["n1"], lab["n2"]
    prepend(standby, "pg_hba.conf", b"host all app nonsense\n")
    assert primary.replctl("cluster", "diff", check=False, form="json").json["fitness"] == {"n2": "unfit"}
    prepend(primary, "pg_ident.conf", b"staff alice app\n")
    os.unlink(os.path.join(standby.data, "pg_ident.conf"))
    assert sync(standby, "--yes").code == 0
    # A replication login that failed in an earlier test is retried every 10 s.
    wait_for(lambda: primary.replctl("cluster", "diff", form="json", check=False).json["differences"] == [], 20, "no differences")
