#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""R11: an instant rollback gives a VM new disks, and keeps the former ones."""
import contextlib
import os
import random
import threading
import unittest
from typing import Any

import disks
import encrypted
import harness
import stand_ins
import test_instant
import witnessed
from replicated import run
from test_instant import MIB, PATIENCE_S, Guest

ROLL_BACK = ("snapshot", "rollback", "till", "latest", "--target", "nas", "--instant")


class Case(test_instant.Case):
    def setUp(self) -> None:
        super().setUp()
        self.point = self.c.kedge(None, "backup", "ls", "till")["points"][0]["id"]
        self.command = ("snapshot", "rollback", "till", self.point, "--target", "bucket", "--instant")
        self.guest.volume = "till.root"
        self.former = Guest(self.c, "till.root", self.guest.expected)
        self.addCleanup(self.former.disconnect)
        for offset in 0, 27 * MIB:  # over data and over zeroes
            self.former.expected[offset:offset + MIB] = data = self.rng.randbytes(MIB)
            self.former.call("write", offset, data)
        self.former.call("flush")
        self.former.disconnect()

    def volumes(self) -> dict[str, Any]:
        return {v["name"]: v for v in self.c.kedge(None, "volume", "ls")["volumes"]}

    def roll_back(self) -> None:
        self.withhold()
        self.job = self.c.kedge(None, *self.command, "--detach")["id"]
        self.c.wait_for(lambda: self.c.vm(None, "till")["state"] == "running", PATIENCE_S, "it runs")

    def check_former(self, name: str) -> None:
        run(self.c, "volume", "export", name, "--node", self.volumes()[name]["primary"])
        self.former.volume = name
        self.former.check_all()
        self.former.disconnect()
        run(self.c, "volume", "unexport", name)


class Replace(Case):
    slow = True
    nodes = 3

    def test_identity_stays_and_so_do_the_former_disks(self) -> None:
        c = self.c
        run(c, "backup", "run", "till")  # the next one must not take this for its base
        self.assertIn("must be stopped", self.refused(*self.command))
        run(c, "vm", "kill", "till", "--wait")
        self.assertIn("excludes", self.refused(*self.command, "--accept-data-loss"))
        definition, uuid, before = run(c, "get", "vm", "till"), c.vm(None, "till")["uuid"], self.volumes()
        self.assertIn("stays as till.root-before-", run(c, *self.command, "--dry-run"))
        self.roll_back()
        self.guest.work(self.rng, 10)
        self.await_alert("restore-unfinished")
        self.assertIn("in use", self.refused("job", "cancel", self.job))
        primary = int(c.wait_for(lambda: all(disks.is_whole(c, None, name) for name in before) and
                                 disks.volume(c, None, "till.root"), PATIENCE_S, "it is in sync")["primary"][1:])
        c.power_cut(primary)
        self.guest.work(self.rng, 10)
        c.start(primary)
        self.finish()
        former_ids = {v["id"] for v in before.values()}
        self.assertEqual({name: (v["vm"], v["id"] in former_ids) for name, v in self.volumes().items()},
                         {**{name: ("till", False) for name in before},
                          **{f"{name}-before-{self.job}": (None, True) for name in before}})
        self.assertEqual(c.vm(None, "till")["uuid"], uuid)
        run(c, "backup", "run", "till")
        self.guest.disconnect()
        run(c, "vm", "kill", "till", "--wait")
        self.assertEqual(run(c, "get", "vm", "till"), definition)
        run(c, "restore", "till", "--as", "copy", "--instant")
        self.guest.volume = "copy.root"
        self.guest.check_all()
        run(c, "vm", "erase", "till", "--after", "0", "--yes")
        self.check_former("till.root-before-" + self.job)


class Circumstances(Case):
    slow = True

    def test_a_failure_before_the_start_changes_nothing(self) -> None:
        c, may_continue = self.c, threading.Event()
        self.addCleanup(may_continue.set)
        run(c, "vm", "kill", "till", "--wait")
        run(c, "vm", "set", "till", "protect=true")  # which the new volumes inherit
        before = {name: v["id"] for name, v in self.volumes().items()}
        for interruption, state in ("job cancel {}", "cancelled"), ("vm start till --wait", "failed"):
            may_continue.clear()
            self.store.hook = lambda method, name: name.endswith("/config") and \
                len(self.volumes()) > len(before) and may_continue.wait()
            self.job = c.kedge(None, *self.command, "--detach")["id"]
            c.wait_for(lambda: len(self.volumes()) > len(before), PATIENCE_S, "the new volumes exist")
            run(c, *interruption.format(self.job).split())
            may_continue.set()
            c.wait_for(lambda state=state: self.state() == state, PATIENCE_S, "the job ends")
            c.wait_for(lambda: {name: v["id"] for name, v in self.volumes().items()} == before, PATIENCE_S,
                       "the new volumes are gone")
        self.assertIn("the disks are unchanged", str(c.kedge(None, "job", "show", self.job)))
        self.former.check_all()

    def test_an_isolated_vm_with_a_disk_that_backups_leave_out(self) -> None:
        c = self.c
        run(c, "vm", "set", "till", "disks.data.backup=false")
        run(c, "vm", "kill", "till", "--wait")
        self.addCleanup(encrypted.enable(c).close)
        run(c, "vm", "encrypt", "till")
        run(c, "backup", "run", "till")
        self.command = ("snapshot", "rollback", "till", "latest", "--target", "bucket", "--instant")
        run(c, "vm", "isolate", "till", "--yes")
        before = self.volumes()
        self.guest.expected = self.former.expected
        self.roll_back()
        self.finish()
        after, former = self.volumes(), "till.root-before-" + self.job
        self.assertEqual(after["till.data"]["id"], before["till.data"]["id"])
        self.assertEqual(set(after) - set(before), {former})
        self.assertTrue(after["till.root"]["encrypted"])
        self.assertIn("protected", self.refused("volume", "rm", former, "--yes"))
        self.assertIn("isolated", self.refused("vm", "rm", "till", "--yes"))

    def test_the_former_disk_can_be_put_back(self) -> None:
        """As the reference says, for a target that is lost for good."""
        c = self.c
        run(c, "vm", "kill", "till", "--wait")
        self.roll_back()
        run(c, "vm", "kill", "till", "--wait")
        run(c, "vm", "set", "till", *(f"disks.{d}.volume=till.{d}-before-{self.job}" for d in ("root", "data")))
        run(c, "volume", "rm", "till.root", "till.data", "--yes")
        run(c, "vm", "start", "till", "--wait")
        self.former.volume = "till.root-before-" + self.job
        self.former.check_all()
        c.wait_for(lambda: self.state() not in ("pending", "running"), PATIENCE_S, "the job ends")

    def test_an_earlier_snapshot_of_encrypted_disks_still_fits(self) -> None:
        c = self.c
        run(c, "vm", "kill", "till", "--wait")
        self.addCleanup(encrypted.enable(c).close)
        run(c, "vm", "encrypt", "till")
        run(c, "snapshot", "create", "till", "earlier")
        self.roll_back()
        self.finish()
        self.guest.disconnect()
        run(c, "vm", "kill", "till", "--wait")
        run(c, "snapshot", "rollback", "till", "earlier")
        run(c, "vm", "start", "till", "--wait")
        self.former.check_all()


