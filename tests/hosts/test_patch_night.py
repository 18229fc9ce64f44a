"""A month's routine work from one terminal, under load through the example's HAProxy."""
import contextlib
import itertools
import shutil
import subprocess
import threading
import time

import psycopg2
import pytest

from booted import PATIENCE, wait_for
from cluster import CONFIG, in_parallel, sql
from conftest import REPOSITORY, with_all
from playbooks import ControlHost

pytestmark = [with_all, pytest.mark.skipif(not all(map(shutil.which, ("ansible-playbook", "haproxy", "pgbench"))),
                                           reason="ansible-core, HAProxy or pgbench is not installed")]
ADDRESS = "host=127.0.0.1 port=5000 user=postgres dbname=postgres connect_timeout=2"
PAUSE_MAX = 3 * PATIENCE
ROWS = 30_000   # of 1 kB: more than the socket buffers on the way hold


def through_proxy(query):
    """The first row; None if there is no primary there."""
    with contextlib.suppress(psycopg2.OperationalError), contextlib.closing(psycopg2.connect(ADDRESS)) as link:
        link.autocommit = True
        cursor = link.cursor()
        cursor.execute(query)
        return cursor.fetchone()
    return None


@contextlib.contextmanager
def process(*command, **options):
    with subprocess.Popen(command, **options) as started:
        try:
            yield started
        finally:
            started.kill()


class Pgbench(threading.Thread):
    """Starts again whenever it has lost its connections, as an application would."""

    def __init__(self, directory):
        super().__init__(daemon=True)
        self.directory, self.stopped = directory, threading.Event()
        (directory / "insert.sql").write_text("insert into bench values (:run)\n")
        through_proxy("create table bench (run int); select 1")
        self.start()
        wait_for(lambda: through_proxy("select from bench") is not None, "pgbench writes")

    def run(self):
        for run in itertools.count():
            subprocess.run(["pgbench", "-n", "-c", "2", "-R", "40", "-T", "5", "-f", "insert.sql", "-D", f"run={run}", "-l",
                            f"--log-prefix=run.{run}", ADDRESS], cwd=self.directory, capture_output=True, check=False)
            if self.stopped.wait(0.05):
                return

    def check(self, primary):
        self.stopped.set()
        self.join()
        ended = time.time()
        stored, times = dict(sql(primary, "select run, count(*) from bench group by 1")), [ended]
        for log in self.directory.glob("run.*"):
            lines = [line.split() for line in log.read_text().splitlines()]
            assert stored.get(int(log.name.split(".")[1]), 0) >= len(lines), f"commits of {log.name} were lost"
            times += [int(line[4]) + int(line[5]) / 1e6 for line in lines]
        times.sort()
        longest = sorted(((b - a, time.ctime(a)) for a, b in zip(times, times[1:])), reverse=True)[:4]
        print(f"pgbench: {len(times) - 1} commits; the longest pauses: {longest}")
        assert longest[0][0] <= PAUSE_MAX


class SlowSessions(contextlib.ExitStack):
    """A COPY that waits for a lock with data left to send, and a dump that nobody reads."""

    def __init__(self, directory):
        super().__init__()
        rows = directory / "rows"
        rows.write_text("".join(f"{number}\t{'x' * 1000}\n" for number in range(ROWS)))
        through_proxy("truncate loaded; select 1")
        self.holder = self.enter_context(contextlib.closing(psycopg2.connect(ADDRESS)))
        self.holder.cursor().execute("insert into loaded values (0)")
        self.copy = self.enter_context(process("psql", "-Xq", "-c", f"\\copy loaded from {rows}", ADDRESS))
        self.dump = self.enter_context(process("pg_dump", "-t", "dumped", ADDRESS, stdout=subprocess.PIPE))
        stalled = "select count(*) from pg_stat_activity where query ilike 'copy%' and wait_event in ('transactionid', 'ClientWrite')"
        wait_for(lambda: through_proxy(stalled) == (2,), "both sessions stall")

    def finish(self):
        self.holder.rollback()
        assert self.copy.wait(60 * PATIENCE) == 0 and through_proxy("select count(*) from loaded") == (ROWS,)
        assert self.dump.communicate(timeout=60 * PATIENCE)[0].count(b"x" * 1000) == ROWS and self.dump.returncode == 0


