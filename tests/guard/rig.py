"""A guard, stand-ins for its daemon, and one real PostgreSQL, on this machine."""
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import time

import psycopg2
import psycopg2.extras

from lab import processes, sandbox
from lab.lab import NotInTime, find_bin_dir, find_program, wait_for

HERE = os.path.dirname(os.path.abspath(__file__))
PORT = 54331


def boot_ns():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def in_folder(directory):
    """Every living process whose working directory it is."""
    found = []
    wanted = os.stat(directory)
    for pid in processes.all_pids():
        try:
            there = os.stat(f"/proc/{pid}/cwd")
        except OSError:
            continue
        if (there.st_dev, there.st_ino) == (wanted.st_dev, wanted.st_ino):
            found.append(pid)
    return found


def wait_gone(directory, limit):
    """CLOCK_BOOTTIME, in ns, at which the last process was seen to be gone. It looks without a pause, so the
    figure is at most one look (about a millisecond) too high."""
    end = time.monotonic() + limit
    while in_folder(directory):
        if time.monotonic() > end:
            raise NotInTime(f"processes {in_folder(directory)} still stand in {directory}")
    return boot_ns()


class Process:
    """A child that is ended with the test. Lines of its standard output are JSON."""

    def __init__(self, words, log=None):
        self.popen = subprocess.Popen([*sandbox.unprivileged(), *words], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, stderr=log, start_new_session=True, cwd="/")
        self.buffer = b""
        self.said = []
        self.seen = 0

    @property
    def pid(self):
        return self.popen.pid

    def send(self, number):
        os.kill(self.pid, number)

    def tell(self, line):
        self.popen.stdin.write(line.encode() + b"\n")
        self.popen.stdin.flush()

    def _read(self, wait):
        ready, _, _ = select.select([self.popen.stdout], [], [], wait)
        if not ready:
            return
        self.buffer += os.read(self.popen.stdout.fileno(), 65536)
        *lines, self.buffer = self.buffer.split(b"\n")
        self.said += [json.loads(line) for line in lines]

    def expect(self, what, limit=5.0, number=None):
        """The next unread message of this kind (and, of an answer, for this order or a later one)."""
        end = time.monotonic() + limit
        while True:
            while self.seen < len(self.said):
                self.seen += 1
                message = self.said[self.seen - 1]
                if message["is"] == what and (number is None or message["number"] >= number):
                    return message
            if time.monotonic() > end:
                raise NotInTime(f"no {what} from {self.pid}; it said {self.said}")
            self._read(0.05)

    def runs(self):
        return self.popen.poll() is None

    def end(self):
        if self.runs():
            self.popen.kill()
            self.popen.send_signal(signal.SIGCONT)
        self.popen.wait(10)
        for pipe in (self.popen.stdin, self.popen.stdout):
            pipe.close()


