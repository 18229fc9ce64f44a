"""The major upgrade on hosts as PGDG's packages lay them out on RHEL, Fedora and SUSE: /usr/pgsql-N/bin, /var/lib/pgsql/N/data
and a unit for each version. n2 has places of its owner's own, which repld.yaml names for both versions."""
import os
import shutil

import pytest

from conftest import SETTINGS, diagnosed, needs_product
from lab import sandbox, settings
from lab.host import Host
from lab.lab import Lab, find_bin_dir, wait_for
from lab.overlay import memory, over
from lab.versions import version_of
from upgraded import programs_of

OWN = "/srv/db"
# There is no systemd in a lab: the commands of both versions' units, and a script of n2's owner.
SYSTEMCTL = """#!/bin/sh
version=${2#postgresql-}
exec /usr/pgsql-$version/bin/pg_ctl "$1" -w -s -D /var/lib/pgsql/$version/data -l /var/lib/pgsql/$version/start.log
"""
SCRIPT = """#!/bin/sh
exec /usr/pgsql-{version}/bin/pg_ctl "$1" -w -s -D {own}/{name} -l {own}/{name}.log
"""
N1 = "  service: {start: systemctl start postgresql-15, stop: systemctl stop postgresql-15}\n"
N2 = f"""  service: {{start: {OWN}/old.sh start, stop: {OWN}/old.sh stop}}
  upgrade: {{to: 17, data_directory: {OWN}/new, start: {OWN}/new.sh start, stop: {OWN}/new.sh stop}}
"""
DATA = {"n1": {15: "/var/lib/pgsql/15/data", 17: "/var/lib/pgsql/17/data"}, "n2": {15: f"{OWN}/old", 17: f"{OWN}/new"}}


@pytest.fixture
def redhat():
    needs_product()
    if sandbox.mode() != "root":
        pytest.skip("needs root and mounts")
    old = find_bin_dir()
    if version_of(old) != 15:
        pytest.skip("the servers are not of PostgreSQL 15")
    programs = {15: old, 17: programs_of(17)}
    with (memory(os.path.join(sandbox.directory(), "folders")) as place, over("/usr", os.path.join(place, "usr")),
          over("/var/lib", os.path.join(place, "lib")), over("/srv", os.path.join(place, "srv"))):
        for version, folder in programs.items():
            os.makedirs(f"/usr/pgsql-{version}")
            os.symlink(folder, f"/usr/pgsql-{version}/bin")
        # The packages of both versions make their folders.
        for folder in ("/var/lib/pgsql", "/var/lib/pgsql/15", "/var/lib/pgsql/17", OWN):
            os.mkdir(folder, 0o700)
            sandbox.give(folder)
        if os.path.lexists("/usr/bin/systemctl"):
            os.unlink("/usr/bin/systemctl")
        settings.write_file("/usr/bin/systemctl", SYSTEMCTL, 0o755)
        for version, name in ((15, "old"), (17, "new")):
            settings.write_file(f"{OWN}/{name}.sh", SCRIPT.format(version=version, own=OWN, name=name), 0o755)
        with diagnosed(Lab("redhat", bin_dir="/usr/pgsql-15/bin")) as lab:
            yield build(lab)


def build(lab):
    for number, more in ((1, N1), (2, N2)):
        host = lab.add(f"n{number}", number)
        host.data = DATA[host.name][15]
        host.options["postgres"] = {"unix_socket_directories": f"'{host.run_dir}'", "log_directory": "'log'"}
        host.options["yaml"] = settings.repld_text(host).replace("postgres:\n", "postgres:\n" + more, 1)
        settings.write_repld(host)
        Host.initdb(host)
    lab.add("w", 9, role="witness")
    lab["n1"].start_server()
    lab["n1"].sql("create table kept as select generate_series(1, 10000) as n")
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    for name in ("n2", "w"):
        lab.join(lab[name], lab["n1"], replace=True)
    lab.wait_healthy()
    return lab


def serves(lab, version):
    for host in lab.data_hosts():
        host.data = DATA[host.name][version]
    primary = lab.wait_healthy(120)
    for host in lab.data_hosts():
        assert host.value("select current_setting('server_version_num')::int / 10000") == version
        assert host.value("select count(*) from kept") == 10000 and host.value("show data_directory") == host.data
    return primary


def test_upgrade(redhat):
    """Each host goes to its folder of the new version; daemons that start again find it with the same repld.yaml."""
    primary, standby = redhat["n1"], redhat["n2"]
    told = standby.replctl("cluster", "upgrade", "--to", "17", "--dry-run", limit=120)
    assert DATA["n1"][17] in told.out and DATA["n2"][17] in told.out, told
    assert serves(redhat, 15) is primary
    standby.replctl("cluster", "upgrade", "--to", "17", limit=240)
    assert serves(redhat, 17) is primary
    assert "reusing the existing data files" in standby.log_text()
    primary.replctl("cluster", "upgrade", "--drop-old", "--yes", limit=60)
    assert not os.listdir("/var/lib/pgsql/15") and not os.path.exists(f"{OWN}/old")
    # Nobody needs the old package any more.
    shutil.rmtree("/usr/pgsql-15")
    for host in (standby, primary):
        host.stop_daemon()
        redhat.start_daemon(host)
        redhat.wait_healthy(60)
    wait_for(lambda: standby.replctl("standby", "switchover", "--dry-run", check=False).code == 0, 30, "both have found their programs")
    primary.kill_postmaster()
    wait_for(lambda: redhat.primary() is not None, 40, "a primary")
    serves(redhat, 17)
