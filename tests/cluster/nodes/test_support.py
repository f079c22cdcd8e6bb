#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`kedge support-bundle`: what it contains, that it has no secrets, and that it works in a broken cluster."""
import io
import itertools
import json
import os
import pathlib
import subprocess
import tarfile

import harness

NUMBERS = itertools.count()
RESOURCES = """
---
{kind: project, name: shop}
---
{kind: fleet-site, name: branch, values: {password: MARKER-site}}
---
{kind: secret, name: password, value: MARKER-value, description: the old one was MARKER-description}
---
kind: notification
name: chat
url: http://127.0.0.1:1/hooks/MARKER-path
heartbeat: http://127.0.0.1:1/?key=MARKER-query
---
{kind: metrics-target, name: push, url: "http://127.0.0.1:1/MARKER-push", secret: password, interval: 1s}
---
{kind: key-provider, name: vault, type: vault, url: "https://127.0.0.1:1", role-id: MARKER-role, secret: password}
"""
VM = """disks: [{name: root, size: 4MiB, description: MARKER-disk}]
placement: {anti-affinity: {group: tills}}
cloud-init: {user-data: ./user-data, network-config: "{version: 2, wifis: {w: {password: MARKER-wifi}}}"}
"""
SETTINGS = "[jobs]\n# MARKER-comment\nproxy = http://MARKER-user:a #MARKER-proxy@127.0.0.1:1\nno-proxy = localhost\n"


def members(data):
    with tarfile.open(fileobj=io.BytesIO(data), mode="r:gz") as archive:
        return {m.name.split("/", 1)[1]: archive.extractfile(m).read().decode(errors="replace") for m in archive}


class Bundle(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        c.wait_for(c.has_room, 120, "the cluster is ready")
        pathlib.Path(c.root, "user-data").write_text("#cloud-config\npassword: MARKER-user-data\n", "ascii")
        c.apply(1, c.vm_yaml("till", cmdline=harness.CMDLINE + " pw=MARKER-old", extra=VM) + RESOURCES)
        c.wait_for(lambda: c.runs_on("till"), 120, "till runs")
        c.command(1, "vm", "set", "till", "boot.cmdline=%s pw=MARKER-new" % harness.CMDLINE)
        c.command(1, "image", "add", "iso", "http://127.0.0.1:1/a?sig=MARKER-url", "--sha256", "0" * 64, "--detach")
        cls.secrets = ["MARKER", "PRIVATE KEY", c.token(1).split(":")[-2],
                       c.command(1, "user", "token", "monitor", "--role", "viewer").stdout.strip().split(".")[1]]
        with open(c.node(1).dir + "/kedge.conf", "a", encoding="ascii") as f:
            f.write(SETTINGS)

    def bundle(self, *args):
        """The files, and the names of the cluster's parts that failed."""
        path = pathlib.Path(self.c.root, "bundle-%d.tar.gz" % next(NUMBERS))
        result = self.c.kedge(1, "support-bundle", "--output", str(path), *args)
        self.assertEqual((path.stat().st_size, path.stat().st_mode & 0o777), (result["bytes"], 0o600))
        files = members(path.read_bytes())
        self.assertEqual([(name, line) for name, text in files.items() for line in text.splitlines()
                          if any(secret in line for secret in self.secrets)], [])
        files.update({name: json.loads(text) for name, text in files.items() if name.endswith(".json")})
        return files, [e["name"] for e in files["manifest.json"]["errors"] if e["name"].startswith("cluster")]

    def test_content(self):
        self.assertIn("MARKER", json.dumps(self.c.status(1)))
        files, failed = self.bundle()
        self.assertEqual(failed, [])
        self.assertEqual([node["name"] for node in files["cluster/status.json"]["nodes"]], ["n1", "n2", "n3"])
        vm = files["cluster/resources/vm.json"]["resources"][0]
        self.assertEqual((vm["name"], vm["spec"]["boot"]["cmdline"]), ("till", "[redacted]"))
        self.assertEqual(vm["spec"]["placement"]["anti-affinity"]["group"], "tills")
        self.assertEqual(files["cluster/resources/notification.json"]["resources"][0]["spec"]["url"],
                         "http://127.0.0.1:1/[redacted]")
        self.assertIn("till", json.dumps(files["cluster/events.json"]))
        self.assertIn("\nproxy = [redacted]\nno-proxy = localhost\n", files["node/kedge.conf"])
        self.assertIn("MemTotal", files["node/system.txt"])

    def test_a_remote_user_gets_only_what_the_role_allows(self):
        context = self.c.root + "/otto.kedge"
        self.c.command(1, "cert", "issue", "otto", "--role", "viewer", "--project", "shop", "--output", context)
        files, failed = self.bundle("--context", context)
        self.assertIn("cluster/resources/user.json", failed)
        self.assertEqual(files["cluster/resources/vm.json"]["resources"], [])
        self.assertNotRegex(json.dumps(files), r"\btill\b|node/")

    def test_output(self):
        argv = [harness.BUILD + "/kedge", "support-bundle", "--dir", self.c.node(1).dir]
        directory = pathlib.Path(self.c.root, "output")
        directory.mkdir()
        subprocess.run(argv, cwd=directory, check=True, capture_output=True)
        (path,) = directory.glob("kedge-support-*.tar.gz")
        before = path.read_bytes()
        for args, error in ((("--output", path), "already exists"), (("--output", "missing/a"), "No such file"),
                            (("--output", "-", "--json"), "omit --json"),
                            (("--output", "b", "--dir", "none"), "--context")):
            done = subprocess.run([*argv, *args], cwd=directory, capture_output=True, text=True, check=False)
            self.assertTrue(done.returncode != 0 and error in done.stderr, done)
        self.assertEqual((os.listdir(directory), path.read_bytes()), ([path.name], before))
        piped = subprocess.run([*argv, "--output", "-"], check=True, capture_output=True).stdout
        self.assertEqual(members(piped).keys(), members(before).keys())

    def test_z_without_a_quorum_and_without_kedged(self):
        c = self.c
        c.kill_node(2)
        c.kill_node(3)
        c.wait_for(lambda: not c.status(1, stale=True)["quorum"], 60, "the quorum is lost")
        files, failed = self.bundle()
        self.assertEqual((failed, files["cluster/status.json"]["quorum"]), ([], False))
        self.assertEqual(len(files["cluster/resources/vm.json"]["resources"]), 1)
        for fault in (c.stop, c.kill):
            fault(1)
            files, failed = self.bundle("--timeout", "3s")
            self.assertEqual(failed, ["cluster"])
            self.assertIn("name = n1", files["node/kedge.conf"])


if __name__ == "__main__":
    harness.main()
