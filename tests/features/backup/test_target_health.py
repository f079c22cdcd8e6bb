#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The health of a backup target is the result of a test of its current definition."""
import pathlib
import unittest

import harness
import test_backups


class Tested(unittest.TestCase):
    def test_a_wait_ends_with_the_result_of_the_test(self) -> None:
        c = self.enterContext(harness.NoGuests(1, name="target-health"))
        test_backups.wait_ready(c)
        missing, present = pathlib.Path(c.root, "missing"), pathlib.Path(c.root, "nas")
        present.mkdir()
        for path, state in (missing, "failed"), (present, "ready"), (missing, "failed"):
            c.apply(1, test_backups.target_yaml("nas", str(path)))
            self.assertIn(c.kedge(1, "backup-target", "show", "nas")["health"]["state"], ("progressing", state))
            done = c.command(1, "wait", "backup-target", "nas", check=False, timeout=120)
            self.assertEqual(done.returncode == 0, state == "ready", done.stderr)
            done = c.command(1, "apply", "-f", "-", "--wait", text=test_backups.target_yaml("too", str(path)),
                             check=False, timeout=120)
            self.assertEqual(done.returncode == 0, state == "ready", done.stderr)
        done = c.command(1, "backup-target", "create", "other", "type=directory", f"path={missing}", "--wait",
                         check=False, timeout=120)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(str(missing), done.stderr)


if __name__ == "__main__":
    harness.main()
