"""What people read: the marks of `cluster show`, the length of the reports in trouble, and the commands that they print."""
import os
import re
import shlex
import shutil

import pytest

from conftest import PATIENT, Shelf, needs_product
from lab import sandbox
from lab.browser import Browser
from lab.lab import wait_for

COLUMNS = ["ID", "Name", "Role", "Status", "Upstream", "Location", "Priority", "Timeline", "Lag", "Connection string", "Notes"]


@pytest.fixture(scope="module")
def shelf():
    needs_product()
    standing = Shelf(lambda lab: lab.build(data=2, settings_=PATIENT))
    yield standing
    standing.drop()


@pytest.fixture
def lab(shelf, request):
    """Two data nodes and the witness w, with a synchronous standby."""
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    cluster = shelf.take()
    cluster.wait_healthy(90)
    wait_for(lambda: "sync" in notes(cluster["w"]).values(), 40, "the standby is synchronous")
    return cluster


def roles(lab):
    primary = lab.primary()
    return primary, next(host for host in lab.data_hosts() if host is not primary), lab["w"]


def told(host, command, *more):
    return host.replctl("cluster", command, *more, check=False).out


def notes(host):
    rows = [[cell.strip() for cell in line.split("|")] for line in told(host, "show").splitlines() if " | " in line]
    assert rows[0] == COLUMNS
    return {row[1]: row[-1] for row in rows[1:]}


def words(text):
    return sum(any(letter.isalnum() for letter in word) for word in text.split())


def test_show_marks_the_synchronous_standby_and_a_pending_restart(lab):
    primary, standby, w = roles(lab)
    healthy = {primary.name: "", standby.name: "sync", "w": ""}
    assert notes(w) == healthy
    text = told(w, "show")
    assert text.split()[0] == "ID" and "\nCluster: main\n" in text and "wait" not in text, text

    def change(host, statement):
        host.sql(f"alter system {statement}")
        host.sql("select pg_reload_conf()")
    change(standby, "set max_files_per_process = 900")
    wait_for(lambda: notes(w) == {**healthy, standby.name: "sync, pending restart"}, 20, "a change outside repld is marked")
    change(standby, "reset max_files_per_process")
    wait_for(lambda: notes(w) == healthy, 20, "a change that was undone needs no restart")

    primary.replctl("cluster", "parameter", "max_files_per_process", "900")
    wait_for(lambda: [row.get("pending_restart") for row in lab.glance(w)["nodes"]] == [["max_files_per_process"]] * 2 + [None],
             20, "both servers are marked")
    command = re.search(r'Pending restart: max_files_per_process.*"replctl ([^"]+)"', told(w, "show"))[1]
    primary.replctl(*command.split(), limit=180)
    wait_for(lambda: sorted(notes(w).values()) == ["", "", "sync"], 30, "the marks are gone")


def test_a_lost_host_is_described_once(lab):
    old, new, w = roles(lab)
    old.power_off()
    wait_for(lambda: {each["check"] for each in lab.glance(w)["warnings"]} == {"daemon", "synchronous"}
             and "Commits were interrupted for about" in told(w, "explain"), 60, "the failover is over")
    reports = {"show": (told(w, "show"), 150), "explain": (told(w, "explain"), 170)}
    if shutil.which("chromium"):
        browser = Browser(lab)
        try:
            browser.open(w)
            wait_for(lambda: browser.text("failover"), 20, "the page shows the failover")
            assert "automatic" not in browser.text("facts")
            reports["page"] = (browser.text("view"), 300)
        finally:
            browser.close()
    for name, (text, most) in reports.items():
        print(f"-- {name}: {words(text)} words\n{text}")
    for text, most in reports.values():
        assert words(text) <= most, text
        for once in ("is not reachable", "automatic failover is disabled", f"unregister --node {old.name}"):
            assert text.count(once) == 1, text
    assert "cluster explain" not in reports["explain"][0]
    assert "Recent events" in told(w, "explain", "--verbose")

    # The printed command works in a shell that knows nothing of this cluster.
    named = new.run(new.binary("replctl"), "-f", new.config, "cluster", "show", check=False).out
    command = shlex.split(re.search(r'"replctl (standby unregister[^"]+)"', named)[1])
    new.run(new.binary("replctl"), *command, "--dry-run")
    lab.start_daemon(old)


def test_explain_without_a_majority_asks_for_the_voters(lab):
    primary, standby, w = roles(lab)
    for host in (w, standby):
        host.power_off()

    def advice():
        return (primary.replctl("cluster", "explain", form="json", check=False).json["recommendation"] or {}).get("action")
    wait_for(lambda: advice() == "force_quorum", 60, "the majority is lost")
    text = told(primary, "explain")
    print(told(primary, "show"), text)
    assert "split" not in text and "cluster explain" not in text, text
    assert text.index("back.") < text.index("certain not to be running a primary") < text.index("force-quorum"), text
    for host in (w, standby):
        lab.start_daemon(host)


def test_explain_does_not_refer_to_itself_while_the_primary_is_lost(lab):
    primary, _, w = roles(lab)
    primary.replctl("cluster", "settings", "failover", "manual")
    primary.power_off()
    wait_for(lambda: "standby promote" in told(w, "explain"), 60, "a promotion is advised")
    text = told(w, "explain")
    print(text)
    assert "cluster explain" in told(w, "show") and "cluster explain" not in text, text
    lab.start_daemon(primary)
    wait_for(lambda: w.replctl("cluster", "settings", "failover", "automatic", check=False).code == 0, 90, "there is a primary")


def test_an_unprivileged_user_is_sent_to_sudo(lab):
    if sandbox.mode() != "root":
        pytest.skip("needs a second user")
    host = lab["n1"]
    mode = os.stat(host.config).st_mode
    try:
        for readable, command in ((0o644, "cluster show"), (0o644, "node status"), (0o600, "cluster show")):
            os.chmod(host.config, readable)
            done = host.run("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", host.binary("replctl"), "-f", host.config,
                            *command.split(), check=False, unprivileged=False)
            assert done.code != 0 and "sudo" in done.err and "systemctl" not in done.err, done
    finally:
        os.chmod(host.config, mode)


def test_create_names_initdb_only_if_there_is_no_server(new_lab):
    lab = new_lab()
    host = lab.add("n1", 1)
    lab.start_daemon(host)
    refused = host.replctl("cluster", "create", check=False)
    assert refused.code == 2 and "initdb" in refused.err and host.data in refused.err, refused
    host.initdb()
    refused = host.replctl("cluster", "create", check=False)
    assert refused.code == 2 and "initdb" not in refused.err, refused
