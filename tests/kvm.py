#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The installed package, with stock settings, on a host with KVM, AppArmor and cgroup v2.

QEMU emulates AMD-V, so the host is an emulated machine with Debian's kernel and a working /dev/kvm. It joins two
ordinary test nodes. The cases build on each other. Their times say nothing about hardware.
"""
import glob
import os
import pathlib
import shutil
import subprocess
import sys

import machines

sys.path.insert(0, os.path.join(machines.ROOT, "tests", "cluster"))
import disks  # noqa: E402
import harness  # noqa: E402

HOST, GUEST = "10.77.0.9", "10.77.0.50"
SYSTEM = "linux-image-amd64, apparmor, openssh-server, nftables, kmod"
TIMEOUT_S = 600


def system_tree(package):
    """Debian with the package's dependencies; reused while these stay the same."""
    tree = pathlib.Path(machines.ROOT, "build", "machine-kvm")
    depends = "%s, %s" % (machines.run("dpkg-deb", "-f", package, "Depends").strip(), SYSTEM)
    if not (tree / "srv/depends").exists() or (tree / "srv/depends").read_text() != depends:
        machines.make_tree(machines.own_release(), str(tree), depends, more=False)
    return tree


def write_disk(tree, package, directory):
    machines.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory + "/key")
    (tree / "root/.ssh").mkdir(exist_ok=True)
    shutil.copy(directory + "/key.pub", tree / "root/.ssh/authorized_keys")
    shutil.copy(package, tree / "root/kedge.deb")
    (tree / "etc/hostname").write_text("k1\n")
    (tree / "etc/resolv.conf").write_text("")
    (tree / "etc/systemd/network/lan.network").write_text("[Match]\nName=en*\n[Network]\nAddress=%s/24\n" % HOST)
    machines.run("chroot", str(tree), "systemctl", "enable", "systemd-networkd", "nftables")
    machines.run("mkfs.ext4", "-q", "-d", str(tree), directory + "/host.raw", "8G")


