#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What Kubernetes learns about its workers, from three Kedge nodes."""
import harness
import kube_api
import stand_ins
import test_kube_faults
from kube_controller import ATTACHMENTS

HOST, ZONE = "kedge.invalid/host", "topology.kubernetes.io/zone"


class Labels(test_kube_faults.ThreeNodes):
    slow = True
    cluster_class = harness.Cluster  # stand-ins cannot migrate

    def labels(self):
        self.controller.settle()
        labels = self.kube.get("nodes", "w2")["metadata"]["labels"]
        return labels[HOST], labels[ZONE]

    def move_to(self, node):
        self.until(lambda: self.c.command(1, "vm", "move", "w2", "--to", node), "it has migrated")

    def test_labels_follow_a_migration(self):
        self.apply({"kind": "node-profile", "name": "n1", "zone": "front"})
        self.c.apply(1, self.c.vm_yaml("w2", extra="project: shop\nnetworks: []\n"
                                       "disks: [{name: root, size: 1MiB, replicas: 2, nodes: [n1, n2]}]\n"))
        self.assertEqual(self.until(lambda: self.c.runs_on("w2"), "the worker runs"), 1)
        self.add_node("w2", self.kedge("vms")["w2"]["status"]["uuid"])
        self.assertEqual(self.labels(), ("n1", "front"))
        self.move_to("n2")
        self.assertEqual(self.labels(), ("n2", "n2"))
        self.kube.patch("nodes", "w2", metadata={"labels": {ZONE: "by-hand"}})
        self.move_to("n1")
        self.assertEqual(self.labels(), ("n1", "by-hand"))


class Unplaced(test_kube_faults.ThreeNodes):
    slow = True

    def attach_to_w3(self):
        self.kube.create("storageclasses", "triple", provisioner=kube_api.DRIVER, parameters={"replicas": "3"})
        apart = {"placement": {"anti-affinity": {"group": "workers"}}}
        self.run_worker("w2", ["n1"], **apart)
        self.assertEqual(self.run_worker("w3", ["n3", "n1"], **apart), "n3")
        self.add_claim(storageClassName="triple")
        pv, volume = self.bound()
        self.attach("a", pv, "w3")
        self.until(lambda: not any(v["status"]["problem"] for v in self.kedge("volumes").values()), "all is in sync")
        return pv, volume

    def code(self):
        return self.kedge("vms")["w3"]["status"].get("reason_code")

    def check_left_alone(self, why):
        self.until(lambda: self.code() == "fenced", "the worker is fenced")
        self.controller.run()
        self.assertNotIn("forced off", self.controller.log, why)
        self.assertEqual(self.code(), "fenced", why)

    def set_ready(self, name):
        self.kube.patch("nodes", name, status={"conditions": [{"type": "Ready", "status": "True"}]})

    def test_claims_leave_a_worker_that_cannot_fail_over(self):
        pv, volume = self.attach_to_w3()
        self.lose_node("w3")
        self.controller.settle()
        self.assertNotIn("spec", self.kube.get("nodes", "w3"), "the guest may only hang")
        self.set_ready("w3")
        self.c.kill_node(3)
        self.check_left_alone("Kubernetes still waits for it")
        for name in "w1", "w2", "w3":
            self.lose_node(name)
        self.check_left_alone("no other worker could run its pods")
        self.set_ready("w2")
        self.controller.reports("out of service, because its VM w3 is off, and Kedge cannot start it: ")
        taint, = self.kube.get("nodes", "w3")["spec"]["taints"]
        self.assertEqual(taint["key"], "node.kubernetes.io/out-of-service")
        self.kube.delete(ATTACHMENTS, "a")
        self.attach("b", pv, "w2")
        self.c.start(3)
        self.controller.until(lambda: not self.kube.get("nodes", "w3")["spec"], "it is back in service")
        self.assertEqual((self.vm_of(volume), self.kube.get("nodes", "w3")["spec"]), ("w2", {}))

    def test_claims_leave_a_fenced_worker_whose_node_was_deleted(self):
        pv, volume = self.attach_to_w3()
        self.c.kill_node(3)
        self.kube.delete("nodes", "w3")
        self.check_left_alone("its volume is still wanted there")
        self.kube.delete(ATTACHMENTS, "a")
        self.attach("b", pv, "w2")
        self.assertEqual((self.vm_of(volume), self.code()), ("w2", "unplaced"))
        self.c.start(3)


