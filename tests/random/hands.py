"""Carries out the commands and the faults of one step."""
import contextlib
import math
import os
import random
import shlex
import shutil
import signal
import subprocess
import time

import dba
import oracles
from lab import processes
from lab.lab import PATIENCE, wait_for

REFUSED, UNREACHABLE = 2, 3
COMMAND_LIMIT = 150
# Their effect on a node outlasts the command.
LASTING = oracles.REMOVAL | {"node voter", "node drain", "cluster pause", "!promote", "!off", "!fill_disk", "!break_start",
                             "!unmount_data", "!damage_wal"}
ENDS = {"!on": "!off", "!free_disk": "!fill_disk", "!allow_start": "!break_start", "!mount_data": "!unmount_data"}


def say(*words):
    print(time.strftime("%T"), *words, flush=True)


class Hands:
    def __init__(self, stage, pick):
        self.stage, self.lab, self._pick = stage, stage.lab, pick
        self.touched = set()   # names of the hosts that a fault or a local command has affected
        self.causes = set()    # of all that the step has done so far
        self.harms = {}        # {(cause, node): when it ended}
        self.held_off = set()  # hosts that the operator keeps off until the end of the step
        self._running, self._hint = [], ""
        self._successors = random.Random(pick)   # a retry draws again, since a standby may be unable to take over
        self._primary = stage.data[0]

    def leader(self):
        """The primary, or the last one known."""
        found = [name for name, server in self.stage.servers().items() if server.writable]
        self._primary = self.lab[found[0]] if found else self._primary
        return self._primary

    def cast(self):
        """Gives the roles to hosts, as the cluster is now."""
        dice, primary = random.Random(self._pick), self.leader()
        standbys = [host for host in self.stage.data if host is not primary]
        standby, other = (dice.sample(standbys, len(standbys)) + [primary])[:2]
        return {"primary": primary, "standby": standby, "other": other, "node": dice.choice([primary, standby]),
                "any": dice.choice([host for host in self.lab.hosts.values() if host is not standby])}

    @contextlib.contextmanager
    def _harming(self, cause, names):
        self.causes.add(cause)
        self.harms.update({(cause, name): math.inf for name in names})
        yield
        if cause not in LASTING:
            self.harms.update({(ENDS.get(cause, cause), name): time.monotonic() for name in names})

    # ---- commands -------------------------------------------------------------------------------------

    def run(self, command, roles, anywhere=False):
        """The worst exit code of a command of the plan. With `anywhere`, "any" is the present primary."""
        where, words = command.split(": ", 1)
        everybody, leader = list(self.lab.hosts.values()), self.leader()
        groups = {"standbys": [host for host in self.stage.data if host is not leader],
                  "members": [host for host in everybody if host is not leader],
                  "rest": [host for host in everybody if host is not roles["standby"]]}
        hosts = groups.get(where) or [roles.get(where) or self.lab[where]]
        # A witness may not change parameters.
        if where == "any" and (anywhere or hosts[0].role == "witness" and "parameter" in words):
            hosts = [leader]
        if words.startswith("!"):
            for host in hosts:
                with self._harming(words.split()[0], [host.name]):
                    self._on_host(host, *words[1:].split())
            return 0
        cluster = self.stage.layout.settings
        fields = {**{role: host.name for role, host in roles.items()}, "peer": leader.peer, "backup": self.stage.backup,
                  "postmaster": roles["node"].postmaster() or 1, "lost": " ".join(f"--lost {host.name}" for host in groups["rest"]),
                  "settings": " ".join(f"--set {key}={value}" for key, value in cluster.items()),
                  "successor": self._successors.choice(groups["standbys"]).name}
        codes = []
        for host in hosts:
            if "{token}" in words:
                fields["token"] = leader.replctl("cluster", "token", check=False).out.strip() or "none"
            if where not in ("any", "members", "standbys"):
                self.touched.add(host.name)
            typed = words.format(join="witness join" if host.role == "witness" else "node join", **fields)
            codes.append(self.replctl(host, typed))
            if anywhere and codes[-1] == 2 and "move that file away" in self._hint:   # the key was changed while it was away
                host.run("rm", "cluster.key")
            if anywhere and codes[-1] in (2, 5) and "use --replace" in self._hint.lower():
                codes[-1] = self.replctl(host, typed + " --replace")
        return next((code for code in codes if code), 0)

    def replctl(self, host, words):
        if host in self.stage.off:
            return UNREACHABLE
        if "--dry-run" in words:
            return self._type(host, words)
        cause, before = " ".join(words.split()[:2]), dict(self.harms)
        self.causes |= oracles.causes_of(words)
        names = [name for name in self.lab.hosts if name in words.split() or cause in ("cluster restart", "cluster dissolve")] or [host.name]
        with self._harming(cause, names):
            code = self._type(host, words)
        if code == REFUSED and cause in LASTING:
            self.harms.update({(cause, name): before.get((cause, name), -math.inf) for name in names})
        return code

    def _type(self, host, words):
        begin, arguments = time.monotonic(), shlex.split(words.removesuffix("&"))
        process = subprocess.Popen(host.words([host.binary("replctl"), "--config", host.config, *arguments]), cwd=host.dir, text=True,
                                   env=host.environment(), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self._running.append(process)
        if words.endswith("&"):
            say(f"{host.name}$ replctl {words}")
            return 0
        try:
            said = process.communicate(timeout=COMMAND_LIMIT * PATIENCE)[0]
        except subprocess.TimeoutExpired:
            process.kill()
            said = process.communicate()[0]
            self.stage.complain("command", [f"{words} hangs on {host.name}: {said[-300:]}"])
        code, self._hint = process.returncode, said.partition("HINT:")[2]
        say(f"{host.name}$ replctl {words[:100]} -> {code} in {time.monotonic() - begin:.1f} s", " ".join(said.partition("ERROR:")[2].split())[:400])
        if code < 0 and code != -signal.SIGKILL:
            self.stage.complain("command", [f"{words} ended with signal {-code} on {host.name}"])
        return code

    def _on_host(self, host, verb, *words):
        say(f"{host.name}: {verb}", *words)
        if verb in ("wait", "lease"):
            time.sleep(float(words[0]) if words else self.stage.lease + 1)
            return
        if verb != "test_restore":
            self.touched.add(host.name)
        if verb == "restart":
            old = host.daemon
            self.stage.signal_daemon(host, signal.SIGTERM)
            wait_for(lambda: host.daemon is not old or host in self.stage.off | self.stage.stopped, 60, "repld ends")
        elif verb == "stop":
            host.stop_server(check=False)
        elif verb == "off":
            self.held_off.add(host)
            self.stage.power_off(host)
        elif verb == "on":
            self.held_off.discard(host)
            self.stage.power_on(host)
        else:
            getattr(dba, verb)(self.stage, host, *words)
        if verb in ("restart", "on"):
            wait_for(lambda: host in self.stage.off or host.replctl("daemon", "status", check=False).code == 0, 60, "repld answers")

    def finish(self):
        for process in self._running:
            if process.returncode is None:
                process.communicate(timeout=COMMAND_LIMIT * PATIENCE)
        for host in self.held_off:
            with self._harming("!on", [host.name]):
                self.stage.power_on(host)
        self.held_off.clear()

    def remove_old_copies(self):
        for host in self.stage.data:
            for name in os.listdir(host.dir):
                if ".repld-old-" in name:
                    shutil.rmtree(os.path.join(host.dir, name))

    # ---- faults ---------------------------------------------------------------------------------------

    @contextlib.contextmanager
    def fault(self, kind, host, peer):
        """The fault lasts as long as the block. `peer` is the other end of a cut between two hosts."""
        say(f"FAULT {kind} on {host.name}" + (f" and {peer.name}" if kind in ("pair", "replication") else ""))
        stage, network = self.stage, self.lab.network
        victims = set(self.lab.hosts.values() if kind == "blackout" else [host]) - stage.off
        self.touched |= {each.name for each in victims | {host, peer if kind in ("pair", "replication") else host}}
        # A cut between two hosts takes one node away from either end.
        harmed = [each.name for each in ([peer] if kind in ("pair", "replication") else victims)]
        with self._harming(kind, harmed), contextlib.ExitStack() as repairs:
            if kind in ("power", "blackout", "reboot"):
                if kind == "reboot" and victims:
                    stage.stopped.add(host)
                    stage.signal_daemon(host, signal.SIGPWR)
                    wait_for(lambda: not host.daemon_runs(), 90, "repld ends within its unit's TimeoutStopSec")
                for each in victims:
                    stage.power_off(each)
                    repairs.callback(stage.power_on, each)
                stage.stopped.discard(host)
            elif kind == "daemon":
                stage.stopped.add(host)
                stage.signal_daemon(host, signal.SIGKILL)
                repairs.callback(stage.stopped.discard, host)
            elif kind.startswith("frozen"):
                for pid in filter(None, host.freeze_server() if kind == "frozen server" else [host.daemon and host.daemon.pid]):
                    processes.send(pid, signal.SIGSTOP)
                    repairs.callback(processes.send, pid, signal.SIGCONT)
            elif kind in ("postmaster", "backend", "guard", "replctl"):
                pids = {"postmaster": [host.postmaster()], "backend": host.backends()[-1:], "guard": [host.guard_pid()],
                        "replctl": [each.pid for each in self._running if each.returncode is None]}[kind]
                for pid in filter(None, pids):
                    processes.send(pid, signal.SIGKILL)
            elif kind == "archive":
                open(stage.archive + ".down", "wb").close()
                repairs.callback(os.unlink, stage.archive + ".down")
            else:
                if kind == "pair":
                    network.cut_pair(host.name, peer.name)
                elif kind == "replication":
                    network.cut_port(host.name, peer.name, host.port)
                elif kind == "one way":
                    for sender in set(self.lab.hosts) - {host.name}:
                        network.cut_one_way(sender, host.name)
                else:
                    network.cut(host.name, "link" if kind == "cable" else "drop")
                repairs.callback(network.heal, host.name)
            yield
        say("repaired")
