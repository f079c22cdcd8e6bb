#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""To its guest, its backups and its second site, a volume is still the same after `kedge vm encrypt`."""
import json
import pathlib
from typing import Any

import encrypted
import harness
import stand_ins
import test_hardware
import two_sites
import volume_content
from replicated import run
from stand_ins import disk, vm
from two_sites import WAIT_S, apply, back_up, stop, volumes
from volume_content import content_of, exported

VOLUMES = ("db.root", "db.data", "cards")


def write(c: Any, volume: str, text: str) -> None:
    with exported(c, volume) as uri:
        volume_content.write(c, uri, content_of(text))


class Converted(two_sites.TwoSites):
    slow = True

    @staticmethod
    def make(n: int, name: str, **_: Any) -> Any:
        return stand_ins.Cluster(n, name=name)

    def setUp(self) -> None:
        super().setUp()
        apply(self.a, *({"kind": "volume", "name": name, "size": "1MiB", "replicas": 1} for name in VOLUMES))
        for name in VOLUMES:
            write(self.a, name, name)
        apply(self.a, vm("db", run=False, disks=[disk("root"), disk("data"), disk("swap", replicas=1, backup=False)]))
        back_up(self.a, "db", "volume:cards")

    def convert(self) -> None:
        self.enterContext(encrypted.enable(self.a, new_volumes="encrypted"))
        self.a.wait_for(lambda: run(self.a, "vm", "encrypt", "db", "--dry-run"), 60, "the node has reported its disks")
        run(self.a, "vm", "encrypt", "db")
        run(self.a, "volume", "encrypt", "cards")
        self.a.wait_for(lambda: len(volumes(self.a)) == len(VOLUMES) + 1, WAIT_S, "the plain volumes are erased")

    def assert_contents(self, c: Any, **changed: str) -> None:
        if "db" in two_sites.vms(c):
            c.delete("db")
        for name in VOLUMES:
            self.assertTrue(volumes(c)[name]["encrypted"], name)
            with exported(c, name) as uri:
                self.assertEqual(volume_content.read(uri)[:64], content_of(changed.get(name, name))[:64], name)

    def test_a_rebuild_finds_the_points_from_before(self) -> None:
        self.convert()
        back_up(self.a)
        self.a.kill_node(1)
        file = pathlib.Path(self.b.root, "nas.yaml")
        file.write_text(json.dumps(self.target), "utf-8")
        new = self.enterContext(stand_ins.Cluster(1, name="rebuilt"))
        plan = new.kedge(1, "site", "rebuild", "nas", "-f", str(file), "--cluster", self.a.id, "--yes",
                         timeout=300)["plan"]
        self.assertEqual([o for o in plan["objects"] if o["action"] == "lost"], [])
        self.assert_contents(new)

    def test_the_backups_continue(self) -> None:
        def repositories() -> list[Any]:
            rows = self.a.kedge(1, "backup", "ls")["backups"]
            return [(row["repository"], row["vm_exists"], row.get("skipped_disks")) for row in rows]

        before = repositories()
        self.convert()
        self.assertEqual(repositories(), before)
        write(self.a, "cards", "later")
        back_up(self.a, "volume:cards")
        self.assertEqual(repositories(), before)
        two_sites.erase(self.a, "cards")
        run(self.a, "restore", "volume:cards")
        self.assert_contents(self.a, cards="later")

    def test_the_standbys_follow(self) -> None:
        self.enterContext(encrypted.enable(self.b, new_volumes="encrypted"))
        for c in (self.a, self.b):
            self.plan(c, ["db"], volumes=["cards"])
        self.sync("db", "volume:cards")
        for source, destination in ((self.a, self.b), (self.b, self.a)):
            two_sites.move(source, destination)
        stop(self.a, "db")
        self.convert()
        write(self.a, "cards", "later")
        back_up(self.a, "db", "volume:cards")
        self.assertIn("delete its standby", self.refused(self.b, "site", "sync", "shop"))
        two_sites.erase(self.b, "cards")
        run(self.b, "site", "sync", "shop")
        two_sites.move(self.a, self.b)
        self.assert_contents(self.b, cards="later")


class Generation(harness.ClusterCase):
    """A domain controller takes a new generation ID for a restore."""

    slow = True
    nodes = 1

    def generation(self) -> Any:
        run(self.c, "vm", "start", "dc")
        (device,) = test_hardware.devices(test_hardware.arguments(self.c, "dc"), "vmgenid")
        test_hardware.kill(self.c, "dc")
        return device["guid"]

    def test_only_a_rollback_changes_it(self) -> None:
        c = self.c
        self.enterContext(encrypted.enable(c))
        test_hardware.define(c, "dc")
        before = self.generation()
        run(c, "snapshot", "create", "dc", "plain")
        run(c, "vm", "encrypt", "dc")
        self.assertEqual(self.generation(), before)
        run(c, "snapshot", "rollback", "dc", "plain", "--yes")
        self.assertNotEqual(self.generation(), before)
        self.assertTrue(volumes(c)["dc.root"]["encrypted"])


if __name__ == "__main__":
    harness.main()
