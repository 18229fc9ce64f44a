"""Pasted, mistyped and oversized input, on a cluster of one data node."""
import errno
import inspect
import json
import os
import resource
import signal
import socket

import pytest

from conftest import SETTINGS, Shelf, needs_product
from lab import http, settings, without_call
from lab.pki import Site


@pytest.fixture(scope="module")
def lab():
    needs_product()

    def build(made):
        made.build(data=1, witness=False, settings_=SETTINGS)
        made.start_daemon(made.add("w", 9, role="witness"))
    shelf = Shelf(build)
    yield shelf.take()
    shelf.drop()


def check(host, text):
    """The outcome of `config check` for a file with this text."""
    path = os.path.join(host.dir, "other.yaml")
    settings.write_file(path, text)
    return host.run(host.binary("replctl"), "--config", path, "config", "check", check=False)


def yaml(conninfo="host=10.0.0.11 user=repld", advertise="10.0.0.11:7432", more=""):
    return (f"node: {{id: 1, name: n1}}\npostgres:\n  data_directory: /srv/data\n  conninfo: {conninfo}\n"
            f"peer:\n  advertise: {advertise}\n{more}")


FILES = {
    # name: (text, exit code, words of the output)
    "port in the host": (yaml("host=10.0.0.11:5432"), 1, ["other.yaml:4", "host=HOST port=PORT"]),
    "brackets in the host": (yaml("host=[fd00::1] port=5432"), 1, ["other.yaml:4", "without brackets"]),
    "semicolons": (yaml("host=db1;port=5432"), 1, ["other.yaml:4", "ordinary spaces"]),
    "port is no number": (yaml("host=db1 port=5432;"), 1, ["other.yaml:4", "not a number"]),
    "IPv6 host": (yaml("host=fd00::1 port=5432"), 0, ["host=fd00::1 port=5432"]),
    "no-break space after the host": (yaml("host=db1\u00a0port=5432"), 1, ["other.yaml:4", "no-break space"]),
    "tab": (yaml(more="hooks:\n\tevent: /bin/true\n"), 1, ["other.yaml:8", "not tabs"]),
    "no-break space in a command": (yaml(more="hooks:\n  event: /bin/notify\u00a0%e\n"), 0,
                                    ["WARNING", "other.yaml:8: hooks.event", "no-break space"]),
    "unquoted IPv6": (yaml(advertise="[fd00::1]:7432  # here"), 1, ["other.yaml:6", "IPv6"]),
    "quoted IPv6": (yaml(advertise="'[fd00::1]:7432'"), 0, ["[fd00::1]:7432"]),
    "unknown event": (yaml(more="hooks:\n  event: /bin/true\n  events: promote_d, fence\n"), 0,
                      ["WARNING", "other.yaml:9: hooks.events", '"promote_d"', 'did you mean "promote']),
    "listen without http": (yaml(more="# http:\n  listen: 127.0.0.1:8432\n"), 0,
                            ["WARNING", "other.yaml:8", '"http:" on line 7 is commented out']),
    "level without log": (yaml(more="# log:\n  level: debug\n"), 1, ['"log:" on line 7 is commented out']),
    "slash in a URI's password": (yaml("postgresql://repld:s3c/r3t@db1/repld"), 1, ["other.yaml:4", "%2F"]),
    "at sign in a URI's password": (yaml("postgresql://repld:s3c@r3t@db1/repld"), 1, ["other.yaml:4", "%40"]),
    "space in a URI's password": (yaml("postgresql://repld:s3c/ r3t@db1/repld"), 1, ["other.yaml:4"]),
    "URI with an at sign in a parameter": (yaml("postgresql://db1:5432/repld?user=repld@db1"), 0,
                                           ["db1:5432/repld?user=repld@db1"]),
}


@pytest.mark.parametrize("name", FILES)
def test_configuration_is_understood_or_the_cause_is_named(lab, name):
    text, code, words = FILES[name]
    outcome = check(lab["n1"], text)
    output = outcome.out + outcome.err
    assert outcome.code == code and all(word in output for word in words), output
    assert "s3c" not in output and "r3t" not in output
    assert ("WARNING" in output) == ("WARNING" in words), output


@pytest.mark.parametrize("key, usable", [
    ("ec -pkeyopt ec_paramgen_curve:P-384", True), ("ed25519", True), ("rsa:2048", True),
    ("ec -pkeyopt ec_paramgen_curve:secp256k1", False), ("ec -pkeyopt ec_paramgen_curve:P-224", False)])
