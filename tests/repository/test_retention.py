#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""B26: a point keeps the longest retention that it has been under, until a shorter one is confirmed."""
import datetime
import random
from typing import Any
from unittest import mock

from supervisor import EPOCH, Case, harness

import previous_release  # isort: skip

Keep = dict[str, int]
PERIODS = {"last": "%s", "hourly": "%F %H", "daily": "%F", "weekly": "%G %V", "monthly": "%Y %m", "yearly": "%Y"}
HOUR = 3600


def selected(times: list[int], rule: str, count: int) -> set[int]:
    """The newest of @times in each of the last @count periods."""
    newest = {datetime.datetime.fromtimestamp(time, datetime.UTC).strftime(PERIODS[rule]): time for time in times}
    return set(sorted(newest.values())[::-1][:count])


def all_selected(times: list[int], keep: Keep) -> set[int]:
    return set().union(*(selected(times, rule, count) for rule, count in keep.items())) if keep else set(times)


class Points(Case):
    def take(self, time: int, keep: Keep, **start: Any) -> None:
        self.repository.backup({}, start={"time": time * 10**6, "last": 0, **keep, **start})

    def times(self) -> list[int]:
        return [point.time // 10**6 for point in self.repository.points()]

    def prune(self, keep: Keep, **request: Any) -> tuple[list[int], int]:
        """Returns the remaining points as days, and how many of them an earlier retention holds."""
        held = self.repository.run("collect", **keep, **request).held
        return [(time - EPOCH) // (24 * HOUR) for time in self.times()], held

    def nights(self, days: list[int], keep: Keep, **start: Any) -> None:
        for day in days:
            self.take(EPOCH + day * 24 * HOUR, keep, **start)

    def tearDown(self) -> None:
        self.repository.restic("--no-lock", "check", "--read-data")


class Retention(Points):
    def test_policies_change_at_random(self) -> None:
        for seed in range(2):
            with self.subTest(seed=seed):
                self.repository = self.make_repository()
                self.live(random.Random(seed))

    def live(self, rng: random.Random) -> None:
        """The model remembers, for each rule and count that has ended, the points that it selected last."""
        keep: Keep = {"daily": 2, "monthly": 3}
        promised: dict[tuple[str, int], set[int]] = {}
        time, times, has_held = EPOCH, list[int](), False
        for _ in range(50):
            time += rng.choice((1, 5, 24, 24, 200, 700)) * HOUR
            self.take(time, keep)
            times.append(time)
            promised = {(rule, count): points for (rule, count), points in promised.items()
                        if keep.get(rule, 0) < count}
            promised |= {(rule, count): selected(times, rule, count) for rule, count in keep.items()}
            if rng.random() < 0.25:
                keep = {rule: rng.randint(1, 4) for rule in rng.sample(list(PERIODS), rng.randint(1, 3))}
            shortens = rng.random() < 0.08
            if shortens:
                promised = {(rule, count): selected(times, rule, count) for rule, count in keep.items()}
            wanted = all_selected(times, keep)
            held = set().union(*(points for (rule, count), points in promised.items()
                                 if count > keep.get(rule, 0))) - wanted
            result = self.repository.run("collect", **keep, shortens=shortens)
            times = self.times()
            self.assertEqual((times, result.held), (sorted(wanted | held), len(held)))
            has_held |= bool(held)
        self.assertTrue(has_held)

    def test_points_without_a_retention_stay_until_one_is_confirmed(self) -> None:
        self.nights([0, 1, 2], {}, keeps_all=True)
        self.nights([3, 4, 5], {"daily": 2})
        self.assertEqual(self.prune({"daily": 2}), ([0, 1, 2, 4, 5], 3))
        self.assertEqual(self.prune({}, shortens=True), ([0, 1, 2, 4, 5], 0))
        self.assertEqual(self.prune({"daily": 4}, shortens=True), ([1, 2, 4, 5], 0))
        self.nights([6], {"daily": 4})
        self.assertEqual(self.prune({"daily": 4}), ([2, 4, 5, 6], 0))

    def test_points_without_a_record_expire_only_under_a_retention_that_they_fit(self) -> None:
        cases = [({"daily": 2, "monthly": 3}, ([0, 40, 72, 73], 0), ([40, 73, 110], 0)),
                 ({"daily": 2}, ([0, 40, 69, 70, 71, 72, 73], 5), ([0, 40, 69, 70, 71, 72, 73, 110], 6))]
        for keep, after_one, after_two in cases:
            with self.subTest(keep):
                self.repository = self.make_repository()
                self.nights([0, 40, 69, 70, 71, 72], {})  # the last two came after the last prune
                self.nights([73], keep)
                self.assertEqual(self.prune(keep), after_one)
                self.nights([110], keep)
                self.assertEqual(self.prune(keep), after_two)

    def test_requested_points_without_a_record_stay(self) -> None:
        self.nights([0, 1], {}, note="a job")
        self.nights([2, 3], {"daily": 2})
        self.assertEqual(self.prune({"daily": 2}), ([0, 1, 2, 3], 2))

    def test_a_point_without_a_policy_inherits(self) -> None:
        self.nights([0], {"daily": 2})
        self.nights([1, 2], {}, inherits_keep=True)
        self.assertEqual(self.prune({"daily": 1}), ([1, 2], 1))

    def test_accepting_a_loss_still_reports_the_earlier_retention(self) -> None:
        self.nights([0, 1, 2], {"daily": 3})
        self.assertEqual(self.prune({"daily": 1}, accept_loss=True), ([0, 1, 2], 2))

    def test_the_repository_alone_has_the_retention(self) -> None:
        self.nights([0, 40, 41], {"monthly": 2})
        self.assertIn(b"keep-monthly=2", self.repository.restic("--no-lock", "snapshots", "--json"))
        self.repository = self.repository.stranger()
        self.nights([42, 43], {"daily": 1})
        self.assertEqual(self.prune({"daily": 1}), ([0, 41, 43], 2))

    def test_extra_points_displace_only_each_other(self) -> None:
        self.nights([0, 1, 2], {"last": 2})
        self.nights([3, 4, 5], {"last": 2}, is_extra=True)
        self.assertEqual(self.prune({"last": 2}), ([1, 2, 4, 5], 0))


class PreviousRelease(Points):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_its_points_expire_as_before_and_it_continues_after_a_rollback(self) -> None:
        previous = mock.patch.object(harness, "BUILD", previous_release.folder())
        with previous:
            self.nights([0, 1], {})
        self.nights([2, 3], {"daily": 3})
        self.assertEqual(self.prune({"daily": 3}), ([1, 2, 3], 0))
        with previous:
            self.nights([4], {})
            self.assertEqual(self.prune({"daily": 3}), ([2, 3, 4], 0))


if __name__ == "__main__":
    harness.main()
