#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node imports as kedge import does, straight into volumes, and leaves nothing of a failure. No guest runs."""
import hashlib
import json
import pathlib
import re
import socket
import struct
from typing import Any

import harness
import appliances
import disks
import previous_release
import qemu_hosts
import stand_in
import test_uploads
import web
from appliances import MIB, content

VARIABLES = pathlib.Path("/usr/share/OVMF/OVMF_VARS_4M.ms.fd")
CONF = "memory: 64\nscsihw: virtio-scsi-pci\nscsi0: lvm:vm-7-disk-0,size=4M\nscsi1: hdd:vm-7-disk-0,size=4M\n"
DRIVES = {"scsi0": content(1), "scsi1": content(2)}
# While the file `hold` exists, the volumes are created and stay empty.
HELD_CONVERTER = """#!/bin/sh
while [ "$KEDGE_IMPORT_STEP" = write ] && [ -e "${0%/*}/hold" ]; do sleep 0.1; done
exec "$0.real" "$@"
"""


class Case(harness.ClusterCase):
    def define(self, name: str, data: bytes, **fields: Any) -> None:
        """With `uploaded`, n2 runs the job."""
        document = {"kind": "ova-import", "name": name, "sha256": hashlib.sha256(data).hexdigest(), **fields}
        if fields.get("uploaded"):
            web.client(self.c, 2).ok("POST", "/v1/files", data, {"Content-Type": "application/octet-stream"})
        else:
            document["url"] = self.enterContext(stand_in.Server(lambda _: (200, data))).url + "/a.ova"
        self.c.apply(None, json.dumps(document))

    def state(self, name: str) -> Any:
        return self.c.kedge(None, "ova-import", "show", name)["status"]

    def outcome(self, name: str) -> Any:
        return self.c.wait_for(lambda: (s := self.state(name))["state"] != "importing" and s, 90, "the import ends")

    def assert_holds(self, volume: str, data: bytes, replicas: int = 2, offset: int = 0) -> None:
        """Without waiting."""
        found = [pathlib.Path(disks.data(self.c, node, volume)).read_bytes()[offset:][:len(data)] == data
                 for node in disks.in_sync(self.c, None, volume)]
        self.assertEqual(found, [True] * replicas, volume)


