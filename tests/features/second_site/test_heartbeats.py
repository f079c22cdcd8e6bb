#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What the sites report to each other: idle members, alerts at both sites, and a peer without heartbeats."""
import collections
import os
import pathlib
import random
import subprocess
import time
from typing import Any
from unittest import mock

import disks
import harness
import previous_release
import stand_ins
import test_clock
import test_delta_neighbours
from replicated import SECTOR, content, engines, run, state
from test_delta_faults import refuse
from test_deltas import SIZE, Case, alerts, hang_up


def alert(cluster: Any, vm: str) -> str:
    return "".join(str(a) for a in cluster.status(None)["alerts"] if (a["code"], a["object"]) == ("site-not-ready", vm))


class Idle(Case):
    def await_heartbeats(self, count: int) -> list[tuple[str, str]]:
        """Returns the first site's requests meanwhile."""
        seen: list[tuple[str, str]] = []
        self.links[self.a].hook = lambda *request: seen.append(request)
        self.a.wait_for(lambda: sum(m == "PUT" and "/.heartbeats/" in name for m, name in seen) >= count, 90,
                        "heartbeats are written")
        self.links[self.a].reset()
        return seen

    def test_heartbeats_replace_empty_deltas_but_no_others(self) -> None:
        a, b, writer = self.a, self.b, self.protect("calm")
        writer.stop()
        for cluster in (a, b):
            cluster.wait_for(lambda c=cluster: state(c, "calm")["peer_reported"], 60, "the other site reports")
            self.pair.await_current("calm", cluster)
        written: list[str] = []
        self.links[b].after_put = written.append
        a.wait_for(lambda: not any("/deltas/" in name for _, name in self.await_heartbeats(3)), 60, "deltas pause")
        for cluster in (b, a):
            self.pair.await_current("calm", cluster)
        self.assertEqual([name for name in written if "/deltas/" in name], [])

        self.links[b].hook = refuse("GET", lambda name: "/.heartbeats/" not in name, 404, "NoSuchKey")
        writer.client("root").write(0, b"x" * SECTOR)
        lacking_since = time.monotonic()
        writer.disconnect()
        self.await_heartbeats(3)
        for cluster in (a, b):
            asked = time.monotonic()
            self.assertGreater(state(cluster, "calm")["lag_ms"] / 1000, asked - lacking_since)
        self.links[b].reset()
        self.pair.await_current("calm")
        self.assertEqual(content(b, "calm.root"), content(a, "calm.root"))


class Restarts(Case):
    slow = True
    nodes = 3

    def test_new_leaders_continue_and_delete_the_old_heartbeats(self) -> None:
        writer = self.protect("calm")
        writer.stop()
        puts: collections.Counter[str] = collections.Counter()
        self.links[self.a].after_put = lambda name: puts.update([name] * ("/.heartbeats/" in name))
        self.a.wait_for(lambda: 2 in puts.values(), 120, "the names are used again")
        self.assertGreaterEqual(len(puts), 32)
        for cluster in (self.b, self.a):
            old, leader = list(self.bucket.glob(self.pair.ids[cluster] + "/.heartbeats/*/*/*")), cluster.leader()
            self.assertTrue(old)
            cluster.kill(leader)
            cluster.start(leader)
            cluster.wait_for(lambda paths=old: not any(map(os.path.exists, paths)), 90, "the old ones are deleted")
            for site in (self.b, self.a):
                self.pair.await_current("calm", site)
        run(self.a, "backup", "run", "calm")
        writer.start()
        self.pair.await_current("calm")
        self.settle(writer)


class Alerts(Case):
    slow = True
    second = stand_ins.Cluster

    def both(self, vm: str, text: str, *clusters: Any) -> None:
        """Without @text, the alert must end."""
        for cluster in clusters or (self.b, self.a):
            cluster.wait_for(lambda c=cluster: text in alert(c, vm) if text else not alert(c, vm), 60,
                             f"the alert says '{text}'", poll=0.5)

    def test_an_update_that_fails_between_deltas(self) -> None:
        a, b, writer = self.a, self.b, self.protect("stuck")
        for cluster in (a, b):
            run(cluster, "recovery-plan", "set", "stuck", "max-age=8s")
        self.links[b].hook = refuse("GET", lambda name: "/index/" in name, 403, "AccessDenied")
        run(a, "backup", "run", "stuck")
        self.both("stuck", "AccessDenied")
        self.settle(writer)
        self.assertRegex(run(b, "site", "vms"), "stuck +blocked")
        self.links[b].reset()
        self.both("stuck", "")
        self.assertFalse(state(b, "stuck")["blocked"])

    def test_a_missing_standby_without_an_rpo(self) -> None:
        """It runs first, before the second site has written any heartbeat."""
        a, b, fields = self.a, self.b, {"interval": "1s", "max-age": "3s"}
        self.pair.define("alone", SIZE)
        self.pair.plan(a, "alone", **fields)
        a.wait_for(lambda: ("site-unconfirmed", "alone") in alerts(a), 60, "nothing confirms a standby")
        self.pair.plan(b, "alone", interval="1s", vms=["other"])
        self.both("alone", "it is in no recovery plan", a)
        self.links[b].hook = refuse("GET", lambda name: "/alone." in name, 403, "AccessDenied")
        self.pair.plan(b, "alone", interval="1s")
        self.both("alone", "AccessDenied")
        self.links[b].reset()
        self.both("alone", "")
        self.links[b].hook = hang_up
        self.both("alone", "has not reported since", a)
        self.links[b].reset()
        self.links[a].hook = refuse("PUT", lambda name: "/.heartbeats/" in name, 400, "MaxVersionsExceeded")
        self.both("alone", "MaxVersionsExceeded", a)


