#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Backups and the second site in the web UI. Two clusters of one node share a target; no guest runs."""
import glob
import json
import os
import pathlib
import random
import sys

from selenium.webdriver.common.keys import Keys

import browser
import disks
import harness
import test_ui
import web
from test_ui import MARKUP, PASSWORD

sys.path.insert(0, harness.ROOT + "/tests/repository")
import generated_point  # noqa: E402

MIB = 1 << 20
POINTS, PLAN = "[data-points] tbody", "[data-plan=shop]"


class Backups(test_ui.UiCase):
    slow = True

    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name=cls.__name__)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        cls.add_user("otto", "operator")
        cls.add_user("vera", "viewer")
        cls.image = random.Random(1).randbytes(MIB)
        pathlib.Path(c.root, "image").write_bytes(cls.image)
        c.command(1, "image", "add", "noise", c.root + "/image")
        cls.other = other = harness.NoGuests(1, name=cls.__name__ + "-other")
        cls.addClassCleanup(other.close)
        other.wait_for(other.has_room, 30, "the other cluster is ready")
        other.wait_for(lambda: other.command(1, "user", "password", "anna", "--role", "admin", text=PASSWORD), 30,
                       "the password is set")
        other.wait_for(web.Client(other.node(1)).is_up, 30, "HTTP is on")

    def setUp(self):
        super().setUp()
        self.b.resize(browser.DESKTOP)

    def visit(self, c, address):
        """As an admin. The sessions at both clusters are kept, which saves CPU time."""
        b = self.b
        b.origins.add(c.node(1).listen)
        b.driver.get("https://%s/#/%s" % (c.node(1).listen, address))
        b.wait(lambda: b.find(".account, [name=password]"), "the page loads")
        if not b.find(".account b", "anna"):
            b.open(b.driver.current_url)
            b.log_in("anna", PASSWORD)
            b.shows("anna", ".account")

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
        self.c.apply(1, "kind: backup-policy\nname: %s\ninclude: [none]\n%s" % (name, fields))
        self.addCleanup(self.c.command, 1, "backup-policy", "rm", name)

    def points(self, vm):
        return self.c.kedge(1, "backup", "ls", vm)["points"]

    def confirm(self, label, outcome=None):
        """Confirms the open dialog, and waits for the message about the job's outcome."""
        self.b.record_toasts()
        self.b.click(label, "dialog > form > .actions button")
        self.b.wait(lambda: not self.b.find("dialog"), "the dialog closes")
        if outcome:
            self.await_toast(outcome)

    def await_toast(self, start):
        self.b.wait(lambda: any(text.startswith(start) for text in self.b.toasts()), "a message reports %r" % start)

    def act(self, label):
        self.b.click(selector="[aria-label^='%s']" % label)

    def content_of(self, c, vm):
        return pathlib.Path(disks.data(c, 1, vm + ".root")).read_bytes()

    def test_a_shorter_retention_is_confirmed(self):
        b, c = self.b, self.c
        self.add_target("long")
        self.define("books")
        for _ in range(2):
            c.command(1, "backup", "run", "books", "--target", "long")
        old, new = self.points("books")
        self.add_policy("short", "target: long\ninterval: 1d\nvms: [books]\nkeep: {last: 1}\n")
        c.command(1, "backup", "prune", "books")
        self.visit(c, "vms/books/backups")
        b.shows("retention holds 1 point", "table")
        self.act("Shorten retention")
        b.shows(old["id"], "dialog")
        b.fill("confirmation", "books")
        self.confirm("Shorten", "Pruning of books succeeded")
        self.assertEqual(self.points("books"), [new])

    def test_storage_is_replaced(self):
        b, c = self.b, self.c
        path = self.add_target("worn")
        self.add_target("fresh")
        self.define("ledger")
        c.command(1, "backup", "run", "ledger", "--target", "worn")
        self.visit(c, "backup-targets/worn")
        b.click("Copy backups")
        b.fill("to", "fresh")
        self.confirm("Copy backups")
        c.wait_for(lambda: any((job["kind"], job["state"]) == ("backup-copy", "succeeded")
                               for job in c.kedge(1, "job", "ls")["jobs"]), 60, "the copy ends")
        os.rename(path, path + "-broken")
        os.mkdir(path)
        c.refusal(1, "backup-target", "test", "worn")
        self.visit(c, "backup-targets")
        b.shows("lacks this cluster's backups", "table")
        self.visit(c, "backup-targets/worn")
        b.click("Start afresh")
        self.confirm("Start afresh")
        c.wait_for(lambda: [row["target"] for row in c.kedge(1, "backup", "ls")["backups"] if row["vm"] == "ledger"]
                   == ["fresh"], 60, "the missing backups are forgotten")

    def test_older_points_are_on_further_pages(self):
        b, c = self.b, self.c
        path = self.add_target("aged")
        self.define("diary")
        c.command(1, "snapshot", "create", "diary", "first", "--target", "aged")
        generated_point.add_history("%s/%s" % (path, self.points("diary")[0]["repository"]),
                                    c.kedge(1, "backup", "key", "export", "aged")["key"], 2, 2004)
        c.command(1, "backup", "run", "diary", "--target", "aged")
        page = c.kedge(1, "backup", "ls", "diary")
        oldest = c.kedge(1, "backup", "ls", "diary", "--before", page["next"])["points"][0]
        self.visit(c, "vms/diary/backups")
        b.shows("5 older points not shown", "[data-pager]")
        b.click("Older points")
        b.shows(oldest["id"][:12], POINTS)
        b.shows("first", POINTS)
        b.click("Newer points")
        b.shows(page["points"][-1]["id"][:12], POINTS)

    def test_a_site_is_rebuilt(self):
        b, other = self.b, self.other
        path = self.add_target("safe")
        other.apply(1, "{kind: backup-target, name: safe, type: directory, path: %s, key: '%s'}\n---\n"
                       "{kind: volume, name: archive, size: 1MiB, replicas: 1}"
                    % (path, self.c.kedge(1, "backup", "key", "export", "safe")["key"]))
        self.addCleanup(other.command, 1, "backup-target", "rm", "safe")
        for name in ("volume:archive", "site:configuration"):
            other.command(1, "backup", "run", name, "--target", "safe")
        self.visit(self.c, "repositories")
        b.click("Rebuild site")
        b.shows("volume archive", "dialog")
        self.confirm("Rebuild", "Rebuild of the site succeeded")
        b.click("volume:archive")
        self.act("Restore")
        b.fill("name", "archive-2")
        self.confirm("Restore", "Restore of volume:archive succeeded")
        self.assertTrue(disks.volume(self.c, 1, "archive") and disks.volume(self.c, 1, "archive-2"))

    def test_snapshots_rollback_and_copies(self):
        b, c = self.b, self.c
        self.define("web")
        self.log_in("otto")
        b.go("vms/web/backups")
        b.click("Create snapshot")
        b.click("Create snapshot")
        b.shows("Name is required", "dialog [role=alert]")
        b.fill("name", "golden")
        self.confirm("Create snapshot", "Snapshot golden of web succeeded")
        b.shows("In the cluster n1", POINTS)
        self.add_target("nas")
        b.click("Back up now")
        self.confirm("Back up", "Backup of web succeeded")
        golden, newest = self.points("web")
        b.shows(newest["id"][:12], POINTS)
        self.assertEqual(b.texts(POINTS + " td:last-child button"),
                         ["Restore", "Files", "Roll back", "Delete", "Restore", "Files", "Roll back"])

        c.command(1, "vm", "start", "web")
        self.act("Roll back golden")
        b.shows("All disks of web return to the snapshot golden", "dialog")
        b.click("Shut down")
        b.wait(lambda: not b.find(".note"), "the VM is stopped")
        self.confirm("Roll back", "Rollback of web succeeded")
        b.shows("before-rollback-", POINTS)
        b.script("document.querySelector(arguments[0]).focus()", POINTS + " button")
        b.press(Keys.ARROW_DOWN)
        b.wait(lambda: b.find(POINTS + " tr:last-child :focus"), "the focus moves to the next snapshot")
        b.shows("Rollback web succeeded web@" + golden["id"][:12], "[data-jobs]")

        self.act("Restore golden")
        b.fill("name", "web")
        b.click("Restore")
        b.shows("VM 'web' already exists", "dialog [role=alert]")
        b.fill("name", "old")
        self.confirm("Restore", "Restore of web as old succeeded")
        self.assertEqual(self.content_of(c, "old"), self.image)
        self.assertNotEqual(c.vm(1, "old")["uuid"], c.vm(1, "web")["uuid"])

        self.act("Delete golden")
        self.confirm("Delete", "Deletion of snapshot golden of web succeeded")
        b.wait(lambda: "golden" not in b.text(POINTS), "the snapshot disappears")
        self.assertNotIn(golden, self.points("web"))

        c.apply(1, "kind: recovery-plan\nname: shop\ntarget: nas\n"
                   "peer: 4f0c2a9b-e1d3-4c77-88a1-b5e0c6d2f913\nvms: [web]\n")
        self.addCleanup(c.command, 1, "recovery-plan", "rm", "shop")
        b.go("recovery-plans")
        b.shows("web active here", PLAN)
        self.assertEqual(b.texts(PLAN + " :not(.more) > button"), [])

        self.log_in("vera")
        b.go("vms/web/backups")
        b.shows(newest["id"][:12], POINTS)
        self.assertEqual(b.texts("main td button, main .card > header > .actions > button"), ["Refresh"])
        b.go("backup-targets")
        b.shows("nas ok directory", "table")
        b.shows("iB of ", "table")
        self.assertEqual(b.texts("main td button, main .button"), [])

    def test_problems_markup_and_phone(self):
        b, vm = self.b, "a-vm-with-a-rather-long-name-for-a-phone"
        path = self.add_target("odd", MARKUP)
        self.define(vm, "labels: {note: %s}\n" % json.dumps(MARKUP))
        self.add_policy("odd", "target: odd\ninterval: 1d\nmatch-labels: {note: %s}\n" % json.dumps(MARKUP))
        self.visit(self.c, "backups")
        b.shows(vm + " odd protected", "table")
        b.click(vm)
        self.act("Verify")
        self.confirm("Verify", "Verification of %s succeeded" % vm)
        b.wait(lambda: b.find("[data-protection] td:nth-child(6) > time"), "the verification has a time")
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
        b.shows(MARKUP + ": No such file", "[data-points]")
        b.go("backup-targets/odd")
        b.click("Test")
        b.shows("No such file", ".toast.bad")
        for address in ("backup-targets", "vms/%s/backups" % vm, "backups", "backup-policies", "repositories"):
            b.go(address)
            b.shows(MARKUP, "main")
            b.resize(browser.PHONE)  # only now: a phone does not show the location of a target
            self.assertEqual((b.texts("#mark, img[src=x]"), b.overflow()), ([], 0), address)

    def test_an_empty_cluster_restores_with_the_downloaded_key(self):
        b, c = self.b, self.c
        path = c.root + "/vault"
        os.mkdir(path)
        self.define("till")
        self.visit(c, "backup-targets/_new")
        self.create_target(c, path)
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

        new = self.other
        self.visit(new, "backups")
        b.click("Create a backup target")
        self.create_target(new, path, key.strip())
        b.go("repositories")
        b.shows("till not in this cluster " + c.status()["id"][:8], "table")
        b.click("till")
        self.act("Restore")
        b.shows("two clusters do not coordinate", "dialog")
        self.confirm("Restore", "Restore of till succeeded")
        self.assertEqual((self.content_of(new, "till"), new.vm(1, "till")["uuid"]), (self.image, uuid))

        self.visit(c, "repositories/%s/till" % c.status()["id"])
        self.act("Delete all")
        b.click("Delete all")
        b.shows("Type till to confirm", "dialog [role=alert]")
        b.fill("confirmation", "till")
        self.confirm("Delete all", "Deletion of the backups of till succeeded")
        self.assertEqual(glob.glob(path + "/*/till.*/data/*/*"), [])

    def create_target(self, c, path, key=""):
        for name, text in {"name": "vault", "type": "directory", "path": path, "key": key}.items():
            self.b.fill(name, text)
        self.apply("Create backup target vault")
        self.addCleanup(c.command, 1, "backup-target", "rm", "vault")

    def operate(self, label, button, outcome, **fields):
        """Without starting the VMs."""
        self.b.click(label)
        for name, text in fields.items():
            self.b.fill(name, text)
        if label in ("Test", "Fail over", "Fail back", "Resume here"):
            self.b.click(selector="[name=start_vms]")
        self.confirm(button, outcome)

    def sync(self):
        self.b.record_toasts()
        self.b.click("Sync now")
        self.await_toast("Sync of shop succeeded")

    def test_second_site(self):
        b, c, other = self.b, self.c, self.other
        path = self.add_target("link")
        self.define("db")
        self.add_policy("link", "target: link\ninterval: 1d\nvms: [db]\n")
        c.apply(1, "kind: recovery-plan\nname: shop\ntarget: link\npeer: %s\nvms: [db]\n" % other.status()["id"])
        self.addCleanup(c.command, 1, "recovery-plan", "rm", "shop")
        other.apply(1, "kind: backup-target\nname: link\ntype: directory\npath: %s\nkey: '%s'\n"
                       % (path, c.kedge(1, "backup", "key", "export", "link")["key"]))
        self.addCleanup(other.command, 1, "backup-target", "rm", "link")
        c.wait_for(lambda: self.points("db"), 60, "the policy has taken a point")

        self.visit(other, "recovery-plans")
        b.shows(other.status()["id"], ".secret")
        b.click("Create recovery plan")
        self.act("Add to VMs")
        for name, text in {"name": "shop", "target": "link", "peer": c.status()["id"], "vms.0": "db",
                           "description": MARKUP}.items():
            b.fill(name, text)
        self.apply("Create recovery plan shop")
        self.addCleanup(other.command, 1, "recovery-plan", "rm", "shop")
        b.go("recovery-plans")  # the link's text changes with its alerts
        b.shows("db blocked", PLAN)  # these nodes run no guests
        b.click("Test")
        b.click(selector="[name=earlier_point]")
        b.wait(lambda: b.script("return document.querySelector(arguments[0])",  # it is shown in local time
                                "[name=at] [value='%s']" % self.points("db")[0]["time"]),
               "the point is offered").click()
        b.shows("db returns to", "[data-earlier]")
        b.click(selector="[name=start_vms]")
        self.confirm("Start test", "Test of shop succeeded")
        self.assertIn("test failover at " + self.points("db")[0]["time"], str(other.kedge(1, "job", "ls")))
        b.shows("db testing", PLAN)
        self.operate("End test", "End test", "End of the test of shop succeeded")
        self.operate("Fail over", "Fail over", "Failover of shop started")
        b.resize(browser.PHONE)
        b.shows(MARKUP, PLAN)
        self.assertEqual((b.texts("#mark, img[src=x]"), b.overflow()), ([], 0))
        b.resize(browser.DESKTOP)
        self.operate("Fail over", "Fail over", "Failover of shop succeeded", mode="Unplanned", confirmation="shop")
        b.shows("db active here", PLAN)
        self.assertEqual((self.content_of(other, "db"), other.vm(1, "db")["want"]), (self.image, "stopped"))
        other.command(1, "backup", "run", "db", "--target", "link", timeout=300)

        self.visit(c, "recovery-plans")
        self.sync()
        b.shows("db active at both sites", PLAN)
        self.operate("Fail back", "Shut down here", "Failback of shop started")
        other.command(1, "site", "handover", "shop", "--yes", timeout=300)
        b.shows("db active here", PLAN)
        self.operate("Hand over", "Hand over", "Handover of shop succeeded")
        b.shows("This site has handed over", PLAN)
        self.operate("Resume here", "Resume here", "Failover of shop succeeded", confirmation="shop")
        b.shows("db active here", PLAN)
        c.apply(1, "kind: recovery-plan\nname: shop\ntarget: link\npeer: %s\nvms: [db]\nvolumes: [logs]\n"
                % other.status()["id"])
        b.shows("logs volume no point yet", PLAN)


if __name__ == "__main__":
    harness.main()
