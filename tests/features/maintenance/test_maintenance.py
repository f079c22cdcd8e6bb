#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Maintenance windows and notes decide what counts as planned. The guests are stand-ins."""
import csv
import json
import re
import time

import harness
import observer
import test_silent_guests
from test_incidents import MESSAGE_S


class Case(test_silent_guests.Case):
    def crash(self, vm, count=1):
        self.kill_qemu(vm)
        return self.ended(vm, "exit", count=count)

    def start_window(self, name, *args):
        self.kedge("maintenance", "start", *args, "--for", "1h", "--name", name, "--reason", "updates")
        self.addCleanup(self.c.command, self.via, "maintenance", "end", name, check=False)

    def context(self, name, *grant):
        self.c.command(1, "cert", "issue", name, *grant, "--output", f"{self.c.root}/{name}")
        return "--context", f"{self.c.root}/{name}"

    def is_planned(self, row):
        return self.kedge("incident", "show", str(row["incident"]))["incident"]["planned"]


class OneNode(Case):
    nodes = 1

    def test_a_window_covers_its_vms_until_it_ends(self):
        c, sent = self.c, self.receiver("hook")
        self.create_up("till")
        self.create("tagged", labels={"os": "windows"})
        self.create("other")
        self.start_window("work", "till")
        hour = time.gmtime(time.time() + 9 * 3600).tm_hour
        c.apply(1, json.dumps({"kind": "maintenance-window", "name": "nightly", "match-labels": {"os": "windows"},
                               "window": f"{hour:02}:00-{(hour + 2) % 24:02}:00 Asia/Tokyo"}))
        self.assertRegex(c.command(1, "maintenance-window", "ls").stdout, r"(?m)^nightly .* open ")
        planned, unplanned = [self.crash("till"), self.crash("tagged")], self.crash("other")
        self.until(lambda: sent(unplanned), "the other VM's crash is sent")
        self.assertEqual([(self.is_planned(row), sent(row)) for row in planned], [(True, [])] * 2)
        self.assertRegex(c.command(1, "availability").stdout,
                         "till, incident .* by the maintenance window work: updates")
        self.assertEqual(self.kedge("incidents", "tagged")["incidents"], [])

        self.break_guest("till", "1s")
        self.until(lambda: self.alert("vm-not-responding", "till")["silence"]["window"] == "work", "it is withheld")
        self.kedge("maintenance", "end", "work")
        self.assertNotIn("silence", self.alert("vm-not-responding", "till"))
        self.until(lambda: not self.records("till", "exit")[1]["planned"], "what outlasts the window is an outage")
        self.set_check("till", test_silent_guests.PASSES)
        overrun = self.ended("till", "exit", count=2)
        self.until(lambda: sent(overrun), "it is sent")
        self.assertEqual(list(observer.disagreements(c.node(1))), [])

    def test_a_scheduled_window_covers_no_older_alert(self):
        self.create("kiosk")
        self.until(lambda: self.alert("volume-degraded", "kiosk.root")["since"], "the volume lacks a replica")
        self.start_window("later", "--all", "--at", time.strftime("%FT%TZ", time.gmtime(time.time() + 3)))
        self.until(lambda: re.search(r"(?m)^later .* open ", self.c.command(1, "maintenance-window", "ls").stdout),
                   "it opens")
        self.assertNotIn("silence", self.alert("volume-degraded", "kiosk.root"))

    def test_a_note(self):
        c, otto = self.c, self.context("otto", "--role", "operator", "--project", "default")
        self.create("db")
        row = self.crash("db")
        number, before = str(row["incident"]), self.month("db")["downtime_sec"]
        refused = c.command(1, "incident", "note", number, "x", *self.context("vera", "--role", "viewer", "--project",
                                                                              "default"), check=False)
        self.assertIn("requires the role operator in its project", refused.stderr)
        self.assertEqual(c.command(1, "incident", "note", number, "a\nb", check=False).returncode, 2)
        c.command(1, "incident", "note", number, "x", "--planned", "--dry-run")
        self.assertFalse(self.is_planned(row))
        c.command(1, "incident", "note", number, "=agreed <b>", "--planned", *otto)
        (line,) = csv.DictReader(c.command(1, "availability", "db", "--csv").stdout.splitlines())
        self.assertAlmostEqual(float(line["marked_planned_sec"]), row["duration_ms"] / 1000, delta=0.01)
        self.assertAlmostEqual(float(line["downtime_sec"]), before - row["duration_ms"] / 1000, delta=0.01)
        for report in ("availability",), ("incident", "show", number), ("events", "vm/db"):
            self.assertIn("arked as planned by otto at 127.0.0.1: =agreed <b>", c.command(1, *report).stdout)
        self.until(lambda: f"incident={number} note==agreed <b> planned" in str(self.kedge("audit", "ls")), "audited")
        self.assertEqual(list(observer.disagreements(c.node(1))), [])
        c.command(1, "incident", "note", number, "it was not", "--unplanned")
        self.assertEqual(self.month("db")["downtime_sec"], before)

    def test_labels_select_in_one_project(self):
        self.c.apply(1, "{kind: project, name: shop}\n---\n"
                        "{kind: vm, name: cash, project: shop, memory: 64MiB, run: false, labels: {app: pos}}")
        for name, args, warning in (("here", (), "covers 0 VMs of project 'default'.* --project shop"),
                                    ("there", ("--project", "shop"), "^$")):
            done = self.c.command(1, "maintenance", "start", "--label", "app=pos", "--for", "1h", "--name", name, *args)
            self.addCleanup(self.c.command, 1, "maintenance", "end", name)
            self.assertRegex(done.stderr, warning)

    def test_only_an_admin_ends_a_window_of_the_site(self):
        olga = self.context("olga", "--role", "operator")
        self.start_window("power", "--all")
        for args in (("maintenance", "end", "power"), ("maintenance-window", "rm", "power"),
                     ("maintenance-window", "set", "power", "site=false", "match-labels.a=b")):
            self.assertIn("role admin", self.c.refusal(1, *args, *olga).stderr)
        self.kedge("maintenance", "end", "power")

    def test_rights_and_refusals(self):
        c = self.c
        c.apply(1, "kind: project\nname: lab\n")
        self.create("ours")
        for start, closes in ("2037-03-28", "2037-03-29T02:00"), ("2037-10-24", "2037-10-25T03:00"):  # clocks change
            c.apply(1, "{kind: maintenance-window, name: weekly, vms: [ours], window: Sun 01:00-04:00 Europe/Berlin, "
                       f"start: '{start}T00:00:00Z'}}")
            self.assertIn(closes, c.command(1, "maintenance-window", "ls").stdout)
        stranger = self.context("stranger", "--role", "operator", "--project", "lab")
        for args, text in ((("--all", *stranger), "role admin"), (("--node", "n1", *stranger), "role admin"),
                           (("ours", *stranger), "not found"), (("--node", "n9"), "not found"), ((), "name VMs"),
                           (("ours", "--name", "weekly"), "permanent"), (("ours", "--at", "2020-01-01"), "has passed"),
                           (("ours", "--at", "25:00"), "invalid time")):
            self.assertIn(text, c.command(1, "maintenance", "start", *args, "--for", "1h", check=False).stderr)
        for fields, text in (({}, "needs an end"), ({"window": "daily"}, "never close"), ({"end": "soon"}, "a time"),
                             ({"end": "2199-01-01T00:00:00Z"}, "90 days")):
            document = json.dumps({"kind": "maintenance-window", "name": "bad", "site": True, **fields})
            self.assertIn(text, c.apply(1, document, False).stderr)
        c.apply(1, "{kind: maintenance-window, name: theirs, project: lab, vms: [ours], window: '00:00-23:59'}")
        self.assertIn("not found in project", self.kedge("maintenance-window", "show", "theirs")["health"]["reason"])
        row = self.crash("ours")
        c.holds_for(lambda: not self.is_planned(row), 1.5, "another project's window covers nothing")
        c.apply(1, "{kind: maintenance-window, name: past, site: true, end: '2020-01-01T00:00:00Z', temporary: true}")
        self.until(lambda: "past" not in c.command(1, "maintenance-window", "ls").stdout, "it is deleted")


