#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Snapshots, rollbacks, clones and images by reflinks (B18, B19, V50 to V54), and what happens without them."""
import glob
import hashlib
import os
import pathlib
import subprocess
from collections.abc import Sequence
from typing import Any

import disks
import encrypted
import harness
import membership
import previous_release
import reflinks
import test_previous_release
import test_snapshots
from test_snapshots import MIB, noise

SECTOR = 4096
SIZE = 56 * MIB + SECTOR  # the last extent and the last block are short
DATA = 24 * MIB
LITTLE = 6 * MIB  # of space, for metadata


class Reflinks(test_snapshots.Snapshots):
    kinds: Sequence[str] = ()
    hosts: Sequence[int] = ()
    c: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = reflinks.cluster(cls.__name__, cls.kinds, hosts=cls.hosts)

    def create(self, vm: str, nodes: str = "n1, n2", more: str = "") -> bytes:
        text = ("kind: vm\nname: %s\nmemory: 64MiB\nrun: false\n"
                "disks: [{name: root, size: %dKiB, replicas: %d, nodes: [%s]%s}]\n"
                % (vm, SIZE >> 10, nodes.count("n"), nodes, more))
        self.until(lambda: self.c.apply(None, text), "the VM is defined")
        self.until(lambda: disks.is_whole(self.c, None, vm + ".root"), "its replicas are in sync")
        return self.write(vm, bytes(SIZE), {0: noise(1, DATA), SIZE - SECTOR: noise(2, SECTOR)})

    def write(self, vm: str, before: bytes, changes: dict[int, bytes]) -> bytes:
        after = bytearray(before)
        with reflinks.root_disk(self.c, vm) as disk:
            for offset, data in changes.items():
                disk.pwrite(data, offset)
                after[offset:offset + len(data)] = data
        return bytes(after)

    def snapshot(self, vm: str, name: str, is_reflink: bool = True) -> None:
        if is_reflink:  # a stall may have removed a replica
            wanted = min(disks.volume(self.c, None, vm + ".root")["replicas_wanted"], len(self.c.nodes))
            self.until(lambda: len(disks.in_sync(self.c, None, vm + ".root")) >= wanted, "the replicas are in sync")
        self.run_kedge("snapshot", "create", vm, name)
        self.assertEqual({row["snapshot"]: row["reflink"] for row in self.snapshots(vm)}[name], is_reflink)

    def shadows(self, vm: str, i: int) -> list[str]:
        return sorted(path for copy in self.copies(self.uuid(vm), i) for path in glob.glob(copy + "/shadows/*"))

    def assert_replicas(self, volume: str, expected: bytes) -> None:
        """The scrub shows that the checksums came with the data."""
        row = disks.volume(self.c, None, volume)
        for node in disks.in_sync(self.c, None, volume):
            data = pathlib.Path(self.c.node(node).dir, "volumes", row["id"], "data").read_bytes()
            self.assertTrue(data == expected, "%s has other content on %s" % (volume, node))
        self.assertEqual(self.scrub(volume), (0, 0))

    def scrub(self, volume: str) -> tuple[int, int]:
        found = disks.verify(self.c, None, volume)
        return found["bad_blocks"], found["unrepaired_blocks"]

    def add_image(self, name: str, content: bytes) -> None:
        pathlib.Path(self.c.root, name).write_bytes(content)
        self.run_kedge("image", "add", name, self.c.root + "/" + name)

    def from_image(self, volume: str, image: str, mib: int, nodes: str) -> None:
        self.c.apply(None, "kind: volume\nname: %s\nsize: %dMiB\nimage: %s\nnodes: [%s]\n"
                     % (volume, mib, image, nodes), True, "--wait")

    def image_shadows(self, i: int) -> list[str]:
        return glob.glob(self.c.node(i).dir + "/volumes/images/*")

    def exported(self, point: str, i: int = 1, *options: str) -> bytes | None:
        export = self.c.kedge(None, "backup", "export", point, "--node", "n%d" % i, *options, timeout=300)
        uri = "nbd+unix:///vda?socket=%s/%s" % (self.c.node(i).dir, export["socket"])
        done = subprocess.run(["nbdcopy", uri, "-"], capture_output=True, check=False)
        self.run_kedge("job", "cancel", export["id"])
        return None if done.returncode else done.stdout

    def used(self, *nodes: int) -> int:
        return sum(reflinks.used(self.c, i) for i in nodes)


