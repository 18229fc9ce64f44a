"""Alerts of config/prometheus, fired by the real Prometheus over a real cluster, and silent in everyday work."""
import contextlib
import itertools
import json
import os
import signal
import time

import pytest

from lab import loss, prometheus, settings
from lab.lab import REPOSITORY, wait_for
from lab.pki import Site
from lab.sql import Connection, TimedOut

MINUTE = 60 / prometheus.FASTER


@pytest.fixture
def watched(trio):
    """The cluster, and Prometheus that watches it."""
    if prometheus.program() is None:
        pytest.skip("prometheus is not installed")
    watcher = prometheus.Prometheus(trio)
    try:
        yield trio, watcher
    finally:
        watcher.close()


def others(lab, host):
    return [each for each in lab.data_hosts() if each is not host]


def wait_firing(watcher, names, limit):
    """All of them fire at once."""
    wait_for(lambda: names <= watcher.firing(), limit, f"{sorted(names)} fire")


def wait_silent(watcher, names, limit):
    wait_for(lambda: not names & watcher.firing(), limit, f"{sorted(names)} end")


def wait_series(watcher, query, names, expected, limit):
    """The result has exactly these values of the named labels. Rules are evaluated, and nodes scraped, one by one."""
    def matches():
        seen = {tuple(labels[name] for name in names) for labels, _ in watcher.ask(query)}
        if seen != expected:
            raise ValueError(seen)
        return True
    wait_for(matches, limit, f"{query} has {sorted(expected)}")


def test_a_switchover_is_silent(watched):
    """With the daily work around it: writers, a checkpoint, a restart of a daemon."""
    lab, watcher = watched
    begin = time.monotonic()
    with lab.writers():
        for _ in range(2):
            old = lab.primary()
            new = others(lab, old)[0]
            old.replctl("standby", "switchover", "--to", new.node_name)
            assert lab.wait_healthy(60) is new
            time.sleep(8 * MINUTE)
        lab["w"].stop_daemon()
        lab.start_daemon(lab["w"])
        time.sleep(6 * MINUTE)
    assert watcher.fired(time.monotonic() - begin) == set()
    assert watcher.ask("sum(repld_primary)") == [({}, 1.0)]


def test_kept_wal_old_reads_and_few_standbys(watched):
    """Several faults side by side, each with its alert; all end when they are mended."""
    lab, watcher = watched
    primary = lab.primary()
    standby, away = others(lab, primary)
    expected = {"RepldSlotGrows", "RepldReplayPaused", "RepldFewSynchronous", "RepldNeedsAPerson", "RepldMemberAway",
                "RepldNoFailover voters"}
    primary.sql("select pg_create_physical_replication_slot('mine', true)")
    lab.set_synchronous(2)
    wait_for(lambda: [value for _, value in watcher.ask("repld_synchronous_standbys")] == [2], 60, "two may confirm")
    lab.network.cut(away.name)
    standby.replctl("standby", "replay", "pause")
    settings.write_file(lab["w"].config, settings.repld_text(lab["w"]) + "htp: {}\n")
    lab["w"].daemon.send_signal(signal.SIGHUP)
    write_segments(primary, 3)
    wait_firing(watcher, expected, 60 * MINUTE)
    assert "RepldNoPrimary" not in watcher.fired(60 * MINUTE)

    settings.write_repld(lab["w"])
    lab["w"].daemon.send_signal(signal.SIGHUP)
    standby.replctl("standby", "replay", "resume")
    lab.network.heal()
    lab.wait_healthy(90)

    # The slot's consumer stays away for good.
    primary.sql("alter system set max_slot_wal_keep_size = '16MB'")
    primary.sql("select pg_reload_conf()")
    write_segments(primary, 3)
    primary.sql("checkpoint", deadline=60)
    wait_firing(watcher, {"RepldSlotLost"}, 20 * MINUTE)
    primary.sql("alter system reset max_slot_wal_keep_size")
    primary.sql("select pg_reload_conf()")
    primary.sql("select pg_drop_replication_slot('mine')")
    wait_silent(watcher, expected | {"RepldSlotLost"}, 60 * MINUTE)


