#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Pools whose disks come back as other devices, moves that cannot end, and VMs with disks in several pools."""
import contextlib
import pathlib
import unittest

import disks
import harness
import pools
import stand_ins
import test_pools
from faulty_disks import MIB
from pools import DEADLINE, Pool, Writer

SIZE = 32 * MIB


class LastReplica(unittest.TestCase):
    slow = True

    def begin(self, kind):
        c = self.c = self.enterContext(harness.NoGuests(1, name="pool-last"))
        self.pool = Pool(self, 1, "hdd", kind)
        self.pool.wait("ok")
        c.apply(1, "{kind: volume, name: v, size: %d, replicas: 1, pool: hdd}" % SIZE)
        c.command(1, "volume", "export", "v", "--node", "n1")
        self.writer = self.enterContext(Writer(c, "v", SIZE, lambda: 1))

    def problem(self):
        return disks.volume(self.c, 1, "v")["problem"] or ""

    def reconnect(self, kind):
        """As after a reset of its bus: the old file system stays open, and the disk has another device number."""
        self.begin(kind)
        image = self.c.root + "/again.img"
        with self.writer.lock:
            self.pool.die()
            self.pool.unmount()
            self.pool.wait("unmounted")
            pools.run("cp", "--sparse=always", self.c.root + "/1-hdd.img", image)
            device = self.enterContext(pools.loop_device(image))
            pools.run("mount", *(("-o", "nouuid") if kind == "xfs" else ()), device, self.pool.path)
            self.pool.wait("ok")
            self.c.holds_for(self.pool.entries, 1, "the only replica is kept")
        self.writer.check()

    def test_an_ext4_disk_returns_as_another_device(self):
        self.reconnect("ext4")

    def test_an_xfs_disk_returns_as_another_device(self):
        self.reconnect("xfs")

    def test_a_move_waits_for_its_source(self):
        self.begin("ext4")
        self.pool.unmount()
        self.pool.wait("unmounted")
        self.c.command(1, "volume", "set", "v", "pool=default")
        self.assertIn("pool 'hdd' is not mounted", self.c.wait_for(
            lambda: "cannot move" in self.problem() and self.problem(), DEADLINE, "the move is blocked", poll=0.3))
        self.pool.mount()
        self.c.wait_for(lambda: pools.has_arrived(self.c, "v", "default"), DEADLINE, "it has moved", poll=0.3)
        self.writer.check()

    def test_a_move_is_blocked_until_it_gets_further(self):
        self.begin("ext4")
        self.writer.fill(SIZE)
        harness.set_option(self.c.node(1).dir + "/kedge.conf", "volumes", "resync-rate", "8MiB")
        self.c.kill_node(1)
        self.c.start(1)
        self.writer.check()
        notes = pathlib.Path(self.c.node(1).dir, "pool-notes")
        self.c.wait_for((notes / "cleanup").exists, DEADLINE, "the engine has noted its pools")
        pools.run("chattr", "+i", notes)
        self.addCleanup(pools.run, "chattr", "-i", notes)
        self.c.command(1, "volume", "set", "v", "pool=default")
        self.c.wait_for(lambda: "cannot move" in self.problem(), DEADLINE, "the move is blocked", poll=0.3)
        Pool(self, 1, "other", "ext4").wait("ok")  # which makes it try again at once
        self.c.holds_for(lambda: "cannot move" in self.problem(), 3, "it is blocked while it copies again")
        pools.run("chattr", "-i", notes)
        self.c.wait_for(lambda: pools.has_arrived(self.c, "v", "default"), DEADLINE, "it has moved", poll=0.3)
        self.assertEqual(self.problem(), "")


class Names(unittest.TestCase):
    begin, wait_moved, stop_at = test_pools.Moves.begin, test_pools.Moves.wait_moved, test_pools.Moves.stop_at

    def test_the_name_of_a_pool_does_not_hide_a_committed_move(self):
        self.begin()
        self.c.command(1, "volume", "set", "v", "pool=xfs")
        self.wait_moved("xfs")
        name = "x" * 58 + ".gone"
        self.pools[name] = Pool(self, 1, name, "ext4")
        self.pools[name].wait("ok")
        self.stop_at("committed", name)
        self.c.kill(1, "kedge-vol")
        self.wait_moved(name)


