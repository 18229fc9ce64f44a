"""What the quick start opens, and how its members authenticate each other."""
import json
import socket
import time

import pytest

from booted import wait_for
from cluster import CONFIG, DATA, UNIT, in_parallel, postmaster, sql
from conftest import with_all
from lab.manual import examples
from reader import Reader
from test_setup import HBA, YAML, fails, files, installed, psql, run_setup

pytestmark = with_all
WITHOUT_TLS = f"sed -i '/^ssl/d' {CONFIG}/postgresql.conf; systemctl reload {UNIT}"
SECOND_ADDRESS = "ip addr add 192.0.2.{0}/24 dev eth0; printf '\\n  up ip addr add 192.0.2.{0}/24 dev eth0\\n' >> /etc/network/interfaces"


@pytest.fixture
def n1(new_cluster):
    return installed(new_cluster, ["n1"]).n1


def listeners(host):
    return {line.split()[3] for line in host.run("ss -Hltn4").stdout.splitlines() if line.split()[3].endswith(("5432", "7432"))}


def findings(host):
    listed = json.loads(host.run("replctl doctor --format json", check=False).stdout)["findings"]
    return {(each["node"], each["check"]) for each in listed if each["severity"] != "ok"}


def is_protected(cluster):
    primary = cluster.wait_healthy()
    return (sql(primary, "select ssl from pg_stat_ssl join pg_stat_replication using (pid) where state = 'streaming'") == [(True,)]
            and "channel_binding=require" in psql(cluster.standby(), "show primary_conninfo"))


def form(cluster):
    cluster.n1.run("replctl cluster create --set failover_limit=off")
    for host in cluster.hosts[1:]:
        cluster.join(host)
    cluster.wait_healthy()
    cluster.start_clients()


def test_dormant_rules_are_activated_only_on_request(n1):
    n1.run(f"echo 'host all postgres 10.0.0.7/32 trust' >> {HBA}")
    fails(n1, "--restart", 2, "10.0.0.7/32", "--activate-rules")
    n1.run(f"{WITHOUT_TLS}; printf 'host all postgres 10.0.0.0 255.255.255.0 trust\\nhostssl all all all md5\\n' >> {HBA}")
    last, before = len(n1.read(HBA).splitlines()), files(n1)
    fails(n1, "--restart", 2, f"{HBA}:{last - 1}", f"{HBA}:{last}", "--activate-rules")
    assert files(n1) == before and psql(n1, "show ssl") == "off"

    n1.run(f"echo \"ssl_ca_file = 'missing.crt'\" > {CONFIG}/conf.d/ca.conf")
    fails(n1, "--activate-rules", 2, "ssl_ca_file")
    n1.run(f"rm {CONFIG}/conf.d/ca.conf")
    run_setup(n1, "--restart --activate-rules")
    assert psql(n1, "show ssl") == "on" and not run_setup(n1, "--restart")["changed"]
    n1.run("replctl cluster create")
    assert ("n1", "exposure") in findings(n1)


def test_tls_is_not_turned_on_where_it_would_do_harm(n1):
    def make_pair(kind):
        n1.run(f"""cd {CONFIG}; openssl req -x509 -newkey {kind} -nodes -subj /CN=n1 -keyout own.key -out own.crt
            printf "ssl_cert_file = '$PWD/own.crt'\\nssl_key_file = '$PWD/own.key'\\n" > conf.d/certificate.conf""", "postgres")
    n1.run(f"{WITHOUT_TLS}; chmod g+rx {DATA} {DATA}/global")
    fails(n1, "--restart", 2, "group access")
    make_pair("ed25519")
    fails(n1, "--restart", 2, "channel binding")
    make_pair("rsa:2048")
    run_setup(n1, "--restart")
    assert psql(n1, "show ssl") == "on" and "server.key" not in n1.run(f"ls {DATA}").stdout


def test_a_public_subnet_is_admitted_only_on_request(n1):
    n1.run(f"{SECOND_ADDRESS.format(11)}; sed -i /trust$/d {HBA}")
    assert "--allow" in n1.run("replctl setup --address 192.0.2.11").stdout
    run_setup(n1, "--allow 192.0.2.12/32")
    assert {line.split()[3] for line in n1.read(HBA).splitlines() if " repld " in line} == {"192.0.2.11/32", "192.0.2.12/32"}


def test_the_operators_method_is_kept(n1):
    n1.run(f"{WITHOUT_TLS}; echo 'host repld,replication repld 10.0.0.0/24 md5' >> {HBA}")
    rules = n1.read(HBA)
    run_setup(n1, "--restart")
    assert n1.read(HBA) == rules and "channel_binding" not in n1.read(YAML) and psql(n1, "show ssl") == "off"


