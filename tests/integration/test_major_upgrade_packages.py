"""The major upgrade on hosts laid out by Debian's packages: a folder, a configuration and a command for each version. n1 and
n2 share the machine's folders, as two clusters of one host would."""
import os
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import SETTINGS, diagnosed, needs_product
from lab import sandbox, settings
from lab.lab import Lab, find_bin_dir, wait_for
from lab.overlay import memory, over
from lab.versions import version_of
from upgraded import begin_upgrade, pg_upgrade_of, programs_of

FOLDERS = {"/etc/postgresql": "etc", "/var/lib/postgresql": "data", "/usr/lib/postgresql": "programs"}
OWN = """listen_addresses = '*'
unix_socket_directories = '{run}'
wal_log_hints = on
shared_buffers = 32MB
ssl = off
old_snapshot_threshold = 1h
"""


@pytest.fixture(scope="module")
def debian():
    needs_product()
    if sandbox.mode() != "root" or not shutil.which("pg_createcluster"):
        pytest.skip("needs root, mounts and Debian's postgresql-common")
    if version_of(find_bin_dir()) != 15 or not find_bin_dir().startswith("/usr/lib/postgresql"):
        pytest.skip("the servers are not of Debian's PostgreSQL 15")
    programs = programs_of(17)
    with memory(os.path.join(sandbox.directory(), "packages")) as place:
        mounts = [over(folder, os.path.join(place, name)) for folder, name in FOLDERS.items()]
        with mounts[0], mounts[1], mounts[2]:
            os.makedirs("/usr/lib/postgresql/17")
            os.symlink(programs, "/usr/lib/postgresql/17/bin")
            os.makedirs("/run/postgresql", exist_ok=True)
            sandbox.give("/run/postgresql")
            with diagnosed(Lab("debian")) as lab:
                yield build(lab)


def make_server(host, version, port):
    """As an administrator does, or the package at its installation."""
    host.run("pg_createcluster", str(version), host.name, "--port", str(port), "--user", sandbox.server_user()[2], "--socketdir",
             host.run_dir, "--logfile", os.path.join(host.dir, "log", f"{version}.log"), "--start-conf", "manual", "--",
             "--auth=trust", unprivileged=False)


def build(lab):
    for number in (1, 2):
        host = lab.add(f"n{number}", number)
        host.data, host.port = f"/var/lib/postgresql/15/{host.name}", 5430 + number
        make_server(host, 15, host.port)
        folder = f"/etc/postgresql/15/{host.name}"
        settings.write_file(f"{folder}/conf.d/own.conf", OWN.format(run=host.run_dir), 0o644)
        net = lab.network.net
        settings.write_file(f"{folder}/pg_hba.conf", "local all all trust\nlocal replication all trust\n"
                            f"host all all {net} trust\nhost replication all {net} trust\n", 0o640)
        command = f"pg_ctlcluster 15 {host.name}"
        host.options["yaml"] = settings.repld_text(host).replace(
            f"  bin_directory: {lab.bin_dir}\n", f"  service: {{start: {command} start, stop: {command} stop}}\n")
        settings.write_repld(host)
    lab.add("w", 9, role="witness")
    lab["n1"].run("pg_ctlcluster", "15", "n1", "start")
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
        host.data = f"/var/lib/postgresql/{version}/{host.name}"
    primary = lab.wait_healthy(180)
    for host in lab.data_hosts():
        assert host.value("select current_setting('server_version_num')::int / 10000") == version
        assert host.value("select count(*) from kept") == 10000
        assert host.value("show data_directory") == host.data
        assert host.value("show config_file") == f"/etc/postgresql/{version}/{host.name}/postgresql.conf"
    return primary


def hold_new_data(host):
    """Once they grow, root's folder in them: repld cannot remove it."""
    place = host.data + ".repld-upgrade"
    wait_for(lambda: os.path.exists(os.path.join(place, "PG_VERSION")), 60, "the new data grow")
    held = os.path.join(place, "held")
    os.makedirs(os.path.join(held, "by root"))
    return held


def test_a_server_of_the_package_stands_in_the_way(debian):
    host = debian["n1"]
    make_server(host, 17, 5499)
    refused = host.replctl("cluster", "upgrade", "--to", "17", check=False, limit=120)
    assert refused.code == 2 and "pg_dropcluster" in refused.err, refused
    host.run("pg_dropcluster", "17", "n1", unprivileged=False)
    told = host.replctl("cluster", "upgrade", "--to", "17", "--dry-run", limit=120)
    assert "/var/lib/postgresql/17/n1" in told.out and "old_snapshot_threshold" in told.out, told
    assert not os.path.exists("/etc/postgresql/17/n1") and serves(debian, 15) is host


