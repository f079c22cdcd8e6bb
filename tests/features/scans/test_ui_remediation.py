#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Scans, fixes and patching in the web UI. One node; no guest runs."""
import harness
import test_fixes
import test_scans
import test_ui
from key_servers import document


class Remediation(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name=cls.__name__)

    def test_scan_fix_and_patch(self):
        b, c = self.b, self.c
        c.apply(1, document("vm", "till", memory="64MiB", run=False))
        self.log_in()
        b.navigate("Activity", "Vulnerabilities")
        b.shows("not configured", "main")
        c.apply(1, document("vulnerability-scan", "default", feed=test_scans.write_feed(self, "dash")) +
                test_fixes.defaults("text", {"description": "<b>filled</b>"}))
        b.click("Scan now")
        b.shows("high CVE-2030-0030 dash", "main")

        b.go("compliance")
        b.click("Apply defaults")
        b.shows("<b>filled</b>", "dialog")
        b.submit("Apply")
        b.shows("Fixed 1 object")
        self.assertIn("filled", c.command(1, "get", "vm", "till").stdout)

        c.command(1, "vm", "start", "till")
        b.navigate("VMs", "Patching")
        b.click("Patch a VM")
        b.submit("Patch", vm="till")
        b.shows("the guest is not running", "main")
        b.click("manual")
        b.click("Cancel run")
        b.submit("Cancel run")
        b.shows("idle", "main")


if __name__ == "__main__":
    harness.main()
