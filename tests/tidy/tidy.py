#!/usr/bin/python3
"""Reads the code base and fails on bad form, with file, line and rule. Usage: tidy.py [root]"""
import pathlib
import sys

import rules_book
import rules_code
import rules_docs
import rules_monitoring
import rules_python
import rules_reference
import rules_text
import rules_tools
import rules_units
from tree import Tree, skipped

RULES = (rules_code.RULES + rules_text.RULES + rules_docs.RULES + rules_book.RULES + rules_reference.RULES
         + rules_monitoring.RULES + rules_units.RULES + rules_tools.RULES + rules_python.RULES)


def findings(tree, rules=None):
    return sorted({finding for rule in rules or RULES for finding in rule(tree)})


def main(arguments):
    if len(arguments) > 1 or arguments and not pathlib.Path(arguments[0]).is_dir():
        print(__doc__, file=sys.stderr)
        return 2
    tree = Tree(arguments[0] if arguments else pathlib.Path(__file__).resolve().parents[2])
    if not tree.paths:
        print(f"tidy: no files below {tree.root}", file=sys.stderr)
        return 2
    for text in rules_code.long_functions(tree):
        print(f"note: {text}; {rules_code.FUNCTION_AIM} are the aim")
    found = findings(tree)
    for finding in found:
        print(finding)
    print(f"tidy: {len(tree.paths)} files, {len(found)} findings")
    if not found and (missing := rules_tools.missing()):
        return skipped(f"not installed or not working: {', '.join(missing)}; the other rules passed")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
