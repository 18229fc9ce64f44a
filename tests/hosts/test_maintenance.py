"""Reboots, apt and systemctl on the hosts of a cluster, while clients write."""
import contextlib
import itertools
import os
import shutil
import subprocess
import time

import psycopg2
import pytest

from booted import PATIENCE, SIGNAL_POWER_OFF, wait_for
from cluster import DATA, PG, UNIT, in_parallel, postmaster, sql
from conftest import with_all
from images import run

SWITCHOVER = 0.5 * PATIENCE  # the longest pause of writes; the shutdown checkpoint is short here
LEASE = 6
INSTALL = os.environ.get("HOSTS_INSTALL", "setup")
NEXT_MAJOR = "/var/cache/repld-postgres/17"
UPGRADE = f"apt-get install --reinstall postgresql-{PG}"  # to a newer minor version, if the image has one
BINARY = f"/usr/lib/postgresql/{PG}/bin/postgres"
REPLACE_BINARY = f"cp {BINARY} {BINARY}.new; mv {BINARY}.new {BINARY}"
needs_strace = pytest.mark.skipif(not shutil.which("strace"), reason="strace is not installed")


@contextlib.contextmanager
def setting(cluster, key, value, default):
    cluster.primary().run(f"replctl cluster settings {key} {value}")
    cluster.wait_healthy()
    yield
    cluster.wait_healthy().run(f"replctl cluster settings {key} {default}")


def outcome_of(cluster, action):
    began = time.monotonic()
    action()
    cluster.wait_healthy()
    outcome = cluster.outcome_since(began)
    print(outcome)
    return outcome


def runs_installed_binary(host):
    return host.run(f"readlink /proc/{postmaster(host)}/exe", check=False).stdout.strip() == BINARY


def problems(host):
    return host.run("replctl cluster show", check=False).stdout


@contextlib.contextmanager
def delayed(host, title, calls, delay):
    """Delays these system calls of the host's process with that title."""
    pids = run("pgrep", "--ns", str(host.pid), "--nslist", "pid", "-f", title).split()
    tracer = subprocess.Popen(["strace", "-fqq", "-b", "execve", "-o", os.devnull, "-e", f"trace={calls}",
                               "-e", f"inject={calls}:delay_enter={delay}", "-p", pids[0]])
    try:
        wait_for(lambda: f"TracerPid:\t{tracer.pid}\n" in run("cat", f"/proc/{pids[0]}/status"), "strace has attached")
        yield
    finally:
        tracer.terminate()
        tracer.wait()


def test_reboot_of_the_primary_is_a_switchover(cluster):
    old, new = cluster.primary(), cluster.standby()
    with setting(cluster, "failover", "manual", "automatic"):
        outcome = outcome_of(cluster, old.reboot)
    assert (outcome.lost, outcome.primaries) == (0, [old.name, new.name])
    assert outcome.pause < LEASE / 2
    assert not old.run("systemctl --failed --no-legend").stdout


def test_minor_upgrade_of_all_hosts_at_once(cluster):
    outcome = outcome_of(cluster, lambda: in_parallel(cluster.data, lambda host: host.run(UPGRADE)))
    assert outcome.lost == 0 and outcome.pause < LEASE / 2
    for host in cluster.data:
        assert runs_installed_binary(host)
        assert sql(host, "do 'begin end'") == []


@with_all
@pytest.mark.parametrize("synchronous", [0, 1])
def test_reboot_of_any_host_hardly_pauses_writes(cluster, synchronous):
    with setting(cluster, "synchronous", synchronous, 1):
        outcomes = [outcome_of(cluster, pick().reboot) for pick in (cluster.primary, cluster.standby, lambda: cluster.w)]
    assert all(outcome.lost == 0 and outcome.pause < SWITCHOVER for outcome in outcomes), outcomes


@with_all
@pytest.mark.parametrize("synchronous", [0, 1])
def test_all_hosts_shut_down_at_once(cluster, synchronous):
    with setting(cluster, "synchronous", synchronous, 1):
        old, standby, began = cluster.primary(), cluster.standby(), time.monotonic()
        in_parallel(cluster.hosts, lambda host: host.power_off())
        assert time.monotonic() - began < 15 * PATIENCE
        in_parallel([standby, cluster.w], lambda host: host.boot())
        old.boot()
        cluster.wait_healthy()
        assert cluster.outcome_since(began - 1).lost == 0


@with_all
def test_minor_upgrade_of_one_host_after_another(cluster):
    for host in (cluster.primary(), cluster.standby()):
        outcome = outcome_of(cluster, lambda: host.run(UPGRADE))
        assert outcome.lost == 0 and outcome.pause < SWITCHOVER and runs_installed_binary(host)


