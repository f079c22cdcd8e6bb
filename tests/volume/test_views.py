#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Marks and views of real engines (B1 to B8): a point equals the disks at its mark, and no guest waits for a reader."""
import errno
import functools
import itertools
import json
import os
import random
import subprocess
import sys
import threading
import time
import unittest

import nbd

from engines import Client, Disconnected, Engines, timeout_for, wait_for
from views import BLOCK, UNCHANGED, WANTED, ZEROES, Base, Mark, Refused

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
import harness  # noqa: E402

MIB = 1 << 20
SECTOR = 4096


def read(path):
    with open(path, encoding="ascii") as f:
        return f.read()


def repeated_if_the_disk_stalls(case):
    """For a case that overwrites blocks of a view: the engine breaks it if a copy delays a write by 1 s (B5)."""
    @functools.wraps(case)
    def run(self):
        for _ in range(2):
            try:
                return case(self)
            except (AssertionError, KeyError, nbd.Error):
                if "the disk is too slow to preserve" not in self.e.log(1):
                    raise
            print("    repeating the case: a stalled disk broke a view")
            self.doCleanups()
            self.setUp()
        return case(self)
    return run


class Case(unittest.TestCase):
    """The volume "disk", whose expected content is in self.content."""

    nodes, size, options = 1, 40 * MIB + SECTOR, ()

    def setUp(self):
        self.e = Engines(self.nodes, name="views", options=self.options, linked=self.nodes > 1)
        self.addCleanup(self.e.close)
        self.members = list(range(1, self.nodes + 1))
        self.e.create("disk", str(self.size), *self.members)
        self.content = bytearray(self.size)
        self.random = random.Random(1)
        self.start()
        self.e.wait_in_sync("disk", self.members, 120)

    def start(self):
        self.e.start_all()

    def primary(self):
        return int(self.e.row("disk")["primary"])

    def status(self):
        volumes = json.loads(self.e.vol("--status", self.e.dir(self.primary())).stdout)["volumes"]
        return next((v for v in volumes if v["name"] == "disk"), {})

    def write(self, offset, length):
        data = self.random.randbytes(length)
        with self.e.client(self.primary(), "disk", 60) as client:
            for at in range(0, length, MIB):
                client.write(offset + at, data[at:at + MIB])
        self.content[offset:offset + length] = data

    def trim(self, offset, length):
        with self.e.client(self.primary(), "disk", 60) as client:
            client.trim(offset, length)
        self.content[offset:offset + length] = bytes(length)

    def mark(self, base=Base(), **options):
        self.e.client(self.primary(), "disk", 60).close()
        return self.enterContext(Mark(self.e, self.primary(), [("disk", base)], **options))

    def view(self, base=Base(), **options):
        return self.mark(base, **options).views[0]

    def assert_point(self, view, expected, previous=b""):
        point = view.point(previous)
        self.assertEqual(len(point), len(expected))
        self.assertEqual([at // BLOCK for at in range(0, len(point), BLOCK)
                          if point[at:at + BLOCK] != expected[at:at + BLOCK]], [])
        return point

    def assert_fails(self, code, call, *args):
        with self.assertRaises(nbd.Error) as caught:
            call(*args)
        self.assertEqual(caught.exception.errnum, code)

    def assert_broken(self, mark, reason):
        self.assertIn(reason, mark.why_broken())
        self.assert_fails(errno.EIO, mark.views[0].nbd.pread, SECTOR, 0)
        self.assert_fails(errno.EIO, mark.views[0].extents)


