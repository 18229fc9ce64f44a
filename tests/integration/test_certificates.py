"""Certificates of the site's own authority in place of the cluster key."""
import hashlib
import os
import ssl
import time

import pytest

from conftest import PATIENT, PATIENT_LEASE, Shelf, needs_product
from lab import sandbox, settings
from lab.lab import holds_for, wait_for, writes_continue
from lab.pki import Site


@pytest.fixture(scope="module")
def site():
    made = Site(os.path.join(sandbox.directory(), "site"))
    yield made
    made.close()


@pytest.fixture(scope="module")
def trio_shelf(site):
    needs_product()
    shelf = Shelf(lambda lab: lab.build(data=3, witness=True, settings_=PATIENT, options={"site": site}))
    yield shelf
    shelf.drop()


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def warnings(lab, host):
    return " ".join(one["text"] for one in lab.show(host)["warnings"])


def findings(host, check):
    told = host.replctl("doctor", check=False, form="json").json["findings"]
    return [one for one in told if one["check"] == check]


def standby_of(lab):
    return next(host for host in lab.data_hosts() if host is not lab.primary())


def restart(lab, host):
    host.stop_daemon()
    lab.start_daemon(host)


def logged(host, text, since=0):
    return text in host.log_text()[since:]


def test_created_and_joined_without_any_key(trio):
    for host in trio.hosts.values():
        assert not os.path.exists(host.key_file), f"{host.name} has got a key"
    found = findings(trio["n1"], "certificate")
    assert len(found) == 4 and {one["verdict"] for one in found} == {"ok"}, found
    assert not findings(trio["n1"], "cluster key")
    assert {one["verdict"] for one in findings(trio["n1"], "peer ports")} == {"ok"}


def test_replctl_asks_the_others_when_its_daemon_is_down(trio):
    silent = standby_of(trio)
    silent.stop_daemon()
    shown = silent.replctl("cluster", "show", check=False)
    assert trio.primary().node_name in shown.out, shown
    trio.start_daemon(silent)


def test_a_host_with_a_foreign_certificate_copies_nothing(trio, site):
    stranger = Site(os.path.join(trio.dir, "elsewhere"), "Elsewhere CA")
    host = trio.add("x", 21, role="witness", site=site)
    stranger.equip(host, believed=site.read("ca.crt") + stranger.read("ca.crt"))
    trio.start_daemon(host)
    refused = trio.join(host, trio["n2"], check=False)
    assert refused.code == 2 and "not signed by any CA in" in refused.err, refused
    assert len(trio.show(trio["n1"])["nodes"]) == 4
    by_certificate = trio.join(host, trio["n2"], token=False, check=False)
    assert "token" in by_certificate.err, "a certificate alone admits nobody"
    host.stop_daemon()
    del trio.hosts["x"]
    host.close()


def test_failover(trio):
    with trio.writers() as record:
        old, new, _ = trio.crash_primary(record)
        assert record.first(new.name), f"{new.name} has taken over from {old.name}"
    host = standby_of(trio)
    host.replctl("standby", "switchover", limit=60)
    assert trio.wait_healthy(60) is host


def test_renewed_while_all_runs(trio, site):
    """From another authority, as it happens each few years: both are believed while the hosts change."""
    primary = trio.primary()
    next_site = Site(os.path.join(trio.dir, "next"), "Next CA")
    both = site.read("ca.crt") + next_site.read("ca.crt")
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 50, 20, "writes")
        moment = time.monotonic_ns()
        for authority in (site, next_site):
            for host in trio.hosts.values():
                begin = len(host.log_text())
                authority.equip(host, believed=both)
                host.daemon.send_signal(1)  # else it looks every ten seconds
                wait_for(lambda h=host, b=begin: logged(h, "now using the certificate in", b), 15, "the new one is used")
        # New links are made with the new ones.
        for host in (trio["w"], standby_of(trio)):
            restart(trio, host)
        trio.wait_healthy()
        writes_continue(record, PATIENT_LEASE)
    assert record.failed(primary) == [], "no write fails"
    assert record.longest_gap(since=moment).seconds < PATIENT_LEASE and trio.primary() is primary
    for host in trio.hosts.values():
        site.equip(host, believed=both)
    wait_for(lambda: {one["verdict"] for one in findings(trio["n1"], "certificate")} == {"ok"}, 20, "all are right")


def test_a_slip_in_a_renewal_and_a_restart(trio, site):
    """A private key that others may read: told, and the primary's daemon goes on with the one before."""
    primary = trio.primary()
    path = os.path.join(primary.dir, "node.key")
    present = read(os.path.join(primary.dir, "node.crt"))
    copy = os.path.join(primary.dir, "state", "certificates.accepted")
    wait_for(lambda: present in read(copy), 15, "the present one is kept")
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 50, 20, "writes")
        os.chmod(path, 0o644)
        restart(trio, primary)
        wait_for(lambda: path in warnings(trio, primary), 15, "cluster show names the file")
        trio.wait_healthy()
        writes_continue(record, PATIENT_LEASE)
        os.chmod(path, 0o600)
        wait_for(lambda: path not in warnings(trio, primary), 15, "cluster show is content")
    assert record.failed(primary) == [] and trio.primary() is primary


