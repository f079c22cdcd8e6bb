#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A dry run through a hub changes nothing at the site, and has the role of the real run."""
from typing import Any

import fleets
import harness
import stand_ins
import test_dry_runs


class Hub(test_dry_runs.Case):
    site: harness.Cluster

    def state(self) -> Any:
        return self.site.command(1, "get", "vm").stdout, [v["name"] for v in self.site.status(1)["volumes"]]

    def test_relayed_commands(self) -> None:
        hub = self.c = self.enterContext(harness.NoGuests(1, name="hub"))
        site = self.site = self.enterContext(stand_ins.Cluster(1, name="site"))
        site.command(1, "fleet", "enrol", "--role", "admin", "-", text=fleets.token(hub, "shop"), timeout=90)
        site.apply(1, stand_ins.text_of({**test_dry_runs.WEB, "run": True}), True, "--wait")
        hub.wait_for(lambda: hub.kedge(1, "status", "--site", "shop"), 60, "the site is online")

        self.refused("vm kill web --site shop" + self.context("viewer"), "permission denied")
        self.refused("token --site shop", "permission denied")
        self.refused("vm kill x --site shop", "not found")
        self.refused("vm kill web --site nowhere", "not found")
        self.assertEqual(self.effects("node drain n1 --force --site shop"), {"stop vm web"})
        self.accepted("node disks n1 --clear --site shop", "erase node n1")
        self.accepted("vm stop web --wait --site shop", "stop vm web")
        self.applied("vm set web description=relayed --site shop")
        self.accepted("vm rm web --wait --site shop", "remove vm web", "detach volume web.root")
        self.accepted("volume rm web.root --wait --site shop", "erase volume web.root")
        self.assertEqual(self.state()[1], [])


if __name__ == "__main__":
    harness.main()
