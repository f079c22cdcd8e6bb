# SPDX-License-Identifier: Apache-2.0
"""tests/run.sh --due: selects and lists the steps that have not passed in this version."""
import math

import budget
import passes
import plan
import schedule
from step import Step


def waiver(step: Step, cores: int) -> str:
    """Why @step cannot run on this machine, or an empty string."""
    least, reason = plan.MORE_CORES.get(step.name, (0, ""))
    return "needs %d cores: %s" % (least, reason) if cores < least else ""


def select(steps: list[Step], cores: int) -> list[Step]:
    """Those of @steps that are due and can run here, with their setup steps. The times of a last pass replace those of
    steps.tsv, because they were measured on the build that this run uses."""
    record = passes.read()
    for step in steps:
        if step.name in record:
            step.wall_s, step.cpu_s = record[step.name].wall_s, record[step.name].cpu_s
    return schedule.with_needs(steps, [step for step in passes.due(steps, record) if not waiver(step, cores)])


def summary(steps: list[Step], estimates: budget.Budget) -> str:
    """What is still due among @steps."""
    due = passes.due(steps, passes.read())
    tests = [step for step in due if not waiver(step, estimates.cores)]
    waived = ["waived: %s %s" % (step.name, waiver(step, estimates.cores)) for step in due if step not in tests]
    return "\n".join([*waived, "%d steps are due for %s: about %d minutes on %d cores, including setup" % (
        len(tests), passes.current_version(), math.ceil(estimates.seconds(tests) / 60), estimates.cores)])


def listing(estimates: budget.Budget, minutes: int | None) -> list[str]:
    """A line for each step that would start, cheapest first, with its lane and its estimated duration."""
    tests = estimates.choose(math.inf if minutes is None else minutes * 60)
    setups = [step for step in schedule.with_needs(estimates.steps, tests) if step.kind == "setup"]
    lines = ["%-8s %5.0f s  %s" % ("setup", estimates.share_s[step.name], step.name) for step in setups]
    lines += ["%-8s %5.0f s  %s%s" % (step.lane, schedule.duration_s(step), step.name, " (ASan)" * step.is_sanitized)
              for step in tests]
    return lines + ["%d steps fit into %s minutes" % (len(tests), minutes)] * (minutes is not None)
