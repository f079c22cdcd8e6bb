#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A guest's write rate while a view is open, and its pause at a mark, with two replicas.

usage: bench/marks.py [--rounds N] [--seconds S] [--size MIB] [--only WORD] [--build DIR] [--json FILE]

Each row is a fio job, without a view and with one. The incremental view wants 1% of the blocks, the full view all of
them. Nothing reads the views, so every wanted block that the guest overwrites is copied."""
import contextlib
import functools
import importlib
import os
import random
import sys
import threading
import time
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
measure = importlib.import_module("measure")
servers = importlib.import_module("servers")
views = importlib.import_module("views")

SIDES = ("no view", "incremental", "full")
MARKS = measure.scaled(20, 1)


def open_view(engines: Any, side: str, size: int) -> Any:
    if side == "no view":
        return contextlib.nullcontext()
    base = views.Base()
    if side == "incremental":
        with views.Mark(engines, 1, [("disk", base)]) as mark:
            base = mark.views[0].base
        blocks = size * measure.MIB // views.BLOCK
        with engines.client(1, "disk") as client:
            for block in random.sample(range(blocks), blocks // 100):
                client.write(block * views.BLOCK, os.urandom(4096))
    return views.Mark(engines, 1, [("disk", base)])


def write_rate(kedge: Any, args: Any, row: list[str], side: str) -> float:
    with open_view(kedge.e, side, args.size) as mark:
        speed = measure.fio(kedge.where(), row, args.size, args.seconds)
        if mark:
            mark.views[0].extents()  # fails if the view broke
    return float(speed.iops)


def pauses_ms(engines: Any) -> list[float]:
    """The longest write around each mark."""
    latencies: list[float] = []
    ends = threading.Event()

    def guest() -> None:
        with engines.client(1, "disk") as client:
            while not ends.is_set():
                began = time.monotonic()
                client.write(0, b"x" * 4096)
                latencies.append(1000 * (time.monotonic() - began))

    os.sync()
    thread = threading.Thread(target=guest)
    thread.start()
    pauses = []
    try:
        for _ in range(MARKS):
            first = len(latencies)
            with views.Mark(engines, 1, [("disk", views.Base())]):
                goal = len(latencies) + 100
                while len(latencies) < goal and thread.is_alive():
                    time.sleep(0.01)
            pauses.append(max(latencies[first:]))
    finally:
        ends.set()
        thread.join()
    return pauses


def main() -> Any:
    parser = measure.parser(__doc__)
    parser.add_argument("--size", type=int, default=512, metavar="MIB", help="of the volume (default 512)")
    args = measure.parse(parser)
    report: dict[str, Any] = {}
    with contextlib.closing(servers.Kedge(args.size, replicas=2)) as kedge:
        print("%-44s" % "requests per second, min/median/max", *("%21s" % side for side in SIDES), "   ratios")
        for name, row in measure.ROWS:
            if "write" not in name or args.only not in name:
                continue
            seen = report[name] = measure.in_turn(args.rounds, dict(zip(SIDES, SIDES)),
                                                  functools.partial(write_rate, kedge, args, row))
            ratios = [measure.ratio(seen[side], seen["no view"]) for side in SIDES[1:]]
            print("%-44s" % name, *("%21s" % measure.spread(rates) for rates in seen.values()),
                  "   %.2f, %.2f" % tuple(ratios), flush=True)
        report["pause_ms"] = pauses_ms(kedge.e)
        print("pause at a mark in ms, min/median/max:", measure.spread(report["pause_ms"], "%.1f"))
    return measure.keep(args, report)


if __name__ == "__main__":
    measure.run(main)
