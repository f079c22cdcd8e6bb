#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares an encrypted volume with a plain one, and with QEMU's LUKS driver over a plain one.

usage: bench/encryption.py [--rounds N] [--seconds S] [--size MIB] [--replicas N] [--direct] [--only WORD] [--build DIR]

Each row is a fio job, and one engine serves all volumes. A ratio compares only sides with the same client:

  at the engine   fio connects to the engine.
  through QEMU    fio connects to qemu-nbd, which opens the volume as a guest's QEMU does: with the raw driver, or with
                  the LUKS driver (also AES-256-XTS).

Figures are requests per second, and a ratio is the median of the ratios of each round."""
import argparse
import importlib
import os
import pathlib
import statistics
import subprocess
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
measure = importlib.import_module("measure")
engines = importlib.import_module("engines")
servers = importlib.import_module("servers")

SECRET = "secret,id=secret,data=benchmark"
RATIOS = {"/plain": ("encrypted", "plain"),
          "/plain, QEMU": ("QEMU encrypted", "QEMU plain"),
          "/LUKS, QEMU": ("QEMU encrypted", "QEMU LUKS")}


def luks_header(e: Any) -> bytes:
    path = pathlib.Path(e.root, "luks.header")
    subprocess.run(["qemu-img", "create", "-q", "-f", "luks", "--object", SECRET, "-o",
                    "key-secret=secret,cipher-alg=aes-256,cipher-mode=xts,ivgen-alg=plain64,iter-time=10",
                    str(path), "0"], capture_output=True, text=True, check=True)
    return path.read_bytes()


def start_engines(e: Any, size: int) -> None:
    """All volumes are written full. For LUKS, random data is as good as any ciphertext."""
    key, header = pathlib.Path(e.root, "encrypted"), luks_header(e)
    key.write_bytes(os.urandom(64))
    nodes = list(range(1, e.n + 1))
    e.propose("create", "encrypted", "%dMiB" % size, ",".join(map(str, nodes)), str(key))
    e.create("plain", "%dMiB" % size, *nodes)
    e.create("luks", str(size * measure.MIB + len(header)), *nodes)
    for node in nodes:
        e.start(node, options=["--keys", e.root])
    for name in ("plain", "encrypted", "luks"):
        e.wait_in_sync(name, nodes, 60)
        measure.fill_volume(e, 1, name, size)
    with e.client(1, "luks") as client:
        client.write(size * measure.MIB, os.urandom(len(header)))
        client.write(0, header)


def through_qemu(directory: Any, tools: Any, e: Any, name: str, driver: str) -> Any:
    sock = "%s/%s.sock" % (directory.path, name)
    image = "driver=%s,file.driver=nbd,file.export=%s,file.server.type=unix,file.server.path=%s" % (
        driver, name, e.sock(1))
    process = directory.start([tools.nbd, "--persistent", "--shared=4", "--cache=none", "--socket=" + sock,
                               "--object", SECRET, "--image-opts", image])
    directory.listens(process, lambda: servers.accepts(sock))
    return servers.nbd("nbd+unix:///?socket=" + sock)


def table(args: argparse.Namespace, sides: dict[str, list[str]]) -> dict[str, Any]:
    rows = {}
    print("%-44s" % "median requests per second", *("%15s" % title for title in (*sides, *RATIOS)))
    for name, row in measure.ROWS:
        if args.only not in name:
            continue
        rows[name] = measure.in_turn(args.rounds, sides,
                                     lambda where, row=row: measure.fio(where, row, args.size, args.seconds))
        iops = {side: [speed.iops for speed in speeds] for side, speeds in rows[name].items()}
        print("%-44s" % name, *("%15.0f" % statistics.median(v) for v in iops.values()),
              *("%15.2f" % measure.ratio(iops[ours], iops[theirs]) for ours, theirs in RATIOS.values()), flush=True)
    return rows


def main() -> Any:
    p = measure.parser(__doc__)
    p.add_argument("--size", type=int, default=256, metavar="MIB", help="of each volume (default 256)")
    p.add_argument("--replicas", type=int, default=1, choices=(1, 2, 3), help="of each volume (default 1)")
    p.add_argument("--direct", action="store_true", help="bypass the page cache")
    p.set_defaults(seconds=1)
    args = measure.parse(p)
    preload = engines.BUILD + "/libbench_simple_replies.so"
    if not os.path.exists(preload):
        p.error("%s is missing: build the target bench_simple_replies" % preload)
    tools = servers.Tools(args.qemu)
    print("the LUKS driver is that of", tools.words)
    with engines.Engines(args.replicas, name="bench", options=["--direct"] if args.direct else [],
                         linked=args.replicas > 1) as e, measure.Folder() as directory:
        start_engines(e, args.size)
        sides = {"plain": servers.nbd(e.uri(1, "plain")),
                 "encrypted": servers.nbd(e.uri(1, "encrypted")),
                 "QEMU plain": through_qemu(directory, tools, e, "plain", "raw"),
                 "QEMU encrypted": through_qemu(directory, tools, e, "encrypted", "raw"),
                 "QEMU LUKS": through_qemu(directory, tools, e, "luks", "luks,key-secret=secret")}
        os.environ["LD_PRELOAD"] = preload
        report = table(args, sides)
    return measure.keep(args, report)


if __name__ == "__main__":
    measure.run(main)
