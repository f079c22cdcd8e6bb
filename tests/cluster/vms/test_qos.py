#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Limits and live resizing, as a guest with Debian's kernel, a replicated disk and a NIC experiences them."""
import concurrent.futures
import json
import os
import pathlib
import re
import subprocess
import time
import unittest

import harness
import moves

ADDRESS = "10.77.0.50"
DISKS = "disks: [{name: root, size: 8MiB, replicas: 3}, {name: data, size: 8MiB, replicas: 3}]\n"


def vcpu_threads(pid):
    return [int(path.parent.name) for path in pathlib.Path("/proc/%d/task" % pid).glob("*/comm")
            if path.read_text("ascii").startswith("CPU ")]


class Guest(harness.ClusterCase):
    """The cases share one guest, and run in the order of their names."""
    slow = True
    namespaces = True
    deadline_s, poll_s = 120, 0.5

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        c.wait_for(c.has_room, 60, "all nodes have reported")
        text = c.vm_yaml("db", memory="256MiB", guest=harness.DEMO_GUEST,
                         cmdline=harness.CMDLINE + " kedge.pause=5 kedge.ip=%s/24" % ADDRESS,
                         extra=DISKS + "networks: [lan]\nscaling: {max-vcpus: 2, max-memory: 512MiB}\n"
                         "qos: {parallel-io: true, free-page-reporting: true}\n")
        cls.text = c.with_agent(text, harness.DEMO_GUEST)
        c.wait_for(lambda: c.apply(1, cls.text), 60, "the VM is accepted")

    def setUp(self):
        super().setUp()
        self.shell("true")

    def shell(self, command):
        return self.c.wait_for(lambda: self.c.command(self.c.leader(), "vm", "exec", "db", "--", "sh", "-c", command),
                               180, "the guest runs: " + command, poll=0.5).stdout.strip()

    def set(self, *fields):
        self.c.command(self.c.leader(), "vm", "set", "db", *fields)

    def row(self):
        return self.c.vm(self.c.leader(), "db")

    def qemu(self):
        return self.until(lambda: len(qemus := self.c.qemus("db")) == 1 and qemus[0], "there is one QEMU")

    def mib(self, field):
        return int(self.shell("grep %s /proc/meminfo" % field).split()[1]) >> 10

    def cpus(self):
        return int(self.shell("grep -c ^processor /proc/cpuinfo"))

    def has_disk_limits(self):
        state = pathlib.Path(self.c.node(self.qemu().node).dir, "libvirt/run/qemu/db.xml").read_text("utf-8")
        return state.count("<total_iops_sec>20<") == 2

    def check_limits(self):
        """Only lower bounds of durations, which a slow machine cannot break."""
        self.until(self.has_disk_limits, "both disks have their limit")
        self.until(lambda: all(os.sched_getaffinity(t) == {0} for t in vcpu_threads(self.qemu().pid)), "it is pinned")
        began = time.monotonic()
        self.shell("dd if=/dev/vdb of=/dev/null bs=4k count=60 iflag=direct")
        self.assertGreater(time.monotonic() - began, 2.5)
        self.shell("dd if=/dev/zero of=/www/large bs=256k count=4")
        client = next(n for n in self.c.nodes if n.is_running and n.name != self.qemu().node)
        began = time.monotonic()
        body = subprocess.check_output(client.inside(["curl", "-sS", "--noproxy", "*", ADDRESS + "/large"]),
                                       timeout=180)
        self.assertEqual(len(body), 1 << 20)
        self.assertGreater(time.monotonic() - began, 2.5)

    def test_1_io_is_parallel_and_freed_memory_is_returned(self):
        def resident():
            return int(pathlib.Path("/proc/%d/statm" % self.qemu().pid).read_text("ascii").split()[1]) >> 8

        self.assertIn('"iothread":"iothread1"', pathlib.Path("/proc/%d/cmdline" % self.qemu().pid).read_text("utf-8"))
        self.assertEqual(self.shell("cat /sys/class/net/eth0/device/features")[22], "1", "VIRTIO_NET_F_MQ")
        self.shell("mkdir /ram && mount -t ramfs none /ram && dd if=/dev/zero of=/ram/a bs=1M count=80")
        full = resident()
        self.shell("rm /ram/a")
        self.until(lambda: resident() < full - 40, "the node gets the memory back")

    def test_2_resizes_and_keeps_its_limits_through_a_migration(self):
        boot, total = self.shell("cat /proc/sys/kernel/random/boot_id"), self.mib("MemTotal")
        self.set("vcpus=2", "memory=512MiB", "qos.disk-iops=20", "qos.network-bandwidth=256KiB", "qos.cpu-pins=0")
        self.until(lambda: (self.cpus(), self.mib("MemTotal")) == (2, total + 256), "the guest has grown")
        self.assertEqual(moves.request(self.c, 1, "db").returncode, 0)
        self.check_limits()
        available = self.mib("MemAvailable")
        self.set("vcpus=1", "memory=256MiB", "qos.disk-iops=", "qos.cpu-pins=1000")
        self.until(lambda: self.cpus() == 1 and self.mib("MemAvailable") < available - 200, "the guest has shrunk")
        self.until(lambda: not self.has_disk_limits(), "the limit is removed")
        self.until(lambda: "qos-not-applied" in {a["code"] for a in self.c.status()["alerts"]}, "the alert")
        self.assertIn("lacks one of these CPUs", self.row()["next_start"])
        self.set("qos.cpu-pins=")
        self.until(lambda: self.row()["next_start"] is None, "nothing is pending")
        self.assertEqual(self.shell("cat /proc/sys/kernel/random/boot_id"), boot)

    def test_3_follows_its_load(self):
        text = self.text.replace("256MiB", "384MiB")
        text = text.replace("max-vcpus: 2,", "automatic: true, period: 2s, min-memory: 384MiB,")
        self.c.apply(1, "{kind: project, name: default, quota: {memory: 400MiB}}")
        self.c.apply(1, text)
        boot = self.shell("cat /proc/sys/kernel/random/boot_id")
        self.c.command(1, "vm", "restart", "db", "--hard")  # until then, the quota counts its largest size
        self.until(lambda: self.shell("cat /proc/sys/kernel/random/boot_id") != boot, "it has restarted")
        self.shell("mkdir /ram && mount -t ramfs none /ram")
        self.shell("dd if=/dev/zero of=/ram/a bs=1M count=%d" % (self.mib("MemAvailable") - 25))
        self.until(lambda: "automatic resize" in str(self.c.alerts_with("qos-not-applied")), "the refusal is an alert")
        self.c.apply(1, "{kind: project, name: default, quota: {memory: 1TiB}}")
        self.until(lambda: self.row()["memory_bytes"] == 512 << 20, "it grows")
        self.until(lambda: not self.c.alerts_with("qos-not-applied"), "the alert ends")
        self.assertIn("resizes VM db to 1 vCPUs and 512 MiB: it uses", self.c.kedge(1, "events", json=False))
        self.c.apply(1, text)
        self.assertEqual(self.row()["memory_bytes"], 512 << 20)
        self.assertIn("resizes itself", self.c.command(1, "vm", "set", "db", "memory=512MiB", check=False).stderr)
        self.shell("rm /ram/a")
        self.until(lambda: self.row()["memory_bytes"] == 384 << 20, "it shrinks")

    def test_4_fails_over_with_its_size_its_limits_and_its_writes(self):
        self.set("scaling.automatic=false", "memory=384MiB", "qos.disk-iops=20", "qos.network-bandwidth=256KiB",
                 "qos.cpu-pins=0")
        self.until(self.has_disk_limits, "the limit is in effect")
        self.shell("echo written | dd of=/dev/vdb conv=fsync")
        self.c.kill_node(self.qemu().node)
        self.assertEqual(self.shell("head -n 1 /dev/vdb"), "written")
        self.assertGreater(self.mib("MemTotal"), 256)
        self.check_limits()


