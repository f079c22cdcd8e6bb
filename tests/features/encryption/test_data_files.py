#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Images, uploads and the audit trail leave no plaintext on the devices of an encrypted site, and stay usable. Each
case brings its marker in by another way, and its cleanup searches the nodes' whole devices for that."""
import gzip
import hashlib
import json
import lzma
import os
import pathlib
import subprocess
from typing import Any

import harness
import appliances
import disks
import encrypted
import key_servers
import reflinks
import registry
import stand_in
import storage_key
import test_backups
import test_builds
import test_uploads
import volume_content
import web
import wizard_case
from stand_ins import disk, text_of, vm
from volume_content import content_of, exported, on_devices


class Cluster(volume_content.OwnDevices, test_uploads.Site):
    pass


class WithGuests(volume_content.OwnDevices, harness.Cluster):
    pass


def disk_of(name: str) -> bytes:
    """It has data at both ends, and a hole."""
    return content_of(name).ljust((4 << 20) - (1 << 16), b"\0") + content_of(name)


class Case(harness.ClusterCase):
    slow = True

    def file(self, name: str, content: bytes) -> str:
        pathlib.Path(self.c.root, name).write_bytes(content)
        return os.path.join(self.c.root, name)

    def add_image(self, name: str, content: bytes) -> None:
        self.c.command(1, "image", "add", name, self.file(name, content))

    def assert_volume(self, volume: str, content: bytes, c: Any = None) -> None:
        with exported(c or self.c, volume) as uri:
            self.assertTrue(volume_content.read(uri) == content, volume + " has other content")

    def assert_image(self, name: str, content: bytes, node: str = "n2", c: Any = None) -> None:
        c, volume = c or self.c, f"from-{name}-on-{node}"
        c.apply(1, text_of({"kind": "volume", "name": volume, "size": "4MiB", "image": name, "nodes": [node],
                            "replicas": 1}))
        self.assert_volume(volume, content, c)

    def await_copies(self, name: str) -> None:
        self.c.wait_for(lambda: any(i["name"] == name and len(i["nodes"]) >= 2
                                    for i in self.c.kedge(1, "image", "ls")["images"]), 60, name + " has two copies")

    def await_settled(self) -> None:
        clean = {"images": 0, "audit_files": 0}
        self.c.wait_for(lambda: all(clean.items() <= node.get("unencrypted", {}).items()
                                    for node in encrypted.status(self.c)["nodes"].values()), 90, "no file is plain")


