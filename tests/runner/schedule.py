# SPDX-License-Identifier: Apache-2.0
"""Selects steps by name and runs them in parallel.

Each step belongs to a lane, which limits how many of its kind run simultaneously:

    cluster   mostly waits for leases, elections and guests
    build     compiles on every core
    disk      saturates the disk
    cpu       only computes, at low priority, while the others wait
    alone     is timing-sensitive: nothing else runs with it

An overloaded machine finishes no sooner, and its guests miss their deadlines. So beyond one step per core, a step of
normal priority starts only if its recorded load fits beside that of the others, and the CPUs do have spare time.
times.tsv is that record: a copy of build/test-logs/times.tsv from a default run.
"""
import collections
import os
import time

from step import Outcome, Running

WINDOW_S = 3
SPARE_CPUS = 0.3
LOAD_PER_CORE = 0.8

Cost = collections.namedtuple("Cost", "wall_s load")
UNRECORDED = Cost(60, 0.7)  # as with one busy guest


def read_costs(path):
    with open(path, encoding="utf-8") as f:
        rows = [line.split() for line in f][1:]
    # Half a second more, because the load of a very short step says little.
    return {name: Cost(float(wall_s), float(cpu_s) / (float(wall_s) + 0.5)) for name, wall_s, cpu_s in rows}


COSTS = read_costs(os.path.join(os.path.dirname(os.path.abspath(__file__)), "times.tsv"))


def cost(step):
    return COSTS.get(step.name, UNRECORDED)


class Headroom:
    """Idle and low-priority CPU time over the last WINDOW_S."""

    def __init__(self):
        self.samples = collections.deque()

    def is_available(self):
        with open("/proc/stat", encoding="ascii") as f:
            _, nice, _, idle, iowait = map(int, f.readline().split()[1:6])
        now, spare = time.monotonic(), (nice + idle + iowait) / os.sysconf("SC_CLK_TCK")
        self.samples.append((now, spare))
        while len(self.samples) > 1 and now - self.samples[1][0] >= WINDOW_S:
            self.samples.popleft()
        began, before = self.samples[0]
        return now - began >= WINDOW_S and (spare - before) / (now - began) >= SPARE_CPUS


def lanes(jobs):
    return {"cluster": jobs, "build": 1, "disk": 1, "cpu": max(1, jobs // 3)}


def select(steps, words):
    """The steps whose names contain one of @words, and all that they need."""
    by_name = {step.name: step for step in steps}
    pending, chosen = [], set()
    for word in words or [""]:
        found = [s.name for s in steps if word.lower() in s.name.lower() and (word or s.kind != "setup")]
        if not found:
            raise LookupError("no step matches '%s' (see --list)" % word)
        pending += found
    while pending:
        name = pending.pop()
        if name not in chosen:
            chosen.add(name)
            pending += by_name[name].needs
    return [step for step in steps if step.name in chosen]


def has_slot(step, running, limits, has_headroom, cores):
    """May @step start beside the steps @running?"""
    busy = [other.lane for other in running]
    if step.lane == "alone":
        return not busy
    if "alone" in busy or busy.count(step.lane) >= limits[step.lane]:
        return False
    foreground = [other for other in running if not other.is_background]
    if step.is_background or len(foreground) < max(2, cores):
        return True
    return has_headroom and sum(cost(each).load for each in (step, *foreground)) <= LOAD_PER_CORE * cores


def run(steps, limits, logs, report):
    """Calls @report with each outcome, and returns them all. An exception stops the steps that still run."""
    waiting = sorted(steps, key=lambda step: (step.lane == "alone", -step.weight, -cost(step).wall_s))
    running, done, headroom, cores = [], {}, Headroom(), len(os.sched_getaffinity(0))

    def finish(outcome):
        done[outcome.name] = outcome
        report(outcome)

    try:
        while waiting or running:
            has_headroom = headroom.is_available()
            for step in [s for s in waiting if all(name in done for name in s.needs)]:
                broken = [name for name in step.needs if done[name].failed]
                if broken:
                    waiting.remove(step)
                    finish(Outcome(step.name, failed=1, problem="not run, because %s failed" % broken[0]))
                elif has_slot(step, [r.step for r in running], limits, has_headroom, cores):
                    waiting.remove(step)
                    running.append(Running(step, logs, "%d.%d" % (os.getpid(), len(waiting))))
            time.sleep(0.25)
            for one in list(running):
                outcome = one.poll()
                if outcome:
                    running.remove(one)
                    finish(outcome)
    finally:
        for one in running:
            one.stop()
        for one in running:
            while one.process.returncode is None and not one.poll():
                time.sleep(0.1)
    return list(done.values())
