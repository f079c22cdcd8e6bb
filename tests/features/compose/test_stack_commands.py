#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One command updates a stack, and one removes it."""
import json
import os
import subprocess

import test_compose
from test_services import RoomyWithoutGuests, Services

import harness
import registry


class StackCommands(Services, test_compose.Files):
    slow = True
    cluster_type = RoomyWithoutGuests
    nodes = 1

    def push(self, version):
        self.registry.push("library/app", [registry.layer({"version": version})])

    def load(self, stack, *args):
        plain = {"image": "app", "scale": 0}
        web = plain | {"volumes": ["data:/data"], "environment": ["TOKEN=abc"], "ports": ["80:80"]}
        text = json.dumps({"x-kedge": {"replicas": 1, "disk-size": "64MiB", "memory": "64MiB"},
                           "services": {"web": web, "plain": plain}, "volumes": {"data": None}})
        self.run_kedge("import", str(self.write({"compose.yaml": text})), "--name", stack, *args)
        self.c.wait_for(lambda: not any(v["filling"] for v in self.c.kedge(1, "volume", "ls")["volumes"]), 120,
                        "the disks are initialized")

    def state(self):
        found = {kind: self.run_kedge("get", kind) for kind in ("vm", "network", "load-balancer", "secret")}
        return found | {"volume": {v["name"]: v["id"] for v in self.c.kedge(1, "volume", "ls")["volumes"]}}

    def test_pull(self):
        def digests():
            return {self.c.kedge(1, "vm", "show", vm)["vm"]["container"]["digest"] for vm in ("bar-web", "bar-plain")}

        self.push(b"old")
        self.load("bar")
        old = digests()
        self.push(b"new")
        self.run_kedge("vm", "pull", "--label", "compose-stack=bar", "--dry-run")
        self.assertEqual(digests(), old)
        self.run_kedge("vm", "pull", "--label", "compose-stack=bar")
        self.assertEqual(digests() & old, set())
        self.run_kedge("stack", "rm", "bar", "--volumes")
        self.c.wait_for(lambda: "bar-" not in self.run_kedge("volume", "ls"), 60, "its volumes are erased")

    def test_rm(self):
        self.push(b"old")
        self.load("shop-two", "--address", "10.77.0.81")
        without = self.state()
        self.load("shop", "--address", "10.77.0.80")
        whole = self.state()

        self.assertIn("shop-web.image-data is erased", self.run_kedge("stack", "rm", "shop", "--volumes", "--dry-run"))
        ours, theirs = os.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        os.write(ours, b"no\n")
        declined = subprocess.run([harness.BUILD + "/kedge", "stack", "rm", "shop", "--dir", self.c.node(1).dir],
                                  stdin=theirs, stderr=theirs, timeout=120, check=False)
        self.assertEqual((declined.returncode, self.state()), (2, whole))
        self.run_kedge("volume", "set", "shop-web.image-data", "protect=true")
        with self.assertRaisesRegex(harness.KedgeError, "nothing was removed.*protected"):
            self.run_kedge("stack", "rm", "shop", "--volumes")
        self.run_kedge("volume", "set", "shop-web.image-data", "protect=false")

        result = json.loads(self.run_kedge("stack", "rm", "shop", "--json"))
        self.assertIn({"kind": "volume", "name": "shop-web.image-data"}, result["kept"])
        self.assertEqual(self.state(), without | {"volume": whole["volume"], "secret": whole["secret"]})
        self.load("shop")
        self.assertEqual(self.state()["volume"], whole["volume"])
        self.run_kedge("stack", "rm", "shop")
        self.run_kedge("stack", "rm", "shop", "--volumes")
        self.assertEqual(self.state(), without)
        with self.assertRaisesRegex(harness.KedgeError, "stack 'shop' not found"):
            self.run_kedge("stack", "rm", "shop")


if __name__ == "__main__":
    harness.main()
