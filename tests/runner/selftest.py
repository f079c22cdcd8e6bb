# SPDX-License-Identifier: Apache-2.0
"""Positive controls for the test runner: every way in which a step can fail is counted."""
import os
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import harness
import processes
import schedule
from step import Step

PASS = "echo 1 passed, 0 failed"
CASES = """import unittest, harness
class T(unittest.TestCase):
    def test_passes(self): pass
    def test_skips(self): self.skipTest("no such device")
    def test_subtest(self):
        with self.subTest(1): self.fail()
harness.main()
"""


def shell(name, script, **options):
    return Step(name, ["sh", "-c", script], **options)


class Runner(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())

    def run_steps(self, *steps):
        return {o.name: o for o in schedule.run(steps, schedule.lanes(4), self.dir, lambda _: None)}

    def test_failures_are_counted(self):
        done = self.run_steps(shell("good", PASS), shell("empty", "true"), shell("crash", PASS + "; exit 3"),
                              shell("hang", PASS + "; sleep 600", timeout_s=1), shell("next", PASS, needs=("crash",)))
        self.assertEqual({name: o.failed for name, o in done.items()},
                         {"good": 0, "empty": 1, "crash": 1, "hang": 1, "next": 1})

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
        heavy, light, filler = shell("heavy", ""), shell("light", ""), shell("heavy", "", lane="cpu", nice=10)

        def starts(step, running, has_headroom=True):
            return schedule.has_slot(step, running, schedule.lanes(4), has_headroom, 2)

        with mock.patch.dict(schedule.COSTS, heavy=schedule.Cost(9, 0.7), light=schedule.Cost(9, 0.1)):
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

    def test_selection_includes_prerequisites(self):
        steps = [shell("build", ""), shell("cluster-networks.Lan", "", needs=("build",)), shell("other", "")]
        self.assertEqual(schedule.select(steps, ["networks"]), steps[:2])
        self.assertRaises(LookupError, schedule.select, steps, ["networks", "typo"])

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
