#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Logins with OpenID Connect against oidc-provider and Vault, through a failover and an outage. No guest runs."""
import base64
import glob
import hashlib
import itertools
import json
import os
import signal
import time
import unittest
import uuid

import browser
import harness
import key_servers
import oidc_servers
import processes
import web

WAIT_S = 60
ADDRESSES = ("127.1.%d.%d" % (i // 200, i % 200 + 1) for i in itertools.count())
USERS = {"anna": {"groups": ["admins"], "amr": ["pwd", "mfa"]}, "otto": {"groups": ["shop"], "amr": ["pwd"]},
         "tina": {"teams": ["admins"]}, "guest": {}}
RULES = [{"group": "admins", "role": "admin"}, {"group": "shop", "role": "operator", "project": "shop"},
         {"app-role": "Kedge.Viewer", "role": "viewer"}]


def has_worker(node):
    stats = (processes.read(pid, "stat").split() for pid in processes.pids())
    return any(stat[1:4:2] == [b"(kedge-worker)", b"%d" % node.kedged.pid] for stat in stats)


class Client(web.Client):
    """Each has its own address by default, because failed logins are limited per address."""

    def __init__(self, node, source=None, **options):
        super().__init__(node, **options)
        self.source = source or next(ADDRESSES)

    def connection(self):
        connection = super().connection()
        connection.source_address = (self.source, 0)
        return connection


@unittest.skipUnless(oidc_servers.has_oidc_provider(), "oidc-provider is not installed: run tests/install-servers.sh")
class OidcCase(harness.ClusterCase):
    step_needs = ("servers",)

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.NoGuests(cls.nodes, name=cls.__name__)
        cls.redirect_uris = ["https://%s/" % node.listen for node in c.nodes]
        cls.idp = oidc_servers.OidcProvider(USERS, cls.redirect_uris)
        cls.addClassCleanup(cls.idp.close)
        c.wait_for(lambda: c.apply(1, "kind: project\nname: shop\n"), WAIT_S, "the project is defined")
        web.link(c)

    def wait(self, condition, what):
        return self.c.wait_for(condition, WAIT_S, what, poll=0.2)

    def define(self, name, text=None, nodes=(1,), **fields):
        """Returns when @nodes offer the provider. On the shared single node, it is removed after the case."""
        self.change(name, text, **fields)
        if self.nodes == 1:
            self.addCleanup(self.c.command, 1, "identity-provider", "rm", name, "--remove-last-admin")
        for i in nodes:
            self.wait(lambda i=i: self.listed(i).get(name, {}).get("token_endpoint"), "n%d has the keys" % i)

    def change(self, name, text=None, **fields):
        """Node 1 has applied the change when this returns."""
        self.c.apply(1, text or self.idp.provider(name, **{"rules": RULES, **fields}), True, "--remove-last-admin")

    def listed(self, i=1):
        client = web.Client(self.c.node(i))
        return {p["name"]: p for p in client.ok("GET", "/v1/session/providers")["providers"]} if client.is_up() else {}

    def status(self, name, i=1):
        return self.c.kedge(i, "identity-provider", "show", name)["status"]

    def alerts(self, code, i=1):
        return self.c.alerts_with(code, i)

    def attempt(self, i=1, source=None, **credentials):
        """The client and the response. It waits out the limit for the whole node."""
        client = Client(self.c.node(i), source)
        return client, self.wait(lambda: (r := client.log_in(**credentials)).status != 429 and r, "it is not limited")

    def log_in(self, i=1, source=None, **credentials):
        client, response = self.attempt(i, source, **credentials)
        self.assertEqual(response.status, 200, response.body)
        return client

    def refused(self, text, i=1, source=None, status=401, **credentials):
        _, response = self.attempt(i, source, **credentials)
        self.assertEqual(response.status, status, response.body)
        self.assertIn(text, response.error["text"])
        self.assertNotIn("Set-Cookie", response.headers)

    def begin(self, provider, i=1):
        return web.Client(self.c.node(i)).ok("POST", "/v1/session/authorize",
                                             {"provider": provider, "redirect_uri": self.redirect_uris[i - 1]})

    def code_flow(self, provider, user, i=1, edit=lambda url: url):
        """The credentials that the UI would present."""
        begun = self.begin(provider, i)
        response = self.idp.authorize(edit(begun["url"]), user)
        return {"ticket": begun["ticket"], "authorization_code": response.pop("code"), **response}

    @staticmethod
    def caller(client):
        session = client.ok("GET", "/v1/session")
        return session["user"], session["role"], session["projects"]


class Logins(OidcCase):
    slow = True
    nodes = 1

    def token(self, header=None, **claims):
        return self.idp.sign(header, **{"groups": ["admins"], **claims})

    def test_audit_and_limits(self):
        self.define("audited")
        token, source = self.token(), next(ADDRESSES)
        admin = self.log_in(source=source, provider="audited", id_token=token)
        admin.ok("PUT", "/v1/secrets/one", {"value": "x"})
        self.refused("no role", source=source, provider="audited", id_token=self.token(groups=[]))
        self.refused("audience", source=source, provider="audited", id_token=self.token(aud="other"))

        def trail():
            entries = admin.ok("GET", "/v1/audit?limit=100&source=" + source)["entries"]
            return {(e["action"], e["user"], e["outcome"], e["detail"][:16]) for e in entries}
        self.wait(lambda: trail() >= {("login", "audited/anna", "ok", ""), ("resource.apply", "audited/anna", "ok", ""),
                                      ("login", "audited/anna", "denied", "no role: no rule"),
                                      ("login", "", "denied", "provider=audited")}, "all are recorded")
        self.log_in(provider="audited", id_token=self.token(sub="2", preferred_username="otto"))
        admin.ok("POST", "/v1/rpc/login.revoke", {"user": "audited/otto"})
        self.wait(lambda: ("login.revoke", "audited/anna", "ok", "user=audited/ott") in trail(), "it names the user")
        self.assertIn("audited/anna", [e["actor"] for e in admin.ok("GET", "/v1/events?limit=100")["events"]])
        guesser = Client(self.c.node(1))
        self.wait(lambda: guesser.log_in(provider="audited", id_token="x").status == 429, "the address is limited")
        self.wait(lambda: guesser.log_in(user="anna", password="x") and self.alerts("login-failures"), "it alerts")
        for path in [self.c.node(1).log] + glob.glob(self.c.node(1).dir + "/*/*"):
            if os.path.isfile(path):
                with open(path, "rb") as f:
                    self.assertNotIn(token.split(".")[2].encode(), f.read(), path)

    def test_chromium(self):
        self.define("corp", display_name="<b>Corp</b>")
        b, url = browser.Browser(self.c), self.redirect_uris[0]
        self.addCleanup(b.close)
        b.open(url + "#/vms")
        for user, text in (("stranger", "access_denied"), ("guest", "no claim 'groups'"), ("anna", "corp/anna")):
            b.click("Log in with <b>Corp</b>")
            b.wait(lambda: b.find("button", "Sign in"), "the provider's page loads")
            b.fill("user", user)
            b.click("Sign in")
            b.shows(text)
            self.assertEqual(b.driver.current_url, url + "#/vms")
            b.driver.execute_cdp_cmd("Network.deleteCookies", {"name": "_session", "url": self.idp.issuer})
        self.assertEqual(b.script("return sessionStorage.length"), 0)
        b.go("identity-providers")
        b.shows("oidc")

        foreign = self.code_flow("corp", "anna")
        b.open(url + "?code=%(authorization_code)s&state=%(state)s" % foreign)
        b.shows("did not begin in this tab")
        self.assertEqual(b.errors(), [])

    def test_code_flow(self):
        self.define("corp")
        credentials, other = self.code_flow("corp", "otto"), self.code_flow("corp", "anna")
        self.refused("another browser", **{**credentials, "state": other["state"]})
        self.refused("another browser", **{**credentials, "ticket": "9" + credentials["ticket"]})
        self.refused("another issuer", **{**credentials, "iss": "https://127.0.0.1:9"})
        self.refused("another issuer", **{k: v for k, v in credentials.items() if k != "iss"})
        self.refused("invalid_grant", **{**credentials, "authorization_code": other["authorization_code"]})  # PKCE
        otto = self.log_in(**credentials)
        self.assertEqual(self.caller(otto), ("corp/otto", "member", {"shop": "operator"}))
        self.assertEqual(otto.once("GET", "/v1/identity-providers").status, 403)
        self.refused("invalid_grant", **credentials)
        for replacement in ("&nonce=other", "&ignored="):
            edited = self.code_flow("corp", "anna", edit=lambda url, new=replacement: url.replace("&nonce=", new))
            self.refused("nonce", **edited)
        for provider, uri, status in (("corp", "http://127.0.0.1/", 400), ("corp", "https://a/b", 400),
                                      ("absent", self.redirect_uris[0], 403)):
            body = {"provider": provider, "redirect_uri": uri}
            self.assertEqual(web.Client(self.c.node(1)).once("POST", "/v1/session/authorize", body).status, status)

    def test_client_secret_scopes_and_claim_names(self):
        self.define("plain")
        self.assertEqual(oidc_servers.query_of(self.begin("plain")["url"])["scope"], "openid profile",
                         "Entra ID refuses a scope named groups")
        self.change("", key_servers.document("secret", "client", value="wrong"))
        self.define("corp", oidc={"client-id": "confidential", "secret": "client", "scopes": "openid teams",
                                  "user-claim": "sub", "groups-claim": "teams"})
        self.assertEqual(oidc_servers.query_of(self.begin("corp")["url"])["scope"], "openid teams")
        self.refused("oidc.secret", **self.code_flow("corp", "tina"))
        self.change("", key_servers.document("secret", "client", value=oidc_servers.CLIENT_SECRET + "\n"))
        self.assertEqual(self.caller(self.log_in(**self.code_flow("corp", "tina"))), ("corp/tina", "admin", {}))
        self.assertNotIn("s3cret", json.dumps(self.listed()))

    def test_conditions(self):
        rules = [{"group": "admins", "role": "admin", "conditions": {"mfa": True, "networks": ["127.2.1.0/24"]}},
                 {"group": "admins", "role": "viewer"}]
        self.define("corp", rules=rules, conditions={"networks": ["::1/128", "127.2.0.0/16"]})
        self.c.command(1, "diff", "-f", "-", text=self.c.command(1, "get", "identity-provider", "corp").stdout)
        self.refused("permitted network", provider="corp", id_token=self.token())
        weak = self.log_in(source="127.2.1.1", provider="corp", id_token=self.token(amr=["pwd"]))
        strong = self.log_in(source="127.2.1.1", **self.code_flow("corp", "anna"))
        self.assertEqual([self.caller(client)[1] for client in (weak, strong)], ["viewer", "admin"])
        strong.source = "127.2.2.1"
        self.assertEqual(self.caller(strong)[1], "viewer")
        strong.source = "127.3.0.1"
        self.assertEqual(strong.once("GET", "/v1/status").status, 401)

        rules[0]["conditions"]["networks"] = ["127.2.2.0/24"]
        changed = self.idp.provider("corp", rules=rules, conditions={"networks": ["::1/128", "127.2.0.0/16"]})
        self.assertIn("127.2.2.0/24", self.c.command(1, "diff", "-f", "-", text=changed, check=False).stdout)
        self.change("corp", changed)
        strong.source = "127.2.2.1"
        self.assertEqual(self.caller(strong)[1], "admin")

        self.change("corp", conditions={"mfa": True})
        self.assertIn("multi-factor", weak.once("GET", "/v1/status").error["text"])
        self.assertEqual(self.caller(strong)[1], "admin")
        self.change("corp", conditions={"mfa": True}, oidc={"mfa-claim": "acr", "mfa-values": "gold silver"})
        self.assertEqual(oidc_servers.query_of(self.begin("corp")["url"])["acr_values"], "gold silver")
        self.refused("multi-factor", provider="corp", id_token=self.token(acr="bronze", amr=["mfa"]))
        self.log_in(provider="corp", id_token=self.token(acr="silver"))

    def test_groups_and_app_roles(self):
        self.define("corp")
        overage = {"_claim_names": {"groups": "src1"}, "_claim_sources": {"src1": {"endpoint": "https://127.0.0.1:9"}}}
        for text, claims in (("no claim 'groups' or 'roles'", {}), ("too many", overage),
                             ("too many", {"hasgroups": True}),
                             ("(2: Admins, admins2)", {"groups": ["Admins", "admins2", 1]}),
                             ("ü, ...) or app roles (1: r)", {"groups": ["ü" * 30] * 9, "roles": ["r"]}),
                             ("no rule", {"groups": ["x\nadmins"]}), ("no rule", {"roles": ["admins"]})):
            self.refused(text, provider="corp", id_token=self.idp.sign(**claims))
        many = [str(uuid.uuid4()) for _ in range(230)]
        for role, claims in (("viewer", {"roles": ["Kedge.Viewer"], **overage}), ("admin", {"groups": "admins"}),
                             ("admin", {"groups": many + ["admins"], "roles": ["Kedge.Viewer"]})):
            self.assertEqual(self.caller(self.log_in(provider="corp", id_token=self.idp.sign(**claims)))[1], role)
        self.change("corp", oidc={"roles-claim": "realm_access.roles", "user-claim": "email"})
        nested = {"realm_access": {"roles": ["Kedge.Viewer"]}, "email": "a@example.com"}
        self.refused("not verified", provider="corp", id_token=self.idp.sign(**nested))
        self.refused("xms_edov", provider="corp", id_token=self.idp.sign(**nested, xms_edov=False))
        self.log_in(provider="corp", id_token=self.idp.sign(**nested, xms_edov=True))
        client = self.log_in(provider="corp", id_token=self.idp.sign(email_verified=True, **nested))
        self.assertEqual(self.caller(client), ("corp/a@example.com", "viewer", {}))

    def test_id_tokens(self):
        for key in ("ec", "weak"):
            self.idp.publish(key)
        self.define("corp")
        now, nonce = int(time.time()), self.listed()["corp"]["nonce"]
        for header, claims in (({"typ": None}, {}), ({"typ": "at+jwt"}, {}), ({"alg": "PS256"}, {}),
                               ({"alg": "ES256"}, {"key": "ec"}), ({"kid": None}, {}), ({}, {"nonce": nonce}),
                               ({}, {"aud": ["kedge", "other"], "azp": "kedge"}),
                               ({}, {"iat": now + 100, "nbf": now + 100}), ({}, {"iat": now - 300})):
            with self.subTest(header=header, claims=claims):
                self.log_in(provider="corp", id_token=self.token(header, **claims))
        self.log_in(provider="corp", id_token=self.token(exp=int(time.time()) - 1))
        for text, header, claims in (
                ("typ", {"typ": "logout+jwt"}, {}), ("crit", {"crit": ["exp"]}, {}),
                ("algorithm", {"alg": "none"}, {}), ("algorithm", {"alg": "HS256"}, {}),
                ("invalid signature", {"kid": "main"}, {"key": "weak"}), ("invalid signature", {}, {"key": "weak"}),
                ("invalid signature", {"alg": "ES256", "kid": "main"}, {"key": "ec"}),
                ("audience", {}, {"aud": "other"}), ("audience", {}, {"aud": None}),
                ("audience", {}, {"aud": ["kedge", "other"]}), ("audience", {}, {"azp": "other"}),
                ("issuer", {}, {"iss": self.idp.issuer + "/"}), ("issuer", {}, {"iss": self.idp.issuer[:-12]}),
                ("nonce", {}, {"nonce": "of-another-cluster"}), ("expired", {}, {"exp": now - 121}),
                ("lacks", {}, {"exp": None}), ("not valid yet", {}, {"iat": now + 3000}),
                ("not valid yet", {}, {"nbf": now + 3000}), ("older than", {}, {"iat": now - 901}),
                ("not an ID token", {}, {"sub": None}), ("user-claim", {}, {"preferred_username": None}),
                ("printable", {}, {"preferred_username": "a\nb"})):
            with self.subTest(header=header, claims=claims):
                self.refused(text, provider="corp", id_token=self.token(header, **claims))
        header, payload, signature = self.token(preferred_username="otto").split(".")
        forged = base64.urlsafe_b64encode(base64.urlsafe_b64decode(payload + "==").replace(b"otto", b"anna"))
        self.refused("invalid signature", provider="corp",
                     id_token=".".join((header, forged.decode().rstrip("="), signature)))
        self.refused("not a signed JWT", provider="corp", id_token="opaque")

    def test_misconfiguration(self):
        self.addCleanup(self.c.command, 1, "identity-provider", "rm", "wrong", "--remove-last-admin")
        valid = json.loads(self.idp.provider("wrong").removeprefix("---\n"))
        for text, fields in (("exactly the same", {"oidc": {**valid["oidc"], "issuer": self.idp.issuer + "/"}}),
                             ("provider's field ca", {"ca": ""})):
            self.change("", json.dumps({**valid, **fields}))
            self.wait(lambda text=text: text in (self.status("wrong")["error"] or ""), "the status explains it")
            self.refused("unreachable", status=503, provider="wrong", id_token=self.token())
        self.assertRegex(self.c.command(1, "identity-provider", "ls").stdout, r"TYPE +STATE.*\nwrong +oidc +failing")
        ldap = {"urls": ["ldaps://127.0.0.1:9"], "domain": "kedge.test"}
        for text, fields in (("https", {"oidc": {**valid["oidc"], "issuer": "http://127.0.0.1:9"}}),
                             ("openid", {"oidc": {**valid["oidc"], "scopes": "groups"}}),
                             ("either oidc", {"ldap": ldap}), ("either group", {"rules": [{"role": "admin"}]}),
                             ("not a path", {"ca": "./ca.pem"}),
                             ("CIDR", {"conditions": {"networks": ["10.0.0.0/33"]}}),
                             ("not found", {"rules": [{"group": "a", "role": "admin", "project": "absent"}]})):
            self.assertIn(text, self.c.apply(1, json.dumps({**valid, **fields}), False).stderr)

    def test_shared_sessions(self):
        def log_in():
            client = self.log_in(**self.code_flow("shared", "anna"))
            return client if "." in client.headers["Cookie"] else None

        self.c.apply(1, "{kind: management-address, name: default, address: 198.18.0.2}")
        self.addCleanup(self.c.command, 1, "management-address", "rm", "default")
        self.define("shared")
        client = self.wait(log_in, "sessions are shared")
        user, role, _ = self.caller(client)
        self.assertEqual(role, "admin")
        self.c.command(1, "login", "rm", "--user", user)
        self.assertEqual(client.once("GET", "/v1/session").status, 401)
        self.change("shared", **{"session-lifetime": "2s"})
        client = self.wait(log_in, "sessions are shared")
        self.change("shared")  # so that only the stored expiry can end it
        self.wait(lambda: client.once("GET", "/v1/session").status == 401, "it expires")

    def test_rules_apply_to_open_sessions(self):
        self.change("corp")
        self.c.command(1, "web-server", "rm", "default")
        web.link(self.c)
        self.assertEqual(self.c.kedge(1, "web-server", "ls")["resources"], [], "HTTP was already on")
        self.c.command(1, "ui", "--off")
        self.wait(lambda: not web.Client(self.c.node(1)).is_up(), "HTTP is off")
        web.link(self.c)
        self.wait(self.listed, "HTTP is on")
        anna = self.log_in(provider="corp", id_token=self.idp.device_token("anna"))
        self.assertEqual(self.caller(anna), ("corp/anna", "admin", {}))
        self.change("corp", rules=[{"group": "admins", "role": "viewer"}])
        self.assertEqual(anna.once("PUT", "/v1/secrets/two", {"value": "x"}).status, 403)
        for text, fields in (("no role", {"rules": []}), ("disabled", {"disabled": True}),
                             ("has changed", {"oidc": {"user-claim": "sub"}})):
            self.change("corp", **fields)
            self.assertIn(text, anna.once("GET", "/v1/status").error["text"])
        self.c.command(1, "identity-provider", "rm", "corp", "--remove-last-admin")
        self.assertIn("removed", anna.once("GET", "/v1/status").error["text"])
        self.wait(lambda: not os.path.exists(self.c.node(1).dir + "/identity/corp.cache"), "its cache is removed")
        self.define("corp", session_lifetime="1s")
        self.assertEqual(anna.once("GET", "/v1/status").status, 401)
        brief = self.log_in(provider="corp", id_token=self.token())
        self.wait(lambda: brief.once("GET", "/v1/status").status == 401, "the session expires")

    def test_unknown_keys_are_fetched_rarely(self):
        self.define("rotating", check_interval="24h")
        self.idp.publish("ec-new")
        fetches, began = self.idp.call("/test/counts")["/jwks"], time.monotonic()
        self.log_in(provider="rotating", id_token=self.token({"alg": "ES256"}, key="ec-new"))
        for _ in range(3):
            self.refused("unknown key", provider="rotating", id_token=self.token({"alg": "ES256"}, key="ec-unknown"))
        self.assertLessEqual(self.idp.call("/test/counts")["/jwks"] - fetches, 1 + (time.monotonic() - began) // 60)

    def test_vault(self):
        if not key_servers.has_vault():
            self.skipTest("Vault is not installed: run tests/install-servers.sh")
        with oidc_servers.VaultIssuer(self.redirect_uris) as vault:
            oidc = {"issuer": vault.issuer, "client-id": vault.client["client_id"], "secret": "vault",
                    "scopes": "openid kedge", "user-claim": "login"}
            self.define("vault", key_servers.document("secret", "vault", value=vault.client["client_secret"]) +
                        key_servers.document("identity-provider", "vault", oidc=oidc, ca=vault.ca, rules=RULES))
            self.assertFalse(self.status("vault")["device_flow"])

            def credentials():
                begun = self.begin("vault")
                response = vault.authorize(begun["url"])
                return {"ticket": begun["ticket"], "state": response["state"], "authorization_code": response["code"]}
            self.assertEqual(self.caller(self.log_in(**credentials())), ("vault/vera", "admin", {}))
            self.refused("unknown key", provider="vault", id_token=self.token(iss=vault.issuer, aud=oidc["client-id"]))
            pending = credentials()
            vault.stop()
            self.refused("unreachable", status=503, **pending)


class Outage(OidcCase):
    slow = True
    nodes = 3

    def test_failover_outage_and_restart(self):
        c, idp = self.c, self.idp
        self.define("corp", nodes=(1, 2, 3), check_interval="2s")
        certificate = os.path.join(c.root, "rescue.kedge")
        c.command(1, "cert", "issue", "rescue", "--role", "admin", "--output", certificate)
        leader = self.wait(c.leader, "there is a leader")
        other = leader % 3 + 1
        anna = self.log_in(other, **self.code_flow("corp", "anna", other))
        self.refused("another node", other, **self.code_flow("corp", "anna", leader))
        self.refused("nonce", other, provider="corp",
                     id_token=idp.sign(groups=["admins"], nonce=self.listed(leader)["corp"]["nonce"]))
        used, unused = idp.device_token("otto"), idp.device_token("anna")
        self.log_in(leader, provider="corp", id_token=used)
        self.refused("already used", leader, provider="corp", id_token=used)

        def is_saved():
            with open(c.node(leader).dir + "/identity/corp.cache", "rb") as f:
                return hashlib.sha256(used.rpartition(".")[0].encode()).hexdigest().encode() in f.read()
        self.wait(is_saved, "the used token is on disk")
        pending = self.code_flow("corp", "otto", other)
        c.kill_node(leader)
        self.assertEqual(self.caller(self.log_in(other, **pending))[0], "corp/otto")
        anna.ok("PUT", "/v1/secrets/during-failover", {"value": "x"})

        pending = self.code_flow("corp", "anna", other)
        idp.stop()
        self.refused("use a certificate", other, status=503, **pending)
        self.wait(lambda: self.alerts("identity-provider-failing", other), "the alert is raised")
        status = self.wait(lambda: (s := self.status("corp", other))["state"] == "failing" and s, "it is failing")
        self.assertEqual(status["keys"], 1)
        anna.ok("PUT", "/v1/secrets/during-outage", {"value": "x"})
        web.Client(c.node(other), certificate=certificate).ok("PUT", "/v1/secrets/by-certificate", {"value": "x"})

        c.start(leader)
        self.wait(lambda: self.listed(leader), "the node is back")
        self.refused("already used", leader, provider="corp", id_token=used)
        self.assertEqual(self.caller(self.log_in(leader, provider="corp", id_token=unused))[0], "corp/anna")

        idp.start()
        self.wait(lambda: self.status("corp", other)["state"] == "ready", "it is ready")
        self.wait(lambda: not self.alerts("identity-provider-failing", other), "the alert has ended")
        self.log_in(leader, **self.code_flow("corp", "anna", leader))

        idp.process.send_signal(signal.SIGSTOP)
        self.wait(lambda: self.status("corp", other)["state"] == "failing", "a request to the hung provider times out")
        self.wait(lambda: has_worker(c.node(leader)), "another is in progress")
        c.node(leader).kedged.terminate()
        self.assertEqual(c.node(leader).kedged.wait(WAIT_S), 0)


if __name__ == "__main__":
    harness.main()
