#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The work of a resync or a scrub depends on a volume's data, not on its size, and is not repeated (P9)."""
import os
import signal
import subprocess
import sys
import unittest

import disks
import harness

sys.path.append(harness.ROOT + "/tests/reference")
from reference_site import DEADLINE, MIB, TIB, SiteWithoutGuests  # noqa: E402
import model_disks  # noqa: E402

NAME = "video"
SPARSE_S = 40  # to work through the holes would take hours


class Case(unittest.TestCase):
    def setUp(self):
        self.c = self.enterContext(SiteWithoutGuests(name=type(self).__name__, hdd=(1, 2)))

    def reinstall(self, i):
        """Its pool survives. The new node is not started yet."""
        c, node = self.c, self.c.node(i)
        c.kill_node(i)
        harness.unmount(c.hdd[i].path)
        os.unlink(os.path.realpath(node.dir + "/run/guard.page"))
        subprocess.run(["find", node.dir, "-mindepth", "1", "-delete"], check=True)
        c.join(i, c.wait_for(lambda: c.token(1, "--replace", node.name), DEADLINE, "the node can be replaced"))
        c.hdd[i].mount()
        c.wait_synced([NAME], (1,))


class SparseCase(Case):
    offsets = (0, 3 * TIB + MIB, 5 * TIB, 8 * TIB - MIB)

    def setUp(self):
        super().setUp()
        self.c.add_volumes([NAME], "8TiB", pool="hdd")
        self.contents = {offset: self.c.fill(1, NAME, 1, offset) for offset in self.offsets}
        self.files = {i: self.c.replica_file(i, NAME) for i in (1, 2)}

    def punch(self, i, offset):
        subprocess.run(["fallocate", "--punch-hole", "-o", str(offset), "-l", str(MIB), self.files[i]], check=True)

    def verify(self):
        return disks.verify(self.c, 1, NAME, timeout=SPARSE_S + harness.LOAD_MARGIN_S)["unrepaired_blocks"]

    def assert_intact(self, *numbers):
        for i in numbers:
            with self.c.replica_file(i, NAME).open("rb") as f:
                self.assertEqual([offset for offset, content in self.contents.items()
                                  if os.pread(f.fileno(), MIB, offset) != content], [], "wrong data on n%d" % i)


class Sparse(SparseCase):
    slow = True

    def test_replaced_node_has_kept_its_pool(self):
        self.reinstall(2)
        self.punch(2, self.offsets[1])
        self.contents[TIB] = self.c.fill(1, NAME, 1, TIB)
        with self.c.client(1, NAME) as client:
            client.zero(self.offsets[2], MIB)
        self.contents[self.offsets[2]] = bytes(MIB)
        self.c.start(2)
        self.c.wait_synced([NAME], seconds=SPARSE_S)
        self.assert_intact(1, 2)
        self.assertEqual(self.verify(), 0)

    def test_scrub_finds_holes_that_should_be_data(self):
        self.punch(1, self.offsets[1])
        self.punch(2, self.offsets[3])
        self.assertEqual(self.verify(), 0)
        self.assert_intact(1, 2)
        for i in (1, 2):
            self.punch(i, self.offsets[2])
        self.assertGreater(self.verify(), 0)
        with self.c.client(1, NAME) as client, self.assertRaisesRegex(OSError, "Input/output"):
            client.read(self.offsets[2], MIB)


class Discarded(unittest.TestCase):
    def test_zeroes_are_not_sent(self):
        c = self.enterContext(SiteWithoutGuests(name="discarded"))
        c.add_volumes([NAME], "32MiB")
        content = c.fill(1, NAME, 32)
        c.kill_node(2)
        with c.client(1, NAME) as client:
            client.trim(MIB, 31 * MIB)
            client.flush()
        before = c.received(2)
        c.start(2)
        c.wait_synced([NAME])
        self.assertLess(c.received(2) - before, 8 * MIB)
        self.assertEqual(c.replica_file(2, NAME).read_bytes(), content + bytes(31 * MIB))
        self.assertEqual(c.kedge(1, "volume", "verify", NAME)["unrepaired_blocks"], 0)


