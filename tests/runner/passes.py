# SPDX-License-Identifier: Apache-2.0
"""The record passes.tsv: for each step, the version and the commit on which it last passed.

A step is due until it has a row with the version in CMakeLists.txt, which is raised directly after each release. The
commit is only evidence, and is never looked up: a rebase or a shallow clone changes nothing. Git merges the file as a
union of lines (.gitattributes), so a step can have several rows, of which the one with the highest version is valid.
"""
import pathlib
import re
import sys
import typing

import times
from step import Step

PATH = pathlib.Path("tests/runner/passes.tsv")


class Pass(typing.NamedTuple):
    version: str
    commit: str
    skipped: int  # cases
    wall_s: float
    cpu_s: float


def current_version() -> str:
    return re.findall(r"project\(kedge VERSION ([\d.]+)", pathlib.Path("CMakeLists.txt").read_text("utf-8"))[0]


def version_key(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def read() -> dict[str, Pass]:
    """By step. Exits if a row is malformed."""
    rows = []
    for number, line in enumerate(PATH.read_text("utf-8").splitlines()[1:], 2):
        try:
            name, version, commit, skipped, wall_s, cpu_s = line.split("\t")
            rows.append((version_key(version), name, Pass(version, commit, int(skipped), float(wall_s), float(cpu_s))))
        except ValueError:
            sys.exit("run.sh: %s:%d: malformed row; delete it, and its step runs again" % (PATH, number))
    return {name: row for _, name, row in sorted(rows)}


def write(record: dict[str, Pass]) -> None:
    lines = ["%s\t%s\t%s\t%d\t%.1f\t%.1f\n" % (name, *row) for name, row in sorted(record.items())]
    times.replace(PATH, "\t".join(("step", *Pass._fields)) + "\n" + "".join(lines))


def due(steps: list[Step], record: dict[str, Pass]) -> list[Step]:
    """Those of @steps that have not passed in the current version. Setup steps are never due themselves."""
    version = current_version()
    return [step for step in steps
            if step.kind != "setup" and (step.name not in record or record[step.name].version != version)]
