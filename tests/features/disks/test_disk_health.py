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
import pools
import test_silences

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

    def corrupt(self, node, blocks, path=None):
        with open(path or disks.data(self.c, node, VOLUME), "r+b", buffering=0) as data:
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

    def create_volume(self, pool):
        self.c.wait_for(self.c.has_room, 60, "all nodes have reported their disks")
        self.c.apply(1, "{kind: vm, name: till, memory: 64MiB, run: false, "
                        "disks: [{name: root, size: 16MiB, pool: %s}]}" % pool)
        self.c.wait_for(lambda: disks.is_whole(self.c, 1, VOLUME), 60, "both replicas are in sync")

    def test_one_fault_is_one_alert_for_people_and_keeps_its_codes(self):
        self.begin(harness.NoGuests, 2)
        c, device, posts = self.c, self.mount(2), test_silences.Case.receiver(self)
        url = c.kedge(1, "notification", "show", "hook")["spec"]["url"]
        c.command(1, "notification", "create", "chat", "url=" + url, "format=slack", "delay=0s")
        self.create_volume("default")
        self.set_smart(device, {"smart_status.passed": "false"})
        self.corrupt(2, range(3))

        def sent(key):
            return [post[key] for post in posts if key in post and ("alerts" in post) == (key == "alerts")]

        def codes():
            return [alert["code"] for alerts in sent("alerts")[-1:] for alert in alerts]

        c.wait_for(lambda: codes() == ["disk-unhealthy", "disk-errors"], 60, "a program gets both codes")
        self.assertEqual({a["code"]: a.get("symptom_of") for a in c.status(1)["alerts"]},
                         {"disk-unhealthy": None, "disk-errors": "disk-unhealthy"})
        self.assertIn('code="disk-errors"', c.command(1, "metrics").stdout)
        self.assertRegex(c.command(1, "status").stdout, r"wrong:\n  - .* fails its SMART.*\n.*\n    symptom: .*\(3\)")
        done = c.command(1, "status", "--check", check=False)
        self.assertEqual((done.returncode, done.stdout.split(".")[0]), (2, "1 problem"))
        c.wait_for(lambda: "fails its SMART" in str(sent("text")), 30, "people are told")
        self.assertNotRegex(sent("text")[-1], r"warning: .* bad blocks|replicas and failover")

        def silenced():
            return {a["code"] for a in c.status(1)["alerts"] if "silence" in a}

        c.command(1, "alert", "silence", "disk-errors", *test_silences.TERMS)
        self.assertEqual(silenced(), {"disk-errors"})
        c.command(1, "alert", "unsilence", "disk-errors")
        c.command(1, "alert", "silence", "disk-unhealthy", *test_silences.TERMS)
        self.assertEqual(silenced(), {"disk-unhealthy", "disk-errors"})
        self.set_smart(device, {})
        c.wait_for(lambda: not silenced() and codes() == ["disk-errors"], 60, "the symptom stands alone", poll=0.5)

    def test_a_named_pool_that_keeps_failing(self):
        self.begin(harness.NoGuests, 2)
        c, (_, pool) = self.c, [pools.Pool(self, i, "hdd", "ext4") for i in (1, 2)]
        pool.wait("ok")
        self.create_volume("hdd")
        (data,) = pool.path.glob("volumes/*/data")
        self.corrupt(2, range(3), data)
        self.wait_alert("pool-errors", "failed writes (3)")
        self.corrupt(2, range(37), data)
        pool.wait("failing")
        self.assertNotIn("disk-failing", self.alerts())
        saved = pathlib.Path(c.node(2).dir, "pool-notes/hdd.errors")
        c.wait_for(lambda: saved.read_text().startswith("40 "), 30, "the count is saved")
        c.kill_node(2)
        c.start(2)
        line = "errors in pool hdd: 40 (the disk keeps failing)"
        c.wait_for(lambda: line in c.command(1, "node", "disks", "n2").stdout, 60, "it survives a restart", poll=0.5)
        self.assertEqual(c.kedge(1, "node", "disks", "n2", "--clear"), {"cleared": 40})
        pool.wait("ok")
        c.wait_for(lambda: "pool-errors" not in self.alerts(), 30, "the alert ends")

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
