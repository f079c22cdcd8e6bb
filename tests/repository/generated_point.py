# SPDX-License-Identifier: Apache-2.0
"""Repositories from bench/index.c: with the trees and the index of a large, full disk, but holes in place of its packs;
or with many points."""
import base64
import json
import os
import subprocess
import time
from typing import Any

import supervisor
from supervisor import CHUNK, MIB, Nbd, harness

GIB = 1 << 30
PATIENCE_S = 3600


def wait_exited(operation: supervisor.Operation) -> None:
    """The process stays a zombie until Operation.wait(), so /proc still has its counters."""
    os.waitid(os.P_PID, operation.process.pid, os.WEXITED | os.WNOWAIT)


def generate(directory: str, password: str, *arguments: int) -> None:
    key = json.loads(supervisor.Repository("", directory, password=password).restic("--no-lock", "cat", "masterkey"))
    subprocess.run([harness.BUILD + "/bench_index", directory, *map(str, arguments)], check=True,
                   input=b"".join(map(base64.b64decode, (key["encrypt"], key["mac"]["k"], key["mac"]["r"]))))


def add_history(directory: str, password: str, first: int, count: int) -> None:
    """Adds points from the number @first, which end now. They have no definition. The next backup adopts them."""
    generate(directory, password, History.CHUNKS, CHUNK, first, count)


class Repository(supervisor.Repository):
    """Its base is a real backup on top of the generated point. The caches `cache` and `standby` are up to date."""

    def __init__(self, scratch: str, size: int) -> None:
        os.mkdir(scratch + "/nas")
        super().__init__(scratch, scratch + "/nas/cluster/vm", target=supervisor.DIRECTORY, url=scratch + "/nas")
        self.size, self.changes = size, 0
        self.start("backup", Nbd("null", "1M")).wait("ok")
        chunk = (64 if size <= 256 * GIB else 256 if size <= 1024 * GIB else 1024) << 10
        generate(self.directory, supervisor.PASSWORD, size // chunk, chunk, 2)
        self.start("backup", self.change(), point=self.points()[-1].id).wait("ok", seconds=PATIENCE_S)
        subprocess.run(["cp", "-a", scratch + "/cache", scratch + "/standby"], check=True)

    def start(self, operation: str, disk: Nbd | None = None, **request: Any) -> supervisor.Operation:
        return supervisor.Operation(self, operation, lambda _: {"root": disk}, wants_lookup=True, **request)

    def change(self, pieces: int = 1) -> Nbd:
        """A view in which @pieces of 1 MiB have changed, at equal distances."""
        self.changes += 1
        path, step = self.scratch + "/extents", self.size // pieces
        with open(path, "w", encoding="ascii") as extents:
            for at in range(0, self.size, step):
                print(at, MIB, "\n", at + MIB, step - MIB, "hole", file=extents)
        return Nbd("--filter=extentlist", "--filter=cow", "random", str(self.size), f"seed={self.changes}",
                   "extentlist=" + path, is_view=True)

    def standby(self, holds: int = supervisor.PREVIOUS) -> Nbd:
        """A destination that discards what is written to it."""
        return Nbd("null", str(self.size), holds=holds)


class History(supervisor.Repository):
    """It has @points of the small disk `root`, five minutes apart. The first and the last one are real backups."""

    CHUNKS = 16

    def __init__(self, scratch: str, points: int) -> None:
        os.mkdir(scratch + "/nas")
        super().__init__(scratch, scratch + "/nas/cluster/vm", target=supervisor.DIRECTORY, url=scratch + "/nas")
        self.disk = supervisor.Disk(scratch, self.CHUNKS * CHUNK)
        self.clock = int(time.time()) - 300 * points
        self.begin_next().wait("ok")
        add_history(self.directory, supervisor.PASSWORD, 2, points - 2)
        self.clock = int(time.time())
        self.begin_next().wait("ok", seconds=PATIENCE_S)

    def begin_next(self, **request: Any) -> supervisor.Operation:
        self.disk.write(0, os.urandom(CHUNK))
        return self.begin_backup({"root": self.disk}, wants_lookup=True, **request)

    def content(self, number: int) -> bytes:
        """The disk in a generated point."""
        changed = {n % self.CHUNKS: n for n in range(max(2, number - self.CHUNKS), number + 1)}
        return b"".join(str(changed.get(i, 0)).encode().ljust(CHUNK, b"\0") for i in range(self.CHUNKS))
