#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The host image's bridge under systemd-networkd, and that of the networks guide under ifupdown, in namespaces.

emulated_bridge.py runs these cases on a kernel that has bonds and VLANs.
"""
import ctypes
import os
import pathlib
import re
import select
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import time
import unittest
from unittest import mock

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/cluster"), str(ROOT / "deploy/os")]
from kedge_os import fields, host, network, network_change  # noqa: E402

NETWORKD = "/lib/systemd/systemd-networkd"
LAN = {"interfaces": ["eno1"], "address": "10.0.12.1/24", "gateway": "10.0.12.254"}
PORT_MAC, CARP_MAC = "52:54:00:12:34:01", bytes.fromhex("00005e000101")
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
ETH_P_ALL, SOL_PACKET, PACKET_AUXDATA = 3, 263, 8
real_attempt = host.attempt


def sh(script):
    return host.run("sh", "-ec", script)


def open_port(name):
    port = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    port.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
    port.bind((name, ETH_P_ALL))
    return port


def arp(source, vlan, destination):
    """Requests the node's address. Returns the sender and VLAN of each ARP frame that arrives; 0 is untagged."""
    tag = struct.pack("!HH", 0x8100, vlan) if vlan else b""
    seen = set()
    with open_port(source) as sender, open_port(destination) as receiver:
        sender.send(b"\xff" * 6 + CARP_MAC + tag + bytes.fromhex("0806 0001 0800 06 04 0001") + CARP_MAC +
                    socket.inet_aton("10.0.12.9") + bytes(6) + socket.inet_aton("10.0.12.1"))
        while select.select([receiver], [], [], 0.1)[0]:
            frame, control, _, address = receiver.recvmsg(2048, 64)
            if frame[12:14] == b"\x08\x06" and address[2] != socket.PACKET_OUTGOING:
                seen.add((frame[6:12].hex(":"), struct.unpack_from("H", control[0][2], 16)[0]))
    return seen


