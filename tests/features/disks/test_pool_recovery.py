#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The only replica of a volume, while pools are lost, hang or become read-only, and while its engine restarts."""
import os
import pathlib
import signal
import unittest

import disks
import harness
import pools
import previous_release
import test_pool_changes
import test_pools
from faulty_disks import MIB
from pools import DEADLINE, Writer


class Case(unittest.TestCase):
    begin, wait_moved, stop_at = test_pools.Moves.begin, test_pools.Moves.wait_moved, test_pools.Moves.stop_at
    move, remove = test_pool_changes.OtherPools.move, test_pool_changes.OtherPools.remove
    create, delete_while_away = test_pool_changes.OtherPools.create, test_pool_changes.OtherPools.delete_while_away

    def note(self, name):
        return pathlib.Path(self.c.node(1).dir, "pool-notes", name)

    def wait_problem(self, text):
        self.c.wait_for(lambda: text in (disks.volume(self.c, 1, "v")["problem"] or ""), DEADLINE, text, poll=0.3)


class LostPools(Case):
    slow = True

    def test_the_source_is_lost_between_the_renames(self):
        self.begin()
        self.move("v", "xfs")
        for step, source, target in ("committed", "xfs", "ext4"), ("noted", "ext4", "xfs"):
            with self.subTest(step):
                self.stop_at(step, target)
                self.pools[source].unmount()
                self.c.kill(1, "kedge-vol")
                self.wait_moved(target)
                self.pools[source].mount()
                self.pools[source].wait("ok")
                self.wait_moved(target)

    def test_a_damaged_note_is_not_passed_over(self):
        self.begin()
        self.move("v", "xfs")
        note = self.note(self.pools["xfs"].entries()[0])
        note.write_text("xfs\n", "utf-8")
        self.c.kill(1, "kedge-vol")
        self.wait_problem("is damaged")
        note.unlink()
        self.c.kill(1, "kedge-vol")
        self.writer.check()

    def test_a_cleanup_outlasts_the_engine(self):
        self.begin()
        self.move("v", "xfs")
        (live,) = self.pools["xfs"].entries()
        away = self.delete_while_away(begins=False)
        cleanup = self.note("cleanup")
        self.c.wait_for(lambda: any(line.startswith("ext4 ") and line.count(" ") == 2
                                    for line in cleanup.read_text("utf-8").splitlines()), DEADLINE, "it is noted")
        self.c.kill_node(1)
        lines = cleanup.read_text("utf-8").splitlines()
        outdated = "%s %s" % (next(line for line in lines if line.startswith("xfs ")), live)
        cleanup.write_text("\n".join([*lines, outdated, "xfs nonsense", ""]), "utf-8")
        self.c.start(1)
        pools.run("umount", self.elsewhere)
        away.mount()
        self.c.wait_for(lambda: away.entries() == ["f" * 32], DEADLINE, "only the unknown replica is kept")
        self.assertEqual(self.pools["xfs"].entries(), [live])
        self.writer.check()


class ReadOnly(Case):
    def leave(self, source):
        self.c.command(1, "volume", "set", "v", "pool=default")
        self.c.wait_for(lambda: pools.has_arrived(self.c, "v", "default"), DEADLINE, "it has left", poll=0.3)
        self.writer.check()
        self.assertEqual(self.c.kedge(1, "volume", "verify", "v")["unrepaired_blocks"], 0)
        self.assertEqual(len(source.entries()), 1)
        self.c.kill_node(1)
        source.remount()
        self.c.start(1)
        self.wait_moved("default")
        self.assertNotRegex(pathlib.Path(self.c.node(1).log).read_text("utf-8"), "checksum|are a copy")

    def test_a_pool_that_is_mounted_read_only(self):
        self.begin()
        self.move("v", "xfs")
        source = self.pools["xfs"]
        self.c.kill_node(1)
        self.c.wait_for(lambda: pools.succeeds("mount", "-o", "remount,ro", source.path), DEADLINE, "it is read-only")
        self.c.start(1)
        source.wait("dead")
        self.leave(source)

    def test_a_pool_that_turns_read_only_after_an_error(self):
        self.begin()
        self.move("v", "ext4")
        source = self.pools["ext4"]
        pools.run("mount", "-o", "remount,errors=remount-ro", source.path)
        pathlib.Path("/sys/fs/ext4", os.path.basename(source.device), "trigger_fs_error").write_text("test", "utf-8")
        source.wait("dead")
        self.leave(source)


class HungPools(Case):
    def test_a_target_that_hangs_at_the_end_holds_up_nothing(self):
        self.begin()
        self.create("w", "default")
        hung = self.pools["ext4"]
        self.stop_at("finishing", hung.name)
        with hung.frozen():
            self.c.cont(1, "kedge-vol")
            self.writer.check()
            self.move("w", "xfs")
            self.move("v", "xfs")
            self.writer.check()
            self.writer.is_stopped.set()
            self.c.command(1, "volume", "unexport", "v")
            self.remove("v")
        self.c.wait_for(lambda: not hung.entries(), DEADLINE, "the copy is erased")

    def has_stuck_thread(self):
        threads = pathlib.Path("/proc/%d/task" % self.c._pid(1, "kedge-vol"))
        return any("rwsem" in (thread / "wchan").read_text() for thread in threads.iterdir())

    def test_the_engine_restarts(self):
        self.begin()
        self.move("v", "ext4")
        self.create("idle", "ext4")
        self.create("w", "xfs")
        self.c.command(1, "volume", "export", "w", "--node", "n1")
        with Writer(self.c, "w", MIB, lambda: 1) as other:
            for number in signal.SIGTERM, signal.SIGKILL:
                with self.pools["ext4"].frozen():
                    self.c.wait_for(self.has_stuck_thread, DEADLINE, "a write waits for the pool")
                    before = other.connections
                    self.c.signal(1, "kedge-vol", number)
                    self.c.wait_for(lambda: other.connections > before, DEADLINE, "a new engine serves the other pool")
                    other.check()
                self.writer.check()


class Upgrade(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_moves_that_the_previous_release_has_begun(self):
        self.begin(previous_release.Cluster)
        harness.set_option(self.c.node(1).dir + "/kedge.conf", "upgrade", "way-back", "1h")
        programs = [previous_release.folder(), harness.BUILD]
        for step, target in ("noted", "xfs"), ("committed", "ext4"), ("committed", "xfs"), ("noted", "ext4"):
            self.stop_at(step, target)
            self.c.kill_node(1)
            programs.reverse()
            previous_release.install(self.c.node(1), programs[0])
            self.c.start(1)
            self.wait_moved(target)


if __name__ == "__main__":
    harness.main()
