#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Blocks that cannot be repaired are recorded and raise alerts, whose remedies work (V42)."""
import functools
import pathlib
import subprocess
import unittest

import bad_sectors
import disks
import harness


class Case(unittest.TestCase):
    def setUp(self):
        self.c = self.enterContext(harness.NoGuests(3, name="findings"))
        self.c.wait_formed()

    def define(self, *nodes):
        text = "kind: volume\nname: books\nsize: 1MiB\nreplicas: %d\nnodes: [%s]\n" % (len(nodes), ", ".join(nodes))
        return self.c.command(1, "apply", "-f", "-", text=text, check=False)

    def create(self, is_written=True):
        self.c.wait_for(lambda: self.define("n1", "n2").returncode == 0, 30, "the volume is defined")
        self.wait_in_sync(2)
        self.c.command(1, "volume", "export", "books", "--node", "n1", "--wait")
        if is_written:
            self.assertTrue(self.io("write -P 65 0 1M", "write -P 66 68k 4k"))

    def wait_in_sync(self, n):
        self.c.wait_for(lambda: len(disks.in_sync(self.c, 1, "books")) == n, 60, "all replicas are in sync")

    def io(self, *commands):
        uri = "nbd+unix:///books?socket=%s/run/nbd.sock" % self.c.node(1).dir
        argv = ["qemu-io", "-f", "raw", *(word for command in commands for word in ("-c", command)), uri]
        return subprocess.run(argv, capture_output=True, timeout=60, check=False).returncode == 0

    def alerts(self):
        return {a["code"] for a in self.c.status(1)["alerts"]}

    def wait_metric(self, name, value):
        line = 'kedge_volume_%s{volume="books"} %d\n' % (name, value)
        self.c.wait_for(lambda: line in self.c.command(1, "metrics").stdout, 30, line, poll=0.5)

    def wait_event(self, text):
        self.c.wait_for(lambda: text in self.c.command(1, "events").stdout, 30, text, poll=0.5)

    def verify(self, *options):
        return disks.verify(self.c, 1, "books", *options)["unrepaired_blocks"]

    def engine_says(self, node, text):
        argv = [harness.BUILD + "/kedge-vol", "--status", self.c.node(node).dir]
        return text in subprocess.run(argv, capture_output=True, text=True, check=False).stdout


