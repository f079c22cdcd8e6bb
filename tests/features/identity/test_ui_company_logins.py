#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Login, logout and a leaver in headless Chromium, against a real Keycloak and a real Samba. No guest runs."""
import unittest
from typing import Any

import harness
import key_servers
import keycloak
import samba_dc
import test_ui
import web

PASSWORD = "Correct-horse-12"
IDLE_S = 15


class CompanyCase(test_ui.UiCase):
    nodes = 1

    @classmethod
    def create_cluster(cls) -> Any:
        return harness.NoGuests(1, name=cls.__name__)

    def sessions(self, subject: str) -> list[str]:
        return sorted(row["name"] for row in self.c.kedge(1, "access", "ls")["access"] if row["subject"] == subject)

    def wait_sessions(self, subject: str, *names: str) -> None:
        self.b.wait(lambda: self.sessions(subject) == list(names), "the sessions are %s" % (names,))

    def log_out(self) -> None:
        self.b.click(None, ".account > button")
        self.b.click("Log out")
        self.b.shows("No password?")

    def keep_session(self) -> Any:
        """A client with the browser's session, like another computer."""
        client = web.Client(self.c.node(1))
        client.headers["Cookie"] = "; ".join("%(name)s=%(value)s" % c for c in self.b.driver.get_cookies())
        client.ok("GET", "/v1/session")
        return client


@unittest.skipUnless(keycloak.is_installed(), "Keycloak is not installed: run tests/run.sh keycloak")
class Keycloak(CompanyCase):
    slow = True
    step_needs = ("keycloak",)

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        c = cls.cluster
        cls.idp = keycloak.Keycloak(["https://%s/" % c.node(1).listen])
        cls.addClassCleanup(cls.idp.close)
        cls.b.origins.add(cls.idp.url.removeprefix("https://"))
        c.apply(1, cls.idp.provider("corp"))
        c.wait_for(lambda: c.kedge(1, "identity-provider", "show", "corp")["status"]["state"] == "ready", 120, "ready")

    def setUp(self) -> None:
        super().setUp()
        self.b.open(self.url())
        self.forget()

    def forget(self) -> None:
        """As the next person at this computer could, to get rid of prompt=login."""
        self.b.script("localStorage.clear()")
        self.b.driver.refresh()

    def submit_password(self, name: str | None) -> None:
        """Keycloak does not prompt for the name while it has a session."""
        self.b.click("Log in with Keycloak")
        self.b.wait(lambda: self.b.find("#kc-login"), "Keycloak prompts")
        if name:
            self.b.fill("username", name)
        self.b.fill("password", PASSWORD)
        self.b.click(None, "#kc-login")

    def test_a_logout_ends_the_session_at_the_provider(self) -> None:
        b, user = self.b, self.idp.add_admin("otto", "otto@example.com", PASSWORD)
        self.submit_password("otto")
        b.shows("corp/otto", ".account")

        # The control: without a logout, one click suffices.
        self.c.command(1, "login", "rm", "--user", "corp/otto")
        b.click("Log in with Keycloak")
        b.shows("corp/otto", ".account")
        self.assertEqual(self.idp.sessions(user), 1)

        self.log_out()
        self.wait_sessions(user)
        self.assertEqual(self.idp.sessions(user), 0)
        b.click("Log in with Keycloak")
        b.wait(lambda: b.find("#kc-login") and "prompt=login" in b.driver.current_url, "Keycloak prompts")

    def test_the_provider_prompts_after_the_idle_timeout(self) -> None:
        b, user = self.b, self.idp.add_admin("ida", "ida@example.com", PASSWORD)
        self.c.command(1, "login-policy", "create", "default", "idle-timeout=%ds" % IDLE_S)
        self.addCleanup(self.c.command, 1, "login-policy", "rm", "default")
        self.submit_password("ida")
        b.shows("Your session has expired")
        self.assertEqual(self.idp.sessions(user), 1)
        self.forget()
        self.submit_password(None)
        b.shows("corp/ida", ".account")

    def test_a_renamed_leaver_loses_every_session(self) -> None:
        b, user = self.b, self.idp.add_admin("özlem", "oa@example.com", PASSWORD)
        self.submit_password("özlem")
        b.shows("corp/özlem", ".account")
        earlier = self.keep_session()
        self.idp.change(user, username="obauer", email="ob@example.com")
        b.open(self.url())
        self.submit_password("obauer")
        b.shows("corp/obauer", ".account")
        self.wait_sessions(user, "corp/obauer", "corp/özlem")

        self.idp.change(user, enabled=False)
        self.assertEqual(self.c.kedge(1, "login", "rm", "--user", "corp/ÖZLEM")["sessions"], 2)
        self.assertEqual(earlier.once("GET", "/v1/session").status, 401)
        b.shows("Your session has expired")
        b.driver.delete_all_cookies()
        self.submit_password("obauer")
        b.shows("Account is disabled")


@unittest.skipUnless(samba_dc.is_installed(), "Samba is not installed")
class Samba(CompanyCase):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.dc = samba_dc.Controller()
        cls.addClassCleanup(cls.dc.close)
        cls.dc.add(samba_dc.user("aadler", PASSWORD, principal="anna.adler@example.test"),
                   samba_dc.user("oezlem", PASSWORD), samba_dc.group("admins", *map(samba_dc.dn, ("aadler", "oezlem"))))
        cls.cluster.apply(1, key_servers.document(
            "identity-provider", "corp", ca=cls.dc.ca, ldap={"urls": [samba_dc.URL], "domain": samba_dc.DOMAIN},
            rules=[{"group": "admins", "role": "admin"}]))

    def enter(self, typed: str, name: str) -> None:
        self.b.open(self.url())
        self.b.log_in(typed, PASSWORD)
        self.b.shows(name, ".account")

    def test_login_logout_and_a_leaver(self) -> None:
        b, sid = self.b, self.dc.sid("aadler")
        self.enter("anna.adler@example.test", "corp/aadler")
        self.wait_sessions(sid, "corp/aadler")
        self.log_out()
        self.wait_sessions(sid)

        self.enter("AADLER@kedge.test", "corp/aadler")
        self.wait_sessions(sid, "corp/aadler")
        self.dc.replace("aadler", "userAccountControl", "514")
        self.assertIn("corp/aadler", self.c.command(1, "login", "rm", "--user", "corp/Anna.Adler@example.test").stdout)
        b.shows("Your session has expired")
        b.log_in("anna.adler@example.test", PASSWORD)
        b.shows("Wrong user name or password")

    def test_an_admin_revokes_a_renamed_user_in_the_list(self) -> None:
        b, sid = self.b, self.dc.sid("oezlem")
        self.enter("oezlem@kedge.test", "corp/oezlem")
        clients = [self.keep_session()]
        self.dc.replace("oezlem", "sAMAccountName", "Özlem")
        self.enter("özlem@kedge.test", "corp/Özlem")
        clients.append(self.keep_session())
        self.wait_sessions(sid, "corp/oezlem", "corp/Özlem")
        preview = self.c.command(1, "login", "rm", "--user", "corp/özlem", "--dry-run")
        self.assertEqual(preview.stdout.count("revoked"), 2)

        self.log_in()
        b.go("access")
        b.shows("web session from 127.")
        b.click("Revoke corp/Özlem")
        b.submit("Log out everywhere")
        b.wait(lambda: "zlem" not in b.text("main table"), "the rows disappear")
        self.assertEqual([client.once("GET", "/v1/session").status for client in clients], [401, 401])


if __name__ == "__main__":
    harness.main()
