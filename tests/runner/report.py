# SPDX-License-Identifier: Apache-2.0
"""What a test run prints, and the journal from which it can be resumed."""
import contextlib
import dataclasses
import json
import pathlib
import re
import time

from step import Outcome

LOGS = "build/test-logs"
CAUSE = re.compile("FAILED|FAIL:|ERROR|[Ee]rror:|Late:|, in test|election on")
BEGAN = time.monotonic()


@contextlib.contextmanager
def despite_failure(path):
    """A run on a full disk still ends with its summary."""
    try:
        yield
    except OSError as e:
        log("warning: cannot write %s: %s" % (path, e.strerror))


class Journal:
    """The outcomes of one command line, each written as it arrives."""

    def __init__(self, path):
        self.path = pathlib.Path(path)

    def clear(self):
        with despite_failure(self.path):
            self.path.write_text("", "utf-8")

    def add(self, outcome):
        with despite_failure(self.path), self.path.open("a", encoding="utf-8") as f:
            f.write("\n" + json.dumps(dataclasses.asdict(outcome)))

    def passed(self):
        """By name. Setup steps count no case, so they run again."""
        last = {}
        for line in self.path.read_text("utf-8").splitlines() if self.path.exists() else ():
            with contextlib.suppress(ValueError):  # cut short by a crash
                outcome = Outcome(**json.loads(line))
                last[outcome.name] = outcome
        return {name: outcome for name, outcome in last.items() if outcome.passed and not outcome.failed}


def log(text):
    print("[%2d:%02d] %s" % (*divmod(int(time.monotonic() - BEGAN), 60), text), flush=True)


def output_of(name):
    with open("%s/%s.log" % (LOGS, name), encoding="utf-8", errors="replace") as f:
        return f.read().splitlines()


def causes_of(outcome):
    return [line for line in output_of(outcome.name) if CAUSE.search(line)][:60]


def quote(lines):
    print("\n".join("    | " + line[:400] for line in lines), flush=True)


def step(outcome):
    counts = ["%d %s" % pair for pair in ((outcome.passed, "passed"), (outcome.failed, "FAILED"),
                                          (len(outcome.skipped), "skipped")) if pair[0]]
    log("%s: %s (%d s, %d s CPU)%s" % (outcome.name, ", ".join(counts) or "done", outcome.wall_s, outcome.cpu_s,
                                       outcome.problem and ": " + outcome.problem))
    if outcome.failed and outcome.wall_s:
        quote([*causes_of(outcome), "...", *output_of(outcome.name)[-30:]])
    elif outcome.name == "coverage" and not outcome.failed:
        print("\n".join(output_of(outcome.name)))


def summarize(outcomes, omissions):
    with despite_failure(LOGS + "/times.tsv"), open(LOGS + "/times.tsv", "w", encoding="utf-8") as f:
        f.write("step\twall_s\tcpu_s\n")
        f.writelines("%s\t%.1f\t%.1f\n" % (o.name, o.wall_s, o.cpu_s)
                     for o in sorted(outcomes, key=lambda o: -o.wall_s))
    skipped = ["%s: %s" % (o.name, case) for o in outcomes for case in o.skipped]
    log("\n    ".join(["%d skipped" % len(skipped), *skipped]))
    if omissions:
        log("\n    ".join(["left out:", *omissions]))
    for outcome in outcomes:
        if outcome.was_repeated and not outcome.failed:
            log("flaky: %s missed a deadline, and then passed alone; see %s/%s.first.log"
                % (outcome.name, LOGS, outcome.name))
        for refusal in outcome.retries:
            log("flaky: %s repeated a refused apply: %s" % (outcome.name, refusal))
    broken = [o for o in outcomes if o.failed]
    for outcome in broken:
        if outcome.wall_s:  # repeated here, because CI services often show only the end of the output
            log("failed: %s/%s.log" % (LOGS, outcome.name))
            quote(causes_of(outcome))
    print("%d passed, %d failed" % (sum(o.passed for o in outcomes), sum(o.failed for o in outcomes)))
    return 1 if broken else 0
