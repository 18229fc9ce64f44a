"""The oracles: pure functions from observations to complaints. Times are ns of CLOCK_MONOTONIC, as in lab.judge."""
import re
from typing import NamedTuple

from faults.verdict import overlaps

SECOND = 10 ** 9
FOREIGN = "foreign"   # the writer of the rows of a drill or a test restore
SERVER_GONE = re.compile(r"server closed the connection|on socket .* failed: (No such file or directory|Connection refused)")

# A cause is a kind of fault, a command or one of its options (see causes_of), or a hardship of the world.
CUT_OFF = {"cable", "drop", "one way"}
HOST_DOWN = CUT_OFF | {"power", "blackout", "reboot", "pair", "daemon", "frozen daemon", "!off", "!restart"}
SERVER_DOWN = {"postmaster", "backend", "frozen server", "replication", "!stop", "!fill_disk", "!promote", "!break_start", "!unmount_data",
               "!damage_wal"}
REMOVAL = {"!wipe", "node leave", "standby unregister", "witness unregister", "cluster force-quorum", "cluster dissolve"}
SERVICE = {"node service", "node drain", "cluster restart"}
REPAIR = {"standby clone", "node rejoin", "node join"}
FAILOVER = HOST_DOWN | SERVER_DOWN | {"--failover"}
NEW_PRIMARY = FAILOVER | SERVICE | {"standby switchover"}
STOP = NEW_PRIMARY | REMOVAL | REPAIR
REDIRECT = {"standby follow", "cluster password", "cluster create"}
SLOW = {"data_fsync", "round_trip", "packet_loss"}
# Commands by which the operator accepts a loss, or overrides a rule that prevents one.
FORCED = re.compile(r"data-loss|force-quorum|resume --force|promote --force")


class Server(NamedTuple):
    """What PostgreSQL says about itself at one moment."""
    at: int
    writable: bool
    confirmations: int = 0   # that synchronous_standby_names asks for
    upstream: str = ""       # that it streams from
    newest: frozenset = frozenset()   # the last row of each writer, as (writer, number)


class Event(NamedTuple):
    at: int
    node: str
    name: str
    evidence: dict


class Holdings(NamedTuple):
    """Acknowledged writes, as (writer, number), just before a forced command."""
    nowhere: set   # on no reachable node
    held: dict     # those of each reachable node


def causes_of(command):
    """Such as {"standby clone", "--discard"}."""
    words = command.split()
    return {" ".join(words[:2]), *(word for word in words if re.match("--|max_connections", word))}


def one_writer(writes, slack):
    for late, early in overlaps(writes, slack)[:1]:
        yield f"{late} was acknowledged after {early}"


def by_rogue(node, at, rogues):
    """A server that is promoted by hand accepts writes until it is fenced. `rogues` are (node, from, until)."""
    return any(node == rogue and begin <= at <= end for rogue, begin, end in rogues)


def foreign_rows(node, rows):
    if count := sum(writer == FOREIGN for writer, _ in rows):
        yield f"{node} has {count} rows of a drill or a test restore"


def doctor(findings, node, pattern):
    if not any(each["verdict"] != "ok" and node in (each["node"], *re.findall(r"\w+", each["finding"])) and re.search(pattern, each["finding"])
               for each in findings):
        yield f'doctor does not report "{pattern}" on {node}'


def commit_rule(samples, wanted, strict, events):
    """`samples` are (node, Server). A primary may ask for fewer confirmations only without `strict`, and after it has said so."""
    for node, server in samples:
        if server.writable and server.confirmations < wanted:
            said = [each for each in events if each.node == node and each.at <= server.at + SECOND]
            degraded = max((each.at for each in said if each.name == "synchronous_degraded"), default=0)
            restored = any(each.name == "synchronous" and degraded < each.at < server.at - 2 * SECOND for each in said)
            if strict or not degraded or restored:
                why = "despite strict" if strict else "after it had reported their return" if degraded else "without an event"
                yield f"commits on {node} waited for {server.confirmations} standbys instead of {wanted} at {server.at}, {why}"
                return


