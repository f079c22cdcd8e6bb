#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An answer from the local state of a node without a quorum says that it may be out of date."""
import unittest

import harness

WARNING = "may be out of date"
READS = ("vm ls --stale", "node ls --stale", "node show n1 --stale", "volume ls --stale", "events --stale",
         "network ls --stale", "get all --stale", "placement-policy ls --stale",
         "placement-policy show default --stale", "audit ls", "top", "metrics")


class Outdated(unittest.TestCase):
    def test_local_reads_warn_only_without_a_quorum(self) -> None:
        c = self.enterContext(harness.NoGuests(3, name="outdated"))
        c.apply(1, "{kind: placement-policy, name: default, flap-period: 1m}")

        def warnings() -> dict[str, int]:
            return {read: c.command(1, *read.split()).stderr.count(WARNING) for read in READS}

        c.wait_for(lambda: warnings() == dict.fromkeys(READS, 0), 20, "a current node gives no warning")
        self.assertNotIn("outdated", c.kedge(1, "vm", "ls", "--stale"))
        document = c.kedge(1, "placement-policy", "show", "default", "--stale")
        c.kill_node(2)
        c.kill_node(3)
        c.wait_for(lambda: c.status(1, stale=True).get("outdated"), 10, "the lease expires")
        self.assertEqual(warnings(), dict.fromkeys(READS, 1))
        self.assertIs(c.kedge(1, "vm", "ls", "--stale")["outdated"], True)
        self.assertEqual(c.kedge(1, "placement-policy", "show", "default", "--stale"), document)
        self.assertIn(WARNING, c.command(1, "status", "--stale").stdout)
        done = c.command(1, "snapshot", "ls", check=False)
        self.assertEqual((done.returncode, done.stdout), (7, ""), "an outdated node cannot tell that there are none")
        c.start(2)
        c.wait_for(lambda: not c.command(1, "vm", "ls", "--stale").stderr, 20, "the warning ends")


if __name__ == "__main__":
    harness.main()
