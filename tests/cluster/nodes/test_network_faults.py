#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Each fault of a network is found, shown with its node and its remedy, and forgotten after its repair."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest.mock

import harness
from test_networks import ROUTER, Shop

BACK = {"kind": "network", "name": "back", "managed": True, "subnet": "10.9.0.0/24", "encrypt": False}
RESOLVER = """
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("%s", 53))
while True:
    query, client = s.recvfrom(512)
    s.sendto(query[:2] + bytes([0x81, 0x80]) + query[4:], client)
""" % ROUTER
SQUATTER = """
import signal, socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("0.0.0.0", 53))
print(flush=True)
signal.pause()
"""


class Case(Shop):
    @classmethod
    def setUpClass(cls):
        """Each node's dnsmasq gets a resolv.conf of its own, which names the test's server."""
        cls.files = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        wrapper = cls.files / "dnsmasq"
        wrapper.write_text('#!/bin/sh\nnode=$(ip -o -4 addr show eth0 | sed "s|/.*||; s|.*\\.||")\n'
                           'exec %s --resolv-file=%s/resolv$node "$@"\n' % (shutil.which("dnsmasq"), cls.files))
        wrapper.chmod(0o755)
        for i in range(1, cls.nodes + 1):
            cls.set_resolver(i, ROUTER)
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, PATH="%s:%s" % (cls.files, os.environ["PATH"])))
        super().setUpClass()

    @classmethod
    def set_resolver(cls, i, address):
        (cls.files / ("resolv%d" % i)).write_text("nameserver %s\n" % address if address else "")

    def apply(self, document):
        self.c.wait_for(lambda: self.c.apply(1, json.dumps(document), False).returncode == 0, 60, "it is accepted")

    def start_vm(self, name, nodes, network="back"):
        return self.create(name, extra="networks: [%s]\nplacement: {nodes: [%s]}\n" % (network, nodes))

    def spawn(self, namespace, program):
        process = subprocess.Popen(["nsenter", "--net=/run/netns/" + namespace, sys.executable, "-c", program],
                                   stdout=subprocess.PIPE)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def block(self, i, rule):
        table = "table inet fw { chain in { type filter hook input priority 0; %s drop; }; }" % rule
        self.assertEqual(self.run_in(self.c.node(i).namespace, "nft", table).stderr, "")
        self.addCleanup(self.unblock, i)

    def unblock(self, i):
        self.run_in(self.c.node(i).namespace, "nft", "delete table inet fw")

    def problems(self, network="back"):
        (found,) = [n for n in self.c.kedge(1, "network", "ls")["networks"] if n["name"] == network]
        return {n["node"]: n["problem"] for n in found["nodes"] if n["problem"]}

    def expect(self, node, text, network="back"):
        """Only that node is at fault."""
        def is_shown():
            problems = self.problems(network)
            return list(problems) == [node] and text in problems[node]

        self.c.wait_for(is_shown, 120, "%s has the problem '%s'" % (node, text))

    def expect_none(self, network="back"):
        self.c.wait_for(lambda: not self.problems(network), 120, "no problem is left")

    def fault_of(self, vm):
        shown = self.c.vm(1, vm)
        return "" if shown["settled"] else shown["reason"]

    def promises(self, answer):
        self.c.wait_for(lambda: self.c.status(1)["failover"] == answer, 120, "the promise is " + answer)
        return self.c.status(1)["may_fail"]


