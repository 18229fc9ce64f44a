"""Health checks, cluster document and metrics over HTTP."""
import os
import signal
import socket
import subprocess
import sys
import threading
import time

from conftest import LEASE
from hosts import others
from lab import http, settings
from lab.lab import holds_for, wait_for

# path: codes of primary, standby, witness
CODES = {
    "/": (200, 503, 503),
    "/primary": (200, 503, 503),
    "/master": (200, 503, 503),
    "/leader": (200, 503, 503),
    "/standby-leader": (503, 503, 503),
    "/replica": (503, 200, 503),
    "/replica?lag=16MB": (503, 200, 503),
    "/read-only": (200, 200, 503),
    "/synchronous": (503, 200, 503),
    "/read-only-sync": (200, 200, 503),
    "/asynchronous": (503, 503, 503),
    "/health": (200, 200, 200),
    "/liveness": (200, 200, 200),
    "/readiness": (200, 200, 200),
    "/replica?lag=much": (400, 400, 400),
    "/nothing": (404, 404, 404),
}

# Has an address that somebody else wants.
SQUATTER = """
import socket, sys, time
taken = socket.create_server((sys.argv[1], int(sys.argv[2])))
print("taken", flush=True)
time.sleep(600)
"""


def codes(lab, primary, path="/primary"):
    """As CODES has them, one standby after the other."""
    return [http.ask(host, path).code for host in [primary, *others(lab, primary), lab["w"]]]


def expect_codes(lab, primary):
    for path, (of_primary, of_standby, of_witness) in CODES.items():
        expected = [of_primary, of_standby, of_standby, of_witness]
        wait_for(lambda: codes(lab, primary, path) == expected, 10, f"{path}: {expected}")


class Watch:
    """Asks every host for /primary again and again; notes when each said yes."""

    def __init__(self, hosts):
        self._ended = threading.Event()
        self.yes = {host.name: [] for host in hosts}   # (before the question, after the answer), seconds
        self._threads = [threading.Thread(target=self._ask, args=(host,), daemon=True) for host in hosts]

    def _ask(self, host):
        while not self._ended.is_set():
            begin = time.monotonic()
            if http.ask(host, "/primary", "OPTIONS", 0.5).code == 200:
                self.yes[host.name].append((begin, time.monotonic()))
            time.sleep(0.01)

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._ended.set()
        for thread in self._threads:
            thread.join()


def test_codes(trio):
    primary = trio.primary()
    expect_codes(trio, primary)
    for method in ("HEAD", "OPTIONS"):
        assert http.ask(primary, "/", method) == (200, "")
        assert http.ask(trio["w"], "/", method) == (503, "")
    assert http.ask(primary, "/", "POST").code == 405
    told = http.ask(others(trio, primary)[0], "/replica").json
    assert told["role"] == "standby" and told["leader"] == primary.node_name and told["streaming"], told


def test_asynchronous_standbys(trio):
    primary = trio.primary()
    trio.set_synchronous(0)
    wait_for(lambda: codes(trio, primary, "/synchronous") == [503] * 4, 30, "no standby is synchronous")
    assert codes(trio, primary, "/asynchronous") == [503, 200, 200, 503]


def test_cluster_and_metrics(trio):
    primary = trio.primary()
    for host in trio.hosts.values():
        shown = trio.show(host)
        document = http.ask(host, "/cluster").json
        assert set(shown) <= set(document) and document["leader"] == primary.node_name, document
        assert [node["name"] for node in document["nodes"]] == [node["name"] for node in shown["nodes"]]
        members = {member["name"]: member for member in document["members"]}
        assert set(members) == {"n1", "n2", "n3"}
        assert members[primary.node_name]["role"] == "leader"
        assert (members["n2"]["host"], members["n2"]["port"]) == (trio["n2"].address, trio["n2"].port)
        metrics = http.ask(host, "/metrics").text
        line = f'repld_primary{{cluster="{shown["cluster"]}",node="{host.node_name}"}} {int(host is primary)}\n'
        assert line in metrics, metrics
        assert metrics.count("\nrepld_member_reachable{") == 4, metrics


def test_pause(trio):
    """In a pause nobody is elected and nothing fenced: the primary stays one for its clients, also cut off."""
    primary = trio.primary()
    primary.replctl("cluster", "pause", "--reason", "test")
    wait_for(lambda: http.ask(trio["w"], "/cluster").json["paused"], 10, "all know of the pause")
    expect_codes(trio, primary)
    trio.network.cut(primary.name)
    holds_for(2 * LEASE, lambda: http.ask_inside(primary, "/primary").code == 200, "the primary stays")
    assert [http.ask(host, "/primary").code for host in others(trio, primary)] == [503, 503]
    trio.network.heal()
    wait_for(lambda: primary.replctl("cluster", "resume", check=False).code == 0, 30, "resumed")
    wait_for(lambda: {"paused", "resumed"} <= {event["event"] for event in http.ask(primary, "/events").json["events"]},
             10, "both are told")


