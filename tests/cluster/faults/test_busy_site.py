#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""On the reference site, a busy link or disk is not a failure, and a failed one is still detected (P3, P6)."""
import concurrent.futures
import os
import pathlib
import select
import shutil
import sys
import unittest
from unittest import mock

import disks
import harness

sys.path.append(harness.ROOT + "/tests/reference")
from reference_site import DEADLINE, GIB, MIB, SiteWithoutGuests  # noqa: E402
import engines  # noqa: E402
import model_disks  # noqa: E402
import workloads  # noqa: E402

STALL_S = 4  # a lease lasts 2.1 s
FULL_S = 7  # a replica may be 5 s late


class BusyLink(unittest.TestCase):
    slow = True
    mbit = 200  # a busy machine fills this too
    rebuilt_mib = 12

    def setUp(self):
        self.c = self.enterContext(SiteWithoutGuests(name="busy-link", mbit=self.mbit))
        self.c.add_volumes(["idle", "db"], "64MiB")

    def test_copies(self):
        c, names = self.c, ["files", "video"]
        c.add_volumes(names, "256MiB")
        with workloads.undisturbed(c):
            db = workloads.Database(c, 1, "db")
            workloads.fio(*(workloads.copy(c.uri(1, name), self.mbit / 100) for name in names))
            db.continues()
            db.stop()

    def test_twelve_rebuilds(self):
        c, names = self.c, ["v%d" % k for k in range(12)]
        size = "%dMiB" % self.rebuilt_mib
        c.add_volumes(names, size, nodes=(1,))
        for name in names:
            c.fill(1, name, self.rebuilt_mib)
        with workloads.undisturbed(c):
            db = workloads.Database(c, 1, "db")
            c.define_volumes(names, size)
            c.wait_synced(names)
            db.continues()
            db.stop()
        for name in names:
            self.assertTrue(disks.same([c.replica_file(i, name) for i in (1, 2)]), name)


class BusyGigabitLink(BusyLink):
    slow = True
    mbit = 1000
    rebuilt_mib = 96


class EqualHardDisks(unittest.TestCase):
    def test_checkpoint(self):
        c = self.enterContext(SiteWithoutGuests(name="checkpoint", hdd=(1, 2)))
        c.add_volumes(["db"], "3GiB", pool="hdd")
        for i in (1, 2):
            with c.replica_file(i, "db").open("r+b") as f:
                os.posix_fallocate(f.fileno(), 0, 3 * GIB)  # the layout of a full volume
        before = c.hdd[2].counts()
        with workloads.undisturbed(c):
            workloads.fio(workloads.checkpoint(c.uri(1, "db"), 12))
            workloads.flush(c, 1, "db")
        self.assertGreater(c.hdd[2].counts().seeks - before.seeks, 1200, "the disks had too little to do")


class FullPools(unittest.TestCase):
    def test_the_write_waits(self):
        c = self.enterContext(SiteWithoutGuests(name="full-pools"))
        c.add_hard_disks(1, 2, size=2 * GIB)
        c.add_volumes(["video"], "64MiB", pool="hdd")
        c.fill(1, "video", 1, 32 * MIB)
        fillers, content = [disk.path + "/filler" for disk in c.hdd.values()], os.urandom(8 * MIB)
        for path in fillers:
            with open(path, "wb") as f:
                os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(path).free - 32 * MIB)  # half of the headroom
        with c.client(1, "video") as client:
            with workloads.undisturbed(c):
                client.begin(client.WRITE, data=content)
                self.assertFalse(select.select([client.s], [], [], FULL_S)[0], "the write did not wait")
                c.fill(1, "video", 1, 32 * MIB)  # needs no space
            for path in fillers:
                os.unlink(path)
            self.assertEqual(client.end()[1], 0)
            client.flush()
        c.wait_synced(["video"])
        for i in (1, 2):
            self.assertTrue(c.replica_file(i, "video").read_bytes().startswith(content))


class PeerCase(unittest.TestCase):
    def setUp(self):
        self.c = self.enterContext(SiteWithoutGuests(name="failed-peer", hdd=(1, 2)))
        self.c.add_volumes(["db"], "128MiB", pool="hdd")
        self.db = workloads.Database(self.c, 1, "db")
        self.db.continues()

    def is_dropped(self):
        self.c.wait_synced(["db"], (1,), seconds=20)
        self.db.continues()

    def rejoins(self):
        self.c.wait_synced(["db"])
        self.db.stop()
        self.db.read_back(1)
        self.assertTrue(disks.same([self.c.replica_file(i, "db") for i in (1, 2)]))


class HungPeer(PeerCase):
    def test_hung_disk(self):
        with self.c.hdd[2].hung():
            self.is_dropped()
        self.rejoins()


