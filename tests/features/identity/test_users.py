#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Passwords, sessions and bearer tokens, as an HTTP client experiences them."""
import glob
import http.client
import itertools
import json
import pathlib

import harness
import web

PASSWORD = "zwölf Boxkämpfer # 'quoted'"


class Visitor(web.Client):
    """Has its own source address, and so its own rate limit."""
    numbers = itertools.count(1)

    def __init__(self, node):
        super().__init__(node)
        self.address = "127.0.1.%d" % next(self.numbers)

    def connection(self):
        return http.client.HTTPSConnection(self.node.host, self.node.port, timeout=web.TIMEOUT_S, context=self.context,
                                           source_address=(self.address, 0))


class Users(harness.ClusterCase):
    """One node, so that a change has been applied there when the command returns."""

    under_asan = False  # its allocator keeps the memory that hashing returns

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)
        cls.admin = web.client(cls.cluster)

    def set_password(self, user, password=PASSWORD, *args, check=True):
        return self.c.command(1, "user", "password", user, *args, text=password + "\r\n", check=check)

    def log_in(self, user, password=PASSWORD):
        """From a new address, or from the next if that shares one of the 512 rate limit slots with a guesser."""
        for _ in range(3):
            visitor = Visitor(self.c.node(1))
            response = visitor.log_in(user=user, password=password)
            if response.status != 429:
                break
        return visitor, response

    def edit(self, kind, name, **fields):
        self.c.apply(1, json.dumps({**self.c.kedge(1, kind, "show", name)["spec"], **fields}))

    def role(self, client):
        response = client.once("GET", "/v1/session")
        self.assertIn(response.status, (200, 401))
        return response.json.get("role")

    def test_a_session_follows_its_user(self):
        self.set_password("anna", PASSWORD, "--role", "operator")
        anna, response = self.log_in("anna")
        self.assertEqual((response.status, self.role(anna)), (200, "operator"))
        self.edit("user", "anna", role="viewer", description="kept")
        self.assertEqual(self.role(anna), "viewer")
        self.set_password("anna", "another password")
        self.assertIsNone(self.role(anna))
        self.assertEqual(self.c.kedge(1, "user", "show", "anna")["spec"]["description"], "kept")
        anna, _ = self.log_in("anna", "another password")
        self.assertEqual(self.role(anna), "viewer")
        self.edit("user", "anna", disabled=True)
        self.assertIsNone(self.role(anna))
        self.assertEqual(self.log_in("anna", "another password")[1].status, 401)
        self.edit("user", "anna", disabled=False)
        self.assertIsNone(self.role(anna), "an ended session came back")

    def test_guessing_is_limited_and_reveals_no_names(self):
        self.set_password("bert")
        self.c.command(1, "user", "token", "robot")
        answers = [self.log_in(*attempt)[1] for attempt in (("bert", "wrong"), ("nobody", "x"), ("robot", ""))]
        self.assertEqual({(a.status, a.body) for a in answers}, {(401, answers[0].body)})
        guesser = Visitor(self.c.node(1))
        self.c.wait_for(lambda: guesser.log_in(user="bert", password="wrong").status == 429, 20, "guessing is limited")
        self.assertEqual(self.role(self.admin), "admin")
        self.assertEqual(self.log_in("bert")[1].status, 200, "another address is affected")

    def test_hashing_returns_its_memory(self):
        def resident_mib():
            status = pathlib.Path("/proc/%d/status" % self.c.agent(1)).read_text()
            return int(status.split("RssAnon:")[1].split()[0]) / 1024

        before = resident_mib()
        for _ in range(6):
            self.assertEqual(self.log_in("stranger")[1].status, 401)
        self.assertLess(resident_mib() - before, 15)

    def test_tokens(self):
        self.set_password("cora", PASSWORD, "--role", "operator")
        issued = [self.c.kedge(1, "user", "token", "cora", *args) for args in ((), ("--role", "viewer"), (), ())]
        full, weak, revoked, expired = (web.Client(self.c.node(1), t["token"]) for t in issued)
        self.assertEqual([self.role(c) for c in (weak, full, revoked, expired)], ["viewer"] + ["operator"] * 3)
        self.assertIn("exceed", self.c.command(1, "user", "token", "cora", "--role", "admin", check=False).stderr)
        self.c.command(1, "user-token", "rm", issued[2]["id"])
        self.edit("user-token", issued[3]["id"], expires="2020-01-01T00:00:00Z")
        forged = web.Client(self.c.node(1), issued[1]["token"].replace(issued[1]["id"], issued[0]["id"]))
        self.assertEqual([self.role(c) for c in (revoked, expired, forged)], [None] * 3)
        self.edit("user", "cora", role="viewer")
        self.assertEqual(self.role(full), "viewer")
        self.c.command(1, "user", "rm", "cora")
        self.set_password("cora")
        self.assertIsNone(self.role(full))
        self.assertNotIn("cora", self.c.command(1, "user-token", "ls").stdout)

    def test_only_hashes_are_stored(self):
        self.admin.ok("POST", "/v1/users/dora/password", {"password": PASSWORD})
        token = self.admin.ok("POST", "/v1/users/dora/token", {})["token"]
        self.assertEqual(self.log_in("dora")[1].status, 200)
        node = self.c.node(1)
        paths = [node.log, *glob.glob(node.dir + "/state.db*"), *glob.glob(node.dir + "/raft/*")]
        stored = b"".join(pathlib.Path(path).read_bytes() for path in paths)
        self.assertIn(b"$argon2id$", stored)
        self.assertFalse(PASSWORD.encode() in stored or token.split(".")[1].encode() in stored)
        self.assertNotIn("$argon2id$", self.c.command(1, "get", "user").stdout + self.c.command(1, "events").stdout)

    def test_invalid_input_creates_nothing(self):
        for args in (("emil", "short"), ("emil", "x" * 1025), ("emil", PASSWORD, "--role", "king"), ("e mil",)):
            self.assertEqual(self.set_password(*args, check=False).returncode, 2, args)
        self.assertEqual(self.c.command(1, "user", "token", "emil", "--expires", "9999d", check=False).returncode, 2)
        self.assertEqual(self.c.apply(1, "kind: user\nname: emil\npassword-hash: plain text\n", False).returncode, 2)
        self.assertNotIn("mil", self.c.command(1, "user", "ls").stdout)


if __name__ == "__main__":
    harness.main()
