# SPDX-License-Identifier: Apache-2.0
"""The table steps.tsv, whose times tell the scheduler which steps to start first, and how many fit together.

`tests/run.sh --record` writes it. A missing or outdated row can only make a run slower.
"""
import pathlib

PATH = pathlib.Path(__file__).with_name("steps.tsv")
ASAN_CPU_FACTOR = 2.3  # the ratio in passes.tsv; the table has the times without sanitizers


def read():
    rows = [line.split() for line in PATH.read_text("utf-8").splitlines()[1:]]
    return {name: (float(wall_s), float(cpu_s)) for name, wall_s, cpu_s in rows}


def replace(path, text):
    """Writes @path atomically."""
    new = path.with_suffix(".new")
    try:
        new.write_text(text, "utf-8")
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)


def write(table):
    lines = ["%s\t%.1f\t%.1f\n" % (name, *row) for name, row in sorted(table.items())]
    replace(PATH, "step\twall_s\tcpu_s\n" + "".join(lines))


def annotate(steps):
    table = read()
    for step in steps:
        step.wall_s, step.cpu_s = table.get(step.name, (step.wall_s, step.cpu_s))
        if step.is_sanitized and step.name in table:
            more_s = step.cpu_s * (ASAN_CPU_FACTOR - 1)
            step.wall_s, step.cpu_s = step.wall_s + more_s, step.cpu_s + more_s
    return steps


def record(steps, outcomes):
    """Setup steps count no case and get no row: their times depend on the caches. Rows of unknown steps are dropped."""
    plain = {step.name for step in steps if not step.is_sanitized}
    table = read() | {o.name: (o.wall_s, o.cpu_s) for o in outcomes if o.passed and not o.failed and o.name in plain}
    write({step.name: table[step.name] for step in steps if step.name in table})
