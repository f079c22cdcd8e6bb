#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One of two nodes is away: what needs replicas or copies begins on the other, and no old copy goes too early."""
import json
import os

import disks
import harness
import witnessed
from test_snapshots import MIB, Snapshots, noise


class Pair(Snapshots):
    @classmethod
    def setUpClass(cls):
        cls.cluster = witnessed.Witnessed(cls.__name__)

    def stop(self, i):
        self.c.kill_node(i)
        self.until(lambda: ("node-down", "n%d" % i) in self.alerts(), "n%d is down" % i)

    def warnings(self, *args):
        return self.c.command(None, *args, timeout=300).stderr

    def replicas(self, name):
        return {r["node"]: r["state"] for r in disks.volume(self.c, None, name)["replicas"]}

    def wait_healed(self, name):
        self.until(lambda: self.replicas(name) == {"n1": "in-sync", "n2": "in-sync"}, name + " has both replicas")


class Provisioning(Pair):
    def test_volumes_begin_on_one_node_and_heal(self):
        c = self.c
        self.until(lambda: self.run_kedge("volume", "create", "old", "size=4MiB"), "the volume is created")
        self.wait_healed("old")
        files = "%s/volumes/%s" % (c.node(2).dir, disks.volume(c, 1, "old")["id"])
        self.stop(2)
        c.kill(1)  # the next leader knows nothing of n2
        c.start(1)
        self.until(lambda: c.kedge(1, "volume", "show", "old")["volume"]["primary"] == "n1", "n1 is back")

        path = c.root + "/web.yaml"
        with open(path, "w", encoding="utf-8") as f:
            f.write("{kind: vm, name: web, memory: 64MiB, run: false, firmware: uefi,\n"
                    " disks: [{name: root, size: 4MiB}]}")
        plan = self.until(lambda: json.loads(self.run_kedge("apply", "-f", path, "--dry-run", "--json")), "a plan")
        self.assertEqual({e["name"] for e in plan["effects"] if e["effect"] == "warning"}, {"web.root", "web.firmware"})
        self.assertIn("begins with 1 of 2 replicas, because n2 is unavailable", self.warnings("apply", "-f", path))
        self.assertIn("begins with 1 of 2", self.warnings("vm", "disk", "add", "web", "data", "--size", "4MiB"))
        self.assertIn("on n2 is erased when that node returns", self.warnings("volume", "rm", "old", "--wait"))
        self.assertIn("begins with 1 of 2", self.warnings("volume", "create", "old", "size=8MiB"))
        volume = "{kind: volume, name: pinned, size: 4MiB, replicas: %d, nodes: [%s]}"
        self.assertIn("3 replicas of 4 MiB requested", c.apply(1, volume % (3, ""), check=False).stderr)
        self.assertIn("n2 is unavailable; name another node", c.apply(1, volume % (1, "n2"), check=False).stderr)
        c.apply(1, volume % (2, "n2, n1"))
        c.apply(1, "{kind: vm-set, name: pool, count: 1, template: {memory: 64MiB, disks: [{name: root, size: 4MiB}]}}")
        member = self.until(lambda: [v["name"] for v in c.kedge(1, "volume", "ls")["volumes"]
                                     if v["name"].startswith("pool")], "the set has a member")[0]
        with open(c.root + "/image", "wb") as f:
            f.write(noise(1, MIB))
        self.assertIn("not yet copied", self.run_kedge("image", "add", "base", f.name))
        self.assertEqual(set(self.replicas("pinned")), {"n1"})
        self.until(lambda: ("volume-degraded", "web.root") in self.alerts(), "the alert")

        self.assertIn("n2", self.run_kedge("volume", "show", "old.deleted-" + os.path.basename(files)[:8]))
        self.assertTrue(os.path.exists(files))
        self.assertEqual([name for _, name in self.alerts() if ".deleted-" in name], [])
        c.start(2)
        for name in "web.root", "web.firmware", "web.data", "old", "pinned", member:
            self.wait_healed(name)
        self.until(lambda: not os.path.exists(files), "n2 has erased the deleted volume")
        self.assertEqual(disks.volume(c, 1, "old")["size"], 8 * MIB)


