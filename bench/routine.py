#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The routine of a site at two sizes, ten times apart, with the same change: 8 pieces of 1 MiB, spread over the disk.

parts, which --only selects:
  ext4, xfs       two nodes and a witness have a VM with a full disk of random data; snapshots are chunks or reflinks
  sparse-ext4, sparse-xfs
                  the same, with the smaller amount of data in disks of two large capacities
  index           kedge-backup alone, in a repository whose point has the trees and the index of a full disk, but holes
                  for packs. The verification therefore reads no sample, and the restore ends at its first chunk.
  points          kedge-backup alone, with two numbers of points of a disk of 1 MiB, in which each changes one chunk.
                  "after a loss" is without the cluster's state and cache. It fails if the CPU time or the memory of
                  a prune grows more than the points do, or that of anything else more than 1.5 times.

Each operation runs once, with none of its files in the page cache. `sent` is what the nodes send over their ports, or
in `index` and `points` what kedge-backup exchanges with its directory. `read` is from disks, and includes the backup
target. `memory` is the peak of all processes. Scheduled scrubs are off, and a requested one has no rate limit."""
import glob
import importlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Sequence
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(ROOT / path) for path in ("bench/lib", "tests/repository")]
measure = importlib.import_module("measure")
meter = importlib.import_module("meter")
disks = importlib.import_module("disks")
previous_release = importlib.import_module("previous_release")
generated = importlib.import_module("generated_point")
processes = importlib.import_module("processes")
reflinks = importlib.import_module("reflinks")
stand_ins = importlib.import_module("stand_ins")
supervisor = importlib.import_module("supervisor")
witnessed = importlib.import_module("witnessed")

MIB, GIB = 1 << 20, 1 << 30
PIECES, NODES = 8, (1, 2)
MISSED_DAYS = measure.scaled(3, 1)
PATIENCE_S = 3600
HEADINGS = ("sent, MiB", "read, MiB", "memory, MiB", "CPU, s", "time, s")
GOAL = 1.5
# A small parent for a measured process, whose peak memory begins at its parent's.
REPORT_USAGE = """import os, sys, time
began = time.monotonic()
_, status, u = os.wait4(os.posix_spawn(sys.argv[2], sys.argv[2:], os.environ), 0)
with open(sys.argv[1], "w") as f:
    print(u.ru_inblock / 2048, u.ru_maxrss / 1024, u.ru_utime + u.ru_stime, time.monotonic() - began, file=f)
