#!/usr/bin/python3
"""Plays random operator commands and faults on a real cluster under load. The last line of output is JSON.

Exit code 0: no violation; 1: a violation, or the run could not go on; 77: this machine cannot play it.
"""
import argparse
import json
import os
import random
import sys
import time
import traceback

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import archives  # noqa: E402
import plan  # noqa: E402
from lab import sandbox, versions  # noqa: E402
from lab.lab import Lab  # noqa: E402
from lab.network import Skipped  # noqa: E402
from play import Play  # noqa: E402

CANNOT = 77


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), help="default: a fresh one")
    parser.add_argument("--first", type=int, default=1, metavar="N", help="the number of the first step (1)")
    parser.add_argument("--steps", type=int, default=20, metavar="N", help="how many steps (20)")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="begin no step after this time")
    parser.add_argument("--postgres", metavar="VERSION", help='a major version, or "installed"')
    parser.add_argument("--mode", choices=("async", "sync"))
    parser.add_argument("--topology", choices=tuple(plan.TOPOLOGIES), help="data nodes, and a witness")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a cluster setting")
    parser.add_argument("--archive", choices=tuple(archives.TOOLS), default="", help="use this tool, and restore after every step")
    parser.add_argument("--world", action="append", default=[], metavar="KEY=NUMBER", help=", ".join(plan.World._fields) + '; or "ideal": all 0')
    parser.add_argument("--benign", action="store_true", help="an ideal world without TLS, and nothing is done outside repld")
    parser.add_argument("--action", action="append", default=[], metavar="NAME[+NAME]", help="of each step; if repeated, they take turns")
    parser.add_argument("--fault", action="append", default=[], metavar="KIND[@ROLE][+KIND]", help='the same for the faults, or "none"')
    parser.add_argument("--lost-hosts", action="store_true", help="every second step replaces the primary's host with an empty one")
    parser.add_argument("--logs", metavar="DIR", help="copy all logs there at the end")
    parser.add_argument("--list", action="store_true", help="print the steps; play nothing")
    return parser.parse_args()


def play(options, layout, steps):
    end, aborted = time.monotonic() + 60 * options.minutes, None
    with Lab(bin_dir=versions.programs(layout.version)[1]) as lab:
        game = Play(lab, layout)
        with game.stage:
            try:
                game.stage.build()
                for step in steps:
                    if time.monotonic() < end:
                        game.step(step)
                game.finish()
            except Skipped:
                raise
            except Exception as error:
                aborted = f"{type(error).__name__}: {error}"[:500]
                print(traceback.format_exc(), lab.diagnosis(), flush=True)
            if options.logs:
                game.keep_logs(options.logs)
    print(json.dumps({"seed": options.seed, **layout._asdict(), "world": layout.world._asdict(), "steps": game.counts.pop("steps", 0),
                      "aborted": aborted, "counts": dict(sorted(game.counts.items())), "known_faults": game.known_faults,
                      "violations": game.violations}))
    return int(bool(aborted or game.violations))


def turn(values, number):
    return values[(number - 1) % len(values)].split("+") if values else []


def main():
    options = arguments()
    version = versions.under_test() if options.postgres == "installed" else int(options.postgres or 0)
    layout = plan.layout(options.seed, version, options.topology, options.mode, [each.split("=", 1) for each in options.set])
    world = plan.World() if options.benign or "ideal" in options.world else plan.world(options.seed)
    world = world._replace(**{key: float(value) for key, _, value in (each.partition("=") for each in options.world) if key != "ideal"})
    layout = layout._replace(archive=options.archive, lost_hosts=options.lost_hosts, world=world, benign=options.benign)
    steps = [plan.step(options.seed, number, layout, turn(options.action, number), turn(options.fault, number))
             for number in range(options.first, options.first + options.steps)]
    if options.list:
        print(layout, *steps, sep="\n")
        return 0
    if not sandbox.mode():
        return sandbox.run([sys.executable, "-B", os.path.abspath(__file__), *sys.argv[1:], f"--seed={options.seed}"])
    print(f"seed {options.seed}: {layout}")
    try:
        if sandbox.mode() == "loopback":
            raise Skipped("this machine allows no network namespaces")
        return play(options, layout, steps)
    except Skipped as reason:
        print(f"skipped: {reason}")
        return CANNOT


if __name__ == "__main__":
    sys.exit(main())
