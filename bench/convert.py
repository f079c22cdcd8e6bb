#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedge import of an OVA beside qemu-img convert of its disk, and the import's memory at two sizes.

The disk is a stream-optimized VMDK, half random and half compressible. qemu-img writes a raw file and syncs it. The
import also verifies the manifest and creates the VM, on a single node with one replica."""
import glob
import hashlib
import importlib
import os
import pathlib
import random
import subprocess
import sys
import time
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE / "lib"), str(HERE.parent / "tests" / "cluster")]
measure = importlib.import_module("measure")
appliances = importlib.import_module("appliances")
harness = importlib.import_module("harness")

CHUNK = 64 << 10


def build(directory: str, mib: int) -> None:
    os.mkdir(directory)
    rng, path = random.Random(1), pathlib.Path(directory)
    with open(path / "raw", "wb") as out:
        for number in range((mib << 20) // CHUNK):
            out.write(rng.randbytes(CHUNK) if number % 2 else rng.randbytes(CHUNK).translate(b"kedge\0\0\0" * 32))
    subprocess.run(["qemu-img", "convert", "-O", "vmdk", "-o", "subformat=streamOptimized", "raw", "a.vmdk"], cwd=path,
                   check=True)
    (path / "raw").unlink()
    (path / "a.ovf").write_text(appliances.ovf("bench", ["a.vmdk"], mib << 20))
    with open(path / "a.vmdk", "rb") as disk:
        (path / "a.mf").write_text("SHA256(a.vmdk)= %s\n" % hashlib.file_digest(disk, "sha256").hexdigest())
    subprocess.run(["tar", "-cf", "a.ova", "a.ovf", "a.mf", "a.vmdk"], cwd=path, check=True)


def timed(directory: str, *argv: str) -> tuple[float, float]:
    """Seconds, and the peak memory in MB of the largest process."""
    os.sync()
    began = time.monotonic()
    with subprocess.Popen(argv, cwd=directory, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        raise RuntimeError("%s failed" % " ".join(argv))
    return time.monotonic() - began, usage.ru_maxrss * 1024 / 1e6


def qemu_img(directory: str) -> float:
    seconds = timed(directory, "qemu-img", "convert", "-t", "writeback", "-f", "vmdk", "-O", "raw", "a.vmdk", "raw")[0]
    os.unlink(directory + "/raw")
    return seconds


def kedge_import(c: Any, directory: str, *target: str) -> tuple[float, float]:
    seen = timed(directory, harness.BUILD + "/kedge", "import", "a.ova", "--yes", *target)
    c.delete("bench")
    c.command(1, "volume", "rm", "bench.disk0")
    c.wait_for(lambda: not glob.glob(c.node(1).dir + "/volumes/*"), 60, "the volume is deleted")
    return seen


def main() -> int:
    parser = measure.parser(__doc__)
    parser.add_argument("--size", type=int, default=1024, metavar="MIB", help="of the disk (default 1024)")
    args = parser.parse_args()
    setattr(harness, "BUILD", os.path.abspath(args.build or measure.engines.BUILD))
    with measure.Folder() as folder, harness.NoGuests(1, name="bench") as c:
        large, small, context = folder.path + "/large", folder.path + "/small", folder.path + "/admin.kedge"
        build(large, args.size)
        build(small, args.size // 8)
        c.wait_for(c.has_room, 60, "the node reports its disk")
        c.command(1, "cert", "issue", "bench", "--role", "admin", "--output", context)
        local = ("--dir", c.node(1).dir)
        rounds = [(qemu_img(large), kedge_import(c, large, *local), kedge_import(c, large, "--context", context))
                  for _ in range(args.rounds)]
        memory = [kedge_import(c, small, *local)[1], max(r[1][1] for r in rounds)]
    theirs, ours, remote = [r[0] for r in rounds], [r[1][0] for r in rounds], [r[2][0] for r in rounds]
    ratio = measure.ratio(ours, theirs)
    print("qemu-img convert    %s s (min/median/max)" % measure.spread(theirs, "%.2f"))
    print("import on the node  %s s: %.2fx" % (measure.spread(ours, "%.2f"), ratio))
    print("import through TLS  %s s: %.2fx" % (measure.spread(remote, "%.2f"), measure.ratio(remote, theirs)))
    print("peak memory: %.0f MB for %d MiB, %.0f MB for %d MiB" % (memory[0], args.size // 8, memory[1], args.size))
    return int(measure.keep(args, {"qemu-img": theirs, "import": ours, "remote": remote, "memory_mb": memory}))


if __name__ == "__main__":
    measure.run(main)
