#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Rollouts as a desired state: late sites, drift, the controls of a rollout, and what the hub says of each site."""
import json
import os
import random
import subprocess

import fleets
import harness
import previous_release
import test_rollouts
from stand_ins import text_of
from test_rollouts import rollout, site


def vm(name="till", **fields):
    return {"kind": "vm", "name": name, "memory": "64MiB", "run": False, **fields}


def described(cluster, name="till"):
    done = cluster.command(1, "get", "vm", name, "--json", check=False)
    return cluster.vm(1, name).get("description") if done.returncode == 0 else None


class Case(test_rollouts.Case):
    slow = True

    def add_site(self, name, role="admin", **fields):
        return self.enrol(name, self.new_cluster(name), role, **fields)

    def new_cluster(self, name):
        return self.enterContext(harness.NoGuests(1, name="site-" + name))

    def enrol(self, name, cluster, role="admin", **fields):
        self.apply(site(name, **fields))
        cluster.command(1, "fleet", "enrol", "--role", role, "-", text=fleets.token(self.c, name), timeout=90)
        return cluster

    def wait_described(self, cluster, text, name="till"):
        self.c.wait_for(lambda: described(cluster, name) == text, 90, "%s is %s" % (name, text), poll=0.3)

    def wait_alert(self, code, name, seconds=60):
        return self.c.wait_for(lambda: [a["text"] for a in self.c.status()["alerts"]
                                        if (a["code"], a["object"]) == (code, name)], seconds, code, poll=0.3)[0]

    def restart_hub(self):
        self.c.kill_node(1)
        self.c.start(1)
        self.c.wait_for(lambda: self.c.command(1, "fleet", "status", check=False).returncode == 0, 60, "the hub is up")


class Controls(Case):
    slow = True

    def test_approvals_late_sites_failures_and_drift(self):
        a, b = self.add_site("a"), self.add_site("b")
        self.apply(rollout(vm(description="1"), vm("old")), wait=True)

        gated = rollout(vm(description="2", project="shop"), prune=True, **{"approve-rings": [2]})
        self.apply(gated)
        self.wait_reason("site a: waiting: ")
        self.refused("awaits approval", "fleet", "approve", "r")
        gated["documents"] = text_of(vm(description="2"))
        self.apply(gated, wait=True)
        self.assertTrue(self.wait_reason("ring 2 awaits approval")["awaits_approval"])
        self.assertEqual([described(a), described(b)], ["2", "1"])
        self.refused("not found", "--site", "a", "get", "vm", "old")

        c = self.add_site("c")
        self.wait_described(c, "1")
        viewer = self.add_site("d", role="viewer")
        self.assertIn("refused", self.wait_alert("fleet-site-rollout-failed", "d"))
        self.wait_rollout(state="running", awaits_approval=True)

        self.c.command(1, "fleet", "approve", "r")
        self.assertIn("site d: refused", self.wait_rollout(state="stopped")["reason"])
        self.apply({**gated, "tolerate": 1}, wait=True)
        self.wait_rollout(state="complete", passed=3, failed=1)
        link = viewer.command(1, "get", "fleet-link", "hub").stdout
        viewer.apply(1, link.replace("role: viewer\n", "") + "role: admin\n")
        self.c.command(1, "fleet", "retry", "r", "d")
        self.wait_rollout(state="complete", passed=4)

        b.command(1, "vm", "set", "till", "description=local")
        self.assertIn("vm till was changed", self.wait_alert("fleet-site-drifted", "b"))
        self.assertEqual(described(b), "local")
        self.apply({**gated, "correct-drift": True})
        self.wait_described(b, "2")

        self.wait_rollout(state="complete", passed=4)
        self.apply(rollout(vm(description="3"), soak="2s", **{"max-in-progress": 1}))

        def is_complete():
            status = self.c.kedge(1, "fleet", "status")
            self.assertLessEqual(sum(r["state"] == "soaking" for s in status["sites"] for r in s["rollouts"]), 1)
            return status["rollouts"][0]["state"] == "complete" and described(c) == "3"

        self.c.wait_for(is_complete, 120, "one site after another has passed", poll=0.2)

        a.kill_node(1)
        self.restart_hub()
        remembered = fleets.sites(self.c)["a"]
        self.assertEqual((remembered["health"], remembered["report"]["failover"]), ("offline", "at-risk"))
        self.apply(rollout(vm(description="4")))
        self.wait_reason("site a is offline")

    def test_a_deleted_rollout_corrects_nothing(self):
        e = self.add_site("e", labels={"own": "e"})
        self.apply(rollout(vm(description="1"), name="e", **{"correct-drift": True, "site-labels": {"own": "e"}}),
                   wait=True)
        self.c.command(1, "fleet-rollout", "rm", "e")
        self.c.holds_for(lambda: True, 3, "the site learns of it")
        e.command(1, "vm", "set", "till", "description=local")
        self.c.holds_for(lambda: described(e) == "local", 12, "the change stays")
        self.c.command(1, "fleet-site", "rm", "e", "--yes")

    def test_validate_refuses_what_every_site_would(self):
        container = {"image": "example.com/till:1", "files": [{"path": "/etc/till", "source": "till.conf"}]}
        for documents, text in (([vm(memory="much")], "memory"),
                                ([vm(container=container)], "does not contain 'till.conf'"),
                                ([vm(description="${site.secrets.key}")], "would show the value"),
                                ([vm(), {"kind": "file", "name": "f", "text": "${values.x}"}], "expand: true")):
            done = self.c.command(1, "validate", "-f", "-", text=text_of(rollout(*documents)), check=False)
            self.assertIn(text, done.stderr)
        done = self.apply(site("x", secrets="hunter2"), check=False)
        self.assertIn("NAME: VALUE", done.stderr)
        self.assertNotIn("hunter2", done.stderr)


