#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The numbers, subnets and addresses that networks and NICs may have."""
import harness

KEY = "xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg="


def network(name, fields="managed: true"):
    return "---\n{kind: network, name: %s, %s}\n" % (name, fields)


def vm(name, nics, fields=""):
    return "---\n{kind: vm, name: %s, memory: 64MiB, run: false, networks: [%s], %s}\n" % (name, nics, fields)


def vpn(name, subnet):
    return ("---\n{kind: secret, name: key, value: '%s'}\n---\n{kind: vpn, name: hq, network: %s, secret: key, peers: "
            "[{name: hq, public-key: '%s', endpoint: '192.0.2.1:51820', subnets: [%s]}]}\n" % (KEY, name, KEY, subnet))


class Case(harness.ClusterCase):
    nodes = 1

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(cls.nodes, namespaces=True, name=cls.__name__)

    def plan(self, text, *args):
        return self.c.apply(1, text, False, "--dry-run", *args)

    def accepted(self, text, *args):
        done = self.plan(text, *args)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout + done.stderr

    def refused(self, text, why, *args):
        done = self.plan(text, *args)
        self.assertNotEqual(done.returncode, 0, text)
        self.assertIn(why, done.stderr)

    def stored(self, kind, name):
        return self.c.kedge(1, "get", kind, name, json=False).replace('"', "")


class Documents(Case):
    def test_an_address_belongs_to_its_segment(self):
        nic = "{network: %s, address: 192.168.0.10}"
        self.c.apply(1, network("cell1", "uplink: eno2") + network("cell2", "uplink: eno2, vlan: 20") +
                     network("same", "uplink: eno2.20") + network("office", "uplink: eth0") +
                     vm("plc1", nic % "cell1") + vm("plc2", nic % "cell2") + vm("plc3", nic % "lan"))
        for name, owner in (("cell1", "plc1"), ("same", "plc2"), ("office", "plc3")):
            self.refused(vm("twin", nic % name), "VM '%s' already has the address" % owner)
        self.refused(network("cell2", "uplink: eno2"), "two VMs in the same segment")
        other = "{network: %s, address: 192.168.0.11}"
        self.refused(vm("a", other % "cell2") + vm("b", other % "same"), "an earlier VM")
        self.accepted(vm("a", other % "cell1" + "," + other % "cell2"))
        self.refused(vm("a", other % "same" + "," + other % "cell2"), "two NICs have the same address")
        balancer = "---\n{kind: load-balancer, name: lb, network: %s, address: %s, ports: [80], match-labels: {a: b}}\n"
        self.refused(balancer % ("same", "192.168.0.10"), "a VM has the address")
        self.accepted(network("cell3", "uplink: eno3") + balancer % ("cell3", "192.168.0.10"))
        self.refused(vm("a", other % "cell2") + balancer % ("same", "192.168.0.11"), "a load balancer already has")

    def test_extra_addresses_are_shared_on_request(self):
        nic = "{network: lan, extra-addresses: [%s]}"
        self.c.apply(1, vm("ka1", nic % "10.77.0.70/32") + vm("ka2", nic % "10.77.0.70, 10.77.0.128/28") +
                     vm("fixed", "{network: lan, address: 10.77.0.71}"))
        self.refused(vm("x", "{network: lan, address: 10.77.0.70}"), "VM 'ka1' already has")
        for address, why in (("10.77.0.71", "VM 'fixed' already has"), ("10.77.0.1", "belongs to a node"),
                             ("10.77.0.5/24", "host bits"), ("router", "invalid IP"), ("0.0.0.0/0", "not a valid")):
            self.refused(vm("x", nic % address), why)
        self.c.apply(1, network("pool", "managed: true, subnet: 10.8.0.0/24") +
                     vm("vip", "{network: pool, extra-addresses: [10.8.0.2, 10.8.0.4]}"))
        self.c.apply(1, vm("next", "pool"))
        self.assertIn("address: 10.8.0.3", self.stored("vm", "vip"))
        self.assertIn("address: 10.8.0.5", self.stored("vm", "next"))

    def test_only_an_admin_grants(self):
        context = ("--context", self.c.root + "/operator")
        self.c.command(1, "cert", "issue", "otto", "--role", "operator", "--output", context[1])
        granted = "{network: lan, forwards: true, extra-addresses: [10.77.0.80, 10.77.0.81]}"
        for nic in ("{network: lan, forwards: true}", "{network: lan, extra-addresses: [10.77.0.80]}"):
            self.refused(vm("fw", nic), "only an admin", *context)
            self.refused("{kind: vm-set, name: fws, count: 0, template: {memory: 64MiB, networks: [%s], disks: "
                         "[{name: root, size: 16MiB}]}}" % nic, "only an admin", *context)
        self.c.apply(1, vm("fw", granted) + network("dmz", "uplink: eno4"))
        self.accepted(vm("fw", granted.replace("10.77.0.80, ", ""), "vcpus: 2"), *context)
        self.refused(vm("fw", granted.replace(".81", ".82")), "only an admin", *context)
        self.refused(vm("fw", granted.replace("lan", "dmz")), "only an admin", *context)

    def test_a_network_without_a_gateway(self):
        bare = "managed: true, gateway: false"
        first = "{network: %s, address: 10.77.0.1/24}"
        self.c.apply(1, network("bare", bare) + network("left", bare + ", subnet: 10.77.0.0/24") +
                     network("right", bare + ", subnet: 10.77.0.0/24") + vm("till", "bare, left") +
                     vm("r1", first % "left") + vm("r2", first % "right"))
        self.assertNotIn("address", self.stored("vm", "till"))
        self.assertNotIn("subnet", self.stored("network", "bare"))
        self.refused(vm("x", first % "left"), "VM 'r1' already has")
        self.refused(vm("x", "{network: left, address: 10.78.0.1}"), "address range")
        self.refused(network("bare"), "cannot change")
        self.refused(network("x", "uplink: eno2, gateway: false"), "only a managed network")
        self.refused(vpn("left", "172.20.0.0/16"), "run the VPN in its router VM")
        self.refused("{kind: load-balancer, name: x, address: 10.77.0.90, backend-network: left, ports: [80], "
                     "match-labels: {a: b}}", "forward the port in its router VM")
        self.assertIn("can open no connections in bare", self.accepted(vm("x", "bare", "internal: true")))
        self.assertNotIn("no connections", self.accepted(vm("x", "left", "internal: true")))

    def test_numbers_are_unique(self):
        self.c.apply(1, network("last", "managed: true, number: 9999, subnet: 10.6.0.0/24"))
        copy = self.stored("network", "last")
        self.accepted(copy)
        self.refused(copy.replace("name: last", "name: copy").replace("10.6.0", "10.6.1"), "has the number 9999")
        self.refused(network("a", "managed: true, number: 77") + network("b", "managed: true, number: 77"), "number 77")
        self.accepted(network("wraps"))
        self.c.command(1, "delete", "network", "last")

    def test_the_settings_of_lan(self):
        c = self.c
        self.refused(network("lan", "uplink: eno2"), "lan is built in")
        self.refused(network("lan", "managed-range: 172.28.0.0/25"), "invalid range")
        self.refused(network("lan", "managed-range: 127.0.0.0/8"), "invalid range")
        self.refused(network("x", "managed: true, managed-range: 172.28.0.0/16"), "document of the network lan")
        c.apply(1, network("lan", "dhcp: false, managed-range: 172.28.4.0/24") + network("ranged"))
        self.assertIn("subnet: 172.28.4.0/24", self.stored("network", "ranged"))
        self.refused(network("full"), "no free subnet")
        self.assertEqual([n["name"] for n in c.kedge(1, "network", "ls")["networks"]].count("lan"), 1)
        c.apply(1, network("lan", "dhcp: true"))
        self.assertNotIn("managed-range", self.stored("network", "lan"))


