"""Whatever a failover touches besides the daemons and WAL fails, hangs or answers slowly. Writes resume in bounded time, or a
safety rule needs that thing and `cluster explain` names it. The archive has its own table in test_archive_gate.py."""
import contextlib
import json
import math
import os
import pathlib
import signal
import subprocess
import threading
import time
from typing import NamedTuple

import pytest
from conftest import SETTINGS, Shelf, needs_product
from hosts import others
from lab import consumers, pairwise, processes, settings, surroundings
from lab.host import Host
from lab.lab import PATIENCE, Lab, NotInTime, wait_for
from lab.network import Skipped
from lab.pki import Site
from lab.pooler import Pooler
from lab.sql import Connection, TimedOut, ask
from lab.surroundings import DELAY, bad_commands, bad_process, command, served
from slotted import USABLE

# Seconds without a write: a shutdown that stalls for 10 s, degrade_delay, and an election.
BOUND = 30
STALLED_PROMOTION = 60   # R42
SERVER = {**consumers.SERVER, "max_standby_streaming_delay": -1, "max_prepared_transactions": 1, "autovacuum": "off"}


def configure(host, pooler):
    lab, pg_ctl = host.lab, f"{host.lab.bin_dir}/pg_ctl -s -D {host.data}"
    host.run("mkdir", "space", "bin")
    host.run("cp", "-rs", f"{lab.bin_dir}/.", "bin")
    service = {"start": f"start -l {host.dir}/log/start.log", "stop": "stop", "promote": "promote"}
    postgres = (f"  bin_directory: {host.dir}/bin\n  fence_command: {command(lab, 'fence', 'false %n')}\n  service:\n"
                + "".join(f"    {key}: {command(lab, 'service', f'{pg_ctl} {words}')}\n" for key, words in service.items()))
    hooks = "".join(f"  {key}: {command(lab, key)}\n" for key in ("before_promotion", "promotion", "demotion", "event"))
    poolers = pooler.section().replace(pooler.route, f"{command(lab, 'route')} && {pooler.route}")
    text = settings.repld_text(host).replace(f"  bin_directory: {lab.bin_dir}\n", postgres)
    settings.write_file(host.config, f"{text}hooks:\n{hooks}poolers:\n{poolers}")


class Cluster(NamedTuple):
    """Three data nodes with everything configured. The witness's host also runs PgBouncer and the consumer."""
    lab: Lab
    site: Site
    names: surroundings.NameServer
    pooler: Pooler
    journals: list


def build(lab, ending):
    site = Site(os.path.join(lab.dir, "site"))
    first, *_ = [lab.add(f"n{number}", number, named=True, site=site, postgres=SERVER) for number in (1, 2, 3)]
    witness = lab.add("w", 9, role="witness", named=True, site=site)
    names = ending.enter_context(contextlib.closing(surroundings.NameServer(lab)))
    journals = [ending.enter_context(contextlib.closing(surroundings.Journal(host))) for host in lab.hosts.values()]
    pooler = ending.enter_context(Pooler(witness, first))
    lab.each(Host.initdb, lab.data_hosts())
    for host in lab.data_hosts():
        configure(host, pooler)
    first.start_server()
    first.sql(f"create tablespace space location '{first.dir}/space'")
    first.sql("create table report ()")
    for host in lab.hosts.values():
        lab.start_daemon(host)
    lab.create("n1", **SETTINGS)
    for host in others(lab, first):
        host.replctl("node", "join", first.peer, "--token", first.replctl("cluster", "token").out.strip(), "--replace",
                     "--tablespace-mapping", f"{first.dir}/space={host.dir}/space", limit=120)
    lab.join(witness, first)
    lab.wait_healthy()
    return Cluster(lab, site, names, pooler, journals)


@pytest.fixture(scope="module")
def shelf():
    def renew(lab):
        ending.close()
        lab.cluster = build(lab, ending)
    needs_product()
    kept = Shelf(renew)
    with contextlib.ExitStack() as ending:
        yield kept
    kept.drop()


@pytest.fixture
def lab(shelf, request):
    if getattr(request.session, "broken", False):
        request.session.broken = False
        shelf.drop()
    try:
        return shelf.take()
    except Skipped:
        shelf.drop()
        raise