class OneReplica(Case):
    @repeated_if_the_disk_stalls
    def test_incrementals_have_only_what_changed(self):
        self.write(0, MIB)
        self.write(self.size - SECTOR, SECTOR)
        full = self.view()
        self.assertTrue(full.is_full)
        self.assertEqual((full.blocks(WANTED), full.blocks(UNCHANGED)), ([*range(16), 640], []))
        point = self.assert_point(full, self.content)
        self.write(5 * BLOCK + 100, 10)
        self.write(300 * BLOCK, SECTOR)
        self.trim(8 * BLOCK, 2 * BLOCK)
        view = self.view(full.base)
        self.assertFalse(view.is_full)
        self.assertEqual((view.blocks(WANTED), view.blocks(ZEROES)), ([5, 300], [8, 9]))
        self.assert_fails(errno.EINVAL, view.nbd.pread, SECTOR, 0)
        self.assert_point(view, self.content, point)
        self.assertEqual(len(self.view(view.base).blocks(UNCHANGED)), 641)
        rounded = self.view(full.base, chunk=4 * BLOCK)
        self.assertEqual(rounded.blocks(WANTED), [*range(4, 12), *range(300, 304)])
        expected = bytes(self.content)
        self.write(4 * BLOCK, SECTOR)  # wanted only because of the rounding
        self.assert_point(rounded, expected, point)

    @repeated_if_the_disk_stalls
    def test_later_changes_do_not_show(self):
        self.write(0, 24 * MIB)
        self.write(self.size - SECTOR, SECTOR)
        first, at_first = self.view(), bytes(self.content)
        self.write(100, 2 * BLOCK)
        self.write(0, SECTOR)
        second, at_second = self.view(), bytes(self.content)
        self.write(self.size - SECTOR, SECTOR)
        self.write(30 * MIB, SECTOR)
        self.trim(0, 2 * MIB)
        self.assertEqual(self.status()["views"], 2)
        self.assertEqual(first.nbd.pread(3 * BLOCK, 1000), at_first[1000:1000 + 3 * BLOCK])
        self.assert_point(first, at_first)
        self.assert_point(second, at_second)
        self.assert_fails(errno.EINVAL, first.nbd.pread, SECTOR, 0)
        self.assert_fails(errno.EPERM, second.nbd.pwrite, b"x" * SECTOR, 0)
        self.assert_point(self.view(first.base), self.content, at_first)

    @repeated_if_the_disk_stalls
    def test_released_blocks_need_no_scratch_space(self):
        self.write(0, 4 * MIB)
        mark, expected = self.mark(), bytes(self.content)
        view = mark.views[0]
        self.write(0, MIB)
        view.nbd.trim(2 * MIB, 0)
        self.write(MIB, 2 * MIB)
        self.assertEqual(self.status()["scratch_bytes"], MIB)
        self.assertEqual(view.nbd.pread(2 * MIB, 2 * MIB), expected[2 * MIB:4 * MIB])
        mark.close()
        wait_for(lambda: "views" not in self.status(), 30, "the view has ended")

    @repeated_if_the_disk_stalls
    def test_a_discard_of_the_whole_disk(self):
        self.write(0, 24 * MIB)
        self.trim(4 * MIB, 4 * MIB)
        view, expected = self.view(), bytes(self.content)
        self.assertEqual(view.blocks(ZEROES)[:64], list(range(64, 128)))
        self.trim(0, self.size)
        self.assertEqual(self.status()["scratch_bytes"], 20 * MIB)
        self.assert_point(view, expected)

    @repeated_if_the_disk_stalls
    def test_growth(self):
        self.write(self.size - SECTOR, SECTOR)
        before, at_before = self.view(), bytes(self.content)
        self.e.propose("grow", "disk", "64MiB")
        wait_for(lambda: self.status()["size"] == 64 * MIB, 30, "the volume has grown")
        self.content += bytes(64 * MIB - self.size)
        self.write(50 * MIB, SECTOR)
        after, at_after = self.view(before.base), bytes(self.content)
        self.write(self.size - SECTOR, 2 * BLOCK)
        self.assertEqual(after.blocks(WANTED), [640, 800])
        self.assert_point(after, at_after, self.assert_point(before, at_before))

    def test_a_base_of_another_history_gives_a_full_view(self):
        base = self.view().base
        self.assertFalse(self.view(base).is_full)
        for change in ({"fork": 1}, {"cold": 1}, {"since": base.since + (1 << 32)}, {"size": 2 * self.size}):
            self.assertTrue(self.view(base._replace(**change)).is_full, change)

    @repeated_if_the_disk_stalls
    def test_a_hung_reader(self):
        self.write(0, 8 * MIB)
        mark, expected = self.mark(), bytes(self.content)
        view = mark.views[0]
        for _ in range(8):  # more than the engine buffers for it
            view.nbd.aio_pread(nbd.Buffer(8 * MIB), 0)
        self.write(0, 8 * MIB)
        self.assert_point(view, expected)
        self.assert_broken(self.mark(idle_us=100_000), "reader has stalled")

    def test_a_hung_scratch_file(self):
        self.write(0, 32 * MIB)
        mark = self.mark()
        tasks = "/proc/%d/task" % self.e.procs[1].pid
        self.write(0, SECTOR)
        (thread,) = [task for task in os.listdir(tasks) if read("%s/%s/comm" % (tasks, task)) == "scratch\n"]
        strace = subprocess.Popen(["strace", "-qq", "-o", os.devnull, "-e", "trace=pwrite64",
                                   "-e", "inject=pwrite64:delay_enter=600s", "-p", thread])
        self.addCleanup(strace.wait, timeout_for(30))
        self.addCleanup(strace.kill)
        wait_for(lambda: "TracerPid:\t%d\n" % strace.pid in read("%s/%s/status" % (tasks, thread)), 30,
                 "strace is attached")
        self.write(0, 32 * MIB)
        self.assert_broken(mark, "too slow")
        self.assert_point(self.view(), self.content)

    def test_the_engine_stops_with_an_open_view(self):
        self.write(0, MIB)
        view = self.view()
        self.write(0, MIB)
        self.e.stop(1)
        self.assertRaises(nbd.Error, view.nbd.pread, SECTOR, 0)

    def test_invalid_chunk_size(self):
        for chunk in (0, SECTOR, 3 * BLOCK, 32 * MIB):
            self.assertRaises(ConnectionError, self.mark, chunk=chunk)
        self.assertTrue(self.view().is_full)


