# SPDX-License-Identifier: Apache-2.0
"""The table steps.tsv, which has each step's tier and measured times, and the budgets of the tiers.

    default     in every run
    ci          in every CI run
    K/N         in the CI runs whose rotation number is K modulo N
    release@N   too long for CI: it must pass, by its full name, before the rotation number N is submitted
    setup       whenever a step needs it

Tiers are edited by hand. `tests/run.sh --record` writes the times, and moves the N of a passed step to the next cycle.
The time `-` means not yet measured.
Budgets apply to two AMD EPYC cores, so each row also has the slowdown of the machine that measured it.
"""
import collections
import pathlib
import re

import schedule

PATH = pathlib.Path(__file__).with_name("steps.tsv")
CYCLE = 12
SLICES = {"%d/%d" % (k, n): (k, n) for n in (2, 3, 4, 6, CYCLE) for k in range(1, n + 1)}
DEFAULT_BUDGET_S = 8 * 60
CI_BUDGET_S = 30 * 60
STEP_BUDGET_S = 10 * 60
CORES = 2
UTILIZATION = 0.9
# The median ratio of CPU times, over the unchanged steps that both machines have run. Other processors count as 1.
SLOWDOWNS = {"Intel(R) Xeon(R) Processor @ 2.00GHz": 1.7}

Row = collections.namedtuple("Row", "tier wall_s cpu_s slowdown", defaults=[1])
NEW = Row("", None, None)


def read(path=PATH):
    rows = [line.split() for line in path.read_text("utf-8").splitlines()[1:]]
    return {name: Row(tier, *(None if time == "-" else float(time) for time in times)) for name, tier, *times in rows}


def write(table, path=PATH):
    lines = ["\t".join([name, tier, *("-" if time is None else "%.1f" % time for time in times)]) + "\n"
             for name, (tier, *times) in sorted(table.items())]
    new = path.with_suffix(".new")
    try:
        new.write_text("step\ttier\twall_s\tcpu_s\tslowdown\n" + "".join(lines), "utf-8")
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)


def own_slowdown():
    processors = pathlib.Path("/proc/cpuinfo").read_text("utf-8")
    return next((factor for model, factor in SLOWDOWNS.items() if model in processors), 1)


def annotate(steps, table):
    """With the times of the reference machine. Waiting takes as long there."""
    for step in steps:
        step.tier, wall_s, cpu_s, slowdown = table.get(step.name, NEW)
        if release := re.fullmatch(r"release@(\d+)", step.tier):
            step.tier, step.due_number = "release", int(release[1])
        if wall_s is not None:
            step.cpu_s = cpu_s / slowdown
            step.wall_s = max(wall_s - cpu_s + step.cpu_s, wall_s / slowdown)
    return steps


def is_due(tier, number):
    """In the CI run with this rotation number, or in the default run if it is None. A step without a tier is due."""
    if number is None or tier not in SLICES:
        return tier in ("default", "") or (tier == "ci" and number is not None)
    k, n = SLICES[tier]
    return (number - k) % n == 0


def due(steps, number):
    return schedule.with_needs(steps, [s for s in steps if s.kind != "setup" and is_due(s.tier, number)])


def duration_s(steps):
    """Builds come first, and steps that run alone last. Between them, the limit is the CPUs, a lane or one step."""
    wall, cpu = collections.defaultdict(list), collections.Counter()
    for step in steps:
        wall[step.lane].append(step.wall_s or 0)
        cpu[step.lane] += (step.cpu_s or 0) / CORES / UTILIZATION
    slots = schedule.lanes(schedule.default_jobs(CORES), CORES)
    shared = max(cpu["cluster"] + cpu["disk"] + cpu["cpu"],
                 *(max([sum(wall[lane]) / slots[lane], *wall[lane]]) for lane in ("cluster", "disk")))
    return cpu["build"] + cpu["fetch"] + shared + sum(wall["alone"])


def run_problems(steps, title, budget_s):
    if duration_s(steps) > budget_s:
        yield ("%s takes %d s, and its budget is %d s: make steps cheaper, or move them to other slices"
               % (title, duration_s(steps), budget_s))


def problems(default_steps, ci_steps, table):
    """The arguments are all steps, as the default run and as CI would build them."""
    steps = {step.name: step for step in default_steps + ci_steps}
    for name in table.keys() - steps.keys():
        yield "%s does not exist: remove its row from %s" % (name, PATH.name)
    for name, step in steps.items():
        if step.tier not in (("setup",) if step.kind == "setup" else ("default", "ci", "release", *SLICES)):
            yield "%s has no valid tier: run tests/run.sh --record %s" % (name, name)
        elif step.tier in SLICES and ((step.cpu_s if step.is_background else step.wall_s) or 0) > STEP_BUDGET_S:
            yield "%s takes over %d s: split or shorten it" % (name, STEP_BUDGET_S)
    yield from run_problems(due(default_steps, None), "the default run", DEFAULT_BUDGET_S)
    for each in range(1, CYCLE + 1):
        yield from run_problems(due(ci_steps, each), "CI with rotation %d" % each, CI_BUDGET_S)


def submission_problems(default_steps, ci_steps, number):
    for name, due_number in ((step.name, step.due_number) for step in ci_steps if step.tier == "release"):
        if due_number is None or due_number > number + CYCLE:
            yield "%s is not in the rotation: set its tier to release@N, with N up to %d" % (name, number + CYCLE)
        elif due_number <= number:
            yield "%s must pass before this submission: run tests/run.sh --record %s" % (name, name)
    for name in {step.name for step in due(default_steps, None) + due(ci_steps, number) if step.wall_s is None}:
        yield "%s is due, but has no measured time: run tests/run.sh --record %s" % (name, name)


def record(table, steps, outcomes, words, number):
    """A new step joins the shortest run. A setup step may have had nothing to do, so it changes only if it is named."""
    by_name = {step.name: step for step in steps}
    for outcome in outcomes:
        step, row = by_name[outcome.name], table.get(outcome.name, NEW)
        if step.kind == "setup":
            is_valid, tier = row.wall_s is None or step.name in words, "setup"
        else:
            is_valid, tier = outcome.passed, row.tier or "%d/%d" % (
                min(range(1, CYCLE + 1), key=lambda each: duration_s(due(steps, each))), CYCLE)
        if step.due_number is not None and step.due_number <= number:  # it keeps its place in the cycle
            tier = "release@%d" % (number + CYCLE - (number - step.due_number) % CYCLE)
            if outcome.skipped and not outcome.failed:  # what cannot run on this machine must not block it
                table[step.name] = row._replace(tier=tier)
        if is_valid and not outcome.failed:
            table[step.name] = Row(tier, outcome.wall_s, outcome.cpu_s, own_slowdown())
            annotate([step], table)
