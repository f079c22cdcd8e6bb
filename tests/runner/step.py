# SPDX-License-Identifier: Apache-2.0
"""One step of a test run: a command in its own namespaces, with its log, case counts and times."""
import dataclasses
import os
import re
import shutil
import signal
import subprocess
import time

import count
import harness
from janitor import GRACE_S, signal_group

# The shell stays as process 1, so it reaps orphans, and every process of the step is killed when it exits.
ISOLATED = ["unshare", "--net", "--pid", "--mount", "--fork", "--mount-proc", "--kill-child", "bash", "-ec", """
ip link set lo up
mkdir -p /run/netns
mount -t tmpfs none /run/netns
mount -t tmpfs none /dev/shm
mount -t sysfs none /sys
"$@"
exit""", "step"]
# With autogroups, nice only ranks the processes of one session, so the session is lowered too.
# Sessions that the step starts keep the normal priority.
BACKGROUND = ["sh", "-c", '[ ! -e /proc/self/autogroup ] || echo "$0" >/proc/self/autogroup; exec nice -n "$0" "$@"']


@dataclasses.dataclass
class Step:
    name: str
    argv: list
    lane: str = "cluster"   # see schedule.py
    needs: tuple = ()       # steps that must succeed first
    timeout_s: int = 900
    weight: int = 0         # heavier steps start first, and then longer ones
    nice: int = 0           # above 0, it runs on the CPU time that the others leave
    isolated: bool = True
    kind: str = "cases"     # "cases" prints counts, "check" is one case, "setup" only counts when it fails
    env: dict = dataclasses.field(default_factory=dict)
    source: str = ""
    slow: bool = False      # CI leaves it out
    under_asan: bool = False  # a class without guests, which the runs for a release start on the ASan build
    is_sanitized: bool = False  # this run does so
    is_optional: bool = False  # it installs a server, whose tests are skipped if that fails
    wall_s: float = None    # both from steps.tsv, or else an estimate in plan.py
    cpu_s: float = None
    is_repeat: bool = False

    @property
    def is_background(self):
        return self.nice > 0


@dataclasses.dataclass
class Outcome:
    name: str
    passed: int = 0
    failed: int = 0
    skipped: list = dataclasses.field(default_factory=list)
    wall_s: float = 0
    cpu_s: float = 0
    problem: str = ""
    may_repeat: bool = False  # only a deadline of wait_for() has expired
    was_repeated: bool = False
    retries: list = dataclasses.field(default_factory=list)  # refusals that did not recur
    revision: int = 0  # a checksum of the sources


class Running:
    def __init__(self, step, logs, tag):
        self.step, self.tag = step, tag
        self.log = os.path.join(logs, step.name + ".log")
        self.began = time.monotonic()
        self.stopped_at = None
        self.extend()
        if step.is_repeat:
            os.replace(self.log, os.path.join(logs, step.name + ".first.log"))
        env = {**os.environ, "KEDGE_TEST_RUN": tag, "KEDGE_TEST_MAY_REPEAT": "" if step.is_repeat else "1", **step.env}
        argv = [*BACKGROUND, str(step.nice)] * step.is_background + ISOLATED * step.isolated + step.argv
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=env,
                                            start_new_session=True)

    def extend(self):
        """The timeout starts again."""
        self.deadline = time.monotonic() + self.step.timeout_s

    def stop(self):
        """SIGTERM now; poll() sends SIGKILL after the grace period."""
        if self.stopped_at is None:
            self.stopped_at = time.monotonic()
            signal_group(self.process.pid, signal.SIGTERM)

    def poll(self):
        """The outcome, or None while the step runs."""
        pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        now = time.monotonic()
        if pid == 0:
            if now > self.deadline:
                self.stop()
            if self.stopped_at is not None and now - self.stopped_at > GRACE_S:
                signal_group(self.process.pid, signal.SIGKILL)
            return None
        self.process.returncode = os.waitstatus_to_exitcode(status)
        signal_group(self.process.pid, signal.SIGKILL)
        harness.sweep(self.tag)
        return self._judge(Outcome(self.step.name, wall_s=now - self.began, cpu_s=usage.ru_utime + usage.ru_stime))

    def _judge(self, outcome):
        outcome.was_repeated = self.step.is_repeat
        if self.step.kind == "cases":
            with open(self.log, encoding="utf-8", errors="replace") as log:
                text = log.read()
            outcome.passed, outcome.failed = count.count(text)
            outcome.skipped = count.skipped(text)
            outcome.retries = re.findall("^%s(.*)" % harness.RETRIED, text, re.MULTILINE)
        if self.stopped_at is not None:
            outcome.problem = "timed out"
        elif self.process.returncode != 0:
            outcome.problem = "exit code %d" % self.process.returncode
            outcome.may_repeat = self.process.returncode == harness.EXIT_LATE and not self.step.is_repeat
        elif self.step.kind == "check":
            outcome.passed = 1
        elif self.step.kind == "cases" and not (outcome.passed or outcome.failed or outcome.skipped):
            outcome.problem = "ran no cases"
        if outcome.problem and self.step.is_optional:
            outcome.skipped, outcome.problem = ["cannot be installed; see " + self.log], ""
        if outcome.problem:
            outcome.failed = max(outcome.failed, 1)
            if os.path.exists(self.log) and not shutil.disk_usage(self.log).free:
                outcome.problem += "; the disk of its log is full"
        return outcome
