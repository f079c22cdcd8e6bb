#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A VM's identity, a boot from an ISO for once, and new logins through the guest agent."""
import base64
import json
import pathlib
import struct
import subprocess

import yaml

import harness
import previous_release
import stand_ins
import test_previous_release
from test_hardware import arguments, define, devices, kill, move, option

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f example"
PASSWORD = "corr3ct: h\u00f6rse"
SMBIOS = {"manufacturer": "Example, Inc.", "product": "LabelBox", "sku": "LB-200"}
# A boot sector that prints <NAME>, and reboots when it reads a character.
SECTOR = """.code16
    mov $0x3f8, %dx
    .irp byte, TEXT
    mov $\\byte, %al; out %al, %dx
    .endr
    sti
1:  hlt; mov $0x3fd, %dx; in %dx, %al; test $1, %al; jz 1b
    mov $0xcf9, %dx; mov $6, %al; out %al, %dx
.org 510; .word 0xaa55
"""


def boot_sector(work: pathlib.Path, name: str) -> bytes:
    text = ", ".join(map(str, f"<{name}>".encode()))
    subprocess.run("as --32 -o sector.o && objcopy -O binary sector.o sector", shell=True,
                   input=SECTOR.replace("TEXT", text), text=True, cwd=work, check=True)
    return (work / "sector").read_bytes()


def el_torito(sector: bytes) -> bytes:
    """An ISO image with only a boot record, a catalog and @sector."""
    validation = struct.pack("<H26xHH", 1, -(1 + 0xaa55) & 0xffff, 0xaa55)
    blocks = {16: b"\1CD001\1", 17: b"\0CD001\1EL TORITO SPECIFICATION".ljust(71, b"\0") + struct.pack("<I", 19),
              18: b"\xffCD001\1", 19: validation + struct.pack("<B5xHI", 0x88, 4, 20), 20: sector}
    return b"".join(blocks.get(i, b"").ljust(2048, b"\0") for i in range(512))


class Identity(harness.ClusterCase):
    slow = True
    nodes = 1

    def seen(self, vm: str) -> tuple[list[str], str]:
        self.c.command(1, "vm", "start", vm)
        args = arguments(self.c, vm)
        return ([disk["serial"] for disk in devices(args, "virtio-blk-pci")],
                option(args, "-smbios") if "-smbios" in args else "")

    def test_a_restore_keeps_it_and_a_clone_does_not(self) -> None:
        c, disks = self.c, [stand_ins.disk("root", serial="DISK+47.11"), stand_ins.disk("data")]
        identity = (["DISK+47.11", "data"], "type=1,manufacturer=Example,, Inc.,product=LabelBox,sku=LB-200")
        define(c, "box", disks=disks, smbios=SMBIOS, run=False)
        self.assertEqual(self.seen("box"), identity)
        c.command(1, "snapshot", "create", "box", "good")
        self.assertIsNone(c.vm(1, "box")["next_start"])
        c.command(1, "vm", "set", "box", "disks.root.serial=", "smbios.sku=other")
        self.until(lambda: c.vm(1, "box")["next_start"] == "disks.serial, smbios", "both changes are pending")
        self.assertEqual(c.kedge(1, "vm", "show", "box")["vm"]["disk_serials"], ["root", "data"])
        c.command(1, "vm", "clone", "box@good", "copy")
        self.assertEqual(self.seen("copy"), (["root", "data"], ""))
        for vm in ("copy", "box"):
            kill(c, vm)
        c.command(1, "vm", "erase", "box", "--after", "0", "--yes")
        self.until(lambda: not [v for v in c.status()["volumes"] if v["name"].startswith("box.")], "it is erased")
        c.command(1, "restore", "box@good")
        self.assertEqual(self.seen("box"), identity)
        self.assertEqual([d.get("serial") for d in yaml.safe_load(c.command(1, "get", "vm", "box").stdout)["disks"]],
                         ["DISK+47.11", None])
        kill(c, "box")


