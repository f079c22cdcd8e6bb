#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Patch runs in tiny guests, with the real script and guest agent, and a stand-in for apt."""
import contextlib
import pathlib
import shutil
import subprocess
import time

import disks
import harness
import git_server
from key_servers import document

DISKS = "disks: [{name: root, size: 4MiB}, {name: state, size: 1MiB}]\n"


def guest_yaml(c, name, extra):
    text = c.with_agent(c.vm_yaml(name, cmdline=harness.CMDLINE + " kedge.pause=5", extra="networks: []\n" + extra))
    tree = pathlib.Path(c.root, "tree")
    for directory in ("bin", "var/log", "var/lib"):
        (tree / directory).mkdir(parents=True, exist_ok=True)
    for program in ("apt-get", "systemctl", "guest"):
        shutil.copy(pathlib.Path(__file__).with_name("stand_in.sh"), tree / "bin" / program)
    subprocess.run("find . | cpio --quiet -o -H newc >>../agent.img", shell=True, cwd=tree, check=True)
    return text


class Case(harness.ClusterCase):
    needs_linux = True
    deadline_s, poll_s = 240, 0.5

    def create(self, name, extra=DISKS):
        self.until(self.c.has_room, "the nodes have reported")
        self.c.apply(1, guest_yaml(self.c, name, extra))

    def sh(self, vm, script):
        return self.until(lambda: self.c.command(None, "vm", "exec", vm, "--", "sh", "-c", script),
                          script).stdout.strip()

    def patch(self, *args):
        done = self.c.command(None, "vm", "patch", "--soak", "1s", *args, check=False, timeout=600)
        return done.stderr.splitlines()[-1] if done.returncode else done.stdout.strip()

    def status(self, plan="manual"):
        return self.c.kedge(None, "patch-plan", "show", plan)["status"]

    def outcome(self, plan="manual"):
        self.until(lambda: self.status(plan)["state"] not in ("idle", "running"), "the run has ended")
        return self.status(plan)

    def snapshots(self, vm):
        return [point["snapshot"] for point in self.c.kedge(None, "snapshot", "ls", vm)["snapshots"]]

    def begin_slowly(self, vm, *args):
        self.sh(vm, "rm -f /installs /proceed; guest put installed old; guest put mode slow")
        self.assertEqual(self.patch(vm, "--no-wait", *args), "")
        self.sh(vm, "cat /installs")


