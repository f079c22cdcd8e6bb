#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""VM sets and load balancers in the web UI."""
import harness
import test_ui

DOCUMENTS = """{kind: vm-set, name: web, min-ready: 9m,
  template: {memory: 64MiB, disks: [{name: root, size: 1MiB, replicas: 1}]}}
---
{kind: load-balancer, name: front, address: 198.18.0.1, ports: [80], match-labels: {vm-set: web}}
"""


class Sets(test_ui.UiCase):
    @classmethod
    def create_cluster(cls):
        return harness.Cluster(1, name=cls.__name__)

    def test_pages_and_scaling(self):
        b, c = self.b, self.c
        c.wait_for(lambda: c.apply(1, DOCUMENTS), 60, "they are defined")
        self.log_in()
        for address, text in (("vm-sets", "scaling"), ("vm-sets/web", "starting"), ("load-balancers", "198.18.0.1"),
                              ("load-balancers/front", "loopback"), ("vpns", "There are no VPNs")):
            b.go(address)
            b.shows(text, "main")
            self.assertNotRegex(b.text(), "NaN|undefined|object Object", address)
        b.go("vm-sets/web/edit")
        b.fill("count", "2")
        b.click("Preview changes")
        b.shows("count", ".review")
        self.assertNotIn("template", b.text(".review"), "scaling must not replace the members")


if __name__ == "__main__":
    harness.main()
