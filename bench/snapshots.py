#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The time and space of snapshots, rollbacks and clones by reflinks, compared with qcow2, and a guest's pause.

usage: bench/snapshots.py [--gib N ...] [--replicas N] [--fs xfs|btrfs] [--only contiguous] [--build DIR] [--json FILE]

Each node has its own file system on a loop device. Times are those of whole commands. Before a rollback, 64 sectors are
changed all over the disk. The pause is the longest random 4 KiB write while the replicas are reflinked;
bench/marks.py measures the mark before that."""
import concurrent.futures
import importlib
import os
import random
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
measure = importlib.import_module("measure")
disks = importlib.import_module("disks")
reflinks = importlib.import_module("reflinks")
shadows = importlib.import_module("shadows")

SECTOR, PIECE = 4096, 4 << 20
CHANGES = 64
FRAGMENTS = measure.scaled(50000, 10)  # random writes after a snapshot


def run(*argv: str) -> str:
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout


class Bench:
    def __init__(self, c: Any, size: int) -> None:
        self.c, self.size = c, size
        self.rows: dict[str, list[float]] = {}

    def kedge(self, *args: str) -> None:
        self.c.command(1, *args, timeout=3600)

    def disk(self) -> Any:
        if not measure.harness.IS_SMOKE:
            reflinks.wait_idle(self.c, 1)
        return reflinks.root_disk(self.c, "vm")

    def sectors(self, n: int) -> list[int]:
        return [random.randrange(1, self.size // SECTOR) * SECTOR for _ in range(n)]

    def cost(self, name: str, command: Callable[..., Any], *args: str) -> None:
        before, began = reflinks.used(self.c, 1), time.monotonic()
        command(*args)
        self.rows.setdefault(name + ", s", []).append(time.monotonic() - began)
        self.rows.setdefault(name + ", % more space", []).append(100 * (reflinks.used(self.c, 1) - before) / self.size)

    def qcow2(self, rounds: int) -> None:
        """Its snapshots touch only metadata, so preallocated clusters stand for data."""
        path = self.c.node(1).dir + "/volumes/rival.qcow2"
        run("qemu-img", "create", "-f", "qcow2", "-o", "preallocation=falloc", path, str(self.size))
        for i in range(rounds):
            self.cost("qcow2 snapshot", run, "qemu-img", "snapshot", "-c", "s%d" % i, path)
            run("qemu-io", *("-cwrite %d 4k" % at for at in self.sectors(CHANGES)), path)
            self.cost("qcow2 rollback", run, "qemu-img", "snapshot", "-a", "s%d" % i, path)
            self.cost("qcow2 clone", run, "qemu-img", "create", "-f", "qcow2", "-F", "qcow2", "-b", path, path + str(i))
        os.remove(path)

    def operations(self, label: str, rounds: int) -> None:
        for name in ("%s%d" % (label, i) for i in range(rounds)):
            self.cost(label + " snapshot", self.kedge, "snapshot", "create", "vm", name)
            with self.disk() as disk:
                for at in self.sectors(CHANGES):
                    disk.pwrite(os.urandom(SECTOR), at)
            self.cost(label + " rollback", self.kedge, "snapshot", "rollback", "vm", name)
            self.cost(label + " clone", self.kedge, "vm", "clone", "vm@" + name, name)

    def pause(self, name: str, disk: Any, action: Callable[..., Any], *args: Any) -> None:
        ends = threading.Event()

        def guest() -> float:
            longest = 0.0
            while not ends.wait(0.005):
                began = time.monotonic()
                disk.pwrite(b"x" * SECTOR, self.sectors(1)[0])
                longest = max(longest, time.monotonic() - began)
            return 1000 * longest

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(guest)
            try:
                action(*args)
            finally:
                ends.set()
            self.rows.setdefault(name + ", ms", []).append(writer.result())

    def shadow(self, row: dict[str, Any]) -> None:
        name = os.urandom(31).hex() + "00"  # not encrypted
        places = " ".join("%d:bench" % node.number for node in self.c.nodes)
        line = shadows.outcome(shadows.order(self.c.node(1).dir, "shadow %s %d %s %s"
                                             % (row["id"], row["epoch"], name, places)))
        assert line.startswith("ok"), line

    def pauses(self, label: str, rounds: int) -> None:
        """Only a guest can write to a VM's disk, so the engine is asked directly."""
        for node in self.c.nodes:
            os.makedirs(node.dir + "/volumes/bench", exist_ok=True)
        with self.disk() as disk:
            row = disks.volume(self.c, 1, "vm.root")  # the export has appointed the primary in this epoch
            for _ in range(rounds):
                self.pause(label + " longest write without a snapshot", disk, time.sleep, 1)
                self.pause(label + " pause", disk, self.shadow, row)

    def fill(self, replicas: int) -> None:
        self.c.apply(1, "kind: vm\nname: vm\nmemory: 64MiB\nrun: false\nnetworks: []\n"
                     "disks: [{name: root, size: %dKiB, replicas: %d}]\n" % (self.size >> 10, replicas), True, "--wait")
        piece = os.urandom(PIECE)
        with self.disk() as disk:
            for at in range(0, self.size, PIECE):
                disk.pwrite(piece, at)
                disk.flush()

    def fragment(self) -> None:
        with self.disk() as disk:
            for i, at in enumerate(self.sectors(FRAGMENTS)):
                disk.pwrite(b"y" * SECTOR, at)
                if i % 500 == 0:
                    disk.flush()
        self.rows["fragmented file, extents"] = [int(run("filefrag", disks.data(self.c, 1, "vm.root")).split()[1])]


def main() -> Any:
    parser = measure.parser(__doc__)
    parser.add_argument("--gib", type=int, nargs="+", default=measure.scaled([1, 10], [1]), metavar="N", help="of data")
    parser.add_argument("--replicas", type=int, default=2, metavar="N", help="and nodes (default 2)")
    parser.add_argument("--fs", choices=("xfs", "btrfs"), default="xfs")
    args = measure.parse(parser)
    measure.harness.BUILD = measure.engines.BUILD
    report = {}
    for gib in args.gib:
        with reflinks.cluster("snapshots", [args.fs] * args.replicas, "%dG" % (gib * (2 * args.rounds + 8))) as c:
            bench = Bench(c, measure.scaled(gib << 30, PIECE))
            bench.qcow2(args.rounds)
            bench.fill(args.replicas)
            for label in ("contiguous",) if args.only == "contiguous" else ("contiguous", "fragmented"):
                if label == "fragmented":
                    bench.fragment()
                c.wait_for(lambda: disks.is_whole(c, 1, "vm.root"), 600, "the replicas are in sync")
                bench.operations(label, args.rounds)
                bench.pauses(label, args.rounds)
            bench.rows["snapshots without reflinks"] = [sum(not s["reflink"]
                                                            for s in c.kedge(1, "snapshot", "ls", "vm")["snapshots"])]
        print("%d GiB of data, min/median/max" % gib)
        for name, values in bench.rows.items():
            print("  %-50s %28s" % (name, measure.spread(values, "%.2f")), flush=True)
        report["%d GiB" % gib] = bench.rows
    return measure.keep(args, report)


if __name__ == "__main__":
    measure.run(main)
