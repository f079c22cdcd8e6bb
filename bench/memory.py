#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedged's memory and idle CPU load, compared with the previous release. Each VM has a disk and a NIC.

Run it on an otherwise idle machine: other processes that use the same libraries lower the proportional set
size (PSS)."""
import importlib
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "lib"))
measure = importlib.import_module("measure")
harness = importlib.import_module("harness")
previous = importlib.import_module("previous")

DEVICES = "disks: [{name: root, size: 64MiB, replicas: 1}]\nnetworks: [lan]\n"
VMS, CYCLES, IDLE_S = measure.scaled((10, 5, 10), (1, 1, 1))
SETTLE_S = measure.scaled(15, 0)  # kedged returns freed memory every 10 s


def megabytes(pid: int, field: str) -> float:
    time.sleep(SETTLE_S)
    lines = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field + ":")) * 1024 / 1e6


def with_one_vm() -> float:
    with harness.Cluster(1, namespaces=True, name="memory") as cluster:
        cluster.create("one", extra=DEVICES)
        return megabytes(cluster.agent(1), "Pss")


def after_starts() -> float:
    with harness.Cluster(1, namespaces=True, name="memory") as cluster:
        cluster.witness.stop()
        for run in (True, False) * CYCLES:
            text = "".join(cluster.vm_yaml(f"vm{i}", run, "kedge.pause=9", "32MiB", DEVICES, harness.BIOS_GUEST)
                           for i in range(VMS))
            cluster.apply(1, text, True, "--wait")
            for i in range(VMS if run else 0):
                cluster.command(1, "vm", "kill", f"vm{i}")
        return megabytes(cluster.agent(1), "Anonymous")


def idle_load() -> float:
    with harness.Cluster(3, name="idle") as cluster:
        cluster.witness.stop()
        time.sleep(SETTLE_S)
        pids = [cluster.agent(node.number) for node in cluster.nodes]
        before = sum(map(measure.cpu_seconds, pids))
        time.sleep(IDLE_S)
        return float(100 * (sum(map(measure.cpu_seconds, pids)) - before) / len(pids) / IDLE_S)


def main() -> int:
    args = measure.parse(measure.parser(__doc__))
    harness.build_guest(harness.BIOS_GUEST)
    report = {}
    previous.heading("kedged, min/median/max")
    for what, one_round, form in (("MB of PSS with one VM", with_one_vm, "%.1f"),
                                  (f"anonymous MB after {VMS * CYCLES} starts", after_starts, "%.1f"),
                                  ("% of a core, three idle nodes", idle_load, "%.2f")):
        if args.only in what:
            report[what] = previous.in_turn(args.rounds, one_round)
            previous.row(what, *report[what], form)
    return int(measure.keep(args, report))


if __name__ == "__main__":
    measure.run(main)