class Ways(Case):
    @classmethod
    def setUpClass(cls) -> None:
        c = cls.cluster = Cluster(2, name=cls.__name__, spare=1)
        cls.encryption = cls.enterClassContext(encrypted.enable(c, new_volumes=None))
        c.wait_for(c.has_room, 60, "the engines are connected")
        cls.api = web.client(c)

    def setUp(self) -> None:
        super().setUp()
        self.content = disk_of(self.id())
        self.addCleanup(lambda: self.assertEqual(on_devices(self.c, self.id()), []))

    def converted(self, driver: str, options: str | None = None) -> bytes:
        return bytes(appliances.convert(self.content, self.c.root + "/converted", driver, options))

    def upload(self, data: bytes) -> str:
        return str(self.api.ok("POST", "/v1/files", data, {"Content-Type": "application/octet-stream"})["digest"])

    def import_archive(self, name: str, files: dict[str, bytes], is_uploaded: bool = True, **options: str) -> None:
        c, data = self.c, bytes(appliances.tar({"a.ovf": appliances.ovf("a", ["a.vmdk"], **options).encode(), **files}))
        source = {"uploaded": True} if is_uploaded else {
            "url": self.enterContext(stand_in.Server(lambda _: (200, data))).url + "/a.ova"}
        if is_uploaded:
            self.upload(data)
        c.apply(1, json.dumps({"kind": "ova-import", "name": name, "sha256": hashlib.sha256(data).hexdigest(),
                               "networks": ["none"], **source}))
        status = c.wait_for(lambda: (s := c.kedge(1, "ova-import", "show", name)["status"])["state"] != "importing"
                            and s, 120, "the import ends")
        self.assertEqual(status["state"], "imported", status)
        (volume,) = (v["name"] for v in c.status(1)["volumes"] if v["vm"] == name)
        c.delete(name)
        self.assert_volume(volume, self.content)

    def test_an_image_in_each_format(self) -> None:
        for name, data in (("raw", self.content), ("qcow2", self.converted("qcow2"))):
            self.add_image(name, data)
            self.await_copies(name)
            self.assert_image(name, self.content)

    def test_a_compressed_download(self) -> None:
        data = lzma.compress(self.converted("qcow2"), preset=0)
        url = self.enterContext(stand_in.Server(lambda _: (200, data))).url + "/disk.xz"
        job = self.api.ok("POST", "/v1/rpc/image.download",
                          {"name": "fetched", "url": url, "sha256": hashlib.sha256(data).hexdigest()})["id"]
        self.await_job(job)
        self.assert_image("fetched", self.content)

    def await_job(self, job: str) -> None:
        row = self.c.wait_for(lambda: (j := self.c.kedge(1, "job", "show", job)["job"])["state"] in
                              ("succeeded", "failed") and j, 90, "the job ends")
        self.assertEqual(row["state"], "succeeded", row)

    def test_a_disk_that_a_node_converts(self) -> None:
        for driver in ("vmdk", "vhdx"):
            request = {"name": driver, "digest": self.upload(self.converted(driver))}
            self.await_job(self.api.ok("POST", "/v1/rpc/image.convert", request)["id"])
            self.assert_image(driver, self.content)

    def test_an_uploaded_archive(self) -> None:
        self.import_archive("streamed", {"a.vmdk": self.converted("vmdk", "subformat=streamOptimized")})
        self.import_archive("zipped", {"a.vmdk": gzip.compress(self.converted("vmdk"))},
                            file_attributes=' ovf:compression="gzip"')
        self.import_archive("flat", {"a.vmdk": appliances.descriptor('RW 8192 VMFS "a-flat.vmdk"').encode(),
                                     "a-flat.vmdk": self.content})

    def test_a_downloaded_archive(self) -> None:
        self.import_archive("pulled", {"a.vmdk": self.converted("vmdk")}, is_uploaded=False)

    def test_an_image_of_a_vm(self) -> None:
        c = self.c
        self.add_image("origin", self.content)
        c.apply(1, text_of(vm("golden", run=False, disks=[disk("root", size="4MiB", image="origin")])))
        volume_content.await_ready(c, "golden.root")
        c.command(1, "image", "capture", "template", "--vm", "golden")
        self.assert_image("template", self.content)

    def test_the_audit_trail(self) -> None:
        """It is read again after a reboot, and a copy can be taken to another node."""
        c, marker = self.c, volume_content.marker_of(self.id()).decode()
        c.apply(1, text_of({"kind": "project", "name": "audited", "description": marker}))
        copies = pathlib.Path(c.node(2).dir, "audit")
        c.wait_for(lambda: any("audited" in c.command(2, "encryption", "decrypt", str(path)).stdout
                               for path in copies.glob("1-actions-*.jsonl")), 30, "n2 has its copy")
        encrypted.reboot(c, 2)
        c.wait_formed()
        self.assertTrue(c.kedge(2, "audit", "ls", "--object", "project/audited")["entries"])
        self.assertTrue(c.kedge(2, "audit", "verify")["intact"])
        self.assertEqual(volume_content.devices_with(c, [b"project/audited"]), [])
        foreign = c.refusal(1, "encryption", "decrypt", str(next(copies.glob("2-actions-*.jsonl"))))
        self.assertIn("another node", foreign.stderr)

    def test_a_new_node_and_new_provider_keys(self) -> None:
        c = self.c
        self.add_image("kept", self.content)
        c.command(1, "encryption", "rewrap")
        c.join(3, c.token(1))
        c.start(3)
        c.size = 3
        c.wait_for(lambda: encrypted.status(c)["nodes"]["n3"].get("unencrypted"), 90, "n3 has examined its files")
        c.wait_for(c.has_room, 60, "its engine is connected")
        self.assert_image("kept", self.content, "n3")


