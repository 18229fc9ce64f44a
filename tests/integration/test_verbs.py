"""Commands that look at all nodes, and those that take one server in hand."""
import json
import os
import select
import signal
import subprocess

import psycopg2

from conftest import LEASE
from hosts import others
from lab import processes
from lab.lab import holds_for, wait_for


class Started(subprocess.Popen):
    """A replctl command that keeps running."""

    def __init__(self, host, *words):
        line = host.words([host.lab.binary("replctl"), "--config", host.config, *words])
        super().__init__(line, cwd=host.dir, env=host.environment(), stdin=subprocess.DEVNULL,
                         stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.printed = b""


def output(running):
    """What it has printed so far."""
    while select.select([running.stdout], [], [], 0)[0] and (more := os.read(running.stdout.fileno(), 65536)):
        running.printed += more
    return running.printed.decode()


def interrupt(lab, host, running):
    """Ctrl-C, as a terminal sends it; the output until then, and the exit code."""
    for pid in host.pids():
        if processes.arguments(pid)[:1] == [lab.binary("replctl")]:
            processes.send(pid, signal.SIGINT)
    rest, _ = running.communicate(timeout=20)
    return (running.printed + rest).decode(), running.returncode


# ---- connections among nodes -------------------------------------------------------------------------------------


def pairs(outcome):
    return {(pair["from_name"], pair["to_name"]): pair["state"] for pair in outcome.json["connections"]}


def matrix(host, command="matrix"):
    return host.replctl("cluster", command, form="json", check=False)


def test_matrix_of_a_whole_cluster(trio):
    for host in (trio.primary(), trio["w"]):
        for command in ("matrix", "crosscheck"):
            seen = matrix(host, command)
            assert seen.code == 0 and len(pairs(seen)) == 16, seen
            assert set(pairs(seen).values()) == {"ok"}, seen
    text = trio["w"].replctl("cluster", "matrix").out
    assert " n1   | 1  | * | * | * | *" in text, text


def test_matrix_with_a_broken_line(trio):
    """n1 and n2 do not reach each other: here n2 is unknown, and a crosscheck asks it through the others."""
    trio.network.cut_pair("n1", "n2")
    wait_for(lambda: pairs(matrix(trio["n1"]))[("n1", "n2")] == "failed", 20, "n1 does not reach n2")
    seen = matrix(trio["n1"])
    assert seen.code == 25 and pairs(seen)[("n1", "n3")] == "ok", seen
    assert pairs(seen)[("n2", "n1")] == "unknown" and pairs(seen)[("n3", "n2")] == "ok", seen
    assert seen.seconds < 10, seen
    cross = matrix(trio["n1"], "crosscheck")
    assert cross.code == 25 and pairs(cross)[("n2", "n1")] == "failed", cross
    assert pairs(cross)[("n2", "n3")] == "ok", cross
    nodes = {node["name"]: node for node in cross.json["nodes"]}
    assert nodes["n2"]["told"] and nodes["n2"]["through"] in ("n3", "w"), nodes


def test_matrix_of_a_server_that_does_not_let_one_in(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    hba = os.path.join(primary.data, "pg_hba.conf")
    with open(hba, encoding="utf-8") as file:
        before = file.read()
    try:
        with open(hba, "w", encoding="utf-8") as file:
            file.write(f"host repld all {standby.address}/32 reject\n" + before)
        primary.sql("select pg_reload_conf()")
        wait_for(lambda: pairs(matrix(trio["w"]))[(standby.name, primary.name)] == "failed", 20,
                 "the connection fails")
        seen = matrix(trio["w"])
        assert pairs(seen)[(primary.name, standby.name)] == "ok", seen
        told = problems(doctor(trio["w"]))
        assert (standby.name, "connections") in told, told
        assert (primary.name, "connections") not in told, told
    finally:
        with open(hba, "w", encoding="utf-8") as file:
            file.write(before)
        primary.sql("select pg_reload_conf()")
    # Where the line was closed for seconds its login has failed twice, and is tried again every 20 s.
    wait_for(lambda: not problems(doctor(trio["w"])), 40, "the standby can log in again")


# ---- doctor -----------------------------------------------------------------------------------------------


def doctor(host):
    return host.replctl("doctor", form="json", check=False)


def problems(outcome):
    """(node, check) -> finding, for problems only."""
    return {(row["node"], row["check"]): row["finding"] for row in outcome.json["findings"]
            if row["verdict"] in ("problem", "unknown")}


def test_doctor_of_a_whole_cluster(trio):
    for host in (trio.primary(), trio["w"]):
        seen = doctor(host)
        assert seen.code == 0 and not problems(seen), problems(seen)
        checks = {(row["node"], row["check"]) for row in seen.json["findings"]}
        for node in ("n1", "n2", "n3"):
            for check in ("connections", "replication connections", "peer ports", "guard", "rewind", "role",
                          "archive", "slots", "disk of pg_wal", "programs", "files", "held settings"):
                assert (node, check) in checks, (node, check)
            # The others' limits are measured by the primary's.
            assert ((node, "limits") in checks) == (node != trio.primary().name), node
        rates = [row for row in seen.json["findings"] if row["check"] == "clock rate"]
        assert len(rates) == 3, rates
    text = trio["w"].replctl("doctor").out
    assert "checks passed" in text, text


def test_doctor_finds_what_is_missing(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    function = "pg_catalog.pg_read_binary_file(text)"
    primary.sql(f"revoke execute on function {function} from repld", database="repld")
    primary.sql("alter role repld superuser")
    primary.sql("alter role repld nosuperuser")
    try:
        wait_for(lambda: (standby.name, "role") in problems(doctor(trio["w"])), 20, "the grant is missed")
        seen = doctor(trio["w"])
        assert seen.code == 25 and function in problems(seen)[(primary.name, "role")], seen
    finally:
        primary.sql(f"grant execute on function {function} to repld", database="repld")
    wait_for(lambda: not problems(doctor(trio["w"])), 20, "nothing is missed any more")
    # A host that is away is named, and does not hold the others up.
    standby.stop_daemon()
    try:
        seen = wait_for(lambda: next((s for s in [doctor(trio["w"])] if (standby.name, "daemon") in problems(s)), None),
                        20, "the daemon is missed")
        assert seen.code == 25 and {node for node, check in problems(seen) if check == "daemon"} == {standby.name}, seen
        assert {row["node"] for row in seen.json["findings"]} >= set(trio.hosts), seen
    finally:
        trio.start_daemon(standby)
    trio.wait_healthy(60)


# ---- back under the primary -------------------------------------------------------------------------------


def test_registered_already(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    assert "already" in primary.replctl("primary", "register").out
    assert "as a standby" in standby.replctl("standby", "register").out
    assert trio["w"].replctl("standby", "register", check=False).code == 2


def test_follow_is_verified(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    told = standby.replctl("standby", "follow", form="json").json
    assert told["rung"] == "none" and told["leader"] == primary.name, told
    assert f'is streaming from "{primary.name}"' in told["text"], told
    assert standby.replctl("node", "rejoin", "--dry-run", form="json").json["rung"] == "none"
    for words in (["standby", "follow"], ["node", "rejoin"], ["standby", "clone", "--yes"]):
        refused = primary.replctl(*words, check=False)
        assert refused.code == 2 and "is the primary" in refused.err, refused
        assert trio["w"].replctl(*words, check=False).code == 2


def has_left_history(standby):
    """Promotes it by hand; again where it was fenced before that was through, and has left nothing."""
    told = standby.replctl("node", "rejoin", "--wait", "30s", check=False)
    assert told.code != 4, f"it waited although it needs a person: {told}"
    if told.code == 2 and "has diverged from the cluster" in told.err:
        return True
    try:
        if standby.value("select count(*) from pg_stat_wal_receiver where status = 'streaming'"):
            standby.value("select pg_promote(false)")
    except psycopg2.Error:
        pass   # it is being fenced
    return False


def test_rejoin_by_hand(trio):
    """rejoin = follow, and a standby that was promoted by hand: a person may say how far it goes, once."""
    primary = trio.primary()
    standby = others(trio, primary)[0]
    primary.replctl("cluster", "settings", "rejoin", "follow")
    try:
        wait_for(lambda: has_left_history(standby), 60, "it is fenced and needs a person")
        refused = standby.replctl("standby", "follow", check=False)
        assert refused.code == 2 and "node rejoin" in refused.err, refused
        would = standby.replctl("node", "rejoin", "--allow", "rewind", "--dry-run", form="json").json
        assert would["rung"] == "rewind" and would["left_at"] and would["lost"]["bytes"] > 0 and would["lost"]["transactions"] is not None, would
        assert standby.value("select count(*) from pg_stat_wal_receiver") == 0
        closed = os.path.join(standby.data, "closed")   # pg_rewind cannot list it
        standby.run("mkdir", "-m", "000", closed)
        try:
            assert standby.replctl("node", "rejoin", "--allow", "rewind", check=False, limit=120).code != 0

            def offer():
                return standby.replctl("node", "rejoin", "--allow", "rewind", "--dry-run", check=False)
            wait_for(lambda: "has already failed" in offer().out, 30, "the dry run reports the failed rewind")
            assert "--allow clone" in offer().err
        finally:
            os.rmdir(closed)
        done = standby.replctl("node", "rejoin", "--allow", "rewind", form="json", limit=120).json
        assert done["leader"] == primary.name and "rewound" in done["done"], done
        settings = primary.replctl("cluster", "settings", "rejoin", form="json").json["settings"]
        assert settings[0]["value"] == "follow"
        trio.wait_healthy(60)
    finally:
        primary.replctl("cluster", "settings", "rejoin", "rewind")


def test_clone_by_hand(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    primary.sql("create table if not exists kept (n int)")
    primary.sql("insert into kept values (1)")
    before = os.stat(standby.data).st_ino
    earlier = set(os.listdir(standby.dir))
    would = standby.replctl("standby", "clone", "--dry-run", form="json").json
    assert would["rung"] == "clone" and len(would["steps"]) == 3, would
    refused = standby.replctl("standby", "clone", check=False)
    assert refused.code == 1 and "--yes" in refused.err, refused
    assert os.stat(standby.data).st_ino == before
    done = standby.replctl("standby", "clone", "--yes", form="json", limit=180)
    assert "re-cloned" in done.json["done"], done
    assert os.stat(standby.data).st_ino != before
    aside = [name for name in os.listdir(standby.dir) if name.startswith("pgdata.repld-old-") and name not in earlier]
    assert len(aside) == 1 and os.stat(os.path.join(standby.dir, aside[0])).st_ino == before, aside
    trio.wait_healthy(60)
    wait_for(lambda: standby.value("select count(*) from kept") > 0, 20, "it has the cluster's data")
    primary.sql("drop table kept")


# ---- the server in hand -----------------------------------------------------------------------------------


def service(host, action, *words, check=True):
    return host.replctl("node", "service", "--action", action, *words, check=check, limit=120)


def test_service_of_a_standby(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    listed = standby.replctl("node", "service", "--list-actions", form="json").json["actions"]
    assert [row["action"] for row in listed] == ["start", "stop", "restart", "reload"]
    service(standby, "reload")
    postmaster = standby.postmaster()
    refused = service(standby, "stop", check=False)
    assert refused.code == 2 and "start it again" in refused.err, refused
    refused = service(standby, "start", check=False)
    assert refused.code == 2 and "already running" in refused.err, refused
    service(standby, "restart", "--dry-run")
    assert standby.postmaster() == postmaster
    service(standby, "restart")
    assert standby.postmaster() not in (None, postmaster)
    trio.wait_healthy(60)
    assert trio.primary() is primary


def test_a_server_that_would_not_start_again_is_not_stopped(trio):
    """Neither by a restart nor by a switchover; doctor's finding says why."""
    primary = trio.primary()
    standby = others(trio, primary)[0]
    for host in (standby, primary):
        path = os.path.join(host.data, "postgresql.conf")
        with open(path, encoding="utf-8") as file:
            before = file.read()
        with open(path, "a", encoding="utf-8") as file:
            file.write("\nshared_bufers = 1GB\n")
        try:
            postmaster = host.postmaster()
            found = problems(doctor(trio["w"]))[(host.name, "files")]
            assert "shared_bufers" in found, found
            if host is standby:
                refused = service(host, "restart", check=False)
            else:
                refused = standby.replctl("standby", "switchover", check=False)
            assert refused.code == 2 and found in refused.err and "--force" in refused.err, refused
            assert host.postmaster() == postmaster and trio.primary() is primary
        finally:
            with open(path, "w", encoding="utf-8") as file:
                file.write(before)


def test_a_setting_that_is_gone_is_no_error(trio):
    """It goes with the next restart, which is not refused for it."""
    host = others(trio, trio.primary())[0]
    path = os.path.join(host.data, "postgresql.conf")
    with open(path, encoding="utf-8") as file:
        before = file.read()
    assert "\nlisten_addresses" in before
    try:
        with open(path, "w", encoding="utf-8") as file:
            file.write(before.replace("\nlisten_addresses", "\n# listen_addresses"))
        assert (host.name, "files") not in problems(doctor(trio["w"]))
        host.replctl("node", "service", "--action", "restart", "--dry-run")
    finally:
        with open(path, "w", encoding="utf-8") as file:
            file.write(before)


def test_the_primary_is_not_stopped_under_its_lease(trio):
    primary = trio.primary()
    postmaster = primary.postmaster()
    for action in ("stop", "restart"):
        refused = service(primary, action, check=False)
        assert refused.code == 2 and "--failover" in refused.err, refused
    assert primary.postmaster() == postmaster
    term = trio.show(primary)["term"]
    service(primary, "stop", "--failover")

    # Any node may win: after a duel of the others also the old one, which is back within 0.3 s with all of the WAL.
    def elected():
        return trio.show(trio.wait_healthy(60))["term"] > term
    wait_for(elected, 60, "a primary of a later term")


def test_service_of_the_primary_in_a_pause(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    term = trio.show(primary)["term"]
    primary.replctl("cluster", "pause", "--reason", "kernel")
    try:
        service(primary, "stop")
        holds_for(2 * LEASE, lambda: not trio.primaries(), "no node is elected")
        service(primary, "start")
        assert trio.primaries() == [primary]
        postmaster = primary.postmaster()
        service(primary, "restart")
        assert trio.primaries() == [primary] and primary.postmaster() != postmaster
        service(standby, "stop")
        assert standby.postmaster() is None
        service(standby, "start")
        assert standby.value("select pg_is_in_recovery()")
    finally:
        primary.replctl("cluster", "resume", limit=60)
    assert trio.wait_healthy(60) is primary
    assert trio.show(primary)["term"] == term


# ---- looking on, and cleaning up --------------------------------------------------------------------------


def test_watch_and_follow(trio):
    primary = trio.primary()
    watching = Started(trio["w"], "cluster", "watch", "--interval", "200ms")
    following = Started(primary, "--format", "json", "cluster", "event", "--follow", "--limit", "1")
    wait_for(lambda: " ID | Name" in output(watching) and output(following), 20, "both commands have started")
    primary.replctl("cluster", "pause", "--reason", "seen")
    wait_for(lambda: "the cluster is paused" in output(watching), 10, "the witness shows the pause")
    primary.replctl("cluster", "resume", limit=60)
    wait_for(lambda: "no longer paused" in output(watching) and '"resumed"' in output(following).partition('"paused"')[2],
             10, "both show its end")
    out, code = interrupt(trio, trio["w"], watching)
    assert code == 0 and " ID | Name" in out, (code, out)
    assert "the cluster is paused" in out and "no longer paused" in out, out
    out, code = interrupt(trio, primary, following)
    events = [json.loads(line) for line in out.splitlines()]
    ids = sorted(event["id"] for event in events)
    written = primary.sql("select id from repld.events where id between %s and %s order by id", (ids[0], ids[-1]), database="repld")
    assert code == 0 and ids == [row[0] for row in written], out
    # Each poll is in order of time, and another node's event can get its id late.
    own = [event["id"] for event in events if event["node_id"] == primary.node_id]
    assert own == sorted(own), out
    assert {"paused", "resumed"} <= {event["event"] for event in events}, out
    refused = trio["w"].replctl("cluster", "event", "--follow", check=False)
    assert refused.code == 2 and "witness" in refused.err, refused


def test_cleanup(trio):
    primary = trio.primary()
    standby = others(trio, primary)[0]
    history = ("insert into repld.monitoring_history values (1, %s, now() - interval '%s days', null,"
               " '0/1', '0/1', 0, 0)")
    primary.sql(history % (2, 1), database="repld")
    primary.sql(history % (2, 10), database="repld")
    primary.sql(history % (3, 40), database="repld")
    primary.sql("insert into repld.events (event_time, node_id, event, successful, details)"
                " values (now() - interval '40 days', 1, 'old', true, 'old')", database="repld")

    def rows(table, where="true"):
        return primary.value(f"select count(*) from repld.{table} where {where}", database="repld")
    would = standby.replctl("cluster", "cleanup", "--dry-run", form="json").json
    assert (would["history_rows"], would["event_rows"]) == (2, 0) and rows("monitoring_history") == 3, would
    done = standby.replctl("cluster", "cleanup", "--keep-history", "30", "--node-id", "2", form="json").json
    assert done["history_rows"] == 0, done
    done = standby.replctl("cluster", "cleanup", "--keep-history", "30", form="json").json
    assert (done["history_rows"], done["event_rows"]) == (1, 0) and rows("events", "event = 'old'") == 1, done
    done = trio["w"].replctl("cluster", "cleanup", "--keep-history", "0.5", "--events", form="json").json
    assert done["history_rows"] == 2 and rows("monitoring_history") == 0, done
    assert rows("events", "event = 'old'") == 0 and rows("events") > 0
    refused = standby.replctl("cluster", "cleanup", "--node-name", "nobody", check=False)
    assert refused.code == 1 and "nobody" in refused.err, refused
