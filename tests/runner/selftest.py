# SPDX-License-Identifier: Apache-2.0
"""Positive controls for the test runner: every way in which a step can fail is counted, and none is lost."""
import contextlib
import fnmatch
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

import discovery
import harness
import main
import plan
import previous_release
import processes
import report
import schedule
import tested
import times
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
NEW_CLASSES = """import unittest, harness
class Slow(unittest.TestCase):
    slow = True
    def test_it(self): pass
class Cheap(Slow): pass
class Guestless(unittest.TestCase):
    def test_it(self): return harness.NoGuests
class Mixed(Guestless):
    def test_more(self): return harness.Cluster
if __name__ == "__main__":
    harness.main()
"""
ENVIRONMENT = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "KEDGE_TEST_RUN": harness.RUN}
LATE = "c.wait_for(bool, 0, 'never')"


def shell(name, script, **options):
    return Step(name, ["sh", "-c", script], **options)


def selected(*argv):
    args = main.arguments(argv)
    return {step.name: step for step in main.select(args, main.known_steps(args))}


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(mock.patch.dict(os.environ))
        os.environ.pop("KEDGE_TEST_SEED", None)

    def run_steps(self, *steps):
        return {o.name: o for o in schedule.run(steps, schedule.lanes(4, 2), self.dir, lambda _: None)}

    def run_journaled(self, step, *argv, sources=1):
        with (mock.patch.object(report, "LOGS", self.dir), contextlib.redirect_stdout(io.StringIO()),
              mock.patch.multiple(main, STOP_SIGNALS=(), sources_checksum=lambda: sources)):
            return main.run(main.arguments(argv), [step], [step])[0]

    def use_times(self, table):
        self.enterContext(mock.patch.object(times, "PATH", pathlib.Path(self.dir, "steps.tsv")))
        times.write(table)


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

    def test_emulated_machines_run_only_with_each_other(self):
        def starts(lane, *busy):
            return schedule.has_slot(shell("new", "", lane=lane), [shell("old", "", lane=each) for each in busy],
                                     schedule.lanes(4, 2), True, 2)

        self.assertTrue(starts("emulator") and starts("emulator", "emulator") and starts("alone"))
        for lanes in (("emulator", "cpu"), ("cpu", "emulator"), ("alone", "emulator"), ("emulator",) * 3):
            self.assertFalse(starts(*lanes), lanes)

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

    def test_clusters_wait_for_builds(self):
        done = self.run_steps(shell("build", "sleep 1; touch %s/built" % self.dir, lane="build", kind="setup"),
                              shell("cluster", "test -e %s/built && %s" % (self.dir, PASS)))
        self.assertEqual(done["cluster"].passed, 1)

    def test_a_resumed_run_skips_only_what_has_passed(self):
        journal = report.Journal(self.dir + "/journal")
        journal.path.write_text('{"name": "torn", "pas')
        for outcome in (Outcome("good", 2), Outcome("bad", 1, 1), Outcome("setup"), Outcome("skipped", skipped=["x"]),
                        Outcome("fixed", 0, 1), Outcome("fixed", 1)):
            journal.add(outcome)
        self.assertEqual(journal.passed(), {"good": Outcome("good", 2), "fixed": Outcome("fixed", 1)})

    def test_only_a_resumed_run_keeps_its_seed(self):
        runs = [main.arguments(["--all", *more]) for more in ([], ["--resume"], [])]
        with mock.patch.object(report, "LOGS", self.dir):
            for args in runs:
                main.keep_seed(args)
        self.assertEqual([args.seed == runs[0].seed for args in runs], [True, True, False])

    def test_a_journal_that_cannot_be_cleared_skips_nothing(self):
        self.run_journaled(shell("step", PASS))
        with mock.patch.object(pathlib.Path, "write_text", side_effect=OSError):
            self.assertEqual(self.run_journaled(shell("step", "false")).failed, 1)

    def test_a_resumed_run_records_what_has_passed_with_the_same_sources(self):
        self.use_times({"removed": (1, 1)})
        self.run_journaled(shell("long", PASS))
        for sources, rows in ((2, []), (1, ["long"])):
            self.run_journaled(shell("long", "false"), "--resume", "--record", sources=sources)
            self.assertEqual(list(times.read()), rows)


