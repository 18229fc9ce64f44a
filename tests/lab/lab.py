"""A lab: hosts, the network between them, clients, and waiting for conditions."""
import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg2

from . import fips, http, judge, network, sandbox, settings
from .client import Client
from .host import Host
from .names import Names
from .sql import connections_kept

REPOSITORY = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
# Seconds that anything in a lab may take before a test calls it failed; slow machines may raise it.
PATIENCE = float(os.environ.get("LAB_PATIENCE", "1"))
_copying_programs = threading.Lock()


class NotInTime(AssertionError):
    pass


def find_bin_dir():
    """LAB_PG_BIN, or the newest PostgreSQL installed."""
    forced = os.environ.get("LAB_PG_BIN")
    if forced:
        return forced
    base = "/usr/lib/postgresql"
    versions = [name for name in (os.listdir(base) if os.path.isdir(base) else [])
                if os.access(f"{base}/{name}/bin/initdb", os.X_OK)]
    if versions:
        return f"{base}/{max(versions, key=float)}/bin"
    found = shutil.which("initdb")
    if found:
        return os.path.dirname(os.path.realpath(found))
    raise RuntimeError("no PostgreSQL server programs found; set LAB_PG_BIN")


def wait_for(condition, limit, what):
    """Polls until condition() is true and returns its value; errors of servers that are not there yet count
    as "not yet". Raises NotInTime with the last value or error. Looking takes half of the time at most: the rest is for
    those who are looked at."""
    end = time.monotonic() + limit * PATIENCE
    with connections_kept():
        while True:
            begin = time.monotonic()
            try:
                seen = condition()
                if seen:
                    return seen
            except (psycopg2.Error, OSError, ValueError, LookupError, RuntimeError, subprocess.TimeoutExpired) as error:
                seen = error
            now = time.monotonic()
            if now > end:
                raise NotInTime(f"not within {limit:g} s: {what}; last seen: {str(seen)[:600]}")
            time.sleep(min(max(0.03, now - begin), 0.2))


def holds_for(seconds, condition, what):
    """For what must not happen although a timer of repld expires: fails as soon as condition() is false."""
    end = time.monotonic() + seconds
    while True:
        last = time.monotonic() >= end
        assert condition(), f"did not hold for {seconds:g} s: {what}"
        if last:
            return
        time.sleep(0.1)


def writes_continue(record, seconds):
    """Waits for a write that is acknowledged at least `seconds` from now. The caller then judges the record."""
    moment = time.monotonic_ns() + int(seconds * 1e9)
    wait_for(lambda: record.acknowledged(since=moment), seconds + 20, f"writes continue for {seconds:g} s")


