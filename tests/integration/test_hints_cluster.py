"""Hints about the cluster as a whole: the lease, synchronous commits, locations, slots and operations."""
import concurrent.futures
import os
import re
import signal

import pytest

import hints
from conftest import PATIENT, SETTINGS
from hints import cause, cluster_settings, follow, hint_of, logical_slot, powered_off, problems, run, server_file, wait_gone, write_wal
from lab import consumers, processes
from lab.lab import wait_for

lab_fixture, shelf_fixture = hints.lab_fixture, hints.shelf_fixture


def recommended(host):
    return (host.replctl("cluster", "explain", form="json").json["recommendation"] or {}).get("action")


@cause
def frozen(host, backend_type):
    pid = host.value("select pid from pg_stat_activity where backend_type = %s", (backend_type,))
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        processes.send(pid, signal.SIGCONT)


# ---- leases and streaming -------------------------------------------------------------------------------

def test_a_data_node_is_started_when_none_is_usable(lab):
    n1, n2, w = lab.hosts.values()
    with powered_off(n2):
        with powered_off(n1):
            wait_for(lambda: recommended(w) == "no_usable_data", 30, "explain finds no usable data")
        lab.wait_healthy(60, members=[n1, w])
        assert recommended(w) is None
    lab.wait_healthy(60)


def test_waiting_is_enough_where_explain_says_so(lab):
    """The election cannot end while the standby's WAL receiver does not stop."""
    n1, n2, w = lab.hosts.values()
    with frozen(n2, "walreceiver"):
        n1.power_off()
        wait_for(lambda: recommended(w) == "wait", 30, "explain recommends waiting")
    assert lab.wait_healthy(60, members=[n2, w]) is n2
    lab.start_daemon(n1)


def test_explain_asks_for_nothing_while_the_lease_holder_is_promoted(lab):
    n1, n2, w = lab.hosts.values()
    with frozen(n2, "startup"):
        n1.power_off()
        explained = run(w, hint_of(w, "lease", "n2", "cluster explain"), "cluster explain", "--format", "json").json
        assert explained["recommendation"] is None
    wait_gone(w, "lease", "n2")
    assert lab.wait_healthy(60, members=[n2, w]) is n2
    lab.start_daemon(n1)


def test_explain_leads_from_a_fenced_primary_to_its_broken_link(lab):
    """Only the witness reaches n1 again."""
    n2, w = lab["n2"], lab["w"]
    for other in ("n2", "w"):
        lab.network.cut_pair("n1", other)
    lab.wait_healthy(60, members=[n2, w])
    lab.network.heal("w")
    hint = hint_of(w, "lease", "n1", "cluster explain")
    step = wait_for(lambda: re.search('"replctl doctor"', run(w, hint, "cluster explain").out), 30, "explain refers to doctor")
    assert "links" in {check for check, _ in problems(w, step[0])}
    lab.network.heal()
    lab.wait_healthy(60)
    wait_gone(w, "lease", "n1")


def test_a_dry_run_tells_what_a_detached_standby_needs(lab):
    """In a pause repld leaves the standby as it is."""
    n2, w = lab["n2"], lab["w"]
    w.replctl("cluster", "pause")
    n2.sql("alter system set primary_conninfo = ''")
    n2.sql("select pg_reload_conf()")
    wait_for(lambda: not lab.streaming(n2, lab["n1"]), 20, "the WAL receiver has ended")
    run(n2, hint_of(w, "streaming", "n2", "--dry-run"), "node rejoin")
    n2.replctl("node", "rejoin", limit=120)
    lab.wait_healthy()
    wait_gone(w, "streaming", "n2")
    w.replctl("cluster", "resume")


# ---- synchronous commits --------------------------------------------------------------------------------

def test_fewer_synchronous_standbys_are_required(lab):
    w = lab["w"]
    with cluster_settings(lab, synchronous="2"):
        follow(w, hint_of(w, "synchronous", "n1", "synchronous 1"), "cluster settings")
        wait_gone(w, "synchronous", "n1")


# ---- slots ----------------------------------------------------------------------------------------------

def drop_slot(host, name):
    host.sql("select pg_drop_replication_slot(%s)", (name,))


