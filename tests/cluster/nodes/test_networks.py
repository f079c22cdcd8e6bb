#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Guests as machines of the network that the nodes are in: a switch, a router with DHCP, and a computer, `pc`."""
import os
import re
import shutil
import subprocess
import unittest

import disks
import harness
import stand_ins

ROUTER, PC = "10.77.0.254", "10.77.0.100"


class Shop(harness.ClusterCase):
    """A cluster in a network where guests get their addresses from a router."""

    needs_linux = True
    nodes = 3
    namespaces = True

    def setUp(self):
        super().setUp()
        c = self.c
        self.pc = c.tag + "-pc"
        if os.path.exists("/run/netns/" + self.pc):
            return
        harness.ip("netns", "add", self.pc)
        harness.ip("-n", c.hub, "link", "add", "pc", "type", "veth", "peer", "name", "eth0", "netns", self.pc)
        harness.ip("-n", c.hub, "link", "set", "pc", "master", "br0", "up")
        harness.ip("-n", c.hub, "addr", "add", ROUTER + "/24", "dev", "br0")
        harness.ip("-n", self.pc, "addr", "add", PC + "/24", "dev", "eth0")
        harness.ip("-n", self.pc, "link", "set", "eth0", "up")
        path = os.path.join(c.root, "udhcpd")
        with open(path + ".conf", "w", encoding="utf-8") as f:
            f.write("start 10.77.0.150\nend 10.77.0.199\ninterface br0\nlease_file %s.leases\npidfile %s.pid\n"
                    "option subnet 255.255.255.0\noption router %s\noption lease 600\n" % (path, path, ROUTER))
        with open(path + ".leases", "w", encoding="utf-8"):
            pass
        server = subprocess.Popen(["nsenter", "--net=/run/netns/" + c.hub, "busybox", "udhcpd", "-f", path + ".conf"],
                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addClassCleanup(server.wait)
        self.addClassCleanup(server.kill)

    def run_in(self, namespace, *argv):
        return subprocess.run(["nsenter", "--net=/run/netns/" + namespace, *argv], capture_output=True, text=True,
                              check=False, timeout=20)

    def pings(self, namespace, address):
        return self.run_in(namespace, "busybox", "ping", "-c", "1", "-W", "1", address).returncode == 0

    def boot_of(self, address):
        """The id of the boot that answers there by TCP."""
        page = self.run_in(self.pc, "timeout", "3", "busybox", "wget", "-q", "-O", "-", "http://%s/" % address).stdout
        found = re.search("boot=([0-9a-f]+)", page)
        return found and found.group(1)

    def create(self, vm, **kwargs):
        self.c.create(vm, **kwargs)
        self.addCleanup(self.c.delete, vm)
        return self.c.wait_for(lambda: self.c.runs_on(vm), 30, "it runs")

    def console(self, node, vm):
        with open("%s/console/%s.log" % (self.c.node(node).dir, vm), encoding="utf-8", errors="replace") as f:
            return f.read()

    def answers(self, vm):
        return self.c.vm(self.c.leader(), vm)["answers_at"]


class Networks(Shop):
    slow = True

    def test_a_machine_of_the_lan(self):
        """Its address comes from the shop's router; it is the same, and so is the guest to everybody, on another node."""
        c = self.c
        node = self.create("till")
        address = c.wait_for(lambda: self.answers("till"), 60, "its address is known")
        self.assertRegex(address, r"^10\.77\.0\.1[5-9]\d$")
        c.wait_for(lambda: self.pings(self.pc, address), 10, "the computer reaches it")
        for n in c.nodes:
            c.wait_for(lambda n=n: self.pings(n.namespace, address), 10, "n%d reaches it" % n.number)
        first = c.wait_for(lambda: self.boot_of(address), 10, "TCP works")
        with open(c.root + "/ssh", "w", encoding="utf-8") as f:
            f.write("#!/bin/sh\necho \"$@\"\n")
        os.chmod(c.root + "/ssh", 0o755)
        said = subprocess.run([harness.BUILD + "/kedge", "vm", "ssh", "till", "--", *"ls -l".split()], check=True, text=True,
                              env={"PATH": c.root, "KEDGE_DIR": c.node(1).dir}, capture_output=True).stdout
        uuid = c.kedge(1, "vm", "show", "till")["vm"]["uuid"]
        self.assertEqual(said, "-o HostKeyAlias=kedge-till-%s %s ls -l\n" % (uuid[:8], address),
                         "another VM of this name may have another key")

        c.kill_node(node)
        # The switch and the computer remember where it was; nobody tells them but the new node.
        second = c.wait_for(lambda: self.boot_of(address) not in (None, first) and self.boot_of(address), 60,
                            "the same address answers, from another node")
        self.assertNotEqual(first, second)
        c.wait_for(lambda: self.answers("till") == address, 20, "that is known")
        other = c.wait_for(lambda: c.runs_on("till", but=(node,)), 10, "it counts")
        c.wait_for(lambda: self.pings(c.node(other).namespace, address), 10, "its new node reaches it")
        events = [e["text"] for e in c.kedge(other, "events", "--limit", "500")["events"] if e["object"] == "till"]
        self.assertEqual(events.count("is reachable at " + address), 2, events)
        c.start(node)
        c.wait_formed()
        c.wait_for(lambda: self.pings(c.node(node).namespace, address), 20, "and its old node finds it where it is")
        c.wait_for(lambda: "kedge till" not in self.run_in(c.node(node).namespace, "ip", "link").stdout, 10,
                   "nothing is left there")

    def test_a_silent_guest_that_is_cut_off(self):
        """It has a static address and speaks only when asked. The frozen one answers nobody."""
        c = self.c
        address = "10.77.0.57"
        node = self.create("mute", cmdline=harness.CMDLINE + " kedge.ip=%s/24" % address)
        first = c.wait_for(lambda: self.boot_of(address), 40, "it answers")
        c.partition(node)
        second = c.wait_for(lambda: self.boot_of(address) not in (None, first) and self.boot_of(address), 60,
                            "another node took over")
        c.heal(node)
        c.wait_formed()
        c.holds_for(lambda: self.boot_of(address) == second, 3, "only the new one answers")

    def test_another_address_than_its_file_says(self):
        """The router gives it one, as which it must not speak: that is told, and over with the file's address."""
        c = self.c
        text = "networks: [{network: lan, address: 10.77.0.60}]\n"
        self.create("pinned", extra=text)

        def problems():
            return [a["text"] for a in c.status(c.leader())["alerts"] if a["object"] == "pinned"]

        said = c.wait_for(problems, 60, "status tells it")
        address = self.answers("pinned")
        self.assertIn("uses the address %s, but its NIC only allows 10.77.0.60" % address, said[0])
        self.assertFalse(self.pings(self.pc, address))
        c.apply(c.leader(), c.vm_yaml("pinned", extra="networks: [lan]\n"))
        c.wait_for(lambda: self.pings(self.pc, address) and not problems(), 30, "it is heard")
        done = c.apply(c.leader(), c.vm_yaml("other", run=False, extra=text.replace("10.77.0.60", address)), False)
        self.assertIn("VM 'pinned' uses the address " + address, done.stderr)
        c.apply(c.leader(), c.vm_yaml("pinned", extra=text.replace("10.77.0.60", address)))

    def test_what_a_file_can_say(self):
        c = self.c
        i = c.leader() or 1

        def networks(text):
            done = c.apply(i, c.vm_yaml("cards", run=False, extra="networks: %s\n" % text), False)
            return done.stderr if done.returncode else c.vm(i, "cards")["networks"]

        self.addCleanup(c.command, i, "delete", "vm", "cards")
        self.assertIn("\n  networks: lan\n", c.apply(i, c.vm_yaml("cards", run=False), True, "--dry-run").stdout)
        self.assertEqual(networks("[]"), [])
        one, two = ({"network": "lan", "slot": i} for i in (1, 2))
        self.assertEqual(networks("[lan]"), [one])
        self.assertEqual(networks("[lan, {network: lan}]"), [one, two])
        self.assertEqual(networks("[{network: lan, slot: 2}]"), [two], "the second keeps its place without the first")
        for text, why in (("[%s]" % ", ".join(["lan"] * 64), "at most 10 networks"),
                          ("[wan]", "network not found"),
                          ("[{network: lan, mac: 52:54:00:12:34:56}, {network: lan, mac: 52:54:00:12:34:56}]",
                           "two NICs have the same MAC address"),
                          ("[{network: lan, mac: nonsense}]", "invalid MAC address"),
                          ("[{network: lan, mac: '00:00:00:00:00:00'}]", "invalid MAC address"),
                          ("[{network: lan, address: 10.77.0.2}]", "the address belongs to a node"),
                          ("[{network: lan, address: 0.0.0.0}]", "not a valid host address"),
                          ("[{network: lan, address: 224.0.0.1}]", "not a valid host address"),
                          ("lan", "networks must be a list")):
            self.assertIn(why, networks(text))
        for card, why in (("mac: 52:54:00:12:34:56", "already has the MAC address 52:54:00:12:34:56"),
                          ("address: 10.77.0.99", "already has the address 10.77.0.99")):
            text = c.vm_yaml("one", run=False, extra="networks: [{network: lan, %s}]\n" % card)
            done = c.apply(i, text + text.replace("name: one", "name: two"), False)
            self.assertIn("vm 'two': networks: ", done.stderr)
            self.assertIn(why.split()[-1], done.stderr)
            c.apply(i, text)
            self.addCleanup(c.command, i, "delete", "vm", "one", check=False)
            done = c.apply(i, text.replace("name: one", "name: two"), False)
            self.assertIn("vm 'two': networks: VM 'one' " + why, done.stderr)
        c.apply(i, c.vm_yaml("cards", run=False))
        self.assertEqual(c.vm(i, "cards")["networks"], [two], "a file that is silent keeps it")
        self.assertEqual(networks("[{network: lan, slot: 1, mac: 52-54-00-AA-BB-CC, address: 'FD00:0::5'}]"),
                         [{**one, "mac": "52:54:00:aa:bb:cc", "address": "fd00::5"}], "as other programs show them")
        networks("[lan]")
        mac = c.kedge(i, "vm", "show", "cards")["vm"]["mac"]
        done = c.apply(i, c.vm_yaml("two", run=False, extra="networks: [{network: lan, mac: '%s'}]\n" % mac), False)
        self.assertIn("VM 'cards' already has the MAC address " + mac, done.stderr)


class Firewall(Shop):
    slow = True

    def listen(self, namespace):
        """A web server there, until the test is over."""
        server = subprocess.Popen(["nsenter", "--net=/run/netns/" + namespace, "busybox", "httpd", "-f", "-p", "8080",
                                   "-h", self.c.root])
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)

    def test_who_may_reach_whom(self):
        c = self.c
        address = "10.77.0.59"
        rules = ("networks: [{network: lan, address: %s}]\n"
                 "firewall: [{from: %s/32, ports: [80]}, {to: %s, ports: [8080]}]\n" % (address, PC, PC))
        text = c.with_agent(c.vm_yaml("shop", cmdline=harness.CMDLINE + " kedge.ip=%s/24" % address, extra=rules))
        c.wait_for(lambda: c.apply(1, text, check=False).returncode == 0, 30, "it is taken")
        self.addCleanup(c.delete, "shop")
        self.listen(self.pc)
        self.listen(c.hub)

        def reaches(namespace):
            return self.run_in(namespace, "timeout", "2", "busybox", "wget", "-q", "-O", "-",
                               "http://%s/" % address).returncode == 0

        def asks(where):
            """From inside; an answer is one, also where there is no such file."""
            done = c.command(1, "vm", "exec", "shop", "--", "timeout", "2", "wget", "-O", "-",
                             "http://%s:8080/no" % where, check=False)
            return "404" in done.stderr

        c.wait_for(lambda: reaches(self.pc), 60, "the one that is named reaches it")
        c.wait_for(lambda: asks(PC), 60, "and is reached")
        self.assertFalse(reaches(c.hub))
        self.assertFalse(asks(ROUTER))
        c.wait_for(lambda: self.pings(c.hub, address), 10, "everybody can ping it")
        c.apply(1, text.replace(rules, "networks: [{network: lan, address: %s}]\nfirewall: []\n" % address))
        c.wait_for(lambda: reaches(c.hub) and asks(ROUTER), 20, "while it runs, everybody is let through")
        c.apply(1, "{kind: network, name: typo, bridge: missing0}")
        nics = "networks=[{network: lan, address: %s}%%s]" % address
        c.command(1, "vm", "set", "shop", nics % ", typo", "firewall=[{from: any, ports: [22]}]")
        c.wait_for(lambda: not reaches(c.hub), 20, "the rule applies although the NIC fails")
        c.command(1, "vm", "set", "shop", "firewall=[]")
        c.wait_for(lambda: reaches(c.hub), 40, "the next change does not wait for the NIC's retry")
        c.command(1, "vm", "set", "shop", nics % "")
        c.command(1, "network", "rm", "typo")
        done = c.apply(1, c.vm_yaml("other", run=False, extra="networks: [{network: lan, address: %s}]\n" % address), False)
        self.assertIn("VM 'shop' already has the address " + address, done.stderr)
        for wrong, why in (("{from: here}", "from and to must be an IP address"), ("{from: any, to: any}", "either from or to"),
                           ("{from: any, ports: [0]}", "invalid port")):
            done = c.apply(1, c.vm_yaml("other", run=False, extra="firewall: [%s]\n" % wrong), False)
            self.assertIn("vm 'other': firewall: ", done.stderr)
            self.assertIn(why, done.stderr)


