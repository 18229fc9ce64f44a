"""Plays steps: actions and faults, then healing, then the oracles."""
import collections
import contextlib
import datetime
import glob
import itertools
import os
import re
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg2

import advice
import archives
import dba
import known
import oracles
import plan
from hands import REFUSED, Hands, say
from lab import consumers
from lab.lab import PATIENCE, NotInTime, wait_for
from stage import SHOW_LAG, STREAM, Stage, rows

# Seconds: for healing; before routine advice is followed; before any other advice is; beyond a prediction of whatif; for VACUUM.
HEAL, ROUTINE_AFTER, UNAIDED, SLACK, VACUUM_AFTER = 100, 4, 30, 8, 25
# Seconds for which advice to accept a loss has to stand before it is judged.
STANDS = 3
UNARCHIVED_HISTORY = """select count(*) from pg_ls_dir('pg_wal') name where name ~ '[.]history$'
    and name < pg_walfile_name(pg_current_wal_lsn()) and pg_stat_file('pg_wal/archive_status/' || name || '.done', true) is null"""
ROUTINE = re.compile(r"cluster (slots --acknowledge|restart --pending|settings gap_acknowledged)|node rejoin --allow|\w+ join|!clean_archive")
REPAIR = re.compile(r"cluster (resume|force-quorum|password|key|slots --ack|restart --pending|settings gap_ack)|"
                    r"standby (promote|clone|switchover)|node (rejoin|undrain|service --action (re)?start|sync)")
NOT_STREAMING = ((4, ["standby", "follow"]), (5, ["{join}", "{peer}"]))
DEGRADED = re.compile(r"^(\S+ \S+) (\S+) \S+ warning: (?:no synchronous standby is available;|only \d+ of \d+ synchronous)", re.M)
CONFIRMED = re.compile(r"data-loss|force-quorum|resume --force|clone|node sync")
REMOVES_STANDBY = re.compile(r"node leave|standby unregister|--replace-member")
# Commands after which the archive may be incomplete, or have another server's files.
HARM_ARCHIVE = re.compile(r"!(off|test_restore|promote|fill_disk)")


