#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Balancing with real guests: a new node gets VMs and replicas, and VMs return after a drain."""
import json

import disks
import harness
from vm_sets import Sets, template, vm_set


def policy(**fields):
    return {"kind": "placement-policy", "name": "default", "balance-period": "10s",
            **{key.replace("_", "-"): value for key, value in fields.items()}}


def vm(name, **fields):
    return {"kind": "vm", "name": name, **template(networks=[], disks=[{"name": "root", "size": "8MiB"}], **fields)}


class Case(Sets):
    def setUp(self):
        super().setUp()
        self.until(lambda: all(node["accel"] for node in self.kedge("status")["nodes"] if node["role"] != "witness"),
                   "every node can run VMs")

    def nodes_of(self, *names):
        return {row["name"]: row["node"] for row in self.kedge("vm", "ls")["vms"]
                if row["name"] in names and row["state"] == "running"}

    def alerts_with(self, code):
        return [alert for alert in self.kedge("status")["alerts"] if alert["code"] == code]

    def boots(self, *names):
        return {name: self.c.console(name, self.until(lambda n=name: self.c.runs_on(n), "it runs"))[-1].boot
                for name in names}


class NewNode(Case):
    """The guests touch none of their memory."""

    slow = True
    nodes, spare = 2, 1

    def test_the_alert_names_the_moves_and_one_command_makes_them(self):
        c, names = self.c, ("a", "b", "c", "d")
        memory = "%dMiB" % (c.status()["nodes"][0]["memory_bytes"] * 35 // 100 >> 20)
        self.apply(policy(), *(vm(name, memory=memory) for name in names))
        boots = self.boots(*names)
        alerts = self.until(lambda: self.alerts_with("failover-capacity-low"), "N+1 is lost")
        self.assertIn("add a node", alerts[0]["remedy"])
        self.assertEqual([self.kedge("balance")[key] for key in ("moves", "replica_moves")], [[], []])

        c.join(3, c.token(1))
        c.start(3)
        remedy = self.until(lambda: [alert["remedy"] for alert in self.alerts_with("failover-capacity-low")
                                     if "restores the reserve" in alert["remedy"]], "the alert names moves")[0]
        self.assertRegex(remedy, r"`kedge balance --apply`.* \w with its disks to n3, a replica of \w from n[12] to n3")
        print(remedy, c.command(3, "balance").stdout, sep="\n", flush=True)
        self.assertNotIn("n3", self.nodes_of(*names).values(), "a recommendation moves nothing")

        done = c.command(2, "balance", "--apply", timeout=300)
        print(done.stderr + done.stdout, flush=True)
        self.assertIn("No move is recommended", done.stdout)
        self.until(lambda: not self.alerts_with("failover-capacity-low"), "the alert ends")
        self.assertEqual(self.boots(*names), boots, "no guest was restarted")
        self.assertIn("n3", self.nodes_of(*names).values())
        for name in names:
            self.until(lambda n=name: len(disks.volume(c, 1, n + ".root")["replicas"]) == 2, "it has two replicas")
            self.assertFalse(disks.volume(c, 1, name + ".root")["nodes_wanted"], "nothing is pinned")

        self.until(lambda: self.kedge("status")["failover"] == "yes", "the failover is promised")
        placed = list(self.nodes_of(*names).values())
        fullest = max(placed, key=placed.count)
        c.kill_node(int(fullest[1]))
        self.until(lambda: len(nodes := self.nodes_of(*names)) == 4 and fullest not in nodes.values(), "all fail over")


class Obstacles(Case):
    """Three VMs overload n1."""

    slow = True
    nodes = 2

    def crowd(self, names, member):
        c = self.c
        memory = "%dMiB" % (c.status()["nodes"][0]["memory_bytes"] * 25 // 100 >> 20)
        c.command(None, "node", "drain", "n2")
        self.apply(policy(), *({"kind": "vm", "name": name, **member, "memory": memory} for name in names))
        for name in names:
            self.addCleanup(c.delete, name)
        self.boots(*names)
        c.command(None, "node", "undrain", "n2")
        self.until(lambda: self.kedge("balance")["moves"], "a move is recommended")

    def test_a_vm_that_waits_for_its_first_start_only_delays_the_moves(self):
        self.crowd("abc", template(networks=[]))
        self.apply(vm("late", placement={"after": ["a"], "after-delay": "1h", "after-timeout": "1h"}))
        self.addCleanup(self.c.delete, "late")
        self.c.command(None, "balance", "--apply", timeout=180)
        self.assertEqual(sorted(self.nodes_of("late", *"abc").values()), ["n1", "n1", "n2"])

    def test_refused_moves_are_passed_over(self):
        """These guests cannot release a disk, which prevents their migration."""
        root, data = ({"name": name, "size": "8MiB"} for name in ("root", "data"))
        self.crowd("def", template(networks=[], disks=[root, data]))
        for name in "de":
            self.c.command(None, "vm", "set", name, "disks=" + json.dumps([root]))
        done = self.c.command(None, "balance", "--apply", timeout=180, check=False)
        self.assertRegex(done.stderr, "cannot move e to n2: .* has not released")
        self.assertEqual(self.nodes_of(*"def"), {"d": "n1", "e": "n1", "f": "n2"})


class Return(Case):
    slow = True

    def drain(self, node):
        self.c.command(None, "node", "drain", node, timeout=180)
        self.c.command(None, "node", "undrain", node)

    def test_vms_return_and_a_set_regains_its_spread(self):
        c = self.c
        web = vm_set("web", template(networks=[], memory="128MiB"), count=3)
        self.apply(policy(), vm("till", memory="128MiB"), web)
        members = list(self.members("web"))
        boots = self.boots("till", *members)
        before = self.nodes_of("till", *members)
        home = before["till"]
        self.drain(home)
        self.until(lambda: len(set(self.nodes_of(*members).values())) == 3, "the set is spread again")
        self.assertEqual([(move["vm"], move["to"]) for move in self.kedge("balance")["moves"]], [("till", home)])
        self.assertNotEqual(self.nodes_of("till"), {"till": home}, "by default, that is only recommended")

        self.apply(policy(return_after_drain=True))
        self.until(lambda: self.nodes_of("till", *members) == before, "every VM is where it was")
        self.assertEqual(self.boots("till", *members), boots)
        self.assertNotIn("vm-home", json.dumps(self.kedge("events", "--limit", "1000")))

        self.apply(policy())
        self.drain(home)
        self.until(lambda: len(set(self.nodes_of(*members).values())) == 3, "the set is spread again")
        other, = {"n1", "n2", "n3"} - {home, self.nodes_of("till")["till"]}
        c.command(None, "vm", "move", "till", "--to", other, timeout=180)
        self.assertEqual(self.kedge("balance")["moves"], [], "a person's move is final")


if __name__ == "__main__":
    harness.main()
