"""Rules that other programs know: shellcheck and systemd-analyze."""
import functools
import pathlib
import re
import shutil
import subprocess
import tempfile

from tree import Finding


def run(*command, cwd=None):
    # Bounded, for a checker that hangs would be taken for a test that hangs.
    return subprocess.run(command, cwd=cwd, capture_output=True, text=True, errors="replace", timeout=120, check=False)


def or_failure(found, done, path):
    """The findings of a program. One that fails without any has crashed or was killed, which is a finding too."""
    if found or not done.returncode:
        return found
    return [Finding(path, 1, done.args[0], f"ended with status {done.returncode}: {done.stdout}{done.stderr}")]


def shell_scripts(tree):
    for path in tree.paths:
        first = tree.text(path).partition("\n")[0]
        if re.match(r"#!\s*/\S*\b(ba|da)?sh\b", first) or path.endswith(".sh"):
            yield path


def scripts_pass_shellcheck(tree):
    scripts = list(shell_scripts(tree))
    if not scripts or not shutil.which("shellcheck"):
        return
    done = run("shellcheck", "--format=gcc", *(str(tree.root / path) for path in scripts))
    found = [Finding(pathlib.Path(path).relative_to(tree.root).as_posix(), int(line), "shellcheck", text)
             for path, line, text in re.findall(r"^(.+?):(\d+):\d+: (.+)$", done.stdout, re.MULTILINE)]
    yield from or_failure(found, done, scripts[0])


@functools.lru_cache(maxsize=None)
def systemd_works():
    """False also where systemd-analyze is installed and refuses everything, as in some containers."""
    if not shutil.which("systemd-analyze"):
        return False
    with tempfile.TemporaryDirectory(prefix="repld-tidy-") as place:
        probe = pathlib.Path(place, "probe.service")
        probe.write_text("[Service]\nExecStart=/bin/true\n", encoding="utf-8")
        return run("systemd-analyze", "verify", "--man=no", str(probe)).returncode == 0


def _with_programs_of_here(text):
    """The programs of a unit need not be installed here: they are replaced by one that is."""
    return re.sub(r"^(Exec\w+=[-@:+!]*)(/\S+)", r"\1/bin/true", text, flags=re.MULTILINE)


def units_pass_systemd(tree):
    units = tree.having([".service", ".socket", ".timer", ".slice"])
    if not units or not systemd_works():
        return
    with tempfile.TemporaryDirectory(prefix="repld-tidy-") as place:
        for path in units:
            text = _with_programs_of_here(tree.text(path))
            pathlib.Path(place, pathlib.Path(path).name).write_text(text, encoding="utf-8")
        for path in units:
            copy = pathlib.Path(place, pathlib.Path(path).name)
            done = run("systemd-analyze", "verify", "--man=no", str(copy))
            said = [text for text in done.stderr.splitlines() if copy.name in text]
            if done.returncode and not said:
                said = done.stderr.splitlines() or ["refused"]
            for text in said:
                match = re.search(r":(\d+): (.*)", text)
                yield Finding(path, int(match[1]) if match else 1, "systemd", match[2] if match else text)


def drop_ins_pass_systemd(tree):
    """X.service.d/*.conf with a unit X of ours that has nothing wrong: its own need not be installed here."""
    drop_ins = [path for path in tree.having([".conf"]) if pathlib.Path(path).parent.name.endswith(".service.d")]
    if not drop_ins or not systemd_works():
        return
    for path in drop_ins:
        unit = pathlib.Path(path).parent.name[:-2]
        with tempfile.TemporaryDirectory(prefix="repld-tidy-") as place:
            folder = pathlib.Path(place, unit + ".d")
            folder.mkdir()
            base = pathlib.Path(place, unit)
            base.write_text("[Service]\nType=oneshot\nExecStart=/bin/true\nEnvironment=PGDATA=/srv/data\n",
                            encoding="utf-8")
            pathlib.Path(folder, "10-it.conf").write_text(_with_programs_of_here(tree.text(path)), encoding="utf-8")
            done = run("systemd-analyze", "verify", "--man=no", str(base))
            said = [text for text in done.stderr.splitlines() if "10-it.conf" in text or unit in text]
            if done.returncode and not said:
                said = done.stderr.splitlines() or ["refused"]
            for text in said:
                match = re.search(r":(\d+): (.*)", text)
                yield Finding(path, int(match[1]) if match else 1, "systemd", match[2] if match else text)


RULES = [scripts_pass_shellcheck, units_pass_systemd, drop_ins_pass_systemd]


def missing():
    """Programs without which a rule is left out."""
    there = {name: shutil.which(name) for name in ("shellcheck", "pyflakes3", "mypy")}
    there["systemd-analyze"] = systemd_works()
    return [name for name in there if not there[name]]
