# SPDX-License-Identifier: Apache-2.0
"""A repository with the trees and the index of a large, full disk, but holes in place of its packs (bench/index.c)."""
import base64
import json
import os
import subprocess
from typing import Any

import supervisor
from supervisor import MIB, Nbd, harness

GIB = 1 << 30
PATIENCE_S = 3600


def wait_exited(operation: supervisor.Operation) -> None:
    """The process stays a zombie until Operation.wait(), so /proc still has its counters."""
    os.waitid(os.P_PID, operation.process.pid, os.WEXITED | os.WNOWAIT)


class Repository(supervisor.Repository):
    """Its base is a real backup on top of the generated point. The caches `cache` and `standby` are up to date."""

    def __init__(self, scratch: str, size: int) -> None:
        os.mkdir(scratch + "/nas")
        super().__init__(scratch, scratch + "/nas/cluster/vm", target=supervisor.DIRECTORY, url=scratch + "/nas")
        self.size, self.changes = size, 0
        self.start("backup", Nbd("null", "1M")).wait("ok")
        key = json.loads(self.restic("--no-lock", "cat", "masterkey"))
        chunk = (64 if size <= 256 * GIB else 256 if size <= 1024 * GIB else 1024) << 10
        subprocess.run([harness.BUILD + "/bench_index", self.directory, str(size // chunk), str(chunk), "2"],
                       input=b"".join(map(base64.b64decode, (key["encrypt"], key["mac"]["k"], key["mac"]["r"]))),
                       check=True)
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
