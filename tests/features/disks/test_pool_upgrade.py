#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A volume is written through an upgrade and a rollback, and then moves to a pool that was added meanwhile."""
import unittest

import disks
import harness
import pools
import previous_release
from faulty_disks import MIB
from pools import DEADLINE, Pool, Writer


class Upgrade(unittest.TestCase):
    slow = True
    step_needs = (previous_release.STEP,)

    def install(self, i, source, way_back):
        self.c.kill_node(i)
        previous_release.install(self.c.node(i), source)
        harness.set_option(self.c.node(i).dir + "/kedge.conf", "upgrade", "way-back", way_back)
        self.c.start(i)
        self.c.wait_for(lambda: disks.is_whole(self.c, i, "v"), DEADLINE, "the volume is in sync", poll=0.3)

    def test_from_the_previous_release(self):
        c = self.c = self.enterContext(previous_release.Cluster(2, "pool-upgrade"))
        c.wait_for(c.has_room, DEADLINE, "all nodes have reported their disks")
        c.apply(1, "{kind: volume, name: v, size: 8MiB}")
        c.command(1, "volume", "export", "v", "--node", "n1")
        writer = self.enterContext(Writer(c, "v", 8 * MIB, lambda: 1))
        self.install(2, harness.BUILD, "1h")
        made = [Pool(self, i, "hdd", "ext4") for i in (1, 2)]
        self.install(2, previous_release.folder(), "1h")
        writer.check()
        for i in 2, 1:
            self.install(i, harness.BUILD, "1s")
        c.wait_for(lambda: c.status(1)["level"] == previous_release.current_level(), DEADLINE, "the level has risen")
        c.wait_for(lambda: pools.has_arrived(c, "v", "default"), DEADLINE, "it is in the default pool")
        self.assertNotRegex(c.command(1, "get", "volume", "v").stdout, "pool|backup")
        writer.check()
        for pool in made:
            pool.wait("ok")
        c.command(1, "volume", "set", "v", "pool=hdd")
        c.wait_for(lambda: pools.has_arrived(c, "v", "hdd"), DEADLINE, "it has moved", poll=0.3)
        writer.check()


if __name__ == "__main__":
    harness.main()
