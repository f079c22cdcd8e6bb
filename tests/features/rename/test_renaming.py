#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A renamed VM keeps its identity, its data and its history, and leaves nothing under its former name."""
import contextlib
import json
import os
import sqlite3
import uuid
from typing import Any

import harness
import git_server
import stand_ins
import test_backups
import test_disk_names
import test_rebuild
import traffic
from stand_ins import disk, text_of


def stopped(name: str, **fields: Any) -> dict[str, Any]:
    return {**stand_ins.vm(name, run=False, disks=[disk("root", replicas=1)]), **fields}


class Renaming(test_backups.StoppedVms):
    slow = True

    def spec(self, kind: str, name: str) -> Any:
        return stand_ins.call(self.c.node(1), "resource.get", kind=kind, name=name)["spec"]

    def identity(self, vm: str) -> tuple[str, list[str], set[str]]:
        row = self.c.kedge(1, "vm", "show", vm)["vm"]
        volumes = {v["id"] for v in self.c.kedge(1, "volume", "ls")["volumes"] if v["vm"] == vm}
        return row["uuid"], [*row["macs"], *(nic["address"] for nic in row["networks"])], volumes

    def columns_with(self, name: str) -> set[str]:
        """The columns of the cluster state that have @name, or a volume named after it."""
        found = set()
        with contextlib.closing(sqlite3.connect(f"file:{self.c.node(1).dir}/state.db?mode=ro", uri=True)) as db:
            columns = "SELECT t.name, c.name FROM sqlite_schema t, pragma_table_info(t.name) c WHERE t.type='table'"
            for table, column in db.execute(columns).fetchall():
                if db.execute(f'SELECT 1 FROM {table} WHERE instr(CAST("{column}" AS BLOB), ?)',
                              [name.encode()]).fetchone():
                    found.add(f"{table}.{column}")
        return found

    def test_the_identity_and_the_references_stay(self) -> None:
        c, longest = self.c, "d" * 54
        exemption = {"name": "office", "expires": "2099-01-01", "reason": "old"}
        office = stopped("office", firmware="uefi", tpm=True, memory="128MiB", networks=["back", "back"], protect=True)
        c.apply(1, text_of({"kind": "network", "name": "back", "managed": True}, test_disk_names.volume("shared")))
        c.apply(1, text_of(
            {**office, "disks": [disk("root", replicas=1), {"name": "extra", "volume": "shared"}]},
            stopped("client", placement={"after": ["office"]}),
            {"kind": "backup-policy", "name": "listed", "target": "builtin", "vms": ["client", "office"]},
            {"kind": "patch-plan", "name": "listed", "vms": ["office", longest]},
            {"kind": "policy", "name": "listed", "effect": "audit", "exemptions": [exemption],
             "conditions": [{"field": "spec.vcpus", "at-most": "8"}]}))
        c.wait_for(lambda: self.run_kedge("backup", "run", "office"), 60, "it is backed up")
        before, text = self.identity("office"), self.run_kedge("get", "vm", "office")
        self.assertIn("office.firmware", self.run_kedge("vm", "rename", "office", longest, "--dry-run"))
        self.assertIn("at most 54", self.refused("vm", "rename", "office", longest + "d"))
        self.assertEqual(self.identity("office"), before)

        self.run_kedge("vm", "rename", "office", longest)
        self.assertEqual(self.identity(longest), before)
        self.assertEqual(self.spec("vm", "client")["placement"]["after"], [longest])
        self.assertEqual(self.spec("backup-policy", "listed")["vms"], ["client", longest])
        self.assertEqual(self.spec("patch-plan", "listed")["vms"], [longest])
        self.assertEqual(self.spec("policy", "listed")["exemptions"][0]["name"], longest)
        self.assertRegex(self.run_kedge("events", "vm", longest), "(?s)defined by.*renamed from office")
        history = {"events.text", "events.object", "jobs.summary", "repositories.directory", "answers.text"}
        c.wait_for(lambda: self.columns_with("office") - history == set(), 30, "only the history has the name")
        self.assertIn("vms.name", self.columns_with(longest))
        self.assertIn("unchanged", c.apply(1, self.run_kedge("get", "vm", longest), True, "--dry-run").stdout)

        c.apply(1, text_of({**office, "protect": False}))
        other = self.identity("office")
        self.assertFalse({other[0], *other[1], *other[2]} & {before[0], *before[1], *before[2]})
        self.assertEqual(self.points("office"), [])
        self.erase("office")
        self.run_kedge("vm", "rename", longest, "office")
        self.assertEqual((self.identity("office"), self.run_kedge("get", "vm", "office")), (before, text))
        self.assertIn("unchanged", c.apply(1, text, True, "--dry-run").stdout)
        self.check_repository("office")

    def test_the_backups_follow(self) -> None:
        c = self.c
        self.define("till")
        self.run_kedge("backup", "run", "till")
        self.run_kedge("snapshot", "create", "till", "early")
        self.overwrite("till", bytes(4096))
        self.run_kedge("backup", "run", "till")
        points, before = [p["id"] for p in self.points("till")], c.vm(1, "till")["uuid"]
        self.run_kedge("vm", "rename", "till", "desk")
        self.assertEqual([p["id"] for p in self.points("desk")], points)
        self.assertIn("no backups", self.refused("restore", "till"))

        self.run_kedge("backup", "run", "desk")
        self.assertLess(self.points("desk")[-1]["added_bytes"], 64 << 10)
        self.assertEqual([name for name in os.listdir(f"{self.nas}/{self.points('desk')[0]['cluster']}")
                          if name.endswith(before)], ["till." + before])
        self.run_kedge("snapshot", "rollback", "desk", "early", "--yes")
        self.assertEqual(self.content_of(c, "desk.root"), self.image)
        self.run_kedge("vm", "clone", "desk@early", "twin")
        self.assertEqual(self.content_of(c, "twin.root"), self.image)
        self.run_kedge("backup", "verify", "desk", "--target", "nas")
        self.run_kedge("backup", "prune", "desk", "--target", "nas")

        self.define("till")
        self.run_kedge("backup", "run", "till")
        self.assertEqual(len(self.points("till")), 1)
        self.erase("desk")
        self.run_kedge("restore", "desk@" + points[0])
        self.assertEqual((c.vm(1, "desk")["uuid"], self.content_of(c, "desk.root")), (before, self.image))

    def test_a_rebuilt_site_has_the_new_name(self) -> None:
        with harness.NoGuests(1, name="lost") as lost, harness.NoGuests(1, name="rebuilt") as new:
            os.mkdir(new.root + "/nas")
            target = test_backups.target_yaml("nas", new.root + "/nas")
            test_rebuild.wait_ready(lost)
            policy = {"kind": "backup-policy", "name": "all", "target": "nas",
                      "include": ["configuration", "volumes"]}
            lost.apply(1, target + "\n---\n" + text_of(stopped("first"), policy))
            disks = [stand_ins.disk(name, replicas=1) for name in ("root", "data")]
            lost.apply(1, text_of(stand_ins.vm("old", run=False, disks=disks)))
            lost.apply(1, text_of(stand_ins.vm("old", run=False, disks=disks[:1])))
            test_rebuild.wait_backed_up(lost, "first", "old", "volume:old.data", "site:configuration")
            lost.apply(1, text_of(stand_ins.vm("old", run=False, disks=disks)))
            lost.command(1, "vm", "rename", "first", "second")
            lost.command(1, "vm", "rename", "old", "new")
            lost.apply(1, text_of(stand_ins.vm("new", run=False, disks=disks[:1])))
            lost.command(1, "backup", "run", "site:configuration")
            key, before = lost.command(1, "backup", "key", "export", "nas").stdout, lost.vm(1, "second")["uuid"]
            lost.kill_node(1)
            test_rebuild.wait_ready(new)
            new.command(1, "site", "rebuild", "nas", "-f", test_rebuild.write(new, "site.yaml", target), "--yes",
                        "--key", test_rebuild.write(new, "key", key), timeout=300)
            vms = {vm["name"]: vm["uuid"] for vm in new.kedge(1, "vm", "ls")["vms"]}
            self.assertEqual((sorted(vms), vms["second"]), (["new", "second"], before))
            self.assertIn("new.data", [volume["name"] for volume in new.kedge(1, "volume", "ls")["volumes"]])

    def test_the_backups_of_a_volume_follow_it(self) -> None:
        c, both = self.c, [disk(name, replicas=1) for name in ("root", "data")]

        def define(vm: str, n: int) -> None:
            c.apply(1, text_of(stand_ins.vm(vm, run=False, disks=both[:n])))

        def volumes(cluster: Any) -> set[str]:
            return {v["name"] for v in cluster.kedge(1, "volume", "ls")["volumes"]}
        define("lathe", 2)
        define("lathe", 1)
        self.run_kedge("backup", "run", "volume:lathe.data", "--target", "nas")
        (first,) = self.points("volume:lathe.data")
        define("lathe", 2)
        self.run_kedge("vm", "rename", "lathe", "mill")
        self.assertEqual(self.summary("volume:mill.data")["repository"], first["repository"])
        self.assertNotIn("volume:lathe.data", self.run_kedge("backup", "ls"))
        define("mill", 1)
        self.run_kedge("backup", "run", "volume:mill.data", "--target", "nas")
        self.assertEqual([p["repository"] for p in self.points("volume:mill.data")], [first["repository"]] * 2)
        self.run_kedge("volume", "rm", "mill.data", "--yes")
        c.wait_for(lambda: "mill.data" not in volumes(c), 60, "it is deleted")
        with harness.NoGuests(1, name="other") as other:
            test_rebuild.wait_ready(other)
            other.apply(1, test_backups.target_yaml("nas", self.nas, f"key: {self.key}\n"))
            for cluster in other, c:
                cluster.command(1, "restore", "volume:mill.data@" + first["id"], timeout=300)
                self.assertEqual(volumes(cluster) & {"lathe.data", "mill.data"}, {"mill.data"})

    def test_projects_and_roles(self) -> None:
        c = self.c
        c.apply(1, text_of({"kind": "project", "name": "shop"}, stopped("mine", project="shop"),
                           stopped("theirs", placement={"after": ["mine"]})))
        for role in ("viewer", "operator"):
            c.command(1, "cert", "issue", role, "--role", role, "--project", "shop", "--output", f"{c.root}/{role}")
        for role, vm, reason in (("viewer", "mine", "operator"), ("operator", "theirs", "not found")):
            self.assertIn(reason, self.refused("--context", f"{c.root}/{role}", "vm", "rename", vm, "ours"))
        self.run_kedge("--context", c.root + "/operator", "vm", "rename", "mine", "ours")
        self.assertEqual({self.spec("vm", "ours")["project"], self.spec("volume", "ours.root")["project"]}, {"shop"})
        self.assertEqual(self.spec("vm", "theirs")["placement"]["after"], ["mine"])
        c.wait_for(lambda: "to=ours" in json.dumps(c.kedge(1, "audit", "ls")), 30, "the audit trail has it")


