"""pgbench against booted hosts, and the two modes of the pair."""
import contextlib
import os
import subprocess
import threading

from booted import wait_for
from cluster import sql
from images import run
from lab.lab import find_bin_dir

CLIENTS, SCALE = 4, 10
# By name: the setting synchronous, and the standby's sync_state.
MODES = {"default": (1, "quorum"), "asynchronous": (0, "async")}


def pgbench(host, *arguments):
    return [os.path.join(find_bin_dir(), "pgbench"), *arguments,
            f"host={host.ip} user=postgres dbname=postgres connect_timeout=2 tcp_user_timeout=1500 keepalives_idle=1 keepalives_interval=1"]


def fill(host):
    run(*pgbench(host, "--initialize", "--init-steps=dtGvp", f"--scale={SCALE}"))
    sql(host, "checkpoint")


def workload(host, seconds):
    return pgbench(host, "--no-vacuum", f"--client={CLIENTS}", f"--time={seconds}")


@contextlib.contextmanager
def following_primary(cluster):
    """pgbench runs against every host for as long as that is writable."""
    stopped = threading.Event()

    def drive(host):
        while not stopped.wait(0.25):
            if sql(host, "select pg_is_in_recovery()") == [(False,)]:
                with subprocess.Popen(workload(host, 3600), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as client:
                    while client.poll() is None and not stopped.wait(0.1):
                        pass
                    client.kill()
    drivers = [threading.Thread(target=drive, args=(host,)) for host in cluster.data]
    for driver in drivers:
        driver.start()
    try:
        yield
    finally:
        stopped.set()
        for driver in drivers:
            driver.join()


def settle(cluster, mode, seconds=180):
    """Returns the primary, once the standby has caught up and commits wait as the mode says."""
    def is_settled():
        primary = cluster.primary()
        standbys = primary and sql(primary, "select sync_state, pg_current_wal_lsn() - replay_lsn < 4e6 from pg_stat_replication")
        return standbys == [(MODES[mode][1], True)]
    wait_for(is_settled, f"the standby is back in {mode} mode", seconds)
    cluster.wait_until_all_vote()
    return cluster.primary()


def enter(cluster, mode):
    cluster.primary().run(f"replctl cluster settings synchronous {MODES[mode][0]}")
    return settle(cluster, mode)
