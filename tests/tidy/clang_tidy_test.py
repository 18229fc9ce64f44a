#!/usr/bin/python3
"""The files that clang-tidy reads, their options, and its findings."""
import json
import subprocess
import unittest

import clang_tidy
from tidy_test import RuleTest
from tree import Tree


class ClangTidy(RuleTest):
    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=a", "-c", "user.email=a@example.org", *words], cwd=self.root,
                       capture_output=True, check=True)

    def commit(self, **files):
        for name, text in files.items():
            self.write(f"{name}.cpp", text)
        self.git("add", "-A")
        self.git("commit", "-m", "files")

    def test_changed_files(self):
        self.git("init", "-b", "main")
        self.commit(a="1\n", b="1\n", c="1\n")
        self.assertIsNone(clang_tidy.changed(self.root))
        self.commit(a="1\n2\n", d="1\n2\n3\n")
        self.assertEqual(clang_tidy.changed(self.root), {"a.cpp": [[2, 2]], "d.cpp": [[1, 3]]})
        self.git("branch", "base")
        self.git("branch", "-u", "base")
        self.assertEqual(set(clang_tidy.changed(self.root)), {"a.cpp", "d.cpp"})
        self.git("mv", "d.cpp", "moved.cpp")
        self.commit(b="2\n")
        self.commit(c="2\n")
        self.write("e.hpp", "5\n")
        self.write("e.txt", "1\n")
        (self.root / "a.cpp").unlink()
        self.assertEqual(set(clang_tidy.changed(self.root)), {"e.hpp", "b.cpp", "c.cpp"})
        self.assertEqual(clang_tidy.changed(self.root, "HEAD"), {"e.hpp": clang_tidy.WHOLE_FILE})
        self.assertIsNone(clang_tidy.changed(self.root, "gone"))

    def build(self):
        """Two files compiled as one, with a precompiled header, and one that is compiled alone."""
        one = self.root / "build/Unity/unity_0.cxx"
        self.write("build/Unity/unity_0.cxx", f'#include "{self.root}/lib/a.cpp"\n#include "{self.root}/lib/b.cpp"\n')
        command = "ccache c++ -I{}/lib -Winvalid-pch -include pch.hxx -std=c++20 -o x.o -c {}"
        self.write("build/compile_commands.json", json.dumps([
            {"directory": str(self.root), "file": str(path), "command": command.format(self.root, path)}
            for path in (one, self.root / "lib/c.cpp")]))
        return clang_tidy.commands(self.root / "build")

    def test_commands(self):
        known = self.build()
        self.assertEqual({path.name for path in known}, {"a.cpp", "b.cpp", "c.cpp"})
        self.assertEqual(known[self.root / "lib/b.cpp"]["arguments"],
                         ["c++", f"-I{self.root}/lib", "-std=c++20", "-c", f"{self.root}/build/Unity/unity_0.cxx"])

    def test_headers_are_read_through_sources(self):
        self.write("lib/a.cpp", '#include "c.hpp"\n')
        self.write("lib/c.cpp", '#include "c.hpp"\n#include "outer.hpp"\n')
        self.write("lib/outer.hpp", '#include "inner.hpp"\n')
        paths = ["lib/c.hpp", "lib/inner.hpp", "lib/unused.hpp"]
        self.assertEqual(clang_tidy.units(Tree(self.root), paths, self.build()), {f"{self.root}/lib/c.cpp": paths[:2]})

    @unittest.skipUnless(clang_tidy.program(), "no clang-tidy of that version")
    def test_findings(self):
        self.write(".clang-tidy", "Checks: '-*,readability-container-size-empty'\nWarningsAsErrors: '*'\n")
        wrong = "bool {}(const std::string& x) {{ return x.size() == 0; }}\n"
        self.write("lib/a.cpp", "#include <string>\n" + wrong.format("before") + wrong.format("after"))
        self.write("lib/b.cpp", wrong.format("untouched"))
        known, new_lines = self.build(), {"lib/a.cpp": [[3, 3]]}
        findings, late = clang_tidy.judge(Tree(self.root), new_lines, known, clang_tidy.program(), 60)
        (text,) = findings.values()
        self.assertEqual((text.count("container-size-empty"), late), (1, []))
        self.assertIn("a.cpp:3", text)
        self.assertEqual(clang_tidy.judge(Tree(self.root), new_lines, known, clang_tidy.program(), 0), ({}, ["lib/a.cpp"]))


if __name__ == "__main__":
    unittest.main()
