#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What the web UI shows is true, and its dialogs change only what the user has changed."""
import json
import tempfile

import harness
import registry
import test_builds
import test_ui
import web
import wizard_case


class Details(wizard_case.Wizards, test_ui.UiCase):
    """Its guests are boot sectors, which ignore the power button."""

    slow = True
    nodes = 2

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.api = web.client(cls.cluster)
        for name in ("disk", "setup.iso"):
            with tempfile.NamedTemporaryFile(buffering=0) as file:
                file.write(wizard_case.boot_sector(name + " boots"))
                cls.cluster.command(1, "image", "add", name, file.name)

    def setUp(self):
        super().setUp()
        if self.b.find("dialog[open], .editor"):  # left by a failed case
            self.b.open(self.url())
        self.log_in()

    def define(self, name, **fields):
        self.c.apply(1, json.dumps({"kind": "vm", "name": name, "run": False, "networks": [], **fields,
                                    "disks": [{"name": "root", "size": "4MiB", "image": "disk", "replicas": 1}]}))
        self.remove_later("vm " + name)

    def run_vm(self, name):
        self.define(name, memory="64MiB", run=True)
        self.guest_prints(name, "disk boots")

    def offers(self, *images):
        self.b.wait(lambda: self.b.texts('[name="image"] option')[1:] == list(images), "the images are %s" % [images])

    def test_named_size(self):
        for part, edit, expected in (("memory", {"memory": "768MiB"}, [None, 2, 768 << 20]),
                                     ("processors", {"vcpus": "1"}, [None, 1, 4 << 30]),
                                     ("firmware", {}, ["medium", 2, 4 << 30])):
            self.define(part, size="medium")
            self.begin_task("vms/%s/hardware" % part, "Edit " + part)
            self.b.submit("Save", **edit)
            self.assertEqual(list(map(self.stored("vm")[part].get, ("size", "vcpus", "memory"))), expected)

    def test_media_boot_order_and_labels(self):
        b = self.b
        self.define("media", memory="64MiB", labels={"production": ""})
        self.begin_task("vms/media/hardware", "Add disk")
        self.offers("disk")
        b.click("Cancel")
        b.click("Insert CD-ROM")
        self.offers("setup.iso")
        self.answer(others=True)
        self.offers("disk", "setup.iso")
        b.click("Cancel")
        b.click("Edit boot order")
        self.assertEqual([b.value("boot-order.%d.device" % i) for i in (0, 1)], ["disk", "cdrom"])
        b.submit("Save")
        self.assertFalse(self.stored("vm")["media"].get("boot-order"))
        b.click("Edit boot order")
        b.submit("Save", **{"boot-order.0.device": "cdrom", "boot-order.1.device": "disk"})
        b.shows("Boot order CD-ROM, disk")
        b.go("vms/media")
        b.wait(lambda: b.texts("main .chip") == ["production"], "the label has no equals sign")

    def test_backup_policy(self):
        b = self.b
        self.remove_later("backup-policy nightly")
        self.begin_task("backups", "Set up backups")
        self.proceed(storage="directory", path=tempfile.mkdtemp(dir=self.c.root))
        self.proceed(zone="Europe/Berlin")
        self.proceed()
        b.click("Set up backups")
        self.finish_task("Done")
        policy = self.stored("backup-policy")["nightly"]
        self.assertEqual((policy.get("include") or [], policy["hold-unusual"], policy["drill"]["console"]),
                         ([], True, "login:"))
        b.go("backup-policies/nightly")
        for text in ("VMs all", "daily at 02:00", "Bandwidth unlimited", "Keep erased forever", "Drill every 7d"):
            b.shows(text, ".facts")
        self.assertNotRegex(b.text(".facts"), r"\b(1h|0s|0 ?B)\b")

    def test_free_memory(self):
        b = self.b
        remark = "[data-measure=Memory] .help"
        b.shows("for a failover", remark)
        with_reserve = b.text(remark).split(",")[0]
        self.c.command(1, "node", "drain", "n2")
        self.addCleanup(self.c.command, 1, "node", "undrain", "n2")
        b.wait(lambda: b.text(remark) == with_reserve, "only n1 counts")

    def test_first_steps_need_an_admin(self):
        b = self.b
        b.open(web.link(self.c))
        b.shows("Done", ".checklist li:first-child")
        self.c.command(1, "user", "set", "anna", "role=operator", "--remove-last-admin")
        self.addCleanup(self.add_user, "anna", "admin")
        b.shows("Add user", ".checklist li:first-child")

    def test_pending_restart(self):
        self.run_vm("grown")
        self.c.command(1, "vm", "set", "grown", "memory=96MiB")
        self.b.go("vms")
        for text in ("restart pending", "64 MiB → 96 MiB"):
            self.b.shows(text, "main table")

    def test_shutdown_timeout(self):
        b = self.b
        self.run_vm("slow")
        b.go("vms/slow")
        b.shows("Shutdown timeout 3m after its last write")
        b.click("Edit shutdown timeout")
        b.submit("Save", **{"shutdown-timeout": "20m"})
        b.shows("Shutdown timeout 20m")
        b.choose("Power", "Shut down")
        b.submit("Shut down", shutdown_timeout_sec="1")
        b.shows("the guest was forced off", ".note")

    def test_a_running_vm_is_deleted_with_its_disk(self):
        b = self.b
        self.run_vm("doomed")
        b.go("vms/doomed")
        b.choose("More", "Delete")
        self.answer(disks=True, now=True)
        b.shows("Volume doomed.root", ".doomed")
        b.submit("Delete", confirmation="doomed")  # sooner than the shutdown timeout
        self.c.wait_for(lambda: "doomed.root" not in self.stored("volume"), 30, "the volume is erased")

    def test_rollback_is_checked_before_the_shutdown(self):
        b = self.b
        self.run_vm("till")
        self.c.command(1, "snapshot", "create", "till", "golden")
        self.begin_task("vms/till/backups", "Roll back golden")
        b.shows("Shut down", "dialog")
        b.click("Cancel")
        self.c.command(1, "vm", "disk", "add", "till", "extra", "--size", "4MiB")
        b.click("Roll back golden")
        b.shows("Not rolled back, because the point is older: disk extra", "dialog")
        b.click("Cancel")
        self.c.wait_for(lambda: self.c.command(1, "snapshot", "create", "till", "larger"), 60, "both disks are saved")
        self.c.command(1, "vm", "disk", "rm", "till", "extra")
        b.click("Roll back larger")
        b.shows("extra", "dialog [role=alert]")
        self.assertIsNone(b.find("button", "Shut down"))
        b.click("Cancel")

    def test_container(self):
        b, hub = self.b, test_builds.TokenRegistry(registry.layer({"a": b""}), Volumes={"/srv/db": {}})
        host = self.serve_https(hub).removeprefix("https://")
        self.c.apply(1, "{kind: secret, name: hub, value: s3cret}\n---\n"
                        "{kind: container-registry, name: hub, host: '%s', user: otto, secret: hub}" % host)
        self.remove_later("vm app")
        hub.gate.clear()
        self.addCleanup(hub.gate.set)
        self.begin_task("vms", "Create VM")
        self.proceed(source="container", reference=host + "/app:v1")
        self.proceed(name="app", start=False)
        b.click("More options")
        self.proceed(command="--save\n\n x \n", env="PROMPT=> ")
        b.click("Create VM")
        b.shows("A node is pulling", ".wizard-progress")
        self.assertNotRegex(b.text(".wizard-progress"), "Document|nothing has changed")
        hub.gate.set()
        b.shows("/srv/db", ".wizard .note")
        self.finish_task("Done")
        spec = self.stored("vm")["app"]
        container = spec["container"]
        self.assertEqual([item["argument"] for item in container["command"]], ["--save", "", " x "])
        self.assertEqual(container["env"], [{"variable": "PROMPT=> "}])

        container.update(entrypoint="", env=[{"variable": "TEXT=\ta\r\nb\u2028\n"}])
        self.api.ok("PUT", "/v1/vms/app", spec)
        for mode in ("Form", "YAML"):
            b.go("vms/app/edit")
            b.fill("description", mode)
            b.click(mode)
            self.apply("description")
            self.assertEqual(self.stored("vm")["app"]["container"], container)
        b.go("vms/app/hardware")
        b.shows("in sync", "main")
        self.assertNotIn("job-", b.text("main"))


if __name__ == "__main__":
    harness.main()
