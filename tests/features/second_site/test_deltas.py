#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Recovery plans with an RPO. KEDGE_TEST_SEED selects the faults of the class Faults."""
import os
import pathlib
import random
import subprocess
import time
import unittest
from typing import Any, Callable

import disks
import harness
import stand_ins
from replicated import SECTOR, Pair, Writer, content, run, state, stores

SIZE = 4 << 20


def alerts(cluster: Any) -> set[tuple[str, str]]:
    return cluster.alert_pairs(None)


def hang_up(*_: str) -> None:
    raise stores.Response(0)


class Case(unittest.TestCase):
    nodes = 1
    second: Any = harness.NoGuests
    a: Any
    b: Any
    bucket: pathlib.Path
    links: dict[Any, Any]
    pair: Pair

    @classmethod
    def setUpClass(cls) -> None:
        cls.a = stand_ins.Cluster(cls.nodes, name=cls.__name__ + "-a")
        cls.addClassCleanup(cls.a.close)
        cls.b = cls.second(cls.nodes, name=cls.__name__ + "-b")
        cls.addClassCleanup(cls.b.close)
        cls.bucket = pathlib.Path(cls.b.root, "bucket")
        cls.bucket.mkdir()
        cls.links = {cluster: stores.Scripted(str(cls.bucket)) for cluster in (cls.a, cls.b)}
        for link in cls.links.values():
            link.RequestHandlerClass = type("LongPages", (stores.Handler,), {"PAGE": 1000})
            cls.addClassCleanup(link.close)
        cls.pair = Pair(cls.a, cls.b, [link.location for link in cls.links.values()])

    def tearDown(self) -> None:
        for cluster, link in self.links.items():
            link.reset()
            for plan in {row["plan"] for row in cluster.kedge(None, "site", "vms")["vms"]}:
                run(cluster, "recovery-plan", "rm", plan)

    def protect(self, vm: str, *more: dict[str, Any]) -> Writer:
        self.pair.define(vm, SIZE, *more)
        writer = Writer(self.a, vm, SIZE, 0.03)
        self.addCleanup(writer.stop)
        writer.start()
        for cluster in (self.a, self.b):
            self.pair.plan(cluster, vm, rpo="3s", interval="2s" if cluster is self.b else "1h")
        self.a.wait_for(lambda: writer.acknowledged, 30, "the disks are written")
        self.pair.await_current(vm)
        return writer

    def repository(self, vm: str) -> pathlib.Path:
        (path,) = self.bucket.glob(f"{self.pair.ids[self.a]}/{vm}.*")
        return path

    def deltas(self, vm: str) -> list[pathlib.Path]:
        return sorted(path for path in self.repository(vm).glob("deltas/*") if int(path.name[:16], 16))

    def points(self, vm: str) -> int:
        return len(list(self.repository(vm).glob("snapshots/*")))

    def settle(self, writer: Writer) -> None:
        """The standby gets all writes so far. The writer then continues."""
        writer.stop()
        self.pair.await_current(writer.vm)
        self.assertEqual(writer.instant_at(self.b), len(writer.acknowledged))
        writer.start()


