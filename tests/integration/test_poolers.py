"""PgBouncer through a planned change of the primary: no transaction fails, even if a process dies on the way."""
import contextlib
import os
import pathlib
import signal
import subprocess

from lab.lab import wait_for
from lab.pooler import PORT, Load, Pooler, fill, known_to_repld, named_by
from lab.proxy import Proxy
from lab.sql import Connection

REFUSED, FAILED_AND_UNDONE = 2, 5


def places(lab):
    """The primary, the next one, and the host of PgBouncer: its daemon is restarted, which is nothing to a primary."""
    old = lab.primary()
    return [old, *(each for each in lab.data_hosts() if each is not old)]


def test_switchover_through_pgbouncer(trio):
    """No transaction behind a pooler fails, and one that stays open does not hold the others up for long."""
    fill(trio)
    old, new, host = places(trio)
    with known_to_repld(trio, host, "pause_limit: 500ms") as pooler:
        with Load(trio, pooler) as load:
            new.replctl("standby", "switchover")
        assert load.failed == 0 and load.done > 50, load.output
        assert trio.primary() is new and pooler.paused() == []
        link = pooler.open_transaction()
        done = old.replctl("standby", "switchover")
        assert trio.primary() is old and pooler.paused() == [], done
        link.close()
        trio.wait_healthy(60)


def test_an_open_transaction_calls_the_switchover_off(trio):
    """With `when_busy: abort`."""
    fill(trio)
    old, new, host = places(trio)
    with known_to_repld(trio, host, "pause_limit: 500ms", "when_busy: abort") as pooler:
        link = pooler.open_transaction()
        done = new.replctl("standby", "switchover", check=False)
        assert done.code == FAILED_AND_UNDONE and "when_busy" in done.err, done
        link.execute("commit")
        link.close()
        assert trio.primary() is old and pooler.paused() == []


def test_a_pooler_that_is_down_holds_up_no_other(trio):
    fill(trio)
    old, new, host = places(trio)
    down = "  - console: host=/nowhere port=1 user=pgbouncer dbname=pgbouncer\n    route_command: echo %h\n"
    with Pooler(host, old) as pooler, named_by(trio, host, down + pooler.section()):
        with Load(trio, pooler) as load:
            new.replctl("standby", "switchover")
            wait_for(lambda: pooler.paused() == [], 10, "the one that runs is resumed")
        assert load.failed == 0, load.output


def test_a_pooler_that_was_down_while_the_role_moved_and_returned(trio):
    old, new, host = places(trio)

    def leads_to_primary():
        return old.run("psql", "-XAtc", "select pg_is_in_recovery()", pooler.dsn).out == "f\n"
    with Pooler(host, new) as pooler, named_by(trio, host, pooler.section()):
        wait_for(leads_to_primary, 30, "repld has routed it")
        pooler.__exit__()
        new.replctl("standby", "switchover")
        wait_for(lambda: new.address in pathlib.Path(pooler.route_file).read_text(encoding="ascii"), 30, "the route changes")
        trio.wait_healthy(60)
        old.replctl("standby", "switchover")
        pooler.__enter__()
        wait_for(leads_to_primary, 30, "it leads to the primary again")
        trio.wait_healthy(60)


def test_doctor_warns_of_tcp_user_timeout(trio):
    old, _, host = places(trio)
    with Pooler(host, old, more="tcp_user_timeout = 3000\n") as pooler, named_by(trio, host, pooler.section()):
        wait_for(lambda: "tcp_user_timeout" in old.replctl("doctor", check=False).out, 30, "the setting is reported")


def test_a_pooler_that_cannot_be_paused_is_reported(trio):
    """By `doctor`, the dry run and `cluster show`; with `when_busy: abort` it blocks the switchover while it has clients."""
    old, new, host = places(trio)

    def checked():
        done = new.replctl("standby", "switchover", "--dry-run", check=False, form="json")
        return done.code, [row["verdict"] for row in done.json["checks"] if row["check"] == "poolers"]
    with known_to_repld(trio, host, "when_busy: abort") as pooler:
        wait_for(lambda: checked() == (0, ["ok"]), 30, "the switchover is possible")
        assert "tcp_keepidle" in old.replctl("doctor", check=False).out
        assert host.stop_daemon() == 0
        assert checked() == (REFUSED, ["blocked"])
        trio.start_daemon(host)
        wait_for(lambda: checked() == (0, ["ok"]), 30, "its daemon is back")
        pooler.signal(signal.SIGSTOP)
        assert checked() == (REFUSED, ["blocked"])
        wait_for(lambda: (hints := [each["hint"] for each in trio.show(old)["warnings"] if each["check"] == "pooler"])
                 and "systemctl start" not in str(hints), 40, "a hung console is not taken for a stopped pooler")
        pooler.signal(signal.SIGKILL)
        wait_for(lambda: checked() == (0, ["warning"]), 30, "a dead pooler blocks nothing")
        wait_for(lambda: "console of the pooler" in str(old.replctl("cluster", "show", check=False)), 40, "it is shown")


def test_processes_that_share_a_port(trio):
    """The console is that port, and each connection reaches any of them."""
    fill(trio)
    old, new, host = places(trio)
    with contextlib.ExitStack() as stack:
        poolers = [stack.enter_context(Pooler(host, old, more="so_reuseport = 1\n")) for _ in range(3)]
        route = "; ".join(each.route for each in poolers)
        stack.enter_context(named_by(trio, host, f'{poolers[0].section_elsewhere}    route_command: "{route}"\n'))
        with Load(trio, poolers[0]) as load:
            new.replctl("standby", "switchover")
        assert load.failed == 0, load.output
        wait_for(lambda: not any(each.paused() for each in poolers), 10, "all of them are resumed")
        for each in poolers:
            link = Connection(f"host={each.dir} port={PORT} user=postgres dbname=postgres")
            assert link.execute("select host(inet_server_addr())") == [(new.address,)]
            link.close()


