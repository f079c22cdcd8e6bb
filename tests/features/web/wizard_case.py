# SPDX-License-Identifier: Apache-2.0
"""What the tests of the wizards share."""
import glob
import os
import pathlib
import re
import shutil
from unittest import mock

import harness
import registry
import stand_in

OPTION = "return [...arguments[0].options].find(option => option.value === arguments[1])"


class Cluster(registry.Builder, harness.Cluster):
    """Its nodes can pull and import, trust the certificate `ca`, and in a long run read the files of backups."""

    def configure(self, i):
        super().configure(i)
        self.registry.close()
        for path in glob.glob(harness.BUILD + "/kedge-*") + [harness.BUILD + "/ui"]:
            link = pathlib.Path(self.node(i).bin, os.path.basename(path))
            if not link.exists():
                (shutil.copytree if os.path.isdir(path) else shutil.copy2)(path, link)

    def start(self, i):
        with mock.patch.dict(os.environ, self.guestfs() if harness.LONG else {}):
            super().start(i)

    def guestfs(self):
        work = self.root + "/guestfs"
        if not os.path.exists(work):
            shutil.copytree(harness.ROOT + "/build/guestfs-kernel", work, symlinks=True)
            os.chmod(work, 0o1777)
        return {"SUPERMIN_KERNEL": work + "/vmlinuz", "SUPERMIN_MODULES": glob.glob(work + "/lib/modules/*")[0],
                "LIBGUESTFS_CACHEDIR": work, "LIBGUESTFS_BACKEND_SETTINGS": "force_tcg"}


def boot_sector(text):
    """Prints @text on the serial port, and halts."""
    code = b"\xba\xf8\x03" + b"".join(b"\xb0%c\xee" % byte for byte in text.encode() + b"\r\n") + b"\xfa\xf4"
    return (code.ljust(510, b"\0") + b"\x55\xaa").ljust(1 << 20, b"\0")


class Wizards:
    step_needs = ("container-kernel",)

    @classmethod
    def create_cluster(cls):
        return Cluster(cls.nodes, name=cls.__name__, spare=cls.spare)

    def begin_task(self, page, title):
        self.b.go(page)
        self.b.click(title, "main button")

    def answer(self, **answers):
        """A list or a group of cards takes the value of an option, and a checkbox any value, which toggles it."""
        b = self.b
        for name, value in answers.items():
            selector = '[name="%s"]' % name.replace("_", "-")
            element = b.wait(lambda selector=selector: b.find(selector), "the field " + name)
            kind = element.get_property("type")
            if kind == "file":
                b.script("arguments[0].value = ''", element)  # WebDriver adds to a multiple choice
                element.send_keys(str(value))
                b.shows(os.path.basename(value), ".wizard-file")
            elif kind == "select-one":
                b.wait(lambda e=element, v=value: b.script(OPTION, e, v), value).click()
            elif kind in ("radio", "checkbox"):
                b.click(selector=selector + ('[value="%s"]' % value if isinstance(value, str) else ""))
            else:
                b.fill(name, value)

    def proceed(self, **answers):
        self.answer(**answers)
        self.b.click("Next")

    def is_marked(self, name, text):
        self.b.shows(text, ".wizard-error")
        self.b.wait(lambda: self.b.find('[name="%s"][aria-invalid]:focus' % name), name + " is marked and focused")

    def returns_to(self, name, text):
        """After an outside server has failed, the step with its fields is shown again."""
        self.b.shows(text, ".wizard-failure")
        self.b.wait(lambda: self.b.find('[name="%s"]' % name), name + " can be corrected")

    def shown_yaml(self):
        self.b.click("Show YAML")
        self.b.shows("kind: ", ".wizard pre")
        return self.b.texts(".wizard pre")[0]

    def finish_task(self, label):
        self.b.click(label)
        self.b.wait(lambda: not self.b.find(".wizard-body"), "the wizard closes")

    def stored(self, kind):
        """The definitions, by name."""
        rows = self.api.ok("POST", "/v1/rpc/resource.list", {"kind": kind})["resources"]
        return {row["name"]: row["spec"] for row in rows}

    def remove_later(self, *objects):
        """Each is "KIND NAME". They are removed in this order."""
        for kind, name in map(str.split, reversed(objects)):
            self.addCleanup(self.remove_object, kind, name)

    def remove_object(self, kind, name):
        path = "/v1/%ss/%s" % (re.sub("y$", "ie", kind), name)
        if kind == "vm":
            self.api.request("POST", path + "/kill", {})
        self.c.wait_for(lambda: self.api.request("DELETE", path).status == 404, 60, path + " is gone", poll=0.2)

    def local_file(self, name, content):
        path = pathlib.Path(self.c.root, name)
        path.write_bytes(content)
        return path

    def serve_https(self, respond):
        return self.enterContext(stand_in.Server(respond, self.c.ca, self.c.root + "/registry/key.pem")).url

    def stopped_vm(self, name, content):
        self.remove_later("image " + name)
        self.c.command(1, "image", "add", name, str(self.local_file(name, content)))
        self.provide_vm(name, disks=[{"name": "root", "size": "4MiB", "image": name}])
        self.c.wait_for(lambda: not any(v["filling"] for v in self.c.status()["volumes"]), 60, "the disk is ready")

    def guest_prints(self, vm, text):
        logs = [pathlib.Path(node.console_log(vm)) for node in self.c.nodes]
        self.c.wait_for(lambda: any(log.exists() and text.encode() in log.read_bytes() for log in logs), 240,
                        "%s prints %r" % (vm, text), poll=0.2)


class WizardCase(Wizards):
    step_needs = ("container-kernel", "servers")
    long_needs = ("guestfs",)
