"""--node: commands for one node, typed on another. n1 is the primary."""
import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import PATIENT, needs_product
from lab.lab import Lab, wait_for
from lab.manual import example
from test_parameters import configure


@pytest.fixture(scope="module", name="lab")
def cluster():
    needs_product()
    with Lab("remote") as lab:
        lab.build(data=2, witness=True, settings_=PATIENT)
        yield lab


def run(host, words, *more, form=None):
    return host.replctl(*words.split(), *more, check=False, form=form, limit=180)


def started(host):
    return host.value("select pg_postmaster_start_time()")


def requests(lab):
    return lab["n1"].replctl("cluster", "event", "--all", "--event", "remote_command", "--wide").out


def test_every_member_reads_every_other(lab):
    for caller in ("n1", "n2", "w"):
        for node in ("n1", "n2", "w"):
            assert run(lab[caller], f"node status --node {node}", form="json").json["name"] == node
            assert run(lab[caller], f"node check --node {node}", form="json").json["node"] == node
    assert run(lab["w"], "node status --node 2", form="json").json["name"] == "n2"
    assert run(lab["w"], "node check --node n2 --role --nagios").out == run(lab["n2"], "node check --role --nagios").out
    assert "remote_command" not in requests(lab)


def test_a_wrong_name_selects_no_node(lab):
    before = started(lab["n2"])
    for name in ("n9", ""):
        assert run(lab["n2"], "node service --action restart --node", name).code == 1
    assert started(lab["n2"]) == before


def test_a_restart_reports_its_progress_and_who_asked(lab):
    before = started(lab["n1"]), started(lab["n2"])
    assert run(lab["n1"], "node service --action restart --node n2 --dry-run", form="json").json["node"] == "n2"
    assert started(lab["n2"]) == before[1]
    done = run(lab["n1"], example("maintenance.md#run-a-command-on-another-node").removeprefix("replctl"))
    assert done.code == 0 and "stop" in done.err and '"n2"' in done.out and "this node" not in done.out, done
    assert started(lab["n1"]) == before[0] and started(lab["n2"]) != before[1]
    wait_for(lambda: '@n1 requested "node service --action restart"' in requests(lab), 30, "the event")
    lab.wait_healthy()


def test_a_refusal_comes_back_and_names_the_node(lab):
    for caller, node in (("n2", "n1"), ("n1", "n2")):
        refused = run(lab[caller], f"node service --action stop --node {node}", form="json")
        assert refused.code == run(lab[node], "node service --action stop").code == 2
        assert f'"{node}"' in refused.json["error"]["message"], refused
    assert '"replctl node drain" on "n2"' in refused.json["error"]["hint"]
    assert run(lab["n1"], "node service --action reload --node w").code == 2


def test_rejoin_starts_a_stopped_standby(lab):
    lab["n1"].replctl("cluster", "pause")
    try:
        assert run(lab["n1"], "node service --action stop --node n2").code == 0 and not lab["n2"].postmaster()
        done = run(lab["n1"], "node rejoin --node n2", form="json")
        assert done.code == 0 and done.json["node"] == "n2" and lab.streaming(lab["n2"], lab["n1"]), done
    finally:
        lab["n1"].replctl("cluster", "resume")
    lab.wait_healthy()


def test_a_clone_replaces_the_other_nodes_data(lab):
    before = [os.stat(os.path.join(host.data, "PG_VERSION")).st_ino for host in (lab["n1"], lab["n2"])]
    assert run(lab["n1"], "standby clone --node n2").code == 1, "it needs confirmation"
    done = run(lab["n1"], "standby clone --node n2 --yes --max-rate 8MB")
    assert done.code == 0 and "clone" in done.err, done
    after = [os.stat(os.path.join(host.data, "PG_VERSION")).st_ino for host in (lab["n1"], lab["n2"])]
    assert after[0] == before[0] and after[1] != before[1]
    lab.wait_healthy()


def test_a_request_carries_no_command_and_no_path(lab):
    marker = os.path.join(lab["n2"].dir, "marker")
    for option, value in (("--command", f"touch {marker} %d"), ("--tablespace-mapping", f"/old={marker}")):
        refused = run(lab["n1"], "standby clone --node n2 --yes", option, value)
        assert refused.code == 2 and option in refused.err, refused
    assert not os.path.exists(marker)


def test_sync_changes_the_other_node(lab):
    lab["n1"].sql("alter system set work_mem = '24MB'")
    lab["n1"].sql("select pg_reload_conf()")
    done = run(lab["n1"], "node sync --node n2", form="json")
    assert done.code == 0 and lab["n2"].value("show work_mem") == "24MB", done
    wait_for(lambda: "@n1 copied" in lab["n1"].replctl("cluster", "event", "--event", "node_synced").out, 30, "the event")


@pytest.mark.parametrize("words", ["node service --action restart", "node service --list-actions", "node rejoin", "standby clone --yes",
                                   "node sync --dry-run"])
def test_a_witness_may_only_read(lab, words):
    before = started(lab["n2"])
    refused = run(lab["w"], f"{words} --node n2")
    assert refused.code == 2 and "witness" in refused.err and started(lab["n2"]) == before, refused


def test_a_node_that_is_lost_during_a_command_or_before_it_is_named(lab):
    n2 = lab["n2"]
    marker = os.path.join(n2.dir, "cloning")
    configure([n2], f'clone_command: "touch {marker}; sleep 20; test -d %d; false"')
    n2.stop_daemon()
    lab.start_daemon(n2)
    lab.wait_healthy()
    with ThreadPoolExecutor() as pool:
        clone = pool.submit(run, lab["n1"], "standby clone --node n2 --yes")
        wait_for(lambda: os.path.exists(marker) or clone.done(), 60, "n2 runs its own clone command")
        n2.stop_daemon(signal.SIGKILL)
    try:
        assert clone.result().code == 3 and '"n2"' in clone.result().err, clone.result()
        away = run(lab["w"], "node status --node n2")
        assert away.code == 3 and '"n2"' in away.err, away
        assert run(lab["n1"], "node check --node n2 --nagios").code == 3
    finally:
        lab.start_daemon(n2)
    lab.wait_healthy()