@with_all
def test_commits_do_not_wait_for_the_former_primarys_unit(cluster):
    """Debian's unit becomes active two seconds after the server has opened."""
    old, new, began = cluster.primary(), cluster.standby(), time.monotonic()
    new.run("replctl standby switchover")
    old.run(f"systemctl is-active {UNIT}")
    outcome = cluster.outcome_since(began)
    assert (outcome.lost, outcome.primaries) == (0, [old.name, new.name]) and outcome.pause < 2 * PATIENCE, outcome


@with_all
@pytest.mark.parametrize("command", ["clone", "leave"])
def test_the_unit_can_be_restarted_right_after_a_command(cluster, command):
    """systemd stops a unit that is still starting with SIGTERM to all its processes, which can hang a standby's shutdown."""
    primary, standby = cluster.primary(), cluster.standby()
    restart = f"systemctl is-active {UNIT}; systemctl restart {UNIT}"
    if command == "clone":
        standby.run(f"replctl standby clone --yes; {restart}")
    else:
        before = postmaster(standby)
        standby.run(f"systemctl kill --signal KILL {UNIT}")
        wait_for(lambda: sql(standby, "select 1") and postmaster(standby) != before, "repld has started the standby")
        standby.run(f"replctl node leave; {restart}")
        token = primary.run("replctl cluster token 2>/dev/null").stdout.split()[-1]
        standby.run(f"replctl node join --replace {primary.ip}:7432 --token {token}; {restart}")
    assert cluster.wait_healthy() is primary


@with_all
def test_systemctl_restart_of_the_primary_is_a_switchover(cluster):
    old, new = cluster.primary(), cluster.standby()
    outcome = outcome_of(cluster, lambda: old.run(f"systemctl restart {UNIT}"))
    assert (outcome.lost, outcome.primaries) == (0, [old.name, new.name]) and outcome.pause < SWITCHOVER
    assert "start_failed" not in old.run("replctl cluster event --limit 10").stdout


@with_all
@pytest.mark.parametrize("command", [f"systemctl restart {UNIT}", UPGRADE], ids=["systemctl", "apt"])
def test_primary_with_an_unfit_standby_is_restarted_in_place(cluster, command):
    primary, began, rules = cluster.primary(), time.monotonic(), f"/etc/postgresql/{PG}/main/pg_hba.conf"
    timeline = sql(primary, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)")
    primary.run(f"echo 'host shop app 192.0.2.0/24 scram-sha-256' >> {rules}")
    primary.run(command)
    primary.run(f"sed -i '/^host shop app/d' {rules}")
    assert cluster.wait_healthy() is primary and runs_installed_binary(primary)
    assert sql(primary, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)") == timeline
    assert cluster.outcome_since(began).lost == 0


@with_all
@pytest.mark.parametrize("how", ["systemctl", "reboot"])
def test_an_orderly_restart_keeps_unlogged_tables(cluster, how):
    primary, began = cluster.primary(), time.monotonic()
    sql(primary, "create unlogged table carts as select generate_series(1, 100)")
    if how == "reboot":
        primary.power_off()
        primary.boot()
    else:
        primary.run(f"systemctl restart {UNIT}")
    assert cluster.wait_healthy() is primary
    assert sql(primary, "select count(*) from carts") == [(100,)] and cluster.outcome_since(began).lost == 0
    sql(primary, "drop table carts")


@with_all
def test_primary_that_is_lost_during_its_restart_in_place_is_replaced(cluster):
    old, standby, began, rules = cluster.primary(), cluster.standby(), time.monotonic(), f"/etc/postgresql/{PG}/main/pg_hba.conf"
    old.run(f"echo 'host shop app 192.0.2.0/24 scram-sha-256' >> {rules}; systemctl stop {UNIT}; sed -i '/^host shop app/d' {rules}; sync")
    assert sql(standby, "select pg_is_in_recovery()") == [(True,)]
    old.pull_plug()
    wait_for(lambda: cluster.primary() is standby, "the unfit standby takes over after the default lease of 6 s", 9)
    old.boot()
    assert cluster.wait_healthy() is standby and cluster.outcome_since(began).lost == 0


@with_all
def test_primary_that_is_restarted_without_a_standby_loses_nothing(cluster):
    old, standby, began = cluster.primary(), cluster.standby(), time.monotonic()
    standby.pull_plug()
    wait_for(lambda: sql(old, "select count(pg_terminate_backend(pid)) from pg_stat_replication") == [(0,)], "no standby streams")
    old.run(f"systemctl restart {UNIT}")
    standby.boot()
    assert cluster.wait_healthy() is old and cluster.outcome_since(began).lost == 0


