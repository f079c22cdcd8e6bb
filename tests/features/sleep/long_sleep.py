#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Sleeping nodes with faults, maintenance, the placement policy and a real guest."""
import os
import time

import certs
import disks
import encrypted
import harness
import stand_ins
import test_sleep
import test_ui
import traffic

OUTSIDE = "10.77.0.253"


class Faults(test_sleep.Case):
    slow = True
    nodes = 4

    def test_a_node_that_does_not_wake(self):
        c = self.c
        self.sleep(self.spare)
        c.deaf.add(self.number)
        self.assertIn("did not wake", self.refusal("node", "wake", self.spare, "--deadline", "2s"))
        c.wait_for(lambda: sorted(c.alerts()) == ["node-down", "node-wake-failed"], 30, "there are only these alerts")
        c.power_on(self.number)
        self.wait_well()
        self.assertFalse(c.kedge(1, "node", "wake", self.spare)["wake_tested"])

    def test_a_host_that_stays_on(self):
        c = self.c
        c.ignores.add(self.number)
        self.assertIn("has not powered off", self.refusal("node", "sleep", self.spare, "--force", "--deadline", "10s"))
        c.wait_for(lambda: c.alerts() == ["node-sleep-failed"], 30, "there is only this alert")
        c.ignores.clear()
        c.cut(self.number)
        self.wait_well()
        c.power_on(self.number)
        self.wait_phase(self.spare, "awake")
        self.assertEqual(len(c.requests), 1)

    def test_the_stand_in_of_a_voter_gets_its_vote(self):
        c = self.c
        self.sleep(self.spare)
        c.cut(c.wait_for(c.leader, 30, "there is a leader"))
        c.wait_for(lambda: self.spare in c.named(role="voter", state="up"), 120, "it votes", poll=1)


class Maintenance(test_sleep.Case):
    slow = True
    nodes = 4

    def test_a_rolling_reboot_leaves_it_out(self):
        c = self.c
        self.sleep(self.spare)
        self.assertIn("is asleep", self.refusal("node", "reboot", self.spare, "--yes"))
        self.run_kedge("node", "reboot", "--all", "--yes")
        self.assertEqual([action for _, action in c.requests], ["poweroff"] + ["reboot"] * 3)

    def test_a_site_shutdown_leaves_it_asleep(self):
        c = self.c
        self.sleep(self.spare)
        self.run_kedge("site", "shutdown", "--yes")
        c.wait_for(lambda: len(c.off) == self.nodes, 60, "all nodes are off")
        c.power_on(*sorted(c.off - {self.number}))
        self.wait_well()

    def test_an_update_and_a_rotation_wake_it(self):
        for command in (["cert", "rotate-ca", "--force", "--yes"], ["host-update", "create", "all"]):
            self.c.wait_for(lambda: self.sleep(self.spare) is None, 60, "it sleeps")
            self.run_kedge(*command)
            self.wait_phase(self.spare, "awake")
        self.run_kedge("host-update", "rm", "all")


class Encryption(test_sleep.Case):
    slow = True
    nodes = 4

    def test_its_key_stays_usable(self):
        c, port = self.c, f"kt{os.getpid()}"
        harness.ip("link", "add", port, "type", "veth", "peer", "name", "tang", "netns", c.hub)
        harness.ip("-n", c.hub, "link", "set", "tang", "master", "br0", "up")
        harness.ip("addr", "add", OUTSIDE + "/24", "dev", port)
        harness.ip("link", "set", port, "up")
        self.sleep(self.spare)
        tang = self.enterContext(encrypted.enable(c, OUTSIDE)).tang
        self.setUp()
        self.sleep(self.spare)
        encrypted.power_off(c, self.number)
        tang.rotate()
        self.run_kedge("encryption", "rewrap", check=False)
        self.wait_phase(self.spare, "awake")
        c.wait_for(lambda: encrypted.status(c)["nodes"][self.spare]["follows_policy"], 60, "it has wrapped its key")

        tang.stop()
        self.refusal("encryption", "rewrap")
        c.wait_for(lambda: not encrypted.status(c)["nodes"][self.spare]["can_unlock"], 60, "its check fails")
        self.assertIn("would stay locked", self.refusal("node", "sleep", self.spare, "--force"))