def test_hosts_without_tls_in_two_networks(new_cluster):
    cluster = installed(new_cluster, ["n1", "n2", "w"])
    n1, n2 = cluster.data
    n1.run(WITHOUT_TLS)
    n2.run(f"sed -i 's/^ssl = on/ssl = off/; s/snakeoil/missing/' {CONFIG}/postgresql.conf; systemctl reload {UNIT}")
    for host in (n2, cluster.w):
        host.run(SECOND_ADDRESS.format(host.ip[-2:]))
    in_parallel(cluster.hosts, lambda host: run_setup(host, f"--address {host.ip} " + ("--restart" if host in cluster.data else "--witness")))
    form(cluster)
    assert is_protected(cluster) and not {check for _, check in findings(n1)} & {"authentication", "exposure"}
    assert listeners(n2) == {"127.0.0.1:5432", "10.0.0.12:5432", "10.0.0.12:7432"} and listeners(cluster.w) == {"10.0.0.19:7432"}
    for mode in ("disable", "prefer"):
        n1.run(f"psql 'host=10.0.0.11 sslmode={mode}' -w 2>&1 | grep -q 'no pg_hba.conf entry'", "postgres")
    n1.run("ip addr add 10.0.0.100/24 dev eth0")
    socket.create_connection(("10.0.0.100", 5432), 5).close()

    # The address comes only after the boot.
    n2.run("sed -i '/^auto eth0/d' /etc/network/interfaces")
    n2.reboot()
    wait_for(lambda: "10.0.0.12" in n2.run(f"journalctl -b -u {UNIT}").stdout, "the start that waits")
    n2.run("ifup eth0")
    assert is_protected(cluster)

    certificate = n2.read(f"{DATA}/server.crt")
    n2.run("replctl standby clone --yes")
    assert is_protected(cluster) and n2.read(f"{DATA}/server.crt") == certificate
    cluster.wait_until_all_vote()
    n1.pull_plug()
    wait_for(lambda: cluster.primary() is n2, "the failover")
    n1.boot()
    assert is_protected(cluster)

    n2.run(f"""cd {CONFIG}; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=n2 -addext subjectAltName=IP:10.0.0.12 -keyout own.key -out own.crt
        printf "ssl_cert_file = '$PWD/own.crt'\\nssl_key_file = '$PWD/own.key'\\n" > conf.d/certificate.conf
        psql -c 'select pg_reload_conf()'""", "postgres")
    wait_for(lambda: n2.run(f"openssl s_client -starttls postgres -connect 10.0.0.12:5432 -CAfile {CONFIG}/own.crt -verify_return_error",
                            check=False).returncode == 0, "the operator's certificate")
    n1.run("replctl node service --action restart")
    assert is_protected(cluster)


def test_a_cluster_without_tls_is_followed_and_then_protected(new_cluster):
    cluster = installed(new_cluster, ["n1", "n2", "w"])
    n1, n2 = cluster.data
    # As an earlier release of setup left it, with a dormant rule of the operator's.
    run_setup(n1, "--restart")
    n1.run(f"""{WITHOUT_TLS}; sed -i 's/ channel_binding=require//' {YAML}; systemctl restart repld
        sed -i -E '/replctl setup/s/^hostssl (.*) 10.0.0.0.24/host \\1 samenet/' {HBA}
        echo 'hostssl all all all trust' >> {HBA}; systemctl reload {UNIT}""")
    n2.run(WITHOUT_TLS)
    run_setup(n2)
    run_setup(cluster.w, "--witness")
    form(cluster)
    n2.run("replctl standby switchover")
    assert cluster.wait_healthy() is n2 and psql(n2, "show ssl") == "off"
    assert not any(run_setup(host)["changed"] for host in cluster.data)
    assert {("n1", "authentication"), ("n2", "authentication")} <= findings(n1)

    fails(n1, "--tls", 2, "hostssl all all all trust")
    n1.run(f"sed -i '/^hostssl/d' {HBA}")
    moment, servers = time.monotonic(), [postmaster(host) for host in cluster.data]
    for step in examples("security.md#add-tls-to-an-existing-cluster"):
        for host in cluster.data:
            Reader(cluster.hosts).type(step, on=host.name)
            cluster.wait_until_all_vote()
    wait_for(lambda: is_protected(cluster) and "authentication" not in {check for _, check in findings(n1)}, "channel binding")
    outcome = cluster.outcome_since(moment)
    print(outcome)
    assert (outcome.lost, outcome.primaries) == (0, ["n2"]) and outcome.pause < 3, outcome
    assert [postmaster(host) for host in cluster.data] == servers
