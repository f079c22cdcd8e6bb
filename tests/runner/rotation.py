# SPDX-License-Identifier: Apache-2.0
"""Selects the steps of a CI run, from the number in tests/runner/rotation and the changes since the commit beside it.

Each submission increases the number by one. Unlike a date or a commit hash, it skips no slice, and the same slice can
be run before submitting.
"""
import pathlib
import subprocess

import schedule
import tiers

PATH = "tests/runner/rotation"
AGE_MAX = 150  # commits
REBUILD_S = 5 * 60  # the recorded builds had warm caches, but changed code must be compiled
LAST_START_S = 60 * 60  # of a rotating step that has not changed


def git(*args):
    """The lines of its output; none outside a repository."""
    return subprocess.run(["git", *args], capture_output=True, errors="replace", check=False).stdout.splitlines()


def words():
    return pathlib.Path(PATH).read_text("utf-8").split()


def number():
    return int(words()[0])


def number_at(commit):
    return next((int(line.split()[0]) for line in git("show", "%s:%s" % (commit, PATH))), None)


def commit_of(wanted):
    """The commit that set this number, if it is one of the last two."""
    return next((commit for commit in git("log", "-2", "--format=%H", "--", PATH) if number_at(commit) == wanted), None)


def problems():
    commit = commit_of(number())
    if commit and len(git("rev-list", commit + "..HEAD")) > AGE_MAX:
        yield "%s is over %d commits old: increase it by one" % (PATH, AGE_MAX)
    if set(git("log", "-2", "--format=%H", "--", PATH)) - {commit} and not commit_of(number() - 1):
        yield "%s skips a slice: increase it by exactly one" % PATH


def changed_files():
    """Without a valid last commit of the previous submission, the one that set its number selects more tests."""
    base = next((commit for commit in words()[1:] if number_at(commit) == number() - 1), None)
    base = base or commit_of(number() - 1) or commit_of(number())
    return {*git("diff", "--name-only", base), *git("ls-files", "-o", "--exclude-standard")} if base else set()


def select(steps, current, changed):
    """The due steps, the changed tests, and then the cheapest steps of changed features that fit into the budget."""
    rotating = [step for step in steps if step.tier in tiers.SLICES]
    for step in rotating:
        step.last_start_s = None if changed & {step.source, *step.more_sources} else LAST_START_S
    chosen = schedule.with_needs(steps, tiers.due(steps, current) + [s for s in rotating if not s.last_start_s])
    features = tuple({"tests/features/%s/" % path.removeprefix("tests/").split("/")[1]
                      for path in changed if path.startswith(("features/", "tests/features/"))})
    for step in sorted((s for s in rotating if s.source.startswith(features) and s.wall_s), key=lambda s: s.cpu_s):
        more = schedule.with_needs(steps, [*chosen, step])
        if tiers.duration_s(more) <= tiers.CI_BUDGET_S - REBUILD_S:
            chosen = more
    return chosen
