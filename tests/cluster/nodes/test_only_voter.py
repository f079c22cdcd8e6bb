#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One of two nodes is restored from a time when it was the only voter: later changes are kept (M8; P4)."""
import os
import shutil
import subprocess

import harness


class Restored(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(2, form=False, name=cls.__name__)

    def back_up(self, name):
        """Of n1, while it is the only voter."""
        self.c.kill_node(1)
        subprocess.run(["cp", "-a", self.c.node(1).dir, f"{self.c.root}/{name}"], check=True)
        self.c.start(1)

    def keeps_a_change(self, backup):
        c = self.c
        c.wait_formed()
        c.apply(1, f"kind: vm\nname: after-{backup}\nmemory: 64MiB\nrun: false\n")
        c.kill_node(1)
        shutil.rmtree(c.node(1).dir)
        shutil.move(f"{c.root}/{backup}", c.node(1).dir)
        c.start(1)
        for i in (1, 2):
            c.wait_for(lambda i=i: f"after-{backup}" in {vm["name"] for vm in c.status(i)["vms"]}, 90,
                       f"n{i} has the change")
        c.wait_formed()

    def test_before_the_join_and_during_a_drain(self):
        c = self.c
        c.init(1)
        c.start(1)
        c.wait_for(lambda: c.status(1)["quorum"] and not os.path.exists(c.node(1).dir + "/bootstrap"), 30, "n1 leads")
        self.back_up("init")
        c.join(2, c.token(1))
        c.start(2)
        self.keeps_a_change("init")

        c.command(2, "node", "drain", "--force", "--deadline", "120s")
        c.kill_node(2)
        self.back_up("drain")
        c.start(2)
        self.keeps_a_change("drain")


if __name__ == "__main__":
    harness.main()