class Bridge(unittest.TestCase):
    def setUp(self):
        if ctypes.CDLL(None).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
            self.skipTest("cannot create namespaces")
        # With a read-only /sys, networkd does not wait for udev.
        sh(f"""mount --make-rprivate /; mount -t tmpfs -o mode=755 none /run; mount -t sysfs -o ro none /sys
               ip link add sw1 up type veth peer eno1 address {PORT_MAC}
               ip link add sw2 type veth peer eno2
               ip link add guest up type veth peer tap address 02:00:00:00:00:01""")
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kt-os-")))
        for name in ("run", "sys"):
            (root / name).symlink_to("/" + name)
        self.enterContext(mock.patch.multiple(host, ROOT=root, attempt=self.attempt))
        self.networkd, self.filters = None, True
        self.addCleanup(self.stop_networkd)

    def need(self, *kinds):
        for kind in kinds:
            if not host.succeeds("sh", "-ec", f"ip link add probe {kind}; ip link del probe"):
                self.skipTest("this kernel cannot create a device with: " + kind)

    def stop_networkd(self):
        if self.networkd:
            self.networkd.terminate()
            self.networkd.wait()

    def attempt(self, *argv, stdin=""):
        if argv == ("systemctl", "restart", "systemd-networkd"):
            self.stop_networkd()
            if not self.filters:
                sh(f"sed -i -E '/VLAN|PVID|Untagged/d' {network_change.NETWORKD}/*")
            self.networkd = subprocess.Popen([NETWORKD], env={"SYSTEMD_LOG_LEVEL": "warning",
                                                              "SYSTEMD_LOG_TARGET": "console"})
        return real_attempt(*(["true"] if argv[0] == "systemctl" else argv), stdin=stdin)

    def configure(self, **settings):
        net = network.parse(LAN | {key.replace("_", "-"): value for key, value in settings.items()})
        if not self.networkd:
            if not os.path.exists(NETWORKD):
                self.skipTest("systemd-networkd is not installed")
            shutil.copytree(ROOT / "deploy/os/root/usr/lib/systemd/network", network_change.NETWORKD)
            host.write("/run/machine-id", "1" * 32)
            sh("mount -t tmpfs none /etc/systemd; mount --bind /run/machine-id /etc/machine-id")
            host.write(network_change.ACTIVE, fields.dump(net.record()))
        network_change.activate(net)
        self.until(lambda: f"dev {net.device} " in sh("ip route show default"))

    def until(self, condition):
        end = time.monotonic() + 60
        while not condition():
            if time.monotonic() > end:
                self.fail(sh("ip -d address; bridge -compressvlans vlan"))
            time.sleep(0.1)

    def assert_node(self, vlan=0, switch="sw1"):
        self.until(lambda: (PORT_MAC, vlan) in arp(switch, vlan, switch))

    def assert_passes(self, at_guest, at_switch):
        self.until(lambda: (CARP_MAC.hex(":"), at_switch) in arp("guest", at_guest, "sw1"))
        self.until(lambda: (CARP_MAC.hex(":"), at_guest) in arp("sw1", at_switch, "guest"))

    def assert_bridge(self, vlan=0):
        """A bridge without a fixed MAC address would adopt the lower one of the tap."""
        sh("ip link set tap up master br0")
        self.assert_node(vlan)
        self.assert_passes(0, vlan)
        self.assertEqual(host.read("/sys/class/net/br0/bridge/stp_state"), "0")
        if self.filters:
            sh("bridge vlan add dev tap vid 20")
            self.assert_passes(20, 20)
            self.assertNotIn((CARP_MAC.hex(":"), 21), arp("sw1", 21, "guest"))

    def test_added_and_removed_without_its_vlan_settings(self):
        self.filters = False
        self.configure()
        self.configure(bridge="true", mtu="9000")
        self.until(lambda: sh("cat /sys/class/net/br0/mtu /sys/class/net/eno1/mtu").split() == ["9000"] * 2)
        self.assert_bridge()
        self.configure()
        self.assert_node()
        self.assertNotIn("br0", sh("ip link"))

    def test_untagged_and_tagged_lan(self):
        self.need("type bridge vlan_filtering 1", "link eno1 type vlan id 7")
        for vlan in ("", "7"):
            self.configure(vlan=vlan)
            self.assert_node(int(vlan or 0))
            self.configure(bridge="true", vlan=vlan)
            self.assert_bridge(int(vlan or 0))

    def test_tagged_vlan_1(self):
        self.need("type bridge vlan_filtering 1")
        if not os.path.exists(NETWORKD) or int(sh("networkctl --version").split()[1]) < 257:
            self.skipTest("PVID=no needs the image's version of systemd")
        self.configure(bridge="true", vlan="1")
        self.assert_bridge(1)

    def test_former_uplink_with_listed_vlans(self):
        self.need("type bridge vlan_filtering 1", "link eno1 type vlan id 7")
        self.configure()
        sh("ip link add eno1.20 link eno1 up type vlan id 20")
        self.configure(bridge="true", vlan="7", bridge_vlans=["20-21"])
        network_change.release_vlans("eno1")
        self.assert_bridge(7)
        sh("bridge vlan add dev tap vid 22")
        self.assertNotIn((CARP_MAC.hex(":"), 22), arp("sw1", 22, "guest"))
        self.configure(bridge="true", vlan="7", bridge_vlans=["20-22"])
        self.assert_passes(22, 22)

    def test_over_a_bond(self):
        self.need("type bridge vlan_filtering 1", "type bond")
        for before in ({"interfaces": ["eno1", "eno2"]}, {"bridge": "true"}):
            sh("ip link set sw1 up; ip link set sw2 down")
            self.configure(**before)
            self.until(lambda: arp("sw1", 0, "sw1"))
            self.configure(interfaces=["eno1", "eno2"], bridge="true")
            self.assert_bridge()
            sh("ip link set sw2 up; ip link set sw1 down")
            self.assert_node(switch="sw2")

    def test_networks_guide(self):
        self.need("type bridge vlan_filtering 1")
        if not (shutil.which("ifup") and shutil.which("brctl")):
            self.skipTest("ifupdown or bridge-utils is not installed")
        guide = (ROOT / "docs/guides/networks.md").read_text()
        host.write("/run/network/interfaces", re.search(r"auto br0[^`]*", guide)[0])
        sh("ifup -a -i /run/network/interfaces")
        self.assert_bridge()


if __name__ == "__main__":
    import harness
    harness.main()
