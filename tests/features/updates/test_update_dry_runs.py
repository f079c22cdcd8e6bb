#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The dry runs of updates and reboots leave the hosts alone, and agree with the real runs."""
from typing import Any

import harness
import test_dry_runs
import update_hosts


class Hosts(test_dry_runs.Case):
    c: update_hosts.Cluster

    def state(self) -> Any:
        return super().state(), self.c.called("install"), list(self.c.requests), self.ask("host-update", "ls")

    def test_an_update_and_a_reboot(self) -> None:
        c = self.c = self.enterContext(update_hosts.Cluster(3, name="dry-runs"))
        c.put("available", "0.8.1")
        c.wait_for(lambda: all(node["version"] for node in c.versions()), 60, "all nodes report", poll=0.5)
        self.refused("node update n2" + self.context("viewer"), "permission denied")
        for words, reason in (("x", "not found"), ("", "either NODE or --all"), ("n2 --window never", "window")):
            self.refused("node update " + words, reason)
        self.assertEqual(self.effects("node update --all"), {"restart node n%d" % i for i in (1, 2, 3)})
        self.accepted("node update n2", "restart node n2")
        self.assertEqual(c.called("install"), [2])
        self.accepted("node reboot n3", "restart node n3")
        self.assertEqual(c.requests, [(3, "reboot")])


if __name__ == "__main__":
    harness.main()
