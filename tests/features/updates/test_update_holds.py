#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Host updates beside patch plans, within their windows, and on a schedule."""
import time

import harness
import test_patching
import update_hosts
from monitoring import exported
from test_update_failover import WithGuests
from test_updates import CLOSED


def show(c, name="manual"):
    return c.kedge(None, "host-update", "show", name)


def wait_reports(c):
    c.wait_for(lambda: all(node["version"] for node in c.versions()), 60, "all nodes report", poll=0.5)


def soon():
    """A schedule with each of the next twelve minutes."""
    return ",".join(time.strftime("%H:%M", time.gmtime(time.time() + 60 * i)) for i in range(1, 13))


class Patches(test_patching.Case):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = WithGuests(1, name=cls.__name__)
        cls.cluster.wait_ready()

    def reach(self, text):
        self.until(lambda: text in str(show(self.c)["health"]["reason"]), text)

    def test_one_actor_at_a_time(self):
        c = self.c
        wait_reports(c)
        c.put("available", "0.8.1")
        c.put("hold-install")
        for name in "ab":
            self.create(name)
        self.sh("b", "guest put mode new")
        self.sh("a", "guest put mode slow")
        self.patch("a", "b", "--no-wait", "--no-snapshot")
        self.sh("a", "cat /installs")
        self.assertIn("vm a is being patched", c.command(1, "node", "reboot", "n1", "--yes", check=False).stderr)

        c.command(1, "node", "update", "--all", "--yes", "--allow-restart", "--deadline", "2s", "--no-wait")
        self.reach("waiting for the patching of vm a")
        c.holds_for(lambda: c.power()["state"] == "checking", 4, "the deadline does not run")
        c.command(1, "host-update", "set", "manual", "window=" + CLOSED, "deadline=1h")
        self.reach("waiting for its window")
        self.assertEqual((c.power()["active"], c.called("install")), (False, []))

        c.command(1, "host-update", "set", "manual", "window=daily")
        self.reach("waiting for the patching of vm a")
        self.sh("a", "touch /proceed")
        self.until(lambda: c.called("install"), "the update precedes the plan's next VM")
        c.command(1, "patch-plan", "set", "manual", "step-timeout=1s")
        c.holds_for(lambda: "waiting for a reboot or an update" in str(self.status()["progress"]), 3, "the plan waits")
        c.command(1, "patch-plan", "set", "manual", "step-timeout=1h")
        self.assertEqual(self.status()["patched"], 1)
        c.remove_files("hold-*")
        self.assertEqual([self.outcome()[key] for key in ("state", "patched")], ["done", 2])

        self.sh("a", "guest put installed old; guest put mode new")
        self.patch("a", "--no-wait", "--no-snapshot", "--soak", "1h")
        self.until(lambda: "health after the update" in str(self.status()["progress"]), "it soaks")
        c.command(1, "node", "drain", "n1", "--force", check=False, timeout=240)
        self.until(lambda: c.vm(1, "a")["state"] == "waiting", "a person's drain does not wait")
        c.command(1, "patch-plan", "set", "manual", "soak=1s", "health-timeout=1s")
        c.holds_for(lambda: self.status()["state"] == "running", 5, "no timeout runs")
        c.command(1, "patch-plan", "set", "manual", "health-timeout=10m")
        c.command(1, "node", "undrain", "n1")
        self.assertEqual(self.outcome()["state"], "done")


