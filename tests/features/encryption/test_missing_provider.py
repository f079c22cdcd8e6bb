#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A missing key server is named wherever someone waits for it."""
import os
import pathlib
import socket
import subprocess

import encrypted
import harness
import key_servers
import test_backups
import test_rebuild
from key_servers import document

UNREACHABLE = 13


class LockedNode(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(3, name=cls.__name__)

    def test_it_is_reported_remotely(self) -> None:
        c = self.c
        tang = self.enterContext(encrypted.enable(c)).tang
        context = c.root + "/laptop.kedge"
        c.command(1, "cert", "issue", "laptop", "--role", "viewer", "--output", context)
        tang.stop()
        encrypted.reboot(c, 3)
        c.wait_for(lambda: "is locked" in str(c.alerts_with("node-down")), 60, "the other nodes know why it is down")
        self.enterContext(socket.create_connection((c.node(3).host, c.port)))  # a silent client delays nobody
        c.command(1, "status", "--context", context)

        for i in (1, 2):
            encrypted.power_off(c, i)
        done = c.command(3, "status", "--context", context, check=False)
        self.assertEqual(done.returncode, UNREACHABLE)
        self.assertRegex(harness.only_error(done), c.node(3).listen + ": the node is locked")
        self.assertNotIn("certificate", done.stderr)
        tang.start()
        for i in (1, 2):
            c.start(i)
        c.wait_formed(120)


class Rebuild(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def test_the_wait_has_its_cause_and_remedy(self) -> None:
        old = self.c
        burnt = self.enterContext(encrypted.enable(old, new_volumes=None)).tang
        os.mkdir(old.root + "/nas")
        target = test_backups.target_yaml("nas", old.root + "/nas")
        test_rebuild.wait_ready(old)
        old.apply(1, target + "---\n{kind: volume, name: cards, size: 1MiB}\n---\n"
                  "{kind: backup-policy, name: site, target: nas, include: [configuration, volumes]}")
        test_rebuild.wait_backed_up(old, "volume:cards", "site:configuration")
        old.command(1, "backup", "run", "site:configuration")
        key = old.command(1, "backup", "key", "export", "nas").stdout
        old.kill_node(1)
        burnt.stop()

        new = self.enterContext(harness.NoGuests(1, name="rebuilt"))
        test_rebuild.wait_ready(new)
        errors = pathlib.Path(new.root, "errors")
        rebuild = subprocess.Popen(
            [harness.BUILD + "/kedge", "--dir", new.node(1).dir, "site", "rebuild", "nas", "--yes",
             "-f", test_rebuild.write(new, "site.yaml", target), "--key", test_rebuild.write(new, "key", key)],
            stdout=subprocess.DEVNULL, stderr=self.enterContext(errors.open("w")))
        self.addCleanup(rebuild.wait)
        self.addCleanup(rebuild.kill)
        new.wait_for(lambda: "key provider tang" in errors.read_text(), 60, "the command names the provider")
        (job,) = new.kedge(1, "job", "ls")["jobs"]
        self.assertRegex(job["waiting"], "key provider tang.*kedge edit encryption-policy default")

        new.apply(1, self.enterContext(key_servers.Tang()).provider("spare") +
                  document("encryption-policy", "default", require=[{"any-of": ["spare"]}]))
        self.assertEqual(rebuild.wait(180), 0, errors.read_text())
        self.assertTrue(new.kedge(1, "volume", "show", "cards")["volume"]["encrypted"])


if __name__ == "__main__":
    harness.main()
