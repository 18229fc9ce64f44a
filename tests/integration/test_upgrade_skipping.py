"""A used cluster of the release before the previous one: its members are refused, so all hosts are upgraded in a pause."""
import signal

from conftest import needs_product
from guarded import wait_writes
from lab import processes
from lab.lab import wait_for
from released import (NEW, OLD, add_host, before_upgrade, build, check_gate, check_kept, fail_over, install, needs_released, stored,
                      version)

pytestmark = needs_released


def stop_repld(host):
    host.stop_daemon()
    if guard := host.guard_pid():
        processes.send(guard, signal.SIGTERM)
        assert processes.wait_gone([guard], 20)


def check_package_refuses(host, running):
    done = before_upgrade(host)
    assert done.code == 1 and "replctl cluster pause" in done.err, done
    assert [each for each in host.lab.hosts.values() if f'"{each.name}"' in done.err] == running, done


def reached(host):
    return {node["name"] for node in host.lab.show(host)["nodes"] if node["reachable"]}


def test_all_hosts_are_upgraded_in_a_pause(new_lab):
    needs_product()
    lab = new_lab()
    build(lab)
    before, primary, hosts = stored(lab), lab.primary(), list(lab.hosts.values())
    old_version, server, late = version(primary), primary.postmaster(), lab["n3"]
    for host in (primary, lab["w"]):
        check_package_refuses(host, hosts)

    with lab.writers([primary]) as record:
        wait_writes(record, primary)
        primary.replctl("cluster", "pause", "--reason", "upgrade")
        stop_repld(late)
        wait_for(lambda: all(late.name not in reached(host) for host in hosts if host is not late), 30, "the others miss it")
        check_package_refuses(late, [host for host in hosts if host is not late])
        lab.each(stop_repld, hosts)
        for host in hosts:
            passed = before_upgrade(host)
            assert (passed.code, passed.err) == (0, "")
            if host is not late:
                install(host, NEW)
        wait_writes(record, primary)

        # One host was forgotten. Its log gets the others' refusal.
        logged = len(late.log_text())
        lab.each(lab.start_daemon, hosts)
        told = wait_for(lambda: [line for line in late.log_text()[logged:].splitlines() if f"{old_version} on" in line], 30, "it is refused")
        wait_for(lambda: reached(primary) == set(lab.hosts) - {late.name}, 30, "only the upgraded members are linked")
        assert reached(late) == {late.name}
        stop_repld(late)
        assert before_upgrade(late).code == 0
        install(late, NEW)
        lab.start_daemon(late)

        assert lab.wait_healthy(60) is primary
        primary.replctl("cluster", "resume")
        assert lab.wait_healthy(60) is primary
        wait_writes(record, primary)
    assert record.refused() == [] and record.lost(primary) == [] and primary.postmaster() == server

    guest = add_host(lab, 4, OLD)
    refused = lab.join(guest, primary, replace=True, check=False)
    assert refused.code == 2 and old_version in refused.err and "HINT" in refused.err, refused
    lab.hosts.pop(guest.name).close()

    check_gate(lab)
    fail_over(lab)
    check_kept(lab, before)
    assert any("upgrade" in line.lower() for line in told), f"the refused member's log lacks the step to take: {told}"
