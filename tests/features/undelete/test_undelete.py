#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A deleted VM returns as it was while its disks exist, and a delayed erasure takes only what was agreed to."""
import json
import pathlib
import subprocess
from typing import Any

import disks
import harness
import life_operations
import stand_ins
import test_backups
from stand_ins import disk, text_of


def stopped(name: str, *more: str, **fields: Any) -> dict[str, Any]:
    return {**stand_ins.vm(name, run=False, disks=[disk(d, replicas=1) for d in ("root", *more)]), **fields}


class Deleting(test_backups.StoppedVms):
    def deleted(self, name: str) -> list[dict[str, Any]]:
        return [vm for vm in self.c.kedge(1, "vm", "deleted")["vms"] if vm["name"] == name]

    def volumes(self, vm: str) -> dict[str, str]:
        return {v["name"]: v["id"] for v in self.c.kedge(1, "volume", "ls")["volumes"]
                if v["name"].startswith(vm + ".")}

    def await_volumes(self, vm: str, *names: str) -> None:
        self.c.wait_for(lambda: sorted(self.volumes(vm)) == sorted(names), 60, f"only {names} remain", poll=0.3)

    def identity(self, vm: str) -> Any:
        row = self.c.kedge(1, "vm", "show", vm)["vm"]
        return row["uuid"], row["macs"], row["networks"], self.volumes(vm), self.run_kedge("get", "vm", vm)


class Undelete(Deleting):
    def test_it_returns_as_it_was(self) -> None:
        c, seed = self.c, pathlib.Path(self.c.root, "user-data")
        seed.write_text("#cloud-config\n")
        till = stopped("till", firmware="uefi", tpm=True, memory="128MiB", networks=["back", "back"], labels={"a": "b"})
        till["disks"] = [disk("root", replicas=1, description="system"), {"name": "extra", "volume": "shared"}]
        till["cloud-init"] = {"user-data": str(seed)}
        text = text_of({"kind": "network", "name": "back", "managed": True},
                       {"kind": "volume", "name": "shared", "size": "1MiB", "replicas": 1}, till)
        c.apply(1, text)
        c.wait_for(lambda: self.run_kedge("backup", "run", "till"), 60, "it is backed up")
        before, points = self.identity("till"), self.points("till")
        c.delete("till")
        self.assertIn("kedge vm undelete till", self.refused("restore", "till"))
        self.assertIn("kedge vm undelete " + before[0], c.apply(1, text, True, "--dry-run").stdout)
        self.assertNotIn("volume rm", self.run_kedge("advise"))
        self.run_kedge("vm", "undelete", "till", "--dry-run")
        self.assertRegex(self.run_kedge("vm", "deleted"), "till .* never +till.root, shared, till.firmware")

        self.run_kedge("vm", "undelete", "till", "--wait")
        self.assertEqual((self.identity("till"), self.points("till"), self.deleted("till")), (before, points, []))
        self.assertIn("vm till: unchanged", c.apply(1, text, True, "--dry-run").stdout)
        self.assertIn("not found", self.refused("vm", "undelete", "till"))

    def test_what_others_have_taken(self) -> None:
        c = self.c
        c.apply(1, text_of({"kind": "network", "name": "shop", "managed": True},
                           stopped("a", "data", "tmp", networks=["shop"])))
        first = c.vm(1, "a")
        c.delete("a")
        nic = {"network": "shop", "address": first["networks"][0]["address"]}
        c.apply(1, text_of(stopped("a", networks=[nic], disks=[{"name": "old", "volume": "a.data"}])))
        self.assertIn("another VM has the name", self.refused("vm", "undelete", "a"))
        self.assertIn("two VMs are named", self.refused("vm", "erase", "a"))
        second = c.vm(1, "a")["uuid"]
        c.delete("a")
        self.assertIn(second, self.refused("vm", "undelete", "a"))
        self.run_kedge("vm", "undelete", second)
        self.run_kedge("vm", "rename", "a", "b")
        self.assertIn("'b.data' is in use", self.refused("vm", "undelete", "a"))
        self.run_kedge("vm", "disk", "rm", "b", "old")
        self.assertIn("--without addresses", self.refused("vm", "undelete", "a"))
        self.assertIn("can be left out", self.refused("vm", "undelete", "a", "--without", "disks"))
        self.run_kedge("volume", "rm", "a.tmp")
        done = c.kedge(1, "vm", "undelete", "a", "--without", "addresses,cdrom")
        self.assertIn("lacks the erased disk tmp", json.dumps(done["effects"]))
        self.assertEqual((done["uuid"], disks.volume(c, 1, "b.data")["vm"]), (first["uuid"], "a"))

    def test_what_a_later_vm_needs_is_not_erased(self) -> None:
        c = self.c
        c.apply(1, text_of(stopped("win", "tmp", firmware="uefi", tpm=True, memory="128MiB")))
        c.delete("win")
        c.apply(1, text_of(stopped("heir", disks=[{"name": "d", "volume": "win.root"}])))
        c.delete("heir")
        self.assertIn("deleted later", json.dumps(c.kedge(1, "vm", "erase", "win", "--after", "1s")))
        self.await_volumes("win", "win.root", "win.firmware")
        self.assertIn("may need its TPM", self.run_kedge("events", "volume/win.firmware"))

    def test_two_deleted_vms_share_a_disk(self) -> None:
        uuids = []
        for _ in range(2):
            self.c.apply(1, text_of(stopped("cam")))
            uuids.append(self.c.vm(1, "cam")["uuid"])
            self.c.delete("cam")
        warnings = self.c.command(1, "vm", "erase", uuids[1]).stderr
        self.assertEqual([bool(vm["erase_at"]) for vm in self.deleted("cam")], [True, True])
        self.assertIn(uuids[0], warnings)
        self.run_kedge("vm", "erase", uuids[0], "--cancel")
        self.assertEqual([vm["erase_at"] for vm in self.deleted("cam")], [None, None])

    def test_its_address_is_reused_last(self) -> None:
        c = self.c

        def create(name: str) -> Any:
            c.apply(1, text_of(stopped(name, networks=["small"])))
            return c.vm(1, name)["networks"][0]["address"]

        c.apply(1, text_of({"kind": "network", "name": "small", "managed": True, "subnet": "10.9.0.0/24"}))
        former = create("first")
        c.delete("first")
        self.assertNotEqual(create("second"), former)
        c.apply(1, text_of(*(stopped(f"fill{i}", disks=[], networks=["small"] * min(4, 187 - i))
                             for i in range(0, 187, 4))))
        self.assertEqual(create("third"), former)

    def test_erasure(self) -> None:
        c = self.c
        c.apply(1, text_of(stopped("old", "borrowed", "safe"), stopped("saved"), stopped("kept"), stopped("later")))
        c.wait_for(lambda: self.run_kedge("snapshot", "create", "old", "last"), 60, "it has a snapshot")
        self.assertIn("old.root is erased at", self.run_kedge("vm", "erase", "old", "--dry-run"))
        self.assertIn("at most 365 days", self.refused("vm", "erase", "old", "--after", "9999h"))
        for vm in ("saved", "kept", "later"):
            self.run_kedge("vm", "erase", vm)
        self.run_kedge("vm", "undelete", "saved")
        c.delete("saved")
        self.run_kedge("vm", "erase", "kept", "--cancel")
        self.assertEqual([bool(self.deleted(vm)[0]["erase_at"]) for vm in ("saved", "kept", "later")],
                         [False, False, True])
        c.apply(1, text_of(stopped("user", disks=[{"name": "d", "volume": "later.root"}])))
        self.run_kedge("vm", "disk", "rm", "user", "d")
        self.assertIsNone(self.deleted("later")[0]["erase_at"])

        self.run_kedge("vm", "erase", "later")
        size = disks.volume(c, 1, "old.safe")["size"]
        self.run_kedge("vm", "erase", "old", "--after", "10s", "--snapshots")
        c.apply(1, text_of(stopped("user", disks=[{"name": "d", "volume": "old.borrowed"}]),
                           {"kind": "volume", "name": "old.safe", "size": size, "protect": True}))
        self.await_volumes("old", "old.borrowed", "old.safe")
        c.wait_for(lambda: "last" not in self.run_kedge("snapshot", "ls"), 60, "the snapshot is deleted", poll=0.3)
        self.assertIn("first disk was erased", self.refused("vm", "undelete", "old"))
        self.run_kedge("volume", "rm", "saved.root", "kept.root", "later.root")
        self.assertEqual(self.deleted("kept"), [])


