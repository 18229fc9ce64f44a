#!/usr/bin/python3
"""Each rule on a small tree that breaks it, and on one that does not."""
import os
import shutil
import textwrap
import unittest
from unittest import mock

import alerts
import clang_format
import cpp_text
import rules_book
import rules_code
import rules_docs
import rules_monitoring
import rules_python
import rules_reference
import rules_text
import rules_tools
import tidy
from small_tree import RuleTest, outcome
from tree import Tree


class Code(RuleTest):
    def test_core_includes_itself_and_the_standard_library(self):
        self.write("lib/core/a.cpp", '#include "core/b.hpp"\n#include <vector>\n')
        self.assertEqual(self.found(rules_code.core_is_pure), [])
        self.write("lib/core/a.cpp", '#include "net/b.hpp"\n#include <thread>\n#include <unistd.h>\n#include <map>\n')
        self.assertEqual(self.found(rules_code.core_is_pure), [f"lib/core/a.cpp:{line}" for line in (1, 2, 3)])

    def test_parts_of_the_node_are_included_in_the_core_alone(self):
        self.write("lib/core/node.hpp", '#include "core/node/voter.hpp"\n')
        self.write("daemon/a.cpp", '#include "core/node.hpp"\n#include "core/node/voter.hpp"\n')
        self.assertEqual(self.found(rules_code.node_has_one_door), ["daemon/a.cpp:2"])

    def test_messages_are_not_compared(self):
        self.write("daemon/a.cpp", 'why.hint == clone_hint;\ne.message.find("x");\n// outside text\ne.message == "x";\n\na.text != b.text;\n')
        self.assertEqual(self.found(rules_code.wording_decides_nothing), ["daemon/a.cpp:1", "daemon/a.cpp:2"])

    def test_causes_are_not_compared_by_name(self):
        self.write("daemon/a.cpp", 'w.check.name() == "disk";\nw.check == cause_id::disk;\nprint(w.check.name());\n'
                                   'w.check == reported_cause::named("disk");\nname != w.check.name();\n')
        self.assertEqual(self.found(rules_code.causes_are_not_strings), [f"daemon/a.cpp:{line}" for line in (1, 4, 5)])

    def test_a_clone_is_advised_in_one_place(self):
        for path in ("daemon/a.cpp", "lib/core/next_step.cpp"):
            self.write(path, 'f("run replctl standby "\n  "clone");\n')
        self.assertEqual(self.found(rules_code.repairs_have_one_adviser), ["daemon/a.cpp:1"])

    def test_only_the_owner_changes_the_role_of_the_server(self):
        self.write("daemon/server/a.cpp", "postgres::server_controller server;\n")
        self.write("daemon/features/probes/a.cpp", "server->stop();\nserver_controller& own;\nserver->borrow([](auto& s) {});\n")
        self.assertEqual(self.found(rules_code.server_has_one_owner), ["daemon/features/probes/a.cpp:2", "daemon/features/probes/a.cpp:3"])

    def test_features_stay_out_of_the_failovers_session(self):
        self.write("daemon/server/a.cpp", "server.failover_query(sql);\n")
        self.write("daemon/features/probes/a.cpp", '#include "postgres/server/session/link.hpp"\nserver.query_value(sql);\ns.failover_query(sql);\n')
        self.assertEqual(self.found(rules_code.failover_has_its_own_session), ["daemon/features/probes/a.cpp:1", "daemon/features/probes/a.cpp:3"])

    def test_features_have_no_loop_or_timer(self):
        self.write("daemon/features/a/a.cpp", "while (!node_.host.stopped()) {\nasio::steady_timer timer_;\nwhile (!done && !host_.stopped()) {\n")
        self.write("daemon/operations/b.cpp", "asio::steady_timer limit;\nco_await host.beat.next(limit, interval);\n")
        self.assertEqual(self.found(rules_code.background_work_is_scheduled),
                         ["daemon/features/a/a.cpp:1", "daemon/features/a/a.cpp:2", "daemon/operations/b.cpp:2"])

    def test_features_include_each_other_only_as_listed(self):
        self.write("daemon/README.md", "| 1 | [node](node/README.md) |\n| 2 | [features](features/README.md) |\n")
        self.write("daemon/features/probes/a.cpp", "".join(f'#include "features/{each}/a.hpp"\n' for each in ("probes", "slots", "hooks")))
        self.write("daemon/helpers/gate/a.cpp", '#include "node/host.hpp"\n')
        self.assertEqual(self.found(rules_code.daemon_has_layers), ["daemon/features/probes/a.cpp:3", "daemon/helpers/gate/a.cpp:1"])

    def test_folders_of_lib_form_no_cycle(self):
        self.write("lib/storage/a.hpp", '#include "process/b.hpp"\n')
        self.write("lib/process/b.hpp", '#include "async/spawn.hpp"\n')
        self.write("lib/async/spawn.hpp", "\n")
        self.assertEqual(self.found(rules_code.includes_go_one_way), [])
        self.write("lib/process/b.hpp", '\n#include "storage/a.hpp"\n')
        self.assertEqual(self.found(rules_code.includes_go_one_way), ["lib/process/b.hpp:2", "lib/storage/a.hpp:1"])

    def test_directories_of_the_daemon_include_lower_layers_only(self):
        self.write("daemon/README.md", "| 1 | [node](x) |\n| 2 | [policy](x) |\n| 2 | [server](x) |\n")
        self.write("daemon/policy/a.cpp", '#include "policy/a.hpp"\n#include "node/b.hpp"\n')
        self.assertEqual(self.found(rules_code.daemon_has_layers), [])
        self.write("daemon/server/c.hpp", '#include "policy/a.hpp"\n')
        self.write("daemon/node/b.hpp", '\n#include "policy/a.hpp"\n')
        self.write("daemon/unlisted/d.hpp", "\n")
        self.assertEqual(sorted(self.found(rules_code.daemon_has_layers)),
                         ["daemon/node/b.hpp:2", "daemon/server/c.hpp:1", "daemon/unlisted/d.hpp:1"])

    def test_net_and_postgres_are_apart(self):
        self.write("lib/async/asio.hpp", "\n")
        self.write("lib/net/tls.hpp", "\n")
        self.write("lib/postgres/a.cpp", '#include "async/asio.hpp"\n#include "net/tls.hpp"\n')
        self.assertEqual(self.found(rules_code.includes_go_one_way), ["lib/postgres/a.cpp:2"])

    def test_nothing_in_lib_includes_a_program(self):
        self.write("daemon/runtime/daemon.hpp", "\n")
        self.write("lib/net/a.cpp", '#include "daemon/runtime/daemon.hpp"\n#include "runtime/daemon.hpp"\n#include "../cli/b.hpp"\n')
        self.assertEqual(self.found(rules_code.includes_go_one_way), [f"lib/net/a.cpp:{line}" for line in (1, 2, 3)])

    def test_programs_do_not_include_each_other(self):
        self.write("daemon/version.hpp.in", "\n")
        self.write("cli/text.hpp", "\n")
        self.write("daemon/a.cpp", '#include "version.hpp"\n#include "cli/text.hpp"\n#include "text.hpp"\n')
        self.assertEqual(self.found(rules_code.programs_are_apart), ["daemon/a.cpp:2", "daemon/a.cpp:3"])

    def test_asio_is_included_in_one_place(self):
        self.write("lib/async/asio.hpp", "#include <boost/asio/ip/tcp.hpp>\n")
        self.write("tests/a.cpp", "#include <boost/asio.hpp>\n")
        self.assertEqual(self.found(rules_code.asio_has_one_door), ["tests/a.cpp:1"])

    def test_forbidden_calls(self):
        bad = ("std::this_thread::sleep_for(1s);", "::usleep(1);", 'std::system("ls");', 'system("ls");',
               'popen("ls", "r");', "std::chrono::system_clock::now();", "std::rand();", "gettimeofday(&t, nullptr);")
        good = ("// popen( is refused", 'log("system( clock");', "file_system(x);", "a.system(x);", "strand(x);")
        self.write("cli/a.cpp", "\n".join(bad + good) + "\n")
        self.assertEqual(self.found(rules_code.forbidden_calls), [f"cli/a.cpp:{i}" for i in range(1, len(bad) + 1)])

    def test_the_core_reads_no_clock(self):
        for path in ("lib/core/a.cpp", "lib/net/a.cpp", "tests/a.cpp"):
            self.write(path, "\nauto t = std::chrono::steady_clock::now();\n")
        self.assertEqual(self.found(rules_code.forbidden_calls), ["lib/core/a.cpp:2"])

    def test_lengths(self):
        self.write("lib/net/long.cpp", "int a;\n" * (rules_code.FILE_LINES + 1))
        self.write("lib/net/wide.cpp", "\n// " + "x" * rules_code.COLUMNS + "\n")
        body = "    g();\n" * (rules_code.FUNCTION_LINES - 2)
        self.write("lib/net/fits.cpp", "void f() {\n" + body + "}\n")
        self.write("lib/net/deep.cpp", "\nnamespace x {\nvoid f() {\n    g();\n" + body + "}\n}\n")
        self.write("tests/deep.py", "def f():\n" + "    g()\n" * rules_code.FUNCTION_LINES)
        self.assertEqual(self.found(rules_code.files_are_short), [f"lib/net/long.cpp:{rules_code.FILE_LINES + 1}"])
        self.assertEqual(self.found(rules_code.lines_fit), ["lib/net/wide.cpp:2"])
        self.assertEqual(self.found(rules_code.functions_are_short), ["lib/net/deep.cpp:3", "tests/deep.py:1"])

    def test_headers(self):
        self.write("lib/net/a.hpp", "// a\n#pragma once\n")
        self.write("lib/net/b.hpp", "// #pragma once\n")
        self.assertEqual(self.found(rules_code.headers_have_pragma_once), ["lib/net/b.hpp:1"])


