#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Notifications, received by a web server and an SMTP server that the test runs on loopback."""
import base64
import email
import email.policy
import http.server
import json
import os
import socket
import ssl
import subprocess
import threading

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

import harness


class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = self.server.status
        if status == 204:
            self.server.posts.append({**body, "path": self.path, "authorization": self.headers["Authorization"]})
        self.send_response(status)
        self.end_headers()

    def log_message(self, *args):
        pass


class Mailbox:
    def __init__(self):
        self.mails = []

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("gone@"):
            return "550 no such mailbox"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        self.mails.append((envelope.rcpt_tos, email.message_from_bytes(envelope.content, policy=email.policy.default)))
        return "250 OK"

    def subjects(self):
        return [mail["Subject"] for _, mail in self.mails]


def authenticate(server, session, envelope, mechanism, data):
    return AuthResult(success=(data.login, data.password) == (b"shop", b"s3cret"), handled=False)


class Site(harness.NoGuests):
    def configure(self, i):
        certificate = self.root + "/mail.pem"
        if not os.path.exists(certificate):
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                            "-subj", "/CN=mail", "-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate,
                            "-keyout", self.root + "/mail.key"], check=True, capture_output=True)
        super().configure(i)
        harness.set_option(os.path.join(self.node(i).dir, "kedge.conf"), "jobs", "ca-file", certificate)


