#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Routine changes to a fleet have no side effects, and the hub names the sites that need its administrator."""
import contextlib
import csv
import json
import sqlite3
import time

import fleets
import harness
import previous_release
import stand_ins
import test_convergence
import test_rollouts
import web
from monitoring import exported
from stand_ins import text_of
from test_convergence import described, vm
from test_rollouts import rollout, site, till

CLOSED = time.strftime("%a UTC", time.gmtime(time.time() + 3 * 86400))


def secret(name: str, value: str) -> dict:
    return {"kind": "secret", "name": name, "value": value}


def has_secret(cluster: harness.Cluster, name: str, value: str) -> bool:
    return "unchanged" in cluster.apply(1, text_of(secret(name, value)), True, "--dry-run").stdout


class Changes(test_convergence.Case):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.a, cls.b = (cls.enterClassContext(harness.NoGuests(1, name="site-" + name)) for name in "ab")
        test_rollouts.enrol(cls.cluster, "a", cls.a)
        test_rollouts.enrol(cls.cluster, "b", cls.b)

    def tearDown(self) -> None:
        self.c.command(1, "fleet-rollout", "rm", "r", check=False)
        self.apply(site("a"), site("b"))

    def test_a_revert_lasts_until_there_are_new_documents(self) -> None:
        good, bad, fixed = (rollout(vm(description=text)) for text in ("good", "bad", "fixed"))
        for version in (good, bad):
            self.apply(version, wait=True)
        self.c.command(1, "fleet", "revert", "r", "--wait", timeout=120)
        self.assertIn("unchanged", self.apply(bad).stdout)
        web.client(self.c).ok("PUT", "/v1/fleet-rollouts/r", {**bad, "soak": "2s"})
        self.c.command(1, "wait", "fleet-rollout", "r", timeout=120)
        self.assertEqual([described(self.a), described(self.b)], ["good"] * 2)
        self.apply(fixed, wait=True)
        self.assertEqual([described(self.a), described(self.b)], ["fixed"] * 2)
        self.c.command(1, "fleet", "revert", "r", "--wait", timeout=120)
        self.assertEqual(described(self.b), "good")
        self.apply({**fixed, "revert": False}, wait=True)
        self.assertEqual(described(self.b), "fixed")

    def test_a_held_site_gets_a_rotated_secret_after_the_pilot(self) -> None:
        def version(text: str, **fields: object) -> dict:
            return rollout(vm("held", description=text), secret("pin", "${values.pin}"), secrets=["pin"], **fields)

        self.apply(secret("pin", "one"), version("1"), wait=True)
        self.apply(secret("pin", "two"), version("2", soak="1h", **{"approve-rings": [2]}))
        self.c.wait_for(lambda: has_secret(self.a, "pin", "two"), 60, "the pilot has it", poll=0.5)
        self.c.holds_for(lambda: has_secret(self.b, "pin", "one"), 2, "the second ring waits for the pilot")
        self.apply(secret("pin", "three"), version("2", **{"approve-rings": [2]}))
        self.c.wait_for(lambda: has_secret(self.b, "pin", "three"), 60, "the held site has it", poll=0.5)
        self.c.wait_for(lambda: fleets.sites(self.c)["b"]["rollouts"][0].get("previous") == "passed", 60, "it passes")
        self.assertEqual([described(self.a, "held"), described(self.b, "held")], ["2", "1"])
        self.wait_rollout(awaits_approval=True)

    def test_the_secrets_of_a_site_change_by_name(self) -> None:
        def names() -> list[str]:
            return self.c.kedge(1, "fleet-site", "show", "a")["status"]["secrets"]

        odd = 'x: "y"\n  # z \u2028'
        self.apply(site("a", secrets="key: one\ndb: 'two'\n"), site("b", secrets=json.dumps({"key": "1", "db": "2"})),
                   rollout(secret("key", "${site.secrets.key}"), secret("db", "${site.secrets.db}")), wait=True)
        self.c.command(1, "fleet-site", "set", "a", "secrets.key=-", "secrets.more=none", text=odd)
        self.apply(site("b", secrets="key: 3"))
        self.assertIn("unchanged", self.apply(site("b", secrets="key: 3")).stdout)
        self.c.command(1, "wait", "fleet-rollout", "r", timeout=120)
        self.assertTrue(has_secret(self.a, "key", odd) and has_secret(self.a, "db", "two"))
        self.assertTrue(has_secret(self.b, "key", "3") and has_secret(self.b, "db", "2"))
        self.assertEqual(names(), ["key", "db", "more"])
        self.assertIn("secrets=none", self.apply(site("a", secrets=" key: indented"), check=False).stderr)
        for change, lost, left in (("secrets.more=", "more", ["key", "db"]), ("secrets=none", "db", [])):
            done = self.c.command(1, "fleet-site", "set", "a", change)
            self.assertIn("loses its secret " + lost, done.stdout + done.stderr)
            self.assertEqual(names(), left)

    def test_placeholders_are_escaped_or_refused(self) -> None:
        self.apply(rollout(vm("escaped", description="$${values.length} at ${site.name}")), wait=True)
        self.assertEqual(described(self.b, "escaped"), "${values.length} at b")
        update = {"kind": "host-update", "name": "hosts", "schedule": "Sun 02:00"}
        for documents, text in (([vm(labels={"${values.a}": "b"})], "a key cannot have a placeholder"),
                                ([vm(), {"kind": "file", "name": "f", "link": "${site.name}"}], "link of a file"),
                                ([{**update, "schedule": "${values.day} 02:00"}], "one schedule"),
                                ([update, {**update, "name": "other", "schedule": "Mon 02:00"}], "one schedule")):
            self.assertIn(text, self.apply(rollout(*documents), check=False).stderr)

    def test_the_window_of_a_site_holds_without_one_in_the_rollout(self) -> None:
        update = {"kind": "host-update", "name": "hosts", "schedule": CLOSED.replace("UTC", "02:00")}
        self.apply(site("a", window=CLOSED), rollout(update))
        self.assertTrue(self.wait_reason("the hosts have to be updated; the window opens at")["next_run"])
        self.assertNotIn("hosts", self.a.command(1, "host-update", "ls").stdout)
        self.apply(site("a", window="00:00-24:00"))
        self.wait_rollout(state="complete", passed=2)

    def test_one_alert_names_the_sites_whose_backups_fail(self) -> None:
        def alerts() -> list[dict]:
            return [a for a in self.c.status()["alerts"] if a["code"] == "fleet-backups-failing"]

        def filtered(problem: str) -> list[str]:
            return [s["name"] for s in self.c.kedge(1, "fleet", "status", "--problem", problem)["sites"]]

        failing = text_of({"kind": "backup-target", "name": "t", "type": "directory", "path": self.c.root + "/gone"},
                          {"kind": "backup-policy", "name": "p", "target": "t", "vms": ["none"]})
        self.assertEqual(filtered("any"), [])
        self.b.apply(1, failing)
        self.assertEqual(self.wait_alert("fleet-backups-failing", "b"), "backups are failing at site b")
        self.assertEqual((filtered("backups"), filtered("update")), (["b"], []))
        self.a.apply(1, failing)
        self.c.wait_for(lambda: [a["text"] for a in alerts()] == ["backups are failing at sites b, a"], 60, "both")
        self.c.wait_for(lambda: exported(self.c, 1)['kedge_fleet_problem_sites{problem="backups"}'] == 2, 30, "metric")
        rows = csv.DictReader(self.c.command(1, "fleet", "status", "--csv").stdout.splitlines())
        self.assertEqual([(row["SITE"], row["BACKUPS"]) for row in rows], [("a", "failing"), ("b", "failing")])
        self.assertEqual(web.client(self.c).request("GET", "/v1/fleet?problem=typo").status, 400)
        for cluster, left in ((self.b, ["a"]), (self.a, [])):
            cluster.command(1, "backup-policy", "rm", "p")
            cluster.command(1, "backup-target", "rm", "t")
            self.c.wait_for(lambda left=left: [a["object"] for a in alerts()] == left, 60, "the site has recovered")

    def test_the_alert_of_a_namesake_fails_no_rollout(self) -> None:
        def is_recorded() -> bool:
            return any(alert["since"] for alert in self.a.alerts_with("vm-not-running"))

        def state() -> str:
            return fleets.sites(self.c)["a"]["rollouts"][0]["state"]

        self.a.apply(1, text_of(vm("giant", memory="4TiB", networks=[])))
        self.addCleanup(self.a.command, 1, "vm", "rm", "giant", "--yes", "--wait")
        self.apply(rollout(secret("giant", "one"), soak="1h"))
        self.c.wait_for(lambda: state() == "soaking", 60, "the soak begins", poll=0.5)
        self.a.command(1, "vm", "start", "giant")
        self.c.wait_for(is_recorded, 120, "the VM has an alert", poll=0.5)
        self.c.holds_for(lambda: state() == "soaking", 5, "the secret is not at fault")

    def test_a_plan_succeeds_while_a_site_is_offline(self) -> None:
        self.b.kill_node(1)
        self.wait_health("b", "offline")
        codes = [self.c.command(1, "fleet", "plan", "-f", "-", *only, text=text_of(rollout(vm())),
                                check=False).returncode for only in ([], ["b"])]
        self.b.start(1)
        self.wait_online("b")
        self.assertEqual(codes, [0, 2])


