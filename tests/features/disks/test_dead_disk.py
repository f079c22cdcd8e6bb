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
    def begin(self, file_system):
        c = self.c = self.enterContext(Cluster(3, name="dead-disk"))
        self.image, self.volumes = c.root + "/disk", c.node(2).dir + "/volumes"
        os.makedirs(self.volumes, exist_ok=True)
        run("truncate", "-s", "1G", self.image)
        run("mkfs." + file_system, "-q", self.image)
        run("mount", "-o", "loop", self.image, self.volumes)
        self.addCleanup(run, "umount", "--lazy", self.volumes)
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")

    def create(self):
        for nodes in ("n2, n1", ""):
            self.c.apply(1, "{kind: vm, name: db, memory: 64MiB, run: false, "
                            "disks: [{name: root, size: 4MiB, nodes: [%s]}]}" % nodes)
            self.c.wait_for(lambda: disks.is_whole(self.c, 1, "db.root"), 60, "both replicas are in sync")

    def empty_the_device(self):
        run("sync", "-f", self.volumes)
        os.truncate(self.image, 0)
        run("losetup", "--set-capacity", run("findmnt", "-no", "SOURCE", self.volumes))

    def assert_avoided(self):
        c = self.c

        def blamed():
            return [alert["object"] for alert in c.status(c.leader())["alerts"] if alert["code"] == "disk-failing"]
        self.assertEqual(c.wait_for(blamed, 30, "the alert is raised", poll=0.5), ["n2"])
        c.wait_for(lambda: "unreadable or read-only" in c.command(1, "events").stdout, 30, "it is recorded", poll=0.5)
        c.apply(1, "{kind: volume, name: new, size: 4MiB}")
        self.assertNotIn("n2", [replica["node"] for replica in disks.volume(c, 1, "new")["replicas"]])

    def wait_rebuilt(self):
        self.c.wait_for(lambda: sorted(disks.in_sync(self.c, 1, "db.root")) == ["n1", "n3"], 60, "it is rebuilt",
                        poll=0.5)

    def test_xfs_has_shut_down(self):
        def holders():
            rows = self.c.kedge(1, "snapshot", "ls", "db")["snapshots"]
            return sorted(holder["node"] for row in rows for holder in row["holders"])

        self.begin("xfs")
        self.create()
        self.c.command(1, "snapshot", "create", "db", "first")
        device = os.path.basename(run("findmnt", "-no", "SOURCE", self.volumes))
        run("xfs_io", "-x", "-c", "shutdown", self.volumes)
        self.assert_avoided()
        self.wait_rebuilt()
        self.assertRegex(self.c.command(1, "node", "disks", "n2").stdout, rf"(?m)^{device} .* volumes ")
        self.c.wait_for(lambda: holders() == ["n1", "n3"], 60, "the snapshot is copied", poll=2)

    def test_the_device_below_ext4_returns_only_errors(self):
        self.begin("ext4")
        self.create()
        self.empty_the_device()
        self.assert_avoided()
        self.wait_rebuilt()

    def test_it_has_no_replicas(self):
        self.begin("ext4")
        self.empty_the_device()
        self.assert_avoided()

    def test_ext4_has_aborted(self):
        self.begin("ext4")
        self.create()
        run("mount", "-o", "remount,abort", self.volumes)
        self.assert_avoided()


if __name__ == "__main__":
    harness.main()
