#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Each run of a schedule in a rollout goes through the rings."""
import sys
import time

import harness
import test_convergence
from test_convergence import vm
from test_rollouts import rollout

sys.path.insert(0, harness.ROOT + "/tests/features/updates")
import update_hosts  # noqa: E402


def every_minute() -> str:
    """Returns a schedule with the next twelve minutes."""
    return "daily at " + ",".join(time.strftime("%H:%M", time.gmtime(time.time() + 60 * i)) for i in range(1, 13))


class Runs(test_convergence.Case):
    slow = True

    def test_a_failure_stays_in_the_first_ring_and_a_pass_names_the_release(self) -> None:
        def versions() -> list[str]:
            return [cluster.hosts[1].words("version")[0] for cluster in (a, b)]

        def patch_state(cluster: harness.Cluster) -> str:
            return cluster.kedge(1, "patch-plan", "show", "guests")["status"]["state"]

        a, b = (self.enrol(name, self.enterContext(update_hosts.Cluster(1, name="site-" + name))) for name in "ab")
        a.put("available", "0.8.1")
        a.put("fail-install", "the package is broken")
        b.put("available", "0.8.2")  # as if it had been published during the soak
        schedule = every_minute()
        self.apply(rollout({"kind": "host-update", "name": "hosts", "allow-restart": True, "schedule": schedule}),
                   rollout(vm(), {"kind": "patch-plan", "name": "guests", "vms": ["till"], "schedule": schedule},
                           name="guests"))
        for name, text in (("r", "the package is broken"), ("guests", "patch-plan guests")):
            self.c.wait_for(lambda name=name: self.c.kedge(1, "fleet-rollout", "show", name)["status"]["runs"] > 1,
                            180, "a run begins", poll=1)
            self.assertIn(text, self.wait_rollout(name=name, state="stopped", ring=1)["reason"])
        self.wait_alert("fleet-update-failed", "a")
        self.assertEqual((b.called("refresh"), patch_state(a), patch_state(b)), ([], "failed", "idle"))

        a.remove_files("fail-*")
        self.c.command(1, "fleet", "retry", "r", "a")
        self.c.wait_for(lambda: versions()[1] != "0.8.0", 120, "the second ring is updated", poll=0.5)
        self.assertEqual(versions(), ["0.8.1"] * 2)
        a.put("available", "0.8.2")
        self.c.wait_for(lambda: versions() == ["0.8.2"] * 2, 240, "the next run has the next release", poll=1)


if __name__ == "__main__":
    harness.main()
