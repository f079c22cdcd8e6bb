#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A repository with many points is listed in pages, and a long prune takes turns with backups."""
import os
import pathlib
import subprocess
import sys
import unittest
from typing import Any

import harness
import lost_site
import stand_ins
from lost_site import CONFIGURATION, contents, run

sys.path.insert(0, harness.ROOT + "/tests/repository")
import generated_point  # noqa: E402

MIB = 1 << 20


class Case(unittest.TestCase):
    slow = True

    def setUp(self) -> None:
        self.c = self.enterContext(harness.NoGuests(1, name="many"))
        self.site = lost_site.Site(self.c)
        self.nas = self.site.target("nas")
        self.site.apply(self.nas)

    def summary(self, name: str) -> dict[str, Any]:
        return next(row for row in self.c.kedge(1, "backup", "ls")["backups"] if row["vm"] == name)

    def directory(self, name: str) -> str:
        return f"{self.nas['path']}/{self.summary(name)['repository']}"


class Pages(Case):
    def test_every_point_is_listed_once_and_can_be_selected(self) -> None:
        c, site = self.c, self.site
        site.apply(site.target("cloud"))
        site.define("db", "db.root")
        site.write("db.root", "old")
        run(c, "snapshot", "create", "db", "first", "--target", "nas")
        directory = self.directory("db")
        generated_point.add_history(directory, lost_site.KEY, 2, 700)
        site.write("db.root", "new")
        for target in "nas", "cloud", "nas":
            site.back_up(target, "db")
        self.assertEqual(len(os.listdir(directory + "/ledger")), 1)
        whole = c.kedge(1, "backup", "ls", "db")
        self.assertEqual((len(whole["points"]), whole["omitted"], whole["next"]), (704, 0, None))

        pages = [c.kedge(1, "backup", "ls", "db", "--limit", "150")]
        while pages[-1]["next"]:
            pages.append(c.kedge(1, "backup", "ls", "db", "--limit", "150", "--before", pages[-1]["next"]))
        self.assertEqual([(len(page["points"]), page["omitted"]) for page in pages],
                         [(151, 553), (150, 403), (150, 253), (150, 103), (103, 0)])
        self.assertCountEqual([point for page in pages for point in page["points"]], whole["points"])
        self.assertIn("553 older points are not shown; list them with --before " + pages[0]["next"],
                      c.command(1, "backup", "ls", "db", "--limit", "150").stderr)
        for wrong in ("db", "--limit", "0"), ("db", "--limit", "2001"), ("db", "--before", "then"), ("--limit", "1"):
            c.refusal(1, "backup", "ls", *wrong)

        old, named = whole["points"][123], next(point for point in whole["points"] if point["snapshot"])
        for at, point in (old["time"], old), (old["id"][:8], old), ("first", named), ("latest", whole["points"][-1]):
            self.assertEqual(stand_ins.call(c.node(1), "backup.points", name="db", at=at)["points"], [point], at)

        site.back_up("nas", CONFIGURATION)
        new = lost_site.replace(self, site, self.nas)
        moved = lost_site.Site(new)
        moved.apply(moved.target("moved"))
        run(new, "backup-target", "copy", "nas", "moved", "--cluster", named["cluster"][:8])
        run(new, "restore", "db@first", "--as", "earlier", "--target", "moved")
        run(new, "restore", "db", "--target", "nas")
        self.assertEqual(contents(new), {"earlier.root": "old", "db.root": "new"})


class Rebuild(Case):
    def test_disk_that_left_its_vm_many_points_ago(self) -> None:
        site = self.site
        site.define("db", "db.root", "db.loose")
        site.write("db.loose", "kept")
        site.back_up("nas", "db")
        site.move("db.loose", None)
        site.back_up("nas", *["db"] * 65, CONFIGURATION)  # more than FIRST_POINTS
        new = lost_site.replace(self, site, self.nas)
        run(new, "site", "rebuild", "nas", "--yes")
        self.assertEqual(contents(new), {"db.root": "", "db.loose": "kept"})


class LongPrune(Case):
    SIZE = 160 * MIB

    def test_it_lets_backups_run_and_continues_until_it_is_done(self) -> None:
        """Backups are always due, so each turn of the prune rewrites one batch of 32 MiB."""
        c, noise = self.c, pathlib.Path(self.c.root, "noise")
        uri = f"nbd+unix:///db?socket={c.node(1).dir}/run/nbd.sock"
        self.site.apply({"kind": "volume", "name": "db", "size": f"{self.SIZE // MIB}MiB", "replicas": 1})
        c.wait_for(lambda: run(c, "volume", "export", "db", "--node", "n1", "--wait"), 30, "it is exported")
        noise.write_bytes(os.urandom(self.SIZE))
        subprocess.run(["nbdcopy", "--flush", "--connections=1", noise, uri], check=True)
        policy = {"kind": "backup-policy", "name": "all", "target": "nas", "include": ["volumes"], "keep": {"last": 1}}
        self.site.apply(policy | {"interval": "1d"})
        c.wait_for(lambda: any(row["points"] for row in c.kedge(1, "backup", "ls")["backups"]
                               if row["vm"] == "volume:db"), 120, "the first backup")
        subprocess.run(["qemu-io", "-f", "raw", "-d", "unmap", uri], check=True, stdout=subprocess.DEVNULL, text=True,
                       input="".join(f"discard {i}M 640k\n" for i in range(self.SIZE // MIB)))
        self.site.apply(policy | {"interval": "1s", "prune-interval": "1s", "bandwidth": "16MiB"})
        sizes: dict[str, int] = {}

        def is_done() -> bool:
            row = self.summary("volume:db")
            sizes.setdefault(row["newest"], row["stored_bytes"])
            return bool(row["pruned"]) and row["stored_bytes"] < 0.4 * self.SIZE
        c.wait_for(is_done, 240, "the prune is done", poll=0.3)
        self.assertTrue([size for size in sizes.values() if 0.45 * self.SIZE < size < 0.95 * self.SIZE], sizes)
        self.assertEqual((self.summary("volume:db")["failures"], self.summary("volume:db")["prune_failures"]), (0, 0))
        run(c, "backup-policy", "rm", "all")
        run(c, "backup", "verify", "volume:db")


if __name__ == "__main__":
    harness.main()