class Nodes(Case):
    slow = True
    nodes = 3

    def test_only_the_window_of_a_node_covers_its_failure(self):
        people = self.inbox("ops", delay="0s")
        first = self.create("till")
        self.wait_armed()
        self.via = first % 3 + 1
        self.start_window("guest", "till")
        self.power_off(first)
        self.assertFalse(self.is_planned(self.ended("till", "node-lost")))
        self.until(lambda: people, "the failure is sent")
        self.power_on(first)
        self.wait_armed()
        self.until(lambda: "all clear" in people[-1]["title"], "all is clear")

        second, self.via = self.c.node(self.c.qemus("till")[0].node).number, first
        self.start_window("node", "--node", f"n{second}")
        people.clear()
        # A leader that fails before it has recorded a delivery makes the next one repeat the message.
        self.c.holds_for(lambda: not people, 2 * MESSAGE_S, "the window itself is no message")
        self.power_off(second)
        row = self.ended("till", "node-lost", count=2)
        self.until(lambda: self.is_planned(row) and self.alert("node-down", f"n{second}")["silence"], "it is planned")
        self.c.holds_for(lambda: not people, 3 * MESSAGE_S, "nothing is sent")
        self.kedge("maintenance", "end", "node")
        self.until(lambda: f"node-down n{second}" in people[0]["title"], "what outlasts the window is sent")
        self.power_on(second)


if __name__ == "__main__":
    harness.main()
