#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Each storage pool has its own forecast and alert. The past is a file."""
import pathlib
import subprocess
import unittest

import harness
import history_files

NAME = "v" * 63


class Pools(unittest.TestCase):
    def resources(self):
        return self.c.kedge(1, "capacity", "--forecast")["resources"]

    def test_only_the_pool_that_fills_is_named(self):
        c = self.c = self.enterContext(harness.NoGuests(1, name="pool-forecast"))
        self.assertEqual([r["name"] for r in self.resources()], ["cpu", "memory", "disk"])
        pasts = {"default": lambda _: 0.95, "hdd": lambda h: 0.5 + h / 10000, NAME: lambda h: 0.8 + h / 1000}
        history_files.write_hours(c.node(1), 500, lambda h: {
            history_files.key_of("cluster/"): (1, 4, 1, 2, 0.95, 0.9),
            **{history_files.key_of("pool/" + name): (past(h),) for name, past in pasts.items()}})
        for name in "hdd", NAME:
            path = pathlib.Path(c.node(1).dir, "pools", name)
            subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "-o", "size=64M", "none", path], check=True)
            self.addCleanup(subprocess.run, ["umount", "--lazy", path], check=True)
            (path / "volumes").mkdir()
            (path / "kedge-pool").write_text(name + "\n", "utf-8")
        c.wait_for(lambda: len(self.resources()) == 6, 60, "the pools are reported", poll=0.5)
        found = {r["pool"]: r for r in self.resources()[3:]}
        self.assertEqual((list(found), found["hdd"]["current"], found["hdd"]["limit"]), (list(pasts), 0, 0.9))
        self.assertIsNone(found["hdd"]["forecast"]["limit_in_hours"])
        self.assertAlmostEqual(found[NAME]["forecast"]["limit_in_hours"], 100, delta=10)
        self.assertRegex(c.kedge(1, "capacity", "--forecast", json=False), r"pool %s .* in 4\.\d days" % NAME)

        alerts = c.wait_for(lambda: c.alerts_with("pool-filling"), 60, "an alert")
        self.assertEqual([a["object"] for a in alerts], [NAME])


class EverySite(unittest.TestCase):
    slow = True

    def alerts_after(self, c, hours, growth):
        """The leader makes its forecast when it starts, and then once per hour."""
        limit = 2 ** 50
        c.kill_node(1)
        for old in pathlib.Path(c.node(1).dir, "metrics").glob("hours-*"):
            old.unlink()
        history_files.write_hours(c.node(1), hours, lambda h: {history_files.key_of("cluster/"): (
            1, 4, limit * (0.92 + growth * h), limit, 0.82 + growth * h, 0.9)})
        c.start(1)
        c.wait_formed()
        return lambda: {(a["code"], a["object"] or "") for a in c.kedge(1, "status")["alerts"]
                        if "filling" in a["code"]}

    def test_memory_and_the_only_pool(self):
        c = self.enterContext(harness.NoGuests(1, name="site-forecast"))
        for hours, growth in (100, 1 / 1000), (500, 0):
            alerts = self.alerts_after(c, hours, growth)
            c.holds_for(lambda alerts=alerts: not alerts(), 25, "a short or flat history raises nothing")
        alerts = self.alerts_after(c, 500, 1 / 4000)
        c.wait_for(lambda: alerts() == {("memory-filling", ""), ("pool-filling", "default")}, 60, "two weeks are left")


if __name__ == "__main__":
    harness.main()
