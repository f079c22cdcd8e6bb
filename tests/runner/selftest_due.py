# SPDX-License-Identifier: Apache-2.0
"""The record of passes and tests/run.sh --due, with small real steps in a temporary git repository."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

import harness
import tested

# The real runner with other steps. Each argument before `--` is a step: a shell script, and the options of its Step.
RUNNER = """import os, sys, main, plan, step
end = sys.argv.index("--")
def make(name, script, options):
    script = "echo %s >>build/ran; %s" % (name, script)
    return step.Step(name, ["sh", "-c", script], **{"isolated": False, "wall_s": 1, "cpu_s": 0, **options})
steps = [make(*eval(text)) for text in sys.argv[1:end]]
plan.everything = lambda *_: steps
plan.MORE_CORES = {"large": (100000, "it is large")}
main.environment.is_entered = lambda: True
sys.argv[1:] = sys.argv[end + 1:]
sys.exit(main.main())
"""
PASS = "echo 1 passed, 0 failed"
RECORD = "tests/runner/passes.tsv"
PAGE = tested.HEADER + "\n|---|---|---|---|---|\n| Both | Much | Little | `a`, `b*` | No record |\n"


def step(name, script=PASS, **options):
    return repr((name, script, options))


class Repository(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.dir = self.top / "first"
        header = pathlib.Path(harness.ROOT, RECORD).read_text("utf-8").splitlines(True)[0]
        for path, text in {RECORD: header, tested.PATH: PAGE, ".gitignore": "build\n", "source": ""}.items():
            (self.dir / path).parent.mkdir(parents=True, exist_ok=True)
            (self.dir / path).write_text(text)
        shutil.copy(harness.ROOT + "/tests/runner/.gitattributes", self.dir / "tests/runner")
        self.git("init")
        self.begin_version("0.9.0")

    def git(self, *argv):
        return subprocess.check_output(["git", "-c", "user.name=a", "-c", "user.email=a@example.org", *argv],
                                       cwd=self.dir, text=True, stderr=subprocess.STDOUT)

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--message", "change")

    def begin_version(self, version):
        (self.dir / "CMakeLists.txt").write_text("project(kedge VERSION %s LANGUAGES C)\n" % version)
        self.commit()

    def clone(self, name, *options):
        self.git("clone", *options, self.dir.as_uri(), str(self.top / name))
        return self.top / name

    def run_sh(self, steps, *argv, code=0, **variables):
        """Returns the names of the steps that started, and keeps the output."""
        ran = self.dir / "build/ran"
        ran.parent.mkdir(exist_ok=True)
        ran.write_text("")
        environment = {name: value for name, value in os.environ.items() if not name.startswith("KEDGE_")}
        environment.update(PYTHONPATH=os.pathsep.join(sys.path), KEDGE_TEST_RUN=harness.RUN, **variables)
        done = subprocess.run([sys.executable, "-c", RUNNER, *steps, "--", *argv], cwd=self.dir, env=environment,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        self.output = done.stdout
        self.assertEqual(done.returncode, code, done.stdout)
        return sorted(ran.read_text().split())

    def record(self):
        return {row[0]: row[1:4] for row in map(str.split, (self.dir / RECORD).read_text().splitlines()[1:])}

    def result(self):
        return (self.dir / tested.PATH).read_text().split("|")[-2].strip()


class Record(Repository):
    def test_only_a_pass_is_recorded_and_the_rest_stays_due(self):
        steps = [step("setup", "true", kind="setup"), step("a", "echo SKIPPED x: no device; " + PASS, needs=("setup",)),
                 step("bad", "echo 1 passed, 1 failed"), step("crash", PASS + "; exit 3"), step("large"),
                 step("skipped", "echo SKIPPED x: no device; echo 0 passed, 0 failed"), step("a+long")]
        self.assertEqual(self.run_sh(steps, "--due", code=1), ["a", "bad", "crash", "setup", "skipped"])
        self.assertEqual(self.record(), {"a": ["0.9.0", self.git("rev-parse", "HEAD")[:12], "1"]})
        self.assertRegex(self.output, "waived: large needs 100000 cores: it is large\n3 steps are due for 0.9.0")
        self.assertEqual(self.run_sh([*steps, step("new", slow=True)], "--due", code=1),
                         ["bad", "crash", "new", "skipped"])

    def test_a_new_version_makes_all_due_and_the_page_shows_the_oldest(self):
        steps = [step("a"), step("b")]
        self.run_sh(steps, "--due", "a")
        self.assertEqual(self.result(), "0.9.0, only 1 of 2 steps")
        self.assertEqual(self.run_sh(steps, "--due", "a"), [])
        self.run_sh(steps, "--due")
        self.begin_version("0.10.0")
        for name, oldest in (("a", "0.9.0"), ("b", "0.10.0")):
            self.assertEqual((self.run_sh(steps, "--due", name), self.result()), ([name], oldest))
        self.assertEqual(self.run_sh([*steps, step("b2")], "--due", "--minutes", "0"), [])
        self.assertEqual(self.result(), "0.10.0, only 2 of 3 steps")

    def test_a_failure_makes_a_step_due_again_unless_it_did_not_run_or_the_tree_is_changed(self):
        steps = [step("setup", "true", kind="setup"), step("a"), step("b", needs=("setup",))]
        broken = [step("setup", "false", kind="setup"), step("a", "false"), steps[2]]
        self.run_sh(steps, "--due")
        (self.dir / "source").write_text("changed")
        self.run_sh(broken, "--all", code=1)
        self.assertEqual(list(self.record()), ["a", "b"])
        self.commit()
        self.run_sh(broken, "--all", code=1)
        self.assertEqual((list(self.record()), self.result()), (["b"], "0.9.0, only 1 of 2 steps"))
        self.assertEqual(self.run_sh(steps, "--due", "--resume"), ["a"])

    def test_a_new_row_gets_its_result_before_it_is_committed(self):
        self.run_sh([step("a")], "--due")
        (self.dir / tested.PATH).write_text(PAGE + "| New | Much | Little | `a` | |\n")
        self.assertEqual((self.run_sh([step("a")], "--due", "--minutes", "0"), self.result()), ([], "0.9.0"))

    def test_nothing_is_recorded_from_a_changed_tree_or_a_narrowed_step(self):
        for path in ("source", "untracked", tested.PATH):
            (self.dir / path).write_text("changed")
            self.assertEqual(self.run_sh([step("a")], "--due", code=1), [])
            self.assertIn("because %s " % path, self.output)
            self.assertEqual(self.run_sh([step("a")], "--all"), ["a"])
            self.git("stash", "--include-untracked")
        self.run_sh([step("a")], "--all", KEDGE_TEST_OPERATIONS="clone")
        self.assertIn("1 passes were not recorded, because KEDGE_TEST_OPERATIONS is set", self.output)
        self.assertEqual(self.record(), {})

    def test_a_change_during_the_run_ends_the_recording_even_if_it_is_undone(self):
        self.run_sh([step("a"), step("commit", "git -c user.name=a -c user.email=a commit -am record; " + PASS,
                                     needs=("a",)),
                     step("edit", "echo x >source; " + PASS, needs=("commit",)),
                     step("undo", ": >source; " + PASS, needs=("edit",))], "--due")
        self.assertEqual(list(self.record()), ["a", "commit"])

    def test_other_machines_continue_without_the_commits_and_their_records_merge(self):
        steps = [step(name) for name in "abc"]
        self.run_sh(steps, "--due", "a")
        self.git("commit", "--all", "--amend", "--message", "rebased")
        first, self.dir = self.dir, self.clone("second", "--depth", "1")
        self.assertRaises(subprocess.CalledProcessError, self.git, "cat-file", "-e", self.record()["a"][1])
        self.assertEqual(self.run_sh(steps, "--due", "a", "b"), ["b"])
        self.commit()
        second, self.dir = self.dir, first
        self.run_sh(steps, "--due", "c")
        self.commit()
        self.git("pull", "--no-rebase", "--no-edit", str(second))
        self.assertEqual((self.run_sh(steps, "--due"), sorted(self.record())), ([], ["a", "b", "c"]))

    def test_ci_neither_reads_nor_writes_the_record(self):
        self.run_sh([step("a")], "--ci")
        self.assertEqual(self.git("status", "--porcelain"), "")
        (self.dir / RECORD).write_text("header\n<<<<<<<\n")
        self.assertEqual(self.run_sh([step("a")], "--ci"), ["a"])
        self.run_sh([step("a")], "--due", code=1)
        self.assertIn("passes.tsv:2: malformed row", self.output)


class Minutes(Repository):
    def test_only_what_fits_with_its_setup_starts(self):
        steps = [step("cheap"), step("long", wall_s=90), step("busy", wall_s=30, cpu_s=10 ** 6),
                 step("image", "true", kind="setup", lane="fetch", wall_s=300), step("user", needs=("image",))]
        self.assertEqual(self.run_sh(steps, "--due", "--minutes", "1", "--list"), [])
        self.assertRegex(self.output, r"^cluster +1 s  cheap\n1 steps fit into 1 minutes\n4 steps are due")
        self.assertEqual(self.run_sh(steps, "--due", "--minutes", "1"), ["cheap"])
        self.assertEqual(self.run_sh(steps, "--due", "--minutes", "6", "user"), ["image", "user"])
        steps.append(step("second", needs=("image",)))
        self.assertEqual(self.run_sh(steps, "--due", "--minutes", "1"), ["image", "second"])  # its cache is warm now

    def test_time_that_is_left_over_is_used_without_repeating_a_step(self):
        steps = [step("setup", "true", kind="setup"), step("broken", "false", kind="setup"),
                 *(step(name, lane="alone", wall_s=35, needs=("setup",)) for name in "ab"),
                 step("bad", "false"), *(step(name, lane="alone", wall_s=35, needs=("broken",)) for name in "cd")]
        self.assertEqual(self.run_sh(steps, "--due", "--minutes", "1", code=1), ["a", "b", "bad", "broken", "setup"])

    def test_a_step_does_not_start_after_its_setup_took_too_long(self):
        steps = [step("setup", "sleep 11", kind="setup", lane="fetch"), step("a", wall_s=50, needs=("setup",))]
        self.assertEqual(self.run_sh(steps, "--due", "--minutes", "1"), ["setup"])
        self.assertIn("1 steps are due", self.output)


class Page(unittest.TestCase):
    def test_a_row_without_a_step_and_a_feature_without_a_row_are_found(self):
        names = ["a.Class", "b-file.Class", "c-file.Class"]
        self.assertEqual(tested.problems(PAGE, names, ["b"]), [])
        self.assertEqual(tested.problems(PAGE + "| Short | `a` | `a` |\n", names[1:], ["b", "c"]),
                         ["the row 'Both' names 'a', which matches no step of --all --list",
                          "the row 'Short' names no step", "the feature c has no row with a step c-*"])


if __name__ == "__main__":
    harness.main()