def finish_copies(lab):
    """Before PostgreSQL 16, a standby loads the copy of a logical slot at a restart."""
    n1, w = lab["n1"], lab["w"]
    if "restart_required" in consumers.consume_until(n1, "cdc", "ready", "restart_required"):
        run(w, hint_of(w, "slots", "n1", "replctl cluster restart"), "cluster restart")
    consumers.wait_for_copies(n1, "ready")
    wait_gone(w, "slots", "n1")


def test_wal_level_is_raised_for_a_slot_copy(lab):
    n2, w = lab["n2"], lab["w"]
    with server_file(n2, "postgresql.conf", last="wal_level = replica\n"):
        n2.replctl("node", "service", "--action", "restart", limit=120)
        with logical_slot(lab):
            changed = run(n2, hint_of(w, "slots", "n1", "wal_level"), "cluster parameter")
            # 25 if the copy is staged by the end of the restart: it needs another one.
            assert run(w, changed.out + changed.err, "cluster restart", check=False).code in (0, 25)
            finish_copies(lab)


def test_a_slot_of_the_same_name_is_dropped(new_lab):
    lab = new_lab().build(data=2, settings_=SETTINGS, options=hints.OPTIONS)  # without the copies of earlier tests
    n2, w = lab["n2"], lab["w"]
    n2.sql("select pg_create_physical_replication_slot('cdc')")
    with logical_slot(lab):
        hint_of(w, "slots", "n1", "pg_drop_replication_slot()")
        drop_slot(n2, "cdc")
        finish_copies(lab)


def test_an_invalidated_slot_is_created_again(lab):
    n1, w = lab["n1"], lab["w"]
    create = "select pg_create_physical_replication_slot('backup', true)"
    n1.sql(create)

    def is_invalidated():
        write_wal(n1)
        end = n1.value("select pg_current_wal_flush_lsn()")
        wait_for(lambda: lab["n2"].value("select pg_last_wal_replay_lsn() >= %s", (end,)), 20, "the standby keeps up")
        n1.sql("checkpoint")
        return n1.value("select wal_status = 'lost' from pg_replication_slots where slot_name = 'backup'")
    with server_file(n1, "postgresql.conf", last="max_slot_wal_keep_size = 64MB\n"):
        wait_for(is_invalidated, 90, "PostgreSQL invalidates the slot")
    hint_of(w, "slots", "n1", "max_slot_wal_keep_size")
    drop_slot(n1, "backup")
    n1.sql(create)
    finish_copies(lab)
    drop_slot(n1, "backup")


@cause
def orphaned_slot(lab):
    """A switchover leaves a logical slot behind on n1."""
    with cluster_settings(lab, slot_failover="off"):
        lab["n1"].sql("select pg_create_logical_replication_slot('cdc', 'test_decoding')")
        lab["n2"].replctl("standby", "switchover", "--force", limit=120)
        lab.wait_healthy(60)
        yield hint_of(lab["w"], "slots", "n1", "pg_drop_replication_slot('cdc')")


def test_an_orphaned_slot_is_dropped(lab):
    with orphaned_slot(lab) as hint:
        lab["n1"].sql(re.search(r"SELECT .*?\)", hint)[0])
        wait_gone(lab["w"], "slots", "n1")
        hint = hint_of(lab["w"], "slots", "n2", "pg_drop_replication_slot('cdc')")  # the placeholder
        lab["n2"].sql(re.search(r"SELECT .*?\)", hint)[0])
        run(lab["w"], hint_of(lab["w"], "slots", "n2", '"replctl cluster slots'), "cluster slots --acknowledge")
        wait_gone(lab["w"], "slots", "n2")


def test_a_switchover_returns_to_an_orphaned_slot(lab):
    n1 = lab["n1"]
    with orphaned_slot(lab):
        n1.replctl("standby", "switchover", limit=120)
        run(n1, hint_of(lab["w"], "slots", "n1", "position"), "cluster slots --acknowledge")
        n1.sql("select pg_logical_slot_get_changes('cdc', null, null)")
        wait_gone(lab["w"], "slots", "n1")
        drop_slot(n1, "cdc")


