#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Imports from Proxmox VE, libvirt and Hyper-V, and of bare disks."""
import pathlib
import subprocess

import yaml

import appliances
import disks
import harness
import pools
import test_import
from appliances import MIB, content, convert
from qemu_hosts import CONF, DOMAIN, SECTIONS, UEFI, UUID, vma

VARIABLES = pathlib.Path("/usr/share/OVMF/OVMF_VARS_4M.ms.fd")
VARIABLES_AT = 64 << 10


class Definitions(test_import.Case):
    under_asan = True

    def plan(self, name, data, *words):
        plan = self.kedge("import", self.write(name, data), *words, "--dry-run")
        return yaml.safe_load(plan["documents"]), "\n".join(plan["left_out"]), "\n".join(plan["changed"])

    def test_proxmox(self):
        for text in (CONF + SECTIONS, "\ufeff" + (CONF + SECTIONS).replace("\n", "\r\n")):
            vm, left_out, changed = self.plan("100.conf", text, "--pool", "hdd", "--replicas", "1")
            disk = {"size": "4MiB", "pool": "hdd", "replicas": 1}
            self.assertEqual(vm, {
                "kind": "vm", "name": "shop", "run": False, "vcpus": 4, "sockets": 2, "memory": "256MiB",
                "firmware": "bios", "on-shutdown": "stop", "devices": "scsi", "bios-uuid": UUID,
                "bios-serial": 'SN "42\\', "boot-order": ["disk", "network"], "cpu": "baseline",
                "smbios": {"product": "Standard PC (i440FX + PIIX, 1996)"},
                "notes": "The shop's till: do not stop it\nscsi7: local:100/comment.raw\n",
                "disks": [{"name": "disk0", "serial": "drive-scsi1", **disk},
                          {"name": "disk1", "serial": "drive-scsi0", **disk}],
                "networks": [{"network": "lan", "mac": "bc:24:11:00:00:01", "pci-slot": 18},
                             {"network": "lan", "mac": "bc:24:11:00:00:02", "pci-slot": 20, "model": "e1000",
                              "unplugged": True}]})
            self.assertRegex(left_out, r"(?s)CD-ROM drive ide2.*firewall.*snapshots \(1\).*pending")
            self.assertRegex(changed,
                             "(?s)CPU model.*boot disk becomes the first.*second NIC was in VLAN 20.*virtio 1.0")
        self.assertIn("first NIC may get another interface name", self.plan("100.conf", CONF + "machine: q35\n")[2])
        self.assertIn("lsi becomes SATA", self.plan("100.conf", CONF.replace("scsihw", "#"))[2])

    def test_libvirt(self):
        self.write("web_VARS.fd", VARIABLES.read_bytes())
        convert(content(1), self.dir / "web.qcow2", "qcow2")
        vm, left_out, _ = self.plan("web.xml", DOMAIN.replace("\n", "\r\n"))
        self.assertEqual(vm, {
            "kind": "vm", "name": "web", "run": False, "vcpus": 2, "sockets": 2, "memory": "256MiB", "firmware": "uefi",
            "secure-boot": True, "find-loader": True, "on-shutdown": "stop", "clock": "local", "bios-uuid": UUID,
            "bios-serial": "SN-7", "boot-order": ["network", "disk"], "disks": [{"name": "disk0", "size": "4MiB"}],
            "networks": [{"network": "lan", "mac": "52:54:00:00:00:07", "slot": 3}], "cpu": "baseline"})
        self.assertEqual(left_out, "web: the device 'sound' (ich9)")
        self.assertRegex(self.plan("web.xml", DOMAIN.replace(
            "<boot order='2'/>", "<readonly/><blockio logical_block_size='4096'/>"))[2], "512 bytes.*\n.*writable")
        self.write("web_VARS.fd", VARIABLES.with_name("OVMF_VARS.fd").read_bytes())
        self.assertIn("UEFI variables", self.plan("web.xml", DOMAIN)[1])

    def test_hardware_of_vmware(self):
        def plan(bus, *more):
            lines = ["memsize=64", "ethernet0.present=TRUE", "%s0.present=TRUE" % bus, "%s0:0.present=TRUE" % bus,
                     "%s0:0.fileName=a.vmdk" % bus, *more]
            return self.plan("a.vmx", "".join('%s = "%s"\n' % tuple(line.split("=")) for line in lines))

        vm, _, changed = plan("ide", "guestOS=winxppro", "ethernet0.virtualDev=vlance")
        self.assertEqual((vm["devices"], vm["networks"][0]["model"]), ("legacy", "rtl8139"))
        self.assertIn("vlance, becomes", changed)
        uuid = "56 4d 00 01 02 03 04 05-06 07 08 09 0a 0b 0c 0d"
        vm, _, changed = plan("scsi", "scsi0.virtualDev=pvscsi", "ethernet0.pciSlotNumber=192",
                              "ethernet0.virtualDev=vmxnet3", "uuid.bios=" + uuid)
        self.assertEqual((vm["networks"], vm["bios-serial"]),
                         ([{"network": "lan", "model": "vmxnet3", "pci-slot": 192}], "VMware-" + uuid))
        self.assertEqual(vm["smbios"], {"manufacturer": "VMware, Inc.", "product": "VMware Virtual Platform",
                                        "version": "None"})
        self.assertEqual(plan("sata", "uuid.bios=" + uuid, "firmware=efi")[0]["smbios"]["product"], "VMware7,1")
        self.assertNotIn("smbios", plan("sata", "uuid.bios=" + uuid, "SMBIOS.reflectHost=TRUE")[0])
        vm = plan("sata", "guestOS=windows9-64", "rtc.diffFromUTC=0", "sched.cpu.shares=high",
                  "sched.cpu.affinity=0,1")[0]
        self.assertEqual((vm["qos"], vm.keys() & {"clock", "smbios"}), ({"cpu-weight": 200, "cpu-pins": "0,1"}, set()))
        self.assertIn("serial numbers", plan("sata", "disk.EnableUUID=TRUE")[1])
        self.assertIn("pvscsi becomes SATA; the guest boots only if its initramfs", changed)
        self.assertIn("xHCI", plan("sata", "guestOS=windows7-64", "ehci.present=TRUE")[2])

    def test_every_key_is_used_or_listed(self):
        def unused(name, data):
            plan = self.kedge("import", self.write(name, data), "--dry-run")
            return {item.partition(": ")[2] for item in plan["unused"]}

        more = "protection: 1\ncipassword: secret\nsata0: a:b,backup=0,mbps_rd=10\nnet3: virtio,rate=5\nlater: x\n"
        self.assertEqual(unused("100.conf", CONF + more), {
            "meta", "parent", "scsi0.discard=on", "scsi0.iothread=1", "cipassword", "sata0.mbps_rd=10", "later"})
        self.assertRegex(self.run_kedge("import", "100.conf", "--dry-run").stdout, "# not used: shop: .*meta, parent")
        more = "<boot order='2'/><iotune><read_iops_sec>9</read_iops_sec></iotune><serial>S</serial>"
        text = DOMAIN.replace("<boot order='2'/>", more).replace("name='qemu'", "cache='none'")
        self.assertLessEqual({"driver@cache"}, found := unused("web.xml", text))
        self.assertFalse({"domain/memory", "mac@address", "source@file", "devices/sound", "sound@model",
                          "disk/serial"} & found)
        text = appliances.VMX.format(name="a", disk="a.vmdk", mac="") + 'tools.syncTime = "TRUE"\n'
        self.assertLessEqual({"tools.syncTime"}, found := unused("a.vmx", text))
        self.assertFalse({"memSize", "scsi0:0.fileName", "usb_xhci.present"} & found)
        text = appliances.ovf("a", [None], extra='<vmw:Config vmw:key="tools.syncTime" vmw:value="true"/>')
        self.assertEqual(unused("a.ovf", text.replace("</Item>", "<rasd:Limit>9</rasd:Limit></Item>", 1)),
                         {"VirtualSystem@id", "Envelope/References", "Item/Limit",
                          "VirtualHardwareSection/Config[tools.syncTime]"})

    def test_ide_of_q35_is_sata(self):
        self.assertEqual([self.plan("100.conf", "ide0: a:b\n" + more)[0]["devices"] for more in ("", "machine: q35")],
                         ["legacy", "compatible"])

    def test_networks_are_merged_only_on_request(self):
        self.write("a.vma", vma(CONF, {"scsi0": content(1)}))
        self.refused("different networks, 'vmbr0' and 'vmbr1.20'.*--network", "import", "a.vma", "--output", ".")
        self.assertIn("both become lan; the import refuses", self.plan("100.conf", CONF)[2])
        for option, expected in (("a", ["a", "a"]), ("a,b", ["a", "b"]), ("vmbr1.20=a,vmbr0=b", ["b", "a"])):
            vm, _, changed = self.plan("100.conf", CONF, "--network", option)
            self.assertEqual(([nic["network"] for nic in vm["networks"]], "both become" in changed),
                             (expected, option == "a"))
        for option, expected in (("vmbr0=a", "add an item vmbr1.20=NAME"), ("vmbr0=a,b", "expected none"),
                                 ("vmbr9=a", "no NIC was in 'vmbr9'")):
            self.refused(expected, "import", "100.conf", "--network", option, "--dry-run")

    def test_disks_of_any_source_are_left_out(self):
        text = appliances.ovf("a", ["absent.vmdk", None, None])
        vm, left_out, _ = self.plan("a.ovf", text, "disk0=none", "--pool", "disk2=hdd,ssd")
        self.assertEqual([(d["name"], d["pool"]) for d in vm["disks"]], [("disk1", "ssd"), ("disk2", "hdd")])
        self.assertIn("disk0 (absent.vmdk), as requested", left_out)
        self.kedge("import", "a.ovf", "a.disk0=none", "--output", ".")
        self.write("vm-100-disk-0", content(1))
        self.assertEqual(self.plan("100.conf", CONF, "disk0=none")[0]["disks"],
                         [{"name": "disk1", "size": "4MiB", "serial": "drive-scsi0"}])
        self.assertEqual(self.plan("a.raw", content(1), self.write("b.vmdk", "damaged"), "disk1=none")[0]["disks"],
                         [{"name": "disk0", "size": "4MiB"}])
        for expected, *words in (("no disk 'disk3'", "disk3=none"),
                                 ("no disk 'disk0'", "disk0=none", "--pool", "disk0=a"),
                                 ("all disks of a are left out", "disk0=none", "disk1=none", "disk2=none")):
            self.refused(expected, "import", "a.ovf", *words, "--dry-run")

    def test_refusals(self):
        self.write("vm-100-disk-0.raw", content(1))
        self.write("other.raw", content(1))
        self.write("short/vm-100-disk-0", content(1)[:MIB])
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-b", "other.raw", "-F", "raw", "web.qcow2"],
                       cwd=self.dir, check=True)
        for expected, name, data, *words in (
                ("LXC container", "101.conf", "rootfs: local:101/a.raw\n"),
                ("LXC container", "vzdump-lxc-101.tar.zst", ""),
                ("hibernated", "100.conf", CONF + "lock: suspended\n"),
                ("no disks", "100.conf", "server { }"),
                ("two disks are named.*disk1=PATH", "100.conf", CONF + "scsi2: hdd:vm-100-disk-0,size=4M\n"),
                ("no disk named other.raw", "100.conf", CONF, "other.raw"),
                ("truncated", "100.conf", CONF, "short/vm-100-disk-0"),
                ("not a qcow2 file", "100.conf", CONF, "disk0=other.raw"),
                ("--replicas", "100.conf", CONF, "--replicas", "0"),
                ("not a libvirt domain", "web.xml", "<network/>"),
                ("flatten it", "web.xml", DOMAIN),
                ("host encrypts", "web.xml", DOMAIN.replace("<boot order='2'/>", "<encryption format='luks'/>")),
                ("not a VMA archive", "a.vma", "text"),
                ("damaged", "a.vma", vma(CONF, {})[:5000]),
                ("expected an .ova", "a.img.xz", "x")):
            with self.subTest(expected=expected):
                self.refused(expected, "import", self.write(name, data), *words, "--dry-run")
        self.refused("vm-100-disk-1.qcow2 is not next to the definition; add disk0=PATH", "import",
                     self.write("100.conf", CONF), "--yes")


