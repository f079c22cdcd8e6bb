#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What keeps backups working without an administrator: primaries, retention, verification, space and caches."""
import fcntl
import glob
import os
import random
import subprocess
import threading
import time

import disks
import harness
import test_backups
from test_backups import MIB, alerts, stores, target_yaml


class Upkeep(test_backups.StoppedVms):
    slow = True

    def set_policy(self, vm, fields, target="nas"):
        self.c.apply(1, "kind: backup-policy\nname: %s\ntarget: %s\nvms: [%s]\ninclude: [none]\n%s"
                     % (vm, target, vm, fields))

    def end_policy(self, vm, target="nas"):
        self.c.command(1, "backup-policy", "rm", vm)
        self.run_kedge("backup", "run", vm, "--target", target)  # waits for the last scheduled one

    def wait_summary(self, vm, condition, what):
        return self.c.wait_for(lambda: condition(self.summary(vm)), 60, what, poll=0.2)

    def wait_alert(self, code, vm, is_raised=True):
        self.c.wait_for(lambda: ((code, vm) in alerts(self.c)) == is_raised, 60, "%s: %s" % (code, is_raised), poll=0.2)

    def caches(self, vm):
        return glob.glob("%s/backup/*.%s" % (self.c.node(1).dir, self.summary(vm)["repository"].rsplit(".", 1)[1]))

    def test_scheduled_pruning_and_its_alert(self):
        self.define("db")
        server = self.add_scripted_target("bucket")
        policy = "interval: 1s\nkeep: {last: 1}\n"
        self.set_policy("db", policy, "bucket")
        self.wait_summary("db", lambda s: s["points"] >= 3, "points accumulate until the daily prune")
        self.assertEqual([self.summary("db")[key] for key in ("pruned", "sampled")], [None, None])
        oldest = self.points("db")[0]

        def refuse_deletion_lists(method, name):
            if method == "PUT" and "/kedge/" in name:
                raise stores.Response(403, code="AccessDenied")
        server.hook = refuse_deletion_lists
        self.set_policy("db", policy + "prune-interval: 1s\n", "bucket")
        self.wait_alert("backup-prune-failing", "db")
        self.assertIn("AccessDenied", self.summary("db")["prune_error"])
        self.assertRegex(self.run_kedge("metrics"), r'kedge_backup_consecutive_prune_failures\{vm="db".*\} [1-9]')
        server.reset()
        self.wait_alert("backup-prune-failing", "db", False)
        self.wait_summary("db", lambda s: s["pruned"] and s["points"] == 1, "the retention is applied")
        self.end_policy("db", "bucket")
        self.assertNotIn(oldest, self.points("db"))
        self.assertEqual(self.dump(self.points("db")[0])["vda"], self.image)
        self.check_repository("db")

    def test_scheduled_verification_finds_damage(self):
        self.define("frail")
        self.set_policy("frail", "interval: 1d\nverify-interval: 1s\nverify-percent: 100\n")
        self.wait_summary("frail", lambda s: s["sampled"], "a verification succeeds")
        self.flip(self.largest_pack("frail"))
        self.wait_alert("backup-damaged", "frail")
        self.end_policy("frail")
        self.run_kedge("backup", "verify", "frail")
        self.wait_alert("backup-damaged", "frail", False)
        self.check_repository("frail")

    def test_unreadable_data_and_a_failed_drill_are_not_ok(self):
        self.define("dark")
        self.run_kedge("backup", "run", "dark")
        pack = self.largest_pack("dark")
        os.chmod(pack, 0)
        self.set_policy("dark", "interval: 1d\nverify-interval: 1s\nverify-percent: 100\n")
        self.wait_alert("backup-at-risk", "dark")
        self.assertIn("at risk: the last verification", self.run_kedge("backup", "ls"))
        os.chmod(pack, 0o644)
        self.wait_alert("backup-at-risk", "dark", False)
        self.set_policy("dark", "interval: 1d\ndrill: {interval: 1d, timeout: 1s}\n")
        self.wait_alert("backup-at-risk", "dark")
        self.assertIn("drill failed: no node could start", self.summary("dark")["problem"])
        self.end_policy("dark")

    def test_backups_of_erased_members_are_reported(self):
        self.define("pool-7")
        self.run_kedge("backup", "run", "pool-7")
        self.erase("pool-7")
        self.c.apply(1, "{kind: vm-set, name: pool, count: 0, template: {memory: 64MiB, "
                        "disks: [{name: root, size: 4MiB, image: noise}]}}")
        self.wait_alert("backup-orphaned", "pool")
        self.run_kedge("backup", "rm", "pool-7", "--yes")
        self.wait_alert("backup-orphaned", "pool", False)

    def test_a_full_target_loses_nothing(self):
        c = self.c
        self.nas = c.root + "/small"
        os.mkdir(self.nas)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m", "none", self.nas], check=True)
        self.addCleanup(harness.unmount, self.nas)
        self.add_second_target("small", target_yaml("small", self.nas))
        self.define("fat")
        self.run_kedge("backup", "run", "fat", "--target", "small")
        with open(self.nas + "/ballast", "wb") as f:
            f.write(bytes(8 * MIB))
        changed = random.Random(2).randbytes(4 * MIB)
        self.overwrite("fat", changed)
        self.set_policy("fat", "interval: 1s\nmax-age: 2s\n", "small")
        self.wait_summary("fat", lambda s: "No space left" in (s["error"] or ""), "the backup fails")
        self.wait_alert("backup-overdue", "fat")
        self.assertEqual([self.dump(point)["vda"] for point in self.points("fat")], [self.image])
        os.unlink(self.nas + "/ballast")
        self.wait_summary("fat", lambda s: s["points"] > 1 and not s["error"], "the next backup succeeds")
        self.end_policy("fat", "small")
        self.assertEqual([self.dump(point)["vda"] for point in self.points("fat")[:2]], [self.image, changed])
        self.check_repository("fat")

    def test_deleting_the_backups_of_a_deleted_vm(self):
        c = self.c
        paths = []
        for _ in range(3):
            if paths:
                self.erase("gone")
            self.define("gone")
            self.run_kedge("snapshot", "create", "gone", "kept", "--target", "nas")
            paths.append(self.points("gone")[-1]["repository"])
        self.assertIn("still exists", self.refused("backup", "rm", paths[2], "--yes"))
        self.assertIn("several repositories", self.refused("backup", "rm", "gone", "--yes"))
        self.assertIn("not confirmed", self.refused("backup", "rm", paths[0]))
        self.assertIn("invalid repository", self.refused("backup", "rm", "../" + paths[0], "--yes"))
        self.assertIn("admin", self.refused("backup", "rm", paths[0], "--yes", "--context", self.context("operator")))

        os.rename(self.nas + "/" + paths[0], c.root + "/away")
        self.assertIn("mounted", self.refused("backup", "rm", paths[0], "--yes"))
        os.rename(c.root + "/away", self.nas + "/" + paths[0])
        self.run_kedge("backup", "rm", paths[0], "--yes")
        self.run_kedge("backup", "rm", "gone", "--yes")
        self.assertEqual([os.listdir(self.nas + "/" + path) for path in paths[:2]], [[], []])
        for listing in (c.kedge(1, "backup", "ls")["backups"],
                        c.kedge(1, "backup", "ls", "--target", "nas")["repositories"]):
            self.assertEqual([row["repository"] for row in listing if row["vm"] == "gone"], paths[2:])
        c.wait_for(lambda: not glob.glob("%s/backup/*.%s" % (c.node(1).dir, paths[1].rsplit(".", 1)[1])), 30,
                   "the cache is removed")
        self.assertTrue(self.caches("gone"))
        self.check_repository("gone")

    def test_unused_caches_expire(self):
        c = self.c
        self.define("used")
        self.run_kedge("backup", "run", "used", "--target", "nas")
        own, = self.caches("used")
        old = (time.time() - 8 * 86400,) * 2
        os.utime(own + "/0/lock", old)
        self.points("used")  # this uses it
        os.link(own + "/0/index-1.db", own + "/0/same")

        def foreign_cache(name, times):
            path = "%s/backup/far.site.%s" % (c.node(1).dir, name)
            os.makedirs(path + "/0")
            for file in ("lock", "same"):
                with open("%s/0/%s" % (path, file), "wb"):
                    os.utime("%s/0/%s" % (path, file), times)
            return path
        recent, busy, idle = foreign_cache("recent", None), foreign_cache("busy", old), foreign_cache("idle", old)
        for unfinished in ("-empty", "-lockless/0"):
            os.makedirs(idle + unfinished)
        with open(busy + "/0/lock", "rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            c.kill(1)
            c.start(1)
            c.wait_for(lambda: not glob.glob(idle + "*"), 60, "the unused caches are removed")
            self.run_kedge("backup", "verify", "used")
            self.assertEqual([os.path.exists(path + "/0/same") for path in (own, recent, busy)], [True] * 3)
        self.check_repository("used")

    def test_a_cache_stays_while_its_repository_is_being_opened(self):
        c = self.c
        server, is_holding, is_released = self.add_scripted_target("slow"), threading.Event(), threading.Event()
        self.addCleanup(is_released.set)
        for vm, target in (("opened", "slow"), ("deleted", "nas")):
            self.define(vm)
            self.run_kedge("backup", "run", vm, "--target", target)
        (cache,), (orphan,) = self.caches("opened"), self.caches("deleted")

        def hold(_method, _name):
            is_holding.set()
            is_released.wait()
        server.hook = hold
        job = c.kedge(1, "backup", "verify", "opened", "--detach")["id"]
        self.assertTrue(is_holding.wait(60))
        os.utime(cache + "/0/lock", (time.time() - 8 * 86400,) * 2)
        c.delete("deleted")
        self.run_kedge("backup", "rm", "deleted", "--yes")
        c.wait_for(lambda: not os.path.exists(orphan), 60, "the caches are swept")
        c.holds_for(lambda: os.path.exists(cache), 0.5, "the cache stays")
        is_released.set()
        c.wait_for(lambda: c.kedge(1, "job", "show", job)["job"]["state"] == "succeeded", 60, "the job succeeds")

    def context(self, role):
        path = "%s/%s.kedge" % (self.c.root, role)
        if not os.path.exists(path):
            self.c.command(1, "cert", "issue", "a-" + role, "--role", role, "--output", path)
        return path

    def test_viewers_leave_listings_to_operators(self):
        c = self.c
        self.define("shown")
        self.run_kedge("backup", "run", "shown", "--target", "nas")
        server, is_released, waiting = self.add_scripted_target("hung"), threading.Event(), []
        self.addCleanup(is_released.set)

        def hang(method, _name):
            waiting.append(method)
            is_released.wait()
            raise stores.Response(403, code="AccessDenied")
        server.hook = hang
        viewer, viewers = ("--context", self.context("viewer")), []

        def is_refused():
            """A listing gives up after 10 s, so a slow machine needs new ones."""
            viewers[:] = [thread for thread in viewers if thread.is_alive()]
            for _ in range(16 - len(viewers)):
                viewers.append(threading.Thread(target=c.command, kwargs={"check": False, "timeout": 300},
                                                args=(1, "backup", "ls", "--target", "hung", *viewer)))
                viewers[-1].start()
            return len(waiting) >= 12 and "too many" in c.command(1, "backup", "ls", "shown", *viewer,
                                                                  "--target", "nas", check=False).stderr
        c.wait_for(is_refused, 60, "viewers have used up their listings", poll=0.5)
        self.assertEqual(len(self.points("shown")), 1)
        is_released.set()
        for thread in viewers:
            thread.join()


class SplitDisks(test_backups.StoppedVms):
    slow = True
    nodes = 3

    def primaries(self, *volumes):
        return {disks.volume(self.c, None, name)["primary"] for name in volumes}

    def test_a_target_is_tested_as_it_was_just_applied(self):
        lines = self.run_kedge("get", "backup-target", "nas").replace("name: nas", "name: fresh").splitlines()
        target = "\n".join(line for line in lines if not line.startswith("key:"))
        for node in [1, 2, 3] * 4:
            self.c.apply(node, target)
            done = self.c.command(node, "backup-target", "test", "fresh", check=False)
            self.run_kedge("backup-target", "rm", "fresh")
            self.assertEqual(done.stderr, "")

    def test_a_target_that_the_nodes_do_not_share(self):
        c = self.c
        self.assertEqual([n["tested"] for n in c.kedge(2, "backup-target", "test", "nas")["nodes"]], [True] * 3)
        server, read = self.add_scripted_target("apart"), set()

        def show_only_to_its_writer(method, name):
            if method == "GET" and name.startswith(".probe/"):
                if name in read:
                    raise stores.Response(404, code="NoSuchKey")
                read.add(name)
        server.hook = show_only_to_its_writer
        self.assertRegex(self.refused("backup-target", "test", "apart"), "node n2: .*same storage")
        self.define("web")
        c.apply(1, "{kind: backup-policy, name: web, target: apart, vms: [web], include: [none]}")
        self.addCleanup(c.command, None, "backup-policy", "rm", "web")
        c.wait_for(lambda: ("backup-target-failing", "apart") in alerts(c) and self.summary("web")["problem"], 60,
                   "the leader reports it")
        server.reset()
        c.apply(1, self.run_kedge("get", "backup-target", "apart") + "description: repaired\n")
        c.wait_for(lambda: ("backup-target-failing", "apart") not in alerts(c), 60, "the alert has cleared")

    def test_a_node_that_dies_in_a_test_is_not_the_target(self):
        c = self.c
        server, reads = self.add_scripted_target("healthy"), []
        self.run_kedge("backup-target", "test", "healthy")
        leader = c.leader()
        victim = 2 if leader == 1 else 1

        def kill_the_first_to_be_asked(method, name):
            if method == "GET" and name.startswith(".probe/"):
                reads.append(name)
                if reads.count(name) == 2 and c.node(victim).is_running:
                    c.kill_node(victim)
                    reads.append("killed")

        def is_tested_again():
            self.assertNotIn("backup-target-failing", str(c.status(leader)["alerts"]))
            return set(reads) - set(reads[:reads.index("killed") + 1])

        server.hook = kill_the_first_to_be_asked
        c.command(leader, "backup-target", "set", "healthy", "description=changed")
        c.wait_for(is_tested_again, 90, "the test is repeated")
        server.reset()
        c.start(victim)

    def test_the_disks_of_a_stopped_vm_get_one_primary(self):
        c = self.c
        volume = "---\nkind: volume\nname: %s\nsize: 4MiB\nimage: noise\nreplicas: 2\nnodes: [%s, n3]\n"
        c.apply(1, volume % ("a", "n1") + volume % ("b", "n2"))
        c.wait_for(lambda: all(disks.is_whole(c, 1, v) and not disks.volume(c, 1, v)["filling"] for v in "ab"), 60,
                   "the volumes are in sync")
        self.assertEqual(self.primaries("a", "b"), {"n1", "n2"})
        c.apply(1, "kind: vm\nname: split\nmemory: 64MiB\nrun: false\n"
                   "disks: [{name: a, volume: a}, {name: b, volume: b}]\n")
        c.wait_for(lambda: self.primaries("a", "b") == {"n3"}, 30, "the node that has both disks is their primary")
        self.run_kedge("backup", "run", "split", "--target", "nas")
        self.assertEqual(self.dump(self.points("split")[0]), {"vda": self.image, "vdb": self.image})
        self.check_repository("split")

    def test_primaries_that_a_node_loss_has_split_unite_during_a_rollback(self):
        c = self.c
        server = self.add_scripted_target("bucket")
        c.apply(1, "kind: vm\nname: pair\nmemory: 64MiB\nrun: false\ndisks:\n"
                   "- {name: a, size: 4MiB, image: noise, replicas: 2, nodes: [n1, n2]}\n"
                   "- {name: b, size: 4MiB, image: noise, replicas: 2, nodes: [n1, n3]}\n")
        names = "pair.a", "pair.b"

        def are_in_sync():
            return all(len(disks.in_sync(c, None, name)) == 2 for name in names)
        self.run_kedge("snapshot", "create", "pair", "old", "--target", "bucket")
        is_holding, is_released = self.hold_restores(server, "pair.a")
        job = c.kedge(1, "snapshot", "rollback", "pair", "old", "--detach")["id"]
        c.wait_for(lambda: is_holding.is_set() and are_in_sync(), 60, "the rollback waits for its data")
        c.kill_node(1)
        c.wait_for(lambda: self.primaries(*names) == {"n2", "n3"}, 60, "the other replicas have taken over")
        c.start(1)
        c.wait_for(lambda: self.primaries(*names) == {"n1"}, 60, "the node that has both disks is their primary")
        self.assertTrue(disks.volume(c, None, "pair.a")["filling"])
        is_released.set()
        c.wait_for(lambda: c.command(None, "job", "show", job, "--wait", timeout=300), 120, "the job succeeds")
        c.wait_for(are_in_sync, 60, "the replicas are in sync again")
        self.assertEqual([self.content_of(c, name) for name in names], [self.image] * 2)
        self.check_repository("pair")


if __name__ == "__main__":
    harness.main()