class Findings(Case):
    def corrupt_before_checksums(self, node):
        """As under an older release. The engine restarts without intents, so that nothing is compared."""
        data = pathlib.Path(disks.data(self.c, node, "books"))
        has = functools.partial(self.engine_says, node)
        self.c.wait_for(lambda: has('"intents": 0'), 30, "the intents are cleared", poll=0.5)
        with data.open("r+b") as f:
            f.write(b"rotten")
        data.with_name("sums").unlink()
        self.c.kill(node, "kedge-vol")
        self.c.wait_for(lambda: data.with_name("sums").exists() and has('"unchecked_bytes": 0'), 30, "new checksums")
        self.c.wait_for(lambda: self.verify() == 1, 60, "the replicas are compared")

    def test_replicas_differ(self):
        self.create()
        self.corrupt_before_checksums(1)
        self.wait_metric("undecided_blocks", 1)
        self.wait_event("1 block is not the same")
        self.assertIn("--primary-wins", self.define("n1").stderr)
        self.assertEqual(self.define("n1", "n2", "n3").returncode, 0)
        self.wait_in_sync(3)
        self.assertEqual(self.verify(), 1, "a copy of the corrupt block must not outvote the correct one")
        self.c.command(1, "volume", "export", "books", "--node", "n2", "--wait")
        self.assertIn("replicas-differ", self.alerts(), "a new primary does not end the alert")
        self.assertEqual(self.verify("--primary-wins"), 0)
        self.wait_metric("undecided_blocks", 0)
        self.assertNotIn("replicas-differ", self.alerts())
        self.assertEqual({bad_sectors.read(disks.data(self.c, i, "books"), 0) for i in (1, 2, 3)}, {b"A" * 4096})

    def test_a_decision_reaches_an_offline_replica(self):
        self.create(is_written=False)  # a resync compares recently written extents anyway
        files = [disks.data(self.c, i, "books") for i in (1, 2)]
        self.corrupt_before_checksums(2)
        self.wait_metric("undecided_blocks", 1)
        self.c.kill_node(2)
        self.wait_in_sync(1)
        self.c.wait_for(lambda: self.verify("--primary-wins") == 0, 60, "the decision is accepted")
        self.wait_metric("undecided_blocks", 0)
        self.c.start(2)
        self.wait_in_sync(2)
        self.assertTrue(disks.same(files))

    def test_unreadable_sectors(self):
        for i in (1, 2):
            bad_sectors.mount(self, self.c.node(i).dir)
        self.create()
        files = [disks.data(self.c, i, "books") for i in (1, 2)]
        bad_sectors.spoil(files[0], 68 << 10)
        self.assertTrue(self.io("read -P 66 68k 4k"))
        self.wait_metric("repaired_blocks_total", 1)
        self.wait_event("blocks rewritten: 1, the last on n1")
        for data in files:
            bad_sectors.spoil(data, 68 << 10)
        self.assertFalse(self.io("read 68k 4k"))
        self.wait_metric("unreadable_blocks", 1)
        self.assertIn("volume-unreadable", self.alerts())
        self.assertEqual({r["state"] for r in disks.volume(self.c, 1, "books")["replicas"]}, {"damaged"})
        self.assertEqual(self.verify("--primary-wins"), 1)
        self.assertEqual(self.verify("--accept-data-loss"), 0)
        self.wait_metric("unreadable_blocks", 0)
        self.assertNotIn("volume-unreadable", self.alerts())
        self.assertTrue(self.io("read -P 65 0 68k", "read -P 0 68k 4k", "read -P 65 72k 952k"))
        self.assertTrue(disks.same(files))

    def test_a_scrub_does_not_vouch_for_an_offline_replica(self):
        for i in (1, 2):
            bad_sectors.mount(self, self.c.node(i).dir)
        self.create()
        for i in (1, 2):
            bad_sectors.spoil(disks.data(self.c, i, "books"), 68 << 10)
        self.assertEqual(self.verify(), 1)
        self.wait_metric("unreadable_blocks", 1)
        self.c.kill_node(2)
        self.c.wait_for(lambda: "stale" in str(disks.volume(self.c, 1, "books")), 60, "the replica is out of sync")
        self.verify("--accept-data-loss")
        self.c.holds_for(lambda: "volume-unreadable" in self.alerts(), 2, "the alert stays")
        self.c.start(2)
        self.c.wait_for(lambda: self.verify() == 0 and "volume-unreadable" not in self.alerts(), 60, "it ends")


class Guest(unittest.TestCase):
    def test_it_keeps_running_after_reading_a_lost_block(self):
        c = self.enterContext(harness.Cluster(1, name="lost-block"))
        c.wait_for(c.has_room, 60, "the node has reported its disk")
        bad_sectors.mount(self, c.node(1).dir)
        c.apply(1, "kind: volume\nname: books\nsize: 8MiB\nreplicas: 1\n")
        c.wait_for(lambda: disks.volume(c, 1, "books")["led"], 30, "the replica is open")
        data = disks.data(c, 1, "books")
        c.command(1, "volume", "export", "books", "--node", "n1", "--wait")
        uri = "nbd+unix:///books?socket=%s/run/nbd.sock" % c.node(1).dir
        # The guest reads the first 4 MiB before it writes.
        subprocess.run(["qemu-io", "-f", "raw", "-c", "write -q -P 32 3M 4k", uri], check=True)
        c.command(1, "volume", "unexport", "books")
        c.wait_for(lambda: not disks.volume(c, 1, "books")["exported"], 30, "the export has ended")
        bad_sectors.spoil(data, 3 << 20)
        c.apply(1, c.vm_yaml("till", extra="disks: [{name: root, volume: books}]\n"))
        c.wait_for(lambda: disks.last_written(c, "till", 1) > 0, 120, "the guest writes")
        c.wait_for(lambda: disks.volume(c, 1, "books")["unreadable_blocks"] == 1, 30, "it has read the block")


if __name__ == "__main__":
    harness.main()
