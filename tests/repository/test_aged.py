#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A restore downloads little more than it needs, even if most chunks in the packs have been replaced."""
import random

import supervisor
from supervisor import CHUNK, MIB, harness


class Aged(supervisor.Case):
    def test_replaced_chunks_are_not_downloaded(self) -> None:
        r, disk = self.repository, self.disk(4 * MIB, data_bytes=4 * MIB)
        r.backup({"vda": disk})
        for chunk in range(0, 4 * MIB // CHUNK, 2):
            disk.write(chunk * CHUNK, random.randbytes(CHUNK))
        r.backup({"vda": disk})
        result, restored = r.restore_into({"vda": disk.content}, supervisor.ZEROES, cache="empty")
        self.assertTrue(restored["vda"] == disk.content)
        self.assertLess(result.received, 1.2 * len(disk.content))


if __name__ == "__main__":
    harness.main()
