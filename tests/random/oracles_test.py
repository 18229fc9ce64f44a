"""Each oracle accepts a good observation and rejects a bad one; a step depends only on the seed and its number."""
import os
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import known  # noqa: E402
import oracles  # noqa: E402
import plan  # noqa: E402
from lab.judge import Write  # noqa: E402
from oracles import SECOND, Event, Holdings, Server  # noqa: E402

OLD, NEW = Write("a", 1, 1, 2, "n1", "", 1), Write("b", 1, 3, 4, "n2", "", 2)
ALONE, DEGRADED = [("n1", Server(9 * SECOND, True, 0))], Event(1, "n1", "synchronous_degraded", {})
ROW = {"table": "lab_written", "operation": "insert", "new": {"writer": "a", "number": "1"}}
NO_SOCKET = 'connection to server on socket ".s.PGSQL.5432" failed: No such file or directory'
FORECAST = {"lost": ["n1"], "verdict": "automatic", "successor": "n2", "alternatives": [], "data_loss": "none"}
SHOWN = {"source": "w", "leader": "n1", "warnings": [], "nodes": [{"name": "n2", "role": "standby", "upstream": "n1"}]}
NO_CHECKPOINT = "[4] startup () XX000 PANIC:  could not locate a valid checkpoint record"
FINDING = {"node": "n2", "verdict": "problem", "finding": "the disk is full"}
SERVERS = {"n1": Server(0, True), "n2": Server(0, False, upstream="n1")}
TRIO = dict(adviser="n2", members=["n1", "n2", "w"], data=["n1", "n2"], confirmations=1)
N1_OFF, N1_CRASHED = ("power", "n1"), ("postmaster", "n1")
NO_RECORD = ["[3] walsender () XX000 ERROR:  could not find record while sending logically-decoded data",
             '[3] walsender () XX000 STATEMENT:  START_REPLICATION SLOT "s" LOGICAL 0/1']
TORN = ["[4] startup () 00000 LOG:  invalid contrecord length 1", "[4] startup () 58P01 PANIC:  could not open file"]


def unknown_errors(lines, causes, events=()):
    return [text for text in oracles.log("log", lines, causes, events) if not known.name_of("log", text, causes)]


def unknown(**complaint):
    return [] if known.name_of(**complaint) else [complaint]


def summary(**changes):
    return [Event(0, "n2", "failover_summary", {"failed": "n1", "promoted": "n2", "timeline": "2", "loss": "none", **changes})]