def test_failover(trio):
    """Never do two say at once that they are the primary."""
    with trio.writers() as record, Watch(trio.data_hosts()) as watch:
        old, new, _ = trio.crash_primary(record)
        wait_for(lambda: http.ask(new, "/primary").code == 200, 10, "the new primary says so")
        wait_for(lambda: watch.yes[new.name], 10, "the watch has seen that")
    expect_codes(trio, new)
    if old is not new:
        # The last yes of the old one was asked for before the first of the new one was answered.
        assert watch.yes[old.name][-1][0] < watch.yes[new.name][0][1]
    yes = sorted((begin, end, name) for name, times in watch.yes.items() for begin, end in times)
    changes = [name for index, (_, _, name) in enumerate(yes) if index == 0 or yes[index - 1][2] != name]
    assert changes == ([old.name] if old is new else [old.name, new.name]), changes


def test_lost_lease(trio):
    old = trio.primary()
    trio.network.cut(old.name, "drop")
    new = wait_for(lambda: next((host for host in others(trio, old) if http.ask(host, "/primary").code == 200), None),
                   10 * LEASE, "another one says yes")
    assert http.ask_inside(old, "/primary", timeout=20).code == 503, "it says no before another one says yes"
    # Reads go on, and a request with a bound is told that nobody knows.
    wait_for(lambda: http.ask_inside(old, "/replica").code == 200, 30, "it is up again, read-only")
    wait_for(lambda: http.ask_inside(old, "/replica?lag=16MB").code == 503, 6 * LEASE, "its lag is not known")
    assert http.ask_inside(old, "/health").code == 200
    assert http.ask_inside(old, "/readiness").code == 503
    trio.network.heal()
    assert trio.wait_healthy(90) is new
    expect_codes(trio, new)


def test_answer_is_not_remembered(trio):
    """A daemon that stood still for longer than its lease finds the question before it finds anything else."""
    old = trio.primary()
    pid = old.daemon.pid
    with socket.create_connection((old.address, settings.HTTP_PORT), timeout=10) as link:
        link.sendall(b"OPTIONS /primary ")
        time.sleep(0.1)
        os.kill(pid, signal.SIGSTOP)
        try:
            # The first thing that becomes ready is the first that the loop looks at.
            link.sendall(b"HTTP/1.0\r\n\r\n")
            time.sleep(2 * LEASE)
        finally:
            os.kill(pid, signal.SIGCONT)
        assert link.recv(100).startswith(b"HTTP/1.1 503 ")
    trio.wait_healthy(90)


def test_silent_clients_hurt_nobody(trio):
    primary = trio.primary()
    term = trio.show(primary)["term"]
    silent = [socket.create_connection((primary.address, settings.HTTP_PORT), timeout=10) for _ in range(300)]
    try:
        for link in silent[::2]:
            link.sendall(b"GET /primary HTTP/1.1\r\nX-Slow: ")
        holds_for(2 * LEASE, lambda: http.ask(primary, "/primary").code == 200, "other clients are answered")
    finally:
        for link in silent:
            link.close()
    assert trio.show(primary)["term"] == term


def test_address_changes(trio):
    """SIGHUP moves the endpoint; an address that is taken is named, and taken over when it is free."""
    host = trio["w"]
    with open(host.config, encoding="utf-8") as file:
        before = file.read()

    def listen(port):
        text = before.replace(f":{settings.HTTP_PORT}}}", f":{port}}}")
        with open(host.config, "w", encoding="utf-8") as file:
            file.write(text)
        host.daemon.send_signal(signal.SIGHUP)

    def answers(port):
        with socket.create_connection((host.address, port), timeout=2) as link:
            link.sendall(b"GET /liveness HTTP/1.0\r\n\r\n")
            return link.recv(100).startswith(b"HTTP/1.1 200 ")
    squatter = subprocess.Popen([*trio.network.enter(host.name), sys.executable, "-c", SQUATTER, host.address, "8500"],
                                stdout=subprocess.PIPE, cwd=host.dir)
    try:
        assert squatter.stdout.readline() == b"taken\n"
        listen(8500)
        wait_for(lambda: "http.listen: could not listen on" in host.log_text(), 10, "the log names the key")
        assert http.ask(host, "/liveness").code == 0, "the old address is given back"
        told = host.replctl("daemon", "status").out
        assert f"{host.address}:8500, WARNING: " in told, told
    finally:
        squatter.kill()
        squatter.wait()
    wait_for(lambda: answers(8500), 10, "taken once it is free")
    listen(settings.HTTP_PORT)
    wait_for(lambda: http.ask(host, "/liveness").code == 200, 10, "back")
    assert "require a restart" not in host.log_text(), "nothing is left for the next start"
