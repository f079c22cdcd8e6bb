#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The graphical console of a real guest, through a node that does not run it."""
import json
import os
import socket
import struct
import subprocess
import sys
import zlib

import harness
import rpc

CONNECT_AS_NOBODY = """import os, socket, sys
os.setuid(65534)
print(socket.create_connection(("127.0.0.1", int(sys.argv[1]))).recv(12))"""


def decode_png(data):
    """(width, height, the filtered rows)"""
    assert data[:8] == b"\x89PNG\r\n\x1a\n"
    chunks, at = {}, 8
    while at < len(data):
        size, name = struct.unpack_from(">I4s", data, at)
        chunks[name] = chunks.get(name, b"") + data[at + 8:at + 8 + size]
        at += size + 12
    return (*struct.unpack_from(">II", chunks[b"IHDR"]), zlib.decompress(chunks[b"IDAT"]))


class Screen(harness.ClusterCase):
    slow = True
    needs_linux = True
    nodes = 2

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.other = 3 - cls.cluster.create("till")

    def screenshot(self):
        path = self.c.root + "/till.png"
        said = self.c.kedge(self.other, "vm", "screenshot", "till", "--output", path)
        with open(path, "rb") as f:
            width, height, rows = decode_png(f.read())
        self.assertEqual((width, height, len(rows)), (said["width"], said["height"], height * (3 * width + 1)))
        return rows

    def test_screenshot(self):
        self.assertGreater(self.screenshot().count(0xa8), 100, "the firmware's grey text is missing")
        self.assertEqual(self.c.command(1, "vm", "screenshot", "none", check=False).returncode, 3)
        self.assertIn("/missing/", self.c.command(1, "vm", "screenshot", "till", "--output",
                                                  self.c.root + "/missing/a.png", check=False).stderr)

    def test_local_port_serves_only_its_user(self):
        proxy = subprocess.Popen([harness.BUILD + "/kedge", "vm", "screen", "till", "--json"], stdout=subprocess.PIPE,
                                 env={**os.environ, "KEDGE_DIR": self.c.node(self.other).dir}, text=True)
        self.addCleanup(proxy.communicate)
        self.addCleanup(proxy.kill)
        port = json.loads(proxy.stdout.readline())["url"].rsplit(":", 1)[1]
        self.assertEqual(subprocess.check_output([sys.executable, "-c", CONNECT_AS_NOBODY, port], timeout=60), b"b''\n")
        for _ in range(10):  # more than a node serves at once, so each stream must have been closed
            with socket.create_connection(("127.0.0.1", int(port)), timeout=60) as s, s.makefile("rb") as viewer:
                self.assertEqual(viewer.read(12), b"RFB 003.008\n")
                s.sendall(b"RFB 003.008\n")
                self.assertEqual(viewer.read(2), b"\1\1")

    def test_limits_and_lost_responses(self):
        context = self.c.root + "/otto.kedge"
        self.c.command(1, "cert", "issue", "otto", "--role", "operator", "-f", context)
        client = rpc.Client(self.c.node(self.other).listen, context, timeout=60)
        self.addCleanup(client.close)
        streams = []
        while not (opened := client.call("vm.screen", name="till"))[0]:
            streams.append(opened[1]["stream"])
            self.addCleanup(client.call, "vm.screen", name="till", stream=streams[-1], close=True)
            self.assertLessEqual(len(streams), 8)
        self.assertEqual(opened[0]["symbol"], "too-many")
        read = {"name": "till", "stream": streams[0], "wait_ms": 5000, "after": 0}
        self.c.wait_for(lambda: client.call("vm.screen", **read)[1]["data"], 30, "QEMU's greeting")
        self.assertIn("lost", client.call("vm.screen", **read)[0]["text"])
        self.assertIn("16 KiB", client.call("vm.screen", name="till", stream=streams[1], input=bytes(20000))[0]["text"])
        self.assertIn("ended", client.call("vm.screen", name="till", stream=streams[1])[0]["text"])
        self.c.wait_for(lambda: self.c.kedge(1, "audit", "ls", "--user", "otto", "--action", "vm.screen", "--object",
                                             "vm/till", "--outcome", "ok")["entries"], 30, "it is in the audit trail")


if __name__ == "__main__":
    harness.main()
