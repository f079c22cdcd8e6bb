#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Recovery plans that select their members, and the restore of a deleted stack. The guests are stand-ins."""
import harness
from replicated import run
from stand_ins import vm
from two_sites import TwoSites, apply, back_up, get, move, stamp, stamp_of, vms, volumes

LABELS = {"compose-stack": "shop"}
NETWORK = {"kind": "network", "name": "shop", "managed": True, "labels": LABELS}


def service(name, after=(), **fields):
    return vm("shop-" + name, labels={**LABELS, "compose-service": name}, placement={"after": list(after)},
              **{"networks": [{"network": "shop", "aliases": [name]}], **fields})


class Shop(TwoSites):
    slow = True

    def setUp(self):
        super().setUp()
        apply(self.a, NETWORK, service("db"), service("app", ["shop-db"]))
        stamp(self.a, "shop-db.root", "sales")

    def members(self, c):
        return sorted(row["name"] for row in c.kedge(1, "site", "vms")["vms"])

    def starts(self, c):
        return [event["object"] for event in c.kedge(1, "events")["events"]
                if event["kind"] == "vm" and "start requested" in event["text"]]


class Selection(Shop):
    slow = True

    def test_members_come_and_go_without_an_edit(self):
        a, b = self.a, self.b
        self.protect("shop-db", "shop-app")
        apply(a, service("cache"))
        a.wait_for(lambda: "shop-cache is not in recovery plan" in run(a, "status"), 30, "the gap has an alert")
        for c in (a, b):
            self.plan(c, [], stacks=["shop"], match_labels={"tier": "gold"})
        apply(a, vm("till", labels={"tier": "gold"}), vm("other"))
        self.sync("shop-cache", "till")
        wanted = ["shop-app", "shop-cache", "shop-db", "till"]
        a.wait_for(lambda: self.members(a) == self.members(b) == wanted, 30, "both sites have all members")
        self.assertEqual(sorted(vms(b)), wanted)
        self.assertIn("lacks the labels", a.command(1, "restore", "till", "--as", "copy").stderr)

        run(a, "vm", "rm", "shop-cache", "--wait")
        self.sync()
        wanted.remove("shop-cache")
        move(a, b)
        self.assertEqual((self.members(a), self.members(b)), (wanted, wanted))
        self.assertEqual(stamp_of(b, "shop-db.root"), "sales")
        self.assertEqual(vms(b)["shop-cache"]["state"], "stopped")

        apply(b, service("new"))
        back_up(b, "shop-new")
        move(b, a)
        self.assertEqual(vms(a)["shop-new"]["state"], "running")

    def test_a_shared_address_is_not_split_between_the_sites(self):
        a, b = self.a, self.b
        apply(a, *(document for name, port in (("till", 80), ("blog", 81)) for document in (
            vm(name + "-app", labels={"compose-stack": name}),
            {"kind": "load-balancer", "name": name, "address": "10.77.0.90", "shares-address": True, "ports": [port],
             "match-labels": {"compose-stack": name}, "check": {"type": "none"}})))
        for c in (a, b):
            self.plan(c, [], stacks=["till"])
        self.sync("till-app")
        self.assertIn("shares 10.77.0.90 with 'blog'", a.command(1, "site", "vms").stderr)
        with self.assertRaisesRegex(harness.KedgeError, "no VM was stopped"):
            run(a, "site", "handover", "shop", "--yes")
        self.assertEqual(vms(a)["till-app"]["want"], "running")

    def test_a_test_keeps_the_private_network_and_the_order(self):
        a, b = self.a, self.b
        apply(a, service("web", ["shop-app"], networks=["lan", "shop"], firewall=[{"to": "any"}]))
        self.protect("shop-web", "shop-app", "shop-db")
        self.assertIn("no NIC in network lan", b.command(1, "site", "failover", "shop", "--test", "--dry-run").stderr)
        run(b, "site", "failover", "shop", "--test", "--yes")
        self.assertEqual(self.starts(b), ["shop-db", "shop-app", "shop-web"])
        spec = get(b, "vm", "shop-web")["spec"]
        self.assertEqual(([nic["network"] for nic in spec["networks"]], spec["internal"], spec.get("firewall") or []),
                         (["shop"], True, []))
        move(a, b)
        spec = get(b, "vm", "shop-web")["spec"]
        self.assertEqual((len(spec["networks"]), bool(spec.get("internal")), len(spec["firewall"])), (2, False, 1))


class Restore(Shop):
    slow = True

    def test_a_deleted_stack_returns(self):
        a = self.a
        apply(a, vm("other"))
        back_up(self.b)
        run(a, "stack", "backup", "shop")
        run(a, "vm", "rm", "other", "--wait")
        run(a, "stack", "rm", "shop")
        self.assertIn("its volumes still exist", self.refused(a, "stack", "restore", "shop", "--yes"))
        for name in ("shop-db.root", "shop-app.root"):
            run(a, "volume", "rm", name)
        a.wait_for(lambda: set(volumes(a)) == {"other.root"}, 60, "the volumes are gone")
        apply(a, {"kind": "network", "name": "later", "managed": True})
        back_up(a)
        self.assertIn("in no backup", self.refused(a, "stack", "restore", "none", "--yes"))

        # The policy may have saved the detached volumes meanwhile, whose points are then newer than the stack's.
        run(a, "stack", "restore", "shop", "--yes", "--accept-data-loss")
        self.assertEqual(sorted(vms(a)), ["shop-app", "shop-db"])
        self.assertEqual(stamp_of(a, "shop-db.root"), "sales")
        a.wait_for(lambda: a.kedge(1, "stack", "ls")["stacks"][0]["ready_vms"] == 2, 60, "it runs")

    def test_a_snapshot_and_a_rollback(self):
        a = self.a
        run(a, "stack", "snapshot", "shop", "good")
        stamp(a, "shop-db.root", "bad")
        self.assertIn("nothing was changed", self.refused(a, "stack", "rollback", "shop", "none", "--yes"))
        run(a, "stack", "rollback", "shop", "good", "--yes")
        self.assertEqual(stamp_of(a, "shop-db.root"), "sales")
        self.assertRegex(run(a, "stack", "ls"), "shop +healthy")


if __name__ == "__main__":
    harness.main()
