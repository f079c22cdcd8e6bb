#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""V58: all data directories are restored while Kedge is stopped, and no node reboots."""
import disks
import harness
import pools
import test_state_rolled_back
from faulty_disks import MIB
from pools import DEADLINE
from test_state_rolled_back import VOLUME


class Case(test_state_rolled_back.Case):
    reboots = False

    def move_export(self, i):
        self.command("unexport")
        self.export(i)


class Together(Case):
    slow = True

    def cold_starts(self):
        return [event for event in self.c.kedge(1, "events")["events"] if "replicas lost power" in event["text"]]

    def test_a_stale_secondary_does_not_take_over(self):
        self.save_while_running()
        with self.writer.lock:
            self.shut_down(2)
        self.writer.fill(4 * MIB)
        with self.writer.lock:
            self.restore(2)
            self.c.wait_for(self.cold_starts, DEADLINE, "the cold start")
            self.move_export(2)
        self.check_both()

    def test_a_stale_primary_does_not_continue(self):
        self.write_without(3)
        with self.writer.lock:
            self.restore(3)
        self.check_both()

    def test_a_restart_without_a_restore_keeps_the_incarnations(self):
        with self.writer.lock:
            self.raise_epoch()
            self.copy_images(".img", ".saved")
        self.check_both()
        self.assertEqual(self.cold_starts(), [])

    def test_a_state_that_lags_behind_the_engine_does_not_delay_a_failover(self):
        with self.writer.lock:
            self.end(2, "kedged")
            self.move_export(3)
            self.writer.write(0, b"x" * 512)
            self.command("unexport")
            self.c.wait_for(lambda: not disks.volume(self.c, 1, VOLUME)["exported"], DEADLINE, "the export has ended")
            self.c.kill_node(3)
            self.end(2, "kedge-vol")
            self.c.start(2)
            self.export(2)
        self.writer.check()
        self.assertEqual(self.cold_starts(), [])


class Files(Case):
    """A copy of the files has other inodes, so each node rebuilds its state from the log."""

    slow = True

    def copy_image(self, i, source, target):
        directory = self.c.node(i).dir
        source, target = (directory + ("" if name == ".img" else name) for name in (source, target))
        pools.run("mkdir", "-p", target)
        pools.run("find", target, "-mindepth", "1", "-delete")
        pools.run("cp", "-a", source + "/.", target)

    def test_a_stale_primary_does_not_continue(self):
        self.write_without(3)
        with self.writer.lock:
            self.restore(3)
        self.check_both()


class Late(Case):
    """The stale replica serves while the newer one is absent."""

    slow = True

    def setUp(self):
        super().setUp()
        self.save_while_running()
        self.write_without(3)

    def serve_stale(self):
        self.restore(3, starting=(1, 3))
        self.c.wait_for(lambda: disks.in_sync(self.c, 1, VOLUME) == ["n3"], DEADLINE, "n2 is out of sync")

    def test_a_replica_ahead_of_the_row_is_kept(self):
        with self.writer.lock:
            self.raise_epoch()
            self.serve_stale()
            self.c.start(2)
            self.choose(2)
        self.writer.check()

    def test_a_replica_that_the_row_has_passed_is_kept(self):
        with self.writer.lock:
            last = disks.volume(self.c, 1, VOLUME)["epoch"]
            self.serve_stale()
            while disks.volume(self.c, 1, VOLUME)["epoch"] <= last:
                self.move_export(3)
            self.c.start(2)
            self.choose(2)
        self.writer.check()


if __name__ == "__main__":
    harness.main()