def loss_advice(adviser, words, harms, members, data, confirmations, may_go_alone=None):
    """`harms` are the (cause, node) that are in effect or have just ended. Each commit is on the primary and `confirmations` standbys.
    `may_go_alone` is the last primary, unless `strict` is on: after an operator's pause, only its own WAL is known to be complete."""
    if not FORCED.search(words) or any((cause, adviser) in harms for cause in CUT_OFF):
        return

    def hit_by(causes):
        return {node for cause, node in harms if cause in causes}
    away = hit_by(HOST_DOWN | REMOVAL)
    unreadable = (away | hit_by(SERVER_DOWN | SERVICE | REPAIR)) & set(data)
    if "force-quorum" in words:
        justified = 2 * len(away | hit_by({"node voter"})) >= len(members)
    elif "resume --force" in words:
        justified = away and hit_by({"cluster pause"})
    elif "clone" in words:
        justified = hit_by({"cluster force-quorum"})
    else:
        justified = (len(unreadable) > (confirmations if "data-loss" in words else 0)
                     or hit_by({"cluster pause"}) and may_go_alone in unreadable)
    if not justified:
        yield f'{adviser} advises "replctl {words}" with {confirmations} synchronous standbys, after only {sorted(harms)}'


def not_accepted(lost, forced):
    """`forced` are the Holdings before each forced command."""
    return [write for write in lost if not any((write.writer, write.number) in each.nowhere for each in forced)]


def loss(lost, excuse, survivors, forced=()):
    """`excuse` says why writes may be lost at all. `survivors` are samples of standbys that nothing has happened to."""
    lost = not_accepted(lost, forced)
    if lost and not excuse:
        yield f"{len(lost)} acknowledged writes are lost, from {lost[0]}"
    keys = {(write.writer, write.number) for write in lost}
    for node in sorted({node for each in forced for node, held in each.held.items() if held & keys}):
        yield f"{node} was reachable and had writes that a forced command has lost"
    for node in sorted({node for node, server in survivors if not server.writable and server.newest & keys}):
        yield f"{node} had replayed writes that are lost now"


def lost_report(lost, present, incidents, killed=False):
    """`cluster lost` lists every lost write unless it says that it is incomplete, and no row that is still there. `killed`: a fault
    may have hit the server that reads the rows."""
    listed = {(row["new"]["writer"], int(row["new"]["number"])) for incident in incidents for row in incident["rows"]
              if row["table"] == "lab_written" and row["operation"] == "insert"}
    missing = {(write.writer, write.number) for write in lost} - listed
    if missing and all(incident["status"] == "complete" for incident in incidents):
        yield f"{len(missing)} lost writes are not listed, such as {min(missing)}"
    yield from (f"a report has failed: {each['failure']}" for each in incidents
                if each["status"] == "failed" and not (killed and SERVER_GONE.search(each["failure"])))
    if listed & present:
        yield f"{min(listed & present)} is listed as lost, but is in the table"


def damage(rows, known, received):
    """What is wrong with a logical consumer that has caught up. It started with the rows `known`."""
    missed, extra = rows - known - received, {each for each in received - rows if each <= max(rows)}
    if missed:
        return f"has missed {len(missed)} rows from {min(missed)}"
    return f"has {len(extra)} rows that the cluster lacks, from {min(extra)}" if extra else ""


def consumer(slot, harm, events):
    """A failover may harm a consumer, but not silently."""
    outcomes = [each.evidence[slot] for each in events if each.name == "slot_failover" and slot in each.evidence]
    if harm and set(outcomes) <= {"intact"}:
        yield f"the consumer of {slot} {harm}; reported: {outcomes}"


def whatif(row, primary, writer, lost):
    """`writer` acknowledged writes once the predicted time had passed; None: nobody did."""
    expected = {"not_needed": [primary], "automatic": [row["successor"], *row["alternatives"]]}.get(row["verdict"], [None])
    if writer not in expected:
        yield f"the loss of {row['lost']} was to be {row['verdict']}, with {expected} writing; in fact {writer} did"
    if lost and row["data_loss"] == "none":
        yield f"no loss was predicted, but {len(lost)} writes are lost"


