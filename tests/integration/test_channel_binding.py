"""Members that require channel binding of each other's servers, each of which has its own self-signed certificate."""
import os

import pytest

from conftest import PATIENT, SETTINGS, needs_product
from lab import settings
from lab.host import Host
from lab.lab import wait_for
from upgraded import Cluster

BINDING = " channel_binding=require"
HBA = "".join(f"hostssl {what} repld {{net}} scram-sha-256\nhost {what} repld all reject\n" for what in ("all", "replication"))


def make_certificate(host, directory, name="server"):
    host.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={host.name}",
             "-keyout", f"{directory}/{name}.key", "-out", f"{directory}/{name}.crt")


def start(lab, values):
    """Lab.start(), with the certificates in the data directories."""
    lab.each(Host.initdb, lab.data_hosts())
    for host in lab.data_hosts():
        make_certificate(host, host.data)
    lab["n1"].start_server()
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1", **values)
    for name in ("n2", "w"):
        lab.join(lab[name], lab["n1"], replace=True)
    lab.wait_healthy()
    return lab


def build(new_lab, first, second):
    needs_product()
    lab = new_lab("binding")
    for number, options in enumerate((first, second), 1):
        lab.add(f"n{number}", number, **{"hba": HBA, "postgres": {"ssl": "on"}, **options})
    lab.add("w", 9, role="witness")
    return start(lab, {**SETTINGS, **PATIENT})


def streams_with_binding(lab):
    primary = lab.wait_healthy()
    (standby,) = (host for host in lab.data_hosts() if host is not primary)
    return "channel_binding=require" in standby.value("select conninfo from pg_stat_wal_receiver")


def read(host, name):
    with open(os.path.join(host.data, name), encoding="utf-8") as file:
        return file.read()


def test_a_new_node_follows_and_nothing_locks_it_out(new_lab):
    lab = build(new_lab, {"conninfo": BINDING}, {})
    n1, n2 = lab.data_hosts()
    n2.replctl("standby", "switchover")
    assert lab.wait_healthy() is n2 and streams_with_binding(lab)
    assert n1.replctl("cluster", "parameter", "ssl", "off", check=False).code != 0 and n1.value("show ssl") == "on"

    rules = read(n2, "pg_hba.conf")
    settings.write_file(os.path.join(n2.data, "pg_hba.conf"), "hostssl all,replication repld all password\n" + rules)
    assert n2.replctl("cluster", "hba", "--yes", check=False).code == 2

    # A server that asks for the password in clear text is not given it.
    n2.sql("select pg_reload_conf()")
    conninfo = n1.value("show primary_conninfo")
    wait_for(lambda: "channel binding" in n1.pg("psql", "-Xwc", "select 1", conninfo, check=False).err, 10, "the refusal")
    settings.write_file(os.path.join(n2.data, "pg_hba.conf"), rules)
    n2.sql("select pg_reload_conf()")

    n1.replctl("cluster", "password", "--generate")
    certificate = read(n2, "server.crt")
    with lab.writers() as record:
        lab.crash_primary(record)
    assert streams_with_binding(lab) and read(n2, "server.crt") == certificate


@pytest.mark.parametrize("cluster", [{"hba": ""}, {"hba": "host all,replication repld {net} scram-sha-256\n", "postgres": {}}],
                         ids=["trust", "without_tls"])
def test_a_new_node_does_not_require_what_its_cluster_lacks(new_lab, cluster):
    lab = build(new_lab, cluster, {**cluster, "conninfo": BINDING})
    lab["n2"].replctl("standby", "switchover")
    assert lab.wait_healthy() is lab["n2"] and not streams_with_binding(lab)
    findings = lab["n1"].replctl("doctor", form="json").json["findings"]
    lacking = {each["node"] for each in findings if each["check"] == "authentication"}
    assert lacking == ({"n1", "n2"} if cluster["hba"] else set())


def test_a_major_upgrade_keeps_it(new_lab):
    cluster = Cluster(new_lab, postgres={"ssl": "on"}, start=False, hba=HBA, conninfo=BINDING)
    lab = start(cluster.lab, {**SETTINGS, **PATIENT})
    certificates = [read(host, "server.crt") for host in lab.data_hosts()]
    cluster.fill()
    cluster.upgrade()
    assert cluster.serves(17) is cluster.primary and streams_with_binding(lab)
    assert [read(host, "server.crt") for host in lab.data_hosts()] == certificates
