#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The hardware fields of a VM as definitions, and on guests that boot with BIOS."""
import functools
import hashlib
import http.server
import json
import pathlib
import signal
import socket
import subprocess
import threading
import time

import disks
import harness
import moves
import processes

VM = "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\n%s\n"
BIOS_BOOT = "21686148-6449-6E6F-744E-656564454649"


def make_disk(path, *types):
    pathlib.Path(path).write_bytes(bytes(2 << 20))
    subprocess.run(["sfdisk", "-q", path], check=True, text=True,
                   input="label: gpt\nfirst-lba: 64\n" + "".join("size=64, type=%s\n" % name for name in types))
    return path


class Definitions(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.NoGuests(1, name=cls.__name__)
        c.wait_for(c.has_room, 30, "the cluster is ready")
        make_disk(c.root + "/uefi", "U", "L")
        make_disk(c.root + "/hybrid", "U", BIOS_BOOT, "L")
        subprocess.run(["qemu-img", "convert", "-O", "qcow2", c.root + "/uefi", c.root + "/uefi.qcow2"], check=True)
        for name in ("uefi", "hybrid", "uefi.qcow2"):
            c.command(1, "image", "add", name, c.root + "/" + name)

    def show(self, vm):
        return self.c.kedge(1, "vm", "show", vm)["vm"]

    def refused(self, *args, text=""):
        return harness.only_error(self.c.refusal(1, *args, text=text))

    def test_uefi_is_detected_once_and_can_be_overridden(self):
        disk = "disks: [{name: root, size: 2MiB, image: %s}]"
        for vm, fields, firmware in (("raw", disk % "uefi", "uefi"), ("qcow2", disk % "uefi.qcow2", "uefi"),
                                     ("hybrid", disk % "hybrid", None),
                                     ("forced", disk % "uefi" + "\nfirmware: bios", None)):
            self.c.apply(1, VM % (vm, fields))
            self.assertEqual(self.show(vm)["firmware"], firmware, vm)
            self.assertEqual(bool(disks.volume(self.c, 1, vm + ".firmware")), bool(firmware), vm)
        for vm in ("raw", "forced"):
            self.c.command(1, "diff", "-f", "-", text=VM % (vm, disk % "uefi"))
        self.c.command(1, "diff", "-f", "-", text=VM % ("hybrid", disk % "hybrid" + "\ntpm: false"))

    def test_uefi_is_detected_in_a_download(self):
        class Quiet(http.server.SimpleHTTPRequestHandler):
            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=self.c.root))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        digest = hashlib.sha256(pathlib.Path(self.c.root, "uefi").read_bytes()).hexdigest()
        self.c.command(1, "image", "add", "fetched", "http://127.0.0.1:%d/uefi" % server.server_port, "--sha256",
                       digest, "--download", "cluster", timeout=300)
        self.c.apply(1, VM % ("fetched", "disks: [{name: root, size: 2MiB, image: fetched}]"))
        self.assertEqual(self.show("fetched")["firmware"], "uefi")

    def test_the_firmware_volume_follows_the_definition(self):
        c = self.c
        c.apply(1, VM % ("till", "firmware: uefi\ntpm: true\n"
                                 "disks: [{name: root, size: 1MiB, replicas: 1, nodes: [n1]}]"))
        volume = disks.volume(c, 1, "till.firmware")
        self.assertEqual((volume["vm"], volume["replicas_wanted"]), ("till", 1))
        text = c.command(1, "get", "vm", "till").stdout
        self.assertNotIn("name: firmware", text)
        self.assertNotIn("secure-boot", text)
        c.command(1, "diff", "-f", "-", text=text)
        c.command(1, "vm", "set", "till", "disks=[{name: root, size: 1MiB}, {name: data, size: 1MiB}]")
        c.command(1, "vm", "set", "till", "firmware=bios", "tpm=false")
        self.assertIsNone(disks.volume(c, 1, "till.firmware")["vm"])
        c.command(1, "vm", "set", "till", "firmware=uefi")
        again = disks.volume(c, 1, "till.firmware")
        self.assertEqual((again["id"], again["vm"]), (volume["id"], "till"))

    def test_the_firmware_volume_follows_the_first_volume(self):
        c = self.c
        text = VM % ("kiosk", "firmware: uefi\ndisks: [{name: root, size: 1MiB, replicas: 1}]")
        c.apply(1, text)
        c.apply(1, "kind: volume\nname: kiosk.root\nsize: 1MiB\nreplicas: 2\n")
        self.assertEqual(disks.volume(c, 1, "kiosk.firmware")["replicas_wanted"], 2)
        self.assertIn("cannot change", c.apply(1, "kind: volume\nname: kiosk.firmware\nsize: 8MiB\n", False).stderr)
        c.delete("kiosk")
        c.command(1, "volume", "rm", "kiosk.root")
        c.wait_for(lambda: disks.volume(c, 1, "kiosk.root") is None, 60, "the volume is deleted")
        self.assertIn("TPM of an earlier VM", c.apply(1, text, False).stderr)

    def test_a_reused_firmware_volume_is_reported(self):
        c = self.c
        for vm, fields in (("again", "disks: [{name: root, size: 1MiB}]"), ("diskless", "")):
            text = VM % (vm, "firmware: uefi\ntpm: true\n" + fields)
            self.assertNotIn("existing volume", c.apply(1, text).stdout)
            before = disks.volume(c, 1, vm + ".firmware")["id"]
            c.delete(vm)
            c.wait_for(lambda: not disks.volume(c, 1, vm + ".firmware")["vm"], 60, "the volume is unattached")
            notice = "attaches existing volume %s.firmware with its UEFI variables and TPM" % vm
            self.assertIn(notice, c.command(1, "diff", "-f", "-", text=text, check=False).stdout)
            self.assertIn(notice, c.apply(1, text).stdout)
            self.assertEqual(disks.volume(c, 1, vm + ".firmware")["id"], before)
            self.assertNotIn("existing volume", c.apply(1, text).stdout)

    def test_a_copy_of_a_tpm_is_reported(self):
        c = self.c
        c.apply(1, VM % ("vault", "firmware: uefi\ntpm: true\nnetworks: []\ndisks: [{name: root, size: 1MiB}]"))
        done = c.command(1, "vm", "clone", "vault", "twin", "--freeze", timeout=300)
        self.assertRegex(done.stderr, "^kedge: warning: the copy has the same TPM keys[^;]*\n$")
        c.command(1, "snapshot", "create", "vault", "one", timeout=300)
        self.assertIn("same TPM keys", c.kedge(1, "restore", "vault@one", "--as", "third", timeout=300)["warning"])

        copied = disks.volume(c, 1, "twin.firmware")["id"]
        c.command(1, "vm", "set", "twin", "firmware=bios", "tpm=false")
        c.command(1, "volume", "rm", "twin.firmware")
        c.wait_for(lambda: not disks.volume(c, 1, "twin.firmware"), 60, "the volume is deleted")
        c.command(1, "vm", "set", "twin", "firmware=uefi")
        self.assertNotEqual(disks.volume(c, 1, "twin.firmware")["id"], copied)
        self.assertNotIn("warning", c.kedge(1, "vm", "clone", "twin", "plain", timeout=300))

    def test_a_disk_called_firmware_is_not_taken_over(self):
        def state():
            row = disks.volume(self.c, 1, "old.firmware")
            content = pathlib.Path(disks.data(self.c, 1, "old.firmware")).read_bytes()
            return (self.c.command(1, "get", "vm", "old").stdout, row["id"], row["vm"],
                    hashlib.sha256(content).hexdigest())

        self.c.apply(1, VM % ("old", "disks: [{name: firmware, size: 4MiB, image: hybrid}]"), True, "--wait")
        image = pathlib.Path(self.c.root, "hybrid").read_bytes().ljust(4 << 20, b"\0")
        self.c.wait_for(lambda: state()[-1] == hashlib.sha256(image).hexdigest(), 30, "the disk has the image's data")
        before = state()
        self.assertIn("use another one for the disk", self.refused("vm", "set", "old", "firmware=uefi"))
        self.assertEqual(state(), before)

    def test_invalid_definitions(self):
        many = "disks: [%s]" % ", ".join("{name: d%d, size: 1MiB}" % i for i in range(16))
        for fields, reason in (("secure-boot: true", "secure-boot requires firmware: uefi"),
                               ("tpm: true", "tpm requires firmware: uefi"),
                               ("cdrom: [missing]", "image 'missing' not found"),
                               ("cdrom: [uefi.qcow2]", "add an ISO file"),
                               ("cdrom: [none, none, none]", "at most 2"),
                               ("boot-order: [disk, disk]", "lists disk twice"),
                               ("boot-order: [floppy]", "cdrom"),
                               ("devices: legacy\n" + many, "at most 4 disks and CD-ROM drives"),
                               ("firmware: uefi\n" + many, "at most 15 other disks")):
            self.assertIn(reason, self.refused("apply", "-f", "-", text=VM % ("bad", fields)))
        self.assertIn("at most 54", self.refused("apply", "-f", "-", text=VM % ("x" * 55, "firmware: uefi")))
        self.assertIn("--disk SIZE", self.refused("vm", "create", "bad", "--cdrom", "uefi"))
        self.assertIn("at most 2", self.refused("vm", "create", "bad", "--windows", *["--cdrom", "uefi"] * 3))

    def test_insert_and_eject(self):
        c = self.c
        c.command(1, "image", "add", "tools", c.root + "/hybrid")
        c.apply(1, VM % ("player", "cdrom: [hybrid, none]"))
        for command, drives in (("insert tools", ["hybrid", "tools"]), ("insert uefi", ["uefi", "tools"]),
                                ("eject uefi", ["none", "tools"]), ("insert tools", ["none", "tools"])):
            c.command(1, "vm", command.split()[0], "player", command.split()[1])
            self.assertEqual(self.show("player")["cdrom"], drives, command)
        self.assertIn("has no CD-ROM 'uefi'", self.refused("vm", "eject", "player", "uefi"))
        self.assertIn("kedge vm eject player", self.refused("image", "rm", "tools"))
        c.command(1, "vm", "eject", "player")
        c.command(1, "image", "rm", "tools")


