#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Freezing through the real qemu-guest-agent, with a mounted ext4 file system. e2fsprogs is the witness.

The guest has Debian's kernel, so it also serves to test suspend to RAM.
"""
import concurrent.futures
import os
import pathlib
import signal
import subprocess

import harness
import test_backups
from test_backups import alerts

# The agent runs this before a freeze and after a thaw. The test can hold it up once, until the disk grows,
# or make it fail.
HOOK = """#!/bin/sh
size=$(cat /sys/block/vda/size)
echo "hook=$1" >/dev/ttyS0
[ ! -e /refuse ] || exit 1
if rm "/hold-$1"; then
    while [ "$(cat /sys/block/vda/size)" = "$size" ]; do sleep 0.2; done
fi
"""


class Freeze(test_backups.Backups):
    slow = True
    nodes = 1
    size_mib = 8

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.add_target()
        c = cls.cluster
        subprocess.run(["mkfs.ext4", "-q", "-F", c.root + "/ext4", "8M"], stdout=subprocess.DEVNULL, check=True)
        c.command(1, "image", "add", "ext4", c.root + "/ext4")
        disk = "networks: []\ndisks: [{name: root, size: 8MiB, image: ext4}]\n"
        # SeaBIOS loses the ACPI timer in a suspend. The TSC stands in for kvm-clock, which an emulated guest lacks.
        text = c.vm_yaml("db", cmdline=harness.CMDLINE + " tsc=reliable", extra=disk, guest=harness.DEMO_GUEST)
        cls.text = c.with_agent(text, harness.DEMO_GUEST)
        init = test_backups.guest_init(("\twrite_log &\n", ""), ("qemu-ga -m", "qemu-ga -F/hook -m"))
        test_backups.append_files(c.root + "/agent.img", init=init, hook=HOOK)
        c.apply(1, cls.text)
        mount = "mkdir -p /mnt && { grep -q /mnt /proc/mounts || mount -t ext4 /dev/vda /mnt; }"
        c.wait_for(lambda: cls.in_guest(mount), 120, "the guest has mounted its disk", poll=0.3)

    @classmethod
    def in_guest(cls, script):
        return cls.cluster.command(1, "vm", "exec", "db", "--", "/bin/sh", "-c", script)

    def until_done(self, script):
        """The agent refuses commands while the guest is frozen."""
        self.c.wait_for(lambda: self.in_guest(script), 60, "the guest runs: " + script, poll=0.3)

    def hooks(self, word):
        with open(self.c.node(1).dir + "/console/db.log", "rb") as f:
            return f.read().count(b"hook=" + word.encode())

    def release_hook(self):
        type(self).size_mib += 1
        self.c.wait_for(lambda: self.c.apply(1, self.text.replace("size: 8MiB", "size: %dMiB" % self.size_mib)), 60,
                        "the disk grows")

    def start_backup(self, flag):
        """Returns the job once the hook has run that @flag names, such as hold-freeze."""
        word = flag.split("-")[1]
        self.until_done("touch /" + flag)
        before = self.hooks(word)

        def reaches_hook():
            job = self.c.kedge(1, "backup", "run", "db", "--detach")["id"]
            self.c.wait_for(lambda: self.hooks(word) > before or self.has_succeeded(job), 60, "the hook runs")
            return self.hooks(word) > before and job
        return self.c.wait_for(reaches_hook, 120, "the agent responds in time")

    def has_succeeded(self, job):
        return self.c.kedge(1, "job", "show", job)["job"]["state"] == "succeeded"

    def assert_recovers(self, job):
        self.c.wait_for(lambda: self.has_succeeded(job), 120, "the backup succeeds", poll=0.3)
        self.until_done("date >/mnt/thawed && sync")
        self.c.wait_for(lambda: not os.path.exists(self.c.node(1).dir + "/run/frozen-db"), 60, "the freeze is over")
        self.check_repository("db")

    def inspect(self, point, request):
        with open(self.c.root + "/point", "wb") as f:
            f.write(self.dump(point)["vda"])
        return subprocess.run(["debugfs", "-c", "-R", request, self.c.root + "/point"], capture_output=True, text=True,
                              check=True).stdout

    def test_a_frozen_point_has_a_clean_file_system(self):
        self.until_done("echo unsynced >/mnt/file")
        self.run_kedge("backup", "run", "db", "--crash-consistent")
        self.assertIn("needs_recovery", self.inspect(self.points("db")[-1], "features"))

        def frozen_point():
            self.run_kedge("backup", "run", "db")
            point = self.points("db")[-1]
            return point["frozen"] and point
        point = self.c.wait_for(frozen_point, 120, "the agent freezes the guest in time")
        self.assertNotIn("needs_recovery", self.inspect(point, "features"))
        self.assertEqual(self.inspect(point, "cat /file"), "unsynced\n")
        subprocess.run(["e2fsck", "-f", "-n", self.c.root + "/point"], capture_output=True, check=True)
        self.until_done("date >/mnt/thawed && sync")
        self.check_repository("db")

    def test_policies_freeze_unless_they_say_otherwise(self):
        """Earlier releases stored `freeze: false` for every policy that omitted the field."""
        c = self.c
        self.until_done("true")
        cases = {"interval: 1h, freeze: false": True, "interval: 1h, crash-consistent: true": False,
                 "interval: 2s": False, "interval: 2s, freeze: true": True}
        for i, (fields, is_frozen) in enumerate(cases.items()):
            with self.subTest(fields):
                target = f"t{i}"  # the first point on a target is due immediately
                os.mkdir(f"{c.root}/{target}")
                c.apply(1, f"{{kind: backup-target, name: {target}, type: directory, path: {c.root}/{target}}}\n---\n"
                           f"{{kind: backup-policy, name: p, target: {target}, vms: [db], {fields}}}")
                try:
                    points = c.wait_for(lambda t=target: c.kedge(1, "backup", "ls", "db", "--target", t)["points"],
                                        120, "the policy has taken a point", poll=0.5)
                finally:
                    c.command(1, "backup", "key", "export", target)
                    c.command(1, "backup-policy", "rm", "p")
                    c.wait_for(lambda t=target: c.command(1, "backup-target", "rm", t), 60, "the target is deleted")
                self.assertEqual((points[0]["frozen"], points[0]["freeze_failed"]), (is_frozen, False))
        self.assertIn("exclude each other", self.refused("backup", "run", "db", "--freeze", "--crash-consistent"))

    def test_a_failure_is_shown_and_becomes_an_alert_if_it_persists(self):
        c = self.c
        c.apply(1, "{kind: backup-policy, name: snapshots, target: builtin, vms: [db], interval: 1d}")
        self.addCleanup(c.command, 1, "backup-policy", "rm", "snapshots")
        c.wait_for(lambda: c.kedge(1, "snapshot", "ls", "db")["snapshots"], 120, "the policy has taken a snapshot")

        def state():
            return [row for row in c.command(1, "backup", "ls").stdout.splitlines() if "at risk: the freeze" in row]
        self.until_done("touch /refuse")
        self.addCleanup(self.until_done, "rm -f /refuse")
        self.assertIn("the freeze failed", c.kedge(1, "snapshot", "create", "db", "first")["warning"])
        self.assertEqual(state(), [])
        self.assertIn("the freeze failed", c.kedge(1, "snapshot", "create", "db", "second")["warning"])
        c.wait_for(lambda: ("backup-at-risk", "db") in alerts(c), 60, "the alert is raised", poll=0.3)
        self.assertEqual(len(state()), 1)
        self.until_done("rm /refuse")
        self.assertNotIn("warning", c.kedge(1, "snapshot", "create", "db", "third"))
        c.wait_for(lambda: ("backup-at-risk", "db") not in alerts(c), 60, "the alert has cleared", poll=0.3)
        snapshots = c.kedge(1, "snapshot", "ls", "db")["snapshots"]
        self.assertEqual([(p["frozen"], p["freeze_failed"]) for p in snapshots[-3:]],
                         [(False, True), (False, True), (True, False)])

    def test_commands_continue_during_freezes(self):
        """The agent would refuse a poll of the command while it is frozen."""
        self.until_done("true")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            backups = pool.submit(lambda: [self.c.kedge(1, "backup", "run", "db") for _ in range(4)])
            while not backups.done():
                self.in_guest("date >/mnt/busy")
        self.assertTrue(any(point["frozen"] for point in self.points("db")[-len(backups.result()):]))

    def test_a_failing_thaw_is_an_alert(self):
        alert = ("backup-thaw-failing", "db")
        job = self.start_backup("hold-thaw")
        self.c.wait_for(lambda: alert in alerts(self.c), 60, "the alert is raised", poll=0.3)
        self.release_hook()
        self.c.wait_for(lambda: alert not in alerts(self.c), 60, "the alert has cleared", poll=0.3)
        self.assert_recovers(job)

    def test_the_next_kedged_thaws(self):
        job = self.start_backup("hold-freeze")
        self.c.kill(1)
        self.c.start(1)
        self.release_hook()
        self.assert_recovers(job)

    def test_a_stopping_kedged_keeps_its_lease_until_the_thaw(self):
        c = self.c
        job = self.start_backup("hold-freeze")
        before, pid = self.hooks("thaw"), c.qemu("db", 1).pid
        c.signal(1, "kedged", signal.SIGTERM)
        c.holds_for(lambda: c.node(1).is_running, 6, "kedged waits for the guest")
        self.release_hook()  # needs a working kedged, and a guest that has a lease
        c.node(1).kedged.wait(60)
        self.assertGreater(self.hooks("thaw"), before)
        c.start(1)
        self.assert_recovers(job)
        self.assertEqual(c.qemu("db", 1).pid, pid)

    def test_a_suspended_guest_is_woken(self):
        c, pid = self.c, self.c.qemu("db", 1).pid
        self.until_done("(sleep 1; echo mem >/sys/power/state && /hook awake) >/dev/null 2>&1 &")
        c.wait_for(lambda: self.hooks("awake"), 90, "the guest continues")
        c.wait_for(lambda: "vm db: woken" in pathlib.Path(c.node(1).log).read_text(), 30, "it is logged")
        self.until_done("date >/mnt/awake && sync")
        self.assertEqual(c.qemu("db", 1).pid, pid)


if __name__ == "__main__":
    harness.main()
