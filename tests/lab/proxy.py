"""HAProxy on the network, on no host, by config/haproxy.cfg with the addresses of a lab."""
import contextlib
import os
import shutil
import subprocess
import tempfile

from . import pooler, sandbox
from .lab import REPOSITORY, wait_for
from .network import Skipped
from .sql import Connection

# As the example has them: to the primary, to standbys, to any PgBouncer.
WRITES, READS, POOLERS = 5000, 5001, 5002
PROGRAM = shutil.which("haproxy", path=os.environ.get("PATH", "") + ":/usr/sbin")


class Proxy:
    """A context manager. pgbench goes through it to a PgBouncer (pooler.Load)."""

    def __init__(self, lab):
        if PROGRAM is None:
            raise Skipped("HAProxy is not installed")
        with open(os.path.join(REPOSITORY, "config", "haproxy.cfg"), encoding="utf-8") as file:
            text = file.read()
        if len(lab.data_hosts()) == 2:   # as in the guide
            text = "".join(line for line in text.splitlines(True) if " n3 " not in line)
        for host in lab.data_hosts():
            example = f"10.0.0.1{host.number}"
            text = text.replace(f"{example}:5432", f"{host.address}:{host.port}")
            text = text.replace(f"{example}:{pooler.PORT}", f"{host.address}:{pooler.PORT}")
        if "10.0.0." in text:
            raise RuntimeError("config/haproxy.cfg names other hosts than those of this lab")
        self.dir = tempfile.mkdtemp(prefix="proxy", dir=lab.dir)
        os.chmod(self.dir, 0o755)
        sandbox.give(self.dir)
        self._file = os.path.join(self.dir, "haproxy.cfg")
        with open(self._file, "w", encoding="utf-8") as file:
            file.write(text)
        self._hosts = len(lab.data_hosts())
        self._processes = []

    @property
    def dsn(self):
        return f"host=127.0.0.1 port={POOLERS} user=postgres dbname=postgres"

    def words(self, command):
        """The command line of a client."""
        return [*sandbox.unprivileged(), *command]

    def __enter__(self):
        self._start()
        return self

    def _start(self, *more):
        with open(os.path.join(self.dir, "haproxy.log"), "a", encoding="utf-8") as log:
            self._processes.append(subprocess.Popen([PROGRAM, "-db", "-f", self._file, *more], stdout=log, stderr=log,
                                                    stdin=subprocess.DEVNULL))

    def reload(self):
        """A new process takes the ports, and the old one finishes its sessions."""
        self._start("-sf", str(self._processes[-1].pid))

    def wait_for_poolers(self):
        """Until no client is led to a host without PgBouncer any more."""
        def leads():
            # All at once, so that HAProxy prefers the hosts without sessions.
            with contextlib.ExitStack() as sessions:
                for _ in range(2 * self._hosts):
                    sessions.callback(Connection(self.dsn).close)
            return True
        wait_for(leads, 20, "HAProxy leads to those PgBouncers that run")

    def __exit__(self, *_):
        for process in self._processes:
            process.kill()
            process.wait()
