"""`cluster diff` and `cluster parameter` on one cluster. Each test leaves the nodes alike."""
import contextlib
import os
import signal

import pytest

from conftest import SETTINGS, needs_postgres, needs_product
from lab import settings
from lab.lab import Lab, wait_for


@pytest.fixture(scope="module", name="lab")
def cluster():
    needs_product()
    with Lab("parameters") as lab:
        lab.build(data=3, witness=True, settings_=SETTINGS, options={"postgres": {"archive_mode": "on", "archive_command": "'true'"}})
        yield lab


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def stored(lab):
    return [read(os.path.join(host.data, "postgresql.auto.conf")) for host in (lab["n1"], lab["n2"], lab["n3"])]


def parameter(host, *words):
    return host.replctl("cluster", "parameter", *words, check=False, limit=120)


def diff(host):
    return host.replctl("cluster", "diff", check=False, form="json")


def configure(hosts, line):
    """Replaces the additions to the section `postgres` of repld.yaml, and reloads."""
    for host in hosts:
        before = host.log_text().count("configuration reloaded")
        settings.write_file(host.config, settings.repld_text(host).replace("postgres:\n", f"postgres:\n  {line}\n", 1))
        os.kill(host.daemon.pid, signal.SIGHUP)
        wait_for(lambda host=host, before=before: host.log_text().count("configuration reloaded") > before, 20, "the reload")


@contextlib.contextmanager
def edited(host, name, change):
    path = os.path.join(host.data, name)
    before = read(path)
    settings.write_file(path, change(before))
    try:
        yield
    finally:
        settings.write_file(path, before)
        host.sql("select pg_reload_conf()")


def test_a_new_cluster_has_no_differences(lab):
    for host in (lab["n1"], lab["n3"], lab["w"]):
        found = diff(host)
        assert found.code == 0 and found.json["differences"] == [] and found.json["compared"] == ["n2", "n3"], found
        assert found.json["pending_restart"] == {}


def test_a_parameter_is_set_read_back_and_reset(lab):
    before = stored(lab)
    assert parameter(lab["n2"], "work_mem", "65536", "--dry-run").code == 0 and stored(lab) == before
    done = parameter(lab["n2"], "WORK_MEM", "65536")
    assert done.code == 0 and done.out.count("4MB -> 64MB") == 3, done
    assert {host.value("show work_mem") for host in lab.data_hosts()} == {"64MB"}
    assert parameter(lab["w"], "work_mem").out.count("64MB") == 3
    with edited(lab["n3"], "postgresql.conf", lambda text: text + "work_mem = 9MB\n"):
        uncovered = parameter(lab["n1"], "work_mem", "--reset")
        assert uncovered.code == 25 and '"n3"' in uncovered.err and "postgresql.conf:" in uncovered.err, uncovered
    assert stored(lab) == before

    for name, value, shown in (("search_path", '"$user", App,"a b","Shop"', '"$user", app, "a b", "Shop"'), ("log_min_duration_statement", "-1", "-1"),
                               ("log_line_prefix", "it's \\ %m ", "it's \\ %m "), ("idle_in_transaction_session_timeout", "1h", "3600000"), ("timezone", "Europe/Rome", "Europe/Rome")):
        done = parameter(lab["n1"], name, value)
        assert done.code == 0, done
        assert lab["n3"].value("select reset_val from pg_settings where lower(name) = %s", (name,)) == shown
        assert parameter(lab["n1"], name, "--reset").code == 0


def test_several_parameters_are_checked_together_and_changed_all_or_none(lab):
    before = stored(lab)
    for words, code in ((("work_mem=8MB", "wrok_mem=1MB"), 2), (("maintenance_work_mem=lots", "work_mem=8MB"), 2),
                        (("archive_command=cp %p /x", "work_mem=8MB"), 2),
                        (("max_connections=30", "superuser_reserved_connections=35"), 2),  # each is valid alone
                        (("work_mem=8MB", "WORK_MEM=9MB"), 1), (("work_mem", "8MB", "jit"), 1), (("work_mem", "8MB", "--reset"), 1),
                        (("work_mem=8MB", "jit=off", "--dry-run"), 0), (("--show", "work_mem", "jit"), 0)):
        assert parameter(lab["n1"], *words).code == code and stored(lab) == before, words

    assert parameter(lab["n1"], "superuser_reserved_connections", "150").code == 2
    done = lab["n2"].replctl("cluster", "parameter", "superuser_reserved_connections=150", "max_connections=200", "work_mem", "8MB",
                             "log_line_prefix", "[%m,%p]", "application_name=a=b", form="json", limit=240)
    assert [len(each["nodes"]) for each in done.json["parameters"]] == [3] * 5 and done.json["parameters"][1]["nodes"][0]["state"]["needs_restart"]
    assert {(host.value("show work_mem"), host.value("show log_line_prefix")) for host in lab.data_hosts()} == {("8MB", "[%m,%p]")}
    assert all("application_name = 'a=b'" in text for text in stored(lab))
    assert parameter(lab["w"], "--show", "work_mem", "max_connections").out.count("pending restart") == 3
    assert parameter(lab["n1"], "--reset", *(each["name"] for each in done.json["parameters"])).code == 0
    assert stored(lab) == before