class Routes(Case):
    slow = True
    nodes = 2

    def test_routes_and_peers_are_avoided_refused_and_reported(self):
        c, inside = self.c, ("-n", self.c.node(2).namespace)
        c.apply(1, network("old", "managed: true, number: 1, subnet: 10.30.0.0/24"))
        harness.ip(*inside, "link", "add", "eno2", "up", "type", "veth", "peer", "name", "nas")
        harness.ip(*inside, "addr", "add", "10.30.0.200/24", "dev", "eno2")
        harness.ip(*inside, "addr", "add", "10.31.0.200/16", "dev", "eno2")
        for route in ("default", "10.107.2.128/25", "10.40.0.0/16"):
            harness.ip(*inside, "route", "add", route, "via", "10.77.0.254")
        self.until(lambda: "10.40.0.0/16" in self.accepted(network("x", "managed: true, subnet: 10.40.1.0/24")),
                   "a wider route is a warning")
        alert = self.until(lambda: c.alerts_with("network-overlap"), "the later overlap is reported")[0]
        self.assertIn("overlaps 10.30.0.0/24 of interface eno2 on node n2", alert["text"])
        self.accepted(self.stored("network", "old"))
        self.refused(network("x", "managed: true, subnet: 10.31.5.0/24"), "interface eno2 on node n2")
        self.refused(network("x", "managed: true, subnet: 10.107.2.0/24"), "a route on node n2")
        self.accepted(network("x", "managed: true, gateway: false, subnet: 10.31.5.0/24"))
        c.apply(1, network("auto"))
        self.assertIn("subnet: 10.107.3.0/24", self.stored("network", "auto"))

        self.refused(vpn("auto", "10.30.0.0/24"), "is part of network 'old'")
        self.assertIn("into the tunnel", self.accepted(vpn("auto", "10.77.0.0/24")))
        c.apply(1, vpn("auto", "10.0.0.0/8, 172.27.3.0/24"))
        self.refused(network("x", "managed: true, subnet: 172.27.3.0/24"), "peer hq of vpn hq")
        c.apply(1, network("beside"))
        self.assertIn("subnet: 172.27.4.0/24", self.stored("network", "beside"))

        harness.ip(*inside, "link", "del", "eno2")
        self.until(lambda: not c.alerts_with("network-overlap"), "the alert clears")


if __name__ == "__main__":
    harness.main()