def is_shared(path: str) -> bool:
    return b"shared" in subprocess.check_output(["filefrag", "-v", path])


def spoil(path: str, offset: int) -> None:
    with open(path, "r+b") as f:
        f.seek(offset)
        f.write(b"damage")


class Mixed(Reflinks):
    slow = True
    kinds = ("xfs", "btrfs", "ext4")
    hosts = (1,)

    def test_a_snapshot_a_rollback_and_a_clone_share_blocks(self) -> None:
        first = self.create("web")
        before = self.used(1, 2)
        self.snapshot("web", "first")
        self.run_kedge("vm", "clone", "web@first", "old")
        self.run_kedge("vm", "clone", "web", "twin")
        self.assertLess(self.used(1, 2) - before, LITTLE)
        self.assertEqual(sorted(disks.in_sync(self.c, None, "old.root")), ["n1", "n2"])

        os.mkdir(self.c.root + "/nas")
        self.c.apply(None, "kind: backup-target\nname: nas\ntype: directory\npath: %s/nas\n" % self.c.root)
        self.run_kedge("vm", "set", "web", "disks=[{name: root, size: 80MiB}]")
        self.until(lambda: os.path.getsize(disks.data(self.c, 2, "web.root")) == 80 * MIB, "the disk has grown")
        grown = first.ljust(80 * MIB, b"\0")
        second = self.write("web", grown, {at * MIB: noise(at, SECTOR) for at in (1, 40, 60, 70)})
        self.run_kedge("backup", "run", "web")
        self.run_kedge("snapshot", "rollback", "web", "first")
        self.assert_replicas("web.root", grown)
        self.run_kedge("backup", "run", "web")
        self.assertTrue(self.exported("web", 1, "--target", "nas") == grown,
                        "the incremental backup missed the rollback")
        self.assertTrue(self.exported("web@first", 3) == first)
        self.run_kedge("snapshot", "rollback", "web", self.names("web")[1], "--accept-data-loss")
        self.assert_replicas("web.root", second)
        self.assertNotIn("without reflinks", pathlib.Path(self.c.node(1).log).read_text("utf-8"))

        self.until(lambda: self.run_kedge("snapshot", "rm", "web", "first"), "the export has ended")
        self.until(lambda: [len(self.shadows("web", i)) for i in (1, 2)] == [1, 1], "only one snapshot has files")
        for vm in ("old", "twin"):
            self.assert_replicas(vm + ".root", first)

    def test_a_running_guest(self) -> None:
        c = self.c
        c.create("till", extra="networks: []\ndisks: [{name: root, size: 8MiB, nodes: [n1, n2]}]\n")
        self.until(lambda: disks.is_whole(c, None, "till.root") and disks.last_written(c, "till", 1),
                   "the guest writes")
        told = disks.told(c, "till", 1)
        self.snapshot("till", "live")
        last = disks.last_written(c, "till", 1)
        self.until(lambda: disks.last_written(c, "till", 1) > last, "the guest continues")
        c.delete("till")
        self.run_kedge("restore", "till@live", "--as", "copy")
        copies = disks.whole_data(c, "copy.root")
        for node in ("n1", "n2"):
            disks.guest_log.check(disks.guest_log.log_on(copies[node]), told)

    def test_damage_is_never_returned(self) -> None:
        content = self.create("db")
        self.snapshot("db", "one")
        files = [self.shadows("db", i)[0] for i in (1, 2)]
        spoil(files[0], 0)
        spoil(files[1], SECTOR)
        spoil(files[1], 64 * MIB + 400)  # checksums
        self.assertTrue(self.exported("db@one") == content)
        self.assertIn("cannot be restored: 0", self.refused("backup", "verify", "db", "--target", "builtin"))
        self.run_kedge("vm", "clone", "db@one", "healed")
        with reflinks.root_disk(self.c, "healed") as disk:
            self.assertTrue(disk.pread(MIB, 0) == content[:MIB])
        self.until(lambda: disks.same(files), "both copies are repaired")
        self.run_kedge("backup", "verify", "db", "--target", "builtin")

        self.snapshot("db", "two")
        later = [self.shadows("db", i)[1] for i in (1, 2)]
        spoil(files[1], MIB)  # the base of the transfer
        os.remove(later[1])
        self.run_kedge("backup", "prune", "db", "--target", "builtin")
        self.assertTrue(disks.same(later))
        for i in (1, 2):
            spoil(disks.data(self.c, i, "db.root"), MIB)
        self.run_kedge("snapshot", "rollback", "db", "one", "--accept-data-loss")  # by copying, from the intact copy
        self.assert_replicas("db.root", content)
        self.until(lambda: disks.same(files), "what the rollback has found is repaired")

        for path in files:
            spoil(path, MIB)
        content = self.write("db", content, {MIB: noise(5, SECTOR)})
        self.assertIn("disks are unchanged", self.refused("snapshot", "rollback", "db", "one", "--accept-data-loss"))
        self.assertIn("may not be restorable", self.c.command(None, "snapshot", "ls", "db").stderr)
        self.assertIn("disks are unchanged", self.refused("snapshot", "rollback", "db", "one"))
        self.assert_content("db", content)
        self.assertIsNone(self.exported("db@one"))
        self.assertIn("cannot be restored: 1", self.refused("backup", "verify", "db", "--target", "builtin"))

    def test_images(self) -> None:
        content = noise(3, DATA)
        self.add_image("base", content)
        for name, size, nodes in (("a", 40, "n1, n2"), ("b", 28, "n2, n1"), ("c", 24, "n1, n3")):
            self.from_image(name, "base", size, nodes)
            self.assert_replicas(name, content.ljust(size * MIB, b"\0"))
        self.assertEqual([is_shared(disks.data(self.c, i, name)) for i in (1, 2) for name in "ab"], [True] * 4)

        spoil(self.image_shadows(2)[0], MIB)
        self.from_image("d", "base", 24, "n1, n2")
        self.assertEqual(self.scrub("d"), (1, 0))
        self.until(lambda: not self.image_shadows(2), "the damaged shadow is deleted")

    def test_btrfs_overwrites_in_place_on_request(self) -> None:
        volumes = self.c.node(2).dir + "/volumes"
        subprocess.run(["chattr", "+C", volumes], check=True)
        self.addCleanup(subprocess.run, ["chattr", "-C", volumes], check=True)
        content = self.create("flat")
        before = self.used(2)
        self.write("flat", content, {at + SECTOR: noise(at, MIB - SECTOR) for at in range(0, DATA, MIB)})
        self.assertLess(self.used(2) - before, LITTLE)
        self.snapshot("flat", "first")

    def test_without_reflinks_a_rollback_reads_only_changes(self) -> None:
        first = self.create("plain", "n1, n3")
        self.c.apply(None, "kind: backup-policy\nname: slow\ntarget: builtin\nvms: [plain]\nbandwidth: 12MiB\n")
        self.until(lambda: self.snapshots("plain"), "the policy takes a snapshot")
        first = self.write("plain", first, {0: noise(5, DATA)})
        reflinks.wait_idle(self.c, 1)
        self.assertIn("content is fixed", self.run_kedge("snapshot", "create", "plain", "first"))
        self.assertEqual([row["reflink"] for row in self.snapshots("plain")], [False, False])
        self.write("plain", first, {MIB: noise(4, SECTOR), 40 * MIB: noise(4, SECTOR)})
        files = [disks.data(self.c, i, "plain.root") for i in (1, 3)]
        spoil(files[0], 20 * MIB)
        self.run_kedge("snapshot", "rollback", "plain", "first")
        self.assertEqual(self.scrub("plain.root"), (1, 0), "the rollback has read, and so repaired, an unchanged block")
        self.assert_content("plain", first)

        for path in files:
            spoil(path, 20 * MIB)
        self.assertEqual(self.scrub("plain.root")[1], 1)
        self.run_kedge("snapshot", "rollback", "plain", "first")
        self.assert_replicas("plain.root", first)


