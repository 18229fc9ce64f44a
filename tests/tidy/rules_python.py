"""Python: no undefined and no unused names, no attributes that do not exist; outside of tests also annotations."""
import pathlib
import re
import shutil

from rules_tools import or_failure, run
from tree import Finding

SETTINGS = pathlib.Path(__file__).resolve().with_name("mypy.ini")
TESTS = "tests/"


def programs(tree):
    for path in tree.paths:
        if path.endswith(".py") or re.match(r"#!.*\bpython3?\b", tree.text(path).partition("\n")[0]):
            yield path


def findings_of(tree, rule, command, paths):
    done = run(*command, *paths, cwd=tree.root)
    lines = re.findall(r"^(\S+?):(\d+):(?:\d+:)? (?!note: )(?:error: )?(.+)$", done.stdout, re.MULTILINE)
    return or_failure([Finding(pathlib.Path(path).as_posix(), int(line), rule, text) for path, line, text in lines], done, paths[0])


def python_passes_pyflakes(tree):
    paths = list(programs(tree))
    if paths and shutil.which("pyflakes3"):
        yield from findings_of(tree, "pyflakes", ["pyflakes3"], paths)


def module_of(tree, path):
    """The name under which mypy knows the file: from the first folder that is no package."""
    base = pathlib.Path(path).parent
    while tree.exists(base / "__init__.py"):
        base = base.parent
    return pathlib.Path(path).relative_to(base)


def apart(tree, paths):
    """The paths in groups without two modules of one name, for mypy takes no others. A folder stays together."""
    groups, folders = [], {}
    for path in paths:
        folders.setdefault(pathlib.Path(path).parent, {})[module_of(tree, path)] = path
    for modules in folders.values():
        group = next((group for group in groups if not group.keys() & modules.keys()), None)
        if group is None:
            groups.append(group := {})
        group.update(modules)
    return [list(group.values()) for group in groups]


def python_passes_mypy(tree):
    if not shutil.which("mypy"):
        return
    paths = list(programs(tree))
    tests = [path for path in paths if path.startswith(TESTS)]
    others = [path for path in paths if not path.startswith(TESTS)]
    for options, part in ((["--config-file", SETTINGS], tests),
                          (["--config-file=", "--strict", "--ignore-missing-imports"], others)):
        for group in apart(tree, part):
            yield from findings_of(tree, "mypy", ["mypy", *options, "--cache-dir=build/mypy", "--no-error-summary"], group)


RULES = [python_passes_pyflakes, python_passes_mypy]
