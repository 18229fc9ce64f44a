"""The packages: lintian's verdict, installation, a lost host, upgrade, removal; and the RPMs."""
import glob
import json
import os
import re
import shutil
import time

import pytest

from booted import wait_for
from cluster import CONFIG, UNIT, WITNESS_YAML, package, postmaster, sql
from conftest import REPOSITORY, with_all
from images import run
from lab.lab import find_program

pytestmark = with_all
with_released = pytest.mark.skipif("REPLD_RELEASED" not in os.environ, reason="REPLD_RELEASED names no programs of a release")
WRITTEN_BY_HAND = {"/etc/repld", "/etc/repld/repld.yaml", "/etc/sudoers.d/repld", f"{CONFIG}/conf.d/repld.conf"}
# What the packages of RHEL 9 provide. tests/tools/portable.sh checks the symbol versions.
RHEL_9 = re.compile(r"/bin/sh|shadow-utils|coreutils|gawk|gzip|sed|rtld\(GNU_HASH\)|rpmlib\(.*|"
                    r"(ld-linux-x86-64\.so\.2|lib[cm]\.so\.6|libgcc_s\.so\.1|lib(ssl|crypto)\.so\.3|libpq\.so\.5)\(.*\)\(64bit\)")


def processes(host):
    return set(host.run("pgrep -l '^repld'", check=False).stdout.splitlines())


def files_left(host):
    """Those with repld in their name, except the package file, logs and the data directory (docs/footprint.md)."""
    return set(host.run("find /etc /usr /var/lib -name '*repld*' -not -path '/var/lib/postgresql/*';"
                        "find /etc/repld /var/lib/repld 2>/dev/null || true").stdout.split())


def repacked(path, target, suffix, change=lambda tree: None):
    """The same package with a suffix to its version."""
    tree = target.with_suffix(".tree")
    run("dpkg-deb", "-R", path, str(tree))
    control = tree / "DEBIAN/control"
    control.write_text(re.sub(r"^Version: .*", rf"\g<0>{suffix}", control.read_text(), flags=re.M))
    change(tree)
    run("dpkg-deb", "-Znone", "--root-owner-group", "-b", str(tree), str(target))
    shutil.rmtree(tree)
    return target


def newer(path, directory):
    return repacked(path, directory / "newer.deb", "+1")


def install_released(cluster, directory):
    """A cluster of the programs in REPLD_RELEASED. Each host has their package in /srv/repld.deb, and today's in /srv/new.deb."""
    def put_released(tree):
        for name in ("DEBIAN/preinst", "DEBIAN/md5sums"):
            (tree / name).unlink()
        for program in (tree / "usr/bin").iterdir():
            program.unlink()
            if found := find_program(program.name, os.environ["REPLD_RELEASED"]):
                shutil.copy(found, program)
    for name, hosts in (("repld", cluster.data), ("repld-witness", [cluster.w])):
        old = repacked(package(name), directory / f"{name}.deb", "~released", put_released)
        for host in hosts:
            host.run("mv /srv/repld*.deb /srv/new.deb")
            shutil.copy(old, host.path("/srv/repld.deb"))
    return cluster.install()


def refusal(host, command):
    """The output of an upgrade that fails, and leaves the installed package as it was."""
    state = "sha256sum /usr/bin/repl[dc]*; dpkg-query -W -f '${Status} ${Version}' 'repld*' 2>&1; ls -d /usr/lib/repld* 2>&1 || true"
    before = host.run(state).stdout
    done = host.run(command, check=False)
    assert done.returncode and host.run(state).stdout == before, done
    return done.stdout


def versions(host):
    return {node["name"]: node["repld_version"] for node in json.loads(host.run("replctl cluster show --format json").stdout)["nodes"]}


@pytest.mark.skipif(not shutil.which("lintian"), reason="lintian is not installed")
def test_lintian_finds_nothing():
    run("lintian", "--fail-on", "error,warning", package("repld"), package("repld-witness"))


def test_the_libpq_of_postgresql_13_is_enough():
    """RHEL 9 has that one. Its functions have no symbol versions, but Debian knows when each was added."""
    assert int(re.search(r"libpq5 \(>= (\d+)", run("dpkg-deb", "-f", package("repld"), "Depends"))[1]) <= 13


