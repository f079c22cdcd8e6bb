#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Kubernetes controller with a real Kedge node, API server and controller manager, but without kubelets."""
import json

import harness
import kube_api
import kube_cases
from kube_controller import ATTACHMENTS, CLAIMS, PVS, Case


class ApiServer(kube_cases.Volumes, kube_cases.Nodes, kube_cases.Services, Case):
    slow = True
    step_needs = (*Case.step_needs, "kubernetes-programs", "etcd")

    @classmethod
    def setUpClass(cls):
        kube_api.require(kube_api.PROGRAMS, kube_api.ETCD)
        super().setUpClass()
        cls.real = kube_api.Real(cls)

    def make_kube(self):
        return self.real

    def clear(self):
        for plural in ("pods", "services", ATTACHMENTS, CLAIMS, PVS, "nodes", "events", "leases"):
            for name in [item["metadata"]["name"] for item in self.kube.list(plural)]:
                self.kube.request("DELETE", kube_api.path_of(plural, name) + "?gracePeriodSeconds=0")
                self.kube.request("PATCH", kube_api.path_of(plural, name), {"metadata": {"finalizers": None}})
        self.kube.delete("configmaps", "kedge")
        super().clear()

    def add_pod(self, name, node):
        self.c.wait_for(lambda: self.kube.create("pods", name, spec={
            "nodeName": node,
            "containers": [{"name": "a", "image": "a", "volumeMounts": [{"name": "a", "mountPath": "/a"}]}],
            "volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": "data"}}]}), 30, "the pod is admitted")

    def test_upgraded_package_works_with_its_earlier_roles(self):
        """They lack the Lease, so only the first controller's machine may act."""
        def may_elect():
            return self.kube.request("GET", kube_api.path_of("leases", "kedge"), token=self.kube.token)[0] != 403

        self.addCleanup(self.until, may_elect, "the roles are updated")
        self.addCleanup(self.kube.connect_package)
        self.kube.kubectl("-n", "kube-system", "patch", "role", "kedge-kubernetes", "--type=json", "-p",
                          json.dumps([{"op": "remove", "path": "/rules/2"}] * 2))
        self.until(lambda: not may_elect(), "the Lease is forbidden")
        self.add_claim()
        self.attach("a", self.bound()[0], "w1")
        self.controller.set_machine(self.kedge("vms")["w1"]["status"]["uuid"])
        self.controller.reports("may be a copy")

    def test_volume_follows_its_pod_when_the_worker_is_deleted(self):
        """With the controller as a service, and without proxies, except that for `plugged`."""
        def wait(condition, what):
            return self.c.wait_for(condition, 180, what, poll=0.2)

        def attached_at(node):
            return self.kube.get("nodes", node)["status"].get("volumesAttached")

        (self.controller.directory / "kubernetes-ca.crt").unlink()
        (self.controller.directory / "kubernetes-ca.crt").symlink_to(self.kube.certificate)
        self.controller.serve(KUBERNETES_ENDPOINT=self.kube.url)
        self.add_worker("w2")
        self.add_claim()
        volume = wait(self.pv_of, "the claim is bound")["spec"]["csi"]["volumeHandle"]
        self.add_pod("first", "w1")
        in_use = wait(lambda: attached_at("w1"), "Kubernetes reports the attachment")[0]["name"]
        self.kube.patch("nodes", "w1", status={"volumesInUse": [in_use]})
        self.remove("vms", "w1")
        self.lose_node("w1")
        self.add_pod("second", "w2")
        wait(lambda: attached_at("w2"), "it has moved, sooner than the six minutes of a forced detachment")
        self.assertEqual((self.vm_of(volume), self.kube.get("nodes", "w1"), self.kube.get("pods", "first")),
                         ("w2", None, None))
        self.kube.request("DELETE", kube_api.path_of("pods", "second") + "?gracePeriodSeconds=0")
        self.kube.delete(CLAIMS, "data")
        wait(lambda: not (self.kedge("volumes") or self.kube.list(PVS) or self.kube.list(ATTACHMENTS)), "all is gone")


if __name__ == "__main__":
    harness.main()
