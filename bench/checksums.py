#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares a volume with checksums with the same build without them.

usage: bench/checksums.py [--rounds N] [--seconds S] [--size MIB] [--replicas N] [--only WORD] [--build DIR]

Each row is a fio job against the engine. Figures are requests per second, and a ratio is the median of the ratios of
each round. The last rows are the engine's private memory after reads all over a volume."""
import contextlib
import importlib
import os
import pathlib
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
measure = importlib.import_module("measure")
engines = importlib.import_module("engines")
servers = importlib.import_module("servers")
volume = importlib.import_module("volume")

SIDES: dict[str, list[str]] = {"checksums": [], "none": ["--no-checksums"]}
READS = 8191


def memory_kib(gib: int, options: list[str]) -> int:
    with engines.Engines(1, name="bench", options=options) as e:
        e.create("disk", "%dGiB" % gib, 1)
        e.start(1)
        with e.client(1, "disk") as client:
            for i in range(READS):
                client.read((gib << 18) * i // READS * 4096, 4096)
        return int(re.findall(r"RssAnon:\s*(\d+)", pathlib.Path("/proc/%d/status" % e.procs[1].pid).read_text())[0])


def main() -> int:
    parser = measure.parser(__doc__)
    parser.add_argument("--size", type=int, default=256, metavar="MIB", help="of each volume (default 256)")
    parser.add_argument("--replicas", type=int, default=2, choices=(1, 2, 3), help="of each volume (default 2)")
    args = measure.parse(parser)
    with contextlib.ExitStack() as stack:
        sides = {name: stack.enter_context(contextlib.closing(servers.Kedge(args.size, args.replicas, options)))
                 for name, options in SIDES.items()}
        report = volume.table(args, sides, ["none"])
    for gib in (16, 4096):
        row = "KiB of memory with %d GiB" % gib
        report[row] = {name: memory_kib(gib, options) for name, options in SIDES.items()}
        print("%-44s" % row, *("%21d" % kib for kib in report[row].values()))
    return int(measure.keep(args, report) or 0)


if __name__ == "__main__":
    measure.run(main)
