#!/usr/bin/python3
"""The rules about pages and samples, each on a small tree that breaks it, and on one that does not."""
import unittest

import rules_book
import rules_docs
import rules_monitoring
import rules_reference
from small_tree import RuleTest

class Docs(RuleTest):
    def test_readme_per_folder(self):
        self.write("lib/a/a.cpp", "\n")
        self.write("lib/b/b.cpp", "\n")
        self.write("lib/b/README.md", "# b\n")
        self.assertEqual(self.found(rules_docs.folders_have_readme), ["lib/a/README.md:1"])

    def test_examples(self):
        self.write("docs/a.md", "# One\n```\n# on n1\n```\n## Two\n```text\n```\n```sh\n```\n")
        self.write("tests/a.py", 'example("a.md#one")\n')
        self.assertEqual(self.found(rules_docs.examples_are_run), ["docs/a.md:8"])

    def test_links(self):
        self.write("README.md", """\
            # The Title, said
            [a](lib/a.md) [b](lib/a.md#two-words) [c](#the-title-said) [d](https://example.org/x)
            [e](lib/b.md)
            [f](lib/a.md#three)
            ```
            [g](in/code.md)
            ```
            """)
        self.write("lib/a.md", "## Two words\n")
        self.assertEqual(self.found(rules_docs.links_lead_somewhere), ["README.md:3", "README.md:4"])

    def test_tables(self):
        self.write("lib/a/one.hpp", "\n")
        self.write("lib/a/cmd_x.cpp", "\n")
        self.write("lib/a/README.md", """\
            | file | what |
            |---|---|
            | `one`, `cmd_*` | `not_a_file` |
            | `two` | gone |

            | name | what |
            |---|---|
            | `register.json` | made at run time |
            """)
        self.assertEqual(self.found(rules_docs.tables_name_what_exists), ["lib/a/README.md:4"])

    def test_rows(self):
        for name in ("one.hpp", "two.cpp", "cmd_x.cpp", "plain.cpp", "other.cpp"):
            self.write(f"lib/a/{name}", "\n")
        self.write("lib/a/README.md", """\
            | file | what |
            |---|---|
            | `one`, `cmd_*` | not `other` |
            | plain, two.cpp | |

            | name | what |
            |---|---|
            | `other` | no file |
            """)
        self.write("lib/b/free.cpp", "\n")
        self.write("lib/b/README.md", "Without a table.\n")
        self.assertEqual(self.found(rules_docs.sources_have_a_row), ["lib/a/other.cpp:1"])

    def test_paths_in_prose(self):
        self.write("lib/net/tls.hpp", "\n")
        self.write("docs/a.md", "`lib/net/tls.hpp` `net/gone.hpp` `../lib/net`\n`lib/gone` `tests/x.py -k y`\n")
        self.assertEqual(self.found(rules_docs.paths_in_prose_exist), ["docs/a.md:2"] * 2)

    def test_pages_that_programs_print(self):
        self.write("docs/a.md", "## Two words\n")
        self.write("cli/good.cpp", 'say("See \\"Two "\n    "words\\" in docs/a.md.");\n')
        self.write("cli/heading.cpp", 'say("See \\"Other "\n    "words\\" in docs/a.md.");\n')
        self.write("cli/page.cpp", 'say("See docs/b.md.");\n')
        self.assertEqual(self.found(rules_docs.printed_pages_exist), ["cli/heading.cpp:2", "cli/page.cpp:1"])


class Book(RuleTest):
    def setUp(self):
        super().setUp()
        self.write("docs/design/rules.md", """\
            ### R1 Durable first
            Text.
            - *Switch:* `durable`

            ### R12 Clocks
            `clock` `tick`
            """)

    def test_cited_rules(self):
        self.write("lib/core/a.cpp", "// R1, R12\nint x = 1;  // R2\n")
        self.write("tests/a.py", '"""R13."""\n')
        self.assertEqual(self.found(rules_book.cited_rules_are_told), ["lib/core/a.cpp:2", "tests/a.py:1"])

    def test_schedules(self):
        self.write("docs/design/more.md", """\
            ### R13 Told
            - *Prevents:* Two primaries.
            - *Prevents:* Three.

            ### R14 Untold
            It *prevents* much.

            ## R15 is no rule
            ### R16 The last one
            """)
        self.assertEqual(self.found(rules_book.rules_tell_what_they_prevent),
                         ["docs/design/more.md:5", "docs/design/more.md:9",
                          "docs/design/rules.md:1", "docs/design/rules.md:5"])

    def test_sections(self):
        bad = ("sec" + "tion 5.4", "Sec" + "tions 4 to 6", "DES" + "IGN 5.4")
        good = ("a section of repld.yaml", "R1: the design")
        self.write("guard/a.hpp", "".join(f"// {text}\n" for text in bad + good))
        self.assertEqual(self.found(rules_book.rules_are_cited_by_number), [f"guard/a.hpp:{i}" for i in (1, 2, 3)])

    def test_switches(self):
        self.write("lib/core/rules.hpp", """\
            enum class rule {
                durable,  // R1 Durable first
                clock,    // R12 Clocks: also slow ones
                tick,     // R1 Durable first
                late,     // R12 Clocks
                other,    // R12 Time
                without,  // of no rule
                count_
            };
            """)
        self.assertEqual(self.found(rules_book.switches_are_told),
                         [f"lib/core/rules.hpp:{line}" for line in (4, 5, 6, 7)])


