#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Listing and revoking all that one person holds, and what makes a provider prompt again. No guest runs."""
import time
import urllib.parse
from typing import Any

import harness
import oidc_servers
import test_oidc
import web

PASSWORD = "correct horse 12"
WAIT_S = 60


def held(c: Any, name: str, i: int = 1) -> list[Any]:
    return [row for row in c.kedge(i, "access", "ls")["access"]
            if row["name"] == name and row["by"] in ("web-session", "login", "user-token")]


def works(client: Any) -> bool:
    return bool(client.once("GET", "/v1/session").status == 200)


class LocalCase(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = harness.NoGuests(cls.nodes, name=cls.__name__)
        for name in ("anna", "otto"):
            c.wait_for(lambda name=name: c.command(1, "user", "password", name, text=PASSWORD), WAIT_S, "a user")
        c.wait_for(lambda: all(web.Client(node).is_up() for node in c.nodes), WAIT_S, "HTTP is on")

    def wait(self, condition: Any, what: str) -> Any:
        return self.c.wait_for(condition, WAIT_S, what, poll=0.2)

    def log_in(self, name: str, i: int = 1) -> Any:
        client = web.Client(self.c.node(i))
        self.wait(lambda: client.log_in(user=name, password=PASSWORD).status == 200, "the login succeeds")
        return client

    def wait_listed(self, name: str, n: int, i: int = 1) -> list[Any]:
        self.wait(lambda: len(held(self.c, name, i)) == n, "%s holds %d" % (name, n))
        return held(self.c, name, i)


class LocalUsers(LocalCase):
    nodes = 1

    def test_one_command_ends_sessions_and_tokens(self) -> None:
        c = self.c
        first, other = self.log_in("anna"), self.log_in("otto")
        (session,) = self.wait_listed("anna", 1)
        self.assertEqual((session["roles"], session["source"][:4]), ("viewer", "127."))
        self.assertTrue(session["last_used"])
        second = self.log_in("anna")
        self.wait_listed("anna", 2)
        self.assertEqual(c.kedge(1, "login", "rm", session["id"])["sessions"], 1)
        self.assertEqual((works(first), works(second)), (False, True))

        token = web.Client(c.node(1), c.kedge(1, "user", "token", "anna")["token"])
        self.assertIsNone(held(c, "anna")[0]["last_used"])
        self.assertTrue(works(token))
        self.wait(lambda: held(c, "anna")[0]["last_used"], "the token's use is recorded")

        for name in ("ana", "absent/anna", "/", ""):
            self.assertIn("kedge ", c.command(1, "login", "rm", "--user", name, check=False).stderr, name)
        self.assertIn("user-token", c.command(1, "login", "rm", "--user", "anna", "--dry-run").stdout)
        self.assertEqual((works(second), works(token)), (True, True))
        result = c.kedge(1, "login", "rm", "--user", "anna")
        self.assertEqual((result["sessions"], result["tokens"]), (1, 1))
        self.assertEqual((works(second), works(token), works(other), held(c, "anna")), (False, False, True, []))
        self.assertTrue(works(self.log_in("anna")))
        other.ok("DELETE", "/v1/session")
        self.wait_listed("otto", 0)


class ThreeNodes(LocalCase):
    slow = True
    nodes = 3

    def test_a_session_of_one_node_is_listed_and_ended_at_another(self) -> None:
        c = self.c
        client = self.log_in("anna", 3)
        self.wait_listed("anna", 1)
        c.command(1, "login", "rm", "--user", "anna")
        self.wait(lambda: not works(client), "it ends")

        client = self.log_in("anna", 3)
        self.wait_listed("anna", 1)
        c.kill(3)
        c.start(3)
        self.wait_listed("anna", 0)
        self.wait(web.Client(c.node(3)).is_up, "HTTP is on")
        self.assertFalse(works(client))

    def test_a_session_from_an_outage_is_listed_afterwards(self) -> None:
        c = self.c
        for i in (2, 3):
            c.kill(i)
        self.wait(lambda: web.Client(c.node(1)).once("GET", "/readyz").status == 503, "n1 has no lease")
        client = self.log_in("otto")
        for i in (2, 3):
            c.start(i)
        c.wait_formed()
        self.wait_listed("otto", 1, 2)
        self.assertTrue(works(client))
        c.command(2, "login", "rm", "--user", "otto")
        self.wait(lambda: not works(client), "it ends")


class Provider(test_oidc.OidcCase):
    nodes = 1

    def session(self, subject: str, name: str, **claims: Any) -> Any:
        token = self.idp.sign(sub=subject, preferred_username=name, groups=["admins"], **claims)
        client = self.log_in(provider="corp", id_token=token)
        self.wait(lambda: any(row["subject"] == subject for row in held(self.c, "corp/" + name)), "it is listed")
        return client

    def revoke(self, name: str) -> Any:
        return self.c.command(1, "login", "rm", "--user", "corp/" + name, check=False)

    def test_any_name_ends_all_sessions_of_the_subject(self) -> None:
        self.define("corp")
        bystander = self.session("8", "özlem2@example.com")
        for name in ("özlem", "ÖZLEM@example.com", "Bauer", "ob@example.org", "7"):
            old, new = self.session("7", "Özlem@example.com"), self.session("7", "bauer", email="ob@example.org")
            self.assertIn("Web sessions ended: 2", self.revoke(name).stdout, name)
            self.assertEqual((works(old), works(new)), (False, False), name)
        self.assertIn("nothing was revoked", self.revoke("özlem").stderr)
        self.assertTrue(works(bystander))

    def test_a_reused_name_is_not_guessed(self) -> None:
        self.define("corp")
        first, second = self.session("first", "kim"), self.session("second", "kim")
        self.assertRegex(self.revoke("kim").stderr, "several people.*(first.*second|second.*first)")
        self.revoke("first").check_returncode()
        self.assertEqual((works(first), works(second)), (False, True))

    def test_an_account_of_that_name_elsewhere_is_pointed_out(self) -> None:
        self.define("corp")
        self.c.command(1, "user", "password", "lea", text=PASSWORD)
        company = self.session("lea-1", "Lea@example.com")
        self.assertIn("corp/Lea@example.com may still be", self.c.command(1, "login", "rm", "--user", "lea").stderr)
        local = self.log_in(user="lea", password=PASSWORD)
        self.assertIn("lea may still be", self.revoke("LEA").stderr)
        self.assertEqual((works(company), works(local)), (False, True))
        self.assertEqual(self.c.command(1, "login", "rm", "--user", "lea").stderr, "")

    def test_a_grant_to_the_subject_survives_a_rename(self) -> None:
        self.define("corp")
        self.c.command(1, "grant", "corp/id-9", "--role", "operator", "--expires", "1h", "--reason", "audit")
        client = self.log_in(provider="corp", id_token=self.idp.sign(sub="id-9", preferred_username="renamed"))
        self.assertEqual(client.ok("GET", "/v1/session")["role"], "operator")
        self.refused("no role", provider="corp", id_token=self.idp.sign(sub="id-10", preferred_username="renamed"))

    def test_the_idle_timeout_limits_the_age_of_the_authentication(self) -> None:
        self.define("corp")
        self.assertFalse({"max_age", "prompt"} & oidc_servers.query_of(self.begin("corp")["url"]).keys())
        self.c.command(1, "login-policy", "create", "default", "idle-timeout=15m")
        self.addCleanup(self.c.command, 1, "login-policy", "rm", "default")
        request = {"provider": "corp", "redirect_uri": self.redirect_uris[0], "reauthenticate": True}
        query = oidc_servers.query_of(web.Client(self.c.node(1)).ok("POST", "/v1/session/authorize", request)["url"])
        self.assertEqual((query["max_age"], query["prompt"]), ("900", "login"))

        def extend(url: str) -> str:
            return url.replace("&max_age=900", "&max_age=86400")
        self.idp.set_users(stale={"groups": ["admins"], "authenticated": int(time.time()) - 7200})
        self.refused("older than the idle timeout", **self.code_flow("corp", "stale", edit=extend))
        _, response = self.attempt(**self.code_flow("corp", "anna"))
        logout = urllib.parse.urlsplit(response.json["logout_url"])
        self.assertEqual((logout.path, oidc_servers.query_of(logout.geturl()).keys()),
                         ("/realms/test/session/end", {"client_id", "post_logout_redirect_uri", "id_token_hint"}))


if __name__ == "__main__":
    harness.main()