class Others(Shop):
    """Networks besides lan: a second switch, at which n1 and n3 are with a card, and n2 with a bridge."""

    slow = True
    NETWORK = "kind: network\nname: tills\nuplink: eth1\nnodes: {n2: {bridge: br9}}\n"

    def setUp(self):
        super().setUp()
        c = self.c
        if self.run_in(c.hub, "ip", "link", "show", "br9").returncode == 0:
            return
        harness.ip("-n", c.hub, "link", "add", "br9", "type", "bridge")
        harness.ip("-n", c.hub, "link", "set", "br9", "up")
        for port, other, name in [("pc9", self.pc, "eth1")] + [("n%d-9" % n.number, n.namespace, "eth1") for n in c.nodes]:
            harness.ip("-n", c.hub, "link", "add", port, "type", "veth", "peer", "name", name, "netns", other)
            harness.ip("-n", c.hub, "link", "set", port, "master", "br9", "up")
            harness.ip("-n", other, "link", "set", name, "up")
        harness.ip("-n", self.pc, "addr", "add", "10.99.0.100/24", "dev", "eth1")
        harness.ip("-n", c.node(2).namespace, "link", "add", "br9", "type", "bridge")
        harness.ip("-n", c.node(2).namespace, "link", "set", "br9", "up")
        harness.ip("-n", c.node(2).namespace, "link", "set", "eth1", "master", "br9")

    def define(self):
        """Until the test is over."""
        c = self.c

        def is_deleted():
            done = c.command(c.leader() or 1, "delete", "network", "tills", check=False)
            return done.returncode == 0 or "in use by VM" not in done.stderr

        self.addCleanup(c.wait_for, is_deleted, 60, "the network is deleted")
        return c.apply(c.leader() or 1, self.NETWORK, True, "--wait").stdout

    def problems(self):
        return [a["text"] for a in self.c.status(self.c.leader())["alerts"] if "network" in a["text"]]

    def test_a_guest_in_another_network(self):
        """It answers there wherever it runs; a node that lacks the network is named, and gets no such guest."""
        c = self.c
        i = c.leader() or 1
        self.assertIn("network tills: create", self.define())
        harness.ip("-n", c.node(3).namespace, "link", "set", "eth1", "down")
        c.wait_for(lambda: "'eth1' is down: ip link set eth1 up" in c.command(i, "network", "ls").stdout, 20,
                   "it is known that n3 lacks it")
        node = self.create("till", cmdline=harness.CMDLINE + " kedge.ip=10.99.0.57/24", extra="networks: [tills]\n")
        self.assertNotEqual(node, 3)
        first = c.wait_for(lambda: self.boot_of("10.99.0.57"), 40, "it answers")
        self.assertFalse(self.run_in(c.node(node).namespace, "ip", "route", "get", "10.99.0.57").stdout.count("kedge"))
        c.wait_for(lambda: any("on node n3: 'eth1' is down" in p for p in self.problems()), 20, "status names it")
        done = c.command(c.leader(), "delete", "network", "tills", check=False)
        self.assertIn("network 'tills' is in use by VM 'till'", done.stderr)
        c.kill_node(node)
        c.wait_for(lambda: self.boot_of("10.99.0.57") not in (None, first), 60, "it answers from the other node")
        self.assertEqual(c.wait_for(lambda: c.runs_on("till", but=(node,)), 10, "it counts"), 3 - node)
        c.start(node)
        c.wait_formed()

    def rules(self, namespace, text):
        subprocess.run(["nsenter", "--net=/run/netns/" + namespace, "nft", "-f", "-"], input=text, text=True, check=True)
        self.addCleanup(self.run_in, namespace, "nft", "delete", "table", *text.split()[1:3])

    def test_traps_are_found_before(self):
        """A port for one hardware address, a firewall like Docker's and a bridge without VLANs: each is named, and the
        guest goes to the node that has none of them; when that dies, rather to a bad one than to none."""
        c = self.c
        c.wait_formed()
        i = c.leader()
        card = self.run_in(c.node(1).namespace, "ip", "-br", "link", "show", "eth0").stdout.split()[2]
        self.rules(c.hub, "table netdev port {\n chain in { type filter hook ingress device p1 priority 0;"
                   " ether saddr != %s drop; }\n}\n" % card)
        self.rules(c.node(2).namespace, "table ip filter {\n chain FORWARD { type filter hook forward priority 0;"
                   " policy drop; }\n}\n")
        harness.ip("-n", c.node(3).namespace, "link", "set", "eth1", "up")
        self.define()
        c.apply(i, "kind: network\nname: tagged\nuplink: eth1\nnodes: {n2: {bridge: br9, vlan: 20}}\n")
        self.addCleanup(c.wait_for, lambda: c.command(i, "delete", "network", "tagged", check=False).returncode == 0, 60,
                        "the network is deleted")

        def problem(network, node):
            listed = {n["name"]: n["nodes"] for n in c.kedge(c.leader(), "network", "ls")["networks"]}
            return {n["node"]: n["problem"] for n in listed[network]}[node] or ""

        for network, node, text in (("lan", "n1", "allows only one MAC address"),
                                    ("tills", "n2", "iptables -I DOCKER-USER -i br9 -j ACCEPT"),
                                    ("tagged", "n2", "ip link set br9 type bridge vlan_filtering 1")):
            c.wait_for(lambda w=network, n=node, t=text: t in problem(w, n), 60, "%s is named: %s" % (node, text))
            c.wait_for(lambda w=network: problem(w, "n3") == "", 20, "n3 is right")
        c.apply(i, "kind: network\nname: whole\nuplink: eth1\nvlan: 20\nnodes: {n2: {bridge: br9}}\n")
        c.wait_for(lambda: "iptables" in problem("whole", "n2"), 20, "a node's own bridge is taken as it is")
        c.command(i, "delete", "network", "whole")
        c.apply(i, "kind: network\nname: nowhere\nuplink: eth9\n")
        c.wait_for(lambda: c.command(i, "network", "ls").stdout.count("interface 'eth9' does not exist") == 3, 20,
                   "each node is named")
        c.command(i, "delete", "network", "nowhere")
        self.assertEqual(self.create("till", extra="networks: [lan, tills, tagged]\n"), 3)
        rehearsed = "node n2 could not take over vm till: "  # its rehearsal fails a little later
        c.wait_for(lambda: len([p for p in self.problems() if ("n1" in p or "n2" in p) and rehearsed not in p]) == 3,
                   20, "status names them")
        c.wait_for(lambda: any(rehearsed in p and "tagged" in p for p in self.problems()), 60,
                   "the rehearsal fails for the same reason")
        c.kill_node(3)
        self.assertEqual(c.wait_for(lambda: c.runs_on("till", but=(3,)), 60, "it runs on"), 1)
        c.start(3)
        c.wait_formed()

    def test_cards_come_and_go(self):
        """While the guest runs, and whatever else is in it."""
        c = self.c
        i = c.leader() or 1
        self.define()
        cmdline = harness.CMDLINE + " kedge.cards kedge.ip=10.77.0.58/24"
        node = self.create("kiosk", cmdline=cmdline)
        c.wait_for(lambda: self.boot_of("10.77.0.58"), 40, "it answers")

        def cards(networks, names):
            c.apply(i, c.vm_yaml("kiosk", cmdline=cmdline, extra="networks: %s\n" % networks))
            c.wait_for(lambda: re.findall("cards=(.*?)\r?\n", self.console(node, "kiosk"))[-1:] == [names], 30,
                       "it has " + names)

        cards("[lan, tills]", "eth0 eth1")
        cards("[{network: tills, slot: 2}]", "eth1")
        cards("[lan, tills]", "eth0 eth1")
        tap = self.run_in(c.node(node).namespace, "ip", "-o", "link").stdout
        self.assertEqual(tap.count("alias kedge kiosk") + tap.count("master br9") - (node == 2), 2, tap)
        self.assertEqual(c.wait_for(lambda: c.runs_on("kiosk"), 10, "it counts"), node)
        self.assertEqual(len({line.boot for line in c.console("kiosk", node)}), 1, "it runs on all the while")


