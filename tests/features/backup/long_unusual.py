#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Unusual backups of an encrypted volume, and their release in the web UI."""
import random

import disks
import encrypted
import harness
import test_ui
import test_unusual
from test_backups import MIB


class Encrypted(test_ui.UiCase, test_unusual.Case):
    slow = True
    nodes = 1
    disk_fields = ", encrypted: true"

    def test_the_plaintext_is_judged(self):
        self.add_target()
        self.addCleanup(encrypted.enable(self.c).close)
        self.attach()
        self.assertTrue(disks.volume(self.c, 1, "files.root")["encrypted"])
        self.assertFalse(self.back_up())
        self.set_policy(hold_unusual=True)
        self.write(random.randbytes(10 * MIB).hex().encode())
        self.assertFalse(self.back_up())
        self.write(random.randbytes(20 * MIB))
        self.assertTrue(self.back_up())

        self.log_in()
        self.b.click("Release hold")
        self.b.click(selector='[name="expected"]')
        self.b.submit("Release hold")
        self.write(random.randbytes(20 * MIB))
        self.assertFalse(self.back_up())


if __name__ == "__main__":
    harness.main()
