# SPDX-License-Identifier: Apache-2.0
"""Reads and writes a volume as a guest would, and searches the nodes' files and devices for what was written."""
import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any

import disks
import harness
import storage_key


def marker_of(name: str) -> bytes:
    return b"card number 4111 in <%s>" % name.encode()


def content_of(name: str) -> bytes:
    return (marker_of(name) * 4096)[:1 << 16]


def await_ready(c: harness.Cluster, volume: str) -> None:
    c.wait_for(lambda: disks.is_whole(c, None, volume) and not disks.volume(c, None, volume)["filling"], 60,
               volume + " is ready")


@contextlib.contextmanager
def exported(c: harness.Cluster, volume: str) -> Iterator[str]:
    """Yields the URI."""
    await_ready(c, volume)
    node = disks.in_sync(c, None, volume)[-1]
    c.command(None, "volume", "export", volume, "--node", node, "--wait")
    yield f"nbd+unix:///{volume}?socket={c.node(node).dir}/run/nbd.sock"
    c.command(None, "volume", "unexport", volume, "--timeout", "60s")


def write(c: harness.Cluster, uri: str, content: bytes) -> None:
    pathlib.Path(c.root, "content").write_bytes(content)
    subprocess.run(["nbdcopy", "--flush", "--connections=1", c.root + "/content", uri], check=True, timeout=120)


def read(uri: str) -> bytes:
    return subprocess.run(["nbdcopy", "--connections=1", uri, "-"], stdout=subprocess.PIPE, check=True,
                          timeout=120).stdout


def readable_on(c: harness.Cluster, *names: str) -> list[str]:
    """The nodes that have the marker of one of @names in any file."""
    return [node.name for node in c.nodes if storage_key.plaintext_files(node.dir, list(map(marker_of, names)))]


class OwnDevices:
    """For a harness.Cluster: each data directory is a file system of its own. It is mounted with `sync`, so that even a
    short-lived file reaches the device, and without `discard`, so that its blocks stay there."""

    def mount_device(self: Any, i: int) -> None:
        path = self.node(i).dir
        os.mkdir(path)
        subprocess.run(["truncate", "-s", "8G", path + ".device"], check=True)
        subprocess.run(["mkfs.ext4", "-q", "-O", "^has_journal", "-i", "131072", path + ".device"], check=True)
        subprocess.run(["mount", "-o", "loop,sync,nobarrier,nodiscard,noinit_itable", path + ".device", path],
                       check=True)
        os.rmdir(path + "/lost+found")

    def init(self: Any, i: int) -> None:
        self.mount_device(i)
        super().init(i)  # type: ignore[misc]

    def join(self: Any, i: int, *args: Any, **options: Any) -> Any:
        self.mount_device(i)
        return super().join(i, *args, **options)  # type: ignore[misc]


def devices_with(c: harness.Cluster, markers: list[bytes]) -> list[str]:
    """The nodes of a cluster with OwnDevices that have one of @markers anywhere, also in free blocks."""
    def has_marker(path: str) -> bool:
        subprocess.run(["sync", "-f", path], check=True)
        with open(path + ".device", "rb") as device:
            return any(marker in data for data in storage_key.data_extents(device.fileno()) for marker in markers)
    return [node.name for node in c.nodes if os.path.ismount(node.dir) and has_marker(node.dir)]


def on_devices(c: harness.Cluster, *names: str) -> list[str]:
    return devices_with(c, list(map(marker_of, names)))
