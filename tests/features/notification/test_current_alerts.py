#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One cause is one line and one message, and a drill raises nothing. The guests are stand-ins."""
import json
import os
import re
from typing import Any

import harness
import stand_in
import stand_ins

SAFE = "Any one node may fail."


class Case(harness.ClusterCase):
    poll_s = 0.3

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(cls.nodes, name=cls.__name__)

    def wait_safe(self) -> None:
        self.until(lambda: (s := self.c.status(1))["may_fail"] == SAFE and not s["alerts"], "all is well")


class Consequences(Case):
    slow = True

    def receiver(self, name: str, **fields: str) -> list[Any]:
        posts: list[Any] = []
        server = self.enterContext(stand_in.Server(lambda post: posts.append(json.loads(post.body)) or (200, b"")))
        self.c.apply(1, json.dumps({"kind": "notification", "name": name, "url": server.url, "delay": "10s",
                                    "incidents": False, **fields}))
        return posts

    def series(self, family: str) -> set[tuple[str, str]]:
        return set(re.findall(family + r'\{code="(.*?)".*object="(.*?)"', self.c.command(self.via, "metrics").stdout))

    def test_a_dead_node(self) -> None:
        c, names = self.c, ("a", "b")
        disks = [stand_ins.disk(f"d{i}", replicas=3) for i in range(6)]
        c.apply(1, stand_ins.text_of(*(stand_ins.vm(name, disks=disks) for name in names)))
        volumes = {("volume-degraded", f"{name}.{disk['name']}") for name in names for disk in disks}
        program = self.receiver("program")
        people = self.receiver("people", body='{"title": "{{title}}", "text": "{{text}}"}')
        self.until(lambda: all(c.qemus(name) for name in names), "the guests run")
        self.wait_safe()
        self.via = c.leader()
        dead = c.node(self.via % 3 + 1)
        cause = {"code": "node-down", "object": dead.name}
        c.kill_node(dead.number)
        self.until(lambda: people and program, "both receivers are told")

        for alerts in c.status(self.via)["alerts"], program[0]["alerts"]:
            self.assertEqual({(a["code"], a["object"]): a.get("caused_by") for a in alerts},
                             {("node-down", dead.name): None} | dict.fromkeys(volumes, cause))
        self.assertEqual(self.series("kedge_alert"), volumes | {("node-down", dead.name)})
        self.assertEqual(self.series("kedge_alert_consequence"), volumes)
        self.assertRegex(c.command(self.via, "status").stdout,
                         rf"wrong:\n  - node {dead.name} is down.*\n    power it on.*\n"
                         r"(    consequence: volume .*\n){10}    and 2 more \(kedge alert ls\)\nNo node may fail")
        self.assertRegex(c.command(self.via, "status", "--check", check=False).stdout, r"^1 problem\.")
        for post in people[0], program[0]:
            self.assertRegex(post["title"], f"warning: node-down {dead.name}$")
            self.assertRegex(post["text"], r"remedy: power it on.*\n(  consequence: volume .*\n){10}  and 2 more\n")
        c.holds_for(lambda: len(people) == len(program) == 1, 6, "there is no further message")
        c.apply(self.via, stand_ins.text_of(stand_ins.vm("late", disks=disks[:1])))
        self.until(lambda: "late.d0" in str(program[-1]["alerts"]), "only the program is told of a later consequence")
        self.assertEqual(len(people), 1)

        os.unlink(dead.bin + "/kedge-vol")  # so the replicas stay out of sync
        c.start(dead.number)
        self.until(lambda: "node-down" not in str(program[-1]["alerts"]), "the program is told of the return")
        for alerts in c.status(self.via)["alerts"], program[-1]["alerts"]:
            self.assertLessEqual(volumes, {(a["code"], a["object"]) for a in alerts if "caused_by" not in a})
        self.assertEqual(self.series("kedge_alert_consequence"), set())
        self.assertIn("\n  - volume a.d0: ", c.command(self.via, "status").stdout)
        self.until(lambda: "\nwarning: volume a.d0: " in people[-1]["text"], "the consequences surface for people")
        self.assertRegex(people[1]["title"], f"resolved: node-down {dead.name}; warnings that remain")


class Drills(Case):
    slow = True

    def test_only_a_drill_is_left_out(self) -> None:
        c = self.c
        os.mkdir(c.root + "/nas")
        c.apply(1, stand_ins.text_of(stand_ins.vm("till"), {"kind": "backup-target", "name": "nas", "type": "directory",
                                                            "path": c.root + "/nas"}))
        c.command(1, "backup", "key", "export", "nas")
        self.until(lambda: c.qemus("till"), "the guest runs")
        c.command(1, "backup", "run", "till", "--target", "nas")
        self.wait_safe()
        c.apply(1, "{kind: backup-policy, name: all, target: nas, vms: [till], "
                   "drill: {interval: 7d, console: never printed, timeout: 10m}}")

        def find_drill() -> Any:
            status = c.status(1)
            self.assertEqual(status["failover"] == "no" and status["may_fail"], False)
            return next((vm for vm in status["vms"] if vm["name"] != "till" and vm["state"] == "running"), None)

        drill = self.until(find_drill, "the drill's guest runs")
        self.wait_safe()
        self.assertNotIn(drill["name"], str(c.kedge(1, "simulate", "fail", drill["node"])))
        self.assertRegex(c.command(1, "capacity").stdout, r"N\+1: yes")

        root = stand_ins.disk("root", replicas=1, nodes=[drill["node"]])
        c.apply(1, stand_ins.text_of(stand_ins.vm("drill-press", disks=[root])))
        self.until(lambda: "vm drill-press stops" in c.status(1)["may_fail"], "the name alone makes no drill")
        owner = c.node(drill["node"]).number
        c.kill_node(owner)

        def control_is_down() -> bool:
            alerts = c.status(owner % 3 + 1)["alerts"]
            self.assertNotIn(drill["name"], str(alerts))
            return any(a["object"] == "drill-press" and a["since"] for a in alerts)

        self.until(control_is_down, "the other VM on that node has an alert")


if __name__ == "__main__":
    harness.main()
