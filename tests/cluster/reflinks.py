# SPDX-License-Identifier: Apache-2.0
"""Clusters whose volumes are on chosen file systems, and access to their disks without a guest."""
import contextlib
import json
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from typing import Any

import disks
import membership
import nbd
import previous_release
from membership import DEADLINE


def cluster(name: str, kinds: Sequence[str], size: str = "1G", hosts: Sequence[int] = ()) -> Any:
    c: Any = membership.Cluster(len(kinds), name=name, form=False)
    c.hosts = hosts
    for i, kind in enumerate(kinds, 1):
        c.own_disk(i, size, kind)
    c.form()
    c.wait_for(lambda: c.has_room() and c.status(1)["level"] == previous_release.current_level(), DEADLINE, "the level")
    return c


def used(c: Any, i: int) -> int:
    path = c.node(i).dir + "/volumes"
    subprocess.run(["sync", "-f", path], check=True)
    return shutil.disk_usage(path).used


def wait_idle(c: Any, i: int) -> None:
    """A new export would compare the extents that were written in the last seconds, and count them as changed."""
    argv = [c.node(i).bin + "/kedge-vol", "--status", c.node(i).dir]
    c.wait_for(lambda: not any(v["intents"] for v in json.loads(subprocess.check_output(argv))["volumes"]), DEADLINE,
               "all intents are cleared", poll=0.25)


def uri(c: Any, volume: str) -> str:
    return "nbd+unix:///%s?socket=%s/run/nbd.sock" % (volume, c.node(disks.volume(c, None, volume)["primary"]).dir)


def connect(c: Any, volume: str) -> Any:
    """The volume must be exported."""
    def attempt() -> Any:
        handle = nbd.NBD()
        with contextlib.suppress(nbd.Error):
            handle.connect_uri(uri(c, volume))
            return handle if handle.aio_is_ready() else None
        return None

    return c.wait_for(attempt, DEADLINE, volume + " is served", poll=0.1)


@contextlib.contextmanager
def root_disk(c: Any, vm: str) -> Iterator[Any]:
    """Borrow it from the stopped @vm."""
    definition, volume = c.command(None, "get", "vm", vm).stdout, vm + ".root"
    c.command(None, "vm", "set", vm, "disks=[]")
    c.command(None, "volume", "export", volume, "--node", disks.volume(c, None, volume)["primary"], "--wait")
    handle = connect(c, volume)
    yield handle
    handle.flush()
    handle.shutdown()
    c.command(None, "volume", "unexport", volume)
    c.wait_for(lambda: c.apply(None, definition), DEADLINE, "the disk is attached again", poll=0.1)
