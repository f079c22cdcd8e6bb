#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""VM sets with real guests. test_load_balancers.py scales and updates them under load."""
import json
import pathlib
import time

import harness
import history_files
import registry
import test_containers
import test_networks
from vm_sets import Sets, template, vm_set

DISKS = [{"name": "root", "size": "4MiB"}]
CHECK = {"check": {"type": "http", "interval": "1s", "failures": 1000}}


class Members(Sets, test_networks.Shop):
    slow = True

    def volumes(self):
        return {v["name"] for v in self.kedge("volume", "ls")["volumes"]}

    def test_a_failover_and_a_failed_update_replace_nothing(self):
        c = self.c
        user_data = pathlib.Path(c.root, "user-data")
        user_data.write_text("#cloud-config\nruncmd: [join s3cret]\n", encoding="utf-8")
        good = template(ha=CHECK, **{"cloud-init": {"user-data": str(user_data)}})
        self.apply(vm_set("web", good, count=3))
        self.addCleanup(self.remove, "web")
        members = self.members("web")
        self.assertEqual(sorted(m["node"] for m in members.values()), ["n1", "n2", "n3"])
        for name, member in members.items():
            seed = pathlib.Path(c.node(member["node"]).dir, "run", name + ".cidata").read_bytes()
            self.assertRegex(seed, b'local-hostname: "%s"' % name.encode())
            self.assertRegex(seed, b"join s3cret")
        stored = c.command(None, "get", "vm-set", "web").stdout
        self.assertNotIn("s3cret", stored + json.dumps(self.kedge("vm-set", "show", "web")))
        self.assertIn("unchanged", c.apply(None, stored).stdout)
        self.assertIn("unchanged", self.apply(vm_set("web", good, count=3)).stdout)

        self.apply(vm_set("web", template("kedge.exit=0", ha={"check": {"type": "tcp", "port": 81}}), count=3))
        self.until(lambda: len(self.status("web")["members"]) == 4, "the update has begun")
        leader = self.until(c.leader, "there is a leader")
        c.kill_node(leader)
        self.assertEqual(self.members("web", "halted", ready=3)["web-4"]["state"], "failed")
        self.assertIn("vm-set-halted", self.alerts("web"))
        self.assertRegex(c.command(None, "vm-set", "show", "web").stdout, r"(?s)is halted.*web-1 .*outdated.*web-4 ")
        self.assertIn("halted", c.command(None, "vm-set", "wait", "web", check=False).stderr)
        c.start(leader)
        c.wait_formed()
        self.apply(vm_set("web", good, count=3))
        self.assertEqual(self.members("web").keys(), members.keys())
        self.assertIn('kedge_vm_set_ready_members{vm_set="web"} 3', c.command(c.leader(), "metrics").stdout)

    def test_an_update_keeps_the_spread(self):
        """No NICs, because a node whose guests wait for DHCP is avoided. Smaller members free their nodes' memory."""
        self.apply(vm_set("wide", template(memory="128MiB", networks=[]), count=3))
        self.addCleanup(self.remove, "wide")
        self.reach("wide")
        self.assertIn("total number", self.c.command(None, "vm-set", "scale", "wide", "+1", check=False).stderr)
        self.apply(vm_set("wide", template(networks=[]), count=3))
        members = {m["node"]: name for name, m in self.members("wide").items()}
        self.assertEqual(sorted(members), ["n1", "n2", "n3"])
        self.kedge("vm", "move", members["n3"], "--to", "n1")
        self.until(lambda: [(m["vm"], m["to"]) for m in self.kedge("balance")["moves"]
                            if "anti-affinity" in m["reason"]] == [(members["n1"], "n3")], "balancing restores it")

    def test_a_member_on_a_lost_node_is_not_unhealthy(self):
        c = self.c
        node = self.until(c.leader, "there is a leader") % 3 + 1
        pinned = template(placement={"nodes": ["n%d" % node]})
        self.apply(vm_set("pinned", pinned))
        self.addCleanup(self.remove, "pinned")
        self.reach("pinned")
        c.kill_node(node)
        self.reach("pinned", "degraded")
        self.apply(vm_set("pinned", pinned, ready_timeout="2s"))
        c.holds_for(lambda: len(self.status("pinned")["members"]) == 1, 7, "no replacement is created")
        c.start(node)

    def test_replacement_and_disks(self):
        member = template(disks=DISKS)
        self.apply({"kind": "volume", "name": "db-1.root", "size": "1MiB"})
        self.apply(vm_set("db", member))
        self.assertEqual(list(self.members("db")), ["db-2"], "an existing volume is never attached")
        self.kedge("vm", "set", "db-2", "ha.check={type: tcp, port: 81}",
                   "disks=[{name: root, size: 4MiB}, {name: own, size: 1MiB}]")
        self.reach("db", "degraded")
        self.assertIn("vm-set-degraded", self.alerts("db"))
        self.apply(vm_set("db", member, ready_timeout="5s"))
        self.until(lambda: "removing db-2: unhealthy" in self.events("db"), "it is replaced")
        (second,) = self.members("db")
        self.until(lambda: self.volumes() == {"db-1.root", "db-2.own", second + ".root"}, "only its own disk is erased")
        self.apply(vm_set("db", member, keep_disks=True, count=0))
        self.assertEqual(self.members("db"), {})
        self.kedge("vm-set", "scale", "db", "1", "--wait", "--timeout", "300")
        self.apply(vm_set("db", member))
        (third,) = self.members("db")
        self.remove("db")
        self.assertEqual(self.volumes(), {"db-1.root", "db-2.own", second + ".root", third + ".root"})
        self.assertIn("volume/db-2.root", self.c.command(None, "audit", "ls", "--user", "vm-set:db").stdout)


