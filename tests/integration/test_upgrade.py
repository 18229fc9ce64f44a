"""A used cluster of the previous release is upgraded node by node, and works in between."""
import pathlib
import re

import pytest

from conftest import Shelf, needs_product
from guarded import wait_writes
from lab.lab import wait_for
from released import (NEW, OLD, add_host, before_upgrade, build, check_gate, check_kept, fail_over, installed, needs_released,
                      package_script, restart_with, stored, successor, switch_over, version)

pytestmark = needs_released


@pytest.fixture(scope="module")
def shelf():
    needs_product()
    standing = Shelf(build)
    yield standing
    standing.drop()


@pytest.fixture
def lab(shelf, request):
    """Every member runs the previous release."""
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    taken = shelf.take()
    yield taken
    if any(installed(host) == NEW for host in taken.hosts.values()):
        shelf.drop()


def one_by_one(lab, release, *hosts):
    primary = lab.primary()
    with lab.writers([primary]) as record:
        for host in hosts:
            wait_writes(record, primary)
            assert release == OLD or before_upgrade(host).code == 0
            restart_with(host, release)
            assert lab.wait_healthy(60) is primary
        wait_writes(record, primary)
    assert record.refused() == [] and record.lost(primary) == []


def check_routine_work(lab):
    """Members of the previous release take no reservations, and must not be an obstacle."""
    upgraded = [host for host in lab.hosts.values() if installed(host) == NEW]
    for host in upgraded:
        host.replctl("node", "ok-to-stop", "--wait", "1min", limit=90)
        host.replctl("node", "ok-to-stop", "--release")
    for host in (successor(lab), lab.primary()):
        upgraded[0].replctl("node", "drain", host.node_name, "--dry-run", limit=90)
    upgraded[0].replctl("cluster", "parameter", "work_mem=8MB", "jit=off", "--dry-run", limit=120)
    refused = upgraded[0].replctl("cluster", "hba", "--dry-run", check=False, limit=120)
    assert refused.code == 2 and "older repld" in refused.err, refused


def check_reports(lab):
    versions = {host.name: version(host) for host in lab.hosts.values()}
    for host in lab.hosts.values():
        shown = lab.show(host)
        assert {node["name"]: node["repld_version"] for node in shown["nodes"]} == versions
        assert any(each["check"] == "repld versions" for each in shown["warnings"]) == (len(set(versions.values())) > 1)
    expected = [(lab.primary().node_name, False, False)]
    for host in lab.data_hosts():
        wait_for(lambda host=host: host.sql("select primary_name, stale, paused from repld.cluster_status", database="repld") == expected,
                 30, f"the views on {host.name}")


def test_the_package_checks_every_configuration_file(lab):
    host = lab["w"]
    passed = before_upgrade(host)
    assert (passed.code, passed.err) == (0, "")
    for name in ("other.yaml", "clusters/shop.yml"):
        file = pathlib.Path(host.dir, "etc/repld", name)
        file.parent.mkdir(exist_ok=True)
        file.write_text("node: [\n")
        # The arguments of dpkg and of rpm, for an upgrade, and for a package over an installation without one.
        for action, code in (("upgrade", 1), ("2", 1), ("install", 1), ("1", 1), ("abort-upgrade", 0)):
            done = before_upgrade(host, action)
            assert (done.code, str(file) in done.err) == (code, code == 1), done
        file.unlink()


def test_the_package_refuses_a_file_that_only_the_previous_release_reads(lab):
    host = lab["w"]
    file = pathlib.Path(host.dir, "etc/repld/tabs.yaml")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(pathlib.Path(host.config).read_text().replace("\n  ", "\n\t"))
    host.run(host.binary("replctl"), "--config", str(file), "config", "check")
    done = before_upgrade(host)
    file.unlink()
    assert done.code == 1 and str(file) in done.err, done


def test_the_package_goes_on_if_its_replctl_cannot_run(lab):
    script = pathlib.Path(lab.dir, "without-replctl")
    script.write_text(re.sub(r"(?m)^#[A-Za-z0-9+/]{100,}\n", "", pathlib.Path(package_script()).read_text()))
    done = before_upgrade(lab["w"], script=str(script))
    assert done.code == 0 and "WARNING" in done.err, done


def test_a_join_in_each_direction(lab):
    primary = lab.primary()
    for number, joiner, leader in ((4, OLD, NEW), (5, NEW, OLD)):
        one_by_one(lab, leader, primary)
        guest = add_host(lab, number, joiner)
        lab.join(guest, primary, replace=True)
        lab.wait_healthy(90)
        check_reports(lab)
        guest.replctl("node", "leave", limit=90)
        lab.hosts.pop(guest.name).close()
        lab.wait_healthy(90)


def test_a_rollback_while_it_is_under_way(lab):
    before = stored(lab)
    upgraded = lab["w"], successor(lab), lab.primary()
    one_by_one(lab, NEW, *upgraded)
    switch_over(lab)   # so that the new release has written the cluster's state, and the files of a promotion
    one_by_one(lab, OLD, *upgraded)
    check_reports(lab)
    fail_over(lab)
    check_gate(lab)
    check_kept(lab, before)


@pytest.mark.parametrize("order", ["primary_first", "primary_last"])
def test_node_by_node(lab, order):
    check_gate(lab)
    before = stored(lab)
    primary, rest = [lab.primary()], [successor(lab), lab["n3"], lab["w"]]
    first, last = (primary, rest) if order == "primary_first" else (rest, primary)
    one_by_one(lab, NEW, *first)
    check_routine_work(lab)
    # Each move changes the primary's release.
    for move in (switch_over, switch_over, fail_over, fail_over):
        move(lab)
        check_reports(lab)
    one_by_one(lab, NEW, *last)
    check_reports(lab)
    switch_over(lab)
    check_gate(lab)
    check_kept(lab, before)
