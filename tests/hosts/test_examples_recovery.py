"""The manual's examples that need a broken cluster, or hosts of their own."""
import time

import pytest
from booted import wait_for
from cluster import CONFIG, UNIT, in_parallel, sql
from conftest import with_all
from lab.manual import example, examples
from reader import YAML, Reader, configured
from shop import NEW_KEY, query

pytestmark = with_all


@pytest.mark.parametrize(("section", "names"), [
    ("recover.md#the-majority-is-lost", ("n1", "n2", "w")),
    ("sites.md#two-sites", ("n1", "n2", "w")),
    ("sites.md#two-hosts", ("n1", "n2")),
])
def test_a_forced_quorum(new_cluster, section, names):
    cluster = new_cluster(names).install()
    lost = [host for host in cluster.hosts if host is not cluster.n2]
    for host in lost:
        cluster.n2.run(f"replctl node set {host.name} location=east")
    cluster.outcome_since(moment := time.monotonic())
    in_parallel(lost, lambda host: host.pull_plug())
    wait_for(lambda: "force-quorum" in cluster.n2.run("replctl cluster explain", check=False).stdout, "the advice")
    reader = Reader(cluster.hosts)
    reader.follow(section, on="n2")
    outcome = cluster.outcome_since(moment)
    assert (outcome.primaries, outcome.lost) == (["n1", "n2"], 0)

    cluster.close()
    cluster.n1.boot()
    wait_for(lambda: "node join" in cluster.n1.run("replctl cluster explain", check=False).stdout, "the advice to join", 90)
    reader.follow("recover.md#a-lost-host-returns")
    # The loss stays unknown if n1 has joined before its WAL was examined.
    reader.follow("lost-rows.md#did-a-client-lose-a-commit", on="n2")
    assert cluster.wait_healthy() is cluster.n2
    rows = sql(cluster.n2, "table probe order by id")
    assert rows and sql(cluster.n1, "table probe order by id") == rows


def test_lost_rows(new_cluster):
    cluster = new_cluster().install(failover="manual", synchronous=0)
    n1, n2, _ = cluster.hosts
    reader = Reader(cluster.hosts)
    sql(n1, "create table orders (id int primary key)")
    wait_for(lambda: sql(n2, "table orders") == [], "n2 has the table")
    n1.run(f"kill -STOP {sql(n1, 'select pid from pg_stat_replication')[0][0]}")
    sql(n1, "insert into orders values (1)")
    n1.pull_plug()
    wait_for(lambda: "standby promote" in n2.run("replctl cluster explain", check=False).stdout, "the advice")
    reader.follow("recover.md#the-last-commits-are-lost", on="n2")
    n1.boot()
    wait_for(lambda: sql(n2, "select state from pg_stat_replication") == [("streaming",)], "n1 has rejoined", 90)
    for section in ("lost-rows.md#see-what-was-lost", "lost-rows.md#get-the-rows"):
        assert "orders" in reader.follow(section, on="n2", user="postgres")
    assert sql(n2, "table orders") == []
    reader.follow("lost-rows.md#restore-them", on="n2", user="postgres")
    assert sql(n2, "table orders") == [(1,)]
    assert n2.run("replctl cluster show", check=False).returncode == 25
    reader.follow("lost-rows.md#did-a-client-lose-a-commit", on="n2", user="postgres")
    cluster.wait_healthy()

    reader.follow("footprint.md#switching-file-edits-off")
    reader.follow("uninstall.md#taking-repld-off")
    for name in ("n1", "n2"):
        reader.follow("uninstall.md#remove-the-package", on=name)
    sql(n2, "insert into orders values (2)")
    wait_for(lambda: sql(n1, "select count(*) from orders") == [(2,)], "replication without repld")


def test_an_archive_made_by_cp(new_cluster):
    cluster = new_cluster(["n1"])
    n1, reader = cluster.n1, Reader(cluster.hosts)
    n1.write(f"{CONFIG}/conf.d/archive.conf", example("backup.md#set-up-archiving").replace("# or: ", ""))
    n1.run(f"install -d -o postgres /mnt/archive /mnt/backup; systemctl restart {UNIT}")
    cluster.install()
    n1.run("pg_basebackup -c fast -D /mnt/backup/monday", "postgres")
    sql(n1, "create table kept as select 1")
    # The tool lists backups by the second.
    reader.values[r"2026-03-01 14:05(:00)?"] = query(n1, "select clock_timestamp() from pg_sleep(1)", "postgres")
    sql(n1, "drop table kept")
    _, by_command = examples("restore.md#restore-from-a-backup")
    with configured(n1, by_command):
        reader.follow("design/restore.md#before-a-major-upgrade")
        assert query(n1, "table kept", "-h /run/repld -p 7433") == "1"
        n1.run("replctl cluster restore --inspect --end")
    pause, stop, _, start = examples("restore.md#restore-manually")[0].splitlines()
    for block in (pause, stop, example("design/restore.md#from-pg_basebackup-and-an-archive-made-by-cp"), start):
        reader.type(block, user="postgres")
    wait_for(lambda: sql(n1, "table kept") == [(1,)], "the restored table")


def test_a_shared_witness(new_cluster):
    cluster = new_cluster()
    in_parallel(cluster.data, cluster.prepare)
    cluster.n1.run("replctl cluster create")
    cluster.join(cluster.n2)
    cluster.w.run("apt-get install /srv/repld*.deb")
    reader = Reader(cluster.hosts)
    reader.type("replctl cluster token")
    reader.follow("install.md#one-witness-host-for-many-clusters", on="w")
    cluster.wait_healthy()
    cluster.n1.pull_plug()
    wait_for(lambda: cluster.primary() is cluster.n2, "a failover")


def test_certificates_and_an_instance(new_cluster):
    cluster = new_cluster(["n1"])
    n1 = cluster.n1
    cluster.prepare(n1)
    n1.run(f"echo {n1.ip} db1.example.com >> /etc/hosts")
    n1.run(f"""cd /etc/repld; {NEW_KEY} -subj /CN=Company -keyout ca.key -out ca.crt
        {NEW_KEY} -subj /CN=db1.example.com -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -keyout node.key -out node.crt""", "postgres")
    with configured(n1, example("certificates.md#certificates-instead-of-the-cluster-key")):
        n1.run("replctl cluster create; test ! -e /etc/repld/cluster.key; replctl node leave")
    paths, start = examples("../systemd/README.md#several-clusters-on-one-host")
    n1.write("/etc/repld/NAME.yaml", n1.read(YAML) + paths)
    n1.run(f"systemctl disable --now repld repld-guard; rm {YAML}")
    enable, show = start.splitlines()
    n1.run(f"{enable}\nreplctl -f /etc/repld/NAME.yaml cluster create\n{show}")