class Volumes(test_import.WithCluster):
    slow = True
    nodes = 2

    def assert_variables(self, vm):
        flash = VARIABLES.read_bytes()
        stored = pathlib.Path(disks.data(self.c, disks.in_sync(self.c, 1, vm + ".firmware")[0], vm + ".firmware"))
        self.assert_same(stored.read_bytes()[VARIABLES_AT:][:len(flash)], flash, "the UEFI variables")

    def test_proxmox(self):
        """The guest has written a qcow2 header to its raw disk."""
        raw = convert(content(2), self.dir / "vm-100-disk-1.qcow2", "qcow2").ljust(4 * MIB, b"\0")
        self.write("lvm/any", raw)
        self.write("vm-100-disk-2", VARIABLES.read_bytes().ljust(4 * MIB, b"\0"))
        self.kedge("import", self.write("100.conf", CONF + UEFI + SECTIONS), "disk1=lvm/any", "--yes",
                   "--network", "lan")
        self.assert_volume("shop.disk0", content(2))
        self.assert_volume("shop.disk1", raw)
        self.assert_variables("shop")

    def test_a_disk_is_left_out_or_has_its_own_pool(self):
        pools.Pool(self, 2, "hdd", "ext4").wait("ok")
        archive = vma("scsi0: a:a\nscsi1: a:b\nscsi2: a:c\n", {f"scsi{i}": content(i) for i in range(3)})
        self.kedge("import", self.write("a.vma", archive), "disk1=none", "--pool", "disk2=hdd", "--replicas", "1",
                   "--name", "picked", "--yes")
        rows = [row for row in self.c.kedge(1, "volume", "ls")["volumes"] if row["vm"] == "picked"]
        self.assertEqual(sorted((row["name"], row["pool"], row["primary"]) for row in rows),
                         [("picked.disk0", "default", "n2"), ("picked.disk2", "hdd", "n2")])
        self.kedge("export", "picked", "--disk", "disk2", "--output", "a.qcow2")
        self.assert_same(appliances.to_raw(self.dir / "a.qcow2", "qcow2"), content(2), "disk2")

    def test_libvirt_with_one_replica(self):
        self.write("web_VARS.fd", VARIABLES.read_bytes())
        convert(content(3), self.dir / "web.qcow2", "qcow2")
        self.write("web.xml", DOMAIN)
        self.refused("pool", "import", "web.xml", "--pool", "absent", "--yes")
        self.kedge("import", "web.xml", "--replicas", "1", "--yes")
        nodes = [disks.in_sync(self.c, 1, "web." + name) for name in ("disk0", "firmware")]
        self.assertEqual((len(nodes[0]), nodes[0]), (1, nodes[1]))
        self.assert_same(pathlib.Path(disks.data(self.c, nodes[0][0], "web.disk0")).read_bytes(), content(3), "web")
        self.assert_variables("web")

    def test_backups(self):
        drives = {"scsi0": content(4) + b"x" * 4096, "scsi1": content(5), "efidisk0": VARIABLES.read_bytes()}
        archive = vma(CONF + UEFI + "scsi2: hdd:vm-100-disk-0,backup=0,size=16T\n", drives)
        for suffix, program in (("", "cat"), (".zst", "zstd"), (".gz", "gzip"), (".lzo", "lzop")):
            name = "dump" + suffix[1:]
            data = subprocess.run([program], input=archive, capture_output=True, check=True).stdout
            plan = self.kedge("import", self.write("a.vma" + suffix, data), "--name", name, "--network", "none",
                              "--yes")
            self.assertIn("the data of scsi2", str(plan["left_out"]))
            self.assert_volume(name + ".disk0", drives["scsi1"])
            self.assert_volume(name + ".disk1", drives["scsi0"])
            self.assert_variables(name)
            self.assertNotIn(name + ".disk2", self.names("volume"))
        self.refused("clusters are missing", "import", self.write("a.vma", archive[:archive.rindex(b"VMAE")]),
                     "--name", "cut", "--network", "none", "--yes")
        self.kedge("import", "a.vma.zst", "--output", ".", "--network", "lan")
        self.assert_same(appliances.to_raw(self.dir / "shop.disk1.qcow2", "qcow2"), drives["scsi0"], "shop.disk1")

    def test_hyperv_export_and_bare_disks(self):
        """The second disk has an EFI system partition."""
        system = (bytes(450) + b"\xef").ljust(510, b"\0") + b"\x55\xaa" + content(6)[512:]
        folder = self.dir / "office/Virtual Hard Disks"
        folder.mkdir(parents=True)
        convert(content(7), folder / "data.vhdx", "vhdx")
        convert(system, folder / "office.vhdx", "vhdx")
        vm = yaml.safe_load(self.kedge("import", "office/", "--memory", "1GiB", "--yes")["documents"])
        self.assertEqual((vm["name"], vm["firmware"], vm["memory"], vm["disks"][0]["name"]),
                         ("office", "uefi", "1GiB", "disk1"))
        self.assert_volume("office.disk1", system)
        self.kedge("vm", "set", "office", "networks.0.mac=00:15:5d:01:02:03")
        (folder / "data_0A1B2C3D-0000-0000-0000-000000000000.avhdx").touch()
        self.refused("checkpoint", "import", "office", "--name", "other", "--yes")
        self.kedge("import", self.write("bare.raw", content(8)), str(folder / "office.vhdx"), "--name", "bare", "--yes")
        self.assert_volume("bare.disk0", content(8))


