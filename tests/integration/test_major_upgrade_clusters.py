"""The major upgrade of clusters with more to lose: three data nodes, a cascade, tablespaces, synchronous commits; and a
resume by force in the middle."""
import os
import signal
import time

from conftest import LEASE, SETTINGS
from lab.host import Host
from lab.lab import holds_for, wait_for
from test_cascade import whole
from upgraded import Cluster


def move_wal(host):
    """To another folder, as to a disk of its own."""
    host.run("mv", os.path.join(host.data, "pg_wal"), os.path.join(host.dir, "wal"))
    host.run("ln", "-s", "../wal", os.path.join(host.data, "pg_wal"))


def test_cascade_and_disks_of_their_own(new_lab):
    """n3 streams from n2 before and after, every host has the tablespace in its own place, and all but n3 have pg_wal
    elsewhere. The standbys go on with their own files all the same."""
    cluster = Cluster(new_lab, data=3, start=False)
    lab, primary = cluster.lab, cluster.primary
    places = {host.name: os.path.join(host.dir, "space") for host in lab.data_hosts()}
    lab.each(Host.initdb, lab.data_hosts())
    for host in (primary, cluster.standby):
        move_wal(host)
    primary.run("mkdir", places["n1"])
    primary.start_server()
    primary.sql(f"create tablespace extra location '{places['n1']}'")
    primary.sql("create table far tablespace extra as select generate_series(1, 1000) n")
    cluster.fill()
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    lab.join(lab["w"], primary)
    for name, more in (("n2", []), ("n3", ["--upstream", "n2"])):
        token = primary.replctl("cluster", "token").out.strip()
        lab[name].replctl("node", "join", primary.peer, "--token", token, "--replace", *more, "--tablespace-mapping",
                          f"{places['n1']}={places[name]}", limit=120)
    streams = {"n2": "n1", "n3": "n2"}
    whole(lab, streams, 60)

    cluster.upgrade()
    # Both come back one after the other, and nobody is told to.
    whole(lab, streams, 180)
    for host in lab.data_hosts():
        assert host.value("select current_setting('server_version_num')::int / 10000") == 17
        assert host.value("select count(*) from far") == 1000
        assert host.value("select pg_tablespace_location(oid) from pg_tablespace where spcname = 'extra'") == places[host.name]
        assert host is primary or "reusing the existing data files" in host.log_text()
        file = os.path.join(host.data, host.value("select pg_relation_filepath('far')"))
        assert os.stat(file).st_nlink == 2
    cluster.leaves_nothing()
    assert primary.value("select pg_walfile_name(pg_current_wal_lsn())") in os.listdir(os.path.join(primary.dir, "wal"))
    primary.replctl("cluster", "upgrade", "--drop-old", "--yes", limit=60)
    # The data that n2 had before it joined stay.
    for host, left in ((primary, {"wal"}), (cluster.standby, {"wal", "wal.repld-old-1"})):
        assert os.readlink(os.path.join(host.data, "pg_wal")) == "../wal"
        assert {name for name in os.listdir(host.dir) if name.startswith("wal")} == left
    whole(lab, streams, 60)


def test_synchronous(new_lab):
    """Commits wait for a standby again once there is one, and nothing acknowledged is lost."""
    cluster = Cluster(new_lab, data=3)
    lab, primary = cluster.lab, cluster.primary
    for key, value in (("degrade_delay", "2s"), ("strict", "on")):
        primary.replctl("cluster", "settings", key, value)

    def waits():
        return primary.value("show synchronous_standby_names").startswith("ANY 1 (")

    wait_for(waits, 20, "commits wait for a standby")
    refused = cluster.upgrade(check=False)
    assert refused.code == 2 and "strict off" in refused.err, refused
    primary.replctl("cluster", "settings", "strict", "off")
    with lab.writers([primary]) as record:
        wait_for(lambda: len(record.acknowledged()) > 100, 20, "writes")
        cluster.upgrade()
        moment = time.monotonic_ns()
        wait_for(lambda: record.first("n1", after=moment), 30, "writes to the new server")
        assert cluster.serves(17, limit=180) is primary
        wait_for(waits, 30, "commits wait for a standby again")
    assert not record.lost(primary)


def test_called_off_while_the_majority_is_away(new_lab):
    """The upgrade waits to know whether the cluster is paused. It ends at an abort on its host; the pause, which is agreed on
    afterwards, is ended too."""
    cluster = Cluster(new_lab)
    lab, primary = cluster.lab, cluster.primary
    primary.replctl("cluster", "settings", "lease_duration", "60s")

    def step():
        return (primary.replctl("cluster", "status", form="json").json["operation"] or {}).get("step")

    # Holds the upgrade between its last check of the majority and its pause.
    checkpointer = primary.value("select pid from pg_stat_activity where backend_type = 'checkpointer'")
    os.kill(checkpointer, signal.SIGSTOP)
    try:
        command = cluster.begin()
        wait_for(lambda: step() == "checkpoint", 120, "the upgrade has passed its checks")
        lab.network.cut(primary.name, "drop")
        changed = primary.replctl("cluster", "settings", "max_lag", "99MB", check=False)
    finally:
        os.kill(checkpointer, signal.SIGCONT)
    assert changed.code != 0, changed
    wait_for(lambda: "waiting for a majority to confirm the pause" in primary.log_text(), 30, "it waits")
    told = primary.replctl("cluster", "abort", limit=60)
    assert "the old server is running" in told.out, told
    assert command.wait(30) == 5
    cluster.leaves_nothing()
    lab.network.heal()
    lab.wait_healthy(60)
    # After this change all earlier ones are settled.
    primary.replctl("cluster", "settings", "max_lag", "98MB")
    wait_for(lambda: not lab.show(primary)["paused"], 30, "nobody has to resume the cluster")
    assert cluster.serves(15) is primary


def test_resume_by_force_in_the_middle(new_lab):
    """The primary's host dies while pg_upgrade links, and a person has n2 take over. When the host comes back it is cut off
    and knows nothing of that: its journal tells it to start the old server, and a majority has to agree first."""
    cluster = Cluster(new_lab)
    lab, old, new = cluster.lab, cluster.primary, cluster.standby
    command = cluster.begin()
    cluster.wait_linking()
    old.power_off()
    command.wait(30)
    holds_for(2 * LEASE, lambda: not lab.primaries([new]), "n2 is not elected")
    new.replctl("cluster", "resume", "--force", "--yes", limit=60)
    wait_for(lambda: lab.primaries([new]), 60, "n2 is the primary")
    new.sql("insert into kept values (0)")

    lab.network.cut(old.name, "link")
    lab.start_daemon(old)
    wait_for(lambda: not os.path.exists(old.data + ".repld-old-pg15"), 60, "the old data are back in their place")
    holds_for(4 * LEASE, lambda: not lab.primaries([old]), "only one server accepts writes")
    lab.network.heal()
    assert cluster.serves(15) is new
    assert old.value("select count(*) from kept where n = 0") == 1
    wait_for(lambda: not os.path.exists(os.path.join(old.dir, "state", "upgrade.json")), 60, "the journal is gone")
    cluster.leaves_nothing()


def test_statistics_that_could_not_be_collected_are_reported(new_lab):
    cluster = Cluster(new_lab)
    function = "create or replace function key(n int) returns int immutable language sql as 'select {}'"
    cluster.primary.sql(function.format("n"))
    cluster.primary.sql("create index on kept (key(n))")
    cluster.primary.sql(function.format("n / (n - n)"))
    assert "ANALYZE" in cluster.upgrade().err
    cluster.serves(17)
