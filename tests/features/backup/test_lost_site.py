#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Months of random changes to a site that sets no optional field except selectors, and then its loss and rebuild.

Each write gives a disk or secret a higher version. What the alerts do not name must return with its last version, and
nothing returns older than a version that a target had. KEDGE_TEST_SEEDS, such as "2 3 4", selects other sequences."""
import datetime
import itertools
import os
import random
import re
import subprocess
import unittest
from typing import Any
from unittest import mock

import harness
import lost_site
import test_clock
from lost_site import CONFIGURATION, contents, run, two_sites

ROUNDS, CHANGES_PER_ROUND = 8, 4
CHANGES = ("relabel", "rename", "detach", "shift", "shift", "add_vm", "delete_vm", "change_policy", "change_policy",
           "move_policy", "move_policy", "add_target", "back_up_once")
TIERS = ({}, {"tier": "gold"}, {"tier": "gold"})


class Clocked(harness.NoGuests):
    """A cluster of one node whose clock can be put forward while it runs."""

    hours = 0

    def start(self, i: int) -> None:
        path = self.node(i).dir + ".ahead"
        subprocess.run(["cc", "-shared", "-fPIC", f'-DAHEAD="{path}"', "-o", path + ".so", "-xc", "-"],
                       input=test_clock.AHEAD, text=True, check=True)
        self.advance(0)
        with mock.patch.dict(os.environ, LD_PRELOAD=path + ".so"):
            super().start(i)

    def advance(self, hours: int) -> datetime.datetime:
        """Returns an hour before the new time."""
        self.hours += hours
        with open(self.node(1).dir + ".ahead", "ab") as ahead:
            ahead.truncate(self.hours)
        return datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=self.hours - 1)


class History(lost_site.Site):
    """Disks are known by their IDs, and the secret as `pin`."""

    def __init__(self, c: Clocked, seed: str) -> None:
        super().__init__(c)
        self.clocked, self.rng, self.numbers = c, random.Random(seed), itertools.count(1)
        self.targets = ["nas", "cloud"]
        self.policies: dict[str, dict[str, Any]] = {}
        self.versions: dict[str, int] = {}
        self.saved: dict[str, int] = {}  # the highest version that a target is known to have
        self.apply(*map(self.target, self.targets), {"kind": "volume", "name": "books", "size": "1MiB"})
        for _ in range(3):
            self.add_vm()
        self.set_policy("first", target="nas")
        self.set_policy("second", target="cloud", **{"match-labels": TIERS[1]})

    def names(self) -> dict[str, str]:
        return {row["id"]: name for name, row in sorted(two_sites.volumes(self.c).items())}

    def subject(self, volume: str) -> str:
        return self.holder(volume) or "volume:" + volume

    def pick_vm(self) -> str:
        return self.rng.choice(sorted(self.vms))

    def set_policy(self, name: str, **fields: Any) -> None:
        self.policies[name] = {"kind": "backup-policy", "name": name, **fields}
        self.apply(self.policies[name])

    def relabel(self) -> None:
        vm = self.pick_vm()
        self.labels[vm] = self.rng.choice(TIERS)
        self.define(vm, *self.vms[vm])

    def rename(self) -> None:
        old, new = self.pick_vm(), f"vm{next(self.numbers)}"
        before = {name: disk for disk, name in self.names().items()}
        self.c.wait_for(lambda: run(self.c, "vm", "rename", old, new), 30, "the VM is renamed")
        after = self.names()
        self.vms = {new if vm == old else vm: [after[before[volume]] for volume in volumes]
                    for vm, volumes in self.vms.items()}
        self.labels[new] = self.labels.pop(old)
        for policy in self.policies.values():
            if policy.get("vms") == [old]:
                policy["vms"] = [new]

    def detach(self) -> None:
        self.move(self.rng.choice(list(self.names().values())), None)

    def shift(self) -> None:
        self.move(self.rng.choice(list(self.names().values())), self.pick_vm())

    def add_vm(self) -> None:
        vm = f"vm{next(self.numbers)}"
        self.labels[vm] = self.rng.choice(TIERS)
        self.define(vm, *[vm + ".root", vm + ".data"][:self.rng.randint(1, 2)])
        self.work(share=0)

    def delete_vm(self) -> None:
        if len(self.vms) > 2:
            vm = self.pick_vm()
            self.c.delete(vm)
            del self.vms[vm], self.labels[vm]

    def change_policy(self) -> None:
        name = self.rng.choice(("first", "second"))
        selector = self.rng.choice(({}, {}, {}, {"match-labels": TIERS[1]}, {"match-labels": TIERS[1]},
                                    {"vms": [self.pick_vm()]}, None))
        if selector is not None:
            self.set_policy(name, target=self.rng.choice(self.targets), **selector)
        elif self.policies.pop(name, None):
            run(self.c, "backup-policy", "rm", name)

    def move_policy(self) -> None:
        if self.policies:
            policy = self.policies[self.rng.choice(sorted(self.policies))]
            policy["target"] = self.rng.choice([name for name in self.targets if name != policy["target"]])
            self.apply(policy)

    def add_target(self) -> None:
        self.targets.append(f"target{next(self.numbers)}")
        self.apply(self.target(self.targets[-1]))

    def back_up_once(self) -> None:
        subject = self.subject(self.rng.choice(list(self.names().values())))
        self.back_up(self.rng.choice(self.targets), subject)
        self.note_saved({subject})

    def subjects(self) -> dict[str, str]:
        return {disk: self.subject(name) for disk, name in self.names().items()} | {"pin": CONFIGURATION}

    def note_saved(self, saved: set[str]) -> None:
        self.saved |= {item: self.versions[item] for item, subject in self.subjects().items() if subject in saved}

    def uncovered(self) -> set[str]:
        """Returns what no policy should select, going by the documents alone."""
        def is_selected(subject: str, policy: dict[str, Any]) -> bool:
            if "match-labels" in policy:
                return subject in self.vms and self.labels[subject] == policy["match-labels"]
            return subject in policy.get("vms", [subject])

        return {item for item, subject in self.subjects().items()
                if not any(is_selected(subject, policy) for policy in self.policies.values())}

    def work(self, share: float = 0.4) -> None:
        """Writes to new disks, to a share of the others, and to the secret."""
        for disk, name in self.names().items():
            if disk not in self.versions or self.rng.random() < share:
                self.versions[disk] = next(self.numbers)
                self.write(name, f"{disk} {self.versions[disk]}")
        self.versions["pin"] = next(self.numbers)
        self.apply({"kind": "secret", "name": "pin", "value": f"pin {self.versions['pin']}"})

    def rows(self) -> list[dict[str, Any]]:
        return list(self.c.kedge(1, "backup", "ls")["backups"])

    def pass_days(self) -> None:
        now = self.clocked.advance(24 * self.rng.randint(2, 30))

        def are_done() -> bool:
            return all(row["newest"] and datetime.datetime.fromisoformat(row["newest"]) > now
                       for row in self.rows() if row["scheduled"])

        self.c.wait_for(are_done, 120, "the scheduled backups are done", poll=0.3)
        self.note_saved({row["vm"] for row in self.rows() if row["scheduled"]})

    def live(self) -> None:
        self.pass_days()
        for _ in range(ROUNDS):
            for change in self.rng.choices(CHANGES, k=CHANGES_PER_ROUND):
                print(change, end=" ")
                getattr(self, change)()
                if self.rng.random() < 0.3:
                    self.work()
            print(self.vms, self.policies, flush=True)
            self.pass_days()

    def alerted(self) -> set[str]:
        """Returns the disks and secrets that an alert names, a disk also by way of its VM."""
        words = set(re.findall(r"[\w.]+", " ".join(alert["text"] for alert in self.c.alerts_with("backup-uncovered"))))
        return {disk for disk, name in self.names().items() if words & {name, self.holder(name)}} | words & {"pin"}


def versions_in(c: harness.Cluster) -> list[tuple[str, str, int]]:
    """The disk, the name and the version of each volume that is not blank."""
    return [(text.split()[0], name, int(text.split()[1])) for name, text in contents(c).items() if text]


class LostSite(unittest.TestCase):
    slow = True

    def lose_and_rebuild(self, seed: str) -> None:
        site = History(self.enterContext(Clocked(1, name="lost")), seed)
        site.live()
        names, alerted = site.names(), site.uncovered()
        site.c.wait_for(lambda: site.alerted() == alerted, 30, f"an alert names what has no policy: {alerted}")
        print("named by an alert:", sorted(names.get(item, item) for item in alerted))
        later = type("Later", (Clocked,), {"hours": site.clocked.hours})
        whole = [policy["target"] for policy in site.policies.values() if not {"vms", "match-labels"} & policy.keys()]
        if whole:
            new = lost_site.replace(self, site, site.target(whole[0]), later)
            print(run(new, "site", "rebuild", whole[0], "--yes"))
            lost_site.check_secret(new, "pin", f"pin {site.versions['pin']}")
            self.assertCountEqual(versions_in(new), [(disk, name, site.versions[disk]) for disk, name in names.items()])
            return

        # The operator defines all targets, and rebuilds from each that has a configuration, newest first.
        cluster = site.c.kedge(1, "site", "vms")["cluster"]
        rows = [row for row in site.rows() if row["vm"] == CONFIGURATION and row["points"]]
        new = lost_site.replace(self, site, site.target("nas"), later)
        two_sites.apply(new, *map(site.target, site.targets))
        for row in sorted(rows, key=lambda row: row["newest"], reverse=True):
            done = new.command(1, "site", "rebuild", row["target"], "--yes", check=row["scheduled"], timeout=300)
            print(done.stdout, done.stderr)
        for disk, name, version in versions_in(new):
            self.assertGreaterEqual(version, site.saved.get(disk, 0), name + " is older than its backup")

        # The plan of a configuration that no policy has covered lately leaves some VMs to `kedge restore`.
        last = max(rows, key=lambda row: row["newest"])["target"]
        plan = new.kedge(1, "site", "rebuild", last, "--dry-run", "--cluster", cluster, timeout=300)["plan"]
        for i, item in enumerate(plan["objects"]):
            if "use kedge restore" in (item["reason"] or ""):
                subject = "volume:" * (item["kind"] == "volume") + item["name"]
                new.command(1, "restore", subject, "--as", f"copy{i}", "--cluster", cluster, check=False, timeout=300)
        self.assertLessEqual({(disk, site.versions[disk]) for disk in names.keys() - alerted},
                             {(disk, version) for disk, _, version in versions_in(new)})

    def test_data_returns_or_an_alert_has_named_it(self) -> None:
        for seed in os.environ.get("KEDGE_TEST_SEEDS", str(harness.SEED)).split():
            with self.subTest(seed=seed):
                try:
                    self.lose_and_rebuild(seed)
                finally:
                    self.doCleanups()


if __name__ == "__main__":
    harness.main()