def summaries(events, writes, lost, expected):
    """`expected`: True if there was a failover for certain, False if nothing gave cause for one, else None."""
    found = [each.evidence for each in events if each.name == "failover_summary"]
    if expected is not None and expected != bool(found):
        yield f"a failover without a cause: {found}" if found else "a failover has no summary"
    for summary in found:
        timeline = int(summary["timeline"])
        before, after = ([write for write in writes if write.timeline == each] for each in (timeline - 1, timeline))
        if before and before[-1].node != summary["failed"] or after and after[0].node != summary["promoted"]:
            yield f"{summary} does not match the writes {before[-1:]} and {after[:1]}"
        if (summary["loss"] == "none" or summary.get("synchronous") == "true") and any(write.timeline == timeline - 1 for write in lost):
            yield f"{summary}, but writes of that primary are lost"


def show(shown, servers):
    """Where a `cluster show` without problems differs from `servers`, which lacks those that do not answer."""
    if any(not each.get("advisory") for each in shown["warnings"]):
        return
    primaries = [node for node, server in servers.items() if server.writable]
    if primaries != [shown["leader"]]:
        yield f"{shown['source']} shows the primary {shown['leader']}, but {primaries} are writable"
    for node in shown["nodes"]:
        if node["role"] == "standby" and not node.get("drained"):
            upstream = servers[node["name"]].upstream if node["name"] in servers else ""
            if upstream != node["upstream"]:
                yield f"{shown['source']} shows that {node['name']} streams from {node['upstream']}, not {upstream or 'nobody'}"


def archive(verdicts, disturbed):
    if not disturbed:
        yield from {f"without a fault, {each['text']}" for each in verdicts if each["answer"] == "no"}


def restore(backup, restored, rows):
    if restored != rows:
        yield f"the restore from {backup} lacks {len(rows - restored)} of {len(rows)} rows, and has {len(restored - rows)} others"


def leftovers(node, slots, wanted, files, settings):
    """`files` are the paths below the host's directory, `settings` the lines of postgresql.auto.conf."""
    found = [f"slot {name}" for name in sorted(slots - wanted - {"repld_rewind"})]
    found += [f"no slot {name}" for name in sorted(wanted - slots)]
    found += [name for name in files if re.search(r"repld-(?!old|start|divergent)|repld\.(restore_command|wal_keep_size)$|"
                                                  r"backup_label$|recovery\.signal$|(restart|repair)\.json$", name)]
    found += [line for line in settings if re.search(r"^restore_command.*('false'|repld wraps)|^max_\w+ = '\+", line)]
    if found:
        yield f"{node} has {', '.join(found)}"


ERROR = re.compile(r"\] (error:|critical:|ERROR|FATAL) | \w{5} (ERROR|FATAL|PANIC):  |"
                   r"terminated by signal (6|7|11)\b|terminate called|[Aa]ssertion")
