#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The installer on used disks, with a stick that was left in, and what it leaves for the first boot."""
import contextlib
import io
import json
import os
import re
import shlex
import ssl
import subprocess
import unittest
import urllib.request
from unittest import mock

import test_host_image
from test_host_image import SEED, TOKEN, block_device, harness, real_attempt
from kedge_os import admin, disks, host, install, plan, questions

HASH, ESP_UUID = "ab" * 32, "0fc63daf-8483-4772-8e79-3d69d8477de4"
ENTRY = f"Boot000A* Kedge\tHD(1,GPT,{ESP_UUID},0x800,0x200000)/File(\\EFI\\systemd\\systemd-bootx64.efi)\n"
OTHERS = "BootOrder: 0001\nBoot0001* Kedge\tHD(1,GPT,11111111-8483-4772-8e79-3d69d8477de4,0x800,0x200000)\n"
ERASING = SEED.replace("/dev/nvme0n1", "0123\n  erase: true")
GUIDE = (test_host_image.ROOT / "docs/guides/host-image.md").read_text()
JOINING = re.search(r"```text\n(host:.*?)```", GUIDE, re.S)[1]
PASSWORD = re.search(r"password: (.*)}", SEED)[1]


class Recorded(unittest.TestCase):
    set_up_host, run_unit = test_host_image.HostImage.setUp, None
    attempt, refused = test_host_image.HostImage.attempt, test_host_image.HostImage.refused

    def setUp(self):
        self.set_up_host()
        self.devices[0] = block_device("sda", "STICK", "KEDGE-SEED", "installer-esp", "installer-root",
                                       "installer-verity", below=[{"path": disks.ROOT}])
        self.entries = OTHERS + ENTRY
        self.replies = {"lsblk -no PARTUUID": ESP_UUID, "efibootmgr --verbose": lambda _: self.entries,
                        "efibootmgr --create": lambda _: setattr(self, "entries", OTHERS + ENTRY) or "",
                        "systemd-repart --empty=force --dry-run=no": self.partition, "bootctl": self.add_loader,
                        **self.replies}
        host.write("/proc/cmdline", "roothash=" + HASH)
        host.write("/run/kedge-os/stick/kedge.efi", "roothash=" + HASH)
        host.write("/dev/nvme0n1", "")

    def partition(self, _=None):
        self.used.add("/dev/nvme0n1")
        self.devices[2] = block_device("nvme0n1", "0123", disks.ESP, "kedge_" + host.version(),
                                       "verity_" + host.version(), disks.DATA)
        return ""

    def add_loader(self, _=None):
        for name in (disks.LOADER, "/EFI/Linux/kedge_1+2-1.efi"):
            host.write(f"/run/kedge-os/{disks.ESP}{name}", "")
        return ""

    def install(self, seed=ERASING, presses_enter=False):
        """Returns the output, up to the first question."""
        self.calls.clear()
        host.write("/run/kedge-os/seed/seed.yaml", seed)
        with mock.patch("builtins.input", side_effect=EOFError), contextlib.suppress(EOFError), \
                mock.patch.object(install, "is_interrupted", return_value=presses_enter), \
                contextlib.redirect_stdout(io.StringIO()) as output:
            install.install()
        return output.getvalue()

    def called(self, start):
        return [call for call in self.calls if call.startswith(start)]

    def assert_untouched(self, output, reason):
        self.assertRegex(output, reason)
        self.assertNotRegex(str(self.calls), "--dry-run=no|reboot")


