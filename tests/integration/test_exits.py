"""Clusters without a primary: the command that `cluster explain` recommends leads out, and stale data never wins."""
import os
import re
import shutil

import pytest

from conftest import ASYNCHRONOUS, LEASE, MODES, SETTINGS
from lab import sandbox
from lab.lab import holds_for, wait_for
from lab.pki import Site


def recommendation(host, action):
    def found():
        advised = host.replctl("cluster", "explain", form="json").json["recommendation"]
        return advised if advised and advised["action"] == action else None
    return wait_for(found, 30, f"{host.name} recommends {action}")


def follow(lab, advised, *more):
    return lab[advised["node"]].replctl(*advised["command"].split()[1:], *more, limit=90)


def timeline(host):
    return host.value("select substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)")


def orders(host):
    return [row[0] for row in host.sql("select note from orders order by note")]


def standby_orders(host):
    return host.value("select pg_is_in_recovery()") and orders(host)


def written(host):
    """The primary's position in the host's state file."""
    with open(os.path.join(host.dir, "state", "register.json"), encoding="utf-8") as file:
        found = re.search(r'"written":.*?"end":\[\d+,(\d+)\]', file.read())
    return int(found[1]) if found else 0


def order(host, note):
    host.sql("insert into orders values (%s)", (note,), deadline=30)


def test_two_hosts_without_a_witness(new_lab):
    """The only vote follows the primary. After a forced quorum the lost host elects itself, then yields."""
    lab = new_lab().build(data=2, witness=False, settings_=SETTINGS)
    n1, n2 = lab["n1"], lab["n2"]
    n1.sql("create table orders (note text)")
    n2.replctl("standby", "switchover", limit=90)
    assert [node["name"] for node in lab.show(n2)["nodes"] if node["voter"]] == ["n2"]
    assert lab.wait_healthy() is n2

    n2.power_off()
    follow(lab, recommendation(n1, "force_quorum"), "--yes")
    order(n1, "new era")
    lab.network.cut("n2", "drop")
    lab.start_daemon(n2, limit=30)
    wait_for(lambda: lab.primaries([n2]), 40, "n2 elects itself")
    order(n2, "old era")
    assert timeline(n1) != timeline(n2)
    postmaster = n1.postmaster()
    lab.network.heal()
    advised = recommendation(n2, "join")
    wait_for(lambda: standby_orders(n2), 40, "n2 is a standby")
    assert orders(n2) == ["old era"] and n1.postmaster() == postmaster
    assert n2.replctl("cluster", "force-quorum", "--yes", check=False).code == 2
    follow(lab, advised)
    assert lab.wait_healthy(60) is n1
    wait_for(lambda: orders(n2) == ["new era"], 20, "n2 has the data of the new era")


def test_a_lost_host_yields_with_certificates_and_after_its_id_is_reused(new_lab):
    site = Site(os.path.join(sandbox.directory(), "site"))
    lab = new_lab().build(data=2, witness=False, settings_=SETTINGS, options={"site": site})
    n1, n2 = lab["n1"], lab["n2"]
    n1.power_off()
    follow(lab, recommendation(n2, "force_quorum"), "--yes")
    backup = os.path.join(n1.dir, "state-before")
    shutil.copytree(os.path.join(n1.dir, "state"), backup)

    def returns_and_yields():
        lab.start_daemon(n1, limit=30)
        wait_for(lambda: "a quorum was forced without" in n1.replctl("cluster", "show", check=False).out, 40,
                 "n1 learns of the new era")
        wait_for(lambda: n1.value("select pg_is_in_recovery()"), 40, "n1 is a standby")
        assert lab.primaries() == [n2]
    returns_and_yields()

    n1.power_off()
    shutil.copy(os.path.join(backup, "register.json"), os.path.join(n1.dir, "state", "register.json"))
    successor = lab.add("n3", 3, site=site, id=1)
    lab.start_daemon(successor)
    lab.join(successor, n2)
    returns_and_yields()
    site.close()


def test_both_sides_are_forced(new_lab):
    lab = new_lab().build(data=2, witness=True, settings_=SETTINGS)
    n1, n2 = lab["n1"], lab["n2"]
    n1.sql("create table orders (note text)")
    wait_for(lambda: n2.value("select to_regclass('orders')"), 20, "the table is replicated")
    lab["w"].power_off()
    lab.network.cut_pair("n1", "n2")
    for host in (n1, n2):
        follow(lab, recommendation(host, "force_quorum"), "--yes")
        order(host, host.name)
    lab.network.heal()
    wait_for(lambda: lab.primaries([n1, n2]) == [], 40, "both sides stop")
    advised = recommendation(n2, "force_quorum")
    assert n1.replctl("cluster", "show", check=False).code == 25
    wait_for(lambda: standby_orders(n1) == ["n1"], 30, "n1 keeps its data")
    follow(lab, advised, "--yes")
    follow(lab, recommendation(n1, "join"))
    assert lab.wait_healthy(60, members=[n1, n2]) is n2
    wait_for(lambda: orders(n1) == ["n2"], 20, "n1 has the chosen data")


@pytest.mark.parametrize("synchronous, action", [(1, "accept_data_loss"), (0, "promote")], ids=["sync", "async"])
def test_a_paused_primary_is_lost_with_manual_failover(new_lab, synchronous, action):
    """A paused synchronous primary may have continued alone."""
    lab = new_lab().build(data=2, witness=True, settings_={**SETTINGS, "failover": "manual", "synchronous": synchronous})
    lab["n1"].replctl("cluster", "pause")
    lab["n1"].power_off()
    follow(lab, recommendation(lab["w"], "resume_force"), "--yes")
    follow(lab, recommendation(lab["w"], action), *["--yes"] * synchronous)
    assert lab.primaries([lab["n2"]]) == [lab["n2"]]