class Play:
    def __init__(self, lab, layout):
        self.lab, self.settings = lab, layout.settings
        self.violations, self.counts, self.number = [], collections.Counter(), 0
        self.stage, self.hands = Stage(lab, layout, self.complain), None
        self._lost, self._incidents, self._read = set(), set(), collections.Counter()
        self.cascaded, self.known_faults = set(), collections.Counter()
        self._background = {"clients", *(name for name, value in layout.world._asdict().items() if value and name in oracles.SLOW)}
        self._advised, self._judged = {}, set()
        self._tried, self._may_have_backlog, self._stuck_clone = set(), False, None

    def complain(self, oracle, texts):
        for text in texts:
            if name := known.name_of(oracle, text, self._causes()):
                say(f"KNOWN FAULT {name}: {text}")
                self.known_faults[name] += 1
            else:
                say(f"VIOLATION {oracle}: {text}")
                self.violations.append({"step": self.number, "oracle": oracle, "text": text[:500]})

    def _causes(self):
        return self._background | (self.hands.causes if self.hands else {"cluster create", "node join", "resynchronization"})

    def ask(self, *words):
        return self.hands.leader().replctl(*words, form="json", check=False, limit=60 * PATIENCE).json

    def step(self, step):
        if not self.hands:
            self._check_logs([])
            advisers = itertools.cycle(self.lab.hosts.values())
            self.stage.every(0.5, lambda: self._watch_advice(next(advisers)))
        self.number, self.began, self.hands = step.number, time.monotonic_ns(), Hands(self.stage, step.pick)
        self._timeline = max((write.timeline for write in self.stage.record.acknowledged()[-1:]), default=0)
        self.stage.samples, self.undo, self.commands, self.forecast = [], [], [], None
        say(f"---- step {step.number}: {' + '.join(each.name for each in step.actions)}; {step.moment}:",
            ", ".join(each.kind for each in step.faults) or "no fault", step.outage and f"; archive: {step.outage}")
        self.hands.causes.update(["archive outage"] * bool(step.outage))
        self._forced = []   # (when, Holdings)
        self._tried.clear()
        self._judged.clear()
        self._stuck_clone = None
        with self.stage.outage(step.outage) if step.outage else contextlib.nullcontext():
            self._act(step)
        self.hands.finish()
        self._try_advice()
        self._heal(self._servers_flaw)
        self._check_consumers()
        self._heal(lambda: self._servers_flaw() or self._daemons_flaw())
        self._judge(step)
        verdicts, self.stage.verdicts = self.stage.verdicts, []
        disturbed = bool(step.faults or step.outage or HARM_ARCHIVE.search(" ".join(self.commands)))
        self.complain("archive", oracles.archive(verdicts, disturbed or self._may_have_backlog))
        # Unless this step waits for the archive, a former primary may deliver its last segments during the next one.
        self._may_have_backlog = disturbed and not self.stage.layout.archive
        if self.stage.layout.archive:
            self._check_archive(90)
        self._check_logs(self._events())
        if "!fill_disk" in self.hands.causes:
            self._background.add("!fill_disk earlier")
        self.hands.remove_old_copies()
        self.counts["steps"] += 1

    # ---- actions and faults ---------------------------------------------------------------------------

    def _command(self, command, roles, disturbed, forced=()):
        self.commands.append(command)
        code = self.hands.run(command, roles)
        if code != REFUSED:
            self._forced += forced
        outage = self.stage.has_outage
        # A clone from an old backup needs WAL that only the archive has, and cannot stream until the outage ends.
        role = command.split(":")[0]
        if code == 4 and "clone --yes --command" in command:
            self._stuck_clone = role
        stuck_clone = code == 4 and role == self._stuck_clone and ("clone --yes --command" in command or "standby follow" in command)
        # A standby whose replay is paused starts no walreceiver, and the command says so.
        cannot_stream = (code, command.split()[1:3]) in NOT_STREAMING and "standby: standby replay pause" in self.commands
        # The switchover at the end of a rolling restart is blocked by an archiver that has begun to fail.
        lacks_archive = outage and (stuck_clone or code == 5 and "cluster restart" in command)
        if code not in (0, 2, 25) and not disturbed and not cannot_stream and not lacks_archive:
            self.complain("command", [f"{command} ended with {code} without a fault"])
        return code in (0, 25)

    def _act(self, step):
        with ThreadPoolExecutor(1) as background:
            roles, running = self.hands.cast(), None
            for action in step.actions:
                roles = self.hands.cast()
                self.undo[:0] = [(command, roles) for command in action.undo]
                if action.name == "cascade":
                    self.cascaded.add(roles["standby"])
                *first, last = action.commands
                done = all(self._command(command, roles, False) for command in first)
                forced = self._holdings(last) if done else []
                if done and action is step.actions[-1] and step.moment == "during" and step.faults:
                    running = background.submit(self._command, last, roles, True, forced)
                elif done:
                    done = self._command(last, roles, False, forced)
                self.counts[("action " if done else "refused ") + action.name] += 1
            # No forecast holds after these: a node does not vote while it reads its lost rows, and on a full disk only if it finds a free block.
            # Damage shows only in replay.
            settled = step.moment == "after" and step.actions[-1].name not in ("scheduled", "abort", "manual promotion", "full disk", "damaged WAL")
            for fault in step.faults:
                time.sleep(fault.delay)
                self._strike(fault, roles, settled and fault.kind in ("power", "cable", "drop") and not self.hands.held_off)
                settled = False
            if running:
                running.result()

    def _strike(self, fault, roles, predict):
        leader = self.hands.leader()
        host = roles.get(fault.role, leader)
        if predict and self.hands.touched:
            # A prediction is for the links that are up, and a restarted daemon is still dialing.
            with contextlib.suppress(NotInTime):
                wait_for(lambda: leader.replctl("cluster", "matrix", check=False).code == 0, 5, "all links are up")
        lost_earlier = self._lost_so_far(leader) if predict and "primary: !off" in self.commands else set()
        predicted = self._steady_forecast(host) if predict else None
        primary = self.hands.leader().name if predict else None
        self.counts["fault " + fault.kind] += 1
        with self.hands.fault(fault.kind, host, leader if host is not leader else self.hands.cast()["standby"]):
            end = time.monotonic() + (min(fault.hold, 1) if fault.kind in ("postmaster", "backend", "guard", "replctl") else fault.hold)
            if predicted and predicted[0]["verdict"] != "unknown":
                self.forecast = predicted[0], primary, self._writer_after(predicted[0], host), lost_earlier
            time.sleep(max(0, end - time.monotonic()))

    def _lost_so_far(self, primary):
        """An action's own failover may lose writes, which a later forecast is not about."""
        acknowledged = self.stage.record.acknowledged() + self.stage.pooled.acknowledged()
        with contextlib.suppress(psycopg2.Error):
            present = rows(primary)
            return {write for write in acknowledged if (write.writer, write.number) not in present}
        return set()

    def _steady_forecast(self, host):
        """A node that has just joined is admitted within a heartbeat, which may fall between a forecast and its fault."""
        verdicts = None
        for _ in range(5):
            forecast = self.ask("cluster", "whatif", "--lose", host.name).get("rows") or []
            verdicts, earlier = [row["verdict"] for row in forecast], verdicts
            if verdicts == earlier:
                break
            time.sleep(1)
        return forecast

    def _writer_after(self, row, lost):
        """Who acknowledges writes once the old lease is over."""
        self.counts["whatif " + row["verdict"]] += 1
        since = time.monotonic_ns() + int((self.stage.lease + 1) * oracles.SECOND)
        limit = max(row["downtime_seconds"] or 0, self.stage.lease + 1) + SLACK * PATIENCE
        torn_before = self._torn_restarts()

        def writer_within(seconds):
            with contextlib.suppress(NotInTime):
                return wait_for(lambda: [write.node for write in self.stage.record.acknowledged(since=since) if write.node != lost.name],
                                seconds, "a write")[0]
            return None
        writer = writer_within(limit / PATIENCE)
        if not writer and self.settings["synchronous"] != "0" and self._torn_restarts() > torn_before:
            writer = writer_within(5 + 30 * self.stage.layout.world.round_trip)   # a restart, with three logins
            self.complain("whatif", ["writes resumed late, after a restart at a torn record"] * bool(writer))
        return writer

    def _torn_restarts(self):
        return sum(host.log_text().count("replay is waiting for the rest of a WAL record") for host in self.stage.data)

    # ---- accepting a loss -----------------------------------------------------------------------------

    def _watch_advice(self, host):
        words, now = advice.recommended(host), time.monotonic()
        if self._advised.setdefault(host, (words, now))[0] != words:
            self._advised[host] = words, now
        elif now - self._advised[host][1] >= STANDS:
            self._judge_advice(host, words)

    def _judge_advice(self, adviser, words):
        if not oracles.FORCED.search(words) or (adviser, words, True) in self._judged:
            return
        harms = {harm for harm, end in dict(self.hands.harms).items() if time.monotonic() - end < SHOW_LAG * PATIENCE}
        primaries = [(node, server) for node, server in self.stage.samples[:] if server.writable]
        confirmations = min((server.confirmations for _, server in primaries), default=0)
        may_go_alone = primaries[-1][0] if primaries and self.settings["strict"] == "off" else None
        wrong = list(oracles.loss_advice(adviser.name, words, harms, self.lab.hosts, [host.name for host in self.stage.data], confirmations,
                                         may_go_alone))
        if (adviser, words, bool(wrong)) not in self._judged:
            self._judged.add((adviser, words, bool(wrong)))
            say(f"{adviser.name} advises: {words}")
            self.counts["loss advice judged"] += 1
            self.complain("loss advice", wrong)

    def _holdings(self, command):
        """[(now, Holdings)] before a forced promotion. If a node cannot be read, nothing is excused."""
        if not oracles.FORCED.search(command) or "clone" in command:
            return []
        acknowledged = {(write.writer, write.number) for write in self.stage.record.acknowledged() + self.stage.pooled.acknowledged()}
        try:
            held = {host.name: self.stage.rows_on_disk(host) for host in self.stage.data
                    if host not in self.stage.off and os.path.exists(f"{host.data}/global/pg_control")}
        except (NotInTime, RuntimeError, psycopg2.Error) as error:
            say("no loss is excused:", error)
            return []
        nowhere = acknowledged.difference(*held.values())
        say(f"{len(nowhere - {(write.writer, write.number) for write in self._lost})} acknowledged writes are on none of {list(held)}")
        return [(time.monotonic(), oracles.Holdings(nowhere, held))]

    def _still_reachable(self, since, holdings):
        """A later fault may take a holder away; the other rules judge that loss."""
        hit = {node for (cause, node), end in self.hands.harms.items() if cause in oracles.FAILOVER & set(plan.FAULTS) and end > since}
        return holdings._replace(held={node: held for node, held in holdings.held.items() if node not in hit})

    # ---- healing --------------------------------------------------------------------------------------

    def _servers_flaw(self):
        """Why the cluster is not whole, by PostgreSQL's answers alone."""
        servers, now = self.stage.servers(), time.monotonic_ns()
        primaries = [name for name, server in servers.items() if server.writable]
        if len(primaries) != 1:
            return f"the primaries are {primaries}"
        if idle := [host.name for host in self.stage.data if host.name not in primaries
                    and (host.name not in servers or servers[host.name].upstream != primaries[0])]:
            return f"{idle} do not stream from {primaries[0]}"
        if servers[primaries[0]].confirmations != int(self.settings["synchronous"]):
            return f"commits wait for {servers[primaries[0]].confirmations} standbys"
        try:
            position = self.lab[primaries[0]].value("select pg_current_wal_flush_lsn()")
            wait_for(lambda: all(host.value("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [position])
                                 for host in self.stage.data if host.name not in primaries), 2, "the standbys replay")
            for record, way in ((self.stage.record, "directly"), (self.stage.pooled, "through PgBouncer")):
                wait_for(lambda: record.acknowledged(since=now), 2, f"a write is acknowledged {way}")
        except (NotInTime, psycopg2.Error) as error:
            return str(error)
        return ""

    def _daemons_flaw(self):
        for host in self.lab.hosts.values():
            shown = self.lab.glance(host)
            # Lost commits are judged and acknowledged at the end of the step.
            if problems := [each["text"] for each in shown.get("warnings", []) if not each.get("advisory") and each["check"] != "lost commits"]:
                return f"{host.name} warns: {problems}"
            if len(shown.get("nodes", [])) != len(self.lab.hosts) or shown["paused"] or shown["operation"]:
                return f"{host.name} shows a missing member, a pause or an operation"
        for each in self.stage.poolers.values():
            if each.paused() or set(re.findall(r"\|([\d.]+)\|5432\|", each.ask("show databases"))) - {self.hands.leader().address}:
                return f"PgBouncer on {each.host.name} is paused or leads elsewhere"
        with contextlib.suppress(RuntimeError):
            if "unknown" in consumers.copies(self.hands.leader()).values():
                return "a standby has not heard of the slots yet"
        # The warning about them comes and goes with each file (decision 0011).
        with contextlib.suppress(psycopg2.Error):
            if self.settings["file_edits"] == "on" and self.hands.leader().value(UNARCHIVED_HISTORY):
                return "history files are being archived again"
        return ""

    def _advice(self):
        """The commands that `cluster explain` and `cluster show` print, as (host, words)."""
        host = self.hands.leader()
        for member in self.lab.hosts.values():
            with contextlib.suppress(ValueError, KeyError):   # an empty host explains nothing
                advised = member.replctl("cluster", "explain", form="json", check=False).json["recommendation"] or {}
                if advised.get("command"):
                    yield self.lab[advised["node"]], advised["command"].removeprefix("replctl ")
                elif advised.get("action") == "join":
                    yield member, f"{'witness' if member.role == 'witness' else 'node'} join {host.peer}"
        with contextlib.suppress(ValueError, KeyError):
            for warning in self.lab.show(host)["warnings"]:
                if "pg_drop_replication_slot" in warning["hint"]:
                    for slot, named in re.findall(r'slots? "(\w+)".* not ready on "(\w+)"', warning["text"]):
                        yield self.lab[named], f"select pg_drop_replication_slot('{slot}')"
                for timeline in re.findall(r"any other server that archives timeline (\d+)", warning["hint"]):
                    yield host, f"!clean_archive {timeline}"
                if warning.get("advisory"):
                    continue
                for words, named in advice.QUOTED.findall(warning["hint"]):
                    if REPAIR.match(words) and "--dry-run" not in words:
                        yield self.lab.hosts.get(named or warning.get("node"), host), words

    def _try_advice(self):
        before = len(self._tried)
        self.complain("advice", list(advice.refusals(self.lab, self.hands.leader(), self.hands.replctl, self._tried)))
        self.counts["advice tried"] += len(self._tried) - before

    def _heal(self, flaw_of):
        """Undoes the step's actions and waits. If that is not enough, does what the product prints."""
        begin = advised = time.monotonic()
        told = ""
        while True:
            self.undo = [(command, roles) for command, roles in self.undo if self.hands.run(command, roles, True) not in (0, 25)]
            # A primary keeps its configured upstream for the time when it is a standby again.
            self.cascaded = {host for host in self.cascaded if host is self.hands.leader()
                             or self.hands.replctl(host, "standby follow --upstream primary") != 0}
            flaw = flaw_of() or (f"{self.undo[0][0]} fails" if self.undo else "")
            if not flaw:
                return
            waited = time.monotonic() - begin
            if waited > HEAL * PATIENCE:
                self.complain("healing", [flaw])
                for host in self.stage.data:
                    say(host.name, host.replctl("daemon", "status", check=False).out, host.replctl("cluster", "explain", check=False).out)
                raise NotInTime(f"the cluster does not heal: {flaw}")
            if time.monotonic() - advised > ROUTINE_AFTER:
                if told != (told := flaw[:300]):
                    say("waiting:", told)
                self._try_advice()
                for host, words in [each for each in self._advice() if waited > UNAIDED * PATIENCE or ROUTINE.match(each[1])][:1]:
                    self._follow(host, words)
                advised = time.monotonic()
            time.sleep(min(0.3 + waited / 10, 3))

    def _follow(self, host, words):
        self.counts["advice " + re.sub(r" (\d+|offset|decoder|n\d)\b", "", words)] += 1
        self.commands.append(words)
        if words.startswith("select "):
            with contextlib.suppress(psycopg2.Error):
                host.sql(words)
            return
        if words.startswith("!clean_archive"):
            say(words)
            self.hands.causes.add("!clean_archive")
            dba.clean_archive(self.stage, int(words.split()[1]))
            return
        if "gap_acknowledged" in words:
            self.stage.take_backup("base.stream")
            if self.stage.verdict() == "no":
                self.counts["gaps in the archive"] += 1
                self.stage.take_backup("base")
        line = words + (" --yes" if CONFIRMED.search(words) else "")
        self._judge_advice(host, words)
        for _ in range(3):
            forced, code = self._holdings(words), self.hands.replctl(host, line)
            if code != REFUSED:
                self._forced += forced
            if code not in advice.REFUSED or (host, words) not in self._advice():
                return
        self.complain("advice", [f'"replctl {words}" is advised, but {host.name} refuses it'])

    # ---- oracles --------------------------------------------------------------------------------------

    def _events(self):
        """Those of this step."""
        offset = time.time_ns() - time.monotonic_ns()
        listed = wait_for(lambda: [self.ask("cluster", "event", "--limit", "500")["events"]], 30, "the events are listed")[0]
        # A host that loses power cannot store its last events, but has logged them.
        listed += [{"time": moment + zone, "node_name": name, "event": "synchronous_degraded", "evidence": None}
                   for name in self.hands.touched for moment, zone in DEGRADED.findall(self.lab[name].log_text())]
        events = [oracles.Event(int(datetime.datetime.fromisoformat(each["time"]).timestamp() * 1e9) - offset, each["node_name"],
                                each["event"], each["evidence"] or {}) for each in listed]
        # The summary of the previous step's failover may come a moment after the cluster has healed.
        return [each for each in events if each.at >= self.began
                and not (each.name == "failover_summary" and int(each.evidence["timeline"]) <= self._timeline)]

    def _harm(self, slot, primary):
        """Waits for a consumer to catch up; says what is wrong with it."""
        position, table = primary.value("select pg_current_wal_flush_lsn()"), consumers.items(primary)
        reader, begin = self.stage.readers[slot], time.monotonic()
        streamed = "select 1 from pg_stat_replication where application_name = 'pg_receivewal' and write_lsn >= %s::pg_lsn"
        # A scheduled switchover may move the primary meanwhile.
        while not (self.lab.primary().sql(streamed, [position]) if slot == STREAM else max(table) in self.stage.received(slot) | reader.known):
            if slot in self.ask("cluster", "slots").get("at_risk", {}):
                self._follow(primary, f"cluster slots --acknowledge {slot}")
            declared = not list(oracles.consumer(slot, "stalls", self._events()))
            if time.monotonic() - begin > (8 if declared else 40 * PATIENCE):
                return "stalls"
            time.sleep(0.7)
        return "" if slot == STREAM else oracles.damage(table, reader.known, self.stage.received(slot))

    def _check_consumers(self):
        for slot in self.stage.slots:
            harm = wait_for(lambda: [self._harm(slot, self.lab.primary())], 60, f"the consumer of {slot} can be judged")[0]
            if harm:
                say(f"the consumer of {slot} {harm}, and is resynchronized")
                # The failover that the warning is about may have come at the end of the previous step.
                if f"cluster slots --acknowledge {slot}" not in self.commands:
                    self.complain("consumer", oracles.consumer(slot, harm, self._events()))
                self.counts["consumers resynchronized"] += 1
                self.hands.causes.add("resynchronization")
                wait_for(lambda: not self.stage.subscribe(slot), 60, f"{slot} is created again")
                self.stage.wait_for_copies()

    def _judge(self, step):
        stage, events = self.stage, self._events()
        samples = [(node, server) for node, server in stage.samples[:] if not oracles.by_rogue(node, server.at, stage.rogues)]
        direct = [write for write in stage.record.acknowledged() if not oracles.by_rogue(write.node, write.start, stage.rogues)]
        writes = [write for write in direct if write.end >= self.began - oracles.SECOND]
        acknowledged = direct + stage.pooled.acknowledged()
        present = rows(self.lab.primary())
        for host in [] if stage.layout.benign else stage.data:
            self.complain("foreign rows", oracles.foreign_rows(host.name, rows(host)))
        lost = [write for write in acknowledged if (write.writer, write.number) not in present and write not in self._lost]
        self._lost.update(lost)
        self.counts.update({"writes lost": len(lost), "failovers": sum(each.name == "failover_summary" for each in events)})
        self.counts["writes"] = len(acknowledged)
        commands, kinds = " ".join(self.commands), {each.kind for each in step.faults}
        wanted = 0 if "settings synchronous" in commands else int(self.settings["synchronous"])
        forced = [self._still_reachable(*each) for each in self._forced]
        unsalvaged = kinds and (self.settings["file_edits"] == "off" or any(each.name == "salvage_failed" for each in events))
        excuse = not wanted and (kinds - set(plan.HARMLESS) or unsalvaged or "!off" in commands)
        if lost or excuse:   # In asynchronous mode, that includes commits whose answer no client has seen.
            self.hands.causes.add("lost writes")
        self.complain("one writer", oracles.one_writer(writes, PATIENCE))
        strict = self.settings["strict"] == "on"
        # A single data node is not degraded, and reports nothing.
        single = not strict and ("force-quorum" in commands or len(stage.data) == 2 and bool(REMOVES_STANDBY.search(commands)))
        self.complain("commit rule", oracles.commit_rule(samples, 0 if "dissolve" in commands or single else wanted, strict, events))
        self.complain("loss", oracles.loss(lost, excuse, [each for each in samples if each[0] not in self.hands.touched], forced))
        incidents = [each for each in self.ask("cluster", "lost")["incidents"] if each["id"] not in self._incidents]
        self._incidents |= {each["id"] for each in incidents}
        # A host that was declared lost keeps its writes in its old data directory, and a wiped one has none.
        gone = "force-quorum" in commands or "primary: !wipe" in commands
        self.complain("cluster lost", oracles.lost_report([] if gone else lost, present, incidents,
                                                          bool(kinds & {"backend", "postmaster"})))
        self.ask("cluster", "lost", "--acknowledge")
        failed_over = None if kinds or re.search("!off|!stop|!fill_disk|!break_start|--failover", commands) else False
        if self.forecast:
            row, primary, writer, lost_earlier = self.forecast
            lost_by_fault = set(oracles.not_accepted(lost, forced)) - lost_earlier if len(step.faults) == 1 else set()
            self.complain("whatif", oracles.whatif(row, primary, writer, lost_by_fault))
            failed_over = len(step.faults) == 1 and writer not in (None, primary) or None
        self.complain("summary", oracles.summaries(events, writes, lost, failed_over))
        self._check_slots()

    def _check_slots(self):
        monitor, held, end = self.stage.monitor, set(), time.monotonic() + VACUUM_AFTER * PATIENCE
        # While roles keep changing, the slots hand an old xmin to each other. It has to go once the cluster is left alone.
        while any("VACUUM" in what for _, what in monitor.violations) and time.monotonic() < end:
            held |= {each for each in monitor.violations if "VACUUM" not in each[1]}
            monitor.violations = set()
            time.sleep(3)
        held, monitor.violations = held | monitor.violations, set()
        # How long a standby may take to follow is judged as healing.
        self.complain("replay and VACUUM", [f"{node}: {what}" for node, what in held if "follow" not in what])

    def _check_logs(self, events):
        for path in sorted(glob.glob(f"{self.lab.dir}/[nw]*/**/*.log", recursive=True)):
            with open(path, "rb") as file:
                file.seek(self._read[path])
                text = file.read().rpartition(b"\n")[0]
            self._read[path] += len(text)
            self.complain("log", oracles.log(os.path.relpath(path, self.lab.dir), text.decode(errors="replace").splitlines(),
                                             self._causes(), events))

    def _leftovers(self):
        for host in self.stage.data:
            wanted = {*self.stage.slots, *(f"repld_{other.node_id}" for other in self.stage.data if other is not host)}
            files = [os.path.relpath(path, host.dir) for depth in ("*", "*/*") for path in glob.glob(f"{host.dir}/{depth}")]
            with open(os.path.join(host.data, "postgresql.auto.conf"), encoding="utf-8") as file:
                yield from oracles.leftovers(host.name, consumers.slot_names(host), wanted, files, file.read().splitlines())

    def _load_copies(self):
        """Before PostgreSQL 16 a standby gets a new logical slot only when it starts (docs/logical-slots.md)."""
        for name in {node for (_, node), state in consumers.copies(self.lab.primary()).items() if state == "restart_required"}:
            self._follow(self.lab[name], "node service --action restart")

    def _restore(self, name, backup, wal, patience):
        primary = self.lab.primary()
        expected = rows(primary)
        last = {each: max(number for writer, number in expected if writer == each) for each in dict(expected)}
        segment = primary.value("select pg_walfile_name(pg_current_wal_insert_lsn()), pg_switch_wal()")
        try:
            wait_for(lambda: wal.has(self.stage.app, segment), patience, f"{name} has {segment}")
            with self.stage.restore(backup, wal.fetch) as copy:
                restored = {row for row in rows(copy) if row[1] <= last.get(row[0], 0)}
            self.complain("restore", oracles.restore(name, restored, expected))
        except (NotInTime, RuntimeError) as error:
            self.complain("restore", [f"{name}: {error}"])

    def _check_archive(self, patience):
        """The verdict becomes "yes", after a new base backup if repld asks for one, and the backup then restores."""
        self._heal(lambda: "" if self.stage.verdict() == "yes" else f"the archive's verdict is {self.stage.verdicts[-1:]}")
        self.stage.verdicts = []
        self.counts["restores"] += 1
        self._restore("the archive", "base", self.stage.tool, patience)

    def finish(self, patience=90):
        """What takes too long for every step: leftovers and both restores."""
        say("---- the end")
        # The warning about a skipped timeline comes a few seconds after pg_receivewal is back.
        with contextlib.suppress(NotInTime):
            wait_for(self._daemons_flaw, SHOW_LAG, "a late warning")
        self._heal(self._daemons_flaw)
        # The standbys need their overrides until the primary has been restarted with a lowered limit.
        if self.lab.primary().value("select pending_restart from pg_settings where name = 'max_connections'"):
            self._follow(self.lab.primary(), "cluster restart --pending")
            self._heal(self._daemons_flaw)
        with contextlib.suppress(NotInTime):
            wait_for(lambda: not list(self._leftovers()) or self._load_copies(), patience, "nothing is left over")
        self.complain("leftovers", self._leftovers())
        self._check_archive(patience)
        self._restore("streamed WAL", "base.stream", archives.Directory(self.stage.readers[STREAM].output + ".wal"), patience)
        self._check_slots()
        self._check_logs(self._events())

    def keep_logs(self, directory):
        for path in glob.glob(f"{self.lab.dir}/**/*.log", recursive=True):
            os.makedirs(directory, exist_ok=True)
            shutil.copy(path, os.path.join(directory, os.path.relpath(path, self.lab.dir).replace("/", ".")))
