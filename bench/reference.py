#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Two replicas on the reference site, compared with QEMU's write-blocking mirror over the same ports and disks.

rows, which --only selects:
  commit   flushed 4 KiB writes through QEMU's block layer, also to a local file that QEMU opens itself
  copy     16 large writes in flight, and the flushed 4 KiB writes of another volume meanwhile
  rebuild  twelve volumes get their second replica simultaneously
  scatter  random 4 KiB writes over 200 GiB and over 256 MiB, including a final flush, with the default settings;
           the warm-up lasts until few writes cost a flush

The mirror forwards no flush, so its target is `directsync` for flushed writes. Ethernet and TCP take 4.4% of a link.
Figures are min/median/max of the rounds. KEDGE_SITE_MBIT and KEDGE_SITE_LOSS change the ports."""
import argparse
import contextlib
import functools
import importlib
import itertools
import os
import pathlib
import random
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(ROOT / "bench/lib"), str(ROOT / "tests/reference")]
measure = importlib.import_module("measure")
block_layer = importlib.import_module("block_layer")
servers = importlib.import_module("servers")
reference_site = importlib.import_module("reference_site")
workloads = importlib.import_module("workloads")

MIB, PAGE = 1 << 20, 4096
DATABASE_MIB, SMALL_MIB, LARGE_MIB = 16, measure.scaled(256, 8), 200 << 10
REBUILDS, REBUILT_MIB = measure.scaled((12, 96), (2, 8))
WARM_UP_S, WARM_FLUSHES = measure.scaled(180, 0), 0.004  # per write
Figures = dict[str, float]


class Export(NamedTuple):
    socket: str
    name: str

    @property
    def uri(self) -> str:
        return f"nbd+unix:///{self.name}?socket={self.socket}"


class Side:
    """Disks that n1 serves. They exist until `stack` is closed."""

    numbers = itertools.count(10000)

    def __init__(self, site: Any, folder: Any, tools: Any) -> None:
        self.site, self.folder, self.tools = site, folder, tools
        self.stack = contextlib.ExitStack()

    def disk(self, mib: int, is_flushed: bool = False) -> Export:
        raise NotImplementedError

    def prepare_rebuilds(self) -> Callable[[], None]:
        raise NotImplementedError

    def full_disk(self, mib: int, is_flushed: bool = False) -> Export:
        return fill(self.disk(mib, is_flushed), mib)

    def database(self) -> str:
        """As QEMU opens it."""
        return self.full_disk(DATABASE_MIB, True).uri


class Kedge(Side):
    def volumes(self, count: int, mib: int, nodes: tuple[int, ...]) -> list[Export]:
        names = [f"v{next(self.numbers)}" for _ in range(count)]
        self.site.add_volumes(names, f"{mib}MiB", nodes)
        self.stack.callback(self.site.delete_volumes, names)
        return [Export(self.site.node(1).dir + "/run/nbd.sock", name) for name in names]

    def disk(self, mib: int, is_flushed: bool = False) -> Export:
        return self.volumes(1, mib, (1, 2))[0]

    def prepare_rebuilds(self) -> Callable[[], None]:
        def run() -> None:
            self.site.define_volumes(names, f"{REBUILT_MIB}MiB")
            self.site.wait_synced(names, seconds=600)

        names = [fill(export, REBUILT_MIB).name for export in self.volumes(REBUILDS, REBUILT_MIB, (1,))]
        return run


class LocalFile(Side):
    def file(self, node: int, mib: int) -> str:
        with open(f"{self.site.node(node).dir}/{next(self.numbers)}.raw", "wb") as f:
            f.truncate(mib * MIB)
        self.stack.callback(os.unlink, f.name)
        return f.name

    def start(self, node: int, argv: list[str], is_ready: Callable[[], object]) -> None:
        process = self.folder.start(self.site.node(node).inside(argv))
        self.stack.callback(self.folder.end, process)
        measure.harness.prioritize(process.pid)
        self.folder.listens(process, is_ready)

    def serve(self, mib: int) -> tuple[Export, Any]:
        path, (words, dash) = self.file(1, mib), self.tools.mirror_words()
        self.start(1, [*words, dash + "object", servers.Psk(self.folder).qemu("client"), dash + "blockdev",
                       f"driver=file,node-name=disk,filename={path},cache.direct=on,aio=native",
                       dash + "chardev", f"socket,id=c,path={path}.qmp,server=on,wait=off",
                       *(["--monitor", "chardev=c"] if dash == "--" else ["-mon", "chardev=c,mode=control"])],
                   lambda: servers.accepts(path + ".qmp"))
        qmp = self.stack.enter_context(contextlib.closing(servers.Qmp(path + ".qmp")))
        qmp.call("nbd-server-start", addr={"type": "unix", "data": {"path": path + ".sock"}})
        qmp.call("block-export-add", type="nbd", id="e", writable=True, **{"node-name": "disk"})
        return Export(path + ".sock", "disk"), qmp

    def disk(self, mib: int, is_flushed: bool = False) -> Export:
        return self.serve(mib)[0]

    def database(self) -> str:
        path = self.file(1, DATABASE_MIB)
        measure.fill(path, DATABASE_MIB)
        return path


class Mirror(LocalFile):
    database = Side.database

    def pair(self, mib: int, cache: str) -> tuple[Export, Any]:
        peer, port = self.site.node(2), str(next(self.numbers))
        self.start(2, [self.tools.nbd, "--object", servers.Psk(self.folder).qemu("server"), "--tls-creds=tls",
                       "--format=raw", "--cache=" + cache, "--aio=native", "--discard=unmap", "--bind=" + peer.host,
                       "--port=" + port, self.file(2, mib)],
                   lambda: subprocess.check_output(peer.inside(["ss", "-Hltn", "sport", port])))
        export, qmp = self.serve(mib)
        qmp.call("blockdev-add", driver="nbd", server={"type": "inet", "host": peer.host, "port": port},
                 **{"node-name": "target", "tls-creds": "tls"})
        return export, qmp

    def mirror(self, monitors: list[Any], sync: str) -> None:
        def are_ready() -> bool:
            jobs = [job for qmp in monitors for job in qmp.call("query-block-jobs")]
            if len(jobs) < len(monitors):
                raise measure.Failed("a mirror has failed")
            return all(job["ready"] and job.get("actively-synced", True) for job in jobs)

        for qmp in monitors:
            qmp.call("blockdev-mirror", device="disk", target="target", sync=sync,
                     **{"job-id": "m", "copy-mode": "write-blocking"})
        self.site.wait_for(are_ready, 600, "the mirrors are synchronous")
        self.stack.callback(are_ready)

    def disk(self, mib: int, is_flushed: bool = False) -> Export:
        export, qmp = self.pair(mib, "directsync" if is_flushed else "none")
        self.mirror([qmp], "none")
        return export

    def prepare_rebuilds(self) -> Callable[[], None]:
        pairs = [self.pair(REBUILT_MIB, "none") for _ in range(REBUILDS)]
        for export, _ in pairs:
            fill(export, REBUILT_MIB)
        return lambda: self.mirror([qmp for _, qmp in pairs], "full")


def flush(export: Export) -> None:
    with measure.engines.Client(*export) as client:
        client.s.settimeout(measure.FIO_LIMIT_S)
        client.flush()


def fill(export: Export, mib: int) -> Export:
    workloads.fio(workloads.job(export.uri, rw="write", bs="1m", iodepth=2, size=f"{mib}m"))
    flush(export)
    return export


def commit_times(export: Export, seconds: float, pause: float) -> Iterator[float]:
    """In ms. fio would report a write and its flush separately."""
    with measure.engines.Client(*export) as client:
        end = time.monotonic() + seconds
        while (began := time.monotonic()) < end:
            client.write(random.randrange(0, DATABASE_MIB * MIB, PAGE), random.randbytes(PAGE))
            client.flush()
            yield 1000 * (time.monotonic() - began)
            time.sleep(pause)


def percentiles(times: list[float]) -> Figures:
    return {"commit, median ms": statistics.median(times), "commit, p99 ms": sorted(times)[len(times) * 99 // 100]}


def share_of_link(side: Side, bytes_per_s: float) -> Figures:
    return {"% of the link": 100 * bytes_per_s / (side.site.mbit * 125000)}


def commit(side: Side, seconds: float) -> Figures:
    return {"commits per s": block_layer.rate(side.database(), block_layer.Work(PAGE, 1, flushes=True), seconds)}


def copy(size: str, side: Side, seconds: float) -> Figures:
    database, files = side.full_disk(DATABASE_MIB, True), side.disk(4 * SMALL_MIB)
    before = side.site.received(2)
    copying = workloads.in_background(workloads.fio, workloads.copy(files.uri, seconds, size))
    side.site.wait_for(lambda: copying.done() or side.site.received(2) > before + MIB, 60, "the copy has begun")
    times = list(commit_times(database, seconds, 0.01))
    return {**share_of_link(side, copying.result()[0]["write"]["bw_bytes"]), **percentiles(times)}


def rebuild(side: Side, _seconds: float) -> Figures:
    run = side.prepare_rebuilds()
    began = time.monotonic()
    run()
    return share_of_link(side, REBUILDS * REBUILT_MIB * MIB / (time.monotonic() - began))


def scatter(depth: int, side: Side, seconds: float) -> Figures:
    def run(export: Export) -> tuple[float, float]:
        flushes = side.site.ssd[1].counts().flushes
        done = workloads.fio(workloads.job(export.uri, rw="randwrite", bs="4k", iodepth=depth, norandommap=1,
                                           randseed=next(side.numbers), time_based=1,
                                           runtime=f"{500 * seconds:.0f}ms"))[0]["write"]
        began = time.monotonic()
        flush(export)
        return (done["total_ios"] / (done["runtime"] / 1000 + time.monotonic() - began),
                (side.site.ssd[1].counts().flushes - flushes) / done["total_ios"])

    figures: Figures = {}
    for name, export in (("256 MiB", side.full_disk(SMALL_MIB)), ("200 GiB", side.disk(LARGE_MIB))):
        began = time.monotonic()
        while run(export)[1] > WARM_FLUSHES and time.monotonic() < began + WARM_UP_S:
            pass
        figures[name + ", warm-up s"] = time.monotonic() - began
        figures[name + ", writes per s"], figures[name + ", flushes per write"] = run(export)
    return {**figures, "% of 256 MiB": 100 * figures["200 GiB, writes per s"] / figures["256 MiB, writes per s"]}


ROWS: dict[str, Callable[[Side, float], Figures]] = {
    "commit": commit,
    **{f"copy, 16 x {mib} MiB": functools.partial(copy, f"{mib}m") for mib in (1, 4)},
    "rebuild": rebuild,
    **{f"scatter, depth {n}": functools.partial(scatter, n) for n in (1, 16)},
}


def show(figure: str, columns: list[list[float]]) -> None:
    note = f"x {measure.ratios(columns[0], columns[-1])} of the local file" if figure == "commits per s" else ""
    form = "%.3f" if "flushes" in figure else "%.1f" if figure.endswith("ms") else "%.0f"
    print(f"    {figure:28}", *(f"{measure.spread(values, form):>21}" for values in columns), " ", note, flush=True)


def run_row(name: str, args: argparse.Namespace) -> dict[str, object]:
    def once(kind: type[Side]) -> Figures:
        side = kind(site, folder, servers.Tools(args.qemu))
        with side.stack:
            figures = ROWS[name](side, args.seconds)
        watch.drops()
        return figures

    sides = {"Kedge": Kedge, "QEMU's mirror": Mirror, **({"local file": LocalFile} if name == "commit" else {})}
    with reference_site.SiteWithoutGuests(name="bench") as site, measure.Folder() as folder:
        site.witness.stop()  # it would delay the commits in this process
        watch = workloads.Watch(site)
        seen = measure.in_turn(args.rounds, sides, once)
        drops = watch.drops()
    print(f"{name:32}", *(f"{side:>21}" for side in sides))
    for figure in seen["Kedge"][0]:
        show(figure, [[each[figure] for each in rounds] for rounds in seen.values()])
    if drops:
        print(f"    INVALID: replicas were dropped {len(drops)} times")
    return {"seen": seen, "drops": drops}


def main() -> int:
    parser = measure.parser(__doc__)
    parser.set_defaults(seconds=8)
    args = measure.parse(parser)
    measure.harness.BUILD = measure.engines.BUILD
    names = [name for name in ROWS if args.only in name]
    if not names:
        parser.error(f"no row has '{args.only}' in its name")
    print(f"{reference_site.MBIT} Mbit/s, {reference_site.LOSS_PERCENT:g}% loss, {servers.Tools(args.qemu).words}")
    return int(measure.keep(args, {name: run_row(name, args) for name in names}))


if __name__ == "__main__":
    measure.run(main, needs=["fio"])
