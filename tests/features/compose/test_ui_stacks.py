#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The pages of stacks in the web UI. The guests are stand-ins."""
import os

import browser
import harness
import stand_ins
import test_ui
from test_stack_recovery import service
from two_sites import apply


class Stacks(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return stand_ins.Cluster(1, name=cls.__name__)

    def look(self, name):
        for label, size in ("phone", browser.PHONE), ("desktop", browser.DESKTOP):
            self.b.resize(size)
            self.assertLessEqual(self.b.overflow(), 0, (name, label))
            if directory := os.environ.get("KEDGE_TEST_PICTURES"):
                self.b.driver.save_screenshot(f"{directory}/{name}-{label}.png")

    def wait_state(self, state):
        self.c.wait_for(lambda: {vm["state"] for vm in self.c.kedge(1, "vm", "ls")["vms"]} == {state}, 60, state)

    def test_a_stack_is_operated_as_one(self):
        b, c = self.b, self.c
        apply(c, service("db", networks=[]), service("app", ["shop-db"], networks=[]))
        self.wait_state("running")
        self.log_in()
        b.go("stacks")
        b.shows("2 of 2", "main table")
        self.look("stacks")
        b.click("shop", "main table a")
        b.shows("shop-app", "main table")
        self.look("stack")
        b.record_toasts()
        b.click("Snapshot", "main button")
        b.submit("Create snapshot", name="good")
        b.wait(lambda: all(f"Snapshot of shop-{vm} succeeded" in str(b.toasts()) for vm in ("db", "app")),
               "the snapshots end")
        b.click("Roll back", "main button")
        b.submit("Roll back", snapshot="good")
        b.wait(lambda: "Rollback of shop succeeded" in str(b.toasts()), "the rollback ends")
        self.wait_state("running")
        self.assertIn("before-rollback", c.command(1, "snapshot", "ls", "shop-db").stdout)
        b.click("Shut down", "main button")
        b.submit("Shut down")
        b.wait(lambda: "Shutdown of shop succeeded" in str(b.toasts()), "the shutdown ends")
        self.wait_state("stopped")
        b.click("Start", "main button")
        b.submit("Start")
        self.wait_state("running")
        b.click("Remove", "main button")
        b.submit("Remove", confirmation="shop")
        b.wait(lambda: "Removal of shop succeeded" in str(b.toasts()), "the removal ends")
        self.assertEqual(c.kedge(1, "vm", "ls")["vms"], [])


if __name__ == "__main__":
    harness.main()
