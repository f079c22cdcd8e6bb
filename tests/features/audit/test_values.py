#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What an assessor needs from the audit trail: old and new values, credentials, and a warning about its retention."""
import json
import os
import time
import urllib.parse

import harness
import rpc
import test_audit
import web
from test_audit import PASSWORD

DAY_S = 86400
MIB = 1 << 20


class Values(test_audit.AuditCase):
    nodes = 1

    def apply(self, kind: str, name: str, *args: str, **fields: object) -> None:
        document = {"kind": kind, "name": name, **{key.replace("_", "-"): value for key, value in fields.items()}}
        self.c.apply(1, json.dumps(document), True, *args)

    def history(self, name: str) -> list[tuple[str, str]]:
        """The action and the values of each entry about an object. Entries are written in order."""
        mark = "mark%d" % time.monotonic_ns()
        self.c.refusal(1, "vm", "stop", mark)
        self.find(object=mark)
        return [(entry["action"].removeprefix("object."), urllib.parse.unquote(entry["detail"]))
                for entry in self.entries(action="object.") if entry["object"] == name]

    def test_rights_that_were_given_and_taken(self) -> None:
        self.apply("user", "adam", role="admin")
        self.apply("user", "eve", role="viewer")
        self.apply("user", "eve", "--dry-run", role="operator")
        self.c.command(1, "user", "set", "eve", "role=admin")
        self.c.command(1, "user", "set", "eve", "role=admin")
        self.c.command(1, "user", "password", "eve", "--role", "auditor", text=PASSWORD)
        self.c.command(1, "user", "rm", "eve")
        self.assertEqual(self.history("user/eve"), [
            ("create", "role: viewer"), ("update", "role: viewer -> admin"),
            ("update", "role: admin -> auditor; password-hash: none -> (hidden)"),
            ("delete", "role: auditor; password-hash: (hidden)")])
        self.assertNotIn(b"argon2", self.stored(1))

    def test_the_items_of_a_long_list(self) -> None:
        staff = [{"group": "department %d of the company" % i, "role": "viewer"} for i in range(20)]
        everyone = {"group": "Domain Users", "role": "admin"}
        for rules in (staff, [everyone, *staff[1:]], [*staff[1:], everyone]):
            self.apply("identity-provider", "corp", disabled=True, rules=rules,
                       ldap={"urls": ["ldaps://127.0.0.1"], "domain": "corp.test"})
        *created, changed, reordered = self.history("identity-provider/corp")
        values = [value for _, text in created for value in text.split("; ")]
        self.assertGreater(len(created), 3)
        self.assertLessEqual({"rules: {group: %s, role: viewer}" % rule["group"] for rule in staff}, set(values))
        self.assertEqual(changed, ("update", "rules: -{group: department 0 of the company, role: viewer}; "
                                             "rules: +{group: Domain Users, role: admin}"))
        self.assertEqual(reordered, ("update", "rules: reordered"))

    def test_vms_volumes_and_their_projects(self) -> None:
        self.wait(self.c.has_room, "the node has reported its disk")
        self.apply("project", "shop")
        self.apply("vm", "till", memory="64MiB", run=False, networks=[])
        self.c.command(1, "vm", "set", "till", "memory=128MiB")
        self.apply("vm", "till", memory="128MiB", run=False, networks=[], project="shop")
        created, *changes = self.history("vm/till")
        self.assertIn("memory: 64MiB", created[1])
        self.assertEqual(changes, [("update", "memory: 64MiB -> 128MiB"), ("update", "project: default -> shop")])
        for size in ("1MiB", "2MiB"):
            self.apply("volume", "data", size=size, replicas=1)
        self.assertEqual(self.history("volume/data")[1:], [("update", "size: 1MiB -> 2MiB")])

    def test_a_refused_change_has_no_values(self) -> None:
        self.c.refusal(1, "apply", "-f", "-", text="{kind: user, name: half, role: admin}\n---\n"
                                                   "{kind: user-token, name: t, user: absent, sha256: '%064d', "
                                                   "expires: '2099-01-01T00:00:00Z'}" % 0)
        self.assertEqual(self.history("user/half"), [])

    def test_secrets_are_hidden(self) -> None:
        seed = os.path.join(self.c.root, "seed")
        for marker in ("MARKER1", "MARKER2"):
            test_audit.write(seed, b"#cloud-config\npassword: %s\n" % marker.encode())
            guest = {"memory": "64MiB", "networks": [], "notes": marker, "description": marker,
                     "cloud-init": {"user-data": seed}}
            self.apply("secret", "key", value=marker)
            self.apply("notification", "chat", url="https://127.0.0.1:1/hooks/" + marker)
            self.apply("metrics-target", "store", url="https://127.0.0.1:1/write?key=" + marker)
            self.apply("vm", "seeded", run=False, **guest)
            self.apply("vm-set", "seeded", count=0, template={**guest, "disks": [{"name": "root", "size": "1MiB"}]})
        self.assertEqual(self.history("secret/key")[-1], ("update", "value: (hidden) -> (hidden)"))
        self.assertEqual(self.history("notification/chat")[-1], ("update", "url: (hidden) -> (hidden)"))
        self.assertIn("url: https://127.0.0.1:1/write?(hidden)", self.history("metrics-target/store")[0][1])
        self.assertIn("notes: (hidden) -> (hidden)", self.history("vm/seeded")[-1][1])
        self.assertIn("template.notes: (hidden) -> (hidden)", self.history("vm-set/seeded")[-1][1])
        self.assertNotIn(b"MARKER", self.stored(1))

    def test_commands_and_copies_in_containers_differ(self) -> None:
        for purpose, arguments in (("exec", {"argv": ["MARKER"]}), ("read-file", {"read": "/MARKER"}),
                                   ("write-file", {"write": "/MARKER"})):
            self.client().call("vm.agent", name=purpose,
                               command=json.dumps({"execute": "kedge-open", "arguments": arguments}))
            self.find(object="vm/" + purpose, has={"detail": "command=kedge-open for=" + purpose})
        self.assertNotIn(b"MARKER", self.stored(1))


