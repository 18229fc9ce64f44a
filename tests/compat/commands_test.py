#!/usr/bin/python3
"""Every command and option of the released commits is still there, and takes a value where it did: commands_test.py REPLCTL

A released repld.yaml is accepted as well."""
import glob
import os
import subprocess
import sys

sys.path[:0] = [os.path.dirname(os.path.dirname(os.path.abspath(__file__)))]

from compat import answers  # noqa: E402


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=30, stdin=subprocess.DEVNULL, check=False)


def gone(replctl):
    for command, options in (each for _, all_ in answers.recorded("commands.json") for each in all_.items()):
        told = run(replctl, *command.split(), "--help")
        if told.returncode != 0:
            yield f"replctl {command}"
            continue
        now = answers.options_of(told.stdout)
        for option, has_value in options.items():
            if option not in now:
                yield f"replctl {command} {option}"
            elif now[option] != has_value:
                yield f"replctl {command} {option}: {'took' if has_value else 'took no'} value"


def refused(replctl):
    for path in sorted(each for release in answers.RELEASES for each in glob.glob(os.path.join(release, "config", "*.yaml"))):
        told = run(replctl, "--config", path, "config", "check")
        if told.returncode != 0:
            yield f"{path} is refused: {told.stderr}"


def main():
    found = [*gone(sys.argv[1]), *refused(sys.argv[1])]
    for line in found:
        print(f"released, and not any more: {line}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
