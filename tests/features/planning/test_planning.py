#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Balancing, usage, budgets, forecasts and advice with real guests. The past and the temperature sensors are files."""
import csv
import json
import math
import os
import pathlib
import random
import shlex
import shutil

import harness
import history_files
import web

GIB = 2 ** 30
DISK = "networks: []\ndisks: [{name: root, size: 64MiB, replicas: 3}]\n"
POLICY = "{kind: placement-policy, name: default, balance-period: 10s, balance-cooldown: 10s, %s}"


class Case(harness.ClusterCase):
    def setUp(self):
        super().setUp()
        self.c.wait_for(self.c.has_room, 60, "all nodes have reported")

    def remove(self, *vms):
        for vm in vms:
            self.c.command(1, "vm", "kill", vm)
            self.c.delete(vm)

    def alerts(self):
        return self.c.alert_pairs()

    def key(self, vm):
        return history_files.key_of("vm/" + self.c.kedge(1, "vm", "show", vm)["vm"]["uuid"])


class Sensors(harness.Cluster):
    """Each kedged sees a CPU sensor of its own, in its own mount namespace."""

    def set_temperature(self, i, degrees):
        sensor = pathlib.Path(self.root, "class%d" % i, "hwmon", "hwmon0")
        sensor.mkdir(parents=True, exist_ok=True)
        for name, text in (("name", "k10temp\n"), ("temp1_input", "%d000\n" % degrees)):
            (sensor / "new").write_text(text, "ascii")
            (sensor / "new").rename(sensor / name)

    def start(self, i):
        node, script = self.node(i), 'mount --bind "$0" /sys/class && exec "$@"'
        self.set_temperature(i, 50)
        node.inside = lambda argv: ["unshare", "--mount", "sh", "-c", script, "%s/class%d" % (self.root, i), *argv]
        super().start(i)
        del node.inside


