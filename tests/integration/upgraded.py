"""The common part of the tests of the major upgrade: a cluster, and the programs of a later version."""
import os
import subprocess

from conftest import SETTINGS, needs_product
from lab import processes, versions
from lab.lab import wait_for
from lab.versions import version_of


def programs_of(version):
    """Skips the test where they are not here."""
    return versions.programs(version)[1]


def refuses_columns(old, new):
    """The servers of some releases give each column an option that others of a later version refuse, as 17.12 and 18.6."""
    def knows(folder):
        with open(os.path.join(folder, "postgres"), "rb") as file:
            return b"pg_attver" in file.read()
    return knows(old) and not knows(new)


def begin_upgrade(host, to, folder, *more):
    """The command alone, to be killed."""
    words = [host.lab.binary("replctl"), "--config", host.config, "cluster", "upgrade", "--to", str(to), "--bin-directory",
             folder, *more]
    return subprocess.Popen(host.words(words), cwd=host.dir, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                            stderr=subprocess.DEVNULL, env=host.environment())


def pg_upgrade_of(host, folder):
    """Its process, once the old data are set aside; None before."""
    if not os.path.exists(host.data + ".repld-old-pg15"):
        return None
    words = [os.path.join(folder, "pg_upgrade")]
    return next((pid for pid in host.pids() if processes.arguments(pid)[:1] == words), None)


class Cluster:
    """n1 with some data, standbys of it and a witness; and the programs of a later version. Without `start` the hosts are
    there, and nothing runs."""

    def __init__(self, new_lab, to=17, old=None, postgres=None, checksums=False, data=2, settings=None, start=True, **options):
        needs_product()
        self.to, self.bin = to, programs_of(to)
        self.lab = new_lab("major")
        if old or version_of(self.lab.bin_dir) >= to:
            self.lab.bin_dir = programs_of(old or 15)
        for number in range(1, data + 1):
            # pg_upgrade asks a server that runs in the folder that postmaster.pid names, and takes no relative one.
            sockets = os.path.join(self.lab.dir, f"n{number}", "run")
            self.lab.add(f"n{number}", number, checksums=checksums,
                         postgres={"unix_socket_directories": f"'{sockets}'", **(postgres or {})}, **options)
        self.lab.add("w", 9, role="witness")
        self.primary, self.standby = self.lab["n1"], self.lab["n2"]
        if start:
            self.lab.start({**SETTINGS, **(settings or {})})
            self.fill()

    def fill(self):
        self.primary.sql("create table kept as select generate_series(1, 10000) as n")
        self.primary.sql("create index on kept (n)")

    def upgrade(self, *words, host=None, check=True):
        return (host or self.standby).replctl("cluster", "upgrade", "--to", str(self.to), "--bin-directory", self.bin, *words,
                                              limit=240, check=check)

    def begin(self):
        return begin_upgrade(self.primary, self.to, self.bin)

    def pg_upgrade(self):
        return pg_upgrade_of(self.primary, self.bin)

    def wait_linking(self):
        wait_for(lambda: os.path.exists(os.path.join(self.primary.data + ".repld-old-pg15", "global", "pg_control.old")), 90,
                 "pg_upgrade links the files")

    def serves(self, version, limit=120):
        """One primary and its standbys, all of this version and with all the data."""
        primary = self.lab.wait_healthy(limit)
        for host in self.lab.data_hosts():
            assert host.value("select current_setting('server_version_num')::int / 10000") == version
            assert host.value("select count(*) from kept") >= 10000
        return primary

    def leaves_nothing(self):
        assert not os.path.exists(self.primary.data + ".repld-upgrade")
        assert not os.path.exists(os.path.join(self.primary.dir, "state", "upgrade.json"))
