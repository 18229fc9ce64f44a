"""Damages a real cluster behind the tester's back; the oracles that watch servers must notice."""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import dba  # noqa: E402
import plan  # noqa: E402
import play  # noqa: E402
from lab import sandbox, versions  # noqa: E402
from lab.lab import Lab, NotInTime, wait_for  # noqa: E402


def noticed(game, *commands):
    """The oracles that object to a step of these commands, each an action of its own."""
    before = len(game.violations)
    try:
        game.step(plan.Step(0, 0, [plan.Action("sabotage", [each]) for each in commands or ["any: cluster cleanup"]], "after", []))
    except NotInTime:
        pass
    return {each["oracle"] for each in game.violations[before:]}


def sabotage(game, stage, primary, standby):
    assert not noticed(game)
    assert noticed(game, "any: cluster nonsense") == {"command"}

    primary.sql("delete from lab_written where number = 1")
    primary.sql("insert into items values (0)")
    wait_for(lambda: 0 in stage.received("offset"), 30, "the consumer has the row")
    primary.sql("delete from items where id = 0")
    primary.pg("psql", "-d", primary.local_dsn, "-c", "select 1 / 0", check=False)
    assert noticed(game) == {"loss", "cluster lost", "consumer", "log"}

    game.lab.network.cut(standby.name)
    wait_for(lambda: any(each["oracle"] == "loss advice" for each in game.violations), 60, "advice to force a quorum has no injected cause")
    game.lab.network.heal(standby.name)

    # A forced command excuses no write that a reachable node had.
    setattr(dba, "delete", lambda _, host: wait_for(lambda: host.sql("delete from lab_written where number = 2 returning 1"), 30, "a deletion"))
    noticed(game, "any: cluster pause", "primary: !off", "any: !lease", "n2: cluster resume --force --yes", "n2: !delete", "n2: cluster resume")
    assert any("n2 was reachable" in each["text"] for each in game.violations)
    primary, standby = standby, primary

    primary.sql("select pg_create_logical_replication_slot('repld_forgotten', 'test_decoding')", deadline=60)
    wait_for(lambda: stage.monitor.violations, 180, "a slot with repld's prefix holds back VACUUM")
    os.unlink(os.path.join(stage.archive, sorted(name for name in os.listdir(stage.archive) if len(name) == 24)[-2]))
    before = len(game.violations)
    game.finish(patience=15)
    assert {each["oracle"] for each in game.violations[before:]} >= {"replay and VACUUM", "leftovers", "restore"}

    play.HEAL = 10
    game.lab.network.cut_port(primary.name, standby.name, primary.port)
    assert "healing" in noticed(game)


def main():
    if not sandbox.mode():
        return sandbox.run([sys.executable, "-B", os.path.abspath(__file__)])
    if sandbox.mode() == "loopback":
        return 77
    with Lab() as lab:
        game = play.Play(lab, plan.layout(1, versions.under_test(), "2+w", "async", {"lease_duration": "6s"}))
        with game.stage:
            game.stage.build()
            sabotage(game, game.stage, lab["n1"], lab["n2"])
    return 0


if __name__ == "__main__":
    sys.exit(main())
