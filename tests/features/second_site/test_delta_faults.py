#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Deltas while a fault persists: the standby does not stall or go back, and the target does not fill."""
import random
from typing import Callable

import harness
import stand_ins
from replicated import SECTOR, content, run, state, stores
from test_deltas import SIZE, Case, hang_up


def is_delta(name: str) -> bool:
    return "/deltas/" in name and int(name[-64:-48], 16) > 0


def refuse(method: str, selects: Callable[[str], object], status: int, code: str) -> Callable[[str, str], None]:
    def hook(asked: str, name: str) -> None:
        if asked == method and selects(name):
            raise stores.Response(status, code=code)
    return hook


class Standby(Case):
    slow = True

    def test_points_get_past_deltas_that_cannot_be_fetched(self) -> None:
        writer = self.protect("refused")
        self.links[self.b].hook = refuse("GET", is_delta, 403, "AccessDenied")
        self.b.wait_for(lambda: "AccessDenied" in (state(self.b, "refused")["problem"] or ""), 30, "the cause is shown")
        writer.stop()
        run(self.a, "backup", "run", "refused")
        volumes = ("refused.root", "refused.data")
        self.b.wait_for(lambda: all(content(self.b, v) == content(self.a, v) for v in volumes), 30, "the point arrives")

    def test_a_handover_that_fails_does_not_set_the_standby_back(self) -> None:
        a, b = self.a, self.b
        writer = self.protect("stays", stand_ins.disk("scratch", backup=False))
        with writer.client("scratch") as scratch:
            scratch.write(0, b"x" * SECTOR)
        self.pair.define("other", SIZE)
        self.pair.plan(a, "stays", rpo="3s", interval="1h", vms=["stays", "other"])
        self.settle(writer)
        self.links[b].hook = hang_up
        self.links[a].hook = refuse("PUT", lambda name: "/other." in name, 403, "AccessDenied")
        points = self.points("stays")
        with self.assertRaisesRegex(harness.KedgeError, "no VM was stopped"):
            run(a, "site", "handover", "stays", "--yes", "--force")  # the other site has no hypervisor
        self.assertEqual(self.points("stays"), points + 1)
        written, known = len(writer.acknowledged), len(self.deltas("stays"))
        a.wait_for(lambda: len(self.deltas("stays")) > known + 2, 30, "more deltas are sent")
        writer.stop()
        a.kill(1)
        try:
            self.links[b].reset()
            run(b, "site", "failover", "stays", "--unplanned", "--no-start", "--yes")
        finally:
            a.start(1)
            a.wait_for(lambda: a.status(None), 60, "the first site is back")
        self.assertGreater(writer.instant_at(b), written)
        self.assertEqual(content(b, "stays.scratch").strip(b"\0"), b"")

    def test_a_new_vm_with_the_name_has_no_lag(self) -> None:
        a = self.a
        self.protect("reused").stop()
        self.pair.await_current("reused", a)
        run(a, "vm", "rm", "reused", "--wait")
        run(a, "volume", "rm", "reused.root", "reused.data", "--wait")
        self.pair.define("reused", SIZE)
        self.b.wait_for(lambda: "different VM" in (state(self.b, "reused")["problem"] or ""), 60, "it is noticed")
        run(a, "site", "sync", "reused")
        reports = {None}
        a.wait_for(lambda: reports.add(state(a, "reused")["peer_reported"]) or len(reports) > 4, 60, "reports arrive")
        self.assertIsNone(state(a, "reused")["lag_ms"])


class Target(Case):
    slow = True

    def test_a_delta_that_does_not_fit_leaves_nothing(self) -> None:
        a, writer = self.a, self.protect("full")
        writer.stop()
        refused: list[str] = []

        def is_too_much(name: str) -> bool:
            """The end of a delta with several parts."""
            if is_delta(name) and not int(name[-32:-24], 16) and any(self.bucket.glob(name[:-32] + "00000001*")):
                refused.append(name)
            return name in refused
        self.links[a].hook = hang_up
        for disk in ("root", "data"):
            writer.client(disk).write(0, random.randbytes(SIZE))
        writer.disconnect()
        self.links[a].hook = refuse("PUT", is_too_much, 507, "")
        a.wait_for(lambda: refused and state(a, "full")["delta_error"], 30, "the error is shown")
        errors, heads = set(), []
        self.links[a].after_put = lambda name: name.endswith("/deltas/" + "0" * 64) and heads.append(name)
        a.wait_for(lambda: errors.add(bool(state(a, "full")["delta_error"])) or len(refused) > 2, 60, "it persists")
        first = refused[0][-64:-32]
        self.assertEqual([path.name for path in self.deltas("full") if path.name.startswith(first)], [])
        self.assertEqual(errors, {True})
        self.assertLess(len(heads), 2)
        self.links[a].reset()
        self.pair.await_current("full")
        self.assertEqual(content(self.b, "full.data"), content(a, "full.data"))

    def test_deltas_expire_while_points_fail(self) -> None:
        writer = self.protect("aged")
        self.links[self.a].hook = refuse("PUT", lambda name: "/deltas/" not in name, 507, "")
        run(self.a, "backup-policy", "set", "aged", "interval=1s", "max-age=2s")
        newest = self.deltas("aged")[-1]
        self.a.wait_for(lambda: not newest.exists(), 40, "old deltas are deleted")
        self.settle(writer)

    def test_points_that_do_not_help_become_rare(self) -> None:
        writer = self.protect("futile")
        self.links[self.b].hook = refuse("GET", is_delta, 404, "NoSuchKey")
        before = self.points("futile")
        self.a.wait_for(lambda: self.points("futile") >= before + 3, 120, "points are asked for")
        times = sorted(path.stat().st_mtime for path in self.repository("futile").glob("snapshots/*"))
        self.assertGreater(times[-1] - times[-3], 20)
        self.links[self.b].reset()
        self.settle(writer)


if __name__ == "__main__":
    harness.main()
