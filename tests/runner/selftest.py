# SPDX-License-Identifier: Apache-2.0
"""Positive controls for the test runner: every way in which a step can fail is counted, and budgets hold."""
import argparse
import contextlib
import glob
import io
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest
from unittest import mock

import harness
import main
import plan
import processes
import report
import rotation
import schedule
import tiers
from step import Outcome, Step

PASS = "echo 1 passed, 0 failed"
CASES = """import unittest, harness
class T(unittest.TestCase):
    def test_passes(self): pass
    def test_skips(self): self.skipTest("no such device")
    def test_subtest(self):
        with self.subTest(1): self.fail()
harness.main()
"""
# Its first case fails in the given way, but only in the first run.
FAILS_ONCE = """import os, sys, harness
class T(harness.ClusterCase):
    @classmethod
    def setUpClass(cls): cls.cluster = harness.Cluster(1, form=False)
    def tearDown(self): pass
    def test_1(self):
        c = T.first = self.c
        if not os.path.exists("ran"):
            os.mkdir("ran")
            %s
    def test_2(self): assert not self.c.failed and (self.c is T.first) != T.first.failed
harness.build_guest, harness.Cluster.describe, harness.LOGS = str, lambda _: "", "."
os.chdir(sys.argv.pop())
harness.main()
"""
# A run of the shell commands among its arguments, in the given directory. Every second one is isolated.
RUN = """import os, sys, report, schedule, step
report.LOGS = sys.argv[1]
journal = report.Journal(report.LOGS + "/journal")
journal.clear()
steps = [step.Step(str(i), ["sh", "-c", script], isolated=i % 2) for i, script in enumerate(sys.argv[2:])]
outcomes = schedule.run(steps, schedule.lanes(4, 2), report.LOGS, lambda o: (journal.add(o), report.step(o)))
sys.exit(report.summarize(outcomes, []))
"""
ENVIRONMENT = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "KEDGE_TEST_RUN": harness.RUN}
LATE = "c.wait_for(bool, 0, 'never')"


def shell(name, script, **options):
    return Step(name, ["sh", "-c", script], **options)


def all_steps(table):
    return [plan.everything(preset, table, 1) for preset in ("release", plan.PACKAGE)]


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())

    def run_steps(self, *steps):
        return {o.name: o for o in schedule.run(steps, schedule.lanes(4, 2), self.dir, lambda _: None)}

    def run_journaled(self, step, table, resume=False, record=False, sources="first"):
        """With the rotation number 20, and @table for steps.tsv."""
        args = argparse.Namespace(words=[], mode=None, jobs=1, resume=resume, record=record)
        with (mock.patch.object(report, "LOGS", self.dir), mock.patch.object(main, "STOP_SIGNALS", ()),
              mock.patch.multiple(rotation, number=lambda: 20, git=lambda *_: [sources]),
              mock.patch.multiple(tiers, read=table.copy, write=table.update),
              contextlib.redirect_stdout(io.StringIO())):
            return main.run(args, tiers.annotate([step], table), [step])[0]


