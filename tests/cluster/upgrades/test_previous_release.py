#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Rolling upgrades from earlier levels under a writing guest, with a rollback and failovers (P1, P3, P4)."""
import pathlib
import signal
import subprocess

import disks
import first_release
import harness
import moves
import processes

NETWORK = "kind: network\nname: back\nmanaged: true\n"
DEVICES = "labels: {shop: a}\ndisks: [{name: root, size: 64MiB, replicas: 2}]\nnetworks: [lan, back]\n"


class Upgrade(harness.ClusterCase):
    step_lane = "alone"  # kedged must stop and start within one lease

    def install(self, i, programs):
        first_release.install(self.c.node(i), programs)
        # The order of `systemctl stop`. Releases before 0.5 wait 5 s for a QEMU that has lost its engine.
        self.c.signal(i, "kedged", signal.SIGTERM)
        self.c.node(i).kedged.wait()
        others = [self.c.signal(i, program, signal.SIGTERM) for program in ("kedge-guard", "kedge-vol")]
        self.c.wait_for(lambda: all(map(processes.has_ended, others)), 60, "the guard and the engine exit", poll=0.005)
        self.c.start(i)
        self.c.wait_for(lambda: self.c.is_formed(i), 60, "the restarted node serves requests")

    def states_agree(self):
        views = [self.c.status(node.number, stale=True) for node in self.c.nodes]
        return len({(view["applied"], view["hash"]) for view in views}) == 1


class PreviousRelease(Upgrade):
    release = first_release.PREVIOUS
    step_needs = ("release-" + release[:7],)

    @classmethod
    def setUpClass(cls):
        cls.cluster = first_release.Cluster(3, "previous-release", cls.release, namespaces=True)

    def check_before_upgrade(self):
        self.assertIn(first_release.current_level() - self.c.status()["level"], (0, 1), "update first_release.PREVIOUS")

    def check_after_rollback(self, i):
        self.c.wait_for(lambda: self.has_locked_tables(i), 30, "the nftables tables are locked")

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
        self.check_before_upgrade()
        level = c.status()["level"]

        self.install(owner, harness.BUILD)
        self.check_cluster(owner, "upgraded")
        c.wait_for(lambda: self.has_locked_tables(owner), 30, "the nftables tables are locked")
        self.install(owner, first_release.folder(self.release))
        self.check_cluster(owner, "rolled-back")
        self.check_after_rollback(owner)
        for node in c.nodes:
            self.assertEqual(c.status()["level"], level)
            harness.set_option(node.dir + "/kedge.conf", "upgrade", "way-back", "8s")
            self.install(node.number, harness.BUILD)
            self.check_cluster(owner, "after-" + node.name)
        c.wait_for(lambda: c.status()["level"] == first_release.current_level(), 60, "the feature level rises")
        self.check_cluster(owner, "risen")
        self.assertEqual(c.snapshot("till", owner)[0], boot, "the guest was restarted")
        self.assertEqual(c.kedge(1, "get", "network", "back", json=False), network)
        self.assertEqual(len(c.status()["vms"]), 8)
        self.check_active_size((256 if level >= 21 else 4) << 30)  # the default when the volume was created
        c.command(1, "volume", "set", "till.root", "active-size=64GiB")
        self.check_active_size(64 << 30)

        c.kill_node(owner)
        to = c.wait_for(lambda: c.runs_on("till", but=(owner,)), 60, "the guest runs elsewhere")
        c.start(owner)
        self.check_cluster(to, "failed-over")
        self.assertEqual(self.pci_devices(to), devices)
        self.assertGreater(disks.check_log(c, "till", disks.data(c, to, "till.root")), 0)


class Level5(PreviousRelease):
    slow = True
    release = first_release.LEVEL_5
    step_needs = ("release-bd67d0c",)

    def check_before_upgrade(self):
        self.assertEqual(self.c.status()["level"], 5)
        newer = self.c.apply(1, "kind: vm\nname: newer\nmemory: 64MiB\nrun: false\nhardware: 2\n", check=False)
        self.assertIn("hardware cannot be set yet", newer.stderr)

    def check_after_rollback(self, i):
        self.c.wait_for(lambda: not self.has_locked_tables(i), 30, "no locked table outlives the rollback")


