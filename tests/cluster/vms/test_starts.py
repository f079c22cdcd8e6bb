#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every start ends, and a VM leaves a node that cannot run it (L64 to L68)."""
import json
import os
import pathlib
import signal
import stat
import subprocess
import time

import disks
import harness
import life_faults
import processes

TOLERANT = "Any one node may fail."
DEADLINE = 60


class Case(harness.ClusterCase):
    def setUp(self):
        super().setUp()
        self.c.wait_for(lambda: all(n["available"] for n in self.c.kedge(1, "capacity")["nodes"]), DEADLINE,
                        "all nodes can run VMs")

    def define(self, vm, nodes, extra=""):
        """It is stopped, and will start on the first of @nodes."""
        disk = f"disks: [{{name: root, size: 4MiB, replicas: {len(nodes.split())}, nodes: [{nodes}]}}]\n"
        self.c.apply(1, self.c.vm_yaml(vm, run=False, memory="32MiB", extra=disk + extra), True, "--wait")
        self.c.command(1, "volume", "wait-sync", vm + ".root")
        self.addCleanup(self.c.delete, vm)

    def libvirt_log(self, vm, i):
        """libvirt opens it before it creates QEMU."""
        path = pathlib.Path(self.c.node(i).dir, "libvirt/log/qemu", vm + ".log")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        return path

    def wait_runs(self, vm, seconds=DEADLINE):
        return self.c.wait_for(lambda: self.c.runs_on(vm), seconds, vm + " runs")

    def blamed(self):
        return [a["object"] for a in self.c.alerts_with("node-fails-vms")]

    def start_in_hung_libvirt(self, vm):
        """Returns the pipe for which libvirt waits."""
        c, pipe = self.c, self.libvirt_log(vm, 1)
        os.mkfifo(pipe)
        c.command(1, "vm", "start", vm)
        c.wait_for(lambda: any(path.read_text() in ("wait_for_partner", "fifo_open", "pipe_wait") for path
                               in pathlib.Path(f"/proc/{c.agent(1)}/task").glob("*/wchan")), DEADLINE, "libvirt hangs")
        return pipe

    def start_hung(self, vm):
        """Returns the QEMU, which was stopped before libvirt could talk to it."""
        c = self.c
        for _ in range(10):
            c.command(1, "vm", "start", vm)
            end = time.monotonic() + DEADLINE
            while not (pids := set(life_faults.qemu_pids(c.node(1))) & {q.pid for q in c.qemus(vm)}):
                self.assertLess(time.monotonic(), end)
            pid = pids.pop()
            processes.send(pid, signal.SIGSTOP)
            if not life_faults.has_vcpu(pid):
                return pid
            c.command(1, "vm", "kill", vm, "--wait")
        return self.fail("QEMU was always too fast")


class BrokenNodes(Case):
    slow = True

    def test_a_vm_leaves_and_its_node_is_not_relied_on(self):
        c = self.c
        self.define("till", "n1, n2")
        obstacle = self.libvirt_log("till", 1)
        obstacle.mkdir()
        c.command(1, "vm", "start", "till")
        self.assertEqual(self.wait_runs("till"), 2)
        c.wait_for(lambda: self.blamed() == ["n1"], DEADLINE, "an alert names n1")
        c.wait_for(lambda: "If node n2 fails, vm till stops" in c.status(1)["may_fail"], DEADLINE, "status says so")
        self.assertRegex(c.command(1, "capacity").stdout, r"(?s)n1 +- +failing.*N\+1: no")
        self.assertRegex(c.command(1, "vm", "explain", "till").stdout, "n1 .*a failover tries it last")
        c.command(1, "volume", "create", "new", "--size", "4MiB", "--replicas", "2", "--wait")
        self.assertCountEqual([r["node"] for r in disks.volume(c, 1, "new")["replicas"]], ["n2", "n3"])
        c.command(1, "volume", "rm", "new")
        leader = c.wait_for(c.leader, DEADLINE, "there is a leader")
        c.kill(leader)
        c.start(leader)
        c.wait_for(lambda: self.blamed() == ["n1"], DEADLINE, "the alert outlives the leader")
        obstacle.rmdir()
        c.wait_for(lambda: c.command(1, "vm", "move", "till", "--to", "n1"), DEADLINE, "the remedy works")
        c.wait_for(lambda: not self.blamed() and c.status(1)["may_fail"] == TOLERANT, DEADLINE, "n1 is trusted again")

    def test_a_vm_that_fails_everywhere_blames_no_node(self):
        c = self.c
        self.define("bad", "n1, n2")
        obstacles = [self.libvirt_log("bad", i) for i in (1, 2)]
        for obstacle in obstacles:
            obstacle.mkdir()
        c.command(1, "vm", "start", "bad")
        c.wait_for(lambda: (vm := c.vm(1, "bad"))["fails"] >= 4 and "retrying in" in vm["reason"], DEADLINE,
                   "it backs off")
        self.assertIn("placed on n2", c.command(1, "events", "vm/bad").stdout)
        for obstacle in obstacles:
            obstacle.rmdir()
        self.wait_runs("bad")
        c.holds_for(lambda: not self.blamed(), 5, "no node is blamed")


