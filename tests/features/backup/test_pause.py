#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A pause stops the schedule for its time, is always shown, and excuses only that time."""
import shutil
from typing import Any

import harness
import stand_ins
import test_coverage
from stand_ins import text_of, vm
from test_coverage import WAIT_S, policy


class Pause(test_coverage.Site):
    slow = True

    def row(self, name: str = "till", target: str = "nas") -> Any:
        rows = self.c.kedge(1, "backup", "ls")["backups"]
        return next((row for row in rows if (row["vm"], row["target"]) == (name, target)), {"points": 0})

    def codes(self) -> set[str]:
        return {alert["code"] for alert in self.c.status(1)["alerts"]}

    def advance(self, hours: int) -> None:
        self.restart(1, hours)
        self.wait_ahead(hours)

    def test_a_pause(self) -> None:
        c = self.c
        self.assertIn("no backup policy", self.refused("backup", "pause", "--for", "1h"))
        policies = text_of(policy("hourly", interval="1h"),
                           policy("local", target="builtin", interval="1h", **{"max-age": "10d"}))
        c.apply(1, text_of(vm("till", run=False, disks=[stand_ins.disk("root", replicas=1)])), True, "--wait")
        c.apply(1, policies)
        self.expect_backups("till", "site:configuration")
        c.wait_for(lambda: self.row(target="builtin")["points"], WAIT_S, "there is a snapshot")
        for wrong, text in (((), "requires --for"), (("--for", "91d"), "90 days"), (("x", "--for", "1h"), "named x")):
            self.assertIn(text, self.refused("backup", "pause", *wrong))
        self.assertIn("paused until", c.command(1, "backup", "pause", "--for", "1h", "--dry-run").stderr)
        self.assertNotIn("backup-paused", self.codes())

        paused = c.kedge(1, "backup", "pause", "--for", "10h", "--reason", "new NAS")
        self.assertEqual(paused["policies"], ["hourly"])
        c.apply(1, policies.replace('"1h"', '"61m"') + "\n---\n" + text_of(test_coverage.secret("changed")))
        c.wait_for(lambda: "backup-paused" in self.codes(), WAIT_S, "the status shows it")
        self.advance(5)
        c.wait_for(lambda: self.row(target="builtin")["points"] == 2, WAIT_S, "snapshots continue")
        for name in "till", "site:configuration":
            row = self.row(name)
            self.assertEqual((row["points"], row["overdue"], row["paused_until"], row["next_run"]),
                             (1, False, paused["until"], paused["until"]))
        self.assertIn("paused until", self.run_kedge("backup", "ls"))
        self.assertIn("PAUSED", self.run_kedge("backup-policy", "ls"))
        self.assertIn("new NAS", self.run_kedge("backup-policy", "show", "hourly"))
        self.assertIn('kedge_backup_paused_until_timestamp_seconds{policy="hourly"}', self.run_kedge("metrics"))
        self.assertEqual(self.codes() & {"backup-paused", "backup-overdue"}, {"backup-paused"})

        # It ends by itself. The target is still missing, and only the pause's own time is excused.
        shutil.move(self.nas, self.nas + ".away")
        self.advance(11)
        c.wait_for(lambda: self.row()["failures"], WAIT_S, "the schedule continues")
        self.assertEqual(self.codes() & {"backup-paused", "backup-overdue"}, set())
        self.advance(13)
        c.wait_for(lambda: "backup-overdue" in self.codes(), WAIT_S, "the backup is overdue")

        self.run_kedge("backup", "pause", "hourly", "--for", "3d")
        c.wait_for(lambda: self.row().get("paused_until"), WAIT_S, "it is paused")
        shutil.move(self.nas + ".away", self.nas)
        self.run_kedge("backup", "run", "till")
        self.assertEqual(c.kedge(1, "backup", "resume")["policies"], ["hourly"])
        self.assertEqual(c.kedge(1, "backup", "resume")["policies"], [])
        c.wait_for(lambda: self.row("site:configuration")["points"] > 1, WAIT_S, "the missed backup is taken")
        self.assertIn("resumed by", self.run_kedge("events"))


if __name__ == "__main__":
    harness.main()
