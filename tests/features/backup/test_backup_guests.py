#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Backups of running guests. Stock restic, the guest's console and the replicas' files are the witnesses."""
import datetime
import glob
import json
import os
import shutil
import signal
import threading
import time

import disks
import harness
import processes
import test_backups
from disks import guest_log
from test_backups import MIB

MARKER = 1100 * guest_log.BLOCK  # behind the ring; the guest writes it once


class Timeline(threading.Thread):
    """Samples the last line that a guest has acknowledged, as (time before, line, time after)."""

    def __init__(self, cluster, vm):
        super().__init__(daemon=True)
        self.cluster, self.vm = cluster, vm
        self.samples, self.is_over = [], threading.Event()
        self.start()

    def written(self):
        return max(disks.last_written(self.cluster, self.vm, node.number) for node in self.cluster.nodes)

    def run(self):
        while not self.is_over.wait(0.2):
            self.samples.append((time.time(), self.written(), time.time()))


class WithGuests(test_backups.Backups):
    slow = True
    needs_linux = True
    nodes = 3

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.add_target()

    def two_disk_vm(self, name):
        """The guest writes each line to vda, then to vdb, and then acknowledges it."""
        c = self.c
        write = 'if dd if=/line of="$disk" bs=4096 seek=$((n % 1024)) conv=notrunc,sync,fsync 2>/dev/null'
        marker = "[ $n != 0 ] || echo intact | dd of=/dev/vda bs=1 seek=%d conv=notrunc,fsync 2>/dev/null\n" % MARKER
        init = test_backups.guest_init(("disk=/dev/vda", "disk=/dev/vdb"), ("n=${n:-0}\n", "n=${n:-0}\n" + marker),
                                       (write, write.replace('"$disk"', "/dev/vda") + " &&" + write[2:]))
        shutil.copy(harness.GUEST + "/initrd.img", c.root + "/two.img")
        test_backups.append_files(c.root + "/two.img", init=init)
        text = c.vm_yaml(name, extra="networks: []\ndisks: [{name: a, size: 5MiB, replicas: 3}, "
                                     "{name: b, size: 5MiB, replicas: 3}]\n")
        return text.replace(harness.GUEST + "/initrd.img", c.root + "/two.img")

    def lines_of(self, content):
        with open(self.c.root + "/ring", "wb") as f:
            f.write(content)
        return guest_log.log_on(self.c.root + "/ring")

    def wait_in_sync(self, vm):
        self.c.wait_for(lambda: all(disks.is_whole(self.c, None, "%s.%s" % (vm, d)) for d in "ab"), 90,
                        "all replicas are in sync")

    def check_point(self, point, timeline, told):
        content = self.dump(point)
        a, b = self.lines_of(content["vda"]), self.lines_of(content["vdb"])
        newest = max(a, default=0)
        self.assertIn(newest - max(b, default=0), (0, 1), "the disks show different instants")
        self.assertEqual({n: a.get(n) for n in b if n > newest - guest_log.RING},
                         {n: b[n] for n in b if n > newest - guest_log.RING})
        acknowledged = max((n for _, n, after in timeline.samples if after <= self.time_of(point)), default=0)
        guest_log.check(b, [t for t in told if t.n <= acknowledged])
        for _, begun in [bound for bound in self.bounds if bound[0] >= self.time_of(point)][:1]:
            for lines, limit in zip((a, b), begun):
                self.assertLessEqual(max(lines, default=0), limit, "the point has writes that began after its mark")
        return content

    @staticmethod
    def time_of(point):
        return datetime.datetime.fromisoformat(point["time"].replace("Z", "+00:00")).timestamp()

    def backup_process(self, i):
        """kedge-backup has no arguments, so it is found as a child of kedged."""
        agent = self.c.agent(i)
        for process in filter(None, map(processes.look_at, processes.pids())):
            is_backup = process.argv and process.argv[0].endswith("/kedge-backup")
            if is_backup and int(processes.stat_fields(process.pid)[1]) == agent:
                return process.pid
        return None

    @staticmethod
    def descriptors(pid):
        """{link: path} of the open files of @pid."""
        found = {}
        for path in glob.glob("/proc/%d/fd/*" % pid):
            try:
                found[os.readlink(path)] = path
            except OSError:
                pass
        return found

    def has_views(self, pid):
        """kedged's channel, and a view of each disk."""
        return sum(link.startswith("socket:") for link in self.descriptors(pid)) >= 3

    def newest_line(self, path):
        try:
            return max(guest_log.log_on(path))
        except (ValueError, guest_log.LogError):  # the guest is writing that block
            return None

    def try_to_hold(self):
        c = self.c
        owner = c.wait_for(lambda: c.runs_on("till"), 90, "the guest runs")
        paths = [disks.data(c, owner, "till." + d) for d in "ab"]
        pid = c.wait_for(lambda: self.backup_process(owner), 60, "a backup runs", poll=0.01)
        while not self.has_views(pid):
            if processes.state(pid) in processes.GONE:
                return None
            time.sleep(0.0005)
        processes.send(pid, signal.SIGSTOP)
        now = time.time()
        begun = [c.wait_for(lambda p=path: self.newest_line(p), 30, "the replica can be read") for path in paths]
        if not self.has_views(pid):
            processes.send(pid, signal.SIGCONT)
            return None
        self.bounds.append((now, begun))
        return owner, pid

    def hold_backup(self, timeline):
        """Stops a backup just after its mark, and lets the guest write on. A write that has not reached the primary's
        file by then began after the mark; self.bounds records those that have."""
        owner, pid = self.c.wait_for(self.try_to_hold, 120, "a backup is stopped before it has read its views")
        self.c.wait_for(lambda: timeline.written() > self.bounds[-1][1][0] + 4, 60, "the guest writes meanwhile")
        return owner, pid

    def newest_time(self):
        return self.time_of({"time": self.summary("till")["newest"]})

    def take_held_point(self, timeline):
        """Returns the time of a point whose backup was held."""
        def attempt():
            _, pid = self.hold_backup(timeline)
            before = self.newest_time()
            processes.send(pid, signal.SIGCONT)
            self.c.wait_for(lambda: self.newest_time() > before, 120, "a new point follows", poll=0.1)
            return next((t for t in map(self.time_of, self.points("till")) if before < t <= self.bounds[-1][0]), None)
        return self.c.wait_for(attempt, 120, "a held backup succeeds")

    def set_marker(self, node, text):
        with open(disks.data(self.c, node, "till.a"), "r+b") as f:
            os.pwrite(f.fileno(), text, MARKER)

    def faults(self, rotten):
        """Each is called while a backup is held. The marker is damaged on the node @rotten."""
        c = self.c

        def scrub(_owner, _pid):
            def repairs():
                c.command(None, "volume", "verify", "till.a", check=False, timeout=300)
                with open(disks.data(c, rotten, "till.a"), "rb") as f:
                    return os.pread(f.fileno(), 6, MARKER) == b"intact"
            self.set_marker(rotten, b"rotten")
            c.wait_for(repairs, 120, "the block is repaired", poll=0.5)

        def resync(owner, _pid):
            other = c.node(owner % 3 + 1)
            c.kill_node(other.number)
            c.wait_for(lambda: other.name not in disks.in_sync(c, owner, "till.a"), 60, "the replica is out of sync")
            c.start(other.number)

        def kill_backup(_owner, pid):
            processes.send(pid, signal.SIGKILL)

        def kill_agent(owner, _pid):
            c.kill(owner)
            c.start(owner)

        def kill_engine(owner, _pid):
            c.kill(owner, "kedge-vol")

        def kill_guard(owner, _pid):
            c.kill(owner, "kedge-guard")

        def fail_over(owner, _pid):
            self.wait_in_sync("till")
            c.kill_node(owner)
            c.wait_for(lambda: c.runs_on("till", but=[owner]), 90, "the guest runs elsewhere")
            c.start(owner)

        def migrate(owner, _pid):
            c.wait_formed()
            self.wait_in_sync("till")
            c.wait_for(lambda: c.command(None, "vm", "move", "till", "--to", "n%d" % (owner % 3 + 1), timeout=300), 120,
                       "the guest has moved")

        return scrub, resync, kill_backup, kill_agent, kill_engine, kill_guard, fail_over, migrate

    def test_every_point_is_one_instant(self):
        c = self.c
        c.apply(1, self.two_disk_vm("till"))
        timeline, self.bounds, held = Timeline(c, "till"), [], []
        self.addCleanup(timeline.is_over.set)
        c.wait_for(timeline.written, 120, "the guest writes")
        self.wait_in_sync("till")
        rotten = disks.volume(c, None, "till.a")["primary"]
        self.set_marker(rotten, b"rotten")
        self.run_kedge("snapshot", "create", "till", "early", "--target", "nas")
        c.apply(1, "kind: backup-policy\nname: often\ntarget: nas\nvms: [till]\ninterval: 2s\ninclude: [none]\n")
        for fault in self.faults(rotten):
            owner, pid = self.hold_backup(timeline)
            fault(owner, pid)
            processes.send(pid, signal.SIGCONT)
            held.append(self.take_held_point(timeline))
        c.command(None, "backup-policy", "rm", "often")
        self.run_kedge("backup", "run", "till")
        self.assertIn("must be stopped", self.refused("snapshot", "rollback", "till", "early"))
        c.command(None, "vm", "kill", "till")
        c.wait_for(lambda: c.vm(None, "till")["state"] == "stopped", 60, "the VM has stopped")

        points = self.points("till")
        told = [t for node in c.nodes for t in disks.told(c, "till", node.number)]
        sampled = set(range(0, len(points), len(points) // 20 + 1)) | {len(points) - 1}
        sampled |= {i for i, point in enumerate(points) if self.time_of(point) in held}
        contents = [self.check_point(points[i], timeline, told) for i in sorted(sampled)]
        self.assertEqual({content["vda"][MARKER:MARKER + 6] for content in contents}, {b"intact"}, "P9")
        self.assertLess(max(p["added_bytes"] for p in points[1:]), 6 * MIB, "the kernel was sent again")
        self.run_kedge("restore", "till", "--as", "copy")
        self.assertEqual([self.content_of(c, "copy." + d) for d in "ab"], [contents[-1]["vda"], contents[-1]["vdb"]])
        self.check_rollback(contents[0])
        self.check_repository("till")

    def check_rollback(self, early):
        c = self.c
        last = self.content_of(c, "till.b")
        self.run_kedge("snapshot", "rollback", "till", "early")
        safety = c.kedge(None, "snapshot", "ls", "till")["snapshots"][-1]
        self.assertEqual(self.dump(safety)["vdb"], last)
        self.run_kedge("backup", "run", "till")
        self.assertEqual(self.dump(self.points("till")[-1]), early)
        c.command(None, "vm", "start", "till")
        owner = c.wait_for(lambda: c.runs_on("till"), 90, "the guest runs")
        boot = c.snapshot("till", owner)[0][1]
        found = c.wait_for(lambda: next(t for t in disks.told(c, "till", owner) if (t.boot, t.what) == (boot, "found")),
                           90, "the guest has read its disk")
        self.assertEqual(found.n, max(self.lines_of(early["vdb"])))
        c.command(None, "vm", "kill", "till")

    def agent_runs(self, vm):
        return self.c.command(None, "vm", "exec", vm, "--", "/bin/true")

    def test_drills(self):
        c = self.c
        c.apply(1, c.with_agent(c.vm_yaml("shop", extra="networks: []\ndisks: [{name: root, size: 5MiB}]\n")))
        c.wait_for(lambda: self.agent_runs("shop"), 120, "the guest agent responds", poll=0.3)
        self.run_kedge("backup", "run", "shop")
        c.delete("shop")
        c.command(None, "volume", "rm", "shop.root")
        c.apply(1, "{kind: policy, name: rule, effect: deny, conditions: [{field: spec.rng, equals: true}]}")
        self.run_kedge("backup", "drill", "shop")
        first = self.summary("shop")["drill"]
        self.assertGreater(min(first["restore_ms"], first["boot_ms"]), 0)

        c.wait_for(lambda: disks.volume(c, None, "shop.root") is None, 60, "the volume is deleted")
        self.assertIn("policy 'rule' denies", self.refused("restore", "shop"))
        c.apply(1, "{kind: policy, name: rule, conditions: [{field: status.backup_age_sec, at-most: 1h},"
                   " {field: status.drill_age_sec, at-most: 1h}]}")
        self.run_kedge("restore", "shop")
        self.assertIn('"shop","default","passed"', self.run_kedge("compliance", "report", "--csv"))
        c.command(None, "policy", "rm", "rule")
        self.assertIn("run: true", self.run_kedge("get", "vm", "shop"))
        c.command(None, "vm", "kill", "shop")
        policy = "kind: backup-policy\nname: drills\ntarget: nas\nvms: [shop]\ndrill: {interval: 30d, console: %s}\n"
        c.apply(1, policy % "never printed, timeout: 1s")
        c.wait_for(lambda: self.summary("shop")["scheduled"], 30, "the policy applies")
        self.assertIn("within 1 s", self.refused("backup", "drill", "shop"))
        self.assertEqual(self.summary("shop")["drill"], first)

        self.run_kedge("vm", "clone", "shop@latest", "branch")
        self.run_kedge("backup", "run", "branch")  # a policy would wait one interval for the first point of a copy
        c.apply(1, policy.replace("[shop]", "[branch]") % "count=1")
        c.wait_for(lambda: self.summary("branch")["drill"], 180, "the scheduled drill has passed", poll=0.3)
        c.command(None, "backup-policy", "rm", "drills")
        c.wait_for(lambda: "drill-" not in json.dumps([c.kedge(None, "vm", "ls"), c.kedge(None, "volume", "ls")]), 60,
                   "the drills have removed their VMs")
        self.assertIn("drill passed", self.run_kedge("events", "--limit", "1000"))
        self.check_repository("shop")


if __name__ == "__main__":
    harness.main()
