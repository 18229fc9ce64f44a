"""A cluster in production: writers, an archive, poolers, consumers, a streamed backup, and an init system."""
import contextlib
import itertools
import os
import pathlib
import random
import re
import shutil
import subprocess
import threading
import time
import types

import psycopg2

import archives
import dba
import oracles
import plan
from lab import bad_archive, consumers, http, judge, pki, pooler, sandbox, settings, slow_disk, slow_link
from lab.client import Client
from lab.host import Host
from lab.lab import PATIENCE, wait_for
from lab.slot_monitor import SlotMonitor
from lab.sql import connections_kept

PACE = {"pace": 0.04, "retry": 0.15}
STREAM = "stream"
# Seconds for which `cluster show` may lag behind the servers; its slowest checks run every 10 s.
SHOW_LAG = 15
SERVER = """select not pg_is_in_recovery(), current_setting('synchronous_standby_names'),
  (select sender_host from pg_stat_wal_receiver where status = 'streaming'),
  array(select (select max(number) from lab_written where writer = name) from unnest(%s) name)"""


class Stage(contextlib.ExitStack):
    """Everything that runs beside the steps; `complain(oracle, texts)` takes what it notices."""
    DISK = "64g"

    def __init__(self, lab, layout, complain):
        super().__init__()
        self.lab, self.layout, self.complain = lab, layout, complain
        self.lock, self._ended = threading.RLock(), threading.Event()
        self.off, self.stopped, self.killed = set(), set(), set()   # no power; repld is to stay down; its end is ours
        self.samples, self.readers, self.poolers, self._wrong_since = [], {}, {}, {}
        self.slots = ["offset", "decoder", STREAM]
        self.archive = self._folder("archive")
        self._commands, self.has_outage = bad_archive.BadArchive(os.path.join(lab.dir, "fetch")).install(), False
        self.foreign_files = pathlib.Path(lab.dir, "foreign_files")   # the names that test restores have archived
        settings.write_file(str(self.foreign_files), "")
        self.tool, self.verdicts = archives.TOOLS[layout.archive or "cp"](self.archive), []
        self.lease = float(layout.settings.get("lease_duration", "6s").removesuffix("s"))
        self.rogues = []   # (node, from, until) of promotions by hand

    def _folder(self, name):
        path = os.path.join(self.lab.dir, name)
        os.mkdir(path, 0o700)
        sandbox.give(path)
        return path

    def build(self):
        lab, archive, world = self.lab, self.archive, self.layout.world
        reach = f"test ! -f {archive}.away && " if world.archive_outage else ""
        fetch = self._commands.wrap(self.tool.fetch) if world.archive_outage else self.tool.fetch
        server = {**consumers.SERVER, "max_connections": 100, "min_wal_size": "4MB", "max_wal_size": "32MB", "archive_mode": "on",
                  "log_line_prefix": "'%m [%p] %b (%a) %e '", "restore_command": f"'{reach}{fetch}'"}
        store = f"{reach}test ! -f {archive}.down && sleep {world.archive_lag} && {self.tool.store}"
        if not self.layout.benign:
            store = f"../archiver && {store}"
            server.update(ssl="on", ssl_cert_file=f"'{lab.dir}/app/node.crt'", ssl_key_file=f"'{lab.dir}/app/node.key'")
        server["archive_command"] = f"'{store}'"
        if world.data_fsync or world.witness_fsync:
            slow_disk.install(lab)
        data, witness = plan.TOPOLOGIES[self.layout.topology]
        for number in range(1, data + 1):
            host = lab.add(f"n{number}", number, postgres=server, checksums=self.layout.checksums, initdb=["--wal-segsize=1"],
                           hba="host all,replication repld {net} scram-sha-256\n")
            self.poolers[host] = pooler.Pooler(host, lab["n1"], more="ignore_startup_parameters = options\n"
                                               "tcp_keepidle = 2\ntcp_keepintvl = 1\ntcp_keepcnt = 3\nlog_connections = 0\n")
            settings.write_file(host.config, f"{settings.repld_text(host)}poolers:\n{self.enter_context(self.poolers[host]).section()}")
            if not self.layout.benign:
                self._mount_disk(host)
                dba.install_program(self, host)
        if witness:
            lab.add("w", 9, role="witness")
        self.data = lab.data_hosts()
        wait = 2 + round(15 * world.round_trip)   # a login with TLS takes several round trips
        self.source = f"{consumers.primary_of(self.data)} connect_timeout={wait} tcp_user_timeout={wait}000"
        self.app = Host(lab, "app", 20, "witness")   # no member: it runs the consumers and the restores
        if not self.layout.benign:   # one certificate for all servers
            pki.Site(os.path.join(lab.dir, "site")).equip(self.app, names=",".join(f"IP:{host.address}" for host in self.data))
        lab.start({**self.layout.settings, "strict": "off"})
        primary = lab.primary()
        self.tool.create(primary)
        primary.replctl("cluster", "settings", "strict", self.layout.settings["strict"])
        primary.sql(consumers.TABLE, deadline=60)
        primary.sql("create database ballast", deadline=60)
        self.record = self.enter_context(lab.writers(**PACE))
        self.writers = self.record.writers()
        self.pooled = judge.Record()
        bouncer = types.SimpleNamespace(address=lab["n2"].address, port=pooler.PORT)
        # PgBouncer drops its server connection if the client gives up, and needs several round trips for the next one.
        self.pooled.follow(client := Client(lab, [bouncer], None, deadline=1 + 10 * self.layout.world.round_trip, **PACE))
        self.callback(client.stop)
        self.load = self.enter_context(consumers.Load(self.data))
        self.backup = self.take_backup("base")
        self.callback(lambda: [reader.program.__exit__() for reader in self.readers.values()])
        for slot in self.slots:
            self.subscribe(slot)
        self.wait_for_copies()
        for name, seconds in (("n2", world.data_fsync), ("w", world.witness_fsync)):
            if seconds and name in lab.hosts:
                slow_disk.slow_fsync(lab[name], seconds)
        # Commands can time out until repld has measured it. Beside an odd number of data nodes it has no vote, and doctor does not warn.
        if world.witness_fsync >= 1 and witness and len(self.data) % 2 == 0:
            wait_for(self._witness_is_measured, 60 * PATIENCE, "doctor reports the witness's slow disk")
        if world.round_trip or world.packet_loss:
            slow_link.set_distance(lab, world.round_trip, world.packet_loss)
        self.monitor = SlotMonitor(self.data)
        self.callback(self.monitor.stop)
        self.enter_context(connections_kept())
        self.callback(self._ended.set)
        shown_by = itertools.cycle(lab.hosts.values())
        for seconds, work in ((0.2, self._init), (0.2, self._sample), (1, lambda: self._compare(next(shown_by))), (3, self._ballast),
                              (4, lambda: self.tool.cron(self.app)), (2, self.verdict)):
            self.every(seconds, work)

    def every(self, seconds, work):
        threading.Thread(target=self._repeat, args=(seconds, work), daemon=True).start()

    def _witness_is_measured(self):
        findings = self.lab["n1"].replctl("doctor", form="json", check=False, limit=60).json["findings"]
        return any((each["node"], each["check"], each["verdict"]) == ("w", "latency", "warning") for each in findings)

    def _repeat(self, seconds, work):
        try:
            while not self._ended.wait(seconds):
                work()
        except Exception as error:
            self.complain("tester", [] if self._ended.is_set() else [repr(error)])
            raise

    # ---- hosts ----------------------------------------------------------------------------------------

    def _mount_disk(self, host):
        """One that can fill up, for the data and the state. Logs, sockets and PgBouncer stay where they are."""
        system = os.path.join(self.lab.dir, "." + host.name)
        subprocess.run(["sh", "-ec", f"""mv {host.dir} {system}; mkdir {host.dir}
            mount -t tmpfs -o size={self.DISK} tmpfs {host.dir}; cp -a {system}/. {host.dir}
            cd {system}; for name in log run pooler*; do mount --bind $name {host.dir}/$name; done"""], check=True, timeout=60)
        host.repld_log = os.path.join(host.dir, "log", "repld.log")

    @contextlib.contextmanager
    def outage(self, kind):
        """No member can write or read the archive ("away"), or restore_command misbehaves."""
        self.has_outage = True
        if kind == "away":
            settings.write_file(self.archive + ".away", "")
        else:
            self._commands.behave(kind)
        yield
        pathlib.Path(self.archive + ".away").unlink(missing_ok=True)
        self._commands.behave("")
        self.has_outage = False

    @contextlib.contextmanager
    def rogue(self, host):
        begin = time.monotonic_ns()
        yield
        self.rogues.append((host.name, begin, time.monotonic_ns()))

    def _init(self):
        """Restarts what has ended, as systemd does."""
        with self.lock:
            for host in set(self.lab.hosts.values()) - self.off - self.stopped:
                if not host.daemon_runs():
                    if host.daemon is not None and host not in self.killed:
                        self.complain("log", [f"repld on {host.name} {host.daemon_state()}"])
                    self.killed.discard(host)
                    host.start_daemon()
            if int(time.monotonic() * 5) % 5 == 0:
                for reader in self.readers.values():
                    if isinstance(reader.program, consumers.Program):
                        reader.program.keep_running()

    def signal_daemon(self, host, number):
        with self.lock:
            if host.daemon_runs():
                self.killed.add(host)
                host.daemon.send_signal(number)

    def power_off(self, host):
        with self.lock:
            self.off.add(host)
            self.lab.network.cut(host.name)
            host.power_off()

    def power_on(self, host):
        with self.lock:
            self.lab.network.heal(host.name)
            if host in self.poolers:
                self.poolers[host].__exit__()
                self.poolers[host].__enter__()
            self.off.discard(host)

    # ---- observations ---------------------------------------------------------------------------------

    def servers(self):
        """{node: Server} of those that answer."""
        found, names = {}, {host.address: host.name for host in self.data}
        for host in self.data:
            with contextlib.suppress(psycopg2.Error):
                (writable, rule, sender, numbers), = host.sql(SERVER, [self.writers], deadline=2)
                count = re.match(r"(?:ANY|FIRST) (\d+)", rule)
                found[host.name] = oracles.Server(time.monotonic_ns(), writable, int(count[1]) if count else int(bool(rule)),
                                                  names.get(sender, ""), frozenset(zip(self.writers, numbers)))
        return found

    def _sample(self):
        self.samples.extend(self.servers().items())

    def verdict(self):
        """The primary's answer on whether a backup would restore."""
        for name in [name for name, server in dict(self.samples[-len(self.data):]).items() if server.writable]:
            with contextlib.suppress(ValueError, KeyError, RuntimeError):
                found = self.lab[name].replctl("node", "status", form="json", check=False).json["server"]["archive_path"]
                self.verdicts.append(found)
                return found["answer"]
        return "unknown"

    def _compare(self, host):
        answer, now = http.ask(host, "/cluster"), time.monotonic()
        wrong = list(oracles.show(answer.json, self.servers())) if answer.code == 200 else []
        if not wrong:
            self._wrong_since.pop(host, None)
        elif now - self._wrong_since.setdefault(host, now) > SHOW_LAG * PATIENCE:
            self.complain("show", wrong)
            del self._wrong_since[host]

    def _ballast(self):
        """A record that spans WAL segments, so that faults tear some. The consumers read another database."""
        for host in self.data:
            with contextlib.suppress(psycopg2.Error):
                host.sql("select pg_logical_emit_message(false, 'ballast', repeat('x', %s)) where not pg_is_in_recovery()",
                         [random.randrange(1_200_000)], database="ballast", deadline=2)

    # ---- consumers and backups ------------------------------------------------------------------------

    def take_backup(self, name):
        path = os.path.join(self.lab.dir, name)

        def attempt():
            shutil.rmtree(path, ignore_errors=True)
            primary = self.lab.primary()   # on its own host: a long, lossy link would take minutes
            return primary.pg("pg_basebackup", "-d", primary.local_dsn, "-D", path, "-c", "fast", "--no-sync", limit=300)
        wait_for(attempt, 30, f"the backup {name}")
        return path

    def subscribe(self, slot):
        """Starts a consumer afresh with a new slot; for pg_receivewal that includes a new base backup."""
        primary = self.lab.primary()
        with self.lock:
            if slot in self.readers:
                self.readers.pop(slot).program.__exit__()
        wait_for(lambda: primary.sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots"
                                     " where slot_name = %s", [slot]) is not None, 30, f"the slot {slot} is dropped")
        failover = ", failover => true" if slot == "decoder" and self.layout.version >= 17 else ""
        primary.sql("select pg_create_physical_replication_slot(%s, true)" if slot == STREAM else
                    f"select pg_create_logical_replication_slot(%s, 'test_decoding'{failover})", [slot], deadline=60)
        with self.load.paused:   # a commit from before the slot is invisible until a standby has confirmed it
            known, output = consumers.items(primary), os.path.join(self.app.dir, "log", slot)
        shutil.rmtree(output + ".wal", ignore_errors=True)
        settings.write_file(output + ".changes", "")
        if slot == "offset":
            program = consumers.OffsetConsumer(self.data, slot, retry=0.3)
        else:
            program = tool = (consumers.Archiver if slot == STREAM else consumers.Decoder)(self.app, self.source, slot)
            tool.messages = self.enter_context(open(output + ".log", "ab"))
        with self.lock:
            self.readers[slot] = types.SimpleNamespace(program=program.__enter__(), known=known, output=output)
        if slot == STREAM:
            wait_for(lambda: os.listdir(output + ".wal"), 30, "pg_receivewal streams")
            self.take_backup("base.stream")

    def wait_for_copies(self):
        """A slot that is only seconds old may be lost without a report."""
        wait_for(lambda: not {"unknown", "creating"} & set(consumers.copies(self.lab.primary()).values()), 60, "the slots are copied")

    def received(self, slot):
        program = self.readers[slot].program
        with self.lock:
            return set(program.items) if slot == "offset" else program.items()

    @contextlib.contextmanager
    def restore(self, backup, fetch, more=""):
        """A host that runs a base backup, after it has replayed all WAL that the command fetches."""
        app = self.app
        app.wipe_data()
        app.run("cp", "-a", os.path.join(self.lab.dir, backup), app.data)
        app.run("rm", "-f", f"{app.data}/postmaster.pid", f"{app.data}/standby.signal")
        settings.write_file(os.path.join(app.data, "recovery.signal"), "")
        settings.write_file(os.path.join(app.data, "postgresql.auto.conf"),
                            f"restore_command = '{fetch}'\narchive_mode = off\nmax_connections = 200\nlisten_addresses = ''\n"
                            + more)
        try:
            app.start_server(300)
            wait_for(lambda: not app.value("select pg_is_in_recovery()"), 300, "the restore ends")
            yield app
        finally:
            app.stop_server("immediate", check=False)

    def rows_on_disk(self, host):
        """Includes WAL that the host has not replayed, and needs neither its server nor its repld."""
        if self.lab.primaries([host]):
            return rows(host)
        with self.restore(host.data, "false") as copy:
            return rows(copy)


def rows(host):
    return set(host.sql("select writer, number from lab_written union all select 'items', id from items", deadline=60))