class Selection(Case):
    def test_the_default_run_has_every_feature_and_no_expensive_fixture(self):
        steps = selected()
        self.assertEqual(steps.keys() ^ plan.DEFAULT, {"build-release", "guest"}, "see tests/runner/default.txt")
        self.assertEqual(set(os.listdir("tests/features")) - {name.split("-")[0] for name in steps}, set())

    def test_ci_contains_the_default_run_and_builds_one_release(self):
        steps = selected("--ci")
        self.assertEqual({*plan.DEFAULT, "lint", "style", "unit-asan", "systemd"} - steps.keys(), set())
        self.assertNotIn("test-guest", steps)
        self.assertEqual({name for name in steps if name.startswith("release-")}, {previous_release.STEP})

    def test_the_release_run_contains_ci_and_each_of_its_patterns(self):
        steps = selected("--release")
        self.assertEqual(selected("--ci").keys() - steps.keys(), set())
        self.assertEqual([pattern for pattern in plan.RELEASE if not fnmatch.filter(steps, pattern)], [])
        self.assertNotEqual(steps["cluster-life.ThreeNodes"].env["KEDGE_TEST_SEED"], str(main.CI_SEED))

    def test_only_the_full_run_changes_its_seed_and_times_select_nothing(self):
        def commands(mode):
            return {name: (step.argv, step.env) for name, step in selected(mode).items()}

        ci, first = commands("--ci"), commands("--all")
        self.use_times({"unit": (9000, 9000), "removed": (1, 1)})
        self.assertEqual(commands("--ci"), ci)
        self.assertNotEqual(commands("--all"), first)
        os.environ["KEDGE_TEST_SEED"] = first["unit"][1]["KEDGE_TEST_SEED"]
        self.assertEqual(commands("--all"), first)

    def test_a_new_class_is_in_ci_unless_it_is_slow(self):
        os.mkdir(self.dir + "/new")
        pathlib.Path(self.dir, "new/test_added.py").write_text(NEW_CLASSES)
        self.enterContext(mock.patch.object(discovery, "LANES", {self.dir + "/new": "cluster"}))
        ci, everything = selected("--ci", "added"), selected("--all", "added")
        self.assertEqual(everything.keys() - ci.keys(), {"new-added.Slow", "build-asan"})
        self.assertEqual([name for name, step in everything.items() if step.is_sanitized], ["new-added.Guestless"])
        self.assertEqual(selected("--due", "added").keys(), everything.keys())
        self.assertEqual(self.run_steps(Step("new", ci["new-added.Cheap"].argv))["new"].passed, 1)

    def test_each_step_is_in_one_shard_with_all_that_it_needs(self):
        shards = [selected("--all", "--shard", "%d/3" % k) for k in (1, 2, 3)]
        self.assertCountEqual([name for steps in shards for name in steps if steps[name].kind != "setup"],
                              [name for name, step in selected("--all").items() if step.kind != "setup"])
        for steps in shards:
            self.assertLessEqual({name for step in steps.values() for name in step.needs}, steps.keys())
        for text in ("0/3", "4/3", "1/0", "1", "a/b"):
            with contextlib.redirect_stderr(io.StringIO()):
                self.assertRaises(SystemExit, main.arguments, ["--all", "--shard", text])

    def test_the_longest_and_the_sanitized_steps_must_be_asked_for(self):
        self.assertEqual([name for name in selected("patching", "audit") if name in plan.LONGEST or "asan" in name], [])
        self.assertLessEqual(plan.LONGEST, selected(*plan.LONGEST).keys())
        steps = selected("audit.Failures+asan")
        self.assertEqual(steps.keys(), {"audit-audit.Failures", "build-asan", "guest"})
        self.assertEqual(steps["audit-audit.Failures"].env["KEDGE_BUILD"], os.path.abspath("build/unit"))

    def test_the_full_run_has_each_class_once_and_ci_tests_the_package(self):
        steps = selected("--all")
        self.assertEqual({name for name in steps if "+" in name or ".test_" in name}, plan.REGULAR_LONG_FORMS)
        self.assertLessEqual({name.partition(".test_")[0] for name in selected("--ci")}, steps.keys())
        self.assertLessEqual(plan.MORE_CORES.keys(), steps.keys())
        self.assertEqual([name for name, step in selected("--ci").items() if step.is_sanitized], [])
        self.assertIn("models+long", selected("--long"))

    def test_every_feature_has_a_row_and_every_row_has_steps(self):
        names = [name for name, step in selected("--all").items() if step.kind != "setup"]
        features = [path.name for path in pathlib.Path("features").iterdir() if path.is_dir()]
        self.assertEqual(tested.problems(tested.PATH.read_text("utf-8"), names, features), [], "see %s" % tested.PATH)

    def test_a_missing_server_fails_only_the_full_run(self):
        for mode, counts in (("--ci", (1, 0, 1)), ("--all", (0, 1, 0))):
            servers = selected(mode)["servers"]
            servers.argv = ["false"]
            done = self.run_steps(servers, shell("user", PASS, needs=("servers",)))
            self.assertEqual((len(done["servers"].skipped), done["servers"].failed, done["user"].passed), counts)


class Ci(Case):
    """These need clang or a build."""

    def test_an_injected_bug_is_caught_after_its_seed_has_shifted(self):
        pathlib.Path(self.dir, "seeds").write_text("blind_removal 1\n")
        done = subprocess.run([harness.BUILD + "/kedge-volume-sim", "--planted", self.dir + "/seeds"],
                              capture_output=True, text=True, check=False)
        self.assertRegex(done.stdout, r"(?s)caught: .*\n1 passed")

    def test_sanitizer_report_of_an_ignored_child_fails(self):
        subprocess.run(["clang-22", "-fsanitize=address,undefined", "-x", "c", "-", "-o", self.dir + "/add"],
                       check=True, input=b"int main(int n, char **v) { return n + 2147483646 == 0; }")
        for argument, failed in (("", 0), ("overflow", 1)):
            with open(self.dir + "/CTestTestfile.cmake", "w", encoding="utf-8") as f:
                f.write('add_test(t sh -c "./add %s; true")\n' % argument)
            step = Step("unit", [os.path.join(harness.ROOT, "tests/runner/unit.sh"), self.dir])
            self.assertEqual(self.run_steps(step)["unit"].failed, failed)

    def test_only_zero_may_be_added_to_null(self):
        subprocess.run(["clang-22", "-fsanitize=undefined", "-x", "c", "-", "-o", self.dir + "/add"], check=True,
                       input=b"int main(int n, char **v) { char *p = 0; p += n - 1; return 0; }")
        script = os.path.join(harness.ROOT, "tests/runner/sanitized.sh")
        for argument, status in (([], 0), (["one"], 1)):
            argv = [script, self.dir + "/add", *argument]
            self.assertEqual(subprocess.run(argv, capture_output=True, check=False).returncode, status)


if __name__ == "__main__":
    harness.main()
