#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedge-backup on a directory: points, restores, retention, damage, and stock restic on the same repository."""
import fcntl
import json
import os
import random
import shutil
import signal
import struct
import socket
import subprocess
import termios

import nbd

from supervisor import (ANYTHING, CHUNK, EPOCH, MIB, PREVIOUS, ZEROES, Case, Disk, Nbd, Operation, files_below, harness,
                        noise, wait_for)


def flip(path, offset):
    with open(path, "r+b") as f:
        byte = os.pread(f.fileno(), 1, offset)
        os.pwrite(f.fileno(), bytes([byte[0] ^ 1]), offset)


def data_pack(repository):
    return max(repository.files("data"), key=os.path.getsize)


def is_drained(pipe):
    return fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)) == bytes(4)


class Backups(Case):
    slow = True

    def test_restic_restores_a_point_without_kedge(self):
        r = self.repository
        disks = {"vda": self.disk(35 * MIB + 4096, data_bytes=18 * MIB), "vdb": Disk(self.scratch, 4096)}
        disks["vda"].write(35 * MIB - 10, b"compressible " * 300)
        files = {"definition": b"kind: vm\n", "kernel": noise(1, MIB + 5), "empty": b""}
        start = {"name": "before-upgrade", "note": 'a "note", with ü', "frozen": True}
        result = r.backup(disks, files=files, start=start)
        self.assertEqual((r.record.points, r.record.newest, r.record.base), (1, result.point, result.point))
        self.assertEqual(r.record.stored_bytes, sum(map(os.path.getsize, r.files("data"))))
        self.assertEqual(r.files("locks") + r.files("tmp"), [])
        self.assertEqual({os.stat(path).st_uid for path in r.files()}, {65534})
        for name, disk in disks.items():
            self.assertTrue(r.dump(result.point, name) == disk.content, name)
        r.restic("restore", "latest", "--include", "/files", "--target", self.scratch + "/out")
        self.assertEqual(os.path.getsize(self.scratch + "/out/files/kernel"), MIB + 5)
        self.assertEqual([s["hostname"] for s in json.loads(r.restic("snapshots", "--json"))], ["web"])

        shown = r.stranger().run("show").seen
        self.assertEqual({f.name: f.content for f in shown["file"]}, files)
        self.assertEqual([(d.name, d.bytes, d.data_bytes) for d in shown["disk"]],
                         [("vda", 35 * MIB + 4096, 18 * MIB + CHUNK + 4096), ("vdb", 4096, 0)])
        point = shown["point"][0]
        self.assertEqual({key: getattr(point, key) for key in start}, start)
        self.assertEqual((point.number, point.vm, point.bytes, point.time % 10**6), (1, "web", 35 * MIB + 8192, 123456))

    def test_incrementals_follow_writes_discards_and_growth(self):
        r, disk, rng = self.repository, self.disk(17 * MIB + 8192), random.Random(5)
        r.backup({"vda": disk})
        for step in range(8):
            if step % 3 == 2:
                disk.grow(len(disk.content) + rng.choice([4096, 16 * MIB - 8192, 20 * MIB]))
            for _ in range(3):
                n = rng.randrange(1, 3 * CHUNK)
                disk.write(rng.randrange(len(disk.content) - n), rng.randbytes(n))
            disk.write(step * CHUNK, bytes(CHUNK))
            changed = len(disk.changed) * CHUNK
            result = r.backup({"vda": disk})
            self.assertTrue(result.seen["ready"][0].has_base)
            self.assertLessEqual(result.done, changed)
            self.assertLess(result.sent, changed + CHUNK)
        data = sum(len(c) for at in range(0, len(disk.content), CHUNK) if any(c := disk.content[at:at + CHUNK]))
        self.assertEqual(r.run("show").seen["disk"][0].data_bytes, data)
        # A full read finds every chunk and builds the same tree.
        r.backup({"vda": disk}, is_full=True, cache="another-node")
        self.assertEqual(r.points()[-1].added_bytes, 0)

    def test_large_disks_use_larger_chunks(self):
        r, self.repository = self.repository, None
        for size in (256 << 30, (1 << 40) - 4096, (1 << 40) + 4096):
            source = Nbd("data", "@0x7ffffff0 ( 1 2 3 )*20 @%d 9" % (size - 1), "size=%d" % size)
            result = r.run("backup", inputs=lambda _: {"vda": source}, start={"time": EPOCH * 10**6})
            self.assertLess(result.sent, 100_000)
            with open(self.scratch + "/restored", "w+b") as f:
                f.truncate(size)
                r.run("restore", inputs=lambda _: {"vda": Nbd("file", f.name)})
                self.assertEqual(os.pread(f.fileno(), 62, 0x7fffffef), b"\0" + b"\1\2\3" * 20 + b"\0")
                self.assertEqual(os.pread(f.fileno(), 3, size - 2), b"\0\x09")
        r.restic("check", "--read-data")

    def test_incremental_view_needs_its_base(self):
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        r.run("backup", "needs-full", inputs=lambda _: {"vda": disk.view(False)})
        r.run("backup", "needs-full", inputs=lambda _: {"vdb": disk.view(False)}, point=r.record.base)
        self.assertEqual(r.record.points, 1)

    def test_broken_view_leaves_no_point_and_the_next_run_resumes(self):
        r, disks = self.repository, {"vda": self.disk(), "vdb": self.disk(seed=1)}
        views = {"vda": disks["vda"].view(True),
                 "vdb": disks["vdb"].view(True, "--filter=error", "error-pread-rate=100%")}
        self.assertIn("cannot read disk vdb", r.run("backup", "retry", inputs=lambda _: views).error)
        self.assertEqual(r.points(), [])
        self.assertEqual(r.run("collect", last=1).freed_bytes, 0)
        r.record.generation += 1
        commits = []
        self.assertLess(r.backup(disks, cache="another-node", on_commit=commits.append).sent, 1.1 * MIB)
        r.record.base = ""
        r.backup(disks, on_commit=commits.append)
        new_bytes = [[disk[1] for disk in struct.iter_unpack("3Q", c.changes)] for c in commits if c.base]
        self.assertEqual(new_bytes, [[MIB, MIB], [0, 0]], "resumed uploads are new, but what is read again is not")

    def test_bandwidth_limit_and_cancellation(self):
        r, disk = self.repository, self.disk(20 * MIB, data_bytes=16 * MIB)
        slow = r.begin_backup({"vda": disk}, bytes_per_sec=16 << 10)
        wait_for(lambda: any(p.done for p in slow.seen["progress"]), "progress")
        slow.process.send_signal(signal.SIGTERM)
        result = slow.wait("retry")
        self.assertEqual((result.error, r.files("locks"), r.points()), ("cancelled", [], []))
        self.assertLess(result.sent, 8 * MIB)
        r.backup({"vda": disk})
        r.run("collect")
        self.assertEqual(r.files("tmp"), [])

    def test_invalid_requests(self):
        r, disk = self.repository, self.disk()
        r.stranger(password="short").backup({"vda": disk}, "invalid")
        r.stranger(path="a/../b").backup({"vda": disk}, "invalid")
        r.stranger(url="relative").run("probe", "invalid")
        self.assertEqual(r.files(), [])
        r.backup({"v/a": disk}, "invalid")
        r.backup({"vda": disk}, "invalid", start={"time": 1 << 62})
        r.run("show", "not-found")

    def test_damaged_cache_is_rebuilt(self):
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        for path in files_below(r.scratch + "/cache"):
            with open(path, "r+b") as f:
                f.write(noise(0, os.path.getsize(path)))
        r.backup({"vda": disk}, "retry")
        self.assertEqual(r.backup({"vda": disk}).done, 0)