def test_a_late_failure_takes_back_every_parameter(lab):
    before = stored(lab)
    blocker = os.path.join(lab["n1"].data, "postgresql.auto.conf.tmp")
    os.mkdir(blocker)  # ALTER SYSTEM fails on the primary, which comes last
    try:
        failed = parameter(lab["n2"], "work_mem=8MB", "jit=off")
    finally:
        os.rmdir(blocker)
    assert failed.code in (5, 6) and '"n1"' in failed.err and stored(lab) == before, failed
    assert {host.value("show work_mem") for host in lab.data_hosts()} == {"4MB"}


def test_a_pending_restart_is_shown_until_the_change_is_taken_back(lab):
    done = parameter(lab["n1"], "max_locks_per_transaction", "128")
    assert done.code == 0 and done.out.count("pending restart (now 64)") == 3, done
    found = diff(lab["n2"]).json
    assert found["differences"] == [] and found["pending_restart"]["n3"] == ["max_locks_per_transaction"]
    assert parameter(lab["n1"], "max_locks_per_transaction", "--reset").out.count("in force") == 3
    assert diff(lab["n2"]).json["pending_restart"] == {}


def test_refusals_change_nothing(lab):
    before = stored(lab)
    configure([lab["n1"], lab["n2"]], "allow_parameters: [archive_command]")
    for host, words, reason in (
            ("n1", ("wrok_mem", "1MB"), "unrecognized"), ("n1", ("work_mem", "lots"), "invalid value"),
            ("n1", ("primary_conninfo", "host=x"), "managed by repld"), ("n1", ("port", "1"), "each host"),
            ("n1", ("max_connections", "2"), "superuser_reserved_connections"), ("n1", ("max_replication_slots", "1"), "in use"),
            ("n1", ("shared_buffers", "4TB"), "shared memory"), ("n1", ("ssl", "on"), "server.crt"),
            ("n1", ("archive_command", "cp %p /x"), 'node "n3"'), ("w", ("work_mem", "1MB"), "witness")):
        refused = parameter(lab[host], *words)
        assert refused.code == 2 and reason in refused.err, refused
        if reason == "invalid value":
            assert "Nothing was changed" in refused.err and "contains errors" not in refused.err, refused
    with edited(lab["n2"], "postgresql.conf", lambda text: text + "no_such_parameter = 1\n"):
        assert "postgresql.conf:" in parameter(lab["n1"], "work_mem", "1MB").err
    assert parameter(lab["n1"], "work_mem; select 1", "1").code == 1
    assert stored(lab) == before


def test_lists_of_libraries_leave_a_server_that_starts(lab):
    before = stored(lab)
    configure(lab.data_hosts(), 'allow_parameters: ["shared_preload*", session_preload_libraries, app.tenant]')
    for name in ("shared_preload_libraries", "session_preload_libraries"):
        refused = parameter(lab["n1"], name, "auto_explain,no_such_library")
        assert refused.code == 2 and "no_such_library" in refused.err, refused
    assert parameter(lab["n1"], "shared_preload_libraries", "pg_stat_statements,auto_explain").code == 0
    assert all("shared_preload_libraries = 'pg_stat_statements, auto_explain'" in text for text in stored(lab))
    assert parameter(lab["n1"], "shared_preload_libraries", "").code == 0
    assert parameter(lab["n1"], "app.tenant", "blue").code == 0 and lab["n2"].value("show app.tenant") == "blue"
    assert parameter(lab["n1"], "app.tenant", "--reset").code == 0
    assert stored(lab) == before


