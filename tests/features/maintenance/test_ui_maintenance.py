#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Guest states, maintenance, notes, silences, health checks and CSV in the web UI. The guests are stand-ins."""
import csv
import json
import os
import pathlib
import signal

import browser
import harness
import stand_ins
import test_ui
from test_silences import CODE, TERMS, raise_alert
from test_silent_guests import PASSES, fails


class Pages(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return stand_ins.Cluster(1, name=cls.__name__)

    def setUp(self):
        super().setUp()
        self.b.resize(browser.DESKTOP)
        self.log_in()

    def create(self, name, **fields):
        self.c.apply(1, json.dumps(stand_ins.vm(name, **fields)))
        self.c.wait_for(lambda: self.c.kedge(1, "availability", name)["rows"], 60, f"{name} has booted")

    def look(self, name):
        """Nothing overflows at either size. KEDGE_TEST_PICTURES names a directory for screenshots."""
        for label, size in ("phone", browser.PHONE), ("desktop", browser.DESKTOP):
            self.b.resize(size)
            self.assertLessEqual(self.b.overflow(), 0, (name, label))
            if directory := os.environ.get("KEDGE_TEST_PICTURES"):
                self.b.driver.save_screenshot(f"{directory}/{name}-{label}.png")

    def test_a_guest_that_stays_down_and_its_note(self):
        b, c = self.b, self.c
        self.create("till", ha=PASSES)
        c.wait_for(lambda: c.vm(1, "till")["guest"] == "up", 30, "it has passed its check")
        console = pathlib.Path(c.node(1).console_log("till"))
        console.parent.mkdir(exist_ok=True)
        console.write_bytes(b"ALERT! <b>/dev/vda1</b> does not exist. Dropping to a shell!\n(initramfs) ")
        c.apply(1, json.dumps(stand_ins.vm("till", ha=fails("1s"))))
        os.kill(c.qemu("till", 1).pid, signal.SIGKILL)
        b.shows("<b>/dev/vda1</b> does not exist", "[data-code=vm-not-responding] pre")
        self.look("overview")
        b.go("vms/till/hardware")
        b.shows("not responding", ".heading")
        b.click(selector="[aria-label='Edit health check']")
        b.submit("Save", **{"start-period": "2h"})
        b.shows("booting", ".heading")
        b.click(selector="[aria-label='Edit health check']")
        b.fill("type", "tcp")
        b.fill("port", "22")
        self.look("check")
        b.click("Save", "dialog button")
        b.shows("the VM has no NIC", "dialog")
        b.submit("Save", type="none")
        b.shows("running", ".heading")

        number = c.wait_for(lambda: next(x["id"] for x in c.kedge(1, "incidents", "till")["incidents"] if x["end"]), 30,
                            "the incident has ended")
        b.go(f"incidents/{number}")
        b.click("Add note")
        b.click(selector="dialog [name=planned]")
        b.submit("Save", note="<i>agreed</i>")
        b.shows("Marked as planned by anna at 127.0.0.1: <i>agreed</i>", ".note")
        self.look("incident")
        b.go("availability")
        b.shows("Marked as planned by anna", "main")
        self.look("availability")

    def test_maintenance_and_silences(self):
        b, c = self.b, self.c
        self.create("db")
        b.go("vms/db")
        b.shows("No guest agent has responded", "main")
        b.choose("More", "Start maintenance")
        b.submit("Start", reason="updates")
        b.navigate("Incidents", "Maintenance")
        b.click("Start maintenance")
        b.fill("subject", "Node n1")
        self.look("start")
        b.submit("Start", reason="new disk")
        b.shows("node n1", "main table")
        b.shows("open until", "main table")
        self.look("maintenance")
        self.assertEqual(len(c.kedge(1, "maintenance-window", "ls")["resources"]), 2)
        for window in c.kedge(1, "maintenance-window", "ls")["resources"]:
            c.command(1, "maintenance", "end", window["name"])

        raise_alert(c, "key")
        c.command(1, "alert", "silence", CODE, "key", *TERMS)
        c.command(1, "secret", "set", "key", "expires=2099-01-01")
        b.navigate("Incidents", "Silences")
        b.shows("not active now", "main table")
        self.look("silences")
        b.click("Unsilence", "main table button")
        b.submit("Unsilence")
        b.shows("No alert is silenced", "main")

    def test_a_list_as_csv(self):
        b = self.b
        self.create("sheet", description='=1+1, "ä"')
        b.go("vms")
        b.shows("sheet", "main table")
        b.download_to(self.c.root)
        b.click("Export CSV")
        file = pathlib.Path(self.c.root, "vms.csv")
        text = b.wait(lambda: file.exists() and file.read_text(encoding="utf-8-sig"), "the download")
        (row,) = (row for row in csv.DictReader(text.splitlines()) if row["Name"] == "sheet")
        self.assertEqual((row["Memory"], row["Description"]), ("32 MiB", '\'=1+1, "ä"'))
        self.look("vms")


if __name__ == "__main__":
    harness.main()
