#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Instant restores in the web UI."""
import re
from typing import Any

import browser
import harness
import test_instant
import web
from replicated import run
from test_ui import PASSWORD


class Pages(test_instant.Case):
    slow = True

    def visit(self, address: str) -> Any:
        c = self.c
        c.command(1, "user", "password", "anna", "--role", "admin", text=PASSWORD)
        c.wait_for(web.Client(c.node(1)).is_up, 30, "HTTP is on")
        b = browser.Browser(c)
        self.addCleanup(b.close)
        b.open(f"https://{c.node(1).listen}/")
        b.log_in("anna", PASSWORD)
        b.shows("anna", ".account")
        b.go(address)
        return b

    def watch(self, b: Any, vm: str) -> None:
        """The VM's page says what it depends on, and for how long."""
        self.c.wait_for(lambda: self.c.qemus(vm), test_instant.PATIENCE_S, "it runs")
        b.go("vms/" + vm)
        b.shows("the VM depends on the backup target and gets no backups", "main")
        b.wait(lambda: re.search(r"\d+ ?% of \d+", b.text("main")), "the progress is shown")
        self.guest.volume = vm + ".root"
        b.wait(lambda: self.guest.work(self.rng, 1) or re.search(r"about \d+ min", b.text("main")), "an estimate")
        self.is_complete.set()
        b.wait(lambda: "depends on" not in b.text("main"), "the notes disappear")
        self.guest.check_all()
        self.assertEqual(b.errors(), [])

    def test_a_restore(self) -> None:
        b = self.visit("vms/till/backups")
        self.withhold()
        b.click(selector="[aria-label^='Restore']")
        b.shows("The copy is stopped", "dialog")
        b.click(selector="[name=instant]")
        b.shows("The copy starts at once", "dialog")
        b.shows("depends on the backup target bucket", "dialog")
        b.submit("Restore", name="copy")
        self.watch(b, "copy")

    def test_a_rollback(self) -> None:
        run(self.c, "vm", "kill", "till", "--wait")
        b = self.visit("vms/till/backups")
        self.withhold()
        b.click(selector="[aria-label^='Roll back']")
        b.shows("The VM stays stopped", "dialog")
        b.click(selector="[name=instant]")
        b.shows("The VM starts at once on new disks", "dialog")
        b.submit("Roll back")
        self.watch(b, "till")

    def test_one_disk_and_a_pause(self) -> None:
        c = self.c
        run(c, "vm", "kill", "till", "--wait")
        b = self.visit("vms/till/backups")
        b.click(selector="[aria-label^='Restore']")
        b.fill("restore", "One disk, as a volume")
        b.shows("A volume is created", "dialog")
        b.submit("Restore", disk="data", name="rescued")
        c.wait_for(lambda: [job["state"] for job in c.kedge(1, "job", "ls")["jobs"] if job["object"] == "rescued"]
                   == ["succeeded"], test_instant.PATIENCE_S, "the disk is restored")
        self.assertIn("rescued", run(c, "volume", "ls"))
        b.click(selector="[aria-label^='Roll back']")
        b.shows("All disks of till", "dialog")
        b.wait(lambda: "data" in b.text("dialog"), "the disks are offered")
        b.fill("disk", "data")
        b.shows("Only the disk data", "dialog")
        b.submit("Roll back")
        c.wait_for(lambda: [job["state"] for job in c.kedge(1, "job", "ls")["jobs"]
                            if job["kind"] == "backup-rollback" and " disk data " in job["summary"]] == ["succeeded"],
                   test_instant.PATIENCE_S, "the disk is rolled back")
        c.apply(None, "{kind: backup-policy, name: all, target: bucket, include: [none]}")
        b.go("backup-policies")
        b.click(selector="[aria-label='Pause all']")
        b.submit("Pause", reason="new NAS")
        b.shows("paused until", "main")
        b.go("backups")
        b.shows("new NAS", "main")
        b.click(selector="[aria-label='Resume all']")
        b.submit("Resume")
        b.wait(lambda: "paused" not in b.text("main"), "the pause has ended")
        self.assertEqual(b.errors(), [])

    def test_a_rebuild(self) -> None:
        old = self.c
        old.apply(None, "{kind: backup-policy, name: all, target: bucket, include: [configuration]}")
        run(old, "backup", "run", "site:configuration")
        self.second_site()
        old.kill_node(1)
        b = self.visit("repositories")
        self.withhold()
        b.click("Rebuild site")
        b.shows("vm till", "dialog")
        b.click(selector="[name=instant]")
        b.submit("Rebuild")
        self.watch(b, "till")


if __name__ == "__main__":
    harness.main()
