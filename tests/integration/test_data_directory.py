"""The data directory, its disk and the configuration files. Two data nodes and a witness, with an
archive. The group may read the data directories, and repld.yaml names them with a trailing slash."""
import contextlib
import fcntl
import glob
import os
import pathlib
import shutil
import signal
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

import restorable
from conftest import PATIENT, PATIENT_LEASE, SETTINGS, Shelf, needs_product
from hosts import folder, others
from lab import http, sandbox, settings
from lab.lab import holds_for, wait_for
from lab.loss import Loss
from lab.overlay import run

pytestmark = pytest.mark.skipif(sandbox.mode() == "loopback", reason="needs namespaces")
EXT4_IOC_SHUTDOWN = 0x8004587D


def build(lab):
    options = restorable.options(lab)
    lab.add("w", 9, role="witness")
    for number in (1, 2):
        host = lab.add(f"n{number}", number, **options)
        settings.write_file(host.config, settings.repld_text(host).replace(host.data, host.data + "/"))
    lab["n1"].initdb()
    run("chmod", "-R", "g+rX", lab["n1"].data)
    lab["n1"].start_server()
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1", **PATIENT, max_lag="10GB")
    for name in ("n2", "w"):
        lab.join(lab[name], lab["n1"])
    lab.wait_healthy()


@pytest.fixture(scope="module")
def trio_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


def roles(lab):
    primary = lab.wait_healthy(90)
    return primary, others(lab, primary)[0]


@contextlib.contextmanager
def reconfigured(host, edit):
    """The host boots with an edited repld.yaml, and afterwards with the original."""
    def boot(text):
        host.power_off()
        settings.write_file(host.config, text)
        host.lab.start_daemon(host, 30)
    original = pathlib.Path(host.config).read_text()
    boot(edit(original))
    yield
    boot(original)


@contextlib.contextmanager
def mounted(*source):
    run("mount", *source)
    try:
        yield
    finally:
        run("umount", "-l", source[-1])


@contextlib.contextmanager
def disk(lab, name):
    """A new folder with an ext4 file system of its own, from the image NAME.img."""
    if sandbox.mode() != "root" or not shutil.which("mkfs.ext4") or not os.path.exists("/dev/loop-control"):
        pytest.skip("needs root, mkfs.ext4 and a loop device")
    place = folder(lab, name)
    run("mkfs.ext4", "-q", place + ".img", "400M")
    with mounted("-o", "loop", place + ".img", place):
        os.rmdir(f"{place}/lost+found")
        sandbox.give(place)
        yield place


def restore(lab, meanwhile=lambda: None):
    """Takes a backup, calls `meanwhile`, makes a mistake and restores the cluster to the moment before it."""
    lab.primary().sql("drop table if exists precious, later")
    run("find", f"{lab.dir}/backups", "-mindepth", "1", "-delete")
    restorable.back_up(lab, "only")
    meanwhile()
    primary, _ = roles(lab)
    moment = restorable.mistake(primary)
    primary.replctl("cluster", "restore", "--to", moment, "--yes", limit=300)
    roles(lab)
    restorable.has_data(lab, restored=True)
    return moment


def test_the_group_can_read_every_file(trio):
    closed = []

    def check(step):
        roles(trio)
        for host in trio.data_hosts():
            found = host.run("find", host.data, "!", "-perm", "-g=r", "-o", "-type", "d", "!", "-perm", "-g=x", check=False)
            closed.extend(f"{step}: {path}" for path in found.out.split())
            assert os.stat(f"{host.data}/postgresql.auto.conf").st_mode & 0o777 == 0o640, step
    check("join")
    roles(trio)[1].replctl("standby", "switchover")
    check("switchover")
    loss = Loss(trio)
    loss.fail_over()  # the fenced node's daemon archives its last segment
    loss.rejoin()
    check("failover")
    loss = Loss(trio)
    loss.old.sql("create table lost ()")
    loss.fail_over(power_off=True)
    loss.rejoin()
    check("rewind")
    loss.old.replctl("standby", "clone", "--yes", limit=180)
    check("clone")
    restore(trio)
    check("restore")
    assert not closed, "\n".join(closed)


def test_repld_runs_restore_command_with_the_servers_umask(trio):
    primary, _ = roles(trio)
    noted = f"{primary.dir}/umasks"
    primary.sql("alter system set restore_command = %s", [f"umask >> {noted}; cp {trio.dir}/archive/%f %p"])
    primary.sql("select pg_reload_conf()")
    primary.sql("select pg_logical_emit_message(true, 'lab', '')")
    primary.switch_wal()
    masks = wait_for(lambda: set(pathlib.Path(noted).read_text(encoding="ascii").split()), 90, "repld tries the new command")
    primary.sql("alter system reset restore_command")
    primary.sql("select pg_reload_conf()")
    assert masks == {"0027"}


