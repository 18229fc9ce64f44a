"""A cluster whose remote role has a password that can be recognised: it is in files of its owner alone, and in no log,
event, output, process list or table."""
import contextlib
import os
import resource
import signal
import stat
import subprocess
import threading

import pytest

from conftest import SETTINGS, needs_product
from lab import processes, sandbox, settings
from lab.host import Host
from lab.lab import wait_for, writes_continue

PASSWORD = "Zebra-Quagga-4711"
KEY_PASSWORD = "Okapi-Tapir-0815"   # of a client key
HBA = "host all repld {net} scram-sha-256\nhost replication repld {net} scram-sha-256\n"
HBA_WITH_CERTIFICATE = "".join(f"hostssl {what} repld {{net}} scram-sha-256 clientcert=verify-ca\n"
                               f"hostnossl {what} repld {{net}} reject\n" for what in ("all", "replication"))
READS = (["cluster", "show"], ["cluster", "event"], ["cluster", "matrix"], ["cluster", "crosscheck"],
         ["cluster", "explain"], ["cluster", "settings"], ["cluster", "status"], ["node", "status"], ["node", "check"],
         ["daemon", "status"], ["config", "check"], ["doctor"], ["standby", "switchover", "--dry-run"])


class ProcessList:
    """The output of `ps` for everybody, read again and again by a thread of its own."""

    def __init__(self, secrets):
        self._secrets = [secret.encode() for secret in secrets]
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._run, name="ps", daemon=True)
        self.found, self.programs = set(), set()

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._over.set()
        self._thread.join()

    def _run(self):
        while not self._over.wait(0.003):
            for pid in processes.all_pids():
                try:
                    with open(f"/proc/{pid}/cmdline", "rb") as file:
                        words = file.read()
                except OSError:
                    continue
                self.programs.add(os.path.basename(words.split(b"\0")[0]).decode(errors="replace"))
                if any(secret in words for secret in self._secrets):
                    self.found.add(words)


def files_with(lab, secret):
    """Path -> mode of every file below the lab that has it."""
    found = {}
    for where, _, names in os.walk(lab.dir):
        for name in names:
            path = os.path.join(where, name)
            if not os.path.isfile(path) or os.path.islink(path):
                continue
            with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:   # a temporary file may be gone
                if secret.encode() in file.read():
                    found[os.path.relpath(path, lab.dir)] = stat.S_IMODE(os.stat(path).st_mode)
    return found


def outputs(lab):
    texts = []
    for host in lab.hosts.values():
        for words in READS:
            for form in ("table", "json"):
                done = host.replctl(*words, form=form, check=False)
                texts.append(done.out + done.err)
    return texts


def tables(host):
    names = host.sql("select format('%I.%I', schemaname, relname) from pg_stat_user_tables", database="repld")
    return [str(host.sql(f"select * from {name}", database="repld")) for name, in names]


def make_certificates(place, names):
    """An authority `ca`, for each name a certificate that says it, and its key also with a password."""
    def openssl(*words):
        subprocess.run(["openssl", *words], cwd=place, check=True, capture_output=True, timeout=60)
    new = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    openssl("req", "-x509", *new, "-subj", "/CN=ca", "-days", "30", "-keyout", "ca.key", "-out", "ca.crt")
    for name in names:
        openssl("req", *new, "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.csr")
        openssl("x509", "-req", "-in", f"{name}.csr", "-CA", "ca.crt", "-CAkey", "ca.key", "-CAcreateserial", "-days", "30",
                "-out", f"{name}.crt")
        openssl("pkey", "-in", f"{name}.key", "-aes256", "-passout", f"pass:{KEY_PASSWORD}", "-out", f"{name}.client")
        for key in (f"{name}.key", f"{name}.client"):
            sandbox.give(os.path.join(place, key))


