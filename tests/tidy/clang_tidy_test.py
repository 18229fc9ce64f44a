#!/usr/bin/python3
"""The files that clang-tidy reads, its findings, and the passes that are remembered."""
import json
import os
import shutil
import subprocess
import unittest
from unittest import mock

import clang_tidy
from small_tree import RuleTest, outcome

WRONG = "inline bool {}(int x) {{ return x == x; }}\n"


class Repository(RuleTest):
    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=a", "-c", "user.email=a@example.org", *words], cwd=self.root,
                       capture_output=True, check=True)

    def commit(self, files):
        for path, text in files.items():
            self.write(path, text)
        self.git("init")
        self.git("add", "-A")
        self.git("commit", "-m", "files")

    def lint(self, *words):
        return outcome(clang_tidy.main, ["--since", "HEAD", *words], self.root)


class Changes(Repository):
    def test_new_lines(self):
        self.commit({"a.cpp": "1\n", "b c.cpp": "1\n", "d.cpp": "1\n2\n3\n", "gone.cpp": "4\n"})
        self.git("config", "color.ui", "always")
        self.git("mv", "d.cpp", "moved.cpp")
        self.git("rm", "gone.cpp")
        for path in ("a.cpp", "b c.cpp", "e.hpp", "e.txt"):
            self.write(path, "1\n2\n")
        self.assertEqual(clang_tidy.changed(self.root, "HEAD"), {"a.cpp": [[2, 2]], "b c.cpp": [[2, 2]], "e.hpp": clang_tidy.WHOLE_FILE})

    def test_nothing_to_check(self):
        self.commit({"a.cpp": "1\n"})
        self.assertEqual(self.lint(), (0, "tidy.clang: no C++ file has new lines since HEAD\n"))
        self.assert_skipped(outcome(clang_tidy.main, [], self.root), clang_tidy.BASE)
        self.write("a.cpp", "2\n")
        with mock.patch("clang_tidy.program", return_value=None):
            self.assert_skipped(self.lint(), "clang-tidy")


@unittest.skipUnless(clang_tidy.program(), "no clang-tidy of that version")
class Checks(Repository):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=str(self.root / "cache")))
        self.root = self.root.resolve() / "clone"
        self.commit({".clang-tidy": "Checks: '-*,misc-redundant-expression'\nWarningsAsErrors: '*'\n", ".gitignore": "build\n",
                     "lib/a.cpp": WRONG.format("old"), "lib/b.cpp": "#error not to be read\n",
                     "lib/c.cpp": '#include "sub/outer.hpp"\n', "lib/sub/outer.hpp": '#include "../a.hpp"\n', "lib/a.hpp": ""})
        self.configure()

    def configure(self, option=""):
        """a.cpp and b.cpp are compiled as one, c.cpp alone."""
        self.write("build/release/Unity/unity_0.cxx", f'#include "{self.root}/lib/a.cpp"\n#include "{self.root}/lib/b.cpp"\n')
        command = f"ccache c++ -I{self.root}/lib {option} -Werror --param=a=1 -Winvalid-pch -include pch.hxx -std=c++20 -o x.o -c"
        self.write("build/release/compile_commands.json", json.dumps([
            {"directory": str(self.root), "file": path, "command": f"{command} {path}"}
            for path in ("build/release/Unity/unity_0.cxx", "lib/c.cpp")]))

    def assert_lint(self, code, text, *words):
        found, output = self.lint(*words)
        self.assertEqual(found, code, output)
        self.assertIn(text, output)
        return output

    def test_only_new_lines_count_and_only_their_file_is_read(self):
        self.write("lib/a.cpp", WRONG.format("old") + WRONG.format("added"))
        for _ in range(2):
            self.assertNotIn("a.cpp:1", self.assert_lint(1, "a.cpp:2"))
        self.write("lib/a.cpp", WRONG.format("old") + "int added;\n")
        self.assert_lint(0, "1 files, 0 passed before, 0 failed")
        self.assert_lint(1, "a.cpp:1", str(self.root / "lib/a.cpp"))

    def test_every_changed_file_is_read(self):
        """a.cpp does not include a.hpp, and the build knows neither of the other files."""
        paths = ("lib/a.hpp", "lib/unused.hpp", "tools/unbuilt.cpp")
        for path in paths:
            self.write(path, WRONG.format("added"))
        for path in paths:
            self.assert_lint(1, f"{os.path.basename(path)}:1")

    def test_an_unfinished_run_fails_and_is_not_remembered(self):
        self.write("lib/c.cpp", "int added;\n")
        self.assert_lint(1, "c.cpp: not checked: out of time", "--seconds", "0")
        killed = self.program("killed", f'case "$*" in *repld-tidy-*.cpp*) kill -9 $$;; esac; exec {clang_tidy.program()} "$@"')
        with mock.patch("clang_tidy.program", return_value=killed):
            self.assert_lint(1, "c.cpp: not checked: clang-tidy ended with status -9")
        self.assert_lint(0, "0 passed before")
        self.write("lib/c.cpp", "does not compile\n")
        self.assert_lint(1, "c.cpp: not checked")

    def test_a_pass_holds_in_any_clone_until_an_input_changes(self):
        self.write("lib/c.cpp", '#include "sub/outer.hpp"\nint added;\n')
        self.assert_lint(0, "0 passed before")
        self.root = shutil.move(self.root, self.root.with_name("elsewhere"))
        self.configure()
        self.assert_lint(0, "1 passed before", "--seconds", "0")
        for change in (lambda: self.write("lib/a.hpp", "int included;\n"), lambda: self.configure("-DOTHER"),
                       lambda: self.write(".clang-tidy", "Checks: '-*,misc-static-assert'\n")):
            change()
            self.assert_lint(0, " 0 passed before")

    def test_a_file_that_is_edited_during_the_run_is_not_remembered(self):
        self.write("lib/c.cpp", WRONG.format("added"))
        editing = self.program("editing", f'case "$*" in *repld-tidy-*.cpp*) : >{self.root}/lib/c.cpp;; esac; exec {clang_tidy.program()} "$@"')
        with mock.patch("clang_tidy.program", return_value=editing):
            self.lint()
        self.write("lib/c.cpp", WRONG.format("added"))
        self.assert_lint(1, "c.cpp:1")


if __name__ == "__main__":
    unittest.main()