class Pulls(Case):
    step_needs = ("container-kernel",)

    @classmethod
    def setUpClass(cls) -> None:
        site = type("Site", (volume_content.OwnDevices, registry.Builder, harness.NoGuests), {})
        c = cls.cluster = site(1, name=cls.__name__)
        c.registry.close()
        cls.enterClassContext(encrypted.enable(c, new_volumes=None))
        c.wait_for(c.has_room, 60, "the engine is connected")

    def test_a_private_image_is_overwritten(self) -> None:
        """Its manifest lists the layer twice."""
        c, layer, api = self.c, registry.layer({"secret": content_of("private")}), web.client(self.c)
        hub = test_builds.TokenRegistry(layer, layer, Env=[volume_content.marker_of("private").decode()])
        server = self.enterContext(stand_in.Server(hub, c.ca, c.root + "/registry/key.pem"))
        c.apply(1, text_of({"kind": "secret", "name": "hub", "value": "s3cret"}, test_builds.Builds.login(server)))
        request = {"documents": [test_builds.Builds.container("app", server)]}
        c.wait_for(lambda: api.once("POST", "/v1/apply", request).status == 200, 120, "it is pulled", poll=0.5)
        volume = c.kedge(1, "volume", "ls")["volumes"][0]["name"]
        c.wait_for(lambda: not disks.volume(c, 1, volume)["filling"], 60, "the volume is filled", poll=0.5)
        images = pathlib.Path(c.node(1).dir, "images")
        c.wait_for(lambda: not [*images.glob("*.download"), *images.glob("*.plain")], 60, "the files are removed")
        self.assertEqual(on_devices(c, "private"), [])
        (root,) = (image["name"] for image in c.kedge(1, "image", "ls")["images"] if image["name"].endswith("-root"))
        c.command(1, "volume", "create", "copy", "size=32MiB", "image=" + root, "replicas=1")
        with exported(c, "copy") as uri:
            self.assertTrue(content_of("private")[:4096] in volume_content.read(uri))

    def test_the_plain_files_that_a_crash_leaves_are_overwritten(self) -> None:
        c, images = self.c, pathlib.Path(self.c.node(1).dir, "images")
        c.kill_node(1)
        for name in ("0123456789abcdef.part", "0123456789.download/image/layer"):
            (images / name).parent.mkdir(parents=True, exist_ok=True)
            (images / name).write_bytes(content_of("left"))
        c.start(1)
        c.wait_for(lambda: not [p for p in images.iterdir() if p.suffix], 60, "the files are removed", poll=0.5)
        self.assertEqual(on_devices(c, "left"), [])
        c.wait_for(c.has_room, 60, "the engine is connected")


