#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A router VM serves a guest on another node, and its own node, through a live migration and a failover."""
import os
import pathlib
import re
import subprocess
import sys
import textwrap

import disks
import harness
from test_networks import PC, ROUTER, Shop

sys.path.append(os.path.join(harness.ROOT, "tests"))
import cache  # noqa: E402

OUTSIDE = "10.77.0.60"  # of the router
WRAPPER = "#!/bin/busybox sh\n/bin/busybox mount -t devtmpfs none /dev\n/bin/busybox sh /script &\nexec /init\n"
AWAIT = "until [ -e /sys/class/net/%s ] && [ -e /bin/sleep ]; do /bin/busybox sleep 1; done; export PATH=/bin\n"
CLIENT = AWAIT % "eth0" + "while sleep 1; do timeout 3 wget -q -O /dev/null http://%s:8080/; done\n" % PC


class RouterCase(Shop):
    patience_s = 120

    def wait(self, condition, what):
        return self.c.wait_for(condition, self.patience_s, what, poll=0.5)

    def scripted(self, name, script, extra, cmdline=""):
        """A small Linux guest that runs @script."""
        root = pathlib.Path(self.c.root, name + ".d")
        root.mkdir()
        (root / "script").write_text(script)
        (root / "wrapper").write_text(WRAPPER)
        (root / "wrapper").chmod(0o755)
        added = subprocess.run(["cpio", "--quiet", "-o", "-H", "newc"], input=b"script\nwrapper\n", cwd=root,
                               capture_output=True, check=True).stdout
        (root / "initrd.img").write_bytes(pathlib.Path(harness.GUEST, "initrd.img").read_bytes() + added)
        (root / "vmlinuz").symlink_to(os.path.realpath(harness.GUEST + "/vmlinuz"))
        return self.c.vm_yaml(name, cmdline="%s rdinit=/wrapper %s" % (harness.CMDLINE, cmdline), extra=extra,
                              guest=str(root))

    def start_client(self):
        """It runs on n3, and requests a page from the computer every second."""
        self.log = pathlib.Path(self.c.root, "requests")
        pathlib.Path(self.c.root, "index.html").write_text("page")
        with self.log.open("w") as log:
            server = subprocess.Popen(["nsenter", "--net=/run/netns/" + self.pc, "busybox", "httpd", "-f", "-v", "-p",
                                       "8080", "-h", self.c.root], stderr=log)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        self.c.apply(1, self.scripted("till", CLIENT, "networks: [shop]\nplacement: {nodes: [n3]}\n"))
        return self.wait(lambda: re.search(r"10\.20\.0\.\d+", self.answers("till") or ""),
                         "the router has leased an address")[0]

    def is_served(self, source, when):
        def count():
            return len(re.findall(re.escape(source) + r"\]?:\d+: response:200", self.log.read_text()))

        before = count()
        self.wait(lambda: count() >= before + 2, "requests arrive from %s %s" % (source, when))

    def router_node(self):
        return self.c.node(self.c.vm(self.c.leader(), "router")["node"]).number

    def migrate(self):
        self.c.command(1, "vm", "move", "router", "--to", "n%d" % (3 - self.router_node()), timeout=600)


class SmallRouter(RouterCase):
    """The small guest has no NAT, so the nodes and the computer have routes through it."""

    slow = True
    script = AWAIT % "eth1" + textwrap.dedent("""\
        ip addr add 10.20.0.1/24 dev eth1; ip link set eth1 up; echo 1 >/proc/sys/net/ipv4/ip_forward
        printf 'start 10.20.0.100\\nend 10.20.0.199\\ninterface eth1\\nlease_file /leases\\n' >/dhcp; touch /leases
        printf 'option subnet 255.255.255.0\\noption router 10.20.0.1\\n' >>/dhcp; udhcpd -f /dhcp
        """)

    def all_reach(self, address, when, but=None):
        self.is_served(address, when)
        for n in self.c.nodes:
            if n.number != but:
                self.wait(lambda n=n: self.pings(n.namespace, address), "%s reaches the guest %s" % (n.name, when))

    def detours(self, node):
        return self.run_in(self.c.node(node).namespace, "ip", "route", "show", "proto", "75").stdout

    def test_routes_for_a_guest_and_its_own_node(self):
        c = self.c
        c.wait_ready()
        harness.ip("-n", self.pc, "route", "add", "10.20.0.0/24", "via", OUTSIDE)
        for n in c.nodes:
            harness.ip("-n", n.namespace, "route", "add", "default", "via", OUTSIDE)
        c.apply(1, "kind: network\nname: shop\nmanaged: true\ngateway: false\n" + self.scripted(
            "router", self.script, "placement: {nodes: [n1, n2]}\n"
            "networks: [{network: lan, address: %s, forwards: true}, "
            "{network: shop, address: 10.20.0.1, forwards: true}]\n" % OUTSIDE, "kedge.ip=%s/24" % OUTSIDE))
        till = self.start_client()
        self.all_reach(till, "at first")

        first = self.router_node()
        self.migrate()
        self.all_reach(till, "after the migration")
        self.assertEqual(self.detours(first), "")

        second = self.router_node()
        c.kill(second)
        self.assertIn(OUTSIDE, self.detours(second))
        c.start(second)
        c.wait_formed()
        self.all_reach(till, "after a restart of kedged")

        self.wait(lambda: c.vm(c.leader(), "router")["state"] == "running", "it runs")
        second = self.router_node()
        c.kill_node(second)
        self.all_reach(till, "after the failover", but=second)


