#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Web certificates by ACME, with lego against pebble and Vault: through an outage, a failover and a renewal."""
import contextlib
import json
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import tempfile
import unittest

import harness
import key_servers

NAME = "kedge.shop.test"
# lego's provider `exec` runs it with the action, the record's name and its value.
PROVIDER = """#!/bin/sh
[ "$1" = present ] || exit 0
[ "$TOKEN" = right-token ] || { echo "refused $TOKEN"; exit 1; }
exec curl -s --noproxy '*' -d "{\\"host\\": \\"$2\\", \\"value\\": \\"$3\\"}" http://%s/set-txt
"""
SERVER = """kind: web-server
name: default
names: [%s, 10.0.0.9]
acme: {directory: "%s", email: it@shop.test, dns-provider: exec, secret: dns,
       resolver: "%s"}
"""
SECRET = """kind: secret
name: dns
value: |
  EXEC_PATH=%s/provider
  EXEC_POLLING_INTERVAL=1
  TOKEN=%s
"""


def free_addresses(n):
    with contextlib.ExitStack() as stack:
        return ["127.0.0.1:%d" % stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
                for _ in range(n)]


@unittest.skipUnless(shutil.which("pebble") and shutil.which("lego"), "pebble and lego are not installed")
class Acme(unittest.TestCase):
    slow = True
    step_needs = ("servers",)

    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory(prefix="%s%s-acme-" % (harness.PREFIX, harness.RUN)))
        os.chmod(self.dir, 0o755)  # the worker is not root
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=pebble", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", self.dir + "/key",
                        "-out", self.dir + "/crt"], check=True, capture_output=True)
        self.c = self.enterContext(harness.NoGuests(3, name="acme", form=False))
        self.c.configure = self.configure
        self.c.form()  # first, because its links take free ports
        self.directory, self.management, self.dns, control = free_addresses(4)
        pathlib.Path(self.dir, "provider").write_text(PROVIDER % control, encoding="utf-8")
        os.chmod(self.dir + "/provider", 0o755)
        self.serve(control, "pebble-challtestsrv", "-dns01", self.dns, "-management", control, "-http01", "",
                   "-https01", "", "-tlsalpn01", "")

    def configure(self, i):
        harness.NoGuests.configure(self.c, i)
        harness.set_option(self.c.node(i).dir + "/kedge.conf", "jobs", "ca-file", self.dir + "/crt")

    def serve(self, address, *argv):
        with open(self.dir + "/log", "ab") as log:
            process = subprocess.Popen(argv, stdout=log, stderr=log, env={
                "PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0"})
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)

        def listens():
            with socket.socket() as s:
                return s.connect_ex(("127.0.0.1", int(address.split(":")[1]))) == 0

        self.c.wait_for(listens, 60, argv[0] + " listens")
        return process

    def start_pebble(self, lifetime):
        """Each start has a new root, which is returned."""
        pathlib.Path(self.dir, "config").write_text(json.dumps({"pebble": {
            "listenAddress": self.directory, "managementListenAddress": self.management,
            "certificate": self.dir + "/crt", "privateKey": self.dir + "/key",
            "certificateValidityPeriod": lifetime}}), encoding="utf-8")
        process = self.serve(self.directory, "pebble", "-config", self.dir + "/config", "-dnsserver", self.dns)
        argv = ["curl", "-sf", "--noproxy", "*", "--cacert", self.dir + "/crt", "https://%s/roots/0" % self.management]
        root = self.c.wait_for(lambda: subprocess.run(argv, capture_output=True, check=False).stdout, 60, "it is up")
        return process, root.decode()

    def served(self, i, root):
        """The serial number of node @i's certificate, if it is valid for the name under @root, whatever the time."""
        context = ssl.create_default_context(cadata=root)
        context.verify_flags |= 0x200000  # X509_V_FLAG_NO_CHECK_TIME
        try:
            with socket.create_connection((self.c.node(i).host, self.c.port), harness.COMMAND_S) as plain, \
                    context.wrap_socket(plain, server_hostname=NAME) as s:
                return s.getpeercert()["serialNumber"]
        except OSError:
            return None

    def apply(self, i, text):
        self.c.wait_for(lambda: self.c.apply(i, text), 60, "the document is applied")

    def alert(self, i):
        status = self.c.status(i)
        assert "wrong-token" not in json.dumps(status)
        return next((alert["text"] for alert in status["alerts"] if alert["code"] == "acme-failing"), "")

    def test_outage_failover_and_renewal(self):
        c = self.c
        server = SERVER % (NAME, "https://%s/dir" % self.directory, self.dns)
        for right, wrong, text in ((NAME + ", ", "", "DNS name"), ("it@", "../it@", "invalid email"),
                                   ("https", "http", "https")):
            self.assertIn(text, c.apply(1, server.replace(right, wrong), check=False).stderr)
        self.apply(1, SECRET % (self.dir, "wrong-token") + "---\n" + server)
        c.wait_for(lambda: "connection refused" in self.alert(1), 60, "the outage is reported")
        self.apply(1, SECRET % (self.dir, "x" * 8192))
        c.wait_for(lambda: "secret dns is too large" in self.alert(1), 60, "the oversized secret is refused")

        pebble, root = self.start_pebble(10)
        self.apply(1, SECRET % (self.dir, "wrong-token") + "  ATTEMPT=2\n")
        c.wait_for(lambda: "error presenting token" in self.alert(1), 60, "the provider's failure is reported")
        self.apply(1, SECRET % (self.dir, "right-token"))
        c.wait_for(lambda: all(self.served(i, root) for i in (1, 2, 3)), 90, "all nodes serve the certificate")
        self.assertIn('kind="acme",name="default"', c.kedge(2, "metrics", json=False))

        leader = c.wait_for(c.leader, 30, "there is a leader")
        c.kill_node(leader)
        i = leader % 3 + 1
        for _ in range(2):  # the first may be the old leader's
            serial = c.wait_for(lambda: self.served(i, root), 30, "it serves a certificate")
            c.wait_for(lambda s=serial: self.served(i, root) not in (s, None), 90, "the new leader renews it")
        self.assertIn("There are now 1 accounts", pathlib.Path(self.dir, "log").read_text(encoding="utf-8"))
        self.assertNotIn("There are now 2 accounts", pathlib.Path(self.dir, "log").read_text(encoding="utf-8"))

        pebble.kill()
        c.wait_for(lambda: self.alert(i), 90, "the failed renewal is reported")
        self.assertTrue(self.served(i, root))
        self.assertTrue(c.kedge(i, "web-server", "show", "default")["status"]["acme_error"])
        self.apply(i, "kind: web-server\nname: default\n")
        c.wait_for(lambda: not self.served(i, root) and not self.alert(i) and
                   'kind="acme"' not in c.kedge(i, "metrics", json=False), 60, "the order is forgotten")

    @unittest.skipUnless(key_servers.has_vault(), "Vault is not installed: run tests/install-servers.sh")
    def test_vault_needs_its_response_headers(self):
        c, vault = self.c, self.enterContext(key_servers.Vault())
        pathlib.Path(self.dir, "crt").write_text(vault.ca, encoding="utf-8")
        vault.call("POST", "sys/mounts/pki", type="pki", config={"max_lease_ttl": "8760h"})
        root = vault.call("POST", "pki/root/generate/internal", common_name="Shop root", key_type="ec",
                          ttl="8760h")["data"]["certificate"]
        vault.call("POST", "pki/config/cluster", path=vault.url + "/v1/pki")
        vault.call("POST", "pki/config/acme", enabled=True, dns_resolver=self.dns)
        self.apply(1, SECRET % (self.dir, "right-token") + "---\n" +
                   SERVER % (NAME, vault.url + "/v1/pki/acme/directory", self.dns))
        self.assertIn("nonce", c.wait_for(lambda: self.alert(1), 90, "the missing header is reported"))

        vault.call("POST", "sys/mounts/pki/tune", allowed_response_headers=["Link", "Location", "Replay-Nonce"])
        c.wait_for(lambda: all(self.served(i, root) for i in (1, 2, 3)) and not self.alert(1), 180,
                   "all nodes serve the certificate")


if __name__ == "__main__":
    harness.main()