class Lab:
    """Use it as a context manager: after any error inside, everything that was started is ended.
    One lab per sandbox at a time in namespaces (it owns their bridge)."""

    def __init__(self, label="lab", bin_dir=None, fips_mode=False):
        self.dir = os.path.join(sandbox.directory(), label)
        if sandbox.keep_on_failure() and os.path.exists(self.dir):   # an earlier lab, which was kept
            os.rename(self.dir, tempfile.mkdtemp(prefix=f"{label}.", dir=sandbox.directory()))
        os.mkdir(self.dir, 0o755)
        sandbox.give(self.dir)
        self.bin_dir = bin_dir or find_bin_dir()
        # Of every program on its hosts, besides the usual one.
        self.environment = fips.environment(build_directory()) if fips_mode or fips.wanted() else {}
        # A fetched PostgreSQL comes with a pgBackRest if the installed one is too old for it.
        if backup_tool := shutil.which("pgbackrest", path=self.bin_dir):
            tools = os.path.join(self.dir, "tools")
            os.mkdir(tools, 0o755)
            os.symlink(backup_tool, os.path.join(tools, "pgbackrest"))
            self.environment["PATH"] = tools + os.pathsep + os.environ["PATH"]
        self.network: network.Loopback | network.Namespaces = (
            network.Loopback() if sandbox.mode() == "loopback" else network.Namespaces())
        self.hosts = {}
        self._clients = []
        self.names = None
        self._mode_to_restore = None

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        self.close(keep=kind is not None and sandbox.keep_on_failure())

    def close(self, keep=False):
        """Once more after an interruption, so that a second Ctrl-C leaves nothing either."""
        try:
            for client in list(self._clients):
                client.stop()
        finally:
            for host in self.hosts.values():
                host.close()
            self.network.close()
            if self.names is not None:
                self.names.close()
            if not keep:
                shutil.rmtree(self.dir, ignore_errors=True)

    # ---- hosts ----------------------------------------------------------------------------------------

    def add(self, name, number, /, role="data", **options):
        host = self.hosts[name] = Host(self, name, number, role, options)
        # For lab.inspect, which looks into a lab that was left standing.
        known = [{"name": each.name, "role": each.role, "address": each.address, "port": each.port,
                  "dir": each.dir, "config": each.config} for each in self.hosts.values()]
        with open(os.path.join(self.dir, "hosts.json"), "w", encoding="utf-8") as file:
            json.dump({"bin_dir": self.bin_dir, "hosts": known}, file)
        return host

    def __getitem__(self, name):
        return self.hosts[name]

    def data_hosts(self):
        return [host for host in self.hosts.values() if host.role == "data"]

    def each(self, action, hosts):
        """action(host) for all of them at once; the first exception is raised."""
        hosts = list(hosts)
        if not hosts:
            return []
        with ThreadPoolExecutor(len(hosts)) as pool:
            return list(pool.map(action, hosts))

    def binary(self, name):
        """The program under test, copied once to where the servers' user may execute it (a checkout may lie
        in a home folder that is closed to it)."""
        folder = os.path.join(sandbox.directory(), "bin")
        copy = os.path.join(folder, name)
        with _copying_programs:
            if not os.path.exists(copy):
                os.makedirs(folder, 0o755, exist_ok=True)
                for program in ("repld", "replctl", "repld-gate", "repld-guard"):
                    found = find_program(program)
                    if found:
                        shutil.copy(found, os.path.join(folder, program))
                        os.chmod(os.path.join(folder, program), 0o755)
                if not os.path.exists(copy):
                    raise RuntimeError(f"{name} is not built; build it, or set REPLD_BUILD")
        return copy

    # ---- clusters -------------------------------------------------------------------------------------

    def build(self, data=3, witness=True, settings_=None, options=None):
        """initdb on n1..nN, repld everywhere, then one replctl command per host."""
        for number in range(1, data + 1):
            self.add(f"n{number}", number, **(options or {}))
        if witness:
            common = {key: value for key, value in (options or {}).items() if key in ("named", "site")}
            self.add("w", 9, role="witness", **common)
        if (options or {}).get("named"):
            self.names = Names(self)
        return self.start(settings_)

    def start(self, settings_=None):
        """A cluster of the hosts that were added."""
        self.each(Host.initdb, self.data_hosts())
        self["n1"].start_server()
        for host in self.hosts.values():
            self.start_daemon(host)
        self.create("n1", **(settings_ or {}))
        for host in self.hosts.values():
            if host.name != "n1":
                self.join(host, self["n1"], replace=True)
        self.wait_healthy()
        return self

    def start_daemon(self, host, limit=10):
        """Started and answering."""
        host.start_daemon()
        self.wait_daemon(host, limit)

    def wait_daemon(self, host, limit=10):
        def answers():
            if not host.daemon_runs():
                raise RuntimeError(f"{host.name}: repld has ended: {host.log_text()[-400:]}")
            return host.replctl("daemon", "status", check=False, limit=10).code == 0
        wait_for(answers, limit, f"repld on {host.name} answers")

    def create(self, name, **values):
        words = [word for key, value in values.items() for word in ("--set", f"{key}={value}")]
        self[name].replctl("cluster", "create", *words)

    def join(self, host, via, token=True, replace=False, check=True):
        """One node joins through another; with token=False by the key file that lies there already."""
        words = ["witness" if host.role == "witness" else "node", "join", via.peer]
        if token:
            words += ["--token", via.replctl("cluster", "token").out.strip()]
        if replace and host.role == "data":
            words.append("--replace")
        return host.replctl(*words, limit=120, check=check)

    # ---- state --------------------------------------------------------------------------------------

    def show(self, host=None):
        """`cluster show` of one host (the first with a daemon), as a dictionary."""
        host = host or next(each for each in self.hosts.values() if each.daemon_runs())
        return host.replctl("cluster", "show", form="json", check=False).json

    def glance(self, host):
        """The same over HTTP, where that answers: without the 30 ms of CPU time that a command takes to start."""
        answer = http.ask(host, "/cluster")
        return answer.json if answer.code == 200 else self.show(host)

    def primaries(self, hosts=None):
        """Hosts whose PostgreSQL is not in recovery; those that do not answer are left out."""
        def writable(host):
            try:
                return not host.value("select pg_is_in_recovery()", deadline=2)
            except (psycopg2.Error, OSError):
                return False
        hosts = self.data_hosts() if hosts is None else hosts
        return [host for host, yes in zip(hosts, self.each(writable, hosts)) if yes]

    def primary(self, hosts=None):
        found = self.primaries(hosts)
        if len(found) != 1:
            raise RuntimeError(f"primaries: {[host.name for host in found]}")
        return found[0]

    def streaming(self, standby, primary):
        """The standby's walreceiver streams the primary's timeline from the primary."""
        rows = standby.sql("select status, received_tli, sender_host, sender_port, slot_name"
                           " from pg_stat_wal_receiver")
        timeline, wal_file = primary.sql("select timeline_id, pg_walfile_name(pg_current_wal_lsn())"
                                         " from pg_control_checkpoint()")[0]
        timeline = max(timeline, int(wal_file[:8], 16))
        return (len(rows) == 1 and rows[0][0] == "streaming" and rows[0][1] == timeline
                and rows[0][2] in (primary.address, primary.called) and rows[0][3] == primary.port)

    def wait_healthy(self, limit=40, members=None):
        """One primary, every other member streams from it, the standbys that can be synchronous are so, and every daemon
        sees the same. Judged by the servers first: labels come second. Returns the primary."""
        members = list(self.hosts.values()) if members is None else members
        data = [host for host in members if host.role == "data"]

        def whole():
            found = self.primaries(data)
            if len(found) != 1:
                return False
            primary = found[0]
            if not all(self.streaming(host, primary) for host in data if host is not primary):
                return False
            for shown in self.each(self.glance, members):
                nodes = {node["name"]: node for node in shown["nodes"]}
                if shown["leader"] != primary.node_name or not shown["quorum"]["has_quorum"]:
                    return False
                for host in members:
                    node = nodes[host.node_name]
                    expected = ("witness" if host.role == "witness" else
                                "primary" if host is primary else "standby")
                    if not node["reachable"] or node["role"] != expected or node["state"] != "running":
                        return False
                if not _has_synchronous_standbys(shown, data):
                    raise RuntimeError(f"synchronous: {shown['synchronous']}")
            return primary
        return wait_for(whole, limit, "one primary, all others stream from it, all daemons agree")

    def wait_synchronous(self, limit=40, members=None):
        """The part of wait_healthy() without which a failover is refused, for clusters that it rejects, such as cascades."""
        members = list(self.hosts.values()) if members is None else members
        data = [host for host in members if host.role == "data"]
        wait_for(lambda: all(shown["leader"] and _has_synchronous_standbys(shown, data) for shown in self.each(self.glance, members)),
                 limit, "the standbys that can be synchronous are so")

    def synchronous(self, primary):
        """The value of the setting."""
        return (self.glance(primary).get("synchronous") or {}).get("wanted", 0)

    def set_synchronous(self, number, members=None):
        """Changes the setting of a whole cluster, and waits until it is in force."""
        members = list(self.hosts.values()) if members is None else members
        primary = self.primary([host for host in members if host.role == "data"])
        if (before := self.synchronous(primary)) == number:
            return
        self._mode_to_restore = self._mode_to_restore or (before, members)
        primary.replctl("cluster", "settings", "synchronous", str(number))
        wait_for(lambda: all(self.synchronous(host) == number for host in members), 30, "every node has the setting")
        self.wait_synchronous(members=members)
        wait_for(lambda: bool(primary.value("show synchronous_standby_names")) == bool(number), 30, "PostgreSQL has the new list")

    def restore_synchronous(self):
        """Undoes every set_synchronous(), for the next user of the cluster."""
        if self._mode_to_restore:
            number, members = self._mode_to_restore
            self.wait_healthy(90, members)
            self.set_synchronous(number, members)
            self._mode_to_restore = None

    def acknowledge_losses(self):
        """For the next user of the cluster."""
        for host in self.data_hosts():
            if os.path.exists(os.path.join(host.dir, "state", "damage.json")) and host.daemon_runs():
                host.replctl("cluster", "lost", "--acknowledge", check=False)
                return

    def wait_replicated(self, primary):
        """Returns a moment (ns): every standby has all writes that were acknowledged before it, so no failover may lose them."""
        moment = time.monotonic_ns()
        end = primary.value("select pg_current_wal_flush_lsn()")
        standbys = [host for host in self.data_hosts() if host is not primary]
        wait_for(lambda: all(host.value("select pg_last_wal_receive_lsn() >= %s::pg_lsn", (end,)) for host in standbys), 30,
                 "the standbys have received the WAL")
        return moment

    def crash_primary(self, record):
        """SIGKILL to the primary's postmaster under load. Returns (old, new, ns of the kill); the cluster is whole.

        `new` may be the old one: where the standbys were refused at first (a duel, a lost answer) its server is back
        within a few 100 ms, and nobody is elected over a server that has more WAL (R16)."""
        old = self.primary()
        term = self.show(old)["term"]
        wait_for(lambda: record.acknowledged(old.name)[-100:-99], 20, "writes on the primary")
        moment = old.kill_postmaster()

        def elected():
            new = self.wait_healthy(60)
            return new if self.show(new)["term"] > term else None

        new = wait_for(elected, 60, "a leader of a later term")
        again = time.monotonic_ns()
        wait_for(lambda: record.first(new.name, after=again), 20, f"{new.name} acknowledges writes")
        return old, new, moment

    # ---- clients --------------------------------------------------------------------------------------

    def client_pids(self):
        return [client.pid for client in self._clients]

    @contextlib.contextmanager
    def writers(self, hosts=None, outside=False, **options):
        """A writer on every data host's own address, started inside of that host (so a host that is cut off keeps
        its client); or, with `outside`, one client on no host that looks for the primary as libpq's multi-host
        clients do. Yields a judge.Record; the writers end with the block."""
        hosts = self.data_hosts() if hosts is None else hosts
        places = [(hosts, None)] if outside else [([host], host) for host in hosts]
        primary = self.primary(hosts)
        record = judge.Record(synchronous="_repld_rule" in primary.value("show synchronous_standby_names"))
        started = []
        try:
            judge.prepare(primary)
            for host in hosts:
                record.watch(host)
            for addresses, inside in places:
                client = Client(self, addresses, inside, **options)
                started.append(client)
                self._clients.append(client)
                record.follow(client)
            yield record
        finally:
            for client in started:
                client.stop()
                self._clients.remove(client)
            record.refresh()

    # ---- after a failure ------------------------------------------------------------------------------

    def diagnosis(self, lines=25):
        """The first things that a person would look at."""
        parts = []
        for host in self.hosts.values():
            parts.append(f"==== {host.name} {host.address} repld {host.daemon_state()}, "
                         f"postmaster {host.postmaster()}")
            for path in (host.repld_log, host.server_log, os.path.join(host.dir, "log", "start.log")):
                if os.path.exists(path):
                    with open(path, encoding="utf-8", errors="replace") as file:
                        tail = file.read().splitlines()[-lines:]
                    parts += [f"-- {os.path.relpath(path, self.dir)}", *tail]
            if host.daemon_runs():
                try:
                    shown = host.replctl("cluster", "show", check=False, limit=10)
                    parts += ["-- cluster show", shown.out + shown.err]
                except (subprocess.TimeoutExpired, RuntimeError) as error:
                    parts += [f"-- cluster show: {error}"]
        return "\n".join(parts)


