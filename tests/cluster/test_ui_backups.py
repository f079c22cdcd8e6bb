#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Backups in the web UI, in headless Chromium. Two clusters of one node share a target; no guest runs."""
import glob
import json
import os
import pathlib
import random

from selenium.webdriver.common.keys import Keys

import browser
import disks
import harness
import test_ui
import web
from test_ui import MARKUP, PASSWORD

MIB = 1 << 20
POINTS = "[data-points] tbody"


class Backups(test_ui.UiCase):
    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name=cls.__name__)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        cls.add_user("otto", "operator")
        cls.add_user("vera", "viewer")
        c.wait_for(lambda: c.status()["level"] >= 7, 30, "the cluster has its level")
        cls.image = random.Random(1).randbytes(MIB)
        pathlib.Path(c.root, "image").write_bytes(cls.image)
        c.command(1, "image", "add", "noise", c.root + "/image")

    def setUp(self):
        super().setUp()
        self.b.resize(browser.DESKTOP)

    def define(self, vm, extra=""):
        self.c.apply(1, "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\nnetworks: []\n"
                        "disks: [{name: root, size: 1MiB, image: noise, replicas: 1}]\n%s" % (vm, extra))
        self.c.wait_for(lambda: not disks.volume(self.c, 1, vm + ".root")["filling"], 60, "the disk is initialized")

    def add_target(self, name, directory=None):
        path = os.path.join(self.c.root, directory or name)
        os.mkdir(path)
        self.c.apply(1, "kind: backup-target\nname: %s\ntype: directory\npath: %s\n" % (name, json.dumps(path)))
        self.addCleanup(self.c.command, 1, "backup-target", "rm", name)
        self.c.command(1, "backup", "key", "export", name)
        return path

    def add_policy(self, name, fields):
        self.c.apply(1, "kind: backup-policy\nname: %s\n%s" % (name, fields))
        self.addCleanup(self.c.command, 1, "backup-policy", "rm", name)

    def points(self, vm):
        return self.c.kedge(1, "backup", "ls", vm)["points"]

    def confirm(self, label, outcome=None):
        """Confirms the open dialog, and waits for the message about the job's outcome."""
        self.b.record_toasts()
        self.b.click(label, "dialog > form > .actions button")
        self.b.wait(lambda: not self.b.find("dialog"), "the dialog closes")
        if outcome:
            self.b.wait(lambda: any(text.startswith(outcome) for text in self.b.toasts()),
                        "a message reports %r" % outcome)

    def act(self, label):
        self.b.click(selector="[aria-label^='%s']" % label)

    def content_of(self, c, vm):
        return pathlib.Path(disks.data(c, 1, vm + ".root")).read_bytes()

    def test_snapshots_rollback_and_copies(self):
        b, c = self.b, self.c
        self.add_target("nas")
        self.define("web")
        self.log_in("otto")
        b.go("vms/web/backups")
        b.click("Create snapshot")
        b.click("Create snapshot")
        b.shows("Name is required", "dialog [role=alert]")
        b.fill("name", "golden")
        self.confirm("Create snapshot", "Snapshot golden of web succeeded")
        b.click("Back up now")
        self.confirm("Back up", "Backup of web succeeded")
        golden, newest = self.points("web")
        b.shows(newest["id"][:12], POINTS)
        self.assertEqual(b.texts(POINTS + " td:last-child button"),
                         ["Restore", "Roll back", "Restore", "Roll back", "Delete"])
        b.script("document.querySelector(arguments[0]).focus()", POINTS + " button")
        b.press(Keys.ARROW_DOWN)
        b.wait(lambda: b.find(POINTS + " tr:last-child :focus"), "the focus moves to the next point")

        c.command(1, "vm", "start", "web")
        self.act("Roll back golden")
        b.shows("All disks of web return to the snapshot golden", "dialog")
        b.click("Shut down")
        b.wait(lambda: not b.find(".note"), "the VM is stopped")
        self.confirm("Roll back", "Rollback of web succeeded")
        b.shows("before-rollback-", POINTS)
        b.shows("Rollback web succeeded web@" + golden["id"][:12], "[data-jobs]")

        self.act("Restore golden")
        b.fill("name", "web")
        b.click("Restore")
        b.shows("A VM named web already exists", "dialog [role=alert]")
        b.fill("name", "old")
        self.confirm("Restore", "Restore of web as old succeeded")
        b.click("Clone")
        self.confirm("Clone", "Cloning web as web-clone succeeded")
        for copy in ("old", "web-clone"):
            self.assertEqual(self.content_of(c, copy), self.image)
            self.assertNotEqual(c.vm(1, copy)["uuid"], c.vm(1, "web")["uuid"])

        self.act("Delete golden")
        self.confirm("Delete", "Deletion of snapshot golden of web succeeded")
        b.wait(lambda: "golden" not in b.text(POINTS), "the snapshot disappears")
        self.assertNotIn(golden, self.points("web"))

        self.log_in("vera")
        b.go("vms/web/backups")
        b.shows(newest["id"][:12], POINTS)
        self.assertEqual(b.texts("main td button, main .card > header > .actions > button"), ["Refresh"])
        b.go("backup-targets")
        b.shows("nas directory", "table")
        self.assertEqual(b.texts("main td button, main .button"), [])

    def test_problems_markup_and_phone(self):
        b, vm = self.b, "a-vm-with-a-rather-long-name-for-a-phone"
        path = self.add_target("odd", MARKUP)
        self.define(vm, "labels: {note: %s}\n" % json.dumps(MARKUP))
        self.add_policy("odd", "target: odd\ninterval: 1d\nmatch-labels: {note: %s}\n" % json.dumps(MARKUP))
        self.log_in()
        b.go("backups")
        b.shows(vm + " odd protected", "table")
        b.click(vm)
        self.act("Verify")
        self.confirm("Verify", "Verification of %s succeeded" % vm)
        b.wait(lambda: len(b.texts("[data-protection] td time")) == 2, "the verification has a time")
        self.act("Drill")
        self.confirm("Run drill")
        b.shows("Drill %s running" % vm, "[data-jobs]")  # the guest cannot start
        b.click("Cancel job")
        self.confirm("Cancel job", "Drill of %s was cancelled" % vm)

        pack = max(glob.glob(glob.escape(path) + "/*/*/data/*/*"), key=os.path.getsize)
        os.truncate(pack, 1000)
        self.act("Verify")
        self.confirm("Verify", "Verification of %s failed: %s" % (vm, path))
        b.shows("odd damaged", "table")
        b.shows("Verification %s failed" % vm, "[data-jobs]")
        os.rename(path, path + ".away")
        b.click("Refresh")
        for size in (browser.DESKTOP, browser.PHONE):
            b.resize(size)
            for address, text in {"vms/%s/backups" % vm: MARKUP, "backups": "damaged", "backup-policies": MARKUP,
                                  "backup-targets": MARKUP if size == browser.DESKTOP else "exported",
                                  "repositories": MARKUP}.items():
                b.go(address)
                b.shows(text, "main")
                self.assertEqual((b.texts("#mark, img[src=x]"), b.overflow()), ([], 0), address)

    def test_an_empty_cluster_restores_with_the_downloaded_key(self):
        b, c = self.b, self.c
        path = c.root + "/vault"
        os.mkdir(path)
        self.define("till")
        self.log_in()
        b.go("backup-targets/_new")
        self.create_target(path)
        self.addCleanup(c.command, 1, "backup-target", "rm", "vault")
        b.shows("only this cluster has the key", ".alerts")
        b.download_to(c.root + "/downloads")
        b.click("Download key")
        self.confirm("Download")
        key = b.wait(lambda: next(pathlib.Path(c.root).glob("downloads/*-vault.key")).read_text("ascii"), "the key")
        b.wait(lambda: not b.find(".alerts"), "the alert clears")
        self.assertEqual(key, c.command(1, "backup", "key", "export", "vault").stdout)

        b.go("backup-policies/_new")
        for name, text in {"name": "daily", "target": "vault", "interval": "1d"}.items():
            b.fill(name, text)
        self.act("Add to VMs")
        b.fill("vms.0", "till")
        self.apply("Create backup policy daily")
        self.addCleanup(c.command, 1, "backup-policy", "rm", "daily")
        b.go("backups")
        b.shows("till vault protected", "table")
        uuid = c.vm(1, "till")["uuid"]
        c.delete("till")
        b.shows("till vault VM deleted", "table")
        b.click("till")
        b.shows(self.points("till")[0]["id"][:12], POINTS)

        with harness.NoGuests(1, name="empty") as new:
            new.wait_for(lambda: new.has_room() and new.status()["level"] >= 7, 30, "the cluster is ready")
            new.command(1, "user", "password", "anna", "--role", "admin", text=PASSWORD)
            new.wait_for(web.Client(new.node(1)).is_up, 30, "HTTP is on")
            self.addCleanup(b.driver.get, "about:blank")
            b.open("https://%s/" % new.node(1).listen)
            b.log_in("anna", PASSWORD)
            b.click("Backups")
            b.click("Create a backup target")
            self.create_target(path, key.strip())
            b.go("repositories")
            b.shows("till not in this cluster " + c.status()["id"][:8], "table")
            b.click("till")
            self.act("Restore")
            b.shows("two clusters do not coordinate", "dialog")
            self.confirm("Restore", "Restore of till succeeded")
            self.assertEqual((self.content_of(new, "till"), new.vm(1, "till")["uuid"]), (self.image, uuid))

    def create_target(self, path, key=""):
        for name, text in {"name": "vault", "type": "directory", "path": path, "key": key}.items():
            self.b.fill(name, text)
        self.apply("Create backup target vault")


if __name__ == "__main__":
    harness.main()
