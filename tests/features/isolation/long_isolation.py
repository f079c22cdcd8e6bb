#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An isolation that the guest's node cannot confirm."""
import harness
from test_networks import Shop
from vm_sets import Sets

ADDRESS = "10.77.0.50"


class Unconfirmed(Sets, Shop):
    slow = True

    def test_it_is_not_reported_as_done(self):
        """With one replica the VM cannot fail over, so its guest keeps running while kedged is down."""
        c = self.c
        owner = c.create("till", cmdline=f"{harness.CMDLINE} kedge.ip={ADDRESS}/24",
                         extra="disks: [{name: root, size: 1MiB, replicas: 1}]\n")
        other = owner % 3 + 1
        boot = self.until(lambda: self.boot_of(ADDRESS), "the guest serves")
        c.kill(owner)

        def codes():
            return {alert["code"] for alert in c.status(other)["alerts"]}

        self.until(lambda: c.kedge(other, "vm", "isolate", "till", "--no-snapshot", "--no-wait"), "it is requested")
        done = c.command(other, "vm", "isolate", "till", "--no-snapshot", "--timeout", "5s", check=False)
        self.assertEqual((done.stdout, bool(done.returncode)), ("", True))
        self.assertIn("has not confirmed", done.stderr)
        self.until(lambda: "isolation-unconfirmed" in codes(), "the alert is raised")

        c.start(owner)
        self.until(lambda: "isolation-unconfirmed" not in codes(), "the node has confirmed")
        self.assertTrue(c.kedge(other, "vm", "isolate", "till")["in_effect"])
        self.assertFalse(self.pings(self.pc, ADDRESS))
        c.command(other, "vm", "reconnect", "till")
        self.assertEqual(self.until(lambda: self.boot_of(ADDRESS), "it serves again"), boot)


if __name__ == "__main__":
    harness.main()
