"""Commands for the primary while the role moves or a daemon has just started."""
import os
import signal
from concurrent.futures import ThreadPoolExecutor

from lab.lab import wait_for
from paired import roles


def test_a_command_for_the_primary_waits_for_the_promotion(duo):
    old, new = roles(duo)
    old.replctl("cluster", "settings", "failover", "manual")
    old.power_off()
    wait_for(lambda: duo.glance(new)["leader"] is None, 30, "the lease has expired")
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(new.replctl, "cluster", "settings", "failover", "automatic", check=False)
        new.replctl("standby", "promote")
    assert command.result().code == 0, command.result()
    assert new.replctl("cluster", "settings", "failover", form="json").json["settings"][0]["value"] == "automatic"
    duo.start_daemon(old)


def test_a_primary_that_is_lost_during_a_command_is_named(duo):
    old, new = roles(duo)
    with ThreadPoolExecutor(1) as pool:
        checkpointer = old.value("select pid from pg_stat_activity where backend_type = 'checkpointer'")
        os.kill(checkpointer, signal.SIGSTOP)
        command = pool.submit(new.replctl, "standby", "switchover", check=False, form="json", limit=120)
        wait_for(lambda: old.value("select count(*) from pg_stat_activity where query ilike 'checkpoint%%' and state = 'active'"), 30, "it has begun")
        old.power_off()
    failure = command.result().json["error"]
    assert f'"{old.name}"' in failure["message"] and "replctl cluster show" in failure["hint"]
    duo.start_daemon(old)
    assert duo.wait_healthy(90) is new


def test_the_primary_commands_a_daemon_that_has_only_just_started(duo):
    primary, standby = roles(duo)
    for command in (("cluster", "key"), ("cluster", "password", "--generate")) * 2:
        standby.stop_daemon()
        duo.start_daemon(standby)
        wait_for(lambda: all(node["reachable"] for node in duo.glance(standby)["nodes"]), 30, "the links are up")
        done = primary.replctl(*command, check=False)
        assert done.code == 0, done


def test_a_command_right_after_an_election_waits_for_the_promotion(duo):
    for _ in range(2):
        old, _ = roles(duo)
        old.replctl("node", "service", "--action", "restart", "--failover")
        done = old.replctl("cluster", "password", "--generate", check=False)
        assert done.code == 0, done


def test_a_command_that_reaches_the_former_primary_is_answered_by_the_new_one(duo):
    primary, standby = roles(duo)
    witness, = (host for host in duo.hosts.values() if host not in (primary, standby))

    def failures(switchover):
        outcomes = []
        while not switchover.done():
            outcomes.append(witness.replctl("cluster", "abort", "--dry-run", check=False))
        assert outcomes
        return [each for each in outcomes if each.code != 0]
    duo.network.spoil(0.15, 0, 0)   # a request is always in flight when the primary changes
    try:
        with ThreadPoolExecutor(4) as background:
            switchover = background.submit(standby.replctl, "standby", "switchover", limit=120)
            assert not sum(background.map(failures, [switchover] * 3), [])
            switchover.result()
    finally:
        duo.network.repair()
    assert duo.wait_healthy(60) is standby
