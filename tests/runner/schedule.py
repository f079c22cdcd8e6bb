# SPDX-License-Identifier: Apache-2.0
"""Selects steps by name and runs them in parallel.

Each step belongs to a lane, which limits how many of its kind run simultaneously:

    cluster   mostly waits for leases, elections and guests
    build     compiles on every core; cluster and disk steps wait until all builds are done
    fetch     downloads and prepares a fixture
    disk      saturates the disk
    cpu       only computes, mostly at low priority, while the others wait
    emulator  boots emulated machines, on about one core: only another such step runs with it
    alone     is timing-sensitive: nothing else runs with it

An overloaded machine finishes no sooner, and its guests miss their deadlines. So beyond one step per core, a step of
normal priority starts only if its recorded load fits beside that of the others, and the CPUs do have spare time.
"""
import collections
import dataclasses
import itertools
import math
import os
import time
import zlib

from janitor import Janitor
from step import Outcome, Running

WINDOW_S = 3
SPARE_CPUS = 0.3
LOAD_PER_CORE = 0.8
ASAN_SUFFIX = "+asan"
EXCLUSIVE = ("alone", "emulator")  # lanes whose steps run with no step of another lane

Cost = collections.namedtuple("Cost", "wall_s load")
UNRECORDED = Cost(60, 0.7)  # as with one busy guest


def cost(step):
    # Half a second more, because the load of a very short step says little.
    return UNRECORDED if step.wall_s is None else Cost(step.wall_s, step.cpu_s / (step.wall_s + 0.5))


def duration_s(step):
    """The expected duration. The recorded one of a background step is mostly its wait for the other steps."""
    return step.cpu_s if step.is_background and step.cpu_s is not None else cost(step).wall_s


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


def default_jobs(cores):
    return min(12, 6 * cores)


def lanes(jobs, cores):
    return {"cluster": jobs, "build": min(2, cores), "fetch": 1, "disk": min(2, jobs), "cpu": min(jobs, cores),
            "emulator": min(2, jobs, cores), "alone": 1}


def matches(step, word):
    """A feature's classes are also found as cluster-FILE.CLASS, and a class under ASan as CLASS+asan."""
    if word.endswith(ASAN_SUFFIX):
        return step.is_sanitized and matches(step, word.removesuffix(ASAN_SUFFIX))
    alias = "cluster-" + step.name.partition("-")[2] if step.source.startswith("tests/features/") else ""
    return word.lower() in step.name.lower() or word.lower() in alias.lower()


def select(steps, words):
    """The steps whose names contain one of @words, and all that they need."""
    chosen = []
    for word in words or [""]:
        found = [step for step in steps if matches(step, word) and (step.kind != "setup" or step.name == word)]
        found = found or [step for step in steps if matches(step, word)]
        if not found:
            raise LookupError("no step matches '%s' (see --all --list)" % word)
        chosen += found
    return with_needs(steps, chosen)


def shard(steps, k, n):
    """Only its name decides a step's shard, so adding a test or recording times between two shards loses no step."""
    return with_needs(steps, [s for s in steps if s.kind != "setup" and zlib.crc32(s.name.encode()) % n == k - 1])


def with_needs(steps, wanted):
    by_name = {step.name: step for step in steps}
    pending, chosen = [step.name for step in wanted], set()
    while pending:
        name = pending.pop()
        if name not in chosen:
            chosen.add(name)
            pending += by_name[name].needs
    return [step for step in steps if step.name in chosen]


def has_slot(step, running, limits, has_headroom, cores):
    """May @step start beside the steps @running?"""
    busy = [other.lane for other in running]
    if busy.count(step.lane) >= limits[step.lane]:
        return False
    if any(lane in EXCLUSIVE for lane in (step.lane, *busy)):
        return all(lane == step.lane for lane in busy)
    foreground = [other for other in running if not other.is_background]
    if step.is_background or step.kind == "setup" or len(foreground) < max(2, cores):
        return True
    return has_headroom and sum(cost(each).load for each in (step, *foreground)) <= LOAD_PER_CORE * cores


def order(step):
    """Disk steps start early: their lane is narrow, so the run would end with them."""
    return step.lane in EXCLUSIVE, -step.weight, step.lane != "disk", -cost(step).wall_s


def new_tags():
    """A run inside a step has process IDs of its own, but shares /tmp. The cleanup of that step includes its tags."""
    outer = os.environ.get("KEDGE_TEST_RUN")
    return ("%s%d.%d" % (outer + "-" if outer else "", os.getpid(), i) for i in itertools.count())


def drop_late(waiting, deadline):
    """The steps of @waiting that can still end before @deadline, and the setup steps that they need."""
    left_s = deadline - time.monotonic()
    kept = [step for step in waiting if step.kind == "setup" or step.is_repeat or duration_s(step) <= left_s]
    needed = {name for step in kept for name in step.needs}
    return [step for step in kept if step.kind != "setup" or step.name in needed]


def run(steps, limits, logs, report, deadline=math.inf):
    """Calls @report with each outcome, and returns them all. An exception stops the steps that still run.
    A step that would end after @deadline does not start, and has no outcome."""
    waiting, tags = sorted(steps, key=order), new_tags()
    running, done, headroom, cores = [], {}, Headroom(), len(os.sched_getaffinity(0))
    janitor = Janitor()

    def finish(outcome):
        done[outcome.name] = outcome
        report(outcome)

    def start(step):
        try:
            running.append(Running(step, logs, next(tags)))
        except OSError as e:
            finish(Outcome(step.name, failed=1, problem="cannot start: %s" % e))
        else:
            janitor.watch(running[-1].tag, running[-1].process.pid)

    try:
        while waiting or running:
            has_headroom = headroom.is_available()
            waiting = waiting if deadline == math.inf else drop_late(waiting, deadline)
            is_building = any(step.lane == "build" for step in (*waiting, *(r.step for r in running)))
            for step in [s for s in waiting if all(name in done for name in s.needs)]:
                broken = [name for name in step.needs if done[name].failed]
                if broken:
                    finish(Outcome(step.name, failed=1, problem="not run, because %s failed" % broken[0]))
                elif (not (is_building and step.lane in ("cluster", "disk"))
                      and has_slot(step, [r.step for r in running], limits, has_headroom, cores)):
                    start(step)
                else:
                    continue
                waiting.remove(step)
            time.sleep(0.25)
            for one in list(running):
                if one.step.is_background and not all(other.step.is_background for other in running):
                    one.extend()  # it may be getting no CPU time
                outcome = one.poll()
                if not outcome:
                    continue
                running.remove(one)
                janitor.forget(one.tag)
                if outcome.may_repeat:
                    waiting.append(dataclasses.replace(one.step, lane="alone", is_repeat=True))
                else:
                    finish(outcome)
    finally:
        for one in running:
            one.stop()
        for one in running:
            while one.process.returncode is None:  # if poll() was interrupted in its cleanup, the janitor repeats that
                if one.poll():
                    janitor.forget(one.tag)
                else:
                    time.sleep(0.1)
        janitor.close()
    return list(done.values())
