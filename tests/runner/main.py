# SPDX-License-Identifier: Apache-2.0
"""Installs missing packages, builds, runs the tests and ends with one line: `N passed, N failed`.

Without arguments, it runs the unit tests, short simulations, each feature's light cases and a real failover.
The output of each step is kept in build/test-logs/STEP.log. See tests/README.md.
"""
import argparse
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import zlib

import budget
import discovery
import due
import environment
import plan
import recorder
import report
import schedule
import times

MODES = {
    "ci": "also lint, sanitizers, the package, guarantees, two upgrades and every class that is not slow",
    "release": "also the table of conditions, short lives with a new seed, and the slow steps that protect the most",
    "all": "every step with a new seed, including fuzzers, models and TSan; takes hours",
    "due": "the steps of --all that have not passed since the last release",
    "quick": "static checks, unit tests, a short simulation and one real cluster",
    "long": "all functional tests with more rounds and seeds, hour-long soak tests and full-size benchmarks",
    "asan": "unit tests and simulators under ASan and UBSan",
    "tsan": "unit tests and simulators under TSan",
    "coverage": "line coverage of unit tests and simulators, by directory",
}
RECORDED = ("release", "due", "all")  # these write the record of passes, and run classes without guests under ASan
TIERED = (None, "ci", *RECORDED)  # each runs a part of the steps of plan.everything()
CI_SEED = 1
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
CORES = len(os.sched_getaffinity(0))


def shard(text):
    match = re.fullmatch(r"(\d+)/(\d+)", text)
    if not match or not 1 <= int(match[1]) <= int(match[2]):
        raise argparse.ArgumentTypeError("expected K/N with K from 1 to N, such as 2/8")
    return int(match[1]), int(match[2])


def arguments(argv=None):
    parser = argparse.ArgumentParser(prog="tests/run.sh", description=__doc__)
    parser.add_argument("words", nargs="*", metavar="NAME", help="run only the steps whose names contain NAME")
    modes = parser.add_mutually_exclusive_group()
    for mode, text in MODES.items():
        modes.add_argument("--" + mode, dest="mode", action="store_const", const=mode, help=text)
    modes.add_argument("--fuzz", nargs="?", const=60, type=int, metavar="SECONDS", help="run each fuzzer (60 s)")
    parser.add_argument("--jobs", type=int, default=schedule.default_jobs(CORES),
                        help="clusters that run simultaneously (%(default)s)")
    parser.add_argument("--shard", type=shard, metavar="K/N", help="run only the Kth of N parts of the steps")
    parser.add_argument("--minutes", type=int, metavar="N", help="with --due, start only what fits into N minutes")
    parser.add_argument("--resume", action="store_true", help="skip the steps that passed in the last such run")
    parser.add_argument("--record", action="store_true", help="write the measured times to tests/runner/steps.tsv")
    parser.add_argument("--list", action="store_true", help="print the steps instead of running them")
    parser.add_argument("--no-install", action="store_true", help="do not check for missing packages")
    args = parser.parse_args(argv)
    if args.jobs < 1 or (args.fuzz is not None and args.fuzz < 1):
        parser.error("--jobs and --fuzz must be at least 1")
    args.mode = "fuzz" if args.fuzz else args.mode
    if args.record and args.mode not in TIERED:
        parser.error("--record does not work with --%s, whose steps have other sizes" % args.mode)
    if args.minutes is not None and (args.mode != "due" or args.minutes < 0):
        parser.error("--minutes needs --due, and a number that is not negative")
    seed = os.environ.get("KEDGE_TEST_SEED")
    if seed is not None and not seed.isdecimal():
        parser.error("KEDGE_TEST_SEED must be a number")
    has_new_seed = args.mode in (*RECORDED, "long")
    args.seed = int(seed or (random.SystemRandom().randrange(2, 10**9) if has_new_seed else CI_SEED))
    args.is_default = args.mode is None and args.words in ([], ["build-release"])
    args.preset = ("release" if args.is_default else
                   plan.PACKAGE if args.mode in (*TIERED, "quick", "long") else args.mode)
    return args