class Balancing(Case):
    slow = True
    needs_linux = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = Sensors(3, name=cls.__name__)

    def moves(self):
        return [(move["vm"], move["to"]) for move in self.c.kedge(2, "balance")["moves"]]

    def test_recommends_then_moves_and_settles(self):
        """The large guest is assigned 40% of n1's memory, of which it uses little."""
        c, memory = self.c, "%dMiB" % (self.c.status()["nodes"][0]["memory_bytes"] * 36 // 100 >> 20)
        self.addCleanup(self.remove, "large", "small")
        c.apply(1, POLICY % "balance-threshold: 1, balance-tolerance: 20")
        c.create("large", memory=memory, cmdline=harness.CMDLINE + " mem=128M",
                 extra="networks: []\nplacement: {nodes: [n1], skip-balancing: true}\n")
        c.create("small", memory="512MiB", extra=DISK + "placement: {nodes: [n1]}\n")
        boot = c.console("small", 1)[-1].boot
        self.assertEqual(self.moves(), [])
        c.set_temperature(2, 95)
        c.wait_for(lambda: ("node-overheating", "n2") in self.alerts(), 90, "the alert")
        self.assertIn('kedge_node_temperature_celsius{node="n2"} 95', c.kedge(1, "metrics", json=False))
        for vm in ("large", "small"):
            c.command(1, "vm", "set", vm, "placement.nodes=")
        c.wait_for(lambda: self.moves() == [("small", "n3")], 60, "a move to the cool node is recommended")
        self.assertIn("kedge vm move small --to n3", c.kedge(3, "balance", json=False))
        c.holds_for(lambda: c.vm(1, "small")["node"] == "n1", 6, "a recommendation moves nothing")
        c.apply(1, POLICY % "balance-threshold: 1, balancing: 'off'")
        self.assertEqual(self.moves(), [])

        c.apply(1, POLICY % "balance-threshold: 1, balancing: automatic")
        c.wait_for(lambda: c.runs_on("small") == 3, 120, "it is migrated")
        self.assertEqual(c.console("small", 3)[-1].boot, boot)
        self.assertRegex(c.kedge(1, "events", json=False), r"receives VM small for balancing: the load of n1 is \d+%")
        c.set_temperature(2, 50)
        c.wait_for(lambda: ("node-overheating", "n2") not in self.alerts(), 60, "the alert ends")
        c.holds_for(lambda: c.vm(1, "small")["node"] == "n3", 12, "it stays beyond its cooldown")

        c.apply(1, POLICY % "balance-strategy: pack")
        for node in c.kedge(1, "balance")["nodes"]:
            self.assertEqual((node["spare"], "quorum" in node["needed_because"]), (False, True))


class History(Case):
    def test_forecast_from_the_history_of_another_node(self):
        c = self.c
        self.assertIn("too short", c.kedge(1, "capacity", "--forecast", json=False))
        node_bytes = c.status()["nodes"][0]["memory_bytes"]

        def limit_of_all_nodes():  # the first sample can precede a node's report
            found = c.kedge(1, "capacity", "--forecast")["resources"][1]["limit"]
            return found and abs(found / node_bytes - 1.8) <= 0.2 and found

        limit = c.wait_for(limit_of_all_nodes, 150, "a sample with the N+1 limit of three nodes")
        history_files.write_hours(c.node(2), 500, lambda h: {history_files.key_of("cluster/"): (
            2 + math.sin(h * math.pi / 12), 4, limit * (0.76 + h / 1000), limit, 0.5, 0.9)})

        def forecasts():
            found = [r["forecast"] for r in c.kedge(1, "capacity", "--forecast")["resources"]]
            return all(found) and found

        cpu, memory, disk = c.wait_for(forecasts, 30, "n1 reads the history of n2")
        self.assertAlmostEqual(max(cpu["expected"]) - min(cpu["expected"]), 2, delta=0.5)
        self.assertAlmostEqual(memory["limit_in_hours"], 240, delta=60)
        self.assertLess(memory["error"], memory["baseline_error"] / 2)
        self.assertIsNone(disk["limit_in_hours"])
        self.assertRegex(c.kedge(2, "capacity", "--forecast", json=False), r"memory .* in [\d.]+ days")

    def test_the_advised_commands_resolve_the_findings(self):
        c = self.c
        for vm in ("idle", "busy", "large"):
            c.apply(1, c.vm_yaml(vm, extra="networks: []\nplacement: {nodes: [n9]}\n"))
        self.addCleanup(self.remove, "idle", "busy", "large")
        c.command(1, "vm", "set", "large", "vcpus=8", "memory=2GiB")
        self.assertGreater(c.kedge(c.leader(), "capacity", "--forecast")["resources"][1]["current"], 2 * GIB)
        self.assertIn("cannot be combined",
                      c.command(1, "vm", "set", "large", "size=small", "vcpus=2", check=False).stderr)
        image = pathlib.Path(c.root, "image.raw")
        image.write_bytes(random.randbytes(1 << 20))
        c.command(1, "image", "add", "old", str(image))
        c.apply(1, "{kind: volume, name: spare, size: 4MiB}")
        self.assertEqual(c.kedge(1, "advise")["vms_with_short_history"], 3)
        rows = {}
        for vm, vcpus, cpu, memory in (("idle", 1, 0.01, 1e8), ("busy", 1, 1, 1e8), ("large", 8, 0.1, GIB / 2)):
            rows.update({self.key(vm): (cpu, memory, 0, 0, 0, 0, 1), ~self.key(vm) % 2 ** 64: (vcpus,)})
        for node in c.nodes:
            history_files.write_hours(node, 200, lambda _: rows)
        # Only now, because the prediction for a running VM is kept for an hour.
        c.apply(1, c.vm_yaml("busy", extra="networks: []\nplacement: {nodes: [n1]}\n"))
        c.wait_for(lambda: c.runs_on("busy"), 60, "a guest runs")
        self.assertGreater(c.kedge(1, "balance")["nodes"][0]["load"], 0.9 / os.cpu_count(), "its predicted load")
        advice = c.kedge(1, "advise")["advice"]
        self.assertEqual([(a["finding"], a["command"]) for a in advice], [
            ("starved", "kedge vm set busy vcpus=2"), ("idle", "kedge vm stop idle"),
            ("oversized", "kedge vm set large vcpus=2 memory=1024MiB"), ("unused", "kedge volume show spare"),
            ("unused", "kedge image rm old")])
        for finding in advice:
            c.command(1, *shlex.split(finding["command"])[1:])
        c.command(1, "volume", "rm", "spare")  # erasing data is never advised
        self.assertEqual(c.kedge(1, "advise", json=False).strip(), "No findings.")


class Usage(Case):
    slow = True
    needs_linux = True

    def groups(self, i=1, *args):
        return {group["name"]: group for group in self.c.kedge(i, "usage", *args)["groups"]}

    def test_cost_budgets_and_availability_survive_a_node_and_the_vm(self):
        c, formula = self.c, '=1+"2",3'
        c.apply(1, "{kind: project, name: shop}\n---\n{kind: volume, name: spare, size: 1GiB, replicas: 2}\n---\n"
                   "{kind: price-list, name: default, currency: EUR, vcpu-hour: 3600, disk-gib-month: 0.5}\n---\n"
                   "{kind: budget, name: tight, amount: 9.50, projects: [shop]}\n---\n"
                   "{kind: budget, name: early, amount: 900, warn-at: 1, selector: {team: %s}}\n---\n"
                   "{kind: budget, name: other, amount: 1, selector: {team: db}}\n---\n"
                   "{kind: web-server, name: default}" % json.dumps(formula))
        c.create("till", extra=DISK +
                 "project: shop\nlabels: {team: %s}\nplacement: {nodes: [n3]}\n" % json.dumps(formula))
        c.wait_for(lambda: {a for a in self.alerts() if "budget" in a[0]} ==
                   {("budget-exceeded", "tight"), ("budget-warning", "early"), ("budget-warning", "other")}, 90,
                   "the budgets raise alerts")
        c.wait_for(lambda: [a["object"] for a in c.alerts_with("budget-warning") if "selector" in a["text"]] ==
                   ["other"], 60, "only one selects nothing")
        shop = self.groups()["shop"]
        self.assertAlmostEqual(shop["cost"], shop["vcpu_hours"] * 3600, delta=0.5)
        self.assertAlmostEqual(shop["memory_gib_hours"], shop["vcpu_hours"] / 8, delta=0.0002)
        self.assertRegex(c.kedge(1, "budget", "ls", json=False), r"tight +\d+(\.\d\d?)? +9.5")
        self.assertIn('kedge_budget_amount{budget="tight"} 9.5', c.kedge(1, "metrics", json=False))

        c.kill_node(3)
        c.wait_for(lambda: self.groups()["shop"]["downtime_sec"] >= shop["downtime_sec"] + 10, 60, "downtime")
        self.assertIs(self.groups()["shop"]["meets_target"], False)
        self.assertIs(self.groups(1, "--availability-target", "0.5")["shop"]["meets_target"], True)
        shutil.rmtree(c.node(3).dir + "/metrics", ignore_errors=True)
        c.wait_for(lambda: c.command(1, "vm", "kill", "till"), 30, "the VM is stopped")
        c.start(3)
        c.delete("till")
        c.wait_for(lambda: self.groups(3).get("shop", {}).get("downtime_sec", 0) >= 5 and
                   self.groups(3)["shop"]["cost"] >= 4, 90, "n3 gets the usage of the deleted VM from its peers")

        rows = list(csv.DictReader(c.kedge(1, "usage", "--by", "label:team", "--csv", json=False).splitlines()))
        self.assertEqual([(row["name"], row["target"], row["currency"]) for row in rows],
                         [("'" + formula, "missed", "EUR"), ("", "", "EUR")])
        self.assertEqual(set(self.groups(1, "--project", "default")), {"default"})
        report = web.client(c, role="viewer").ok("GET", "/v1/usage?by=label:team")
        self.assertEqual([group["name"] for group in report["groups"]], [formula, None])

    def test_only_a_slow_start_is_downtime(self):
        """A stopped VM that no node can start stands for one that is still starting."""
        c = self.c

        def figures():
            return self.groups(1, "--by", "label:start").get("slow", {})

        c.create("slow", extra=DISK + "labels: {start: slow}\n")
        self.addCleanup(c.delete, "slow")
        c.wait_for(lambda: figures().get("vm_hours"), 60, "it has run")
        c.command(1, "vm", "kill", "slow")
        c.command(1, "vm", "set", "slow", "placement.nodes=[n9]")
        hours = c.kedge(1, "usage")["measured_hours"]
        c.wait_for(lambda: c.kedge(1, "usage")["measured_hours"] > hours + 8 / 3600, 60, "its stop is sampled")
        before = figures()["downtime_sec"]
        c.command(1, "vm", "start", "slow")
        c.holds_for(lambda: figures()["downtime_sec"] == before, 12, "the start is no downtime")
        c.wait_for(lambda: figures()["downtime_sec"] > before, 60, "it becomes downtime")

    def test_refuses_bad_input(self):
        for args in (["2026-13"], ["--since", "2026-02-30"], ["1999-01"], ["2999-01"], ["--by", "vm"],
                     ["--by", "label:"], ["--availability-target", "101"], ["--csv", "--json"]):
            self.assertEqual(self.c.command(1, "usage", *args, check=False).returncode, 2, args)
        self.assertIn("not found", self.c.command(1, "usage", "--project", "typo", check=False).stderr)
        for price in ("-1", "1e3", "nan", "'0,5'", "1.2.3", "."):
            done = self.c.apply(1, "{kind: price-list, name: default, vcpu-hour: %s}" % price, check=False)
            self.assertIn("must be a number", done.stderr)


if __name__ == "__main__":
    harness.main()