def write_segments(primary, count):
    primary.sql("create table if not exists scribbled (n int)", deadline=60)
    for _ in range(count):
        primary.sql("insert into scribbled values (1)", deadline=60)   # it may wait for standbys until degrade_delay
        primary.sql("select pg_switch_wal()")


def test_a_certificate_ends(watched):
    """Of the witness, which has one beside the cluster key."""
    lab, watcher = watched
    witness, site = lab["w"], Site(os.path.join(lab.dir, "site"))
    assert watcher.ask("repld_certificate_end_timestamp_seconds") == []

    def use(wanted):
        witness.options["site"] = wanted
        settings.write_repld(witness)
        witness.stop_daemon()
        lab.start_daemon(witness)

    site.equip(witness, begins=-86400 * 60, ends=86400)
    use(site)
    wait_series(watcher, 'ALERTS{alertname="RepldCertificateEnds",alertstate="firing"}', ("node", "severity"),
                {(witness.node_name, "warning"), (witness.node_name, "critical")}, 20 * MINUTE)
    site.equip(witness)
    witness.daemon.send_signal(signal.SIGHUP)
    wait_silent(watcher, {"RepldCertificateEnds"}, 20 * MINUTE)
    use(None)


def test_archive_backlog(watched):
    lab, watcher = watched
    primary = lab.primary()
    for key, value in (("archive_mode", "on"), ("archive_command", "false")):
        primary.sql(f"alter system set {key} = '{value}'")
    primary.sql("select pg_reload_conf()")
    wait_for(lambda: ({"node": primary.node_name}, 1.0) in
             [({"node": labels["node"]}, value) for labels, value in watcher.ask("repld_pending_restart")],
             40, "archive_mode waits for a restart")
    primary.replctl("cluster", "pause")
    primary.replctl("node", "service", "--action", "restart")
    primary.replctl("cluster", "resume")
    lab.wait_healthy(60)
    write_segments(primary, 2)
    wait_firing(watcher, {"RepldArchiveBacklog"}, 60 * MINUTE)
    primary.sql("alter system set archive_command = 'true'")
    primary.sql("select pg_reload_conf()")
    wait_silent(watcher, {"RepldArchiveBacklog"}, 60 * MINUTE)


def test_no_failover_and_lost_transactions(watched):
    """No standby gets WAL any more; then the primary's host is lost with its unsent WAL."""
    lab, watcher = watched
    lab.set_synchronous(0)
    old = lab.primary()
    for standby in others(lab, old):
        lab.network.cut_port(old.name, standby.name, 5432)
    old.sql("create table if not exists unsent (n int)")
    old.sql("insert into unsent select generate_series(1, 20000)")
    wait_firing(watcher, {"RepldNoFailover standbys"}, 40 * MINUTE)
    wait_series(watcher, "repld_candidate == 0", ("reason",), {("not_streaming",)}, 20 * MINUTE)
    assert "RepldDataLost" not in watcher.fired(60 * MINUTE)
    lab.network.cut(old.name, "drop")
    new = wait_for(lambda: lab.primaries(others(lab, old)), 60, "another one leads")[0]
    wait_firing(watcher, {"RepldDataLost"}, 20 * MINUTE)
    ((labels, lost),) = watcher.ask("repld_member_lost_bytes")
    assert (labels["node"], labels["member"]) == (new.node_name, old.node_name) and lost > 500_000, (labels, lost)
    lab.network.heal()
    lab.wait_healthy(90)
    # It has counted them.
    wait_for(lambda: [labels["node"] for labels, value in watcher.ask("repld_given_up_transactions") if value > 0]
             == [old.node_name], 20, "the old primary tells of its loss")
    wait_series(watcher, "repld_member_lost_bytes", ("node",), set(), 20 * MINUTE)
    wait_firing(watcher, {"RepldDataLost"}, 20 * MINUTE)
    new.replctl("cluster", "lost", "--acknowledge")
    wait_silent(watcher, {"RepldNoFailover standbys", "RepldDataLost"}, 40 * MINUTE)


