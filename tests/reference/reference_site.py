#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The reference site: clusters with 1 Gbit/s ports, consumer SSDs and, on chosen nodes, the pool `hdd` on a hard disk.

    with SiteWithoutGuests(3, hdd=(1, 2)) as c:
        c.add_volumes(["video"], "8TiB", pool="hdd")
        with c.hdd[2].hung():
            ...

usage: tests/reference/reference_site.py FILE [ARGUMENT...]     runs any test or benchmark with such clusters

KEDGE_SITE_MBIT sets the rate of the ports, and KEDGE_SITE_LOSS the percentage of packets that are lost.
"""
import contextlib
import json
import os
import pathlib
import runpy
import subprocess
import sys

if __name__ == "__main__":
    del sys.argv[0]  # the harness recognizes a benchmark by it
sys.path += [str(pathlib.Path(__file__).resolve().parent.parent / name) for name in ("cluster", "volume")]
import disks  # noqa: E402
import engines  # noqa: E402
import harness  # noqa: E402
import model_disks  # noqa: E402

MIB, GIB, TIB = 1 << 20, 1 << 30, 1 << 40
MBIT = int(os.environ.get("KEDGE_SITE_MBIT", "1000"))
LOSS_PERCENT = float(os.environ.get("KEDGE_SITE_LOSS", "0"))
QUEUE_MS = 5
BURST_MS = 2  # makes up for late timers
DEADLINE = 90


class Client(engines.Client):
    def _shake(self, export):
        self.s.settimeout(3)  # the socket of a killed engine accepts connections while its I/O is stuck
        super()._shake(export)
        self.s.settimeout(DEADLINE)


class Site(harness.Cluster):
    def __init__(self, n=3, namespaces=True, *args, hdd=(), mbit=MBIT, loss_percent=LOSS_PERCENT, **kwargs):
        """It always has namespaces. `ssd` and `hdd` have the disks by node number."""
        self.mbit, self.loss_percent = mbit, loss_percent
        self.ssd, self.hdd = {}, {}
        super().__init__(n, True, *args, **kwargs)
        if hdd:
            self.add_hard_disks(*hdd)

    def _make_network(self):
        super()._make_network()
        self.limit_ports(self.mbit)
        for node in self.nodes:
            harness.ip("-n", node.namespace, "route", "replace", "10.77.0.0/24", "dev", "eth0", "congctl", "cubic")
            if self.loss_percent:
                self._lose_packets(node)
            self.ssd[node.number] = model_disks.Disk(node.dir + ".ssd", node.dir, TIB, model_disks.SSD)

    def _lose_packets(self, node):
        """With segmentation offload, the rule would see up to 45 packets as one."""
        harness.ip("-n", node.namespace, "link", "set", "eth0", "gso_max_segs", "1")
        self._nft(node.number, "table inet kedge_loss { chain input { type filter hook input priority 0; "
                  "iif != lo numgen random mod 1000000 < %d counter drop; }; }\n" % round(self.loss_percent * 10000))

    def _remove(self):
        with contextlib.ExitStack() as stack:
            for disk in (*self.ssd.values(), *self.hdd.values()):
                stack.callback(disk.close)
            super()._remove()

    def limit_ports(self, mbit):
        self.mbit = mbit
        for node in self.nodes:
            for namespace, port in ((node.namespace, "eth0"), (self.hub, "p%d" % node.number)):
                subprocess.run(["tc", "-n", namespace, "qdisc", "replace", "dev", port, "root", "tbf", "rate",
                                "%dmbit" % mbit, "burst", str(mbit * 125 * BURST_MS), "latency", "%dms" % QUEUE_MS],
                               check=True)

    def received(self, i):
        """The bytes that have arrived at the port of node @i."""
        shown = subprocess.check_output(["ip", "-n", self.node(i).namespace, "-s", "-j", "link", "show", "eth0"])
        return json.loads(shown)[0]["stats64"]["rx"]["bytes"]

    def add_hard_disks(self, *numbers, size=10 * TIB):
        for i in numbers:
            path = self.node(i).dir + "/pools/hdd"
            self.hdd[i] = model_disks.Disk(self.node(i).dir + ".hdd", path, size, model_disks.HDD)
            os.mkdir(path + "/volumes", 0o700)
            pathlib.Path(path, "kedge-pool").write_text("hdd\n", encoding="ascii")
        self.wait_for(lambda: len(self.hdd) == sum((pool["name"], pool["state"]) == ("hdd", "ok") for pool
                                                   in self.kedge(1, "pool", "ls")["pools"]), DEADLINE, "pools are ok")

    # --- volumes ------------------------------------------------------------------------------------------------

    def define_volumes(self, names, size, nodes=(1, 2), pool="default"):
        text = "".join("---\n{kind: volume, name: %s, size: %s, pool: %s, replicas: %d, nodes: [%s]}\n"
                       % (name, size, pool, len(nodes), ", ".join("n%d" % i for i in nodes)) for name in names)
        self.wait_for(lambda: self.command(nodes[0], "apply", "-f", "-", text=text), DEADLINE, "volumes are defined")

    def add_volumes(self, names, size, nodes=(1, 2), pool="default"):
        """In sync, and exported on the first of @nodes."""
        self.define_volumes(names, size, nodes, pool)
        self.wait_synced(names, nodes)
        for name in names:
            self.command(nodes[0], "volume", "export", name, "--node", "n%d" % nodes[0])
        for name in names:
            with self.client(nodes[0], name) as client:
                client.flush()
        self.wait_synced(names, nodes)

    def delete_volumes(self, names):
        for name in names:
            self.command(1, "volume", "unexport", name)
        for name in names:
            self.wait_for(lambda name=name: self.command(1, "delete", "volume", name), DEADLINE, name + " is deleted")
        self.wait_for(lambda: not set(names) & set(self.synced()), DEADLINE, "the volumes are erased")

    def synced(self, i=1):
        """The numbers of the nodes with an in-sync replica, by volume."""
        return {row["name"]: {self.node(r["node"]).number for r in row["replicas"] if r["state"] == "in-sync"}
                for row in self.kedge(i, "volume", "ls")["volumes"]}

    def wait_synced(self, names, nodes=(1, 2), seconds=DEADLINE):
        def are_synced():
            synced = self.synced(nodes[0])
            others = {name: synced[name] for name in names if synced[name] != set(nodes)}
            return disks.Degraded(others) if others else True

        self.wait_for(are_synced, seconds, "exactly the replicas on the nodes %s are in sync" % list(nodes))

    def replica_file(self, i, name):
        directory, volume = pathlib.Path(self.node(i).dir), disks.volume(self, 1, name)["id"]
        return next(directory.glob("pools/*/volumes/%s/data" % volume), directory / ("volumes/%s/data" % volume))

    def uri(self, i, name):
        return "nbd+unix:///%s?socket=%s/run/nbd.sock" % (name, self.node(i).dir)

    def client(self, i, name, seconds=DEADLINE):
        def attempt():
            with contextlib.suppress(OSError, engines.Disconnected):
                return Client(self.node(i).dir + "/run/nbd.sock", name)

        return self.wait_for(attempt, seconds, "n%d serves %s" % (i, name))

    def fill(self, i, name, mib, offset=0):
        """Returns the content of each MiB."""
        content = os.urandom(MIB)
        with self.client(i, name) as client:
            for k in range(mib):
                client.write(offset + k * MIB, content)
            client.flush()
        return content


class SiteWithoutGuests(Site, harness.NoGuests):
    pass


if __name__ == "__main__":
    if not sys.argv:
        sys.exit(__doc__)
    harness.Cluster, harness.NoGuests = Site, SiteWithoutGuests
    sys.path.insert(0, os.path.dirname(os.path.abspath(sys.argv[0])))
    runpy.run_path(sys.argv[0], run_name="__main__")
