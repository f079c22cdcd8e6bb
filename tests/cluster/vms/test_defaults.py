#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A document gets the same sizes and the same Windows hardware as `kedge vm create`."""
import pathlib
import unittest

import harness
import stand_ins
import web


class Defaults(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        c = cls.c = cls.enterClassContext(harness.NoGuests(1, name="defaults"))
        image = pathlib.Path(c.root, "image.raw")
        image.write_bytes(b"\x11" * (2 << 20))
        c.command(1, "image", "add", "base", str(image))
        cls.api = web.client(c)

    def spec(self, name):
        return {**self.api.ok("GET", "/v1/vms/" + name)["spec"], "name": None, "networks": None}

    def test_sizes(self):
        document = {"kind": "vm", "run": False, "disks": [{"name": "root", "image": "base"}]}
        self.c.command(1, "vm", "create", "command", "--image", "base", "run=false")
        self.api.ok("POST", "/v1/vms", {**document, "name": "rest"})
        text = stand_ins.text_of({**document, "name": "file"})
        self.c.apply(1, text, True, "--wait")
        spec = self.spec("command")
        self.assertEqual((spec["memory"], spec["disks"][0]["size"]), (1 << 30, 2 << 20))
        self.assertEqual([self.spec("rest"), self.spec("file")], [spec, spec])

        self.c.wait_for(lambda: self.c.command(1, "volume", "set", "file.root", "size=4MiB", "--wait"), 30,
                        "the volume is initialized, and grows")
        self.c.command(1, "vm", "set", "file", "memory=8GiB")
        self.c.apply(1, text)
        self.api.ok("PUT", "/v1/vms/file", document)
        self.assertEqual((self.spec("file")["memory"], self.spec("file")["disks"][0]["size"]), (8 << 30, 4 << 20))

        for fields, field in ({}, "memory"), ({"disks": [{"name": "root"}]}, "disks.0.size"):
            error = self.api.request("PUT", "/v1/vms/rest", {"kind": "vm", "run": False, **fields}).error
            self.assertEqual((error["symbol"], error["field"]), ("invalid", field))
        self.assertEqual(self.spec("rest"), spec)

    def test_a_template_gives_its_sizes(self):
        for template, field in (({"disks": [{"name": "root", "size": "2MiB"}]}, "template.memory"),
                                ({"size": "nano", "disks": [{"name": "root", "image": "base"}]},
                                 "template.disks.0.size")):
            error = self.api.request("POST", "/v1/vm-sets", {"name": "web", "template": template}).error
            self.assertEqual((error["symbol"], error["field"]), ("invalid", field))

    def test_an_installer_gets_the_memory_that_forms_propose(self):
        self.c.command(1, "vm", "create", "setup", "--cdrom", "base", "--disk", "1MiB", "run=false")
        self.assertEqual((self.spec("setup")["memory"], self.api.ok("GET", "/v1/schema")["presets"]["installer"]),
                         (2 << 30, {"memory": "2GiB"}))

    def test_windows(self):
        document = {"name": "w-rest", "run": False, "cdrom": ["base"], "disks": [{"name": "root", "size": "1MiB"}]}
        self.c.command(1, "vm", "create", "w-command", "--windows", "--cdrom", "base", "--disk", "1MiB", "run=false")
        self.api.ok("POST", "/v1/vms?preset=windows", document)
        spec = self.spec("w-command")
        self.assertEqual((spec["tpm"], spec["memory"], self.spec("w-rest")), (True, 4 << 30, spec))

        self.api.ok("POST", "/v1/vms?preset=windows", {**document, "name": "w-own", "size": "nano", "tpm": False})
        own = self.spec("w-own")
        self.assertEqual((own.get("tpm", False), own["size"], own["firmware"]), (False, "nano", "uefi"))
        refused = self.api.request("POST", "/v1/vms?preset=linux", {**document, "name": "other"})
        self.assertEqual(refused.error["symbol"], "invalid")


if __name__ == "__main__":
    harness.main()
