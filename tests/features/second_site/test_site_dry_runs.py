#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The dry runs of two sites change nothing at either, and agree with the real runs."""
import os
from typing import Any

import harness
import stand_ins
import test_dry_runs

STOP, ERASE, START, WARNING = ("%s vm web" % effect for effect in ("stop", "erase", "start", "warning"))


class TwoSites(test_dry_runs.Case):
    slow = True

    def setUp(self) -> None:
        self.a, self.b = sites = [self.enterContext(stand_ins.Cluster(1, name="site-" + name)) for name in "ab"]
        os.mkdir(self.a.root + "/nas")
        target = {"kind": "backup-target", "name": "nas", "type": "directory", "path": self.a.root + "/nas"}
        self.a.apply(1, stand_ins.text_of(target, stand_ins.vm("web", disks=[stand_ins.disk("root", replicas=1)])),
                     True, "--wait")
        key = self.a.command(1, "backup", "key", "export", "nas").stdout.strip()
        self.b.apply(1, stand_ins.text_of({**target, "key": key}))
        for c, peer in sites, sites[::-1]:
            c.apply(1, stand_ins.text_of({"kind": "recovery-plan", "name": "shop", "target": "nas", "vms": ["web"],
                                          "peer": peer.kedge(1, "site", "vms")["cluster"], "interval": "1h"}))
            c.command(1, "cert", "issue", "ada", "--role", "admin", "--output", c.root + "/ada")
        self.a.command(1, "backup", "run", "web", "--target", "nas")
        for c in sites:
            c.apply(1, stand_ins.text_of({"kind": "backup-policy", "name": "site", "target": "nas", "vms": ["none"],
                                          "include": ["configuration"]}))
            c.command(1, "backup", "run", "site:configuration")
        self.b.command(1, "site", "sync", "shop")

    def state(self) -> Any:
        return [([(vm["name"], vm["want"]) for vm in c.status(1)["vms"]], c.kedge(1, "site", "vms")["vms"][0]["state"],
                 [job["id"] for job in c.kedge(1, "job", "ls")["jobs"]]) for c in (self.a, self.b)]

    def running(self) -> list[str]:
        return [name for name, c in (("a", self.a), ("b", self.b)) if c.qemus("web")]

    def test_planned_moves(self) -> None:
        self.c = self.a
        self.accepted("site sync shop")
        self.refused("site failover shop --test", "is active at this site")
        self.c = self.b
        self.accepted("site sync shop", ERASE)
        self.accepted("site handover shop")
        self.accepted("site failover shop --end-test")
        self.assertIn("only if the other site has handed it over", str(self.plan("site failover shop")))
        self.refused("site failover shop --from %s/ada" % self.b.root, "not the plan's peer")
        self.accepted("site failover shop --test", ERASE, START)
        self.assertIn("loses what the test has written", str(self.plan("site failover shop --unplanned")))
        self.accepted("site failover shop --end-test", ERASE)
        self.assertEqual(self.effects("site failover shop --no-start --from %s/ada" % self.a.root), {ERASE, STOP})
        self.accepted("site failover shop --from %s/ada" % self.a.root, ERASE, STOP, START)
        self.assertEqual(self.running(), ["b"])
        self.c = self.a
        self.accepted("site failback shop --from %s/ada" % self.b.root, ERASE, STOP, START)
        self.assertEqual(self.running(), ["a"])
        self.accepted("site handover shop", STOP)

    def test_a_failback_after_an_unnoticed_takeover(self) -> None:
        self.c = self.b
        self.accepted("site failover shop --unplanned", ERASE, START)
        self.b.command(1, "backup", "run", "web", "--target", "nas")
        self.c, line = self.a, "site failback shop --from %s/ada" % self.b.root
        self.assertEqual(self.effects("site failback shop --unplanned"), {WARNING})
        self.assertEqual(self.effects(line), {WARNING, STOP})
        self.a.command(1, "site", "sync", "shop")
        self.refused("site failover shop --unplanned", "active at both sites")
        self.assertEqual(self.effects("site failover shop --keep-local"), {ERASE})
        self.assertEqual(self.effects("site failback shop --unplanned"), {STOP, ERASE, START})
        self.accepted(line, STOP, ERASE, START)
        self.assertEqual(self.running(), ["a"])


if __name__ == "__main__":
    harness.main()
