"""HAProxy, keepalived and vip-manager lead clients to the primary, by the health checks and the examples of config/."""
import contextlib
import os
import shutil
import socket
import socketserver
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import psycopg2
import pytest

from conftest import LEASE
from hosts import others
from lab import pooler, processes, settings
from lab.lab import REPOSITORY, wait_for
from lab.proxy import POOLERS, READS, WRITES, Proxy


@pytest.fixture
def proxy(trio):
    """The lab, with HAProxy on its network."""
    with Proxy(trio):
        yield trio


def through(port, statement, values=None):
    """One statement in a connection of its own through the proxy."""
    link = psycopg2.connect(host="127.0.0.1", port=port, user="postgres", dbname="postgres", connect_timeout=3,
                            options="-c statement_timeout=3000")
    try:
        link.autocommit = True
        with link.cursor() as cursor:
            cursor.execute(statement, values)
            return cursor.fetchone()[0]
    finally:
        link.close()


def answers_from(link):
    """The address of the server at the other end of a session; None: the session has ended."""
    try:
        with link.cursor() as cursor:
            cursor.execute("select host(inet_server_addr())")
            return cursor.fetchone()[0]
    except (psycopg2.OperationalError, psycopg2.InterfaceError):
        return None


def read_sessions(standbys):
    """One session on each of them through the proxy, by address."""
    links = {}
    while set(links) != standbys:
        link = psycopg2.connect(host="127.0.0.1", port=READS, user="postgres", dbname="postgres", connect_timeout=3)
        link.autocommit = True
        if links.setdefault(answers_from(link), link) is not link:
            link.close()
    return links


class MockNode(socketserver.StreamRequestHandler):
    """The third is the primary, and only the second is fit for reads. A session gets the node's address."""

    def handle(self):
        address, port = self.server.server_address
        with contextlib.suppress(OSError):
            if port != settings.HTTP_PORT:
                self.wfile.write(address.encode())
                return
            asks_role = b"/primary" in self.rfile.readline()
            while self.rfile.readline().strip():
                pass
            time.sleep(0.1 if asks_role else 0)
            self.wfile.write(b"HTTP/1.0 %d -\r\n\r\n" % (200 if address.endswith("3" if asks_role else "2") else 503))


class MockServer(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


def test_a_reload_of_haproxy_misleads_no_session(tmp_path):
    """A new process takes every server for up until it has checked it."""
    nodes = [SimpleNamespace(number=n, address=f"127.0.0.1{n}", port=5432) for n in (1, 2, 3)]
    expected = {WRITES: "127.0.0.13", READS: "127.0.0.12", POOLERS: "127.0.0.13"}

    def ask(port):
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 10) as link:
            return port, link.recv(32).decode()
        return port, ""
    with contextlib.ExitStack() as stack:
        for node in nodes:
            for port in (node.port, pooler.PORT, settings.HTTP_PORT):
                server = stack.enter_context(MockServer((node.address, port), MockNode))
                threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
                stack.callback(server.shutdown)
        haproxy = stack.enter_context(Proxy(SimpleNamespace(dir=tmp_path, data_hosts=lambda: nodes)))
        wait_for(lambda: dict(map(ask, expected)) == expected, 20, "HAProxy has checked all nodes")
        haproxy.reload()
        with ThreadPoolExecutor(100) as threads:
            asked = []
            for _ in range(60):
                asked += [threads.submit(ask, port) for port in expected]
                time.sleep(0.025)
        # The kernel resets a connection that is queued at the old process's listener when that closes.
        assert {each.result() for each in asked if each.result()[1]} == set(expected.items())


def test_haproxy_follows_the_primary(proxy):
    old = proxy.primary()
    where = "select host(inet_server_addr())"
    wait_for(lambda: through(WRITES, where) == old.address, 10, "writes reach the primary")
    standbys = {host.address for host in others(proxy, old)}
    wait_for(lambda: {through(READS, where) for _ in range(8)} == standbys, 20, "reads are spread over the standbys")
    through(WRITES, "create table if not exists through_proxy (n int, at inet); select 1")
    written = []

    def write(number):
        written.append((number, through(WRITES, "insert into through_proxy values (%s, inet_server_addr())"
                                                " returning host(at)", (number,))))
        return written[-1][1]
    for number in range(20):
        assert write(number) == old.address
    readers = read_sessions(standbys)
    moment = time.monotonic()
    proxy.network.cut(old.name, "drop")
    new = wait_for(lambda: write(len(written)), 10 * LEASE, "writes go on")
    print(f"writes again after {time.monotonic() - moment:.2f} s")
    assert new in standbys
    (other,) = standbys - {new}
    wait_for(lambda: {through(READS, where) for _ in range(8)} == {other}, 20, "new readers avoid the promoted standby")
    assert {address: answers_from(link) for address, link in readers.items()} == {new: new, other: other}
    proxy.network.heal()
    primary = proxy.wait_healthy(90)
    assert primary.address == new
    wait_for(lambda: through(READS, where) == old.address or None, 30, "the old primary takes reads")
    for _ in range(20):
        assert write(len(written)) == new
    kept = {number for number, in primary.sql("select n from through_proxy")}
    assert {number for number, _ in written} <= kept