class Restores(Case):
    def setUp(self):
        super().setUp()
        self.vda = self.disk(4 * MIB, data_bytes=3 * MIB)
        self.first = self.repository.backup({"vda": self.vda}).point
        self.old = bytes(self.vda.content)
        self.vda.write(CHUNK + 5, b"changed")
        self.vda.write(5 * CHUNK, bytes(CHUNK))
        self.vda.grow(5 * MIB)
        self.vda.write(4 * MIB - 1, b"grown")
        self.second = self.repository.backup({"vda": self.vda}).point
        self.new = bytes(self.vda.content)

    def test_rollback_fetches_only_what_differs(self):
        result, after = self.repository.restore_into({"vda": self.new}, ANYTHING, point=self.first)
        self.assertTrue(after["vda"] == self.old + bytes(MIB))
        self.assertEqual(result.done, 2 * 2 * CHUNK)

    def test_a_rollback_downloads_its_data_once(self):
        fresh = self.repository.restore_into({"vda": self.old}, ZEROES, point=self.first)[0]
        checked = self.repository.restore_into({"vda": noise(5, len(self.old))}, ANYTHING, point=self.first)[0]
        self.assertGreater(fresh.received, MIB)
        self.assertLess(checked.received, 1.2 * fresh.received)

    def test_standby_advances_from_the_previous_point(self):
        r, held = self.repository, {"vda": self.old + noise(3, MIB)}
        result, after = r.restore_into(held, PREVIOUS, previous=self.first)
        self.assertTrue(after["vda"] == self.new)
        self.assertEqual((result.point, result.done), (self.second, 2 * 3 * CHUNK))
        self.assertTrue(r.restore_into({"vda": noise(4, 5 * MIB)}, PREVIOUS, previous="0" * 64)[1]["vda"] == self.new)

    def test_empty_cluster_finds_and_continues_the_repository(self):
        r = self.repository
        r.stranger(path="").run("probe")
        for path, names in (("", ["cluster"]), ("cluster", ["vm"]), ("missing", [])):
            self.assertEqual([e.name for e in r.stranger(path=path, password="").run("browse").seen["entry"]], names)
        self.repository = other = r.stranger()
        self.assertEqual([p.id for p in other.check()], [self.first, self.second])
        other.run("collect", "damaged", last=1)
        other.backup({"vda": self.vda})
        self.assertEqual(([p.number for p in other.points()], other.record.points), ([1, 2, 3], 3))

    def test_refusals_change_nothing(self):
        r, held = self.repository, {"vda": noise(9, 5 * MIB)}
        files = r.files()
        wrong = r.stranger(password="x" * 40)
        wrong.backup({"vda": self.vda}, "wrong-key")
        for outcome, words, repository, contents, options in (
                ("wrong-key", "wrong key", wrong, held, {}),
                ("full", "needs 5242880 bytes", r, {"vda": noise(9, MIB)}, {}),
                ("not-found", "no disk vdb", r, {**held, "vdb": noise(9, MIB)}, {}),
                ("not-found", "no point 0000", r, held, {"point": "0" * 64})):
            result, after = repository.restore_into(contents, ANYTHING, outcome, **options)
            self.assertIn(words, result.error)
            self.assertTrue(after == contents and result.is_untouched)
        self.assertEqual(r.files(), files)
        result = r.run("restore", "full", inputs=lambda _: {"vda": Nbd("full", "5M")})
        self.assertTrue("no free space" in result.error and not result.is_untouched)

    def test_damaged_pack_is_found_before_the_first_write(self):
        r, held = self.repository, {"vda": noise(9, 5 * MIB)}
        flip(data_pack(r), 3 * MIB - 1000)
        result, after = r.restore_into(held, ANYTHING, "damaged")
        self.assertIn("pack %s is damaged" % os.path.relpath(data_pack(r), r.directory), result.error)
        self.assertTrue(after == held and result.is_untouched)
        flip(data_pack(r), 3 * MIB - 1000)

    def test_export_serves_a_point_and_protects_it(self):
        r, path = self.repository, self.scratch + "/export"
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(path)
            listener.listen()
            export = Operation(r, "export", listener=listener, point=self.first)
            self.addCleanup(export.process.kill)
            wait_for(lambda: export.seen["ready"] or export.is_done(), "the export starts")
        uri = "nbd+unix:///vda?socket=" + path
        self.assertTrue(subprocess.check_output(["nbdcopy", uri, "-"]) == self.old)
        extents = json.loads(subprocess.check_output(["nbdinfo", "--map", "--json", uri]))
        self.assertEqual([(x["length"], x["type"]) for x in extents], [(3 * MIB, 0), (MIB, 3)])
        client = nbd.NBD()
        client.set_strict_mode(0)
        client.connect_uri(uri)
        self.assertRaises(nbd.Error, client.pwrite, b"x", 0)
        r.backup({"vda": self.vda})
        r.run("collect", "locked", last=1, patience_sec=1)
        self.assertEqual(client.pread(11, CHUNK - 3), self.old[CHUNK - 3:CHUNK + 8])
        export.socket.shutdown(socket.SHUT_WR)
        export.wait("retry")
        self.assertEqual(r.run("collect", last=1).forgotten, 2)


