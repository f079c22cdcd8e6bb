#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Projects in the web UI, for an admin and for a member. One node; no guest runs."""
import harness
import history_files
import test_ui

DOCUMENTS = """kind: project
name: shop
quota: {vms: 2}
---
kind: project
name: hidden-team
---
{kind: vm, name: till, project: shop, memory: 64MiB, run: false, disks: [{name: root, size: 1MiB, replicas: 1}]}
---
{kind: vm, name: hidden-vm, project: hidden-team, memory: 64MiB, run: false}
"""


class Projects(test_ui.UiCase):
    slow = True

    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name=cls.__name__)

    def test_an_admin_and_a_member(self):
        b, c = self.b, self.c
        c.wait_for(lambda: c.apply(1, DOCUMENTS), 60, "the projects are defined")
        c.command(1, "user", "password", "otto", "--role", "operator", "--project", "shop", text=test_ui.PASSWORD)
        self.log_in()
        b.go("vms")
        b.shows("hidden-team", "main table")
        b.go("projects/shop")
        b.shows("1 of 2", "main")
        for address, text in (("nodes", "quorum is lost"), ("nodes/n1/vms", "The cluster loses its quorum"),
                              ("vms/till", "cannot run VMs")):  # the placement cards
            b.go(address)
            b.shows(text, "main")
        c.apply(1, "{kind: price-list, name: default, currency: <b>EUR, disk-gib-month: 50000000}")
        c.wait_for(lambda: c.kedge(1, "usage")["total"]["cost"], 60, "there is usage")
        history_files.write_hours(c.node(1), 400, lambda h: {
            history_files.key_of("cluster/"): (1 + h % 24 / 50, 2, 2 ** 32, 2 ** 33, 0.7 + h / 1000, 0.9)})
        b.go("planning")
        for text in ("reaches its limit in", "No move is recommended", "Cost (<b>EUR)"):
            b.shows(text, "main")
        self.assertEqual(len(b.texts("figure.chart")), 7)
        c.command(1, "apply", "-f", harness.ROOT + "/deploy/policies/baseline.yaml")
        b.go("compliance")
        b.shows("spec.disks[root].replicas is 1", "main")

        self.log_in("otto")
        for address, text in (("", "1 of 2"), ("vms", "till"), ("vms/till/backups", "Create snapshot"),
                              ("vms/till", "Disks"), ("volumes", "till.root"), ("networks", "Networks"),
                              ("images", "Upload image"), ("backups", "till"), ("events", "till"), ("nodes/n1", "Role"),
                              ("projects", "shop"), ("planning", "shop")):
            b.go(address)
            b.shows(text, "main")
            self.assertNotRegex(b.text(), "hidden|denied|NaN|undefined|Users", address)
        again = "{kind: vm, name: again, project: shop, memory: 64MiB, run: false}"
        c.apply(1, again)
        c.delete("again")
        c.apply(1, again)
        b.go("vms/again/events")
        b.shows("defined by", "ul.events")
        self.assertEqual(len(b.texts("ul.events li")), 1)
        c.delete("again")
        b.go("apply")
        b.fill("yaml", "{kind: vm, name: second, memory: 64MiB, run: false}")
        b.click("Preview changes")
        b.shows("Create VM second", ".review")
        b.click("Apply", "main button")
        c.wait_for(lambda: (c.vm(1, "second") or {}).get("project") == "shop", 60, "the VM is in the project")
        b.go("vms")
        b.shows("second", "main table")

    def test_a_role_grant(self):
        b, c = self.b, self.c
        c.wait_for(lambda: c.apply(1, "{kind: user, name: temp}"), 60, "the user is defined")
        self.log_in()
        b.go("role-grants")
        b.click("Grant role")
        b.fill("user", "temp")
        b.fill("reason", "<b>ticket</b> 4711")
        b.click("Grant", "dialog button")
        b.shows("<b>ticket</b> 4711", "main table")
        spec = c.kedge(1, "role-grant", "ls")["resources"][0]["spec"]
        self.assertEqual((spec["user"], spec["role"]), ("temp", "operator"))


if __name__ == "__main__":
    harness.main()
