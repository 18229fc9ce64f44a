"""`cluster dissolve`: replication goes on without repld, and the cluster can be created again."""
import os
import pathlib
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import PATIENT, needs_product
from lab import consumers, crash_points, http, settings, slow_disk
from lab.lab import holds_for, wait_for, writes_continue

OPTIONS = {"hba": "host all repld {net} scram-sha-256\nhost replication repld {net} scram-sha-256\n", "postgres": consumers.SERVER}


@pytest.fixture(name="lab")
def lab_fixture(new_lab):
    needs_product()
    lab = new_lab()
    crash_points.install(lab)
    return lab.build(data=3, settings_=PATIENT, options=OPTIONS)


def dissolve(host, *words, check=True):
    return host.replctl("cluster", "dissolve", "--yes", *words, check=check, limit=120)


def wait_synchronous(primary):
    wait_for(lambda: "n2" in primary.value("show synchronous_standby_names"), 30, "commits wait for a standby")


def create_again(lab):
    lab.create("n1", **PATIENT)
    for name in ("n2", "n3", "w"):
        lab.join(lab[name], lab["n1"])
    assert lab.wait_healthy(60) is lab["n1"]
    wait_synchronous(lab["n1"])


def assert_independent(lab):
    for host in lab.data_hosts():
        assert not os.path.exists(os.path.join(host.data, "repld.member"))
        assert "_repld" not in host.value("show synchronous_standby_names")
    for host in (lab["n2"], lab["n3"]):
        wait_for(lambda host=host: "/state/" not in host.value("select conninfo from pg_stat_wal_receiver where status = 'streaming'"),
                 20, f"{host.name} streams with a password file of its own")
    assert lab.primaries() == [lab["n1"]] and "n2" in lab["n1"].value("show synchronous_standby_names")
    assert lab["n1"].sql("select 1 from pg_database where datname = 'repld'") == []


def test_replication_outlives_repld(lab):
    n1, n2, n3 = lab.data_hosts()
    demoted = os.path.join(n1.dir, "demoted")
    settings.write_file(n1.config, settings.repld_text(n1) + f"hooks: {{demotion: touch {demoted}}}\n")
    n1.stop_daemon()
    lab.start_daemon(n1)
    lab.wait_healthy()
    wait_for(lambda: n3.replctl("standby", "follow", "--upstream", "n2"), 30, "n3 streams from n2")
    n1.sql("select pg_create_physical_replication_slot('backup', true)")
    wait_for(lambda: "backup" in consumers.slot_names(n2), 30, "the slot is copied")
    wait_synchronous(n1)
    servers = [host.postmaster() for host in lab.data_hosts()]
    lab["w"].stop_daemon()
    assert dissolve(n2, check=False).code == 2 and not lab.show(n1)["paused"]
    lab.start_daemon(lab["w"])
    wait_for(lambda: dissolve(n2, "--dry-run", check=False).code == 0, 20, "every member answers")
    with lab.writers([n1]) as record:
        writes_continue(record, 0.2)
        dissolve(n2)
        assert_independent(lab)
        assert http.ask(n1, "/primary").code == 200 and http.ask(n2, "/primary").code == 503
        assert [consumers.slot_names(host) for host in lab.data_hosts()] == [{"backup", "repld_2"}, {"repld_3"}, set()]
        for host in lab.hosts.values():
            host.stop_daemon()
            shutil.rmtree(os.path.join(host.dir, "state"))
            host.run("sh", "-c", f"mkdir -m 700 state; rm {host.key_file}")
        # Longer than the lease that the guard had.
        writes_continue(record, 7)
        assert [host.postmaster() for host in lab.data_hosts()] == servers and not os.path.exists(demoted)
        assert not record.failed(n1)
        for host in (n2, n3):   # commits wait meanwhile: n2 is the only synchronous standby
            host.stop_server()
            host.start_server()
        writes_continue(record, 0.2)
        resumed = time.monotonic_ns()
        assert_independent(lab)
        assert {write.reason for write in record.refused(n1.name)} <= {"timed_out"}
        assert not record.failed(n1, resumed) and not record.lost(n1)
    for host in lab.hosts.values():
        lab.start_daemon(host)
    create_again(lab)
    n2.replctl("standby", "switchover")


def test_neither_a_vote_nor_a_table_is_lost_by_mistake(lab):
    n1, n2, n3 = lab.data_hosts()
    n1.replctl("cluster", "settings", "failover", "manual")
    n1.sql("create table repld.mine as select 1 n", database="repld")
    n1.stop_daemon()
    n1.stop_server()
    wait_for(lambda: lab.show(n3)["leader"] is None, 30, "n3 knows of no primary")
    assert dissolve(n3, "--force", check=False).code == 2
    lab.start_daemon(n1)
    primary = lab.wait_healthy(90)
    wait_for(lambda: dissolve(n2, check=False).code == 0, 20, "every member answers")
    assert primary.sql("select n from repld.mine", database="repld") == [(1,)]


