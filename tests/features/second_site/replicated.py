# SPDX-License-Identifier: Apache-2.0
"""Two sites with an RPO, and a writer that takes the place of a guest. For test_deltas.py and bench/deltas.py."""
import importlib
import pathlib
import random
import struct
import sys
import threading
import time
from typing import Any

import disks
import harness
import previous_release
import stand_ins

sys.path += [harness.ROOT + "/tests/repository", harness.ROOT + "/tests/volume"]
engines = importlib.import_module("engines")
stores = importlib.import_module("stores")

SECTOR = 4096
DISKS = ("root", "data")
STAMP = struct.Struct("8sQ")


class Writer:
    """Writes one random sector after the other, to the disks in turn, and flushes each. A write that fails is
    repeated, so the disks only ever hold the first so many writes."""

    def __init__(self, cluster: Any, vm: str, size: int, pause: float) -> None:
        self.cluster, self.vm, self.size, self.pause = cluster, vm, size, pause
        self.seed = random.getrandbits(64)
        self.acknowledged: list[float] = []
        self.clients: dict[str, Any] = {}
        self.is_stopped = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def nth(self, n: int) -> tuple[str, int, bytes]:
        """From 1. The data does not compress."""
        rng = random.Random(self.seed + n)
        offset = rng.randrange(self.size // SECTOR) * SECTOR
        return DISKS[n % len(DISKS)], offset, STAMP.pack(b"written:", n) + rng.randbytes(SECTOR - STAMP.size)

    def client(self, disk: str) -> Any:
        """On whichever node serves the VM."""
        if disk not in self.clients:
            node = self.cluster.nodes[time.monotonic_ns() // 1000 % len(self.cluster.nodes)]
            self.clients[disk] = engines.Client(node.dir + "/run/nbd.sock", f"{self.vm}.{disk}")
        return self.clients[disk]

    def disconnect(self) -> None:
        while self.clients:
            self.clients.popitem()[1].close()

    def run(self) -> None:
        while not self.is_stopped.is_set():
            disk, offset, data = self.nth(len(self.acknowledged) + 1)
            try:
                self.client(disk).write(offset, data)
                self.client(disk).flush()
                self.acknowledged.append(time.monotonic())
                time.sleep(self.pause)
            except (OSError, engines.Disconnected):
                self.disconnect()
                time.sleep(0.05)
        self.disconnect()

    def start(self) -> None:
        self.is_stopped.clear()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def stop(self) -> None:
        self.is_stopped.set()
        if self.thread.is_alive():
            self.thread.join()

    def count_before(self, when: float) -> int:
        return sum(at < when for at in self.acknowledged)

    def instant_at(self, cluster: Any) -> int:
        """How many writes the VM's disks at that site hold. They must hold exactly the first so many."""
        found = {disk: content(cluster, f"{self.vm}.{disk}")[:self.size] for disk in DISKS}
        stamps = [STAMP.unpack_from(data, at) for data in found.values() for at in range(0, self.size, SECTOR)]
        last: int = max((n for word, n in stamps if word == b"written:"), default=0)
        expected = {disk: bytearray(self.size) for disk in DISKS}
        for disk, offset, data in map(self.nth, range(1, last + 1)):
            expected[disk][offset:offset + SECTOR] = data
        assert found == expected, f"the disks of {self.vm} have write {last}, but never had this state"
        return last


def content(cluster: Any, volume: str) -> bytes:
    return pathlib.Path(disks.data(cluster, disks.volume(cluster, None, volume)["primary"], volume)).read_bytes()


def run(cluster: Any, *args: str) -> str:
    return str(cluster.command(None, *args, timeout=300).stdout)


def state(cluster: Any, vm: str) -> dict[str, Any]:
    """Its row of `kedge site vms`."""
    return next(row for row in cluster.kedge(None, "site", "vms")["vms"] if row["name"] == vm)


class Pair:
    """The VMs begin at site `a`. `b` has no hypervisor. Each site has its own `location` of the same bucket."""

    def __init__(self, a: Any, b: Any, locations: list[dict[str, Any]]) -> None:
        self.a, self.b, self.key = a, b, ""
        self.ids = {}
        for cluster, location in zip((a, b), locations):
            cluster.wait_for(cluster.has_room, 60, "the nodes have reported their disks")
            target = {"kind": "backup-target", "name": "bucket", "type": "s3", "url": location["url"], "secret": "s3",
                      "account": location["account"], **({"key": self.key} if self.key else {})}
            secret = {"kind": "secret", "name": "s3", "value": location["secret"]}
            cluster.apply(None, stand_ins.text_of(secret, target))
            self.key = run(cluster, "backup", "key", "export", "bucket").strip()
            self.ids[cluster] = cluster.kedge(None, "site", "vms")["cluster"]

    def plan(self, cluster: Any, vm: str, **fields: Any) -> None:
        """With a policy that takes one point by itself."""
        both = {"name": vm, "target": "bucket", "vms": [vm]}
        peer = self.ids[self.b if cluster is self.a else self.a]
        policy = {"kind": "backup-policy", **both, "interval": "24h", "keep": {"last": 2},
                  "include": [] if isinstance(cluster, previous_release.Cluster) else ["none"]}
        cluster.apply(None, stand_ins.text_of(policy, {"kind": "recovery-plan", **both, "peer": peer, **fields}))

    def define(self, vm: str, size: int, *more: dict[str, Any], **fields: Any) -> None:
        own = [stand_ins.disk(name, size=size) for name in DISKS]
        self.a.apply(None, stand_ins.text_of(stand_ins.vm(vm, disks=[*own, *more], **fields)))

    def await_current(self, vm: str, cluster: Any = None) -> None:
        """Until that site, by default the second, reports that the standby has all that is written by now."""
        cluster, began = cluster or self.b, time.monotonic()

        def is_current() -> bool:
            asked, row = time.monotonic(), state(cluster, vm)
            return row["lag_ms"] is not None and not row["lag_is_estimate"] and asked - row["lag_ms"] / 1000 > began
        cluster.wait_for(is_current, 60, f"the standby of {vm} is current", poll=0.2)