# An oracle, good arguments, and changes of which each must be rejected.
CASES: list[tuple] = [
    (oracles.one_writer, dict(writes=[OLD, NEW], slack=1), [dict(writes=[NEW, OLD._replace(start=5, end=6)])]),
    (oracles.commit_rule, dict(samples=ALONE, wanted=1, strict=False, events=[DEGRADED]),
     [dict(strict=True), dict(events=[]), dict(events=[DEGRADED._replace(at=20 * SECOND)]),
      dict(events=[DEGRADED, Event(2, "n1", "synchronous", {})])]),
    (oracles.loss, dict(lost=[OLD], excuse=True, survivors=[("n3", Server(0, False))]),
     [dict(excuse=False), dict(survivors=[("n3", Server(0, False, newest={("a", 1)}))])]),
    (oracles.loss, dict(lost=[OLD], excuse=False, survivors=[], forced=[Holdings({("a", 1)}, {"n2": set()})]),
     [dict(lost=[OLD, NEW]), dict(forced=[]), dict(excuse=True, forced=[Holdings(set(), {"n2": {("a", 1)}})])]),
    (oracles.loss_advice, dict(TRIO, words="cluster force-quorum --lost n1 --lost w", harms={N1_OFF, ("daemon", "w")}),
     [dict(harms={N1_OFF}), dict(harms={N1_OFF, ("!fill_disk", "n2")}), dict(members=["n1", "n2", "n3", "n4", "w"])]),
    (oracles.loss_advice, dict(TRIO, words="cluster force-quorum", harms={("cable", "n2")}), [dict(adviser="n1")]),
    (oracles.loss_advice, dict(TRIO, words="standby promote --accept-data-loss", harms={N1_OFF}, confirmations=0),
     [dict(confirmations=1), dict(harms={("power", "w")}), dict(harms={("archive", "n1")})]),
    (oracles.loss_advice, dict(TRIO, words="standby promote --accept-data-loss", harms={N1_OFF, ("cluster pause", "w")}, may_go_alone="n1"),
     [dict(harms={N1_OFF}), dict(harms={("power", "n2"), ("cluster pause", "w")}), dict(may_go_alone=None)]),
    (oracles.loss_advice, dict(TRIO, words="standby promote --force", harms={N1_CRASHED}), [dict(harms=set())]),
    (oracles.loss_advice, dict(TRIO, words="cluster resume --force", harms={N1_OFF, ("cluster pause", "w")}),
     [dict(harms={N1_OFF}), dict(harms={N1_CRASHED, ("cluster pause", "w")})]),
    (oracles.loss_advice, dict(TRIO, words="standby clone --discard --accept-data-loss", harms={("cluster force-quorum", "n2")}),
     [dict(harms={N1_OFF, ("power", "n2")})]),
    (oracles.loss_advice, dict(TRIO, words="cluster resume", harms=set()), []),
    (oracles.lost_report, dict(lost=[OLD], present=set(), incidents=[{"status": "complete", "rows": [ROW]}]),
     [dict(incidents=[]), dict(lost=[OLD, NEW]), dict(present={("a", 1)}),
      dict(incidents=[{"status": "failed", "failure": "", "rows": []}])]),
    (oracles.lost_report, dict(lost=[], present=set(), incidents=[{"status": "failed", "failure": NO_SOCKET, "rows": []}], killed=True),
     [dict(killed=False), dict(incidents=[{"status": "failed", "failure": "permission denied", "rows": []}])]),
    (oracles.damage, dict(rows={1, 2, 4}, known={1}, received={2, 4, 5}), [dict(received={4}), dict(received={2, 3, 4})]),
    (oracles.consumer, dict(slot="s", harm="stalls", events=[Event(0, "n2", "slot_failover", {"s": "lost"})]),
     [dict(events=[]), dict(events=[Event(0, "n2", "slot_failover", {"s": "intact"})])]),
    (oracles.whatif, dict(row=FORECAST, primary="n1", writer="n2", lost=[]),
     [dict(writer="n3"), dict(writer=None), dict(lost=[OLD]), dict(row={**FORECAST, "verdict": "manual"})]),
    (oracles.summaries, dict(events=summary(), writes=[OLD, NEW], lost=[], expected=True),
     [dict(events=[]), dict(expected=False), dict(lost=[OLD]), dict(events=summary(failed="n3")), dict(events=summary(promoted="n3"))]),
    (oracles.show, dict(shown=SHOWN, servers=SERVERS),
     [dict(shown={**SHOWN, "leader": "n2"}), dict(servers={**SERVERS, "n2": Server(0, False)})]),
    (oracles.archive, dict(verdicts=[{"answer": "no", "text": "a gap"}], disturbed=True), [dict(disturbed=False)]),
    (oracles.foreign_rows, dict(node="n1", rows={("a", 1)}), [dict(rows={(oracles.FOREIGN, -1)})]),
    (oracles.doctor, dict(findings=[FINDING], node="n2", pattern="full"),
     [dict(node="n1"), dict(pattern="certificate"), dict(findings=[{**FINDING, "verdict": "ok"}])]),
    (oracles.log, dict(name="log", lines=["[1] error: no start. The server log ends with:", "\tLOG:  old", "\tNo space left"],
                       causes={"!fill_disk"}),
     [dict(causes={"power"}), dict(lines=["[1] error: no start. The server log ends with:", "\tNo space left", "\tLOG:  new"])]),
    (oracles.log, dict(name="log", lines=["[2] walwriter () 53100 PANIC:  could not write", "(PID 2) was terminated by signal 6"], causes={"!fill_disk"}),
     [dict(causes=set()), dict(lines=["(PID 2) was terminated by signal 6"])]),
    (oracles.log, dict(name="log", lines=["[1] error: the failover to timeline 2 has lost commits (loss=known)"], causes={"lost writes"}),
     [dict(causes={"power"})]),
    (oracles.log, dict(name="log", lines=TORN, causes={"power"}), [dict(lines=TORN[1:]), dict(causes={"standby switchover"})]),
    (oracles.log, dict(name="log", lines=["[1] error: the repair of its data directory has not finished"],
                       causes={"--discard", "power"}), [dict(causes={"--discard"}), dict(causes={"power"})]),
    (unknown, dict(oracle="log", text="error: could not stop PostgreSQL: not in time", causes={"frozen daemon"}),
     [dict(oracle="command"), dict(text="error: could not stop PostgreSQL"), dict(causes={"daemon"})]),
    (unknown_errors, dict(lines=NO_RECORD, causes={"power"}, events=[Event(0, "n2", "slot_failover", {"s": "consumer ahead by 8 bytes"})]),
     [dict(events=[]), dict(events=[Event(0, "n2", "slot_failover", {"s": "intact", "other": "consumer ahead by 8 bytes"})])]),
    (unknown_errors, dict(lines=[f'[4] startup () 00000 LOG:  restored log file "{2:024}" from archive'], causes={"power"}),
     [dict(lines=[NO_CHECKPOINT])]),
    (oracles.restore, dict(backup="b", restored={1, 2}, rows={1, 2}), [dict(restored={1}), dict(rows={1})]),
    (oracles.leftovers, dict(node="n1", slots={"s", "repld_rewind"}, wanted={"s"}, files=["pgdata.repld-old-1"], settings=[]),
     [dict(slots={"s", "repld_staged"}), dict(slots=set()), dict(files=["pgdata.repld-clone"]), dict(settings=["restore_command = 'false'"])]),
    (oracles.log, dict(name="log", lines=["[1] info: started", "[2] 57P03 FATAL:  the database system is starting up"], causes={"power"}),
     [dict(causes={"clients", "cluster cleanup"}), dict(lines=["[1] error: anything"]), dict(lines=["[2] XX000 PANIC:  anything"])]),
]


