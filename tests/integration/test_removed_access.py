"""Removing a member ends its access (R60), and a retired key still stops a lost primary."""
import os
import pathlib
import subprocess

import pytest

import restorable
from conftest import PATIENT, WITH_PASSWORD
from lab import settings
from lab.lab import holds_for, wait_for, writes_continue


@pytest.fixture(name="build")
def build_fixture(new_lab):
    def build(**layout):
        lab = new_lab().build(**{"data": 2, **layout}, settings_=PATIENT, options=WITH_PASSWORD)
        records = [pathlib.Path(host.dir, "state", "secrets.json") for host in lab.hosts.values()]
        wait_for(lambda: all(map(pathlib.Path.exists, records)) and len({each.read_bytes() for each in records}) == 1,
                 30, "every member knows the origin of the secrets")
        return lab
    return build


def key_of(host):
    return pathlib.Path(host.key_file).read_text(encoding="utf-8")


def password_of(host):
    return pathlib.Path(host.dir, "state", "pgpass").read_text(encoding="utf-8").strip().rpartition(":")[2]


def psql(server, password, statement):
    return [os.path.join(server.lab.bin_dir, "psql"), "-wXc", statement,
            f"host={server.address} port={server.port} user=repld dbname=repld password={password}"]


def logs_in(host, server, password):
    return host.run(*psql(server, password, "select 1"), check=False).code == 0


def pending(host):
    return [each for each in host.lab.show(host)["warnings"] if each["check"] == "secrets"]


def origins(host):
    findings = host.replctl("doctor", form="json", check=False).json["findings"]
    return [each["verdict"] for each in findings if each["check"] == "secrets"]


def wait_retired(lab, members, key):
    def retired():
        return all(key_of(host) != key and not os.path.exists(os.path.join(host.dir, "state", "other-keys")) for host in members)
    wait_for(retired, 60, "the members have retired the key")
    wait_for(lambda: not pending(lab.primary(members)), 60, "the rotation is complete")


def reconnect(lab, members):
    """Every link and every walreceiver has to authenticate again."""
    for host in members:
        host.stop_daemon()
        lab.start_daemon(host)
        lab.wait_healthy(60, members=members)
    lab.primary(members).sql("select pg_terminate_backend(pid) from pg_stat_replication")
    lab.wait_healthy(60, members=members)


