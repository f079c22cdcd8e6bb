#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A run with a window, a load balancer, and a guest that cannot be patched."""
import time

import harness
import test_patching
from key_servers import document


class Windows(test_patching.Case):
    slow = True
    nodes = 1
    namespaces = True

    def backends(self) -> list[str]:
        return [b["state"] for b in self.c.kedge(1, "load-balancer", "show", "front")["status"]["backends"]]

    def reach(self, progress: str) -> None:
        self.until(lambda: progress in str(self.status()["progress"]), progress)

    def test_a_run_keeps_to_its_window_drains_and_passes_over_a_guest(self) -> None:
        c, closed = self.c, time.strftime("%a", time.gmtime(time.time() + 3 * 86400))
        self.until(c.has_room, "the node has reported")
        c.apply(1, document("network", "back", managed=True, subnet="10.9.0.0/24", encrypt=False))
        for host, name in enumerate("ab", 4):
            c.apply(1, test_patching.guest_yaml(c, name, test_patching.DISKS + "labels: {tier: web}\n").replace(
                "networks: []", "networks: [{network: back, address: 10.9.0.%d}]" % host))
        c.apply(1, document("load-balancer", "front", address="10.77.0.80", ports=[80], drain="10m",
                            check={"type": "none"}, **{"match-labels": {"tier": "web"}, "backend-network": "back"}))
        self.sh("a", "rm -f /bin/apt-get")
        self.sh("b", "guest put mode slow")
        self.until(lambda: self.backends() == ["up", "up"], "both serve")

        self.assertEqual(self.patch("a", "b", "--no-snapshot", "--window", closed), "")
        self.reach("waiting for its window")
        c.command(1, "patch-plan", "set", "manual", "window=daily")
        self.reach("vm b: draining")
        self.until(lambda: self.backends() == ["up", "withheld"], "b gets no new connections")
        self.assertIn("patch-failed", str(c.status()["alerts"]))

        c.command(1, "patch-plan", "set", "manual", "window=" + closed)
        c.command(1, "load-balancer", "set", "front", "drain=1s")
        self.reach("waiting for its window")
        self.until(lambda: self.backends() == ["up", "up"], "b serves until the next window")
        self.assertEqual(self.sh("b", "cat /installs; true"), "")

        c.command(1, "patch-plan", "set", "manual", "window=daily")
        self.sh("b", "cat /installs")
        self.assertEqual(self.backends(), ["up", "withheld"])
        c.command(1, "vm", "isolate", "a", "--no-snapshot")
        self.until(lambda: self.backends() == ["withheld", "up"], "b stands in")
        self.sh("b", "touch /proceed")
        self.assertRegex(self.outcome()["error"], r"vm a: .*no apt-get \(1 failed, 1 patched")

        self.sh("b", "guest put installed old")
        self.assertEqual(self.patch("b", "--no-wait"), "")
        self.reach("no other backend")
        self.assertIn("patch-plan cancel manual", self.patch("b"))
        c.command(1, "patch-plan", "set", "manual", "step-timeout=1s")
        self.assertRegex(self.outcome()["error"], "no other backend.*1 failed, 0 patched")
        c.command(1, "vm", "reconnect", "a")
        self.until(lambda: self.backends() == ["up", "up"], "both serve again")

        self.assertEqual(self.patch("b", "--window", closed), "")
        for _ in range(2):
            self.reach("waiting for its window")
            c.command(1, "load-balancer", "set", "front", "drain=10m")
            c.command(1, "patch-plan", "set", "manual", "window=daily")
            self.reach("vm b: draining")
            c.command(1, "patch-plan", "set", "manual", "window=" + closed)
            c.command(1, "load-balancer", "set", "front", "drain=1s")
        self.assertIn("postponed before", self.outcome()["error"])


if __name__ == "__main__":
    harness.main()
