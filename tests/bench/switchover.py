"""How long writers wait in a switchover: with one writer alone, and under pgbench."""
import os
import subprocess
import time

from bench import floor, phases
from lab.lab import wait_for


def _one(lab):
    """One switchover to the next host: the longest gap between acknowledgements of a writer on each host, and the
    command's own figure."""
    old = lab.primary()
    target = next(host for host in lab.data_hosts() if host is not old)
    with lab.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 200, 30, "writers write")
        moment = time.monotonic_ns()
        done = target.replctl("standby", "switchover", form="json", check=False, limit=120)
        if done.code == 0:
            wait_for(lambda: record.reigns()[-1].node == target.name, 60, "the new primary acknowledges")
        new = lab.wait_healthy(90)
    return {"gap": record.longest_gap(since=moment).seconds * 1e3, "code": done.code, "err": done.err,
            "way": _way(record, old, target) if done.code == 0 else None,
            "told": done.json.get("interrupted_ms") if done.code == 0 else None,
            "steps": done.json.get("steps") if done.code == 0 else [], "lost": len(record.lost(new))}


def _way(record, old, new):
    last = record.last(old.name)
    logs = {"old": phases.log_of(old), "new": phases.log_of(new)}
    return phases.times(phases.SWITCHOVER, logs, last, record.acknowledged(new.name, since=last)[0])


def _tell(report, runs, name, label, best):
    for run in runs:
        for step in run["steps"] or [run["err"]]:
            print(f"      {step}")
        print(f"      gap {run['gap']:.0f} ms", flush=True)
    report.distribution(f"{name}_gap", f"longest gap between acknowledged writes, {label}", [r["gap"] for r in runs])
    report.distribution(f"{name}_told", "what the command says of it", [r["told"] for r in runs if r["told"]])
    report.distribution(f"{name}_lost", "acknowledged writes lost", [r["lost"] for r in runs], "writes")
    report.value(f"{name}_failed", "commands that failed", sum(r["code"] != 0 for r in runs), "commands")
    phases.table(report, name, [r["way"] for r in runs], best)


def idle(lab, report, arguments):
    floors, runs = zip(*((floor.one_by_hand(lab), _one(lab)) for _ in range(arguments.runs)))
    floor.tell_by_hand(report, floors)
    report.title("switchover: a writer on every host")
    _tell(report, runs, "switchover", "idle", phases.BY_HAND)


def loaded(lab, report, arguments):
    """pgbench follows the primary by a connection string with every host, in a loop: a connection that ends with
    the old primary ends pgbench."""
    primary = lab.primary()
    primary.pg("pgbench", "-i", "-s", "10", "-q", "-h", primary.run_dir, "-p", str(primary.port), "-U", "postgres",
               "postgres", limit=120)
    lab.wait_healthy(60)
    hosts = ",".join(host.address for host in lab.data_hosts())
    ports = ",".join(str(host.port) for host in lab.data_hosts())
    dsn = f"host={hosts} port={ports} user=postgres dbname=postgres target_session_attrs=read-write"
    program = os.path.join(lab.bin_dir, "pgbench")
    script = f'while :; do "{program}" -n -c 4 -j 1 -T 600 "{dsn}" >/dev/null 2>&1; sleep 0.02; done'
    client = subprocess.Popen([*lab.network.enter(primary.name), "/bin/sh", "-c", script], start_new_session=True,
                              cwd=lab.dir, stdin=subprocess.DEVNULL)
    try:
        time.sleep(3)
        report.title("switchover under pgbench, 4 clients, scale 10")
        _tell(report, [_one(lab) for _ in range(arguments.runs)], "switchover_pgbench", "pgbench", {})
    finally:
        os.killpg(client.pid, 9)
        client.wait()
