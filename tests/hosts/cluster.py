"""A repld cluster on booted hosts, installed from the packages, with clients that write all the time."""
import concurrent.futures
import dataclasses
import glob
import itertools
import json
import os
import shutil
import threading
import time

import psycopg2

import images
from booted import wait_for
from lab.manual import examples

NUMBERS = {"n1": 11, "n2": 12, "n3": 13, "w": 19, "app": 21, "mon": 22}
PG = images.major_version()
UNIT = f"postgresql@{PG}-main"
CONFIG = f"/etc/postgresql/{PG}/main"
DATA = f"/var/lib/postgresql/{PG}/main"
HBA_LINES, WITNESS_YAML = examples("install.md#other-layouts")


def package(name):
    (found,) = glob.glob(f"{os.environ['REPLD_DEBS']}/{name}_*.deb")
    return found


def in_parallel(hosts, action):
    with concurrent.futures.ThreadPoolExecutor(len(hosts)) as pool:
        return list(pool.map(action, hosts))


def postmaster(host):
    return int(host.read(f"{DATA}/postmaster.pid").splitlines()[0])


def connect(host):
    connection = psycopg2.connect(host=host.ip, user="postgres", connect_timeout=2, tcp_user_timeout=1500,
                                  keepalives_idle=1, keepalives_interval=1)
    connection.autocommit = True
    return connection


def sql(host, query):
    """The rows; None if the server does not answer or reports an error."""
    connection = None
    try:
        connection = connect(host)
        cursor = connection.cursor()
        cursor.execute(query)
        return cursor.fetchall() if cursor.description else []
    except psycopg2.Error:
        return None
    finally:
        if connection:
            connection.close()


@dataclasses.dataclass
class Outcome:
    """What the clients saw."""
    pause: float  # the longest time without an acknowledged write, in seconds
    lost: int  # acknowledged writes that the primary lacks
    primaries: list  # the names of the hosts that acknowledged writes, in order


