#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Nothing shortens the history of backups or snapshots, except an admin who confirms a shorter retention (B26)."""
import functools
from collections.abc import Callable
from typing import Any

import harness
import stand_ins
import test_backups
import test_clock
from test_backups import alerts

ALERT = "backup-retention-shortened"


class Retention(test_backups.StoppedVms):
    def policy(self, name: str, vm: str, last: int, **fields: Any) -> None:
        """It selects the VM by the label `name`."""
        self.c.apply(1, stand_ins.text_of({"kind": "backup-policy", "name": f"{vm}-{name}", "target": "nas",
                                           "match-labels": {name: vm}, "interval": "1d", "keep": {"last": last},
                                           **fields}))

    def ids(self, vm: str) -> list[str]:
        return [point["id"] for point in self.points(vm)]

    def back_up(self, vm: str, times: int, *options: str) -> None:
        for _ in range(times):
            self.run_kedge("backup", "run", vm, "--target", "nas", *options)

    def begin(self, vm: str) -> list[str]:
        """Returns three points of a VM for which one policy keeps 1 and another 3."""
        self.policy("all", vm, 1)
        self.policy("gold", vm, 3)
        self.define(vm, "labels: {all: %s, gold: %s}\n" % (vm, vm))
        self.c.wait_for(lambda: self.points(vm), 60, "the policy has taken a point")
        self.back_up(vm, 3)
        self.run_kedge("backup", "prune", vm)
        self.assertEqual(len(self.ids(vm)), 3)
        return self.ids(vm)

    def wait_alert(self, vm: str, is_raised: bool) -> None:
        self.c.wait_for(lambda: ((ALERT, vm) in alerts(self.c)) == is_raised, 60, f"{ALERT}: {is_raised}", poll=0.2)

    def lose_label(self, vm: str) -> None:
        self.define(vm, "labels: {all: %s}\n" % vm)

    def test_no_change_expires_points(self) -> None:
        changes: dict[str, Callable[[str], object]] = {
            "label": self.lose_label,
            "deletion": lambda vm: self.run_kedge("backup-policy", "rm", vm + "-gold"),
            "edit": lambda vm: self.policy("gold", vm, 1),
            "selector": lambda vm: self.policy("gold", vm, 3, **{"match-labels": {"gold": "other"}}),
            "target": lambda vm: self.policy("gold", vm, 3, target="builtin"),
        }
        for vm, change in changes.items():
            with self.subTest(vm):
                before = self.begin(vm)
                change(vm)
                self.back_up(vm, 2)
                self.run_kedge("backup", "prune", vm, "--target", "nas")
                after = [point["id"] for point in self.points(vm) if point["target"] == "nas"]
                self.assertEqual(after[:-1], before, "the new points follow the new retention")
                self.wait_alert(vm, True)

    def test_an_admin_confirms_the_listed_loss(self) -> None:
        c, before = self.c, self.begin("erp")
        self.lose_label("erp")
        self.assertIn("holds 2 points", c.command(1, "backup", "prune", "erp").stderr)
        self.assertRegex(self.run_kedge("backup", "ls"), "erp .* shortened: .* holds 2 points")
        self.assertIsNone(self.summary("erp")["prune_error"])
        self.wait_alert("erp", True)
        plan = c.kedge(1, "backup", "prune", "erp", "--shorten", "--dry-run")
        self.assertEqual([effect["name"] for effect in plan["effects"] if effect["effect"] == "erase"], before[:2])
        self.assertEqual(plan["retention"], "last=1")

        request = functools.partial(stand_ins.call, c.node(1), "backup.prune", name="erp", shorten=True, num=1)
        self.assertIsNone(request(session=1), "no retention is confirmed")
        job = request(session=2, retention="last=2")["id"]
        c.wait_for(lambda: "not the confirmed" in str(c.kedge(1, "job", "show", job)), 60, "the job fails")
        self.assertIn("alone first", self.refused("backup", "prune", "erp", "--shorten", "--accept-data-loss"))
        self.assertEqual(self.ids("erp"), before)

        self.assertIn(before[0][:12], self.run_kedge("backup", "prune", "erp", "--shorten"))
        self.assertEqual(self.ids("erp"), before[2:])
        self.wait_alert("erp", False)
        self.back_up("erp", 1)
        self.run_kedge("backup", "prune", "erp")
        self.assertNotIn(before[2], self.ids("erp"), "the confirmation lasts")
        self.assertEqual(self.dump(self.points("erp")[0])["vda"], self.image)
        self.check_repository("erp")
        self.run_kedge("backup-policy", "rm", "erp-all")
        self.assertIn("no policy", self.refused("backup", "prune", "erp", "--shorten"))

    def test_a_label_that_returns_ends_the_alert(self) -> None:
        before = self.begin("crm")
        self.lose_label("crm")
        self.back_up("crm", 1)
        self.run_kedge("backup", "prune", "crm")
        self.wait_alert("crm", True)
        self.define("crm", "labels: {all: crm, gold: crm}\n")
        self.back_up("crm", 1)
        self.run_kedge("backup", "prune", "crm")
        self.assertEqual(self.ids("crm")[:-2], before[2:])
        self.wait_alert("crm", False)

    def test_an_operator_expires_nothing(self) -> None:
        before, context = self.begin("till"), self.c.root + "/operator.kedge"
        self.run_kedge("cert", "issue", "otto", "--role", "operator", "--output", context)
        self.back_up("till", 4, "--context", context)
        self.assertIn("permission denied", self.refused("backup", "prune", "till", "--shorten", "--context", context))
        self.run_kedge("backup", "prune", "till")
        self.assertEqual(self.ids("till")[:-3], before)

    def test_scheduled_snapshots_keep_theirs(self) -> None:
        self.define("db", "labels: {often: db}\n")
        self.policy("often", "db", 3, target="builtin", interval="1s")
        self.c.wait_for(lambda: len(self.ids("db")) >= 3, 60, "the policy has taken snapshots")
        self.policy("often", "db", 1, target="builtin", interval="1s")
        self.c.wait_for(lambda: "holds 3 points" in str(self.summary("db")), 60, "the earlier snapshots stay")
        self.wait_alert("db", True)
        self.assertIn("backup prune db --target builtin --shorten", str(self.c.status()["alerts"]))
        self.policy("often", "db", 1, target="builtin")
        self.run_kedge("backup", "prune", "db", "--shorten")
        self.assertEqual(len(self.ids("db")), 1)