# ---- things ---------------------------------------------------------------------------------------------
# Each misbehaves for the length of its block. What it adds to `later` runs when the cluster is whole again.

class Scene(NamedTuple):
    cluster: Cluster
    behaviour: str
    primary: Host
    standbys: list   # The first is the successor: it wins a tie (R37), and is the target of the switchover.
    later: list
    refusals: list   # When a switchover was refused or rolled back. The old primary may then go on.


def together(blocks):
    with contextlib.ExitStack() as stack:
        entered = [stack.enter_context(block) for block in blocks]
        return stack.pop_all(), entered


@contextlib.contextmanager
def dns(scene):
    scene.cluster.names.behaviour = scene.behaviour
    try:
        yield
    finally:
        scene.cluster.names.behaviour = ""


def commands(*names):
    return lambda scene: bad_commands(scene.cluster.lab, scene.behaviour, *names)


def writes_through_pooler(scene):
    wait_for(lambda: ask(scene.cluster.pooler.dsn, "insert into report default values") is None, BOUND, "PgBouncer leads to the primary")


@contextlib.contextmanager
def pgbouncer(scene):
    pooler = scene.cluster.pooler
    writes_through_pooler(scene)   # Only databases in use are paused.
    scene.later.append(lambda: writes_through_pooler(scene))
    with bad_process(pooler.signal, scene.behaviour):
        yield
    if scene.behaviour == "fail":
        pooler.__exit__()
        pooler.__enter__()


def route_command(scene):
    writes_through_pooler(scene)
    scene.later.append(lambda: writes_through_pooler(scene))
    return commands("route")(scene)


def journal(scene):
    return together(each.bad(scene.behaviour) for each in scene.cluster.journals)[0]


@contextlib.contextmanager
def programs(scene):
    mounts, senders = together(served(f"{host.dir}/bin") for host in scene.cluster.lab.data_hosts())
    with mounts, together(bad_process(send, scene.behaviour) for send in senders)[0]:
        yield


@contextlib.contextmanager
def state(scene, host):
    def reopen():
        """The daemon keeps the directory open for its register."""
        host.stop_daemon()
        scene.cluster.lab.start_daemon(host)
        scene.cluster.lab.wait_healthy()
    with served(f"{host.dir}/state") as send:
        if scene.behaviour == "hang" and host is not scene.primary:
            reopen()
            scene.later.append(reopen)
        with bad_process(send, scene.behaviour):
            yield


@contextlib.contextmanager
def server_log(scene, host):
    """With the pipe to the logger full, as on any server that has logged for a while."""
    def reopen():
        host.sql("select pg_rotate_logfile()")
    scene.later.append(reopen)
    blocks = pytest.raises if scene.behaviour == "hang" else contextlib.suppress
    with served(f"{host.dir}/log") as send:
        logger = next(pid for pid in host.backends() if b"logger" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes())
        host.run("mv", host.server_log, f"{host.server_log}.old")
        reopen()
        wait_for(lambda: any(os.readlink(each) == host.server_log for each in pathlib.Path(f"/proc/{logger}/fd").iterdir()), 10,
                 "the logger has opened a new file")
        with bad_process(send, scene.behaviour):
            with blocks(TimedOut):
                host.sql("do $$ begin for n in 1..100 loop raise log '%', repeat('x', 2000); end loop; end $$", deadline=0.5)
            yield


@contextlib.contextmanager
def tablespace(scene, host):
    """It has dirty pages, and a standby has WAL for it."""
    lab = scene.cluster.lab
    scene.later.append(lambda: lab.primary().sql("drop table far; drop table if exists farther", deadline=30))
    with served(f"{host.dir}/space") as send:
        scene.primary.sql("create table far tablespace space as select 1")
        wait_for(lambda: host.sql("table far"), 30, "the table is replicated")
        with bad_process(send, scene.behaviour):
            if host is not scene.primary:
                scene.primary.sql("create table farther tablespace space as select 1", deadline=30)
            yield


