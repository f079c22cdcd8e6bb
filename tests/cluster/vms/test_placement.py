#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Placement rules with real guests. tests/unit/node/test_placement.c has the breadth."""
import json
import os

import disks
import harness
import web

NOT_FOUND, CONFLICT, DENIED = 3, 5, 6
PROFILES = """
{kind: node-profile, name: n1, zone: front}
---
{kind: node-profile, name: n2, zone: front}
---
{kind: node-profile, name: n3, zone: back, labels: {disk: nvme}}
---
{kind: project, name: shop}
"""
POLICY = "{kind: placement-policy, name: default, %s}"
DISK = "disks: [{name: root, size: 4MiB, replicas: 2}]\n"
STOPPED = "---\n{kind: vm, name: %s, memory: 64MiB, run: false, placement: {%s}}\n"


class Placement(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.wait_for(lambda: cls.cluster.apply(1, PROFILES), 60, "the profiles are accepted")

    def setUp(self):
        super().setUp()
        self.wait_available()
        self.addCleanup(self.clear)

    def wait_available(self):
        self.c.wait_for(lambda: self.c.has_room() and all(n["available"] for n in self.c.kedge(1, "capacity")["nodes"]),
                        60, "all nodes can run VMs")

    def clear(self):
        for vm in self.c.status()["vms"]:
            self.c.command(1, "vm", "kill", vm["name"])
            self.c.delete(vm["name"])
        self.c.command(1, "placement-policy", "rm", "default", check=False)

    def vm(self, name, rules="", extra="", is_large=False, **options):
        """A node has capacity for one large VM. Its guest uses little of that memory."""
        if is_large:
            options["memory"] = "%dMiB" % (self.c.status()["nodes"][0]["memory_bytes"] >> 21)
        return self.c.vm_yaml(name, cmdline=harness.CMDLINE + " mem=128M",
                              extra="networks: []\nplacement: {%s}\n%s" % (rules, extra), **options)

    def refused(self, done, text, code=None):
        self.assertIn(text, done.stderr)
        self.assertTrue(done.returncode == code if code else done.returncode, done)

    def wait_running(self, vm, but=()):
        return self.c.wait_for(lambda: self.c.runs_on(vm, but), 90, vm + " runs")

    def wait_replicas(self, vm, nodes):
        expected = {("n%d" % i, "in-sync") for i in nodes}
        self.c.wait_for(
            lambda: {(r["node"], r["state"]) for r in disks.volume(self.c, 1, vm + ".root")["replicas"]} == expected,
            60, "the replicas of %s are on %s" % (vm, nodes))

    def wait_alert(self, code, name):
        self.c.wait_for(lambda: (code, name) in {(a["code"], a["object"]) for a in self.c.status()["alerts"]}, 30, code)

    def simulate(self, *names):
        return {vm["name"]: (vm["outcome"], vm["to"]) for vm in self.c.kedge(1, "simulate", "fail", *names)["vms"]}

    def test_simulation_predicts_a_real_failure(self):
        c = self.c
        c.apply(1, self.vm("db1", "anti-affinity: {group: db}", DISK, is_large=True) +
                self.vm("db2", "anti-affinity: {group: db}", DISK))
        first, second = self.wait_running("db1"), self.wait_running("db2")
        self.assertNotEqual(first, second)
        spare = 6 - first - second
        self.wait_replicas("db1", (first, spare))
        self.wait_replicas("db2", (second, spare))
        c.apply(1, self.vm("pinned", "nodes: [n%d]" % first) +
                self.vm("batch", "nodes: [n%d], preemptible: true" % spare, "ha: {priority: 1}\n", is_large=True))
        self.assertEqual((self.wait_running("pinned"), self.wait_running("batch")), (first, spare))
        self.refused(c.command(1, "vm", "move", "db1", "--to", "n%d" % second, check=False), "anti-affinity", CONFLICT)
        self.refused(c.command(1, "node", "drain", "n%d" % first, check=False), "no other node can run db1, pinned")
        obstacles = [node["obstacle"] for node in c.kedge(1, "vm", "explain", "db1")["nodes"]]
        self.assertEqual([obstacles[i - 1] for i in (first, second, spare)], [None, "anti-affinity", "capacity"])
        self.assertIn("vm pinned stops: its placement rules", c.status()["may_fail"])
        self.assertEqual(self.simulate("n%d" % first, "n%d" % spare)["db2"], ("freezes", None))
        predicted = {"db1": ("restarts", "n%d" % spare), "pinned": ("stops", None), "batch": ("preempted", None)}
        c.wait_for(lambda: self.simulate("n%d" % first) == predicted, 30, "the prediction")
        self.assertRegex(c.command(1, "simulate", "fail", "n%d" % first).stdout, r"(?s)not tolerated.*db1 +restarts")

        c.apply(1, POLICY % "flap-limit: 1")
        untouched = c.snapshot("db2", second)[0]
        c.kill_node(first)
        try:
            self.assertEqual(self.wait_running("db1", but=(first,)), spare)
            self.assertEqual((c.qemus("pinned"), c.qemus("batch")), ([], []))
            self.assertEqual(c.snapshot("db2", second)[0], untouched)
            self.assertIn("preempted by VM 'db1'", c.command(second, "events").stdout)
            c.wait_for(lambda: "node-flapping" in str(c.status(second)["alerts"]), 30, "the node counts as flapping")
            c.apply(second, self.vm("pinned"))
            c.wait_for(lambda: "kedge node fence-ack" in c.vm(second, "pinned")["reason"], 30, "the remedy is shown")
            c.command(second, "vm", "set", "pinned", "placement.nodes=[n%d]" % first)
        finally:
            c.start(first)
        self.assertEqual(self.wait_running("pinned"), first)

    def test_a_group_starts_in_order_and_drains_together(self):
        c = self.c
        rules = "affinity: {group: shop}, "
        c.apply(1, self.vm("app", rules + "after: [store], after-delay: 1h", DISK) + self.vm("store", rules, DISK))
        source = self.wait_running("store")
        self.assertEqual(c.vm(1, "app")["reason"], "it starts after VM 'store'")
        c.command(1, "vm", "set", "app", "placement.after-delay=1s")
        self.assertEqual(self.wait_running("app"), source)
        c.wait_for(lambda: c.kedge(1, "capacity")["n_plus_1"], 60, "both VMs can fail over")
        self.addCleanup(c.command, source, "node", "undrain")
        c.command(source, "node", "drain", timeout=180)
        self.assertEqual(self.wait_running("app", but=(source,)), self.wait_running("store", but=(source,)))
        c.command(1, "vm", "set", "app", "placement.nodes=[n%d]" % source)
        self.wait_alert("placement-violated", "app")

    def test_first_starts_do_not_depend_on_the_first_replicas(self):
        """In an empty cluster, the first disk of a file is created on n1 and n2."""
        for group, selector, expected in (("affinity: {group: g}", "zones: [back]", "n3 n3"),
                                          ("anti-affinity: {group: g}", "nodes: [n1]", "n[23] n1"),
                                          ("anti-affinity: {group: g, mode: soft, scope: zone}", "zones: [front]",
                                           "n3 n[12]")):
            with self.subTest(group):
                self.clear()
                for volume in self.c.kedge(1, "volume", "ls")["volumes"]:
                    self.c.command(1, "volume", "rm", volume["name"])
                self.c.wait_for(lambda: not self.c.kedge(1, "volume", "ls")["volumes"], 60, "the volumes are deleted")
                self.wait_available()
                self.c.apply(1, self.vm("a", group, DISK) + self.vm("b", group + ", " + selector, DISK))
                for vm, node in zip("ab", expected.split()):
                    self.assertRegex(self.c.wait_for(lambda: self.c.vm(1, vm)["node"], 60, vm + " is placed"), node)

    def test_replicas_follow_zones_and_labels(self):
        c = self.c
        c.apply(1, self.vm("idle", "zones: [front]", DISK, run=False))
        self.wait_replicas("idle", (1, 2))
        c.apply(1, self.vm("idle", "spread-replicas: true", DISK, run=False))
        self.wait_replicas("idle", (c.node(disks.volume(c, 1, "idle.root")["primary"]).number, 3))
        c.command(1, "vm", "set", "idle", "placement.node-labels.disk=nvme")
        self.assertEqual([n["eligible"] for n in c.kedge(1, "vm", "explain", "idle")["nodes"]], [False, False, True])
        self.assertEqual(c.status()["nodes"][2]["labels"], {"disk": "nvme"})
        self.addCleanup(c.apply, 1, PROFILES)
        c.command(1, "node-profile", "rm", "n3")
        self.assertRegex(c.command(1, "vm", "explain", "idle").stdout, r"n3 +- +no +does not match")

    def test_admission(self):
        c = self.c
        c.apply(1, self.vm("one", "zones: [front]", is_large=True))
        two, stopped = (self.vm("two", "zones: [front]", is_large=True, run=run) for run in (True, False))
        self.assertIn("after a failure of node n1", c.command(1, "apply", "-f", "-", "--dry-run", text=two).stderr)
        c.apply(1, POLICY % "admission: enforce")
        self.assertEqual(c.kedge(1, "capacity")["admission"], "enforce")
        self.refused(c.apply(1, two, check=False), "refused by the placement policy", CONFLICT)
        other = {"n1": "n2", "n2": "n1"}[c.wait_for(lambda: c.vm(1, "one")["node"], 30, "the first VM is placed")]
        pinned = two.replace("zones: [front]", "nodes: [%s]" % other)
        self.refused(c.apply(1, pinned, check=False), "refused by the placement policy", CONFLICT)
        c.apply(1, pinned + "project: shop", True, "--dry-run")  # the zone of `one` does not bind another project
        c.apply(1, pinned.replace("nodes:", "preemptible: true, nodes:") + "ha: {priority: 1}", True, "--dry-run")
        c.apply(1, stopped)
        self.refused(c.command(1, "vm", "start", "two", check=False), "refused by the placement policy", CONFLICT)

        c.apply(1, POLICY % "admission: warn")
        self.assertIn("no capacity", c.kedge(1, "vm", "start", "two")["warning"])
        self.wait_alert("failover-capacity-low", "n1")
        c.wait_for(lambda: 'kedge_node_failover_shortfall_bytes{node="n1"} %d\n' % c.vm(1, "one")["memory_bytes"]
                   in c.command(c.leader(), "metrics").stdout, 30, "the leader exports the shortfall")
        self.assertRegex(c.command(1, "capacity").stdout, r"(?s)n1 +front.*1 VM stops.*front +quorum is lost.*N\+1: no")
        c.apply(1, POLICY % "admission: enforce")
        c.command(1, "diff", "-f", "-", text=c.command(1, "get", "placement-policy").stdout)
        c.command(1, "vm", "set", "two", "description=not worse")

    def test_a_project_learns_nothing_and_blocks_nothing(self):
        c = self.c
        context = os.path.join(c.root, "member.json")
        c.command(1, "cert", "issue", "otto", "--output", context, "--role", "operator", "--project", "shop")
        c.apply(1, self.vm("hidden", "nodes: [n1], anti-affinity: {group: g}, after: [till]"))
        c.command(1, "--context", context, "apply", "-f", "-",
                  text=STOPPED % ("till", "anti-affinity: {group: g}, after: [hidden]"))
        c.wait_for(lambda: c.vm(1, "hidden")["node"], 30, "the other VM is placed")
        explained = c.kedge(1, "--context", context, "vm", "explain", "till")
        self.assertEqual([node["eligible"] for node in explained["nodes"]], [True] * 3)
        self.assertNotIn("hidden", json.dumps(explained))
        for code, *words in ((NOT_FOUND, "vm", "explain", "hidden"), (DENIED, "capacity"),
                             (DENIED, "simulate", "fail", "n1")):
            self.assertEqual(c.command(1, "--context", context, *words, check=False).returncode, code, words)

    def test_invalid_requests(self):
        cycle = STOPPED % ("a", "after: [b]") + STOPPED % ("b", "after: [a]")
        group = [STOPPED % ("vm%d" % i, "affinity: {group: g}") for i in range(65)]
        self.refused(self.c.apply(1, cycle, check=False), "forms a cycle")
        self.refused(self.c.apply(1, "".join(group), check=False), "at most 64 VMs")
        self.c.apply(1, "".join(group[1:]), True, "--dry-run")
        self.refused(self.c.apply(1, "{kind: placement-policy, name: other}", check=False), "name it default")
        self.refused(self.c.command(1, "simulate", "fail", "zone:n1", check=False), "not found", NOT_FOUND)

    def test_rules_that_cannot_be_met(self):
        c = self.c
        both = STOPPED % ("a", "affinity: {group: g, scope: %s}, anti-affinity: {group: g}")
        self.refused(c.apply(1, both % "node", check=False), "contradict each other")
        c.apply(1, both % "zone")
        self.assertIn("no node matches", c.command(1, "vm", "set", "a", "placement.nodes=[n9]").stderr)
        typo = STOPPED % ("b", "zones: [side]")
        for text, warns in ((typo, True), (PROFILES.replace("back", "side") + typo, False)):
            done = c.command(1, "apply", "-f", "-", "--dry-run", text=text)
            self.assertEqual("no node matches the placement of vm 'b'" in done.stderr, warns)

    def test_rest(self):
        self.c.apply(1, STOPPED % ("a", "zones: [back]") + "---\n{kind: web-server, name: default}")
        http = web.client(self.c, role="operator")
        self.assertEqual(http.request("PUT", "/v1/placement-policies/default", {"admission": "ignore"}).status, 403)
        self.assertEqual(http.ok("GET", "/v1/capacity/simulate?fail=front"),
                         {"failed": ["n1", "n2"], "quorum": False, "tolerated": False, "overcommitted": None,
                          "vms": [], "failover": "no", "cause": "the cluster loses its quorum", "standby": None})
        self.assertEqual([zone["failure"]["quorum"] for zone in http.ok("GET", "/v1/capacity")["zones"]], [False, True])
        self.assertEqual(http.ok("GET", "/v1/vms/a/explain")["nodes"][0]["obstacle"], "selector")


if __name__ == "__main__":
    harness.main()