class Cpp(unittest.TestCase):
    def functions(self, text):
        return list(cpp_text.functions_of(cpp_text.code_of(textwrap.dedent(text))))

    def test_comments_and_literals_are_blanked_in_place(self):
        code = cpp_text.code_of('a("x//y"); // b\n/* c\n*/ d(\'"\', R"(e\n)"); 1\'000;\n')
        words = [line.split() for line in code.splitlines()]
        self.assertEqual(words, [["a(", ");"], [], ["d(", ","], [");", "1'000;"]])

    def test_functions(self):
        self.assertEqual(self.functions("""\
            #define twice(x) { x; x; }
            namespace a {
            struct b : c<int> {
                b(int x) : x_{x}, y_(x) {
                    f();
                }
                int x_{0}, y_ = 1;
                bool operator==(const b&) const { return true; }
            };
            enum class e { one, two };
            const std::map<int, int> table = {{1, 2}, {f(3), 4}};
            template <class T>
            auto free(T t) -> int
            {
                auto g = [&](int i) { if (i) { h(); } };
                return g(t);
            }
            }
            """), [("b", 4, 3), ("operator==", 8, 1), ("free", 12, 6)])


class Text(RuleTest):
    def test_whitespace(self):
        self.write("a.sh", "#!/bin/sh\ntrue \nif\ttrue\nend")
        self.assertEqual(self.found(rules_text.clean_whitespace), ["a.sh:2", "a.sh:3", "a.sh:4"])

    def test_unfinished_words(self):
        words = ("TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK", "a stu" + "b", "unimple" + "mented")
        self.write("a.cpp", "".join(f"// {word}\n" for word in words) + 'mkstemp("fileXXXXXX");\n')
        self.write("a.md", words[0] + "\n")
        self.assertEqual(self.found(rules_text.finished), [f"a.cpp:{i}" for i in range(1, len(words) + 1)])

    def test_encoding(self):
        self.write("empty.py", "")
        (self.root / "a.cpp").write_bytes("// é\n".encode("latin-1"))
        self.assertEqual(self.found(rules_text.encoded_in_utf8), ["a.cpp:1"])


