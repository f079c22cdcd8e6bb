# SPDX-License-Identifier: Apache-2.0
"""The tasks of test_tasks.py that need a running guest."""
import os
import re
import subprocess
import time

from selenium.webdriver.common.keys import Keys

import harness

# Runs before the demo guest's init, and reports each line that is typed on the screen or the serial console.
READER = """#!/bin/busybox sh
/bin/busybox mount -t devtmpfs devtmpfs /dev
for name in tty1 ttyS0; do
    while read -r line; do echo "read from $name: $line" >/dev/ttyS0; done </dev/$name &
done
exec /init
"""


class GuestTasks:
    def reader_initrd(self, guest):
        root = self.c.root
        with open(root + "/reader", "w", encoding="ascii") as f:
            f.write(READER)
        os.chmod(root + "/reader", 0o755)
        with open(root + "/initrd.img", "wb") as f, open(guest + "/initrd.img", "rb") as original:
            f.write(original.read())
            f.write(subprocess.check_output(["cpio", "-o", "-H", "newc", "--quiet"], input=b"reader\n", cwd=root))
        return root + "/initrd.img"

    def run_guest(self, name, guest=harness.LINUX_GUEST, extra=""):
        """Opens the VM's page, and returns its node and the other one of n2 and n3. n1 serves the page."""
        c = self.c
        text = c.vm_yaml(name, guest=guest, cmdline=harness.CMDLINE.replace("pause=0.1", "pause=5") + " rdinit=/reader",
                         extra="networks: []\ndisks: [{name: root, size: 16MiB, nodes: [n2, n3]}]\n" + extra)
        c.apply(1, text.replace(guest + "/initrd.img", self.reader_initrd(guest)))
        self.addCleanup(self.discard_vm, name)
        node = c.wait_for(lambda: c.runs_on(name), harness.BOOT_S, "%s runs" % name)
        self.b.click(name)
        self.b.shows("2 of 2 in sync", "main")
        return node, 5 - node

    def test_reset_a_login(self):
        b, c, password = self.b, self.c, """a"b' $c\\ &<\u00e9"""

        def inside(script):
            return c.command(1, "vm", "exec", "locked", "--", "/bin/busybox", "sh", "-c", script).stdout
        c.apply(1, c.with_agent(c.vm_yaml("locked")))
        self.addCleanup(self.discard_vm, "locked")
        c.wait_for(lambda: inside("echo up"), harness.BOOT_S, "its agent responds")
        inside("rm -f /bin/chpasswd; printf '#!/bin/sh\\ncat >/changed\\n' >/bin/chpasswd; chmod +x /bin/chpasswd")
        b.go("vms/locked")
        b.choose("More", "Reset a login")
        self.assertEqual(b.wait(lambda: b.find("[name=password]"), "the form").get_property("type"), "password")
        b.submit("Apply", password=password)
        self.assertEqual(inside("cat /changed"), "root:%s\n" % password)

    def guest_reads(self, vm, node, terminal, text, type_text):
        """Types again if necessary: a stream that is interrupted loses its input."""
        def has_read():
            with open(self.c.node(node).console_log(vm), encoding="utf-8", errors="replace") as f:
                return re.search("read from %s: .*%s" % (terminal, re.escape(text)), f.read())
        typed = []

        def attempt():
            if not has_read() and (not typed or time.monotonic() > typed[-1] + 10):
                type_text(text + "\n")
                typed.append(time.monotonic())
            return has_read()
        self.b.wait(lambda: self.b.find(".console[data-connected]"), "the console connects")
        self.b.wait(attempt, "the guest reads %r from %s" % (text, terminal))

    def type_keys(self, text):
        self.b.find(".console .host").click()
        self.b.press(text)

    def paste(self, text):
        if not self.b.find("[name=text]"):
            self.b.click("Type text")
        self.b.fill("text", text)
        self.b.click("Type")

    def has_picture(self):
        return self.b.script("""const canvas = document.querySelector('.console canvas');
            return canvas?.width > 0 && canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height)
                .data.some((value, i) => i % 4 < 3 && value > 128);""")

    def test_screen_serial_console_and_eject(self):
        b, c = self.b, self.c
        self.provide_image("tools")
        first, second = self.run_guest("till", harness.DEMO_GUEST, "cdrom: [tools]\n")  # its kernel has a screen
        b.click("Hardware")
        b.click("Eject")
        b.shows("CD-ROM empty", "main")
        self.assertEqual(c.vm(1, "till")["cdrom"], ["none"])
        b.click("Console")
        b.click("Log")
        b.shows("count=", "pre.log")
        b.click("Serial console")
        b.shows("count=", ".console")
        self.guest_reads("till", first, "ttyS0", "serial grüße", self.type_keys)
        b.wait(lambda: b.press(Keys.CONTROL, "]") or b.find(".toolbar button:focus"), "the keyboard is released")
        self.guest_reads("till", first, "ttyS0", "pasted", self.paste)
        b.click("Screen")
        self.guest_reads("till", first, "tty1", "keys", self.type_keys)
        self.guest_reads("till", first, "tty1", "Pasted: a_b!", self.paste)
        b.wait(self.has_picture, "the screen shows text")
        self.follow_failover(first, second)

    def follow_failover(self, first, second):
        b, c = self.b, self.c
        c.wait_for(lambda: not any(a["object"].startswith("till") for a in c.status()["alerts"]), 60, "till is safe")
        self.power_off(first)
        b.shows("Node n%d is down" % first, ".brand")
        c.wait_for(lambda: c.runs_on("till") == second, 60, "till runs on the other node")
        b.shows("running on n%d" % second, ".heading")
        self.guest_reads("till", second, "tty1", "again", self.type_keys)
        b.click("Events")
        b.shows("till moved from n%d to n%d" % (first, second), ".failover")
        for phase in ("lease-expiry", "takeover", "start"):
            b.wait(lambda: re.search(r"\d m?s", b.text("[data-phase=%s]" % phase)), "the duration of " + phase)
        b.click(selector=".incidents a")
        b.shows("Fails over to n%d" % second, "main table")
        b.shows("till moved from n%d to n%d" % (first, second), ".failover")
        b.click("till", "td a")
        b.wait(lambda: b.find(".chart path.line[d^=M]"), "a chart")
        b.navigate("Overview")
        b.shows("Open n%d Replace node Remove" % first, "[data-code=node-down] .remedy")
        b.click(selector=".consequences > summary")
        b.shows("till.root", "[data-code=node-down] [data-code=volume-degraded]")
        b.shows("till", "[data-node=n%d]" % second)
        b.wait(lambda: "is down" in b.driver.title, "the title names the problem")

    def test_migrate(self):
        """The open console follows the guest, and the move is not shown as a failover."""
        b, c = self.b, self.c
        source, target = self.run_guest("mover")
        boot = c.console("mover", source)[-1].boot
        with open(c.node(source).console_log("mover"), "ab+", buffering=0) as log:
            log.write(b"\x1b[6n")
            b.go("vms/mover/console")
            b.shows("count=", ".console")
            self.guest_reads("mover", source, "ttyS0", "first", self.type_keys)
            self.assertNotRegex(log.read(), rb"\d+;\d+R", "an old query for the cursor's position is not answered")
        b.choose("More", "Move")
        self.assertEqual(b.wait(lambda: b.texts("[name=to] option"), "the nodes"), ["Automatic", "n1", "n%d" % target])
        b.submit("Move", to="n%d" % target)
        b.shows("running on n%d" % target, ".heading")
        self.guest_reads("mover", target, "ttyS0", "moved", self.type_keys)
        self.assertEqual(c.wait_for(lambda: c.console("mover", target), 30, "the guest counts")[-1].boot, boot)
        b.click("Summary")
        b.shows("n%d to n%d" % (source, target), "[data-migration=done]")
        b.go("vms/mover/failovers")
        b.shows("No failovers have been recorded")

    def test_add_or_grow_a_disk_and_change_memory(self):
        b = self.b
        self.run_guest("grower")
        b.click("Hardware")
        b.click("Add disk")
        b.submit("Add", name="data", size="4MiB")
        b.shows("data 4 MiB", "main")
        b.click("Edit disk root")
        b.fill("size", "8MiB")
        b.click("Save")
        b.shows("Cannot shrink", "[name=size][aria-invalid] + .fault")
        b.submit("Save", size="32MiB")
        b.shows("root 32 MiB", "main")

        b.click("Edit memory")
        b.fill("memory", "256MiB")
        b.click("Save")
        b.shows("memory 128MiB 256MiB at the next start", "dialog")
        self.assertEqual(self.spec_of("vms/grower")["memory"], 128 << 20)
        b.submit("Apply")
        b.shows("Pending until the next start", "main")
        self.assertEqual(self.spec_of("vms/grower")["memory"], 256 << 20)
