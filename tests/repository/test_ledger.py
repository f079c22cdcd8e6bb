#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""B27: the work of a backup, a restore and a listing does not grow with the points, and any retention fits the state.

Most cases use a ledger with three entries in a page, so that a few points give it several levels."""
import os
import random
import shutil
import tempfile
from collections.abc import Iterator
from typing import Any
from unittest import mock

import generated_point
import stores
import supervisor
import test_targets
from supervisor import CHUNK, EPOCH, MIB, ZEROES, Case, harness, noise

import previous_release  # isort: skip

DAY = 86400


def selected(points: list[Any], newest: int = 0, named: bool = False, prefix: str = "", page: int = 0,
             before: int = 0) -> tuple[list[str], int]:
    """The IDs that a query must select from all @points, and how many its page omits."""
    unnamed = [p for p in points if not p.name]
    first = unnamed[-newest].number if 0 < newest <= len(unnamed) else 0
    candidates = sorted((p.time for p in unnamed if page and p.time < (before or 1 << 63)), reverse=True)
    earliest = candidates[:page][-1] // 1000 * 1000 if candidates else 0
    on_page = {p.id for p in unnamed if p.time in candidates and p.time >= earliest}
    return [p.id for p in points if p.id in on_page or (newest and p.number >= first) or (named and p.name) or
            (prefix and p.id.startswith(prefix))], len(candidates) - len(on_page)


class SmallPages(Case):
    def make_repository(self) -> supervisor.Repository:
        repository = super().make_repository()
        repository.many_points = 3
        return repository

    def tearDown(self) -> None:
        self.repository.restic("--no-lock", "check", "--read-data")

    def take(self, seconds: float, **start: Any) -> str:
        return str(self.repository.backup({}, start={"time": int((EPOCH + seconds) * 10**6), **start}).point)

    def take_twice_daily(self, days: int) -> list[str]:
        return [self.take(i * DAY // 2) for i in range(2 * days)]

    def ids(self, repository: supervisor.Repository | None = None) -> list[str]:
        return [p.id for p in (repository or self.repository).points()]

    def hidden(self, directory: str) -> Any:
        aside, path = tempfile.mkdtemp(dir=self.scratch) + "/aside", self.repository.directory + "/" + directory
        os.rename(path, aside)
        return lambda: os.rename(aside, path)


class Ledger(SmallPages):
    slow = True

    def test_queries_agree_with_the_snapshot_files(self) -> None:
        r, rng, ids = self.repository, random.Random(1), list[str]()
        for step in range(45):
            seconds = rng.choice([step * 600] * 6 + [-rng.randrange(DAY), 3000, 3000.0004])  # clocks can be wrong
            ids.append(self.take(seconds, name=f"n{step}" * (rng.random() < 0.15)))
            if step in (20, 33):
                r.run("collect", point=ids.pop(rng.randrange(len(ids))))
        self.assertEqual((len(r.files("ledger")), r.record.points), (1, len(ids)))
        points = r.points()
        self.assertEqual([p.id for p in points], ids)
        for directory in "snapshots", "ledger":  # either one is enough
            restore = self.hidden(directory)
            for reader in [r, r.stranger()] * 15:
                query: dict[str, Any] = {key: value for key, value in (
                    ("newest", rng.randint(1, 5)), ("named", True), ("prefix", rng.choice(ids)[:8]),
                    ("before", rng.choice(points).time)) if rng.random() < 0.4} | {"page": rng.choice([0, 1, 2, 7, 99])}
                query["page"] = query["page"] or int(query.keys() <= {"page", "before"})
                result = reader.run("list", **query)
                found = [p.id for p in result.seen["point"]], result.omitted
                self.assertEqual(found, selected(points, **query), query)
                self.assertEqual(result.latest, max(p.time for p in points))
            restore()

    def test_late_snapshot_file_stays_hidden_although_the_state_has_few_ranges(self) -> None:
        r, ids = self.repository, self.take_twice_daily(8)
        late = r.directory + "/snapshots/" + ids[2]
        shutil.copy2(late, self.scratch + "/late")
        self.assertEqual(r.run("collect", daily=100).forgotten, 8)
        shutil.copy2(self.scratch + "/late", late)
        self.assertEqual([p.id for p in r.run("verify").seen["point"]], ids[1::2])
        r.run("collect")
        self.assertEqual((self.ids(), r.record.points, os.path.exists(late)), (ids[1::2], 8, False))
        os.rename(r.directory + "/snapshots/" + ids[3], self.scratch + "/lost")
        self.assertIn("lists 7 of 8 points", r.run("collect", "damaged").error)
        r.run("verify", "damaged")

    def test_lost_or_damaged_ledger_is_written_again(self) -> None:
        r, ids = self.repository, self.take_twice_daily(6)

        def spoil(path: str) -> None:
            with open(path, "r+b") as f:
                f.write(b"rotten")
        for directory, damage in [(d, how) for d in ("ledger", "ledger-pages") for how in (os.unlink, spoil)]:
            with self.subTest(directory=directory, damage=damage.__name__):
                damage(r.files(directory)[0])
                self.assertEqual((self.ids(), self.ids(r.stranger())), (ids, ids))
                ids.append(self.take(len(ids) * DAY))
                r.run("verify")
                r.run("collect")
                restore = self.hidden("snapshots")
                self.assertEqual((self.ids(r.stranger()), r.record.points), (ids, len(ids)))
                restore()
                pages = r.files("ledger-pages")
                self.assertEqual(len(pages), len(ids) // 3 + len(ids) // 9)
                r.run("collect")
                self.assertEqual(r.files("ledger-pages"), pages)

    def test_point_that_a_listing_lacks_is_not_lost(self) -> None:
        r, ids = self.repository, self.take_twice_daily(6)
        r.run("collect", daily=100)
        ids = ids[1::2]
        os.unlink(*r.files("ledger"))
        restore = self.hidden("snapshots/" + ids[1])
        ids.append(self.take(7 * DAY))
        restore()
        self.assertEqual(self.ids(r.stranger()), ids)
        r.run("collect")
        self.assertEqual(self.ids(), ids)

    def test_store_that_went_back_adopts_newer_points(self) -> None:
        r, ids = self.repository, self.take_twice_daily(3)
        old = vars(r.record).copy()
        ids.append(self.take(4 * DAY))
        vars(r.record).update(old)
        self.assertEqual(self.ids(), ids)
        ids.append(self.take(5 * DAY))
        self.assertEqual([(p.id, p.number) for p in r.stranger().points()], list(zip(ids, range(1, 9))))

    def test_nothing_new_is_written_before_the_upgrade_is_final(self) -> None:
        r = self.repository
        self.take_twice_daily(3)
        self.repository = other = r.stranger()
        other.many_points = 0
        self.take(4 * DAY)
        self.assertEqual((r.files("ledger"), len(other.stranger().points())), ([], 7))

    def test_destroy(self) -> None:
        self.take_twice_daily(3)
        self.repository.run("destroy")
        self.assertEqual(self.repository.files(), [])
        self.repository = self.make_repository()
        self.take(0)


class PreviousRelease(SmallPages):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_it_reads_the_repository_of_an_upgraded_site(self) -> None:
        r, disk = self.repository, self.disk()
        for day in range(10):
            disk.write(0, noise(day, CHUNK))
            r.backup({"vda": disk}, start={"time": (EPOCH + day * DAY // 2) * 10**6})
        r.run("collect", daily=100)
        with mock.patch.object(harness, "BUILD", previous_release.folder()):
            self.assertEqual([p.number for p in r.stranger().check()], [2, 4, 6, 8, 10])

    def test_cache_forgets_complete_points_during_a_rollback(self) -> None:
        r, disk = self.repository, self.disk()
        r.many_points = 0
        r.backup({"vda": disk})
        os.unlink(max(r.files("data"), key=os.path.getsize))
        with mock.patch.object(harness, "BUILD", previous_release.folder()):
            r.run("show")
        self.assertFalse(r.backup({"vda": disk}).seen["ready"][0].has_base)
        r.run("collect", last=1)


class Owners(test_targets.Owners):
    """All cases of deposed and killed owners, with a ledger from the second point."""

    def make_repository(self, certificate: str | None = None) -> supervisor.Repository:
        repository: supervisor.Repository = super().make_repository(certificate)
        repository.many_points = 1
        return repository

    def interrupt(self, *args: Any) -> bool:
        was_stopped: bool = super().interrupt(*args)
        r = self.repository
        self.assertEqual([p.id for p in r.stranger().points()], [p.id for p in r.points()])
        self.assertEqual(len(r.files("ledger")), 1)
        return was_stopped


class ManyPoints(Case):
    slow = True
    POINTS = 2600

    def setUp(self) -> None:
        super().setUp()
        self.r, self.repository = generated_point.History(self.scratch, self.POINTS), None

    def requests(self) -> Iterator[list[tuple[str, str]]]:
        """Serves the repository as a bucket, and yields the requests since the last time."""
        server, seen = stores.Scripted(self.scratch + "/nas"), list[tuple[str, str]]()
        self.addCleanup(server.close)
        server.hook = lambda method, name: seen.append((method, name))
        self.r.location.update(server.location)
        while True:
            taken, seen[:] = seen[:], []
            yield taken

    def test_no_work_grows_with_the_points(self) -> None:
        r, old, requests = self.r, self.r.points()[1000], self.requests()
        next(requests)
        r.begin_next().wait("ok")
        self.assertEqual(r.record.points, self.POINTS + 1)
        work = {"backup": next(requests)}
        self.assertEqual(len(r.stranger().run("list", page=100, before=old.time).seen["point"]), 100)
        work["page"] = next(requests)
        self.assertEqual(r.stranger().run("list", prefix=old.id[:12], named=True).seen["point"], [old])
        work["search"] = next(requests)
        _, disks = r.stranger().restore_into({"root": bytes(MIB)}, ZEROES, point=old.id)
        self.assertTrue(disks["root"] == r.content(old.number))
        work["restore"] = next(requests)
        for name, made in work.items():
            with self.subTest(name):
                self.assertLess(len(made), 60, made)
                self.assertFalse([path for method, path in made if method == "LIST" and "snapshots" in path])
        self.assertFalse([path for _, path in work["restore"] if "index" in path])

    def test_restore_finds_data_that_has_moved_or_lacks_lookup_files(self) -> None:
        r, old = self.r, self.r.points()[-20]
        reader = r.stranger()
        for change in (lambda: None, lambda: r.run("collect", last=2000, wants_lookup=True),
                       lambda: r.run("collect", last=1000), lambda: shutil.rmtree(r.directory + "/lookup")):
            change()
            self.assertTrue(reader.restore_into({"root": bytes(MIB)}, ZEROES, point=old.id)[1]["root"] ==
                            r.content(old.number))

    def test_long_retention_and_a_prune_that_gives_way(self) -> None:
        r = self.r
        first = r.run("collect", hourly=10000, must_yield=True)
        kept = len(r.points())
        self.assertEqual((first.more, first.forgotten + kept, r.record.points), (True, self.POINTS, kept))
        self.assertAlmostEqual(kept, self.POINTS / 12, delta=3)
        self.assertEqual(len(r.files("snapshots")), self.POINTS - 1000)
        r.begin_next().wait("ok")
        self.assertFalse(r.run("collect", hourly=10000).more)
        self.assertEqual(len(r.files("snapshots")), r.record.points)
        self.assertLess(len(r.record.state), 1500)
        r.restic("--no-lock", "check", "--read-data")
        old = r.points()[50]
        self.assertTrue(r.dump(old.id, "root") == r.content(old.number))


class Year(Case):
    """Each night, a tenth of the disk has changed, a backup is taken, and one prune runs."""

    slow = True
    CHUNKS, DAYS = 80, 365

    def live(self, rng: random.Random, hot_share: float, **keep: int) -> None:
        r, disk = self.repository, self.disk(self.CHUNKS * CHUNK, data_bytes=self.CHUNKS * CHUNK)
        written, versions = [-1] * self.CHUNKS, dict[int, set[tuple[int, int]]]()
        weights = [hot_share * 5 if i % 5 == 0 else (1 - hot_share) * 1.25 for i in range(self.CHUNKS)]
        for day in range(self.DAYS):
            while len(disk.changed) < self.CHUNKS // 10:
                chunk = rng.choices(range(self.CHUNKS), weights)[0]
                disk.write(chunk * CHUNK, rng.randbytes(CHUNK))
                written[chunk] = day
            time = (EPOCH + day * DAY) * 10**6
            versions[time] = set(enumerate(written))
            r.backup({"vda": disk}, start={"time": time}, wants_lookup=True)
            self.assertFalse(r.run("collect", wants_lookup=True, repack_bytes=MIB, **keep).more)
            points = r.points()
            r.expected = {p.time: r.expected[p.time] for p in points}
            needed = len(set().union(*(versions[p.time] for p in points))) * CHUNK
            self.assertLess(sum(map(os.path.getsize, r.files())), 1.2 * needed, f"day {day}")

    def test_database_with_hot_chunks(self) -> None:
        self.live(random.Random(1), 0.9, daily=14)

    def test_uniform_changes_and_a_short_retention(self) -> None:
        self.DAYS = 60
        self.live(random.Random(2), 0.2, daily=2, monthly=2)


if __name__ == "__main__":
    harness.main()
