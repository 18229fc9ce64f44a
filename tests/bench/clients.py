"""The outage as each driver sees it, with the settings of `replctl cluster dsn`, beside the time until the database accepts writes."""
from lab import drivers, outage
from lab.lab import Lab
from lab.network import Skipped

TARGET = 3   # seconds more than the database
# By name: the setting synchronous, and the routes.
LAYOUTS = {"default": ("1", list(outage.ROUTES)), "asynchronous": ("0", ["haproxy", "haproxy+pgbouncer"])}


def _print(report, layout, event, database, waits):
    for route in LAYOUTS[layout][1]:
        own = {driver: waits[route, driver] for driver in drivers.DRIVERS if (route, driver) in waits}
        missed = [driver for driver, wait in own.items() if wait is None or wait > database + TARGET]
        slowest = max((wait for wait in own.values() if wait is not None), default=0)
        remark = f"{route}: {slowest - database:+.1f} s, {slowest / database:.1f} x floor" + (f"; MISSED: {' '.join(missed)}" if missed else "")
        report.row(f"clients_{layout}_{event}_{route}", event,
                   [("database", database, "s"), *((driver, own.get(driver), "s") for driver in drivers.DRIVERS)], remark=remark)


def outages(report, _):
    with Lab("clients") as lab:
        programs = {}
        for driver, make in drivers.DRIVERS.items():
            try:
                programs[driver] = make(lab.dir)
            except Skipped as reason:
                report.skipped(f"clients_{driver}", str(reason))
        with outage.routed(lab):
            for layout, (synchronous, routes) in LAYOUTS.items():
                lab.wait_healthy(90).replctl("cluster", "settings", "synchronous", synchronous)
                report.title(f"clients, {layout} mode: seconds without a commit; the target is the database's + {TARGET}")
                report.columns(["database", *drivers.DRIVERS])
                for event, (primary, _) in outage.EVENTS.items():
                    outage.lead_with(lab, primary)
                    with outage.applications(lab, programs, routes) as running:
                        _print(report, layout, event, *outage.play(lab, event, running))
            lab.wait_healthy(90)
