#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Real guests on nodes whose network state changes: firewall reloads, restarts, deleted devices and pulled cables."""
import json
import os
import signal

import harness
import previous_release
import test_networks
from test_networks import PC

MANAGED = "kind: network\nname: back\nmanaged: true\nencrypt: false\n"


class Case(test_networks.Shop):
    def on(self, node, command):
        done = self.run_in(self.c.node(node).namespace, "sh", "-c", command)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def wait_event(self, name, text):
        def found():
            events = self.c.kedge(1, "events", "--limit", "500")["events"]
            return any(e["object"] == name and text in e["text"] for e in events)

        self.c.wait_for(found, 90, "%s has the event '%s'" % (name, text))

    def wait_ping(self, namespace, address):
        self.c.wait_for(lambda: self.pings(namespace, address), 60, "%s reaches %s" % (namespace, address))


class SingleNode(Case):
    """The guest of a single node keeps running while kedged is down."""

    slow = True
    nodes = 1

    def devices(self, vm):
        return [d["ifname"] for d in json.loads(self.on(1, "ip -j link")) if d.get("ifalias") == "kedge " + vm]

    def test_a_guest_in_lan(self):
        c, address = self.c, "10.77.0.50"
        cmdline = harness.CMDLINE + " kedge.cards kedge.ip=%s/24" % address

        def change(extra):
            c.wait_for(lambda: c.apply(1, c.vm_yaml("till", cmdline=cmdline, extra=extra), False).returncode == 0,
                       60, "the change is accepted")

        def is_closed():
            return self.pings(self.pc, address) and not self.boot_of(address)

        c.create("till", cmdline=cmdline)
        boot = c.wait_for(lambda: self.boot_of(address), 90, "port 80 is open")
        change("firewall: [{from: any, ports: [22]}]\n")
        c.wait_for(lambda: "dport 22" in self.on(1, "nft list ruleset") and is_closed(), 60, "port 80 is closed")
        self.on(1, "nft flush ruleset")
        self.assertFalse(self.boot_of(address), "a flush opens no port, not even briefly")
        self.wait_event("n1", "nftables rules")

        self.wait_ping(c.node(1).namespace, address)
        route = self.on(1, "ip route show " + address)
        c.kill(1)
        self.on(1, "nft flush ruleset")
        c.wait_for(is_closed, 30, "the guest runs behind its firewall while kedged is down")
        c.start(1)
        change("firewall: []\n")
        c.wait_for(lambda: self.boot_of(address) == boot, 90, "the new kedged controls the rules")
        self.assertEqual(self.on(1, "ip route show " + address), route)
        self.wait_ping(c.node(1).namespace, address)
        c.wait_for(lambda: self.answers("till") == address, 30, "the new kedged reports the address")

        for damage in "true", "ip route del {0}; ip neigh flush to {0} nud permanent":  # release 0.4 may do the latter
            c.signal(1, "kedged", signal.SIGTERM)
            c.node(1).kedged.wait()
            self.assertEqual(self.on(1, "ip route show " + address), route)
            harness.ip("-n", self.pc, "link", "set", "eth0", "down")  # the guest must have no reason to send ARP
            self.on(1, damage.format(address))
            c.start(1)
            c.wait_formed()
            self.wait_ping(c.node(1).namespace, address)
        harness.ip("-n", self.pc, "link", "set", "eth0", "up")

        change("networks: [{network: lan, slot: 2}]\n")
        c.wait_for(lambda: not self.answers("till"), 60, "the address of the removed NIC is gone")
        device, = self.devices("till")
        self.on(1, "ip link del " + device)
        self.wait_event("n1", "NIC of VM till")
        c.wait_for(lambda: self.devices("till") == [device], 30, "the device is recreated")

    def test_a_nic_that_cannot_be_replaced_is_an_alert(self):
        c = self.c

        def alerts():
            return [a["text"] for a in c.alerts_with("nic-not-applied")]

        text = "{kind: vm, name: bios, memory: 64MiB, disks: [{name: root, size: 4MiB, replicas: 1}]}"
        c.wait_for(lambda: c.apply(1, text), 60, "a VM without an operating system is accepted")
        c.command(1, "wait", "vm", "bios", "--timeout", "60s", timeout=90)
        self.on(1, "ip link del " + self.devices("bios")[0])
        self.assertIn("did not release the NIC", c.wait_for(alerts, 60, "the alert")[0])
        os.kill(c.qemu("bios", 1).pid, signal.SIGKILL)
        c.wait_for(lambda: self.devices("bios") and not alerts(), 60, "a restart brings the NIC back")

    def test_an_ejected_nic_is_replaced(self):
        c = self.c
        c.wait_for(lambda: c.apply(1, c.with_agent(c.vm_yaml("web"))), 60, "the VM is accepted")
        self.addCleanup(c.delete, "web")

        def shell(command):
            return c.command(1, "vm", "exec", "web", "--", "sh", "-c", command).stdout

        before = c.wait_for(lambda: shell("cat /sys/class/net/eth0/ifindex"), 90, "the guest has its NIC")
        shell("echo 0 >$(dirname $(grep -l 0000:01:00 /sys/bus/pci/slots/*/address))/power")
        c.wait_for(lambda: shell("cat /sys/class/net/eth0/ifindex") != before, 60, "it has another one")
        self.wait_event("n1", "NIC of VM web")

    def attach_host(self, name, subnet):
        """A host at subnet.66 behind the node's new interface @name, with the node as its router."""
        namespace = "%s-%s" % (self.c.tag, name)
        harness.ip("netns", "add", namespace)
        self.on(1, "ip link add %s up type veth peer name eth0 netns %s" % (name, namespace))
        harness.ip("-n", namespace, "addr", "add", subnet + ".66/24", "dev", "eth0")
        harness.ip("-n", namespace, "link", "set", "eth0", "up")
        harness.ip("-n", namespace, "route", "add", "default", "via", subnet + ".1")
        return namespace

    def test_the_node_does_not_route_for_the_lan(self):
        c = self.c
        guest = self.attach_host("guest0", "10.107.1")
        self.attach_host("office0", "10.98.0")
        self.on(1, "ip addr add 10.98.0.1/24 dev office0 && echo 0 >/proc/sys/net/ipv4/ip_forward")
        harness.ip("-n", self.pc, "route", "add", "default", "via", c.node(1).host)
        c.wait_for(lambda: c.apply(1, MANAGED, False).returncode == 0, 60, "the network is accepted")
        c.wait_for(lambda: "10.107.1.1/" in self.on(1, "ip addr"), 60, "the gateway exists")
        self.on(1, "ip link set guest0 master kn1")
        self.wait_ping(guest, PC)
        self.wait_ping(guest, "10.98.0.66")
        self.on(1, "nft flush ruleset")
        self.wait_ping(guest, test_networks.ROUTER)  # which has no route back, so this needs NAT
        for address in ("10.107.1.66", "10.107.1.1", "10.98.0.66"):
            self.assertFalse(self.pings(self.pc, address), address)
        self.on(1, "echo 1 >/proc/sys/net/ipv4/ip_forward")
        self.wait_ping(self.pc, "10.98.0.66")
        self.assertFalse(self.pings(self.pc, "10.107.1.66"), "also on a node that is meant to be a router")

        c.apply(1, c.vm_yaml("idle", run=False, extra="networks: [back]\n"))
        alert, = c.wait_for(lambda: c.alerts_with("network-unencrypted"), 60,
                            "the missing encryption is reported")
        self.assertIn("kernel", alert["remedy"], "wireguard-tools may be installed already")


