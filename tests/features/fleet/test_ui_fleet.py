#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The fleet page of the web UI. One node; no guest runs."""
import fleets
import harness
import test_ui
import web


class Fleet(test_ui.UiCase):
    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name=cls.__name__)

    def test_reports_are_shown_as_text(self):
        self.log_in()
        self.b.go("fleet")
        self.b.shows("No sites", "main")
        with fleets.Peer(self.c, "site:shop", fleets.enrol(self.c, "shop")) as peer:
            peer.report("<b>markup</b>", (3, 2, 0))
            web.client(self.c, role="admin").request("PUT", "/v1/fleet-rollouts/tills", {"documents": "kind: ["})
            for text in ("<b>markup</b>", "2 violations", "0.5.0", "stopped"):
                self.b.shows(text, "main")
        self.b.shows("Last seen", "main")


if __name__ == "__main__":
    harness.main()
