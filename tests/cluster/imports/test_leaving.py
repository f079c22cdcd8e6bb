#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A VM comes from Proxmox VE with its settings, leaves for libvirt or Proxmox VE, and stays the same machine."""
import base64
import json
import pathlib
import re
import shutil
import subprocess
import sys
import urllib.parse
from typing import Any

import yaml

import harness
import source_hosts
import test_import
from appliances import content
from qemu_hosts import DOMAIN, UUID, vma

sys.path.append(harness.ROOT + "/tests")
import cache  # noqa: E402

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f otto@example"
SMBIOS = {"manufacturer": "Example & Sons, Inc.", "product": "Label<Box>", "version": "B2", "sku": "7", "family": "'L'"}
IDENTITY = "name: labeller\ncpu: x86-64-v2-AES\nostype: l26\nsmbios1: uuid=%s,base64=1,%s\n" % (
    UUID, ",".join("%s=%s" % (key, base64.b64encode(value.encode()).decode())
                   for key, value in {**SMBIOS, "serial": "LB-0042"}.items()))
SETTINGS = IDENTITY + """#Licence%3A call M%C3%BCller
#second line
memory: 64
cores: 2
sockets: 2
vcpus: 2
cpulimit: 1.5
cpuunits: 200
protection: 1
rng0: source=/dev/urandom
startup: order=3,down=600
tags: plant;line-2
scsihw: virtio-scsi-pci
scsi0: local:101/vm-101-disk-0.raw,serial=DISK%2B47,size=4M,iops=500,mbps=20
scsi1: local:101/vm-101-disk-1.raw,size=4M,backup=0,iops_rd=100,iops_wr=400,mbps=20
net0: virtio=BC:24:11:00:00:01,bridge=lan,rate=5
"""
CLOUD_INIT = """ide2: local-lvm:vm-101-cloudinit,media=cdrom
ciuser: otto
sshkeys: %s
ipconfig0: ip=10.77.0.60/24,gw=10.77.0.254
nameserver: 10.77.0.53
searchdomain: example.org
""" % urllib.parse.quote(KEY + "\n", safe="")
FILTERED = "name: shop\nonboot: 1\nmemory: 64\nvirtio0: a:disk.raw,size=4M\nnet0: virtio,bridge=vmbr0,firewall=1\n"
FIREWALL = """[OPTIONS]
enable: 1

[IPSET unused]
10.1.0.0/16

[RULES]
IN SSH(ACCEPT) -source 10.0.0.0/8,fd00::1 -log nolog # admins
|IN ACCEPT -p tcp -dport 23
IN ACCEPT -i net0 -p udp -dport 53,5000:5010
IN Ping(ACCEPT)
OUT REJECT -dest 192.168.0.0/16
IN DROP -log info
"""
RULES = [{"from": "10.0.0.0/8", "ports": [22]}, {"from": "fd00::1", "ports": [22]},
         {"from": "any", "protocol": "udp", "ports": [53, "5000-5010"]}, {"from": "any", "protocol": "icmp"},
         {"to": "192.168.0.0/16", "deny": True}]
QOS = {"cpu-weight": 200, "cpu-limit": 75, "disk-iops": 500, "disk-bandwidth": "20MiB", "network-bandwidth": "5MiB"}
NIC = {"network": "lan", "mac": "bc:24:11:00:00:01", "pci-slot": 18}
HARDWARE = {"vcpus": 2, "sockets": 2, "scaling": {"max-vcpus": 4}, "cpu": "baseline", "memory": "64MiB", "rng": True,
            "devices": "scsi", "bios-uuid": UUID, "bios-serial": "LB-0042", "smbios": SMBIOS, "qos": QOS,
            "networks": [NIC]}
OF_PROXMOX = {"protect": True, "ha": {"priority": 197}, "shutdown-timeout": "600s",
              "labels": {"plant": "true", "line-2": "true"}}