class Carrier(Case):
    slow = True

    def test_a_vm_leaves_a_node_without_carrier(self):
        c, address = self.c, "10.99.0.57"
        harness.ip("-n", c.hub, "link", "add", "br9", "up", "type", "bridge")
        harness.ip("-n", c.hub, "addr", "add", "10.99.0.100/24", "dev", "br9")
        for n in c.nodes:
            harness.ip("-n", c.hub, "link", "add", "cable%d" % n.number, "up", "master", "br9", "type", "veth",
                       "peer", "name", "eth1", "netns", n.namespace)
            self.on(n.number, "ip link set eth1 up")
        c.wait_for(lambda: c.apply(1, "kind: network\nname: tills\nuplink: eth1\n", False).returncode == 0, 60,
                   "the network is accepted")
        node = c.create("till", cmdline=harness.CMDLINE + " kedge.ip=%s/24" % address,
                        extra="networks: [tills]\ndisks: [{name: root, size: 1MiB}]\n")
        self.wait_ping(c.hub, address)
        harness.ip("-n", c.hub, "link", "set", "cable%d" % node, "down")
        c.wait_for(lambda: any("'eth1' has no carrier" in a["text"] for a in c.status(1)["alerts"]), 60,
                   "status names the cause")
        c.wait_for(lambda: c.runs_on("till", but=(node,)), 180, "the VM has moved")
        self.wait_ping(c.hub, address)
        self.wait_event("till", "no carrier")


class Upgrade(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def setUpClass(cls):
        cls.cluster = previous_release.Cluster(3, cls.__name__, namespaces=True)

    def switch(self, i, source):
        """Restart a node with other programs, and check the overlay once it has recreated its tunnel."""
        c = self.c
        previous_release.install(c.node(i), source)
        c.kill(i)
        self.on(i, "ip link del kv1")
        c.start(i)
        c.wait_for(lambda: "_locked_" in self.on(i, "nft list tables"), 60, "the tables are locked")
        self.wait_connected()

    def wait_connected(self):
        for node in self.c.nodes:
            self.wait_ping(node.namespace, "10.107.1.%d" % (254 - node.number % 3))

    def test_a_managed_network_spans_both_releases(self):
        c = self.c
        c.wait_for(lambda: c.apply(1, MANAGED, False).returncode == 0, 60, "the network is accepted")
        self.wait_connected()
        self.switch(1, harness.BUILD)
        self.switch(1, previous_release.folder())
        for i in (1, 2, 3):
            self.switch(i, harness.BUILD)


if __name__ == "__main__":
    harness.main()
