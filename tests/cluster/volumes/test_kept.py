#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Kept replicas (V36). After an outage of all nodes, n2 is rolled back to a snapshot and n3 returns after COLD_WAIT.

n1 was shut down in order, and the policy keeps late replicas. All cases share this one outage,
each with its own volume."""
import os
import shutil
import signal
import subprocess
import unittest

import disks
import harness
import processes

OLD, LATE, NEW = 0x4f, 0x4c, 0x4e  # written before the snapshot, after it, and after the outage
EXPORTS = {"restore": 2, "discard": 2, "orderly": 1}
DEADLINE = 90


class Cluster(harness.Cluster):
    def configure(self, i):
        harness.set_option(os.path.join(self.node(i).dir, "kedge.conf"), "hypervisor", "uri", "none")

    def io(self, node, name, verb, byte, timeout=DEADLINE):
        uri = "nbd+unix:///%s?socket=%s/run/nbd.sock" % (name, self.node(node).dir)
        argv = ["timeout", "20", "qemu-io", "-f", "raw", "-c", "%s -P %d 0 1M" % (verb, byte), "-c", "flush", uri]
        self.wait_for(lambda: subprocess.run(argv, capture_output=True, check=False).returncode == 0, timeout,
                      "%s %#x on %s" % (verb, byte, name), poll=0.5)

    def wait_in_sync(self, *names):
        self.wait_for(lambda: all(disks.is_whole(self, 1, name) for name in names), DEADLINE, "replicas are in sync")

    def write_all(self, byte):
        for name, node in EXPORTS.items():
            self.io(node, name, "write", byte)
        self.wait_in_sync("unused", *EXPORTS)

    def take_snapshot(self, i):
        base = self.node(i).dir
        subprocess.run(["fsfreeze", "-f", base + "/volumes"], check=True)
        try:
            subprocess.run(["cp", "--sparse=always", base + ".img", base + ".snapshot"], check=True)
        finally:
            subprocess.run(["fsfreeze", "-u", base + "/volumes"], check=True)

    def roll_back(self, i):
        base = self.node(i).dir
        harness.unmount(base + "/volumes")
        subprocess.run(["mount", "-o", "loop", base + ".snapshot", base + "/volumes"], check=True)

    def outage(self):
        for i in (1, 2, 3):
            self.kill(i)
        for p in processes.below(self.node(1).dir, "kedge-vol"):
            processes.send(p.pid, signal.SIGTERM)
            self.wait_for(lambda pid=p.pid: processes.has_ended(pid), DEADLINE, "the engine of n1 exits")
        for i in (1, 2, 3):
            self.power_cut(i)


class LateNode(harness.ClusterCase):
    under_asan = True
    slow = True

    @classmethod
    def setUpClass(cls):
        c = cls.cluster = Cluster(3, name=cls.__name__, own_disks=True)
        c.wait_for(c.has_room, DEADLINE, "all nodes accept volumes")
        c.apply(1, "kind: placement-policy\nname: default\nlate-replicas: keep\n")
        for name, node in dict(EXPORTS, unused=2).items():
            c.apply(1, "kind: volume\nname: %s\nsize: 16MiB\nreplicas: 2\nnodes: [n%d, n3]\n" % (name, node))
        for name, node in EXPORTS.items():
            c.command(1, "volume", "export", name, "--node", "n%d" % node)
        c.write_all(OLD)
        c.take_snapshot(2)
        c.write_all(LATE)
        c.outage()
        c.roll_back(2)
        c.start(1)
        c.start(2)
        c.wait_for(lambda: "to report" in str(c.status()["alerts"]), DEADLINE, "status explains the wait")
        for name, node in EXPORTS.items():
            c.io(node, name, "read", OLD if node == 2 else LATE, timeout=120 + DEADLINE)
            c.io(node, name, "write", NEW)
        c.start(3)
        c.wait_formed(DEADLINE)
        c.wait_in_sync("orderly")

    def first_byte(self, node, name):
        with open(disks.data(self.c, node, name), "rb") as f:
            return f.read(1)[0]

    def kept(self, name):
        return [r["node"] for r in disks.volume(self.c, 1, name)["replicas"] if r["kept"]]

    def force(self, name, node):
        argv = ("volume", "force", name, "--node", node, "--accept-data-loss", "--yes")
        self.c.wait_for(lambda: self.c.command(1, *argv), DEADLINE, "volume force is accepted")

    def test_late_writes_can_be_restored(self):
        self.assertEqual(self.kept("restore"), ["n3"])
        alert, = [a for a in self.c.status()["alerts"] if a["object"] == "restore" and a["code"] == "replica-kept"]
        self.assertEqual(alert["remedy"].split("`")[1::2], ["kedge node discard-kept n3", "kedge volume force --help"])
        self.c.command(1, "volume", "unexport", "restore")
        self.force("restore", "n3")
        self.c.command(1, "volume", "export", "restore", "--node", "n3")
        self.c.io(3, "restore", "read", LATE)
        self.assertIn("n2", self.kept("restore"))
        self.assertEqual(self.first_byte(2, "restore"), NEW)
        self.force("restore", "n3")
        self.c.wait_for(lambda: disks.in_sync(self.c, 1, "restore") == ["n2", "n3"], DEADLINE, "n2 is rebuilt")
        self.assertEqual(self.first_byte(2, "restore"), LATE)

    def test_late_writes_can_be_discarded(self):
        self.c.wait_for(lambda: disks.in_sync(self.c, 1, "discard") == ["n1", "n2"], DEADLINE, "n1 gets a replica")
        self.assertEqual(self.first_byte(3, "discard"), LATE)
        self.force("discard", "n2")
        self.c.wait_for(lambda: disks.in_sync(self.c, 1, "discard") == ["n2", "n3"], DEADLINE, "n3 is rebuilt")
        self.assertEqual(self.first_byte(3, "discard"), NEW)
        self.c.wait_in_sync("discard")

    def test_orderly_shutdown_needs_no_decision(self):
        self.assertEqual(self.first_byte(3, "orderly"), NEW)

    def test_unused_volume_waits_for_the_late_node(self):
        self.c.wait_in_sync("unused")


class CopiedPrimary(unittest.TestCase):
    under_asan = True

    def test_primary_that_returns_from_a_copy_is_kept(self):
        """Its replica is written off, because the copy may be old. Here it is the only one with the last write."""
        with Cluster(3, name="copied-primary", own_disks=True) as c:
            c.apply(1, "kind: volume\nname: books\nsize: 16MiB\nreplicas: 2\nnodes: [n3, n2]\n")
            c.wait_in_sync("books")
            c.command(1, "volume", "export", "books", "--node", "n3")
            c.io(3, "books", "write", OLD)
            c.take_snapshot(2)
            c.io(3, "books", "write", LATE)
            c.outage()
            c.roll_back(2)
            identity = c.node(3).dir + "/self"
            os.replace(shutil.copy(identity, identity + ".copy"), identity)
            c.start(1)
            c.start(2)
            c.wait_for(lambda: any(r["lost_power"] for r in disks.volume(c, 1, "books")["replicas"]), DEADLINE,
                       "n2 has reported")
            c.start(3)
            c.wait_for(lambda: disks.volume(c, 1, "books")["primary"] == "n2", DEADLINE, "n2 takes over")
            self.assertEqual([r["node"] for r in disks.volume(c, 1, "books")["replicas"] if r["kept"]], ["n3"])
            c.wait_formed(DEADLINE)
            c.command(1, "volume", "unexport", "books")
            c.wait_for(lambda: c.command(1, "volume", "force", "books", "--node", "n3", "--accept-data-loss", "--yes"),
                       DEADLINE, "volume force is accepted")
            c.command(1, "volume", "export", "books", "--node", "n3")
            c.io(3, "books", "read", LATE)


if __name__ == "__main__":
    harness.main()
