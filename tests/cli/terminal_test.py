#!/usr/bin/python3
"""Output of replctl for terminals only: colours, a progress bar, the token within the command to type.

usage: terminal_test.py REPLCTL
"""
import fcntl
import os
import pty
import re
import shutil
import struct
import subprocess
import sys
import tempfile
import termios
import unittest

from golden import HERE, Host, body_of
from scripted_daemon import ScriptedDaemon

REPLCTL = ""
RED = "\x1b[31m"


class Terminal(unittest.TestCase):
    def setUp(self):
        self.directory = tempfile.mkdtemp(prefix="replctl")
        self.host = Host(self.directory)

    def tearDown(self):
        shutil.rmtree(self.directory)

    def run_command(self, words, steps, columns=0, **extra_env):
        environment = {"PATH": "/usr/bin:/bin", "LC_ALL": "C.UTF-8", "TERM": "xterm",
                       "REPLD_CONFIG": os.path.join(self.directory, "repld.yaml")}
        environment.update(extra_env)
        ours, theirs = pty.openpty()
        fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 50, columns, 0, 0))
        with ScriptedDaemon(os.path.join(self.directory, "run", "repld.sock"), steps):
            process = subprocess.Popen([REPLCTL] + words, env=environment, stdout=theirs,
                                       stderr=theirs, stdin=subprocess.DEVNULL, cwd="/")
            os.close(theirs)
            data = b""
            while True:
                try:
                    part = os.read(ours, 65536)
                except OSError:  # the other end was closed
                    break
                if not part:
                    break
                data += part
            process.wait(timeout=10)
        os.close(ours)
        return data.decode()

    def test_troubles_are_red_unless_colours_are_refused(self):
        step = {"answer": body_of("@show_troubled.json")}
        self.assertIn(RED, self.run_command(["cluster", "show"], [step]))
        self.assertNotIn("\x1b", self.run_command(["cluster", "show"], [step], NO_COLOR="1"))
        self.assertNotIn("\x1b", self.run_command(["cluster", "show"], [step], TERM="dumb"))
        self.assertNotIn("\x1b", self.run_command(["--no-color", "cluster", "show"], [step]))
        rows = self.run_command(["cluster", "show", "--format", "csv"], [step]).split("WARNING")[0]
        self.assertNotIn(RED, rows)

    def test_a_table_drops_columns_to_fit_unless_it_is_wide(self):
        def table(columns, *options):
            text = self.run_command(["cluster", "show", "--no-color", *options], [{"answer": body_of("@show_troubled.json")}], columns)
            return [line for line in text.splitlines() if " | " in line or "-+-" in line]
        whole = table(0)
        self.assertGreater(len(whole[1]), 120)
        self.assertEqual(table(80, "--wide"), whole)
        self.assertEqual(table(len(whole[1])), whole)
        for columns in (80, 120, len(whole[1]) - 1):
            self.assertLessEqual(max(map(len, table(columns))), columns)
            self.assertIn("Status", table(columns)[0])

    def test_every_help_fits_and_loses_nothing(self):
        def words(text):
            return [word for word in text.split() if word != "\\"]
        reference = (HERE.parent.parent / "docs" / "commands.md").read_text(encoding="utf-8")
        commands = [name.split() for name in re.findall(r"(?m)^### (.*)", reference)]
        self.assertGreater(len(commands), 40)
        for command in [[], ["cluster"], ["node"], *commands]:
            whole = self.run_command([*command, "--help"], [])
            for columns in (80, 50):
                text = self.run_command([*command, "--help"], [], columns)
                self.assertLessEqual(max(map(len, text.splitlines())), columns, text)
                self.assertEqual(words(text), words(whole))

    def test_a_wrapped_cell_loses_nothing(self):
        details = "Größe " * 30 + "é" * 200
        event = {"id": 1, "node_id": 1, "node_name": "n1", "event": "promoted", "successful": True, "time": "2026-01-01 00:00:00", "details": details}
        answers = [{"answer": {"exit_code": 0, "result": {"events": [event]}}}]
        narrow = self.run_command(["cluster", "event"], answers, 80).splitlines()
        self.assertLessEqual(max(map(len, narrow)), 80)
        self.assertLessEqual(len(narrow), 7)
        self.assertEqual("".join(narrow[1:]).replace(" ", ""), details.replace(" ", ""))
        text = self.run_command(["cluster", "event"], answers, 140)
        self.assertLessEqual(max(map(len, text.splitlines())), 140)
        cells = [line.rpartition("|")[2] for line in text.splitlines()[2:] if "|" in line]
        self.assertEqual("".join(cells).replace(" ", ""), details.replace(" ", ""))

    def test_connection_strings_are_never_wrapped(self):
        step = {"answer": body_of("@show_troubled.json")}
        narrow = self.run_command(["cluster", "dsn"], [step], 80)
        strings = [line.split(" | ")[2] for line in self.run_command(["cluster", "dsn"], [step]).splitlines() if line.startswith(" writes")]
        self.assertTrue(strings and all(text in narrow for text in strings), narrow)

    def test_errors_are_red_unless_colours_are_refused(self):
        self.assertIn(RED, self.run_command(["clutser"], []))
        self.assertNotIn("\x1b", self.run_command(["--no-color", "clutser"], []))
        self.assertNotIn("\x1b", self.run_command(["clutser"], [], NO_COLOR="1"))

    def test_progress_is_a_bar_and_leaves_a_line_per_step(self):
        def copied(share):
            return {"step": "clone", "text": "copying", "bytes_done": share * 1e9,
                    "bytes_total": 1e9}
        steps = [{"progress": [{"step": "connect", "text": "asking"}, copied(0.1), copied(0.5),
                               copied(1), {"step": "start", "text": "starting PostgreSQL"}],
                  "answer": {"exit_code": 0, "result": {"node": "n2", "cluster": "main"}}}]
        text = self.run_command(["node", "join", "10.0.0.11:7432"], steps)
        self.assertIn("\rclone: copying [##########..........] 50%, 477 MB of 954 MB", text)
        lines = [line.split("\r")[-1] for line in text.replace("\r\n", "\n").split("\n")]
        self.assertTrue(lines[0].startswith("connect: asking"), lines)
        self.assertTrue(lines[1].startswith("clone: copying [####################] 100%"), lines)
        self.assertTrue(lines[2].startswith("start: starting PostgreSQL"), lines)
        self.assertEqual(lines[3], 'joined cluster "main" as node "n2"')

    def test_token_is_repeated_where_it_is_seen_anyway(self):
        answer = {"exit_code": 0, "result": {"token": "k7Qm.s3cr3t", "address": "10.0.0.11:7432",
                                             "expires_seconds": 60}}
        text = self.run_command(["cluster", "token"], [{"answer": answer}])
        self.assertIn("replctl node join 10.0.0.11:7432 --replace --token-file - <<< k7Qm.s3cr3t", text)

    def test_token_is_not_among_the_arguments_of_the_process(self):
        path = os.path.join(self.directory, "run", "repld.sock")
        with ScriptedDaemon(path, [{"then": "hang"}]) as daemon:
            process = subprocess.Popen(
                [REPLCTL, "-f", os.path.join(self.directory, "repld.yaml"), "node", "join", "n1",
                 "--token", "k7Qm.s3cr3t"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            try:
                self.assertTrue(daemon.asked.wait(10))
                with open("/proc/%d/cmdline" % process.pid, "rb") as file:
                    arguments = file.read()
            finally:
                process.kill()
                process.wait()
        self.assertIn(b"--token", arguments)
        self.assertNotIn(b"s3cr3t", arguments)
        self.assertEqual(daemon.requests[0]["args"]["token"], "k7Qm.s3cr3t")


if __name__ == "__main__":
    REPLCTL = os.path.abspath(sys.argv.pop(1))
    unittest.main()