class Following(Case):
    slow = True

    def test_deltas_alone_keep_a_standby_current(self) -> None:
        writer = self.protect("steady", stand_ins.disk("scratch", backup=False))
        points, before = self.points("steady"), (set(self.deltas("steady")), len(writer.acknowledged))
        with writer.client("scratch") as scratch:
            scratch.write(0, b"x" * SECTOR)
        self.a.wait_for(lambda: len(writer.acknowledged) > before[1] + 100, 30, "the guest writes")
        self.settle(writer)
        sent = sum(path.stat().st_size for path in set(self.deltas("steady")) - before[0])
        self.assertLess(sent, 2 * SECTOR * (len(writer.acknowledged) - before[1]))
        self.assertEqual(content(self.b, "steady.scratch").strip(b"\0"), b"")

        writer.stop()
        for cluster in (self.b, self.a):  # also of an idle guest
            self.pair.await_current("steady", cluster)
            self.assertRegex(run(cluster, "metrics"), r'kedge_site_lag_seconds{vm="steady"} \d')
            self.assertRegex(run(cluster, "site", "vms"), r"(?s)LAG.*steady.* \d+\.\d s ")
        self.assertRegex(run(self.b, "site", "failover", "steady", "--unplanned", "--dry-run"),
                         r"at most the last \d+\.\d s of writes")

        large = random.randbytes(SIZE)
        self.links[self.a].hook = hang_up
        for disk in ("root", "data"):
            writer.client(disk).write(0, large)
        writer.client("data").zero(SECTOR, 40 * SECTOR)
        writer.disconnect()
        for cluster in (self.a, self.b):
            cluster.wait_for(lambda c=cluster: ("site-lagging", "steady") in alerts(c), 30, "the lag is an alert")
        self.links[self.a].reset()
        self.pair.await_current("steady")
        for volume in ("steady.root", "steady.data"):
            self.assertEqual(content(self.b, volume), content(self.a, volume))
        self.assertTrue(any(int(path.name[32:40], 16) for path in self.deltas("steady")), "no delta had two parts")
        self.assertEqual(self.points("steady"), points)

    def test_points_and_prunes_continue(self) -> None:
        writer = self.protect("pruned")
        first = self.deltas("pruned")[0]
        for _ in range(3):
            run(self.a, "backup", "run", "pruned")
            self.pair.await_current("pruned")
        self.a.wait_for(lambda: not first.exists(), 30, "old deltas are deleted")
        points, old_chain = self.points("pruned"), self.deltas("pruned")[-1]
        self.a.kill(1)
        self.a.start(1)
        self.settle(writer)
        self.assertEqual(self.points("pruned"), points, "a new chain needs no point")
        run(self.a, "backup", "prune", "pruned")
        self.assertEqual((self.points("pruned"), old_chain.exists()), (2, False))
        self.settle(writer)
        subprocess.run(["restic", "--no-cache", "--no-lock", "-r", self.repository("pruned"), "check", "--read-data"],
                       env={**os.environ, "RESTIC_PASSWORD": self.pair.key}, stdout=subprocess.DEVNULL, check=True)

    def test_a_point_bridges_a_gap(self) -> None:
        writer = self.protect("gap")
        self.links[self.b].hook = hang_up
        known = len(self.deltas("gap"))
        self.a.wait_for(lambda: len(self.deltas("gap")) > known + 3, 30, "more deltas are sent")
        self.deltas("gap")[known + 1].unlink()
        self.links[self.b].reset()
        self.settle(writer)

    def test_changes_of_the_definition_follow(self) -> None:
        writer = self.protect("grown")
        self.pair.define("grown", 2 * SIZE, labels={"new": "label"})
        self.b.wait_for(lambda: disks.volume(self.b, None, "grown.root")["size"] == 2 * SIZE, 60, "the standby grows")
        self.assertIn("label", run(self.b, "get", "vm", "grown"))
        self.settle(writer)
        self.pair.define("grown", 2 * SIZE, stand_ins.disk("third"))
        self.b.wait_for(lambda: disks.volume(self.b, None, "grown.third"), 60, "the standby has the new disk")
        self.settle(writer)


class Moving(Case):
    slow = True

    def test_a_test_a_handover_and_a_failback(self) -> None:
        a, b, writer = self.a, self.b, self.protect("moved")
        written = len(writer.acknowledged)
        self.pair.await_current("moved")
        run(b, "site", "failover", "moved", "--test", "--no-start")
        self.assertGreaterEqual(writer.instant_at(b), written)
        run(b, "site", "failover", "moved", "--end-test")
        self.settle(writer)

        writer.stop()
        run(a, "site", "handover", "moved", "--yes", "--force")  # the other site has no hypervisor
        run(b, "site", "failover", "moved", "--no-start")
        self.assertEqual(writer.instant_at(b), len(writer.acknowledged))
        self.pair.plan(a, "moved", rpo="3s", interval="2s")
        self.pair.await_current("moved", a)
        self.assertFalse(state(a, "moved")["diverged"])
        run(b, "site", "handover", "moved", "--yes", "--force")  # the other site has no hypervisor
        run(a, "site", "failover", "moved")
        run(a, "vm", "start", "moved")
        writer.start()
        written = len(writer.acknowledged)
        a.wait_for(lambda: len(writer.acknowledged) > written, 30, "the first site writes again")
        self.settle(writer)


