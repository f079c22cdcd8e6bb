#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A guest's disk as QEMU sees it, beside a raw file that QEMU opens itself (cache=none, native AIO).

The volumes are exports of a cluster that kedged runs. `null` is an NBD server that stores nothing, and so the ceiling
of any NBD server. Both replicas share this machine's disk and cores. Each run covers its disk sequentially, again and
again, so it includes the write-back. Figures are min/median/max of the rounds' shares of the file's speed."""
import contextlib
import importlib
import pathlib
import statistics
import sys
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "lib"))
measure = importlib.import_module("measure")
previous = importlib.import_module("previous")
block_layer = importlib.import_module("block_layer")
disks = importlib.import_module("disks")
servers = importlib.import_module("servers")

SIZE_MIB, PAGE, FILE = measure.scaled(1024, 8), 4096, "file"
Work = block_layer.Work
ROWS = {
    "4 KiB write": Work(PAGE, 1),
    "4 KiB write, depth 32": Work(PAGE, 32),
    "4 KiB write and flush": Work(PAGE, 1, flushes=True),
    "1 MiB write, depth 8": Work(measure.MIB, 8),
    "4 KiB read": Work(PAGE, 1, writes=False),
    "4 KiB read, depth 32": Work(PAGE, 32, writes=False),
    "1 MiB read, depth 8": Work(measure.MIB, 8, writes=False),
}


def export(c: Any, name: str, nodes: list[str]) -> str:
    c.apply(1, f"{{kind: volume, name: {name}, size: {SIZE_MIB}MiB, replicas: {len(nodes)}, "
               f"nodes: [{', '.join(nodes)}]}}\n")
    c.wait_for(lambda: len(disks.in_sync(c, 1, name)) == len(nodes), 60, "its replicas are in sync")
    c.command(1, "volume", "export", name, "--node", nodes[0])
    c.wait_for(lambda: disks.volume(c, 1, name)["served"], 60, "it is served")
    return f"nbd+unix:///{name}?socket={c.node(nodes[0]).dir}/run/nbd.sock"


def volumes(stack: contextlib.ExitStack, build: str, suffix: str) -> dict[str, str]:
    with previous.using(build):
        c = stack.enter_context(contextlib.closing(measure.harness.NoGuests(2, name="bench")))
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        return {"1 replica" + suffix: export(c, "one", ["n1"]), "2 replicas" + suffix: export(c, "two", ["n1", "n2"])}


def open_sides(stack: contextlib.ExitStack, with_previous: bool) -> dict[str, str]:
    folder = stack.enter_context(measure.Folder())
    sides = {FILE: folder.path + "/disk.raw", "null": f"nbd+unix:///?socket={folder.path}/null.sock"}
    measure.fill(sides[FILE], SIZE_MIB)
    null = folder.start(["nbdkit", "-f", "-U", folder.path + "/null.sock", "null", f"{SIZE_MIB}M"])
    folder.listens(null, lambda: servers.accepts(folder.path + "/null.sock"))
    sides |= volumes(stack, measure.engines.BUILD, "")
    if with_previous:
        sides |= volumes(stack, previous.builds()["previous"], ", previous")
    for target in sides.values():
        block_layer.seconds_of(target, Work(measure.MIB, 4), SIZE_MIB)
    return sides


def main() -> int:
    parser = measure.parser(__doc__)
    parser.add_argument("--previous", action="store_true", help="also the previous release")
    parser.set_defaults(seconds=4)
    args, report = measure.parse(parser), {}
    with contextlib.ExitStack() as stack:
        sides = open_sides(stack, args.previous)
        print(f"{'':22}{'file, per s':>12}", *(f"{side:>20}" for side in sides if side != FILE))
        for name, work in ROWS.items():
            if args.only not in name:
                continue
            seen = report[name] = measure.in_turn(
                args.rounds, sides, lambda target, work=work: block_layer.rate(target, work, args.seconds))
            print(f"{name:22}{statistics.median(seen[FILE]):12.0f}",
                  *(f"{measure.ratios(seen[side], seen[FILE]):>20}" for side in sides if side != FILE), flush=True)
    return int(measure.keep(args, report))


if __name__ == "__main__":
    measure.run(main)
