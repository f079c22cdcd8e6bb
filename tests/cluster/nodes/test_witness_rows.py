#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A pair works alike whichever row of the node table its witness has, and after all its members were replaced."""
import json
import os
import pathlib

import disks
import harness
import hosts
import test_witness
from witnessed import AS_IN_THE_GUIDE, WITNESS, History, Witnessed

NODES = ["n1", "n2"]
# With the node table that each leads to.
HISTORIES = {"First": (History(replaced=(1, 2)), ["n3", "n1", "n2"]),
             "Second": (History(joined=(WITNESS, 2)), ["n1", "n3", "n2"]),
             "AllReplaced": (History(replaced=(2, WITNESS, 1)), ["n2", "n3", "n1"])}


class WitnessedHosts(hosts.Hosts, Witnessed):
    pass


class Routine(harness.ClusterCase):
    """Whatever counts the nodes, or chooses among them."""

    slow = True
    history, table = AS_IN_THE_GUIDE, ["n1", "n2", "n3"]

    @classmethod
    def setUpClass(cls):
        cls.cluster = WitnessedHosts(cls.__name__, guests=True, history=cls.history)

    def setUp(self):
        super().setUp()
        self.wait_well()

    def wait_well(self):
        def is_well():
            status = self.c.status(1)
            return (disks.Degraded(status["alerts"]) if status["alerts"]
                    else self.c.has_room() and status["may_fail"] == "Any one node may fail.")

        self.c.wait_formed()
        self.c.wait_for(is_well, 90, "all is well", poll=0.2)

    def create(self, vm):
        """Returns the number of its node."""
        self.addCleanup(self.erase, vm)
        owner = self.c.create(vm, memory="32MiB", extra="disks: [{name: root, size: 4MiB}]\n")
        self.wait_replicated(vm)
        self.wait_well()
        return owner

    def erase(self, vm):
        self.c.command(1, "vm", "erase", vm, "--after", "0", "--snapshots", "--yes")
        self.c.wait_for(lambda: not self.c.qemus(vm) and not disks.volume(self.c, 1, vm + ".root"), 60, "it is erased")

    def wait_replicated(self, vm):
        self.c.wait_for(lambda: sorted(disks.in_sync(self.c, 1, vm + ".root")) == NODES, 60, vm + " is on both nodes")

    def boots(self, vm):
        return {line.boot for i in (1, 2) for line in self.c.console(vm, i)}

    def test_the_table_has_the_intended_order(self):
        self.assertEqual([row["name"] for row in self.c.kedge(1, "node", "ls")["nodes"]], self.table)

    def test_drains_migrate_live(self):
        c, owner = self.c, self.create("drained")
        for i in owner, 3 - owner:
            planned = c.kedge(i, "node", "drain", "--dry-run")["effects"]
            self.assertNotIn("restart", [effect["effect"] for effect in planned])
            self.assertIn("vm drained: migrated live", c.command(i, "node", "drain", timeout=120).stdout)
            c.wait_for(lambda i=i: c.runs_on("drained") == 3 - i, 30, "it runs on the other node")
            c.command(i, "node", "undrain")
            self.wait_well()
        c.command(1, "vm", "move", "drained", timeout=120)
        self.assertEqual(len(self.boots("drained")), 1)

    def test_reboots_keep_the_guest_running(self):
        c = self.c
        self.create("rebooted")
        self.assertIn("n3 is a witness", c.command(1, "node", "reboot", "n3", "--yes", check=False).stderr)
        c.wait_for(lambda: c.command(1, "node", "reboot", "--all", "--yes", "--no-wait"), 60, "the reboot begins")
        c.wait_for(lambda: c.power()["state"] in ("done", "failed"), 240, "it ends", poll=0.3)
        self.assertEqual((c.power()["state"], sorted(c.requests)), ("done", [(1, "reboot"), (2, "reboot")]), c.power())
        c.wait_for(lambda: c.runs_on("rebooted"), 30, "the guest runs")
        self.assertEqual(len(self.boots("rebooted")), 1)

    def test_selftest_tries_both_nodes(self):
        checks = json.loads(self.c.command(1, "selftest", "--json", check=False, timeout=900).stdout)["checks"]
        results = {(check["node"], check["check"]): check["result"] for check in checks}
        for node in NODES:
            for step in "mtu", "boot", "write", "snapshot", "migrate":
                self.assertEqual(results.get((node, step)), "ok", (node, step, checks))
        self.assertNotIn(("n3", "boot"), results)

    def test_capacity_counts_both_nodes(self):
        c, owner = self.c, self.create("counted")
        capacity = c.kedge(1, "capacity")
        self.assertEqual(sorted(row["name"] for row in capacity["nodes"] if row["available"]), NODES)
        self.assertTrue(capacity["n_plus_1"], capacity)
        moved = c.kedge(1, "simulate", "fail", f"n{owner}")["vms"]
        self.assertEqual([(vm["name"], vm["to"]) for vm in moved], [("counted", f"n{3 - owner}")])
        self.assertLessEqual(set(NODES), {row["name"] for row in c.kedge(1, "node", "versions")["nodes"]})

    def test_images_are_on_both_nodes(self):
        c, path = self.c, pathlib.Path(self.c.root, "base.raw")
        path.write_bytes(os.urandom(1 << 20))
        c.command(2, "image", "add", "base", str(path))
        c.wait_for(lambda: sorted(c.kedge(1, "image", "ls")["images"][0]["nodes"]) == NODES, 60, "both nodes have it")
        self.addCleanup(self.erase, "filled")
        c.apply(1, c.vm_yaml("filled", run=False, extra="disks: [{name: root, size: 1MiB, image: base}]\n"))
        for data in disks.whole_data(c, "filled.root").values():
            self.assertTrue(disks.same([path, data]), data)

    def test_snapshots_and_backups(self):
        c = self.c
        self.create("saved")
        c.command(2, "snapshot", "create", "saved", "one", timeout=120)
        self.assertRegex(c.command(1, "snapshot", "ls", "saved").stdout, r"one .*(n1, n2|n2, n1)")
        os.mkdir(c.root + "/nas")
        c.apply(1, "{kind: backup-target, name: nas, type: directory, path: %s/nas}" % c.root)
        c.command(1, "backup", "key", "export", "nas")
        c.command(1, "backup", "run", "saved", "--target", "nas", timeout=120)
        for copy, command in (("cloned", ["vm", "clone", "saved@one"]),
                              ("restored", ["restore", "saved", "--target", "nas", "--as"])):
            c.command(2, *command, copy, timeout=120)
            self.addCleanup(self.erase, copy)
            self.wait_replicated(copy)
        c.command(1, "vm", "stop", "saved", "--wait")
        c.command(1, "snapshot", "rollback", "saved", "one", "--yes", timeout=120)
        self.wait_replicated("saved")
        self.assertTrue(disks.same([disks.data(c, i, vm + ".root") for i in (1, 2) for vm in ("saved", "cloned")]))


REPEATED = test_witness.Losses, test_witness.Quiet, test_witness.Restores, test_witness.Secrecy, test_witness.Failover
for suffix, (history, table) in HISTORIES.items():
    for base in (Routine, *REPEATED * (suffix != "Second")):  # AllReplaced has the witness in the second row too
        title = base.__name__ + suffix
        globals()[title] = type(title, (base,), {"slow": True, "history": history, "table": table})
del base  # or it would be loaded as a class of this file

if __name__ == "__main__":
    harness.main()
