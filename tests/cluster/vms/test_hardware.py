#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Hardware versions 4 and 5, and the CPU models, as real QEMUs get them. The guests stay in their BIOS."""
import json
import os
import pathlib
import re
from unittest import mock

import yaml

import disks
import harness
import previous_release
import test_guest_config
import test_previous_release


def define(c, name, **fields):
    document = {"kind": "vm", "name": name, "memory": "64MiB", "networks": [],
                "disks": [{"name": "root", "size": "4MiB"}], **fields}
    c.wait_for(c.has_room, 60, "all nodes have reported their disks")
    return c.apply(1, json.dumps(document))


def arguments(c, vm, via=1):
    def running():
        shown = c.vm(via, vm)
        return shown["state"] == "running" and [q for q in c.qemus(vm) if q.node == shown["node"]]
    return c.wait_for(running, 120, vm + " runs")[0].cmdline


def option(args, name):
    return args[args.index(name) + 1]


def devices(args, driver):
    return [json.loads(arg) for arg in args if '"driver":"%s"' % driver in arg]


def kill(c, vm):
    c.command(1, "vm", "kill", vm)
    c.wait_for(lambda: c.vm(1, vm)["state"] == "stopped" and not c.qemus(vm), 60, vm + " has stopped")


def move(c, vm, to):
    c.wait_for(lambda: c.vm(1, vm)["node"] == to or c.command(1, "vm", "move", vm, "--to", to, timeout=120), 180,
               "%s moves to %s" % (vm, to), poll=1)


class Version4(harness.ClusterCase):
    slow = True
    nodes = 1
    namespaces = True

    def generation(self, vm):
        self.c.command(1, "vm", "start", vm)
        found = devices(arguments(self.c, vm), "vmgenid")[0]["guid"]
        kill(self.c, vm)
        return found

    def network_config(self, vm):
        arguments(self.c, vm)
        files = test_guest_config.read_iso("%s/run/%s.cidata" % (self.c.node(1).dir, vm))
        return yaml.safe_load(files["network-config"])["ethernets"]["enp1s0"]

    def test_only_copies_and_rollbacks_change_the_generation_id(self):
        c = self.c
        define(c, "dc")
        seen = [self.generation("dc")]
        define(c, "dc", disks=[{"name": name, "size": "4MiB"} for name in ("root", "data")])
        c.wait_for(lambda: c.command(1, "snapshot", "create", "dc", "before"), 60, "a snapshot", poll=1)
        self.assertEqual(self.generation("dc"), seen[0])
        for _ in range(2):
            c.command(1, "snapshot", "rollback", "dc", "before", "--yes", timeout=120)
            seen.append(self.generation("dc"))
        c.command(1, "vm", "clone", "dc", "dc2", timeout=120)
        seen.append(self.generation("dc2"))
        self.assertEqual(len(set(seen)), 4, seen)
        self.assertEqual(c.kedge(1, "get", "vm", "dc2", json=False).count("hardware: 5"), 1)

    def test_a_copy_of_an_old_vm_has_its_own_dhcp_identity_and_an_upgrade_needs_a_restart(self):
        c = self.c
        pathlib.Path(c.root, "user-data").write_text("#cloud-config\n")
        fields = {"networks": ["lan"], "cloud-init": {"user-data": c.root + "/user-data"}}
        define(c, "web", hardware=3, **fields)
        self.assertNotIn("dhcp-identifier", self.network_config("web"))
        self.assertNotIn("unplugged", c.command(1, "vm", "clone", "web", "copy", timeout=120).stderr)
        define(c, "copy", run=True, **fields)
        self.assertEqual(self.network_config("copy")["dhcp-identifier"], "mac")
        self.assertEqual(c.vm(1, "copy")["machine"], "pc-q35-7.2")
        kill(c, "copy")

        c.command(1, "vm", "set", "web", "hardware=4")
        c.wait_for(lambda: "restart required: hardware" in c.command(1, "vm", "ls").stdout, 60, "the change is pending")
        kill(c, "web")
        c.command(1, "vm", "start", "web")
        self.assertEqual(self.network_config("web")["dhcp-identifier"], "mac")
        args = arguments(c, "web")
        self.assertRegex(option(args, "-machine"), "^pc-q35-10.0,.*hpet=off")
        self.assertEqual(c.vm(1, "web")["machine"], "pc-q35-10.0")
        self.assertIn("driftfix=slew", option(args, "-rtc"))
        self.assertIn("vmx=off,svm=off", option(args, "-cpu"))
        self.assertEqual(devices(args, "virtio-blk-pci")[0]["discard_granularity"], 65536)
        c.command(1, "vm", "set", "web", "nested=true")
        c.wait_for(lambda: "restart required: nested" in c.command(1, "vm", "ls").stdout, 60, "the change is pending")
        self.assertIn("nested requires cpu: host", c.command(1, "vm", "set", "web", "cpu=baseline", check=False).stderr)
        kill(c, "web")

    def test_windows_sees_a_virtio_disk_but_boots_from_sata(self):
        define(self.c, "office", devices="compatible", hyperv=True, nested=True)
        args = arguments(self.c, "office")
        self.assertEqual([d.get("bootindex") for d in devices(args, "ide-hd") + devices(args, "virtio-blk-pci")],
                         [1, None])
        self.assertNotIn("svm=off", option(args, "-cpu"))
        kill(self.c, "office")


