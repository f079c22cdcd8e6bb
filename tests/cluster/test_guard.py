#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The agent dies or hangs: within the lease the guest notices nothing, after it the guard has frozen it (P1, P2). The same
with the guard and the engine, alone and together."""
import os
import signal
import subprocess
import time

import harness

LEASE_S = 2.1
SHORT_S = 0.3    # a stop of this length is no freeze to a guest
TAKEOVER_S = 15
PROGRAMS = ("kedged", "kedge-guard", "kedge-vol")


class Case(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        """The nodes are on tmpfs: kedged must restart within a lease, which a busy disk's fsync can outlast."""
        cls.cluster = harness.Cluster(cls.nodes, name=cls.__name__, form=False)
        for node in cls.cluster.nodes:
            os.makedirs(node.dir)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2g,mode=755", "none", node.dir], check=True)
        cls.cluster.form()

    def setUp(self):
        super().setUp()
        self.c.wait_formed()
        self.vm = "g%d" % (time.monotonic_ns() % 10 ** 9)
        self.owner = self.c.create(self.vm)
        self.name = "n%d" % self.owner
        self.since = time.monotonic()

    def tearDown(self):
        self.c.wait_for(self.agents_run, 10, "every agent runs")
        self.c.wait_formed()
        self.c.delete(self.vm)
        super().tearDown()

    def agents_run(self):
        for node in self.c.nodes:
            if self.c.agent(node.number) is None:
                self.c.start(node.number)
            else:
                self.c.cont(node.number)
        return all(self.c.agent(node.number) for node in self.c.nodes)

    def assert_unnoticed(self, before, count, seconds):
        """Same process, same boot, still counting, never stopped for long."""
        after, later = self.c.snapshot(self.vm, self.owner)
        self.assertEqual(after, before)
        least = max(later, count + seconds * 5 * 0.7)
        self.c.wait_for(lambda: self.c.snapshot(self.vm, self.owner)[1] > least, 10, "the guest counts on")
        self.assertLess(self.c.witness.stopped_for(self.vm, self.name, self.since), SHORT_S)

    def assert_frozen_before_start(self):
        """In the witness's history: the old QEMU stopped (or gone) before another node's was there."""
        events = self.c.witness.events(self.vm, self.since)
        frozen = [at for at, _, node, _, state in events if node == self.name and state in ("stopped", "gone")]
        started = [at for at, _, node, _, state in events if node != self.name]
        self.assertTrue(frozen and started, events)
        self.assertLess(frozen[0], started[0])
        print("    frozen after %.2f s, QEMU elsewhere after %.2f s" % (frozen[0] - self.since, started[0] - self.since))

    def taken_over(self):
        to = self.c.wait_for(lambda: self.c.runs_on(self.vm, but=(self.owner,)), TAKEOVER_S, "it runs elsewhere")
        self.assert_frozen_before_start()
        old = self.c.qemu(self.vm, self.owner)
        self.assertTrue(old is None or old.stopped, old)
        return to

    def ended_here(self, to):
        """The agent is back: the frozen guest is ended, the other goes on."""
        before, _ = self.c.snapshot(self.vm, to)
        self.c.wait_for(lambda: self.c.qemu(self.vm, self.owner) is None, 10, "the frozen guest is ended")
        self.c.wait_formed()
        self.assertEqual(self.c.wait_for(lambda: self.c.runs_on(self.vm), 10, "the other one counts"), to)
        self.assertEqual(self.c.snapshot(self.vm, to)[0], before)


class Brief(Case):
    """These faults take half of a lease, and a stall caused by other tests could take the rest."""

    step_lane = "alone"

    def test_agent_killed_and_back_within_the_lease(self):
        before, count = self.c.snapshot(self.vm, self.owner)
        self.c.kill(self.owner)
        self.c.start(self.owner)
        self.c.holds_for(lambda: len(self.c.qemus(self.vm)) == 1, 4 * LEASE_S, "one QEMU")
        self.assert_unnoticed(before, count, 4 * LEASE_S)

    def test_agent_killed_again_and_again(self):
        before, count = self.c.snapshot(self.vm, self.owner)
        for _ in range(5):
            self.c.kill(self.owner)
            self.c.start(self.owner)
            self.c.wait_for(lambda: self.c.status(self.owner)["quorum"], 10, "the agent answers")
            self.c.wait_for(lambda: self.c.is_formed(self.owner), 10, "it is up again")
        self.c.holds_for(lambda: len(self.c.qemus(self.vm)) == 1, 2 * LEASE_S, "one QEMU")
        self.assertEqual(self.c.snapshot(self.vm, self.owner)[0], before)
        self.assertGreater(self.c.snapshot(self.vm, self.owner)[1], count)

    def test_agent_hangs_shortly(self):
        before, count = self.c.snapshot(self.vm, self.owner)
        pid = self.c.stop(self.owner)
        time.sleep(1.0)  # well within the lease
        harness.processes.send(pid, signal.SIGCONT)  # cont() would search /proc first
        self.c.holds_for(lambda: len(self.c.qemus(self.vm)) == 1, 2 * LEASE_S, "one QEMU")
        self.assert_unnoticed(before, count, 2 * LEASE_S)


