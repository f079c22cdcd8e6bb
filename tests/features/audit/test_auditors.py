#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The role auditor with each kind of credential, through a hub, and during an upgrade."""
import json
import unittest

import fleets
import harness
import previous_release
import test_audit
import web
from test_audit import PASSWORD

DENIED = 6
READS = ("audit ls", "audit verify", "access ls", "cert ls", "login ls", "user ls", "user-token ls", "role-grant ls",
         "identity-provider ls", "audit-target ls")


class Case(test_audit.AuditCase):
    nodes = 1

    def context(self, name: str, role: str) -> tuple[str, str]:
        self.c.command(1, "cert", "issue", name, "--role", role, "--output", f"{self.c.root}/{name}")
        return "--context", f"{self.c.root}/{name}"

    def status_of(self, command: str, *args: str) -> int:
        return self.c.command(1, *args, *command.split(), check=False).returncode


class Role(Case):
    def rights(self, client: web.Client) -> tuple[bool, bool]:
        """Whether it reads the trail, and whether it may stop VMs."""
        self.wait(client.is_up, "HTTP is on")
        read, stop = client.request("GET", "/v1/audit"), client.request("POST", "/v1/vms/absent/stop", {})
        self.assertLessEqual({read.status, stop.status}, {200, 403, 404})
        return read.status != 403, stop.status != 403

    def token(self, *args: str) -> web.Client:
        return web.Client(self.c.node(1), self.c.kedge(1, "user", "token", *args)["token"])

    def test_an_auditor_reads_and_changes_nothing(self) -> None:
        ida, vera = self.context("ida", "auditor"), self.context("vera", "viewer")
        self.c.command(1, "user", "password", "anna", "--role", "admin", text=PASSWORD)
        for command in READS:
            self.assertEqual((self.status_of(command, *ida), self.status_of(command, *vera)), (0, DENIED), command)
        for command in ("notification ls", "user set anna role=viewer", "user rm anna", "user token ida", "token",
                        "cert revoke vera", "audit-policy create default", "grant ida --role admin --expires 1h "
                        "--reason none"):
            self.assertEqual(self.status_of(command, *ida), DENIED, command)
        self.assertIn("admin or auditor", self.c.refusal(1, *vera, "audit", "ls").stderr)
        self.assertNotIn("argon2", self.c.command(1, *ida, "get", "user", "anna").stdout)
        self.find(user="ida", action="audit.list", has={"role": "auditor"})
        browser = web.Client(self.c.node(1))
        self.wait(browser.is_up, "HTTP is on")
        code = self.client("auditor").call("user.link")[1]["code"]
        self.assertEqual(browser.log_in(code=code).json["role"], "auditor")
        self.assertEqual(self.rights(browser), (True, False))

    def test_a_token_cannot_exceed_its_user(self) -> None:
        for user, role in (("ada", "admin"), ("otto", "operator"), ("aud", "auditor")):
            self.c.command(1, "user", "create", user, "role=" + role)
        self.assertEqual(self.rights(self.token("aud")), (True, False))
        self.assertEqual(self.rights(self.token("aud", "--role", "viewer")), (False, False))
        self.assertEqual(self.rights(self.token("ada", "--role", "operator")), (False, True))
        limited = self.token("ada", "--role", "auditor")
        self.assertEqual(self.rights(limited), (True, False))
        for user, role in (("otto", "auditor"), ("aud", "operator")):
            self.assertIn("cannot exceed", self.c.refusal(1, "user", "token", user, "--role", role).stderr)
        self.c.command(1, "user", "set", "ada", "role=operator", "--remove-last-admin")
        self.assertEqual(self.rights(limited), (False, False))

    def test_a_grant_adds_it_to_an_operator(self) -> None:
        self.c.command(1, "user", "password", "olga", "--role", "operator", text=PASSWORD)
        browser = web.Client(self.c.node(1))
        self.wait(browser.is_up, "HTTP is on")
        self.assertEqual(browser.log_in(user="olga", password=PASSWORD).status, 200)
        self.assertEqual(self.rights(browser), (False, True))
        grant = ("grant", "olga", "--role", "auditor", "--expires", "1h", "--reason", "review")
        self.assertIn("whole cluster", self.c.refusal(1, *grant, "--project", "default").stderr)
        self.c.command(1, *grant)
        self.wait(lambda: self.rights(browser) == (True, True), "the grant applies")

    def test_another_role_revokes_the_certificate(self) -> None:
        self.c.command(1, "user", "create", "moved", "role=auditor")
        moved = self.context("moved", "auditor")
        self.assertEqual(self.status_of("audit ls", *moved), 0)
        self.c.command(1, "user", "set", "moved", "role=operator")
        self.wait(lambda: self.status_of("audit ls", *moved) != 0, "the certificate is refused")

    def test_the_compliance_report_of_a_viewer_and_of_a_missing_object(self) -> None:
        def results(*args: str) -> dict[str, list[tuple[str, str]]]:
            return {policy["name"]: [(row["name"], row["result"]) for row in policy["results"]]
                    for policy in self.c.kedge(1, *args, "compliance", "report")["policies"]}

        def policy(name: str, kind: str, **fields: object) -> str:
            return json.dumps({"kind": "policy", "name": name, "applies-to": kind, "must-exist": True, **fields})

        viewer, auditor = self.context("reader", "viewer"), self.context("assessor", "auditor")
        self.assertIn("effect audit", self.c.apply(1, policy("bad", "vm", effect="deny"), False).stderr)
        self.c.apply(1, policy("forwarded", "audit-target") + "\n---\n" +
                     policy("kept", "audit-policy", conditions=[{"field": "spec.retention", "at-least": "365d"}]))
        missing = [("(none)", "violated")]
        self.assertEqual(results(*viewer), {"forwarded": [("(all)", "unchecked")], "kept": missing})
        self.assertEqual(results(*auditor), {"forwarded": missing, "kept": missing})
        self.wait(lambda: len(self.alerts("policy-violated")) == 2, "both policies raise the alert")
        self.c.command(1, "audit-policy", "create", "default", "retention=30d")
        self.addCleanup(self.c.command, 1, "audit-policy", "rm", "default")
        self.assertEqual(results()["kept"], [("default", "violated")])
        self.c.command(1, "audit-policy", "set", "default", "retention=400d")
        self.assertEqual(results()["kept"], [("default", "passed")])


