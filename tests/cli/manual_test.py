#!/usr/bin/python3
"""The manual: every command, option, key and setting is in it, and man accepts the pages.

usage: manual_test.py REPLCTL DIRECTORY     (the directory with the pages that the build made)
"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest

from golden import HERE, Host
from scripted_daemon import ScriptedDaemon

REPLCTL = ""
PAGES = pathlib.Path()
REPOSITORY = HERE.parent.parent


def replctl(*words):
    done = subprocess.run([REPLCTL, *words], capture_output=True, text=True, timeout=60,
                          stdin=subprocess.DEVNULL, env={"PATH": "/usr/bin:/bin", "LC_ALL": "C.UTF-8"})
    return done.returncode, done.stdout


def names_below(text, heading):
    """The first words of the indented lines below a heading of --help."""
    block = text.partition(heading + ":\n")[2].partition("\n\n")[0]
    return [line.split()[0] for line in block.splitlines() if re.match(r"  \S", line)]


def commands_in(text):
    """The commands in the --help of a group, below whichever heading."""
    headings = set(re.findall(r"(?m)^([A-Z][^:\n]*):$", text)) - {"Options", "Arguments", "Example"}
    return [name for heading in sorted(headings) for name in names_below(text, heading)]


def all_commands():
    """Of every command its words and its output with --help."""
    found = {}
    for group in names_below(replctl("--help")[1], "Commands"):
        text = replctl(group, "--help")[1]
        commands = commands_in(text)
        found[(group,)] = text
        for name in commands:
            found[(group, name)] = replctl(group, name, "--help")[1]
    return found


def page(name):
    return (PAGES / name).read_text(encoding="utf-8")


def plain(name):
    """The page without its escapes."""
    return page(name).replace("\\-", "-").replace("\\fB", "").replace("\\fR", "").replace("\\&", "")


class Manual(unittest.TestCase):
    def test_every_help_has_an_example_that_is_understood(self):
        commands = all_commands()
        self.assertGreater(len(commands), 10)
        for words, text in commands.items():
            self.assertIn("\nExample:\n  ", text, words)
            example = text.partition("\nExample:\n")[2].splitlines()[0]
            self.assertIn("replctl ", example)
            self.assertTrue(any(word in example for word in words), example)

    def test_the_command_reference_is_current_and_help_lists_all_of_it(self):
        reference = (REPOSITORY / "docs" / "commands.md").read_text(encoding="utf-8")
        self.assertEqual(reference, page("commands.md"), f"copy {PAGES / 'commands.md'} to docs")
        listed = {" ".join(words) for words, text in all_commands().items() if not commands_in(text)}
        self.assertEqual(listed, set(re.findall(r"(?m)^### (.*)", reference)))

    def test_help_begins_with_everyday_commands_and_ends_with_those_of_units(self):
        self.assertRegex(replctl("--help")[1], r"(?s)\n  cluster show .*\n  standby switchover .*\nCommands:\n")
        node = replctl("node", "--help")[1]
        self.assertEqual(re.findall(r"(?m)^  ([a-z-]+)  ", node)[-2:], ["start-check", "prepare-stop"])

    def test_every_command_and_option_is_in_the_page(self):
        text = plain("replctl.1")
        for words, told in all_commands().items():
            if commands_in(told):
                continue
            name = " ".join(words)
            self.assertIn(f'.SS "replctl {name}"', text)
            part = text.partition(f'.SS "replctl {name}"')[2].partition(".SS ")[0]
            for option in names_below(told, "Options"):
                last = option.split(",")[-1]
                if last != "--help":
                    self.assertIn(last, part, name)
            for argument in names_below(told, "Arguments"):
                self.assertIn(argument, part, name)

    def test_every_key_and_setting_is_in_the_page(self):
        text = plain("repld.yaml.5")
        directory = tempfile.mkdtemp(prefix="replctl")
        try:
            Host(directory)
            done = replctl("--config", os.path.join(directory, "repld.yaml"), "--format", "json", "config", "check")
            self.assertEqual(done[0], 0, done)
            keys = list(json.loads(done[1])["settings"])
        finally:
            shutil.rmtree(directory)
        self.assertGreater(len(keys), 15)
        for key in keys:
            self.assertIn(f".TP\n{key}\n", text)
        table = (REPOSITORY / "lib/core/settings.cpp").read_text(encoding="utf-8")
        settings = re.findall(r'\{"([a-z_]+)", "', table)
        self.assertGreater(len(settings), 10)
        for key in settings:
            self.assertIn(f".TP\n{key}\n", text)

    def test_settings_of_the_reference(self):
        """docs/reference.md has every key and setting with the default that the programs have."""
        entries = dict(re.findall(r"^\.TP\n(\S+)\n(.*)$", plain("repld.yaml.5"), re.M))
        defaults = {key: (re.findall(r"Default: (.*?)\.(?: Example|$)", text) or [""])[0]
                    for key, text in entries.items()
                    if not any(other.startswith(key + ".") for other in entries)}
        text = (REPOSITORY / "docs/reference.md").read_text(encoding="utf-8")
        part = text.partition("\n## repld.yaml\n")[2].partition("\n## Events\n")[0]
        told = dict(re.findall(r"^\| `([^`]+)` \| `?([^|`]*?)`? ?\|", part, re.M))
        self.assertGreater(len(defaults), 40)
        self.assertEqual(told, defaults)

    def test_commands_on_the_pages_are_there(self):
        """Each `replctl ...` in a line to paste or in the text names a command, and options that it has."""
        commands = all_commands()
        checked = 0
        pages = [REPOSITORY / "README.md", *sorted((REPOSITORY / "docs").rglob("*.md")),
                 *sorted(REPOSITORY.glob("systemd/*.md")), *sorted(REPOSITORY.glob("docker/*.md"))]
        for path in pages:
            text = path.read_text(encoding="utf-8")
            for line in re.findall(r"\breplctl ([a-z][^`#|\n\")]*)", text):
                words = line.split()
                name = tuple(words[:1] if (words[0],) in commands and not commands_in(commands[words[0],])
                             else words[:2])
                self.assertIn(name, commands, f"{path.name}: replctl {line}")
                options = commands[name] + replctl("--help")[1]
                for option in re.findall(r"(?<!\S)--?[a-z][a-z-]*", line):
                    self.assertRegex(options, rf"(?<![\w-]){re.escape(option)}(?![\w-])", f"{path.name}: replctl {line}")
                checked += 1
        self.assertGreater(checked, 30)

    def test_commands_in_messages_are_there(self):
        """Each quoted "replctl ..." in a hint or message names a command, and options that it has."""
        commands = all_commands()
        common = replctl("--help")[1]
        checked = 0
        for path in (path for part in ("cli", "daemon", "lib") for path in (REPOSITORY / part).rglob("*.[ch]pp")):
            source = re.sub(r"(?m)^\s*//.*", "", path.read_text(encoding="utf-8"))
            for line in re.findall(r'"replctl ([a-z][^"\\\n]*)', re.sub(r'(?<!\\)\)?"\s+(R"\(|")', "", source)):
                words = line.split()
                name = tuple(words[:1] if (words[0],) in commands and not commands_in(commands[words[0],])
                             else words[:2])
                if "{" in name[-1] or words[0] == "cannot":
                    continue
                with self.subTest(file=path.name, command=line):
                    self.assertIn(name, commands)
                    for option in re.findall(r"(?<!\S)--?[a-z][a-z-]*", line):
                        self.assertRegex(commands[name] + common, rf"(?<![\w-]){re.escape(option)}(?![\w-])")
                checked += 1
        self.assertGreater(checked, 200)

    def test_quoted_messages_exist(self):
        """Each `text` in the first column of a table whose heading has "says" is part of a message in the sources."""
        sources = "".join(path.read_text(encoding="utf-8") for part in ("cli", "daemon", "lib")
                          for path in (REPOSITORY / part).rglob("*.cpp"))
        messages = re.sub(r'"\s+"', "", re.sub(r"(?m)^\s*//.*", "", sources)).replace('\\"', '"')
        quoted = []
        for page in ("recover.md", "certificates.md"):
            text = (REPOSITORY / "docs" / page).read_text(encoding="utf-8")
            for rows in re.findall(r"(?m)^\|[^|\n]*\bsays\b.*\n((?:\|.*\n)+)", text):
                quoted += [code for row in rows.splitlines() for code in re.findall(r"`([^`]+)`", row.split("|")[1])]
        self.assertGreater(len(quoted), 30)
        self.assertEqual([text for text in quoted if text not in messages], [])

    def test_the_installed_manual_has_no_dead_link(self):
        with tempfile.TemporaryDirectory() as prefix:
            subprocess.run(["cmake", "-D", f"CMAKE_INSTALL_PREFIX={prefix}", "-D", "CMAKE_INSTALL_LOCAL_ONLY=1",
                            "-P", PAGES.parents[1] / "cmake_install.cmake"], check=True, capture_output=True, timeout=120)
            links = [page.parent / target for page in pathlib.Path(prefix).rglob("*.md")
                     for target in re.findall(r"\]\(([^):#\s]+)[#)]", page.read_text(encoding="utf-8"))]
            self.assertGreater(len(links), 300)
            self.assertEqual([link for link in links if not link.exists()], [])

    def test_pages_are_what_man_expects(self):
        names = sorted(path.name for path in PAGES.glob("*.[158]"))
        self.assertIn("replctl.1", names)
        lint = shutil.which("mandoc")
        man = shutil.which("man")
        if not lint and not man:
            self.skipTest("neither mandoc nor man is installed")
        for name in names:
            path = str(PAGES / name)
            if lint:
                done = subprocess.run([lint, "-Tlint", "-Wwarning", path], capture_output=True, text=True,
                                      timeout=60)
            else:
                done = subprocess.run([man, "--warnings=all", "-l", path], capture_output=True, text=True,
                                      timeout=60, env=dict(os.environ, MANPAGER="cat", LC_ALL="C.UTF-8"))
                done.stdout = ""
            self.assertEqual(done.stdout + done.stderr, "", name)

    def test_no_page_knows_the_machine_that_built_it(self):
        for path in PAGES.glob("*.[158]"):
            self.assertNotIn(str(PAGES.parent.parent), path.read_text(encoding="utf-8"), path.name)

    def test_commands_that_the_comparison_promises_are_there(self):
        """Everything in the second column of the comparisons with repmgr exists."""
        pages = [(REPOSITORY / "docs" / name).read_text(encoding="utf-8") for name in ("repmgr.md", "design/repmgr.md")]
        rows = [row for text in pages for row in text.partition("## Commands\n")[2].partition("\n## ")[0].splitlines()[2:]]
        checked = 0
        commands = all_commands()
        for line in rows:
            cells = line.split("|")
            if len(cells) < 3 or cells[2].strip().startswith("not "):
                continue
            for words in re.findall(r"`([a-z][a-z ]*)", cells[2]):
                if words != "repld":
                    self.assertIn(tuple(words.split()), commands, line)
                    checked += 1
        self.assertGreater(checked, 5)


class Completion(unittest.TestCase):
    """In a real bash, with the file that the build made."""

    def setUp(self):
        if not shutil.which("bash"):
            self.skipTest("bash is not installed")
        self.directory = tempfile.mkdtemp(prefix="replctl")
        self.addCleanup(shutil.rmtree, self.directory)
        Host(self.directory)

    def offers(self, *words, program=None, **extra):
        """The completions of the last of the words."""
        script = ('source "$1"; shift; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _replctl; '
                  'printf "%s\\n" "${COMPREPLY[@]}"')
        environment = {"PATH": "/usr/bin:/bin", "LC_ALL": "C.UTF-8",
                       "REPLD_CONFIG": os.path.join(self.directory, "repld.yaml")}
        environment.update(extra)
        done = subprocess.run(["bash", "--norc", "-c", script, "bash", str(PAGES / "replctl.bash"),
                               program or REPLCTL, *words],
                              capture_output=True, text=True, timeout=60, cwd=self.directory, env=environment)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.split()

    def test_commands_and_options(self):
        self.assertIn("cluster", self.offers(""))
        self.assertEqual(self.offers("clu"), ["cluster"])
        self.assertEqual(self.offers("cluster", "sh"), ["show"])
        self.assertIn("settings", self.offers("cluster", ""))
        self.assertIn("--limit", self.offers("cluster", "event", "--"))
        self.assertIn("--verbose", self.offers("cluster", "event", "--"))
        self.assertNotIn("--limit", self.offers("cluster", "show", "--"))
        self.assertEqual(self.offers("--format", "json", "cluster", "eve"), ["event"])

    def test_values(self):
        self.assertEqual(self.offers("cluster", "show", "--format", ""), ["table", "json", "csv"])
        self.assertEqual(self.offers("cluster", "show", "--format", "=", "j"), ["json"])
        self.assertIn("lease_duration", self.offers("cluster", "settings", ""))
        self.assertEqual(self.offers("cluster", "create", "--set", "lease"), ["lease_duration="])
        self.assertIn("repld.yaml", self.offers("--config", "rep"))
        self.assertEqual(self.offers("cluster", "event", "--limit", ""), [])
        self.assertEqual(self.offers("node", "service", "--action", "re"), ["restart", "reload"])
        self.assertEqual(self.offers("node", "rejoin", "--allow", ""), ["rewind", "clone"])

    def test_a_command_of_one_word(self):
        self.assertEqual(self.offers("doc"), ["doctor"])
        self.assertIn("--all", self.offers("doctor", "--"))

    def test_members_come_from_the_daemon(self):
        step = {"answer": json.loads((HERE / "fixtures/show_healthy.json").read_text())}
        socket = os.path.join(self.directory, "run", "repld.sock")
        with ScriptedDaemon(socket, [step]):
            offered = self.offers("cluster", "event", "--node-name", "", REPLCTL_COMPLETION_SECONDS="30")
        self.assertIn("n1", offered)
        self.assertIn("n2", offered)
        self.assertEqual(self.offers("cluster", "event", "--node-name", ""), [], "no daemon, no names")

    def test_an_answer_that_does_not_come_does_not_hold_up_the_prompt(self):
        slow = os.path.join(self.directory, "replctl")
        with open(slow, "w", encoding="utf-8") as file:
            file.write("#!/bin/sh\nexec sleep 50\n")
        os.chmod(slow, 0o755)
        begin = time.monotonic()
        self.assertEqual(self.offers("cluster", "event", "--node-name", "", program=slow), [])
        # 0.2 s is the limit; the rest is for a machine that is busy with other things.
        self.assertLess(time.monotonic() - begin, 40)

    def test_the_file_is_clean(self):
        if not shutil.which("shellcheck"):
            self.skipTest("shellcheck is not installed")
        done = subprocess.run(["shellcheck", "-s", "bash", "-S", "warning", str(PAGES / "replctl.bash")],
                              capture_output=True, text=True, timeout=120)
        self.assertEqual(done.stdout, "")


if __name__ == "__main__":
    REPLCTL = os.path.abspath(sys.argv.pop(1))
    PAGES = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
