#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An instant restore serves its guest without the index (B24), and with it if the lookup files are of no use."""
import glob
import os
import pathlib
import shutil
import subprocess

import disks
import harness
import test_instant
from replicated import run
from test_instant import MIB, PATIENCE_S, SIZE


class Case(test_instant.Case):
    def drop_caches(self) -> None:
        for node in self.c.nodes:
            for path in glob.glob(node.dir + "/backup/bucket.*"):
                shutil.rmtree(path)

    def files(self, directory: str) -> list[str]:
        return [path for path in glob.glob(f"{self.c.root}/bucket/*/till.*/{directory}/**", recursive=True)
                if os.path.isfile(path)]


class WithoutIndex(Case):
    slow = True
    nodes = 3

    def withhold(self) -> None:
        def hook(method: str, name: str) -> None:
            if "/index" in name or (method == "LIST" and "/data" in name):
                self.is_complete.wait()
        self.store.hook = hook

    def test_it_starts_and_fails_over(self) -> None:
        c = self.c
        self.drop_caches()
        self.restore()
        self.guest.work(self.rng, 10)
        volume = c.wait_for(lambda: disks.is_whole(c, None, "copy.root") and disks.volume(c, None, "copy.root"),
                            PATIENCE_S, "all replicas are in sync")
        primary = int(volume["primary"].lstrip("n"))
        c.power_cut(primary)
        self.guest.work(self.rng, 10)
        self.guest.check_all()
        self.assertNotEqual(self.state(), "succeeded")  # nobody has asked for the other disk
        c.start(primary)
        self.finish()
        self.assertTrue(disks.same(disks.whole_data(c, "copy.root").values()))


class Unhelpful(Case):
    slow = True

    def test_stale_files_and_moved_blobs(self) -> None:
        """restic moves the blobs of the first point while the guest runs, and leaves the lookup files as they are."""
        original = test_instant.Guest(self.c, "till.root", self.guest.expected)
        for offset in range(0, SIZE - MIB, 4 * MIB):
            original.call("zero", offset, MIB)
            self.guest.expected[offset:offset + MIB] = bytes(MIB)
        original.disconnect()
        run(self.c, "backup", "run", "till")
        self.drop_caches()
        self.restore()
        self.guest.check(MIB, MIB)
        packs, (directory,) = set(self.files("data")), glob.glob(self.c.root + "/bucket/*/till.*")
        key = run(self.c, "backup", "key", "export", "bucket").strip()
        for command in ("unlock --remove-all", "forget --keep-last 1 --group-by host", "prune --max-unused 0"):
            subprocess.run(["restic", "--no-cache", "--quiet", "--repo", directory, *command.split()], check=True,
                           env={**os.environ, "RESTIC_PASSWORD": key})
        self.assertGreater(len(packs - set(self.files("data"))), 2)
        self.guest.check_all()
        self.guest.work(self.rng, 10)
        self.finish()

    def test_files_are_damaged_while_the_guest_runs(self) -> None:
        self.drop_caches()
        self.restore()
        self.guest.check(0, MIB)
        (path,) = self.files("lookup")
        pathlib.Path(path).write_bytes(bytes(os.path.getsize(path)))
        self.drop_caches()
        self.c.kill(1, "kedge-vol")  # and with it what the processes have read
        self.guest.check_all()
        self.finish()


if __name__ == "__main__":
    harness.main()