def test_installation_starts_nothing(new_cluster):
    cluster = new_cluster(["n1", "w"])
    before = postmaster(cluster.n1)
    for host in cluster.hosts:
        host.run("apt-get install /srv/repld*.deb")
        assert not processes(host)
        assert "repld" not in host.run("systemctl list-unit-files --state=enabled").stdout
        units = host.run("cd /lib/systemd/system; ls repld*.service").stdout.replace("@.", "@x.").split()
        assert host.run(f"systemd-analyze verify --man=no {' '.join(units)}").stdout == ""
    assert postmaster(cluster.n1) == before
    cluster.n1.run(f"systemctl restart {UNIT}")


def test_a_lost_host_boots_as_a_standby(cluster):
    old, new, began = cluster.primary(), cluster.standby(), time.monotonic()
    old.pull_plug()
    wait_for(lambda: cluster.primary() is new, "the failover")
    old.boot()
    assert cluster.wait_healthy() is new
    outcome = cluster.outcome_since(began)
    assert (outcome.lost, outcome.primaries) == (0, [old.name, new.name])
    assert old.run("systemctl --failed --no-legend").stdout == ""


def test_a_package_upgrade_leaves_the_primary_alone(cluster, tmp_path):
    primary, began = cluster.primary(), time.monotonic()
    server, before = postmaster(primary), processes(primary)
    shutil.copy(newer(package("repld"), tmp_path), primary.path("/srv"))
    primary.run("apt-get install /srv/newer.deb")
    assert cluster.wait_healthy() is primary and postmaster(primary) == server
    assert len(processes(primary)) == 2 and not processes(primary) & before
    outcome = cluster.outcome_since(began)
    assert (outcome.lost, outcome.primaries) == (0, [primary.name])


def test_an_upgrade_checks_the_directory_that_a_unit_names(new_cluster, tmp_path):
    host = new_cluster(["w"]).w
    host.run("mkdir -p /etc/repld /srv/clusters /etc/systemd/system/repld-witness.service.d")
    host.write("/etc/systemd/system/repld-witness.service.d/clusters.conf",
               "[Service]\nExecStart=\nExecStart=/usr/bin/repld --config /srv/clusters\n")
    for path in ("/etc/repld/repld.yaml", "/srv/clusters/shop.yml"):
        host.write(path, "node: [\n")
    host.run("apt-get install /srv/repld*.deb")   # a first installation checks nothing
    shutil.copy(newer(package("repld-witness"), tmp_path), host.path("/srv"))
    host.run("mount -t tmpfs -o noexec tmpfs /tmp; mount -t tmpfs -o noexec tmpfs /var/tmp")
    for path in ("/etc/repld/repld.yaml", "/srv/clusters/shop.yml"):
        assert path in refusal(host, "dpkg -i /srv/newer.deb")
        host.write(path, WITNESS_YAML)
    host.run("dpkg -i /srv/newer.deb")


@with_released
def test_upgrade_from_the_previous_release_and_back(new_cluster, tmp_path):
    cluster = install_released(new_cluster(), tmp_path)
    before, server, began = versions(cluster.n1), postmaster(cluster.n1), time.monotonic()
    for host in (cluster.w, cluster.n1):
        host.run("dpkg -i /srv/new.deb")
        cluster.wait_until_all_vote()
        assert versions(cluster.n2)[host.name] != before[host.name]
    for host in (cluster.n1, cluster.w):
        host.run("apt-get install --allow-downgrades /srv/repld.deb")
        cluster.wait_until_all_vote()
    assert versions(cluster.n2) == before and postmaster(cluster.n1) == server
    outcome = cluster.outcome_since(began)
    assert (outcome.lost, outcome.primaries) == (0, ["n1"])


