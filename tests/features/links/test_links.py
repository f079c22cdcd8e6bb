#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Direct cables beside the switch under a writing guest; five voters, and voters in different zones."""
import itertools
import json
import re
import subprocess
import sys
import unittest

import disks
import harness

VM, VOLUME = "till", "till.root"
NODES = (1, 2, 3)
DROP = "table ip silent { chain i { type filter hook input priority 0; iifname to%d %s drop; }; }"


class Cables(harness.ClusterCase):
    slow = True
    namespaces = True

    def inside(self, node, *argv):
        return subprocess.check_output(self.c.node(node).inside(list(argv)), text=True)

    def way(self, node, peer):
        return json.loads(self.inside(node, "ip", "-j", "route", "get", self.c.node(peer).host))[0]["dev"]

    def problems(self):
        return " ".join(alert["text"] for alert in self.c.alerts_with("path-lost"))

    def wait_healthy(self):
        def is_healthy(node):
            paths = self.c.kedge(1, "node-profile", "show", "n%d" % node)["status"].get("paths", [])
            return [(p["state"], p["in_use"]) for p in paths] == [("up", True), ("up", False)] * 2
        self.c.wait_for(lambda: all(map(is_healthy, NODES)) and not self.problems(), 60, "all paths work", poll=0.5)
        for node, peer in itertools.permutations(NODES, 2):
            self.c.wait_for(lambda: self.way(node, peer) == "to%d" % peer, 30, "the cable is used")

    def expirations(self):
        pattern = r'kedge_node_lease_expirations_total{node="n%d"} (\d+)'
        return [self.c.wait_for(lambda: re.findall(pattern % node, self.c.command(node, "metrics").stdout), 30,
                                "it has metrics") for node in NODES]

    def switch(self, state):
        for node in NODES:
            harness.ip("-n", self.c.hub, "link", "set", "p%d" % node, state)

    def connect(self):
        for a, b in itertools.combinations(NODES, 2):
            harness.ip("-n", self.c.node(a).namespace, "link", "add", "to%d" % b, "type", "veth",
                       "peer", "name", "to%d" % a, "netns", self.c.node(b).namespace)
        for node in NODES:
            self.inside(node, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=%d" % (node - 1))
            links = ",".join("to%d" % peer for peer in NODES if peer != node)
            self.c.wait_for(lambda: self.c.command(1, "node-profile", "create", "n%d" % node, "links=" + links), 30,
                            "the profile is accepted")
        self.wait_healthy()

    def start_writer(self):
        c = self.c
        c.create(VM, extra="disks: [{name: root, size: 8MiB, replicas: 3}]\n")
        owner = c.wait_for(lambda: c.runs_on(VM), 120, "the guest runs")
        c.wait_for(lambda: disks.is_whole(c, 1, VOLUME) and disks.last_written(c, VM, owner), 60, "it writes")
        return owner

    def survives(self, owner, words):
        c = self.c
        c.wait_for(lambda: words in self.problems(), 30, words, poll=0.5)
        written = disks.last_written(c, VM, owner)
        c.wait_for(lambda: disks.last_written(c, VM, owner) > written and disks.is_whole(c, 1, VOLUME), 30,
                   "the guest writes to all replicas")

    def faults(self, owner):
        """Causes and repairs each fault, and then yields its name."""
        peer, before = owner % 3 + 1, self.expirations()
        cable = ("ip", "link", "set", "to%d" % owner)
        undrop = ("nft", "delete table ip silent")
        self.switch("down")
        self.survives(owner, "are lost on the LAN")
        self.switch("up")
        self.wait_healthy()
        yield "the switch is off"
        for name, fault, repair in (
                ("a cable is pulled", (*cable, "down"), (*cable, "up")),
                ("a cable drops all packets", ("nft", DROP % (owner, "")), undrop),
                ("a cable drops large packets", ("nft", DROP % (owner, "meta length gt 1400")), undrop)):
            self.inside(peer, *fault)
            self.survives(owner, "node n%d: only the LAN reaches n%d" % (owner, peer))
            self.assertEqual(self.way(owner, peer), "eth0")
            self.inside(peer, *repair)
            self.wait_healthy()
            yield name
        self.assertEqual(self.expirations(), before)

    def check_the_host(self):
        self.inside(3, "ip", "addr", "flush", "dev", "to2")
        # With a global scope, masqueraded guests would get this address as their source.
        self.c.wait_for(lambda: "169.254.255.3/32 scope link" in self.inside(3, "ip", "addr", "show", "dev", "to2"), 30,
                        "the address is restored")
        self.wait_healthy()
        self.c.command(1, "node", "drain", "n1")
        self.inside(1, "ip", "link", "set", "to3", "mtu", "9000")
        self.assertRegex(self.c.command(1, "selftest", "n1", check=False).stdout,
                         r"(?s)link +ok.* to2 .*link +failed.* to3 .*mtu +ok.*boot +unknown")
        self.inside(1, "ip", "link", "set", "to3", "mtu", "1500")
        self.c.command(1, "node", "undrain", "n1")

    def check_a_slow_cable(self):
        flood = ("import socket, time\nwhile True:\n time.sleep(0.002)\n"
                 " socket.socket(type=socket.SOCK_DGRAM).sendto(bytes(1400), (%r, 9))" % self.c.node(3).host)
        self.wait_healthy()
        self.inside(2, *"tc qdisc add dev to3 root tbf rate 1mbit burst 4k limit 10k".split())
        with subprocess.Popen(self.c.node(2).inside([sys.executable, "-c", flood])) as load:
            try:
                self.c.wait_for(lambda: "node n2: the link to3 is slow" in str(self.c.status()["alerts"]), 30,
                                "the alert is raised", poll=0.5)
            finally:
                load.kill()
        self.c.wait_for(lambda: self.way(2, 3) == "eth0", 30, "the LAN is used")
        self.inside(2, *"tc qdisc del dev to3 root".split())
        self.inside(2, "ip", "link", "set", "to3", "down")
        self.c.wait_for(lambda: "path-slow" not in str(self.c.status()["alerts"]), 30, "the alert ends", poll=0.5)
        self.inside(2, "ip", "link", "set", "to3", "up")

    def check_a_dead_port(self):
        def holder():
            return self.c.kedge(1, "management-address", "show", "default")["status"]["node"]
        self.wait_healthy()
        self.c.command(1, "management-address", "create", "default", "address=10.77.0.80")
        old = self.c.wait_for(holder, 60, "a node holds the address")
        harness.ip("-n", self.c.hub, "link", "set", "p" + old[1], "nomaster")
        self.c.wait_for(lambda: holder() not in (None, old), 60, "the address moves", poll=0.5)
        harness.ip("-n", self.c.hub, "link", "set", "p" + old[1], "master", "br0")

    def test_one_path_fails_at_a_time(self):
        c = self.c
        self.connect()
        for name in self.faults(self.start_writer()):
            print("survived:", name)
        c.delete(VM)
        self.check_the_host()
        self.check_a_slow_cable()
        self.check_a_dead_port()

        self.switch("down")  # a power cut that the switch does not survive
        for node in NODES:
            c.kill_node(node)
            self.inside(node, "ip", "route", "flush", "proto", "74")
        for node in NODES:
            c.start(node)
        c.wait_formed()
        self.switch("up")
        self.wait_healthy()
        c.command(1, "node-profile", "set", "n1", "links=to2,absent")
        c.wait_for(lambda: "absent does not exist" in self.problems(), 30, "the mistake is reported", poll=0.5)
        self.inside(1, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=2")
        c.kill(2)  # it misses the removal, and keeps routes that nobody accepts
        c.command(1, "node-profile", "rm", "n1", "n2", "n3")
        for node in (1, 3):
            c.wait_for(lambda: "169.254.255" not in self.inside(node, "ip", "addr"), 30, "the links are released")
        c.start(2)
        for node, peer in itertools.permutations(NODES, 2):
            c.wait_for(lambda: self.way(node, peer) == "eth0", 30, "the route is removed")


class WithStandbys(harness.NoGuests):
    def is_formed(self, i=1):
        nodes = self.status(i)["nodes"]
        return [node["state"] for node in nodes] == ["up"] * 5 and sum(n["role"] == "standby" for n in nodes) == 2


class Voters(unittest.TestCase):
    def test_zones_and_five_voters(self):
        c = self.enterContext(WithStandbys(5, name="voters"))
        c.wait_formed()

        def voters(node=1):
            return {n["name"] for n in c.status(node)["nodes"] if n["role"] in ("voter", "leader")}

        crowded = voters()
        c.apply(1, "---\n".join("{kind: node-profile, name: %s, zone: a}\n" % name for name in crowded))
        c.wait_for(lambda: (len(voters()), len(voters() & crowded)) == (3, 1), 60, "they are spread", poll=0.5)
        c.command(1, "placement-policy", "create", "default", "voters=5")
        c.wait_for(lambda: len(voters()) == 5, 60, "all vote", poll=0.5)
        self.assertIn("voters-in-one-zone", [alert["code"] for alert in c.status()["alerts"]])
        c.command(1, "placement-policy", "set", "default", "description=committed")
        leader = c.leader()
        dead = (leader, leader % 5 + 1)
        for node in dead:
            c.kill_node(node)
        survivor = dead[1] % 5 + 1
        c.command(survivor, "placement-policy", "set", "default", "voters=3")
        alive = {node.name for node in c.nodes if node.number not in dead}
        c.wait_for(lambda: voters(survivor) == alive, 60, "the dead ones lose their votes", poll=0.5)


if __name__ == "__main__":
    harness.main()