class WithoutHotPlug(harness.ClusterCase):
    slow = True  # it needs the compiled test kernel
    needs_linux = True
    nodes = 1

    def test_ignored_memory_and_a_hung_agent(self):
        c = self.c
        c.apply(1, c.with_agent(c.vm_yaml("old", extra="networks: []\nscaling: {max-memory: 256MiB}\n")))
        c.wait_for(lambda: c.command(1, "vm", "exec", "old", "--", "true"), 120, "its agent runs")
        if c.command(1, "vm", "exec", "old", "--", "ls", "/sys/devices/system/memory", check=False).returncode == 0:
            self.skipTest("the guest's kernel supports memory hot-plug")
        c.command(1, "vm", "set", "old", "memory=256MiB")
        state = pathlib.Path(c.node(1).dir, "libvirt/run/qemu/old.xml")
        c.wait_for(lambda: "model='dimm'" in state.read_text("utf-8"), 60, "QEMU has the memory")

        def is_pending():
            return "memory" in str(c.vm(1, "old")["next_start"])

        c.wait_for(is_pending, 60, "the node has reported the change")
        c.holds_for(is_pending, 4, "it waits for the next start")
        c.command(1, "vm", "exec", "old", "--timeout", "3", "--", "sh", "-c", "kill -STOP $PPID", check=False)
        with concurrent.futures.ThreadPoolExecutor(8) as clients:
            for _ in range(8):  # each occupies the hung agent for 5 s
                clients.submit(c.command, 1, "vm", "exec", "old", "--", "true", check=False)
            c.holds_for(is_pending, 15, "it still waits while the agent does not respond")
        self.assertIn("no response after 10 s", c.command(1, "vm", "exec", "old", "--", "true", check=False).stderr)
        c.command(1, "vm", "screenshot", "old", "--output", c.root + "/old.png")


