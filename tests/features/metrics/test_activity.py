#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The list of tasks, a node's hardware, peaks from other nodes, saturated CPUs, and the memory inside a guest."""
import os
import pathlib
import re
import subprocess
import tempfile
import time

import harness
import history_files


class Activity(harness.ClusterCase):
    """Its one guest is a boot sector that halts."""

    slow = True

    def tasks(self, i=1, *args):
        return [(task["kind"], task["object"], task["state"]) for task in self.c.kedge(i, "tasks", *args)["tasks"]]

    def test_tasks_are_known_to_every_node_and_outlast_a_restart(self):
        c = self.c
        c.wait_for(c.has_room, 30, "all nodes can take disks")
        image, directory = pathlib.Path(c.root, "halt"), pathlib.Path(c.root, "nas")
        image.write_bytes((b"\xfa\xf4".ljust(510, b"\0") + b"\x55\xaa").ljust(1 << 20, b"\0"))
        directory.mkdir()
        directory.chmod(0o777)
        c.command(1, "image", "add", "halt", str(image))
        c.apply(1, "{kind: vm, name: web, memory: 32MiB, networks: [], disks: [{name: root, size: 1MiB, image: halt}]}")
        c.wait_for(lambda: c.vm(1, "web")["state"] == "running", 120, "web runs")
        for moves in (1, 2):
            c.command(1, "vm", "move", "web", timeout=180)
            c.wait_for(lambda n=moves: all(self.tasks(i, "--stale") == [("migration", "web", "succeeded")] * n
                                           for i in (1, 2, 3)), 30, "all nodes list the migration")
        c.command(1, "vm", "kill", "web")
        c.apply(1, "{kind: backup-target, name: nas, type: directory, path: %s}\n---\n"
                   "{kind: backup-target, name: gone, type: directory, path: %s/gone}\n---\n"
                   "{kind: backup-policy, name: nas, target: nas}\n---\n"
                   "{kind: backup-policy, name: gone, target: gone}" % (directory, directory))
        ended = {("scheduled-backup", "web", "succeeded"), ("scheduled-backup", "web", "failed")}
        for i in (1, 2, 3):
            c.wait_for(lambda i=i: ended <= set(self.tasks(i, "--stale")), 60, "n%d lists both backups" % i)
        self.assertRegex(c.command(1, "tasks").stdout, r"migration +web +succeeded +(n\d) +- +from \1 to n\d")
        c.wait_for(lambda: any(task["attempt"] > 1 for task in c.kedge(1, "tasks")["tasks"]), 30, "it fails again")
        self.assertEqual(self.tasks().count(("scheduled-backup", "web", "failed")), 1)
        self.assertEqual(len(self.tasks(1, "--limit", "1")), 1)
        self.assertIn("from 1 to 1000", c.command(1, "tasks", "--limit", "1001", check=False).stderr)
        c.command(1, "backup-policy", "rm", "gone")
        c.node(3).kedged.terminate()
        c.node(3).kedged.wait(60)
        c.start(3)
        c.wait_for(lambda: self.tasks(3, "--stale").count(("migration", "web", "succeeded")) == 2, 30, "n3 remembers")
        c.wait_for(lambda: re.search(r"web\.root +[\d.]+ .iB", c.command(1, "top", "--volumes").stdout), 30, "its size")

    def test_hardware(self):
        harness.ip("link", "add", "br7", "type", "bridge")
        self.addCleanup(harness.ip, "link", "del", "br7")
        harness.ip("addr", "add", "192.0.2.7/24", "dev", "br7")
        uptime = float(pathlib.Path("/proc/uptime").read_text(encoding="ascii").split()[0])
        self.assertGreaterEqual(self.c.kedge(1, "node", "hardware", "n2")["uptime_sec"], int(uptime))
        self.assertRegex(self.c.command(1, "node", "hardware").stdout, r"\nbr7 +bridge +down +- +1500 .* 192.0.2.7/24")

    def test_peaks_fill_a_gap(self):
        rows = {history_files.key_of("node/n1"): (0.25,), history_files.key_of("node/n1/peak"): (0.75,)}
        history_files.write_hours(self.c.node(2), 30, lambda _: rows)
        for options, text in (((), "25.0%"), (("--peaks",), "75.0%")):
            self.assertIn(text, self.c.command(1, "history", "node", "n1", "2d", *options).stdout.splitlines()[1])
        start = time.gmtime(time.time() - 2 * 86400)
        for form in ("2d", "%Y-%m-%d", "%Y-%m-%dT%H:%M+01:00", "%Y-%m-%dT%H:%M:%SZ"):
            since = time.strftime(form, start)
            self.assertIn("25.0%", self.c.command(1, "history", "node", "n1", "--since", since).stdout.splitlines()[1])
        for wrong in (("soon",), ("2999-01-01",), ("1h", "2h")):
            self.assertEqual(self.c.command(1, "history", "node", "n1", "--since", *wrong, check=False).returncode, 2)

    def test_saturation(self):
        """The kernel's counters claim that the CPUs have been busy for years."""
        def alerts():
            return sorted(a["object"] for a in self.c.alerts_with("node-cpu-saturated"))

        self.c.wait_for(lambda: None not in [n["cpu"] for n in self.c.kedge(1, "top")["nodes"]], 30, "all measure")
        self.assertEqual(alerts(), [])
        with tempfile.NamedTemporaryFile(buffering=0) as stat:
            stat.write(re.sub(rb"^cpu +\d+", b"cpu  999999999999", pathlib.Path("/proc/stat").read_bytes()))
            subprocess.run(["mount", "--bind", stat.name, "/proc/stat"], check=True)
            try:
                self.c.wait_for(lambda: alerts() == ["n1", "n2", "n3"], 60, "each node has the alert")
            finally:
                subprocess.run(["umount", "--lazy", "/proc/stat"], check=True)
        self.c.wait_for(lambda: not alerts(), 60, "the alerts clear")

    def test_memory_pressure(self):
        def alerts():
            return sorted(a["object"] for a in self.c.alerts_with("memory-pressure"))

        def claim(percent, ratio):
            os.pwrite(file.fileno(), b"some avg10=0.00 avg60=%05.2f avg300=0.00 total=2500000\n" % percent, 0)
            series = [f'kedge_node_memory_pressure_ratio{{node="n{i}"}} {ratio}\n' for i in (1, 2, 3)]
            self.c.wait_for(lambda: all(map(self.c.command(self.c.leader(), "metrics").stdout.__contains__, series)),
                            60, "all nodes report it", poll=0.5)

        if not os.path.exists("/proc/pressure/memory"):
            self.skipTest("the kernel has no pressure stall information")
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            subprocess.run(["mount", "--bind", file.name, "/proc/pressure/memory"], check=True)
            try:
                for percent, ratio, expected in ((25, 0.25, 3), (12.5, 0.125, 3), (0, 0, 0), (12.5, 0.125, 0)):
                    claim(percent, ratio)
                    self.assertEqual(len(alerts()), expected)
            finally:
                subprocess.run(["umount", "--lazy", "/proc/pressure/memory"], check=True)


class GuestMemory(harness.ClusterCase):
    """Only Debian's kernel has the balloon driver."""

    slow = True
    nodes = 1
    needs_linux = True

    def test_a_balloon_reports_it(self):
        def used():
            return c.kedge(1, "top")["vms"][0].get("guest_memory_bytes")

        c = self.c
        c.create("web", memory="256MiB", guest=harness.DEMO_GUEST,
                 extra="networks: []\nqos: {free-page-reporting: true}\n")
        self.assertTrue(8 << 20 < c.wait_for(used, harness.BOOT_S, "the guest reports its memory") < 200 << 20)
        self.assertIn('kedge_vm_memory_used_bytes{vm="web"}', c.command(1, "metrics").stdout)
        self.assertRegex(c.command(1, "history", "vm", "web").stdout,
                         r"GUEST MEMORY.*\n(.*\n)*.*/s .* [\d.]+ MiB  .*\n$")
        c.command(1, "vm", "set", "web", "memory=192MiB")
        c.wait_for(lambda: c.vm(1, "web")["next_start"], 30, "the balloon has not made the VM resizable")


if __name__ == "__main__":
    harness.main()