class Level6(Upgrade):
    slow = True
    needs_linux = True
    step_needs = ("release-4469fb9",)
    OBJECTS = ("kind: network\nname: shop\nbridge: br1\n---\nkind: secret\nname: key\nvalue: x\n---\n"
               "kind: volume\nname: data\nsize: 1MiB\nlabels: {a: b}\n")

    @classmethod
    def setUpClass(cls):
        cls.cluster = first_release.Cluster(3, "level-6", first_release.LEVEL_6, on_tmpfs=True, namespaces=True)

    def objects(self):
        return [self.c.kedge(1, "get", kind, json=False) for kind in ("network", "secret", "volume")]

    def upgrade(self, i):
        harness.set_option(self.c.node(i).dir + "/kedge.conf", "upgrade", "way-back", "1s")
        self.install(i, harness.BUILD)
        self.c.wait_within(self.states_agree, 50, "all nodes have the same state")

    def test_guest_of_the_old_release_moves_live(self):
        c = self.c
        guest = moves.Guest(c)
        self.addCleanup(guest.close)
        c.apply(1, self.OBJECTS)
        objects, first = self.objects(), guest.node

        self.upgrade(first)
        guest.check_undisturbed(first)
        for node in c.nodes:
            refused = c.command(node.number, "vm", "move", guest.name, check=False)
            self.assertNotEqual(refused.returncode, 0)
            self.assertRegex(refused.stderr, "(?i)upgrade", "the remedy, through " + node.name)
        c.kill_node(first)
        second = c.wait_for(lambda: c.runs_on(guest.name, but=(first,)), 60, "the old release restarts the guest")
        c.start(first)
        c.wait_formed()
        guest.settle()
        guest.boot = guest.current_boot()
        guest.connect()

        self.upgrade(second)
        self.assertEqual(c.status()["level"], 6)
        self.upgrade(6 - first - second)
        c.wait_for(lambda: c.status()["level"] == first_release.current_level(), 60, "the feature level rises")
        self.assertEqual(self.objects(), objects)
        self.assertEqual(c.command(1, "diff", "-f", "-", text=guest.definition, check=False).returncode, 0)
        c.wait_for(c.has_room, 30, "all nodes have reported their disks")
        guest.check_undisturbed(second)
        guest.move(first)
        c.wait_within(self.states_agree, 50, "all nodes have the same state")


class HardwareVersion(Upgrade):
    slow = True
    step_needs = ("release-c24a275",)
    step_lane = "cluster"

    @classmethod
    def setUpClass(cls):
        cls.cluster = first_release.Cluster(2, "hardware-version", first_release.LEVEL_9, on_tmpfs=True)

    def topology(self):
        args = pathlib.Path("/proc/%d/cmdline" % self.c.qemus("till")[0].pid).read_text().split("\0")
        return args[args.index("-smp") + 1]

    def version_of_new(self, name):
        self.c.apply(1, "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\n" % name)
        return self.c.command(1, "get", "vm", name).stdout.partition("hardware: ")[2][0]

    def move(self, to):
        self.c.wait_for(lambda: all(n["accel"] for n in self.c.status()["nodes"]), 120, "the hypervisors are ready")
        self.c.wait_for(lambda: self.c.vm(1, "till")["node"] == to
                        or self.c.command(1, "vm", "move", "till", "--to", to, timeout=120), 120, "it moves", poll=1)

    def test_a_vm_keeps_its_sockets_until_asked(self):
        """The guest stays in its BIOS, which costs no CPU time."""
        c = self.c
        text = ("kind: vm\nname: till\nvcpus: 3\nmemory: 128MiB\nnetworks: []\ncpu: baseline\nhyperv: true\n"
                "scaling: {max-vcpus: 5}\ndisks: [{name: root, size: 4MiB, replicas: 2}]\n"
                "cloud-init: {network-config: 'config: disabled'}\n")
        self.install(1, harness.BUILD)
        c.wait_for(lambda: c.has_room() and c.apply(1, text), 60, "the VM is accepted")
        for to in ("n1", "n2", "n1"):
            self.move(to)
        self.install(2, harness.BUILD)
        self.assertEqual(self.version_of_new("early"), "2")
        self.assertIn("level 10", c.apply(1, text + "hardware: 3\n", check=False).stderr)
        for i in (1, 2):
            harness.set_option(c.node(i).dir + "/kedge.conf", "upgrade", "way-back", "1s")
            self.install(i, harness.BUILD)
        c.wait_for(lambda: c.status()["level"] >= 10, 60, "the level rises")
        self.assertEqual(self.version_of_new("late"), "5")
        c.apply(1, text)
        self.assertIn("hardware: 2", c.command(1, "get", "vm", "till").stdout)
        c.wait_for(lambda: c.vm(1, "till")["state"] == "running", 60, "it runs")
        c.command(1, "vm", "set", "till", "hardware=3")
        self.move("n2")
        c.wait_for(lambda: "restart required: hardware" in c.command(1, "vm", "ls").stdout, 60, "the change is pending")
        self.assertIn("sockets=5,", self.topology())
        c.command(1, "vm", "restart", "till", "--hard", timeout=120)
        c.wait_for(lambda: "sockets=1," in self.topology() and "cores=5," in self.topology(), 120, "it has one socket")
        c.wait_for(lambda: "restart required" not in c.command(1, "vm", "ls").stdout, 60, "nothing is pending")


if __name__ == "__main__":
    harness.main()