class Overlay(Case):
    slow = True

    def setUp(self):
        super().setUp()
        self.apply(BACK)
        self.expect_none()

    def test_a_blocked_port(self):
        c = self.c
        self.start_vm("app", "n1, n3")
        self.block(2, "udp dport %d" % c.node(2).port)
        self.expect("n2", "overlay traffic from node n1 and 1 more is lost; allow UDP port %d" % c.node(2).port)
        self.assertIn("on node n2", c.alerts_with("network-unavailable")[0]["text"])
        self.assertEqual(self.fault_of("app"), "")
        self.assertEqual(self.start_vm("spare", "n2, n3"), 3)
        self.assertIn("on node n2, it would be cut off from network back", self.promises("no"))
        self.start_vm("db", "n2")
        self.assertIn("network back: overlay traffic", self.fault_of("db"))
        self.assertIn("the VMs on node n2 are unreachable", self.fault_of("app"))
        self.assertIn("network back: overlay traffic", c.command(1, "vm", "ls").stdout)
        checks = json.loads(c.command(1, "selftest", "n2", "--json", check=False, timeout=300).stdout)["checks"]
        (check,) = [x for x in checks if x["check"] == "networks"]
        self.assertEqual(check["result"], "failed")
        self.assertIn("allow UDP port", check["remedy"])
        self.unblock(2)
        self.expect_none()
        self.assertEqual(self.fault_of("db"), "")

    def test_an_absent_node_and_an_isolated_site_are_no_faults(self):
        c = self.c
        for fail, repair in ((c.kill_node, c.start), (c.partition, c.heal)):
            fail(3)
            c.wait_for(lambda: c.leader_of((1, 2)), 60, "the others have a leader")
            c.holds_for(lambda: set(self.problems().values()) <= {"not reported yet"}, 20, "no node is blamed")
            repair(3)
            c.holds_for(lambda: set(self.problems().values()) <= {"not reported yet"}, 15, "nor after its return")
            c.wait_formed()


class Pair(Case):
    slow = True

    def test_the_survivor_misses_no_peer(self):
        """The VM can use only the two ends of the cut."""
        c = self.c
        self.apply(BACK)
        self.start_vm("app", "n1, n2")
        for i, other in ((1, 2), (2, 1)):
            self.block(i, "ip saddr %s udp dport %d" % (c.node(other).host, c.node(i).port))
        c.wait_for(lambda: list(self.problems()) == ["n1", "n2"], 120, "both ends are named")
        self.assertIn("on both nodes", self.fault_of("app"))
        self.promises("yes")
        owner = c.runs_on("app")
        c.kill_node(owner)
        c.wait_for(lambda: c.runs_on("app", but=(owner,)), 60, "it fails over")
        c.wait_for(lambda: c.vm(3, "app")["settled"] and c.vm(3, "app")["answers_at"], 120, "its network works")


class Gateway(Case):
    slow = True

    def setUp(self):
        super().setUp()
        self.apply(BACK)
        self.expect_none()

    def route(self, verb, *numbers):
        for i in numbers:
            self.run_in(self.c.node(i).namespace, "ip", "route", verb, "default", "via", ROUTER)

    def dnsmasq(self, i):
        wanted = ("--dhcp-hostsfile=%s/" % self.c.node(i).dir).encode()
        for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
            try:
                if wanted in path.read_bytes():
                    return int(path.parent.name)
            except OSError:
                continue
        return None

    def test_a_missing_default_route(self):
        self.start_vm("app", "n1, n2")
        owner = self.c.runs_on("app")
        self.addCleanup(self.route, "del", 1, 2, 3)
        self.route("add", owner, 3)
        self.expect("n%d" % (3 - owner), "no default route")
        self.assertIn("no default route", self.promises("no"))
        self.route("add", 3 - owner)
        self.route("del", owner)
        self.expect("n%d" % owner, "no default route")
        self.assertIn("no default route", self.fault_of("app"))
        self.promises("yes")

    def test_a_missing_dns_server(self):
        self.spawn(self.c.hub, RESOLVER)
        self.addCleanup(self.set_resolver, 2, ROUTER)
        self.set_resolver(2, "10.77.0.253")
        self.expect("n2", "the node's DNS servers do not respond")
        self.set_resolver(2, ROUTER)
        self.expect_none()
        self.set_resolver(2, None)
        os.kill(self.dnsmasq(2), signal.SIGKILL)  # it keeps its servers if the file becomes empty
        self.expect("n2", "the node has no DNS server")

    def test_dnsmasq_hangs_or_cannot_bind(self):
        pid = self.c.wait_for(lambda: self.dnsmasq(2), 60, "dnsmasq runs")
        os.kill(pid, signal.SIGSTOP)
        self.expect("n2", "does not respond")
        self.apply({**BACK, "gateway": False})
        self.c.wait_for(lambda: not self.dnsmasq(2), 60, "dnsmasq is stopped")
        squatter = self.spawn(self.c.node(2).namespace, SQUATTER)
        squatter.stdout.readline()
        self.apply({**BACK, "gateway": True})
        self.expect("n2", "dnsmasq cannot bind port 53")
        squatter.kill()
        self.expect_none()

    def test_a_host_firewall_without_guests(self):
        for port, service in ((53, "DNS"), (67, "DHCP")):
            self.block(2, 'iifname "kn*" udp dport %d' % port)
            self.expect("n2", "the host firewall drops %s requests" % service)
            self.unblock(2)
            self.expect_none()


