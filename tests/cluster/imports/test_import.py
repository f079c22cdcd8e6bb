#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Import and export: descriptors, disk formats, faulty input, remote clients and VMware's simulator."""
import contextlib
import gzip
import hashlib
import json
import os
import pathlib
import pty
import queue
import random
import re
import select
import shutil
import signal
import socket
import socketserver
import struct
import subprocess
import tarfile
import tempfile
import threading
import unittest
import xml.etree.ElementTree

import yaml

import appliances
import disks
import harness
import processes
import rpc
from appliances import MIB, content, convert, descriptor, ovf, tar
from qemu_hosts import vma

KEDGE = harness.BUILD + "/kedge"
GIB = 1 << 30
STREAM = "subformat=streamOptimized"
VCSIM = pathlib.Path(harness.ROOT, "build", "vcsim")
SAMPLES = pathlib.Path(os.environ.get("KEDGE_OVF_SAMPLES", harness.ROOT + "/build/ovf-samples"))

# The test descriptors of govmomi and COT. For each VM: vCPUs, MiB of memory, firmware, MiB of each disk, MAC addresses.
EXPECTED = {
    "Windows-Server2003-SP2-64-R2.ovf": [(4, 2048, "bios", [40960], [None])],
    "bitnami-tomcatstack-8.0.36-x86_64.ovf": [(1, 1024, "bios", [17408], [None])],
    "converter_winxp.ovf": [(2, 256, "bios", [7168], [None])],
    "deployment-configs.ovf": [(8, 8192, "bios", [4096] * 3, [None])],
    "deployment-configs.ovf --configuration small": [(2, 2048, "bios", [1024], [None])],
    "deployment-configs.ovf --configuration medium": [(4, 4096, "bios", [2048] * 2, [None])],
    "disk-capacity-property.ovf": [(1, 512, "bios", [5120], [])],
    "idePvScsi.ovf": [(1, 256, "bios", [8, 4], ["00:50:56:0e:00:fa"])],
    "iosv.ovf": [(1, 384, "bios", [1024, 128], [None] * 2)],
    "iosv.ovf --configuration 1CPU-3GB-16NIC": [(1, 3072, "bios", [1024, 128], [None] * 10)],
    "photon5.ovf": [(1, 2048, "uefi", [16384], [None])],
    "ubuntu.2.0.ovf": [(1, 512, "bios", [8192], ["08:00:27:2a:fb:4e"])],
    "ubuntu24.10.ovf": [(2, 1024, "bios", [10240], [None])],
    "vApp_with_2vms.ovf": [(1, 1024, "bios", [10240], [None]), (1, 256, "bios", [4096], [None])],
}
needs_samples = unittest.skipUnless(SAMPLES.is_dir(), "KEDGE_OVF_SAMPLES does not name the sample descriptors")


