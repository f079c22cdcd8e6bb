#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Updates and journals in the web UI. One node; no guest runs."""
import harness
import test_ui
import update_hosts


class Updates(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return update_hosts.Cluster(1, name=cls.__name__)

    def test_check_update_and_read_the_log(self):
        b = self.b
        self.c.put("available", "0.8.1")
        self.c.put("fail-download", "<b>no space</b>")
        self.log_in()
        b.navigate("Nodes", "Updates")
        b.click("Check now")
        b.shows("security fixes", "main")
        for result in ("<b>no space</b>", "up to date"):
            b.click("Update all nodes")
            b.click(selector='[name="allow-restart"]')
            b.submit("Update")
            b.shows(result, "main")
            self.c.remove_files("fail-*")
        b.click("Update all nodes")
        b.submit("Update", schedule="monthly 02:00")
        b.shows("idle", "main")
        self.c.put("no-security-archive")
        b.click("Check now")
        b.shows("security fixes unknown", "main")
        b.go("nodes/n1/journal")
        b.click("Kernel")
        b.shows("_TRANSPORT=kernel", "pre")


if __name__ == "__main__":
    harness.main()