class Direct(Case):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = test_uploads.Site(3, name=cls.__name__)
        converter = pathlib.Path(c.node(1).bin, "kedge-convert")
        converter.rename(str(converter) + ".real")
        converter.write_text(HELD_CONVERTER)
        converter.chmod(0o755)
        c.wait_for(lambda: c.has_room() and c.status()["level"] == previous_release.current_level(), 60, "it is ready")

    def setUp(self) -> None:
        super().setUp()
        self.earlier_files = self.c.files()  # the images of another case are kept for a while

    def hold(self, name: str, **fields: Any) -> pathlib.Path:
        hold = pathlib.Path(self.c.node(1).bin, "hold")
        hold.touch()
        self.addCleanup(hold.unlink, missing_ok=True)
        self.define(name, qemu_hosts.vma(CONF, DRIVES), networks=["none"], **fields)
        self.c.wait_for(lambda: all(len(disks.in_sync(self.c, None, f"{name}.disk{i}") or []) == 2 for i in (0, 1)),
                        60, "the volumes exist")
        return hold

    def assert_gone(self, name: str) -> None:
        self.assertNotIn(repr(name), str([self.c.kedge(None, "vm", verb) for verb in ("ls", "deleted")]))
        self.c.wait_for(lambda: name + "." not in str(self.c.kedge(None, "volume", "ls")) and
                        self.c.files() <= self.earlier_files, 30, "the volumes and the job's files are removed")

    def vmdk(self, seed: int) -> bytes:
        return appliances.convert(content(seed), pathlib.Path(self.c.root, "a.vmdk"), "vmdk",
                                  "subformat=streamOptimized")

    def test_the_result_is_that_of_the_command(self) -> None:
        uefi = qemu_hosts.vma(CONF + "name: x\nhookscript: local:x\nprotection: 1\ncpuunits: 50\n" + qemu_hosts.UEFI,
                              {**DRIVES, "efidisk0": VARIABLES.read_bytes()})
        ova = appliances.tar({"a.ovf": appliances.ovf("x", ["a.vmdk", "b.vmdk", None]).encode(),
                              "b.vmdk": self.vmdk(2), "a.vmdk": self.vmdk(1)})
        for name, data in (("ova", ova), ("vma", uefi)):
            path = pathlib.Path(self.c.root, "a." + name)
            path.write_bytes(data)
            plan = re.sub("(?m)^", "# ", self.c.command(1, "import", str(path), "--network", "none", "--yes").stdout)
            expected = self.c.command(1, "get", "vm", "x").stdout
            self.c.command(1, "vm", "set", "x", "protect=false")
            self.c.command(1, "vm", "erase", "x", "--after", "0", "--yes")
            self.define(name, data, uploaded=True, networks=["none"])
            status = self.outcome(name)
            self.assertEqual((status["error"], status.get("warning")), (None, None))
            self.assert_holds(name + ".disk0", content(1))
            self.assert_holds(name + ".disk1", content(2))
            self.assertEqual(["# " + note if re.match("changed|not used", note) else "# left out: " + note
                              for note in status["left_out"]],
                             re.findall("(?m)^# (?:left out|changed|not used).*", plan))
            self.assertEqual(self.c.command(1, "get", "vm", name).stdout, re.sub(r"\bx\b", name, expected))
            self.assertNotIn("job-" + status["job"], str(self.c.kedge(1, "events")), "no image was made")
        self.assertRegex(str(status["left_out"]), "not used: .*efitype")
        self.assertRegex(expected, "(?s)cpu-weight: 50.*protect: true")
        self.assert_holds("vma.firmware", VARIABLES.read_bytes(), offset=64 << 10)

    def test_several_vms_get_their_own_disks(self) -> None:
        """Together they have more disks than one VM can."""
        text = appliances.ovf("a", ["0.vmdk", *[None] * 8, "9.vmdk", *[None] * 8])
        system = text[text.index("<VirtualSystem "):text.index("</Envelope>")]
        first = re.sub(r"<Item><rasd:HostResource>ovf:/disk/d(9|1\d)<.*?</Item>", "", system)
        second = re.sub(r"<Item><rasd:HostResource>ovf:/disk/d[0-8]<.*?</Item>", "", system).replace(">a<", ">b<")
        text = text.replace(system, f"<VirtualSystemCollection>{second}{first}</VirtualSystemCollection>")
        ova = appliances.tar({"a.ovf": text.encode(), "0.vmdk": self.vmdk(3), "9.vmdk": self.vmdk(4)})
        self.define("app", ova, networks=["none"])
        self.assertEqual(self.outcome("app")["error"], None)
        self.assert_holds("app-a.disk0", content(3))
        self.assert_holds("app-b.disk0", content(4))
        self.assertEqual([row["name"] for row in self.c.kedge(1, "volume", "ls")["volumes"] if row["filling"]], [])

    def test_a_failure_while_writing_leaves_nothing(self) -> None:
        archive = qemu_hosts.vma(CONF + "protection: 1\n", DRIVES)
        self.define("broken", archive[:archive.rindex(b"VMAE")], uploaded=True, networks=["none"])
        self.assertIn("clusters are missing", self.outcome("broken")["error"])
        self.assertIn("broken.disk1", str(self.c.kedge(1, "events")), "the volumes had been created")
        self.assert_gone("broken")
        self.define("broken", archive, uploaded=True, networks=["none"])
        self.c.wait_for(lambda: self.state("broken")["state"] == "imported", 60, "the corrected import succeeds")

    def test_a_cancellation_leaves_nothing(self) -> None:
        for name, cancel in (("dropped", lambda: ("ova-import", "rm", "dropped")),
                             ("halted", lambda: ("job", "cancel", self.state("halted")["job"]))):
            self.hold(name, uploaded=True)
            self.assertTrue(disks.volume(self.c, 1, name + ".disk0")["filling"], "no guest can use it")
            self.c.command(1, *cancel())
            self.c.wait_for(lambda n=name: n not in str(self.c.kedge(1, "vm", "ls")), 30, "the VM is deleted")
            self.assert_gone(name)

    def test_a_detached_disk_fails_the_import(self) -> None:
        hold = self.hold("taken", uploaded=True)
        self.c.command(1, "vm", "set", "taken", "disks=[]")
        hold.unlink()
        self.assertIn("detached", self.outcome("taken")["error"])
        self.assert_gone("taken")

    def test_a_restart_begins_with_new_volumes(self) -> None:
        hold = self.hold("again", run=True)
        old = disks.volume(self.c, None, "again.disk0")
        self.c.kill(old["primary"])
        hold.unlink()
        self.c.start(old["primary"])
        self.c.wait_formed()
        self.assertEqual(self.outcome("again")["error"], None)
        self.assertNotEqual(disks.volume(self.c, None, "again.disk0")["id"], old["id"])
        self.assert_holds("again.disk1", content(2))
        self.assertIn("run: true", self.c.command(1, "get", "vm", "again").stdout)

    def test_it_waits_for_a_replica_that_falls_behind(self) -> None:
        hold = self.hold("late", uploaded=True)
        other, = set(disks.in_sync(self.c, 1, "late.disk0")) - {"n2"}
        self.c.stop(other, "kedge-vol")
        try:
            hold.unlink()
            self.c.wait_for(lambda: all(pathlib.Path(disks.data(self.c, 2, f"late.disk{i}")).read_bytes() == data and
                                        disks.in_sync(self.c, 2, f"late.disk{i}") == ["n2"]
                                        for i, data in enumerate(DRIVES.values())), 90, "only the primary has the data")
            self.c.holds_for(lambda: self.state("late")["state"] == "importing", 2, "the import waits")
        finally:
            self.c.cont(other, "kedge-vol")
        self.assertEqual(self.outcome("late").get("warning"), None)
        self.assert_holds("late.disk1", content(2))

    def test_a_missing_replica_is_named(self) -> None:
        hold = self.hold("short", uploaded=True)
        other, = set(disks.in_sync(self.c, 1, "short.disk0")) - {"n2"}
        self.c.kill_node(other)
        self.addCleanup(self.c.wait_ready)
        self.addCleanup(self.c.start, other)
        self.c.wait_for(lambda: self.c.leader_of((2, 1 if other == "n3" else 3)), 30, "there is a leader")
        hold.unlink()
        self.assertIn("lacks a replica", self.outcome("short")["warning"])
        self.assert_holds("short.disk0", content(1), replicas=1)

    def test_a_node_that_stores_nothing_uses_images(self) -> None:
        self.c.command(1, "node", "drain", "n2", "--force")
        self.addCleanup(self.c.command, 1, "node", "undrain", "n2")
        self.define("detour", qemu_hosts.vma(CONF, DRIVES), uploaded=True, networks=["none"])
        self.assertIn("copied from images", self.outcome("detour")["warning"])
        disks.whole_data(self.c, "detour.disk1")
        self.assert_holds("detour.disk1", content(2))

    def test_source_networks_are_not_merged_unasked(self) -> None:
        self.c.apply(1, "{kind: network, name: lan}")
        archive = qemu_hosts.vma(CONF + "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n"
                                        "net1: virtio=BC:24:11:00:00:02,bridge=vmbr1\n", DRIVES)
        self.define("wall", archive)
        self.assertRegex(self.outcome("wall")["error"], "vmbr0.*vmbr1")
        self.assert_gone("wall")
        self.c.command(1, "ova-import", "set", "wall", "networks=[lan]")
        self.c.wait_for(lambda: self.state("wall")["state"] == "imported", 60, "it starts again")

    def test_a_bound_socket_reaches_one_volume(self) -> None:
        for name, size in (("given", 1), ("other", 2)):
            self.c.apply(1, json.dumps({"kind": "volume", "name": name, "size": f"{size}MiB", "replicas": 1,
                                        "nodes": ["n1"]}), True, "--wait")
            self.c.command(1, "volume", "export", name, "--node", "n1")
        engine = self.enterContext(socket.socket(socket.AF_UNIX))
        engine.settimeout(30)
        engine.connect(self.c.node(1).dir + "/run/nbd.sock")
        reader = engine.makefile("rb")

        def option(number: int, data: bytes, response_bytes: int) -> bytes:
            engine.sendall(b"IHAVEOPT" + struct.pack(">II", number, len(data)) + data)
            return reader.read(response_bytes)
        greeting, bind, invalid = reader.read(18), 0x4b454447, struct.pack(">II", 0x80000003, 0)
        engine.sendall(struct.pack(">I", 3))
        self.assertEqual(option(bind, b"given", 18), greeting)
        engine.sendall(struct.pack(">I", 3))
        self.assertEqual(option(bind, b"other", 20)[12:], invalid)
        self.assertEqual(option(3, b"", 20)[12:], invalid, "it lists no volumes")
        self.assertEqual(option(1, b"other", 10)[:8], struct.pack(">Q", MIB))


class OneNode(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = test_uploads.Site(1, name=cls.__name__)
        c.wait_for(lambda: c.status()["level"] == previous_release.current_level(), 60, "the cluster has its level")

    def test_success_means_that_each_disk_has_its_data(self) -> None:
        self.define("shop", qemu_hosts.vma(CONF, DRIVES))
        status = self.outcome("shop")
        self.assertEqual((status["error"], status.get("warning"), self.c.kedge(1, "image", "ls")["images"]),
                         (None, None, []))
        for i, data in enumerate(DRIVES.values()):
            self.assert_holds(f"shop.disk{i}", data, replicas=1)


if __name__ == "__main__":
    harness.main()
