#!/usr/bin/python3
"""Records files, messages and answers of the newest release's programs on real servers:

    REPLD_BUILD=FOLDER tests/compat/record.py OUTPUT [PART...]     FOLDER has the programs of that commit

OUTPUT gets the files that README.md describes. Secrets and names of this machine are replaced.
With --taps, the traffic of each part stays in that folder, so that a single part can be repeated.
"""
import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path[:0] = [os.path.dirname(os.path.dirname(os.path.abspath(__file__)))]

from compat import answers, features, leftovers, operations, scrub, traffic  # noqa: E402
from lab import http, sandbox  # noqa: E402
from lab.host import Host  # noqa: E402
from lab.lab import Lab, wait_for  # noqa: E402

HERE = os.path.dirname(os.path.abspath(__file__))
SETTINGS = {"lease_duration": "2s", "heartbeat_interval": "400ms", "failover_limit": "off"}


def write(output, path, text):
    path = os.path.join(output, path)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


class Recorder:
    def __init__(self, lab, output):
        self.lab, self.output = lab, output
        self.tap = os.path.join(lab.dir, "tap")
        os.mkdir(self.tap)
        sandbox.give(self.tap)
        self.library = os.path.join(lab.dir, "tap.so")
        subprocess.run(["cc", "-O1", "-shared", "-fPIC", "-o", self.library, os.path.join(HERE, "tap.c")], check=True)

    def add(self, name, number, **options):
        host = self.lab.add(name, number, **options)
        host.daemon_prefix = ["env", f"LD_PRELOAD={self.library}", f"REPLD_TAP={self.tap}"]
        return host

    def write(self, path, text):
        write(self.output, path, text)

    def keep_register(self, host, name):
        """The state file as it is now; it is replaced as a whole at each write."""
        with open(os.path.join(host.dir, "state", "register.json"), encoding="utf-8") as file:
            self.write(f"register/{name}", scrub.register(file.read()))

    def keep_state(self, host, name, suffix="", containing=""):
        """Waits for a file of the state directory."""
        def content():
            with open(os.path.join(host.dir, "state", name), encoding="utf-8") as file:
                text = file.read()
            return containing in text and text
        self.write(f"state/{name}{suffix}", scrub.text(wait_for(content, 60, f"{host.name} has written {name}")).rstrip() + "\n")

    def keep(self, name: str, *path: str) -> None:
        """A file or a directory as it is now. A link becomes NAME.link, with its target."""
        source = os.path.join(*path)
        if os.path.islink(source):
            self.write(f"{name}.link", scrub.text(os.readlink(source)))
        elif os.path.isdir(source):
            for entry in os.listdir(source):
                self.keep(f"{name}/{entry}", source, entry)
        else:
            with open(source, "rb") as file:
                self.write(name, scrub.stored(name, file.read()))

    def keep_written(self, folder: str, pattern: str) -> None:
        """Waits until a daemon has written files whose path ends with `pattern`, and keeps that end below `folder`."""
        def written() -> dict[str, bytes]:
            return {f"{folder}/{match[1]}": content for path, content in traffic.files(self.tap)
                    if (match := re.search(f"/({pattern})$", path))}
        for name, content in wait_for(written, 60, f"{pattern} is written").items():
            self.write(name, scrub.stored(name, content))

    def keep_mark(self, host, name):
        with open(os.path.join(host.data, "repld.member"), encoding="utf-8") as file:
            self.write(f"marks/{name}", file.read())

    def keep_guard_file(self, host, name):
        with open(os.path.join(host.run_dir, name), "rb") as file:
            content = file.read()
        self.write(f"guard/{name}", content.decode() if name.endswith("note") else scrub.hex_lines(content))


def build(r):
    """Three data nodes and a witness, one after the other."""
    lab = r.lab
    hosts = [r.add(f"n{number}", number) for number in (1, 2, 3)] + [r.add("w", 9, role="witness")]
    lab.each(Host.initdb, hosts[:3])
    hosts[0].start_server()
    for host in hosts:
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    r.keep_register(hosts[0], "alone")
    for host in hosts[1:]:
        lab.join(host, hosts[0], replace=True)
    lab.wait_healthy()
    r.keep_register(hosts[1], "trio")
    r.keep_register(hosts[3], "witness")
    r.keep_state(hosts[1], "peers.json", containing='"w"')
    for name in ("repld.yaml.accepted", "cluster.key.accepted", "pgpass"):
        r.keep(f"state/{name}", hosts[1].dir, "state", name)
    r.keep("data/repld.rules.conf", hosts[0].data, "repld.rules.conf")