def write_inventory(directory, cluster):
    witnesses = [host.name for host in cluster.hosts if host not in cluster.data]
    path = directory / "inventory.ini"
    path.write_text("\n".join(["[repld_data]", *(host.name for host in cluster.data), "[repld_witness]", *witnesses, "[all:vars]",
                               "repld_setup_options=--restart", "repld_join_options=--replace", "repld_http_listen=0.0.0.0:8432"]))
    return str(path)


def reboot_all(control, cluster, sessions):
    primary, order = cluster.wait_healthy(), []

    def before_reboot(host):
        order.append(host)
        if host is primary:
            sessions.finish()
    control.play("reboot.yml", write_inventory(control.directory, cluster), before_reboot=before_reboot)
    assert sorted(order, key=str) == sorted(cluster.hosts, key=str) and order[-1] is primary
    assert cluster.wait_healthy(0) is not primary


def test_a_pair_and_then_a_trio(new_cluster, tmp_path):
    cluster = new_cluster(("n1", "n2", "w", "n3"))
    n1, n2, w, n3 = everyone = list(cluster.hosts)
    in_parallel(everyone, lambda host: host.run("apt-get install python3"))
    control = ControlHost(tmp_path, everyone)
    cluster.hosts, cluster.data = [n1, n2, w], [n1, n2]
    control.play("repld.yml", write_inventory(tmp_path, cluster))
    cluster.wait_healthy()

    with process("haproxy", "-db", "-f", f"{REPOSITORY}/config/haproxy.cfg"):
        wait_for(lambda: through_proxy("select pg_is_in_recovery()") == (False,), "HAProxy finds the primary")
        through_proxy(f"""create table loaded (id int primary key, filler text);
            create table dumped as select repeat('x', 1000) from generate_series(1, {ROWS}); select 1""")
        pgbench = Pgbench(tmp_path)
        try:
            with SlowSessions(tmp_path) as sessions:
                reboot_all(control, cluster, sessions)

            with SlowSessions(tmp_path) as sessions:
                cluster.hosts, cluster.data = [n1, n2, w, n3], [n1, n2, n3]
                control.play("repld.yml", write_inventory(tmp_path, cluster))
                n1.run("replctl witness unregister --node w")
                cluster.hosts = [n1, n2, n3]
                cluster.wait_healthy()

                n1.run(f"""echo 'hostssl shop app 10.1.0.0/16 scram-sha-256' >> {CONFIG}/pg_hba.conf; replctl cluster hba --yes
                    replctl cluster parameter work_mem=8MB log_lock_waits=on""")
                for host in cluster.data:
                    assert sql(host, """select current_setting('work_mem'), current_setting('log_lock_waits'), count(*)
                        from pg_hba_file_rules where address = '10.1.0.0'""") == [("8MB", "on", 1)], host
                reboot_all(control, cluster, sessions)
            print(n1.run("replctl cluster event --event commits_resumed").stdout)
            pgbench.check(cluster.primary())
        finally:
            pgbench.stopped.set()
    n1.run("replctl doctor")


def test_the_playbook_stops_at_a_missing_witness_and_a_failed_upgrade(new_cluster, tmp_path):
    cluster = new_cluster().install()
    in_parallel(cluster.data, lambda host: host.run("apt-get install python3"))
    began, rebooted = time.monotonic(), []
    cluster.w.power_off()
    assert cluster.n2.run("replctl doctor", check=False).returncode == 25
    control = ControlHost(tmp_path, cluster.hosts)

    def play(*options, succeeds):
        return control.play("reboot.yml", "inventory.ini", *options, before_reboot=rebooted.append, succeeds=succeeds)
    assert '"rc": 2' in play("--limit", "repld_data", "-e", "repld_wait=2s", succeeds=False)
    cluster.w.boot()

    cluster.n2.run("ln -s /bin/false /usr/local/bin/apt-get")
    play("--limit", "repld_data", "-e", "repld_upgrade=true", succeeds=False)
    assert not rebooted
    cluster.w.run("replctl node ok-to-stop --dry-run")
    cluster.n2.run("rm /usr/local/bin/apt-get")
    play("--limit", "n2", "-e", "repld_upgrade=true", succeeds=True)
    assert rebooted == [cluster.n2]

    # A reservation outlasts an upgrade of repld.
    cluster.w.run("replctl node ok-to-stop --wait 2min; systemctl restart repld-witness")
    wait_for(lambda: '"reserved"' in cluster.n2.run("replctl node ok-to-stop --dry-run --format json", check=False).stdout, "the witness's turn")
    outcome = cluster.outcome_since(began)
    assert (outcome.lost, outcome.primaries) == (0, ["n1"])