class Oracles(unittest.TestCase):
    def test_each_can_fail(self):
        for oracle, good, changes in CASES:
            self.assertFalse(list(oracle(**good)), oracle.__name__)
            for change in changes:
                self.assertTrue(list(oracle(**{**good, **change})), (oracle.__name__, change))

    def test_every_excuse_names_causes_that_a_step_can_have(self):
        layout = plan.layout(7, topology="3+w")._replace(benign=False)
        commands = {command.split(": ")[1].replace("{join}", "node join") for number in range(2000)
                    for action in plan.step(7, number, layout).actions for command in action.commands}
        possible = {*plan.FAULTS, *plan.World._fields, "archive outage", "clients", "resynchronization", "!fill_disk earlier",
                    "!clean_archive", "--accept-data-loss", "lost writes"}
        possible = possible.union(*(oracles.causes_of(each) | {each.split()[0]} for each in commands))
        for causes in [causes for each in oracles.EXPECTED for causes in each[1:-1]] + [each.causes for each in known.FAULTS.values()]:
            self.assertTrue(causes)
            self.assertFalse(causes - possible)

    def test_only_the_promoted_node_is_excused_and_only_until_its_fence(self):
        excused = [(node, at) for node in ("n1", "n2") for at in (1, 3, 5) if oracles.by_rogue(node, at, [("n2", 2, 4)])]
        self.assertEqual(excused, [("n2", 3)])

    def test_a_step_does_not_depend_on_those_before_it(self):
        layout = plan.layout(7)._replace(world=plan.world(7), benign=False)
        forwards = [plan.step(7, number, layout) for number in range(50)]
        self.assertEqual(forwards[::-1], [plan.step(7, number, layout) for number in reversed(range(50))])
        self.assertNotEqual(forwards[0], plan.step(8, 0, layout))


if __name__ == "__main__":
    unittest.main()
