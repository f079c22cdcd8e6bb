#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The login policy's rules for passwords, lockout and inactivity. No guest runs."""
import json
from typing import Any

import authenticator
import harness
import previous_release
import test_active_directory
import test_two_factor
import web
import workstation
from test_two_factor import DEADLINE, PASSWORD

STRONG = "twelve boxers %d"


class Case(test_two_factor.Case):
    def visitor(self, i: int = 1) -> Any:
        return test_active_directory.Visitor(self.c.node(i))

    def try_password(self, user: str, password: str = PASSWORD, i: int = 1, at: Any = None, **more: Any) -> Any:
        """From a new address, or from that of the client @at. It waits for the rate limits."""
        def attempt() -> Any:
            client = self.visitor(i)
            client.address = at.address if at else client.address
            response = client.log_in(user=user, password=password, **more)
            return response.status != 429 and response
        return self.c.wait_for(attempt, DEADLINE, "the rate limits allow a login", poll=0.3)

    def guess(self, user: str, times: int, i: int = 1, at: Any = None) -> None:
        for _ in range(times):
            self.assertEqual(self.try_password(user, "wrong", i, at).status, 401)

    def wait_status(self, user: str, key: str, value: Any = None, i: int = 1) -> Any:
        def look() -> Any:
            found = self.c.kedge(i, "user", "show", user)["status"][key]
            return found if value in (None, found) else None
        return self.c.wait_for(look, DEADLINE, "%s of %s is %s" % (key, user, value or "set"))

    def set_password(self, user: str, password: str) -> Any:
        return self.c.command(1, "user", "password", user, text=password, check=False)

    def wait_audited(self, user: str, text: str) -> None:
        self.c.wait_for(lambda: text in json.dumps(workstation.audit_entries(self.c, 1, "--user", user)), DEADLINE,
                        "the audit trail has " + text)


