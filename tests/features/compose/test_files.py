#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Who can read the files of a container, and how they reach a second site."""
import json
import subprocess

import stacks

import encrypted
import harness

PRIVATE = "key-" + "7f3a" * 8


class Files(stacks.Stacks):
    namespaces = False

    def document(self, name, **more):
        files = [{"path": "/keys", "source": str(self.directory)},
                 {"path": "/key", "source": str(self.directory / "key"), "mode": "read-only"}]
        return json.dumps({"kind": "vm", "name": name, "memory": "160MiB", "networks": [],
                           "disks": [{"name": "keys", "size": "64MiB"}], **more,
                           "container": {"image": "docker://" + self.push("1"), "space": "4MiB",
                                         "mounts": ["keys:/keys"], "files": files}})

    def apply(self, name, **more):
        return self.run_kedge("apply", "-f", "-", "--wait", "--timeout", "280", text=self.document(name, **more))

    def context(self, role):
        path = f"{self.c.root}/{role}.kedge"
        self.run_kedge("cert", "issue", role, "--role", role, "--output", path)
        return path


class Protection(Files):
    slow = True

    def stored(self, text):
        return subprocess.run(["grep", "-rlaF", "-Dskip", text, self.c.node(1).dir], capture_output=True, text=True,
                              check=False).stdout

    def test_files_are_as_private_as_secrets(self):
        self.begin("keys")
        self.write({"key": "public-control"})
        self.apply("plain")
        self.shell("sync", "plain")
        self.run_kedge("vm", "stop", "plain", "--wait")
        self.assertIn("/volumes/", self.stored("public-control"))

        self.enterContext(encrypted.enable(self.c))
        self.write({"key": PRIVATE})
        with self.assertRaisesRegex(harness.KedgeError, "would store the files in plaintext"):
            self.apply("plain")
        self.apply(self.vm)
        self.assertEqual(self.shell("sync; cat /key /keys/key"), PRIVATE * 2)
        self.assertEqual(self.stored(PRIVATE), "")
        printed = self.run_kedge("get", "vm", self.vm)
        self.assertNotRegex(printed, "kedge-files|source")
        self.assertIn("unchanged", self.run_kedge("apply", "-f", "-", text=printed))
        with self.assertRaisesRegex(harness.KedgeError, "secret"):
            self.run_kedge("vm", "set", self.vm, "container.command=[cat, /key]", "--context", self.context("operator"))


class SecondSite(Files):
    slow = True

    def test_a_standby_has_the_data_and_the_pending_files(self):
        self.begin("site")
        a, b = self.c, self.enterContext(harness.Cluster(1, name="second"))
        b.wait_for(b.has_room, 60, "the site is ready")
        self.write({"key": "first"})
        self.apply(self.vm)
        self.shell("printf own >/keys/own; sync")
        nas = self.directory.with_name("nas")
        nas.mkdir()
        target = {"kind": "backup-target", "name": "nas", "type": "directory", "path": str(nas)}
        a.apply(1, json.dumps(target))
        b.apply(1, json.dumps(target | {"key": self.run_kedge("backup", "key", "export", "nas").strip()}))
        for c, peer in ((a, b), (b, a)):
            c.apply(1, json.dumps({"kind": "recovery-plan", "name": "plan", "target": "nas", "interval": "1h",
                                   "peer": peer.kedge(1, "site", "vms")["cluster"], "vms": [self.vm]}))
        for text in ("first", "second"):
            self.write({"key": text})
            self.apply(self.vm)
            a.wait_for(lambda: self.run_kedge("backup", "run", self.vm), 300, "it is backed up", poll=1)
            b.command(1, "site", "sync", "plan", timeout=300)
        b.command(1, "site", "failover", "plan", "--from", self.context("admin"), "--yes", timeout=600)
        self.c = b
        self.assertEqual(self.shell("cat /key /keys/key /keys/own"), "secondsecondown")
        b.wait_for(lambda: sum("-files-" in name for name in self.names("volume")) == 1, 120, "one carrier is left")


if __name__ == "__main__":
    harness.main()