class Seeded(Case):
    """KEDGE_TEST_SEED selects the events."""

    slow = True

    def secret_of(self, name):
        return 'key-of-%s-": #%d' % (name, harness.SEED)

    def join(self, name):
        self.sites[name] = self.enrol(name, self.clusters[name], secrets=json.dumps({"key": self.secret_of(name)}))

    def publish(self, name):
        self.versions[name] += 1
        version = "%d at ${site.name}" % self.versions[name]
        documents = {"app": [vm(project="shop", description=version, **{"cloud-init": {"user-data": "u.yaml"}}),
                             {"kind": "file", "name": "u.yaml",
                              "text": '#cloud-config\npassword: "${site.secrets.key}"\n'},
                             vm("extra-%d" % self.versions[name], project="shop")],
                     "base": [{"kind": "project", "name": "shop"}, vm("base", description=version),
                              {"kind": "secret", "name": "key", "value": "${site.secrets.key}"}]}[name]
        self.apply(rollout(*documents, name=name, prune=True, **{"correct-drift": True}))

    def toggle(self):
        name = random.choice(sorted(self.sites))
        (self.sites[name].start if name in self.offline else self.sites[name].kill_node)(1)
        self.offline ^= {name}

    def drift(self):
        for name in sorted(set(self.sites) - self.offline):
            self.sites[name].command(1, *random.choice([("vm", "set", "till", "description=local"),
                                                        ("delete", "vm", "base", "--yes")]), check=False)

    def has_converged(self, name):
        cluster = self.sites[name]
        return ({v["name"] for v in cluster.status()["vms"]} == {"till", "base", "extra-%d" % self.versions["app"]}
                and [described(cluster), described(cluster, "base")]
                == ["%d at %s" % (self.versions[r], name) for r in ("app", "base")])

    def test_every_site_converges_and_sees_only_its_own_secrets(self):
        self.sites, self.offline, self.versions = {}, set(), {"app": 0, "base": 0}
        self.clusters = {name: self.new_cluster(name) for name in "abcd"}  # now, while all ports are in use
        self.join("a")
        self.join("b")
        self.publish("app")
        self.publish("base")
        events = [lambda: self.publish("app"), lambda: self.publish("base"), self.toggle, self.drift]
        events *= 8 if harness.LONG else 3
        events += [self.restart_hub] * 2 + [lambda: self.join("c"), lambda: self.join("d")]
        random.shuffle(events)
        for event in events:
            event()
            self.c.holds_for(lambda: True, random.uniform(0, 4), "the fleet runs")
        for name in self.offline:
            self.sites[name].start(1)
        self.c.wait_for(lambda: all(map(self.has_converged, self.sites)), 180, "every site has the last versions",
                        poll=1)
        for name in self.versions:
            self.wait_rollout(name=name, state="complete", passed=4)
        for name, cluster in self.sites.items():
            for other in self.sites:
                found = subprocess.run(["grep", "-rqaF", "-D", "skip", "key-of-%s-" % other, cluster.root], check=False)
                self.assertEqual(found.returncode == 0, other == name, (name, other))


