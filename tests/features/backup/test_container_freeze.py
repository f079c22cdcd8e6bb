#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Freezing a container through kedge-init. e2fsprogs is the witness."""
import json
import subprocess

import disks
import harness
import registry
import rpc
import test_containers

WRITER = "echo ready; while :; do date >/srv/clock; sleep 0.1; done"


class ContainerFreeze(test_containers.Containers):
    slow = True
    nodes = 1

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.open_registry()
        cls.log_in()
        image = cls.registry.push("shop:1", [registry.busybox({"srv": None})], Cmd=["/bin/sh", "-c", WRITER])
        cls.run_kedge("apply", "-f", "-", "--wait", text=json.dumps({
            "kind": "vm", "name": "shop", "memory": "128MiB", "networks": [],
            "disks": [{"name": "prices", "size": "64MiB"}],
            "container": {"image": image, "space": "4MiB", "mounts": ["prices:/srv"]}}))
        cls.cluster.wait_for(lambda: "ready" in cls.run_kedge("vm", "logs", "shop"), 300, "it runs", poll=1)

    def inside(self, script: str) -> str:
        return str(self.run_kedge("vm", "exec", "shop", "--", "sh", "-c", script))

    def agent(self, command: str) -> object:
        pki = self.c.node(1).dir + "/pki/admin"
        client = rpc.Client(self.c.node(1).listen, pki + ".crt", pki + ".key", timeout=60)
        self.addCleanup(client.close)
        error, result = client.call("vm.agent", name="shop", command=json.dumps({"execute": command}))
        self.assertIsNone(error)
        return json.loads(result["answer"])["return"]

    def test_a_snapshot_has_the_file_that_was_just_saved(self) -> None:
        self.inside("echo next year >/srv/list")
        self.assertNotIn("warning", self.c.kedge(1, "snapshot", "create", "shop", "saved"))
        self.assertTrue(self.c.kedge(1, "snapshot", "ls", "shop")["snapshots"][-1]["frozen"])
        self.inside("echo later >/srv/list && sync")
        self.run_kedge("restore", "shop@saved", "--as", "copy")
        features, content = (subprocess.run(["debugfs", "-c", "-R", request, disks.data(self.c, 1, "copy.prices")],
                                            capture_output=True, text=True, check=True).stdout
                             for request in ("features", "cat /data/list"))
        self.assertNotIn("needs_recovery", features)
        self.assertEqual(content, "next year\n")

    def test_it_thaws_itself_if_its_node_does_not(self) -> None:
        self.assertGreater(self.agent("guest-fsfreeze-freeze"), 1)
        self.assertEqual(self.agent("guest-fsfreeze-status"), "frozen")
        self.inside("echo thawed >/srv/late")
        self.assertIn("thawing the file systems", self.run_kedge("vm", "logs", "shop"))
        self.assertEqual(self.agent("guest-fsfreeze-thaw"), 0)


if __name__ == "__main__":
    harness.main()
