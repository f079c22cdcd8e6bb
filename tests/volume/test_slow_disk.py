#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A replica whose syncs are slow survives a new epoch. strace delays each fdatasync of a real engine."""
import os
import signal
import subprocess
import sys
import unittest

from engines import Engines, timeout_for, wait_for
from syncs import Witness

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
import harness  # noqa: E402


class SlowDisk(unittest.TestCase):
    step_lane = "alone"  # an engine that gets no CPU for 400 ms is rightly removed

    def delay_syncs(self, engines, node):
        witness = Witness(engines, node)
        strace = subprocess.Popen(["strace", "-f", "-qq", "-o", witness.log, "-e", "trace=fdatasync",
                                   "-e", "inject=fdatasync:delay_exit=600ms", "-p", str(witness.pid)])
        self.addCleanup(strace.wait, timeout_for(30))
        self.addCleanup(strace.send_signal, signal.SIGINT)
        wait_for(witness.sees_all, 30, "strace is attached")

    def test_new_ballot_keeps_the_replica_in_sync(self):
        engines = Engines(2, name="slow-disk", options=("--threads",), linked=True)
        self.addCleanup(engines.close)
        engines.create("disk", "16MiB", 1, 2)
        engines.start_all()
        engines.wait_in_sync("disk", [1, 2])
        self.delay_syncs(engines, 2)
        epoch = int(engines.row("disk")["epoch"])
        engines.propose("grow", "disk", "32MiB")
        wait_for(lambda: engines.inspect(2, "disk")["promised"][0] > epoch, 30, "the replica has the HELLO")
        with engines.client(1, "disk") as client:
            client.write(0, b"x" * 4096)
            client.flush()
        self.assertEqual(int(engines.row("disk")["epoch"]), epoch + 1)


if __name__ == "__main__":
    harness.main()
