#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Everyday changes from the command line without YAML: create, set, list items, several names, prompts and vm cp."""
import json
import os
import random
import subprocess

import harness
import test_cli
from test_cli import INVALID, KEDGE, NOT_FOUND, VM


class Tasks(test_cli.Case):
    slow = True
    needs_linux = True

    @classmethod
    def setUpClass(cls):
        cls.c = cls.enterClassContext(harness.Cluster(1, name="cli-tasks"))
        cls.c.wait_for(cls.c.has_room, 60, "the node is ready")

    def setUp(self):
        super().setUp()
        self.env["KEDGE_DIR"] = self.c.node(1).dir

    def do(self, line, **more):
        return self.kedge(*line.split(), **more)

    def items(self, what, vm):
        return json.loads(self.do("vm %s ls %s --json" % (what, vm)))

    def on_terminal(self, line, typed, code=0, with_output=False):
        """Returns what the terminal shows."""
        ours, theirs = os.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        os.write(ours, typed.encode() + b"\n")
        done = subprocess.run([KEDGE, *line.split()], env=self.env, stdin=theirs, stderr=theirs,
                              stdout=theirs if with_output else subprocess.DEVNULL, timeout=120, check=False)
        os.write(theirs, b"<end>")
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += os.read(ours, 4096)
        self.assertEqual(done.returncode, code, shown)
        return shown.decode()

    def test_only_a_terminal_gets_plainer_words(self):
        for line, piped, plain in (("capacity", "No node may fail: add", "To survive the failure of a node, add"),
                                   ("node show n1", "disk_room", "disk_capacity")):
            self.assertIn(piped, self.do(line))
            self.assertIn(plain, self.on_terminal(line, "", with_output=True))

    def test_create_and_set(self):
        self.do("volume create books size=1MiB replicas=1 nodes=n1")
        self.assertIn("exists", self.do("volume create books size=2MiB replicas=1", code=test_cli.EXISTS))
        self.do("volume set books size=2MiB labels.shop=12")
        self.assertRegex(self.do("get volume books"), r"(?s)2MiB.*n1.*shop")
        self.assertIn("volume create: ", self.do("volume create other size=much", code=INVALID))
        self.do("secret create token value=-", text="hunter2\n")
        self.do("secret set token description=kept")
        self.assertIn("unchanged", self.do("secret set token value=hunter2"))
        self.do("secret set token token value=-", text="for both")
        self.do("secret set token value=-", code=INVALID)
        self.assertNotIn("hunter2", self.do("secret create value=hunter2", code=INVALID))

    def test_items_leave_the_others_alone(self):
        self.do("apply -f -", text=VM % "web" + "networks: []\n")
        self.do("vm disk add web root --size 1MiB replicas=1")
        self.do("vm disk add web data size=2MiB replicas=1")
        self.do("vm disk add web root --size 1MiB replicas=1", code=INVALID)
        self.do("vm disk rm web root")
        self.assertEqual([disk["name"] for disk in self.items("disk", "web")], ["data"])
        for _ in range(2):
            self.do("vm nic add web lan")
        self.assertIn("several items match", self.do("vm nic rm web lan", code=INVALID))
        self.do("vm nic rm web 0")
        self.assertEqual([nic["slot"] for nic in self.items("nic", "web")], [2], "it keeps its slot and address")
        self.do("vm firewall add web from=any ports=443")
        self.do("vm firewall add web from=any ports=22,53/udp")
        self.assertIn("unchanged", self.do("vm firewall add web ports=53/udp,22/tcp from=any"))
        self.do("vm firewall add web from=any ports=", code=INVALID)
        self.do("vm firewall rm web ports=80", code=NOT_FOUND)
        self.do("vm firewall rm web from=", code=INVALID)
        self.do("vm firewall rm web from=any ports=443")
        self.assertRegex(self.do("vm firewall ls web"), r"\AINDEX +FROM +PORTS\n0 +any +22, 53/udp\n\Z")
        self.assertIn("allows all inbound connections", self.on_terminal("vm firewall rm web 0", ""))
        self.do("vm nic rm web lan")
        self.assertEqual(self.items("nic", "web") + self.items("firewall", "web"), [])

    def test_several_names_and_labels(self):
        self.do("apply -f -", text="---\n".join(VM % name for name in "abc"))
        self.do("vm set a b labels.role=till")
        results = json.loads(self.do("vm set --label role=till vcpus=2 --json"))["results"]
        self.assertEqual([(r["name"], r["result"]["changes"][0]["action"]) for r in results],
                         [("a", "update"), ("b", "update")])
        self.do("vm rm --label role=none", code=NOT_FOUND)
        self.do("vm rm c --label role=till", code=INVALID)
        self.do("vm rm --label role=till --wait --yes")
        self.assertRegex(self.do("vm rm a c", code=NOT_FOUND), r"\Akedge: a: .*\nkedge: c: skipped, .*\n\Z")
        self.do("vm show c")

    def test_prompts(self):
        self.do("apply -f -", text=VM % "db" + "disks: [{name: root, size: 1MiB, replicas: 1}]\n")
        self.assertNotIn("Type", self.on_terminal("vm set db vcpus=2", "no"))
        for line in ("vm set db disks=[]", "vm disk rm db root", "vm rm db"):
            self.assertRegex(self.on_terminal(line, "no", INVALID), r"(?s)root.*Type")
        self.assertEqual(len(self.items("disk", "db")), 1)
        self.on_terminal("vm disk rm db root", "yes")
        self.assertIn("Type 'db.root'", self.on_terminal("volume rm db.root", "yes", INVALID))
        self.assertIn("Type 'any'", self.on_terminal("image rm any", "no", INVALID))
        self.assertNotIn("Type", self.on_terminal("volume rm db.root --yes --wait", "no"))
        self.do("volume show db.root", code=NOT_FOUND)

    def test_files_and_waiting(self):
        self.c.apply(1, self.c.with_agent(self.c.vm_yaml("guest", run=False)))
        self.do("vm start guest --wait")
        self.c.wait_for(lambda: self.c.command(1, "vm", "exec", "guest", "true"), 120, "its agent answers", poll=0.5)
        content = random.Random(1).randbytes(100000)
        (self.home / "sent").write_bytes(content)
        self.do("vm cp sent guest:/")
        self.assertRegex(self.do("vm exec guest -- ls -l /sent"), r"\A-rw-.-..-. ", "others cannot write it")
        self.do("vm cp . guest:/sent", code=INVALID)
        self.assertEqual(json.loads(self.do("vm cp guest:/sent back --json")), {"bytes": len(content)})
        self.assertNotEqual(self.c.command(1, "vm", "cp", "guest:/absent", self.home / "back", check=False).stderr, "")
        self.assertEqual({f.name: f.read_bytes() for f in self.home.iterdir()}, {"sent": content, "back": content})
        before = self.c.vm(1, "guest")["generation"]
        self.do("vm restart guest --hard --wait")
        vm = self.c.vm(1, "guest")
        self.assertEqual((vm["state"], vm["generation"] > before), ("running", True))
        self.do("vm kill guest --wait")
        self.assertEqual(self.c.vm(1, "guest")["state"], "stopped")


if __name__ == "__main__":
    harness.main()
