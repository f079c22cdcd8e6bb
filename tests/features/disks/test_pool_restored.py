#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A data directory is restored from a time before a replica on it moved to another pool."""
import contextlib
import os
import shutil

import disks
import harness
import pools
import system_disks
from faulty_disks import MIB
from pools import DEADLINE, Pool, Writer


class Case(system_disks.Case):
    nodes = 3  # the last one is restored

    def setUp(self):
        c = self.c = self.enterContext(harness.NoGuests(self.nodes, name="pool-restored"))
        self.name, self.dir = "n%d" % self.nodes, c.node(self.nodes).dir
        self.observer = self.nodes
        self.add_disk(self.nodes)
        self.pool = Pool(self, self.nodes, "hdd", "ext4")
        self.pool.wait("ok")
        c.wait_for(c.has_room, DEADLINE, "all nodes have reported their disks")
        c.apply(1, "{kind: volume, name: v, size: 4MiB, replicas: 1, nodes: [%s]}" % self.name)
        self.export()
        self.writer = self.enterContext(Writer(c, "v", 4 * MIB, lambda: self.nodes))

    def export(self):
        self.c.command(1, "volume", "export", "v", "--node", self.name)

    @contextlib.contextmanager
    def stopped(self, has_pool=True):
        self.shut_down(self.nodes)
        if self.pool.path.is_mount():
            self.pool.unmount()
        yield
        if has_pool:
            self.pool.mount()
        self.c.start(self.nodes)

    def move(self, pool="hdd"):
        self.writer.wait()
        self.command("set", "pool=" + pool)
        self.c.wait_for(lambda: pools.has_arrived(self.c, "v", pool), DEADLINE, "it has moved", poll=0.3)
        self.writer.wait()

    def save(self):
        """Returns the content of the volume in the image."""
        with self.writer.lock, self.stopped():
            self.copy_image(self.nodes, ".img", ".saved")
            return bytearray(self.writer.content)

    def restore(self, has_pool=True):
        with self.stopped(has_pool):
            self.copy_image(self.nodes, ".saved", ".img")
            self.forget_guard(self.nodes)


class Restored(Case):
    slow = True

    def test_from_a_disk_image(self):
        self.save()
        self.move()
        with self.writer.lock:
            self.restore()
        self.writer.check()

    def test_from_copied_files(self):
        with self.stopped():
            pools.run("cp", "-a", self.dir, self.dir + ".copy")
        self.move()
        with self.writer.lock, self.stopped():
            pools.run("find", self.dir, "-mindepth", "1", "-delete")
            pools.run("cp", "-a", self.dir + ".copy/.", self.dir)
        self.writer.check()

    def test_from_an_image_without_the_pool(self):
        self.save()
        self.move()
        with self.writer.lock:
            with self.stopped(has_pool=False):
                self.copy_image(self.nodes, ".saved", ".img")
                self.pool.path.rmdir()
            self.wait_problem("pool 'hdd' does not exist")
            self.pool.path.mkdir()
            self.pool.mount()
        self.writer.check()

    def test_a_replica_that_had_returned_to_the_system_disk_is_rebuilt(self):
        Pool(self, 2, "hdd", "ext4").wait("ok")
        self.c.apply(1, "{kind: volume, name: v, size: 4MiB, replicas: 2, nodes: [n2, n3]}")
        self.c.wait_for(lambda: [r["state"] for r in disks.volume(self.c, 1, "v")["replicas"]] == ["in-sync"] * 2,
                        DEADLINE, "it has two replicas", poll=0.3)
        self.move()
        self.save()
        self.move("default")
        with self.writer.lock:
            self.restore()
        self.writer.check()


class OnlyNode(Case):
    """Nothing tells it that it was rolled back."""

    slow = True
    nodes = 1
    problem = "newer files are in another pool; stop the VM, and set pool=hdd"

    def raise_epoch(self):
        goal = disks.volume(self.c, 1, "v")["epoch"] + 6
        while disks.volume(self.c, 1, "v")["epoch"] < goal:
            self.command("unexport")
            self.command("export", "--node", "n1")
            self.writer.write(0, b"x" * 512)

    def test_the_newer_files_are_used_on_request(self):
        self.save()
        self.move()
        with self.writer.lock:
            self.raise_epoch()
            with open(self.pool.path / "filler", "wb") as filler:
                space = os.statvfs(self.pool.path)
                os.posix_fallocate(filler.fileno(), 0, space.f_bavail * space.f_frsize - 2 * MIB)
            self.restore()
            self.wait_problem(self.problem)
            self.command("unexport")
            self.command("set", "pool=hdd")
            self.c.wait_for(lambda: pools.has_arrived(self.c, "v", "hdd"), DEADLINE, "it is there", poll=0.3)
            os.unlink(filler.name)
            self.export()
        self.writer.check()

    def test_a_replica_in_a_pool_is_newer_than_the_state(self):
        self.move()
        self.save()
        self.writer.wait()
        with self.writer.lock:
            self.raise_epoch()
            self.restore()
        self.writer.check()

    def test_a_pool_that_is_mounted_later_keeps_its_files(self):
        content = self.save()
        self.move()
        with self.writer.lock:
            self.restore(has_pool=False)
            self.writer.content = content
        for _ in range(3):  # the original has now been opened more often than its copy
            with self.stopped(has_pool=False):
                pass
            self.writer.check()
        with self.writer.lock:
            self.pool.mount()
            self.wait_problem(self.problem)
            (newer,) = self.pool.entries()
            shutil.rmtree(self.pool.path / "volumes" / newer)
        self.writer.check()

    def test_a_replica_that_had_returned_to_the_system_disk_is_missing(self):
        self.move()
        self.save()
        self.move("default")
        with self.writer.lock:
            self.restore()
            self.wait_problem("its files are missing")
        self.writer.is_stopped.set()
        self.command("unexport")
        self.command("rm", "--yes")
        self.c.wait_for(lambda: not self.c.kedge(1, "volume", "ls")["volumes"], DEADLINE, "it is gone", poll=0.3)


if __name__ == "__main__":
    harness.main()