class Runs(Case):
    slow = True
    nodes = 1

    @contextlib.contextmanager
    def kept_running_by_git(self, vm):
        with contextlib.closing(git_server.Repository()) as repo:
            repo.commit({"vm.yaml": self.c.command(1, "get", "vm", vm).stdout})
            self.c.apply(1, document("source", "git", url=repo.url, ca=repo.ca, signers=repo.signers, interval="1s",
                                     **{"correct-drift": True}))
            self.until(lambda: "synced" in self.c.command(1, "source", "ls").stdout, "git is applied")
            yield
            self.c.command(1, "source", "rm", "git")

    def test_a_run_and_its_failures(self):
        c, web = self.c, ("--label", "tier=web")
        self.create("a", DISKS + "labels: {tier: web}\n")
        self.create("b", DISKS + "labels: {tier: web}\n")
        c.apply(1, document("vm", "c", memory="64MiB", run=False, labels={"tier": "web"}))
        self.assertIn("because it is stopped", self.patch("c"))
        self.assertIn("VM 'typo' not found", self.patch("a", "typo"))
        self.assertIn("has these labels", self.patch("--label", "tier=typo"))
        self.assertRegex(self.patch(*web, "--dry-run"), "(?s)a will be patched.*without ha.check.*c will be skipped")
        self.assertEqual(c.kedge(1, "patch-plan", "ls")["resources"], [])

        self.sh("a", "guest put mode offline")
        self.assertIn("vm a: downloading updates: apt-get update: W: Failed to fetch ?[2J?<b>", self.patch(*web))
        self.assertEqual(self.status()["state"], "failed")

        self.sh("a", "guest put mode bad")
        self.sh("b", "guest put mode bad")
        with self.kept_running_by_git("a"):
            self.assertRegex(self.patch(*web, "--rollback", "--step-timeout", "3m"),
                             r"failed: shop.service; rolled back to before-patch-\w+; its agent responds again")
        self.assertEqual([self.sh(vm, "guest get installed") for vm in "ab"], ["", ""])
        self.assertEqual(self.status()["state"], "halted")
        self.assertIn("patch-failed", str(c.status()["alerts"]))

        first, discarded = self.snapshots("a")
        c.command(1, "snapshot", "create", "a", "before-patch-day")
        self.sh("a", "guest put mode reboot; touch /first-boot")
        self.sh("b", "guest put mode ''")
        self.assertEqual(self.patch(*web), "1 patched, 1 up to date, 1 skipped")
        self.assertEqual(self.sh("a", "ls /first-boot; guest get installed"), "reboot")
        *kept, newest = self.snapshots("a")
        self.assertEqual((kept, newest > first), ([discarded, "before-patch-day"], True))
        self.assertEqual(self.snapshots("b"), [])
        self.assertNotIn("patch-failed", str(c.status()["alerts"]))

        c.command(1, "vm", "clone", "a", "copy")
        self.assertIn("tier: web", c.command(1, "get", "vm", "copy").stdout)
        c.apply(1, document("patch-plan", "weekly", schedule=time.strftime("%a %H:%M", time.gmtime(time.time() - 7200)),
                            **{"match-labels": {"tier": "web"}}))
        c.command(1, "vm", "clone", "a", "second")
        self.assertNotIn("second", self.patch(*web, "--dry-run"))
        self.check_incomplete_updates()
        self.check_interventions()

    def check_incomplete_updates(self):
        c = self.c
        self.sh("b", "guest put mode held")
        self.assertEqual(self.patch("b", "--no-snapshot"), "0 patched, 0 up to date, 0 skipped, 1 incomplete")
        self.sh("a", "touch /run/reboot-required")
        c.command(1, "patch-plan", "set", "weekly", "reboot=never", "match-labels={}", "vms=[a, b]")
        done = c.command(1, "patch-plan", "run", "weekly", timeout=240)
        self.assertEqual(done.stdout, "0 patched, 0 up to date, 0 skipped, 2 incomplete\n")
        self.assertIn("vm a: a reboot is required", done.stderr)
        self.assertIn("apt holds back libc6 libshop", c.command(1, "events").stdout)
        self.assertEqual([alert["object"] for alert in c.alerts_with("patch-incomplete")],
                         ["weekly"])
        c.command(1, "patch-plan", "cancel", "weekly")
        self.assertNotIn("patch-incomplete", str(c.status()["alerts"]))

    def check_interventions(self):
        c = self.c
        self.begin_slowly("a", "--rollback")
        self.assertIn("already running", self.patch("b"))
        c.command(1, "vm", "isolate", "a")
        self.assertIn("the VM was isolated; its snapshot is", self.outcome()["error"])
        self.assertIn("because it is isolated", self.patch("a"))
        c.command(1, "patch-plan", "cancel", "manual")
        self.assertNotIn("patch-failed", str(c.status()["alerts"]))
        self.begin_slowly("b", "--no-snapshot")
        c.delete("b")
        self.assertIn("the VM was deleted", self.outcome()["error"])

    def test_members_of_sets_are_skipped(self):
        template = {"memory": "64MiB", "networks": [], "disks": [{"name": "root", "size": "1MiB"}]}
        self.c.apply(1, document("vm-set", "pool", count=1, template=template))
        self.addCleanup(self.c.command, 1, "vm-set", "rm", "pool", "--yes")
        self.until(lambda: "a member of a VM set" in self.patch("--label", "vm-set=pool", "--dry-run"), "it is skipped")

    def test_projects_and_roles(self):
        def patch_as(role, *args):
            return c.command(1, "--context", c.root + "/" + role, "vm", "patch", *args, "--dry-run", check=False)

        c = self.c
        c.apply(1, document("project", "shop") + "".join(
            document("vm", "of-" + project, project=project, memory="64MiB", run=False, labels={"os": "debian"})
            for project in ("shop", "default")))
        for role in ("operator", "viewer"):
            c.command(1, "cert", "issue", role, "--output", c.root + "/" + role, "--role", role, "--project", "shop")
        self.assertEqual(patch_as("operator", "--label", "os=debian").stdout,
                         "vm of-shop will be skipped, because it is stopped\n")
        self.assertIn("VM 'of-default' not found", patch_as("operator", "of-default").stderr)
        self.assertEqual(patch_as("viewer", "of-shop").returncode, 6)