@pytest.fixture
def guarded(new_lab):
    """n1, n2 and w; role repld has PASSWORD, which each data host has in a passfile, and n2 in its conninfo besides. It
    also needs a certificate, whose files are named after their host."""
    needs_product()
    lab = new_lab("secrets")
    make_certificates(lab.dir, ("n1", "n2"))
    for number in (1, 2):
        passfile = os.path.join(lab.dir, f"pgpass{number}")
        settings.write_file(passfile, f"*:*:*:repld:{PASSWORD}\n")
        files = {key: os.path.join(lab.dir, name) for key, name in
                 (("sslrootcert", "ca.crt"), ("sslcert", f"n{number}.crt"), ("sslkey", f"n{number}.key"))}
        more = (f" passfile={passfile} sslmode=verify-ca " + " ".join(f"{key}={path}" for key, path in files.items())
                + (f" password={PASSWORD} sslpassword={KEY_PASSWORD}" if number == 2 else ""))
        more = more.replace("n2.key", "n2.client")
        server = {"ssl": "on", "ssl_ca_file": f"'{files['sslrootcert']}'", "ssl_cert_file": f"'{files['sslcert']}'",
                  "ssl_key_file": f"'{files['sslkey']}'"}
        lab.add(f"n{number}", number, hba=HBA_WITH_CERTIFICATE, conninfo=more, postgres=server)
    lab.add("w", 9, role="witness")
    lab.each(Host.initdb, lab.data_hosts())
    lab["n1"].start_server()
    lab["n1"].sql(f"create role repld login replication password '{PASSWORD}'")
    with ProcessList([PASSWORD, KEY_PASSWORD]) as seen:
        for host in lab.hosts.values():
            lab.start_daemon(host)
        lab.create("n1", **SETTINGS)
        for name in ("n2", "w"):
            lab.join(lab[name], lab["n1"], replace=True)
        lab.wait_healthy()
        yield lab, seen


def certificates_shown(primary):
    """Standby -> the name in the certificate with which it streams."""
    return dict(primary.sql("select application_name, client_dn from pg_stat_replication join pg_stat_ssl using (pid)"))


def test_password_is_nowhere_to_be_seen(guarded):
    lab, seen = guarded
    old = lab.primary()
    new = next(host for host in lab.data_hosts() if host is not old)
    assert certificates_shown(old) == {new.name: f"/CN={new.name}"}
    with lab.writers() as record:
        wait_for(lambda: len(record.acknowledged()) > 100, 20, "writes")
        lab.network.cut(old.name, "drop")   # the way back takes pg_rewind
        wait_for(lambda: record.first(new.name), 30, "another one leads")
        writes_continue(record, 1)
        lab.network.heal()
        lab.wait_healthy(60)
    assert certificates_shown(new) == {old.name: f"/CN={old.name}"}
    old.replctl("standby", "clone", "--yes", limit=120)   # pg_basebackup
    lab.wait_healthy(60)
    assert certificates_shown(new) == {old.name: f"/CN={old.name}"}
    # A server that refuses the password is told of in logs and events.
    new.sql("alter role repld password 'another'")
    new.sql("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'repld'")
    wait_for(lambda: "password authentication failed" in old.log_text(), 30, "the refusal is logged")
    refused = outputs(lab)
    new.sql(f"alter role repld password '{PASSWORD}'")
    lab.wait_healthy(60)
    assert {"pg_rewind", "pg_basebackup"} <= seen.programs, seen.programs
    assert not seen.found, "in the process list"
    texts = refused + outputs(lab) + tables(lab.primary())
    assert len(texts) > 100 and not [text for text in texts if PASSWORD in text or KEY_PASSWORD in text]
    places = files_with(lab, PASSWORD)
    # A member starts with the last one when repld.yaml is wrong.
    assert set(places) == {"pgpass1", "pgpass2", "n2/repld.yaml", "n2/state/repld.yaml.accepted"}, places
    key_places = files_with(lab, KEY_PASSWORD)
    # PostgreSQL writes down its connection to the upstream, and knows no file for this one.
    assert set(key_places) == {"n2/repld.yaml", "n2/state/repld.yaml.accepted", "n2/log/postgresql.log"}, key_places
    places |= key_places
    assert all(mode & 0o077 == 0 for mode in places.values()), places


