#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Everyday tasks in the web UI. The user types no YAML and uses no shell; the CLI only prepares and verifies.

The tasks share one cluster. Each leaves n1 to n3 up and no guest running."""
import json
import pathlib

import browser
import harness
import tasks_guests
import tasks_operation
import tasks_setup
import test_ui
import web


class Tasks(tasks_guests.GuestTasks, tasks_operation.OperationTasks, tasks_setup.SetupTasks, test_ui.UiCase):
    slow = True
    needs_linux = True
    spare = 2

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.api = web.client(cls.cluster)

    def setUp(self):
        super().setUp()
        self.b.resize(browser.DESKTOP)
        if self.b.find("dialog[open], .editor, .banner"):  # left by a failed task
            self.b.open(self.url())
        self.log_in()

    def spec_of(self, path):
        return self.api.ok("GET", "/v1/" + path)["spec"]

    def provide_image(self, name):
        path = pathlib.Path(self.c.root, name)
        path.write_bytes(name.encode() * 4096)
        self.c.command(1, "image", "add", name, str(path))
        self.addCleanup(self.c.command, 1, "image", "rm", name)

    def provide_vm(self, name, **fields):
        self.c.apply(1, json.dumps({"kind": "vm", "name": name, "memory": "64MiB", "run": False, "networks": [],
                                    "disks": [{"name": "root", "size": "4MiB"}], **fields}))
        self.addCleanup(self.discard_vm, name)

    def discard_vm(self, name):
        self.c.command(1, "vm", "kill", name)
        self.c.delete(name)
        for volume in self.c.status()["volumes"]:
            if volume["name"].startswith(name + "."):
                self.c.command(1, "volume", "rm", volume["name"])

    def power_off(self, i):
        self.c.kill_node(i)
        self.addCleanup(self.power_on)

    def power_on(self):
        for node in self.c.nodes[:self.nodes]:
            if not node.is_running:
                self.c.start(node.number)
        self.c.wait_formed()
        self.c.wait_for(self.c.has_room, 60, "all nodes have reported their disks")


if __name__ == "__main__":
    harness.main()
