#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Live migration of a guest that writes to a replicated disk and holds a TCP connection (P1, P3)."""
import json
import os
import pathlib
import re
import subprocess

import disks
import harness
import moves
import test_console

MIB = 1 << 20
NOT_FOUND, CONFLICT, DENIED = 3, 5, 6


class Case(harness.ClusterCase):
    """The cases share one guest, whose disk has replicas on two of the three nodes."""

    needs_linux = True
    namespaces = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.guest = moves.Guest(cls.cluster, replicas=2)
        cls.addClassCleanup(cls.guest.close)

    def setUp(self):
        super().setUp()
        self.c.wait_formed()
        self.c.wait_for(self.c.has_room, 60, "all nodes are up")
        self.source = self.guest.settle()
        self.guest.mark_consoles()
        if self.guest.current_boot() != self.guest.boot:  # an earlier case has restarted it
            self.guest.boot = self.guest.current_boot()
            self.guest.connect()
        self.target = self.c.wait_for(lambda: min(self.guest.replicas() - {self.source}), 60, "a second replica")
        self.third = 6 - self.source - self.target

    def migration(self):
        return self.guest.row()["migration"]

    def wait_state(self, state):
        return self.c.wait_for(lambda: (found := self.migration())["state"] == state and found, 60, state)

    def wait_drainable(self, i):
        """The leader learns of an undrain, and of the replicas after a move, a moment later."""
        self.c.wait_for(lambda: self.c.kedge(i, "node", "show", "n%d" % i)["drain_blockers"] == [], 60,
                        "the guest can run on another node")

    def assert_refused(self, done, code, pattern):
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertRegex(done.stderr, pattern)


class Move(Case):
    def test_move_keeps_the_guest_and_its_console(self):
        c, guest = self.c, self.guest
        terminal = test_console.Terminal(c, self.third, guest.name)
        self.addCleanup(terminal.close)
        c.wait_for(lambda: terminal.shows("count="), 30, "the console shows the guest")
        generation = guest.row()["generation"]
        migration = guest.move(self.target)
        self.assertEqual([migration[key] for key in ("from", "to", "state", "percent")],
                         ["n%d" % self.source, "n%d" % self.target, "done", 100])
        self.assertTrue(0 < migration["pause_ms"] <= migration["duration_ms"], migration)
        self.assertEqual(c.kedge(self.third, "vm", "show", guest.name)["vm"]["migration"]["id"], migration["id"])
        self.assertGreater(guest.row()["generation"], generation)

        count = c.console(guest.name, self.target)[-1].count
        c.wait_for(lambda: terminal.shows("") and int(re.findall(r"count=(\d+) ", terminal.seen)[-1]) > count, 30,
                   "the open console follows the guest")
        terminal.type("still there?")
        c.wait_for(lambda: b"?" in guest.console_path(self.target).read_bytes(), 30, "the guest reads its console")
        self.assertEqual(c.kedge(1, "failovers")["failovers"], [])