def _has_synchronous_standbys(shown, data):
    """Whether the synchronous set in this `cluster show` has as many of the hosts `data` as it can take."""
    agreed = shown.get("synchronous")
    if not agreed or agreed.get("own_list"):
        return True
    names = {host.node_name for host in data} - {shown["leader"]}
    able = {node["name"] for node in shown["nodes"] if node["name"] in names and not node.get("drained") and not node.get("no_sync")
            and node.get("upstream_wished") in (None, "", shown["leader"])}
    listed = set(agreed["standbys"])
    needed = min(agreed["wanted"], len(able))
    # With "survive location", standbys beside the primary are left out.
    room = needed if len({node["location"] for node in shown["nodes"] if node["role"] != "witness"}) > 1 else 2 * agreed["wanted"]
    return (able <= listed or len(listed) >= room) and (agreed["required"] >= needed or shown["paused"])


def build_directory():
    return os.environ.get("REPLD_BUILD") or os.path.join(REPOSITORY, "build", "release")


def find_program(name, build=None):
    """Where the build put it: `build` (a build directory), or that of REPLD_BUILD, or build/release."""
    build = build or build_directory()
    for folder in ("daemon", "cli", "guard", "bin", "."):
        path = os.path.join(build, folder, name)
        if os.access(path, os.X_OK) and os.path.isfile(path):
            return path
    return None


copy_key = settings.copy_key

