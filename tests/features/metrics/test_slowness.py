#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Why a VM is slow: the commands and the metrics name a slow replica and a limit."""
import os
import re
import signal
import time

import disks
import harness
import history_files
import monitoring
from monitoring import exported


class Slowness(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        c.wait_for(c.has_room, 60, "all nodes can take disks")
        cls.owner = c.create("web", cmdline=harness.CMDLINE.replace("pause=0.1", "pause=0.02"),
                             extra="networks: []\ndisks: [{name: root, size: 4MiB, replicas: 3}]\n")
        cls.other, cls.observer = (i for i in (1, 2, 3) if i != cls.owner)
        c.wait_for(lambda: disks.is_whole(c, 1, "web.root"), 60, "the volume is in sync")

    def top(self):
        return self.c.kedge(self.observer, "top")["vms"][0]

    def text(self, *args):
        return self.c.command(self.observer, *args).stdout

    def test_a_slow_replica_is_named(self):
        c, name = self.c, "n%d" % self.other
        engine = c._pid(self.other, "kedge-vol")

        def is_named():
            for _ in range(30):  # each pause is too short for its removal
                os.kill(engine, signal.SIGSTOP)
                try:
                    time.sleep(0.1)
                finally:
                    os.kill(engine, signal.SIGCONT)
                time.sleep(0.02)
            vm = self.top()
            return vm["waits_for"] == name and vm["disk_latency"] > 0.01 and vm["disk_wait"] > 0.3 and \
                re.search(r"(?m)^web\.root .*s +%s$" % name, self.text("top", "--volumes")) and \
                "WAIT FOR " + name in self.text("history", "volume", "web.root")

        c.wait_for(is_named, 120, "top and history name the replica")
        m = exported(c, self.observer)
        self.assertGreater(m['kedge_volume_replica_wait_seconds_total{volume="web.root",node="%s"}' % name], 0.5)
        self.assertGreater(m['kedge_volume_request_duration_seconds_count{volume="web.root",operation="flush"}'], 0)
        self.assertGreater(m['kedge_vm_cpu_wait_seconds_total{vm="web"}'], 0)
        monitoring.promtool("check", "metrics", text=self.text("metrics"))

    def test_the_disk_limit_is_named(self):
        c = self.c
        c.command(1, "vm", "set", "web", "qos.disk-iops=2")
        c.wait_for(lambda: re.search(r"(?m)^web .* disk \d+%$", self.text("top")), 90, "top names the limit")
        self.assertGreater(exported(c, self.observer)['kedge_vm_disk_throttled_seconds_total{vm="web"}'], 0)
        c.command(1, "vm", "set", "web", "qos.disk-iops=100000")
        c.wait_for(lambda: self.top()["disk_throttled"] == 0, 60, "a limit that is not reached does not count")

    def test_the_past_can_be_selected(self):
        c, key = self.c, history_files.key_of("node/n1")
        history_files.write_hours(c.node(1), 60, lambda hour: {key: (0.9996 if -45 < hour < -35 else 0.25,)})
        for args in (("--since", "42h", "--until", "38h"), ("4h", "--until", "38h")):
            rows = c.command(1, "history", "node", "n1", *args).stdout.splitlines()[1:]
            self.assertIn([row.split()[1] for row in rows], (["99.9%"] * 4, ["99.9%"] * 5))
        for args in (("--since", "1h", "--until", "2h"), ("--since", "2999-01-01"), ("--until", "soon")):
            self.assertEqual(c.command(1, "history", "node", "n1", *args, check=False).returncode, 2, args)


if __name__ == "__main__":
    harness.main()
