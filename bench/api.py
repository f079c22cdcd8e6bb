#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The time to list 1000 VMs over HTTPS, against a range of 1000 values from etcd, and the idle memory of kedge-web.

Both have three nodes on this machine, and the client asks the leader for a linearizable read on an open connection.
etcd's values are the objects that Kedge returns. A ratio above 1 is in Kedge's favour."""
import base64
import http.client
import importlib
import json
import pathlib
import re
import ssl
import statistics
import struct
import subprocess
import sys
import time
from typing import Any, Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "lib"))
measure = importlib.import_module("measure")
etcd = importlib.import_module("etcd")
harness = importlib.import_module("harness")
web = importlib.import_module("web")

VMS = measure.scaled(1000, 4)
REPEATS = measure.scaled(20, 2)
SETTLE_S = measure.scaled(3, 0)


def memory_mb(pid: int) -> dict[str, float]:
    time.sleep(SETTLE_S)
    fields = [line.split() for line in pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()]
    return {row[0][:-1]: int(row[1]) * 1024 / 1e6 for row in fields if row[0] in ("Rss:", "Pss:")}


def median_ms(action: Callable[[], object], before: Callable[[], object] = lambda: None) -> float:
    times = []
    for _ in range(REPEATS):
        before()
        began = time.perf_counter()
        action()
        times.append(time.perf_counter() - began)
    return 1000 * statistics.median(times)


class Kedge:
    def __init__(self, client: Any) -> None:
        self.client, self.connection = client, client.connection()
        for first in range(0, VMS, 250):
            client.ok("POST", "/v1/apply", [{"kind": "vm", "name": f"vm{i:04}", "memory": "64MiB", "run": False,
                                             "description": f"till {i}"}
                                            for i in range(first, min(first + 250, VMS))])

    def pages(self) -> list[bytes]:
        pages, after = [], b""
        while True:
            self.connection.request("GET", f"/v1/vms?limit={VMS}&after={after.decode()}", headers=self.client.headers)
            pages.append(self.connection.getresponse().read())
            more = re.search(rb'"next":"([^"]+)"}$', pages[-1][-100:])
            if not more:
                return pages
            after = more[1]

    def change(self) -> None:
        self.client.ok("PUT", "/v1/vms/vm0002", {"memory": "64MiB", "run": False, "description": str(time.monotonic())})


class Etcd:
    def __init__(self, folder: Any, objects: list[Any]) -> None:
        servers = etcd.Etcd(folder, harness.free_port(3))
        self.url, self.request = servers.leader(), folder.path + "/range"
        puts = [{"request_put": {"key": self.encode("vm/" + o["name"]),
                                 "value": self.encode(json.dumps(o, separators=(",", ":")))}} for o in objects]
        for first in range(0, len(puts), 100):
            servers.ask(self.url, "kv/txn", success=puts[first:first + 100])
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self.connection = http.client.HTTPSConnection(self.url[len("https://"):], context=context)
        message = b"\x0a\x03vm/\x12\x03vm0"
        pathlib.Path(self.request).write_bytes(b"\0" + struct.pack(">I", len(message)) + message)

    @staticmethod
    def encode(text: str) -> str:
        return base64.b64encode(text.encode()).decode()

    def as_json(self) -> bytes:
        self.connection.request("POST", "/v3/kv/range",
                                json.dumps({"key": self.encode("vm/"), "range_end": self.encode("vm0")}).encode())
        return self.connection.getresponse().read()

    def grpc_ms(self) -> float:
        said = subprocess.check_output(
            [etcd.tool("h2load"), "-n", str(REPEATS), "-d", self.request, "-H", "content-type: application/grpc",
             "-H", "te: trailers", self.url + "/etcdserverpb.KV/Range"], env=etcd.environment(), text=True)
        mean = re.search(r"time for request: +\S+ +\S+ +([0-9.]+)(us|ms|s)", said)
        data = re.search(r"\((\d+)\) data", said)
        if not mean or not data or int(data[1]) < REPEATS * VMS * 100:
            raise measure.Failed("h2load: " + said[-600:])
        return float(mean[1]) * {"us": 0.001, "ms": 1, "s": 1000}[mean[2]]


def main() -> int:
    args = measure.parse(measure.parser(__doc__))
    harness.BUILD = measure.engines.BUILD  # type: ignore[attr-defined]
    etcd.fetch()
    with measure.Folder() as folder, harness.Cluster(name="api") as cluster:
        client = web.client(cluster, cluster.leader())
        idle = memory_mb(web.server_pid(cluster, client.node.number))
        kedge = Kedge(client)
        objects = [o for page in kedge.pages() for o in json.loads(page)["resources"]]
        other = Etcd(folder, objects)
        if len(objects) != VMS or len(json.loads(other.as_json())["kvs"]) != VMS:
            raise measure.Failed("a list is incomplete")
        sides: dict[str, Callable[[], float]] = {
            "Kedge": lambda: median_ms(kedge.pages),
            "Kedge, after a change": lambda: median_ms(kedge.pages, kedge.change),
            "etcd, JSON": lambda: median_ms(other.as_json),
            "etcd, gRPC": other.grpc_ms}
        rounds = [{name: side() for name, side in sides.items()} for _ in range(args.rounds)]
        seen = {name: [one[name] for one in rounds] for name in sides}
        used = memory_mb(web.server_pid(cluster, client.node.number))
    for name, times in seen.items():
        ratio = measure.ratio(times, seen["Kedge"])
        print(f"{name:24}{measure.spread(times, '%.1f'):>24} ms" + (f"   ratio {ratio:.2f}" if "etcd" in name else ""))
    for name, memory in (("idle", idle), ("idle after the lists", used)):
        print(f"kedge-web {name}: {memory['Pss']:.1f} MB PSS, {memory['Rss']:.1f} MB RSS")
    return int(measure.keep(args, {"list_ms": seen, "idle_mb": idle, "used_mb": used}))


if __name__ == "__main__":
    measure.run(main)