class Schedules(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = update_hosts.Cluster(1, name=cls.__name__)

    def status(self):
        return show(self.c, "scheduled")["status"]

    def last_operation(self):
        return (self.c.power() or {}).get("id")

    def await_next_time(self, event):
        count = self.c.command(1, "events").stdout.count(event)
        self.c.wait_for(lambda: self.c.command(1, "events").stdout.count(event) > count, 150, event, poll=0.5)

    def wait_state(self, state):
        self.c.wait_for(lambda: self.status()["state"] == state, 90, state, poll=0.5)

    def setUp(self):
        super().setUp()
        c = self.c
        c.command(1, "host-update", "rm", "scheduled", check=False)
        for name, text in (("calls", ""), ("version", "0.8.0"), ("available", "0.8.0")):
            c.put(name, text)
        wait_reports(c)

    def test_a_run_that_drains_nothing_does_not_halt_the_schedule(self):
        """The reboot would lose the quorum, as it would in a pair without its witness."""
        c = self.c
        c.put("available", "0.8.1")
        c.command(1, "host-update", "create", "scheduled", "schedule=" + CLOSED.replace(" ", " 02:00 "), "deadline=1s",
                  "attempt=2", check=False)
        self.wait_state("failed")
        self.assertIn("quorum", self.status()["error"])
        self.assertTrue(self.status()["next_run"])

    def test_a_blocked_run_does_not_begin_at_any_time(self):
        c = self.c
        c.put("available", "0.8.1")
        c.command(1, "node", "drain", "n1")
        self.addCleanup(c.command, 1, "node", "undrain", "n1")
        c.command(1, "node", "update", "--all", "--yes", "--allow-restart", "--deadline", "5s", "--schedule", soon())
        self.await_next_time("left out: it could not begin")
        self.assertEqual((self.status()["state"], c.called("install")), ("idle", []))
        c.wait_for(lambda: "host-update-missed" in c.alerts(), 60, "the alert", poll=0.5)

    def test_a_release_means_its_newest_build(self):
        c, update = self.c, ("node", "update", "--all", "--yes", "--allow-restart", "--to-version")
        self.addCleanup(c.remove_files, "more-status")
        self.addCleanup(c.command, 1, "host-update", "rm", "manual")
        c.put("available", "0.9.0-7")
        c.put("more-status", "builds=0.9.0-7 0.8.10-6 0.8.1-20270105121300.g1a2b3c4")
        for wanted, target in (("0.8.1", "0.8.1-20270105121300.g1a2b3c4"), ("0.8.10-5", "0.8.10-5")):
            self.assertIn("complete at version " + target, c.command(1, *update, wanted, timeout=120).stdout)
        c.remove_files("more-status")  # an earlier back end
        self.assertIn("complete at version 0.9.0-7", c.command(1, *update, "0.9.0", timeout=120).stdout)

    def test_only_an_admin_installs_a_version_that_a_node_has_left(self):
        c = self.c
        self.addCleanup(c.remove_files, "more-status")
        c.put("available", "0.8.1")
        c.put("more-status", "image=yes\nleft=0.8.1")
        c.command(1, "node", "update", "--all", "--yes", "--allow-restart", "--schedule", soon())
        self.await_next_time("skipped version 0.8.1, from which node n1 has returned")
        self.assertEqual((self.status()["state"], c.called("download")), ("idle", []))
        c.command(1, "host-update", "set", "scheduled", "attempt=2", "schedule=" + CLOSED.replace(" ", " 02:00 "))
        self.wait_state("done")
        self.assertEqual(c.hosts[1].words("version"), ["0.8.1"])

    def test_runs_recur_until_one_fails(self):
        c, power = self.c, self.last_operation()
        update = ("node", "update", "--all", "--yes", "--allow-restart", "--schedule")
        self.assertIn("schedule", c.command(1, *update, "sometimes", check=False).stderr)
        self.assertIn("the next run is at", c.command(1, *update, CLOSED.replace(" ", " 02:00 ")).stdout)
        c.holds_for(lambda: self.status()["state"] == "idle", 2, "it does not run now")
        next_run = exported(c, 1)['kedge_host_update_next_run_timestamp_seconds{update="scheduled"}']
        self.assertGreater(next_run, time.time())

        c.command(1, *update, soon())
        self.await_next_time("nothing to install")
        self.assertEqual((c.called("download"), self.last_operation()), ([], power))

        c.put("available", "0.8.1")
        c.put("fail-download", "no route")
        self.await_next_time("no route")
        self.assertTrue(self.status()["next_run"])
        c.remove_files("fail-*")
        c.put("hold-install")
        c.put("fail-install", "dpkg has failed")
        c.wait_for(lambda: c.called("install"), 150, "the next run installs", poll=0.5)
        self.await_next_time("left out: the previous one had not finished")
        self.assertIn("host-update-missed", c.alerts())

        c.remove_files("hold-*")
        self.wait_state("failed")
        self.assertIsNone(self.status()["next_run"])
        self.assertIn("host-update-failed", c.alerts())
        c.remove_files("fail-*")
        c.holds_for(lambda: self.status()["state"] == "failed", 62, "the schedule has halted")
        c.command(1, "host-update", "set", "scheduled", "attempt=2", "schedule=" + CLOSED.replace(" ", " 02:00 "))
        self.wait_state("done")
        self.assertTrue(self.status()["next_run"])
        self.assertEqual([code for code in c.alerts() if code.startswith("host-update")], [])


if __name__ == "__main__":
    harness.main()
