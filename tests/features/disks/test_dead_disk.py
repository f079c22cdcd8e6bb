#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The disk with a node's replicas dies while nothing writes to it."""
import os
import subprocess
import unittest

import disks
import harness


def run(*argv):
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout.strip()


class Cluster(harness.NoGuests):
    def configure(self, i):
        super().configure(i)
        harness.set_option(self.node(i).dir + "/kedge.conf", "volumes", "replace-after", "10s")


class DeadDisk(unittest.TestCase):
    def check(self, file_system, fault):
        c = self.enterContext(Cluster(3, name="dead-disk"))
        self.image, self.volumes = c.root + "/disk", c.node(2).dir + "/volumes"
        os.makedirs(self.volumes, exist_ok=True)
        run("truncate", "-s", "1G", self.image)
        run("mkfs." + file_system, "-q", self.image)
        run("mount", "-o", "loop", self.image, self.volumes)
        self.addCleanup(run, "umount", "--lazy", self.volumes)
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        for nodes in ("n2, n1", ""):
            c.apply(1, "{kind: volume, name: books, size: 4MiB, nodes: [%s]}" % nodes)
            c.wait_for(lambda: disks.is_whole(c, 1, "books"), 60, "both replicas are in sync")
        fault()

        def blamed():
            return [alert["object"] for alert in c.status(c.leader())["alerts"] if alert["code"] == "disk-failing"]
        self.assertEqual(c.wait_for(blamed, 30, "the alert is raised", poll=0.5), ["n2"])
        c.wait_for(lambda: sorted(disks.in_sync(c, 1, "books")) == ["n1", "n3"], 60, "it is rebuilt", poll=0.5)
        c.apply(1, "{kind: volume, name: new, size: 4MiB}")
        self.assertEqual(sorted(replica["node"] for replica in disks.volume(c, 1, "new")["replicas"]), ["n1", "n3"])

    def test_xfs_has_shut_down(self):
        self.check("xfs", lambda: run("xfs_io", "-x", "-c", "shutdown", self.volumes))

    def test_the_device_below_ext4_returns_only_errors(self):
        def empty_the_device():
            run("sync", "-f", self.volumes)
            os.truncate(self.image, 0)
            run("losetup", "--set-capacity", run("findmnt", "-no", "SOURCE", self.volumes))
        self.check("ext4", empty_the_device)


if __name__ == "__main__":
    harness.main()