class HungStarts(Case):
    nodes = 1

    def test_kill_ends_a_hung_qemu(self):
        self.define("hung", "n1")
        pid = self.start_hung("hung")
        self.c.command(1, "vm", "kill", "hung", "--wait")
        self.c.wait_for(lambda: processes.has_ended(pid), DEADLINE, "QEMU has exited")
        self.c.command(1, "vm", "start", "hung")
        self.wait_runs("hung")

    def test_kill_does_not_need_libvirt(self):
        c = self.c
        self.define("stuck", "n1")
        pipe = self.start_in_hung_libvirt("stuck")
        c.command(1, "vm", "kill", "stuck", "--wait")
        self.assertEqual(c.vm(1, "stuck")["state"], "stopped")
        self.addCleanup(os.close, os.open(pipe, os.O_RDWR))
        pipe.unlink()
        c.command(1, "vm", "start", "stuck")
        self.wait_runs("stuck")
        self.assertEqual(c.qemus("stuck", prepared=True), [])

    def test_a_power_cut_is_named_and_leaves_nothing(self):
        c, directory = self.c, pathlib.Path(self.c.node(1).dir)
        c.create("cut", memory="32MiB")
        (directory / "run/other.prepared").symlink_to(".")
        c.kill_node(1)
        uuid = "01234567-89ab-4def-8123-456789abcdef"
        for name in uuid + ".sock.ga.sock", uuid[:20] + "-0123456789ab":  # of a guest agent, in a long directory
            os.mknod(directory / "console" / name, stat.S_IFSOCK)
        harness.remove_pages(c.root)
        c.start(1)
        self.wait_runs("cut")
        self.assertIn("its node lost power", c.command(1, "events", "vm/cut").stdout)
        c.delete("cut")
        c.wait_for(lambda: not [path for pattern in ("libvirt/**/*-cut", "console/*.sock", "console/01234567-*",
                                                     "run/*.prepared")
                                for path in directory.glob(pattern)], DEADLINE, "its files are gone")

    def test_a_half_created_replica_is_erased_with_its_volume(self):
        c = self.c
        c.command(1, "volume", "create", "half", "--size", "1MiB", "--replicas", "1", "--wait")
        rest = pathlib.Path(c.node(1).dir, "volumes", disks.volume(c, 1, "half")["id"] + ".new")
        c.wait_for(rest.with_suffix("").exists, DEADLINE, "the engine has renamed its own directory")
        rest.mkdir()
        (rest / "data").touch()
        c.command(1, "volume", "rm", "half")
        c.wait_for(lambda: not rest.exists(), DEADLINE, "it is gone")


class InterruptedStarts(Case):
    namespaces = True

    def interfaces(self, vm):
        shown = subprocess.check_output(self.c.node(1).inside(["ip", "-j", "link"]))
        return [link["ifindex"] for link in json.loads(shown) if link.get("ifalias") == "kedge " + vm]

    def test_the_next_agent_removes_only_the_unused_interface(self):
        c = self.c
        self.define("stuck", "n1, n2", "networks: [lan]\n")
        self.start_in_hung_libvirt("stuck")
        self.assertEqual(len(self.interfaces("stuck")), 1)
        c.kill(1)
        self.assertEqual(self.wait_runs("stuck"), 2)
        c.start(1)
        c.wait_for(lambda: not self.interfaces("stuck"), DEADLINE, "its interface is gone")
        c.wait_formed()
        self.define("till", "n1", "networks: [lan]\n")
        c.command(1, "vm", "start", "till", "--wait")
        before = self.interfaces("till")
        c.kill(1)
        c.start(1)
        c.wait_formed()
        self.setUp()
        self.assertEqual((self.interfaces("till"), len(before)), (before, 1))


class Deadline(Case):
    slow = True

    def test_an_overdue_start_is_tried_elsewhere(self):
        self.define("till", "n1, n2")
        pid = self.start_hung("till")
        self.assertEqual(self.wait_runs("till", 3 * DEADLINE), 2)
        self.assertTrue(processes.has_ended(pid))
        self.assertIn("QEMU did not start within 90 s", self.c.vm(1, "till")["reason"])
        self.c.wait_for(lambda: self.blamed() == ["n1"], DEADLINE, "an alert names n1")


if __name__ == "__main__":
    harness.main()
