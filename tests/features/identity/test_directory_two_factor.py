#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The second factor of directory users, against Samba: over HTTP, with `kedge login`, and in Chromium."""
import json
import unittest
from typing import Any

import authenticator
import browser
import harness
import key_servers
import samba_dc
import test_active_directory
import web
import workstation
from samba_dc import dn, group, user

PASSWORD = "Twelve-boxers-12"
DEADLINE = 60
ADMINS = ("anna", "bert", "cora", "dora", "emil", "finn", "gina")


@unittest.skipUnless(samba_dc.is_installed(), "Samba is not installed")
class Directory(harness.ClusterCase):
    slow = True
    dc: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.dc = samba_dc.Controller()
        cls.addClassCleanup(cls.dc.close)
        cls.dc.add(*(user(name, PASSWORD) for name in (*ADMINS, "nora")), group("admins", *map(dn, ADMINS)))
        cls.cluster = harness.NoGuests(3, name="directory-totp")
        web.token(cls.cluster)
        workstation.apply(cls.cluster, key_servers.document(
            "identity-provider", "corp", ldap={"urls": [samba_dc.URL], "domain": samba_dc.DOMAIN}, ca=cls.dc.ca,
            rules=[{"group": "admins", "role": "admin"}]))

    def setUp(self) -> None:
        super().setUp()
        self.c.wait_for(lambda: all(web.Client(n).is_up() for n in self.c.nodes), DEADLINE, "HTTP is on")
        self.set_policy(require_totp=True, lockout_attempts=3)

    def set_policy(self, **fields: Any) -> None:
        workstation.apply(self.c, key_servers.document("login-policy", "default", **fields))

    def command(self, *args: str, **options: Any) -> Any:
        done = self.c.command(self.c.leader(), *args, **options)
        workstation.wait_applied(self.c)
        return done

    def post(self, path: str, i: int, **params: Any) -> tuple[Any, Any]:
        """From a new address. A rate limit, or an outage of a loaded controller, is retried."""
        def attempt() -> Any:
            client = test_active_directory.Visitor(self.c.node(i))
            response = client.once("POST", path, params) if path else client.log_in(**params)
            return response.status != 429 and response.status < 500 and (client, response)
        client, response = self.c.wait_for(attempt, DEADLINE, "there is a response", poll=0.5)
        return client, response

    def log_in(self, name: str, i: int = 1, **more: Any) -> Any:
        client, response = self.post("", i, user=name + "@kedge.test", password=PASSWORD, **more)
        self.assertEqual(response.status, 200, response.body)
        return client

    def refused(self, name: str, i: int = 1, **more: Any) -> Any:
        response = self.post("", i, **{"user": name + "@kedge.test", "password": PASSWORD, **more})[1]
        self.assertEqual((response.status, response.headers["Set-Cookie"]), (401, None), response.body)
        return response.error

    def enrol(self, name: str, i: int = 1) -> tuple[Any, authenticator.App]:
        app = authenticator.App(self.post("/v1/session/totp", i, user=name)[1].json["secret"])
        client = self.log_in(name, i, secret=app.secret, totp=app.code())
        workstation.wait_applied(self.c)
        return client, app

    def status(self, name: str, i: int = 1) -> Any:
        return self.c.kedge(i, "directory-user", "show", self.dc.sid(name))["status"]

    def wait_audited(self, action: str, detail: str) -> None:
        self.c.wait_for(lambda: any(detail in entry["detail"] for entry in workstation.audit_entries(
            self.c, self.c.leader(), "--action", action)), DEADLINE, "the audit trail has " + detail)

    def test_a_password_alone_gives_nothing(self) -> None:
        self.set_policy()
        earlier, laptop = self.log_in("anna"), workstation.Workstation(self.c)
        laptop.ok(*laptop.login_arguments(1), "--user", "anna", text=PASSWORD)
        self.set_policy(require_totp=True, exempt_directories=True)
        earlier.ok("GET", "/v1/vms")
        self.set_policy(require_totp=True)
        self.assertEqual(earlier.once("GET", "/v1/vms").status, 401)
        self.assertEqual(laptop.run("vm", "ls").returncode, workstation.DENIED)
        app, thief = authenticator.App(), authenticator.App()
        for more, field in (({}, "secret"), ({"secret": "AAAA", "totp": "000000"}, "secret"),
                            ({"secret": app.secret}, "totp"),
                            ({"secret": app.secret, "totp": app.wrong_code()}, "totp")):
            self.assertEqual(self.refused("anna", **more)["field"], field)
        code = app.code()
        self.assertIsNone(self.refused("anna", password="wrong", secret=app.secret, totp=code)["field"])
        self.assertIn("no role", self.refused("nora", secret=app.secret, totp=code)["text"])
        self.log_in("anna", 2, secret=app.secret, totp=code).ok("GET", "/v1/users")
        workstation.wait_applied(self.c)
        self.assertIn("already used", self.refused("anna", 3, totp=code)["text"])
        self.assertIn("wrong code", self.refused("anna", secret=thief.secret, totp=thief.code())["text"])
        self.set_policy()
        self.assertEqual(self.refused("anna")["field"], "totp")
        self.log_in("anna", totp=app.code())
        shown = "".join(self.c.command(i, *line.split()).stdout for i in (1, 2) for line in (
            "get directory-user", "directory-user ls --json", "events", "audit ls --json"))
        self.assertEqual([text in shown for text in (self.dc.sid("anna"), "directory-user.enrol", self.dc.sid("nora"),
                                                     app.secret)], [True, True, False, False])

    def test_the_key_follows_the_sid_and_a_reset_ends_sessions(self) -> None:
        bert, app = self.enrol("bert")
        self.dc.replace("bert", "sAMAccountName", "berta")
        self.assertEqual(self.refused("berta")["field"], "totp")
        self.dc.replace("cora", "sAMAccountName", "bert")
        self.enrol("bert")
        done = self.command("user", "reset-totp", "corp/bert", check=False)
        self.assertEqual([self.dc.sid(name) in done.stderr for name in ("bert", "cora")], [True, True], done.stderr)
        self.log_in("berta", totp=app.code())
        self.c.wait_for(lambda: self.status("bert")["user"] == "corp/berta", DEADLINE, "the new name is known")
        self.assertIn("loses two-factor", self.command("user", "reset-totp", "corp/Berta", "--dry-run").stdout)
        bert.ok("GET", "/v1/vms")
        self.command("user", "reset-totp", "corp/Berta")
        self.assertEqual(bert.once("GET", "/v1/vms").status, 401)
        self.wait_audited("directory-user.reset", "name=%s user=corp/berta" % self.dc.sid("bert"))
        self.assertEqual(self.refused("berta")["field"], "secret")
        self.assertEqual(self.command("user", "reset-totp", "corp/berta", check=False).returncode, 3)

    def test_kedge_login_enrols_and_asks_for_the_code(self) -> None:
        laptop = workstation.Workstation(self.c)
        process = laptop.start(*laptop.login_arguments(2), "--user", "dora")
        self.addCleanup(process.kill)
        process.stdin.write(PASSWORD + "\n")
        process.stdin.flush()
        app = authenticator.App(process.stderr.readline().split()[-1])
        self.assertEqual(json.loads(laptop.finish(process, app.code() + "\n").stdout)["user"], "corp/dora")
        workstation.wait_applied(self.c)
        laptop.ok("user", "ls")
        for second, text in (("", "second line"), (app.wrong_code(), "wrong code")):
            done = laptop.run("login", "--user", "dora", text="%s\n%s\n" % (PASSWORD, second))
            self.assertEqual((done.returncode, text in done.stderr), (workstation.DENIED, True), done.stderr)
        laptop.ok("login", "--user", "dora", text="%s\n%s\n" % (PASSWORD, app.code()))
        self.command("directory-user", "set", self.dc.sid("dora"), "totp-secret=" + authenticator.App().secret)
        self.assertEqual(laptop.run("vm", "ls").returncode, workstation.DENIED)

    def test_the_key_and_a_lockout_survive_a_failover(self) -> None:
        c = self.c
        leader = c.wait_for(c.leader, DEADLINE, "there is a leader")
        one, other = {1, 2, 3} - {leader}
        app = self.enrol("emil", leader)[1]
        colleague = self.enrol("gina", one)[0]
        for i in (1, 2, 3):
            self.assertIn("wrong code", self.refused("emil", i, totp=app.wrong_code())["text"])
        c.wait_for(lambda: self.status("emil")["state"] == "locked", DEADLINE, "the account is locked")
        c.kill(leader)
        self.addCleanup(c.wait_formed)
        self.addCleanup(c.start, leader)
        c.wait_for(lambda: c.leader() in (one, other), DEADLINE, "there is a new leader")
        workstation.wait_applied(c)
        code = app.code()
        self.assertIn("locked", self.refused("emil", other, totp=code)["text"])
        colleague.ok("POST", "/v1/rpc/directory-user.unlock", {"name": "corp/emil"})
        self.wait_audited("directory-user.unlock", "user=corp/emil")
        self.command("user", "unlock", "corp/gina")
        self.assertEqual(self.refused("emil", other)["field"], "totp")
        self.log_in("emil", other, totp=code)

    def test_the_login_page_enrols(self) -> None:
        b, url = browser.Browser(self.c), "https://%s/#/directory-users" % self.c.node(1).listen
        self.addCleanup(b.close)
        b.open(url)
        b.log_in("finn@kedge.test", PASSWORD)
        picture = b.wait(lambda: b.find("svg.qr"), "the QR code is shown")
        account, app = authenticator.scan(picture.screenshot_as_png, self.c.root + "/qr.png")
        self.assertEqual(account, "Kedge:finn%40kedge.test@kedge-" + self.c.status()["id"][:8])
        b.fill("totp", app.wrong_code())
        b.click("Log in")
        b.shows("Wrong code")
        b.fill("totp", app.code())
        b.click("Log in")
        b.shows("corp/finn", "table")
        b.open(url + "/" + self.dc.sid("finn"))
        b.log_in("finn@kedge.test", PASSWORD)
        b.fill("totp", app.code())
        self.assertFalse(b.find("svg.qr"))
        b.click("Log in")
        b.click("Reset two-factor login")
        b.click("Reset two-factor login", "dialog button")
        b.log_in("finn@kedge.test", PASSWORD)
        b.shows("This cluster requires two-factor login")


if __name__ == "__main__":
    harness.main()