class Copies(Pair):
    slow = True

    def snapshot_without_n2(self, vm):
        self.define(vm, noise(1), (1, 2))
        self.run_kedge("snapshot", "create", vm, "one")
        self.define(vm, noise(2), (1, 2))
        self.stop(2)
        self.assertIn("1 of 2 copies, because n2 is unavailable", self.warnings("snapshot", "create", vm, "two"))
        self.assertEqual(self.holders(vm), {1: True})
        return self.uuid(vm)

    def test_snapshots_and_their_schedule_continue_and_heal(self):
        c = self.c
        uuid = self.snapshot_without_n2("web")
        c.apply(1, "{kind: backup-policy, name: often, target: builtin, vms: [web], interval: 5s}")
        self.until(lambda: None in self.names("web"), "a scheduled snapshot is taken")
        self.run_kedge("delete", "backup-policy", "often")
        self.assertNotIn("job-failed", [code for code, _ in self.alerts()])
        old = self.copies(uuid, 2)
        c.start(2)
        self.until(lambda: self.holders("web") == {1: True, 2: True}, "n2 has a new copy")
        self.check_copy(uuid, 2)
        self.assertNotEqual(self.copies(uuid, 2), old)

    def test_a_restore_keeps_its_pins_to_the_absent_node(self):
        c = self.c
        os.mkdir(c.root + "/nas")
        os.chmod(c.root + "/nas", 0o777)
        c.apply(1, "{kind: backup-target, name: nas, type: directory, path: %s/nas}" % c.root)
        self.define("office", noise(1), (1, 2))
        self.run_kedge("vm", "set", "office", "placement.nodes=[n2, n1]")
        self.run_kedge("backup", "run", "office", "--target", "nas")
        self.stop(2)
        self.run_kedge("vm", "erase", "office", "--after", "0", "--yes")
        self.until(lambda: self.run_kedge("restore", "office", "--target", "nas"), "the VM is restored")
        self.assertIn("[n2, n1]", self.run_kedge("get", "vm", "office"))
        c.start(2)
        self.wait_healed("office.root")

    def test_a_damaged_copy_does_not_replace_the_older_one(self):
        c = self.c
        uuid = self.snapshot_without_n2("shop")
        for pack in self.packs(uuid, 1):
            os.truncate(pack, 100)
        old = self.copies(uuid, 2)
        c.start(2)
        self.until(lambda: c.command(None, "snapshot", "adopt", "shop", "--accept-data-loss"), "the damage is known")
        self.assertEqual(self.names("shop"), ["one"])
        self.until(lambda: self.holders("shop") == {1: True, 2: True}, "n1 has a new copy")
        self.check_copy(uuid, 1)
        self.assertEqual(self.copies(uuid, 2), old)

    def test_the_older_copy_can_be_adopted(self):
        c = self.c
        uuid = self.snapshot_without_n2("db")
        self.assertIn("no node that is up has an older copy", self.refused("snapshot", "adopt", "db"))
        c.kill_node(1)
        c.start(2)
        self.until(lambda: any("kedge snapshot adopt db" in (alert["remedy"] or "") for alert in c.status(2)["alerts"]),
                   "an alert names the command")
        self.assertIn("n2 has an older copy", self.refused("snapshot", "ls", "db"))
        self.assertIn("n2 has an older copy",
                      self.refused("backup", "prune", "db", "--target", "builtin", "--accept-data-loss"))
        self.assertIn("if n1 is lost for good", self.refused("snapshot", "adopt", "db"))
        self.run_kedge("snapshot", "adopt", "db", "--accept-data-loss")
        self.assertEqual(self.names("db"), ["one"])
        self.assertIn("1 of 2 replicas", self.warnings("vm", "clone", "db@one", "twin"))
        self.assert_content("twin", noise(1))

        c.start(1)
        self.until(lambda: self.holders("db") == {1: True, 2: True}, "n1 has a new copy")
        self.check_copy(uuid, 1)
        self.assertEqual(self.names("db"), ["one"])


if __name__ == "__main__":
    harness.main()
