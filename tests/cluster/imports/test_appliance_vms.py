#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What firewalls and imported guests need: trunks, foreign MAC addresses, serial ports and their old identity."""
import contextlib
import ctypes
import itertools
import json
import os
import pathlib
import select
import socket
import struct
import subprocess
import tty

import harness
import test_hotplug

LIBC = ctypes.CDLL(None, use_errno=True)
PIDFD_OPEN = 434  # conda-forge's Python lacks os.pidfd_open()
PIDFD_GETFD, ETH_P_ALL, VIRTIO_HEADER = 438, 3, bytes(12)
MAC, FOREIGN = bytes.fromhex("525400000009"), bytes.fromhex("00005e000101")
UUID = "01004d56-0302-0504-0607-08090a0b0c0d"
TAGS = {"none": "", "10": "8100000a", "21": "81000015", "30": "8100001e", "double": "8100000a8100001e",
        "802.1ad": "88a8000a"}


def packet_socket(namespace, device):
    with open("/proc/thread-self/ns/net") as own, open("/run/netns/" + namespace) as other:
        assert LIBC.setns(other.fileno(), 0) == 0
        result = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        assert LIBC.setns(own.fileno(), 0) == 0
    result.bind((device, 0))
    result.setsockopt(263, 8, 1)  # PACKET_AUXDATA has the tag
    return result


def received(source):
    """(VLAN, frame) until the link is quiet."""
    while select.select([source], [], [], 0.3)[0]:
        frame, extra, *_ = source.recvmsg(2000, 100)
        yield struct.unpack_from("H", extra[0][2], 16)[0], frame


