# SPDX-License-Identifier: Apache-2.0
"""Nodes whose data directories are on disks that can be saved as images, and restored."""
import pathlib
import unittest

import disks
import harness
import pools
import test_moved
from pools import DEADLINE


class Case(unittest.TestCase):
    end, shut_down, on_own_disk = test_moved.Moved.end, test_moved.Moved.shut_down, test_moved.Moved.on_own_disk
    c: harness.NoGuests
    volume = "v"
    observer = 1  # the node that is asked for the volume's problem

    def add_disk(self, i: int) -> None:
        self.on_own_disk(i, self.c.node(i).dir + ".img")

    def copy_image(self, i: int, source: str, target: str) -> None:
        """The disk in use is ".img". The node must be down, and its pools unmounted."""
        directory = self.c.node(i).dir
        self.c.wait_for(lambda: pools.succeeds("umount", directory), DEADLINE, "nothing uses the disk")
        pools.run("cp", "--sparse=always", directory + source, directory + target)
        pools.run("mount", "-o", "loop", directory + ".img", directory)

    def forget_guard(self, i: int) -> None:
        """A reboot makes its page invalid."""
        pathlib.Path(self.c.node(i).dir, "run/guard.page").unlink()

    def command(self, verb: str, *words: str) -> None:
        self.c.wait_for(lambda: self.c.command(1, "volume", verb, self.volume, *words), DEADLINE, verb)

    def wait_problem(self, text: str) -> None:
        self.c.wait_for(lambda: text in (disks.volume(self.c, self.observer, self.volume)["problem"] or ""),
                        2 * DEADLINE, text, poll=0.5)
