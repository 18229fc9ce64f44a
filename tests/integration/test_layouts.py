"""Hosts that are laid out as PGDG's packages do on RHEL, Fedora and SUSE: programs in /usr/pgsql-N/bin, data in
/var/lib/pgsql/N/data, sockets in /run/postgresql, the log inside of the data directory, a unit per version. The data of n2
are where PostgreSQL's manual puts them for a server from source. repld.yaml says where the data are and nothing else.
The hosts are in FIPS mode, as many of RHEL are: with OpenSSL's own module where LAB_FIPS names it (tests/lab/fips.py)."""
import os
import re
import shutil

import psycopg2
import pytest

from conftest import SETTINGS, diagnosed, needs_product
from lab import fips, processes, sandbox, settings
from lab.host import Host
from lab.lab import REPOSITORY, Lab, find_bin_dir, wait_for
from lab.overlay import memory, over

BY_HAND = "/usr/local/pgsql"
UNIT = """[Unit]
Description=PostgreSQL database server
[Service]
Type=notify
User=postgres
Environment=PGDATA={data}/
ExecStart={programs}/postmaster -D ${{PGDATA}}
"""


@pytest.fixture(scope="module")
def redhat():
    """n1 and n2 share such a machine's folders, as two servers of one host would; w is a witness."""
    needs_product()
    if sandbox.mode() == "loopback":
        pytest.skip("this machine allows no mounts")
    debian = find_bin_dir()
    version = os.path.basename(os.path.dirname(debian))
    with (memory(os.path.join(sandbox.directory(), "layout")) as place, over("/usr", os.path.join(place, "usr")),
          over("/var/lib", os.path.join(place, "lib"))):
        # Nothing is left where Debian has it.
        shutil.move("/usr/lib/postgresql", "/usr/lib/elsewhere")
        programs = f"/usr/pgsql-{version}/bin"
        os.makedirs(programs)
        moved = re.sub("^/usr/lib/postgresql/", "/usr/lib/elsewhere/", debian)  # a fetched version stays where it is
        for name in os.listdir(moved):
            os.symlink(f"{moved}/{name}", f"{programs}/{name}")
        home = f"/var/lib/pgsql/{version}"
        for folder in (home, BY_HAND, "/run/postgresql"):
            os.makedirs(folder)
            sandbox.give(folder)
        with diagnosed(Lab("redhat", bin_dir=programs, fips_mode=True)) as lab:
            yield build(lab, home, programs, version)


def build(lab, home, programs, version):
    for number, folder in ((1, home), (2, BY_HAND)):
        host = lab.add(f"n{number}", number)
        host.data, host.port = f"{folder}/data", 5431 + number
        host.options["postgres"] = {"unix_socket_directories": f"'/run/postgresql, {host.run_dir}'",
                                    "log_directory": "'log'", "log_filename": "'postgresql-%a.log'"}
        lines = settings.repld_text(host).splitlines(keepends=True)
        host.options["yaml"] = "".join(line for line in lines
                                       if "bin_directory" not in line and "local_conninfo" not in line)
        settings.write_repld(host)
        Host.initdb(host)
    units = "/usr/lib/systemd/system"
    os.makedirs(f"{units}/postgresql-{version}.service.d", exist_ok=True)
    with open(f"{units}/postgresql-{version}.service", "w", encoding="utf-8") as file:
        file.write(UNIT.format(data=lab["n1"].data, programs=programs))
    lab.add("w", 9, role="witness")
    lab["n1"].start_server()
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    for name in ("n2", "w"):
        lab.join(lab[name], lab["n1"], replace=True)
    lab.wait_healthy()
    return lab


def test_programs_and_socket_are_found(redhat):
    for host in redhat.data_hosts():
        told = host.replctl("config", "check").out
        assert "pgsql" in told, told
        wait_for(lambda host=host: host.replctl("node", "status", check=False).code == 0, 20, "the server is asked")


def test_hosts_are_in_fips_mode(redhat):
    """Otherwise the other tests would show nothing of it. FIPS does not approve of MD5."""
    for host in redhat.data_hosts():
        with pytest.raises(psycopg2.Error, match="could not compute MD5 hash"):
            host.sql("select md5('')")
        assert len(host.value("select sha256('')")) == 32
        for pid in (host.daemon.pid, host.postmaster()):
            with open(f"/proc/{pid}/maps", encoding="utf-8") as file:
                assert fips.module() in file.read(), processes.arguments(pid)


def test_failover_rewind_and_clone(redhat):
    old = redhat.primary()
    new = next(host for host in redhat.data_hosts() if host is not old)
    with redhat.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 100, 20, "writes")
        redhat.network.cut(old.name, "drop")
        wait_for(lambda: record.first(new.name), 30, "another one leads")
        redhat.network.heal()
        assert redhat.wait_healthy(60) is new
    assert "rewound to" in old.log_text() or "no rewind was required" in old.log_text()
    old.replctl("standby", "clone", "--yes", limit=120)
    redhat.wait_healthy(60)
    assert os.path.isdir(os.path.join(old.data, "log")), "its log is where it says"


def test_a_server_that_does_not_start_shows_its_log(redhat):
    """The log is found by the server's own words, not where another distribution has it."""
    primary = redhat.primary()
    standby = next(host for host in redhat.data_hosts() if host is not primary)
    with open(os.path.join(standby.data, "postgresql.auto.conf"), encoding="utf-8") as file:
        before = file.read()
    standby.sql("alter system set shared_preload_libraries = 'no_such_library'")
    standby.kill_postmaster()
    wait_for(lambda: "no_such_library" in standby.log_text(), 30, "the daemon says why it does not start")
    with open(os.path.join(standby.data, "postgresql.auto.conf"), "w", encoding="utf-8") as file:
        file.write(before)
    redhat.wait_healthy(60)


def test_unit_of_pgdg_is_known(redhat):
    """The findings of `doctor`, without the drop-in of systemd/ and with it."""
    os.makedirs("/run/systemd/system", exist_ok=True)
    unit = next(name for name in os.listdir("/usr/lib/systemd/system") if name.startswith("postgresql-")
                and name.endswith(".service"))

    def units():
        rows = redhat["w"].replctl("doctor", form="json", check=False).json["findings"]
        return [row["finding"] for row in rows if row["check"] == "units" and row["node"] == "n1"]
    assert f"{unit} starts PostgreSQL without asking repld" in units()
    shutil.copy(os.path.join(REPOSITORY, "systemd", "postgresql-NN.service.d", "repld.conf"),
                f"/usr/lib/systemd/system/{unit}.d/repld.conf")
    assert f"{unit} checks with repld before it starts PostgreSQL" in units()
    os.rmdir("/run/systemd/system")
