"""The daemons' own state: full, damaged, gone back."""
import contextlib
import os
import shutil
import subprocess

from faults.catalogue import scenario


@contextlib.contextmanager
def small_disk(host, room=262144):
    """The state directory of a stopped daemon on a file system of its own with `room` bytes left; undone with the
    block, which must stop the daemon."""
    state = os.path.join(host.dir, "state")
    copy = state + ".before"
    subprocess.run(["cp", "-a", state, copy], check=True, timeout=20)
    owner = os.stat(state)
    used = sum(os.path.getsize(os.path.join(where, name)) + 8192 for where, _, names in os.walk(copy) for name in names)
    options = f"size={used + room},mode=0700,uid={owner.st_uid},gid={owner.st_gid}"
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", state], check=True, timeout=20)
    try:
        for name in os.listdir(copy):
            subprocess.run(["cp", "-a", os.path.join(copy, name), state], check=True, timeout=20)
        yield state
        subprocess.run(["cp", "-a", state + "/.", copy], check=False, timeout=20, capture_output=True)
    finally:
        if host.daemon_runs():
            host.stop_daemon()
        subprocess.run(["umount", "-l", state], check=True, timeout=20)
        for name in os.listdir(copy):
            if name != "filler":
                subprocess.run(["cp", "-a", os.path.join(copy, name), state], check=True, timeout=20)
        shutil.rmtree(copy)


def fill(state):
    """Until no byte is left."""
    with contextlib.suppress(OSError), open(os.path.join(state, "filler"), "wb", buffering=0) as file:
        while True:
            file.write(b"x" * 512)


@scenario("S4")
def state_directory_full(trial):
    """The state directory of a standby is full: its node cannot vote and says so; the primary goes on."""
    standby = trial.standbys[0]
    trial.kill_daemon(standby)
    with small_disk(standby) as state:
        trial.lab.start_daemon(standby)
        number = trial.fault(standby, "state directory full", lasting=True)
        fill(state)
        # Something to write down for every voter.
        trial.old.replctl("cluster", "settings", "history_retention", "8d")
        trial.old.replctl("cluster", "settings", "history_retention", "7d")
        trial.stand_still(3)
        trial.check(standby.daemon_runs(), "its daemon lives on", "I5")
        status = standby.replctl("daemon", "status", check=False)
        trial.check("No space left" in status.out + status.err + trial.log_of(standby),
                    "it says that there is no space left", "I7")
        os.unlink(os.path.join(state, "filler"))
        trial.end(number)
        trial.wait(lambda: _writes_again(standby), 30, "it writes its state again")
    trial.lab.start_daemon(standby)
    trial.undisturbed()


def _writes_again(host):
    return host.replctl("daemon", "status", form="json", check=False).json["disk"] == "ok"


def _damaged(trial, host, damage, text):
    """Its daemon finds its register damaged: it does not vote and says why, and the cluster does without it."""
    path = os.path.join(host.dir, "state", "register.json")
    trial.kill_daemon(host)
    shutil.copy2(path, path + ".good")
    damage(path)
    number = trial.fault(host, text, lasting=True)
    host.start_daemon()
    trial.stand_still(2)
    nodes = {node["name"]: node for node in trial.lab.show(trial.old)["nodes"]}
    reached = trial.lab.show(trial.old)["quorum"]["reached"]
    trial.check(reached == 2, f"{reached} of 3 voters vote ({host.name} reachable: {nodes[host.name]['reachable']})", "I3")
    trial.must_tell("register.json", host)
    if host.daemon_runs():
        host.stop_daemon()
    os.replace(path + ".good", path)
    os.chown(path, os.stat(host.dir).st_uid, os.stat(host.dir).st_gid)
    trial.end(number)
    trial.lab.start_daemon(host)
    trial.undisturbed()


def _truncate(path):
    os.truncate(path, os.path.getsize(path) // 2)


def _flip(path):
    with open(path, "r+b") as file:
        text = file.read()
        place = text.rindex(b"term") + 8 if b"term" in text else len(text) // 2
        file.seek(place)
        file.write(bytes([text[place] ^ 1]))


def _empty(path):
    os.truncate(path, 0)


@scenario("S5.truncated")
def register_truncated(trial):
    """The register's file of a standby is cut in half."""
    _damaged(trial, trial.standbys[0], _truncate, "register truncated")


@scenario("S5.flipped")
def register_flipped(trial):
    """A bit of the witness's register is flipped."""
    _damaged(trial, trial.witness, _flip, "register: a bit flipped")


@scenario("S5.empty")
def register_empty(trial):
    """The register's file of a standby is empty."""
    _damaged(trial, trial.standbys[0], _empty, "register empty")


@scenario("S6", failover="any")
def state_went_back(trial):
    """The witness's state is of before the last failover: its peers notice, it is admitted again."""
    witness = trial.witness
    path = os.path.join(witness.dir, "state", "register.json")
    shutil.copy2(path, path + ".old")
    trial.kill_postmaster(trial.old)
    trial.await_writes(20, "writes on whichever server leads now")
    trial.whole(what="whole after the failover")
    trial.kill_daemon(witness)
    os.replace(path + ".old", path)
    os.chown(path, os.stat(witness.dir).st_uid, os.stat(witness.dir).st_gid)
    trial.fault(witness, "state of before")
    trial.lab.start_daemon(witness)
    trial.must_tell("the state directory is older than|state directory( of this node)? is outdated", *trial.lab.hosts.values())
    trial.whole(what="whole with a witness whose state went back")
    # It counts again: the next failover needs it.
    primary = trial.lab.primary()
    trial.cut(primary)
    trial.wait(lambda: any(write.node != primary.name for write in
                           trial.record.acknowledged(since=trial.faults[-1].begin)), 40, "the next failover with its vote")
    trial.heal()
