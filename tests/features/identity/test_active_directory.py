#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Password logins against a real Samba domain controller, over HTTP and with `kedge login`."""
import glob
import http.client
import itertools
import json
import os
import pathlib
import pty
import select
import socket
import unittest

import harness
import key_servers
import samba_dc
import web
import workstation
from samba_dc import dn, group, user

PASSWORD = "Zwölf (Box)*kämpfer 12"
OTHER_PASSWORD = "Another-password-2"
RULES = [{"group": "VM Admins", "role": "admin"}, {"group": "tills", "role": "operator"}]
MANY = ["department-with-a-long-name-%03d" % i for i in range(120)]
ACCOUNTS = [
    "dn: OU=Staff,%s\nobjectClass: organizationalUnit\n\n" % samba_dc.ROOT,
    user("anna", PASSWORD, "OU=Staff", principal="anna.adler@example.test"),
    user("otto", PASSWORD), user("paula", PASSWORD), user("nora", PASSWORD), user("dora", PASSWORD, disabled=True),
    user("leaver", PASSWORD), user("busy", PASSWORD), user("a(b)", PASSWORD), user("guessed", PASSWORD),
    user("boss", PASSWORD), user("twin", OTHER_PASSWORD),
    group("inner", dn("otto")), group("middle", dn("inner")),
    group("tills", dn("middle"), dn("paula"), dn("dora"), dn("leaver"), dn("busy"), dn("a(b)"), dn("twin")),
    group("VM Admins", dn("anna", "OU=Staff"), dn("boss")),
    *(group(name, dn("busy")) for name in MANY),
]


class Visitor(web.Client):
    """Has its own source address, and so its own rate limit."""
    numbers = itertools.count(1)

    def __init__(self, node):
        super().__init__(node)
        self.address = "127.0.%d.%d" % divmod(512 + next(self.numbers), 256)

    def connection(self):
        return http.client.HTTPSConnection(self.node.host, self.node.port, timeout=web.TIMEOUT_S, context=self.context,
                                           source_address=(self.address, 0))


