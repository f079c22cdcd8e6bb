#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A VM fails over to a node that is drained for its update, if it has no other node (P6, O5)."""
import disks
import harness
import update_hosts

VM, VOLUME = "till", "till.root"


class WithGuests(update_hosts.Cluster):
    configure = harness.Cluster.configure


class Failover(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = WithGuests(3, name=cls.__name__)
        c.wait_ready()
        c.create(VM, extra="disks: [{name: root, size: 8MiB, nodes: [n2, n3]}]\n")

    def begin_update(self, *files):
        c = self.c
        for name, text in (("calls", ""), ("version", "0.8.0"), ("available", "0.8.1")):
            c.put(name, text)
        c.wait_for(lambda: disks.is_whole(c, 1, VOLUME), 60, "both replicas are in sync")
        self.owner = c.wait_for(lambda: c.runs_on(VM), 60, "the guest runs")
        self.drained = 5 - self.owner
        for name in files:
            c.put(name, "dpkg has failed")
        c.wait_for(lambda: c.command(1, "node", "update", "n%d" % self.drained, "--yes", "--no-wait"), 60,
                   "the update is accepted", poll=0.5)
        c.wait_for(lambda: c.called("install"), 60, "the installation begins")

    def fail_over(self, reason):
        c = self.c
        c.wait_for(lambda: reason in c.command(1, "node", "undrain", "n%d" % self.drained, check=False).stderr, 30,
                   "undrain names the update", poll=0.5)
        c.wait_for(lambda: disks.is_whole(c, 1, VOLUME), 60, "both replicas are in sync")
        c.cut(self.owner)
        written = disks.last_written(c, VM, self.owner)
        c.wait_for(lambda: c.runs_on(VM) == self.drained, 40, "the guest runs on the drained node")
        c.wait_for(lambda: disks.last_written(c, VM, self.drained) > written, 30, "it writes")
        for n in range(20):  # while an entry is in flight, the leader has no proof that the owner is down
            c.apply(None, "{kind: secret, name: pin, value: v%d}" % n)
        self.assertNotIn("a VM has interrupted", c.command(1, "events").stdout)
        self.assertIn("node-drained", c.alerts())
        c.power_on(self.owner)

    def test_after_a_failed_installation(self):
        self.begin_update("fail-install")
        self.fail_over("its update is unfinished")
        self.c.remove_files("fail-*")
        self.c.wait_for(lambda: self.c.command(1, "host-update", "rm", "manual"), 30, "the failure is dismissed")
        self.c.wait_formed()

    def test_during_an_installation(self):
        c = self.c
        self.begin_update("hold-install", "reboots")
        self.fail_over("it is being updated")
        boot = c.console(VM, self.drained)[-1].boot
        c.remove_files("hold-*")
        c.wait_for(lambda: c.kedge(1, "host-update", "show", "manual")["status"]["state"] == "done", 120,
                   "the update completes", poll=0.5)
        self.assertEqual(c.requests, [(self.drained, "reboot")])
        self.assertEqual(c.console(VM, self.owner)[-1].boot, boot, "the guest has migrated live")


if __name__ == "__main__":
    harness.main()
