#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What bounds the time of a restore: it resumes, follows priorities, and is measured by drills."""
import os
import random
import threading
import time
import unittest
from typing import Any

import harness
import stand_ins
from replicated import content, engines, run, stores

MIB = 1 << 20


class Case(unittest.TestCase):
    make: Any = stand_ins.Cluster

    def setUp(self) -> None:
        c = self.c = self.make(1, name=type(self).__name__)
        self.addCleanup(c.close)
        os.mkdir(c.root + "/bucket")
        self.store = stores.Scripted(c.root + "/bucket")
        self.addCleanup(self.store.close)
        self.gate = threading.Event()
        self.addCleanup(self.gate.set)
        c.wait_for(c.has_room, 60, "the node has reported its disk")
        c.apply(1, stand_ins.text_of({"kind": "secret", "name": "s3", "value": "secret"},
                                     {"kind": "backup-target", "name": "bucket", "type": "s3", "secret": "s3",
                                      "url": self.store.location["url"], "account": "account"}))


class Restores(Case):
    def back_up(self, vm: str, mib: int, priority: int) -> bytes:
        document = stand_ins.vm(vm, disks=[stand_ins.disk("root", size=mib * MIB)], ha={"priority": priority})
        self.c.apply(1, stand_ins.text_of(document), True, "--wait")
        with engines.Client(self.c.node(1).dir + "/run/nbd.sock", vm + ".root") as client:
            for i in range(mib):
                client.write(i * MIB, random.randbytes(MIB))
        run(self.c, "backup", "run", vm)
        return content(self.c, vm + ".root")

    def job(self, job: str) -> dict[str, Any]:
        return dict(self.c.kedge(1, "job", "show", job)["job"])

    def test_the_urgent_vm_comes_first_and_resumes(self) -> None:
        c, gate, fetched = self.c, self.gate, []
        expected = {"till": self.back_up("till", 8, 90), "wiki": self.back_up("wiki", 1, 10)}

        class Gated(stores.Handler):
            def get(self, name: str, body: bytes) -> Any:
                response = super().get(name, body)
                if "/till." in name and len(response.body) > 64 << 10:
                    if int(self.headers["Range"][6:].split("-")[0]) > 6 * MIB and not gate.is_set():
                        gate.wait()
                    elif gate.is_set():
                        fetched.append(len(response.body))
                return response
        self.store.RequestHandlerClass = Gated
        urgent = c.kedge(1, "restore", "till", "--as", "till2", "--detach")["id"]
        c.wait_for(lambda: (self.job(urgent)["done_bytes"] or 0) >= 6 * MIB, 60, "most of it is written")
        other = c.kedge(1, "restore", "wiki", "--as", "wiki2", "--detach")["id"]
        c.wait_for(lambda: c.vm(1, "wiki2") and self.job(other)["state"] == "pending", 30, "the other restore yields")
        c.holds_for(lambda: self.job(other)["state"] == "pending", 1, "it waits")
        c.kill(1)
        gate.set()
        c.start(1)
        c.wait_for(lambda: {self.job(job)["state"] for job in (urgent, other)} == {"succeeded"}, 90, "both end")
        self.assertTrue(0 < sum(fetched) < 3 * MIB, fetched)
        for vm, data in expected.items():
            self.assertTrue(content(c, vm + "2.root") == data, vm)


class Drills(Case):
    slow = True
    make = harness.Cluster

    def test_a_drill_that_misses_its_goal_is_an_alert(self) -> None:
        c = self.c
        c.create("shop", extra="networks: []\ndisks: [{name: root, size: 5MiB}]\n")
        run(c, "backup", "run", "shop")
        self.assertNotIn("warning", c.kedge(1, "backup", "drill", "shop", "--console", "count=1", timeout=300))
        self.assertRegex(run(c, "backup", "ls"), r"in \d+\.\d s \(goal 900 s\)")
        c.apply(1, "{kind: backup-policy, name: all, target: bucket, include: [none],"
                   " drill: {interval: 7d, console: count, goal: 1s}}")
        c.wait_for(lambda: c.kedge(1, "backup", "ls")["backups"][0]["drill"]["goal_ms"] == 1000, 30, "it applies")
        self.store.hook = lambda method, name: time.sleep(name.endswith("/config"))
        self.assertIn("its goal is 1 s", c.kedge(1, "backup", "drill", "shop", timeout=300)["warning"])
        c.wait_for(lambda: "its goal is 1 s" in str(c.status(1)["alerts"]), 30, "there is an alert")
        self.assertRegex(run(c, "metrics"), r"kedge_backup_drill_goal_seconds{.*} 1\b")
        run(c, "backup-policy", "set", "all", "drill.goal=1h")
        c.wait_for(lambda: "goal" not in str(c.status(1)["alerts"]), 30, "the alert ends")
        self.assertEqual([row["vm"] for row in c.kedge(1, "availability")["rows"]], ["shop"])
        self.assertNotIn("drill", run(c, "incidents", "--all"))


if __name__ == "__main__":
    harness.main()
