#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A default pool on its own file system that is full, hung or dead affects only its own volumes."""
import pathlib
import unittest

import disks
import faulty_disks
import harness
import pools
import replacement
import stand_ins
import test_pool_faults
from pools import DEADLINE, Pool, Writer
from test_pool_faults import SIZE


class Cluster(stand_ins.Cluster):
    def form(self):
        image = self.root + "/default.img"
        pools.run("truncate", "-s", "400M", image)
        pools.run("mkfs.xfs", "-q", image)
        pools.run("mount", "--mkdir", "-o", "loop", image, self.node(1).dir + "/volumes")
        pathlib.Path(self.node(1).dir + ".fstab").write_text("%s\t%s/volumes\txfs loop\n" % (image, self.node(1).dir))
        super().form()


class Default(unittest.TestCase):
    """Both VMs run on n1. `till` is in the default pool, which fails there, and `nvr` in another."""
    slow = True
    node_of = test_pool_faults.Faults.node_of

    def setUp(self):
        c = self.c = self.enterContext(Cluster(3, name="pool-default"))
        self.path = pathlib.Path(c.node(1).dir, "volumes")
        for pool in Pool(self, 1, "hdd", "ext4"), Pool(self, 2, "hdd", "ext4"):
            pool.wait("ok")
        self.writers = {}
        for name, pool in ("till", "default"), ("nvr", "hdd"):
            self.start(name, pool)
            writer = Writer(c, name + ".root", SIZE, lambda name=name: self.node_of(name))
            self.writers[name] = self.enterContext(writer)
            self.assertEqual(self.node_of(name), 1)

    def start(self, name, pool, nodes=("n1", "n2")):
        root = stand_ins.disk("root", size=SIZE, pool=pool, nodes=nodes, replicas=len(nodes))
        self.c.apply(1, stand_ins.text_of(stand_ins.vm(name, disks=[root], run=True)))
        self.c.wait_for(lambda: disks.is_whole(self.c, 1, name + ".root") and self.c.qemus(name), DEADLINE,
                        name + " runs", poll=0.3)

    def wait_state(self, state):
        self.c.wait_for(lambda: pools.row(self.c, 1, "default")["state"] == state, DEADLINE, "it is " + state, poll=0.5)

    def assert_only_its_own(self):
        self.start("new", "hdd", ["n1"])
        self.c.command(1, "volume", "set", "new.root", "replicas=2", "nodes=[n1, n2]")
        self.c.wait_for(lambda: len(disks.in_sync(self.c, 1, "new.root")) == 2, DEADLINE, "n1 is a source", poll=0.3)
        self.writers["nvr"].check()
        self.assertEqual((self.writers["nvr"].connections, self.node_of("nvr")), (1, 1))

    def assert_fails_over(self):
        self.c.wait_for(lambda: self.c.qemu("till", 2), DEADLINE, "till fails over")
        self.writers["till"].check()

    def test_full(self):
        faulty_disks.fill(self.path / "filler")
        self.assert_fails_over()
        self.assert_only_its_own()

    def test_dead(self):
        Pool.die(self)
        self.wait_state("dead")
        self.assert_fails_over()
        self.assert_only_its_own()

    def test_dead_and_replaced(self):
        Pool.die(self)
        self.wait_state("dead")
        self.assert_fails_over()
        self.c.command(1, "vm", "kill", "nvr", "--wait")  # a stand-in cannot migrate
        replacement.follow(self, self.c, "The disk of the default pool")
        self.c.command(1, "vm", "start", "nvr", "--wait")
        self.assertEqual(sorted(disks.in_sync(self.c, 1, "till.root")), ["n1", "n2"])
        self.assertEqual(len(list(self.path.glob("*/data"))), 1)
        self.assertEqual(self.c.kedge(1, "volume", "verify", "till.root")["unrepaired_blocks"], 0)
        for writer in self.writers.values():
            writer.check()
        self.c.wait_for(lambda: not self.c.status(1)["alerts"] or disks.Degraded(self.c.status(1)["alerts"]), DEADLINE,
                        "all is well", poll=0.5)

    def test_hung(self):
        with Pool.frozen(self):
            self.wait_state("unresponsive")
            self.assert_only_its_own()
        self.writers["till"].check()


if __name__ == "__main__":
    harness.main()