sys.exit(os.waitstatus_to_exitcode(status))"""
FLOORS = (0.5, 0.5, 1, 0.1, 0.1)  # smaller figures are noise, and count as these in a ratio


class Pair(witnessed.Witnessed):  # type: ignore[misc,name-defined]
    def __init__(self, file_system: str, capacity: int) -> None:
        self.file_system, self.disk_bytes = file_system, 2 * capacity + 8 * GIB
        super().__init__("routine", guests=True)

    def configure(self, i: int) -> None:
        super().configure(i)
        for key, value in ("scrub-every", "never"), ("scrub-rate", "unlimited"):
            self.set_option(i, key, value)

    def set_option(self, i: int, key: str, value: str) -> None:
        measure.harness.set_option(self.node(i).dir + "/kedge.conf", "volumes", key, value)

    def form(self) -> None:
        for i in NODES:
            self.own_disk(i, str(self.disk_bytes), self.file_system)
        super().form()
        self.witness.stop()
        self.wait_for(lambda: self.has_room() and self.status(1)["level"] == previous_release.current_level(), 60,
                      "the cluster is ready")

    def port_bytes(self, i: int, way: str) -> int:
        shown = subprocess.check_output(["ip", "-n", self.node(i).namespace, "-s", "-j", "link", "show", "eth0"])
        return int(json.loads(shown)[0]["stats64"][way]["bytes"])

    def engine_bytes(self, i: int) -> int:
        """What the volume engine has received over the connections that it has now."""
        shown = subprocess.check_output(self.node(i).inside(["ss", "--tcp", "--info", "--processes", "-nO"]), text=True)
        return sum(map(int, re.findall(r'"kedge-vol".* bytes_received:(\d+)', shown)))


class Site:
    """The VM `vm` is stopped, except for the drain, so that the benchmark can write to its disk."""

    def __init__(self, c: Any, capacity: int, data: int) -> None:
        self.c, self.capacity, self.data, self.changes = c, capacity, data, 0
        self.rows: dict[str, Any] = {}
        self.returns: dict[str, tuple[float, float]] = {}
        self.pids: set[int] = set()

    def kedge(self, *args: str) -> Any:
        return self.c.kedge(1, *args, timeout=PATIENCE_S)

    def wait(self, condition: Callable[[], object], what: str) -> None:
        self.c.wait_for(condition, PATIENCE_S, what, poll=0.25)

    def find_processes(self) -> set[int]:
        return self.pids | {self.c.node(i).kedged.pid for i in NODES}

    def row(self, name: str, work: Callable[[], object]) -> None:
        def work_and_find() -> None:
            work()
            self.pids |= {p.pid for i in NODES for p in processes.below(self.c.node(i).dir)}

        meter.evict(self.c.root)
        self.pids = {p.pid for i in NODES for p in processes.below(self.c.node(i).dir)}
        self.rows[name] = meter.cost(work_and_find, self.find_processes,
                                     lambda: sum(self.c.port_bytes(i, "tx") for i in NODES))

    def command(self, name: str, *args: str) -> None:
        self.row(name, lambda: self.kedge(*args))

    def write(self, disk: Any, mib: int) -> None:
        """At that offset in each piece of the data."""
        for piece in range(PIECES):
            disk.pwrite(os.urandom(MIB), piece * self.capacity // PIECES + mib * MIB)

    def change(self, settles: bool = True) -> None:
        with reflinks.root_disk(self.c, "vm") as disk:
            self.write(disk, self.changes % (self.data // PIECES // MIB))
        self.changes += 1
        if settles and not measure.harness.IS_SMOKE:
            reflinks.wait_idle(self.c, 1)

    def is_whole(self) -> bool:
        """That includes the erasure of a former copy of the snapshots."""
        return bool(disks.is_whole(self.c, 1, "vm.root") and self.c.row(1, 2)["state"] == "up" and
                    len(glob.glob(self.c.node(2).dir + "/volumes/snapshots/*.*")) <= 1 and
                    not self.c.alerts_with("snapshots-degraded"))

    def create(self) -> None:
        nas, disk = self.c.root + "/nas", stand_ins.disk("root", size=f"{self.capacity // MIB}MiB")
        os.mkdir(nas)
        self.c.apply(1, stand_ins.text_of(
            {"kind": "backup-target", "name": "nas", "type": "directory", "path": nas, "key": "k" * 64},
            {"kind": "backup-policy", "name": "nightly", "target": "nas", "vms": ["vm"], "interval": "1d",
             "keep": {"last": 1}, "verify-interval": "0s"},
            stand_ins.vm("vm", run=False, disks=[disk])), True, "--wait")
        self.wait(self.is_whole, "both replicas are in sync")
        assert disks.volume(self.c, 1, "vm.root")["primary"] == "n1"
        with reflinks.root_disk(self.c, "vm") as handle:
            for mib in range(self.data // PIECES // MIB):
                self.write(handle, mib)
        self.change()

    def snapshots(self) -> None:
        self.kedge("snapshot", "create", "vm", "first")
        self.change()
        self.command("snapshot", "snapshot", "create", "vm", "second")
        self.change()
        self.kedge("snapshot", "create", "vm", "third")
        self.command("its deletion", "snapshot", "rm", "vm", "second")
        self.change()
        self.command("next snapshot", "snapshot", "create", "vm", "fourth")
        kinds = {snapshot["reflink"] for snapshot in self.kedge("snapshot", "ls", "vm")["snapshots"]}
        assert kinds == {self.c.file_system == "xfs"}, "snapshots of the wrong kind"

    def backups(self) -> None:
        self.kedge("backup", "run", "vm", "--target", "nas")
        self.change()
        self.command("backup", "backup", "run", "vm", "--target", "nas")
        self.command("prune", "backup", "prune", "vm", "--target", "nas")
        self.command("verification", "backup", "verify", "vm", "--target", "nas")

    def shut_down(self, i: int) -> None:
        for program in "kedged", "kedge-vol":
            for process in processes.below(self.c.node(i).dir, program):
                processes.send(process.pid, signal.SIGTERM)
            self.wait(lambda: not processes.below(self.c.node(i).dir, program), program + " exits")
        self.c.power_cut(i)

    def wait_missed(self) -> None:
        self.wait(lambda: self.c.row(1, 2)["state"] == "down" and disks.in_sync(self.c, 1, "vm.root") == ["n1"],
                  "n2 is missed")

    def boot(self, name: str) -> None:
        def work() -> None:
            self.c.start(2)
            self.wait(self.is_whole, "n2 has caught up")

        self.row(name, work)

    def reboots(self) -> None:
        self.shut_down(2)
        self.change()
        self.wait_missed()
        self.boot("reboot")
        self.change(settles=False)
        self.c.power_cut(2)
        self.wait_missed()
        self.boot("unclean reboot")
        self.command("scrub after either", "volume", "verify", "vm.root")

    def absence(self, name: str, replace_after: str = "") -> None:
        """Each missed day has a change and a snapshot."""
        self.change()
        self.kedge("snapshot", "create", "vm", f"day{self.changes}")
        self.shut_down(2)
        if replace_after:
            self.c.set_option(1, "replace-after", replace_after)
            self.c.kill(1)
            self.c.start(1)
        self.wait_missed()
        for _ in range(MISSED_DAYS):
            self.change()
            self.command("snapshot without it", "snapshot", "create", "vm", f"day{self.changes}")
        self.wait(lambda: self.c.alerts_with("snapshots-degraded"), "the snapshots lack a copy")
        before, changed = self.c.port_bytes(2, "rx"), MISSED_DAYS * PIECES * MIB
        self.boot(name)
        replica = self.c.engine_bytes(2)
        self.returns[name] = replica / changed, (self.c.port_bytes(2, "rx") - before - replica) / changed

    def drain(self) -> None:
        def work() -> None:
            self.kedge("node", "drain", first)
            self.wait(lambda: self.c.vm(1, "vm")["node"] != first, "the VM has moved")

        self.kedge("vm", "start", "vm", "--wait")
        for i in NODES:
            reflinks.wait_idle(self.c, i)  # or the new primary would compare the extents of the last resync
        first = self.c.vm(1, "vm")["node"]
        self.row("drain", work)


def site(file_system: str, capacity: int, data: int) -> tuple[dict[str, Any], dict[str, tuple[float, float]]]:
    with Pair(file_system, capacity) as c:
        s = Site(c, capacity, data)
        s.create()
        s.snapshots()
        s.backups()
        s.reboots()
        s.absence("return")
        s.absence("return, late", replace_after="10s")
        s.drain()
        return s.rows, s.returns


def index(scratch: str, size: int) -> dict[str, Any]:
    def row(name: str, operation: str, disk: Any = None, expect: str = "ok", **request: Any) -> None:
        def work() -> None:
            started.append(r.start(operation, disk, **request))
            generated.wait_exited(started[0])

        started: list[Any] = []
        meter.evict(scratch)
        cost = meter.cost(work, lambda: {s.process.pid for s in started}, lambda: 0)
        result = started[0].wait(expect)
        rows[name] = cost._replace(sent_mib=(result.sent + result.received) / MIB)

    r, rows = generated.Repository(scratch, size), dict[str, Any]()
    previous = r.record.base
    row("backup", "backup", r.change(PIECES), point=previous)
    row("standby's update", "restore", r.standby(), point=r.record.base, previous=previous, cache="standby")
    row("prune", "collect", last=1)
    row("next backup", "backup", r.change(PIECES), point=r.record.base)
    row("verification", "verify")
    row("restore's start", "restore", r.standby(supervisor.ZEROES), "damaged", cache="empty")
    return rows


def points(scratch: str, count: int) -> dict[str, Any]:
    def row(name: str, repository: Any, operation: str, **request: Any) -> None:
        rows[name] = brief_cost(scratch, repository, lambda: supervisor.Operation(
            repository, operation, lambda _: {"root": supervisor.Nbd("null", "1M")}, wants_lookup=True, **request))

    r, rows = generated.History(scratch, count), dict[str, Any]()
    rows["backup"] = brief_cost(scratch, r, r.begin_next)
    middle = r.points()[count // 2]
    for suffix, reader in ("", lambda: r), (" after a loss", r.stranger):
        row("page" + suffix, reader(), "list", page=100, before=middle.time)
        row("restore" + suffix, reader(), "restore", point=middle.id)
    row("prune", r, "collect")
    row("prune to hourly", r, "collect", hourly=count)
    return rows


def brief_cost(scratch: str, repository: Any, start: Callable[[], Any]) -> Any:
    """Samples from /proc are too coarse for so short a process. The memory is its peak resident size."""
    meter.evict(scratch)
    repository.prefix = [sys.executable, "-SIc", REPORT_USAGE, scratch + "/usage"]
    result = start().wait("ok", seconds=PATIENCE_S)
    figures = map(float, pathlib.Path(scratch, "usage").read_text(encoding="ascii").split())
    return meter.Cost((result.sent + result.received) / MIB, *figures)


def missed_goals(counts: list[int], rows: list[dict[str, Any]]) -> list[str]:
    return [f"{name}: {figure} grows {ratio:.1f} times" for name in rows[0] for figure in ("cpu_s", "memory_mib")
            if (ratio := getattr(rows[-1][name], figure) / getattr(rows[0][name], figure)) >
            (max(GOAL, counts[-1] / counts[0]) if name.startswith("prune") else GOAL)]


def amount(size: int) -> str:
    return f"{size // MIB} MiB" if size < 10 * GIB else f"{size // GIB} GiB"


def show(title: str, sizes: list[int], rows: list[dict[str, Any]], unit: Callable[[int], str] = amount,
         floors: Sequence[float] = FLOORS) -> None:
    """Each cell has the figures for the two sizes."""
    def figure(value: float) -> str:
        return f"{value:.{int(value < 100) + int(value < 1 and floors != FLOORS)}f}"

    print(f"{title}: {' / '.join(map(unit, sizes))}")
    print(" " * 22 + "".join(f"{heading:>14}" for heading in HEADINGS) + "   their ratios")
    for name in rows[0]:
        cells = list(zip(*(row[name] for row in rows)))
        ratios = [max(cell[-1], floor) / max(cell[0], floor) for cell, floor in zip(cells, floors)]
        text = "".join(" / ".join(map(figure, cell)).rjust(14) for cell in cells)
        print(f"  {name:20}{text} ", *(f"{ratio:4.1f}" for ratio in ratios), flush=True)


def show_returns(returns: Sequence[dict[str, tuple[float, float]]]) -> None:
    for name in returns[0]:
        shares = list(zip(*(found[name] for found in returns)))
        replica, rest = (" / ".join(f"{value:.2f}" for value in share) for share in shares)
        print(f"  {name}, received / changed: replica {replica}, snapshots and all else {rest}", flush=True)


def main() -> int:
    parser = measure.parser(__doc__)
    for option, default, text in (("--data-mib", measure.scaled([128, 1280], [16]), "of the full disks"),
                                  ("--capacity-gib", measure.scaled([100, 1000], []), "of the sparse disks"),
                                  ("--index-gib", measure.scaled([10, 100], [1, 2]), "of the generated disks"),
                                  ("--points", measure.scaled([5000, 50000], [400]), "of the history")):
        parser.add_argument(option, type=int, nargs="+", default=default, metavar="N",
                            help=f"the two sizes {text}, or one (default %(default)s)")
    args = measure.parse(parser)
    measure.harness.BUILD = measure.engines.BUILD
    report: dict[str, Any] = {}
    for part in measure.scaled(["ext4", "xfs", "sparse-ext4", "sparse-xfs"], ["ext4"]):
        if not part.startswith(args.only):
            continue
        is_sparse = part.startswith("sparse")
        sizes = [n * GIB for n in args.capacity_gib] if is_sparse else [n * MIB for n in args.data_mib]
        data = [args.data_mib[0] * MIB if is_sparse else size for size in sizes]
        report[part], returns = zip(*map(site, [part.removeprefix("sparse-")] * len(sizes), sizes, data))
        show(part, sizes, report[part])
        show_returns(returns)
    if "index".startswith(args.only):
        report["index"] = []
        for gib in args.index_gib:
            with measure.Folder() as folder:
                report["index"].append(index(folder.path, gib * GIB))
        show("index", [gib * GIB for gib in args.index_gib], report["index"])
    missed = []
    if "points".startswith(args.only):
        report["points"] = []
        for count in args.points:
            with measure.Folder() as folder:
                report["points"].append(points(folder.path, count))
        show("points", args.points, report["points"], str, (0.5, 0.5, 1, 0.001, 0.1))
        missed = missed_goals(args.points, report["points"])
        print(*(f"  goal missed by {text}" for text in missed), sep="\n", end="\n" * bool(missed))
    return int(measure.keep(args, report)) or int(bool(missed))


if __name__ == "__main__":
    measure.run(main, needs=["restic", "nbdkit"])
