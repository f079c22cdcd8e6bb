#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Targets that fill up, keep deleted files, or are shared with strangers."""
import json
import os
import pathlib
import shutil
import subprocess
import unittest
import uuid

import harness
import history_files
import stand_ins
import test_rebuild
from test_backups import MIB, target_yaml
import nas_servers  # test_backups has added its directory

KEY = "a-key-for-this-test-only-0123456789"


def leave(directory, free_bytes):
    """Fills its file system."""
    space = os.statvfs(directory)
    with open(directory + "/filler", "ab") as f:
        os.posix_fallocate(f.fileno(), f.tell(), space.f_bavail * space.f_frsize - free_bytes)


class Site(unittest.TestCase):
    def cluster(self, nodes=1, name=""):
        c = self.enterContext(harness.NoGuests(nodes, name=type(self).__name__ + name))
        test_rebuild.wait_ready(c)
        return c

    def back_up(self, c):
        c.apply(1, stand_ins.text_of(stand_ins.vm("till", run=False, disks=[stand_ins.disk("root", replicas=1)])))
        c.command(1, "backup", "run", "till", "--target", "nas", timeout=300)

    def await_alerts(self, c, *wanted):
        c.wait_for(lambda: {code for code, name in c.alert_pairs(1) if name == "nas"} ==
                   {"backup-target-" + code for code in wanted}, 90, f"the alerts are {wanted}")


class Directory(Site):
    slow = True

    def define(self, c):
        path = c.root + "/nas"
        subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "-o", "size=400M", "none", path], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", path], check=True)
        c.apply(1, target_yaml("nas", path, f"key: {KEY}\n"))
        return path

    def test_the_forecast(self):
        c = self.cluster()
        history_files.write_hours(c.node(1), 500, lambda h: {
            history_files.key_of("cluster/"): (1, 4, 1, 2, 0.1, 0.9),
            history_files.key_of(f"backup-target/{c.root}/nas"): (0.8 + h / 1000,)})
        self.define(c)
        self.await_alerts(c, "filling")
        self.assertIn("expected to be 90% full", c.alerts_with("backup-target-filling")[0]["text"])
        self.assertAlmostEqual(c.kedge(1, "backup-target", "show", "nas")["status"]["limit_in_hours"], 100, delta=10)
        self.assertRegex(c.kedge(1, "capacity", "--forecast", json=False), r"target nas .* in 4\.\d days")

    def test_every_node_measures(self):
        c = self.cluster(3)
        path, follower = self.define(c), c.leader() % 3 + 1
        self.assertEqual(c.command(follower, "backup-target", "test", "nas").stdout,
                         "node n1: ok\nnode n2: ok\nnode n3: ok\n")
        for node in 1, 2, 3:
            self.assertRegex(c.command(node, "metrics").stdout, r'kedge_backup_target_bytes{.*"nas".*} 419430400')
        leave(path, 30 * MIB)
        c.command(follower, "backup-target", "test", "nas")
        self.await_alerts(c, "filling")
        os.unlink(path + "/filler")
        c.command(follower, "backup-target", "test", "nas")
        self.await_alerts(c)

    def test_storage_that_has_lost_the_backups(self):
        c = self.cluster()
        path = self.define(c)
        self.back_up(c)
        shutil.rmtree(f"{path}/{c.status(1)['id']}")
        done = c.command(1, "backup-target", "test", "nas", check=False)
        self.assertIn("a rebuild would find no backups", done.stderr)