class Refusals(test_backups.Backups):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(1, namespaces=True, name=cls.__name__)
        cls.add_target()

    def test_a_source_would_undo_it(self) -> None:
        c = self.c
        harness.ip("-n", c.hub, "addr", "replace", "10.77.0.70/24", "dev", "br0")
        with traffic.inside(c.hub):
            repo = self.enterContext(contextlib.closing(git_server.Repository("10.77.0.70")))
        follower = stopped("follower", placement={"after": ["listed"]})
        repo.commit({"site/a.yaml": text_of(stopped("synced"), follower)})
        c.apply(1, text_of(stopped("listed"), {"kind": "source", "name": "git", "url": repo.url, "ca": repo.ca,
                                               "signers": repo.signers, "directory": "site", "interval": "24h"}))
        self.run_kedge("source", "sync", "git")
        for vm in ("synced", "listed"):
            self.assertIn("belongs to source 'git'", self.refused("vm", "rename", vm, "other"))

    def test_each_says_why(self) -> None:
        c = self.c
        c.apply(1, text_of(
            *map(stopped, ("idle", "planned", "awaited", "cut", "lent")), test_disk_names.volume("taken.root"),
            {"kind": "vm-set", "name": "pool", "count": 1,
             "template": stand_ins.template(disks=[disk("root", replicas=1)], placement={"after": ["awaited"]})},
            stand_ins.vm("wanted", disks=[disk("root", replicas=1)]),
            {"kind": "recovery-plan", "name": "dr", "target": "nas", "peer": str(uuid.uuid4()),
             "vms": ["planned", "reserved"], "volumes": ["lent.root"]},
            {"kind": "policy", "name": "names", "effect": "deny",
             "conditions": [{"field": "spec.name", "none-of": ["banned"]}]}))
        self.run_kedge("vm", "isolate", "cut", "--no-snapshot")
        c.wait_for(lambda: c.vm(1, "pool-1"), 60, "the set has its member")
        for old, new, reason in (("nobody", "x", "not found"), ("idle", "a/b", "invalid name"),
                                 ("idle", "idle", "already exists"), ("idle", "taken", "volume 'taken.root'"),
                                 ("idle", "reserved", "recovery-plan 'dr'"), ("idle", "banned", "policy 'names'"),
                                 ("wanted", "x", "kedge vm stop"), ("pool-1", "x", "belongs to vm-set 'pool'"),
                                 ("awaited", "x", "vm-set 'pool'"),
                                 ("cut", "x", "isolated"), ("lent", "x", "replicates volume")):
            for options in ((), ("--dry-run",)):
                with self.subTest(old=old, new=new, options=options):
                    self.assertIn(reason, self.refused("vm", "rename", old, new, *options))


class RenamedGuest(harness.ClusterCase):
    """libvirt is the witness."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.Cluster(1, name=cls.__name__)
        test_rebuild.wait_ready(cls.cluster)

    def test_it_starts_with_the_same_serial_numbers(self) -> None:
        c, own = self.c, test_disk_names.own
        c.apply(1, text_of(test_disk_names.volume("old-data.root")))
        test_disk_names.define(c, "old", own("root"), own(test_disk_names.LONG + "1"), own(test_disk_names.LONG + "2"),
                               {"name": "rescue", "volume": "old-data.root"})
        before = test_disk_names.names(c, "old"), test_disk_names.serials(c, "old")
        c.command(1, "vm", "rename", "old", "new")
        self.assertEqual((test_disk_names.names(c, "new"), test_disk_names.serials(c, "new")), before)


if __name__ == "__main__":
    harness.main()
