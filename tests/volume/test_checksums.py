#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""P9 on real engines: data is damaged behind their backs, and no reader gets a wrong byte (V43 to V45)."""
import collections
import errno
import json
import os
import pathlib
import random
import signal
import sys
import unittest

from engines import BUILD, Engines, assert_same_files, wait_for
from load import Guest, content
from views import BLOCK, Base, Mark

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
import bad_sectors  # noqa: E402
import harness  # noqa: E402
import previous_release  # noqa: E402

SECTOR = 4096
MIB = 1 << 20
SIZE = 8 * MIB
BAD = 5 * BLOCK + SECTOR


def overwrite(path, offset, data):
    with open(path, "r+b", buffering=0) as f:
        os.pwrite(f.fileno(), data, offset)


class Case(unittest.TestCase):
    def begin(self, nodes, size="64MiB", btrfs=False, **start):
        self.e = Engines(nodes, name="sums", linked=True)
        self.addCleanup(self.e.close)
        self.nodes = list(range(1, nodes + 1))
        self.random = random.Random(int(os.environ.get("KEDGE_TEST_SEED", "1")))
        self.e.create("disk", size, *self.nodes)
        for node in self.nodes:
            if btrfs:
                bad_sectors.mount(self, self.e.dir(node))
            self.e.start(node, **start)
        self.settle()
        self.content = bytearray(SIZE)
        self.write(0, SIZE)

    def settle(self):
        self.e.wait_in_sync("disk", self.nodes)
        self.e.wait_settled("disk")

    def primary(self):
        return int(self.e.row("disk")["primary"])

    def write(self, offset, length):
        data = self.random.randbytes(length)
        if offset < SIZE:
            self.content[offset:offset + length] = data
        with self.e.client(self.primary(), "disk") as client:
            client.write(offset, data, fua=True)

    def read(self, offset, length):
        with self.e.client(self.primary(), "disk") as client:
            return client.read(offset, length)

    def assert_intact(self, offset=0, length=SIZE):
        self.assertTrue(self.read(offset, length) == self.content[offset:offset + length], "wrong data at %d" % offset)

    def assert_fails(self, offset=BAD):
        with self.assertRaises(OSError) as failure:
            self.read(offset, SECTOR)
        self.assertEqual(failure.exception.errno, errno.EIO)

    def flip(self, node, offset=BAD):
        overwrite(self.e.data(node, "disk"), offset, bytes([self.content[offset] ^ 1 << self.random.randrange(8)]))

    def wait_zero(self, field, node=1):
        def is_zero():
            volumes = json.loads(self.e.vol("--status", self.e.dir(node)).stdout)["volumes"]
            return volumes and volumes[0].get(field) == 0
        wait_for(is_zero, 20, field + " is 0")

    def wait_repaired(self):
        for node in self.nodes:
            with open(self.e.data(node, "disk"), "rb") as f:
                wait_for(lambda: os.pread(f.fileno(), SIZE, 0) == self.content, 10, "node %d is repaired" % node)

    def verify(self):
        output = wait_for(lambda: self.e.vol("--verify", self.e.dir(self.primary()), "disk", "--json",
                                             check=False).stdout, 10, "a scrub has run")
        return tuple(json.loads(output)[count] for count in ("wrong", "undecided", "lost"))

    def fail_over(self):
        self.settle()
        old = self.primary()
        self.e.kill(old)
        self.e.propose("takeover", "disk", str(3 - old))
        return old


