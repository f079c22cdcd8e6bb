#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A Linux guest in the web UI: its figures, and its consoles in a window of their own, with the key menus."""
import os

import browser
import harness
import test_ui


class Guest(test_ui.UiCase):
    slow = True
    needs_linux = True
    nodes = 1

    def inside(self, script):
        return self.c.command(1, "vm", "exec", "till", "--", "/bin/busybox", "sh", "-c", script).stdout

    def look(self, name):
        for label, size in ("phone", browser.PHONE), ("desktop", browser.DESKTOP):
            self.b.resize(size)
            self.assertLessEqual(self.b.overflow(), 0, (name, label))
            if directory := os.environ.get("KEDGE_TEST_PICTURES"):
                self.b.driver.save_screenshot(f"{directory}/{name}-{label}.png")

    def test_figures_and_console_window(self):
        b, c = self.b, self.c
        disks = "networks: []\ndisks: [{name: root, size: 8MiB, replicas: 1}, {name: data, size: 4MiB, replicas: 1}]\n"
        guest = harness.DEMO_GUEST  # the minimal kernel has no file system for disks
        c.apply(1, c.with_agent(c.vm_yaml("till", cmdline=harness.CMDLINE + " kedge.pause=30", memory="160MiB",
                                          extra=disks, guest=guest), guest))
        self.log_in()
        c.wait_for(lambda: self.inside("echo up"), harness.BOOT_S, "its agent responds")
        self.inside("mke2fs /dev/vdb; mkdir '/<b>'; mount -t ext2 /dev/vdb '/<b>'; dd if=/dev/zero of='/<b>/x'; sync")
        c.command(1, "vm", "show", "till")
        b.go("vms/till")
        for text in "Memory", "/<b>", "full":
            b.shows(text, ".inside")
        self.look("inside")

        def key_events():
            """The interrupts of the emulated keyboard."""
            return int(self.inside("awk '/ 1:.*i8042/ { print $2 }' /proc/interrupts") or 0)

        b.go("vms/till/screen")
        b.click("New window")
        b.wait(lambda: len(b.driver.window_handles) == 2, "the window opens")
        b.driver.switch_to.window(b.driver.window_handles[1])
        b.shows("Connected to n1", "main.bare")
        self.assertFalse(b.find(".sidebar"))
        b.click("Keys")
        self.look("console")
        before = key_events()
        b.click("Ctrl+Alt+F2")
        if before:  # the kernel has a driver for it
            c.wait_for(lambda: key_events() >= before + 6, 30, "three keys are pressed and released")
        b.go("console/till/console")
        b.shows("Connected to n1", "main.bare")
        b.choose("Keys", "Ctrl+]")
        b.shows("^]", ".xterm-rows")


if __name__ == "__main__":
    harness.main()
