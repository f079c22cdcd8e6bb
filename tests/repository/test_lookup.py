#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""B24: lookup files spare a reader the index, and nothing depends on them."""
import os
import pathlib
import shutil
import tempfile
from typing import Any

import stores
import supervisor
from supervisor import CHUNK, MIB, harness, noise


class Lookup(supervisor.Case):
    slow = True

    def make_repository(self) -> supervisor.Repository:
        root = tempfile.mkdtemp(dir=self.scratch)
        self.store = stores.Scripted(root)
        self.addCleanup(self.store.close)
        return supervisor.Repository(self.scratch, root + "/cluster/vm", **self.store.location)

    def setUp(self) -> None:
        super().setUp()
        self.vda, self.backups = self.disk(), 0
        self.back_up()

    def back_up(self, wants_lookup: bool = True, **options: Any) -> Any:
        self.backups += 1
        self.vda.write(self.backups * CHUNK, noise(self.backups, CHUNK))
        return self.repository.backup({"vda": self.vda}, files={"number": b"%d" % self.backups},
                                      wants_lookup=wants_lookup, **options)

    def needs_index(self, cache: str = "") -> bool:
        """Reads the newest point, by default without a cache."""
        seen: list[str] = []
        self.store.hook = lambda method, name: seen.append(name if method != "LIST" else "LIST " + name)
        shown = self.repository.run("show", wants_lookup=True, cache=cache or tempfile.mkdtemp(dir=self.scratch))
        self.store.reset()
        self.assertEqual([file.content for file in shown.seen["file"]], [b"%d" % self.backups])
        return any("/index" in name or name.startswith("LIST cluster/vm/data") for name in seen)

    def test_few_files_follow_backups_and_collections(self) -> None:
        r = self.repository
        self.assertFalse(self.needs_index("reader"))
        for _ in range(3):
            self.back_up(cache=tempfile.mkdtemp(dir=self.scratch))
        self.assertEqual(len(r.files("lookup")), 1)
        self.assertFalse(self.needs_index("reader"))
        packs = set(r.files("data"))
        self.vda.write(0, noise(99, MIB))
        self.back_up()
        self.assertFalse(self.needs_index("reader"))
        r.run("collect", last=1, wants_lookup=True)
        self.assertFalse(packs <= set(r.files("data")))
        self.assertFalse(self.needs_index("reader") or self.needs_index())
        r.check()
        r.run("destroy")
        self.assertEqual(r.files(), [])
        self.repository = None

    def test_a_small_change_leaves_a_large_file_alone(self) -> None:
        r, large = self.repository, supervisor.Disk(self.scratch, 2000 * CHUNK)
        for chunk in range(2000):
            large.write(chunk * CHUNK, b"%d" % chunk)
        r.backup({"vda": large}, is_full=True, wants_lookup=True)
        (first,) = r.files("lookup")
        seen: list[str] = []
        self.store.hook = lambda method, name: seen.extend([method] * ("/lookup" in name))
        self.back_up(is_full=True)
        self.assertEqual(seen, ["LIST", "PUT"])
        (second,) = set(r.files("lookup")) - {first}
        self.assertGreater(os.path.getsize(first), 3 * os.path.getsize(second))
        self.assertFalse(self.needs_index())
        self.repository = None

    def test_missing_and_stale_files(self) -> None:
        r = self.repository
        self.back_up(wants_lookup=False)
        self.assertTrue(self.needs_index())
        shutil.rmtree(r.directory + "/lookup")
        self.assertTrue(self.needs_index())
        self.back_up(wants_lookup=False)
        self.assertEqual(r.files("lookup"), [])
        self.back_up()
        self.assertFalse(self.needs_index())
        r.restic("forget", "--keep-last", "1", "--group-by", "")
        r.restic("prune", "--max-unused", "0", "--repack-uncompressed")
        self.needs_index()

    def test_a_collection_replaces_a_file_whose_packs_are_gone(self) -> None:
        r, large = self.repository, supervisor.Disk(self.scratch, 2000 * CHUNK)
        for chunk in range(2000):
            large.write(chunk * CHUNK, b"%d" % chunk)
        r.backup({"vda": large}, is_full=True, wants_lookup=True)
        (first,) = r.files("lookup")
        self.back_up(is_full=True)
        r.run("collect", last=1, wants_lookup=True)
        self.assertNotIn(first, r.files("lookup"))
        self.assertFalse(self.needs_index())

    def test_stock_restic_ignores_them(self) -> None:
        r = self.repository
        self.back_up()
        files = r.files("lookup")
        r.restic("forget", "--keep-last", "1", "--group-by", "")
        r.restic("prune", "--max-unused", "0")
        r.restic("check", "--read-data")
        r.restic("restore", "latest", "--target", self.scratch + "/restored")
        self.assertEqual(b"".join(pathlib.Path(path).read_bytes() for path in
                                  supervisor.files_below(self.scratch + "/restored/disks/vda")), self.vda.content)
        self.assertEqual(r.files("lookup"), files)
        self.back_up()
        self.assertFalse(self.needs_index())

    def test_damaged_files(self) -> None:
        r = self.repository
        for name, damage in {"bucket": lambda b: bytes(100) + b[100:], "packs": lambda b: b[:-100] + bytes(100),
                             "short": lambda b: b[:5000], "empty": lambda b: b"",
                             "swapped": lambda b: b[len(b) // 2:] + b[:len(b) // 2]}.items():
            with self.subTest(name):
                path = pathlib.Path(*r.files("lookup"))
                path.write_bytes(damage(path.read_bytes()))
                self.assertTrue(self.needs_index())
                r.run("verify", wants_lookup=True)
                self.assertEqual(r.files("lookup"), [])
                self.back_up()
                self.assertFalse(self.needs_index())

    def test_a_target_that_refuses_them(self) -> None:
        def refuse(method: str, name: str) -> None:
            if "/lookup" in name and method in refused:
                raise stores.Response(403, code="AccessDenied")
        for refused in ("PUT",), ("GET",), ("LIST",), ("DELETE",), ():
            self.store.hook = refuse
            self.assertEqual(bool(self.back_up().lookup_error), refused not in (("GET",), ()), refused)
            self.repository.run("show", wants_lookup=True, cache=tempfile.mkdtemp(dir=self.scratch))


if __name__ == "__main__":
    harness.main()
