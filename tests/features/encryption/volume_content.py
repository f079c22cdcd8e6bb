# SPDX-License-Identifier: Apache-2.0
"""Reads and writes a volume as a guest would, and searches the nodes' files for what was written."""
import contextlib
import pathlib
import subprocess
from collections.abc import Iterator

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
