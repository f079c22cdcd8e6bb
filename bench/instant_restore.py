#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A restore with --instant beside a plain one: the time until the guest's process runs, and until the job ends.

One node restores a copy of a VM with a stand-in guest, from a directory and from a bucket that answers after 50 ms.
The data is random. Once the guest runs, a client reads 4 KiB at 50 random places of the data."""
import importlib
import os
import pathlib
import random
import statistics
import sys
import time
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(ROOT / path) for path in ("bench/lib", "tests/cluster", "tests/repository", "tests/volume")]
measure = importlib.import_module("measure")
engines = importlib.import_module("engines")
harness = importlib.import_module("harness")
stand_ins = importlib.import_module("stand_ins")
stores = importlib.import_module("stores")

MIB = 1 << 20
PATIENCE_S = 7200


def connect(c: Any, vm: str) -> Any:
    return engines.Client(c.node(1).dir + "/run/nbd.sock", vm + ".root")


def read_ms(c: Any, vm: str, data: int) -> float:
    times = []
    with connect(c, vm) as client:
        for _ in range(50):
            began = time.monotonic()
            assert any(client.read(random.randrange(data) * MIB, 4096)), "a read has returned zeroes"
            times.append(time.monotonic() - began)
    return 1000 * statistics.median(times)


def restore(c: Any, target: str, data: int, *options: str) -> tuple[float, float, float]:
    """Seconds until the guest runs and until the job ends, and the median of the reads."""
    vm, began = f"{target}{len(options)}", time.monotonic()
    job = c.kedge(1, "restore", "source", "--target", target, "--as", vm, "--detach", *options)["id"]

    def await_end() -> float:
        c.wait_for(lambda: stand_ins.call(c.node(1), "job.show", name=job)["job"]["state"] == "succeeded", PATIENCE_S,
                   "the restore ends", poll=0.1)
        return time.monotonic() - began
    ended = 0.0
    if not options:
        ended = await_end()
        c.kedge(1, "vm", "start", vm)
    c.wait_for(lambda: c.qemus(vm), PATIENCE_S, "the guest runs", poll=0.1)
    runs, latency = time.monotonic() - began, read_ms(c, vm, data)
    ended = ended or await_end()
    c.command(1, "vm", "erase", vm, "--after", "0", "--yes")
    c.wait_for(lambda: len(c.kedge(1, "volume", "ls")["volumes"]) == 1, PATIENCE_S, "its space is free")
    return runs, ended, latency


def compare(c: Any, store: Any, data: int, size: int) -> None:
    os.mkdir(c.root + "/nas")
    c.apply(1, stand_ins.text_of(
        {"kind": "secret", "name": "s3", "value": "secret"},
        {"kind": "backup-target", "name": "bucket", "type": "s3", "secret": "s3", "url": store.location["url"],
         "account": "account"},
        {"kind": "backup-target", "name": "directory", "type": "directory", "path": c.root + "/nas"},
        stand_ins.vm("source", disks=[stand_ins.disk("root", size=size * MIB)])), True, "--wait")
    with connect(c, "source") as client:
        for i in range(data):
            client.write(i * MIB, random.randbytes(MIB))
    for target in ("directory", "bucket"):
        c.command(1, "backup", "run", "source", "--target", target, timeout=PATIENCE_S)
    store.hook = lambda method, name: time.sleep(0.05)
    print(f"{data} MiB of data in a disk of {size} MiB")
    for target in ("directory", "bucket"):
        plain, instant = restore(c, target, data), restore(c, target, data, "--instant")
        print(f"{target}: the guest runs after {instant[0]:.1f} s instead of {plain[0]:.1f} s; the restore takes "
              f"{instant[1] / plain[1]:.2f} times {plain[1]:.1f} s; a read takes {instant[2]:.1f} ms instead of "
              f"{plain[2]:.1f} ms", flush=True)


class Cluster(stand_ins.Cluster):  # type: ignore[misc,name-defined]
    def configure(self, i: int) -> None:
        super().configure(i)
        harness.set_option(self.node(i).dir + "/kedge.conf", "volumes", "overcommit", "10000%")


def main() -> int:
    parser = measure.parser(__doc__)
    parser.add_argument("--data", type=int, default=measure.scaled(2048, 4), metavar="MIB", help="default %(default)s")
    parser.add_argument("--size", type=int, metavar="MIB", help="of the disk (default: twice the data)")
    args = parser.parse_args()
    harness.__dict__["BUILD"] = os.path.abspath(args.build or harness.BUILD)
    with Cluster(1, name="instant") as c:
        os.mkdir(c.root + "/bucket")
        store = stores.Scripted(c.root + "/bucket")
        try:
            compare(c, store, args.data, args.size or 2 * args.data)
        finally:
            store.close()
    return 0


if __name__ == "__main__":
    measure.run(main)
