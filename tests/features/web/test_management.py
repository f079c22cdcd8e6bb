#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The management address and the sessions that every node accepts (P8), from a computer on the LAN. No guest runs."""
import contextlib
import hashlib
import json
import os
import pathlib
import re
import socket
import subprocess
import types
import unittest.mock

import browser
import harness
import stalls
import traffic
import web

ADDRESS, PC = "10.77.0.80", "10.77.0.100"
KIND = "management-address"
DOCUMENT = {"kind": KIND, "name": "default", "address": ADDRESS, "port": 443, "dns-name": "kedge.example.com"}
PASSWORD = "correct horse"


class Management(harness.ClusterCase):
    slow = True
    deadline_s, poll_s = 60, 0.2

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.NoGuests(3, namespaces=True, name="management")
        harness.ip("-n", c.hub, "addr", "add", PC + "/24", "dev", "br0")
        harness.ip("-n", c.hub, "link", "set", "lo", "up")
        cls.enterClassContext(traffic.inside(c.hub))
        cls.front = types.SimpleNamespace(host=ADDRESS, port=443, dir=c.node(1).dir)

    def setUp(self):
        super().setUp()
        self.c.wait_formed()
        self.set_password("anna")
        self.apply(DOCUMENT)
        self.until(lambda: all(web.Client(node).is_up() for node in self.c.nodes), "HTTP is on")
        self.holder()

    def apply(self, document, check=True):
        return self.c.apply(None, json.dumps(document), check)

    def set_password(self, user):
        self.c.command(1, "user", "password", user, "--role", "admin", text=PASSWORD)

    def status(self):
        return self.c.kedge(None, KIND, "show", "default")["status"]

    def fingerprint(self):
        """None unless the certificate is valid for the address."""
        with contextlib.suppress(OSError), socket.create_connection((ADDRESS, 443), timeout=2) as plain, \
                web.Client(self.front).context.wrap_socket(plain, server_hostname=ADDRESS) as tls:
            self.assertIn(("DNS", DOCUMENT["dns-name"]), tls.getpeercert()["subjectAltName"])
            return hashlib.sha256(tls.getpeercert(True)).hexdigest()
        return None

    def holder(self, but=0):
        name = self.until(lambda: (node := self.status()["node"]) != "n%d" % but and node, "a node holds it")
        self.until(self.fingerprint, "it serves")
        return self.c.node(name).number

    def log_in(self, user="anna", node=None):
        client = web.Client(node or self.c.node(1))
        self.assertEqual(client.log_in(user=user, password=PASSWORD).status, 200)
        self.assertEqual(client.once("GET", "/v1/session").status, 200)
        return client

    def at(self, i, client, method="GET"):
        return web.Client(self.c.node(i), headers=client.headers).once(method, "/v1/session").status

    def everywhere(self, client, status):
        self.until(lambda: all(self.at(i, client) == status for i in (1, 2, 3)), "all nodes respond %d" % status)

    def test_a_page_and_the_cli_survive_the_holder(self):
        c, old = self.c, self.holder()
        fingerprint = self.fingerprint()
        self.assertEqual(c.kedge(old, "ui")["management_sha256"], fingerprint)
        self.assertIn('management_address_up{address="%s"} 1' % ADDRESS, c.command(None, "metrics").stdout)
        context = pathlib.Path(c.root, "otto.kedge")
        c.command(1, "cert", "issue", "otto", "--role", "viewer", "--output", str(context))
        text, count = re.subn(r"(?m)^address *=.*", "address=%s:443" % ADDRESS, context.read_text(encoding="utf-8"))
        self.assertEqual(count, 1)
        context.write_text(text, encoding="utf-8")
        self.apply({"kind": "vm", "name": "till", "memory": "64MiB", "run": False})
        b = browser.Browser(c)
        self.addCleanup(b.close)
        b.open("https://%s/#/vms/till/edit" % ADDRESS)
        b.log_in("anna", PASSWORD)
        b.fill("description", "my draft")
        c.kill_node(old)
        self.addCleanup(c.start, old)
        self.holder(but=old)
        self.assertEqual(self.fingerprint(), fingerprint)
        b.shows("Node n%d is down" % old, "body")
        b.click("Preview changes")
        b.shows("my draft", ".review")
        b.click("Apply")
        command = [harness.BUILD + "/kedge", "get", "vm", "till", "--context", context]
        self.until(lambda: b"my draft" in subprocess.run(command, capture_output=True, check=False).stdout,
                   "the draft is applied")

    def test_it_avoids_a_node_without_http(self):
        old = self.holder()
        client = self.log_in(node=self.front)
        self.apply({"kind": "web-server", "name": "n%d" % old, "enabled": False})
        self.addCleanup(self.c.command, None, "web-server", "rm", "n%d" % old)
        self.holder(but=old)
        self.until(lambda: client.once("GET", "/v1/session").status == 401, "turning HTTP off ends the sessions")

    def test_http_off_everywhere_is_an_alert(self):
        self.apply({"kind": "web-server", "name": "default", "enabled": False})
        self.addCleanup(self.apply, {"kind": "web-server", "name": "default", "enabled": True})
        self.until(lambda: any(alert["code"] == "management-address-down" and "HTTP is off" in alert["text"]
                               for alert in self.c.status()["alerts"]), "the alert is raised")

    def test_it_leaves_a_node_whose_requests_stall(self):
        old = self.holder()
        with stalls.service(self.c.agent(old)):
            self.until(lambda: self.c.kedge(old % 3 + 1, KIND, "show", "default", "--timeout", "2s")["status"]["node"]
                       not in (None, "n%d" % old), "the address moves")
            self.until(self.fingerprint, "the new holder serves it")

    def test_it_leaves_a_node_whose_web_server_does_not_start(self):
        c = self.c
        node = c.node(self.holder())
        with unittest.mock.patch.dict(os.environ, KEDGE_WEB_SOCKET=c.root + "/absent"):
            c.kill(node.number)
            c.start(node.number)
        self.addCleanup(c.start, node.number)
        self.addCleanup(c.kill_node, node.number)
        self.holder(but=node.number)
        self.until(lambda: any(alert["code"] == "web-server-down" and node.name in alert["text"]
                               for alert in c.status()["alerts"]), "the alert is raised")

    def test_a_new_password_works_immediately_on_the_node_that_set_it(self):
        for node in self.c.nodes * 2:
            client = self.log_in(node=node)
            changed = client.once("POST", "/v1/rpc/user.change_password", {"current": PASSWORD, "password": PASSWORD})
            self.assertEqual(changed.status, 200)
            self.assertEqual(client.once("GET", "/v1/session").status, 401)
            self.log_in(node=node)
            self.everywhere(client, 401)

    def test_sessions_end_on_all_nodes(self):
        ends = {"logout": lambda client: self.at(2, client, "DELETE"),
                "password": lambda _: self.set_password("otto"),
                "removal": lambda _: self.c.command(1, "user", "rm", "otto"),
                "limit": lambda _: [self.log_in("otto") for _ in range(16)]}
        other = web.Client(self.c.node(1))
        other.log_in(code=web.link(self.c).split("=")[1])
        for name, end in ends.items():
            with self.subTest(name):
                self.set_password("otto")
                client = self.log_in("otto")
                self.everywhere(client, 200)
                end(client)
                self.everywhere(client, 401)
        self.everywhere(other, 200)
        self.assertNotIn("web-session", self.c.command(1, "events").stdout)
        other.headers["Cookie"] = re.sub(r"=\w{8}", "=00000000", other.headers["Cookie"])
        self.everywhere(other, 401)

    def test_sessions_without_a_quorum(self):
        earlier = self.log_in()
        self.everywhere(earlier, 200)
        traffic.isolate(self.c, 3)
        try:
            self.until(lambda: web.Client(self.c.node(3)).once("GET", "/readyz").status == 503, "n3 has no lease")
            self.until(lambda: web.Client(self.c.node(1)).once("GET", "/readyz").status == 200, "n1 has one")
            self.set_password("otto")
            later, local = self.log_in(), self.log_in(node=self.c.node(3))
            self.assertEqual([self.at(3, earlier), self.at(3, later), self.at(1, local)], [200, 503, 401])
            self.assertEqual([self.at(3, earlier, "DELETE"), self.at(3, earlier)], [200, 401])
        finally:
            self.c.heal(3)
        self.everywhere(earlier, 401)
        self.everywhere(later, 200)

    def test_the_certificate_follows_the_ca(self):
        old = self.fingerprint()
        self.log_in().ok("POST", "/v1/certificates/rotate-ca", {"confirm": True})
        self.until(lambda: self.fingerprint() not in (None, old), "the new CA has issued it")

    def test_wrong_addresses(self):
        balancer = {"kind": "load-balancer", "name": "default", "address": ADDRESS, "ports": [80],
                    "match-labels": {"a": "b"}}
        self.assertIn("management-address has the address", self.apply(balancer, False).stderr)
        self.c.command(None, KIND, "rm", "default")
        self.until(lambda: not self.fingerprint(), "the address is gone")
        self.apply(balancer)
        self.addCleanup(self.c.command, None, "load-balancer", "rm", "default")
        for fields, error in (({}, "a load balancer has"), ({"name": "other"}, "name it default"),
                              ({"address": self.c.node(2).host}, "a node has"), ({"address": "::1"}, "IPv4")):
            self.assertIn(error, self.apply({**DOCUMENT, **fields}, False).stderr)
        self.apply({**DOCUMENT, "address": PC})
        self.addCleanup(self.c.command, None, KIND, "rm", "default")
        self.until(lambda: "management-address-down" in str(self.c.status()["alerts"]), "an alert")
        self.assertIn("has the address " + PC, self.status()["error"])


if __name__ == "__main__":
    harness.main()