class Two(Case):
    def test_every_reader_verifies(self):
        self.begin(2)
        self.flip(1)
        self.assert_intact()
        self.wait_repaired()
        self.flip(1)
        self.e.run("fallocate", "--punch-hole", "-o", str(4 * MIB), "-l", str(4 * MIB), self.e.data(1, "disk"))
        with Mark(self.e, 1, [("disk", Base())]) as mark:
            self.assertTrue(mark.views[0].point()[:SIZE] == self.content)
        self.wait_repaired()
        self.e.run("fallocate", "--punch-hole", "-o", "0", "-l", str(BLOCK), self.e.data(1, "disk"))
        self.e.run("qemu-img", "compare", "-f", "raw", "-F", "raw", self.e.uri(1, "disk"), self.e.data(2, "disk"))
        self.wait_repaired()
        self.flip(1)
        self.flip(2, MIB)
        overwrite(self.e.data(2, "disk"), 40 * MIB, b"never written")
        self.assertEqual(self.verify(), (3, 0, 0))
        assert_same_files([self.e.data(node, "disk") for node in self.nodes])

    def test_a_block_that_is_bad_on_both(self):
        self.begin(2, btrfs=True)
        for reader in (self.assert_intact, self.verify):
            self.flip(1)
            bad_sectors.spoil(self.e.data(2, "disk"), BAD + SECTOR)
            reader()
            wait_for(lambda: bad_sectors.read(self.e.data(2, "disk"), BAD + SECTOR), 10, "the peer is repaired")
            self.wait_repaired()
        self.flip(1)
        self.flip(2)
        self.assert_fails()
        self.assert_intact(0, BAD)

    def test_the_good_copy_is_on_the_node_that_returns(self):
        self.begin(2)
        self.flip(2)
        self.fail_over()
        self.assert_fails()
        self.write(BAD + SECTOR, SECTOR)
        self.e.start(1)
        self.settle()
        self.wait_repaired()

    def test_damage_under_the_intents_of_a_crashed_engine(self):
        self.begin(2)
        for node in self.nodes:
            def was_compared():
                """On a busy machine, a restarted primary may remove its peer before they have a link."""
                self.write(0, SIZE)
                epoch = self.e.row("disk")["epoch"]
                self.e.kill(node)
                self.flip(node)
                self.e.start(node)
                self.read(0, SECTOR)
                self.settle()
                return node != 1 or self.e.row("disk")["epoch"] == epoch
            wait_for(was_compared, 20, "the peer stays in sync")
            self.wait_repaired()

    def test_both_crash(self):
        self.begin(2)
        self.write(17 * MIB, SECTOR)  # its page of checksums begins in the first extent
        for node in self.nodes:
            self.wait_zero("intents", node)
        self.write(BAD + SECTOR, SECTOR)
        for node in self.nodes:
            self.e.procs[node].send_signal(signal.SIGSTOP)
        for node in self.nodes:
            self.e.kill(node)
        self.flip(2)
        for offset in (17 * MIB, 40 * MIB):
            overwrite(self.e.data(1, "disk"), offset, b"rotten")
        self.e.start(2)
        self.e.start(1)
        self.settle()
        self.wait_repaired()
        self.assertEqual(self.verify(), (2, 0, 0))


class One(Case):
    def test_only_the_damaged_request_fails_also_after_a_restart(self):
        self.begin(1)
        self.e.stop(1)
        self.flip(1)
        self.e.start(1)
        self.assert_fails()
        self.assert_intact(0, BAD)
        self.write(BAD, SECTOR)
        self.e.kill(1)
        self.e.start(1)
        self.assert_intact()

    def test_the_scratch_file_of_a_view(self):
        self.begin(1)
        with Mark(self.e, 1, [("disk", Base())]) as mark:
            self.write(0, BLOCK)
            descriptors = pathlib.Path("/proc/%d/fd" % self.e.procs[1].pid)
            scratch, = wait_for(lambda: [fd for fd in descriptors.iterdir() if fd.is_file() and fd.stat().st_nlink == 0
                                         and fd.stat().st_size == BLOCK], 10, "the old block is saved")
            overwrite(scratch, 0, b"rotten")
            self.assertRaisesRegex(Exception, "Input/output error", mark.views[0].point)

    def test_damaged_checksums_cost_no_data(self):
        self.begin(1)
        sums = self.e.replica(1, "disk") + "/sums"
        for damage in (lambda: os.truncate(sums, SECTOR), lambda: overwrite(sums, SECTOR + 999, b"rot"),
                       lambda: overwrite(sums, SECTOR, bytes(SECTOR)), lambda: overwrite(sums, 20, b"rot"),
                       lambda: os.remove(sums)):
            self.e.stop(1)
            damage()
            self.e.start(1)
            self.assert_intact()
            self.flip(1)
            self.assert_fails()
            self.write(BAD, SECTOR)

    def test_more_pages_than_the_cache_holds_and_growth(self):
        self.begin(1)
        self.e.propose("grow", "disk", "64GiB")
        wait_for(lambda: self.enterContext(self.e.client(1, "disk")).size == 64 << 30, 10, "it has grown")
        offsets = [i * 1024 * 960 * SECTOR for i in range(1, 9)]  # all in one slot
        with self.e.client(1, "disk") as client:
            for offset in offsets:
                client.write(offset, content(offset) * 8)
            client.trim(offsets[0] - (1 << 30), 2 << 30)
            self.assertEqual(client.read(offsets[0], SECTOR), bytes(SECTOR))
            for offset in offsets[1:]:
                self.assertEqual(client.read(offset, SECTOR), content(offset) * 8)
        for offset in offsets:
            overwrite(self.e.data(1, "disk"), offset, b"rot")
            self.assert_fails(offset)


