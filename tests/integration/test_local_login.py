"""PostgreSQL rejects repld's local login: that is the one finding, and nothing is guessed from what could not be read."""
import contextlib
import os

from conftest import PATIENT
from hints import edited
from lab.lab import holds_for, wait_for
from lab.sql import Connection


@contextlib.contextmanager
def locked_out(host):
    with contextlib.closing(Connection(host.local_dsn)) as session:
        with edited(os.path.join(host.data, "pg_hba.conf"), lambda text: "local all postgres reject\n" + text):
            session.execute("select pg_reload_conf()")
            wait_for(lambda: host.pg("psql", "-XAtc", "select 1", host.local_dsn, check=False).code, 20, "logins are rejected")
            session.execute("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'repld'")
            yield
        session.execute("select pg_reload_conf()")


def test_cluster_create_names_the_rejected_login(new_lab):
    lab = new_lab()
    host = lab.add("n1", 1)
    host.initdb()
    host.start_server()
    lab.start_daemon(host)
    with locked_out(host):
        refused = host.replctl("cluster", "create", check=False)
        assert refused.code == 2 and "pg_hba.conf" in refused.err and "wal_level" not in refused.err, refused
    wait_for(lambda: host.replctl("cluster", "create", check=False).code == 0, 30, "it works without a restart")


def test_doctor_reports_a_rejected_login_once(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT)

    def findings():
        found = lab["w"].replctl("doctor", form="json", check=False).json["findings"]
        return [(each["node"], each["check"]) for each in found if each["verdict"] != "ok"]

    known = findings()

    def new():
        return [each for each in findings() if each not in known]

    for host in lab.data_hosts():
        with locked_out(host):
            only_login = [(host.node_name, "configuration")]
            wait_for(lambda: new() == only_login, 60, "the login is the only finding")
            holds_for(15, lambda: new() == only_login, "nothing follows from it")
        lab.wait_healthy(60)