def test_a_primary_that_cannot_commit_is_critical(watched):
    lab, watcher = watched
    primary = lab.primary()
    primary.sql("alter system set default_transaction_read_only = on")
    primary.sql("select pg_reload_conf()")
    wait_series(watcher, 'ALERTS{alertname="RepldCannotCommit",alertstate="firing"}', ("node", "severity"),
                {(primary.node_name, "critical")}, 20 * MINUTE)
    primary.sql("alter system reset default_transaction_read_only")
    primary.sql("select pg_reload_conf()")
    wait_silent(watcher, {"RepldCannotCommit"}, 20 * MINUTE)


def failover_panel(watcher):
    """The text that the dashboard shows."""
    with open(os.path.join(REPOSITORY, "config", "grafana", "repld.json"), encoding="utf-8") as file:
        (panel,) = [each for each in json.load(file)["panels"] if each["title"] == "Automatic failover"]
    cluster = watcher.ask("last_over_time(repld_primary[1h])")[0][0]["cluster"]
    ((_, value),) = watcher.ask(panel["targets"][0]["expr"].replace("$cluster", cluster))
    return panel["fieldConfig"]["defaults"]["mappings"][0]["options"][f"{value:.0f}"]["text"]


def test_the_failover_panel(watched):
    lab, watcher = watched
    primary = lab.primary()
    standbys = [host.node_name for host in others(lab, primary)]
    for commands, text in ((["cluster pause"], "paused"), (["cluster resume"], "ready"), (["cluster settings failover manual"], "no"),
                           (["cluster settings failover automatic"], "ready"), ([f"node set {name} priority=0" for name in standbys], "no"),
                           ([f"node set {name} priority=100" for name in standbys], "ready")):
        for command in commands:
            primary.replctl(*command.split())
        wait_for(lambda text=text: failover_panel(watcher) == text, 30, f"{text} after {commands}")


def test_too_many_failovers(watched):
    lab, watcher = watched
    old = lab.primary()
    old.replctl("cluster", "settings", "failover_limit", "1/10min")
    old.replctl("cluster", "resume", "--acknowledge")   # those of earlier tests
    lab.network.cut(old.name, "drop")
    wait_for(lambda: lab.primaries(others(lab, old)), 60, "another one leads")
    wait_firing(watcher, {"RepldNoFailover failover_limit"}, 20 * MINUTE)
    lab.network.heal()
    new = lab.wait_healthy(90)
    # The old primary counts what it has missed when it hears of it.
    new.replctl("cluster", "resume", "--acknowledge")
    new.replctl("cluster", "settings", "failover_limit", "off")
    wait_silent(watcher, {"RepldNoFailover failover_limit"}, 20 * MINUTE)


def test_no_primary(watched):
    """Each node answers and hears of no other. Then none answers. The last on this cluster: the cut may cost transactions, which
    is told for a day."""
    lab, watcher = watched
    for one, other in itertools.combinations(lab.hosts, 2):
        lab.network.cut_pair(one, other)
    wait_firing(watcher, {"RepldNoPrimary"}, 20 * MINUTE)
    wait_for(lambda: [value for _, value in watcher.ask("repld_primary")] == [0.0] * len(lab.hosts), 10 * MINUTE,
             "every node answers, and none is the primary")
    assert failover_panel(watcher) == "no primary"
    for name in lab.hosts:
        lab.network.cut(name)
    wait_for(lambda: not watcher.ask("repld_primary"), 10 * MINUTE, "no node answers")
    # An alert without a reason ends within a second.
    time.sleep(2 * MINUTE)
    silent = 'ALERTS{alertname="RepldNoPrimary",alertstate="firing"} unless on (cluster) repld_primary'
    assert [labels["severity"] for labels, _ in watcher.ask(silent)] == ["critical"]
    lab.network.heal()
    lab.wait_healthy(90)
    wait_silent(watcher, {"RepldNoPrimary"}, 20 * MINUTE)


