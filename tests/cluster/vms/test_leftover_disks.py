#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A VM that is created from an image gets a deleted VM's disk only if the request asks for it."""
import json
import pathlib
import unittest

import harness
import stand_ins
import web


class Leftovers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        c = cls.c = cls.enterClassContext(harness.NoGuests(1, name="leftover-disks"))
        image = pathlib.Path(c.root, "image.raw")
        image.write_bytes(b"\x11" * 4096)
        c.command(1, "image", "add", "base", str(image))
        cls.api = web.client(c)

    def volumes(self, vm):
        return {v["name"]: v for v in self.c.kedge(1, "volume", "ls")["volumes"] if v["name"].startswith(vm + ".")}

    def ids(self, vm):
        return {name: v["id"] for name, v in self.volumes(vm).items()}

    def leave(self, name, **root):
        """Creates and deletes a VM. Returns a document without the @root disk's further fields."""
        def document(**more):
            disks = [stand_ins.disk("root", image="base", replicas=1, **more), stand_ins.disk("data", replicas=1)]
            return stand_ins.vm(name, run=False, firmware="uefi", disks=disks)

        self.api.ok("POST", "/v1/vms", document(**root))
        self.c.command(1, "vm", "rm", name, "--wait")
        return document()

    def test_every_way_in_refuses(self):
        document = self.leave("till")
        before, text = self.ids("till"), stand_ins.text_of(document)
        errors = [self.api.request(*request).json["error"] for request in (
            ("POST", "/v1/vms", document), ("PUT", "/v1/vms/till", document), ("POST", "/v1/apply", [document]),
            ("POST", "/v1/apply?dry_run=true", [document]))]
        for line in "apply -f -", "diff -f -", "vm create till --image base", "vm create till --cdrom base --disk 1MiB":
            done = self.c.command(1, *line.split(), "--json-errors", text=text, check=False)
            errors.append(json.loads(done.stderr)["error"])
        for error in errors:
            self.assertIn("'till.root' still has the data of a deleted VM", error["cause"])
            self.assertEqual((error["symbol"], error["remedy"]),
                             ("exists", {"method": None, "params": {"leftover_disks": "set-aside"}}))
        self.assertEqual((self.c.vm(1, "till"), self.ids("till")), (None, before))

    def test_reuse_and_undelete(self):
        document = self.leave("again")
        before = self.ids("again")
        self.c.apply(1, stand_ins.text_of(document), True, "--leftover-disks", "reuse")
        uuid = self.c.vm(1, "again")["uuid"]
        self.c.command(1, "vm", "rm", "again", "--wait")
        self.c.command(1, "vm", "undelete", uuid)
        self.assertEqual({name: v["id"] for name, v in self.volumes("again").items() if v["vm"]}, before)

    def test_new_disks_inherit_nothing_from_those_that_are_set_aside(self):
        document = self.leave("fresh", size="2MiB", backup=False, labels={"old": "yes"})
        before = self.ids("fresh")
        dry = self.api.ok("POST", "/v1/vms?leftover_disks=set-aside&dry_run=true", document)
        self.assertLessEqual({("move", name) for name in before}, stand_ins.effects(dry))
        refused = self.api.request("POST", "/v1/vms?leftover_disks=set-aside", {**document, "networks": ["absent"]})
        self.assertEqual((refused.json["error"]["detail"], self.ids("fresh")), ("reference", before))

        for turn in 1, 2:
            before = {name: volume for name, volume in self.ids("fresh").items() if "-old" not in name}
            created = self.api.ok("POST", "/v1/vms?leftover_disks=set-aside", document)
            self.assertEqual(created["changes"][0]["taken"], [])
            after = self.ids("fresh")
            self.assertEqual({name: after[f"{name}-old{turn}"] for name in before}, before)
            self.assertEqual(len(set(after.values())), 3 * (turn + 1))
            root = self.api.ok("GET", "/v1/vms/fresh")["spec"]["disks"][0]
            self.assertEqual((root.get("backup", True), root.get("labels")), (True, None))
            self.c.command(1, "vm", "rm", "fresh", "--wait")
        self.assertIs(self.api.ok("GET", "/v1/volumes/fresh.root-old1")["spec"]["backup"], False)

    def test_a_disk_that_is_named_or_was_only_detached_keeps_its_data(self):
        document = self.leave("mixed")
        data = self.ids("mixed")["mixed.data"]
        document["disks"][1] = {"name": "data", "volume": "mixed.data"}
        self.c.apply(1, stand_ins.text_of(document), True, "--leftover-disks", "set-aside")
        self.assertEqual((self.ids("mixed")["mixed.data"], "mixed.root-old1" in self.ids("mixed")), (data, True))

        add = "vm", "disk", "add", "mixed", "more", "--size", "1MiB", "replicas=1"
        self.c.command(1, *add)
        more = self.ids("mixed")["mixed.more"]
        self.c.command(1, "vm", "disk", "rm", "mixed", "more")
        self.assertIn("already exists", self.c.command(1, *add, "--leftover-disks", "refuse", check=False).stderr)
        self.c.command(1, *add)
        self.assertEqual(self.ids("mixed")["mixed.more"], more)


if __name__ == "__main__":
    harness.main()
