#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A name that passes from one project to another takes nothing along. No guest runs.

Kinds come from `kedge schema`, and methods from api.describe.
"""
import itertools
import os
import pathlib
import random
import re
from collections.abc import Iterator
from typing import Any

import harness
import previous_release
import rpc
from stand_ins import text_of

Json = dict[str, Any]

OLD, NEW = "shop", "lab"
DEADLINE = 90
VAULT = {"kind": "key-provider", "name": "vault", "type": "vault", "url": "https://127.0.0.1:9", "key": "k",
         "secret": "vault-token"}


def vm(name: str, project: str, **fields: Any) -> Json:
    return {"kind": "vm", "name": name, "project": project, "memory": "64MiB", "run": False, "networks": [], **fields}


def disks(project: str) -> list[Json]:
    return [{"name": "only-" + project, "size": "1MiB", "replicas": 1}]


def recipes(project: str) -> dict[str, Json]:
    """The fields with which Reuse.populate() makes an object of each kind raise an alert."""
    return {
        "vm": {"memory": "64MiB", "run": False, "networks": ["same-network"], "disks": disks(project)},
        "volume": {"size": "1MiB", "replicas": 1, "image": "same-image"},
        "network": {"managed": True, "encrypt": False},
        "secret": {"vault": {"provider": "vault", "path": "p", "key": "k"}},
        "vm-set": {"count": 0, "template": {"memory": "64MiB", "networks": [], "disks": disks("member")}},
        "load-balancer": {"address": "198.18.0.1", "ports": [{"port": "80"}], "match-labels": {"app": "none"}},
        "patch-plan": {"vms": ["only-" + project]},
    }


def name_of(kind: str) -> str:
    return "same-" + kind


class Case(harness.ClusterCase):
    nodes = 1
    deadline_s = DEADLINE

    def setUp(self) -> None:
        self.cluster = self.c = self.enterContext(harness.NoGuests(self.nodes, name=type(self).__name__))
        self.c.wait_ready()
        self.clients: dict[str, rpc.Client] = {}
        self.c.command(1, "cert", "issue", "root", "--output", self.c.root + "/admin", "--role", "admin")
        for project in (OLD, NEW):
            self.put({"kind": "project", "name": project, "networks": ["lan"]},
                     vm("only-" + project, project, labels={"os": "debian"}))
            self.c.command(1, "cert", "issue", "only-" + project, "--output", self.c.root + "/" + project,
                           "--role", "admin", "--project", project)
        self.addCleanup(self.disconnect)

    @classmethod
    def setUpClass(cls) -> None:
        """Each case has its own cluster."""

    def disconnect(self) -> None:
        while self.clients:
            self.clients.popitem()[1].close()

    def call(self, who: str, method: str, /, **params: Any) -> tuple[Json | None, Any]:
        if who not in self.clients:
            self.clients[who] = rpc.Client(self.c.node(1).listen, self.c.root + "/" + who, timeout=DEADLINE)
        return self.clients[who].call(method, **{"session": random.SystemRandom().getrandbits(62) + 1, "num": 1,
                                                 **params})

    def ok(self, who: str, method: str, /, **params: Any) -> Any:
        error, result = self.call(who, method, **params)
        self.assertIsNone(error, (who, method, params))
        return result

    def put(self, *documents: Json) -> None:
        self.ok("admin", "resource.apply", documents=documents)

    def finish(self, job: Json) -> None:
        def state() -> str:
            return self.ok("admin", "job.show", name=job["id"])["job"]["state"]

        self.until(lambda: state() not in ("pending", "running"), "the job has ended")
        self.assertEqual(state(), "succeeded", self.ok("admin", "job.show", name=job["id"]))

    def await_disk(self, name: str) -> None:
        def is_ready() -> bool:
            volume = self.ok("admin", "volume.show", name=name)["volume"]
            return not volume["filling"]

        self.until(is_ready, name + " is ready")

    def delete(self, kind: str, name: str) -> None:
        self.ok("admin", "delete", kind=kind, name=name)
        self.until(lambda: self.call("admin", "resource.get", kind=kind, name=name)[0], name + " is gone")

    def add_target(self) -> None:
        os.mkdir(self.c.root + "/nas")
        self.put({"kind": "backup-target", "name": "nas", "type": "directory", "path": self.c.root + "/nas"})


class Reuse(Case):
    def kinds(self) -> list[str]:
        schemas = [schema["properties"] for schema in self.c.kedge(1, "schema")["oneOf"]]
        kinds = [s["kind"]["const"] for s in schemas if "project" in s and "the owner" in s["project"]["description"]]
        kinds.remove("maintenance-window")  # it has no alerts; test_maintenance.py keeps it in its project
        self.assertCountEqual(kinds, recipes(OLD), "every kind that a project can own needs a recipe")
        return kinds

    def events(self, who: str, after: int = 0) -> dict[int, Json]:
        return {e["id"]: e for e in self.ok(who, "events", limit=1000, after=after)["events"]}

    def back_up_with_damage(self, name: str, project: str) -> None:
        target = pathlib.Path(self.c.root, "nas")
        before = set(target.rglob("*"))
        self.finish(self.ok("admin", "backup.run", name=name, target="nas"))
        max((path for path in set(target.rglob("*")) - before if path.is_file()), key=os.path.getsize).unlink()
        self.ok(project, "backup.verify", name=name)

    def populate(self, project: str) -> None:
        """Each kind gets an object with events and a recorded alert, and what has data also jobs and points."""
        since = max(self.events("admin"))
        self.c.command(1, "image", "add", name_of("image"), self.c.root + "/image", "--project", project)
        self.put(*({"kind": kind, "name": name_of(kind), "project": project, "description": "only-" + project, **fields}
                   for kind, fields in recipes(project).items()))
        self.ok(project, "patch-plan.run", name=name_of("patch-plan"))
        self.c.command(1, "vm-set", "set", "same-vm-set", "count=1")
        self.ok(project, "vm.start", name="same-vm")
        self.await_disk("same-vm.only-" + project)
        self.finish(self.ok(project, "backup.run", name="same-vm", snapshot="only-" + project))
        self.await_disk("same-volume")
        self.back_up_with_damage("volume:same-volume", project)

        def are_recorded() -> bool:
            recorded = {e["object"].removeprefix("volume:") for e in self.events(project, since).values()
                        if e["kind"] == "alert"}
            if missing := set(map(name_of, recipes(project))) - recorded:
                raise ValueError(missing)
            return True

        self.until(are_recorded, "%s sees the events of its own alerts" % project)

    def points(self, project: str) -> list[Json]:
        return [{"target": point["target"], "repository": point["repository"], "point": point["id"]}
                for name in ("same-vm", "volume:same-volume")
                for point in self.ok(project, "backup.points", name=name)["points"]]

    def jobs(self, project: str) -> list[str]:
        return [job["id"] for job in self.ok("admin", "job.list")["jobs"] if job["project"] == project]

    def marks(self, project: str) -> re.Pattern[str]:
        """Matches what only this project may be told."""
        marks = ["only-" + project, *self.jobs(project)]
        for point in self.own_points[project]:
            marks += [point["point"], point["repository"].rsplit(".", 1)[1]]
        return re.compile("|".join(map(re.escape, marks + ["was deleted, but"] * (project == OLD))))

    def state(self, project: str) -> list[Any]:
        """Everything that a change by another project would show in. A cancelled drill's VM is removed late."""
        rows = [(kind, r["name"], r["revision"]) for kind in recipes(project)
                for r in self.ok(project, "resource.list", kind=kind)["resources"]
                if r["project"] == project and not r["name"].startswith("drill-")]
        rows += [(b["repository"], b["points"]) for b in self.ok(project, "backup.list")["backups"]]
        rows += [(job["id"], job["state"]) for job in self.ok(project, "job.list")["jobs"]]
        return rows + [image["name"] for image in self.ok(project, "image.list")["images"]]

    def requests(self, method: Json) -> Iterator[Json]:
        """They name the shared names, and the points and jobs of both projects."""
        takes = {p["name"]: p for p in method["parameters"]}
        by_type = {"string": "n1", "integer": 1, "boolean": True, "array": [], "object": {}, "binary": b"x"}
        base = {name: by_type[p["type"]] for name, p in takes.items() if p["required"]}
        known = {"vm": "same-vm", "volume": "same-volume", "plan": {"vms": ["same-vm"]}, "digest": "0" * 64}
        base.update({name: value for name, value in known.items() if name in takes})
        kinds = [*recipes(OLD), "image"]
        if "documents" in takes:
            subjects = [{"documents": [{"kind": kind, "name": name_of(kind), **fields}]}
                        for kind, fields in recipes("changed").items()]
        elif "point" in takes:
            subjects = [*self.own_points[OLD], *self.own_points[NEW]]
        elif "kind" in takes:
            subjects = [{"kind": kind, "name": name_of(kind)} for kind in kinds]
        elif method["kind"] == "job":
            subjects = [{"name": self.jobs(project)[0]} for project in (OLD, NEW)]
        elif method["name"].startswith("backup."):
            subjects = [{}, {"name": "same-vm"}, {"name": "volume:same-volume"}]
        else:
            subjects = [{}, {"name": name_of(method["kind"] if method["kind"] in kinds else "vm")}]
        for subject in subjects:
            params = {**base, **subject, "as": "copy-%d" % next(self.numbers)}
            yield {name: value for name, value in params.items() if name in takes and name not in ("session", "num")}

    def use_every_method(self, who: str, other: str) -> None:
        before, foreign, own = self.state(other), self.marks(other), self.marks(who)
        methods = [m for m in self.ok("admin", "api.describe")["methods"] if m["projects"] and not m["internal"]]
        accepted, telling = set(), set()
        for method in sorted(methods, key=lambda m: (m["verb"] != "read", m["verb"] == "delete")):
            for params in self.requests(method):
                error, result = self.call(who, method["name"], **params)
                told = str((error, result))
                self.assertEqual([mark for mark in foreign.findall(told) if mark not in str(params)], [],
                                 (who, method["name"], params, told))
                if not error:
                    accepted.add(method["name"])
                    self.assertIsNone(foreign.search(str(params)), (who, method["name"], params, told))
                if own.search(told):
                    telling.add(method["name"])
        self.until(lambda: self.are_idle(who), "its jobs have ended")
        self.assertEqual(self.state(other), before)
        print("    %s: of %d methods, always refused: %s"
              % (who, len(methods), " ".join(m["name"] for m in methods if m["name"] not in accepted)), flush=True)
        # The control: the marks are found where they belong, and the requests are well-formed.
        self.assertLessEqual({"status", "events", "job.list", "job.show", "backup.list", "backup.points"}, telling)
        self.assertGreater(len(accepted), len(methods) / (2 if who == NEW else 3))

    def are_idle(self, project: str) -> bool:
        for job in self.ok(project, "job.list")["jobs"]:
            if job["state"] in ("pending", "running"):
                self.call(project, "job.cancel", name=job["id"])
                return False
        return True

    def check_alerts(self) -> None:
        def alerts(who: str) -> list[tuple[str, str]]:
            return sorted((a["code"], a["object"]) for a in self.ok(who, "status")["alerts"] if "same-" in a["object"])

        def exported(who: str) -> list[tuple[str, str]]:
            return sorted(re.findall(r'kedge_alert{code="(.*?)",severity="\w+",object="(.*?same-.*?)"',
                                     self.ok(who, "metrics")["text"]))

        self.assertEqual(alerts(OLD), [("backup-damaged", "volume:same-volume"), ("snapshots-orphaned", "same-vm")])
        self.assertLessEqual(set(map(name_of, recipes(NEW))), {name.removeprefix("volume:") for _, name in alerts(NEW)})
        self.until(lambda: sorted(alerts(OLD) + alerts(NEW)) == alerts("admin"), "each alert has one project")
        self.until(lambda: all(exported(who) == alerts(who) for who in (OLD, NEW)), "the metrics agree")

    def check_events(self, reused_after: int) -> None:
        everything = {i: e for i, e in self.events("admin").items() if "same-" in e["object"] + e["text"]}
        old, new = (self.events(who).keys() & everything.keys() for who in (OLD, NEW))
        self.assertEqual([e for i, e in everything.items() if (i in old) == (i in new)], [])
        self.assertEqual([everything[i] for i in new if i <= reused_after], [])
        for seen in old, new:
            self.assertLessEqual({*recipes(OLD), "image", "job", "alert"}, {everything[i]["kind"] for i in seen})

    def check_locks(self) -> None:
        """An export lasts until it is cancelled. An isolation keeps only the snapshots of its own VM."""
        exports = [self.ok("admin", "backup.export", node=self.c.node(1).name, **self.own_points[project][0])
                   for project in (OLD, NEW)]
        error, _ = self.call("admin", "backup.export", node=self.c.node(1).name, **self.own_points[NEW][0])
        self.assertIn(exports[1]["id"], error and error["text"])
        self.until(lambda: self.are_idle(OLD) and self.are_idle(NEW), "the exports have ended")
        self.c.command(1, "vm", "isolate", "same-vm", "--no-snapshot", check=False)
        self.assertEqual(self.call(NEW, "backup.forget", **self.own_points[NEW][0])[0]["symbol"], "denied")
        self.finish(self.ok(OLD, "backup.forget", **self.spare))
        self.c.command(1, "vm", "reconnect", "same-vm")

    def test_a_name_is_reused_in_another_project(self) -> None:
        kinds, self.numbers = self.kinds(), itertools.count()
        pathlib.Path(self.c.root, "image").write_bytes(random.Random(1).randbytes(1 << 16))
        self.put({"kind": "secret", "name": "vault-token", "value": "x"}, VAULT)
        self.add_target()
        self.populate(OLD)
        self.own_points = {OLD: self.points(OLD)}
        self.finish(self.ok(OLD, "backup.run", name="same-vm", snapshot="only-%s-2" % OLD))
        (self.spare,) = (point for point in self.points(OLD) if point not in self.own_points[OLD])
        self.finish(self.ok(OLD, "backup.run", name="same-vm", snapshot="only-%s-3" % OLD))

        for kind in kinds:
            self.delete(kind, name_of(kind))
        self.c.command(1, "image", "rm", name_of("image"))
        reused_after = max(self.events("admin"))
        self.populate(NEW)
        self.own_points[NEW] = self.points(NEW)
        self.assertEqual([len(points) for points in self.own_points.values()], [2, 2])
        self.assertEqual(len(self.points(OLD)), 4)

        self.check_alerts()
        self.check_locks()
        self.check_events(reused_after)
        self.use_every_method(OLD, NEW)

        since = max(self.events("admin"))
        self.finish(self.ok("admin", "backup.destroy", target="nas",
                            repository=self.own_points[OLD][1]["repository"]))
        self.assertEqual(["backups on nas deleted" in str(self.events(who, since)) for who in (OLD, NEW)],
                         [True, False])
        self.use_every_method(NEW, OLD)


