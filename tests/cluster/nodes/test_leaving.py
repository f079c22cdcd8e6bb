#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The cluster, and not its client, refuses an unsafe drain and finishes a confirmed removal."""
import json
import unittest

import harness
import stand_ins
import web

DEADLINE_S = 90


class Leaving(unittest.TestCase):
    def setUp(self):
        self.c = self.enterContext(stand_ins.Cluster(3, name="leaving"))
        self.leader = self.c.wait_for(self.c.leader, DEADLINE_S, "there is a leader")
        self.other = 1 + self.leader % 3
        self.api = web.client(self.c, self.other)

    def until(self, condition, what):
        return self.c.wait_for(condition, DEADLINE_S, what)

    def run_on(self, node, **fields):
        document = stand_ins.vm("till", disks=[stand_ins.disk("root", replicas=1, nodes=[node])], **fields)
        self.c.apply(self.other, stand_ins.text_of(document), True, "--wait")

    def state(self, node):
        return {n["name"]: n["state"] for n in self.c.status(self.other)["nodes"]}.get(node)

    def test_a_drain_that_strands_a_vm_needs_consent(self):
        node = f"n{1 + self.other % 3}"
        self.run_on(node)
        done = self.c.command(self.leader, "node", "drain", node, "--json-errors", check=False)
        errors = [self.api.request("POST", f"/v1/nodes/{node}/drain", {}).json["error"],
                  self.api.request("POST", "/v1/rpc/dry_run.node.drain", {"node": node}).json["error"],
                  json.loads(done.stderr)["error"]]
        for error in errors:
            self.assertIn("no other node can run till", error["cause"])
            self.assertEqual((error["symbol"], error["remedy"]),
                             ("conflict", {"method": None, "params": {"force": True}}))
        self.assertEqual(self.state(node), "up")
        self.api.ok("POST", f"/v1/nodes/{node}/drain", {"force": True})
        self.until(lambda: not self.c.qemus("till"), "till is shut down")

    def test_the_leader_finishes_its_own_removal(self):
        node = f"n{self.leader}"
        self.run_on(node, placement={"nodes": [node]})
        remedy = self.api.request("DELETE", "/v1/nodes/" + node).json["error"]["remedy"]
        self.assertEqual(remedy, {"method": "node.evacuate", "params": {"name": node, "remove": True}})

        def removal():
            return self.api.ok("POST", "/v1/rpc/node.removal", {"name": node})

        self.api.ok("POST", "/v1/rpc/node.evacuate", remedy["params"])
        self.until(lambda: "no other node can run till" in (removal()["obstacle"] or ""), "it waits for till")
        self.assertEqual(self.state(node), "up")
        self.c.command(self.other, "node", "remove", node, "--cancel")
        self.api.ok("POST", "/v1/rpc/node.evacuate", {"name": node})
        self.assertFalse(removal()["confirmed"])

        self.api.ok("POST", "/v1/rpc/node.evacuate", remedy["params"])
        self.c.command(self.other, "vm", "set", "till", "placement=")
        self.until(lambda: self.state(node) == "draining", "it drains")
        self.api.ok("POST", f"/v1/nodes/{node}/drain", {"deadline_sec": 1})  # a stand-in never completes a migration
        self.until(lambda: not self.state(node), "it is removed")
        self.until(lambda: self.c.vm(self.other, "till")["state"] == "running", "till runs elsewhere")

    def test_cancelling_a_removal_ends_its_drain(self):
        node = f"n{self.other}"
        self.run_on(node)  # whose migration keeps the drain from ending
        self.api.ok("POST", "/v1/rpc/node.evacuate", {"name": node, "remove": True})
        self.until(lambda: self.state(node) == "draining", "it drains")
        self.api.ok("POST", "/v1/rpc/node.evacuate", {"name": node, "cancel": True})
        self.until(lambda: self.state(node) == "up", "it accepts VMs again")


if __name__ == "__main__":
    harness.main()