class Reference(RuleTest):
    def setUp(self):
        super().setUp()
        self.write("cli/exit_codes.hpp", "enum class exit_code : int {\n    done = 0,\n    usage = 1  // 2\n};\n")
        self.write("lib/core/settings.cpp", '{"max_lag",\n "how far"}, {"strict", "never"}')
        self.write("lib/core/node.cpp", """\
            say(bad ? severity::error : severity::info,
                "fence", "text");
            say(severity::info, "", "no event");
            // severity::info, "gone"
            """)
        self.write("daemon/a.cpp", 'n.name = well ? "works" : "refused";\ntell({severity::info, "replay_" + action, "x"});\n')
        self.write("daemon/report/status/http_answers.cpp", '{{"/", is_primary}, {"/read-only", is_readable}}')
        self.write("daemon/report/status/http.cpp", 'if (request.path == "/metrics") {')
        self.write("daemon/report/status/metrics.cpp", 'to.gauge("repld_up", "1 while it is.", 1);')

    def page(self, **changed):
        tables = {"Exit codes": "`0`, `1`", "Cluster settings": "`max_lag`, `strict`", "Events":
                  "`fence`, `works`, `refused`, `replay_paused`", "HTTP": "`/`, `/read-only`, `/metrics`",
                  "Metrics": "`repld_up`"}
        tables.update(changed)
        self.write("docs/reference.md", "".join(f"## {heading}\n| name | `x` |\n|---|---|\n| {names} | `y` |\n"
                                                for heading, names in tables.items()))
        return self.found(rules_reference.reference_is_complete)

    def test_whole(self):
        self.assertEqual(self.page(), [])

    def test_each_table(self):
        for heading in rules_reference.TABLES:
            self.assertGreater(len(self.page(**{heading: "none"})), 0, heading)

    def test_what_nobody_knows(self):
        self.assertEqual(self.page(Metrics="`repld_up`, `repld_down`"), ["docs/reference.md:20"])
        self.assertEqual(self.page(Events="`fence`, `works`, `refused`"), ["docs/reference.md:1"])


class Monitoring(RuleTest):
    RULES = "config/prometheus/a.yml"

    def setUp(self):
        super().setUp()
        self.write("daemon/report/status/metrics.cpp", 'to.gauge("repld_up", "1", 1); label{{"cluster", a}, {"node", b}};')
        self.write("docs/recover.md", "## No primary\n")

    def test_names(self):
        self.write(self.RULES, """\
            # repld_gone
            sum by (cluster) (repld_up{node!=""}) {{ $labels.node }}
            repld_down == 0
            repld_up{host="a"}
            sum by (cluster, host) (repld_up)
            {{ $labels.host }}
            """)
        self.write("config/grafana/a.json", """\
            {"expr": "repld_up{cluster=\\"$cluster\\"}", "legendFormat": "{{node}}",
            "legendFormat": "{{host}}",
            "expr": "repld_up{host=\\"a\\"}",
            "query": "label_values(repld_up, host)"}
            """)
        self.assertEqual(self.found(rules_monitoring.names_are_known),
                         [f"config/grafana/a.json:{line}" for line in (2, 3, 4)]
                         + [f"{self.RULES}:{line}" for line in (3, 4, 5, 6)])

    def test_pages(self):
        self.write(self.RULES, "docs: docs/recover.md#no-primary\ndocs: docs/recover.md#none\ndocs: docs/gone.md\n")
        self.assertEqual(self.found(rules_monitoring.pages_are_there), [f"{self.RULES}:2", f"{self.RULES}:3"])

    def test_cases(self):
        self.write(self.RULES, "- alert: Tested\n- alert: Untested\n")
        self.write(rules_monitoring.CASES, "- alertname: Tested\n")
        self.assertEqual(self.found(rules_monitoring.alerts_have_cases), [f"{self.RULES}:2"])

    def test_dashboards(self):
        self.write("config/grafana/good.json", "{}\n")
        self.write("config/grafana/bad.json", "{\n,}\n")
        self.assertEqual(self.found(rules_monitoring.dashboards_are_json), ["config/grafana/bad.json:2"])


if __name__ == "__main__":
    unittest.main()
