#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Storage pools: creating them, placement in them, and moves between them under a writing client."""
import concurrent.futures
import os
import pathlib
import tempfile
import threading
import unittest
from unittest import mock

import disks
import faulty_disks
import harness
import nbd
import pools
import stand_ins
from faulty_disks import MIB
from pools import DEADLINE, Pool, Writer

SIZE = 40 * MIB
STEPS = ("copying", "complete", "noted", "given-up", "committed", "renamed", "erasing")


class Commands(unittest.TestCase):
    def refused(self, *args):
        done = pools.on_host(self.c, 1, *args, check=False)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def test_only_a_blank_disk_becomes_a_pool(self):
        c = self.c = self.enterContext(harness.NoGuests(1, name="pool-commands"))
        fstab, others = pathlib.Path(c.node(1).dir + ".fstab"), "# comment\n/dev/root / ext4 defaults 0 1\n"
        fstab.write_text(others, "utf-8")
        device = self.enterContext(pools.loop_device(c.root + "/blank.img"))
        self.assertIn("is formatted with xfs", pools.on_host(c, 1, "create", "hdd", device, "--dry-run").stdout)
        self.assertEqual(pools.run("wipefs", "--no-act", device), "")
        self.assertIn("not a block device", self.refused("create", "hdd", c.root + "/blank.img"))
        for name in "default", "../up", "x" * 64:
            self.assertIn("another name", self.refused("create", name, device))
        pool = Pool(self, 1, "hdd", "xfs")
        pool.wait("ok")
        uuid = pools.run("blkid", "--probe", "-s", "UUID", "-o", "value", pool.device)
        self.assertRegex(fstab.read_text("utf-8").removeprefix(others),
                         r"^UUID=%s %s xfs \S*nofail" % (uuid, pool.path))
        self.assertIn("already exists", self.refused("create", "hdd", device))
        self.assertIn("in use", self.refused("create", "other", pool.device))

        c.apply(1, "{kind: volume, name: v, size: 4MiB, replicas: 1, pool: hdd}")
        c.wait_for(lambda: pools.has_arrived(c, "v", pool.name), DEADLINE, "the replica exists")
        self.assertIn("has 1 replicas", self.refused("rm", "hdd"))
        c.kill(1, "kedge-vol")
        c.command(1, "volume", "rm", "v")
        c.wait_for(lambda: not disks.volume(c, 1, "v"), DEADLINE, "the volume is gone")
        self.assertEqual(pool.entries(), [])
        pools.on_host(c, 1, "rm", "hdd")
        self.assertEqual(fstab.read_text("utf-8"), others)
        c.wait_for(lambda: not pools.row(c, 1, "hdd"), DEADLINE, "it is not listed", poll=0.3)
        self.assertIn("not blank (xfs)", self.refused("create", "hdd", pool.device))

        pool = Pool(self, 1, "second", "ext4")
        pool.wait("ok")
        c.apply(1, "{kind: volume, name: v, size: 4MiB, replicas: 1, pool: second}")
        c.wait_for(lambda: pools.has_arrived(c, "v", pool.name), DEADLINE, "the replica exists")
        c.command(1, "node", "reset", "--force", "--yes")
        self.assertEqual((pool.entries(), (pool.path / "kedge-pool").exists()), ([], True))


