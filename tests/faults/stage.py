"""A cluster that stands while scenarios of one topology are played on it, and its two modes."""
from lab.lab import Lab, wait_for

from faults.catalogue import TOPOLOGIES

# Short, so that trials are; the relations between them are those of the defaults. Seconds.
LEASE = 2.0
HEARTBEAT = 0.4
DEGRADE_DELAY = 2.0
SETTINGS = {"lease_duration": "2s", "heartbeat_interval": "400ms", "failover_limit": "off", "degrade_delay": "2s"}
# A cluster that is not whole after this has not healed (I8). The slowest way back is a clone.
HEAL_LIMIT = 90


class Stage:
    """Use as a context manager; one at a time (a lab owns the sandbox's bridge)."""

    def __init__(self, topology, label):
        self.topology = topology
        self.lab = Lab(label)

    def __enter__(self):
        data, witness = TOPOLOGIES[self.topology]
        try:
            self.lab.build(data=data, witness=witness, settings_=SETTINGS, options={"named": self.topology == "named"})
        except BaseException:
            print(self.lab.diagnosis(), flush=True)
            self.lab.close()
            raise
        return self

    def __exit__(self, *_):
        self.lab.close()

    def set_mode(self, mode):
        """`synchronous` is 1 or 0, and commits do wait for a standby, or for nobody."""
        primary = self.lab.wait_healthy(HEAL_LIMIT)
        wanted = "1" if mode == "sync" else "0"
        turns_on = mode == "sync" and not rule_stands(self.lab, mode)
        before = activations(primary)
        primary.replctl("cluster", "settings", "synchronous", wanted)
        wait_for(lambda: rule_stands(self.lab, mode), 30, f"the rule for commits of mode {mode}")
        if turns_on:   # commits wait before the standbys are known to have the earlier ones
            wait_for(lambda: activations(primary) != before, 30, "synchronous replication is active")


def activations(primary):
    return primary.replctl("cluster", "event", "--event", "synchronous", form="json").json["events"]


def rule_stands(lab, mode):
    """The primary's commits wait for a standby in synchronous mode and for nobody otherwise."""
    names = lab.primary().value("show synchronous_standby_names")
    return names.startswith("ANY 1 (") if mode == "sync" else names == ""