class OneNode(Reflinks):
    slow = True
    kinds = ("xfs",)

    def room(self) -> int:
        return int(self.c.status(1)["nodes"][0]["disk_room_bytes"])

    def test_a_guest_keeps_its_space(self) -> None:
        content = self.write("web", self.create("web", "n1"), {0: b"x" * DATA, DATA: b"y" * DATA})
        room = self.room()
        self.snapshot("web", "shared")
        self.until(lambda: self.room() < room - DATA, "new volumes cannot take the space for overwriting")
        self.write("web", content, {0: b"a" * DATA, DATA: b"b" * DATA})
        filler = self.fill(1, (60 + 64 + 40) * MIB)  # the margin, the headroom, and less than the disk
        self.until(lambda: (64 + 40 + 40) * MIB < self.room() < 200 * MIB, "nothing is shared any more")
        # Until its next scan, the engine may count overwritten blocks as shared (V54).
        self.c.wait_for(lambda: self.run_kedge("snapshot", "create", "web", "compressed"), 120, "it fits", poll=2)
        self.assertEqual(sorted(row["reflink"] for row in self.snapshots("web")), [False, True])
        self.assertEqual(len(self.shadows("web", 1)), 1)
        self.run_kedge("snapshot", "rollback", "web", "shared")
        self.assert_replicas("web.root", content)
        self.write("web", content, {0: noise(1, DATA), DATA: noise(2, DATA)})
        os.remove(filler)

        self.c.power_cut(1)
        self.c.start(1)
        self.until(self.c.has_room, "the node is back")
        self.run_kedge("snapshot", "rollback", "web", "shared")
        self.assert_replicas("web.root", content)
        self.run_kedge("snapshot", "rollback", "web", "compressed")
        self.assert_content("web", b"a" * DATA + b"b" * DATA + content[2 * DATA:])

    def test_a_policy_takes_and_prunes_snapshots(self) -> None:
        self.c.apply(1, "kind: vm\nname: till\nmemory: 64MiB\nrun: false\nfirmware: uefi\n"
                     "disks: [{name: root, size: 4MiB}]\n")
        policy = "kind: backup-policy\nname: local\ntarget: builtin\nvms: [till]\ninterval: 1s\nkeep: {last: 2}\n"
        self.assertIn("only VMs", self.c.apply(1, policy + "include: [images]\n", check=False).stderr)
        self.snapshot("till", "named")
        filler = self.fill(1, 100 * MIB)
        self.c.apply(1, policy)
        self.until(lambda: "not enough space" in self.run_kedge("backup", "ls"), "the failure is shown")
        os.remove(filler)
        seen: set[str] = set()

        def has_pruned() -> bool:
            rows = self.snapshots("till")
            seen.update(row["id"] for row in rows)
            return len(seen) > 3 and [row["snapshot"] for row in rows] == ["named", None, None]

        self.until(has_pruned, "old snapshots are deleted")
        self.until(lambda: not any(code.startswith(("backup", "snapshots")) for code, _ in self.alerts()),
                   "no alert is left")
        self.assertIn("no backup target", self.refused("backup", "run", "till"))
        self.run_kedge("backup-policy", "rm", "local")
        self.until(lambda: len(self.shadows("till", 1)) == 2 * len(self.snapshots("till")),
                   "each has its disk and firmware")
        self.run_kedge("snapshot", "rollback", "till",
                       self.run_kedge("snapshot", "ls", "till").splitlines()[-1].split()[0])

    def test_damage_in_the_only_replica(self) -> None:
        content = self.create("db", "n1")
        reflinks.wait_idle(self.c, 1)
        self.snapshot("db", "good")
        spoil(disks.data(self.c, 1, "db.root"), MIB)
        self.run_kedge("snapshot", "rollback", "db", "good")
        self.assert_replicas("db.root", content)

        spoil(disks.data(self.c, 1, "db.root"), MIB)
        self.assertEqual(self.scrub("db.root")[1], 1)
        self.assertIn("kedge volume verify", self.refused("snapshot", "create", "db", "bad"))
        self.run_kedge("snapshot", "rollback", "db", "good")
        self.assert_replicas("db.root", content)

    def test_a_shadow_of_an_image_is_verified_and_deleted(self) -> None:
        content = noise(3, 2 * MIB)
        self.add_image("base", content)
        self.from_image("a", "base", 2, "n1")
        spoil(self.image_shadows(1)[0], MIB)
        self.from_image("b", "base", 2, "n1")
        self.assert_replicas("b", content)
        self.assertTrue(pathlib.Path(self.image_shadows(1)[0]).read_bytes().startswith(content))

        self.add_image("lost", b"x" * SECTOR)
        os.remove(glob.glob("%s/*/%s*" % (self.c.node(1).dir, hashlib.sha256(b"x" * SECTOR).hexdigest()))[0])
        self.c.apply(1, "kind: volume\nname: stuck\nsize: 2MiB\nimage: lost\n")
        self.run_kedge("image", "rm", "base")
        self.until(lambda: not self.image_shadows(1), "the shadow goes with its image")
        self.run_kedge("volume", "rm", "stuck")

    def test_encryption(self) -> None:
        self.addClassCleanup(encrypted.enable(self.c).close)
        self.until(self.c.has_room, "the engine is connected")
        content = self.create("safe", "n1", ", encrypted: true")
        self.snapshot("safe", "one")
        self.assertNotIn(content[:64], pathlib.Path(self.shadows("safe", 1)[0]).read_bytes())
        self.write("safe", content, {0: noise(9)})
        self.run_kedge("snapshot", "rollback", "safe", "one")
        self.run_kedge("vm", "clone", "safe@one", "rekeyed")
        for vm in ("safe", "rekeyed"):
            with reflinks.root_disk(self.c, vm) as disk:
                self.assertTrue(disk.pread(DATA, 0) == content[:DATA], vm)
        self.run_kedge("vm", "clone", "safe@one", "open", "--decrypt")
        self.assert_content("open", content)
        self.snapshot("open", "protected", is_reflink=False)