class FailedPeer(PeerCase):
    slow = True

    def copy(self):
        return workloads.in_background(workloads.fio, workloads.copy(self.c.uri(1, "db"), 10, offset="64m", size="64m"))

    def test_far_slower_disk(self):
        with self.c.hdd[2].slowed(100):
            copy = self.copy()
            self.is_dropped()
            copy.result()
        self.rejoins()

    def test_dead_node_on_a_busy_link(self):
        """No packet announces its end."""
        c, copy = self.c, self.copy()
        c.wait_for(lambda: c.received(2) > 16 * MIB, DEADLINE, "the copy has begun")
        c.partition(2)
        c.kill_node(2)
        self.is_dropped()
        copy.result()
        c.heal(2)
        c.start(2)
        self.rejoins()


class HungPool(unittest.TestCase):
    def test_the_next_engine_serves_the_other_pools(self):
        c = self.enterContext(SiteWithoutGuests(name="hung-pool", hdd=(1,)))
        c.add_volumes(["db"], "64MiB")
        c.add_volumes(["video"], "64MiB", nodes=(1,), pool="hdd")
        contents = {name: c.fill(1, name, 1) for name in ("db", "video")}
        with c.client(1, "video") as stuck, c.hdd[1].hung():
            stuck.begin(stuck.WRITE, MIB, data=os.urandom(4096), fua=True)
            c.wait_for(c.hdd[1].in_flight, DEADLINE, "I/O is stuck in the disk")
            self.assertFalse(select.select([stuck.s], [], [], 1)[0])
            c.kill(1, "kedge-vol")
            with c.client(1, "db", seconds=10) as client:
                self.assertEqual(client.read(0, MIB), contents["db"])
                client.write(MIB, contents["db"], fua=True)
            c.wait_synced(["db"])
        with c.client(1, "video") as client:
            self.assertEqual(client.read(0, MIB), contents["video"])


class SlowAgents(harness.NoGuests):
    """Each sync takes 40 ms, as on a busy disk."""

    def start(self, i):
        directory = self.node(i).dir
        pathlib.Path(directory + ".delay").write_bytes(bytes(40))
        with mock.patch.dict(os.environ, LD_PRELOAD=harness.BUILD + "/slow_sync.so",
                             SYNC_DELAY_FILE=directory + ".delay", STALLED_FILE=directory + ".stalled"):
            super().start(i)


class StalledWrites(unittest.TestCase):
    def test_leases_are_renewed(self):
        c = self.enterContext(SlowAgents(3, name="stalled-writes"))
        before = workloads.expired_leases(c)
        for name in "log-watermark", "state.db-wal":
            for node in c.nodes:
                os.symlink("%s/%s" % (node.dir, name), node.dir + ".stalled")
            changes = workloads.in_background(lambda: [c.wait_for(lambda: c.token(1), DEADLINE, "a change")
                                                       for _ in range(40)])
            c.holds_for(lambda changes=changes: not changes.done(), 5, "changes wait for " + name)
            for node in c.nodes:
                os.unlink(node.dir + ".stalled")
            changes.result()
            self.assertEqual(workloads.expired_leases(c), before, name)


class BusySystemDisks(unittest.TestCase):
    slow = True

    def setUp(self):
        self.c = self.enterContext(SiteWithoutGuests(name="system-disk"))
        for i in (1, 2, 3):
            self.c.add_volumes(["v%d" % i], "256MiB", nodes=(i,))
        self.watch = workloads.Watch(self.c)

    def stall(self, i):
        """Changes make the agents write. They may wait for the disk."""
        def fill():
            try:
                c.fill(i, "v%d" % i, 16)
            except engines.Disconnected:  # L23: unlike a VM, an export stops while its node cannot apply the log
                c.fill(i, "v%d" % i, 16)

        c, asked = self.c, i % 3 + 1
        with c.ssd[i].hung():
            write = workloads.in_background(fill)
            changes = workloads.in_background(lambda: [c.token(asked) for _ in range(50)])
            waiting = concurrent.futures.wait([write], STALL_S).not_done
        self.finish(write, changes)
        self.assertTrue(waiting, "the disk has not stalled")

    def finish(self, *futures):
        errors = [repr(future.exception()) for future in futures if future.exception()]
        self.watch.check(*workloads.expired_leases(self.c), *errors)

    def test_hung_disk_of_the_leader(self):
        self.stall(self.c.leader())

    def test_all_are_saturated(self):
        """At the speed of a cheap SSD whose cache is full, which a busy machine exceeds too."""
        for disk in self.c.ssd.values():
            disk.set_speed(model_disks.SSD._replace(mb_per_s=20))
        jobs = [workloads.copy(self.c.uri(i, "v%d" % i), 12, "1m") for i in (1, 2, 3)]
        copies = workloads.in_background(workloads.fio, *jobs)
        self.c.wait_for(lambda: self.c.token(1) and copies.done(), 3 * DEADLINE, "the copies end")
        self.finish(copies)


if __name__ == "__main__":
    harness.main()
