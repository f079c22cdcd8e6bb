#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Plans, health and protection (docs/guides/changes.md), with stand-in guests."""
import contextlib
import json
import socket

import harness
import git_server
import stand_ins
import traffic
from stand_ins import disk, effects, template, text_of, vm

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f otto"


def balancer(name, address, **fields):
    return {"kind": "load-balancer", "name": name, "address": address, "ports": [80], "match-labels": {"a": "b"},
            **fields}


def vm_set(name, count=1, **fields):
    return {"kind": "vm-set", "name": name, "count": count, "min-ready": "0s", "template": template(**fields)}


def policy(name, effect, **condition):
    return {"kind": "policy", "name": name, "effect": effect, "selector": {"rule": name}, "conditions": [condition]}


class Changes(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = stand_ins.Cluster(3, namespaces=True, name="changes")

    def apply(self, *documents):
        self.c.apply(1, text_of(*documents), True, "--wait")

    def refusal(self, *documents):
        done = self.c.apply(1, text_of(*documents), False, "--wait")
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def plan(self, *documents):
        done = self.c.command(1, "apply", "-f", "-", "--dry-run", "--json", text=text_of(*documents))
        return effects(json.loads(done.stdout))

    def get(self, kind, name):
        return self.c.wait_for(lambda: stand_ins.call(self.c.node(1), "resource.get", kind=kind, name=name), 60, name)

    def test_protection_outlasts_a_document_without_it(self):
        volume = {"kind": "volume", **disk("safe")}
        self.apply(vm("safe", run=False, protect=True), {**volume, "protect": True})
        self.apply(vm("safe", run=False), volume)
        self.assertIn("is protected", self.refusal(vm("safe", run=False, disks=[disk("other")])))
        for kind in ("vm", "volume"):
            for words in ((kind, "rm"), ("delete", kind), ("delete", "--dry-run", kind)):
                self.assertIn("is protected", self.c.command(1, *words, "safe", check=False).stderr)
        self.apply(vm("safe", run=False, protect=False), {**volume, "protect": False})
        for kind in ("vm", "volume"):
            self.c.command(1, "delete", kind, "safe")

    def source(self, *documents, name="git"):
        """Its repository."""
        harness.ip("-n", self.c.hub, "addr", "replace", "10.77.0.70/24", "dev", "br0")
        with traffic.inside(self.c.hub):
            repo = self.enterContext(contextlib.closing(git_server.Repository("10.77.0.70")))
        repo.commit({"a.yaml": text_of(*documents)})
        self.apply({"kind": "source", "name": name, "url": repo.url, "ca": repo.ca, "signers": repo.signers,
                    "prune": True, "role": "admin"})
        self.addCleanup(self.c.command, 1, "delete", "source", name)
        self.assertEqual(self.get("source", name)["status"]["state"], "synced")
        return repo

    def push(self, repo, *documents, name="git"):
        """The drift that a second check finds."""
        repo.commit({"a.yaml": text_of(vm(name, run=False, disks=[]), *documents)})
        self.c.kedge(1, "source", "sync", name)
        return self.c.kedge(1, "source", "sync", name)["drift"]

    def test_a_source_resets_what_it_no_longer_states(self):
        def plain(name):
            bare = {"memory": "32MiB", "disks": [disk("root")]}
            return ({"kind": "vm", "name": name, **bare}, {"kind": "volume", **disk(name)},
                    {**vm_set(name, 0), "template": bare})

        def specs(name):
            return [{**self.get(kind, name)["spec"], "name": ""} for kind in ("vm", "volume", "vm-set")]

        stated = {"replicas": 3, "nodes": ["n1"], "protect": True, "description": "x", "labels": {"a": "b"}}
        repo = self.source(vm("saw", run=False, protect=True, login={"user": "otto", "ssh-keys": [KEY]},
                              disks=[disk("root", **stated)]),
                           {"kind": "volume", **disk("saw", **stated)}, vm_set("saw", 0))
        self.assertEqual(self.push(repo, *plain("saw"), *plain("missed")), [])
        self.assertEqual(specs("saw"), specs("missed"))
        self.c.command(1, "vm", "set", "saw", "protect=true", "run=false", "networks=[]")
        by_hand = specs("saw")
        self.assertEqual((self.push(repo, *plain("saw")), specs("saw")), ([], by_hand))

    def test_defaults_of_a_source_do_not_depend_on_the_order_of_commits(self):
        def values(name):
            spec = self.get("vm", name)["spec"]
            return spec["cpu"], spec["protect"], spec["disks"][0]["replicas"], spec["devices"]

        early, late = (vm(name, run=False, labels={"rule": "usual"}) for name in ("early", "late"))
        defaults = {"cpu": "baseline", "protect": True, "disks.replicas": 3, "devices": "compatible"}
        rule = {**policy("usual", "default"),
                "conditions": [{"field": "spec." + field, "equals": value} for field, value in defaults.items()]}
        repo = self.source(early)
        for policies, expected in (([rule], ("baseline", True, 3)), ([], ("host", False, 2))):
            self.assertEqual(self.push(repo, early, late, *policies), [])
            self.assertEqual((values("early"), values("late")[:3]), ((*expected, "virtio"), expected))

    def test_a_pruned_vm_returns_as_it_was_in_any_source(self):
        def state():
            return [(self.c.vm(1, name)["uuid"], self.get("vm", name)["spec"]) for name in ("back", "bare")]

        self.apply({"kind": "network", "name": "inner", "managed": True, "encrypt": False, "subnet": "10.9.0.0/24"},
                   vm("back", run=False, hardware=2, networks=[{"network": "inner", "slot": 3, "address": "10.9.0.9"}]),
                   vm("bare", run=False, disks=[], networks=["inner"], login={"ssh-keys": [KEY]}))
        before = state()
        documents = vm("back", networks=["inner"]), {"kind": "vm", "name": "bare", "memory": "32MiB", "run": False}
        repo, other = self.source(*documents), self.source(vm("other", run=False, disks=[]), name="other")
        for target, name in ((repo, "git"), (other, "other")):
            self.assertEqual((self.push(repo), self.c.vm(1, "back"), self.c.vm(1, "bare")), ([], None, None))
            self.assertEqual((self.push(target, *documents, name=name), state()), ([], before))

    def test_sets_and_sources_create_vms_without_a_lost_node(self):
        wide = {"disks": [disk("root", replicas=3)]}
        repo = self.source(vm("git", run=False, disks=[]))
        victim = 2 if self.c.leader() == 3 else 3
        self.apply(vm_set("wide", placement={"nodes": ["n1"]}, **wide))
        self.c.kill_node(victim)
        try:
            self.c.wait_for(lambda: self.c.status(1)["nodes"][victim - 1]["state"] == "down", 30, "the node is down")
            self.c.command(1, "vm", "rm", "wide-1")
            self.get("vm", "wide-2")
            self.c.command(1, "wait", "vm", "wide-2")
            repo.commit({"b.yaml": text_of(vm("wide", **wide))})
            self.c.command(1, "source", "sync", "git")
            self.c.command(1, "wait", "vm", "wide")
            repo.commit({"c.yaml": text_of(vm("huge", disks=[{**disk("root"), "size": "16TiB"}]))})
            self.assertIn("with enough space", self.c.command(1, "source", "sync", "git", check=False).stderr)
        finally:
            self.c.start(victim)
            self.c.wait_for(self.c.has_room, 60, "the node is back")

    def test_a_guest_without_a_stamp_waits_for_a_restart(self):
        self.apply(vm("unstamped"))
        for field, value in (("cpu", "baseline"), ("boot-order", ["network", "disk"]), ("login", {"ssh-keys": [KEY]})):
            self.apply(vm("unstamped", **{field: value}))
            self.assertEqual(self.get("vm", "unstamped")["health"]["reason"], f"waiting for a restart ({field})")
        self.c.command(1, "vm", "restart", "unstamped")
        self.c.command(1, "wait", "vm", "unstamped")
        self.assertEqual(self.get("vm", "unstamped")["health"]["state"], "ready")

    def test_a_set_is_pruned_only_without_members(self):
        repo = self.source(vm_set("held"))
        self.c.command(1, "vm", "set", "held-1", "protect=true")
        repo.commit({"a.yaml": text_of(vm("unrelated", run=False))})
        self.assertEqual(self.c.kedge(1, "source", "sync", "git")["drift"],
                         ["vm-set held: will be pruned once it is not protected"])
        self.c.command(1, "vm", "set", "held-1", "protect=false")
        self.assertIn("a revert would not restore its members", self.push(repo)[0])
        self.c.command(1, "vm-set", "scale", "held", "0")
        self.c.wait_for(lambda: not self.c.vm(1, "held-1"), 30, "its member is gone")
        self.assertEqual(self.push(repo), [])
        self.assertIn("not found", self.c.command(1, "get", "vm-set", "held", check=False).stderr)

    def test_a_return_to_dhcp_waits_for_a_restart(self):
        self.apply({"kind": "network", "name": "plain", "managed": True, "encrypt": False},
                   vm("fixed", networks=[{"network": "plain", "dns": ["192.0.2.1"]}]))
        self.c.apply(1, text_of(vm("fixed", networks=["plain"])))
        self.c.wait_for(lambda: self.get("vm", "fixed")["health"].get("needs") == "restart", 30, "it needs a restart")

    def test_a_loss_of_failover_is_predicted(self):
        self.apply(vm("ha"))
        self.assertEqual(self.plan(vm("ha", description="new")), set())
        self.assertIn(("no-failover", "ha.root"), self.plan(vm("ha", disks=[disk("root", replicas=1)])))
        node = self.c.vm(1, "ha")["node"]
        self.c.wait_for(lambda: ("no-failover", node) in self.plan(vm("ha", placement={"nodes": [node]})), 60,
                        "the loss is predicted, once the planner has the reports that allow a failover")

    def test_node_profiles_are_part_of_the_prediction(self):
        def profile(node, zone="a"):
            return {"kind": "node-profile", "name": node, "zone": zone}

        zoned = vm("zoned", placement={"zones": ["a"]})
        self.apply(profile("n1"), profile("n2"))
        self.apply(zoned)
        node = self.c.vm(1, "zoned")["node"]
        spare, loss = "n2" if node == "n1" else "n1", {("no-failover", node)}
        self.c.wait_for(lambda: self.plan(profile(spare), vm("zoned", placement={"nodes": [node]})) == loss, 60,
                        "the loss is predicted, once the planner has the reports that allow a failover")
        self.assertEqual(self.plan(profile(spare, "b")), loss)
        self.assertEqual(effects(self.c.kedge(1, "delete", "node-profile", spare, "--dry-run")), loss)
        self.assertEqual(self.plan(profile("n1", "b"), profile("n2", "b"), vm("zoned", placement={"zones": ["b"]})),
                         set())

    def test_a_set_without_a_free_node_names_the_remedy(self):
        apart = {"anti-affinity": {"group": "g"}}
        self.apply(vm_set("apart", 3, placement=apart))
        update = vm_set("apart", 3, placement=apart, description="new")
        self.assertLessEqual({("blocked", "apart"), ("replace", "apart-1"), ("erase", "apart-1.root")},
                             self.plan(update))
        self.assertIn("surge", self.refusal(update))
        self.apply({**update, "surge": 0})

    def test_a_schedule_has_a_time_zone_and_a_next_period(self):
        period = {"days": ["Mon"], "window": "07:00-24:00 Asia/Tokyo", "min": 1}
        self.apply({"kind": "vm-set", "name": "timed", "paused": True, "template": template(),
                    "scale": {"min": 0, "max": 1, "schedule": [period]}})
        self.assertIn("T22:00:00", self.get("vm-set", "timed")["status"]["next_period"])

    def test_policies_in_plans(self):
        self.apply(vm_set("ruled", labels={"rule": "big"}))
        self.assertIn("ruled", dict(self.plan(policy("big", "deny", field="spec.vcpus", equals=2))).values())
        self.apply(policy("seen", "audit", field="spec.vcpus", **{"one-of": list(range(2, 34))}))
        self.assertIn(("policy", "v"), self.plan(vm("v", labels={"rule": "seen"})))
        self.apply(vm("filled", run=False, labels={"rule": "three"}),
                   policy("three", "default", field="spec.disks.replicas", equals=3))
        self.assertEqual(self.get("volume", "filled.root")["spec"]["replicas"], 3)

    def test_a_member_reads_only_its_own_compliance(self):
        labels, context = {"rule": "shown"}, self.c.root + "/member.kedge"
        exemption = {"name": "theirs", "expires": "2099-01-01T00:00:00+02:00", "reason": "private"}
        self.apply({"kind": "project", "name": "own"}, vm("mine", run=False, project="own", labels=labels),
                   vm("theirs", run=False, labels=labels),
                   {**policy("shown", "audit", field="spec.vcpus", equals=2), "exemptions": [exemption]})
        self.c.command(1, "cert", "issue", "m", "--role", "viewer", "--project", "own", "--output", context)
        for words, expected in ((("compliance", "report"), "mine"), (("get", "policy"), "shown")):
            output = self.c.command(1, *words, "--json", "--context", context).stdout
            self.assertIn(expected, output)
            self.assertNotIn("theirs", output)

    def test_a_project_keeps_to_its_addresses(self):
        self.apply({"kind": "project", "name": "shop", "networks": ["lan"], "addresses": ["10.77.0.80-10.77.0.81"]})
        for make in (lambda address: balancer("b", address, project="shop"),
                     lambda address: vm("v", project="shop", networks=[{"network": "lan", "address": address}])):
            self.plan(make("10.77.0.81"))
            self.assertIn("project", self.refusal(make("10.77.0.82")))

    def test_a_check_sends_its_host_header(self):
        nic = {"network": "lan", "address": "10.77.0.90", "mac": "52:54:00:77:00:90"}
        # The server answers with the VM's MAC address, because a backend with another one is not checked.
        harness.ip("-n", self.c.hub, "link", "add", "named", "link", "br0", "address", nic["mac"], "up",
                   "type", "macvlan")
        self.addCleanup(harness.ip, "-n", self.c.hub, "link", "del", "named")
        harness.ip("-n", self.c.hub, "addr", "add", "10.77.0.90/24", "dev", "named")
        harness.ip("netns", "exec", self.c.hub, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/br0/arp_ignore")
        with traffic.inside(self.c.hub):
            backend = self.enterContext(socket.create_server(("10.77.0.90", 80)))
        self.c.apply(1, text_of(vm("named", labels={"a": "b"}, networks=[nic]),
                                balancer("named", "10.77.0.91", check={"type": "http", "host": "shop.test"})))
        for kind in ("vm", "load-balancer"):
            self.addCleanup(self.c.command, 1, "delete", kind, "named")
        backend.settimeout(60)

        def receive():
            """A check that times out may close its connection before it has sent anything."""
            with backend.accept()[0] as probe:
                return probe.recv(4096)

        self.assertIn(b"Host: shop.test:80\r\n", self.c.wait_for(receive, 60, "a check sends its request"))

    def test_load_balancers_wait_until_their_addresses_are_free(self):
        harness.ip("-n", self.c.hub, "addr", "add", "10.77.0.100/24", "dev", "br0")
        many = [balancer("b%d" % i, "10.77.0.%d" % i) for i in range(100, 164)]
        self.assertIn("10.77.0.100", self.refusal(*many))
        self.assertIsNone(self.get("load-balancer", "b100")["status"]["node"])
        harness.ip("-n", self.c.hub, "addr", "del", "10.77.0.100/24", "dev", "br0")
        self.c.wait_for(lambda: all(self.get("load-balancer", b["name"])["status"]["node"] for b in many), 90, "held")
        for document in many:
            self.c.command(1, "delete", "load-balancer", document["name"])


if __name__ == "__main__":
    harness.main()