class LostSectors(Reflinks):
    """B20"""

    slow = True
    kinds = ("ext4", "ext4", "ext4")

    def test_a_rollback_saves_all_that_is_readable(self) -> None:
        good = self.create("db")
        self.snapshot("db", "good", False)
        newer = bytearray(self.write("db", good, {MIB: noise(3, MIB), 40 * MIB: noise(4, SECTOR),
                                                  SIZE - SECTOR: noise(5, SECTOR)}))
        reflinks.wait_idle(self.c, 1)
        reflinks.wait_idle(self.c, 2)
        for offset in (MIB + 3 * SECTOR, 40 * MIB, SIZE - SECTOR):  # no read has found these yet
            newer[offset:offset + SECTOR] = bytes(SECTOR)
            for i in (1, 2):
                spoil(disks.data(self.c, i, "db.root"), offset)
        done = self.c.command(None, "snapshot", "rollback", "db", "good")
        self.assertIn("lacks 12 KiB", done.stdout + done.stderr)
        self.assert_replicas("db.root", good)

        (saved,) = [row["snapshot"] for row in self.snapshots("db") if row["lost_bytes"]]
        self.assertIn("lacks 12 KiB", self.c.command(None, "snapshot", "ls", "db").stderr)
        for command in (("snapshot", "rollback", "db", saved), ("vm", "clone", "db@" + saved, "copy"),
                        ("backup", "export", "db@" + saved, "--node", "n1")):
            self.assertIn("--accept-data-loss", self.refused(*command))
        self.run_kedge("snapshot", "rollback", "db", saved, "--accept-data-loss")
        self.assert_replicas("db.root", bytes(newer))
        (repaired,) = set(self.names("db")) - {"good", saved}
        self.run_kedge("snapshot", "rollback", "db", repaired)
        self.assert_replicas("db.root", good)

    def test_a_sector_is_not_given_up_while_a_replica_is_away(self) -> None:
        content = self.create("away", "n1, n2")
        self.snapshot("away", "old", False)
        content = self.write("away", content, {MIB: noise(3, SECTOR)})
        primary = self.c.node(disks.volume(self.c, None, "away.root")["primary"]).number
        reflinks.wait_idle(self.c, primary)
        spoil(disks.data(self.c, primary, "away.root"), MIB)
        self.c.kill_node(3 - primary)
        self.until(lambda: [n for n in self.c.status(primary)["nodes"] if n["state"] == "down"], "the node is down")
        self.assertIn("save the current content", self.refused("snapshot", "rollback", "away", "old"))
        self.assertEqual(self.names("away"), ["old"])
        with open(disks.data(self.c, 3 - primary, "away.root", primary), "rb") as f:
            self.assertTrue(f.read() == content)