class Problems(test_convergence.Case):
    slow = True

    def test_an_unverified_failover_and_an_old_version_outlast_a_restart_of_the_hub(self) -> None:
        def problems() -> dict[str, list[str]]:
            return {name: row["problems"] for name, row in fleets.sites(self.c).items()}

        def count_stored() -> int:
            with contextlib.closing(sqlite3.connect(f"file:{self.c.node(1).dir}/state.db?mode=ro", uri=True)) as db:
                return len(db.execute("SELECT 1 FROM resources WHERE kind='fleet-site' AND length(status)").fetchall())

        level = previous_release.current_level()
        self.c.wait_for(lambda: self.c.status()["level"] == level, 60, "the hub has its level")
        for name, report in (("well", {}), ("frail", {"is_unverified": True}), ("old", {"level": level - 1})):
            peer = self.enterContext(fleets.Peer(self.c, "site:" + name, fleets.enrol(self.c, name)))
            peer.report(**{"level": level, **report})
        self.assertEqual(self.wait_alert("fleet-version-old", "old"), "the software is out of date at site old")
        self.assertEqual(problems(), {"well": [], "frail": ["failover"], "old": ["version"]})
        self.assertEqual(self.c.alerts_with("fleet-failover-unverified"), [], "a resync has time to end")
        for problem in ("failover", "version"):
            series = f'kedge_fleet_problem_sites{{problem="{problem}"}}'
            self.c.wait_for(lambda series=series: exported(self.c, 1)[series] == 1, 30, series)
        self.assertRegex(self.c.command(1, "fleet", "status", "--problem", "any").stdout,
                         r"PROBLEMS +NOTE\nfrail .* failover .*\nold .* version .*\n$")
        self.c.wait_for(lambda: count_stored() == 3, 60, "the reports are stored", poll=0.5)
        self.restart_hub()
        self.assertEqual(self.wait_alert("fleet-failover-unverified", "frail"),
                         "failover is at risk or unverified at site frail")
        self.wait_alert("fleet-version-old", "old")