@contextlib.contextmanager
def dead_server_tablespace(scene, host):
    """The server is killed, and its processes cannot close their files there."""
    with tablespace(scene, host):
        pids = [host.postmaster(), *host.backends()]
        for pid in pids:
            processes.send(pid, signal.SIGKILL)
        wait_for(lambda: host.postmaster() != pids[0], 10, "the postmaster has exited")
        assert any(map(processes.alive, pids[1:]))
        yield


@contextlib.contextmanager
def hung_server(_, host):
    pids = host.freeze_server()
    try:
        yield
    finally:
        for pid in pids:
            processes.send(pid, signal.SIGCONT)


@contextlib.contextmanager
def certificates(scene):
    """Those of all members have expired, or reading them blocks."""
    def replace(hang=False, **wish):
        for host in scene.cluster.lab.hosts.values():
            path = f"{host.dir}/node.crt"
            if hang:
                host.run("sh", "-c", f"mkfifo {path}.pipe && ln -f {path}.pipe {path}")
            else:
                scene.cluster.site.equip(host, **wish)
            if os.path.exists(f"{path}.pipe") and not hang:   # The end of the file, for those who wait.
                os.close(os.open(f"{path}.pipe", os.O_RDWR))
                os.unlink(f"{path}.pipe")
            if host.daemon_runs():
                host.daemon.send_signal(signal.SIGHUP)
    replace(scene.behaviour == "hang", ends=-60)
    try:
        yield
    finally:
        replace()


def session(host, statement):
    link = Connection(host.local_dsn)
    link.execute(statement)
    return contextlib.closing(link)


def catalog_lock(table):
    """As VACUUM FULL takes it. The standbys replay the lock, and keep it until they hear of its end."""
    @contextlib.contextmanager
    def thing(scene):
        replayed = "select pg_last_wal_replay_lsn() >= %s::pg_lsn"
        watchers, links = together(session(host, replayed % "'0/0'") for host in scene.standbys)
        with watchers, session(scene.primary, f"begin; lock table {table}") as holder:
            end = holder.execute("select pg_switch_wal()")[0]
            wait_for(lambda: all(link.execute(replayed, end)[0][0] for link in links), 30, "the standbys have replayed the lock")
            yield
    return thing


@contextlib.contextmanager
def metadata_lock(scene):
    """A prepared transaction holds it, so it outlives the primary."""
    tables = scene.primary.value("select string_agg('repld.' || tablename, ', ') from pg_tables where schemaname = 'repld'", database="repld")
    scene.primary.sql(f"begin; lock table {tables}; prepare transaction 'lock'", database="repld")
    yield
    scene.cluster.lab.primary().sql("rollback prepared 'lock'", database="repld", deadline=30)


@contextlib.contextmanager
def standby_query(scene):
    """On each standby a query holds a lock that replay needs."""
    queries, _ = together(session(host, "begin; table report") for host in scene.standbys)
    with queries:
        scene.primary.sql("truncate report")
        wait_for(lambda: all(host.sql("select 1 from pg_locks where not granted") for host in scene.standbys), 30, "replay waits")
        if scene.behaviour == "slow":
            threading.Timer(DELAY, queries.close).start()
        yield


def new_slot(scene):
    """Returns its name. A lost host can leave NAME_held beside it, or nothing."""
    name = f"changes_{time.monotonic_ns()}"
    scene.primary.sql("select pg_create_logical_replication_slot(%s, 'test_decoding')", (name,), deadline=30)
    scene.later.append(lambda: scene.cluster.lab.primary().sql(
        "select pg_drop_replication_slot(slot_name) from pg_replication_slots where starts_with(slot_name, %s)", (name,)))
    return name


@contextlib.contextmanager
def slot_consumer(scene):
    lab = scene.cluster.lab
    slot = new_slot(scene)
    words = [f"{lab.bin_dir}/pg_recvlogical", "--start", "-S", slot, "-f", os.devnull, "-s", "1", "-F", "1", "-d", scene.primary.dsn]
    with subprocess.Popen(lab["w"].words(words), cwd=lab.dir, stderr=subprocess.DEVNULL) as consumer:
        try:
            wait_for(lambda: scene.primary.value("select active from pg_replication_slots where slot_name = %s", (slot,)), 30, "it reads")
            consumers.wait_for_copies(scene.primary, *USABLE)
            with bad_process(consumer.send_signal, scene.behaviour):
                yield
        finally:
            consumer.kill()


