# SPDX-License-Identifier: Apache-2.0
"""Installs missing packages, builds, runs the tests and ends with one line: `N passed, N failed`.

The output of each step is kept in build/test-logs/STEP.log, and its times in build/test-logs/times.tsv.
"""
import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import time

import plan
import schedule

LOGS = "build/test-logs"
BEGAN = time.monotonic()
MODES = {
    "quick": "static checks, unit tests, a short simulation and one real cluster",
    "long": "the default run with more rounds and seeds, soak tests, full installations and benchmarks",
    "asan": "unit tests and simulators under ASan and UBSan",
    "tsan": "unit tests and simulators under TSan",
    "coverage": "line coverage of unit tests and simulators, by directory",
}
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def arguments():
    parser = argparse.ArgumentParser(prog="tests/run.sh", description=__doc__)
    parser.add_argument("words", nargs="*", metavar="NAME", help="run only the steps whose names contain NAME")
    modes = parser.add_mutually_exclusive_group()
    for mode, text in MODES.items():
        modes.add_argument("--" + mode, dest="mode", action="store_const", const=mode, help=text)
    modes.add_argument("--fuzz", nargs="?", const=60, type=int, metavar="SECONDS", help="run each fuzzer (60 s)")
    parser.add_argument("--jobs", type=int, default=min(12, len(os.sched_getaffinity(0)) + 4),
                        help="clusters that run simultaneously (%(default)s)")
    parser.add_argument("--list", action="store_true", help="print the steps instead of running them")
    parser.add_argument("--no-install", action="store_true", help="do not check for missing packages")
    args = parser.parse_args()
    if args.jobs < 1:
        parser.error("--jobs must be at least 1")
    return args


def steps_of(args):
    if args.fuzz:
        return plan.fuzz(args.fuzz)
    if args.mode in ("asan", "tsan"):
        return plan.sanitizer(args.mode)
    return getattr(plan, args.mode or "default")()


def log(text):
    print("[%2d:%02d] %s" % (*divmod(int(time.monotonic() - BEGAN), 60), text), flush=True)


def output_of(name):
    with open("%s/%s.log" % (LOGS, name), encoding="utf-8", errors="replace") as f:
        return f.read().splitlines()


def causes_of(outcome):
    return [line for line in output_of(outcome.name) if re.search("FAILED|FAIL:|ERROR|[Ee]rror:|, in test", line)][:60]


def quote(lines):
    print("\n".join("    | " + line[:400] for line in lines), flush=True)


def report(outcome):
    counts = ["%d %s" % pair for pair in ((outcome.passed, "passed"), (outcome.failed, "FAILED"),
                                          (len(outcome.skipped), "skipped")) if pair[0]]
    log("%s: %s (%d s, %d s CPU)%s" % (outcome.name, ", ".join(counts) or "done", outcome.wall_s, outcome.cpu_s,
                                       outcome.problem and ": " + outcome.problem))
    if outcome.failed and outcome.wall_s:
        quote([*causes_of(outcome), "...", *output_of(outcome.name)[-30:]])
    elif outcome.name == "coverage" and not outcome.failed:
        print("\n".join(output_of(outcome.name)))


def summarize(outcomes):
    with open(LOGS + "/times.tsv", "w", encoding="utf-8") as f:
        f.write("step\twall_s\tcpu_s\n")
        f.writelines("%s\t%.1f\t%.1f\n" % (o.name, o.wall_s, o.cpu_s)
                     for o in sorted(outcomes, key=lambda o: -o.wall_s))
    skipped = ["%s: %s" % (o.name, case) for o in outcomes for case in o.skipped]
    log("\n    ".join(["%d skipped" % len(skipped), *skipped]))
    broken = [o for o in outcomes if o.failed]
    for outcome in broken:
        if outcome.wall_s:  # repeated here, because CI services often show only the end of the output
            log("failed: %s/%s.log" % (LOGS, outcome.name))
            quote(causes_of(outcome))
    print("%d passed, %d failed" % (sum(o.passed for o in outcomes), sum(o.failed for o in outcomes)))
    return 1 if broken else 0


def interrupted(number, _frame):
    for each in STOP_SIGNALS:  # a second signal must not interrupt the cleanup
        signal.signal(each, signal.SIG_IGN)
    sys.exit(128 + number)


def main():
    args = arguments()
    if os.geteuid() != 0 and not args.list:
        sys.exit("run.sh: the tests create namespaces and start QEMU: run them as root")
    sets = ["build", "run", "test", "package", "machines"] + ["lint"] * (args.mode == "long")
    if not (args.no_install or args.list) and subprocess.call(["deploy/install-deps.sh", *sets]) != 0:
        print("0 passed, 1 failed")
        return 1
    preset = plan.PACKAGE if args.mode in (None, "quick", "long") else args.mode
    os.environ["KEDGE_BUILD"] = os.path.abspath("build/" + preset)
    if shutil.which("ccache"):
        os.environ.update(CMAKE_C_COMPILER_LAUNCHER="ccache", CCACHE_BASEDIR=os.getcwd(), CCACHE_NOHASHDIR="1")
    if args.mode == "long":
        os.environ["KEDGE_TEST_LONG"] = "1"
    try:
        steps = schedule.select(steps_of(args), args.words)
    except LookupError as e:
        print("run.sh: %s" % e, file=sys.stderr)
        return 2
    if args.list:
        print("\n".join("%-8s %s" % (step.lane, step.name) for step in steps))
        return 0
    os.makedirs(LOGS, exist_ok=True)
    for number in STOP_SIGNALS:
        signal.signal(number, interrupted)
    log("%d steps" % len(steps))
    return summarize(schedule.run(steps, schedule.lanes(args.jobs), LOGS, report))


if __name__ == "__main__":
    sys.exit(main())