class Definitions(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(1, name=cls.__name__)

    def test_unusable_identities_are_refused(self) -> None:
        for serial, expected in (("a b", "may contain only"), ("data", "another disk"), ("cidata", "cloud-init disk"),
                                 ("x" * 21, "20")):
            vm = stand_ins.vm("bad", disks=[stand_ins.disk("root", serial=serial), stand_ins.disk("data")])
            self.assertIn(expected, self.c.apply(1, json.dumps(vm), False).stderr)
        vm = stand_ins.vm("bad", smbios={"product": "caf\u00e9"})
        self.assertIn("smbios.product must be printable", self.c.apply(1, json.dumps(vm), False).stderr)

    def test_a_restart_is_asked_for_only_if_it_helps(self) -> None:
        c = self.c

        def change(field: str, is_pending: bool) -> str:
            done = c.command(1, "vm", "set", "web", field)
            self.assertEqual("restart is required" in done.stdout, is_pending, done.stdout)
            self.until(lambda: c.kedge(1, "vm", "show", "web")["vm"]["state"] == "running", "it runs")
            c.command(1, "vm", "set", "web", "cpu=baseline")  # always pending, so the report is a new one
            self.until(lambda: "cpu" in str(c.vm(1, "web")["next_start"]), "the node has compared it")
            self.assertEqual(c.vm(1, "web")["next_start"], "cpu, cloud-init" if is_pending else "cpu")
            c.command(1, "vm", "set", "web", "cpu=host")
            c.command(1, "vm", "restart", "web", "--hard", "--wait")
            return done.stderr

        c.apply(1, json.dumps(stand_ins.vm("web")), True, "--wait")
        self.assertNotIn("keeps", change("login.ssh-keys=" + KEY, True))  # its first cloud-init disk
        self.assertIn("kedge vm password web", change("login.user=otto", False))
        self.assertIn("kedge vm password web", change("cloud-init.user-data=#cloud-config\npassword: x\n", False))
        self.assertNotIn("keeps", change("cloud-init.meta-data=instance-id: second\n", True))


class BootOnce(harness.ClusterCase):
    slow = True
    nodes = 3

    def boots(self) -> list[str]:
        """Of the VM's present node."""
        log = pathlib.Path(self.c.node(self.c.vm(1, "web")["node"] or 1).console_log("web"))
        return [part.split(">")[0] for part in (log.read_text("latin-1") if log.exists() else "").split("<")[1:]]

    def causes(self, expected: str, *command: str, text: str = "") -> None:
        before = self.boots()
        self.c.command(1, *command, text=text, check=not text)
        self.c.wait_for(lambda: self.boots() != before and self.boots(), harness.BOOT_S, "the guest boots")
        self.assertEqual(self.boots()[-1], expected)
        self.assertEqual(self.c.kedge(1, "vm", "show", "web")["vm"].get("boot_image"),
                         "rescue" if expected == "CD" else None)

    def test_the_next_boot_is_from_the_disk(self) -> None:
        c, work = self.c, pathlib.Path(self.c.root)
        (work / "disk.raw").write_bytes(boot_sector(work, "HD").ljust(1 << 20, b"\0"))
        (work / "rescue.iso").write_bytes(el_torito(boot_sector(work, "CD")))
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        c.command(1, "image", "add", "system", str(work / "disk.raw"))
        c.command(1, "image", "add", "rescue", str(work / "rescue.iso"))
        define(c, "web", run=False, disks=[{"name": "root", "size": "4MiB", "image": "system", "nodes": ["n1", "n2"]}],
               **{"on-shutdown": "stop"})
        definition = c.command(1, "get", "vm", "web").stdout
        self.assertIn("not found", c.refusal(1, "vm", "start", "web", "--cdrom", "absent").stderr)
        self.causes("CD", "vm", "start", "web", "--cdrom", "rescue")
        self.assertIn("vm restart web --cdrom", c.refusal(1, "vm", "start", "web", "--cdrom", "rescue").stderr)
        self.assertIn("vm restart web", c.refusal(1, "image", "rm", "rescue").stderr)
        self.assertIsNone(c.vm(1, "web")["next_start"])
        self.causes("HD", "vm", "console", "web", "--timeout", "2s", text="x")  # the guest reboots
        self.causes("CD", "vm", "restart", "web", "--hard", "--cdrom", "rescue")
        move(c, "web", "n2" if c.vm(1, "web")["node"] == "n1" else "n1")
        self.assertEqual(c.kedge(1, "vm", "show", "web")["vm"]["boot_image"], "rescue")
        kill(c, "web")
        self.assertEqual(c.command(1, "get", "vm", "web").stdout, definition)
        c.command(1, "image", "rm", "rescue")


class Failures(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(3, name=cls.__name__)

    def test_a_failover_ends_the_boot_and_the_health_check_does_not(self) -> None:
        c, iso = self.c, pathlib.Path(self.c.root, "rescue.iso")
        check = {"type": "agent", "interval": "1s", "timeout": "1s", "failures": 1, "start-period": "1s"}
        iso.write_bytes(el_torito(b""))
        c.command(1, "image", "add", "rescue", str(iso))
        disks = [stand_ins.disk("root", nodes=["n2", "n3"])]
        for vm in ("web", "control"):
            c.apply(1, json.dumps(stand_ins.vm(vm, run=False, disks=disks, ha={"check": check})), True, "--wait")
        c.command(1, "vm", "start", "web", "--cdrom", "rescue", "--wait")
        (rescuer,) = c.qemus("web")
        c.command(1, "vm", "start", "control")
        first = self.until(lambda: c.qemus("control"), "a VM with the same check runs")[0].pid
        self.until(lambda: {guest.pid for guest in c.qemus("control")} - {first}, "its check restarts it")
        self.assertEqual([guest.pid for guest in c.qemus("web")], [rescuer.pid])
        c.command(1, "vm", "kill", "control", "--wait")
        c.kill_node(int(rescuer.node[1:]))
        self.until(lambda: [guest for guest in c.qemus("web") if guest.node != rescuer.node], "it fails over")
        self.assertNotIn("boot_image", c.kedge(1, "vm", "show", "web")["vm"])
        c.command(1, "image", "rm", "rescue")


class Upgraded(test_previous_release.Upgrade):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = previous_release.Cluster(2, cls.__name__, on_tmpfs=True)

    def pending(self) -> str:
        """Returns the changes that wait for a start, apart from one that proves the report to be new."""
        c = self.c
        c.command(1, "vm", "set", "box", "cpu=baseline")
        fields = self.until(lambda: c.vm(1, "box")["next_start"], "the node has compared it")
        c.command(1, "vm", "set", "box", "cpu=host")
        self.until(lambda: c.vm(1, "box")["next_start"] != fields, "it has done so again")
        return fields.removeprefix("cpu")

    def test_a_guest_stays_the_same_machine(self) -> None:
        c = self.c
        disks = [stand_ins.disk(name, nodes=["n1"], replicas=1) for name in ("root", "a-name-of-over-20-characters")]
        define(c, "box", disks=disks, login={"ssh-keys": [KEY]}, **{"bios-serial": "SN,1"})
        before = arguments(c, "box")
        guest = c.qemus("box")[0].pid
        for i in (1, 2):
            self.upgrade(i, "1h")
            self.assertEqual(self.pending(), "")
            for words in (("set", "box", "smbios.sku=1"), ("set", "box", "disks.root.serial=1"),
                          ("restart", "box", "--cdrom", "rescue")):
                self.assertRegex(c.refusal(1, "vm", *words).stderr, "level|rollback window")
        for i in (1, 2):
            self.upgrade(i)
        self.until(lambda: c.command(1, "vm", "set", "box", "smbios.sku=1", "--dry-run"), "the level has risen")
        self.assertEqual((self.pending(), [q.pid for q in c.qemus("box")]), ("", [guest]))
        kill(c, "box")
        c.command(1, "vm", "start", "box")
        self.assertEqual(*((option(args, "-smbios"), [disk["serial"] for disk in devices(args, "virtio-blk-pci")])
                           for args in (before, arguments(c, "box"))))


class Logins(harness.ClusterCase):
    slow = True
    needs_linux = True
    nodes = 2

    def inside(self, script: str) -> str:
        return self.c.command(1, "vm", "exec", "till", "--", "/bin/busybox", "sh", "-c", script).stdout

    def test_a_password_and_a_key(self) -> None:
        c, key = self.c, pathlib.Path(self.c.root, "key.pub")
        key.write_text(KEY + "\n", "utf-8")
        c.create("mute")
        c.apply(1, c.with_agent(c.vm_yaml("till")))
        c.wait_for(lambda: self.inside("echo up"), harness.BOOT_S, "its agent responds")
        self.inside("mkdir -p /etc /otto; echo otto:x:0:0::/otto:/bin/sh >>/etc/passwd; rm -f /bin/chpasswd;"
                    "printf '#!/bin/sh\\ncat >>/changed\\n' >/bin/chpasswd; chmod +x /bin/chpasswd")
        for via in (1, 2):
            self.assertIn("user root", c.command(via, "vm", "password", "till", text=PASSWORD + "\n").stdout)
        self.assertEqual(self.inside("cat /changed"), "root:%s\n" % PASSWORD * 2)
        c.command(1, "vm", "password", "till", "--user", "otto", "--ssh-key", str(key))
        self.assertEqual(self.inside("cat /otto/.ssh/authorized_keys").strip(), KEY)
        refusal = c.refusal(1, "vm", "password", "till", "--user", "nobody", "--ssh-key", str(key))
        self.assertIn("nobody", refusal.stderr)
        self.assertIn("1 to 256", c.refusal(1, "vm", "password", "till", text="\n").stderr)
        self.assertIsNone(stand_ins.call(c.node(1), "vm.password", name="till", password="a\notto:b"))
        self.until(lambda: "--cdrom IMAGE" in c.refusal(1, "vm", "password", "mute", text=PASSWORD).stderr,
                   "a guest without an agent needs a rescue system")
        self.assertIn("vm.password", {entry["action"] for entry in c.kedge(1, "audit", "ls")["entries"]})
        for path in filter(pathlib.Path.is_file, pathlib.Path(c.root).rglob("*")):
            for secret in (PASSWORD.encode(), base64.b64encode(PASSWORD.encode())):
                self.assertFalse(secret in path.read_bytes(), path)


if __name__ == "__main__":
    harness.main()