class Guests(harness.ClusterCase):
    slow = True
    needs_linux = True
    nodes = 1
    namespaces = True

    def remove_a_disk(self):
        self.c.command(1, "vm", "set", "till", "disks=[{name: root, size: 8MiB}]", "--wait", timeout=300)
        self.assertIsNone(disks.volume(self.c, 1, "till.data")["vm"])

    def fail_to_freeze(self):
        """The guest has no agent."""
        c = self.c
        done = c.command(1, "snapshot", "create", "till", "tried", "--freeze", "--json", timeout=300)
        self.assertRegex(done.stderr, "kedge: warning: the freeze failed, so the point is only crash-consistent")
        result = json.loads(done.stdout)
        job = c.kedge(1, "job", "show", result["id"])["job"]
        self.assertEqual((job["state"], job["error"], job["warning"]), ("succeeded", None, result["warning"]))
        self.assertIn("warning: the freeze failed", c.command(1, "job", "ls").stdout)
        self.assertNotIn("warning", c.kedge(1, "snapshot", "create", "till", "plain", timeout=300))
        self.assertEqual([(p["frozen"], p["freeze_failed"]) for p in c.kedge(1, "snapshot", "ls", "till")["snapshots"]],
                         [(False, True), (False, False)])
        for noun in ("snapshot", "backup"):
            listed = c.command(1, noun, "ls", "till")
            self.assertRegex(listed.stdout, r"tried .* failed .*\n.*plain .* no ")
            self.assertIn("only crash-consistent", listed.stderr)
        pathlib.Path(c.root, "nas").mkdir()
        c.apply(1, "{kind: backup-target, name: nas, type: directory, path: %s/nas}\n---\n"
                   "{kind: backup-policy, name: frozen, target: nas, vms: [till], freeze: true}" % c.root)
        c.wait_for(lambda: "backup-at-risk" in [a["code"] for a in c.status(1)["alerts"]], 120, "the alert is raised")
        self.assertIn("at risk: the freeze failed", c.command(1, "backup", "ls").stdout)
        c.command(1, "backup-policy", "rm", "frozen")

    def test_only_the_guests_own_shutdown_stops_the_vm(self):
        c = self.c
        c.wait_for(c.has_room, 30, "the node has reported its disk")
        c.create("till", extra="on-shutdown: stop\nnetworks: []\n"
                               "disks: [{name: root, size: 8MiB}, {name: data, size: 1MiB}]\n")
        self.remove_a_disk()
        self.fail_to_freeze()
        c.command(1, "image", "add", "tools", make_disk(c.root + "/tools", "L"))
        self.assertIn("a restart is required: kedge vm restart till",
                      c.command(1, "vm", "insert", "till", "tools").stdout)
        c.wait_for(lambda: c.vm(1, "till")["next_start"] == "cdrom", 60, "the new drive waits for a start")
        first = c.qemu("till", 1).pid
        c.command(1, "vm", "restart", "till")
        second = c.wait_for(lambda: c.qemu("till", 1).pid != first and c.vm(1, "till")["state"] == "running"
                            and c.qemu("till", 1).pid, 120, "it starts after a requested shutdown")
        self.assertNotIn("restart", c.command(1, "vm", "eject", "till").stdout)
        c.wait_for(lambda: c.vm(1, "till")["next_start"] is None, 60, "the guest has its drive")
        c.command(1, "vm", "set", "till", "boot.cmdline=%s kedge.exit=1" % harness.CMDLINE)
        processes.send(second, signal.SIGTERM)  # libvirt reports this as a shutdown too
        c.wait_for(lambda: c.vm(1, "till")["want"] == "stopped", 120, "it stays off")
        last = c.console("till", 1)[-1]
        self.assertEqual((last.count, last.boot != c.console("till", 1)[0].boot), (6, True), "the third boot ended")
        self.assertEqual(c.vm(1, "till")["reason"], "the guest powered off")

    def test_network_boot_with_compatible_devices(self):
        c = self.c
        sniffer = moves.socket_in(c.hub, socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
        self.addCleanup(sniffer.close)
        sniffer.settimeout(harness.BOOT_S)
        c.wait_for(c.has_room, 30, "the node has reported its disk")
        c.apply(1, "kind: vm\nname: pxe\nmemory: 128MiB\ndevices: compatible\nboot-order: [network, disk]\n"
                   "disks: [{name: root, size: 1MiB}]\nnetworks: [lan]\n")
        self.addCleanup(c.command, 1, "vm", "kill", "pxe")
        deadline = time.monotonic() + harness.BOOT_S
        while b"PXEClient" not in sniffer.recv(2000):
            self.assertLess(time.monotonic(), deadline, "the guest sent no PXE request")


if __name__ == "__main__":
    harness.main()
