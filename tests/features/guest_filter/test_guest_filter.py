#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A Linux guest of a managed network, two nodes in namespaces, and stand-in servers on a computer in their LAN."""
import json
import subprocess
import sys
import unittest

import harness
from test_networks import PC, Shop

NFS, SMB, TANG, SYSLOG, EXPORTER = 2049, 445, 7500, 6514, 9100
SERVER = """
import select, socket, sys
servers = [socket.create_server((sys.argv[1], int(port))) for port in sys.argv[2:]]
while True:
    for server in select.select(servers, [], [])[0]:
        server.accept()[0].close()
"""


class Table(unittest.TestCase):
    def test_the_kernel_knows_a_target_while_it_is_defined(self) -> None:
        with harness.NoGuests(1, namespaces=True, name="trusted") as c:
            nas = c.node(1).host.rpartition(".")[0] + ".222"  # in the cluster's own network

            def is_blocked() -> bool:
                return nas in subprocess.check_output(c.node(1).inside(["nft", "list", "ruleset"]), text=True)

            c.apply(1, "{kind: network, name: back, managed: true, encrypt: false}")
            self.assertFalse(is_blocked())
            c.apply(1, "{kind: backup-target, name: nas, type: nfs, url: 'nfs://%s/backups'}" % nas)
            c.wait_for(is_blocked, 60, "the target is blocked")
            c.command(1, "delete", "backup-target", "nas")
            c.wait_for(lambda: not is_blocked(), 60, "the target is free")


class Filter(Shop):
    slow = True
    nodes = 2

    def serve(self, namespace: str, address: str, *ports: int) -> None:
        server = subprocess.Popen(["nsenter", "--net=/run/netns/" + namespace, sys.executable, "-c", SERVER, address,
                                   *map(str, ports)])
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)

    def define(self, extra: str = "") -> None:
        self.c.apply(1, self.c.with_agent(self.c.vm_yaml(
            "app", extra="project: shop\nplacement: {nodes: [n1]}\nnetworks: [back]\n" + extra)))

    def connects(self) -> set[str]:
        script = "".join("(timeout 3 nc %s %d </dev/null >/dev/null 2>&1 && echo %s) & " % (*target, name)
                         for name, target in self.targets.items())
        return set(self.c.command(1, "vm", "exec", "app", "--", "/bin/sh", "-c", script + "wait",
                                  check=False).stdout.split())

    def reach(self, name: str) -> dict:
        return json.loads(self.c.command(1, "vm", "reach", "app", "%s:%d" % self.targets[name], "--json",
                                         check=False).stdout)

    def expect(self, names: str) -> None:
        """A change takes a moment to reach the kernel. Then the diagnosis must agree with the guest."""
        wanted = set(names.split())
        self.until(lambda: self.connects() == wanted, "the guest reaches exactly " + names)
        self.assertEqual({name for name in self.targets if self.reach(name)["reachable"] == "yes"}, wanted)

    def test_what_a_guest_reaches(self) -> None:
        c, (own, other) = self.c, self.c.nodes
        self.targets = {"nfs": (PC, NFS), "smb": (PC, SMB), "keys": (PC, TANG), "audit": (PC, SYSLOG),
                        "own": (own.host, own.port), "other": (other.host, other.port), "tool": (other.host, EXPORTER)}
        self.serve(self.pc, PC, NFS, SMB, TANG, SYSLOG)
        self.serve(other.namespace, other.host, EXPORTER)
        c.apply(1, "{kind: project, name: shop, networks: [lan]}\n---\n"
                   "{kind: network, name: back, project: shop, managed: true, encrypt: false}")
        self.define("volume-slots: 1\n")
        self.expect("nfs smb keys audit own other")

        c.apply(1, "{kind: backup-target, name: nas, type: nfs, url: 'nfs://%s/backups'}\n---\n"
                   "{kind: key-provider, name: tang, type: tang, url: 'http://%s:%d', thumbprint: %s}\n---\n"
                   "{kind: audit-target, name: siem, url: 'tls://%s'}" % (PC, PC, TANG, "A" * 43, PC))
        self.define("firewall: [{to: %s/24}, {to: any, ports: [%d]}]\n" % (PC, NFS))
        self.expect("smb")
        self.assertIn("kedge vm firewall add app to=%s ports=%d" % (PC, NFS), self.reach("nfs")["steps"][-1]["text"])
        drops = {(drop["destination"], drop["port"]): drop for drop in c.kedge(1, "vm", "drops", "app")["drops"]
                 if drop["reason"] == "trusts-node"}
        self.assertEqual(drops.keys(), set(self.targets.values()) - {(PC, SMB)})
        self.assertIn("an NFS server", drops[PC, NFS]["text"])

        self.define("firewall: [{to: any}, {to: %s/24, ports: [%d, %d, %d]}]\n" % (PC, NFS, own.port, EXPORTER))
        self.expect("smb nfs own other tool")
        self.assertIn("no rule opens UDP", c.refusal(1, "vm", "reach", "app", other.listen + "/udp").stdout)
        c.apply(1, "{kind: project, name: shop}")
        self.expect("smb own other")


if __name__ == "__main__":
    harness.main()