def people(r):
    """Requests of people, each in the register while it lasts."""
    one, two, three = (r.lab[name] for name in ("n1", "n2", "n3"))
    one.replctl("cluster", "settings", "synchronous", "1")
    wait_for(lambda: one.value("show synchronous_standby_names"), 20, "synchronous mode")
    r.lab.wait_healthy()
    r.keep_register(one, "synchronous")
    one.replctl("cluster", "pause", "--reason", "kernel update", "--for", "2h")
    r.keep_register(two, "paused")
    one.replctl("cluster", "resume")
    one.replctl("cluster", "settings", "synchronous", "0")
    r.lab.wait_healthy()
    one.replctl("standby", "switchover", "--to", "n2", "--at", "+3h")
    r.keep_register(one, "planned")
    one.replctl("cluster", "abort")
    three.replctl("standby", "follow", "--upstream", "n2")
    r.keep_register(three, "cascade")
    three.replctl("standby", "follow", "--upstream", "primary")
    r.lab.wait_healthy()
    one.replctl("standby", "switchover", "--to", "n2", limit=90)
    r.lab.wait_healthy()


def faults(r):
    """Failovers, a standby that somebody starts as a primary, a guard that fences."""
    for _ in range(2):
        with r.lab.writers() as record:
            r.lab.crash_primary(record)
    primary = r.lab.wait_healthy()
    r.keep_register(primary, "failovers")
    r.keep_mark(primary, "primary")
    standby = next(host for host in r.lab.data_hosts() if host is not primary)
    r.keep_mark(standby, "standby")
    primary.replctl("cluster", "settings", "rejoin", "follow")
    standby.stop_daemon()
    standby.stop_server()
    os.unlink(os.path.join(standby.data, "standby.signal"))
    standby.start_server()
    standby.sql("set synchronous_commit = local; create table stray as select 1 as x")
    r.lab.start_daemon(standby)

    def strayed():
        with open(os.path.join(standby.data, "repld.member"), encoding="utf-8") as file:
            return "strayed 0" not in file.read()
    wait_for(strayed, 30, "the mark tells of it")
    r.keep_mark(standby, "strayed")
    primary.replctl("cluster", "settings", "rejoin", "clone")
    r.lab.wait_healthy(90)
    r.keep_guard_file(primary, "guard.deadline")
    r.keep("guard/guard.margin", primary.run_dir, "guard.margin")
    primary.stop_daemon(signal.SIGKILL)
    note = os.path.join(primary.run_dir, "guard.note")
    wait_for(lambda: os.path.exists(note), 30, "the guard has fenced")
    r.keep_guard_file(primary, "guard.note")
    r.lab.start_daemon(primary)
    # Only an armed guard says that it is leaving.
    os.kill(r.lab.wait_healthy(90).guard_pid(), signal.SIGTERM)


def tables(r):
    primary = r.lab.primary()
    dump = primary.pg("pg_dump", "-h", primary.run_dir, "-p", str(primary.port), "-U", "postgres", "-n", "repld",
                      "--inserts", "repld").out
    r.write("schema.sql", scrub.dump(dump))


def answers_of(r):
    """Shapes, told by every kind of node."""
    hosts = [r.lab.primary(), *(host for host in r.lab.hosts.values() if host is not r.lab.primary())]
    r.write("answers.json", answers.text(answers.record(hosts)))
    r.write("http.json", answers.text(answers.record_http(hosts, http.ask)))
    r.write("commands.json", answers.text(answers.record_commands(r.lab["n1"])))
    r.write("settings.json", answers.text(answers.record_settings(r.lab["n1"])))


def collect_traffic(r, taps):
    for host in r.lab.hosts.values():
        host.stop_daemon(limit=40)
    shutil.rmtree(taps, ignore_errors=True)
    shutil.copytree(r.tap, taps)


def basics(r):
    for step in (build, answers_of, people, faults, tables):
        step(r)
    primary = r.lab.primary()
    leaving = [host for host in r.lab.data_hosts() if host is not primary][-1]
    leaving.replctl("node", "leave", limit=90)
    r.keep_register(leaving, "left")


PARTS = {"basics": basics, "features": features.record, "operations": operations.record,
         "archiving": leftovers.archiving, "keys": leftovers.keys, "certificates": leftovers.certificates}


def record(output: str, parts: list[str], taps: str) -> None:
    for name in parts:
        with Lab(name) as lab:
            r = Recorder(lab, output)
            PARTS[name](r)
            collect_traffic(r, os.path.join(taps, name))
        print(f"recorded {name}")
    if set(os.listdir(taps)) != set(PARTS):
        return
    messages, requests, packets = traffic.read(taps)
    write(output, "messages.json", answers.text(messages))
    write(output, "requests.json", answers.text(requests))
    write(output, "guard/packets", "".join(f"{packet}\n" for packet in packets))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("output")
    parser.add_argument("parts", nargs="*", metavar="part", help=f"{', '.join(PARTS)}; by default all")
    parser.add_argument("--taps", type=os.path.abspath)
    given = parser.parse_args()
    if unknown := set(given.parts) - set(PARTS):
        parser.error(f"unknown part {unknown.pop()}")
    output = os.path.abspath(given.output)
    if not sandbox.mode():
        return sandbox.run([sys.executable, "-B", os.path.abspath(__file__), output, *given.parts,
                            *(["--taps", given.taps] if given.taps else [])])
    record(output, given.parts or list(PARTS), given.taps or tempfile.mkdtemp(dir=sandbox.directory()))
    return 0


if __name__ == "__main__":
    sys.exit(main())
