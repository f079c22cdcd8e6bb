#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The work of a backup and of a standby's update follows the change, not the size of the repository."""
import os
import pathlib
import tempfile
from typing import Any

import generated_point
import stores
import supervisor
from supervisor import CHUNK, MIB, PREVIOUS, harness, noise

TREES_BYTES = MIB  # at least, of a full disk of 2 GiB: 32 bytes for each chunk


class LargeDisk(supervisor.Case):
    slow = True

    def setUp(self) -> None:
        super().setUp()
        self.r, self.repository = generated_point.Repository(self.scratch, 2 << 30), None

    def bytes_read(self, operation: str, disk: supervisor.Nbd, **request: Any) -> int:
        started = self.r.start(operation, disk, **request)
        generated_point.wait_exited(started)
        read = int(pathlib.Path(f"/proc/{started.process.pid}/io").read_text(encoding="ascii").split()[1])
        started.wait("ok")
        return read

    def back_up(self) -> int:
        return self.bytes_read("backup", self.r.change(), point=self.r.record.base)

    def test_backup_reads_no_more_after_a_prune_or_a_verification(self) -> None:
        usual = self.back_up()
        self.assertGreater(self.r.run("collect", last=1).freed_bytes, 0)
        self.assertLess(self.back_up(), usual + TREES_BYTES // 2)
        self.r.run("verify")
        self.assertLess(self.back_up(), usual + TREES_BYTES // 2)

    def test_standby_reads_only_the_trees_that_differ(self) -> None:
        previous, usual = self.r.record.base, self.back_up()
        read = self.bytes_read("restore", self.r.standby(), point=self.r.record.base, previous=previous)
        self.assertLess(read, usual + 2 * MIB)  # the change is read from the target, and again from the spool


class Remembered(supervisor.Case):
    def test_pack_that_is_lost_after_a_prune_is_sent_again(self) -> None:
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        largest = max(r.files("data"), key=os.path.getsize)
        disk.write(MIB, noise(1, CHUNK))
        r.backup({"vda": disk})
        r.run("collect", last=1)
        os.remove(largest)
        self.assertFalse(r.backup({"vda": disk}).seen["ready"][0].has_base)
        r.run("collect", last=1)


class Standby(supervisor.Case):
    """It holds the first point. In the second, the disk has grown, and two chunks far apart are new."""

    def make_repository(self) -> supervisor.Repository:
        root = tempfile.mkdtemp(dir=self.scratch)
        self.store = stores.Scripted(root)
        self.addCleanup(self.store.close)
        return supervisor.Repository(self.scratch, root + "/cluster/vm", **self.store.location)

    def setUp(self) -> None:
        super().setUp()
        r, self.vda = self.repository, self.disk(33 * MIB)
        self.first = r.backup({"vda": self.vda}).point
        r.run("show", cache="standby")
        self.held, packs = bytes(self.vda.content) + bytes(16 * MIB), set(r.files("data"))
        self.vda.grow(len(self.held))
        for offset in 16 * MIB - CHUNK, 48 * MIB:
            self.vda.write(offset, noise(offset, CHUNK))
        r.backup({"vda": self.vda})
        self.trees, self.data = sorted(set(r.files("data")) - packs, key=os.path.getsize)
        self.listings: list[str] = []
        self.store.hook = lambda method, name: method == "LIST" and "/data" in name and self.listings.append(name)

    def update(self, expect: str = "ok") -> None:
        _, after = self.repository.restore_into({"vda": self.held}, PREVIOUS, expect, previous=self.first,
                                                cache="standby")
        self.assertTrue(after["vda"] == (self.vda.content if expect == "ok" else self.held))

    def test_packs_are_not_listed(self) -> None:
        self.repository.run("show", previous=self.first, cache="standby")
        self.update()
        self.assertEqual(self.listings, [])

    def test_missing_packs_are_noticed_and_so_is_their_return(self) -> None:
        os.rename(self.trees, self.scratch + "/pack")
        self.update("retry")
        self.update("damaged")
        os.rename(self.scratch + "/pack", self.trees)
        self.update()
        os.rename(self.data, self.scratch + "/pack")
        self.update("retry")
        self.update("damaged")
        os.rename(self.scratch + "/pack", self.data)
        self.update()


if __name__ == "__main__":
    harness.main()