class Tools(RuleTest):
    @unittest.skipUnless(shutil.which("shellcheck"), "no shellcheck")
    def test_shell(self):
        self.write("run", "#!/bin/sh\ncd $1 || exit\n")
        self.write("good.sh", '#!/bin/sh\ncd "$1" || exit\n')
        self.assertEqual(self.found(rules_tools.scripts_pass_shellcheck), ["run:2"])

    @unittest.skipUnless(rules_tools.systemd_works(), "no systemd-analyze")
    def test_units(self):
        self.write("good.service", "[Service]\nExecStart=/nowhere/program --flag\n")
        self.write("bad.service", "[Service]\nExecStart=/bin/true\nRestrat=always\n")
        self.assertEqual(self.found(rules_tools.units_pass_systemd), ["bad.service:3"])

    @unittest.skipUnless(rules_tools.systemd_works(), "no systemd-analyze")
    def test_drop_ins(self):
        self.write("good@.service.d/a.conf", "[Service]\nExecStartPre=+/nowhere/program --of %i\n")
        self.write("good.service.d/a.conf", "[Unit]\nAfter=other.service\n")
        self.write("bad.service.d/a.conf", "[Service]\nExecStartPre=+/bin/true\nExecStratPre=/bin/true\n")
        self.write("worse.service.d/a.conf", "[Service]\nExecStartPre=program without path %q\n")
        self.write("not/a/unit.conf", "Restrat=always\n")
        self.assertEqual(self.found(rules_tools.drop_ins_pass_systemd),
                         ["bad.service.d/a.conf:3", "worse.service.d/a.conf:1"])

    @unittest.skipUnless(clang_format.program(), "no clang-format of that version")
    def test_format(self):
        self.write(".clang-format", "BasedOnStyle: Google\n")
        self.write("good.cpp", "int a;\n")
        self.write("bad one.cpp", "int a;\nint  b;\n")
        self.assertEqual(clang_format.differing(Tree(self.root), clang_format.program()), {"bad one.cpp": [2]})
        self.assertEqual(clang_format.main([str(self.root / "gone")]), 2)