class Frequency(test_backups.StoppedVms, test_clock.Clocks):
    def policy(self, name: str, vm: str, last: int, **when: str) -> None:
        self.c.apply(1, stand_ins.text_of({"kind": "backup-policy", "name": name, "target": "nas", "vms": [vm],
                                           "keep": {"last": last}, **when}))

    def days(self, vm: str) -> set[str]:
        return {point["time"][:10] for point in self.points(vm)}

    def test_more_frequent_points_displace_no_night(self) -> None:
        vms = {"joined": {"schedule": "daily at 02:00"}, "edited": {"interval": "1d"}}
        for vm, when in vms.items():
            self.define(vm)
            self.policy(vm, vm, 3, **when)
        for night in range(4):
            self.restart(1, 24 * night)
            for vm in vms:
                self.run_kedge("backup", "run", vm)
        before = {vm: sorted(self.days(vm))[-3:] for vm in vms}
        self.assertEqual([len(days) for days in before.values()], [3, 3])
        self.policy("often", "joined", 2, interval="10m")
        self.policy("edited", "edited", 3, interval="10m")
        for vm in vms:
            for _ in range(3):
                self.run_kedge("backup", "run", vm)
            self.run_kedge("backup", "prune", vm)
            self.assertEqual(sorted(self.days(vm)), before[vm], vm)
        self.c.wait_for(lambda: (ALERT, "edited") in alerts(self.c), 60, "the edit needs a confirmation", poll=0.2)
        self.assertNotIn((ALERT, "joined"), alerts(self.c))
        self.run_kedge("backup", "prune", "edited", "--shorten")
        self.assertEqual(len(self.points("edited")), 3)


if __name__ == "__main__":
    harness.main()