def test_max_replication_slots_is_raised(new_lab):
    lab = new_lab().build(data=2, settings_=SETTINGS, options=hints.OPTIONS)  # without the copies of earlier tests
    n1, n2, w = lab.hosts.values()
    limit = int(n2.value("show max_replication_slots"))
    n2.sql("select pg_create_physical_replication_slot('own_' || n) from generate_series(1, %s) n",
           (limit - n2.value("select count(*) from pg_replication_slots"),))
    n1.sql("select pg_create_physical_replication_slot('backup', true)")
    hint = hint_of(w, "slots", "n1", "max_replication_slots")
    run(n1, hint, "cluster parameter", str(limit + 4))
    follow(w, hint, "cluster restart")
    primary = lab.wait_healthy(60)
    consumers.wait_for_copies(primary, "ready")
    wait_gone(w, "slots", primary.name)


# ---- locations ------------------------------------------------------------------------------------------

@cause
def located(lab, **locations):
    """The cluster has to survive the loss of a location."""
    before = {node["name"]: node["location"] for node in lab.show()["nodes"]}
    for name, location in locations.items():
        lab["n1"].replctl("node", "set", name, f"location={location}")
    with cluster_settings(lab, survive="location"):
        yield
    for name in locations:
        lab["n1"].replctl("node", "set", name, f"location={before[name]}")


def test_a_location_is_corrected(lab):
    w = lab["w"]
    with located(lab, n1="east", n2="west", w="east"):
        hint = hint_of(w, "survive", None, "location=NAME")
        follow(w, hint.replace("NODE", "w").replace("NAME", "third"), "node set")
        wait_gone(w, "survive", None)


@pytest.mark.parametrize(("mistake", "verb", "arguments"), [("node set n2 priority=0", "node set", "n2 priority=100"),
                                                            ("node drain n2", "node undrain", "n2")], ids=["priority_0", "drained"])
def test_another_location_gets_a_standby_that_can_be_promoted(lab, mistake, verb, arguments):
    w = lab["w"]
    with located(lab, n1="east", n2="west", w="third"):
        w.replctl(*mistake.split())
        hint = hint_of(w, "survive", None, "node undrain")
        run(w, hint.replace("NODE KEY=VALUE", "NODE").replace("NODE", arguments), verb)
        wait_gone(w, "survive", None)


def test_votes_move_to_a_third_location(new_lab):
    """Each remedy is the start of the next cause."""
    lab = new_lab()
    n1, _, _ = (lab.add(f"n{number}", number, location=location) for number, location in enumerate(("east", "east", "west"), 1))
    lab.start(SETTINGS)
    n1.replctl("cluster", "settings", "survive", "location")

    hint = hint_of(n1, "survive", None, "witness join")
    w = lab.add("w", 9, role="witness", location="third")
    lab.start_daemon(w)
    run(w, hint.replace("ADDRESS", n1.peer), "witness join", "--token", n1.replctl("cluster", "token").out.strip())
    wait_gone(n1, "survive", None)

    n1.replctl("node", "voter", "w", "off")
    follow(n1, hint_of(n1, "survive", None, "node voter").replace("NODE", "w"), "node voter")
    wait_gone(n1, "survive", None)

    n1.replctl("node", "voter", "w", "off")
    with powered_off(w):
        hint_of(n1, "daemon", "w")
        n1.replctl("node", "voter", "w", "auto")
        hint_of(n1, "survive", None, "unreachable")
    wait_gone(n1, "survive", None)


# ---- operations -----------------------------------------------------------------------------------------

@pytest.mark.parametrize("interrupted", [False, True], ids=["running", "interrupted"])
def test_a_rolling_restart_is_aborted(new_lab, interrupted):
    """The standby cannot shut down, which holds the operation up."""
    lab = new_lab().build(data=2, settings_=PATIENT)
    n1, n2, w = lab.hosts.values()
    postmaster = n1.postmaster()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with frozen(n2, "background writer"):
            pool.submit(n1.replctl, "cluster", "restart", check=False, limit=120)
            hint = hint_of(w, "daemon", "n1", "cluster abort")
            if interrupted:
                n1.stop_daemon(signal.SIGKILL)
                lab.start_daemon(n1)
                hint = hint_of(n1, "daemon", "n1", "cluster abort")
            abort = pool.submit(run, w, hint, "cluster abort")
            wait_for(lambda: abort.done() or (w.replctl("cluster", "status", form="json").json["operation"] or {}).get("abort_requested"),
                     20, "the abort arrives")
        abort.result()
    assert lab.wait_healthy(60) is n1 and n1.postmaster() == postmaster
    wait_gone(w, "daemon", "n1")
