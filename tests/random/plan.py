"""What a seed stands for: a cluster, and for each number a step. Nothing here looks at a server.

A command is "WHERE: WORDS". WHERE is a role (primary, standby, other, node, any, w) or a group (standbys, members, rest).
WORDS go to replctl, after the fields in braces are filled in; those that begin with "!" are done to the host instead.
"""
import random
from typing import NamedTuple

from lab import bad_archive

VERSIONS = range(13, 20)
TOPOLOGIES = {"2": (2, False), "2+w": (2, True), "3": (3, False), "3+w": (3, True), "4+w": (4, True)}
# The weight of each kind of fault. Those of HARMLESS excuse no loss, even in asynchronous mode.
HARMLESS = {"postmaster": 5, "backend": 1, "reboot": 3, "guard": 1, "replctl": 1, "archive": 1}
FAULTS = {**HARMLESS, "power": 5, "blackout": 1, "cable": 2, "drop": 2, "pair": 1, "one way": 1, "replication": 1,
          "daemon": 3, "frozen daemon": 1, "frozen server": 1}
JOIN = "{join} {peer} --token {token}"
LOST_HOST = ["primary: !burst", "primary: !off", "primary: !wipe", "any: !lease", "primary: !on"]


class World(NamedTuple):
    """Times are seconds. What is drawn stays within "Slow disks and long links" of docs/sites.md."""
    data_fsync: float = 0      # on n2, where a clone or a crash recovery syncs 1,500 files
    witness_fsync: float = 0
    round_trip: float = 0
    packet_loss: float = 0
    archive_lag: float = 0     # added to each archive_command
    archive_outage: float = 0  # the share of steps in which the archive misbehaves, until the healing


class Layout(NamedTuple):
    version: int
    topology: str
    checksums: bool
    settings: dict
    archive: str = ""      # a tool; with one, a backup is restored after every step
    lost_hosts: bool = False
    world: World = World()
    benign: bool = True    # no TLS, and nothing is done outside repld


class Action(NamedTuple):
    name: str
    commands: list       # the first one that fails ends the action
    undo: list = []      # repeated until each has succeeded
    seconds: float = 1   # about how long its last command takes
    last: bool = False   # no other action may follow before the cluster is whole
    alone: bool = False  # nor precede it


class Fault(NamedTuple):
    kind: str
    role: str
    delay: float
    hold: float


class Step(NamedTuple):
    number: int
    pick: int            # chooses the hosts for the roles
    actions: list
    moment: str          # of the faults: "during" the last command, or "after" it
    faults: list
    outage: str = ""     # of the archive: "away", or how restore_command misbehaves


def layout(seed, version=None, topology=None, mode=None, overrides=()):
    """An option replaces one choice and leaves the others as they are."""
    dice = random.Random(f"{seed}/layout")
    drawn = dice.choice(VERSIONS), dice.choice([*TOPOLOGIES, "2+w", "3", "3+w"]), dice.choice(["async", *["sync"] * 3])
    version, topology, mode = version or drawn[0], topology or drawn[1], mode or drawn[2]
    unusual = {"strict": "on", "on_crash": "restart", "rejoin": "clone", "hold_commits": "off", "slot_hold": "off",
               "history": "on", "degrade_delay": "3s", "lease_duration": "4s", "file_edits": "off"}
    settings = {"synchronous": str(int(mode == "sync")), "failover_limit": "off", "primary_wait": "20s", "strict": "off",
                "on_crash": "promote", "rejoin": "rewind", "file_edits": "on"}
    settings.update({key: value for key, value in unusual.items() if dice.random() < 0.2})
    if version < 16:   # the logical slots would have no copies
        settings["file_edits"] = "on"
    if TOPOLOGIES[topology][0] == 2:   # commits would wait whenever the only standby is worked on
        settings["strict"] = "off"
    return Layout(version, topology, dice.random() < 0.5, {**settings, **dict(overrides)})


def world(seed):
    dice = random.Random(f"{seed}/world")
    link = dice.choice([(0, 0), (0, 0), (0.02, 0.01), (0.08, 0), (0.08, 0.01), (0.32, 0)])
    return World(dice.choice([0, 0, 0.002, 0.01]), dice.choice([0, 0, 0.5, 2]), *link, dice.choice([0, 0.5, 1]), dice.choice([0, 0.2, 0.5]))