class DirectWithThreads(Case):
    options = ("--direct", "--threads")
    test_later_changes_do_not_show = OneReplica.test_later_changes_do_not_show


class FullDisk(Case):
    def start(self):
        small = 'mkdir "$0" && mount -t tmpfs -o size=16m none "$0" && exec "$@"'
        self.e.start(1, before=["unshare", "-m", "--propagation", "private", "sh", "-c", small,
                                self.e.dir(1) + "/volumes"])

    def test_the_view_breaks_and_the_guest_continues(self):
        self.write(0, 10 * MIB)
        mark = self.mark()
        self.write(0, 10 * MIB)
        self.assert_broken(mark, "no space left")
        free = "/proc/%d/root%s/volumes" % (self.e.procs[1].pid, self.e.dir(1))
        wait_for(lambda: os.statvfs(free).f_bavail * SECTOR > 5 * MIB, 30, "the scratch space is free again")
        self.assert_point(self.view(), self.content)


class ThreeReplicas(Case):
    slow = True
    options = ("--no-checksums",)  # B7 is about corruption that a view has read
    nodes = 3

    def setUp(self):
        super().setUp()
        self.write(0, 2 * MIB)
        self.write(16 * MIB, 2 * MIB)
        self.wait_until_clean()

    def wait_until_clean(self):
        self.e.wait_settled("disk")
        wait_for(lambda: not any(self.intents(node) for node in self.members), 120, "no replica has intents")

    def intents(self, node):
        return json.loads(self.e.vol("--status", self.e.dir(node)).stdout)["volumes"][0]["intents"]

    def take_over(self, node, *words):
        wait_for(lambda: self.e.propose("takeover", "disk", str(node), *words, check=False).returncode == 0, 120,
                 "node %d takes over" % node)

    def test_takeovers_break_the_view_and_keep_incrementals_small(self):
        mark = self.mark()
        base, point = mark.views[0].base, self.assert_point(mark.views[0], self.content)
        self.write(BLOCK, SECTOR)
        self.wait_until_clean()
        self.take_over(2, "confirmed")  # as in a live migration
        self.assert_broken(mark, "no longer its primary")
        with self.assertRaises(Refused) as caught:
            Mark(self.e, 1, [("disk", base)])
        self.assertEqual(caught.exception.errno, errno.EREMOTE)
        view = self.view(base)
        self.assertEqual(view.blocks(WANTED), [1])
        point = self.assert_point(view, self.content, point)

        self.e.wait_settled("disk")
        self.write(16 * MIB, SECTOR)
        self.e.kill(2)
        self.take_over(next(node for node in self.e.in_sync("disk") if node != 2))
        view = self.view(view.base)
        self.assertLessEqual(set(view.blocks(WANTED)), set(range(256, 256 + 32)))  # the data under one intent
        self.assert_point(view, self.content, point)

    def test_a_repaired_block_is_read_again(self):
        def corrupt(block):
            with open(self.e.data(1, "disk"), "r+b") as data:
                data.seek(block * BLOCK)
                data.write(b"corrupt")

        def repair():
            self.e.wait_settled("disk")
            done = self.e.vol("--verify", self.e.dir(self.primary()), "disk", "--json", check=False)
            self.assertEqual(json.loads(done.stdout)["wrong"], 1)
            self.wait_until_clean()

        for block, primary in ((3, 1), (7, 2)):  # the second is repaired after node 1 has ceased to be the primary
            corrupt(block)
            view = self.view()
            base, point = view.base, view.point()
            self.assertEqual(point[block * BLOCK:][:7], b"corrupt")
            if primary != self.primary():
                self.take_over(primary, "confirmed")
                self.e.client(primary, "disk", 60).close()
            repair()
            view = self.view(base)
            self.assertEqual(view.blocks(WANTED), [block])
            self.assert_point(view, self.content, point)


