#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Addresses, VMs and replicas keep away from a node that is set aside or in maintenance. The guests are stand-ins."""
import json

import harness
import stand_ins


class Avoided(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = stand_ins.Cluster(3, namespaces=True, name=cls.__name__)

    def holder(self):
        return self.c.kedge(None, "load-balancer", "show", "front")["status"]["node"]

    def test_set_aside_and_in_maintenance(self):
        c = self.c
        c.wait_formed()
        c.apply(1, json.dumps({"kind": "load-balancer", "name": "front", "address": "10.77.0.80", "ports": [80],
                               "match-labels": {"app": "web"}}))
        first = c.wait_for(self.holder, 60, "a node holds the address", poll=0.2)
        serviced, healthy = sorted({"n1", "n2", "n3"} - {first})
        c.command(1, "maintenance", "start", "--node", serviced, "--for", "1h")
        c.holds_for(lambda: self.holder() == first, 2, "the address stays")
        c.command(1, "node", "set-aside", first)
        c.wait_for(lambda: self.holder() == healthy, 60, "the address goes to the healthy node", poll=0.2)
        self.assertIn("withdrawn from %s: the node is unreliable or set aside" % first, c.command(1, "events").stdout)

        for name, replicas in ("a", 3), ("b", 3), ("c", 1):
            c.apply(1, json.dumps(stand_ins.vm(name, disks=[stand_ins.disk("root", replicas=replicas)])))
            self.assertEqual(c.wait_for(lambda name=name: c.vm(1, name)["node"], 60, "it is placed"), healthy)

        c.command(1, "node", "take-back", first)
        c.command(1, "maintenance", "start", "--node", healthy, "--for", "1h")
        c.holds_for(lambda: self.holder() == healthy, 3, "the address neither returns, nor leaves for a window")


if __name__ == "__main__":
    harness.main()
