#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Claims at a full quota, on a full disk and across failovers. Three Kedge nodes run stand-ins for QEMU."""
import os
import pathlib
import socket
import subprocess

import disks
import harness
import kube_api
import monitoring
import stand_ins
import web
from kube_controller import ATTACHMENTS, CLAIMS, MIB, PROGRAM, PVS, Case

QUOTA_MIB = 100


class ThreeNodes(Case):
    """The controller reaches the nodes without a proxy, so it sees what they report of their guests."""

    cluster_class = stand_ins.Cluster

    @classmethod
    def setUpClass(cls):
        kube_api.require(PROGRAM)
        c = cls.cluster = cls.cluster_class(3, name=cls.__name__, own_disks=True)
        cls.certificate = kube_api.make_certificate(c.root)
        cls.administer_through(1)
        cls.apply({"kind": "project", "name": "shop", "quota": {"disk": "%dMiB" % QUOTA_MIB}})
        cls.token = cls.token_in("shop")

    @classmethod
    def administer_through(cls, i):
        cls.api = web.client(cls.cluster, i)
        cls.connection = kube_api.Connection(cls.cluster.node(i).host, cls.cluster.port, cls.api.context)

    def setUp(self):
        super().setUp()
        self.proxy, ca = self.controller.settings["KEDGE_ENDPOINTS"], self.controller.directory / "kedge-ca.crt"
        both = ca.read_text() + pathlib.Path(self.c.node(1).dir, "pki/ca.crt").read_text()
        ca.unlink()
        ca.write_text(both)
        self.controller.settings.update(KEDGE_ENDPOINTS=",".join("https://" + node.listen for node in self.c.nodes),
                                        KEDGE_TLS_SERVER_NAME="kedge.invalid")
        self.kube.create("storageclasses", "single", provisioner=kube_api.DRIVER, parameters={"replicas": "1"})

    def add_vm(self, name, **fields):
        self.apply(stand_ins.vm(name, **{"project": "shop", "run": False, "disks": [], "volume-slots": 2, **fields}))
        return self.kedge("vms")[name]["status"]["uuid"]

    def run_worker(self, name, nodes, **fields):
        self.add_node(name, self.add_vm(name, run=True, **fields,
                                        disks=[stand_ins.disk("root", replicas=len(nodes), nodes=nodes)]))
        return self.c.wait_for(lambda: self.c.qemus(name), 60, "the worker runs")[0].node

    def claim_reports(self, text, name="data"):
        def events():
            return [event["message"] for event in self.kube.list("events") if event["involvedObject"]["name"] == name]

        self.controller.until(lambda: any(text in message for message in events()), "the claim's events have: " + text)

    def delete_everything(self):
        for plural in (ATTACHMENTS, CLAIMS):
            for item in self.kube.list(plural):
                self.kube.delete(plural, item["metadata"]["name"])
        self.controller.until(lambda: not any(map(self.kube.list, (ATTACHMENTS, CLAIMS, PVS))), "the claims are gone")
        self.c.wait_for(lambda: not self.claimed_volumes(), 30, "their volumes are gone")

    def claimed_volumes(self):
        return [name for name in self.kedge("volumes") if name.startswith("pvc-")]


class FullDisk(ThreeNodes):
    """It has its own cluster, because the replicas of other cases would free space while they are erased."""

    def test_full_disk(self):
        self.kube.create("storageclasses", "triple", provisioner=kube_api.DRIVER, parameters={"replicas": "3"})
        self.add_claim(storageClassName="single")
        pv, volume = self.bound()
        self.add_claim("grown", storageClassName="triple")
        self.bound("grown")
        full = next(node for node in self.c.nodes if node.name != self.kedge("volumes")[volume]["status"]["primary"])
        self.run_worker("w2", [full.name])
        filler = pathlib.Path(full.dir, "volumes/filler")
        self.addCleanup(filler.unlink, missing_ok=True)
        space = os.statvfs(filler.parent)
        subprocess.run(["fallocate", "-l", str(space.f_bavail * space.f_frsize - MIB), filler], check=True)
        self.c.wait_for(lambda: any((a["code"], a["severity"]) == ("disk-space-low", "critical")
                                    for a in self.c.status()["alerts"]), 30, "Kedge has noticed")
        self.add_claim("new", storageClassName="triple")
        self.kube.patch(CLAIMS, "grown", spec={"resources": {"requests": {"storage": "32Mi"}}})
        self.add_attachment("a", pv, "w2")
        self.claim_reports("enough space", "new")
        self.claim_reports("not enough space on " + full.name, "grown")
        self.assertNotIn("document 1", str(self.kube.list("events")))
        self.assertIn("too little space", self.kube.get(ATTACHMENTS, "a")["status"]["attachError"]["message"])
        self.assertEqual((self.vm_of(volume), len(self.claimed_volumes())), (None, 2))
        filler.unlink()
        self.controller.settle()
        self.assertEqual((self.is_attached("a"), len(self.claimed_volumes())), (True, 3))
        self.c.wait_for(lambda: self.kedge("volumes")[volume]["status"]["primary"] == full.name, 30, "it is copied")
        self.delete_everything()


