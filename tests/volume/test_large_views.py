#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The view of a large volume skips the extents that have not changed, and no others."""
import random
import unittest

import harness
from engines import Engines
from views import BLOCK, WANTED, Base, Mark

SIZE = (1 << 40) + BLOCK
EXTENT = 16 << 20


class Large(unittest.TestCase):
    def test_each_view_has_the_blocks_written_since_its_base(self) -> None:
        e = self.enterContext(Engines(1, name="large-views"))
        e.create("disk", str(SIZE), 1)
        e.start_all()
        client, base = self.enterContext(e.client(1, "disk")), Base()
        edges = (0, EXTENT, 16 * EXTENT, 17 * EXTENT, 1 << 30, SIZE // 2, SIZE)
        places = [at // BLOCK + step for at in edges for step in (-2, -1, 0) if 0 <= at + step < SIZE]
        for count in (len(places), 0, 3, 8, 1):
            blocks = sorted(random.sample(places, count))
            for block in blocks:
                client.write(block * BLOCK, random.randbytes(BLOCK))
            with Mark(e, 1, [("disk", base)]) as mark:
                self.assertEqual(mark.views[0].blocks(WANTED), blocks)
                base = mark.views[0].base


if __name__ == "__main__":
    harness.main()