class Appliance(harness.ClusterCase):
    slow = True
    namespaces = True
    ids = itertools.count()
    run_in_guest = test_hotplug.Hotplug.run_in_guest

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        for n in c.nodes:
            harness.ip("-n", c.hub, "link", "add", n.name, "up", "type", "veth", "peer", "name", "eth1", "netns",
                       n.namespace)
            harness.ip("-n", n.namespace, "link", "add", "br9", "up", "type", "bridge")
            harness.ip("-n", n.namespace, "link", "set", "eth1", "master", "br9", "up")
        c.apply(1, "{kind: network, name: wan, bridge: br9}")
        script = pathlib.Path(c.root, "shell")
        script.write_text(test_hotplug.INIT, "ascii")
        script.chmod(0o755)
        archive = subprocess.check_output(["cpio", "-o", "-H", "newc", "--quiet"], input=b"shell\n", cwd=c.root)
        initrd = pathlib.Path(harness.DEMO_GUEST, "initrd.img").read_bytes()
        pathlib.Path(c.root, "initrd").write_bytes(initrd + archive)

    def define(self, nic=None, **fields):
        boot = {"kernel": harness.DEMO_GUEST + "/vmlinuz", "initrd": self.c.root + "/initrd",
                "cmdline": harness.CMDLINE + " rdinit=/shell maxcpus=1"}
        nics = [] if nic is None else [{"network": "wan", "mac": MAC.hex(":"), **nic}]
        self.c.apply(1, json.dumps({"kind": "vm", "name": "till", "memory": "128MiB", "boot": boot, "networks": nics,
                                    "vcpus": 2, "sockets": 2, "bios-uuid": UUID, **fields}))
        self.uuid = self.c.kedge(1, "vm", "show", "till")["vm"]["uuid"]

    def remove(self):
        self.c.command(1, "vm", "kill", "till")
        self.c.wait_for(lambda: not self.c.qemus("till"), 30, "it has stopped")
        self.c.delete("till")

    def passing(self, source=MAC):
        """The tags that leave the guest, and those that reach it. It has no VLAN driver, so this uses its tap."""
        qemu, = self.c.qemus("till")
        node = self.c.node(qemu.node)
        info = pathlib.Path(subprocess.run(["grep", "-rls", "iff:", "/proc/%d/fdinfo" % qemu.pid], text=True,
                                           capture_output=True, check=False).stdout.split()[0])
        with contextlib.ExitStack() as stack:
            process = stack.enter_context(open(LIBC.syscall(PIDFD_OPEN, qemu.pid, 0)))
            tap = stack.enter_context(open(LIBC.syscall(PIDFD_GETFD, process.fileno(), int(info.name), 0), "wb", 0))
            switch = stack.enter_context(packet_socket(self.c.hub, node.name))
            port = stack.enter_context(packet_socket(node.namespace, info.read_text().split()[-1]))
            for name, tags in TAGS.items():
                rest = bytes.fromhex(tags + "88b6") + bytes(50)
                tap.write(VIRTIO_HEADER + b"\xff" * 6 + source + rest + b"out " + name.encode())
                switch.send(b"\xff" * 6 + b"\2" * 6 + rest + b"in " + name.encode())
            return [{frame.split(word)[1].decode() for _, frame in received(end) if b"\0" + word in frame}
                    for end, word in ((switch, b"out "), (port, b"in "))]

    def test_a_firewall(self):
        c, trunk, allowed = self.c, {"trunk": [10, "20-21"]}, {"none", "10", "21"}
        self.define({"unplugged": True})
        self.addCleanup(self.remove)
        self.assertEqual(self.run_in_guest("cat /sys/class/dmi/id/product_uuid"), UUID)
        carrier = "ip link set eth0 up; cat /sys/class/net/eth0/carrier"
        self.assertEqual((self.run_in_guest(carrier), self.passing()), ("0", [set(), set()]))
        self.define(trunk)
        c.wait_for(lambda: self.run_in_guest(carrier) == "1", 30, "the link is up")
        self.assertEqual((self.passing(), self.passing(FOREIGN)[0]), ([allowed, allowed], set()))
        self.define({**trunk, "any-mac": True})
        c.wait_for(lambda: self.passing(FOREIGN)[0] == allowed, 30, "another address passes")

        target, announced = c.node(c.node(c.qemus("till")[0].node).number % 3 + 1), set()
        with packet_socket(c.hub, target.name) as switch:
            c.command(1, "vm", "move", "till", "--to", target.name, timeout=120)
            c.wait_for(lambda: announced.update(vlan for vlan, frame in received(switch) if frame[6:12] == MAC) or
                       announced >= {10, 20, 21}, 30, "the switch learns the new port in each VLAN")
        c.wait_for(lambda: len(c.qemus("till")) == 1, 30, "the source has exited")
        self.assertEqual(self.passing(FOREIGN), [allowed, allowed])
        self.assertRegex(pathlib.Path("/proc/%d/cmdline" % c.qemus("till")[0].pid).read_text(), "sockets=2.*" + UUID)
        self.define({})
        c.wait_for(lambda: self.passing()[0] == {"none"}, 30, "the trunk is closed")

    def plug_in(self, link):
        controller, terminal = (self.enterContext(open(fd, "r+b", 0)) for fd in os.openpty())
        tty.setraw(terminal)
        link.unlink(missing_ok=True)
        link.symlink_to(os.ttyname(terminal.fileno()))
        return controller

    def test_a_serial_port(self):
        link = pathlib.Path("/dev/ttyKEDGE" + self.c.tag)
        self.addCleanup(link.unlink)
        scale = self.plug_in(link)
        self.c.apply(1, "{kind: device, name: scale, type: serial, nodes: {n2: {path: %s}}}" % link)
        self.define(passthrough=["scale"])
        self.addCleanup(self.remove)

        def hears(port):
            self.run_in_guest("echo weigh >/dev/ttyS1")
            return select.select([port], [], [], 0.5)[0] and b"weigh" in port.read(1000)

        self.run_in_guest("cat /dev/ttyS1 >/weights 2>&1 &")
        self.c.wait_for(lambda: hears(scale), 30, "the guest writes")
        scale = self.plug_in(link)
        self.c.wait_for(lambda: hears(scale), 30, "the port is connected again")
        scale.write(b"12 kg\n")
        self.c.wait_for(lambda: self.run_in_guest("cat /weights") == "12 kg", 30, "the guest reads")

    def test_a_serial_port_as_com1(self):
        link = pathlib.Path("/dev/ttyKEDGEB" + self.c.tag)
        self.addCleanup(link.unlink)
        scale = self.plug_in(link)
        self.c.apply(1, "{kind: device, name: first, type: serial, nodes: {n1: {path: %s}}}" % link)
        self.define(passthrough=["first"], com1="passthrough")
        self.addCleanup(self.remove)
        self.c.wait_for(lambda: scale.write(b"\nc1 echo weigh #end\n") and select.select([scale], [], [], 0.5)[0] and
                        b"<c1>weigh" in scale.read(10000), harness.BOOT_S, "the shell on ttyS0 responds there")

    def test_the_slot_number_and_serial_number(self):
        self.define({"pci-slot": 192}, **{"bios-serial": "a,b c"})
        self.addCleanup(self.remove)
        self.assertEqual(self.run_in_guest("cat /sys/class/dmi/id/product_serial"), "a,b c")
        address = self.run_in_guest("cat /sys/bus/pci/slots/192/address")
        self.assertIn("/%s.0/" % address, self.run_in_guest("readlink -f /sys/class/net/eth0"))
        self.passing(FOREIGN)
        self.c.wait_for(lambda: "anti-spoofing   dropped" in self.c.command(1, "vm", "show", "till").stdout, 60,
                        "the drops are shown")

    def test_refusals(self):
        c, context = self.c, self.c.root + "/operator"
        c.command(1, "cert", "issue", "otto", "--role", "operator", "--output", context)

        def error(fields, *args):
            return c.apply(1, "{kind: vm, name: wall, memory: 64MiB, run: false, %s}" % fields, False, *args).stderr

        trunk = "networks: [{network: wan, trunk: [10]}]"
        for fields, text in ((trunk.replace("wan", "lan"), "bridge"), (trunk.replace("10", "4095"), "from 1 to 4094"),
                             (trunk + ", firewall: [{from: any}]", "tagged frames"), ("sockets: 2", "must divide"),
                             ("bios-uuid: 'a,serial=b'", "must look like")):
            self.assertIn(text, error(fields))
        self.assertIn("only an admin", error(trunk, "--context", context))
        self.assertEqual(error(trunk) + error(trunk + ", vcpus: 2", "--context", context), "")
        for wider in ("[10, 11]", "[10], any-mac: true"):
            self.assertIn("only an admin", error(trunk.replace("[10]", wider), "--context", context))
        for path in ("/dev/tty1", "/dev/pts/0", "/dev/serial/by-id/../../sda"):
            self.assertIn("path must", c.apply(1, "{kind: device, name: a, type: serial, nodes: {n1: {path: %s}}}"
                                               % path, False).stderr)


if __name__ == "__main__":
    harness.main()
