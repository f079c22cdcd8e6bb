#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A Linux guest with qemu-guest-agent is sampled, and a full file system is an alert."""
import json
import re

import harness
import monitoring
import stand_ins

FILL = ("mke2fs /dev/vdb && mkdir -p /srv && mount -t ext2 /dev/vdb /srv; "
        "dd if=/dev/zero of=/srv/big bs=1M count=9; sync")


class WithoutAnAgent(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = stand_ins.Cluster(1, name=cls.__name__)

    def test_nothing_is_claimed(self):
        c = self.c
        c.wait_for(c.has_room, 60, "the node has reported its disk")
        c.apply(1, json.dumps(stand_ins.vm("mute")))
        c.wait_for(lambda: (c.vm(1, "mute")["state"], c.vm(1, "mute")["guest"]) == ("running", "unknown"), 60,
                   "it runs")
        self.assertNotRegex(c.command(1, "vm", "show", "mute").stdout, r"(?m)^(os|guest memory|file system) ")
        self.assertNotIn("kedge_vm_filesystem", str(monitoring.exported(c, 1)))


class WithAnAgent(harness.ClusterCase):
    slow = True
    needs_linux = True
    nodes = 2

    def inside(self, script):
        return self.c.command(1, "vm", "exec", "till", "--", "/bin/busybox", "sh", "-c", script).stdout

    def alerts(self):
        return self.c.alerts_with("vm-file-system-full")

    def test_a_full_file_system(self):
        c = self.c
        disks = "networks: []\ndisks: [{name: root, size: 8MiB, replicas: 1}, {name: data, size: 4MiB, replicas: 1}]\n"
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        guest = harness.DEMO_GUEST  # the minimal kernel has no file system for disks
        c.apply(1, c.with_agent(c.vm_yaml("till", cmdline=harness.CMDLINE + " kedge.pause=30", memory="160MiB",
                                          extra=disks, guest=guest), guest))
        c.wait_for(lambda: self.inside("echo up"), harness.BOOT_S, "its agent responds")
        self.inside(FILL)
        self.assertRegex(c.command(1, "vm", "show", "till").stdout,
                         r"\nguest memory +\S+ ?\w+ of .*\nfile system +/srv: ")
        (alert,) = c.wait_for(self.alerts, 30, "the alert is raised")
        self.assertEqual(alert["severity"], "critical")
        self.assertRegex(alert["remedy"], "kedge vm set till disks.(data|DISK).size=")

        def available(i):
            return monitoring.exported(c, i)['kedge_vm_guest_memory_available_bytes{vm="till"}']

        before = c.wait_for(lambda: available(1) == available(2) and available(1), 30, "both nodes have the sample")
        self.inside("rm /srv/big; mkdir /ram; mount -t tmpfs none /ram; dd if=/dev/zero of=/ram/big bs=1M count=20")
        c.command(2, "vm", "show", "till")
        c.wait_for(lambda: available(2) < before - (15 << 20), 30, "the same handle gives new figures")
        c.wait_for(lambda: not self.alerts(), 30, "the alert ends")
        self.assertEqual(len(re.findall("meminfo", self.inside("ls -l /proc/[0-9]*/fd 2>/dev/null; true"))), 1)
        details = {entry["detail"] for entry in c.kedge(1, "audit", "ls", "--action", "vm.agent")["entries"]}
        self.assertIn("command=guest-exec", details)
        self.assertNotIn("get-osinfo", str(details))


if __name__ == "__main__":
    harness.main()