class Rig:
    def __init__(self, label):
        self.dir = os.path.join(sandbox.directory(), label)
        self.run = os.path.join(self.dir, "run")
        self.data = os.path.join(self.dir, "data")
        for path in (self.dir, self.run):
            os.mkdir(path, 0o700)
            sandbox.give(path)
        self.log = open(os.path.join(self.dir, "guard.log"), "a+", encoding="utf-8")
        self.started = []
        self.links = []

    # ---- guard and daemons ----------------------------------------------------------------------------

    def guard(self, *flags, wait=True, program="repld-guard"):
        made = Process([find_program(program), "--run", self.run, *flags], log=self.log)
        self.started.append(made)
        if wait:
            self.wait_socket()
        return made

    def guard_with_settable_clock(self, monkeypatch):
        """A guard whose wall clock follows `set_wall_ahead`."""
        monkeypatch.setenv("GUARD_TEST_WALL_AHEAD", os.path.join(self.dir, "ahead"))
        self.set_wall_ahead(0)
        return self.guard(program="repld-guard-jump")

    def set_wall_ahead(self, ms):
        """Returns a time just before the jump. The file is replaced atomically: the guard reads an empty one as 0."""
        path = os.path.join(self.dir, "ahead")
        with open(f"{path}.new", "w", encoding="ascii") as file:
            file.write(str(ms))
        os.chmod(file.name, 0o644)
        before = boot_ns()
        os.rename(file.name, path)
        return before

    def wait_socket(self, limit=5):
        path = os.path.join(self.run, "guard.sock")

        def answers():
            with open("/proc/net/unix", encoding="ascii") as table:
                return any(line.rstrip().endswith(path) for line in table) and os.path.exists(path)
        wait_for(answers, limit, "the guard listens")

    def daemon(self, grace_ms=200, directory=None, version=""):
        """An attached stand-in, and its handover."""
        made = self.raw_daemon()
        made.tell(f"attach {directory or self.data} {grace_ms} {version}")
        return made, made.expect("handover")

    def raw_daemon(self):
        made = Process([sys.executable, "-B", os.path.join(HERE, "stand_in.py"), os.path.join(self.run, "guard.sock")])
        self.started.append(made)
        return made

    def note(self):
        """guard.note as a dictionary; None when there is none."""
        try:
            with open(os.path.join(self.run, "guard.note"), encoding="utf-8") as file:
                return dict(line.rstrip("\n").split(" ", 1) for line in file)
        except FileNotFoundError:
            return None

    def guard_log(self):
        """Of the guards of this rig; then of the last one that a client has started."""
        text = ""
        for path in (self.log.name, os.path.join(self.run, "guard.log")):
            if os.path.exists(path):
                with open(path, encoding="utf-8") as file:
                    text += file.read()
        return text

    # ---- PostgreSQL -----------------------------------------------------------------------------------

    def pg(self, program, *arguments, check=True, limit=60):
        words = [*sandbox.unprivileged(), os.path.join(find_bin_dir(), program), *arguments]
        return subprocess.run(words, check=check, timeout=limit, cwd="/", stdin=subprocess.DEVNULL,
                              stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT)

    def initdb(self):
        self.pg("initdb", "-D", self.data, "-A", "trust", "-U", "postgres", "--no-sync")
        with open(os.path.join(self.data, "postgresql.conf"), "a", encoding="utf-8") as file:
            file.write(f"port = {PORT}\nlisten_addresses = ''\nunix_socket_directories = '{self.dir}'\n"
                       "fsync = off\nwal_level = replica\nmax_connections = 60\n")

    def start(self, as_standby=False):
        signal_file = self.path("standby.signal")
        if as_standby:
            self.touch("standby.signal")
        elif os.path.exists(signal_file):
            os.unlink(signal_file)
        self.pg("pg_ctl", "-D", self.data, "-w", "-t", "30", "-l", os.path.join(self.dir, "server.log"), "start")

    def stop(self):
        self.pg("pg_ctl", "-D", self.data, "-m", "immediate", "-w", "stop", check=False)
        wait_gone(self.data, 10)

    def touch(self, name):
        subprocess.run([*sandbox.unprivileged(), "touch", self.path(name)], check=True)

    def path(self, name):
        return os.path.join(self.data, name)

    def connect(self):
        link = psycopg2.connect(f"host={self.dir} port={PORT} user=postgres dbname=postgres")
        link.autocommit = True
        return link

    def value(self, statement):
        link = self.connect()
        try:
            cursor = link.cursor()
            cursor.execute(statement)
            return cursor.fetchone()[0]
        finally:
            link.close()

    def run_async(self, statement):
        """The number of a backend that is busy with it; ends with the server."""
        link = psycopg2.connect(f"host={self.dir} port={PORT} user=postgres dbname=postgres", async_=1)
        psycopg2.extras.wait_select(link)
        cursor = link.cursor()  # a cursor that is gone takes its statement with it
        cursor.execute(statement)
        self.links.append((link, cursor))
        return link.info.backend_pid

    def postmaster(self):
        with open(self.path("postmaster.pid"), encoding="ascii") as file:
            return int(file.readline())

    def fenced(self, deadline_ns, limit=10.0):
        """Waits until nothing of the server lives, checks the traces of a fence, and returns the milliseconds from
        the deadline to the end of the last process."""
        gone = wait_gone(self.data, limit)
        wait_for(lambda: self.note() is not None and int(self.note()["deadline_ns"]) == deadline_ns, 5, "the note")
        assert int(self.note()["begun_ns"]) >= deadline_ns, "never before the deadline"
        assert self.note()["standby_signal"] == "there"
        assert os.path.isfile(self.path("standby.signal"))
        assert in_folder(self.data) == []
        return (gone - deadline_ns) / 1e6

    # ---- the end --------------------------------------------------------------------------------------

    def end_processes(self):
        for made in self.started:
            made.end()
        self.started = []
        for link, _ in self.links:
            link.close()
        self.links = []
        for name in ("guard.note", "guard.deadline", "guard.margin", "guard.sock"):
            path = os.path.join(self.run, name)
            if os.path.lexists(path):
                os.unlink(path)

    def close(self):
        self.end_processes()
        if os.path.isdir(self.data):
            self.stop()
        self.log.close()
        shutil.rmtree(self.dir, ignore_errors=True)