class OtherPools(unittest.TestCase):
    slow = True
    begin, wait_moved, stop_at = test_pools.Moves.begin, test_pools.Moves.wait_moved, test_pools.Moves.stop_at

    def move(self, volume, pool):
        self.c.command(1, "volume", "set", volume, "pool=" + pool)
        self.c.wait_for(lambda: pools.has_arrived(self.c, volume, pool), DEADLINE, volume + " has moved", poll=0.3)

    def remove(self, volume):
        self.c.command(1, "volume", "rm", volume)
        self.c.wait_for(lambda: not disks.volume(self.c, 1, volume), DEADLINE, volume + " is deleted", poll=0.3)

    def create(self, volume, pool):
        self.c.apply(1, "{kind: volume, name: %s, size: 1MiB, replicas: 1, pool: %s}" % (volume, pool))
        self.c.wait_for(lambda: pools.has_arrived(self.c, volume, pool), DEADLINE, volume + " exists", poll=0.3)

    def test_the_source_is_lost_before_the_report(self):
        self.begin()
        self.move("v", "xfs")
        self.stop_at("renamed", "ext4")
        self.pools["xfs"].unmount()
        self.c.kill(1, "kedge-vol")
        self.wait_moved("ext4")

    def test_another_replica_of_the_volume_is_not_taken_for_it(self):
        self.begin()
        self.move("v", "xfs")
        self.create("w", "ext4")
        (name,), (other,) = self.pools["xfs"].entries(), self.pools["ext4"].entries()
        self.pools["xfs"].unmount()
        self.pools["xfs"].wait("unmounted")
        pools.run("cp", "-a", self.pools["ext4"].path / "volumes" / other, self.pools["ext4"].path / "volumes" / name)
        self.c.kill(1, "kedge-vol")

        def is_waiting():
            return "is not mounted" in (disks.volume(self.c, 1, "v")["problem"] or "")
        self.c.wait_for(is_waiting, DEADLINE, "it waits for its pool", poll=0.3)
        self.c.holds_for(is_waiting, 3, "it waits for its pool")
        self.pools["xfs"].mount()
        self.writer.check()

    def test_a_hung_pool_holds_up_no_other_move(self):
        self.begin()
        hung = self.pools["ext4"]
        self.create("w", "default")
        with hung.frozen():
            self.c.command(1, "volume", "set", "v", "pool=ext4")
            hung.wait("unresponsive")
            self.move("w", "xfs")
            self.remove("w")
        self.wait_moved("ext4")

    def test_a_cleanup_that_hangs_delays_no_deletion(self):
        self.begin()
        self.create("w", "xfs")
        (name,) = self.pools["xfs"].entries()
        hung = self.pools["ext4"]
        leftover = hung.path / "volumes" / (name + ".in.0000000000000001")

        def freeze_with_leftover():
            """The cleanup that follows the volume's creation may erase it first."""
            with contextlib.ExitStack() as attempt, contextlib.suppress(FileNotFoundError):
                leftover.mkdir(exist_ok=True)
                (leftover / "data").touch()
                attempt.enter_context(hung.frozen())
                (leftover / "data").stat()
                return attempt.pop_all()
            return None

        with self.c.wait_for(freeze_with_leftover, DEADLINE, "the frozen pool has a partial copy"):
            self.move("w", "default")
            self.assertIn(name, disks.folders(self.c, 1))
            self.remove("w")
            self.c.wait_for(lambda: name not in disks.folders(self.c, 1), DEADLINE, "the replica is erased")
            self.assertTrue((leftover / "data").exists())
        self.c.wait_for(lambda: not leftover.exists(), DEADLINE, "the partial copy is erased")

    def delete_while_away(self, begins=True):
        """Returns the unmounted pool, which has copies of a deleted volume and a replica of an unknown one."""
        if begins:
            self.begin()
        away, others = self.pools["ext4"], self.pools["xfs"].entries()
        self.create("w", "xfs")
        (name,) = set(self.pools["xfs"].entries()) - set(others)
        away.unmount()
        away.wait("unmounted")
        self.elsewhere = pathlib.Path(self.c.root, "elsewhere")
        self.elsewhere.mkdir()
        pools.run("mount", away.device, self.elsewhere)
        for entry in name, name + ".in.0000000000000001", "f" * len(name):
            pools.run("cp", "-a", self.pools["xfs"].path / "volumes" / name, self.elsewhere / "volumes" / entry)
        self.remove("w")
        self.c.wait_for(lambda: self.pools["xfs"].entries() == others, DEADLINE, "the replica is erased")
        return away

    def test_a_pool_that_returns_loses_the_copies_of_deleted_volumes(self):
        away = self.delete_while_away()
        pools.run("umount", self.elsewhere)
        away.mount()
        self.c.wait_for(lambda: away.entries() == ["f" * 32], DEADLINE, "only the unknown replica is kept")

    def test_another_disk_in_its_place_keeps_them(self):
        away = self.delete_while_away()
        (self.elsewhere / "kedge-pool").touch()
        pools.run("umount", self.elsewhere)
        away.mount()
        away.wait("ok")
        self.c.holds_for(lambda: len(away.entries()) == 3, 1, "nothing is erased")

    def test_used_is_what_the_replicas_take(self):
        self.begin()
        for name in "ext4", "default":
            self.move("v", name)
            self.c.wait_for(lambda name=name: 18 * MIB <= pools.row(self.c, 1, name)["used_bytes"] <= 41 * MIB,
                            DEADLINE, name + " shows the data", poll=0.3)
        self.assertEqual(pools.row(self.c, 1, "ext4")["used_bytes"], 0)


class SeveralPools(unittest.TestCase):
    def define(self, name, size, *names, check=True):
        listed = [stand_ins.disk("d%d" % i, size=size, replicas=1, pool=pool) for i, pool in enumerate(names)]
        text = stand_ins.text_of(stand_ins.vm(name, disks=listed, run=False))
        return self.c.command(1, "apply", "-f", "-", text=text, check=check)

    def test_the_disks_of_a_vm_must_fit_together(self):
        self.c = self.enterContext(harness.NoGuests(2, name="pool-several"))
        self.c.wait_for(self.c.has_room, DEADLINE, "all nodes have reported their disks")
        for pool in Pool(self, 1, "a", "ext4"), Pool(self, 2, "b", "ext4"):
            pool.wait("ok")
        with self.subTest("no node has both pools"):
            self.assertIn("all its disks", self.define("split", "1MiB", "a", "b", check=False).stderr)
        self.define("nvr", pools.row(self.c, 1, "a")["available_bytes"] * 2 // 7 // MIB * MIB, "a", "a")
        for name in "nvr.d0", "nvr.d1":
            self.c.wait_for(lambda name=name: pools.has_arrived(self.c, name, "a"), DEADLINE, "it is in sync")
        self.c.command(1, "vm", "clone", "nvr", "copy")
        self.assertEqual([disks.volume(self.c, 1, name)["pool"] for name in ("copy.d0", "copy.d1")], ["a", "default"])


if __name__ == "__main__":
    harness.main()