class OneNode(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(1, name="login-policy")
        web.client(cls.cluster)

    def change(self, client: Any, current: str, password: str) -> Any:
        response = self.c.wait_for(lambda: (r := client.once("POST", "/v1/rpc/user.change_password", {
            "current": current, "password": password})).status != 429 and r, DEADLINE, "no rate limit", poll=0.3)
        if response.status == 200:
            client.log_in(code=response.json["code"])
        return response

    def test_the_defaults_demand_nothing_new(self) -> None:
        self.set_policy("idle-timeout=1h")
        self.assertEqual([self.set_password("ada", word).returncode for word in ("1234567", PASSWORD, PASSWORD)],
                         [2, 0, 0])
        self.assertEqual(self.c.kedge(1, "user", "show", "ada")["status"],
                         {"totp": False, "state": "active", "last_login": None, "locked_until": None})
        self.guess("ada", 2)
        self.log_in("ada").ok("GET", "/v1/vms")
        last = self.wait_status("ada", "last_login")
        self.assertRegex(self.c.command(1, "user", "ls").stdout, r"\nada +false +viewer +false +active +" + last)
        self.assertRegex(self.c.command(1, "access", "ls").stdout, r"\nada +password .*" + last)
        self.assertNotIn("earlier-passwords", self.c.command(1, "get", "user", "ada").stdout)

    def test_length_letters_and_digits(self) -> None:
        self.add_user("bea")
        self.set_policy("password-length=12", "letters-and-digits=true")
        bea = self.log_in("bea")
        self.assertIn("requires a new password", self.call(bea, "status", 403)["error"]["text"])
        self.wait_status("bea", "state", "unchecked")
        self.assertIn("12 characters", bea.ok("GET", "/v1/session")["password_rule"])
        for weak in ("zwölf boxe1", "twelve boxers", "123456789012 !"):
            self.assertIn("12 characters including a letter and a digit", self.set_password("bea", weak).stderr)
            self.assertEqual(self.change(bea, PASSWORD, weak).error["field"], "password")
        self.assertEqual(self.change(bea, PASSWORD, "двенадцать12").status, 200)
        bea.ok("GET", "/v1/vms")
        self.log_in("bea", password="двенадцать12").ok("GET", "/v1/vms")

    def test_a_password_from_before_the_rule_is_unchecked_until_a_login(self) -> None:
        self.set_password("ida", STRONG % 1)
        self.set_policy("password-length=12")
        self.set_password("jan", STRONG % 1)
        self.wait_status("jan", "state", "active")
        self.wait_status("ida", "state", "unchecked")
        self.log_in("ida", password=STRONG % 1).ok("GET", "/v1/vms")
        self.wait_status("ida", "state", "active")
        self.c.command(1, "user", "set", "ida", "password-hash=-", text="$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA")
        self.wait_status("ida", "state", "unchecked")
        self.c.command(1, "login-policy", "set", "default", "letters-and-digits=true")
        self.wait_status("jan", "state", "unchecked")

    def test_an_enrolment_with_a_token_does_not_skip_the_change(self) -> None:
        self.add_user("kai")
        self.set_policy("password-length=20")
        token, app, kai = web.client(self.c, user="kai", role="operator"), authenticator.App(), self.visitor()
        kai.log_in(code=self.call(token, "user.enrol_totp", current=PASSWORD, secret=app.secret,
                                  totp=app.code())["code"])
        self.assertIn("requires a new password", self.call(kai, "status", 403)["error"]["text"])

    def test_history(self) -> None:
        self.set_policy("password-history=3")
        self.assertEqual([self.set_password("cora", STRONG % n).returncode for n in (1, 1, 2, 3)], [0, 2, 0, 0])
        self.c.command(1, "user", "set", "cora", "description=keeps the history")
        cora = self.log_in("cora", password=STRONG % 3)
        for n in (1, 3):
            self.assertIn("used recently", self.change(cora, STRONG % 3, STRONG % n).error["text"])
        self.assertEqual(self.change(cora, "wrong", STRONG % 1).error["field"], "current")
        self.assertEqual(self.change(cora, STRONG % 3, STRONG % 4).status, 200)
        self.assertEqual([self.set_password("cora", STRONG % n).returncode for n in (2, 1)], [2, 0])
        hers = ("--user", "cora", "--action", "object.")
        (entry,) = self.c.wait_for(lambda: workstation.audit_entries(self.c, 1, *hers), DEADLINE, "it is recorded")
        self.assertRegex(entry["credential"], "^web-session/")
        for line in ("get user", "user show cora --json", "audit ls --json", "events"):
            self.assertNotIn("argon2", self.c.command(1, *line.split()).stdout)
        self.c.command(1, "login-policy", "set", "default", "password-history=0")
        self.assertEqual(self.set_password("cora", STRONG % 1).returncode, 0)
        self.assertNotIn("earlier-passwords", self.c.command(1, "get", "user", "cora").stdout)

    def test_a_first_or_reset_password_must_be_changed(self) -> None:
        self.set_policy("change-first-password=true", "require-totp=true")
        self.add_user("dora", "admin")
        self.wait_status("dora", "state", "must-change")
        dora = self.log_in("dora")
        self.assertTrue(dora.ok("GET", "/v1/session")["must_change_password"])
        for method in ("status", "user.new_totp", "user.enrol_totp", "user.password", "user.token"):
            self.assertIn("requires a new password", self.call(dora, method, 403)["error"]["text"])
        self.assertIn("used recently", self.change(dora, PASSWORD, PASSWORD).error["text"])
        self.assertEqual(self.change(dora, PASSWORD, STRONG % 1).status, 200)
        self.assertIn("requires two-factor", self.call(dora, "status", 403)["error"]["text"])
        self.c.command(1, "login-policy", "set", "default", "require-totp=false")
        self.log_in("dora", password=STRONG % 1).ok("GET", "/v1/vms")
        self.wait_status("dora", "state", "active")
        self.c.command(1, "user", "set", "dora", "role=operator", "--remove-last-admin")
        self.add_user("dora")
        self.call(self.log_in("dora"), "status", 403)

    def test_lockout(self) -> None:
        self.set_policy("lockout-attempts=3")
        self.add_user("emil")
        self.guess("emil", 2)
        emil = self.log_in("emil")
        self.wait_status("emil", "last_login")
        self.guess("emil", 2)
        self.assertEqual(self.change(emil, "wrong", STRONG % 1).status, 400)
        responses = [self.try_password("emil"), self.try_password("emil", at=emil), self.try_password("emil", "wrong"),
                     self.try_password("nobody")]
        self.assertEqual({(r.status, r.body) for r in responses}, {(401, responses[0].body)})
        self.assertEqual([self.change(emil, word, STRONG % 1).status for word in (PASSWORD, "wrong")], [403, 403])
        emil.ok("GET", "/v1/vms")
        self.wait_status("emil", "state", "locked")
        self.wait_audited("emil", "the account is locked")
        self.assertIn("locked after 3 failed logins", self.c.command(1, "events").stdout)
        self.c.wait_for(lambda: "account-locked" in str(self.c.status()["alerts"]), DEADLINE, "there is an alert")
        self.call(emil, "user.unlock", 403, name="emil")
        self.assertEqual(self.c.command(1, "user", "unlock", "nobody", check=False).returncode, 3)
        self.c.command(1, "user", "unlock", "emil")
        self.assertEqual(self.try_password("emil").status, 200)

    def test_wrong_codes_lock_until_the_time_has_passed(self) -> None:
        self.set_policy("lockout-attempts=2")
        app = self.add_enrolled("finn")
        for _ in range(2):
            self.assertEqual(self.try_password("finn").error["field"], "totp")
            self.assertIn("wrong code", self.try_password("finn", totp=app.wrong_code()).error["text"])
        self.assertIn("locked", self.try_password("finn", totp=app.code()).error["text"])
        self.wait_status("finn", "state", "locked")
        self.c.command(1, "login-policy", "set", "default", "lockout-duration=1s")
        self.wait_status("finn", "state", "active")
        self.assertEqual(self.try_password("finn", totp=app.code()).status, 200)

    def test_a_stranger_cannot_keep_an_admin_out(self) -> None:
        self.set_policy("lockout-attempts=2")
        self.add_user("gina", "admin")
        office = self.log_in("gina")
        self.wait_status("gina", "last_login")
        self.guess("gina", 3)
        self.wait_status("gina", "state", "locked")
        self.assertEqual([self.try_password("gina", at=at).status for at in (None, office, None)], [401, 200, 401])
        self.guess("gina", 2, at=office)
        self.assertEqual(self.try_password("gina", at=office).status, 401)
        link = self.visitor()
        link.log_in(code=web.link(self.c).split("code=")[1])
        self.call(link, "user.unlock", name="gina")
        self.assertEqual(self.try_password("gina").status, 200)

    def test_inactivity(self) -> None:
        self.add_user("hans")
        token = web.client(self.c, user="hans", role="operator")
        self.set_policy("inactivity-limit=1s")
        self.wait_status("hans", "state", "inactive")
        self.assertEqual(self.try_password("hans").status, 401)
        self.wait_audited("hans", "the account is inactive")
        token.ok("GET", "/v1/vms")
        app = authenticator.App()
        for method, params in (("user.change_password", {"password": STRONG % 1}),
                               ("user.enrol_totp", {"secret": app.secret, "totp": app.code()})):
            self.assertIn("inactive", self.call(token, method, 403, current=PASSWORD, **params)["error"]["text"])
        self.c.wait_for(lambda: self.c.command(1, "user", "unlock", "hans") and self.try_password("hans").status == 200,
                        DEADLINE, "a login follows an unlock within the limit")


class Failover(Case):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(3, name="login-policy-3")
        web.token(cls.cluster)

    def settle(self) -> None:
        workstation.wait_applied(self.c)
        self.c.wait_for(lambda: all(web.Client(n).is_up() for n in self.c.nodes if self.c.agent(n.number)), DEADLINE,
                        "HTTP is on")

    def kill(self, *numbers: int) -> None:
        self.addCleanup(self.c.wait_formed)
        for i in numbers:
            self.c.kill(i)
            self.addCleanup(self.c.start, i)

    def test_the_rules_hold_across_nodes_and_a_failover(self) -> None:
        c = self.c
        self.set_policy("lockout-attempts=3", "password-history=2", "change-first-password=true")
        for name in ("anna", "bert", "cora"):
            self.add_user(name)
        self.assertEqual(self.set_password("cora", STRONG % 1).returncode, 0)
        self.settle()
        leader = c.wait_for(c.leader, DEADLINE, "there is a leader")
        one, other = {1, 2, 3} - {leader}
        for i in (1, 2, 3):
            self.guess("anna", 1, i)
        self.wait_status("anna", "state", "locked")
        self.guess("bert", 2, leader)
        self.log_in("cora", leader, password=STRONG % 1)
        last = self.wait_status("cora", "last_login")
        self.kill(leader)
        c.wait_for(lambda: c.leader() in (one, other), DEADLINE, "there is a new leader")
        self.guess("bert", 1, one)
        self.wait_status("bert", "state", "locked", one)
        self.settle()
        self.assertEqual({self.try_password(name, i=i).status for name in ("anna", "bert") for i in (one, other)},
                         {401})
        self.wait_status("cora", "last_login", last, one)
        self.call(self.log_in("cora", other, password=STRONG % 1), "status", 403)
        self.assertIn("used recently", c.command(one, "user", "password", "cora", text=PASSWORD, check=False).stderr)
        c.command(other, "user", "unlock", "bert")
        self.settle()
        self.assertEqual([self.try_password(name, i=one).status for name in ("anna", "bert")], [401, 200])

    def test_a_node_without_a_quorum_locks_too(self) -> None:
        self.set_policy("lockout-attempts=2")
        self.add_user("dora")
        self.settle()
        self.kill(2, 3)
        self.c.wait_for(lambda: self.visitor().once("GET", "/readyz").status == 503, DEADLINE, "the quorum is lost")
        self.guess("dora", 1)
        self.assertEqual(self.try_password("dora").status, 200)
        self.guess("dora", 2)
        self.assertEqual(self.try_password("dora").status, 401)


class Upgrade(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = previous_release.Cluster(2, "old-policy")

    def upgrade(self, i: int) -> None:
        self.c.kill_node(i)
        previous_release.install(self.c.node(i), harness.BUILD)
        harness.set_option(self.c.node(i).dir + "/kedge.conf", "upgrade", "way-back", "1s")
        self.c.start(i)

    def test_the_rules_cover_users_of_the_previous_release(self) -> None:
        c = self.c
        self.add_user("idle")
        self.upgrade(1)
        c.wait_for(lambda: self.set_password("anna", PASSWORD).returncode == 0, DEADLINE, "a password can be set")
        c.command(1, "login-policy", "create", "default", "idle-timeout=1h")
        self.log_in("anna").ok("GET", "/v1/session")
        self.upgrade(2)
        c.wait_for(lambda: c.status(1)["level"] == previous_release.current_level(), DEADLINE, "the level has risen")
        c.command(1, "login-policy", "set", "default", "change-first-password=true")
        self.wait_status("idle", "state", "must-change")
        c.command(1, "login-policy", "set", "default", "inactivity-limit=1s")
        self.wait_status("idle", "state", "inactive")


if __name__ == "__main__":
    harness.main()
