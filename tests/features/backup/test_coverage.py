#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""All data is backed up, declared disposable, or named by an alert after a day."""
import pathlib
import re
from typing import Any

import harness
import stand_ins
import test_backups
import test_clock
from stand_ins import disk, template, text_of, vm

WAIT_S = 90


def volume(name: str, **fields: Any) -> dict[str, Any]:
    return {"kind": "volume", "name": name, "size": "1MiB", **fields}


def secret(name: str, **fields: Any) -> dict[str, Any]:
    return {"kind": "secret", "name": name, "value": "value-of-" + name, **fields}


def policy(name: str, **fields: Any) -> dict[str, Any]:
    return {"kind": "backup-policy", "name": name, "target": "nas", **fields}


class Site(test_backups.Backups, test_clock.Clocks):
    nodes = 1

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(1, name=cls.__name__)
        cls.add_target()

    def add_image(self, name: str) -> str:
        """Returns the name of its backups."""
        path = pathlib.Path(self.c.root, name)
        path.write_bytes(name.encode().ljust(1 << 16))
        self.run_kedge("image", "add", name, str(path))
        images = self.c.kedge(1, "image", "ls")["images"]
        return "image:" + next(str(image["digest"]) for image in images if image["name"] == name)[:12]

    def alerts(self) -> list[str]:
        return [alert["text"] for alert in self.c.status(1)["alerts"] if alert["code"] == "backup-uncovered"]

    def named(self) -> set[str]:
        return set(re.findall(r"(?:vm|volume|image|secret) [\w.-]+", " ".join(self.alerts())))

    def listed(self) -> set[str]:
        return {f"{item['kind']} {item['name']}" for item in self.c.kedge(1, "backup", "ls")["uncovered"]}

    def expect_named(self, *names: str) -> None:
        self.c.wait_for(lambda: self.named() == set(names), WAIT_S, f"the alert names {names}", poll=0.3)
        self.assertEqual(len(self.alerts()), bool(names))

    def expect_backups(self, *names: str) -> None:
        def is_so() -> bool:
            listed = self.c.kedge(1, "backup", "ls")["backups"]
            rows = [row for row in listed if row["scheduled"] and row["target"] == "nas"]
            return {row["vm"] for row in rows} == set(names) and all(row["points"] for row in rows)

        self.c.wait_for(is_so, WAIT_S, f"exactly {names} are backed up", poll=0.3)


class Alert(Site):
    def test_all_data_is_covered_disposable_or_named(self) -> None:
        c = self.c
        iso, unused = self.add_image("setup"), self.add_image("unused")
        c.apply(1, text_of(
            vm("erp", run=False, cdrom=["setup"], labels={"backup": "nightly"}, **{"volume-slots": 1}),
            vm("till", run=False), vm("scratch", run=False, disks=[disk("root", backup=False)]),
            volume("claim"), volume("archive"), volume("cache", backup=False), secret("pin"),
            {"kind": "vm-set", "name": "stateless", "count": 1, "template": template()},
            {"kind": "vm-set", "name": "kept", "count": 1, "keep-disks": True, "template": template()},
            policy("snapshots", target="builtin", vms=["till"], interval="30d")))
        self.run_kedge("volume", "attach", "claim", "erp")
        others = {"vm till", "vm kept-1", "volume archive", "secret pin"}
        everything = others | {"vm erp", "volume claim", "image setup"}
        c.wait_for(lambda: self.listed() == everything, WAIT_S, "the list has all data")

        self.restart(1, 23)
        c.holds_for(lambda: not self.alerts(), 3, "the first day raises nothing")
        self.restart(1, 25)
        self.expect_named(*everything)

        c.apply(1, text_of(policy("narrow", **{"match-labels": {"backup": "nightly"}})))
        self.expect_backups("erp", "volume:claim", iso, "site:configuration")
        self.expect_named(*others)

        self.run_kedge("vm", "set", "erp", "labels={}")
        c.wait_for(lambda: self.listed() == everything, WAIT_S, "the VM has lost its policy")
        c.holds_for(lambda: self.named() == others, 3, "its backups are recent")
        self.restart(1, 50)
        self.expect_named(*everything)

        self.run_kedge("backup-policy", "rm", "narrow")
        c.apply(1, text_of(policy("all", include=["none"])))
        self.expect_named("volume claim", "volume archive", "image setup", "secret pin")
        mixed = text_of(policy("all", include=["none", "images"]))
        self.assertIn("or only none", c.apply(1, mixed, check=False).stderr)
        c.apply(1, text_of(policy("all")))
        self.expect_named()
        self.expect_backups("erp", "till", "scratch", "kept-1", "stateless-1", "volume:claim", "volume:archive",
                            iso, unused, "site:configuration")


class Projects(Site):
    @staticmethod
    def project(name: str, address: str) -> list[dict[str, Any]]:
        own = {"project": name}
        return [{"kind": "project", "name": name, "networks": ["lan"], "addresses": [address]},
                {"kind": "network", "name": name + "-net", "managed": True, **own},
                secret(name + "-pin", **own), volume(name + "-claim", **own),
                vm(name + "-db", run=False, networks=[name + "-net"], labels={"of": name}, **own,
                   **{"volume-slots": 1}),
                {"kind": "load-balancer", "name": name + "-lb", "address": address, "match-labels": {"of": name},
                 "ports": [80], **own}]

    def test_a_narrow_policy_returns_its_vms_and_leaks_nothing(self) -> None:
        c = self.c
        c.apply(1, text_of(*self.project("shop", "10.77.0.80"), *self.project("bank", "10.77.0.81")))
        for name in ("shop", "bank"):
            self.run_kedge("volume", "attach", name + "-claim", name + "-db")
        c.apply(1, text_of(policy("narrow", **{"match-labels": {"of": "shop"}})))
        self.expect_backups("shop-db", "volume:shop-claim", "site:configuration")
        self.run_kedge("backup", "run", "site:configuration")
        point = self.points("site:configuration")[-1]
        saved = self.restic(point, "dump", point["id"], "/")
        self.assertIn(b"shop-net", saved)
        self.assertNotIn(b"bank", saved)
        self.assertEqual(self.listed(), {"vm bank-db", "volume bank-claim", "secret bank-pin", "secret shop-pin"})
        c.kill_node(1)

        new = self.enterContext(harness.NoGuests(1, name="rebuilt"))
        test_backups.wait_ready(new)
        new.apply(1, test_backups.target_yaml("nas", self.nas, f"key: '{self.key}'\n"))
        plan = new.kedge(1, "site", "rebuild", "nas", "--dry-run")["plan"]
        self.assertIn("do not need", plan["not_included"])
        self.assertEqual({item["name"] for item in plan["objects"] if item["action"] == "restore"},
                         {"shop", "shop-net", "shop-claim", "shop-db", "shop-lb", "narrow"})
        new.command(1, "site", "rebuild", "nas", "--yes", timeout=300)
        self.assertEqual([each["name"] for each in new.status(1)["vms"]], ["shop-db"])


class ManyNames(Site):
    def test_one_alert_counts_what_it_cannot_name(self) -> None:
        names = [f"{number}-".ljust(63, "v") for number in range(8)]
        self.c.apply(1, text_of(*(volume("v" + name[:-1]) for name in names)))
        self.restart(1, 25)
        (text,) = self.c.wait_for(self.alerts, WAIT_S, "the alert")
        self.assertLess(self.named(), self.listed())
        self.assertRegex(text, rf" and {len(names) - len(self.named())} more$")


if __name__ == "__main__":
    harness.main()
