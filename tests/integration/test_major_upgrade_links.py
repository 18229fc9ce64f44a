"""After the major upgrade a standby goes on with its own files. One that had not replayed everything, or has other pages, is
cloned."""
import os

from lab.lab import wait_for
from test_clone import sent_base_backups
from upgraded import Cluster

ALL_ROWS = "select " + " || ' ' || ".join(
    f"(select count(*) || ':' || coalesce(sum(hashtext({column}::text)), 0) from {table})"
    for table, column in (("kept", "n"), ("points", "p"), ("words", "w")))
INDEXES = ("select bt_index_check(c.oid, true) from pg_class c join pg_am a on a.oid = c.relam "
           "where a.amname = 'btree' and c.relkind = 'i' and c.relpersistence = 'p'")


def same_data(primary, standby):
    """All rows and indexes. With checksums that judges each page that is read."""
    position = primary.value("select pg_current_wal_lsn()::text")
    wait_for(lambda: standby.value(f"select pg_last_wal_replay_lsn() >= '{position}'"), 30, f"{standby.name} has the WAL")
    assert standby.value(ALL_ROWS) == primary.value(ALL_ROWS)
    assert len(standby.sql(INDEXES, deadline=60)) > 100


def own_file(host, table):
    return os.stat(os.path.join(host.data, host.value(f"select pg_relation_filepath('{table}')")))


def without_checksums(lab, host):
    host.stop_daemon()
    host.stop_server()
    host.pg("pg_checksums", "--disable", "-D", host.data)
    host.start_server()
    lab.start_daemon(host)


def test_own_files(new_lab):
    cluster = Cluster(new_lab, data=4, checksums=True, postgres={"log_replication_commands": "on"})
    lab, primary, linked, behind = cluster.lab, cluster.primary, cluster.standby, cluster.lab["n3"]
    other = lab["n4"]
    primary.sql("create table points as select point(n, n) as p from generate_series(1, 5000) n")
    primary.sql("create index on points using gist (p)")
    primary.sql("create table words as select repeat(md5(n::text), 200) as w from generate_series(1, 500) n")
    primary.sql("create unlogged table scratch as select 1 as n")
    primary.sql("create extension amcheck")
    without_checksums(lab, other)
    lab.wait_healthy()
    behind.replctl("standby", "replay", "pause")
    primary.sql("update kept set n = n + 1 where n % 3 = 0")
    before = sent_base_backups(primary)

    cluster.upgrade()
    # The new server changes files that the standbys have not linked yet.
    primary.sql("delete from kept where n % 5 = 0")
    primary.sql("checkpoint")
    primary.sql("insert into points select point(n, 1) from generate_series(1, 5000) n")
    assert lab.wait_healthy(180) is primary
    assert sent_base_backups(primary) == before + 2, "only those that cannot link their files are cloned"
    assert "reusing the existing data files" in linked.log_text()
    assert "cannot reuse the existing data files" in behind.log_text()
    # Only a stopped server shows that. It runs again before the clone, which may take hours, begins.
    assert "could not get the new data after the upgrade" in other.log_text()
    assert own_file(linked, "words").st_nlink == 2 and own_file(behind, "words").st_nlink == 1
    assert own_file(other, "words").st_nlink == 1
    primary.sql("update words set w = w || 'x'")
    for standby in (linked, behind, other):
        same_data(primary, standby)
    # Nobody can start the old server on files that are the new one's.
    old = linked.data + ".repld-old-2"   # the first are those from before it joined
    assert os.path.exists(os.path.join(old, "global", "pg_control.old"))
    assert not os.path.exists(os.path.join(old, "global", "pg_control"))

    primary.power_off()
    wait_for(lambda: lab.primaries([linked, behind, other]), 60, "a standby takes over")
    new = lab.primary([linked, behind, other])
    assert new.value("select count(*) from scratch") == 0
    new.sql("insert into kept values (0)")
    lab.start_daemon(primary)
    lab.wait_healthy(120)
    for host in lab.data_hosts():
        if host is not new:
            same_data(new, host)
    new.replctl("cluster", "upgrade", "--drop-old", "--yes", limit=60)
    assert own_file(linked, "words").st_nlink == 1