def known_steps(args):
    steps = (plan.everything(args.preset, args.seed) if args.mode in TIERED else
             plan.long(args.seed) if args.mode == "long" else
             plan.fuzzers(args.fuzz) if args.fuzz else
             plan.sanitizer(args.mode) if args.mode in ("asan", "tsan") else getattr(plan, args.mode)())
    for step in steps:
        step.is_optional &= args.mode not in RECORDED
        if args.mode in RECORDED and step.name.startswith("cluster-life."):
            step.env = {"KEDGE_LIFE_OPERATIONS": plan.RELEASE_LIFE_OPERATIONS, **step.env}
    if args.mode in TIERED:
        steps = [discovery.sanitized(step) if runs_under_asan(args, step) else step for step in steps]
    return times.annotate(steps)


def runs_under_asan(args, step):
    words = [word.removesuffix(schedule.ASAN_SUFFIX) for word in args.words if word.endswith(schedule.ASAN_SUFFIX)]
    return step.under_asan and (args.mode in RECORDED or any(schedule.matches(step, word) for word in words))


def is_offered(args, step):
    """Whether the mode has @step, before names and the shard narrow it."""
    if args.is_default:
        return step.name in plan.DEFAULT
    if args.mode in ("ci", "release"):
        return step.kind != "setup" and (not step.slow or (args.mode == "release" and plan.is_in_release(step)))
    if args.mode in RECORDED and not plan.is_regular(step):
        return args.mode == "all" and any(word.endswith(discovery.LONG_SUFFIX) and schedule.matches(step, word)
                                          for word in args.words)
    return args.mode is not None or step.name not in plan.LONGEST or step.name in args.words


def select(args, steps):
    steps = schedule.select(schedule.with_needs(steps, [s for s in steps if is_offered(args, s)]), args.words)
    return schedule.shard(steps, *args.shard) if args.shard else steps


def omissions(args, known):
    left = [step.slow for step in known
            if step.kind != "setup" and plan.is_regular(step) and not is_offered(args, step)]
    groups = [(left.count(False), "steps of CI, such as lint, sanitizers, the package, guarantees and upgrades", "ci"),
              (left.count(True), "slow steps", "all")]
    return ["%d %s (tests/run.sh --%s)" % group for group in groups if group[0] and not args.words]


def install(args):
    """Installs what is missing, and starts the runner again in its environment. It returns only after a failure."""
    sets = ["build", "run", "test-basic"] if args.is_default else []
    if (args.no_install or subprocess.call(["deploy/install-deps.sh", *sets]) == 0) and environment.make():
        environment.enter(*sys.argv)


def prepare(args):
    os.environ["KEDGE_BUILD"] = os.path.abspath("build/" + args.preset)
    if shutil.which("ccache") and not args.is_default:  # another compiler command would repeat the quickstart's build
        os.environ.update(CMAKE_C_COMPILER_LAUNCHER="ccache", CCACHE_BASEDIR=os.getcwd(), CCACHE_NOHASHDIR="1")
    os.makedirs(report.LOGS, exist_ok=True)


def interrupted(number, _frame):
    for each in STOP_SIGNALS:  # a second signal must not interrupt the cleanup
        signal.signal(each, signal.SIG_IGN)
    os.write(2, b"run.sh: interrupted; to continue, repeat the command with --resume\n" * (number != signal.SIGHUP))
    sys.exit(128 + number)


def sources_checksum():
    """Without the files that a run may change itself."""
    script = "git rev-parse HEAD && git diff HEAD -- . ':!tests/runner/*.tsv' ':!docs/reference/tested.md'"
    return zlib.crc32(subprocess.run(["sh", "-c", script], capture_output=True, check=False).stdout)


def journal_of(args):
    key = zlib.crc32(repr((sorted(args.words), args.shard)).encode())
    return report.Journal("%s/%s-%08x.journal" % (report.LOGS, args.mode or "default", key))


