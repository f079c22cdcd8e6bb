#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Pools in the web UI. One node; no guest runs."""
import pathlib
import shutil

import disks
import harness
import pools
import stand_ins
import test_ui


class Pools(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return stand_ins.Cluster(1, name=cls.__name__)

    def move(self, button, pool):
        self.b.click(button)
        self.b.fill("pool", pool)
        self.b.click("Move", "dialog button")
        self.b.shows("keeps all its replicas; its I/O pauses", "dialog")
        self.b.submit("Apply")
        self.c.wait_for(lambda: pools.has_arrived(self.c, "nvr.root", pool), pools.DEADLINE, "it has moved", poll=0.3)

    def test_see_a_pool_and_move_a_disk(self):
        b = self.b
        pools.Pool(self, 1, "hdd", "ext4").wait("ok")
        self.c.apply(1, stand_ins.text_of(stand_ins.vm("nvr", run=False, disks=[stand_ins.disk("root", replicas=1)])))
        self.log_in()
        b.go("nodes/n1/storage")
        b.shows("hdd", "main")
        b.go("vms/nvr/hardware")
        self.move("Move to pool disk root", "hdd")
        b.shows("pool hdd", "main")
        b.go("volumes/nvr.root")
        self.move("Move to pool", "default")

    def test_unused_files_are_imported_or_discarded(self):
        """Under another ID, files count as set aside."""
        b, c = self.b, self.c
        c.apply(1, "{kind: volume, name: books, size: 1MiB, replicas: 1}", True, "--wait")
        files = pathlib.Path(disks.data(c, 1, "books")).parent
        c.wait_for((files / "label").exists, pools.DEADLINE, "a label")
        copy = shutil.copytree(files, files.with_name("a" * 32), ignore=shutil.ignore_patterns("seal"))
        c.wait_for(lambda: pools.row(c, 1, "default")["unused"], pools.DEADLINE, "they are found", poll=0.5)
        self.log_in()
        b.go("nodes/n1/storage")
        b.click("Discard kept replicas")
        b.shows("books loses its files that were set aside", "dialog")
        b.fill("confirmation", "n1")
        b.submit("Discard")
        c.wait_for(lambda: not copy.exists() and not pools.row(c, 1, "default")["unused"], pools.DEADLINE,
                   "they are erased")
        b.wait(lambda: "Reserved" in (page := b.text("main")) and ", set aside" not in page,
               "the page lists the pools, but not those files")
        shutil.copytree(files, files.with_name("b" * 32), ignore=shutil.ignore_patterns("seal"))
        c.wait_for(lambda: [f["id"] for f in pools.row(c, 1, "default")["unused"]] == ["b" * 32], pools.DEADLINE,
                   "the next ones are found", poll=0.5)
        b.click("Import")
        b.shows("books-bbbbbbbb is created", "dialog")
        b.submit("Import")
        self.assertTrue(disks.volume(c, 1, "books-bbbbbbbb"))


if __name__ == "__main__":
    harness.main()
