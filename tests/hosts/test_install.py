"""The README's quick start as written, the removal that docs/uninstall.md describes, and the Ansible playbook."""
import contextlib
import json
import os
import re
import shutil

import psycopg2
import pytest

from booted import wait_for
from cluster import CONFIG, PG, UNIT, in_parallel, package, postmaster
from conftest import Lab, with_all
from lab.manual import example
from playbooks import ControlHost


def add_application(host):
    host.run(f"""cd {CONFIG}; echo 'host all app 10.0.0.0/24 scram-sha-256' >> pg_hba.conf
        echo 'random_page_cost = 1.1' >> postgresql.conf; echo 'work_mem = 16MB' > conf.d/tuning.conf
        psql -c "create role app login password 'secret'" -c 'select pg_reload_conf()'""", "postgres")
    return True


def application_sees(host, query):
    """None: it cannot log in."""
    try:
        with contextlib.closing(psycopg2.connect(host=host.ip, user="app", password="secret", dbname="postgres", connect_timeout=2)) as link:
            cursor = link.cursor()
            cursor.execute(query)
            return cursor.fetchone()[0]
    except psycopg2.OperationalError:
        return None


def test_quick_start(new_cluster):
    hosts = {"w": new_cluster(["w"]).w, "n1": Lab.site.add("n1", 11, "plain"), "n2": Lab.site.add("n2", 12, "plain")}
    for host in in_parallel([hosts["n1"], hosts["n2"]], lambda host: host.boot()):
        shutil.copy(package("repld"), host.path("/srv"))
    tuned = False
    steps = [re.fullmatch(r"(\w+)# +(.*?) *(?:#.*)?", line).groups() for line in example("../README.md#quick-start").splitlines()]
    assert len(steps) <= 12 and steps[-1][1] == "replctl doctor"
    to_paste = ""
    for name, command in steps:
        assert not re.search(r"[;&|]", command), "one command on each line"
        if name == "n1" and "replctl" in command and not tuned:
            tuned = add_application(hosts["n1"])
        if "TOKEN" in command:
            command = command.replace("TOKEN", re.search(r"--token-file - <<< (\S+)", to_paste)[1])
            assert f"  {command}\n" in to_paste
        output = hosts[name].run(f"cd /srv; {command}").stdout
        if command == "replctl cluster token":
            to_paste = output
    assert "warning" not in output.lower(), output
    for name, host in hosts.items():
        assert host.run("replctl setup --restart" + (" --witness" if name == "w" else "")).stdout == "nothing to change\n"
    assert json.loads(hosts["n1"].run("replctl cluster diff --format json").stdout)["differences"] == []
    assert application_sees(hosts["n2"], "show work_mem") == "16MB"
    if os.environ.get("REPLD_TEST_ALL") != "ON":
        return

    def writable():
        return next((host for host in (hosts["n1"], hosts["n2"])
                     if host.running and application_sees(host, "select pg_is_in_recovery()") is False), None)
    for fault in (lambda host: host.run(f"systemctl restart {UNIT}"), lambda host: host.reboot(), lambda host: host.pull_plug()):
        wait_for(lambda: hosts["w"].run("replctl cluster show", check=False).returncode == 0, "a healthy cluster")
        fault(wait_for(writable, "a primary"))
        wait_for(writable, "the application reaches a primary")


@with_all
def test_a_join_keeps_edited_files_and_restores_those_that_fail(new_cluster):
    cluster = new_cluster(["n1", "n2", "n3"])
    in_parallel(cluster.hosts, cluster.prepare)
    n1, n2, n3 = cluster.hosts
    add_application(n1)
    n1.run(f"touch /srv/extra.conf; echo \"include '/srv/extra.conf'\" >> {CONFIG}/postgresql.conf; replctl cluster create")
    n2.run(f"sed -i /10.0.0.1.32/d {CONFIG}/pg_hba.conf")
    n3.run(f"echo 'work_mem = 8MB' >> {CONFIG}/postgresql.conf")
    before = n2.read(f"{CONFIG}/postgresql.conf"), n3.read(f"{CONFIG}/postgresql.conf"), n3.read(f"{CONFIG}/pg_hba.conf")
    for host in (n2, n3):
        cluster.join(host)
    assert (n2.read(f"{CONFIG}/postgresql.conf"), n3.read(f"{CONFIG}/postgresql.conf"), n3.read(f"{CONFIG}/pg_hba.conf")) == before
    assert application_sees(n2, "show work_mem") == "4MB" and application_sees(n3, "select 1") is None
    for host in (n2, n3):
        host.run("replctl node sync")
        assert application_sees(host, "show work_mem") == "16MB"
    assert json.loads(n1.run("replctl cluster diff --format json").stdout)["differences"] == []


@with_all
@pytest.mark.parametrize("sudo", [True, False])
def test_setup_can_be_undone(new_cluster, sudo):
    n1 = new_cluster(["n1"]).n1
    if not sudo:
        n1.run("SUDO_FORCE_REMOVE=yes dpkg --purge sudo")
    snapshot = r"find /etc -type f,l \( -path '*postgresql*' -o -path '*sudoers*' -o -path '*repld*' \) -printf '%p %u %m ' -exec md5sum {} \; | sort"
    n1.run("apt-get install /srv/repld*.deb")
    before = n1.run(snapshot).stdout
    n1.run("replctl setup --restart; replctl cluster create; replctl node leave; systemctl disable --now repld repld-guard")
    n1.run(example("uninstall.md#undoing-replctl-setup").replace("/15/", f"/{PG}/").replace("@15-", f"@{PG}-"))
    assert n1.run(snapshot).stdout == before
    n1.reboot()
    wait_for(lambda: n1.run("psql -Atc 'show listen_addresses'", "postgres", check=False).stdout == "localhost\n", "PostgreSQL starts")


@with_all
@pytest.mark.skipif(not shutil.which("ansible-playbook"), reason="ansible-core is not installed")
def test_playbook(new_cluster, tmp_path):
    cluster = new_cluster()
    in_parallel(cluster.hosts, lambda host: host.run("apt-get install python3"))
    control = ControlHost(tmp_path, cluster.hosts)

    def play():
        """The hosts that reported a change."""
        output = control.play("repld.yml", "inventory.ini")
        recap = dict(re.findall(r"^(\w+) +: ok=\d+ +changed=(\d+)", output, re.M))
        assert len(recap) == 3
        return {name for name, changes in recap.items() if changes != "0"}

    assert play() == {"n1", "n2", "w"}
    assert cluster.wait_healthy() is cluster.n1
    assert not re.search(r"\b[0-9a-f]{8}-[0-9a-f]{32}\b", cluster.n2.run("journalctl").stdout), "a token was logged"
    assert play() == set()

    cluster.n1.pull_plug()
    wait_for(lambda: cluster.primary() is cluster.n2, "the failover")
    cluster.n1.boot()
    cluster.wait_healthy()
    servers = [postmaster(host) for host in cluster.data]
    assert play() == set()
    assert [postmaster(host) for host in cluster.data] == servers

    # The first host is rebuilt: it must join, not create a second cluster.
    cluster.n1.run(f"""replctl node leave; systemctl stop repld repld-guard {UNIT}; rm -r /var/lib/repld /etc/repld/*
        cp {CONFIG}/pg_hba.conf /srv; pg_dropcluster {PG} main; pg_createcluster {PG} main; cp /srv/pg_hba.conf {CONFIG}""")
    assert play() == {"n1"}
    assert cluster.wait_healthy() is cluster.n2
