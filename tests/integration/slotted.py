"""The common part of the tests of slot failover. The witness's host runs the consumers."""
import pytest

from conftest import SETTINGS, Shelf, needs_product
from lab import consumers, versions
from lab.consumers import copies, failover_reports, slot_names
from lab.lab import wait_for
from lab.slot_monitor import SlotMonitor

VERSION = versions.under_test()
# Before PostgreSQL 16 a standby loads a new copy when it is restarted, at the latest before its promotion.
USABLE = ("ready", "restart_required")
_monitors = []


def watch(hosts):
    """Checks the invariants until the test ends."""
    _monitors.append(SlotMonitor(hosts))
    return _monitors[-1]


@pytest.fixture(autouse=True)
def invariants():
    yield
    ended = _monitors[:]
    _monitors.clear()
    for monitor in ended:
        monitor.stop()
    assert not [monitor.violations for monitor in ended if monitor.violations]


def build(lab, server=None, **settings):
    lab.build(data=3, witness=True, settings_={**SETTINGS, **settings}, options={"postgres": {**consumers.SERVER, **(server or {})}})
    lab["n1"].sql(consumers.TABLE)
    lab["n1"].sql("create publication everything for table items")
    watch(lab.data_hosts())
    return lab


def start_subscriber(lab, server=None):
    host = lab["w"]
    host.options["postgres"] = {**consumers.SERVER, **(server or {})}
    host.initdb()
    host.start_server()
    host.sql(consumers.TABLE)
    return host


def standbys(lab):
    primary = lab.primary()
    return [host for host in lab.data_hosts() if host is not primary]


def promoted(lab, fault):
    """Runs fault(primary) and returns the new primary with its report on the slots."""
    old = lab.primary()
    before = {host: len(failover_reports(host)) for host in standbys(lab)}
    term = lab.show(old)["term"]
    fault(old)
    wait_for(lambda: lab.show(lab["w"])["term"] > term and lab.primaries(), 60, "a primary of a later term")
    if old.daemon is None:
        lab.start_daemon(old)
    new = lab.wait_healthy(90)
    if new is old:  # its server came back before the others agreed, which moves no slot
        return new, ""
    return new, wait_for(lambda: failover_reports(new)[before[new]:], 20, "the slots are reported")[0]


def switch_over(lab, target=None):
    target = target or standbys(lab)[0]
    return promoted(lab, lambda _: target.replctl("standby", "switchover", limit=120))


def all_intact(report):
    return not any(word in report for word in ("unknown", "lost", "ahead"))


def drop_everywhere(lab, *names):
    for name in names:
        wait_for(lambda: lab.primary().sql("select pg_drop_replication_slot(%s)", (name,)), 20, f"{name} is dropped")
    wait_for(lambda: not any(name in names or name.startswith("repld_s") for host in lab.data_hosts() for name in slot_names(host)),
             60, "no copy and no helper slot is left")


def at_risk(host):
    return host.replctl("cluster", "slots", form="json").json.get("at_risk", {})


def acknowledge(host, *names):
    host.replctl("cluster", "slots", "--acknowledge", *names)


def changes(host, slot):
    rows = host.sql("select data from pg_logical_slot_get_changes(%s, null, null)", (slot,), deadline=30)
    return {int(row[0].rsplit(":", 1)[1]) for row in rows if "INSERT" in row[0]}


def consume_until_ready(primary, *names):
    """A checkpoint logs the running transactions, and only that record lets a slot's catalog_xmin advance."""
    def ready():
        primary.sql("checkpoint")
        for name in names:
            changes(primary, name)
        return {state for (name, _), state in copies(primary).items() if name in names} == {"ready"}
    wait_for(ready, 60, "the copies are ready")


@pytest.fixture(scope="module", name="shelf")
def shelf_fixture():
    needs_product()
    kept = Shelf(build)
    yield kept
    kept.drop()


@pytest.fixture(name="lab")
def lab_fixture(shelf, request):
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    taken = shelf.take()
    if not _monitors:
        watch(taken.data_hosts())
    return taken