def test_doctor_finds_a_passfile_that_a_walreceiver_cannot_use(guarded):
    lab, _ = guarded
    assert lab.primary() is lab["n1"]

    def failed():
        findings = lab["n1"].replctl("doctor", form="json", check=False).json["findings"]
        return [each for each in findings if each["check"] == "replication connections" and each["verdict"] == "problem"]
    assert not failed()
    settings.write_file(os.path.join(lab.dir, "pgpass1"), f"*:*:repld:repld:{PASSWORD}\n")
    assert [".pgpass" in each["hint"] for each in failed()] == [True]


def leaves_core(host, crash):
    """Whether a process that a signal ends leaves a core dump on this host; crash() ends one."""
    crash()
    dumps = [name for name in os.listdir(host.dir) if name.startswith("core")]
    for name in dumps:   # the next one may have the same name
        os.unlink(os.path.join(host.dir, name))
    return bool(dumps)


def crash_a_program(host):
    with subprocess.Popen(host.words(["sleep", "60"]), cwd=host.dir, stdin=subprocess.DEVNULL) as program:
        wait_for(lambda: processes.arguments(program.pid)[:1] == ["sleep"], 10, "it runs")
        program.send_signal(signal.SIGABRT)


def test_a_daemon_that_crashes_leaves_no_core_dump(new_lab):
    """It would hold the cluster key. Programs that it starts may leave theirs."""
    needs_product()
    host = new_lab("core").add("w", 9, role="witness", key="0123456789abcdef" * 4 + "\n")
    before = resource.getrlimit(resource.RLIMIT_CORE)
    resource.setrlimit(resource.RLIMIT_CORE, (before[1], before[1]))
    try:
        if not leaves_core(host, lambda: crash_a_program(host)):
            pytest.skip("this machine writes no core dumps into the working directory")
        host.lab.start_daemon(host)
        assert not leaves_core(host, lambda: host.stop_daemon(signal.SIGABRT))
    finally:
        resource.setrlimit(resource.RLIMIT_CORE, before)


def test_generated_password_and_key_stay_in_their_files(new_lab):
    needs_product()
    lab = new_lab("generated")
    for number in (1, 2):
        lab.add(f"n{number}", number, hba=HBA)
    lab.each(Host.initdb, lab.data_hosts())
    lab["n1"].start_server()
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    with open(os.path.join(lab["n1"].dir, "state", "pgpass"), encoding="utf-8") as file:
        password = file.read().strip().rpartition(":")[2]
    with open(lab["n1"].key_file, encoding="utf-8") as file:
        key = max(file.read().split(), key=len)
    assert len(password) >= 32 and len(key) >= 64
    with ProcessList([password, key]) as seen:
        lab.join(lab["n2"], lab["n1"], replace=True)
        lab.wait_healthy()
    assert not seen.found, "in the process list"
    assert not [text for text in outputs(lab) + tables(lab.primary()) if password in text or key in text]
    kept = files_with(lab, password)
    assert set(kept) == {f"{name}/state/pgpass" for name in ("n1", "n2")}, kept
    keys = files_with(lab, key)
    assert set(keys) == {f"{name}/{file}" for name in ("n1", "n2")
                         for file in ("cluster.key", "state/cluster.key.accepted")}, keys
    for mode in [*kept.values(), *keys.values()]:
        assert mode & 0o077 == 0, (kept, keys)
    for host in lab.data_hosts():
        assert stat.S_IMODE(os.stat(os.path.join(host.dir, "state")).st_mode) & 0o077 == 0
