#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A migration between QEMUs that do not fit each other says why it fails, and leaves the guest running."""
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from unittest import mock

import harness
import moves

QEMU = "/usr/bin/qemu-system-x86_64"
# The name of the guest selects the difference.
WRAPPER = """#!/bin/sh
case "$*" in
*guest=device,*) [ %(node)d = 2 ] || set -- "$@" -device ib700 ;;
*guest=queues,*) set -- "$@" -device virtio-net-pci,id=extra,bus=pcie.0,addr=0x19,romfile=,rx_queue_size=%(queue)d ;;
esac
exec %(qemu)s "$@"
"""


class OtherQemu(unittest.TestCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        directory = cls.enterClassContext(tempfile.TemporaryDirectory())
        os.chmod(directory, 0o755)
        for node, queue in ((1, 1024), (2, 256)):
            wrapper = pathlib.Path(directory, str(node), os.path.basename(QEMU))
            wrapper.parent.mkdir(0o755)
            wrapper.write_text(WRAPPER % {"node": node, "queue": queue, "qemu": QEMU}, "utf-8")
            wrapper.chmod(0o755)

        class Cluster(harness.Cluster):
            def start(self, i):
                with mock.patch.dict(os.environ, PATH="%s/%d:%s" % (directory, i, os.environ["PATH"])):
                    super().start(i)

        cls.c = cls.enterClassContext(Cluster(2, name="OtherQemu"))
        cls.c.wait_for(cls.c.has_room, 60, "the nodes are ready")

    def refusal(self, vm):
        c = self.c
        c.command(1, "node", "drain", "n2", "--yes")
        self.assertEqual(c.create(vm), 1)
        self.addCleanup(c.delete, vm)
        c.command(1, "node", "undrain", "n2")
        before = c.snapshot(vm, 1)[0]
        done = moves.request(c, 1, vm, "--to", "n2")
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertEqual(c.wait_for(lambda: c.runs_on(vm), 60, "it runs on"), 1)
        self.assertEqual(c.snapshot(vm, 1)[0], before)
        return done.stderr

    def test_the_targets_reason_is_shown(self):
        self.assertRegex(self.refusal("device"), "n2: .*QEMU: .*ib700")  # either node may notice first

    def test_longer_queues_are_refused_before_the_copy(self):
        version = re.search(r"version (\d+)\.(\d+)", subprocess.check_output([QEMU, "--version"], text=True))
        if (int(version[1]), int(version[2])) < (11, 1):
            self.skipTest("needs QEMU 11.1")
        self.assertRegex(self.refusal("queues"), r"n2: .*virtio queues.*1024.*kedge node drain")


if __name__ == "__main__":
    harness.main()
