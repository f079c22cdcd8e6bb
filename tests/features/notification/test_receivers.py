#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Stand-ins for the services that receive notifications, behind an NTLM proxy. Each test cites its reference."""
import base64
import json
import os
import socket
import ssl
import urllib.parse

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

import harness
import stand_in
import test_notifications

MARKUP = "<!channel> <users/all> [a](b) ``` &"


class Exchange(test_notifications.Mailbox):
    async def auth_GSSAPI(self, server, args):
        return AuthResult(success=False, handled=False)

    async def auth_XOAUTH2(self, server, args):
        sent = base64.b64decode(args[1]) if args[1:] else await server.challenge_auth("")
        is_valid = sent == b"user=shop@example.com\1auth=Bearer " + b"t" * 300 + b"\1\1"
        return AuthResult(success=is_valid, handled=False, message=None if is_valid else "535 5.7.3 unsuccessful")


class Strict(test_notifications.Mailbox):
    async def handle_DATA(self, server, session, envelope):
        self.greeting, self.raw = session.host_name, envelope.content
        return await super().handle_DATA(server, session, envelope)


class Receivers(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        proxy = cls.enterClassContext(stand_in.Server(stand_in.ntlm_proxy))

        class Site(test_notifications.Site):
            def configure(self, i):
                super().configure(i)
                path = os.path.join(self.node(i).dir, "kedge.conf")
                harness.set_option(path, "jobs", "proxy", proxy.url.replace("//", "//shop:password@"))
                harness.set_option(path, "jobs", "no-proxy", "127.0.0.1")

        cls.cluster = Site(1, name=cls.__name__)
        cls.cluster.apply(1, "{kind: secret, name: key, value: s3cret}\n---\n{kind: secret, name: again, value: 1//r}")
        cls.identity = (cls.cluster.root + "/mail.pem", cls.cluster.root + "/mail.key")

    def send(self, **fields):
        self.c.apply(1, json.dumps({"kind": "notification", "name": "a", "delay": "1h", "labels": {"x": MARKUP},
                                    **fields}))
        return self.c.command(1, "notify", "test", "a", check=False)

    def receive(self, host="127.0.0.1", field="url", **fields):
        seen = []
        with stand_in.Server(lambda request: seen.append(request) or (200, b"")) as server:
            done = self.send(**{field: "http://%s:%d/topic" % (host, server.server_port)}, **fields)
        self.assertEqual(done.returncode, 0, done.stderr)
        return seen[-1]

    def test_teams(self):
        """https://learn.microsoft.com/connectors/teams/#microsoft-teams-webhook"""
        message = json.loads(self.receive(format="teams").body)
        attachment, = message["attachments"]
        self.assertEqual((message["type"], attachment["contentType"], attachment["content"]["type"], len(message)),
                         ("message", "application/vnd.microsoft.card.adaptive", "AdaptiveCard", 2))
        self.assertEqual(attachment["content"]["body"][-1]["inlines"], [{"type": "TextRun", "text": "x: " + MARKUP}])

    def test_the_host_selects_the_format(self):
        """The proxy resolves no name, so the request stays on loopback."""
        request = self.receive("test.invalid.logic.azure.com")
        self.assertEqual((request.headers["Via"], json.loads(request.body)["type"]), ("1.1 proxy", "message"))
        self.assertNotIn(b"attachments", self.receive("logic.azure.com.invalid").body)

    def test_slack(self):
        """https://api.slack.com/reference/surfaces/formatting#escaping"""
        message = json.loads(self.receive(format="slack").body)
        self.assertIn("&lt;!channel&gt; &lt;users/all&gt; [a](b) ``` &amp;", message.pop("text"))
        self.assertEqual(message, {"mrkdwn": False})

    def test_google_chat(self):
        """https://developers.google.com/workspace/chat/quickstart/webhooks"""
        (key, text), = json.loads(self.receive(format="google-chat").body).items()
        self.assertEqual(key, "text")
        self.assertRegex(text, r"^```[^`<]*test from node n1[^`<]*```$")

    def test_ntfy(self):
        """https://docs.ntfy.sh/publish/"""
        request = self.receive(format="ntfy", secret="key")
        self.assertRegex(request.headers["X-Title"], "test from node n1$")
        self.assertEqual(request.headers["Authorization"], "Bearer s3cret")
        self.assertRegex(request.body, b"^Sent by node n1")

    def test_uptime_kuma(self):
        """https://github.com/louislam/uptime-kuma/issues/3267"""
        request = self.receive(field="heartbeat", **{"heartbeat-method": "get"})
        self.assertEqual((request.command, request.body), ("GET", b""))

    def test_errors_quote_the_server_without_secrets(self):
        def refuse(request):
            return 400, {"error": {"message": "Unknown\x1b\nname at %s, s3cret, %s"
                                   % (request.path, request.headers["Authorization"])}}

        with stand_in.Server(refuse) as server:
            done = self.send(url=server.url + "/hidden-path?sig=abcdefgh", user="me", secret="key")
        self.assertIn("status 400: Unknown name at *, *, Basic *", done.stderr)

    def test_every_format_names_a_cluster_that_has_no_name(self):
        cluster_id = self.c.status()["id"]
        name = "kedge-" + cluster_id[:8]
        for field in ("url", "heartbeat"):
            message = json.loads(self.receive(field=field).body)
            self.assertEqual((message["cluster"], message["cluster_id"]), (name, cluster_id))
        for service in ("teams", "slack", "google-chat", "ntfy"):
            request = self.receive(format=service)
            self.assertIn("[%s] test" % name, request.headers["X-Title"] or request.body.decode())
            self.assertIn(cluster_id, request.body.decode())
        self.assertEqual(self.receive(body='"{{cluster}}"').body.decode(), '"%s"' % name)

    def test_a_strict_mail_server(self):
        """RFC 5321, sections 4.1.1.1 and 4.5.3.1.6, and RFC 2045, section 6.7"""
        box, mail = self.exchange(Strict)
        link, label = "https://shop.example.com/" + "x=41" * 50, "Köln =3D " + "ü" * 20
        self.assertEqual(self.send(**mail, link=link, labels={"x": label}).stderr, "")
        self.assertRegex(box.greeting, r"^%s(\.[\w-]+)+$" % socket.gethostname().partition(".")[0].replace("_", "-"))
        for line in box.raw.partition(b"\r\n\r\n")[2].split(b"\r\n"):
            self.assertRegex(line, rb"^([ -~]{0,75}[!-~])?\Z")
        (_, message), = box.mails
        self.assertEqual(message["Subject"], "[kedge-%.8s] test from node n1" % self.c.status()["id"])
        self.assertEqual(message.get_content().splitlines()[-2:], ["Details: %s/#/" % link, "x: " + label])
        self.send(**{**mail, "url": mail["url"] + "/relay.example.org"})
        self.assertEqual(box.greeting, "relay.example.org")

    def exchange(self, mailbox=Exchange):
        context, box = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), mailbox()
        context.load_cert_chain(*self.identity)
        server = Controller(box, hostname="127.0.0.1", port=harness.free_port(1), ready_timeout=60, tls_context=context,
                            server_hostname="mail", auth_required=True,
                            auth_callback=lambda mechanism, user, password: password == b"s3cret")
        server.start()
        self.addCleanup(server.stop)
        return box, {"url": "smtp://127.0.0.1:%d" % server.port, "from": "shop@example.com", "to": "ops@example.com",
                     "user": "shop@example.com", "secret": "key"}

    def test_a_password_where_kerberos_is_offered(self):
        """https://github.com/curl/curl/issues/7156"""
        box, mail = self.exchange()
        self.assertEqual((self.send(**mail).stderr, len(box.mails)), ("", 1))

    def test_xoauth2(self):
        """https://developers.google.com/workspace/gmail/imap/xoauth2-protocol"""
        forms = []

        def issue(request):
            forms.append(dict(urllib.parse.parse_qsl(request.body.decode())))
            if forms[-1].get("client_id") != "kedge":
                return 401, {"error": "invalid_client", "error_description": "AADSTS700016: not found"}
            return 200, {"access_token": "t" * 300}

        box, mail = self.exchange()
        with stand_in.Server(issue, *self.identity) as server:
            client = {"token-url": server.url, "client-id": "kedge", "scope": "mail"}
            self.assertEqual(self.send(**mail, oauth2=client).stderr, "")
            self.assertEqual(self.send(**mail, oauth2={**client, "refresh-token": "again"}).stderr, "")
            self.assertIn("AADSTS700016", self.send(**mail, oauth2={**client, "client-id": "other"}).stderr)
            self.assertIn("535 5.7.3", self.send(**{**mail, "user": "other"}, oauth2=client).stderr)
        self.assertEqual((len(box.mails), forms[0]["scope"], forms[1]["refresh_token"]), (2, "mail", "1//r"))


if __name__ == "__main__":
    harness.main()