def test_the_setting_of_a_role_does_not_hide_the_servers_weak_commits(new_lab):
    lab = new_lab().build(data=2)
    primary = lab["n1"]

    def forecast():
        return lab["n2"].replctl("cluster", "whatif", "--lose", "n1", form="json", check=False).json["rows"][0]["data_loss"]
    wait_for(lambda: forecast() == "none", 40, "no loss is predicted")
    primary.sql("alter role postgres set synchronous_commit = on")
    lab.wait_replicated(primary)
    for host in lab.data_hosts():
        host.sql("alter system set synchronous_commit = remote_write")
        host.sql("select pg_reload_conf()")
    wait_for(lambda: forecast() == "possible", 60, "the forecast knows the server's setting")


def test_a_pglogical_subscriber_is_not_promised_a_failover_without_loss(new_lab):
    lab = new_lab().build(data=2)

    def forecast():
        return lab["n2"].replctl("cluster", "whatif", "--lose", "n1", form="json", check=False).json["rows"][0]["data_loss"]
    wait_for(lambda: forecast() == "none", 40, "no loss is predicted")
    lab["n1"].sql("select pg_replication_origin_create('pgl_shop_provider_orders')")   # as pglogical.create_subscription() names it
    wait_for(lambda: forecast() == "possible", 60, "the forecast knows the subscription")


@pytest.mark.parametrize("setting", [None, "alter role postgres set synchronous_commit = local",
                                     "alter database postgres set synchronous_commit = off",
                                     "alter system set synchronous_commit = remote_write"])
def test_a_discarded_tail_in_synchronous_mode(new_lab, setting):
    """It is information, unless a commit in it may have been acknowledged."""
    if prometheus.program() is None:
        pytest.skip("prometheus is not installed")
    lab = new_lab().build(data=2, settings_={**loss.SETTINGS, "synchronous": "1", "degrade_delay": "10s"})
    old = lab["n1"]
    old.sql("create table orders (n int)", deadline=30)
    if setting:
        old.sql(setting)
        old.sql("select pg_reload_conf()")
    wait_for(lambda: old.sql("select 1 from pg_stat_replication where sync_state <> 'async'") and
             lab["n2"].replctl("cluster", "whatif", "--lose", "n1", form="json", check=False).json["rows"][0]["data_loss"]
             == ("possible" if setting else "none"), 40, "the forecast knows the setting")
    watcher = prometheus.Prometheus(lab)
    try:
        failure = loss.Loss(lab, keep_mode=True)
        client = Connection(old.local_dsn)
        with contextlib.suppress(TimedOut):
            client.execute("insert into orders select generate_series(1, 2000)", deadline=1)
        failure.fail_over()
        failure.new.sql("insert into orders values (0)", deadline=60)   # commits no longer wait for a standby
        if setting:
            wait_firing(watcher, {"RepldDataLost"}, 20 * MINUTE)
        failure.rejoin()
        wait_series(watcher, 'ALERTS{alertname=~"RepldDataLost|RepldTailDiscarded",alertstate="firing",severity!="critical",amount=""}', ("alertname",),
                    {("RepldDataLost" if setting else "RepldTailDiscarded",)}, 20 * MINUTE)
        assert ("RepldDataLost" in watcher.fired(600)) == bool(setting)
    finally:
        watcher.close()


def test_a_standby_knows_of_roles_whose_commits_do_not_wait_for_it(new_lab):
    """The primary's daemon is gone before it can report the setting."""
    lab = new_lab().build(data=2, settings_={**loss.SETTINGS, "synchronous": "1", "lease_duration": "30s", "degrade_delay": "1min"})
    old, new = lab.data_hosts()
    wait_for(lambda: old.sql("select 1 from pg_stat_replication where sync_state <> 'async'"), 40, "the standby confirms")
    old.daemon.send_signal(signal.SIGSTOP)
    old.sql("create role hasty; alter role hasty set synchronous_commit = off")
    wait_for(lambda: new.sql("select 1 from pg_roles where rolname = 'hasty'"), 10, "the standby has the role")
    old.power_off()
    wait_for(lambda: lab.primaries([new]), 90, "a failover")
    summary = wait_for(lambda: new.replctl("cluster", "explain", form="json", check=False).json.get("last_failover"), 30, "the summary")
    assert summary["loss"] != "none" and not summary.get("synchronous")
