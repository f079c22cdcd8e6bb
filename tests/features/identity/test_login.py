#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`kedge login` by device flow against oidc-provider, and what its certificate can do (P8)."""
import http.client
import json
import os
import pathlib
import re
import shutil
import socket
import unittest
import urllib.parse

import harness
import oidc_servers
import rpc
import web
import workstation
from workstation import DENIED, Workstation

USERS = {"anna": {"groups": ["admins"], "amr": ["pwd", "mfa"]}, "otto": {"groups": ["tills"], "amr": ["pwd"]},
         "nora": {"groups": ["visitors"]}, "ida": {}}
RULES = [{"group": "admins", "role": "admin"}, {"group": "tills", "role": "operator", "project": "shop"},
         {"group": "tills", "role": "viewer", "project": "depot"},
         {"group": "tills", "role": "viewer", "project": "default"}]
PROJECTS = "".join("---\nkind: project\nname: %s\n" % name for name in ("shop", "depot", "office"))
VM = "kind: vm\nname: %s\nproject: %s\nmemory: 64MiB\nrun: false\nnetworks: []\n"


@unittest.skipUnless(oidc_servers.has_oidc_provider(), "oidc-provider is not installed")
class Login(harness.ClusterCase):
    slow = True
    step_needs = ("servers",)

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(3, name="login")
        cls.idp = cls.enterClassContext(oidc_servers.OidcProvider(USERS, ["http://127.0.0.1:7444/"]))
        cls.cluster.apply(1, PROJECTS)
        cls.cluster.kedge(1, "ui")
        cls.wait_for_http()

    @classmethod
    def wait_for_http(cls):
        cls.cluster.wait_for(lambda: all(web.Client(n).is_up() for n in cls.cluster.nodes), 60, "HTTP is on")

    def setUp(self):
        super().setUp()
        self.configure()
        self.define()
        self.laptop = Workstation(self.c)

    def configure(self, dialect=None, **device):
        self.idp.config["dialect"] = dialect
        self.idp.config["device"] = {"interval": 1, **device}
        self.idp.set_users()

    def define(self, rules=RULES, **fields):
        workstation.apply(self.c, self.idp.provider("corp", rules=rules, **fields))

    def begin(self, *args):
        """Returns the waiting CLI and the code that it shows."""
        process = self.laptop.start(*args)
        self.addCleanup(process.kill)
        shown = process.stderr.readline() + process.stderr.readline()
        self.assertIn(self.idp.issuer + "/device", shown)
        return process, re.search(r"the code (\S+)", shown)[1]

    def attempt(self, user, *args):
        process, code = self.begin(*args or self.laptop.login_arguments(1))
        self.idp.approve(code, user)
        return self.laptop.finish(process)

    def log_in(self, user, *args):
        done = self.attempt(user, *args)
        if "cannot record the login" in done.stderr:  # an election
            done = self.attempt(user, *args)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def web_session(self):
        browser = web.Client(self.c.node(3))
        token = self.idp.sign(sub="anna", groups=["admins"])
        self.c.wait_for(lambda: browser.log_in(provider="corp", id_token=token).status == 200, 60, "anna logs in",
                        poll=1)
        browser.ok("GET", "/v1/session")
        return browser

    def assert_denied(self, done, text):
        self.assertEqual(done.returncode, DENIED, done.stderr)
        self.assertIn(text, done.stderr)

    def browse(self, user, **changes):
        process = self.laptop.start(*self.laptop.login_arguments(1), "--browser")
        self.addCleanup(process.kill)
        url = process.stderr.readline().split()[-1]
        port = urllib.parse.urlsplit(oidc_servers.query_of(url)["redirect_uri"]).port
        query = urllib.parse.urlencode({**self.idp.authorize(url, user), **changes})
        statuses = []
        with socket.create_connection(("127.0.0.1", port)):  # as browsers open in advance
            for path in ("/?code=a&state=%ff%", "/?" + query):
                browser = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
                browser.request("GET", path)
                statuses.append(browser.getresponse().status)
                browser.close()
        done = self.laptop.finish(process)
        self.assertEqual(statuses, [404, 403 if done.returncode else 200])
        return done

    def test_browser(self):
        self.configure("okta")
        self.c.apply(1, json.dumps({"kind": "secret", "name": "client", "value": oidc_servers.CLIENT_SECRET}))
        self.define(oidc={"client-id": "confidential", "secret": "client"})
        self.c.wait_for(lambda: web.Client(self.c.node(1)).ok("GET", "/v1/session/providers")["providers"][0][
            "token_endpoint"], 60, "n1 has reached the provider")
        self.assertEqual(self.browse("anna").stderr, "")
        self.laptop.ok("login", "ls")
        self.assert_denied(self.browse("stranger"), "denied at the identity provider")
        self.assert_denied(self.browse("anna", iss="https://other.example.com"), "another issuer")
        self.configure("impostor")
        self.assert_denied(self.browse("ida"), "groups")

    def test_dialects_of_the_device_flow(self):
        for dialect in ("google", "keycloak"):
            self.configure(dialect)
            self.assertEqual(self.log_in("anna")["role"], "admin")
        self.configure("closed")
        self.assert_denied(self.laptop.run(*self.laptop.login_arguments(1)), "blocked by policy")

    def test_roles_in_several_projects_through_every_node(self):
        self.c.apply(1, VM % ("payroll", "office") + "---\n" + VM % ("stock", "depot"))
        login = self.log_in("otto")
        self.assertEqual((login["user"], login["projects"]),
                         ("corp/otto", {"shop": "operator", "depot": "viewer", "default": "viewer"}))
        self.assertEqual(os.stat(self.laptop.context).st_mode & 0o777, 0o600)
        for i in (1, 2, 3):
            done = self.laptop.through(i, "apply", "-f", "-", text=VM % ("till-%d" % i, "shop"))
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assert_denied(self.laptop.through(i, "vm", "rm", "stock"), "operator")
        self.assertEqual({vm["name"] for vm in self.laptop.ok("vm", "ls")["vms"]},
                         {"stock", "till-1", "till-2", "till-3"})
        events = self.laptop.ok("events")["events"]
        self.assertEqual({e["actor"] for e in events if e["object"].startswith("till-")}, {"corp/otto"})
        self.assertNotIn("login", {e["kind"] for e in events})
        self.assert_denied(self.laptop.run("login", "ls"), "admin")
        self.c.wait_for(lambda: {"login", "apply"} <= {
            e["action"] for e in workstation.audit_entries(self.c, 1, "--user", "corp/otto")}, 30, "it is audited")
        https = web.Client(self.c.node(2), certificate=self.laptop.context)
        self.assertEqual(https.ok("GET", "/v1/session")["projects"], login["projects"])

    def test_current_rules_and_conditions_apply(self):
        self.log_in("otto")
        connection = rpc.Client(self.c.node(1).listen, self.laptop.context, timeout=harness.COMMAND_S)
        self.addCleanup(connection.close)
        self.define(rules=[{"group": "tills", "role": "admin"}])
        self.assertIsNone(connection.call("login.list")[0])
        self.define()
        self.assertEqual(connection.call("login.list")[0]["symbol"], "denied")
        for fields, text in (({"conditions": {"networks": ["10.0.0.0/8"]}}, "permitted network"),
                             ({"conditions": {"mfa": True}}, "multi-factor"), ({"disabled": True}, "disabled"),
                             ({"rules": RULES[:1]}, "no role"), ({"session_lifetime": "1s"}, "log in again")):
            self.define(**fields)
            self.c.wait_for(lambda t=text: t in self.laptop.run("vm", "ls").stderr, 10, text)
        self.define()
        self.laptop.ok("vm", "ls")
        browser = self.web_session()
        self.define(session_lifetime="1s")
        self.c.wait_for(lambda: browser.once("GET", "/v1/session").status == 401, 30, "the web session ends")
        self.c.command(1, "identity-provider", "rm", "corp", "--remove-last-admin")
        self.define()
        self.assert_denied(self.laptop.run("vm", "ls"), "log in again")

    def test_an_administrator_cannot_outlive_the_login(self):
        self.log_in("anna")
        token = "kind: user-token\nname: t\nuser: u\nexpires: 2099-01-01T00:00:00Z\nsha256: %s\n" % ("0" * 64)
        follower = self.c.wait_for(self.c.leader, 60, "there is a leader") % 3 + 1
        for args, text in ((["user", "token", "anna"], ""), (["user", "password", "anna"], "long enough"),
                           (["token"], ""), (["apply", "-f", "-"], "kind: user\nname: u\n"),
                           (["apply", "-f", "-"], token)):
            self.assert_denied(self.laptop.through(follower, *args, text=text), "identity provider")
        connection = rpc.Client(self.c.node(follower).listen, self.laptop.context, timeout=harness.COMMAND_S)
        self.addCleanup(connection.close)
        for method in ("user.link", "login.add", "login.delete"):
            self.assertEqual(connection.call(method, session=1, num=1)[0]["symbol"], "denied", method)
        self.assertIn("unknown kind", self.laptop.run("apply", "-f", "-", text="kind: login\nname: a\n").stderr)
        document = {"kind": "vm", "name": "thief", "memory": "64MiB", "run": False,
                    "boot": {"kernel": self.c.node(1).dir + "/pki/ca.key"}}
        error = connection.call("resource.apply", session=1, num=1, documents=[document])[0]
        self.assertIn("a permanent administrator", error["text"])
        self.laptop.ok("apply", "-f", "-", text="kind: secret\nname: allowed\nvalue: x\n")

    def test_logout_revocation_and_expiry(self):
        first = self.log_in("anna")
        copy = shutil.copy(self.laptop.context, self.laptop.home + "/stolen.kedge")
        self.assertIn(first["id"], self.laptop.run("login", "ls").stdout)
        self.laptop.ok("logout")
        self.assertNotIn("PRIVATE KEY", pathlib.Path(self.laptop.context).read_text(encoding="ascii"))
        self.assert_denied(self.laptop.run("status"), "log in again")
        workstation.wait_applied(self.c)
        self.assert_denied(self.c.command(1, "status", "--context", copy, check=False), "log in again")
        self.assertEqual(web.Client(self.c.node(2), certificate=copy).once("GET", "/v1/status").status, 401)

        self.assertEqual(self.laptop.finish(self.laptop.start("logout", "--context", copy)).returncode, 0)

        for fields in ({"conditions": {"networks": ["10.0.0.0/8"]}}, {"disabled": True}):
            refused = self.log_in("anna")
            self.define(**fields)
            self.laptop.ok("logout")
            self.define()
            self.assertNotIn(refused["id"], self.c.command(1, "login", "ls").stdout)

        self.log_in("anna")
        self.define(rules=RULES[1:])
        pipeline = rpc.Client(self.c.node(1).listen, self.laptop.context, timeout=harness.COMMAND_S)
        self.addCleanup(pipeline.close)
        pipeline.socket.sendall(rpc.pack([0, 1, "login.end", [{}]]) + rpc.pack([0, 2, "status", [{}]]))
        self.assertEqual(rpc.unpack(pipeline.file.read)[2]["symbol"], "denied", "a logout admits no other request")
        self.define()

        replaced = self.log_in("anna")
        self.log_in("anna", "login", "--context", "shop", "--json")
        self.assertNotIn(replaced["id"], self.c.command(1, "login", "ls").stdout)
        self.assertEqual([e for e in self.c.kedge(1, "events")["events"]
                          if e["kind"] == "login" and "deleted" in e["text"]], [])
        idle = rpc.Client(self.c.node(2).listen, self.laptop.context, timeout=harness.COMMAND_S)
        self.addCleanup(idle.close)
        browser = self.web_session()
        self.assertGreater(self.c.kedge(1, "login", "rm", "--user", "corp/anna")["revoked"], 0)
        workstation.wait_applied(self.c)
        self.assertEqual(idle.file.read(1), b"", "an idle connection is closed")
        self.assertEqual(browser.once("GET", "/v1/session").status, 401)
        self.web_session()
        for i in (1, 2, 3):
            self.assert_denied(self.laptop.through(i, "status"), "log in again")

        self.log_in("anna", "login", "--context", "shop", "--json", "--expires", "1s")
        self.c.wait_for(lambda: "login expired at" in self.laptop.run("status").stderr, 30, "it expires", poll=0.3)
        self.laptop.ok("logout")

    def test_the_first_contact_authenticates_the_cluster(self):
        address, fingerprint = self.c.node(1).listen, self.c.kedge(1, "login", "ls")["fingerprint"]
        started = self.idp.call("/test/counts").get("/device/auth")
        for args, text in (([], "--fingerprint"), (["--fingerprint", "0" * 64], "does not match"),
                           (["--fingerprint", fingerprint[:32]], "64 hexadecimal"),
                           (["--ca", self.idp.path + "/cert.pem"], "not from this CA")):
            self.assertIn(text, self.laptop.run("login", address, *args).stderr)
        self.c.command(1, "cert", "issue", "other", "--output", self.laptop.home + "/other.kedge")
        self.laptop.ok("context", "add", "shop", self.laptop.home + "/other.kedge")
        self.assertIn("already exists", self.laptop.run(*self.laptop.login_arguments(1)).stderr)
        self.assertEqual(self.idp.call("/test/counts").get("/device/auth"), started)
        self.log_in("anna", "login", "https://%s/" % address, "--fingerprint", fingerprint, "--name", "shop", "--force",
                    "--json")
        self.laptop.ok("login", "ls")

    def test_denial_expiry_and_no_role(self):
        self.assert_denied(self.attempt("unknown"), "denied at the identity provider")
        self.assert_denied(self.attempt("nora"), "no role")
        self.configure(ttl=2)
        self.assert_denied(self.laptop.run(*self.laptop.login_arguments(1)), "the code has expired")
        self.assertFalse(os.path.exists(self.laptop.context))

    def test_polling_obeys_the_interval_and_slow_down(self):
        def polls():
            return self.idp.call("/test/counts").get("polls", [])[earlier:]
        earlier = len(self.idp.call("/test/counts").get("polls", []))
        self.configure(interval=2)
        process, code = self.begin(*self.laptop.login_arguments(2))
        self.c.wait_for(polls, 30, "the CLI polls", poll=0.5)
        self.configure(slow_down=True)
        self.c.wait_for(lambda: polls()[-1]["error"] == "slow_down", 30, "it is told to slow down", poll=0.5)
        self.configure()
        self.c.wait_for(lambda: polls()[-1]["error"] != "slow_down", 60, "it polls again", poll=0.5)
        seen = polls()
        for before, after in zip(seen, seen[1:]):
            self.assertGreater(after["at"] - before["at"], 6900 if before["error"] == "slow_down" else 1900)
        self.idp.approve(code, "anna")
        self.assertEqual(self.laptop.finish(process).returncode, 0)

    def test_failover_and_provider_outage(self):
        leader = self.c.wait_for(self.c.leader, 60, "there is a leader")
        self.log_in("anna", *self.laptop.login_arguments(leader))
        process, code = self.begin("login", "--context", "shop", "--name", "second")
        self.c.kill(leader)
        self.addCleanup(self.wait_for_http)
        self.addCleanup(self.c.wait_formed)
        self.addCleanup(self.c.start, leader)
        self.laptop.ok("apply", "-f", "-", text="kind: secret\nname: after-failover\nvalue: x\n")
        self.idp.approve(code, "otto")
        self.assertIn("Logged in as corp/otto (operator in shop,", self.laptop.finish(process).stdout)
        self.idp.stop()
        self.addCleanup(self.idp.start)
        done = self.laptop.run("login")
        self.assertEqual(done.returncode, workstation.UNREACHABLE, done.stderr)
        self.laptop.ok("status")
        done = self.laptop.through(leader, "logout")
        self.assertEqual(done.returncode, workstation.UNREACHABLE, done.stderr)
        self.assertIn("was not revoked", done.stderr)


if __name__ == "__main__":
    harness.main()