class Collections(Case):
    slow = True

    def history(self, n):
        """Each point replaces half of the first one's data."""
        self.vda, points = self.disk(), []
        for i in range(n):
            points.append(self.repository.backup({"vda": self.vda}).point)
            self.vda.write(0, noise(100 + i, MIB // 2))
        return points

    def test_retention(self):
        r, disk = self.repository, self.disk(CHUNK, data_bytes=1)
        hours = [-200, -120, -100, -1, 0, 30, 47, 48, 49, 49.5, 49.9]  # from a Monday; -100 is in the year before
        ids = {}
        for hour in hours:
            start = {"time": int((EPOCH + hour * 3600) * 10**6), "name": "named" * (hour == -120)}
            ids[hour] = r.backup({"vda": disk}, start=start).point

        def kept(**request):
            r.run("collect", **request)
            points = [p.id for p in r.points()]
            self.assertEqual((len(points), len(r.files("snapshots"))), (r.record.points,) * 2)
            return [hour for hour in hours if ids[hour] in points]
        self.assertEqual(kept(), hours)
        self.assertEqual(kept(within_sec=50 * 3600, monthly=2, spare=ids[-200] + " " + ids[-1]), hours)
        self.assertEqual(kept(last=2, hourly=2, daily=2, weekly=2, yearly=2), [-120, -100, -1, 47, 48, 49.5, 49.9])
        self.assertEqual(kept(within_sec=3600, monthly=2), [-120, -100, 48, 49.5, 49.9])
        self.assertEqual(kept(point=ids[-120]), [-100, 48, 49.5, 49.9])
        self.assertEqual(kept(point=ids[49.9], last=1), [49.5])
        self.assertEqual(kept(point=ids[49.5], last=1), [])
        r.run("collect", "not-found", point=ids[0])
        self.assertEqual(r.files("data") + r.files("index"), [])
        self.assertFalse(r.backup({"vda": disk}).seen["ready"][0].has_base)
        self.assertEqual([p.number for p in r.points()], [len(hours) + 1])

    def test_point_from_the_future_expires_nothing(self):
        r = self.repository
        self.history(2)
        r.backup({"vda": self.vda}, start={"time": 2 * EPOCH * 10**6})
        self.assertEqual(r.run("collect", within_sec=3600).forgotten, 0)

    def test_a_clock_that_is_set_back_erases_no_history(self):
        r, disk = self.repository, self.disk(CHUNK, data_bytes=1)
        days = [0, 1, 2, 3, -900, 3, -800, 3, -700]
        ids = [r.backup({"vda": disk}, start={"time": (EPOCH + day * 86400) * 10**6}).point for day in days]
        r.run("collect", daily=3)
        self.assertEqual([ids.index(p.id) for p in r.points()], [1, 2, 6, 7, 8])

    def test_space_is_freed_in_batches(self):
        r, disk = self.repository, self.disk(4 * MIB, data_bytes=0)
        for i in range(4):
            disk.write(i * MIB, noise(i, MIB))
            r.backup({"vda": disk})
            disk.write(i * MIB, bytes(MIB // 2))
        r.backup({"vda": disk})
        self.assertTrue(r.run("collect", last=1, repack_bytes=1, must_yield=True).more)
        r.check()
        result = r.run("collect", last=1)
        self.assertFalse(result.more)
        self.assertGreater(result.freed_bytes, MIB)
        self.assertLess(r.record.stored_bytes, 2.05 * MIB)
        self.assertEqual(r.record.stored_bytes, sum(map(os.path.getsize, r.files("data"))))
        self.assertEqual((len(r.files("index")), r.files("kedge")), (1, []))
        self.assertNotIn(b"not referenced", r.restic("check"))
        self.assertTrue(r.backup({"vda": disk}).seen["ready"][0].has_base)

    def test_doubt_stops_deletion(self):
        r, points = self.repository, self.history(3)
        aside = self.scratch + "/aside"
        for path in (r.directory + "/snapshots/" + points[1], r.directory + "/snapshots", r.directory + "/index",
                     data_pack(r)):
            os.rename(path, aside)
            files = r.files()
            self.assertIn("nothing was deleted", r.run("collect", "damaged", last=1).error)
            self.assertEqual(r.files(), files)
            os.rename(aside, path)
        self.assertEqual(len(r.check()), 3)
        os.unlink(r.directory + "/snapshots/" + points[0])
        flip(r.directory + "/snapshots/" + points[1], 20)
        r.run("verify", "damaged")
        r.run("collect", "damaged")
        r.run("collect", accept_loss=True)
        self.assertEqual([p.id for p in r.points()], points[2:])
        r.run("verify", read_percent=100)

    def test_damage_is_sent_again(self):
        r = self.repository
        self.history(2)
        for name, damage, verifier in (
                ("data", lambda: flip(data_pack(r), MIB // 4), "repair"),
                ("data, found by a reader", lambda: flip(data_pack(r), 5000), "verify"),
                ("missing", lambda: os.unlink(data_pack(r)), "repair"),
                ("truncated", lambda: os.truncate(data_pack(r), 1000), "repair"),
                ("trees", lambda: flip(min(r.files("data"), key=os.path.getsize), 30), None)):
            with self.subTest(name):
                r.backup({"vda": self.vda})
                r.run("collect", last=1)
                damage()
                if verifier:
                    points = r.run(verifier, "damaged", read_percent=100).seen["point"]
                    self.assertEqual([p.damaged for p in points], [True])
                else:
                    shutil.rmtree(r.scratch + "/cache")
                self.assertFalse(r.backup({"vda": self.vda}).seen["ready"][0].has_base)
                r.run("collect")
                self.assertEqual(len(r.check()), 2)  # the same chunks complete the older point too

    def test_damage_that_a_restore_found_is_sent_again(self):
        r = self.repository
        self.history(1)
        r.backup({"vda": self.vda})
        flip(data_pack(r), MIB - 1000)
        r.restore_into({"vda": bytes(2 * MIB)}, ZEROES, "damaged")
        self.assertLess(r.backup({"vda": self.vda}).sent, 1.1 * MIB)

    def test_lost_index_is_rebuilt_from_the_packs(self):
        r = self.repository
        self.history(2)
        flip(r.files("index")[0], 30)
        for point in r.points():
            r.assert_restores(point, cache="reader")
        self.assertEqual([p.damaged for p in r.run("verify", "damaged").seen["point"]], [False, False])
        self.assertTrue(r.backup({"vda": self.vda}).seen["ready"][0].has_base)
        r.check()
        for operation, request in (("repair", {}), ("collect", {"accept_loss": True})):
            for path in r.files("index"):
                os.unlink(path)
            r.run("verify", "damaged")
            r.run(operation, **request)
            self.assertEqual(len(r.check()), 3)

    def test_accepting_a_loss_expires_no_intact_point(self):
        r, points = self.repository, self.history(1)
        packs = r.files("data")
        r.backup({"vda": self.vda})
        os.unlink(max(set(r.files("data")) - set(packs), key=os.path.getsize))
        r.run("collect", "damaged", last=1)
        r.run("collect", last=1, accept_loss=True)
        self.assertEqual([p.id for p in r.points()], points)

    def test_point_that_an_adopted_listing_lacked_still_counts(self):
        path = "%s/snapshots/%s" % (self.repository.directory, self.history(2)[0])
        self.repository = r = self.repository.stranger()
        os.rename(path, self.scratch + "/aside")
        r.backup({"vda": self.vda})
        os.rename(self.scratch + "/aside", path)
        r.run("collect")
        self.assertEqual(([p.number for p in r.points()], r.record.points), ([1, 2, 3], 3))

    def test_lost_point_blocks_collection_until_it_is_given_up(self):
        r, points = self.repository, self.history(2)
        flip(data_pack(r), 100)
        self.assertEqual([p.damaged for p in r.run("repair", "damaged", read_percent=100).seen["point"]], [True, False])
        r.restore_into({"vda": bytes(2 * MIB)}, ZEROES, "damaged", point=points[0])
        self.assertIn(points[0][:12], r.run("collect", "damaged").error)
        self.assertEqual(r.run("collect", accept_loss=True).forgotten, 1)

    def test_store_that_went_back_adopts_newer_points(self):
        r = self.repository
        self.history(1)
        old = vars(r.record).copy()
        self.history(2)
        r.run("collect", last=2)
        vars(r.record).update(old)
        self.assertIn("nothing was deleted", r.run("collect", "retry", last=1).error)
        self.assertFalse(r.backup({"vda": self.vda}).seen["ready"][0].has_base)
        r.run("collect")
        self.assertEqual([p.number for p in r.points()], [2, 3, 4])

    def test_destroy(self):
        r = self.repository
        self.history(2)
        self.repository = None
        r.stranger(password="x" * 40).run("destroy", "wrong-key")
        r.run("destroy", "deposed", on_commit=lambda _: vars(r.record).update(generation=2))
        self.assertEqual(len(r.check()), 2)
        r.run("destroy")
        r.run("destroy")
        r.backup({"vda": self.vda}, "not-found")
        self.assertEqual((r.files(), r.record.points), ([], 0))
        self.assertEqual(os.listdir(r.directory), [])


class StockRestic(Case):
    def test_prune_invalidates_the_cache(self):
        r, disk = self.repository, self.disk()
        first = r.backup({"vda": disk}).point
        disk.write(0, noise(1, MIB))
        r.backup({"vda": disk})
        r.restic("forget", "--prune", "--max-unused", "0", first)
        disk.write(0, noise(0, MIB))
        result = r.backup({"vda": disk})
        self.assertTrue(result.seen["ready"][0].has_base)
        self.assertGreater(result.sent, MIB)

    def test_prune_after_a_crashed_commit_leaves_no_broken_point(self):
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        disk.write(0, noise(1, MIB))
        dying = []
        dying.append(r.begin_backup({"vda": disk}, on_commit=lambda _: wait_for(lambda: dying, "it")[0].process.kill()))
        dying[0].wait("killed")
        r.restic("unlock", "--remove-all")
        r.restic("prune")
        self.assertFalse(r.backup({"vda": disk}).seen["ready"][0].has_base)
        self.assertEqual([p.number for p in r.points()], [1, 3])

    def test_locks_and_snapshots_of_restic_are_respected(self):
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        with subprocess.Popen(r.restic_argv("backup", "--quiet", "--stdin"), stdin=subprocess.PIPE) as restic:
            # restic looks for other locks again after it has written its own. It reads its input only after that.
            restic.stdin.write(b"not Kedge's")
            restic.stdin.flush()
            wait_for(lambda: is_drained(restic.stdin) or restic.poll() is not None, "restic has its lock")
            self.assertIn("locked by restic", r.run("collect", "locked").error)
            r.backup({"vda": disk})
        r.reclaim_files()
        self.assertEqual(r.run("collect", last=1).forgotten, 1)
        self.assertEqual(r.restic("dump", "--path", "/stdin", "latest", "stdin"), b"not Kedge's")

    def test_restic_respects_the_lock_and_a_removed_lock_ends_the_run(self):
        r, disk = self.repository, self.disk()

        def interfere(_has_base):
            r.restic("unlock")  # signals the process, to find out whether it exists
            with self.assertRaisesRegex(AssertionError, "already locked"):
                r.restic("prune")
            r.restic("unlock", "--remove-all")
            return {"vda": disk.view(True)}
        self.assertIn("lock was removed", r.run("backup", "retry", inputs=interfere).error)
        r.backup({"vda": disk})

    def test_repository_that_restic_created(self):
        r = self.repository
        r.restic("init", "--repository-version", "2")
        r.backup({"vda": self.disk()}, start={"name": "kept"})
        r.restic("tag", "--add", "extra")
        r.run("collect", last=1)
        self.assertEqual([p.name for p in r.points()], ["kept"])


if __name__ == "__main__":
    harness.main()
