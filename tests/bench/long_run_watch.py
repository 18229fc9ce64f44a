"""What the long run records all the time: a pooled client's commits, the synchronous standby, and the daemons' resources."""
import contextlib
import glob
import itertools
import os
import threading
import time

import psycopg2

from cluster import sql

# The options that docs/clients.md gives for several PgBouncers.
POOLED = "port=6432 user=postgres connect_timeout=2 keepalives_idle=1 keepalives_interval=1 keepalives_count=29 tcp_user_timeout=30000"
STANDBY_INTERVAL, RESOURCE_INTERVAL = 0.5, 10
PROGRAMS = ("repld", "repld-guard")


def _resources(host):
    """By program: its process, resident megabytes and descriptors. Empty while the host is off."""
    found = {}
    for directory in glob.glob(host.path("/proc/[0-9]*")):
        with contextlib.suppress(OSError, KeyError), open(f"{directory}/status", encoding="utf-8") as file:
            status = {key: value.strip() for key, _, value in (line.partition(":") for line in file)}
            if status["Name"] in PROGRAMS:
                process = host.pid, os.path.basename(directory)
                found[status["Name"]] = process, int(status["VmRSS"].split()[0]) / 1024, len(os.listdir(f"{directory}/fd"))
    return found


class Watch:
    """A context manager. All moments are those of time.monotonic()."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.commits, self.errors = [], []   # of the pooled client: (moment, id), and moments
        self.protected = []                  # (moment, whether a standby confirms commits)
        self.resources = []                  # (moment, host, program, process, megabytes, descriptors)
        self._stopped = threading.Event()
        self._threads = [threading.Thread(target=each, daemon=True) for each in (self._write, self._poll_standby, self._poll_resources)]

    def __enter__(self):
        sql(self.cluster.primary(), "create table pooled (id bigint primary key)")
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._stopped.set()
        for thread in self._threads:
            thread.join(60)

    def _write(self):
        connection, ids = None, itertools.count()
        while not self._stopped.wait(0.02):
            try:
                connection = connection or psycopg2.connect(f"host={','.join(host.ip for host in self.cluster.data)} {POOLED}")
                connection.autocommit = True
                number = next(ids)
                connection.cursor().execute("insert into pooled values (%s)", (number,))
                self.commits.append((time.monotonic(), number))
            except psycopg2.Error:
                self.errors.append(time.monotonic())
                connection = None

    def _poll_standby(self):
        query = "select 1 from pg_stat_replication where sync_state = 'quorum' and state = 'streaming' and not pg_is_in_recovery()"
        while not self._stopped.wait(STANDBY_INTERVAL):
            # The walsender of a lost host remains for a while.
            hosts = [host for host in self.cluster.data if host.running]
            self.protected.append((time.monotonic(), len(hosts) > 1 and any(sql(host, query) for host in hosts)))

    def _poll_resources(self):
        while not self._stopped.wait(RESOURCE_INTERVAL):
            for host in self.cluster.hosts:
                self.resources += [(time.monotonic(), host.name, program, *usage) for program, usage in _resources(host).items()]

    def pooled_since(self, moment):
        """The longest time without a commit, and the number of errors."""
        times = [moment, *(when for when, _ in list(self.commits) if when > moment), time.monotonic()]
        return max(b - a for a, b in itertools.pairwise(times)), sum(when > moment for when in self.errors)

    def unprotected_since(self, moment):
        samples = [sample for sample in list(self.protected) if sample[0] > moment]
        return sum(end - begin for (begin, _), (end, protected) in itertools.pairwise(samples) if not protected)