class Migration(Case):
    slow = True

    def test_move_without_a_target_prefers_a_replica(self):
        self.assertEqual(self.guest.move(None)["to"], "n%d" % self.target)

    def test_target_without_a_replica(self):
        self.guest.move(self.third)
        self.c.wait_for(lambda: self.third in (found := self.guest.replicas()) and len(found) == 2, 60,
                        "the target has one of the two replicas")

    def test_refused_requests(self):
        c, guest, to = self.c, self.guest, "n%d" % self.target
        before = self.migration()
        c.apply(1, "kind: vm\nname: off\nmemory: 64MiB\nrun: false\n")
        self.addCleanup(c.delete, "off")
        self.assert_refused(c.command(1, "vm", "move", "off", check=False), CONFLICT, "not running|stopped")
        self.assert_refused(c.command(1, "vm", "move", "none", check=False), NOT_FOUND, "none")
        self.assert_refused(guest.command("--to", "n9"), NOT_FOUND, "n9")
        self.assert_refused(guest.command("--to", "n%d" % self.source), CONFLICT, "already")
        self.assert_refused(guest.command("--cancel"), CONFLICT, guest.name)
        viewer = os.path.join(c.root, "viewer.kedge")
        c.command(1, "cert", "issue", "vera", "--output", viewer, "--role", "viewer")
        self.assert_refused(guest.command("--to", to, "--context", viewer), DENIED, "role")
        self.assertEqual(self.migration(), before)
        guest.check_undisturbed(self.source)

    def test_drained_and_down_targets_are_refused(self):
        c, to = self.c, "n%d" % self.third
        c.command(self.third, "node", "drain")
        c.wait_for(lambda: c.kedge(self.source, "node", "show", to)["node"]["state"] == "draining", 30,
                   "the leader knows of the drain")
        self.assert_refused(self.guest.command("--to", to), CONFLICT, to + ".*drain")
        c.command(self.third, "node", "undrain")
        c.kill_node(self.third)
        self.addCleanup(c.start, self.third)
        c.wait_for(lambda: c.status(self.source)["nodes"][self.third - 1]["state"] == "down", 30, "the node is down")
        self.assert_refused(self.guest.command("--to", to, expected=to + " is down"), CONFLICT, to + ".*(down|not up)")
        self.guest.check_undisturbed(self.source)

    def test_full_target_is_refused(self):
        """Only a VM that has run before may fill 90% of a node, which is also the limit for a move."""
        c = self.c
        pinned = "disks: [{name: root, size: 16MiB, replicas: 1, nodes: [n%d]}]\nnetworks: []\n" % self.target
        c.apply(1, c.vm_yaml("filler", extra=pinned))
        self.addCleanup(c.delete, "filler")
        self.addCleanup(c.command, 1, "vm", "kill", "filler")
        c.wait_for(lambda: c.vm(1, "filler")["state"] == "running", 60, "the filler runs")
        total_mib = c.status()["nodes"][self.target - 1]["memory_bytes"] // MIB
        c.apply(1, c.vm_yaml("filler", memory="%dMiB" % (total_mib * 9 // 10 - 64), extra=pinned))
        self.assert_refused(self.guest.command("--to", "n%d" % self.target), CONFLICT, "memory")
        self.guest.check_undisturbed(self.source)

    def test_cancel(self):
        guest = self.guest
        with moves.throttled(self.c, self.source):
            started = guest.command("--to", "n%d" % self.target, "--no-wait", "--json")
            self.assertEqual(started.returncode, 0, started.stderr)
            self.c.wait_for(lambda: 0 < self.wait_state("copying")["percent"] < 100, 60, "progress is reported")
            self.assert_refused(guest.command("--to", "n%d" % self.third), CONFLICT, "already|in progress")
            self.assertEqual(guest.command("--cancel").returncode, 0)
            failed = self.wait_state("failed")
        self.assertEqual(failed["id"], json.loads(started.stdout)["id"])
        self.assertIn("cancel", failed["reason"])
        guest.check_undisturbed(self.source)

    def test_relays_have_no_privileges(self):
        with moves.throttled(self.c, self.source):
            self.assertEqual(self.guest.command("--to", "n%d" % self.target, "--no-wait").returncode, 0)
            self.c.wait_for(lambda: self.wait_state("copying")["percent"] > 0, 60, "progress is reported")
            statuses = []
            for relay in moves.relays(self.c):
                with open("/proc/%d/status" % relay.pid, encoding="utf-8") as f:
                    statuses.append(f.read())
            self.assertEqual(self.guest.command("--cancel").returncode, 0)
            self.wait_state("failed")
        self.assertEqual(len(statuses), 2)
        for status in statuses:
            for line in (r"Uid:(\t[1-9]\d*){4}", r"Gid:(\t[1-9]\d*){4}", r"CapPrm:\t0+\n", r"NoNewPrivs:\t1"):
                self.assertRegex(status, line)
        self.guest.check_undisturbed(self.source)

    def test_deadline_on_a_slow_link(self):
        with moves.throttled(self.c, self.source):
            done = self.guest.command("--to", "n%d" % self.target, "--deadline", "2s")
        self.assert_refused(done, 1, "deadline")
        self.assertEqual(self.migration()["state"], "failed")
        self.guest.check_undisturbed(self.source)

    def test_drain_moves_leadership_and_then_the_guest(self):
        c, guest = self.c, self.guest
        leader = c.wait_for(c.leader, 30, "there is a leader")
        if leader != self.source:
            guest.move(leader)
        self.addCleanup(c.command, leader, "node", "undrain")
        self.wait_drainable(leader)
        qemu = c.qemu(guest.name, leader).pid
        guest.mark_consoles()
        with moves.throttled(c, leader):
            drain = moves.start(c, leader, "node", "drain")
            self.addCleanup(drain.kill)
            c.wait_for(lambda: c.leader() not in (None, leader), 30, "another node is the leader")
            self.assertEqual(c.qemu(guest.name, leader).pid, qemu)
        said = drain.communicate(timeout=600)[0]
        self.assertEqual(drain.returncode, 0, said)
        self.assertIsNone(c.qemu(guest.name, leader))
        self.assertIn("vm till: migrated live", said)
        self.assertNotIn("restart", said)
        guest.check_undisturbed(c.node(self.migration()["to"]).number)

    def test_drain_restarts_and_names_a_vm_at_the_deadline(self):
        c, guest = self.c, self.guest
        self.addCleanup(c.command, self.source, "node", "undrain")
        self.wait_drainable(self.source)
        with moves.throttled(c, self.source):
            done = c.command(self.source, "node", "drain", "--deadline", "3s", timeout=600)
        self.assertRegex(done.stderr, "vm till is restarted instead of migrated: .*deadline")
        self.assertIn(b"boot=%s powering off" % guest.boot.encode(), guest.console_path(self.source).read_bytes())
        self.assertEqual(guest.settle(), self.target)
        guest.check_history()
        self.assertIn("drained or shut down", guest.row()["reason"])


class Hardware(harness.ClusterCase):
    slow = True
    needs_linux = True
    namespaces = True

    def test_guest_keeps_its_hardware(self):
        """The target needs the running machine: with the NIC that was plugged in, and without the pending memory."""
        c = self.c
        c.apply(1, "kind: network\nname: back\nmanaged: true\n")
        pathlib.Path(c.root, "user-data").write_text("#cloud-config\n", "ascii")

        def define(networks, memory="128MiB"):
            c.apply(1, c.vm_yaml("full", memory=memory, cmdline=harness.CMDLINE + " kedge.cards", extra=(
                "cpu: baseline\ncloud-init: {user-data: user-data}\nnetworks: [%s]\n"
                "disks: [{name: root, size: 16MiB, replicas: 2}, {name: data, size: 8MiB, replicas: 1}]\n" % networks)))

        def has_nics(i, names):
            text = pathlib.Path(c.node(i).dir, "console", "full.log").read_text("latin-1")
            return re.findall("cards=(.*)\n", text)[-1] == names

        def is_reachable(address):
            return all(subprocess.run(node.inside(["busybox", "ping", "-c1", "-W1", address]), capture_output=True,
                                      check=False).returncode == 0 for node in c.nodes)

        define("back")
        self.addCleanup(c.delete, "full")
        source = c.wait_for(lambda: c.runs_on("full"), 60, "the guest runs")
        address = c.wait_for(lambda: c.vm(1, "full")["answers_at"], 60, "it has an address")
        define("back, lan", memory="160MiB")
        c.wait_for(lambda: has_nics(source, "eth0 eth1"), 60, "the guest has the second NIC")
        boot, target = c.console("full", source)[-1].boot, source % 3 + 1

        done = moves.request(c, 1, "full", "--to", "n%d" % target)
        self.assertEqual(done.returncode, 0, done.stderr)
        c.wait_for(lambda: disks.last_written(c, "full", target), 60, "the guest writes on the target")
        c.wait_for(lambda: is_reachable(address), 60, "all nodes reach the guest")
        self.assertEqual(disks.volume(c, 1, "full.data")["primary"], "n%d" % target)
        c.wait_for(lambda: "memory" in c.vm(1, "full")["next_start"], 30, "the memory is still pending")
        define("back", memory="160MiB")
        c.wait_for(lambda: has_nics(target, "eth0"), 60, "the NIC is unplugged on the target")
        self.assertEqual({line.boot for line in c.console("full", target)}, {boot})


if __name__ == "__main__":
    harness.main()