def slow_pair(new_lab):
    lab = new_lab()
    slow_disk.install(lab)
    lab.build(data=2, settings_=PATIENT, options=OPTIONS)
    wait_synchronous(lab["n1"])
    return lab


def dissolve_beside(lab, change):
    """`change` is queued behind the pause, so it is pending when the primary is ready to leave."""
    for name in ("n2", "w"):
        slow_disk.slow_fsync(lab[name], 1)
    register = pathlib.Path(lab["n1"].dir, "state", "register.json")
    with ThreadPoolExecutor() as threads:
        command = threads.submit(dissolve, lab["n1"], check=False)
        wait_for(lambda: "being dissolved" in register.read_text(encoding="utf-8"), 30, "the pause is proposed")
        change()
        slow_disk.restore(lab)
        return command.result()


def test_a_pending_change_of_the_register_is_awaited(new_lab):
    lab = slow_pair(new_lab)
    n1, n2 = lab.data_hosts()
    assert dissolve_beside(lab, lambda: n1.replctl("cluster", "settings", "max_lag", "32MB")).code == 0
    for host in (n1, n2):
        assert not os.path.exists(os.path.join(host.data, "repld.member"))
    n1.sql("create table written_after_dissolving ()")
    assert lab.primaries() == [n1]


def test_a_node_that_joins_meanwhile_is_not_left_behind(new_lab):
    lab = slow_pair(new_lab)
    n1, late = lab["n1"], lab.add("w2", 8, role="witness")
    lab.start_daemon(late)
    token = n1.replctl("cluster", "token").out.strip()
    assert dissolve_beside(lab, lambda: late.replctl("witness", "join", n1.peer, "--token", token)).code == 6
    wait_for(lambda: dissolve(n1, check=False).code == 0, 40, "the repeated command succeeds")
    lab.create("n1", **PATIENT)
    lab.join(late, n1)


@pytest.mark.parametrize("victim", ["n1", "n2", "w"])
def test_a_crash_at_any_step_is_finished_by_repeating_the_command(lab, victim):
    wait_synchronous(lab["n1"])
    server = lab["n1"].postmaster()
    with lab.writers([lab["n1"]], pace=0.02) as record:
        for point in crash_points.points(stride=5):
            crashed = crash_points.crashes_at(lab[victim], point, lambda: dissolve(lab["n1"], check=False))
            if crashed:
                lab.start_daemon(lab[victim])
                for host in lab.hosts.values():
                    wait_for(lambda host=host: dissolve(host, "--force", check=False).code == 0, 40,
                             f"{host.name} finishes after point {point}")
            assert_independent(lab)
            create_again(lab)
            if not crashed:
                break
        assert point > 0 and lab["n1"].postmaster() == server
        assert not record.failed(lab["n1"]) and not record.lost(lab["n1"])


@pytest.mark.parametrize("crash", [False, True])
def test_a_new_cluster_reuses_the_ballots_of_the_dissolved_one(new_lab, crash):
    """The daemons keep running. They have seen many rounds of the first ballot, or its primary's crash."""
    values = {"lease_duration": "3s", "heartbeat_interval": "400ms", "on_crash": "promote"}
    lab = new_lab().build(data=2, settings_=values, options=OPTIONS)
    n1, n2 = lab.data_hosts()
    if crash:
        n1.kill_postmaster()
        wait_for(lambda: lab.primaries() == [n2], 60, "a failover")
        lab.wait_healthy(60)
        n1.replctl("standby", "switchover", "--force", limit=120)
    assert lab.wait_healthy(60) is n1
    holds_for(15, lambda: lab.primaries() == [n1], "the rounds add up")
    dissolve(n1)
    server = n1.postmaster()
    n1.replctl("cluster", "create", "--name", "other", *(f"--set={key}={value}" for key, value in values.items()))
    for name in ("n2", "w"):
        lab.join(lab[name], n1)
    holds_for(8, lambda: n1.postmaster() == server and lab.streaming(n2, n1), "the servers are left alone")


def test_a_former_member_joins_the_next_cluster_while_it_is_polled(lab):
    """The node has no cluster state between its admission and the first heartbeat."""
    n1, n2, _ = lab.data_hosts()
    dissolve(n1)
    lab.create("n1", **PATIENT)
    lab.network.spoil(0.1, 0, 0)
    joined = threading.Event()

    def poll():
        while not joined.is_set():
            n2.replctl("cluster", "explain", check=False)
    pollers = [threading.Thread(target=poll) for _ in range(3)]
    for poller in pollers:
        poller.start()
    try:
        lab.join(n2, n1)
    finally:
        joined.set()
        for poller in pollers:
            poller.join()
    assert n2.daemon_runs()