def actions(dice, settings):
    key, *values = dice.choice([("synchronous", "0", "1"), ("synchronous", "0", "1"), ("on_crash", "promote", "restart"),
                                ("rejoin", "follow", "clone")])
    value = next(each for each in values if each != settings[key])
    limit = [f"any: cluster parameter max_connections {dice.choice([80, 100, 120])}", "any: cluster restart --pending"]
    memory = f"any: cluster parameter work_mem {dice.randint(2, 9)}MB"
    attribute = dice.choice(["priority=0", "priority=150", "synchronous=off", "reads=off", "location=west"])
    source = dice.choice(["", " --from {other}", " --discard", " --verify", " --command 'cp -a {backup}/. %d'"])
    leave = dice.choice(["standby: node leave", "any: standby unregister --node {standby}"])
    service = dice.choice(["restart", "restart --checkpoint", "reload"])
    rejoin, switch, resume = f"members: {JOIN} --if-needed", "any: standby switchover --to {standby}", "any: cluster resume"

    def sometimes(*commands):
        return list(commands) if dice.random() < 0.5 else []
    return [
        *[Action("switchover", [switch])] * 4,
        Action("scheduled", [switch + " --at +3s", dice.choice(["any: cluster abort", "any: !wait 3"])], seconds=4, last=True),
        *[Action("restart", ["any: cluster restart"], seconds=8)] * 2,
        Action("abort", [dice.choice([switch, "any: cluster restart"]) + " &", f"any: !wait {dice.random():.2f}",
                         "any: cluster abort"], last=True),
        Action("limit", limit[:dice.randint(1, 2)], limit, 8),
        Action("parameter", [memory, *sometimes("standby: node sync --yes")], [memory]),
        Action("setting", [f"any: cluster settings {key} {value}"], [f"any: cluster settings {key} {settings[key]}"]),
        Action("set", ["any: node set {node} " + attribute],
               ["any: node set {node} priority=100 synchronous=on reads=on location=default"]),
        Action("voter", ["any: node voter {standby} off"], ["any: node voter {standby} auto"]),
        Action("drain", ["any: node drain {node}", *sometimes("node: node service --action stop")], ["any: node undrain {node}"]),
        Action("pause", ["any: cluster pause", *sometimes(f"node: node service --action {service}")], [resume], 2),
        Action("service", [dice.choice([f"standby: node service --action {service}",
                                        "primary: node service --action restart --failover"])], seconds=2),
        Action("unit stop", ["node: node prepare-stop --pid {postmaster}", "node: !stop"]),
        Action("daemon restart", ["node: !restart"]),
        Action("replay", ["standby: standby replay pause"], ["standbys: standby replay resume"]),
        Action("cascade", ["standby: standby follow --upstream {other}"]),   # undone by Play._heal
        Action("rejoin", [dice.choice(["standby: node rejoin", "standby: standby register --force"])]),
        *[Action("clone", ["standby: standby clone --yes" + source], seconds=5)] * 2,
        Action("remove", [leave, *sometimes(f"standby: {JOIN}" + dice.choice(["", " --replace"]))], [rejoin], 4, last=True),
        Action("replace", ["standby: !off", "standby: !wipe", "standby: !on", f"standby: {JOIN} --replace-member"],
               [f"standby: {JOIN} --replace-member --if-needed"], 5, last=True),
        Action("witness", ["any: witness unregister --node w", *sometimes(f"w: {JOIN}")], [rejoin], last=True),
        Action("password", ["any: cluster password --generate"]),
        Action("key", ["any: cluster key"], ["any: cluster key"]),
        Action("cleanup", ["any: cluster cleanup"]),
        Action("promote", ["any: cluster settings failover manual", "primary: !off", "any: !lease", "standby: standby promote"],
               ["any: cluster settings failover automatic"], last=True),
        Action("forced resume", ["any: cluster pause", "primary: !off", "any: !lease", "standby: cluster resume --force --yes"],
               [resume], last=True),
        Action("forced quorum", ["rest: !off", "standby: !lease", "standby: cluster force-quorum --yes {lost}"],
               [rejoin], alone=True),   # these two rebuild the cluster, which would strand other actions' undos
        Action("dissolve", ["any: cluster dissolve --yes", f"primary: cluster create --name c{dice.getrandbits(32)} {{settings}}"], [rejoin], alone=True),
    ]


def lost_host():
    return Action("lost host", LOST_HOST, [f"primary: {JOIN} --replace-member --if-needed"], alone=True)


