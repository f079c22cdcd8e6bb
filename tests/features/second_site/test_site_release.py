#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A plan names the release that its other site needs. Stock restic writes the configuration of an old release."""
import json
import os
import pathlib
import subprocess
from typing import Any

import harness
from replicated import run
from stand_ins import vm
from two_sites import WAIT_S, TwoSites, apply, back_up, stamp, stamp_of

LEVEL_KEY = b"\xa5level"
LEVEL_OF_0_9 = 13
LEVEL_OF_0_11 = 21
ADVICE = "install release 0.12 or later there"


def is_warned(c: Any) -> bool:
    return any(ADVICE in remark["problem"] for remark in c.kedge(1, "site", "vms")["remarks"])


class OldRelease(TwoSites):
    def setUp(self) -> None:
        super().setUp()
        apply(self.a, vm("db"))
        stamp(self.a, "db.root", "sales")
        self.protect("db")
        self.point_number = 1000  # higher than that of any backup that the sites make meanwhile

    def publish_level(self, c: Any, level: int) -> None:
        """Adds a copy of the site's newest configuration backup with another level."""
        [repository] = (path for path in pathlib.Path(self.target["path"], c.id).iterdir()
                        if path.name.startswith("configuration."))
        tree = pathlib.Path(c.root, f"configuration-{self.point_number}")
        tree.mkdir()

        def restic(*args: str) -> bytes:
            return subprocess.check_output(["restic", "--no-cache", "--no-lock", "--quiet", "-r", repository, *args],
                                           cwd=tree, env={**os.environ, "RESTIC_PASSWORD": self.target["key"]})

        newest = json.loads(restic("snapshots", "--json"))[-1]
        restic("restore", newest["id"], "--target", ".")
        definition = tree / "files" / "definition.msgpack"
        head, _, tail = definition.read_bytes().partition(LEVEL_KEY)
        definition.write_bytes(head + LEVEL_KEY + bytes([level]) + tail[1:])
        restic("backup", "--force", "--host", newest["hostname"], "--tag", f"kedge,point={self.point_number}", ".")
        self.point_number += 1

    def silence(self, c: Any) -> None:
        """Keeps the site from writing further configuration backups."""
        back_up(c)
        apply(c, {**self.policy, "include": ["volumes"]})

    def test_the_standby_site_names_the_release_and_still_fails_over(self) -> None:
        a, b = self.a, self.b
        self.assertFalse(is_warned(b))
        self.silence(a)
        for level, is_old in (LEVEL_OF_0_9, True), (a.status(1)["level"], False), (LEVEL_OF_0_11, True):
            self.publish_level(a, level)
            run(b, "site", "sync", "shop")
            self.assertEqual(is_warned(b), is_old, level)
        run(b, "site", "failover", "shop", "--unplanned", "--yes")
        self.assertEqual(stamp_of(b, "db.root"), "sales")

    def test_the_active_site_names_the_release(self) -> None:
        a, b = self.a, self.b
        self.silence(b)
        self.publish_level(b, LEVEL_OF_0_11)
        self.plan(a, ["db"], interval="2h")  # a changed plan reads the level at once
        a.wait_for(lambda: is_warned(a), WAIT_S, "the plan names the release")
        self.publish_level(b, b.status(1)["level"])
        self.plan(a, ["db"])
        a.wait_for(lambda: not is_warned(a), WAIT_S, "the remark is gone")


if __name__ == "__main__":
    harness.main()