class ClockAhead(stand_ins.Cluster):
    def start(self, i: int) -> None:
        path = self.root + "/ahead"
        pathlib.Path(path).write_bytes(b"12")
        subprocess.run(["cc", "-shared", "-fPIC", f'-DAHEAD="{path}"', "-o", path + ".so", "-xc", "-"],
                       input=test_clock.AHEAD, text=True, check=True)
        with mock.patch.dict(os.environ, LD_PRELOAD=path + ".so"):
            super().start(i)


class Clocks(test_delta_neighbours.Sites):
    slow = True
    under_asan = False

    def first_site(self, name: str) -> Any:
        return ClockAhead(1, name=name)

    def second_site(self, name: str) -> Any:
        return stand_ins.Cluster(1, name=name)

    def test_neither_direction_raises_a_false_alert(self) -> None:
        sites = {"east": (self.a, self.b), "west": (self.b, self.a)}
        for vm, (home, _) in sites.items():
            home.apply(None, stand_ins.text_of(stand_ins.vm(vm, run=False)))
        for fields in ({}, {"rpo": "3s"}):
            for vm, (home, standby) in sites.items():
                for cluster in (home, standby):
                    self.pair.plan(cluster, vm, interval="1s", **fields)
                standby.wait_for(lambda c=standby, v=vm: state(c, v)["state"] == "ready" and
                                 state(c, v)["peer_reported"], 60, "there is a standby")
                for cluster in (standby, home):
                    if fields:
                        self.pair.await_current(vm, cluster)
                    cluster.wait_for(lambda c=cluster, v=vm: not state(c, v)["problem"], 30, "there is no problem")
                if not fields:
                    run(standby, "recovery-plan", "set", vm, "max-age=1s")
                    standby.wait_for(lambda c=standby, v=vm: "no new point" in alert(c, v), 30, "the point is old")


class Previous(previous_release.Cluster, harness.NoGuests):
    pass


class PreviousRelease(test_delta_neighbours.Sites):
    """A volume goes to a site of the previous release and back, with a VM."""
    slow = True
    step_needs = (previous_release.STEP,)

    def second_site(self, name: str) -> Any:
        return Previous(1, name)

    @staticmethod
    def write(cluster: Any) -> bytes:
        node = cluster.node(1)
        run(cluster, "volume", "export", "books", "--node", node.name, "--wait")
        with engines.Client(node.dir + "/run/nbd.sock", "books") as client:
            client.write(random.randrange(100) * SECTOR, random.randbytes(SECTOR))
            client.flush()
        run(cluster, "volume", "unexport", "books")
        cluster.wait_for(lambda: not disks.volume(cluster, None, "books").get("vm"), 30, "the volume is free")
        return content(cluster, "books")

    def there_and_back(self, **fields: str) -> None:
        self.pair.define("db", SIZE, run=False)
        run(self.a, "volume", "create", "books", "size=1MiB")
        for cluster in (self.a, self.b):
            self.pair.plan(cluster, "db", interval="2s", volumes=["books"], **fields)
            run(cluster, "backup-policy", "set", "db", "include=[volumes]")
        for home, standby in ((self.a, self.b), (self.b, self.a)):
            for _ in range(2):
                expected = self.write(home)
                if not fields:
                    run(home, "backup", "run", "volume:books")
                standby.wait_for(lambda c=standby, data=expected: self.holds(c, data), 90, "the write arrives")
            for cluster in (standby, home) if fields else ():
                self.pair.await_current("db", cluster)
            standby.wait_for(lambda c=standby: state(c, "db")["state"] == "ready", 60, "the VM has a standby")
            self.a.wait_for(lambda: not state(self.a, "db")["problem"], 60, "there is no problem")
            expected = self.write(home)
            run(home, "site", "handover", "db", "--yes")
            run(standby, "site", "failover", "db", "--no-start")
            self.assertEqual((state(standby, "db")["state"], content(standby, "books")), ("active", expected))

    @staticmethod
    def holds(cluster: Any, data: bytes) -> bool:
        (row,) = cluster.kedge(None, "site", "vms")["volumes"]
        return bool(row["state"] == "ready" and content(cluster, "books") == data)

    def test_points(self) -> None:
        self.there_and_back()

    def test_deltas(self) -> None:
        self.there_and_back(rpo="3s")


if __name__ == "__main__":
    harness.main()
