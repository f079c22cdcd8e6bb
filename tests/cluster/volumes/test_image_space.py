#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Images leave volumes the space that is provisioned to them, and their zeroes cost nothing."""
import hashlib
import os
import subprocess

import harness
import stand_ins

MIB = 1 << 20


class Space(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = stand_ins.Cluster(2, name=cls.__name__, form=False)
        os.makedirs(c.node(1).dir)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=800m,mode=700", "none", c.node(1).dir], check=True)
        c.form()

    def write(self, name, *parts):
        with open(path := f"{self.c.root}/{name}", "wb") as f:
            f.writelines(parts)
        return path

    def holders(self, name):
        return next(i["nodes"] for i in self.c.kedge(1, "image", "ls")["images"] if i["name"] == name)

    def test_volumes_keep_their_space(self):
        c, large = self.c, self.write("large", b"x" * 80 * MIB)
        volume = "{kind: volume, name: books, size: 480MiB, replicas: 1, nodes: [n1]}"
        c.wait_for(lambda: c.apply(1, volume, False).returncode == 0, 20, "the volume is provisioned")
        self.assertIn("provisioned to volumes", c.command(1, "image", "add", "a", large, check=False).stderr)
        with open(large, "rb") as f:  # a pipe has no size, so this fails on the way
            piped = subprocess.run([harness.BUILD + "/kedge", "image", "add", "a", "-"], input=f.read(), timeout=120,
                                   env={**os.environ, "KEDGE_DIR": c.node(1).dir}, capture_output=True, check=False)
        self.assertIn(b"provisioned to volumes", piped.stderr)
        self.assertEqual(os.listdir(c.node(1).dir + "/images"), [])

        parts = b"x" * 5000, bytes(80 * MIB), b"y", bytes(MIB + 7)
        added = c.kedge(1, "image", "add", "zeroes", self.write("zeroes", *parts), "--copies", "1")
        self.assertEqual(added["digest"], hashlib.sha256(b"".join(parts)).hexdigest())

        c.kedge(2, "image", "add", "a", large, "--copies", "1")
        c.apply(1, "{kind: volume, name: copy, image: a, size: 80MiB, replicas: 1, nodes: [n1]}")
        c.wait_for(lambda: "too large for the disk space" in c.command(1, "volume", "ls").stdout, 60, "it waits")
        self.assertEqual(self.holders("a"), ["n2"])

    def test_archives_are_refused(self):
        for head, text in (b"VMA\0", "Proxmox backup"), (b"\x89LZO", "lzop"), (b"Rar!\x1a\x07", "RAR"):
            path = self.write("archive", head, bytes(MIB - len(head)))
            self.assertIn(text, self.c.command(2, "image", "add", "b", path, check=False).stderr)


if __name__ == "__main__":
    harness.main()