class ThroughHub(Case):
    def test_both_the_user_and_the_link_need_the_role(self) -> None:
        site = self.enterContext(harness.NoGuests(1, name="shop"))
        site.command(1, "fleet", "enrol", "--role", "auditor", "-", text=fleets.token(self.c, "shop"), timeout=90)
        users = {role: self.context("the-" + role, role) for role in ("viewer", "auditor", "operator", "admin")}

        def allowed(command: str) -> set[str]:
            statuses = {role: self.status_of(command, *user, "--site", "shop") for role, user in users.items()}
            return {role for role, status in statuses.items() if status == 0}

        for link, readers in (("auditor", {"auditor", "admin"}), ("operator", set()), ("viewer", set()),
                              ("admin", {"auditor", "admin"})):
            site.command(1, "fleet-link", "set", "hub", "role=" + link)
            self.wait(lambda: allowed("vm ls") == set(users), "the site is connected")
            self.wait(lambda roles=readers: allowed("audit ls") == roles, "the link's role %s applies" % link)
            self.assertEqual(allowed("project create " + link), {"admin"} if link == "admin" else set())
        self.assertEqual(allowed("access ls"), {"auditor", "admin"})
        entries = site.kedge(1, "audit", "ls", "--user", "hub:the-auditor", "--action", "audit.list", "--outcome", "ok")
        self.assertEqual({entry["role"] for entry in entries["entries"]}, {"auditor"})


class Upgrade(unittest.TestCase):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_both_releases_keep_one_trail(self) -> None:
        def upgrade(i: int) -> None:
            c.kill_node(i)
            previous_release.install(c.node(i), harness.BUILD)
            harness.set_option(c.node(i).dir + "/kedge.conf", "upgrade", "way-back", "1s")
            c.start(i)
            c.wait_formed()

        def credentials(project: str) -> set[str]:
            c.command(1, "--context", c.root + "/anna", "project", "create", project)
            entries = c.wait_for(lambda: c.kedge(1, "audit", "ls", "--object", "project/" + project)["entries"], 60,
                                 "the change is recorded")
            return {entry["credential"].partition("/")[0] for entry in entries}

        c = self.enterContext(previous_release.Cluster(2, "auditors"))
        upgrade(1)
        c.command(1, "cert", "issue", "anna", "--role", "admin", "--output", c.root + "/anna")
        self.assertEqual(credentials("before"), {"certificate"})
        c.wait_for(lambda: c.command(2, "audit", "verify", check=False).returncode == 0, 60, "the trail is intact")
        upgrade(2)
        c.wait_for(lambda: c.status(1)["level"] == previous_release.current_level(), 60, "the level has risen")
        c.command(1, "user", "create", "ida", "role=auditor")
        self.assertEqual(credentials("after"), {"certificate"})


if __name__ == "__main__":
    harness.main()
