#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A default pool that is unmounted is reported, gets no replicas, and nothing is stored below its mount point."""
import pathlib
import unittest

import disks
import harness
import pools
import previous_release
from faulty_disks import MIB
from pools import DEADLINE, Pool, Writer


class Case(unittest.TestCase):
    def make_cluster(self):
        return harness.NoGuests(1, name="pool-mount")

    def setUp(self):
        c = self.c = self.enterContext(self.make_cluster())
        self.path = pathlib.Path(c.node(1).dir, "volumes")
        self.device = self.enterContext(pools.loop_device(c.root + "/default.img"))
        pools.run("mkfs.ext4", "-q", self.device)
        c.kill_node(1)
        pools.run("mount", "--mkdir", self.device, self.path)
        c.start(1)
        c.wait_for(c.has_room, DEADLINE, "the node has reported its disk")

    def create(self, name, pool):
        self.c.apply(1, "{kind: volume, name: %s, size: 4MiB, replicas: 1, pool: %s}" % (name, pool))

    def wait_in(self, name, pool):
        self.c.wait_for(lambda: pools.has_arrived(self.c, name, pool), DEADLINE, name + " is in " + pool, poll=0.3)

    def wait_state(self, state):
        self.c.wait_for(lambda: pools.row(self.c, 1, "default").get("state") == state, DEADLINE, "it is " + state,
                        poll=0.3)

    def wait_refused(self, name):
        def is_refused():
            self.assertEqual(list(self.path.glob("*/data")), [])
            return "pool 'default' is not mounted" in (disks.volume(self.c, 1, name)["problem"] or "")
        self.c.wait_for(is_refused, DEADLINE, name + " waits for the pool", poll=0.3)

    def reboot_without_disk(self):
        self.c.kill_node(1)
        pools.run("umount", "--lazy", self.path)
        before = {*self.path.iterdir(), self.path / ".check"}  # the file with which kedged tests the disk
        self.c.start(1)
        self.wait_refused("old")
        self.c.wait_for(lambda: "pool default is unmounted" in str(self.c.status(1)["alerts"]), DEADLINE,
                        "an alert says so", poll=0.5)
        self.assertLessEqual(set(self.path.iterdir()), before)
        pools.run("mount", self.device, self.path)
        self.wait_state("ok")
        self.wait_in("old", "default")


class OnlyPool(Case):
    def test_the_system_disk_does_not_replace_it(self):
        self.create("old", "default")
        self.wait_in("old", "default")
        self.reboot_without_disk()


class Upgrade(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    def make_cluster(self):
        return previous_release.Cluster(1, "pool-mount")

    def test_an_existing_node_is_protected_also_after_a_rollback(self):
        self.create("old", "default")
        harness.set_option(self.c.node(1).dir + "/kedge.conf", "upgrade", "way-back", "1h")
        for source in harness.BUILD, previous_release.folder():
            self.wait_in("old", "default")
            self.c.kill_node(1)
            previous_release.install(self.c.node(1), source)
            self.c.start(1)
        self.wait_in("old", "default")
        self.reboot_without_disk()


class Unmounted(Case):
    def setUp(self):
        super().setUp()
        Pool(self, 1, "hdd", "ext4").wait("ok")

    def test_replicas_wait_for_it(self):
        self.create("v", "hdd")
        self.c.command(1, "volume", "export", "v", "--node", "n1")
        writer = self.enterContext(Writer(self.c, "v", 4 * MIB, lambda: 1))
        self.create("old", "default")
        self.wait_in("old", "default")
        pools.run("umount", "--lazy", self.path)
        self.wait_state("unmounted")
        self.wait_refused("old")
        self.c.wait_for(lambda: "pool default is unmounted" in str(self.c.status(1)["alerts"]), DEADLINE,
                        "an alert says so", poll=0.5)
        refusal = self.c.command(1, "volume", "create", "new", "size=4MiB", "replicas=1", check=False).stderr
        self.assertIn("0 nodes have a usable pool 'default'", refusal)
        self.c.command(1, "volume", "set", "v", "pool=default")
        self.wait_refused("v")
        self.c.kill_node(1)
        self.c.start(1)
        writer.check()
        self.wait_state("unmounted")
        self.wait_refused("old")
        pools.run("mount", self.device, self.path)
        self.wait_state("ok")
        for name in "old", "v":
            self.wait_in(name, "default")
        writer.check()

    def test_it_can_be_copied_to_the_file_system_below_or_given_up(self):
        self.create("old", "default")
        self.wait_in("old", "default")
        pools.on_host(self.c, 1, "rm", "hdd")
        self.c.kill_node(1)
        pools.run("cp", "-a", self.path, self.c.root + "/copy")
        pools.run("umount", "--lazy", self.path)
        self.c.start(1)
        self.wait_state("unmounted")
        self.wait_refused("old")
        note = pathlib.Path(self.c.node(1).dir, "pool-notes", "default")
        note.unlink()
        self.wait_state("ok")
        self.create("first", "default")
        self.wait_in("first", "default")

        self.c.kill_node(1)
        pools.run("cp", "-a", self.c.root + "/copy/.", self.path)
        note.touch()
        self.c.start(1)
        self.create("second", "default")
        self.wait_in("second", "default")


if __name__ == "__main__":
    harness.main()