def service_and_slot(scene):
    """Before PostgreSQL 16 the successor is restarted to load its copy of a new slot."""
    consumers.consume_until(scene.primary, new_slot(scene), *USABLE)
    return commands("service")(scene)


# ---- events ---------------------------------------------------------------------------------------------

def crash(scene):
    scene.primary.kill_postmaster()


def lost_host(scene):
    scene.primary.power_off()


def switchover(scene, typed_on=None):
    """In the background, since the command also waits for the old primary to rejoin."""
    def run():
        done = (typed_on or scene.primary).replctl("standby", "switchover", "--to", scene.standbys[0].name, limit=180, check=False)
        print(done.code, done.err)
        if done.code != 0:
            scene.refusals.append(time.monotonic_ns())
    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    scene.later.insert(0, thread.join)


def remote_switchover(scene):
    """replctl reads its own host's state directory."""
    switchover(scene, scene.standbys[1])


# ---- the table ------------------------------------------------------------------------------------------

EVENTS = (crash, lost_host, switchover)


def rows(name, thing, behaviours=("fail", "hang", "slow"), events=EVENTS, mode="sync", bound=BOUND, needed=None):
    """`needed`: a safety rule needs the thing, and `cluster explain` has this `check` or `event` for a standby."""
    cases = {f"{name}-{behaviour}-{event.__name__}-{mode}": (behaviour, event) for behaviour in behaviours for event in events}
    return [pytest.param(thing, *case, mode, bound, needed, id=key) for key, case in cases.items()]


def on_primary(thing):
    return lambda scene: thing(scene, scene.primary)


def on_successor(thing):
    return lambda scene: thing(scene, scene.standbys[0])


# Left out: a certificate cannot be slow. A lock cannot fail, and one on the primary cannot be released slowly by a server that has
# died. The disks of a lost host do not matter. fence_command runs only for a lost host, and before_promotion not in a switchover.
TABLE = [
    *rows("dns", dns),
    *rows("dns", dns, ["hang"], mode="async"),
    *rows("dns", dns, ["fail"], [lost_host], mode="strict", needed="connections"),   # R21: strict needs a standby that streams
    *rows("hooks", commands("promotion", "demotion", "event")),
    *rows("before_promotion", commands("before_promotion"), ["fail"], [crash, lost_host], needed="promotion_refused"),   # R37
    *rows("before_promotion", commands("before_promotion"), ["hang", "slow"], [crash, lost_host]),
    *rows("fence_command", commands("fence"), events=[lost_host]),
    *rows("pgbouncer", pgbouncer),
    *rows("route_command", route_command),
    *rows("service", commands("service")),
    *rows("programs", programs),
    *rows("journal", journal),
    *rows("primary_state", on_primary(state), events=[crash, remote_switchover]),
    *rows("successor_state", on_successor(state), events=[crash, switchover]),
    *rows("successor_state", on_successor(state), ["slow"], [lost_host]),
    *rows("successor_state", on_successor(state), ["fail", "hang"], [lost_host], needed="state directory"),   # R1: the majority needs it
    *rows("primary_log", on_primary(server_log), events=[crash, switchover]),
    *rows("successor_log", on_successor(server_log), ["fail", "slow"]),
    *rows("successor_log", on_successor(server_log), ["hang"], [crash, switchover], bound=STALLED_PROMOTION + BOUND),
    # R14: the majority needs a node whose server cannot be frozen.
    *rows("successor_log", on_successor(server_log), ["hang"], [lost_host], bound=STALLED_PROMOTION + BOUND, needed="server log"),
    *rows("primary_tablespace", on_primary(tablespace), events=[crash, switchover]),
    *rows("successor_tablespace", on_successor(tablespace), ["fail", "slow"]),
    *rows("successor_tablespace", on_successor(tablespace), ["hang"], bound=STALLED_PROMOTION + BOUND),
    *rows("hung_server", on_successor(hung_server), ["hang"], [lost_host]),
    *rows("dead_server_tablespace", on_successor(dead_server_tablespace), ["hang"], [lost_host]),
    *rows("certificates", certificates, ["fail", "hang"]),
    *rows("lock_on_pg_authid", catalog_lock("pg_authid"), ["hang"]),
    *rows("lock_on_pg_proc", catalog_lock("pg_proc"), ["hang"]),
    *rows("lock_on_pg_proc", catalog_lock("pg_proc"), ["hang"], [lost_host], mode="async"),
    *rows("lock_on_metadata", metadata_lock, ["hang"]),
    *rows("standby_query", standby_query, ["hang", "slow"]),
    *rows("slot_consumer", slot_consumer),
    *rows("service_and_slot", service_and_slot, ["fail", "hang"], [lost_host]),
]


