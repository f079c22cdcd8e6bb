#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Passthrough without hardware. The nodes share a simulated /sys/bus and /dev, so each maps another serial number.

libvirt and QEMU are real. QEMU accepts a file of descriptors as a USB device, but cannot start with the PCI device.
"""
import ctypes
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import disks
import harness
import moves

CLONE_NEWNS = 0x20000
USB, PCI = pathlib.Path("/sys/bus/usb/devices"), pathlib.Path("/sys/bus/pci/devices")
# A device, its configuration, and one vendor-specific interface.
DESCRIPTORS = bytes.fromhex("12010002ff000040290501000001000000 01 090212000101008032 0904000000ff000000")
numbers = itertools.count(2)


def mount(*args):
    subprocess.run(["mount", *map(str, args)], check=True)


def hide_real_devices():
    """In a mount namespace of this process."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) < 0:
        raise OSError(ctypes.get_errno(), "unshare")
    mount("--make-rprivate", "/")
    with tempfile.TemporaryDirectory() as dev:
        mount("-t", "tmpfs", "none", dev)
        for name in ("null", "zero", "full", "random", "urandom"):
            pathlib.Path(dev, name).touch()
            mount("--bind", "/dev/" + name, "%s/%s" % (dev, name))
        os.mkdir(dev + "/shm")
        mount("--bind", "/dev/shm", dev + "/shm")
        os.symlink("/proc/self/fd", dev + "/fd")
        mount("--move", dev, "/dev")
    mount("-t", "tmpfs", "none", "/sys/bus")
    mount("-t", "tmpfs", "none", "/sys/kernel")
    mount("-t", "tmpfs", "none", "/run")
    for path in (USB, PCI, "/dev/bus/usb/001", "/dev/vfio", "/sys/bus/pci/drivers/vfio-pci"):
        os.makedirs(path)
    os.mkdir("/sys/kernel/iommu_groups")
    pathlib.Path("/dev/vfio/vfio").touch()


def add_entry(path, **attributes):
    """Appears complete, as in sysfs."""
    new = pathlib.Path(tempfile.mkdtemp(dir="/sys/bus"))
    for name, value in attributes.items():
        (new / name).write_text("%s\n" % value)
    new.rename(path)


def plug(port, serial, **attributes):
    """Returns the device file."""
    number = next(numbers)
    path = pathlib.Path("/dev/bus/usb/001/%03d" % number)
    path.write_bytes(DESCRIPTORS)
    add_entry(USB / port, **{"idVendor": "0529", "idProduct": "0001", "busnum": 1, "devnum": number, "serial": serial,
                             "bDeviceClass": "ff", "product": "HASP key", **attributes})
    return str(path)


def unplug(port):
    shutil.rmtree((USB / port).rename(tempfile.mkdtemp(dir="/sys/bus")))


def add_card(address, driver, group):
    add_entry(PCI / address, vendor="0x8086", device="0x1533", config="\0" * 255, **{"class": "0x020000"})
    members = pathlib.Path("/sys/kernel/iommu_groups", str(group), "devices")
    members.mkdir(parents=True)
    (members / address).symlink_to(PCI / address)
    (PCI / address / "iommu_group").symlink_to(members.parent)
    (PCI / address / "driver").symlink_to("/sys/bus/pci/drivers/" + driver)
    pathlib.Path("/dev/vfio", str(group)).touch()


def device(name, kind="usb", **nodes):
    return "---\nkind: device\nname: %s\ntype: %s\nnodes: {%s}\n" % (
        name, kind, ", ".join("%s: {%s}" % entry for entry in nodes.items()))


def key(serial):
    return "id: '0529:0001', serial: " + serial


def card(address):
    return "id: '8086:1533', address: '%s'" % address