class NodeLoss(Reflinks):
    slow = True
    kinds = ("xfs",) * 3

    def test_copies_follow_replicas_and_survive_a_node(self) -> None:
        c = self.c
        first = self.create("web")
        self.snapshot("web", "first")
        second = self.write("web", first, {MIB: noise(3, SECTOR), 40 * MIB: noise(4, SECTOR)})
        self.snapshot("web", "second")

        c.power_cut(1)
        self.until(lambda: disks.volume(c, None, "web.root")["primary"] == "n2", "n2 has taken over")
        before = self.used(3)
        self.run_kedge("snapshot", "rollback", "web", "first", "--accept-data-loss")
        self.assert_content("web", first)
        self.run_kedge("backup", "prune", "web", "--target", "builtin")
        self.assertEqual(self.holders("web"), {2: True, 3: True})
        self.assertLess(self.used(3) - before, DATA + LITTLE)
        self.assertEqual([disks.same(pair)
                          for pair in zip(self.shadows("web", 2), self.shadows("web", 3), strict=True)], [True] * 2)
        self.snapshot("web", "degraded", is_reflink=False)

        c.start(1)
        self.until(lambda: disks.is_whole(c, None, "web.root"), "n1 is in sync again")
        self.assert_replicas("web.root", first)
        self.run_kedge("snapshot", "rollback", "web", "second", "--accept-data-loss")  # by copying, as n1 is no holder
        self.assert_replicas("web.root", second)

        self.run_kedge("vm", "set", "web", "disks=[{name: root, size: %dKiB, replicas: 3}]" % (SIZE >> 10))
        self.until(lambda: len(disks.in_sync(c, None, "web.root")) == 3, "n3 has a replica")
        self.snapshot("web", "everywhere")
        self.assertEqual(set(self.holders("web")), {1, 2, 3})
        self.run_kedge("snapshot", "rollback", "web", "first")
        self.assert_replicas("web.root", first)