class PreviousRelease(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_its_checksums_hold_also_after_a_rollback(self):
        older = os.path.relpath(previous_release.folder() + "/kedge-vol", BUILD)
        self.begin(1, program=older)
        for _ in range(2):
            self.wait_zero("intents")
            self.e.stop(1)
            self.e.start(1)
            self.wait_zero("unchecked_bytes")
            self.flip(1, SIZE - 1)
            self.assert_fails(SIZE - SECTOR)
            self.assert_intact(0, SIZE - SECTOR)
            self.e.stop(1)
            self.e.start(1, program=older)
            self.write(0, SIZE)


class PacedGuest(Guest):
    def finish(self, number):
        super().finish(number)
        self.ends.wait(0.005)


class Campaign(Case):
    """A guest writes the first MiB all the time. The rest, in the same extent, is damaged, read and rewritten."""

    ROUNDS, FAULTS = 10, 100

    def damage(self, node, offset):
        data = self.e.data(node, "disk")
        kind = self.random.choices(["flip", "zeroes", "misplaced", "unreadable"], [3, 3, 3, 1])[0]
        if kind == "flip":
            self.flip(node, offset + self.random.randrange(SECTOR))
        elif kind == "unreadable":
            bad_sectors.spoil(data, offset)
        else:
            overwrite(data, offset, bytes(SECTOR) if kind == "zeroes" else self.content[offset - MIB:][:SECTOR])
        return kind

    def use(self, offsets, may_fail):
        for offset in self.random.sample(offsets, 25):
            if self.random.random() < 0.2:
                self.write(offset, SECTOR)
            try:
                self.assert_intact(offset, SECTOR)
            except OSError as error:
                self.assertEqual((error.errno, offset in may_fail), (errno.EIO, True))

    def test_a_thousand_faults_with_failovers(self):
        self.begin(2, size=str(SIZE), btrfs=True)
        guest = PacedGuest(self.e, limit=MIB)
        guest.start()
        self.addCleanup(guest.kill)
        kinds = collections.Counter()
        for _ in range(self.ROUNDS):
            offsets = self.random.sample(range(MIB, SIZE, SECTOR), self.FAULTS)
            nodes = {offset: self.random.choice(self.nodes) for offset in offsets}
            kinds.update(self.damage(node, offset) for offset, node in nodes.items())
            self.use(offsets, may_fail=())
            absent = self.fail_over()
            self.use(offsets, may_fail=[offset for offset in offsets if nodes[offset] != absent])
            self.e.start(absent)
            self.settle()
            self.assertEqual(self.verify()[1:], (0, 0))
            self.assert_intact(MIB, SIZE - MIB)
            self.wait_zero("unchecked_bytes", absent)
        guest.stop()
        for sector, number in guest.acked.items():
            self.content[sector * 512:(sector + 1) * 512] = content(number)
        self.assert_intact()
        for node in self.nodes:
            self.assertTrue(pathlib.Path(self.e.data(node, "disk")).read_bytes() == self.content)
        print("    %s; %d writes" % (dict(kinds), guest.done))


if __name__ == "__main__":
    harness.main()
