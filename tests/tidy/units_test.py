#!/usr/bin/python3
"""The rules for units and image: the files of this checkout keep them, and each line that they need counts."""
import pathlib
import re
import unittest

import rules_units
from tidy_test import RuleTest
from tree import Tree

HERE = Tree(pathlib.Path(__file__).resolve().parents[2])


class Units(RuleTest):
    def setUp(self):
        super().setUp()
        templates = map(rules_units.template_path, (rules_units.DAEMON, rules_units.GUARD))
        for path in (*rules_units.WANTED, *templates, rules_units.COMPOSE, rules_units.ENDING):
            self.write(path, HERE.text(path))

    def test_this_checkout(self):
        self.assertEqual(self.found(*rules_units.RULES), [])

    def test_every_wanted_line_counts(self):
        for path, patterns in rules_units.WANTED.items():
            for pattern in patterns:
                text = HERE.text(path)
                self.write(path, "\n".join(line for line in text.splitlines() if not re.fullmatch(pattern, line)))
                self.assertEqual(self.found(rules_units.end_of_a_host_is_orderly), [f"{path}:1"], pattern)
                self.write(path, text)

    def test_the_daemon_gets_its_time(self):
        self.write(rules_units.ENDING, "constexpr duration last_stop_limit = std::chrono::seconds(90);\n")
        self.assertEqual(len(self.found(rules_units.a_host_waits_for_its_daemon)), 2)

    def test_a_template_follows_its_unit(self):
        self.write(rules_units.DAEMON, HERE.text(rules_units.DAEMON).replace("Restart=always", "Restart=no"))
        self.assertEqual(self.found(rules_units.templates_match_their_units), [f"{rules_units.DAEMON}:1"])

    def test_data_below_usr_local(self):
        self.write(rules_units.GUARD, "[Service]\nProtectSystem=full\n")
        self.assertEqual(self.found(rules_units.data_may_lie_anywhere), [f"{rules_units.GUARD}:2"])


if __name__ == "__main__":
    unittest.main()
