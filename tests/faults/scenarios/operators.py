"""Actions by hand at the wrong moment."""
import time

from faults.catalogue import NEEDS_BOOT_RULE, scenario
from faults.scenarios.restarts import boot_server

# A server that was made writable by hand is fenced within this. Seconds.
FENCED = 1.0


@scenario("O8")
def promoted_by_hand(trial):
    """pg_promote() on a standby while the primary lives: it is fenced, the primary does not notice."""
    rogue = trial.standbys[0]
    trial.fault(rogue, "pg_promote() by hand")
    trial.rogues[rogue.name] = [(time.monotonic_ns(), FENCED)]
    rogue.promote_by_hand()
    trial.wait(lambda: trial.lab.primaries([rogue]) == [] and trial.told("(?i)fenc", [rogue]), 15,
               f"{rogue.name} is fenced")
    trial.whole()
    trial.undisturbed()


@scenario("O7", failover="yes", needs=NEEDS_BOOT_RULE)
def old_primary_started(trial):
    """After the failover a person starts the old primary's server; the init system applies the boot rule first."""
    old = trial.old
    trial.power_off(old)
    trial.await_successor()
    boot_server(trial, old)
    trial.power_on(old)


@scenario("O7.bare", failover="yes")
def old_primary_started_bare(trial):
    """After the failover the old primary's server is started with pg_ctl alone; its daemon comes at that moment."""
    old = trial.old
    trial.power_off(old)
    trial.await_successor()
    old.start_server()
    trial.fault(old, "pg_ctl start by hand")
    begin = time.monotonic_ns()
    trial.power_on(old)
    # Until its daemon is there nobody can fence it; from then on it has a second.
    ready = (time.monotonic_ns() - begin) / 1e9
    trial.rogues[old.name] = [(begin - int(2e9), 2.0 + ready + FENCED)]
