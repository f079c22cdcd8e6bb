#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The fleet page of the web UI. One node; no guest runs."""
import first_release
import fleets
import harness
import stand_ins
import test_ui


class Fleet(test_ui.UiCase):
    slow = True
    step_needs = ("release-c24a275",)

    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name=cls.__name__)

    def test_reports_are_shown_as_text(self):
        self.log_in()
        self.b.go("fleet")
        self.b.shows("No sites", "main")
        with fleets.Peer(self.c, "site:shop", fleets.enrol(self.c, "shop")) as peer:
            peer.report("<b>markup</b>", (3, 2, 0))
            stand_ins.call(self.c.node(1), "resource.apply", session=1, num=1,
                           documents=[{"kind": "fleet-rollout", "name": "tills", "documents": "kind: ["}])
            for text in ("<b>markup</b>", "2 violations", "0.5.0", "stopped"):
                self.b.shows(text, "main")
        self.b.shows("Last seen", "main")

    def test_site_with_an_older_release(self):
        b, c = self.b, self.c
        site = self.enterContext(first_release.Cluster(1, "Fleet-site", first_release.LEVEL_9))
        site.apply(1, "{kind: vm, name: giant, memory: 4TiB, run: false, networks: []}")
        site.command(1, "vm", "start", "giant")
        site.command(1, "fleet", "enrol", "--role", "admin", "-", text=fleets.token(c, "old"), timeout=90)
        self.addCleanup(c.command, 1, "fleet-site", "rm", "old")
        self.log_in()
        b.navigate("Fleet", "Open site old")
        b.click("With the CLI", "[data-code=vm-not-running] summary")
        b.shows("kedge --site old vm show giant", ".remedy")
        for address in ("nodes/n1/storage", "management-addresses"):
            b.go(address)
            b.shows("Upgrade all nodes of the site old", "main")
        b.click("Back to the hub")


if __name__ == "__main__":
    harness.main()