# (pattern, the causes that allow it, why it is no fault of repld). With two sets of causes, a step needs one of each.
# PostgreSQL's lines have the SQLSTATE before the severity.
EXPECTED: list[tuple] = [
    (r" 57P0[123] |canceling authentication|ERROR (S: login|varcache_apply) failed", STOP, "a server that stops or starts ends and refuses sessions"),
    (r"walreceiver \(\) 57P01 ", REDIRECT, "a change of primary_conninfo restarts it"),
    (r" 08[0P]0[0-9] |walreceiver .* FATAL:  could not (send|receive|connect|start WAL)|base backup could not send data",
     STOP | REDIRECT | SLOW, "the other end of a connection has gone"),
    (r"client backend \((?!repld|n\d).*\) (08006|25006) ", {"clients"}, "the tester's clients have deadlines, and try standbys too"),
    (r" 25006 ", NEW_PRIMARY, "a session has reached a former primary"),
    (r"\(repld\) 25P03 ", {"frozen daemon"}, "its transaction ends by its own timeout, so that it holds nothing up"),
    (r"\((repld|n\d)\) 57014 .* user request", STOP | SLOW | {"standby replay", "resynchronization"},
     "repld cancels a query that takes too long, or whose caller has gone"),
    (r' 28P01 .* user "repld"', {"cluster password", "cluster create"},
     "PostgreSQL has one password for a role, and the nodes pick up a new one a moment later"),
    (r"walreceiver .* of the primary is behind recovery timeline", NEW_PRIMARY, "a standby that has not been redirected reaches a former primary"),
    (r"(archive command|archive: child process) was terminated by signal 3", STOP,
     "an immediate shutdown or a crash of a backend ends archive_command and restore_command"),
    (r"slotsync worker", STOP | REDIRECT | {"resynchronization"},
     "PostgreSQL restarts it until the upstream is a primary that has the slot; the consumers are judged"),
    (r"walsender .* requested starting point", NEW_PRIMARY, "a standby asks for the rest of a torn record, until repld restarts it"),
    (r"\(after a torn record\)$", FAILOVER, "recovery that has read part of one can PANIC on the next timeline (docs/design/postgresql.md)"),
    (r"startup .* (insufficient parameter|is a lower setting)", {"max_connections", "--command"},
     "repld learns from a failed start that it must raise a limit"),
    (r"ERROR (database \w+ is not paused|no such database: postgres)", NEW_PRIMARY, "repld resumes a pooler again when it cannot be sure"),
    (r"walsender \((pg_rec\w+|\[unknown\])\) (42704|42710|55000|55006|58P01) ", NEW_PRIMARY | SLOW | {"resynchronization", "cluster dissolve"},
     "a slot is held, lost or in use; the consumers are judged"),
    (r"walsender \(pg_receivewal\) .* is not in this server's history", FAILOVER, "it has WAL of a lost timeline; the consumers are judged"),
    (r"walsender \(pg_recvlogical\) XX000 .* catalog is missing", NEW_PRIMARY, "a copy that was not ready is promoted; the consumers are judged"),
    (r'\(repld\) (40001 |XX000 .* cannot copy replication slot "repld_seed_)', STOP | REDIRECT | {"resynchronization"},
     "recovery invalidates a slot while repld advances or copies it; repld makes a new one"),
    (r"the standby was promoted during online backup", NEW_PRIMARY, "the source of a clone is promoted, and the clone fails"),
    (r"walsender \((n\d|_repld_catch_up|repld)\) 58P01 ", NEW_PRIMARY | {"--command"},
     "a standby that has missed two promotions in one segment, or starts from a backup, reads the archive instead"),
    (r"\((repld|lab|n\d)\) (42704|42710|55000|55006|0A000) .* replication slot|could not find logical decoding starting point",
     STOP | REDIRECT | {"resynchronization"}, "a slot is not there yet, is in use or has changed meanwhile; the caller retries"),
    (r'FATAL: .* database "repld"|42P01 .* "repld.events"', {"cluster dissolve", "cluster create"}, "they drop that database and fill it again"),
    (r"error: could not log in .* (could not connect|57P03|not yet accepting|not respond in time|server closed|postmaster exit)",
     STOP, "a server is cut off, hangs or stops"),
    (r"error: (cannot rejoin:|could not start PostgreSQL: could not connect).* "
     r"(server closed the connection|SSL connection has been closed|EOF detected|unexpected eof|Connection refused|"
     r"shutting down|timeout expired|terminating connection|must not be in recovery mode)|"
     r"cannot rejoin: could not ask the primary where|"
     r"a rewind of its data directory was interrupted|the clone of this node is outdated|the rewound server needs WAL from the primary",
     NEW_PRIMARY, "a rejoin is interrupted or loses its source; its repetition is judged as healing"),
    (r"error: cannot rejoin: could not copy the data directory|the repair of its data directory has not finished",
     {"--discard"}, FAILOVER | {"replctl"}, "a fault ends a clone that has discarded the old data"),
    (r"error: could not start PostgreSQL.* The postmaster exited", FAILOVER, "a fault kills it; an error of its own is judged in its log"),
    (r"error: could not start PostgreSQL: .* file_edits is off", STOP, "repld only diagnoses then; the advised repair is judged as healing"),
    (r"error: repld cannot log in .*The login is still waiting", {"frozen server"}, "it accepts the connection and does not answer"),
    (r"error: repld cannot log in to .* No such file or directory", {"!drill"}, "the server listens on another port"),
    (r"client backend \(n\d\) 55000 ERROR:  recovery is in progress", NEW_PRIMARY, "a standby compares its WAL with a node that is not promoted yet"),
    (r"\(repld\) 55000 .* standby promotion is ongoing", {"!promote"}, "repld cannot pause its replay any more"),
    (r"error: the failover to timeline .*loss=known", {"lost writes"}, "the report is true; whether they may be lost is judged by the clients' record"),
    (r"error: replication slots after the promotion", NEW_PRIMARY, "the consumers are judged against this report"),
    (r"error: the switchover .* was (dropped because|refused: .* "
     r"(is not streaming|is unreachable|is not connected|cannot connect|archive_command is failing))",
     {"--at"}, FAILOVER | {"archive", "archive outage"}, "a fault came before a scheduled switchover"),
    (r"error: a quorum was forced without this node", {"cluster force-quorum"}, "the operator has declared that host lost"),
    (r"No space left| 53100 |\(on a full disk\)$|could not write init file|cannot write the state directory|"
     r"cannot rejoin: (not enough disk space|could not save the WAL .* free, less than)", {"!fill_disk"}, "the disk is full"),
    (r' 58P02 ERROR:  could not create file "pg_replslot/\w+/state.tmp"', {"!fill_disk", "!fill_disk earlier"},
     "older minor releases leave that file behind until they are restarted"),
    (r"error: the archived copy of .* differs from this server's", {"!clean_archive"}, "a test restore has put it there"),
    (r"has invalid permissions|error: could not start PostgreSQL.* Permissions should be", {"!break_start"}, "the data directory is open to everybody"),
    (r"error: could not start PostgreSQL.* (does not exist|could not stat directory)", {"!unmount_data"}, "the data directory is missing"),
    (r"error: not promoting this node: replay ends", {"!damage_wal"}, "its WAL is damaged"),
    (r"archive command failed with exit code 127", {"!remove_program"}, "the program is missing"),
]