@with_all
def test_delayed_standby_does_not_take_over(cluster):
    primary, standby, began = cluster.primary(), cluster.standby(), time.monotonic()
    sql(standby, "alter system set recovery_min_apply_delay = '1h'")
    sql(standby, "select pg_reload_conf()")
    wait_for(lambda: sql(standby, "show recovery_min_apply_delay") == [("1h",)], "the delay")
    primary.run(f"systemctl restart {UNIT}")
    outcome = cluster.outcome_since(began)
    assert (outcome.lost, outcome.primaries) == (0, [primary.name])
    sql(standby, "alter system reset recovery_min_apply_delay")
    sql(standby, "select pg_reload_conf()")


@with_all
def test_no_start_during_dpkg_unless_it_was_interrupted(cluster):
    standby = cluster.standby()
    standby.run(f"""mkfifo /run/go
        systemd-run apt-get -o 'DPkg::Options::=--post-invoke=cat /run/go' install --reinstall postgresql-{PG}""")
    wait_for(lambda: "unpacked" in standby.run(f"dpkg -s postgresql-{PG}").stdout, "the package is unpacked")
    wait_for(lambda: "the PostgreSQL package is being upgraded" in problems(standby), "the reason is shown")
    assert not os.path.exists(standby.path(f"{DATA}/postmaster.pid"))
    standby.run("systemctl kill --signal KILL 'run-*.service'; rm /run/go")
    cluster.wait_healthy()
    standby.run("dpkg --configure -a")
    assert runs_installed_binary(standby)


@with_all
def test_replaced_binary_restarts_a_standby_and_is_reported_on_the_primary(cluster):
    primary, standby = cluster.primary(), cluster.standby()
    before = postmaster(primary)
    for host in cluster.data:
        host.run(REPLACE_BINARY)
    wait_for(lambda: sql(standby, "select 1") and runs_installed_binary(standby), "the standby is restarted")
    wait_for(lambda: "has been replaced" in problems(primary), "the primary is reported")
    assert postmaster(primary) == before
    standby.run("replctl standby switchover")
    assert cluster.wait_healthy() is standby and runs_installed_binary(primary)


@with_all
def test_paused_primary_is_the_primary_again_after_a_reboot(cluster):
    primary, began = cluster.primary(), time.monotonic()
    primary.run("replctl cluster pause")
    primary.reboot()
    outcome = cluster.outcome_since(began)
    assert (outcome.lost, outcome.primaries) == (0, [primary.name])
    wait_for(lambda: primary.run("replctl cluster resume", check=False).returncode == 0, "the cluster is resumed")
    assert cluster.wait_healthy() is primary


@with_all
@needs_strace
@pytest.mark.parametrize("successor", [True, False])
def test_slow_shutdown_checkpoint_is_not_killed(cluster, successor):
    old, standby = cluster.primary(), cluster.standby()
    # Only a shutdown checkpoint writes the buffers of an unlogged table: about 450 here.
    sql(old, "drop table if exists slow; create unlogged table slow as select generate_series(1, 100000)")
    if successor:
        sql(old, "alter table slow set (autovacuum_enabled = off); delete from slow")
    began = time.monotonic()
    with delayed(old, "checkpointer", "pwrite64", "25ms"):
        in_parallel([old] if successor else [old, standby], lambda host: host.power_off())
    assert time.monotonic() - began > 10
    for host in cluster.data:
        if not host.running:
            host.boot()
    sql(cluster.wait_healthy(), "drop table slow")
    log = old.read(f"/var/log/postgresql/postgresql-{PG}-main.log").rsplit("checkpoint starting: shutdown", 1)[1]
    assert "checkpoint complete" in log.split("starting PostgreSQL")[0] and cluster.outcome_since(began).lost == 0


@with_all
@needs_strace
def test_release_is_sent_despite_a_slow_disk(cluster):
    old, new = cluster.primary(), cluster.standby()
    cluster.wait_until_all_vote()
    with setting(cluster, "failover", "manual", "automatic"):
        with delayed(old, "^/usr/bin/repld ", "fsync,fdatasync", "300ms"):
            old.power_off()
        wait_for(lambda: cluster.primary() is new, "the standby has taken over")
        old.boot()


