#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Nodes are replaced and removed, dead or running, any number of times (M17 and M23 to M25)."""
import json
import shutil
import subprocess
import unittest

import disks
import harness
import membership
from membership import CONFLICT, DEADLINE, NOT_FOUND

NODE_IDS = 64
PATTERN = 0x52


class Replacement(unittest.TestCase):
    def test_token_replaces_a_dead_node(self):
        with membership.Cluster(3, spare=1, name="replace") as c:
            c.add_volume(1, "data", (1, 2))
            c.use_volume(1, "data", "write", PATTERN)
            c.add_volume(1, "only", [2])
            c.wait_refusal(1, CONFLICT, "is up", "token", "--replace", "n2")
            c.wait_refusal(1, NOT_FOUND, "not found", "token", "--replace", "n9")
            c.kill_node(2)
            c.wait_refusal(1, CONFLICT, "only in-sync replica of volume 'only'", "node", "remove", "n2", "--yes")
            c.command(1, "delete", "volume", "only")
            tokens = [c.wait_for(lambda: c.token(1, "--replace", "n2"), DEADLINE, "a token") for _ in range(2)]

            self.assertIn("node n2 joined", c.wait_for(lambda: c.join(4, tokens[0]), DEADLINE, "the join").stdout)
            c.start(4)
            c.wait_members(1, (1, 2, 3))
            self.assertEqual(c.status(4, stale=True)["node"], "n2")
            c.wait_event(1, "n2: replaced by the machine at %s" % c.node(4).listen)
            c.wait_replicas(1, "data", (1, 2))
            self.assertEqual(disks.volume(c, 1, "data")["nodes_wanted"], ["n1", "n2"])
            self.assertEqual(c.first_byte(4, "data", 1), PATTERN)

            c.start(2)
            c.wait_removed(2)
            c.command(2, "node", "reset", "--yes")
            self.assertIn("was removed; create a new token", c.join(2, tokens[1], check=False).stderr)


class References(unittest.TestCase):
    def test_the_name_of_a_removed_node_blocks_nothing(self):
        with membership.Cluster(3, name="references") as c:
            c.add_volume(1, "data", (1, 3))
            c.apply(1, "{kind: network, name: plant, uplink: eth1, nodes: {n3: {uplink: eth2}}}\n---\n"
                       "{kind: device, name: scale, type: serial, nodes: {n3: {path: /dev/ttyS9}}}\n"
                    + c.vm_yaml("till", run=False, extra="placement: {nodes: [n3]}\n"))
            planned = c.kedge(1, "node", "remove", "n3", "--dry-run")["effects"]
            self.assertEqual({e["name"] for e in planned if e["effect"] == "warning"},
                             {"data", "n3", "plant", "scale", "till"})
            c.kill_node(3)
            done = c.wait_for(lambda: c.command(1, "node", "remove", "n3", "--yes"), DEADLINE, "n3 is removed")
            for kind, name in ("network", "plant"), ("device", "scale"), ("vm", "till"), ("volume", "data"):
                self.assertIn(f"{kind} {name} ", done.stderr)
                c.command(1, kind, "set", name, "description=changed")
            refused = c.apply(1, "{kind: network, name: new, uplink: eth1, nodes: {n3: {uplink: eth2}}}", check=False)
            self.assertIn("node not found", refused.stderr)


class ManyJoins(unittest.TestCase):
    slow = True

    def test_an_id_is_reused_and_the_old_certificate_is_refused(self):
        with membership.Cluster(3, spare=1, name="many-joins") as c:
            c.add_volume(1, "data", (1, 3))
            c.use_volume(1, "data", "write", PATTERN)
            c.kill_node(3)
            c.wait_for(lambda: c.command(1, "node", "remove", "n3", "--yes"), DEADLINE, "n3 is removed")

            # Each join that never comes up is replaced by the next one.
            node = c.node(4)
            for expected in [*range(4, NODE_IDS + 1), 3]:
                shutil.rmtree(node.dir, ignore_errors=True)
                joined = c.kedge(4, "join", "--dir", node.dir, "--name", node.name, "--listen", node.listen, c.token(1))
                self.assertEqual(joined["id"], expected)
            c.configure(4)

            # The old node 3 calls before and after its successor has started.
            shutil.copy(c.node(3).dir + "/self", c.root + "/self")
            c.start(3)
            c.wait_removed(3)
            c.kill_node(3)
            c.start(4)
            c.wait_members(4, (1, 2, 4))
            c.apply(1, "kind: volume\nname: data\nsize: 8MiB\nreplicas: 2\nnodes: [n1, n4]\n")
            c.wait_replicas(1, "data", (1, 4))
            self.assertEqual(c.first_byte(4, "data", 1), PATTERN)
            shutil.copy(c.root + "/self", c.node(3).dir + "/self")
            c.start(3)
            c.wait_removed(3)

            c.kill_node(1)
            c.wait_for(lambda: c.leader_of((2, 4)) in (2, 4) and c.token(4), DEADLINE, "the successor votes")


