#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A VM set that waits until its leaving members are drained, and what a project's token needs for that."""
import harness
import stand_ins
import web
from vm_sets import Sets, vm_set


class Drains(Sets):
    """With stand-ins for QEMU."""

    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = stand_ins.Cluster(cls.nodes, name=cls.__name__)

    def define(self, name, count, memory="32MiB", **fields):
        # A stand-in ignores a shutdown once its kedged has restarted.
        member = stand_ins.template(memory=memory, **{"shutdown-timeout": "1s"})
        self.apply(vm_set(name, member, count=count, min_ready="0s", **fields))

    def awaited(self, name):
        return self.until(lambda: [m["name"] for m in self.status(name)["members"] if m.get("awaits_drain")],
                          "a member waits for its drain")

    def test_an_update_waits_for_each_member(self):
        c = self.c
        self.define("web", 2, drain_timeout="1h")
        self.addCleanup(self.remove, "web")
        self.reach("web")
        for member, error in ("web-1", "is not leaving"), ("none", "has no member"):
            self.assertIn(error, c.command(None, "vm-set", "drained", "web", member, check=False).stderr)
        self.define("web", 2, "48MiB", drain_timeout="1h")
        (first,) = self.awaited("web")
        self.assertIn("kedge vm-set drained", c.command(None, "vm-set", "show", "web").stdout)
        self.assertIn(first, c.command(None, "vm-set", "drained", "web", first, "--dry-run").stdout)

        old = self.until(c.leader, "there is a leader")
        c.kill(old)
        self.until(lambda: c.leader() not in (None, old), "another node is the leader")
        c.start(old)
        self.define("witness", 1)
        self.addCleanup(self.remove, "witness")
        self.reach("witness")  # so the new leader has visited all sets
        self.assertEqual((self.awaited("web"), len(self.status("web")["members"])), ([first], 3))

        self.kedge("vm-set", "drained", "web", first)
        self.until(lambda: self.awaited("web") != [first], "the next member is leaving")
        self.define("web", 2, "48MiB")
        self.assertEqual(sorted(self.members("web")), ["web-3", "web-4"])
        self.assertIn(f"{first} is drained", self.events("web"))

    def test_an_operator_of_the_project_sees_the_zone_and_confirms(self):
        def client(user, role, project):
            token = self.kedge("user", "token", user, "--role", role, "--project", project)["token"]
            return web.client(self.c, bearer=token)

        self.apply({"kind": "project", "name": "shop"}, {"kind": "project", "name": "lab"},
                   *({"kind": "node-profile", "name": f"n{i}", "zone": f"room-n{i}"} for i in (1, 2, 3)))
        self.define("pool", 1, project="shop", drain_timeout="1h")
        self.addCleanup(self.remove, "pool")
        self.reach("pool")
        driver = client("driver", "operator", "shop")
        (host,) = (vm["status"]["node"] for vm in driver.ok("GET", "/v1/vms")["resources"])
        self.assertEqual({n["name"]: n["zone"] for n in driver.ok("GET", "/v1/nodes")["nodes"]}[host], "room-" + host)

        self.define("pool", 0, project="shop", drain_timeout="1h")
        self.awaited("pool")
        self.assertTrue(driver.ok("GET", "/v1/vm-sets")["resources"][0]["status"]["members"][0]["awaits_drain"])
        request = "POST", "/v1/vm-sets/pool/drained", {"member": "pool-1"}
        self.assertEqual(client("guest", "viewer", "shop").request(*request).status, 403)
        self.assertEqual(client("stranger", "operator", "lab").request(*request).status, 404)
        driver.ok(*request)
        self.assertEqual(self.members("pool"), {})

    def test_the_wait_ends(self):
        self.define("late", 2, drain_timeout="1h")
        self.addCleanup(self.remove, "late")
        self.reach("late")
        self.define("late", 0, drain_timeout="1h")
        self.until(lambda: len(self.awaited("late")) == 2, "both are leaving")
        self.kedge("vm", "kill", "late-1")
        self.until(lambda: [m["name"] for m in self.status("late")["members"]] == ["late-2"], "a stopped one goes")
        self.define("late", 0, drain_timeout="2s")
        self.assertEqual(self.members("late"), {})
        self.assertEqual([text for text in self.events("late") if "not drained" in text],
                         ["deleting late-2: not drained within drain-timeout"])


if __name__ == "__main__":
    harness.main()
