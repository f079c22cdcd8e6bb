#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The recorded addresses of a Linux guest follow what it has."""
import harness
from test_networks import PC, Shop

FIRST, SECOND, FOREIGN = "10.77.0.57", "10.77.0.58", "192.168.9.9"


class Addresses(Shop):
    slow = True

    def start_vm(self, extra="networks: [lan]\n", guest=harness.LINUX_GUEST):
        c = self.c
        text = c.with_agent(c.vm_yaml("till", cmdline=harness.CMDLINE + " kedge.ip=%s/24" % FIRST, extra=extra,
                                      memory="256MiB", guest=guest), guest)
        c.wait_for(lambda: c.apply(1, text, check=False).returncode == 0, 60, "it is accepted")
        self.addCleanup(c.delete, "till")
        c.wait_for(lambda: c.command(1, "vm", "exec", "till", "--", "true", check=False).returncode == 0, 120,
                   "it boots")
        self.inside("arping -U -c 1 -I eth0 " + FIRST)
        self.expect(FIRST)

    def inside(self, script):
        self.c.command(1, "vm", "exec", "till", "--", "/bin/sh", "-c", script + "; true")

    def expect(self, *addresses):
        self.c.wait_for(lambda: self.c.leader() and self.answers("till") == ", ".join(addresses), 60, str(addresses))

    def reports(self):
        events = self.c.kedge(self.c.leader(), "events", "--limit", "500")["events"]
        return sum(e["object"] == "till" and ("reachable" in e["text"] or "IP address" in e["text"]) for e in events)

    def test_replaced_addresses_expire_in_any_subnet_and_family(self):
        self.start_vm(guest=harness.DEMO_GUEST)  # the minimal kernel lacks IPv6
        self.inside("ip addr add %s/24 dev eth0; arping -U -c 1 -I eth0 %s; ip addr add fd00::a/64 dev eth0; sleep 3; "
                    "ping -c 1 -W 1 fd00::1" % (FOREIGN, FOREIGN))
        self.expect(FIRST, FOREIGN, "fd00::a")
        self.inside("ip addr flush dev eth0 scope global; ip addr add fd00::b/64 dev eth0; ip addr add %s/24 dev eth0; "
                    "arping -U -c 1 -I eth0 %s; sleep 3; ping -c 1 -W 1 fd00::1" % (SECOND, SECOND))
        self.expect(SECOND, "fd00::b")

    def test_a_quiet_guest_keeps_its_addresses(self):
        c = self.c
        self.start_vm()
        self.inside("ip addr add %s/24 dev eth0; arping -U -c 1 -I eth0 %s" % (FOREIGN, FOREIGN))
        self.expect(FIRST, FOREIGN)
        reports, node = self.reports(), c.runs_on("till")
        c.kill(node)
        c.start(node)
        c.wait_formed()
        c.holds_for(lambda: self.reports() == reports, 20, "a restart of kedged changes nothing")
        c.command(1, "vm", "move", "till", "--to", "n%d" % (node % 3 + 1), timeout=120)
        c.holds_for(lambda: self.reports() == reports, 20, "nor does a migration")
        self.expect(FIRST, FOREIGN)
        node = c.runs_on("till")
        c.kill_node(node)
        c.wait_for(lambda: c.runs_on("till", but=(node,)), 60, "it fails over")
        self.expect(FIRST)
        c.start(node)
        c.wait_formed()

    def test_a_router_is_not_credited_with_the_hosts_behind_it(self):
        self.start_vm("networks: [{network: lan, forwards: true}]\n")
        self.inside("echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv4/conf/eth0/proxy_arp; "
                    "ip route add 10.77.0.70 dev lo; ip addr add %s/24 dev eth0" % SECOND)
        for address in ("10.77.0.70", SECOND):
            done = self.run_in(self.pc, "busybox", "arping", "-f", "-w", "10", "-I", "eth0", "-s", PC, address)
            self.assertEqual(done.returncode, 0, address)
        self.expect(FIRST, SECOND)


if __name__ == "__main__":
    harness.main()
