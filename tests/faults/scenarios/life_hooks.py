"""Commands of the owner that have a say in a failover (L.H): the one that switches a silent primary's host off, and the one
that may refuse a promotion."""
import os
import time

from lab import settings

from faults.catalogue import scenario

# A power switch, as a fence_command has it: asked by a file, and waited for until it says that the host is off.
POWER_SWITCH = "touch {folder}/%n; until [ -e {folder}/%n.off ]; do sleep 0.05; done"
LONG_LEASE = 20.0


def restart_with(trial, host, text):
    """Its daemon, with another repld.yaml."""
    settings.write_file(host.config, text)
    host.stop_daemon()
    trial.lab.start_daemon(host, limit=30)


@scenario("L.H1", failover="yes", fresh=True)
def silent_primary_is_fenced(trial):
    """The primary is cut off, and a standby's fence_command switches its host off: nobody waits for the lease."""
    folder = os.path.join(trial.lab.dir, "power")
    os.mkdir(folder)
    os.chmod(folder, 0o777)
    trial.old.replctl("cluster", "settings", "lease_duration", f"{LONG_LEASE:.0f}s")
    command = POWER_SWITCH.format(folder=folder)
    for host in trial.standbys:
        restart_with(trial, host, settings.repld_text(host).replace(
            "postgres:\n", f"postgres:\n  fence_command: {command}\n", 1))
    trial.restart_clock()
    time.sleep(LONG_LEASE)   # a voter that has just been started lets nobody lead before
    trial.cut(trial.old)
    moment = time.monotonic()
    asked = os.path.join(folder, trial.old.node_name)
    trial.wait(lambda: os.path.exists(asked), LONG_LEASE / 2, "the fence_command is run")
    trial.power_off(trial.old)
    settings.write_file(asked + ".off", "", 0o644)
    trial.await_successor()
    took = time.monotonic() - moment
    trial.check(took < LONG_LEASE / 2, f"writes {took:.1f} s after the cut, with a lease of {LONG_LEASE:g} s")
    trial.must_tell("fenced .* with fence_command", *trial.standbys)


@scenario("L.H2", topology="trio", failover="yes")
def owner_refuses_a_promotion(trial):
    """The primary dies, and the owner's command refuses the standby that would come first: the other is promoted."""
    refused, other = trial.standbys
    restart_with(trial, refused, settings.repld_text(refused) + "hooks: {before_promotion: 'false'}\n")
    trial.restart_clock()
    trial.stand_still(2)   # a voter that has just been started promises nobody anything
    trial.kill_postmaster(trial.old)
    new = trial.await_successor()
    trial.check(new is other, f"{new.name} was promoted, {refused.name} was refused")
    trial.must_tell("hooks.before_promotion refused", refused)
    settings.write_repld(refused)
    trial.whole()
    restart_with(trial, refused, settings.repld_text(refused))
