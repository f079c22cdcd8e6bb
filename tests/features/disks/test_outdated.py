#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Only outdated replicas are left: what status says, what `kedge node abandon` does, and the dead node's return."""
import os
import sys
import unittest
from typing import Any

import disks
import harness
import witnessed

sys.path.append(harness.ROOT + "/tests/reference")
from reference_site import DEADLINE, MIB, SiteWithoutGuests  # noqa: E402

DISKS = "disks: [{name: root, size: 32MiB}, {name: data, size: 4MiB}]\n"


def alerts(c: harness.Cluster, i: int, code: str) -> list[dict[str, Any]]:
    return c.alerts_with(code, i)


def replica(c: harness.Cluster, i: int, volume: str, node: int) -> dict[str, Any]:
    return next(r for r in disks.volume(c, i, volume)["replicas"] if r["node"] == "n%d" % node)


def plan(c: harness.Cluster, i: int, node: int) -> dict[str, tuple[str, str]]:
    effects = c.kedge(i, "node", "abandon", "n%d" % node, "--dry-run")["effects"]
    return {effect["name"]: (effect["effect"], effect["text"]) for effect in effects}


class OutdatedPair(unittest.TestCase):
    slow = True

    def test_one_command_continues(self) -> None:
        c = self.enterContext(witnessed.Witnessed("outdated", guests=True))
        c.wait_for(lambda: all(n["disk_free_bytes"] for n in c.status(1)["nodes"][:2]), DEADLINE, "disks")
        dead = c.create("till", extra=DISKS)
        left, name, names = 3 - dead, "n%d" % dead, ("archive.root", "till.data", "till.root")
        # After a takeover it would not count as unchanged, so its primary must be on the node that fails last.
        c.apply(1, c.vm_yaml("archive", run=False, extra="disks: [{name: root, size: 4MiB, nodes: [%s]}]\n" % name))
        c.wait_for(lambda: all(disks.is_whole(c, 1, volume) for volume in names), DEADLINE, "all is in sync")
        self.assertEqual(disks.volume(c, 1, "archive.root")["primary"], name)
        self.assertIn("is up", c.command(1, "node", "abandon", name, "--dry-run", check=False).stderr)
        c.kill_node(left)
        c.wait_for(lambda: all(disks.in_sync(c, dead, volume) == [name] for volume in names), DEADLINE, "one is left")
        written = disks.last_written(c, "till", dead)
        c.wait_for(lambda: disks.last_written(c, "till", dead) > written, DEADLINE, "the guest writes alone")
        os.mkdir(c.root + "/nas")
        c.apply(dead, "{kind: backup-target, name: nas, type: directory, path: %s/nas}" % c.root)
        c.command(dead, "backup", "run", "till", "--target", "nas", timeout=DEADLINE)
        c.kill_node(dead)
        harness.set_option(c.node(left).dir + "/kedge.conf", "volumes", "replace-after", "10s")
        c.start(left)

        c.wait_for(lambda: "till.root" in str(c.status(left)["alerts"]) and "2 more" in
                   str(alerts(c, left, "replicas-outdated")), DEADLINE, "the alert counts all three")
        (alert,) = alerts(c, left, "replicas-outdated")
        self.assertIn("kedge node abandon %s --dry-run" % name, alert["remedy"])
        self.assertIn("no in-sync replica is reachable", disks.volume(c, left, "till.root")["problem"])
        self.assertEqual([replica(c, left, "till.root", dead)[key] for key in ("state", "reachable")],
                         ["in-sync", False])
        effects = plan(c, left, dead)
        self.assertEqual([effects[key][0] for key in ("till", *names)], ["start", "move", "erase", "erase"])
        self.assertIn("since " + disks.volume(c, left, "till.root")["degraded_since"][:19], effects["till.root"][1])
        self.assertIn("NEWER than that replica", effects["till.root"][1])
        force = ("volume", "force", "till.root", "--node", "n%d" % left, "--accept-data-loss")
        self.assertIn("Its newest backup is of 20", c.command(left, *force, check=False).stdout)
        self.assertIn("--accept-data-loss", c.command(left, "node", "abandon", name, check=False).stderr)
        self.assertEqual(disks.in_sync(c, left, "till.root"), [name])

        done = c.kedge(left, "node", "abandon", name, "--accept-data-loss")["volumes"]
        self.assertEqual({v["name"]: (v["forced"], v["replica"]) for v in done},
                         dict(zip(names, [(True, "unchanged"), (True, "outdated"), (True, "outdated")], strict=True)))
        c.wait_for(lambda: c.runs_on("till") == left, DEADLINE, "the VM runs again")
        self.assertEqual(c.vm(left, "archive")["state"], "stopped")
        self.assertEqual(alerts(c, left, "replicas-outdated"), [])
        self.assertIn("nothing needs", c.command(left, "node", "abandon", name, "--dry-run", check=False).stderr)

        harness.set_option(c.node(dead).dir + "/kedge.conf", "volumes", "replace-after", "10s")
        c.start(dead)
        c.wait_for(lambda: all(disks.is_whole(c, left, volume) for volume in names), 2 * DEADLINE, "it is used again")
        self.assertEqual(c.runs_on("till"), left)
        c.wait_for(lambda: sorted(files["volume"] for pool in c.kedge(left, "pool", "show", "default")["pools"]
                                  for files in pool["unused"]) == list(names), DEADLINE, "its old files are listed")


class HalfResynced(unittest.TestCase):
    slow = True

    def test_it_is_named_and_skipped(self) -> None:
        c = self.enterContext(SiteWithoutGuests(name="half-resynced"))
        c.add_volumes(["torn"], "64MiB")
        c.kill_node(2)
        content = c.fill(1, "torn", 64)
        c.limit_ports(10)
        c.start(2)
        c.wait_for(lambda: 0 < (replica(c, 1, "torn", 2)["behind_bytes"] or 0) < 63 * MIB, DEADLINE, "it resyncs")
        c.kill_node(1)
        c.wait_for(lambda: "not all of them consistent" in str(alerts(c, 2, "replicas-outdated")), DEADLINE, "alert")
        self.assertTrue(replica(c, 2, "torn", 2)["half_resynced"])
        (done,) = c.kedge(2, "node", "abandon", "n1", "--accept-data-loss")["volumes"]
        self.assertEqual((done["forced"], done["replica"], done["newest_backup"]), (False, "half-resynced", None))
        force = ("volume", "force", "torn", "--node", "n2", "--accept-data-loss")
        self.assertIn("HALF RESYNCED", c.command(2, *force, check=False).stdout)
        self.assertIn("HALF RESYNCED", c.command(2, *force, "--dry-run").stdout)

        c.limit_ports(1000)
        c.start(1)
        c.wait_synced(["torn"])
        self.assertEqual(c.replica_file(2, "torn").read_bytes(), content * 64)
        self.assertFalse(replica(c, 2, "torn", 2)["half_resynced"])


if __name__ == "__main__":
    harness.main()
