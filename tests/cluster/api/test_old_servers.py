#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The command line against a mock of a server below the lowest feature level."""
import os
import re
import socketserver
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

import harness
import rpc

VERSION_H = Path(harness.ROOT, "base/version.h").read_text()
LOWEST = int(re.search(r"CLUSTER_LEVEL_LOWEST +(\d+)", VERSION_H)[1])
RELEASE = re.search(r'RELEASE_LOWEST +"(.*)"', VERSION_H)[1]
CODES = {symbol: int(code) for code, symbol in
         re.findall(r'X\(\w+, (-\d+), "(.*?)"', Path(harness.ROOT, "proto/error.h").read_text())}
VM = "kind: vm\nname: a\nmemory: 64MiB\nrun: false\n"
INVALID, CONFLICT = 2, 5


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        while self.rfile.peek(1):
            _, number, method, _ = rpc.unpack(self.rfile.read)
            self.wfile.write(rpc.pack([1, number, *self.server.answer(method)]))


class Server(socketserver.ThreadingUnixStreamServer):
    """Answers a method with its entry in @results, where a string is the symbol of an error."""

    def __init__(self, path):
        super().__init__(path, Connection)
        self.level, self.is_raising, self.methods, self.results = LOWEST - 1, False, [], {}

    def answer(self, method):
        self.methods.append(method)
        if method == "status":
            return None, {"cluster": "shop", "quorum": True, "level": self.level, "nodes": [], "vms": [],
                          "problems": []}
        if self.is_raising:
            self.level = LOWEST
        result = self.results.get(method, {})
        if isinstance(result, str):
            return {"code": CODES[result], "symbol": result, "text": "refused by the server"}, None
        return None, result


class OldServer(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory(prefix=f"{harness.PREFIX}{harness.RUN}-"))
        os.mkdir(self.dir + "/run")
        self.server = self.enterContext(Server(self.dir + "/run/ctl.sock"))
        threading.Thread(target=self.server.serve_forever, args=(0.05,)).start()
        self.addCleanup(self.server.shutdown)

    def kedge(self, line, code=0):
        self.server.methods.clear()
        env = {**os.environ, "HOME": self.dir, "KEDGE_DIR": self.dir, "KEDGE_CONTEXT": "", "XDG_CONFIG_HOME": ""}
        done = subprocess.run([os.path.join(harness.BUILD, "kedge"), *line.split()], env=env, cwd=self.dir, input=VM,
                              capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, code, (line, done.stdout, done.stderr))
        return done.stderr if code else done.stdout

    def assert_too_old(self, line):
        said = self.kedge(line, CONFLICT)
        self.assertRegex(said, rf"\Akedge: .*too old.*install release {re.escape(RELEASE)} .*\n\Z")

    def test_what_it_would_ignore_is_not_sent(self):
        for line in "apply -f -", "vm stop a --project shop", "vm stop a --shutdown-timeout 5m":
            self.assert_too_old(line)
            self.assertEqual(set(self.server.methods), {"status", "node.list"}, line)

    def test_a_refusal_is_explained(self):
        for symbol in "unknown-method", "invalid":
            self.server.results["vm.move"] = symbol
            self.assert_too_old("vm move a --no-wait")

    def test_an_incomplete_result_is_refused(self):
        for line in "events --since 1h", "node drain n1":
            self.assert_too_old(line)

    def test_status_works(self):
        self.assertIn("cluster shop", self.kedge("status"))

    def test_a_current_server_gets_no_further_request(self):
        self.server.level = LOWEST
        self.kedge("vm start a")
        self.assertEqual(self.server.methods, ["vm.start"])

    def test_a_current_server_keeps_its_refusal(self):
        self.server.level = LOWEST
        self.server.results["vm.start"] = "invalid"
        self.assertIn("refused by the server", self.kedge("vm start a", INVALID))

    def test_a_server_that_raises_its_level_is_awaited(self):
        self.server.is_raising = True
        self.kedge("vm stop a --shutdown-timeout 5m")
        self.assertIn("vm.stop", self.server.methods)


if __name__ == "__main__":
    harness.main()