class Credentials(test_audit.AuditCase):
    nodes = 2

    def test_each_entry_names_its_credential(self) -> None:
        c = self.c
        entry = c.node(3 - self.wait(c.leader, "there is a leader"))  # so that changes are forwarded
        c.command(1, "user", "password", "anna", "--role", "admin", text=PASSWORD)
        tokens = [c.kedge(1, "user", "token", "anna")["token"] for _ in range(2)]
        c.command(1, "cert", "issue", "anna", "--role", "admin", "--output", c.root + "/anna")
        browser = web.Client(entry)
        self.wait(browser.is_up, "HTTP is on")
        self.wait(lambda: browser.log_in(user="anna", password=PASSWORD).status == 200, "the login succeeds")
        session = self.find(action="login", user="anna", outcome="ok")["credential"]
        self.assertRegex(session, "^web-session/[0-9a-f]{16}$")
        issued = self.find(action="cert.record")["detail"].partition("id=")[2]
        clients = {session: browser, "certificate/" + issued[:16]: web.Client(entry, certificate=c.root + "/anna"),
                   **{"user-token/" + token.split(".", 2)[2]: web.Client(entry, token) for token in tokens}}
        for i, (credential, client) in enumerate(clients.items()):
            self.wait(lambda user=client: user.request("GET", "/v1/status").status == 200, "the node knows it")
            client.ok("PUT", "/v1/projects/p%d" % i, {})
            self.find(credential=credential, object="project/p%d" % i, has={"via": "node n%d" % entry.number})
            self.assertEqual({e["object"] for e in self.entries(credential=credential, object="project/")},
                             {"project/p%d" % i})
        direct = rpc.Client(entry.listen, c.root + "/anna")
        self.addCleanup(direct.close)
        direct.call("vm.console", name="absent")
        self.find(action="vm.console", has={"credential": "certificate/" + issued[:16], "via": "tls"})
        self.find(action="user.password", has={"user": "root", "credential": ""})
        for secret in (browser.headers["Cookie"].partition("=")[2], *(token.split(".")[1] for token in tokens)):
            self.assertNotIn(secret[:16].encode(), self.stored(1) + self.stored(2))
        self.assert_intact()


class Retention(test_audit.AuditCase):
    nodes = 1

    def add_past(self, mib: int, days: int) -> None:
        """Files as if the node had written that much, beginning that long ago. Only their names and sizes count."""
        self.stop(1)
        for i in range(mib):
            name = "1-actions-%016d.jsonl" % ((time.time() - days * DAY_S + i) * 1e6)
            with open(os.path.join(self.c.node(1).dir, "audit", name), "wb") as f:
                f.truncate(MIB)
        self.start(1)
        self.change(1, "added-%d" % days)
        self.find(object="added-%d" % days)

    def set_policy(self, field: str, warning: str | None) -> None:
        self.c.command(1, "audit-policy", "set", "default", field)
        self.wait(lambda: [warning in alert["text"] for alert in self.alerts("audit-retention-short")] == [True]
                  if warning else not self.alerts("audit-retention-short"), "the alert says %s" % warning)

    def old_files(self) -> int:
        return sum(os.path.getsize(path) == MIB for path in self.files(1))

    def test_a_warning_precedes_the_loss_and_the_size_prevents_it(self) -> None:
        self.assertIn("name it default", self.c.refusal(1, "audit-policy", "create", "other").stderr)
        self.c.command(1, "audit-policy", "create", "default")
        self.add_past(15, 100)
        self.set_policy("retention=365d", "will keep only about 200 of the required 365 days")
        self.assertEqual(self.old_files(), 15)
        self.assertAlmostEqual(self.metric("audit_kept_seconds", 1) / DAY_S, 100, delta=1)
        self.set_policy("retention=190d", None)
        self.set_policy("retention=365d", "will keep only")
        self.set_policy("size=128MiB", None)

        self.add_past(25, 150)
        self.assertEqual(self.old_files(), 40)
        self.set_policy("size=32MiB", "keeps only about 150 of the required 365 days")
        self.add_past(0, 0)
        self.assertIn(self.old_files(), range(36, 39), "each new file displaces two old ones")


if __name__ == "__main__":
    harness.main()
