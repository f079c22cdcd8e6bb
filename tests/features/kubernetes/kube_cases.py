# SPDX-License-Identifier: Apache-2.0
"""What the controller must do, with either Kubernetes API."""
import kube_api
from kube_api import DRIVER
from kube_controller import ATTACHMENTS, CLAIMS, FIRST, MIB, PVS, SECOND, THIRD, Controller


class Volumes:
    def test_life_of_a_claim(self):
        self.add_worker("w2")
        self.add_claim()
        pv, volume = self.bound()
        spec = self.kedge("volumes")[volume]["spec"]
        self.assertEqual((len(volume), spec["size"], spec["description"]),
                         (20, 20 * MIB, "Kubernetes PersistentVolumeClaim default/data"))
        self.is_plugged = False
        self.add_attachment("a", pv, "w1")
        self.controller.until(lambda: self.vm_of(volume) == "w1", "Kedge has the attachment")
        self.assertEqual((self.controller.run(), bool(self.is_attached("a"))), (1, False))
        self.is_plugged = True
        self.controller.until(lambda: self.is_attached("a"), "the volume is attached")
        self.assertEqual(self.kube.get(ATTACHMENTS, "a")["status"]["attachmentMetadata"], {"serial": volume})

        self.add_attachment("b", pv, "w2")
        self.controller.until(lambda: self.kube.get(ATTACHMENTS, "b")["status"].get("attachError"), "it is refused")
        self.assertEqual(self.vm_of(volume), "w1")
        self.kube.delete(ATTACHMENTS, "a")
        self.controller.until(lambda: self.is_attached("b") and not self.kube.get(ATTACHMENTS, "a"), "it has moved")
        self.assertEqual(self.vm_of(volume), "w2")
        self.assertNotIn("attachError", self.kube.get(ATTACHMENTS, "b")["status"])

        self.resize("40Mi")
        self.controller.until(lambda: "FileSystemResizePending" in str(self.kube.get(CLAIMS, "data")), "it has grown")
        grown = self.kedge("volumes")[volume]
        self.assertEqual((grown["spec"], grown["status"]["size"]), ({**spec, "size": 40 * MIB}, 40 * MIB))
        self.assertEqual(self.kube.get(PVS, pv)["spec"]["capacity"], {"storage": "40Mi"})
        self.resize("2Gi")
        self.controller.reports("quota")

        self.kube.delete(CLAIMS, "data")
        self.controller.until(lambda: self.kube.get(PVS, pv)["status"]["phase"] == "Released", "the claim is gone")
        self.assertEqual((self.controller.run(), self.vm_of(volume)), (1, "w2"))
        self.kube.delete(ATTACHMENTS, "b")
        self.controller.until(lambda: not (self.kube.list(PVS) or self.kedge("volumes")), "nothing is left")

    def test_sizes(self):
        for i, (size, mib) in enumerate((("1", 16), ("1500m", 16), ("17Mi", 17), ("17825793", 18), ("20M", 20),
                                         ("2e7", 20), ("0.03125Gi", 32), ("20000k", 20), ("20481Ki", 21))):
            self.add_claim("c%d" % i, size)
            _, volume = self.bound("c%d" % i)
            self.assertEqual(self.kedge("volumes")[volume]["status"]["size"], mib * MIB, size)

    def test_claim_grows_within_a_volume_that_was_grown_in_kedge(self):
        self.add_claim()
        pv, volume = self.bound()
        self.apply({"kind": "volume", "name": volume, "size": "40MiB"})
        self.resize("30Mi")
        self.controller.until(lambda: self.kube.get(PVS, pv)["spec"]["capacity"] == {"storage": "30Mi"}, "it has grown")
        self.assertEqual(self.kedge("volumes")[volume]["status"]["size"], 40 * MIB)

    def test_refused_claims_can_be_deleted(self):
        for name, parameters in (("typo", {"replica": "1"}), ("count", {"replicas": "many"}),
                                 ("four", {"replicas": "4"}), ("fat", {"csi.storage.k8s.io/fstype": "vfat"})):
            self.kube.create("storageclasses", name, provisioner=DRIVER, parameters=parameters)
        for i, (text, spec) in enumerate((
                ("quota", {"size": "2Gi"}), ("64TiB", {"size": "1Pi"}), ("out of range", {"size": "7Ei"}),
                ("use ReadWriteOnce", {"accessModes": ["ReadWriteMany"]}),
                ("dataSource", {"dataSource": {"kind": "PersistentVolumeClaim", "name": "x"}}),
                ("claim's limit", {"resources": {"requests": {"storage": "1Mi"}, "limits": {"storage": "2Mi"}}}),
                ("parameter replica:", {"storageClassName": "typo"}),
                ("parameter replicas:", {"storageClassName": "count"}), ("1 to 3", {"storageClassName": "four"}),
                ("ext4 or xfs", {"storageClassName": "fat"}))):
            self.add_claim("c%d" % i, **spec)
            self.controller.reports(text)
            self.kube.delete(CLAIMS, "c%d" % i)
        self.controller.until(lambda: not self.kube.list(CLAIMS), "the claims are gone")
        self.assertEqual((self.kube.list(PVS), self.kedge("volumes")), ([], {}))

    def test_retained_and_protected_volumes_stay(self):
        self.kube.create("storageclasses", "keep", provisioner=DRIVER, reclaimPolicy="Retain", mountOptions=["noatime"],
                         parameters={"replicas": "1", "backup": "false", "csi.storage.k8s.io/fstype": "xfs"})
        self.add_claim("kept", storageClassName="keep")
        self.add_claim(volumeMode="Block")
        (kept_pv, kept), (pv, protected) = self.bound("kept"), self.bound()
        self.assertEqual((self.pv_of("kept")["spec"]["csi"]["fsType"], self.pv_of("kept")["spec"]["mountOptions"],
                          self.kedge("volumes")[kept]["spec"]["backup"]), ("xfs", ["noatime"], False))
        self.assertNotIn("volumeAttributes", self.pv_of()["spec"]["csi"])
        self.apply({"kind": "volume", "name": protected, "size": "20MiB", "protect": True})
        self.addCleanup(self.apply, {"kind": "volume", "name": protected, "size": "20MiB", "protect": False})
        for plural, name in ((CLAIMS, "kept"), (PVS, kept_pv), (PVS, pv)):
            self.kube.delete(plural, name)
        self.controller.until(lambda: not self.kube.get(PVS, kept_pv), "the retained PersistentVolume is gone")
        self.kube.delete(CLAIMS, "data")
        self.controller.reports("protect")
        self.kube.patch(PVS, pv, spec={"persistentVolumeReclaimPolicy": "Retain"})
        self.controller.until(lambda: not self.kube.list(PVS), "the other one is gone")
        self.assertEqual(set(self.kedge("volumes")), {kept, protected})

    def add_static_pv(self, kube, volume):
        kube.create(PVS, "static", spec={
            "capacity": {"storage": "20Mi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "kedge",
            "claimRef": {"namespace": "default", "name": "static"}, "persistentVolumeReclaimPolicy": "Delete",
            "csi": {"driver": DRIVER, "volumeHandle": volume}})

    def test_existing_volume_is_used_but_never_deleted(self):
        volume = "existing".ljust(63, "q")
        self.apply({"kind": "volume", "name": volume, "size": "20MiB", "project": "shop"})
        self.add_static_pv(self.kube, volume)
        self.attach("a", "static", "w1")
        self.assertEqual(self.kube.get(ATTACHMENTS, "a")["status"]["attachmentMetadata"]["serial"],
                         self.kedge("volumes")[volume]["status"]["attachment"]["serial"])
        self.kube.delete(PVS, "static")
        self.kube.delete("nodes", "w1")
        self.controller.settle()
        self.assertEqual(self.vm_of(volume), "w1", "a pod may still use it")
        self.kube.delete(ATTACHMENTS, "a")
        self.controller.until(lambda: not self.kube.list(ATTACHMENTS), "it is detached")
        self.assertIsNone(self.vm_of(volume))

    def test_two_clusters_in_one_project(self):
        kube = kube_api.StandIn()
        other = Controller(self, kube)
        self.add_node("w1", self.add_vm("theirs"), kube)
        self.add_claim()
        self.add_service()
        pv, volume = self.bound()
        self.attach("a", pv, "w1")
        self.assertEqual(self.published(), FIRST)
        self.add_claim(kube=kube)
        self.add_service(kube=kube)
        other.settle()
        self.assertEqual((len(self.kedge("volumes")), self.addresses()), (2, [FIRST, SECOND]))

        self.add_static_pv(kube, volume)
        kube.patch(PVS, "static", metadata={"annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}})
        self.add_claim("static", kube=kube)
        self.add_attachment("a", "static", "w1", kube)
        other.reports("another Kubernetes cluster")
        for plural, name in ((ATTACHMENTS, "a"), (CLAIMS, "static"), (CLAIMS, "data"), ("services", "web")):
            kube.delete(plural, name)
        other.until(lambda: not kube.list(PVS) and len(self.kedge("volumes")) == 1, "the other cluster is empty")
        self.assertEqual((self.vm_of(volume), self.addresses()), ("w1", [FIRST]))


class Nodes:
    def test_only_a_node_whose_vm_is_gone_is_deleted(self):
        for name in ("gone", "reused", "ready", "renamed"):
            self.add_worker(name)
        self.add_node("metal", "00000000-0000-4000-8000-000000000001")
        self.add_vm("imported", **{"bios-uuid": "00000000-0000-4000-8000-00000000000a"})
        self.add_node("imported", "00000000-0000-4000-8000-00000000000A")
        self.add_claim()
        pv, volume = self.bound()
        self.attach("a", pv, "reused")
        self.api.ok("POST", "/v1/rpc/vm.rename", {"name": "renamed", "to": "new-name"})
        for name in ("gone", "reused", "ready"):
            self.remove("vms", name)
        self.add_vm("reused")
        for name in ("w1", "gone", "reused", "renamed", "metal", "imported"):
            self.lose_node(name)
        self.controller.settle()
        self.assertEqual({node["metadata"]["name"] for node in self.kube.list("nodes")},
                         {"w1", "ready", "renamed", "metal", "imported"})
        self.assertIsNone(self.vm_of(volume))
        self.kube.delete(ATTACHMENTS, "a")
        self.add_attachment("b", pv, "metal")
        self.controller.reports("is not a VM")
        self.kube.delete(ATTACHMENTS, "b")
        self.attach("c", pv, "imported")
        self.assertEqual((self.vm_of(volume), len(self.kube.list(ATTACHMENTS))), ("imported", 1))

    def test_a_stopped_worker_is_out_of_service(self):
        def taints(name):
            self.controller.settle()
            found = self.kube.get("nodes", name).get("spec", {}).get("taints", [])
            return [(taint["key"], taint["value"], taint["effect"]) for taint in found if "value" in taint]

        other, ours = ("gpu", "yes", "NoSchedule"), ("node.kubernetes.io/out-of-service", "kedge.invalid", "NoExecute")
        manual = (ours[0], "nodeshutdown", ours[2])
        self.add_worker("w2")
        self.add_node("metal", "00000000-0000-4000-8000-000000000001")
        for name, taint in (("w1", other), ("w2", manual)):
            self.kube.patch("nodes", name, spec={"taints": [dict(zip(("key", "value", "effect"), taint))]})
        self.assertEqual(taints("w1"), [other], "it is still Ready")
        for name in ("w1", "w2", "metal"):
            self.lose_node(name)
        self.assertEqual([taints(name) for name in ("w1", "w2", "metal")], [[other, ours], [manual], []])
        for name in ("w1", "w2"):
            self.kube.patch("nodes", name, status={"conditions": [{"type": "Ready", "status": "True"}]})
        self.controller.reports("out of service, because its VM w1 is stopped")
        self.assertEqual([taints("w1"), taints("w2")], [[other], [manual]])

    def test_a_clone_of_the_control_plane_changes_nothing(self):
        self.controller.set_machine("original")
        self.add_claim()
        pv, volume = self.bound()
        self.attach("a", pv, "w1")
        self.controller.set_machine("clone")
        self.add_node("clone", "clone")
        self.kube.delete(ATTACHMENTS, "a")
        self.kube.delete(CLAIMS, "data")
        self.controller.reports("may be a copy")
        self.assertEqual(self.vm_of(volume), "w1")
        self.controller.set_machine("original")
        self.controller.until(lambda: not self.kedge("volumes"), "the original deletes the volume")
        self.controller.set_machine("clone")
        self.assertEqual(self.controller.run(), 0, "the original has seen it join")

    def test_a_deposed_leader_changes_nothing_in_kedge(self):
        def fault(_method, path, send):
            if path == "/v1/status":
                self.kube.patch("leases", "kedge", spec={"holderIdentity": "another"})
            return send()

        self.add_claim()
        pv, volume = self.bound()
        self.attach("a", pv, "w1")
        self.add_service("old")
        self.published("old")
        self.kube.delete(ATTACHMENTS, "a")
        self.kube.delete("services", "old")
        self.add_claim("new")
        self.controller.fault = fault
        for _ in "as the leader", "as a standby":
            self.assertEqual((self.controller.run(), list(self.kedge("volumes")), self.vm_of(volume), self.addresses()),
                             (1, [volume], "w1", [FIRST]))
        self.assertIn("another controller is the leader", self.controller.log)
        self.controller.fault = None
        self.kube.delete("leases", "kedge")
        self.bound("new")

    def test_nothing_is_deleted_without_sight_of_the_project(self):
        self.assertEqual(self.controller.run(KEDGE_PROJECT="other"), 1)
        self.add_claim()
        pv, volume = self.bound()
        self.attach("a", pv, "w1")
        self.lose_node("w1")
        self.kube.delete(ATTACHMENTS, "a")
        self.kube.delete(CLAIMS, "data")
        self.add_vm("stranger", project="other")
        token, other = self.controller.directory / "kedge-token", self.token_in("other")
        for content, settings, text in (
                (self.token, {"KEDGE_ENDPOINTS": "https://127.0.0.1:1"}, "no endpoint"),
                (self.token, {"KEDGE_TLS_SERVER_NAME": "other.invalid"}, "cannot verify"), ("wrong", {}, "kedge-token"),
                ("", {}, "kedge-token"), (other, {}, "no role"), (other, {"KEDGE_PROJECT": "other"}, "has used")):
            token.write_text(content)
            self.assertEqual(self.controller.run(**settings), 1)
            self.assertIn(text, self.controller.log)
            self.assertTrue(self.kube.get("nodes", "w1") and self.kube.get(PVS, pv) and self.kube.get(ATTACHMENTS, "a"))
        token.write_text(self.token)
        self.controller.fault = lambda _, path, send: (200, {"id": "rebuilt"}) if path == "/v1/status" else send()
        self.controller.reports("of rebuilt")
        self.assertEqual(self.vm_of(volume), "w1")
        self.controller.fault = None
        self.remove("vms", "w1")
        self.controller.until(lambda: not self.kube.list(PVS), "the volume is deleted")
        self.assertTrue(self.kube.get("nodes", "w1"), "the token sees no VM")


class Services:
    def test_life_of_a_service(self):
        port = self.add_service()
        self.assertEqual(self.published(), FIRST, "the node's address is skipped")
        self.kube.patch("services", "web", spec={"sessionAffinity": "ClientIP", "ports": [
            {"name": "a", "protocol": "TCP", "port": 53, "nodePort": port},
            {"name": "b", "protocol": "UDP", "port": 53, "nodePort": port + 1}]})
        self.controller.settle()
        (name, balancer), = self.kedge("load-balancers").items()
        spec = balancer["spec"]
        self.assertEqual([(str(each["port"]), each["target"]) for each in spec["ports"]],
                         [("53", port), ("53/udp", port + 1)])
        self.assertEqual((spec["algorithm"], spec["match-labels"], spec["check"]["port"]),
                         ("source-hash", {"role": "worker"}, 10250))
        self.apply({**spec, "ports": [1]}, {**spec, "name": "copy", "address": THIRD})
        self.controller.settle()
        self.assertEqual((self.kedge("load-balancers")[name]["spec"], self.addresses()), (spec, [FIRST, THIRD]))
        self.remove("load-balancers", "copy")

        self.kube.patch("services", "web", metadata={"annotations": {"kedge.invalid/address": "10.77.0.99"}})
        self.controller.reports("10.77.0.99")
        self.assertEqual((self.address_of(), self.addresses()), (FIRST, [FIRST]))
        self.kube.patch("services", "web", metadata={"annotations": {"kedge.invalid/address": THIRD}})
        self.controller.until(lambda: (self.address_of(), self.addresses()) == (THIRD, [THIRD]), "it has moved")
        self.kube.patch("services", "web", metadata={"annotations": None})
        self.remove("load-balancers", *self.kedge("load-balancers"))
        self.controller.until(lambda: self.addresses() == [THIRD], "it is back at its address")

        self.kube.patch("services", "web", spec={"loadBalancerSourceRanges": ["10.0.0.0/8"]})
        self.controller.reports("cannot restrict")
        self.assertEqual((self.address_of(), self.addresses()), (None, []))
        self.kube.patch("services", "web", spec={"loadBalancerSourceRanges": None})
        self.published()
        self.kube.patch("services", "web", spec={"type": "NodePort"})
        self.controller.until(lambda: not self.addresses(), "the load balancer is deleted")

    def test_service_that_is_recreated_between_passes_gets_its_address_again(self):
        for _ in range(2):
            self.kube.delete("services", "web")
            self.add_service(annotations={"kedge.invalid/address": SECOND})
            self.assertEqual((self.published(), self.addresses()), (SECOND, [SECOND]))

    def test_local_traffic_policy(self):
        def check():
            self.controller.settle()
            balancer, = self.kedge("load-balancers").values()
            found = balancer["spec"]["check"]
            return found.get("type", "tcp"), found["port"], found.get("partial", False)

        self.add_service(externalTrafficPolicy="Local", healthCheckNodePort=31002)
        self.assertEqual((self.published(), check()), (FIRST, ("http", 31002, True)))
        self.kube.patch("services", "web", spec={"externalTrafficPolicy": "Cluster", "healthCheckNodePort": None})
        self.assertEqual(check(), ("tcp", 10250, False))

    def test_addresses_classes_and_refusals(self):
        self.add_service("foreign", loadBalancerClass="example.org/other")
        self.add_service("a")
        self.assertEqual((self.controller.run(KEDGE_DEFAULT_LOAD_BALANCER="false"), self.addresses()), (0, []))
        self.add_service("b", loadBalancerIP=FIRST, loadBalancerClass="kedge.invalid/load-balancer")
        self.add_service("c")
        self.assertEqual([self.published(name) for name in "abc"], [SECOND, FIRST, THIRD])
        self.add_service("d")
        self.controller.reports("no address is free")
        self.kube.delete("services", "a")
        self.assertEqual(self.published("d"), SECOND)
        sctp = {"protocol": "SCTP", "port": 9, "nodePort": 31000}
        self.add_service("sctp", ports=[sctp])
        self.controller.reports("TCP or UDP")
        self.assertEqual((self.addresses(), self.address_of("foreign")), ([FIRST, SECOND, THIRD], None))
