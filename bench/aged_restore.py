#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The restore of an aged backup from a distant bucket, beside the previous release and restic.

After the first backup, each of 24 points changes a random tenth of the image's blocks. Half of them are random, and
half compress. The *data* is the size of a new backup of the final image. All three programs restore the same point
with an empty cache, from MinIO behind a relay with a round trip of 50 ms."""
import contextlib
import filecmp
import importlib
import os
import pathlib
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
from typing import Any, Callable
from unittest import mock

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE / "lib"), str(HERE.parent / "tests" / "repository")]
backup = importlib.import_module("backup")
measure = importlib.import_module("measure")
supervisor = importlib.import_module("supervisor")
stores = importlib.import_module("stores")
previous = importlib.import_module("previous")
wan = importlib.import_module("wan")

POINTS = measure.scaled(24, 2)


def age(image: str, size: int, r: Any) -> int:
    """Returns the bytes of the data."""
    rng = random.Random(1)
    with open(image, "wb") as f:
        f.writelines(backup.block(rng, number) for number in range(size // backup.CHUNK))
    backup.run(r, "backup", supervisor.Nbd("file", image))
    for _ in range(POINTS):
        backup.run(r, "backup", backup.change(image, rng, 10), point=r.record.base)
    return int(backup.run(backup.repository(r.scratch), "backup", supervisor.Nbd("file", image)).sent)


def with_kedge(image: str, r: Any, build: str) -> float:
    with tempfile.NamedTemporaryFile(dir=r.scratch) as out, mock.patch.object(supervisor.harness, "BUILD", build):
        out.truncate(os.path.getsize(image))
        seconds = backup.timed(lambda: backup.run(r.stranger(), "restore", supervisor.Nbd("file", out.name)))
        assert filecmp.cmp(image, out.name, shallow=False), "the restored image differs"
    return float(seconds)


def with_restic(image: str, r: Any, minio: Any) -> float:
    with tempfile.TemporaryDirectory(dir=r.scratch) as out:
        argv = minio.restic_argv(r.location["path"], r.location["password"], "--no-lock", "restore", r.record.newest,
                                 "--target", out)
        argv[argv.index("--no-cache")] = f"--cache-dir={out}/cache"
        seconds = backup.timed(lambda: subprocess.run(argv, check=True, stdout=subprocess.DEVNULL))
        assert sum(map(os.path.getsize, supervisor.files_below(out + "/disks"))) == os.path.getsize(image)
    return float(seconds)


def main() -> int:
    parser = measure.parser(__doc__)
    parser.add_argument("--size", type=int, default=measure.scaled(512, 4), metavar="MIB",
                        help="of the image (default %(default)s)")
    parser.add_argument("--link", type=float, default=100, metavar="MBIT", help="per second (default %(default)s)")
    args = parser.parse_args()
    build = supervisor.harness.BUILD = os.path.abspath(args.build or measure.engines.BUILD)
    if not shutil.which("restic") or not stores.is_installed("minio"):
        parser.error("it needs restic, and MinIO from tests/install-servers.sh")
    with measure.Folder() as folder, contextlib.closing(stores.Minio()) as minio:
        image, r = folder.path + "/image", supervisor.Repository(folder.path, **minio.location)
        data, link = age(image, args.size << 20, r), wan.Link(minio.port, args.link * 1e6 / 8)
        link.is_slow, minio.url, r.location["url"] = True, link.url, link.url
        sides: dict[str, Callable[[], float]] = {
            "now": lambda: with_kedge(image, r, build),
            "previous": lambda: with_kedge(image, r, previous.builds()["previous"]),
            "restic": lambda: with_restic(image, r, minio)}
        seen: dict[str, list[tuple[float, int, int]]] = {name: [] for name in sides}
        for name in list(sides) * args.rounds:
            link.downloaded = link.requests = 0
            seen[name].append((sides[name](), link.downloaded, link.requests))
    medians = {name: [statistics.median(column) for column in zip(*rounds)] for name, rounds in seen.items()}
    print(f"{args.size} MiB, {data / (1 << 20):.0f} MiB of data, {args.link:g} Mbit/s")
    for name, (seconds, downloaded, requests) in medians.items():
        print(f"{name:9}{seconds:6.1f} s, {downloaded / data:.2f} times the data in {requests:.0f} requests")
    seconds, downloaded, _ = medians["now"]
    wan.report("downloaded / data", downloaded / data)
    wan.report("share of the link that is used", downloaded / seconds / link.bytes_per_s)
    wan.report("time, restic / now", medians["restic"][0] / seconds)
    return int(measure.keep(args, seen))


if __name__ == "__main__":
    measure.run(main)
