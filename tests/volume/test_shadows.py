#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""V50 to V53 on real engines, one on XFS and one on Btrfs."""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import random
import signal
import socket
import threading
import time
import unittest
from collections.abc import Iterator
from typing import Any

import shadows
from engines import Engines, harness, wait_for
from views import Base, Mark

SECTOR, SIZE = 4096, 256 << 20
NODES, DISKS = (1, 2), ("a", "b")
NOBODY = 65534
PLACES = "1:kept 2:kept"
SPOTS = random.Random(1).sample(list(itertools.product(DISKS, range(0, SIZE, SECTOR))), 200)


class Shadows(unittest.TestCase):
    def setUp(self) -> None:
        self.e: Any = Engines(2, name="shadows", linked=True)
        self.addCleanup(self.e.close)
        for i, kind in zip(NODES, ("xfs", "btrfs"), strict=True):
            harness.mount_image(self.e.dir(i), "3G", kind)
            self.addCleanup(self.e.run, "umount", "--lazy", self.e.dir(i) + "/volumes")
            self.kept(i).mkdir()
            self.kept(i).chmod(0o777)
            os.chown(self.kept(i), NOBODY, NOBODY)
        for name in DISKS:
            self.e.create(name, "256MiB", *NODES)
        for i in NODES:
            self.e.start(i, before=("setpriv", "--bounding-set=-all,+ipc_lock"))  # as in its service
        self.settle()
        self.written = 0
        self.write(len(SPOTS))

    def settle(self) -> None:
        for name in DISKS:
            self.e.wait_in_sync(name, list(NODES), 60)

    def kept(self, i: int) -> pathlib.Path:
        return pathlib.Path(self.e.dir(i), "volumes/kept")

    def write(self, count: int, ends: threading.Event | None = None) -> None:
        """Consecutive numbers, so that the content of the disks names one instant."""
        with self.e.client(1, "a") as a, self.e.client(1, "b") as b:
            for _ in itertools.takewhile(lambda _: not (ends and ends.is_set()), range(count)):
                name, offset = SPOTS[self.written % len(SPOTS)]
                (a if name == "a" else b).write(offset, (self.written + 1).to_bytes(SECTOR, "little"))
                self.written += 1

    @contextlib.contextmanager
    def guest(self) -> Iterator[None]:
        ends = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(self.write, 1 << 30, ends)
            try:
                yield
            finally:
                ends.set()
            writer.result()

    def instant(self, paths: list[Any]) -> int:
        with open(paths[0], "rb") as a, open(paths[1], "rb") as b:
            found = {int.from_bytes(os.pread((a if name == "a" else b).fileno(), 8, at), "little") for name,
                     at in SPOTS}
        self.assertEqual(found, set(range(max(found) - len(SPOTS) + 1, max(found) + 1)))
        return max(found)

    def mark(self) -> Any:
        with Mark(self.e, 1, [(name, Base()) for name in DISKS], places=PLACES) as mark:
            return mark.sockets

    def take(self) -> list[str]:
        outcomes = [shadows.outcome(sock) for sock in self.mark()]
        self.assertEqual([line[:3] for line in outcomes], ["ok "] * 2, outcomes)
        return [line[3:] for line in outcomes]

    def restore(self, name: str, file: str, places: str = PLACES) -> socket.socket:
        return shadows.order(self.e.dir(1), "restore %s 1 %s %s" % (self.e.row(name)["id"], file, places))

    def assert_restored(self, files: list[str], instant: int) -> None:
        for name, file in zip(DISKS, files, strict=True):
            self.assertEqual(shadows.outcome(self.restore(name, file)), "ok " + file)
        self.settle()
        self.assertEqual([self.instant([self.e.data(i, name) for name in DISKS]) for i in NODES], [instant] * 2)
        self.written = instant

    def test_all_disks_and_replicas_have_one_instant(self) -> None:
        points = []
        with self.guest():
            for _ in range(5):
                earliest, files = self.written, self.take()
                (instant,) = {self.instant([self.kept(i) / file for file in files]) for i in NODES}
                self.assertGreaterEqual(instant, earliest)
                points.append((files, instant))
        for k in (1, 4, 0):
            self.assert_restored(*points[k])

    def test_interruptions(self) -> None:
        files, instant = self.take(), self.written
        for victim in NODES:
            self.write(len(SPOTS))
            data, deadline = self.e.data(victim, "a"), time.monotonic() + 60
            before = os.stat(data).st_mtime_ns
            with self.restore("a", files[0]):
                while os.stat(data).st_mtime_ns == before:
                    self.assertLess(time.monotonic(), deadline, "the restore does not begin")
                self.e.kill(victim)
            self.e.start(victim)
            self.settle()
            wait_for(lambda: shadows.outcome(self.restore("a", files[0])).startswith("ok"), 60,
                     "the first order has ended")
            self.assert_restored(files, instant)

        self.write(len(SPOTS))
        self.e.procs[2].send_signal(signal.SIGSTOP)  # it gets the frames late, when it is no longer in sync
        sockets, instant = self.mark(), self.written
        self.write(len(SPOTS))
        self.e.procs[2].send_signal(signal.SIGCONT)
        late = [shadows.outcome(sock) for sock in sockets]
        if all(line.startswith("ok") for line in late):
            self.assertEqual(self.instant([self.kept(2) / line[3:] for line in late]), instant)

    def test_refusals_change_nothing(self) -> None:
        files = self.take()
        self.write(len(SPOTS))
        os.symlink("kept", self.e.dir(1) + "/volumes/link")
        for places in ("1:kept", "1:../volumes/kept 2:kept", "1:link 2:kept"):
            self.assertRegex(shadows.outcome(self.restore("a", files[0], places)), "^refused")
        os.truncate(self.kept(2) / files[0], SIZE)
        self.assertRegex(shadows.outcome(self.restore("a", files[0])), "^refused: node 2")
        self.assertEqual(self.instant([self.e.data(1, name) for name in DISKS]), self.written)
        self.e.kill(2)
        self.write(len(SPOTS))
        self.assertEqual({shadows.outcome(sock) for sock in self.mark()},
                         {"refused: node 2: it has no replica that is in sync"})
        self.assertEqual(sorted(os.listdir(self.kept(1))), sorted(files))


if __name__ == "__main__":
    harness.main()