class Backups(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster(1, name=cls.__name__)

    def test_a_rebuild_brings_an_image_back(self) -> None:
        """The image does not end with a whole sector."""
        c, content = self.c, disk_of("rebuilt")[:-7]
        self.enterContext(encrypted.enable(c, new_volumes=None))
        self.add_image("saved", content)
        os.mkdir(c.root + "/nas")
        c.apply(1, test_backups.target_yaml("nas", c.root + "/nas"))
        key = c.command(1, "backup", "key", "export", "nas").stdout.strip()
        c.apply(1, text_of({"kind": "backup-policy", "name": "all", "target": "nas"}))
        c.wait_for(lambda: sum(bool(row["points"]) for row in c.kedge(1, "backup", "ls")["backups"]) == 2, 120,
                   "the image and the configuration are backed up", poll=0.5)
        c.command(1, "backup", "run", "site:configuration", timeout=120)
        c.kill_node(1)
        with Cluster(1, name="rebuilt") as new, encrypted.enable(new, new_volumes=None):
            new.apply(1, test_backups.target_yaml("nas", c.root + "/nas", f"key: '{key}'\n"))
            new.command(1, "site", "rebuild", "nas", "--yes", timeout=300)
            self.assert_image("saved", content + bytes(7), "n1", new)
            self.assertEqual(on_devices(new, "rebuilt") + on_devices(c, "rebuilt"), [])


class Earlier(Case):
    """A site that has data before it is encrypted, by a document that says nothing about new volumes."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster(2, name=cls.__name__)
        cls.cluster.wait_for(cls.cluster.has_room, 60, "the engines are connected")

    def enable_by_document(self) -> None:
        c = self.c
        tang = key_servers.Tang("127.0.0.1")
        self.addCleanup(tang.close)
        c.apply(1, tang.provider("tang"))
        c.apply(1, text_of({"kind": "encryption-policy", "name": "default", "require": [{"any-of": ["tang"]}],
                            "recovery-public-key": encrypted.PUBLIC_KEY}))
        encrypted.wait_active(c)

    def test_its_plaintext_is_overwritten(self) -> None:
        c, large = self.c, (content_of("volume") * 640)
        self.add_image("old", disk_of("image"))
        layers = pathlib.Path(c.node(1).dir, "images/build-cache/layers")
        layers.mkdir(parents=True)
        (layers / "pulled").write_bytes(b"a layer")
        self.await_copies("old")
        c.command(1, "volume", "create", "data", "size=40MiB")
        with exported(c, "data") as uri:
            volume_content.write(c, uri, large)
        self.assertEqual(on_devices(c, "image") + on_devices(c, "volume"), ["n1", "n2"] * 2)
        self.assertEqual(volume_content.devices_with(c, [b'"object":"volume/data']), ["n1", "n2"])

        self.enable_by_document()
        self.await_settled()
        self.assertEqual(on_devices(c, "image") + volume_content.devices_with(c, [b'"object":"volume/data']), [])
        self.assertTrue(c.kedge(1, "audit", "verify")["intact"])
        self.assertTrue(c.kedge(1, "audit", "ls", "--object", "volume/data")["entries"])
        self.assert_image("old", disk_of("image"))
        self.assertEqual(encrypted.status(c)["unencrypted_volumes"], ["data"])
        self.assertIn("n1 has readable layers", c.command(1, "encryption", "status").stdout)

        self.assertIn("being overwritten", c.command(1, "volume", "encrypt", "data").stdout)
        c.wait_for(lambda: not encrypted.status(c)["unencrypted_volumes"], 60, "the plain volume is erased")
        self.assertEqual(on_devices(c, "volume") + on_devices(c, "image"), [])
        self.assert_volume("data", large)


class SharedBlocks(Case):
    """On XFS, the plain volumes of an image share their blocks with each other and with the image's shadow (B19)."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = reflinks.cluster(cls.__name__, ["xfs"])

    def is_on_device(self, name: str) -> bool:
        directory = self.c.node(1).dir
        subprocess.run(["sync", "-f", directory + "/volumes"], check=True)
        with open(directory + ".img", "rb") as device:
            return any(volume_content.marker_of(name) in data for data in storage_key.data_extents(device.fileno()))

    def test_they_are_overwritten_with_their_last_volume(self) -> None:
        c, content = self.c, disk_of("shared")
        volumes = ["from-first-on-n1", "second"]
        self.add_image("first", content)
        self.assert_image("first", content, "n1")
        c.command(1, "volume", "create", "second", "size=4MiB", "image=first", "replicas=1", "--wait")
        shadows = pathlib.Path(c.node(1).dir, "volumes/images")
        self.assertTrue(list(shadows.iterdir()))
        self.enterContext(encrypted.enable(c, new_volumes=None))
        c.wait_for(lambda: c.command(1, "volume", "encrypt", "second", "--dry-run"), 60, "the node is back")
        for i, volume in enumerate(volumes, 1):
            self.assertTrue(self.is_on_device("shared"))
            c.command(1, "volume", "encrypt", volume)
            c.wait_for(lambda i=i: encrypted.status(c)["unencrypted_volumes"] == volumes[i:], 60, "it is erased")
            for each in volumes:
                self.assert_volume(each, content)
        c.wait_for(lambda: not list(shadows.iterdir()), 30, "the shadow is removed")
        self.assertFalse(self.is_on_device("shared"))


class Guests(Case):
    """QEMU opens kernels and CD-ROM images itself."""

    @classmethod
    def setUpClass(cls) -> None:
        c = cls.cluster = WithGuests(2, name=cls.__name__)
        cls.enterClassContext(encrypted.enable(c, new_volumes=None))
        c.wait_ready()

    def plain_copies(self, content: bytes) -> list[bool]:
        paths = [pathlib.Path(node.dir, "images", hashlib.sha256(content).hexdigest()) for node in self.c.nodes]
        return [path.exists() and path.read_bytes() == content for path in paths]

    def test_an_image_is_plain_only_while_it_is_in_a_drive(self) -> None:
        c, medium = self.c, disk_of("medium")
        self.add_image("medium", medium)
        self.add_image("system", wizard_case.boot_sector("runs"))
        self.await_copies("medium")
        self.assertEqual((encrypted.status(c)["unencrypted_images"], on_devices(c, "medium")), ([], []))
        c.apply(1, text_of(vm("desk", cdrom=["medium"], disks=[disk("root", image="system")])))
        c.command(1, "wait", "vm", "desk", timeout=120)
        arguments = str(c.qemus("desk")[0].cmdline)
        self.assertIn(hashlib.sha256(medium).hexdigest(), arguments)
        self.assertIn("dump-guest-core=off", arguments)
        c.wait_for(lambda: all(self.plain_copies(medium)), 30, "both nodes could start the guest")
        self.assertIn("medium", c.command(1, "encryption", "status").stdout)
        self.add_image("again", medium)
        self.assertEqual(self.plain_copies(medium), [True, True])

        c.command(1, "vm", "set", "desk", "cdrom=[none]")
        c.wait_for(lambda: not on_devices(c, "medium"), 60, "the plain copies are overwritten", poll=1)
        self.assertEqual(encrypted.status(c)["unencrypted_images"], [])


if __name__ == "__main__":
    harness.main()
