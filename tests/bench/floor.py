"""PostgreSQL alone: two servers with plain streaming replication, where nobody has to decide anything."""
import os
import select
import signal
import time
from typing import NamedTuple

from lab.host import Host
from lab.lab import wait_for
from lab.sql import Connection

# A promotion that is asked for while the startup process starts a walreceiver for the second time sleeps the
# rest of wal_retrieve_retry_interval first: 5 s by default in about every third run here. (A standby whose
# primary_conninfo has been emptied before is not affected.) The floor shall not contain that.
RETRY = {"wal_retrieve_retry_interval": "20ms"}
# The lab may have a cluster as well. Every run has two new hosts.
FIRST_HOST = 10
RUNS_MAX = 120


class Way(NamedTuple):
    """ns of CLOCK_MONOTONIC."""
    begin: int      # clients wait from now on
    promoted: int   # pg_ctl promote is called
    writable: int
    first: int      # the first write is acknowledged

    @staticmethod
    def ms(begin, end):
        return (end - begin) / 1e6


def _way(lab, end):
    """`end` ends the primary, and returns the moment from which clients wait; None: from its last write on."""
    number = sum(name[0] == "a" for name in os.listdir(lab.dir))
    a, b = (lab.add(f"{name}{number}", FIRST_HOST + 2 * number + place, postgres=RETRY) for place, name in enumerate("ab"))
    a.initdb()
    a.start_server()
    b.pg("pg_basebackup", "-h", a.address, "-p", str(a.port), "-U", "postgres", "-D", b.data, "-R",
         "-c", "fast", "-X", "stream")
    if not lab.network.can_cut:   # on loopback the clone has the port and address of its source
        with open(f"{b.data}/postgresql.conf", "a", encoding="utf-8") as file:
            file.write(f"port = {b.port}\nlisten_addresses = '{b.address}'\n")
    b.start_server()
    with lab.writers([a]) as record:
        wait_for(lambda: len(record.acknowledged()) > 200, 30, "writers write")
        wait_for(lambda: b.sql("select 1 from pg_stat_wal_receiver where status = 'streaming'"), 20, "streams")
        link = Connection(b.local_dsn)
        begin = end(a)
        promoted = time.monotonic_ns()
        # -W: the first write tells when it is done, not pg_ctl's polling.
        b.pg("pg_ctl", "promote", "-D", b.data, "-W", "-s")
        writable, first = _first_write(link)
        link.close()
    way = Way(begin or record.last(a.name), promoted, writable, first)
    lab.each(Host.close, (a, b))
    del lab.hosts[a.name], lab.hosts[b.name]
    return way


def _first_write(link):
    end = time.monotonic() + 30
    while time.monotonic() < end:
        if not link.execute("select pg_is_in_recovery()")[0][0]:
            writable = time.monotonic_ns()
            link.execute("insert into lab_written values ('first', 1)")
            return writable, time.monotonic_ns()
        time.sleep(0.001)
    raise RuntimeError("not promoted within 30 s")


def _stop(host):
    """A fast stop after a checkpoint, until the postmaster has ended."""
    host.sql("checkpoint", deadline=60)
    watch = os.pidfd_open(host.postmaster())
    try:
        host.kill_postmaster(signal.SIGINT)
        ended = select.poll()
        ended.register(watch, select.POLLIN)
        if not ended.poll(30_000):
            raise RuntimeError(f"{host.name}: a fast stop takes longer than 30 s")
    finally:
        os.close(watch)


def one_crash(lab):
    """The failure is known at once."""
    return _way(lab, Host.kill_postmaster)


def one_by_hand(lab):
    return _way(lab, _stop)


def crash(lab, report, arguments):
    tell_crashes(report, [one_crash(lab) for _ in range(arguments.runs)])


def by_hand(lab, report, arguments):
    tell_by_hand(report, [one_by_hand(lab) for _ in range(arguments.runs)])


def tell_crashes(report, ways):
    report.title("floor: PostgreSQL alone, no decision to take")
    report.distribution("floor_promote", "pg_ctl promote to first write", [Way.ms(w.promoted, w.first) for w in ways])
    _parts(report, "floor", ways)
    report.distribution("floor_total", "SIGKILL to first write", [Way.ms(w.begin, w.first) for w in ways])


def tell_by_hand(report, ways):
    report.title("by_hand: a switchover of PostgreSQL alone, a fast stop and then a promotion")
    report.distribution("by_hand_stop", "last write to the end of the postmaster", [Way.ms(w.begin, w.promoted) for w in ways])
    _parts(report, "by_hand", ways)
    report.distribution("by_hand_total", "last write to first write", [Way.ms(w.begin, w.first) for w in ways])


def _parts(report, name, ways):
    report.distribution(f"{name}_writable", "pg_ctl promote until it is writable", [Way.ms(w.promoted, w.writable) for w in ways])
    report.distribution(f"{name}_write", "the first write itself", [Way.ms(w.writable, w.first) for w in ways])