@unittest.skipUnless(samba_dc.is_installed(), "Samba is not installed")
class ActiveDirectory(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.dc = samba_dc.Controller()
        cls.addClassCleanup(cls.dc.close)
        cls.dc.add(*ACCOUNTS)
        cls.cluster = harness.NoGuests(3, name="directory")
        cls.cluster.command(1, "user", "password", "local", "--role", "admin", text=PASSWORD)
        cls.wait_for_http()

    @classmethod
    def wait_for_http(cls):
        cls.cluster.wait_for(lambda: all(web.Client(n).is_up() for n in cls.cluster.nodes), 60, "HTTP is on")

    def define(self, *urls, ca=None, rules=RULES, ldap=None, **fields):
        settings = {"urls": urls or [samba_dc.URL], "domain": samba_dc.DOMAIN, **(ldap or {})}
        workstation.apply(self.c, key_servers.document("identity-provider", "corp", ldap=settings, rules=rules,
                                                       ca=self.dc.ca if ca is None else ca or None, **fields))

    def log_in(self, name, password=PASSWORD, i=1, **fields):
        """From a new address, or from the next if that shares a rate limit slot with a guesser."""
        for _ in range(5):
            self.visitor = Visitor(self.c.node(i))
            response = self.visitor.log_in(user=name, password=password, **fields)
            if response.status != 429:
                break
        return response

    def session(self, name, password=PASSWORD, i=1):
        """The user and the role. A loaded controller may miss the time limit, so an outage is retried."""
        def attempt():
            response = self.log_in(name if "@" in name else name + "@" + samba_dc.DOMAIN, password, i)
            return response.status < 500 and response
        response = self.c.wait_for(attempt, 60, "the directory responds", poll=1)
        self.assertIn(response.status, (200, 401), response.body)
        return (response.json["user"], response.json["role"]) if response.status == 200 else None

    def wait_audited(self, text):
        self.c.wait_for(lambda: text in json.dumps(workstation.audit_entries(self.c, 1, "--action", "login")), 30,
                        "the audit trail has " + text, poll=0.5)

    def controllers(self):
        status = self.c.kedge(self.c.leader(), "identity-provider", "show", "corp")["status"]
        return [(c["state"], c["error"]) for c in status["controllers"]]

    def alerts(self):
        return {alert["code"] for alert in self.c.status(self.c.leader())["alerts"]}

    def relay(self):
        relay = samba_dc.Relay(self.dc)
        self.addCleanup(relay.close)
        self.define(relay.url)
        return relay

    def test_direct_nested_and_primary_groups(self):
        self.define()
        self.assertEqual(self.session("ANNA@Kedge.Test"), ("corp/anna", "admin"))
        self.assertEqual(self.visitor.ok("GET", "/v1/session")["user"], "corp/anna")
        self.assertEqual(self.session("anna.adler@example.test"), ("corp/anna", "admin"))
        self.assertEqual(self.log_in("anna", provider="corp").json["user"], "corp/anna")
        self.assertEqual(self.session("otto"), ("corp/otto", "operator"), "nested twice")
        self.assertEqual(self.session("busy"), ("corp/busy", "operator"), "more groups than one search takes")
        self.dc.replace("paula", "primaryGroupID", self.dc.sid("tills").rsplit("-", 1)[1])
        self.assertNotIn("CN=tills", self.dc.client("ldapsearch", "-b", dn("paula"), "memberOf").stdout)
        self.assertEqual(self.session("paula"), ("corp/paula", "operator"), "the primary group")
        self.assertIn("no role", self.log_in("nora@kedge.test").error["text"])
        self.define(rules=[{"group": self.dc.sid("middle"), "role": "viewer"}])
        self.assertEqual(self.session("otto"), ("corp/otto", "viewer"), "a group by its SID")
        self.wait_audited("corp/paula")

    def test_wrong_passwords_and_disabled_accounts(self):
        relay = self.relay()
        self.define(relay.url, relay.url)
        self.assertIsNotNone(self.session("leaver"))
        self.dc.replace("leaver", "userAccountControl", 514)
        attempts = (("otto", "Wrong-password-3"), ("nobody", PASSWORD), ("dora", PASSWORD), ("leaver", PASSWORD))
        responses = [self.log_in(name + "@kedge.test", password) for name, password in attempts]
        self.assertEqual({(r.status, r.body) for r in responses}, {(401, responses[0].body)})
        self.assertEqual(sum(b"Wrong-password-3" in request for request in relay.requests), 1,
                         "a second controller would count towards the lockout")
        self.wait_audited("the account is disabled")
        for path in glob.glob(self.c.root + "/n?/audit/**", recursive=True) + [n.log for n in self.c.nodes]:
            for secret in (PASSWORD, "Wrong-password-3") if os.path.isfile(path) else ():
                self.assertNotIn(secret.encode(), pathlib.Path(path).read_bytes(), path)

    def test_failed_logins_name_accounts_and_no_passwords(self):
        def recorded(name, **fields):
            self.assertEqual(self.log_in(name, fields.pop("password", "Wrong-password-4"), **fields).status, 401)
            entries = self.c.wait_for(lambda: workstation.audit_entries(self.c, 1, "--source", self.visitor.address),
                                      30, "the attempt is recorded")
            return entries[-1]["user"]

        self.define()
        self.assertIsNotNone(self.session("anna"))
        self.assertEqual(recorded("Anna@Kedge.Test"), "corp/anna")
        self.assertEqual(recorded("anna", provider="corp"), "corp/anna", "she has logged in")
        self.assertEqual(recorded("anna.adler@example.test"), "corp/anna.adler@example.test")
        self.assertEqual(recorded("dora", password=PASSWORD, provider="corp"), "corp/dora", "the account is disabled")
        for typed in ("Marker2027", "Marker2027@kedge.test", "P@ssw0rd.Marker", "anna@kedge.testMarker2027"):
            self.assertEqual(recorded(typed, provider="corp"), "")
        laptop = workstation.Workstation(self.c)
        laptop.finish(laptop.start(*laptop.login_arguments(1), "--user", "Marker@kedge.test"), "Wrong-password-4\n")
        self.assertEqual(recorded("anna@kedge.test"), "corp/anna", "the earlier attempt has been written too")
        for path in glob.glob(self.c.root + "/n?/audit/*.jsonl") + [n.log for n in self.c.nodes]:
            self.assertNotIn(b"marker", pathlib.Path(path).read_bytes().lower(), path)

    def test_an_empty_password_never_reaches_the_server(self):
        relay = self.relay()
        self.assertEqual(self.log_in("otto@kedge.test", "").status, 401)
        self.assertEqual(self.log_in("otto@kedge.test", "\0" + PASSWORD).status, 400)
        self.assertEqual(self.log_in("otto@kedge.test", None).status, 400)
        self.assertEqual(self.log_in("", PASSWORD, provider="corp").status, 401)
        laptop = workstation.Workstation(self.c)
        done = laptop.run(*laptop.login_arguments(1), "--user", "otto", text="\n")
        self.assertEqual(done.returncode, workstation.DENIED, done.stderr)
        self.assertFalse(relay.has_seen("otto") or relay.has_seen("kämpfer"))
        self.assertIsNotNone(self.session("otto"))
        self.assertTrue(relay.has_seen("otto@kedge.test"))
        self.wait_audited("empty password")

    def test_referrals_are_not_followed(self):
        traps = [self.enterContext(socket.create_server((samba_dc.REFERRED_HOST, port))) for port in (389, 636)]
        relay = self.relay()
        self.assertEqual(self.session("otto"), ("corp/otto", "operator"))
        self.assertGreater(relay.referrals, 0)
        self.assertEqual(select.select(traps, [], [], 0)[0], [])

    def test_a_name_selects_only_the_account_that_was_bound(self):
        self.define()
        self.assertEqual(self.session("a(b)"), ("corp/a(b)", "operator"))
        for name in ("*", "ott*", "otto)(sAMAccountName=anna", "KEDGE\\otto", dn("otto")):
            self.assertIsNone(self.session(name), name)
        self.dc.replace("twin", "userPrincipalName", "boss@example.test")
        self.assertEqual(self.session("boss@example.test", OTHER_PASSWORD), ("corp/twin", "operator"))
        self.define(ldap={"search-base": "OU=Staff," + samba_dc.ROOT})
        self.assertEqual(self.session("anna"), ("corp/anna", "admin"))
        self.assertIsNone(self.session("otto"))

    def test_the_certificate_is_always_verified(self):
        relay = self.relay()
        for url, ca in ((relay.url, samba_dc.make_certificate(self.c.root + "/other")), (relay.url, ""),
                        (relay.url.replace("127.0.0.1", "localhost"), None)):
            self.define(url, ca=ca)
            self.assertEqual(self.log_in("otto@kedge.test").error["symbol"], "unreachable")
            self.c.wait_for(lambda: "TLS failed" in str(self.controllers()), 60, "the status tells why", poll=0.5)
        self.assertFalse(relay.has_seen("otto"))
        plain = key_servers.document("identity-provider", "plain", ldap={"urls": ["ldap://127.0.0.1"], "domain": "a"})
        self.assertIn("ldaps", self.c.apply(1, plain, False).stderr)

    def test_the_next_controller_is_used(self):
        silent, closed = (self.enterContext(socket.socket()) for _ in range(2))
        for server in (silent, closed):
            server.bind((samba_dc.HOST, 0))
        silent.listen()
        self.define(*("%s:%d" % (samba_dc.URL, s.getsockname()[1]) for s in (silent, closed)), samba_dc.URL)
        self.assertEqual(self.session("otto"), ("corp/otto", "operator"))
        expected = [("failing", "no connection within 5 s"), ("failing", "cannot resolve the name or connect"),
                    ("ready", None)]
        self.c.wait_for(lambda: self.controllers() == expected, 60, "the status lists the controllers", poll=1)
        self.assertNotIn("identity-provider-failing", self.alerts())
        self.define(ldap={"domain": "KEDGE"})
        self.c.wait_for(lambda: "DNS name" in str(self.controllers()), 60, "the status tells why", poll=0.5)

    def test_guessing_is_limited_and_raises_an_alert(self):
        relay = self.relay()
        for _ in range(2):
            guesser = Visitor(self.c.node(2))
            self.c.wait_for(lambda v=guesser: v.log_in(user="guessed@kedge.test", password="wrong").status == 429, 60,
                            "guessing is limited")
        passwords = ("limited-%03d" % i for i in range(100))
        self.assertFalse(relay.has_seen(next(
            word for word in passwords if guesser.log_in(user="guessed@kedge.test", password=word).status == 429)))
        self.c.wait_for(lambda: "login-failures" in self.alerts(), 60, "there is an alert", poll=0.5)

    def test_kedge_login_prompts_without_echo(self):
        self.define()
        laptop = workstation.Workstation(self.c)
        terminal, line = pty.openpty()
        self.addCleanup(os.close, terminal)
        process = laptop.start(*laptop.login_arguments(3), stdin=line, stderr=line)
        os.close(line)
        shown = b""
        for prompt, reply in ((b"User: ", "otto"), (b"Password: ", PASSWORD)):
            while prompt not in shown:
                self.assertTrue(select.select([terminal], [], [], harness.COMMAND_S)[0], shown)
                shown += os.read(terminal, 4096)
            os.write(terminal, reply.encode() + b"\n")
        self.assertEqual(os.read(terminal, 4096)[:2], b"\r\n")
        self.assertEqual(json.loads(laptop.finish(process, None).stdout)["user"], "corp/otto")
        self.assertEqual(laptop.ok("vm", "ls")["vms"], [])
        self.assertIn("NAME@", laptop.run("login", "--user", "KEDGE\\otto").stderr)
        self.assertIn("nothing was revoked", self.c.command(1, "login", "rm", "--user", "corp/oto", check=False).stderr)
        self.assertGreater(self.c.kedge(1, "login", "rm", "--user", "corp/OTTO@Kedge.Test")["revoked"], 0)
        done = self.c.command(1, "grant", "corp/otto@kedge.test", "--role", "admin", "--expires", "1h", "--reason", "x",
                              check=False)
        self.assertIn("sAMAccountName", done.stderr)

    def test_failover_and_outage(self):
        self.define(check_interval="2s")
        laptop, leader = workstation.Workstation(self.c), self.c.wait_for(self.c.leader, 60, "there is a leader")
        laptop.ok(*laptop.login_arguments(leader), "--user", "otto", text=PASSWORD + "\n")
        self.c.command(leader, "cert", "issue", "spare", "--output", self.c.root + "/spare.kedge")
        self.c.kill(leader)
        self.addCleanup(self.wait_for_http)
        self.addCleanup(self.c.wait_formed)
        self.addCleanup(self.c.start, leader)
        other = self.c.wait_for(lambda: (i := self.c.leader()) != leader and i, 60, "there is a new leader")
        self.assertEqual(self.session("otto", i=other), ("corp/otto", "operator"))
        browser = self.visitor
        self.assertEqual(self.log_in("otto@kedge.test", "", other).status, 401)

        self.dc.stop()
        try:
            self.assertEqual(self.log_in("otto@kedge.test", i=other).error["symbol"], "unreachable")
            done = laptop.run("login", "--user", "otto", text=PASSWORD)
            self.assertIn("no domain controller", done.stderr)
            self.c.wait_for(lambda: "identity-provider-failing" in self.alerts(), 60, "there is an alert", poll=0.5)
            self.assertEqual(self.log_in("local", i=other).json["role"], "admin")
            self.c.command(other, "vm", "ls", "--context", self.c.root + "/spare.kedge")
            laptop.ok("vm", "ls")
            browser.ok("GET", "/v1/vms")
        finally:
            self.dc.start()
        self.c.wait_for(lambda: "identity-provider-failing" not in self.alerts(), 60, "the alert ends", poll=0.5)
        self.assertEqual(laptop.ok("login", "--user", "anna", text=PASSWORD)["role"], "admin")


if __name__ == "__main__":
    harness.main()
