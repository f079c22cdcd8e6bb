# SPDX-License-Identifier: Apache-2.0
"""Two clusters that back up everything to one directory, each in a network of its own."""
import contextlib
import os
import sqlite3
import unittest
from typing import Any

import harness
import previous_release
import stand_ins
from replicated import engines, run
from stand_ins import text_of

STAMP_BYTES = 4096
WAIT_S = 120


def apply(c: Any, *documents: dict[str, Any]) -> None:
    c.apply(1, text_of(*documents))


def get(c: Any, kind: str, name: str) -> Any:
    """None if it does not exist."""
    return stand_ins.call(c.node(1), "resource.get", kind=kind, name=name)


def volumes(c: Any) -> dict[str, Any]:
    return {v["name"]: v for v in c.kedge(1, "volume", "ls")["volumes"]}


def vms(c: Any) -> dict[str, Any]:
    return {vm["name"]: vm for vm in c.kedge(1, "vm", "ls")["vms"]}


def has_secret(c: Any, name: str, value: str) -> bool:
    with contextlib.closing(sqlite3.connect(f"file:{c.node(1).dir}/state.db?mode=ro", uri=True)) as db:
        stored = db.execute("SELECT secret FROM resources WHERE kind='secret' AND name=?", (name,)).fetchone()
    return bool(stored[0].endswith(value.encode()))


def stamp(c: Any, volume: str, text: str) -> None:
    """As the guest of a running VM would."""
    def write() -> bool:
        try:
            client = engines.Client(c.node(1).dir + "/run/nbd.sock", volume)
            try:
                client.write(0, text.encode().ljust(STAMP_BYTES, b"\0"))
                client.flush()
            finally:
                client.close()
        except (OSError, engines.Disconnected):
            return False
        return True

    c.wait_for(write, WAIT_S, volume + " is written")


def stamp_of(c: Any, volume: str) -> str:
    row = volumes(c)[volume]
    pool = row["replicas"][0].get("pool") or "default"
    directory = c.node(1).dir + ("" if pool == "default" else "/pools/" + pool)
    with open(f"{directory}/volumes/{row['id']}/data", "rb") as data:
        return data.read(STAMP_BYTES).rstrip(b"\0").decode()


def back_up(c: Any, *subjects: str) -> None:
    for subject in (*subjects, "site:configuration"):
        run(c, "backup", "run", subject)


def stop(c: Any, vm: str) -> None:
    run(c, "vm", "kill", vm, "--wait")


def start(c: Any, vm: str) -> None:
    run(c, "vm", "start", vm, "--wait")


def erase(c: Any, *names: str) -> None:
    for name in names:
        run(c, "volume", "rm", name)
    c.wait_for(lambda: not set(names) & set(volumes(c)), WAIT_S, "the volumes are gone")


def move(source: Any, destination: Any) -> None:
    """A planned failover, or the failback that follows a conflict."""
    run(source, "site", "handover", "shop", "--yes")
    run(destination, "site", "failover", "shop", "--yes")


class TwoSites(unittest.TestCase):
    """The plan `shop` begins at self.a. Unless it has another interval, standbys are updated only on request."""

    make: Any = stand_ins.Cluster

    def setUp(self) -> None:
        self.target: dict[str, Any] = {}
        self.a, self.b = self.open("a"), self.open("b")
        self.policy = {"kind": "backup-policy", "name": "all", "target": "nas", "interval": "24h",
                       "include": ["configuration", "volumes", "images"]}
        for c in (self.a, self.b):
            apply(c, self.policy)

    def open(self, name: str) -> Any:
        c = self.enterContext(self.make(1, namespaces=True, name=f"{type(self).__name__}-{name}"))
        c.wait_for(lambda: c.has_room() and c.status(1)["level"] == previous_release.current_level(), 60, "it is ready")
        if not self.target:
            os.mkdir(c.root + "/nas")
            self.target = {"kind": "backup-target", "name": "nas", "type": "directory", "path": c.root + "/nas",
                           "key": "a-key-for-this-test-only-0123456789"}
        apply(c, self.target)
        c.id = c.kedge(1, "site", "vms")["cluster"]
        return c

    def plan(self, c: Any, members: list[str], **fields: Any) -> None:
        peer = self.b if c is self.a else self.a
        apply(c, {"kind": "recovery-plan", "name": "shop", "target": "nas", "peer": peer.id, "vms": members,
                  "interval": "1h", **{key.replace("_", "-"): value for key, value in fields.items()}})

    def protect(self, *members: str, **fields: Any) -> None:
        for c in (self.a, self.b):
            self.plan(c, list(members), **fields)
        self.sync(*members)

    def sync(self, *members: str) -> None:
        back_up(self.a, *members)
        run(self.b, "site", "sync", "shop")

    def refused(self, c: Any, *args: str) -> str:
        return str(harness.error_lines(c.refusal(1, *args, timeout=300))[0])
