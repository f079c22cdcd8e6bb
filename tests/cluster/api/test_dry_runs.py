#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every command that erases or stops something has --dry-run, which changes nothing and agrees with the real run."""
import glob
import json
import os
import pathlib
import re
import subprocess
import time
import unittest
from collections.abc import Set
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

import harness
import registry
import stand_ins
import web

READS = """
    advise, audit verify, backup fetch, backup files, backup key, backup-target test, capacity, completion,
    compliance report, compliance vulnerabilities, diff, encryption status, events, explain, failovers, fleet plan,
    fleet status, get, history, image catalog, key-provider test, list, manual, metrics, node devices,
    node hardware, node logs, node versions, notify test, schema, simulate fail, site power-status, site vms,
    site summary,
    status, support-bundle, tasks, top, validate, version, vm explain, vm logs, vm screenshot, vm-set wait,
    volume wait-sync,
    availability, fleet availability, incidents, vm deleted, wait, stack logs, pool disks, vm drops, vm reach,
    fleet revocations, fleet offered, compliance assess, encryption decrypt"""
ADD_OR_START = """
    backup-target copy,
    backup export, backup run, backup verify, cert issue, cert pin, compliance scan, context add, context use,
    fleet approve, fleet host-witnesses, fleet resume, fleet retry,
    encryption unlock, export, fleet enrol, fleet token, grant, image add, init, join, login, node address,
    node undrain, node wake, registry login, restore, site resume, snapshot create, user token, vm clone, vm reconnect,
    vm start, volume attach, volume export"""
KEEP_GUESTS_AND_DATA = "balance, encryption rewrap, timing set, usage, user enrol-totp, user password, user unlock"
REMOVE_ONLY_THEIR_OWN = "backup drill, fleet offer, rehearsal run, selftest, stack drill"
ACT_INSIDE_THE_GUEST = "vm console, vm exec, vm password, vm screen, vm ssh, stack exec, stack run"
HARMLESS = {name.strip() for names in (READS, ADD_OR_START, KEEP_GUESTS_AND_DATA, REMOVE_ONLY_THEIR_OWN,
                                       ACT_INSIDE_THE_GUEST) for name in names.split(",")}
WEB = stand_ins.vm("web", run=False, disks=[stand_ins.disk("root", replicas=1)])


