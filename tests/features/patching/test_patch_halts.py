#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A halt of `kedge vm patch` lasts until its own VM is patched again or deleted."""
import harness
import test_patching
from key_servers import document


class Halts(test_patching.Case):
    slow = True
    nodes = 1

    def plan_for(self, *args: str) -> str:
        return self.c.kedge(1, "vm", "patch", *args, "--dry-run")["plan"]

    def test_a_run_for_another_vm_leaves_the_halt(self) -> None:
        c = self.c
        self.create("a")
        c.apply(1, document("vm", "b", memory="64MiB", run=False, labels={"tier": "db"}))
        self.begin_slowly("a", "--no-snapshot")
        c.command(1, "vm", "isolate", "a", "--no-snapshot")
        self.assertEqual(self.outcome()["state"], "halted")

        self.assertIn("all its VMs were skipped", self.patch("--label", "tier=db"))
        self.assertEqual([self.status(plan)["state"] for plan in ("manual", "manual.2")], ["halted", "failed"])
        self.assertIn("the VM was isolated", str(c.status()["alerts"]))
        c.command(1, "vm", "reconnect", "a")
        self.assertEqual(self.plan_for("a"), "manual")
        c.command(1, "vm", "kill", "a")
        c.delete("a")
        self.assertEqual(self.plan_for("--label", "tier=db"), "manual")


if __name__ == "__main__":
    harness.main()
