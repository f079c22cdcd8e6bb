# SPDX-License-Identifier: Apache-2.0
"""Decides which outcomes are passes of a commit, and writes them to the record and to the page of what is tested.

An outcome is a pass if a case passed and none failed. It belongs to the commit on which the run began, provided that
the working tree still equals that commit, apart from the files that a run writes itself. After any other change the
run records nothing more, even if the change is undone, because a build may contain it. Under the same conditions, a
failure removes the step's pass of this version, so that the step is due again.
"""
import collections
import os
import subprocess

import passes
import report
import tested
import times
from step import Outcome, Step

# Any other KEDGE_ variable may shorten a step, or select some of its cases.
HARMLESS_VARIABLES = {"KEDGE_BUILD", "KEDGE_OVF_SAMPLES", "KEDGE_README_CACHE", "KEDGE_TEST_MAY_REPEAT",
                      "KEDGE_TEST_RUN", "KEDGE_TEST_SEED"}


def git(*argv: str) -> str:
    """Its output, or an empty string if it fails."""
    done = subprocess.run(["git", "--no-optional-locks", *argv], capture_output=True, text=True, check=False)
    return "" if done.returncode else done.stdout


class Recorder:
    def __init__(self, steps: list[Step]) -> None:
        """@steps: all that must pass in a release. The attribute obstacle says why nothing is recorded, if so."""
        self.names = [step.name for step in steps if step.kind != "setup"]
        self.commit = git("rev-parse", "--verify", "HEAD").strip()
        self.version = passes.current_version()
        self.unrecorded: collections.Counter[str] = collections.Counter()  # passes, by their obstacle
        variables = sorted(name for name in os.environ.keys() - HARMLESS_VARIABLES if name.startswith("KEDGE_"))
        self.obstacle = ("git finds no commit here" if not self.commit else
                         "%s is set" % variables[0] if variables else self.changed_file() or self.untracked_file())

    def changed_file(self) -> str:
        paths = set(git("diff", "--name-only", self.commit, "--").splitlines())
        paths -= {str(passes.PATH), os.path.relpath(times.PATH)}
        if str(tested.PATH) in paths and tested.differs_only_in_results(git("show", f"{self.commit}:{tested.PATH}")):
            paths.remove(str(tested.PATH))
        return "%s differs from commit %s" % (min(paths), self.commit[:8]) if paths else ""

    def untracked_file(self) -> str:
        paths = git("ls-files", "--others", "--exclude-standard").splitlines()
        return "%s is not committed" % paths[0] if paths else ""

    def add(self, outcome: Outcome) -> None:
        self.obstacle = self.obstacle or self.changed_file()
        if outcome.name not in self.names:
            return
        if outcome.failed:
            self.remove_pass(outcome)
        elif outcome.passed:
            self.add_pass(outcome)

    def remove_pass(self, failure: Outcome) -> None:
        record = passes.read()
        has_run = failure.wall_s > 0  # otherwise its setup has failed
        is_current = failure.name in record and record[failure.name].version == self.version
        if has_run and is_current and not (self.obstacle or self.untracked_file()):
            del record[failure.name]
            self.write(record)

    def add_pass(self, outcome: Outcome) -> None:
        obstacle = self.obstacle or self.untracked_file()
        if obstacle:
            self.unrecorded[obstacle] += 1
            if self.unrecorded[obstacle] == 1:
                report.log("warning: passes are not recorded, because " + obstacle)
            return
        record = {name: row for name, row in passes.read().items()
                  if name in self.names or row.version == self.version}  # drops the steps of earlier releases
        record[outcome.name] = passes.Pass(self.version, self.commit[:12], len(outcome.skipped), outcome.wall_s,
                                           outcome.cpu_s)
        self.write(record)

    def write(self, record: dict[str, passes.Pass]) -> None:
        with report.despite_failure(passes.PATH):
            passes.write(record)
        self.update_page()

    def update_page(self) -> None:
        with report.despite_failure(tested.PATH):
            tested.update(self.names, passes.read())
