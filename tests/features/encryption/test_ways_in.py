#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every way to create a disk on an encrypted site. Each case of Ways is a row: it creates disks without asking for
encryption, and its cleanup writes a marker to each of them, and searches the whole devices of all nodes for it. The
ways in for images and uploads are in test_data_files.py."""
import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import unittest
from base64 import b64encode
from typing import Any
from unittest import mock

import harness
import ansible_module
import appliances
import encrypted
import git_server
import kube_api
import kube_controller
import registry
import test_backups
import test_builds
import test_rollouts
import test_ui
import tofu
import volume_content
import web
import wizard_case
from key_servers import document
from stand_ins import disk, template, text_of, vm
from volume_content import content_of, exported, on_devices

# Code that creates a volume, or writes a document with disks; and, in deploy/, any client that applies documents.
CREATES = re.compile(r'&command_volume_create_type, |\bapply_(volume|documents)\((\w+->)?api\b|'
                     r'\b(pack_key|list_at|arm_put)\([^,]*, "disks"|\bdisks: (\w+ && )?\[|disks:\\n|'
                     r'\{kind: volume|document\("volume"')
APPLIES = re.compile(r'/v1/apply|resource\.apply|"apply"')
ROWS = {
    "cli": "cli/vms/create.c",
    "apply": "agent/api/apply/apply.c agent/api/apply/apply_volume.c",
    "ui": """features/web/ui/src/wizards/system.ts features/web/ui/src/wizards/container.ts
             features/web/ui/src/editor.ts features/web/ui/src/vm/hardware.ts""",
    "conversion": "features/encryption/api/convert.c",
    "import": "cli/imports/import_plan.c cli/imports/import_volume.c",
    "import_by_a_node": "features/builds/api/import_methods.c",
    "container": "features/containers/cli/commands.c features/builds/api/complete.c",
    "stack": "features/compose/volumes.c features/container_files/api/complete.c",
    "azure_template": "features/azure/machines.c",
    "set": "features/sets/api/vm_set_template.c features/sets/kinds/vm_set.c",
    "git_source": "features/gitops/api/source_plan.c",
    "claim": "features/kubernetes/driver/claims.go features/kubernetes/driver/replacement.go",
    "terraform": "deploy/terraform/provider/api.go deploy/terraform/provider/predict.go "
                 "deploy/terraform/provider/server.go deploy/terraform/provider/document.go",
    "ansible": "deploy/ansible/plugins/modules/resource.py",
    "restore": """features/backup/api/backup_reports.c features/backup/definition.c features/backup/hardware.c
                  features/backup/definition_restore.c
                  features/backup/rebuild/guards.c features/backup/rebuild/merge.c""",
    "restore_of_one_disk": "features/backup/point_disks.c",
}
EXEMPT = {
    "It is a help text": "cli/commands.c",
    "It takes over existing replicas": "features/disks/api/import.c features/undelete/api/undelete.c",
    "A standby follows its original, so that it can fail back": """features/second_site/api/sites.c
        features/second_site/disks.c features/second_site/translate.c""",
    "Its disk has only the test's own guest": "features/selftest/cli/trial.c",
    "It runs kedge apply": "deploy/kubernetes/generate.py deploy/os/kedge_os/cli.py deploy/os/kedge_os/admin.py "
                           "deploy/os/kedge_os/update_site.py",
}
COMPOSE = """x-kedge: {memory: 160MiB, disk-size: 32MiB}
services: {db: {image: "%s", network_mode: none, command: [/bin/busybox, sleep, "600"],
                volumes: ["cards:/data", "./conf:/etc/db:ro"]}}