class Runner(Case):
    def test_failures_are_counted(self):
        done = self.run_steps(shell("good", PASS), shell("empty", "true"), shell("crash", PASS + "; exit 3"),
                              shell("hang", PASS + "; sleep 600", timeout_s=1), shell("next", PASS, needs=("crash",)))
        self.assertEqual({name: o.failed for name, o in done.items()},
                         {"good": 0, "empty": 1, "crash": 1, "hang": 1, "next": 1})

    def test_a_step_that_cannot_start_does_not_end_the_run(self):
        done = self.run_steps(Step("missing", [self.dir + "/missing"], isolated=False), shell("x" * 256, PASS),
                              shell("next", PASS, needs=("missing",)), shell("good", PASS))
        self.assertEqual({name: (o.passed, o.failed) for name, o in done.items()},
                         {"missing": (0, 1), "x" * 256: (0, 1), "next": (0, 1), "good": (1, 0)})
        self.assertIn(self.dir + "/missing", done["missing"].problem)

    def test_skips_and_subtests_are_counted(self):
        o = self.run_steps(Step("cases", [sys.executable, "-c", CASES]))["cases"]
        self.assertEqual((o.passed, o.failed, o.skipped), (1, 1, ["T.test_skips: no such device"]))

    def test_steps_overlap_in_separate_networks_unless_alone(self):
        meet = "set -e; cd %s; ip link add x type bridge; touch %%s; until [ -e %%s ]; do sleep 0.1; done; " % self.dir
        done = self.run_steps(shell("alone", "cd %s && test -e a2 -a -e b2 && %s" % (self.dir, PASS), lane="alone"),
                              shell("a", meet % ("a", "b") + "touch a2; " + PASS, timeout_s=60),
                              shell("b", meet % ("b", "a") + "sleep 1; touch b2; " + PASS, timeout_s=60))
        self.assertEqual([o.failed for o in done.values()], [0, 0, 0])

    def test_recorded_load_limits_the_steps_beyond_one_per_core(self):
        heavy, light = shell("heavy", "", wall_s=9.5, cpu_s=7), shell("light", "", wall_s=9.5, cpu_s=1)
        filler = shell("filler", "", lane="cpu", nice=10)

        def starts(step, running, has_headroom=True):
            return schedule.has_slot(step, running, schedule.lanes(4, 2), has_headroom, 2)

        self.assertTrue(starts(heavy, [heavy, filler], False))
        self.assertTrue(starts(light, [heavy, heavy, filler]))
        self.assertTrue(starts(filler, [heavy, heavy], False))
        self.assertFalse(starts(heavy, [heavy, heavy]))
        self.assertFalse(starts(light, [heavy, heavy], False))
        self.assertFalse(starts(light, [light] * 4))

    def test_a_background_step_has_a_low_priority(self):
        script = "test $(nice) -gt %d && %s" % (min(os.nice(0), 18), PASS)
        self.assertEqual(self.run_steps(shell("low", script, nice=10))["low"].passed, 1)

    def test_no_process_outlives_its_step(self):
        self.run_steps(shell("daemon", "setsid -f tail -F %s/file; %s" % (self.dir, PASS)))
        self.assertEqual(processes.below(self.dir), [])

    def test_nothing_outlives_a_killed_runner(self):
        def wait_until(condition):
            deadline = time.monotonic() + 120
            while not condition():
                self.assertLess(time.monotonic(), deadline)
                time.sleep(0.1)

        script = "mkdir /tmp/%s$KEDGE_TEST_RUN-0 && tail -F %s/file" % (harness.PREFIX, self.dir)
        with subprocess.Popen([sys.executable, "-c", RUN, self.dir, script, script], env=ENVIRONMENT) as runner:
            made = "/tmp/%s%s-%d.*" % (harness.PREFIX, harness.RUN, runner.pid)
            try:
                wait_until(lambda: all("tail" in "".join(map(pathlib.Path.read_text, pathlib.Path(self.dir).glob(log)))
                                       for log in ("0.log", "1.log")))
                self.assertEqual(len(glob.glob(made)), 2)
            finally:
                runner.kill()
        wait_until(lambda: not processes.below(self.dir) and not glob.glob(made))

    def test_an_interrupted_cleanup_is_completed(self):
        step = shell("brief", "for d in /tmp /var/tmp; do mktemp -d $d/%s$KEDGE_TEST_RUN-XXX; done" % harness.PREFIX)
        with mock.patch.object(harness, "sweep", side_effect=SystemExit):
            self.assertRaises(SystemExit, self.run_steps, step)
        made = pathlib.Path(self.dir, "brief.log").read_text().split()
        self.assertEqual([os.path.exists(path) for path in made], [False, False])

    def test_a_run_on_a_full_disk_ends_with_its_summary(self):
        fill = 'mount -t tmpfs -o size=4k none "$0" && ! cp /dev/zero "$0" && exec "$@"'
        done = subprocess.run(["unshare", "--mount", "sh", "-c", fill, self.dir, sys.executable, "-c", RUN, self.dir,
                               PASS], env=ENVIRONMENT, capture_output=True, text=True, check=False)
        self.assertRegex(done.stdout, r"(?s)journal: No space left.*its log is full.*\n0 passed, 1 failed\n$")

    def test_a_repeated_apply_is_named_as_flaky(self):
        output = subprocess.check_output([sys.executable, "-c", RUN, self.dir,
                                          "echo %s no room; %s" % (harness.RETRIED, PASS)], env=ENVIRONMENT, text=True)
        self.assertIn("flaky: 0 repeated a refused apply: no room\n", output)

    def test_selection_includes_prerequisites(self):
        steps = [shell("build", ""), shell("cluster-networks.Lan", "", needs=("build",)), shell("other", "")]
        self.assertEqual(schedule.select(steps, ["networks"]), steps[:2])
        self.assertRaises(LookupError, schedule.select, steps, ["networks", "typo"])

    def test_only_a_missed_deadline_is_repeated_and_only_once(self):
        faults = {"late": LATE, "always": "os.rmdir('ran'); " + LATE, "wrong": "self.fail()",
                  "bound": "c.wait_within(bool, 0, 'never')", "p1": "c.witness.violations.append('twice'); " + LATE,
                  "crash": "print('check failed', file=open(c.node(1).log, 'w'), flush=True); " + LATE}
        done = self.run_steps(*(Step(name, [sys.executable, "-c", FAILS_ONCE % fault, tempfile.mkdtemp(dir=self.dir)])
                                for name, fault in faults.items()))
        self.assertEqual({name: (o.passed, o.failed, o.was_repeated) for name, o in done.items()},
                         {**dict.fromkeys(faults, (1, 1, False)), "late": (2, 0, True), "always": (1, 1, True)})

    def test_a_starved_background_step_does_not_time_out(self):
        done = self.run_steps(
            shell("busy", "until [ -e %s/done ]; do sleep 0.1; done; sleep 2; %s" % (self.dir, PASS), timeout_s=300),
            shell("starved", "sleep 2; %s" % PASS, nice=1, timeout_s=1, lane="cpu"),
            shell("next", "touch %s/done; %s" % (self.dir, PASS), needs=("starved",)),
            shell("hung", "sleep 600", nice=1, timeout_s=1, lane="cpu"))
        self.assertEqual((done["starved"].problem, done["hung"].problem), ("", "timed out"))

    def test_clusters_wait_for_builds_and_late_steps_are_left_out(self):
        done = self.run_steps(shell("build", "sleep 1; touch %s/built" % self.dir, lane="build", kind="setup"),
                              shell("cluster", "test -e %s/built && %s" % (self.dir, PASS)),
                              shell("late", PASS, last_start_s=0.5))
        self.assertEqual((done["cluster"].passed, done["late"].problem), (1, "not run, because the time is up"))

    def test_a_resumed_run_skips_only_what_has_passed(self):
        journal = report.Journal(self.dir + "/journal")
        journal.path.write_text('{"name": "torn", "pas')
        for outcome in (Outcome("good", 2), Outcome("bad", 1, 1), Outcome("setup"), Outcome("skipped", skipped=["x"]),
                        Outcome("fixed", 0, 1), Outcome("fixed", 1)):
            journal.add(outcome)
        self.assertEqual(journal.passed(), {"good": Outcome("good", 2), "fixed": Outcome("fixed", 1)})

    def test_a_journal_that_cannot_be_cleared_skips_nothing(self):
        self.run_journaled(shell("step", PASS), {})
        with mock.patch.object(pathlib.Path, "write_text", side_effect=OSError):
            self.assertEqual(self.run_journaled(shell("step", "false"), {}).failed, 1)

    def test_a_resumed_run_records_what_has_passed_with_the_same_sources(self):
        table = {"long": tiers.Row("release@20", None, None)}
        self.run_journaled(shell("long", PASS), table)
        for sources, tier in (("second", "release@20"), ("first", "release@32")):
            self.run_journaled(shell("long", "false"), table, resume=True, record=True, sources=sources)
            self.assertEqual(table["long"].tier, tier)