class Forced(SparseCase):
    slow = True

    def force(self):
        argv = ("volume", "force", NAME, "--node", "n2", "--accept-data-loss", "--yes")
        self.c.wait_for(lambda: self.c.command(3, *argv), DEADLINE, "volume force is accepted")

    def test_discarded_and_new_replicas(self):
        c = self.c
        c.kill_node(2)
        for offset in (0, TIB):
            c.fill(1, NAME, 1, offset)
        self.contents[TIB] = bytes(MIB)
        c.command(1, "volume", "unexport", NAME)
        c.wait_for(lambda: not disks.volume(c, 3, NAME)["exported"], DEADLINE, "the export has ended")
        c.kill_node(1)
        c.start(2)
        self.force()
        c.start(1)
        c.wait_formed()
        c.wait_for(lambda: any(r["kept"] for r in disks.volume(c, 1, NAME)["replicas"]), DEADLINE, "n1's is kept")
        self.force()
        c.wait_synced([NAME], seconds=SPARSE_S)
        c.add_hard_disks(3)
        c.define_volumes([NAME], "8TiB", (1, 2, 3), "hdd")
        c.wait_synced([NAME], (1, 2, 3), seconds=SPARSE_S)
        self.assert_intact(1, 2, 3)
        self.assertEqual(self.verify(), 0)


class Interrupted(Case):
    """It is interrupted after two thirds, and may repeat half of that."""

    slow = True
    mib = 192

    def create(self, nodes):
        self.c.add_volumes([NAME], "%dMiB" % self.mib, nodes, "hdd")
        self.c.fill(1, NAME, self.mib)

    def rebuild(self, interrupt):
        self.create((1,))
        self.resumes(lambda: self.c.define_volumes([NAME], "%dMiB" % self.mib, pool="hdd"), interrupt)

    def compare(self, interrupt):
        self.create((1, 2))
        self.reinstall(2)
        self.resumes(lambda: self.c.start(2), interrupt)

    def cut_link(self):
        c = self.c
        c.partition(2)
        c.wait_for(lambda: "n2" not in [n["name"] for n in c.status(1)["nodes"] if n["state"] == "up"], DEADLINE,
                   "n2 is missed")
        c.heal(2)

    def restart_engine(self):
        old = self.c.signal(2, "kedge-vol", signal.SIGTERM)
        self.c.wait_for(lambda: self.c._pid(2, "kedge-vol") not in (None, old), DEADLINE, "a new engine")

    def evict(self, mib):
        """So that the primary's disk counts what is read again."""
        with self.c.replica_file(1, NAME).open("rb") as f:
            os.fdatasync(f.fileno())
            os.posix_fadvise(f.fileno(), 0, mib * MIB, os.POSIX_FADV_DONTNEED)

    def counts(self):
        return {"sent": self.c.received(2), "read": self.c.hdd[1].counts().read}

    def resumes(self, begin, interrupt):
        c, source, done = self.c, self.c.hdd[1], self.mib * 2 // 3
        self.evict(self.mib)
        before = self.counts()
        with source.at_speed(model_disks.Speed(30, 0, 0)):
            begin()
            c.wait_for(lambda: source.counts().read - before["read"] > done * MIB, DEADLINE, "two thirds", 0.02)
            source.set_speed(model_disks.Speed(3, 0, 0))
            self.evict(done)
            interrupt()
            self.assertEqual(c.synced()[NAME], {1}, "the resync ended too early")
        c.wait_synced([NAME])
        work = {what: (count - before[what]) // MIB for what, count in self.counts().items()}
        print("    MiB for %d MiB of data: %s" % (self.mib, work))
        self.assertLess(max(work.values()), self.mib + done // 2)
        self.assertTrue(disks.same([c.replica_file(i, NAME) for i in (1, 2)]))

    def test_rebuild_and_link_outage(self):
        self.rebuild(self.cut_link)

    def test_rebuild_and_engine_restart(self):
        self.rebuild(self.restart_engine)

    def test_comparison_and_link_outage(self):
        self.compare(self.cut_link)

    def test_comparison_and_engine_restart(self):
        self.compare(self.restart_engine)


if __name__ == "__main__":
    harness.main()