class Managed(Shop):
    """A network that the cluster makes, for guests that the shop's own network shall not see."""

    slow = True

    def test_two_nodes_one_network(self):
        c = self.c
        text = "kind: network\nname: back\nmanaged: true\n"
        for name, nodes in (("one", "n1, n2"), ("two", "n2")):
            text += c.with_agent(c.vm_yaml(name, extra="networks: [back]\n"
                                           "disks: [{name: root, size: 1MiB, replicas: %d, nodes: [%s]}]\n"
                                           % (nodes.count("n"), nodes)))
        c.wait_for(lambda: c.has_room() and not c.status(1)["problems"], 60, "every node runs VMs")
        c.wait_for(lambda: c.apply(1, text, check=False).returncode == 0, 30, "it is taken")
        for name in ("one", "two"):
            self.addCleanup(c.delete, name)
        nodes = [c.wait_for(lambda n=name: c.runs_on(n), 60, name + " runs") for name in ("one", "two")]
        self.assertEqual(nodes, [1, 2])
        addresses = [c.wait_for(lambda n=name: self.answers(n), 60, name + " has its address") for name in ("one", "two")]
        self.assertRegex(addresses[0], r"^10\.107\.1\.\d+$")

        def run(name, *argv):
            return c.command(1, "vm", "exec", name, "--", *argv, check=False)

        c.wait_for(lambda: run("one", "ping", "-c1", "-W1", addresses[1]).returncode == 0, 60, "they reach each other")
        self.assertEqual(run("one", "ping", "-c1", "-W10", "-s", "1400", addresses[1]).returncode, 0, "long ones too")
        rules = ("table bridge vpn {\nchain path {\ntype filter hook forward priority 0\n"
                 "meta length > 1300 counter drop\n}\n}\n")
        for n in c.nodes:  # or the kernel hands over many packets as one
            harness.ip("-n", n.namespace, "link", "set", "eth0", "gso_max_segs", "1")
        subprocess.run(["nsenter", "--net=/run/netns/" + c.hub, "nft", "-f", "-"], input=rules, text=True, check=True)
        c.wait_for(lambda: run("two", "true").returncode == 0, 60, "the second guest agent runs")
        self.assertEqual(run("two", "dd", "if=/dev/zero", "of=/www/long", "bs=1k", "count=200").returncode, 0)
        self.assertEqual(run("one", "timeout", "25", "wget", "-q", "-O", "/long", "http://%s/long" % addresses[1]).returncode,
                         0, "also where the path between the nodes loses large packets")
        self.run_in(c.hub, "nft", "delete", "table", "bridge", "vpn")
        self.assertIn(addresses[1], run("one", "nslookup", "two.back.internal", "10.107.1.1").stdout)
        self.assertEqual(run("one", "ping", "-c1", "-W10", PC).returncode, 0, "and the outside")
        self.assertFalse(self.pings(self.pc, addresses[0]), "which does not reach them")
        many = "".join(c.vm_yaml("v%d" % i, run=False, extra="networks: [back]\n") for i in range(256))
        self.assertIn("networks: network 'back' has no free address", c.apply(1, many, False).stderr)
        done = c.apply(1, c.vm_yaml("far", run=False, extra="networks: [{network: back, address: 10.9.9.9}]\n"), False)
        self.assertIn("address range for VMs does not include 10.9.9.9", done.stderr)
        done = c.apply(1, "kind: network\nname: other\nmanaged: true\nsubnet: 10.107.0.0/16\n", False)
        self.assertIn("overlaps that of another network", done.stderr)
        done = c.apply(1, "kind: network\nname: other\nmanaged: true\nsubnet: 10.77.0.0/16\n", False)
        self.assertIn("overlaps a node's address", done.stderr)
        for other in ("managed: true\nsubnet: 10.9.0.0/24\n", "managed: true\nnumber: 7\n", "uplink: eth0\n"):
            self.assertIn("while VMs use the network", c.apply(1, "kind: network\nname: back\n" + other, False).stderr)
        c.kill_node(nodes[0])
        c.wait_for(lambda: c.runs_on("one", but=(nodes[0],)), 60, "its node has died: it runs on another one")
        c.wait_for(lambda: c.command(2, "vm", "exec", "two", "--", "ping", "-c1", "-W1", addresses[0],
                                     check=False).returncode == 0, 60, "and answers at the same address")
        c.wait_for(lambda: c.command(2, "vm", "exec", "one", "--", "true"), 60, "its guest agent runs")
        # The guests ignore the MTU from DHCP. Full-size frames must still pass between them on one node.
        c.command(2, "vm", "exec", "one", "--", "timeout", "25", "wget", "-q", "-O", "/long", "http://%s/long" % addresses[1])
        c.start(nodes[0])
        c.wait_formed()


class WithoutEmbeddedLibvirt(unittest.TestCase):
    def test_a_managed_network_serves_addresses(self):
        """Only the embedded driver creates the directory of the DHCP server's files by itself."""
        with stand_ins.Cluster(1, namespaces=True, name=type(self).__name__) as c:
            # The harness may have created it for a cached capabilities file.
            shutil.rmtree(c.node(1).dir + "/libvirt", ignore_errors=True)
            c.apply(1, "kind: network\nname: back\nmanaged: true\nencrypt: false\n")
            sockets = ["nsenter", "--net=/run/netns/" + c.node(1).namespace, "ss", "-Hlun", "sport = :67"]
            c.wait_for(lambda: subprocess.check_output(sockets), 10, "the DHCP server listens")


if __name__ == "__main__":
    harness.main()
