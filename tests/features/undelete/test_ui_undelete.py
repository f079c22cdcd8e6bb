#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Deleting a VM with its disks in the web UI, and undoing that. One node; no guest runs."""
import os
from typing import Any

import browser
import harness
import test_backups
import test_ui
from stand_ins import text_of
from test_undelete import stopped


class WrongClick(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls) -> Any:
        return harness.NoGuests(1, name=cls.__name__)

    def delete(self, backup: str) -> None:
        b = self.b
        b.go("vms/till")
        b.choose("More", "Delete")
        b.shows(backup, "dialog")
        b.click(None, "dialog [name=disks]")
        b.shows("This is erased after 24 hours", "dialog")
        b.submit("Delete", confirmation="till")
        b.shows("kept until", "main")

    def test_delete_undelete_and_erase(self) -> None:
        b, c = self.b, self.c
        os.mkdir(c.root + "/nas")
        c.apply(1, test_backups.target_yaml("nas", c.root + "/nas"))
        c.apply(1, text_of({"kind": "network", "name": "back", "managed": True}, stopped("till", networks=["back"])))
        c.wait_for(lambda: c.command(1, "snapshot", "create", "till", "no-backup"), 60, "it has a snapshot")
        before = c.vm(1, "till")
        self.log_in()
        self.delete("till has no backup")
        b.go("volumes")
        b.shows("deleted VM till", "main")
        nic = {"network": "back", "address": before["networks"][0]["address"]}
        c.apply(1, text_of(stopped("other", networks=[nic])))
        b.go("vms")
        b.click("Undelete till")
        b.click("Undelete", "dialog button")
        b.shows("already has the address", "dialog [role=alert]")
        b.click(None, "dialog [name=addresses]")
        b.submit("Undelete")
        self.assertEqual(c.vm(1, "till")["uuid"], before["uuid"])

        c.command(1, "backup", "run", "till", "--target", "nas")
        self.delete("The newest backup of till is")
        b.resize(browser.PHONE)
        self.assertFalse(b.overflow())
        b.shows("deleted ", "main td small.narrow")
        b.click("Keep data till")
        b.submit("Keep")
        self.assertIsNone(c.kedge(1, "vm", "deleted")["vms"][0]["erase_at"])
        b.click("Erase now till")
        b.submit("Erase", confirmation="till")
        b.wait(lambda: "Deleted VMs" not in b.text("main"), "the VM is no longer listed")
        c.wait_for(lambda: [v["name"] for v in c.kedge(1, "volume", "ls")["volumes"]] == ["other.root"], 30,
                   "it is erased")


if __name__ == "__main__":
    harness.main()