class Tiers(unittest.TestCase):
    def test_every_step_has_a_tier_and_every_run_fits_its_budget(self):
        table = tiers.read()
        problems = "\n".join(tiers.problems(*all_steps(table), table))
        self.assertFalse(problems, "\n" + problems)

    def test_each_rule_can_fail(self):
        rows = dict(gone=("ci", 1, 1), count=tiers.NEW, symbols=("ci", None, None), unit=("default", 1, 900),
                    style=("7/12", 1, 3600), lint=("release", 1, 1), kvm=("release@20", 1, 1),
                    readme=("release@33", 1, 1))
        table = {name: tiers.Row(*row) for name, row in {**tiers.read(), **rows}.items()}
        steps = all_steps(table)
        problems = "\n".join([*tiers.problems(*steps, table), *tiers.submission_problems(*steps, 20)])
        for text in ("gone does not exist", "count has no valid tier", "symbols is due, but has no measured time",
                     "the default run takes", "CI with rotation 7 takes", "style takes over",
                     "lint is not in the rotation", "readme is not in the rotation", "kvm must pass before"):
            self.assertIn(text, problems)

    def test_the_runs_inside_release_steps_pass_while_those_are_due(self):
        """readme contains the default run, and debian13 the quick one."""
        def checks_submission(steps):
            return any("__main__.Submission." in step.argv for step in steps)

        steps = plan.everything(plan.PACKAGE, tiers.read(), 1)
        self.assertFalse(checks_submission(tiers.due(steps, None)))
        self.assertFalse(checks_submission(plan.quick()))
        self.assertTrue(checks_submission(tiers.due(steps, 1)))

    def test_any_twelve_runs_reach_every_slice(self):
        for first in range(1, 30):
            for tier in tiers.SLICES:
                self.assertTrue(any(tiers.is_due(tier, number) for number in range(first, first + 12)), tier)

    def test_the_default_run_has_every_feature_and_no_expensive_fixture(self):
        steps = tiers.due(plan.everything("release", tiers.read(), 1), None)
        self.assertEqual({step.name for step in steps if step.kind == "setup"}, {"build-release", "guest"})
        self.assertEqual(set(os.listdir("tests/features")) - {step.name.split("-")[0] for step in steps}, set())

    def test_a_new_step_joins_the_shortest_run(self):
        table = {str(k): tiers.Row("%d/12" % k, 50, 50) for k in range(1, 13) if k != 5}
        steps = tiers.annotate([shell(name, "") for name in (*table, "new", "broken")], table)
        tiers.record(table, steps, [Outcome("new", 1, wall_s=3, cpu_s=2), Outcome("broken", 1, 1)], [], 1)
        self.assertEqual((table["new"][:3], "broken" in table), (("5/12", 3, 2), False))

    def test_only_a_due_release_step_without_a_failure_moves_to_the_next_cycle(self):
        cases = {"due": (20, Outcome("due", 1), 32), "late": (7, Outcome("late", 1), 31),
                 "early": (21, Outcome("early", 1), 21), "failed": (20, Outcome("failed", 1, 1), 20),
                 "skipped": (20, Outcome("skipped", skipped=["x"]), 32)}
        table = {name: tiers.Row("release@%d" % before, 1, 1) for name, (before, _, _) in cases.items()}
        steps = tiers.annotate([shell(name, "") for name in table], table)
        tiers.record(table, steps, [outcome for _, outcome, _ in cases.values()], [], 20)
        self.assertEqual({name: row.tier for name, row in table.items()},
                         {name: "release@%d" % after for name, (_, _, after) in cases.items()})

    def test_changes_add_steps(self):
        steps = [shell(name, "", tier=tier, source="tests/features/%s.py" % name, wall_s=1, cpu_s=cpu_s)
                 for name, tier, cpu_s in (("a/due", "1/3", 1), ("b/changed", "2/3", 1), ("c/fits", "2/3", 1),
                                           ("c/large", "2/3", 9000), ("d/unrelated", "2/3", 1))]
        self.assertEqual(rotation.select(steps, 4, {steps[1].source, "features/c/x.c"}), steps[:3])


