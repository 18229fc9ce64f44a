"""repld's own units: restarts, needrestart, status, the watchdog, invalid files, several clusters on one host."""
import time

import pytest

from booted import PATIENCE, wait_for
from cluster import DATA, PG, postmaster
from conftest import with_all


def show(host, unit, name):
    return host.run(f"systemctl show --value -p {name} {unit}").stdout.strip()


def guards(host):
    """Running guards; a replaced one may not have been reaped yet."""
    return host.run("pgrep -r R,S,D -x repld-guard", check=False).stdout.split()


def assert_harmless(cluster, script):
    """On the primary's host the script ends promptly, the units are active afterwards, and PostgreSQL does not notice."""
    primary, began = cluster.primary(), time.monotonic()
    server = postmaster(primary)
    primary.run(script, timeout=60)
    assert time.monotonic() - began < 20 * PATIENCE
    wait_for(lambda: guards(primary) == [show(primary, "repld-guard", "MainPID")], "the unit's guard is the only one")
    assert cluster.wait_healthy() is primary and postmaster(primary) == server
    wait_for(lambda: show(primary, "repld", "StatusText") == 'primary of cluster "main"', "the daemon reports no problem")
    assert primary.run("systemctl is-active repld repld-guard").stdout.split() == ["active", "active"]
    outcome = cluster.outcome_since(began)
    assert (outcome.lost, outcome.primaries) == (0, [primary.name])


def test_the_guard_and_the_daemon_see_one_boot_id(cluster):
    """A container mounts its own over the kernel's. A guard ignores a deadline that was stored under another one."""
    primary = cluster.primary()
    daemon, guard = (primary.run(f"cat /proc/{show(primary, unit, 'MainPID')}/root/proc/sys/kernel/random/boot_id").stdout
                     for unit in ("repld", "repld-guard"))
    assert daemon and guard == daemon


def test_needrestart(cluster):
    primary = cluster.primary()
    before = [show(primary, unit, "MainPID") for unit in ("repld", "repld-guard")]
    primary.run("NEEDRESTART_SUSPEND=1 apt-get install needrestart")
    # As dpkg replaces files. The guard is linked statically, so it is its own library.
    primary.run("""for file in $(realpath /usr/lib/*/libpq.so.5) /usr/bin/repld-guard; do
                       cp -a $file $file.new; mv $file.new $file
                   done""")
    assert_harmless(cluster, "needrestart -r a -l")
    assert not {show(primary, unit, "MainPID") for unit in ("repld", "repld-guard")} & set(before)
    primary.run("apt-get purge needrestart")


@with_all
@pytest.mark.parametrize("script", [
    "systemctl restart repld-guard",
    "systemctl restart repld repld-guard",
    "for i in 1 2 3; do systemctl restart repld-guard repld; done",
    "systemctl stop repld-guard repld; systemctl start repld repld-guard",
    "systemctl stop repld; systemctl restart repld-guard; systemctl start repld",
    "systemctl stop repld-guard; systemctl restart repld",
    "systemctl kill -s KILL repld-guard",
    "systemctl kill -s KILL repld-guard; until pgrep -r S -f 'repld-guard .*--detac[h]$'; do :; done; systemctl restart repld-guard repld",
])
def test_restarts_on_the_primary(cluster, script):
    assert_harmless(cluster, script)


@with_all
def test_restart_in_a_pause(cluster):
    assert_harmless(cluster, """replctl cluster pause --reason test
        for i in 1 2; do systemctl restart repld-guard repld; done
        until systemctl status repld | grep -q 'Status: .*primary.*paused'; do sleep 0.1; done; replctl cluster resume""")


@with_all
def test_restart_on_a_standby(cluster):
    standby = cluster.standby()
    server = postmaster(standby)
    standby.run("systemctl restart repld-guard")
    wait_for(lambda: guards(standby) == [show(standby, "repld-guard", "MainPID")], "the unit's guard is the only one")
    standby.run("systemctl stop repld repld-guard")
    assert guards(standby) == []
    wait_for(lambda: standby.name in show(cluster.primary(), "repld", "StatusText"), "the primary's status names the problem")
    standby.run("systemctl start repld")
    expected = f'standby of cluster "main", streaming from {cluster.wait_healthy().name}'
    wait_for(lambda: show(standby, "repld", "StatusText") == expected, "the standby's status")
    assert postmaster(standby) == server


@with_all
def test_a_primary_is_fenced_after_both_units_have_stopped(cluster):
    old, new, began = cluster.primary(), cluster.standby(), time.monotonic()
    old.run("systemctl stop repld repld-guard")
    assert old.run("systemctl is-active repld repld-guard", check=False).stdout.split() == ["inactive", "inactive"]
    wait_for(lambda: cluster.primary() is new, "the failover")
    assert cluster.outcome_since(began).primaries == [old.name, new.name]
    wait_for(lambda: not guards(old), "the interim guard has exited")
    old.run(f"test -e {DATA}/standby.signal; systemctl start repld")