def test_wrong_certificates(trio, site):
    """Of another authority, of another host, and expired: each is refused, and the log names the cause."""
    primary, standby = trio.primary(), standby_of(trio)
    stranger = Site(os.path.join(trio.dir, "stranger"), "Stranger CA")
    both = site.read("ca.crt") + stranger.read("ca.crt")
    right = (primary.node_name, trio["w"].node_name)

    def refused(equip, cause):
        standby.stop_daemon()
        begin = len(primary.log_text())
        equip()
        standby.start_daemon()
        wait_for(lambda: logged(primary, cause, begin), 20, f"the primary's log says: {cause}")

        def only_the_others():
            nodes = {node["name"]: node for node in trio.show(primary)["nodes"]}
            return not nodes[standby.node_name]["reachable"] and all(nodes[name]["reachable"] for name in right)
        wait_for(only_the_others, 10, "it is the only one that cannot be reached")

    refused(lambda: stranger.equip(standby, believed=both),
            f"The certificate of {standby.node_name} is not signed by any CA in")

    def as_another():
        site.equip(standby, names="DNS:db7")
        settings.write_file(standby.config, read(standby.config).replace(f"name: {standby.node_name}", "name: db7"))
    refused(as_another, "its certificate does not match any member of this cluster: It was issued for db7.")
    settings.write_repld(standby)

    site.equip(standby, ends=-60)
    checked = standby.replctl("config", "check", check=False)
    assert checked.code == 1 and "node.crt" in checked.err and "expired on" in checked.err, checked
    site.equip(standby, names="DNS:db7.example.com")
    checked = standby.replctl("config", "check", check=False)
    assert checked.code == 1 and "It was issued for db7.example.com" in checked.err, checked
    site.equip(standby)
    restart(trio, standby)
    trio.wait_healthy(60)


def test_doctor_warns_before_the_end(trio, site):
    standby = standby_of(trio)
    site.equip(standby, begins=-86400 * 60, ends=86400 * 2)
    standby.daemon.send_signal(1)

    def warned():
        return [one for one in findings(trio["n1"], "certificate")
                if one["node"] == standby.node_name and one["verdict"] == "warning" and "47 hours" in one["finding"]]
    found = wait_for(warned, 20, "doctor warns")
    assert "node.crt" in found[0]["hint"]
    site.equip(standby)


def test_from_the_key_to_certificates_and_back(new_lab, site):
    """Node by node, under load. No write fails, and no daemon takes the lead from the other."""
    lab = new_lab("moving")
    lab.build(data=2, witness=True, settings_=PATIENT)
    primary, hosts = lab.primary(), list(lab.hosts.values())
    assert not findings(lab["n1"], "certificate"), "who has none hears nothing of them"

    def restart_alone(host):
        """For a lease after its start a daemon promises nothing: two at once would cost the primary its majority."""
        restart(lab, host)
        holds_for(PATIENT_LEASE, lambda: lab.primaries() == [primary], "the primary stays")
        assert lab.wait_healthy() is primary

    def configure(host, wanted):
        host.options["site"] = wanted
        settings.write_repld(host)
        restart_alone(host)

    with lab.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 50, 20, "writes")
        for host in hosts:
            configure(host, site)
        told = wait_for(lambda: findings(lab["n1"], "cluster key"), 20, "doctor tells that no link needs the key")
        assert "not needed any more" in told[0]["finding"], told
        for host in hosts:
            os.unlink(host.key_file)
        for host in hosts:
            wait_for(lambda h=host: logged(h, "no longer accepting the cluster key"), 20, f"{host.name} has dropped the key")
        for host in hosts:
            restart_alone(host)
            assert not os.path.exists(os.path.join(host.dir, "state", "cluster.key.accepted"))
        lab["n2"].replctl("cluster", "key")
        assert len({read(host.key_file) for host in hosts}) == 1
        for host in hosts:
            configure(host, None)
    assert record.failed(primary) == [], "no write fails"
    assert lab.primary() is primary


def test_all_certificates_have_ended(trio, site):
    """Nobody has renewed them. The members know each other, and the cluster survives restarts and a cut of its network."""
    primary, hosts = trio.primary(), list(trio.hosts.values())
    for host in hosts:
        site.equip(host, ends=60)
        host.daemon.send_signal(1)

    def shown_by(host):
        return hashlib.sha256(ssl.PEM_cert_to_DER_cert(read(os.path.join(host.dir, "node.crt")))).hexdigest()
    wanted = {host.name: shown_by(host) for host in hosts}

    def all_are_known():
        kept = {host.name: read(os.path.join(host.dir, "state", "certificates.members")) for host in hosts}
        return all(wanted[other] in kept[name] for name in kept for other in wanted if other != name)
    wait_for(all_are_known, 50, "each member has kept what the others show")
    wait_for(lambda: all(f"{host.dir}/node.crt" in warnings(trio, primary) for host in hosts), 90,
             "cluster show tells of each one that has ended")
    found = findings(primary, "certificate")
    assert len(found) == len(hosts) and {one["verdict"] for one in found} == {"problem"}, found
    assert all("expired on" in one["finding"] for one in found), found

    # Every link is made anew, with the copies of the certificates.
    with trio.writers() as record:
        wait_for(lambda: len(record.acknowledged(primary.name)) > 50, 20, "writes")
        for host in hosts:
            restart(trio, host)
            writes_continue(record, PATIENT_LEASE)
            assert trio.wait_healthy() is primary
    assert record.failed(primary) == [], "no write fails"

    for host in hosts:
        trio.network.cut(host.name, "drop")
    time.sleep(3 * PATIENT_LEASE)
    trio.network.heal()
    trio.wait_healthy(60)

    stranger = trio.add("y", 22, role="witness", site=site)
    trio.start_daemon(stranger)
    refused = trio.join(stranger, trio["n2"], check=False)
    assert refused.code == 2 and "expired on" in refused.err, refused
    stranger.stop_daemon()
    del trio.hosts["y"]
    stranger.close()

    for host in hosts:
        site.equip(host)
        host.daemon.send_signal(1)
    wait_for(lambda: {one["verdict"] for one in findings(primary, "certificate")} == {"ok"}, 30, "all are renewed")
    wait_for(lambda: "node.crt" not in warnings(trio, primary), 15, "cluster show is content")
