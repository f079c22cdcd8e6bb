#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Pools in the web UI. One node; no guest runs."""
import harness
import pools
import stand_ins
import test_ui


class Pools(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return stand_ins.Cluster(1, name=cls.__name__)

    def move(self, button, pool):
        self.b.click(button)
        self.b.fill("pool", pool)
        self.b.click("Move", "dialog button")
        self.b.shows("keeps all its replicas; its I/O pauses", "dialog")
        self.b.submit("Apply")
        self.c.wait_for(lambda: pools.has_arrived(self.c, "nvr.root", pool), pools.DEADLINE, "it has moved", poll=0.3)

    def test_see_a_pool_and_move_a_disk(self):
        b = self.b
        pools.Pool(self, 1, "hdd", "ext4").wait("ok")
        self.c.apply(1, stand_ins.text_of(stand_ins.vm("nvr", run=False, disks=[stand_ins.disk("root", replicas=1)])))
        self.log_in()
        b.go("nodes/n1/storage")
        b.shows("hdd", "main")
        b.go("vms/nvr/hardware")
        self.move("Move to pool disk root", "hdd")
        b.shows("pool hdd", "main")
        b.go("volumes/nvr.root")
        self.move("Move to pool", "default")


if __name__ == "__main__":
    harness.main()