class Cgroups(harness.ClusterCase):
    """libvirt sees only a cgroup that this process creates for itself. tests/kvm.py covers cgroup v2."""

    slow = True
    needs_linux = True

    @classmethod
    def setUpClass(cls):
        own = re.search(r"^\d+:cpu:(.*)", pathlib.Path("/proc/self/cgroup").read_text("utf-8"), re.M)
        if own and not os.path.ismount("/sys/fs/cgroup"):  # the runner's namespace has a new sysfs
            subprocess.run("mount -t tmpfs none /sys/fs/cgroup", shell=True, check=True)
            cls.addClassCleanup(subprocess.check_call, ["umount", "-R", "/sys/fs/cgroup"])
            subprocess.run("mount --mkdir -t cgroup -o cpu cpu /sys/fs/cgroup/cpu", shell=True, check=False)
        if not own or not os.access("/sys/fs/cgroup/cpu" + own[1] + "/cgroup.procs", os.W_OK):
            raise unittest.SkipTest("there is no writable cpu controller of cgroup v1")
        cls.group = pathlib.Path("/sys/fs/cgroup/cpu" + own[1], "%s%d" % (harness.PREFIX, os.getpid()))
        cls.group.mkdir()
        cls.addClassCleanup(subprocess.check_call, ["find", cls.group, "-depth", "-type", "d", "-delete"])
        c = cls.cluster = harness.Cluster(1, name=cls.__name__)
        c.kill_node(1)
        config = pathlib.Path(c.node(1).dir, "libvirt/etc/qemu.conf")
        config.write_text(config.read_text("ascii").replace("controllers = []", 'controllers = ["cpu"]'), "ascii")
        c.node(1).inside = lambda argv: [
            "sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(cls.group), "unshare", "--cgroup", "--mount",
            "sh", "-c", 'umount -R /sys/fs/cgroup && mount -t cgroup -o cpu cpu /sys/fs/cgroup && exec "$@"', "-",
            *argv]
        c.start(1)
        del c.node(1).inside

    def values(self):
        return [path.read_text("ascii").strip() for name in ("cpu.shares", "vcpu0/cpu.cfs_quota_us")
                for path in self.group.glob("machine*/*/" + name)]

    def test_weight_and_limit(self):
        c = self.c
        c.wait_for(c.has_room, 60, "the node can take the disk that keeps the guest busy")
        c.create("web", extra="networks: []\nqos: {cpu-weight: 200, cpu-limit: 50}\n"
                              "disks: [{name: root, size: 4MiB, replicas: 1}]\n",
                 cmdline=harness.CMDLINE.replace("pause=0.1", "pause=0"))
        c.wait_for(lambda: self.values() == ["2048", "10000"], 60, "the kernel has both")
        c.command(1, "vm", "set", "web", "qos.cpu-limit=5")
        c.wait_for(lambda: c.kedge(1, "top")["vms"][0]["cpu_throttled"], 90, "the time at the limit is measured")
        c.command(1, "vm", "set", "web", "qos=")
        c.wait_for(lambda: self.values() == ["1024", "-1"], 60, "both are removed")


class Documents(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def vm(self, **fields):
        return self.c.apply(1, json.dumps({"kind": "vm", "name": "a", "run": False, **fields}), check=False)

    def size(self):
        return self.c.vm(1, "a")["vcpus"], self.c.vm(1, "a")["memory_bytes"] >> 20

    def test_named_sizes_and_invalid_limits(self):
        c = self.c
        self.assertEqual(self.vm(memory="1GiB").returncode, 0)
        self.assertEqual(self.vm(size="medium").returncode, 0)
        self.assertEqual(self.size(), (2, 4096))
        for field, size in (("description=x", (2, 4096)), ("size=nano", (1, 512)), ("vcpus=3", (3, 512))):
            c.command(1, "vm", "set", "a", field)
            self.assertEqual(self.size(), size)
        for text, fields in (("size large means", {"size": "large"}),
                             ("cpu-pins", {"qos": {"cpu-pins": "3-1"}}), ("cpu-pins", {"qos": {"cpu-pins": "0-99999"}}),
                             ("128KiB", {"qos": {"network-bandwidth": "1KiB"}}),
                             ("between", {"scaling": {"max-memory": "512MiB"}}),
                             ("multiples", {"scaling": {"max-memory": "2000MiB"}}),
                             ("min-memory", {"scaling": {"max-memory": "2GiB", "automatic": True}})):
            self.assertIn(text, self.vm(memory="1GiB", **fields).stderr)


if __name__ == "__main__":
    harness.main()