def kedge(*args: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([harness.BUILD + "/kedge", *args], capture_output=True, text=True, check=False)


def named_effects(plan: Any) -> set[str]:
    return {"%(effect)s %(kind)s %(name)s" % e for e in plan.get("effects", [])}


class Table(unittest.TestCase):
    def test_every_command_is_harmless_or_has_a_dry_run(self) -> None:
        usages = dict(re.findall(r"^### kedge (.*)\n\n(.*)", kedge("manual", "markdown").stdout, re.M))
        self.assertGreater(len(usages), 250)
        self.assertEqual(HARMLESS - set(usages), set(), "these commands do not exist")
        accepts = {name for name in usages if kedge(*name.split(), "--dry-run", "--help").returncode == 0}
        self.assertEqual({name for name in set(usages) - accepts if not name.endswith((" ls", " show"))}, HARMLESS)
        self.assertEqual({name for name in accepts if "--dry-run" not in usages[name]}, set(), "it is not documented")


class Case(unittest.TestCase):
    c: harness.Cluster

    def ask(self, *args: str) -> Any:
        return self.c.kedge(1, *args)

    def state(self) -> Any:
        status = self.c.status(1)
        return {"vms": [(vm["name"], vm["want"], vm["generation"]) for vm in status["vms"]],
                "definitions": self.c.command(1, "get", "vm").stdout,
                "volumes": {v["name"]: v["vm"] for v in status["volumes"]},
                "nodes": [(node["name"], node["state"] == "up") for node in status["nodes"]],
                "jobs": [job["id"] for job in self.ask("job", "ls")["jobs"]],
                "orders": [event["text"] for event in self.ask("events", "--limit", "1000")["events"]
                           if re.search(r"\bby root", event["text"])],
                "files": sorted(glob.glob(self.c.root + "/nas/*/*/snapshots/*"))}

    def dry(self, line: str) -> subprocess.CompletedProcess[str]:
        """On the last running node, which is usually not the leader."""
        before = self.state()
        number = max(node.number for node in self.c.nodes if node.is_running)
        done: subprocess.CompletedProcess[str] = self.c.command(number, *line.split(), "--dry-run", "--json",
                                                                check=False)
        self.assertEqual(self.state(), before, line)
        return done

    def real(self, line: str) -> subprocess.CompletedProcess[str]:
        words = line.split()
        confirms = kedge(*words[:2], "--yes", "--help").returncode == 0
        done: subprocess.CompletedProcess[str] = self.c.command(1, *words, *["--yes"] * confirms, check=False)
        return done

    def plan(self, line: str) -> Any:
        done = self.dry(line)
        self.assertEqual(done.returncode, 0, (line, done.stderr))
        return json.loads(done.stdout)

    def effects(self, line: str) -> set[str]:
        return named_effects(self.plan(line))

    def accepted(self, line: str, *effects: str) -> None:
        self.assertEqual(self.effects(line), set(effects), line)
        done = self.real(line)
        self.assertEqual(done.returncode, 0, (line, done.stderr))

    def applied(self, line: str, *effects: str, unforeseen: Set[tuple[str, str, str]] = frozenset()) -> None:
        """Like accepted(), for a command that prints the fields that it changes."""
        plan = self.plan(line)
        self.assertEqual(named_effects(plan), set(effects), line)
        done = self.real(line + " --json")
        self.assertEqual(done.returncode, 0, (line, done.stderr))
        self.assertEqual(stand_ins.changed_fields(plan), stand_ins.changed_fields(json.loads(done.stdout)) - unforeseen,
                         line)

    def refused(self, line: str, reason: str) -> None:
        dry, real = self.dry(line), self.real(line)
        self.assertRegex(dry.stderr, reason, line)
        self.assertNotEqual(dry.returncode, 0, line)
        last = [re.sub(r"job \S+ failed: ", "", done.stderr.splitlines()[-1]) for done in (dry, real)]
        self.assertEqual((dry.returncode, last[0]), (real.returncode, last[1]), line)

    def context(self, role: str) -> str:
        path = "%s/%s.kedge" % (self.c.root, role)
        self.c.command(1, "cert", "issue", role, "--role", role, "--output", path)
        return " --context " + path


class Commands(Case):
    slow = True

    def test_vms_volumes_and_nodes(self) -> None:
        c = self.c = self.enterContext(stand_ins.Cluster(3, name="dry-runs"))
        pinned = {"placement": {"nodes": ["n2"]}, "disks": [stand_ins.disk("root", replicas=1, nodes=["n2"])]}
        c.apply(1, stand_ins.text_of(stand_ins.vm("web", **pinned), stand_ins.vm("db", protect=True, **pinned),
                                     {"kind": "volume", "name": "data", "size": "1MiB", "replicas": 3}), True, "--wait")
        pathlib.Path(c.root, "image").write_bytes(os.urandom(4096))
        c.command(1, "image", "add", "noise", c.root + "/image")
        c.command(1, "volume", "export", "data", "--node", "n1", "--wait")
        viewer = self.context("viewer")

        for line in ("vm stop web", "vm kill web", "vm restart web", "vm move web", "vm isolate web", "vm rm web",
                     "delete volume data", "volume unexport data", "volume verify data --primary-wins",
                     "image rm noise",
                     "volume force data --node n1 --accept-data-loss", "volume abandon-restore data --accept-data-loss",
                     "node drain n3", "node remove n3", "node fence-ack n3", "node reboot n3", "node sleep n3",
                     "site shutdown --keep-on", "job cancel x", "cert revoke --name viewer", "login rm x",
                     "backup prune web", "backup rm web", "backup release web", "patch-plan cancel x", "ui --off",
                     "pool import default", "node discard-kept n3 --accept-data-loss", "node abandon n3",
                     "node set-aside n3", "node take-back n3",
                     "snapshot adopt web --accept-data-loss",
                     "token --replace n3", "node disks n1 --clear", "site sync x", "vm insert web noise"):
            self.refused(line + viewer, "permission denied")
        for line in ("vm stop x", "vm kill x", "vm restart x", "vm move x", "vm isolate x", "vm rm x", "image rm x",
                     "volume unexport x", "volume verify x", "volume abandon-restore x --accept-data-loss",
                     "node drain x",
                     "node drain x --force", "node remove x", "node fence-ack x", "node reboot x", "node sleep x",
                     "job cancel x", "patch-plan cancel x", "site handover x", "site failover x", "context rm x",
                     "site failover x --end-test", "fleet revert x", "vm eject x", "vm insert web x", "site sync x",
                     "token --replace x", "node disks x --clear", "pool import x", "node discard-kept x",
                     "node abandon x", "node set-aside x", "node take-back x"):
            self.refused(line, "not found")
        self.refused("vm rm db", "protected")
        self.refused("volume rm data", "export")
        self.refused("node fence-ack n3", "is up")
        self.refused("token --replace n3", "is up")
        self.refused("node drain n2", "no other node can run")
        self.refused("node drain n3 --deadline 30h", "24 h")
        self.refused("node reboot --all", "nothing was rebooted")
        self.refused("vm stop web --shutdown-timeout 30h", "24 h")
        self.refused("volume force data --node n2 --accept-data-loss", "data")

        self.assertEqual(self.effects("node drain n2 --force"), {"stop vm web", "stop vm db"})
        self.assertEqual(self.effects("node drain"), set())
        self.assertEqual(self.effects("node remove n3"),
                         {"remove node n3", "erase volume data", "warning node n3", "warning volume data"})
        self.assertEqual(self.effects("cert rotate-ca"), {"replace certificate ca"})
        self.assertIn("erase node " + c.node(3).dir, self.effects("node reset --force"))
        guests = {"stop vm web", "stop vm db", "stop volume data"}
        self.assertEqual(self.effects("site shutdown"), guests | {"stop node n1", "stop node n2", "stop node n3"})
        self.assertEqual(c.command(1, "vm", "kill", "web", "db", "--wait", "--dry-run").stdout.count("forced off"), 2)

        self.accepted("volume verify data --primary-wins", "erase volume data")
        self.accepted("node disks n2 --clear", "erase node n2")
        self.accepted("volume unexport data", "stop volume data")
        self.accepted("image rm noise", "erase image noise")
        self.accepted("cert revoke --name viewer", "remove user viewer")
        self.accepted("vm isolate db --no-snapshot", "stop vm db")
        self.accepted("vm restart web --wait", "restart vm web")
        self.accepted("vm kill web --wait", "stop vm web")
        self.accepted("vm stop web")
        self.refused("vm restart web", "is stopped")
        self.accepted("vm rm web --wait", "remove vm web", "detach volume web.root")
        self.accepted("site shutdown --keep-on", "stop vm db")


class Nodes(Case):
    def test_nodes_are_drained_and_removed(self) -> None:
        c = self.c = self.enterContext(stand_ins.Cluster(3, name="dry-runs"))
        c.apply(1, stand_ins.text_of({"kind": "volume", "name": "data", "size": "1MiB", "replicas": 3}), True, "--wait")
        self.accepted("node drain n2")
        c.command(1, "node", "undrain", "n2")
        with mock.patch.dict(os.environ, XDG_CONFIG_HOME=c.root + "/config"):
            c.command(1, "context", "add", "shop", self.context("viewer").split()[1])
            self.accepted("context rm shop", "erase context shop")
        c.command(1, "ui")
        self.accepted("ui --off")
        c.kill_node(3)
        c.wait_for(lambda: c.kedge(1, "token", "--replace", "n3", "--dry-run") and
                   ("n3", False) in self.state()["nodes"], 60, "n3 counts as dead")
        self.assertNotIn("kedge-join", self.dry("token --replace n3").stdout)
        self.accepted("token --replace n3", "remove node n3", "erase volume data")
        self.accepted("node fence-ack n3")
        self.accepted("node remove n3", "remove node n3", "erase volume data")


class Guests(Case):
    slow = True
    needs_linux = True

    def test_files_media_and_a_move(self) -> None:
        c = self.c = self.enterContext(harness.Cluster(2, name="dry-runs"))
        c.wait_ready()
        local, copy = pathlib.Path(c.root, "local"), pathlib.Path(c.root, "copy")
        local.write_bytes(os.urandom(4096))
        c.command(1, "image", "add", "tools", str(local))
        c.apply(1, c.with_agent(c.vm_yaml("web", run=False, extra="networks: []\n")))
        self.refused("vm cp %s web:/file" % local, "is stopped")
        c.command(1, "vm", "start", "web", "--wait")
        c.wait_for(lambda: c.command(1, "vm", "exec", "web", "true"), 120, "its agent answers", poll=0.5)

        for line, reason in (("%s web:/file" % copy, "No such file"), ("%s web:/file" % c.root, "is a directory"),
                             ("web:/file %s" % copy, "/file")):
            self.refused("vm cp " + line, reason)
        self.accepted("vm cp %s web:/file" % local)
        self.refused("vm cp web:/file %s/absent/copy" % c.root, "No such file")
        copy.write_text("kept")
        self.assertEqual(self.effects("vm cp %s web:/file" % copy), {"erase file web:/file"})
        self.assertEqual(self.effects("vm cp web:/file %s" % copy), {"erase file %s" % copy})
        self.assertEqual(copy.read_text(), "kept")
        copy.unlink()
        self.accepted("vm cp web:/file %s" % copy)
        self.assertEqual(copy.read_bytes(), local.read_bytes())

        plan = self.plan("vm move web")
        self.accepted("vm move web", "move vm web")
        self.assertRegex(plan["effects"][0]["text"], "to %s$" % c.vm(1, "web")["node"])
        self.applied("vm insert web tools", "restart vm web")
        self.applied("vm eject web")


class Containers(Case):
    slow = True

    def test_a_new_image(self) -> None:
        c = self.c = self.enterContext(stand_ins.Cluster(1, name="dry-runs"))
        images = registry.Registry(c.root + "/registry")
        self.addCleanup(images.close)
        self.enterContext(mock.patch.dict(os.environ, images.environment))
        c.wait_for(images.listens, 60, "the registry listens")
        c.command(1, "registry", "login", images.host, "--user", registry.USER, text=registry.PASSWORD)
        roots = []
        for version in range(3):
            image = images.push("app:%d" % version, [registry.layer({"a": b"%d" % version})], Cmd=["/a"])
            path = pathlib.Path(c.root, "app.yaml")
            path.write_text(stand_ins.text_of(stand_ins.vm("app", memory="64MiB", disks=[], container={"image": image},
                                                           boot={"kernel": "/bin/true"})))
            expected = ["restart vm app", "detach volume " + roots[-1]] if roots else []
            self.applied("apply -f %s --wait" % path, *expected, *["erase volume " + root for root in roots[:-1]],
                         unforeseen={("vm", "app", "run")})  # the command stops it first
            roots.append("app.image-" + c.vm(1, "app")["container"]["digest"][7:19])
        c.wait_for(lambda: set(self.state()["volumes"]) == set(roots[1:]), 30, "the oldest root is erased")
        self.refused("vm pull app %s0" % image, "not found")


class Trouble(Case):
    def test_the_leader_changes_during_the_requests(self) -> None:
        c = self.c = self.enterContext(stand_ins.Cluster(3, name="dry-runs"))
        leader = c.wait_for(c.leader, 30, "there is a leader")
        other = leader % 3 + 1
        c.apply(1, stand_ins.text_of(stand_ins.vm("web", run=False, protect=True),
                                     {"kind": "volume", "name": "data", "size": "1MiB", "replicas": 3}), True, "--wait")
        lines = {"vm isolate web --no-snapshot": {("stop", "web")}, "volume rm data": {("erase", "data")},
                 "vm set web protect=false": {("unprotect", "web")}, "node drain n%d" % other: set(),
                 "cert rotate-ca --force": {("replace", "ca")}}
        before = self.state()
        c.stop(leader)  # so that it receives the forwarded requests, and handles them after it has lost its office
        with ThreadPoolExecutor(len(lines)) as pool:
            plans = pool.map(lambda line: stand_ins.effects(c.kedge(other, *line.split(), "--dry-run")), lines)
            needed = {("warning", "n%d" % other)}  # for the quorum, once the new leader misses the old one
            self.assertEqual([plan - needed for plan in plans], list(lines.values()))
        c.cont(leader)
        c.wait_formed()
        self.assertEqual(self.state(), before)

    def test_a_full_disk(self) -> None:
        c = self.c = self.enterContext(harness.NoGuests(1, name="dry-runs", form=False))
        os.mkdir(c.node(1).dir)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200M,mode=700", "none", c.node(1).dir], check=True)
        c.form()
        c.wait_ready()
        c.apply(1, stand_ins.text_of(WEB), True, "--wait")
        with open(c.node(1).dir + "/filler", "wb", 0) as filler, self.assertRaisesRegex(OSError, "No space"):
            while True:
                filler.write(bytes(1 << 16))
        create = "volume create more size=50MiB replicas=1"
        c.wait_for(lambda: self.dry(create).returncode, 30, "the node has noticed")
        self.refused(create, "space")
        self.applied("vm set web description=full")
        self.accepted("vm rm web --wait", "remove vm web", "detach volume web.root")
        self.accepted("volume rm web.root --wait", "erase volume web.root")


class Backups(Case):
    def points(self) -> list[str]:
        return [point["id"] for point in self.ask("backup", "ls", "web", "--target", "nas")["points"]]

    def test_points_and_snapshots(self) -> None:
        c = self.c = self.enterContext(harness.NoGuests(1, name="dry-runs"))
        os.mkdir(c.root + "/nas")
        c.wait_ready()
        c.command(1, "backup-target", "create", "nas", "type=directory", "path=%s/nas" % c.root)
        c.apply(1, stand_ins.text_of(WEB), True, "--wait")
        for _ in range(4):
            c.command(1, "backup", "run", "web")
        c.command(1, "snapshot", "create", "web", "one")
        points = self.points()

        self.refused("snapshot rm web " + points[0] + self.context("operator"), "only an administrator")
        self.refused("snapshot rollback web one" + self.context("viewer"), "permission denied")
        self.refused("snapshot rm web two", "two")
        self.refused("backup rm web --target nas", "still exists")
        self.refused("backup release web", "no points on hold")
        self.refused("snapshot adopt web --accept-data-loss", "older copy")
        self.accepted("backup prune web")
        self.accepted("snapshot rm web " + points[0], "erase point " + points[0])
        self.accepted("snapshot rollback web one --accept-data-loss", "erase vm web")
        self.accepted("snapshot rm web one", "erase snapshot one")

        closed = (time.gmtime().tm_hour + 12) % 24  # so that the policy itself does nothing
        c.apply(1, stand_ins.text_of({"kind": "backup-policy", "name": "few", "target": "nas", "include": ["none"],
                                      "keep": {"last": 1}, "window": "%02d:00-%02d:01" % (closed, closed)}))
        self.accepted("backup prune web", "warning backup web")
        expired = {"warning backup web", *("erase point " + point for point in points[1:3])}
        lost, = glob.glob("%s/nas/*/*/snapshots/%s" % (c.root, points[1]))
        os.rename(lost, c.root + "/lost")
        self.refused("backup prune web", "nothing was deleted")
        self.assertEqual(self.effects("backup prune web --accept-data-loss"),
                         {"erase backup web", "warning backup web"})
        self.assertIn("warning vm web", self.effects("snapshot rollback web " + points[3]))
        os.rename(c.root + "/lost", lost)
        self.accepted("backup prune web --shorten", *expired)
        self.assertEqual(self.points(), points[3:])

        c.command(1, "vm", "rm", "web", "--wait")
        self.accepted("backup rm web --target nas", "erase backup web")


class Http(Case):
    def test_the_method_changes_nothing_and_the_parameter_is_refused(self) -> None:
        c = self.c = self.enterContext(harness.NoGuests(1, name="dry-runs"))
        c.wait_ready()
        c.apply(1, stand_ins.text_of(WEB))
        admin = web.client(c)
        before = self.state()
        self.assertEqual(stand_ins.effects(admin.ok("POST", "/v1/rpc/dry_run.delete", {"kind": "vm", "name": "web"})),
                         {("remove", "web"), ("detach", "web.root")})
        self.assertEqual(admin.ok("POST", "/v1/rpc/dry_run.vm.kill", {"name": "web"}), {"dry_run": True})
        self.assertEqual(set(admin.ok("POST", "/v1/rpc/dry_run.token.create", {})), {"dry_run"})
        self.assertIsNone(stand_ins.call(c.node(1), "vm.kill", name="web", dry_run=True, session=1, num=1))
        self.assertEqual(self.state(), before)
        self.assertIsNotNone(stand_ins.call(c.node(1), "vm.kill", name="web", session=1, num=1))
        self.assertNotEqual(self.state(), before)


if __name__ == "__main__":
    harness.main()
