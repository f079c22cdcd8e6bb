#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The decisions of the image's installer, network tool and update back end, on a directory and recorded commands."""
import contextlib
import io
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/cluster"), str(ROOT / "deploy/os")]
import harness  # noqa: E402
from kedge_os import cli, console, disks, host, install, network, network_change, plan, questions, update  # noqa: E402
from kedge_os import fields, time_zone  # noqa: E402

KEDGE = os.environ.get("KEDGE_BUILD", str(ROOT / "build/dev")) + "/kedge"
SEED = re.search(r"```text\n(cluster:.*?)```", (ROOT / "docs/guides/host-image.md").read_text(), re.S)[1].replace(
    "SECRET", "01" * 32)
LAN = {"interfaces": ["enp1s0"], "address": "10.0.12.1/24", "gateway": "10.0.12.254"}
TOKEN = "kedge-join:10.0.12.2:7443:id:secret:" + "a" * 64
OLD, RUNNING, NEW = "0.8.0-1", "0.8.0-2", "0.8.0-3"
real_attempt = host.attempt


def block_device(name, serial, *labels, size=100 << 30, below=()):
    return {"path": "/dev/" + name, "type": "disk", "size": size, "model": None, "serial": serial, "children": [
        {"path": f"/dev/{name}{i}", "partlabel": label, "children": below} for i, label in enumerate(labels, 1)]}


