"""A small tree in a folder of its own, for the tests of the rules."""
import contextlib
import io
import pathlib
import tempfile
import textwrap
import unittest

import tidy
from tree import Tree


def outcome(main, *arguments):
    """(exit code, output)"""
    with contextlib.redirect_stdout(io.StringIO()) as output:
        return main(*arguments), output.getvalue()


class RuleTest(unittest.TestCase):
    def setUp(self):
        place = tempfile.TemporaryDirectory(prefix="repld-tidy-test-")
        self.addCleanup(place.cleanup)
        self.root = pathlib.Path(place.name)

    def write(self, path, text):
        target = self.root / path
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(textwrap.dedent(text), encoding="utf-8")

    def program(self, name, script):
        self.write(f"build/bin/{name}", f"#!/bin/sh\n{script}\n")
        (self.root / "build/bin" / name).chmod(0o755)
        return str(self.root / "build/bin" / name)

    def assert_skipped(self, result, reason):
        self.assertEqual(result[0], 77)
        self.assertRegex(result[1], f"(?m)^skipped: .*{reason}")

    def found(self, *rules):
        """path:line of each finding of the rules."""
        return [f"{each.path}:{each.line}" for each in tidy.findings(Tree(self.root), rules)]
