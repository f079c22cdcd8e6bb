#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The summary of a site has what a successor needs, and no secret. So do the small commands of the routine."""
import os
import pathlib
import re
import subprocess
import unittest
from unittest import mock

import yaml

import harness
import stand_ins

SECRET = "s3cr3t-marker"
OBJECTS = (
    stand_ins.vm("till", notes="Call the vendor.\n# Twice", networks=["lan"], run=False,
                 **{"cloud-init": {"user-data": "#cloud-config\npassword: %s\n" % SECRET}}),
    {"kind": "node-profile", "name": "n1", "notes": "The warranty ends in May."},
    {"kind": "device", "name": "dongle", "type": "usb", "nodes": {"n1": {"id": "0529:0001"}}, "notes": "In port 2"},
    {"kind": "secret", "name": "password", "value": SECRET},
    {"kind": "notification", "name": "ops", "url": "http://127.0.0.1:9/hooks/" + SECRET},
    {"kind": "backup-target", "name": "nas", "type": "directory", "path": "/absent", "notes": "The key is in the safe"})


class Routine(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(1, namespaces=True, name=cls.__name__)
        disk = pathlib.Path(cls.cluster.root, "disk.raw")
        disk.write_bytes(bytes(1 << 20))
        cls.cluster.command(1, "image", "add", "blank", str(disk))

    def test_the_summary(self) -> None:
        c = self.c
        c.apply(1, stand_ins.text_of(*OBJECTS))
        vm, done = c.kedge(1, "vm", "show", "till")["vm"], c.command(1, "site", "summary")
        for fact in (c.node(1).listen, vm["macs"][0], vm["uuid"], "blank", "    # Twice", "warranty", "In port 2",
                     "in the safe", "backup key export", "## kedge access ls", "## kedge notification ls"):
            self.assertIn(fact, done.stdout)
        self.assertNotIn("Missing", done.stdout)
        summary = c.kedge(1, "site", "summary")
        self.assertEqual(summary["objects"]["vm till"]["disk_serials"], ["root"])
        self.assertNotIn(SECRET, done.stdout + str(summary))

    def test_create_accepts_what_set_does(self) -> None:
        c, fields = self.c, ("networks.0.address=10.77.0.20/24", "networks.lan.dns=10.77.0.1", "disks.root.serial=A1")
        c.command(1, "vm", "create", "later", "--image", "blank", "--memory", "32MiB", "run=false")
        c.command(1, "vm", "set", "later", *fields)
        expected = c.command(1, "get", "vm", "later").stdout
        c.command(1, "vm", "rm", "later", "--wait")
        for name, *more in (("plain",), ("named", "--network", "lan"), ("listed", "networks=lan")):
            c.command(1, "vm", "create", name, "--image", "blank", "--memory", "32MiB", "run=false", *more, *fields)
            self.assertEqual(yaml.safe_load(c.command(1, "get", "vm", name).stdout),
                             {**yaml.safe_load(expected), "name": name})
            c.command(1, "vm", "rm", name, "--wait")

    def test_ssh_finds_a_quiet_guest(self) -> None:
        c, ssh = self.c, pathlib.Path(self.c.root, "ssh")
        ssh.write_text('#!/bin/sh\necho "$@"\n', "utf-8")
        ssh.chmod(0o755)
        c.apply(1, stand_ins.text_of(stand_ins.vm("quiet", networks=[{"network": "lan", "address": "10.77.0.21/24"}])))
        self.until(lambda: c.vm(1, "quiet")["state"] == "running", "it runs")
        with mock.patch.dict(os.environ, PATH=c.root + ":" + os.environ["PATH"]):
            self.assertRegex(c.command(1, "vm", "ssh", "quiet").stdout, r" 10\.77\.0\.21\n")


class Suggestions(unittest.TestCase):
    def test_none_is_destructive(self) -> None:
        """A command that can destroy something has a dry run, or asks first."""
        def kedge(*words: str) -> subprocess.CompletedProcess[str]:
            return subprocess.run([harness.BUILD + "/kedge", *words], capture_output=True, text=True, check=False)

        commands = re.findall(r"^### kedge (.*)\n\n.*\n\n(.*)", kedge("manual", "markdown").stdout, re.M)
        destructive = [words for words, summary in commands if re.match(
            r"(?i)(delete|erase|remove|discard|force|revoke|shut|stop|roll)|.*(destroy|lose data)", summary)]
        self.assertGreater(len(destructive), 50)
        for words in destructive:
            suggested = re.findall("did you mean 'kedge (.*)'", kedge(*(words + "x").split()).stderr)
            self.assertFalse(set(suggested) & set(destructive), words)
        self.assertIn("did you mean 'kedge vm start'", kedge("vm", "strat").stderr)


if __name__ == "__main__":
    harness.main()
