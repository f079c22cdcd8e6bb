#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The time from `kedge vm start` to the first line of a container's program, beside a bare QEMU boot.

The baseline boots the same kernel with the same command line, CPU, memory and accelerator. It has no disk and no NIC,
and prints its line from busybox in the initial RAM disk."""
import importlib
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "lib"))
measure = importlib.import_module("measure")
harness = importlib.import_module("harness")
registry = importlib.import_module("registry")

LINE = b"the program runs"
PROGRAM = b"#!/bin/sh\ntrap exit TERM\necho " + LINE + b"\nwhile :; do sleep 0.2; done\n"
KEPT_OPTIONS = ("-accel", "-cpu", "-m", "-smp", "-kernel", "-append")


def seconds_until_line(log: pathlib.Path, offset: int, began: float) -> float:
    while not log.exists() or LINE not in log.read_bytes()[offset:]:
        if time.monotonic() > began + 300:
            raise measure.Failed(f"no output in {log}")
        time.sleep(0.01)
    return time.monotonic() - began


class Kedge:
    def __init__(self, cluster: Any, image: str) -> None:
        self.cluster, self.log = cluster, pathlib.Path(cluster.node(1).dir, "console", "app.log")
        cluster.apply(1, f"kind: vm\nname: app\nmemory: 128MiB\nnetworks: []\ncontainer: {{image: '{image}'}}\n")
        seconds_until_line(self.log, 0, time.monotonic())
        self.argv = pathlib.Path(f"/proc/{cluster.qemus('app')[0].pid}/cmdline").read_text().split("\0")
        self.stop()

    def stop(self) -> None:
        self.cluster.command(1, "vm", "stop", "app")
        self.cluster.wait_for(lambda: self.cluster.vm(1, "app")["state"] == "stopped", 60, "the VM has stopped")

    def boot(self) -> float:
        offset, began = self.log.stat().st_size, time.monotonic()
        self.cluster.command(1, "vm", "start", "app")
        seconds = seconds_until_line(self.log, offset, began)
        self.stop()
        return seconds


class Baseline:
    def __init__(self, argv: list[str], directory: pathlib.Path) -> None:
        tree, self.log = directory / "tree", directory / "serial.log"
        (tree / "bin").mkdir(parents=True)
        shutil.copy("/bin/busybox", tree / "bin" / "sh")
        (tree / "init").write_bytes(PROGRAM)
        (tree / "init").chmod(0o755)
        with open(directory / "initrd.img", "wb") as f:
            subprocess.run(["cpio", "--quiet", "-o", "-H", "newc"], input=b"bin\nbin/sh\ninit\n", stdout=f, cwd=tree,
                           check=True)
        kept = [word for i, option in enumerate(argv) if option in KEPT_OPTIONS for word in (option, argv[i + 1])]
        self.argv = ["qemu-system-x86_64", "-machine", "q35", "-nodefaults", "-display", "none", "-serial",
                     f"file:{self.log}", "-initrd", str(directory / "initrd.img"), *kept]

    def boot(self) -> float:
        self.log.unlink(missing_ok=True)
        began = time.monotonic()
        with subprocess.Popen(self.argv) as qemu:
            try:
                return seconds_until_line(self.log, 0, began)
            finally:
                qemu.kill()


def main() -> int:
    args = measure.parse(measure.parser(__doc__))
    harness.BUILD = measure.engines.BUILD  # type: ignore[attr-defined]
    if not os.path.isdir(registry.CACHE + "/kedge/container"):
        subprocess.run([harness.ROOT + "/features/containers/kedge-container.sh", "kernel"], check=True,
                       env={**os.environ, "XDG_CACHE_HOME": registry.CACHE}, stdout=sys.stderr)
    with harness.Cluster(1, name="containers") as cluster, measure.Folder() as folder:
        server = registry.Registry(cluster.root + "/registry")
        try:
            os.environ.update(server.environment)
            cluster.wait_for(lambda: server.listens() and cluster.has_room(), 60, "the registry and the node are ready")
            cluster.command(1, "registry", "login", server.host, "--user", registry.USER, text=registry.PASSWORD)
            kedge = Kedge(cluster, server.push("app:1", [registry.busybox({"app": PROGRAM})], Cmd=["/app"]))
        finally:
            server.close()
        sides = {"kedge": kedge, "qemu": Baseline(kedge.argv, pathlib.Path(folder.path))}
        seen = measure.in_turn(args.rounds, sides, lambda side: side.boot())
    ours, bare = (statistics.median(seen[side]) for side in sides)
    print(f"container {ours:.2f} s, bare QEMU {bare:.2f} s: {ours / bare:.2f} times")
    return int(measure.keep(args, seen))


if __name__ == "__main__":
    measure.run(main, needs=["docker-registry", "htpasswd"])
