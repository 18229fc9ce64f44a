"""`cluster force-quorum`: a majority is lost for good, and a person says so."""
import os
import shutil
import time

import pytest

from conftest import LEASE, SETTINGS, needs_product
from lab import sandbox
from lab.lab import holds_for, wait_for, writes_continue
from paired import join, roles


@pytest.fixture
def pair(new_lab):
    needs_product()
    return new_lab().build(data=2, witness=True, settings_=SETTINGS)


def force(host, *more, check=False):
    return host.replctl("cluster", "force-quorum", "--lost", "n1", "--lost", "w", *more, check=check, limit=90)


def test_last_node_leads_when_a_person_says_so(pair):
    """Fault W1: the witness is down, then the primary dies."""
    primary, left, witness = pair["n1"], pair["n2"], pair["w"]
    refused = force(left, "--yes")
    assert refused.code == 2 and "is reachable" in refused.err, refused
    with pair.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 50, 20, "writes")
        witness.power_off()
        refused = left.replctl("cluster", "force-quorum", "--lost", "w", "--yes", check=False)
        assert refused.code == 2, refused
        primary.power_off()
        holds_for(4 * LEASE, lambda: not pair.primaries([left]), "no node is elected")
        told = left.replctl("cluster", "explain").out
        assert "force-quorum --lost n1 --lost w" in told.replace("--lost w --lost n1", "--lost n1 --lost w"), told
        would = force(left, "--dry-run", check=True)
        assert "never come back" in would.err + would.out and pair.primaries([left]) == []
        refused = force(left)
        assert refused.code == 1 and "--yes" in refused.err, refused
        begin = time.monotonic_ns()
        force(left, "--yes", check=True)
        wait_for(lambda: record.first(left.name, after=begin), 20, "writes on the node that is left")
    assert pair.wait_healthy(30, members=[left]) is left
    assert {node["name"] for node in pair.show(left)["nodes"]} == {"n2"}
    summary = wait_for(lambda: left.replctl("cluster", "explain", form="json", check=False).json["last_failover"], 10, "the summary")
    assert (summary["failed"], summary["promoted"]) == ("n1", "n2")
    # The lost primary comes back as it was: it leads nothing and accepts nothing.
    with pair.writers([left, primary]) as record:
        pair.start_daemon(primary, limit=30)
        writes_continue(record, 3 * LEASE)
        assert record.acknowledged(primary.name) == []
    assert pair.primaries() == [left]
    primary.stop_daemon()
    primary.stop_server(check=False)
    primary.wipe_data()
    state = os.path.join(primary.dir, "state")
    shutil.rmtree(state)
    os.mkdir(state, 0o700)
    sandbox.give(state)
    pair.start_daemon(primary)
    pair.join(primary, left)
    assert pair.wait_healthy(60, members=[primary, left]) is left


def test_a_standby_that_is_never_elected_leads_when_a_person_insists(new_lab):
    """Priority 0, on another site. The first site is gone, but for the witness."""
    lab = new_lab()
    lab.add("n1", 1)
    lab.add("n2", 2, priority=0)
    lab.add("w", 9, role="witness")
    lab.start(SETTINGS)
    primary, left = lab["n1"], lab["n2"]
    primary.power_off()
    wait_for(lambda: lab.show(left)["leader"] is None, 20, "the lease is over")
    refused = left.replctl("standby", "promote", check=False, limit=30)
    assert refused.code == 2 and "priority is 0" in refused.err and "promote --force" in refused.err, refused
    left.replctl("standby", "promote", "--force", limit=90)
    assert lab.wait_healthy(30, members=[left, lab["w"]]) is left
    # It is the only one that can be the primary, so it is that again after a crash.
    left.kill_postmaster()
    wait_for(lambda: lab.primaries([left]) == [left], 40, "it leads again")


def test_a_host_that_was_declared_lost_needs_to_join(duo, duo_shelf):
    lost, left = roles(duo)
    duo["w"].power_off()
    lost.power_off()
    force = ("cluster", "force-quorum", "--lost", lost.name, "--lost", "w", "--yes")
    wait_for(lambda: left.replctl(*force, check=False).code == 0, 60, "a quorum is forced")
    duo.wait_healthy(members=[left])
    duo.start_daemon(lost, limit=30)
    wait_for(lambda: "primary" in (checks := {each["check"] for each in duo.show(lost)["warnings"]}) and "daemon" not in checks,
             30, "the new primary is not reported as unreachable")
    joined = join(lost, left, "--if-needed", form="json")
    assert joined.code == 0 and joined.json["changed"], joined
    assert duo.wait_healthy(60, members=[lost, left]) is left
    duo_shelf.drop()