class Standby(unittest.TestCase):
    def test_replaces_a_dead_voter(self):
        with membership.Cluster(4, name="standby") as c:
            first, second, third = [name for name, role in c.roles(1).items() if role == "voter"]
            c.kill_node(first)
            c.wait_for(lambda: {n["name"] for n in c.kedge(third, "node", "ls")["nodes"] if n["role"] == "voter"}
                       == {n.name for n in c.nodes} - {first}, 120, "the standby has taken its place", poll=1)
            c.wait_for(lambda: c.token(third), DEADLINE, "a later change is committed")
            c.kill_node(second)
            c.wait_for(lambda: c.token(third), DEADLINE, "the cluster survives a second loss")
            c.start(first)
            c.wait_for(lambda: first in c.roles(third), DEADLINE, "the old voter is back")


class WithGuests(membership.Cluster):
    hosts = (1, 2, 3, 4)


class RunningNode(unittest.TestCase):
    slow = True

    def test_data_moves_off_first(self):
        with WithGuests(4, name="remove-running") as c:
            leaving = c.wait_for(c.leader, DEADLINE, "there is a leader")
            others = [i for i in (1, 2, 3, 4) if i != leaving]
            self.fill(c, leaving, others[0])
            self.cancel(c, leaving, others)

            done = c.command(others[0], "node", "remove", "n%d" % leaving, "--yes", "--json", timeout=300)
            self.assertEqual(json.loads(done.stdout), {"reduced_volumes": []})
            self.assertNotIn("will have only", done.stderr)
            for name, count in (("single", 1), ("pair", 2), ("till.root", 1)):
                self.assertGreaterEqual(len(disks.in_sync(c, others[0], name)), count, name)
            self.assertEqual(c.first_byte(disks.in_sync(c, others[0], "single")[0], "single", others[0]), PATTERN)
            self.assertTrue(c.kedge(others[0], "image", "ls")["images"][0]["nodes"])
            c.wait_for(lambda: c.runs_on("till", but=(leaving,)), DEADLINE, "till runs elsewhere")
            c.wait_removed(leaving)
            c.wait_members(others[0], others)
            c.command(others[0], "vm", "kill", "till")
            self.shrink(c, others)
            c.witness.check()

    def fill(self, c, i, other):
        name = c.node(i).name
        c.add_volume(i, "single", [i])
        c.use_volume(i, "single", "write", PATTERN)
        c.add_volume(i, "pair", (i, other))
        image = c.root + "/image.raw"
        subprocess.run(["truncate", "-s", "1M", image], check=True)
        c.command(i, "image", "add", "base", image, "--copies", "1")
        disk = "disks: [{name: root, size: 8MiB, replicas: 1, nodes: [%s]}]\n" % name
        self.assertEqual(c.create("till", memory="96MiB", extra=disk), i)

    def cancel(self, c, i, others):
        name = c.node(i).name
        c.command(i, "volume", "export", "pair", "--node", name)
        c.wait_refusal(i, CONFLICT, "unexport it first", "node", "remove", name, "--yes")
        c.command(i, "volume", "unexport", "pair")
        c.wait_for(lambda: not disks.volume(c, i, "pair")["exported"], DEADLINE, "pair is unexported")
        c.wait_for(lambda: not c.call(i, "node.evacuate", name=name, session=7, num=1)[0], DEADLINE, "it is leaving")
        self.assertIn("node-leaving", [a["code"] for a in c.status(i)["alerts"]])
        c.wait_for(lambda: "not empty yet" in c.call(i, "node.remove", name=name, session=7, num=2)[0]["text"],
                   DEADLINE, "the removal is refused")
        c.command(others[0], "node", "remove", name, "--cancel")
        self.assertNotIn("node-leaving", [a["code"] for a in c.status(i)["alerts"]])

    def shrink(self, c, nodes):
        """On the node itself, and with too few nodes left for a volume."""
        c.add_volume(nodes[0], "triple", nodes)
        done = c.command(nodes[2], "node", "remove", "n%d" % nodes[2], "--yes", timeout=300)
        self.assertIn("volume triple will have only 2 of 3 replicas", done.stderr)
        c.wait_members(nodes[0], nodes[:2])
        c.wait_replicas(nodes[0], "triple", nodes[:2])


if __name__ == "__main__":
    harness.main()
