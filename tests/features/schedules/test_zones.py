#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node loses a time zone, as in the upgrade to Debian 13."""
import os
import shutil

import harness
from key_servers import document


class Cluster(harness.NoGuests):
    def configure(self, i: int) -> None:
        super().configure(i)
        os.makedirs(self.root + "/zones", exist_ok=True)
        script = 'mount --bind "$0" /usr/share/zoneinfo && exec "$@"'
        self.node(i).inside = lambda argv: ["unshare", "--mount", "sh", "-c", script, self.root + "/zones", *argv]


class Zones(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster(1, name=cls.__name__)

    def test_a_lost_zone_is_an_alert_and_never_utc(self) -> None:
        def next_run() -> str:
            return c.kedge(1, "patch-plan", "show", "weekly")["status"]["next_run"] or "never"

        def alert() -> str:
            return "".join(a["text"] for a in c.alerts_with("time-zone-unknown"))

        c, zones = self.c, ("/usr/share/zoneinfo/Asia", self.c.root + "/zones/Asia")
        shutil.copytree(*zones)
        c.apply(1, document("patch-plan", "weekly", vms=["a"], schedule="Sun 03:00 Asia/Tokyo",
                            window="Sun Asia/Tokyo"))
        c.wait_for(lambda: "T18:00" in next_run(), 60, "it is scheduled")
        c.kill(1)
        shutil.rmtree(zones[1])
        c.start(1)
        self.assertRegex(c.wait_for(alert, 60, "the alert"), "patch-plan weekly.*Asia/Tokyo.*: 2")
        c.wait_for(lambda: next_run() == "never", 60, "the plan waits")
        shutil.copytree(*zones)
        c.wait_for(lambda: "T18:00" in next_run() and not alert(), 60, "the schedule resumes")


if __name__ == "__main__":
    harness.main()