class Scaling(Sets):
    slow = True
    needs_linux = True
    nodes = 1

    def test_by_cpu_and_schedule(self):
        """A guest without a pause between its writes is busy."""
        member = template("kedge.pause=", disks=[{**DISKS[0], "replicas": 1}])
        scale = {"max": 2, "cpu": 2, "out-after": "1s", "in-after": "1s"}
        self.apply(vm_set("busy", member, scale=scale))
        self.addCleanup(self.remove, "busy")
        self.assertIn("CPU load", self.reach("busy", desired=2)["scaled"])
        self.assertIn("automatically", self.c.command(1, "vm-set", "scale", "busy", "1", check=False).stderr)
        self.apply(vm_set("busy", template(), surge=2, scale={**scale, "cpu": 90}))
        self.assertIn("CPU load", self.reach("busy", desired=1)["scaled"])
        self.apply(vm_set("busy", template(), scale={"max": 3, "schedule": [{"min": 2}]}))
        self.assertEqual(self.reach("busy", desired=2)["scaled"], "the schedule requires 2")

    def test_by_forecast(self):
        history_files.write_hours(self.c.node(1), 200, lambda _: {history_files.key_of("vm-set/shop"): (1.4,)})
        self.apply(vm_set("shop", template(), scale={"max": 4, "cpu": 80, "out-after": "1h", "forecast": True}))
        self.addCleanup(self.remove, "shop")
        status = self.reach("shop", desired=2, scaled="the forecast requires 2")
        self.assertAlmostEqual(status["forecast_percent"], 140, delta=2)

    def test_a_project_member_and_its_quota(self):
        c = self.c
        context = pathlib.Path(c.root, "ann")
        self.apply({"kind": "project", "name": "shop", "quota": {"vms": 1}},
                   {"kind": "network", "name": "theirs", "bridge": "br9"})
        c.command(1, "cert", "issue", "ann", "--role", "operator", "--project", "shop", "--output", str(context))

        def apply(document):
            return c.command(1, "apply", "-f", "-", "--context", str(context), text=json.dumps(document), check=False)

        self.assertIn("may not use network", apply(vm_set("till", template(networks=["theirs"]))).stderr)
        self.assertEqual(apply(vm_set("till", template(), count=2)).stderr, "")
        self.addCleanup(self.remove, "till")
        self.assertIn("quota for vms", self.reach("till", "refused", ready=1)["error"])
        self.assertIn("quota for vms", self.alerts("till")["vm-set-refused"])
        self.apply({"kind": "project", "name": "shop", "quota": {"vms": 2}})
        self.assertEqual(list(self.members("till")), ["till-1", "till-2"])
        self.assertEqual(c.vm(1, "till-2")["project"], "shop")
        self.assertIn("cannot leave", c.command(1, "vm", "set", "till-1", "project=default", check=False).stderr)
        self.assertIn("unchanged", apply(vm_set("till", template())).stdout, "an omitted count stays")
        self.kedge("vm-set", "scale", "till", "1", "--wait")

        self.apply({"kind": "project", "name": "shop", "quota": {"memory": "64MiB", "disk": "1MiB"}})
        for fields, error in (({"memory": "96MiB"}, "quota for memory"), ({"disks": DISKS}, "quota for disk"),
                              ({"placement": {"zones": ["none"]}}, "no node matches")):
            self.apply(vm_set("till", template(**fields), surge=0))
            self.assertRegex(self.reach("till", "refused", ready=1)["error"], "cannot replace till-1: .*" + error)
        self.apply(vm_set("till", template(description="fits"), surge=0))
        self.until(lambda: "removing till-1: the template has changed" in self.events("till"), "it makes way")

    def test_scale_replaces_count(self):
        later = {"min": 1, "days": [time.strftime("%a", time.gmtime(time.time() + 3 * 86400)).lower()]}
        self.addCleanup(self.remove, "idle")
        for fields in ({"count": 0}, {"scale": {"min": 0, "max": 1, "schedule": [later]}}, {}):
            self.apply(vm_set("idle", template(), **fields))
            self.reach("idle", desired=0)
        self.kedge("vm-set", "wait", "idle")

    def test_invalid_sets_are_refused(self):
        for fields, member, error in (
                ({"count": 61}, {}, "0 to 60"),
                ({"count": 2, "scale": {"max": 3, "cpu": 50}}, {}, "either count or scale"),
                ({"scale": {"cpu": 50}}, {}, "needs max"),
                ({"scale": {"max": 3, "schedule": [{"min": 1, "days": ["funday"]}]}}, {}, "the days are"),
                ({}, {"name": "x"}, "unknown key 'name'"),
                ({}, {"networks": [{"network": "lan", "address": "10.0.0.9"}]}, "cannot share"),
                ({}, {"disks": [{**DISKS[0], "replicas": 1, "image": "absent"}]}, "absent"),
                ({}, {"cloud-init": {"user-data": "(kept)"}}, "neither uploaded nor stored")):
            self.assertIn(error, self.apply(vm_set("bad", template(**member), **fields), check=False).stderr)


class Containers(Sets, test_containers.Containers):
    slow = True
    nodes = 1

    def test_an_update_of_the_image(self):
        self.open_registry()
        self.log_in()
        for version in (1, 2):
            program = b"#!/bin/sh\ntrap exit TERM\necho version %d on $(hostname)\nsleep 999 & wait\n" % version
            image = self.registry.push("app:%d" % version, [registry.busybox({"app": program})], Entrypoint=["/app"])
            text = json.dumps(vm_set("app", {"memory": "128MiB", "container": {"image": image, "space": "8MiB"}}))
            self.run_kedge("apply", "-f", "-", text=text)
            (name,) = self.members("app")
            self.until(lambda n=name, v=version: "version %d on app-%d" % (v, v) in self.run_kedge("vm", "logs", n),
                       "the program runs")
            self.assertIn("unchanged", self.run_kedge("apply", "-f", "-", text=text))
        self.assertIn("unchanged", self.run_kedge("vm-set", "scale", "app", "1"))
        image = self.kedge("vm-set", "show", "app")["spec"]["template"]["disks"][0]["image"]
        self.assertIn("in use by vm-set", self.refused("image", "rm", image))


if __name__ == "__main__":
    harness.main()