def test_a_standby_that_lacks_commits(new_lab):
    """In asynchronous mode it waits for the primary after a power cut. In synchronous mode it needs --accept-data-loss."""
    lab = new_lab().build(data=2, witness=True, settings_=ASYNCHRONOUS)
    n1, n2, witness = lab["n1"], lab["n2"], lab["w"]
    n2.power_off()
    n1.sql("create table orders as select 'kept'::text as note from generate_series(1, 20000)")
    end = n1.value("select (pg_current_wal_lsn() - '0/0')::bigint")
    wait_for(lambda: written(witness) >= end, 40, "the witness has recorded the primary's position")
    lab.each(lambda host: host.power_off(), [n1, witness])
    lab.each(lambda host: lab.start_daemon(host, limit=30), [n2, witness])
    wait_for(lambda: "primary_wait" in n2.replctl("cluster", "explain").out, 40, "n2 waits")
    assert recommendation(witness, "promote")["known_loss_bytes"] > 0
    holds_for(2 * LEASE, lambda: not lab.primaries([n2]), "n2 is not elected")
    lab.start_daemon(n1, limit=30)
    primary = lab.wait_healthy(60)
    assert len(orders(primary)) == 20000

    standby = n2 if primary is n1 else n1
    for key, value in (("degrade_delay", "1s"), ("synchronous", "1")):
        primary.replctl("cluster", "settings", key, value)
    wait_for(lambda: standby.name in primary.value("show synchronous_standby_names"), 20, "synchronous mode")
    lab.wait_healthy()
    standby.power_off()
    order(primary, "lost")
    primary.power_off()
    lab.start_daemon(standby, limit=30)
    advised = recommendation(witness, "accept_data_loss")
    assert advised["node"] == standby.name and advised["may_have_more"] == [primary.name]
    wait_for(lambda: "--accept-data-loss" in standby.replctl("standby", "promote", "--force", "--wait", "1s",
                                                             check=False).err, 20, "the refusal names the option")
    unconfirmed = standby.replctl("standby", "promote", "--accept-data-loss", check=False)
    assert unconfirmed.code == 1 and "--yes" in unconfirmed.err and lab.primaries([standby]) == []
    witness.stop_daemon()
    recommendation(standby, "force_quorum")
    no_majority = standby.replctl("standby", "promote", "--accept-data-loss", "--yes", check=False)
    assert no_majority.code == 2 and "majority" in no_majority.err, no_majority
    lab.start_daemon(witness)
    done = follow(lab, recommendation(standby, "accept_data_loss"), "--yes")
    assert f'only on "{primary.name}"' in done.out + done.err
    order(standby, "new")
    lab.start_daemon(primary, limit=30)
    assert lab.wait_healthy(90) is standby
    assert set(orders(standby)) == {"kept", "new"}


def test_accepting_data_loss_does_not_wait_for_wal_that_cannot_be_fetched(new_lab):
    """n3 is ahead and its daemon answers, but a firewall blocks its PostgreSQL port."""
    lab = new_lab().build(data=3, witness=False, settings_={**SETTINGS, "failover": "manual"})
    n1, n2, n3 = lab.data_hosts()
    for other in (n1, n3):
        lab.network.cut_port(other.name, n2.name, other.port)
    n1.sql("create table orders (note text)")
    wait_for(lambda: standby_orders(n3) == [], 20, "only n3 has the table")
    n1.power_off()
    recommendation(n3, "promote")
    n2.replctl("standby", "promote", "--accept-data-loss", "--yes", limit=90)
    assert lab.primaries([n2, n3]) == [n2]


@pytest.mark.parametrize("synchronous", MODES.values(), ids=MODES)
def test_a_promotion_does_not_discard_the_commits_of_a_server_that_is_down(new_lab, synchronous):
    values = {"failover": "manual", "file_edits": "off", "synchronous": synchronous}   # n2 cannot copy them
    lab = new_lab().build(data=3, witness=False, settings_={**SETTINGS, **values})
    n1, n2, n3 = lab.data_hosts()
    lab.network.cut_port(n1.name, n2.name, n1.port)
    n1.sql("create table orders as select 'kept'::text as note")
    wait_for(lambda: standby_orders(n3) == ["kept"], 20, "only n3 has the table")
    n1.power_off()
    assert recommendation(n2, "promote")["node"] == n3.name
    os.chmod(n3.data, 0o777)
    n3.kill_postmaster()
    advised = recommendation(n2, "wait")
    assert advised["command"] is None and n3.name in advised["may_have_more"] and advised["known_loss_bytes"] > 0
    assert advised["stranded"] == [n3.name]
    for options in ([], ["--force"]):
        refused = n2.replctl("standby", "promote", *options, "--wait", "15s", check=False)
        assert refused.code == 2 and '"n3" holds' in refused.err and "--accept-data-loss" in refused.err, refused
    os.chmod(n3.data, 0o700)
    wait_for(lambda: standby_orders(n3), 60, "n3 is back")
    recommendation(n2, "promote")
    n2.replctl("standby", "promote", limit=90)
    assert orders(n2) == ["kept"]