class Notifications(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Site(3, name=cls.__name__)
        cls.cluster.apply(1, "kind: secret\nname: key\nvalue: |\n  s3cret\n")

    def setUp(self):
        super().setUp()
        self.c.wait_formed()
        self.hook = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hook)
        self.hook.posts, self.hook.status = [], 204
        self.url = "http://127.0.0.1:%d" % self.hook.server_port
        threading.Thread(target=self.hook.serve_forever, daemon=True).start()
        self.addCleanup(self.hook.server_close)
        self.addCleanup(self.hook.shutdown)

    def mail_server(self, tls=True):
        """Returns the mailbox, and the fields of a notification that uses it."""
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        options, box = {}, Mailbox()
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(self.c.root + "/mail.pem", self.c.root + "/mail.key")
            options = dict(tls_context=context, require_starttls=True, auth_required=True, authenticator=authenticate)
        server = Controller(box, hostname="127.0.0.1", port=port, ready_timeout=60, server_hostname="mail", **options)
        server.start()
        self.addCleanup(server.stop)
        return box, {"url": "smtp://127.0.0.1:%d" % port, "from": "shop@example.com",
                     "to": "ops@example.com, boss@example.com"}

    def put(self, name, check=True, via=1, **fields):
        return self.c.apply(via, json.dumps({"kind": "notification", "name": name, "delay": "0s", **fields}), check)

    def define(self, name, **fields):
        self.put(name, **fields)
        self.addCleanup(self.c.command, 1, "notification", "rm", name)

    def posts(self, path, **fields):
        return [p for p in self.hook.posts if p["path"] == path and fields.items() <= p.items()]

    def codes(self, path):
        """What the receiver at @path knows of the cluster."""
        posts = self.posts(path, scope="cluster")
        return [(a["code"], a["object"]) for a in posts[-1]["alerts"]] if posts else []

    def test_alert_and_all_clear_across_leaders(self):
        box, mail = self.mail_server()
        self.define("hook", url=self.url + "/all", secret="key", labels={"shop": '"12" <b>'})
        self.define("mail", user="shop", secret="key", **{**mail, "to": "gone@example.com," + mail["to"]})
        self.define("critical", url=self.url + "/critical", severity="critical")
        self.define("patient", url=self.url + "/patient", delay="1h")
        dead = self.c.wait_for(self.c.leader, 30, "there is a leader")
        name = self.c.node(dead).name
        self.c.kill_node(dead)
        try:
            self.c.wait_for(lambda: ("node-down", name) in self.codes("/all"), 60, "the webhook has the alert")
            self.c.wait_for(lambda: any(name in m.get_content() and "remedy:" in m.get_content() for _, m in box.mails),
                            60, "the mailbox has the alert")
            post = self.posts("/all", status="firing", scope="cluster")[-1]
            self.assertEqual((post["authorization"], post["labels"]), ("Bearer s3cret", {"shop": '"12" <b>'}))
            self.assertEqual(box.mails[0][0], ["ops@example.com", "boss@example.com"])
            self.assertEqual(len(box.mails[0][1]["To"].addresses), 3)
            self.assertEqual(box.mails[0][1].defects, [])
            self.put("hook", via=dead % 3 + 1, url=self.url + "/new")
            self.c.wait_for(lambda: ("node-down", name) in self.codes("/new"), 60, "a new receiver is told")
            sender = self.c.node(post["node"]).number
            for each in ("hook", "mail"):
                self.c.wait_for(lambda n=each: self.c.kedge(sender, "notification", "show", n)["status"]["firing"],
                                30, "the delivery is recorded")
            self.c.kill(sender)  # its memory of the alert is lost
            self.c.start(sender)
        finally:
            self.c.start(dead)
        self.c.wait_for(lambda: self.posts("/new", scope="cluster")[-1]["status"] == "resolved", 90, "the all-clear")
        self.c.wait_for(lambda: any(s.endswith("all clear") for s in box.subjects()), 60, "the all-clear by mail")
        self.assertEqual(self.posts("/critical", scope="cluster") + self.posts("/patient"), [])

    def test_lost_quorum_is_reported_and_stops_the_heartbeat(self):
        self.define("dark", url=self.url + "/alerts", secret="key", heartbeat=self.url + "/beat",
                    **{"heartbeat-interval": "1s"})
        self.c.wait_for(lambda: len(self.posts("/beat", status="heartbeat")) > 1, 30, "heartbeats arrive")
        self.assertIsNone(self.posts("/beat")[0]["authorization"])
        self.c.wait_for(lambda: self.c.kedge(1, "notification", "show", "dark", "--stale"), 30, "n1 has the definition")
        for i in (2, 3):
            self.c.kill_node(i)
        try:
            lost = self.c.wait_for(lambda: self.posts("/alerts", scope="quorum", node="n1"), 60, "n1 reports it")[0]
            self.assertEqual([(a["code"], a["severity"]) for a in lost["alerts"]], [("no-quorum", "critical")])
            beats = len(self.posts("/beat"))
            self.c.holds_for(lambda: len(self.posts("/beat")) == beats, 2, "no heartbeat without a quorum")
        finally:
            for i in (2, 3):
                self.c.start(i)
        self.c.wait_for(lambda: self.posts("/alerts", scope="quorum", status="resolved"), 60, "the quorum is back")
        self.c.wait_for(lambda: len(self.posts("/beat")) > beats, 30, "heartbeats resume")

    def test_failed_deliveries_are_an_alert_and_are_retried(self):
        self.hook.status = 503
        self.define("flaky", heartbeat=self.url + "/hidden-path", **{"heartbeat-interval": "1s"})

        def alerts():
            return self.c.alerts_with("notification-failing")

        self.assertNotIn("hidden-path", str(self.c.wait_for(alerts, 60, "the failure is an alert")))
        self.c.wait_for(lambda: "503" in str(self.c.kedge(1, "notification", "show", "flaky")["status"]), 30, "why")
        self.hook.status = 204
        self.c.wait_for(lambda: self.hook.posts and not alerts(), 60, "it recovers")

    def test_notify_test(self):
        box, mail = self.mail_server(tls=False)
        self.define("try", url=self.url + "/try", user="me", secret="key", heartbeat=self.url + "/beat", delay="1h")
        others = [{"node": name, "tested": True, "error": None} for name in ("n1", "n3")]
        self.assertEqual(self.c.kedge(2, "notify", "test", "try"),
                         {"node": "n2", "message": True, "heartbeat": True, "other_nodes": others})
        self.assertEqual(self.posts("/try", status="test")[0]["authorization"],
                         "Basic " + base64.b64encode(b"me:s3cret").decode())
        self.put("try", delay="1h", **mail)
        self.assertIn("starttls: false", self.c.command(3, "notify", "test", "try", check=False).stderr)
        self.assertEqual(box.mails, [])
        self.put("try", delay="1h", starttls=False, **mail)
        self.assertIn("delivered", self.c.command(3, "notify", "test", "try").stdout)
        self.put("try", delay="1h", starttls=False, **{**mail, "to": "ops@example.com, gone@example.com"})
        self.assertIn("550", self.c.command(3, "notify", "test", "try", check=False).stderr)
        self.assertRegex(box.subjects()[0], r"test from node n3$")
        self.assertEqual(self.c.command(1, "notify", "test", "none", check=False).returncode, 3)

    def test_invalid_definitions(self):
        mail = {"url": "smtp://127.0.0.1:9", "from": "a@example.com", "to": "b@example.com"}
        for fields, reason in (({}, "needs a url, a heartbeat or both"),
                               ({"url": "file:///tmp/x"}, "url.*https"),
                               ({**mail, "to": ""}, "to must be plain addresses"),
                               ({**mail, "to": "b@example.com> NOTIFY=NEVER"}, "to must be plain addresses"),
                               ({**mail, "from": "a@example.com\r\nBcc: c@example.com"}, "from .* control char"),
                               ({**mail, "user": "me"}, "user requires a secret"),
                               ({**mail, "url": self.url}, "from and to require an smtp"),
                               ({"url": self.url, "secret": "missing"}, "secret 'missing'")):
            with self.subTest(reason):
                done = self.put("bad", check=False, **fields)
                self.assertIn(done.returncode, (2, 3))
                self.assertRegex(done.stderr, reason)


if __name__ == "__main__":
    harness.main()