class Writer(threading.Thread):
    """A guest with two disks. It keeps several changes in flight, and each begins only after the one that is DEPTH
    places before it was acknowledged. It sends again what was in flight when it lost a connection."""

    DEPTH, SIZE, DISKS = 4, 2 * MIB, ("a", "b")

    def __init__(self, engines):
        super().__init__(daemon=True)
        self.e = engines
        self.acknowledged = self.begun = 0  # all changes below; none from there on
        self.ends, self.error = threading.Event(), None

    @classmethod
    def change(cls, n):
        """(disk, offset, data); consecutive ones do not overlap, and zeroes are a TRIM."""
        rand = random.Random(n)
        lane = cls.SIZE // cls.DEPTH
        length = rand.choice((SECTOR, SECTOR, 2 * BLOCK))
        offset = n % cls.DEPTH * lane + rand.randrange((lane - length) // SECTOR) * SECTOR
        return rand.randrange(2), offset, (0 if n % 7 == 0 else n).to_bytes(8, "big") * (length // 8)

    def session(self, clients):
        answered, cookies = set(), {}
        for n in itertools.count(self.acknowledged):
            while n - self.acknowledged >= self.DEPTH:
                disk = self.change(self.acknowledged)[0]
                while self.acknowledged not in answered:
                    cookie, error, _ = clients[disk].end()
                    assert error == 0
                    answered.add(cookies.pop((disk, cookie)))
                answered.remove(self.acknowledged)
                self.acknowledged += 1
            if self.ends.wait(0.001):
                return
            disk, offset, data = self.change(n)
            self.begun = max(self.begun, n + 1)
            if n % 7 == 0:
                cookies[disk, clients[disk].begin(Client.TRIM, offset, len(data))] = n
            else:
                cookies[disk, clients[disk].begin(Client.WRITE, offset, data=data)] = n

    def run(self):
        while not self.ends.is_set():
            sock = self.e.sock(int(self.e.row("a")["primary"]))
            try:
                with Client(sock, "a") as a, Client(sock, "b") as b:
                    self.session((a, b))
            except (OSError, Disconnected):
                time.sleep(0.02)
            except AssertionError as error:
                self.error = error
                return


class UnderLoad(unittest.TestCase):
    def setUp(self):
        self.e = Engines(2, name="views", linked=True)
        self.addCleanup(self.e.close)
        for name in Writer.DISKS:
            self.e.create(name, str(Writer.SIZE), 1, 2)
        self.e.start_all()
        self.wait_in_sync()
        self.writer = Writer(self.e)
        self.writer.start()
        self.addCleanup(self.writer.join, 60)
        self.addCleanup(self.writer.ends.set)
        self.bases, self.points = [Base(), Base()], [b"", b""]
        self.disks, self.applied = [bytearray(Writer.SIZE), bytearray(Writer.SIZE)], 0
        self.primary = 1

    def wait_in_sync(self):
        for name in Writer.DISKS:
            self.e.wait_in_sync(name, [1, 2], 120)

    def let_it_write(self):
        goal = self.writer.acknowledged + 20
        wait_for(lambda: self.writer.error or self.writer.acknowledged >= goal, 120, "the guest writes")
        self.assertIsNone(self.writer.error)

    def is_a_cut(self, points, begun):
        """Do the disks equal @points after the first n changes and some of the next DEPTH, for any n?"""
        while True:
            window = [Writer.change(n) for n in range(self.applied, min(self.applied + Writer.DEPTH, begun))]
            trial = [bytearray(disk) for disk in self.disks]
            for disk, offset, data in window:
                if points[disk][offset:offset + len(data)] == data:
                    trial[disk][offset:offset + len(data)] = data
            if trial == points or not window:
                return trial == points
            self.apply_next()

    def apply_next(self):
        disk, offset, data = Writer.change(self.applied)
        self.disks[disk][offset:offset + len(data)] = data
        self.applied += 1

    def try_backup(self):
        acknowledged = self.writer.acknowledged
        try:
            with Mark(self.e, self.primary, list(zip(Writer.DISKS, self.bases))) as mark:
                begun = self.writer.begun
                self.let_it_write()
                points = [view.point(point) for view, point in zip(mark.views, self.points)]
        except (Refused, nbd.Error) as error:  # a starved engine may do that
            print("    repeating a backup: %s" % error)
            return False
        self.assertEqual([view.is_full for view in mark.views], [not self.points[0]] * 2)
        while self.applied < acknowledged:
            self.apply_next()
        self.assertTrue(self.is_a_cut(points, begun), "changes %d to %d" % (acknowledged, begun))
        self.bases, self.points = [view.base for view in mark.views], points
        return True

    def back_up(self):
        for _ in range(3):
            self.let_it_write()
            wait_for(self.try_backup, 120, "a backup completes")

    def fail_over(self, *words):
        """A starved primary may have removed the other replica just before it was killed. Then it is tried again."""
        old = self.primary
        self.wait_in_sync()
        self.e.kill(old)
        is_possible = all(self.e.in_sync(name) == [1, 2] for name in Writer.DISKS)
        if is_possible:
            self.primary = 3 - old
            for name in Writer.DISKS:
                self.e.propose("takeover", name, str(self.primary), *words)
        self.e.start(old)
        return is_possible

    def test_every_point_is_a_cut_through_both_disks(self):
        self.back_up()
        self.e.kill(2)
        self.back_up()
        self.e.start(2)
        self.back_up()  # during the resync
        self.e.kill(1)
        self.e.start(1)
        self.back_up()
        for words in ((), ("confirmed",)):
            wait_for(lambda w=words: self.fail_over(*w), 120, "a failover")
            self.back_up()


if __name__ == "__main__":
    harness.main()