def keep_seed(args):
    """A resumed run continues with the seed that it drew."""
    path = journal_of(args).path.with_suffix(".seed")
    with report.despite_failure(path):
        if args.resume and "KEDGE_TEST_SEED" not in os.environ and path.exists():
            args.seed = int(path.read_text("utf-8") or args.seed)
        path.write_text(str(args.seed), "utf-8")


def budget_of(args, steps):
    return budget.Budget(steps, schedule.lanes(args.jobs, CORES), CORES, report.LOGS)


def run(args, known, steps, on_outcome=lambda _: None):
    revision = sources_checksum()
    journal = journal_of(args)
    # --coverage resets its counters, and --due continues from the record.
    passed = journal.passed() if args.resume and args.mode not in ("coverage", "due") else {}
    if not passed:
        journal.clear()
    earlier = [passed[step.name] for step in steps if step.name in passed]
    if earlier:
        steps = schedule.with_needs(steps, [s for s in steps if s.kind != "setup" and s.name not in passed])
        report.log("resuming: %d steps have passed before, and are not run again" % len(earlier))

    def record(outcomes):
        if args.record:
            with report.despite_failure(times.PATH):
                times.record(known, outcomes)

    def finished(outcome):
        outcome.revision = revision
        journal.add(outcome)
        report.step(outcome)
        record([outcome])
        on_outcome(outcome)
        if outcome.name in setups and not outcome.failed:
            with report.despite_failure(report.LOGS):
                budget.marker(report.LOGS, outcome.name).touch()

    setups = {step.name for step in steps if step.kind == "setup"}
    record([outcome for outcome in earlier if outcome.revision == revision])
    for number in STOP_SIGNALS:
        signal.signal(number, interrupted)
    report.log("%s%d steps, KEDGE_TEST_SEED=%d" % ("at most " * (args.minutes is not None), len(steps), args.seed))
    if args.minutes is None:
        outcomes = schedule.run(steps, schedule.lanes(args.jobs, CORES), report.LOGS, finished)
    else:
        outcomes = budget_of(args, steps).run(report.BEGAN + args.minutes * 60, finished)
    outdated = sum(outcome.revision != revision for outcome in earlier)
    if outdated:
        report.log("warning: %d of the counted steps ran before the sources were changed" % outdated)
    if args.seed != CI_SEED:
        report.log("to repeat a step of this run, set KEDGE_TEST_SEED=%d" % args.seed)
    return earlier + outcomes


def run_and_record(args, known, selected):
    """Returns the exit code."""
    record = recorder.Recorder([step for step in known if plan.is_regular(step)])
    if record.obstacle and args.mode == "due" and args.minutes != 0:
        sys.exit("run.sh: no pass could be recorded, because %s; --all NAME runs a step regardless" % record.obstacle)
    record.update_page()
    outcomes = run(args, known, due.select(selected, CORES) if args.mode == "due" else selected, record.add)
    for obstacle, count in record.unrecorded.items():
        report.log("warning: %d passes were not recorded, because %s" % (count, obstacle))
    if args.mode == "due":
        report.log(due.summary(selected, budget_of(args, selected)))
    return report.summarize(outcomes, omissions(args, known))


def list_steps(args, steps):
    if args.mode != "due":
        return ["%-8s %s" % (step.lane, step.name) for step in steps]
    estimates = budget_of(args, due.select(steps, CORES))
    return [*due.listing(estimates, args.minutes), due.summary(steps, estimates)]


def main():
    args = arguments()
    if os.geteuid() != 0 and not args.list:
        sys.exit("run.sh: the tests create namespaces and start QEMU: run them as root")
    if not args.list and not environment.is_entered():
        install(args)
        print("0 passed, 1 failed")
        return 1
    if not args.list:
        prepare(args)
        keep_seed(args)
    known = known_steps(args)
    try:
        steps = select(args, known)
    except LookupError as e:
        print("run.sh: %s" % e, file=sys.stderr)
        return 2
    if args.list:
        print("\n".join(list_steps(args, steps)))
        return 0
    if args.mode in RECORDED:
        return run_and_record(args, known, steps)
    return report.summarize(run(args, known, steps), omissions(args, known))


if __name__ == "__main__":
    sys.exit(main())
