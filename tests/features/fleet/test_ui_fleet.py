#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The fleet page of the web UI. One node; no guest runs."""
import fleets
import harness
import previous_release
import stand_ins
import test_ui
from monitoring import exported


class Case(test_ui.UiCase):
    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name=cls.__name__)


class Fleet(Case):
    def test_reports_are_shown_as_text(self):
        self.log_in()
        self.b.go("fleet")
        self.b.shows("No sites", "main")
        with fleets.Peer(self.c, "site:shop", fleets.enrol(self.c, "shop")) as peer:
            peer.report("<b>markup</b>", (3, 2, 0))
            stand_ins.call(self.c.node(1), "resource.apply", session=1, num=1,
                           documents=[{"kind": "fleet-rollout", "name": "tills", "documents": "kind: ["}])
            for text in ("<b>markup</b>", "2 violations", "0.12.0", "stopped", "viewer version"):
                self.b.shows(text, "main")
        self.b.shows("Last seen", "main")

    def test_revocation(self):
        b = self.b
        fleets.enrol(self.c, "far")
        self.addCleanup(self.c.command, 1, "fleet-site", "rm", "far")
        self.log_in()
        b.go("fleet")
        b.click("End access")
        b.submit("End access", user="corp/otto")
        b.shows("corp/otto open", "main")
        b.click("Sites", "[aria-label='Sites of corp/otto']")
        b.shows("far offline gets it when it returns", "dialog")
        b.submit("Send to no further site")
        self.assertEqual(self.c.kedge(1, "fleet", "revocations")["revocations"], [])

    def test_availability(self):
        b, c, series = self.b, self.c, 'kedge_fleet_site_availability_ratio{site="mall",month="previous"}'
        self.log_in()
        b.go("fleet-availability")
        with fleets.Peer(c, "site:mall", fleets.enrol(c, "mall")) as peer:
            self.addCleanup(c.command, 1, "fleet-site", "rm", "mall")
            peer.report()
            b.shows("mall not reported", "main")
            self.assertRegex(c.command(1, "fleet", "availability").stdout, "mall .* not reported")
            peer.report(months=("2026-11", 3, 0, 1000000, "", 0, 0, "2026-10", 3, 1, 987500, "=<b>x", 5, 4))
            b.shows("mall 2026-11 100% 0 of 3 0 mall 2026-10 98.7500% =<b>x 1 of 3 4", "main")
            c.wait_for(lambda: exported(c, 1).get(series) == 0.9875, 40, "the metric")
        b.shows("Last seen", "main")
        self.assertRegex(c.command(1, "fleet", "availability").stdout, "2026-10 +98.7500% +=<b>x +1/3 +4 +last seen")
        self.assertIn('"2026-10","\'=<b>x",98.7500,3,1,4', c.command(1, "fleet", "availability", "--csv").stdout)
        c.wait_for(lambda: series not in exported(c, 1), 60, "an offline site has no figure")


class PreviousRelease(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_hub_with_the_previous_release(self):
        hub = self.enterContext(previous_release.Cluster(1, "Fleet-hub"))
        self.c.command(1, "fleet", "enrol", "-", text=fleets.token(hub, "new"), timeout=90)
        self.addCleanup(self.c.command, 1, "fleet-link", "rm", "hub")
        self.assertEqual(hub.wait_for(lambda: fleets.sites(hub)["new"]["report"], 60, "the report")["nodes"], 1)

    def test_site_with_the_previous_release(self):
        b, c = self.b, self.c
        site = self.enterContext(previous_release.Cluster(1, "Fleet-site"))
        site.apply(1, "{kind: vm, name: giant, memory: 4TiB, run: false, networks: []}")
        site.command(1, "vm", "start", "giant")
        site.command(1, "fleet", "enrol", "--role", "admin", "-", text=fleets.token(c, "old"), timeout=90)
        self.addCleanup(c.command, 1, "fleet-site", "rm", "old")
        self.log_in()
        b.navigate("Fleet", "Open site old")
        b.click("With the CLI", "[data-code=vm-not-running] summary")
        b.shows("kedge --site old vm show giant", ".remedy")
        b.shows("Recent incidents", "main")
        b.click("Back to the hub")


if __name__ == "__main__":
    harness.main()
