#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Commands on snapshots that cannot succeed say so at once."""
import glob
import os
import unittest

import bad_sectors
import harness
import stand_ins


class Refusals(unittest.TestCase):
    def refused(self, *args: str) -> str:
        return str(self.c.refusal(len(self.c.nodes), *args).stderr)

    def define(self, *names: str, run: bool = False) -> None:
        disks = [stand_ins.disk(name, replicas=1) for name in names]
        self.c.apply(1, stand_ins.text_of(stand_ins.vm("web", disks=disks, run=run)))
        self.c.command(1, "vm", "start" if run else "stop", "web", "--wait")

    def test_rollbacks_and_listings(self) -> None:
        c = self.c = self.enterContext(stand_ins.Cluster(2, name="refusals"))
        rollback = ("snapshot", "rollback", "web", "before")
        self.define("root", "logs", run=True)
        for noun in "snapshot", "backup":
            self.assertEqual(c.command(2, noun, "ls", "web").stdout, "no %ss\n" % noun)
            self.assertIn("VM 'nosuch' not found", self.refused(noun, "ls", "nosuch"))
        self.assertIn("volume 'nosuch' not found", self.refused("backup", "ls", "volume:nosuch"))

        c.command(1, "snapshot", "create", "web", "before")
        c.command(2, *rollback, "--dry-run")
        self.assertIn("must be stopped", self.refused(*rollback))
        self.define("root", "logs", "data", run=True)
        self.assertIn("disk 'data' is not in the point", self.refused(*rollback, "--disk", "data"))
        self.assertEqual(self.refused(*rollback, "--disk", "data", "--dry-run"),
                         self.refused(*rollback, "--disk", "data"))
        self.define("root", "logs", "data")
        self.define("root")
        self.assertIn("lacks disk 'logs' of the point; attach volume 'web.logs'", self.refused(*rollback))
        self.define("root", "logs")
        c.command(1, *rollback, "--dry-run")
        self.assertNotIn("rollback", c.command(1, "job", "ls").stdout)
        c.command(2, *rollback)
        c.command(1, "vm", "rm", "web", "--wait")
        self.assertIn("before", c.command(2, "snapshot", "ls", "web").stdout)

    def test_a_verification_does_not_wait_for_a_bad_sector(self) -> None:
        c = self.c = self.enterContext(stand_ins.Cluster(1, name="refusals"))
        bad_sectors.mount(self, c.node(1).dir, "max_inline=0")
        self.define("root")
        c.wait_for(lambda: c.command(1, "snapshot", "create", "web", "one"), 60, "the node has measured its disk")
        pack = max(glob.glob(c.node(1).dir + "/volumes/snapshots/*/data/*/*"), key=os.path.getsize)
        bad_sectors.spoil(pack, 0)
        self.assertIn("damaged", self.refused("backup", "verify", "web"))


if __name__ == "__main__":
    harness.main()
