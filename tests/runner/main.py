# SPDX-License-Identifier: Apache-2.0
"""Installs missing packages, builds, runs the tests and ends with one line: `N passed, N failed`.

Without arguments, it runs the unit tests, short simulations, each feature's light cases and a real failover.
The output of each step is kept in build/test-logs/STEP.log. See tests/README.md.
"""
import argparse
import os
import shutil
import signal
import subprocess
import sys
import zlib

import plan
import report
import rotation
import schedule
import tiers

MODES = {
    "ci": "also lint, sanitizers, the package, guarantees, upgrades, changed tests and a rotating share of the rest",
    "all": "every step, including fuzzers, models and TSan; takes hours",
    "quick": "static checks, unit tests, a short simulation and one real cluster",
    "long": "all functional tests with more rounds and seeds, hour-long soak tests and full-size benchmarks",
    "asan": "unit tests and simulators under ASan and UBSan",
    "tsan": "unit tests and simulators under TSan",
    "coverage": "line coverage of unit tests and simulators, by directory",
}
TIERED = (None, "ci", "all")
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
CORES = len(os.sched_getaffinity(0))


def arguments():
    parser = argparse.ArgumentParser(prog="tests/run.sh", description=__doc__)
    parser.add_argument("words", nargs="*", metavar="NAME", help="run only the steps whose names contain NAME")
    modes = parser.add_mutually_exclusive_group()
    for mode, text in MODES.items():
        modes.add_argument("--" + mode, dest="mode", action="store_const", const=mode, help=text)
    modes.add_argument("--fuzz", nargs="?", const=60, type=int, metavar="SECONDS", help="run each fuzzer (60 s)")
    parser.add_argument("--jobs", type=int, default=schedule.default_jobs(CORES),
                        help="clusters that run simultaneously (%(default)s)")
    parser.add_argument("--resume", action="store_true", help="skip the steps that passed in the last such run")
    parser.add_argument("--record", action="store_true", help="write the measured times to tests/runner/steps.tsv")
    parser.add_argument("--list", action="store_true", help="print the steps instead of running them")
    parser.add_argument("--no-install", action="store_true", help="do not check for missing packages")
    args = parser.parse_args()
    if args.jobs < 1 or (args.fuzz is not None and args.fuzz < 1):
        parser.error("--jobs and --fuzz must be at least 1")
    args.mode = "fuzz" if args.fuzz else args.mode
    if args.record and args.mode not in TIERED:
        parser.error("--record does not work with --%s, whose steps have other sizes" % args.mode)
    args.is_default = args.mode is None and args.words in ([], ["build-release"])
    args.preset = ("release" if args.is_default else
                   plan.PACKAGE if args.mode in (*TIERED, "quick", "long") else args.mode)
    return args


def known_steps(args):
    if args.mode in TIERED:
        return plan.everything(args.preset, tiers.read(), rotation.number())
    steps = (plan.fuzzers(args.fuzz) if args.fuzz else
             plan.sanitizer(args.mode) if args.mode in ("asan", "tsan") else getattr(plan, args.mode)())
    return tiers.annotate(steps, tiers.read())


def select(args, steps):
    if args.is_default:
        steps = tiers.due(steps, None)
    elif args.mode == "ci":
        steps = rotation.select(steps, rotation.number(), rotation.changed_files())
    elif args.mode is None:
        steps = [step for step in steps if step.tier != "release" or step.name in args.words]
    return schedule.select(steps, args.words)


def omissions(args, known, steps):
    running = {step.name for step in steps}
    left = [step.tier for step in known if step.kind != "setup" and step.name not in running]
    if args.words or not left:
        return []
    groups = [(left.count("ci"), "of every CI run: lint, sanitizers, the package, guarantees and upgrades", "ci"),
              (sum(tier in tiers.SLICES for tier in left), "that CI runs in rotation", "all"),
              (left.count("release"), "that are too long for CI, and run in rotation before submissions", "all")]
    return ["%d steps %s (tests/run.sh --%s)" % group for group in groups if group[0]]


def prepare(args):
    sets = ["build", "run", "test-basic"] if args.is_default else []
    if not args.no_install and subprocess.call(["deploy/install-deps.sh", *sets]) != 0:
        return False
    os.environ["KEDGE_BUILD"] = os.path.abspath("build/" + args.preset)
    if shutil.which("ccache") and not args.is_default:  # another compiler command would repeat the quickstart's build
        os.environ.update(CMAKE_C_COMPILER_LAUNCHER="ccache", CCACHE_BASEDIR=os.getcwd(), CCACHE_NOHASHDIR="1")
    os.makedirs(report.LOGS, exist_ok=True)
    return True


def interrupted(number, _frame):
    for each in STOP_SIGNALS:  # a second signal must not interrupt the cleanup
        signal.signal(each, signal.SIG_IGN)
    os.write(2, b"run.sh: interrupted; to continue, repeat the command with --resume\n" * (number != signal.SIGHUP))
    sys.exit(128 + number)


def run(args, known, steps):
    revision = zlib.crc32(repr(rotation.git("rev-parse", "HEAD") + rotation.git("diff", "HEAD")).encode())
    key = zlib.crc32(repr(sorted(args.words)).encode())
    journal = report.Journal("%s/%s-%08x.journal" % (report.LOGS, args.mode or "default", key))
    passed = journal.passed() if args.resume and args.mode != "coverage" else {}  # its counters are reset
    if not passed:
        journal.clear()
    earlier = [passed[step.name] for step in steps if step.name in passed]
    if earlier:
        steps = schedule.with_needs(steps, [s for s in steps if s.kind != "setup" and s.name not in passed])
        report.log("resuming: %d steps have passed before, and are not run again" % len(earlier))

    def record(outcomes):
        if args.record:
            table = tiers.read()
            tiers.record(table, known, outcomes, args.words, rotation.number())
            with report.despite_failure(tiers.PATH):
                tiers.write(table)

    def finished(outcome):
        outcome.revision = revision
        journal.add(outcome)
        report.step(outcome)
        record([outcome])

    record([outcome for outcome in earlier if outcome.revision == revision])
    for number in STOP_SIGNALS:
        signal.signal(number, interrupted)
    report.log("%d steps%s" % (len(steps), ", rotation %d" % rotation.number() if args.mode == "ci" else ""))
    outcomes = schedule.run(steps, schedule.lanes(args.jobs, CORES), report.LOGS, finished)
    outdated = sum(outcome.revision != revision for outcome in earlier)
    if outdated:
        report.log("warning: %d of the counted steps ran before the sources were changed" % outdated)
    return earlier + outcomes


def main():
    args = arguments()
    if os.geteuid() != 0 and not args.list:
        sys.exit("run.sh: the tests create namespaces and start QEMU: run them as root")
    if not args.list and not prepare(args):
        print("0 passed, 1 failed")
        return 1
    known = known_steps(args)
    try:
        steps = select(args, known)
    except LookupError as e:
        print("run.sh: %s" % e, file=sys.stderr)
        return 2
    if args.list:
        print("\n".join("%-8s %s" % (step.lane, step.name) for step in steps))
        return 0
    return report.summarize(run(args, known, steps), omissions(args, known, steps))


if __name__ == "__main__":
    sys.exit(main())
