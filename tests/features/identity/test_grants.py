#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Time-limited roles, through a follower so that requests are forwarded. Most grants end by a jump of the clocks."""
import json
import os
import subprocess
import urllib.parse
from unittest import mock

import harness
import oidc_servers
import test_clock
import web
import workstation

PASSWORD = "correct horse"
REASON = "ticket 4711: <b>für</b> \"Otto\""
FAR = "2099-01-01T00:00:00Z"


class Cluster(harness.Cluster):
    def start(self, i):
        path = self.node(i).dir + ".ahead"
        subprocess.run(["cc", "-shared", "-fPIC", '-DAHEAD="%s"' % path, "-o", path + ".so", "-xc", "-"],
                       input=test_clock.AHEAD, text=True, check=True)
        with mock.patch.dict(os.environ, LD_PRELOAD=path + ".so"):
            super().start(i)

    def set_clocks(self, hours, nodes=None):
        for node in nodes or self.nodes:
            with open(node.dir + ".ahead", "ab") as f:
                f.truncate(hours)


class Grants(harness.ClusterCase):
    slow = True
    step_needs = ("servers",)

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = Cluster(3, name=cls.__name__)
        c.wait_for(c.has_room, 60, "the cluster is ready")
        cls.node = c.node(c.wait_for(c.leader, 60, "there is a leader") % 3 + 1)
        cls.admin = web.client(c, cls.node.number)

    def kedge(self, *args, **options):
        return self.c.command(None, *args, **options)

    def log_in(self, user, role="none"):
        self.c.apply(None, "{kind: user, name: %s, role: %s}" % (user, role))
        self.kedge("user", "password", user, text=PASSWORD)
        client = web.Client(self.node)
        self.c.wait_for(lambda: client.log_in(user=user, password=PASSWORD).status == 200, 90, "the login", poll=1)
        return client

    def grant(self, holder, role, *args, expires="1h"):
        return self.c.kedge(None, "grant", holder, "--role", role, "--expires", expires, "--reason", REASON, *args)

    def roles(self, client):
        session = client.once("GET", "/v1/session").json
        return session.get("role"), session.get("projects")

    def wait_roles(self, client, role, **projects):
        self.c.wait_for(lambda: self.roles(client) == (role, projects), 60, "the roles are %s, %s" % (role, projects))

    def names(self):
        return [grant["name"] for grant in self.admin.ok("GET", "/v1/role-grants")["resources"]]

    def audited(self, action, part):
        return self.c.wait_for(lambda: self.c.kedge(None, "audit", "ls", "--action", action, "--object",
                                                    part)["entries"], 60, action + " is recorded")

    def test_a_grant_expires_and_leaves_a_record(self):
        self.c.apply(None, "{kind: user, name: brief}")
        grant = self.c.wait_for(lambda: self.grant("brief", "operator", expires="2s"), 60, "it is created in time")
        self.c.wait_for(lambda: grant["name"] not in self.names(), 60, "the grant is deleted")
        for action, user in (("role.grant", "root"), ("role.expire", "expiry")):
            entry = self.audited(action, grant["name"] + " user/brief")[0]
            self.assertEqual((entry["user"], urllib.parse.unquote(entry["detail"])),
                             (user, "role=operator expires=%s reason=%s" % (grant["expires"], REASON)))
        self.assertIn("deleted by expiry", self.kedge("events").stdout)
        self.assertIn("the grant expired at", self.c.apply(None, json.dumps(grant), False).stderr)

    def test_bad_input(self):
        self.c.apply(None, "{kind: user, name: otto}")
        good = {"kind": "role-grant", "name": "g", "user": "otto", "role": "admin", "expires": FAR, "reason": "why"}
        for change, text in (({"reason": None}, "reason"), ({"reason": " "}, "reason"), ({"expires": None}, "expires"),
                             ({"reason": "x" * 201}, "reason"), ({"expires": "2099-02-30T00:00:00Z"}, "UTC time"),
                             ({"user": None}, "either user"), ({"provider": "p"}, "either user"),
                             ({"user": None, "provider-group": "g"}, "either user"), ({"user": "nobody"}, "not found"),
                             ({"in-project": "none"}, "not found")):
            document = {key: value for key, value in {**good, **change}.items() if value}
            self.assertIn(text, self.admin.request("POST", "/v1/role-grants", document).body.decode(), change)
        self.admin.ok("POST", "/v1/role-grants", good)
        self.assertIn("immutable", self.c.apply(None, json.dumps({**good, "reason": "other"}), False).stderr)
        self.assertIn("--reason", self.kedge("grant", "otto", "--role", "admin", "--expires", "1h", check=False).stderr)

    def test_grants_block_no_deletion(self):
        self.c.apply(None, "{kind: user, name: gone}\n---\n{kind: project, name: closed}")
        for kind, name, args in (("project", "closed", ["--project", "closed"]), ("user", "gone", [])):
            grant = self.grant("gone", "operator", *args)
            self.kedge("delete", kind, name)
            self.assertNotIn(grant["name"], self.names())

    def test_a_temporary_admin_creates_no_lasting_access(self):
        anna = self.log_in("anna", "viewer")
        limited = web.client(self.c, self.node.number, "viewer", "anna")
        grant = self.grant("anna", "admin")
        self.wait_roles(anna, "admin")
        self.assertEqual(self.roles(limited), ("viewer", {}))
        anna.ok("POST", "/v1/projects", {"kind": "project", "name": "by-anna"})
        self.assertIn("by-grant", self.audited("resource.apply", "project/by-anna")[0]["detail"])
        documents = (
            {**grant, "name": "longer", "expires": FAR}, {"kind": "USER", "name": "anna", "role": "admin"},
            {"kind": "user-token", "name": "t", "user": "the-admin", "expires": FAR, "sha256": "0" * 64},
            {"kind": "identity-provider", "name": "own", "oidc": {"issuer": "https://127.0.0.1:9", "client-id": "k"}})
        for method, params in (
                *(("resource.apply", {"documents": [document]}) for document in documents), ("token.create", {}),
                ("user.token", {"name": "the-admin"}), ("user.password", {"name": "the-admin", "password": PASSWORD}),
                ("apply", {"documents": [{"kind": "vm", "name": "key", "memory": 1 << 26, "vcpus": 1, "run": False,
                                          "kernel": self.node.dir + "/pki/ca.key"}]})):
            response = anna.request("POST", "/v1/rpc/" + method, params)
            self.assertEqual(response.status, 403, (params, response.body))
            self.assertIn(b"permanent admin", response.body)
        self.kedge("role-grant", "rm", grant["name"])
        self.wait_roles(anna, "viewer")
        self.grant("the-admin", "admin")
        workstation.wait_applied(self.c)
        self.admin.ok("POST", "/v1/rpc/user.token", {"name": "anna"})

    def test_users_and_groups_of_a_provider(self):
        if not oidc_servers.has_oidc_provider():
            self.skipTest("oidc-provider is missing: run tests/install-servers.sh")
        with oidc_servers.OidcProvider(users={}) as idp:
            self.c.apply(None, idp.provider("corp", rules=[{"group": "staff", "role": "viewer"},
                                                           {"group": "admins", "role": "admin"}]))
            vera, paul = web.Client(self.node), web.Client(self.node)

            def log_in(client, user, *groups):
                token = idp.sign(preferred_username=user, groups=groups)
                return client.log_in(provider="corp", id_token=token).status == 200

            self.c.wait_for(lambda: log_in(vera, "vera@example.com", "staff"), 90, "a rule admits her", poll=1)
            self.c.apply(None, "{kind: user, name: paul}")
            self.grant("paul", "admin")
            self.grant("corp/on-call", "operator", "--group", "--project", "default")
            self.c.wait_for(lambda: log_in(paul, "paul", "on-call"), 90, "a grant admits him", poll=1)
            grant = self.grant("corp/vera@example.com", "admin")
            self.wait_roles(vera, "admin")
            self.assertEqual(self.roles(paul), ("member", {"default": "operator"}))
            self.assertEqual(vera.request("POST", "/v1/rpc/token.create", {}).status, 403)
            self.assertIn("preferred_username", self.kedge("grant", "corp/x", "--role", "viewer", "--expires", "1h",
                                                           "--reason", "why").stderr)
            self.c.wait_for(lambda: log_in(paul, "ada", "admins"), 90, "a rule admits an admin", poll=1)
            own = {**grant, "name": "own", "provider-user": "ada"}
            self.assertIn(b"permanent admin", paul.request("POST", "/v1/role-grants", own).body)
            self.kedge("delete", "identity-provider", "corp", "--remove-last-admin")
            self.assertNotIn(grant["name"], self.names())

    def test_z_expiry_closes_streams_and_is_final(self):
        """The last case, because it changes the cluster's time."""
        self.c.apply(None, "{kind: vm, name: till, memory: 32MiB, networks: [], disks: [{name: root, size: 1MiB}]}")
        self.c.wait_for(lambda: self.c.vm(None, "till")["state"] == "running", 120, "the VM runs")
        self.node = self.c.node(self.c.wait_for(self.c.leader, 60, "there is a leader") % 3 + 1)
        temp = self.log_in("temp")
        self.wait_roles(temp, "member")
        grant = self.grant("temp", "operator", "--project", "default")
        self.wait_roles(temp, "member", default="operator")
        streams = [temp.websocket("/v1/watch"), temp.websocket("/v1/vms/till/console")]
        web.first_status(streams[0])
        self.c.set_clocks(2, [self.node])
        self.wait_roles(temp, "member")
        self.c.set_clocks(0)
        self.assertEqual([web.close_code(stream) for stream in streams], [4403, 4403])
        self.c.holds_for(lambda: self.roles(temp) == ("member", {}), 1, "the grant has ended on this node")
        self.c.set_clocks(2)
        self.c.wait_for(lambda: grant["name"] not in self.names(), 60, "the grant is deleted")
        self.c.set_clocks(0)


if __name__ == "__main__":
    harness.main()