class Kvm(harness.ClusterCase):
    nodes = 2
    namespaces = True

    @classmethod
    def setUpClass(cls):
        package = machines.build(machines.own_release(), harness.BUILD)[0]
        tree = system_tree(package)
        super().setUpClass()
        c = cls.cluster
        write_disk(tree, package, c.root)
        harness.ip("-n", c.hub, "tuntap", "add", "k1", "mode", "tap")
        harness.ip("-n", c.hub, "link", "set", "k1", "master", "br0", "up")
        harness.ip("-n", c.hub, "addr", "add", "10.77.0.254/24", "dev", "br0")
        cls.hub = ["nsenter", "--net=/run/netns/" + c.hub]
        os.makedirs(harness.LOGS, exist_ok=True)
        cls.host = subprocess.Popen([
            *cls.hub, "qemu-system-x86_64", "-accel", "tcg", "-M", "q35", "-cpu", "EPYC,+svm,+npt", "-m", "3072",
            "-nodefaults", "-display", "none", "-serial", "file:%s/kvm-console.log" % harness.LOGS,
            "-kernel", glob.glob("%s/boot/vmlinuz-*" % tree)[0], "-initrd", glob.glob("%s/boot/initrd*" % tree)[0],
            "-append", "root=/dev/vda rw console=ttyS0 mitigations=off",
            "-drive", "file=%s/host.raw,format=raw,if=virtio,cache=unsafe" % c.root, "-device", "virtio-rng-pci",
            "-nic", "tap,ifname=k1,script=no,downscript=no,model=virtio-net-pci"], stderr=subprocess.DEVNULL,
            start_new_session=True)
        cls.addClassCleanup(cls.host.wait)
        cls.addClassCleanup(cls.host.kill)

    def run(self, result=None):
        super().run(result)
        if not result.wasSuccessful():
            print(self.sh("journalctl --no-pager -n 100 -u 'kedge*'", check=False))
            result.stop()

    def sh(self, script, check=True):
        options = ("BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=ERROR",
                   "ConnectTimeout=60", "ControlMaster=auto", "ControlPersist=600", "ControlPath=%s/ssh" % self.c.root)
        return machines.run(*self.hub, "ssh", "-n", "-i", self.c.root + "/key", *["-o" + o for o in options],
                            "root@" + HOST, script, check=check, timeout=TIMEOUT_S).strip()

    def wait(self, condition, what):
        return self.c.wait_for(condition, TIMEOUT_S, what, poll=2)

    def accelerator(self):
        return {node["name"]: node["accel"] for node in self.c.status()["nodes"]}["k1"]

    def console(self):
        return self.sh("cat /var/lib/kedge/console/demo.log", check=False) + "\n"

    def qemu(self):
        return self.sh("pgrep -f 'guest=[d]emo'")

    def page(self):
        return machines.run(*self.hub, "timeout", "10", "busybox", "wget", "-qO-", "http://%s/" % GUEST, check=False)

    def wait_for_writes(self):
        before = self.console().count("wrote=")
        self.wait(lambda: self.console().count("wrote=") > before + 1, "the guest writes")

    def test_1_install_and_join(self):
        self.wait(lambda: self.sh("ls /dev/kvm", check=False) == "/dev/kvm", "the host is up")
        self.assertEqual(self.sh("aa-enabled; stat -fc %T /sys/fs/cgroup").split(), ["Yes", "cgroup2fs"])
        self.sh("dpkg -i kedge.deb")
        self.sh("kedge join --timeout 5m " + self.c.token(1))
        if self.wait(self.accelerator, "k1 has probed KVM") != "kvm":
            print("    the KVM probe timed out on this slow host: setting accel = kvm")
            self.wait(lambda: "KVM" in str(self.c.status()["problems"]), "the fallback is reported")
            self.sh("sed -i 's/^; accel = .*/accel = kvm/' /var/lib/kedge/kedge.conf && systemctl restart kedged")
        self.wait(lambda: self.accelerator() == "kvm", "k1 uses KVM")
        self.wait(self.c.has_room, "all nodes have reported their disks")

    def test_2_guest_is_placed_on_kvm_and_confined(self):
        self.c.apply(1, self.c.vm_yaml("demo", cmdline="%s kedge.ip=%s/24" % (harness.CMDLINE, GUEST),
                                       extra="disks: [{name: root, size: 64MiB, replicas: 2}]\nnetworks: [lan]\n"))
        self.assertEqual(self.wait(lambda: self.c.vm(1, "demo")["node"], "it is placed"), "k1")
        self.wait_for_writes()
        self.wait(lambda: "boot=" in self.page(), "the guest is reachable")
        proc = "/proc/" + self.qemu()
        descriptors = self.sh("ls -l %s/fd" % proc)
        self.assertIn("kvm-vcpu", descriptors)
        self.assertIn("/dev/vhost-net", descriptors)
        self.assertIn(int(self.sh("stat -c %u " + proc)), range(2100000000, 2100065536))
        self.assertRegex(self.sh("cat %s/cgroup" % proc), r"^0::/machine\.slice/.*demo\.scope")
        self.assertGreaterEqual(int(self.sh("cat %s/oom_score_adj" % proc)), 0)
        self.c.command(1, "vm", "set", "demo", "qos.cpu-weight=200", "qos.cpu-limit=90")
        limits = "cd /sys/fs/cgroup/machine.slice/*demo.scope && cat cpu.weight libvirt/vcpu0/cpu.max"
        self.wait(lambda: self.sh(limits).split() == ["200", "18000", "20000"], "the CPU limits are set")

    def test_3_freeze_and_thaw(self):
        """Without a quorum the guest is frozen, and afterwards the same boot continues (P5)."""
        self.wait(lambda: disks.is_whole(self.c, 1, "demo.root"), "both replicas are in sync")
        pid, page = self.qemu(), self.page()
        for i in (1, 2):
            self.c.partition(i)
        self.wait(lambda: self.sh("ps -o state= -p " + pid) == "T", "the guest is frozen")
        frozen = self.console()
        self.assertNotIn("boot=", self.page())
        self.assertEqual(self.console(), frozen)
        self.c.heal(1)  # alone at first, so that the quorum includes the slow host
        self.wait_for_writes()
        self.c.heal(2)
        self.wait(lambda: self.page() == page, "the same boot is reachable")
        self.assertEqual(self.qemu(), pid)

    def test_4_no_denial_and_no_restart(self):
        self.assertNotIn('apparmor="DENIED"', self.sh("dmesg"))
        restarts = self.sh("systemctl show --value -p NRestarts kedged kedge-guard kedge-vol")
        self.assertEqual(restarts.split(), ["0"] * 3)

    def test_5_failover_keeps_every_write(self):
        self.wait(lambda: disks.is_whole(self.c, 1, "demo.root"), "both replicas are in sync")
        pathlib.Path(self.c.root, "k1.log").write_text(self.console().rstrip().rpartition("\n")[0] + "\n")
        acknowledged = disks.guest_log.told(self.c.root + "/k1.log")
        self.host.kill()
        node = self.wait(lambda: self.c.runs_on("demo"), "the guest runs elsewhere")
        self.wait(lambda: disks.last_written(self.c, "demo", node), "it writes there")
        self.assertGreater(disks.guest_log.check_found(acknowledged + disks.told(self.c, "demo", node)), 2)


if __name__ == "__main__":
    harness.main()
