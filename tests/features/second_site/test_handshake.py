#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A handover and a failover wait for each other, and a handover stops nothing that the other site would not start."""
import os
from typing import Any

import harness
import stand_ins
import two_sites
from replicated import run
from two_sites import WAIT_S, apply

PROFILE = {"kind": "node-profile", "name": "n1", "labels": {"disk": "nvme"}}


def begin(c: Any, method: str, **params: Any) -> str:
    """As the web UI would."""
    session = int.from_bytes(os.urandom(6)) + 1
    return str(stand_ins.call(c.node(1), "site." + method, name="shop", session=session, num=1, **params)["id"])


def job(c: Any, name: str) -> Any:
    return c.kedge(1, "job", "show", name)["job"]


def end_of(c: Any, name: str) -> Any:
    c.wait_for(lambda: job(c, name)["state"] not in ("pending", "running"), WAIT_S, "the job has ended")
    return job(c, name)


class Handshake(two_sites.TwoSites):
    slow = True

    def setUp(self) -> None:
        super().setUp()
        apply(self.a, PROFILE)
        till = stand_ins.vm("till", disks=[stand_ins.disk("root", replicas=1)],
                            placement={"node-labels": PROFILE["labels"]})
        self.a.apply(1, stand_ins.text_of(till), True, "--wait")
        self.protect("till")

    def running(self) -> list[str]:
        return [name for name, c in (("a", self.a), ("b", self.b)) if c.qemus("till")]

    def await_failover(self, c: Any) -> str:
        name = begin(c, "failover", wait=True)
        c.wait_for(lambda: "for a handover" in job(c, name).get("waiting", ""), WAIT_S, "the failover waits")
        return name

    def test_an_obstacle_stops_nothing_unless_it_is_overridden(self) -> None:
        a, b, generation = self.a, self.b, self.a.vm(1, "till")["generation"]
        handover, failover = begin(a, "handover", wait=True), begin(b, "failover", wait=True)
        self.assertIn("would not start here", end_of(a, handover)["error"])
        self.assertRegex(end_of(b, failover)["error"], "nothing was stopped.*would not start here")
        self.assertRegex(self.refused(a, "site", "handover", "shop", "--yes"), "no VM was stopped.*would not start")
        self.assertEqual((self.running(), a.vm(1, "till")["generation"]), (["a"], generation))
        run(a, "site", "handover", "shop", "--yes", "--force")
        run(a, "site", "failover", "shop", "--keep-local", "--yes")
        apply(b, PROFILE)
        two_sites.move(a, b)
        self.assertEqual(self.running(), ["b"])

    def test_the_jobs_outlast_their_nodes(self) -> None:
        a, b = self.a, self.b
        apply(b, PROFILE)
        failover = self.await_failover(b)
        self.assertEqual(begin(b, "failover", wait=True), failover)
        handover = begin(a, "handover")
        a.wait_for(lambda: a.vm(1, "till")["want"] == "stopped", WAIT_S, "the handover stops the VM")
        for c in (a, b):
            c.kill(1)
        for c in (b, a):
            c.start(1)
        self.assertEqual([end_of(a, handover)["state"], end_of(b, failover)["state"]], ["succeeded"] * 2)
        self.assertEqual(self.running(), ["b"])

        failover = self.await_failover(a)
        run(a, "site", "failover", "shop", "--unplanned", "--yes", "--no-start")
        self.assertEqual(job(a, failover)["state"], "cancelled")


if __name__ == "__main__":
    harness.main()
