#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Rehearsals with real QEMUs on three nodes. test_promises.py has the table of faults."""
import glob
import json
import os
import unittest
from unittest import mock

import disks
import harness
import latent_faults
import processes
import stand_ins
from latent_faults import wait_claim
from promise_faults import replaced

BIOS = "/usr/share/seabios/bios-256k.bin"


class Site(harness.Cluster):
    def configure(self, i):
        super().configure(i)
        latent_faults.own_mounts(self.node(i))


class Standbys(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Site(3, name=cls.__name__)
        cls.cluster.wait_for(cls.cluster.has_room, 60, "the nodes have reported their disks")
        cls.cluster.create("till", extra="networks: []\ndisks: [{name: root, size: 4MiB, replicas: 3}]\n")

    def setUp(self):
        super().setUp()
        self.owner = self.until(lambda: self.c.runs_on("till"), "it runs")
        self.standbys = [i for i in (1, 2, 3) if i != self.owner]
        self.until(lambda: disks.is_whole(self.c, None, "till.root"), "its replicas are in sync")
        # One verified standby makes the claim true. A trial in progress on the other would meet a fault halfway.
        self.until(lambda: self.rehearse() == (0, []), "both standbys have ended their trials")
        wait_claim(self.c, "yes")

    def rehearse(self):
        done = self.c.command(None, "rehearsal", "run", "--json", check=False)
        rows = json.loads(done.stdout)["rehearsals"]
        return done.returncode, [self.c.node(row["node"]).number for row in rows if row["result"] == "failed"]

    def test_a_rehearsal_leaves_the_guest_alone_and_nothing_behind(self):
        c = self.c
        before, _ = c.snapshot("till", self.owner)
        self.assertEqual(self.rehearse(), (0, []))
        self.assertEqual([row["node"] for row in c.kedge(None, "rehearsal", "ls")["rehearsals"] if row["kind"] == "vm"],
                         [f"n{i}" for i in self.standbys])
        self.assertEqual(c.snapshot("till", self.owner)[0], before)
        for i in self.standbys:
            self.assertEqual([p for p in processes.below(c.node(i).dir) if p.program.startswith("qemu")], [])
            self.assertEqual(glob.glob(c.node(i).dir + "/**/*_rehearsal*", recursive=True), [])

    def test_a_broken_standby_is_named_and_avoided(self):
        c, (broken, sound) = self.c, self.standbys
        with replaced(c, broken, BIOS):
            with replaced(c, sound, BIOS):
                self.assertEqual(self.rehearse(), (5, self.standbys))
                wait_claim(c, "no", f"node n{self.owner} fails", "vm till stops", "reinstall the package seabios")
                stand_ins.call(c.node(c.leader()), "rehearsal.start")
                c.holds_for(lambda: latent_faults.claim(c)[0] == "no", 1.5, "a new round forgets no failure")
                self.assertIn("is not tolerated", c.command(None, "simulate", "fail", f"n{self.owner}").stdout)
                self.assertIn("cannot start it", c.refusal(self.owner, "node", "drain").stderr)
            wait_claim(c, "yes")
            self.assertEqual([a["object"] for a in c.alerts_with("rehearsal-failed", c.leader())], [f"n{broken}"])
            c.kill_node(self.owner)
            self.addCleanup(c.start, self.owner)
            self.until(lambda: c.runs_on("till") == sound, "it runs on the verified node")
            self.assertEqual(c.vm(sound, "till")["fails"], 0)
        self.assertEqual(self.rehearse(), (5, []))  # a node is down

    def test_a_vm_that_is_too_large_has_one_alert_and_can_be_corrected(self):
        c = self.c
        c.apply(None, stand_ins.text_of(stand_ins.vm("giant", memory="4TiB", run=False)))
        c.command(None, "vm", "start", "giant")
        self.addCleanup(c.command, None, "vm", "rm", "giant", "--yes")
        self.addCleanup(c.command, None, "vm", "kill", "giant", "--yes")
        self.rehearse()  # QEMU cannot reserve that much memory
        self.until(lambda: c.alerts_with("vm-not-running", c.leader()), "the VM has its alert")
        self.assertEqual(c.alerts_with("rehearsal-failed", c.leader()), [])
        plan = c.kedge(None, "vm", "set", "giant", "memory=64MiB", "--dry-run")
        self.assertEqual(stand_ins.changed_fields(plan), {("vm", "giant", "memory")})
        self.assertNotIn("no-failover", dict(stand_ins.effects(plan)))

    def test_a_node_that_dies_in_a_rehearsal_cleans_up(self):
        c, standby = self.c, self.c.node(self.standbys[0])

        def scratch():
            return [p.pid for p in processes.below(standby.dir) if "guest=_rehearsal-" in " ".join(p.argv)]

        os.mkfifo(c.root + "/hanging")
        self.addCleanup(os.unlink, c.root + "/hanging")
        with replaced(c, standby.number, BIOS, c.root + "/hanging"):
            c.command(None, "vm", "set", "till", "description=changed")
            (pid,) = self.until(scratch, "its QEMU waits for the BIOS")
            status = c.status(c.leader())
            self.assertEqual((status["survives_node_failure"], status["alerts"]), (True, []))
            c.kill(standby.number)
        c.start(standby.number)
        self.until(lambda: processes.has_ended(pid), "the next kedged kills it")
        self.until(lambda: self.rehearse() == (0, []), "it rehearses again")
        self.until(lambda: not glob.glob(standby.dir + "/**/*_rehearsal*", recursive=True), "no file is left")

    def test_a_hanging_rehearsal_does_not_delay_a_failover(self):
        c = self.c
        os.mkfifo(c.root + "/hanging")
        self.addCleanup(os.unlink, c.root + "/hanging")
        with replaced(c, self.standbys[0], BIOS, c.root + "/hanging"), \
                replaced(c, self.standbys[1], BIOS, c.root + "/hanging"):
            c.command(None, "vm", "set", "till", "description=again")
            self.until(lambda: sum("guest=_rehearsal-" in " ".join(p.argv) for p in processes.below(c.root)) == 2,
                       "both standbys hang")
            wait_claim(c, "unverified", "has not rehearsed vm till yet")
            self.assertEqual(c.command(None, "status", "--check", check=False).returncode, 0)
            self.assertTrue(c.kedge(None, "simulate", "fail", f"n{self.owner}")["tolerated"])
        c.kill_node(self.owner)
        self.addCleanup(c.start, self.owner)
        c.wait_started("till", harness.FAILOVER_S, but=[self.owner])
        self.until(lambda: c.runs_on("till", but=[self.owner]), "it runs")


class LongWait(unittest.TestCase):
    slow = True

    def test_a_rehearsal_that_stays_pending_raises_the_alert(self):
        self.enterContext(mock.patch.dict(os.environ, KEDGE_LASTING_SEC="3"))
        c = self.enterContext(Site(2, name="long-wait"))
        os.mkfifo(c.root + "/hanging")
        with replaced(c, 2, BIOS, c.root + "/hanging"):
            c.create("till", extra="networks: []\n")
            (alert,) = c.wait_for(lambda: c.alerts_with("rehearsal-failed", c.leader()), 40, "the alert is raised")
            self.assertEqual(alert["text"], "node n2 has not managed to rehearse vm till")
        c.command(1, "vm", "kill", "till", "--yes")
        c.wait_for(lambda: not c.alerts_with("rehearsal-failed", c.leader()), 20, "the alert ends")


if __name__ == "__main__":
    harness.main()
