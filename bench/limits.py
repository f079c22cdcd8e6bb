#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The heaviest requests at the documented limits: three nodes, 64 policies, and 1000 stopped VMs with a disk each. The
last row takes Raft snapshots of a state that is padded to nearly its limit, during a stream of changes.

Each row has its duration, the elections and refused reads that it caused, and the longest iteration of a core loop."""
import contextlib
import importlib
import json
import os
import pathlib
import sqlite3
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "lib"))
measure = importlib.import_module("measure")
harness = importlib.import_module("harness")
git_server = importlib.import_module("git_server")

DEADLINE_S = 300
READ_EVERY_S = 0.2
STATE_MIB = 480  # with 1000 VMs; a smaller run has less
SNAPSHOTS = "raft/snapshot-*.meta"
SOURCE_VMS = 500  # a source has at most 512 documents
CONDITIONS = [{"field": "spec.disks.replicas", "at-least": "2"}, {"field": "spec.memory", "at-most": "4GiB"},
              {"field": "spec.vcpus", "one-of": ["1", "2", "4"]}, {"field": "spec.labels.team", "is": "set"}]


def document(kind: str, name: str, fields: dict[str, Any]) -> str:
    return "---\n" + json.dumps({"kind": kind, "name": name, **fields}) + "\n"


def vm(i: int) -> str:
    return document("vm", f"vm{i:04}", {"memory": "64MiB", "run": False, "networks": [], "labels": {"team": "shop"},
                                        "disks": [{"name": "root", "size": "1MiB", "replicas": 2}]})


class Limits:
    def __init__(self, cluster: Any, iterations: pathlib.Path) -> None:
        self.c, self.iterations = cluster, iterations
        self.report: dict[str, dict[str, float]] = {}

    def kedge(self, *args: str, text: str = "") -> Any:
        done = self.c.command(1, *args, "--json", "--timeout", f"{DEADLINE_S}s", text=text, timeout=DEADLINE_S + 10)
        return json.loads(done.stdout)

    def apply(self, text: str) -> None:
        self.kedge("apply", "-f", "-", text=text)

    def read(self, done: threading.Event, refusals: list[str]) -> None:
        while not done.wait(READ_EVERY_S):
            result = self.c.command(2, "image", "ls", check=False)
            if result.returncode:
                refusals.append(result.stderr.strip())

    def step(self, name: str, work: Callable[[], object]) -> None:
        term, done = self.kedge("status", "--stale")["term"], threading.Event()
        refusals: list[str] = []
        reader = threading.Thread(target=self.read, args=(done, refusals))
        began = time.monotonic()
        reader.start()
        try:
            work()
            took = time.monotonic() - began
            time.sleep(0.5)  # followers apply the entry later
        finally:
            done.set()
            reader.join()
        times = [int(word) for word in self.iterations.read_text().split()] or [0, 0]
        self.iterations.write_text("")
        wall, cpu = max(times[::2]), max(times[1::2])
        elections = self.kedge("status", "--stale")["term"] - term
        self.report[name] = {"seconds": took, "elections": elections, "refused": len(refusals), "cpu_ms": cpu,
                             "wall_ms": wall}
        print(f"{name:18} {took:5.1f} s, {elections} elections, {len(refusals)} refused reads; "
              f"longest iteration {cpu:3} ms of CPU, {wall:4} ms in all", *refusals[:1], flush=True)

    def wait_in_sync(self) -> None:
        self.c.wait_for(lambda: all(r["state"] == "in-sync" for v in self.kedge("volume", "ls")["volumes"]
                                    for r in v["replicas"]), DEADLINE_S, "all replicas are in sync", poll=1)

    def comply(self, expected: int) -> None:
        assert sum(len(p["results"]) for p in self.kedge("compliance", "report")["policies"]) == expected

    def prune(self, repo: Any, vms: list[str]) -> None:
        parts = {f"part{at}": "".join(vms[at:at + SOURCE_VMS]) for at in range(0, len(vms), SOURCE_VMS)}

        def sync() -> None:
            for name in parts:
                self.kedge("source", "sync", name)

        def sync_and_wait() -> None:
            sync()
            self.c.wait_for(lambda: not self.kedge("vm", "ls")["vms"], DEADLINE_S, "the VMs are pruned")

        repo.commit({f"{name}/vms.yaml": text for name, text in parts.items()})
        fields = {"url": repo.url, "ca": repo.ca, "signers": repo.signers, "interval": "24h", "prune": True}
        self.apply("".join(document("source", name, {**fields, "directory": name}) for name in parts))
        self.step("adopt by sources", sync)
        repo.commit({f"{name}/vms.yaml": document("network", name, {"bridge": "br0"}) for name in parts})
        self.step("prune", sync_and_wait)

    def pad(self, mib: int) -> None:
        """With stored responses, which the state's hash omits. Requests would take hours to fill every table."""
        for node in self.c.nodes:
            self.c.kill(node.number)
        for node in self.c.nodes:
            with contextlib.closing(sqlite3.connect(node.dir + "/state.db")) as db, db:
                db.execute("WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?)"
                           " INSERT INTO answers SELECT 0, i, 0, hex(zeroblob(1 << 19)) FROM n", (mib,))
            os.unlink(node.dir + "/state.db-mark")
        for node in self.c.nodes:
            self.c.start(node.number)
        self.c.wait_formed(DEADLINE_S)

    def snapshot(self, mib: int) -> None:
        def change_until_taken() -> None:
            while not all(set(pathlib.Path(node.dir).glob(SNAPSHOTS)) - earlier for node in self.c.nodes):
                leader = self.c.node(self.c.wait_for(self.c.leader, DEADLINE_S, "there is a leader"))
                subprocess.run([harness.BUILD + "/bench_changes", leader.listen, leader.dir + "/pki/ca.crt", cert, cert,
                                "vm0000", "16", "1"], stdout=subprocess.DEVNULL, check=True)
            time.sleep(2)  # for the checksum, and to free the image

        cert = self.c.root + "/bench.pem"
        self.c.command(1, "cert", "issue", "bench", "--role", "operator", "--output", cert)
        self.apply(vm(0))
        self.pad(mib)
        earlier = set(pathlib.Path(self.c.root).glob("*/" + SNAPSHOTS))
        self.iterations.write_text("")
        self.step(f"snapshot, {mib} MiB", change_until_taken)

    def run(self, n_vms: int, n_policies: int) -> None:
        vms = [vm(i) for i in range(n_vms)]
        self.c.wait_for(lambda: all(n["engine"] for n in self.c.status(1)["nodes"]), 60, "all nodes have engines")
        self.apply("".join(document("policy", f"p{i}", {"applies-to": "vm", "effect": "deny", "conditions": CONDITIONS})
                           for i in range(n_policies)))
        self.iterations.write_text("")
        self.step("apply", lambda: self.apply("".join(vms)))
        self.step("apply again", lambda: self.apply("".join(vms)))
        self.step("replicas in sync", self.wait_in_sync)
        self.step("compliance report", lambda: self.comply(n_vms * n_policies))
        with contextlib.closing(git_server.Repository()) as repo:
            self.prune(repo, vms)


def main() -> int:
    parser = measure.parser(__doc__)
    parser.add_argument("--vms", type=int, default=1000, metavar="N")
    parser.add_argument("--policies", type=int, default=64, metavar="N")
    args = measure.parse(parser)
    harness.BUILD = measure.engines.BUILD  # type: ignore[attr-defined]
    with measure.Folder() as folder:
        iterations = pathlib.Path(folder.path, "iterations")
        os.environ.update(LD_PRELOAD=harness.BUILD + "/bench_iterations.so", KEDGE_ITERATIONS=str(iterations))
        with harness.NoGuests(3, name="limits") as cluster:
            cluster.witness.stop()
            limits = Limits(cluster, iterations)
            limits.run(args.vms, args.policies)
            limits.snapshot(1 + (STATE_MIB - 1) * args.vms // 1000)
    return int(measure.keep(args, limits.report))


if __name__ == "__main__":
    measure.run(main)
