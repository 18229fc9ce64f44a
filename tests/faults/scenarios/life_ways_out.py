"""Ordinary life: every state has a way out, and the cluster says which."""
import re

from faults.catalogue import DEFAULT_MODE, scenario
from faults.scenarios.life import problems

UNTIL_WHEN = r"for the next \d+ (min|s)"


@scenario("L.D5b", topology="trio", modes=DEFAULT_MODE, failover="yes")
def failovers_rest(trial):
    """failover_limit is reached: `doctor`, `cluster show` and an event say until when; a person can do it."""
    trial.old.replctl("cluster", "settings", "failover_limit", "1/10min")
    try:
        trial.kill_postmaster(trial.old)
        new = trial.await_successor()
        trial.whole()
        for host in trial.lab.hosts.values():
            trial.check(re.search("no automatic failover " + UNTIL_WHEN, problems(host)), f"`cluster show` of {host.name}")
        said = new.replctl("doctor", check=False)
        trial.check(re.search("no automatic failover " + UNTIL_WHEN, said.out), f"`doctor` says it: {said.out}")
        trial.wait(lambda: new.replctl("cluster", "event", "--event", "failover_limit", form="json").json["events"], 10,
                   "an event says it")
        trial.power_off(new)
        trial.stand_still(4)
        trial.check(not trial.lab.primaries(), "no other failover happens")
        person = next(host for host in trial.standbys if host is not new)
        person.replctl("standby", "promote", limit=60)
        trial.wait(lambda: "no automatic failover" not in problems(person), 10, "the count begins anew after that")
    finally:
        trial.lab.primary().replctl("cluster", "settings", "failover_limit", "off")
