#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A pool that is unmounted, full, hung or dead affects only its own volumes."""
import os
import unittest

import disks
import faulty_disks
import harness
import pools
import replacement
import stand_ins
from faulty_disks import MIB
from pools import DEADLINE, Pool, Writer

SIZE = 16 * MIB


class Faults(unittest.TestCase):
    """Both VMs run on n1. `till` is in the default pool, and `nvr` in the one that fails there."""

    def begin(self, kind):
        c = self.c = self.enterContext(stand_ins.Cluster(3, name="pool-faults"))
        self.pool, self.other = Pool(self, 1, "hdd", kind), Pool(self, 2, "hdd", kind)
        self.pool.wait("ok")
        self.other.wait("ok")
        self.writers = {}
        for name, pool in ("till", "default"), ("nvr", "hdd"):
            root = stand_ins.disk("root", size=SIZE, pool=pool, nodes=["n1", "n2"])
            c.apply(1, stand_ins.text_of(stand_ins.vm(name, disks=[root], run=True)))
            c.wait_for(lambda name=name: disks.is_whole(c, 1, name + ".root"), DEADLINE, "it is in sync", poll=0.3)
            writer = Writer(c, name + ".root", SIZE, lambda name=name: self.node_of(name))
            self.writers[name] = self.enterContext(writer)
            self.assertEqual(self.node_of(name), 1)
        self.guest = c.qemus("till")[0].pid

    def node_of(self, name):
        (guest,) = [guest for guest in self.c.qemus(name) if not guest.stopped]
        return self.c.node(guest.node).number

    def wait_alert(self, code):
        def codes():
            return {alert["code"] for alert in self.c.status(self.c.leader())["alerts"] if alert["object"] == "n1"}

        self.c.wait_for(lambda: code in codes(), DEADLINE, code + " is raised", poll=0.5)
        self.assertFalse(codes() & {"disk-failing", "disk-errors", "disk-unresponsive", "disk-space-low"})

    def assert_only_its_own(self):
        self.writers["till"].check()
        self.assertEqual((self.writers["till"].connections, self.c.qemus("till")[0].pid), (1, self.guest))

    def assert_fails_over(self):
        self.c.wait_for(lambda: self.c.qemu("nvr", 2), DEADLINE, "nvr fails over")
        self.writers["nvr"].check()
        self.assert_only_its_own()

    def assert_recovers(self):
        self.c.wait_for(lambda: pools.has_arrived(self.c, "nvr.root", "hdd"), DEADLINE, "it is in sync", poll=0.3)
        self.writers["nvr"].check()
        self.assertEqual(self.c.kedge(1, "volume", "verify", "nvr.root")["unrepaired_blocks"], 0)
        self.assertEqual(len(disks.folders(self.c, 1)), 1)
        self.assert_only_its_own()

    def unmount(self, kind):
        self.begin(kind)
        self.pool.unmount()
        self.wait_alert("pool-unavailable")
        self.assert_fails_over()
        self.assertEqual(os.listdir(self.pool.path), [])
        (self.pool.path / "volumes").mkdir()
        (self.pool.path / "kedge-pool").write_text("hdd\n")
        self.c.holds_for(lambda: not os.listdir(self.pool.path / "volumes"), 3, "a copied marker makes no pool")
        self.pool.mount()
        self.assert_recovers()

    def die(self, kind):
        self.begin(kind)
        self.pool.die()
        self.wait_alert("pool-unavailable")
        self.assert_fails_over()

    def fill(self, kind):
        self.begin(kind)
        faulty_disks.fill(self.pool.path / "filler")
        self.wait_alert("pool-space-low")
        self.assert_fails_over()
        (self.pool.path / "filler").unlink()
        self.assert_recovers()


class Xfs(Faults):
    slow = True

    def test_unmounted(self):
        self.unmount("xfs")

    def test_full(self):
        self.fill("xfs")

    def test_dead_and_left(self):
        self.die("xfs")
        self.c.command(1, "volume", "set", "nvr.root", "pool=default")
        self.c.wait_for(lambda: pools.has_arrived(self.c, "nvr.root", "default"), DEADLINE, "it has left", poll=0.3)
        self.writers["nvr"].check()
        self.pool.remount()
        self.c.wait_for(lambda: not self.pool.entries(), DEADLINE, "the outdated replica is erased")
        self.assert_only_its_own()

    def test_hung_below_the_primary(self):
        self.begin("xfs")
        with self.pool.frozen():
            self.wait_alert("pool-unavailable")
            self.assert_only_its_own()
            self.c.apply(1, "{kind: volume, name: new, size: 1MiB, nodes: [n1, n2]}")
            self.c.wait_for(lambda: disks.is_whole(self.c, 1, "new"), DEADLINE, "the node accepts replicas")
        self.writers["nvr"].check()


class Ext4(Faults):
    slow = True

    def test_unmounted(self):
        self.unmount("ext4")

    def test_full(self):
        self.fill("ext4")

    def test_dead_and_replaced(self):
        self.die("ext4")
        replacement.follow(self, self.c, "The disk of a named pool")
        self.assert_recovers()

    def test_hung_below_a_replica(self):
        self.begin("ext4")
        with self.other.frozen():
            self.c.wait_for(lambda: disks.in_sync(self.c, 1, "nvr.root") == ["n1"], DEADLINE, "it is left behind")
            self.writers["nvr"].check()
            self.assert_only_its_own()
            self.assertEqual(sorted(disks.in_sync(self.c, 1, "till.root")), ["n1", "n2"])
        self.assert_recovers()

    def test_a_running_vm_moves(self):
        self.begin("ext4")
        epoch = disks.volume(self.c, 1, "till.root")["epoch"]
        self.c.command(1, "volume", "set", "till.root", "pool=hdd")
        self.c.wait_for(lambda: pools.has_arrived(self.c, "till.root", "hdd"), DEADLINE, "it has moved", poll=0.3)
        self.assert_only_its_own()
        self.assertEqual(disks.volume(self.c, 1, "till.root")["epoch"], epoch, "no replica was out of sync")
        self.c.kill_node(1)
        self.c.wait_for(lambda: self.c.qemu("till", 2), DEADLINE, "till fails over")
        self.writers["till"].check()


if __name__ == "__main__":
    harness.main()
