#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""apt upgrades every package of a Debian system on ext4, and its backup is not unusual. Needs Debian's mirror."""
import contextlib
import glob
import os
import subprocess

import harness
import test_unusual


def run(*argv):
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"})


class Upgrade(test_unusual.Case):
    nodes = 1
    size = "768MiB"

    @contextlib.contextmanager
    def mounted(self, image):
        root = self.c.root + "/debian"
        run("mount", "--mkdir", "-o", "loop", image, root)
        try:
            yield root
        finally:
            harness.unmount(root)
        self.copy_in(image)

    def test_an_upgrade_is_usual_and_encrypted_files_are_not(self):
        image = self.c.root + "/debian.img"
        self.attach()
        run("mkfs.ext4", "-q", image, "768M")
        with self.mounted(image) as root:
            run("mmdebstrap", "--quiet", "--variant=apt", "bookworm", root, "http://deb.debian.org/debian")
        self.assertFalse(self.back_up())
        self.set_policy(hold_unusual=True)

        with self.mounted(image) as root:
            run("sed", "-i", "s/bookworm/trixie/", root + "/etc/apt/sources.list")
            run("chroot", root, "sh", "-c", "apt-get update && apt-get -y -o Dpkg::Use-Pty=0 dist-upgrade")
            self.assertGreater(sum(map(os.path.getsize, glob.glob(root + "/var/cache/apt/archives/*.deb"))), 20 << 20)
        self.assertFalse(self.back_up())

        with self.mounted(image) as root:
            run("find", root, "-xdev", "-type", "f", "-exec", "shred", "--exact", "-n1", "{}", "+")
        self.assertTrue(self.back_up())
        print("MiB added:", [p["added_bytes"] >> 20 for p in self.points("files")], self.summary("files")["hold"])


if __name__ == "__main__":
    harness.main()
