"""A death or a cut at each step of a switchover: C2 to C5.

A daemon is halted right before the step (REPLD_HALT_FILE, see daemon/runtime/halt_point.hpp), the fault is made, and the daemon
goes on. One that is halted until a fault is over is a fault too: a host that stalls.
"""
import os
import signal
import subprocess
import time

from lab.lab import NotInTime, wait_for

from faults.catalogue import scenario
from faults.stage import HEAL_LIMIT

# Step: whose daemon is halted before it.
OLD, TARGET = "old", "target"
STEPS = {"checkpoint": OLD, "stop": OLD, "seal": OLD, "consent": OLD,
         "freeze": TARGET, "prepare": TARGET, "accept": TARGET, "promote": TARGET}
FAULTS = {
    "stall": "the daemon stalls for a moment",
    "daemon": "the daemon is killed, and started again a second later",
    "other_daemon": "the daemon on the other side is killed, and started again a second later",
    "old_server": "the old primary's postmaster is killed",
    "target_server": "the target's postmaster is killed",
    "cut_old": "the old primary's host is cut off for two leases",
    "cut_target": "the target's host is cut off for two leases",
}


def switchover(trial, target):
    words = [trial.lab.binary("replctl"), "--config", target.config, "standby", "switchover", "--wait", "20s"]
    with open(_said(target), "w", encoding="utf-8") as file:
        return subprocess.Popen(target.words(words), cwd=target.dir, env=target.environment(),
                                stdin=subprocess.DEVNULL, stdout=file, stderr=file)


def _said(target):
    return os.path.join(target.dir, "switchover.out")


def halt(trial, host, step):
    """Returns a function that waits until the daemon stands before that step."""
    reached = host.halt_file + ".reached"
    for name in (reached, host.halt_file):
        if os.path.exists(name):
            os.unlink(name)
    with open(host.halt_file, "w", encoding="utf-8") as file:
        file.write(step)

    def stands():
        try:
            trial.wait(lambda: os.path.exists(reached), 20, f"the daemon of {host.name} stands before '{step}'")
        except NotInTime:
            with open(_said(trial.standbys[0]), encoding="utf-8") as file:
                trial.check(False, f"the command said: {file.read().strip()[-400:]}")
            raise
    return stands


def end_command(command):
    if command.poll() is None:
        command.kill()
    command.wait()


def kill_server(trial, host):
    """Its postmaster may be stopped already; that is the point of the step."""
    if host.postmaster() is not None:
        trial.kill_postmaster(host)


def make(trial, fault, target, halted):
    """The fault; returns the function that ends it."""
    other = target if halted is trial.old else trial.old
    if fault == "stall":
        number = trial.fault(halted, "SIGSTOP repld", "fence", lasting=True)
        time.sleep(0.5)   # the stall itself
        return lambda: trial.thaw_daemon(halted, number)
    if fault in ("daemon", "other_daemon"):
        victim = halted if fault == "daemon" else other
        trial.kill_daemon(victim)
        halted.daemon_runs() and halted.daemon.send_signal(signal.SIGCONT)

        def again():
            time.sleep(1)   # a second in which a supervisor would wait
            trial.lab.start_daemon(victim)
        return again
    if fault in ("old_server", "target_server"):
        kill_server(trial, trial.old if fault == "old_server" else target)
        halted.daemon.send_signal(signal.SIGCONT)
        return lambda: None
    trial.cut(trial.old if fault == "cut_old" else target)
    halted.daemon.send_signal(signal.SIGCONT)

    def mended():
        trial.stand_still(2)
        trial.heal()
    return mended


def play(trial, step, fault):
    target = trial.standbys[0]
    halted = trial.old if STEPS[step] == OLD else target
    stands = halt(trial, halted, step)
    command = switchover(trial, target)
    try:
        stands()
        make(trial, fault, target, halted)()
    finally:
        end_command(command)
        if os.path.exists(halted.halt_file):
            os.unlink(halted.halt_file)
    trial.await_writes(30, "writes on whichever server leads now")
    operation = wait_for(lambda: _settled(trial), HEAL_LIMIT, "the switchover is completed or undone")
    trial.check(operation, "no operation is left", "I5")


def _settled(trial):
    primary = trial.lab.wait_healthy(HEAL_LIMIT)
    return primary.replctl("cluster", "status", "--operation", form="json").json["operation"] is None


def enter(step, fault):
    def scene(trial):
        play(trial, step, fault)
    who = "old primary" if STEPS[step] == OLD else "target"
    scene.__doc__ = f"Switchover, the daemon of the {who} stands before '{step}': {FAULTS[fault]}."
    scenario(f"C3.{step}.{fault}", topology="trio", failover="any")(scene)


for _step in STEPS:
    for _fault in FAULTS:
        enter(_step, _fault)


@scenario("C2", topology="trio", failover="any")
def two_switchovers(trial):
    """Two switchovers to different targets at the same time: one is carried out, the other is told of it."""
    first, second = trial.standbys
    outcomes = trial.lab.each(lambda host: host.replctl("standby", "switchover", check=False), [first, second])
    codes = sorted(outcome.code for outcome in outcomes)
    trial.check(codes[0] == 0, f"one of them is carried out: exit codes {codes}")
    done = [host.name for host, outcome in zip((first, second), outcomes) if outcome.code == 0]
    for outcome in outcomes:
        trial.check(outcome.code in (0, 2), f"exit code {outcome.code}: {outcome.err.strip()[:200]}")
        if outcome.code == 2:   # it may be over when the other one would begin
            trial.check(any(word in outcome.err for word in ("operation", f'"{done[0]}" became the primary')),
                        f"it names the operation: {outcome.err.strip()[:300]}")
    trial.await_writes()


@scenario("C4", topology="trio", failover="yes")
def command_killed(trial):
    """The command is killed while the old primary stands before its stop: the switchover goes on without it."""
    target = trial.standbys[0]
    stands = halt(trial, trial.old, "stop")
    command = switchover(trial, target)
    stands()
    end_command(command)
    trial.old.daemon.send_signal(signal.SIGCONT)
    trial.await_successor()
    trial.check(trial.lab.wait_healthy(60) is target, f"{target.name} is the primary")


@scenario("C4.abort", topology="trio", failover="no")
def aborted(trial):
    """`cluster abort` while the old primary is being stopped: it starts again under the lease that it holds."""
    stands = halt(trial, trial.old, "stop")
    command = switchover(trial, trial.standbys[0])
    stands()
    words = [trial.lab.binary("replctl"), "--config", trial.old.config, "cluster", "abort"]
    abort = subprocess.Popen(trial.old.words(words), cwd=trial.old.dir, env=trial.old.environment(),
                             stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    time.sleep(0.3)   # its request lies in the socket
    number = trial.fault(trial.old, "switchover aborted", lasting=True)
    trial.old.daemon.send_signal(signal.SIGCONT)
    told, _ = abort.communicate(timeout=60)
    trial.end(number)
    end_command(command)
    trial.check(abort.returncode == 0, f"abort ends with {abort.returncode}: {told.strip()[:200]}")
    trial.await_writes()
    trial.must_tell("aborted by", trial.old)


@scenario("C5", topology="trio", failover="any")
def candidate_dies(trial):
    """The target's host loses power when the old primary has stopped: one of the others leads."""
    target = trial.standbys[0]
    stands = halt(trial, trial.old, "seal")
    command = switchover(trial, target)
    stands()
    trial.power_off(target)
    trial.old.daemon.send_signal(signal.SIGCONT)
    end_command(command)
    trial.await_writes(30, "writes on whichever server leads now")
    trial.power_on(target)
