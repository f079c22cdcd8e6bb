#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""VMs keep their virtual hardware through a second site on the previous release."""
import harness
import previous_release
import test_hardware
import test_sites


class PreviousRelease(test_sites.Sites):
    slow = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def open(cls, n, name):
        if name == "a":
            return super().open(n, name)
        c = previous_release.Cluster(1, "previous-hardware")
        cls.addClassCleanup(c.close)
        c.wait_for(c.has_room, 60, "the cluster is ready")
        return c

    def test_a_failback_returns_the_definition(self):
        a, b = self.a, self.b
        for vm, fields in {"new": {"nested": True}, "copy": {"hardware": 3, "dhcp-by-mac": True}}.items():
            test_hardware.define(a, vm, run=False, **fields)
            before = a.kedge(1, "get", "vm", vm, json=False)
            for c in (a, b):
                self.plan(c, vm, vm)
            a.command(1, "backup", "run", vm, "--target", "nas", timeout=120)
            b.command(1, "site", "sync", vm, timeout=120)
            self.assertIn("run `kedge site handover` there",
                          b.refusal(1, "site", "failover", vm, "--from", a.context, "--yes").stderr)
            a.command(1, "site", "handover", vm, "--yes", timeout=120)
            b.command(1, "site", "failover", vm, "--no-start", "--yes", timeout=120)
            self.assertIn("hardware: %d" % fields.get("hardware", 5), b.kedge(1, "get", "vm", vm, json=False))
            b.command(1, "site", "handover", vm, "--yes", timeout=120)
            a.command(1, "site", "failback", vm, "--no-start", "--yes", timeout=120)
            self.assertEqual(a.kedge(1, "get", "vm", vm, json=False), before)


if __name__ == "__main__":
    harness.main()
