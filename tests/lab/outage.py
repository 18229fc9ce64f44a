"""A pair with a witness at default timings, applications on each route of docs/clients.md, and the outages that they see."""
import contextlib
import subprocess
import time

from . import drivers, pooler, proxy
from .lab import wait_for
from .manual import example

# By name: where the string is in the output of `cluster dsn`, that command's options, and whether PgBouncer is on the way.
ROUTES = {"haproxy": ("writes", ["--proxy", f"127.0.0.1:{proxy.WRITES}"], False),
          "haproxy+pgbouncer": ("writes", ["--proxy", f"127.0.0.1:{proxy.POOLERS}"], True),
          "hosts": ("writes", [], False),
          "pgbouncers": ("pooled", [], True)}
# By name: the primary before, and the host that is lost. n1 is first in every string, and its PgBouncer is the one in use.
EVENTS = {"lost_standby": ("n1", "n2"), "lost_primary": ("n1", "n1"), "lost_pooler": ("n2", "n1"),
          "switchover": ("n2", None), "crash": ("n1", None)}


@contextlib.contextmanager
def routed(lab):
    """Builds the cluster, with PgBouncer on both data hosts and HAProxy beside the applications."""
    lab.build(data=2, settings_={"failover_limit": "off"}, options={"postgres": {"max_connections": "200"}})
    lab["n1"].sql(drivers.TABLE)
    timeouts = "".join(f"{line}\n" for line in example("clients.md#set-it-up").splitlines() if line.startswith(("tcp_", "server_")))
    with contextlib.ExitStack() as stack:
        for host in lab.data_hosts():
            bouncer = stack.enter_context(pooler.Pooler(host, lab["n1"], more=timeouts))
            stack.enter_context(pooler.named_by(lab, host, bouncer.section()))
            lab.wait_healthy(60)
        lab.proxy = stack.enter_context(proxy.Proxy(lab))
        lab.proxy.wait_for_poolers()
        yield lab


@contextlib.contextmanager
def applications(lab, programs, routes, statement=drivers.INSERT):
    """Yields them by route and driver, once each has committed. `programs`: the command line of each driver."""
    running = {}
    with contextlib.ExitStack() as stack:
        for route in routes:
            use, options, pooled = ROUTES[route]
            printed = drivers.dsn(lab, *options)
            for driver in [each for each in programs if each in printed[use]]:
                settings = printed["pools"].get(drivers.POOLS.get(driver), "")
                running[route, driver] = stack.enter_context(
                    drivers.Application(programs[driver], printed[use][driver], settings, statement, pooled))
        primary = lab.primary()
        for name, each in running.items():
            wait_for(lambda each=each: each.commits_on(primary), 60, f"{name} commits")
            each.errors.clear()   # those of a pool that was still empty
        yield running


def lead_with(lab, name):
    wait_for(lambda: lab.wait_healthy(90).replctl("cluster", "show", check=False).code == 0, 90, "a healthy cluster")
    lab[name].replctl("standby", "switchover", "--if-needed")
    lab.wait_healthy(90)
    wait_for(lambda: lab[name].replctl("cluster", "whatif", "--lose", name, form="json", check=False).json["rows"][0]["verdict"]
             == "automatic", 60, "a failover is possible")


def _longest_gap(moment, times):
    times = [moment, *sorted(each for each in times if each > moment)]
    return max(later - earlier for earlier, later in zip(times, times[1:]))


@contextlib.contextmanager
def silent(lab, name):
    """The lab's cut alone would still let that host's packets reach the applications, which are on no host."""
    rule = ["INPUT", "-s", lab[name].address, "-j", "DROP"]
    lab.network.cut(name, "drop")
    subprocess.run(["iptables", "-w", "-A", *rule], check=True)
    try:
        yield
    finally:
        subprocess.run(["iptables", "-w", "-D", *rule], check=True)
        lab.network.heal()


def play(lab, event, running, limit=45):
    """Returns the seconds in which no server accepted writes, and for each application the longest wait of a worker: None if it
    has not recovered within the limit. Afterwards the network is whole again."""
    old, lost = EVENTS[event]
    with lab.writers(pace=0.02) as record, contextlib.ExitStack() as faults:
        wait_for(record.acknowledged, 20, "the database is written to")
        moment = time.monotonic()
        if lost:
            faults.enter_context(silent(lab, lost))
        elif event == "crash":
            lab[old].kill_postmaster()
        else:
            lab["n1"].replctl("standby", "switchover")
        # Long enough for a session that has landed on the wrong server to show.
        settled = time.monotonic() + 3

        def accepted():
            return [write.end / 1e9 for write in record.acknowledged() if write.node != lost]
        wait_for(lambda: max(accepted(), default=0) > settled, limit, "the database accepts writes")
        primary = lab.primary([host for host in lab.data_hosts() if host.name != lost])
        while time.monotonic() < moment + limit and not all(each.commits_on(primary, settled) for each in running.values()):
            time.sleep(0.2)
        database = _longest_gap(moment, accepted())
        waits = {name: max(_longest_gap(moment, [at for at, _ in done]) for done in each.commits.values())
                 if each.commits_on(primary, settled) else None for name, each in running.items()}
    return database, waits