class Upgrade(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_an_upgrade_does_not_announce_an_alert_again(self) -> None:
        def recorded() -> dict[str, str]:
            return {a["code"]: a["since"] for a in c.status(1)["alerts"]
                    if a["object"] in ("gone", "cut") and a["since"]}

        c = self.enterContext(previous_release.Cluster(1, "old"))
        c.wait_for(c.has_room, DEADLINE, "it has its disks")
        c.apply(1, text_of(vm("gone", "default", disks=disks(OLD)), vm("cut", "default")))
        c.command(1, "vm", "isolate", "cut")
        c.wait_for(lambda: c.command(1, "snapshot", "create", "gone", "last"), DEADLINE, "it has a snapshot")
        c.delete("gone")
        c.wait_for(lambda: recorded().keys() == {"snapshots-orphaned", "vm-isolated"}, DEADLINE, "both are recorded")
        before = recorded()
        c.kill_node(1)
        previous_release.install(c.node(1), harness.BUILD)
        harness.set_option(c.node(1).dir + "/kedge.conf", "upgrade", "way-back", "1s")
        c.start(1)
        c.wait_for(lambda: c.status(1)["level"] == previous_release.current_level(), DEADLINE, "the level has risen")
        self.assertEqual(recorded(), before)


class Generated(Case):
    def plan_for(self, who: str, **plan: Any) -> str:
        return self.ok(who, "vm.patch", plan={"match-labels": {"os": "debian"}, **plan}, dry_run=True)["plan"]

    def test_a_manual_run_replaces_only_its_own_plan(self) -> None:
        def state(name: str) -> str:
            return self.ok("admin", "resource.get", kind="patch-plan", name=name)["status"]["state"]

        self.put(vm("only-default", "default", labels={"os": "debian"}))
        self.assertEqual([self.plan_for(who) for who in ("admin", NEW)], ["manual", "manual-lab"])
        self.put(*({"kind": "patch-plan", "name": name, "project": OLD, "vms": ["only-shop"]}
                   for name in ("manual", "manual-lab")),
                 {"kind": "patch-plan", "name": "manual.2", "vms": ["only-default"], "schedule": "Sun 03:00"})
        before = self.ok(OLD, "resource.list", kind="patch-plan")
        for who, name in (("admin", "manual.3"), (NEW, "manual-lab.2")) * 2:
            self.assertEqual(self.ok(who, "vm.patch", plan={"match-labels": {"os": "debian"}})["plan"], name)
            self.until(lambda name=name: state(name) == "failed", "it has skipped the stopped VM")
        self.assertEqual(self.ok(OLD, "resource.list", kind="patch-plan")["resources"], before["resources"])

    def test_backups_follow_their_volume_and_not_the_name_of_a_set(self) -> None:
        def names(who: str) -> list[str]:
            return sorted(b["vm"] for b in self.ok(who, "backup.list")["backups"])

        volume = {"kind": "volume", "name": "books", "size": "1MiB", "replicas": 1}
        self.add_target()
        self.put({**volume, "project": OLD}, vm("pool-1", OLD, disks=disks(OLD)))
        for disk, subject in (("books", "volume:books"), ("pool-1.only-shop", "pool-1")):
            self.await_disk(disk)
            self.finish(self.ok("admin", "backup.run", name=subject, target="nas"))
        self.put({**volume, "project": NEW})
        self.assertEqual((names(OLD), names(NEW)), (["pool-1"], ["volume:books"]))
        self.assertEqual([job["object"] for job in self.ok(NEW, "job.list")["jobs"]], ["volume:books"])

        self.delete("vm", "pool-1")
        for project in NEW, OLD:
            self.put({"kind": "vm-set", "name": "pool", "project": project, "count": 0,
                      "template": recipes(project)["vm-set"]["template"]})
            self.assertEqual("backup-orphaned" in str(self.ok("admin", "status")["alerts"]), project == OLD)
            self.delete("vm-set", "pool")


if __name__ == "__main__":
    harness.main()
