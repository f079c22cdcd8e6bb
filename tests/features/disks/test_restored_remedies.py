#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A volume that cannot continue after a restore of the system disks names a remedy, and the remedy works."""
import disks
import harness
import test_pool_restored
import test_state_rolled_back
from faulty_disks import MIB
from pools import DEADLINE, Pool, Writer


class Grown(test_state_rolled_back.Case):
    slow = True

    def test_it_asks_for_its_later_size(self):
        name = test_state_rolled_back.VOLUME
        with self.writer.lock:
            self.command("set", "size=8MiB")
            self.c.wait_for(lambda: disks.volume(self.c, 1, name)["size"] == 8 * MIB, DEADLINE, "it has grown")
            self.writer.content += bytes(4 * MIB)
            self.writer.handle = None
        self.writer.fill(8 * MIB)
        with self.writer.lock:
            self.restore(stale=None)
            self.wait_problem("set the size to 8MiB")
            self.command("set", "size=8MiB")
        self.check_both()


class LongestNames(test_pool_restored.Case):
    nodes = 1

    def setUp(self):
        c = self.c = self.enterContext(harness.NoGuests(1, name="restored-names", form=False))
        self.name = c.node(1).name = "n" * 63
        c.form()
        self.add_disk(1)
        self.pool = Pool(self, 1, "p" * 63, "ext4")
        c.apply(1, "{kind: volume, name: v, size: 4MiB, replicas: 1}")
        self.export()
        self.writer = self.enterContext(Writer(c, "v", 4 * MIB, lambda: 1))

    def test_the_pool_with_the_newer_files_is_named(self):
        remedy = "set pool=" + self.pool.name
        self.save()
        self.move(self.pool.name)
        with self.writer.lock:
            self.restore()
            self.c.wait_for(lambda: "newer files" in (disks.volume(self.c, 1, "v")["replicas"][0]["problem"] or ""),
                            DEADLINE, "the replica is unusable", poll=0.3)
            self.assertIn(remedy, disks.volume(self.c, 1, "v")["problem"])
            self.assertIn(self.name, self.c.command(1, "volume", "show", "v").stdout)
            self.c.wait_for(lambda: remedy in self.c.command(1, "status", check=False).stdout, DEADLINE,
                            "the status has the remedy", poll=0.5)


if __name__ == "__main__":
    harness.main()
