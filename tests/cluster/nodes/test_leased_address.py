#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node whose address is leased is reported, until the address is static."""
import subprocess
import unittest

import harness


class LeasedAddress(unittest.TestCase):
    def lease(self, c, lifetime):
        subprocess.run(c.node(2).inside(["ip", "addr", "change", c.node(2).host + "/24", "dev", "eth0",
                                         "valid_lft", lifetime, "preferred_lft", lifetime]), check=True)

    def test_init_selftest_and_status_warn(self):
        def reported():
            return [a["object"] for a in c.alerts_with("node-address-leased")]

        c = self.enterContext(harness.NoGuests(2, namespaces=True, name="leased"))
        self.lease(c, "3600")
        for i in (1, 2):
            done = c.command(i, "init", "--dir", f"{c.root}/new{i}", "--name", "x", "--listen", c.node(i).host + ":1")
            self.assertEqual("is leased" in done.stderr, i == 2, done.stderr)
        self.assertIn("is leased", c.command(1, "selftest", "n2", check=False).stdout)
        c.kill(2)
        c.start(2)
        c.wait_for(lambda: reported() == ["n2"], 30, "an alert names n2")
        self.lease(c, "forever")
        c.wait_for(lambda: not reported(), 30, "the alert ends")


if __name__ == "__main__":
    harness.main()