def _with_context(text, events):
    """The lines of a log. Those that only other lines of their process explain get a remark at the end."""
    def pids(pattern):
        return set(re.findall(r"\[(\d+)\] " + pattern, text))
    ahead = "|".join(slot for each in events if each.name == "slot_failover"
                     for slot, outcome in each.evidence.items() if outcome.startswith("consumer ahead"))
    remarks = [
        (pids("startup .* (?:invalid contrecord length|there is no contrecord flag)"), "startup .* 58P01 PANIC", "after a torn record"),
        (pids(".* 53100 PANIC"), ".* 53100 PANIC", "on a full disk"),
        (pids(f'walsender .* STATEMENT:  START_REPLICATION SLOT "(?:{ahead})" LOGICAL'), "walsender .* ERROR", "reported as ahead"),
    ]
    for processes, error, remark in remarks:
        for pid in processes:
            text = re.sub(rf"(\[{pid}\] {error}|\(PID {pid}\) was terminated).*", rf"\g<0> ({remark})", text)
    # An error that quotes the server's log has its cause in the last quoted line.
    return re.sub(r"(The server log ends with:)(?:\n(\t.*))+", r"\1\2", text).split("\n")


def log(name, lines, causes, events=()):
    expected = [pattern for pattern, *allowed_by, _ in EXPECTED if all(each & causes for each in allowed_by)]
    unexpected = [line for line in _with_context("\n".join(lines), events)
                  if ERROR.search(line) and not any(re.search(each, line) for each in expected)]
    kinds = {re.sub(r"[0-9A-F/]*\d[0-9A-F/]*", "", line): line for line in reversed(unexpected)}
    for line in reversed(kinds.values()):
        yield f"{name}: {line}"