class Guest(test_import.WithCluster):
    slow = True
    cluster_type = harness.Cluster

    def test_a_guest_of_proxmox_boots_from_scsi(self):
        code = b"\xba\xf8\x03" + b"".join(b"\xb0%c\xee" % c for c in b"imported\n") + b"\xf4\xeb\xfd"
        archive = vma(CONF, {"scsi0": content(1), "scsi1": code.ljust(510, b"\0") + b"\x55\xaa" + content(2)[512:]})
        self.c.wait_for(lambda: self.c.status()["nodes"][0]["memory_bytes"], 120, "the hypervisor is ready")
        self.kedge("import", self.write("a.vma", archive), "--vcpus", "2", "--network", "none", "--yes")
        self.kedge("vm", "start", "shop")
        console = pathlib.Path(self.c.node(1).dir, "console/shop.log")
        self.c.wait_for(lambda: b"imported" in console.read_bytes(), 180, "the boot sector has run")

    def test_the_firmware_uses_imported_variables(self):
        subprocess.run(["virt-fw-vars", "-i", VARIABLES, "-o", "web_VARS.fd", "--append-boot-filepath", "\\kept.efi"],
                       cwd=self.dir, check=True, capture_output=True)
        convert(content(1), self.dir / "web.qcow2", "qcow2")
        self.kedge("import", self.write("web.xml", DOMAIN), "--vcpus", "1", "--network", "none", "--yes")
        self.kedge("vm", "start", "web")
        console = pathlib.Path(self.c.node(1).dir, "console/web.log")
        self.c.wait_for(lambda: b"kept.efi" in console.read_bytes(), 180, "the firmware tries the boot entry")


if __name__ == "__main__":
    harness.main()
