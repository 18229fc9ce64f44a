"""One host of a lab: an address, a folder, maybe a PostgreSQL, maybe a repld.

DIR/pgdata  data directory        DIR/run        sockets of PostgreSQL and repld
DIR/state   repld's state         DIR/repld.log  the daemon's log; DIR/log/postgresql.log the server's
"""
import contextlib
import json
import os
import shutil
import signal
import subprocess
import time
from typing import NamedTuple

import psycopg2

from . import processes, sandbox, settings, template
from .sql import ask


# As libpq reads them within quotes: a backslash is written twice.
OWN_SETTINGS = (r"-c default_transaction_isolation=read\\ committed -c default_transaction_read_only=off"
                " -c statement_timeout=0 -c lock_timeout=0")


def _text(path):
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()
    except FileNotFoundError:
        return ""


class Outcome(NamedTuple):
    """How a command ended."""
    code: int
    out: str
    err: str
    seconds: float

    @property
    def json(self):
        return json.loads(self.out)


class Host:
    def __init__(self, lab, name, number, role="data", options=None):
        self.lab, self.name, self.number, self.role = lab, name, number, role
        # A test's changes to the usual settings; see settings.py for the names.
        self.options = dict(options or {})
        self.node_id = self.options.get("id", number)
        self.node_name = self.options.get("name", name)
        self.dir = os.path.join(lab.dir, name)
        self.data = os.path.join(self.dir, "pgdata")
        self.run_dir = os.path.join(self.dir, "run")
        self.config = os.path.join(self.dir, "repld.yaml")
        self.key_file = os.path.join(self.dir, "cluster.key")
        self.repld_log = os.path.join(self.dir, "repld.log")
        self.server_log = os.path.join(self.dir, "log", "postgresql.log")
        self.address, self.port = lab.network.add(name, number)
        # Its name in the configuration of others.
        self.called = f"{name}.lab" if self.options.get("named") else self.address
        self.peer = f"{self.called}:7432"
        # A test that names one of the daemon's actions in it halts the daemon before that.
        self.halt_file = os.path.join(self.dir, "halt")
        self.daemon = None
        self.daemon_prefix = []   # words in front of repld's own command line
        self.programs = None      # folder of another version's programs
        for folder in (self.dir, self.run_dir, os.path.join(self.dir, "state"), os.path.join(self.dir, "log")):
            os.mkdir(folder, 0o755 if folder == self.dir else 0o700)
            sandbox.give(folder)
        settings.write_repld(self)

    # ---- commands -------------------------------------------------------------------------------------

    def words(self, command, unprivileged=True):
        """The full command line that runs `command` on this host."""
        return [*self.lab.network.enter(self.name), *(sandbox.unprivileged() if unprivileged else []), *command]

    def run(self, *command, limit=60, check=True, unprivileged=True, environment=None, typed=""):
        """Runs a command on this host as the servers' OS user; raises when it fails, unless check=False."""
        begin = time.monotonic()
        done = subprocess.run(self.words(command, unprivileged), cwd=self.dir, capture_output=True, text=True, timeout=limit,
                              **({"input": typed} if typed else {"stdin": subprocess.DEVNULL}),
                              env={**self.environment(), **(environment or {})})
        outcome = Outcome(done.returncode, done.stdout, done.stderr, time.monotonic() - begin)
        if check and outcome.code != 0:
            raise RuntimeError(f"{self.name}: {' '.join(command)}: exit code {outcome.code}\n"
                               f"{outcome.out}{outcome.err}")
        return outcome

    def replctl(self, *command, limit=60, check=True, form=None):
        """`form` is the output format; Outcome.json reads "json". Without --config, printed commands name no file, and run on any host."""
        flags = ["--format", form] if form else []
        return self.run(self.binary("replctl"), *flags, *command, limit=limit, check=check, environment={"REPLD_CONFIG": self.config},
                        typed=self._token_for(command))

    def _token_for(self, command):
        """What an operator pastes for "--token-file -": a token from the member that the command names."""
        if ("--token-file", "-") not in zip(command, command[1:]):
            return ""
        members = (host for host in self.lab.hosts.values() if host.peer in command and host.daemon_runs())
        return next((host.replctl("cluster", "token", check=False).out for host in members), "")

    def binary(self, name):
        return os.path.join(self.programs, name) if self.programs else self.lab.binary(name)

    def environment(self):
        kept = {key: value for key, value in os.environ.items()
                if not key.startswith(("PG", "REPLD", "NOTIFY_SOCKET"))}
        return dict(kept, HOME=self.dir, LC_ALL="C.UTF-8", REPLD_HALT_FILE=self.halt_file, **self.lab.environment)

    # ---- PostgreSQL -----------------------------------------------------------------------------------

    def pg(self, program, *arguments, limit=60, check=True):
        return self.run(os.path.join(self.lab.bin_dir, program), *arguments, limit=limit, check=check)

    def initdb(self):
        """A fresh cluster of its own in the data directory, configured, not started."""
        extra = ["--data-checksums"] if self.options.get("checksums") else []
        template.fresh(self, *extra, *self.options.get("initdb", ()))
        settings.write_postgres(self)

    def start_server(self, limit=60):
        self.pg("pg_ctl", "start", "-D", self.data, "-w", "-t", str(limit), "-s", "-l",
                os.path.join(self.dir, "log", "start.log"), limit=limit + 5)

    def stop_server(self, how="fast", check=True):
        self.pg("pg_ctl", "stop", "-D", self.data, "-m", how, "-w", "-s", check=check)

    @property
    def dsn(self):
        """For clients on any host."""
        return f"host={self.address} port={self.port} user=postgres dbname=postgres"

    @property
    def local_dsn(self):
        """By the socket, which is a file: reachable from everywhere here, also while the host is cut off."""
        return f"host={self.run_dir} port={self.port} user=postgres dbname=postgres"

    def sql(self, statement, values=None, database=None, deadline=5.0):
        """Rows of one statement in a connection of its own, or of its own wait_for(), with any settings of the server."""
        dsn = self.local_dsn + (f" dbname={database}" if database else "") + f" application_name=lab options='{OWN_SETTINGS}'"
        return ask(dsn, statement, values, deadline)

    def value(self, statement, values=None, database=None, deadline=5.0):
        return self.sql(statement, values, database, deadline)[0][0]

    def switch_wal(self):
        """Returns the last complete segment. If another session has just switched, the position is the start of the next
        segment, and from PostgreSQL 17 on pg_walfile_name() names that one."""
        end = int(self.value("select pg_switch_wal() - '0/0'")) - 1
        return self.value("select pg_walfile_name(%s)", (f"{end >> 32:X}/{end & 0xFFFFFFFF:X}",))

    def promote_by_hand(self):
        """Does not wait for the promotion. The server may be fenced before it has answered."""
        with contextlib.suppress(psycopg2.OperationalError):
            self.value("select pg_promote(false)")

    def empty_synchronous_list(self):
        """As an operator does whose server hangs in every commit. Takes effect at the next start or reload."""
        with open(os.path.join(self.data, "postgresql.auto.conf"), "a", encoding="utf-8") as file:
            file.write("synchronous_standby_names = ''\n")

    def postmaster(self):
        """The pid of the living postmaster, or None."""
        try:
            with open(os.path.join(self.data, "postmaster.pid"), encoding="utf-8") as file:
                pid = int(file.readline())
        except (OSError, ValueError):
            return None
        return pid if processes.alive(pid) else None

    def backends(self):
        pid = self.postmaster()
        return processes.children(pid) if pid else []

    def walsenders(self):
        """Without repld's short-lived test connections, which never leave the state "startup"."""
        return [pid for pid, in self.sql("select pid from pg_stat_replication where state <> 'startup'")]

    def kill_postmaster(self, number=signal.SIGKILL):
        """kill -9 and no more; returns CLOCK_MONOTONIC ns of just before."""
        pid = self.postmaster()
        if pid is None:
            raise RuntimeError(f"{self.name}: no postmaster to kill")
        moment = time.monotonic_ns()
        os.kill(pid, number)
        return moment

    def freeze_server(self):
        """SIGSTOP to the postmaster and all of its children."""
        pids = [self.postmaster(), *self.backends()]
        for pid in filter(None, pids):
            processes.send(pid, signal.SIGSTOP)
        return pids

    # ---- repld ----------------------------------------------------------------------------------------

    def start_daemon(self):
        if self.daemon is not None and self.daemon.poll() is None:
            raise RuntimeError(f"{self.name}: repld runs already")
        with open(self.repld_log, "ab") as log:
            words = self.words([*self.daemon_prefix, self.binary("repld"), "--config", self.config])
            self.daemon = subprocess.Popen(words, cwd=self.dir, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                           env=self.environment(), start_new_session=True)

    def stop_daemon(self, number=signal.SIGTERM, limit=15):
        """Its exit code; SIGKILL follows and TimeoutError is raised when it does not end in time."""
        if self.daemon is None:
            return None
        self.daemon.send_signal(number)
        try:
            return self.daemon.wait(limit)
        except subprocess.TimeoutExpired:
            self.daemon.kill()
            self.daemon.wait()
            raise TimeoutError(f"{self.name}: repld did not end within {limit} s of signal {number}") from None
        finally:
            self.daemon = None

    def guard_pid(self):
        """The pid of the living guard of this host, or None. It outlives the daemon that started it."""
        found = processes.guards_of(self.run_dir)
        return found[0] if found else None

    def start_guard(self):
        """As its own systemd unit does: starts a guard, with or without a daemon and a server."""
        self.run(self.binary("repld-guard"), "--run", self.run_dir, "--detach")

    def daemon_runs(self):
        return self.daemon is not None and self.daemon.poll() is None

    def daemon_state(self):
        if self.daemon is None:
            return "is stopped"
        code = self.daemon.poll()
        return "runs" if code is None else f"ended with {code}"

    def log_text(self):
        return _text(self.repld_log)

    def server_log_text(self):
        return _text(self.server_log)

    # ---- the whole host -------------------------------------------------------------------------------

    def pids(self):
        """Every living process of this host; clients that the lab started, and its bad cable, are none of it."""
        inode = self.lab.network.inode(self.name)
        found = processes.in_network(inode) if inode else processes.belonging_to(self.dir)
        return [pid for pid in found if pid not in self.lab.client_pids() + self.lab.network.cable_pids()]

    def power_off(self):
        """Everything on the host dies at once; nothing is told to anybody."""
        pids = self.pids()
        for pid in pids:
            processes.send(pid, signal.SIGSTOP)
        pids = sorted(set(pids) | set(self.pids()))
        for pid in pids:
            processes.send(pid, signal.SIGKILL)
        if not processes.wait_gone(pids, 10):
            raise RuntimeError(f"{self.name}: processes survive SIGKILL")
        if self.daemon is not None:
            self.daemon.wait()
            self.daemon = None
        # A boot begins with an empty /run, the guard's deadline is none of the new boot's.
        for name in os.listdir(self.run_dir):
            path = os.path.join(self.run_dir, name)
            if os.path.isdir(path):
                shutil.rmtree(path)
            else:
                os.unlink(path)

    def wipe_data(self):
        """An empty data directory, as before the first clone."""
        shutil.rmtree(self.data, ignore_errors=True)

    def close(self):
        """Ends everything that runs here. The daemon goes first: it would start its server again."""
        if self.daemon_runs():
            self.daemon.terminate()
            try:
                self.daemon.wait(30 if "LSAN_OPTIONS" in os.environ else 3)   # The leak check runs at exit.
            except subprocess.TimeoutExpired:
                self.daemon.kill()
                self.daemon.wait()
        processes.end_all(self.pids(), grace=0)
