#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The packages of deploy/package-arm64.sh under qemu-user, with two x86-64 nodes."""
import glob
import os
import pathlib
import shlex
import subprocess
import tempfile
import unittest
from typing import Any

import harness

BUILT = harness.ROOT + "/build/arm64"
TREE = BUILT + "/tree"
HOST_LIBRARIES = TREE + "/usr/lib/x86_64-linux-gnu"
QEMU = [HOST_LIBRARIES + "/ld-linux-x86-64.so.2", "--library-path", HOST_LIBRARIES, TREE + "/usr/bin/qemu-aarch64",
        "-L", TREE]


def run(*argv: str) -> str:
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True, timeout=300).stdout


class Arm64(unittest.TestCase):
    under_asan = False  # it runs the arm64 packages
    slow = True
    step_needs = ("arm64-packages",)
    c: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.c = cls.enterClassContext(harness.NoGuests(2, name=cls.__name__, spare=1))

    def unpack(self, name: str) -> str:
        """Returns the package's /usr."""
        [package] = glob.glob("%s/%s_*_arm64.deb" % (BUILT, name))
        self.assertIn("libmbedtls", run("dpkg-deb", "-f", package, "Depends"))
        run("chroot", TREE, "apt-get", "install", "--simulate", "/packages/" + os.path.basename(package))
        directory = self.enterContext(tempfile.TemporaryDirectory())
        run("dpkg-deb", "-x", package, directory)
        return directory + "/usr"

    def test_the_client_leaves_containers_to_a_node(self) -> None:
        usr, node = self.unpack("kedge-client"), self.c.node(1)
        self.assertEqual(sorted(os.listdir(usr + "/libexec/kedge")),
                         ["kedge-container", "kedge-convert", "kedge-layers"])
        done = subprocess.run([*QEMU, usr + "/bin/kedge", "apply", "--dir", node.dir, "-f", "-", "--timeout", "10s"],
                              input="kind: vm\nname: web\nmemory: 64MiB\ncontainer: {image: 'docker://%s/web:1'}\n"
                              % self.c.node(2).listen, capture_output=True, text=True, check=False)  # not a registry
        self.assertIn("container", run(*QEMU, usr + "/bin/kedge", "job", "ls", "--dir", node.dir), done.stderr)

    def test_the_witness_passes_on_a_change(self) -> None:
        c, usr, witness = self.c, self.unpack("kedge-witness"), self.c.node(3)
        run("chroot", TREE, "aarch64-linux-gnu-gcc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-pipe", "-o", "/aio.so",
            "/kedge/tests/arm64/aio.c")
        witness.bin, wrapper = usr, pathlib.Path(usr, "kedged")
        wrapper.write_text('#!/bin/sh\nexec %s "$@"\n' % shlex.join(
            [*QEMU, "-E", "LD_PRELOAD=%s/aio.so" % TREE, usr + "/libexec/kedge/kedged"]), "utf-8")
        wrapper.chmod(0o755)
        run(*QEMU, usr + "/bin/kedge", "join", "--dir", witness.dir, "--name", witness.name, "--listen", witness.listen,
            c.token(1, "--role", "witness"))
        c.start(3)
        c.wait_for(lambda: c.status(1)["may_fail"] == "Any one node may fail.", 120, "the witness votes")
        c.wait_for(lambda: c.apply(2, "kind: secret\nname: early\nvalue: x\n"), 120, "the voters are committed")
        c.kill_node(1)
        c.wait_for(lambda: c.apply(2, "kind: secret\nname: late\nvalue: x\n"), 120, "n2 has a quorum")
        c.kill_node(2)
        c.start(1)
        c.wait_for(lambda: c.kedge(1, "secret", "show", "late"), 120, "n1 has the change from the witness")


if __name__ == "__main__":
    harness.main()
