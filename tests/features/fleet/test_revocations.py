#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One command ends a person's access at every site: offline ones, those that refuse, and the previous release."""
import json
import unittest

import fleets
import harness
import oidc_servers
import previous_release
import rpc
import test_fleet
import web
from monitoring import exported

PASSWORD = "correct horse battery staple 7"
ALERT = "fleet-site-revocation-open"


def works(client):
    return client.request("GET", "/v1/vms").status == 200


class Case(test_fleet.HubCase):
    def add_site(self, name, *options, cluster=None):
        site = self.enterContext(cluster or harness.NoGuests(1, name="site-" + name))
        site.command(1, "fleet", "enrol", *options, "-", text=fleets.token(self.c, name), timeout=90)
        self.addCleanup(self.c.command, None, "fleet-site", "rm", name, check=False)
        self.wait_online(name)
        return site

    def revoke(self, user, *options):
        return self.c.command(None, "fleet", "revoke", user, *options, check=False, timeout=120)

    def revocation(self, user):
        return self.c.kedge(None, "fleet", "revocations", user)["revocations"][0]

    def wait_states(self, user, **wanted):
        def has_states():
            found = {site["name"] or "hub": site["state"] for site in self.revocation(user)["sites"]}
            if found != wanted:
                raise KeyError(found)
            return True
        self.c.wait_for(has_states, 90, "the sites are %s" % wanted, poll=0.2)

    def wait_ended(self, *clients):
        self.c.wait_for(lambda: not any(map(works, clients)), 30, "the credentials are refused")


class Sites(Case):
    nodes = 1

    def test_a_leaver(self):
        a, b = self.add_site("a", "--role", "admin"), self.add_site("b", "--role", "operator")
        at_hub, at_a, at_b = (web.client(cluster, user="anna") for cluster in (self.c, a, b))
        other, session = web.client(a, user="otto"), web.Client(a.node(1))
        a.command(1, "user", "password", "anna", text=PASSWORD)
        self.assertEqual(session.log_in(user="anna", password=PASSWORD).status, 200)
        self.assertIn("at every site", self.revoke("anna", "--dry-run").stdout)
        self.assertEqual(self.c.kedge(1, "fleet", "revocations")["revocations"], [])
        self.assertTrue(works(at_hub))

        done = self.revoke("anna")
        self.assertIn("may still have access", done.stderr)
        self.assertRegex(done.stdout, r"\nb +refused .* has not given the hub the role admin")
        self.assertRegex(done.stdout, r"\na +ended +1 +0 +1 ")
        self.wait_ended(at_hub, at_a, session)
        self.assertTrue(works(at_b) and works(other))
        self.assertRegex(a.command(1, "audit", "ls").stdout, "hub:root.*login.revoke.*user=anna")
        self.assertRegex(self.c.command(1, "audit", "ls").stdout, "fleet.revoke .*user=anna")
        alerts = self.c.wait_for(lambda: self.c.alerts_with(ALERT), 30, "an alert")
        self.assertEqual([alert["object"] for alert in alerts], ["b"])
        self.assertEqual(exported(self.c, 1)['kedge_fleet_outdated_sites{reason="revocation"}'], 1)

        b.command(1, "fleet-link", "set", "hub", "role=admin")
        self.wait_states("anna", hub="ended", a="ended", b="ended")
        self.wait_ended(at_b)
        self.c.wait_for(lambda: not self.c.alerts_with(ALERT), 30, "the alert clears")
        self.assertRegex(self.c.command(1, "fleet", "revocations").stdout, r"anna +complete +2 +0 +0 ")

        done = self.revoke("ana")
        self.assertIn("matches no session, login or token at the hub or at any site:", done.stderr)
        stored = self.revocation("ana")
        self.assertEqual((stored["state"], stored["counts"]["unmatched"]), ("unmatched", 2))
        self.assertEqual(self.revoke("ana", "--cancel").returncode, 0)
        self.assertIn("not found", self.revoke("ana", "--cancel").stderr)
        self.assertIn("invalid user", self.revoke("a\x1bb").stderr)
        self.assertIn("has no sites", a.refusal(1, "fleet", "revoke", "otto").stderr)
        self.c.command(1, "--site", "a", "login", "rm", "--user", "otto")
        self.wait_ended(other)

    def test_a_lost_reply_and_a_removed_site(self):
        key = fleets.enrol(self.c, "far")
        self.assertIn("stays queued for the others", self.revoke("corp/otto").stderr)
        calls = []
        for _ in range(2):
            with fleets.Peer(self.c, "site:far", key) as peer:
                peer.send(fleets.REPORT, "0.12.0", "admin", *[0] * 6, "", False, *[0] * 4, 22, False, False, *[0] * 7,
                          *("", 0, 0, 0, "", 0, 0) * 2, 22)
                kind, number, _, user, _, method, params, *_ = peer.receive()
                self.assertEqual((kind, user, method), (fleets.CALL, "root", "login.revoke"))
                calls.append(params)
                if len(calls) == 2:
                    peer.send(fleets.REPLY, number, 0, "", rpc.pack({}))
                    self.wait_states("corp/otto", far="ended")
        self.assertEqual(calls[0], calls[1], "the site recognizes the repetition by its session")
        self.wait_health("far", "offline")
        self.revoke("corp/tina")
        self.c.command(1, "fleet-site", "rm", "far")
        fleets.token(self.c, "planned")
        self.wait_states("corp/tina", far="removed")
        for user in ("corp/otto", "corp/tina"):
            self.revoke(user, "--cancel")


