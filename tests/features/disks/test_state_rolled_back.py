#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""V57: all system disks are restored from images, while the replicas in pools keep their later data."""
import os
import pathlib

import disks
import harness
import pools
import system_disks
from faulty_disks import MIB
from pools import DEADLINE, Pool, Writer

NODES = (1, 2, 3)
VOLUME = "v" * 56


class Case(system_disks.Case):
    """In the images, n2 and n3 are in sync, and n3 is the primary."""

    volume = VOLUME
    reboots = True  # a remount of a pool starts a new incarnation, as a reboot does

    def setUp(self):
        c = self.c = self.enterContext(harness.NoGuests(len(NODES), name="state-rolled-back"))
        for i in NODES:
            self.add_disk(i)
        self.pools = {i: Pool(self, i, "hdd", "ext4") for i in (2, 3)}
        for pool in self.pools.values():
            pool.wait("ok")
        c.apply(1, "{kind: volume, name: %s, size: 4MiB, replicas: 2, pool: hdd, nodes: [n3, n2]}" % VOLUME)
        self.wait_until_whole()
        self.export(3)
        self.writer = self.enterContext(Writer(c, VOLUME, 4 * MIB, lambda: self.serving))
        with self.writer.lock:
            self.copy_images(".img", ".saved")
        self.writer.check()
        self.wait_until_whole()

    def export(self, i):
        self.serving = i
        self.command("export", "--node", "n%d" % i)

    def wait_until_whole(self):
        self.c.wait_for(lambda: disks.is_whole(self.c, 1, VOLUME), DEADLINE, "both are in sync", poll=0.3)

    def copy_images(self, source, target, running=NODES, starting=NODES):
        for i in running:
            self.shut_down(i)
        for i in NODES:
            pool = self.pools.get(i)
            if pool:
                holder = None if self.reboots else os.open(pool.path, os.O_RDONLY)  # keeps its superblock
                pool.unmount()
            self.copy_image(i, source, target)
            self.forget_guard(i)
            if pool:
                pool.mount()
                if holder:
                    os.close(holder)
        for i in starting:
            self.c.start(i)

    def save_while_running(self):
        """A restart would raise the epoch of both replicas above that in the images."""
        for node in self.c.nodes:
            pools.run("fsfreeze", "--freeze", node.dir)
            pools.run("cp", "--sparse=always", node.dir + ".img", node.dir + ".saved")
            pools.run("fsfreeze", "--unfreeze", node.dir)

    def write_without(self, stale):
        """The intents of these writes are cleared, so only a resync finds them."""
        with self.writer.lock:
            self.command("unexport")
            self.shut_down(stale)
            self.export(5 - stale)
        self.writer.fill(4 * MIB)

    def raise_epoch(self):
        """By more than a recovery does."""
        for _ in range(4):
            self.command("unexport")
            self.export(self.serving)
            self.writer.write(0, b"x" * 512)

    def restore(self, stale, starting=NODES):
        self.copy_images(".saved", ".img", [i for i in NODES if i != stale], starting)
        self.serving = 3

    def choose(self, i):
        self.wait_problem("the replica on n%d is kept" % i)
        self.command("unexport")
        self.command("force", "--node", "n%d" % i, "--accept-data-loss", "--yes")
        self.export(i)

    def check_both(self):
        self.writer.check()
        self.wait_until_whole()
        with self.writer.lock:
            self.command("unexport")
            self.export(5 - self.serving)
        self.writer.check()


class AllNodes(Case):
    slow = True

    def test_the_secondary_has_missed_writes(self):
        self.write_without(2)
        with self.writer.lock:
            self.restore(2)
        self.check_both()

    def test_the_primary_has_missed_writes(self):
        self.write_without(3)
        with self.writer.lock:
            self.restore(3)
        self.check_both()


class OneNode(Case):
    """Its data directory lacks the last changes, as after a power loss."""

    slow = True

    def test_a_replica_that_opens_at_the_second_attempt_is_not_kept(self):
        c = self.c
        with self.writer.lock:
            self.save_while_running()
            self.command("set", "size=8MiB")
            c.wait_for(lambda: disks.volume(c, 1, VOLUME)["size"] == 8 * MIB, DEADLINE, "it has grown")
            self.raise_epoch()
        self.write_without(3)
        with self.writer.lock:
            self.pools[3].unmount()
            self.copy_image(3, ".saved", ".img")
            self.forget_guard(3)
            self.pools[3].mount()
            for i in (1, 2):  # they would update the state of n3 before its first attempt
                self.end(i, "kedged")
            c.start(3)
            log = pathlib.Path(c.node(3).log)
            c.wait_for(lambda: "larger than the volume" in log.read_text(), DEADLINE, "the first attempt fails")
            for i in (1, 2):
                c.start(i)
        self.check_both()


class LateNode(Case):
    """The cold start waits two minutes for it."""

    slow = True

    def test_the_newer_replica_is_kept(self):
        self.write_without(3)
        with self.writer.lock:
            self.raise_epoch()
            self.restore(3, starting=(1, 3))
            self.wait_problem("the replica on n2 is kept")
            self.c.start(2)
            self.choose(2)
        self.writer.check()


class LateProof(Case):
    """Only the late replica has an epoch above the row's."""

    slow = True

    def test_the_newer_replica_is_kept(self):
        self.save_while_running()
        with self.writer.lock:
            self.shut_down(2)
        self.writer.fill(4 * MIB)
        with self.writer.lock:
            self.restore(2, starting=(1, 2))
            self.command("unexport")
            self.export(2)
            self.c.wait_for(lambda: disks.volume(self.c, 1, VOLUME)["served"], 2 * DEADLINE, "n2 serves it", poll=1)
            self.c.start(3)
            self.choose(3)
        self.writer.check()


if __name__ == "__main__":
    harness.main()
