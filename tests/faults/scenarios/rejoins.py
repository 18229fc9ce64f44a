"""Former primaries on their way back: the means to bring them back, and failures on the way."""
import signal
import time

from lab import processes
from lab.lab import wait_for

from faults.catalogue import scenario

# By pg_rewind itself, before or after it had begun to write; or ended for the promise to the next leader.
GIVEN_UP = "(cannot|could not) rewind|cancelling the rejoin"
# Much of it is new on the source: pg_rewind copies for long enough to be caught at it.
ROWS = 120_000


def _diverge(trial):
    """The primary is cut off, another leads and writes much. Returns it; the cut lasts."""
    trial.cut(trial.old)
    new = trial.await_successor()
    trial.stand_still(1)
    new.sql("create table if not exists lab_copied as select i, repeat(md5(i::text), 40) t from generate_series(1, %s) i",
            (ROWS,), deadline=120)
    new.sql("checkpoint", deadline=60)
    return new


def _catch_rewind(trial, source, limit=60):
    """The pid of the backend that serves pg_rewind, as soon as it copies."""
    def copying():
        rows = source.sql("select pid from pg_stat_activity where state = 'active' and pid <> pg_backend_pid()"
                          " and query ~ 'pg_read_binary_file.*(unnest|fetchchunks)'")
        return rows and rows[0][0]
    return trial.wait(copying, limit, "pg_rewind copies")


@scenario("D10", failover="yes", fresh=True)
def cannot_be_rewound(trial):
    """Neither wal_log_hints nor checksums: `doctor` says so beforehand, and the former primary is cloned, not rewound."""
    trial.restart_servers({"wal_log_hints": "off"})
    found = trial.old.replctl("doctor", form="json", check=False).json["findings"]
    told = [row for row in found if row["check"] == "rewind" and row["verdict"] == "problem"]
    trial.check(len(told) == 2, f"`doctor` names {len(told)} of 2 servers that cannot be rewound", "I7")
    trial.old.replctl("cluster", "settings", "rejoin", "clone")
    trial.cut(trial.old)
    trial.await_successor()
    trial.stand_still(1)
    trial.heal()
    trial.whole()
    trial.must_tell("was re-cloned", trial.old)
    trial.check(not trial.told("could not rewind", [trial.old]), "no rewind was tried in vain")


@scenario("D11", failover="any")
def source_dies_during_rewind(trial):
    """The new primary's server dies while the old one is rewound from it: the rewind is done again, without a person."""
    old, new = trial.old, _diverge(trial)
    trial.heal()
    _catch_rewind(trial, new)
    trial.kill_postmaster(new)
    trial.await_writes(60, "writes again")
    trial.whole()
    trial.must_tell(GIVEN_UP, old)
    trial.must_tell("rewound to", old)


@scenario("D11.hangs", failover="any")
def source_vanishes_during_rewind(trial):
    """The new primary's host is cut off for a while in the middle of the rewind: the rewind is done again."""
    old, new = trial.old, _diverge(trial)
    trial.heal()
    _catch_rewind(trial, new)
    trial.cut(new)
    trial.wait(lambda: trial.told(GIVEN_UP, [old]), 40, "the rewind is given up")
    trial.heal()
    trial.await_writes(60, "writes again")
    trial.whole()
    trial.must_tell("rewound to", old)


@scenario("D11.voter", topology="trio", failover="yes")
def source_is_lost_and_its_vote_is_needed(trial):
    """The new primary's host is cut off while the old one is rewound from it: the third one is elected all the same."""
    old, new = trial.old, _diverge(trial)
    third = next(host for host in trial.lab.data_hosts() if host not in (old, new))
    wait_for(lambda: trial.lab.streaming(third, new), 60, f"{third.name} streams from {new.name}")
    trial.heal()
    _catch_rewind(trial, new)
    trial.cut(new)
    trial.wait(lambda: trial.record.first(third.name, after=trial.faults[-1].begin), 40, f"{third.name} acknowledges")
    trial.heal()
    trial.whole()


@scenario("D11.daemon", failover="any")
def daemon_dies_during_rewind(trial):
    """The daemon of the old primary is killed in the middle of its rewind: the next one finishes it."""
    old, new = trial.old, _diverge(trial)
    trial.heal()
    _catch_rewind(trial, new)
    trial.kill_daemon(old)
    for pid in old.pids():   # it ends with its daemon on a host with systemd, and else when its pipe is gone
        if (processes.arguments(pid) or [""])[0].endswith("pg_rewind"):
            processes.send(pid, signal.SIGKILL)
    time.sleep(0.5)   # in which a supervisor would start it
    trial.lab.start_daemon(old, limit=30)
    trial.whole()
    trial.must_tell("rewound to", old)
