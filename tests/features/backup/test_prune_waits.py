#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A prune outlasts a long reader, and lets backups run while it waits."""
import os
import pathlib
import unittest

import harness

VM = "kind: vm\nname: web\nmemory: 64MiB\nrun: false\nnetworks: []\ndisks: [{name: root, size: 4MiB}]\n"


class LongReader(unittest.TestCase):
    def test_the_job_waits_for_an_export(self) -> None:
        c = self.enterContext(harness.NoGuests(1, name="prune-waits"))
        c.wait_for(c.has_room, 30, "the cluster has its disks")
        os.mkdir(c.root + "/nas")
        c.apply(1, "kind: backup-target\nname: nas\ntype: directory\npath: %s/nas\n---\n%s" % (c.root, VM), True,
                "--wait")
        c.command(1, "backup", "run", "web", "--target", "nas")
        export = c.kedge(1, "backup", "export", "web", "--node", "n1")["id"]
        prune = c.kedge(1, "backup", "prune", "web", "--target", "nas", "--yes", "--detach")["id"]
        c.wait_for(lambda: "job %s is waiting" % prune in pathlib.Path(c.node(1).log).read_text("utf-8"), 90,
                   "the prune waits")
        c.command(1, "backup", "run", "web", "--target", "nas", timeout=300)
        job = c.kedge(1, "job", "show", prune)["job"]
        self.assertIn(job["state"], ("pending", "running"))
        self.assertIn("is locked by", job["error"])
        c.command(1, "job", "cancel", export)
        c.wait_for(lambda: c.kedge(1, "job", "show", prune)["job"]["state"] == "succeeded", 90, "the prune succeeds")


if __name__ == "__main__":
    harness.main()