def outside_actions(dice, cluster):
    """What DBAs do outside repld; see dba.py."""
    pair = TOPOLOGIES[cluster.topology][0] == 2
    # The manual's remedy for a foreign timeline in the archive.
    move_on = ["any: standby switchover --to {successor}"]
    meanwhile = ["primary: standby switchover --to {other}"] * (not pair and dice.random() < 0.7)
    drill = ["standby: node leave", "standby: !drill", *meanwhile, f"standby: {JOIN}" + dice.choice(["", "", " --replace"])]
    replace, join = ["standby: !off", "standby: !wipe", "standby: !on"], f"standby: {JOIN} --replace-member"
    forced = ["any: standby switchover --to {standby} --force", "standby: !expect archiv"] * (dice.random() < 0.5)
    return [
        Action("drill", drill, [f"members: {JOIN} --if-needed"], 5, alone=True),
        Action("test restore", ["any: !test_restore", "any: !wait 1"], move_on, alone=True),
        Action("manual promotion", ["standby: !promote " + dice.choice(["up", "down", "down"]), "any: !wait 1"], move_on, alone=True),
        Action("full disk", ["node: !fill_disk", "primary: !burst", "node: !expect_full", "any: !wait 5"], ["node: !free_disk"], 5, alone=True),
        Action("no start", ["node: !break_start", f"any: !wait {dice.choice([0, 1, 7])}"], ["node: !allow_start"], alone=True),
        Action("no volume", ["standby: !off", "standby: !unmount_data", "standby: !on", "any: !lease"], ["standby: !mount_data"], alone=True),
        Action("damaged WAL", ["standby: standby replay pause", "any: !wait 2", "standby: !damage_wal"], ["standbys: standby replay resume"], alone=True),
        Action("no program", [*replace, "standby: !remove_program", join, "standby: !expect archiv", *forced, "any: !wait 1"],
               ["standby: !install_program", join + " --if-needed"], alone=True),
        Action("no certificate", [*replace, join, "standby: !remove_certificate", "standby: !expect certificate", "any: !wait 1"],
               [join + " --if-needed", "standby: !install_certificate"], alone=True),
        lost_host(),
    ]


def step(seed, number, cluster, names=(), kinds=()):
    """`names` replace the actions. `kinds` replace the faults, each as KIND or KIND@ROLE, or are ["none"]."""
    dice = random.Random(f"{seed}/{number}")
    data, witness = TOPOLOGIES[cluster.topology]
    absent = {"witness": not witness, "cascade": data < 3, "lost host": cluster.topology == "2"}
    known = actions(dice, cluster.settings) + ([] if cluster.benign else outside_actions(dice, cluster) * 2)
    offered = [each for each in known if not absent.get(each.name)]
    chosen = []
    for _ in range(dice.choice([1, 2, 2, 3])):
        if not chosen or not (chosen[-1].last or chosen[-1].alone):
            chosen.append(dice.choice([each for each in offered if each not in chosen]))
    if chosen[-1].alone:
        chosen = chosen[-1:]
    chosen = [{each.name: each for each in offered}[name] for name in names] or chosen
    if cluster.lost_hosts and number % 2 == 0:
        return Step(number, dice.getrandbits(32), [lost_host()], "after", [])
    moment = dice.choice(["during", "after"])
    # Between `cluster dissolve` and `cluster create` nobody is there to handle a fault.
    count = 0 if chosen[-1].name == "dissolve" else dice.choice([0, 1, 1, 1, 1, 2, 2])
    delays = [dice.random() ** 2 * chosen[-1].seconds if moment == "during" else dice.choice([0, 1, 3]), dice.random() * 4]
    faults = [Fault(dice.choices(list(FAULTS), list(FAULTS.values()))[0], dice.choice(["leader"] * 4 + ["standby"] * 2 + ["any"]),
                    round(delay, 2), dice.choice([0.2, 2, 5, 9, 12])) for delay in delays[:count]]
    if kinds:
        moment, faults = "after", [Fault(kind, role or "leader", 3, 12) for kind, _, role in (each.partition("@") for each in kinds)
                                   if kind != "none"]
    pick, has_outage = dice.getrandbits(32), dice.random() < cluster.world.archive_outage
    return Step(number, pick, chosen, moment, faults, dice.choice(("away", "away", *bad_archive.BEHAVIOURS)) if has_outage else "")