class Placement(unittest.TestCase):
    def refused(self, document):
        done = self.c.command(1, "apply", "-f", "-", text=stand_ins.text_of(document), check=False)
        self.assertEqual(done.returncode, harness.EXIT_INVALID, done.stdout)
        return done.stderr

    def test_disks_go_where_their_pools_are(self):
        c = self.c = self.enterContext(stand_ins.Cluster(3, name="pool-placement"))
        made = [Pool(self, 2, "hdd", "xfs"), Pool(self, 3, "hdd", "ext4")]
        for pool in made:
            pool.wait("ok")
        video = stand_ins.disk("video", size="200MiB", pool="hdd", backup=False)
        c.apply(1, stand_ins.text_of(stand_ins.vm("nvr", disks=[stand_ins.disk("root"), video], run=False)))
        for name, pool in ("nvr.root", "default"), ("nvr.video", "hdd"):
            c.wait_for(lambda name=name, pool=pool: pools.has_arrived(c, name, pool), DEADLINE, name + " is in sync")
            self.assertEqual(sorted(disks.in_sync(c, 1, name)), ["n2", "n3"])
        self.assertEqual([pools.row(c, 2, name)["reserved_bytes"] for name in ("default", "hdd")], [MIB, 200 * MIB])
        self.assertEqual([row["node"] for row in c.kedge(1, "pool", "show", "hdd")["pools"]], ["n2", "n3"])
        self.assertIn("not found", c.command(1, "pool", "show", "ssd", check=False).stderr)
        text = c.command(1, "get", "vm", "nvr").stdout
        self.assertEqual((text.count("pool: "), text.count("backup: false")), (1, 1), text)
        self.assertFalse(stand_ins.changed_fields(c.kedge(1, "vm", "set", "nvr", "run=false", "--dry-run")))

        volume = {"kind": "volume", "name": "v", "size": "200MiB", "pool": "hdd"}
        self.assertIn("enough space in pool 'hdd'", self.refused(volume))
        self.assertIn("0 nodes have a usable pool 'ssd'", self.refused(volume | {"pool": "ssd"}))
        self.assertIn("n1 has no usable pool", self.refused(volume | {"size": "1MiB", "nodes": ["n1"]}))
        self.assertIn("space in pool hdd", self.refused(volume | {"name": "nvr.video", "size": "500MiB"}))
        c.apply(1, stand_ins.text_of(volume | {"pool": "default", "nodes": ["n1", "n2"], "size": "1MiB"}))
        self.assertIn("n1 has a replica, but no usable pool", self.refused(volume | {"size": "1MiB"}))

        plan = c.kedge(1, "volume", "set", "nvr.root", "pool=hdd", "--dry-run")
        self.assertEqual(stand_ins.effects(plan), {("move", "nvr.root")})
        c.command(1, "volume", "set", "nvr.root", "pool=hdd")
        c.wait_for(lambda: pools.has_arrived(c, "nvr.root", "hdd"), DEADLINE, "a stopped VM's disk moves", poll=0.3)
        self.assertEqual(c.qemus("nvr"), [])
        c.command(1, "snapshot", "create", "nvr", "first")
        c.command(1, "snapshot", "rollback", "nvr", "first")
        c.command(1, "volume", "rm", "v")
        c.command(1, "vm", "clone", "nvr", "copy")
        self.assertEqual([disks.volume(c, 1, name)["pool"] for name in ("copy.root", "copy.video")], ["hdd", "default"],
                         "a copy takes the pool of its original if that has room")