class Site(Case):
    """After ransomware, all VMs are rolled back at once."""
    slow = True

    def test_the_urgent_vm_is_completed_first_and_former_disks_are_not_uploaded_at_once(self) -> None:
        c = self.c
        run(c, "vm", "set", "till", "ha.priority=500")
        c.apply(None, stand_ins.text_of(stand_ins.vm("minor")), True, "--wait")
        minor = Guest(c, "minor.root", b"minor".ljust(4096))
        self.addCleanup(minor.disconnect)
        minor.call("write", 0, bytes(minor.expected))
        minor.disconnect()
        run(c, "backup", "run", "minor")
        c.apply(None, "{kind: backup-policy, name: all, target: bucket, interval: 24h, include: [volumes]}")
        run(c, "vm", "kill", "till", "minor", "--wait", "--yes")
        self.roll_back()
        job = c.kedge(None, "snapshot", "rollback", "minor", "latest", "--target", "bucket", "--instant",
                      "--detach")["id"]
        c.wait_for(lambda: c.vm(None, "minor")["state"] == "running", PATIENCE_S, "it runs")
        for offset in range(0, 40 * MIB, 2 * MIB):  # takes longer than the other VM's copy would
            self.guest.check(offset, 4096)
        self.assertEqual(c.kedge(None, "job", "show", job)["job"]["state"], "running")
        self.finish()
        c.wait_for(lambda: c.kedge(None, "job", "show", job)["job"]["state"] == "succeeded", PATIENCE_S, "it follows")
        minor.check_all()
        self.assertEqual({row["vm"] for row in c.kedge(None, "backup", "ls")["backups"] if row["points"]},
                         {"till", "minor"})


class Witnessed(witnessed.Witnessed, stand_ins.Cluster):
    """Its guests are stand-ins."""


class NodeAway(unittest.TestCase):
    slow = True

    def setUp(self) -> None:
        c = self.c = self.enterContext(contextlib.closing(Witnessed("NodeAway", guests=True)))
        c.wait_for(c.has_room, PATIENCE_S, "it is ready")
        os.mkdir(c.root + "/nas")
        c.apply(1, stand_ins.text_of({"kind": "backup-target", "name": "nas", "type": "directory",
                                      "path": c.root + "/nas"}, stand_ins.vm("till")), True, "--wait")
        guest = self.guest = Guest(c, "till.root", random.Random(1).randbytes(MIB))
        self.addCleanup(guest.disconnect)
        guest.call("write", 0, bytes(guest.expected))
        run(c, "backup", "run", "till")
        guest.call("write", 0, b"ransom" * 2048)
        guest.disconnect()
        run(c, "vm", "kill", "till", "--wait")
        disks.whole_data(c, "till.root")

    def test_a_power_cut_before_the_new_volumes_exist(self) -> None:
        c = self.c
        job = c.kedge(1, *ROLL_BACK, "--detach")["id"]
        for act in c.kill_node, c.start:
            for i in 1, 2:
                act(i)
        c.wait_formed()
        c.wait_for(lambda: c.kedge(1, "job", "show", job)["job"]["state"] not in ("pending", "running"), PATIENCE_S,
                   "the job ends")
        shown = c.kedge(1, "job", "show", job)["job"]
        self.assertEqual(shown["state"], "succeeded", shown)
        self.guest.check_all()

    def test_two_nodes_and_a_witness_without_the_primary(self) -> None:
        c = self.c
        away = int(disks.volume(c, 1, "till.root")["primary"][1:])
        c.kill_node(away)
        c.wait_for(lambda: c.row(3 - away, away)["state"] == "down", PATIENCE_S, "it is down")
        c.command(3 - away, *ROLL_BACK, timeout=PATIENCE_S)
        self.guest.check_all()
        c.start(away)
        self.assertEqual(len(disks.whole_data(c, "till.root")), 2)
        self.assertTrue(disks.same(disks.whole_data(c, "till.root").values()))


if __name__ == "__main__":
    harness.main()
