#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Deltas beside Object Lock, the ransomware alert, restic, a full disk and a live migration."""
import contextlib
import os
import pathlib
import random
import re
import subprocess
import time
import unittest
from typing import Any
from unittest import mock

import disks
import harness
import replicated
import stand_ins
from disks import guest_log
from replicated import DISKS, Pair, Writer, content, run, state, stores
from test_deltas import SIZE, alerts

MIB = 1 << 20
TAKE_OVER = ("--unplanned", "--no-start", "--yes")


class Sites(unittest.TestCase):
    """One case per class, with its own sites and bucket."""
    a: Any
    b: Any
    store: Any
    pair: Pair

    def first_site(self, name: str) -> Any:
        return stand_ins.Cluster(1, name=name)

    def second_site(self, name: str) -> Any:
        return harness.NoGuests(1, name=name)

    def open_store(self) -> Any:
        os.mkdir(self.b.root + "/bucket")
        store = stores.Scripted(self.b.root + "/bucket")
        store.RequestHandlerClass = type("LongPages", (stores.Handler,), {"PAGE": 1000})
        self.addCleanup(store.close)
        return store

    def setUp(self) -> None:
        self.a = self.first_site(type(self).__name__ + "-a")
        self.addCleanup(self.a.close)
        self.b = self.second_site(type(self).__name__ + "-b")
        self.addCleanup(self.b.close)
        self.store = self.open_store()
        self.pair = Pair(self.a, self.b, [self.store.location] * 2)

    def write_to(self, vm: str, size: int = SIZE) -> Writer:
        self.pair.define(vm, size)
        writer = Writer(self.a, vm, SIZE, 0.03)
        self.addCleanup(writer.stop)
        writer.start()
        self.a.wait_for(lambda: writer.acknowledged, 30, "the disks are written")
        return writer

    def protect(self, vm: str) -> None:
        for cluster in (self.a, self.b):
            self.pair.plan(cluster, vm, rpo="3s", interval="2s" if cluster is self.b else "1h")
        self.pair.await_current(vm)

    def points(self, vm: str) -> list[dict[str, Any]]:
        return list(self.a.kedge(None, "backup", "ls", vm)["points"])

    def settle(self, writer: Writer) -> None:
        """The standby gets all writes so far, of which some are new. The writer then continues."""
        written = len(writer.acknowledged)
        self.a.wait_for(lambda: len(writer.acknowledged) > written + 5, 30, "the guest writes")
        writer.stop()
        self.pair.await_current(writer.vm)
        self.assertEqual(writer.instant_at(self.b), len(writer.acknowledged))
        writer.start()


class ObjectLock(Sites):
    slow = True
    step_needs = ("servers",)

    def open_store(self) -> Any:
        if not stores.is_installed("minio"):
            self.skipTest("minio is not installed: run tests/install-servers.sh")
        store = stores.Minio()
        self.addCleanup(store.close)
        store.url = store.location["url"] = store.url + "-locked"
        store.curl("PUT", "", "--header", "x-amz-bucket-object-lock-enabled: true")
        return store

    def retain(self, days: int) -> None:
        self.store.curl("PUT", "?object-lock=", body="<ObjectLockConfiguration><ObjectLockEnabled>Enabled"
                        f"</ObjectLockEnabled><Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>{days}</Days>"
                        "</DefaultRetention></Rule></ObjectLockConfiguration>")

    def names(self) -> list[str]:
        return re.findall("<Key>(.*?)<", self.store.curl("GET", "?list-type=2"))

    def test_locks_are_extended_and_restic_reads_the_pruned_repository(self) -> None:
        a = self.a
        self.retain(1)
        writer = self.write_to("locked")
        self.protect("locked")
        self.pair.await_current("locked", a)
        first = min(name for name in self.names() if "/deltas/" in name and int(name[-64:-48], 16))
        self.retain(30)
        for _ in range(2):
            self.assertNotIn("warning", a.kedge(None, "backup", "run", "locked", timeout=300))
            self.settle(writer)
        writer.stop()
        run(a, "backup", "run", "locked")
        expected = [content(a, "locked." + disk) for disk in DISKS]
        writer.start()
        a.wait_for(lambda: first not in self.names(), 30, "old deltas are deleted")
        run(a, "backup", "prune", "locked")
        self.settle(writer)
        _, newest = self.points("locked")

        dates = [re.findall("<RetainUntilDate>(.*?)<", self.store.curl("GET", f"/{name}?retention="))[0]
                 for name in self.names() if not re.search(r"/(deltas|locks|\.heartbeats)/", name)]
        self.assertGreater(min(dates), time.strftime("%F", time.gmtime(time.time() + 28 * 86400)))
        copy = pathlib.Path(a.root, "restored")
        for words in (("check", "--read-data"), ("restore", newest["id"], "--target", str(copy))):
            subprocess.run(self.store.restic_argv(newest["repository"], self.pair.key, *words),
                           stdout=subprocess.DEVNULL, check=True)
        restored = [b"".join(path.read_bytes() for path in sorted(disk.rglob("*")) if path.is_file())
                    for disk in sorted(copy.glob("disks/*"))]
        self.assertTrue(restored == expected, "restic has restored other disks")
        self.settle(writer)
        self.assertFalse(state(a, "locked")["delta_error"])