class Version5(harness.ClusterCase):
    nodes = 1

    def sectors(self, vm, driver="virtio-blk-pci"):
        self.c.command(1, "vm", "start", vm)
        args = arguments(self.c, vm)
        kill(self.c, vm)
        threads = [d.get("iothread") for d in devices(args, driver.replace("scsi-hd", "virtio-scsi-pci"))]
        return [d.get("physical_block_size") for d in devices(args, driver)], set(threads)

    def test_only_blank_disks_get_large_sectors_and_copies_keep_theirs(self):
        c, wanted = self.c, ([None, 4096, None], {"iothread1"})
        pathlib.Path(c.root, "system.raw").write_bytes(b"system".ljust(1 << 20))
        c.command(1, "image", "add", "system", c.root + "/system.raw")
        define(c, "db", disks=[{"name": "root", "size": "4MiB", "image": "system"}, {"name": "data", "size": "4MiB"},
                               {"name": "old", "size": "4MiB", "small-sectors": True}])
        self.assertEqual(self.sectors("db"), wanted)
        c.wait_for(lambda: c.command(1, "vm", "clone", "db", "copy", timeout=120), 120, "a clone", poll=1)
        self.assertEqual(self.sectors("copy"), wanted)
        c.command(1, "vm", "set", "copy", "devices=scsi")
        self.assertEqual(self.sectors("copy", "scsi-hd"), wanted)
        c.command(1, "vm", "start", "db")
        arguments(c, "db")
        c.command(1, "vm", "set", "db", "hardware=4")
        c.wait_for(lambda: "restart required: hardware\n" in c.command(1, "vm", "ls").stdout, 60, "it is pending")
        kill(c, "db")
        self.assertEqual(self.sectors("db"), ([None] * 3, {None}))


class OneOldCpu(harness.Cluster):
    def start(self, i):
        with mock.patch.dict(os.environ, {"GLIBC_TUNABLES": "glibc.cpu.hwcaps=-AVX2"} if i == 1 else {}):
            super().start(i)


class CpuModels(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = OneOldCpu(3, name=cls.__name__)

    def test_a_vm_and_its_disks_stay_on_nodes_with_its_model(self):
        c = self.c
        if "avx2" not in pathlib.Path("/proc/cpuinfo").read_text():
            self.skipTest("this machine lacks x86-64-v3")
        c.wait_for(lambda: [n["best_cpu"] for n in c.status()["nodes"]] == ["baseline", "x86-64-v3", "x86-64-v3"], 120,
                   "the nodes report their CPUs")
        self.assertIn("no node matches", define(c, "avx512", cpu="x86-64-v4").stderr)
        c.wait_for(lambda: "features of its CPU model" in c.vm(1, "avx512")["reason"], 60, "the wait is explained")

        define(c, "alma", cpu="x86-64-v3", devices="compatible", hyperv=True)
        args = arguments(c, "alma")
        self.assertIn("avx2=on", option(args, "-cpu"))
        first = c.vm(1, "alma")["node"]
        second, = {"n2", "n3"} - {first}
        c.wait_for(lambda: "features of the VM's CPU model" in
                   c.command(1, "vm", "move", "alma", "--to", "n1", check=False).stderr, 60, "the move is refused")
        c.command(1, "vm", "set", "alma", "cpu=x86-64-v4")
        self.assertIn("could not start again", c.command(1, "vm", "restart", "alma", check=False).stderr)
        c.command(1, "vm", "set", "alma", "cpu=x86-64-v3", "devices=virtio")
        move(c, "alma", second)
        self.assertEqual(devices(arguments(c, "alma"), "vmgenid"), devices(args, "vmgenid"))
        c.wait_for(lambda: "restart required: devices\n" in c.command(1, "vm", "ls").stdout, 60, "only that is pending")
        c.wait_for(lambda: disks.is_whole(c, 1, "alma.root") and c.vm(1, "alma")["settled"], 60, "it can fail over")
        c.kill_node(c.node(second).number)
        c.wait_for(lambda: c.vm(1, "alma")["node"] == first, 60, "it fails over")
        self.assertEqual(devices(arguments(c, "alma"), "vmgenid"), devices(args, "vmgenid"))


class PreviousRelease(test_previous_release.Upgrade):
    slow = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def setUpClass(cls):
        cls.cluster = previous_release.Cluster(2, "previous-hardware", on_tmpfs=True)

    def hardware(self, vm):
        args = arguments(self.c, vm)
        return [re.sub(r'"(id":"ua-kedge|guid":")[^"]*"', "", value) for name, value in zip(args, args[1:])
                if name in ("-machine", "-cpu", "-smp", "-rtc", "-global", "-device")]

    def test_each_version_migrates_and_stays_unchanged(self):
        c = self.c
        vms = {"v1": {"hardware": 1}, "v2": {"hardware": 2, "cpu": "baseline"}, "v3": {"hardware": 3},
               "v4": {"hardware": 4}, "v5": {}, "windows": {"devices": "compatible", "hyperv": True, "cpu": "baseline"}}
        for name, fields in vms.items():
            define(c, name, **fields)
        before = {name: self.hardware(name) for name in vms}
        for name in vms:
            move(c, name, "n2")
        for i in (1, 2):
            harness.set_option(c.node(i).dir + "/kedge.conf", "upgrade", "way-back", "1s")
        self.install(1, harness.BUILD)
        for name in vms:
            move(c, name, "n1")
        self.install(2, harness.BUILD)
        c.wait_for(lambda: c.status()["level"] == previous_release.current_level(), 120, "the level rises")
        self.assertNotIn("restart required", c.command(1, "vm", "ls").stdout)
        for name in vms:
            kill(c, name)
            c.command(1, "vm", "start", name)
            self.assertEqual(self.hardware(name), before[name])


if __name__ == "__main__":
    harness.main()
