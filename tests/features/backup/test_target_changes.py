#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Storage that is replaced, copied or rotated, and buckets whose rules harm the backups."""
import contextlib
import json
import os
import pathlib
import random
import shutil
import subprocess
import threading
import time
from typing import Any

import harness
import test_backups
import web
from test_backups import MIB, stores, target_yaml
import nas_servers  # test_backups has added its directory


class Case(test_backups.StoppedVms):
    def target(self, name: str, extra: str = "") -> pathlib.Path:
        """Defines a directory target, whose files restic() then reads."""
        self.nas = f"{self.c.root}/{name}"
        os.mkdir(self.nas)
        self.add_second_target(name, target_yaml(name, self.nas, extra))
        return pathlib.Path(self.nas)

    def back_up(self, vm: str, target: str) -> None:
        self.run_kedge("backup", "run", vm, "--target", target)

    def on(self, vm: str, target: str) -> list[Any]:
        return list(self.c.kedge(1, "backup", "ls", vm, "--target", target)["points"])

    def ids(self, vm: str, target: str) -> list[str]:
        return [point["id"] for point in self.on(vm, target)]

    def alert(self, code: str, target: str) -> str:
        return next((a["text"] for a in self.c.alerts_with(code) if a["object"] == target), "")


class Replaced(Case):
    def test_a_blank_nas_needs_one_command(self) -> None:
        path = self.target("blank")
        self.define("till")
        self.back_up("till", "blank")
        old = self.ids("till", "blank")
        self.assertIn("nothing was changed", self.c.command(1, "backup-target", "reset", "blank").stderr)
        path.rename(f"{path}-old")
        self.assertIn("is it mounted", self.refused("backup-target", "reset", "blank"))
        path.mkdir()
        for command in ("backup", "run", "till", "--target", "blank"), ("backup-target", "test", "blank"):
            self.assertIn("`kedge backup-target reset blank`", self.refused(*command))
        self.assertRegex(self.run_kedge("backup-target", "ls"), "blank .* lacks this cluster's backups")
        admin = web.client(self.c)
        error = admin.request("POST", "/v1/backup-targets/blank/test", {}).json["error"]
        self.assertEqual(error["remedy"]["method"], "backup-target.reset")
        self.assertIn("forgets", self.c.command(1, "backup-target", "reset", "blank", "--dry-run").stderr)
        self.run_kedge("backup-target", "reset", "blank")
        self.c.wait_for(lambda: not self.alert("backup-target-failing", "blank"), 30, "the alert ends")
        self.back_up("till", "blank")
        self.restic(self.on("till", "blank")[0], "check", "--read-data")

        shutil.rmtree(path)  # the reset was a mistake
        pathlib.Path(f"{path}-old").rename(path)
        self.assertIn("reset blank", self.refused("backup", "run", "till", "--target", "blank"))
        self.run_kedge("backup-target", "reset", "blank")
        self.back_up("till", "blank")
        self.assertEqual(self.ids("till", "blank")[:-1], old)

    def test_the_history_is_copied(self) -> None:
        source = self.target("old")
        for vm in "erp", "gone":
            self.define(vm)
            self.back_up(vm, "old")
        self.erase("gone")
        content = random.Random(2).randbytes(4 * MIB)
        self.overwrite("erp", content)
        self.run_kedge("snapshot", "create", "erp", "kept", "--target", "old")
        server = self.add_scripted_target("new")
        uploads: list[str] = []
        is_stopped, is_released = threading.Event(), threading.Event()
        self.addCleanup(is_released.set)

        def stop_at_the_index(method: str, name: str) -> None:
            if method == "PUT" and "/index/" in name:
                is_stopped.set()
                is_released.wait()
        server.hook, server.after_put = stop_at_the_index, uploads.append
        self.assertIn("same location", self.refused("backup-target", "copy", "old", "old"))
        job = self.c.kedge(1, "backup-target", "copy", "old", "new", "--detach")["id"]
        self.assertTrue(is_stopped.wait(60))
        self.back_up("erp", "old")  # backups do not wait
        self.run_kedge("job", "cancel", job)
        server.hook = lambda _method, _name: None
        is_released.set()
        self.assertIn("backup-policy set", self.run_kedge("backup-target", "copy", "old", "new", "--bandwidth", "1GiB"))
        packs = [name for name in uploads if "/data/" in name]
        self.assertEqual(len(packs), len(set(packs)), "the second job has continued the first")
        for vm in "erp", "gone":
            self.assertEqual(self.ids(vm, "new"), self.ids(vm, "old"))
            self.restic(self.on(vm, "new")[0], "check", "--read-data")  # with the key of the new target
        history = self.ids("erp", "old")
        self.c.apply(1, "{kind: backup-policy, name: closed, target: new, vms: [erp], include: [none], interval: 1d, "
                        "window: '%02d:00-%02d:30'}" % (((time.gmtime().tm_hour + 12) % 24,) * 2))
        self.assertIn("a policy for it", self.refused("backup-target", "copy", "old", "new"))
        self.run_kedge("backup-policy", "rm", "closed")
        self.back_up("erp", "new")
        self.assertEqual(self.ids("erp", "new")[:-1], history)
        self.assertLess(self.on("erp", "new")[-1]["added_bytes"], MIB)
        self.assertIn("its own backups", self.refused("backup-target", "copy", "old", "new"))

        shutil.rmtree(source)
        self.run_kedge("restore", "erp@kept", "--as", "erp-copy", "--target", "new")
        self.assertEqual(self.content_of(self.c, "erp-copy.root"), content)
        self.run_kedge("backup", "prune", "erp", "--target", "new")
        self.run_kedge("backup", "rm", "gone", "--target", "new", "--yes")

    def test_damage_is_reported_and_stops_no_other_copy(self) -> None:
        path = self.target("worn")
        for vm in "rotten", "sound":
            self.define(vm)
            self.back_up(vm, "worn")
        self.flip(str(max(path.glob("*/rotten.*/data/*/*"), key=os.path.getsize)))
        self.target("spare")
        self.assertRegex(self.refused("backup-target", "copy", "worn", "spare"), "1 of 2 .* rotten: .* damaged")
        self.run_kedge("backup", "verify", "sound", "--target", "spare")


