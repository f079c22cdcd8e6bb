#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Snapshots whose files decay: the last intact copy is kept (B14); damage is found (B22) and not restored (B21)."""
import fcntl
import glob
import os
import pathlib
import struct
import subprocess
from typing import Any

import disks
import harness
import reflinks
import test_clock
import test_reflinks
from test_reflinks import SECTOR, spoil
from test_snapshots import MIB, noise

FIEMAP = 0xC020660B
EXTENT = 16 * MIB
SIZE = 2 * EXTENT


def lose_extent(shadow: str) -> None:
    """With its checksums, so that the rest of the file agrees with the zeroes."""
    for offset, length in (0, EXTENT), (SIZE, EXTENT // SECTOR * 4):
        subprocess.run(["fallocate", "--punch-hole", "-o", str(offset), "-l", str(length), shadow], check=True)


class Decay(test_reflinks.Reflinks):
    def small(self, vm: str, nodes: str = "n1, n2") -> bytes:
        text = ("kind: vm\nname: %s\nmemory: 64MiB\nrun: false\n"
                "disks: [{name: root, size: %dMiB, replicas: %d, nodes: [%s]}]\n"
                % (vm, SIZE // MIB, nodes.count("n"), nodes))
        self.until(lambda: self.c.apply(None, text), "the VM is defined")
        self.until(lambda: disks.is_whole(self.c, None, vm + ".root"), "its replicas are in sync")
        return self.write(vm, bytes(SIZE), {0: noise(1, 2 * MIB), EXTENT: noise(2, SECTOR)})

    def rot(self, i: int, path: str, offset: int) -> None:
        """On the device, and so in every file that shares the block."""
        request, root = bytearray(struct.pack("QQIIII", offset, SECTOR, 1, 0, 1, 0) + bytes(56)), self.c.node(i).dir
        with open(path, "rb") as f:
            fcntl.ioctl(f, FIEMAP, request)
        logical, physical = struct.unpack_from("QQ", request, 32)
        spoil(root + ".img", physical + offset - logical)
        for name in [path, *glob.glob(root + "/volumes/snapshots/*/shadows/*")]:
            with open(name, "rb") as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def row(self, vm: str) -> Any:
        return next(row for row in self.c.kedge(None, "backup", "ls")["backups"] if row["vm"] == vm)

    def await_repair(self, vm: str, before: Any = None) -> None:
        """The verification that follows a repair is later than @before."""
        self.until(lambda: (row := self.row(vm))["verified"] != before and not row["damage"], "the repair")

    def largest_pack(self, vm: str, i: int) -> str:
        return str(max(self.packs(self.uuid(vm), i), key=os.path.getsize))


class LastCopy(Decay):
    slow = True
    kinds = ("xfs", "xfs", "ext4")

    def test_an_absent_holder_keeps_its_copy(self) -> None:
        c, content = self.c, b""
        for vm, nodes in ("linked", "n1, n2"), ("copied", "n3, n2"):
            content = self.small(vm, nodes)
            self.snapshot(vm, "good", vm == "linked")
            self.write(vm, content, {MIB: noise(3, SECTOR)})
            self.snapshot(vm, "later", vm == "linked")
        spoil(self.shadows("linked", 1)[0], MIB)
        spoil(self.largest_pack("copied", 3), MIB)
        c.kill_node(2)
        for vm, other in ("linked", 1), ("copied", 3):
            self.until(lambda vm=vm: disks.volume(c, None, vm + ".root")["primary"] != "n2", "n2 is not the primary")
            self.assertIn("n2 may have the only intact copy", self.refused("snapshot", "rm", vm, "later"))
            self.assertEqual(self.holders(vm), {other: True, 2: False})
            self.until(lambda vm=vm: ("backup-damaged", vm) in self.alerts(), "the alert")
        self.run_kedge("snapshot", "rollback", "linked", "later", "--accept-data-loss")
        c.start(2)
        for vm in "linked", "copied":
            self.await_repair(vm)
            self.run_kedge("snapshot", "rollback", vm, "good", "--accept-data-loss")
            self.assert_content(vm, content)


class Moving(Decay):
    kinds = ("xfs",) * 3

    def test_a_copy_repairs_the_others_before_it_is_given_up(self) -> None:
        content = self.small("web")
        self.snapshot("web", "good")
        spoil(self.shadows("web", 1)[0], MIB)
        spoil(self.shadows("web", 2)[0], EXTENT)
        subprocess.run(["chattr", "+i", self.shadows("web", 2)[0]], check=True)  # it takes no repair itself
        self.run_kedge("vm", "set", "web", "disks=[{name: root, size: 32MiB, replicas: 2, nodes: [n1, n3]}]")
        self.until(lambda: sorted((r["node"], r["state"]) for r in disks.volume(self.c, None, "web.root")["replicas"])
                   == [("n1", "in-sync"), ("n3", "in-sync")], "the replica has moved")
        self.snapshot("web", "moved")
        self.assertEqual(set(self.holders("web")), {1, 3})
        for i in 1, 3:
            self.assertTrue(pathlib.Path(self.shadows("web", i)[0]).read_bytes().startswith(content))


class Content(Decay):
    slow = True
    kinds = ("xfs", "xfs")

    def test_a_rollback_passes_no_damage_on(self) -> None:
        for vm, i, damage in ("flipped", 2, lambda path: spoil(path, MIB)), ("emptied", 1, lose_extent):
            content = self.small(vm)
            self.snapshot(vm, "good")
            self.write(vm, content, {MIB: noise(3, SECTOR)})
            damage(self.shadows(vm, i)[0])
            self.assertTrue(self.exported(vm + "@good") == content)
            self.run_kedge("snapshot", "rollback", vm, "good")
            self.assert_replicas(vm + ".root", content)
            self.await_repair(vm)
            self.assertTrue(disks.same([self.shadows(vm, 1)[0], self.shadows(vm, 2)[0]]))

    def test_other_content_is_refused(self) -> None:
        content = self.small("lost")
        self.snapshot("lost", "good")
        for i in 1, 2:
            lose_extent(self.shadows("lost", i)[0])
        self.assertIn("damaged", self.refused("vm", "clone", "lost@good", "copy"))
        self.assertIn("disks are unchanged", self.refused("snapshot", "rollback", "lost", "good"))
        self.assert_content("lost", content)
        self.assertIn("damaged", self.refused("backup", "export", "lost@good", "--node", "n1"))

    def test_a_truncated_file_supplies_what_it_has(self) -> None:
        content = self.small("short")
        self.snapshot("short", "good")
        spoil(self.shadows("short", 1)[0], MIB)
        os.truncate(self.shadows("short", 2)[0], 3 * MIB)
        self.run_kedge("vm", "clone", "short@good", "joined")
        self.assert_replicas("joined.root", content)
        self.await_repair("short")

    def test_every_kind_of_file_is_repaired(self) -> None:
        self.small("db", "n1")
        self.snapshot("db", "good", False)
        first, second = (self.copies(self.uuid("db"), i)[0] for i in (1, 2))
        names = [name for kind in ("config", "keys/*", "index/*", "snapshots/*", "data/*/*")
                 for name in glob.glob(kind, root_dir=first)]
        for copy in first, second:
            before = self.row("db")["verified"]
            for name in names:
                spoil(copy + "/" + name, 20)
            os.truncate(copy + "/generation", 0)
            spoil(self.largest_pack("db", 2 if copy == first else 1), MIB)
            self.assertIn("damaged", self.refused("backup", "verify", "db", "--target", "builtin"))
            self.await_repair("db", before)
            self.assertEqual([name for name in names if not disks.same([first + "/" + name, second + "/" + name])], [])


class Scrub(Decay):
    slow = True
    kinds = ("xfs", "xfs")

    def test_a_repair_of_a_clone_reaches_all_snapshots_with_that_block(self) -> None:
        content = self.small("web")
        self.snapshot("web", "first")
        self.snapshot("web", "second")
        self.run_kedge("vm", "clone", "web@first", "twin")
        copies = disks.whole_data(self.c, "twin.root")
        for i in 1, 2:
            reflinks.wait_idle(self.c, i)
        self.rot(2, copies["n2"], MIB)
        self.assertEqual(self.scrub("twin.root"), (1, 0))
        self.await_repair("web")
        self.assertEqual([pathlib.Path(path).read_bytes().startswith(content) for path in self.shadows("web", 2)],
                         [True] * 2)

    def test_replicas_that_differ_give_one_content(self) -> None:
        content = self.small("odd")
        for i in 1, 2:
            reflinks.wait_idle(self.c, i)
        data = disks.data(self.c, 2, "odd.root")
        self.c.kill_node(2)
        spoil(data, MIB)
        os.remove(os.path.dirname(data) + "/sums")
        self.c.start(2)
        self.until(lambda: os.path.exists(os.path.dirname(data) + "/sums") and self.c.has_room()
                   and disks.is_whole(self.c, None, "odd.root"), "n2 is back")
        self.snapshot("odd", "one", is_reflink=False)
        self.assertEqual(self.shadows("odd", 2), [])
        self.assertTrue(self.exported("odd@one", 2) == content)


class Alone(Decay):
    slow = True
    kinds = ("xfs",)
    set_clock, restart = test_clock.Clocks.set_clock, test_clock.Clocks.restart

    def test_a_rollback_reads_the_blocks_that_it_keeps(self) -> None:
        self.small("web", "n1")
        self.snapshot("web", "good")
        self.rot(1, self.shadows("web", 1)[0], MIB)
        self.assertIn("disks are unchanged", self.refused("snapshot", "rollback", "web", "good"))

    def test_intact_data_restores_its_checksums(self) -> None:
        content = self.small("sums", "n1")
        self.snapshot("sums", "good")
        spoil(self.shadows("sums", 1)[0], SIZE)
        self.assertIn("damaged", self.refused("backup", "verify", "sums", "--target", "builtin"))
        self.await_repair("sums")
        self.assertTrue(self.exported("sums@good") == content)

    def test_snapshots_are_scrubbed_without_a_policy(self) -> None:
        for vm in "intact", "decayed", "gone":
            self.small(vm, "n1")
            self.snapshot(vm, "first")
        self.snapshot("decayed", "second")
        spoil(self.shadows("decayed", 1)[1], MIB)
        os.rename(self.copies(self.uuid("gone"), 1)[0], self.c.node(1).dir + "/volumes/elsewhere")
        self.assertIsNone(self.row("intact")["sampled"])
        harness.set_option(self.c.node(1).dir + "/kedge.conf", "volumes", "scrub-every", "1d")
        self.restart(1, 25)
        self.until(lambda: self.row("intact")["sampled"], "the scrub")
        self.until(lambda: {("backup-damaged", "decayed"), ("backup-at-risk", "gone")} <= self.alerts(), "the alerts")
        self.assertIsNone(self.row("intact")["damage"])


class Deletion(Decay):
    kinds = ("xfs",)
    set_clock, restart = Alone.set_clock, Alone.restart

    def test_a_deletion_meanwhile_is_no_damage(self) -> None:
        self.small("web", "n1")
        for name in "first", "second":
            self.snapshot("web", name)
        harness.set_option(self.c.node(1).dir + "/kedge.conf", "volumes", "scrub-rate", "3MiB")
        locks = set(glob.glob(self.c.node(1).dir + "/backup/*/*/lock"))
        for lock in locks:
            os.remove(lock)
        self.restart(1, 31 * 24)
        self.until(lambda: any(map(os.path.exists, locks)), "the scrub has opened its cache")
        self.run_kedge("snapshot", "rm", "web", "first")
        self.until(lambda: self.row("web")["sampled"], "the scrub has succeeded")
        self.assertEqual((self.row("web")["damage"], self.row("web")["verified"]), (None, None))


if __name__ == "__main__":
    harness.main()