class Waiting(test_rollouts.Case):
    slow = True

    def test_a_start_order_is_progress_and_a_restart_keeps_to_the_window(self) -> None:
        def version(**fields: object) -> dict:
            return rollout(till("db", **fields), till("app", placement={"after": ["db"], "after-delay": "40s"}),
                           restart=True)

        shop = self.enterContext(stand_ins.Cluster(1, name="shop"))
        test_rollouts.enrol(self.c, "a", shop)
        self.apply({**version(), "tolerate": 1}, wait=True)  # with a tolerance, a stuck site has an alert
        for cluster, text in ((shop, "should be running"), (self.c, "has not passed")):
            self.assertNotIn(text, cluster.command(1, "events").stdout)
        self.apply(site("a", window=CLOSED), version(cpu="baseline"))
        self.wait_reason("the window opens at")
        self.assertEqual(shop.argument("db", "-cpu"), "host")


class PreviousRelease(test_convergence.Case):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_what_it_would_misread_does_not_reach_it(self) -> None:
        old = self.enterContext(previous_release.Cluster(1, "old"))
        test_rollouts.enrol(self.c, "a", old)
        self.assertIn("out of date at site a", self.wait_alert("fleet-version-old", "a"))
        for document in (vm(description="$${site.name}"),
                         {"kind": "host-update", "name": "h", "schedule": "Sun 02:00"}):
            self.apply(rollout(document))
            self.wait_reason("site a: upgrade it")
            self.c.command(1, "fleet-rollout", "rm", "r")
        self.assertNotRegex(old.command(1, "get", "all").stdout, "kind: (vm|host-update)")
        self.c.command(1, "fleet-site", "set", "a", "hub-addresses=" + self.c.node(1).listen, "window=" + CLOSED)
        self.wait_alert("fleet-address-pending", "a")
        self.apply(rollout(vm()), wait=True)

        old.apply(1, text_of(site("b", secrets="one: 1\ntwo: 2")))
        self.assertIn("requires cluster feature level",
                      old.command(1, "fleet-site", "set", "b", "secrets.one=3", check=False).stderr)
        old.wait_for(lambda: fleets.sites(old), 60, "the site is listed")
        self.assertIn("problem", old.refusal(1, "fleet", "status", "--problem", "backups").stderr)

    def test_a_schedule_passes_to_the_hub_with_the_upgrade(self) -> None:
        def schedule() -> str:
            return shop.kedge(1, "host-update", "show", "hosts")["spec"]["schedule"]

        def upgrade(cluster: harness.Cluster) -> None:
            cluster.kill_node(1)
            cluster.node(1).bin = harness.BUILD
            harness.set_option(cluster.node(1).dir + "/kedge.conf", "upgrade", "way-back", "1s")
            cluster.start(1)
            cluster.wait_for(lambda: cluster.command(1, "node", "ls"), 60, "it runs")
            cluster.wait_for(lambda: cluster.status(1)["level"] == previous_release.current_level(), 180, "its level")

        hub, shop = (self.enterContext(previous_release.Cluster(1, name)) for name in ("old-hub", "old-shop"))
        weekly = CLOSED.replace("UTC", "02:00")
        test_rollouts.enrol(hub, "a", shop)
        hub.apply(1, text_of(rollout({"kind": "host-update", "name": "hosts", "schedule": weekly})), True, "--wait")
        upgrade(hub)
        hub.wait_for(lambda: "ignores the rings until site a" in hub.command(1, "fleet", "status").stdout, 60, "notice")
        self.assertEqual((hub.kedge(1, "fleet", "status")["rollouts"][0]["state"], schedule()), ("complete", weekly))
        upgrade(shop)
        shop.wait_for(lambda: schedule() == "rollout", 90, "the hub takes the schedule over", poll=0.5)
        hub.command(1, "wait", "fleet-rollout", "r", timeout=120)
        self.assertEqual(shop.kedge(1, "host-update", "show", "hosts")["status"]["state"], "idle")


if __name__ == "__main__":
    harness.main()
