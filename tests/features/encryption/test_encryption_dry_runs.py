#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The dry runs of encryption hand out no key, and agree with the real runs."""
import glob
from typing import Any

import encrypted
import harness
import key_servers
import test_dry_runs


class Keys(test_dry_runs.Case):
    def state(self) -> Any:
        status = encrypted.status(self.c)
        return status["state"], status.get("recovery_key_id"), sorted(glob.glob(self.c.root + "/*.key"))

    def test_enabling_and_a_new_recovery_key(self) -> None:
        c = self.c = self.enterContext(harness.NoGuests(1, name="dry-runs"))
        c.apply(1, self.enterContext(key_servers.Tang()).provider("tang"))
        enable = "encryption enable tang --output %s/" % c.root
        replace = "encryption recovery-key --output %s/" % c.root
        self.refused(replace + "first.key", "encryption")
        self.refused("encryption enable absent", "absent")
        self.refused(enable + "first.key" + self.context("operator"), "permission denied")
        self.refused(enable + "absent/first.key", "No such file")
        self.assertNotIn("recovery_key", self.dry("encryption enable tang").stdout)
        self.accepted(enable + "first.key", "restart encryption-policy default")

        first = self.state()[1]
        self.refused(enable + "second.key", "already")
        self.refused(replace + "first.key", "File exists")
        self.assertNotIn("recovery_key", self.dry("encryption recovery-key").stdout)
        self.accepted(replace + "second.key", "replace encryption-policy default")
        self.assertNotEqual(self.state()[1], first)


if __name__ == "__main__":
    harness.main()
