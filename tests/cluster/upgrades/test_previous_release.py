#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Rolling upgrades from the previous release under a writing guest, with a rollback and failovers (P1, P3, P4).
tests/installed/install_upgrade.py does the same with packages."""
import os
import pathlib
import shutil
import signal
import subprocess
import unittest
from unittest import mock

import disks
import fleets
import harness
import previous_release
import processes
import witnessed

NETWORK = "kind: network\nname: back\nmanaged: true\n"
DEVICES = "labels: {shop: a}\ndisks: [{name: root, size: 64MiB, replicas: 2}]\nnetworks: [lan, back]\n"


class Upgrade(harness.ClusterCase):
    step_lane = "alone"  # kedged must stop and start within one lease
    step_needs = (previous_release.STEP,)

    def install(self, i, programs):
        previous_release.install(self.c.node(i), programs)
        self.c.signal(i, "kedged", signal.SIGTERM)  # the order of `systemctl stop`
        self.c.node(i).kedged.wait()
        others = [self.c.signal(i, program, signal.SIGTERM) for program in ("kedge-guard", "kedge-vol")]
        self.c.wait_for(lambda: all(map(processes.has_ended, others)), 60, "the guard and the engine exit", poll=0.005)
        self.c.start(i)
        self.c.wait_for(lambda: self.c.is_formed(i), 60, "the restarted node serves requests")

    def upgrade(self, i, way_back="1s"):
        harness.set_option(self.c.node(i).dir + "/kedge.conf", "upgrade", "way-back", way_back)
        self.install(i, harness.BUILD)

    def states_agree(self):
        views = [self.c.status(node.number, stale=True) for node in self.c.nodes]
        return len({(view["applied"], view["hash"]) for view in views}) == 1


class PreviousRelease(Upgrade):
    @classmethod
    def setUpClass(cls):
        cls.cluster = previous_release.Cluster(3, "previous-release", namespaces=True)

    def check_cluster(self, owner, change):
        self.c.wait_for(lambda: self.c.apply(owner, "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\n" % change), 30,
                        "a change is accepted")
        last = disks.last_written(self.c, "till", owner)
        self.c.wait_for(lambda: disks.last_written(self.c, "till", owner) > last, 30, "the guest writes")
        self.c.wait_for(lambda: disks.is_whole(self.c, owner, "till.root"), 60, "both replicas are in sync")
        self.c.wait_within(self.states_agree, 50, "all nodes have the same state")

    def pci_devices(self, i):
        return {arg.split('"bus"')[1].split(',"drive"')[0] for arg in self.c.qemu("till", i).cmdline
                if "virtio-blk-pci" in arg or "virtio-net-pci" in arg}

    def has_locked_tables(self, i):
        return b"_locked_" in subprocess.check_output(self.c.node(i).inside(["nft", "list", "tables"]))

    def check_active_size(self, limit):
        self.c.wait_for(lambda: disks.volume(self.c, 1, "till.root").get("active", {}).get("limit_bytes") == limit, 30,
                        "the engine has the limit")

    def test_node_by_node(self):
        c = self.c
        c.wait_for(c.has_room, 30, "all nodes have reported their disks")
        c.apply(1, NETWORK)
        owner = c.create("till", extra=DEVICES)
        self.check_cluster(owner, "before")
        boot, devices = c.snapshot("till", owner)[0], self.pci_devices(owner)
        network = c.kedge(1, "get", "network", "back", json=False)
        self.assertEqual(len(devices), 3)
        level = c.status()["level"]
        self.assertEqual(level, previous_release.current_level("CLUSTER_LEVEL_LOWEST"), "update the previous release")

        self.install(owner, harness.BUILD)
        self.check_cluster(owner, "upgraded")
        c.wait_for(lambda: self.has_locked_tables(owner), 30, "the nftables tables are locked")
        self.install(owner, previous_release.folder())
        self.check_cluster(owner, "rolled-back")
        c.wait_for(lambda: self.has_locked_tables(owner), 30, "the nftables tables are locked")
        for node in c.nodes:
            self.assertEqual(c.status()["level"], level)
            self.upgrade(node.number, "8s")
            self.check_cluster(owner, "after-" + node.name)
        c.wait_for(lambda: c.status()["level"] == previous_release.current_level(), 60, "the feature level rises")
        self.check_cluster(owner, "risen")
        self.assertEqual(c.snapshot("till", owner)[0], boot, "the guest was restarted")
        self.assertEqual(c.kedge(1, "get", "network", "back", json=False), network)
        self.assertEqual(len(c.status()["vms"]), 8)
        self.check_active_size(256 << 30)
        c.command(1, "volume", "set", "till.root", "active-size=64GiB")
        self.check_active_size(64 << 30)

        c.kill_node(owner)
        to = c.wait_for(lambda: c.runs_on("till", but=(owner,)), 60, "the guest runs elsewhere")
        c.start(owner)
        self.check_cluster(to, "failed-over")
        self.assertEqual(self.pci_devices(to), devices)
        self.assertGreater(disks.check_log(c, "till", disks.data(c, to, "till.root")), 0)
        self.check_late_rollback(6 - owner - to)

    def check_late_rollback(self, i):
        """After the rollback window, the previous release refuses the state, and leaves it intact."""
        c, node = self.c, self.c.node(i)
        c.signal(i, "kedged", signal.SIGTERM)
        node.kedged.wait()
        previous_release.install(node, previous_release.folder())
        c.start(i)
        self.assertNotEqual(node.kedged.wait(timeout=60), 0)
        self.assertIn("level %d" % previous_release.current_level(), "\n".join(harness.tail(node.log, 3)))
        previous_release.install(node, harness.BUILD)
        c.start(i)
        c.wait_formed()
        c.wait_within(self.states_agree, 50, "all nodes have the same state")


class HalfInstalled(unittest.TestCase):
    step_needs = (previous_release.STEP,)

    def test_kedged_refuses_the_module_of_the_other_release(self) -> None:
        releases = [previous_release.folder(), harness.BUILD]
        for own, other in releases, releases[::-1]:
            with mock.patch.object(harness, "BUILD", own), harness.Cluster(1, name="half", form=False) as c:
                node = c.node(1)
                node.bin = c.root + "/bin"
                os.mkdir(node.bin)
                previous_release.install(node, own)
                shutil.copy(other + "/kedge-hypervisor.so", node.bin)
                c.init(1)
                c.start(1)
                c.wait_for(lambda log=node.log: "is from a different release" in str(harness.tail(log, 100)), 30,
                           "kedged refuses the module")


class AbsentNode(Upgrade):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = previous_release.Cluster(3, "absent-node", on_tmpfs=True)

    def alerts(self, i):
        return {code for code, _ in self.c.alert_pairs(i)}

    def told(self):
        return [line for node in self.c.nodes for line in disks.told(self.c, "till", node.number)]

    def writes_on(self, i):
        last = disks.last_written(self.c, "till", i)
        self.c.wait_for(lambda: disks.last_written(self.c, "till", i) > last, 60, "the guest writes")

    def wait_in_sync(self, i):
        self.c.wait_for(lambda: disks.is_whole(self.c, i, "till.root"), 120, "all replicas are in sync", poll=0.25)

    def change(self, i, name):
        self.c.wait_for(lambda: self.c.apply(i, "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\n" % name), 30,
                        "a change is accepted")
        self.names.add(name)

    def back_up(self):
        c = self.c
        os.mkdir(c.root + "/backups")
        os.chmod(c.root + "/backups", 0o777)
        c.apply(1, "kind: backup-target\nname: nas\ntype: directory\npath: %s/backups\n" % c.root)
        c.command(1, "snapshot", "create", "till", "before", timeout=120)
        c.command(1, "backup", "run", "till", "--target", "nas", timeout=120)

    def check_restore(self, name, told, *source):
        self.c.command(1, "restore", *source, "--as", name, timeout=120)
        for path in disks.whole_data(self.c, name + ".root").values():
            self.assertGreater(disks.guest_log.check(disks.guest_log.log_on(path), told), 0)

    def check_backups(self, early):
        self.check_restore("from-backup", early, "till", "--target", "nas")
        self.check_restore("from-snapshot", early, "till@before")
        late = self.told()
        self.c.command(1, "backup", "run", "till", "--target", "nas", timeout=120)
        self.check_restore("from-next-backup", late, "till", "--target", "nas")

    def return_late(self, i, owner):
        """It boots with the previous release, is refused, and is then upgraded."""
        c = self.c
        self.assertIn("node-down", self.alerts(owner))
        c.start(i)
        c.wait_for(lambda: "upgrade" in str(c.status(i, stale=True)["problems"]), 60, "it reports the remedy")
        c.holds_for(lambda: not c.status(i, stale=True)["quorum"], 2, "it takes no part")
        c.wait_for(lambda: "node-outdated" in self.alerts(owner), 60, "the cluster reports the reason")
        self.assertNotIn(c.node(i).name, disks.in_sync(c, owner, "till.root"))
        self.writes_on(owner)
        self.assertEqual([q.node for q in c.qemus("till")], [c.node(owner).name])
        c.kill_node(i)
        previous_release.install(c.node(i), harness.BUILD)
        c.start(i)
        c.wait_formed()
        self.wait_in_sync(i)

    def test_the_level_rises_without_it(self):
        c, self.names = self.c, {"till"}
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        owner = c.create("till", extra="disks: [{name: root, size: 16MiB, replicas: 3}]\n")
        other, absent = (n.number for n in c.nodes if n.number != owner)
        self.wait_in_sync(owner)
        self.writes_on(owner)
        boot, early = c.snapshot("till", owner)[0], self.told()
        with mock.patch.object(harness, "BUILD", previous_release.folder()):
            self.back_up()

        c.kill_node(absent)
        self.change(owner, "missed")
        with mock.patch.object(c, "is_formed", lambda i: c.status(i)["quorum"]):
            for i in (other, owner):
                self.upgrade(i)
                self.change(i, "after-%d" % i)
                self.writes_on(owner)
        c.wait_for(lambda: c.status(owner)["level"] == previous_release.current_level(), 120, "the feature level rises")
        self.change(owner, "risen")
        self.return_late(absent, owner)
        c.wait_within(self.states_agree, 50, "all nodes have the same state")
        self.assertEqual({vm["name"] for vm in c.status(absent, stale=True)["vms"]}, self.names)
        self.assertEqual(c.snapshot("till", owner)[0], boot, "the guest was restarted")

        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        self.check_backups(early)
        c.command(other, "node", "drain", c.node(other).name)
        c.kill_node(owner)
        self.writes_on(absent)
        self.assertGreater(disks.check_log(c, "till", disks.data(c, absent, "till.root")), 0)


class LateNode(Upgrade):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = previous_release.Cluster(3, "late-node", on_tmpfs=True)

    def test_its_last_replica_and_its_snapshots(self):
        c = self.c
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        level = c.status()["level"]
        c.apply(1, "{kind: volume, name: solo, size: 4MiB, replicas: 1, nodes: [n3]}")
        c.apply(1, "{kind: vm, name: till, memory: 64MiB, run: false,"
                   " disks: [{name: root, size: 4MiB, replicas: 2, nodes: [n1, n3]}]}")
        c.wait_for(lambda: c.command(1, "snapshot", "create", "till", "one", timeout=120), 120, "it has a snapshot")
        copy, = pathlib.Path(c.node(3).dir).glob("volumes/snapshots/*.*")
        for i in (1, 2):
            self.upgrade(i)
        c.kill_node(3)
        c.wait_for(lambda: "waiting until n3 runs" in c.command(1, "status").stdout, 60, "the status names it")
        c.holds_for(lambda: c.status(1, stale=True)["level"] == level, 6, "the level waits for the last replica")
        c.command(1, "volume", "rm", "solo", "--yes")
        c.wait_for(lambda: c.status(1)["level"] > level, 60, "the feature level rises")
        c.wait_for(lambda: c.command(1, "snapshot", "create", "till", "two", timeout=120), 120, "its copy is replaced")
        previous_release.install(c.node(3), harness.BUILD)
        c.start(3)
        c.wait_for(lambda: not copy.exists(), 60, "it erases the obsolete copy")


class OldWitnessed(witnessed.Witnessed):
    def form(self):
        for node in self.nodes:
            node.bin = previous_release.folder()
        with mock.patch.object(harness, "BUILD", previous_release.folder()):
            super().form()


class Witness(harness.ClusterCase):
    slow = True
    step_needs = Upgrade.step_needs

    @classmethod
    def setUpClass(cls):
        cls.cluster = OldWitnessed("previous-witness")

    def test_a_new_witness_serves_old_nodes(self):
        c = self.c
        for i, other in ((witnessed.WITNESS, 1), (1, 2), (2, 1)):
            c.kill_node(i)
            c.put_secret(other, "without", "n%d" % i)
            harness.set_option(c.node(i).dir + "/kedge.conf", "upgrade", "way-back", "1s")
            c.node(i).bin = harness.BUILD
            c.start(i)
            c.wait_formed()
        c.wait_for(lambda: c.status(1)["level"] == previous_release.current_level(), 120, "the feature level rises")
        c.wait_formed()


class MixedFleet(harness.ClusterCase):
    slow = True
    step_needs = Upgrade.step_needs
    nodes = 1

    def test_either_release_is_the_hub(self):
        with previous_release.Cluster(1, "old-site") as old:
            self.check_report(self.c, old)
        with previous_release.Cluster(1, "old-hub") as old:
            self.check_report(old, self.enterContext(harness.NoGuests(1, name="new-site")))

    def check_report(self, hub, site):
        site.command(1, "fleet", "enrol", "-", text=fleets.token(hub, "shop"), timeout=90)
        report = hub.wait_for(lambda: fleets.sites(hub)["shop"]["report"], 60, "the site has reported")
        self.assertEqual(report["nodes_up"], 1)
        self.assertIn("shop", hub.command(1, "fleet", "status").stdout)


if __name__ == "__main__":
    harness.main()