class Faults(ThreeNodes):
    slow = True

    def test_full_quota(self):
        self.add_claim("first", "%dMi" % (QUOTA_MIB - 21))
        self.add_claim()
        pv, volume = self.bound()
        self.bound("first")
        self.add_claim("waiting")
        self.add_claim("abandoned")
        self.resize("32Mi")
        for name in ("waiting", "abandoned", "data"):
            self.claim_reports("quota", name)
        self.run_worker("w2", [self.kedge("volumes")[volume]["status"]["primary"]])
        self.attach("a", pv, "w2")
        self.assertEqual(len(self.claimed_volumes()), 2)
        self.kube.delete(CLAIMS, "abandoned")
        self.kube.delete(CLAIMS, "first")
        self.bound("waiting")
        self.controller.settle()
        self.assertEqual((len(self.claimed_volumes()), self.kedge("volumes")[volume]["status"]["size"]), (2, 32 * MIB))
        self.delete_everything()

    def test_a_claim_reports_why_its_volume_waits(self):
        """The stand-ins plug in and release every disk, so the proxy inserts what Kedge reports of real guests."""
        def fault(_method, path, send):
            status, body = send()
            for volume in body["resources"] if path == "/v1/volumes" else []:
                volume.update(kube_api.merged(volume, report))
            return status, body

        self.add_claim()
        self.bound()
        self.controller.fault = fault
        self.controller.settings.update(KEDGE_ENDPOINTS=self.proxy, KEDGE_TLS_SERVER_NAME="")
        for report, text, expected in (
                ({"health": {"state": "progressing", "needs": "repair", "reason": "no slot"}}, "no slot", "Warning"),
                ({"health": {"reason": "copying"}, "status": {"problem": "n2 is down"}}, "copying; n2 is", "Normal"),
                ({"status": {"detaching": True, "vm": "w1"}}, "waiting for VM w1 to release", "Normal")):
            self.claim_reports(text)
            self.assertEqual(self.kube.list("events")[-1]["type"], expected)

    def test_failovers_with_the_longest_names(self):
        """The leader fails between the controller's finalizer and its request to Kedge."""
        def fault(method, _path, send):
            response = send()
            if method == "PATCH" and not failed:
                failed.append(self.c.leader())
                self.administer_through(failed[0] % 3 + 1)
                self.c.kill_node(failed[0])
            return response

        def recover():
            self.c.start(failed.pop())
            self.c.wait_formed()
            self.c.wait_for(lambda: not any(v["status"]["problem"] for v in self.kedge("volumes").values()), 60,
                            "the replicas are in sync")

        worker, claim, failed = "w" * 58, "c" * 253, []  # with ".root", its volume's name has 63 characters
        self.kube.create("storageclasses", "s" * 253, provisioner=kube_api.DRIVER)
        self.run_worker(worker, ["n1", "n2", "n3"])
        self.controller.settle()
        self.add_claim(claim, storageClassName="s" * 253)
        self.kube.patch(CLAIMS, claim, metadata={"namespace": "n" * 63})
        self.controller.fault = fault
        pv, volume = self.bound(claim)
        recover()
        self.attach("a", pv, worker)
        self.assertEqual((self.claimed_volumes(), self.vm_of(volume), len(failed)), ([volume], worker, 1))
        self.assertIn("n" * 63 + "/" + claim, self.kedge("volumes")[volume]["spec"]["description"])
        recover()
        self.controller.fault = None
        self.delete_everything()

    def test_a_claim_is_served_while_a_node_is_down(self):
        def replicas():
            return sorted(r["node"] for r in disks.volume(self.c, 1, volume)["replicas"] if r["state"] == "in-sync")

        self.kube.create("storageclasses", "everywhere", provisioner=kube_api.DRIVER, parameters={"replicas": "3"})
        self.administer_through(1)
        self.c.kill_node(3)
        self.c.wait_for(lambda: any(a["code"] == "node-down" for a in self.c.status(1)["alerts"]), 30, "n3 is down")
        self.run_worker("w2", ["n2"])
        self.add_claim(storageClassName="everywhere")
        pv, volume = self.bound()
        self.attach("a", pv, "w2")
        self.c.wait_for(lambda: replicas() == ["n1", "n2"], 30, "the volume begins on the reachable nodes")
        self.c.start(3)
        self.c.wait_for(lambda: replicas() == ["n1", "n2", "n3"], 60, "the volume has all its replicas")
        self.delete_everything()

    def test_metrics(self):
        def scrape():
            return subprocess.run(["curl", "-s", "--noproxy", "*", "http://%s/metrics" % address], capture_output=True,
                                  text=True, timeout=60, check=False).stdout

        def shows(name, condition):
            def check():
                values = dict(line.split() for line in scrape().splitlines() if not line.startswith("#"))
                return values and condition(float(values.get("kedge_kubernetes_" + name, 0)))

            self.c.wait_for(check, 60, name + " is as expected")

        with socket.create_server(("127.0.0.1", 0)) as taken:
            address = "127.0.0.1:%d" % taken.getsockname()[1]
            argv = [PROGRAM, "controller", "--directory", self.controller.directory, "--sysfs", self.c.root]
            settings = {**self.controller.settings, "KEDGE_METRICS_ADDRESS": address}
            self.assertIn("KEDGE_METRICS_ADDRESS", subprocess.run(argv, env=settings, capture_output=True, text=True,
                                                                  timeout=60, check=False).stderr)
        token = self.controller.directory / "kedge-token"
        token.write_text("wrong")
        service = self.enterContext(subprocess.Popen(argv, env=settings, stderr=subprocess.DEVNULL))
        self.addCleanup(service.kill)
        shows('failures{reason="KedgeUnavailable"}', lambda value: value == 1)
        shows("last_sync_timestamp_seconds", lambda value: value == 0)
        self.add_claim(size="2Gi")
        token.write_text(self.token)
        shows('failures{reason="ProvisioningFailed"}', lambda value: value == 1)
        shows('failures{reason="KedgeUnavailable"}', lambda value: value == 0)
        shows("last_sync_timestamp_seconds", lambda value: value > 0)
        shows("leader", lambda value: value == 1)
        monitoring.promtool("check", "metrics", text=scrape())
        self.kube.delete(CLAIMS, "data")
        shows('failures{reason="ProvisioningFailed"}', lambda value: value == 0)


if __name__ == "__main__":
    harness.main()
