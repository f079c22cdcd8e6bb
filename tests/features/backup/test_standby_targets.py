#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every host checks that it could continue the backups of another."""
import os

import disks
import harness
import latent_faults
import test_backups
from latent_faults import wait_claim


class Site(harness.NoGuests):
    def configure(self, i):
        super().configure(i)
        latent_faults.own_mounts(self.node(i))


class Standbys(test_backups.Backups):
    @classmethod
    def setUpClass(cls):
        cls.cluster = c = Site(3, name=cls.__name__)
        cls.add_target()
        c.apply(1, "kind: vm\nname: db\nmemory: 64MiB\nrun: false\ndisks: [{name: root, size: 1MiB, replicas: 2}]\n"
                   "---\nkind: backup-policy\nname: daily\ntarget: nas\nvms: [db]\ninterval: 1d\ninclude: [none]\n")
        c.wait_for(lambda: [row["points"] for row in c.kedge(1, "backup", "ls")["backups"]] == [1], 60, "a backup")

    def setUp(self):
        super().setUp()
        self.volume = disks.volume(self.c, None, "db.root")
        wait_claim(self.c, "yes")

    def check_now(self, description):
        self.c.apply(None, test_backups.target_yaml("nas", self.nas, f"description: {description}\n"))

    def test_only_the_standby_of_the_disks_needs_the_mount(self):
        c = self.c
        primary = c.node(self.volume["primary"]).number
        (standby,) = {c.node(name).number for name in disks.in_sync(c, None, "db.root")} - {primary}
        with latent_faults.unmounted(c, 6 - primary - standby, self.nas):
            with latent_faults.unmounted(c, standby, self.nas):
                self.check_now("unmounted")
                wait_claim(c, "no", f"node n{primary} fails", "backup-target nas", f"node n{standby} cannot use it",
                           "mount the same storage")
            wait_claim(c, "yes")

    def test_a_target_that_no_node_has_is_not_lost_by_a_failure(self):
        os.rename(self.nas, self.nas + ".away")
        self.addCleanup(os.rename, self.nas + ".away", self.nas)
        self.check_now("gone")
        self.c.wait_for(lambda: ("backup-target-failing", "nas") in test_backups.alerts(self.c), 60, "its own alert")
        wait_claim(self.c, "yes")


if __name__ == "__main__":
    harness.main()
