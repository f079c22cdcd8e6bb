#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The field `encrypted` of volumes and disks, and the way of a volume's key to the engine. No guest runs."""
import pathlib
import subprocess

import disks
import encrypted
import harness

VOLUME = "kind: volume\nname: %s\nsize: 4MiB\n"
VM = "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\nfirmware: uefi\ndisks: [%s]\n"
CONTENT = b"plaintext-marker" * 4096


class Field(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        c.wait_for(c.has_room, 120, "the cluster is ready")
        cls.too_early = c.apply(1, VOLUME % "early" + "encrypted: true\n", check=False)
        c.apply(1, VM % ("old", "{name: root, size: 4MiB}"))
        cls.addClassCleanup(encrypted.enable(c).close)
        c.wait_for(c.has_room, 120, "the engines are connected")

    def is_encrypted(self, name):
        return disks.volume(self.c, 1, name)["encrypted"]

    def refused(self, text, reason):
        done = self.c.apply(1, text, check=False)
        self.assertNotEqual(done.returncode, 0, text)
        self.assertIn(reason, done.stderr)

    def assert_unchanged(self, text):
        self.assertIn('"action": "none"', self.c.apply(1, text, True, "--json").stdout)

    def test_it_requires_active_encryption(self):
        self.assertIn("encryption-policy", self.too_early.stderr)
        self.assertIsNone(disks.volume(self.c, 1, "early"))

    def test_it_is_fixed_at_creation(self):
        self.c.apply(1, VOLUME % "fixed" + "encrypted: true\n---\n" + VOLUME % "plain")
        self.refused(VOLUME % "fixed" + "encrypted: false\n", "cannot change after creation")
        self.refused(VOLUME % "plain" + "encrypted: true\n", "cannot change after creation")
        self.refused(VM % ("taker", "{name: a, volume: plain, encrypted: true}"), "cannot change after creation")
        self.assert_unchanged(VOLUME % "fixed")
        text = self.c.kedge(1, "get", "volume", "fixed", json=False)
        self.assertIn("encrypted: true", text)
        self.assert_unchanged(text)
        self.assertNotIn("encrypted", self.c.kedge(1, "get", "volume", "plain", json=False))
        self.assertRegex(self.c.kedge(1, "volume", "ls", json=False), r"fixed .*\(encrypted\)")

    def test_disks_and_firmware_volumes(self):
        self.c.apply(1, VM % ("new", "{name: a, size: 4MiB, encrypted: true}, {name: b, size: 4MiB}"))
        self.assertEqual([self.is_encrypted("new." + disk) for disk in ("a", "b", "firmware")], [True, False, True])
        self.assertRegex(self.c.kedge(1, "vm", "show", "new", json=False), r"new\.a: .*encrypted")
        for name in ("new", "old"):
            self.assert_unchanged(self.c.kedge(1, "get", "vm", name, json=False))
        self.c.apply(1, VM % ("bare", "{name: a, size: 4MiB}"))
        self.assertFalse(self.is_encrypted("old.firmware") or self.is_encrypted("bare.firmware"))

    def test_added_disks_follow_the_vm(self):
        added = ", {name: b, size: 4MiB}, {name: c, size: 4MiB, encrypted: false}"
        for name, field, expected in (("safe", ", encrypted: true", True), ("open", "", False)):
            self.c.apply(1, VM % (name, "{name: a, size: 4MiB%s}" % field))
            diff = self.c.command(1, "diff", "-f", "-", text=VM % (name, "{name: a, size: 4MiB}" + added), check=False)
            self.assertEqual("encrypted: true" in diff.stdout, expected, diff.stdout)
            self.c.apply(1, VM % (name, "{name: a, size: 4MiB}" + added))
            self.assertEqual([self.is_encrypted(name + "." + disk) for disk in "abc"], [expected, expected, False])
            self.assert_unchanged(VM % (name, "{name: a, size: 4MiB}" + added))

    def test_an_image_is_stored_as_ciphertext_and_read_on_another_node(self):
        c = self.c
        image = pathlib.Path(c.root, "image.raw")
        image.write_bytes(CONTENT + bytes(1 << 20) + CONTENT)
        c.kedge(1, "image", "add", "marked", str(image))
        for name in ("one", "two"):
            c.apply(1, VOLUME % name + "encrypted: true\nimage: marked\nnodes: [n1, n2]\n")
            c.wait_for(lambda n=name: not disks.volume(c, 1, n)["filling"] and disks.is_whole(c, 1, n), 120,
                       "%s is initialized" % name)
        stored = [pathlib.Path(disks.data(c, 1, name)).read_bytes() for name in ("one", "two")]
        self.assertNotIn(CONTENT[:16], b"".join(stored))
        self.assertNotEqual(stored[0][:16], stored[1][:16])
        c.command(1, "volume", "export", "one", "--node", "n2", "--wait")
        uri = "nbd+unix:///one?socket=%s/run/nbd.sock" % c.node(2).dir

        def read():
            return subprocess.run(["nbdcopy", uri, "-"], capture_output=True, check=False, timeout=120).stdout

        c.wait_for(lambda: read() == image.read_bytes().ljust(4 << 20, b"\0"), 120, "the export has the image's data")


if __name__ == "__main__":
    harness.main()
