"""Failovers that lose exactly the transactions that a test chooses. For two data nodes and a witness."""
import os
import shutil

from .lab import wait_for

SETTINGS = {"lease_duration": "2s", "heartbeat_interval": "400ms", "failover_limit": "off", "max_lag": "10GB", "synchronous": "0"}


class Loss:
    """Stops replication but not the daemons: whatever `old` commits until fail_over() is lost, however long it takes.
    That needs asynchronous mode, so the cluster is switched to it, except with `keep_mode`."""

    def __init__(self, lab, patience=60, keep_mode=False):
        self.lab, self.patience = lab, patience
        if not keep_mode:
            lab.set_synchronous(0)
        self.old = lab.primary()
        self.new, = (host for host in lab.data_hosts() if host is not self.old)
        # A commit also flushes the WAL of open transactions.
        self.old.sql("select pg_current_xact_id(), pg_logical_emit_message(true, 'lab', '')")
        end = self.old.value("select pg_current_wal_flush_lsn()")
        wait_for(lambda: self.new.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", (end,)), patience, "the standby has all")
        lab.network.cut_port(self.old.name, self.new.name, self.old.port)

    def fail_over(self, power_off=False):
        if power_off:
            self.old.power_off()
        self.lab.network.cut(self.old.name)
        wait_for(lambda: self.lab.primaries([self.new]), self.patience, "the standby is promoted")
        if power_off:
            self.lab.start_daemon(self.old)

    def rejoin(self):
        self.lab.network.heal()
        assert self.lab.wait_healthy(self.patience) is self.new

    def incident(self, host=None):
        """The only one that is on record."""
        listed = (host or self.new).replctl("cluster", "lost", form="json", limit=self.patience, check=False)
        assert listed.code in (0, 25) and (listed.code == 25) == bool(listed.json["warnings"]), listed
        found, = listed.json["incidents"]
        return found

    def script(self, *options):
        return self.new.replctl("cluster", "lost", "--sql", *options, limit=self.patience).out

    def apply(self, script, check=True):
        path = os.path.join(self.new.dir, "lost.sql")
        with open(path, "w", encoding="utf-8") as file:
            file.write(script)
        os.chmod(path, 0o644)
        return self.new.pg("psql", "-Xq", "-d", self.new.local_dsn, "-f", path, limit=self.patience, check=check)


def forget_reports(lab):
    for host in lab.data_hosts():
        shutil.rmtree(os.path.join(host.dir, "state", "lost"), ignore_errors=True)


def omissions(incident):
    """Counts by kind and table."""
    counts: dict[tuple[str, str], int] = {}
    for each in incident["omissions"]:
        key = each["kind"], each["table"]
        counts[key] = counts.get(key, 0) + each["count"]
    return counts
