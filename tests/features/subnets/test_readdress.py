#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A site moves to another subnet, by the procedure of its guide."""
import json
import re

import harness
import stand_ins

OLD, NEW = "10.77.0.0/24", "10.88.4.0/23"
NIC = {"network": "lan", "address": "10.77.0.50/24", "gateway": "10.77.0.254", "dns": ["10.77.0.53", "9.9.9.9"]}
OBJECTS = (
    stand_ins.vm("erp", run=False, networks=[NIC], notes="The PLC is 10.77.0.9.",
                 firewall=[{"from": OLD}, {"from": "10.77.0.0/16"}, {"from": "10.0.0.0/8"}],
                 **{"cloud-init": {"user-data": "#cloud-config\nntp: {servers: [10.77.0.7]}\npassword: hunter2\n"}}),
    {"kind": "management-address", "name": "default", "address": "10.77.0.10"},
    {"kind": "load-balancer", "name": "shop", "address": "10.77.0.80", "match-labels": {"a": "b"}, "ports": [80]},
    {"kind": "project", "name": "plant", "addresses": ["10.77.0.100-10.77.0.120"]},
    {"kind": "secret", "name": "token", "value": "10.77.0.99"},
    {"kind": "backup-target", "name": "nas", "type": "nfs", "url": "nfs://10.77.0.5/24/backups"})


class Site(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(3, namespaces=True, name=cls.__name__)

    def problems(self) -> str:
        return self.c.command(1, "status", "--stale", check=False).stdout

    def move_hosts(self) -> None:
        c = self.c
        for node in c.nodes:
            harness.ip("-n", node.namespace, "addr", "flush", "dev", "eth0")
            harness.ip("-n", node.namespace, "addr", "add", "10.88.4.%d/23" % node.number, "dev", "eth0")
        self.until(lambda: "no longer has the node's address" in self.problems(), "the node misses its address")
        self.assertNotRegex(self.problems(), "kedge recover|power it on")
        for node in c.nodes:
            c.kill(node.number)
            node.host = "10.88.4.%d" % node.number
            harness.set_option(node.dir + "/kedge.conf", "node", "listen", node.listen)
            c.start(node.number)
        self.until(lambda: "address has changed from 10.77.0.1" in self.problems(), "the node reports the change")
        self.assertRegex(self.problems(), r"(?s)n1 .* 10\.88\.4\.1:.*kedge site readdress")
        self.assertNotRegex(self.problems(), "kedge recover|power it on")

    def test_everything_moves_or_is_listed(self) -> None:
        c = self.c
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        c.apply(1, stand_ins.text_of(*OBJECTS))
        before, key = c.command(1, "get", "all").stdout, c.command(1, "backup", "key", "export", "nas").stdout
        plan = c.kedge(1, "site", "readdress", OLD, NEW, "--dry-run")
        self.assertLessEqual(set(re.findall(r"10\.77\.0\.\d+", before)) | {"10.77.0.7", "10.77.0.3"},
                             set(re.findall(r"10\.77\.0\.\d+", json.dumps(plan))))
        self.assertNotRegex(json.dumps(plan), r"hunter2|10\.77\.0\.99|10\.0\.0\.0")
        self.assertEqual(c.command(1, "get", "all").stdout, before)
        c.command(1, "site", "shutdown", "--keep-on", "--yes")
        self.move_hosts()
        done = c.command(1, "site", "readdress", OLD, NEW)
        c.command(1, "site", "resume")
        self.assertRegex(done.stderr, r"10\.77\.0\.0/16 in firewall\.1\.from")
        self.assertEqual([(n["address"], n["state"]) for n in c.status()["nodes"]], [(n.listen, "up") for n in c.nodes])
        kept = {"10.77.0.0/16", "10.77.0.9."}
        expected = re.sub(r"10\.77\.0\.(\d+)(/24(?!/)|/16|\.)?", lambda m: m[0] if m[0] in kept else
                          "10.88.4." + m[1] + "/23" * bool(m[2]), before).replace("prefix: 24", "prefix: 23")
        self.assertEqual(c.command(1, "get", "all").stdout, expected)
        self.assertEqual(c.command(1, "backup", "key", "export", "nas").stdout, key)
        self.until(lambda: c.kedge(1, "management-address", "show", "default")["health"]["state"] == "ready",
                   "a node holds the new management address")
        self.assertNotIn("->", c.command(1, "site", "readdress", OLD, NEW).stdout)

    def test_refusals(self) -> None:
        self.c.apply(1, "{kind: network, name: back, managed: true, subnet: 10.99.0.0/24}")
        for old, new, expected in ((OLD, "10.99.0.0/16", "managed network back"), (OLD, OLD, "the same"),
                                   ("10.77.0.1", NEW, "invalid subnet"), (OLD, "fd00::/64", "invalid subnet")):
            self.assertIn(expected, self.c.refusal(1, "site", "readdress", old, new).stderr)


if __name__ == "__main__":
    harness.main()