class Membership(test_sleep.Case):
    slow = True
    nodes = 4

    def test_an_expiring_certificate_and_a_removal_wake_it(self):
        c = self.c
        certs.wait_pinned(c)
        self.sleep(self.spare)
        others = sorted({node.number for node in c.nodes} - c.off)
        file = certs.path(c, self.number, "node.crt")
        old = certs.load(file)
        c.cut(*others)
        self.enterContext(certs.shifted(c, int(old.not_valid_after.timestamp() - time.time()) - 50 * 86400))
        c.power_on(*others)
        c.wait_for(lambda: certs.load(file) != old, 90, "it has renewed its certificate")
        self.wait_phase(self.spare, "awake")

        c.wait_for(lambda: self.sleep(self.spare) is None, 60, "it sleeps")
        self.run_kedge("node", "rm", c.named(role="voter", leader=False)[0], "--yes")
        c.wait_for(lambda: self.spare in c.named(role="voter", sleep="awake"), 90, "it votes", poll=1)


class Policy(test_sleep.Case):
    slow = True

    def test_only_a_tested_node_sleeps_and_a_vm_wakes_it(self):
        c, spare = self.c, self.spare
        self.sleep(spare)
        self.assertTrue(c.kedge(1, "node", "wake", spare, timeout=200)["wake_tested"])
        self.run_kedge("placement-policy", "create", "default", "balancing=automatic", "balance-strategy=pack",
                       "balance-period=10s", "sleep-after=2s")
        self.wait_phase(spare, "asleep")
        c.holds_for(lambda: c.off == {self.number}, 10, "the other standby stays on")
        c.apply(1, stand_ins.text_of(stand_ins.vm("job", disks=[], boot={"kernel": harness.GUEST + "/vmlinuz"},
                                                  placement={"nodes": [spare]})))
        c.wait_for(lambda: c.qemu("job", spare), 90, "the VM runs there")
        c.delete("job")
        self.wait_phase(spare, "asleep")
        self.run_kedge("placement-policy", "set", "default", "balance-strategy=spread")
        self.wait_phase(spare, "awake")