class Nfs(Site):
    slow = True
    make_nas = staticmethod(nas_servers.Ganesha)

    def define(self, c, folder=""):
        spec = {"kind": "backup-target", "name": "nas", "type": self.nas.url[:3], "url": self.nas.url + folder,
                "key": KEY}
        if spec["type"] == "smb":
            c.apply(1, json.dumps({"kind": "secret", "name": "login", "value": self.nas.PASSWORD}))
            spec.update(account=self.nas.USER, secret="login")
        c.apply(1, json.dumps(spec))

    def setUp(self):
        self.nas = self.make_nas(size="400M")
        self.addCleanup(self.nas.close)
        self.c = self.cluster()
        self.define(self.c)

    def run_test(self):
        return self.c.command(1, "backup-target", "test", "nas", check=False, timeout=300)

    def private(self, name, mode=0o700):
        path = pathlib.Path(self.nas.directory, name)
        (path / "inside").mkdir(parents=True)
        (path / "inside/file").touch()
        path.chmod(mode)

    def test_the_space(self):
        c, result = self.c, self.c.kedge(1, "backup-target", "test", "nas")
        space = os.statvfs(self.nas.directory)
        self.assertAlmostEqual(result["total_bytes"], space.f_blocks * space.f_frsize, delta=MIB)
        self.assertAlmostEqual(result["free_bytes"], space.f_bavail * space.f_frsize, delta=MIB)
        self.assertEqual((result["warnings"], result["recycle_bin"]), ([], None))
        leave(self.nas.directory, 25 * MIB)
        self.assertEqual(self.run_test().returncode, 0)
        self.await_alerts(c, "filling")
        leave(self.nas.directory, 2 * MIB)
        self.assertIn("too full for backups", self.run_test().stderr)
        self.await_alerts(c, "filling", "failing")
        target = c.kedge(1, "backup-target", "show", "nas")
        self.assertEqual(target["health"]["state"], "failed")
        self.assertLess(target["status"]["free_bytes"], 3 * MIB)
        with self.assertRaises(harness.KedgeError) as refusal:
            self.back_up(c)
        self.assertIn("No space left", str(refusal.exception))
        self.assertNotIn("retention", str(refusal.exception))
        os.unlink(self.nas.directory + "/filler")
        self.assertEqual(self.run_test().returncode, 0)
        self.await_alerts(c)

    def test_strangers_block_nothing(self):
        self.back_up(self.c)
        self.private("accounting")
        self.private("scans", 0o744)
        self.assertEqual(self.run_test().stderr, "")
        new = self.cluster(name="New")
        self.define(new)
        new.command(1, "restore", "till", timeout=300)

        other, own = str(uuid.uuid4()), self.c.status(1)["id"]
        self.private(other)
        self.assertRegex((done := self.run_test()).stderr, f"warning: .*--cluster {own[:8]}.*{other}")
        self.assertEqual(done.returncode, 0)
        new.command(1, "restore", "till", "--as", "copy", "--cluster", own[:8], timeout=300)
        os.chmod(f"{self.nas.directory}/{own}", 0o300)
        self.nas.restart()
        self.assertIn("a rebuild would find no backups", self.run_test().stderr)


class Smb(Nfs):
    slow = True
    make_nas = staticmethod(nas_servers.Samba)

    def test_recycle_bins(self):
        os.mkdir(self.nas.directory + "/shop")
        os.chmod(self.nas.directory + "/shop", 0o777)
        for folder, name, below, tree in (("", "#recycle", "", "yes"), ("", "@Recycle", "", "no"),
                                          ("/shop", ".recycle", "/%U", "yes")):
            self.nas.restart(f"vfs objects = recycle\nrecycle:repository = {name}{below}\nrecycle:keeptree = {tree}")
            self.define(self.c, folder)
            done = self.run_test()
            self.assertEqual((done.returncode, done.stdout), (0, "node n1: ok\n"))
            self.assertIn(f"recycle bin '{name}' keeps deleted files", done.stderr)
        self.await_alerts(self.c, "recycling")
        leave(self.nas.directory, 2 * MIB)
        self.assertIn("empty its recycle bin '.recycle'", self.run_test().stderr)
        os.unlink(self.nas.directory + "/filler")

        self.nas.restart()
        self.assertEqual(self.run_test().stderr, "", "the directories outlast the setting")
        self.await_alerts(self.c)
        self.private("trashbox")
        self.assertIn("'trashbox' cannot be checked", self.run_test().stderr)

    def test_a_quota_below_the_free_space_of_the_volume(self):
        script = pathlib.Path(self.nas.path, "dfree")
        script.write_text("#!/bin/sh\necho 102400 900000000 1024\n", "ascii")
        script.chmod(0o755)
        self.nas.restart(f"dfree command = {script}")
        self.back_up(self.c)
        result = self.c.kedge(1, "backup-target", "test", "nas")
        self.assertEqual((result["total_bytes"], result["free_bytes"]), (100 * MIB, 100 * MIB))


class WithoutQuorum(Site):
    slow = True

    def test_a_node_that_has_missed_a_snapshot(self):
        c = self.cluster(3)
        for name in "seen", "missed":
            disks = [stand_ins.disk("root", nodes=["n1", "n2"])]
            c.apply(1, stand_ins.text_of(stand_ins.vm(name, run=False, disks=disks)))
        os.mkdir(c.root + "/nas")
        c.apply(1, target_yaml("nas", c.root + "/nas"))
        c.command(1, "snapshot", "create", "seen", "first", "--target", "nas", timeout=300)
        c.command(3, "snapshot", "ls", "seen")
        c.kill_node(3)
        c.command(1, "snapshot", "create", "missed", "first", timeout=300)
        c.kill_node(1)
        c.kill_node(2)
        c.start(3)
        self.assertIs(c.wait_for(lambda: c.kedge(3, "snapshot", "ls", "seen"), 60, "it responds")["outdated"], True)
        for noun in "snapshot", "backup":
            done = c.command(3, noun, "ls", "missed", check=False)
            self.assertEqual((done.returncode, done.stdout), (7, ""))
            self.assertIn("may have missed some", done.stderr)
        done = c.command(3, "volume", "verify", "seen.root", "--timeout", "1s", check=False)
        self.assertEqual((done.returncode != 0, done.stdout), (True, ""))


if __name__ == "__main__":
    harness.main()
