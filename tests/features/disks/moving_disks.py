# SPDX-License-Identifier: Apache-2.0
"""Nodes whose pools outlive their system disks, or move to other nodes."""
import pathlib
import shutil
import unittest
from typing import Any

import disks
import harness
import pools
from pools import DEADLINE, Pool

OLD, NEW = 0x4f, 0x4e


class Case(unittest.TestCase):
    c: harness.Cluster
    pools: dict[int, Pool]

    def begin(self, cluster: harness.Cluster, *with_pool: int) -> None:
        self.c = self.enterContext(cluster)
        self.pools = {i: Pool(self, i, "hdd", "ext4") for i in with_pool}
        for pool in self.pools.values():
            pool.wait("ok")

    def until(self, condition: Any, what: str) -> Any:
        return self.c.wait_for(condition, DEADLINE, what, poll=0.5)

    def insist(self, line: str) -> Any:
        return self.until(lambda: [self.c.kedge(1, *line.split())], line)[0]

    def create(self, name: str, *nodes: int, fields: str = "size: 4MiB") -> None:
        self.c.apply(1, "{kind: volume, name: %s, pool: hdd, replicas: %d, nodes: %s, %s}"
                     % (name, len(nodes), ["n%d" % i for i in nodes], fields))
        self.wait_whole(name)
        self.io(nodes[0], name, "write", OLD)

    def wait_whole(self, name: str) -> None:
        self.until(lambda: disks.is_whole(self.c, 1, name), name + " is in sync")

    def wait_problem(self, name: str, text: str) -> None:
        self.until(lambda: text in str(row := disks.volume(self.c, 1, name)) or disks.Degraded(row), text)

    def exported_io(self, i: int, name: str, verb: str, byte: int) -> None:
        uri = "nbd+unix:///%s?socket=%s/run/nbd.sock" % (name, self.c.node(i).dir)
        self.until(lambda: pools.succeeds("timeout", "20", "qemu-io", "-f", "raw", "-c", "%s -P %d 0 1M" % (verb, byte),
                                          "-c", "flush", uri), "%s %#x on %s" % (verb, byte, name))

    def io(self, i: int, name: str, verb: str, byte: int) -> None:
        self.insist("volume export %s --node n%d" % (name, i))
        self.exported_io(i, name, verb, byte)
        self.insist("volume unexport " + name)
        self.until(lambda: not disks.volume(self.c, 1, name)["exported"], "the export has ended")

    def files(self, i: int, name: str) -> pathlib.Path:
        return pathlib.Path(self.c.node(i).dir, "pools/hdd/volumes", disks.volume(self.c, 1, name)["id"])

    def unused(self, i: int, pool: str = "hdd") -> list[dict[str, Any]]:
        return list(pools.row(self.c, i, pool).get("unused", []))

    def alerts(self, code: str) -> str:
        return "".join(alert["text"] for alert in self.c.alerts_with(code))

    def unplug(self, i: int) -> None:
        self.c.kill_node(i)
        self.until(lambda: pools.succeeds("umount", self.pools[i].path), "nothing uses the pool")

    def plug(self, i: int, disk: int) -> None:
        pools.run("mount", self.pools[disk].device, self.pools[i].path)
        self.c.start(i)

    def lose_system_disk(self, i: int) -> None:
        self.unplug(i)
        shutil.rmtree(self.c.node(i).dir)
        pathlib.Path(self.c.node(i).dir + ".fstab").unlink()

    def import_disk(self, i: int, disk: int, *options: str) -> str:
        return str(pools.on_host(self.c, i, "import", "hdd", self.pools[disk].device, *options).stdout)