class Disks(Recorded):
    def add_lvm(self):
        pool = {"path": "/dev/mapper/pve-tpool", "children": [{"path": "/dev/mapper/pve-vm", "fstype": "ntfs"}]}
        self.devices[2] = block_device("nvme0n1", "0123", None, below=[
            {"path": "/dev/mapper/pve-" + name, "children": [pool]} for name in ("tmeta", "tdata")])
        self.used.add("/dev/nvme0n1")

    def test_volumes_are_released_from_the_top(self):
        self.add_lvm()
        self.assertIn("HAS DATA: ntfs", self.install(""))
        self.assertIn("Kedge is installed", self.install())
        self.assertEqual(re.findall(r"pve-\w+|--dry-run=\w+|--bootnext \w+|reboot", str(self.calls)),
                         ["pve-vm", "pve-tpool", "pve-tmeta", "pve-tdata", "--dry-run=yes", "--dry-run=no",
                          "--bootnext 000A", "reboot"])
        state = "/run/kedge-os/data/lib/kedge-os"
        self.assertIn(host.setting(disks.LAYOUT + "/0.conf", "UUID") + " /efi", host.read(state + "/etc/fstab"))
        for name, mode in ((admin.PENDING, 0o600), ("/root", 0o700), ("/etc", 0o755)):
            self.assertEqual(host.path(state + name).stat().st_mode & 0o777, mode)
        self.assertNotIn(PASSWORD, host.read(state + admin.PENDING) + host.read(state + "/etc/kedge/seed.yaml"))

    def test_nothing_is_erased_unless_all_checks_pass(self):
        self.add_lvm()
        for command in ("dmsetup", "dd", "ssh-keygen", "systemd-repart --empty=force --dry-run=yes"):
            with mock.patch.dict(self.replies, {command: None}):
                self.assert_untouched(self.install(), "No disk was changed")
        host.path("/dev/nvme0n1").unlink()
        self.assert_untouched(self.install(), "cannot be opened")
        host.write("/run/kedge-os/stick/kedge.efi", "")
        self.assert_untouched(self.install(), "kedge.efi is damaged")
        self.devices[2]["ro"] = True
        self.assert_untouched(self.install(), "is read-only")

    def test_interrupted_installation_is_repeated(self):
        self.partition()
        host.write(f"/run/kedge-os/{disks.ESP}/EFI/Linux/kedge_1.efi", "")
        self.assertIn("Kedge is installed", self.install(SEED))

    def test_node_that_cannot_boot_is_neither_started_nor_erased(self):
        self.partition()
        with mock.patch.dict(self.replies, {"mount -o ro,norecovery": None}):
            self.assert_untouched(self.install(), "node that cannot boot")
        host.write(f"/run/kedge-os/{disks.DATA}/lib/kedge/kedge.conf", "")
        self.assert_untouched(self.install(), "node that cannot boot")

    def test_stick_that_was_left_in_starts_the_node(self):
        self.partition()
        self.add_loader()
        for self.entries, n_created in ((OTHERS + ENTRY, 0), (OTHERS, 1)):
            self.assertIn("already installed", self.install())
            self.assertEqual(self.calls[-2:], ["efibootmgr --bootnext 000A", "systemctl reboot"])
            self.assertEqual((len(self.called("efibootmgr --create")), self.called("systemd-repart")), (n_created, []))
        self.assert_untouched(self.install(presses_enter=True), "HAS DATA: Kedge\n")
        self.entries, self.replies["efibootmgr --create"] = OTHERS, ""
        self.assert_untouched(self.install(), "remove the stick")
        with self.refused("never overwrites"):
            plan.from_seed(ERASING.encode(), disks.scan())

    def test_countdown_ends_or_is_interrupted(self):
        keyboard, terminal = os.openpty()
        with open(keyboard, "wb", buffering=0) as keys, open(terminal, encoding="utf-8") as stdin, \
                mock.patch("sys.stdin", stdin):
            self.assertFalse(install.is_interrupted(0))
            with mock.patch("termios.tcflush", lambda *_: keys.write(b"\n")):
                self.assertTrue(install.is_interrupted(60))