def test_switchover_through_haproxy_and_pgbouncer(trio):
    """HAProxy leads to the PgBouncer that runs, by the example of config/."""
    fill(trio)
    _, new, host = places(trio)
    with known_to_repld(trio, host), Proxy(trio) as proxy:
        proxy.wait_for_poolers()
        with Load(trio, proxy) as load:
            new.replctl("standby", "switchover")
        assert load.failed == 0 and load.done > 50, load.output
        assert trio.primary() is new


@contextlib.contextmanager
def halted_switchover(trio, old, new):
    """The clients behind PgBouncer wait, and the old primary's daemon stands still before it stops its server."""
    reached = old.halt_file + ".reached"
    with open(old.halt_file, "w", encoding="ascii") as file:
        file.write("stop")
    words = new.words([trio.binary("replctl"), "--config", new.config, "standby", "switchover"])
    with subprocess.Popen(words, cwd=new.dir, env=new.environment(), stdin=subprocess.DEVNULL) as command:
        try:
            wait_for(lambda: os.path.exists(reached), 30, "the old primary's daemon is about to stop its server")
            yield
        finally:
            command.kill()
            for left in (old.halt_file, reached):
                if os.path.exists(left):
                    os.unlink(left)


def test_poolers_are_resumed_whatever_dies(trio):
    """Two daemons die between pause and stop: the old primary's, and the one that has paused PgBouncer."""
    fill(trio)
    old, new, host = places(trio)
    with known_to_repld(trio, host) as pooler, Load(trio, pooler) as load:
        with halted_switchover(trio, old, new):
            for each in (host, old):
                each.stop_daemon(signal.SIGKILL)
            assert pooler.paused() == ["postgres"]
            trio.each(trio.start_daemon, [host, old])
            wait_for(lambda: pooler.paused() == [], 30, "PgBouncer is resumed")
    assert load.failed == 0, load.output


def test_a_pooler_named_twice_needs_one_of_the_two_daemons(trio):
    """One has paused it and does not come back."""
    fill(trio)
    old, new, host = places(trio)
    with known_to_repld(trio, host) as pooler:
        trio.wait_healthy(60)   # voters that have just begun grant nothing: one restart after the other
        with named_by(trio, new, pooler.section_elsewhere):
            trio.wait_healthy(60)
            with Load(trio, pooler) as load, halted_switchover(trio, old, new):
                for each in (host, old):
                    each.stop_daemon(signal.SIGKILL)
                assert pooler.paused() == ["postgres"]
                trio.start_daemon(old)
                wait_for(lambda: pooler.paused() == [], 30, "the other one resumes PgBouncer")
            trio.start_daemon(host)
            trio.wait_healthy(60)
        trio.wait_healthy(60)
    assert load.failed == 0, load.output


def test_a_daemon_that_ends_resumes_its_poolers(trio):
    """Stopped in order between pause and resume: its clients do not wait for its next start. Their writes are not
    judged: the guard ends the server of the halted daemon when its lease runs out."""
    fill(trio)
    old, new, host = places(trio)
    with known_to_repld(trio, host) as pooler, Load(trio, pooler):
        with halted_switchover(trio, old, new):
            assert pooler.paused() == ["postgres"]
            assert host.stop_daemon() == 0
            assert pooler.paused() == []
            old.stop_daemon(signal.SIGKILL)
            trio.each(trio.start_daemon, [host, old])


def test_primary_restarted_in_place(trio):
    """As for a minor upgrade: in a pause of the cluster, with clients behind PgBouncer, none of which notices."""
    fill(trio)
    primary, _, host = places(trio)
    with known_to_repld(trio, host) as pooler:
        primary.replctl("cluster", "pause")
        before = primary.postmaster()
        with Load(trio, pooler) as load:
            primary.replctl("node", "service", "--action", "restart")
        primary.replctl("cluster", "resume")
        assert load.failed == 0, load.output
        assert primary.postmaster() != before and pooler.paused() == []


def test_poolers_are_resumed_after_a_restart_whose_daemon_dies(trio):
    """The primary's daemon dies while its server stops, and a person starts both. PgBouncer is on another host, whose
    daemon cannot see that the restart is over."""
    fill(trio)
    primary, standby, host = places(trio)
    restart = [trio.binary("replctl"), "--config", primary.config, "node", "service", "--action", "restart"]
    with known_to_repld(trio, host) as pooler:
        trio.wait_healthy(60)
        primary.replctl("cluster", "pause")
        receiver = standby.value("select pid from pg_stat_wal_receiver")
        with Load(trio, pooler) as load:
            os.kill(receiver, signal.SIGSTOP)   # the server's stop waits for it
            try:
                with subprocess.Popen(primary.words(restart), cwd=primary.dir, env=primary.environment(),
                                      stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                      stdin=subprocess.DEVNULL) as command:
                    wait_for(lambda: not trio.primaries([primary]), 20, "the server stops")
                    primary.stop_daemon(signal.SIGKILL)
                    command.kill()
                assert pooler.paused() == ["postgres"]
            finally:
                os.kill(receiver, signal.SIGCONT)
            wait_for(lambda: primary.postmaster() is None, 30, "the server has stopped")
            primary.start_server()
            trio.start_daemon(primary)
            wait_for(lambda: pooler.paused() == [], 10, "PgBouncer is resumed")
        primary.replctl("cluster", "resume")
    assert load.failed == 0, load.output
