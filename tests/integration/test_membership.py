"""Admission to a cluster: keys, tokens, ids, names."""
import json
import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import PATIENT, SETTINGS, needs_product
from hosts import events
from lab import settings
from lab.consumers import Archiver, primary_of
from lab.host import Host
from lab.lab import copy_key, holds_for, wait_for
from paired import join, reinstall, roles


@pytest.fixture(scope="module")
def trio_shelf():
    """n1..n3 and w, and two hosts that are not members: x claims n2's id, y its name."""
    from conftest import Shelf, needs_product
    needs_product()

    def build(lab):
        lab.build(data=3, witness=True, settings_=SETTINGS)
        lab.add("x", 21, id=2, name="other")
        lab.add("y", 22, id=4, name="n2")
        lab.each(Host.initdb, [lab["x"], lab["y"]])
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


@pytest.fixture
def members(trio_shelf):
    lab = trio_shelf.take()
    for name in ("x", "y"):
        if not lab[name].daemon_runs():
            lab.start_daemon(lab[name])
    yield lab
    whole = [lab[name] for name in ("n1", "n2", "n3", "w")]
    lab.wait_healthy(members=whole)


def fingerprint(host):
    """Enough to notice that somebody touched a data directory."""
    control = os.path.join(host.data, "global", "pg_control")
    with open(control, "rb") as file:
        return file.read(), sorted(os.listdir(host.data))


@pytest.mark.parametrize("name", ["x", "y"])
def test_second_node_of_one_id_or_name_is_refused(members, name):
    stranger, holder = members[name], members["n2"]
    before, walreceiver = fingerprint(stranger), holder.sql("select pid from pg_stat_wal_receiver")
    outcome = members.join(stranger, members["n1"], replace=True, check=False)
    assert outcome.code == 2, outcome
    assert "ERROR:" in outcome.err and holder.address in outcome.err, "says who has it"
    assert fingerprint(stranger) == before
    assert holder.sql("select pid from pg_stat_wal_receiver") == walreceiver, "the running node is untouched"
    assert len(members.show(members["n1"])["nodes"]) == 4


def test_data_directory_is_not_replaced_unasked(members):
    y = members["y"]
    y.node_name, y.node_id = "y", 5
    settings.write_repld(y)
    y.stop_daemon()
    members.start_daemon(y)
    before = fingerprint(y)
    outcome = members.join(y, members["n1"], replace=False, check=False)
    assert outcome.code == 2 and "--replace" in outcome.err, outcome
    assert fingerprint(y) == before
    kept = members.primary().sql("select slot_name from pg_replication_slots where slot_name = 'repld_5'")
    assert not kept, "no WAL is kept for a host that has given up"
    y.node_name, y.node_id = "n2", 4
    settings.write_repld(y)
    y.stop_daemon()


def frame(kind, number, body):
    text = json.dumps({"v": 1, "t": kind, "id": number, "b": body}).encode()
    return len(text).to_bytes(4, "big") + text


def next_frame(stream):
    return json.loads(stream.read(int.from_bytes(stream.read(4), "big")))


