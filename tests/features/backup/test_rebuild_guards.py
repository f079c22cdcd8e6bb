#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A rebuild takes protection and isolation from the newest configuration, which follows an isolation promptly."""
import pathlib

import harness
import stand_ins
import test_backups
import test_rebuild_state
from stand_ins import disk, text_of, vm
from test_rebuild_state import run, status

DEADLINE = 90


def configurations(c: harness.Cluster) -> list[dict[str, str]]:
    return c.kedge(1, "backup", "ls", "site:configuration")["points"]


def isolated(c: harness.Cluster) -> set[str]:
    return {name for code, name in test_backups.alerts(c) if code == "vm-isolated"}


class Newest(test_rebuild_state.Case):
    def test_an_earlier_time_has_the_newest_protection_and_isolation(self) -> None:
        c = self.open_site(stand_ins.Cluster)
        c.apply(1, text_of(vm("erp", disks=[disk("root", replicas=1)], networks=["lan"]),
                           *(vm(name, disks=[], run=False, protect=name == "freed")
                             for name in ("freed", "cleaned", "gone", "reused")),
                           {"kind": "ova-import", "name": "ova", "url": "https://127.0.0.1:1/a.ova",
                            "sha256": "0" * 64}))
        c.wait_for(lambda: run(c, "backup", "run", "erp"), DEADLINE, "it is backed up")
        for name in ("cleaned", "gone", "reused"):
            run(c, "vm", "isolate", name, "--no-snapshot")
        run(c, "backup", "run", "site:configuration")
        then = configurations(c)[-1]["time"]
        run(c, "vm", "set", "erp", "protect=true")
        run(c, "vm", "set", "freed", "protect=false")
        run(c, "vm", "isolate", "erp", "--no-snapshot")
        for name in ("cleaned", "gone", "reused"):
            run(c, "vm", "reconnect", name)
        for name in ("gone", "reused"):
            c.delete(name)
        c.apply(1, text_of(vm("reused", disks=[], run=False, protect=True)))
        new, notes = self.rebuild(c, "--at", then, make=stand_ins.Cluster)

        self.assertEqual([notes[name] for name in ("erp", "freed", "reused", "cleaned")],
                         ["stays protected and isolated, and is not started", None,
                          "stays isolated, and is not started", "was isolated at that time, but is not any more"])
        self.assertEqual(isolated(new), {"erp", "gone", "reused"})
        self.assertEqual(["protect: true" in run(new, "get", "vm", name) for name in ("erp", "freed", "reused")],
                         [True, False, False])
        self.assertEqual((notes["ova"], status(new, "ova-import", "ova")["job"]), ("does not run again", None))
        self.assertIn("not complete at the lost site", status(new, "ova-import", "ova")["error"])

    def test_a_damaged_newest_configuration_does_not_prevent_an_earlier_time(self) -> None:
        c = self.open_site(harness.NoGuests)
        c.apply(1, text_of(vm("router", disks=[], run=False)))
        run(c, "backup", "run", "site:configuration")
        then, target = configurations(c)[-1]["time"], pathlib.Path(c.root, "nas")
        before = set(target.rglob("*"))
        run(c, "vm", "set", "router", "protect=true")
        run(c, "backup", "run", "site:configuration")
        c.kill_node(1)
        for path in set(target.rglob("*")) - before:
            if path.is_file() and path.parts[-3] == "data":
                path.unlink()
        new = self.enterContext(harness.NoGuests(1, name="rebuilt"))
        test_backups.wait_ready(new)
        plan = new.kedge(1, "site", "rebuild", "nas", "-f", str(self.file), "--key", str(self.key), "--yes", "--at",
                         then, timeout=300)["plan"]
        self.assertIn("the newest configuration is unreadable", plan["not_included"])
        self.assertNotIn("protect: true", run(new, "get", "vm", "router"))


if __name__ == "__main__":
    harness.main()
