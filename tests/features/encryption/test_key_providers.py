#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Key providers as resources, `kedge key-provider test`, and secrets from Vault, in a cluster without guests."""
import contextlib
import json
import os
import re
import socket
import unittest
import unittest.mock

import harness
import key_servers
import key_vault
import rpc
import workstation
from key_servers import document

DEADLINE = 90


class KeyProviders(harness.ClusterCase):
    slow = True
    step_needs = ("servers",)
    vault = None
    deadline_s, poll_s = DEADLINE, 0.3

    @classmethod
    def setUpClass(cls):
        cls.tpm, cls.hsm = cls.enterClassContext(key_servers.Tpm()), cls.enterClassContext(key_servers.SoftHsm())
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, {**cls.tpm.environment, **cls.hsm.environment}))
        if key_servers.has_vault():
            cls.vault = cls.enterClassContext(key_servers.Vault())
        cls.cluster = harness.NoGuests(3, name=cls.__name__)

    def setUp(self):
        super().setUp()
        self.c.wait_formed()

    def refused(self, pattern, *args, text="", node=1):
        self.assertRegex(self.c.refusal(node, *args, text=text).stderr, pattern)

    def invalid(self, pattern, text, *args):
        self.refused(pattern, "apply", "-f", "-", *args, text=text)

    def needs_vault(self):
        if not self.vault:
            self.skipTest("Vault is not installed: see tests/install-servers.sh")

    def secret(self, name, provider, **fields):
        return document("secret", name, **fields,
                        vault={"provider": provider, "path": "kedge/" + name, "key": "password", "refresh": "1s"})

    def show(self, name):
        return self.c.kedge(None, "secret", "show", name, check=False) or {"status": {}}

    def has_alert(self, name):
        return any((a["code"], a["object"]) == ("secret-fetch-failing", name) for a in self.c.status(None)["alerts"])

    def remove_later(self, kind, name):
        self.addCleanup(self.c.command, None, kind, "rm", name)

    def test_definitions(self):
        url, ca = "https://127.0.0.1:9", "-----BEGIN CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\n"
        for pattern, fields in (
                ("needs the key 'thumbprint'", {"type": "tang", "url": url}),
                ("tang-show-keys", {"type": "tang", "url": url, "thumbprint": "any"}),
                ("url does not apply to the type tpm2", {"type": "tpm2", "url": url}),
                ("network-hsm does not apply", {"type": "tpm2", "network_hsm": True}),
                ("pcrs must be", {"type": "tpm2", "pcrs": "7,24"}),
                ("pcrs must be", {"type": "tpm2", "pcrs": "7+sha1:0"}),
                ("without a PIN", {"type": "pkcs11", "module": "a", "secret": "a",
                                   "key": "pkcs11:token=a?pin-value=1"}),
                ("must be https", {"type": "vault", "url": "http://127.0.0.1:9", "secret": "a"}),
                ("needs a secret", {"type": "vault", "url": url}),
                ("invalid key", {"type": "vault", "url": url, "secret": "a", "key": "../../sys/seal"}),
                ("and no key", {"type": "vault", "url": url, "secret": "a", "ca": ca}),
                ("secret 'a' not found", {"type": "vault", "url": url,
                                          "node_roles": {"n1": {"role-id": "a", "secret": "a"}}})):
            self.invalid(pattern, document("key-provider", "bad", **fields))
        self.invalid("exclude each other", self.secret("bad", "a", value="a"))
        self.invalid("value must not be empty", document("secret", "bad", value=""))
        self.invalid("invalid mount or path", document("secret", "bad", vault={"provider": "a", "path": "a/../b",
                                                                               "key": "a"}))
        self.refused("not found", "key-provider", "test", "bad")

    def test_each_type_passes_its_test_and_reports_an_outage(self):
        servers = {"tpm": self.tpm, "hsm": self.hsm, "tang": self.enterContext(key_servers.Tang()),
                   "azure": self.enterContext(key_vault.KeyVault()), **({"vault": self.vault} if self.vault else {})}
        self.c.apply(1, "".join(server.provider(name) for name, server in servers.items()) +
                     self.hsm.provider("remote-hsm", network_hsm=True) + self.tpm.provider("bound", pcrs="7"))
        workstation.wait_applied(self.c)
        for i, (name, server) in enumerate(servers.items()):
            node = self.c.node(i % 3 + 1)
            self.assertEqual(self.c.kedge(node.number, "key-provider", "test", name),
                             {"node": node.name, "wrapped": True})
            server.stop()
            try:
                self.refused("node n1: key provider %s: " % name, "key-provider", "test", name)
            finally:
                server.start()
        self.assertIn("wrapped and unwrapped", self.c.command(1, "key-provider", "test", "bound").stdout)
        for name, on_node in (("tpm", True), ("hsm", True), ("remote-hsm", False), ("tang", False), ("azure", False)):
            self.assertEqual(self.c.kedge(1, "key-provider", "show", name)["status"], {"on_node": on_node})
        self.invalid("immutable", self.hsm.provider("hsm", network_hsm=True))
        self.invalid("must be a key provider of the type vault", self.secret("bad", "tang"))
        self.refused("hsm", "secret", "rm", "hsm-pin")
        printed = self.c.command(1, "get", "key-provider").stdout
        self.assertEqual({c["action"] for c in json.loads(self.c.apply(1, printed, True, "--json").stdout)["changes"]},
                         {"none"})
        self.c.apply(1, document("secret", "hsm-pin", value="wrong-marker"))
        workstation.wait_applied(self.c)
        self.refused("rejected the PIN", "key-provider", "test", "hsm", node=2)

    def test_kedged_serves_and_stops_during_a_hung_call(self):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(DEADLINE)
            self.c.apply(1, document("secret", "hung-login", value="a") + self.secret("hung", "hung") +
                         document("key-provider", "hung", type="vault", secret="hung-login",
                                  url="https://127.0.0.1:%d" % listener.getsockname()[1]))
            with listener.accept()[0] as connection:
                self.c.command(1, "secret", "rm", "hung")
                leader = self.until(self.c.leader, "a leader")
                process = self.c.node(leader).kedged
                process.terminate()
                self.assertEqual(process.wait(DEADLINE), 0)
                self.c.start(leader)
                connection.settimeout(DEADLINE)
                while connection.recv(4096):
                    pass

    def test_each_node_uses_its_role(self):
        self.needs_vault()
        roles = {node: {"role-id": "role-" + node, "secret": "role-" + node} for node in ("n1", "n2")}
        self.c.apply(1, document("secret", "role-n1", value=self.vault.role("role-n1") + "\n") +
                     document("secret", "role-n2", value="wrong-marker") +
                     document("key-provider", "roles", type="vault", url=self.vault.url, ca=self.vault.ca,
                              node_roles=roles))
        workstation.wait_applied(self.c)
        self.assertEqual(self.c.kedge(1, "key-provider", "test", "roles"), {"node": "n1", "wrapped": False})
        self.refused("rejected the role ID", "key-provider", "test", "roles", node=2)
        self.refused("node n3 has no role", "key-provider", "test", "roles", node=3)

    def test_a_secret_follows_vault_through_an_outage_and_a_failover(self):
        self.needs_vault()
        received = []
        hook = self.enterContext(key_vault.Https(lambda r: (received.append(r.body), (503, {}))[1]))

        def value_is(expected):
            """As a user of the secret sends it."""
            received.clear()
            self.c.command(None, "key-provider", "test", "user", check=False)
            return [json.loads(body)["secret_id"] for body in received] == [expected]

        def refreshed():
            before = self.show("db")["status"].get("last_success")
            self.until(lambda: self.show("db")["status"].get("last_success") not in (None, before), "a refresh")

        self.c.apply(1, self.vault.provider("kv", key=None) + self.secret("db", "kv") +
                     document("key-provider", "user", type="vault", url=hook.url, ca=hook.ca, role_id="a", secret="db"))
        self.until(lambda: "does not exist" in (self.show("db")["status"].get("error") or ""), "the error is shown")
        self.assertFalse(self.show("db")["status"]["has_value"])
        self.vault.call("POST", "secret/data/kedge/db", data={"password": "first-marker"})
        self.until(lambda: value_is("first-marker"), "the first value")

        revision = self.show("db")["revision"]
        refreshed()
        for text in (self.secret("db", "kv"), self.c.command(1, "get", "secret", "db").stdout):
            self.c.apply(1, text)
        refreshed()
        self.assertEqual(self.show("db")["revision"], revision)
        self.refused("db", "key-provider", "rm", "kv")

        old = self.until(self.c.leader, "a leader")
        self.vault.stop()
        try:
            self.c.kill(old)
            self.until(lambda: self.c.leader() not in (None, old), "another leader")
            self.until(lambda: self.has_alert("db"), "the alert")
            self.until(lambda: "sealed" in (self.show("db")["status"].get("error") or ""), "the error is shown")
            self.until(lambda: value_is("first-marker"), "the value is kept")
        finally:
            self.vault.start()
            self.c.start(old)
        self.vault.call("POST", "secret/data/kedge/db", data={"password": "second-marker"})
        self.until(lambda: value_is("second-marker"), "the second value")
        self.until(lambda: not self.has_alert("db"), "the alert ends")

        self.c.apply(1, document("secret", "db", value="manual-marker"))
        self.assertEqual(self.c.kedge(None, "secret", "show", "db")["status"], {})
        self.until(lambda: value_is("manual-marker"), "the manual value")
        events = self.c.command(1, "events").stdout
        self.assertEqual(len(re.findall(r"\bdb\b.*changed by vault", events)), 2)
        self.assertNotIn("marker", events + str([harness.tail(n.log, 10000) for n in self.c.nodes]))

    def test_a_rejected_secret_id_is_not_sent_again(self):
        self.needs_vault()
        right = self.vault.role("strict")
        self.c.apply(1, document("secret", "strict-login", value="wrong-marker") +
                     document("key-provider", "strict", type="vault", url=self.vault.url, ca=self.vault.ca,
                              role_id="strict", secret="strict-login") +
                     self.secret("one", "strict") + self.secret("two", "strict"))
        for name in ("one", "two"):
            self.remove_later("secret", name)
            self.vault.call("POST", "secret/data/kedge/" + name, data={"password": "a"})
        self.until(lambda: self.has_alert("one") and self.has_alert("two"), "six failures, which would lock the role")
        self.c.apply(1, document("secret", "strict-login", value=right))
        self.until(lambda: self.show("one")["status"].get("has_value"), "the corrected secret ID is used")

    def test_a_container_needs_the_first_value(self):
        context = os.path.join(self.c.root, "deployer.kedge")
        self.c.command(1, "cert", "issue", "deployer", "--output", context, "--role", "admin")
        self.c.apply(1, document("secret", "down-login", value="a") + self.secret("unread", "down") +
                     document("key-provider", "down", type="vault", url="https://127.0.0.1:9", secret="down-login"))
        self.remove_later("secret", "unread")
        vm = {"kind": "vm", "name": "app", "memory": "64MiB", "run": False,
              "disks": [{"name": "image-000000000000", "size": "1MiB"}],
              "container": {"image": "docker://127.0.0.1:9/a", "digest": "sha256:" + "0" * 64, "secrets": ["unread"]}}
        with contextlib.closing(rpc.Client(self.c.node(1).listen, context, timeout=DEADLINE)) as client:
            error, _ = client.call("resource.apply", session=1, num=1, documents=[vm])
        self.assertIn("has not been read from Vault", error["text"])

    def test_only_administrators_of_the_cluster_read_from_vault(self):
        self.c.apply(1, document("project", "shop") + document("secret", "closed-login", value="a") +
                     document("key-provider", "closed", type="vault", url="https://127.0.0.1:9", secret="closed-login"))
        for name, options in (("member", ["admin", "--project", "shop"]), ("operator", ["operator"])):
            context = os.path.join(self.c.root, name + ".kedge")
            self.c.command(1, "cert", "issue", name, "--output", context, "--role", *options)
            self.invalid("denied|may not|admin", self.secret("stolen", "closed", project="shop"), "--context", context)
            self.refused("denied|may not|admin", "key-provider", "test", "closed", "--context", context)


if __name__ == "__main__":
    harness.main()
