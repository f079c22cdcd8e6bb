#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Cables that lose their carrier for seconds, and nodes that reset their ports."""
import json
import os
import pathlib
import re
import subprocess
import sys
import time

import disks
import harness
import stand_ins
import witnessed

VM, VOLUME = "till", "till.root"
FLAP_S = 4
PROBE = re.compile(r"\bk[0-9a-f]{10}n\d")  # kedged briefly adds these interfaces to a new bridge, to check the firewall
DISK = "disks: [{name: root, size: 8MiB, replicas: %d}]\n"


class Cables(harness.ClusterCase):
    namespaces = True

    def inside(self, node, *argv):
        return subprocess.check_output(self.c.node(node).inside(list(argv)), text=True)

    def cable(self, node, state):
        harness.ip("-n", self.c.hub, "link", "set", f"p{node}", state)

    def alerts(self, asked):
        return {a["object"]: a["text"] for a in self.c.alerts_with("node-intermittent", asked)}

    def returns(self, asked):
        return self.c.command(asked, "events", "--limit", "500").stdout.count("without a reboot")

    def flap(self, node):
        """Pulls the cable for FLAP_S, and in any case until the leader would have taken over."""
        other = node % 2 + 1
        before = self.returns(other)
        self.cable(node, "down")
        time.sleep(FLAP_S)
        self.c.wait_for(lambda: self.c.status(other)["nodes"][node - 1]["state"] == "down", 30, "the node is down")
        self.cable(node, "up")
        self.c.wait_for(lambda: self.returns(other) > before, 60, "its return is recorded", poll=0.3)

    def losses(self, node):
        link = json.loads(self.inside(node, "ip", "-j", "-s", "-s", "link", "show", "eth0"))[0]
        return (link["stats64"]["tx"]["carrier_changes"] + 1) // 2

    def reset_after(self, text):
        self.c.restart_with("node", "reset-port-after", text)
        self.c.wait_formed()


class WithoutGuests(Cables):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(3, namespaces=True, name=cls.__name__)

    def test_a_flapping_leader_is_named_and_forgiven(self):
        c, bad = self.c, self.c.leader()
        other = bad % 3 + 1
        c.command(other, "placement-policy", "create", "default", "flap-period=20s")
        self.flap(bad)
        self.assertEqual(self.alerts(other), {})
        self.assertGreaterEqual(c.status(other)["nodes"][bad - 1]["takeover_wait_ms"], 10000)
        self.flap(bad)
        alerts = c.wait_for(lambda: self.alerts(other), 10, "the alert")
        self.assertEqual(list(alerts), [f"n{bad}"])
        self.assertIn("eth0 lost its carrier once", alerts[f"n{bad}"])
        series = f'kedge_node_carrier_losses_total{{node="n{bad}",port="eth0"}} 2'
        c.wait_for(lambda: series in c.command(c.leader(), "metrics").stdout, 10, "the losses are exported")
        c.wait_for(lambda: not self.alerts(other), 60, "the alert clears", poll=1)
        self.assertEqual({n["takeover_wait_ms"] for n in c.status()["nodes"]}, {2410})


