#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Disk health in a cluster: alerts and metrics name the disk, and a VM and its replica leave one that keeps failing."""
import os
import pathlib
import shutil
import tempfile
import unittest
from unittest import mock

import bad_sectors
import disks
import harness

VM, VOLUME = "till", "till.root"
NVME = "nvme_smart_health_information_log."
PENDING = {"ata_smart_attributes.table[3].id": 197, "ata_smart_attributes.table[3].raw.string": '"8 (0 1)"',
           "ata_smart_attributes.table[3].name": '"Current_Pending_Sector"'}


class Health(unittest.TestCase):
    slow = True

    def begin(self, cluster, nodes):
        self.smart = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kt-smart-")))
        self.enterContext(mock.patch.dict(os.environ, KEDGE_SMART_DIR=str(self.smart)))
        shutil.copyfile("/proc/uptime", self.smart / ".checked")
        self.c = self.enterContext(cluster(nodes, name="disk-health"))
        self.c.wait_formed()

    def mount(self, node):
        """Returns the name of the loop device that has the replicas of @node from now on."""
        bad_sectors.mount(self, self.c.node(node).dir)
        return self.c.wait_for(lambda: [d["name"] for d in self.report(node)["devices"]
                                        if d["has_volumes"] and not d["has_state"]], 30, "it is found", poll=0.5)[0]

    def report(self, node):
        return self.c.kedge(1, "node", "disks", "n%d" % node)

    def set_smart(self, device, values):
        values = {"serial_number": '"S3Z9"', "smart_status.passed": "true", **values}
        (self.smart / device).write_text("json = {};\n" + "".join("json.%s = %s;\n" % item for item in values.items()))

    def alerts(self):
        return {alert["code"]: alert["text"] for alert in self.c.status(1)["alerts"]}

    def wait_alert(self, code, words):
        self.c.wait_for(lambda: words in self.alerts().get(code, ""), 30, code + ": " + words, poll=0.5)

    def corrupt(self, node, blocks):
        with open(disks.data(self.c, node, VOLUME), "r+b", buffering=0) as data:
            for block in blocks:
                os.pwrite(data.fileno(), b"rotten", (8 << 20) + (block << 16))
        self.assertEqual(self.c.kedge(1, "volume", "verify", VOLUME)["unrepaired_blocks"], 0)

    def test_smart(self):
        self.begin(harness.NoGuests, 2)
        device = self.mount(2)
        self.assertRegex(self.c.command(1, "node", "disks", "n2").stdout, device + " .* volumes .* unknown")
        for values, code, words in ((PENDING, "disk-warning", "has unreadable sectors (8)"),
                                    ({"smart_status.passed": "false"}, "disk-unhealthy", "fails its SMART"),
                                    ({"kedge_silent": "true"}, "disk-warning", "no longer answers"),
                                    ({NVME + "percentage_used": 95}, "disk-warning", "has used 95%")):
            self.set_smart(device, values)
            self.wait_alert(code, "node n2: /dev/%s (serial number S3Z9) %s" % (device, words))
            self.assertFalse(self.report(2)["is_failing"])
        line = 'kedge_disk_wear_ratio{node="n2",device="%s",serial="S3Z9"} 0.95' % device
        self.c.wait_for(lambda: line in self.c.command(1, "metrics").stdout, 30, line, poll=0.5)

    def test_a_disk_that_keeps_failing(self):
        self.begin(harness.Cluster, 3)
        c = self.c
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        c.create(VM, extra="disks: [{name: root, size: 16MiB}]\n")
        owner = c.wait_for(lambda: c.runs_on(VM), 120, "the guest runs")
        c.wait_for(lambda: disks.is_whole(c, 1, VOLUME), 60, "both replicas are in sync")
        self.corrupt(owner, range(3))
        self.wait_alert("disk-errors", "failed writes (3)")
        self.assertFalse(self.report(owner)["is_failing"])
        self.corrupt(owner, range(37))  # the first three count again
        self.wait_alert("disk-failing", "node n%d: %s" % (owner, self.report(owner)["volumes_disk"] or ""))
        c.wait_for(lambda: not disks.folders(c, owner), 120, "the replica has left", poll=0.5)
        to = c.wait_for(lambda: c.runs_on(VM, but=(owner,)), 60, "the guest runs elsewhere")
        c.wait_for(lambda: disks.last_written(c, VM, to), 60, "the guest writes")
        self.assertEqual(sum(t.what == "found" for node in c.nodes for t in disks.told(c, VM, node.number)), 1,
                         "it has booted once")
        self.assertGreater(disks.check_log(c, VM, disks.data(c, to, VOLUME)), 0)
        c.delete(VM)
        saved = pathlib.Path(c.node(owner).dir, "volumes/.errors")
        c.wait_for(lambda: saved.read_text().startswith("40 "), 30, "the count is saved")
        c.kill(owner)
        c.start(owner)
        c.wait_for(lambda: self.report(owner)["errors"] == 40, 30, "it survives a restart")
        self.assertEqual(c.kedge(1, "node", "disks", "n%d" % owner, "--clear"), {"cleared": 40})
        c.wait_for(lambda: not {"disk-failing", "disk-errors"} & set(self.alerts()), 30, "the alerts end")


if __name__ == "__main__":
    harness.main()