class Case(unittest.TestCase):
    """Runs kedge in a directory of its own, which is also its TMPDIR."""

    cluster = None

    def setUp(self):
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="%s%s-import-" % (harness.PREFIX, harness.RUN)))
        self.addCleanup(shutil.rmtree, self.dir)
        self.env = {"PATH": os.environ["PATH"], "TMPDIR": str(self.dir), "KEDGE_DIR": str(self.dir / "no-node")}

    def write(self, name, data):
        (self.dir / name).parent.mkdir(exist_ok=True)
        (self.dir / name).write_bytes(data.encode() if isinstance(data, str) else data)
        return name

    def run_kedge(self, *args, text="", program=KEDGE, **options):
        return subprocess.run([program, *args], cwd=self.dir, env=self.env, input=text, capture_output=True, text=True,
                              timeout=600, check=False, **options)

    def kedge(self, *args, **options):
        done = self.run_kedge(*args, "--json", **options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def leftovers(self):
        return sorted(self.dir.rglob("*"))

    def assert_one_line(self, said, expected):
        """Apart from the notices that an election causes."""
        self.assertRegex(said, r"\A(kedge: no quorum.*\n|.*; starting again\n)*kedge: .*%s.*\n\Z" % expected)

    def refused(self, expected, *args, **options):
        before = self.leftovers()
        done = self.run_kedge(*args, **options)
        self.assertGreater(done.returncode, 0, done.stdout)
        self.assert_one_line(done.stderr, expected)
        self.assertEqual(self.leftovers(), before)
        return done.stderr


class Descriptors(Case):
    under_asan = True

    @needs_samples
    def test_samples(self):
        self.assertEqual({p.name for p in SAMPLES.glob("*.ovf")} - set(EXPECTED), set())
        for words, expected in EXPECTED.items():
            name, *options = words.split()
            plan = self.kedge("import", str(SAMPLES / name), "--dry-run", *options)
            self.assertEqual([(vm["vcpus"], vm["memory_bytes"] / MIB, vm["firmware"],
                               [d["size"] / MIB for d in vm["disks"]], [n["mac"] for n in vm["networks"]])
                              for vm in plan["vms"]], expected, words)

    def test_dry_run_prints_documents(self):
        nics = "".join(appliances.nic(mac) for mac in ("00-50-56-AA-00-01", "01:00:00:00:00:01", *[""] * 9))
        self.write("a.ovf", ovf("My  app (v2)\x9b", ["absent.vmdk", None], 1000, nics).encode("utf-16")
                   .replace("UTF-8".encode("utf-16-le"), "UTF-16".encode("utf-16-le")))
        text = self.run_kedge("import", "a.ovf", "--dry-run", "--network", "front,back").stdout
        self.assertEqual(list(yaml.safe_load_all(text)), [{
            "kind": "vm", "name": "My-app-v2", "run": False, "vcpus": 2, "memory": "96MiB", "firmware": "bios",
            "on-shutdown": "stop", "devices": "compatible",
            "disks": [{"name": "disk0", "size": "4KiB"}, {"name": "disk1", "size": "4KiB"}],
            "networks": [{"network": "front", "mac": "00:50:56:aa:00:01"}] + [{"network": "back"}] * 9}])
        for omitted in ("Floppy 1", "invalid MAC address '01:", "at most 10"):
            self.assertRegex(text, "# left out: .*" + omitted)

    def test_vmx(self):
        self.write("a.vmx", appliances.VMX.format(name="office|221", disk="a.vmdk", mac="00:0C:29:00:00:01"))
        self.assertIn("a placeholder", self.run_kedge("import", "a.vmx", "--dry-run").stdout)
        self.write("a.vmdk", descriptor('RW 4194304 VMFS "absent-flat.vmdk"'))
        plan = self.kedge("import", "a.vmx", "--dry-run")
        self.assertEqual(yaml.safe_load(plan["documents"]), {
            "kind": "vm", "name": "office-1", "run": False, "vcpus": 2, "memory": "128MiB", "firmware": "uefi",
            "on-shutdown": "stop", "devices": "compatible", "secure-boot": True, "clock": "local", "hyperv": True,
            "disks": [{"name": "disk0", "size": "2GiB"}], "networks": [{"network": "lan", "mac": "00:0c:29:00:00:01"}]})
        self.assertRegex("\n".join(plan["left_out"]), "sata0:0.*\n.*usb_xhci.*\n.*UEFI variables")

    def document(self, name, data):
        plan = self.kedge("import", self.write(name, data), "--dry-run")
        return yaml.safe_load(plan["documents"]), [d["file"] for d in plan["vms"][0]["disks"]], str(plan["left_out"])

    def test_settings_of_a_vmx(self):
        settings = {".encoding": "windows-1252", "memsize": 16, "numvcpus": 4, "cpuid.coresPerSocket": 2,
                    "guestOS": "longhorn-64", "uuid.bios": "56 4d 00 01 02 03 04 05-06 07 08 09 0a 0b 0c 0d",
                    "ethernet0.present": "TRUE", "ethernet0.startConnected": "FALSE", "bios.bootOrder": "hdd,ethernet0",
                    "displayName": "a", "ide0:0.present": "TRUE", "ide0:0.fileName": "D:\\VMs\\a\\Büro.vmdk",
                    "scsi0:0.present": "TRUE", "scsi0:0.fileName": "/vmfs/volumes/one/a/a.vmdk",
                    "vhv.enable": "TRUE", "nvdimm0.present": "TRUE"}
        vm, files, left_out = self.document(
            "a.vmx", "".join('%s = "%s"\n' % s for s in settings.items()).encode("1252"))
        self.assertEqual([vm[key] for key in ("memory", "sockets", "hyperv", "bios-uuid", "boot-order", "networks")],
                         ["32MiB", 2, True, "01004d56-0302-0504-0607-08090a0b0c0d", ["disk", "network"],
                          [{"network": "lan", "unplugged": True}]])
        self.assertEqual(files, ["a.vmdk", "Büro.vmdk"])
        self.assertIs(vm["nested"], True)
        self.assertRegex(left_out, "directory of /vmfs.*nvdimm0.*memory size")

    def test_settings_of_an_ovf(self):
        text = ovf("a", ["x", "y", "z"])
        for disk, unit in enumerate((2, 1, 0)):
            end = "d%d</rasd:HostResource>" % disk
            text = text.replace(end, "%s<AddressOnParent>%d</AddressOnParent><InstanceId>7%d</InstanceId>" % (
                end, unit, disk))
        self.assertEqual(self.document("a.ovf", text)[1], ["z", "y", "x"])
        ordered = text.replace("</VirtualSystem>", '<BootOrderSection instanceId="71" type="disk"/></VirtualSystem>')
        old = re.sub(r"</\w+Section>", "</Section>",
                     re.sub(r"<(\w+Section)>", r'<Section type="ovf:\1_Type">', ordered))
        self.assertEqual(self.document("a.ovf", old)[1], ["y", "z", "x"])
        vbox = "<Machine><Hardware><Firmware type='EFI'/><TrustedPlatformModule type='v2_0'/></Hardware></Machine>"
        vm, _, left_out = self.document("a.ovf", text.replace("</VirtualSystem>", vbox + "</VirtualSystem>"))
        self.assertEqual((vm["tpm"], vm["find-loader"], "BitLocker" in left_out), (True, True, True))

    def test_faulty_descriptors(self):
        good, secret = ovf("a", ["a.vmdk"]), self.dir / self.write("secret", "x")
        vmx = appliances.VMX.format(name="a", disk="a.vmdk", mac="")

        def with_doctype(declarations):
            return good.replace("<Envelope", "<!DOCTYPE Envelope [%s]><Envelope" % declarations).replace(">a<", ">&a;<")

        for expected, name, data in (
                ("DOCTYPE", "a.ovf", with_doctype('<!ENTITY a SYSTEM "file://%s">' % secret)),
                ("DOCTYPE", "a.ovf", with_doctype('<!ENTITY b "bbbb"><!ENTITY a "&b;&b;&b;&b;">')),
                ("invalid XML", "a.ovf", good[:600]),
                ("invalid XML", "a.ovf", ""),
                ("limit for a descriptor", "a.ovf", good + " " * (4 * MIB)),
                ("no VirtualSystem", "a.ovf", "<html/>"),
                ("outside the import", "a.ovf", ovf("a", ["../secret"])),
                ("outside the import", "a.ovf", ovf("a", [str(secret)])),
                ("outside the import", "a.ovf", ovf("a", ["file://%s" % secret])),
                ("more than 16 disks", "a.ovf", ovf("a", [None] * 17)),
                ("exceeds 64 TiB", "a.ovf", ovf("a", [None], 1 << 60)),
                ("memory size", "a.ovf", good.replace("2^20", "2^1")),
                ("two disks are named", "a.vmx", vmx + 'nvme0:0.present = "TRUE"\nnvme0:0.fileName = "/b/a.vmdk"\n'),
                ("outside the import", "a.vmx", vmx.replace("a.vmdk", "../a.vmdk")),
                ("suspended", "a.vmx", vmx + 'checkpoint.vmState = "a.vmss"\n'),
                ("not a valid .vmx", "a.vmx", good),
                ("not a tar archive", "a.ova", gzip.compress(tar({"a.ovf": good.encode()}))),
                ("no .ovf descriptor", "a.ova", tar({"a.vmdk": b"x"})),
                ("outside the archive", "a.ova", tar({"a.ovf": good.encode(), "../a.vmdk": b"x"})),
                ("is a link", "a.ova", tar({"a.ovf": good.encode(), "a.vmdk": str(secret)})),
                ("truncated", "a.ova", tar({"a.ovf": good.encode(), "a.vmdk": bytes(MIB)})[:MIB // 2]),
                ("expected an .ova", "a.iso", "")):
            with self.subTest(expected=expected, name=name):
                self.refused(expected, "import", self.write(name, data), "--dry-run")
        self.refused("the descriptor has: none", "import", self.write("a.ovf", good), "--configuration", "x")
        for password in ("hunter2", "hunter2/x", "x/hunter2"):
            url = "esxi://root:%s@127.0.0.1/a" % password
            self.assertNotIn("hunter2", self.refused("contains a password", "import", url))


class WithCluster(Case):
    nodes = 1
    cluster_type = harness.NoGuests

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = cls.cluster_type(cls.nodes, name=cls.__name__)
        cls.addClassCleanup(c.close)
        c.wait_for(c.has_room, 60, "the cluster accepts volumes")

    def setUp(self):
        super().setUp()
        self.c = self.cluster
        self.env["KEDGE_DIR"] = self.c.node(1).dir

    def names(self, kind):
        return sorted(row["name"] for row in self.c.kedge(1, kind, "ls")[kind + "s"] if ".deleted-" not in row["name"])

    def leftovers(self):
        return super().leftovers(), self.names("vm"), self.names("volume"), self.names("image")

    def assert_volume(self, name, expected):
        self.c.wait_for(lambda: len(disks.in_sync(self.c, 1, name)) == min(self.nodes, 2), 60, name + " is in sync")
        for node in disks.in_sync(self.c, 1, name):
            self.assert_same(pathlib.Path(disks.data(self.c, node, name)).read_bytes(), expected, name)

    def assert_same(self, found, expected, what):
        self.assertEqual((len(found), hashlib.sha256(found).hexdigest()),
                         (len(expected), hashlib.sha256(expected).hexdigest()), what)

    def stream(self, seed):
        return convert(content(seed), self.dir / "stream.vmdk", "vmdk", STREAM)


class Formats(WithCluster):
    slow = True

    def test_image_add_and_import_read_every_format(self):
        data = content(1)
        for name, driver, options in (
                ("stream.vmdk", "vmdk", STREAM), ("sparse.vmdk", "vmdk", "subformat=monolithicSparse"),
                ("flat.vmdk", "vmdk", "subformat=monolithicFlat"),
                ("split.vmdk", "vmdk", "subformat=twoGbMaxExtentSparse"),
                ("split-flat.vmdk", "vmdk", "subformat=twoGbMaxExtentFlat"), ("dynamic.vhdx", "vhdx", "block_size=1M"),
                ("fixed.vhdx", "vhdx", "subformat=fixed,block_size=1M"), ("dynamic.vhd", "vpc", "force_size=on"),
                ("fixed.vhd", "vpc", "subformat=fixed,force_size=on"), ("dynamic.vdi", "vdi", None),
                ("static.vdi", "vdi", "static=on")):
            with self.subTest(name):
                (self.dir / name).mkdir()
                convert(data, self.dir / name / name, driver, options)
                digest = self.kedge("image", "add", name, "%s/%s" % (name, name), "--copies", "1")["digest"]
                shutil.copy("%s/images/%s" % (self.c.node(1).dir, digest), self.dir / "stored")
                self.assert_same(appliances.to_raw(self.dir / "stored", "qcow2"), data, name)

                files = {p.name: p.read_bytes() for p in (self.dir / name).iterdir()}
                self.kedge("import", self.write("a.ova", tar({"a.ovf": ovf(name, [name]).encode(), **files})), "--yes")
                self.assert_volume(name + ".disk0", data)

    def test_chunks_and_a_system_disk_behind_a_data_disk(self):
        data = (b"\xeb".ljust(510, b"\0") + b"\x55\xaa").ljust(4 * MIB, b"\1")
        system = data[:446] + b"\x80" + data[447:]
        self.write("a.ovf", ovf("chunks", ["data", "system"],
                                file_attributes='ovf:chunkSize="%d" ovf:size="%d"' % (3 * MIB, 4 * MIB)))
        for name, whole in (("data", data), ("system", system)):
            self.write(name + ".000000000", whole[:3 * MIB])
            self.refused("chunk %s.000000001 is missing" % name, "import", "a.ovf", "--yes")
            self.write(name + ".000000001", whole[3 * MIB:])
        self.kedge("import", "a.ovf", "--yes")
        self.assert_volume("chunks.disk1", system)
        self.assertEqual(yaml.safe_load(self.run_kedge("get", "vm", "chunks").stdout)["disks"][0]["name"], "disk1")

    def test_hardware_survives_an_export(self):
        fields = {"vcpus": 4, "sockets": 2, "firmware": "uefi", "tpm": True, "boot-order": ["network", "disk"],
                  "networks": [{"network": "lan", "mac": "52:54:00:00:00:07", "model": "e1000", "unplugged": True}]}
        self.c.apply(1, json.dumps({"kind": "vm", "name": "full", "run": False, "memory": "64MiB", "rng": True,
                                    "disks": [{"name": "root", "size": "1MiB"}], **fields}))
        self.assertIn("left out: rng, model", self.run_kedge("export", "full", "--output", "full.ova").stderr)
        self.assertIn(b">vmware.sata.ahci<", (self.dir / "full.ova").read_bytes())
        found = yaml.safe_load(self.kedge("import", "full.ova", "--dry-run")["documents"])
        self.assertEqual({key: found[key] for key in fields}, fields)
        self.assertEqual(found["bios-uuid"], self.kedge("vm", "show", "full")["vm"]["uuid"])

    def test_mixed_extents(self):
        first, second = content(2), content(3)
        self.write("sub/flat", bytes(1024) + first)
        convert(second, self.dir / "sub/sparse.vmdk", "vmdk")
        self.write("sub/a.vmdk",
                   descriptor('RW 8192 FLAT "flat" 2', "RW 2048 ZERO", 'RDONLY 8192 SPARSE "sparse.vmdk"'))
        self.write("a.vmx", appliances.VMX.format(name="mixed", disk="sub/a.vmdk", mac="00:0c:29:00:00:02"))
        self.kedge("import", "a.vmx", "--yes")
        self.assert_volume("mixed.disk0", first + bytes(MIB) + second)
        self.kedge("export", "mixed", "--output", "b.ova")
        again = self.kedge("import", "b.ova", "--dry-run")["documents"]
        self.assertEqual(re.sub("bios-.*\n|, model: e1000", "", again),
                         self.kedge("import", "a.vmx", "--dry-run")["documents"])

    def test_gzip_and_a_pax_archive_with_a_directory(self):
        files = {"a.ovf": ovf("zipped", ["ä.vmdk.gz"], file_attributes='ovf:compression="gzip"').encode(),
                 "ä.vmdk.gz": gzip.compress(self.stream(4))}
        files["a.mf"] = appliances.manifest(files, "sha1")
        self.write("a.ova", tar({"./vm/" + name: data for name, data in files.items()}, tarfile.PAX_FORMAT))
        self.assertEqual(self.kedge("import", "a.ova", "--yes")["verified_files"], 2)
        self.assert_volume("zipped.disk0", content(4))

    @needs_samples
    def test_a_virtualbox_appliance(self):
        self.assertEqual(self.kedge("import", str(SAMPLES / "ubuntu.2.0.ovf"), "--yes")["verified_files"], 2)
        subprocess.run(["qemu-img", "compare", "-q", "-F", "raw", SAMPLES / "ubuntu.2.0-disk1.vmdk",
                        disks.data(self.c, 1, "ubuntu.disk0")], check=True)

    def test_export_writes_every_format(self):
        data = content(5) + b"tail" * 1024
        self.write("a.img", data)
        self.kedge("import", self.write("a.ovf", ovf("out", [None, "a.img"], len(data))), "--yes")
        self.refused("--disk disk0", "export", "out", "--output", "a.qcow2")
        for name, driver in (("a.qcow2", "qcow2"), ("a.vmdk", "vmdk"), ("a.vhdx", "vhdx")):
            self.kedge("export", "out", "--output", name, "--disk", "disk1")
            self.assert_same(appliances.to_raw(self.dir / name, driver), data, name)
        self.refused("already exists", "export", "out", "--output", self.write("a.vhd", "old"), "--disk", "disk1")
        self.kedge("export", "out", "--output", "a.vhd", "--disk", "disk1", "--force")
        vhd = (self.dir / "a.vhd").read_bytes()
        self.assert_same(vhd[:-512], data.ljust(5 * MIB, b"\0"), "Azure needs whole MiB")
        self.assertEqual(struct.unpack(">8s40xQ4xI", vhd[-512:-448]), (b"conectix", 5 * MIB, 2))
        self.refused("not found", "export", "absent", "--output", "b.ova")
        self.refused("ending in .xml", "export", "out", "--output", "b.zip")

    def test_faulty_disks(self):
        def made(name, driver, options=None):
            return convert(content(6), self.dir / name, driver, options)

        def patched(data, at, value):
            return data[:at] + value + data[at + len(value):]

        secret = self.dir / self.write("secret", bytes(4096))
        self.write("in/short", bytes(2048))
        (self.dir / "in/link").symlink_to(secret)
        sparse, vhd, vhdx = made("s.vmdk", "vmdk"), made("d.vhd", "vpc"), made("d.vhdx", "vhdx", "block_size=1M")
        made("split.vmdk", "vmdk", "subformat=twoGbMaxExtentSparse")
        subprocess.run(["qemu-img", "create", "-q", "-f", "vmdk", "-F", "vmdk", "-b", "s.vmdk", "child.vmdk"],
                       cwd=self.dir, check=True)
        parameters = vhdx.index(b"metadata") + 65536
        for expected, data in (
                ("outside the import", descriptor('RW 8 FLAT "%s" 0' % secret)),
                ("outside the import", descriptor('RW 8 FLAT "../secret" 0')),
                ("outside the import", descriptor('RW 8 FLAT "link" 0')),
                ("No such file", descriptor('RW 8 FLAT "json:{}" 0')),
                ("truncated", descriptor('RW 8 FLAT "short" 0')),
                ("VMFSRDM", descriptor('RW 8 VMFSRDM "short"')),
                ("snapshots in VMware", descriptor('RW 8 SESPARSE "short"', more='parentFileNameHint="s.vmdk"')),
                ("snapshots in VMware", (self.dir / "child.vmdk").read_bytes()),
                ("one extent of a split", (self.dir / "split-s001.vmdk").read_bytes()),
                ("capacity of 0", patched(sparse, 12, bytes(8))),
                ("truncated", sparse[:len(sparse) // 2]),
                ("truncated", self.stream(6)[:MIB // 2]),
                ("truncated", vhd[:MIB]),
                ("truncated", vhdx[:MIB]),
                ("truncated", vhdx[:-3 * MIB // 2]),
                ("truncated", made("d.vdi", "vdi")[:-512]),
                ("Hyper-V checkpoint.*Merge-VHD", patched(vhd, len(vhd) - 512 + 63, b"\4")),
                ("Hyper-V checkpoint.*Merge-VHD", patched(vhdx, parameters + 4, b"\2"))):
            with self.subTest(expected=expected, start=data[:70]):
                self.refused(expected, "image", "add", "bad", self.write("in/disk", data))
        self.write("d_0F0E5B52-3C1D-4E8A-9B7C-1A2B3C4D5E6F.avhdx", "")
        self.refused("Hyper-V checkpoint.*newer data", "image", "add", "bad", "d.vhdx")
        self.refused("SHA-256 mismatch", "image", "add", "bad", "s.vmdk", "--sha256", "0" * 64)

    def test_a_failed_import_leaves_nothing(self):
        good = self.stream(7)
        files = {"a.ovf": ovf("bad", ["a.vmdk", "b.vmdk"]).encode(), "a.vmdk": good, "b.vmdk": good}
        undecodable = good[:-MIB // 2] + bytes(MIB // 2)  # is only found while the second volume is being written
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "vmdk", "-b", "stream.vmdk", "child"],
                       cwd=self.dir, check=True)
        for expected, changes in (
                ("b.vmdk: checksum mismatch", {"a.mf": appliances.manifest(files), "b.vmdk": good + b"\0"}),
                ("outside the import", {"a.mf": appliances.manifest({"../a.ova": b""})}),
                ("missing from the archive", {"a.ovf": ovf("bad", ["a.vmdk", "c.vmdk"]).encode()}),
                ("not a valid .vmdk", {"b.vmdk": bytes(4 * MIB)}),
                ("refers to another file", {"b.vmdk": (self.dir / "child").read_bytes()}),
                ("write bad.disk1", {"b.vmdk": undecodable})):
            with self.subTest(expected):
                self.refused(expected, "import", self.write("a.ova", tar({**files, **changes})), "--yes")
        self.write("a.ova", tar(files))
        self.refused("--yes", "import", "a.ova")
        self.write("n.ovf", ovf("bad", [None], extra=appliances.nic("")))
        self.refused("n.ovf: vm 'bad': .*network not found", "import", "n.ovf", "--yes", "--network", "absent")
        self.c.apply(1, "kind: volume\nname: taken.disk1\nsize: 4MiB\nreplicas: 1\n")
        self.refused("volume 'taken.disk1' already exists", "import", "a.ova", "--yes", "--name", "taken")

    def test_data_that_changes_on_its_way_is_noticed(self):
        data = b"original" * (MIB // 2)
        for name in (self.write("changed.raw", data), self.write("a.vma", vma("scsi0: a:b\n", {"scsi0": data}))):
            before = self.leftovers()
            said = self.interfered(0, "import", name, "--yes", "--network", "none", meanwhile=lambda: None,
                                   status=5 if name == "a.vma" else 2,
                                   alter=lambda sent: sent.replace(b"original", b"replaced"))
            self.assert_one_line(said, "compare .*disk0 with its source.*offset")
            self.assertEqual(self.leftovers(), before)

    def test_a_repeated_comparison_reads_the_same_samples(self):
        """Others could miss the fault that the first ones have found."""
        name = self.write("middle.raw", bytes(MIB) + b"original" * (2 * MIB) + bytes(MIB))
        said = self.interfered(0, "import", name, "--yes", "--network", "none", meanwhile=lambda: None,
                               alter=lambda sent: sent.replace(b"original", b"replaced"))
        offsets = re.findall(r"mismatch at offset (\d+)", said)
        self.assertEqual(offsets, offsets[:1] * 3, said)
        self.assertTrue(offsets, said)

    def interfered(self, number, *args, meanwhile=None, afterwards=None, alter=bytes, status=2):
        """Runs kedge through a proxy. At its first disk.io it gets the signal @number, or @meanwhile makes it fail with
        @status, or else it loses the connection."""
        started, struck = queue.Queue(), threading.Event()
        node = self.c.node(1).dir

        class Proxy(socketserver.BaseRequestHandler):
            def handle(self):
                with socket.socket(socket.AF_UNIX) as server, contextlib.suppress(ConnectionError):
                    server.connect(node + "/run/ctl.sock")
                    while data := (ready := select.select([self.request, server], [], [])[0][0]).recv(MIB):
                        if b"disk.io" in data and not struck.is_set():
                            struck.set()
                            if meanwhile:
                                meanwhile()
                            elif number:
                                started.get().send_signal(number)
                            else:
                                return
                        if ready is server:
                            self.request.sendall(data)
                        else:
                            server.sendall(alter(data))

        with tempfile.TemporaryDirectory() as fake:
            os.mkdir(fake + "/run")
            with socketserver.ThreadingUnixStreamServer(fake + "/run/ctl.sock", Proxy) as proxy:
                threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
                with subprocess.Popen([KEDGE, *args], cwd=self.dir, env={**self.env, "KEDGE_DIR": fake}, text=True,
                                      stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
                    started.put(process)
                    said = process.communicate(timeout=600)[1]
                if afterwards:
                    afterwards()
                proxy.shutdown()
        expected = status if meanwhile else -number if number == signal.SIGKILL else 1 if number else 0
        self.assertEqual(process.returncode, expected, said)
        return said

    def test_an_interrupt_leaves_nothing(self):
        self.write("a.vmdk", self.stream(8))
        self.kedge("import", self.write("a.ovf", ovf("stop", [None, "a.vmdk"])), "--yes", "--name", "complete")
        before = self.leftovers()
        for number in (signal.SIGINT, signal.SIGTERM):
            for args in (("import", "a.ovf", "--yes"), ("export", "complete", "--output", "a.ova")):
                self.assert_one_line(self.interfered(number, *args), "interrupted")
                self.assertEqual(self.leftovers(), before)

    def test_a_killed_import_leaves_nothing(self):
        self.write("a.vmdk", self.stream(8))
        self.write("a.ovf", ovf("killed", [None, "a.vmdk"]))
        self.interfered(signal.SIGKILL, "import", "a.ovf", "--yes", afterwards=lambda: self.c.wait_for(
            lambda: "killed" not in str(self.names("volume")), 120, "the volumes are deleted"))

    def test_only_an_unfinished_import_is_replaced(self):
        self.write("a.vmdk", self.stream(8))
        self.write("a.ovf", ovf("again", ["a.vmdk"]))
        self.c.apply(1, "{kind: volume, name: again.disk0, size: 8MiB, replicas: 1, description: unfinished import 1}")
        self.refused("--force replaces it", "import", "a.ovf", "--yes")
        self.kedge("import", "a.ovf", "--yes", "--force")
        self.c.delete("again")
        self.c.wait_for(lambda: "again" not in self.names("vm"), 60, "the VM is deleted")
        self.refused("volume 'again.disk0' already exists", "import", "a.ovf", "--yes", "--force")
        self.assert_volume("again.disk0", content(8))

    def test_export_keeps_a_file_that_appears_meanwhile(self):
        self.kedge("import", self.write("a.ovf", ovf("late", [None])), "--yes")
        said = self.interfered(0, "export", "late", "--output", "a.qcow2",
                               meanwhile=lambda: self.write("a.qcow2", "mine"))
        self.assert_one_line(said, "a.qcow2: File exists")
        self.assertEqual((self.dir / "a.qcow2").read_text(), "mine")
        self.assertEqual(sorted(path.name for path in self.dir.iterdir()), ["a.ovf", "a.qcow2"])

    def test_a_lost_connection_is_retried(self):
        self.write("a.vmdk", self.stream(16))
        self.write("a.ovf", ovf("retried", ["a.vmdk"]))
        self.assertIn("starting again", self.interfered(0, "import", "a.ovf", "--yes"))
        self.assertIn("starting again", self.interfered(0, "export", "retried", "--output", "a.qcow2"))
        self.assert_same(appliances.to_raw(self.dir / "a.qcow2", "qcow2"), content(16), "a.qcow2")

    def test_prompt_and_progress(self):
        self.write("a.vmdk", self.stream(9))
        self.write("a.ovf", ovf("asked", ["a.vmdk"]))
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        os.write(ours, b"yes\n")
        seen = b""
        with subprocess.Popen([KEDGE, "import", "a.ovf"], cwd=self.dir, env=self.env, stdin=theirs, stdout=theirs,
                              stderr=theirs), contextlib.suppress(OSError):
            os.close(theirs)
            while True:
                seen += os.read(ours, 4096)
        self.assertRegex(seen.decode(), "(?s)2 vCPUs, 96 MiB.*MiB, from /.*/a.vmdk.*Floppy 1.*Type 'yes'"
                                        ".*checking a.vmdk.*kedge vm start asked")


class Guest(WithCluster):
    cluster_type = harness.Cluster

    def test_an_imported_vm_boots_and_is_exported_while_it_runs(self):
        """The boot sector prints a word on the serial port, and halts."""
        code = b"\xba\xf8\x03" + b"".join(b"\xb0%c\xee" % c for c in b"imported\n") + b"\xf4\xeb\xfd"
        data = code.ljust(510, b"\0") + b"\x55\xaa" + content(17)[512:]
        convert(data, self.dir / "a.vmdk", "vmdk", STREAM)
        self.c.wait_for(lambda: self.c.status()["nodes"][0]["memory_bytes"], 120, "the hypervisor is ready")
        self.kedge("import", self.write("a.ovf", ovf("boots", ["a.vmdk"])), "--yes")
        self.kedge("vm", "start", "boots")
        console = pathlib.Path(self.c.node(1).dir, "console/boots.log")
        self.c.wait_for(lambda: b"imported" in console.read_bytes() and self.c.vm(1, "boots")["state"] == "running",
                        120, "the boot sector has run")
        self.assertTrue(self.kedge("export", "boots", "--output", "a.vhdx")["running"])
        self.assert_same(appliances.to_raw(self.dir / "a.vhdx", "vhdx"), data, "a.vhdx")


class Remote(WithCluster):
    nodes = 3

    def context(self, role):
        path = self.dir / (role + ".kedge")
        self.c.command(1, "cert", "issue", role, "--role", role, "--output", str(path))
        return path

    def test_round_trip_from_a_workstation_without_root(self):
        files = {"a.ovf": ovf("far", ["a.vmdk", None, "b.vmdk"], extra=appliances.nic("00:50:56:00:00:03")).encode(),
                 "a.vmdk": self.stream(10), "b.vmdk": self.stream(11)}
        self.write("a.ova", tar({**files, "a.mf": appliances.manifest(files)}))
        self.env["KEDGE_CONTEXT"] = str(self.context("admin"))
        del self.env["KEDGE_DIR"]
        for program in ("kedge", "kedge-convert"):
            shutil.copy(os.path.join(harness.BUILD, program), self.dir)
        subprocess.run(["chown", "-R", "65534", self.dir], check=True)
        user = {"program": self.dir / "kedge", "user": 65534, "group": 65534, "extra_groups": []}
        self.kedge("import", "a.ova", "--yes", **user)
        self.kedge("export", "far", "--output", "b.ova", **user)

        with tarfile.open(self.dir / "b.ova") as archive:
            members = {member.name: archive.extractfile(member).read() for member in archive}
        self.assertEqual(list(members), ["far.ovf", "far.mf", "far-disk0.vmdk", "far-disk1.vmdk", "far-disk2.vmdk"])
        self.assertEqual(members.pop("far.mf"), appliances.manifest(members))
        self.assertIn("00:50:56:00:00:03", xml.etree.ElementTree.fromstring(members["far.ovf"]).itertext())
        self.kedge("import", "b.ova", "--yes", "--name", "back", "--network", "none", **user)
        for vm in ("far", "back"):
            rows = [disks.volume(self.c, 1, "%s.disk%d" % (vm, i)) for i in range(3)]
            self.assertEqual({(row["vm"], row["exported"], *row["nodes_wanted"]) for row in rows}, {(vm, False)})
            self.assertEqual(len({frozenset(r["node"] for r in row["replicas"]) for row in rows}), 1)
            for row, data in zip(rows, (content(10), bytes(4 * MIB), content(11))):
                self.assert_volume(row["name"], data)

    def test_export_through_a_node_without_a_replica(self):
        self.write("a.img", content(12))
        self.kedge("import", self.write("a.ovf", ovf("relayed", ["a.img"])), "--yes")
        replicas = {r["node"] for r in disks.volume(self.c, 1, "relayed.disk0")["replicas"]}
        self.env["KEDGE_DIR"] = next(node.dir for node in self.c.nodes if node.name not in replicas)
        self.kedge("export", "relayed", "--output", "a.qcow2")
        self.assert_same(appliances.to_raw(self.dir / "a.qcow2", "qcow2"), content(12), "a.qcow2")

    def test_streams_need_an_admin_and_detect_repetition(self):
        self.write("a.img", content(13))
        self.kedge("import", self.write("a.ovf", ovf("guarded", ["a.img"])), "--yes")
        operator = ("--context", str(self.context("operator")))
        self.refused("requires the role admin", "export", "guarded", "--output", "a.qcow2", *operator)
        self.refused("requires the role admin", "import", "a.ovf", "--name", "other", "--yes", *operator)

        client = rpc.Client(self.c.node(1).listen, str(self.context("admin")), timeout=120)
        self.addCleanup(client.close)
        node = disks.volume(self.c, 1, "guarded.disk0")["primary"]
        self.assertIn("not exported", client.call("disk.open", node=node, volume="guarded.disk0")[0]["text"])

        def ready():
            stream = client.call("disk.open", node=node, vm="guarded")[1]
            self.addCleanup(client.call, "disk.close", **stream)
            self.c.wait_for(lambda: (status := client.call("disk.status", **stream))[0] or status[1]["ready"], 60,
                            "the mark has ended")
            return not client.call("disk.status", **stream)[0] and stream

        stream = self.c.wait_for(ready, 60, "a stream is ready", poll=1)
        self.assertEqual(client.call("disk.io", call=0, disk=1, **stream)[0]["symbol"], "invalid")
        self.assertIsNone(client.call("disk.io", call=0, **stream)[0])
        self.assertEqual(client.call("disk.io", call=0, **stream)[0]["symbol"], "conflict")
        client.call("disk.close", **stream)
        self.assertEqual(client.call("disk.io", call=1, **stream)[0]["symbol"], "not-found")


class Pipelined(WithCluster):
    context = Remote.context

    def test_input_is_sent_again_while_the_engine_stalls(self):
        data, done = random.Random(17).randbytes(48 * MIB), threading.Event()
        self.write("a.ovf", ovf("stalled", [self.write("a.img", data)], len(data)))
        remote = ("--context", str(self.context("admin")))
        engine, = (p.pid for p in processes.below(self.c.node(1).dir) if p.program == "kedge-vol")

        def stall():
            while not done.wait(0.01):
                os.kill(engine, signal.SIGSTOP)
                done.wait(0.05)
                os.kill(engine, signal.SIGCONT)

        thread = threading.Thread(target=stall)
        thread.start()
        try:
            imported = self.run_kedge("import", "a.ovf", "--yes", *remote)
        finally:
            done.set()
            thread.join()
        self.assertEqual(imported.returncode, 0, imported.stderr)
        self.assertNotIn("starting again", imported.stderr)
        self.assert_volume("stalled.disk0", data)
        self.kedge("export", "stalled", "--output", "a.qcow2", *remote)
        self.assert_same(appliances.to_raw(self.dir / "a.qcow2", "qcow2"), data, "a.qcow2")

    def test_offsets_and_records_with_another_tls_library(self):
        agent, = (p.pid for p in processes.below(self.c.node(1).dir) if p.program == "kedged")
        self.assertIn("kedge-records.so", pathlib.Path("/proc/%d/maps" % agent).read_text())
        client = rpc.Client(self.c.node(1).listen, str(self.context("admin")), timeout=120,
                            ciphers="ECDHE-ECDSA-AES128-GCM-SHA256")
        self.addCleanup(client.close)
        self.c.apply(1, "kind: volume\nname: open\nsize: 4MiB\nreplicas: 1\n")
        self.kedge("volume", "export", "open", "--node", "n1", "--wait")
        stream = self.c.wait_for(lambda: client.call("disk.open", volume="open")[1], 60, "a stream is open")
        self.assertEqual([client.call("disk.io", call=0, offset=offset, input=b"\0", **stream)[1]["taken"]
                          for offset in (1, 0, 0, 2, 1)], [0, 1, 0, 0, 1])
        os.write(client.socket.fileno(), b"\x17\3\3\0\x20" + bytes(32))  # a damaged record
        self.assertRaises(OSError, client.call, "disk.status", **stream)
        self.assertIn("open", self.names("volume"))


class VMware(WithCluster):
    step_needs = ("vcsim",)

    def simulate(self, kind, user):
        if not VCSIM.exists():
            self.skipTest("vcsim is missing (tests/cluster/vcsim/build.sh)")
        (self.dir / "vcsim").mkdir()
        server = subprocess.Popen([VCSIM, kind, user, "p<a&ss"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                  stderr=subprocess.DEVNULL, env={"TMPDIR": self.dir / "vcsim"})
        self.addCleanup(server.communicate)
        return json.loads(server.stdout.readline())

    def check(self, kind, user, seed):
        """vcsim has the inventory and serves the datastore, but leaves the VM's files empty."""
        server = self.simulate(kind, user)
        vmx = pathlib.Path(server["vmx"])
        vmx.write_text(appliances.VMX.format(name=kind, disk="my disk.vmdk", mac="00:0c:29:00:01:%02x" % seed))
        (vmx.parent / "my disk.vmdk").write_text(descriptor('RW 8192 VMFS "my disk-flat.vmdk"'))
        url = "esxi://%s@%s/" % (user, server["host"])
        stopped, options = url + server["stopped"], ("--fingerprint", server["fingerprint"], "--yes")

        said = self.refused("not trusted", "import", stopped, text="p<a&ss\n")
        self.assertEqual(said.split()[-1].replace(":", "").lower(), server["fingerprint"])
        self.refused("another fingerprint", "import", stopped, "--fingerprint", "00" * 32, text="p<a&ss\n")
        self.refused("Login failed", "import", stopped, *options, text="wrong\n")
        self.refused("no VM 'a b'", "import", url + "a%20b", *options, text="p<a&ss\n")
        self.refused("not powered off", "import", url + server["running"], *options, text="p<a&ss\n")
        self.refused("my disk-flat.vmdk: not found", "import", stopped, *options, text="p<a&ss\n")
        plan = self.kedge("import", stopped, "--dry-run", "--fingerprint", said.split()[-1], text="p<a&ss\n")
        self.assertEqual(plan["vms"][0]["disks"][0]["size"], 4 * MIB)

        (vmx.parent / "my disk-flat.vmdk").write_bytes(content(seed))
        self.kedge("import", stopped, *options, text="p<a&ss\n")
        self.assert_volume(kind + ".disk0", content(seed))
        vm = self.c.kedge(1, "vm", "show", kind)["vm"]
        self.assertEqual((vm["vcpus"], vm["networks"][0]["mac"]), (2, "00:0c:29:00:01:%02x" % seed))

    def test_esxi(self):
        self.check("esxi", "root", 14)

    def test_vcenter_with_a_datacenter_in_a_folder(self):
        self.check("vcenter", "administrator@vsphere.local", 15)


if __name__ == "__main__":
    harness.main()