def prepare(lab, mode):
    """Returns the primary, once nothing speaks against either standby."""
    primary = lab.primary()
    if getattr(lab, "mode", None) != mode:
        primary.replctl("cluster", "settings", "strict", "on" if mode == "strict" else "off")
        primary.replctl("cluster", "settings", "synchronous", "0" if mode == "async" else "1")
        lab.mode = mode
    wanted = "async" if mode == "async" else "quorum"
    wait_for(lambda: primary.value("select count(*) from pg_stat_replication where sync_state = %s", (wanted,)) == 2, 60, "the mode is in force")
    wait_for(lambda: all(node.get("takeover_obstacles") == [] for node in lab.glance(primary)["nodes"] if node["role"] == "standby"), 60,
             "both standbys can take over")
    wait_for(lambda: primary.replctl("cluster", "whatif", "--lose", primary.name, form="json").json["rows"][0]["verdict"] == "automatic", 60,
             "a failover would be automatic")
    return primary


def explain(scene):
    return scene.standbys[1].replctl("cluster", "explain", form="json", check=False).json


def codes(scene, since):
    told, names = explain(scene), [host.name for host in scene.standbys]
    decisions = [each for node in told["nodes"] if node["name"] in names for each in node["decisions"]]
    return ({each.get("check") for each in told.get("problems", []) if each.get("node") in names}
            | {each["event"] for each in decisions if each["age_seconds"] < (time.monotonic_ns() - since) / 1e9})


def factors(row):
    """A thing with another mode or expectation counts as another thing."""
    _, behaviour, event, *expectation = row.values
    return (row.id.partition("-")[0], *expectation), behaviour, event


@pytest.mark.parametrize("thing, behaviour, event, mode, bound, needed", pairwise.sample(TABLE, factors))
def test_writes_resume_or_explain_names_the_cause(lab, thing, behaviour, event, mode, bound, needed):
    old = prepare(lab, mode)
    scene = Scene(lab.cluster, behaviour, old, others(lab, old), [], [])
    with lab.writers(pace=0.1, retry=0.2, deadline=5) as record:
        wait_for(record.acknowledged, 30, "writes on the primary")
        replicated = lab.wait_replicated(old)

        def resumed():
            return any(write.timeline > timeline or write.start > min(scene.refusals, default=math.inf) for write in record.acknowledged())

        def undisturbed():
            """A switchover may wait for minutes for its checkpoint, and the primary keeps working meanwhile."""
            return event is switchover and record.acknowledged()[-1].start > begun + (bound - 1) * 1e9

        with thing(scene):
            begun = time.monotonic_ns()
            timeline = record.acknowledged()[-1].timeline
            event(scene)
            try:
                wait_for(lambda: resumed() or undisturbed() or (needed and needed in codes(scene, begun)), bound, f"writes resume; or named: {needed}")
            except NotInTime as error:
                pytest.fail(f"{error}\n{json.dumps(explain(scene))}")
            gap = record.longest_gap(since=begun).seconds
            print(f"longest gap {gap:.1f} s, resumed: {resumed()}, {old.name} -> {[reign.node for reign in record.reigns(begun)]}")
            assert gap < bound * PATIENCE
        wait_for(resumed, BOUND, "writes resume after the repair")
    if event is lost_host:
        lab.start_daemon(old)
    lost = record.lost(lab.wait_healthy(90))
    may_lose = mode == "async" and event is not switchover
    assert not [write for write in lost if write.end < replicated or not may_lose]
    for step in scene.later:
        step()
