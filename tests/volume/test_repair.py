#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every reader of a replica meets an unreadable sector (V39 to V41); scheduled scrubs across restarts."""
import errno
import json
import os
import pathlib
import random
import sys
import unittest

from engines import BUILD, Engines, wait_for
from views import BLOCK, Base, Mark

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
import bad_sectors  # noqa: E402
import harness  # noqa: E402
import previous_release  # noqa: E402

SECTOR = 4096
SIZE = 1 << 20
BAD = 5 * BLOCK + SECTOR


class Case(unittest.TestCase):
    """An encrypted volume whose primary is node 1."""

    def begin(self, nodes, peer="kedge-vol"):
        self.e = Engines(nodes, name="repair", linked=True)
        self.addCleanup(self.e.close)
        members = list(range(1, nodes + 1))
        self.key = pathlib.Path(self.e.root, "disk")
        self.key.write_bytes(random.randbytes(64))
        self.e.propose("create", "disk", str(SIZE), ",".join(map(str, members)), str(self.key))
        bad_sectors.mount(self, self.e.dir(1))
        for node in members:
            self.e.start(node, options=["--keys", self.e.root], program="kedge-vol" if node == 1 else peer)
        self.e.wait_in_sync("disk", members)
        self.client = self.enterContext(self.e.client(1, "disk"))
        self.content = bytearray(SIZE)
        self.write(0, SIZE)

    def write(self, offset, length):
        self.content[offset:offset + length] = data = random.randbytes(length)
        self.client.write(offset, data)

    def spoil(self, offset=BAD):
        bad_sectors.spoil(self.e.data(1, "disk"), offset)

    def wait_repaired(self, offset=BAD, peer=2):
        wait_for(lambda: len({bad_sectors.read(self.e.data(n, "disk"), offset) for n in (1, peer)}) == 1, 20,
                 "the sector is repaired")

    def check_read(self):
        self.spoil()
        self.spoil(SIZE - SECTOR)
        self.assertTrue(self.client.read(SECTOR, SIZE - SECTOR) == self.content[SECTOR:])
        self.wait_repaired()
        self.wait_repaired(SIZE - SECTOR)


class Readers(Case):
    def test_a_client_and_a_write_to_part_of_a_sector(self):
        self.begin(2)
        self.check_read()
        self.spoil()
        self.write(BAD + 512, 512)
        self.assertTrue(self.client.read(0, SIZE) == self.content)
        self.wait_repaired()

    def test_a_view(self):
        self.begin(2)
        self.spoil()
        with Mark(self.e, 1, [("disk", Base())]) as mark:
            self.assertTrue(mark.views[0].point() == self.content)
        self.wait_repaired()

    def test_the_source_of_a_resync(self):
        self.begin(3)
        self.e.kill(3)
        self.e.wait_in_sync("disk", [1, 2])
        self.write(0, SIZE)
        self.spoil()
        self.e.start(3)
        self.e.wait_in_sync("disk", [1, 2, 3])
        self.wait_repaired(peer=3)

    def test_without_a_copy_only_that_read_fails(self):
        self.begin(2)
        self.e.kill(2)
        self.e.wait_in_sync("disk", [1])
        self.write(0, SIZE)
        self.spoil()
        self.e.start(2)
        with self.assertRaises(OSError) as failure:
            self.client.read(0, SIZE)
        self.assertEqual(failure.exception.errno, errno.EIO)
        self.assertTrue(self.client.read(0, BAD) == self.content[:BAD])
        self.wait_repaired(SIZE - SECTOR)  # the resync skips the lost block
        self.assertEqual(self.e.in_sync("disk"), [1])
        self.write(BAD, SECTOR)
        self.e.wait_in_sync("disk", [1, 2])
        self.wait_repaired()


class PreviousRelease(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_it_serves_the_block(self):
        self.begin(2, peer=os.path.relpath(previous_release.folder() + "/kedge-vol", BUILD))
        self.check_read()


class Schedule(unittest.TestCase):
    def test_a_restart_neither_postpones_nor_repeats_a_scrub(self):
        e = self.enterContext(Engines(1, name="schedule", options=["--scrub-rate", "1"]))
        e.create("disk", "1GiB", 1)

        def scrub():
            return json.loads(e.vol("--status", e.dir(1)).stdout)["volumes"][0]["scrub"]

        def start():
            e.start(1)
            e.client(1, "disk").close()

        start()
        with e.client(1, "disk") as client:  # a scrub skips holes
            for mib in range(128):
                client.write(mib << 20, b"s" * (1 << 20))
        replica = pathlib.Path(e.replica(1, "disk"))
        self.assertFalse(scrub()["on"])
        e.stop(1)
        os.utime(replica / "scrubbed", (1000, 1000))
        start()
        position = replica / "scrub-position"
        wait_for(position.exists, 20, "the position is saved")
        e.kill(1)
        self.assertRegex(position.read_text(), r"^1000 [1-9]\d*\n$")
        position.write_text("1000 16380\n")  # instead of two minutes
        start()
        wait_for(lambda: (replica / "scrubbed").stat().st_mtime > 1000, 20, "the scrub resumes and completes")


if __name__ == "__main__":
    harness.main()