def test_a_prepared_configuration(debian):
    """It is the owner's: lines that the new version does not know are named, and stay. So does the folder, although an
    attempt before could not remove the new data, and its successor does."""
    host = debian["n1"]
    with ThreadPoolExecutor(1) as pool:
        told = pool.submit(host.replctl, "cluster", "upgrade", "--to", "17", "--dry-run", limit=120)
        held = hold_new_data(host)
        said = told.result()
    assert "could not remove the new data" in said.out + said.err, said
    shutil.rmtree(held)
    parent, prepared = "/etc/postgresql/17", "/etc/postgresql/17/n1"
    was_there = os.path.exists(parent)
    os.makedirs(parent, exist_ok=True)
    host.run("cp", "-a", "/etc/postgresql/15/n1", prepared, unprivileged=False)
    host.run("sed", "-i", "s#postgresql/15/#postgresql/17/#", f"{prepared}/postgresql.conf",
             unprivileged=False)
    refused = host.replctl("cluster", "upgrade", "--to", "17", "--dry-run", check=False, limit=120)
    place = f'old_snapshot_threshold in "{prepared}/conf.d/own.conf" line 6'
    assert refused.code == 2 and place in refused.out, refused
    with open(f"{prepared}/conf.d/own.conf", encoding="utf-8") as file:
        assert file.read() == OWN.format(run=host.run_dir)
    host.run("sed", "-i", "/old_snapshot_threshold/d", f"{prepared}/conf.d/own.conf", unprivileged=False)
    host.replctl("cluster", "upgrade", "--to", "17", "--dry-run", limit=120)
    assert os.path.exists(f"{prepared}/conf.d/own.conf") and not os.path.exists(os.path.dirname(held))
    shutil.rmtree(prepared if was_there else parent)


def test_the_daemon_dies(debian):
    """An earlier upgrade, which somebody has taken back by hand, has left its record."""
    primary = debian.primary()
    name = primary.name
    values = {"data_directory": f"/var/lib/postgresql/%d/{name}", "start": f"pg_ctlcluster %d {name} start",
              "stop": f"pg_ctlcluster %d {name} stop"}
    record = "repld-upgraded 1\n17\n" + "".join(f"{key}\n{value % 15}\n{value % 17}\n" for key, value in values.items())
    settings.write_file(os.path.join(primary.dir, "state", "repld.yaml.upgraded"), record)
    command = begin_upgrade(primary, 17, "/usr/lib/postgresql/17/bin")
    linked = os.path.join(primary.data + ".repld-old-pg15", "global", "pg_control.old")
    wait_for(lambda: os.path.exists(linked), 90, "pg_upgrade links the files")
    primary.stop_daemon(signal.SIGKILL)
    command.wait(30)
    debian.start_daemon(primary)
    assert serves(debian, 15) is primary
    # The files of the attempt are removed while the old server serves.
    wait_for(lambda: primary.replctl("cluster", "upgrade", "--to", "17", "--dry-run", check=False, limit=120).code == 0, 30,
             "another upgrade may begin")


def test_going_back(debian):
    """pg_upgrade is killed while it works: everything is as before. New data that cannot be removed keep no server down; the
    next attempt removes them."""
    primary = debian.primary()
    folder = "/usr/lib/postgresql/17/bin"
    command = begin_upgrade(primary, 17, folder)
    held = hold_new_data(primary)
    os.kill(wait_for(lambda: pg_upgrade_of(primary, folder), 90, "pg_upgrade works"), signal.SIGKILL)
    assert command.wait(120) == 5
    assert serves(debian, 15) is primary and not debian.show(primary)["paused"]
    shutil.rmtree(held)
    assert not os.path.exists("/etc/postgresql/17/n1") and not os.path.exists("/var/lib/postgresql/17/n1")


def test_upgrade(debian):
    """Both hosts have the new version's folders; daemons that start again find them, and nobody needs the old ones."""
    primary = debian.primary()
    debian["n2"].replctl("cluster", "upgrade", "--to", "17", limit=240)
    assert serves(debian, 17) is primary
    for host in debian.data_hosts():
        checked = host.replctl("config", "check").out
        assert f"/var/lib/postgresql/17/{host.name}" in checked and f"pg_ctlcluster 17 {host.name} start" in checked, checked
        assert os.path.exists(f"/etc/postgresql/15/{host.name}/postgresql.conf")
        host.run("pg_conftool", "15", host.name, "set", "port", "5499", unprivileged=False)
        host.run("pg_dropcluster", "15", host.name, unprivileged=False)
        host.stop_daemon()
        debian.start_daemon(host)
        debian.wait_healthy(60)
    debian["n2"].replctl("standby", "switchover", limit=90)
    assert serves(debian, 17) is debian["n2"]
    debian["n2"].kill_postmaster()
    wait_for(lambda: debian.primary() is not None, 40, "a primary")
    serves(debian, 17)
