#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The requests and the lag of ten idle VMs at `rpo: 5s`, beside those of the previous release.

Two clusters reach MinIO through a relay each, which adds 50 ms to a round trip. The VMs are stopped. The requests
are those of both sites, including the checks for new points at the default interval."""
import argparse
import collections
import contextlib
import importlib
import pathlib
import random
import statistics
import sys
import time
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE / "lib"), str(HERE.parent / "tests" / "cluster"),
                str(HERE.parent / "tests" / "features" / "backup")]
measure = importlib.import_module("measure")
harness = importlib.import_module("harness")
previous_release = importlib.import_module("previous_release")
stand_ins = importlib.import_module("stand_ins")
replicated = importlib.import_module("replicated")
wan = importlib.import_module("wan")

VMS = [f"vm{i}" for i in range(measure.scaled(10, 1))]
DAY_S = 86400


def open_site(name: str, nodes: int, is_previous: bool) -> Any:
    if is_previous:
        return type("Previous", (previous_release.Cluster, harness.NoGuests), {})(nodes, name)
    return harness.NoGuests(nodes, name=name)


def protect(pair: Any) -> None:
    for vm in VMS:
        pair.a.apply(None, stand_ins.text_of(stand_ins.vm(vm, run=False)), True, "--wait")
        replicated.run(pair.a, "backup", "run", vm)
    for site in (pair.a, pair.b):
        pair.plan(site, "shop", vms=VMS, rpo="5s")
        replicated.run(site, "backup-policy", "set", "shop", f"vms=[{','.join(VMS)}]", "include=[configuration]")
    replicated.run(pair.b, "site", "sync", "shop")
    for vm in VMS:
        pair.await_current(vm, pair.a)


def observe(name: str, args: argparse.Namespace, is_previous: bool) -> list[float]:
    """The requests per day, and the median lag at each site."""
    with contextlib.ExitStack() as stack:
        minio = replicated.stores.Minio()
        stack.callback(minio.close)
        sites = [stack.enter_context(open_site("bench-" + site, args.nodes, is_previous)) for site in "ab"]
        links = [wan.Link(minio.port, 10e6 / 8) for _ in sites]
        protect(replicated.Pair(*sites, [{**minio.location, "url": link.url} for link in links]))
        for link in links:
            link.is_slow = True
        time.sleep(args.seconds / 6)
        for link in links:
            link.methods.clear()
        began, lags = time.monotonic(), [list[float]() for _ in sites]
        while time.monotonic() < began + args.seconds:
            time.sleep(random.uniform(0.2, 0.6))
            for site, seen in zip(sites, lags):
                rows = stand_ins.call(site.node(1), "site.vms")["vms"]
                seen += [(row["lag_ms"] or float("inf")) / 1000 for row in rows]
        methods: collections.Counter[str] = links[0].methods + links[1].methods
        scale = DAY_S / (time.monotonic() - began)
    print(f"{name:8}" + "".join(f"{methods[m] * scale:10.0f}" for m in ("PUT", "LIST", "GET", "DELETE")) +
          "".join(f"{statistics.median(seen):11.2f}/{max(seen):.2f}" for seen in lags), flush=True)
    return [methods.total() * scale, *(statistics.median(seen) for seen in lags)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=measure.scaled(90, 3), metavar="S",
                        help="of each measurement (default %(default)s)")
    parser.add_argument("--nodes", type=int, default=1, metavar="N", help="of each site (default %(default)s)")
    args = parser.parse_args()
    if not replicated.stores.is_installed("minio"):
        parser.error("MinIO is missing: run tests/install-servers.sh")
    print(f"{'requests per day':>48}{'lag in s, median/max':>32}")
    print(f"{'PUT':>18}{'LIST':>10}{'GET':>10}{'DELETE':>10}{'first site':>16}{'second site':>16}")
    ours, previous = observe("now", args, False), observe("previous", args, True)
    wan.report("requests, previous / now", previous[0] / ours[0])
    for i, site in ((1, "first"), (2, "second")):
        wan.report(f"median lag at the {site} site, now / previous", ours[i] / previous[i])
    return 0


if __name__ == "__main__":
    measure.run(main)