@with_released
def test_skipping_a_release_needs_all_daemons_stopped(new_cluster, tmp_path):
    cluster = install_released(new_cluster(), tmp_path)
    before, server, began = versions(cluster.n1), postmaster(cluster.n1), time.monotonic()
    for host in (cluster.w, cluster.n1):
        assert "replctl cluster pause" in refusal(host, "dpkg -i /srv/new.deb")
        cluster.wait_until_all_vote()
    units = {host: "repld repld-guard" if host in cluster.data else "repld-witness" for host in cluster.hosts}
    cluster.n1.run("replctl cluster pause --reason upgrade")
    for command in ("systemctl stop {}", "dpkg -i /srv/new.deb", "systemctl start {}"):
        for host in cluster.hosts:
            host.run(command.format(units[host]))
    wait_for(lambda: cluster.n1.run("replctl cluster resume", check=False).returncode == 0, "the pause ends")
    assert cluster.wait_healthy() is cluster.n1 and postmaster(cluster.n1) == server
    assert not versions(cluster.n1).items() & before.items()
    outcome = cluster.outcome_since(began)
    assert (outcome.lost, outcome.primaries) == (0, ["n1"])


def test_removal_leaves_postgresql_running(new_cluster):
    cluster = new_cluster().install("service", lease_duration="3s")
    server = postmaster(cluster.n1)
    refused = cluster.n1.run("apt-get remove repld", check=False)
    assert refused.returncode and "replctl cluster pause" in refused.stdout
    assert processes(cluster.n1) and postmaster(cluster.n1) == server
    cluster.n1.run("replctl cluster pause --reason uninstall")
    for host in (cluster.n2, cluster.n1):
        before = postmaster(host)
        host.run("apt-get remove repld")
        # No process of repld is left that could fence the server later.
        assert not processes(host)
        assert postmaster(host) == before and sql(host, "select count(*) > 0 from probe") == [(True,)]
        host.run("apt-get purge repld")
        assert files_left(host) - {f"{CONFIG}/postgresql.conf.repld-old"} == WRITTEN_BY_HAND   # the original, saved by the join
    began = time.monotonic()
    cluster.n1.run(f"systemctl restart {UNIT}")
    assert cluster.outcome_since(began).primaries == ["n1"]
    cluster.w.run("apt-get purge repld-witness")
    assert files_left(cluster.w) == {"/etc/repld", "/etc/repld/repld.yaml"}


@pytest.mark.skipif(not shutil.which("rpmbuild"), reason="rpm is not installed")
def test_rpms_install_and_uninstall(new_cluster, tmp_path):
    """On Debian, with its rpm and libraries."""
    run(f"{REPOSITORY}/config/packages/build.sh", "rpm",
        env={"REPLD_BUILD": f"{REPOSITORY}/build/release", **os.environ, "REPLD_PACKAGES": str(tmp_path)})
    host = new_cluster(["w"]).w
    host.run('apt-get install rpm; apt-get satisfy "$(dpkg-deb -f /srv/repld*.deb Depends)"')
    for name, user in (("repld", "postgres"), ("repld-witness", "repld")):
        (path,) = glob.glob(f"{tmp_path}/{name}-[0-9]*.rpm")
        assert [needed for needed in run("rpm", "-qpR", path).splitlines() if not RHEL_9.fullmatch(needed)] == []
        shutil.copy(path, host.path("/srv/package.rpm"))
        host.run("rpm -i --nodeps /srv/package.rpm")
        assert not processes(host)
        assert host.run("stat -c %U /etc/repld /var/lib/repld").stdout.split() == [user, user]
        if name == "repld":
            assert "start-check" in host.read("/usr/lib/systemd/system/postgresql-15.service.d/repld.conf")
        else:
            host.run("replctl setup --witness")
            assert processes(host)
        host.write("/etc/repld/other.yaml", "node: [\n")
        upgrade = "rpm -U --nodeps --replacepkgs /srv/package.rpm"
        refused = host.run(upgrade, check=False)
        assert refused.returncode and "/etc/repld/other.yaml" in refused.stdout
        host.run(f"rm /etc/repld/other.yaml; {upgrade}")
        host.run(f"rpm -e --nodeps {name}")
        assert not processes(host)
        assert not [path for path in files_left(host) if path.startswith("/usr/")]
        host.run("rm -r /etc/repld /var/lib/repld")
