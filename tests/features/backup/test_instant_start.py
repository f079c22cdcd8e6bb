#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An instant restore serves its guest without the index (B24), and with it if the lookup files are of no use."""
import base64
import contextlib
import glob
import json
import os
import pathlib
import random
import shutil
import subprocess
import unittest
from typing import Any

import disks
import harness
import previous_release
import stand_ins
import test_instant
from replicated import run, stores
from test_instant import MIB, PATIENCE_S, SIZE


class Case(test_instant.Case):
    def drop_caches(self) -> None:
        for node in self.c.nodes:
            for path in glob.glob(node.dir + "/backup/bucket.*"):
                shutil.rmtree(path)

    def files(self, directory: str) -> list[str]:
        return [path for path in glob.glob(f"{self.c.root}/bucket/*/till.*/{directory}/**", recursive=True)
                if os.path.isfile(path)]

    def restic(self, *args: str) -> bytes:
        (directory,) = glob.glob(self.c.root + "/bucket/*/till.*")
        key = run(self.c, "backup", "key", "export", "bucket").strip()
        return subprocess.check_output(["restic", "--no-cache", "--quiet", "--repo", directory, *args],
                                       env={**os.environ, "RESTIC_PASSWORD": key})


class WithoutIndex(Case):
    """The target withholds the index from the restore. Generated entries make it that of 8 GiB."""
    slow = True
    nodes = 3

    def setUp(self) -> None:
        super().setUp()
        key = json.loads(self.restic("--no-lock", "cat", "masterkey"))
        subprocess.run([harness.BUILD + "/bench_index", *glob.glob(self.c.root + "/bucket/*/till.*"),
                        os.environ.get("KEDGE_TEST_BLOBS", str(1 << 17)), str(64 << 10)], check=True,
                       input=b"".join(map(base64.b64decode, (key["encrypt"], key["mac"]["k"], key["mac"]["r"]))))
        self.served: list[int] = []  # the size of each response that the guest may wait for
        self.back_up()
        self.drop_caches()

    def back_up(self) -> None:
        self.is_backing_up = True
        run(self.c, "backup", "run", "till")
        self.is_backing_up = False

    def withhold(self) -> None:
        case = self

        class Counted(stores.Handler):
            PAGE = 1000

            def send_header(self, keyword: str, value: Any) -> None:
                if keyword == "Content-Length":
                    case.served.append(value)
                super().send_header(keyword, value)

        def hook(method: str, name: str) -> None:
            if ("/index" in name or (method == "LIST" and "/data" in name)) and not self.is_backing_up:
                self.is_complete.wait()
        self.store.RequestHandlerClass, self.store.hook = Counted, hook

    def check_read_is_cheap(self, offset: int, requests: int) -> None:
        """The guest's read brings 1 MiB of read-ahead. All else must be far smaller than the lookup file."""
        self.guest.check(offset, 4096)
        print(f"    {len(self.served)} requests, {sum(self.served)} bytes")
        self.assertGreater(max(map(os.path.getsize, self.files("lookup"))), MIB)
        self.assertLess(len(self.served), requests)
        self.assertLess(sum(self.served), 1.5 * MIB)

    def test_it_starts_and_fails_over(self) -> None:
        c = self.c
        self.restore()
        self.check_read_is_cheap(2 * MIB, 120)
        volume = c.wait_for(lambda: disks.is_whole(c, None, "copy.root") and disks.volume(c, None, "copy.root"),
                            PATIENCE_S, "all replicas are in sync")
        primary = int(volume["primary"].lstrip("n"))
        self.served.clear()
        c.power_cut(primary)
        self.drop_caches()
        self.check_read_is_cheap(40 * MIB, 80)
        self.guest.work(self.rng, 10)
        self.guest.check_all()
        self.assertNotEqual(self.state(), "succeeded")  # nobody has asked for the other disk
        c.start(primary)
        self.finish()
        self.assertTrue(disks.same(disks.whole_data(c, "copy.root").values()))

    def test_backups_of_the_original_replace_the_lookup_files(self) -> None:
        self.restore()
        self.guest.check(0, 4096)
        for offset in 20 * MIB, 40 * MIB, 55 * MIB:  # each is in another pack
            for path in self.files("lookup"):
                os.unlink(path)
            self.back_up()
            self.guest.check(offset, 4096)
        self.finish()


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
        packs = set(self.files("data"))
        for command in ("unlock --remove-all", "forget --keep-last 1 --group-by host", "prune --max-unused 0"):
            self.restic(*command.split())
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

    def test_files_that_cannot_be_written_are_an_alert(self) -> None:
        def refuse(method: str, name: str) -> None:
            if method == "PUT" and "/lookup/" in name:
                raise stores.Response(403, code="AccessDenied")

        def risks() -> str:
            return " ".join(a["text"] for a in self.c.status(None)["alerts"] if a["code"] == "backup-at-risk")
        self.store.hook = refuse
        os.unlink(*self.files("lookup"))
        self.c.apply(None, "{kind: backup-policy, name: all, target: bucket, include: [none]}")
        self.assertIn("instant restore", str(self.c.kedge(None, "backup", "run", "till")))
        self.c.wait_for(lambda: "instant restore" in risks(), PATIENCE_S, "the alert")
        self.store.reset()
        run(self.c, "backup", "run", "till")
        self.c.wait_for(lambda: not risks(), PATIENCE_S, "the alert clears")


class PreviousRelease(unittest.TestCase):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_each_release_restores_what_the_other_has_saved(self) -> None:
        old = self.enterContext(previous_release.Cluster(1, "old"))
        new = self.enterContext(contextlib.closing(stand_ins.Cluster(1, name="new")))
        image, content = pathlib.Path(old.root, "random.raw"), random.Random(1).randbytes(3 * MIB) + bytes(MIB)
        image.write_bytes(content)
        os.mkdir(old.root + "/nas")
        for c in old, new:
            c.wait_for(c.has_room, PATIENCE_S, "it is ready")
            c.apply(1, stand_ins.text_of({"kind": "backup-target", "name": "nas", "type": "directory",
                                          "path": old.root + "/nas", "key": "a-key-for-this-test-only-0123456789"}))
        run(old, "image", "add", "random", str(image))
        disk = stand_ins.disk("root", size=4 * MIB, image="random")
        old.apply(1, stand_ins.text_of(stand_ins.vm("till", run=False, disks=[disk])), True, "--wait")
        run(old, "backup", "run", "till")
        (first,) = old.kedge(1, "backup", "ls", "till")["points"]
        (lookup,) = glob.glob(old.root + "/nas/*/*/lookup")
        shutil.rmtree(lookup)  # old repositories have none
        run(new, "restore", "till", "--instant")
        guest = test_instant.Guest(new, "till.root", content)
        self.addCleanup(guest.disconnect)
        guest.check_all()
        guest.call("write", 0, b"changed!" * 512)
        guest.disconnect()
        run(new, "backup", "run", "till")
        self.assertTrue(glob.glob(old.root + "/nas/*/*/lookup/*"))
        cluster = {c: c.kedge(1, "site", "vms")["cluster"] for c in (old, new)}
        run(old, "restore", "till", "--cluster", cluster[new], "--as", "copy")
        self.assertEqual(pathlib.Path(disks.data(old, "n1", "copy.root")).read_bytes(),
                         b"changed!" * 512 + content[4096:])
        run(new, "vm", "kill", "till", "--wait")
        run(new, "snapshot", "rollback", "till", first["id"], "--target", "nas", "--cluster", cluster[old], "--instant")
        guest.check_all()


if __name__ == "__main__":
    harness.main()
