#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The backups of deleted volumes expire with keep-erased."""
import os

import harness
import stand_ins
import test_coverage
from stand_ins import text_of
from test_coverage import WAIT_S, policy, volume


class Expiry(test_coverage.Site):
    slow = True

    def back_up_volume(self, name: str) -> None:
        self.c.apply(1, text_of(volume(name)), True, "--wait")
        self.run_kedge("backup", "run", "volume:" + name)

    def recorded(self) -> list[str]:
        return [row["vm"] for row in stand_ins.call(self.c.node(1), "backup.list")["backups"]]

    def test_only_deleted_volumes_expire(self) -> None:
        self.back_up_volume("earlier")
        self.c.apply(1, text_of(policy("p", vms=["none"], include=["none"], **{"keep-erased": "1s"})))
        for name in "existing", "deleted":
            self.back_up_volume(name)
        path = self.nas + "/" + self.summary("volume:deleted")["repository"]
        for name in "earlier", "deleted":
            self.run_kedge("volume", "rm", name, "--yes")

        def others_are_left() -> bool:
            return set(self.recorded()) == {"volume:earlier", "volume:existing"}

        self.c.wait_for(others_are_left, WAIT_S, "its backups expire", poll=0.3)
        self.assertFalse(os.path.exists(path + "/config"))
        self.c.holds_for(others_are_left, 2, "the others stay")


if __name__ == "__main__":
    harness.main()