def finish_by_token(host, via, token, as_member=None, **more):
    """The last step of a join alone, as a host that has a token and no key sends it; the answer."""
    name, secret = token.split("-")
    hello = {"advertise": "10.0.0.1:7432", "boot": "7", "client": True, "cluster": "", "identity": "77", "machine_id": "0" * 32,
             "node_id": 0, "node_name": "ghost", "program_version": "1.0", "protocol": 1, "protocol_oldest": 1,
             "system_identifier": ""}
    member = {"id": 77, "identity": 77, "name": "ghost", "role": "witness", "address": "10.0.0.1:7432", "conninfo": "",
              "leaving": False, "location": "default", "machine_id": "0" * 32, "priority": 100, "votes": "automatic"}
    member.update(as_member or {})
    link = subprocess.Popen(host.words(["openssl", "s_client", "-quiet", "-connect", via.peer, "-tls1_3", "-ciphersuites",
                                        "TLS_AES_128_GCM_SHA256", "-psk", secret, "-psk_identity", f"join:{name}"]),
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    limit = threading.Timer(20, link.kill)   # a reader then gets an end of file
    limit.start()
    try:
        link.stdin.write(frame("hello", 0, hello) + frame("accept", 0, None)
                         + frame("request", 1, {"command": "join.finish", "args": dict(more, member=member)}))
        link.stdin.flush()
        while True:
            answer = next_frame(link.stdout)
            if answer["t"] in ("response", "refuse"):
                return answer
    finally:
        limit.cancel()
        link.kill()
        link.communicate()


def test_the_port_of_postgresql_is_recognized(members):
    primary = members["n1"]
    token = primary.replctl("cluster", "token").out.strip()
    address = f"{primary.address}:{primary.value('show port')}"
    outcome = members["x"].replctl("node", "join", address, "--token", token, "--replace", check=False)
    assert outcome.code == 2 and "address of PostgreSQL" in outcome.err and f"{primary.address}:7432" in outcome.err, outcome


def test_a_removal_that_ends_automatic_failover_says_so(members):
    standby = next(host for host in members.data_hosts() if host.name in ("n2", "n3") and host is not members.primary())

    def warns():
        return "voters" in standby.replctl("node", "leave", "--dry-run").err
    assert not warns()
    members["w"].replctl("node", "leave")
    assert warns()
    members.join(members["w"], members["n1"])


def test_wrong_or_used_token_is_refused(members):
    x, witness = members["x"], members["w"]
    token = members["n1"].replctl("cluster", "token").out.strip()
    witness.replctl("node", "leave")
    witness.replctl("witness", "join", members["n1"].peer, "--token", token)
    again = x.replctl("node", "join", members["n1"].peer, "--token", token, "--replace", check=False)
    assert again.code == 2 and "has already been used" in again.err, again
    # A rehearsal of the first step takes no token; the last step is never one.
    with open(os.path.join(witness.dir, "state", "register.json"), encoding="utf-8") as file:
        its_user = {"id": witness.node_id, "identity": json.loads(file.read().partition("\n")[2])["identity"]}
    for more in ({}, {"dry_run": True}, {"as_member": its_user}):
        answer = finish_by_token(x, members["n1"], token, **more)
        assert answer["t"] == "response" and "has already been used" in json.dumps(answer), answer
    token = members["n1"].replctl("cluster", "token").out.strip()
    wrong = token[:-3] + ("aaa" if token[-3:] != "aaa" else "bbb")
    outcome = x.replctl("node", "join", members["n1"].peer, "--token", wrong, "--replace", check=False)
    assert outcome.code in (1, 2, 3) and "ERROR:" in outcome.err, outcome
    assert len(members.show(members["n1"])["nodes"]) == 4


def test_wrong_key_is_refused_and_logged_once_a_minute(members):
    """A member whose key file was exchanged: it is out, the rest goes on, and nobody's log is flooded."""
    witness = members["w"]
    with open(witness.key_file, encoding="utf-8") as file:
        right = file.read()
    digits = "".join(chr(ord(c) ^ 1) if c in "0123456789" else c for c in right)
    assert digits != right
    witness.stop_daemon()
    start = {name: len(members[name].log_text()) for name in ("n1", "n2", "n3", "w")}
    with open(witness.key_file, "w", encoding="utf-8") as file:
        file.write(digits)
    witness.start_daemon()
    moment = time.monotonic()

    def unreachable():
        nodes = {node["name"]: node for node in members.show(members["n1"])["nodes"]}
        return not nodes["w"]["reachable"]
    wait_for(unreachable, 15, "the node with the wrong key is unreachable")
    while time.monotonic() - moment < 12:
        time.sleep(0.2)   # the time in which a flood would show
    for name in ("n1", "n2", "n3"):
        fresh = members[name].log_text()[start[name]:]
        lines = [line for line in fresh.splitlines()
                 if any(word in line.lower() for word in ("key", "tls", "handshake", "psk"))]
        assert 1 <= len(lines) <= 4, f"{name}:\n" + "\n".join(lines)
    assert members.primary()
    witness.stop_daemon(9)
    with open(witness.key_file, "w", encoding="utf-8") as file:
        file.write(right)
    members.start_daemon(witness)


def test_copied_key_admits_without_token(members):
    """The key file is on the host already, as an operator's automation puts it there."""
    x = members["x"]
    x.stop_daemon()
    x.node_id, x.node_name = 6, "x"
    settings.write_repld(x)
    copy_key(members["n1"], x)
    members.start_daemon(x)
    outcome = members.join(x, members["n1"], token=False, replace=True)
    assert outcome.code == 0
    whole = [members[name] for name in ("n1", "n2", "n3", "w", "x")]
    members.wait_healthy(members=whole)
    kept = [name for name in os.listdir(x.dir) if name.startswith("pgdata") and name != "pgdata"]
    assert kept, "the replaced directory is set aside, not deleted"
    with open(os.path.join(x.data, "postgresql.conf"), encoding="utf-8") as file:
        assert "# host x" in file.read(), "its own postgresql.conf"


def test_a_removed_node_joins_while_its_server_is_starting(trio_shelf, new_lab):
    """It was unregistered while its host was down, so at boot it starts its server as a member would."""
    trio_shelf.drop()
    lab = new_lab().build(data=2, settings_=SETTINGS)
    n1, n2 = lab.data_hosts()
    n2.power_off()
    wait_for(lambda: n1.replctl("standby", "unregister", "--node", "n2", check=False).code == 0, 30, "n2 is removed")
    # The server comes up once a clone has begun, or after 3 s.
    begun = os.path.join(n2.dir, "log", "begun")
    start = (f"touch {begun}; for i in $(seq 30); do test -e {n2.data}.repld-clone && break; sleep 0.1; done; "
             f"{lab.bin_dir}/pg_ctl start -D {n2.data} -w -s -l {n2.dir}/log/start.log")
    service = f"postgres:\n  service: {{start: '{start}'}}\n"
    settings.write_file(n2.config, settings.repld_text(n2).replace("postgres:\n", service, 1))
    token = n1.replctl("cluster", "token").out.strip()
    lab.start_daemon(n2)
    wait_for(lambda: os.path.exists(begun), 30, "n2 starts its server")
    n2.replctl("node", "join", n1.peer, "--token", token, "--replace", "--max-rate", "15MB", limit=120)
    assert lab.wait_healthy() is n1


def test_adopting_a_synchronous_standby_never_blocks_commits(trio_shelf, new_lab):
    """The primary's own list names the standby as it was before repld."""
    trio_shelf.drop()
    lab = new_lab()
    n1, n2 = lab.add("n1", 1), lab.add("n2", 2)
    n1.initdb()
    n1.start_server()
    n2.pg("pg_basebackup", "-d", f"host={n1.address} port={n1.port} user=postgres application_name=old", "-D", n2.data,
          "-c", "fast", "-R")
    settings.write_postgres(n2)
    n2.start_server()

    def wait_synchronous(names, standby):
        n1.sql(f"alter system set synchronous_standby_names = '{names}'")
        n1.sql("select pg_reload_conf()")
        wait_for(lambda: n1.value("show synchronous_standby_names") == names and n1.sql(
            "select 1 from pg_stat_replication where sync_state <> 'async' and application_name = %s", (standby,)),
            20, f"{standby} is synchronous")
    wait_synchronous("old", "old")
    lab.each(lab.start_daemon, [n1, n2])
    lab.create("n1", **SETTINGS)
    refused = lab.join(n2, n1, check=False)
    assert refused.code == 2 and "synchronous_standby_names" in refused.err, refused
    n1.sql("create table before_the_join ()")
    wait_synchronous('ANY 1 (old, "N2")', "old")
    lab.join(n2, n1)
    n1.sql("create table after_the_join ()")


def test_a_replaced_host_is_not_taken_for_a_restored_one(duo):
    primary, standby = roles(duo)
    went_back, readmitted = events(primary, "state_went_back"), events(primary, "state_readmitted")
    reinstall(standby, primary)
    joined = join(standby, primary, "--replace-member")
    assert joined.code == 0, joined
    wait_for(lambda: events(primary, "state_readmitted") != readmitted, 40, "the new host may vote")
    assert events(primary, "state_went_back") == went_back


def test_a_join_outlasts_a_short_outage_while_it_waits_for_the_primary(new_lab):
    """The frozen witness holds up the removal of the old host, and with it the answer."""
    lab = new_lab().build(data=2, settings_=dict(PATIENT, lease_duration="20s"))
    primary, standby = roles(lab)
    reinstall(standby, primary)
    told = len(standby.log_text())
    with ThreadPoolExecutor() as pool:
        joining = pool.submit(join, standby, primary, "--replace-member")
        wait_for(lambda: "cloning" in standby.log_text()[told:], 60, "the clone has begun")
        lab["w"].daemon.send_signal(signal.SIGSTOP)
        told = len(primary.log_text())
        wait_for(lambda: "removing" in primary.log_text()[told:], 60, "the primary has the request")
        lab.network.cut_pair(primary.name, standby.name)
        holds_for(4, lambda: not joining.done(), "the join waits")
        lab.network.heal()
        lab["w"].daemon.send_signal(signal.SIGCONT)
    assert joining.result().code == 0, joining.result()
    assert lab.wait_healthy(60) is primary


def test_a_host_is_not_replaced_while_its_slot_is_in_use(duo):
    """pg_receivewal stands in for the old host's server, which shares its directory with the new one in the duo."""
    primary, standby = roles(duo)
    slot = standby.value("show primary_slot_name")
    reinstall(standby, primary)
    primary.sql("select pg_terminate_backend(active_pid) from pg_replication_slots where slot_name = %s", (slot,))

    def is_active():
        return primary.value("select active from pg_replication_slots where slot_name = %s", (slot,))
    wait_for(lambda: not is_active(), 20, "the slot is free")
    with Archiver(duo["w"], primary_of([primary]), slot):
        wait_for(is_active, 20, "the slot is in use")
        refused = join(standby, primary, "--replace-member")
        assert refused.code == 2 and is_active(), refused
    joined = join(standby, primary, "--replace-member")
    assert joined.code == 0 and duo.wait_healthy(60) is primary, joined


@pytest.mark.parametrize("options", [(), ("--replace",)])
def test_a_replacement_that_was_interrupted_after_its_clone_can_be_repeated(duo, options):
    """The server that streams through the old host's slot is the new host's own by then."""
    primary, standby = roles(duo)
    reinstall(standby, primary)
    primary.replctl("cluster", "pause")  # so that the primary outlasts its daemon
    told = len(standby.log_text())
    with ThreadPoolExecutor() as pool:
        interrupted = pool.submit(join, standby, primary, "--replace-member")
        wait_for(lambda: "cloning" in standby.log_text()[told:], 30, "the clone has begun")
        primary.stop_daemon(signal.SIGKILL)
    assert interrupted.result().code == 3, interrupted.result()
    duo.start_daemon(primary)
    wait_for(lambda: primary.replctl("cluster", "resume"), 30, "the pause ends")
    assert standby.value("select status from pg_stat_wal_receiver") == "streaming"
    server = standby.postmaster()
    joined = join(standby, primary, "--replace-member", *options)
    assert joined.code == 0 and (standby.postmaster() == server) == (not options), joined
    assert duo.wait_healthy(60) is primary


def test_a_join_says_when_a_missing_member_prevents_failover(new_lab):
    lab = new_lab().build(data=2, witness=False, settings_=PATIENT)
    lab["n2"].power_off()
    wait_for(lambda: not lab.show(lab["n1"])["nodes"][1]["reachable"], 30, "n2 is missed")
    for name, number, warns in (("w", 9, True), ("w2", 8, False)):
        witness = lab.add(name, number, role="witness")
        lab.start_daemon(witness)
        assert ("no failover" in lab.join(witness, lab["n1"]).err) == warns
        assert lab.show(witness)["quorum"]["voters"] == (1 if warns else 3)


def test_a_join_waits_for_a_long_heartbeat_interval(new_lab):
    lab = new_lab().build(data=1, witness=False, settings_={"lease_duration": "60s", "heartbeat_interval": "20s"})
    witness = lab.add("w", 9, role="witness")
    lab.start_daemon(witness)
    lab.join(witness, lab["n1"])
    assert [node["name"] for node in lab.show(witness)["nodes"]] == ["n1", "w"]


def test_a_join_names_pgpassword_as_the_cause(duo):
    primary, standby = roles(duo)
    standby.daemon_prefix = ["env", "PGPASSWORD=of-another-role"]
    reinstall(standby, primary)
    refused = join(standby, primary, "--replace-member")
    assert refused.code == 2 and "PGPASSWORD" in refused.err.partition("HINT:")[2], refused
    standby.stop_daemon()
    standby.daemon_prefix = []
    duo.start_daemon(standby)
    joined = join(standby, primary, "--replace-member")
    assert joined.code == 0, joined
    assert duo.wait_healthy(60) is primary


def test_a_primary_that_was_removed_while_down_is_told_to_join(duo):
    removed, left = roles(duo)
    removed.power_off()
    wait_for(lambda: duo.primaries([left]), 60, "a failover")
    wait_for(lambda: left.replctl("primary", "unregister", "--node", removed.name, check=False).code == 0, 60, "the removal")
    duo.start_daemon(removed, limit=30)
    wait_for(lambda: ["node join" in each["hint"] for each in duo.show(removed)["warnings"]] == [True], 60, "the advice")
    assert removed.replctl("cluster", "explain", form="json").json["recommendation"] is None
    refused = removed.replctl("doctor", check=False)
    assert refused.code == 2 and "node join" in refused.err, refused
    joined = join(removed, left)
    assert joined.code == 0, joined
    assert duo.wait_healthy(60) is left


def test_existing_data_that_cannot_stream_does_not_join(new_lab):
    needs_product()
    lab = new_lab().build(data=1, witness=False, settings_=PATIENT)
    primary, copy = lab["n1"], lab.add("n2", 2)
    copy.pg("pg_basebackup", "-d", primary.dsn, "-D", copy.data, "-c", "fast")
    settings.write_postgres(copy)
    copy.run("touch", os.path.join(copy.data, "standby.signal"))
    copy.start_server()
    copy.sql("select pg_wal_replay_pause()")
    wait_for(lambda: copy.value("select pg_is_wal_replay_paused()"), 30, "replay is paused")
    lab.start_daemon(copy)
    failed = join(copy, primary)
    assert failed.code not in (0, 4) and "pg_wal_replay_resume" in failed.err.partition("HINT:")[2], failed
    copy.stop_daemon()
    copy.stop_server()
    os.unlink(os.path.join(copy.data, "standby.signal"))
    copy.start_server()
    copy.sql("create table stray as select 1")
    copy.stop_server()
    lab.start_daemon(copy)
    for change in ("select 'the primary is behind'", "create table kept as select generate_series(1, 200000)"):
        primary.sql(change)
        failed = join(copy, primary)
        assert failed.code == 5 and "--replace" in failed.err.partition("HINT:")[2] and "following" not in failed.err, failed
    assert len(lab.show(primary)["nodes"]) == 1
    assert join(copy, primary, "--replace").code == 0
    wait_for(lambda: copy.value("select count(*) from kept") == 200000, 30, "the copy has the primary's rows")


def test_a_join_ends_when_its_server_dies(new_lab):
    lab = new_lab().build(data=1, witness=False, settings_=PATIENT)
    primary, copy = lab["n1"], lab.add("n2", 2)
    copy.pg("pg_basebackup", "-d", primary.dsn, "-D", copy.data, "-c", "fast")
    settings.write_postgres(copy)
    copy.run("touch", os.path.join(copy.data, "standby.signal"))
    copy.start_server()
    startup = copy.value("select pid from pg_stat_activity where backend_type = 'startup'")
    copy.run("kill", "-STOP", str(startup))  # no walreceiver is started
    lab.start_daemon(copy)
    with ThreadPoolExecutor(1) as background:
        joining = background.submit(join, copy, primary)
        wait_for(lambda: copy.value("show primary_slot_name"), 30, "the join waits for streaming")
        copy.run("kill", "-KILL", str(startup))
        failed = joining.result(timeout=30)
    assert failed.code == 5 and "--replace" not in failed.err, failed
    assert join(copy, primary).code == 0