volumes: {cards: {}}
"""


def is_way_in(path: str, text: str) -> bool:
    return bool(CREATES.search(text) or (path.startswith("deploy/") and APPLIES.search(text)))


class Table(unittest.TestCase):
    def test_every_way_in_has_a_row(self) -> None:
        root = pathlib.Path(harness.ROOT)
        sources = [path for top in ("agent", "cli", "features", "deploy") for path in (root / top).rglob("*")
                   if path.suffix in (".c", ".go", ".py", ".ts")]
        found = [name for path in sources if is_way_in(name := str(path.relative_to(root)), path.read_text("utf-8"))]
        self.assertCountEqual(found, " ".join([*ROWS.values(), *EXEMPT.values()]).split(),
                              "add a case to Ways, and list the file in ROWS")
        self.assertEqual([row for row in ROWS if not hasattr(Ways, "test_" + row)], [])

    def test_a_new_way_is_noticed(self) -> None:
        self.assertTrue(is_way_in("features/new/api/x.c", "rc = apply_documents(api, params, c, e);"))
        self.assertTrue(is_way_in("features/new/cli/x.c", 'buf_printf(ret, "disks: [{name: root}]");'))
        self.assertTrue(is_way_in("deploy/pulumi/x.go", 'post("/v1/apply")'))


class Cluster(volume_content.OwnDevices, wizard_case.Cluster):
    pass


class Ways(wizard_case.Wizards, test_ui.UiCase):
    slow = True
    nodes = 2
    step_needs = ("container-kernel", "kubernetes-driver", *tofu.Case.step_needs)

    @classmethod
    def create_cluster(cls) -> harness.Cluster:
        c = Cluster(cls.nodes, name=cls.__name__)
        cls.enterClassContext(encrypted.enable(c, new_volumes=None))
        return c

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        c = cls.cluster
        cls.token = web.token(c)
        cls.api = web.client(c, bearer=cls.token)
        os.mkdir(c.root + "/nas")
        c.apply(1, test_backups.target_yaml("nas", c.root + "/nas"))
        pathlib.Path(c.root, "system").write_bytes(wizard_case.boot_sector("runs"))
        c.command(1, "image", "add", "system", c.root + "/system")

    def setUp(self) -> None:
        super().setUp()
        self.known = set(self.volumes())
        self.expected: list[str] = []  # the nodes on which the marker is readable
        self.addCleanup(self.check_new_volumes)

    def volumes(self) -> dict[str, Any]:
        return {row["name"]: row for row in self.c.status(1)["volumes"] if ".deleted-" not in row["name"]}

    def check_new_volumes(self) -> None:
        c, new = self.c, {name: row for name, row in self.volumes().items() if name not in self.known}
        self.assertTrue(new, "the row has created no volume")
        for owner in {row["vm"] for row in new.values() if row["vm"]}:
            c.delete(owner)
        for name in new:
            with exported(c, name) as uri:
                volume_content.write(c, uri, content_of(name))
                self.assertTrue(volume_content.read(uri).startswith(content_of(name)))
        self.assertEqual(on_devices(c, *new, self.id()), self.expected, list(new))

    def kedge(self, *args: str) -> None:
        self.c.command(1, *args, timeout=300)

    def await_vm(self, name: str) -> None:
        self.c.wait_for(lambda: self.c.vm(1, name), 180, name + " exists", poll=0.3)

    def plain_vm(self, name: str) -> None:
        self.c.apply(1, text_of(vm(name, run=False, disks=[disk("root", image="system", encrypted=False)])))
        volume_content.await_ready(self.c, name + ".root")

    def appliance(self) -> bytes:
        """The data that arrives has a marker too."""
        data = appliances.convert(content_of(self.id()).ljust(4 << 20, b"\0"), self.c.root + "/a.vmdk", "vmdk")
        return bytes(appliances.tar({"a.ovf": appliances.ovf("a", ["a.vmdk"]).encode(), "a.vmdk": data}))

    def container_image(self) -> str:
        url = self.serve_https(test_builds.TokenRegistry(registry.busybox()))
        host = str(url).removeprefix("https://")
        home = pathlib.Path(self.c.root, "home")  # the CLI pulls by itself, and the nodes pull for a rollout
        (home / ".config/containers/certs.d" / host).mkdir(parents=True)
        shutil.copy(self.c.ca, home / ".config/containers/certs.d" / host)
        (home / "auth.json").write_text(json.dumps({"auths": {host: {"auth": b64encode(b"otto:s3cret").decode()}}}))
        self.enterContext(mock.patch.dict(os.environ, HOME=str(home), XDG_CACHE_HOME=registry.CACHE,
                                          REGISTRY_AUTH_FILE=str(home / "auth.json")))
        self.c.apply(1, document("secret", "hub", value="s3cret") +
                     document("container-registry", self._testMethodName, host=host, user="otto", secret="hub"))
        return host + "/app:v1"

    def stack(self, name: str) -> str:
        """A file that it mounts has a marker too."""
        directory = pathlib.Path(self.c.root, name)
        (directory / "conf").mkdir(parents=True)
        (directory / "conf/db.conf").write_bytes(volume_content.marker_of(self.id()))
        (directory / "compose.yaml").write_text(COMPOSE % self.container_image())
        return str(directory)

    def test_the_search_finds_a_plain_volume(self) -> None:
        self.kedge("volume", "create", "control", "size=1MiB", "encrypted=false")
        self.expected = ["n1", "n2"]

    def test_cli(self) -> None:
        self.kedge("vm", "create", "typed", "--image", "system", "--disk", "4MiB", "--memory", "128MiB", "run=false",
                   "firmware=uefi")
        self.kedge("vm", "disk", "add", "typed", "more", "--size", "1MiB")
        self.kedge("volume", "create", "loose", "size=1MiB")

    def test_apply(self) -> None:
        text = text_of(vm("applied", run=False), {"kind": "volume", "name": "applied", "size": "1MiB"})
        self.c.apply(1, text)
        self.assertEqual(self.c.apply(1, text, True, "--json").stdout.count('"action": "none"'), 2)

    def test_rest(self) -> None:
        self.api.ok("PUT", "/v1/volumes/rest", {"size": "1MiB"})

    def test_ui(self) -> None:
        self.log_in()
        self.b.go("images")
        self.b.click(selector='[aria-label="Create VM from system"]')
        self.proceed()
        self.proceed(name="clicked", memory="64", memory_unit="MiB", disk="4", disk_unit="MiB", start=False)
        self.proceed()
        self.finish_task("Create VM")
        self.b.go("images")

    def test_conversion(self) -> None:
        self.plain_vm("converted")
        self.log_in()
        self.b.go("vms/converted")
        self.b.choose("More", "Encrypt disks")
        self.b.shows("converted.root", "dialog")
        self.b.click("Encrypt disks", "dialog button")
        self.c.wait_for(lambda: self.volumes()["converted.root"]["encrypted"], 60, "the disk is encrypted")
        self.b.go("images")

    def test_image(self) -> None:
        """A moved disk, and a template that is made from its VM."""
        appliances.convert(content_of(self.id()).ljust(4 << 20, b"\0"), self.c.root + "/moved.vmdk", "vmdk")
        self.kedge("image", "add", "moved", self.c.root + "/moved.vmdk")
        self.c.apply(1, text_of(vm("moved", run=False, disks=[disk("root", size="4MiB", image="moved")])))
        volume_content.await_ready(self.c, "moved.root")
        self.kedge("image", "capture", "template", "--vm", "moved")

    def test_import(self) -> None:
        self.kedge("import", str(self.local_file("a.ova", self.appliance())), "--name", "imported", "--yes")

    def test_import_by_a_node(self) -> None:
        ova = self.appliance()
        self.c.apply(1, document("ova-import", "fetched", url=self.serve_https(lambda _: (200, ova)),
                                 sha256=hashlib.sha256(ova).hexdigest(), networks=["none"]))
        self.c.wait_for(lambda: self.c.kedge(1, "ova-import", "show", "fetched")["status"]["state"] == "imported", 120,
                        "the import is complete")
        self.assertNotIn("job-", str(self.c.kedge(1, "image", "ls")))

    def test_container(self) -> None:
        self.c.command(1, "apply", "-f", "-", timeout=300, text=text_of(vm(
            "box", memory="128MiB", run=False, disks=[disk("data", size="32MiB")],
            container={"image": "docker://" + self.container_image(), "mounts": ["data:/data"]})))

    def test_stack(self) -> None:
        directory = self.stack("shop")
        os.mkdir(directory + "/cards")
        pathlib.Path(directory, "cards/all").write_bytes(content_of(self.id()))
        self.kedge("import", directory, "--yes", "--data", f"cards={directory}/cards")

    def test_rollout(self) -> None:
        hub = self.enterContext(harness.NoGuests(1, name="hub"))
        test_rollouts.enrol(hub, "a", self.c)
        hub.command(1, "import", self.stack("pos"), "--rollout", "pos")
        self.await_vm("pos-db")
        self.kedge("fleet-link", "rm", "hub")

    def test_azure_template(self) -> None:
        machine = {"type": "Microsoft.Compute/virtualMachines", "name": "azure", "properties": {
            "hardwareProfile": {"vmSize": "Standard_B1s"},
            "storageProfile": {"osDisk": {"createOption": "FromImage", "diskSizeGB": 1}}}}
        path = self.local_file("arm.json", json.dumps({"$schema": "deploymentTemplate.json#",
                                                       "resources": [machine]}).encode())
        self.c.apply(1, self.c.command(1, "import", str(path), "--image", "system").stdout)

    def test_set(self) -> None:
        self.c.apply(1, text_of({"kind": "vm-set", "name": "pool", "keep-disks": True, "template": template()}))
        self.await_vm("pool-1")
        self.kedge("vm-set", "rm", "pool")
        self.c.wait_for(lambda: not self.c.vm(1, "pool-1"), 60, "the member is removed")

    def test_git_source(self) -> None:
        repo = self.enterContext(contextlib.closing(git_server.Repository()))
        repo.commit({"site/vm.yaml": text_of(vm("pulled", run=False))})
        self.c.apply(1, document("source", "site", url=repo.url, ca=repo.ca, signers=repo.signers, directory="site"))
        self.await_vm("pulled")
        self.kedge("source", "rm", "site")

    def test_claim(self) -> None:
        c, kube = self.c, kube_api.StandIn()
        self.certificate, self.is_plugged = kube_api.make_certificate(c.root), True
        self.connection = kube_api.Connection(c.node(1).host, c.port, self.api.context)
        controller = kube_controller.Controller(self, kube)
        controller.settings["KEDGE_PROJECT"] = "default"
        c.apply(1, text_of(vm("worker", run=False, labels={"role": "worker"}, **{"volume-slots": 2})))
        kube.create("nodes", "worker", status={"nodeInfo": {"systemUUID": c.vm(1, "worker")["uuid"]}})
        kube.create(kube_controller.CLAIMS, "data", spec={
            "accessModes": ["ReadWriteOnce"], "storageClassName": "kedge",
            "resources": {"requests": {"storage": "16Mi"}}})
        controller.until(lambda: kube.list(kube_controller.PVS), "the claim has a volume")

    def test_terraform(self) -> None:
        """The second plan is empty also after a conversion, so Terraform replaces nothing."""
        self.kedge("encryption-policy", "set", "default", "new-volumes=plain")
        tf = tofu.Workspace(self.c, self.token)
        tf.add("vm", "earlier", **template(run=False))
        try:
            tf.apply()
        finally:
            self.kedge("encryption-policy", "set", "default", "new-volumes=encrypted")
        tf.add("vm", "planned", **template(run=False))
        tf.add("volume", "planned", size="1MiB")
        tf.apply()
        volume_content.await_ready(self.c, "earlier.root")
        self.kedge("vm", "encrypt", "earlier")
        tf.assert_no_changes()

    def test_ansible(self) -> None:
        arguments = json.dumps({"ANSIBLE_MODULE_ARGS": {"definition": vm("played", run=False)}})
        environment = {"PATH": harness.BUILD + ":/usr/bin:/bin", "HOME": self.c.root, "KEDGE_DIR": self.c.node(1).dir}
        for changed in (True, False):
            done = subprocess.run(["/usr/bin/python3", ansible_module.MODULE], input=arguments, env=environment,
                                  capture_output=True, text=True, timeout=120, check=True)
            self.assertEqual(json.loads(done.stdout)["changed"], changed)

    def test_clone(self) -> None:
        self.plain_vm("model")
        self.known.add("model.root")
        self.kedge("vm", "clone", "model", "twin")

    def test_restore(self) -> None:
        self.plain_vm("saved")
        self.known.add("saved.root")
        self.kedge("backup", "run", "saved", "--target", "nas")
        self.kedge("restore", "saved", "--target", "nas", "--as", "restored")

    def test_restore_of_one_disk(self) -> None:
        self.plain_vm("whole")
        self.known.add("whole.root")
        self.kedge("backup", "run", "whole", "--target", "nas")
        self.kedge("restore", "whole", "--target", "nas", "--disk", "root", "--as", "part")


if __name__ == "__main__":
    harness.main()
