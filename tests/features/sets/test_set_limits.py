#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Sets that cannot get all the members that they need, and members that are busy or migrate."""
import json

import harness
import test_networks
from vm_sets import Sets, template, vm_set


class Reserve(Sets):
    """The two selected nodes have the memory for four members, and N+1 for two. The guests touch little of it."""

    slow = True
    nodes = 3

    def test_a_set_stops_at_the_reserve(self):
        memory = self.kedge("status")["nodes"][0]["memory_bytes"] * 32 // 100 >> 20
        member = template(memory="%dMiB" % memory, networks=[], placement={"nodes": ["n1", "n2"]})
        scale = {"min": 1, "max": 4, "cpu": 90, "out-after": "2s", "in-after": "2s", "schedule": [{"min": 4}]}
        web = vm_set("web", member, scale=scale)
        dry = self.c.command(None, "apply", "-f", "-", "--dry-run", text=json.dumps(web), check=False)
        self.assertIn("cannot grow to 4 members", dry.stderr)
        self.assertNotIn("cannot fail over", dry.stdout)

        self.apply(web)
        self.addCleanup(self.remove, "web")
        status = self.reach("web", "limited", desired=4, ready=2, error=None)
        self.assertIn("reserved for a failover", status["limit"])
        self.until(lambda: list(self.alerts("web")) == ["vm-set-limited"], "an alert")
        self.assertTrue(self.kedge("capacity")["n_plus_1"])
        self.kedge("vm-set", "wait", "web")

        self.apply(vm_set("web", {**member, "description": "new"}, scale=scale))

        def is_updated():
            members = [m for m in self.status("web")["members"] if m["state"] != "deleting"]
            self.assertLessEqual(len(members), 2, "an update takes no reserve either")
            return [(m["state"], m["updated"]) for m in members] == [("ready", True)] * 2

        self.until(is_updated, "the members are replaced")
        self.apply({"kind": "placement-policy", "name": "default", "admission": "ignore"})
        self.reach("web", ready=4)
        self.assertEqual(self.alerts("web"), {})


class Load(Sets, test_networks.Shop):
    slow = True

    def test_a_set_that_was_refused_scales_in(self):
        self.apply({"kind": "project", "name": "shop", "quota": {"vms": 2}})
        scale = {"max": 4, "cpu": 90, "in-after": "1s"}
        member = template(memory="128MiB", networks=[])
        self.apply(vm_set("till", member, project="shop", scale={**scale, "schedule": [{"min": 4}]}))
        self.addCleanup(self.remove, "till")
        self.reach("till", "refused", desired=4, ready=2)
        self.apply(vm_set("till", member, project="shop", scale=scale))
        self.reach("till", desired=1)

    def test_a_member_that_migrates_stays_ready(self):
        check = {"type": "http", "interval": "1s", "timeout": "10s"}
        self.apply(vm_set("web", template(memory="128MiB", ha={"check": check})))
        self.addCleanup(self.remove, "web")
        target = "n%d" % (int(self.members("web")["web-1"]["node"][1:]) % 3 + 1)
        self.kedge("vm", "move", "web-1", "--to", target, "--no-wait")

        def is_ready():
            (member,) = self.status("web")["members"]
            self.assertEqual(member["state"], "ready", member)
            return member

        self.until(lambda: is_ready()["node"] == target, "it has moved")
        self.c.holds_for(is_ready, 12, "it stays ready")


class Busy(Sets, test_networks.Shop):
    slow = True
    needs_linux = True

    def test_a_busy_member_that_fails_its_check_gets_help(self):
        member = template("kedge.pause=", memory="128MiB", disks=[{"name": "root", "size": "4MiB"}])
        scale = {"max": 2, "cpu": 2, "out-after": "1h"}
        self.apply(vm_set("busy", member, scale=scale))
        self.addCleanup(self.remove, "busy")
        self.reach("busy")
        self.kedge("vm", "set", "busy-1", "ha.check={type: tcp, port: 81}")
        self.reach("busy", "degraded")
        self.apply(vm_set("busy", member, scale={**scale, "out-after": "1s"}))
        self.until(lambda: self.status("busy")["desired"] == 2, "it scales out")


if __name__ == "__main__":
    harness.main()
