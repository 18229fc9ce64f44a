"""`replctl setup` on hosts that differ from the quick start's."""
import json

import pytest

from cluster import CONFIG, DATA, PG, UNIT, in_parallel, postmaster, sql
from conftest import with_all

pytestmark = with_all
YAML = "/etc/repld/repld.yaml"
HBA = f"{CONFIG}/pg_hba.conf"
# The unit of PGDG's postgresql15-server RPM, without its directory check.
PGDG_UNIT = f"""[Service]
Type=notify
User=postgres
Environment=PGDATA=/var/lib/pgsql/{PG}/data/
ExecStart=/usr/pgsql-{PG}/bin/postgres -D ${{PGDATA}}
KillMode=mixed
KillSignal=SIGINT
[Install]
WantedBy=multi-user.target
"""


def installed(new_cluster, names):
    cluster = new_cluster(names)
    in_parallel(cluster.hosts, lambda host: host.run("apt-get install /srv/repld*.deb"))
    return cluster


@pytest.fixture
def n1(new_cluster):
    return installed(new_cluster, ["n1"]).n1


def run_setup(host, options=""):
    return json.loads(host.run(f"replctl setup --format json {options} 2>/tmp/errors || {{ cat /tmp/errors; false; }}").stdout)


def fails(host, options, code, *words, user="root"):
    done = host.run(f"replctl setup {options}", user, check=False)
    assert done.returncode == code and all(word in done.stdout for word in words), done.stdout


def files(host):
    return host.run("find /etc -type f,l -printf '%p %i %T@\\n' | sort").stdout


def psql(host, query):
    return host.run(f'psql -Atc "{query}"', "postgres").stdout.strip()


def test_restarts_only_when_told_and_repeats_nothing(n1):
    before, pid = files(n1), postmaster(n1)
    rehearsal = run_setup(n1, "--dry-run")
    assert not rehearsal["changed"] and not run_setup(n1, "--dry-run --restart")["restart_required"] and files(n1) == before
    first = run_setup(n1)
    assert first["changed"] and first["changes"] == rehearsal["changes"] and first["restart_required"]
    after, second = files(n1), run_setup(n1)
    assert not second["changed"] and second["restart_required"] and postmaster(n1) == pid

    n1.run(f"echo 'shared_bufers = 1GB' > {CONFIG}/conf.d/typo.conf")
    fails(n1, "--restart", 25, "typo.conf:1")
    assert postmaster(n1) == pid, "it would not have started again"
    n1.run(f"rm {CONFIG}/conf.d/typo.conf")
    assert [change["target"] for change in run_setup(n1, "--restart")["changes"]] == [f"systemctl restart {UNIT}"]
    assert psql(n1, "show listen_addresses") == "*" and not run_setup(n1, "--restart")["changed"] and files(n1) == after
    assert psql(n1, "show max_replication_slots") == "40", "room to hold logical slots"

    n1.run(f"sudo -l /usr/bin/systemctl start postgresql@{int(PG) + 2}-main", "postgres")
    assert n1.run(f"sudo -nl /usr/bin/systemctl stop {UNIT} dbus", "postgres", check=False).returncode != 0
    fails(n1, "--name other", 2, "--name", YAML)
    fails(n1, "--witness", 2, "repld-witness")
    n1.run(f"replctl cluster create; mv {YAML} /srv")
    fails(n1, "", 2, "--id")


def test_bad_and_ambiguous_input_changes_nothing(n1):
    # As in https://github.com/autobase-tech/autobase/issues/1304, where Docker's address was picked.
    n1.run(f"""ip link add docker0 up type veth peer inside; ip link set inside up; ip addr add 172.18.0.1/16 dev docker0
        pg_createcluster {PG} shop -- --no-sync""")
    before = files(n1)
    fails(n1, "", 1, "root", user="postgres")
    fails(n1, "", 2, f"--postgres {PG}-main", f"--postgres {PG}-shop")
    fails(n1, "--postgres 9-old", 2, "9-old")
    fails(n1, f"--postgres {DATA}", 2, "--address 10.0.0.11", "--address 172.18.0.1")
    for options, word in {"--address 127.0.0.1": "--address", "--address 10.0.0.11:7432": "--address", "--address 0.0.0.0": "advertise",
                          "--address n1 --name 'a b'": "name", "--allow 10.1.0.0": "CIDR", "--allow '10.1.0.0/8 trust #'": "CIDR",
                          "--instance ../x": "--instance", "--instance cluster": "--instance",
                          "--config /srv/x.yaml": "/srv/x.yaml"}.items():
        fails(n1, f"--postgres {UNIT} {options}", 1, word)
    assert files(n1) == before

    n1.run(r"printf '2\n10.0.0.11\n' | script -qec 'replctl setup' /dev/null")
    assert all(text in n1.read(YAML) for text in (f"/{PG}/shop", "host=10.0.0.11 port=5433"))


def test_numbers_and_rules_that_require_tls(n1):
    fails(n1, "--port 5432", 1, "5432")
    n1.run(f"sed -i '/^host/d' {HBA}; echo 'hostssl all all 0.0.0.0/0 scram-sha-256' >> {HBA}")
    run_setup(n1, "--id 010")
    assert "id: 10\n" in n1.read(YAML)
    assert {line.split()[0] for line in n1.read(HBA).splitlines() if line.startswith("host")} == {"hostssl"}


