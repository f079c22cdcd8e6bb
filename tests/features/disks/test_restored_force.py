#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""V57: the restored store has forgotten a `kedge volume force`, which made the replicas diverge."""
import disks
import harness
import test_state_rolled_back
from faulty_disks import MIB
from pools import DEADLINE


class Forgotten(test_state_rolled_back.Case):
    slow = True

    def wait_without_intents(self, *nodes: int) -> None:
        """An intent would reveal the difference. The page with them follows the superblock and both state pages."""
        def has_intent(i: int) -> bool:
            (meta,) = self.pools[i].path.glob("volumes/*/meta")
            pages = meta.read_bytes()
            return any(pages[page * 4096 + 64] for page in (3, 4))

        self.c.wait_for(lambda: not any(map(has_intent, nodes)), DEADLINE, "the intents are cleared", poll=0.3)

    def test_the_abandoned_replica_is_compared_in_full(self) -> None:
        with self.writer.lock:
            self.wait_without_intents(2, 3)
            chosen = bytearray(self.writer.content)
            self.shut_down(2)
            self.writer.write(MIB, b"a" * MIB)
            self.wait_without_intents(3)
            self.command("unexport")
            self.shut_down(3)
            self.c.start(2)
            self.command("force", "--node", "n2", "--accept-data-loss", "--yes")
            self.export(2)
            self.writer.content = chosen
            self.writer.write(0, b"b" * 4096)
            self.wait_without_intents(2)
            self.restore(stale=3)
        self.check_both()
        with self.writer.lock:
            self.assertTrue(disks.same([next(pool.path.glob("volumes/*/data")) for pool in self.pools.values()]))


if __name__ == "__main__":
    harness.main()
