#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Renaming together with repeated requests, failovers, and changes of names and targets. No guest runs."""
import io
import os
import tarfile
import unittest
from typing import Any

import harness
import stand_ins
import test_backups
import web
from stand_ins import disk, text_of

DEADLINE = 60


def stopped(name: str) -> str:
    return str(text_of(stand_ins.vm(name, run=False, disks=[disk("root", replicas=1)])))


class Histories(test_backups.StoppedVms):
    slow = True

    def back_up(self, vm: str, target: str = "nas") -> Any:
        self.c.wait_for(lambda: self.run_kedge("backup", "run", vm, "--target", target), DEADLINE, "it is backed up")
        return self.points(vm)[-1]

    def test_swapped_names_keep_their_paths(self) -> None:
        c = self.c
        self.define("left")
        both = [disk("root", replicas=1), disk("scratch", replicas=1, backup=False)]
        c.apply(1, text_of(stand_ins.vm("right", run=False, disks=both)))
        before = {"right": self.back_up("left"), "left": self.back_up("right")}
        for old, new in (("left", "spare"), ("right", "left"), ("spare", "right")):
            self.run_kedge("vm", "rename", old, new)
        for vm, point in before.items():
            self.assertEqual(self.points(vm), [{**point, "vm": vm}])
            self.assertEqual(self.summary(vm)["repository"], point["repository"])
            self.check_repository(vm)
        self.assertIn("backup: false", self.run_kedge("get", "vm", "left"))

        self.run_kedge("snapshot", "rollback", "right", before["right"]["id"], "--yes")
        c.wait_for(lambda: "vm/right" in self.run_kedge("audit", "ls", "--action", "backup.rollback"), DEADLINE,
                   "the audit trail has the present name")
        self.erase("right")
        self.run_kedge("restore", "right", "--target", "nas")
        self.assertEqual(self.content_of(c, "right.root"), self.image)
        self.erase("right")
        self.run_kedge("backup", "rm", before["right"]["repository"], "--target", "nas", "--yes")
        self.assertEqual({vm: os.path.exists(f"{self.nas}/{p['repository']}/config") for vm, p in before.items()},
                         {"right": False, "left": True})

    def test_a_target_is_defined_again(self) -> None:
        """That forgets the former name, whose points must stay within reach."""
        c, path = self.c, self.c.root + "/again"
        os.mkdir(path)
        c.apply(1, test_backups.target_yaml("again", path))
        key = self.run_kedge("backup", "key", "export", "again").strip()
        self.define("former")
        first = self.back_up("former", "again")
        self.run_kedge("vm", "rename", "former", "present")
        self.run_kedge("backup-target", "rm", "again")
        c.apply(1, test_backups.target_yaml("again", path, f"key: '{key}'"))
        second = self.back_up("present", "again")
        self.assertEqual([[p["id"] for p in self.points(vm)] for vm in ("former", "present")],
                         [[first["id"]], [second["id"]]])
        self.run_kedge("restore", "former", "--as", "rescued")
        self.assertEqual(self.content_of(c, "rescued.root"), self.image)

    def test_repeated_requests_get_the_first_answer(self) -> None:
        client = web.client(self.c)
        self.define("once")
        capture = ("/v1/images/copy/capture", {"vm": "once", "copies": 1}, {"Idempotency-Key": "capture"})
        job = client.ok("POST", *capture)["id"]
        self.c.wait_for(lambda: self.c.kedge(1, "job", "show", job)["job"]["state"] == "succeeded", DEADLINE, "it ends")
        for _ in range(2):
            client.ok("POST", "/v1/vms/once/rename", {"to": "twice"}, {"Idempotency-Key": "rename"})
        self.assertEqual(client.ok("POST", *capture)["id"], job)
        self.assertEqual(client.request("POST", "/v1/vms/once/rename", {"to": "thrice"}).status, 404)

    def test_a_member_sees_no_other_project(self) -> None:
        c = self.c
        c.apply(1, "{kind: project, name: shop}\n---\n" + stopped("private") + "\n---\n"
                + text_of({"kind": "backup-policy", "name": "nightly", "target": "nas", "vms": ["private"]}))
        c.wait_for(lambda: any(task["object"] == "private" and task["state"] == "succeeded"
                               for task in c.kedge(1, "tasks")["tasks"]), DEADLINE, "its scheduled backup is a task")
        self.run_kedge("vm", "rename", "private", "confidential")
        path = self.back_up("confidential")
        token = c.kedge(1, "user", "token", "otto", "--role", "operator", "--project", "shop")["token"]
        member = web.client(c, bearer=token)
        self.assertEqual(member.ok("GET", "/v1/tasks")["tasks"], [])
        self.assertEqual(member.request("POST", "/v1/rpc/node.hardware", {"node": "n1"}).status, 403)
        refusal = member.request("POST", "/v1/rpc/backup.restore",
                                 {"repository": path["repository"], "target": "nas", "point": path["id"], "as": "x"})
        self.assertEqual((refusal.status, b"confidential" in refusal.body), (404, False))
        with tarfile.open(fileobj=io.BytesIO(member.request("GET", "/v1/support-bundle").body)) as bundle:
            files = {entry.name: file.read() for entry in bundle if (file := bundle.extractfile(entry))}
        self.assertIn("status.json", map(os.path.basename, files))
        self.assertEqual([name for name, data in files.items() if b"confidential" in data or "/nodes/" in name], [])


class Failover(unittest.TestCase):
    slow = True

    def test_the_history_outlasts_the_leader(self) -> None:
        c = self.enterContext(harness.NoGuests(3, name="rename-failover"))
        os.mkdir(c.root + "/nas")
        c.wait_for(lambda: c.apply(1, test_backups.target_yaml("nas", c.root + "/nas") + "\n---\n" + stopped("old")),
                   DEADLINE, "the VM is defined")
        c.wait_for(lambda: c.command(1, "backup", "run", "old"), DEADLINE, "it is backed up")
        before = c.kedge(1, "backup", "ls", "old")["points"][0]
        leader = c.leader()
        c.command(leader, "vm", "rename", "old", "new")
        c.kill_node(leader)
        points = c.wait_for(lambda: c.kedge(leader % 3 + 1, "backup", "ls", "new")["points"], DEADLINE, "its points")
        self.assertEqual([(p["id"], p["repository"]) for p in points], [(before["id"], before["repository"])])


if __name__ == "__main__":
    harness.main()