class Drains(test_kube_faults.ThreeNodes):
    """With the real API server, which keeps the budgets."""

    slow = True
    step_needs = (*test_kube_faults.ThreeNodes.step_needs, "kubernetes-programs", "etcd")

    def make_kube(self):
        kube_api.require(kube_api.PROGRAMS, kube_api.ETCD)
        return kube_api.Real(type(self))

    def clear(self):
        """There is only one case."""

    def apply_set(self, name, memory="32MiB"):
        self.apply({"kind": "vm-set", "name": name, "project": "shop", "count": 1, "drain-timeout": "1h",
                    "min-ready": "1s", "template": stand_ins.template(memory=memory, **{"volume-slots": 2})})

    def add_pod(self, name, node, **metadata):
        self.until(lambda: self.kube.ok("POST", kube_api.path_of("pods"), {
            "metadata": {"name": name, **metadata},
            "spec": {"nodeName": node, "containers": [{"name": "a", "image": "a"}]}}), "the pod is admitted")
        self.kube.patch("pods", name, status={"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]})

    def evicted(self):
        return {pod["metadata"]["name"] for pod in self.kube.list("pods") if "deletionTimestamp" in pod["metadata"]}

    def waiting(self):
        return {member["name"] for each in self.kedge("vm-sets").values() for member in each["status"]["members"]
                if member.get("awaits_drain")}

    def check_still_waiting(self):
        self.controller.run()
        self.assertEqual((self.controller.run(), self.waiting()), (1, {"pool-1", "theirs-1"}))

    def test_an_update_drains_a_worker_within_the_budget(self):
        for name in "pool", "theirs":
            self.apply_set(name)
        self.until(lambda: [each["status"]["state"] for each in self.kedge("vm-sets").values()] == ["ready"] * 2,
                   "the sets are ready")
        self.add_node("old", self.kedge("vms")["pool-1"]["status"]["uuid"])
        self.add_claim()
        pv, _ = self.bound()
        self.attach("a", pv, "old")
        self.add_pod("db-0", "old", labels={"app": "db"})
        self.add_pod("web", "old")
        self.add_pod("elsewhere", "w1")
        self.add_pod("daemon", "old", ownerReferences=[
            {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "a", "uid": "a", "controller": True}])
        self.kube.create("poddisruptionbudgets", "db",
                         spec={"minAvailable": 1, "selector": {"matchLabels": {"app": "db"}}})
        self.controller.settle()
        self.assertEqual(self.evicted(), set())

        for name in "pool", "theirs":
            self.apply_set(name, "64MiB")
        self.until(lambda: len(self.waiting()) == 2, "both sets wait")
        self.controller.reports("disruption budget")
        self.assertEqual((self.evicted(), self.kube.get("nodes", "old")["spec"]["unschedulable"]), ({"web"}, True))
        self.add_pod("db-1", "w1", labels={"app": "db"})
        self.controller.until(lambda: self.evicted() == {"web", "db-0"}, "the budget allows the eviction")
        self.check_still_waiting()
        for name in self.evicted():
            self.kube.request("DELETE", kube_api.path_of("pods", name) + "?gracePeriodSeconds=0")
        self.check_still_waiting()
        self.kube.delete(ATTACHMENTS, "a")
        self.controller.until(lambda: "pool-1" not in self.kedge("vms"), "the set deletes the worker")
        self.assertEqual((self.waiting(), self.evicted()), ({"theirs-1"}, set()))
        self.controller.run(KEDGE_WORKERS="vm-set=theirs")
        self.until(lambda: not self.waiting(), "a worker that never joined is not waited for")


if __name__ == "__main__":
    harness.main()
