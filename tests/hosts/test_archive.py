"""No failover depends on the archive where systemd starts PostgreSQL, with Debian's layout (R26)."""
import time

import pytest

from booted import PATIENCE, wait_for
from cluster import CONFIG, UNIT, in_parallel, postmaster, sql
from lab import bad_archive

SCRIPT = "/usr/local/bin/fetch"


def crash(cluster):
    old = cluster.primary()
    old.run(f"kill -KILL {postmaster(old)}")


def lost_host(cluster):
    old, new = cluster.primary(), cluster.standby()
    old.pull_plug()
    wait_for(lambda: cluster.primary() is new, "the failover")
    old.boot()


def switchover(cluster):
    target = cluster.standby()
    wait_for(lambda: target.run("replctl standby switchover --dry-run", check=False).returncode == 0, "a switchover is possible")
    target.run("replctl standby switchover")


def cold_start(cluster):
    in_parallel(cluster.hosts, lambda host: host.pull_plug())
    in_parallel(cluster.hosts, lambda host: host.boot())


@pytest.mark.parametrize("behaviour", ["hang", "exit_255", "damaged"])
def test_no_failover_depends_on_the_archive(new_cluster, behaviour):
    cluster = new_cluster().install()
    for host in cluster.data:
        host.write(SCRIPT, bad_archive.SCRIPT)
        host.write(f"{SCRIPT}.behaviour", behaviour)
        host.write(f"{CONFIG}/conf.d/archive.conf", f"restore_command = '{SCRIPT} %f %p false'\n")
        host.run(f"chmod 755 {SCRIPT}; systemctl reload {UNIT}")
        wait_for(lambda host=host: "repld-gate" in sql(host, "show restore_command")[0][0], "the gate is installed")
    for event in (crash, lost_host, switchover, cold_start):
        began = time.monotonic()
        event(cluster)
        wait_for(lambda: sql(cluster.primary() or cluster.n1, "select count(*) from pg_stat_replication where sync_state = 'quorum'")
                 == [(1,)], "the standby streams", 90)
        outcome = cluster.outcome_since(began)
        assert outcome.lost == 0 and outcome.pause < 45 * PATIENCE, (event, outcome)