def test_a_data_directory_with_a_trailing_slash_is_moved_aside(trio):
    _, standby = roles(trio)
    inode = os.stat(standby.data).st_ino
    assert standby.replctl("standby", "clone", "--yes", "--command", "touch %d/half; false", check=False).code == 5
    standby.replctl("standby", "clone", "--yes", limit=180)
    assert inode in [os.stat(path).st_ino for path in glob.glob(standby.data + ".repld-old-*")]
    assert not glob.glob(f"{standby.data}/*repld-[oc]*")


def test_a_base_backup_that_was_put_there_by_hand_becomes_a_standby(trio):
    """It has backup_label and the primary's repld.member, but no standby.signal."""
    primary, standby = roles(trio)
    standby.stop_daemon()
    standby.stop_server()
    standby.wipe_data()
    standby.pg("pg_basebackup", "-D", standby.data, "-d", primary.dsn, "-c", "fast")
    with open(f"{standby.data}/postgresql.auto.conf", "a", encoding="utf-8") as file:   # the lab's hosts share a file system
        file.write(f"unix_socket_directories = '{standby.run_dir}'\n")
    pathlib.Path(standby.data, "by-hand").touch()
    sandbox.give(f"{standby.data}/by-hand")
    primary.sql("create table after_the_backup as select 1", deadline=30)
    trio.start_daemon(standby)
    assert trio.wait_healthy(60) is primary
    wait_for(lambda: standby.value("table after_the_backup"), 20, "it has the later rows")
    os.unlink(f"{standby.data}/by-hand")  # it was not cloned instead


@pytest.mark.parametrize("role", [0, 1], ids=["primary", "standby"])
def test_nothing_is_written_into_an_empty_mount_point(trio, role):
    host = roles(trio)[role]
    host.power_off()
    late = f"{host.dir}/late-disk"
    os.rename(host.data, late)
    host.run("mkdir", "-m", "700", host.data)
    trio.start_daemon(host)
    wait_for(lambda: trio.primaries(others(trio, host)), 60, "the other node is the primary")
    holds_for(PATIENT_LEASE, host.daemon_runs, "the daemon waits for the disk")
    written = os.listdir(host.data)
    with mounted("--bind", late, host.data):
        roles(trio)
        host.power_off()
    assert written == []
    os.rename(late, host.data)
    trio.start_daemon(host)


def test_the_disk_of_the_primary_fails(trio):
    other, host = roles(trio)
    with disk(trio, "failing") as place:
        host.power_off()
        run("cp", "-a", "-T", host.data, place)
        with mounted("--bind", place, host.data):
            trio.start_daemon(host)
            roles(trio)
            host.replctl("standby", "switchover")
            roles(trio)
            with trio.writers() as record:
                wait_for(lambda: record.acknowledged(host.name), 20, "writes")
                failing = os.open(place, os.O_RDONLY)
                fcntl.ioctl(failing, EXT4_IOC_SHUTDOWN, struct.pack("I", 1))
                os.close(failing)
                wait_for(lambda: record.first(other.name), 60, "the standby takes over")
            assert [reign.node for reign in record.reigns()] == [host.name, other.name]
            assert http.ask(host, "/liveness").code == 200 and http.ask(host, "/health").code == 503
            assert host.replctl("cluster", "show", check=False).code == 25
            # The kernel keeps the failed file system for as long as a process has a file of it open.
            run("cp", "--sparse=always", place + ".img", place + ".repaired")
            host.daemon.send_signal(signal.SIGSTOP)   # or it starts the old data beneath the mount point
    with mounted("-o", "loop", place + ".repaired", host.data):
        host.daemon.send_signal(signal.SIGCONT)
        assert trio.wait_healthy(90) is other
        host.power_off()
        run("cp", "-a", "-T", host.data, host.data + ".moved")
    host.wipe_data()
    os.rename(host.data + ".moved", host.data)
    trio.start_daemon(host)


def test_a_clone_of_a_server_without_auto_conf(trio):
    primary, standby = roles(trio)
    os.unlink(f"{primary.data}/postgresql.auto.conf")
    standby.power_off()
    standby.wipe_data()
    trio.start_daemon(standby)
    standby.replctl("standby", "clone", "--yes", limit=180)
    roles(trio)
    assert os.stat(f"{standby.data}/postgresql.auto.conf").st_mode & 0o777 == 0o640


