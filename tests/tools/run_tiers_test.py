"""run_tiers.py and the pytest plugin lab/outcome.py, on a small CTest project."""
import os
import pathlib
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent


class Tiers(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="repld-tiers-")))
        self.build = self.root / "build"
        for directory in ("build", "lib", "tests/tools"):
            (self.root / directory).mkdir(parents=True)
        shutil.copy(HERE / "run_tiers.py", self.root / "tests/tools")
        (self.root / ".gitignore").write_text("build\n")
        subprocess.run(["git", "init", "-q", self.root], check=True)

    def add(self, name, script, label="unit"):
        (self.build / f"{name}.sh").write_text(f"echo {name} >>ran\n{script}\n")
        with open(self.build / "CTestTestfile.cmake", "a", encoding="utf-8") as file:
            file.write(f"add_test({name} /bin/sh {name}.sh)\n"
                       f"set_tests_properties({name} PROPERTIES SKIP_RETURN_CODE 77 LABELS {label})\n")

    def add_pytest(self, name, *bodies):
        tests = "".join(f"def test_{number}(): {body}\n" for number, body in enumerate(bodies))
        (self.build / f"test_{name}.py").write_text("import pytest\n" + tests)
        self.add(name, f"PYTHONPATH={HERE.parent} {sys.executable} -B -m pytest -p lab.outcome -p no:cacheprovider test_{name}.py")

    def start(self, *arguments):
        (self.build / "ran").write_text("")
        return subprocess.Popen([sys.executable, self.root / "tests/tools/run_tiers.py", "--build", self.build, *arguments],
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def play(self, *arguments):
        """(exit code, the entries that ran); self.out has the output."""
        with self.start(*arguments) as runner:
            self.out = runner.communicate(timeout=60)[0]
        return runner.returncode, sorted((self.build / "ran").read_text().split())

    def test_a_tier_runs_its_own_entries(self):
        for name, label in (("a", "unit"), ("b", "tier2"), ("c", "tier3"), ("d", "tier2")):
            self.add(name, "true", label)
        self.assertEqual(self.play("--tier", "1"), (0, ["a"]))
        self.assertEqual(self.play("--tier", "2"), (0, ["b", "d"]))
        self.assertEqual(self.play("--tier", "2", "-R", "c|d"), (0, ["d"]))
        self.assertEqual(self.play("--tier", "1", "-R", "b"), (1, []))

    def test_a_label_adds_entries_of_another_tier(self):
        for name, label in (("a", "unit"), ("b", "tier3"), ("c", '"tier3;release"')):
            self.add(name, "true", label)
        self.assertEqual(self.play("--tier", "1", "--also", "release"), (0, ["a", "c"]))

    def test_a_pass_names_the_commit_at_which_it_ran(self):
        def commit():
            git = ["git", "-C", self.root, "-c", "user.name=test", "-c", "user.email=test@localhost"]
            subprocess.run([*git, "commit", "-q", "--allow-empty", "-m", "empty"], check=True)
            return subprocess.check_output([*git, "rev-parse", "--short=8", "HEAD"], text=True).strip()
        self.add("early", "true")
        first = commit()
        self.play("--tier", "1")
        self.add("late", "true")
        second = commit()
        self.assertEqual(self.play("--tier", "1", "--resume", "--strict"), (0, ["late"]))
        self.assertRegex(self.out, f"early at {first}\n.* late at {second}\n")

    def test_an_entry_that_ran_no_test_is_skipped_with_its_reason(self):
        self.add_pytest("all_skipped", "pytest.skip('no teapot')")
        self.add_pytest("some_skipped", "pytest.skip('no kettle')", "pass")
        self.add_pytest("empty")
        self.add("catch", "echo No tests ran")
        self.assertEqual(self.play("--tier", "1")[0], 0)
        self.assertEqual(self.out.splitlines()[-1], "1 passed, 0 failed, 3 skipped")
        self.assertRegex(self.out, r"skipped .* all_skipped\n.*no teapot")
        self.assertRegex(self.out, r"passed .* some_skipped at \S+\n.*no kettle")
        self.assertEqual(self.play("--tier", "1", "--strict")[0], 1)
        self.assertEqual(self.play("--tier", "1", "-R", "all_skipped")[0], 1)

    def test_a_failure_is_not_hidden_by_a_skip(self):
        self.add_pytest("broken", "pytest.skip('no teapot')", "assert 1 == 2")
        self.add("killed", "kill -9 $$")
        self.add("good", "true")
        self.assertEqual(self.play("--tier", "1")[0], 1)
        self.assertEqual(self.out.splitlines()[-1], "1 passed, 2 failed, 0 skipped")

    def test_a_pass_counts_until_the_product_or_the_test_changes(self):
        self.add("good", "true")
        self.add("bad", "false")
        self.add("absent", "exit 77")
        self.add("linter", "true", "tidy")
        resume, unsettled = ("--tier", "1", "--resume"), ["absent", "bad"]
        self.play("--tier", "1")
        self.assertEqual(self.play(*resume), (1, unsettled))
        (self.root / "lib/README.md").write_text("text")
        self.assertEqual(self.play(*resume)[1], [*unsettled, "linter"])
        (self.build / "good.sh").write_text("echo good >>ran")
        self.assertEqual(self.play(*resume)[1], [*unsettled, "good"])
        (self.root / "lib/code.cpp").write_text("code")
        self.assertEqual(self.play(*resume)[1], [*unsettled, "good", "linter"])

    def test_a_pass_does_not_count_for_code_that_was_edited_during_the_build(self):
        self.add("good", "true")
        (self.root / "lib/code.cpp").write_text("code")
        self.play("--tier", "1", "--build-start", "0")
        self.assertEqual(self.play("--tier", "1", "--resume"), (0, ["good"]))

    def test_an_entry_that_names_no_file_depends_on_all_tests_of_its_directory(self):
        (self.build / "CTestTestfile.cmake").write_text('add_test(group /bin/sh -c "echo group >>ran" pytest --group=one)\n')
        self.play("--tier", "1")
        self.assertEqual(self.play("--tier", "1", "--resume"), (0, []))
        (self.build / "default_tier.yaml").write_text("one: [test_new.py]")
        self.assertEqual(self.play("--tier", "1", "--resume"), (0, ["group"]))

    def test_an_interrupted_run_fails_and_continues_where_it_stopped(self):
        os.mkfifo(self.build / "gate")
        self.add("first", "true")
        self.add("second", "[ ! -e gate ] || cat gate")
        with self.start("--tier", "1") as runner, open(self.build / "gate", "wb", buffering=0) as gate:
            runner.send_signal(signal.SIGTERM)
            self.assertRegex(runner.communicate(timeout=60)[0], r"not run .* second\n")
            reader_gone = select.poll()
            reader_gone.register(gate, select.POLLERR)
            self.assertTrue(reader_gone.poll(30_000), "the test is still running")
        self.assertEqual(runner.returncode, 1)
        (self.build / "gate").unlink()
        self.assertEqual(self.play("--tier", "1", "--resume"), (0, ["second"]))


if __name__ == "__main__":
    unittest.main()