class Projects(Deleting):
    slow = True

    def test_an_operator_stays_within_its_rights(self) -> None:
        c = self.c
        c.apply(1, text_of({"kind": "project", "name": "shop"}, stopped("ours", project="shop"), stopped("theirs")))
        c.apply(1, text_of({"kind": "backup-policy", "name": "daily", "target": "builtin", "vms": ["ours"]}))
        c.wait_for(lambda: c.kedge(1, "snapshot", "ls", "ours")["snapshots"], 60, "it has a snapshot", poll=0.5)
        for name in ("one", "two"):
            self.run_kedge("snapshot", "create", "ours", name)
        context = c.root + "/sam.kedge"
        self.run_kedge("cert", "issue", "sam", "--output", context, "--role", "operator", "--project", "shop")

        def operator(*args: str) -> str:
            done = subprocess.run([harness.BUILD + "/kedge", "vm", *args, "--context", context], check=False,
                                  capture_output=True, text=True, timeout=60)
            return done.stdout + done.stderr

        foreign = c.vm(1, "theirs")["uuid"]
        self.assertIn("not found", operator("erase", foreign))
        c.delete("theirs")
        self.assertIn("No deleted VMs", operator("deleted"))
        for verb in ("undelete", "erase"):
            self.assertIn("not found", operator(verb, foreign))
        self.assertIn("scheduled", operator("erase", "ours"))
        self.assertIn("ours: undeleted", operator("undelete", "ours"))
        self.assertEqual(c.vm(1, "ours")["project"], "shop")
        self.assertIn("named snapshots", operator("erase", "ours", "--after", "0", "--snapshots"))
        self.await_volumes("ours")
        c.wait_for(lambda: [p["snapshot"] for p in c.kedge(1, "snapshot", "ls", "ours")["snapshots"]] == [None], 60,
                   "only the unnamed snapshot remains", poll=0.5)


class Running(harness.ClusterCase):
    slow = True
    nodes = 3

    def test_the_guest_returns_and_another_leader_erases(self) -> None:
        c = self.c
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        c.apply(1, text_of({"kind": "vm", "name": "till", **life_operations.definition()}), True, "--wait")
        before = c.vm(1, "till")
        c.command(1, "vm", "erase", "till")
        c.wait_for(lambda: c.command(2, "vm", "undelete", "till", "--wait"), 60, "it returns", poll=0.3)
        self.assertEqual((c.vm(1, "till")["state"], c.vm(1, "till")["uuid"]), ("running", before["uuid"]))
        c.command(1, "vm", "erase", "till", "--after", "5s")
        leader = c.leader()
        c.kill(leader)
        c.start(leader)
        c.wait_for(lambda: not c.kedge(1, "volume", "ls")["volumes"], 90, "the disk is erased", poll=0.5)
        self.assertEqual(c.kedge(1, "vm", "deleted")["vms"], [])


if __name__ == "__main__":
    harness.main()