class Restarts(Case):
    slow = True
    nodes = 1

    def test_a_failing_check_waits_for_the_installation(self):
        c, log = self.c, pathlib.Path(self.c.node(1).log)
        self.create("a")
        self.begin_slowly("a", "--no-snapshot")
        stop_agent = "(sleep 2; kill -STOP $PPID) </dev/null >/dev/null 2>&1 &"
        c.command(1, "vm", "exec", "a", "--", "sh", "-c", stop_agent, check=False, timeout=240)
        self.create("a", DISKS + "ha: {check: {type: agent, interval: 1s, timeout: 1s, failures: 1, start-period: 1s}}")
        self.until(lambda: "health check failure" in log.read_text(), "the check fails")
        c.holds_for(lambda: "health check failed" not in log.read_text(), 3, "the VM is not restarted")
        c.command(1, "patch-plan", "cancel", "manual")
        self.until(lambda: "health check failed" in log.read_text(), "it is restarted")

    def test_a_rollback_without_its_snapshot_stops_nothing(self):
        self.create("b")
        self.begin_slowly("b", "--rollback")
        self.c.command(1, "snapshot", "rm", "b", self.snapshots("b")[0], "--yes")
        self.sh("b", "guest put mode bad; touch /proceed")
        self.assertIn("not rolled back: the snapshot", self.outcome()["error"])
        self.assertEqual(self.sh("b", "cat /installs; true"), "install")


class Faults(Case):
    slow = True

    def test_a_new_leader_a_migration_and_a_failover(self):
        c = self.c
        c.apply(1, document("project", "shop"))
        self.create("a", DISKS + "project: shop\n")
        self.begin_slowly("a")
        c.command(None, "vm", "move", "a", timeout=240)
        if c.runs_on("a") == c.leader():
            c.command(None, "vm", "move", "a", timeout=240)
        leader = c.leader()
        c.kill(leader)
        self.until(lambda: c.leader_of([n for n in (1, 2, 3) if n != leader]), "another node leads")
        c.start(leader)
        self.sh("a", "touch /proceed")
        self.assertEqual(self.outcome("manual-shop")["state"], "done")
        self.assertEqual(self.sh("a", "cat /installs"), "install")

        self.begin_slowly("a")
        snapshot = self.snapshots("a")[-1]
        self.until(lambda: all(disks.is_whole(c, 1, name) for name in ("a.root", "a.state")), "it can fail over")
        c.kill_node(self.until(lambda: c.runs_on("a"), "it runs"))
        self.sh("a", "touch /proceed")
        self.assertIsNone(self.outcome("manual-shop")["error"])
        self.assertEqual((self.sh("a", "guest get installed"), self.snapshots("a")), ("slow", [snapshot]))


class Schedule(Case):
    slow = True
    nodes = 1

    def test_a_halted_plan_waits_and_a_failed_one_does_not(self):
        for name, extra in (("bad", DISKS), ("diskless", "")):
            self.create(name, extra + "labels: {patch: %s}\n" % name)
            self.sh(name, "guest put mode bad")
        times = ",".join(time.strftime("%H:%M", time.gmtime(time.time() + 60 * i)) for i in range(12))
        for name in ("bad", "diskless"):
            self.c.apply(1, document("patch-plan", name, schedule=times, soak="1s",
                                     **{"match-labels": {"patch": name}}))
        halted, failed = self.outcome("bad"), self.outcome("diskless")
        self.assertEqual((halted["state"], self.sh("bad", "guest get installed")), ("halted", "bad"))
        self.assertIn("taking a snapshot", failed["error"])
        self.assertEqual(self.sh("diskless", "guest get installed"), "")
        self.until(lambda: self.status("diskless")["started"] > failed["started"], "it runs again")
        self.assertEqual(self.status("bad"), halted)


if __name__ == "__main__":
    harness.main()