def test_a_certificate_must_complete_a_handshake(lab, tmp_path, key, usable):
    host, site = lab["n1"], Site(str(tmp_path / "site"))
    site.equip(host, key=key)
    files = "".join(f"  {name}: {host.dir}/{file}\n" for name, file in (
        ("ca_file", "ca.crt"), ("cert_file", "node.crt"), ("private_key_file", "node.key")))
    outcome = check(host, yaml(more=files))
    assert outcome.code == (0 if usable else 1), outcome
    assert usable or ("TLS 1.3 handshake" in outcome.err and "node.crt" in outcome.err), outcome


def test_pasted_tokens(lab):
    token = lab["n1"].replctl("cluster", "token").out.strip()
    join = ("witness", "join", lab["n1"].peer + "\r", "--dry-run")
    for form in (token + "\r", f" {token} ", token + "\u00a0", f'"{token}"', token[:20] + "\n" + token[20:]):
        lab["w"].replctl(*join, "--token", form)
    path = os.path.join(lab["w"].dir, "token")
    settings.write_file(path, f"\ufeff{token}\r\n")
    lab["w"].replctl(*join, "--token-file", path)
    assert "found 40" in lab["w"].replctl(*join, "--token", token[:-1], check=False).err


def test_windows_line_ends_and_encodings(lab):
    host = lab["n1"]
    assert "32MB" in host.replctl("cluster", "settings", "--dry-run", "max_lag", "32MB\r").out
    path = os.path.join(host.dir, "password")
    for content, code in (("Secret-1\r\n".encode("utf-8-sig"), 0), ("Other-2".encode("utf-16"), 1), ("Other-2".encode("utf-16-le"), 1),
                          ("Gr\u00fc\u00dfe".encode("latin-1"), 1)):
        settings.write_file(path, "")
        with open(path, "wb") as file:
            file.write(content)
        assert host.replctl("cluster", "password", "--file", path, check=False).code == code
        assert host.run("cat", os.path.join(host.dir, "state", "pgpass")).out.endswith(":Secret-1\n")


def request(host, command, args):
    body = json.dumps({"v": 1, "t": "request", "id": 1, "b": {"command": command, "args": args}}).encode()
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(30)
        link.connect(os.path.join(host.run_dir, "repld.sock"))
        link.sendall(len(body).to_bytes(4, "big") + body)
        stream = link.makefile("rb")
        return json.loads(stream.read(int.from_bytes(stream.read(4), "big")))["b"]["value"]


def test_oversized_arguments_are_refused_before_any_work(lab):
    host = lab["n1"]
    for command, args in (("cluster settings", {"key": "x" * 1000000}), ("cluster pause", {"reason": "x" * 1000000}),
                          ("cluster create", {"settings": {"x" * 1000000: "1"}})):
        assert "is too long" in request(host, command, args)["error"]["message"]
    assert "unknown setting" in request(host, "cluster settings", {"key": "x" * 60000})["error"]["message"]


def sleeps(pid):
    """How often its main thread has waited. Unlike a duration, this does not grow on a busy machine."""
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("voluntary_ctxt_switches"))


def test_idle_connections_do_not_delay_health_checks(lab):
    host, idle = lab["n1"], []
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    # Stopped, so that all of them are ahead of the check in the kernel's queue.
    try:
        host.daemon.send_signal(signal.SIGSTOP)
        for _ in range(1500):
            idle.append(socket.create_connection((host.address, settings.HTTP_PORT), timeout=10))
            idle[-1].sendall(b"GET /")
        before = sleeps(host.daemon.pid)
    finally:
        host.daemon.send_signal(signal.SIGCONT)
    assert http.ask(host, "/liveness", timeout=30).code == 200
    paused = sleeps(host.daemon.pid) - before
    for link in idle:
        link.close()
    assert 0 < paused < len(idle) / 2, "they are accepted in batches, not with a pause after each"


@pytest.mark.parametrize("name, call, number, answer", [
    ("n1", "pidfd_open", 434, errno.ENOSYS), ("w", "pidfd_send_signal", 424, errno.EPERM)])
def test_the_daemon_refuses_a_kernel_without_pidfds(lab, name, call, number, answer):
    host = lab[name]
    host.stop_daemon()
    outcome = host.run("/usr/bin/python3", "-c", inspect.getsource(without_call), str(number), str(answer),
                       host.binary("repld"), "--config", host.config, limit=10, check=False)
    assert outcome.code == 2 and call in outcome.err, outcome.err
