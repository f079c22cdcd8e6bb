#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""No credential ends without a warning, and none outlives its user."""
import json
import time

import certs
import harness
import test_ui
import web

DEADLINE = 30
PASSWORD = "correct horse"


def in_days(days):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + days * 86400))


class Credentials(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)
        certs.wait_pinned(cls.cluster)

    def user(self, name, *options, **fields):
        return self.c.apply(1, json.dumps({"kind": "user", "name": name, **fields}), True, *options).stdout

    def alerts(self, code):
        return {a["object"]: a["text"] for a in self.c.alerts_with(code)}

    def token(self, user, *options):
        issued = self.c.kedge(1, "user", "token", user, *options)
        self.addCleanup(self.c.command, 1, "user-token", "rm", issued["id"])
        client = web.Client(self.c.node(1), issued["token"])
        return issued["id"], lambda: client.once("GET", "/v1/session").status == 200

    def age(self, token, issued, expires):
        self.c.command(1, "user-token", "set", token, "issued=" + in_days(issued), "expires=" + in_days(expires))

    def certificate(self, name, role):
        path = f"{self.c.root}/{name}-{role}"
        self.c.command(1, "cert", "issue", name, "--role", role, "--output", path)
        return lambda: self.c.command(1, "vm", "ls", "--context", path, check=False).returncode == 0

    def access(self, name):
        return sorted((row["by"], row["roles"]) for row in self.c.kedge(1, "access", "ls")["access"]
                      if row["name"] == name)

    def test_an_expiry_is_announced(self):
        token, works = self.token("prometheus")
        for issued, expires, warns in ((-60, 30, False), (-70, 20, True), (-20, 10, False), (-25, 5, True),
                                       (-1, 0.01, False), (-91, -1, False)):
            self.age(token, issued, expires)
            self.assertEqual(token in self.alerts("token-expires"), warns, (issued, expires))
        self.assertFalse(works())
        self.c.wait_for(lambda: "still in use" in self.alerts("token-expires").get(token, ""), DEADLINE, "an alert")
        self.assertEqual(self.access("prometheus"), [])

    def test_use_renews_only_a_valid_token_that_allows_it(self):
        (plain, plain_works), (late, late_works), (used, works) = (
            self.token("driver", *options) for options in ([], ["--renew"], ["--renew"]))
        for token, days in ((plain, 1), (late, -1), (used, 1)):
            self.age(token, -90, days)
        self.assertEqual((plain_works(), late_works(), works()), (True, False, True))
        self.c.wait_for(lambda: self.alerts("token-expires").keys() == {plain, late}, DEADLINE, "one is renewed")
        self.assertGreater(self.c.kedge(1, "user-token", "show", used)["status"]["valid_until"], in_days(89))
        for token in plain, used:
            self.age(token, -90, -1)
        self.assertEqual((plain_works(), late_works(), works()), (False, False, True))

    def test_certificates_follow_their_user(self):
        self.user("boss", role="admin")
        self.user("bob", role="admin")
        held = [self.certificate("bob", role) for role in ("admin", "operator")] + [self.certificate("bo", "admin")]
        self.assertIn("loses the admin certificate", self.user("bob", "--dry-run", role="operator"))
        for fields, valid in (({"role": "admin", "description": "x"}, [True, True, True]),
                              ({"role": "operator"}, [False, True, True]),
                              ({"role": "operator", "disabled": True}, [False, False, True])):
            self.user("bob", **fields)
            self.assertEqual([works() for works in held], valid, fields)
        self.user("bob")
        works = self.certificate("bob", "viewer")
        self.assertIn("loses the viewer certificate", self.c.command(1, "user", "rm", "bob", "--dry-run").stdout)
        self.assertTrue(works())
        self.c.command(1, "user", "rm", "bob")
        self.assertEqual((works(), self.access("bob")), (False, []))

    def test_a_certificate_that_was_always_stronger_is_reported(self):
        works = self.certificate("otto", "admin")
        self.user("otto")
        self.user("otto", role="operator")
        self.assertTrue(works())
        (certificate,) = self.alerts("certificate-exceeds-user")
        self.c.command(1, "cert", "revoke", certificate)
        self.assertEqual((works(), self.alerts("certificate-exceeds-user")), (False, {}))

    def test_a_file_removes_the_password_only_on_request(self):
        self.c.command(1, "user", "password", "anna", text=PASSWORD + "\n")
        for fields, status in (({"role": "operator"}, 200), ({"password-hash": "none"}, 401)):
            self.user("anna", **fields)
            self.assertEqual(web.Client(self.c.node(1)).log_in(user="anna", password=PASSWORD).status, status)
        self.assertEqual(self.access("anna"), [])

    def test_one_list_has_every_way_in(self):
        self.c.command(1, "user", "password", "eva", "--role", "operator", text=PASSWORD + "\n")
        self.token("eva", "--role", "viewer")
        self.certificate("eva", "operator")
        self.c.command(1, "grant", "eva", "--role", "admin", "--expires", "1h", "--reason", "test")
        self.assertEqual(self.access("eva"), [("certificate", "operator"), ("password", "operator"),
                                              ("role-grant", "admin"), ("user-token", "viewer")])
        self.c.apply(1, "{kind: identity-provider, name: sso, oidc: {issuer: 'https://127.0.0.1:1', client-id: k},"
                        " rules: [{group: staff, role: viewer}]}")
        self.assertRegex(self.c.command(1, "access", "ls").stdout, r"group sso/staff +identity-provider +sso +viewer")


class ManyTokens(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def add(self, prefix: str, days: list[float]) -> None:
        self.c.apply(1, "\n---\n".join(json.dumps({
            "kind": "user-token", "name": f"{prefix}{i}", "user": "pipeline", "expires": in_days(day),
            "sha256": "0" * 64}) for i, day in enumerate(days)))

    def names(self) -> set[str]:
        return set(self.c.command(1, "user-token", "ls").stdout.split())

    def test_the_oldest_expired_ones_make_room(self) -> None:
        self.c.apply(1, "{kind: user, name: pipeline, role: viewer}")
        self.add("valid", [30] * 700)
        self.add("expired", [-1 - i for i in range(100)])
        self.c.wait_for(lambda: "expired68" not in self.names(), DEADLINE, "32 are deleted")
        self.assertEqual({name for name in self.names() if name.startswith("expired")},
                         {f"expired{i}" for i in range(68)})
        self.add("more", [30] * 130)
        self.c.wait_for(lambda: "expired0" not in self.names(), DEADLINE, "all expired ones are deleted")
        self.assertEqual(sum(name.startswith(("valid", "more")) for name in self.names()), 830)
        self.assertIn("1024 objects of the kind user-token", self.c.alerts_with("state-nearly-full")[0]["text"])


class Page(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name=cls.__name__)

    def test_it_leads_to_the_credential(self):
        token = self.c.kedge(1, "user", "token", "grafana")["id"]
        self.log_in()
        for link in ("Settings", "Access", "Who has access"):
            self.b.click(link)
        self.b.shows("grafana", "tbody")
        self.b.click(selector=f"tbody a[href$='{token}']")
        self.b.shows(token, "h1")


if __name__ == "__main__":
    harness.main()