class Python(RuleTest):
    @unittest.skipUnless(shutil.which("pyflakes3"), "no pyflakes")
    def test_names(self):
        self.write("tests/a.py", "import os\nimport sys\n\n\ndef f():\n    unused = 1\n    return sys.path + undefined\n")
        self.write("program", "#!/usr/bin/python3\nimport os\n")
        self.assertEqual(self.found(rules_python.python_passes_pyflakes),
                         ["program:2", "tests/a.py:1", "tests/a.py:6", "tests/a.py:7"])

    @unittest.skipUnless(shutil.which("mypy"), "no mypy")
    def test_attributes_and_calls(self):
        self.write("tests/a/tools.py", "class Host:\n    def stop(self):\n        return 1\n")
        self.write("tests/a/use.py", """\
            from tools import Host


            def use(how):
                Host().stop(how)
                Host().start()
                return Host().stop() + how
            """)
        self.write("tests/b/tools.py", "import pathlib\npathlib.Paht()\n")
        self.assertEqual(self.found(rules_python.python_passes_mypy),
                         ["tests/a/use.py:5", "tests/a/use.py:6", "tests/b/tools.py:2"])

    @unittest.skipUnless(shutil.which("mypy"), "no mypy")
    def test_annotations_outside_of_tests(self):
        self.write("good.py", "def f(x: int) -> int:\n    return x\n")
        self.write("tests/good.py", "def f(x):\n    return x\n")
        self.write("tools/bad.py", "def f(x):\n    return x\n\n\ndef g(x: int) -> str:\n    return x\n")
        self.assertEqual(self.found(rules_python.python_passes_mypy), ["tools/bad.py:1", "tools/bad.py:6"])


class Everything(RuleTest):
    def test_every_rule_is_run(self):
        for module in (rules_code, rules_text, rules_docs, rules_book, rules_reference, rules_monitoring, rules_tools,
                       rules_python):
            self.assertTrue(set(module.RULES) <= set(tidy.RULES))

    def test_a_tool_that_crashes_or_is_killed_fails(self):
        self.write("a.sh", "#!/bin/sh\n")
        self.write("a.py", "\n")
        self.enterContext(mock.patch.dict(os.environ, PATH=str(self.root / "build/bin")))
        for name, rule in (("shellcheck", rules_tools.scripts_pass_shellcheck), ("pyflakes3", rules_python.python_passes_pyflakes),
                           ("mypy", rules_python.python_passes_mypy)):
            for script in ("exit 1", "kill -9 $$"):
                self.program(name, script)
                self.assertEqual(len(self.found(rule)), 1, (name, script))

    def test_a_missing_tool_skips_the_entry_but_hides_no_finding(self):
        self.write("README.md", "# r\n")
        rules_tools.systemd_works()  # its result is cached for the other tests
        self.enterContext(mock.patch.dict(os.environ, PATH=str(self.root)))
        for module, tool in ((tidy, "shellcheck, pyflakes3, mypy"), (clang_format, "clang-format"), (alerts, "promtool")):
            self.assert_skipped(outcome(module.main, [str(self.root)]), tool)
        self.write("README.md", "# r \n")
        self.assertEqual(tidy.main([str(self.root)]), 1)

    @mock.patch("rules_tools.missing", list)
    def test_exit_codes(self):
        self.write("README.md", "# r\n")
        self.assertEqual(tidy.main([str(self.root)]), 0)
        self.write("README.md", "# r \n")
        self.assertEqual(tidy.main([str(self.root)]), 1)
        self.assertEqual(tidy.main([str(self.root / "gone")]), 2)


if __name__ == "__main__":
    unittest.main()