# ---- keepalived and vip-manager with the examples of config/ ------------------------------------------------


def example(name):
    with open(os.path.join(REPOSITORY, "config", name), encoding="utf-8") as file:
        return file.read()


def keepalived(host, text, path):
    """Its command line."""
    program = shutil.which("keepalived", path=os.environ.get("PATH", "") + ":/usr/sbin")
    if program is None:
        pytest.skip("keepalived is not installed")
    settings.write_file(path, text.replace("127.0.0.1", host.address), 0o644)
    return [program, "--dont-fork", "--log-console", "--use-file", path, "--pid", path + ".pid", "--vrrp_pid",
            path + ".vrrp.pid"]


def vip_manager(host, text, path):
    """The command line of its unit in Debian, with /etc/default/vip-manager as the environment."""
    unit = "/lib/systemd/system/vip-manager.service"
    if shutil.which("vip-manager") is None or not os.path.exists(unit):
        pytest.skip("vip-manager is not installed")
    with open(unit, encoding="utf-8") as file:
        (start,) = [line.removeprefix("ExecStart=").strip() for line in file if line.startswith("ExecStart=")]
    assert 'VIP_HOST="n1"' in text
    its_text = text.replace("127.0.0.1", host.address).replace('VIP_HOST="n1"', f'VIP_HOST="{host.node_name}"')
    settings.write_file(path, its_text, 0o644)
    return ["/bin/sh", "-c", f"set -a; . {path}; exec {start}"]


@pytest.fixture(params=[(keepalived, "keepalived.conf"), (vip_manager, "vip-manager")],
                ids=["keepalived", "vip-manager"])
def virtual_address(trio, request):
    """One of them on each data host, by its example with an address of this lab."""
    words_of, name = request.param
    if not trio.network.can_cut:
        pytest.skip("hosts have no network of their own")
    address = trio.network.net.replace("0/24", "100")
    text = example(name)
    assert "10.0.0.100" in text
    # All of them, so that a test that is skipped leaves none behind.
    commands = {host: words_of(host, text.replace("10.0.0.100", address), os.path.join(trio.dir, f"{name}.{host.name}"))
                for host in trio.data_hosts()}
    running = []
    for host, words in commands.items():
        with open(os.path.join(trio.dir, f"{name}.{host.name}.log"), "w", encoding="utf-8") as log:
            running.append(subprocess.Popen([*trio.network.enter(host.name), *words], stdout=log, stderr=log,
                                            stdin=subprocess.DEVNULL))
    yield address
    # vip-manager can miss the wake-up of its own shutdown and never exit, so the address is removed here.
    for keeper in running:
        helpers = processes.children(keeper.pid)
        processes.stop(keeper)
        processes.end_all(helpers, grace=0)
    for host in commands:
        subprocess.run(["ip", "-n", host.name, "address", "flush", "to", f"{address}/32"], check=True)


def test_virtual_address_follows_the_primary(trio, virtual_address):
    def holder():
        """The one host that has the address."""
        found = [host for host in trio.data_hosts()
                 if f" {virtual_address}/" in subprocess.run(["ip", "-n", host.name, "-4", "address"], check=True,
                                                             capture_output=True, text=True).stdout]
        return found[0] if len(found) == 1 else None

    def writable_there():
        """The host behind the address, when a client can write there."""
        link = psycopg2.connect(host=virtual_address, user="postgres", dbname="postgres", connect_timeout=2,
                                options="-c statement_timeout=2000")
        try:
            with link.cursor() as cursor:
                cursor.execute("select pg_is_in_recovery()")
                return None if cursor.fetchone()[0] else holder()
        finally:
            link.close()
    old = trio.primary()
    standbys = others(trio, old)
    wait_for(lambda: writable_there() is old, 20, "the address is on the primary")
    moment = time.monotonic()
    trio.network.cut(old.name, "drop")
    wait_for(lambda: writable_there() in standbys, 10 * LEASE, "it moves to the new primary")
    print(f"the address leads to the new primary after {time.monotonic() - moment:.2f} s")
    trio.network.heal()
    new = trio.wait_healthy(90)
    assert new in standbys
    wait_for(lambda: writable_there() is new, 20, "and stays there")
