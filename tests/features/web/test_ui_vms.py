#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Uploads, menus, deletion, and actions on several VMs in the web UI. One node; no guest runs."""
import gzip
import json
import os
import pathlib
import shutil

from selenium.webdriver.common.keys import Keys

import harness
import appliances
import browser
import disks
import previous_release
import qemu_hosts
import test_ui
import web
import wizard_case


class Site(harness.NoGuests):
    def configure(self, i):
        """The worker has no privileges, so it gets programs that it can reach."""
        super().configure(i)
        node = self.node(i)
        node.bin = self.root + "/bin"
        os.chmod(self.root, 0o711)
        os.mkdir(node.bin)
        previous_release.install(node, harness.BUILD)
        for name in {"kedge-convert", "kedge-web"} - set(os.listdir(node.bin)):
            shutil.copy2(os.path.join(harness.BUILD, name), node.bin)
        shutil.copytree(harness.BUILD + "/ui", node.bin + "/ui", dirs_exist_ok=True)


class Vms(wizard_case.Wizards, test_ui.UiCase):
    slow = True
    step_needs = ()

    @classmethod
    def create_cluster(cls):
        return Site(1, name=cls.__name__)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        cls.api = web.client(c)
        os.mkdir(c.root + "/nas")
        c.apply(1, json.dumps({"kind": "backup-target", "name": "nas", "type": "directory", "path": c.root + "/nas"}))
        c.command(1, "backup", "key", "export", "nas")

    def setUp(self):
        super().setUp()
        self.b.resize(browser.DESKTOP)
        if self.b.find("dialog[open]"):  # left by a failed case
            self.b.open(self.url())
        self.log_in()

    def define(self, name, *more_disks, **fields):
        rows = [{"size": "1MiB", "replicas": 1, **disk} for disk in ({"name": "root"}, *more_disks)]
        self.c.apply(1, json.dumps({"kind": "vm", "name": name, "memory": "64MiB", "run": False, "networks": [],
                                    "disks": rows, **fields}))

    def names(self, kind, prefix):
        return sorted(row["name"] for row in self.c.status()[kind] if row["name"].startswith(prefix))

    def points(self, vm):
        return sorted((point["target"], point["snapshot"]) for point in self.c.kedge(1, "backup", "ls", vm)["points"])

    def files(self):
        return {path.name for path in pathlib.Path(self.c.node(1).dir, "images").glob("*")} - {"build-cache"}

    def vmdk(self, seed):
        return appliances.convert(appliances.content(seed), pathlib.Path(self.c.root, "a.vmdk"), "vmdk",
                                  "subformat=streamOptimized")

    def holds(self, volume, data):
        self.c.wait_for(lambda: not disks.volume(self.c, 1, volume)["filling"], 60, "the disk is initialized")
        with open(disks.data(self.c, 1, volume), "rb") as replica:
            self.assertTrue(replica.read(len(data)) == data)

    def select(self, prefix):
        self.b.go("vms")
        self.b.wait(lambda: self.b.find("[aria-label=Filter]"), "the list").send_keys(prefix)
        self.b.click(selector="[aria-label='Select all']:not(:checked)")

    def results(self, summary):
        self.b.shows(summary, "dialog [role=status]")
        self.b.wait(lambda: self.b.find("button", "Close"), "all have ended")
        text = self.b.text(".results")
        self.b.submit("Close")
        return text

    def test_upload_an_ova(self):
        b, before = self.b, self.files()
        members = {"a.ovf": appliances.ovf("x", ["a.vmdk"]).encode(), "a.vmdk": self.vmdk(1)}
        self.begin_task("vms", "Import OVA")
        self.proceed(ova=self.local_file("one.vmdk", members["a.vmdk"]))
        self.is_marked("ova", "This file is a single disk")
        self.proceed(ova=self.local_file("wall.ova", appliances.tar({"a.ovf": members["a.ovf"]})))
        self.assertEqual(b.value("name"), "wall")
        self.proceed(network="none")
        b.click("Create VM")
        b.shows("a.vmdk", ".wizard-failure")
        self.c.wait_for(lambda: self.files() <= before, 30, "the upload is removed")
        self.assertEqual((self.stored("ova-import"), self.names("volumes", "wall")), ({}, []))
        self.assertNotIn("job-failed", [alert["code"] for alert in self.c.status()["alerts"]])

        b.click("Source")
        self.proceed(ova=self.local_file("Wall 2.ova", appliances.tar(members)))
        self.proceed()
        b.click("Create VM")
        b.shows("Floppy 1", ".wizard .note")
        self.finish_task("Done")
        b.shows("Wall-2", "h1")
        self.holds("Wall-2.disk0", appliances.content(1))
        self.assertEqual(self.stored("ova-import"), {})

    def test_upload_from_proxmox(self):
        b, conf = self.b, "memory: 64\nscsihw: virtio-scsi-pci\nscsi0: local-lvm:vm-7-disk-0\n"
        definition = self.local_file("7.conf", conf.encode())
        disk = self.local_file("vm-7-disk-0", appliances.content(3))
        backup = self.local_file("dump.vma.gz", gzip.compress(qemu_hosts.vma(conf, {"scsi0": appliances.content(3)})))
        for name, files in (("7", "%s\n%s" % (disk, definition)), ("dump", backup)):
            self.begin_task("vms", "Import OVA")
            self.proceed(ova=files)
            self.proceed(network="none")
            b.click("Create VM")
            b.shows("i440fx becomes q35", ".wizard .note")
            self.finish_task("Done")
            self.holds(name + ".disk0", appliances.content(3))

    def test_import_a_firewall(self):
        """Its two networks are merged only on request, and a failure leaves nothing."""
        b, before = self.b, self.files()
        conf = ("hotplug: disk\nscsi0: lvm:vm-7-disk-0\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n"
                "net1: virtio=BC:24:11:00:00:02,bridge=vmbr1\n")
        archive = qemu_hosts.vma(conf, {"scsi0": appliances.content(4)})
        self.c.apply(1, "{kind: network, name: lan}\n---\n{kind: network, name: wan, bridge: br-wan}")
        self.begin_task("vms", "Import OVA")
        self.proceed(ova=self.local_file("gate.vma", archive[:archive.rindex(b"VMAE")]))
        b.shows("lan, if the VM has only one", ".wizard")
        self.proceed(network="")
        b.click("Create VM")
        b.shows("vmbr1", ".wizard-failure")
        b.click("Machine")
        self.proceed(network="wan", network2="lan")
        b.click("Create VM")
        b.shows("clusters are missing", ".wizard-failure")
        self.assertEqual(self.names("vms", "gate"), [])
        self.c.wait_for(lambda: self.files() <= before and not self.names("volumes", "gate"), 30, "nothing is left")
        b.click("Source")
        self.proceed(ova=self.local_file("gate.vma", archive))
        self.proceed()
        b.click("Create VM")
        b.shows("Imported gate", ".wizard-result")
        self.assertRegex(b.text(".wizard .note"), "(?s)settings were not used.*hotplug")
        self.assertFalse(disks.volume(self.c, 1, "gate.disk0")["filling"])
        self.assertNotIn("job-", str(self.c.kedge(1, "image", "ls")))
        self.finish_task("Done")
        self.holds("gate.disk0", appliances.content(4))
        self.assertRegex(self.c.command(1, "get", "vm", "gate").stdout, r"(?s)network: wan.*network: lan")

    def test_upload_a_vmdk(self):
        b = self.b
        self.begin_task("vms", "Create VM")
        descriptor = appliances.descriptor('RW 8192 VMFS "office-flat.vmdk"').encode()
        self.proceed(source="image", image="_upload", file=self.local_file("small.vmdk", descriptor))
        self.is_marked("file", "-flat.vmdk")
        self.proceed(file=self.local_file("office.vmdk", self.vmdk(2)))
        self.proceed(name="office", disk="8", disk_unit="MiB", network="none", start=True)
        self.proceed()
        b.shows("Upload and convert office.vmdk", ".wizard-plan")
        self.finish_task("Create VM")
        self.holds("office.root", appliances.content(2))
        self.assertEqual(self.stored("vm")["office"]["devices"], "compatible")

    def test_a_failed_or_cancelled_upload_leaves_nothing(self):
        b, before = self.b, self.files()

        def upload(name, data):
            self.begin_task("images", "Upload image")
            b.wait(lambda: b.find("[name=file]"), "the dialog").send_keys(str(self.local_file(name, data)))
            b.submit("Upload")
        upload("cut.vmdk", self.vmdk(3)[:300 << 10])
        b.shows("The image cut was not added", ".toast.bad")
        self.assertRegex(b.text(".toast.bad"), "truncated.*repeat the upload")
        b.click("Dismiss")
        b.driver.set_network_conditions(latency=0, download_throughput=-1, upload_throughput=200e3)
        try:
            upload("slow.vmdk", self.vmdk(4).ljust(64 << 20, b"\0"))
            b.wait(lambda: b.find(".uploads .meter"), "the progress is shown")
            self.c.wait_for(lambda: any(name.endswith(".part") for name in self.files()), 30, "the upload has begun")
            b.record_toasts()
            b.click("Cancel", ".uploads button")
        finally:
            b.driver.delete_network_conditions()
        b.wait(lambda: "Cancelled the upload of slow" in b.toasts(), "it is reported")
        self.c.wait_for(lambda: self.files() <= before, 30, "both uploads are removed")

    def test_menus_by_keyboard(self):
        b = self.b
        self.define("keys")
        self.c.command(1, "vm", "start", "keys")
        b.go("vms/keys")
        b.wait(lambda: b.texts(".heading .actions > :is(a, button), .menu > button") == ["Console", "Power", "More"],
               "the heading has three controls")

        def press(key, focused):
            b.press(key)
            b.wait(lambda: b.text(":focus") == focused, focused + " has the focus")
        b.script("document.querySelector('.power-menu > button').focus()")
        press(Keys.ARROW_DOWN, "Shut down")
        self.assertTrue(b.find("[aria-expanded=true]", "Power"))
        press(Keys.ARROW_UP, "Force off")
        press(Keys.ESCAPE, "Power")
        press(Keys.TAB, "More")
        press(Keys.ENTER, "More")
        press(Keys.END, "Delete")
        b.press(Keys.ENTER)
        b.shows("Delete VM keys", "dialog")
        press(Keys.ESCAPE, "More")
        b.resize(browser.PHONE)
        b.click("Power")
        b.shows("Force off", ".power-menu")
        self.assertEqual(b.overflow(), 0)
        b.click("Force off")
        b.submit("Force off")
        b.wait(lambda: b.find(".heading .primary", "Start") and not b.find("button", "Power"), "Start is offered")

    def test_options(self):
        b = self.b
        self.define("tuned")
        b.go("vms/tuned")
        for row, fields in (("notes", {"description": "Front desk"}), ("shutdown timeout", {"shutdown-timeout": "15m"}),
                            ("boot order", {"boot-order.1.device": "disk", "boot-order.0.device": "cdrom"})):
            b.click("Edit " + row)
            b.submit("Save", **fields)
        b.shows("Notes Front desk Edit Labels none Edit Placement any node Edit Boot order CD-ROM, disk Edit "
                "Shutdown timeout 15m", ".options")

    def test_delete_with_disks_and_snapshots(self):
        b, c = self.b, self.c
        self.define("doomed", {"name": "data"}, {"name": "safe", "protect": True})
        self.define("doomed.2")
        c.command(1, "snapshot", "create", "doomed", "golden")
        c.command(1, "backup", "run", "doomed", "--target", "nas")
        b.go("vms/doomed")
        b.choose("More", "Delete")
        b.shows("doomed.root is detached, and keeps its data", "dialog")
        self.answer(disks=True, snapshots=True, now=True)
        b.shows("Volume doomed.root 1 MiB Volume doomed.data 1 MiB Snapshot golden of doomed", ".doomed")
        b.shows("The volume doomed.safe is protected", "dialog")
        self.assertNotIn("keeps its data", b.text("dialog"))
        b.click("Delete")
        b.shows("Type doomed to confirm", "dialog [role=alert]")
        b.record_toasts()
        b.submit("Delete", confirmation="doomed")
        b.wait(lambda: "Deleted VM doomed" in b.toasts(), "the end is reported")
        c.wait_for(lambda: self.names("volumes", "doomed") == ["doomed.2.root", "doomed.safe"], 30, "two are erased")
        c.wait_for(lambda: self.points("doomed") == [("nas", None)], 30, "only the backup remains")
        self.assertEqual(self.names("vms", "doomed"), ["doomed.2"])

    def test_several_vms(self):
        b, c = self.b, self.c
        self.define("till-1", labels={"shop": "12"})
        self.define("till-2", protect=True)
        self.define("till-3", disks=[])
        self.define("bystander")
        self.select("till-")
        b.click("Snapshot")
        b.fill("name", "friday")
        b.click("Create snapshots")
        self.assertRegex(self.results("2 of 3 done, 1 failed"), "till-1 done till-2 done till-3 failed .*disk")
        b.click("Back up")
        b.shows("nas", "dialog select")
        b.click("Back up", "dialog button")
        self.results("2 of 3 done, 1 failed")
        self.assertEqual([self.points(vm) for vm in ("till-1", "till-2", "bystander")],
                         2 * [[("builtin", "friday"), ("nas", None)]] + [[]])

        for fields, labels in (({"name": "tier", "value": "gold"}, [{"shop": "12", "tier": "gold"}, {"tier": "gold"}]),
                               ({"change": "Remove a label", "name": "tier"}, [{"shop": "12"}, {}])):
            b.click("Label")
            for name, value in fields.items():
                b.fill(name, value)
            b.click("Apply")
            self.results("3 of 3 done")
            self.assertEqual([c.vm(1, vm).get("labels") or {} for vm in ("till-1", "till-2")], labels)

        b.go("vms/till-1/backups")
        b.shows("friday", "[data-points]")
        self.assertEqual(b.texts("main .card h2")[:2], ["Snapshots", "Backups"])
        b.go("vms")
        b.choose("More", "Delete")
        self.answer(disks=True, now=True)
        b.shows("till-2 cannot be deleted now", "dialog")
        self.assertEqual(b.texts(".doomed li"), ["Volume till-1.root\n1 MiB"])
        b.fill("confirmation", "erase")
        b.click("Delete", "dialog button")
        self.assertRegex(self.results("2 of 3 done, 1 failed"), "till-2 failed .*protect")
        c.wait_for(lambda: self.names("volumes", "till-") == ["till-2.root"], 30, "one volume is erased")
        self.assertEqual((self.names("vms", "till-"), len(self.points("till-1"))), (["till-2"], 2))

    def test_rename_and_template(self):
        b, data = self.b, wizard_case.boot_sector("golden")
        self.c.command(1, "image", "add", "seed", str(self.local_file("seed", data)))
        self.define("draft", {"name": "system", "image": "seed"})
        self.holds("draft.system", data)
        self.c.command(1, "vm", "start", "draft")
        b.go("vms/draft")
        b.choose("More", "Rename")
        b.click("Shut down")
        b.wait(lambda: not b.find(".note"), "the VM is stopped")
        b.submit("Rename", to="golden")
        b.shows("golden", "h1")
        b.choose("More", "Make a template")
        b.submit("Make template", disk="system")
        b.go("images")
        b.click("Create VM from golden-template")
        self.proceed()
        self.proceed(name="copy", disk="1", disk_unit="MiB", network="none", start=True)
        self.proceed()
        self.finish_task("Create VM")
        self.holds("copy.root", data)

    def test_boot_from_an_iso(self):
        b = self.b
        self.c.command(1, "image", "add", "rescue", str(self.local_file("rescue", wizard_case.boot_sector("rescue"))))
        self.define("locked")
        b.go("vms/locked")
        b.choose("More", "Boot from an ISO")
        b.submit("Start", cdrom="rescue")
        b.go("vms/locked")
        b.shows("boots once from the image rescue", ".note")
        self.c.command(1, "vm", "erase", "locked", "--after", "0", "--yes")

    def test_a_disk_that_is_not_backed_up(self):
        b = self.b
        self.define("cache")
        self.begin_task("vms/cache/hardware", "Add disk")
        self.answer(backup=True)
        b.submit("Add", name="scratch", size="1MiB")
        b.shows("not backed up", "main")
        self.begin_task("vms/cache/backups", "Back up now")
        b.submit("Back up")
        b.shows("New backups leave out the disk scratch", "[data-points]")
        b.shows("without the disk scratch", "[data-points] table")
        b.click("Restore", "td button")
        b.shows("does not contain the disk scratch. It is restored blank", "dialog")
        b.submit("Cancel")
        self.begin_task("vms/cache/hardware", "Edit disk scratch")
        self.answer(backup=True)
        b.submit("Save")
        b.wait(lambda: "not backed up" not in b.text("main"), "the mark disappears")


if __name__ == "__main__":
    harness.main()
