"""One run of one scenario on a standing cluster: faults with their moments, waits with their bounds, and the
scenario's own findings. A scenario is given a Trial and nothing else.
"""
import os
import re
import signal
import time
from datetime import datetime
from typing import NamedTuple

from lab import processes
from lab.lab import NotInTime, wait_for

from faults.stage import DEGRADE_DELAY, HEAL_LIMIT, LEASE, rule_stands

CONFIGURATION = ("postgresql.conf", "pg_hba.conf")


class Fault(NamedTuple):
    """`begin` and `end` in ns of CLOCK_MONOTONIC; end None: it happened at once. `kind` decides the loss that
    asynchronous replication may have by it (verdict.py): crash, cut, fence, or "" for nothing."""
    host: str
    text: str
    begin: int
    end: int
    kind: str
    others: tuple = ()   # further hosts that may lose by it
    made: int = 0        # ns; when the command that makes it was through, for a cut of several links


class Measure(NamedTuple):
    """A wait that was over after `seconds`, or was not over at its limit."""
    what: str
    seconds: float
    limit: float
    over: bool


class Finding(NamedTuple):
    rule: str      # I1 ... I8, or "own" for a demand of this scenario only
    good: bool
    text: str


class Trial:
    def __init__(self, lab, mode, record, observer, timed=True):
        self.lab, self.mode, self.record, self.observer = lab, mode, record, observer
        self.timed = timed  # False: gaps and asynchronous losses are judged by order, not by their duration
        self.faults, self.measures, self.findings = [], [], []
        self.wanted = []    # (pattern, hosts or None): names that the logs must have (I7)
        self.rogues = {}    # host name -> [(ns, seconds)]: made writable by hand then, may stay so for that long
        self.old = lab.primary()
        self.begin = time.monotonic_ns()
        self.term = lab.show(self.old)["term"]
        self._log_starts = {host.name: len(host.log_text()) for host in lab.hosts.values()}
        self._texts = {host.name: configuration(host) for host in lab.data_hosts()}
        self.new = None
        wait_for(lambda: len(record.acknowledged(self.old.name)) > 100, 30, f"writes on {self.old.name}")
        self.replicated = None if timed else lab.wait_replicated(self.old)

    # ---- hosts ----------------------------------------------------------------------------------------

    @property
    def standbys(self):
        return [host for host in self.lab.data_hosts() if host is not self.old]

    @property
    def others(self):
        return [host for host in self.lab.hosts.values() if host is not self.old]

    @property
    def witness(self):
        return self.lab["w"]

    def restart_clock(self):
        """The preparations of a scenario are over, and may have moved the primary: judged from here on."""
        self.old = self.lab.wait_healthy(HEAL_LIMIT)
        self.begin = time.monotonic_ns()
        self.term = self.lab.show(self.old)["term"]

    def restart_servers(self, settings):
        """Settings that need a restart, on every server, made in a pause as a person does it. The next trial gets
        another cluster: such a scenario is `fresh`."""
        self.old.replctl("cluster", "pause", "--reason", "settings")
        for host in [*self.standbys, self.old]:
            set_values(host, settings)
            host.pg("pg_ctl", "restart", "-D", host.data, "-w", "-s", "-m", "fast", "-l",
                    os.path.join(host.dir, "log", "start.log"))
        self.resume()
        # A standby that reconnects late has left the synchronous set, and cannot be promoted until it is back.
        self.whole()

    def resume(self):
        """The pause ends as soon as the leader's server is seen to be writable again."""
        wait_for(lambda: self.old.replctl("cluster", "resume", check=False).code == 0, 30, "the cluster is resumed")
        self.restart_clock()

    # ---- faults ---------------------------------------------------------------------------------------

    def fault(self, host, text, kind="", lasting=False, others=()):
        """Notes a fault that begins now; returns the argument of end()."""
        names = tuple(each.name for each in others)
        self.faults.append(Fault(host.name, text, time.monotonic_ns(), 0 if lasting else None, kind, names))
        return len(self.faults) - 1

    def made(self, number):
        self.faults[number] = self.faults[number]._replace(made=time.monotonic_ns())
        return number

    def end(self, number):
        if self.faults[number].end == 0:
            self.faults[number] = self.faults[number]._replace(end=time.monotonic_ns())

    def end_faults(self, host=None):
        for number, each in enumerate(self.faults):
            if host is None or each.host == host.name:
                self.end(number)

    def kill_postmaster(self, host):
        number = self.fault(host, "SIGKILL postmaster", "crash")
        moment = host.kill_postmaster()
        self.faults[number] = self.faults[number]._replace(begin=moment)

    def kill_daemon(self, host, how=signal.SIGKILL):
        self.fault(host, f"{how.name} repld", "fence")
        host.stop_daemon(how)

    def freeze_daemon(self, host):
        number = self.fault(host, "SIGSTOP repld", "fence", lasting=True)
        host.daemon.send_signal(signal.SIGSTOP)
        return number

    def thaw_daemon(self, host, number):
        self.end(number)
        if host.daemon_runs():
            host.daemon.send_signal(signal.SIGCONT)

    def power_off(self, host):
        self.fault(host, "power off", "crash")
        host.power_off()

    def power_on(self, host):
        """As an init system does: starts the daemon, which starts its server."""
        self.lab.start_daemon(host, limit=30)
        self.fault(host, "power on")

    def cut(self, host, how="drop"):
        number = self.fault(host, {"drop": "cut off: packets vanish", "link": "cut off: cable out"}[how], "cut",
                            lasting=True)
        self.lab.network.cut(host.name, how)
        return self.made(number)

    def cut_pair(self, a, b):
        number = self.fault(a, f"{a.name} - {b.name} cut", "cut", lasting=True, others=(b,))
        self.lab.network.cut_pair(a.name, b.name)
        return self.made(number)

    def cut_one_way(self, sender, receivers):
        names = " ".join(host.name for host in receivers)
        number = self.fault(sender, f"nothing arrives at {names}", "cut", lasting=True)
        for host in receivers:
            self.lab.network.cut_one_way(sender.name, host.name)
        return self.made(number)

    def heal(self):
        """The whole network."""
        self.lab.network.heal()
        self.end_faults()

    # ---- waits ----------------------------------------------------------------------------------------

    def wait(self, condition, limit, what):
        """Like wait_for, and measured; a condition that is late is a finding of I5 and ends the trial."""
        begin = time.monotonic()
        try:
            value = wait_for(condition, limit, what)
        except NotInTime:
            self.measures.append(Measure(what, time.monotonic() - begin, limit, False))
            raise
        self.measures.append(Measure(what, time.monotonic() - begin, limit, True))
        return value

    def await_successor(self, limit=None):
        """Another host acknowledges writes."""
        limit = limit or 20 + LEASE
        since = self.faults[-1].begin if self.faults else self.begin

        def acknowledges():
            reigns = self.record.reigns(since=since)
            return reigns and reigns[-1].node != self.old.name and reigns[-1].node
        name = self.wait(acknowledges, limit, f"another host than {self.old.name} acknowledges")
        self.new = self.lab[name]
        return self.new

    def kill_and_await_restart(self, host):
        """Its backends may acknowledge for some milliseconds more: later ones are another life."""
        killed = host.postmaster()
        self.kill_postmaster(host)
        self.wait(lambda: host.postmaster() not in (None, killed), 30, f"{host.name}'s server has been started again")

    def await_writes(self, limit=30, what="writes are acknowledged"):
        """Anybody acknowledges a write that was sent after this call."""
        since = time.monotonic_ns()

        def acknowledged():
            return any(write.start > since for write in self.record.acknowledged(since=since))
        return self.wait(acknowledged, limit, what)

    def stand_still(self, leases):
        """Time in which something must not happen; not for a state."""
        time.sleep(leases * LEASE)

    def whole(self, limit=HEAL_LIMIT, what="whole again: one primary, all others stream from it"):
        """I8; also the rule for commits is the mode's again. Returns the primary."""
        begin = time.monotonic()
        primary = self.wait(lambda: self._healthy(limit), limit, what)
        left = max(15.0, limit - (time.monotonic() - begin))
        self.wait(self._caught_up(primary), left, "every standby has what the primary has")
        self.wait(lambda: rule_stands(self.lab, self.mode), left, f"commits wait as mode {self.mode} says")
        return primary

    def _healthy(self, limit):
        return self.lab.wait_healthy(limit)

    def _caught_up(self, primary):
        """A walreceiver that says "streaming" may sit on a connection that carries nothing."""
        end = primary.value("select pg_current_wal_lsn()")
        hosts = [host for host in self.lab.data_hosts() if host is not primary]

        def all_have_it():
            return all(host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", (end,)) for host in hosts)
        return all_have_it

    # ---- findings -------------------------------------------------------------------------------------

    def check(self, good, text, rule="own"):
        self.findings.append(Finding(rule, bool(good), text))
        return bool(good)

    def undisturbed(self, seconds=1.0, interrupts=False):
        """Writers have hardly noticed; in synchronous mode a standby's absence may cost the delay of going alone.
        `interrupts`: a short interruption is by design, so without times it only counts that writes resume."""
        if not self.timed and self.mode == "async":
            self.await_writes()
            found = [] if interrupts else self.record.interruptions(self.old, self.faults[0].begin)
            self.check(not found, f"commits were held or failed {len(found)} times" + (f"; first: {found[0]}" if found else ""), "I4")
            return
        limit = seconds + (DEGRADE_DELAY + 1.0 if self.mode == "sync" else 0.0) + 3 * self.observer.stall
        gap = self.record.longest_gap(since=self.faults[0].begin, until=time.monotonic_ns())
        self.check(gap.seconds < limit, f"longest time without an acknowledged write {gap.seconds:.3f} s (limit {limit:.2f} s)",
                   "I4")

    def silent_within_lease(self, moment):
        """The old primary acknowledged nothing later than a lease after `moment`. A client reads its answer late by as
        much as the machine stalled."""
        limit = LEASE + self.observer.stall
        last = (self.record.last(self.old.name) - moment) / 1e9
        self.check(last < limit, f"{self.old.name}'s last acknowledgement came {last:+.3f} s after the fault, the lease "
                   f"is {LEASE:g} s (limit {limit:.2f} s)", "I3")

    def must_tell(self, pattern, *hosts):
        """The log of one of these hosts (of any) must match, from the trial's beginning on (I7)."""
        self.wanted.append((pattern, hosts or None))

    def log_of(self, host):
        """Its daemon's log since the trial began."""
        return host.log_text()[self._log_starts.get(host.name, 0):]

    def logs(self, hosts=None):
        return "\n".join(self.log_of(host) for host in hosts or self.lab.hosts.values())

    def told(self, pattern, hosts=None):
        return re.search(pattern, self.logs(hosts)) is not None

    def changed_files(self):
        """Hosts whose own configuration files have changed."""
        return [name for name, text in self._texts.items() if configuration(self.lab[name]) != text]

    def owner_changed_files(self, host):
        """By hand, as part of the scenario: they count as its own from here on."""
        self._texts[host.name] = configuration(host)

    def followed(self, name, timeline):
        """Whether another server has received WAL of this host's timeline, by its own log."""
        began = re.compile(rf"started (streaming WAL|WAL streaming) .* on timeline {timeline}\b")
        return any(began.search(host.server_log_text()) for host in self.lab.data_hosts() if host.name != name)

    def held_at(self, name, since):
        """When that host first held its commits after `since`; None if it never did. Both are ns. By its log, because the event
        is written on that host and lost in its rewind."""
        apart = time.monotonic_ns() - time.time_ns()
        stamps = re.findall(r"^(\S+ \S+ \S+) .* blocking commits", self.log_of(self.lab[name]), re.MULTILINE)
        moments = [int(datetime.strptime(stamp, "%Y-%m-%d %H:%M:%S.%f %z").timestamp() * 1e9) + apart for stamp in stamps]
        return min((moment for moment in moments if moment > since), default=None)

    def loss_reported(self):
        """Transactions that daemons said they gave up at a rejoin, since the trial began."""
        return sum(int(number) for number in re.findall(r"losing (\d+) transactions", self.logs()))

    def clean_up(self):
        """After all faults: every process goes on, every cable is in, every daemon runs."""
        self.lab.network.heal()
        self.lab.network.repair()
        for host in self.lab.hosts.values():
            for pid in host.pids():
                if processes.state(pid) == "T":
                    processes.send(pid, signal.SIGCONT)
        for host in self.lab.hosts.values():
            if not host.daemon_runs():
                self.lab.start_daemon(host, limit=30)
        self.end_faults()


def set_values(host, settings):
    """ALTER SYSTEM, one statement each; None takes a setting away again."""
    for name, value in settings.items():
        host.sql(f"alter system reset {name}" if value is None else f"alter system set {name} = '{value}'")
    host.sql("select pg_reload_conf()")


def configuration(host):
    texts = []
    for name in CONFIGURATION:
        try:
            with open(os.path.join(host.data, name), encoding="utf-8") as file:
                texts.append(file.read())
        except FileNotFoundError:
            texts.append(None)
    return texts
