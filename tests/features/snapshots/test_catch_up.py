#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""B25 on two nodes and a witness: a returning node receives what it lacks, and an interrupted transfer continues."""
import glob
import json
import os
import pathlib
import shutil
import subprocess
from unittest import mock

import disks
import encrypted
import harness
import previous_release
import reflinks
import test_previous_release
import test_reflinks
import witnessed
from test_reflinks import SECTOR, spoil
from test_snapshots import MIB, noise

SIZE = 48 * MIB
CHATTER = 2 * MIB  # the log, the listings and the reports of a minute
TANG = "10.77.0.253"
TWINS = [b"35254".ljust(SECTOR), b"90294".ljust(SECTOR)]  # two sectors with the same checksum


class Pair(witnessed.Witnessed):
    def __init__(self, name, kind):
        self.kind = kind
        super().__init__(name)

    def form(self):
        for i in 1, 2:
            self.own_disk(i, "2G", self.kind)
        super().form()


class Site(test_reflinks.Reflinks):
    kind = ""

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = Pair(cls.__name__, cls.kind)
        c.wait_for(lambda: c.has_room() and c.status(1)["level"] == previous_release.current_level(), 60, "the level")

    def take(self, vm, name):
        self.run_kedge("snapshot", "create", vm, name)
        self.assertEqual(self.snapshots(vm)[-1]["reflink"], self.kind != "ext4")

    def begin(self, vm, size=SIZE):
        """Returns the content of the snapshot `old`, which both nodes have."""
        content = TWINS[0] + noise(1, size - SECTOR)
        self.define(vm, content, (1, 2))
        self.take(vm, "old")
        self.addCleanup(self.run_kedge, "backup", "rm", vm, "--target", "builtin", "--yes")
        self.addCleanup(self.run_kedge, "vm", "erase", vm, "--after", "0", "--yes")
        return content

    def stop_n2(self):
        self.c.kill_node(2)
        self.until(lambda: ("node-down", "n2") in self.alerts(), "n2 is down")

    def received(self):
        shown = subprocess.check_output(["ip", "-n", self.c.hub, "-j", "-s", "link", "show", "p2"])
        return json.loads(shown)[0]["stats64"]["tx"]["bytes"]

    def read_by_n1(self):
        device = os.stat(self.c.node(1).dir + "/volumes").st_dev
        stat = pathlib.Path("/sys/dev/block/%d:%d/stat" % (os.major(device), os.minor(device))).read_text("ascii")
        return int(stat.split()[2]) * 512

    def heal(self, vm):
        """Starts n2, and returns the bytes that it receives until it has one copy, and its replica is in sync."""
        before, uuid = self.received(), self.uuid(vm)
        self.c.start(2)
        self.until(lambda: self.holders(vm) == {1: True, 2: True} and disks.is_whole(self.c, None, vm + ".root")
                   and len(self.copies(uuid, 2)) == 1, "n2 has caught up")
        return self.received() - before

    def assert_equal_copies(self, vm):
        def files(i):
            root = pathlib.Path(self.copies(self.uuid(vm), i)[0])
            return {path.relative_to(root): path.read_bytes() for name in ("data", "snapshots", "shadows")
                    for path in (root / name).rglob("*") if path.is_file()}

        self.assertTrue(files(1) == files(2), "the copies differ")
        self.check_copy(self.uuid(vm), 2)
        self.run_kedge("backup", "verify", vm, "--target", "builtin")

    def stored_files(self, vm, i):
        return self.shadows(vm, i) or [max(self.packs(self.uuid(vm), i), key=os.path.getsize)]


