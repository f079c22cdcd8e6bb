#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The disks of deleted VMs, under a policy that includes volumes."""
import os

import harness
from test_snapshots import Snapshots, noise


class ErasedDisks(Snapshots):
    nodes = 1

    def subjects(self):
        return {row["vm"] for row in self.c.kedge(1, "backup", "ls")["backups"]}

    def test_only_those_that_remain_are_backed_up(self):
        c = self.c
        os.mkdir(c.root + "/nas")
        c.apply(1, f"{{kind: backup-target, name: nas, type: directory, path: {c.root}/nas}}")
        self.run_kedge("backup", "key", "export", "nas")
        for vm in "erased", "kept":
            self.define(vm, noise(1))
        c.apply(1, "{kind: backup-policy, name: all, target: nas, vms: [none], include: [volumes], interval: 1d}")
        self.run_kedge("vm", "erase", "erased", "--yes")
        self.run_kedge("vm", "rm", "kept", "--yes", "--wait")
        self.until(lambda: c.kedge(1, "backup", "ls", "volume:kept.root")["points"], "the kept disk has a point")
        self.assertEqual(self.subjects(), {"volume:kept.root"})
        self.run_kedge("vm", "erase", "erased", "--cancel")
        self.until(lambda: c.kedge(1, "backup", "ls", "volume:erased.root")["points"], "the spared disk has one")

    def test_the_failure_of_a_disk_ends_with_the_undeletion(self):
        def error():
            return next((row["error"] for row in c.kedge(1, "backup", "ls")["backups"]
                         if row["vm"] == "volume:office.root" and row["target"] == "lost"), None)

        c = self.c
        os.mknod(c.root + "/lost")
        c.apply(1, f"{{kind: backup-target, name: lost, type: directory, path: {c.root}/lost}}")
        self.run_kedge("backup", "key", "export", "lost")
        self.define("office", noise(2))
        c.apply(1, "{kind: backup-policy, name: lost, target: lost, vms: [none], include: [volumes], interval: 1d}")
        self.run_kedge("vm", "rm", "office", "--yes", "--wait")
        self.until(error, "the backup of its disk has failed")
        self.run_kedge("vm", "undelete", "office")
        self.until(lambda: not error(), "the error is gone")


if __name__ == "__main__":
    harness.main()
