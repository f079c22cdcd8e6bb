#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""No ordinary operation destroys the disks or the points of an isolated VM. No guest runs."""
import subprocess
import sys

import harness
import web
from stand_ins import disk, vm

sys.path.insert(0, harness.ROOT + "/tests/features/backup")
import test_backups  # noqa: E402
import test_sites  # noqa: E402


class Points(test_backups.StoppedVms):
    def isolate(self, name):
        self.run_kedge("vm", "isolate", name, "--no-snapshot")

    def test_a_rollback_saves_the_disks_and_a_copy_warns(self):
        c = self.c
        self.define("till")
        self.run_kedge("snapshot", "create", "till", "clean")
        self.overwrite("till", b"evidence" * 512)
        self.isolate("till")
        self.assertIn("isolated", self.refused("snapshot", "rollback", "till", "clean", "--accept-data-loss", "--yes"))
        for copy, options, warns in (("twin", (), True), ("offline", ("--network", "none"), False)):
            done = c.command(1, "vm", "clone", "till", copy, *options, timeout=300)
            self.assertEqual("the original is isolated" in done.stdout + done.stderr, warns, done)
        self.run_kedge("snapshot", "rollback", "till", "clean", "--yes")
        self.assertEqual(self.content_of(c, "till.root"), self.image)
        saved = c.kedge(1, "snapshot", "ls", "till")["snapshots"][-1]["snapshot"]
        self.run_kedge("snapshot", "rollback", "till", saved, "--yes")
        self.assertEqual(self.content_of(c, "till.root")[:8], b"evidence")

    def test_a_rollback_that_cannot_save_the_disks_suggests_only_what_is_allowed(self):
        self.define("safe")
        self.run_kedge("backup", "run", "safe")
        rollback = "snapshot", "rollback", "safe", self.points("safe")[0]["id"], "--yes"
        subprocess.run(["mount", "--bind", "-o", "ro", self.nas, self.nas], check=True)
        self.addCleanup(subprocess.run, ["umount", "-l", self.nas], check=True)
        self.assertIn("--accept-data-loss discards", self.refused(*rollback))
        self.isolate("safe")
        self.assertRegex(self.refused(*rollback), "^(?!.*accept-data-loss).*kedge restore --as")

    def test_the_retention_rests(self):
        self.define("erp")
        self.c.apply(1, "{kind: backup-policy, name: p, target: nas, vms: [erp], keep: {last: 1}}")
        for _ in range(2):
            self.run_kedge("backup", "run", "erp")
        before = {point["id"] for point in self.points("erp")}
        self.isolate("erp")
        self.assertIn("is isolated", self.refused("backup", "prune", "erp", "--shorten"))
        self.run_kedge("backup", "prune", "erp")
        self.assertLessEqual(before, {point["id"] for point in self.points("erp")})
        self.run_kedge("vm", "reconnect", "erp")
        self.run_kedge("backup", "prune", "erp")
        self.assertEqual(len(self.points("erp")), 1)

    def test_a_new_image_of_a_container_waits_for_the_reconnection(self):
        def install(digits, **options):
            return client.request("POST", "/v1/rpc/resource.apply", {"documents": [
                vm("app", run=False, disks=[disk("image-" + digits * 6, replicas=1)],
                   container={"image": "docker://example.org/app:" + digits, "digest": "sha256:" + digits * 32})],
                **options})

        client = web.client(self.c)
        self.assertEqual(install("ab").status, 200)
        self.isolate("app")
        for dry_run in (True, False):
            self.assertIn(b"is isolated", install("cd", dry_run=dry_run).body)
        self.assertEqual(install("ab").status, 200)
        self.run_kedge("vm", "reconnect", "app")
        self.assertEqual(install("cd").status, 200)


class SecondSite(test_sites.Sites):
    def test_neither_a_failback_nor_the_end_of_a_test_overwrites_it(self):
        a, b = self.a, self.b
        a.apply(1, "{kind: vm, name: erp, memory: 64MiB, run: false, networks: [], disks: [{name: root, size: 1MiB}]}")
        for c in (a, b):
            self.plan(c, "shop", "erp")
        test_sites.run(a, "backup", "run", "erp")
        test_sites.site(b, "sync", "shop")
        test_sites.site(b, "failover", "shop", "--test", "--no-start")
        test_sites.run(b, "vm", "isolate", "erp", "--no-snapshot")
        for option in ("--end-test", "--unplanned"):
            self.assertIn("is isolated", self.refused(b, "site", "failover", "shop", option, "--yes"))
        test_sites.run(b, "vm", "reconnect", "erp")
        test_sites.site(b, "failover", "shop", "--unplanned", "--no-start", "--yes")
        test_sites.run(b, "backup", "run", "erp")
        test_sites.run(a, "vm", "isolate", "erp", "--no-snapshot")
        self.assertIn("is isolated", self.refused(a, "site", "failback", "shop", "--yes"))


if __name__ == "__main__":
    harness.main()
