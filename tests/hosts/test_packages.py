"""The packages: lintian's verdict, installation, a lost host, upgrade, removal; and the RPMs."""
import glob
import os
import re
import shutil
import time

import pytest

from booted import wait_for
from cluster import CONFIG, UNIT, package, postmaster, sql
from conftest import REPOSITORY, with_all
from images import run

pytestmark = with_all
WRITTEN_BY_HAND = {"/etc/repld", "/etc/repld/repld.yaml", "/etc/sudoers.d/repld", f"{CONFIG}/conf.d/repld.conf"}
# What the packages of RHEL 9 provide. tests/tools/portable.sh checks the symbol versions.
RHEL_9 = re.compile(r"/bin/sh|shadow-utils|rtld\(GNU_HASH\)|rpmlib\(.*|"
                    r"(ld-linux-x86-64\.so\.2|lib[cm]\.so\.6|libgcc_s\.so\.1|lib(ssl|crypto)\.so\.3|libpq\.so\.5)\(.*\)\(64bit\)")


def processes(host):
    return set(host.run("pgrep -l '^repld'", check=False).stdout.splitlines())


def files_left(host):
    """Those with repld in their name, except the package file, logs and the data directory (docs/footprint.md)."""
    return set(host.run("find /etc /usr /var/lib -name '*repld*' -not -path '/var/lib/postgresql/*';"
                        "find /etc/repld /var/lib/repld 2>/dev/null || true").stdout.split())


def newer(path, directory):
    """The same package with a higher version."""
    run("dpkg-deb", "-R", path, f"{directory}/tree")
    control = directory / "tree/DEBIAN/control"
    control.write_text(re.sub(r"^Version: .*", r"\g<0>+1", control.read_text(), flags=re.M))
    run("dpkg-deb", "-Zgzip", "-z1", "--root-owner-group", "-b", f"{directory}/tree", f"{directory}/newer.deb")
    return f"{directory}/newer.deb"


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
        host.run(f"rpm -e --nodeps {name}")
        assert not processes(host)
        assert not [path for path in files_left(host) if path.startswith("/usr/")]
        host.run("rm -r /etc/repld /var/lib/repld")
