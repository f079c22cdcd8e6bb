# SPDX-License-Identifier: Apache-2.0
"""What processes and all their descendants read from disks, and take in memory and CPU time, according to /proc."""
import concurrent.futures
import contextlib
import functools
import os
import pathlib
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

MIB = 1 << 20
SAMPLE_S = 0.03


class Cost(NamedTuple):
    sent_mib: float
    read_mib: float
    memory_mib: float
    cpu_s: float
    wall_s: float


def words(path: str) -> list[str]:
    """Nothing if the process has exited."""
    try:
        with open(path, encoding="utf-8", errors="replace") as f:
            return f.read().rpartition(")")[2].split()
    except OSError:
        return []


@functools.cache
def ancestry(pid: int) -> frozenset[int]:
    """It includes @pid."""
    stat = words(f"/proc/{pid}/stat")
    return frozenset([pid, *(ancestry(int(stat[1])) if stat else [])])


def family(pids: set[int]) -> list[int]:
    return [pid for pid in map(int, filter(str.isdigit, os.listdir("/proc"))) if ancestry(pid) & pids]


def memory_mib(pids: set[int]) -> float:
    """The anonymous memory of all together."""
    pages = sum(int(w[1]) - int(w[2]) for pid in family(pids) if (w := words(f"/proc/{pid}/statm")))
    return pages * os.sysconf("SC_PAGE_SIZE") / MIB


def totals(pids: set[int]) -> tuple[float, float]:
    """The MiB read and the CPU seconds so far. Both include the children that have exited."""
    read = ticks = 0
    for pid in family(pids):
        if io := words(f"/proc/{pid}/io"):
            read += int(io[io.index("read_bytes:") + 1])
        ticks += sum(map(int, words(f"/proc/{pid}/stat")[11:15]))
    return read / MIB, ticks / os.sysconf("SC_CLK_TCK")


def evict(directory: str) -> None:
    """Drops the files below @directory from the page cache, as a day of other work would."""
    for path in (pathlib.Path(top, name) for top, _, names in os.walk(directory) for name in names):
        with contextlib.suppress(OSError):
            if path.suffix != ".img" and path.is_file() and path.stat().st_blocks:
                with path.open("rb") as f:
                    os.fdatasync(f.fileno())
                    os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def cost(work: Callable[[], object], pids: Callable[[], set[int]], sent: Callable[[], int]) -> Cost:
    """The processes @pids must outlive @work, at least as zombies. @sent returns the bytes so far."""
    def watch() -> float:
        peak = memory_mib(pids())
        while not has_ended.wait(SAMPLE_S):
            peak = max(peak, memory_mib(pids()))
        return peak

    has_ended = threading.Event()
    ancestry.cache_clear()
    sent_before, (read_before, cpu_before), began = sent(), totals(pids()), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        memory = pool.submit(watch)
        try:
            work()
        finally:
            has_ended.set()
        wall, (read, cpu) = time.monotonic() - began, totals(pids())
        return Cost((sent() - sent_before) / MIB, read - read_before, memory.result(), cpu - cpu_before, wall)
