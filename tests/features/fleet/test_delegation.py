#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a site delegates to its hub, and that the hub gains nothing else. No guest runs."""
import json
import os
import random

import fleets
import harness
import rpc
import test_fleet
import test_resources
from test_fleet import documents

PROVIDER = {"kind": "identity-provider", "name": "corp", "disabled": True,
            "oidc": {"issuer": "https://127.0.0.1:9", "client-id": "kedge", "secret": "client"},
            "rules": [{"group": "${site.name}-staff", "role": "operator"}]}
LASTING = {"directory-user", "user", "user-token", "role-grant", "identity-provider", "source", "fleet-link"}


def secret(name, value="s3cret"):
    return {"kind": "secret", "name": name, "value": value}


class Case(test_fleet.HubCase):
    nodes = 1

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.site = cls.enterClassContext(harness.NoGuests(1, name="site"))
        cls.site.command(1, "fleet", "enrol", "--role", "admin", "--delegate-identity", "--delegate-secrets", "-",
                         text=fleets.token(cls.cluster, "shop"), timeout=90)
        cls.first_report = cls.cluster.wait_for(lambda: fleets.sites(cls.cluster)["shop"]["report"], 60, "a report")

    def link(self, role, identity=False, secrets=False, check=True):
        return self.site.command(1, "fleet-link", "set", "hub", "role=" + role, check=check,
                                 *("delegate-%s=%s" % (name, json.dumps(is_on))
                                   for name, is_on in (("identity", identity), ("secrets", secrets))))

    def caller(self, cluster, role):
        """A function that calls a method of the site, through the hub if that is @cluster."""
        path = os.path.join(cluster.root, role + ".kedge")
        if not os.path.exists(path):
            cluster.command(1, "cert", "issue", "the-" + role, "--output", path, "--role", role)
        client = rpc.Client(cluster.node(1).listen, path, timeout=60)
        self.addCleanup(client.close)

        def call(method, **params):
            params.update(session=random.SystemRandom().getrandbits(62) + 1, num=1)
            if cluster is self.site:
                return client.call(method, **params)
            return client.call("fleet-site.call", name="shop", method=method, params=params)
        return call


class Rights(Case):
    slow = True

    def rights(self, call):
        """Every method, and every verb on every kind, that is not denied. All requests are invalid, so harmless."""
        requests = {("call", m["name"]): (m["name"], {"project": "not valid"})
                    for m in call("api.describe")[1]["methods"]}
        for schema in self.site.kedge(1, "schema")["oneOf"]:
            key = {"kind": schema["properties"]["kind"]["const"], "name": "absent"}
            required = {name: schema["properties"][name].get("x-kedge-example") for name in schema["required"]}
            document = {**required, **test_resources.EXTRA.get(key["kind"], {}), "kind": key["kind"]}
            requests.update({("write", key["kind"]): ("resource.apply", {"documents": [document], "dry_run": True}),
                             ("read", key["kind"]): ("resource.get", key),
                             ("delete", key["kind"]): ("delete", key)})
        self.assertGreater(len(requests), 250)
        errors = {right: call(method, **params)[0] for right, (method, params) in requests.items()}
        self.assertEqual([right for right, error in errors.items() if right[0] == "call" and not error], [])
        return {right for right, error in errors.items() if not error or error["symbol"] != "denied"}

    def test_a_hub_gains_only_what_was_delegated(self):
        admin, operator = self.caller(self.c, "admin"), self.caller(self.c, "operator")
        plain = {}
        for role in ("viewer", "operator", "admin"):
            self.link(role)
            plain[role], own = self.rights(admin), self.rights(self.caller(self.site, role))
            self.assertEqual(plain[role] - own, set(), role)
            self.assertEqual({kind for verb, kind in own - plain[role] if verb != "call"},
                             LASTING if role == "admin" else set())
        self.assertEqual({verb for verb, _ in plain["viewer"]}, {"call", "read"},
                         "each sample reaches the authorization")
        self.link("admin", identity=True, secrets=True)
        self.assertEqual(self.rights(admin) ^ plain["admin"], {("write", "identity-provider")})
        self.assertEqual(self.rights(operator), plain["operator"])
        self.link("operator", secrets=True)
        self.assertEqual(self.rights(admin) ^ plain["operator"], {("write", "secret"), ("delete", "secret")})
        self.assertEqual(self.rights(operator), plain["operator"])


class Delegation(Case):
    def test_only_the_site_delegates(self):
        self.assertEqual((self.first_report["delegate_identity"], self.first_report["delegate_secrets"]), (True, True))
        self.link("admin", secrets=True)
        self.refused("a permanent admin, not the hub", "--site", "shop", "fleet-link", "set", "hub",
                     "delegate-identity=true")
        self.assertIn("requires the role admin", self.link("operator", identity=True, check=False).stderr)
        self.assertIn("requires the role operator", self.link("viewer", secrets=True, check=False).stderr)
        self.refused("requires the role admin", "fleet", "enrol", "--delegate-identity", "token")
        path = os.path.join(self.c.root, "seed")
        with open(path, "w", encoding="utf-8") as f:
            json.dump({"cluster": "c", "secret": "a" * 64, "nodes": [{"name": "n", "listen": "127.0.0.1:9"}],
                       "fleet": {"token": "kedge-fleet:c:%s:127.0.0.1:9" % ("a" * 64), "delegate-identity": True}}, f)
        self.refused("requires the role admin", "seed", path, "--dry-run")

    def check_remedy(self, name, cause, *docs):
        """The rollout stops, and completes after the command in its reason."""
        self.roll_out(name, documents(*docs))
        self.addCleanup(self.c.command, 1, "fleet-rollout", "rm", name)
        reason = self.wait_rollout(name=name, state="stopped")["reason"]
        self.assertIn(cause, reason)
        self.site.command(1, *reason.split("`")[1].split()[1:])
        self.c.command(1, "fleet", "retry", name, "shop")
        self.wait_rollout(name=name, state="complete", passed=1)

    def test_a_rollout_of_logins(self):
        self.link("admin")
        self.check_remedy("logins", "has not delegated its identity providers", secret("client"), PROVIDER,
                          {"kind": "login-policy", "name": "default", "idle-timeout": "15m"})
        self.assertIn("shop-staff", self.site.command(1, "get", "identity-provider", "corp").stdout)
        self.c.command(1, "--site", "shop", "identity-provider", "set", "corp", "description=ours")
        self.link("admin")
        self.refused("has not delegated", "--site", "shop", "identity-provider", "set", "corp", "description=again")

    def test_secrets_but_not_those_of_the_sites_settings(self):
        self.link("operator")
        self.check_remedy("stack", "has not delegated its secrets", secret("password"))
        self.site.apply(1, documents(secret("mail"), {"kind": "notification", "name": "mail", "secret": "mail",
                                                      "url": "https://127.0.0.1:9", "delay": "24h"}))
        call = self.caller(self.c, "admin")
        for method, params in (("resource.apply", {"documents": [secret("mail", "other")]}),
                               ("delete", {"kind": "secret", "name": "mail"})):
            self.assertIn("the site's own settings use it", call(method, **params)[0]["text"])
        self.assertIn("the site gives its hub the role operator",
                      call("resource.apply", documents=[{"kind": "project", "name": "p"}])[0]["text"])


if __name__ == "__main__":
    harness.main()