class Moves(unittest.TestCase):
    """With a single replica, nothing else could hide a loss."""

    slow = True

    def begin(self, cluster=harness.NoGuests):
        self.steps = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, LD_PRELOAD=harness.BUILD + "/stop_in_move.so",
                                          KEDGE_TEST_STEPS=str(self.steps), ASAN_OPTIONS=os.environ.get(
                                              "ASAN_OPTIONS", "") + ":verify_asan_link_order=0"))
        c = self.c = self.enterContext(cluster(1, name="pool-moves"))
        self.pools = {kind: Pool(self, 1, kind, kind) for kind in ("xfs", "ext4")}
        c.wait_for(c.has_room, DEADLINE, "the node has reported its disk")
        for pool in self.pools.values():
            pool.wait("ok")
        c.apply(1, "{kind: volume, name: v, size: %d, replicas: 1}" % SIZE)
        c.command(1, "volume", "export", "v", "--node", "n1")
        self.writer = self.enterContext(Writer(c, "v", SIZE, lambda: 1))
        self.writer.fill(20 * MIB)

    def wait_moved(self, name):
        def holders():
            directories = {"default": pathlib.Path(self.c.node(1).dir)} | {k: p.path for k, p in self.pools.items()}
            return [key for key, path in directories.items() for _ in path.glob("volumes/*/data")]

        self.c.wait_for(lambda: pools.has_arrived(self.c, "v", name), DEADLINE, "it is in " + name, poll=0.3)
        self.c.wait_for(lambda: holders() == [name], DEADLINE, "no other copy is left")
        self.writer.check()

    def assert_intact(self):
        """The checksums and the stamps have moved too, and a new engine takes the files as they are."""
        self.c.kill(1, "kedge-vol")
        self.writer.check()
        self.assertEqual(self.c.kedge(1, "volume", "verify", "v")["unrepaired_blocks"], 0)
        log = pathlib.Path(self.c.node(1).log).read_text("utf-8")
        self.assertIn("has moved to pool", log)
        self.assertNotRegex(log, "checksum|stamps|are a copy|another process has opened")

    def test_the_client_notices_nothing(self):
        self.begin()
        epoch = disks.volume(self.c, 1, "v")["epoch"]
        for name in "xfs", "ext4", "default", "xfs":
            self.c.command(1, "volume", "set", "v", "pool=" + name)
            self.wait_moved(name)
        self.assertEqual(self.writer.connections, 1)
        self.assert_intact()
        self.assertEqual(disks.volume(self.c, 1, "v")["epoch"], epoch)

        faulty_disks.fill(self.pools["ext4"].path / "filler")
        self.assertIn("not enough space", self.c.wait_for(
            lambda: self.c.command(1, "volume", "set", "v", "pool=ext4", "--dry-run", check=False).stderr, DEADLINE,
            "a full pool is refused", poll=0.3))

    def test_a_client_that_writes_faster_than_the_copy(self):
        def flood():
            handle = nbd.NBD()
            handle.connect_uri("nbd+unix:///v?socket=%s/run/nbd.sock" % self.c.node(1).dir)
            while not has_moved.is_set():
                at, data = self.writer.rng.randrange(SIZE // MIB) * MIB, self.writer.rng.randbytes(4096) * 256
                handle.pwrite(data, at)
                self.writer.content[at:at + MIB] = data

        self.begin()
        has_moved = threading.Event()
        with self.writer.lock, concurrent.futures.ThreadPoolExecutor() as threads:
            flooding = threads.submit(flood)
            try:
                for name in "xfs", "ext4":
                    self.c.command(1, "volume", "set", "v", "pool=" + name)
                    self.c.wait_for(lambda name=name: pools.has_arrived(self.c, "v", name), DEADLINE, "it has moved",
                                    poll=0.3)
            finally:
                has_moved.set()
            flooding.result()
        self.assert_intact()

    def test_a_move_that_fails_leaves_the_original(self):
        self.begin()
        target = self.pools["ext4"]
        self.stop_at("copying", target.name)
        target.die()
        self.c.cont(1, "kedge-vol")
        self.c.wait_for(lambda: "cannot move" in (disks.volume(self.c, 1, "v")["problem"] or ""), DEADLINE,
                        "the move is blocked", poll=0.3)
        self.writer.check()
        target.wait("dead")
        target.remount()
        self.wait_moved(target.name)
        self.assert_intact()

    def stop_at(self, step, pool):
        """A new engine may not have probed the pool yet."""
        self.c.wait_for(lambda: pools.row(self.c, 1, pool).get("state") == "ok", DEADLINE, pool + " is usable")
        (self.steps / step).touch()
        self.c.command(1, "volume", "set", "v", "pool=" + pool)
        self.c.wait_for(lambda: not (self.steps / step).exists(), DEADLINE, "the move reaches " + step)

    def interrupt_each_step(self, interrupt):
        self.begin()
        self.c.command(1, "volume", "set", "v", "pool=xfs")
        self.wait_moved("xfs")
        for number, step in enumerate(STEPS):
            with self.subTest(step):
                name = ("ext4", "xfs")[number % 2]
                self.stop_at(step, name)
                interrupt()
                self.wait_moved(name)
        self.assert_intact()

    def test_the_engine_is_killed_at_each_step(self):
        self.interrupt_each_step(lambda: self.c.kill(1, "kedge-vol"))

    def test_the_node_loses_power_at_each_step(self):
        def cut():
            for pool in self.pools.values():
                pool.die()
            self.c.kill_node(1)
            for pool in self.pools.values():
                pool.remount()
            self.c.start(1)

        self.interrupt_each_step(cut)


if __name__ == "__main__":
    harness.main()