class Vpn(Case):
    slow = True

    def test_a_node_without_its_device(self):
        """Another kind of device has its name on one node."""
        c = self.c
        number = 100 + c.agent(1) % 9000  # wireguard-go's sockets are shared by all namespaces
        self.apply({**BACK, "name": "site", "subnet": "10.8.0.0/24", "number": number})
        for node in c.nodes:
            device = "kp%dn%d" % (number, node.number)
            kind = "bridge" if node.number == 2 else "wireguard"
            if self.run_in(node.namespace, "ip", "link", "add", device, "type", kind).returncode != 0:
                process = subprocess.Popen(node.inside(["wireguard-go", "-f", device]),
                                           stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                self.addCleanup(process.wait)
                self.addCleanup(process.terminate)
                c.wait_for(lambda n=node, d=device: self.run_in(n.namespace, "wg", "show", d).returncode == 0,
                           60, device)
        self.apply({"kind": "secret", "name": "key", "value": subprocess.check_output(["wg", "genkey"], text=True)})
        self.apply({"kind": "vpn", "name": "hq", "network": "site", "secret": "key", "peers": [
            {"name": "hq", "public-key": "xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg=", "endpoint": ROUTER + ":51820",
             "subnets": ["172.20.0.0/16"]}]})
        self.start_vm("till", "n2", "site")
        self.expect("n2", "no route to vpn hq", "site")
        self.assertIn("network site: no route to vpn hq", self.fault_of("till"))
        c.command(1, "vpn", "rm", "hq")
        self.expect_none("site")


class Dhcp(Case):
    slow = True
    nodes = 1

    def start_client(self, network):
        self.c.apply(1, self.c.with_agent(self.c.vm_yaml("till", extra="networks: [%s]\n" % network)))
        self.addCleanup(self.c.delete, "till")
        self.c.wait_for(lambda: self.inside("true") == 0, 120, "its agent runs")

    def inside(self, script):
        return self.c.command(1, "vm", "exec", "till", "--", "/bin/sh", "-c", script, check=False).returncode

    def request_in_vain(self):
        self.assertNotEqual(self.inside("udhcpc -i eth0 -n -q -t 5 -T 1 -s /bin/true"), 0)

    def test_lan_without_a_server(self):
        c = self.c
        self.run_in(c.hub, "nft",
                    "table inet fw { chain in { type filter hook input priority 0; udp dport 67 drop; }; }")
        self.start_client("lan")
        self.request_in_vain()
        self.expect("n1", "check the DHCP server", "lan")
        self.assertIn("network lan: DHCP requests", self.fault_of("till"))
        self.assertTrue(c.alerts_with("lan-unavailable"))
        self.apply({"kind": "network", "name": "lan", "dhcp": False})
        self.expect_none("lan")
        self.apply({"kind": "network", "name": "lan", "dhcp": True})
        self.expect("n1", "check the DHCP server", "lan")
        self.inside("killall udhcpc; ip addr add 10.77.0.57/24 dev eth0; ping -c 1 -W 1 " + ROUTER)
        c.wait_for(lambda: not self.problems("lan"), 30, "a static address ends the alert")

    def test_a_managed_network_without_dhcp(self):
        self.apply({**BACK, "dhcp": False})
        self.start_client("back")
        self.request_in_vain()
        self.c.holds_for(lambda: not self.problems(), 15, "nothing is reported")


if __name__ == "__main__":
    harness.main()