@with_all
def test_poolers_are_paused_during_a_reboot(new_cluster):
    cluster = new_cluster().install(INSTALL)
    cluster.add_poolers("[databases]\n%include /etc/pgbouncer/primary.ini\n[pgbouncer]\nlisten_addr = *\npool_mode = transaction\n",
                        "    when_busy: abort\n")
    with contextlib.closing(psycopg2.connect(host=cluster.n2.ip, port=6432, user="postgres")) as client:
        client.autocommit = True
        cursor, numbers = client.cursor(), itertools.count(-1, -1)
        os.kill(cluster.n1.pid, SIGNAL_POWER_OFF)
        while cluster.n1.running:  # No statement may fail.
            cursor.execute("insert into probe values (%s)", (next(numbers),))
        assert sql(cluster.n2, "select count(*) + 1 from probe where id < 0") == [(-next(numbers),)]
        assert cluster.primary() is cluster.n2


@with_all
def test_two_hosts_without_a_witness(new_cluster):
    cluster = new_cluster(["n1", "n2"]).install(INSTALL)
    upgrade_both = lambda: in_parallel(cluster.data, lambda host: host.run(UPGRADE))  # noqa: E731
    outcomes = [outcome_of(cluster, action) for action in (cluster.n1.reboot, cluster.n1.reboot, upgrade_both)]
    assert all(outcome.lost == 0 and outcome.pause < SWITCHOVER for outcome in outcomes), outcomes


@with_all
def test_synchronous_standbys_are_restarted_one_at_a_time(new_cluster):
    cluster = new_cluster(["n1", "n2", "n3"]).install(INSTALL, strict="on")

    def replace_binaries():
        in_parallel([cluster.n2, cluster.n3], lambda host: host.run(REPLACE_BINARY))
        for host in (cluster.n2, cluster.n3):
            wait_for(lambda: sql(host, "select 1") and runs_installed_binary(host), "the standby is restarted")
    outcomes = [outcome_of(cluster, replace_binaries)]
    first, second = sorted(sql(host, "select pg_postmaster_start_time()")[0][0] for host in (cluster.n2, cluster.n3))
    assert (second - first).total_seconds() > 1
    cluster.n1.run("replctl cluster settings strict off")  # At times only one of the three will be up.
    outcomes.append(outcome_of(cluster, lambda: in_parallel(cluster.data, lambda host: host.run(UPGRADE))))
    assert all(outcome.lost == 0 and outcome.pause < SWITCHOVER for outcome in outcomes), outcomes


@with_all
def test_without_service_commands(new_cluster):
    cluster = new_cluster()
    in_parallel(cluster.hosts, lambda host: cluster.prepare(host, "pg_ctl"))
    n1, n2 = cluster.data
    n1.run("replctl cluster create --set failover=manual")
    # The unit of the server that the join replaces is slow to stop, and must not hit the clone.
    n2.run(f"mkdir /etc/systemd/system/{UNIT}.service.d")
    n2.write(f"/etc/systemd/system/{UNIT}.service.d/late.conf", "[Service]\nExecStop=\nExecStop=/bin/sleep 3\n"
             "ExecStop=/usr/bin/pg_ctlcluster --skip-systemctl-redirect -m fast %i stop\n")
    n2.run("systemctl daemon-reload")
    cluster.join(n2)
    clone = postmaster(n2)
    cluster.join(cluster.w)
    wait_for(lambda: n2.run(f"systemctl is-active {UNIT}", check=False).stdout.strip() != "deactivating", "the unit has stopped")
    cluster.wait_healthy()
    assert postmaster(n2) == clone and "started streaming" in n2.read(f"/var/log/postgresql/postgresql-{PG}-main.log")
    cluster.start_clients()
    # n1's server runs in Debian's unit, n2's in repld's.
    for old, new in ((n1, n2), (n2, n1)):
        outcome = outcome_of(cluster, old.reboot)
        assert (outcome.lost, outcome.primaries) == (0, [old.name, new.name]) and outcome.pause < SWITCHOVER


@with_all
@pytest.mark.skipif(int(PG) >= 17 or not os.path.exists(NEXT_MAJOR), reason="needs PostgreSQL 17 as a newer version")
def test_major_upgrade_leaves_no_failed_unit(new_cluster):
    cluster = new_cluster().install("service")  # conf.d/repld.conf belongs to root
    for host in cluster.data:
        os.makedirs(host.path(NEXT_MAJOR))
        run("cp", "-a", f"{NEXT_MAJOR}/usr", host.path(NEXT_MAJOR))
        host.run(f"""for d in lib share; do ln -s {NEXT_MAJOR}/usr/$d/postgresql/17 /usr/$d/postgresql; done
            sed s/{PG}-/17-/g /etc/sudoers.d/repld > /etc/sudoers.d/repld17""")
    cluster.n1.run("replctl cluster upgrade --to 17")
    for host in cluster.data:
        cluster.wait_healthy()
        assert not host.reboot().run("systemctl --failed --no-legend").stdout
    assert sql(cluster.wait_healthy(), "show server_version_num")[0][0].startswith("17")
