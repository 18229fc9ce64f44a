"""Which scenarios there are. A scenario is a function of a trial (trial.py) with an entry here.

Its name is that of the situation it plays (K1, N2 ...), with a variant after a dot; its first docstring line
tells the events. Topologies: `pair` two data nodes and a witness, `trio` three and a witness, `three`
three data nodes alone, `big` a pair that its scenarios fill with a gigabyte, `named` a trio whose hosts know each
other by name.
"""
import importlib
from typing import NamedTuple

MODES = ("sync", "async")
DEFAULT_MODE = ("sync",)   # for a scenario in which the mode has no part
TOPOLOGIES = {"pair": (2, True), "trio": (3, True), "three": (3, False), "big": (2, True), "named": (3, True)}
ROOMS = ("crashes", "programs", "links", "names", "witnesses", "restarts", "storage", "space", "clocks", "database",
         "rejoins", "operators", "mistakes", "life", "life_archive", "life_blind", "life_hooks", "life_owner", "life_ways_out",
         "membership", "guarded", "big", "switchovers")

# Abilities of the product that a scenario needs; such scenarios are played last.
NEEDS_GUARD = "guard"
NEEDS_BOOT_RULE = "boot rule"

# A few of different kinds, together under three minutes: one ctest entry.
SELECTION = (("K1", "sync"), ("K2", "sync"), ("N1.drop", "sync"), ("N2", "sync"), ("B4.others", "sync"), ("L.A3.vacuum", "sync"),
             ("N1.drop", "async"), ("L.A2", "async"))


class Scenario(NamedTuple):
    name: str
    play: object
    topology: str
    modes: tuple
    # "yes": another primary afterwards; "no": the same one, same timeline, same term; "back": the same one, same
    # timeline, under a new ballot (its daemon came back within the lease); "any"
    failover: str
    needs: str         # "", NEEDS_GUARD or NEEDS_BOOT_RULE
    fresh: bool = False  # leaves the cluster changed: the next trial gets another one

    @property
    def title(self):
        return self.play.__doc__.strip().splitlines()[0]


_known = {}


def scenario(name, topology="pair", modes=MODES, failover="no", needs="", fresh=False):
    """Decorator that enters a scenario."""
    if topology not in TOPOLOGIES or failover not in ("yes", "no", "back", "any") or set(modes) - set(MODES):
        raise ValueError(name)

    def enter(play):
        if name in _known:
            raise ValueError(f"two scenarios {name}")
        _known[name] = Scenario(name, play, topology, tuple(modes), failover, needs, fresh)
        return play
    return enter


def everything():
    """Name -> scenario, in the order of the rooms."""
    for room in ROOMS:
        importlib.import_module(f"faults.scenarios.{room}")
    return dict(_known)


def choose(words, mode="both"):
    """[(scenario, mode)] for names or their beginnings ("N1" means N1.link and N1.drop); KeyError names one that
    is none. Those that need something come last; those of one topology and mode are neighbours, so that a
    cluster serves them all."""
    known = everything()
    chosen = []
    for word in words or known:
        found = [each for name, each in known.items() if name == word or name.startswith(word + ".")]
        if not found:
            raise KeyError(word)
        chosen += [each for each in found if each not in chosen]
    wanted = MODES if mode == "both" else (mode,)
    plays = [(each, way) for each in chosen for way in each.modes if way in wanted]
    return sorted(plays, key=lambda play: (play[0].needs != "", list(TOPOLOGIES).index(play[0].topology),
                                           MODES.index(play[1])))


def selection():
    known = everything()
    plays = [(known[name], mode) for name, mode in SELECTION]
    return sorted(plays, key=lambda play: (play[0].topology, play[1]))