class Faults(Case):
    """Each round ends with the loss of the first site, and a failover."""
    slow = True
    long_needs = ()
    nodes, rounds, faults = (3, 6, 8) if harness.LONG else (1, 1, 5)

    def restart(self, cluster: Any, vm: str) -> None:
        number = cluster.node(disks.volume(cluster, None, vm + ".root")["primary"]).number
        if random.random() < 0.7:
            cluster.kill_node(number)
            time.sleep(random.choice((0, 0, 8)) if self.nodes > 1 else 0)  # 8 s: the others take over
        else:
            cluster.kill(number)
        cluster.start(number)

    def cut(self, cluster: Any) -> None:
        """The target may also have stored a request without confirming it."""
        setattr(self.links[cluster], random.choice(("hook", "after_put")), hang_up)
        time.sleep(random.uniform(0.3, 2))
        self.links[cluster].reset()

    def spoil(self, vm: str, how: Callable[[pathlib.Path, bytes], object]) -> None:
        """A delta that the standby has not fetched. @how also gets the content of an earlier one."""
        self.links[self.b].hook = hang_up
        known = set(self.deltas(vm))
        self.a.wait_for(lambda: len(set(self.deltas(vm)) - known) >= 2, 60, "more deltas are sent")
        earlier, victim = sorted(set(self.deltas(vm)) - known)[:2]
        how(victim, earlier.read_bytes())
        self.links[self.b].reset()

    @staticmethod
    def flip(path: pathlib.Path, _: bytes) -> None:
        data = bytearray(path.read_bytes())
        data[random.randrange(len(data))] ^= 1 << random.randrange(8)
        path.write_bytes(data)

    def interrupt(self, vm: str) -> None:
        """Kill the standby's node soon after it has fetched a delta."""
        number = self.b.node(disks.volume(self.b, None, vm + ".root")["primary"]).number
        fetched: list[str] = []
        self.links[self.b].hook = lambda method, name: method == "GET" and "/deltas/" in name and \
            (self.bucket / name).exists() and fetched.append(name)
        self.b.wait_for(lambda: fetched, 60, "the standby fetches", poll=0.002)
        time.sleep(random.uniform(0, 0.1))
        self.b.kill_node(number)
        self.links[self.b].reset()
        self.b.start(number)

    def injure(self, vm: str, count: int) -> None:
        faults: dict[str, Callable[[], object]] = {
            "restart the first site": lambda: self.restart(self.a, vm),
            "restart the second site": lambda: self.restart(self.b, vm),
            "interrupt a delta": lambda: self.interrupt(vm),
            "cut a link": lambda: self.cut(random.choice((self.a, self.b))),
            "lose a delta": lambda: self.spoil(vm, lambda path, _: path.unlink()),
            "repeat a delta": lambda: self.spoil(vm, pathlib.Path.write_bytes),
            "damage a delta": lambda: self.spoil(vm, self.flip),
            "take a point": lambda: run(self.a, "backup", "run", vm)}
        for name in random.sample(sorted(faults), count):
            print("    " + name, flush=True)
            faults[name]()
            time.sleep(random.uniform(0, 1))

    def reported(self, cluster: Any, writer: Writer) -> int:
        """The writes that the standby has according to that site."""
        def ask() -> tuple[int] | None:
            asked, row = time.monotonic(), state(cluster, writer.vm)
            return None if row["lag_ms"] is None else (writer.count_before(asked - row["lag_ms"] / 1000),)
        return int(cluster.wait_for(ask, 60, "the lag is known")[0])

    def test_failovers(self) -> None:
        for number in range(self.rounds):
            vm = f"vm{number}"
            writer = self.protect(vm)
            self.injure(vm, self.faults)
            self.pair.await_current(vm)
            self.injure(vm, random.randrange(3))
            claimed = self.reported(self.a, writer)
            for node in self.a.nodes:
                self.a.kill_node(node.number)
            writer.stop()
            claimed = max(claimed, self.reported(self.b, writer))
            run(self.b, "site", "failover", vm, "--unplanned", "--no-start", "--yes")
            found = writer.instant_at(self.b)
            print(f"    {found} of {len(writer.acknowledged)} writes; {claimed} were reported", flush=True)
            self.assertGreaterEqual(found, max(claimed, 1))
            for node in self.a.nodes:
                self.a.start(node.number)
            self.a.wait_for(lambda: self.a.status(None), 60, "the first site is back")
            self.tearDown()


if __name__ == "__main__":
    harness.main()