class Failover(Case):
    slow = True

    def test_an_offline_site_gets_it_from_the_next_leader(self):
        a, b = self.add_site("a", "--role", "admin"), self.add_site("b", "--role", "admin")
        at_a, at_b, other = web.client(a, user="anna"), web.client(b, user="anna"), web.client(b, user="otto")
        b.kill_node(1)
        self.wait_health("b", "offline")
        done = self.revoke("anna", "--json")
        self.assertEqual((done.returncode, json.loads(done.stdout)["revocations"][0]["state"]), (0, "open"),
                         done.stderr)
        self.assertIn("when they return: 1", done.stderr)
        self.wait_ended(at_a)
        self.revoke("otto")
        self.assertEqual(self.revoke("otto", "--cancel").returncode, 0)
        old = self.c.leader()
        self.c.kill_node(old)
        self.c.wait_for(lambda: self.c.leader() not in (None, old), 30, "the hub has a new leader")
        self.wait_states("anna", a="ended", b="offline")
        b.start(1)
        self.wait_states("anna", a="ended", b="ended")
        b.wait_for(lambda: other.is_up() and works(other), 30, "the cancelled one has no effect")
        self.assertFalse(works(at_b))
        self.c.start(old)


@unittest.skipUnless(oidc_servers.has_oidc_provider(), "oidc-provider is not installed: run tests/install-servers.sh")
class Provider(Case):
    nodes = 1
    slow = True
    step_needs = ("servers",)

    def log_in(self, cluster, idp, **claims):
        client = web.Client(cluster.node(1))
        web.link(cluster)
        cluster.wait_for(lambda: client.is_up() and any(
            p.get("token_endpoint") for p in client.ok("GET", "/v1/session/providers")["providers"]), 60, "the keys")
        response = client.log_in(provider="corp", id_token=idp.sign(groups=["admins"], **claims))
        self.assertEqual(response.status, 200, response.body)
        return client

    def test_a_rolled_out_provider_and_a_renamed_account(self):
        idp = oidc_servers.OidcProvider({})
        self.addCleanup(idp.close)
        a, b = (self.add_site(name, "--role", "admin", "--delegate-identity") for name in "ab")
        provider = idp.provider("corp", rules=[{"group": "admins", "role": "admin"}])
        self.c.apply(1, provider)
        self.roll_out("logins", provider)
        self.wait_rollout(name="logins", state="complete", passed=2)
        anna = [self.log_in(cluster, idp, sub="1", preferred_username=name)
                for cluster, name in ((self.c, "anna"), (a, "Anna"), (b, "maiden-name"))]
        otto = [self.log_in(cluster, idp, sub="2", preferred_username=name)
                for cluster, name in ((a, "otto"), (b, "o"))]
        namesake = self.log_in(a, idp, sub="3", preferred_username="anna")
        b.command(1, "fleet-link", "set", "hub", "role=viewer", "delegate-identity=false")
        self.assertRegex(self.revoke("corp/ANNA").stdout, r"\na +ended .*\nb +refused")
        self.wait_ended(anna[1], namesake)
        self.assertRegex(self.revoke("corp/ANNA").stdout, "b +refused")
        self.assertEqual(self.revocation("corp/ANNA")["id"], "corp/1", "a repetition keeps the ID")
        b.command(1, "fleet-link", "set", "hub", "role=admin", "delegate-identity=true")
        self.wait_ended(*anna)
        self.assertIn("repeat the command with its ID, corp/2", self.revoke("corp/otto").stdout)
        self.wait_ended(otto[0])
        self.assertTrue(works(otto[1]))
        self.assertEqual(self.revoke("corp/2").returncode, 0)
        self.wait_ended(otto[1])


class OutdatedSite(Case):
    nodes = 1

    def test_it_is_named_and_gets_no_call(self):
        with fleets.Peer(self.c, "site:old", fleets.enrol(self.c, "old")) as peer:
            peer.report(level=fleets.LOWEST_LEVEL - 1)
            self.wait_online("old")
            self.assertRegex(self.revoke("corp/otto").stdout, r"old +outdated .* upgrade it")
            self.assertTrue(peer.ping())


class PreviousRelease(Case):
    nodes = 1
    slow = True
    step_needs = (previous_release.STEP,)

    def test_access_ends_at_its_site(self):
        old = self.add_site("old", "--role", "admin", cluster=previous_release.Cluster(1, "old"))
        anna = web.client(old, user="anna")
        self.assertTrue(works(anna))
        self.revoke("anna")
        self.wait_states("anna", old="ended")
        self.wait_ended(anna)


if __name__ == "__main__":
    harness.main()
