#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The CPU time of the volume engine's busiest thread for each GB that is written sequentially to two replicas, compared
with the previous release. All volumes of a node share its loop and its links, so this limits their total throughput."""
import contextlib
import importlib
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "lib"))
measure = importlib.import_module("measure")
previous = importlib.import_module("previous")
servers = importlib.import_module("servers")

SIZE_MIB, PASSES = measure.scaled((256, 8), (8, 1))
ROWS = ("primary, busiest thread", "replica, busiest thread", "primary, all threads", "replica, all threads")


def one_round() -> list[float]:
    """In the order of ROWS."""
    with contextlib.closing(servers.Kedge(SIZE_MIB, 2)) as volume:
        pids = [volume.e.procs[node].pid for node in (1, 2)]
        before = [measure.thread_seconds(pid) for pid in pids]
        subprocess.run(["fio", "--name=b", "--rw=write", "--bs=1m", "--iodepth=4", f"--size={SIZE_MIB}m",
                        f"--io_size={SIZE_MIB * PASSES}m", *volume.where()], check=True, capture_output=True)
        written = SIZE_MIB * PASSES * measure.MIB / 1e9
        used: list[list[float]] = [
            [(seconds - earlier.get(thread, 0)) / written for thread, seconds in measure.thread_seconds(pid).items()]
            for pid, earlier in zip(pids, before)]
        return [max(each) for each in used] + [sum(each) for each in used]


def main() -> int:
    args = measure.parse(measure.parser(__doc__))
    now, before = previous.in_turn(args.rounds, one_round)
    previous.heading("s per GB, min/median/max")
    for i, role in enumerate(ROWS):
        previous.row(role, [r[i] for r in now], [r[i] for r in before])
    return int(measure.keep(args, {"now": now, "previous": before}))


if __name__ == "__main__":
    measure.run(main)
