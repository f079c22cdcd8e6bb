#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The second site loses the target while it tests its standbys."""
import contextlib
import os

import disks
import harness
from test_sites import Sites, alerts, content, run, site, states


class LostTarget(Sites):
    slow = True
    nodes_of_b = 3

    def begin_test(self, vm, extra=""):
        """Returns the definition before the test, which removes the NIC."""
        a, b = self.a, self.b
        a.apply(1, "{kind: network, name: shop, bridge: br7}\n---\n{kind: vm, name: %s, memory: 64MiB, run: false, "
                   "networks: [{network: shop}], disks: [{name: root, size: 1MiB, replicas: 1}]}" % vm)
        b.apply(None, "{kind: network, name: hall, bridge: br7}\n---\n{kind: network, name: yard, bridge: br8}")
        self.plan(a, vm, vm)
        self.plan(b, vm, vm, "interval: 1h\nnetworks: [{from: shop, to: hall}, {from: hall, to: yard}]\n" + extra)
        site(a, "handover", vm, "--yes")
        site(b, "sync", vm)
        definition = run(b, "get", "vm", vm)
        site(b, "failover", vm, "--test", "--no-start")
        self.primary = b.node(disks.volume(b, None, vm + ".root")["primary"]).number
        return definition

    @contextlib.contextmanager
    def lost_target(self):
        os.rename(self.nas, self.nas + ".lost")
        try:
            yield
        finally:
            os.rename(self.nas + ".lost", self.nas)

    def has_snapshot(self):
        return any(files for i in (1, 2, 3) for _, _, files in os.walk(self.b.node(i).dir + "/volumes/snapshots"))

    def assert_taken_over(self, vm, definition):
        self.assertEqual((states(self.b)[vm]["state"], run(self.b, "get", "vm", vm)), ("active", definition))
        self.b.wait_for(lambda: not self.has_snapshot(), 60, "the snapshot is deleted")

    def test_an_unplanned_failover_uses_the_snapshot(self):
        definition = self.begin_test("db", "test-snapshot: true\n")
        self.assertTrue(self.has_snapshot())
        self.b.kill_node(self.primary)
        self.b.start(self.primary)
        self.b.wait_formed()
        with self.lost_target():
            site(self.b, "failover", "db", "--unplanned", "--skip-sync", "--no-start", "--yes")
        self.assert_taken_over("db", definition)

    def test_a_handover_survives_the_return_to_the_snapshot(self):
        definition = self.begin_test("erp", "test-snapshot: true\n")
        with self.lost_target():
            self.refused(self.b, "site", "failover", "erp", "--end-test")
            self.assertEqual(states(self.b)["erp"]["state"], "ready")
        site(self.b, "failover", "erp", "--no-start")
        self.assert_taken_over("erp", definition)

    def test_without_a_snapshot_it_is_an_alert(self):
        definition = self.begin_test("web")
        with self.lost_target():
            self.refused(self.b, "site", "failover", "web", "--unplanned", "--skip-sync", "--no-start", "--yes")
            self.assertIn("cannot fail over", states(self.b)["web"]["problem"])
            self.b.wait_for(lambda: ("site-not-ready", "web") in alerts(self.b), 30, "the alert is raised")
        site(self.b, "failover", "web", "--no-start")
        self.assert_taken_over("web", definition)


class WrittenStandby(Sites):
    make = harness.Cluster

    def test_the_snapshot_discards_the_writes_of_a_test(self):
        a, b = self.a, self.b
        a.apply(1, a.vm_yaml("db", extra="networks: []\ndisks: [{name: root, size: 5MiB}]\n"))
        a.wait_for(lambda: disks.last_written(a, "db", 1) > 3, 120, "the guest writes")
        run(a, "backup", "run", "db")
        run(a, "vm", "kill", "db")
        self.plan(b, "db", "db", "test-snapshot: true\n")
        site(b, "sync", "db")
        point = content(b, "db.root")
        site(b, "failover", "db", "--test")
        b.wait_for(lambda: content(b, "db.root") != point, 120, "the test writes")
        os.rename(self.nas, self.nas + ".lost")
        site(b, "failover", "db", "--unplanned", "--skip-sync", "--no-start", "--yes")
        self.assertTrue(content(b, "db.root") == point)


if __name__ == "__main__":
    harness.main()
