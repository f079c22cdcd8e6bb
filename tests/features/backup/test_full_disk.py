#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Another program has filled the file system with a node's volumes and snapshots."""
import contextlib
import os
import subprocess

import harness
import nbd
import reflinks
import test_reflinks
from test_reflinks import DATA, SECTOR
from test_snapshots import MIB, noise


class FullDisk(test_reflinks.Reflinks):
    def exhaust(self, i: int) -> str:
        path: str = self.fill(i, 2 * MIB)
        for _ in range(2):  # a sync returns what was reserved in advance
            with open(path, "ab", buffering=0) as f, contextlib.suppress(OSError):
                while True:
                    f.write(bytes(SECTOR))
            subprocess.run(["sync", "-f", path], check=True)
        return path


class Packs(FullDisk):
    slow = True
    kinds = ("xfs", "ext4")

    def test_copied_snapshots_can_be_deleted(self) -> None:
        for seed, name in enumerate(("first", "second", "third")):
            self.define("db", noise(seed, 20 * MIB))  # more than one pack
            self.snapshot("db", name, False)
        uuid = self.uuid("db")
        for i, name in (1, "first"), (2, "second"):
            largest = {path for path in self.packs(uuid, i) if os.path.getsize(path) > 8 * MIB}
            filler = self.exhaust(i)
            self.run_kedge("snapshot", "rm", "db", name)
            self.assertNotIn(name, self.names("db"))
            self.assertEqual(set(self.holders("db")), {1, 2})
            self.assertTrue(largest - set(self.packs(uuid, i)), "no space was freed")
            os.remove(filler)
            self.until(lambda: self.run_kedge("backup", "prune", "db", "--target", "builtin"), "the rest is freed")
        self.assertEqual(self.stored_mib(uuid, 2), 20)
        self.check_copy(uuid, 2)


class SharedBlocks(FullDisk):
    kinds = ("xfs",)

    def test_only_they_wait_and_only_until_the_snapshot_is_deleted(self) -> None:
        def has_alert() -> bool:
            return any((a["code"], a["severity"]) == ("disk-space-low", "critical") for a in self.c.status(1)["alerts"])

        content = self.create("web", "n1")
        self.snapshot("web", "older")
        self.write("web", content, {0: noise(3, MIB)})
        self.snapshot("web", "newer")
        with reflinks.root_disk(self.c, "web") as disk:
            def begin(offset: int) -> int:
                return int(disk.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(noise(5, SECTOR))), offset))

            def has_ended(write: int) -> bool:
                return disk.poll(100) >= 0 and bool(disk.aio_command_completed(write))

            disk.pwrite(noise(4, MIB), 0)
            disk.flush()
            filler = self.exhaust(1)
            self.until(has_alert, "the alert")
            own = begin(SECTOR)
            self.until(lambda: has_ended(own), "a block that is not shared is written")
            shared = begin(DATA - SECTOR)
            self.run_kedge("snapshot", "rm", "web", "older")
            self.assertEqual(len(self.shadows("web", 1)), 1)
            self.until(lambda: "a write is waiting" in str(self.c.status(1)["alerts"]), "the write is an alert")
            self.assertFalse(has_ended(shared), "a write has taken the headroom")
            self.run_kedge("snapshot", "rm", "web", "newer")
            self.until(lambda: has_ended(shared), "the write continues")
            os.remove(filler)
        self.until(lambda: not has_alert(), "the alert ends")


if __name__ == "__main__":
    harness.main()