class Change(Site):
    kind = "ext4"

    def test_only_the_change_is_sent_and_read(self):
        content = self.begin("till")
        read = self.read_by_n1()
        self.stop_n2()
        self.write("till", content, {20 * MIB: noise(2, MIB)})
        self.take("till", "new")
        self.assertLess(self.heal("till"), 2 * 1.2 * MIB + CHATTER, "once for the replica, and once for the snapshot")
        self.assertLess(self.read_by_n1() - read, SIZE // 2)
        self.assert_equal_copies("till")

    def test_what_the_node_has_kept_is_repaired_before_it_counts(self):
        self.begin("kiosk", 8 * MIB)
        kept = self.stored_files("kiosk", 2)[0]
        name = os.path.relpath(kept, self.copies(self.uuid("kiosk"), 2)[0])
        intact = pathlib.Path(kept).read_bytes()
        self.stop_n2()
        self.take("kiosk", "new")
        spoil(kept, MIB)
        self.c.start(2)
        self.until(lambda: self.holders("kiosk") == {1: True, 2: True}, "n2 counts again")
        newest = max(self.copies(self.uuid("kiosk"), 2), key=lambda path: int(path.rsplit(".", 1)[1]))
        self.assertTrue(pathlib.Path(newest, name).read_bytes() == intact, "the copy that counts is damaged")
        self.until(lambda: len(self.copies(self.uuid("kiosk"), 2)) == 1 and disks.is_whole(self.c, None, "kiosk.root"),
                   "n2 has caught up")
        self.assert_equal_copies("kiosk")


class Chunks(Site):
    slow = True
    kind = "ext4"

    def test_the_common_snapshots_were_deleted(self):
        content = self.begin("shop")
        self.stop_n2()
        content = self.write("shop", content, {20 * MIB: noise(2, MIB), 0: TWINS[1]})
        self.take("shop", "new")
        self.run_kedge("snapshot", "rm", "shop", "old")
        self.assertLess(self.heal("shop"), 3 * 1.2 * MIB + CHATTER)
        self.assertEqual(self.names("shop"), ["new"])
        self.assert_equal_copies("shop")
        self.assertEqual(glob.glob(self.copies(self.uuid("shop"), 2)[0] + "/partial/*"), [])

    def test_an_interrupted_transfer_continues(self):
        c, size = self.c, 128 * MIB
        self.begin("db", size)
        limit = ["ip", "netns", "exec", c.hub, "tc", "qdisc"]
        subprocess.run([*limit, *"add dev p2 root tbf rate 80mbit burst 128k limit 256k".split()], check=True)
        c.kill_node(2)
        shutil.rmtree(self.copies(self.uuid("db"), 2)[0])
        before = self.received()
        c.start(2)
        self.until(lambda: self.received() - before > 84 * MIB, "most of the new copy has arrived")
        self.stop_n2()
        subprocess.run([*limit, *"del dev p2 root".split()], check=True)
        self.assertLess(self.heal("db"), 1.1 * 64 * MIB + CHATTER)
        self.assert_equal_copies("db")

    def test_the_former_copy_repairs_the_holder(self):
        content = self.begin("mail")
        self.stop_n2()
        spoil(self.stored_files("mail", 1)[0], MIB)
        self.take("mail", "new")
        self.heal("mail")
        self.until(lambda: self.run_kedge("backup", "verify", "mail", "--target", "builtin"), "the damage is repaired")
        self.assert_equal_copies("mail")
        self.run_kedge("vm", "clone", "mail@old", "mail-copy")
        self.assert_content("mail-copy", content)

    def test_the_former_copy_outlives_a_damaged_replacement(self):
        content = self.begin("web", 4 * MIB)
        old_files, former = self.packs(self.uuid("web"), 1), self.copies(self.uuid("web"), 2)[0]
        self.stop_n2()
        self.write("web", content, {0: noise(2)})
        self.take("web", "new")
        self.run_kedge("snapshot", "rm", "web", "old")
        self.assertNotIn(self.stored_files("web", 1)[0], old_files)
        spoil(self.stored_files("web", 1)[0], MIB)
        self.c.start(2)
        self.until(lambda: self.run_kedge("snapshot", "adopt", "web", "--accept-data-loss"), "the damage is known")
        self.assertIn(former, self.copies(self.uuid("web"), 2))
        self.run_kedge("vm", "clone", "web@old", "web-copy")
        self.assert_content("web-copy", content)


class Shadows(Chunks, Change):
    slow = True
    kind = "xfs"


class Btrfs(Site):
    slow = True
    kind = "btrfs"

    def assert_n2_alone_has(self, vm, snapshot, content):
        self.c.kill_node(1)
        self.addCleanup(self.c.wait_formed)
        self.addCleanup(self.c.start, 1)
        self.until(lambda: ("node-down", "n1") in self.alerts(), "n1 is down")
        self.run_kedge("snapshot", "rollback", vm, snapshot, "--accept-data-loss")
        with reflinks.root_disk(self.c, vm) as disk:
            self.assertTrue(b"".join(disk.pread(MIB, at) for at in range(0, len(content), MIB)) == content)

    def test_an_encrypted_disk_grows_and_a_policy_prunes(self):
        c = self.c
        port = "kt%d" % os.getpid()
        harness.ip("link", "add", port, "type", "veth", "peer", "name", "tang", "netns", c.hub)
        harness.ip("-n", c.hub, "link", "set", "tang", "master", "br0", "up")
        harness.ip("addr", "add", TANG + "/24", "dev", port)
        harness.ip("link", "set", port, "up")
        self.addClassCleanup(encrypted.enable(c, TANG).close)
        self.until(c.has_room, "the engines are connected")
        self.create("safe", more=", encrypted: true")
        self.take("safe", "old")
        self.stop_n2()
        self.run_kedge("vm", "set", "safe", "disks.root.size=80MiB")
        self.until(lambda: os.path.getsize(disks.data(c, 1, "safe.root")) == 80 * MIB, "the disk has grown")
        content = self.write("safe", noise(1, test_reflinks.DATA).ljust(80 * MIB, b"\0"),
                             {56 * MIB: noise(2, MIB), 70 * MIB: noise(3, MIB)})
        self.take("safe", "grown")
        self.write("safe", content, {0: noise(4, MIB)})
        c.apply(1, "{kind: backup-policy, name: often, target: builtin, vms: [safe], interval: 3s, keep: {last: 1}}")
        seen = set()

        def find_pruned():
            listed = {row["id"] for row in self.snapshots("safe")}
            seen.update(listed)
            return seen - listed

        pruned = self.until(find_pruned, "a snapshot is pruned")
        self.run_kedge("delete", "backup-policy", "often")
        self.assertLess(self.heal("safe"), 2 * 1.2 * 3 * MIB + CHATTER)
        self.assertLessEqual(pruned, find_pruned())
        self.assert_n2_alone_has("safe", "grown", content)


class Bases(Site):
    slow = True
    kind = "xfs"

    def test_a_deleted_snapshot_is_closer_than_the_common_one(self):
        content = self.write("shop", self.begin("shop", 16 * MIB), {0: noise(2, 12 * MIB)})
        self.take("shop", "hourly")
        reflinks.wait_idle(self.c, 1)
        self.stop_n2()
        self.write("shop", content, {MIB: noise(3, MIB)})
        self.take("shop", "new")
        self.run_kedge("snapshot", "rm", "shop", "hourly")
        self.assertLess(self.heal("shop"), 2 * 1.2 * MIB + CHATTER)
        self.assert_equal_copies("shop")

    def test_a_full_node_frees_its_deleted_snapshots(self):
        size = 64 * MIB
        content = self.write("full", self.begin("full", size), {at: noise(at + 2) for at in range(0, size, 4 * MIB)})
        self.stop_n2()
        self.take("full", "new")
        self.run_kedge("snapshot", "rm", "full", "old")
        margin = shutil.disk_usage(self.c.node(2).dir + "/volumes").total // 16
        self.fill(2, margin + 64 * MIB + size // 2)  # the headroom, and half of the new snapshot
        self.heal("full")
        self.assert_equal_copies("full")
        self.assertTrue(pathlib.Path(self.shadows("full", 2)[0]).read_bytes().startswith(content))


class PreviousRelease(Site):
    slow = True
    kind = "xfs"
    step_needs = (previous_release.STEP,)
    install = test_previous_release.Upgrade.install

    @classmethod
    def setUpClass(cls):
        class Old(Pair):
            def form(self):
                for node in self.nodes:
                    node.bin = "%s/bin-%s" % (self.root, node.name)
                    os.mkdir(node.bin)
                    previous_release.install(node, programs)
                with mock.patch.object(harness, "BUILD", programs):
                    super().form()

        programs = previous_release.folder()
        cls.cluster = c = Old(cls.__name__, cls.kind)
        c.wait_for(c.has_room, 60, "the cluster is ready")

    def test_a_node_returns_before_and_after_its_upgrade(self):
        size = 16 * MIB
        content = self.begin("till", size)
        self.take("till", "second")
        self.install(1, harness.BUILD)
        self.stop_n2()
        self.take("till", "third")
        self.assertLess(self.heal("till"), 1.2 * size + CHATTER, "the three snapshots share their blocks")
        self.assert_equal_copies("till")

        self.stop_n2()
        self.write("till", content, {0: noise(2, MIB)})
        self.take("till", "fourth")
        previous_release.install(self.c.node(2), harness.BUILD)
        self.assertLess(self.heal("till"), 2 * 1.2 * MIB + CHATTER)
        self.assert_equal_copies("till")


if __name__ == "__main__":
    harness.main()
