#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a node's host offers its guests: KVM, memory, and no protection from the OOM killer."""
import os
import pathlib
import re
import subprocess

import harness


class Cluster(harness.Cluster):
    """n1 only votes. n2 has the default accel = auto and no usable KVM."""

    def configure(self, i):
        node = self.node(i)
        if i == 1:
            harness.set_option(node.dir + "/kedge.conf", "hypervisor", "uri", "none")
        elif os.path.exists("/dev/kvm"):
            hide = 'mount --bind /dev/null /dev/kvm && exec "$@"'
            node.inside = lambda argv: ["unshare", "--mount", "sh", "-c", hide, "-"] + argv


class Host(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(2, name=cls.__name__)

    def setUp(self):
        super().setUp()
        self.c.wait_for(lambda: self.c.status(1)["nodes"][1]["accel"], 120, "n2's hypervisor is ready")

    def test_fallback_to_emulation_is_a_warning(self):
        alerts = [(a["object"], a["severity"]) for a in self.c.alerts_with("kvm-unavailable")]
        self.assertEqual(alerts, [("n2", "warning")])

    def test_running_guest_does_not_inherit_oom_protection(self):
        score = pathlib.Path("/proc/%d/oom_score_adj" % self.c.node(2).kedged.pid)
        try:
            score.write_text("-500")
        except PermissionError:  # without CAP_SYS_RESOURCE; any other value shows inheritance too
            score.write_text("1")
        self.c.apply(1, self.c.vm_yaml("web"))
        self.c.wait_for(lambda: self.c.vm(1, "web")["state"] == "running", 120, "QEMU runs")
        self.assertEqual(pathlib.Path("/proc/%d/oom_score_adj" % self.c.qemu("web", 2).pid).read_text(), "0\n")

    def test_new_vm_must_fit_with_its_overhead(self):
        mib = self.c.status(1)["nodes"][1]["memory_bytes"] // 100 * 90 >> 20
        self.c.apply(1, self.c.vm_yaml("large", memory="%dMiB" % (mib - 1)))
        self.c.wait_for(lambda: "overhead" in str(self.c.vm(1, "large")["reason"]), 30, "the VM waits for memory")
        self.c.delete("large")

    def test_replicas_avoid_the_vote_only_node(self):
        self.c.wait_for(lambda: all(n["engine"] for n in self.c.status(1)["nodes"]), 60, "both engines are up")
        for name in ("a", "b"):
            self.c.apply(1, "kind: volume\nname: %s\nsize: 16MiB\nreplicas: 1\n" % name)
        self.c.wait_for(lambda: len(list(pathlib.Path(self.c.node(2).dir).glob("volumes/*/data"))) == 2, 60,
                        "n2 has both replicas")


class LateHypervisor(harness.ClusterCase):
    """tests/kvm.py does the same with KVM's module."""
    QEMU = "/usr/bin/qemu-system-x86_64"

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.Cluster(1, form=False, name=cls.__name__)

    def test_a_failed_probe_is_reported_and_repeated(self):
        c, node = self.c, self.c.node(1)
        hide = 'mount --bind /dev/null %s && exec "$@"' % self.QEMU
        node.inside = lambda argv: ["unshare", "--mount", "sh", "-c", hide, "-"] + argv
        c.form()
        c.wait_for(lambda: re.search("cannot run VMs: (?!the hypervisor)", str(c.status()["problems"])), 60,
                   "the cause is reported")
        subprocess.run(["nsenter", "--mount", "--target", str(node.kedged.pid), "umount", self.QEMU], check=True)
        c.wait_for(lambda: c.status()["nodes"][0]["accel"], 120, "the hypervisor is ready")
        c.apply(1, c.vm_yaml("web"))
        c.wait_for(lambda: c.vm(1, "web")["state"] == "running", 120, "QEMU runs")


if __name__ == "__main__":
    harness.main()
