# SPDX-License-Identifier: Apache-2.0
"""The tables of docs/reference/tested.md: checks their column "Steps", and generates their column "Last passed".

A row names its steps as shell patterns. A pattern without a class, such as `cluster-drain`, also names all classes of
that file. The runner rewrites the results whenever it writes the record, so both are committed together.
"""
import fnmatch
import pathlib
import re

import passes
import times

PATH = pathlib.Path("docs/reference/tested.md")
HEADER = "| Feature | Tested with | Not tested | Steps | Last passed |"
# The steps of the features that have no directory in tests/features.
STEPS_ELSEWHERE = {"container_files": "compose-files", "containers": "cluster-containers",
                   "downloads": "cluster-jobs", "slow_parts": "cluster-sick_parts"}


def rows(text: str) -> list[str]:
    return [line for line in text.splitlines() if line.startswith("| ") and line != HEADER]


def patterns(row: str) -> list[str]:
    cells = row.split("|")
    return re.findall("`([^`]+)`", cells[-3]) if len(cells) == len(HEADER.split("|")) else []


def matching(pattern: str, names: list[str]) -> set[str]:
    return {*fnmatch.filter(names, pattern), *fnmatch.filter(names, pattern + ".*")}


def problems(text: str, names: list[str], features: list[str]) -> list[str]:
    """Rows without a step, and those of @features for which no row names a step."""
    found, named = [], set()
    for row in rows(text):
        title = row.split("|")[1].strip()
        if not patterns(row):
            found.append("the row '%s' names no step" % title)
        for pattern in patterns(row):
            named |= matching(pattern, names)
            if not matching(pattern, names):
                found.append("the row '%s' names '%s', which matches no step of --all --list" % (title, pattern))
    own_steps = {feature: STEPS_ELSEWHERE.get(feature, feature + "-*") for feature in sorted(features)}
    return found + ["the feature %s has no row with a step %s" % (feature, pattern)
                    for feature, pattern in own_steps.items() if not matching(pattern, list(named))]


def result(names: set[str], record: dict[str, passes.Pass]) -> str:
    """The oldest version among the last passes of the steps @names."""
    versions = [record[name].version for name in names if name in record]
    if not versions:
        return "No record"
    oldest = min(versions, key=passes.version_key)
    return oldest if len(versions) == len(names) else "%s, only %d of %d steps" % (oldest, len(versions), len(names))


def with_results(text: str, names: list[str], record: dict[str, passes.Pass]) -> str:
    for row in filter(patterns, rows(text)):
        steps = {name for pattern in patterns(row) for name in matching(pattern, names)}
        text = text.replace(row, "%s| %s |" % (row.rsplit("|", 2)[0], result(steps, record)))
    return text


def differs_only_in_results(text: str) -> bool:
    return with_results(text, [], {}) == with_results(PATH.read_text("utf-8"), [], {})


def update(names: list[str], record: dict[str, passes.Pass]) -> None:
    text = PATH.read_text("utf-8")
    updated = with_results(text, names, record)
    if updated != text:
        times.replace(PATH, updated)
