#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A VM that is placed on a node in the moment of its failure starts elsewhere without an administrator (P6, L21)."""
import unittest

import harness
import stand_ins

ATTEMPTS = 5


class PlacedOnFailedNode(unittest.TestCase):
    def place_on_failed_node(self, c: stand_ins.Cluster, vm: str) -> bool:
        """False: the leader noticed the failure before the placement."""
        c.wait_formed()
        leader = c.wait_for(c.leader, 30, "there is a leader")
        failed, spare = (i for i in (1, 2, 3) if i != leader)
        root = stand_ins.disk("root", replicas=2, nodes=[f"n{failed}", f"n{spare}"])
        c.kill_node(failed)
        c.apply(leader, stand_ins.text_of(stand_ins.vm(vm, disks=[root])))
        c.wait_for(lambda: c.vm(leader, vm)["state"] == "running", 30, f"{vm} runs", poll=0.2)
        self.assertEqual([qemu.node for qemu in c.qemus(vm)], [f"n{spare}"])
        c.start(failed)
        return f"placed on n{failed}" in c.command(leader, "events", "vm/" + vm).stdout

    def test_it_starts_elsewhere(self) -> None:
        c = self.enterContext(stand_ins.Cluster(3, name="first-start"))
        self.assertTrue(any(self.place_on_failed_node(c, f"vm{attempt}") for attempt in range(ATTEMPTS)),
                        "no VM was placed while the failed node's lease was fresh")
        c.witness.check()


if __name__ == "__main__":
    harness.main()