class MovingReplica(Reflinks):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = membership.Cluster(3, namespaces=True, name=cls.__name__, form=False)
        for i in 1, 2, 3:
            c.own_disk(i, "1G", "xfs")
        c.form()

    def test_a_rollback_blames_no_disk(self) -> None:
        c, limit = self.c, ["tc", "-n", self.c.hub, "qdisc"]
        content = self.create("web")
        self.snapshot("web", "good")
        self.write("web", content, {0: noise(3, MIB)})
        subprocess.run([*limit, *"add dev p3 root tbf rate 16mbit burst 32k limit 64k".split()], check=True)
        self.run_kedge("vm", "set", "web", "disks.root.nodes=n1,n3")
        self.until(lambda: os.stat(disks.data(c, 3, "web.root", 1)).st_blocks * 512 > MIB, "n3 is receiving a replica")
        self.run_kedge("snapshot", "rollback", "web", "good", "--yes", "--accept-data-loss")
        subprocess.run([*limit, "del", "dev", "p3", "root"], check=True)
        self.until(lambda: sorted(disks.in_sync(c, None, "web.root")) == ["n1", "n3"], "the replica has moved")
        self.assert_replicas("web.root", content)
        c.holds_for(lambda: "disk-errors" not in str(c.status(1)["alerts"]), 6, "no disk is blamed")


class PreviousRelease(Reflinks):
    slow = True
    step_needs = (previous_release.STEP,)
    install = test_previous_release.Upgrade.install

    @classmethod
    def setUpClass(cls) -> None:
        class OnBtrfs(previous_release.Cluster):
            def form(self) -> None:
                self.own_disk(1, "1G", "btrfs")
                super().form()

        cls.cluster = OnBtrfs(1, cls.__name__)

    def test_each_release_opens_the_snapshots_of_the_other(self) -> None:
        c = self.c
        self.until(c.has_room, "the cluster is ready")
        first = self.create("web", "n1")
        self.run_kedge("snapshot", "create", "web", "old")
        self.install(1, harness.BUILD)
        second = self.write("web", first, {0: noise(3)})
        self.snapshot("web", "window")
        self.install(1, previous_release.folder())
        self.assertTrue(self.exported("web@window") == second)

        harness.set_option(c.node(1).dir + "/kedge.conf", "upgrade", "way-back", "1s")
        self.install(1, harness.BUILD)
        self.until(lambda: c.status(1)["level"] == previous_release.current_level(), "the level rises")
        self.snapshot("web", "new")
        for name, content in (("old", first), ("new", second)):
            self.run_kedge("snapshot", "rollback", "web", name)
            self.assert_replicas("web.root", content)
        self.check_copy(self.uuid("web"), 1)


if __name__ == "__main__":
    harness.main()