@pytest.mark.parametrize("mode", [0o644, 0o600], ids=["readable", "unreadable"])
@pytest.mark.parametrize("role", [0, 1], ids=["primary", "standby"])
def test_a_switchover_with_an_auto_conf_of_root(trio, role, mode):
    """It is refused before the primary is stopped."""
    if sandbox.mode() != "root":
        pytest.skip("only root makes such a file")
    primary, standby = hosts = roles(trio)
    path, server = pathlib.Path(hosts[role].data, "postgresql.auto.conf"), primary.postmaster()
    path.touch()  # an earlier test removes it
    os.chown(path, 0, 0)
    path.chmod(mode)
    wait_for(lambda: path.name in str(trio.show(primary)["warnings"]), 30, "the periodic check reports it")
    refused = standby.replctl("standby", "switchover", check=False)
    assert refused.code == 2 and path.name in refused.err and primary.postmaster() == server, refused
    sandbox.give(path)
    path.chmod(0o640)
    wait_for(lambda: path.name not in str(trio.show(primary)["warnings"]), 30, "the warning ends")


def test_a_restore_replays_wal_with_higher_limits(trio):
    """Afterwards no restart is pending for what the restore has set in passing."""
    def raise_and_lower():
        for value in ("150", "--reset"):
            trio.primary().replctl("cluster", "parameter", "max_connections", value)
            trio.primary().replctl("cluster", "restart", "--pending", limit=240)
    restore(trio, raise_and_lower)
    assert trio.primary().value("show max_connections") == "60"
    assert trio.primary().replctl("cluster", "diff", form="json", check=False).json["pending_restart"] == {}


def test_reloads_during_the_restore_of_a_new_cluster(new_lab):
    lab = restorable.build(new_lab("reloads"), data=1)
    moment = restorable.mistake(lab["n1"])
    restorable.archive_everything(lab["n1"])
    new = lab.add("n2", 2, **lab["n1"].options)
    lab.start_daemon(new)
    with ThreadPoolExecutor() as pool:
        done = pool.submit(new.replctl, "cluster", "restore", "--new-cluster", "second", "--to", moment, limit=300)
        wait_for(lambda: new.daemon.send_signal(signal.SIGHUP) or done.done(), 300, "the restore ends")
    done.result()
    lab.wait_healthy(60, members=[new])
    assert new.sql("select (select count(*) from precious), (select count(*) from later)") == [(500, 0)]
    assert "pending_restart" not in http.ask(new, "/patroni").json


def test_a_failed_first_copy_leaves_nothing_on_other_disks(new_lab):
    lab = new_lab("disks").build(data=1, witness=False, settings_=PATIENT)
    first, second = lab["n1"], lab.add("n2", 2)
    theirs, ours, wal = (folder(lab, name) for name in ("space1", "space2", "wal2"))
    first.sql(f"create tablespace extra location '{theirs}'")
    first.sql("create table far tablespace extra as select generate_series(1, 1000) n")
    second.initdb()
    second.run("sh", "-c", f"mv -T pgdata/pg_wal {wal} && ln -s {wal} pgdata/pg_wal")
    lab.start_daemon(second)

    def files():
        return sorted(second.run("find", ours, wal, *glob.glob(second.data + "*")).out.split())
    before = files()
    join = ["node", "join", first.peer, "--replace", "--tablespace-mapping", f"{theirs}={ours}"]
    with ThreadPoolExecutor() as pool:
        failed = pool.submit(second.replctl, *join, "--token", first.replctl("cluster", "token").out.strip(), "--max-rate", "1MB", check=False, limit=180)
        wait_for(lambda: first.value("select max(tablespaces_streamed) from pg_stat_progress_basebackup"), 60, "the tablespace is copied")
        first.sql("select pg_terminate_backend(pid) from pg_stat_progress_basebackup")
    assert failed.result().code in (5, 6), failed.result()
    assert set(files()) ^ set(before) == set(), failed.result()
    second.replctl(*join, limit=180)
    lab.wait_healthy(60)
    assert second.value("select count(*) from far") == 1000 and os.path.realpath(f"{second.data}/pg_wal") == wal


@pytest.fixture(name="outside")
def outside_fixture(new_lab):
    """A cluster whose configuration files are in each host's folder `etc`, with mode 0644."""
    lab = new_lab("outside")
    options = restorable.options(lab)
    lab.build(data=2, settings_=dict(PATIENT, max_lag="10GB"), options=options)
    lab["n1"].replctl("cluster", "pause")
    for host in lab.data_hosts():
        host.stop_server()
        host.run("sh", "-c", "mkdir etc && cd pgdata && mv postgresql.conf pg_hba.conf pg_ident.conf ../etc && cd ../etc && chmod 644 * && "
                 f"printf \"%s = '%s'\\n\" data_directory {host.data} hba_file $PWD/pg_hba.conf ident_file $PWD/pg_ident.conf >>postgresql.conf")
        host.pg("pg_ctl", "start", "-D", host.data, "-l", f"{host.dir}/log/start.log", "-o", f"-c config_file={host.dir}/etc/postgresql.conf")
    wait_for(lambda: lab["n1"].replctl("cluster", "resume"), 30, "the pause ends")
    roles(lab)
    return lab