class Guard(Case):
    def allow_slow_restart(self):
        """Beside other tests, a restart can outlast the lease. The guest then stays frozen instead of failing over."""
        self.c.command(None, "vm", "set", self.vm, "ha.takeover-wait=1m")

    def test_agent_stays_dead(self):
        self.c.kill(self.owner)
        to = self.taken_over()
        self.c.start(self.owner)
        self.ended_here(to)

    def test_agent_hangs(self):
        self.c.stop(self.owner)
        to = self.taken_over()
        self.c.cont(self.owner)
        self.ended_here(to)

    def test_state_is_damaged_under_a_guest(self):
        """It is made anew from the log; nothing is ended because its row is not there yet."""
        path = os.path.join(self.c.node(self.owner).dir, "state.db")
        self.allow_slow_restart()
        before, count = self.c.snapshot(self.vm, self.owner)
        self.c.kill(self.owner)
        with open(path, "r+b") as f:
            f.write(b"junk" * 2000)
        self.c.start(self.owner)
        self.assert_goes_on(before, count)
        self.assertTrue(os.path.exists(path + ".damaged"))

    def test_guard_ended_and_killed(self):
        before, count = self.c.snapshot(self.vm, self.owner)
        for number in (signal.SIGTERM, signal.SIGKILL):
            old = self.c.signal(self.owner, "kedge-guard", number)
            self.c.wait_for(lambda gone=old: self.c.guard(self.owner) not in (None, gone), 2, "there is a new guard")
        self.c.holds_for(lambda: len(self.c.qemus(self.vm)) == 1, 2 * LEASE_S, "one QEMU")
        self.assert_unnoticed(before, count, 2 * LEASE_S)

    def test_new_guard_freezes_too(self):
        """The guard that replaced a dead one keeps the promise when the agent then dies."""
        old = self.c.kill(self.owner, "kedge-guard")
        self.c.wait_for(lambda: self.c.guard(self.owner) not in (None, old), 2, "there is a new guard")
        self.c.wait_for(lambda: self.c.runs_on(self.vm) == self.owner, 10, "the guest goes on")
        self.since = time.monotonic()
        self.c.kill(self.owner)
        to = self.taken_over()
        self.c.start(self.owner)
        self.ended_here(to)

    def end_all(self, number):
        """Agent, guard and engine of the owner at once, as for an upgrade; the guard's spare is no program of its own."""
        pids = [self.c.signal(self.owner, program, number) for program in PROGRAMS]
        self.c.wait_for(lambda: all(harness.processes.has_ended(pid) for pid in pids), 10, "they have ended")

    def assert_goes_on(self, before, count):
        """The same process and boot, held at most for a while."""
        self.c.wait_for(lambda: self.c.is_formed(self.owner), 20, "the node is back")
        self.c.wait_for(lambda: self.c.snapshot(self.vm, self.owner)[1] > count + 10, 20, "the guest counts on")
        self.assertEqual(self.c.snapshot(self.vm, self.owner)[0], before)
        self.assertEqual(len(self.c.qemus(self.vm)), 1)

    def test_all_ended_and_back(self):
        self.allow_slow_restart()
        before, count = self.c.snapshot(self.vm, self.owner)
        self.end_all(signal.SIGTERM)
        self.c.start(self.owner)
        self.assert_goes_on(before, count)

    def test_all_killed_and_the_page_lost(self):
        """As where a release was replaced whose page died with its processes: the slot is made anew."""
        self.allow_slow_restart()
        before, count = self.c.snapshot(self.vm, self.owner)
        self.end_all(signal.SIGKILL)
        harness.remove_pages(self.c.root)
        self.c.start(self.owner)
        self.assert_goes_on(before, count)

    def test_all_ended_and_a_mistake_in_the_configuration(self):
        self.end_all(signal.SIGTERM)
        path = os.path.join(self.c.node(self.owner).dir, "kedge.conf")
        with open(path, encoding="utf-8") as f:
            right = f.read()
        with open(path, "a", encoding="utf-8") as f:
            f.write("\nno-such-key = 3\n")
        try:
            self.c.start(self.owner)
            self.assertEqual(self.c.node(self.owner).kedged.wait(10), 2)
            to = self.taken_over()
        finally:
            with open(path, "w", encoding="utf-8") as f:
                f.write(right)
        self.c.start(self.owner)
        self.ended_here(to)

    def test_guard_hangs(self):
        """kedged replaces a guard without a beat, or lets the guest go; it never runs twice (P1 is checked after)."""
        old = self.c.stop(self.owner, "kedge-guard")
        self.c.wait_for(lambda: self.c.guard(self.owner) not in (None, old) or self.c.runs_on(self.vm, (self.owner,)),
                        TAKEOVER_S, "there is a new guard, or it runs elsewhere")
        self.c.wait_for(lambda: self.c.runs_on(self.vm), TAKEOVER_S, "the guest runs")
        harness.processes.send(old, harness.signal.SIGCONT)
        self.c.holds_for(lambda: len([q for q in self.c.qemus(self.vm) if not q.stopped]) <= 1, 3, "at most one runs")
        self.c.wait_for(lambda: self.c.runs_on(self.vm), TAKEOVER_S, "the guest runs")


if __name__ == "__main__":
    harness.main()
