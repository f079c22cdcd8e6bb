#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The wait of `kedge node wake`, which is also that of `kedge node sleep`."""
import harness
import test_sleep
from test_waiting import OnTerminal


class Waits(test_sleep.Case):
    nodes = 4

    def test_waking_survives_the_leader(self):
        c, leader = self.c, self.c.leader()
        self.sleep(self.spare)
        c.deaf.add(self.number)
        wake = OnTerminal(self, leader, "node", "wake", self.spare).showing(f"{self.spare}: waking")
        c.kill(leader)
        c.wait_for(lambda: c.leader() not in (None, leader), 60, "there is a new leader")
        self.assertIsNone(wake.status(), wake.text)
        c.start(leader)
        c.deaf.clear()
        self.assertEqual(wake.result(), 0, wake.text)
        self.assertIn(f"{self.spare}: awake", wake.output())


if __name__ == "__main__":
    harness.main()