class Disks(test_sleep.Case):
    nodes = 4

    def add_vm(self, name, memory, **disk):
        self.c.apply(1, stand_ins.text_of(stand_ins.vm(name, memory=memory, disks=[stand_ins.disk("root", **disk)])))
        self.addCleanup(self.c.delete, name)

    def test_a_new_vm_gets_a_replica_on_the_node_that_it_wakes(self):
        c = self.c
        self.sleep(self.spare)
        most = "%dMiB" % (c.status()["nodes"][0]["memory_bytes"] * 0.55 // 2 ** 20)
        for node in c.named(role="voter"):
            self.add_vm(node, most, replicas=1, nodes=[node])
            c.wait_for(lambda: c.qemus(node), 60, "the node is full")
        self.assertEqual(c.off, {self.number})
        self.add_vm("late", most)
        c.wait_for(lambda: c.qemu("late", self.spare), 90, "the VM runs there")
        c.wait_for(lambda: disks.is_whole(c, 1, "late.root"), 60, "it has two replicas")


class Reserve(test_sleep.Case):
    slow = True
    nodes = 4

    def test_a_running_vm_fails_over_to_the_node_that_it_has_woken(self):
        c = self.c
        self.sleep(self.spare)
        most = "%dMiB" % (c.status()["nodes"][0]["memory_bytes"] * 0.55 // 2 ** 20)

        def add_vm(name, *volumes):
            c.apply(1, stand_ins.text_of(stand_ins.vm(name, memory=most, disks=list(volumes))))
            return c.wait_for(lambda: c.qemus(name), 60, name + " runs")[0].node

        def holders(volume):
            return disks.is_whole(c, 1, volume) and {r["node"] for r in disks.volume(c, 1, volume)["replicas"]}

        root, pins = stand_ins.disk("root", replicas=3), c.named(role="voter")[:2]
        owner = add_vm("db", root, stand_ins.disk("data", replicas=2, nodes=pins))
        for node in set(c.named(role="voter")) - {owner}:
            add_vm(node, stand_ins.disk("root", replicas=1, nodes=[node]))
        self.wait_phase(self.spare, "awake")
        c.holds_for(lambda: len(disks.volume(c, 1, "db.data")["replicas"]) == 2, 5, "pinned replicas stay")
        self.assertEqual(holders("db.data"), set(pins))
        add_vm("db", root, stand_ins.disk("data", replicas=2, nodes=[]))
        c.wait_for(lambda: holders("db.data") == {owner, self.spare} and self.spare in (holders("db.root") or ()), 120,
                   "the woken node has both disks", poll=1)
        c.holds_for(lambda: holders("db.data") == {owner, self.spare}, 5, "the replica stays")
        c.cut(c.node(owner).number)
        c.wait_for(lambda: c.qemu("db", self.spare), 60, "the VM runs there")


class Failover(test_sleep.Case):
    nodes = 4

    def test_the_stand_in_gets_the_lost_replica(self):
        c = self.c
        c.restart_with("volumes", "replace-after", "10s")
        self.setUp()
        self.sleep(self.spare)
        c.apply(1, stand_ins.text_of(stand_ins.vm("db", disks=[stand_ins.disk("root", replicas=3)])))
        c.wait_for(lambda: c.qemus("db") and disks.is_whole(c, 1, "db.root"), 60, "it runs")
        c.cut(c.node(c.vm(1, "db")["node"]).number)
        c.wait_for(lambda: c.qemus("db") and disks.is_whole(c, self.number, "db.root") and self.spare in
                   [r["node"] for r in disks.volume(c, self.number, "db.root")["replicas"]], 120, "it has three again")


class Buttons(test_ui.UiCase):
    slow = True
    nodes = 4

    @classmethod
    def create_cluster(cls):
        c = test_sleep.Site(cls.nodes, cls.__name__)
        harness.ip("-n", c.hub, "addr", "add", "10.77.0.100/24", "dev", "br0")
        harness.ip("-n", c.hub, "link", "set", "lo", "up")
        cls.enterClassContext(traffic.inside(c.hub))
        return c

    def test_sleep_and_wake(self):
        b, (spare,) = self.b, self.c.named(role="standby")
        self.c.command(1, "node", "sleep", spare, "--force", timeout=200)
        self.log_in()
        b.shows("1 asleep", "main")
        b.go("nodes/" + spare)
        b.click("Wake")
        b.click("Sleep")
        b.submit("Sleep")
        self.c.wait_for(lambda: len(self.c.requests) == 2, 60, "it powers off again")


class Guest(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = test_sleep.WithStandbys(4, namespaces=True, name=cls.__name__)

    def test_a_guest_migrates_with_its_only_replica(self):
        c = self.c
        (spare,) = [n["id"] for n in c.status()["nodes"] if n["role"] == "standby"]
        disk = "disks: [{name: root, size: 16MiB, replicas: 1, nodes: [%s]}]\n"
        self.assertEqual(c.create("web", extra=disk % f"n{spare}"), spare)
        c.apply(1, c.vm_yaml("web", extra=disk % ""))
        boot = c.console("web", spare)[-1].boot
        c.command(1, "node", "sleep", f"n{spare}", "--force", timeout=300)
        node = c.wait_for(lambda: c.runs_on("web"), 60, "it runs elsewhere")
        self.assertEqual((c.console("web", node)[-1].boot, c.off), (boot, {spare}))
        c.wait_for(lambda: disks.is_whole(c, 1, "web.root"), 30, "its disk is in sync")


if __name__ == "__main__":
    harness.main()