class HostImage(unittest.TestCase):
    def setUp(self):
        self.now, self.calls, self.used = 0, [], set()
        self.node = {"name": "n1", "state": "up", "role": "voter", "address": "", "engine": True, "accel": "kvm"}
        self.view = {"quorum": True, "stale": False, "nodes": [self.node]}
        self.devices = [block_device("sda", "STICK", "KEDGE-SEED", "installer-root",
                                     below=[{"path": "/dev/mapper/root"}]),
                        block_device("sdb", None), block_device("nvme0n1", "0123")]
        self.replies = {  # by the start of the command: its output, or None for a failure
            "lsblk": lambda _: json.dumps({"blockdevices": self.devices}),
            "wipefs": lambda argv: "gpt" * (argv[-1] in self.used),
            "kedge status --json": lambda _: json.dumps(self.view),
            "ip -brief": lambda _: network.load(network_change.ACTIVE).address,
            "systemctl -q is-active": None, "systemctl is-active": "active", "systemd-run": self.run_unit,
            "systemd-analyze": lambda argv: "" if argv[2] > argv[4] else None,
            "systemd-sysupdate --json": json.dumps({"all": [NEW, RUNNING, OLD], "available": True}),
            "systemd-sysupdate update": lambda argv: host.write(f"{update.STAGED}/kedge_{argv[2]}.efi", "UKI") or ""}
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kt-os-")))
        clock = mock.Mock(monotonic=lambda: self.now, sleep=lambda s: setattr(self, "now", self.now + s))
        self.enterContext(mock.patch.multiple(host, ROOT=root, attempt=self.attempt, time=clock, sync=lambda _: None))
        for i in (1, 2):
            host.write(f"/sys/class/net/enp{i}s0/device", "")
            host.write(f"/sys/class/net/enp{i}s0/address", f"52:54:00:12:34:0{i}")
        host.write("/usr/lib/os-release", "IMAGE_VERSION=" + RUNNING)
        host.write(host.NODE_CONF, "[node]\nname = n1\nlisten = 10.0.12.1:7443\n", 0o600)
        host.write(network.SAVED, json.dumps(LAN))
        host.write(time_zone.ZONES + "/zone.tab", pathlib.Path(time_zone.ZONES, "zone.tab").read_bytes())
        for directory in (update.ENTRIES, update.STAGED):
            for version in (OLD, RUNNING):
                host.write(f"{directory}/kedge_{version}.efi", "UKI")
        network_change.restore()

    def attempt(self, *argv, stdin=""):
        if argv[:3] == ("kedge", "seed", "--dry-run"):
            return real_attempt(KEDGE, *argv[1:])
        self.calls.append(" ".join([os.path.basename(argv[0]), *argv[1:]]))
        reply = next((r for start, r in self.replies.items() if self.calls[-1].startswith(start)), "")
        reply = reply(argv) if callable(reply) else reply
        return subprocess.CompletedProcess(argv, int(reply is None), reply or "", "")

    def run_unit(self, argv):
        settings = dict(word.split("=", 1) for word in argv if "=" in word)
        with open(settings["StandardError"].removeprefix("append:"), "a") as f, contextlib.redirect_stderr(f):
            cli.main(list(argv[argv.index("/usr/bin/kedge-os") + 1:]))
            cli.main(settings["ExecStopPost"].split()[1:])

    def refused(self, reason):
        return self.assertRaisesRegex(host.Failure, reason)

    def plan(self, old="", new=""):
        self.assertIn(old, SEED)
        return plan.from_seed(SEED.replace(old, new).encode(), disks.scan())

    def test_seed_of_the_guide(self):
        p = self.plan()
        self.assertEqual((p.name, p.disk.path, p.net.address, p.net.bond),
                         ("n1", "/dev/nvme0n1", "10.0.12.1/24", "active-backup"))
        install.write_settings(p, "/state", "uuid")
        self.assertEqual(network.load("/state" + network.SAVED), p.net)
        self.assertEqual(host.path("/state/etc/kedge/seed.yaml").stat().st_mode & 0o777, 0o600)
        self.assertIn("prohibit-password", host.read("/state/etc/ssh/sshd_config.d/root.conf"))
        self.assertFalse(host.path("/state/etc/shadow").exists())
        self.assertEqual(os.readlink(host.path("/state/etc/localtime")), "/usr/share/zoneinfo/Europe/Berlin")

    def test_defaults_add_nothing_that_an_older_image_refuses(self):
        for line in ("", "bridge: false"):
            p = self.plan("time-zone: Europe/Berlin", line)
            self.assertEqual((p.time_zone, list(p.net.record())),
                             ("UTC", ["interfaces", "address", "gateway", "dns", "bond"]))

    def test_invalid_time_zones(self):
        for name in ("Europe", "US/Eastern", "../../../etc/shadow", "zone.tab", "localtime", "[UTC]"):
            with self.refused("node n1: time-zone"):
                plan.check_seed(SEED.replace("Europe/Berlin", name).encode())
        with self.refused("such as America/New_York$"):
            self.plan("Europe/Berlin", "america/new york")
        shutil.rmtree(host.path(time_zone.ZONES))
        with self.refused("install the package tzdata"):
            self.plan()

    def test_generated_seeds_are_refused_or_saved_unchanged(self):
        valid = {"bridge": ["true", "false"], "bridge-vlans": [[], "7", ["1", "20-4094"]], "vlan": ["", "1", "7"],
                 "interfaces": ["enp1s0", ["enp2s0", "enp1s0"]], "time-zone": ["", "UTC", "Asia/Tokyo"]}
        odd = ["", "0", "-1", "9-2", "1-", "4095", "yes", "7\nDHCP=yes", "UTC\n", "\0", "\ud800", "\u0667", [[]],
               {"a": "b"}]
        self.enterContext(mock.patch.object(plan, "checked_seed", json.dumps))
        self.enterContext(mock.patch.object(plan.admin, "hash_of", str))
        accepted = 0
        for change in [{key: value} for key in plan.HOST_KEYS for value in odd] + [{}] * 90:
            seed = fields.load(SEED, "the seed")
            seed["host"] |= {key: random.choice(values) for key, values in valid.items()}
            seed["nodes"][0]["host"] |= change
            try:
                p = plan.from_seed(json.dumps(seed).encode(), disks.scan())
            except host.Failure:
                continue
            accepted += 1
            self.assertEqual(network.parse(fields.load(fields.dump(p.net.record()), "the network")), p.net)
            self.assertIn(p.time_zone, ("UTC", "Asia/Tokyo"))
            text = "".join(network.render(p.net).values())
            self.assertEqual((text.count("\nAddress="), text.count("Bridge=br0"), text.count("DHCP")),
                             (1, p.net.bridge, 0), seed)
        self.assertGreater(accepted, 10)

    def test_machine_matches_exactly_one_node(self):
        with self.refused("matches 0 nodes"):
            self.plan("34:01", "34:99")
        host.write("/sys/class/dmi/id/product_serial", "PC2X41")
        with self.refused("matches 2 nodes"):
            self.plan()
        self.assertEqual(self.plan("34:01", "34:99").name, "n2")

    def test_invalid_seeds(self):
        for old, new, reason in (("01" * 32, "short", "64 hexadecimal"), ("disk: /", "dsik: /", "unknown field 'dsik'"),
                                 ("disk: /dev/nvme0n1", "", "disk is missing"), ("prefix: 24", "", "prefix is missing"),
                                 ("ssh-keys", "#", "no login"), ("enp2s0", "eth9", "eth9 does not exist"),
                                 ("secret: ", "secret: a: ", "check line 2$"), (SEED, "[]", "must be a mapping"),
                                 (SEED, "nodes: x", "a node must be")):
            with self.refused(reason):
                self.plan(old, new)

    def test_seed_is_checked_without_its_machines(self):
        shutil.rmtree(host.path("/sys"))
        for encoding in ("utf-8", "utf-8-sig", "utf-16"):
            self.assertEqual(plan.check_seed(SEED.replace("\n", "\r\n").encode(encoding)), ["n1", "n2", "n3"])
        for old, new, reason in (("erase: true", "erase: yes", "node n3: erase"), ("01" * 32, "short", "^secret must"),
                                 ("PC2X42", "PC2X41", "n2 and n3 match the same"), ("12.2:", "13.2:", "n2: gateway"),
                                 ("interfaces", "#", "node n2: interfaces"), (", host:", "} #", "matches no machine")):
            with self.refused(reason):
                plan.check_seed(SEED.replace(old, new).encode())

    def test_kedge_seed_names_the_check(self):
        file = host.path("/seed.yaml")
        for text in ("nodes: [x, {host: {}}]", SEED):
            file.write_text(text)
            self.assertIn("deploy/os/kedge-os check-seed", real_attempt(KEDGE, "seed", "--dry-run", file).stderr)
        done = real_attempt("env", "PATH=" + os.path.dirname(KEDGE), ROOT / "deploy/os/kedge-os", "check-seed", file)
        self.assertIn("installs n1, n2, n3", done.stdout, done.stderr)

    def test_disk_needs_its_drivers_in_the_initrd(self):
        device = host.path("/sys/devices")
        for module in ("built_in", "bridge", "nvme"):
            host.write(f"/sys/module/{module}/" + ("uevent" if module == "built_in" else "initstate"), "")
            device /= "child"
            (device / "driver").mkdir(parents=True)
            (device / "driver/module").symlink_to(host.path("/sys/module/" + module))
        host.path("/sys/block").mkdir()
        host.path("/sys/block/nvme0n1").symlink_to(device / "nvme0n1")
        host.write(disks.BOOT_DRIVERS, "nvme\n")
        with self.refused("cannot boot.*--drivers bridge$"):
            self.plan()
        host.write(disks.BOOT_DRIVERS, "bridge\nnvme\n")
        self.plan()

    def test_interface_without_firmware(self):
        self.replies["ip link set enp2s0 up"] = None
        with self.refused("enp2s0 cannot start.*firmware"):
            self.plan()

    def boot_with(self, **cards):
        """Takes and returns the last digit of each interface's MAC address."""
        net = host.path("/sys/class/net")
        shutil.rmtree(net)
        shutil.rmtree(host.path("/run"))
        for name, digit in cards.items():
            host.write(f"/sys/class/net/{name}/device", "")
            host.write(f"/sys/class/net/{name}/address", f"52:54:00:12:34:0{digit}")
        self.replies["ip link set dev"] = lambda argv: str((net / argv[4]).rename(net / argv[6]))
        network_change.restore()
        return {name: int(mac[-1]) for name, mac in host.interfaces().items()}

    def test_interfaces_keep_their_names(self):
        usual = {"enp1s0": 1, "enp2s0": 2}
        self.assertEqual(self.boot_with(enp2s0=1, enp3s0=2), usual)
        self.assertEqual(self.boot_with(enp1s0=2), {"enp2s0": 2})
        for _ in range(2):
            self.assertEqual(self.boot_with(enp1s0=3, enp2s0=1, enp3s0=2), usual | {"nic525400123403": 3})
        for unchanged in ({"eth0": 1, "own": 2}, {"enp5s0": 1, "enp6s0": 1}, usual, usual | {"enp1s0": 4}):
            self.assertEqual(self.boot_with(**unchanged), unchanged)
        self.assertEqual(self.boot_with(enp2s0=4, enp1s0=2), usual | {"enp1s0": 4})

    def test_bridge_keeps_its_mac_address_after_a_renumbering(self):
        host.write(network.SAVED, json.dumps(LAN | {"bridge": True}))
        for cards, mac in (({"enp1s0": 2, "enp2s0": 1}, "52:54:00:12:34:01"), ({}, "")):
            self.boot_with(**cards)
            self.assertEqual(host.setting(network_change.NETWORKD + "/50-kedge-br0.netdev", "MACAddress"), mac)

    def test_a_replacement_after_a_renumbering_gets_the_name(self):
        self.boot_with(enp2s0=1, enp3s0=2)
        self.assertEqual(self.boot_with(enp2s0=5, enp3s0=6), {"enp1s0": 5, "enp2s0": 6})
        self.assertIn("34:05\n[Link]\nName=enp1s0", host.read("/run/systemd/network/10-kedge-enp1s0.link"))

    def test_image_and_quickstart_have_what_the_package_recommends(self):
        recommended = re.search(r"Recommends: (.*(?:\n .*)*)", (ROOT / "debian/control").read_text())[1]
        recommended = set(re.split(r",\s+", recommended))
        image = {name.removesuffix("t64") for name in (ROOT / "deploy/os/packages").read_text().split()}
        self.assertEqual(recommended - image, set())
        quickstart = re.search(r"run_packages=\(([^)]*)", (ROOT / "deploy/install-deps.sh").read_text())[1]
        tools = re.search(r"\n (smartmontools,.*?)\nRecommends", (ROOT / "debian/control").read_text(), re.S)[1]
        needed = recommended | set(re.split(r",\s+", re.sub(r"#.*\n| netavark[^,]*,", "", tools)))
        self.assertEqual(needed - set(quickstart.split()),
                         {"smartmontools", "wireguard-tools", "libguestfs0", "libguestfs-xfs", "xfsprogs"})

    def test_disk_must_be_named_exactly(self):
        self.devices += [block_device("sdc", "TWIN", size=1 << 30), block_device("sdd", "TWIN")]
        for name, reason in (("", "matches 0"), ("/dev/nvme*", "matches 0"), ("012", "matches 0"),
                             ("/dev/sda1", "matches 0"), ("TWIN", "matches 2"), ("STICK", "holds the installer"),
                             ("/dev/sdc", "too small")):
            with self.refused(reason):
                disks.select(disks.scan(), name)

    def test_data_needs_erase_and_a_stable_name(self):
        self.used.add("/dev/nvme0n1")
        with self.refused("set erase: true"):
            self.plan()
        with self.refused("another disk at each boot"):
            self.plan("/dev/nvme0n1", "/dev/nvme0n1\n  erase: true")
        host.path("/dev/disk/by-id").mkdir(parents=True)
        host.path("/dev/disk/by-id/x").symlink_to("../../nvme0n1")
        for name in ("0123", "/dev/disk/by-id/x"):
            self.assertEqual(self.plan("/dev/nvme0n1", name + "\n  erase: true").disk.path, "/dev/nvme0n1")

    def test_seed_never_erases_a_node(self):
        self.devices[2] = block_device("nvme0n1", "0123", disks.DATA)
        host.write(f"/run/kedge-os/{disks.DATA}/log/journal", "")
        host.write("/run/kedge-os/seed/seed.yaml", SEED.replace("/dev/nvme0n1", "0123\n  erase: true"))
        with mock.patch("builtins.input", side_effect=["/dev/sdb", EOFError]), self.assertRaises(EOFError), \
                contextlib.redirect_stdout(io.StringIO()) as output:
            install.install()
        self.assertRegex(output.getvalue(), "(?s)never overwrites.*another Kedge installation")
        self.assertNotIn("systemd-repart", str(self.calls))

    def interview(self, *last):
        answers = ["/dev/sdb", "enp1s0", "10.0.12.1", "", "", "", "", "", "enp1s0", "10.0.12.1/24", "", "", "ntp1", "",
                   "br0", "yes", "Tokyo", "Asia/Tokyo", "", "N 1", "n1"]
        with mock.patch("builtins.input", side_effect=[*answers, *last]), \
                mock.patch("getpass.getpass", side_effect=["short", "a" * 12, "b" * 12, "c" * 12, "c" * 12]):
            return questions.interview(disks.scan())

    def test_questions_repeat_and_need_consent(self):
        p = self.interview(TOKEN[:-1], TOKEN, "erase")
        self.assertEqual((p.name, p.disk.path, p.token, p.seed), ("n1", "/dev/sdb", TOKEN, ""))
        self.assertEqual((p.net.device, p.net.ntp, p.time_zone, p.admin), ("br0", ["ntp1"], "Asia/Tokyo", ""))
        p = self.interview("new", "shop", "erase")
        self.assertEqual(json.loads(p.seed)["cluster"], "shop")
        self.assertIn("$argon2id$", p.admin)
        with self.refused("no disk was changed"):
            self.interview("later", "yes")

    def test_invalid_networks(self):
        for key, value in (("address", "10.0.12.0/24"), ("address", "10.0.12.300/24"), ("gateway", "10.0.13.1"),
                           ("vlan", "4095"), ("mtu", "x"), ("ntp", "a\nDHCP=yes"), ("bond", "rr"), ("dns", [[]]),
                           ("interfaces", []), ("interfaces", ["a", "a"]), ("interfaces", "en*"),
                           ("address", "dhcp"), ("bridge", "br0"), ("bridge-vlans", "7")):
            with self.refused(key):
                network.parse(LAN | {key: value})
        for vlans in ("0", "4095", "9-2", "1-4095", "1,2"):
            with self.refused("bridge-vlans.*invalid"):
                network.parse(LAN | {"bridge": "true", "bridge-vlans": vlans})

    def test_vlan_on_a_bond(self):
        files = network.render(network.parse(LAN | {"interfaces": ["a", "b"], "vlan": "7"}))
        self.assertEqual([name for name, text in files.items() if "Address=" in text], ["50-kedge-vlan7.network"])
        self.assertIn("VLAN=vlan7", files["50-kedge-bond0.network"])
        self.assertIn("Bond=bond0", files["50-kedge-b.network"])

    def move(self):
        network_change.apply(network.parse(LAN | {"address": "10.0.12.9/24"}), 90, False)

    def assert_address(self, ip):
        self.assertEqual(network.load(network.SAVED).ip, ip)
        self.assertEqual(host.setting(host.NODE_CONF, "listen"), ip + ":7443")
        self.assertEqual(host.setting(network_change.NETWORKD + "/50-kedge-enp1s0.network", "Address"), ip + "/24")

    def test_working_network_is_saved(self):
        self.move()
        self.assert_address("10.0.12.9")
        self.assertEqual(self.calls.count("systemctl restart systemd-networkd"), 1)

    def test_network_reverts_without_a_lease(self):
        for lost in ({"quorum": False}, {"stale": True}, {"nodes": [self.node | {"state": "suspect"}]}):
            expiry = self.now + 5
            self.replies["kedge status --json"] = lambda _: json.dumps(self.view | (lost if self.now > expiry else {}))
            with self.refused("did not regain its lease"):
                self.move()
            self.assert_address("10.0.12.1")

    def test_network_reverts_with_a_lease_but_no_lan(self):
        self.replies["arping"] = None
        with self.refused("10.0.12.254 did not respond"):
            self.move()
        self.assert_address("10.0.12.1")
        self.assertIn("kedge node drain --timeout 10s", self.calls)

    def test_bridge_is_saved_only_with_its_port(self):
        bridged = network.parse(LAN | {"bridge": "true"})
        host.write("/sys/class/net/enp1s0/upper_enp1s0.20", "")
        host.write("/sys/class/net/enp1s0.20/uevent", "DEVTYPE=vlan")
        with self.refused("enp1s0 did not join br0"):
            network_change.apply(bridged, 90, True)
        self.assert_address("10.0.12.1")
        host.write("/sys/class/net/br0/brif/enp1s0", "")
        network_change.apply(bridged, 90, True)
        self.assertEqual([call.split()[-1] for call in self.calls if "link del" in call], ["br0", "enp1s0.20"])

    def test_address_of_another_machine(self):
        self.replies["arping -D"] = "Unicast reply from 10.0.12.9"
        with self.refused("another machine"):
            self.move()
        self.assertNotIn("kedge node drain", self.calls)

    def test_network_reverts_after_a_power_cut(self):
        self.replies["arping -qf"] = mock.Mock(side_effect=SystemExit)
        self.assertRaises(SystemExit, self.move)
        self.assertIn("10.0.12.9", host.read(host.NODE_CONF))
        shutil.rmtree(host.path("/run"))
        network_change.restore()
        self.assert_address("10.0.12.1")

    def test_refused_drain_changes_nothing(self):
        self.replies["kedge node drain"] = None
        with self.refused("--force"):
            self.move()
        self.assertEqual(self.calls[-1], "kedge node drain")

    def test_console_keeps_alerts_as_text(self):
        self.replies["kedge status --check"] = "WARNING \\e\x1b[2J"
        console.publish()
        console.publish()
        self.assertIn("Health   WARNING \\\\e[2J\nLog in   ssh root@10.0.12.1", host.read(console.ISSUE))
        self.assertEqual(self.calls.count("agetty --reload"), 1)

    def test_console_has_the_words_of_a_terminal(self):
        for api, plain in re.findall(r'{"(.* may fail.*)", "(.*)"}', (ROOT / "cli/output/wording.c").read_text()):
            self.replies["kedge status --check"] = api
            console.publish()
            self.assertIn(plain, host.read(console.ISSUE))
        self.assertIn("survive", host.read(console.ISSUE))

    def test_accounts_of_the_package_have_fixed_ids(self):
        fixed, packaged = (set(re.findall(r"(?m)^[ug] (\S+)", (ROOT / name).read_text()))
                           for name in ("deploy/os/accounts.conf", "debian/kedge.sysusers"))
        self.assertEqual(packaged - fixed, set(), "add these to deploy/os/accounts.conf")


if __name__ == "__main__":
    harness.main()