NOTES = "Licence: call M\u00fcller\nsecond line"
# Installs a service that reports the machine at the end of this and every later boot, and then powers it off.
SCRIPT = """#!/bin/sh
cd /sys/class/dmi/id
echo "<"$(cat sys_vendor product_* /sys/block/vda/serial /sys/class/net/en*/address) \\
    $(cat /etc/ssh/ssh_host_ed25519_key.pub) \\
    $(ls /sys/class/net) $(id -un otto) $(ip -4 -o address show scope global | cut -d' ' -f7)">" >/dev/ttyS0
systemctl poweroff
"""
UNIT = ("[Unit]\nWants=network-online.target\nAfter=network-online.target cloud-final.service\n"
        "[Service]\nExecStart=/bin/sh /etc/report\n[Install]\nWantedBy=graphical.target\n")
REPORT = {"write_files": [{"path": "/etc/report", "content": SCRIPT},
                          {"path": "/etc/systemd/system/report.service", "content": UNIT}],
          "runcmd": ["systemctl enable --now --no-block report"]}


class Case(test_import.Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.Cluster(1, namespaces=True, name=cls.__name__)
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.wait_for(cls.cluster.has_room, 60, "the node has reported its disk")

    def setUp(self) -> None:
        super().setUp()
        self.c = self.cluster
        self.env["KEDGE_DIR"] = self.c.node(1).dir

    def plan(self, name: str) -> dict[str, Any]:
        return yaml.safe_load(self.kedge("import", name, "--dry-run")["documents"])


class Definitions(Case):
    slow = True

    def assert_has(self, vm: dict[str, Any], fields: dict[str, Any]) -> None:
        self.assertEqual({key: vm.get(key) for key in fields}, fields)
        self.assertEqual(([disk["serial"] for disk in vm["disks"]], vm["notes"].strip()),
                         (["DISK+47", "drive-scsi1"], NOTES))

    def test_settings_come_and_go(self) -> None:
        for i in (0, 1):
            self.write("vm-101-disk-%d.raw" % i, content(i + 1))
        self.assertEqual(self.kedge("import", self.write("101.conf", SETTINGS), "--yes")["unused"], [])
        self.assert_has(self.plan("101.conf"), HARDWARE | OF_PROXMOX)
        (self.dir / "out").mkdir()
        for output, fields, left_out in (("200.conf", OF_PROXMOX, []),
                                         ("a.xml", {}, ["shutdown-timeout", "ha.priority", "protect", "labels"])):
            result = self.kedge("export", "labeller", "--output", "out/" + output)
            self.assertEqual((result["left_out"], result["changed"]), (left_out, []))
            self.assert_has(self.plan("out/" + output), HARDWARE | fields)
            for i, path in enumerate(result["further_files"]):
                subprocess.run(["qemu-img", "compare", "-q", "-F", "qcow2", "vm-101-disk-%d.raw" % i, path],
                               cwd=self.dir, check=True)
        self.assertIs(self.plan("out/200.conf")["disks"][1]["backup"], False)
        (self.dir / "out/a.xml").unlink()
        self.refused("a-disk0.qcow2 already exists", "export", "labeller", "--output", "out/a.xml")
        self.refused("VM ID", "export", "labeller", "--output", "out/labeller.conf")
        self.assertIn("SATA", self.kedge("export", "labeller", "--output", "out/a.ova")["changed"][0])

    def test_cloud_init(self) -> None:
        vm = self.plan(self.write("101.conf", SETTINGS + CLOUD_INIT))
        self.assertEqual((vm["login"], vm["networks"]), (
            {"user": "otto", "ssh-keys": [KEY]},
            [{**NIC, "address": "10.77.0.60/24", "gateway": "10.77.0.254", "dns": ["10.77.0.53"],
              "search": ["example.org"]}]))
        self.assertIn("ssh_deletekeys: false", vm["cloud-init"]["user-data"])

    def test_a_firewall_is_whole_or_absent(self) -> None:
        self.write("disk.raw", content(1))
        self.assertNotIn("firewall", self.plan(self.write("7.conf", FILTERED)))
        self.assertEqual(self.plan(self.write("a.vma", vma(FILTERED, {"virtio0": content(1)}, firewall=FIREWALL)))
                         ["firewall"], RULES)
        for rule in ("GROUP web", "IN ACCEPT -source +unused", "IN ACCEPT -p tcp -sport 80", "IN Amanda(ACCEPT)",
                     "IN ACCEPT -p tcp -dport ssh", "IN ACCEPT -p tcp -dport 9:1", "IN ACCEPT -source", "IN"):
            self.write("7.fw", FIREWALL.replace("IN Ping(ACCEPT)", rule))
            plan = self.kedge("import", "7.conf", "--dry-run")
            self.assertRegex(plan["left_out"][0], "nothing is blocked.*line 11 ")
            self.assertNotIn("firewall", plan["documents"])
        for text, rules in ((FIREWALL + "IN HTTP(ACCEPT)\n", None), (FIREWALL.replace("enable: 1", "enable: 0"), None),
                            ("[OPTIONS]\nenable: 1\n", [{"from": "any", "deny": True}]), (FIREWALL, RULES)):
            self.write("7.fw", text)
            self.assertEqual(self.plan("7.conf").get("firewall"), rules)
        self.assertEqual(self.kedge("import", "7.conf", "7.fw", "--yes")["unused"], [])
        self.assertEqual(len(yaml.safe_load(self.c.command(1, "get", "vm", "shop").stdout)["firewall"]), len(RULES))

    def test_a_trunk_needs_a_bridge(self) -> None:
        self.write("disk.raw", content(1))
        self.write("8.conf", FILTERED.replace("firewall=1", "trunks=10;20-29,queues=2"))
        self.c.apply(1, "kind: network\nname: wan\nbridge: br0\n---\nkind: network\nname: back\nmanaged: true\n")
        for network, trunk in (("wan", ["10", "20-29"]), ("back", []), ("lan", [])):
            result = self.kedge("import", "8.conf", "--name", "in-" + network, "--network", network, "--yes")
            vm = yaml.safe_load(self.c.command(1, "get", "vm", "in-" + network).stdout)
            self.assertEqual((list(map(str, vm["networks"][0].get("trunk", []))), vm["qos"]),
                             (trunk, {"parallel-io": True}))
            self.assertEqual("trunk" in str(result["left_out"]), not trunk)
        tags = "<vlan><tag id='10'/><tag id='5' nativeMode='untagged'/></vlan><model"
        plan = self.kedge("import", self.write("a.xml", DOMAIN.replace("<model", tags)), "--network", "default.5=wan",
                          "--dry-run")
        self.assertEqual(yaml.safe_load(plan["documents"])["networks"][0]["trunk"], ["10"])

    def test_libvirt_starts_every_kind_of_machine(self) -> None:
        source_hosts.require(self)
        host = Libvirt(self, self.dir / "host", self.c.hub)
        machines = {"virtio": {"firmware": "uefi", "secure-boot": True, "cpu": "x86-64-v3"},
                    "scsi": {"firmware": "uefi", "cpu": "baseline"}, "legacy": {"rng": True},
                    "compatible": {"hyperv": True, "clock": "local"}}
        for devices, fields in machines.items():
            fields = {"devices": devices, **fields}
            self.c.apply(1, json.dumps({"kind": "vm", "name": devices, "memory": "128MiB", "networks": ["lan", "lan"],
                                        "disks": [{"name": name, "size": "1MiB"} for name in "ab"], **fields}))
            self.c.wait_for(lambda: self.c.vm(1, devices)["state"] == "running", 120, "it runs")  # noqa: B023
            self.c.command(1, "vm", "kill", devices, "--wait")
            exported = self.kedge("export", devices, "--output", devices + ".xml")
            self.assertEqual(len(exported["further_files"]), 2 + ("firmware" in fields))
            host.run_export(self.dir / (devices + ".xml"))
            host.virsh("destroy", devices)
            vm = {"devices": "virtio", **self.plan(devices + ".xml")}
            self.assertEqual({key: vm[key] for key in fields}, fields)

    def test_default_serial_numbers_are_those_of_qemu(self) -> None:
        for machine, key, bus in (("pc", "ide1", "ide.0,unit=1"), ("pc", "sata1", "a.1"), ("q35", "sata2", "a.2")):
            tree = subprocess.run(
                ["qemu-system-x86_64", "-nodefaults", "-S", "-display", "none", "-monitor", "stdio", "-M", machine,
                 "-device", "ahci,id=a", "-drive", "if=none,id=d,driver=null-co",
                 "-device", "ide-hd,drive=d,bus=" + bus],
                input="info qtree\nquit\n", capture_output=True, text=True, check=True).stdout
            vm = self.plan(self.write("1.conf", "machine: %s\n%s: a:b\n" % (machine, key)))
            self.assertEqual([vm["disks"][0]["serial"]], re.findall(r'serial = "(QM\d+)"', tree))


class Libvirt(source_hosts.Libvirt):
    def run_export(self, path: pathlib.Path) -> None:
        """Changes only what depends on this host: its bridge, its console and its lack of KVM and cgroups."""
        subprocess.run(["virt-xml-validate", path, "domain"], check=True, capture_output=True)
        text = path.read_text("utf-8").replace("type='kvm'", "type='qemu'").replace("bridge='lan'", "bridge='br0'")
        text = text.replace("host-passthrough", "maximum").replace(
            "<serial type='pty'/>", "<serial type='file'><source path='%s'/></serial>" % self.console)
        (self.root / "domain.xml").write_text(text, "utf-8")
        for command in (("define", self.root / "domain.xml"), ("start", re.findall("<name>(.*)</name>", text)[0])):
            done = self.virsh(*command, check=False)
            assert done.returncode == 0, done.stderr


class Debian(Case):
    slow = True
    step_needs = ("debian-image",)

    def report(self, read_console: Any) -> str:
        return self.c.wait_for(lambda: re.findall("<(Example.*/24)>", read_console()), 1200, "the guest reports",
                               poll=2)[0]

    def console(self, vm: str) -> str:
        log = pathlib.Path(self.c.node(1).console_log(vm))
        return log.read_text("latin-1") if log.exists() else ""

    def test_it_stays_the_same_machine(self) -> None:
        c = self.c
        source_hosts.require(self)
        shutil.copy(cache.DEBIAN_IMAGE, self.dir / "vm-101-disk-0.qcow2")
        self.write("101.conf", IDENTITY + CLOUD_INIT + "memory: 512\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n"
                   "virtio0: local:101/vm-101-disk-0.qcow2,serial=DISK-4711,size=1G\n")
        self.kedge("import", "101.conf", "--yes")
        user_data = yaml.safe_load(self.plan("101.conf")["cloud-init"]["user-data"]) | REPORT
        c.command(1, "vm", "set", "labeller", "run=true",
                  "cloud-init.user-data=#cloud-config\n" + json.dumps(user_data))
        first = self.report(lambda: self.console("labeller"))
        for value in (*SMBIOS.values(), UUID, "LB-0042", "DISK-4711", NIC["mac"], "ens18", "otto", "10.77.0.60/24"):
            self.assertIn(value, first)
        c.wait_for(lambda: c.vm(1, "labeller")["state"] == "stopped", 600, "the guest powers off", poll=2)

        self.kedge("export", "labeller", "--output", "labeller.xml")
        c.command(1, "vm", "erase", "labeller", "--after", "0", "--yes")
        host = Libvirt(self, self.dir / "host", c.hub)
        host.run_export(self.dir / "labeller.xml")
        self.assertEqual(self.report(host.printed), first)
        c.wait_for(lambda: host.virsh("domstate", "labeller").stdout.strip() == "shut off", 600, "it is off", poll=2)

        self.write("back.xml", host.virsh("dumpxml", "labeller").stdout)
        self.kedge("import", "back.xml", "--name", "back", "--yes")
        c.command(1, "vm", "start", "back")
        self.assertEqual(self.report(lambda: self.console("back")), first)


if __name__ == "__main__":
    harness.main()