class Cluster:
    """Boots the hosts, which are also attributes (n1, n2, n3, w). Data hosts get Debian's default PostgreSQL cluster and,
    like the witness, their package file in /srv."""

    def __init__(self, site, names=("n1", "n2", "w")):
        self.hosts = [site.add(name, NUMBERS[name], "plain" if name == "w" else "postgres") for name in names]
        self.data = [host for host in self.hosts if host.name != "w"]
        self._acknowledged, self._ids, self._clients, self._stopped = [], itertools.count(), [], threading.Event()
        for host in self.hosts:
            setattr(self, host.name, host)
        in_parallel(self.hosts, self._boot)

    def _boot(self, host):
        host.boot()
        shutil.copy(package("repld" if host in self.data else "repld-witness"), host.path("/srv"))
        if host in self.data:
            host.run(f"""pg_createcluster {PG} main -- --no-sync
                sed -i '1i host all postgres 10.0.0.1/32 trust' {CONFIG}/pg_hba.conf
                systemctl daemon-reload; systemctl start {UNIT}""")

    def prepare(self, host, how="setup"):
        """Installs and starts repld: by "setup", or by hand with service commands ("service") or without ("pg_ctl")."""
        host.run("apt-get install /srv/repld*.deb")
        if host not in self.data:
            host.write("/etc/repld/repld.yaml", WITNESS_YAML)
            host.run("systemctl enable --now repld-witness")
        elif how == "setup":
            host.run("replctl setup --restart")
        else:
            self._prepare_by_hand(host, how == "service")

    @staticmethod
    def _prepare_by_hand(host, service):
        host.write(f"{CONFIG}/conf.d/repld.conf", "listen_addresses = '*'\nwal_log_hints = on\n")
        host.write(f"{CONFIG}/pg_hba.conf", HBA_LINES + host.read(f"{CONFIG}/pg_hba.conf"))
        commands = f"  service: {{start: sudo systemctl start {UNIT}, stop: sudo systemctl stop {UNIT}}}\n" if service else ""
        host.write("/etc/repld/repld.yaml",
                   f"node: {{id: {host.name[1]}, name: {host.name}}}\npeer: {{advertise: {host.ip}:7432}}\npostgres:\n"
                   f"  data_directory: {DATA}\n  conninfo: host={host.ip} user=repld dbname=repld\n{commands}")
        if service:
            host.write("/etc/sudoers.d/repld",
                       f"postgres ALL=(root) NOPASSWD: /usr/bin/systemctl start {UNIT}, /usr/bin/systemctl stop {UNIT}\n")
        host.run(f"systemctl restart {UNIT}" + ("" if service else f"; echo manual > {CONFIG}/start.conf"))
        host.run("systemctl enable --now repld-guard repld")

    def join(self, host, seconds=300):
        token = self.hosts[0].run("replctl cluster token 2>/dev/null").stdout.split()[-1]
        command = "node join --replace" if host in self.data else "witness join"
        host.run(f"replctl {command} {self.hosts[0].ip}:7432 --token {token}", timeout=seconds)

    def install(self, how="setup", join_seconds=300, **settings):
        """Returns when the cluster is healthy and the clients write. The first host is the primary. A setting of None keeps its default."""
        in_parallel(self.hosts, lambda host: self.prepare(host, how))
        values = {"failover_limit": "off", **settings}
        self.hosts[0].run("replctl cluster create " + " ".join(f"--set {key}={value}" for key, value in values.items() if value is not None))
        for host in self.hosts[1:]:
            self.join(host, join_seconds)
        self.wait_healthy()
        self.start_clients()
        return self

    def add_poolers(self, ini, options=""):
        """A PgBouncer on port 6432 of each data host. `ini` ends in its [pgbouncer] section; `options` are lines of repld.yaml."""
        for host in self.data:
            host.run("apt-get install pgbouncer")
            host.write("/etc/pgbouncer/pgbouncer.ini", ini + "listen_port = 6432\nauth_type = trust\n"
                       "auth_file = /etc/pgbouncer/userlist.txt\nunix_socket_dir = /var/run/postgresql\n")
            host.write("/etc/repld/repld.yaml", host.read("/etc/repld/repld.yaml") +
                       "poolers:\n  - console: host=/var/run/postgresql port=6432 user=pgbouncer dbname=pgbouncer\n" + options +
                       '    route_command: echo "postgres = host=%h port=%p" > /etc/pgbouncer/primary.ini\n')
            host.run(f"""sed -i '1i host postgres postgres samenet trust' {CONFIG}/pg_hba.conf; systemctl reload {UNIT}
                cd /etc/pgbouncer; echo '"postgres" ""' > userlist.txt; echo 'postgres = host={self.data[0].ip}' > primary.ini
                chown postgres primary.ini; systemctl restart pgbouncer repld""")
            self.wait_healthy()

    def primary(self):
        return next((host for host in self.data if host.running and sql(host, "select pg_is_in_recovery()") == [(False,)]), None)

    def standby(self):
        primary = self.primary()
        return next(host for host in self.data if host is not primary)

    def wait_healthy(self, seconds=90):
        """Returns the primary once all others stream from it, can be promoted, and `cluster show` reports no problem."""
        def is_protected(primary):
            done = primary.run("replctl cluster show --format json", check=False)
            agreed = done.returncode == 0 and (json.loads(done.stdout).get("synchronous") or {"wanted": 0})
            return agreed and (not agreed["wanted"] or len(self.data) == 1
                               or agreed["required"] and len(agreed["standbys"]) == len(self.data) - 1)

        def healthy():
            primary = self.primary()
            streaming = primary and sql(primary, "select count(*) from pg_stat_replication where state = 'streaming'")
            return streaming == [(len(self.data) - 1,)] and is_protected(primary) and primary
        return wait_for(healthy, "a healthy cluster", seconds)

    def wait_until_all_vote(self):
        """A restarted daemon may withhold its vote for one lease (R9), although the cluster is healthy."""
        def all_vote():
            quorum = json.loads(self.wait_healthy().run("replctl cluster show --format json", check=False).stdout)["quorum"]
            return quorum["reached"] == quorum["voters"]
        wait_for(all_vote, "every voter renews the lease")

    def start_clients(self):
        """One for each data host, so that two primaries would show."""
        sql(self.primary(), "create table if not exists probe (id bigint primary key)")
        self._clients = [threading.Thread(target=self._write, args=(host,), daemon=True) for host in self.data]
        for client in self._clients:
            client.start()
        wait_for(lambda: self._acknowledged, "the first write")

    def _write(self, host):
        connection = None
        while not self._stopped.wait(0.02 if connection else 0.05):
            try:
                connection = connection or connect(host)
                cursor = connection.cursor()
                # A standby's client keeps its connection, and writes as soon as that server is promoted.
                cursor.execute("select pg_is_in_recovery()")
                if not cursor.fetchone()[0]:
                    number = next(self._ids)
                    cursor.execute("insert into probe values (%s)", (number,))
                    self._acknowledged.append((time.monotonic(), host.name, number))
            except psycopg2.Error:
                connection = None

    def outcome_since(self, moment):
        """Waits for one more write. `moment` is a time.monotonic()."""
        now = time.monotonic()
        wait_for(lambda: self._acknowledged[-1][0] > now, "a write")
        everything = list(self._acknowledged)
        stored = {number for (number,) in wait_for(lambda: sql(wait_for(self.primary, "a primary"), "select id from probe"), "the rows")}
        recent = [write for write in everything if write[0] > moment]
        times = [moment] + [when for when, _, _ in recent]
        before = [name for when, name, _ in everything if when <= moment][-1:]
        return Outcome(pause=max(b - a for a, b in zip(times, times[1:])),
                       lost=sum(number not in stored for _, _, number in recent),
                       primaries=[name for name, _ in itertools.groupby(before + [name for _, name, _ in recent])])

    def close(self):
        self._stopped.set()
