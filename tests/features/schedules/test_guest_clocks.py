#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The hardware clock that QEMU gets on nodes with other time zones, and with a wrong time."""
import datetime
import os
import pathlib
import re
import subprocess
import time
import zoneinfo
from unittest import mock

import harness
import stand_ins
from test_machine_faults import CLOCK

TOKYO, LIMA = "Asia/Tokyo", "America/Lima"


class Cluster(harness.Cluster):
    """Each node has its own /etc and its own clock."""

    def start(self, i: int) -> None:
        node = self.node(i)
        etc, library = node.dir + ".etc", node.dir + ".so"
        if not os.path.exists(etc):
            subprocess.run(["cp", "-a", "/etc", etc], check=True)
            subprocess.run(["cc", "-shared", "-fPIC", f'-DBEHIND="{node.dir}.behind"', "-o", library, "-xc", "-"],
                           input=CLOCK, text=True, check=True)
        mounted = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc && exec "$@"', etc]
        with mock.patch.dict(os.environ, LD_PRELOAD=library, CLOCK_FREE=etc), \
                mock.patch.object(node, "inside", mounted.__add__):
            super().start(i)

    def set_zone(self, i: int, zone: str) -> None:
        subprocess.run(["ln", "-sf", "/usr/share/zoneinfo/" + zone, self.node(i).dir + ".etc/localtime"], check=True)

    def set_behind(self, i: int, days: int) -> None:
        with pathlib.Path(self.node(i).dir + ".behind").open("ab") as f:
            f.truncate(days * 86400)


class GuestClocks(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster(3, name=cls.__name__)

    def start_on(self, name: str, i: int, clock: str = "local") -> str:
        """Starts the VM again on node @i, and returns QEMU's option -rtc."""
        c, vm = self.c, stand_ins.vm(name, clock=clock, placement={"nodes": [f"n{i}"]},
                                     disks=[stand_ins.disk("root", replicas=3)])
        if c.qemus(name):
            c.command(1, "vm", "kill", name)
            self.until(lambda: c.vm(1, name)["state"] == "stopped", "it has stopped")
        c.apply(1, stand_ins.text_of({**vm, "run": True}))
        return self.rtc(name, i)

    def rtc(self, name: str, i: int) -> str:
        c = self.c
        c.wait_for(lambda: (c.vm(1, name)["state"], c.vm(1, name)["node"]) == ("running", f"n{i}") and
                   len(c.qemus(name)) == 1, 90, "it runs")
        argv = c.qemus(name)[0].cmdline
        return str(argv[argv.index("-rtc") + 1])

    def assert_base(self, rtc: str, zone: str, source: str) -> None:
        found = re.match(r"base=([-\dT:]+),clock=(\w+)", rtc)
        assert found, rtc
        base = datetime.datetime.fromisoformat(found[1]).replace(tzinfo=zoneinfo.ZoneInfo(zone))
        self.assertAlmostEqual(base.timestamp(), time.time(), delta=600)
        self.assertEqual(found[2], source)

    def wait_zone(self, zone: str) -> None:
        pattern = re.compile(r"clock: local get (\S+), the")
        self.until(lambda: pattern.findall(self.c.command(1, "events").stdout)[-1:] == [zone], "the site has " + zone)

    def test_one_zone_and_one_time(self) -> None:
        c = self.c
        c.set_zone(1, TOKYO)
        c.set_zone(2, LIMA)
        c.wait_for(c.has_room, 60, "the nodes can take VMs")

        # Guests that already differ, as after an upgrade, keep their nodes' zones.
        c.command(1, "placement-policy", "create", "default", "time-zone=" + LIMA)
        self.assert_base(self.start_on("a", 1), LIMA, "host")
        self.assertRegex(self.start_on("b", 2), "^base=localtime")
        self.assertNotIn("restart required", c.command(1, "vm", "ls").stdout)
        c.command(1, "placement-policy", "rm", "default")
        self.until(lambda: c.alerts_with("time-zone-differs"), "the difference is reported")
        c.command(1, "vm", "kill", "b")
        self.wait_zone(TOKYO)
        self.until(lambda: not c.alerts_with("time-zone-differs"), "the alert ends")
        self.assert_base(self.start_on("a", 2), TOKYO, "host")
        c.command(1, "vm", "set", "a", "clock=utc")
        self.until(lambda: "restart required: clock" in c.command(1, "vm", "ls").stdout, "the change is pending")

        c.set_zone(1, LIMA)
        c.set_zone(3, LIMA)
        self.wait_zone(LIMA)

        c.set_behind(2, 6210)
        self.until(lambda: c.alerts_with("node-clock-wrong"), "the clock is reported")
        self.assert_base(self.start_on("a", 2), LIMA, "rt")
        self.assert_base(self.start_on("a", 2, "utc"), "UTC", "rt")
        self.assertRegex(self.start_on("a", 1, "utc"), "^base=utc(?!.*clock)")
        c.command(1, "vm", "set", "a", "placement.nodes=[]")
        c.command(1, "vm", "move", "a", "--to", "n2", timeout=200)
        self.assertIn("clock=rt", self.rtc("a", 2))
        refusal = c.refusal(1, "placement-policy", "create", "default", "time-zone=Berlin")
        self.assertIn("unknown time zone", refusal.stderr)


if __name__ == "__main__":
    harness.main()
