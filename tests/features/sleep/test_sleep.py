#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Nodes that sleep, in five namespaces. Only a magic packet that arrives on its interface powers a node on."""
import socket
import subprocess
import threading
import unittest

import disks
import harness
import hosts
import stand_ins
import traffic
from monitoring import exported

ETHERTYPE_WOL = 0x0842


class WithStandbys(hosts.Hosts):
    def is_formed(self, i=1):
        roles = [node["role"] for node in self.status(i)["nodes"] if node["state"] == "up"]
        return len(roles) == self.size and roles.count("voter") == 3


class Site(WithStandbys, stand_ins.Cluster):
    def __init__(self, n, name):
        self.deaf = set()
        self.is_closing = False
        self.interfaces = []
        super().__init__(n, namespaces=True, name=name)
        for node in self.nodes:
            self.interfaces.append(threading.Thread(target=self._listen, args=[node], daemon=True))
            self.interfaces[-1].start()

    def _listen(self, node):
        with traffic.inside(node.namespace), socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as s:
            s.bind(("eth0", ETHERTYPE_WOL))
            s.settimeout(0.2)
            magic = b"\xff" * 6 + s.getsockname()[4] * 16
            while not self.is_closing:
                try:
                    if magic in s.recv(2048) and node.number in self.off - self.deaf:
                        self.power_on(node.number)
                except TimeoutError:
                    continue

    def close(self):
        self.is_closing = True
        for thread in self.interfaces:
            thread.join()
        super().close()

    def named(self, **wanted):
        return [n["name"] for n in self.kedge(None, "node", "ls")["nodes"] if wanted.items() <= n.items()]


class Case(harness.ClusterCase):
    nodes = 5

    @classmethod
    def setUpClass(cls):
        cls.cluster = Site(cls.nodes, cls.__name__)

    def setUp(self):
        super().setUp()
        c = self.c
        c.deaf.clear()
        c.power_on(*sorted(c.off))
        c.wait_formed()
        self.wait_well()
        c.requests.clear()
        self.spare = c.named(role="standby")[-1]
        self.number = c.node(self.spare).number

    def wait_well(self):
        self.c.wait_for(lambda: not self.c.alerts(), 60, "all is well")

    def wait_phase(self, node, phase):
        self.c.wait_for(lambda: self.c.named(name=node, sleep=phase), 90, f"{node} is {phase}", poll=0.5)

    def run_kedge(self, *args, check=True):
        return self.c.command(self.c.node(self.c.named(leader=True)[0]).number, *args, check=check, timeout=200)

    def refusal(self, *args):
        done = self.run_kedge(*args, check=False)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def sleep(self, node):
        self.assertEqual(self.run_kedge("node", "sleep", node, "--force").stdout, node + ": asleep\n")

    def create_vm(self, name, nodes, **fields):
        c, volume = self.c, name + ".root"
        c.apply(1, stand_ins.text_of(stand_ins.vm(name, disks=[stand_ins.disk("root", nodes=nodes)], **fields)))
        c.wait_for(lambda: disks.is_whole(c, 1, volume), 60, "its disk is in sync")
        self.assertIn("pinned", self.refusal("node", "sleep", self.spare))
        c.apply(1, stand_ins.text_of(stand_ins.vm(name, disks=[stand_ins.disk("root", nodes=[])], **fields)))


class StandIn(Case):
    slow = True

    def test_a_node_sleeps_and_wakes_when_another_dies(self):
        c, spare = self.c, self.spare
        self.assertIn("it is a voter", self.refusal("node", "sleep", "n1", "--force"))
        self.assertIn("eth0 does not support Wake-on-LAN", self.refusal("node", "sleep", spare))
        self.assertEqual(c.alerts(), ["node-sleep-failed"])
        self.create_vm("db", [spare, "n1"], run=False)
        self.run_kedge("snapshot", "create", "db", "before")
        with open(c.root + "/image", "wb") as f:
            f.write(b"image" * 4096)
        c.command(self.number, "image", "add", "base", f.name)

        self.sleep(spare)
        self.assertEqual((c.requests, c.off), ([(self.number, "poweroff")], {self.number}))
        self.assertEqual(c.named(state="asleep", problems=[]), [spare])
        self.wait_well()
        self.assertEqual(exported(c, 1)[f'kedge_node_asleep{{node="{spare}"}}'], 1)
        self.assertTrue(disks.is_whole(c, 1, "db.root"))
        self.assertEqual([h["available"] for h in c.kedge(1, "backup", "ls", "db")["points"][0]["holders"]], [True] * 2)
        self.assertIn("is asleep", self.refusal("cert", "rotate-ca", "--yes"))

        leader = c.leader()
        c.cut(leader)
        self.wait_phase(spare, "awake")
        self.assertEqual(c.off, {leader})
        self.assertEqual([e["text"] for e in c.events() if e["object"] == spare][-3:],
                         ["is asleep", f"waking: node n{leader} is down", "has woken"])


class Ports(unittest.TestCase):
    def test_the_ports_below_a_bridge_are_armed(self):
        script = """mount -t sysfs none /sys
            ip link add br0 type bridge
            for port in wol1 wol2 other; do ip link add $port address 02:00:00:00:00:01 master br0 type veth; done
            ip link add wol3 type veth
            ip link add upper link br0 type macvlan
            ip address add 10.77.0.1/24 dev upper
            exec "$0" 10.77.0.1:7443"""
        argv = ["unshare", "--net", "--mount", "sh", "-ec", script, harness.BUILD + "/arm-ports"]
        self.assertEqual(subprocess.check_output(argv, text=True).split(),
                         ["wol1=0x20", "wol2=0x20", "31:31:31:31:31:31", "02:00:00:00:00:01", "32:32:32:32:32:32"])


if __name__ == "__main__":
    harness.main()
