#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The configuration stays for as long as a point of a VM or volume needs it."""
import pathlib
import shutil

import harness
import test_backups
import test_rebuild_state
from stand_ins import disk, text_of, vm
from test_rebuild_state import POLICY, run

CONFIGURATION = "site:configuration"


class Retention(test_rebuild_state.Case):
    def setUp(self) -> None:
        c = self.c = self.open_site(harness.NoGuests)
        self.other = pathlib.Path(c.root, "other")
        self.other.mkdir()
        c.apply(1, test_backups.target_yaml("other", str(self.other)))
        c.apply(1, text_of(vm("erp", disks=[disk("root", replicas=1)], run=False),
                           {"kind": "volume", "name": "books", "size": "1MiB", "replicas": 1}))

    def points(self, name: str) -> list[dict[str, str]]:
        return list(self.c.kedge(1, "backup", "ls", name)["points"])

    def back_up(self, name: str, target: str = "nas") -> dict[str, str]:
        self.c.wait_for(lambda: run(self.c, "backup", "run", name, "--target", target), 60, "it is backed up")
        return self.points(name)[-1]

    def edit(self, times: int) -> list[str]:
        """Returns the points of the configuration."""
        return [self.back_up(CONFIGURATION)["id"] for _ in range(times)]

    def prune(self) -> set[str]:
        self.c.apply(1, text_of({**POLICY, "keep": {"last": 1}}))
        run(self.c, "backup", "prune", CONFIGURATION, "--shorten")
        return {point["id"] for point in self.points(CONFIGURATION)}

    def test_edits_do_not_displace_it(self) -> None:
        first = self.edit(2)
        old = self.back_up("erp")
        second = self.edit(3)
        self.back_up("erp")
        third = self.edit(3)
        kept = self.prune()
        self.assertEqual([point in kept for point in first + second], [False, True, True, False, True])
        self.assertEqual([point in kept for point in third[:2]], [True, False])

        self.c.kill_node(1)
        new = self.enterContext(harness.NoGuests(1, name="rebuilt"))
        test_backups.wait_ready(new)
        plan = new.kedge(1, "site", "rebuild", "nas", "-f", str(self.file), "--key", str(self.key), "--yes", "--at",
                         old["time"], "--accept-data-loss", timeout=300)["plan"]
        self.assertIn(("erp", old["time"]), [(item["name"], item["time"]) for item in plan["objects"]])

    def test_it_expires_with_the_point_on_any_target(self) -> None:
        first = self.edit(2)
        old = self.back_up("volume:books", "other")
        second = self.edit(3)
        self.back_up("volume:books", "other")
        self.edit(2)
        hidden = self.other.with_name("hidden")
        self.other.rename(hidden)
        self.assertLessEqual({*first, *second}, self.prune(), "an unreadable repository may need any earlier one")
        shutil.move(hidden, self.other)
        self.assertEqual(self.prune() & {*first, *second}, {first[1], second[0], second[2]})
        run(self.c, "snapshot", "rm", "volume:books", old["id"], "--target", "other")
        self.assertEqual(self.prune() & {*first, *second}, {second[2]})


if __name__ == "__main__":
    harness.main()
