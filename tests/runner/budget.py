# SPDX-License-Identifier: Apache-2.0
"""Estimates how long steps take, and runs as many as fit before a deadline.

A step's share of the machine is its whole duration if it runs alone. Otherwise it is its CPU time divided among the
cores, or its duration divided among the slots of its lane, whichever is more. A run takes the sum of the shares, but no
less than its setup steps plus its longest step. Steps are chosen cheapest first, where each also bears a part of the
setup steps that it needs. Estimates err both ways, so the scheduler starts no step that would end after the deadline,
and time that is left over is filled by a further round.
"""
import collections
import dataclasses
import pathlib
import time
from collections.abc import Callable

import schedule
from step import Outcome, Step

WARM = 0.1  # the part of its time that a setup step takes once it has succeeded in this working tree


class Budget:
    def __init__(self, steps: list[Step], limits: dict[str, int], cores: int, logs: str) -> None:
        """@steps includes the setup steps that the others need."""
        self.steps, self.limits, self.cores, self.logs = steps, limits, cores, logs
        self.setups = {step.name: {each.name for each in schedule.with_needs(steps, [step])} - {step.name}
                       for step in steps if step.kind != "setup"}
        self.share_s = {step.name: self.share_of(step) for step in steps}
        self.done: dict[str, Outcome] = {}

    def share_of(self, step: Step) -> float:
        cost = schedule.cost(step)
        if step.kind == "setup":
            is_warm = marker(self.logs, step.name).exists()
            return cost.wall_s * (WARM if is_warm else 1) / (self.cores if step.lane == "build" else 1)
        return max(schedule.duration_s(step) / self.limits[step.lane],
                   cost.wall_s * cost.load / (schedule.LOAD_PER_CORE * self.cores) * (step.lane != "alone"))

    def seconds(self, tests: list[Step]) -> float:
        """The estimated duration of a run of @tests and of their setup steps that are not done."""
        setups = set().union(*(self.setups[step.name] for step in tests)) - self.done.keys()
        return sum(self.share_s[name] for name in setups) + max([sum(self.share_s[step.name] for step in tests),
                                                                 *map(schedule.duration_s, tests)])

    def choose(self, seconds: float) -> list[Step]:
        """The steps that fit into @seconds, without their setup steps and without those that have run."""
        failed = {name for name, outcome in self.done.items() if outcome.failed}
        tests = [step for step in self.steps if step.kind != "setup" and step.name not in self.done
                 and not self.setups[step.name] & failed]
        users = collections.Counter(name for step in tests for name in self.setups[step.name] - self.done.keys())

        def price(step: Step) -> float:
            return self.share_s[step.name] + sum(self.share_s[name] / users[name]
                                                 for name in self.setups[step.name] if name in users)

        chosen: list[Step] = []
        for step in sorted(tests, key=price):
            if self.seconds([*chosen, step]) <= seconds:
                chosen.append(step)
        return chosen

    def run(self, deadline: float, report: Callable[[Outcome], None]) -> list[Outcome]:
        """As schedule.run(). @deadline is a value of time.monotonic()."""
        while chosen := self.choose(deadline - time.monotonic()):
            steps = [dataclasses.replace(step, needs=tuple(name for name in step.needs if name not in self.done))
                     for step in schedule.with_needs(self.steps, chosen) if step.name not in self.done]
            outcomes = schedule.run(steps, self.limits, self.logs, report, deadline)
            if not outcomes:
                break
            self.done.update((outcome.name, outcome) for outcome in outcomes)
        return list(self.done.values())


def marker(logs: str, name: str) -> pathlib.Path:
    """The file that exists once the setup step @name has succeeded."""
    return pathlib.Path(logs, name + ".succeeded")
