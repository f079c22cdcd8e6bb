#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The proportional set size (PSS) of kedged on a single node, with one running VM that has a disk and a NIC.

Run it on an otherwise idle machine: other processes that use the same libraries lower the PSS."""
import importlib
import pathlib
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "lib"))
measure = importlib.import_module("measure")
harness = importlib.import_module("harness")

SETTLE_S = measure.scaled(15, 0)  # kedged returns freed memory every 10 s


def pss_mb(pid: int) -> float:
    lines = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Pss:")) * 1024 / 1e6


def one_round() -> float:
    with harness.Cluster(1, namespaces=True, name="memory") as cluster:
        cluster.create("one", extra="disks: [{name: root, size: 64MiB, replicas: 1}]\nnetworks: [lan]\n")
        time.sleep(SETTLE_S)
        return pss_mb(cluster.agent(1))


def main() -> int:
    args = measure.parse(measure.parser(__doc__))
    harness.BUILD = measure.engines.BUILD  # type: ignore[attr-defined]
    seen = [one_round() for _ in range(args.rounds)]
    print(f"kedged with one VM: {statistics.median(seen):.1f} MB PSS (min/median/max {measure.spread(seen, '%.1f')})")
    return int(measure.keep(args, {"pss_mb": seen}))


if __name__ == "__main__":
    measure.run(main)