class Rotated(Case):
    slow = True

    def rotate(self, vm: str, is_clone: bool) -> None:
        """Exchanges two disks at random moments. Each keeps exactly the points that were taken on it."""
        path = self.target(vm, "rotated: true\n")
        away, rng = pathlib.Path(f"{path}-away"), random.Random(3)
        self.define(vm)
        self.back_up(vm, vm)
        here, there = self.ids(vm, vm), self.ids(vm, vm) if is_clone else []
        if is_clone:
            subprocess.run(["cp", "-a", path, away], check=True)
        else:
            away.mkdir()
        for step in range(6):
            if step < 2 or rng.random() < 0.7:
                path.rename(f"{path}-moving")
                away.rename(path)
                os.rename(f"{path}-moving", away)
                here, there = there, here
            if not here:
                self.assertIn("reset", self.refused("backup", "run", vm, "--target", vm))
                self.run_kedge("backup-target", "reset", vm)
            else:
                self.run_kedge("backup", "verify", vm, "--target", vm)
            if step == 3:
                self.run_kedge("backup", "prune", vm, "--target", vm)
            self.back_up(vm, vm)
            *earlier, newest = self.ids(vm, vm)
            self.assertEqual(earlier, here)
            here.append(newest)
        self.run_kedge("backup", "verify", vm, "--target", vm)
        self.restic(self.on(vm, vm)[0], "check", "--read-data")
        self.assertEqual(self.c.alerts_with("backup-damaged"), [])

    def test_a_new_vm_does_not_prepare_the_empty_mount_point(self) -> None:
        path = self.target("usb", "rotated: true\n")
        for vm in "known", "added":
            self.define(vm)
        self.back_up("known", "usb")
        path.rename(f"{path}-away")
        path.mkdir()
        for vm in "added", "known":
            self.assertIn("`kedge backup-target reset usb`", self.refused("backup", "run", vm, "--target", "usb"))
        self.run_kedge("backup-target", "reset", "usb")
        for vm in "added", "known":
            self.back_up(vm, "usb")

    def test_disks_that_began_blank(self) -> None:
        self.rotate("blank", False)

    def test_disks_that_began_as_clones(self) -> None:
        self.rotate("clone", True)


class Servers(Case):
    slow = True
    step_needs = ("servers",)

    def remote(self, name: str, secret: str, **fields: str) -> None:
        self.add_second_target(name, json.dumps({"kind": "secret", "name": name, "value": secret}) + "\n---\n" +
                               json.dumps({"kind": "backup-target", "name": name, "secret": name, **fields}))

    def start(self, name: str, server: Any) -> Any:
        if not stores.is_installed(name):
            self.skipTest(f"{name} is not installed: run tests/install-servers.sh")
        return self.enterContext(contextlib.closing(server()))

    def test_from_one_share_to_another(self) -> None:
        nas = self.enterContext(contextlib.closing(nas_servers.Samba()))
        for name in "first", "second":
            self.remote(name, nas.PASSWORD, type="smb", url=nas.url, account=nas.USER, prefix=f"kedge/{name}")
        self.define("shop")
        self.back_up("shop", "first")
        self.run_kedge("backup-target", "copy", "first", "second")
        self.assertEqual(self.ids("shop", "second"), self.ids("shop", "first"))
        self.run_kedge("backup", "verify", "shop", "--target", "second")

    def test_the_rules_of_a_bucket_raise_alerts(self) -> None:
        server = self.start("minio", stores.Minio)
        server.url += "-locked"
        server.curl("PUT", "", "--header", "x-amz-bucket-object-lock-enabled: true")
        self.remote("cloud", server.SECRET, type="s3", url=server.url, account=server.ACCOUNT)
        found = self.c.kedge(1, "backup-target", "test", "cloud")
        self.assertEqual(found["bucket"]["summary"],
                         "no files expire; versions are kept, and the cluster can erase them; no lock")
        self.assertIn("default retention", self.alert("backup-target-at-risk", "cloud"))
        self.assertIn("frees no space", self.alert("backup-target-recycling", "cloud"))
        server.set_lifecycle("", "<ID>tidy</ID><Status>Enabled</Status><Filter/>"
                                 "<Expiration><Days>30</Days></Expiration>")
        self.assertIn("'tidy' deletes files after 30 days", self.refused("backup-target", "test", "cloud"))
        self.c.wait_for(lambda: "'tidy'" in self.alert("backup-target-erasing", "cloud"), 30, "an alert")

    def test_a_new_secret_is_tested(self) -> None:
        server = self.start("azurite", stores.Azurite)
        self.remote("azure", server.KEY, type="azure", url=server.location["url"])
        self.c.wait_for(lambda: "account key" in self.alert("backup-target-failing", "azure"), 30, "it fails")
        soon = time.strftime("%Y-%m-%dT00:00:00Z", time.gmtime(time.time() + 10 * 86400))
        self.c.apply(1, json.dumps({"kind": "secret", "name": "azure", "value": server.sas(expiry=soon)}))
        self.run_kedge("wait", "backup-target", "azure")
        self.assertIn("expires on " + soon[:10], self.alert("backup-target-at-risk", "azure"))


if __name__ == "__main__":
    harness.main()