class Submission(unittest.TestCase):
    """These depend on the rotation number, and fail until a submission is ready."""

    def test_the_rotation_is_current(self):
        self.assertEqual(list(rotation.problems()), [])

    def test_the_due_steps_have_been_recorded(self):
        problems = "\n".join(tiers.submission_problems(*all_steps(tiers.read()), rotation.number()))
        self.assertFalse(problems, "\n" + problems)


class Ci(Case):
    """These need clang, or concern only CI."""

    def test_changes_count_from_the_previous_number(self):
        def commit(path, text):
            pathlib.Path(path).write_text(text)
            rotation.git("add", ".")
            rotation.git("-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-m", text)

        self.enterContext(contextlib.chdir(self.dir))
        os.makedirs("tests/runner")
        rotation.git("init")
        for path, text in (("old", "x"), (rotation.PATH, "1"), ("new", "x"), (rotation.PATH, "2")):
            commit(path, text)
        self.assertEqual((rotation.changed_files(), list(rotation.problems())), ({"new", rotation.PATH}, []))
        commit(rotation.PATH, "4")
        commit("new", "y")
        self.addCleanup(setattr, rotation, "AGE_MAX", rotation.AGE_MAX)
        rotation.AGE_MAX = 0
        self.assertRegex(" ".join(rotation.problems()), "commits old.*skips a slice")

    def test_an_injected_bug_is_caught_after_its_seed_has_shifted(self):
        pathlib.Path(self.dir, "seeds").write_text("blind_removal 1\n")
        done = subprocess.run([harness.BUILD + "/kedge-volume-sim", "--planted", self.dir + "/seeds"],
                              capture_output=True, text=True, check=False)
        self.assertRegex(done.stdout, r"(?s)caught: .*\n1 passed")

    def test_sanitizer_report_of_an_ignored_child_fails(self):
        subprocess.run(["clang", "-fsanitize=address,undefined", "-x", "c", "-", "-o", self.dir + "/add"], check=True,
                       input=b"int main(int n, char **v) { return n + 2147483646 == 0; }")
        for argument, failed in (("", 0), ("overflow", 1)):
            with open(self.dir + "/CTestTestfile.cmake", "w", encoding="utf-8") as f:
                f.write('add_test(t sh -c "./add %s; true")\n' % argument)
            step = Step("unit", [os.path.join(harness.ROOT, "tests/runner/unit.sh"), self.dir])
            self.assertEqual(self.run_steps(step)["unit"].failed, failed)


if __name__ == "__main__":
    harness.main()