def test_the_operators_files_and_settings_are_kept(n1):
    n1.run(f"""cd {CONFIG}; printf 'local all postgres peer\\r\\nhostnossl all all all reject' > rules
        chown root:postgres rules; chmod 0640 rules; ln -sf rules pg_hba.conf
        sed -i /^include_dir/d postgresql.conf; printf "listen_addresses = 'localhost'" >> postgresql.conf
        printf '# mine' > /etc/sudoers.d/repld; chmod 0440 /etc/sudoers.d/repld""")
    fails(n1, "--restart --allow 10.1.0.0/24", 25, "listen_addresses", "10.0.0.11")
    assert psql(n1, "show listen_addresses") == "localhost" and psql(n1, "show wal_log_hints") == "on"
    assert n1.run(f"stat -c '%F' {HBA}; stat -Lc '%U:%G %a' {HBA}").stdout == "symbolic link\nroot:postgres 640\n"
    assert n1.run(rf"grep -c '^hostssl .*setup'$'\r''$' {HBA}").stdout == "4\n"
    assert n1.read("/etc/sudoers.d/repld").startswith("# mine\npostgres ")

    n1.run(f"""sed -i "s/^listen_addresses = 'localhost'/listen_addresses = '10.0.0.11'/" {CONFIG}/postgresql.conf
        sed -i '/ 10.0.0.0.24 /d' {CONFIG}/rules; echo '# edited' >> {YAML}; replctl cluster create""")
    before, pid = files(n1), postmaster(n1)
    again = run_setup(n1, "--restart")
    assert again["restart_required"] and not again["changed"] and files(n1) == before
    assert postmaster(n1) == pid, "a member is restarted through its daemon"


def test_links_do_not_lead_root_elsewhere(n1):
    n1.run(f"mkdir /srv/shared; touch /srv/shared/file; ln -s /srv/shared/file {CONFIG}/conf.d/repld.conf")
    fails(n1, "", 6, "/srv/shared")
    n1.run(f"rm {CONFIG}/conf.d/repld.conf; echo \"hba_file = '/srv/shared/file'\" > {CONFIG}/conf.d/hba.conf")
    fails(n1, "", 6, "/srv/shared")
    n1.run(f"rm {CONFIG}/conf.d/hba.conf; ln -s /srv/shared/new {YAML}")
    fails(n1, "", 1, YAML)
    assert n1.run("ls -A /srv/shared; cat /srv/shared/file").stdout == "file\n"


def test_a_standby_without_a_cluster_or_sudo(new_cluster):
    cluster = installed(new_cluster, ["n1", "n2", "w"])
    cluster.n2.run(f"pg_dropcluster --stop {PG} main; SUDO_FORCE_REMOVE=yes dpkg --purge sudo")
    fails(cluster.w, "", 2, "--witness")
    for host, options in ((cluster.n1, "--restart"), (cluster.n2, ""), (cluster.w, "--witness")):
        run_setup(host, options)
        assert not run_setup(host, options)["changed"]
    cluster.n1.run("replctl cluster create")
    cluster.join(cluster.n2)
    token = json.loads(cluster.n1.run("replctl cluster token --format json").stdout)["token"]
    cluster.w.run(f"echo {token} | replctl witness join 10.0.0.11 --token-file -")
    cluster.n1.run("replctl doctor; replctl standby switchover --to n2")


def test_pgdg_layout(new_cluster):
    cluster = installed(new_cluster, ["n1", "n2"])
    for host in cluster.hosts:
        host.write(f"/lib/systemd/system/postgresql-{PG}.service", PGDG_UNIT)
        host.run(f"""pg_dropcluster --stop {PG} main; ln -s /usr/lib/postgresql/{PG} /usr/pgsql-{PG}
            install -d -o postgres -g postgres -m 0700 /var/lib/pgsql{{,/{PG},/{PG}/data}}; systemctl daemon-reload""")
    cluster.n1.run(f"""/usr/pgsql-{PG}/bin/initdb --no-sync -A peer /var/lib/pgsql/{PG}/data
        echo 'host all postgres 10.0.0.1/32 trust' >> /var/lib/pgsql/{PG}/data/pg_hba.conf""", "postgres")
    cluster.n1.run(f"systemctl enable --now postgresql-{PG}")
    for host in cluster.hosts:
        run_setup(host, "--restart")
        assert "start-check" in host.run(f"systemctl cat postgresql-{PG}").stdout
    cluster.n1.run("replctl cluster create")
    cluster.join(cluster.n2)
    cluster.n1.run("replctl standby switchover --to n2")
    assert cluster.wait_healthy() is cluster.n2
    for host in cluster.hosts:
        host.run(f"systemctl is-active postgresql-{PG}")
        assert not run_setup(host, "--restart")["changed"]


def test_a_second_instance(n1):
    run_setup(n1, "--restart")
    n1.run(f"replctl cluster create; pg_createcluster --start {PG} shop -- --no-sync")
    fails(n1, f"--postgres {PG}-shop", 2, "--instance")
    fails(n1, f"--instance shop --postgres {PG}-main", 2, "already managed")
    fails(n1, "--instance shop --port 7432", 2, "already used")
    run_setup(n1, "--instance shop --restart")
    assert not run_setup(n1, "--instance shop")["changed"] and not run_setup(n1)["changed"]
    assert "10.0.0.11:7433" in n1.read("/etc/repld/shop.yaml")
    n1.run("replctl -f /etc/repld/shop.yaml cluster create --name shop; replctl -f /etc/repld/shop.yaml cluster show; replctl cluster show")
    assert sql(n1, "select pg_is_in_recovery()") == [(False,)]