@with_all
def test_hung_daemons_are_restarted(cluster):
    hung = {cluster.standby(): "repld", cluster.w: "repld-witness"}
    primary, server = cluster.primary(), postmaster(cluster.standby())
    healthy = show(primary, "repld", "MainPID")
    for host, unit in hung.items():
        cluster.wait_until_all_vote()
        pid = show(host, unit, "MainPID")
        host.run(f"kill -STOP {pid}")
        wait_for(lambda: show(host, unit, "MainPID") not in (pid, "0"), f"{unit} is restarted", 30)
        assert cluster.wait_healthy() is primary
    assert show(primary, "repld", "MainPID") == healthy and postmaster(cluster.standby()) == server


@with_all
def test_a_member_with_an_invalid_file(cluster):
    host = cluster.standby()
    valid = host.read("/etc/repld/repld.yaml")
    host.write("/etc/repld/repld.yaml", valid + "htp: {}\n")
    assert host.run("systemctl reload repld", check=False).returncode != 0
    wait_for(lambda: "htp" in show(host, "repld", "StatusText"), "the status shows the mistake")
    # Without the accepted copy it cannot start at all, and is restarted all the same.
    host.run("systemctl stop repld; rm /var/lib/repld/repld.yaml.accepted; systemctl start --no-block repld")
    wait_for(lambda: int(show(host, "repld", "NRestarts")) >= 2, "repld is restarted")
    host.write("/etc/repld/repld.yaml", valid)
    cluster.wait_healthy()
    wait_for(lambda: show(host, "repld", "ActiveState") == "active", "repld has started")
    host.run("systemctl reload repld")


@with_all
def test_an_invalid_first_file_does_not_loop(new_cluster):
    cluster = new_cluster(["n1", "w"])
    for host, unit in ((cluster.n1, "repld"), (cluster.w, "repld-witness")):
        host.run("apt-get install /srv/repld*.deb; cp /usr/share/doc/repld/config/repld.yaml /etc/repld; echo 'htp: {}' >> /etc/repld/repld.yaml")
        assert host.run(f"systemctl start {unit}", check=False).returncode != 0
        assert (show(host, unit, "ActiveState"), show(host, unit, "NRestarts")) == ("failed", "0")
        assert "htp" in show(host, unit, "StatusText")


@with_all
def test_two_clusters_on_one_host(new_cluster):
    cluster = new_cluster(["n1"])
    host, unit, replctl = cluster.n1, f"postgresql@{PG}-other", "replctl --config /etc/repld/other.yaml"
    cluster.prepare(host, "service")
    host.run(f"""replctl cluster create
        pg_createcluster {PG} other -o wal_log_hints=on -o listen_addresses='*' --start -- --no-sync""")
    settings = (f"node: {{id: 1, name: n1}}\npeer: {{advertise: {host.ip}:7433, listen: 0.0.0.0:7433, key_file: /etc/repld/other.key}}\n"
                f"postgres:\n  data_directory: /var/lib/postgresql/{PG}/other\n  conninfo: host={host.ip} port=5433 user=repld dbname=repld\n")
    host.write("/etc/repld/other.yaml", settings)
    assert host.run("systemctl start repld@other", check=False).returncode != 0
    assert "needs its own paths.state" in show(host, "repld@other", "StatusText")

    host.write("/etc/repld/other.yaml", settings + "paths: {state: /var/lib/repld-other, run: /run/repld-other}\n")
    host.run(f"systemctl enable --now repld-guard@other repld@other; {replctl} cluster create --name other")
    started = "psql -p 5433 -Atc 'select pg_is_in_recovery(), pg_postmaster_start_time()'"
    before = host.run(started, user="postgres").stdout
    host.run("systemctl restart repld-guard@other repld@other")
    wait_for(lambda: show(host, "repld@other", "StatusText").startswith('primary of cluster "other";'), "the instance leads again")
    assert before.startswith("f|") and host.run(started, user="postgres").stdout == before

    host.run(f"{replctl} cluster pause --reason restart; systemctl restart {unit}")
    assert host.run(started, user="postgres").stdout.startswith("f|")
    host.run(f"{replctl} cluster resume")
    host.reboot()
    for daemon, name in (("repld", "main"), ("repld@other", "other")):
        wait_for(lambda: show(host, daemon, "StatusText").startswith(f'primary of cluster "{name}";'), f"{daemon} leads after the boot")
    ready, postgres = show(host, "repld@other", "ActiveEnterTimestampMonotonic"), show(host, unit, "InactiveExitTimestampMonotonic")
    assert int(ready) <= int(postgres)

    host.run("replctl cluster pause --reason uninstall")
    assert "cannot be removed" in host.run("apt-get remove repld", check=False).stdout, "the instance is not paused"
