#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Replicas that the state lists but that are of no use: what status says, and how the cluster recovers."""
import os
import pathlib
import subprocess
import unittest

import disks
import faulty_disks
import harness
import hosts
import stand_ins

ANY_NODE = "Any one node may fail."


class Cluster(hosts.Hosts, stand_ins.Cluster):
    pass


class Case(unittest.TestCase):
    def begin(self, nodes: int, file_system: str = "") -> None:
        c = self.c = self.enterContext(Cluster(nodes, name="unusable"))
        self.volumes = pathlib.Path(c.node(nodes).dir, "volumes")
        if file_system:
            c.cut(nodes)
            image = c.root + "/disk"
            faulty_disks.run("truncate", "-s", "1G", image)
            faulty_disks.run("mkfs." + file_system, "-q", image)
            faulty_disks.run("mount", "--mkdir", "-o", "loop", image, self.volumes)
            self.addCleanup(subprocess.run, ["umount", "--lazy", self.volumes], check=True)
            c.power_on(nodes)
            c.wait_formed()

    def define(self, vm: str, *nodes: str) -> None:
        root = stand_ins.disk("root", replicas=len(nodes), nodes=nodes)
        text = stand_ins.text_of(stand_ins.vm(vm, disks=[root]))
        self.c.wait_for(lambda: self.c.apply(1, text), 60, "it is defined")

    def wait_running(self, vm: str) -> None:
        self.c.wait_for(lambda: self.c.qemus(vm) and self.c.vm(1, vm)["state"] == "running", 60, "it runs", poll=0.2)

    def wait_status(self, text: str) -> None:
        def check() -> object:
            shown = self.c.command(1, "status", check=False).stdout
            return text in shown or disks.Degraded(shown)
        self.c.wait_for(check, 60, text, poll=0.3)

    def wait_replicas(self, volume: str, *nodes: str) -> None:
        def check() -> object:
            states = {r["node"]: r["state"] for r in disks.volume(self.c, 1, volume)["replicas"]}
            return states == dict.fromkeys(nodes, "in-sync") or disks.Degraded(states)
        self.c.wait_for(check, 60, "the replicas are in place", poll=0.3)


class Replicas(Case):
    slow = True

    def test_a_rebooted_or_single_replica_is_no_spare(self) -> None:
        self.begin(3)
        c = self.c
        self.define("db", "n2", "n3")
        self.wait_running("db")
        self.wait_status(ANY_NODE)
        before = disks.volume(c, 1, "db.root")
        other = 5 - c.node(before["primary"]).number
        c.cut(other)
        c.power_on(other)
        c.wait_for(lambda: c.is_formed(other), 60, "it is back")
        status = c.wait_for(lambda: (s := c.status(1))["may_fail"] == ANY_NODE and s, 60, "any node may fail")
        self.assertGreater(status["volumes"][0]["epoch"], before["epoch"], "the replica has not rejoined")

        c.apply(1, "{kind: volume, name: one, size: 1MiB, replicas: 1, nodes: [n2]}")
        c.command(1, "volume", "export", "one", "--node", "n2", "--wait")
        self.wait_status("If node n2 fails, volume one stops")

    def test_a_full_disk(self) -> None:
        self.begin(3, "xfs")
        faulty_disks.fill(self.volumes / "filler")
        self.wait_status("n3: the disk for replicas and snapshots is nearly full")
        (self.volumes / "filler").unlink()
        self.wait_status("All is well")
        self.define("db", "n2", "n3")
        self.wait_running("db")
        self.wait_status(ANY_NODE)
        meta = pathlib.Path(disks.data(self.c, 3, "db.root")).with_name("meta")
        faulty_disks.fill(self.volumes / "filler")
        self.wait_status("If node n2 fails, vm db stops: its other replicas are on full disks")

        self.c.cut(3)
        self.c.wait_for(lambda: disks.in_sync(self.c, 1, "db.root") == ["n2"], 60, "n3 drops out", poll=0.3)
        (self.volumes / "filler").unlink()
        meta.write_bytes(os.urandom(meta.stat().st_size))
        faulty_disks.fill(self.volumes / "filler")
        self.c.power_on(3)
        self.wait_replicas("db.root", "n2", "n3")

    def test_new_volumes_leave_a_dead_disk(self) -> None:
        self.begin(3, "ext4")
        self.define("old", "n3")
        self.wait_running("old")
        subprocess.run(["chattr", "+i", self.volumes], check=True)  # which is not taken for a dead disk
        self.define("single", "n3")
        self.define("double", "n3", "n2")
        subprocess.run(["xfs_io", "-x", "-c", "shutdown", self.volumes], check=True)
        self.wait_status("volume old.root: n3 cannot use its replica")
        for vm in "single", "double":
            self.wait_running(vm)
        self.assertEqual(disks.volume(self.c, 1, "old.root")["primary"], "n3")

    def test_a_new_volume_leaves_a_node_that_failed_before_opening_it(self) -> None:
        self.begin(3, "ext4")
        subprocess.run(["chattr", "+i", self.volumes], check=True)
        self.define("double", "n3", "n2")
        self.assertEqual(disks.volume(self.c, 1, "double.root")["primary"], "n3")
        self.c.apply(1, "{kind: volume, name: loose, size: 1MiB, replicas: 2, nodes: [n3, n2]}")
        self.c.cut(3)
        self.c.wait_for(lambda: disks.volume(self.c, 1, "loose")["primary"] == "n2", 60, "n2 takes over", poll=0.3)
        self.wait_running("double")
        subprocess.run(["chattr", "-i", self.volumes], check=True)
        self.c.power_on(3)
        for volume in "double.root", "loose":
            self.wait_replicas(volume, "n2", "n3")

    def test_unused_primaries_follow_their_nodes(self) -> None:
        self.begin(2)
        for node in "n1", "n2":
            both = [stand_ins.disk("data", replicas=2), stand_ins.disk("root", replicas=1, nodes=[node])]
            self.c.apply(1, stand_ins.text_of(stand_ins.vm("web", disks=both, run=False),
                                              stand_ins.disk("loose", kind="volume", replicas=1, nodes=[node])))
            for volume in "web.root", "loose":
                self.wait_replicas(volume, node)
        self.assertEqual(disks.volume(self.c, 1, "web.data")["primary"], "n2")
        self.wait_status("All is well")

    def test_a_damaged_record_of_starts_repeats_no_generation(self) -> None:
        self.begin(1)
        c, started = self.c, self.volumes.with_name("started")
        self.define("db", "n1")
        self.wait_running("db")
        before = int(started.read_text().split()[-1])
        c.cut(1)
        started.write_text("#damaged\n")
        c.power_on(1)
        self.wait_running("db")
        self.assertGreater(int(started.read_text().split()[-1]), before)
        self.assertNotIn("Raft log", pathlib.Path(c.node(1).log).read_text("utf-8"))


if __name__ == "__main__":
    harness.main()
