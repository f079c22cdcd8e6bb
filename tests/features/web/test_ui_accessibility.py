#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""axe-core finds no violation in the pages and dialogs of the web UI. One node; no guest runs."""
import pathlib
import unittest

import browser
import harness
import test_ui

AXE = pathlib.Path(harness.ROOT, "build/servers/axe-core/node_modules/axe-core/axe.min.js")
# Colours are wrong while an element fades in.
RUN = """document.getAnimations().forEach(animation => animation.cancel());
return axe.run({resultTypes: ['violations'], preload: false}).then(({violations}) =>
    violations.map(({id, nodes}) => `${id}: ${nodes[0].html.slice(0, 200)}`));"""
LINKS = "return [...document.querySelectorAll('nav a')].map(a => a.hash.slice(2))"
OBJECTS = {"vms/web", "vms/_new", "volumes/web.root", "nodes/n1", "users/anna", "fleet"}
DIALOGS = [("vms/web/hardware", "Edit NIC 1"), ("vms/web/hardware", "Add disk"), ("vms/web", "Edit notes"),
           ("vms/web/firewall", "Add inbound rule"), ("vms", "Create VM"), ("backups", "Set up backups"),
           ("notifications", "Set up alerts"), ("users", "Add user"), ("nodes", "Add node"),
           ("networks", "Create network")]


@unittest.skipUnless(AXE.exists(), "axe-core is missing: run tests/install-servers.sh")
class Accessibility(test_ui.UiCase):
    slow = True
    nodes = 1
    step_needs = ("servers",)

    def violations(self, view):
        b = self.b
        b.wait(lambda: "Loading" not in b.text("main"), view + " loads")
        if not b.script("return !!window.axe"):
            b.script(AXE.read_text(encoding="utf-8"))
        return ["%s: %s" % (view, text) for text in b.script(RUN)]

    def check_all_views(self, size, theme):
        b = self.b
        self.c.apply(1, "{kind: vm, name: web, memory: 64MiB, run: false, disks: [{name: root, size: 4MiB}], networks: "
                        "[{network: lan, address: 192.168.1.50/24, dns: [192.168.1.1]}], firewall: [{from: any}]}")
        b.resize(size)
        b.driver.execute_cdp_cmd("Emulation.setEmulatedMedia",
                                 {"features": [{"name": "prefers-color-scheme", "value": theme}]})
        b.open(self.url())
        b.shows("Log in")
        found, seen, addresses = self.violations("login"), set(), set(OBJECTS)
        b.log_in("anna", test_ui.PASSWORD)
        b.shows("Recent events")
        while addresses - seen:
            address = min(addresses - seen)
            b.go(address)
            found += self.violations(address)
            seen.add(address)
            addresses.update(b.script(LINKS))
        for address, button in DIALOGS:
            b.go(address)
            b.click(button, "main button")
            b.shows("Cancel", "dialog[open]")
            found += self.violations(button)
            b.submit("Cancel")
        b.go("vms/web")
        b.click("More")
        found += self.violations("More")
        b.click("Delete")
        b.click(selector="[name=disks]")
        b.shows("Volume web.root", "dialog[open]")
        found += self.violations("Delete")
        b.submit("Cancel")
        b.click(selector="button.tasks")
        b.shows("All tasks", ".tray")
        found += self.violations("tray")
        for page in ("manual.html", "manual-guides-web-ui.html"):
            b.open(self.url() + page)
            b.fill("search", "backup")
            b.shows("Backups", "[role=search]")
            found += self.violations(page)
        self.assertFalse(found, "\n".join(found))

    def test_light_desktop(self):
        self.check_all_views(browser.DESKTOP, "light")

    def test_dark_phone(self):
        self.check_all_views(browser.PHONE, "dark")

    def test_the_check_can_fail(self):
        self.b.open(self.url())
        self.b.script("document.body.append(document.createElement('button'))")
        self.assertIn("login: button-name: <button></button>", self.violations("login"))


if __name__ == "__main__":
    harness.main()
