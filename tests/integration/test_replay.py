"""Replay that is paused by a person, or delayed by repld.yaml."""
import os

from lab.lab import wait_for
from lab.settings import write_file


def standbys(lab):
    primary = lab.primary()
    return primary, [host for host in lab.data_hosts() if host is not primary]


def replay(host, action):
    return host.replctl("standby", "replay", action, form="json").json


def count(host, table):
    return host.value(f"select count(*) from {table}")


def test_pause_and_resume(trio):
    """A paused standby receives and confirms; new rows show once replay goes on."""
    primary, (standby, other) = standbys(trio)
    primary.sql("create table if not exists paused (n int)")
    wait_for(lambda: standby.value("select to_regclass('paused')") is not None, 10, "the table is there")
    before = count(standby, "paused")
    assert replay(standby, "pause")["paused"] is True
    assert replay(other, "status")["paused"] is False
    primary.sql("insert into paused select generate_series(1, 1000)")
    wait_for(lambda: count(other, "paused") == before + 1000, 10, "the other standby goes on")
    wait_for(lambda: replay(standby, "status")["bytes_behind"] > 1000, 10, "it receives, and does not replay")
    assert count(standby, "paused") == before
    refused = primary.replctl("standby", "replay", "pause", check=False)
    assert refused.code == 2 and "not running as a standby" in refused.err, refused
    assert replay(standby, "resume")["paused"] is False
    wait_for(lambda: count(standby, "paused") == before + 1000, 10, "what was received is replayed")


def test_paused_standbys_are_promoted_with_all_that_they_have_received(trio):
    primary, both = standbys(trio)
    primary.sql("create table if not exists held (n int)")
    for host in both:
        wait_for(lambda: host.value("select to_regclass('held')") is not None, 10, "the table is there")
        replay(host, "pause")
    before = count(both[0], "held")
    primary.sql("insert into held select generate_series(1, 1000)")
    for host in both:
        wait_for(lambda: replay(host, "status")["bytes_behind"] > 1000, 10, "it has received the rows")
    trio.wait_replicated(primary)
    primary.power_off()   # after a crash of PostgreSQL alone it could be elected again
    new = wait_for(lambda: trio.primaries(both), 20, "one of them leads")[0]
    assert count(new, "held") == before + 1000
    trio.start_daemon(primary)
    for host in both:
        if host is not new:
            replay(host, "resume")
    trio.wait_healthy(60)


def test_delay_of_the_configuration_file(trio):
    """In effect after the daemon's restart, kept by a copy of the primary, and never promoted by itself."""
    primary, (delayed, other) = standbys(trio)
    with open(delayed.config, encoding="utf-8") as file:
        text = file.read()
    write_file(delayed.config, text.replace("postgres:\n", "postgres:\n  standby: {recovery_min_apply_delay: 4s}\n"))

    def restart():
        assert delayed.stop_daemon() == 0
        trio.start_daemon(delayed)

    def setting():
        return delayed.value("select current_setting('recovery_min_apply_delay')")
    try:
        restart()
        wait_for(lambda: setting() == "4s", 15, "the delay is in effect")
        trio.wait_healthy(60)
        inode = os.stat(delayed.data).st_ino
        delayed.replctl("standby", "clone", "--yes", limit=120)
        assert os.stat(delayed.data).st_ino != inode
        trio.wait_healthy(60)
        assert setting() == "4s"
        primary.sql("create table if not exists late (n int)")
        wait_for(lambda: other.value("select to_regclass('late')") is not None, 10, "the other one has it at once")
        assert delayed.value("select to_regclass('late')") is None
        wait_for(lambda: delayed.value("select to_regclass('late')") is not None, 15, "it has it four seconds later")
        warned = other.replctl("standby", "switchover", "--to", delayed.name, "--dry-run", check=False)
        assert "of WAL to replay before it can be promoted" in warned.out + warned.err, warned
        primary.power_off()
        wait_for(lambda: trio.primaries() == [other], 20, "the one without a delay leads")
        trio.start_daemon(primary)
        trio.wait_healthy(60)
    finally:
        write_file(delayed.config, text)
        restart()
        delayed.sql("alter system reset recovery_min_apply_delay")
        delayed.sql("select pg_reload_conf()")