def test_a_node_that_is_down_is_named(lab):
    before = stored(lab)
    lab["n3"].stop_daemon()
    try:
        refused = parameter(lab["n1"], "work_mem", "5MB")
        assert refused.code == 2 and '"n3"' in refused.err and stored(lab) == before, refused
        partly = parameter(lab["n1"], "work_mem", "5MB", "--skip-unavailable")
        assert partly.code == 25 and '"n3"' in partly.err and lab["n2"].value("show work_mem") == "5MB", partly
        found = diff(lab["w"])
        assert found.code == 25 and list(found.json["not_compared"]) == ["n3"], found
    finally:
        lab.start_daemon(lab["n3"])
    wait_for(lambda: [(d["node"], d["name"]) for d in diff(lab["n1"]).json["differences"]] == [("n3", "work_mem")], 30, "n3 differs")
    lab.wait_healthy()
    assert parameter(lab["n1"], "work_mem", "--reset").code == 0


@needs_postgres(18)
def test_an_extension_counts_once_it_is_in_use(lab):
    """The servers share their files here, so the primary gets a directory of its own, which takes version 18."""
    primary = lab["n1"]
    directory = os.path.join(primary.dir, "extension")
    os.mkdir(directory, 0o755)
    settings.write_file(os.path.join(directory, "mine.control"), "default_version = '1'\n")
    settings.write_file(os.path.join(directory, "mine--1.sql"), "select 1;\n")
    with edited(primary, "postgresql.conf", lambda text: text + f"extension_control_path = '$system:{primary.dir}'\n"):
        primary.sql("select pg_reload_conf()")
        wait_for(lambda: primary.value("select count(*) from pg_available_extensions where name = 'mine'"), 20, "it is available")
        assert [d for d in diff(primary).json["differences"] if d["kind"] == "software"] == []
        primary.sql("create extension mine")
        found = [(d["name"], d["impact"]) for d in diff(lab["n2"]).json["differences"] if d["kind"] == "software"]
        primary.sql("drop extension mine")
    assert found == [("extension mine", "blocking")] * 2


def test_an_accepted_name_that_can_match_nothing_is_reported(lab):
    rule = "host shop app 192.0.2.0/24"
    wrong = ["TimeZone", "archive_comand", rule + " md5", "nothing*"]
    right = ["geqo_seed", "log_*", "pg_hba.conf", "extension postgis", "ext*", "cron.host", "certificate", "pooler", "pooler a", rule]
    with edited(lab["n3"], "pg_hba.conf", lambda text: f"{text}{rule} md5\n"):
        configure([lab["n2"]], f"accept_differences: {wrong + right}")
        for host in (lab["n1"], lab["w"]):
            shown = diff(host)
            assert (shown.code, shown.json.get("unmatched_entries")) == (0, {"n2": wrong})
        assert "archive_comand" in lab["n1"].replctl("cluster", "diff").err
        assert "archive_comand" in lab["n1"].replctl("doctor", check=False).out
    configure([lab["n2"]], "")


def test_differences_block_a_switchover_but_no_failover(lab):
    primary, target = lab["n1"], lab["n2"]
    with edited(primary, "pg_hba.conf", lambda text: "host shop app 192.0.2.0/24 scram-sha-256\n" + text):
        refused = target.replctl("standby", "switchover", check=False)
        assert refused.code == 2 and "locked out" in refused.out + refused.err and "192.0.2.0/24" in refused.out + refused.err, refused
        configure([target], 'accept_differences: ["host shop app 192.0.2.0/24"]')
        assert target.replctl("standby", "switchover", "--dry-run", check=False).code == 0
        assert [(d["node"], d["accepted"]) for d in diff(primary).json["differences"]] == [("n2", True), ("n3", False)]

    primary.sql("alter system set archive_command = 'TOKEN=hunter2 test -f %p'")
    primary.sql("select pg_reload_conf()")
    assert "TOKEN=******** test" in lab["n3"].replctl("cluster", "diff", check=False).out
    assert "hunter2" in lab["n3"].replctl("cluster", "parameter", "archive_command", check=False).out
    for words in (("cluster", "diff"), ("cluster", "parameter", "archive_command"), ("doctor",), ("cluster", "whatif")):
        said = lab["w"].replctl(*words, check=False)
        assert "archive_command" in said.out and "hunter2" not in said.out + said.err, said
    doctor = primary.replctl("doctor", check=False)
    assert doctor.code == 25 and "archiving would stop" in doctor.out and "hunter2" not in doctor.out, doctor
    assert target.replctl("standby", "switchover", check=False).code == 2
    assert target.replctl("standby", "switchover", "--force", "--dry-run", check=False).code == 0
    primary.power_off()
    wait_for(lambda: lab.primaries([target, lab["n3"]]), 60, "a failover")
