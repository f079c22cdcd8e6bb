#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Disks keep their names and their serial numbers. libvirt is the witness; no guest needs to boot."""
import glob
import pathlib
import re

import harness
import previous_release
import stand_ins
import test_backups
from stand_ins import disk, text_of

LONG = "a-disk-with-a-long-name-"


def volume(name):
    return {"kind": "volume", "name": name, "size": "1MiB", "replicas": 1}


def own(name):
    return disk(name, replicas=1)


def define(c, name, *disks):
    c.apply(1, c.vm_yaml(name, run=False, memory="64MiB", extra="networks: []\ndisks: %s\n" % text_of(disks)))


def run(c, *args):
    return c.command(1, *args, timeout=300).stdout


def plugged(c, name):
    """{volume: serial number}"""
    (path,) = glob.glob("%s/libvirt/run/qemu/*%s.xml" % (c.node(1).dir, name))
    text = pathlib.Path(path).read_text("utf-8")
    return dict(re.findall(r"<source protocol='nbd' name='(.*?)'.*?<serial>(.*?)<", text, re.S))


def serials(c, name):
    """In the order of the disks, at a new start."""
    run(c, "vm", "start", name, "--wait")
    found = list(c.wait_for(lambda: plugged(c, name), 30, "libvirt has the domain").values())
    run(c, "vm", "kill", name, "--wait")
    return found


def names(c, name):
    return [d["name"] for d in stand_ins.call(c.node(1), "resource.get", kind="vm", name=name)["spec"]["disks"]]


class Names(test_backups.StoppedVms):
    slow = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.Cluster(1, name=cls.__name__)
        c.wait_for(lambda: c.status(1)["level"] == previous_release.current_level(), 60, "the cluster has its level")
        cls.add_target()

    def test_an_attached_volume_keeps_its_name_everywhere(self):
        c = self.c
        c.apply(1, text_of(volume("old.root")))
        define(c, "web", own("root"), own(LONG + "1"), own(LONG + "2"))
        hashed = serials(c, "web")[2]
        run(c, "vm", "disk", "add", "web", "rescue", "volume=old.root")
        run(c, "vm", "disk", "rm", "web", LONG + "1")
        run(c, "vm", "set", "web", "disks.rescue.size=2MiB")
        expected = ["root", LONG + "2", "rescue"], ["root", hashed, "rescue"]
        self.assertEqual((names(c, "web"), serials(c, "web")), expected)
        text = run(c, "get", "vm", "web")
        self.assertIn("unchanged", c.apply(1, text, True, "--dry-run").stdout)

        run(c, "backup", "run", "web")
        run(c, "vm", "clone", "web", "twin")
        self.erase("web")
        run(c, "restore", "web")
        for name in ("web", "twin"):
            self.assertEqual((names(c, name), serials(c, name)), expected)
        self.assertEqual(run(c, "get", "vm", "web"), text)

        renamed = text.replace("name: rescue", "name: spare")
        self.assertIn("disks.rescue.name", c.apply(1, renamed, True, "--dry-run").stdout)
        c.apply(1, renamed)
        self.assertEqual((names(c, "web")[2], serials(c, "web")), ("spare", expected[1]))
        run(c, "vm", "disk", "rm", "web", "spare")
        run(c, "vm", "disk", "add", "twin", "other", "volume=old.root")
        run(c, "vm", "disk", "rm", "twin", "rescue")
        run(c, "vm", "disk", "add", "twin", "rescue", "volume=twin.rescue")
        run(c, "vm", "disk", "add", "twin", "cidata", "size=1MiB", "replicas=1")
        self.assertRegex(" ".join(serials(c, "twin")[2:]), r"^other rescue cidata-\w+$")

    def test_a_restore_keeps_the_firmware_and_fits_the_longest_names(self):
        c, longest = self.c, "v" * 58
        c.apply(1, text_of(volume("blobs"), volume("w" * 63),
                           stand_ins.vm("efi", run=False, memory="128MiB", firmware="uefi",
                                        disks=[own("root"), {"name": "firmware", "volume": "blobs"}]),
                           stand_ins.vm(longest, run=False, disks=[own("root"), {"name": "data", "volume": "w" * 63}])))
        for name in ("efi", longest):
            with self.subTest(name):
                before = names(c, name)
                c.wait_for(lambda name=name: run(c, "backup", "run", name), 60, "it is backed up")
                self.erase(name)
                run(c, "restore", name)
                self.assertEqual(names(c, name), before)
        run(c, "vm", "clone", "efi", "efi-copy")
        self.assertEqual(len(names(c, "efi-copy")), 2)

    def test_a_replacement_waits_for_its_serial_number(self):
        c = self.c
        c.apply(1, text_of(volume("next"), volume("third")))
        define(c, "hung", own("root"), own("data"))
        run(c, "vm", "set", "hung", "boot.cmdline=acpi=off pci=off")  # it never releases a disk
        run(c, "vm", "start", "hung", "--wait")
        run(c, "vm", "set", "hung", "disks=[{name: root, size: 1MiB}, {name: data, volume: next}, "
                                    "{name: more, volume: third}]")
        c.wait_for(lambda: "third" in plugged(c, "hung"), 60, "the other disk is plugged in")
        self.assertEqual(plugged(c, "hung"), {"hung.root": "root", "hung.data": "data", "third": "more"})
        run(c, "vm", "kill", "hung", "--wait")
        self.assertEqual(serials(c, "hung"), ["root", "data", "more"])

    def test_a_guest_of_the_previous_release_keeps_its_serial_numbers(self):
        c, old = self.c, self.enterContext(previous_release.Cluster(1, "old"))
        disks = own("root"), {"name": "rescue", "volume": "x.root"}, {"name": "data", "volume": "orders"}
        test_backups.wait_ready(old)
        old.apply(1, text_of(volume("x.root"), volume("orders")) + "\n" +
                  test_backups.target_yaml("nas", self.nas, "key: '%s'\n" % self.key))
        define(old, "aged", *disks)
        before = serials(old, "aged")
        run(old, "backup", "run", "aged")
        run(c, "restore", "aged")
        run(c, "restore", "aged", "--as", "copy")
        self.assertEqual([serials(c, name) for name in ("aged", "copy")], [before] * 2)

        old.kill_node(1)
        previous_release.install(old.node(1), harness.BUILD)
        harness.set_option(old.node(1).dir + "/kedge.conf", "upgrade", "way-back", "1s")
        old.start(1)
        old.wait_for(lambda: old.status(1)["level"] == previous_release.current_level(), 60, "the level has risen")
        define(old, "aged", *disks)
        self.assertEqual((names(old, "aged"), serials(old, "aged")), (["root", "rescue", "data"], before))
        define(old, "aged", *disks[:2])
        define(old, "aged", *disks)
        self.assertEqual(serials(old, "aged"), before)


if __name__ == "__main__":
    harness.main()
