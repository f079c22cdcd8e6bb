#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An unusual backup raises an alert and holds the earlier points."""
import random
import subprocess

import disks
import harness
import test_backups
from monitoring import exported
from test_backups import MIB


class Case(test_backups.Backups):
    """The stopped VM `files`, whose policy keeps one point."""
    size = "32MiB"
    disk_fields = ""

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(cls.nodes, name=cls.__name__)
        cls.add_target()

    def attach(self):
        text = ("kind: vm\nname: files\nmemory: 64MiB\nrun: false\n"
                f"disks: [{{name: root, size: {self.size}, replicas: {self.nodes}{self.disk_fields}}}]\n")
        self.c.wait_for(lambda: self.c.apply(None, text), 30, "the disk is attached")
        self.c.wait_for(lambda: disks.is_whole(self.c, None, "files.root"), 60, "it is in sync")

    def copy_in(self, path):
        self.run_kedge("vm", "set", "files", "disks=[]")
        self.run_kedge("volume", "export", "files.root", "--node", "n1", "--wait")
        subprocess.run(["nbdcopy", "--flush", "--connections=1", path,
                        f"nbd+unix:///files.root?socket={self.c.node(1).dir}/run/nbd.sock"], check=True)
        self.run_kedge("volume", "unexport", "files.root")
        self.attach()

    def write(self, content):
        with open(self.c.root + "/content", "wb") as f:
            f.write(content)
        self.copy_in(f.name)

    def back_up(self, target="nas"):
        """Returns whether the alert is active afterwards."""
        self.run_kedge("backup", "run", "files", "--target", target)
        return ("backup-unusual", "files") in test_backups.alerts(self.c, None)

    def set_policy(self, hold_unusual):
        self.c.apply(None, "kind: backup-policy\nname: daily\ntarget: nas\nvms: [files]\ninclude: [none]\n"
                           "interval: 24h\n"
                           "keep: {last: 1}\n" + ("" if hold_unusual else "hold-unusual: false\n"))

    def prune(self, *options):
        self.run_kedge("backup", "prune", "files", *options)
        return [point["id"] for point in self.points("files")]


class Default(Case):
    nodes = 1

    def test_a_policy_holds_backups_unless_it_says_otherwise(self):
        self.attach()
        self.set_policy(hold_unusual=True)
        self.c.apply(None, "{kind: backup-policy, name: local, target: builtin, vms: [files], interval: 24h}")
        self.assertFalse(self.back_up())
        self.run_kedge("snapshot", "create", "files", "before")
        self.write(random.randbytes(20 * MIB))
        self.run_kedge("snapshot", "create", "files", "after")
        self.assertNotIn("on hold", self.run_kedge("backup", "ls"), "snapshots are not checked")
        self.run_kedge("snapshot", "rm", "files", "before")
        self.assertTrue(self.back_up())
        before = {point["id"] for point in self.points("files")}
        self.run_kedge("backup", "prune", "files", "--target", "nas")
        self.assertLessEqual(before, {point["id"] for point in self.points("files")})
        self.run_kedge("backup-policy", "set", "local", "target=nas")
        self.assertIn("hold-unusual: true", self.run_kedge("get", "backup-policy", "local"))
        self.set_policy(hold_unusual=False)
        self.assertIn("hold-unusual: false", self.run_kedge("get", "backup-policy", "daily"))


class Hold(Case):
    slow = True
    nodes = 3

    def test_random_data_holds_the_earlier_points(self):
        c, photos = self.c, random.randbytes(20 * MIB)
        self.attach()
        self.assertFalse(self.back_up())
        self.set_policy(hold_unusual=False)
        self.write(photos)
        self.assertFalse(self.back_up(), "the check is off")
        (good,) = self.prune("--shorten")
        self.set_policy(hold_unusual=True)

        self.write(random.randbytes(20 * MIB))
        self.assertTrue(self.back_up(), "the first backup with the check is judged")
        self.assertRegex(self.run_kedge("backup", "ls"), "on hold: at .*, 100% of the data on disk 1")
        self.assertEqual(exported(c, c.leader())['kedge_backup_on_hold{vm="files",target="nas"}'], 1)
        self.assertIn("on hold", self.refused("snapshot", "rm", "files", good))
        self.assertIn("on hold", self.refused("backup", "rm", "files", "--yes"))
        self.assertIn("on hold", self.refused("backup", "prune", "files", "--shorten"))

        self.set_policy(hold_unusual=False)
        leader = c.leader()
        c.kill_node(leader)
        self.assertTrue(c.wait_for(self.back_up, 60, "the alert outlasts the setting, the leader and a normal backup"))
        self.assertEqual(self.prune()[:-1], [good])
        self.run_kedge("snapshot", "rollback", "files", good)
        self.assertEqual(self.run_kedge("backup", "release", "files"), "files: hold released\n")
        self.set_policy(hold_unusual=True)
        self.assertFalse(self.back_up(), "a rollback adds no new data")
        self.assertNotIn(good, self.prune())
        self.assertTrue(self.dump(self.points("files")[-1])["vda"].startswith(photos))

        c.start(leader)
        c.wait_formed()
        self.size = "64MiB"
        self.write(photos)
        self.assertFalse(self.back_up(), "the disk has only grown, and was read again")

        self.write(random.randbytes(20 * MIB))
        self.assertTrue(self.back_up())
        self.run_kedge("backup-policy", "rm", "daily")
        c.delete("files")
        c.apply(None, "kind: vm\nname: files\nmemory: 64MiB\nrun: false\n")
        self.assertIn("deleted vm files has an unusual backup", str(c.status()["alerts"]))
        self.assertIn("on hold", self.refused("backup-target", "rm", "nas", "--dry-run"))


if __name__ == "__main__":
    harness.main()
