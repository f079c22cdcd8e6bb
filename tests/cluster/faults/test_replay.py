#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node that rebuilds its state from the log does not act on the old states that it passes (P3)."""
import json
import os
import pathlib
import shutil
import socket
import subprocess
import tempfile
import unittest
from unittest import mock

import disks
import exits
import harness

HELD = '#!/bin/sh\nwhile [ "$1" = convert ] && [ -e "$0.hold" ]; do sleep 0.1; done\nexec %s "$@"\n'


class Replay(unittest.TestCase):
    slow = True

    def hold_conversions(self):
        program = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kt-replay-")), "qemu-img")
        program.write_text(HELD % shutil.which("qemu-img"))
        for path in (program, program.parent):
            path.chmod(0o755)
        self.enterContext(mock.patch.dict(os.environ, PATH="%s:%s" % (program.parent, os.environ["PATH"])))
        program.with_suffix(".hold").touch()
        return program.with_suffix(".hold")

    def test_neither_an_image_nor_an_audit_target_returns(self):
        def io(command):
            uri = "nbd+unix:///books?socket=%s/run/nbd.sock" % node.dir
            return subprocess.run(["timeout", "10", "qemu-io", "-f", "raw", "-c", command, "-c", "flush", uri],
                                  capture_output=True, check=False).returncode == 0

        hold, target = self.hold_conversions(), self.enterContext(socket.socket())
        target.bind(("127.0.0.1", 0))
        c = self.enterContext(harness.NoGuests(2, name="replay"))
        node = c.node(2)
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        pathlib.Path(c.root, "base.raw").write_bytes(b"\1" * (1 << 20))
        c.command(1, "image", "add", "base", c.root + "/base.raw")
        c.apply(1, "{kind: audit-target, name: old, url: 'tcp://127.0.0.1:%d'}" % target.getsockname()[1])
        c.apply(1, "{kind: volume, name: books, size: 4MiB, replicas: 1, nodes: [n2], image: base}")
        c.wait_for(lambda: exits.log_lines(node, "initializing from"), 30, "the initialization begins")
        for revision in range(30):
            c.apply(1, "\n---\n".join(json.dumps({"kind": "vm", "name": "m%d" % i, "memory": "64MiB", "run": False,
                                                  "networks": [], "description": str(revision)}) for i in range(200)))
        hold.unlink()
        c.command(1, "delete", "audit-target", "old")
        c.wait_for(lambda: disks.is_whole(c, 1, "books"), 60, "the volume is initialized")
        c.command(1, "volume", "export", "books", "--node", "n2", "--wait")
        c.wait_for(lambda: io("write -P 7 0 1M"), 30, "it is written")

        c.kill(2)
        c.wait_for(lambda: not c.status(1, stale=True)["quorum"], 30, "n1 has noticed")
        target.listen()
        target.setblocking(False)
        fills = exits.log_lines(node, "initializing from")
        for path in pathlib.Path(node.dir).glob("state.db*"):
            path.unlink()
        c.start(2)
        c.wait_formed()
        self.assertEqual(exits.log_lines(node, "initializing from"), fills)
        c.wait_for(lambda: io("read -P 7 0 1M"), 30, "the volume has its data")
        self.assertRaises(BlockingIOError, target.accept)


if __name__ == "__main__":
    harness.main()