def test_a_removed_standby_has_no_access(build):
    lab = build(data=3)
    n1, n2, n3, w = lab.hosts.values()
    password = password_of(n3)
    assert origins(n1) == [] and logs_in(n3, n1, password)
    session = subprocess.Popen(n3.words(psql(n2, password, "select pg_sleep(600)")), cwd=n3.dir, stdin=subprocess.DEVNULL,
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        wait_for(lambda: n2.sql("select 1 from pg_stat_activity where wait_event = 'PgSleep'"), 20, "its session is open")
        with lab.writers([n1]) as record:
            wait_for(record.acknowledged, 20, "writes")
            n3.replctl("node", "leave")
            assert not logs_in(n3, n1, password) and not pending(n1)
            writes_continue(record, 1)
        assert record.failed(n1) == []
        assert session.wait(20) != 0
    finally:
        session.kill()
        session.wait()
    assert len({key_of(host) for host in (n1, n2, w)} - {key_of(n3)}) == 1
    for member in (n1, n2, w):
        assert lab.join(n3, member, token=False, check=False).code == 2
    wait_for(lambda: not any(peer["connected"] for peer in n3.replctl("daemon", "status", form="json").json["peers"]), 20,
             "its links have ended")
    reconnect(lab, [n1, n2, w])
    n3.replctl("node", "join", w.peer, "--token-file", "-", limit=120)
    lab.wait_healthy(60)


def test_the_rotation_waits_for_a_member_and_outlasts_the_primary(build):
    lab = build(data=4)
    n1, n2, n3, n4, w = lab.hosts.values()
    key, password = key_of(n4), password_of(n4)
    w.power_off()
    n1.replctl("standby", "unregister", "--node", "n4")
    assert len(pending(n2)) == 1 and origins(n2) == ["warning"]
    assert key_of(n1) == key and not logs_in(n4, n1, password)
    interim = password_of(n1)

    n2.replctl("standby", "switchover", limit=90)
    wait_for(lambda: [each["node"] for each in pending(n1)] == ["n2"], 30, "the new primary knows that the key is due")
    lab.start_daemon(w)
    wait_retired(lab, [n1, n2, n3, w], key)
    wait_for(lambda: not logs_in(n4, n2, interim), 30, "the password that the old key could fetch is replaced")
    assert lab.join(n4, w, token=False, check=False).code == 2
    lab.wait_healthy(60, members=[n1, n2, n3, w])


def test_a_standby_that_is_away_keeps_a_valid_password(build):
    lab = build(data=3)
    n1, n2, n3, w = lab.hosts.values()
    key, password = key_of(w), password_of(n1)
    lab.wait_synchronous()
    n3.stop_daemon()
    wait_for(lambda: n1.replctl("witness", "unregister", "--node", "w", check=False).code == 0, 30, "w is removed")
    assert pending(n1) and key_of(n1) == key and logs_in(n3, n1, password)
    lab.start_daemon(n3)
    wait_retired(lab, [n1, n2, n3], key)
    assert not logs_in(n3, n1, password)
    reconnect(lab, [n1, n2, n3])


def test_a_replaced_host_has_no_access(build):
    lab = build()
    n1, n2, w = lab.hosts.values()
    key, password = key_of(n2), password_of(n2)
    n2.power_off()
    new = lab.add("new", 21, id=n2.node_id, name=n2.node_name, **WITH_PASSWORD)
    lab.start_daemon(new)
    wait_for(lambda: not lab.show(n1)["nodes"][1]["reachable"], 30, "n2 is missed")
    new.replctl("node", "join", n1.peer, "--replace-member", "--token-file", "-", limit=120)
    wait_retired(lab, [n1, new, w], key)
    assert not logs_in(n2, n1, password)
    reconnect(lab, [n1, new, w])


def test_a_join_that_is_under_way_is_not_locked_out(build):
    lab = build()
    n1, n2, w = lab.hosts.values()
    key = key_of(w)
    n3 = lab.add("n3", 3, **WITH_PASSWORD)
    lab.start_daemon(n3)
    go = os.path.join(n3.dir, "go")
    copy = (f"touch {go}.waits; until test -e {go}; do sleep 0.1; done; {lab.bin_dir}/pg_basebackup -w -c fast -N -D %d "
            f"-d 'host={n1.address} port={n1.port} user=repld passfile={n3.dir}/state/pgpass'")

    def join():
        n3.replctl("node", "join", n1.peer, "--command", copy, "--token-file", "-", limit=180)

    def remove():
        try:
            wait_for(lambda: os.path.exists(go + ".waits"), 60, "the clone has begun")
            w.replctl("node", "leave")
            holds_for(20, lambda: key_of(n1) == key and pending(n1), "the rotation waits")
        finally:
            pathlib.Path(go).touch()
    lab.each(lambda step: step(), [join, remove])
    wait_retired(lab, [n1, n2, n3], key)
    lab.wait_healthy(60, members=[n1, n2, n3])


def test_supplied_and_unknown_secrets_are_left_alone(build):
    lab = build()
    n1, n2, w = lab.hosts.values()

    def removal_changes():
        key, password = key_of(n1), password_of(n1)
        told = n1.replctl("witness", "unregister", "--node", "w").err
        changes = key_of(n1) != key, password_of(n1) != password
        assert ("replctl cluster key" not in told, "replctl cluster password" not in told) == changes
        lab.join(w, n1)
        lab.wait_healthy(60)
        return changes

    # As after an upgrade from a release that kept no record.
    n1.replctl("cluster", "pause")
    lab.each(lambda host: host.stop_daemon(), lab.hosts.values())
    for host in lab.hosts.values():
        pathlib.Path(host.dir, "state", "secrets.json").unlink(missing_ok=True)
    lab.each(lab.start_daemon, lab.hosts.values())
    n1.replctl("cluster", "resume")
    lab.wait_healthy(60)
    assert origins(n2) == ["warning", "warning"]
    assert removal_changes() == (False, False)

    n2.replctl("cluster", "key")
    settings.write_file(os.path.join(n2.dir, "own"), "a-password-of-exactly-32-letters\n")
    n2.replctl("cluster", "password", "--file", "own")
    assert origins(n2) == ["ok"]
    assert removal_changes() == (True, False)

    n2.replctl("cluster", "password", "--generate")
    assert origins(n2) == []
    assert removal_changes() == (True, True)


@pytest.mark.parametrize("rotations", [1, 2])
def test_a_restore_does_not_bring_back_a_removed_hosts_password(new_lab, rotations):
    lab = new_lab()
    lab.build(data=3, settings_=PATIENT, options={**restorable.options(lab), **WITH_PASSWORD})
    n1, n2, n3, w = lab.hosts.values()
    restorable.back_up(lab, "first")
    password = password_of(n3)
    moment = restorable.mistake(n1)
    n3.replctl("node", "leave")
    if rotations == 2:
        n1.replctl("cluster", "password", "--generate")
    n1.replctl("cluster", "restore", "--to", moment, "--yes", limit=240)
    wait_for(lambda: not logs_in(n3, n1, password), 30, "the restored password is replaced")
    lab.wait_healthy(120, members=[n1, n2, w])
    restorable.has_data(lab, restored=True)


def test_a_member_from_a_snapshot_gets_the_key_with_a_token(build):
    lab = build()
    n1, _, w = lab.hosts.values()
    key = key_of(w)
    n1.replctl("cluster", "key")
    w.stop_daemon()
    settings.write_file(w.key_file, key)
    os.unlink(os.path.join(w.dir, "state", "secrets.json"))
    lab.start_daemon(w)
    assert lab.join(w, n1, token=False, check=False).code == 2
    wait_for(lambda: not lab.show(n1)["nodes"][2]["reachable"], 30, "w gets no link")
    lab.join(w, n1)
    lab.wait_healthy(60)


def test_a_node_that_leaves_right_after_its_start_releases_its_server(new_lab):
    """R9 keeps it from voting for the new leader, and the rotation then ends its links."""
    lab = new_lab().build(settings_={**PATIENT, "lease_duration": "30s"}, options=WITH_PASSWORD)
    n1, n2, n3, w = lab.hosts.values()
    n3.stop_daemon()
    n3.stop_server()
    n2.replctl("standby", "switchover", "--force")
    lab.wait_healthy(60, members=[n1, n2, w])
    lab.start_daemon(n3)
    wait_for(lambda: lab.streaming(n3, n2), 20, "n3 follows the new primary")
    n3.replctl("node", "leave")
    assert not pathlib.Path(n3.data, "repld.member").exists()
    assert n3.value("select pg_promote()", deadline=60)
    holds_for(3, lambda: lab.primaries([n3]), "its owner can use the server")


def test_a_paused_primary_that_was_removed_stops(build):
    """R11. In a pause no lease ends its writes; only the notice does."""
    lab = build()
    n1, n2, w = lab.hosts.values()
    lab.set_synchronous(0)
    key = key_of(n1)
    n1.replctl("cluster", "pause")
    wait_for(lambda: lab.show(n2)["paused"], 20, "n2 knows of the pause")
    lab.network.cut("n1", "drop")
    wait_for(lambda: n2.replctl("cluster", "resume", "--force", "--yes", check=False).code == 0, 60, "the pause is overridden")
    wait_for(lambda: n2.replctl("primary", "unregister", "--node", "n1", check=False).code == 0, 60, "n1 is removed")
    wait_retired(lab, [n2, w], key)
    assert lab.primaries([n1]) == [n1]
    postmaster = n2.postmaster()
    lab.network.heal()
    wait_for(lambda: not lab.primaries([n1]), 40, "n1 stops")
    wait_for(lambda: n1.replctl("doctor", check=False).code == 2, 30, "n1 knows that it is no member")
    assert lab.primaries() == [n2] and n2.postmaster() == postmaster


@pytest.mark.parametrize("dialer", ["lost", "member"])
def test_a_lost_primary_stops_after_two_rotations(build, dialer):
    """R41, whichever side can open a connection."""
    lab = build(witness=False)
    n1, n2 = lab.hosts.values()
    key = key_of(n1)
    lab.network.cut_pair("n1", "n2")
    wait_for(lambda: n2.replctl("cluster", "force-quorum", "--lost", "n1", "--yes", check=False).code == 0, 60, "a quorum is forced")
    wait_retired(lab, [n2], key)
    n2.replctl("cluster", "key")
    assert lab.primaries() == [n1, n2]
    # The side that must not be dialed listens elsewhere.
    deaf = n1 if dialer == "lost" else n2
    moved = settings.repld_text(deaf).replace(f"listen: {deaf.address}:7432", f"listen: {deaf.address}:7433")
    settings.write_file(deaf.config, moved)
    deaf.stop_daemon()
    lab.start_daemon(deaf)
    wait_for(lambda: lab.primaries() == [n1, n2], 40, "both sides accept writes")
    lab.network.heal()
    wait_for(lambda: lab.primaries() == [n2], 40, "n1 stops")
    advised = wait_for(lambda: n1.replctl("cluster", "explain", form="json").json["recommendation"], 30, "n1 has advice")
    assert advised["action"] == "join"
