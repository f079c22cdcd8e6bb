# SPDX-License-Identifier: Apache-2.0
"""The tasks of test_tasks.py that create a VM."""
import hashlib
import pathlib
import subprocess
import threading
from unittest import mock

import yaml

import appliances
import harness
import registry
import test_builds
import uefi_guest
from test_guest_config import read_iso
from wizard_case import WizardCase, boot_sector

SMALL = {"memory": "64", "memory_unit": "MiB", "disk": "4", "disk_unit": "MiB"}
BOOT_PROMPT = 'set timeout=-1\nmenuentry "Press any key to boot from CD" {\necho setup runs\nsleep 999\n}\n'
START_IF_LONG = {} if harness.LONG else {"start": False}
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43 + " anna"


class CreateTasks(WizardCase):
    def tiny_iso(self, name):
        path, boot = pathlib.Path(self.c.root, name), self.local_file("boot", boot_sector("installer runs")[:2048])
        subprocess.run(["xorriso", "-as", "mkisofs", "-b", "boot", "-no-emul-boot", "-o", path, boot], check=True,
                       capture_output=True)
        return path

    def test_upload_an_image(self):
        b = self.b
        self.remove_later("vm till", "volume till.root", "image My-till")
        self.begin_task("images", "Upload image")
        b.wait(lambda: b.find("[name=file]"), "the dialog").send_keys(
            str(self.local_file("My till.img", boot_sector("till runs"))))
        b.click("Upload")
        b.click(selector='[aria-label="Create VM from My-till"]')
        self.proceed()
        self.proceed(name="till", **SMALL)
        self.proceed()
        b.shows("Without an SSH key or a password", ".wizard .note")

        self.c.apply(1, "{kind: volume, name: till.root, size: 4MiB}")  # would be reused with its data
        b.click("Create VM")
        self.is_marked("name", "already exists")
        self.remove_object("volume", "till.root")
        b.wait(lambda: b.click("Review") or not b.find(".wizard-error"), "the name is free")
        self.finish_task("Create VM")
        self.guest_prints("till", "till runs")

    def test_vm_from_a_cloud_image(self):
        b, disk = self.b, boot_sector("cloud image runs")
        sums = hashlib.sha512(disk).hexdigest().encode() + b"  debian-12-genericcloud-amd64.qcow2\n"
        mirror = self.serve_https(lambda request: (200, sums if request.path.endswith("SUMS") else disk))
        self.remove_later("vm cloud", "volume cloud.root", "image debian-12")
        self.begin_task("vms", "Create VM")
        b.click("More options")
        self.proceed(system="debian-12", mirror=mirror)
        self.proceed(name="cloud", **{**SMALL, "memory_unit": "TiB"})
        self.proceed(password='open "sesame"', keys=KEY[:40])
        self.is_marked("memory", "must be from")
        self.proceed(memory_unit="MiB")
        self.proceed()
        self.is_marked("keys", "truncated SSH public key")
        self.proceed(keys=KEY)
        b.shows("Download the image debian-12 Create VM cloud", ".wizard-plan")
        self.assertNotIn("sesame", self.shown_yaml())
        self.finish_task("Create VM")
        self.guest_prints("cloud", "cloud image runs")
        self.assertTrue(b.driver.current_url.endswith("/vms/cloud/console"))
        node = self.c.node(self.c.wait_for(lambda: self.c.vm(1, "cloud")["node"], 30, "the VM has a node"))
        seed = read_iso(node.dir + "/run/cloud.cidata")
        self.assertIn(KEY.encode(), seed["vendor-data"])
        self.assertNotRegex(seed["user-data"], b"sesame|ssh|users:")
        account = yaml.safe_load(seed["user-data"])["user"]
        salt = account["hashed_passwd"].split("$")[2]
        expected = subprocess.check_output(["openssl", "passwd", "-6", "-salt", salt, 'open "sesame"'], text=True)
        self.assertEqual((account["name"], account["hashed_passwd"]), ("admin", expected.strip()))

    def test_a_wizard_returns_from_the_background_with_its_error(self):
        b, gate = self.b, threading.Event()
        self.addCleanup(gate.set)
        self.begin_task("vms", "Create VM")
        b.click("More options")
        self.proceed(mirror=self.serve_https(lambda _: gate.wait() and (404, b"")))
        self.answer(name="late")
        for label in ("Review", "Create VM", "Continue in background", "Nodes"):
            b.click(label)
        gate.set()
        self.is_marked("mirror", "404")
        self.proceed()
        self.assertEqual(b.value("name"), "late")
        self.finish_task("Close")

    def test_install_from_an_iso(self):
        b = self.b
        self.remove_later("vm mail", "volume mail.root", "image setup.iso")
        self.begin_task("vms", "Create VM")
        self.proceed(source="image", image="_upload", file=self.tiny_iso("setup.iso"))
        self.is_marked("file", "This file is an ISO")
        self.proceed(source="iso")
        self.proceed(name="mail", **SMALL)
        self.finish_task("Create VM")
        self.guest_prints("mail", "installer runs")
        self.assertNotIn("image", self.stored("vm")["mail"]["disks"][0])

        self.begin_task("vms", "Create VM")
        self.answer(source="iso", image="setup.iso")
        self.proceed(source="image")
        b.wait(lambda: b.find("[aria-invalid]"), "a VM without an image is refused")
        self.assertNotIn("setup.iso", b.text(".wizard select"))
        self.finish_task("Cancel")

    def test_windows_vm(self):
        """Only a long run boots it, from an installer that waits for a key like that of Windows."""
        self.remove_later("vm office", "volume office.root", "volume office.firmware", "image installer.iso")
        self.begin_task("vms", "Create VM")
        root = pathlib.Path(self.c.root)
        with mock.patch.object(uefi_guest, "OUT", root):
            uefi_guest.make_iso("installer", root, BOOT_PROMPT, {})
        self.proceed(source="windows", image="_upload", file=root / "installer.iso")
        self.proceed(name="office", vcpus="1", **{**SMALL, "memory": "512"}, **START_IF_LONG)
        self.finish_task("Create VM")
        expected = self.c.command(1, "vm", "create", "model", "--windows", "--cdrom", "installer.iso", "--vcpus", "1",
                                  "--memory", "512MiB", "--disk", "4MiB", "--dry-run").stdout.replace("model", "office")
        self.assertEqual(self.c.command(1, "diff", "-f", "-", text=expected, check=False).returncode, 0)
        if harness.LONG:
            self.guest_prints("office", "setup runs")

    def test_clone_with_the_wizard(self):
        self.stopped_vm("golden", boot_sector("golden runs"))
        self.remove_later("vm golden-clone", "volume golden-clone.root")
        self.begin_task("vms", "Create VM")
        self.proceed(source="clone", vm="golden")
        self.proceed()
        self.finish_task("Create VM")
        self.b.click("Start")
        self.guest_prints("golden-clone", "golden runs")

    def test_import_an_ova(self):
        b = self.b
        disk = appliances.convert(boot_sector("appliance runs"), pathlib.Path(self.c.root, "a.vmdk"), "vmdk",
                                  "subformat=streamOptimized")
        ova = appliances.tar({"a.ovf": appliances.ovf("x", ["a.vmdk"]).encode(), "a.vmdk": disk})
        self.remove_later("ova-import wall", "vm wall", "volume wall.disk0")
        self.begin_task("vms", "Create VM")
        self.answer(source="ova", location="url")
        self.proceed(url=self.serve_https(lambda _: (200, ova)) + "/a.ova?sig=hush", sha256="0" * 64)
        self.proceed(name="wall", start=True)
        self.assertNotIn("hush", self.shown_yaml())
        b.click("Create VM")
        self.returns_to("sha256", "mismatch")
        self.answer(sha256=hashlib.sha256(ova).hexdigest())
        b.click("Review")
        b.click("Create VM")
        b.shows("Floppy 1", ".wizard .note")
        self.finish_task("Done")
        self.guest_prints("wall", "appliance runs")

    def test_run_a_container(self):
        b, hub = self.b, test_builds.TokenRegistry(registry.busybox())
        host = self.serve_https(hub).removeprefix("https://")
        self.c.apply(1, "{kind: secret, name: hub, value: s3cret}\n---\n"
                        "{kind: container-registry, name: hub, host: '%s', user: otto, secret: hub}" % host)
        self.remove_later("vm app", "volume app.data", "volume app.image-" + hub.digest[7:19], "container-registry hub",
                          "secret hub", "secret db-pin")
        self.begin_task("vms", "Create VM")
        self.proceed(source="container", reference=host + "/app:v0")
        self.proceed(name="app", memory="192", **START_IF_LONG)
        self.answer(mount="/data", data="32", data_unit="MiB", env="SHOP=12")
        b.click("New…")
        self.answer(name="db-pin", value="sesame")
        b.click("Create secret")
        b.click("More options")
        self.proceed(command="/bin/sh\n-c\necho shop $SHOP has $DB_PIN; sleep 999")
        self.assertNotIn("sesame", self.shown_yaml())
        b.click("Create VM")
        self.is_marked("reference", "app")
        self.answer(reference=host + "/app:v1")
        b.click("Review")
        self.finish_task("Create VM")
        container = self.spec_of("vms/app")["container"]
        self.assertEqual((container["digest"], container["secrets"]), (hub.digest, [{"secret": "DB_PIN=db-pin"}]))
        if harness.LONG:
            self.guest_prints("app", "shop 12 has sesame")