class Declared(Shop):
    slow = True
    needs_linux = False

    def test_a_declared_gateway_endangers_the_quorum(self):
        """The switch routes in the guest's place, as if that used a virtual MAC address."""
        c = self.c
        self.run_in(c.hub, "sh", "-c", "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects")
        for own, peer in (2, 3), (3, 2):
            harness.ip("-n", c.node(own).namespace, "route", "add", c.node(peer).host, "via", ROUTER)
        self.create("router", extra="networks: [{network: lan, address: %s, forwards: true}]\n" % ROUTER +
                    "placement: {nodes: [n1]}\n")
        self.until(lambda: any("through vm router" in a["text"] for a in c.alerts_with("quorum-at-risk")),
                   "the alert names the router")

    def test_a_dry_run_names_replaced_nics(self):
        c = self.c
        for n in c.nodes:
            harness.ip("-n", n.namespace, "link", "add", "eno2", "up", "type", "veth", "peer", "name", "eno3")
            harness.ip("-n", n.namespace, "link", "set", "eno3", "up")
        network = "{kind: network, name: %s, uplink: %s}"
        c.apply(1, network % ("tills", "eno2") + "\n---\n" + network % ("same", "eno2") + "\n" +
                c.vm_yaml("idle", run=False, extra="networks: [tills]\n"))
        self.create("till", extra="networks: [tills]\n")

        def named(text):
            done = c.apply(1, text, True, "--dry-run")
            return re.findall(r"(\w+) gets a new NIC", done.stdout + done.stderr)

        self.assertEqual(named(network % ("tills", "eno3")), ["till"])
        self.assertEqual(named(network % ("tills", "eno2, description: other")), [])
        for nic, expected in (("lan", ["till"]), ("{network: tills, mac: '52:54:00:00:00:09'}", ["till"]),
                              ("same", []), ("tills, lan", []), ("{network: tills, forwards: true}", [])):
            self.assertEqual(named(c.vm_yaml("till", extra="networks: [%s]\n" % nic)), expected, nic)


class Guide(RouterCase):
    """The documents of docs/guides/router.md."""

    slow = True
    step_needs = ("debian-image",)
    patience_s = 1200

    def prioritize_router(self):
        """With a small share, its services time out while it boots."""
        autogroup = pathlib.Path("/proc/%d/autogroup" % self.wait(lambda: self.c.qemus("router"), "QEMU runs")[0].pid)
        if autogroup.exists():
            autogroup.write_text("-12")

    def test_nat_and_dhcp_through_a_migration_and_a_failover(self):
        c = self.c
        guide = pathlib.Path(harness.ROOT, "docs/guides/router.md").read_text()
        guide = guide.replace("192.168.1.2", OUTSIDE).replace("192.168.1.1", ROUTER)
        documents, user_data = map(textwrap.dedent, re.findall(r"```\w+\n(.*?) *```", guide, re.DOTALL)[:2])
        pathlib.Path(c.root, "user-data").write_text(user_data)
        subprocess.run([os.path.join(harness.ROOT, "deploy/debian-image.sh"), "--release", "trixie", "--out",
                        cache.DEBIAN_IMAGE], check=True)
        self.wait(c.has_room, "all nodes have reported their disks")
        c.command(1, "image", "add", "debian-13", cache.DEBIAN_IMAGE, timeout=300)
        c.apply(1, documents + "placement: {nodes: [n1, n2]}\n")
        self.prioritize_router()
        self.start_client()
        self.is_served(OUTSIDE, "at first")
        self.wait(lambda: "finished at" in self.console(self.router_node(), "router"), "cloud-init has finished")

        self.migrate()
        self.is_served(OUTSIDE, "after the migration")

        node = self.router_node()
        self.wait(lambda: disks.is_whole(c, node, "router.root"), "both replicas are in sync")
        c.kill_node(node)
        self.prioritize_router()
        self.is_served(OUTSIDE, "after the failover")


if __name__ == "__main__":
    harness.main()
