"""For record.py: a pooler, repairs, a stalled archiver, a restore and a major upgrade, with the state files that exist only meanwhile."""
import contextlib
import glob
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.append(os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "integration"))

import restorable  # noqa: E402
import upgraded  # noqa: E402
from lab import pooler  # noqa: E402
from lab.lab import wait_for  # noqa: E402

from . import answers, scrub, traffic  # noqa: E402
from .shapes import shape_of  # noqa: E402


def keep_journals(r) -> None:
    """The last version of each step."""
    for path, content in traffic.files(r.tap):
        if (name := os.path.basename(path)) in ("restored.json", "upgrade.json"):
            r.write(f"state/{name}.{json.loads(content)['step']}", scrub.text(content.decode()))


def seed_head(host) -> str:
    """The rest of the file is PostgreSQL's catalog: many megabytes."""
    for path in glob.glob(f"{host.data}*/repld.seed"):
        with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
            if (line := file.readline()).endswith(b"\n"):
                return line.decode()
    return ""


def pooled_switchover(r):
    old, new = r.lab["n1"], r.lab["n2"]
    old.sql("select pg_create_physical_replication_slot('barman', true)")
    pooler.fill(r.lab)
    with pooler.known_to_repld(r.lab, new) as bouncer:
        r.lab.wait_healthy(90)
        with pooler.Load(r.lab, bouncer):
            new.replctl("standby", "switchover", limit=90)
        r.lab.wait_healthy(90)
    r.lab.wait_healthy(90)
    old.sql("select pg_drop_replication_slot('barman')")


def repairs(r):
    primary = r.lab.primary()
    standby, = (host for host in r.lab.data_hosts() if host is not primary)
    restorable.back_up(r.lab, "first")
    in_place = ["--in-place", "--command", f"rm -rf %d/base %d/global && cp -a {r.lab.dir}/backups/first/. %d"]
    for name, words in (("in-place", in_place), ("discard", ["--discard", "--verify", "--max-rate", "50MB"])):
        with ThreadPoolExecutor(1) as pool:
            clone = pool.submit(standby.replctl, "standby", "clone", "--yes", *words, limit=240)
            r.keep_state(standby, "repair.json", f".{name}")
            clone.result()
        r.lab.wait_healthy(90)


def stalled_archiver(r):
    primary = r.lab.primary()
    standby, = (host for host in r.lab.data_hosts() if host is not primary)
    archive = os.path.join(r.lab.dir, "archive")
    mode = os.stat(archive).st_mode
    os.chmod(archive, 0o555)
    for _ in range(3):
        primary.sql("select pg_logical_emit_message(true, 'lab', ''), pg_switch_wal()")
    r.keep_state(standby, "archive.json", containing='"behind"')
    os.chmod(archive, mode)
    primary.sql("select pg_logical_emit_message(true, 'lab', '')")
    restorable.archive_everything(primary)


def restore(r):
    primary = r.lab.primary()
    restorable.back_up(r.lab, "second")
    moment = restorable.mistake(primary)
    shapes = {}
    for words in ("--inspect --dry-run", "--inspect", "--dry-run", "--yes"):
        answer = primary.replctl("cluster", "restore", "--to", moment, *words.split(), limit=240, form="json").json
        shapes[f"cluster restore {words}"] = shape_of(answer)
    r.write("operations.json", answers.text(shapes))
    r.lab.wait_healthy(120)
    wait_for(lambda: restorable.note_of(primary) is None, 60, "the restore is over")
    r.keep_register(primary, "restored")


def upgrade(r):
    primary = r.lab.primary()
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(primary.replctl, "cluster", "upgrade", "--to", "17", "--bin-directory", upgraded.programs_of(17),
                              limit=400)
        head = wait_for(lambda: seed_head(primary) or command.done(), 400, "the seed is written")
        command.result()
    assert isinstance(head, str), "the upgrade has written no seed"
    r.write("data/repld.seed", head)
    r.lab.wait_healthy(240)
    r.keep_register(primary, "upgraded")
    r.keep_mark(primary, "upgraded")


def record(r):
    """`r`: a Recorder with an empty lab."""
    options = restorable.options(r.lab)
    for number in (1, 2):
        # pg_upgrade takes no relative socket directory.
        sockets = {"unix_socket_directories": f"'{os.path.join(r.lab.dir, f'n{number}', 'run')}'"}
        r.add(f"n{number}", number, **{**options, "postgres": {**options["postgres"], **sockets}})
    r.add("w", 9, role="witness")
    r.lab.start({"failover_limit": "off"})
    for step in (pooled_switchover, repairs, stalled_archiver, restore, upgrade, keep_journals):
        step(r)
    for name in ("paused-poolers", "repld.yaml.upgraded", "other-slots"):
        r.keep_written("state", name)
    r.keep_written("data", "base/repld.discarded")
    r.keep_written("data", "repld.restored")
