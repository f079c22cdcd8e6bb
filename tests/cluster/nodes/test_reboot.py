#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Rolling reboots: one node at a time, only while all replicas are in sync, and not past a problem."""
import fcntl
import glob

import disks
import harness
import hosts
from monitoring import exported

ALL = (1, 2, 3)


class Reboot(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = c = hosts.HostsWithoutGuests(3, name=cls.__name__)
        c.wait_for(c.has_room, 60, "the nodes can take disks")
        c.apply(1, "kind: volume\nname: data\nsize: 16MiB\nreplicas: 3\n")

    def setUp(self):
        super().setUp()
        c = self.c
        c.stays_off.clear()
        c.before = lambda *_: None
        c.power_on(*sorted(c.off))
        c.wait_formed()
        c.wait_for(lambda: disks.is_whole(c, None, "data"), 60, "the volume is in sync")
        c.requests.clear()

    def reboot(self, i, *args):
        """The leader refuses it until every node has reported since the last election or restart."""
        self.c.wait_for(lambda: self.c.command(i, "node", "reboot", *args, "--yes", "--no-wait"), 60, "it starts")

    def refusal(self, *args):
        done = self.c.command(1, "node", "reboot", *args, "--yes", "--no-wait", check=False)
        self.assertEqual(done.returncode, 5, done.stderr)
        return done.stderr

    def test_all_nodes_in_turn(self):
        c, others_off = self.c, []
        c.before = lambda *_: others_off.extend(c.off)
        c.stays_off.update(ALL)
        self.reboot(1, "--all")
        first = c.wait_for(lambda: min(c.off), 60, "a node goes down")
        c.stays_off.clear()
        again = c.command(first % 3 + 1, "node", "reboot", "n1", "--yes", check=False)
        self.assertIn("a reboot is in progress", again.stderr)

        with open(glob.glob(c.node(first).dir + "/volumes/*/data")[0], "rb") as replica:
            fcntl.flock(replica, fcntl.LOCK_EX)  # the engine cannot open it
            c.power_on(first)
            c.wait_for(lambda: "volume data is not in sync on n%d" % first in c.power()["text"], 60, "it waits")
            c.wait_for(lambda: exported(c, first)["kedge_rolling_reboot"] == 1, 30, "the metrics show it")
            c.wait_for(lambda: c.command(first, "site", "power-status", "--wait", "--timeout", "2s", check=False)
                       .stderr.startswith("rebooting n%d: " % first), 30, "the command shows the progress")
            self.assertEqual(c.requests, [(first, "reboot")])
        done = c.wait_for(lambda: c.command(1, "site", "power-status", "--wait", timeout=900), 60, "it ends")
        self.assertIn("reboot complete", done.stdout)
        self.assertEqual((sorted(c.requests), others_off), ([(i, "reboot") for i in ALL], []))
        c.wait_formed()  # no node is left drained

    def test_a_node_that_stays_off_stops_it(self):
        c = self.c
        c.stays_off.update(ALL)
        self.reboot(1, "--all", "--deadline", "20s")
        c.wait_for(lambda: c.power()["state"] == "failed", 60, "the reboot stops")
        power = c.power()
        self.assertEqual((len(power["pending"]), power["active"]), (2, False))
        self.assertIn("timed out at %s: it is not back; to wait longer, raise --deadline" % power["node"],
                      power["text"])
        self.assertEqual(c.requests, [(c.node(power["node"]).number, "reboot")])
        alive = c.node(power["pending"][0])
        self.assertEqual(c.command(alive.number, "site", "power-status", "--wait", check=False).returncode, 1)
        self.assertIn("reboot-failed", c.alerts())

        def refusal():
            return c.command(alive.number, "node", "reboot", alive.name, "--yes", check=False).stderr

        c.wait_for(lambda: "no quorum while %s reboots" % alive.name in refusal(), 30, "the next one is refused")
        c.command(alive.number, "node", "reboot", "--cancel")
        self.assertNotIn("reboot-failed", c.alerts())

    def test_an_interruption_is_named_and_needs_force(self):
        c = self.c
        c.command(1, "volume", "export", "data", "--node", "n2", "--wait")
        self.addCleanup(c.wait_for, lambda: not disks.volume(c, None, "data")["exported"], 30, "the export is gone")
        self.addCleanup(c.command, 1, "volume", "unexport", "data")
        named = "the export of volume data would be down while n2 reboots"
        c.wait_for(lambda: named in self.refusal("--all"), 30, "the export is named")
        self.assertEqual(c.command(1, "node", "reboot", "n9", "--yes", check=False).returncode, 3)
        for args in (["n2"], ["--yes"], ["n2", "--all", "--yes"], ["n2", "--yes", "--deadline", "soon"]):
            self.assertEqual(c.command(1, "node", "reboot", *args, check=False).returncode, 2, args)
        self.assertEqual(c.requests, [])
        done = c.wait_for(lambda: c.command(1, "node", "reboot", "n2", "--yes", "--force", timeout=300), 30, "it works")
        self.assertIn("warning: " + named, done.stderr)
        self.assertEqual(c.requests, [(2, "reboot")])

    def test_a_restart_of_kedged_is_no_reboot(self):
        c = self.c
        c.ignores.add(2)
        self.addCleanup(c.ignores.clear)
        self.reboot(1, "n2")
        c.wait_for(lambda: c.requests, 60, "n2 asks its host")
        c.kill(2)
        c.start(2)
        c.wait_for(lambda: len(c.requests) == 2, 60, "it asks again")
        c.wait_for(lambda: "it has not gone down" in c.power()["text"], 30, "the leader still waits")
        self.assertIn("reboot cancelled", c.command(3, "node", "reboot", "--cancel").stdout)
        c.kill(2)
        c.start(2)
        c.wait_formed()
        self.assertEqual(c.requests, [(2, "reboot")] * 2)


if __name__ == "__main__":
    harness.main()