class RebootLoop(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(3, name=cls.__name__)

    def test_the_third_crash_is_reported_without_a_policy(self):
        c, leader = self.c, self.c.leader()
        bad = leader % 3 + 1
        for crashes in range(1, 7):
            c.wait_ready()
            self.assertEqual(c.alerts_with("node-flapping", leader), [])
            c.kill_node(bad)
            c.wait_for(lambda: c.alerts_with("node-down", leader), 30, "the node is down")
            time.sleep(FLAP_S)  # until the leader would have taken over
            c.start(bad)
            c.wait_for(lambda: not c.alerts_with("node-down", leader), 60, "the node is back")
            if crashes % 3 == 0:
                self.assertEqual([alert["object"] for alert in c.alerts_with("node-flapping", leader)], [f"n{bad}"])
                c.command(leader, "node", "take-back", f"n{bad}")
                c.wait_for(lambda: not c.alerts_with("node-flapping", leader), 30, "the crashes are forgotten")


class PowerCuts(harness.ClusterCase):
    """Two nodes and a witness, with the default policy."""
    slow = True

    class Site(stand_ins.Cluster, witnessed.Witnessed):
        pass

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.Site(cls.__name__, guests=True)

    def cut(self, *nodes: int) -> None:
        for i in nodes:
            self.c.kill_node(i)
            pathlib.Path(self.c.node(i).dir, "run/guard.page").resolve().unlink(missing_ok=True)

    def create(self, name: str) -> int:
        self.c.apply(1, stand_ins.text_of(stand_ins.vm(name, disks=[stand_ins.disk("root", replicas=2)],
                                                       placement={"prefer-labels": {"rack": "a"}})))
        self.addCleanup(self.c.delete, name)
        return self.settle(name)

    def settle(self, name: str) -> int:
        """Returns the VM's node, once it runs and could fail over."""
        c = self.c
        c.wait_for(lambda: c.status()["failover"] == "yes" and c.vm(1, name)["state"] == "running", 90, "all is well")
        return int(c.vm(1, name)["node"][1:])

    def test_a_node_that_keeps_crashing_is_reported_and_gets_no_vms_back(self) -> None:
        c = self.c
        bad = c.leader_of((1, 2))
        good = 3 - bad
        c.apply(bad, stand_ins.text_of({"kind": "node-profile", "name": f"n{bad}", "labels": {"rack": "a"}}))
        self.assertEqual(self.create("till"), bad)
        for _ in range(3):
            self.assertEqual(c.alerts_with("node-flapping", good), [])
            self.cut(bad)
            c.wait_for(lambda: c.alerts_with("node-down", good), 30, "the node is down")
            time.sleep(FLAP_S)  # until the leader would have taken over
            c.start(bad)
            self.assertEqual(self.settle("till"), good)
        self.assertEqual([alert["object"] for alert in c.alerts_with("node-flapping", good)], [f"n{bad}"])
        c.command(good, "vm", "kill", "till")
        c.wait_for(lambda: c.vm(good, "till")["state"] == "stopped", 60, "the VM has stopped")
        c.command(good, "vm", "start", "till")
        self.assertEqual([self.settle("till"), self.create("new")], [good, good])
        c.command(good, "node", "take-back", f"n{bad}")
        c.wait_for(lambda: not c.alerts_with("node-flapping", good), 30, "the crashes are forgotten")

    def test_cuts_of_the_site_count_against_no_node_and_no_vm(self) -> None:
        c = self.c
        self.create("web")
        for late in 2, 1, 2, 2, 2:
            self.cut(1, 2)
            c.start(3 - late)
            c.wait_for(lambda late=late: c.alerts_with("node-down", 3 - late), 30, "one node has a quorum")
            time.sleep(FLAP_S)
            c.start(late)
            self.settle("web")
            self.assertEqual(c.vm(1, "web")["fails"], 0)
            self.assertEqual(c.alerts_with("node-flapping") + c.alerts_with("vm-restarting"), [])


class Switch(WithoutGuests):
    slow = True
    test_a_flapping_leader_is_named_and_forgiven = None

    def test_its_reboot_counts_against_no_node(self):
        c = self.c
        for node in (1, 2, 3):
            self.cable(node, "down")
        time.sleep(FLAP_S)
        for node in (1, 2, 3):
            self.cable(node, "up")
        c.wait_for(lambda: self.returns(1) == 3, 60, "all returns are recorded", poll=0.5)
        self.assertEqual(c.command(1, "events").stdout.count("check the switch"), 3)
        self.assertEqual({n["takeover_wait_ms"] for n in c.status()["nodes"]}, {2410})


class Resets(WithoutGuests):
    slow = True
    test_a_flapping_leader_is_named_and_forgiven = None

    def setUp(self):
        super().setUp()
        self.reset_after("5s")

    def configuration(self, node):
        commands = ("-br link", "-br address", "route show table all", "-6 route show table all",
                    "neighbour show nud permanent")
        return {line for command in commands for line in self.inside(node, "ip", *command.split()).splitlines()
                if not PROBE.search(line)}

    def configure(self, node, *commands):
        for command in commands:
            self.inside(node, "ip", *command.split())
        self.c.wait_for(lambda: "tentative" not in self.inside(node, "ip", "address"), 30, "addresses are settled")

    def check_one_reset(self, node):
        """Its transmissions are lost while the carrier stays, as with a hung NIC."""
        c, losses, before = self.c, self.losses(node), self.configuration(node)
        c.partition(node, ways=("output",))
        c.wait_for(lambda: self.losses(node) > losses, 60, "the port is reset")
        try:
            c.wait_for(lambda: self.configuration(node) == before, 30, "the configuration is back")
        except harness.Late:
            print("lost or added:", *sorted(before ^ self.configuration(node)), sep="\n")
            raise
        c.holds_for(lambda: self.losses(node) == losses + 1, 8, "there is no second reset")
        c.heal(node)
        c.wait_for(lambda: f"kedged reset its ports; eth0 lost its carrier once ({losses + 1} since boot)"
                   in c.command(node, "events").stdout, 60, "an event says so", poll=0.5)

    def test_addresses_and_routes_survive(self):
        gateway = self.c.node(2).host
        self.configure(1, f"route add default via {gateway}", "route add 192.0.2.0/24 dev eth0 table 7",
                       "route add 198.51.100.0/24 via 192.0.2.1 dev eth0 onlink metric 5",
                       "address add fd00:1::1/64 dev eth0", "-6 route add default via fd00:1::2",
                       "neighbour add 192.0.2.9 lladdr 02:00:00:00:00:09 dev eth0")
        if subprocess.run(self.c.node(1).inside("ip link add link eth0 name v9 up type vlan id 9".split()),
                          capture_output=True, check=False).returncode == 0:
            self.configure(1, "address add 10.9.0.1/24 dev v9", "route add 10.10.0.0/16 via 10.9.0.2")
        self.check_one_reset(1)

    def test_the_port_of_a_bridge(self):
        address = self.c.node(3).host + "/24"
        self.configure(3, "link add br0 up type bridge", "tuntap add tap9 mode tap", "link set tap9 master br0 up",
                       f"address add {address} dev br0", "link set eth0 master br0", f"address del {address} dev eth0",
                       f"route add default via {self.c.node(2).host}")
        self.c.wait_formed()
        self.check_one_reset(3)

    def test_a_multipath_route_prevents_it(self):
        c, losses = self.c, self.losses(2)
        self.configure(2, f"route add default nexthop via {c.node(1).host} nexthop via {c.node(3).host}")
        c.partition(2)
        log = pathlib.Path(c.node(2).log)
        c.wait_for(lambda: "multipath route" in log.read_text(encoding="utf-8"), 60, "it refuses")
        self.assertEqual(self.losses(2), losses)
        c.heal(2)


class Guests(Cables):
    slow = True

    def start(self, replicas, extra=""):
        owner = self.c.create(VM, extra=DISK % replicas + extra)
        self.wait_writing(owner, replicas > 1)
        return owner

    def wait_writing(self, owner, is_movable=True):
        c, written = self.c, disks.last_written(self.c, VM, owner)
        c.wait_for(lambda: disks.is_whole(c, owner, VOLUME) and disks.last_written(c, VM, owner) > written, 90,
                   "the guest writes to all replicas", poll=0.3)
        ready = f'kedge_vm_failover_ready{{vm="{VM}"}} {int(is_movable)}'
        c.wait_for(lambda: ready in c.command(c.leader(), "metrics").stdout, 30, "its movability has settled", poll=0.3)

    def story(self, node):
        newest = self.c.kedge(node, "incidents")["incidents"][0]["id"]
        return self.c.command(node, "incident", "show", str(newest)).stdout

    def test_ten_flaps_reboot_a_guest_once(self):
        """The guest is moved back after the first flap, which is the worst that an administrator can do."""
        c, bad = self.c, self.start(2)
        print(f"    the cable of n{bad} fails, and n{c.leader()} leads")
        self.flap(bad)
        good = c.wait_for(lambda: c.runs_on(VM, but=[bad]), 60, "it has failed over")
        self.assertRegex(self.story(good), r"returned after .* without a reboot; eth0 lost its carrier once")
        self.wait_writing(good)
        boot = c.console(VM, good)[-1].boot
        c.command(good, "vm", "move", VM, "--to", f"n{bad}")
        self.wait_writing(bad)
        self.flap(bad)
        c.wait_for(lambda: c.runs_on(VM, but=[bad]), 90, "it is migrated away")
        for _ in range(8):
            self.flap(bad)
        self.wait_writing(good)
        self.assertEqual(c.console(VM, good)[-1].boot, boot)
        self.assertEqual(list(self.alerts(good)), [f"n{bad}"])


class Witnessed(Guests):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = witnessed.Witnessed(cls.__name__, guests=True)


class Waits(Guests):
    slow = True
    test_ten_flaps_reboot_a_guest_once = None

    def test_a_guest_resumes_within_its_wait(self):
        c = self.c
        self.assertIn("takeover-wait", c.command(1, "placement-policy", "create", "default", "takeover-wait=11m",
                                                 check=False).stderr)
        c.command(1, "placement-policy", "create", "default", "takeover-wait=5s")
        owner = self.start(2, "ha: {takeover-wait: 2m}\n")
        other, identity = owner % 3 + 1, c.snapshot(VM, owner)[0]
        self.cable(owner, "down")
        c.wait_for(lambda: "takeover wait of 2 min" in json.dumps(c.vm(other, VM)), 30, "the VM says why it waits")
        c.holds_for(lambda: not c.qemu(VM, other) and not c.qemus(VM, prepared=True), 12, "no other node starts it")
        self.cable(owner, "up")
        self.wait_writing(owner)
        self.assertEqual(c.snapshot(VM, owner)[0], identity)
        c.wait_for(lambda: re.search(r"frozen.*without a reboot; eth0", self.story(other)), 30, "the incident says so")
        c.kill_node(owner)
        c.wait_for(lambda: c.status(other)["nodes"][owner - 1]["state"] == "down", 30, "the node is down")
        c.command(other, "vm", "set", VM, "ha.takeover-wait=3s")
        c.wait_for(lambda: c.runs_on(VM, but=[owner]), 60, "it fails over")
        c.start(owner)
        c.wait_formed()
        c.delete(VM)

    def test_a_running_guest_prevents_a_reset(self):
        """Also one that a restarted kedged has found, and knows little about."""
        c = self.c
        self.reset_after("5s")
        owner = self.start(1)
        losses = self.losses(owner)
        c.partition(owner)
        c.holds_for(lambda: self.losses(owner) == losses, 12, "the port stays up")
        c.kill(owner)
        c.start(owner)
        c.holds_for(lambda: self.losses(owner) == losses, 12, "the port stays up")
        self.assertEqual(c.runs_on(VM), owner)
        os.kill(c.qemu(VM, owner).pid, 9)
        c.wait_for(lambda: self.losses(owner) > losses, 60, "the port is reset once no guest runs")
        c.heal(owner)
        c.wait_formed()
        c.delete(VM)


if __name__ == "__main__":
    sys.exit(harness.main())