class PreviousRelease(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_its_sites_take_the_same_rollouts(self):
        old = self.enterContext(previous_release.Cluster(1, "old"))
        test_rollouts.enrol(self.c, "b", old)
        new = self.add_site("a")
        self.apply(rollout(vm(description="${values.text}"), values={"text": "1"}, **{"correct-drift": True}),
                   wait=True)
        self.assertEqual([described(new), described(old)], ["1", "1"])
        self.apply(rollout(vm(description="2", **{"cloud-init": {"user-data": "u"}}),
                           {"kind": "file", "name": "u", "text": "#cloud-config\nhostname: ${site.name}\n"}), wait=True)
        self.assertEqual([described(new), described(old)], ["2", "2"])
        inline = {"cloud-init": {"user-data": "#cloud-config\npassword: marker\n"}}
        self.apply(rollout(vm(description="3", **inline)), wait=True)
        self.assertEqual([described(new), described(old)], ["3", "3"])
        self.assertNotIn("marker", self.c.command(1, "fleet", "status", "b").stdout)


class Witness(Case):
    def spawn(self, *argv):
        with open(self.c.root + "/programs.log", "a", encoding="utf-8") as log:
            process = subprocess.Popen([harness.BUILD + "/" + argv[0], *argv[1:]], stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def test_two_seeded_nodes_get_a_witness_and_their_application(self):
        shop = self.enterContext(harness.NoGuests(2, form=False, name="shop", spare=1))
        address, directory = shop.node(3).listen, self.c.root + "/witnesses"
        self.apply(site("host", **{"witness-address": address}), rollout(vm(description="${site.name}")))
        self.c.command(1, "fleet", "host-witnesses", "--dir", directory, "--listen", address.split(":")[0], "-",
                       text=fleets.token(self.c, "host"))
        host = self.spawn("kedge-fleet", "witnesses", directory)
        with open(shop.root + "/seed.yaml", "w", encoding="utf-8") as f:
            json.dump({"cluster": "shop", "secret": random.randbytes(32).hex(), "timing": "wan",
                       "fleet": {"token": fleets.token(self.c, "shop"), "role": "operator", "witness": True},
                       "nodes": [{"name": node.name, "listen": node.listen} for node in shop.nodes[:2]]}, f)
        for node in shop.nodes[:2]:
            seeding = self.spawn("kedge", "seed", f.name, "--name", node.name, "--dir", node.dir)
            shop.wait_for(lambda node=node: os.path.exists(node.dir + "/kedge.conf"), 60, "the node is configured")
            shop.configure(node.number)
            shop.start(node.number)
            self.assertEqual(seeding.wait(120), 0)

        def report():
            return fleets.sites(self.c)["shop"]["report"] or {}

        self.c.wait_for(lambda: report().get("nodes_up") == 3 and report()["failover"] == "ok", 120,
                        "it has a witness", poll=0.5)
        self.wait_described(shop, "shop")
        self.refused("admin", "--site", "shop", "token", "--role", "witness")
        self.refused("takes no commands", "--site", "host", "status")

        host.kill()
        self.c.wait_for(lambda: report()["failover"] == "at-risk", 60, "the witness is missed", poll=0.5)
        self.assertIn("1 of 3 nodes are down", self.wait_alert("fleet-site-nodes-down", "shop"))
        self.spawn("kedge-fleet", "witnesses", directory)
        self.c.wait_for(lambda: report()["failover"] == "ok", 60, "the witness returns", poll=0.5)
        shop.kill_node(2)
        shop.wait_for(lambda: shop.apply(1, text_of(vm("later")), False).returncode == 0, 60, "one node has a quorum")


if __name__ == "__main__":
    harness.main()