class Passthrough(harness.ClusterCase):
    slow = True
    needs_linux = True

    @classmethod
    def setUpClass(cls):
        hide_real_devices()
        pathlib.Path("/run/power").touch()  # lets a reboot be checked, but not be carried out
        os.environ["KEDGE_POWER_SOCKET"] = "/run/power"
        super().setUpClass()

    def setUp(self):
        super().setUp()
        self.c.wait_for(self.c.has_room, 60, "all nodes have reported their disks")

    def vm(self, name, devices, run=True):
        """Without a kernel that boots: QEMU polls a regular file continuously, which costs enough."""
        return ("---\nkind: vm\nname: %s\nmemory: 32MiB\nrun: %s\nnetworks: []\npassthrough: [%s]\n"
                "disks: [{name: root, size: 1MiB}]\n" % (name, str(run).lower(), devices))

    def apply(self, text):
        self.c.apply(self.c.leader(), text)

    def refused(self, text, pattern):
        self.assertRegex(self.c.apply(self.c.leader(), text, False).stderr, pattern)

    def wait_row(self, name, **wanted):
        def matches():
            row = self.c.vm(self.c.leader(), name)
            if not all(re.search(pattern, row[field] or "") for field, pattern in wanted.items()):
                raise LookupError(row)
            return row

        return self.c.wait_for(matches, 60, "%s has %s" % (name, wanted))

    def wait_status(self, what, pattern):
        def matches():
            shown = str(self.c.status(self.c.leader())[what])
            if not re.search(pattern, shown):
                raise LookupError(shown)
            return True

        self.c.wait_for(matches, 60, "status shows " + pattern)

    def wait_metric(self, text):
        text = "kedge_device_available{" + text
        self.c.wait_for(lambda: text in self.c.command(self.c.leader(), "metrics").stdout, 60, text)

    def wait_refusal(self, pattern, *args):
        """After an election, the reason differs until the nodes have reported."""
        self.c.wait_for(lambda: re.search(pattern, self.c.command(1, *args, check=False).stderr), 60, pattern)

    def wait_opened(self, vm, node, *paths):
        def opened():
            (qemu,) = self.c.qemus(vm)
            files = {os.readlink(fd) for fd in pathlib.Path("/proc/%d/fd" % qemu.pid).iterdir()}
            return qemu.node == node and {f for f in files if f.startswith("/dev/bus/")} == set(paths) and qemu.pid

        return self.c.wait_for(opened, 60, "QEMU on %s has opened %s" % (node, paths))

    def stop(self, vm):
        self.c.command(None, "vm", "kill", vm)
        self.wait_row(vm, state="stopped")

    def test_listing(self):
        plug("1-7", "L1", manufacturer="Evil\x1b[2J")
        plug("1-8", "hub", bDeviceClass="09")
        add_entry(USB / "1-7:1.0", bInterfaceClass="ff")
        add_card("0000:07:00.0", "igb", 7)
        self.apply(device("listed", n2=key("L1")))

        def found():
            return {h["port"] or h["address"]: h for h in self.c.kedge(1, "node", "devices", "n2")["hardware"]}

        self.c.wait_for(lambda: found()["1-7"]["device"] == "listed", 30, "n2 has applied the mapping")
        self.assertFalse({"1-8", "1-7:1.0"} & set(found()))
        table = self.c.kedge(3, "node", "devices", json=False)
        self.assertRegex(table, r"usb +0529:0001 +1-7 +- +L1 +- +- +- +Evil\?\[2J HASP key")
        self.assertRegex(table, r"pci +8086:1533 +- +0000:07:00.0 +- +igb +7 +- +network controller")
        shown = self.c.kedge(1, "device", "show", "listed", json=False)
        self.assertRegex(shown, r"\nnodes +node=n2 id=0529:0001 serial=L1\n(?s:.*)\nnodes +node=n2 available=")
        self.assertNotRegex(shown + self.c.kedge(1, "device", "ls", json=False), r'[{"\[]|null')
        self.wait_metric('device="listed",node="n2"} 1')

    def test_refusals(self):
        self.refused(device("d", n1="id: '529:1'"), "id must be the vendor and product")
        self.refused(device("d", n1=card("0000:03:00.0")), "a USB device has no address")
        self.refused(device("d", "pci", n1=card("03:00.0")), "address must look like")
        self.refused(device("d", n9=key("R1")), "node 'n9' not found")
        self.refused(self.vm("first", "only", run=False), "device 'only' not found")
        self.refused(device("only", n1=key("R1")) + self.vm("first", "only", False) + self.vm("second", "only", False),
                     "only one VM can use it")
        self.apply(device("only", n1=key("R1")) + self.vm("first", "only", run=False))
        self.refused(device("d", n1=key("R1")), "device 'only' may select the same hardware")
        self.refused(self.vm("second", "only", run=False), "belongs to VM 'first'")
        self.assertIn("in use by VM 'first'", self.c.command(1, "device", "rm", "only", check=False).stderr)
        self.c.delete("first")
        self.c.command(1, "device", "rm", "only")

    def test_usb(self):
        c = self.c
        self.apply(device("dongle", n2=key("U2"), n3=key("U3")) + self.vm("till", "dongle"))
        self.addCleanup(self.stop, "till")
        self.wait_row("till", state="waiting", reason="no available node has its passthrough devices")
        self.wait_status("alerts", "device-unavailable.*on node n2: no USB device 0529:0001 with serial U2")
        self.wait_status("alerts", "vm-not-running.*'caused_by': {'code': 'device-unavailable', 'object': 'dongle'}")
        self.wait_metric('device="dongle",node="n2",vm="till"} 0')
        c.wait_for(lambda: {"n2", "n3"} <= set(disks.in_sync(c, 1, "till.root")), 60, "its disk follows the mapping")

        third = plug("1-3", "U3")
        pid = self.wait_opened("till", "n3", third)
        self.wait_row("till", state="running")
        self.wait_status("may_fail", "If node n3 fails, vm till stops: .* passthrough devices")
        self.assertFalse(c.alerts_with("device-unavailable"), "n2 is only a spare")
        self.refused(self.vm("till", ""), "kedge vm stop till")
        self.assertIn("'dongle' prevents live migration", moves.request(c, 1, "till").stderr)
        self.wait_refusal("till.*passthrough devices", "node", "drain", "n3")
        self.wait_refusal("vm till would be down while n3 reboots", "node", "reboot", "--all", "--yes")

        unplug("1-3")
        self.wait_opened("till", "n3")
        self.wait_status("alerts", "'critical', 'object': 'dongle'")
        third, second = plug("1-4", "U3"), plug("1-2", "U2")
        self.assertEqual(self.wait_opened("till", "n3", third), pid)
        self.wait_status("may_fail", "Any one node may fail")
        shown = c.kedge(1, "device", "show", "dongle")["status"]
        self.assertEqual((shown["vm"], [n["available"] for n in shown["nodes"]]), ("till", [True, True]))
        self.wait_metric('device="dongle",node="n2",vm="till"} 1')

        c.wait_for(lambda: 'kedge_vm_failover_ready{vm="till"} 1' in c.command(c.leader(), "metrics").stdout, 60,
                   "the VM can fail over")
        c.kill_node(3)
        self.addCleanup(c.start, 3)
        self.wait_opened("till", "n2", second)

    def test_pci(self):
        add_card("0000:01:00.0", "igb", 1)
        self.apply(device("card", "pci", n1=card("0000:01:00.0"), n2=card("0000:1a:1f.3")) + self.vm("grabber", "card"))
        self.addCleanup(self.stop, "grabber")
        self.wait_status("alerts", "0000:01:00.0 is bound to igb; bind it to vfio-pci")
        self.wait_row("grabber", state="waiting", reason="passthrough devices")
        add_card("0000:1a:1f.3", "vfio-pci", 26)
        log = pathlib.Path(self.c.node(2).dir, "libvirt/log/qemu/grabber.log")
        self.c.wait_for(lambda: re.search(r'"driver":"vfio-pci","host":"0000:1a:1f.3".*"bus":"pcie.0","addr":"0x10"',
                                          log.read_text()), 60, "libvirt passes the device to QEMU")
        self.wait_row("grabber", reason="vfio|locked memory")  # the latter without CAP_SYS_RESOURCE
        self.wait_status("may_fail", "vm grabber stops: a PCI device prevents automatic failover")


if __name__ == "__main__":
    harness.main()
