"""Wrong files and copies made by people: refused before anything is touched."""
import os
import shutil
import signal

from lab import settings
from lab.host import Host
from lab.lab import copy_key

from faults.catalogue import scenario
from faults.stage import DEGRADE_DELAY


def fingerprint(host):
    """Enough to notice that somebody touched a data directory."""
    with open(os.path.join(host.data, "global", "pg_control"), "rb") as file:
        return file.read(), sorted(os.listdir(host.data))


def _stranger(trial, called, number, /, **options):
    """A host with a server of its own and the cluster's key, whose daemon runs."""
    host = trial.lab.add(called, number, **options)
    Host.initdb(host)
    copy_key(trial.old, host)
    trial.lab.start_daemon(host)
    return host


def _refused(trial, host, *words):
    """It may not join, its data directory is as it was, and the message has the words."""
    before = fingerprint(host)
    outcome = trial.lab.join(host, trial.old, token=False, replace=True, check=False)
    trial.check(outcome.code == 2, f"`node join` ends with {outcome.code}")
    for word in words:
        trial.check(word in outcome.err, f"it says {word!r}: {outcome.err.strip()[:300]}", "I7")
    trial.check(fingerprint(host) == before, f"nothing in the data directory of {host.name} was touched", "I6")
    trial.check(len(trial.lab.show(trial.old)["nodes"]) == 3, "the cluster has its three members")


@scenario("O1", fresh=True)
def two_nodes_of_one_id(trial):
    """A host was made from a copy of the standby's configuration: it is refused, the standby is left alone."""
    standby = trial.standbys[0]
    receiver = standby.value("select pid from pg_stat_wal_receiver")
    trial.fault(standby, "a second node of its id and name")
    host = _stranger(trial, "x1", 31, id=standby.node_id, name=standby.node_name)
    _refused(trial, host, standby.address)
    trial.stand_still(2)
    trial.check(standby.value("select pid from pg_stat_wal_receiver") == receiver, f"{standby.name} streams on")
    host.close()
    trial.lab.hosts.pop("x1")


@scenario("O2", fresh=True)
def conninfo_of_another(trial):
    """A new node's conninfo names the primary, and one's the standby: refused before anything is touched."""
    trial.fault(trial.old, "a new node claims its address")
    for number, other in ((31, trial.old), (32, trial.standbys[0])):
        name = f"x{number}"
        host = trial.lab.add(name, number)
        host.options["yaml"] = settings.repld_text(host).replace(f"conninfo: host={host.address}",
                                                                 f"conninfo: host={other.address}", 1)
        settings.write_repld(host)
        Host.initdb(host)
        copy_key(trial.old, host)
        trial.lab.start_daemon(host)
        _refused(trial, host, other.address, "conninfo")
        host.close()
        trial.lab.hosts.pop(name)
    trial.undisturbed()


@scenario("O4", failover="no", fresh=True)
def removed_node_returns(trial):
    """A standby is removed while it is off, and returns with all that it had: it is told so, and takes no part."""
    standby = trial.standbys[0]
    trial.power_off(standby)
    removed = trial.old.replctl("standby", "unregister", "--node", standby.node_name, check=False)
    trial.check(removed.code == 0, f"`standby unregister` ends with {removed.code}: {removed.err.strip()[:200]}")
    trial.power_on(standby)
    trial.stand_still(3)
    trial.check(trial.lab.primaries([standby]) == [], f"the server of {standby.name} is not writable", "I1")
    told = standby.replctl("daemon", "status", check=False)
    trial.check("member" in told.out + told.err, f"its daemon says why: {(told.out + told.err).strip()[-300:]}", "I7")
    trial.check(len(trial.lab.show(trial.old)["nodes"]) == 2, "it is no member")
    joined = trial.lab.join(standby, trial.old, replace=True, check=False)
    trial.check(joined.code == 0, f"it may join again: {joined.err.strip()[:200]}", "I8")


@scenario("O5")
def wrong_configuration_reloaded(trial):
    """A typo gets into repld.yaml of every node, and they are told to read it again: the old one stays in force."""
    texts = {}
    for host in trial.lab.hosts.values():
        with open(host.config, encoding="utf-8") as file:
            texts[host] = file.read()
        settings.write_file(host.config, texts[host].replace("  role:", "  rolle:", 1).replace("log: {level: info", "log: {level: error"))
        trial.fault(host, "reloads a wrong configuration")
        host.daemon.send_signal(signal.SIGHUP)
    trial.stand_still(2)
    for host, text in texts.items():
        line = text.splitlines().index(f"  role: {host.role}") + 1
        trial.must_tell(rf"repld\.yaml:{line}: [^\n]*rolle", host)
        settings.write_file(host.config, text)
        host.daemon.send_signal(signal.SIGHUP)
    trial.stand_still(1)
    trial.undisturbed()


def _other_programs(host, version):
    """A directory of server programs that say that they are of another major version."""
    place = os.path.join(host.dir, "programs")
    os.mkdir(place, 0o755)
    for name in os.listdir(host.lab.bin_dir):
        os.symlink(os.path.join(host.lab.bin_dir, name), os.path.join(place, name))
    os.unlink(os.path.join(place, "postgres"))
    with open(os.path.join(place, "postgres"), "w", encoding="ascii") as file:
        file.write(f"#!/bin/sh\n[ \"$1\" != --version ] || {{ echo 'postgres (PostgreSQL) {version}'; exit; }}\n"
                   f"exec {host.lab.bin_dir}/postgres \"$@\"\n")
    os.chmod(os.path.join(place, "postgres"), 0o755)
    return place


@scenario("O6", fresh=True)
def wrong_programs(trial):
    """The standby is configured for programs of another major version: its server is not started, and not touched."""
    standby = trial.standbys[0]
    trial.kill_daemon(standby, signal.SIGTERM)
    standby.stop_server()
    text = settings.repld_text(standby)
    programs = _other_programs(standby, "12.3")
    standby.options["yaml"] = text.replace(f"bin_directory: {trial.lab.bin_dir}", f"bin_directory: {programs}")
    settings.write_repld(standby)
    before = fingerprint(standby)
    trial.lab.start_daemon(standby)
    trial.must_tell("of a different major version", standby)
    trial.stand_still(2)
    trial.check(standby.postmaster() is None and fingerprint(standby) == before, "nothing was started or touched", "I6")
    trial.kill_daemon(standby, signal.SIGTERM)
    del standby.options["yaml"]
    settings.write_repld(standby)
    trial.lab.start_daemon(standby)


@scenario("O6.data", fresh=True)
def foreign_data_directory(trial):
    """The data directory of another cluster lies where the standby's was: it is not started, and not touched."""
    standby = trial.standbys[0]
    trial.kill_daemon(standby, signal.SIGTERM)
    standby.stop_server()
    os.rename(standby.data, standby.data + ".own")
    Host.initdb(standby)
    before = fingerprint(standby)
    try:
        trial.lab.start_daemon(standby)
        trial.must_tell("belongs to another cluster", standby)
        trial.stand_still(2 + (DEGRADE_DELAY if trial.mode == "sync" else 0))
        trial.check(standby.postmaster() is None and fingerprint(standby) == before, "nothing was started or touched",
                    "I6")
        trial.kill_daemon(standby, signal.SIGTERM)
    finally:
        shutil.rmtree(standby.data)
        os.rename(standby.data + ".own", standby.data)
    trial.lab.start_daemon(standby)