def test_a_join_without_configuration_files_names_the_primarys(outside):
    primary, _ = roles(outside)
    new = outside.add("n3", 3)
    outside.start_daemon(new)
    failed = outside.join(new, primary, check=False)
    assert failed.code != 0 and f"{primary.dir}/etc" in failed.err.partition("HINT:")[2], failed
    inode = os.stat(new.data).st_ino
    new.run("sh", "-c", f"cp {primary.dir}/etc/* pgdata && sed -i '/^data_directory\\|^hba_file\\|^ident_file/d' pgdata/postgresql.conf")
    outside.join(new, primary)
    assert outside.streaming(new, primary) and os.stat(new.data).st_ino == inode


def test_a_rewind_finds_restore_command_outside_the_data_directory(outside):
    """The promoted node's postgresql.conf has an invalid line, which repld disables without changing the file's mode."""
    primary, standby = roles(outside)
    primary.sql("create table kept (n int)")
    primary.sql("checkpoint")
    for _ in range(3):
        primary.sql("insert into kept values (1)")
        restorable.archive_everything(primary)
    loss = Loss(outside)
    conf = pathlib.Path(standby.dir, "etc", "postgresql.conf")
    conf.write_text(conf.read_text() + "no_such_parameter = 1\n")
    primary.sql("create table lost ()")
    fork = primary.value("select pg_walfile_name(pg_current_wal_lsn())")
    primary.sql("checkpoint")
    primary.power_off()
    loss.fail_over()
    assert "\nno_such_parameter" not in conf.read_text() and conf.stat().st_mode & 0o777 == 0o644
    standby.sql("checkpoint")
    for host in (primary, standby):
        for path in pathlib.Path(host.data, "pg_wal").glob("?" * 24):
            if path.name[8:] < fork[8:]:
                path.unlink(missing_ok=True)   # A checkpoint may have removed it.
    inode = os.stat(primary.data).st_ino
    outside.start_daemon(primary)
    loss.rejoin()
    assert primary.value("select to_regclass('lost') is null") and os.stat(primary.data).st_ino == inode


def test_a_backup_without_configuration_files_is_restored(outside):
    restore(outside)
    assert not os.path.exists(f"{outside.dir}/backups/only/pg_hba.conf")
    for host in outside.data_hosts():
        assert host.value("show hba_file") == f"{host.dir}/etc/pg_hba.conf"


@pytest.mark.parametrize("synchronous", ["0", "1"])
def test_a_standby_without_its_data_directory_votes(new_lab, trio_shelf, synchronous):
    trio_shelf.drop()
    lab = new_lab().build(data=3, witness=False, settings_={**SETTINGS, "synchronous": synchronous, "degrade_delay": "2s"})
    n1, n2, n3 = lab.data_hosts()
    n3.power_off()
    os.rename(n3.data, n3.data + ".moved")
    n3.run("sh", "-c", "cp /bin/sleep postgres_exporter; ./postgres_exporter 600 >/dev/null 2>&1 &")
    lab.start_daemon(n3)
    wait_for(lambda: "n3" not in n1.value("show synchronous_standby_names") and n1.replctl(
        "cluster", "whatif", "--lose", "n1", form="json").json["rows"][0]["verdict"] == "automatic", 30, "a failover is predicted")
    n1.sql("create table kept ()")
    wait_for(lambda: n2.value("select to_regclass('kept') is not null"), 20, "n2 has the table")
    n1.power_off()
    wait_for(lambda: lab.primaries([n2]), 30, "n2 is promoted")
    n2.sql("drop table kept", deadline=30)


@pytest.mark.parametrize("left", ["nothing", "an empty one", "other files"])
def test_a_server_that_runs_from_a_renamed_directory_is_not_taken_for_stopped(new_lab, trio_shelf, left):
    trio_shelf.drop()
    lab = new_lab().build(data=3, witness=False, settings_=SETTINGS)
    n1, n2, n3 = lab.data_hosts()
    n3.stop_daemon()
    n3.stop_server()
    n3.start_server()   # the guard would kill a child of the previous daemon
    n3.sql("select pg_promote()", deadline=60)
    n3.sql("checkpoint", deadline=60)
    os.rename(n3.data, n3.data + ".moved")
    if left != "nothing":
        n3.run("mkdir", "-m", "700", n3.data)
    if left == "other files":
        n3.run("touch", os.path.join(n3.data, "notes"))
    lab.start_daemon(n3)
    n1.power_off()
    assert lab.primaries([n3])
    holds_for(12, lambda: not lab.primaries([n2]), "n2 is not promoted beside a writable server")