class Ransomware(Sites):
    slow = True

    def test_the_alert_fires_and_the_held_point_takes_over(self) -> None:
        a, b, writer = self.a, self.b, self.write_to("files", 24 * MIB)
        self.protect("files")
        run(a, "backup-policy", "set", "files", "hold-unusual=true", "keep.last=1")
        run(a, "backup", "prune", "files", "--shorten")
        writer.stop()
        run(a, "backup", "run", "files")
        self.assertNotIn(("backup-unusual", "files"), alerts(a))
        clean = self.points("files")[-1]["id"]
        for offset in range(0, 20 * MIB, MIB):
            writer.client("data").write(offset, random.randbytes(MIB))
        writer.disconnect()
        self.pair.await_current("files")
        self.assertTrue(content(b, "files.data") == content(a, "files.data"), "the damage has not arrived")
        run(a, "backup", "run", "files")
        self.assertIn(("backup-unusual", "files"), alerts(a))
        run(a, "backup", "prune", "files")
        self.pair.await_current("files")
        run(b, "site", "failover", "files", *TAKE_OVER, "--at", clean)
        self.assertEqual(writer.instant_at(b), len(writer.acknowledged))
        self.assertFalse(content(b, "files.data")[SIZE:].strip(b"\0"))


class LongestNames(Sites):
    @mock.patch.object(replicated, "DISKS", ("a", "b"))
    def test_from_deltas_to_a_failover(self) -> None:
        a, b, location = self.a, self.b, self.store.location
        vm, plan, target = "v" * 61, "p" * 63, "t" * 63
        writer = self.write_to(vm)
        for cluster, peer in ((a, b), (b, a)):
            both = {"name": plan, "target": target, "vms": [vm]}
            run(cluster, "backup-target", "rm", "bucket")
            cluster.apply(None, stand_ins.text_of(
                {"kind": "backup-target", "name": target, "type": "s3", "url": location["url"], "secret": "s3",
                 "account": location["account"], "key": self.pair.key},
                {"kind": "backup-policy", **both, "interval": "24h", "include": ["none"]},
                {"kind": "recovery-plan", **both, "peer": self.pair.ids[peer], "rpo": "3s", "interval": "2s"}))
        self.pair.await_current(vm)
        run(a, "backup", "run", vm)
        self.settle(writer)
        writer.stop()
        for cluster in (b, a):
            self.pair.await_current(vm, cluster)
            self.assertIn(f'kedge_site_lag_seconds{{vm="{vm}"}}', run(cluster, "metrics"))
        self.assertRegex(run(b, "site", "failover", plan, "--unplanned", "--dry-run"),
                         vm + r".*at most the last \d+\.\d s of writes")
        run(a, "site", "handover", plan, "--yes", "--force")  # the other site has no hypervisor
        run(b, "site", "failover", plan, "--no-start")
        self.assertEqual(writer.instant_at(b), len(writer.acknowledged))


class FullStandby(Sites):
    slow = True

    def second_site(self, name: str) -> Any:
        cluster = harness.NoGuests(1, name=name, form=False)
        volumes = cluster.node(1).dir + "/volumes"
        os.makedirs(volumes)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128m,mode=700", "none", volumes], check=True)
        cluster.form()
        return cluster

    def fill(self) -> pathlib.Path:
        """Returns the file that takes the space, once a delta waits for it."""
        b = self.b
        filler = pathlib.Path(b.node(1).dir, "volumes", "filler")
        with filler.open("wb", buffering=0) as f, contextlib.suppress(OSError):
            while True:
                f.write(bytes(MIB))
        b.wait_for(lambda: ("site-lagging", "tight") in alerts(b), 30, "the lag is an alert", poll=0.5)
        b.wait_for(lambda: re.search("tight +syncing .*disk space on node n1", run(b, "site", "vms")), 30,
                   "the cause is shown", poll=0.5)
        self.assertIn(("disk-space-low", "n1"), alerts(b))
        return filler

    def test_it_waits_until_there_is_room(self) -> None:
        b, writer = self.b, self.write_to("tight")
        self.protect("tight")
        self.fill().unlink()
        self.settle(writer)
        written = len(writer.acknowledged)
        b.wait_for(lambda: ("site-lagging", "tight") not in alerts(b), 30, "the alert ends", poll=0.5)

        filler = self.fill()
        job = b.kedge(None, "site", "failover", "tight", *TAKE_OVER, "--skip-sync", "--detach")["id"]
        b.holds_for(lambda: state(b, "tight")["state"] == "syncing", 2, "half-written disks do not take over")
        filler.unlink()
        b.wait_for(lambda: b.kedge(None, "job", "show", job)["job"]["state"] == "succeeded", 60, "the failover ends")
        self.assertGreater(writer.instant_at(b), written)


class Migration(Sites):
    slow = True

    def first_site(self, name: str) -> Any:
        return harness.Cluster(2, name=name)

    def test_the_new_node_continues_without_a_point(self) -> None:
        a, b = self.a, self.b
        source = a.create("mover", extra="networks: []\ndisks: [{name: root, size: 5MiB, replicas: 2}]\n")
        a.wait_for(lambda: disks.is_whole(a, None, "mover.root"), 60, "the replicas are in sync")
        self.protect("mover")
        points, destination = self.points("mover"), 3 - source
        run(a, "vm", "move", "mover", "--to", a.node(destination).name)
        a.wait_for(lambda: disks.last_written(a, "mover", destination), 60, "the guest writes on the other node")
        told = disks.told(a, "mover", source) + disks.told(a, "mover", destination)
        self.assertEqual(len({line.boot for line in told}), 1)
        self.pair.await_current("mover")
        self.assertEqual(self.points("mover"), points)
        run(b, "site", "failover", "mover", *TAKE_OVER)
        guest_log.check(guest_log.log_on(disks.data(b, 1, "mover.root")), told)


if __name__ == "__main__":
    harness.main()