class Settings(Recorded):
    def test_time_is_shown_and_corrected(self):
        self.assertRegex(self.install(""), r"clock shows \d{4}-\d\d-\d\d \d\d:\d\d UTC")
        with mock.patch("builtins.input", side_effect=["", "noon", "2027-01-01 09:00"]):
            questions.ask_time("Asia/Tokyo")
            self.assertEqual(self.called("date"), [])
            questions.until_valid(lambda: questions.ask_time("Asia/Tokyo"))
        self.assertEqual(self.calls[-2:], ["date --set=@1798761600", "hwclock --systohc --utc --noadjfile"])

    def test_only_the_first_node_creates_the_admin(self):
        self.assertEqual([bool(node.admin) for node in plan.read_nodes(SEED.encode())[0]], [True, False, False])
        self.assertEqual(plan.from_seed(SEED.replace("admin:", "#").encode(), disks.scan()).admin, "")

    def test_seed_of_a_site_can_replace_one_node(self):
        p = plan.from_seed(SEED.replace("{name: n1,", f'{{name: n1, zone: a, join: "{TOKEN}",').encode(), disks.scan())
        self.assertEqual((p.token, p.seed, p.admin, p.join_options),
                         (TOKEN, "", "", "--name n1 --listen 10.0.12.1:7443 --zone a"))

    def test_invalid_seeds(self):
        joining = JOINING.replace("TOKEN", TOKEN)
        for seed, reason in ((JOINING, "join is invalid"), (joining.replace(TOKEN, ""), "join is missing"),
                             (joining.replace("name: n2", "name: n 2"), "name"),
                             (joining + '  - {name: n3, listen: "10.0.12.3:7443"}', "cluster"),
                             (SEED.replace(", host:", f', join: "{TOKEN}", host:'), "same join token"),
                             (SEED.replace(PASSWORD, "short"), "admin: the password is too short"),
                             (SEED.replace("{password:", "{password-hash:"), "admin: password-hash is invalid"),
                             (SEED.replace("{password:", "{name:"), "admin: ")):
            with self.refused(reason):
                plan.check_seed(seed.encode())


class FirstBoot(Recorded):
    """With real nodes."""

    def setUp(self):
        self.c = self.enterContext(harness.NoGuests(1, name="FirstBoot", spare=1))
        super().setUp()

    def log_in(self, password):
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        request = urllib.request.Request(f"https://{self.c.node(1).listen}/v1/session",
                                         json.dumps({"user": "admin", "password": password}).encode(),
                                         {"Content-Type": "application/json", "X-Kedge-CSRF": "1"})
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=context))
        with contextlib.suppress(OSError), opener.open(request, timeout=30) as response:
            return json.load(response)
        return None

    def create_admin(self, password):
        host.write(admin.PENDING, admin.parse({"password": password}))
        with mock.patch.object(host, "attempt", lambda _, *argv, stdin="": real_attempt(
                test_host_image.KEDGE, *argv, "--dir", self.c.node(1).dir, stdin=stdin)):
            self.c.wait_for(lambda: not admin.try_to_create(), 60, "the admin")
            admin.create()
        self.assertFalse(host.path(admin.PENDING).exists())

    def test_admin_logs_in_and_is_never_replaced(self):
        self.create_admin("für zwölf Zeichen")
        self.create_admin("another password")
        self.assertEqual(self.c.wait_for(lambda: self.log_in("für zwölf Zeichen"), 60, "a login")["role"], "admin")
        self.assertIsNone(self.log_in("another password"))

    def test_seed_joins_with_the_command_of_the_unit(self):
        node = self.c.node(2)
        seed = JOINING.replace("TOKEN", self.c.token(1)).replace("10.0.12.2:7443", node.listen)
        nodes, for_kedge = plan.read_nodes(seed.encode())
        install.write_settings(plan.Plan("n2", disks.scan()[2], test_host_image.network.parse(test_host_image.LAN), "",
                                         [], **plan.membership_of(nodes[0], for_kedge)), "/state", "uuid")
        unit = (test_host_image.ROOT / "deploy/os/root/usr/lib/systemd/system/kedge-os-join.service").read_text()
        command = re.search("ExecStart=(.*)", unit)[1].replace("$$", "$").replace("/var/lib/kedge", node.dir)
        subprocess.run(shlex.split(command.replace("/etc/", f"{host.path('/state/etc')}/")), check=True, env={
            "PATH": os.path.dirname(test_host_image.KEDGE) + ":/usr/bin:/bin", "KEDGE_DIR": node.dir,
            "OPTIONS": host.setting("/state/etc/kedge/join-options", "OPTIONS")})
        self.assertIn(("n2", node.listen), [(n["name"], n["address"]) for n in self.c.status()["nodes"]])
        self.assertEqual(list(host.path("/state/etc/kedge").iterdir()), [])


if __name__ == "__main__":
    harness.main()
